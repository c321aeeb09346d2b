//! The program that this crate's tests run and send signals to. It reports its progress on standard error.

use std::convert::Infallible;
use std::future::{pending, ready};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use axum::Router;
use axum::body::Body;
use axum::extract::{ConnectInfo, Path, Request, State};
use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::routing::{get, post};
use beamline::entities::Leases;
use beamline::names::GlobalName;
use beamline::node::NodeBuilder;
use beamline::prelude::*;
use beamline::stored::{Job, JobError, Json, Store};
use beamline::{App, EntitySet};
use beamline_stored::internal::{
    Backend, Claim, EventBatch, EventRange, Fence, IfMissing, Memory, Question, ShardWrite, StoreFuture, Time,
    custom_store,
};
use futures_util::{StreamExt, stream};
use hyper_util::rt::TokioIo;
use serde::{Deserialize, Serialize};
use tokio::io::AsyncWriteExt;
use tokio::time::sleep;
use tracing::debug;

/// Longer than a draining node accepts calls from its peers.
const WORK_TIME: Duration = Duration::from_millis(1200);

#[derive(clap::Parser)]
struct Flags {
    /// How `main` behaves
    #[arg(long, env = "SCENARIO", value_enum, default_value = "run")]
    scenario: Scenario,
}

#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
enum Scenario {
    Run,
    EndlessSetUp,
    OwnHandler,
    SlowCleanUp,
    EndlessCleanUp,
    NoSignal,
    Configured,
    /// It brings a subscriber, a recorder, `/readyz` and `/metrics`.
    Equipped,
    /// A task of its store panics once it runs.
    BrokenStore,
    /// It has 50 000 idle processes, and the observer on.
    Crowded,
}

#[derive(Default)]
struct Counter(u64);

#[beamline::entity(kind = "counter", ephemeral)]
impl Counter {
    pub async fn bump(&mut self) -> u64 {
        debug!("counting");
        self.0 += 1;
        self.0
    }

