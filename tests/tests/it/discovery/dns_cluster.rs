//! Simulates the clustering of a Phoenix application on Fly.io. The Elixir nodes run the real `dns_cluster` and get new
//! names with every deployment. The Rust node is configured only by the same environment variables.

use std::path::Path;
use std::time::Duration;

use whole_clusters::{Beam, DnsServer, Epmd, Network, Otp, Program, wait_until};

const QUERY: &str = "shop.internal";
const PORT: u16 = 4001;
const ELIXIR: [usize; 2] = [1, 2];
const RUST: usize = 3;
const DNS: usize = 4;

/// The time limit for forming the first cluster. Beamline makes no guarantee about this time.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The time limit for the Rust node to connect to a new deployment, counted from the start of its last node.
const LIMIT: Duration = Duration::from_secs(10);

/// Returns a node name like the `rel/env.sh.eex` of `fly launch` does:
/// `${FLY_APP_NAME}-${FLY_IMAGE_REF##*-}@${FLY_PRIVATE_IP}`.
fn node_name(image: &str, address: &str) -> String {
    format!("shop-{image}@{address}")
}

/// Checks that the Rust node joins two successive deployments. `flags` is the value of `ERL_AFLAGS`.
fn joins_every_deployment(test: &str, net: u8, flags: &str, address: fn(&Network, usize) -> String) {
    if !Otp::Host.is_installed(test) {
        return;
    }
    let Some(libraries) = whole_clusters::elixir_libraries(test, "dns_cluster") else { return };
    let Some(network) = Network::new(test, net, 4) else { return };
    network.add_ipv6();
    let hosts: Vec<_> = (1..=RUST).map(|host| format!("{} {QUERY}", address(&network, host))).collect();
    let hosts: Vec<_> = hosts.iter().map(String::as_str).collect();
    // dnsmasq refuses queries for the other address family, because it has no such records and no upstream server.
    let Some(dns) = DnsServer::dnsmasq_on((&network, DNS), test, &hosts) else { return };
    let resolv_conf = dns.file("resolv.conf", &format!("nameserver {}\n", network.address(DNS)));
    let deploy = |host: usize, image: &str| {
        let mut command = network.command_with_resolv_conf(host, &resolv_conf, Path::new("elixir"));
        command.envs([("DNS_CLUSTER_QUERY", QUERY), ("ERL_AFLAGS", flags), ("LC_ALL", "C.UTF-8")]);
        command.env("ERL_LIBS", &libraries);
        let mut node = Beam::from_command(command, &node_name(image, &address(&network, host)), "secret", "");
        node.eval("{:ok, _} = DNSCluster.start_link(query: System.get_env(\"DNS_CLUSTER_QUERY\")); :ok");
        node
    };

    let name = node_name("01HQRUST", &address(&network, RUST));
    let port = PORT.to_string();
    // The variables that Fly.io's template exports, plus those that enable the application's page.
    let variables = [
        ("ERL_AFLAGS", flags),
        ("RELEASE_DISTRIBUTION", "name"),
        ("RELEASE_NODE", &name),
        ("RELEASE_COOKIE", "secret"),
        ("DNS_CLUSTER_QUERY", QUERY),
        ("START_SERVER", "true"),
        ("PORT", &port),
    ];
    let mut rust = Program::start_with_resolv_conf((&network, RUST), &resolv_conf, "app_a", &[], &variables);
    let wait_for = |nodes: &[Beam], limit: Duration| {
        let mut expected: Vec<_> = nodes.iter().map(|node| node.name().to_owned()).collect();
        expected.sort();
        wait_until("the Rust node is connected to all Elixir nodes", limit, || {
            let listed = Program::listed_nodes(&network.address(RUST), PORT);
            if listed == expected { Ok(()) } else { Err(format!("{listed:?}")) }
        })
    };
    let mut nodes: Vec<_> = ELIXIR.iter().map(|host| deploy(*host, "01HQAAAA")).collect();
    println!("one cluster after {:?}", wait_for(&nodes, TIMEOUT));

    // Replace the machines one at a time.
    for (node, host) in nodes.iter_mut().zip(ELIXIR) {
        node.eval_until("length(Node.list())", "2");
        node.kill();
        *node = deploy(host, "01HQBBBB");
    }
    println!("connected to the new deployment after {:?}", wait_for(&nodes, LIMIT));
    for node in &mut nodes {
        node.eval_until("length(Node.list())", "2");
    }
    rust.assert_running();
}

