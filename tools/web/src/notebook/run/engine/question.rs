//! Input requests from cells, such as `IO.gets`, and the viewers' replies.

use std::sync::{Arc, Weak};

use tokio::sync::oneshot;

use super::{Engine, Shared};
use crate::notebook::run::outline::CellId;
use crate::notebook::run::output::whole;
use crate::notebook::run::state::Question;

const MAX_PROMPT_BYTES: usize = 2000;

/// An input request and the channel for its reply.
pub(super) struct Asked {
    pub(super) question: Question,
    reply: oneshot::Sender<Option<String>>,
}

/// A guard that withdraws an input request when dropped.
struct RequestGuard {
    shared: Weak<Shared>,
    cell: CellId,
    number: u64,
}

impl Drop for RequestGuard {
    fn drop(&mut self) {
        let Some(shared) = self.shared.upgrade() else { return };
        let mut state = shared.lock();
        let Some(held) = state.cells.get_mut(&self.cell) else { return };
        let before = held.asked.len();
        held.asked.retain(|asked| asked.question.number != self.number);
        if held.asked.len() < before {
            state.touch(self.cell);
            shared.notify(state);
        }
    }
}

/// Prompts the viewers for a line. Returns `None` at the end of input or if the cell no longer exists. Dropping the
/// future withdraws the request.
pub(super) async fn request_input(shared: Weak<Shared>, cell: CellId, prompt: String) -> Option<String> {
    let (reply, receiver) = oneshot::channel();
    let _guard = {
        let shared = shared.upgrade()?;
        let mut state = shared.lock();
        let number = state.next();
        let question = Question { number, prompt: whole(&prompt, MAX_PROMPT_BYTES).to_owned() };
        state.cells.get_mut(&cell)?.asked.push(Asked { question, reply });
        state.touch(cell);
        shared.notify(state);
        RequestGuard { shared: Arc::downgrade(&shared), cell, number }
    };
    drop(shared);
    receiver.await.ok().flatten()
}

impl Engine {
    /// Replies to an input request with a line, or with end of input if `line` is `None`. The prompt and reply are
    /// echoed to the cell's output, as in a terminal. Returns `false` if the request is no longer pending.
    pub(crate) fn answer(&self, cell: CellId, number: u64, line: Option<&str>) -> bool {
        let mut state = self.shared.lock();
        let Some(held) = state.cells.get_mut(&cell) else { return false };
        let Some(at) = held.asked.iter().position(|asked| asked.question.number == number) else { return false };
        let Asked { question, reply } = held.asked.remove(at);
        state.print(cell, &format!("{}{}\n", question.prompt, line.unwrap_or("^D")));
        state.touch(cell);
        self.shared.notify(state);
        reply.send(line.map(|line| format!("{line}\n"))).is_ok()
    }
}
