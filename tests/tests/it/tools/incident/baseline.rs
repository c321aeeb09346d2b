//! Compares today's tools with the JSON of the last release, and opens the recordings of every release.
//!
//! The README in each commit's folder describes its outage.

use std::collections::BTreeSet;

use beamline_observe::recording::{Frame, Recording};
use serde_json::Value;
use whole_clusters::bank::BankHost;
use whole_clusters::{Beam, Epmd, Otp, Program, Site, free_port, unique};

use super::array;
use super::health::OUTAGES;
use crate::common::Database;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/tools/incident");
const FAILURES: &str = include_str!("../../../../../tools/observe/src/rules/tests/failures.exs");

/// Adds the path of every key, and the type of every value except `null`.
fn add_shape(value: &Value, path: &str, shape: &mut BTreeSet<String>) {
    shape.insert(path.to_owned());
    let kind = match value {
        Value::Null => return,
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(items) => {
            for item in items {
                add_shape(item, &format!("{path}[]"), shape);
            }
            "array"
        }
        Value::Object(fields) => {
            for (key, field) in fields {
                add_shape(field, &format!("{path}.{key}"), shape);
            }
            "object"
        }
    };
    shape.insert(format!("{path}: {kind}"));
}

fn shape(document: &Value) -> BTreeSet<String> {
    let mut shape = BTreeSet::new();
    add_shape(document, "", &mut shape);
    shape
}

/// Asserts that `today` has every key of the document `old`, with the same type, and returns that document.
#[track_caller]
fn assert_has_keys_of(today: &Value, old: &str) -> Value {
    let old = serde_json::from_str(old).expect("JSON");
    let missing = &shape(&old) - &shape(today);
    assert!(missing.is_empty(), "{missing:?} in {today:#}");
    old
}

/// Starts a bank that has taken a deposit.
fn start_bank(epmd: &Epmd, database: &Database, name: &str) -> BankHost {
    let bank = BankHost::spawn_with(epmd, &database.url(), free_port(), &["--name", name], &[]);
    bank.wait_until_ready();
    bank.deposit("ada", "first", 100);
    bank
}

/// Returns the weight of each finding, and its key without the pid.
fn kinds(document: &Value) -> Vec<(Option<&str>, Option<&str>)> {
    let mut kinds = Vec::new();
    for finding in array(&document["findings"]) {
        kinds.push((finding["weight"].as_str(), finding["key"].as_str().and_then(|key| key.split('<').next())));
    }
    kinds
}

#[test]
#[ignore = "long"]
fn long_health_prints_the_keys_of_the_last_release_for_an_outage() {
    Otp::Host.run("incident::baseline::long_health_prints_the_keys_of_the_last_release_for_an_outage", |otp| {
        let epmd = Epmd::beamline();
        let [mut shop, mut cart, mut stock] =
            ["shop", "cart", "stock"].map(|name| Beam::start(otp, &unique(name), epmd.port(), "c"));
        shop.eval(&format!("Code.compile_string({OUTAGES:?}, \"outages.exs\"); :ok"));
        shop.eval("Outages.payments(); Outages.chain(node()); :ok");
        for peer in [&mut cart, &mut stock] {
            assert_eq!(peer.eval(&format!("Node.connect({}) && :global.sync()", shop.atom())), ":ok");
        }
        cart.eval_until("length(Node.list())", "2");
        cart.eval(":global.sync()");
        cart.kill();
        let output = Program::run("beamline", epmd.port(), &["health", shop.name(), "--cookie", "c", "-o", "json"]);
        let today: Value = serde_json::from_slice(&output.stdout).unwrap();
        let old = assert_has_keys_of(&today, include_str!("1502a50f/health-outage.json"));
        assert_eq!(today["schema_version"], old["schema_version"]);
        assert_eq!(kinds(&today), kinds(&old), "{today:#}");
        assert_eq!(output.status.code(), Some(1));
    });
}

#[test]
fn dashboard_replays_the_recording_of_2d1a66b1() {
    let epmd = Epmd::beamline();
    let replay = Site::start(epmd.port(), &["dashboard", "--replay", &format!("{FOLDER}/2d1a66b1")]);
    let incident = replay.json("/").1;
    assert_eq!(incident["losses"][0]["node"], "cart@127.0.0.1", "{incident}");
    let page = replay.get(&format!("/?at={}", incident["last_ms"]), "text/html").1;
    assert!(page.contains("It waits for a socket in Shop.Payments.charge/2"), "{page}");
}

