//! Streams and packed calls between today's code and the last release, in both directions.

mod reader;

use std::path::{Path, PathBuf};
use std::process::Command;

use beamline::node::Epmd as EpmdConfig;
use beamline::prelude::*;
use tempfile::TempDir;
use tokio::runtime::Runtime;
use whole_clusters::{Beam, Epmd, Otp, path, unique};

use super::replicas::compile;
use crate::common::{build_released, build_with_release, unpack_released};

const COOKIE: &str = "c";

const READER_MAIN: &str = "
    fn main() -> beamline::Result<()> {
        let replicas: Vec<String> = std::env::args().skip(1).collect();
        tokio::runtime::Runtime::new()?.block_on(async {
            let node = beamline::prelude::Node::from_env()?.start().await?;
            reader::read_streams(&node, &replicas).await
        })
    }";

/// The compiled Mix package of a release, and its `port_fixture`.
struct Release {
    build: TempDir,
    fixture: PathBuf,
}

impl Release {
    fn new(repository: &Path, fixture: PathBuf) -> Release {
        let build = tempfile::tempdir().expect("a temporary directory");
        let mut mix = Otp::Host.command("mix");
        mix.arg("compile").current_dir(repository.join("elixir/beamline")).env("MIX_BUILD_PATH", build.path());
        let output = mix.output().expect("mix should run");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Release { build, fixture }
    }

    fn start_beam(&self, epmd: &Epmd) -> Beam {
        let mut beam = Beam::start(Otp::Host, &unique("shop"), epmd.port(), COOKIE);
        beam.eval(&format!("true = Code.prepend_path({:?})", self.build.path().join("lib/beamline/ebin")));
        compile(&mut beam, include_str!("peers.exs"));
        beam
    }
}

/// Lets one release's Mix package call the other's program and replicas. `read` then gets the nodes of those replicas.
fn call(callers: &Release, servers: &Release, read: impl FnOnce(&Epmd, &[String])) {
    let epmd = Epmd::beamline();
    let mut server = servers.start_beam(&epmd);
    server.eval("Peers.serve()");
    let mut caller = callers.start_beam(&epmd);
    let bindings = callers.build.path().join("bindings.ex");
    caller.eval(&format!("Peers.load_bindings({:?}, {bindings:?})", callers.fixture));
    caller.eval(&format!("Peers.call_program({:?})", servers.fixture));
    let replica = unique("replica");
    caller.eval(&format!("Peers.call_rust_replica({:?}, {replica:?})", servers.fixture));
    caller.eval(&format!("Peers.call_elixir_replica({})", server.atom()));
    read(&epmd, &[replica, server.name().to_owned()]);
}

#[test]
#[ignore = "long"]
fn long_streams_and_packed_calls_work_in_both_directions() {
    if !Otp::Host.is_installed("last_release::long_streams_and_packed_calls_work_in_both_directions") {
        return;
    }
    let sources = tempfile::tempdir().expect("a temporary directory");
    unpack_released("elixir/beamline", sources.path());
    let old_fixture = build_released("--package beamline-service --example port_fixture", "examples/port_fixture");
    let source = format!("//! A reader.\nmod reader {{\n{}}}\n{READER_MAIN}", include_str!("reader.rs"));
    let old_reader = build_with_release(&source);
    let old = Release::new(sources.path(), old_fixture);
    let new = Release::new(&Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), path("examples/port_fixture"));

    call(&new, &old, |epmd, replicas| {
        let runtime = Runtime::new().expect("a runtime");
        let builder = Node::builder(unique("reader")).cookie(COOKIE).epmd(EpmdConfig::on_port(epmd.port()));
        let node = runtime.block_on(builder.start()).expect("the node should start");
        runtime.block_on(reader::read_streams(&node, replicas)).expect("both streams");
    });
    call(&old, &new, |epmd, replicas| {
        let mut reader = Command::new(&old_reader);
        reader.args(replicas).env_clear().env("ERL_EPMD_PORT", epmd.port().to_string());
        reader.env("RELEASE_NODE", unique("reader")).env("RELEASE_DISTRIBUTION", "name").env("BEAMLINE_COOKIE", COOKIE);
        let output = reader.output().expect("the reader should run");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    });
}
