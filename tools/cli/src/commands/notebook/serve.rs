//! Serves notebooks to a browser.

use std::io;
use std::path::{Path, PathBuf};

use beamline_web::Web;
use beamline_web::livemd::Notebook;

use super::arguments::{NotebookRuntime, ServeArguments, attached_node, folder_of};
use crate::client::start_client;
use crate::error::CliError;
use crate::exit::Exit;
use crate::new_file;
use crate::reach;
use crate::site::SiteServer;
use crate::targets::resolve_targets;

/// The error returned when a notebook path cannot be opened.
#[derive(Debug, thiserror::Error)]
enum PathError {
    #[error("{} does not exist; to create a notebook, run: beamline notebook @new", .0.display())]
    Missing(PathBuf),
    #[error("{} is not a notebook; expected a .livemd file", .0.display())]
    NotANotebook(PathBuf),
    #[error("cannot {action} {}", path.display())]
    Io { action: &'static str, path: PathBuf, source: io::Error },
}

/// Serves notebooks until Ctrl-C.
pub(super) async fn run(arguments: ServeArguments) -> Result<Exit, CliError> {
    let name = attached_node(arguments.runtime, arguments.node.as_deref(), &arguments.client.ports)?;
    let names = Vec::from_iter(name.map(str::to_owned));
    let server = SiteServer::new(&arguments.site).await?;
    let (folder, path) = resolve_path(&arguments.path).map_err(|error| CliError::caused_by(Exit::Usage, &error))?;
    arguments.client.enter().await?;
    reach::require_clear_target(name).await?;
    let found = resolve_targets(&names, &arguments.client.ports, "notebook").await;
    let (targets, offered) = match (names.is_empty(), found) {
        (false, Ok(targets)) => (targets.clone(), targets),
        (false, Err(error)) => return Err(error.into()),
        // No node was given. Offer the local nodes in the browser, but do not require any to be reachable.
        (true, found) => (Vec::new(), found.unwrap_or_default()),
    };
    let node = start_client(arguments.client, &targets, "notebook").await?;
    let web = offered.into_iter().fold(Web::new(&node), Web::target);
    let web = web.notebooks(&folder, &path);
    let mut web = web.map_err(|source| CliError::config(PathError::Io { action: "read", path: folder, source }))?;
    if let Some(target) = targets.into_iter().next() {
        reach::connect_to_peers(&node, &target, reach::PEER_WAIT).await;
        web = web.runtime(target);
    } else if arguments.runtime == NotebookRuntime::Standalone && !arguments.site.readonly {
        web = web.standalone_runtime();
    }
    let served = server.serve(web, "notebook").await;
    node.stop().await;
    served
}

/// Returns the folder to serve and the name of the file to open first, which is empty for a folder.
fn resolve_path(path: &str) -> Result<(PathBuf, String), PathError> {
    let given = PathBuf::from(path);
    let given = if path == "@new" { create(Path::new("."))? } else { given };
    if given.is_dir() {
        return Ok((given, String::new()));
    }
    if !given.is_file() {
        return Err(PathError::Missing(given));
    }
    let name = given.file_name().and_then(|name| name.to_str()).filter(|name| name.ends_with(".livemd"));
    let Some(name) = name.map(str::to_owned) else { return Err(PathError::NotANotebook(given)) };
    Ok((folder_of(&given).to_owned(), name))
}

/// Creates a notebook in `folder` with the first unused name.
fn create(folder: &Path) -> Result<PathBuf, PathError> {
    let names = (1..).map(|number| match number {
        1 => folder.join("notebook.livemd"),
        _ => folder.join(format!("notebook-{number}.livemd")),
    });
    for path in names {
        let failed = |source| PathError::Io { action: "create", path: path.clone(), source };
        match new_file::create(&path, &Notebook::new("New notebook").write()) {
            Ok(()) => return Ok(path),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(source) => return Err(failed(source)),
        }
    }
    Err(PathError::Missing(folder.to_owned()))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn resolves_path_to_folder_and_file() {
        let folder = tempfile::tempdir().expect("create a temporary folder");
        let file = create(folder.path()).expect("create the first notebook");
        let second = create(folder.path()).expect("create the second notebook");
        assert_ne!(file, second);
        let (opened, path) = resolve_path(file.to_str().expect("path is UTF-8")).expect("path exists");
        assert_eq!((opened.as_path(), path.as_str()), (folder.path(), "notebook.livemd"));
        let (opened, path) = resolve_path(folder.path().to_str().expect("path is UTF-8")).expect("path exists");
        assert_eq!((opened.as_path(), path.as_str()), (folder.path(), ""));
        assert_matches!(resolve_path("missing.livemd"), Err(PathError::Missing(_)));
        let other = folder.path().join("a.txt");
        std::fs::write(&other, "").expect("write the file");
        assert_matches!(resolve_path(other.to_str().expect("path is UTF-8")), Err(PathError::NotANotebook(_)));
    }
}
