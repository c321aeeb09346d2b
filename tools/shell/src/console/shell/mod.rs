//! An interactive shell on the local node or a remote one.

mod editor;
mod engine;
mod keys;
mod mode;
mod screen;

use std::io::BufRead;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::remsh::{InputStatus, Prompt};
use beamline_node::{CallError, Node};
use beamline_proto::NodeName;
use nu_ansi_term::{Color, Style};
use tokio::runtime::Handle;
use tokio::sync::Mutex;

use crate::console::evaluator::Evaluated;
use crate::console::io_server::Device;
use crate::console::kind::Kind;
use crate::console::printable::printable;
use editor::{Entry, LineEditor, NumberedPrompt, coloured};
use engine::Engine;
use mode::TypeaheadMode;
use screen::Screen;

/// A builder for an interactive Elixir shell.
///
/// ```no_run
/// # async fn example(node: beamline::node::Node) -> Result<(), beamline::console::ShellError> {
/// beamline::console::Shell::new().run(&node).await?; // until Ctrl-D
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
#[must_use = "a shell does nothing until it is run"]
pub struct Shell {
    target: Option<NodeName>,
    history: Option<PathBuf>,
    timeout: Duration,
}

/// An error that ends a shell.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ShellError {
    /// The target node cannot be reached.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The target node stopped or the connection closed.
    #[error("the connection to {0} was lost")]
    Lost(NodeName),
    /// Terminal I/O failed.
    #[error("cannot use the terminal: {0}")]
    Terminal(std::io::Error),
}

impl Default for Shell {
    fn default() -> Shell {
        Shell { target: None, history: history_file(), timeout: Duration::from_secs(10) }
    }
}

/// Returns `$XDG_STATE_HOME/beamline/history`. The state folder defaults to `~/.local/state`.
fn history_file() -> Option<PathBuf> {
    let folder = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let state = folder("XDG_STATE_HOME").or_else(|| Some(folder("HOME")?.join(".local/state")));
    Some(state?.join("beamline/history"))
}

impl Shell {
    /// Creates a shell on the local node, with its history in `$XDG_STATE_HOME/beamline/history`.
    pub fn new() -> Shell {
        Shell::default()
    }

    /// Runs the shell on another node.
    pub fn at(mut self, target: NodeName) -> Shell {
        self.target = Some(target);
        self
    }

    /// Sets the history file. `None` disables saving the history.
    pub fn history(mut self, file: Option<PathBuf>) -> Shell {
        self.history = file;
        self
    }

    /// Sets how long to wait for the target node at startup. The default is 10 seconds.
    pub fn timeout(mut self, timeout: Duration) -> Shell {
        self.timeout = timeout;
        self
    }

    /// Runs the shell until Ctrl-D or the end of input. If stdin is not a terminal, expressions are read from it.
    ///
    /// # Errors
    /// Fails if the target node cannot be reached or the connection closes.
    pub async fn run(self, node: &Node) -> Result<(), ShellError> {
        let screen = Arc::new(Screen::new());
        let engine = Engine::start(node, self.target.as_ref(), &screen, self.timeout).await?;
        if screen.is_terminal() {
            screen.put(&banner(&engine));
        }
        let engine = Arc::new(Mutex::new(engine));
        let runtime = Handle::current();
        let (sender, receiver) = tokio::sync::oneshot::channel();
        // The editor blocks, so it runs on a dedicated thread.
        std::thread::spawn(move || {
            let session = Session { engine, screen, runtime };
            let _ = sender.send(if session.screen.can_edit() {
                session.run_with_editor(self.history)
            } else {
                session.run_plain()
            });
        });
        receiver.await.unwrap_or(Ok(()))
    }
}

