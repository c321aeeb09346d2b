//! The functions of the service `Pricing`. Every replica has them, so callers do not name a node.

use std::sync::atomic::{AtomicU64, Ordering};

use beamline::prelude::*;
use beamline::service::Sink;
use beamline::typed::{FunctionRequest, Request};
use serde::{Deserialize, Serialize};

use crate::forecast::forecast;

const LABELS_PER_SHEET: usize = 8192;

/// The number of orders that this replica has taken.
static ORDERS: AtomicU64 = AtomicU64::new(0);

#[derive(Request)]
#[request(module = "Elixir.Pricing", reply = Result<Total, Atom>)]
struct Quote(Order);

#[derive(Serialize, Deserialize)]
pub(crate) struct Order {
    sku: String,
    qty: u64,
}

#[derive(Serialize, Deserialize)]
struct Total {
    total: u64,
}

pub(crate) fn price(order: &Order) -> Result<u64, Atom> {
    let (_, price) = [("a", 5), ("b", 7)].into_iter().find(|(sku, _)| *sku == order.sku).ok_or(atom("unknown_sku"))?;
    order.qty.checked_mul(price).ok_or(atom("too_many"))
}

async fn look_up_price(order: Order, delay: Duration) -> Result<u64, Atom> {
    if !delay.is_zero() {
        tokio::time::sleep(delay).await;
    }
    price(&order)
}

async fn labels(sku: String, sheets: u64, sink: Sink) -> Result<(), Raise> {
    let order = Order { sku, qty: 1 };
    let sheet = format!("{} {}.00\n\n", order.sku, price(&order)?).repeat(LABELS_PER_SHEET);
    for _ in 0..sheets {
        sink.send(&sheet).await?;
    }
    Ok(())
}

pub(crate) fn module(delay: Duration) -> Module {
    Quote::serve(move |Quote(order)| async move { Ok(look_up_price(order, delay).await.map(|total| Total { total })) })
        .doc("Returns the price of an order.")
        .returns::<Result<Total, Atom>>()
        .idempotent()
        .function("place", move |order: Order| async move {
            Ok(look_up_price(order, delay).await.map(|_| ORDERS.fetch_add(1, Ordering::Relaxed) + 1))
        })
        .doc("Takes an order, and returns its number on this replica. A second call would be a second order.")
        .limit(500, 1000)
        .cpu_bound("forecast", forecast)
        .doc("Returns the stock that covers the demand of the next days with a probability of 95 %.")
        .idempotent()
        .function("labels", labels)
        .doc("Streams sheets of price labels for a product.")
}
