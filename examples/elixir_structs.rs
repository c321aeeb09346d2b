//! What do my types look like in Elixir?
//!
//! ```text
//! %Shop.Order{id: 7, note: nil, placed_at: ~U[1970-01-01 00:00:00Z], status: {:shipped, "DHL"}}
//! ```

use std::time::SystemTime;

use beamline::term::serde::{native, to_term};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
#[serde(rename = "Elixir.Shop.Order")] // without this, it is a plain map
struct Order {
    id: u64,
    note: Option<String>,
    #[serde(with = "native")]
    placed_at: SystemTime,
    status: Status,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Status {
    Open,
    Shipped(String),
}

fn main() -> beamline::Result<()> {
    let order = Order { id: 7, note: None, placed_at: SystemTime::UNIX_EPOCH, status: Status::Shipped("DHL".into()) };
    println!("{}", to_term(&order)?);
    Ok(())
}
