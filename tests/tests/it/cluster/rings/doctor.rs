//! The doctor's `impact` check.

use serde_json::Value;
use whole_clusters::{Beam, Epmd, Otp, Program, for_each_otp, unique};

use super::{run, start_real, start_recorded, with_real_libraries};

for_each_otp!(reports_recorded_libraries, reports_forms_that_it_does_not_know; long: reports_what_it_cannot_check, stops_when_the_doctor_exits);

const RUST_NODE: &str = "resizer@127.0.0.1";

/// Returns one line per finding, sorted: its code, its description and its fixes.
fn findings(epmd: &Epmd, beam: &Beam) -> Vec<String> {
    let report = run(epmd, &["doctor", beam.name(), "--only", "impact", "--rust-node", RUST_NODE, "-o", "json"]);
    assert!(!report.contains("hush"), "a secret leaked: {report}");
    let report: Value = serde_json::from_str(&report).expect("a JSON report");
    let mut lines = Vec::new();
    for check in report["categories"][0]["checks"].as_array().expect("checks") {
        let Some(code) = check["code"].as_str() else { continue };
        let mut line = format!("{code} {}", check["error"].as_str().expect("a description"));
        for fix in check["fix"].as_array().expect("fixes") {
            line = format!("{line} | {}", fix.as_str().expect("a fix"));
        }
        lines.push(line);
    }
    lines.sort();
    lines
}

fn reports_recorded_libraries(otp: Otp) {
    let epmd = Epmd::beamline();
    for version in ["1.7.0", "1.8.0"] {
        let mut beam = start_recorded(otp, &epmd);
        beam.eval(&format!(":ok = :application.load({{:application, :libring, vsn: ~c{version:?}}})"));
        reports_harmful_options(&epmd, beam);
    }
}

