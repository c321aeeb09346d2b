//! How do I return an error, and how does the caller tell it from a failure?
//!
//! ```text
//! 1 left
//! refused: only 3 left
//! Fault; did it run? Maybe
//! ```

use beamline::{ClientError, Failure, Outcome, prelude::*};

#[derive(Debug, serde::Serialize, serde::Deserialize)]
struct OnlyLeft(u64);

struct Stock;

#[beamline::service(name = "Elixir.Stock")]
impl Stock {
    pub async fn check(&self, count: String) -> Outcome<u64, OnlyLeft> {
        let count: u64 = count.parse()?; // any other error is a fault
        3_u64.checked_sub(count).ok_or(Failure::Refused(OnlyLeft(3)))
    }
}

#[tokio::main]
async fn main() -> beamline::Result<()> {
    let node = beamline::testing::node().await?;
    node.serve(Stock.into()).await?;
    for count in ["2", "5", "many"] {
        match StockClient::new(&node).check(count.into()).await {
            Ok(left) => println!("{left} left"),
            Err(ClientError::Refused(OnlyLeft(left))) => println!("refused: only {left} left"),
            Err(error) => println!("{:?}; did it run? {:?}", error.failure_kind(), error.did_run()),
        }
    }
    Ok(())
}
