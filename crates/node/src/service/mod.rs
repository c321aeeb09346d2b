//! The registered processes that peers expect on every node.

pub(crate) mod global;
mod global_group;
mod io;
mod io_lib;
#[cfg(test)]
mod log_capture;
mod logger;
mod net_kernel;
pub(crate) mod pg;
mod restart;
mod rex;
mod running;
pub(crate) mod spawn;

use std::sync::Arc;

use beamline_term::Term;

use self::restart::Service;
use crate::inner::Inner;
use crate::process::Process;

/// Starts all services.
pub(crate) fn start(node: &Arc<Inner>, inputs: global::Inputs) {
    let service = |name, run| Service { name, pid: None, run };
    // The group leader for our remote calls must keep its pid across restarts.
    let user = Service { pid: Some(node.caller.clone()), ..service("user", |me| Box::pin(serve(me, io::handle))) };
    user.supervise(node);
    service("net_kernel", |me| Box::pin(serve(me, net_kernel::handle))).supervise(node);
    service("rex", |me| Box::pin(rex::run(me))).supervise(node);
    service("logger_proxy", |me| Box::pin(serve(me, logger::handle))).supervise(node);
    global::start(node, inputs);
    service("global_group", |me| Box::pin(serve(me, global_group::handle))).supervise(node);
}

/// Runs a service with a synchronous message handler. Messages that cannot be decoded are dropped.
async fn serve(mut me: Process, handle: fn(&Process, Term)) {
    while let Some(message) = me.receive().await {
        if let Ok(term) = message.term() {
            handle(&me, term);
        }
    }
}
