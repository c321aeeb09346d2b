//! A single node of the bank, as the host in these tests.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Command;

use whole_clusters::{DEADLINE, Epmd, HOST, Program, free_port, path, unique, wait_until};

use crate::bank::load::{post, send};

pub(super) struct Bank {
    pub(super) program: Program,
    name: String,
    port: u16,
    epmd: Epmd,
}

impl Bank {
    /// Starts the program, without waiting for it.
    pub(super) fn spawn(url: &str) -> Bank {
        Bank::spawn_in(&std::env::temp_dir(), url)
    }

    pub(super) fn spawn_in(folder: &Path, url: &str) -> Bank {
        Bank::spawn_program("bank", folder, url)
    }

    pub(super) fn spawn_program(program: &str, folder: &Path, url: &str) -> Bank {
        let epmd = Epmd::beamline();
        let name = unique("bank");
        let port = free_port();
        let mut command = Command::new(path(program));
        command.current_dir(folder).env_clear().env("DATABASE_URL", url).env("BEAMLINE_HTTP_ADDRESS", HOST);
        command.env("ERL_EPMD_PORT", epmd.port().to_string()).env("PORT", port.to_string());
        command.args(["--name", &name, "--cookie", "c"]);
        Bank { program: Program::spawn(command), name, port, epmd }
    }

    #[track_caller]
    pub(super) fn start(url: &str) -> Bank {
        Bank::spawn(url).ready()
    }

    #[track_caller]
    pub(super) fn ready(mut self) -> Bank {
        wait_until("the bank is ready", DEADLINE, || {
            self.program.assert_running();
            match Program::get(self.port, "/readyz") {
                Ok((status, _)) if status.contains(" 200 ") => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
        self
    }

    /// Lets the node drain, which frees its lease.
    #[track_caller]
    pub(super) fn stop(mut self) {
        self.program.signal("TERM");
        self.program.wait_for_success();
    }

    #[track_caller]
    pub(super) fn wait_for_log(&self, text: &str) {
        wait_until(text, DEADLINE, || self.program.log().contains(text).then_some(()).ok_or("not logged"));
    }

    /// Repeats a request under its key while the bank is unavailable, and returns the status and the body.
    #[track_caller]
    pub(super) fn post(&self, route: &str, key: &str, body: &str) -> (u16, String) {
        let mut reply = None;
        wait_until("the bank answers", DEADLINE, || match post(&self.address(), route, key, body, DEADLINE) {
            failure @ (Ok((503, _)) | Err(_)) => Err(format!("{failure:?}")),
            Ok(response) => {
                reply = Some(response);
                Ok(())
            }
        });
        reply.expect("a response")
    }

    /// Checks that a deposit to a new account is committed.
    #[track_caller]
    pub(super) fn assert_commits(&self, account: &str) {
        assert_eq!(self.post(&format!("{account}/deposits"), "probe", r#"{"cents": 1}"#), balance(1));
    }

    #[track_caller]
    pub(super) fn wait_for_balance(&self, account: &str, cents: u64) {
        wait_until(&format!("{account} has {cents}"), DEADLINE, || {
            match Program::get(self.port, &format!("/accounts/{account}")) {
                Ok((_, body)) if body == balance(cents).1 => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
    }

    /// Returns the first lines of the account's events after a cursor, without the empty ones.
    pub(super) fn events(&self, account: &str, cursor: &str, lines: usize) -> Vec<String> {
        let request = format!("GET /accounts/{account}/events");
        let stream = send(&self.address(), &request, &format!("Last-Event-ID: {cursor}"), "", DEADLINE);
        let response = BufReader::new(stream.expect("the bank should listen")).lines().map_while(Result::ok);
        // The server sends a comment when it has had no event for a while.
        let body = response.skip_while(|line| !line.is_empty()).take_while(|line| !line.starts_with(':'));
        body.filter(|line| !line.is_empty()).take(lines).collect()
    }

    /// Runs `beamline stored` for the accounts, and returns its JSON.
    #[track_caller]
    pub(super) fn tool(&self, command: &str, rest: &[&str]) -> serde_json::Value {
        let first = ["stored", command, &self.name, "account", "--cookie", "c", "--timeout", "60s", "--json"];
        let output = Program::run("beamline", self.epmd.port(), &[&first, rest].concat());
        assert!(output.status.success(), "{output:?}");
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    fn address(&self) -> String {
        format!("{HOST}:{}", self.port)
    }
}

/// Returns the response to a request that has left this balance.
pub(super) fn balance(cents: u64) -> (u16, String) {
    (200, format!(r#"{{"balance":{cents}}}"#))
}
