//! The erl_rpc rival (client only). It calls `bench:echo/1` on an Erlang node.
//!
//! The crate sends a message in several writes without TCP_NODELAY, so it stalls on the peer's delayed ACK unless the
//! route sets `quickack 1`.

use std::process::ExitCode;
use std::time::Instant;

use beamline_bench::asynchronous::caller;
use beamline_bench::protocol::{self, Command, Error, Limit, Report, Role, print_line, print_result};
use erl_dist::epmd::EpmdClient;
use erl_dist::term::{FixInteger, List, Term};
use erl_rpc::{RpcClient, RpcClientHandle};
use smol::net::TcpStream;

fn main() -> ExitCode {
    let result = match Role::from_args() {
        Role::Client(address) => smol::block_on(client(&address)),
        _ => Err("expected `client NODE`".into()),
    };
    if let Err(error) = result {
        print_line(format_args!("failed {error}"));
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

async fn client(address: &str) -> Result<(), Error> {
    let (name, host) = address.split_once('@').ok_or("the node name has no host")?;
    let epmd: u16 = std::env::var("ERL_EPMD_PORT").map_or(Ok(4369), |port| port.parse())?;
    let entry = EpmdClient::new(TcpStream::connect((host, epmd)).await?).get_node(name).await?;
    let client =
        RpcClient::connect_with_port(address, entry.ok_or("the node is not registered with epmd")?.port, "bench")
            .await?;
    let handle = client.handle();
    smol::spawn(async {
        if let Err(error) = client.run().await {
            eprintln!("erl_rpc: {error}");
        }
    })
    .detach();
    print_line("ready");
    protocol::read_commands(|command| {
        print_result(match command {
            Command::Calls { callers, limit, .. } => smol::block_on(calls(&handle, callers, limit)),
            Command::OneWay { .. } | Command::Connect { .. } => Err("erl_rpc only supports calls".into()),
        });
    });
    Ok(())
}

async fn calls(handle: &RpcClientHandle, callers: usize, limit: Limit) -> Result<Report, Error> {
    let start = Instant::now();
    let tasks: Vec<_> = (0..callers)
        .map(|_| {
            let handle = handle.clone();
            smol::spawn(caller(start, limit.share(callers), move || call(handle.clone())))
        })
        .collect();
    let mut latencies = Vec::new();
    for task in tasks {
        latencies.extend(task.await?);
    }
    Ok(Report::timed("calls", latencies, start.elapsed()))
}

async fn call(mut handle: RpcClientHandle) -> Result<(), Error> {
    let arguments = List::from(vec![FixInteger::from(42).into()]);
    match handle.call("bench".into(), "echo".into(), arguments).await? {
        Term::FixInteger(FixInteger { value: 42 }) => Ok(()),
        other => Err(format!("expected 42, got {other}").into()),
    }
}
