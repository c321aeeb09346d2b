//! Runs `beamline doctor` against real faults. It must promptly report the right code and no other, and never print a
//! cookie. On a healthy cluster it must report no problems.

use std::io::{Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;
use whole_clusters::{
    Beam, DEADLINE, Epmd, HOST, Network, Otp, Program, for_each_otp, free_port, path, skip, speed_target, unique,
    wait_until,
};

/// A cookie that is too long to appear in a report by chance.
const COOKIE: &str = "hush_nobody_may_read_this";

/// A temporary folder. It is removed when dropped.
struct Folder(PathBuf);

impl Folder {
    fn new() -> Self {
        let folder = std::env::temp_dir().join(unique("doctor"));
        std::fs::create_dir_all(&folder).expect("the folder should be created");
        Self(folder)
    }

    fn file(&self, name: &str, text: &str) -> String {
        let path = self.0.join(name);
        std::fs::write(&path, text).expect("the file should be written");
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).expect("the mode should be set");
        path.to_str().expect("a UTF-8 path").to_owned()
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// The result of one doctor run.
struct Report {
    exit: i32,
    printed: String,
    took: Duration,
}

impl Report {
    fn run(mut command: Command) -> Self {
        let started = Instant::now();
        let output = command.stdin(Stdio::null()).output().expect("the doctor should start");
        let printed = [output.stdout, output.stderr].concat();
        let printed = String::from_utf8_lossy(&printed).into_owned();
        assert!(!printed.contains("hush"), "the cookie leaked: {printed}");
        Self { exit: output.status.code().unwrap_or(-1), printed, took: started.elapsed() }
    }

    fn json(&self) -> Value {
        serde_json::from_str(&self.printed).unwrap_or_else(|error| panic!("{error}: {}", self.printed))
    }

    /// Returns the codes of all errors and warnings.
    fn codes(&self) -> Vec<String> {
        let json = self.json();
        let categories = json["categories"].as_array().expect("categories").iter();
        let checks = categories.flat_map(|category| category["checks"].as_array().expect("checks"));
        checks.filter_map(|check| check["code"].as_str().map(str::to_owned)).collect()
    }
}

/// Returns a doctor command whose home directory has no cookie.
fn doctor(epmd_port: u16, arguments: &[&str]) -> Command {
    let mut command = Command::new(path("beamline"));
    command.arg("doctor").args(arguments).env_clear().env("HOME", "/nonexistent");
    command.env("ERL_EPMD_PORT", epmd_port.to_string());
    command
}

/// Runs the doctor on `node`, passing the cookie in a file.
fn diagnose(epmd_port: u16, node: &str, arguments: &[&str]) -> Report {
    let folder = Folder::new();
    let cookie = folder.file("cookie", COOKIE);
    Report::run(doctor(epmd_port, &[&[node, "--cookie-file", &cookie, "-o", "json"], arguments].concat()))
}

/// Asserts that `code` is the only finding and that the report contains `words`.
#[track_caller]
fn assert_finds(report: &Report, code: &str, words: &str) {
    assert_eq!(report.codes(), [code], "{}", report.printed);
    assert_eq!(report.exit, 1, "{}", report.printed);
    assert!(report.printed.contains(words), "{words:?} is not in {}", report.printed);
}

fn app_b(name: &str, epmd: &Epmd, arguments: &[&str]) -> Program {
    let arguments = [&["--name", name, "--cookie", COOKIE], arguments].concat();
    Program::article_app("app_b", epmd.port(), &arguments, &[])
}

/// Registers a name with epmd until the returned connection is closed.
pub(crate) fn register(epmd: &Epmd, name: &str, port: u16) -> TcpStream {
    let alive = name.split('@').next().expect("a name");
    let mut body = vec![120];
    body.extend(port.to_be_bytes());
    body.extend([77, 0, 0, 6, 0, 5]);
    body.extend(u16::try_from(alive.len()).expect("the length should fit").to_be_bytes());
    body.extend(alive.as_bytes());
    body.extend([0, 0]);
    let mut stream = TcpStream::connect((HOST, epmd.port())).expect("epmd should be listening");
    stream
        .write_all(&u16::try_from(body.len()).expect("the length should fit").to_be_bytes())
        .expect("epmd should accept input");
    stream.write_all(&body).expect("epmd should accept input");
    let mut reply = [0; 6];
    stream.read_exact(&mut reply).expect("epmd should respond");
    assert_eq!(reply[1], 0, "registration should succeed");
    stream
}

#[test]
fn reports_wrong_cookie() {
    Otp::Host.run("reports_wrong_cookie", |otp| {
        let epmd = Epmd::beamline();
        let folder = Folder::new();
        let wrong = folder.file("cookie", "hush_another");
        let (app, beam) = (unique("app_b"), unique("beam"));
        let _app = app_b(&app, &epmd, &[]);
        let _beam = Beam::start(otp, &beam, epmd.port(), COOKIE);
        for node in [&app, &beam] {
            let report = Report::run(doctor(epmd.port(), &[node, "--cookie-file", &wrong, "-o", "json"]));
            assert_finds(&report, "BL501", "12 bytes, sha256 ");
            let text = Report::run(doctor(epmd.port(), &[node, "--cookie-file", &wrong]));
            assert!(text.printed.contains("× BL501 cookie: ") && text.exit == 1, "{}", text.printed);
        }
    });
}

#[test]
fn reports_newline_in_cookie() {
    Otp::Host.run("reports_newline_in_cookie", |otp| {
        let epmd = Epmd::beamline();
        let folder = Folder::new();
        let file = folder.file("cookie", &format!("{COOKIE}\n"));
        // This node uses the file verbatim, whereas Erlang and the doctor strip the newline.
        let name = unique("beam");
        let mut beam = Beam::start(otp, &name, epmd.port(), "other");
        beam.eval(&format!("Node.set_cookie(String.to_atom(File.read!({file:?})))"));
        let report = Report::run(doctor(epmd.port(), &[&name, "--cookie-file", &file, "-o", "json"]));
        assert_finds(&report, "BL106", "String.trim");
        // Now the newline is on our side, in an environment variable.
        beam.eval(&format!("Node.set_cookie(:{COOKIE})"));
        let mut command = doctor(epmd.port(), &[&name, "-o", "json"]);
        command.env("BEAMLINE_COOKIE", format!("{COOKIE}\n"));
        assert_finds(&Report::run(command), "BL106", "the variable BEAMLINE_COOKIE");
        let report = Report::run(doctor(epmd.port(), &[&name, "--cookie-file", &file, "-o", "json"]));
        assert_eq!((report.codes(), report.exit), (vec![], 0), "{}", report.printed);
    });
}

#[test]
fn reports_missing_or_world_readable_cookie() {
    let epmd = Epmd::beamline();
    let name = unique("app_b");
    let _app = app_b(&name, &epmd, &[]);
    assert_finds(&Report::run(doctor(epmd.port(), &[&name, "-o", "json"])), "BL103", "~/.erlang.cookie");
    let folder = Folder::new();
    let file = folder.file("cookie", COOKIE);
    std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o644)).expect("the mode should be set");
    let report = Report::run(doctor(epmd.port(), &[&name, "--cookie-file", &file, "-o", "json"]));
    assert_eq!(report.codes(), ["BL104"], "{}", report.printed);
    assert_eq!(report.exit, 0, "a release's own cookie file has this mode");
    assert!(report.printed.contains("chmod 400"), "{}", report.printed);
    let ping = Program::run("beamline", epmd.port(), &["ping", &name, "--cookie-file", &file]);
    assert!(ping.status.success(), "{ping:?}");
    assert!(String::from_utf8_lossy(&ping.stderr).contains("chmod 400"), "{ping:?}");
}

