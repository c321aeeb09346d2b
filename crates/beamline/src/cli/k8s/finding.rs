//! Manifest findings. Each has a stable code, a location, a description and a suggested fix.

use std::fmt;

use super::yaml::Location;

/// The severity of a finding. An error prevents nodes from connecting, and a warning might.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Severity {
    Error,
    Warning,
}

/// The kind of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Code {
    /// A workload's selector does not match its pod labels.
    OwnSelector,
    /// Two workloads select the same pods.
    Overlap,
    /// A service selects no pod.
    ServiceSelectsNone,
    /// A headless service is missing.
    NoHeadlessService,
    /// The service exists, but is not headless.
    NotHeadless,
    /// The host in a node name is not the pod's DNS name.
    Host,
    /// The node's base name differs from the strategy's.
    BaseName,
    /// The host format differs from the one that the strategy generates.
    Mode,
    /// The service account has no role.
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
    /// The strategy is missing, unknown or unsuitable.
    Strategy,
    /// The cookie is missing or differs between nodes.
    Cookie,
    /// The strategy's selector does not match the nodes' pods.
    StrategySelectsNone,
}

impl Code {
    pub(super) fn id(self) -> &'static str {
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
        }
    }

    pub(super) fn severity(self) -> Severity {
        match self {
            Self::PortNotFixed | Self::PortNotExposed | Self::NonNodePod | Self::NoPorts | Self::Multicast => {
                Severity::Warning
            }
            _ => Severity::Error,
        }
    }
}

/// A problem in a manifest.
#[derive(Debug, Clone)]
pub(super) struct Finding {
    pub(super) code: Code,
    pub(super) location: Location,
    /// The name of the affected workload, if any.
    pub(super) workload: Option<String>,
    pub(super) severity: Severity,
    text: String,
    fix: String,
}

impl Finding {
    pub(super) fn new(code: Code, location: &Location, text: impl Into<String>, fix: impl Into<String>) -> Self {
        Self {
            code,
            location: location.clone(),
            workload: None,
            severity: code.severity(),
            text: text.into(),
            fix: fix.into(),
        }
    }

    /// Associates the finding with a workload.
    pub(super) fn for_workload(self, workload: &str) -> Self {
        Self { workload: Some(workload.to_owned()), ..self }
    }

    /// Downgrades the finding to a warning.
    pub(super) fn warning(self) -> Self {
        Self { severity: Severity::Warning, ..self }
    }

    /// Returns the key used to sort findings and remove duplicates.
    pub(super) fn sort_key(&self) -> (&Location, Code) {
        (&self.location, self.code)
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let severity = match self.severity {
            Severity::Error => "error",
            Severity::Warning => "warning",
        };
        let Self { location, text, fix, .. } = self;
        writeln!(f, "{}:{}: {severity} {}: {text}", location.file, location.line, self.code.id())?;
        write!(f, "    fix: {fix}")
    }
}
