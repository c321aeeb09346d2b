//! `net_kernel`: replies to `Node.ping` from peers.

use beamline_term::{Term, atom};

use crate::actor::Process;
use crate::request::Request;

pub(super) fn handle(me: &Process, message: Term) {
    let Ok(request) = Request::from_term(message) else { return };
    let reply: Term = match request.body.as_tuple() {
        Some([kind, _]) if kind.is_atom("is_auth") => atom("yes").into(),
        // This includes the legacy spawn calls, which spawn requests have replaced.
        _ => (atom("error"), atom("badarg")).into(),
    };
    me.processes().reply_from_service(me.state(), &request.from, &request.tag, reply);
}
