//! Tests for programs that do not run on Tokio.

use std::assert_matches;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Duration;

use beamline_node::{Node, NodeBuilder, NodeName, StartError};
use tokio::runtime::Runtime;
use tokio::time::timeout;

use crate::common::own_epmd;

/// The smallest executor that is not Tokio's.
fn block_on<T>(future: impl Future<Output = T>) -> T {
    struct Unpark(Thread);

    impl Wake for Unpark {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }

    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut future = pin!(future);
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(value) => return value,
            Poll::Pending => thread::park(),
        }
    }
}

#[test]
fn start_outside_tokio_says_what_to_do() {
    for builder in [Node::builder("a@127.0.0.1"), Node::guest(&"a@127.0.0.1".parse().unwrap())] {
        let error = block_on(builder.cookie("secret").epmd(own_epmd()).start()).unwrap_err();
        assert_matches!(error, StartError::NoRuntime, "{error}");
        assert!(error.to_string().contains("`block_on` or `spawn`"), "{error}");
    }
}

/// `examples/recipes.md` shows these lines.
async fn ask(runtime: &Runtime, builder: NodeBuilder, daemon: NodeName) -> beamline::Result<String> {
    let node = runtime.spawn(builder.start()).await??;
    let name: String = runtime.spawn(node.call(&daemon, ("erlang", "node"), ())).await??;
    Ok(name)
}

#[test]
fn another_executor_can_await_spawned_calls() {
    let runtime = Runtime::new().unwrap();
    let epmd = own_epmd();
    let daemon = runtime.block_on(Node::builder("a@127.0.0.1").cookie("secret").epmd(epmd.clone()).start()).unwrap();
    let builder = Node::guest(daemon.name()).cookie("secret").epmd(epmd);
    assert_eq!(block_on(ask(&runtime, builder, daemon.name().clone())).unwrap(), "a@127.0.0.1");
}

#[test]
fn calls_fail_once_the_runtime_is_dropped() {
    for was_connected in [false, true] {
        let other = Runtime::new().unwrap();
        let epmd = own_epmd();
        let daemon = other.block_on(Node::builder("a@127.0.0.1").cookie("secret").epmd(epmd.clone()).start()).unwrap();
        let runtime = Runtime::new().unwrap();
        let node = runtime.block_on(Node::builder("b@127.0.0.1").cookie("secret").epmd(epmd).start()).unwrap();
        if was_connected {
            runtime.block_on(node.connect(daemon.name())).unwrap();
        }
        drop(runtime);
        let call = node.call::<String>(daemon.name(), ("erlang", "node"), ()).timeout(Duration::from_secs(3600));
        let result = other.block_on(async { timeout(Duration::from_secs(60), call).await });
        assert_matches!(result, Ok(Err(_)));
    }
}
