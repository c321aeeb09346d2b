//! Checks that an Elixir project's values are judged by what libcluster 3.6.1 accepts.

use super::release::{Edit, expect, run};
use super::*;

const LIST_SLICES: Edit = ("[''], resources: [endpoints]", "[discovery.k8s.io], resources: [endpointslices]");
const USE_SLICES: Edit = ("config: [", "config: [kubernetes_ip_lookup_mode: :endpoint_slices, ");
const SELECTOR: &str = "group=#{System.fetch_env!(\"GROUP\")}";

#[test]
fn endpoint_slices_need_their_permission_and_their_labels() {
    expect(&[USE_SLICES, LIST_SLICES], "");
    expect(&[USE_SLICES, LIST_SLICES, (SELECTOR, "kubernetes.io/service-name=shop-nodes")], "");
    let denied = run(&[USE_SLICES]).findings[0].to_string();
    assert!(denied.contains("K10") && denied.contains("endpointslices of the API group discovery.k8s.io"), "{denied}");
    let other = run(&[USE_SLICES, LIST_SLICES, (SELECTOR, "kubernetes.io/service-name=other")]).findings[0].to_string();
    assert!(other.ends_with("fix: select kubernetes.io/service-name=shop-nodes"), "{other}");
    let endpoints = run(&[(SELECTOR, "kubernetes.io/service-name=shop-nodes")]).findings[0].to_string();
    assert!(endpoints.ends_with("set kubernetes_ip_lookup_mode to endpoint_slices"), "{endpoints}");
}

#[test]
fn value_that_libcluster_rejects_is_an_error() {
    for setting in [
        "kubernetes_ip_lookup_mode: :endpointslices",
        "kubernetes_ip_lookup_mode: \"pods\"",
        "kubernetes_ip_lookup_mode: nil",
        "mode: :ips",
        "mode: \"ip\"",
        "mode: System.get_env(\"MODE\", \"ip\")",
        "polling_interval: \"5000\"",
        "polling_interval: :infinity",
        "polling_interval: System.fetch_env!(\"INTERVAL\")",
        "kubernetes_master: :api",
        "kubernetes_trusted_peer_cert_file: 'api.pem'",
    ] {
        let edit = ("config: [", &*format!("config: [{setting}, "));
        expect(&[edit], "K17");
        let finding = run(&[edit]).findings[0].to_string();
        assert!(finding.contains("runtime.exs:9") && finding.contains(setting), "{finding}");
    }
}

#[test]
fn computed_and_valid_values_pass() {
    for setting in [
        "mode: :ip, kubernetes_ip_lookup_mode: :endpoints, polling_interval: 10_000",
        "mode: String.to_atom(System.get_env(\"MODE\")), polling_interval: :timer.seconds(5)",
        "mode: System.get_env(\"MODE\") || :ip",
        "kubernetes_trusted_peer_cert_file: nil",
        "kubernetes_trusted_peer_cert_file: System.get_env(\"PINS\")",
    ] {
        expect(&[("config: [", &format!("config: [{setting}, "))], "");
    }
}

#[test]
fn rejected_value_in_another_topology_is_a_warning() {
    let other = "b: [strategy: Cluster.Strategy.DNSPoll, config: [query: \"b.internal\", node_basename: :b]],";
    expect(&[("# topology", other)], "k17");
}

#[test]
fn values_of_other_strategies_are_judged_without_showing_a_secret() {
    for (strategy, setting, codes) in [
        ("AuthenticatedGossip", "secret: \"\"", "k17"),
        ("AuthenticatedGossip", "secret: :hush", "k17"),
        ("AuthenticatedGossip", "max_clock_skew: 0", "k17"),
        ("AuthenticatedGossip", "secret: System.get_env(\"SECRET\"), max_clock_skew: 30_000", ""),
        ("Gossip", "max_new_node_names: -1", "k17"),
        ("Gossip", "secret: \"\", max_new_node_names: 0", ""),
        ("Kubernetes.DNS", "service: nil, application_name: \"b\"", "k17"),
    ] {
        let other = format!("b: [strategy: Cluster.Strategy.{strategy}, config: [{setting}]],");
        expect(&[("# topology", &other)], codes);
        assert!(!format!("{:?}", run(&[("# topology", &other)]).findings).contains("hush"));
    }
}

#[test]
fn missing_key_is_a_warning() {
    expect(&[("kubernetes_selector:", "selector:")], "k17");
}

#[test]
fn hostname_mode_needs_a_service_name() {
    let findings = run(&[("config: [", "config: [mode: :hostname, ")]).findings;
    assert!(
        findings.iter().any(|finding| finding.to_string().contains("without kubernetes_service_name")),
        "{findings:#?}"
    );
}

#[test]
fn srv_service_can_name_a_port() {
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("beamline.toml");
    let codes = |service: &str| {
        let options = format!("service = {service:?}, namespace = 'default', application_name = 'cluster-app'");
        fs::write(&config, format!("[topologies.a]\nstrategy = 'kubernetes.dns_srv'\nconfig = {{ {options} }}"))
            .unwrap();
        let found = findings(&deploy_folder("k8s_statefulset"), Some(&config)).unwrap();
        String::from_iter(found.iter().map(|finding| finding.code.id()))
    };
    assert_eq!(codes("_epmd._tcp.beam-cluster"), "");
    assert_eq!(codes("_epmd._tcp.other"), "K04");
}

#[test]
fn authenticated_gossip_needs_multicast() {
    let copy = broken("k8s_dns_deployment", "app-a.yaml", "value: kubernetes.dns", "value: authenticated_gossip");
    assert_eq!(found(copy.path(), None), [("K16".to_owned(), "value: authenticated_gossip".to_owned())]);
}
