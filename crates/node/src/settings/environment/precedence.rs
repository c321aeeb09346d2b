//! Resolves the settings of the command line and the environment, and names the sources that lose, so that a node can log them.
//!
//! Sources that agree are not reported. A report names flags, variables and files, but never a value, which may be secret.

use std::fmt;
use std::path::PathBuf;

use beamline_proto::{Cookie, NodeName};
use beamline_term::escape_controls;
use tracing::{info, warn};

use super::cookie::CookieSources;
use super::{Environment, ErlFlags};
use crate::settings::visibility::Visibility;

/// A setting that has no effect.
#[derive(Clone, Debug)]
pub struct IgnoredSetting {
    text: String,
    has_secret: bool,
}

impl IgnoredSetting {
    /// Describes a setting that loses to `winner`.
    pub fn new(setting: &str, winner: &str) -> IgnoredSetting {
        IgnoredSetting { text: format!("ignoring {setting}, because {winner} takes precedence"), has_secret: false }
    }

    /// Describes a cookie or another secret that loses. The node may then join the wrong cluster.
    pub fn secret(setting: &str, winner: &str) -> IgnoredSetting {
        IgnoredSetting { has_secret: true, ..IgnoredSetting::new(setting, winner) }
    }

    /// Describes a flag that `erl` ignores wherever it occurs more than once.
    pub(super) fn repeated(setting: &str) -> IgnoredSetting {
        let text = format!("ignoring {setting}, because it is set more than once (erl does the same)");
        IgnoredSetting { text, has_secret: false }
    }

    /// Returns whether a secret is ignored.
    pub fn has_secret(&self) -> bool {
        self.has_secret
    }

    /// Logs a warning for a secret, and otherwise a plain line.
    pub fn log(&self) {
        if self.has_secret {
            warn!("{self}");
        } else {
            info!("{self}");
        }
    }
}

impl fmt::Display for IgnoredSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&escape_controls(&self.text))
    }
}

/// The settings on a program's command line.
#[derive(Debug, Default)]
pub struct Given {
    /// The node's name, and its flag.
    pub name: Option<(&'static str, NodeName)>,
    /// `--cookie`.
    pub cookie: Option<Cookie>,
    /// `--cookie-file`.
    pub cookie_file: Option<PathBuf>,
    /// `--visibility`.
    pub visibility: Option<Visibility>,
    /// `--erl`, with `--hidden`.
    pub erl: ErlFlags,
    /// `--peer-port`.
    pub peer_port: Option<u16>,
    /// `--epmd-port`.
    pub epmd_port: Option<u16>,
}

/// The settings that take effect.
pub struct Resolved {
    /// The flags, with the visibility and the peers' port, but without the cookie.
    pub flags: ErlFlags,
    /// The cookie's sources, which have not been read yet.
    pub cookies: CookieSources,
    losers: Vec<IgnoredSetting>,
}

impl Given {
    /// Lists the cookie's sources. `variable` looks up an environment variable.
    pub fn cookies(&self, variable: impl Fn(&str) -> Option<String>) -> CookieSources {
        CookieSources::new(self.cookie.clone(), self.erl.cookie.clone(), self.cookie_file.as_deref(), variable)
    }

    /// Combines these settings with those of the environment, which `variable` must describe too.
    pub fn resolve(&self, environment: &Environment, variable: impl Fn(&str) -> Option<String>) -> Resolved {
        let mut losers = Vec::new();
        if let Some((flag, name)) = &self.name
            && let Some(source) = environment.name_source()
            && environment.node_name().ok().flatten().as_ref() != Some(name)
        {
            losers.push(IgnoredSetting::new(&format!("the name in {source}"), flag));
        }
        let visibility = self.resolve_visibility(environment, &mut losers);
        // The parser of the command line has already put the variable in place of a missing flag.
        let epmd_port = variable("ERL_EPMD_PORT").and_then(|port| port.trim().parse().ok());
        first_set([("--epmd-port", self.epmd_port), ("ERL_EPMD_PORT", epmd_port)], &mut losers);
        let peer_port = self.resolve_peer_port(environment, &mut losers);
        let mut replaced = Vec::new();
        let mut flags = self.erl.clone().merge(environment.flags().clone(), &mut replaced);
        flags.cookie = None;
        flags.visibility = visibility.map(|visibility| visibility.value);
        flags.erl_epmd_port = peer_port.as_ref().map(|port| port.value);
        if let Some(port) = peer_port
            && let Some(min) = flags.listen_min
            && !(min..=flags.listen_max.unwrap_or(min)).contains(&port.value)
        {
            losers.push(IgnoredSetting::new("the range of -kernel inet_dist_listen_min", &port.source));
        }
        let replaced = replaced.into_iter().filter_map(|spellings| environment.locate(spellings));
        losers.extend(replaced.map(|flag| IgnoredSetting::new(&flag, "--erl")));
        losers.extend_from_slice(&environment.losers);
        Resolved { flags, cookies: self.cookies(variable), losers }
    }

