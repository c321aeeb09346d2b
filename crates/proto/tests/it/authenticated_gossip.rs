//! Tests for authenticated heartbeats, using arbitrary bytes and packets recorded from libcluster 3.6.1 on OTP 28.

use std::time::Duration;

use beamline_proto::gossip::authenticated::{Heartbeat, Key, ReplayWindow};
use beamline_proto::gossip::{self, Rejection, Secret};
use beamline_proto::{Cookie, NodeName};
use proptest::prelude::*;

use crate::gossip::hex;

/// Heartbeats of `shop@127.0.0.1` with the secret `lantern-otter-41`, and their times.
const WITH_SECRET: [(u64, &str); 2] = [
    (
        1799567728873,
        "4c4341470152c5cb5acff966134c797060f74e64b1c8425072663ee72e739dfd9aecf0b3363219426e29199c1512d81a296f10c92ce737",
    ),
    (
        1799567730519,
        "4c43414701ba819fd4bf28942f6f75f23851eb0036223a1e637ae5ba6d59aceb008a8b19a559689fb6151cae880f775259589ec9d2d908",
    ),
];

/// The same node without a secret, and with the cookie `secret`.
const WITH_COOKIE: (u64, &str) = (
    1799567730521,
    "4c434147013bdde60a28d00447b1ef4c3f13abbe1d2eebe75d690d4025afa44e9d73160f2ea3ae9c2d04cf96678912b64414ee4f7fe551",
);

fn key(secret: &str) -> Key {
    Secret::new(secret.as_bytes()).authenticated_key().clone()
}

fn shop() -> NodeName {
    "shop@127.0.0.1".parse().unwrap()
}

#[test]
fn reads_and_writes_the_bytes_of_libcluster() {
    let recorded = WITH_SECRET.map(|packet| (key("lantern-otter-41"), packet));
    for (key, (time, packet)) in recorded.into_iter().chain([(Key::from_cookie(&Cookie::from("secret")), WITH_COOKIE)])
    {
        let packet = hex(packet);
        let heartbeat = Heartbeat { node: shop(), time };
        assert_eq!(key.seal(&heartbeat, packet[5..17].try_into().unwrap()), packet);
        assert_eq!(key.open(&packet), Ok(heartbeat));
    }
}

#[test]
fn cookie_counts_as_utf8_text() {
    let packet = key("sécret").seal(&Heartbeat { node: shop(), time: 1 }, [0; 12]);
    assert!(Key::from_cookie(&Cookie::from("sécret")).open(&packet).is_ok());
}

#[test]
fn rejects_every_changed_or_shortened_packet() {
    let key = key("lantern-otter-41");
    let packet = hex(WITH_SECRET[0].1);
    for at in 0..packet.len() {
        let mut changed = packet.clone();
        changed[at] ^= 2;
        let expected = match at {
            0..4 => Rejection::Junk,
            4 => Rejection::OtherVersion,
            _ => Rejection::OtherKey,
        };
        assert_eq!(key.open(&changed), Err(expected), "byte {at}");
        assert!(key.open(&packet[..at]).is_err(), "{at} bytes");
    }
}

/// Some of these names give the packet the length of an encrypted heartbeat of Gossip.
#[test]
fn each_kind_recognises_the_other_at_any_length() {
    let secret = Secret::new(b"s");
    for length in 1..40 {
        let node: NodeName = format!("{}@h", "a".repeat(length)).parse().unwrap();
        for packet in [gossip::encode(&node), secret.encode(&node, [7; 16])] {
            assert_eq!(key("s").open(&packet), Err(Rejection::Unauthenticated));
        }
        let packet = key("s").seal(&Heartbeat { node, time: 1 }, [7; 12]);
        assert_eq!(gossip::decode_plain(&packet), Err(Rejection::Authenticated));
        assert_eq!(secret.decode(&packet), Err(Rejection::Authenticated));
        assert_eq!(key("t").open(&packet), Err(Rejection::OtherKey));
    }
}

#[test]
fn accepts_each_time_once_and_only_inside_the_window() {
    let skewed = |millis, is_ahead| Err(Rejection::Skewed { node: shop(), millis, is_ahead });
    let mut window = ReplayWindow::new(Duration::from_millis(100));
    for (time, now, expected) in [
        (899, 1000, skewed(101, false)),
        (1101, 1000, skewed(101, true)),
        (u64::MAX, 1000, skewed(u64::MAX - 1000, true)),
        (900, 1000, Ok(shop())),
        (900, 1000, Err(Rejection::Replayed)),
        (1100, 1000, Ok(shop())),
        (1099, 1000, Err(Rejection::Replayed)),
        // An old copy says nothing about the clock of a node whose latest heartbeat was fine.
        (1, 1000, Err(Rejection::Replayed)),
        (1100, 1200, Err(Rejection::Replayed)),
        (1100, 1201, skewed(101, false)),
    ] {
        assert_eq!(window.accept(Heartbeat { node: shop(), time }, now), expected, "{time} at {now}");
    }
}

proptest! {
    #[test]
    fn heartbeats_round_trip(name in "[a-zé]{1,127}@[a-z.]{1,127}", time: u64, nonce: [u8; 12]) {
        let heartbeat = Heartbeat { node: name.parse().unwrap(), time };
        let key = key("s");
        prop_assert_eq!(key.open(&key.seal(&heartbeat, nonce)), Ok(heartbeat));
    }

    #[test]
    fn arbitrary_bytes_are_rejected(body in prop::collection::vec(any::<u8>(), 0..1200)) {
        prop_assert!(key("s").open(&[b"LCAG\x01".as_slice(), &body].concat()).is_err());
    }
}
