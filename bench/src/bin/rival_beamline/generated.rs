//! The service and the entities that Elixir calls through generated modules.

use beamline::prelude::*;
use beamline::stored::Store;
use beamline::term::serde::native;
use beamline::{Bindings, Context};
use beamline_bench::protocol::Error;
use beamline_bench::user::User;
use chrono::{DateTime, Utc};
use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// A [`User`] as a struct. `bench.erl` builds the same.
#[derive(Deserialize, Serialize)]
#[serde(rename = "%Bench.Member")]
struct Member {
    id: i64,
    name: String,
    email: String,
    age: u8,
    score: f64,
    balance: i64,
    active: bool,
    admin: bool,
    team_id: Option<i64>,
    inserted_at: i64,
}

/// An Ecto row, which also has `__meta__` in `bench.erl`.
#[derive(Deserialize, Serialize)]
#[serde(rename = "%Bench.Order")]
struct Order {
    #[serde(with = "native")]
    id: Uuid,
    title: String,
    email: String,
    quantity: u32,
    weight: f64,
    #[serde(with = "native")]
    total: Decimal,
    paid: bool,
    team_id: Option<i64>,
    #[serde(with = "native")]
    inserted_at: DateTime<Utc>,
    #[serde(with = "native")]
    updated_at: DateTime<Utc>,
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

    pub async fn members(&self, members: Vec<Member>) -> Vec<Member> {
        members
    }

    pub async fn orders(&self, orders: Vec<Order>) -> Vec<Order> {
        orders
    }
}

#[derive(Default, serde::Deserialize, serde::Serialize)]
struct Room;

#[beamline::entity(kind = "room", id = u64)]
impl Room {
    pub async fn echo(&mut self, value: i64) -> i64 {
        value
    }
}

#[derive(Default, Deserialize, Serialize)]
struct Till {
    cents: u64,
}

#[derive(Deserialize, Serialize)]
struct Deposited {
    cents: u64,
}

#[beamline::entity(kind = "till", id = u64, stored, events(Deposited))]
impl Till {
    pub async fn echo(&self, value: i64) -> i64 {
        value
    }

    pub async fn deposit(&mut self, cx: &mut Context<Self>, cents: u64) -> u64 {
        self.cents += cents;
        cx.emit(Deposited { cents });
        self.cents
    }
}

/// Returns the functions that describe and start them, so that they change no other measurement.
pub fn starter(node: &Node) -> Module {
    let node = node.weak();
    let sources = async || {
        let rows = Bindings::elixir::<RowsClient>("Bench.Rows");
        let room = Bindings::elixir::<RoomClient>("Bench.Room");
        let till = Bindings::elixir::<TillClient>("Bench.Till");
        Ok(format!("{rows}{room}{till}"))
    };
    Module::new("bench").function("sources", sources).function("generated", move || {
        let node = node.clone();
        // A later round finds them running.
        async move { Ok(start(&node).await.is_ok()) }
    })
}

async fn start(node: &Node) -> Result<(), Error> {
    node.host::<Room>().join_timeout(Duration::ZERO).start().await?;
    node.host::<Till>().store(Store::memory()).join_timeout(Duration::ZERO).start().await?;
    Ok(node.serve(Rows.into()).await?)
}
