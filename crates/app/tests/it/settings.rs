//! Variables as deployments and Elixir developers write them.

use crate::fixture::Fixture;

#[test]
fn empty_variables_are_unset() {
    let names = "BEAMLINE_CONFIG BEAMLINE_COOKIE BEAMLINE_DRAIN_TIME BEAMLINE_METRICS_PORT BEAMLINE_VISIBILITY \
        DNS_CLUSTER_QUERY ERL_AFLAGS ERL_DIST_PORT ERL_EPMD_ADDRESS ERL_EPMD_PORT ERL_FLAGS HOME LIBCLUSTER_STRATEGY \
        RELEASE_COOKIE RELEASE_DISTRIBUTION RELEASE_NODE RUST_LOG SCENARIO BEAMLINE_OBSERVER BEAMLINE_REMSH";
    let variables: Vec<_> = names.split_whitespace().map(|name| (name, "")).collect();
    let mut app = Fixture::start(&variables);
    app.wait_for("serving HTTP");
    app.signal("TERM");
    assert!(app.wait_for("draining").contains("limit=8s"), "{}", app.log);
}

#[test]
fn elixir_levels_filter_the_log() {
    for (level, shows_info, shows_errors) in [
        ("all", true, true),
        ("warning", false, true),
        ("critical", false, true),
        ("info,app_fixture=none", true, false),
    ] {
        let mut app = Fixture::start(&[("RUST_LOG", level), ("SCENARIO", "endless-set-up")]);
        app.wait_for("set up");
        assert_eq!(app.log.contains("started fixture"), shows_info, "{level}\n{}", app.log);
        assert_eq!(app.log.contains("the disk is full"), shows_errors, "{level}\n{}", app.log);
    }
}

#[test]
fn variables_and_the_program_choose_the_modules() {
    for (variables, modules) in [
        (&[][..], ""),
        (&[("BEAMLINE_OBSERVER", "1"), ("BEAMLINE_REMSH", "false")], "observer_backend"),
        (&[("BEAMLINE_REMSH", "True")], if cfg!(feature = "remsh") { "iex" } else { "" }),
        (&[("SCENARIO", "configured")], "early observer_backend"),
        (&[("SCENARIO", "configured"), ("BEAMLINE_OBSERVER", "false")], "early"),
    ] {
        assert_eq!(Fixture::start(variables).wait_for("modules: "), modules, "{variables:?}");
    }
}