#[test]
fn reports_unresolvable_host() {
    let report = diagnose(free_port(), "app@no-such-host.invalid", &[]);
    assert_finds(&report, "BL201", "no-such-host.invalid");
}

#[test]
fn reports_missing_epmd() {
    let port = free_port();
    assert_finds(&diagnose(port, &unique("app"), &[]), "BL301", &port.to_string());
}

#[test]
fn reports_unregistered_name() {
    let epmd = Epmd::beamline();
    let name = unique("app_b");
    let _app = app_b(&name, &epmd, &[]);
    let misspelt = name.replacen("app_b", "app-b", 1);
    assert_finds(&diagnose(epmd.port(), &misspelt, &[]), "BL302", &format!("did you mean {name}?"));
}

/// Returns a local address that epmd does not listen on.
fn own_address() -> IpAddr {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).expect("a socket");
    // Connecting a UDP socket sends nothing. Without a network, fall back to another loopback address.
    let local_address = socket.connect(("198.51.100.1", 9)).and_then(|()| socket.local_addr());
    local_address.map_or(Ipv4Addr::new(127, 0, 0, 2).into(), |address: SocketAddr| address.ip())
}

#[test]
fn reports_epmd_on_loopback_only() {
    if !test_support::has_loopback_range() {
        return;
    }
    // This epmd listens on 127.0.0.1.
    let epmd = Epmd::beamline();
    let name = unique("app_b").replace(HOST, &own_address().to_string());
    let _app = app_b(&name, &epmd, &[]);
    assert_finds(&diagnose(epmd.port(), &name, &[]), "BL303", &format!("127.0.0.1:{} is reachable", epmd.port()));
}

