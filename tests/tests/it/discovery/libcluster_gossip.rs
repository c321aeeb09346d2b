//! Both kinds of gossip with Elixir nodes that run the real libcluster, on loopback.

use std::fs;
use std::path::{Path, PathBuf};

use whole_clusters::{Beam, Epmd, Otp, Program, elixir_libraries, free_port, skip, unique};

const GOSSIP: &str = "Cluster.Strategy.Gossip";
const AUTHENTICATED: &str = "Cluster.Strategy.AuthenticatedGossip";

/// It is not ASCII, because the handshake and the gossip key encode it differently.
const COOKIE: &str = "sécret";

/// A strategy and its secret.
type Settings<'s> = (&'s str, Option<&'s str>);

/// Returns the libraries if their libcluster has the strategy.
fn libraries(test: &str, strategy: &str) -> Option<PathBuf> {
    let folder = elixir_libraries(test, "libcluster").filter(|_| Otp::Host.is_installed(test))?;
    if !folder.join(format!("libcluster/ebin/Elixir.{strategy}.beam")).is_file() {
        skip(test, "libcluster 3.6.1 or later in BEAMLINE_ELIXIR_LIBS");
        return None;
    }
    Some(folder)
}

/// An Elixir node that records the names that it accepts. It dials none, so only the Rust node can connect.
struct Shop {
    beam: Beam,
    epmd: Epmd,
}

impl Shop {
    fn start(libraries: &Path) -> Shop {
        let epmd = Epmd::erlang(Otp::Host);
        let mut command = Otp::Host.command("elixir");
        command.env("ERL_EPMD_PORT", epmd.port().to_string()).env("ERL_LIBS", libraries);
        let mut beam = Beam::from_command(command, &unique("shop"), "unused", "-start_epmd false");
        beam.eval(&format!("Node.set_cookie(:{COOKIE:?}); {{:ok, _}} = Application.ensure_all_started(:libcluster)"));
        beam.eval("defmodule Heard do def record(node) do :persistent_term.put(node, true); true end end; :ok");
        Shop { beam, epmd }
    }

    /// Starts a topology here and a Rust node, on a new port. Returns the Rust node and its name.
    fn meet(&mut self, elixir: Settings, rust: Settings) -> (Program, String) {
        let port = free_port();
        let config = |secret: Option<&str>, separator: &str| {
            let secret = secret.map(|secret| format!(", secret={secret:?}")).unwrap_or_default();
            format!("port={port}, multicast_if=\"127.0.0.1\", multicast_addr=\"239.255.77.4\"{secret}")
                .replace('=', separator)
        };
        let name = unique("ours");
        let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}.toml"));
        let text = format!("[topologies.lan]\nstrategy = {:?}\nconfig = {{ {} }}", rust.0, config(rust.1, " = "));
        fs::write(&file, text).expect("a file");
        let arguments = ["node", "--name", &name, "--cookie", COOKIE, "--config", file.to_str().expect("UTF-8")];
        let program = Program::start("beamline", self.epmd.port(), &arguments, &[("RUST_LOG", "info")]);
        self.beam.eval(&format!(
            "topology = [strategy: {}, config: [{}], connect: {{Heard, :record, []}}, list_nodes: {{List, :wrap, [nil]}}];
             {{:ok, _}} = Cluster.Supervisor.start_link([[lan: topology]]); :ok",
            elixir.0,
            config(elixir.1, ": ")
        ));
        (program, name)
    }
}

fn each_side_accepts_the_other(test: &str, strategy: &str) {
    let Some(libraries) = libraries(test, strategy) else { return };
    let mut shop = Shop::start(&libraries);
    for secret in [None, Some("lantern-ötter")] {
        let (_rust, name) = shop.meet((strategy, secret), (strategy, secret));
        shop.beam.eval_until(&format!(":{name:?} in Node.list(:connected)"), "true");
        shop.beam.eval_until(&format!(":persistent_term.get(:{name:?}, false)"), "true");
    }
}

#[test]
fn gossip_works_in_both_directions() {
    each_side_accepts_the_other("libcluster_gossip::gossip_works_in_both_directions", GOSSIP);
}

#[test]
fn authenticated_gossip_works_in_both_directions() {
    each_side_accepts_the_other("libcluster_gossip::authenticated_gossip_works_in_both_directions", AUTHENTICATED);
}

#[test]
fn rust_node_says_why_it_stays_alone() {
    let Some(libraries) = libraries("libcluster_gossip::rust_node_says_why_it_stays_alone", AUTHENTICATED) else {
        return;
    };
    let mut shop = Shop::start(&libraries);
    let mut started = Vec::new();
    for (elixir, rust, expected) in [
        ((AUTHENTICATED, Some("s")), (GOSSIP, Some("s")), "use the strategy `authenticated_gossip`"),
        ((GOSSIP, Some("s")), (AUTHENTICATED, Some("s")), "looks like Cluster.Strategy.Gossip"),
        ((AUTHENTICATED, None), (AUTHENTICATED, Some("s")), "has a different `secret`, or none"),
        ((AUTHENTICATED, Some("s")), (AUTHENTICATED, None), "or a `secret` while this node has none"),
    ] {
        started.push((shop.meet(elixir, rust).0, expected));
    }
    for (rust, expected) in started {
        rust.wait_for_log(expected);
    }
    assert_eq!(shop.beam.eval("Node.list(:connected)"), "[]");
}
