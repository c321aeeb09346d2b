//! The list of scripts: runs with a fixed order of faults, in which the seed only chooses delays and the like.
//!
//! Only the binary has a seeded entropy source, so each script's test starts that, with `--script NAME`.

use crate::Violation;

/// Passes the scripts of each module to a macro. The compiler reports a script that is missing here as unused.
#[macro_export]
macro_rules! with_scripts {
    ($receiver:ident) => {
        $receiver! {
            regressions => [
                link_over_a_stale_connection_does_not_report_a_live_process_as_dead,
                name_that_is_lost_after_a_clean_audit_is_restored,
                lock_on_the_holders_own_node_is_left_alone,
                resumed_node_sends_a_tick_at_once,
                blocked_merge_backs_off,
                crash_costs_each_node_a_linear_number_of_messages,
                scope_that_starts_late_is_found_within_two_seconds,
                rust_only_node_polls_one_member_however_many_there_are,
                rust_only_node_finds_a_new_member_after_the_polled_one_hangs,
                heavy_cluster_settles_while_one_link_drops_packets,
                cluster_settles_when_a_link_breaks_soon_after_another_node_restarted,
                gossip_finds_a_node_that_restarts_at_once_within_two_seconds,
                heavy_mixed_cluster_settles_if_one_end_of_the_broken_link_is_a_rust_node,
                heavy_cluster_settles_again_when_a_node_restarts_behind_the_broken_link,
                node_that_stepped_aside_returns_when_the_other_end_crashes,
                silent_peers_in_discovery_hold_up_no_call,
                failed_dials_only_cause_early_heartbeats_in_a_small_cluster,
            ],
            changing_lists::scripts => [
                unlisted_node_stays_until_its_keeper_is_gone,
                member_that_was_never_listed_can_be_the_keeper,
                unlisted_nodes_do_not_keep_each_other,
                unlisted_node_outlasts_a_pause_of_its_keeper_but_not_its_own,
                vanished_list_disconnects_only_silent_nodes_until_it_returns,
                member_whose_list_vanished_is_a_keeper,
                unlisted_node_finishes_its_drain,
                draining_node_that_falls_silent_is_pruned,
                without_pruning_a_lost_node_gets_no_calls_and_is_forgotten,
            ],
            entities::operations::scripts => [
                every_other_host_is_replaced_while_one_is_frozen,
                frozen_host_holds_up_no_takeover_and_overrules_nothing,
            ],
            entities::stored::evictions::regressions => [
                reset_connection_evicts_no_host,
                slow_database_moves_no_shard,
                busy_hosts_move_no_shard,
                starved_host_leaves_its_shards_to_the_others,
                crash_next_to_a_slow_database_moves_shards_once,
                heavy_hosts_that_reach_only_the_database_settle_without_an_eviction,
                entities_are_back_within_a_second_of_a_kill,
                entities_are_back_within_three_seconds_of_a_freeze,
                task_that_blocks_for_less_than_a_lease_finishes,
                lone_host_is_back_within_a_second_of_its_restart,
                host_with_a_whole_lease_keeps_it_after_a_kill,
                reader_of_large_pages_goes_on_after_a_kill,
            ],
            entities::stored::evictions::lists::scripts => [
                slow_scale_down_fails_no_request_unless_the_hosts_prune,
                survivor_takes_over_long_before_ticks_find_the_lost_hosts,
            ],
        }
    };
}

/// A script returns the first promise that it finds broken.
pub type Script = fn() -> Result<(), Violation>;

macro_rules! table {
    ($($($module:ident)::+ => [$($name:ident,)*],)*) => {
        [$({
            use crate::$($module)::+ as module;
            &[$((stringify!($name), module::$name as Script)),*] as &[_]
        }),*]
    };
}

/// Returns the script with this name.
///
/// # Errors
///
/// Fails if no script has that name.
pub fn find(name: &str) -> Result<Script, &'static str> {
    let scripts = with_scripts!(table).concat();
    let found = scripts.into_iter().find(|(known, _)| *known == name);
    found.map(|(_, script)| script).ok_or("expected a name from simulator/src/scripts.rs")
}
