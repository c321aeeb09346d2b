//! The handle for replying to a server call.

use std::marker::PhantomData;
use std::sync::Arc;

use beamline_term::{Pid, Term, atom};
use serde::Serialize;

use crate::error_chain::ErrorChain;
use crate::process::{ProcessState, Processes};

/// A handle for replying to a call. You can store it or move it to another task, and reply once.
pub struct Caller<R> {
    processes: Arc<Processes>,
    server: Arc<ProcessState>,
    from: Pid,
    tag: Term,
    reply: PhantomData<fn(R)>,
}

impl<R> std::fmt::Debug for Caller<R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Caller({:?})", self.from)
    }
}

impl<R> Caller<R> {
    pub(super) fn new(processes: &Arc<Processes>, server: &Arc<ProcessState>, from: Pid, tag: Term) -> Caller<R> {
        Caller { processes: Arc::clone(processes), server: Arc::clone(server), from, tag, reply: PhantomData }
    }

    pub(super) fn duplicate(&self) -> Caller<R> {
        Caller::new(&self.processes, &self.server, self.from.clone(), self.tag.clone())
    }

    /// Changes the type of the reply.
    pub(crate) fn cast<T>(self) -> Caller<T> {
        Caller { processes: self.processes, server: self.server, from: self.from, tag: self.tag, reply: PhantomData }
    }

    pub(super) fn reply_term(self, reply: &Term) {
        self.reply_encoded(&crate::process::encoded(reply));
    }

    pub(super) fn reply_encoded(self, reply: &[u8]) {
        self.processes.reply(&self.server, &self.from, &self.tag, reply);
    }

    /// Fails the call because its reply cannot be encoded. The caller sees an exit, which it cannot take for a reply.
    pub(super) fn fail(self, error: &beamline_term::serde::Error) {
        let message = ErrorChain(error).to_string();
        tracing::error!(pid = ?self.server.pid, "a call failed because its reply cannot be encoded: {message}");
        let reason = Term::from((atom("badarg"), message));
        if !self.processes.fail_call(&self.server, &self.from, &self.tag, &crate::process::encoded(&reason)) {
            self.reply_term(&(atom("EXIT"), reason).into());
        }
    }

    /// Returns the caller's pid.
    ///
    /// A call that is not made by a process carries a pid of the calling node that never exits, so monitoring it is not
    /// useful. See [`Server::called_by`](crate::Server::called_by).
    pub fn pid(&self) -> &Pid {
        &self.from
    }
}

impl<R: Serialize> Caller<R> {
    /// Sends the reply. It is discarded if the caller has stopped waiting.
    ///
    /// If the send queue to the caller's node is full, the reply is buffered. When too much is buffered, the server
    /// handles no further calls until it has been sent.
    ///
    /// # Errors
    /// Fails if the reply cannot be encoded as a term. The call then fails, and the server keeps running.
    pub fn reply(self, reply: &R) -> Result<(), beamline_term::serde::Error> {
        match encode(reply) {
            Ok(reply) => {
                self.reply_encoded(&reply);
                Ok(())
            }
            Err(error) => {
                self.fail(&error);
                Err(error)
            }
        }
    }
}

/// Encodes a reply as a term.
pub(super) fn encode(reply: &impl Serialize) -> Result<Vec<u8>, beamline_term::serde::Error> {
    let mut out = Vec::new();
    beamline_term::serde::write(reply, &mut out)?;
    Ok(out)
}
