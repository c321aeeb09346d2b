//! PubSub, channels, Presence and LiveDashboard, with the real Phoenix and with messages that were recorded from it.

mod channel_guard;
mod live_dashboard;
mod presence;
mod upload;

use std::assert_matches;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;

use beamline::node::{Epmd as EpmdConfig, Visibility};
use beamline::prelude::*;
use beamline::pubsub::{Broadcast, PubSub, PubSubError, Subscription};
use beamline::term::serde::to_term;
use beamline::term::term;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::runtime::Runtime;
use whole_clusters::{Beam, DEADLINE, Epmd, Otp, elixir_libraries, unique, wait_until};

const CHANNEL_SERVER: Atom = atom("Elixir.Phoenix.Channel.Server");

#[derive(Serialize)]
#[serde(rename = "%Phoenix.Socket.Broadcast")]
struct Event {
    topic: &'static str,
    event: &'static str,
    payload: Term,
}

/// A rust-only node with the PubSub `:my_pubsub`, and an Elixir node that it is connected to.
struct Fixture {
    runtime: Runtime,
    node: Node,
    pubsub: PubSub,
    beam: Beam,
    _epmd: Epmd,
}

impl Fixture {
    fn start(otp: Otp) -> Fixture {
        let runtime = Runtime::new().expect("a runtime");
        let epmd = Epmd::beamline();
        let beam = Beam::start(otp, &unique("shop"), epmd.port(), "secret");
        let builder = Node::builder(unique("rust")).cookie("secret").epmd(EpmdConfig::on_port(epmd.port()));
        let node = runtime.block_on(builder.visibility(Visibility::RustOnly).start()).expect("the node should start");
        let pubsub = runtime.block_on(PubSub::new(&node, "my_pubsub")).expect("the PubSub should start");
        Fixture { runtime, node, pubsub, beam, _epmd: epmd }
    }

    /// Connects the nodes, and waits until they see each other's PubSub.
    fn connect(&mut self) {
        self.beam.eval(&format!("true = Node.connect({:?})", self.node.name()));
        self.beam.eval_until(r#"length(:pg.get_members(Phoenix.PubSub, :"Elixir.my_pubsub.Adapter"))"#, "2");
        let scope = self.node.pg("Elixir.Phoenix.PubSub").expect("a running scope");
        wait_until("the Rust node sees the worker", DEADLINE, || {
            let members = scope.members(&atom("Elixir.my_pubsub.Adapter").into());
            if members.remote().is_empty() { Err(String::new()) } else { Ok(()) }
        });
    }
}

fn next(runtime: &Runtime, subscription: &mut Subscription) -> Broadcast {
    let next = runtime.block_on(async { tokio::time::timeout(DEADLINE, subscription.next()).await });
    next.expect("a broadcast should arrive").expect("the node should be running")
}

/// A browser's side of a Phoenix socket, which sends frames of under 126 bytes.
struct Browser(BufReader<TcpStream>);

impl Browser {
    fn join(port: &str, topic: &str) -> Browser {
        let mut stream = TcpStream::connect(format!("127.0.0.1:{port}")).expect("the endpoint should listen");
        stream.set_read_timeout(Some(DEADLINE)).expect("a timeout");
        let upgrade = "GET /socket/websocket?vsn=2.0.0 HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\n\
                       Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
                       Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n";
        stream.write_all(upgrade.as_bytes()).expect("a write");
        let mut browser = Browser(BufReader::new(stream));
        let head: Vec<String> =
            (&mut browser.0).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        assert!(head[0].starts_with("HTTP/1.1 101"), "{head:?}");
        let join = json!(["1", "1", topic, "phx_join", {}]).to_string();
        // A text frame whose mask is zero.
        let frame = [&[0x81, 0x80 | join.len() as u8, 0, 0, 0, 0], join.as_bytes()].concat();
        browser.0.get_mut().write_all(&frame).expect("a write");
        assert_eq!(browser.event().1["status"], "ok");
        browser
    }

    fn frame(&mut self) -> Vec<u8> {
        let mut header = [0; 2];
        self.0.read_exact(&mut header).expect("a frame");
        let mut length = u16::from(header[1]);
        if length == 126 {
            self.0.read_exact(&mut header).expect("a frame");
            length = u16::from_be_bytes(header);
        }
        let mut body = vec![0; length.into()];
        self.0.read_exact(&mut body).expect("a frame");
        body
    }