#[test]
fn joins_every_deployment_over_ipv6() {
    let test = "joins_every_deployment_over_ipv6";
    joins_every_deployment(test, 73, "-proto_dist inet6_tcp", Network::ipv6_address);
}

#[test]
fn joins_every_deployment_over_ipv4() {
    joins_every_deployment("joins_every_deployment_over_ipv4", 74, "-proto_dist inet_tcp", Network::address);
}

#[test]
fn logs_non_members_once() {
    let test = "logs_non_members_once";
    if !Otp::Host.has_erlang(test) {
        return;
    }
    let Some(network) = Network::new(test, 75, 2) else { return };
    let (address, own) = (network.address(1), network.address(2));
    let Some(dns) = DnsServer::dnsmasq_on((&network, 2), test, &[&format!("{address} {QUERY}")]) else { return };
    let erl = |arguments: &[&str]| {
        let mut command = network.command(1, Path::new("erl"));
        command.arg("-noinput").args(arguments);
        Program::spawn(command)
    };
    let _short = erl(&["-sname", "short", "-setcookie", "secret"]);
    let _foreign = erl(&["-name", &format!("foreign@{address}"), "-setcookie", "other"]);
    let config = dns.file(
        "beamline.toml",
        &format!(
            "[topologies.shop]\nstrategy = \"dns_cluster\"\n\
             config = {{ query = \"{QUERY}\", interval = 100, nameserver = \"{own}\" }}\n"
        ),
    );
    let (name, port) = (format!("prices@{own}"), PORT.to_string());
    let arguments = ["--name", &name, "--cookie", "secret", "--config", config.to_str().expect("a UTF-8 path")];
    let rust = Program::start_on((&network, 2), "app_a", &arguments, &[("START_SERVER", "true"), ("PORT", &port)]);
    let lines = |node: &str| rust.log().lines().filter(|line| line.contains(node)).count();
    wait_until("both have been dialed", TIMEOUT, || {
        let counts = (lines("short@"), lines("foreign@"));
        if counts.0 > 0 && counts.1 > 0 { Ok(()) } else { Err(format!("{counts:?}")) }
    });
    // A member that starts later is still connected.
    let _member = erl(&["-name", &format!("member@{address}"), "-setcookie", "secret"]);
    wait_until("the member is connected", TIMEOUT, || {
        let listed = Program::listed_nodes(&own, PORT);
        if listed == [format!("member@{address}")] { Ok(()) } else { Err(format!("{listed:?}")) }
    });
    println!("{}", rust.log());
    // Further polls must not repeat the log lines.
    let before = dns.query_count("A", QUERY);
    wait_until("DNS has received 50 more queries", TIMEOUT, || {
        let more = dns.query_count("A", QUERY) - before;
        if more >= 50 { Ok(()) } else { Err(more) }
    });
    assert_eq!((lines("short@"), lines("foreign@")), (1, 1), "{}", rust.log());
}

/// Starts a node with these queries. Only `QUERY` has an address, and it names a node that is not running.
fn start_with_queries(dns: &DnsServer, epmd: &Epmd, name: [&str; 2], others: &str) -> Program {
    let text = format!(
        "[topologies.shop]\nstrategy = \"dns_cluster\"\n\
         config = {{ query = [[\"shop\", \"{QUERY}\"], {others}], interval = 100, nameserver = \"{}\" }}\n",
        dns.address()
    );
    let config = dns.file("beamline.toml", &text);
    let arguments = [
        "node",
        "--visibility",
        "visible",
        name[0],
        name[1],
        "--cookie",
        "secret",
        "--config",
        &config.to_string_lossy(),
    ];
    Program::start("beamline", epmd.port(), &arguments, &[])
}

fn wait_for_output(epmd: &Epmd, command: &[&str], parts: &[&str]) {
    wait_until("the tool names the cause", TIMEOUT, || {
        let output = Program::run("beamline", epmd.port(), &[command, &["--cookie", "secret"]].concat());
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        if parts.iter().all(|part| printed.contains(part)) { Ok(()) } else { Err(printed) }
    });
}

