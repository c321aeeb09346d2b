//! Helpers that several crates share, and that know nothing about nodes.

#[cfg(feature = "account")]
pub mod account;
#[cfg(feature = "ansi")]
pub mod ansi;
pub mod backoff;
#[cfg(feature = "bare-key")]
pub mod bare_key;
pub mod cgroup;
pub mod duration;
mod error;
pub mod limited_read;
pub mod listener;
pub mod signal;
pub mod terminal;
#[cfg(feature = "text")]
pub mod text;
pub mod threads;
#[cfg(feature = "tls")]
pub mod tls;
pub mod warning_limit;

use std::fs::DirBuilder;
use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};

pub use error::{ExternalError, root_cause};

/// The limit for a file with certificates, a key or passwords.
#[cfg(feature = "tls")]
pub const MAX_FILE_SIZE: u64 = 4 << 20;

/// A boxed future for a public `async fn` whose future must stay `Sync`.
pub type SyncBoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + Sync + 'a>>;

/// Boxes a future that is about to be spawned. Tokio's task code is compiled for each type of future, and these share one.
pub fn boxed(task: impl Future<Output = ()> + Send + 'static) -> Pin<Box<dyn Future<Output = ()> + Send>> {
    Box::pin(task)
}

/// Returns an environment variable, unless it is empty.
///
/// A value that is not UTF-8 still counts as set, so that a broken credential fails instead of yielding to another source.
pub fn variable(name: &str) -> Option<String> {
    let value = std::env::var_os(name).filter(|value| !value.is_empty())?;
    Some(value.to_string_lossy().into_owned())
}

/// Locks a mutex, even if a thread has panicked while it held the lock.
///
/// Such a panic must not spread to every other user of the mutex. So only use this for data that is valid at each point
/// where its holder can panic.
#[inline]
pub fn lock<T: ?Sized>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Cuts a text after this many characters, and marks the cut.
pub fn shorten(text: &str, characters: usize) -> String {
    text.char_indices().nth(characters).map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}

/// Creates a folder and its missing parents, for the current user alone. An existing folder keeps its permissions.
pub fn create_private_folder(folder: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(folder)
}
