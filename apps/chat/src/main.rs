//! A chat that runs on any number of nodes. Each room is an entity, which numbers and keeps its messages.
//!
//! ```sh
//! LIBCLUSTER_STRATEGY=gossip PORT=4001 chat --name chat1@127.0.0.1 --cookie secret
//! curl -d hello http://localhost:4001/rooms/lobby/messages
//! ```

mod database;
mod room;
mod web;

use std::net::{Ipv4Addr, TcpListener};

use beamline::entities::Leases;
use beamline::flags::{NodeFlags, TopologyFlags};
use beamline::prelude::*;
use beamline::presence::Presence;
use beamline::pubsub::PubSub;
use clap::Parser;

use crate::database::Database;
use crate::room::Room;

/// An example chat whose rooms move between its nodes
#[derive(Parser)]
#[command(version)]
struct Arguments {
    #[command(flatten)]
    node: NodeFlags,
    #[command(flatten)]
    topologies: TopologyFlags,
    /// The port of the web page and the API
    #[arg(long, env = "PORT", default_value_t = 4000)]
    http_port: u16,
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
    let arguments = Arguments::parse();
    article::log("info");
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, arguments.http_port))?;
    let url = arguments.database_url.as_deref().filter(|url| !url.is_empty());
    let leases =
        if arguments.kubernetes_leases { Some(Leases::kubernetes()) } else { url.map(Leases::postgres).transpose()? };
    let database = match url {
        Some(url) => Some(Database::open(url).await?),
        None => None,
    };

    let node = arguments.node.builder()?.start().await?;
    node.export(beamline::logs::module(&node));
    let _cluster = Cluster::builder(&node, arguments.topologies.read(&arguments.node)?).start().await?;
    let pubsub = PubSub::new(&node, "Chat.PubSub").await?;
    let presence = Presence::new(&pubsub, "Chat.Presence")?;

    let for_rooms = pubsub.clone();
    let mut rooms =
        node.entities("room", move |id, context| Room::load(id, context, database.clone(), for_rooms.clone()));
    if url.is_none() {
        // A room in memory must keep running, or its messages would be gone.
        rooms = rooms.hand_over(Room::into_messages).idle_timeout(Duration::MAX);
    }
    let rooms = rooms.leases(leases.map(|leases| leases.lease_time(arguments.lease_time))).start().await?;

    // A drain stops supervisors last, so the server answers until all rooms have moved.
    let server = web::server(listener, web::App { node: node.weak(), rooms, pubsub, presence });
    let supervisor = Supervisor::new(Strategy::OneForOne).child(server).start(&node).await?;
    node.drain_on_signal_or(Duration::from_secs(8), supervisor.stopped()).await;
    Ok(())
}
