//! `send/2` and `Process.send/3` for Rust nodes, which export neither.

use beamline_elixir::{Call, Exception};
use beamline_node::{Destination, ErrorChain};
use beamline_proto::NodeName;
use beamline_term::{Atom, Term, atom};

use super::{CallScope, Dispatcher, to_exception};

/// Sends the message, and returns what the called function returns in Elixir.
pub(super) async fn send(dispatcher: &Dispatcher, call: &Call) -> Result<Term, Exception> {
    let [to, message, options @ ..] = call.arguments.as_slice() else { return Err(call.undefined()) };
    let invalid = || Exception::error("ArgumentError", format!("invalid destination: {to}"));
    let to = match to {
        Term::Atom(name) if is_registered(dispatcher, call, name).await? => {
            Term::from((name.clone(), dispatcher.target().to_atom()))
        }
        _ => to.clone(),
    };
    let (destination, node) = parse_destination(&to).ok_or_else(invalid)?;
    let own = dispatcher.node();
    let not_sent = |reason: String| Exception::error("RuntimeError", format!("cannot send to {to}: {reason}"));
    match dispatcher.scope() {
        // As in Erlang, sending to a dead or unreachable process does not fail.
        CallScope::Own => {
            if let Err(error) = own.send(destination, message).await {
                tracing::warn!("{}", ErrorChain(&error));
            }
        }
        // The target may reach a node that the tool cannot, so a failure is reported.
        CallScope::Other(_) => {
            own.send(destination, message).await.map_err(|error| not_sent(ErrorChain(&error).to_string()))?;
            // The reply shows that the message has arrived, so the tool can exit.
            own.ping(&node).await.map_err(|error| not_sent(ErrorChain(&error).to_string()))?;
        }
        CallScope::Guest(guest) if node != *guest && node != *own.name() => {
            return Err(not_sent(format!("a remote shell on {} cannot reach {node}; use your own node", own.name())));
        }
        // A message from this node itself would pass the access rules, for example as a call to `rex`.
        CallScope::Guest(guest) => {
            let name = (atom("erlang"), atom("send"));
            let sent = dispatcher.call_on(Some(guest), name, vec![to.clone(), message.clone()], None).await;
            sent.map_err(|error| to_exception(call, error))?;
        }
    }
    Ok(if options.is_empty() { message.clone() } else { Term::atom("ok") })
}

async fn is_registered(dispatcher: &Dispatcher, call: &Call, name: &Atom) -> Result<bool, Exception> {
    let pid = dispatcher.call_on(None, (atom("erlang"), atom("whereis")), vec![name.clone().into()], None).await;
    Ok(!pid.map_err(|error| to_exception(call, error))?.is_atom("undefined"))
}

/// Parses a pid, an alias or `{name, node}`, and also returns its node.
fn parse_destination(to: &Term) -> Option<(Destination, NodeName)> {
    Some(match (to, to.as_tuple()) {
        (Term::Pid(pid), _) => (pid.into(), NodeName::from_atom(pid.node()).ok()?),
        (Term::Reference(alias), _) => (alias.into(), NodeName::from_atom(alias.node()).ok()?),
        (_, Some([Term::Atom(name), Term::Atom(node)])) => {
            let node = NodeName::from_atom(node).ok()?;
            ((name.clone(), &node).into(), node)
        }
        _ => return None,
    })
}
