//! Runs the local process of a query whose result arrives in messages.

use std::time::Duration;

use beamline_node::Process;
use beamline_term::atom;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::client::NodeClient;
use crate::error::QueryError;

/// Runs `receive` in a new local process that traps exits, and returns its result.
///
/// The process is killed when it has finished, when `limit` has passed or when the future is dropped. `receive` must
/// link to the processes that it starts on the node, so that they exit too.
pub(crate) async fn run<T, F>(
    client: &NodeClient<'_>,
    question: &str,
    limit: Duration,
    receive: impl FnOnce(Process) -> F + Send + 'static,
) -> Result<T, QueryError>
where
    T: Send + 'static,
    F: Future<Output = Result<T, QueryError>> + Send + 'static,
{
    let (mut sender, result) = oneshot::channel();
    let node = client.node().weak();
    client.node().spawn(move |me| async move {
        me.trap_exit(true);
        let pid = me.pid().clone();
        tokio::select! {
            // The caller may have cancelled.
            result = receive(me) => drop(sender.send(result)),
            () = sender.closed() => {}
        }
        // A normal exit would not stop the linked processes.
        node.send_exit(&pid, atom("kill"));
    });
    let node = client.peer().clone();
    let question = question.to_owned();
    match timeout(limit, result).await {
        Ok(Ok(result)) => result,
        Ok(Err(_)) => Err(QueryError::Lost { node, question }),
        Err(_) => Err(QueryError::Late { node, question, after: limit }),
    }
}
