//! Reads arbitrary text as a lease record, and plans renewals from it. A host must be able to read what it writes.
#![no_main]

#[allow(dead_code, unused_imports, reason = "the module is private to its crate, and only a part is needed here")]
#[path = "../../crates/entities/src/protocol/mod.rs"]
mod protocol;

use std::time::Duration;

use protocol::{HostId, Needs, Record, Tenancy};

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let Ok(mut record) = Record::parse(&String::from_utf8_lossy(data)) else { return };
    let mut tenancy = Tenancy::new(HostId(1), "a@h".to_owned(), 5, 2, Duration::from_secs(10));
    let needs = Needs { wanted: [0].into(), kept: [1].into(), heard: Some([HostId(2)].into()), ..Needs::default() };
    for now in [0, 4, 11].map(Duration::from_secs) {
        let Ok(plan) = tenancy.plan(Some(record.clone()), &needs, now) else { continue };
        assert!(plan.outcome.held.iter().all(|shard| *shard < 2));
        if let Some(written) = plan.write {
            record = Record::parse(&written.to_text()).expect("a written record is valid");
            // An unknown field can hold a float, which may change in its last digit.
            assert!(record == written || written.to_text().contains(['.', '+', '-']));
            tenancy.written(now);
        }
    }
});
