//! The notebook folder. Files outside it are never accessible, whether through a path or a symlink.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use beamline_node::Node;
use beamline_proto::NodeName;
use beamline_util::lock;

use super::file::{self, FileError, MAX_NAME_BYTES};
use super::{Notebook, Session, UnsavedNotebook};

/// The maximum number of notebooks open at once.
const MAX_OPEN: usize = 64;
/// The maximum number of entries in a folder listing.
const MAX_LISTED: usize = 1000;

/// A folder of notebooks and its open sessions. Clones share the same state.
#[derive(Clone)]
pub(crate) struct Library(Arc<LibraryState>);

struct LibraryState {
    folder: PathBuf,
    runtime: Option<Runtime>,
    open: Mutex<BTreeMap<String, Arc<Session>>>,
}

/// The node that notebooks attach to when opened.
pub(crate) enum Runtime {
    /// A node that is already running.
    Attached(NodeName),
    /// A new Elixir process for each notebook.
    Standalone,
}

/// The contents of a folder.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub(crate) struct Listing {
    /// The folder's path within the library; empty for the library itself.
    pub(crate) folder: String,
    /// Subfolders first, then notebooks.
    pub(crate) entries: Vec<Entry>,
    /// The number of entries omitted because of the limit.
    pub(crate) left_out: usize,
}

/// A folder or a notebook.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
pub(crate) struct Entry {
    /// Declared first so that folders sort before notebooks.
    pub(crate) is_notebook: bool,
    pub(crate) name: String,
    pub(crate) path: String,
    /// Whether the notebook has an open session.
    pub(crate) is_open: bool,
}

impl Library {
    /// Creates a library for `folder`, which must be readable.
    pub(crate) fn new(folder: &Path) -> io::Result<Library> {
        let folder = folder.canonicalize()?;
        std::fs::read_dir(&folder)?;
        Ok(Library(Arc::new(LibraryState { folder, runtime: None, open: Mutex::default() })))
    }

    /// Sets the node that notebooks attach to when opened.
    pub(crate) fn attached_to(self, runtime: Option<Runtime>) -> Library {
        Library(Arc::new(LibraryState { folder: self.0.folder.clone(), runtime, open: Mutex::default() }))
    }

