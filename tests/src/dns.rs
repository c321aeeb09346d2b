//! Real DNS servers, each running as a child process on a separate port. dnsmasq can change its addresses at runtime
//! and logs every query. Knot serves a zone file exactly as written.

use std::fs;
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use crate::{HOST, Network, free_port, skip, unique, wait_until};

/// A running DNS server. Dropping it stops the server and removes its files.
pub struct DnsServer {
    folder: PathBuf,
    address: SocketAddr,
    command: Vec<String>,
    child: Option<Child>,
}

impl DnsServer {
    /// Starts dnsmasq with the given hosts file lines and extra arguments. It serves only `cluster.local`, where a name
    /// without an address is unknown. The TTL is 0 unless an argument sets it.
    ///
    /// Records a skip and returns `None` if dnsmasq is not installed.
    pub fn dnsmasq(test: &str, hosts: &[&str], arguments: &[&str]) -> Option<Self> {
        let (program, address) = (program(test, "dnsmasq")?, free_address());
        Some(Self::dnsmasq_at(&program, Vec::new(), address, hosts, arguments))
    }

    /// Starts dnsmasq on port 53 of a host in a test network.
    pub fn dnsmasq_on((network, host): (&Network, usize), test: &str, hosts: &[&str]) -> Option<Self> {
        let program = program(test, "dnsmasq")?;
        let address = format!("{}:53", network.address(host)).parse().expect("an address");
        let on_host = network.command(host, &PathBuf::from("env"));
        let on_host = [on_host.get_program()].into_iter().chain(on_host.get_args());
        let prefix = on_host.map(|word| word.to_string_lossy().into_owned()).collect();
        Some(Self::dnsmasq_at(&program, prefix, address, hosts, &[]))
    }

    fn dnsmasq_at(
        program: &str,
        mut command: Vec<String>,
        address: SocketAddr,
        hosts: &[&str],
        arguments: &[&str],
    ) -> Self {
        let folder = folder();
        let path = |file: &str| folder.join(file).display().to_string();
        command.extend([
            program.to_owned(),
            "--conf-file=/dev/null".into(),
            "--keep-in-foreground".into(),
            "--no-resolv".into(),
            "--no-hosts".into(),
            "--no-poll".into(),
            "--bind-interfaces".into(),
            format!("--listen-address={}", address.ip()),
            format!("--port={}", address.port()),
            format!("--pid-file={}", path("pid")),
            format!("--user={}", user()),
            "--local=/cluster.local/".into(),
            format!("--addn-hosts={}", path("hosts")),
            "--log-queries=extra".into(),
            format!("--log-facility={}", path("log")),
        ]);
        command.extend(arguments.iter().map(|argument| (*argument).to_owned()));
        let mut server = Self { folder, address, command, child: None };
        server.write_hosts(hosts);
        server.start();
        server
    }

    /// Starts Knot with a zone file for `cluster.local`. Records a skip and returns `None` if Knot is not installed.
    pub fn knot(test: &str, zone: &str) -> Option<Self> {
        let program = program(test, "knotd")?;
        let (folder, address) = (folder(), free_address());
        let here = folder.display();
        let config = format!(
            "server:\n  listen: {HOST}@{port}\n  rundir: {here}\n  user: {user}:{user}\n  udp-workers: 1\n  tcp-workers: 1\n\
             database:\n  storage: {here}\n\
             log:\n  - target: {here}/log\n    any: info\n\
             zone:\n  - domain: cluster.local\n    file: {here}/zone\n    zonefile-sync: -1\n",
            port = address.port(),
            user = user()
        );
        fs::write(folder.join("zone"), zone).expect("the file should be written");
        fs::write(folder.join("knot.conf"), config).expect("the file should be written");
        let config = folder.join("knot.conf").display().to_string();
        let mut server = Self { folder, address, command: vec![program, "--config".into(), config], child: None };
        server.start();
        Some(server)
    }