#[test]
#[ignore = "long"]
fn long_health_prints_the_keys_of_the_last_release_for_failures() {
    Otp::Host.run("incident::baseline::long_health_prints_the_keys_of_the_last_release_for_failures", |otp| {
        let epmd = Epmd::beamline();
        let database = Database::sqlite();
        let name = unique("bank");
        let _bank = start_bank(&epmd, &database, &name);
        let mut shop = Beam::start(otp, &unique("shop"), epmd.port(), "c");
        shop.eval(&format!("Code.compile_string({FAILURES:?}, \"failures.exs\"); Failing.setup()"));
        assert_eq!(shop.eval(&format!("Failing.every_request_raises(); Node.connect(:{name:?})")), "true");
        let output = Program::run("beamline", epmd.port(), &["health", shop.name(), "--cookie", "c", "-o", "json"]);
        let today: Value = serde_json::from_slice(&output.stdout).unwrap();
        let old = assert_has_keys_of(&today, include_str!("1502a50f/health-failures.json"));
        assert_eq!(today["schema_version"], old["schema_version"]);
        assert_eq!(kinds(&today), kinds(&old), "{today:#}");
        assert_eq!(output.status.code(), Some(1));
    });
}

#[test]
fn services_prints_the_keys_of_the_last_release() {
    let epmd = Epmd::beamline();
    let database = Database::sqlite();
    let name = unique("bank");
    let _bank = start_bank(&epmd, &database, &name);
    let services = |flags: &[&str]| {
        let arguments = [&["services", &name, "--cookie", "c", "-o", "json"], flags].concat();
        serde_json::from_slice::<Value>(&Program::run("beamline", epmd.port(), &arguments).stdout).unwrap()
    };
    assert_has_keys_of(&services(&[]), include_str!("1502a50f/services.json"));
    assert_has_keys_of(&services(&["--entities"]), include_str!("1502a50f/entities.json"));
}

#[test]
fn activity_query_has_the_keys_of_the_last_release() {
    Otp::Host.run("incident::baseline::activity_query_has_the_keys_of_the_last_release", |otp| {
        let epmd = Epmd::beamline();
        let database = Database::sqlite();
        let name = unique("bank");
        let _bank = start_bank(&epmd, &database, &name);
        let mut beam = Beam::start(otp, &unique("tool"), epmd.port(), "c");
        beam.eval(&format!("old = :erlang.binary_to_term(File.read!(\"{FOLDER}/1502a50f/activity.etf\")); :ok"));
        beam.eval(&format!("today = :erpc.call(:{name:?}, :net_kernel, :beamline_activity, []); :ok"));
        assert_eq!(beam.eval("Map.keys(old) -- Map.keys(today)"), "[]");
        for rows in ["methods", "kinds"] {
            assert_eq!(beam.eval(&format!("Map.keys(hd(old.{rows})) -- Map.keys(hd(today.{rows}))")), "[]");
        }
    });
}

#[test]
fn dashboard_replays_the_recording_of_32ea49bd() {
    let epmd = Epmd::beamline();
    let replay = Site::start(epmd.port(), &["dashboard", "--replay", &format!("{FOLDER}/32ea49bd")]);
    let incident = replay.json("/").1;
    let page = replay.get(&format!("/?at={}", incident["last_ms"]), "text/html").1;
    assert!(page.contains("Shop.Catalog.title/1 (failures.exs:21) has failed 5 times a second"), "{page}");
}

#[test]
fn dashboard_replays_the_recordings_of_7551fb2e_and_1502a50f() {
    let epmd = Epmd::beamline();
    for commit in ["7551fb2e", "1502a50f"] {
        let replay = Site::start(epmd.port(), &["dashboard", "--replay", &format!("{FOLDER}/{commit}")]);
        let incident = replay.json("/").1;
        let page = replay.get(&format!("/?at={}", incident["last_ms"]), "text/html").1;
        assert!(page.contains("Shop.Catalog.title/1 (failures.exs:21) has failed"), "{page}");
    }
}

/// Opens a commit's recording, and returns it with its last frame that has findings.
fn open_recording(commit: &str) -> (Recording, Frame) {
    let recording = Recording::open(format!("{FOLDER}/{commit}").as_ref()).expect("a recording");
    assert_eq!(recording.damaged_lines(), 0);
    let frame = recording.frame_at(recording.last_with_findings().expect("findings")).expect("a frame");
    (recording, frame)
}

#[test]
fn recording_of_2d1a66b1_keeps_its_events_findings_and_processes() {
    let (recording, frame) = open_recording("2d1a66b1");
    assert!(recording.events().iter().any(|event| event.event == "node_down" && event.node == "cart@127.0.0.1"));
    assert!(frame.findings.iter().any(|finding| finding.key == "down" && finding.is_error));
    assert!(frame.findings.iter().any(|finding| finding.what.contains("Shop.Cart -> Shop.Stock -> Shop.Payments")));
    assert!(frame.nodes.iter().any(|node| node.is_up && node.memory.is_some()));
    assert!(frame.processes.iter().any(|process| process.name == "Shop.Cart" && process.queue > 0));
}

#[test]
fn recordings_since_32ea49bd_keep_their_findings() {
    for commit in ["32ea49bd", "7551fb2e", "1502a50f"] {
        let (_, frame) = open_recording(commit);
        assert_eq!(frame.nodes.len(), 2, "{commit}");
        let finding = &frame.findings[0];
        assert_eq!(finding.key, "failures Shop.Catalog.title/1", "{commit}");
        assert_eq!(finding.advice, "beamline logs shop@127.0.0.1 --level error", "{commit}");
        assert!(finding.is_error, "{commit}");
    }
}
