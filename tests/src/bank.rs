//! A node of the bank, as its clients and its operator see it.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use crate::{DEADLINE, Epmd, HOST, Program, free_port, unique, wait_until};

/// How long one attempt waits. The next one has the same key.
pub const ATTEMPT: Duration = Duration::from_secs(2);

const SHARDS: u32 = 256;

/// A running program that hosts the bank's accounts.
pub struct BankHost {
    /// Its process.
    pub program: Program,
    /// The IP address of its HTTP server.
    pub ip: String,
    /// The port of its HTTP server.
    pub port: u16,
}

impl BankHost {
    /// Wraps a program that serves HTTP on this port of loopback.
    pub fn local(program: Program, port: u16) -> BankHost {
        BankHost { program, ip: HOST.to_owned(), port }
    }

    /// Starts a node that joins the others of this epmd, and waits until it is ready.
    pub fn start(epmd: &Epmd, url: &str) -> BankHost {
        let host = BankHost::spawn(epmd, url, free_port());
        host.wait_until_ready();
        host
    }

    /// Starts two nodes, and waits until each has its share.
    pub fn start_pair(epmd: &Epmd, url: &str) -> [BankHost; 2] {
        let hosts = [(); 2].map(|()| BankHost::spawn(epmd, url, free_port()));
        wait_until_balanced(&hosts);
        hosts
    }

    /// Like [`start`](Self::start), without waiting.
    pub fn spawn(epmd: &Epmd, url: &str, port: u16) -> BankHost {
        BankHost::spawn_with(epmd, url, port, &["--name", &unique("bank")], &[("LIBCLUSTER_STRATEGY", "local_epmd")])
    }

    /// Starts a node whose name and discovery come from these flags and variables.
    pub fn spawn_with(epmd: &Epmd, url: &str, port: u16, flags: &[&str], variables: &[(&str, &str)]) -> BankHost {
        BankHost::spawn_program("bank", epmd, port, flags, &[variables, &[("DATABASE_URL", url)]].concat())
    }

    /// Starts any build of the bank on loopback, with the cookie `c`.
    pub fn spawn_program(
        program: &str,
        epmd: &Epmd,
        port: u16,
        flags: &[&str],
        variables: &[(&str, &str)],
    ) -> BankHost {
        let http_port = port.to_string();
        let common = ["--cookie", "c", "--http-address", HOST, "--http-port", &http_port];
        BankHost::local(Program::start(program, epmd.port(), &[flags, &common].concat(), variables), port)
    }

    /// Drains the node and drops it.
    #[track_caller]
    pub fn stop(mut self) {
        self.drain();
    }

    /// Lets the node drain, which frees its lease, and waits until it has exited.
    #[track_caller]
    pub fn drain(&mut self) {
        self.program.signal("TERM");
        self.program.wait_for_success();
    }

    /// Returns the address of its HTTP server.
    pub fn address(&self) -> String {
        format!("{}:{}", self.ip, self.port)
    }

    /// Repeats a deposit under its key until it is acknowledged, and returns the balance in the reply.
    #[track_caller]
    pub fn deposit(&self, account: &str, key: &str, cents: u64) -> u64 {
        let mut balance = 0;
        wait_until("a deposit is acknowledged", DEADLINE, || {
            try_deposit(&self.address(), account, key, cents).map(|reply| balance = reply)
        });
        balance
    }

    /// Waits until a node on loopback reports this balance.
    #[track_caller]
    pub fn wait_for_balance(&self, account: &str, expected: u64) {
        wait_until(&format!("{account} has {expected}"), DEADLINE, || match try_balance(self.port, account) {
            Ok(balance) if balance == expected => Ok(()),
            other => Err(format!("{other:?}")),
        });
    }

    /// Waits until the readiness probe succeeds.
    #[track_caller]
    pub fn wait_until_ready(&self) {
        Program::wait_until_ready(&self.ip, self.port);
    }

    /// Waits until the readiness probe returns 503.
    #[track_caller]
    pub fn wait_until_unready(&self) {
        wait_until("the node is not ready", DEADLINE, || match Program::get_from(&self.ip, self.port, "/readyz") {
            Ok((status, _)) if status.contains(" 503 ") => Ok(()),
            other => Err(format!("{other:?}")),
        });
    }

    /// Waits until the log contains `text`.
    #[track_caller]
    pub fn wait_for_log(&self, text: &str) {
        self.program.wait_for_log(text);
    }

    /// Returns the value of the first series with this name that has `label` in its text.
    pub fn metric(&self, name: &str, label: &str) -> Option<u32> {
        let (_, metrics) = Program::get_from(&self.ip, self.port, "/metrics").ok()?;
        let line = metrics.lines().find(|line| line.starts_with(&format!("{name}{{")) && line.contains(label))?;
        line.rsplit(' ').next()?.parse().ok()
    }

    /// Returns the sum of the series with this name, or `None` if the node does not respond.
    pub fn metric_sum(&self, name: &str) -> Option<u64> {
        let (_, metrics) = Program::get_from(&self.ip, self.port, "/metrics").ok()?;
        let series = metrics.lines().filter(|line| line.split(['{', ' ']).next() == Some(name));
        series.map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum()
    }
}

/// Waits until each host has half of the shards.
#[track_caller]
pub fn wait_until_balanced(hosts: &[BankHost; 2]) {
    wait_until("each host has half of the shards", DEADLINE, || {
        let shards = hosts.each_ref().map(|host| host.metric("beamline_entity_shards", "account"));
        if shards == [Some(SHARDS / 2); 2] { Ok(()) } else { Err(format!("{shards:?}")) }
    });
}

/// Attempts a deposit once, and returns the balance in the reply.
pub fn try_deposit(address: &str, account: &str, key: &str, cents: u64) -> Result<u64, String> {
    let response = post(address, &format!("{account}/deposits"), key, &format!(r#"{{"cents": {cents}}}"#), ATTEMPT);
    balance_in(&response.map_err(|error| error.to_string())?.1)
}

/// Asks the node on this port of loopback once for a balance.
pub fn try_balance(port: u16, account: &str) -> Result<u64, String> {
    let response = Program::request((HOST, port), &format!("GET /accounts/{account}"), "", ATTEMPT);
    balance_in(&response.map_err(|error| error.to_string())?.1)
}

fn balance_in(body: &str) -> Result<u64, String> {
    let reply: serde_json::Value = serde_json::from_str(body).unwrap_or_default();
    reply["balance"].as_u64().ok_or_else(|| body.to_owned())
}

/// Sends a request such as `GET /path` with one header, and returns the stream of the response.
pub fn send(address: &str, request: &str, header: &str, body: &str, timeout: Duration) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect_timeout(&address.parse().expect("an address"), timeout)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.write_all(
        format!("{request} HTTP/1.0\r\n{header}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).as_bytes(),
    )?;
    Ok(stream)
}

/// Posts to a route below `/accounts` under an idempotency key, and returns the status and the body.
pub fn post(address: &str, route: &str, key: &str, body: &str, timeout: Duration) -> io::Result<(u16, String)> {
    let mut response = String::new();
    send(address, &format!("POST /accounts/{route}"), &format!("Idempotency-Key: {key}"), body, timeout)?
        .read_to_string(&mut response)?;
    let status =
        response.split(' ').nth(1).and_then(|status| status.parse().ok()).ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok((status, response.rsplit("\r\n").next().unwrap_or_default().to_owned()))
}
