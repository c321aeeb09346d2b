//! The registered processes that peers expect on every node.
//!
//! Their mailboxes have room for the largest message that a connection accepts.

pub(crate) mod global;
mod global_group;
mod io;
mod io_lib;
#[cfg(test)]
mod log_capture;
mod logger;
pub(crate) mod mesh;
mod net_kernel;
pub(crate) mod pg;
mod restart;
mod rex;

use std::sync::Arc;

use beamline_term::Term;
use tokio::sync::watch;

use self::global::NameRegistry;
use self::pg::Scopes;
use self::restart::{Service, StopNode};
use crate::actor::Process;
use crate::call::Calls;
use crate::connection::Connection;
use crate::events::DownReason;

/// The running services of a node. Only those with shared state need a field.
pub(crate) struct Services {
    global: Arc<NameRegistry>,
    scopes: Arc<Scopes>,
    joined: watch::Receiver<bool>,
}

impl Services {
    /// Starts all services.
    pub(crate) fn start(calls: &Arc<Calls>, stop: StopNode) -> Services {
        // The group leader for our remote calls must keep its pid across restarts.
        let user = calls.processes().caller().clone();
        Service::new("user", |me| serve(me, io::handle)).with_pid(user).supervise(calls);
        Service::new("net_kernel", |me| serve(me, net_kernel::handle)).supervise(calls);
        Service::new("rex", rex::run).supervise(calls);
        Service::new("logger_proxy", |me| serve(me, logger::handle)).supervise(calls);
        let global = global::start(calls, &stop);
        let registry = Arc::clone(&global);
        let handle = move |me: &Process, message| global_group::handle(&registry, me, message);
        Service::new("global_group", move |me| serve(me, handle.clone())).supervise(calls);
        Services { global, scopes: Arc::new(Scopes::new(Arc::clone(calls))), joined: mesh::start(calls) }
    }

    pub(crate) fn global(&self) -> &Arc<NameRegistry> {
        &self.global
    }

    pub(crate) fn scopes(&self) -> &Arc<Scopes> {
        &self.scopes
    }

    /// Subscribes to whether this node is rust-only and has tried all nodes of a BEAM cluster.
    pub(crate) fn joined(&self) -> watch::Receiver<bool> {
        self.joined.clone()
    }

    /// Notifies the services of a new connection.
    pub(crate) fn node_up(&self, connection: &Connection) {
        if !connection.is_hidden() {
            self.global.node_up(&connection.peer.name);
        }
        self.scopes.node_up(&connection.peer.name, connection.is_hidden());
    }

    /// Notifies the services of a closed connection.
    pub(crate) fn node_down(&self, connection: &Connection, reason: &DownReason) {
        if !connection.is_hidden() {
            self.global.node_down(&connection.peer.name, *reason == DownReason::Disconnect);
        }
    }
}

/// Runs a service with a synchronous message handler. Messages that cannot be decoded are dropped.
async fn serve(mut me: Process, handle: impl Fn(&Process, Term)) {
    while let Some(message) = me.receive().await {
        if let Ok(term) = message.term() {
            handle(&me, term);
        }
    }
}
