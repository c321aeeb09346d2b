//! The program that each machine runs: a node with discovery, a registry entry, a `pg` scope, a PubSub, a presence
//! and a service.

use std::net::Ipv4Addr;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use beamline_cluster::{Cluster, Topologies, Topology};
use beamline_groups::presence::Presence;
use beamline_groups::pubsub::PubSub;
use beamline_groups::registry::NodeRegistry;
use beamline_node::{DownReason, Epmd, Events, Limits, Module, Node, NodeEvent, Pg, Visibility, epmd};
use beamline_service::Client;
use beamline_term::{Pid, Term, atom};
use tokio::time::sleep;

use crate::ledger::Ledger;
use crate::network::multicast::SimulatedGossip;
use crate::network::{Host, Interface};
use crate::otp::OtpGlobal;
use crate::{entities, presence, service};

#[derive(Clone)]
pub(crate) struct AppConfig {
    pub(crate) global: GlobalMode,
    pub(crate) visibility: Visibility,
    pub(crate) discovery: Discovery,
    pub(crate) tick_time: Duration,
    pub(crate) limits: Limits,
    /// Whether the node is a replica and a client of the simulated service, and has a presence.
    pub(crate) has_service: bool,
    /// If this is set, the node hosts entities.
    pub(crate) entities: Option<entities::Shared>,
    /// The same, for a run of operations.
    pub(crate) operations: Option<entities::operations::Shared>,
    /// The same, for a run of deployments.
    pub(crate) rollouts: Option<entities::rollouts::Shared>,
    /// The same, for stored entities.
    pub(crate) stored: Option<entities::stored::Program>,
}

/// The implementation of `global` that a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GlobalMode {
    Beamline,
    Otp,
    /// `connect_all(false)`.
    Off,
}

#[derive(Clone, Debug)]
pub(crate) enum Discovery {
    Gossip,
    List(Vec<Host>),
    Custom(Topology),
}

pub(crate) struct App {
    pub(crate) host: Host,
    pub(crate) node: Node,
    pub(crate) pg: Pg,
    pub(crate) pubsub: PubSub,
    pub(crate) presence: Option<Presence>,
    pub(crate) service: Option<Client>,
    pub(crate) entities: Vec<entities::Kind>,
    pub(crate) ledger: Ledger,
    otp: Option<OtpGlobal>,
    pub(crate) cluster: Cluster,
}

impl App {
    pub(crate) async fn start(interface: Interface, config: AppConfig, ledger: Ledger) -> Arc<App> {
        let host = interface.host;
        let node = start_node(&interface, &config).await;
        let otp = (config.global == GlobalMode::Otp).then(|| OtpGlobal::start(&node));
        tokio::spawn(record_events(host, node.events(), ledger.clone()));
        // A run with entities drains its nodes, which would reject the entry.
        let has_plain_entities = config.entities.is_some() || config.operations.is_some() || config.rollouts.is_some();
        if !has_plain_entities && config.stored.is_none() {
            hold_registry_entry(host, &node, otp.clone(), ledger.clone());
        }
        let pg = node.pg("pg").expect("the scope's name is free");
        let pubsub = PubSub::new(&node, "Sim.PubSub").await.expect("the PubSub's name is free");
        let presence = config.has_service.then(|| presence::start(&pubsub));
        let service = if config.has_service { Some(service::start(&node, &ledger).await) } else { None };
        let entities = match &config.entities {
            Some(shared) => entities::start(&node, host, shared, &ledger).await,
            None => Vec::new(),
        };
        if let Some(shared) = &config.operations {
            entities::operations::start(&node, host, shared).await;
        }
        if let Some(shared) = &config.rollouts {
            entities::rollouts::start(&node, host, shared).await;
        }
        if let Some(program) = &config.stored {
            program.start(&node, host, &ledger).await;
        }
        let topology = match config.discovery {
            Discovery::Gossip => Topology::new("gossip", SimulatedGossip(interface)),
            Discovery::Custom(topology) => topology,
            Discovery::List(hosts) => {
                Topology::new("list", beamline_cluster::Epmd::new(hosts.into_iter().map(Host::node_name)))
            }
        };
        let cluster = Cluster::builder(&node, Topologies::from_iter([topology])).start().await;
        Arc::new(App {
            host,
            node,
            pg,
            pubsub,
            presence,
            service,
            entities,
            ledger,
            otp,
            cluster: cluster.expect("the topology is valid"),
        })
    }

