//! The tool of the guide to command-line clients. It checks whether a daemon runs an application.

use beamline::node::Epmd;
use beamline::node::environment::{Environment, cookie};
use beamline::prelude::*;
use std::process::ExitCode;

#[derive(serde::Deserialize)]
struct Memory {
    total: u64, // from [{total, 52428800}, {processes, ...}, ...]
}

async fn is_running(daemon: &str, application: &str) -> beamline::Result<bool> {
    let daemon: NodeName = daemon.parse()?;
    let cookie = cookie::find(None, None, |name| std::env::var(name).ok())?;
    let flags = Environment::read()?.flags().clone();
    let node = Node::guest(&daemon).epmd(Epmd::from_env()).erl_flags(flags).cookie(cookie).start().await?;

    let memory: Memory = node.call(&daemon, ("erlang", "memory"), ()).await?;
    let call = node.call(&daemon, ("application", "which_applications"), ());
    let applications: Vec<(Atom, String, String)> = call.timeout(Duration::from_secs(10)).await?;
    let found = applications.iter().find(|(name, _, _)| *name == application);
    match found {
        Some((name, _, version)) => println!("{name} {version} is running, in {} MiB", memory.total >> 20),
        None => println!("{application} is not running"),
    }
    Ok(found.is_some())
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [daemon, application] = &arguments[..] else {
        eprintln!("usage: running NAME@HOST APPLICATION");
        return ExitCode::from(2);
    };
    let runtime = tokio::runtime::Runtime::new().expect("cannot start Tokio");
    match runtime.block_on(is_running(daemon, application)) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(1),
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(2)
        }
    }
}
