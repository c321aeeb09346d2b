//! Open notebooks. Each file has one session, shared by all its viewers, which holds the document, unsaved edits and
//! the engine. A session lasts until it is closed, even if it has no viewers.
//!
//! `library` controls which files can be opened, `file` reads and writes them, and `keep` handles autosave and external
//! changes. None of this depends on HTTP.

mod file;
mod keep;
mod library;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use beamline_livemd::{Id, Notebook, Output};
use beamline_node::Node;
use tokio::sync::watch;
use tokio::time::Instant;

use super::run::{CellState, Engine, Evaluation, Outcome, cell_id, kept, outline};
use file::{Read, Stamp};

pub(crate) use file::FileError;
pub(crate) use keep::Outside;
pub(crate) use library::{Library, Listing};

/// An open notebook.
pub(crate) struct Session {
    /// The `/`-separated path relative to the library.
    path: String,
    file: PathBuf,
    epoch: u32,
    state: Mutex<State>,
    /// Held while checking or writing the file, so that a save in progress is not mistaken for an external change.
    saving: tokio::sync::Mutex<()>,
    engine: Engine,
    /// Publishes the document's revision. Cell output has a separate revision in the engine.
    changes: watch::Sender<u64>,
}

struct State {
    notebook: Notebook,
    /// The file's contents at the last load or save.
    saved: String,
    is_unsaved: bool,
    /// The time of the oldest unsaved change.
    since: Option<Instant>,
    outside: Option<Outside>,
    /// The error from the last save, if it failed.
    trouble: Option<String>,
    changed: u64,
    /// The engine revision for which outputs were last scheduled to be saved.
    taken: u64,
    /// The file's stamp at the last check for external changes.
    looked: Option<Stamp>,
    /// Whether the session is closed and rejects edits.
    is_over: bool,
}

/// The reason an edit was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum EditError {
    /// The target of the edit does not exist.
    #[error("The cell or section no longer exists. Someone else deleted it.")]
    Gone,
    /// The edit is based on an outdated version of the cell.
    #[error("Someone else edited this cell. Their version was saved; yours was not.")]
    Written,
    /// The session was closed. Cell IDs are reassigned on reopening, so the edit could hit the wrong cell.
    #[error("The notebook was closed after this page was loaded.")]
    Over,
}

/// A copy of a session's state, for rendering.
pub(crate) struct Snapshot {
    pub(crate) notebook: Notebook,
    pub(crate) epoch: u32,
    pub(crate) number: u64,
    pub(crate) is_unsaved: bool,
    pub(crate) outside: Option<Outside>,
    pub(crate) trouble: Option<String>,
}

impl Session {
    fn new(node: &Node, path: String, file: PathBuf, read: Read) -> Arc<Session> {
        let notebook = Notebook::read(&read.text);
        let engine = Engine::new(node);
        let state = State {
            notebook,
            saved: read.text,
            is_unsaved: false,
            since: None,
            outside: None,
            trouble: None,
            changed: 1,
            taken: 0,
            looked: None,
            is_over: false,
        };
        let (epoch, saving, changes) = (rand::random(), tokio::sync::Mutex::default(), watch::Sender::new(1));
        let session = Session { path, file, epoch, state: Mutex::new(state), saving, engine, changes };
        session.prepare();
        let session = Arc::new(session);
        tokio::spawn(keep::keep(Arc::downgrade(&session)));
        session
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the file's path relative to the library.
    pub(crate) fn path(&self) -> &str {
        &self.path
    }

    /// Returns a random ID that differs each time the file is opened.
    pub(crate) fn epoch(&self) -> u32 {
        self.epoch
    }

    fn file(&self) -> &Path {
        &self.file
    }

    /// Returns the engine that runs the cells.
    pub(crate) fn engine(&self) -> &Engine {
        &self.engine
    }

    /// Returns a copy of the current state.
    pub(crate) fn snapshot(&self) -> Snapshot {
        let state = self.lock();
        Snapshot {
            notebook: state.notebook.clone(),
            epoch: self.epoch,
            number: state.changed,
            is_unsaved: state.is_unsaved,
            outside: state.outside.clone(),
            trouble: state.trouble.clone(),
        }
    }

    /// Returns the document's revision, which does not cover cell output.
    pub(crate) fn number(&self) -> u64 {
        self.lock().changed
    }

    /// Waits until the document or the engine has changed since the given revisions.
    pub(crate) async fn changed(&self, number: u64, engine: u64) {
        let mut changes = self.changes.subscribe();
        tokio::select! {
            // This cannot fail, because `self` keeps the sender alive.
            _ = changes.wait_for(|now| *now > number) => {}
            () = self.engine.changed(engine) => {}
        }
    }

    /// Applies `change`, which must leave the notebook untouched if it fails. The engine is updated before viewers are
    /// notified.
    pub(crate) fn edit<T>(&self, change: impl FnOnce(&mut Notebook) -> Result<T, EditError>) -> Result<T, EditError> {
        let mut state = self.lock();
        if state.is_over {
            return Err(EditError::Over);
        }
        let result = change(&mut state.notebook)?;
        state.is_unsaved = true;
        state.since.get_or_insert_with(Instant::now);
        self.engine.set_outline(&outline(&state.notebook));
        self.tell(state);
        Ok(result)
    }

    /// Returns whether all edits have been saved.
    fn is_saved(&self) -> bool {
        !self.lock().is_unsaved
    }

    /// Closes the session and notifies viewers. Returns `false` instead if closing would lose data.
    fn end(&self) -> bool {
        let mut state = self.lock();
        if state.is_unsaved || state.outside.is_some() {
            return false;
        }
        state.is_over = true;
        self.tell(state);
        true
    }

    fn is_over(&self) -> bool {
        self.lock().is_over
    }

    fn tell(&self, mut state: MutexGuard<'_, State>) {
        state.changed += 1;
        let number = state.changed;
        drop(state);
        self.changes.send_replace(number);
    }

    /// Passes the outline and the file's saved outputs to the engine.
    fn prepare(&self) {
        let state = self.lock();
        self.engine.set_outline(&outline(&state.notebook));
        for cell in state.notebook.cells().filter(|cell| !cell.outputs().is_empty()) {
            let texts: Vec<&str> =
                cell.outputs().iter().filter(|it| it.info().is_empty()).map(Output::as_str).collect();
            self.engine.restore(cell_id(cell.id()), Outcome::Value { text: texts.join("\n"), table: None });
        }
    }

    /// Copies the engine's outputs into the document so that they can be saved.
    fn take_outputs(&self, notebook: &mut Notebook) {
        for CellState { id, output, .. } in self.engine.since(0).cells {
            let Some(output) = output.filter(|output| output.evaluation != Evaluation(0)) else { continue };
            let Some(outputs) = kept(&output) else { continue };
            if let Some(cell) = u32::try_from(id.0).ok().and_then(|id| notebook.cell_mut(Id::from(id))) {
                cell.set_outputs(outputs);
            }
        }
    }
}