#[test]
fn reports_stale_registration() {
    Otp::Host.run("reports_stale_registration", |otp| {
        for epmd in [Epmd::beamline(), Epmd::erlang(otp)] {
            let name = unique("app");
            let _held = register(&epmd, &name, free_port());
            assert_finds(&diagnose(epmd.port(), &name, &[]), "BL304", "stale");
        }
    });
}

#[test]
fn reports_refused_connection() {
    let port = free_port();
    let report = diagnose(free_port(), &unique("app"), &["--peer-port", &port.to_string()]);
    assert_finds(&report, "BL401", &format!("{HOST}:{port}"));
}

#[test]
fn reports_firewalled_ports() {
    let test = "reports_firewalled_ports";
    let nft = Path::new("/usr/sbin/nft");
    if !nft.is_file() {
        return skip(test, "nft");
    }
    let Some(network) = Network::new(test, 61, 2) else { return };
    let name = format!("app_b@{}", network.address(1));
    let ports = "-kernel inet_dist_listen_min 9000 inet_dist_listen_max 9000";
    let _app = Program::start_on((&network, 1), "app_b", &["--name", &name, "--cookie", COOKIE, "--erl", ports], &[]);
    let folder = Folder::new();
    let cookie = folder.file("cookie", COOKIE);
    let diagnose = || {
        let mut command = network.program(2, "beamline");
        command.args(["doctor", &name, "--cookie-file", &cookie, "-o", "json", "--timeout", "8s"]);
        Report::run(command)
    };
    wait_until("the node is reachable", DEADLINE, || {
        let report = diagnose();
        if report.exit == 0 { Ok(()) } else { Err(report.printed) }
    });
    let rules = |lines: &str| {
        let mut command = network.command(1, nft);
        let mut child = command.args(["-f", "-"]).stdin(Stdio::piped()).spawn().expect("nft should start");
        child.stdin.take().expect("a pipe").write_all(lines.as_bytes()).expect("nft should accept input");
        assert!(child.wait().expect("nft should exit").success());
    };
    let rule = |rule: &str| {
        rules(&format!(
            "flush ruleset\ntable inet t {{ chain c {{ type filter hook input priority 0; {rule}; }}; }}\n"
        ));
    };
    rule("tcp dport 9000 drop");
    assert_finds(&diagnose(), "BL402", "firewall");
    // The other commands report the same cause within their timeout.
    let mut ping = network.program(2, "beamline");
    ping.args(["ping", &name, "--cookie-file", &cookie, "--timeout", "2s"]);
    let ping = Report::run(ping);
    assert!(
        ping.exit == 75 && ping.printed.contains(&format!("(BL402); run: beamline doctor {name}")),
        "{}",
        ping.printed
    );
    rule("tcp dport 9000 reject with tcp reset");
    assert_finds(&diagnose(), "BL401", "9000");
    rule("tcp dport 4369 drop");
    assert_finds(&diagnose(), "BL305", "4369");
    rules("flush ruleset\n");
    assert_eq!(diagnose().exit, 0);
}

