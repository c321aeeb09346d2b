//! Runs the checks on a Mix project whose node name and topology are built into its image.

use super::*;

const MANIFEST: &str = "
kind: Deployment
metadata: {name: shop}
spec:
  selector: {matchLabels: &labels {app: shop}}
  template:
    metadata: {labels: {<<: *labels, tier: web}}
    spec:
      containers:
        - image: shop
          envFrom: [{configMapRef: {name: settings}}]
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            # variable
---
kind: ConfigMap
metadata: {name: settings}
data: {GROUP: nodes}
---
kind: Service
metadata: {name: shop-nodes, labels: {group: nodes}}
spec: {clusterIP: None, selector: {app: shop}, ports: [{port: 4369}]}
---
kind: Role
metadata: {name: reader}
rules: [{apiGroups: [''], resources: [endpoints], verbs: [list]}]
---
kind: RoleBinding
metadata: {name: reader}
roleRef: {kind: Role, name: reader}
subjects: [{kind: Group, name: 'system:serviceaccounts:default'}]
---
# resource
";

const CONFIG: &str = r#"
import Config

if config_env() == :prod do
  config :libcluster, topologies: [
    # topology
    shop: [
      strategy: Cluster.Strategy.Kubernetes,
      config: [kubernetes_node_basename: "shop", kubernetes_selector: "group=#{System.fetch_env!("GROUP")}"]
    ]
  ]
else
  config :libcluster, topologies: [local: [strategy: Cluster.Strategy.Gossip]]
end
"#;

const EXPORT: &str = "export RELEASE_NODE=\"<%= @release.name %>@${POD_IP}\"";
const LONG_NAMES: &str = "export RELEASE_DISTRIBUTION=name";
const SUBJECT: &str = "kind: Group, name: 'system:serviceaccounts:default'";
const QUERY: Edit = ("# variable", "- {name: DNS_CLUSTER_QUERY, value: shop-nodes.default.svc.cluster.local}");

/// A text in the project and its replacement.
pub(super) type Edit<'e> = (&'e str, &'e str);

