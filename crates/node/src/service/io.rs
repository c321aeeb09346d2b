//! `user`: the group leader for functions that we call on other nodes. Their output is logged, and reads return `eof`.

use std::fmt::{self, Display};

use beamline_term::print::Erlang;
use beamline_term::{Encoding, Term, atom, escape_controls};
use tracing::info;

use super::io_lib::Formatted;
use super::io_protocol::{IoFunction, IoOptions, IoRequest, error_reply, is_error};
use crate::actor::Process;

pub(super) async fn run(me: Process) {
    let mut options = IoOptions::default();
    super::serve(me, move |me, message| handle(&mut options, me, &message)).await;
}

fn handle(options: &mut IoOptions, me: &Process, message: &Term) {
    let Some([tag, Term::Pid(from), reply_as, request]) = message.as_tuple() else { return };
    if !tag.is_atom("io_request") {
        return;
    }
    me.processes().send_from_service(from.clone(), (atom("io_reply"), reply_as.clone(), execute(options, request)));
}

fn execute(options: &mut IoOptions, request: &Term) -> Term {
    let mut reply = Term::atom("ok");
    for request in IoRequest::parse_all(request) {
        reply = match request {
            IoRequest::Print(encoding, characters) => match characters.chardata(encoding) {
                Some(text) => print(&text),
                None => error_reply("put_chars"),
            },
            IoRequest::PrintResult(_, function) => print(&FunctionOutput(function)),
            IoRequest::Read(..) => Term::atom("eof"),
            IoRequest::GetOptions => options.get(),
            IoRequest::SetOptions(list) => options.set(&list),
            IoRequest::Columns | IoRequest::Rows | IoRequest::Unsupported => error_reply("enotsup"),
            IoRequest::Unknown(_) => error_reply("request"),
        };
        if is_error(&reply) {
            break;
        }
    }
    reply
}

/// Logs the text, and returns the reply. The text is only formatted if the target is enabled.
fn print(text: &dyn Display) -> Term {
    info!(target: "beamline::output", "{}", escape_controls(text.to_string().trim_end()));
    Term::atom("ok")
}

/// The characters that the function of a `put_chars` returns. A function that this node lacks is shown as a call.
struct FunctionOutput(IoFunction);

impl Display for FunctionOutput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let IoFunction { module, function, arguments } = &self.0;
        match (module.as_str(), function.as_str(), &arguments[..]) {
            ("io_lib", "format" | "fwrite", [format, arguments]) => {
                let format = format.chardata(Encoding::Unicode).unwrap_or_default();
                write!(f, "{}", Formatted { format: &format, arguments })
            }
            ("io_lib", "write", [term]) => write!(f, "{}", Erlang::raw(term)),
            _ => write!(f, "{module}.{function}({})", Term::list(arguments.iter().cloned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use beamline_term::term;

    use super::super::log_capture::{LogCapture, PanicOnFormat};
    use super::*;

    fn execute(request: &Term) -> Term {
        super::execute(&mut IoOptions::default(), request)
    }

    #[test]
    fn formats_output_only_if_target_is_enabled() {
        let put = |text: &str| (atom("put_chars"), atom("unicode"), text).into();
        let logged = LogCapture::run("beamline::output", || assert!(execute(&put("one\n")).is_atom("ok")));
        assert_eq!(logged, ["INFO one"]);
        LogCapture::run("another", || drop(print(&PanicOnFormat)));
    }

    #[test]
    fn logs_output_as_text() {
        let logged = |request: Term| LogCapture::run("beamline::output", || assert!(execute(&request).is_atom("ok")));
        let pieces = (0..1000).fold(Term::nil(), |before, _| Term::list([before, "x".into()]));
        assert_eq!(logged((atom("put_chars"), atom("unicode"), pieces).into()), [format!("INFO {}", "x".repeat(1000))]);
        assert_eq!(logged(term!({:put_chars, :unicode, :io_lib, :format, ["~s is ~p~n", ["a", :b]]})), ["INFO a is b"]);
        assert_eq!(logged(term!({:put_chars, :unicode, :io_lib, :nl, []})), ["INFO io_lib.nl([])"]);
        assert_eq!(logged(term!({:requests, [{:put_chars, :latin1, "a"}, {:setopts, []}]})), ["INFO a"]);
        assert_eq!(logged(term!({:put_chars, :unicode, "a\u{1b}[31m\nb\n"})), [r"INFO a\e[31m\nb"]);
        let nested = term!({:requests, [{:requests, [{:put_chars, :latin1, "a"}]}]});
        assert_eq!(logged(nested), ["INFO a"]);
    }
}
