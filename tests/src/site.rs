//! Runs a `beamline` dashboard or notebook and requests its pages over HTTP.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use serde_json::Value;

use crate::{DEADLINE, path, wait_until};

/// A running site. It is killed when dropped.
pub struct Site {
    child: Child,
    address: String,
}

impl Site {
    /// Starts a `beamline` command that serves a site, on a free port.
    pub fn start(epmd_port: u16, arguments: &[&str]) -> Self {
        let mut command = Command::new(path("beamline"));
        command.args(arguments);
        Self::spawn(epmd_port, command)
    }

    /// Like [`Site::start`], for a command that ends with `beamline` and its arguments.
    pub fn spawn(epmd_port: u16, mut command: Command) -> Self {
        command.args(["--listen", "127.0.0.1:0"]).env("ERL_EPMD_PORT", epmd_port.to_string());
        for variable in ["BEAMLINE_COOKIE", "BEAMLINE_NODE", "BEAMLINE_PASSWORD", "XDG_RUNTIME_DIR"] {
            command.env_remove(variable);
        }
        command.stdin(Stdio::null()).stdout(Stdio::piped());
        let mut child = command.spawn().expect("the program should start");
        let pipe = child.stdout.take().expect("a pipe");
        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || {
            for line in BufReader::new(pipe).lines().map_while(Result::ok) {
                let _ = sender.send(line);
            }
        });
        let address = lines.recv_timeout(DEADLINE).expect("the site should print its URL");
        Self { child, address }
    }

    /// Returns the ID of the OS process.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns the sign-in URL, including the token.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns the URL for `path`.
    pub fn at(&self, path: &str) -> String {
        format!("http://{}{path}", self.authority())
    }

    /// Returns the access token.
    pub fn token(&self) -> &str {
        self.address.split_once("token=").expect("a token").1
    }

    /// Requests `path` as JSON and returns the status and the body.
    pub fn json(&self, path: &str) -> (u16, Value) {
        let (status, body) = self.get(path, "application/json");
        (status, serde_json::from_str(&body).unwrap_or(Value::String(body)))
    }

    /// Requests `path` with the given `Accept` header and returns the status and the body.
    pub fn get(&self, path: &str, accept: &str) -> (u16, String) {
        read_response(self.send_request(&format!("GET {path}"), accept, ""))
    }

    /// Posts a form and returns the status.
    pub fn post(&self, path: &str, form: &str) -> u16 {
        read_response(self.send_request(&format!("POST {path}"), "text/html", form)).0
    }

    /// Subscribes to the live updates of a page.
    pub fn open(&self, path: &str) -> LivePage {
        LivePage(BufReader::new(self.send_request(&format!("GET {path}"), "text/event-stream", "")))
    }

    /// Sends `INT` or `TERM` and waits for the program to exit. Returns the exit code and the time taken.
    pub fn stop(mut self, signal: &str) -> (Option<i32>, Duration) {
        let sent = test_support::kill_command().args(["-s", signal, &self.child.id().to_string()]).status();
        assert!(sent.expect("kill should run").success());
        let mut code = None;
        let took = wait_until("the program exits", DEADLINE, || match self.child.try_wait() {
            Ok(Some(status)) => {
                code = status.code();
                Ok(())
            }
            other => Err(format!("{other:?}")),
        });
        (code, took)
    }

    fn send_request(&self, method_and_path: &str, accept: &str, form: &str) -> TcpStream {
        let (token, host, length) = (self.token(), self.authority(), form.len());
        let mut stream = TcpStream::connect(host).expect("the site should be listening");
        stream.set_read_timeout(Some(Duration::from_secs(30))).expect("the timeout should be set");
        let request = format!(
            "{method_and_path} HTTP/1.0\r\nHost: {host}\r\nAccept: {accept}\r\nAuthorization: Bearer {token}\r\nContent-Type: \
             application/x-www-form-urlencoded\r\nContent-Length: {length}\r\n\r\n{form}"
        );
        stream.write_all(request.as_bytes()).expect("the write should succeed");
        stream
    }

    fn authority(&self) -> &str {
        let after = self.address.strip_prefix("http://").expect("HTTP");
        after.split('/').next().unwrap_or_default()
    }
}

fn read_response(mut stream: TcpStream) -> (u16, String) {
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a complete response");
    let (head, body) = response.split_once("\r\n\r\n").unwrap_or((&response, ""));
    (head.split(' ').nth(1).and_then(|status| status.parse().ok()).unwrap_or_default(), body.to_owned())
}

/// The stream of live updates for one page.
pub struct LivePage(BufReader<TcpStream>);

impl LivePage {
    /// Waits for the next update and returns the HTML of `<main>`.
    #[track_caller]
    pub fn next_main(&mut self) -> String {
        let mut line = String::new();
        loop {
            line.clear();
            assert!(self.0.read_line(&mut line).expect("the stream should be readable") > 0, "the stream has ended");
            if let Some(data) = line.strip_prefix("data: ") {
                let data: Value = serde_json::from_str(data).expect("JSON");
                return data["main"].as_str().expect("HTML").to_owned();
            }
        }
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
