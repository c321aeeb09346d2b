//! A service's methods, errors, streams and limits, on one node without sockets.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use beamline::prelude::*;
use beamline::term::term;
use beamline::{ClientError, Failure, FailureKind, ItemSink, Outcome, Ran, testing};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

#[derive(Debug, PartialEq, Deserialize, Serialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
enum Refusal {
    #[error("only {0} left")]
    OnlyLeft(u64),
}

struct Stock {
    node: Node,
    finished: Arc<AtomicU64>,
}

/// Keeps the stock.
#[beamline::service(name = "Elixir.Stock")]
impl Stock {
    pub fn new(node: &Node) -> Self {
        Stock { node: node.weak(), finished: Arc::default() }
    }

    /// Returns what is left.
    #[idempotent]
    pub async fn take(&self, #[default(1)] count: u64) -> Result<u64, Refusal> {
        self.left().checked_sub(count).ok_or(Refusal::OnlyLeft(3))
    }

    pub async fn fail(&self, how: String) -> Outcome<u64, Refusal> {
        Ok(match how.as_str() {
            "own" => self.take(9).await?,
            "nested" => StockClient::new(&self.node).take(9).await?,
            "anyhow" => Err(anyhow::anyhow!("disk full").context("cannot save"))?,
            "beamline" => Err(beamline::Error::from(std::io::Error::other("no route")))?,
            "raise" => Err(Raise::throw(7))?,
            _ => self.parse(how)?,
        })
    }

    #[cpu_bound]
    pub fn parse(&self, text: String) -> Outcome<u64> {
        Ok(text.parse()?)
    }

    #[limit(running = 1, queued = 0)]
    #[alias = "recount"]
    #[cancellable]
    pub async fn count(&self) {
        sleep(Duration::from_secs(2)).await;
        self.finished.fetch_add(1, Relaxed);
    }

    pub async fn serials(&self, count: u64, sink: ItemSink<u64>) -> Outcome<(), Refusal> {
        for serial in 0..count.min(3) {
            sink.send(serial).await?;
        }
        if count > 3 { Err(Failure::Refused(Refusal::OnlyLeft(3))) } else { Ok(()) }
    }

    pub(crate) fn left(&self) -> u64 {
        3
    }
}

pub(crate) async fn start() -> Outcome<(Node, StockClient)> {
    let node = testing::node().await?;
    node.serve(Stock::new(&node).into()).await?;
    let client = StockClient::new(&node);
    Ok((node, client))
}

