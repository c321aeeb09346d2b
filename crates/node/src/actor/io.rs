//! Printing through the group leader, using the Erlang I/O protocol.

use beamline_term::{Term, atom};

use super::Process;
use crate::process::Message;

impl Process {
    /// Prints a line through the group leader, like `IO.puts`. It appears on the console of the local or remote caller
    /// that started this process.
    ///
    /// ```
    /// # async fn example(mut me: beamline::node::Process) {
    /// if let Err(reason) = me.puts("hello").await {
    ///     eprintln!("cannot print: {reason}");
    /// }
    /// # }
    /// ```
    ///
    /// # Errors
    /// Returns the DOWN reason if the group leader has exited or is unreachable, or its reply if that is not `ok`.
    pub async fn puts(&mut self, line: &str) -> Result<(), Term> {
        let leader = self.group_leader();
        let mark = self.mark();
        let request = self.monitor(&leader);
        let chars = Term::from((atom("put_chars"), atom("unicode"), format!("{line}\n")));
        let message = Term::from((atom("io_request"), self.pid().clone(), request.clone(), chars));
        if self.send(&leader, &message).await.is_err() {
            self.demonitor_flush(&request).await;
            return Err(atom("noconnection").into());
        }
        let is_reply = |message: &Message| {
            let is_ours = |element: Option<&Term>| element.and_then(Term::as_reference) == Some(&request);
            match message.is_tagged("io_reply", 3) || message.is_tagged("DOWN", 5) {
                true => message.term().is_ok_and(|term| is_ours(term.as_tuple().and_then(|tuple| tuple.get(1)))),
                false => false,
            }
        };
        let Some(reply) = self.receive_since(mark, is_reply).await else { return Err(atom("terminated").into()) };
        if let Some(down) = reply.as_down() {
            return Err(down.reason);
        }
        self.demonitor_flush(&request).await;
        match reply.term().ok().as_ref().and_then(Term::as_tuple) {
            Some([_, _, result]) if result.is_atom("ok") => Ok(()),
            Some([_, _, result]) => Err(result.clone()),
            _ => Err(atom("badarg").into()),
        }
    }
}