#[test]
fn reports_path_that_drops_large_packets() {
    let Some(network) = Network::new("doctor::reports_path_that_drops_large_packets", 131, 2) else { return };
    let name = format!("app_b@{}", network.address(1));
    let _app = Program::start_on((&network, 1), "app_b", &["--name", &name, "--cookie", COOKIE], &[]);
    let folder = Folder::new();
    let cookie = folder.file("cookie", COOKIE);
    let diagnose = || {
        let mut command = network.program(2, "beamline");
        command.args(["doctor", &name, "--cookie-file", &cookie, "-o", "json", "--timeout", "12s"]);
        Report::run(command)
    };
    // On a busy machine, the doctor can decline to judge.
    let judge = |exit| {
        let mut judged = None;
        wait_until("the doctor judges the path", DEADLINE, || {
            let report = diagnose();
            if report.exit != exit || report.printed.contains("not checked") {
                return Err(report.printed);
            }
            judged = Some(report);
            Ok(())
        });
        judged.expect("a report")
    };
    assert!(judge(0).printed.contains("9600 bytes went to the node and back"));
    // First only the requests are dropped, and then only the replies.
    for host in [1, 2] {
        network.set_path_mtu(host, 1400);
        assert_finds(&judge(1), "BL406", "a message of 2400 bytes");
        network.set_path_mtu(host, 1500);
    }
}

#[test]
fn reports_another_program_on_the_port() {
    let epmd = Epmd::beamline();
    let listener = TcpListener::bind((HOST, 0)).expect("a port");
    let port = listener.local_addr().expect("an address").port();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut stream = stream;
            let _ = stream.read(&mut [0; 512]);
            let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n");
        }
    });
    let name = unique("app");
    let _held = register(&epmd, &name, port);
    assert_finds(&diagnose(epmd.port(), &name, &[]), "BL505", "a web server");
}

#[test]
fn reports_silent_port() {
    let listener = TcpListener::bind((HOST, 0)).expect("a port");
    let port = listener.local_addr().expect("an address").port().to_string();
    let report = diagnose(free_port(), &unique("app"), &["--peer-port", &port, "--timeout", "2s"]);
    assert_finds(&report, "BL507", "no reply arrived");
}

#[test]
fn reports_duplicate_name() {
    Otp::Host.run("reports_duplicate_name", |otp| {
        let epmd = Epmd::beamline();
        let (app, other) = (unique("app_b"), unique("other"));
        let _app = app_b(&app, &epmd, &[]);
        let mut beam = Beam::start(otp, &unique("me"), epmd.port(), COOKIE);
        let _peer = Beam::start(otp, &other, epmd.port(), COOKIE);
        for node in [&app, &other] {
            assert_eq!(beam.eval(&format!("Node.connect(:{node:?})")), "true");
            assert_finds(&diagnose(epmd.port(), node, &["--name", beam.name()]), "BL503", beam.name());
        }
        // The doctor did not disturb the node that already had the name.
        beam.eval_until("length(Node.list())", "2");
        assert_eq!(diagnose(epmd.port(), &app, &["--name", &unique("free")]).exit, 0);
    });
}

#[test]
fn reports_mixed_name_types() {
    Otp::Host.run("reports_mixed_name_types", |otp| {
        let epmd = Epmd::beamline();
        let name = unique("beam");
        let _beam = Beam::start(otp, &name, epmd.port(), COOKIE);
        let short = name.replace(HOST, "localhost");
        assert_finds(&diagnose(epmd.port(), &short, &[]), "BL202", &format!("beamline doctor {name}"));
        let report = diagnose(epmd.port(), &name, &["--sname", "me@localhost"]);
        assert_finds(&report, "BL202", "--name");
        assert_finds(&diagnose(epmd.port(), &name, &["--name", "me@localhost"]), "BL202", "has no dot");

        let short = unique("app").replace(HOST, "localhost");
        let _app = app_b(&short, &epmd, &[]);
        assert_eq!(diagnose(epmd.port(), &name, &[&short]).codes(), ["BL202", "BL202"]);
        let report = diagnose(epmd.port(), &short, &["--name", "me@localhost"]);
        assert_eq!((report.exit, report.codes()), (0, vec!["BL202".to_owned()]));
    });
}

