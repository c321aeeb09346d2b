//! Describes a libring or Cachex ring that would give keys to a Rust node or a tool, and the option that prevents it.

use beamline_node::NodeName;

use super::survey::{Filter, Library, NodeType, Ring};
use super::{RUST_ONLY, describe};
use crate::Finding;

/// The names that both libraries exclude until the application sets its own list.
const DEFAULT_EXCLUDES: &str = "~r/^remsh.*$/, ~r/^rem-.*$/";

/// Returns the finding for a ring, unless it admits neither a Rust node nor the tool named `tool`.
pub(super) fn finding(ring: &Ring, tool: &NodeName) -> Option<Finding> {
    let skips_hidden = ring.node_type == NodeType::Visible && !ring.starts_with_connected;
    let (includes, excludes) = match ring.library {
        Library::Cachex => ("monitor_includes", "monitor_excludes"),
        _ => ("node_whitelist", "node_blacklist"),
    };
    let mut nodes = Vec::new();
    let mut patterns = Vec::new();
    let mut narrowings = Vec::new();
    for (name, included_by) in &ring.admitted {
        let (node, pattern) = match name == tool.as_str() {
            true if skips_hidden => continue,
            true => ("Beamline's tools", "~r/^rem-/".to_owned()),
            false => (name.as_str(), pattern_for(name)),
        };
        nodes.push(node);
        narrowings.push(format!("~r/{included_by}/ does not match {name}"));
        if !patterns.contains(&pattern) {
            patterns.push(pattern);
        }
    }
    if nodes.is_empty() {
        return None;
    }
    let message = format!("{} would give keys to {}", describe(ring.library, &ring.name), nodes.join(" and "));
    let mut finding = Finding::new("BL631", message).evidence("adds", added_nodes(ring));
    if skips_hidden {
        finding = finding.fix(RUST_ONLY);
    }
    let patterns = patterns.join(", ");
    finding = finding.fix(match ring.filter {
        Filter::Default => format!("set `{excludes}: [{DEFAULT_EXCLUDES}, {patterns}]`"),
        Filter::Excludes => format!("add `{patterns}` to {excludes}"),
        Filter::Includes => format!("narrow {includes}, so that {}", narrowings.join(" and ")),
    });
    // Before 1.8, libring has no equivalent, because it starts with every connected node.
    if ring.library == Library::Cachex && !skips_hidden {
        finding = finding.fix(format!("set `monitor_type: :visible, nodes: [node() | Node.list()]`, and {RUST_ONLY}"));
    }
    Some(finding)
}

fn added_nodes(ring: &Ring) -> &'static str {
    match (ring.node_type, ring.starts_with_connected) {
        (NodeType::All, _) => "visible and hidden nodes",
        (NodeType::Visible, false) => "visible nodes",
        (NodeType::Visible, true) => "visible nodes, and hidden nodes that are connected when the ring starts",
        (NodeType::Hidden, false) => "hidden nodes",
        (NodeType::Hidden, true) => "hidden nodes, and visible nodes that are connected when the ring starts",
    }
}

/// Returns an Elixir regex that matches the name on every host, because replicas usually differ only in their host.
fn pattern_for(name: &str) -> String {
    let mut pattern = "~r/^".to_owned();
    for character in name.chars().take_while(|character| *character != '@') {
        if character.is_ascii_punctuation() && !matches!(character, '_' | '-') {
            pattern.push('\\');
        }
        pattern.push(character);
    }
    pattern + "@/"
}
