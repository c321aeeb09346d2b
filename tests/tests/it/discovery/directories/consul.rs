//! The `consul` strategy.

use serde_json::{Value, json};

use super::mock::{MockServer, Request, Response, State};
use super::{Setup, wait_for_log};

/// Responds for two datacenters, in the shapes of Consul 1.7. The agent's is `eu`, and `us` has the member 13. The members
/// that are stopping have a check in the state `warning`.
fn api(request: &Request, state: &State) -> Response {
    let (path, query) = request.line.split_once('?').unwrap_or((&request.line, ""));
    let mut members = if query.contains("dc=us") { vec![13] } else { state.members.clone() };
    if query.contains("passing=true") {
        members.retain(|number| !state.stopping.contains(number));
    }
    let list = |status: u16, entry: fn(String, Value) -> Value| {
        let entries = members.iter().map(|number| {
            // Member 11 is registered without an address.
            let address = if *number == 11 { String::new() } else { format!("127.0.0.{number}") };
            let check = if state.stopping.contains(number) { "warning" } else { "passing" };
            entry(address, json!([{"Status": "passing"}, {"Name": "ready", "Status": check}]))
        });
        Response::new(status, entries.collect::<Value>())
    };
    match (path.trim_start_matches("GET /v1/"), request.header("x-consul-token")) {
        (_, "") => Response::new(200, "[]"),
        (_, token) if token != "hush" => Response::new(403, "ACL not found"),
        ("catalog/datacenters", _) => Response::new(200, json!(["eu", "us"])),
        ("health/service/shop", _) => list(
            200,
            |address, checks| json!({"Node": {"Node": "web1.lan", "Address": "127.0.0.11"}, "Service": {"Address": address}, "Checks": checks}),
        ),
        ("catalog/service/shop", _) => {
            list(200, |address, _| json!({"Node": "web1.lan", "Address": "127.0.0.11", "ServiceAddress": address}))
        }
        ("agent/health/service/name/shop", _) => {
            let status = if state.stopping.is_empty() { 200 } else { 429 };
            list(status, |address, checks| json!({"Service": {"Address": address}, "Checks": checks}))
        }
        ("agent/service/shop", _) => Response::new(200, json!({"ID": "shop", "Address": "127.0.0.14"})),
        _ => Response::new(200, "[]"),
    }
}

fn setup(server: &MockServer, config: &str, variables: &[(&str, &str)]) -> Setup {
    let common = format!("service_name = 'shop'\nbase_url = {:?}\npolling_interval = 20", server.url);
    Setup::new("Cluster.Strategy.Consul", &format!("{common}\n{config}"), variables)
}

#[test]
fn keeps_nodes_through_errors() {
    if !test_support::has_loopback_range() {
        return;
    }
    let server = MockServer::start(api);
    let filtered = Response::new(200, "[]").header("X-Consul-Results-Filtered-By-ACLs: true");
    let faults = [
        (Response::new(429, "rate limit exceeded").header("retry-after: 0"), "BL623", "its rate limit is exceeded"),
        (Response::new(500, "No cluster leader"), "BL623", "(No cluster leader)"),
        (Response::new(403, "ACL not found"), "BL622", "the token is unknown or has expired"),
        (filtered, "BL622", "grant service:read for \"shop\" and node:read"),
        (Response::new(200, "[{\"Node\":"), "BL623", "unexpected response"),
    ];
    setup(&server, "access_token = 'hush'", &[]).assert_survives(&server, &faults);
}

#[test]
fn combines_datacenters_and_endpoints() {
    let server = MockServer::start(api);
    let token_file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&token_file, "\u{feff}hush\r\n").unwrap();
    for (config, expected) in [
        ("datacenters = 'all'", "found 3 nodes"),
        ("list_using = ['Cluster.Strategy.Consul.Catalog', 'agent']", "found 3 nodes"),
        ("dc = 'us'\nnode_name_template = '<%= node_basename %>_<%= dc %>@<%= ip %>'", "shop_us@127.0.0.13"),
        ("node_basename = 'a@b'", "cannot use `node_basename`"),
    ] {
        let variables = [("CONSUL_HTTP_TOKEN_FILE", token_file.path().to_str().unwrap())];
        setup(&server, config, &variables).assert_doctor(&[expected]);
    }
}