fn project(edits: &[Edit]) -> tempfile::TempDir {
    let files = [
        ("k8s/shop.yaml", MANIFEST),
        ("k8s/kustomization.yaml", "resources: [shop.yaml]\n# transformer"),
        ("config/runtime.exs", CONFIG),
        ("mix.exs", "defmodule Shop.MixProject do\n  def project, do: [app: :shop]\nend"),
        ("rel/env.sh.eex", &format!("{LONG_NAMES}\n{EXPORT}")),
        ("rel/vm.args.eex", "# flag"),
    ];
    let mut files = files.map(|(path, text)| (path, text.to_owned()));
    for (from, to) in edits {
        let (_, text) = files.iter_mut().find(|(_, text)| text.contains(from)).expect(from);
        *text = text.replacen(from, to, 1);
    }
    let root = tempfile::tempdir().unwrap();
    for (path, text) in files {
        let path = root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    root
}

pub(super) fn run(edits: &[Edit]) -> Report {
    report(&project(edits).path().join("k8s"), None).unwrap()
}

/// Asserts the codes of the findings. Those of warnings are in lower case.
#[track_caller]
pub(super) fn expect(edits: &[Edit], expected: &str) {
    let report = run(edits);
    let code = |found: &Finding| {
        if found.is_error() { found.code.id().into() } else { found.code.id().to_lowercase() }
    };
    assert_eq!(report.findings.iter().map(code).collect::<Vec<_>>().join(" "), expected, "{report:#?}");
}

fn pod(name: &str, labels: &str, container: &str) -> String {
    format!("kind: Pod\nmetadata: {{name: {name}, labels: {{{labels}}}}}\nspec: {{containers: [{{{container}}}]}}")
}

#[test]
fn reports_which_settings_were_checked() {
    expect(&[], "");
    let note = run(&[]).notes.remove(0);
    assert!(note.contains("node shop@$(POD_IP), discovery from") && note.ends_with("runtime.exs:8"), "{note}");
    let note = run(&[(EXPORT, ""), (CONFIG, "")]).notes.remove(0);
    assert!(note.contains("node name not checked, discovery not checked"), "{note}");
    let note = run(&[("configMapRef", "secretRef")]).notes.remove(0);
    assert!(note.contains("only partly checked"), "{note}");
}

#[test]
fn accepts_every_subject_that_includes_the_account() {
    expect(&[(SUBJECT, "kind: Group, name: 'system:serviceaccounts'")], "");
    expect(&[(SUBJECT, "kind: Group, name: 'system:authenticated'")], "");
    expect(&[(SUBJECT, "kind: User, name: 'system:serviceaccount:default:default'")], "");
    expect(&[(SUBJECT, "kind: ServiceAccount, name: default")], "");
    expect(&[(SUBJECT, "kind: ServiceAccount, name: default"), ("RoleBinding", "ClusterRoleBinding")], "K11");
    expect(&[(SUBJECT, "kind: User, name: default")], "K09");
}

#[test]
fn requires_permission_to_list() {
    expect(&[("[list]", "[get, watch]")], "K10");
    expect(&[("[list]", "[list], resourceNames: [shop-nodes]")], "K10");
    expect(&[("Role, name: reader", "ClusterRole, name: view")], "");
    expect(&[("Role, name: reader", "ClusterRole, name: installed-separately")], "k09");
}

#[test]
fn matches_endpoints_by_service_labels() {
    expect(&[(", labels: {group: nodes}", ""), ("tier: web", "group: nodes")], "K19");
    expect(&[("GROUP: nodes", "GROUP: other")], "K19");
    expect(&[("clusterIP: None, ", "")], "");
    expect(&[("config: [", "config: [kubernetes_ip_lookup_mode: :pods, "), ("[endpoints]", "[pods]")], "K19");
}

#[test]
fn advises_the_setting_that_names_the_node() {
    let fix = |edits: &[Edit]| run(edits).findings[0].to_string().split_once("fix: ").unwrap().1.to_owned();
    assert_eq!(fix(&[("app: :shop", "app: :store")]), "export RELEASE_NODE=shop@${POD_IP}");
    let in_manifest = ("# variable", "- {name: RELEASE_NODE, value: a@$(POD_IP)}");
    assert_eq!(fix(&[(EXPORT, ""), in_manifest]), "RELEASE_NODE=shop@$(POD_IP)");
    assert_eq!(fix(&[(EXPORT, ""), ("# flag", "-name a@${POD_IP}")]), "-name shop@${POD_IP}");
}

#[test]
fn follows_variables_in_node_names() {
    let dashed = (EXPORT, "HOST=$(echo $POD_IP | tr . -)\nexport RELEASE_NODE=shop@$HOST.default.pod.cluster.local");
    expect(&[dashed], "K08");
    expect(&[("${POD_IP}", "$(echo $HOSTNAME)")], "K06 K08");
    expect(&[dashed, ("config: [", "config: [mode: :dns, ")], "k06");
    expect(&[("${POD_IP}", "${POD_IP}.default.pod.cluster.local"), ("config: [", "config: [mode: :dns, ")], "K06");
    let branches = "if [ $POD_IP ]; then\n  RELEASE_NODE=a@$POD_IP\nelse\n  RELEASE_NODE=shop@localhost\nfi";
    expect(&[(EXPORT, branches)], "K07");
    expect(&[("name: POD_IP", "name: ADDRESS")], "k06");
    expect(&[(EXPORT, ""), ("env:", "env:\n            - {name: RELEASE_NODE, value: shop@$(POD_IP)}")], "K06");
    expect(&[(LONG_NAMES, ""), ("# variable", "- {name: RELEASE_DISTRIBUTION, value: sname}")], "K08");
}

#[test]
fn prefers_release_files_in_config_maps() {
    let with_file = |name: &str, text: &str| {
        let config_map = format!("kind: ConfigMap\ndata:\n  {name}: |\n    {text}");
        locations(&run(&[("# resource", &config_map)]).findings)
    };
    assert_eq!(with_file("env.sh", "RELEASE_NODE=a@$POD_IP"), ["K07 shop.yaml:36", "K08 shop.yaml:36"]);
    let topology = "[strategy: Cluster.Strategy.Kubernetes.DNS, config: [service: \"a\", application_name: \"shop\"]]";
    assert_eq!(with_file("runtime.exs", topology), ["K04 shop.yaml:36"]);
}

#[test]
fn does_not_guess_computed_values() {
    expect(&[("${POD_IP}", "$(find-address)")], "k06");
    expect(&[("app: :shop", "app: :store, releases: releases()")], "k06");
    expect(&[(EXPORT, "")], "k06");
    expect(&[("\"shop\"", "basename(), mode: mode")], "");
    expect(&[("\"shop\"", "System.get_env(\"BASE\") || \"a\"")], "K07");
    expect(&[("\"shop\"", "System.get_env(\"BASE\", \"a\")"), ("configMapRef", "secretRef")], "");
}

#[test]
fn checks_the_service_in_dns_cluster_query() {
    expect(&[QUERY], "");
    expect(&[QUERY, ("clusterIP: None, ", "")], "K05");
    expect(&[QUERY, ("name: shop-nodes", "name: nodes")], "K04");
    expect(&[QUERY, ("selector: {app: shop}", "selector: {app: store}")], "K03");
    expect(&[QUERY, ("default.svc.cluster.local", "example.com")], "");
}

#[test]
fn tolerates_other_applications() {
    let billing = "b: [strategy: Cluster.Strategy.Kubernetes.DNS, config: [service: \"b\", application_name: \"b\"]],";
    expect(&[("# topology", billing)], "");
    expect(&[("# resource", &pod("queue", "", "image: 'rabbitmq:4', ports: [{containerPort: 4369}]"))], "");
    let cookie = ("# variable", "- {name: RELEASE_COOKIE, value: one}");
    let other = "envFrom: [{secretRef: {}}], env: [{name: RELEASE_COOKIE, value: two}, {name: GROUP, value: nodes}]";
    expect(&[cookie, ("# resource", &pod("other", "", other))], "k19 k18 k06");
    expect(&[cookie, ("# resource", &pod("member", "app: shop", other))], "k02 K18 k06");
}

#[test]
fn stateful_set_with_ip_names_needs_no_dns_names() {
    expect(&[("Deployment", "StatefulSet"), ("  template:", "  serviceName: unused\n  template:")], "");
}

#[test]
fn allows_for_changes_at_deployment_time() {
    let production = ("serviceaccounts:default", "serviceaccounts:production");
    expect(&[production], "k11");
    expect(&[production, ("{name: shop}", "{name: shop, namespace: default}")], "K11");
    expect(&[(", labels: {group: nodes}", ""), ("# transformer", "commonLabels: {group: nodes}")], "k19");
}

#[test]
fn reads_single_files_in_windows_encodings() {
    let root = project(&[]);
    let file = root.path().join("saved.yaml");
    let text = format!("\u{feff}{}", MANIFEST.trim().replace("[list]", "[get]").replace('\n', "\r\n"));
    for bytes in [text.encode_utf16().flat_map(u16::to_le_bytes).collect(), text.into_bytes()] {
        fs::write(&file, bytes).unwrap();
        assert_eq!(locations(&findings(&file, None).unwrap()), ["K10 saved.yaml:25"]);
    }
}

#[test]
fn closing_quote_can_stand_below_its_dash() {
    for quote in ['"', '\''] {
        let annotated = format!("kind: Role\nnotes:\n- {quote}\n  text\n{quote}\nmetadata");
        expect(&[("kind: Role\nmetadata", &annotated)], "");
    }
}

#[test]
fn quotes_and_brackets_can_continue_without_an_indent() {
    for notes in ["- \"one &&\ntwo\"", "- 'one\ntwo'", "- [one,\ntwo\n]", "- {one: 1,\ntwo: 2\n}"] {
        expect(&[("kind: Role\nmetadata", &format!("kind: Role\nnotes:\n{notes}\nmetadata"))], "");
    }
}

#[test]
fn last_duplicate_key_wins() {
    expect(&[("verbs: [list]", "verbs: [get], verbs: [list]")], "");
    expect(&[("verbs: [list]", "verbs: [list], verbs: [get]")], "K10");
}

#[test]
fn address_as_host_needs_long_names() {
    let name = ("# variable", "- {name: RELEASE_NODE, value: 'shop@$(POD_IP)'}\n            # variable");
    expect(&[(LONG_NAMES, "")], "k08");
    expect(&[(LONG_NAMES, "# export RELEASE_DISTRIBUTION=name"), name], "k08");
    expect(&[name], "");
    expect(&[(LONG_NAMES, ""), name, ("# variable", "- {name: RELEASE_DISTRIBUTION, value: name}")], "");
    expect(&[(LONG_NAMES, ""), (EXPORT, ""), ("# flag", "-name shop@${POD_IP}")], "");
}

#[test]
fn query_must_be_a_name_that_kubernetes_has() {
    let with_query = |query: &'static str| [(CONFIG, ""), QUERY, ("shop-nodes.default.svc.cluster.local", query)];
    expect(&with_query("shop-nodes.default.cluster.local"), "K04");
    expect(&with_query("shop-nodes.default.svc.cluster.local:4369"), "K04");
    expect(&with_query("http://shop-nodes"), "K04");
    expect(&with_query("shop-nodes.default.svc.cluster.local."), "");
    expect(&with_query("nodes.example.com"), "");
    let note = run(&with_query("nodes.example.com")).notes.remove(0);
    assert!(note.contains("nodes.example.com not checked"), "{note}");
}

#[test]
fn node_must_listen_beyond_loopback() {
    expect(&[("# variable", "- {name: ERL_EPMD_ADDRESS, value: '127.0.0.1, ::1'}")], "K20");
    expect(&[("# variable", "- {name: ERL_EPMD_ADDRESS, value: '127.0.0.1,$(POD_IP)'}")], "");
    expect(&[("# variable", "- {name: ERL_AFLAGS, value: '-kernel inet_dist_use_interface {127,0,0,1}'}")], "K20");
}

#[test]
fn node_name_must_be_one_that_can_join() {
    let check = |name: &str, more: &[Edit], expected| {
        let entries = [
            "- {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}",
            "- {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}",
            &format!("- {{name: RELEASE_NODE, value: '{name}'}}"),
            "# variable",
        ];
        expect(&[&[(EXPORT, ""), ("# variable", &entries.join("\n            "))], more].concat(), expected);
    };
    check("shop@$(POD_IP)", &[], "");
    for name in ["shop@${POD_IP}", "shop@$POD_IP", "${POD_NAME}@$(POD_IP)", "shop@$(HOST_IP)"] {
        check(name, &[], "K06");
    }
    check("shop@$(HOST_IP)", &[("containers:", "hostNetwork: true\n      containers:")], "k06");
    check("$(POD_NAME)@$(POD_IP)", &[], "K07");
    check("$(POD_NAME)@$(POD_IP)", &[(CONFIG, ""), QUERY], "k07");
}

#[test]
fn api_lookup_needs_a_token() {
    let on_pod = |setting: &str| format!("automountServiceAccountToken: {setting}\n      containers:");
    let account =
        ("# resource", "kind: ServiceAccount\nmetadata: {name: default}\nautomountServiceAccountToken: false");
    expect(&[("containers:", &on_pod("false"))], "K09");
    expect(&[account], "K09");
    expect(&[account, ("containers:", &on_pod("true"))], "");
    expect(&[account, ("{name: default}", "{name: default, namespace: other}")], "");
    expect(&[account, (CONFIG, ""), QUERY], "");
    let mount = "image: shop\n          volumeMounts: [{mountPath: /var/run/secrets/kubernetes.io/serviceaccount}]";
    expect(&[account, ("image: shop", mount)], "");
}

#[test]
fn service_lookup_needs_the_cluster_dns() {
    let check = |settings: &str, expected| {
        expect(&[(CONFIG, ""), QUERY, ("containers:", &format!("{settings}\n      containers:"))], expected);
    };
    check("dnsPolicy: Default", "K04");
    check("hostNetwork: true", "K04");
    check("hostNetwork: true\n      dnsPolicy: ClusterFirstWithHostNet", "");
}

#[test]
fn node_must_be_able_to_accept_connections() {
    let check = |flags: &str, more: &[Edit], expected| {
        let variable = format!("- {{name: ERL_AFLAGS, value: '{flags}'}}");
        expect(&[&[("# variable", variable.as_str())], more].concat(), expected);
    };
    check("-dist_listen false", &[], "K21");
    check("-start_epmd false", &[], "K21");
    check("-start_epmd false", &[("# flag", "-erl_epmd_port 9100")], "k21");
    check("-start_epmd false -erl_epmd_port 9100", &[], "k13");
    check("-start_epmd false -epmd_module Elixir.Ports", &[], "");
}

#[test]
fn nodes_must_agree_on_how_to_connect() {
    const EPMD: &str = "{name: ERL_AFLAGS, value: '+S 1'}";
    const FIXED: &str = "{name: ERL_AFLAGS, value: '-start_epmd false -erl_epmd_port 9100'}";
    let cases = [
        (EPMD, EPMD, None),
        (FIXED, FIXED, None),
        (FIXED, "{name: ERL_DIST_PORT, value: '9100'}", None),
        (FIXED, "{name: ERL_AFLAGS, value: '-erl_epmd_port $(UNKNOWN)'}", None),
        (FIXED, EPMD, Some(true)),
        (FIXED, "{name: ERL_AFLAGS, value: '-kernel erl_epmd_node_listen_port 9200'}", Some(true)),
        (EPMD, "{name: ERL_AFLAGS, value: '+S 1'}, {name: ERL_EPMD_PORT, value: '4370'}", Some(true)),
        (EPMD, "{name: ERL_AFLAGS, value: '-proto_dist inet_tls'}", Some(true)),
        // These can connect in one direction.
        (FIXED, "{name: ERL_AFLAGS, value: '-kernel inet_dist_listen_min 9100'}", Some(false)),
        // The image may have the flags.
        (FIXED, "{name: MIX_ENV, value: prod}", Some(false)),
    ];
    let member = |name: &str, variables: &str| {
        let address = "{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}";
        pod(name, "app: shop", &format!("env: [{address}, {{name: GROUP, value: nodes}}, {variables}]"))
    };
    for (one, other, is_error) in cases {
        for (first, second) in [(one, other), (other, one)] {
            let pods = format!("{}\n---\n{}", member("first", first), member("second", second));
            let report = run(&[("kind: Deployment", "kind: Unused"), ("# resource", &pods)]);
            let finding = report.findings.iter().find(|finding| finding.code == Code::Transport);
            assert_eq!(finding.map(Finding::is_error), is_error, "{first} and {second}: {report:#?}");
        }
    }
}

#[test]
fn only_beamline_falls_back_to_endpoint_slices() {
    let slices = ("[''], resources: [endpoints]", "[discovery.k8s.io], resources: [endpointslices]");
    expect(&[slices], "K10");
    let root = project(&[slices, (CONFIG, "")]);
    let config = root.path().join("beamline.toml");
    let topology = "[topologies.k8s]\nstrategy = 'kubernetes'\nconfig.kubernetes_node_basename = 'shop'";
    for (selector, count) in [("group=nodes", 0), ("kubernetes.io/service-name=shop-nodes", 0), ("group=other", 1)] {
        fs::write(&config, format!("{topology}\nconfig.kubernetes_selector = '{selector}'")).unwrap();
        let found = found(&root.path().join("k8s"), Some(&config));
        assert_eq!(found.len(), count, "{selector}: {found:?}");
    }
}

#[test]
fn env_script_has_the_last_word() {
    let settings =
        "- {name: RELEASE_NODE, value: 'shop@$(POD_IP)'}\n            - {name: RELEASE_DISTRIBUTION, value: name}";
    let check = |script: &str, expected| expect(&[("# variable", settings), (EXPORT, script)], expected);
    check("", "");
    check(EXPORT, "");
    check("export RELEASE_NODE=\"${RELEASE_NODE:-shop@${HOST}}\"", "");
    check("export RELEASE_NODE=\"${FLY_APP_NAME}@${FLY_PRIVATE_IP}\"", "k06");
    check("export RELEASE_NODE=\"shop@${NODE_HOST:-127.0.0.1}\"", "K06 K08");
    check("export RELEASE_DISTRIBUTION=sname", "K08");
    check("export RELEASE_DISTRIBUTION=none", "K08");
    check("if [ $LOCAL ]; then\n  export RELEASE_NODE=shop@127.0.0.1\nfi", "k06");
    check("[ $LOCAL ] && export RELEASE_NODE=shop@127.0.0.1", "k06");
}

#[test]
fn env_script_may_not_belong_to_one_of_several_workloads() {
    let variables = "env: [{name: RELEASE_NODE, value: shop@10.0.0.1}, {name: GROUP, value: nodes}]";
    let name = ("# variable", "- {name: RELEASE_NODE, value: 'shop@$(POD_IP)'}");
    let script = (EXPORT, "RELEASE_NODE=a@$POD_IP");
    expect(&[name, script], "K07");
    let findings = run(&[name, script, ("# resource", &pod("other", "app: shop", variables))]).findings;
    assert!(findings.iter().any(|finding| finding.code == Code::BaseName), "{findings:#?}");
    assert!(!findings.iter().any(Finding::is_error), "{findings:#?}");
}

#[test]
fn topology_that_is_hard_to_see_causes_no_error() {
    let unsuitable = ("config: [", "config: [mode: :dns, ");
    expect(&[unsuitable], "K08");
    let poll = "[strategy: Cluster.Strategy.DNSPoll, config: [query: \"shop-nodes\", node_basename: \"shop\"]]";
    for topology in [
        format!("(fn -> {poll} end).()"),
        format!("%{{poll: {poll}}}.poll"),
        format!("%{{poll: {poll}}}[choice]"),
        "[strategy: Cluster.Strategy.Kubernetes, config: options]".to_owned(),
        "[strategy: strategy, config: []]".to_owned(),
    ] {
        let edits = [unsuitable, ("# topology", &format!("other: {topology},"))];
        expect(&edits, "");
        assert_eq!(run(&edits).is_complete, topology.contains(poll), "{topology}");
    }
}

#[test]
fn resource_that_a_dump_lacks_is_no_error() {
    let dump = ("{name: shop}", "{name: shop, resourceVersion: '7'}");
    expect(&[("kind: RoleBinding", "kind: Unused"), dump], "k09");
    expect(&[("kind: RoleBinding", "kind: Unused"), ("# resource", "kind: List\nitems: []")], "k09");
    expect(&[QUERY, ("kind: Service", "kind: Unused"), dump], "k04");
    expect(&[QUERY, ("name: shop-nodes", "name: nodes"), dump], "K04");
}

#[test]
fn name_in_a_default_that_is_not_expanded_is_only_a_warning() {
    expect(&[(EXPORT, "export RELEASE_NODE=${RELEASE_NODE:-shop@${POD_IP}}")], "k06");
    expect(&[(EXPORT, "export RELEASE_NODE=${NODE_NAME-shop@127.0.0.1}")], "k06");
}

#[test]
fn distribution_mode_that_does_not_exist_is_an_error() {
    expect(&[(LONG_NAMES, "export RELEASE_DISTRIBUTION=longnames")], "K08");
    expect(&[(LONG_NAMES, "export RELEASE_DISTRIBUTION=name RELEASE_TMP=/tmp")], "");
}

#[test]
fn topology_without_a_base_name_is_no_pass() {
    assert!(run(&[]).is_complete);
    let report = run(&[("kubernetes_node_basename", "node_basename")]);
    assert!(!report.is_complete);
    assert!(report.notes[0].ends_with("the strategy's base name not checked"), "{report:#?}");
}

#[test]
fn dump_can_lack_other_namespaces_and_other_kinds_of_pods() {
    let dump = ("{name: shop}", "{name: shop, resourceVersion: '7'}");
    let elsewhere = ("shop-nodes.default", "billing.finance");
    expect(&[QUERY, elsewhere], "K04");
    expect(&[QUERY, elsewhere, dump], "k04");
    expect(&[QUERY, ("shop-nodes.default", "shop-nodes.europe"), dump], "k11");

    // An operator creates the pods of this service.
    let service =
        "kind: Service\nmetadata: {name: db}\nspec: {clusterIP: None, selector: {app: db}, ports: [{port: 1}]}";
    expect(&[("clusterIP: None, ", ""), ("# resource", service), dump], "k03");
}

#[test]
fn strategy_of_another_package_may_be_the_one_in_use() {
    let without_role = ("kind: RoleBinding", "kind: Unused");
    let postgres = ("# topology", "other: [strategy: LibclusterPostgres.Strategy, config: []],");
    expect(&[without_role, postgres], "");
    assert!(!run(&[without_role, postgres]).is_complete);
    // These are usually meant for development.
    for strategy in ["Epmd", "LocalEpmd", "ErlangHosts", "Gossip", "AuthenticatedGossip"] {
        let topology = format!("other: [strategy: Elixir.Cluster.Strategy.{strategy}, config: []],");
        expect(&[without_role, ("# topology", &topology)], "K09");
    }
}

#[test]
fn pod_name_is_no_address_in_mode_dns() {
    expect(&[("${POD_IP}", "${HOSTNAME}.default.pod.cluster.local"), ("config: [", "config: [mode: :dns, ")], "K06");
}

#[test]
fn line_with_several_assignments_is_not_checked() {
    let name = ("# variable", "- {name: RELEASE_NODE, value: 'shop@$(POD_IP)'}");
    expect(&[name, (EXPORT, "export RELEASE_TMP=/tmp RELEASE_NODE=shop@127.0.0.1")], "k06");
    expect(&[(EXPORT, "export RELEASE_NODE=shop@$POD_IP RELEASE_TMP=/tmp")], "k06");
    expect(&[(EXPORT, "RELEASE_NODE=shop@$POD_IP; export RELEASE_NODE")], "k06");
}

#[test]
fn distribution_mode_from_run_time_is_no_pass() {
    let report = run(&[(LONG_NAMES, "if [ -z \"$CLUSTER\" ]; then\n  export RELEASE_DISTRIBUTION=none\nfi")]);
    assert!(!report.is_complete);
    assert!(report.notes[0].ends_with("RELEASE_DISTRIBUTION not checked"), "{report:#?}");
}
