//! The functions and processes of the pricing service.

use std::collections::HashMap;
use std::time::Instant;

use beamline::node::Down;
use beamline::prelude::*;
use beamline::term::Reference;
use beamline::typed::{FunctionRequest, Protocol, Reply, Request};
use serde::{Deserialize, Serialize};

#[derive(Request)]
#[request(module = "Elixir.Pricing", reply = Result<Total, Atom>)]
struct Quote(Order);

#[derive(Serialize, Deserialize)]
struct Order {
    sku: String,
    qty: u64,
}

#[derive(Serialize, Deserialize)]
struct Total {
    total: u64,
}

fn price(order: &Order) -> Result<u64, Atom> {
    let (_, price) = [("a", 5), ("b", 7)].into_iter().find(|(sku, _)| *sku == order.sku).ok_or(atom("unknown_sku"))?;
    order.qty.checked_mul(price).ok_or(atom("too_many"))
}

/// Computes for 200 ms.
fn forecast(days: u64) -> u64 {
    let (started, mut sum) = (Instant::now(), days);
    while started.elapsed() < Duration::from_millis(200) {
        sum = sum.wrapping_mul(6364136223846793005).wrapping_add(1);
    }
    sum % 1000
}

pub(crate) fn module() -> Module {
    Quote::serve(|Quote(order)| async move { Ok(price(&order).map(|total| Total { total })) })
        .blocking("forecast", |days: u64| Ok(forecast(days)))
}

#[derive(Request)]
#[request(reply = Result<u64, Atom>)]
pub(crate) struct Add(Order);

#[derive(Request)]
#[request(reply = Result<usize, Atom>)]
pub(crate) struct Count;

#[derive(Protocol)]
pub(crate) enum Basket {
    Add(Add),
    Count(Count),
}

/// The monitor and the basket total of each calling process. A basket is removed when its owner exits.
#[derive(Default)]
pub(crate) struct Baskets(HashMap<Pid, (Reference, u64)>);

impl GenServer for Baskets {
    type Call = Basket;
    type Reply = Reply;
    type Cast = ();
    type Info = Down;

    async fn call(&mut self, request: Basket, caller: Caller<Reply>, me: &mut Process) -> Answer<Reply> {
        match request {
            Basket::Count(count) => count.reply(Ok(self.0.len())),
            Basket::Add(add) => add.reply(price(&add.0).and_then(|price| {
                let (_, total) = self.0.entry(caller.pid().clone()).or_insert_with(|| (me.monitor(caller.pid()), 0));
                *total = total.checked_add(price).ok_or(atom("too_many"))?;
                Ok(*total)
            })),
        }
    }

    async fn info(&mut self, down: Down, _: &mut Process) -> Next {
        self.0.retain(|_, (monitor, _)| *monitor != down.reference);
        Next::Wait
    }
}
