//! No source can inject markup, or cause a panic or unbounded work.

use std::assert_matches;

use beamline_notebook::diagram::{Error, render};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use crate::diagram::picture::svg;

const SAMPLES: &[&str] = &[
    include_str!("diagrams/groups.mmd"),
    include_str!("diagrams/sequence.mmd"),
    include_str!("diagrams/shapes.mmd"),
    include_str!("diagrams/states.mmd"),
];

fn assert_inert(svg: &str) {
    for (tag, _) in svg.split('<').filter_map(|part| part.split_once('>')) {
        let name = tag.trim_start_matches('/').split(' ').next().unwrap_or_default();
        assert!(["svg", "desc", "g", "path", "rect", "text"].contains(&name), "{tag}");
        assert!([" id=\"", " style=\"", "NaN"].iter().all(|banned| !tag.contains(banned)), "{tag}");
    }
    assert!(!svg.contains(char::is_control));
}

#[test]
fn escapes_all_text() {
    let text = "<script>#60;img#62;#0;\" style=\"";
    assert_inert(&svg(&format!("graph\naccTitle: {text}\na[{text}] -->|{text}| b")));
    assert_inert(&svg(&format!("sequenceDiagram\ntitle {text}\nloop {text}\na->>b: {text}\nend")));
    SAMPLES.iter().for_each(|source| assert_inert(&svg(source)));
}

#[test]
fn refuses_diagrams_beyond_the_limits() {
    let lines = |count, line: fn(usize) -> String| (0..count).map(line).collect::<Vec<_>>().join("\n");
    for (kind, body, wanted) in [
        ("graph", " ".repeat(100_000), "bytes"),
        ("graph", lines(501, |n| n.to_string()), "nodes"),
        ("graph", format!("{0}a --> {0}a", "a & ".repeat(1000)), "edges"),
        ("graph", "subgraph a\n".repeat(17), "levels of nesting"),
        ("graph", lines(20, |n| format!("subgraph {}; {n}; end", n + 1)), "levels of nesting"),
        ("graph", lines(250, |n| format!("0 & {n} --> {}", n + 1)), "bends in its edges"),
        ("sequenceDiagram", lines(251, |n| format!("actor {n}")), "participants"),
        ("sequenceDiagram", "a->>b: c\n".repeat(1001), "steps"),
    ] {
        assert_matches!(render(&format!("{kind}\n{body}")), Err(Error::TooLarge { unit, .. }) if unit == wanted,
            "{wanted}");
    }
    assert!(svg(&format!("graph; a[{}]", "a".repeat(50_000))).len() < 2000);
}

proptest! {
    #[test]
    fn survives_edits(
        sample in select(SAMPLES),
        swaps in vec(any::<[Index; 2]>(), 0..4),
        edits in vec((any::<Index>(), "[ -~\né😀]{0,2}"), 0..4),
    ) {
        let mut lines: Vec<_> = sample.lines().collect();
        for swap in swaps {
            let [a, b] = swap.map(|at| 1 + at.index(lines.len() - 1));
            lines.swap(a, b);
        }
        let mut source: Vec<_> = lines.join("\n").chars().collect();
        for (at, text) in edits {
            let at = at.index(source.len());
            source.splice(at..=at, text.chars());
        }
        if let Ok(svg) = render(&String::from_iter(source)) {
            assert_inert(&svg);
        }
    }
}
