//! The values that libcluster 3.6.1 accepts. With others, its strategy crashes or finds no nodes.
//!
//! Only a value whose type the code shows is judged.

use beamline_elixir::{Expr, Kind};

use super::elixir::environment_arguments;
use crate::k8s::discovery::Strategy;
use crate::k8s::finding::{Code, Finding};
use crate::k8s::source::Source;

/// What libcluster needs for a key.
enum Expected {
    Atom(&'static [&'static str]),
    Integer,
    Text,
    TextOrNil,
}

/// What the code shows about a value.
enum Actual<'e> {
    Atom(&'e str),
    Integer,
    Text,
    /// A float or a charlist.
    Other,
}

/// Returns a finding if libcluster does not accept the value.
pub(super) fn reject(strategy: Strategy, key: &str, value: &Expr, source: &Source) -> Option<Finding> {
    let fix = match (expected(strategy, key)?, actual(value)?) {
        (Expected::Atom(atoms), Actual::Atom(atom)) if atoms.contains(&atom) => return None,
        (Expected::Integer, Actual::Integer)
        | (Expected::Text | Expected::TextOrNil, Actual::Text)
        | (Expected::TextOrNil, Actual::Atom("nil")) => return None,
        (Expected::Atom(atoms), _) => format!("use one of the atoms :{}", atoms.join(", :")),
        (Expected::Integer, _) => "use an integer".to_owned(),
        (Expected::Text | Expected::TextOrNil, _) => "use a string in double quotes".to_owned(),
    };
    let written = source.text.get(value.span.start..value.span.end)?;
    let text = format!("libcluster does not accept {key}: {written}");
    Some(Finding::new(Code::Strategy, &source.location(value.span.start), text, fix))
}

fn expected(strategy: Strategy, key: &str) -> Option<Expected> {
    Some(match (strategy, key) {
        (Strategy::Kubernetes, "mode") => Expected::Atom(&["ip", "hostname", "dns"]),
        (Strategy::Kubernetes, "kubernetes_ip_lookup_mode") => {
            Expected::Atom(&["endpoints", "pods", "endpoint_slices"])
        }
        (Strategy::Kubernetes, "kubernetes_master") => Expected::Text,
        (Strategy::Kubernetes, "kubernetes_trusted_peer_cert_file") => Expected::TextOrNil,
        (Strategy::DnsCluster, "query" | "node_basename") => Expected::Text,
        (_, "polling_interval") => Expected::Integer,
        _ => return None,
    })
}

fn actual(value: &Expr) -> Option<Actual<'_>> {
    Some(match (&value.kind, environment_arguments(value)) {
        (Kind::Text(_), _) | (_, [_] | [_, Expr { kind: Kind::Text(_), .. }]) => Actual::Text,
        (Kind::Atom(atom), _) => Actual::Atom(atom.as_str()),
        (Kind::Integer(_), _) => Actual::Integer,
        (Kind::Float(_) | Kind::Charlist(_), _) => Actual::Other,
        _ => return None,
    })
}
