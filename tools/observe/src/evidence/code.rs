//! Tells an application's own modules from its libraries and from the platform, by what the node knows about its applications.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use beamline_scripts::{PacedScript, erlang};
use beamline_term::{Atom, Term};
use serde::Deserialize;
use tokio::sync::Mutex;

use super::names::{Frame, Function};
use super::{Activity, Source};

const TIMEOUT: Duration = Duration::from_secs(10);

/// A node that starts or is upgraded loads further applications.
const MAX_AGE: Duration = Duration::from_secs(60);

/// What OTP and Elixir come with. A release lists these like any other application.
const PLATFORM: [&str; 18] = [
    "compiler",
    "crypto",
    "eex",
    "elixir",
    "erts",
    "ex_unit",
    "iex",
    "inets",
    "kernel",
    "logger",
    "mix",
    "mnesia",
    "os_mon",
    "public_key",
    "runtime_tools",
    "sasl",
    "ssl",
    "stdlib",
];

/// One entry in the reply of `code.erl`.
#[derive(Deserialize)]
struct Application {
    name: Atom,
    /// A hash of its version.
    version: u64,
    /// Whether its description is only its name, which Mix writes for a project that is not published.
    is_undescribed: bool,
    has_start_module: bool,
    dependencies: Vec<Atom>,
    modules: Vec<Atom>,
}

enum Origin {
    Platform,
    /// The name of its application.
    Library(Atom),
}

/// The origin of each module that is not the application's own. A module outside all applications, as in a script, is its own.
#[derive(Default)]
pub(super) struct Code(HashMap<Atom, Origin>);

impl Code {
    /// The program is what nothing else depends on. Its other parts, as in an umbrella project, share its name or its version.
    fn of(applications: Vec<Application>) -> Code {
        let is_platform = |application: &Application| PLATFORM.contains(&application.name.as_str());
        let needed = BTreeSet::from_iter(applications.iter().flat_map(|it| &it.dependencies));
        let is_root = |it: &&Application| it.has_start_module && !needed.contains(&it.name) && !is_platform(it);
        let roots = Vec::from_iter(applications.iter().filter(is_root));
        let mut origins = HashMap::new();
        for application in &applications {
            if !is_platform(application) && roots.iter().any(|root| application.is_part_of(root)) {
                continue;
            }
            for module in &application.modules {
                let origin =
                    if is_platform(application) { Origin::Platform } else { Origin::Library(application.name.clone()) };
                origins.insert(module.clone(), origin);
            }
        }
        Code(origins)
    }

    /// Returns whether a frame or an initial call is in one of the application's own modules.
    pub(super) fn is_own(&self, frame: &Term) -> bool {
        module_of(frame).is_some_and(|module| !self.0.contains_key(module))
    }

    /// Converts `[{Module, Function, Arity, Location}]`, without the frames of the platform.
    pub(super) fn frames(&self, stack: &[Term]) -> Vec<Frame> {
        let mut frames = Vec::new();
        for frame in stack {
            let Some(module) = module_of(frame) else { continue };
            let library = match self.0.get(module) {
                Some(Origin::Platform) => continue,
                Some(Origin::Library(application)) => Some(library_title(module, application)),
                None => None,
            };
            frames.extend(Frame::parse(frame).map(|parsed| Frame { library, call: Function::parse(frame), ..parsed }));
        }
        frames
    }
}

impl Application {
    fn is_part_of(&self, root: &Application) -> bool {
        let family =
            |application: &Application| application.name.as_str().split('_').next().unwrap_or_default().to_owned();
        family(root).starts_with(&family(self))
            || (self.version == root.version && self.is_undescribed && root.is_undescribed)
    }
}

fn module_of(frame: &Term) -> Option<&Atom> {
    frame.as_tuple()?.first()?.as_atom()
}

/// Elixir's libraries are known by their namespace, and Erlang's by their application.
fn library_title(module: &Atom, application: &Atom) -> String {
    let namespace = module.as_str().strip_prefix("Elixir.").and_then(|name| name.split('.').next());
    crate::terms::truncate(namespace.unwrap_or(application.as_str()).to_owned(), crate::terms::MAX_TEXT_CHARS)
}

/// The latest reading of a node's code, with its time.
#[derive(Default)]
pub(super) struct CodeCache(Mutex<Option<(Arc<Code>, Duration)>>);

impl Source {
    /// Returns what is known about the node's code. If it cannot be read, all modules count as the application's own.
    pub(super) async fn code(&self) -> Arc<Code> {
        let mut cache = self.code.0.lock().await;
        if cache.as_ref().is_none_or(|(_, at)| self.now() >= *at + MAX_AGE) {
            let script = (&mut PacedScript::new(erlang::code), "the list of its applications");
            if let Ok((applications, _)) = self.run(script, Activity::Samples, Vec::new(), TIMEOUT).await {
                *cache = Some((Arc::new(Code::of(applications)), self.now()));
            }
        }
        cache.as_ref().map(|(code, _)| Arc::clone(code)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use beamline_term::atom;

    use super::*;

    /// Each application has one module of its own name. Only those with a version of 0 lack a description.
    fn own(applications: &[(&'static str, u64, bool, &[&'static str])]) -> Vec<&'static str> {
        let convert = |(name, version, has_start_module, dependencies): &(&'static str, u64, bool, &[&'static str])| {
            Application {
                name: atom(name),
                version: *version,
                is_undescribed: *version == 0,
                has_start_module: *has_start_module,
                dependencies: dependencies.iter().map(|name| atom(name)).collect(),
                modules: vec![atom(name)],
            }
        };
        let code = Code::of(applications.iter().map(convert).collect());
        applications.iter().map(|it| it.0).filter(|name| !code.0.contains_key(&atom(name))).collect()
    }

    #[test]
    fn dependencies_are_libraries_whatever_their_names() {
        let applications: &[(_, _, _, &[_])] = &[
            ("shop", 0, true, &["kernel", "acme_http"]),
            ("acme_http", 3, true, &["pool"]),
            ("pool", 4, false, &[]),
            ("recon", 5, false, &[]),
            ("sasl", 6, true, &["kernel"]),
            ("kernel", 7, true, &[]),
        ];
        assert_eq!(own(applications), ["shop"]);
    }

    #[test]
    fn parts_of_an_umbrella_and_a_server_under_its_plugins_are_own() {
        let umbrella: &[(_, _, _, &[_])] = &[
            ("shop_web", 0, true, &["shop", "billing", "ecto"]),
            ("shop", 1, true, &[]),
            ("billing", 0, false, &[]),
            ("ecto", 2, true, &[]),
        ];
        assert_eq!(own(umbrella), ["shop_web", "shop", "billing"]);
        let server: &[(_, _, _, &[_])] =
            &[("brokermq_admin", 1, true, &["broker", "ranch"]), ("broker", 1, true, &[]), ("ranch", 1, true, &[])];
        assert_eq!(own(server), ["brokermq_admin", "broker"]);
    }
}
