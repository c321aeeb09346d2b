//! Runs the simulator with fixed seeds, and checks that a seed replays exactly.

use std::ops::RangeInclusive;

use crate::simulate;

#[test]
fn first_seed_passes() -> Result<(), String> {
    simulate("1")?;
    simulate("1 --entities").map(drop)
}

#[test]
fn heavy_fixed_seeds_pass() -> Result<(), String> {
    (2..=12).try_for_each(|seed| simulate(&seed.to_string()).map(drop))
}

mod more_seeds {
    #[test]
    #[ignore = "long"]
    fn long_fixed_seeds_pass() -> Result<(), String> {
        (13..=40).try_for_each(|seed| super::simulate(&seed.to_string()).map(drop))
    }
}

#[test]
fn heavy_entities_pass_with_fixed_seeds() -> Result<(), String> {
    // In seed 4414, an outdated announcement leads a route back to an earlier owner, which then rejects an old call.
    (2..=8).chain([4414]).try_for_each(|seed| simulate(&format!("{seed} --entities")).map(drop))
}

#[test]
fn heavy_entities_keep_their_state_through_operations() -> Result<(), String> {
    // In the last three, connections close while a host joins or leaves, so that some hosts miss an owner.
    (1..=3).chain([464, 796, 1934]).try_for_each(|seed| simulate(&format!("{seed} --operations")).map(drop))
}

#[test]
fn rollouts_keep_states_and_timers() -> Result<(), String> {
    let summaries = (1..=2).map(|seed| simulate(&format!("{seed} --rollouts"))).collect::<Result<Vec<_>, _>>()?;
    assert!(summaries.iter().all(|summary| !summary.contains(" 0 timers")), "{summaries:?}");
    Ok(())
}

#[test]
fn heavy_rollouts_keep_states_and_timers_through_idle_periods() -> Result<(), String> {
    // A change to the code can shift the random numbers, and with them the seeds that have an idle period.
    let mut has_rested = false;
    for seed in 3..=20 {
        has_rested |= !simulate(&format!("{seed} --rollouts"))?.contains(" 0 idle periods");
        if has_rested && seed >= 5 {
            return Ok(());
        }
    }
    Err("no seed has an idle period".to_owned())
}

#[test]
#[ignore = "long"]
fn long_rollouts_keep_states_and_timers() -> Result<(), String> {
    let summaries = (6..=60).map(|seed| simulate(&format!("{seed} --rollouts"))).collect::<Result<Vec<_>, _>>()?;
    for absence in [" 0 idle periods", " 0 stopped rollouts", " 0 losses"] {
        assert!(summaries.iter().any(|summary| !summary.contains(absence)), "every seed has{absence}");
    }
    Ok(())
}

#[test]
fn heavy_clusters_with_all_three_visibilities_pass() -> Result<(), String> {
    for seed in 1..=4 {
        let summary = simulate(&format!("{seed} --nodes 3 --otp 2 --mixed"))?;
        assert!(summary.contains(" rust-only, "), "{summary}");
    }
    Ok(())
}

/// `src/regressions.rs` has a script for each of these faults.
#[test]
fn heavy_seeds_that_found_faults_pass() -> Result<(), String> {
    // A link over a stale connection gave `noproc` for a live process.
    simulate("61")?;
    // An OTP registrar kept a partial lock, and our retries starved it.
    simulate("89")?;
    // Releasing such a lock lost the name that its holder was about to register.
    simulate("11154")?;
    simulate("14133")?;
    // A delayed message between two OTP nodes removed a name after the audit.
    simulate("336 --nodes 6 --otp 5").map(drop)
}

#[test]
fn heavy_same_seed_gives_the_same_trace() -> Result<(), String> {
    let [first, again, other] = [7, 7, 8].map(|seed| simulate(&format!("{seed} --nodes 4 --otp 2 --wire")));
    let first = first?;
    assert!(first.contains("fault begins") && first.contains(":set_lock"));
    assert!(first == again?, "the replay differs");
    assert_ne!(first.lines().count(), other?.lines().count());
    assert!(first.ends_with(&simulate("7 --nodes 4 --otp 2")?), "tracing changes the run");
    Ok(())
}

/// This shows that the faults do damage and that the checks notice it.
#[test]
fn heavy_otp_peers_alone_lose_names() {
    // The search starts at a seed that has failed before.
    let mut failures = (32..232).filter_map(|seed| simulate(&format!("{seed} --nodes 6 --otp 6")).err());
    assert!(failures.any(|failure| failure.contains("the names differ")));
}

#[test]
fn heavy_measures_each_shape() -> Result<(), String> {
    for (shape, nodes, connections) in [("mesh", 5, 15), ("plain-mesh", 5, 15), ("sparse", 20, 180)] {
        let report = simulate(&format!("1 --scale {shape} --nodes {nodes}"))?;
        assert!(report.ends_with(&format!("({connections} connections)\n")), "{report}");
    }
    Ok(())
}

#[test]
fn heavy_stored_entities_pass_with_fixed_seeds() -> Result<(), String> {
    (1..=8).try_for_each(|seed| simulate(&format!("{seed} --stored")).map(drop))
}

/// Runs seeds with one kind of trouble, and returns their summaries.
fn simulate_trouble(trouble: &str, seeds: RangeInclusive<u32>) -> Result<Vec<String>, String> {
    seeds.map(|seed| simulate(&format!("{seed} --stored --trouble {trouble}"))).collect()
}

