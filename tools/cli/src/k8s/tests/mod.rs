//! Runs the checks on the manifests in `deploy/`, on the article's manifests, and on deliberately broken copies.

mod libcluster;
mod release;
mod scale;

use std::fs;
use std::path::PathBuf;

use super::*;

const FOLDERS: [&str; 4] = ["k8s_dns_deployment", "k8s_gossip_deployment", "k8s_gossip_statefulset", "k8s_statefulset"];

fn findings(path: &Path, config: Option<&Path>) -> Result<Vec<Finding>, String> {
    report(path, config).map(|report| report.findings)
}

fn deploy_folder(folder: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/deploy").join(folder)
}

fn article_folder(folder: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/k8s").join(folder)
}

/// Formats each finding as `code file:line`, without the file's folder.
fn locations(findings: &[Finding]) -> Vec<String> {
    let location = |finding: &Finding| {
        let file = Path::new(&*finding.location.file).file_name().unwrap_or_default().to_string_lossy();
        format!("{} {file}:{}", finding.code.id(), finding.location.line)
    };
    findings.iter().map(location).collect()
}

#[test]
fn deploy_manifests_have_no_findings() {
    for folder in FOLDERS {
        let findings = findings(&deploy_folder(folder), None).unwrap();
        assert!(findings.is_empty(), "{folder}: {findings:#?}");
    }
}

#[test]
fn reports_known_problems_in_article_manifests() {
    let expected: [&[&str]; 4] = [
        // The service selects the notebook pod and has no SRV records.
        &["K14 livebook.yaml:5", "K15 service.yaml:4"],
        // Gossip needs multicast.
        &["K16 app-a.yaml:25", "K16 app-b.yaml:25"],
        &["K16 app-a.yaml:26", "K16 app-b.yaml:26", "K15 service.yaml:4"],
        // Both StatefulSets select the same pods.
        &["K02 app-a.yaml:9", "K02 app-b.yaml:9", "K15 service.yaml:4"],
    ];
    for (folder, expected) in FOLDERS.into_iter().zip(expected) {
        let findings = findings(&article_folder(folder), None).unwrap();
        assert_eq!(locations(&findings), expected, "{folder}: {findings:#?}");
    }
}

/// Copies a folder from `deploy/` and replaces one string in one file.
fn broken(folder: &str, file: &str, from: &str, to: &str) -> tempfile::TempDir {
    let copy = tempfile::tempdir().unwrap();
    for entry in fs::read_dir(deploy_folder(folder)).unwrap().flatten() {
        let mut text = fs::read_to_string(entry.path()).unwrap();
        if entry.file_name() == file {
            assert!(text.contains(from), "{folder}/{file} has no {from:?}");
            text = text.replacen(from, to, 1);
        }
        fs::write(copy.path().join(entry.file_name()), text).unwrap();
    }
    copy
}

/// Returns each finding's code and the text of the line that it points to.
fn found(folder: &Path, config: Option<&Path>) -> Vec<(String, String)> {
    let code_and_line = |finding: Finding| {
        let text = fs::read_to_string(&*finding.location.file).unwrap();
        let line = text.lines().nth(finding.location.line - 1).unwrap_or_default().trim().to_owned();
        (finding.code.id().to_owned(), line)
    };
    findings(folder, config).unwrap().into_iter().map(code_and_line).collect()
}

/// A test case: folder, file, original text, replacement, and the expected codes and lines.
type Case<'c> = (&'c str, &'c str, &'c str, &'c str, &'c [(&'c str, &'c str)]);

