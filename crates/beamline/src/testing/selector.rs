//! Selects a node in a test cluster by index or name.

use std::fmt;

use beamline_proto::NodeName;

/// A reference to a node in a test cluster, by index or by name.
///
/// ```
/// use beamline::testing::NodeSelector;
///
/// assert_eq!(NodeSelector::from(0).to_string(), "0");
/// assert_eq!(NodeSelector::from("app_a1").to_string(), "app_a1");
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum NodeSelector {
    /// The node's index, starting at 0, in the order the nodes were added.
    Index(usize),
    /// The node's name, with or without the host.
    Name(String),
}

impl NodeSelector {
    pub(super) fn matches(&self, index: usize, node: &NodeName) -> bool {
        match self {
            NodeSelector::Index(selected) => *selected == index,
            NodeSelector::Name(name) => name == node.as_str() || name == node.alive(),
        }
    }
}

impl fmt::Display for NodeSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NodeSelector::Index(index) => index.fmt(f),
            NodeSelector::Name(name) => name.fmt(f),
        }
    }
}

impl From<usize> for NodeSelector {
    fn from(index: usize) -> NodeSelector {
        NodeSelector::Index(index)
    }
}

impl From<&str> for NodeSelector {
    fn from(name: &str) -> NodeSelector {
        NodeSelector::Name(name.to_owned())
    }
}

impl From<&NodeName> for NodeSelector {
    fn from(name: &NodeName) -> NodeSelector {
        NodeSelector::Name(name.to_string())
    }
}
