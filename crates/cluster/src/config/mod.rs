//! Loads topologies from `beamline.toml` or from environment variables.
//!
//! Strategy names and keys are the same as in libcluster 3.6.1. You can refer to a strategy by its Elixir module or by
//! its short name.
//!
//! ```toml
//! [topologies.lan]                      # any name; it appears in log lines
//! strategy = "Cluster.Strategy.Gossip"  # or "gossip"
//! config.multicast_if = "192.168.1.1"
//!
//! [topologies.fixed]
//! strategy = "epmd"
//! config.hosts = ["app_a@10.0.0.1", "app_b@10.0.0.2"]
//! prune = true                          # disconnect nodes that leave the list; default false
//! grace_period = 30000                  # ms before such a node is disconnected; default 10000
//! restart_delay = 30000                 # ms before connecting to a restarted node; the strategy sets the default
//! ```
//!
//! Each module under [`strategy`](crate::strategy) documents its strategy's keys. libcluster's `connect`, `disconnect`
//! and `list_nodes` are functions, so you provide them in Rust: see [`connector`](crate::connector). If a file is
//! invalid, its first 100 problems are reported together, with line numbers, and no topology starts.
//!
//! No built-in strategy prunes by default. A list says which nodes to dial, and can omit one that is still running.
//!
//! [`Topologies::from_env`] uses the first of these that is set and not empty:
//!
//! 1. `BEAMLINE_CONFIG`: the path of a configuration file
//! 2. `LIBCLUSTER_STRATEGY`: a strategy name, which selects a preset topology (see `docs/deploy/kubernetes.md`)
//! 3. `beamline.toml` in the working directory
//! 4. `DNS_CLUSTER_QUERY`: a Phoenix application's DNS query, which starts the [`dns_cluster`](crate::strategy)
//!    strategy
//!
//! When the cluster starts, it logs each of the others that is set too. That is a warning if a file with a secret loses.

mod sources;

use std::{ffi::OsString, path::Path, sync::Arc};

use beamline_util::limited_read;
use beamline_util::limited_read::MAX_SETTINGS_MIB;
use toml::de::{DeTable, DeValue};

use self::sources::Selection;
pub use crate::notice::{CONFIG_VARIABLE, QUERY_VARIABLE, STRATEGY_VARIABLE, StrategyNotice};
pub use crate::toml_file::{ConfigError, Problem};
use crate::{
    AuthenticatedGossip, DEFAULT_GRACE, Gossip, LocalEpmd, Topologies, Topology,
    notice::{DEFAULT_FILE, needs_feature},
    strategy::{BUILT_IN, BuiltIn},
    toml_file::{Section, SourceFile, closest_match},
};

/// A function that looks up an environment variable. An empty variable counts as unset.
type Variables<'v> = &'v dyn Fn(&str) -> Option<OsString>;

fn environment(name: &str) -> Option<OsString> {
    std::env::var_os(name).filter(|value| !value.is_empty())
}

/// Returns the preset topology for a strategy. Most presets match the applications in `docs/deploy/kubernetes.md`.
#[cfg_attr(not(feature = "dns"), expect(unused_variables))]
fn preset(short: &str, variables: Variables<'_>) -> Option<Topology> {
    match short {
        #[cfg(feature = "dns")]
        "dns_cluster" => dns_cluster(variables),
        "authenticated_gossip" => Some(Topology::new("authenticated_gossip", AuthenticatedGossip::default())),
        "gossip" => Some(Topology::new("gossip", Gossip::default())),
        "local_epmd" => Some(Topology::new("local_epmd", LocalEpmd::default())),
        #[cfg(feature = "kubernetes")]
        "kubernetes" => Some(Topology::new("k8s", crate::Kubernetes::preset())),
        #[cfg(feature = "dns")]
        "kubernetes.dns" => Some(Topology::new("k8s_dns", crate::KubernetesDns::new("cluster-app", "beam-cluster"))),
        #[cfg(feature = "postgres")]
        "postgres" => Some(Topology::new("postgres", crate::Postgres::default())),
        _ => None,
    }
}

