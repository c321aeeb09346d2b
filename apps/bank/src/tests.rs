//! Tests that need no sockets, database or Elixir.

use beamline::{Bindings, Outcome, prelude::*, stored::Store};

use crate::account::{Account, AccountClient};
use crate::interest::{Interest, InterestClient, Plan};

#[tokio::test(start_paused = true)]
async fn interest_compounds() -> Outcome {
    let node = beamline::testing::node().await?;
    node.serve(Interest.into()).await?;
    let plan = Plan { cents: 1000, percent: 10, years: 2 };
    assert_eq!(InterestClient::new(&node).forecast(plan).await?, 1210);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn repeated_transfer_arrives_once_after_its_delay() -> Outcome {
    let node = beamline::testing::node().await?;
    let accounts = node.host::<Account>().store(Store::memory()).start().await?;
    accounts.get("ada").deposit(800, None).await?;
    for _ in 0..2 {
        accounts.get("ada").transfer("bob".into(), 300, 60_000).idempotency_key("rent").await?;
    }
    assert_eq!(accounts.get("bob").balance().await?, 0);
    tokio::time::sleep(Duration::from_secs(61)).await;
    assert_eq!(accounts.get("bob").balance().await?, 300);
    Ok(())
}

#[test]
fn elixir_modules_are_current() -> Outcome {
    Bindings::elixir::<AccountClient>("Bank.Account").check("teller/lib/bank/account.ex")?;
    Bindings::elixir::<InterestClient>("Bank.Interest").check("teller/lib/bank/interest.ex")?;
    Ok(())
}
