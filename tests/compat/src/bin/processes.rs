//! Processes, servers and their supervisor on one node.

use beamline::node::{AliasKind, Down, Exit, Listen, MonitorOptions, NameTaken, Shutdown};
use beamline::prelude::*;
use serde::{Deserialize, Serialize};

struct Counter(i64);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Request {
    Get,
    Add(i64),
}

impl GenServer for Counter {
    type Call = Request;
    type Reply = i64;
    type Cast = i64;
    type Info = Down;

    async fn init(&mut self, me: &mut Process) -> Next {
        assert!(me.whereis("counter").is_some());
        Next::Wait
    }

    async fn call(&mut self, request: Request, caller: Caller<i64>, _: &mut Process) -> Answer<i64> {
        match request {
            Request::Get => Answer::now(self.0),
            Request::Add(number) => {
                self.0 += number;
                caller.reply(&self.0).expect("a number can be sent");
                Answer::later()
            }
        }
    }

    async fn cast(&mut self, number: i64, _: &mut Process) -> Next {
        self.0 = number;
        Next::Wait
    }
}

#[tokio::main]
async fn main() -> beamline::Result<()> {
    let node = Node::builder("compat_p@127.0.0.1").cookie("secret").listen(Listen::Off).start().await?;
    servers(&node).await?;
    let (done, result) = tokio::sync::oneshot::channel();
    let pid: Pid = node.spawn(|me| async move {
        let _ = done.send(signals(me).await);
    });
    assert!(pid.node() == node.name().as_atom());
    result.await??;
    node.stop().await;
    Ok(())
}

async fn servers(node: &Node) -> beamline::Result<()> {
    let child = ChildSpec::named_server("counter", || Counter(0)).restart(Restart::Permanent);
    let supervisor = Supervisor::new(Strategy::OneForOne).intensity(3, Duration::from_secs(5));
    let supervisor = supervisor.child(child.shutdown(Shutdown::Timeout(Duration::from_secs(1)))).start(node).await?;
    let counter: Server<Counter> = node.server("counter");
    counter.cast(&40).await?;
    assert_eq!(counter.call(&Request::Add(2)).await?, 42);
    assert_eq!(node.server_call::<i64>(atom("counter"), node.name(), atom("get")).await?, 42);
    let pid = supervisor.which_children().await?[0].pid.clone().expect("the child is running");
    assert_eq!(node.server_call_pid::<i64>(&pid, atom("get")).await?, 42);
    let replies = node.multi_call::<i64>(&[node.name().clone()], atom("counter"), atom("get")).await;
    assert_eq!(replies.replies.len(), 1);
    node.exit(&pid, "kill");
    supervisor.stop().await;
    assert!(supervisor.ended().await.is_atom("noproc"));

    let alone = node.start_server(Counter(1)).name("counter").await?;
    assert!(alone.pid().is_some_and(|pid| node.is_alive(pid)));
    let waiting = alone.clone();
    let (down, _) = tokio::join!(waiting.ended(), alone.stop("normal"));
    assert!(down.expect("the node runs").reason.is_atom("normal"));
    Ok(())
}

async fn signals(mut me: Process) -> beamline::Result<()> {
    me.register("main")?;
    let again: Result<(), NameTaken> = me.register("main");
    assert!(again.is_err());
    me.trap_exit(true);
    let (child, monitor) = me.spawn_monitor(|mut child| async move {
        let Some(message) = child.receive().await else { return };
        let from: Pid = message.decode().expect("a pid");
        let _ = child.send(&from, &(atom("done"), 1)).await;
        child.exit("finished").await;
    });
    me.link(&child);
    let timer: Timer = me.send_after(Duration::from_secs(60), me.pid(), "late");
    me.send(&child, me.pid()).await?;
    let message: Message =
        me.receive_matching(|message| message.is_tagged("done", 2)).await.expect("the process is alive");
    assert_eq!(message.decode::<(String, i64)>()?, ("done".to_owned(), 1));
    assert_eq!(me.receive_down(&monitor).await.expect("the process is alive").reason, Term::atom("finished"));
    let exit: Exit = me.receive().await.and_then(|message| message.as_exit()).expect("an exit signal");
    assert_eq!(exit.from, child);
    assert!(timer.cancel().is_some());

    let alias = me.alias(AliasKind::Reply);
    me.send(&alias, "by alias").await?;
    assert_eq!(
        me.receive_within(Duration::from_secs(5)).await.expect("the process is alive").term()?,
        Term::from("by alias")
    );
    let gone = me.monitor_with(&child, MonitorOptions::new().tag(atom("GONE")));
    let message = me.receive_matching_within(Duration::from_secs(5), |_| true).await.expect("a message");
    assert!(message.is_tagged("GONE", 5));
    me.demonitor_flush(&gone).await;
    Ok(())
}
