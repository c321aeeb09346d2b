//! The properties of a node that do not change while it runs: its kind, versions and limits.

use std::time::Duration;

use beamline_proto::NodeName;
use beamline_term::{Creation, Origin, Term};
use serde::Serialize;
use tokio::time::Instant;

use super::client::{NodeClient, optional};
use super::error::QueryError;
use super::terms::{Props, text};

/// The language that a node runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// A Rust program that uses Beamline, without a BEAM.
    Rust,
    /// A BEAM that has Elixir's `System` module.
    Elixir,
    /// A BEAM running Erlang or any other language.
    Erlang,
}

impl Kind {
    /// Returns the display name, such as `Rust`.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Rust => "Rust",
            Kind::Elixir => "Elixir",
            Kind::Erlang => "Erlang",
        }
    }
}

/// The static properties of a node.
#[derive(Debug, Clone, Serialize)]
pub struct Identity {
    /// The kind of node, derived from `system_info(machine)` and the presence of Elixir.
    pub kind: Kind,
    /// The name and version of Beamline, Elixir or OTP, such as `Elixir 1.14.0`.
    pub version: String,
    /// The OTP release of a BEAM node.
    pub otp: Option<String>,
    /// The ERTS version of a BEAM node.
    pub erts: Option<String>,
    /// The architecture, if reported: `x86_64-pc-linux-gnu` on a BEAM node, or just `x86_64` on a Rust node.
    pub architecture: Option<String>,
    /// The number that distinguishes this run of the node from other runs.
    pub creation: u32,
    /// The number of online schedulers or worker threads.
    pub schedulers: u64,
    /// Whether `observer_backend` is available. Most views need it.
    pub has_observer: bool,
    /// The time at which the node started, if reported.
    #[serde(skip)]
    pub started: Option<Instant>,
}

/// Returns whether the node has `observer_backend`, without making it load that.
async fn has_observer(client: &NodeClient<'_>, kind: Kind) -> Result<bool, QueryError> {
    let function = if kind == Kind::Rust { "ensure_loaded" } else { "which" };
    let Some(reply) = optional(client.call("code", function, (beamline_term::atom("observer_backend"),)).await)? else {
        return Ok(false);
    };
    Ok(!reply.is_atom("non_existing") && !matches!(reply.as_tuple(), Some([tag, ..]) if tag.is_atom("error")))
}

impl Identity {
    /// Queries a node for its identity.
    pub async fn read(client: &NodeClient<'_>) -> Result<Identity, QueryError> {
        let (machine, otp, version, architecture, creation, schedulers, elixir, uptime) = tokio::join!(
            client.system_info("machine"),
            client.system_info("otp_release"),
            client.system_info("version"),
            client.system_info("system_architecture"),
            client.system_info("creation"),
            client.system_info("schedulers_online"),
            client.call("Elixir.System", "version", ()),
            uptime(client),
        );
        let machine = text(&machine?);
        let optional_text = |reply: Result<Term, QueryError>| optional(reply).map(|term| term.as_ref().map(text));
        let (otp, version, elixir) = (optional_text(otp)?, optional_text(version)?, optional_text(elixir)?);
        let kind = match (machine.as_str(), &elixir) {
            ("BEAMLINE", _) => Kind::Rust,
            (_, Some(_)) => Kind::Elixir,
            (_, None) => Kind::Erlang,
        };
        let number = |reply: Result<Term, QueryError>| optional(reply).map(|term| term.and_then(|term| term.as_u64()));
        let has_observer = has_observer(client, kind).await?;
        let unknown = || "?".to_owned();
        Ok(Identity {
            kind,
            version: match kind {
                Kind::Rust => format!("Beamline {}", version.clone().unwrap_or_else(unknown)),
                Kind::Elixir => format!("Elixir {}", elixir.unwrap_or_else(unknown)),
                Kind::Erlang => format!("OTP {}", otp.clone().unwrap_or_else(unknown)),
            },
            otp: otp.filter(|_| kind != Kind::Rust),
            erts: version.filter(|_| kind != Kind::Rust),
            architecture: optional_text(architecture)?,
            creation: number(creation)?.and_then(|creation| u32::try_from(creation).ok()).unwrap_or_default(),
            schedulers: number(schedulers)?.unwrap_or(1).max(1),
            has_observer,
            started: uptime?.and_then(|uptime| Instant::now().checked_sub(uptime)),
        })
    }

    /// Returns the node's uptime at the given instant.
    pub fn uptime(&self, at: Instant) -> Option<Duration> {
        Some(at.saturating_duration_since(self.started?))
    }

    /// Returns the origin that the node's pids carry.
    pub fn origin(&self, node: &NodeName) -> Origin {
        Origin::new(node.to_atom(), Creation::new(self.creation))
    }

    /// Returns advice on enabling `observer_backend`, or `None` if it is available.
    pub fn backend_advice(&self) -> Option<&'static str> {
        match (self.has_observer, self.kind) {
            (true, _) => None,
            (false, Kind::Rust) => Some(BACKEND_DISABLED),
            (false, _) => Some(NO_RUNTIME_TOOLS),
        }
    }
}

const BACKEND_DISABLED: &str = "This node does not expose process details. Start it with --observer or BEAMLINE_OBSERVER=true. \
     A program without `App` calls `NodeBuilder::observer(true)`.";

const NO_RUNTIME_TOOLS: &str = "Some metrics are missing because this node lacks the runtime_tools application. \
                                Add :runtime_tools to extra_applications in mix.exs, or to the release.";

/// Reads the uptime from the node's clocks, using only calls without side effects.
async fn uptime(client: &NodeClient<'_>) -> Result<Option<Duration>, QueryError> {
    let unit = beamline_term::atom("millisecond");
    let (now, start, wall) = tokio::join!(
        client.call("erlang", "monotonic_time", (unit.clone(),)),
        async {
            let start = client.system_info("start_time").await?;
            client.call("erlang", "convert_time_unit", (start, beamline_term::atom("native"), unit.clone())).await
        },
        async {
            // Rust nodes lack those clocks and report their uptime here.
            let info = client.call("observer_backend", "sys_info", ()).await?;
            Ok(Props::parse(&info).and_then(|info| info.number("uptime")))
        }
    );
    if let (Some(now), Some(start)) = (optional(now)?, optional(start)?) {
        let since = now.as_i64().zip(start.as_i64()).map(|(now, start)| now.saturating_sub(start));
        return Ok(since.and_then(|since| u64::try_from(since).ok()).map(Duration::from_millis));
    }
    Ok(optional(wall)?.flatten().map(Duration::from_millis))
}
