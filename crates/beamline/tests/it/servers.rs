//! Reaches a server on another node through a typed client and a global name.

use std::io;
use std::sync::{Arc, Mutex};

use beamline::names::GlobalName;
use beamline::prelude::*;
use beamline::term::term;
use beamline::testing::LocalCluster;
use beamline::typed::{FunctionRequest, Reply, Request};

const DEADLINE: Duration = Duration::from_secs(60);

#[derive(Request)]
#[request(reply = i64)]
struct Total;

struct Sum(i64);

impl GenServer for Sum {
    type Call = Total;
    type Reply = Reply;
    type Cast = i64;
    type Info = ();

    async fn call(&mut self, request: Total, _: Caller<Reply>, _: &mut Process) -> Answer<Reply> {
        request.reply(self.0)
    }

    async fn cast(&mut self, amount: i64, _: &mut Process) -> Next {
        self.0 += amount;
        Next::Wait
    }
}

async fn two_nodes() -> beamline::Result<(LocalCluster, Node, Node)> {
    let cluster = LocalCluster::start("n", 2).await?;
    cluster.wait_until_connected(DEADLINE).await?;
    let here = cluster.node(0)?;
    let there = cluster.node(1)?;
    here.global().sync().await;
    there.global().sync().await;
    Ok((cluster, here, there))
}

async fn start_sum(node: &Node, name: &GlobalName, total: i64) -> beamline::Result<Pid> {
    let server = node.start_server(Sum(total)).await?;
    let pid = server.pid().expect("a started server has a pid").clone();
    node.global().register(name, &pid).await?;
    Ok(pid)
}

#[tokio::test]
async fn client_follows_a_global_name_to_its_next_holder() -> beamline::Result<()> {
    let (cluster, here, there) = two_nodes().await?;
    let name = GlobalName::atom("sum");
    let client = here.client::<Total>(&name);
    assert_eq!(client.pid(), None);

    let first = start_sum(&there, &name, 1).await?;
    assert_eq!(&NodeName::from_pid(&first)?, there.name());
    assert_eq!(here.client::<Total>(&first).pid(), Some(&first));
    client.cast(&2).await?;
    assert_eq!(client.call(Total).await?, 3);
    assert_eq!(client.stop("normal").await.map(|down| down.reason), Some(term!(:normal)));

    let is_released = async || here.global().whereis(name.as_term()).map_or(Ok(()), |pid| Err(format!("{pid:?}")));
    cluster.wait_for("the name is released", DEADLINE, is_released).await?;
    start_sum(&here, &name, 10).await?;
    assert_eq!(client.call(Total).await?, 10);
    Ok(())
}

#[tokio::test]
async fn unregistered_global_name_acts_like_a_dead_process() -> beamline::Result<()> {
    let (_cluster, here, there) = two_nodes().await?;
    start_sum(&there, &GlobalName::atom("sum"), 1).await?;
    let other = GlobalName::string("sum");

    let error = here.client::<Total>(&other).call(Total).await.expect_err("a string is not the atom");
    assert!(error.is_safe_to_retry(), "{error}");
    assert!(
        error.to_string().starts_with(r#"the call to server {:global, "sum"} on n1@127.0.0.1 exited: :noproc"#),
        "{error}"
    );
    here.send(&other, "dropped").await?;
    let (sender, down) = tokio::sync::oneshot::channel();
    here.spawn(async move |mut me| {
        let monitor = me.monitor(&other);
        let _ = sender.send(me.receive_down(&monitor).await);
    });
    assert_eq!(down.await?.map(|down| down.reason), Some(term!(:noproc)));
    Ok(())
}

#[derive(Default)]
struct Log(Mutex<Vec<u8>>);

impl io::Write for &Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().expect("not poisoned").write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[tokio::test]
async fn first_global_name_written_as_a_literal_logs_a_warning() -> beamline::Result<()> {
    let log = Arc::new(Log::default());
    let subscriber = tracing_subscriber::fmt().with_ansi(false).with_writer(Arc::clone(&log)).finish();
    let _guard = tracing_subscriber::util::SubscriberInitExt::set_default(subscriber);
    let (_cluster, here, _) = two_nodes().await?;
    let idle = || here.spawn(async |mut me| while me.receive().await.is_some() {});

    here.global().register(GlobalName::string("chosen"), &idle()).await?;
    here.global().register("first", &idle()).await?;
    here.global().register("second", &idle()).await?;

    let text = String::from_utf8(log.0.lock().expect("not poisoned").clone())?;
    let warnings: Vec<&str> = text.lines().filter(|line| line.contains("GlobalName::atom")).collect();
    assert_eq!(warnings.len(), 1, "{text}");
    assert!(warnings[0].contains(r#""first""#), "{text}");
    Ok(())
}

#[derive(Request)]
#[request(module = "Elixir.Maths", reply = i64)]
struct Double(i64);

#[tokio::test]
async fn process_sends_a_typed_request() -> beamline::Result<()> {
    let (_cluster, here, there) = two_nodes().await?;
    there.export(Double::serve(async |Double(number)| Ok(number * 2)));
    let peer = there.name().clone();
    let (sender, reply) = tokio::sync::oneshot::channel();
    here.spawn(async move |me| {
        let _ = sender.send(me.request(&peer, Double(21)).await);
    });
    assert_eq!(reply.await??, 42);
    Ok(())
}
