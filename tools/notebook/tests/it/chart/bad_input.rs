//! Unsupported, oversized and malformed specifications are reported, and never reach the page as markup.

use std::assert_matches;

use beamline_notebook::chart::{Unsupported, render};
use serde_json::{Value, json};

use crate::chart::picture::{Picture, amount, chart, with};

fn bars(key: &str, value: Value) -> Value {
    with(chart("bar", json!({ "x": amount("n") })), key, value)
}

#[test]
fn names_what_is_missing() {
    for (key, value, expected) in [
        ("mark", json!("boxplot"), "the mark `boxplot`"),
        ("mark", json!({ "type": "bar", "size": { "expr": "n" } }), "expression in `size`"),
        ("mark", json!({ "type": "bar", "fill": "url(#a)" }), "the color"),
        ("mark", json!({ "type": "bar", "fill": "red\" id=\"a" }), "the color"),
        ("data", json!({ "url": "cars.json" }), "not fetched"),
        ("transform", json!([{ "window": [] }]), "the transform `window`"),
        ("transform", json!([{ "filter": "random() < 0.5" }]), "`random/0`"),
        ("encoding", json!({ "latitude": amount("n") }), "the channel `latitude`"),
        ("encoding", json!({ "color": { "condition": {}, "value": "red" } }), "`condition`"),
        ("encoding", json!({ "x": { "field": "n", "axis": { "labelExpr": "1" } } }), "`labelExpr`"),
        ("encoding", json!({ "x": { "field": "node", "type": "temporal" } }), "the date `a`"),
        ("encoding", json!({ "x": { "datum": 0, "scale": { "type": "log" } } }), "above zero"),
        ("encoding", json!({ "x": amount("sise") }), "no field `sise`"),
    ] {
        let message = render(&bars(key, value)).unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn escapes_all_text() {
    let text = "<b>\"&\0";
    let field = json!({ "field": "node", "title": text });
    let spec = chart("text", json!({ "x": field, "color": field, "text": field, "tooltip": field, "row": field }));
    let svg = Picture::of(&with(spec, "data", json!({ "values": [{ "node": text }] }))).0;
    assert!(svg.contains("&lt;b&gt;&quot;&amp;\u{fffd}"));
    assert!(!svg.contains("<b>") && !svg.contains('\0') && !svg.contains("style"));
}

#[test]
fn stops_at_the_limits() {
    let rows = |count: u64| bars("data", json!({ "sequence": { "stop": count, "as": "n" } }));
    let sparse: Vec<_> = (0..3_000).map(|n| json!({ n.to_string(): 1 })).collect();
    for (spec, expected) in [
        (rows(u64::MAX), 100_000),
        (with(rows(1_001), "encoding", json!({ "x": { "field": "n" } })), 1_000),
        (with(rows(9_000), "mark", json!({ "type": "bar", "tooltip": "&".repeat(999) })), 8_000_000),
        (bars("data", json!({ "values": sparse })), 5_000_000),
        (bars("transform", json!({ "filter": "(".repeat(900) })), 200),
        (bars("transform", vec![json!({ "calculate": "datum.at + datum.at", "as": "at" }); 50].into()), 1_000),
        ((0..9).fold(rows(1), |spec, _| json!({ "repeat": ["a", "b", "c"], "spec": spec })), 400),
        ((0..40).fold(rows(1), |spec, _| json!({ "layer": [spec] })), 32),
    ] {
        let error = render(&spec).unwrap_err();
        assert_matches!(error, Unsupported::TooLarge { limit, .. } if limit == expected, "{error}");
    }
}

fn pointers(value: &Value, path: String) -> Vec<String> {
    let items = value.as_array().into_iter().flatten().enumerate().map(|(at, item)| (at.to_string(), item));
    let children = items.chain(value.as_object().into_iter().flatten().map(|(key, item)| (key.clone(), item)));
    children.flat_map(|(key, item)| pointers(item, format!("{path}/{key}"))).chain([path.clone()]).collect()
}

#[test]
fn survives_a_wrong_value_anywhere() {
    let wrong = json!([null, true, 0, -1, 1.7e308, -1.7e308, 5e-324, "", "é'%", [], [[]], {}]);
    for (mark, x) in [
        ("bar", json!({ "field": "n", "bin": { "maxbins": 5, "extent": [0, 4] } })),
        ("area", json!({ "field": "at", "timeUnit": "yearmonth", "axis": { "format": "%b", "tickMinStep": 1 } })),
        ("point", json!({ "field": "n", "scale": { "type": "log", "base": 2, "domain": [1, 8] } })),
    ] {
        let y = json!({ "field": "size", "aggregate": "median", "axis": { "format": ".2s", "tickCount": 3 } });
        let encoding = json!({ "x": x, "y": y, "color": amount("n"), "facet": { "field": "kind", "columns": 1 } });
        let valid = json!({ "vconcat": [with(chart(mark, encoding), "transform", json!([{ "filter": "1" }]))] });
        Picture::of(&valid);
        for pointer in pointers(&valid, String::new()) {
            for value in wrong.as_array().unwrap() {
                let mut spec = valid.clone();
                *spec.pointer_mut(&pointer).unwrap() = value.clone();
                let svg = render(&spec).unwrap_or_default();
                assert!(!svg.contains("NaN") && !svg.contains("inf"), "{spec}");
            }
        }
    }
}
