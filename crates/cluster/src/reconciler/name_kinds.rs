//! The messages about long and short names, which cannot connect. Only an announcement or a handshake shows a peer's own
//! name. A name in a list was configured, or built from an address, so no message may claim that the peer has it.

use std::error::Error;

use beamline_node::{Cause, ConnectError};
use beamline_proto::NodeName;

const USE_LONG_NAMES: &str = "give every node a long name, with --name or RELEASE_DISTRIBUTION=name";

fn kind(name: &NodeName) -> &'static str {
    if name.is_long() { "long" } else { "short" }
}

/// Says why a node that has announced itself is skipped.
pub(super) fn announced(node: &NodeName, own: &NodeName) -> String {
    format!("it has a {} name but this node ({own}) has a {} name, so they cannot connect", kind(node), kind(own))
}

/// Says why a name in a strategy's list is skipped.
pub(super) fn listed(node: &NodeName, own: &NodeName) -> String {
    let advice = if own.is_long() { "make the strategy list addresses or full host names" } else { USE_LONG_NAMES };
    format!(
        "long and short names cannot connect: this node ({own}) has a {} name, and the strategy lists a {} one, which \
         may not be the peer's own; {advice}",
        kind(own),
        kind(node)
    )
}

/// Describes a dial that has reached a node with the other kind of name. The error's own advice is to dial that name.
pub(super) fn dialed(error: &(dyn Error + 'static)) -> Option<String> {
    let Cause::NameKind { found } = error.downcast_ref::<ConnectError>()?.cause() else { return None };
    Some(format!(
        "the node there has the {} name {found}, and nodes with long and short names cannot connect; {USE_LONG_NAMES}",
        kind(found)
    ))
}
