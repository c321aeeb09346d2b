//! A real Erlang VM that runs `oracle.erl`, so that a property test can ask it about each case.

use std::cell::RefCell;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Stdio};

use beamline_term::serde::to_bytes;
use bytes::Bytes;
use data_encoding::BASE64;
use serde::Serialize;
use test_support::Otp;

/// Compiles the first argument and runs it. A chroot cannot see the file.
const BOOT: &str = r#"
    {ok, Tokens, _} = erl_scan:string(binary_to_list(base64:decode(hd(init:get_plain_arguments())))),
    {[], Forms} = lists:foldl(fun
        ({dot, _} = Dot, {Form, Done}) -> {[], Done ++ [element(2, erl_parse:parse_form(Form ++ [Dot]))]};
        (Token, {Form, Done}) -> {Form ++ [Token], Done}
    end, {[], []}, Tokens),
    {ok, oracle, Code} = compile:forms(Forms),
    code:load_binary(oracle, "oracle.erl", Code),
    oracle:serve()."#;

pub(super) struct Oracle(RefCell<(Child, BufReader<ChildStdout>)>);

impl Oracle {
    /// Starts the VM, or records that the test is skipped.
    pub(super) fn start(otp: Otp, test: &str) -> Option<Oracle> {
        if !otp.has_erlang(test) {
            return None;
        }
        let source = BASE64.encode(include_bytes!("oracle.erl"));
        let mut command = otp.command("erl");
        command.args(["+S", "1", "+sbwt", "none", "-noshell", "-eval", BOOT, "-extra", &source]);
        command.env("ERL_CRASH_DUMP_SECONDS", "0").stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().expect("erl should start");
        let replies = BufReader::new(child.stdout.take().expect("a pipe"));
        Some(Oracle(RefCell::new((child, replies))))
    }

    /// Returns the reply as OTP has encoded it.
    pub(super) fn ask(&self, request: &impl Serialize) -> Bytes {
        let (child, replies) = &mut *self.0.borrow_mut();
        let line = BASE64.encode(&to_bytes(request).expect("the request serializes"));
        writeln!(child.stdin.as_mut().expect("a pipe"), "{line}").expect("erl should read");
        let mut reply = String::new();
        replies.read_line(&mut reply).expect("erl should reply");
        BASE64.decode(reply.trim_end().as_bytes()).unwrap_or_else(|_| panic!("erl printed {reply}")).into()
    }
}

impl Drop for Oracle {
    fn drop(&mut self) {
        // This closes its input, which ends it.
        let _ = self.0.get_mut().0.wait();
    }
}
