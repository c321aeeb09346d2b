//! Records which checkout each copy of a program comes from, so that the others know it before they connect.
//!
//! A record is the file `~/.cache/beamline/copies-v1/EPMD_PORT-NAME`, with the node's port, a space and the checkout's path.
//! It outlives its node, and the next node of that name replaces it.

use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use beamline_node::epmd::Listed;

/// This program's checkout, and the records of the nodes of one epmd.
#[derive(Clone, Debug)]
pub(crate) struct Checkout {
    /// Empty for a program that runs outside any checkout.
    root: String,
    records: PathBuf,
    epmd_port: u16,
}

struct Record {
    port: u16,
    root: String,
}

impl Checkout {
    /// Returns `None` if there is no home directory for the records.
    pub(crate) fn find(epmd_port: u16) -> Option<Checkout> {
        let home = env::var_os("HOME").or(env::var_os("USERPROFILE")).filter(|home| !home.is_empty())?;
        // `cargo run` sets the variable. It comes first, because checkouts can share a target directory.
        let places =
            [env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from), env::current_exe().ok(), env::current_dir().ok()];
        let root = places.iter().flatten().find_map(|place| workspace_of(place)).unwrap_or_default();
        Some(Checkout { root, records: Path::new(&home).join(".cache/beamline/copies-v1"), epmd_port })
    }

    /// Records that a node which has just registered comes from this checkout.
    pub(crate) fn record(&self, name: &str, port: u16) -> io::Result<()> {
        fs::create_dir_all(&self.records)?;
        // A part of the path could be that of another checkout.
        let draft = self.file(name).with_extension("draft");
        fs::write(&draft, format!("{port} {}", self.root))?;
        fs::rename(draft, self.file(name))
    }

    pub(crate) fn contains(&self, node: &Listed) -> bool {
        self.root_of(node).as_ref() == Some(&self.root)
    }

    /// Returns whether a name was last used by another checkout that still runs. Its nodes may dial that name again.
    pub(crate) fn must_avoid(&self, name: &str, running: &[Listed]) -> bool {
        let Some(last) = self.read(name) else { return false };
        last.root != self.root && running.iter().any(|node| self.root_of(node).as_ref() == Some(&last.root))
    }

    /// Returns whether a copy from this checkout still has its port, although epmd does not list it.
    pub(crate) fn has_unlisted_copy(&self, running: &[Listed]) -> bool {
        let prefix = format!("{}-", self.epmd_port);
        for file in fs::read_dir(&self.records).into_iter().flatten().flatten() {
            let name = file.file_name();
            let Some(record) = name.to_str().and_then(|name| self.read(name.strip_prefix(&prefix)?)) else { continue };
            let is_unlisted = record.root == self.root && running.iter().all(|node| node.port != record.port);
            if is_unlisted && TcpListener::bind((Ipv4Addr::LOCALHOST, record.port)).is_err() {
                return true;
            }
        }
        false
    }

    /// A record with another port is that of an earlier node.
    fn root_of(&self, node: &Listed) -> Option<String> {
        let record = self.read(node.name.as_str())?;
        (record.port == node.port).then_some(record.root)
    }

    fn read(&self, name: &str) -> Option<Record> {
        let text = fs::read_to_string(self.file(name)).ok()?;
        let (port, root) = text.split_once(' ')?;
        Some(Record { port: port.parse().ok()?, root: root.to_owned() })
    }

    fn file(&self, name: &str) -> PathBuf {
        let name = name.replace(|character: char| !character.is_ascii_alphanumeric(), "_");
        self.records.join(format!("{}-{name}", self.epmd_port))
    }
}

/// Cargo keeps the lock file in the root of a workspace.
fn workspace_of(place: &Path) -> Option<String> {
    let place = place.canonicalize().ok()?;
    let folder_with = |file| place.ancestors().find(|folder| folder.join(file).exists());
    Some(folder_with("Cargo.lock").or_else(|| folder_with("Cargo.toml"))?.display().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_that_epmd_has_forgotten_counts_while_it_has_its_port() -> Result<(), Box<dyn std::error::Error>> {
        let records = env::temp_dir().join(format!("beamline-copies-{}", std::process::id()));
        let checkout = Checkout { root: "/shop".to_owned(), records: records.clone(), epmd_port: 1 };
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let port = listener.local_addr()?.port();
        checkout.record("shop2", port)?;
        assert!(checkout.has_unlisted_copy(&[]));
        assert!(!checkout.has_unlisted_copy(&[Listed { name: "shop2".parse()?, port }]));
        assert!(!Checkout { root: "/blog".to_owned(), ..checkout.clone() }.has_unlisted_copy(&[]));
        drop(listener);
        assert!(!checkout.has_unlisted_copy(&[]));
        Ok(fs::remove_dir_all(records)?)
    }
}
