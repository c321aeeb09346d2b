//! The registered processes that peers expect on every node.
//!
//! Their mailboxes have room for the largest message that a connection accepts.

pub(crate) mod global;
mod global_group;
mod io;
mod io_lib;
pub(crate) mod io_protocol;
#[cfg(test)]
mod log_capture;
mod logger;
pub(crate) mod mesh;
mod net_kernel;
pub(crate) mod pg;
mod restart;
mod rex;

use std::sync::{Arc, Once};

use beamline_term::Term;
use tokio::sync::watch;

use self::global::NameRegistry;
use self::mesh::Introductions;
use self::pg::Scopes;
use self::restart::{Service, StopNode};
use crate::actor::Process;
use crate::call::Calls;
use crate::connection::Connection;
use crate::connection::events::DownReason;
use crate::settings::visibility::{Visibility, explain_default};

/// The running services of a node. Only those with shared state need a field.
pub(crate) struct Services {
    global: Arc<NameRegistry>,
    scopes: Arc<Scopes>,
    joined: watch::Receiver<bool>,
    visibility_notice: Once,
}

impl Services {
    /// Starts all services.
    pub(crate) fn start(calls: &Arc<Calls>, stop: StopNode) -> Services {
        // The group leader for our remote calls must keep its pid across restarts.
        let user = calls.processes().caller().clone();
        Service::new("user", io::run).with_pid(user).supervise(calls);
        let introductions = Arc::new(Introductions::default());
        let received = Arc::clone(&introductions);
        let handle = move |me: &Process, message| net_kernel::handle(&received, me, message);
        Service::new("net_kernel", move |me| serve(me, handle.clone())).supervise(calls);
        Service::new("rex", rex::run).supervise(calls);
        Service::new("logger_proxy", |me| serve(me, logger::handle)).supervise(calls);
        let global = global::start(calls, &stop);
        let registry = Arc::clone(&global);
        let handle = move |me: &Process, message| global_group::handle(&registry, me, message);
        Service::new("global_group", move |me| serve(me, handle.clone())).supervise(calls);
        Services {
            global,
            scopes: Arc::new(Scopes::new(Arc::clone(calls))),
            joined: mesh::start(calls, introductions),
            visibility_notice: Once::new(),
        }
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
        } else if self.is_visible_member(connection) {
            self.global.lock_peer_up(&connection.peer.name);
            if !self.global.context().settings().is_visibility_chosen {
                self.visibility_notice.call_once(|| explain_default(&connection.peer.name));
            }
        }
        self.scopes.node_up(connection);
    }

    /// Notifies the services of a closed connection.
    pub(crate) fn node_down(&self, connection: &Connection, reason: &DownReason) {
        if !connection.is_hidden() {
            self.global.node_down(&connection.peer.name, *reason == DownReason::Disconnect);
        } else if self.is_visible_member(connection) {
            self.global.lock_peer_down(&connection.peer.name);
        }
    }

    /// Returns whether this node is rust-only and the peer is visible.
    fn is_visible_member(&self, connection: &Connection) -> bool {
        connection.is_hidden_member() && self.global.context().settings().visibility == Visibility::RustOnly
    }
}

/// Runs a service with a synchronous message handler. Messages that cannot be decoded are dropped.
async fn serve(mut me: Process, mut handle: impl FnMut(&Process, Term)) {
    while let Some(message) = me.receive().await {
        if let Ok(term) = message.term() {
            handle(&me, term);
        }
    }
}