#[test]
fn unhealthy_instance_is_not_dialed_but_keeps_its_connection() {
    if !test_support::has_loopback_range() {
        return;
    }
    let server = MockServer::start(api);
    server.state().stopping = vec![12];
    let setup = setup(&server, "access_token = 'hush'", &[]);
    let _nodes = [11, 12, 10].map(|number| setup.node(number));
    setup.wait_for_peers(&[11]);
    server.state().stopping = vec![];
    setup.wait_for_peers(&[11, 12]);
    server.state().stopping = vec![11, 12];
    server.wait_for_requests(15);
    setup.wait_for_peers(&[11, 12]);
    server.state().members = vec![12];
    setup.wait_for_peers(&[12]);
}

#[test]
fn names_nodes_like_libcluster_consul_1_3() {
    let server = MockServer::start(api);
    server.state().members = vec![11, 12, 15];
    server.state().stopping = vec![15];
    let variables = [("CONSUL_HTTP_ADDR", server.url.as_str()), ("CONSUL_HTTP_TOKEN", "hush")];
    for (config, expected) in [
        ("service.name = 'shop'\n'async_initial_connection?' = true", &["found 2 nodes"][..]),
        ("service.name = 'shop'\npassing = false", &["found 3 nodes"]),
        ("service.name = 'shop'\nexpected = 'host'", &["shop@web1.lan", "shop@127.0.0.12"]),
        ("service.name = 'shop'\nlist_using = 'catalog'", &["found 1 node"]),
        ("service.name = 'shop'\nlist_using = 'catalog'\nexpected = 'host'", &["shop@web1.lan"]),
        ("service.name = 'shop'\nlist_using = 'agent'", &["shop@127.0.0.12"]),
        ("service.id = 'shop'", &["shop@127.0.0.14"]),
        ("service.id = 'shop'\nlist_using = 'health'", &["only the agent can look up a service by its ID"]),
        ("service.name = 'shop'\nservice_name = 'shop'", &["set only one of"]),
    ] {
        Setup::new("consul", config, &variables).assert_doctor(expected);
    }
}

#[test]
fn sends_the_filter_the_namespace_and_the_token_from_the_file() {
    let server = MockServer::start(api);
    let token_file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&token_file, "hush\n").unwrap();
    let variables = [
        ("CONSUL_HTTP_TOKEN_FILE", token_file.path().to_str().unwrap()),
        ("CONSUL_HTTP_TOKEN", "stale"),
        ("CONSUL_NAMESPACE", "team a"),
    ];
    setup(&server, "", &variables).assert_doctor(&["found 2 nodes"]);
    assert!(server.state().requests.last().unwrap().line.contains("ns=team%20a"));
    setup(&server, "access_token = 'hush'\nfilter = '\"a&b\" in Service.Tags'", &[]).assert_doctor(&["found 2 nodes"]);
    assert!(server.state().requests.last().unwrap().line.contains("filter=%22a%26b%22%20in%20Service.Tags"));
}

#[test]
fn broken_token_file_does_not_fall_through() {
    let server = MockServer::start(api);
    let empty = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&empty, "\n").unwrap();
    for (file, expected) in
        [("/nonexistent", "cannot read the token file"), (empty.path().to_str().unwrap(), "is empty")]
    {
        let variables = [("CONSUL_HTTP_TOKEN_FILE", file), ("CONSUL_HTTP_TOKEN", "hush")];
        setup(&server, "", &variables).assert_doctor(&["BL622", expected]);
    }
    assert!(server.state().requests.is_empty());
}

