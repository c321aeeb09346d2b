//! Reads arbitrary datagrams as heartbeats of both kinds of gossip. An accepted name must round-trip in every form.
#![no_main]

use std::time::Duration;

use beamline_proto::gossip::authenticated::{Heartbeat, ReplayWindow};
use beamline_proto::gossip::{self, Secret};

libfuzzer_sys::fuzz_target!(|packet: &[u8]| {
    let secret = Secret::new(b"secret");
    let key = secret.authenticated_key();
    let authenticated = key.open(packet).map(|heartbeat| heartbeat.node);
    // A fuzzer cannot forge a tag, so the packet's last bytes also serve as the time of a sealed heartbeat.
    let time = packet.last_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes));
    for node in [gossip::decode_plain(packet), secret.decode(packet), authenticated].into_iter().flatten() {
        assert_eq!(gossip::decode(&gossip::encode(&node)).as_ref(), Some(&node));
        assert_eq!(secret.decode(&secret.encode(&node, [7; 16])).as_ref(), Ok(&node));
        let heartbeat = Heartbeat { node, time };
        assert_eq!(key.open(&key.seal(&heartbeat, [7; 12])).as_ref(), Ok(&heartbeat));
        let mut window = ReplayWindow::new(Duration::from_secs(30));
        assert!(window.accept(heartbeat.clone(), time).is_ok());
        assert!(window.accept(heartbeat, time).is_err());
    }
});
