//! Singular and plural forms for counts on pages.

use beamline_observe::unit;

/// Formats a count followed by the matching form, as in `1 node` or `3 nodes`.
pub(crate) fn plural(count: impl TryInto<u64>, one: &str, many: &str) -> String {
    let count = count.try_into().unwrap_or(u64::MAX);
    format!("{} {}", unit::count(count), if count == 1 { one } else { many })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_is_singular() {
        assert_eq!([0_usize, 1, 2].map(|count| plural(count, "node", "nodes")), ["0 nodes", "1 node", "2 nodes"]);
    }
}
