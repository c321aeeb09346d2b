//! The ractor_cluster rival: a remote actor, found through a process group, that echoes calls and counts casts.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use beamline_bench::asynchronous::{self, Commands};
use beamline_bench::protocol::{Command, Error, Limit, Report, print_line, print_result};
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort, pg, rpc::CallResult};
use ractor_cluster::node::NodeConnectionMode;
use ractor_cluster::{NodeServer, RactorClusterMessage};

const GROUP: &str = "bench";

#[derive(RactorClusterMessage)]
enum Message {
    #[rpc]
    Echo(i64, RpcReplyPort<i64>),
    Data(Vec<u8>),
    #[rpc]
    Done(RpcReplyPort<u64>),
}

struct Worker;

impl Actor for Worker {
    type Msg = Message;
    type State = u64;
    type Arguments = ();

    async fn pre_start(&self, myself: ActorRef<Message>, (): ()) -> Result<u64, ActorProcessingErr> {
        pg::join(GROUP.to_owned(), vec![myself.get_cell()]);
        Ok(0)
    }

    async fn handle(&self, _: ActorRef<Message>, message: Message, count: &mut u64) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Echo(value, port) => port.send(value)?,
            Message::Data(_) => *count += 1,
            Message::Done(port) => port.send(std::mem::take(count))?,
        }
        Ok(())
    }
}

fn main() -> ExitCode {
    asynchronous::main(serve, client)
}

/// Starts a node on a free port.
async fn node(name: &str) -> Result<(ActorRef<ractor_cluster::NodeServerMessage>, u16), Error> {
    let port = std::net::TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
    let server = NodeServer::new(
        port,
        "bench".to_owned(),
        name.to_owned(),
        "localhost".to_owned(),
        None,
        Some(NodeConnectionMode::Isolated),
    );
    let (server, _) = Actor::spawn(None, server.with_listen_addr("127.0.0.1".parse()?), ()).await?;
    Ok((server, port))
}

async fn serve() -> Result<(String, ()), Error> {
    let (_, port) = node("server").await?;
    Actor::spawn(None, Worker, ()).await?;
    Ok((format!("127.0.0.1:{port}"), ()))
}

async fn client(address: String, mut commands: Commands) -> Result<(), Error> {
    let (node, _) = node("client").await?;
    ractor_cluster::client_connect(&node, address).await?;
    let worker = tokio::time::timeout(Duration::from_secs(10), async {
        loop {
            if let Some(cell) = pg::get_members(&GROUP.to_owned()).into_iter().next() {
                return ActorRef::<Message>::from(cell);
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    })
    .await?;
    print_line("ready");
    while let Some(command) = commands.next().await {
        print_result(match command {
            Command::Calls { callers, limit, .. } => {
                let worker = worker.clone();
                let call = move || {
                    let worker = worker.clone();
                    async move {
                        match worker.call(|port| Message::Echo(42, port), None).await? {
                            CallResult::Success(42) => Ok(()),
                            other => Err(format!("expected 42, got {other:?}").into()),
                        }
                    }
                };
                asynchronous::calls(callers, limit, call).await
            }
            Command::OneWay { size, limit } => one_way(&worker, size, limit).await,
            Command::Connect { .. } => Err("ractor_cluster has no epmd".into()),
        });
    }
    Ok(())
}

/// Sends messages in acknowledged batches. ractor's queue is unbounded, so an unthrottled run would queue a minute's
/// worth of messages.
async fn one_way(worker: &ActorRef<Message>, size: usize, limit: Limit) -> Result<Report, Error> {
    let worker = worker.clone();
    let sending = tokio::spawn(async move {
        let start = Instant::now();
        let mut count = 0_u64;
        // Send at most 16 MB or 10 000 messages, then confirm that they all arrived.
        let window = (16 << 20 >> size.ilog2()).clamp(4, 10_000);
        while !limit.reached(count, start.elapsed()) {
            for _ in 0..window {
                worker.cast(Message::Data(vec![7; size]))?;
            }
            count += window;
            match worker.call(Message::Done, Some(Duration::from_secs(60))).await? {
                CallResult::Success(arrived) if arrived == window => {}
                other => return Err(format!("{other:?} of {window} messages arrived").into()),
            }
        }
        Ok::<_, Error>(Report::Counted { count, elapsed: start.elapsed() })
    });
    sending.await?
}
