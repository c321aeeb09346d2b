//! Stages the outages on real nodes, which also tests the scripts on each release.

use std::time::{Duration, Instant};

use whole_clusters::{Beam, DEADLINE, Epmd, Otp, for_each_otp, unique, wait_until};

use super::{CPU, Expected, FULL, LEAKS, WAITS, compare};
use crate::checks::Report;
use crate::evidence::Sources;
use crate::real_cluster_tests::{COOKIE, TestSampler};

fn start(otp: Otp, epmd: &Epmd, name: &str) -> Beam {
    // Without `runtime_tools`, as in the release of a plain project.
    let mut beam = Beam::start_with(otp, &unique(name), epmd.port(), COOKIE, "-start_epmd false +S 1 +sbwt none");
    beam.eval(&format!(
        ":code.del_path(:runtime_tools); Code.compile_string({:?}, \"outages.exs\"); :ok",
        include_str!("outages.exs")
    ));
    beam
}

pub(super) fn report(observer: &TestSampler) -> Report {
    Sources::of(&observer.sampler).hurry();
    observer.runtime.block_on(Report::current(&observer.sampler))
}

/// The machine's own limits and the test's stopped nodes are not the subject.
pub(super) fn expect(observer: &TestSampler, expected: Expected) {
    wait_until("each outage is named", 2 * DEADLINE, || {
        let mut findings = report(observer).findings;
        findings.retain(|finding| !["down", "memory"].contains(&finding.key.as_str()));
        compare(&findings, expected)
    });
}

fn heavy_names_the_root_of_each_wait(otp: Otp) {
    let epmd = Epmd::beamline();
    let [mut shop, mut payments] = ["shop", "payments"].map(|name| start(otp, &epmd, name));
    payments.eval("Outages.payments(); :ok");
    shop.eval(&format!("Outages.chain({}); Outages.deadlock(); Outages.callers_time_out(); :ok", payments.atom()));
    payments.eval("Outages.retry_loop(); Outages.exhausted_pool(); :ok");
    let observer = TestSampler::of(&[shop.name()], &epmd);
    expect(&observer, WAITS);
    drop(observer);
    shop.eval_until("for t <- :ets.all(), :ets.info(t, :name) == :beamline_scan, do: t", "[]");
    shop.eval_until(":erlang.statistics(:scheduler_wall_time)", ":undefined");
}

fn heavy_follows_a_stream_and_finds_an_empty_pool(otp: Otp) {
    let epmd = Epmd::beamline();
    let mut shop = start(otp, &epmd, "shop");
    shop.eval("Outages.stream_behind_obstacles(); Outages.pool_without_connections(); :ok");
    let expected: Expected = &[
        &["20 processes", "have waited for Shop.Stock on", "ShopWeb.CartLive (20) -> Shop.Cart -> "],
        &["5 processes wait for Shop.Down, which has had no connection"],
    ];
    expect(&TestSampler::of(&[shop.name()], &epmd), expected);
}

fn heavy_names_the_function_of_short_processes(otp: Otp) {
    let epmd = Epmd::beamline();
    let mut shop = start(otp, &epmd, "shop");
    shop.eval("Outages.short_processes(); :ok");
    expect(&TestSampler::of(&[shop.name()], &epmd), CPU);
}

fn heavy_names_the_senders_of_a_full_connection(otp: Otp) {
    let epmd = Epmd::beamline();
    let [mut shop, sink] = ["shop", "sink"].map(|name| start(otp, &epmd, name));
    assert_eq!(shop.eval(&format!("Node.connect({}) && :global.sync()", sink.atom())), ":ok");
    sink.signal("STOP");
    shop.eval(&format!("Outages.full_connection({}); :ok", sink.atom()));
    expect(&TestSampler::of(&[shop.name()], &epmd), FULL);
}

fn heavy_names_the_kinds_that_leak(otp: Otp) {
    let epmd = Epmd::beamline();
    let mut shop = start(otp, &epmd, "shop");
    shop.eval("Outages.spread_leak(); Outages.spread_backlog(); :ok");
    expect(&TestSampler::of(&[shop.name()], &epmd), LEAKS);
}

fn heavy_accepts_what_only_resembles_an_outage(otp: Otp) {
    let epmd = Epmd::beamline();
    let mut shop = start(otp, &epmd, "shop");
    shop.eval("Outages.healthy()");
    let observer = TestSampler::of(&[shop.name()], &epmd);
    let started = Instant::now();
    wait_until("every check has a verdict", 2 * DEADLINE, || {
        let report = report(&observer);
        assert!(report.findings.iter().all(|finding| finding.key == "memory"), "{report:#?}");
        if report.is_complete && started.elapsed() > Duration::from_secs(20) { Ok(()) } else { Err(report.summary) }
    });
}

for_each_otp!(
    heavy_names_the_root_of_each_wait,
    heavy_names_the_function_of_short_processes;
    long:
    heavy_follows_a_stream_and_finds_an_empty_pool,
    heavy_names_the_senders_of_a_full_connection,
    heavy_names_the_kinds_that_leak,
    heavy_accepts_what_only_resembles_an_outage,
);