    /// Returns the name and payload of the next JSON event.
    fn event(&mut self) -> (Value, Value) {
        let message: Value = serde_json::from_slice(&self.frame()).expect("JSON");
        (message[3].clone(), message[4].clone())
    }
}

/// Runs a script of this directory with the libraries in `folder`, and returns its result.
fn run_script(beam: &mut Beam, folder: &Path, script: &str) -> String {
    beam.eval(&format!("Enum.each(Path.wildcard(~S|{}/*/ebin|), &Code.prepend_path/1)", folder.display()));
    beam.eval(&format!("elem(Code.eval_file(~S|{}/tests/it/interop/phoenix/{script}|), 0)", env!("CARGO_MANIFEST_DIR")))
}

/// Starts the endpoint and joins `room:1`. The Elixir node's driver monitors the channel and the PubSub's worker.
fn with_real_channel(test: &str, check: impl FnOnce(&mut Fixture, &mut Browser)) {
    let Some(folder) = elixir_libraries(test, "phoenix").and_then(|_| elixir_libraries(test, "bandit")) else { return };
    Otp::Host.run(test, |otp| {
        let mut fixture = Fixture::start(otp);
        let port = run_script(&mut fixture.beam, &folder, "endpoint.exs");
        let mut browser = Browser::join(&port, "room:1");
        fixture.connect();
        fixture.beam.eval(r#"Process.monitor(:room); Process.monitor(:"Elixir.my_pubsub.Adapter")"#);
        let log = fixture.beam.log();
        check(&mut fixture, &mut browser);
        assert_eq!(fixture.beam.eval("receive do message -> message after 0 -> :no_exit end"), ":no_exit");
        assert_eq!(fixture.beam.log(), log);
    });
}

#[test]
fn real_channel_receives_json_and_binary_events() {
    with_real_channel("phoenix::real_channel_receives_json_and_binary_events", |fixture, browser| {
        let Fixture { runtime, pubsub, beam, .. } = fixture;
        let refused = runtime.block_on(pubsub.broadcast_event("room:1", "bad", &BTreeMap::from([("at", (1, 2))])));
        assert_matches!(refused, Err(PubSubError::Payload { .. }));

        let order = json!({"id": 17, "items": ["té", null, 1.5, true], "by": {}});
        runtime.block_on(pubsub.broadcast_event("room:1", "new", &order)).expect("the event should be sent");
        assert_eq!(browser.event(), (json!("new"), order));
        runtime.block_on(pubsub.broadcast_binary_event("room:1", "new", &[0, 255])).expect("the event should be sent");
        assert_eq!(browser.frame(), b"\x02\x06\x03room:1new\x00\xff");

        let mut subscription = pubsub.subscribe("room:1");
        beam.eval(r#"Endpoint.broadcast("room:1", "back", %{id: 18})"#);
        let received = next(runtime, &mut subscription).term().expect("a term").to_string();
        assert_eq!(received, r#"%Phoenix.Socket.Broadcast{event: "back", payload: %{id: 18}, topic: "room:1"}"#);
    });
}

/// The messages that `Endpoint.broadcast/3` of phoenix 1.8.19 and phoenix_pubsub 2.4.1 sent to another node, with the
/// PubSub `:my_pubsub`. Those of 1.8.1 and 2.2.0 are the same.
const RECORDED: [&str; 2] = [
    r#"{:forward_to_local, "room:1", %{__struct__: Phoenix.Socket.Broadcast, event: "new",
        payload: %{id: 17, items: ["tea", nil, 1.5]}, topic: "room:1"}, Phoenix.Channel.Server}"#,
    r#"{:forward_to_local, "room:1", %{__struct__: Phoenix.Socket.Broadcast, event: "new",
        payload: {:binary, <<0, 255>>}, topic: "room:1"}, Phoenix.Channel.Server}"#,
];

/// Plays the PubSub's worker, and a channel whose serializer rejects every event, without the libraries.
const STAND_IN: &str = r#"
    {:ok, _} = :pg.start(Phoenix.PubSub);
    group = :"Elixir.my_pubsub.Adapter";
    :ok = :pg.join(Phoenix.PubSub, group, self());
    defmodule Strict do def fastlane!(_event), do: raise(ArgumentError) end;
    {:ok, _} = Registry.start_link(keys: :duplicate, name: :my_pubsub);
    {:ok, _} = Registry.register(:my_pubsub, "room:1", [Phoenix.Channel.Server | {self(), Strict, []}])"#;