    fn sessions(&self) -> MutexGuard<'_, BTreeMap<String, Arc<Session>>> {
        lock(&self.0.open)
    }

    /// Returns the root folder.
    pub(crate) fn folder(&self) -> &Path {
        &self.0.folder
    }

    /// Lists a folder within the library.
    pub(crate) fn list(&self, folder: &str) -> Result<Listing, FileError> {
        let failed = |source| FileError::Io { operation: "list", path: folder.to_owned(), source };
        let resolved = self.resolve(folder)?;
        let mut entries = Vec::new();
        for entry in std::fs::read_dir(resolved).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let Ok(name) = entry.file_name().into_string() else { continue };
            let path = if folder.is_empty() { name.clone() } else { format!("{folder}/{name}") };
            let is_folder = std::fs::metadata(entry.path()).is_ok_and(|it| it.is_dir());
            let is_notebook = !is_folder && name.ends_with(".livemd");
            // Hide symlinks that point outside the library, because they cannot be opened.
            if !name.starts_with('.') && (is_folder || is_notebook) && self.resolve(&path).is_ok() {
                let is_open = self.sessions().contains_key(&path);
                entries.push(Entry { is_notebook, name, path, is_open });
            }
        }
        entries.sort();
        let left_out = entries.len().saturating_sub(MAX_LISTED);
        entries.truncate(MAX_LISTED);
        Ok(Listing { folder: folder.to_owned(), entries, left_out })
    }

    /// Resolves a relative path. Fails if it leads outside the library.
    fn resolve(&self, path: &str) -> Result<PathBuf, FileError> {
        let missing = || FileError::NotFound { path: path.to_owned() };
        let mut resolved = self.0.folder.clone();
        for part in path.split('/').filter(|_| !path.is_empty()) {
            if part.is_empty() || part.starts_with('.') || part.contains(['\\', '\0']) {
                return Err(missing());
            }
            resolved.push(part);
        }
        let resolved = resolved.canonicalize().map_err(|_| missing())?;
        if resolved.starts_with(&self.0.folder) { Ok(resolved) } else { Err(missing()) }
    }

    /// Returns the session for `path` if the notebook is open.
    pub(crate) fn session(&self, path: &str) -> Option<Arc<Session>> {
        self.sessions().get(path).cloned()
    }

    /// Opens a notebook, or returns its existing session.
    pub(crate) fn open(&self, node: &Node, path: &str) -> Result<Arc<Session>, FileError> {
        if let Some(session) = self.session(path) {
            return Ok(session);
        }
        let file = self.resolve(path)?;
        if !path.ends_with(".livemd") || !file.is_file() {
            return Err(FileError::NotFound { path: path.to_owned() });
        }
        let read = file::read(&file, path)?;
        let mut open = self.sessions();
        if open.len() >= MAX_OPEN {
            return Err(FileError::TooManyOpen { count: open.len() });
        }
        // Two paths to the same file must share a session, or they would overwrite each other.
        if let Some(same) = open.values().find(|session| session.file() == file) {
            return Ok(Arc::clone(same));
        }
        let session = open.entry(path.to_owned()).or_insert_with(|| {
            let session = Session::new(node, path.to_owned(), file, read);
            match &self.0.runtime {
                Some(Runtime::Attached(target)) => session.engine().attach(target, None),
                Some(Runtime::Standalone) => {
                    session.engine().attach_standalone(session.file().parent().unwrap_or(self.folder()));
                }
                None => {}
            }
            session
        });
        Ok(Arc::clone(session))
    }

    /// Creates a notebook and returns its path.
    pub(crate) fn create(&self, folder: &str, name: &str) -> Result<String, FileError> {
        let name = name.trim();
        let name = if name.ends_with(".livemd") { name.to_owned() } else { format!("{name}.livemd") };
        let title = name.strip_suffix(".livemd").unwrap_or(&name);
        let plain = |char: char| char.is_alphanumeric() || matches!(char, '-' | '_' | '.' | ' ');
        if title.is_empty()
            || name.len() > MAX_NAME_BYTES
            || name.starts_with(['.', ' ', '-'])
            || !name.chars().all(plain)
        {
            return Err(FileError::InvalidName { name });
        }
        let path = if folder.is_empty() { name.clone() } else { format!("{folder}/{name}") };
        let resolved = self.resolve(folder)?.join(&name);
        let failed = |source: io::Error| match source.kind() {
            io::ErrorKind::AlreadyExists => FileError::AlreadyExists { path: path.clone() },
            _ => FileError::Io { operation: "create", path: path.clone(), source },
        };
        let text = Notebook::new(&title.replace(['_', '-'], " ")).write();
        file::create(&resolved, &text).map_err(failed)?;
        Ok(path)
    }

    /// Closes a notebook, cancelling its cells and discarding its variables. Returns `false` and leaves it open if it
    /// has unsaved edits or the file was changed externally.
    pub(crate) fn close(&self, session: &Session) -> bool {
        let is_closed = session.close();
        // Do not remove by path, because the notebook might already have been reopened.
        self.sessions().retain(|_, open| !open.is_closed());
        is_closed
    }

    /// Saves all open notebooks at shutdown, and returns the ones that could not be saved.
    pub(crate) async fn save_all(&self) -> Vec<UnsavedNotebook> {
        let sessions: Vec<Arc<Session>> = self.sessions().values().cloned().collect();
        let mut unsaved = Vec::new();
        for session in sessions {
            unsaved.extend(session.save_or_keep_copy().await.err());
        }
        unsaved
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn library() -> (tempfile::TempDir, Library) {
        let folder = tempfile::tempdir().expect("a temporary folder");
        std::fs::create_dir_all(folder.path().join("in/sub")).expect("the folder is created");
        for file in ["in/a.livemd", "in/sub/b.livemd", "in/c.txt", "in/.hidden.livemd", "out.livemd"] {
            std::fs::write(folder.path().join(file), "# A\n").expect("the file is written");
        }
        let library = Library::new(&folder.path().join("in")).expect("the folder is readable");
        (folder, library)
    }

    #[test]
    fn lists_only_folders_and_notebooks() {
        let (_folder, library) = library();
        let names = |folder: &str| -> Vec<String> {
            library.list(folder).expect("the folder exists").entries.into_iter().map(|entry| entry.path).collect()
        };
        assert_eq!(names(""), ["sub", "a.livemd"]);
        assert_eq!(names("sub"), ["sub/b.livemd"]);
    }

    #[test]
    fn rejects_paths_outside_library() {
        let (folder, library) = library();
        #[cfg(unix)]
        for (link, target) in [("in/link.livemd", "../out.livemd"), ("in/up", "..")] {
            std::os::unix::fs::symlink(target, folder.path().join(link)).expect("the symlink is created");
        }
        assert_eq!(library.list("").expect("the folder exists").entries.len(), 2);
        for path in [
            "../out.livemd",
            "sub/../../out.livemd",
            "link.livemd",
            "up/out.livemd",
            "/etc/passwd",
            "sub//b.livemd",
            ".hidden.livemd",
            "./a.livemd",
            "..\\out.livemd",
            "a.livemd\0",
            "sub/..",
            "up",
        ] {
            assert_matches!(library.resolve(path), Err(FileError::NotFound { .. }), "{path:?}");
        }
        assert!(library.resolve("sub/b.livemd").is_ok());
        assert!(library.create("..", "x").is_err() && library.create("up", "x").is_err());
        drop(folder);
    }

    #[test]
    fn create_rejects_invalid_and_duplicate_names() {
        let (_folder, library) = library();
        assert_eq!(library.create("sub", "My work-1").expect("the notebook is created"), "sub/My work-1.livemd");
        assert_matches!(library.create("sub", "My work-1.livemd"), Err(FileError::AlreadyExists { .. }));
        for name in ["", ".livemd", "../x", "a/b", ".x", "a\0", "-x", "a\nb", &"x".repeat(300)] {
            assert_matches!(library.create("", name), Err(FileError::InvalidName { .. }), "{name:?}");
        }
    }
}
