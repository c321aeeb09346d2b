//! Tests for draining, which stops a node without losing calls.

use std::assert_matches;
use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

use beamline_node::{
    Answer, CallError, Caller, Epmd, GenServer, Module, Next, Node, NodeBuilder, Process, RegisterError, Server,
    StopReason,
};
use beamline_term::{Term, atom};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::common::{DEADLINE, own_epmd, until};

/// A timeout that is long enough even on a busy machine.
const LIMIT: Duration = Duration::from_secs(60);

fn builder(name: &str, epmd: &Epmd) -> NodeBuilder {
    Node::builder(format!("{name}@127.0.0.1")).cookie("secret").epmd(epmd.clone())
}

/// A caller, and a node whose `Elixir.Test.hold/1` returns its argument once it gets a permit. It returns 0
/// immediately.
struct Pair {
    caller: Node,
    node: Node,
    permits: Arc<Semaphore>,
    started: mpsc::UnboundedReceiver<i64>,
}

impl Pair {
    async fn start() -> Pair {
        let epmd = own_epmd();
        let permits = Arc::new(Semaphore::new(0));
        let (tx, started) = mpsc::unbounded_channel();
        let gate = Arc::clone(&permits);
        let module = Module::new("Elixir.Test").function("hold", move |number: i64| {
            let gate = Arc::clone(&gate);
            let tx = tx.clone();
            async move {
                if number == 0 {
                    return Ok(0);
                }
                let _ = tx.send(number);
                gate.acquire().await.expect("the semaphore is never closed").forget();
                Ok(number)
            }
        });
        let caller = builder("caller", &epmd).start().await.unwrap();
        let node = builder("node", &epmd).module(module).start().await.unwrap();
        caller.connect(node.name()).await.unwrap();
        until("the nodes are connected", || node.is_connected(caller.name())).await;
        Pair { caller, node, permits, started }
    }

    /// Starts a call and waits until its function is running.
    async fn call(&mut self, number: i64) -> tokio::task::JoinHandle<Result<i64, CallError>> {
        let caller = self.caller.clone();
        let peer = self.node.name().clone();
        let call =
            tokio::spawn(async move { caller.call(&peer, ("Elixir.Test", "hold"), (number,)).timeout(LIMIT).await });
        assert_eq!(timeout(DEADLINE, self.started.recv()).await.unwrap(), Some(number));
        call
    }

    /// Starts draining the node.
    fn drain(&self, limit: Duration) -> tokio::task::JoinHandle<bool> {
        let node = self.node.clone();
        tokio::spawn(async move { node.drain(limit).await })
    }

    /// Waits until the node rejects calls, and returns the error.
    async fn rejection(&self) -> CallError {
        let started_at = Instant::now();
        loop {
            match self.caller.call::<i64>(self.node.name(), ("Elixir.Test", "hold"), (0,)).await {
                Ok(_) => assert!(started_at.elapsed() < DEADLINE, "calls are still accepted"),
                Err(error) => return error,
            }
        }
    }
}

#[tokio::test]
async fn running_calls_finish_and_new_ones_are_rejected() {
    let mut pair = Pair::start().await;
    let held = pair.call(1).await;
    let drained = pair.drain(LIMIT);
    timeout(DEADLINE, pair.node.draining()).await.unwrap();
    let rejected = pair.rejection().await;
    assert_matches!(&rejected, CallError::Rejected { reason, .. } if *reason == "draining", "{rejected}");
    assert!(rejected.is_safe_to_retry());
    assert!(!drained.is_finished());
    pair.permits.add_permits(1);
    assert_eq!(timeout(DEADLINE, held).await.unwrap().unwrap().unwrap(), 1);
    assert!(timeout(DEADLINE, drained).await.unwrap().unwrap());
    assert_eq!(pair.node.stopped().await, StopReason::Asked);
    until("the connection is closed", || pair.caller.list().is_empty()).await;
}

#[tokio::test]
async fn running_rex_calls_finish_and_new_ones_are_rejected() {
    let mut pair = Pair::start().await;
    let call_via_rex = |number: i64| {
        let request = (atom("call"), atom("Elixir.Test"), atom("hold"), vec![number], atom("user"));
        pair.caller.call_server::<Term>((atom("rex"), pair.node.name()), request).timeout(LIMIT)
    };
    let held = tokio::spawn(call_via_rex(1));
    let late = call_via_rex(2);
    assert_eq!(timeout(DEADLINE, pair.started.recv()).await.unwrap(), Some(1));
    let drained = pair.drain(LIMIT);
    pair.rejection().await;
    assert_eq!(late.await.unwrap().to_string(), "{:badrpc, {:EXIT, :draining}}");
    pair.permits.add_permits(1);
    assert_eq!(timeout(DEADLINE, held).await.unwrap().unwrap().unwrap(), 1.into());
    assert!(timeout(DEADLINE, drained).await.unwrap().unwrap());
}