#[test]
fn heavy_overloaded_entities_keep_exact_books() -> Result<(), String> {
    let summaries = simulate_trouble("overload", 1..=4)?;
    assert!(summaries.iter().all(|summary| !summary.contains(" 0 rejected")), "{summaries:?}");
    Ok(())
}

#[test]
fn heavy_promoted_standby_has_all_that_was_shown() -> Result<(), String> {
    let summaries = simulate_trouble("standby", 1..=4)?;
    assert!(summaries.iter().any(|summary| !summary.contains(" 0 promotions")), "{summaries:?}");
    Ok(())
}

#[test]
fn heavy_hosts_reject_a_superseded_primary() -> Result<(), String> {
    // In this seed, a clock was ahead, and the new primary has lower tokens than the shards last ran under.
    simulate_trouble("old-primary", 993..=993)?;
    simulate_trouble("old-primary", 1..=5).map(drop)
}

#[test]
fn heavy_host_on_a_copy_acknowledges_nothing_there() -> Result<(), String> {
    simulate_trouble("copy", 1..=3).map(drop)
}

#[test]
fn heavy_jobs_have_one_true_result() -> Result<(), String> {
    simulate_trouble("jobs", 1..=8).map(drop)
}

#[test]
fn heavy_changing_lists_fail_no_request() -> Result<(), String> {
    simulate_trouble("lists", 1..=4).map(drop)
}

#[test]
fn heavy_only_culprits_are_parked() -> Result<(), String> {
    simulate_trouble("culprits", 1..=6)?;
    // An innocent alarm loses its commit while it runs alone, and a culprit waits for the next turn.
    simulate_trouble("culprits", 136..=136).map(drop)
}

#[test]
fn heavy_histories_stay_linearizable_through_wrong_evictions() -> Result<(), String> {
    let summaries = simulate_trouble("evictions", 1..=12)?;
    let wrong = |summary: &String| summary.strip_suffix(" wrong\n")?.rsplit(' ').next()?.parse::<u32>().ok();
    assert!(summaries.iter().filter_map(wrong).sum::<u32>() > 0, "{summaries:?}");
    Ok(())
}

/// Searches for a seed in which the checks report a planted defect as this violation.
fn assert_found(trouble: &str, defect: &str, violation: &str) {
    let finds = |seed: &u32| {
        simulate(&format!("{seed} --stored --trouble {trouble} --plant {defect}"))
            .is_err_and(|error| error.contains(violation))
    };
    let seed = (1..=300).find(finds).unwrap_or_else(|| panic!("no seed finds {defect}"));
    // If the test times out, this shows which search was slow.
    println!("seed {seed} finds {defect}");
}

#[test]
#[ignore = "long"]
fn long_each_planted_defect_of_replication_is_found() {
    assert_found("standby", "cancelled-wait", "uncommitted state");
    assert_found("standby", "unreplicated-resend", "uncommitted state");
    assert_found("standby", "unreplicated-takeover", "uncommitted state");
    assert_found("standby", "unreplicated-empty", "which a promotion can take back");
    assert_found("old-primary", "any-primary", "that it knows to be superseded");
    assert_found("old-primary", "no-timelines", "that a peer knows to be superseded");
    assert_found("copy", "original-leases", "outside the primary");
}

#[test]
#[ignore = "long"]
fn long_each_planted_defect_of_jobs_is_found() {
    assert_found("jobs", "kept-tasks", "has two results");
    assert_found("jobs", "lost-tasks", "has no result");
    assert_found("jobs", "cancelled-wait", "before its commit");
    assert_found("jobs", "wrong-order", "has overtaken");
}

#[test]
#[ignore = "long"]
fn long_each_planted_defect_of_culprits_is_found() {
    assert_found("culprits", "alarms-first", "before a deadline");
    assert_found("culprits", "no-marks", "has killed more than");
    assert_found("culprits", "last-marks", "the innocent job");
    assert_found("culprits", "hidden-cause", "was sent more than");
    assert_found("culprits", "lasting-rejection", "for another entity's change");
}

#[test]
#[ignore = "long"]
fn long_each_planted_defect_of_evictions_is_found() {
    assert_found("evictions", "skipped-restamp", "a stale read");
    assert_found("evictions", "unchecked-empty", "a stale read");
    assert_found("evictions", "unchecked-empty", "after its successor's commit");
}

#[test]
#[ignore = "long"]
fn long_each_planted_defect_of_a_store_is_found() {
    for (defect, violation) in [
        ("no-fence", "taken effect twice"),
        ("stale-reads", "missed an acknowledged write"),
        ("early-answer", "uncommitted state"),
        ("no-keys", "two replies"),
        ("kept-tasks", "taken effect twice"),
        ("lost-tasks", "is missing"),
        ("wrong-order", "was overtaken"),
        ("early-alarms", "before its time"),
        ("lost-events", "have a gap"),
    ] {
        let finds =
            |seed| simulate(&format!("{seed} --stored --plant {defect}")).is_err_and(|error| error.contains(violation));
        assert!((1..=30).any(finds), "{defect}");
    }
}

#[test]
fn heavy_changing_lists_pass_with_fixed_seeds() -> Result<(), String> {
    (1..=8).try_for_each(|seed| simulate(&format!("{seed} --lists")).map(drop))
}

#[test]
fn heavy_keepers_that_claim_to_prune_are_found() {
    let mut failures = (1..=8).filter_map(|seed| simulate(&format!("{seed} --lists --lying-keepers")).err());
    assert!(failures.any(|failure| failure.contains("has a keeper was disconnected")));
}
