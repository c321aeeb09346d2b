//! The methods of the service `Pricing`. Every replica has them, so callers do not name a node.

use std::sync::atomic::{AtomicU64, Ordering};

use beamline::prelude::*;
use beamline::{ItemSink, Outcome};
use serde::{Deserialize, Serialize};

use crate::forecast::forecast;

const LABELS_PER_SHEET: usize = 8192;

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

pub(crate) struct Pricing {
    delay: Duration,
    /// The number of orders that this replica has taken.
    orders: AtomicU64,
}

#[beamline::service(name = "Elixir.Pricing")]
impl Pricing {
    pub(crate) fn new(delay: Duration) -> Pricing {
        Pricing { delay, orders: AtomicU64::new(0) }
    }

    /// Returns the price of an order.
    #[idempotent]
    pub async fn quote(&self, order: Order) -> Result<Total, Atom> {
        if !self.delay.is_zero() {
            tokio::time::sleep(self.delay).await;
        }
        Ok(Total { total: price(&order)? })
    }

    /// Takes an order, and returns its number on this replica. A second call would be a second order.
    #[limit(running = 500, queued = 1000)]
    pub async fn place(&self, order: Order) -> Result<u64, Atom> {
        self.quote(order).await?;
        Ok(self.orders.fetch_add(1, Ordering::Relaxed) + 1)
    }

    /// Returns the stock that covers the demand of the next days with a probability of 95 %.
    #[cpu_bound]
    #[idempotent]
    pub fn forecast(&self, days: u64) -> Outcome<u64> {
        Ok(forecast(days)?)
    }

    /// Streams sheets of price labels for a product.
    pub async fn labels(&self, sku: String, sheets: u64, sink: ItemSink<String>) -> Outcome {
        let order = Order { sku, qty: 1 };
        let sheet = format!("{} {}.00\n\n", order.sku, price(&order).map_err(Raise::error)?).repeat(LABELS_PER_SHEET);
        for _ in 0..sheets {
            sink.send(&sheet).await?;
        }
        Ok(())
    }
}
