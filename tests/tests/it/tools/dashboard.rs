//! Requests HTML and JSON from `beamline dashboard`, attached to clusters of Rust and Elixir nodes.

use std::assert_matches;
use std::time::{Duration, Instant};

use serde_json::Value;
use whole_clusters::{Beam, DEADLINE, Epmd, Otp, Program, Site, for_each_otp, speed_target, unique, wait_until};

/// A running dashboard.
struct Dashboard(Site);

impl Dashboard {
    fn start(target: &str, epmd: &Epmd, flags: &[&str]) -> Dashboard {
        let fixed = ["dashboard", target, "--cookie", "c"];
        let arguments: Vec<&str> = fixed.into_iter().chain(flags.iter().copied()).collect();
        Dashboard(Site::start(epmd.port(), &arguments))
    }

    #[track_caller]
    fn json(&self, path: &str) -> Value {
        let (status, value) = self.0.json(path);
        assert_eq!((status, &value["schema_version"]), (200, &1.into()), "{path}: {value}");
        value
    }

    #[track_caller]
    fn html(&self, path: &str) -> String {
        let (status, body) = self.0.get(path, "text/html");
        assert_eq!(status, 200, "{path}: {body}");
        // The content security policy forbids inline styles and scripts.
        assert!(!body.contains(" style=") && !body.contains("<script>"), "{path}");
        body
    }

    /// Returns the HTTP status of `path`.
    fn status(&self, path: &str) -> u16 {
        self.0.json(path).0
    }

    /// Waits until the cluster overview satisfies `condition`, and returns it.
    #[track_caller]
    fn cluster(&self, what: &str, condition: impl Fn(&Value) -> bool) -> Value {
        wait_until(what, DEADLINE, || {
            let now = self.json("/");
            if condition(&now) { Ok(()) } else { Err(now.to_string()) }
        });
        self.json("/")
    }
}

fn array<'v>(value: &'v Value, key: &str) -> &'v [Value] {
    value[key].as_array().unwrap_or_else(|| panic!("{key} in {value}"))
}

fn names(cluster: &Value) -> Vec<&str> {
    array(cluster, "nodes").iter().filter_map(|node| node["node"].as_str()).collect()
}

/// Returns whether exactly `count` nodes are up and connected to each other.
fn is_fully_connected(cluster: &Value, count: usize) -> bool {
    let sees_all = |node: &Value| node["state"] == "up" && node["peers"] == count - 1;
    names(cluster).len() == count && array(cluster, "nodes").iter().all(sees_all)
}

