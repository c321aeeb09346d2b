//! Hosts with different versions of the state, through rollouts, rollbacks and crashes.

use super::*;

const SHARDS: u16 = 24;

/// Starts hosts with these versions, one after the other. Their ids count from 0.
fn start(versions: &[Option<u16>], seed: u64) -> Cluster {
    let mut cluster = Cluster::empty(SHARDS, seed);
    for (id, version) in (0..).zip(versions) {
        cluster.add_version(id, *version);
        cluster.come_to_rest();
    }
    cluster.moves.clear();
    cluster
}

fn shards_of(cluster: &Cluster, id: u64) -> BTreeSet<Shard> {
    cluster.announced[&HostId(id)].running().collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn no_shard_moves_back_in_a_rollout(pauses: [u8; 3], seed: u64) {
        let mut cluster = start(&[Some(1); 3], seed);
        for (old, pause) in (0..).zip(pauses) {
            cluster.add_version(old + 3, Some(2));
            cluster.run(pause.into());
            cluster.drain(old);
            cluster.come_to_rest();
        }
        cluster.settle();
        let back: Vec<_> = cluster.moves.iter().filter(|(from, to)| from.0 >= 3 && to.0 < 3).collect();
        assert!(back.is_empty(), "{back:?}");
    }

    #[test]
    fn canary_takes_its_share_also_after_a_crash(seed: u64) {
        let mut cluster = start(&[Some(1), Some(1), Some(1), Some(2)], seed);
        assert_eq!(cluster.come_to_rest(), [6; 4]);
        cluster.crash(HostId(1));
        assert_eq!(cluster.come_to_rest(), [8; 3]);
    }

    #[test]
    fn rollback_moves_shards_back_only_from_the_last_new_host(seed: u64) {
        let mut cluster = start(&[Some(2), Some(2), Some(1), Some(1)], seed);
        assert_eq!(cluster.come_to_rest(), [12, 12, 0, 0]);
        cluster.drain(0);
        assert_eq!(cluster.come_to_rest(), [24, 0, 0]);
        cluster.drain(1);
        assert_eq!(cluster.come_to_rest(), [12, 12]);
    }

    #[test]
    fn last_host_of_a_version_prefers_the_next_lower_one(seed: u64) {
        let mut cluster = start(&[Some(3), Some(1), Some(2)], seed);
        cluster.drain(0);
        assert_eq!(cluster.come_to_rest(), [0, 24]);
    }

    #[test]
    fn drain_waits_for_a_joining_host_of_its_version(seed: u64) {
        let mut cluster = start(&[Some(2), Some(1)], seed);
        cluster.add_version(2, Some(2));
        let joining = cluster.announced[&HostId(2)].clone();
        cluster.members.get_mut(&HostId(0)).unwrap().observe(joining, cluster.now);
        cluster.drain(0);
        assert_eq!(cluster.come_to_rest(), [0, 24]);
    }

    #[test]
    fn shards_of_a_crashed_host_stay_with_its_version(newcomer in 1..=2_u16, pause in 0..40_usize, seed: u64) {
        let mut cluster = start(&[Some(1), Some(1), Some(2), Some(2)], seed);
        let orphans = shards_of(&cluster, 3);
        cluster.crash(HostId(3));
        cluster.run(pause);
        // It has never met the owner of those shards.
        cluster.add_version(4, Some(newcomer));
        cluster.come_to_rest();
        let old_hosts = if newcomer == 1 { vec![0, 1, 4] } else { vec![0, 1] };
        for id in old_hosts {
            assert!(shards_of(&cluster, id).is_disjoint(&orphans), "host {id}");
        }
        for id in [2, 4] {
            cluster.crash(HostId(id));
        }
        cluster.settle();
    }

    #[test]
    fn host_without_a_version_counts_as_equal(seed: u64) {
        let mut cluster = start(&[Some(2), None], seed);
        assert_eq!(cluster.come_to_rest(), [12, 12]);
        let mut cluster = start(&[None, Some(1)], seed);
        assert_eq!(cluster.come_to_rest(), [12, 12]);
    }

    #[test]
    fn every_shard_runs_once_with_any_mix_of_versions(
        events in proptest::collection::vec((0..3_u8, proptest::option::of(1..4_u16), 0..60_usize), 1..8),
        seed: u64,
    ) {
        let mut cluster = start(&[Some(1), None, Some(2), Some(3)], seed);
        for (next_id, (event, version, pause)) in (4..).zip(events) {
            // The first host stays, so that new ones always find the cluster.
            let others: Vec<HostId> = cluster.members.keys().copied().skip(1).collect();
            match (event, others.choose(&mut cluster.random)) {
                (0, Some(id)) => cluster.crash(*id),
                (1, Some(id)) => cluster.drain(id.0),
                _ => cluster.add_version(next_id, version),
            }
            cluster.run(pause);
        }
        cluster.come_to_rest();
    }
}