mod mistakes_at_startup {
    use super::*;

    for_each_otp!(; long: reports_a_host_without_a_dot_and_another_epmd_port);

    fn reports_a_host_without_a_dot_and_another_epmd_port(otp: Otp) {
        let (epmd, mut other, name) = (Epmd::beamline(), Epmd::beamline(), unique("beam").replace(HOST, "localhost"));
        let _beam = Beam::start(otp, &name, epmd.port(), COOKIE);
        assert_finds(&diagnose(epmd.port(), &name, &[]), "BL202", "has no dot");
        let advice = format!("--epmd-port {}", epmd.port());
        assert_finds(&diagnose(other.port(), &name, &[]), "BL302", &advice);
        other.stop();
        assert_finds(&diagnose(other.port(), &name, &[]), "BL301", &advice);
    }

    #[test]
    fn reports_a_directory_as_the_cookie_file() {
        let (epmd, folder) = (Epmd::beamline(), Folder::new());
        let arguments = [&unique("app"), "--only", "config", "--cookie-file", folder.0.to_str().expect("UTF-8")];
        let printed = Report::run(doctor(epmd.port(), &arguments)).printed;
        assert!(printed.contains("it is a directory") && !printed.contains("chmod"), "{printed}");
    }
}

/// Simulates a very old node, which replies to the handshake with almost no capability flags.
#[test]
fn reports_missing_flags() {
    let epmd = Epmd::beamline();
    let listener = TcpListener::bind((HOST, 0)).expect("a port");
    let port = listener.local_addr().expect("an address").port();
    let name = unique("old");
    let own = name.clone();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut stream = stream;
            let _ = stream.read(&mut [0; 512]);
            let mut challenge = vec![b'N'];
            challenge.extend(0x0000_0000_0000_0f94_u64.to_be_bytes());
            challenge.extend([0, 0, 0, 1, 0, 0, 0, 5]);
            challenge.extend(u16::try_from(own.len()).expect("the length should fit").to_be_bytes());
            challenge.extend(own.as_bytes());
            for packet in [b"sok".to_vec(), challenge] {
                let _ = stream.write_all(&u16::try_from(packet.len()).expect("the length should fit").to_be_bytes());
                let _ = stream.write_all(&packet);
            }
            let _ = stream.read(&mut [0; 512]);
        }
    });
    let _held = register(&epmd, &name, port);
    assert_finds(&diagnose(epmd.port(), &name, &["--name", &unique("me")]), "BL502", "BIG_CREATION");
}

#[test]
fn reports_gossip_secret_mismatch() {
    let epmd = Epmd::beamline();
    let folder = Folder::new();
    // Use a private port, because other tests also gossip.
    let port = free_port();
    let config = |name: &str, secret: &str| {
        folder.file(name, &format!("[topologies.lan]\nstrategy = \"gossip\"\nconfig.port = {port}\n{secret}\n"))
    };
    let theirs = config("theirs.toml", "config.secret = \"hush_theirs\"");
    let name = unique("app_b");
    let _app = app_b(&name, &epmd, &["--config", &theirs]);
    for ours in ["config.secret = \"hush_ours\"", ""] {
        let ours = config("ours.toml", ours);
        assert_finds(&diagnose(epmd.port(), &name, &["--config", &ours]), "BL621", "secret");
    }
    let report = diagnose(epmd.port(), &name, &["--config", &theirs]);
    assert_eq!((report.codes(), report.exit), (vec!["BL629".to_owned()], 0), "{}", report.printed);

    // Even without a local configuration, the doctor gets the reason from the node.
    let ours = config("ours.toml", "config.secret = \"hush_ours\"");
    let _other = app_b(&unique("app_b"), &epmd, &["--config", &ours]);
    wait_until("the node has received the other node's heartbeat", DEADLINE, || {
        let report = diagnose(epmd.port(), &name, &[]);
        if report.exit == 1 && report.printed.contains("decryption failed") { Ok(()) } else { Err(report.printed) }
    });
}

