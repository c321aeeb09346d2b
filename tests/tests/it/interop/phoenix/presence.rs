//! Presence in one replica set with the real `Phoenix.Tracker` and `Phoenix.Presence`.

use std::collections::BTreeSet;
use std::path::Path;

use beamline::presence::{Presence, Tracked};
use serde::Deserialize;
use whole_clusters::speed_target;

use super::*;

/// Enough topics to reach most of ten shards.
const ROOMS: usize = 20;

#[derive(Serialize, Deserialize)]
struct Meta {
    version: u32,
}

/// The options that a test gives to both the Rust and the Elixir replicas.
#[derive(Clone, Copy)]
struct Options {
    pool_size: u32,
    broadcast_period: Duration,
    down_period: Duration,
}

struct Member {
    node: Node,
    presence: Presence,
}

impl Member {
    fn start(runtime: &Runtime, epmd: &Epmd, visibility: Visibility, options: Options) -> Member {
        let builder = Node::builder(unique("rust")).cookie("secret").epmd(EpmdConfig::on_port(epmd.port()));
        let node = runtime.block_on(builder.visibility(visibility).start()).expect("the node should start");
        let pubsub = runtime.block_on(PubSub::new(&node, "my_pubsub")).expect("the PubSub should start");
        let builder = Presence::builder(&pubsub, "Online").pool_size(options.pool_size);
        let builder = builder.broadcast_period(options.broadcast_period).down_period(options.down_period);
        Member { node, presence: builder.start().expect("valid options") }
    }

    fn connect(&self, runtime: &Runtime, peer: &str) {
        runtime.block_on(self.node.connect(&peer.parse().expect("a name"))).expect("the peer should accept");
    }

    fn join(&self, key: &str) -> Vec<Tracked> {
        let track = |room| self.presence.track(&format!("room:{room}"), key, &Meta { version: 0 });
        (0..ROOMS).map(track).collect::<Result<_, _>>().expect("valid entries")
    }
}

fn list(presence: &Presence, topic: &str) -> String {
    let mut entries = Vec::new();
    for entry in presence.list(topic) {
        let meta: Meta = entry.meta().expect("the metadata of the test");
        entries.push(format!("{}={}", entry.key().as_str().expect("a string"), meta.version));
    }
    entries.sort();
    entries.join(" ")
}

fn update(entries: &[Tracked], version: u32) {
    for entry in entries {
        entry.update(&Meta { version }).expect("a tracked entry");
    }
}

/// Waits until each node lists `expected` in every room.
fn agree(beams: &mut [Beam], members: &[&Member], expected: &str) {
    for beam in beams {
        beam.eval_until(&format!("Online.lists({ROOMS})"), &format!("[{expected:?}]"));
    }
    for member in members {
        wait_until(&format!("{} lists {expected}", member.node.name()), DEADLINE, || {
            let lists: BTreeSet<String> =
                (0..ROOMS).map(|room| list(&member.presence, &format!("room:{room}"))).collect();
            if lists.iter().eq([expected]) { Ok(()) } else { Err(format!("{lists:?}")) }
        });
    }
}

fn start_tracker(otp: Otp, epmd: &Epmd, folder: &Path, options: Options) -> Beam {
    let mut beam = Beam::start(otp, &unique("shop"), epmd.port(), "secret");
    run_script(&mut beam, folder, "tracker.exs");
    beam.eval(&format!(
        "Online.start(pool_size: {}, broadcast_period: {}, down_period: {})",
        options.pool_size,
        options.broadcast_period.as_millis(),
        options.down_period.as_millis()
    ));
    beam
}