    /// Starts the server, or restarts it after [`stop`](Self::stop).
    pub fn start(&mut self) {
        let mut command = Command::new(&self.command[0]);
        command.args(&self.command[1..]).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let child = self.child.insert(command.spawn().expect("the server should start"));
        let address = self.address;
        // The server binds its UDP port before it listens on TCP.
        wait_until("the DNS server listens", crate::DEADLINE, || {
            if let Ok(Some(status)) = child.try_wait() {
                panic!("the DNS server exited unexpectedly: {status}");
            }
            TcpStream::connect(address).map(drop)
        });
    }

    /// Stops the server, which closes its port.
    pub fn stop(&mut self) {
        if let Some(mut child) = self.child.take() {
            // The process may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Replaces dnsmasq's hosts file and waits until it has been reloaded.
    pub fn set_hosts(&self, hosts: &[&str]) {
        self.write_hosts(hosts);
        let reads = || self.log().matches("read ").count();
        let before = reads();
        let child = self.child.as_ref().expect("should run");
        let sent = test_support::kill_command().args(["-HUP", &child.id().to_string()]).status();
        assert!(sent.expect("kill").success());
        wait_until(
            "dnsmasq reads its hosts",
            crate::DEADLINE,
            || {
                if reads() > before { Ok(()) } else { Err("not yet") }
            },
        );
    }

    /// Replaces the hosts file of a stopped dnsmasq and starts it.
    pub fn set_hosts_and_start(&mut self, hosts: &[&str]) {
        self.write_hosts(hosts);
        self.start();
    }

    /// Restarts Knot with a new zone file.
    pub fn set_zone(&mut self, zone: &str) {
        self.stop();
        self.file("zone", zone);
        self.start();
    }

    fn write_hosts(&self, hosts: &[&str]) {
        fs::write(self.folder.join("hosts"), hosts.join("\n") + "\n").expect("the file should be written");
    }

    /// Returns the server's address as `IP:PORT`.
    pub fn address(&self) -> String {
        self.address.to_string()
    }

    /// Writes a file to the server's temporary folder and returns its path.
    pub fn file(&self, name: &str, text: &str) -> PathBuf {
        let path = self.folder.join(name);
        fs::write(&path, text).expect("the file should be written");
        path
    }

    /// Returns the number of queries that dnsmasq has received for this record type and name.
    pub fn query_count(&self, record_type: &str, name: &str) -> usize {
        self.log().matches(&format!("query[{record_type}] {name} ")).count()
    }

    /// Returns the names that dnsmasq was queried for with this record type, in order. Consecutive repeats, such as a
    /// retry after a late reply, count once.
    pub fn queried_names(&self, record_type: &str) -> Vec<String> {
        let (log, mark) = (self.log(), format!("query[{record_type}] "));
        let words = log.split(&mark).skip(1).filter_map(|rest| rest.split(' ').next());
        let mut names: Vec<_> = words.map(str::to_owned).collect();
        names.dedup();
        names
    }

    /// Returns the server's log.
    pub fn log(&self) -> String {
        fs::read_to_string(self.folder.join("log")).unwrap_or_default()
    }
}

impl Drop for DnsServer {
    fn drop(&mut self) {
        self.stop();
        if std::thread::panicking() {
            let log = self.log();
            let last: Vec<_> = log.lines().rev().take(20).collect();
            eprintln!("-- the end of the DNS server's log, latest first:\n{}", last.join("\n"));
        }
        // The folder may be gone already.
        let _ = fs::remove_dir_all(&self.folder);
    }
}

fn program(test: &str, name: &str) -> Option<String> {
    let found = test_support::find_program(name);
    if found.is_none() {
        skip(test, name);
    }
    found.map(|path| path.display().to_string())
}

/// Creates a unique temporary folder.
fn folder() -> PathBuf {
    let folder = std::env::temp_dir().join(unique("dns").replace('@', "_"));
    fs::create_dir_all(&folder).expect("the folder should be created");
    folder
}

/// Returns an address whose port is free for both UDP and TCP.
fn free_address() -> SocketAddr {
    let address = |port| format!("{HOST}:{port}").parse().expect("an address");
    let is_free = |address: &SocketAddr| UdpSocket::bind(address).is_ok() && TcpListener::bind(address).is_ok();
    (0..100).map(|_| address(free_port())).find(is_free).expect("a free port")
}

fn user() -> String {
    let output = Command::new("id").arg("-un").output().expect("id");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}