/// Builds a topology from [`QUERY_VARIABLE`].
#[cfg(feature = "dns")]
fn dns_cluster(variables: Variables<'_>) -> Option<Topology> {
    let query = variables(QUERY_VARIABLE)?;
    Some(Topology::new("dns_cluster", crate::DnsCluster::from_variable(&query.to_string_lossy())?))
}

impl Topologies {
    /// Loads the topologies that the environment selects. See [`config`](self) for the order of precedence.
    ///
    /// This never fails. If the configuration file is invalid, the failure is stored in [`error`](Topologies::error)
    /// and returned when the cluster starts. A `LIBCLUSTER_STRATEGY` value that yields no topology sets a
    /// [`notice`](Topologies::notice).
    pub fn from_env() -> Self {
        Self::from_variables(&environment, Path::new(DEFAULT_FILE))
    }

    fn from_variables(variables: Variables<'_>, default_file: &Path) -> Self {
        Self::from_sources(None, variables, default_file)
    }

    fn from_sources(flag: Option<&Path>, variables: Variables<'_>, default_file: &Path) -> Self {
        let Some((source, ignored)) = sources::resolve(flag, variables, default_file) else { return Self::new() };
        let mut topologies = match source.value {
            Selection::File(path) => Self::from_file(path).unwrap_or_else(Self::with_error),
            Selection::Strategy(strategy) => Self::from_strategy_with(&strategy, variables),
            #[cfg(feature = "dns")]
            Selection::Query => dns_cluster(variables).into_iter().collect(),
            #[cfg(not(feature = "dns"))]
            Selection::Query => Self::with_notice(StrategyNotice::QueryNeedsFeature { feature: "dns" }),
        };
        topologies.ignored = ignored.into();
        topologies
    }

    /// Returns the preset topology for a `LIBCLUSTER_STRATEGY` value, for example one given on the command line.
    /// `epmd_port` is used by `local_epmd`.
    pub fn from_strategy(strategy: &str, epmd_port: Option<u16>) -> Self {
        let topologies = Self::from_strategy_with(strategy, &environment);
        match epmd_port {
            Some(port) => topologies.with_epmd_port(port),
            None => topologies,
        }
    }

    fn from_strategy_with(strategy: &str, variables: Variables<'_>) -> Self {
        let strategy = strategy.trim();
        let built_in = BuiltIn::named(strategy).map(|built_in| (built_in.short, built_in.read));
        match built_in {
            Some((_, Err(feature))) => {
                Self::with_notice(StrategyNotice::NeedsFeature { strategy: strategy.to_owned(), feature })
            }
            Some((short, Ok(_))) => match preset(short, variables) {
                Some(topology) => [topology].into_iter().collect(),
                None => Self::with_notice(StrategyNotice::NeedsKeys { strategy: strategy.to_owned() }),
            },
            None if strategy.is_empty() => Self::new(),
            None => Self::with_notice(StrategyNotice::Unknown { strategy: strategy.to_owned() }),
        }
    }

    /// Loads topologies from a configuration file.
    ///
    /// # Errors
    /// Fails if the file cannot be read or is invalid.
    pub fn from_file(path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        let path = path.as_ref();
        let text = limited_read::file(path, MAX_SETTINGS_MIB)
            .and_then(limited_read::utf8)
            .map_err(|source| ConfigError::Read { path: path.into(), source: Arc::new(source) })?;
        Self::from_toml(&text, &path.display().to_string())
    }

    /// Parses topologies from TOML text. `name` is the file name to show in errors.
    ///
    /// # Errors
    /// Fails if the text is not a valid configuration.
    ///
    /// ```
    /// use beamline::cluster::Topologies;
    ///
    /// let text = "[topologies.lan]\nstrategy = \"gossip\"\nconfig.prot = 45892\n";
    /// let error = Topologies::from_toml(text, "beamline.toml").unwrap_err();
    /// assert_eq!(error.to_string(), "beamline.toml:3:8: unknown key `prot`; did you mean `port`?");
    /// ```
    pub fn from_toml(text: &str, name: &str) -> Result<Self, ConfigError> {
        let source = SourceFile::new(text, name);
        let document = match DeTable::parse(text) {
            Ok(document) => document,
            Err(error) => {
                let at = error.span().map_or(0, |span| span.start);
                return Err(ConfigError::Wrong { problems: vec![source.problem(at, error.message())] });
            }
        };
        let mut root = Section::new(&source, document.get_ref(), 0);
        let mut list = Vec::new();
        if let Some(mut topologies) = root.section("topologies") {
            for name in topologies.keys() {
                if let Some(mut section) = topologies.section(&name) {
                    list.extend(read_topology(&name, &mut section));
                    section.finish();
                }
            }
        }
        root.finish();
        let problems = source.into_problems();
        match problems.is_empty() {
            true if list.is_empty() => Ok(Self::with_notice(StrategyNotice::NoTopologies { file: name.to_owned() })),
            true => Ok(list.into_iter().collect()),
            false => Err(ConfigError::Wrong { problems }),
        }
    }
}

