//! Tests for calls whose remote process stops when the caller gives up.

use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use beamline_node::{Call, CallError, Module, Node};
use beamline_term::{Binary, Term};

use crate::common::{DEADLINE, own_epmd, until};

/// A caller, and a node whose `Elixir.Test.hang/0` never returns.
struct Pair {
    caller: Node,
    node: Node,
    /// Each running `hang` holds a weak reference.
    running: Arc<()>,
}

impl Pair {
    async fn start() -> Pair {
        let epmd = own_epmd();
        let builder = |name: &str| Node::builder(format!("{name}@127.0.0.1")).cookie("secret").epmd(epmd.clone());
        let running = Arc::new(());
        let shared = Arc::clone(&running);
        let hang = move || {
            let guard = Arc::downgrade(&shared);
            async move {
                let _guard = guard;
                std::future::pending::<()>().await;
                Ok(())
            }
        };
        let bytes = |size: usize| async move { Ok(Binary::from(vec![7; size])) };
        let module = Module::new("Elixir.Test").function("hang", hang).function("bytes", bytes);
        let caller = builder("caller").start().await.unwrap();
        let node = builder("node").module(module).start().await.unwrap();
        Pair { caller, node, running }
    }

    fn hang(&self) -> Call<Term> {
        self.caller.call(self.node.name(), ("Elixir.Test", "hang"), ()).timeout(DEADLINE).kill_on_drop()
    }

    async fn until_running(&self, count: usize) {
        until("the number of running functions changes", || Arc::weak_count(&self.running) == count).await;
    }

    async fn caller_processes(&self) -> usize {
        let pids: Vec<Term> = self.caller.call(self.caller.name(), ("erlang", "processes"), ()).await.unwrap();
        pids.len()
    }
}

#[tokio::test]
async fn returns_values_and_errors_like_a_normal_call() {
    let pair = Pair::start().await;
    for size in [1, 5 << 20] {
        let call = pair.caller.call::<Binary>(pair.node.name(), ("Elixir.Test", "bytes"), (size,));
        assert_eq!(call.timeout(DEADLINE).kill_on_drop().await.unwrap().len(), size);
    }
    let missing = || pair.caller.call::<Term>(pair.node.name(), ("Elixir.Test", "missing"), (1,));
    assert_eq!(missing().kill_on_drop().await.unwrap_err().to_string(), missing().await.unwrap_err().to_string());
}

#[tokio::test]
async fn dropping_the_call_stops_the_function() {
    let pair = Pair::start().await;
    pair.caller.connect(pair.node.name()).await.unwrap();
    let before = pair.caller_processes().await;
    tokio::select! {
        result = pair.hang() => panic!("{result:?}"),
        () = pair.until_running(1) => {}
    }
    pair.until_running(0).await;
    assert!(pair.caller_processes().await <= before, "the local end of the link should be gone");
}

#[tokio::test]
async fn a_timeout_stops_the_function() {
    let pair = Pair::start().await;
    pair.caller.connect(pair.node.name()).await.unwrap();
    let error = pair.hang().timeout(Duration::from_millis(50)).await.unwrap_err();
    assert_matches!(error, CallError::Timeout { .. });
    // The node handles requests in order, so it has started the function by the time that it replies to this one.
    pair.caller.call::<Term>(pair.node.name(), ("Elixir.Test", "bytes"), (1,)).await.unwrap();
    pair.until_running(0).await;
}

#[tokio::test]
async fn a_closed_connection_stops_the_function() {
    let pair = Pair::start().await;
    let call = tokio::spawn(pair.hang());
    pair.until_running(1).await;
    pair.caller.disconnect(pair.node.name());
    let error = call.await.unwrap().unwrap_err();
    assert_matches!(error, CallError::NodeDown { .. });
    pair.until_running(0).await;
}

#[tokio::test]
async fn large_values_arrive_whole_with_or_without_a_link() {
    let epmd = own_epmd();
    let builder = |name: &str| Node::builder(format!("{name}@127.0.0.1")).cookie("secret").epmd(epmd.clone());
    let swap = |binary: Binary, text: String| async move { Ok((text, binary.clone(), binary)) };
    let caller = builder("caller").start().await.unwrap();
    let node = builder("node").module(Module::new("m").function("swap", swap)).start().await.unwrap();
    for size in [5000, (64 << 10) - 1, 64 << 10, 3 << 20] {
        let binary = Binary::from((0..size).map(|index| (index % 251) as u8).collect::<Vec<u8>>());
        let text = "a".repeat(size);
        for is_linked in [false, true] {
            let call: Call<(String, Binary, Binary)> = caller.call(node.name(), ("m", "swap"), (&binary, &text));
            let call = if is_linked { call.kill_on_drop() } else { call };
            let reply = call.timeout(DEADLINE).await.unwrap();
            assert!(reply == (text.clone(), binary.clone(), binary.clone()), "{size} bytes");
        }
    }
}
