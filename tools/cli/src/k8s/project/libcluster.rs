//! The values that libcluster 3.6.1 accepts. With others, its strategy crashes or finds no nodes.
//!
//! Only a value whose type the code shows is judged.

use beamline_elixir::{Expr, Kind};

use super::elixir::environment_arguments;
use crate::k8s::discovery::{Strategy, Topology};
use crate::k8s::finding::{Code, Finding};
use crate::k8s::source::Source;

/// What decides which keys libcluster reads.
pub(super) struct Context {
    pub(super) strategy: Strategy,
    pub(super) is_authenticated: bool,
    pub(super) has_host_names: bool,
}

/// What libcluster needs for a key.
enum Expected {
    Atom(&'static [&'static str]),
    /// An integer of at least this value.
    Integer(u8),
    Text,
    TextOrNil,
    NotNil,
    /// `nil`, or a string that is not empty.
    Secret,
}

/// What the code shows about a value.
enum Actual<'e> {
    Atom(&'e str),
    /// The number is capped at 255.
    Natural(u8),
    Text,
    /// A negative number, a float or a charlist.
    Other,
}

/// Returns a finding if libcluster does not accept the value.
pub(super) fn reject(context: &Context, key: &str, value: &Expr, source: &Source) -> Option<Finding> {
    let mut written = source.text.get(value.span.start..value.span.end)?;
    let fix = match (expected(context, key)?, actual(value)?) {
        (Expected::Atom(atoms), Actual::Atom(atom)) if atoms.contains(&atom) => return None,
        (Expected::Integer(least), Actual::Natural(number)) if number >= least => return None,
        (Expected::Secret, Actual::Text) if written != "\"\"" => return None,
        (Expected::NotNil, Actual::Atom("nil")) => "give it a value".to_owned(),
        (Expected::Text | Expected::TextOrNil, Actual::Text)
        | (Expected::TextOrNil | Expected::Secret, Actual::Atom("nil"))
        | (Expected::NotNil, _) => return None,
        (Expected::Atom(atoms), _) => format!("use one of the atoms :{}", atoms.join(", :")),
        (Expected::Integer(least), _) => format!("use an integer of at least {least}"),
        (Expected::Text | Expected::TextOrNil, _) => "use a string in double quotes".to_owned(),
        (Expected::Secret, _) => {
            written = "(hidden)";
            "use a string in double quotes that is not empty".to_owned()
        }
    };
    let text = format!("libcluster does not accept {key}: {written}");
    Some(Finding::new(Code::Strategy, &source.location(value.span.start), text, fix))
}

/// Returns a finding for each key without which the strategy crashes. It is a warning, because `Config` can merge the key in
/// from another file.
pub(super) fn missing_keys(topology: &Topology) -> Vec<Finding> {
    let required: &[&str] = match topology.strategy {
        Strategy::Kubernetes => &["kubernetes_node_basename", "kubernetes_selector"],
        Strategy::Dns => &["application_name", "service"],
        Strategy::DnsSrv => &["application_name", "service", "namespace"],
        _ => &[],
    };
    let mut findings = Vec::new();
    for key in required.iter().filter(|key| !topology.options.contains_key(**key)) {
        let text = format!("libcluster's strategy does not start without {key}");
        let fix = "add it to the topology's config, unless another file does".to_owned();
        findings.push(Finding::new(Code::Strategy, &topology.location, text, fix).warning_if(true));
    }
    findings
}

fn expected(context: &Context, key: &str) -> Option<Expected> {
    Some(match (context.strategy, key) {
        (Strategy::Kubernetes, "mode") => Expected::Atom(&["ip", "hostname", "dns"]),
        (Strategy::Kubernetes, "kubernetes_ip_lookup_mode") => {
            Expected::Atom(&["endpoints", "pods", "endpoint_slices"])
        }
        (Strategy::Kubernetes, "kubernetes_master") => Expected::Text,
        (Strategy::Kubernetes, "kubernetes_trusted_peer_cert_file") => Expected::TextOrNil,
        (Strategy::DnsCluster, "query" | "node_basename") => Expected::Text,
        (Strategy::Kubernetes, "kubernetes_service_name") if context.has_host_names => Expected::Text,
        (Strategy::Kubernetes, "kubernetes_selector" | "kubernetes_node_basename")
        | (Strategy::Dns | Strategy::DnsSrv, "service" | "application_name") => Expected::NotNil,
        (Strategy::Gossip, "secret") if context.is_authenticated => Expected::Secret,
        (Strategy::Gossip, "max_clock_skew") if context.is_authenticated => Expected::Integer(1),
        (Strategy::Gossip, "max_new_node_names") if !context.is_authenticated => Expected::Integer(0),
        (Strategy::Gossip | Strategy::LocalEpmd, _) => return None,
        (_, "polling_interval") => Expected::Integer(0),
        _ => return None,
    })
}

fn actual(value: &Expr) -> Option<Actual<'_>> {
    Some(match (&value.kind, environment_arguments(value)) {
        (Kind::Text(_), _) | (_, [_] | [_, Expr { kind: Kind::Text(_), .. }]) => Actual::Text,
        (Kind::Atom(atom), _) => Actual::Atom(atom.as_str()),
        (Kind::Integer(number), _) if *number >= 0.into() => Actual::Natural(number.try_into().unwrap_or(u8::MAX)),
        (Kind::Unary("-", operand), _) if matches!(operand.kind, Kind::Integer(_)) => Actual::Other,
        (Kind::Integer(_) | Kind::Float(_) | Kind::Charlist(_), _) => Actual::Other,
        _ => return None,
    })
}
