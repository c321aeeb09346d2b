//! Checks that the port belongs to an Erlang node with the expected name and the required flags.

use beamline_node::internal::tunnel::probe_over;
use beamline_node::probe::{Challenge, Probe, ProbeError};
use beamline_node::{Cause, Cookie, Side};

use super::{Context, Outcome, tls};
use crate::{Finding, connect};

pub(crate) async fn run(context: &mut Context<'_>) -> Outcome {
    if let Some(error) = &context.options.tls_error {
        return tls::finding("BL110", error).into();
    }
    // A node sends its name before it checks the cookie, so an empty cookie is enough for this check.
    let cookie = super::tunnel::cookie(context).await.map_or_else(|| Cookie::from(""), |used| used.cookie);
    let Some(result) = probe(context, cookie).await else {
        return Finding::new("BL401", "no address to connect to").into();
    };
    match result {
        Ok(challenge) => {
            context.supports_calls = challenge.supports_calls();
            let mut outcome = Outcome::default().fact(format!("{} replied", context.target));
            tls::report_expiry(&mut outcome, "BL517", "the node's certificate", challenge.certificate_expiry());
            context.challenge = Some(challenge);
            outcome
        }
        Err(error) => explain(context, &error).into(),
    }
}

/// Runs a handshake up to the node's challenge. Returns `None` if no address accepts connections.
pub(super) async fn probe(context: &mut Context<'_>, cookie: Cookie) -> Option<Result<Challenge, ProbeError>> {
    let options = context.options;
    let probe = Probe::new(context.target, context.address?, options.step_timeout()).tls(options.tls.as_ref());
    Some(match &options.own {
        Some(own) => probe_over(options.transport(), probe.local_name(Some(own)), cookie).await,
        None => connect::probe(options.transport(), probe, context.target, &mut context.name, cookie).await,
    })
}

/// Converts a failed handshake into a finding.
pub(super) fn explain(context: &Context<'_>, error: &ProbeError) -> Finding {
    let target = context.target;
    let location = context.address.map_or_else(|| target.to_string(), |address| address.to_string());
    let cause = match error {
        ProbeError::AlreadyConnected => return name_clash(context),
        ProbeError::ForeignProtocol(bytes) => return foreign_protocol(context, &location, bytes),
        ProbeError::Closed => {
            return not_a_node(context, format!("the program at {location} closed the connection without replying"))
                .fix("if a proxy or load balancer is in between, check that the node behind it is running")
                .fix("check the node's log for a certificate or allow list that blocks the connection");
        }
        ProbeError::Failed(cause) => cause,
    };
    let finding = Finding::new(cause.code(), describe(cause));
    match cause {
        Cause::NameKind { found } => finding
            .evidence("dialed", target.to_string())
            .evidence("found", found.to_string())
            .fix(format!("beamline doctor {found}"))
            .fix("start all nodes with --name, or all with --sname"),
        Cause::OtherName { found } => finding
            .evidence("dialed", target.to_string())
            .evidence("found", found.clone())
            .fix(format!("beamline doctor {found}"))
            .fix("use that exact name wherever you connect to the node"),
        Cause::Flags { missing, side: Side::Ours } if !missing.is_empty() => {
            finding.evidence("lacks", missing.to_string()).fix("upgrade the node to OTP 25 or later")
        }
        Cause::Flags { .. } => finding
            .fix("check the node's log; if it uses -kernel dist_auto_connect or net_kernel:allow/1, allow this node"),
        Cause::Tls(failure) => tls::finding(cause.code(), &failure.to_string()).evidence("address", location),
        Cause::NameClash => name_clash(context),
        Cause::NameRejected { .. } => finding.fix("choose another name for --name or --sname"),
        Cause::TimedOut { .. } => {
            let finding = finding
                .evidence("address", location)
                .fix("check that the node is not hung or paused")
                .fix(port_advice(context));
            // Certificates are the first large packets, so the MTU check is never reached.
            match context.options.tls {
                Some(_) => finding.fix("check that the path carries large packets: beamline doctor --explain BL406"),
                None => finding,
            }
        }
        _ => finding.evidence("address", location),
    }
}

fn describe(cause: &Cause) -> String {
    match cause {
        Cause::TimedOut { after, .. } => format!("the connection was accepted, but no reply arrived within {after:?}"),
        Cause::NameKind { found } => {
            format!(
                "the node's full name is {found}; use that name (nodes started with --sname and --name cannot connect)"
            )
        }
        Cause::OtherName { found } => format!("the node at that address is named {found}"),
        Cause::Flags { side: Side::Ours, .. } => "the node is too old: it lacks required distribution flags".to_owned(),
        other => other.to_string(),
    }
}

fn name_clash(context: &Context<'_>) -> Finding {
    let other =
        context.options.own.as_ref().map_or_else(|| "with this name".to_owned(), |name| format!("named {name}"));
    Finding::new("BL503", format!("{} is already connected to a node {other}", context.target))
        .fix("rename this node, or stop the other one")
        .fix("if the other node has just gone down, wait a minute for its connection to time out")
}

fn foreign_protocol(context: &Context<'_>, location: &str, bytes: &[u8]) -> Finding {
    let start = String::from_utf8_lossy(&bytes[..bytes.len().min(24)]).into_owned();
    let kind = match bytes {
        // A TLS alert: the node expected a ClientHello.
        [0x15, 0x03, ..] => {
            return Finding::new("BL508", format!("the node at {location} requires TLS"))
                .fix("pass --erl '-proto_dist inet_tls -ssl_dist_optfile FILE', or set these flags in ERL_AFLAGS");
        }
        [b'H', b'T', b'T', b'P', ..] => "a web server",
        [b'S', b'S', b'H', ..] => "an SSH server",
        _ => "another program",
    };
    not_a_node(context, format!("found {kind} at {location}, not an Erlang node"))
        .evidence("begins", format!("{start:?}"))
}

fn not_a_node(context: &Context<'_>, message: String) -> Finding {
    Finding::new("BL505", message).fix(port_advice(context))
}

fn port_advice(context: &Context<'_>) -> &'static str {
    match context.registered {
        true => "restart the node if it has stopped; another program may now be using the port that epmd lists",
        false => "check that this is the distribution port; see the node's log, or run `epmd -names` on its host",
    }
}
