//! A node that only exports a function, for the suite `memory`. Most of an idle node's resident memory is its program's
//! code, so `rival_beamline` would count the databases and web servers of the other suites.

use std::process::ExitCode;

use beamline::node::{Epmd, Module, Node, Visibility};
use beamline_bench::asynchronous;
use beamline_bench::protocol::Error;

fn main() -> ExitCode {
    asynchronous::main(serve, |_, _| async { Err("this rival only serves".into()) })
}

async fn serve() -> Result<(String, Node), Error> {
    let module = Module::new("bench").function("echo", |number: u64| async move { Ok(number) });
    let builder = Node::builder(format!("node_{}@127.0.0.1", std::process::id()));
    let node =
        builder.visibility(Visibility::Visible).cookie("bench").epmd(Epmd::from_env()).module(module).start().await?;
    Ok((node.name().to_string(), node))
}
