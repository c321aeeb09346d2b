//! The pricing service: what it exports and the processes it runs.
use std::collections::HashMap;

use beamline::node::Down;
use beamline::prelude::*;
use beamline::term::Reference;
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
pub struct Order {
    pub sku: String,
    pub qty: u64,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Quote {
    pub total: u64,
}

pub fn quote(order: &Order) -> Result<Quote, Atom> {
    match order.sku.as_str() {
        "a" => Ok(Quote { total: 5 * order.qty }),
        "b" => Ok(Quote { total: 7 * order.qty }),
        _ => Err(atom("unknown_sku")),
    }
}

/// 200 ms and more of CPU.
fn forecast(days: u64) -> u64 {
    let begun = std::time::Instant::now();
    let mut sum = days;
    while begun.elapsed() < Duration::from_millis(200) {
        sum = sum.wrapping_mul(6364136223846793005).wrapping_add(1);
    }
    sum % 1000
}

pub fn module() -> Module {
    Module::new("Elixir.Pricing").function("quote", |order: Order| async move { Ok(quote(&order)) }).function(
        "forecast",
        |days: u64| async move {
            let done = tokio::task::spawn_blocking(move || forecast(days)).await;
            done.map_err(|error| Raise::runtime_error(error.to_string()))
        },
    )
}

/// Baskets of Elixir processes; gone with their owner.
#[derive(Default)]
pub struct Baskets {
    totals: HashMap<Pid, u64>,
    owners: HashMap<Reference, Pid>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ask {
    Add(Order),
    Count,
}

impl GenServer for Baskets {
    type Call = Ask;
    type Reply = Result<u64, Atom>;
    type Cast = ();
    type Info = Down;

    async fn call(&mut self, ask: Ask, caller: Caller<Self::Reply>, me: &mut Process) -> Answer<Self::Reply> {
        match ask {
            Ask::Count => Ok(self.totals.len() as u64).into(),
            Ask::Add(order) => quote(&order)
                .map(|quote| {
                    let owner = caller.pid().clone();
                    let total = self.totals.entry(owner.clone()).or_insert_with(|| {
                        self.owners.insert(me.monitor(&owner), owner);
                        0
                    });
                    *total += quote.total;
                    *total
                })
                .into(),
        }
    }

    async fn info(&mut self, down: Down, _: &mut Process) -> Next {
        if let Some(owner) = self.owners.remove(&down.reference) {
            tracing::info!("the basket of {owner:?} is gone: {}", down.reason);
            self.totals.remove(&owner);
        }
        Next::Wait
    }
}

/// One of the cluster does this; the others wait until it ends.
pub fn singleton(node: &Node) -> ChildSpec {
    let node = node.weak();
    ChildSpec::process("nightly", move |mut me| {
        let node = node.clone();
        async move {
            while let Err(error) = node.global().register("pricing_nightly", me.pid()).await {
                let Some(holder) = node.global().whereis(&"pricing_nightly".into()) else { continue };
                tracing::info!("stands by: {error}");
                let monitor = me.monitor(&holder);
                me.receive_down(&monitor).await;
            }
            tracing::info!("is the one");
            while me.receive().await.is_some() {}
        }
    })
}