#[test]
fn reports_each_mistake_at_its_line() {
    const SET: &str = "k8s_statefulset";
    const DNS: &str = "k8s_dns_deployment";
    const GOSSIP: &str = "k8s_gossip_statefulset";
    let cases: &[Case] = &[
        (
            SET,
            "app-a.yaml",
            "component: app-a\n  template",
            "component: app-aa\n  template",
            &[("K01", "matchLabels:")],
        ),
        (
            SET,
            "app-a.yaml",
            "      component: app-a\n  template",
            "      cluster: beam\n  template",
            &[("K02", "matchLabels:")],
        ),
        (SET, "app-b.yaml", "    component: app-b\n  ports", "    component: app-c\n  ports", &[("K03", "selector:")]),
        (
            SET,
            "beam-cluster.yaml",
            "name: beam-cluster",
            "name: beam-clutser",
            &[
                ("K04", "serviceName: beam-cluster"),
                ("K04", "value: kubernetes"),
                ("K04", "serviceName: beam-cluster"),
                ("K04", "value: kubernetes"),
            ],
        ),
        (SET, "beam-cluster.yaml", "clusterIP: None", "type: ClusterIP", &[("K05", "name: beam-cluster")]),
        (
            GOSSIP,
            "app-a.yaml",
            "serviceName: beam-cluster",
            "serviceName: app-a",
            &[("K06", "- $(BEAMLINE_NODE)"), ("K05", "name: app-a")],
        ),
        (
            DNS,
            "app-a.yaml",
            "cluster-app@$(POD_IP)",
            "cluster-app@$(POD_NAME)",
            &[("K06", "- $(BEAMLINE_NODE)"), ("K08", "- $(BEAMLINE_NODE)")],
        ),
        (GOSSIP, "app-a.yaml", "app-a@$(POD_NAME).", "app-a@app-a-0.", &[("K06", "- $(BEAMLINE_NODE)")]),
        // `DNS_CLUSTER_QUERY` also selects a strategy.
        (GOSSIP, "app-a.yaml", "name: LIBCLUSTER_STRATEGY", "name: DNS_CLUSTER_QUERY", &[("K04", "value: gossip")]),
        (DNS, "app-b.yaml", "cluster-app@", "app-b@", &[("K07", "- $(BEAMLINE_NODE)")]),
        (
            SET,
            "app-b.yaml",
            "cluster-app@$(POD_NAME).beam-cluster.default.svc.cluster.local",
            "cluster-app@$(POD_IP)",
            &[("K08", "- $(BEAMLINE_NODE)")],
        ),
        (
            SET,
            "app-a.yaml",
            "serviceAccountName: beam-cluster",
            "serviceAccountName: default",
            &[("K09", "serviceAccountName: default")],
        ),
        (SET, "account.yaml", "  name: read-pods-role\nrules", "  name: read-pods\nrules", &[("K09", "roleRef:")]),
        (SET, "account.yaml", "verbs: [get, list, watch]", "verbs: [get, watch]", &[("K10", "- apiGroups: [\"\"]")]),
        (SET, "account.yaml", "resources: [pods]", "resources: [endpoints]", &[("K10", "name: read-pods-role")]),
        (
            SET,
            "account.yaml",
            "    namespace: default\n",
            "    namespace: other\n",
            &[("K11", "- kind: ServiceAccount")],
        ),
        (SET, "account.yaml", "    namespace: default\n", "", &[]),
        (SET, "app-b.yaml", ".default.svc", ".production.svc", &[("K11", "- $(BEAMLINE_NODE)")]),
        (
            DNS,
            "beam-cluster.yaml",
            "  name: beam-cluster\n",
            "  name: beam-cluster\n  namespace: other\n",
            &[("K11", "name: beam-cluster")],
        ),
        (
            DNS,
            "app-a.yaml",
            "-kernel inet_dist_listen_min 9000 inet_dist_listen_max 9000",
            "-kernel net_ticktime 8",
            &[("K12", "- name: app-a")],
        ),
        (
            DNS,
            "app-a.yaml",
            "containerPort: 9000",
            "containerPort: 9001",
            &[("K13", "- -kernel inet_dist_listen_min 9000 inet_dist_listen_max 9000")],
        ),
        (
            DNS,
            "notebook.yaml",
            "        component: notebook\n",
            "        component: notebook\n        cluster: beam\n",
            &[("K14", "labels:")],
        ),
        (GOSSIP, "app-a.yaml", "beamline/checked: K16", "other: K16", &[("K16", "value: gossip")]),
        (SET, "app-a.yaml", "value: kubernetes", "value: kubernets", &[("K17", "value: kubernets")]),
        (SET, "app-a.yaml", "value: kubernetes", "value: local_epmd", &[("K17", "value: local_epmd")]),
        (SET, "app-b.yaml", "name: beam-cookie", "name: other-cookie", &[("K18", "secretKeyRef:")]),
        (SET, "app-a.yaml", "BEAMLINE_COOKIE", "ERLANG_COOKIE", &[("K18", "- name: app-a")]),
        (SET, "app-a.yaml", "        cluster: beam\n", "", &[("K19", "labels:"), ("K03", "selector:")]),
    ];
    for (folder, file, from, to, expected) in cases {
        let copy = broken(folder, file, from, to);
        let found = found(copy.path(), None);
        let found: Vec<_> = found.iter().map(|(code, line)| (code.as_str(), line.as_str())).collect();
        assert_eq!(found, *expected, "{folder}/{file}: replaced {from:?} with {to:?}");
    }
}