fn serves_every_page_for_a_mixed_cluster(otp: Otp) {
    let epmd = Epmd::erlang(otp);
    let rust = [unique("app_a"), unique("app_a"), unique("app_b")];
    let mut apps: Vec<Program> = rust
        .iter()
        .map(|name| Program::app(epmd.port(), name.split('_').take(2).collect::<Vec<_>>().join("_").as_str(), name))
        .collect();
    let (mut one, two) =
        (Beam::start(otp, &unique("e"), epmd.port(), "c"), Beam::start(otp, &unique("e"), epmd.port(), "c"));
    for name in rust.iter().map(String::as_str).chain([two.name()]) {
        assert_eq!(one.eval(&format!("Node.connect(:{name:?})")), "true");
    }
    // The nodes exchange their names some time after they have connected.
    one.eval_until(&format!("length(:erpc.call(:{:?}, :global, :registered_names, [])) >= 3", rust[0]), "true");
    let dashboard = Dashboard::start(one.name(), &epmd, &[]);
    let cluster = dashboard.cluster("five nodes see each other", |cluster| is_fully_connected(cluster, 5));
    let kinds = |kind: &str| array(&cluster, "nodes").iter().filter(|node| node["kind"] == kind).count();
    assert_eq!((kinds("rust"), kinds("elixir")), (3, 2));
    assert_eq!((array(&cluster, "links").len(), array(&cluster, "missing").len()), (10, 0));
    for node in array(&cluster, "nodes") {
        assert!(node["memory_bytes"].as_u64() > Some(100_000) && node["processes"].as_u64() > Some(0), "{node}");
        assert!(node["uptime_ms"].as_u64() < Some(600_000), "{node}");
    }
    // Only Rust nodes report their discovery strategies.
    let strategies = array(&cluster, "nodes").iter().map(|node| array(node, "strategies").len()).sum::<usize>();
    assert!(strategies <= 3);

    // Every page loads for both kinds of node.
    for name in [rust[0].as_str(), one.name()] {
        for page in
            ["", "/charts", "/processes", "/applications", "/ports", "/ets", "/memory", "/distribution", "/functions"]
        {
            let path = format!("/n/{name}{page}");
            assert_eq!(dashboard.json(&path)["node"], name, "{path}");
            assert!(dashboard.html(&path).contains("<h1>"), "{path}");
        }
    }
    for page in ["/services", "/names", "/events", "/doctor", "/snapshot"] {
        dashboard.json(page);
        dashboard.html(page);
    }
    let file = dashboard.json("/snapshot.json");
    assert_eq!((array(&file, "nodes").len(), array(&file, "left_out").len()), (5, 0));
    let functions = dashboard.json(&format!("/n/{}/functions?q=AppA", rust[0]));
    assert_eq!(array(&functions, "modules")[0]["functions"][0]["name"], "hello");
    let names_seen = dashboard.json(&format!("/names?from={}", rust[0]));
    assert_eq!(array(&names_seen, "registry").len(), 3, "{names_seen}");
    assert!(array(&names_seen, "global").len() >= 3, "{names_seen}");
    let peers = dashboard.json(&format!("/n/{}/distribution", rust[0]));
    let peer = array(&peers, "connections").iter().find(|peer| peer["peer"] == one.name()).expect("a peer");
    assert!(peer["bytes_in"].as_u64() > Some(100) && peer["frames_out"].as_u64() > Some(0), "{peer}");

    // Unknown resources and nodes outside the cluster are rejected.
    assert_eq!(dashboard.status("/n/nobody@nowhere/processes"), 404);
    assert_eq!(dashboard.status("/doctor?node=nobody@nowhere"), 409);
    assert_eq!(dashboard.status(&format!("/n/{}/applications?app=no_such_app", one.name())), 404);

    // Search for a process and open its page. The page remains after the process exits.
    one.eval("{:ok, _} = Agent.start(fn -> :secret_state end, name: :keeper)");
    let found = dashboard.json(&format!("/n/{}/processes?q=KEEPER", one.name()));
    assert_eq!((found["matched"].as_u64(), &found["rows"][0]["name"]), (Some(1), &"keeper".into()));
    let pid = found["rows"][0]["pid"].as_str().expect("a pid").trim_matches(['<', '>']).to_owned();
    let path = format!("/n/{}/processes/{pid}", one.name());
    assert_eq!(dashboard.json(&path)["is_alive"], true);
    assert_eq!(dashboard.status(&format!("{path}?reveal=state")), 403, "state should be hidden by default");
    let killed = dashboard.0.post(&format!("{path}/kill"), "sure=yes");
    assert_matches!(killed, 404 | 405, "the route should not exist: {killed}");
    assert_eq!(one.eval("Agent.get(:keeper, & &1)"), ":secret_state");
    one.eval("Agent.stop(:keeper)");
    wait_until("the page shows that the process exited", DEADLINE, || {
        let now = dashboard.json(&path);
        if now["is_alive"] == false { Ok(()) } else { Err(now.to_string()) }
    });
    assert_eq!(dashboard.json(&path)["process"]["name"], "keeper");

    // A stopped node disappears from an open page without a reload.
    let mut page = dashboard.0.open("/?refresh=30");
    let shown = |main: &str, name: &str| main.contains(&format!("id=\"node-{name}\""));
    assert!(shown(&page.next_main(), &rust[2]));
    let started = Instant::now();
    apps.pop().expect("three nodes").kill();
    while shown(&page.next_main(), &rust[2]) {}
    speed_target("removing a killed node from a page", started.elapsed(), Duration::from_secs(2));
    let gone = dashboard.json(&format!("/n/{}", rust[2]));
    assert_eq!(gone["state"], "left", "{gone}");
    let events = dashboard.json("/events?q=node_down");
    assert_eq!(array(&events, "events")[0]["node"], rust[2].as_str());
}

#[test]
fn lists_no_event_for_a_node_that_was_already_running() {
    let epmd = Epmd::beamline();
    let start = |name: &str| {
        let node = Program::start(
            "beamline",
            epmd.port(),
            &["node", "--visibility", "visible", "--name", name, "--cookie", "c"],
            &[],
        );
        node.wait_for_log("is up on port");
        node
    };
    let name = unique("early");
    let node = start(&name);
    let dashboard = Dashboard::start(&name, &epmd, &[]);
    dashboard.cluster("the node is up", |cluster| is_fully_connected(cluster, 1));
    let page = dashboard.json("/events");
    assert_eq!((array(&page, "events").len(), page["count"].as_u64()), (0, Some(0)), "{page}");

    drop(node);
    dashboard.cluster("the node is down", |cluster| !array(cluster, "absent").is_empty());
    let _node = start(&name);
    wait_until("the node's return is an event", DEADLINE, || {
        let page = dashboard.json("/events?q=node_up");
        if array(&page, "events").len() == 1 { Ok(()) } else { Err(page.to_string()) }
    });
}