#[test]
fn channel_events_equal_the_recorded_ones() {
    #[derive(Serialize)]
    struct Order {
        id: u32,
        items: Vec<Value>,
    }
    Otp::Host.run("phoenix::channel_events_equal_the_recorded_ones", |otp| {
        let mut fixture = Fixture::start(otp);
        fixture.beam.eval(STAND_IN);
        fixture.connect();
        let Fixture { runtime, pubsub, beam, .. } = &mut fixture;
        let mut subscription = pubsub.subscribe("room:1");

        let refused = runtime.block_on(pubsub.broadcast_event("room:1", "new", &BTreeMap::from([("at", (1, 2))])));
        let message = refused.expect_err("a tuple is not JSON").to_string();
        assert!(message.starts_with(r#"cannot broadcast the channel event: "at" holds a tuple"#), "{message}");
        let hand_made = Event { topic: "room:1", event: "new", payload: term!({1, 2}) };
        runtime.block_on(pubsub.broadcast("room:1", &hand_made)).expect_err("the channel cannot encode it");

        let order = Order { id: 17, items: vec![json!("tea"), json!(null), json!(1.5)] };
        let hand_made = Event { payload: to_term(&order).expect("a term"), ..hand_made };
        runtime.block_on(pubsub.broadcast_event("room:1", "new", &order)).expect("the event should be sent");
        runtime.block_on(pubsub.broadcast_binary_event("room:1", "new", &[0, 255])).expect("the event should be sent");
        runtime.block_on(pubsub.broadcast("room:1", &hand_made)).expect("the event should be sent");
        for recorded in [RECORDED[0], RECORDED[1], RECORDED[0]] {
            beam.eval(&format!("recorded = {recorded}; ^recorded = receive do message -> message end"));
            beam.eval("for pid <- :pg.get_members(Phoenix.PubSub, group), pid != self(), do: send(pid, recorded)");
        }
        // The subscriber has its own node's three events, followed by the recorded ones.
        let mut received = Vec::new();
        for _ in 0..6 {
            let broadcast = next(runtime, &mut subscription);
            received.push((broadcast.dispatcher().clone(), broadcast.term().expect("a term")));
        }
        assert_eq!(received[..3], received[3..]);
    });
}

#[test]
fn hand_made_channel_event_crashes_no_real_channel() {
    with_real_channel("phoenix::hand_made_channel_event_crashes_no_real_channel", |fixture, browser| {
        let Fixture { runtime, pubsub, beam, .. } = fixture;
        let peer: NodeName = beam.name().parse().expect("a name");
        let send_each_way = |event: &Event| {
            [
                runtime.block_on(pubsub.broadcast(event.topic, event)),
                runtime.block_on(pubsub.broadcast_with_dispatcher(event.topic, event, &CHANNEL_SERVER)),
                runtime.block_on(pubsub.direct_broadcast(&peer, event.topic, event)),
            ]
        };
        let pair = Term::map([(term!(:pair), term!({1, 2}))]);
        for result in send_each_way(&Event { topic: "room:1", event: "new", payload: pair.clone() }) {
            assert_matches!(result, Err(PubSubError::Payload { .. }));
        }

        // These payloads are not plain JSON either, but the application can handle them.
        let date = Term::map([
            (term!(:__struct__), Term::atom("Elixir.Date")),
            (term!(:calendar), Term::atom("Elixir.Calendar.ISO")),
            (term!(:year), 2026.into()),
            (term!(:month), 1.into()),
            (term!(:day), 2.into()),
        ]);
        for (event, payload, received) in [
            ("new", Term::map([(term!(:id), 17.into())]), json!({"id": 17})),
            ("new", Term::map([(term!(:on), date)]), json!({"on": "2026-01-02"})),
            ("private", pair.clone(), json!({"sum": 3})),
        ] {
            for result in send_each_way(&Event { topic: "room:1", event, payload }) {
                result.expect("the event should be sent");
                assert_eq!(browser.event(), (json!(event), received.clone()));
            }
        }
        beam.eval(r#"Endpoint.subscribe("live")"#);
        for result in send_each_way(&Event { topic: "live", event: "new", payload: pair }) {
            result.expect("no channel has joined the topic");
            assert_eq!(beam.eval("receive do %{payload: payload} -> payload end"), "%{pair: {1, 2}}");
        }
    });
}
