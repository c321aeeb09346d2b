//! What a node logs about a failure, and what it does to avoid one.

use std::net::Ipv4Addr;

use beamline::prelude::*;
use beamline::{Failure, Outcome, testing};
use beamline_node::internal::peer_ticks;
use beamline_node::transport::Memory;
use beamline_node::{Epmd, Listen, NodeSet, Route};
use tempfile::NamedTempFile;
use tokio::time::sleep;
use tracing::subscriber::{DefaultGuard, set_default};

struct Parser;

#[beamline::service(name = "Elixir.Parser")]
impl Parser {
    pub async fn integer(&self, text: String) -> Outcome<u64> {
        Ok(text.parse()?)
    }

    pub async fn float(&self, text: String) -> Outcome<f64> {
        Ok(text.parse()?)
    }

    pub async fn refuse(&self) -> Outcome<u64, String> {
        Err(Failure::Refused("no".to_owned()))
    }
}

fn capture_log() -> Outcome<(NamedTempFile, DefaultGuard)> {
    let file = NamedTempFile::new()?;
    let guard = set_default(tracing_subscriber::fmt().with_ansi(false).with_writer(file.reopen()?).finish());
    Ok((file, guard))
}

#[tokio::test(start_paused = true)]
async fn replica_logs_the_faults_of_each_method_at_a_limited_rate() -> Outcome {
    let (file, _guard) = capture_log()?;
    let node = testing::node().await?;
    node.serve(Parser.into()).await?;
    let parser = ParserClient::new(&node);
    let started = std::time::Instant::now();
    for _ in 0..20 {
        parser.integer("x".into()).await.expect_err("a fault");
    }
    parser.float("x".into()).await.expect_err("a fault");
    parser.refuse().await.expect_err("a refusal");
    let log = std::fs::read_to_string(&file)?;
    let lines = log.matches(r#"invalid digit found in string service="Elixir.Parser" method="integer""#).count();
    assert!((1..=1 + started.elapsed().as_secs() / 10).contains(&(lines as u64)), "{log}");
    assert!(log.contains(r#"method="float""#), "{log}");
    assert!(!log.contains(r#"method="refuse""#), "{log}");
    Ok(())
}

#[tokio::test]
async fn handwritten_module_logs_its_faults_only_as_a_service() -> Outcome {
    let (file, _guard) = capture_log()?;
    let node = testing::node().await?;
    let fail = || Err::<(), _>(Raise::runtime_error("disk\nfull"));
    let module = |name| Module::new(name).function("quick", move || async move { fail() }).blocking("slow", fail);
    node.serve(module("served")).await?;
    node.export(module("exported"));
    node.serve(module("direct")).await?;
    node.call::<Term>(node.name(), ("direct", "quick"), ()).await.expect_err("a fault");
    assert!(std::fs::read_to_string(&file)?.contains(r#"service="direct""#));
    for method in ["quick", "slow"] {
        node.service("served").call::<Term>(method, ()).await.expect_err("a fault");
        node.call::<Term>(node.name(), ("exported", method), ()).await.expect_err("a fault");
        let log = std::fs::read_to_string(&file)?;
        assert!(log.contains(&format!(r#"full service="served" method="{method}""#)), "{log}");
        assert!(!log.contains("disk\n"), "{log}");
        assert!(!log.contains(r#"service="exported""#), "{log}");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn node_logs_how_to_turn_on_the_remote_shell() -> Outcome {
    let (file, _guard) = capture_log()?;
    let node = testing::node().await?;
    node.call::<Term>(node.name(), ("code", "ensure_loaded"), (Term::atom("Elixir.IEx"),)).await?;
    assert!(std::fs::read_to_string(&file)?.contains("BEAMLINE_REMSH"));
    Ok(())
}

/// Starts a node whose name and port are its tick time.
async fn ticking(network: &Memory, seconds: u16) -> Outcome<Node> {
    let route =
        async |peer: NodeName| Ok(Route::port(Ipv4Addr::LOCALHOST.into(), peer.alive().parse().expect("a port")));
    let builder = Node::builder(format!("{seconds}@memory")).cookie("secret").hidden(true).epmd(Epmd::None);
    let builder = builder.transport(network.clone()).resolver(route).listen(Listen::Ports(seconds, seconds));
    Ok(builder.net_ticktime(Duration::from_secs(seconds.into())).start().await?)
}

#[tokio::test(start_paused = true)]
async fn tool_keeps_peers_with_shorter_and_longer_tick_times_at_once() -> Outcome {
    for (follows, expected) in [(false, 0), (true, 2)] {
        let network = Memory::new();
        let tool = ticking(&network, 60).await?;
        let quick = ticking(&network, 1).await?;
        let slow = ticking(&network, 600).await?;
        tool.connect(quick.name()).await?;
        if follows {
            peer_ticks::follow(&tool);
        }
        sleep(Duration::from_secs(5)).await;
        tool.connect(slow.name()).await?;
        sleep(Duration::from_secs(700)).await;
        assert_eq!(tool.nodes(NodeSet::Connected).len(), expected);
    }
    Ok(())
}

#[cfg(feature = "cli")]
#[tokio::test]
async fn own_host_name_falls_back_to_loopback() -> Outcome {
    use beamline_node::dns::{Dns, DnsOptions, DnsResolver};

    let silent = std::net::UdpSocket::bind("127.0.0.1:0")?;
    let mut options = DnsOptions::default();
    options.nameservers = vec![silent.local_addr()?];
    options.deadline = Duration::from_millis(50);
    let mut resolver = DnsResolver::default();
    resolver.hosts = "/dev/null".into();
    resolver.dns = Dns::new(options);
    let own = String::from_utf8(std::process::Command::new("uname").arg("-n").output()?.stdout)?;
    assert_eq!(resolver.addresses(&own.trim().to_uppercase()).await?[0], Ipv4Addr::LOCALHOST);
    resolver.addresses("another.test").await.expect_err("not this machine");
    Ok(())
}
