//! What the parsers accept. The description for screen readers shows what they read.

use std::assert_matches;

use beamline_notebook::diagram::{Error, render};

use crate::diagram::picture::{between, svg};

#[track_caller]
fn assert_reads(source: &str, description: &str) {
    assert_eq!(between(&svg(source), "<desc>", "</desc>"), description, "{source}");
}

#[test]
fn reads_chains_and_unusual_names() {
    assert_reads("flowchart\na --> b & c--> d\ne", "a to b. a to c. b to d. c to d. e.");
    assert_reads("graph LR\nmy-app --> ...\n... --> é\nx-->o\n--> end1", "my-app to .... ... to é. x to o. o to end1.");
    assert_reads("graph\nclass --> b:::c %% note\nclassDef c fill:#333;style b color:red\nclick b f", "class to b.");
}

#[test]
fn each_link_and_shape_looks_different() {
    let links = "--> --- -.-> -.- ==> === --o --x <--> o--o x--x".split(' ').map(|link| format!("a {link} b"));
    let shapes = r"(b) ([b]) [[b]] [(b)] ((b)) (((b))) >b] {b} {{b}} [/b/] [\b\] [/b\] [\b/]".split(' ');
    let mut seen = std::collections::HashSet::new();
    for statement in links.chain(shapes.map(|shape| format!("a --> n{shape}"))) {
        let source = format!("graph TD; {statement}");
        assert_reads(&source, "a to b.");
        assert!(seen.insert(svg(&source)), "{source}");
    }
}

#[test]
fn reads_labels() {
    for link in ["-->|t|", "--> |\"t\"|", "-- t -->", "--t---", "-. t .->", "-.t..->", "== t ==>"] {
        assert_reads(&format!("graph TD; a{link}b"), "a to b: t.");
    }
    assert_reads("graph; a[\"[x];\n<b>y</b><br/>#35;&#x41;\"] --> b[/tmp] --> c[/z/]", "[x]; y #A to /tmp. /tmp to z.");
    assert_reads("graph; a(#PID<0.1.0>)", "#PID&lt;0.1.0&gt;.");
}

#[test]
fn reads_states_and_messages() {
    assert_reads("stateDiagram\n[*] --> a:::c : go: now\na : one\na : two", "start to one two: go: now.");
    assert_reads("stateDiagram-v2\nstate \"A; B\" as a\n{\nb-->[*]\n}", "b to end. A; B.");
    assert_reads(
        "sequenceDiagram\nbox\nactor a as A\nend\nnode-x-->>a: {:ok#59;};a-xb:",
        "node-x to A: {:ok;}. A to b.",
    );
}

#[test]
fn names_the_picture_for_screen_readers() {
    assert!(svg("---\ntitle: Jobs\n---\n%%{init: {\n}}%%\ngraph").contains("aria-label=\"Flowchart: Jobs\""));
    assert!(svg("graph\naccTitle: Jobs").contains("aria-label=\"Jobs\""));
    assert_reads("graph\naccDescr {\nTwo\nlines\n}\na", "Two lines");
}

#[test]
fn ignores_the_style_of_line_endings() {
    let source = include_str!("diagrams/shapes.mmd");
    for ending in ["\r\n", "\r", " \t\n"] {
        assert_eq!(svg(&format!("\u{feff}{}", source.trim_end().replace('\n', ending))), svg(source));
    }
}

#[test]
fn accepts_text_pasted_from_a_web_page() {
    let source = include_str!("diagrams/sequence.mmd");
    assert_eq!(svg(&source.replace(' ', "\u{a0}")), svg(source));
    assert_eq!(svg("graph; e\u{301}").replace('\u{301}', ""), svg("graph; e"));
}

#[test]
fn errors_name_the_kind_or_the_line() {
    assert_eq!(render("%% plan\ngantt\n"), Err(Error::Unsupported { kind: "gantt".into() }));
    for (source, wanted) in [
        ("", 1),
        ("%% note\ngraph TD\na[open\nb[closed]", 3),
        ("graph TD\na -->", 2),
        ("graph TD\na -> b\nc", 2),
        ("graph TD\nsubgraph a\nb", 3),
        ("sequenceDiagram\n\nend", 3),
        ("stateDiagram\na -> b", 2),
        ("stateDiagram\nnote left of a\ntext", 2),
    ] {
        assert_matches!(render(source), Err(Error::Syntax { line, .. }) if line == wanted, "{source}");
    }
}
