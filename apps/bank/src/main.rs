//! A bank that runs on any number of nodes. Each account is a stored entity.

mod account;
mod interest;
mod provider;
#[cfg(test)]
mod tests;
mod web;
mod withdrawals;

use beamline::{App, prelude::*, stored::Store};

/// An example bank whose accounts survive crashes
#[derive(clap::Parser)]
#[command(version, after_help = "Withdrawals need the address of a payment provider in PAYOUT_URL.")]
struct Arguments {
    /// Keep the accounts at postgres://.. or sqlite:PATH [default: beamline.db, in development]
    #[arg(long, env = "DATABASE_URL", hide_env_values = true)]
    database_url: Option<String>,
    /// The longest time for which a node that has failed keeps its accounts
    #[arg(long, default_value = "10s", value_parser = humantime::parse_duration)]
    lease_time: Duration,
}

#[tokio::main]
async fn main() -> beamline::Result<()> {
    let (app, Arguments { database_url, lease_time }) = App::start_with().await?;
    let store = Store::from_url(&database_url.unwrap_or_default())?.lease_time(lease_time);
    let provider = provider::Provider::from_env()?;
    let accounts = app.host_with::<account::Account>(provider.clone()).store(store).start().await?;
    app.serve(interest::Interest.into()).await?;
    let routes = web::routes(accounts.clone()).merge(withdrawals::routes(accounts, &provider));
    Ok(app.http(routes).run().await?)
}
