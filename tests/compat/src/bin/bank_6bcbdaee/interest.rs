//! A service that forecasts savings. It has no state, so any node can answer.

use serde::{Deserialize, Serialize};

#[derive(Deserialize, Serialize)]
pub(crate) struct Plan {
    pub(crate) cents: u64,
    pub(crate) percent: u8,
    pub(crate) years: u8,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct TooMuch;

pub(crate) struct Interest;

#[beamline::service(name = "Elixir.Bank.Interest")]
impl Interest {
    /// Returns the balance at the end of the plan.
    #[idempotent]
    pub async fn forecast(&self, plan: Plan) -> Result<u64, TooMuch> {
        let mut cents = plan.cents;
        for _ in 0..plan.years {
            cents = cents.checked_mul(100 + u64::from(plan.percent)).ok_or(TooMuch)? / 100;
        }
        Ok(cents)
    }
}
