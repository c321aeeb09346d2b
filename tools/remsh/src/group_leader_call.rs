//! Cancellable remote calls with a custom group leader.
//!
//! `Call::group_leader` also redirects output, but it does not know the remote pid, so the function keeps running after
//! the call is dropped. Here a local process spawns the remote one, and kills it if the user cancels.

use beamline_node::{AliasKind, CallError, Down, FunctionName, Node, Process, Spawned};
use beamline_proto::NodeName;
use beamline_term::{Pid, Reference, Term, atom};
use tokio::sync::oneshot;

/// Calls a function on `peer` like `:erpc.call` without a timeout, in a process whose group leader is `leader`.
/// Dropping the future kills that process.
///
/// # Errors
/// Fails for the same reasons as [`Node::call`].
pub async fn call_with_group_leader(
    node: &Node,
    peer: &NodeName,
    leader: &Pid,
    function: impl Into<FunctionName>,
    arguments: Vec<Term>,
) -> Result<Term, CallError> {
    let (sender, receiver) = oneshot::channel();
    let call = RemoteCall { peer: peer.clone(), leader: leader.clone(), function: function.into(), arguments };
    node.spawn(move |me| call.run(me, sender));
    receiver.await.map_err(|_| CallError::NodeDown { node: peer.clone() })?
}

struct RemoteCall {
    peer: NodeName,
    leader: Pid,
    function: FunctionName,
    arguments: Vec<Term>,
}

impl RemoteCall {
    async fn run(self, mut me: Process, mut sender: oneshot::Sender<Result<Term, CallError>>) {
        me.set_group_leader(&self.leader, &me.pid().clone());
        let alias = me.alias(AliasKind::Explicit);
        let FunctionName { module, function } = self.function;
        let list = (alias.clone(), module, function, Term::list(self.arguments));
        let result = match me.spawn_monitor_on(&self.peer, ("erpc", "execute_call"), list).await {
            Ok(Spawned { pid, monitor: Some(monitor), .. }) => tokio::select! {
                down = me.receive_down(&monitor) => parse_exit_reason(&self.peer, &alias, down),
                () = sender.closed() => {
                    me.send_exit(&pid, atom("kill"));
                    return;
                }
            },
            Ok(_) => Err(CallError::NodeDown { node: self.peer }),
            Err(error) => Err(error),
        };
        // The caller may have cancelled.
        let _ = sender.send(result);
    }
}

/// Extracts the result of the call from the exit reason of its process.
fn parse_exit_reason(peer: &NodeName, alias: &Reference, down: Option<Down>) -> Result<Term, CallError> {
    let node = peer.clone();
    let Some(down) = down.filter(|down| !down.reason.is_atom("noconnection")) else {
        return Err(CallError::NodeDown { node });
    };
    match down.reason.as_tuple() {
        Some([Term::Reference(to), kind, rest @ ..]) if to == alias => {
            match (kind.as_atom().map(|kind| kind.as_str()), rest) {
                (Some("return"), [value]) => Ok(value.clone()),
                (Some("throw"), [value]) => Err(CallError::Thrown { node, value: value.clone() }),
                (Some("error"), [reason, stack]) => {
                    Err(CallError::Raised { node, reason: reason.clone(), stack: stack.clone() })
                }
                (_, [reason, ..]) => Err(CallError::Exited { node, reason: reason.clone() }),
                _ => Err(CallError::Exited { node, reason: down.reason }),
            }
        }
        _ => Err(CallError::Exited { node, reason: down.reason }),
    }
}