#[test]
fn checks_topologies_from_config_file() {
    let folder = tempfile::tempdir().unwrap();
    let check = |text: &str, manifests: &str| {
        let config = folder.path().join("beamline.toml");
        fs::write(&config, text).unwrap();
        found(&deploy_folder(manifests), Some(&config))
    };
    let by_hostname = |base: &str, namespace: &str, service: &str| {
        format!(
            "[topologies.k8s]\nstrategy = \"Cluster.Strategy.Kubernetes\"\n[topologies.k8s.config]\nmode = \"hostname\"\n\
             kubernetes_ip_lookup_mode = \"pods\"\nkubernetes_service_name = \"{service}\"\n\
             kubernetes_node_basename = \"{base}\"\nkubernetes_selector = \"cluster=beam\"\n\
             kubernetes_namespace = \"{namespace}\"\n"
        )
    };
    let valid = by_hostname("cluster-app", "default", "beam-cluster");
    assert_eq!(check(&valid, "k8s_statefulset"), []);
    let codes = |found: Vec<(String, String)>| found.into_iter().map(|(code, _)| code).collect::<Vec<_>>();
    assert_eq!(codes(check(&by_hostname("app", "default", "beam-cluster"), "k8s_statefulset")), ["K07", "K07"]);
    let elsewhere = check(&by_hostname("cluster-app", "other", "beam-cluster"), "k8s_statefulset");
    assert!(elsewhere.contains(&("K11".to_owned(), "kubernetes_namespace = \"other\"".to_owned())), "{elsewhere:?}");
    let service = check(&by_hostname("cluster-app", "default", "nodes"), "k8s_statefulset");
    assert!(service.contains(&("K04".to_owned(), "kubernetes_service_name = \"nodes\"".to_owned())), "{service:?}");
    // The default lookup mode lists endpoints, which the role does not allow.
    let endpoints = valid.replace("kubernetes_ip_lookup_mode = \"pods\"\n", "");
    assert_eq!(codes(check(&endpoints, "k8s_statefulset")), ["K10"]);
    let by_address = valid.replace("\"hostname\"", "\"ip\"");
    assert_eq!(codes(check(&by_address, "k8s_statefulset")), ["K08", "K08"]);
    let missing = findings(&deploy_folder("k8s_statefulset"), Some(Path::new("/nowhere/beamline.toml"))).unwrap_err();
    assert!(missing.contains("/nowhere/beamline.toml"), "{missing}");
}

#[test]
fn rejects_folders_without_valid_node_manifests() {
    let folder = tempfile::tempdir().unwrap();
    let error_for = |path: &Path| findings(path, None).unwrap_err();
    assert!(error_for(Path::new("/nowhere")).contains("cannot read /nowhere"));
    assert!(error_for(folder.path()).contains("has no manifests"));
    fs::write(folder.path().join("a.yaml"), "kind: Service\nmetadata:\n  name: a\n").unwrap();
    assert!(error_for(folder.path()).contains("no workload starts a node"));
    fs::write(folder.path().join("b.yaml"), "kind: Service\nmetadata:\n\tname: a\n").unwrap();
    assert!(error_for(folder.path()).contains("b.yaml:3: invalid YAML"), "{}", error_for(folder.path()));
}

#[test]
fn finding_shows_location_problem_and_fix() {
    let copy = broken("k8s_dns_deployment", "app-b.yaml", "cluster-app@", "app-b@");
    let finding = findings(copy.path(), None).unwrap().remove(0).to_string();
    let (first, second) = finding.split_once('\n').unwrap();
    let expected = "error K07: the nodes of app-b are named app-b@.., but the strategy connects to cluster-app@..";
    assert!(first.ends_with(expected) && first.contains("app-b.yaml:"), "{first}");
    assert_eq!(second, "    fix: --name cluster-app@$(POD_IP)");
}

#[test]
fn cluster_domain_variable_applies_to_node_names() {
    for (domain, setting, expected) in [
        ("prod.test", "value: prod.test.", ""),
        ("cluster.local", "value: prod.test", ""),
        ("prod.test", "valueFrom: {secretKeyRef: {name: a, key: b}}", ""),
        ("prod.test", "value: other.test", "K06"),
        ("prod.test", "value: ''", "K06"),
    ] {
        let copy = broken("k8s_statefulset", "app-a.yaml", "svc.cluster.local", &format!("svc.{domain}"));
        let file = copy.path().join("app-a.yaml");
        let text = fs::read_to_string(&file).unwrap();
        let line = text.lines().find(|line| line.ends_with("name: LIBCLUSTER_STRATEGY")).unwrap();
        let variable = line.replace("name: LIBCLUSTER_STRATEGY", &format!("{{name: CLUSTER_DOMAIN, {setting}}}"));
        fs::write(&file, text.replace(line, &format!("{variable}\n{line}"))).unwrap();
        let codes: String = found(copy.path(), None).into_iter().map(|(code, _)| code).collect();
        assert_eq!(codes, expected, "{domain}, {setting}");
    }
}