fn banner(engine: &Engine) -> String {
    let version = env!("CARGO_PKG_VERSION");
    let description = match engine.kind() {
        Kind::Elixir(_) => "an Elixir node",
        Kind::Erlang => "an Erlang node; expressions run locally and call the node",
        Kind::Rust => "a Rust node",
    };
    format!(
        "Interactive Elixir on {}, {description} (Beamline {version}) - press Ctrl+D to exit (type h() ENTER for help)\n",
        engine.target()
    )
}

struct Session {
    engine: Arc<Mutex<Engine>>,
    screen: Arc<Screen>,
    runtime: Handle,
}

impl Session {
    fn prompt(&self) -> NumberedPrompt {
        let engine = self.engine.blocking_lock();
        NumberedPrompt { target: engine.target().to_string(), counter: engine.counter() }
    }

    fn run_with_editor(&self, history: Option<PathBuf>) -> Result<(), ShellError> {
        let folder = history_file().and_then(|file| Some(file.parent()?.to_owned()));
        let mut editor = LineEditor::new(&self.engine, &self.screen, &self.runtime, folder, history);
        let _mode = TypeaheadMode::enter();
        let mut exit_pending = false;
        loop {
            let prompt = self.prompt();
            let entry = self.screen.edit(|| {
                let entry = editor.read(&prompt);
                if matches!(entry, Ok(Entry::End) | Err(_)) || (exit_pending && matches!(entry, Ok(Entry::Interrupt))) {
                    self.screen.close();
                }
                entry
            });
            let entry = entry.map_err(ShellError::Terminal)?;
            match entry {
                Entry::End => return Ok(()),
                Entry::Interrupt if exit_pending => return Ok(()),
                Entry::Interrupt => self.screen.put("(press Ctrl+C again to exit)\n"),
                Entry::Text(ref text) => self.evaluate(text, Some(&mut editor))?,
                Entry::Cancelled => {}
            }
            exit_pending = matches!(entry, Entry::Interrupt);
        }
    }

    /// Reads expressions without a line editor, from a script or a dumb terminal.
    fn run_plain(&self) -> Result<(), ShellError> {
        let mut text = String::new();
        while !self.screen.is_closed() {
            if self.screen.is_terminal() {
                let prompt = self.prompt();
                self.screen.put(&if text.is_empty() { prompt.first() } else { prompt.continuation() });
            }
            let mut line = String::new();
            let length = std::io::stdin().lock().read_line(&mut line).map_err(ShellError::Terminal)?;
            text.push_str(&line);
            match Prompt::input_status(&text) {
                InputStatus::More if length > 0 => continue,
                InputStatus::Nothing if length == 0 => return Ok(()),
                _ => self.evaluate(&std::mem::take(&mut text), None)?,
            }
        }
        Ok(())
    }

    fn evaluate(&self, text: &str, editor: Option<&mut LineEditor>) -> Result<(), ShellError> {
        let evaluated = self.runtime.block_on(async {
            let mut engine = self.engine.lock().await;
            engine.evaluate(text.trim_end(), &self.screen, self.screen.interrupted()).await
        });
        match evaluated {
            Evaluated::Value { text, .. } if text.contains('\u{1b}') => self.screen.print(&format!("{text}\n")),
            Evaluated::Value { text, .. } if self.screen.colours() => {
                self.screen.put(&format!("{}\n", coloured(&printable(&text))));
            }
            Evaluated::Value { text, .. } => self.screen.put_styled(&printable(&text), Style::new().fg(Color::Yellow)),
            Evaluated::Failed { told: message, .. } => self.screen.put_error(&message),
            Evaluated::Ended(reason) => {
                let message = "** (EXIT) the evaluation was stopped (variables are unchanged)";
                self.screen.put_error(&format!("{message}: {reason}"));
            }
            Evaluated::Clear => {
                if let Some(editor) = editor {
                    editor.clear_screen();
                }
            }
            Evaluated::Silent => {}
            Evaluated::Lost => {
                let target = self.engine.blocking_lock().target().clone();
                return Err(ShellError::Lost(target));
            }
        }
        Ok(())
    }
}
