//! Manifest findings. Each has a stable code, a location, a description and a suggested fix.

use std::fmt;

use beamline_term::escape_controls;

use super::yaml::Location;

/// The severity of a finding. An error prevents nodes from connecting, and a warning might.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    Error,
    Warning,
}

/// The kind of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Code {
    /// A workload's selector does not match its pod labels.
    OwnSelector,
    /// Two workloads select the same pods.
    Overlap,
    /// A service selects no pod.
    ServiceSelectsNone,
    /// A headless service is missing, or the pods cannot resolve its name.
    NoHeadlessService,
    /// The service exists, but is not headless.
    NotHeadless,
    /// The host in a node name is not the pod's DNS name.
    Host,
    /// The node's base name differs from the strategy's.
    BaseName,
    /// The host format differs from the one that the strategy generates.
    Mode,
    /// The service account has no role, or the pods do not get its token.
    NoRole,
    /// The role lacks a permission that the strategy needs.
    NarrowRole,
    /// A resource or query uses the wrong namespace.
    Namespace,
    /// The distribution port changes on every start.
    PortNotFixed,
    /// The container does not declare the distribution port.
    PortNotExposed,
    /// The strategy finds a pod that does not run a node.
    NonNodePod,
    /// A headless service without ports has no SRV records.
    NoPorts,
    /// Gossip needs a network that supports multicast.
    Multicast,
    /// The strategy is missing, unknown or unsuitable, or has a value that libcluster does not accept.
    Strategy,
    /// The cookie is missing or differs between nodes.
    Cookie,
    /// The strategy's selector does not match the nodes' pods or endpoints.
    StrategySelectsNone,
    /// The node or its epmd only accepts connections from its own pod.
    Loopback,
    /// The nodes cannot dial each other, because of their settings for epmd, ports or TLS.
    Transport,
}

impl Code {
    pub(crate) fn id(self) -> &'static str {
        match self {
            Self::OwnSelector => "K01",
            Self::Overlap => "K02",
            Self::ServiceSelectsNone => "K03",
            Self::NoHeadlessService => "K04",
            Self::NotHeadless => "K05",
            Self::Host => "K06",
            Self::BaseName => "K07",
            Self::Mode => "K08",
            Self::NoRole => "K09",
            Self::NarrowRole => "K10",
            Self::Namespace => "K11",
            Self::PortNotFixed => "K12",
            Self::PortNotExposed => "K13",
            Self::NonNodePod => "K14",
            Self::NoPorts => "K15",
            Self::Multicast => "K16",
            Self::Strategy => "K17",
            Self::Cookie => "K18",
            Self::StrategySelectsNone => "K19",
            Self::Loopback => "K20",
            Self::Transport => "K21",
        }
    }

    /// Returns whether the problem stops a topology from finding any node, not just a particular one.
    pub(crate) fn affects_whole_topology(self) -> bool {
        matches!(self, Self::NoHeadlessService | Self::NotHeadless | Self::NoRole | Self::NarrowRole | Self::Multicast)
    }

    fn severity(self) -> Severity {
        match self {
            Self::Overlap
            | Self::PortNotFixed
            | Self::PortNotExposed
            | Self::NonNodePod
            | Self::NoPorts
            | Self::Multicast => Severity::Warning,
            _ => Severity::Error,
        }
    }
}

/// A problem in a manifest.
#[derive(Debug, Clone)]
pub(crate) struct Finding {
    pub(crate) code: Code,
    pub(crate) location: Location,
    /// The namespace other than `default` in a namespace mismatch.
    pub(crate) namespace: Option<String>,
    severity: Severity,
    text: String,
    fix: String,
}

impl Finding {
    pub(crate) fn new(code: Code, location: &Location, text: impl Into<String>, fix: impl Into<String>) -> Self {
        Self {
            code,
            location: location.clone(),
            namespace: None,
            severity: code.severity(),
            text: text.into(),
            fix: fix.into(),
        }
    }

    /// Creates a finding about two namespaces that should be the same.
    pub(crate) fn namespace(namespaces: [&str; 2], location: &Location, text: String, fix: String) -> Self {
        let namespace = namespaces.into_iter().find(|name| !matches!(*name, "default" | "")).map(str::to_owned);
        Self { namespace, ..Self::new(Code::Namespace, location, text, fix) }
    }

    /// Returns `false` for a warning.
    pub(crate) fn is_error(&self) -> bool {
        self.severity == Severity::Error
    }

    /// Turns the finding into a warning.
    pub(crate) fn downgrade(&mut self) {
        self.severity = Severity::Warning;
    }

    pub(crate) fn warning_if(self, is_uncertain: bool) -> Self {
        if is_uncertain { Self { severity: Severity::Warning, ..self } } else { self }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let severity = match self.severity {
            Severity::Error => "error",
            Severity::Warning => "warning",
        };
        let problem = format!("{}: {severity} {}: {}", self.location, self.code.id(), self.text);
        write!(f, "{}\n    fix: {}", escape_controls(&problem), escape_controls(&self.fix))
    }
}

/// The result of checking a set of manifests.
#[derive(Debug)]
pub(crate) struct Report {
    /// The findings, sorted by location.
    pub findings: Vec<Finding>,
    /// Describes what was checked and what was not.
    pub notes: Vec<String>,
    /// Whether every node's name and discovery could be checked.
    pub is_complete: bool,
}

impl Report {
    /// Sorts the findings by file and line. A mistake that affects several workloads is kept once.
    pub(crate) fn sort(&mut self) {
        self.findings.sort_by_key(|finding| (finding.location.clone(), finding.code, finding.severity));
        self.findings.dedup_by_key(|finding| (finding.location.clone(), finding.code));
    }
}
