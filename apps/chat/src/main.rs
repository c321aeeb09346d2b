//! A chat that runs on any number of nodes. Each room is an entity, which numbers and keeps its messages.

mod database;
mod room;
mod web;

use beamline::{App, entities::Leases, prelude::*, presence::Presence, pubsub::PubSub};

use crate::database::Database;
use crate::room::{Room, Shared};

/// An example chat whose rooms move between its nodes
#[derive(clap::Parser)]
#[command(version)]
struct Arguments {
    /// Keep messages and leases in this PostgreSQL database [default: rooms live in memory]
    #[arg(long, env = "DATABASE_URL", hide_env_values = true)]
    database_url: Option<String>,
    /// Take leases from the Kubernetes API instead
    #[arg(long)]
    kubernetes_leases: bool,
    /// How long the rooms of a crashed node stay unavailable, if there are leases
    #[arg(long, default_value = "10s", value_parser = humantime::parse_duration)]
    lease_time: Duration,
}

#[tokio::main]
async fn main() -> beamline::Result<()> {
    let (app, Arguments { database_url, kubernetes_leases, lease_time }) = App::start_with().await?;
    let url = database_url.as_deref().filter(|url| !url.is_empty());
    let leases = if kubernetes_leases { Some(Leases::kubernetes()) } else { url.map(Leases::postgres).transpose()? };
    let database = if let Some(url) = url { Some(Database::open(url).await?) } else { None };
    let pubsub = PubSub::new(&app, "Chat.PubSub").await?;
    let presence = Presence::new(&pubsub, "Chat.Presence")?;

    let mut rooms = app.host_with::<Room>(Shared { database, pubsub: pubsub.clone() });
    if url.is_none() {
        // Even with leases from Kubernetes, a room has nowhere to load its messages from.
        rooms = rooms.hand_over();
    }
    let rooms = rooms.leases(leases.map(|leases| leases.lease_time(lease_time))).start().await?;
    let routes = web::routes(web::Chat { node: app.weak(), rooms, pubsub, presence });
    Ok(app.http(routes).run().await?)
}
