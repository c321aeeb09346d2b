//! Tests for valid and invalid configurations, including the location of each problem.

use super::*;
use crate::strategy::BUILT_IN;

fn problems(text: &str) -> Vec<String> {
    match Topologies::from_toml(text, "b.toml") {
        Ok(topologies) => panic!("expected an error, got {topologies}"),
        Err(ConfigError::Wrong { problems }) => problems.iter().map(Problem::to_string).collect(),
        Err(other) => panic!("{other}"),
    }
}

#[test]
fn strategy_variable_selects_a_preset() {
    let gossip = Topologies::from_strategy("gossip", None);
    assert_eq!(gossip.to_string(), "[gossip: [strategy: Cluster.Strategy.Gossip]]");
    assert_eq!(Topologies::from_strategy(" Cluster.Strategy.Gossip ", None).to_string(), gossip.to_string());
    let local_epmd = Topologies::from_strategy("local_epmd", Some(5000));
    assert_eq!(local_epmd.epmd_port(), Some(5000));
    #[cfg(feature = "dns")]
    {
        let dns = Topologies::from_strategy("kubernetes.dns", None);
        assert_eq!(dns.to_string(), "[k8s_dns: [strategy: Cluster.Strategy.Kubernetes.DNS]]");
        let strategy = format!("{:?}", dns.iter().next().unwrap().strategy());
        assert!(strategy.contains("\"cluster-app\"") && strategy.contains("\"beam-cluster\""), "{strategy}");
    }
    let none = Topologies::from_strategy("", None);
    assert!(none.is_empty() && none.notice().is_none());
}