fn shares_entries_with_real_trackers(test: &str, pool_size: u32) {
    let options =
        Options { pool_size, broadcast_period: Duration::from_millis(100), down_period: Duration::from_secs(5) };
    let Some(folder) = elixir_libraries(test, "phoenix_pubsub") else { return };
    Otp::Host.run(test, |otp| {
        let runtime = Runtime::new().expect("a runtime");
        let doomed_runtime = Runtime::new().expect("a runtime");
        let epmd = Epmd::beamline();
        let mut beams = [(); 2].map(|()| start_tracker(otp, &epmd, &folder, options));
        let second = beams[1].atom();
        beams[0].eval(&format!("true = Node.connect({second})"));
        beams[0].eval(&format!(r#"ada = Online.join("ada", {ROOMS})"#));
        beams[1].eval(&format!(r#"Online.join("bob", {ROOMS})"#));
        let hidden = Member::start(&runtime, &epmd, Visibility::Hidden, options);
        let doomed = Member::start(&doomed_runtime, &epmd, Visibility::Hidden, options);
        let cy = hidden.join("cy");
        let _di = doomed.join("di");
        let names = [beams[0].name(), beams[1].name(), doomed.node.name().as_str()].map(str::to_owned);
        for name in &names {
            hidden.connect(&runtime, name);
        }
        for name in &names[..2] {
            doomed.connect(&doomed_runtime, name);
        }
        agree(&mut beams, &[&hidden, &doomed], "ada=0 bob=0 cy=0 di=0");

        update(&cy, 1);
        beams[0].eval(&format!(r#"Online.update(ada, "ada", {ROOMS}, 1)"#));
        drop(hidden.join("gone"));
        agree(&mut beams, &[&hidden, &doomed], "ada=1 bob=0 cy=1 di=0");

        // A partition, with changes on both sides. The wrong cookie keeps Elixir from dialing again.
        for beam in &mut beams {
            beam.eval(&format!("hidden = {:?}; Node.set_cookie(hidden, :wrong)", hidden.node.name()));
        }
        for name in &names {
            hidden.node.disconnect(&name.parse().expect("a name"));
        }
        agree(&mut beams, &[&doomed], "ada=1 bob=0 di=0");
        agree(&mut [], &[&hidden], "cy=1");
        update(&cy, 2);
        let _ed = hidden.join("ed");
        beams[0].eval(&format!(r#"Process.exit(ada, :kill); Online.join("al", {ROOMS})"#));
        agree(&mut beams, &[&doomed], "al=0 bob=0 di=0");
        for beam in &mut beams {
            beam.eval("Node.set_cookie(hidden, :secret)");
        }
        for name in &names {
            hidden.connect(&runtime, name);
        }
        agree(&mut beams, &[&hidden, &doomed], "al=0 bob=0 cy=2 di=0 ed=0");

        // Neither node says goodbye.
        beams[1].kill();
        drop(doomed_runtime);
        agree(&mut beams[..1], &[&hidden], "al=0 cy=2 ed=0");

        runtime.block_on(hidden.node.drain(DEADLINE));
        agree(&mut beams[..1], &[], "al=0");
        assert!(!beams[0].log().contains("terminating"), "{}", beams[0].log());
    });
}

#[test]
fn shares_entries_with_real_trackers_of_one_shard() {
    shares_entries_with_real_trackers("phoenix::presence::shares_entries_with_real_trackers_of_one_shard", 1);
}

#[test]
fn shares_entries_with_real_trackers_of_ten_shards() {
    shares_entries_with_real_trackers("phoenix::presence::shares_entries_with_real_trackers_of_ten_shards", 10);
}

#[test]
fn shares_entries_with_a_real_tracker_that_started_before_its_vm_had_a_name() {
    let test = "phoenix::presence::shares_entries_with_a_real_tracker_that_started_before_its_vm_had_a_name";
    let options =
        Options { pool_size: 1, broadcast_period: Duration::from_millis(100), down_period: Duration::from_secs(5) };
    let Some(folder) = elixir_libraries(test, "phoenix_pubsub") else { return };
    Otp::Host.run(test, |otp| {
        let runtime = Runtime::new().expect("a runtime");
        let epmd = Epmd::beamline();
        let mut beam = Beam::start(otp, &unique("shop"), epmd.port(), "secret");
        run_script(&mut beam, &folder, "tracker.exs");
        beam.eval(&format!(
            r#"Online.start(adapter: Unnamed, broadcast_period: 100, down_period: 5000); Online.join("early", {ROOMS})"#
        ));
        // The delta goes out while nobody can receive it.
        beam.eval_until("!Phoenix.Tracker.State.has_delta?(:sys.get_state(Online_shard0).presences)", "true");
        let member = Member::start(&runtime, &epmd, Visibility::Hidden, options);
        let _bot = member.join("bot");
        member.connect(&runtime, beam.name());
        beam.eval(&format!(r#"Online.join("late", {ROOMS})"#));
        agree(&mut [beam], &[&member], "bot=0 early=0 late=0");
    });
}

#[test]
fn real_channel_gets_presence_diffs() {
    with_real_channel("phoenix::presence::real_channel_gets_presence_diffs", |fixture, browser| {
        fixture.beam.eval("defmodule Who do use Phoenix.Presence, otp_app: :shop, pubsub_server: :my_pubsub end; :ok");
        fixture.beam.eval("{:ok, _} = Supervisor.start_link([Who], strategy: :one_for_one, max_restarts: 0)");
        let presence = Presence::new(&fixture.pubsub, "Who").expect("valid options");
        let _ada = presence.track("room:1", "17", &Meta { version: 3 }).expect("a valid entry");
        let (event, joined) = browser.event();
        assert_eq!((event, &joined["joins"]["17"]["metas"][0]["version"]), (json!("presence_diff"), &json!(3)));
        assert_eq!(fixture.beam.eval(r#"length(Who.get_by_key("room:1", "17").metas)"#), "1");

        // The entry leaves long before the down period of 30 s.
        let started = std::time::Instant::now();
        fixture.runtime.block_on(fixture.node.drain(DEADLINE));
        assert_eq!(browser.event().1, json!({"joins": {}, "leaves": joined["joins"]}));
        speed_target("leaving in a drain", started.elapsed(), Duration::from_secs(25));
    });
}

/// Prints the Rust node's traffic and memory for 100 000 entries in each direction.
#[test]
#[ignore = "long"]
fn long_shares_100_000_entries() {
    let test = "phoenix::presence::long_shares_100_000_entries";
    // These are the defaults. Phoenix scans all entries for each delta, so with a short period it falls behind any peer.
    let options =
        Options { pool_size: 1, broadcast_period: Duration::from_millis(1500), down_period: Duration::from_secs(30) };
    let Some(folder) = elixir_libraries(test, "phoenix_pubsub") else { return };
    Otp::Host.run(test, |otp| {
        let runtime = Runtime::new().expect("a runtime");
        let epmd = Epmd::beamline();
        let mut beam = start_tracker(otp, &epmd, &folder, options);
        let member = Member::start(&runtime, &epmd, Visibility::Hidden, options);
        member.connect(&runtime, beam.name());
        let rust = format!("{:?}", member.node.name());
        let mut entries = Vec::new();
        let mut count = 0;
        for total in [10_000, 50_000, 100_000] {
            for key in count..total {
                entries.push(member.presence.track("rust", key.to_string(), &Meta { version: 0 }).expect("a valid entry"));
            }
            beam.eval_until(r#"length(Phoenix.Tracker.list(Online, "rust"))"#, &total.to_string());
            beam.eval(&format!(
                r#"for key <- {count}..{}, do: {{:ok, _}} = Phoenix.Tracker.track(Online, spawn(fn -> Process.sleep(:infinity) end),
                "elixir", key, %{{version: 0}}); :ok"#,
                total - 1
            ));
            wait_until("the Rust node lists all entries", DEADLINE, || match member.presence.list("elixir").len() {
                listed if listed == total => Ok(()),
                listed => Err(listed.to_string()),
            });
            count = total;
            let usage = format!("{{:erpc.call({rust}, :erlang, :statistics, [:io]), :erpc.call({rust}, :erlang, :memory, [:total])}}");
            println!("{total} entries on each side: {}", beam.eval(&usage));
        }
        // Once both agree, only empty heartbeats remain.
        beam.eval(&format!("written = fn -> elem(elem(:erpc.call({rust}, :erlang, :statistics, [:io]), 1), 1) end"));
        beam.eval("Process.sleep(5000); before = written.()");
        std::thread::sleep(options.broadcast_period * 50);
        assert_eq!(beam.eval("written.() - before < 10_000"), "true");
        drop(entries);
        beam.eval_until(r#"length(Phoenix.Tracker.list(Online, "rust"))"#, "0");
    });
}
