//! Checks that a plain `cargo test` builds each crate with the same features as the demo and `cargo xtask test`. One
//! feature more or less in a crate such as `libc` would compile nearly everything twice.

use std::collections::BTreeSet;

use crate::packages::Packages;
use crate::run::{cargo, output};

pub(crate) fn violations() -> Vec<String> {
    let Some((plain, all)) = crates(&[]).zip(crates(&Packages::All.arguments())) else {
        return vec!["cannot list the features: `cargo tree` failed".to_owned()];
    };
    let name = |line: &str| line.split('[').next().map(str::to_owned);
    let built: BTreeSet<_> = plain.iter().map(|line| name(line)).collect();
    let mut violations = Vec::new();
    for line in all.difference(&plain).filter(|line| built.contains(&name(line))) {
        violations.push(format!("tests/features/Cargo.toml: a plain `cargo test` lacks some features of {line}"));
    }
    violations
}

/// Returns `NAME VERSION [FEATURES]` for each crate.
fn crates(selection: &[&str]) -> Option<BTreeSet<String>> {
    let tree = output(cargo().args(["tree", "--prefix=none", "--color=never", "--format={p} [{f}]"]).args(selection))?;
    Some(tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect())
}
