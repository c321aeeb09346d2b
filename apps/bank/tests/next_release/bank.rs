//! A later release of the bank. It stores a field that the bank does not know, without raising the version, and has renamed a method.

#[path = "../../src/web.rs"]
mod web;

use std::collections::BTreeMap;

use beamline::{App, Context, prelude::*, stored::Store};
use serde_json::json;

use crate as account;

#[derive(Default, serde::Deserialize, serde::Serialize)]
struct Account {
    balance: u64,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    held: BTreeMap<String, u64>,
    /// The number of events that this release has emitted.
    #[serde(default)]
    audited: u64,
}

#[beamline::entity(kind = "account", stored)]
impl Account {
    pub async fn balance(&self) -> u64 {
        self.balance
    }

    pub async fn deposit(
        &mut self,
        cx: &mut Context<Self>,
        cents: u64,
        #[default] _from: Option<String>,
    ) -> Result<u64, Atom> {
        Ok(self.set_balance(cx, self.balance + cents))
    }

    pub async fn transfer(
        &mut self,
        cx: &mut Context<Self>,
        to: String,
        cents: u64,
        #[default] after_ms: u64,
    ) -> Result<u64, Atom> {
        let name = format!("transfer {}", cx.last_event() + 1);
        cx.alarm(name, Duration::from_millis(after_ms)).pay_out(to, cents);
        Ok(self.set_balance(cx, self.balance.checked_sub(cents).ok_or(atom("too_little"))?))
    }

    #[alarm]
    #[alias = "pay"]
    async fn pay_out(&mut self, cx: &mut Context<Self>, to: String, cents: u64) {
        cx.send::<Account>(to).deposit(cents, None, |sender| sender.refund(cents));
    }

    #[on_refusal]
    async fn refund(&mut self, cx: &mut Context<Self>, cents: u64, _: Atom) {
        self.set_balance(cx, self.balance + cents);
    }

    fn set_balance(&mut self, cx: &mut Context<Self>, balance: u64) -> u64 {
        self.balance = balance;
        self.audited += 1;
        cx.emit(json!({ "type": "audited", "balance": balance }));
        balance
    }
}

#[derive(clap::Parser)]
struct Arguments {
    #[arg(long)]
    lease_time: humantime::Duration,
}

#[tokio::main]
async fn main() -> beamline::Result<()> {
    let (app, Arguments { lease_time }) = App::start_with().await?;
    let accounts = app.host::<Account>().store(Store::from_env()?.lease_time(*lease_time)).start().await?;
    let routes = web::routes(accounts);
    Ok(app.http(routes).run().await?)
}
