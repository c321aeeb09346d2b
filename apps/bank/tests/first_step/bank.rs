//! The bank after the first page of the tutorial.

#[path = "../../src/interest.rs"]
mod interest;

use beamline::{App, prelude::*};
use interest::{Interest, InterestClient, Plan};

#[tokio::main]
async fn main() -> beamline::Result<()> {
    let app = App::start().await?;
    app.serve(Interest.into()).await?;

    let plan = Plan { cents: 1000, percent: 10, years: 2 };
    println!("{} cents", InterestClient::new(&app).forecast(plan).await?);
    Ok(app.run().await?)
}