    fn resolve_visibility(
        &self,
        environment: &Environment,
        losers: &mut Vec<IgnoredSetting>,
    ) -> Option<Setting<Visibility>> {
        let hidden = |flags: &ErlFlags| flags.hidden.then_some(Visibility::Hidden);
        let in_environment = environment.locate(&["-hidden"]).unwrap_or_default();
        let candidates = [
            ("--visibility", self.visibility.or(self.erl.visibility)),
            ("-hidden on the command line", hidden(&self.erl)),
            ("BEAMLINE_VISIBILITY", environment.flags().visibility),
            (in_environment.as_str(), hidden(environment.flags())),
        ];
        first_set(candidates, losers)
    }

    fn resolve_peer_port(&self, environment: &Environment, losers: &mut Vec<IgnoredSetting>) -> Option<Setting<u16>> {
        let in_environment = match environment.source("-erl_epmd_port") {
            Some(variable @ "ERL_DIST_PORT") => variable.to_owned(),
            _ => environment.locate(&["-erl_epmd_port", "-kernel erl_epmd_node_listen_port"]).unwrap_or_default(),
        };
        let candidates = [
            ("--peer-port", self.peer_port),
            ("-erl_epmd_port in --erl", self.erl.erl_epmd_port),
            (in_environment.as_str(), environment.flags().erl_epmd_port),
        ];
        let port = first_set(candidates, losers)?;
        if environment.unused_dist_port.is_some_and(|unused| unused != port.value) {
            losers.push(IgnoredSetting::new("ERL_DIST_PORT", &port.source));
        }
        Some(port)
    }
}

impl Resolved {
    /// Logs each setting that loses to another one.
    pub fn log(&self) {
        for setting in self.ignored() {
            setting.log();
        }
    }