#[test]
fn token_file_whose_name_is_not_utf8_does_not_fall_through() {
    use std::{ffi::OsStr, os::unix::ffi::OsStrExt};

    let server = MockServer::start(api);
    let setup = setup(&server, "", &[("CONSUL_HTTP_TOKEN", "hush")]);
    let mut command = setup.command(&["doctor", "shop@127.0.0.11", "--peer-port", &setup.port, "--only", "strategy"]);
    command.env("BEAMLINE_CONFIG", setup.file.path()).env("CONSUL_HTTP_TOKEN_FILE", OsStr::from_bytes(b"/cl\xe9"));
    let output = command.output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("cannot read the token file"), "{output:?}");
    assert!(server.state().requests.is_empty());
}

#[test]
fn names_the_check_that_leaves_no_peer() {
    if !test_support::has_loopback_range() {
        return;
    }
    let server = MockServer::start(api);
    server.state().stopping = vec![11, 12];
    let setup = setup(&server, "access_token = 'hush'", &[]);
    let reason = "its health check \"ready\" is in the state `warning`";
    let node = setup.node(10);
    wait_for_log(&node, reason, 1);
    server.wait_for_requests(5);
    assert_eq!(node.log().matches(reason).count(), 1, "{}", node.log());
    setup.assert_doctor(&["BL624", "skips shop@127.0.0.11", reason]);
    setup.assert_doctor_on("shop@127.0.0.10", &["BL624", "skips all that it has found", reason]);
}

#[test]
fn doctor_tells_a_built_name_from_the_nodes_own() {
    let server = MockServer::start(api);
    server.state().members = vec![1];
    let setup = setup(&server, "access_token = 'hush'", &[]);
    setup.assert_doctor_on("shop@localhost", &["BL624", "only lists long names", "RELEASE_DISTRIBUTION=name"]);
}

#[test]
fn doctor_suspects_acls_if_an_anonymous_query_is_empty() {
    setup(&MockServer::start(api), "", &[]).assert_doctor(&["BL624", "set a token that has service:read"]);
}

#[test]
fn gives_up_on_a_server_that_never_responds() {
    let listener = std::net::TcpListener::bind((whole_clusters::HOST, 0)).unwrap();
    let variables = [("CONSUL_HTTP_ADDR", &*listener.local_addr().unwrap().to_string())];
    Setup::new("consul", "service_name = 'shop'\ndeadline = 300", &variables)
        .assert_doctor(&["no response within 0.3 s"]);
}

#[test]
fn logs_the_variables_that_lose() {
    let server = MockServer::start(api);
    let other = MockServer::start(api);
    let token_file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&token_file, "hush\n").unwrap();
    let file = ("CONSUL_HTTP_TOKEN_FILE", token_file.path().to_str().unwrap());
    let variables = [("CONSUL_HTTP_ADDR", other.url.as_str()), ("CONSUL_HTTP_TOKEN", "hush-old"), file];
    setup(&server, "access_token = 'hush'", &variables).assert_ignores(&[
        ("INFO", "ignoring CONSUL_HTTP_ADDR, because the strategy's `base_url` takes precedence"),
        ("INFO", "ignoring the token in CONSUL_HTTP_TOKEN, because the strategy's `access_token` takes precedence"),
    ]);
    setup(&server, "", &variables[1..]).assert_ignores(&[("WARN", "because CONSUL_HTTP_TOKEN_FILE takes precedence")]);
    setup(&server, "access_token = 'hush-new'", &[file]).assert_ignores(&[("WARN", "token in CONSUL_HTTP_TOKEN_FILE")]);
    let same = [("CONSUL_HTTP_ADDR", server.url.trim_start_matches("http://")), ("CONSUL_HTTP_TOKEN", "hush"), file];
    setup(&server, "access_token = 'hush'", &same).assert_ignores(&[]);
}
