//! Selects a node in a test cluster by index or name.

use std::fmt;

use beamline_proto::NodeName;

/// A reference to a node in a test cluster, by index or by name.
///
/// ```
/// use beamline::testing::Which;
///
/// assert_eq!(Which::from(0).to_string(), "0");
/// assert_eq!(Which::from("app_a1").to_string(), "app_a1");
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Which {
    /// The node's index, starting at 0, in the order the nodes were added.
    Index(usize),
    /// The node's name, with or without the host.
    Name(String),
}

impl Which {
    pub(super) fn is(&self, index: usize, node: &NodeName) -> bool {
        match self {
            Which::Index(selected) => *selected == index,
            Which::Name(name) => name == node.as_str() || name == node.alive(),
        }
    }
}

impl fmt::Display for Which {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Which::Index(index) => index.fmt(f),
            Which::Name(name) => name.fmt(f),
        }
    }
}

impl From<usize> for Which {
    fn from(index: usize) -> Which {
        Which::Index(index)
    }
}

impl From<&str> for Which {
    fn from(name: &str) -> Which {
        Which::Name(name.to_owned())
    }
}

impl From<&NodeName> for Which {
    fn from(name: &NodeName) -> Which {
        Which::Name(name.to_string())
    }
}