#[test]
fn hidden_node_with_a_peer_is_not_called_alone() {
    let epmd = Epmd::beamline();
    let folder = Folder::new();
    let [peer, name] = ["peer", "hidden"].map(unique);
    let _peer = app_b(&peer, &epmd, &[]);
    let config = folder.file("a.toml", &format!("[topologies.a]\nstrategy = \"epmd\"\nconfig.hosts = [{peer:?}]\n"));
    let _hidden = app_b(&name, &epmd, &["--config", &config, "--hidden"]);
    wait_until("the doctor has no finding", DEADLINE, || {
        let report = diagnose(epmd.port(), &name, &[]);
        if report.codes().is_empty() { Ok(()) } else { Err(report.printed) }
    });
}

#[test]
fn checks_authenticated_gossip() {
    let epmd = Epmd::beamline();
    let folder = Folder::new();
    let port = free_port();
    let config = |name: &str, strategy: &str, secret: &str| {
        let socket = format!("config.port = {port}\nconfig.multicast_if = \"127.0.0.1\"");
        folder.file(name, &format!("[topologies.lan]\nstrategy = {strategy:?}\n{socket}\n{secret}\n"))
    };
    let theirs = config("theirs.toml", "authenticated_gossip", "");
    let name = unique("app_b");
    let _app = app_b(&name, &epmd, &["--config", &theirs]);
    for (strategy, secret, expected) in [
        ("gossip", "", "heartbeats of `authenticated_gossip`"),
        ("authenticated_gossip", "config.secret = \"hush_ours\"", "a different key"),
    ] {
        let ours = config("ours.toml", strategy, secret);
        assert_finds(&diagnose(epmd.port(), &name, &["--config", &ours]), "BL621", expected);
    }
    let report = diagnose(epmd.port(), &name, &["--config", &theirs]);
    assert_eq!((report.codes(), report.exit), (vec!["BL629".to_owned()], 0), "{}", report.printed);
}

/// Starts a mock Kubernetes API that authenticates the account but forbids every request. Returns its port.
fn forbidding_api() -> u16 {
    let listener = TcpListener::bind((HOST, 0)).expect("a port");
    let port = listener.local_addr().expect("an address").port();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut stream = stream;
            let _ = stream.read(&mut [0; 4096]);
            let message = "pods is forbidden: User \\\"system:serviceaccount:default:default\\\" cannot list resource";
            let body = format!("{{\"kind\":\"Status\",\"code\":403,\"message\":\"{message}\"}}");
            let head = "HTTP/1.1 403 Forbidden\r\nContent-Type: application/json\r\nConnection: close";
            let _ = write!(stream, "{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        }
    });
    port
}

#[test]
fn reports_missing_kubernetes_role() {
    let epmd = Epmd::beamline();
    let folder = Folder::new();
    let name = unique("app_b");
    let _app = app_b(&name, &epmd, &[]);
    let server = format!("http://{HOST}:{}", forbidding_api());
    let kubeconfig = serde_json::json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "c",
        "clusters": [{"name": "c", "cluster": {"server": server}}],
        "contexts": [{"name": "c", "context": {"cluster": "c", "namespace": "default"}}]
    });
    let kubeconfig = folder.file("kubeconfig", &kubeconfig.to_string());
    let config = format!(
        "[topologies.k8s]\nstrategy = \"kubernetes\"\nconfig.kubernetes_node_basename = \"app_b\"\n\
         config.kubernetes_selector = \"a=b\"\nconfig.kubernetes_ip_lookup_mode = \"pods\"\nconfig.kubeconfig = {kubeconfig:?}\n"
    );
    let config = folder.file("beamline.toml", &config);
    assert_finds(&diagnose(epmd.port(), &name, &["--config", &config]), "BL622", "RoleBinding");
}