    /// Stops the node without waiting for its cleanup.
    pub(crate) fn kill(&self) {
        let _ = pin!(self.node.clone().stop()).poll(&mut Context::from_waker(Waker::noop()));
    }

    /// Returns whether the node has finished a drain.
    pub(crate) fn has_stopped(&self) -> bool {
        pin!(self.node.stopped()).poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    pub(crate) async fn register(&self, name: Term, pid: &Pid) -> bool {
        match &self.otp {
            Some(otp) => otp.register(name, pid.clone()).await,
            None => self.node.global().register(name, pid).await.is_ok(),
        }
    }

    pub(crate) async fn unregister(&self, name: Term) {
        match &self.otp {
            Some(otp) => otp.unregister(name).await,
            None => self.node.global().unregister(name).await,
        }
    }

    pub(crate) fn names(&self) -> Vec<(Term, Pid)> {
        self.otp.as_ref().map_or_else(|| self.node.global().names(), OtpGlobal::names)
    }

    /// Holds a lock on all connected nodes for some time. Returns `false` if any of them rejects.
    pub(crate) async fn try_lock(&self, resource: Term, hold: Duration) -> bool {
        if let Some(otp) = &self.otp {
            return otp.try_trans(resource, hold).await;
        }
        let Ok(Some(lock)) = self.node.global().try_lock(resource, 0).await else { return false };
        sleep(hold).await;
        lock.release().await;
        true
    }
}

/// Starts the node. Like a service manager, it retries while epmd is down or still has the previous registration.
async fn start_node(interface: &Interface, config: &AppConfig) -> Node {
    loop {
        let echo = |value: u64, millis: u64| async move {
            if millis > 0 {
                sleep(Duration::from_millis(millis)).await;
            }
            Ok(value)
        };
        let builder = Node::builder(interface.host.node_name().as_str())
            .cookie("simulated")
            .transport(interface.clone())
            .epmd(Epmd::External((Ipv4Addr::LOCALHOST, epmd::DEFAULT_PORT).into()))
            .net_ticktime(config.tick_time)
            .limits(config.limits.clone())
            .visibility(config.visibility)
            .connect_all(config.global == GlobalMode::Beamline)
            .module(Module::new("sim").function("echo", echo));
        match builder.start().await {
            Ok(node) => return node,
            Err(_) => sleep(Duration::from_millis(200)).await,
        }
    }
}

/// Registers the node in NodeRegistry for as long as it runs.
fn hold_registry_entry(host: Host, node: &Node, otp: Option<OtpGlobal>, ledger: Ledger) {
    let registry = NodeRegistry::new(&node.weak());
    // The creation makes the name unique, so that nothing may take it away.
    let name = Term::from(format!("{host}_{}", node.creation().get()));
    let key = Term::from((atom("node_registry"), name.clone()));
    node.spawn(|me| async move {
        let operation = ledger.begin(host, "the registration of the node");
        let entry = match otp {
            Some(otp) => {
                assert!(otp.register(key.clone(), me.pid().clone()).await, "a unique name is free");
                None
            }
            None => Some(registry.register(name).await.expect("a unique name is free")),
        };
        let life = ledger.track(entry.as_ref().map_or(me.pid(), |entry| entry.pid()));
        life.update(|record| record.unique_name = Some(key));
        drop(operation);
        std::future::pending().await
    });
}

async fn record_events(host: Host, mut events: Events, ledger: Ledger) {
    while let Some(event) = events.next().await {
        if let NodeEvent::Down { node, reason, .. } = &event {
            ledger.record_disconnect(format!("{host} lost its connection to {node}: {reason}"));
        }
        match event {
            NodeEvent::Down { node, reason: reason @ (DownReason::Protocol(_) | DownReason::Flooded), .. } => {
                ledger.fail(format!("{host} dropped the well-behaved peer {node}: {reason}"));
            }
            NodeEvent::Up { node, .. } | NodeEvent::Down { node, .. } => {
                ledger.record_connection_change(host.node_name().to_atom(), node.to_atom());
            }
            _ => {}
        }
    }
}