    #[on_stop]
    async fn save(&mut self) {
        sleep(WORK_TIME).await;
        report("the entity has stopped");
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Ledger(u64);

#[beamline::entity(kind = "ledger", stored)]
impl Ledger {
    pub async fn close(&mut self, cx: &mut beamline::Context<Self>) {
        debug!("closing");
        cx.job("audit").audit(|ledger| ledger.audited());
    }

    #[job]
    async fn audit(_job: Job<Self>) -> beamline::Outcome<u64, String> {
        debug!("auditing");
        Ok(1)
    }

    #[on_result]
    async fn audited(&mut self, result: Result<u64, JobError<String>>) {
        debug!("result {}", result.is_ok());
    }

    pub async fn bump(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }
}

/// A store whose queries panic once it is blown.
#[derive(Clone, Default)]
struct Fuse {
    memory: Memory,
    is_blown: Arc<AtomicBool>,
}

impl Backend for Fuse {
    fn open(&self, if_missing: IfMissing) -> StoreFuture<'_, String> {
        self.memory.open(if_missing)
    }

    fn take<'a>(&'a self, kind: &'static str, claims: &'a [Claim]) -> StoreFuture<'a, Vec<Fence>> {
        self.memory.take(kind, claims)
    }

    fn commit<'a>(&'a self, kind: &'static str, writes: &'a [ShardWrite]) -> StoreFuture<'a, Vec<u16>> {
        self.memory.commit(kind, writes)
    }

    fn read<'a>(&'a self, questions: &'a [Question]) -> StoreFuture<'a, Vec<Json>> {
        assert!(!self.is_blown.load(Relaxed), "a planted panic");
        self.memory.read(questions)
    }

    fn read_events(&self, kind: &'static str, range: EventRange) -> StoreFuture<'_, EventBatch> {
        self.memory.read_events(kind, range)
    }

    fn read_fields(&self, kind: &'static str) -> StoreFuture<'_, Option<String>> {
        self.memory.read_fields(kind)
    }

    fn write_fields(&self, kind: &'static str, record: String) -> StoreFuture<'_, ()> {
        self.memory.write_fields(kind, record)
    }

    fn has_rows(&self, kind: &'static str) -> StoreFuture<'_, bool> {
        self.memory.has_rows(kind)
    }

    fn expire(&self, since: Time, until: Time) -> StoreFuture<'_, Option<Time>> {
        self.memory.expire(since, until)
    }
}

struct Work(Node);

#[beamline::service(name = "Elixir.Work")]
impl Work {
    pub async fn echo(&self, number: u64) -> u64 {
        debug!("before the pause");
        sleep(Duration::from_millis(20)).await;
        debug!("after the pause");
        number
    }

    pub async fn nest(&self) {
        report("working");
        wind_up(&self.0).await;
        report(&format!("nested: {:?}", WorkClient::new(&self.0).echo(7).await));
    }

    #[blocking]
    pub fn block(&self) {
        debug!("on a thread");
        block()
    }
}

struct Poller;

impl GenServer for Poller {
    type Call = u64;
    type Reply = u64;
    type Cast = ();
    type Info = ();

    async fn call(&mut self, number: u64, _: Caller<u64>, _: &mut Process) -> Answer<u64> {
        Answer::now(number)
    }

    async fn terminate(&mut self, _: &Term, _: &mut Process) {
        report("the singleton has stopped");
    }
}

#[derive(Clone)]
struct Web {
    node: Node,
    counters: EntitySet<CounterClient>,
    ledgers: EntitySet<LedgerClient>,
}

impl Web {
    async fn use_everything(&self) -> beamline::Result<String> {
        let counter = self.counters.get("a").bump().await?;
        let ledger = self.ledgers.get("a").bump().await?;
        let service = WorkClient::new(&self.node).echo(3).await?;
        let singleton: u64 = self.node.call_server(GlobalName::atom("poller"), 4).await?;
        Ok(format!("[{counter} {ledger} {service} {singleton}]"))
    }

    /// Returns what a client gets during the drain. With `never`, it ignores the drain.
    async fn last_words(&self, when: &str) -> String {
        report("working");
        if when == "never" {
            pending::<()>().await;
        }
        wind_up(&self.node).await;
        self.use_everything().await.unwrap_or_else(|error| error.to_string())
    }
}

async fn wind_up(node: &Node) {
    node.draining().await;
    sleep(WORK_TIME).await;
}

fn block() {
    report("working");
    loop {
        std::thread::park();
    }
}

async fn respond(State(web): State<Web>, Path(when): Path<String>) -> String {
    web.last_words(&when).await
}

async fn feed(State(web): State<Web>, Path(when): Path<String>) -> Body {
    Body::from_stream(stream::once(async move { web.last_words(&when).await }).map(Ok::<_, Infallible>))
}

async fn upgrade(State(web): State<Web>, Path(when): Path<String>, request: Request) -> impl IntoResponse {
    tokio::spawn(async move {
        let mut socket = TokioIo::new(hyper::upgrade::on(request).await.map_err(std::io::Error::other)?);
        socket.write_all(web.last_words(&when).await.as_bytes()).await
    });
    (StatusCode::SWITCHING_PROTOCOLS, [("connection", "upgrade"), ("upgrade", "test")])
}

async fn start(State(web): State<Web>, Path(job): Path<String>) {
    let work = WorkClient::new(&web.node);
    match job.as_str() {
        "nested-call" => drop(tokio::spawn(work.nest().timeout(Duration::from_secs(600)))),
        "blocking-call" => drop(tokio::spawn(work.block().timeout(Duration::from_secs(600)))),
        "blocking-task" => drop(tokio::task::spawn_blocking(block)),
        "job" => drop(web.ledgers.get("a").close().await),
        "blocked-runtime" => block(),
        _ => {
            for _ in 0..16 {
                let work = work.clone();
                tokio::spawn(async move { while work.echo(0).await.is_ok() {} });
                sleep(Duration::from_millis(3)).await;
            }
            report("working");
        }
    }
}

fn configure(node: NodeBuilder, flags: &Flags) -> NodeBuilder {
    match flags.scenario {
        Scenario::Configured => node.observer(true).module(Module::new("early").function("one", async || Ok(1))),
        Scenario::Crowded => node.observer(true),
        _ => node,
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> beamline::Result<()> {
    if std::env::var("SCENARIO").is_ok_and(|scenario| scenario == "equipped") {
        tracing_subscriber::fmt().with_writer(std::io::stderr).init();
        metrics::set_global_recorder(metrics::NoopRecorder)?;
    }
    let (app, Flags { scenario }) = App::start_configured_with(configure).await?;
    let mut modules = vec!["early", "observer_backend", "iex"];
    modules.retain(|module| !app.exports(module).is_empty());
    report(&format!("modules: {}", modules.join(" ")));
    app.serve(Work(app.weak()).into()).await?;
    let counters = app.host::<Counter>().join_timeout(Duration::ZERO).start().await?;
    let fuse = Fuse::default();
    let store = match scenario {
        Scenario::BrokenStore => custom_store(fuse.clone(), Leases::new(fuse.memory.clone())),
        _ => Store::memory(),
    };
    let ledgers = app.host::<Ledger>().store(store).start().await?;
    let poller = ChildSpec::server("poller", || Poller).singleton(&app, GlobalName::atom("poller"), ready(()));
    let _supervisor = Supervisor::new(Strategy::OneForOne).child(poller).start(&app).await?;
    while app.global().whereis(&atom("poller").into()).is_none() {
        sleep(Duration::from_millis(10)).await;
    }
    let web = Web { node: app.weak(), counters, ledgers };
    web.use_everything().await?;
    tracing::error!("the disk is full");
    fuse.is_blown.store(true, Relaxed);

    match scenario {
        Scenario::EndlessSetUp => {
            report("set up");
            pending().await
        }
        Scenario::OwnHandler => {
            report("set up");
            app.draining().await;
            report(&format!("drained: {}", app.drain(Duration::from_secs(60)).await));
            return Ok(());
        }
        Scenario::NoSignal => {
            let _ = WorkClient::new(&app).block().timeout(WORK_TIME).await;
            return Ok(app.run_until(ready(())).await?);
        }
        Scenario::Crowded => {
            for _ in 0..50_000 {
                app.spawn(async |_process| pending::<()>().await);
            }
            report("crowded");
        }
        Scenario::Run
        | Scenario::Configured
        | Scenario::Equipped
        | Scenario::BrokenStore
        | Scenario::SlowCleanUp
        | Scenario::EndlessCleanUp => {}
    }
    let own_routes = match scenario {
        Scenario::Equipped => {
            Router::new().route("/readyz", get(StatusCode::IM_A_TEAPOT)).route("/metrics", get("own metrics"))
        }
        _ => Router::new().route("/{page}", get(async || report("a page was requested"))),
    };
    metrics::histogram!("import_seconds").record(3000.0);
    let follow_logs = async |State(web): State<Web>| {
        let owner = web.node.spawn(|_| pending::<()>());
        let follow = web.node.call::<Term>(web.node.name(), ("beamline_logs", "follow"), (owner, (atom("info"), 10)));
        follow.await.map_or_else(|error| error.to_string(), |_| "following".to_owned())
    };
    let routes = own_routes
        .route("/logs", get(follow_logs))
        .route("/request/{when}", get(respond))
        .route("/stream/{when}", get(feed))
        .route("/upgrade/{when}", get(upgrade))
        .route("/start/{job}", get(start))
        .route("/upload", post(async |body: String| format!("got {} bytes", body.len())))
        .route("/large", get(async || "x".repeat(32 << 20) + "end"))
        .route("/client", get(async |ConnectInfo(client): ConnectInfo<SocketAddr>| client.to_string()))
        .with_state(web);
    app.http(routes).run().await?;
    report("cleaning up");
    match scenario {
        Scenario::SlowCleanUp => sleep(Duration::from_secs(3)).await,
        Scenario::EndlessCleanUp => block(),
        _ => {}
    }
    report("main returns");
    Ok(())
}

/// Prints a line for the test. Unlike `eprintln!`, this does not panic once the test has closed the pipe.
fn report(line: &str) {
    let _ = std::io::Write::write_all(&mut std::io::stderr(), format!("{line}\n").as_bytes());
}