/// Loads the file in `--config`, which takes precedence over the environment.
pub(crate) fn from_flag(file: &Path) -> Result<Topologies, ConfigError> {
    let topologies = Topologies::from_sources(Some(file), &environment, Path::new(DEFAULT_FILE));
    match topologies.error() {
        Some(error) => Err(error.clone()),
        None => Ok(topologies),
    }
}

fn read_topology(name: &str, section: &mut Section<'_>) -> Option<Topology> {
    for key in ["connect", "disconnect", "list_nodes"] {
        section.reject(key, "is a function and cannot be set in a file; implement `Connector` in Rust instead");
    }
    let prune = section.boolean("prune");
    let grace = section.milliseconds("grace_period").unwrap_or(DEFAULT_GRACE);
    let restart_delay = section.milliseconds("restart_delay");
    let expected = "a strategy name";
    let strategy = section.required("strategy", expected, |value| match value {
        DeValue::String(name) => Some(name.to_string()),
        _ => None,
    });
    let built_in = strategy.and_then(|strategy| {
        let found = BuiltIn::named(&strategy);
        if found.is_none() {
            report_unknown_strategy(section, &strategy);
        }
        found
    });
    let Some(built_in) = built_in else {
        // The keys cannot be checked without knowing the strategy.
        section.ignore("config");
        return None;
    };
    let read = match built_in.read {
        Ok(read) => read,
        Err(feature) => {
            section.invalid("strategy", &format!("{}: {}", built_in.module, needs_feature(feature)));
            section.ignore("config");
            return None;
        }
    };
    let mut config = section.section_or_empty("config");
    let strategy = read(&mut config);
    // libcluster only has this key for DNSPoll, and has it in `config`.
    if built_in.short != "dns_poll" {
        config.reject("prune", "belongs next to `strategy`, not in `config`");
    } else if let (Some(outer), Some(strategy)) = (prune, &strategy)
        && outer != strategy.prunes()
        && config.keys().iter().any(|key| key == "prune")
    {
        config.invalid("prune", "`prune` has another value next to `strategy`; remove one of the two");
    }
    config.finish();
    let mut topology = Topology::shared(name, strategy?).grace(grace);
    if let Some(delay) = restart_delay {
        topology = topology.restart_delay(delay);
    }
    Some(match prune {
        Some(prune) => topology.prune(prune),
        None => topology,
    })
}

/// Reports an unknown `strategy` value and suggests a similar name.
fn report_unknown_strategy(section: &Section<'_>, name: &str) {
    let all = BUILT_IN.iter().flat_map(|built_in| [built_in.short, built_in.module]);
    // The common prefix would make any two of libcluster's modules look alike.
    let short = |name: &str| name.trim_start_matches("Cluster.Strategy.").to_owned();
    let is_similar = |other: &&str| closest_match(&short(name), [&*short(other)].into_iter()).is_some();
    // Some packages do not put their module under libcluster's prefix.
    let same_word = BUILT_IN.iter().map(|built_in| built_in.short).find(|word| short(name).eq_ignore_ascii_case(word));
    let text = match same_word.or_else(|| closest_match(name, all).filter(is_similar)) {
        Some(suggestion) => format!("unknown strategy {name:?}; did you mean {suggestion:?}?"),
        None => {
            let all: Vec<_> = BuiltIn::available().collect();
            format!("unknown strategy {name:?}; use one of: {}", all.join(", "))
        }
    };
    section.invalid("strategy", &text);
}

#[cfg(test)]
mod tests;
