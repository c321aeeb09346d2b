//! A Rust node in the real LiveDashboard, and the calls that its pages make.

use whole_clusters::{Chrome, skip};

use super::*;

/// The pages that LiveDashboard offers for every node.
const PAGES: [&str; 7] = ["home", "memory_allocators", "applications", "processes", "ports", "sockets", "ets"];

/// Starts a node with the registered process `mailer`, and connects `beam` to it.
fn start_rust(runtime: &Runtime, epmd: &Epmd, beam: &mut Beam, has_observer: bool) -> Node {
    let builder = Node::builder(unique("rust")).cookie("secret").epmd(EpmdConfig::on_port(epmd.port()));
    let builder = builder.visibility(Visibility::RustOnly).observer(has_observer);
    let node = runtime.block_on(builder.start()).expect("the node should start");
    let mailer = node.spawn(async |me| {
        me.spawn_link(|_| std::future::pending());
        me.monitor(atom("rex"));
        std::future::pending().await
    });
    node.register("mailer", &mailer).expect("a free name");
    beam.eval(&format!("rust = {:?}; true = Node.connect(rust)", node.name()));
    node
}

#[test]
fn real_dashboard_shows_a_rust_node() {
    let test = "phoenix::live_dashboard::real_dashboard_shows_a_rust_node";
    let Some(folder) = elixir_libraries(test, "phoenix_live_dashboard") else { return };
    Otp::Host.run(test, |otp| {
        let Some(chrome) = Chrome::start() else { return skip(test, "chromium, chromedriver") };
        let runtime = Runtime::new().expect("a runtime");
        let epmd = Epmd::beamline();
        let mut beam = Beam::start(otp, &unique("shop"), epmd.port(), "secret");
        let port = run_script(&mut beam, &folder, "dashboard.exs");
        let log = beam.log();
        let open = |node: &Node, page: &str| {
            chrome.open(&format!("http://127.0.0.1:{port}/dashboard/{}/{page}", node.name()));
            chrome.wait_until("the page is live", || chrome.count(".phx-connected") > 0);
        };
        let closed = start_rust(&runtime, &epmd, &mut beam, false);
        let observed = start_rust(&runtime, &epmd, &mut beam, true);
        let ecto = folder.join("ecto_sql").is_dir().then_some("ecto_stats");
        for page in PAGES.into_iter().chain(ecto) {
            for node in [&closed, &observed] {
                open(node, page);
                assert!(chrome.address().contains("rust"), "{page} has moved to {}", chrome.address());
            }
        }
        open(&closed, "home");
        chrome.wait_for("start the node with NodeBuilder::observer(true)");
        open(&observed, "home");
        chrome.wait_for("a Rust node");
        chrome.screenshot("live-dashboard-home");
        open(&observed, "processes");
        chrome.wait_for(":mailer");
        chrome.screenshot("live-dashboard-processes");
        open(&observed, "processes?search=mailer&sort_by=message_queue_len&sort_dir=asc");
        assert_eq!(chrome.count("tbody tr"), 1);
        chrome.click("tbody tr");
        chrome.wait_for("Registered name");
        chrome.screenshot("live-dashboard-process");
        assert_eq!(beam.log(), log);
    });
}

/// The calls are those of phoenix_live_dashboard 0.8.7 and 0.9.1, and the patterns are what its pages need.
#[test]
fn answers_the_dashboards_calls_and_shows_data_only_with_the_observer() {
    Otp::Host.run("phoenix::live_dashboard::answers_the_dashboards_calls_and_shows_data_only_with_the_observer", |otp| {
        let runtime = Runtime::new().expect("a runtime");
        let epmd = Epmd::beamline();
        let mut beam = Beam::start(otp, &unique("shop"), epmd.port(), "secret");
        for has_observer in [false, true] {
            let _node = start_rust(&runtime, &epmd, &mut beam, has_observer);
            beam.eval(
                r#"module = Phoenix.LiveDashboard.SystemInfo;
                call = &:erpc.call(rust, module, &1, &2);
                {:file, _} = :erpc.call(rust, :code, :is_loaded, [module]);
                false = :erpc.call(rust, :code, :is_loaded, [Missing]);
                %{dashboard_running?: false, applications: [], modules: [], processes: [], system_info: _} =
                    call.(:capabilities_callback, [[application: :os_mon]]);
                %{system_info: %{banner: _}, system_limits: %{processes: _}, system_usage: %{io: {_, _}}, environment: nil} =
                    call.(:info_callback, [["PATH"], :shop]);
                for table <- [:ports_callback, :sockets_callback, :ets_callback, :applications_info_callback],
                    do: {[], 0} = call.(table, [nil, :name, :asc, 50]);
                {[], _} = call.(:memory_allocators_callback, [nil])"#,
            );
            assert_eq!(beam.eval("call.(:usage_callback, []).memory.total > 0"), has_observer.to_string());
            let names = r#"{rows, _, _} = call.(:processes_callback, ["mailer", :memory, :desc, 50, nil]);
                for row <- rows, do: row[:name_or_initial_call]"#;
            assert_eq!(beam.eval(names), if has_observer { r#"[":mailer"]"# } else { "[]" });
            let details = "call.(:process_info_callback, [:erpc.call(rust, Process, :whereis, [:mailer])])";
            assert_eq!(beam.eval(&format!("match?({{:ok, [_ | _]}}, {details})")), has_observer.to_string());
        }
    });
}
