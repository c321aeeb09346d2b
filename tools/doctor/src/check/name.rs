//! Checks that the local and remote node names are compatible.

use super::{Context, Outcome};
use crate::{Finding, Severity};

pub(crate) fn run(context: &Context<'_>) -> Outcome {
    let mut outcome = compare_names(context);
    if let Some(character) = context.target.character_rejected_by_otp() {
        let message = format!("Erlang and Elixir nodes reject the node because its name contains {character:?}");
        let mut finding =
            Finding::new("BL205", message).fix("use only ASCII letters, digits, '_' and '-' before the '@'");
        // The name works in a cluster of Beamline nodes.
        finding.weight = Severity::Warning;
        outcome.findings.push(finding);
    }
    outcome
}

fn compare_names(context: &Context<'_>) -> Outcome {
    let target = context.target;
    let kind = |long: bool| if long { "long" } else { "short" };
    let Some(own) = &context.options.own else {
        return Outcome::default().fact(format!("{} name", kind(target.is_long())));
    };
    if own == target {
        return Finding::new("BL101", format!("{target} cannot connect to itself"))
            .fix("omit --name, or check a different node")
            .into();
    }
    if own.is_long() != target.is_long() {
        let (ours, theirs) = (kind(own.is_long()), kind(target.is_long()));
        return Finding::new("BL202", format!("a node with a {ours} name cannot connect to one with a {theirs} name"))
            .evidence("ours", own.to_string())
            .evidence("node", target.to_string())
            .fix("start all nodes with --name, or all with --sname")
            .into();
    }
    Outcome::default().fact(format!("both names are {}", kind(own.is_long())))
}