#[test]
fn misspelt_queries_are_reported_while_another_recovers() {
    let test = "misspelt_queries_are_reported_while_another_recovers";
    let Some(dns) = DnsServer::dnsmasq(test, &[], &[]) else { return };
    let epmd = Epmd::beamline();
    let name = "prices@127.0.0.1";
    let node = start_with_queries(&dns, &epmd, ["--name", name], r#""typo1.internal", "typo2.internal""#);
    wait_for_output(&epmd, &["cluster", "status", name], &["failed"]);
    dns.set_hosts(&[&format!("127.0.0.1 {QUERY}")]);
    wait_for_output(&epmd, &["cluster", "status", name], &["skipped typo1.internal", "skipped typo2.internal"]);
    wait_for_output(&epmd, &["doctor", name], &["BL627", "typo1.internal"]);
    for query in ["typo1", "typo2"] {
        node.wait_for_log(query);
    }
}

#[test]
fn node_with_a_short_name_says_why_it_has_no_peers() {
    let test = "node_with_a_short_name_says_why_it_has_no_peers";
    let Some(dns) = DnsServer::dnsmasq(test, &[&format!("127.0.0.1 {QUERY}")], &[]) else { return };
    let epmd = Epmd::beamline();
    let name = "prices@localhost";
    let node = start_with_queries(&dns, &epmd, ["--sname", name], "");
    node.wait_for_log("skipping");
    assert!(node.log().contains("which may not be the peer's own; give every node a long name"), "{}", node.log());
    wait_for_output(&epmd, &["cluster", "status", name], &["skipped shop@127.0.0.1: long and short names"]);
    let finding = ["BL629", "shop@127.0.0.1: long and short names", "give every node a long name"];
    wait_for_output(&epmd, &["doctor", name], &finding);
}

#[test]
fn says_why_it_joins_none_of_the_nodes_that_it_finds() {
    let test = "says_why_it_joins_none_of_the_nodes_that_it_finds";
    let Some(dns) = DnsServer::dnsmasq(test, &[&format!("127.0.0.1 {QUERY}")], &[]) else { return };
    let epmd = Epmd::beamline();
    let _short =
        Program::start("beamline", epmd.port(), &["node", "--sname", "shop@localhost", "--cookie", "secret"], &[]);
    for (name, prefix, reason) in [
        ("prices@127.0.0.1", "shop", "the node there has the short name shop@localhost"),
        ("stock@127.0.0.1", "shpo", "the part before the @ does not match `node_prefix`"),
    ] {
        let settings = format!("query = {QUERY:?}, node_prefix = {prefix:?}, nameserver = \"{}\"", dns.address());
        let text =
            format!("[topologies.shop]\nstrategy = \"dns_cluster\"\nconfig = {{ interval = 100, {settings} }}\n");
        let config = dns.file("beamline.toml", &text);
        let arguments = ["node", "--name", name, "--cookie", "secret", "--config", &config.to_string_lossy()];
        let node = Program::start("beamline", epmd.port(), &arguments, &[]);
        node.wait_for_log(reason);
        wait_for_output(&epmd, &["cluster", "status", name], &[reason]);
    }
}

#[test]
fn doctor_recognises_a_node_that_is_named_by_host() {
    let test = "doctor_recognises_a_node_that_is_named_by_host";
    if !whole_clusters::can_replace_hosts(test) {
        return;
    }
    let Some(dns) = DnsServer::dnsmasq(test, &[&format!("127.0.0.1 {QUERY}")], &[]) else { return };
    let hosts = dns.file("machine-hosts", "127.0.0.1 web2.internal\n");
    for (strategy, expected) in [
        ("dns_cluster", "found 1 node, including this one"),
        ("dns_poll", "lists the address of shop@web2.internal, but builds the name shop@127.0.0.1"),
    ] {
        let settings = format!("query = {QUERY:?}, node_basename = \"shop\", nameserver = \"{}\"", dns.address());
        let config =
            dns.file("beamline.toml", &format!("[topologies.t]\nstrategy = {strategy:?}\nconfig = {{ {settings} }}"));
        let mut doctor = whole_clusters::with_hosts(&hosts, &whole_clusters::path("beamline"));
        doctor.args(["doctor", "shop@web2.internal", "--only", "strategy", "-v", "--config"]).arg(config);
        let output = doctor.output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains(expected), "{output:?}");
    }
}
