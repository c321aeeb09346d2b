//! The service and the entity that Elixir calls through generated modules.

use beamline::Bindings;
use beamline::prelude::*;
use beamline::term::serde::native;
use beamline_bench::protocol::Error;
use beamline_bench::user::User;
use chrono::{DateTime, Utc};
use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};

/// `bench.erl` builds the same struct.
#[derive(Deserialize, Serialize)]
#[serde(rename = "Elixir.Bench.Order")]
struct Order {
    id: i64,
    sku: String,
    quantity: u32,
    #[serde(with = "native")]
    total: Decimal,
    #[serde(with = "native")]
    inserted_at: DateTime<Utc>,
}

struct Rows;

#[beamline::service(name = "rows")]
impl Rows {
    pub async fn echo(&self, value: i64) -> i64 {
        value
    }

    pub async fn users(&self, users: Vec<User>) -> Vec<User> {
        users
    }

    pub async fn orders(&self, orders: Vec<Order>) -> Vec<Order> {
        orders
    }
}

#[derive(Default)]
struct Room;

#[beamline::entity(kind = "room", id = u64)]
impl Room {
    pub async fn echo(&mut self, value: i64) -> i64 {
        value
    }
}

/// Returns the functions that describe and start both, so that they change no other measurement.
pub fn starter(node: &Node) -> Module {
    let node = node.weak();
    let sources = async || {
        Ok(format!("{}{}", Bindings::elixir::<RowsClient>("Bench.Rows"), Bindings::elixir::<RoomClient>("Bench.Room")))
    };
    Module::new("bench").function("sources", sources).function("generated", move || {
        let node = node.clone();
        // A later round finds them running.
        async move { Ok(start(&node).await.is_ok()) }
    })
}

async fn start(node: &Node) -> Result<(), Error> {
    node.host::<Room>().join_timeout(Duration::ZERO).start().await?;
    Ok(node.serve(Rows.into()).await?)
}
