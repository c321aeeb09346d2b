//! Reads arbitrary bytes as each kind of frame between a router and a host. What is accepted must round-trip.
#![no_main]

#[allow(dead_code, unused_imports, reason = "the module is private to its crate, and only a part is needed here")]
#[path = "../../crates/entities/src/frame.rs"]
mod frame;
#[allow(dead_code, unused_imports, reason = "the module is private to its crate, and only a part is needed here")]
#[path = "../../crates/entities/src/parts.rs"]
mod parts;
#[allow(dead_code, unused_imports, reason = "the module is private to its crate, and only a part is needed here")]
#[path = "../../crates/entities/src/protocol/mod.rs"]
mod protocol;

use bytes::Bytes;
use frame::{Body, FailureFrame, Headers, RequestHead, Wait};
use parts::{Assembly, Position};

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let mut payload = Bytes::copy_from_slice(data);
    if let Ok(head) = RequestHead::split(&mut payload)
        && let Ok(body) = Body::read(&payload)
    {
        assert_eq!([&head.encode()[..], &Body::start(body.id, body.trace.as_deref()), &body.term].concat(), data);
    }
    let _ = Headers::split(&mut payload);
    let _ = FailureFrame::read(data);
    if let Ok((number, id, wait)) = Wait::read(data) {
        assert!(data.starts_with(&wait.encode(number, &Body::start(id, None))));
    }
    let mut assembly = Assembly::default();
    if let Ok(states) = assembly.add(data).and_then(|()| assembly.finish()) {
        let part = Position::START.part(states.iter(), usize::MAX).expect("all states have a start");
        // The states are sorted on the way.
        assert_eq!(part.len(), data.len());
        let _ = Position::read(data).map(|position| position.part(states.iter(), 8));
    }
});
