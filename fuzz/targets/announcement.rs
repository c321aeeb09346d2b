//! Gives arbitrary announcements to a host of entities, whose own announcement must stay valid.
#![no_main]

#[allow(dead_code, unused_imports, reason = "the module is private to its crate, and only a part is needed here")]
#[path = "../../crates/entities/src/protocol/mod.rs"]
mod protocol;

use std::time::Duration;

use beamline_term::serde::{from_bytes, to_bytes};
use bytes::Bytes;
use protocol::{Announcement, Effect, HostId, Layout, Member, States};

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let layout = Layout { shards: 4, is_leased: false };
    let mut member = Member::new(HostId(1), "a@h".to_owned(), 5, layout, Duration::ZERO);
    let mut now = Duration::ZERO;
    for payload in data.split(|byte| *byte == 0xfe) {
        if let Some(peer) = from_bytes(&Bytes::copy_from_slice(payload)).ok().filter(Announcement::is_valid) {
            let encoded = to_bytes(&peer).expect("an announcement can be encoded").into();
            assert_eq!(from_bytes(&encoded).ok().as_ref(), Some(&peer));
            member.observe(peer);
        }
        now += Duration::from_secs(1);
        member.step(now);
        while let Some(effect) = member.next_effect() {
            match effect {
                Effect::Close(shard, _) => member.stopped(shard),
                Effect::Fetch { shard, token, .. } => member.fetched(shard, token, States::new()),
                _ => {}
            }
        }
        assert!(member.announcement().is_valid());
    }
});
