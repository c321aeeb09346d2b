//! The requests behind the recorded stores.

use beamline::{EntitySet, Outcome, prelude::*, stored::Statement};

use crate::account::{Account, AccountClient};
use crate::plan::PlanClient;

pub(crate) async fn leave_work(accounts: &EntitySet<AccountClient>, plans: &EntitySet<PlanClient>) -> Outcome {
    accounts.get("ada").deposit(1000, None).idempotency_key("first").await?;
    accounts.get("ada").transfer("bob".to_owned(), 200, 3_600_000).idempotency_key("later").await?;
    accounts.get("ada").withdraw(50).await?;
    plans.get("yearly").start(10).await?;
    plans.get("failing").start(7).await?;
    plans.get("reminded").remind_later("the letter".to_owned()).await?;
    for (shares, id) in (1..).zip(["finished", "declined", "retried", "running", "waiting", "cancelled"]) {
        plans.get(id).order(shares).await?;
        // Jobs only start roughly in order. The script checks their stages.
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    Ok(plans.get("cancelled").cancel().await?)
}

/// Prints one line of SQL for each message to the outbox.
pub(crate) fn print_statements() -> Outcome {
    let carol = || Statement::to::<Account>("carol");
    for statement in [carol().transfer("dave".to_owned(), 4, 0)?, carol().deposit(30, None)?, carol().deposit(5, None)?]
    {
        println!("{};", statement.sql().replace("$1", &format!("'{}'", statement.parameter())));
    }
    Ok(())
}
