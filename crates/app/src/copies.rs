//! Finds the copies of this program. Unlike `local_epmd`, it leaves other applications and other checkouts alone.
//!
//! A copy's name is a stem and a number. The stem is the program's name, as in `bank1`. `Beamline.Dev` in the Mix package
//! adds a hash of the checkout and its database, as in `bank_dev0a1b2c3d_1`.

use std::time::Duration;

use beamline_cluster::{Reports, Running, StartFailure, Strategy};
use beamline_node::epmd::{Client, EpmdError, Listed};
use beamline_node::{Node, NodeName};
use tracing::warn;

use crate::checkout::Checkout;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone, Debug)]
pub(crate) struct Copies {
    stem: String,
    /// Without it, all nodes with the stem are copies.
    checkout: Option<Checkout>,
}

impl Copies {
    /// Lets the other copies find a node, and returns its own strategy. Returns `None` unless it is named like a copy.
    pub(crate) fn announce(node: &Node, program: &str, checkout: Option<Checkout>) -> Option<Copies> {
        let name = node.name().alive();
        let dev = dev_stem(name);
        let is_reachable = node.name().host() == "127.0.0.1";
        let checkout = match (checkout, node.port()) {
            (Some(checkout), Some(port)) if is_reachable && (dev.is_some() || has_stem(name, program)) => {
                record(checkout, name, port)
            }
            _ => None,
        };
        match dev {
            Some(stem) => Some(Copies { stem: stem.to_owned(), checkout: None }),
            None => has_stem(name, program).then(|| Copies { stem: program.to_owned(), checkout }),
        }
    }

    async fn list(&self, epmd: &Client, host: &str) -> Result<Vec<NodeName>, EpmdError> {
        let running = epmd.names().await?;
        Ok(self.choose(&running).iter().filter_map(|name| format!("{name}@{host}").parse().ok()).collect())
    }

    fn choose<'a>(&self, running: &'a [Listed]) -> Vec<&'a str> {
        let mut copies = Vec::new();
        let mut dev_nodes = Vec::new();
        let dev_prefix = format!("{}_dev", self.stem);
        for node in running {
            let name = node.name.as_str();
            match &self.checkout {
                None if has_stem(name, &self.stem) => copies.push(name),
                Some(checkout) if has_stem(name, &self.stem) && checkout.contains(node) => copies.push(name),
                Some(checkout)
                    if name.starts_with(&dev_prefix) && dev_stem(name).is_some() && checkout.contains(node) =>
                {
                    dev_nodes.push(name);
                }
                _ => {}
            }
        }
        // Nodes with different stems have different databases, and would meet through this one.
        if dev_nodes.windows(2).all(|pair| dev_stem(pair[0]) == dev_stem(pair[1])) {
            copies.extend(dev_nodes);
        }
        copies
    }
}

impl Strategy for Copies {
    fn name(&self) -> &str {
        "Beamline.Copies"
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        let epmd = Client::local(reports.epmd_port());
        let host = reports.own_name().host().to_owned();
        let copies = self.clone();
        Ok(Box::pin(async move { reports.poll(POLL_INTERVAL, || copies.list(&epmd, &host)).await }))
    }

    fn prunes(&self) -> bool {
        false
    }
}

fn record(checkout: Checkout, name: &str, port: u16) -> Option<Checkout> {
    if let Err(error) = checkout.record(name, port) {
        warn!("cannot write to ~/.cache/beamline: {error}; copies of this program cannot tell their checkouts apart");
        return None;
    }
    Some(checkout)
}

fn has_stem(name: &str, stem: &str) -> bool {
    name.strip_prefix(stem).is_some_and(|number| number.parse::<u16>().is_ok())
}

/// Returns the stem of a name that `Beamline.Dev` has chosen.
pub(crate) fn dev_stem(name: &str) -> Option<&str> {
    let stem = name.trim_end_matches(|character: char| character.is_ascii_digit());
    let (_program, hash) = stem.strip_suffix('_')?.rsplit_once("_dev")?;
    (hash.len() == 8 && hash.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(stem)
}

pub(crate) fn program_name() -> String {
    let path = std::env::current_exe().unwrap_or_default();
    let name = path.file_stem().map_or("node".into(), |name| name.to_string_lossy());
    name.replace(|character: char| !character.is_ascii_alphanumeric(), "_")
}
