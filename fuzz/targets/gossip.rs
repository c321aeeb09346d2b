//! Reads arbitrary datagrams as heartbeats, with and without a secret. An accepted name must round-trip in both forms.
#![no_main]

use beamline_proto::gossip::{self, Secret};

libfuzzer_sys::fuzz_target!(|packet: &[u8]| {
    let secret = Secret::new(b"secret");
    for node in [gossip::decode_plain(packet), secret.decode(packet)].into_iter().flatten() {
        assert_eq!(gossip::decode(&gossip::encode(&node)).as_ref(), Some(&node));
        assert_eq!(secret.decode(&secret.encode(&node, [7; 16])).ok(), Some(node));
    }
});
