//! A signal drains the node at any time, and a second signal or the limit ends the program.

use crate::fixture::Fixture;

const BLOCKERS: [&str; 3] = ["/start/blocking-call", "/start/blocking-task", "/start/blocked-runtime"];

#[test]
fn signal_during_set_up_drains_and_ends_the_program() {
    let mut app = Fixture::start(&[("SCENARIO", "endless-set-up"), ("BEAMLINE_DRAIN_TIME", "6s")]);
    app.wait_for("set up");
    app.signal("TERM");
    app.wait_for("the entity has stopped");
    assert!(app.wait_for_exit().success(), "{}", app.log);
}

#[test]
fn drain_finishes_although_nobody_reads_the_log() {
    let mut app = Fixture::start_and_read_until(&[], Some("serving HTTP"));
    app.read_to_end();
    app.signal("TERM");
    assert_eq!(app.wait_for_exit().code(), Some(0), "{}", app.log);
}

#[test]
fn programs_own_drain_joins_that_of_the_signal() {
    let mut app = Fixture::start(&[("SCENARIO", "own-handler")]);
    app.wait_for("set up");
    app.signal("INT");
    assert_eq!(app.wait_for("drained: "), "true");
    assert!(app.log.contains("the entity has stopped"), "{}", app.log);
}

#[test]
fn limit_ends_a_blocked_program() {
    for (path, status) in BLOCKERS.into_iter().zip([0, 0, 1]) {
        let mut app = Fixture::start(&[("BEAMLINE_DRAIN_TIME", "1s")]);
        let _stream = app.terminate_during(path);
        assert_eq!(app.wait_for_exit().code(), Some(status), "{path}\n{}", app.log);
    }
}

#[test]
fn second_signal_ends_a_blocked_program() {
    for path in BLOCKERS {
        let mut app = Fixture::start(&[]);
        let _stream = app.terminate_during(path);
        // Two signals that arrive together count as one.
        app.signal_until_exit("INT");
        assert!(app.wait_for_exit().code().is_some(), "{path}\n{}", app.log);
    }
}

#[test]
fn second_signal_ends_the_code_after_the_drain() {
    let mut app = Fixture::start(&[("SCENARIO", "endless-clean-up")]);
    app.wait_for("serving HTTP");
    app.signal("TERM");
    app.wait_for("cleaning up");
    app.signal("TERM");
    assert!(app.wait_for_exit().success(), "{}", app.log);
}

#[test]
fn limit_leaves_the_code_after_the_drain_alone() {
    let mut app = Fixture::start(&[("SCENARIO", "slow-clean-up"), ("BEAMLINE_DRAIN_TIME", "1s")]);
    app.wait_for("serving HTTP");
    app.signal("TERM");
    app.wait_for("main returns");
    assert!(app.wait_for_exit().success(), "{}", app.log);
}

#[test]
fn blocking_call_does_not_outlast_a_drain_without_a_signal() {
    let mut app = Fixture::start(&[("SCENARIO", "no-signal"), ("BEAMLINE_DRAIN_TIME", "1s")]);
    assert_eq!(app.wait_for_exit().code(), Some(1), "{}", app.log);
    assert!(app.log.contains("exiting without waiting"), "{}", app.log);
}
