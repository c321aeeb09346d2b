//! Selects which of the nodes at an address to connect to.

use beamline_node::epmd::Listed;

use crate::{reports::Answer, strategy::dns, toml_file::Section};

/// A filter on the part of a node's name before the `@`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum NodeSelection {
    /// Every node registered with epmd.
    #[default]
    All,
    /// Nodes whose name starts with this prefix.
    Prefix(String),
    /// Nodes whose name matches this pattern, where `*` matches any text.
    Pattern(String),
    /// The node with exactly this name at each address. epmd is not queried.
    Basename(String),
}

impl NodeSelection {
    pub(super) fn read(section: &mut Section<'_>) -> Self {
        let keys = ["node_prefix", "node_pattern", "node_basename"];
        let [prefix, pattern, base] = keys.map(|key| section.string(key));
        let set: Vec<_> =
            keys.into_iter().zip([&prefix, &pattern, &base]).filter(|(_, value)| value.is_some()).collect();
        if let [(first, _), (second, _), ..] = set.as_slice() {
            section.invalid(second, &format!("`{second}` cannot be set together with `{first}`"));
        }
        match (prefix, pattern, base) {
            (Some(prefix), ..) => Self::Prefix(prefix),
            (_, Some(pattern), _) => Self::Pattern(pattern),
            (.., Some(base)) => {
                if let Err(error) = dns::check_basename("node_basename", &base) {
                    section.invalid("node_basename", &error.to_string());
                }
                Self::Basename(base)
            }
            _ => Self::All,
        }
    }

    /// Adds the nodes that the epmd at `host` lists to an answer, or the reasons why they are left out.
    pub(super) fn add_nodes(&self, answer: &mut Answer, host: &str, listed: &[Listed]) {
        if listed.is_empty() {
            answer.skipped.insert(host.to_owned(), "its epmd lists no nodes".to_owned());
        }
        for name in listed.iter().map(|node| node.name.to_string()).filter(|name| !is_release_command(name)) {
            let Some(node) = dns::name(&name, host) else { continue };
            if self.selects(&name) {
                answer.nodes.insert(node);
            } else {
                let key = if matches!(self, Self::Prefix(_)) { "node_prefix" } else { "node_pattern" };
                answer.skipped.insert(node.to_string(), format!("the part before the @ does not match `{key}`"));
            }
        }
    }

    fn selects(&self, name: &str) -> bool {
        match self {
            Self::All => true,
            Self::Prefix(prefix) => name.starts_with(prefix),
            Self::Pattern(pattern) => matches(pattern, name),
            Self::Basename(base) => name == base,
        }
    }
}

/// Returns whether the name belongs to an Elixir release command, such as `rpc-1f3a-shop` or `rem-1f3a-shop`. These
/// nodes are short-lived, and are often health checks.
fn is_release_command(name: &str) -> bool {
    let rest = name.strip_prefix("rpc-").or_else(|| name.strip_prefix("rem-"));
    let random = rest.and_then(|rest| rest.split_once('-')).map_or("", |(random, _)| random);
    (1..=5).contains(&random.len()) && random.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns whether the whole name matches the pattern.
fn matches(pattern: &str, name: &str) -> bool {
    let mut parts = pattern.split('*');
    let Some(mut rest) = name.strip_prefix(parts.next().unwrap_or_default()) else { return false };
    let Some(last) = parts.next_back() else { return rest.is_empty() };
    for part in parts {
        let Some((_, after)) = rest.split_once(part) else { return false };
        rest = after;
    }
    rest.ends_with(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn star_matches_any_text() {
        for (pattern, matching, others) in [
            ("shop", &["shop"][..], &["shop1", "ashop", ""][..]),
            ("shop-*", &["shop-", "shop-01"], &["shop", "a-shop-01"]),
            ("*-web", &["a-web", "-web"], &["web", "a-web-1"]),
            ("a*b*c", &["abc", "a1b2c", "abbcc"], &["ab", "acb", "abcd"]),
            ("aba*aba", &["abaaba", "aba-aba"], &["aba", "ababa"]),
            ("*", &["", "a"], &[]),
        ] {
            assert!(matching.iter().all(|name| matches(pattern, name)), "{pattern}");
            assert!(!others.iter().any(|name| matches(pattern, name)), "{pattern}");
        }
    }

    #[test]
    fn skips_release_command_nodes() {
        for name in ["rpc-1f3a-shop", "rem-1f3a-shop-01HQ", "rpc-0-a"] {
            assert!(is_release_command(name), "{name}");
        }
        for name in ["rpc", "rpc-server", "rem-shop-1", "rpc--a", "shop-rpc-1f3a-b"] {
            assert!(!is_release_command(name), "{name}");
        }
    }
}
