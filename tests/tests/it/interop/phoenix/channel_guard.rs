//! The check of hand-made channel events, with each form of a subscription's metadata and without the libraries.

use std::assert_matches;

use super::*;

const DEFAULT_DISPATCHER: Atom = atom("Elixir.Phoenix.PubSub");

/// What a channel that intercepts `private` has registered in phoenix 1.8.1 and in 1.8.19, with the serializer replaced.
const OLD_CHANNEL: &str = r#"{:fastlane, self(), Strict, ["private"]}"#;
const NEW_CHANNEL: &str = r#"[Phoenix.Channel.Server | {self(), Strict, ["private"]}]"#;

fn start(otp: Otp) -> Fixture {
    let mut fixture = Fixture::start(otp);
    fixture.beam.eval(STAND_IN);
    fixture.connect();
    fixture
}

/// Sends an event that is not JSON to a topic with one subscriber. Returns whether it was sent, and checks that it then arrives.
fn is_sent(fixture: &mut Fixture, metadata: &str, event: &'static str, dispatcher: &Atom) -> bool {
    fixture.beam.eval(&format!(
        r#"Registry.unregister(:my_pubsub, "room:1"); {{:ok, _}} = Registry.register(:my_pubsub, "room:1", {metadata})"#
    ));
    let event = Event { topic: "room:1", event, payload: term!({1, 2}) };
    let result = fixture.runtime.block_on(fixture.pubsub.broadcast_with_dispatcher("room:1", &event, dispatcher));
    if result.is_ok() {
        assert_eq!(fixture.beam.eval("receive do {:forward_to_local, _, event, _} -> event.payload end"), "{1, 2}");
    } else {
        assert_matches!(result, Err(PubSubError::Payload { .. }));
    }
    result.is_ok()
}

#[test]
fn protects_the_channels_of_old_and_new_releases() {
    Otp::Host.run("phoenix::channel_guard::protects_the_channels_of_old_and_new_releases", |otp| {
        let mut fixture = start(otp);
        for metadata in [OLD_CHANNEL, NEW_CHANNEL] {
            assert!(!is_sent(&mut fixture, metadata, "new", &CHANNEL_SERVER), "{metadata}");
            assert!(is_sent(&mut fixture, metadata, "private", &CHANNEL_SERVER), "{metadata}");
        }
        // The default dispatcher only encodes for the newer form.
        assert!(is_sent(&mut fixture, OLD_CHANNEL, "new", &DEFAULT_DISPATCHER));
        assert!(!is_sent(&mut fixture, NEW_CHANNEL, "new", &DEFAULT_DISPATCHER));

        fixture.beam.eval("defmodule Exits do def fastlane!(_event), do: exit(:no) end; :ok");
        assert!(!is_sent(&mut fixture, &NEW_CHANNEL.replace("Strict", "Exits"), "new", &CHANNEL_SERVER));
    });
}

#[test]
fn channel_in_an_unknown_form_only_gets_plain_json() {
    Otp::Host.run("phoenix::channel_guard::channel_in_an_unknown_form_only_gets_plain_json", |otp| {
        let mut fixture = start(otp);
        for metadata in [
            "{:fastlane, self(), Strict, [], :more}",
            "[Phoenix.Channel.Server | %{serializer: Strict}]",
            "[Phoenix.Channel.Server, self(), Strict]",
        ] {
            assert!(!is_sent(&mut fixture, metadata, "new", &CHANNEL_SERVER), "{metadata}");
        }
        let event = Event { topic: "room:1", event: "new", payload: term!(%{id: 17}) };
        fixture.runtime.block_on(fixture.pubsub.broadcast("room:1", &event)).expect("any channel can encode it");
    });
}

#[test]
fn other_metadata_gets_the_event_with_one_warning() {
    Otp::Host.run("phoenix::channel_guard::other_metadata_gets_the_event_with_one_warning", |otp| {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let writer = file.reopen().expect("a file");
        let _log = test_support::subscribe(tracing_subscriber::fmt().with_writer(writer).finish());
        let warnings = || std::fs::read_to_string(&file).expect("a log").matches("is sent unchecked").count();
        let mut fixture = start(otp);
        assert!(is_sent(&mut fixture, "nil", "new", &CHANNEL_SERVER));
        assert_eq!(warnings(), 0);
        for metadata in ["%{user: 17}", "[Shop.Sender | :state]"] {
            assert!(is_sent(&mut fixture, metadata, "new", &CHANNEL_SERVER), "{metadata}");
            assert_eq!(warnings(), 1);
        }
    });
}