fn passes_healthy_mixed_cluster(otp: Otp) {
    let epmd = Epmd::beamline();
    let names = [unique("app_b"), unique("app_b"), unique("beam"), unique("beam")];
    let _apps = [app_b(&names[0], &epmd, &[]), app_b(&names[1], &epmd, &[])];
    let mut beams = [2, 3].map(|index| Beam::start(otp, &names[index], epmd.port(), COOKIE));
    for name in &names[..3] {
        beams[1].eval(&format!("Node.connect(:{name:?})"));
    }
    beams[1].eval_until("length(Node.list())", "3");
    beams[1].eval_until("for peer <- Node.list(), do: length(:erpc.call(peer, :erlang, :nodes, []))", "[3, 3, 3]");
    let hosts: Vec<String> = names.iter().map(|name| format!("{name:?}")).collect();
    let folder = Folder::new();
    let cookie = folder.file("cookie", COOKIE);
    let config = format!("[topologies.fixed]\nstrategy = \"epmd\"\nconfig.hosts = [{}]\n", hosts.join(", "));
    let config = folder.file("beamline.toml", &config);
    for name in &names {
        // The doctor must work without Erlang or any other program on the PATH.
        let mut command =
            doctor(epmd.port(), &[name, "--cookie-file", &cookie, "--config", &config, "-o", "json", "-v"]);
        command.env("PATH", "/nonexistent");
        let report = Report::run(command);
        assert_eq!((report.codes(), report.exit), (vec![], 0), "{}", report.printed);
        assert!(report.printed.contains("connected peers: 3, nodes queried: 4 of 4"), "{}", report.printed);
        speed_target("the doctor on a healthy cluster", report.took, Duration::from_secs(2));
    }
    // The doctor leaves no connections behind.
    beams[0].eval_until("length(Node.list(:connected))", "3");
    // Without a node name, the doctor checks every node registered with epmd.
    let report = Report::run(doctor(epmd.port(), &["--cookie-file", &cookie]));
    assert_eq!(report.exit, 0, "{}", report.printed);
    for name in &names {
        assert!(report.printed.contains(&format!("{name} from this machine")), "{}", report.printed);
    }
}

for_each_otp!(; long: passes_healthy_mixed_cluster);

#[test]
fn frozen_local_node_is_no_matter_of_host_names() {
    let epmd = Epmd::beamline();
    let name = unique("app_b");
    let app = app_b(&name, &epmd, &[]);
    app.signal("STOP");
    let report = diagnose(epmd.port(), name.split('@').next().expect("a name"), &[]);
    assert_finds(&report, "BL507", &name);
    assert!(!report.printed.contains("/etc/hosts"), "{}", report.printed);
}

#[test]
fn reports_incomplete_mesh() {
    let epmd = Epmd::beamline();
    let names = [unique("app_b"), unique("app_b"), unique("app_b")];
    // The first node connects to the other two, which do not connect to each other.
    let no_connect_all = ["--erl", "-connect_all false"];
    let folder = Folder::new();
    let config = format!("[topologies.fixed]\nstrategy = \"epmd\"\nconfig.hosts = [{:?}, {:?}]\n", names[1], names[2]);
    let config = folder.file("beamline.toml", &config);
    let _others = [app_b(&names[1], &epmd, &no_connect_all), app_b(&names[2], &epmd, &no_connect_all)];
    let _first = app_b(&names[0], &epmd, &[&["--config", &config], &no_connect_all[..]].concat());
    wait_until("the first node is connected to both others", DEADLINE, || {
        let output = Program::run("beamline", epmd.port(), &["nodes", &names[0], "--cookie", COOKIE]);
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        if printed.lines().count() == 2 { Ok(()) } else { Err(printed) }
    });
    assert_finds(
        &diagnose(epmd.port(), &names[0], &[]),
        "BL603",
        &format!("{} is not connected to {}", names[1], names[2]),
    );
}

