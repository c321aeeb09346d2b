//! The process behind `self()` at a prompt. As in IEx, its messages are kept until `flush()` prints them.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use beamline_node::{Message, Node};
use beamline_term::{Pid, Term};
use tokio::sync::oneshot;

/// Messages beyond these limits are counted and dropped.
const MAX_MESSAGES: usize = 1000;
const MAX_BYTES: usize = 8 << 20;

/// The mailbox of a prompt. Its process exits when this is dropped.
#[derive(Debug)]
pub(crate) struct Mailbox {
    pid: Pid,
    buffer: Arc<Mutex<Buffer>>,
    _open: oneshot::Sender<()>,
}

#[derive(Debug, Default)]
struct Buffer {
    messages: VecDeque<Message>,
    bytes: usize,
    dropped: usize,
}

impl Buffer {
    fn add(&mut self, message: Message) {
        if self.messages.len() >= MAX_MESSAGES || self.bytes + message.len() > MAX_BYTES {
            self.dropped += 1;
            return;
        }
        self.bytes += message.len();
        self.messages.push_back(message);
    }
}

impl Mailbox {
    pub(crate) fn start(node: &Node) -> Mailbox {
        let buffer = Arc::new(Mutex::new(Buffer::default()));
        let (open, mut closed) = oneshot::channel();
        let shared = Arc::clone(&buffer);
        let pid = node.spawn(move |mut me| async move {
            loop {
                tokio::select! {
                    message = me.receive() => match message {
                        Some(message) => shared.lock().unwrap_or_else(PoisonError::into_inner).add(message),
                        None => return,
                    },
                    _ = &mut closed => return,
                }
            }
        });
        Mailbox { pid, buffer, _open: open }
    }

    pub(crate) fn pid(&self) -> &Pid {
        &self.pid
    }

    /// Removes and returns the stored messages, with the number that were dropped.
    pub(crate) fn take(&self) -> (Vec<Term>, usize) {
        let buffer = std::mem::take(&mut *self.buffer.lock().unwrap_or_else(PoisonError::into_inner));
        // Messages that cannot be decoded are skipped.
        (buffer.messages.iter().filter_map(|message| message.term().ok()).collect(), buffer.dropped)
    }
}
