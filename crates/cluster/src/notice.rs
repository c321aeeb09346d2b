//! The environment variables that select discovery, and the warnings for a selection that cannot be used.

use std::{
    fmt,
    io::{self, Write},
};

use beamline_term::escape_controls;
use tracing::{Dispatch, dispatcher, subscriber::NoSubscriber};

/// The environment variable that selects a strategy.
pub const STRATEGY_VARIABLE: &str = "LIBCLUSTER_STRATEGY";

/// The environment variable that holds the path of the configuration file.
pub const CONFIG_VARIABLE: &str = "BEAMLINE_CONFIG";

/// The environment variable that holds the DNS query a Phoenix application uses to find its cluster.
pub const QUERY_VARIABLE: &str = "DNS_CLUSTER_QUERY";

/// The configuration file that is read by default, if it exists.
pub(crate) const DEFAULT_FILE: &str = "beamline.toml";

/// A warning that discovery was requested, through the environment or a file, but no topology could be set up.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum StrategyNotice {
    /// The strategy has required keys, which can only be set in a file.
    NeedsKeys {
        /// The requested strategy.
        strategy: String,
    },
    /// The program was built without this strategy.
    NeedsFeature {
        /// The requested strategy.
        strategy: String,
        /// The cargo feature that enables it.
        feature: &'static str,
    },
    /// No strategy has this name.
    Unknown {
        /// The requested strategy.
        strategy: String,
    },
    /// [`QUERY_VARIABLE`] is set, but the program was built without the `dns_cluster` strategy.
    QueryNeedsFeature {
        /// The cargo feature that enables the strategy.
        feature: &'static str,
    },
    /// The configuration file has no topologies.
    NoTopologies {
        /// The name of the file.
        file: String,
    },
}

impl fmt::Display for StrategyNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let problem = match self {
            Self::NeedsKeys { strategy } => {
                format!("{strategy}: this strategy needs a configuration; add it to {DEFAULT_FILE}")
            }
            Self::NeedsFeature { strategy, feature } => format!("{strategy}: {}", needs_feature(feature)),
            Self::Unknown { strategy } => format!("{strategy}: unknown strategy"),
            Self::QueryNeedsFeature { feature } => {
                return write!(f, "{QUERY_VARIABLE}: {} (running without discovery)", needs_feature(feature));
            }
            Self::NoTopologies { file } => {
                return write!(
                    f,
                    "{file} has no topologies, so discovery is off; add a table such as [topologies.lan]"
                );
            }
        };
        write!(
            f,
            "{STRATEGY_VARIABLE}={problem} (running without discovery, valid values: {})",
            PRESET_NAMES.join(", ")
        )
    }
}

/// The values of [`STRATEGY_VARIABLE`] that have a preset topology in this build.
pub(crate) const PRESET_NAMES: &[&str] = &[
    "authenticated_gossip",
    "gossip",
    "local_epmd",
    #[cfg(feature = "kubernetes")]
    "kubernetes",
    #[cfg(feature = "dns")]
    "kubernetes.dns",
    #[cfg(feature = "dns")]
    "dns_cluster",
    #[cfg(feature = "postgres")]
    "postgres",
];

/// Prints why discovery cannot work to standard error, if the program has no `tracing` subscriber to log it.
pub(crate) fn print_if_unlogged(problem: &str) {
    if dispatcher::get_default(Dispatch::is::<NoSubscriber>) {
        // Unlike `eprintln!`, this does not panic if standard error is closed.
        let _ = writeln!(io::stderr(), "beamline: {}", escape_controls(problem));
    }
}

pub(crate) fn needs_feature(feature: &str) -> String {
    format!("this strategy is not in this build; enable the cargo feature `{feature}`")
}
