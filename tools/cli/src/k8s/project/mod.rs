//! Finds the settings that are built into an image, in the Mix project that contains the manifests or in `--config`.
//!
//! The project's code is only parsed, never run.

mod elixir;
mod libcluster;
mod release;

use std::path::{Path, PathBuf};

use super::discovery::Topology;
use super::source::{STDIN, Source, has_extension, list_folder};
use super::yaml::Yaml;
use release::Release;

const CONFIG_FILES: [&str; 4] = ["config/runtime.exs", "config/releases.exs", "config/prod.exs", "config/config.exs"];

/// The settings that nodes get from outside the manifests.
#[derive(Debug)]
pub(super) struct Project {
    pub(super) topologies: Vec<Topology>,
    /// Whether every node runs all of the topologies. Those in Elixir code can be alternatives.
    pub(super) is_authoritative: bool,
    pub(super) release: Release,
}

impl Project {
    /// Reads the settings for the manifests at a path. `config` is a TOML file, an Elixir file or a Mix project.
    pub(super) fn read(manifests: &Path, documents: &[Yaml], config: Option<&Path>) -> Result<Self, String> {
        let root = config.and_then(find_root).or_else(|| find_root(manifests));
        let release = Release::read(|file| {
            config_map_file(documents, file).or_else(|| Source::read(&root.as_ref()?.join(file)).ok())
        });
        let topologies = match config {
            None => config_map_file(documents, "config/runtime.exs")
                .and_then(|file| elixir::topologies(&file).ok().filter(|found| !found.is_empty()))
                .or_else(|| root.as_deref().map(find_topologies))
                .unwrap_or_default(),
            Some(path) if path.is_dir() => find_topologies(path),
            Some(path) if has_extension(path, &["ex", "exs"]) => elixir::topologies(&Source::read(path)?)?,
            Some(path) => return Ok(Self { topologies: Topology::from_toml(path)?, is_authoritative: true, release }),
        };
        Ok(Self { topologies, is_authoritative: false, release })
    }
}

/// Returns the replacement for a project file, if exactly one ConfigMap has one.
fn config_map_file(documents: &[Yaml], path: &str) -> Option<Source> {
    let name = path.trim_end_matches(".eex").rsplit('/').next()?;
    let data = documents.iter().filter(|document| document.kind() == "ConfigMap").filter_map(|map| map.get("data"));
    let mut entries = data.flat_map(Yaml::entries).filter(|(key, _)| *key == name);
    let (_, entry) = entries.next()?;
    Source::embedded(entry).filter(|_| entries.next().is_none())
}

/// Returns the closest folder with a `mix.exs`, without leaving the Git repository.
fn find_root(start: &Path) -> Option<PathBuf> {
    let current = Path::new(".").canonicalize().ok()?;
    let start = if start == Path::new(STDIN) { current.clone() } else { start.canonicalize().ok()? };
    let is_project = |folder: &Path| folder.join("mix.exs").is_file();
    let root = start.ancestors().find(|folder| is_project(folder) || folder.join(".git").exists())?;
    is_project(root).then(|| root.strip_prefix(&current).unwrap_or(root).to_owned())
}

/// Searches the production configuration and the top two levels of `lib`, including those of umbrella applications.
fn find_topologies(root: &Path) -> Vec<Topology> {
    let list = |folder: &Path| list_folder(folder).unwrap_or_default();
    let mut files = Vec::new();
    for application in [root.to_owned()].into_iter().chain(list(&root.join("apps"))) {
        files.extend(CONFIG_FILES.map(|file| application.join(file)));
        for entry in list(&application.join("lib")) {
            files.extend(list(&entry));
            files.push(entry);
        }
    }
    files.retain(|file| has_extension(file, &["ex", "exs"]));
    let sources =
        files.iter().flat_map(|file| Source::read(file)).filter(|file| file.text.contains("Cluster.Strategy"));
    sources.flat_map(|source| elixir::topologies(&source).unwrap_or_default()).collect()
}