    fn ignored(&self) -> Vec<IgnoredSetting> {
        [self.cookies.losers(), self.losers.clone()].concat()
    }
}

/// A value, and the flag or variable that it comes from.
struct Setting<T> {
    value: T,
    source: String,
}

/// Returns the first candidate that is set, and adds the others that differ from it to `losers`.
pub fn first_value<T: PartialEq, const N: usize>(
    candidates: [(&str, Option<T>); N],
    losers: &mut Vec<IgnoredSetting>,
) -> Option<T> {
    first_set(candidates, losers).map(|setting| setting.value)
}

/// Like [`first_value`], with the source that wins.
fn first_set<T: PartialEq, const N: usize>(
    candidates: [(&str, Option<T>); N],
    losers: &mut Vec<IgnoredSetting>,
) -> Option<Setting<T>> {
    let mut set = candidates.into_iter().filter_map(|(source, value)| Some((source, value?)));
    let (source, value) = set.next()?;
    losers.extend(set.filter(|(_, other)| *other != value).map(|(loser, _)| IgnoredSetting::new(loser, source)));
    Some(Setting { value, source: source.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(given: &Given, variables: &[(&str, &str)]) -> Resolved {
        let variable = |name: &str| variables.iter().find(|(key, _)| *key == name).map(|(_, value)| value.to_string());
        let environment = Environment::from_variables(variable).unwrap();
        given.resolve(&environment, variable)
    }

    fn report(given: &Given, variables: &[(&str, &str)]) -> Vec<String> {
        resolve(given, variables).ignored().iter().map(|setting| setting.to_string()).collect()
    }

    fn lines<const N: usize>(pairs: [(&str, &str); N]) -> [String; N] {
        pairs.map(|(setting, winner)| format!("ignoring {setting}, because {winner} takes precedence"))
    }

    fn given() -> Given {
        Given {
            name: Some(("--name", "a@10.0.0.1".parse().unwrap())),
            cookie: Some("hush".into()),
            erl: "-hidden -kernel net_ticktime 15".parse().unwrap(),
            peer_port: Some(9000),
            epmd_port: Some(5000),
            ..Given::default()
        }
    }

    #[test]
    fn command_line_wins_over_the_environment() {
        let variables = [
            ("RELEASE_NODE", "b"),
            ("BEAMLINE_COOKIE", "hush1"),
            ("RELEASE_COOKIE", "hush2"),
            ("BEAMLINE_VISIBILITY", "rust-only"),
            ("ERL_EPMD_PORT", "5001"),
            ("ERL_DIST_PORT", "9001"),
            ("ERL_FLAGS", "-kernel net_ticktime 20 inet_dist_listen_min 9100"),
        ];
        let expected = lines([
            ("the cookie in BEAMLINE_COOKIE", "--cookie"),
            ("the cookie in RELEASE_COOKIE", "--cookie"),
            ("the name in RELEASE_NODE", "--name"),
            ("BEAMLINE_VISIBILITY", "-hidden on the command line"),
            ("ERL_EPMD_PORT", "--epmd-port"),
            ("ERL_DIST_PORT", "--peer-port"),
            ("the range of -kernel inet_dist_listen_min", "--peer-port"),
            ("-kernel net_ticktime in ERL_FLAGS", "--erl"),
        ]);
        assert_eq!(report(&given(), &variables), expected);
        let Resolved { flags, cookies, .. } = resolve(&given(), &variables);
        assert_eq!(cookies.read().unwrap(), "hush".into());
        assert_eq!(flags.visibility, Some(Visibility::Hidden));
        assert_eq!(flags.erl_epmd_port, Some(9000));
        assert_eq!(flags.net_ticktime, given().erl.net_ticktime);
    }

    #[test]
    fn variables_win_over_each_other() {
        let variables = [
            ("RELEASE_NODE", "b"),
            ("RELEASE_COOKIE", "hush1"),
            ("RELX_COOKIE", "hush2"),
            ("BEAMLINE_VISIBILITY", "visible"),
            ("ERL_EPMD_ADDRESS", "10.0.0.1"),
            ("ERL_AFLAGS", "-hidden -name c@h.example -kernel net_ticktime 10 -env ERL_EPMD_ADDRESS 10.0.0.2"),
            ("ERL_FLAGS", "-kernel net_ticktime 20"),
        ];
        let expected = lines([
            ("the cookie in RELX_COOKIE", "RELEASE_COOKIE"),
            ("-hidden in ERL_AFLAGS", "BEAMLINE_VISIBILITY"),
            ("the variable ERL_EPMD_ADDRESS", "-env ERL_EPMD_ADDRESS in ERL_AFLAGS"),
            ("-kernel net_ticktime in ERL_AFLAGS", "the one in ERL_FLAGS"),
            ("-name in ERL_AFLAGS", "-sname in RELEASE_NODE"),
        ]);
        assert_eq!(report(&Given::default(), &variables), expected);
        let twice = report(&Given::default(), &[("ERL_FLAGS", "-erl_epmd_port 1"), ("ERL_ZFLAGS", "-erl_epmd_port 1")]);
        assert_eq!(twice.iter().filter(|line| line.contains("is set more than once")).count(), 2, "{twice:?}");
    }

    #[test]
    fn sources_that_agree_are_not_reported() {
        let variables = [
            ("RELEASE_NODE", "a@10.0.0.1"),
            ("RELEASE_DISTRIBUTION", "name"),
            ("BEAMLINE_COOKIE", ""),
            ("RELEASE_COOKIE", "hush"),
            ("BEAMLINE_VISIBILITY", "hidden"),
            ("ERL_EPMD_PORT", "5000"),
            ("ERL_DIST_PORT", "9000"),
            ("ERL_AFLAGS", "-pa one -kernel net_ticktime 15 inet_dist_listen_min 9000"),
            ("ERL_FLAGS", "-pa two -kernel net_ticktime 15"),
        ];
        assert_eq!(report(&given(), &variables), [""; 0]);
        assert_eq!(report(&Given::default(), &variables), [""; 0]);
    }
}
