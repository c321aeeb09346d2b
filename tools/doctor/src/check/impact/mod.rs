//! Checks whether a Rust node would harm the cluster, by finding the libraries that give work to every node.
//!
//! The check changes nothing on the node. Whatever it cannot read becomes a finding, so it never passes by accident.

mod ring;
mod survey;

use beamline_node::{ErrorChain, NodeName};
use beamline_term::{Atom, Term};

use self::survey::{Library, Obstacle, Reply, Survey, Unchecked};
use super::{Context, Outcome};
use crate::Finding;

/// The limit of this check, which every report shows.
pub(crate) const BLIND_SPOT: &str = "the doctor cannot see how the application itself uses Node.list(); see \
                                     docs/start/elixir-cluster.md#before-the-first-rust-node-joins";

const RUST_ONLY: &str = "leave the Rust node at its default visibility, `rust-only`";

/// The name that is tested if the user gives none.
const EXAMPLE_NAME: &str = "rust_app";

pub(crate) async fn run(context: &mut Context<'_>) -> Outcome {
    if !context.supports_calls {
        return Outcome::empty();
    }
    let guest = match context.connect().await {
        Ok(Some(guest)) => guest,
        Ok(None) => return Outcome::empty(),
        Err(error) => return not_checked("this node", &ErrorChain(&error).to_string()).into(),
    };
    let example = format!("{EXAMPLE_NAME}@{}", context.target.host());
    let mut names: Vec<&str> = context.options.rust_nodes.iter().map(NodeName::as_str).collect();
    let is_example = names.is_empty();
    if is_example {
        names.push(&example);
    }
    let tested = names.join(", ");
    names.push(guest.name().as_str());
    let outcome: Outcome = match survey::run(&guest, context.target, &names, context.options.step_timeout()).await {
        Ok(Reply::NotBeam) => return Outcome::empty(),
        Ok(Reply::Stopped) => not_checked("this node", "the query reached its time or memory limit").into(),
        Err(error) => not_checked("this node", &ErrorChain(&error).to_string()).into(),
        Ok(Reply::Done(survey)) => {
            Outcome { findings: findings(&survey, guest.name(), is_example), ..Outcome::default() }
                .fact(format!("rings that monitor nodes: {}, tested with {tested}", survey.rings.len()))
        }
    };
    outcome.fact(BLIND_SPOT)
}

fn findings(survey: &Survey, tool: &NodeName, is_example: bool) -> Vec<Finding> {
    let mut findings = Vec::new();
    for ring in &survey.rings {
        let Some(mut finding) = ring::finding(ring, tool) else { continue };
        if is_example {
            let hint = format!("{EXAMPLE_NAME} is an example; pass --rust-node NAME@HOST to test your node's name");
            finding = finding.evidence("name", hint);
        }
        findings.push(finding);
    }
    for name in &survey.quorums {
        let message = format!("{} would count a visible Rust node against its quorum", describe(Library::Horde, name));
        findings.push(
            Finding::new("BL632", message)
                .evidence("options", "members: :auto, distribution_strategy: Horde.UniformQuorumDistribution")
                .fix(RUST_ONLY)
                .fix("replace `members: :auto` with a list of the Elixir nodes' supervisors"),
        );
    }
    findings.extend(survey.unchecked.iter().map(unchecked));
    findings
}

fn unchecked(unchecked: &Unchecked) -> Finding {
    let subject = match (&unchecked.name, unchecked.library) {
        (Some(name), library) => describe(library, name),
        (None, Library::Libring) => "all libring rings".to_owned(),
        (None, Library::Cachex) => "all Cachex caches".to_owned(),
        (None, Library::Horde) => "all Horde supervisors".to_owned(),
    };
    let reason = match unchecked.reason {
        Obstacle::Busy => "its supervisor did not reply within 1 s",
        Obstacle::TooLarge => "its supervisor uses more than 1 MiB",
        Obstacle::TooMany => "the node has more than 100 of them, or more than 50 000 registered names",
        Obstacle::CustomStrategy => "it has `members: :auto` and a custom strategy, which may need a quorum",
        Obstacle::Unrecognised => "the options are not where the doctor expects them",
    };
    not_checked(&subject, reason)
}

fn not_checked(subject: &str, reason: &str) -> Finding {
    Finding::new("BL633", format!("cannot check {subject}: {reason}"))
        .fix("search the application's code and configuration for monitor_nodes, Cachex.Router.Ring and members: :auto")
}

fn describe(library: Library, name: &Atom) -> String {
    let kind = match library {
        Library::Libring => "libring ring",
        Library::Cachex => "Cachex cache",
        Library::Horde => "Horde supervisor",
    };
    format!("the {kind} {}", Term::from(name.clone()))
}