#[tokio::test]
async fn timeout_second_drain_stop_and_cancellation_each_end_a_drain() {
    let mut pair = Pair::start().await;
    let held = pair.call(1).await;
    assert!(!timeout(DEADLINE, pair.drain(Duration::from_millis(50))).await.unwrap().unwrap());
    assert_matches!(held.await.unwrap(), Err(CallError::NodeDown { .. }));

    let mut pair = Pair::start().await;
    let _held = pair.call(1).await;
    let first = pair.drain(LIMIT);
    timeout(DEADLINE, pair.node.draining()).await.unwrap();
    assert!(!timeout(DEADLINE, pair.node.drain(LIMIT)).await.unwrap());
    assert!(!timeout(DEADLINE, first).await.unwrap().unwrap());

    let mut pair = Pair::start().await;
    let _held = pair.call(1).await;
    let drained = pair.drain(LIMIT);
    timeout(DEADLINE, pair.node.draining()).await.unwrap();
    timeout(DEADLINE, pair.node.clone().stop()).await.unwrap();
    assert!(!timeout(DEADLINE, drained).await.unwrap().unwrap());

    let mut pair = Pair::start().await;
    let _held = pair.call(1).await;
    timeout(Duration::from_millis(1), pair.node.drain(LIMIT)).await.unwrap_err();
    timeout(DEADLINE, pair.node.stopped()).await.unwrap();
}

#[tokio::test]
async fn names_and_groups_are_released_before_calls_are_rejected() {
    let mut pair = Pair::start().await;
    let worker = pair.node.spawn(|mut me| async move { while me.receive().await.is_some() {} });
    pair.node.global().register("worker", &worker).await.unwrap();
    let pg = |node: &Node, scope| node.pg(scope).unwrap();
    let news = pg(&pair.node, "news");
    news.stay_while_draining();
    for scope in ["pg", "news"] {
        pg(&pair.node, scope).join("workers", &[worker.clone(), worker.clone()]).await;
        let members = || pg(&pair.caller, scope).members(&"workers".into()).remote().len();
        until("the caller knows the group", || members() == 2).await;
    }
    until("the caller knows the name", || pair.caller.global().whereis(&"worker".into()).is_some()).await;

    let held = pair.call(1).await;
    let drained = pair.drain(LIMIT);
    until("the caller has forgotten the name and the group", || {
        pair.caller.global().whereis(&"worker".into()).is_none()
            && pg(&pair.caller, "pg").members(&"workers".into()).remote().is_empty()
    })
    .await;
    assert_eq!(pg(&pair.caller, "news").members(&"workers".into()).remote().len(), 2);
    let again = pair.node.global().register("again", &worker).await;
    assert_matches!(again, Err(RegisterError::Stopped { .. }));
    pg(&pair.node, "pg").join("workers", &[worker]).await;
    assert!(pg(&pair.node, "pg").members(&"workers".into()).local().is_empty());
    pair.permits.add_permits(1);
    held.await.unwrap().unwrap();
    assert!(timeout(DEADLINE, drained).await.unwrap().unwrap());
}

/// A server that adds up numbers, taking a permit for each, and reports the sum when it terminates.
struct Sum {
    sum: i64,
    permits: Arc<Semaphore>,
    result: mpsc::UnboundedSender<(i64, Term)>,
}

impl GenServer for Sum {
    type Call = i64;
    type Reply = i64;
    type Cast = i64;
    type Info = Term;

    async fn call(&mut self, number: i64, _: Caller<i64>, me: &mut Process) -> Answer<i64> {
        self.cast(number, me).await;
        self.sum.into()
    }

    async fn cast(&mut self, number: i64, _: &mut Process) -> Next {
        self.permits.acquire().await.expect("the semaphore is never closed").forget();
        self.sum += number;
        Next::Wait
    }

    async fn terminate(&mut self, reason: &Term, _: &mut Process) {
        let _ = self.result.send((self.sum, reason.clone()));
    }
}

#[tokio::test]
async fn servers_handle_their_messages_and_terminate() {
    let pair = Pair::start().await;
    let (result, mut rx) = mpsc::unbounded_channel();
    let permits = Arc::new(Semaphore::new(0));
    let sum = Sum { sum: 0, permits: Arc::clone(&permits), result };
    let server: Server<Sum> = pair.node.start_server(sum).name("sum").await.unwrap();
    let call = |number: i64| {
        let call = pair.caller.call_server::<i64>((atom("sum"), pair.node.name()), number).timeout(LIMIT);
        tokio::spawn(call)
    };
    for number in [1, 2] {
        server.cast(&number).await.unwrap();
    }
    let accepted = call(3);
    let waiting = || pair.node.process_info(server.pid().unwrap()).unwrap().message_queue_len;
    until("the call waits in the mailbox", || waiting() == 2).await;

    let drained = pair.drain(LIMIT);
    pair.rejection().await;
    for to in [call(4), {
        let caller = pair.caller.clone();
        let pid = server.pid().unwrap().clone();
        tokio::spawn(async move { caller.call_server::<i64>(&pid, 5).await })
    }] {
        let rejected = timeout(DEADLINE, to).await.unwrap().unwrap().unwrap_err();
        assert_matches!(&rejected, CallError::Exited { reason, .. } if reason.is_atom("noproc"), "{rejected}");
        assert!(rejected.is_safe_to_retry());
    }
    // The sender of a cast would not notice a rejection.
    let peer = pair.node.name().clone();
    let cast = (atom("$gen_cast"), 10);
    pair.caller.send((atom("sum"), &peer), &cast).await.unwrap();
    until("the cast waits in the mailbox", || waiting() == 3).await;
    assert!(!drained.is_finished());
    permits.add_permits(4);
    assert_eq!(accepted.await.unwrap().unwrap(), 6);
    assert_eq!(timeout(DEADLINE, rx.recv()).await.unwrap(), Some((16, Term::atom("shutdown"))));
    assert!(timeout(DEADLINE, drained).await.unwrap().unwrap());
}

