//! Assembles a node's parts, passes connection events to them, and stops them.

use std::sync::{Arc, Weak};

use arc_swap::ArcSwapOption;
use beamline_proto::control::Message;
use beamline_util::boxed;

use super::extensions::Extensions;
use super::{dispatch, renewal};
use crate::call::Calls;
use crate::connection::events::DownReason;
use crate::connection::{Connection, ConnectionHandler, Connections, Cookies, FrameCounts, ReadState};
use crate::context::NodeContext;
use crate::net::epmd::Registration;
use crate::process::Processes;
use crate::service::Services;
use crate::settings::tool_name;
use crate::shutdown::stopped::StopReason;

/// The owner of all parts of a node.
pub(super) struct RunningNode {
    calls: Arc<Calls>,
    services: Services,
    extensions: Extensions,
    registration: ArcSwapOption<Registration>,
}

/// Stops a node whose runtime drops its tasks. Nothing would answer its calls any longer, or time them out.
struct RuntimeGuard(Weak<RunningNode>);

impl Drop for RuntimeGuard {
    fn drop(&mut self) {
        if let Some(node) = self.0.upgrade().filter(|node| !node.calls.context().is_stopping()) {
            // The thread may be exiting, and a subscriber then panics for lack of its thread-local buffer.
            node.stop_unlogged(StopReason::Asked);
        }
    }
}

impl RunningNode {
    /// Creates the parts from the lowest layer up, and starts the services.
    pub(super) fn start(
        context: NodeContext,
        cookies: Cookies,
        registration: Option<Registration>,
    ) -> Arc<RunningNode> {
        Arc::new_cyclic(|this: &Weak<RunningNode>| {
            let connections = Arc::new(Connections::new(Arc::new(context), cookies, this.clone()));
            let processes = Arc::new(Processes::new(connections));
            let calls = Arc::new(Calls::new(processes));
            let guard = RuntimeGuard(Weak::clone(this));
            calls.context().spawn(async move {
                let _guard = guard;
                std::future::pending().await
            });
            let this = Weak::clone(this);
            let stop = move |reason| {
                if let Some(node) = this.upgrade() {
                    node.stop(reason);
                }
            };
            let services = Services::start(&calls, Arc::new(stop));
            let registration = ArcSwapOption::from_pointee(registration);
            RunningNode { calls, services, extensions: Extensions::new(), registration }
        })
    }

    pub(super) fn calls(&self) -> &Arc<Calls> {
        &self.calls
    }

    pub(super) fn services(&self) -> &Services {
        &self.services
    }

    pub(super) fn extensions(&self) -> &Extensions {
        &self.extensions
    }

    /// Stops the node. Only the first reason is kept.
    pub(super) fn stop(&self, reason: StopReason) {
        let name = self.calls.context().name();
        if self.stop_unlogged(reason) && !tool_name::is_pooled(name) {
            tracing::info!(node = %name, "node stopped");
        }
    }

    /// Like [`stop`](Self::stop), but logs nothing. Returns whether the node was still running.
    pub(super) fn stop_unlogged(&self, reason: StopReason) -> bool {
        let context = self.calls.context();
        let was_running = context.signal_stop(reason);
        self.calls.connections().abort_all();
        self.calls.processes().kill_all();
        // Take the guard first, so that a concurrent `stop` sees either the registration or this guard.
        let guard = context.release_guard();
        if let Some(registration) = self.registration.swap(None).and_then(Arc::into_inner) {
            context.runtime().spawn(boxed(async move {
                registration.unregister().await;
                drop(guard);
            }));
        }
        // Exported functions may hold references to the node.
        self.calls.functions().clear();
        self.extensions.clear();
        was_running
    }
}

impl ConnectionHandler for RunningNode {
    fn node_up(&self, connection: &Connection) {
        self.services.node_up(connection);
    }

    fn node_down(&self, connection: &Connection, reason: &DownReason) {
        self.services.node_down(connection, reason);
    }

    fn connection_lost(&self, connection: &Arc<Connection>) {
        self.calls.fail_for(connection);
        self.calls.processes().break_links(connection);
        if self.calls.context().host() == Some(&connection.peer.name) {
            self.stop(StopReason::HostLost);
        }
    }

    fn connection_aborted(&self, connection: &Arc<Connection>) {
        self.calls.fail_for(connection);
    }

    fn renew(&self, connection: &Arc<Connection>) {
        let calls = Arc::clone(&self.calls);
        let global = Arc::clone(self.services.global());
        self.calls.context().spawn(renewal::renew(calls, global, Arc::clone(connection)));
    }

    fn handle_frames(&self, connection: &Arc<Connection>, state: &mut ReadState) -> Result<FrameCounts, DownReason> {
        dispatch::handle_frames(&self.calls, connection, state)
    }

    fn has_room(&self, message: &Message) -> bool {
        dispatch::has_room(&self.calls, message)
    }
}
