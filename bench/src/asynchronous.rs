//! The shared harness for tokio-based rivals: a default multi-threaded runtime and concurrent callers.

use std::future::Future;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use tokio::sync::mpsc;

use crate::protocol::{self, Command, Error, Limit, Report, Role, print_line};

/// The driver's commands, read from stdin on a dedicated thread.
pub struct Commands(mpsc::UnboundedReceiver<Command>);

impl Commands {
    fn new() -> Commands {
        let (sender, receiver) = mpsc::unbounded_channel();
        std::thread::spawn(move || protocol::read_commands(|command| _ = sender.send(command)));
        Commands(receiver)
    }

    /// Returns the next command, or `None` once the driver closes stdin.
    pub async fn next(&mut self) -> Option<Command> {
        self.0.recv().await
    }
}

/// Runs a rival in the role given on the command line.
///
/// `serve` starts a server and returns its address. `client` connects, prints `ready` and executes commands.
pub fn main<Serve, ServeFuture, Server, Client, ClientFuture>(serve: Serve, client: Client) -> ExitCode
where
    Serve: FnOnce() -> ServeFuture,
    ServeFuture: Future<Output = Result<(String, Server), Error>>,
    Client: FnOnce(String, Commands) -> ClientFuture,
    ClientFuture: Future<Output = Result<(), Error>>,
{
    main_with(serve, client, |_| async { Err("expected `serve` or `client ADDRESS`".into()) })
}

/// Runs a rival like [`main`], passing any other role to `other`.
pub fn main_with<Serve, ServeFuture, Server, Client, ClientFuture, Other, OtherFuture>(
    serve: Serve,
    client: Client,
    other: Other,
) -> ExitCode
where
    Serve: FnOnce() -> ServeFuture,
    ServeFuture: Future<Output = Result<(String, Server), Error>>,
    Client: FnOnce(String, Commands) -> ClientFuture,
    ClientFuture: Future<Output = Result<(), Error>>,
    Other: FnOnce(Vec<String>) -> OtherFuture,
    OtherFuture: Future<Output = Result<(), Error>>,
{
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("cannot start the tokio runtime: {error}");
            return ExitCode::FAILURE;
        }
    };
    let result = match Role::from_args() {
        Role::Serve => runtime.block_on(serve()).map(|(address, server)| {
            print_line(format_args!("ready {address}"));
            protocol::wait_for_eof();
            drop(server);
        }),
        Role::Client(address) => runtime.block_on(client(address, Commands::new())),
        Role::Other(arguments) => runtime.block_on(other(arguments)),
    };
    // Do not wait for the remaining tasks.
    runtime.shutdown_background();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            protocol::print_result(Err(error));
            ExitCode::FAILURE
        }
    }
}

/// Makes sequential calls until `limit` is reached, and returns their latencies in nanoseconds.
pub async fn caller<Call, CallFuture>(start: Instant, limit: Limit, call: Call) -> Result<Vec<u64>, Error>
where
    Call: Fn() -> CallFuture,
    CallFuture: Future<Output = Result<(), Error>>,
{
    let (mut latencies, mut before) = (Vec::new(), start);
    while !limit.reached(latencies.len() as u64, before - start) {
        call().await?;
        let now = Instant::now();
        latencies.push((now - before).as_nanos() as u64);
        before = now;
    }
    Ok(latencies)
}

/// Runs `callers` concurrent callers, each in a separate task.
pub async fn calls<Call, CallFuture>(callers: usize, limit: Limit, call: Call) -> Result<Report, Error>
where
    Call: Fn() -> CallFuture + Clone + Send + Sync + 'static,
    CallFuture: Future<Output = Result<(), Error>> + Send + 'static,
{
    let start = Instant::now();
    let spawn = |_| tokio::spawn(caller(start, limit.share(callers), call.clone()));
    let tasks: Vec<_> = (0..callers).map(spawn).collect();
    let mut latencies = Vec::new();
    for task in tasks {
        latencies.extend(task.await??);
    }
    Ok(Report::timed("calls", latencies, start.elapsed()))
}

/// Connects `count` times. `connect` returns its own timing, so that it can exclude closing the connection.
pub async fn connects<Connect, ConnectFuture>(
    count: usize,
    pause: Duration,
    mut connect: Connect,
) -> Result<Report, Error>
where
    Connect: FnMut() -> ConnectFuture,
    ConnectFuture: Future<Output = Result<Duration, Error>>,
{
    let start = Instant::now();
    let mut latencies = Vec::with_capacity(count);
    for _ in 0..count {
        latencies.push(connect().await?.as_nanos() as u64);
        tokio::time::sleep(pause).await;
    }
    Ok(Report::timed("connect", latencies, start.elapsed()))
}