/// A counter that loads its value on the first call, and saves it when it terminates.
struct Account {
    balance: Option<i64>,
    database: Arc<AtomicI64>,
}

impl GenServer for Account {
    type Call = i64;
    type Reply = i64;
    type Cast = ();
    type Info = Term;

    async fn call(&mut self, amount: i64, _: Caller<i64>, _: &mut Process) -> Answer<i64> {
        let balance = self.balance.get_or_insert_with(|| self.database.load(Ordering::SeqCst));
        *balance += amount;
        (*balance).into()
    }

    async fn terminate(&mut self, _: &Term, _: &mut Process) {
        // Saving takes time, during which no successor may load.
        sleep(Duration::from_millis(20)).await;
        if let Some(balance) = self.balance {
            self.database.store(balance, Ordering::SeqCst);
        }
    }
}

/// Deposits until the node stops, and starts the account's server here whenever its name is free.
async fn deposit_forever(node: Node, name: Term, database: Arc<AtomicI64>, acknowledged: Arc<AtomicI64>) {
    let mut draining = pin!(node.draining());
    while timeout(Duration::from_millis(1), &mut draining).await.is_err() {
        let Some(owner) = node.global().whereis(&name) else {
            let account = Account { balance: None, database: Arc::clone(&database) };
            let server: Server<Account> = node.start_server(account).await.unwrap();
            if node.global().register(name.clone(), server.pid().unwrap()).await.is_err() {
                server.stop("normal").await;
            }
            continue;
        };
        if node.call_server::<i64>(&owner, 1).timeout(LIMIT).await.is_ok() {
            acknowledged.fetch_add(1, Ordering::SeqCst);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rolling_restart_loses_no_acknowledged_write_to_a_globally_named_server() {
    let epmd = own_epmd();
    let _daemon = builder("daemon", &epmd).hidden(true).start().await.unwrap();
    let accounts: [(Arc<AtomicI64>, Arc<AtomicI64>); 3] = Default::default();
    let mut running = VecDeque::<(Node, JoinSet<()>)>::new();
    for number in 0..6 {
        let node = builder(&format!("n{number}"), &epmd).start().await.unwrap();
        for (peer, _) in &running {
            node.connect(peer.name()).await.unwrap();
        }
        node.global().sync().await;
        let mut clients = JoinSet::new();
        for (index, (database, acknowledged)) in accounts.iter().enumerate() {
            let name = Term::from((atom("account"), index as i64));
            clients.spawn(deposit_forever(node.clone(), name, Arc::clone(database), Arc::clone(acknowledged)));
        }
        running.push_back((node, clients));
        for (_, acknowledged) in &accounts {
            let before = acknowledged.load(Ordering::SeqCst);
            until("the account takes deposits", || acknowledged.load(Ordering::SeqCst) > before + 10).await;
        }
        if running.len() == 3 {
            let (oldest, clients) = running.pop_front().unwrap();
            assert!(oldest.drain(LIMIT).await);
            clients.join_all().await;
            until("its peers have noticed", || running.iter().all(|(node, _)| node.list().len() == 1)).await;
        }
    }
    for (node, clients) in running {
        assert!(node.drain(LIMIT).await);
        clients.join_all().await;
    }
    for (database, acknowledged) in accounts {
        assert_eq!(database.load(Ordering::SeqCst), acknowledged.load(Ordering::SeqCst));
    }
}

#[tokio::test]
async fn server_keeps_its_name_but_not_its_registry_entry_while_calls_finish() {
    let mut pair = Pair::start().await;
    let entry = Term::from((atom("node_registry"), "shop"));
    for name in [entry.clone(), "account".into()] {
        let account = Account { balance: None, database: Arc::default() };
        let server: Server<Account> = pair.node.start_server(account).await.unwrap();
        pair.node.global().register(name, server.pid().unwrap()).await.unwrap();
    }
    until("the caller knows both names", || pair.caller.global().names().len() == 2).await;
    let held = pair.call(1).await;
    let drained = pair.drain(LIMIT);
    until("the entry is gone", || pair.caller.global().whereis(&entry).is_none()).await;
    pair.rejection().await;
    assert!(pair.caller.global().whereis(&"account".into()).is_some());
    pair.permits.add_permits(1);
    held.await.unwrap().unwrap();
    assert!(timeout(DEADLINE, drained).await.unwrap().unwrap());
}