/// Returns whether the node's libring starts a ring only with the nodes of its `:node_type`.
fn applies_node_type_at_start(beam: &mut Beam) -> bool {
    beam.eval(r#"Version.match?(to_string(Application.spec(:libring, :vsn)), ">= 1.8.0")"#) == "true"
}

fn reports_forms_that_it_does_not_know(otp: Otp) {
    let epmd = Epmd::beamline();
    let mut beam = start_recorded(otp, &epmd);
    let assert_unchecked = |beam: &Beam, subjects: &[&str]| {
        let found = findings(&epmd, beam);
        assert_eq!(found.len(), subjects.len(), "{found:?}");
        for (line, subject) in found.iter().zip(subjects) {
            assert!(line.starts_with(&format!("BL633 cannot check {subject}: the options are not where")), "{line}");
        }
    };
    // Cachex 3 has no routers.
    beam.eval(":ets.insert(:cachex_overseer_table, {:pages, {:cache, :pages, %{router: Cachex.Router.Ring}}})");
    assert_unchecked(&beam, &[]);
    beam.eval(
        r#"defmodule Cachex.Router.Ring do end;
        Rings.libring(:users, monitor_nodes: true, node_whitelist: [%{__struct__: Regex, compiled: "res"}])"#,
    );
    assert_unchecked(&beam, &["the Cachex cache :pages", "the libring ring :users"]);
    beam.eval(
        ":ets.rename(:cachex_overseer_table, :caches);
        defmodule HashRing.Managed do end;
        true = :code.delete(HashRing.Worker);
        true = :code.delete(Horde.DynamicSupervisorImpl);
        :ok = :application.load({:application, :horde, modules: [Horde.DynamicSupervisor]})",
    );
    assert_unchecked(&beam, &["all Cachex caches", "all Horde supervisors", "all libring rings"]);
}

#[test]
fn reports_real_libraries() {
    with_real_libraries("rings::doctor::reports_real_libraries", |libraries| {
        let epmd = Epmd::beamline();
        reports_harmful_options(&epmd, start_real(libraries, &epmd));
    });
}

fn reports_harmful_options(epmd: &Epmd, mut beam: Beam) {
    beam.eval(
        r#"Rings.libring(:fixed, nodes: ["a", "b"]);
        Rings.libring(:listed, monitor_nodes: true, node_whitelist: [~r/^shop/], node_blacklist: []);
        Rings.libring(:barred, monitor_nodes: true, node_blacklist: ["^rem-", ~r/^RESIZER@/i]);
        Rings.cachex(:static, []);
        Rings.cachex(:chosen, monitor: true, monitor_includes: ["^shop"]);
        Rings.horde(Uniform, members: :auto);
        Rings.horde(Listed, distribution_strategy: Horde.UniformQuorumDistribution)"#,
    );
    assert_eq!(findings(epmd, &beam), [""; 0]);
    let report = run(epmd, &["doctor", beam.name(), "--only", "impact"]);
    assert!(report.contains("note: the doctor cannot see how the application itself uses Node.list()"), "{report}");
    assert!(report.contains("the libring ring :barred would give keys to rust_app@127.0.0.1\n"), "{report}");

    beam.eval(
        r#"Rings.libring(:users, monitor_nodes: true);
        Rings.libring(:custom, monitor_nodes: true, node_blacklist: ["hush"]);
        Rings.libring(:wide, monitor_nodes: true, node_whitelist: [~r/^(shop|res)/], node_blacklist: ["resizer"]);
        own = {HashRing.Worker, name: :own, monitor_nodes: true, node_type: :visible, token: "hush"};
        {:ok, _} = Supervisor.start_link([own], strategy: :one_for_one);
        Rings.cachex(:pages, monitor: true);
        Rings.cachex(:visible, monitor: true, monitor_type: :visible, nodes: [node()]);
        Rings.horde(Shop.Jobs, members: :auto, distribution_strategy: Horde.UniformQuorumDistribution)"#,
    );
    let list = "[~r/^remsh.*$/, ~r/^rem-.*$/, ~r/^resizer@/]";
    let hide = "leave the Rust node at its default visibility, `rust-only`";
    let keys = format!("would give keys to {RUST_NODE}");
    let hide_from_own = if applies_node_type_at_start(&mut beam) { format!(" | {hide}") } else { String::new() };
    let expected = [
        format!(
            "BL631 the Cachex cache :pages {keys} | set `monitor_excludes: {list}` | set `monitor_type: :visible, \
             nodes: [node() | Node.list()]`, and {hide}"
        ),
        format!("BL631 the Cachex cache :visible {keys} | {hide} | set `monitor_excludes: {list}`"),
        format!(
            "BL631 the libring ring :custom {keys} and Beamline's tools | add `~r/^resizer@/, ~r/^rem-/` to \
             node_blacklist"
        ),
        format!("BL631 the libring ring :own {keys}{hide_from_own} | set `node_blacklist: {list}`"),
        format!("BL631 the libring ring :users {keys} | set `node_blacklist: {list}`"),
        format!(
            "BL631 the libring ring :wide {keys} | narrow node_whitelist, so that ~r/^(shop|res)/ does not match \
             {RUST_NODE}"
        ),
        format!(
            "BL632 the Horde supervisor Shop.Jobs would count a visible Rust node against its quorum | {hide} | \
             replace `members: :auto` with a list of the Elixir nodes' supervisors"
        ),
    ];
    assert_eq!(findings(epmd, &beam), expected);
}

#[test]
fn printed_options_keep_a_hidden_rust_node_out() {
    with_real_libraries("rings::doctor::printed_options_keep_a_hidden_rust_node_out", |libraries| {
        let epmd = Epmd::beamline();
        let mut beam = start_real(libraries, &epmd);
        beam.eval(
            "Rings.libring(:users, monitor_nodes: true); Rings.cachex(:pages, monitor: true);
             Rings.horde(Jobs, members: :auto, distribution_strategy: Horde.UniformQuorumDistribution)",
        );
        let found = findings(&epmd, &beam);
        let option = |finding: usize, index: usize| found[finding].split('`').nth(2 * index + 1).expect("an option");
        let fixed = [
            (":cachex", format!("monitor: true, {}", option(0, 0))),
            (":cachex", format!("monitor: true, {}", option(0, 1))),
            (":libring", format!("monitor_nodes: true, {}", option(1, 0))),
        ];
        let start_fixed = |beam: &mut Beam, prefix: &str| {
            for (index, (library, options)) in fixed.iter().enumerate() {
                beam.eval(&format!("apply(Rings, {library}, [:{prefix}{index}, [{options}]])"));
            }
        };
        let owns_keys =
            |library: &str, ring: &str| format!("Enum.member?(Rings.owners({library}, :{ring}), :{RUST_NODE:?})");
        start_fixed(&mut beam, "early");

        let _hidden =
            Program::start("beamline", epmd.port(), &["node", "--name", RUST_NODE, "--cookie", "c", "--hidden"], &[]);
        beam.eval_until(&format!("Node.connect(:{RUST_NODE:?})"), "true");
        beam.eval_until(&owns_keys(":libring", "users"), "true");
        beam.eval_until(&owns_keys(":cachex", "pages"), "true");
        // These rings start while the node is connected, as after a restart. The node type alone does not help them
        // before libring 1.8.
        start_fixed(&mut beam, "late");
        beam.eval("Rings.libring(:typed, monitor_nodes: true, node_type: :visible)");
        let is_kept_out = applies_node_type_at_start(&mut beam);
        assert_eq!(beam.eval(&owns_keys(":libring", "typed")), (!is_kept_out).to_string());
        for prefix in ["early", "late"] {
            for (index, (library, options)) in fixed.iter().enumerate() {
                assert_eq!(beam.eval(&owns_keys(library, &format!("{prefix}{index}"))), "false", "{prefix}: {options}");
            }
        }

        // Horde counts a visible node, but not the hidden one.
        let visible = unique("visible");
        let _visible = Program::start(
            "beamline",
            epmd.port(),
            &["node", "--visibility", "visible", "--name", &visible, "--cookie", "c"],
            &[],
        );
        beam.eval_until(&format!("Node.connect(:{visible:?})"), "true");
        beam.eval_until(
            "for({_, node} <- Horde.Cluster.members(Jobs), node != node(), do: node)",
            &format!("[:{visible:?}]"),
        );
    });
}

fn reports_what_it_cannot_check(otp: Otp) {
    let epmd = Epmd::beamline();
    let mut beam = start_recorded(otp, &epmd);
    beam.eval(
        r#"supervise = fn name, data ->
            ring = {HashRing.Worker, name: name, monitor_nodes: true, data: data};
            elem(Supervisor.start_link([ring], strategy: :one_for_one), 1)
        end;
        supervise.(:large, Enum.to_list(1..200_000));
        :erlang.suspend_process(supervise.(:busy, "hush"));
        Agent.start_link(HashRing.Worker, :start_link, [[name: :unsupervised]]);
        Rings.horde(Custom, members: :auto, distribution_strategy: Mine);
        for number <- 1..101, do: Rings.cachex(:"cache#{number}", []); :ok"#,
    );
    let reasons = |beam: &Beam| -> Vec<String> {
        findings(&epmd, beam).iter().map(|line| line.split(" | ").next().unwrap_or_default().to_owned()).collect()
    };
    let too_many = "the node has more than 100 of them, or more than 50 000 registered names";
    let expected = [
        &format!("BL633 cannot check all Cachex caches: {too_many}"),
        "BL633 cannot check the Horde supervisor Custom: it has `members: :auto` and a custom strategy, which may need \
         a quorum",
        "BL633 cannot check the libring ring :busy: its supervisor did not reply within 1 s",
        "BL633 cannot check the libring ring :large: its supervisor uses more than 1 MiB",
        "BL633 cannot check the libring ring :unsupervised: the options are not where the doctor expects them",
    ];
    assert_eq!(reasons(&beam), expected);

    beam.eval(r#"for n <- 1..50_000, do: Process.register(spawn(Process, :sleep, [:infinity]), :"p#{n}"); :ok"#);
    let expected = ["Cachex caches", "Horde supervisors", "libring rings"];
    assert_eq!(reasons(&beam), expected.map(|subject| format!("BL633 cannot check all {subject}: {too_many}")));
}

fn stops_when_the_doctor_exits(otp: Otp) {
    let epmd = Epmd::beamline();
    let mut beam = start_recorded(otp, &epmd);
    // Each ring delays the script by a second, which in total is longer than this test waits.
    beam.eval(
        r#"for number <- 1..100, do: Rings.libring(:"ring#{number}", []);
        supervisor = Process.whereis(HashRing.Supervisor); :erlang.suspend_process(supervisor)"#,
    );
    let arguments = ["doctor", beam.name(), "--cookie", "c", "--timeout", "60m"];
    let mut doctor = Program::start("beamline", epmd.port(), &arguments, &[]);
    beam.eval_until("Process.info(supervisor, :messages) != {:messages, []}", "true");
    beam.eval("{:messages, [{:system, {script, _}, _} | _]} = Process.info(supervisor, :messages)");
    doctor.kill();
    beam.eval_until("Process.alive?(script)", "false");

    // The script also stops at its time limit.
    let output = Program::run("beamline", epmd.port(), &["doctor", beam.name(), "--cookie", "c", "--timeout", "12s"]);
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains("BL633 impact: cannot check this node"), "{report}");
}
