//! The memory that moving states take.

use std::alloc::System;

use beamline::term::Binary;
use cap::Cap;

use crate::common::{Cluster, Command, call, eventually};

#[global_allocator]
static HEAP: Cap<System> = Cap::new(System, usize::MAX);

const MEGABYTE: usize = 1_000_000;

/// Drains a host with these states. Returns the most that both hosts together have needed in addition to one copy of them.
async fn overhead_of_a_drain(count: usize, size: usize) -> usize {
    let mut cluster = Cluster::new();
    let lists = cluster.add_with(1, |builder| builder.shards(256)).await;
    for id in 0..count {
        call(&lists, &id.to_string(), Command::Pad(Binary::from(vec![0; size]))).await.unwrap();
    }
    let before = HEAP.allocated();
    let new = cluster.add_with(2, |builder| builder.shards(256)).await;
    eventually("the successor is ready", || new.is_ready()).await;
    cluster.drain(1).await;
    let overhead = HEAP.max_allocated() - before;
    for id in 0..count {
        let sizes = call(&new, &id.to_string(), Command::Pad(Binary::from(Vec::new()))).await.unwrap();
        assert_eq!(sizes, [0, size as u64]);
    }
    overhead
}

#[tokio::test(start_paused = true)]
async fn many_large_states_move_within_a_budget() {
    if test_support::passed_in_own_process() {
        return;
    }
    let overhead = overhead_of_a_drain(200, MEGABYTE).await;
    assert!(overhead < 100 * MEGABYTE, "{} MB", overhead / MEGABYTE);
}