fn heavy_lists_a_hundred_thousand_processes(otp: Otp) {
    let epmd = Epmd::erlang(otp);
    let mut beam = Beam::start(otp, &unique("e"), epmd.port(), "c");
    beam.eval("Enum.each(1..100_000, fn _ -> spawn(fn -> Process.sleep(:infinity) end) end)");
    let limit = beam.time_to_list();
    let dashboard = Dashboard::start(beam.name(), &epmd, &[]);
    dashboard.cluster("the node is up", |cluster| is_fully_connected(cluster, 1));
    // Use a different query each time to avoid the cache.
    let mut times: Vec<Duration> = ["memory", "reductions", "queue", "memory&dir=asc", "queue&dir=asc"]
        .into_iter()
        .map(|sort| {
            let started = Instant::now();
            let list = dashboard.json(&format!("/n/{}/processes?sort={sort}&limit=100", beam.name()));
            let took = started.elapsed();
            assert!(list["total"].as_u64() > Some(100_000) && array(&list, "rows").len() == 100, "{sort}");
            took
        })
        .collect();
    times.sort();
    println!("100 000 processes: median {:?} of {times:?}", times[2]);
    // These are debug builds, so only the fastest of the five counts.
    speed_target("a page of 100 000 processes", times[0], limit);
}

fn marks_and_diagnoses_missing_connection(otp: Otp) {
    let epmd = Epmd::erlang(otp);
    let flags = "-start_epmd false -connect_all false -kernel prevent_overlapping_partitions false";
    let start = |name: &str| Beam::start_with(otp, &unique(name), epmd.port(), "c", flags);
    let (mut a, b, c) = (start("a"), start("b"), start("c"));
    for other in [&b, &c] {
        assert_eq!(a.eval(&format!("Node.connect({})", other.atom())), "true");
    }
    let dashboard = Dashboard::start(a.name(), &epmd, &["--reveal", "--allow-destructive"]);
    let cluster = dashboard.cluster("a connection is missing", |cluster| array(cluster, "missing").len() == 1);
    let gap = &array(&cluster, "missing")[0];
    assert_eq!((&gap["from"], &gap["to"], &gap["state"]), (&b.name().into(), &c.name().into(), &"missing".into()));
    let page = dashboard.html("/");
    assert!(page.contains("data-state=\"missing\"") && page.contains("are not connected"), "{page}");
    let query = format!("/doctor?node={}&peer={}", b.name().replace('@', "%40"), c.name().replace('@', "%40"));
    assert!(page.contains(&query.replace('&', "&amp;")), "{page}");
    let found = dashboard.json(&query);
    assert!(array(&found, "sees").iter().all(|sees| sees["sees"] == false), "{found}");
    assert_eq!(array(&found, "examinations").len(), 2);
    let text = found.to_string() + &dashboard.html(&query);
    assert!(text.contains("handshake"), "{text}");
    assert!(!text.contains("sha256") && !text.contains("erlang.cookie"), "{text}");

    // With these flags, the viewer can reveal state and kill processes.
    a.eval("{:ok, _} = Agent.start(fn -> :secret_state end, name: :keeper)");
    a.eval("Process.register(spawn(fn -> Process.sleep(:infinity) end), :keeper_of_many)");
    let list = dashboard.json(&format!("/n/{}/processes?q=keeper&sort=name", a.name()));
    let pid = list["rows"][0]["pid"].as_str().expect("a pid").trim_matches(['<', '>']).to_owned();
    let path = format!("/n/{}/processes/{pid}", a.name());
    let revealed = dashboard.json(&format!("{path}?reveal=state"));
    assert!(revealed["revealed"].as_str().expect("text").contains(":secret_state"), "{revealed}");
    assert!(dashboard.html(&path).contains("Kill"));
    // A long queue is summarised.
    a.eval("for n <- 1..300, do: send(:keeper_of_many, n)");
    let many = dashboard.json(&format!("/n/{}/processes?q=keeper_of_many", a.name()));
    let many = many["rows"][0]["pid"].as_str().expect("a pid").trim_matches(['<', '>']).to_owned();
    let page = dashboard.html(&format!("/n/{}/processes/{many}?reveal=messages", a.name()));
    assert!(page.contains("Queued messages: 300"), "{page}");
    // The form includes the creation, which identifies the node incarnation that the process belongs to.
    let creation = dashboard.json(&path)["creation"].as_u64().expect("a number");
    let kill = |form: &str| dashboard.0.post(&format!("{path}/kill"), form);
    assert_eq!(kill(&format!("sure=no&creation={creation}")), 400);
    assert_eq!(kill("sure=yes"), 400);
    assert_eq!(kill(&format!("sure=yes&creation={}", creation + 1)), 409);
    assert_eq!(a.eval("Agent.get(:keeper, & &1)"), ":secret_state");
    assert_eq!(kill(&format!("sure=yes&creation={creation}")), 303);
    a.eval_until("Process.whereis(:keeper)", "nil");
}

for_each_otp!(
    serves_every_page_for_a_mixed_cluster;
    long:
    heavy_lists_a_hundred_thousand_processes,
    marks_and_diagnoses_missing_connection,
);
