//! An account. Its balance, its transfers, its withdrawals and its events are committed together.

use std::collections::BTreeMap;

use beamline::stored::{Job, JobError};
use beamline::{Context, Outcome, prelude::*};
use serde::{Deserialize, Serialize};

use crate::provider::{Declined, Provider};

/// The largest integer that a browser shows exactly.
const MAX_BALANCE: u64 = (1 << 53) - 1;

#[derive(Default, Deserialize, Serialize)]
pub(crate) struct Account {
    balance: u64,
    /// The withdrawals that may or may not have been paid, by the keys that the provider got.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    held: BTreeMap<String, u64>,
}

#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Refusal {
    TooLittle,
    TooMuch,
}

#[derive(Deserialize, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Movement {
    Received { cents: u64, balance: u64, from: Option<String> },
    Sent { cents: u64, balance: u64, to: String },
    Refunded { cents: u64, balance: u64, reason: Refusal },
    Withdrawn { cents: u64, balance: u64 },
    Paid { cents: u64, balance: u64 },
    Declined { cents: u64, balance: u64 },
    Held { cents: u64, balance: u64, key: String },
}

#[derive(Deserialize, Serialize)]
pub(crate) struct Snapshot {
    balance: u64,
    last_event: u64,
}

#[beamline::entity(kind = "account", shared = Provider, stored, immutable_reads, events(Movement))]
impl Account {
    #[idempotent]
    pub async fn balance(&self) -> u64 {
        self.balance
    }

    /// Adds money, and returns the balance.
    pub async fn deposit(
        &mut self,
        cx: &mut Context<Self>,
        cents: u64,
        #[default] from: Option<String>,
    ) -> Result<u64, Refusal> {
        self.balance = self.balance.checked_add(cents).filter(|sum| *sum <= MAX_BALANCE).ok_or(Refusal::TooMuch)?;
        cx.emit(Movement::Received { cents, balance: self.balance, from });
        Ok(self.balance)
    }

    /// Returns the balance, and the number of the last event that it includes.
    pub async fn snapshot(&self, cx: &mut Context<Self>) -> Snapshot {
        Snapshot { balance: self.balance, last_event: cx.last_event() }
    }

    /// Takes the money now, and returns the balance. It arrives after the delay.
    pub async fn transfer(
        &mut self,
        cx: &mut Context<Self>,
        to: String,
        cents: u64,
        #[default] after_ms: u64,
    ) -> Result<u64, Refusal> {
        self.balance = self.balance.checked_sub(cents).ok_or(Refusal::TooLittle)?;
        cx.emit(Movement::Sent { cents, balance: self.balance, to: to.clone() });
        if after_ms == 0 {
            self.pay(cx, to, cents).await;
        } else {
            // An alarm replaces one with the same name, so each has the number of its event.
            let name = format!("transfer {}", cx.last_event() + 1);
            cx.alarm(name, Duration::from_millis(after_ms)).pay(to, cents);
        }
        Ok(self.balance)
    }

    #[alarm]
    async fn pay(&mut self, cx: &mut Context<Self>, to: String, cents: u64) {
        let from = Some(cx.id().clone());
        cx.send::<Account>(to).deposit(cents, from, |sender| sender.refund(cents));
    }

    #[on_refusal]
    async fn refund(&mut self, cx: &mut Context<Self>, cents: u64, reason: Refusal) {
        self.balance = self.balance.strict_add(cents);
        cx.emit(Movement::Refunded { cents, balance: self.balance, reason });
    }

    /// Takes the money now, and returns the balance. It comes back if the provider declines to pay it out.
    pub async fn withdraw(&mut self, cx: &mut Context<Self>, cents: u64) -> Result<u64, Refusal> {
        self.balance = self.balance.checked_sub(cents).ok_or(Refusal::TooLittle)?;
        cx.emit(Movement::Withdrawn { cents, balance: self.balance });
        cx.job(format!("withdrawal {}", cx.last_event() + 1)).pay_out(cents, |account| account.paid_out(cents));
        Ok(self.balance)
    }

    #[job(timeout = "1m", attempts = 8)]
    async fn pay_out(job: Job<Self>, cents: u64) -> Outcome<(), Declined> {
        job.shared().pay(job.entity_id(), cents, job.id()).await
    }

    #[on_result]
    async fn paid_out(&mut self, cx: &mut Context<Self>, cents: u64, result: Result<(), JobError<Declined>>) {
        match result {
            Ok(()) => self.conclude(cx, cents, true),
            // The provider declines a key for good, so no other attempt was paid either.
            Err(error) if error.refusal().is_some() => self.conclude(cx, cents, false),
            Err(_) => {
                let key = cx.delivery_id().unwrap_or_default().to_owned();
                self.held.insert(key.clone(), cents);
                cx.emit(Movement::Held { cents, balance: self.balance, key });
            }
        }
    }

    /// Returns the cents of the withdrawals that wait for an operator, by their keys.
    #[idempotent]
    pub async fn held(&self) -> BTreeMap<String, u64> {
        self.held.clone()
    }

    /// Ends a held withdrawal, once an operator has asked the provider. Returns whether it was held.
    pub async fn resolve(&mut self, cx: &mut Context<Self>, key: String, was_paid: bool) -> bool {
        let Some(cents) = self.held.remove(&key) else { return false };
        self.conclude(cx, cents, was_paid);
        true
    }

    fn conclude(&mut self, cx: &mut Context<Self>, cents: u64, was_paid: bool) {
        if was_paid {
            cx.emit(Movement::Paid { cents, balance: self.balance });
        } else {
            self.balance = self.balance.strict_add(cents);
            cx.emit(Movement::Declined { cents, balance: self.balance });
        }
    }
}