#[cfg(feature = "dns")]
#[test]
fn dns_query_has_the_lowest_precedence() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("b.toml");
    std::fs::write(&file, "[topologies.lan]\nstrategy = \"gossip\"").unwrap();
    let load = |set: &[(&str, &str)], default_file: &Path| {
        let variables = |name: &str| {
            let value = set.iter().find(|(variable, _)| *variable == name).map(|(_, value)| OsString::from(value));
            value.filter(|value| !value.is_empty())
        };
        Topologies::from_variables(&variables, default_file)
    };
    let missing_file = Path::new("/nowhere/b.toml");
    let query = (QUERY_VARIABLE, " shop.internal, billing.internal,");
    let by_query = "[dns_cluster: [strategy: DNSCluster]]";
    let topologies = load(&[query], missing_file);
    assert_eq!(topologies.to_string(), by_query);
    let strategy = format!("{:?}", topologies.iter().next().unwrap().strategy());
    assert!(strategy.contains(r#"queries: ["shop.internal", "billing.internal"]"#), "{strategy}");

    assert_eq!(load(&[query, (STRATEGY_VARIABLE, "dns_cluster")], missing_file).to_string(), by_query);
    let gossip = "[gossip: [strategy: Cluster.Strategy.Gossip]]";
    assert_eq!(load(&[query, (STRATEGY_VARIABLE, "gossip")], &file).to_string(), gossip);
    let lan = "[lan: [strategy: Cluster.Strategy.Gossip]]";
    assert_eq!(load(&[query, (CONFIG_VARIABLE, file.to_str().unwrap())], missing_file).to_string(), lan);
    // The service's own file wins, because it may share its environment with Elixir services.
    assert_eq!(load(&[query], &file).to_string(), lan);

    // A query without any name counts as unset.
    for empty in ["", " ", ","] {
        assert!(load(&[(QUERY_VARIABLE, empty)], missing_file).is_empty(), "{empty:?}");
        assert_eq!(load(&[(QUERY_VARIABLE, empty)], &file).to_string(), lan);
    }
    let missing = load(&[(STRATEGY_VARIABLE, "dns_cluster")], missing_file);
    assert!(missing.is_empty() && matches!(missing.notice(), Some(StrategyNotice::NeedsKeys { .. })));
}

#[cfg(feature = "dns")]
#[test]
fn reads_dns_cluster_keys() {
    let text = r#"
        [topologies.fly]
        strategy = "DNSCluster"
        config = { query = ["a.internal", "b.internal"], interval = 7, resource_types = ["aaaa", "srv"], epmd_port = 5,
                   node_pattern = "shop-*", connect_timeout = 10_000, epmd_timeout = 9, nameserver = "::1" }
    "#;
    let topologies = Topologies::from_toml(text, "b.toml").unwrap();
    let debug = format!("{:?}", topologies.iter().next().unwrap().strategy());
    for part in [
        r#"["a.internal", "b.internal"]"#,
        "interval: 7ms",
        "[Aaaa, Srv]",
        "Some(5)",
        r#"Pattern("shop-*")"#,
        "epmd_timeout: 9ms",
        "[::1]:53",
        "ndots: Some(1)",
    ] {
        assert!(debug.contains(part), "{part} in {debug}");
    }
    let invalid = "[topologies.a]\nstrategy = \"dns_cluster\"\nconfig.node_prefix = \"a\"\nconfig.node_basename = \"b@\"\n\
                 config.resource_types = \"txt\"\nconfig.query = []";
    let expected = [
        "b.toml:4:24: `node_basename` cannot be set together with `node_prefix`",
        "b.toml:5:25: `resource_types` must be a list of \"a\", \"aaaa\" and \"srv\", not this string",
        "b.toml:6:16: `query` must be a name such as \"my-app.internal\", or a list of names and [basename, name] pairs, not this \
         list",
    ];
    assert_eq!(problems(invalid), expected);
    for query in ["[['a@', 'a.internal']]", "[['a']]", "[['a', 'b', 'c']]", "[['a', ' ']]", "[['a', 1]]"] {
        let text = format!("[topologies.a]\nstrategy = 'dns_cluster'\nconfig.query = {query}");
        assert!(problems(&text)[0].contains("`query` must be"), "{query}");
    }
}

#[test]
fn unusable_strategy_value_sets_a_notice() {
    let unknown = Topologies::from_strategy("gosip", None);
    assert!(unknown.notice().is_some_and(|notice| notice.to_string().contains("gosip")));
    let epmd = Topologies::from_strategy("epmd", None).notice().unwrap().to_string();
    assert!(epmd.contains("needs a configuration"), "{epmd}");
}

#[test]
fn disabled_strategy_names_its_cargo_feature() {
    for (built_in, feature) in BUILT_IN.iter().filter_map(|built_in| Some((built_in, built_in.read.err()?))) {
        let text = format!("this strategy is not in this build; enable the cargo feature `{feature}`");
        let chosen = Topologies::from_strategy(built_in.short, None);
        let notice = chosen.notice().unwrap().to_string();
        assert!(chosen.is_empty() && notice.contains(&text), "{notice}");
        let file = format!("[topologies.a]\nstrategy = {:?}\nconfig.mode = \"ip\"", built_in.short);
        assert_eq!(problems(&file), [format!("b.toml:2:12: {}: {text}", built_in.module)]);
    }
}

#[test]
fn file_without_topologies_sets_a_notice() {
    for text in ["", "# [topologies.lan]\n", "[topologies]\n"] {
        let none = Topologies::from_toml(text, "b.toml").unwrap();
        let notice = none.notice().unwrap().to_string();
        assert!(none.is_empty() && notice.starts_with("b.toml has no topologies"), "{notice}");
    }
}

#[test]
fn reads_several_topologies_with_all_keys() {
    let text = r#"
        [topologies.lan]
        strategy = "Elixir.Cluster.Strategy.Gossip"
        [topologies.lan.config]
        port = 0xB344
        if_addr = [0, 0, 0, 0]
        multicast_addr = "192.168.1.255"
        multicast_if = "127.0.0.1"
        multicast_ttl = 3
        broadcast_only = true
        secret = "somepassword"

        [topologies.fixed]
        strategy = "epmd"
        config = { hosts = ["a@h", "b@h"], timeout = "infinity" }
        prune = true
        grace_period = 1500

        [topologies]
        here = { strategy = "local_epmd", config = { port = 5, polling_interval = 100 } }
        hosts = { strategy = "Cluster.Strategy.ErlangHosts", config.timeout = 30_000, config.path = "/etc/hosts.erlang" }
    "#;
    let topologies = Topologies::from_toml(text, "b.toml").unwrap();
    let named = |name: &str| topologies.iter().find(|topology| topology.name() == name).unwrap();
    let gossip = format!("{:?}", named("lan").strategy());
    for part in [
        "port: 45892",
        "if_addr: 0.0.0.0",
        "multicast_addr: 192.168.1.255",
        "multicast_if: Some(127.0.0.1)",
        "multicast_ttl: 3",
        "broadcast_only: true",
        "secret: Some(Secret(..))",
    ] {
        assert!(gossip.contains(part), "{part} in {gossip}");
    }
    assert!(named("lan").prunes() && named("lan").grace_period() == DEFAULT_GRACE);
    assert!(named("fixed").prunes() && named("fixed").grace_period().as_millis() == 1500);
    assert!(format!("{:?}", named("fixed").strategy()).contains("b@h"));
    assert!(!named("here").prunes());
    let here = format!("{:?}", named("here").strategy());
    assert!(here.contains("port: Some(5)") && here.contains("100ms"), "{here}");
    let hosts = format!("{:?}", named("hosts").strategy());
    assert!(hosts.contains("30s") && hosts.contains("/etc/hosts.erlang"), "{hosts}");
}

#[test]
fn reports_problems_with_their_location() {
    let cases: &[(&str, &[&str])] = &[
        ("topologies", &["b.toml:1:11: key with no value, expected `=`"]),
        ("topology = 1", &["b.toml:1:1: unknown key `topology`; did you mean `topologies`?"]),
        ("other = 1", &["b.toml:1:1: unknown key `other`; use one of: topologies"]),
        ("topologies = 1", &["b.toml:1:14: `topologies` must be a table, not an integer"]),
        ("[topologies.a]", &["b.toml:1:13: missing key `strategy`: expected a strategy name"]),
        ("[topologies.a]\nstrategi = \"gossip\"", &["b.toml:2:1: unknown key `strategi`; did you mean `strategy`?"]),
        ("[topologies.a]\nstrategy = 5", &["b.toml:2:12: `strategy` must be a strategy name, not 5"]),
        (
            "[topologies.a]\nstrategy = \"gosip\"",
            &["b.toml:2:12: unknown strategy \"gosip\"; did you mean \"gossip\"?"],
        ),
        (
            "[topologies.a]\nstrategy = \"gossip\"\nconnect = \"x\"",
            &["b.toml:3:1: `connect` is a function and cannot be set in a file; implement `Connector` in Rust \
                 instead"],
        ),
        (
            "[topologies.a]\nstrategy = \"gossip\"\nconfig = { port = \"45892\", ttl = 1 }",
            &[
                "b.toml:3:19: `port` must be an integer from 1 to 65535, not this string",
                "b.toml:3:28: unknown key `ttl`; use one of: port, if_addr, multicast_addr, multicast_if, multicast_ttl, \
                 broadcast_only, secret, max_new_node_names",
            ],
        ),
        (
            "[topologies.ä]\nstrategy = \"epmd\"\nconfig.hosts = [\"a\", 5]",
            &["b.toml:1:13: invalid unquoted key, expected letters, numbers, `-`, `_`"],
        ),
        (
            "[topologies.\"ä\"]\nstrategy = \"epmd\"\nconfig.hosts = [\"ä@b\", 5]",
            &["b.toml:3:24: `hosts` must contain node names, not 5"],
        ),
        (
            "[topologies.a]\nstrategy = \"epmd\"",
            &["b.toml:1:13: missing key `hosts`: expected a list of node names such as [\"app_a@127.0.0.1\"]"],
        ),
        (
            "[topologies.a]\nstrategy = \"epmd\"\nconfig.host = []",
            &["b.toml:3:8: unknown key `host`; did you mean `hosts`?"],
        ),
        (
            "[topologies.a]\nstrategy = \"gossip\"\ngrace_period = -1",
            &["b.toml:3:16: `grace_period` must be a duration in milliseconds, not -1"],
        ),
    ];
    for (text, expected) in cases {
        let found = problems(text);
        assert!(
            found.len() == expected.len() && found.iter().zip(*expected).all(|(found, expected)| found == expected),
            "{text}\n{found:#?}"
        );
    }
}

#[test]
fn unknown_strategy_error_lists_available_strategies() {
    let found = problems("[topologies.a]\nstrategy = \"Cluster.Strategy.Rancher\"");
    let text = "b.toml:2:12: unknown strategy \"Cluster.Strategy.Rancher\"; use one of: epmd, local_epmd, erlang_hosts, gossip";
    assert!(found.len() == 1 && found[0].starts_with(text), "{found:?}");
}

#[test]
fn guessed_module_name_suggests_the_short_name() {
    let found = problems("[topologies.a]\nstrategy = \"Cluster.Strategy.Postgres\"");
    assert_eq!(found, ["b.toml:2:12: unknown strategy \"Cluster.Strategy.Postgres\"; did you mean \"postgres\"?"]);
}

#[test]
fn secret_under_the_wrong_key_is_not_shown() {
    let text = "[topologies.a]\nstrategy = \"gossip\"\nconfig.port = \"hunter2\"\nconfig.multicast_if = \"hunter2\"";
    assert!(problems(text).iter().all(|problem| !problem.contains("hunter2")), "{:?}", problems(text));
}

#[test]
fn missing_file_is_an_error() {
    let error = Topologies::from_file("/nowhere/b.toml").unwrap_err();
    let error = beamline_node::ErrorChain(&error).to_string();
    assert!(error.starts_with("cannot read the configuration file \"/nowhere/b.toml\": "), "{error}");
}

#[cfg(all(feature = "consul", feature = "ec2", feature = "ecs", feature = "kubernetes"))]
#[test]
fn no_platform_prunes_by_default() {
    let text = r#"
        topologies.a = { strategy = "consul", config = { service_name = "shop" } }
        topologies.b = { strategy = "ec2", config = { ec2_tagname = "cluster", app_prefix = "shop" } }
        topologies.c = { strategy = "ecs", config = { cluster = "main", service_name = "shop", app_prefix = "shop" } }
        topologies.d = { strategy = "kubernetes", config = { kubernetes_node_basename = "shop", kubernetes_selector = "a=b" } }
    "#;
    let topologies = Topologies::from_toml(text, "b.toml").unwrap();
    assert_eq!(Vec::from_iter(topologies.iter().map(Topology::prunes)), [false; 4]);
}

#[test]
fn stops_after_a_hundred_problems() {
    let keys = |count| String::from_iter((0..count).map(|number| format!("key{number} = 1\n")));
    let topologies = String::from_iter((0..5000).map(|number| format!("[topologies.t{number}]\nstrategy = 1\n")));
    for text in [keys(5000), topologies] {
        let found = problems(&text);
        assert_eq!(found.len(), 100);
        assert!(found[99].ends_with("(only the first 100 problems are shown)"), "{}", found[99]);
    }
    let found = problems(&keys(100));
    assert_eq!(found.len(), 100);
    assert!(!found[99].contains("only the first"), "{}", found[99]);
}

/// Each topology has all keys that libcluster 3.6.1 reads for its strategy, except for functions.
#[cfg(all(feature = "dns", feature = "kubernetes"))]
#[test]
fn accepts_every_key_of_libcluster_3_6_1() {
    let socket = "port = 1, if_addr = [0, 0, 0, 0], multicast_addr = '233.252.1.32', multicast_if = '127.0.0.1', \
                  multicast_ttl = 0, broadcast_only = false, secret = 's'";
    let api = "kubernetes_node_basename = 'a', kubernetes_selector = '', kubernetes_service_name = 's', \
               kubernetes_namespace = 'n', kubernetes_cluster_name = 'c', kubernetes_master = 'api.', \
               kubernetes_service_account_path = '/sa', kubernetes_use_cached_resources = true, \
               kubernetes_trusted_peer_cert_file = '/api.pem', polling_interval = 1";
    let mut refused = Vec::new();
    for (module, config) in [
        ("Epmd", "hosts = [], timeout = 'infinity'".to_owned()),
        ("LocalEpmd", String::new()),
        ("ErlangHosts", "timeout = 'infinity'".to_owned()),
        ("Gossip", format!("{socket}, max_new_node_names = 0")),
        ("AuthenticatedGossip", format!("{socket}, max_clock_skew = 1")),
        ("Kubernetes", format!("{api}, mode = 'ip', kubernetes_ip_lookup_mode = 'endpoints'")),
        ("Kubernetes", format!("{api}, mode = 'dns', kubernetes_ip_lookup_mode = 'pods'")),
        ("Kubernetes", format!("{api}, mode = 'hostname', kubernetes_ip_lookup_mode = 'endpoint_slices'")),
        ("Kubernetes.DNS", "service = 's', application_name = 'a', polling_interval = 1".to_owned()),
        (
            "Kubernetes.DNSSRV",
            "service = '_web._tcp.s', namespace = 'n', application_name = 'a', polling_interval = 1".to_owned(),
        ),
        ("DNSPoll", "query = 'q', node_basename = 'a', polling_interval = 1, prune = false".to_owned()),
    ] {
        let text = format!("[topologies.a]\nstrategy = 'Cluster.Strategy.{module}'\nconfig = {{ {config} }}");
        refused.extend(Topologies::from_toml(&text, module).err().map(|error| error.to_string()));
    }
    assert_eq!(refused, [""; 0]);
}

#[cfg(feature = "dns")]
#[test]
fn dns_poll_takes_prune_from_its_config() {
    let file = |keys: &str| {
        format!("[topologies.a]\nstrategy = 'dns_poll'\nconfig.query = 'q'\nconfig.node_basename = 'a'\n{keys}")
    };
    for (keys, prunes) in [
        ("", false),
        ("config.prune = false", false),
        ("config.prune = true", true),
        ("prune = true", true),
        ("prune = true\nconfig.prune = true", true),
    ] {
        let topologies = Topologies::from_toml(&file(keys), "b.toml").unwrap();
        assert_eq!(topologies.iter().next().unwrap().prunes(), prunes, "{keys}");
    }
    let contradiction = "b.toml:6:16: `prune` has another value next to `strategy`; remove one of the two";
    assert_eq!(problems(&file("prune = true\nconfig.prune = false")), [contradiction]);
    let misplaced = "b.toml:3:8: `prune` belongs next to `strategy`, not in `config`";
    assert_eq!(problems("[topologies.a]\nstrategy = 'local_epmd'\nconfig.prune = true"), [misplaced]);
}

#[test]
fn authenticated_gossip_has_a_preset() {
    for name in ["authenticated_gossip", "Cluster.Strategy.AuthenticatedGossip"] {
        let expected = "[authenticated_gossip: [strategy: Cluster.Strategy.AuthenticatedGossip]]";
        assert_eq!(Topologies::from_strategy(name, None).to_string(), expected);
    }
}

#[test]
fn gossip_refuses_the_values_that_libcluster_refuses() {
    for (strategy, setting, expected) in [
        ("gossip", "secret = 4711", "`secret` must be a string, not an integer"),
        ("gossip", "max_new_node_names = -1", "`max_new_node_names` must be an integer from 0"),
        ("authenticated_gossip", "secret = 4711", "`secret` must be a string, not an integer"),
        ("authenticated_gossip", "secret = ''", "the secret is empty"),
        ("authenticated_gossip", "max_clock_skew = 0", "`max_clock_skew` must be an integer from 1"),
        ("authenticated_gossip", "multicast_addr = '10.0.0.255'", "set `broadcast_only = true`"),
    ] {
        let found = problems(&format!("[topologies.a]\nstrategy = '{strategy}'\nconfig.{setting}"));
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].contains(expected), "{found:?}");
    }
}