#[test]
fn connection_errors_include_code_and_doctor_command() {
    let epmd = Epmd::beamline();
    let absent = unique("absent");
    let folder = Folder::new();
    let config = format!("[topologies.fixed]\nstrategy = \"epmd\"\nconfig.hosts = [{absent:?}]\n");
    let config = folder.file("beamline.toml", &config);
    let name = unique("app_b");
    let app = app_b(&name, &epmd, &["--config", &config]);
    let suffix = format!("(BL302); run: beamline doctor {absent}");
    wait_until("the error is logged", DEADLINE, || {
        let log = app.log();
        if log.lines().any(|line| line.contains("unable to connect") && line.trim_end().ends_with(&suffix)) {
            Ok(())
        } else {
            Err(log)
        }
    });
    let beamline = |arguments: &[&str]| {
        let output = Program::run("beamline", epmd.port(), &[arguments, &["--cookie", COOKIE]].concat());
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    };
    for arguments in [&["ping", &absent][..], &["nodes", &absent], &["rpc", &absent, "AppB.hello()"]] {
        let printed = beamline(arguments);
        assert!(printed.lines().any(|line| line.ends_with(&suffix)), "{printed}");
    }
    wait_until("the status shows the error", DEADLINE, || {
        let printed = beamline(&["cluster", "status", &name]);
        if printed.lines().any(|line| line.ends_with(&suffix)) { Ok(()) } else { Err(printed) }
    });
    // The doctor reports the node's failed connection attempts as a warning.
    let report = diagnose(epmd.port(), &name, &[]);
    assert_eq!((report.codes(), report.exit), (vec!["BL628".to_owned()], 0), "{}", report.printed);
    assert!(report.printed.contains(&suffix), "{}", report.printed);
}

#[test]
fn exit_codes_do_not_depend_on_output_format() {
    let epmd = Epmd::beamline();
    let name = unique("app_b");
    let absent = unique("absent");
    let empty = Epmd::beamline();
    let _app = app_b(&name, &epmd, &[]);
    let folder = Folder::new();
    let cookie = folder.file("cookie", COOKIE);
    for form in ["text", "short", "json"] {
        let run = |port: u16, arguments: &[&str]| {
            Report::run(doctor(port, &[arguments, &["--cookie-file", &cookie, "-o", form]].concat())).exit
        };
        assert_eq!(run(epmd.port(), &[&name]), 0);
        assert_eq!(run(epmd.port(), &[&absent]), 1);
        assert_eq!(run(epmd.port(), &[&name, &absent]), 1);
        assert_eq!(run(epmd.port(), &["a@b@c"]), 2);
        assert_eq!(run(epmd.port(), &[&name, "--only", "nothing"]), 2);
        assert_eq!(run(empty.port(), &[]), 3);
        // The selected check cannot run, because one of its prerequisites fails.
        assert_eq!(run(epmd.port(), &[&absent, "--only", "cookie"]), 3);
        assert_eq!(run(epmd.port(), &[&absent, "--only", "dns"]), 0);
        assert_eq!(run(epmd.port(), &[&absent, "--only", "BL3"]), 1);
    }
    // A cookie that other users can see causes a warning, not an error.
    let report = Report::run(doctor(epmd.port(), &[&name, "--cookie", COOKIE, "-o", "json"]));
    assert_eq!((report.codes(), report.exit), (vec!["BL108".to_owned()], 0), "{}", report.printed);
    let list = Report::run(doctor(epmd.port(), &["--list"]));
    assert!(list.exit == 0 && list.printed.lines().count() > 30, "{}", list.printed);
    for line in list.printed.lines() {
        let code = line.split(' ').next().expect("a code");
        let explained = Report::run(doctor(epmd.port(), &["--explain", code]));
        assert!(explained.exit == 0 && explained.printed.starts_with(code), "{}", explained.printed);
    }
    assert_eq!(Report::run(doctor(epmd.port(), &["--explain", "BL999"])).exit, 2);
}

#[test]
fn waits_for_node_to_start() {
    let epmd = Epmd::beamline();
    let name = unique("app_b");
    let folder = Folder::new();
    let cookie = folder.file("cookie", COOKIE);
    let command = doctor(epmd.port(), &[&name, "--cookie-file", &cookie, "--wait", "30s"]);
    let waiting = std::thread::spawn(move || Report::run(command));
    let _app = app_b(&name, &epmd, &[]);
    let report = waiting.join().expect("the thread should not panic");
    assert_eq!(report.exit, 0, "{}", report.printed);
}