#[tokio::test(start_paused = true)]
async fn handwritten_callers_reach_only_public_methods() -> Outcome {
    let (node, stock) = start().await?;
    assert_eq!(stock.take(2).await?, 1);
    assert_eq!(stock.take(1).await?, 2);
    assert_eq!(node.service("Elixir.Stock").call::<Term>("take", (5,)).await?, term!({:error, {:only_left, 3}}));
    assert_eq!(node.call::<Term>(node.name(), ("Elixir.Stock", "take"), ()).await?, term!({:ok, 2}));
    assert_eq!(node.call::<Term>(node.name(), ("Elixir.Stock", "parse"), ("7",)).await?, term!(7));
    let private = node.call::<Term>(node.name(), ("Elixir.Stock", "left"), ()).await.expect_err("not exported");
    assert_eq!(private.failure_kind(), FailureKind::NotUnderstood);
    assert!(node.is_idempotent("Elixir.Stock", "take", 0));
    assert!(!node.is_idempotent("Elixir.Stock", "fail", 1));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn question_mark_separates_refusals_from_faults() -> Outcome {
    let (_node, stock) = start().await?;
    for how in ["own", "nested"] {
        let error = stock.fail(how.into()).await.expect_err("a refusal");
        assert_eq!(error.refusal(), Some(&Refusal::OnlyLeft(3)));
        assert_eq!(error.did_run(), Ran::Yes);
    }
    for (how, message) in [
        ("anyhow", "cannot save: disk full"),
        ("beamline", "no route"),
        ("raise", "@127.0.0.1 threw 7"),
        ("x", "invalid digit"),
    ] {
        let error = stock.fail(how.into()).await.expect_err("a fault");
        assert_eq!(error.failure_kind(), FailureKind::Fault);
        assert!(!error.is_safe_to_retry());
        assert!(error.to_string().contains(message), "{error}");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn stream_ends_with_its_typed_refusal() -> Outcome {
    let (_node, stock) = start().await?;
    let mut serials = stock.serials(4);
    for serial in 0..3 {
        assert_eq!(serials.next().await.transpose()?, Some(serial));
    }
    assert_matches!(serials.next().await, Some(Err(ClientError::Refused(Refusal::OnlyLeft(3)))));
    assert!(stock.serials(0).next().await.is_none());
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn alias_shares_the_limit() -> Outcome {
    let (node, stock) = start().await?;
    let running = tokio::spawn(stock.count());
    sleep(Duration::from_secs(1)).await;
    let error = node.service("Elixir.Stock").call::<()>("count", ()).await.expect_err("at the limit");
    assert_eq!(error.failure_kind(), FailureKind::Overloaded);
    assert_eq!(error.did_run(), Ran::No);
    Ok(running.await??)
}

#[tokio::test(start_paused = true)]
async fn dropped_call_is_not_sent_or_is_cancelled() -> Outcome {
    let node = testing::node().await?;
    let finished = Arc::default();
    node.serve(Stock { node: node.weak(), finished: Arc::clone(&finished) }.into()).await?;
    let stock = StockClient::new(&node);
    drop(stock.count());
    assert!(tokio::time::timeout(Duration::from_secs(1), stock.count()).await.is_err());
    sleep(Duration::from_secs(9)).await;
    stock.count().await?;
    assert_eq!(finished.load(Relaxed), 1);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn methods_can_have_any_name() -> Outcome {
    struct Names;

    #[beamline::service(name = "names")]
    #[allow(clippy::new_ret_no_self, clippy::wrong_self_convention)]
    impl Names {
        pub async fn new(&self, node: u8, r#type: u8) -> u8 {
            node + r#type
        }
        pub async fn clone(&self) -> u8 {
            1
        }
        pub async fn r#match(&self) -> u8 {
            2
        }
    }

    let node = testing::node().await?;
    node.serve(Names.into()).await?;
    let names = NamesClient::from(&node);
    assert_eq!(names.new(names.clone().await?, names.r#match().await?).await?, 3);
    assert_eq!(node.service("names").call::<u8>("match", ()).await?, 2);
    Ok(())
}

mod game {
    #[derive(Debug, PartialEq, serde::Deserialize, serde::Serialize)]
    pub(super) enum Outcome {
        Win,
    }
}

struct Game;

#[beamline::service(name = "game")]
impl Game {
    pub async fn play(&self) -> game::Outcome {
        game::Outcome::Win
    }
}

#[tokio::test(start_paused = true)]
async fn own_type_can_be_called_outcome() -> Outcome {
    let node = testing::node().await?;
    node.serve(Game.into()).await?;
    assert_eq!(GameClient::new(&node).play().await?, game::Outcome::Win);
    Ok(())
}

fn size() -> u64 {
    20
}

struct Pages;

#[beamline::service(name = "Elixir.Pages")]
impl Pages {
    pub async fn end(&self, #[default(size())] size: u64, #[default(size())] offset: u64) -> u64 {
        offset + size
    }
}

#[tokio::test(start_paused = true)]
async fn default_can_call_a_function_that_is_named_like_a_parameter() -> Outcome {
    let node = testing::node().await?;
    node.serve(Pages.into()).await?;
    assert_eq!(PagesClient::new(&node).end(1, 20).await?, 21);
    Ok(())
}
