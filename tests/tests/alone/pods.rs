//! Deploys the four Kubernetes folders to a real cluster. The pods must find each other, and a rolling restart must not
//! lose a request or a connection between two ready pods.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;
use whole_clusters::{Kubernetes, Program, wait_until};

/// The folders, each with its workload kind.
pub(crate) const FOLDERS: [(&str, &str); 4] = [
    ("k8s_gossip_deployment", "deployment"),
    ("k8s_gossip_statefulset", "statefulset"),
    ("k8s_statefulset", "statefulset"),
    ("k8s_dns_deployment", "deployment"),
];
const LIMIT: Duration = Duration::from_secs(120);

#[test]
#[ignore = "long"]
fn long_rolling_restarts_lose_nothing() {
    restart_all_folders("long_rolling_restarts_lose_nothing", None);
}

/// Uses DNS caching, like clusters set up by older kubeadm releases.
#[test]
#[ignore = "long"]
fn long_rolling_restarts_with_cached_names_lose_nothing() {
    restart_all_folders("long_rolling_restarts_with_cached_names_lose_nothing", Some(30));
}

/// Gives a cluster the images and the Secrets that all folders need.
pub(crate) fn prepare(cluster: &Kubernetes) {
    cluster.import_images(&["app-a", "app-b", "notebook"]);
    cluster.kubectl(&["create", "secret", "generic", "beam-cookie", "--from-literal=cookie=only-for-this-test"]);
    cluster.kubectl(&[
        "create",
        "secret",
        "generic",
        "notebook-password",
        "--from-literal=password=only-for-this-test",
    ]);
}

fn restart_all_folders(test: &str, dns_cache: Option<u32>) {
    let Some(cluster) = Kubernetes::start(test, dns_cache) else { return };
    prepare(&cluster);
    for (folder, kind) in FOLDERS {
        let manifests = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy").join(folder);
        let manifests = manifests.to_str().expect("a UTF-8 path");
        cluster.kubectl(&["apply", "-f", manifests]);
        wait_until_connected(&cluster, folder);
        restart(&cluster, folder, kind);
        cluster.kubectl(&["delete", "-f", manifests, "--grace-period=1"]);
        wait_until("the pods are gone", LIMIT, || match cluster.list("pods", "cluster=beam").len() {
            0 => Ok(()),
            left => Err(format!("{left} pods are left")),
        });
    }
}

/// Restarts all pods while clients send requests to a service.
fn restart(cluster: &Kubernetes, folder: &str, kind: &str) {
    let address = cluster.kubectl(&["get", "service", "app-a", "--output", "jsonpath={.spec.clusterIP}"]);
    // The pods can be connected before kube-proxy has routed their new service.
    wait_until("the service is routed", LIMIT, || Program::get_from(&address, 4001, "/").map(drop));
    let (stop, answered, lost) = (AtomicBool::new(false), AtomicUsize::new(0), Mutex::new(Vec::new()));
    let started = Instant::now();
    let send_requests = || {
        while !stop.load(Ordering::Relaxed) {
            match Program::get_from(&address, 4001, "/") {
                Ok((status, _)) if status.starts_with("HTTP/1.1 200") => drop(answered.fetch_add(1, Ordering::Relaxed)),
                other => {
                    let failure = format!("after {:?}: {other:?}", started.elapsed());
                    lost.lock().unwrap_or_else(PoisonError::into_inner).push(failure);
                }
            }
            thread::sleep(Duration::from_millis(20));
        }
    };
    thread::scope(|scope| {
        // Stop the threads even if the restart fails, or they would run forever.
        let _stop = StopOnDrop(&stop);
        (0..4).for_each(|_| drop(scope.spawn(send_requests)));
        let disconnected = scope.spawn(|| watch_connections(cluster, &stop));
        let old: BTreeSet<String> = pods(cluster).iter().map(|pod| text(&pod["metadata"]["uid"])).collect();
        let apps = ["app-a", "app-b"].map(|app| format!("{kind}/{app}"));
        cluster.kubectl(&["rollout", "restart", &apps[0], &apps[1]]);
        for app in &apps {
            cluster.kubectl(&["rollout", "status", app, &format!("--timeout={}s", LIMIT.as_secs())]);
        }
        wait_until("the old pods are gone", LIMIT, || {
            let left = pods(cluster).iter().filter(|pod| old.contains(&text(&pod["metadata"]["uid"]))).count();
            if left == 0 { Ok(()) } else { Err(format!("{left} pods are left")) }
        });
        wait_until_connected(cluster, folder);
        stop.store(true, Ordering::Relaxed);
        let disconnected = disconnected.join().expect("the watcher should not panic");
        assert!(disconnected.is_empty(), "{folder}: ready pods were disconnected: {disconnected:#?}");
    });
    let (answered, lost) = (answered.into_inner(), lost.into_inner().unwrap_or_else(PoisonError::into_inner));
    println!("{folder}: {answered} requests answered, {} lost, in {:?}", lost.len(), started.elapsed());
    assert!(lost.is_empty(), "{folder}: {lost:#?}");
    assert!(answered > 100, "{folder}: {answered} requests answered");
}

/// Returns the pairs of pods that lost their connection while both were ready and not terminating.
fn watch_connections(cluster: &Kubernetes, stop: &AtomicBool) -> BTreeSet<(String, String)> {
    let (mut connected, mut disconnected) = (BTreeSet::new(), BTreeSet::new());
    while !stop.load(Ordering::Relaxed) {
        for (pair, is_connected) in connections(cluster) {
            if is_connected {
                connected.insert(pair);
            // Check again, because one of the pods may have started terminating.
            } else if connected.contains(&pair) && connections(cluster).get(&pair) == Some(&false) {
                disconnected.insert(pair);
            }
        }
        thread::sleep(Duration::from_millis(100));
    }
    disconnected
}

/// Returns whether the first pod of each pair lists the second. Only covers pods that are ready, are not terminating,
/// and respond.
fn connections(cluster: &Kubernetes) -> BTreeMap<(String, String), bool> {
    let is_ready = |pod: &Value| {
        let conditions = pod["status"]["conditions"].as_array().cloned().unwrap_or_default();
        let ready = conditions.iter().any(|condition| condition["type"] == "Ready" && condition["status"] == "True");
        ready && pod["metadata"]["deletionTimestamp"].is_null()
    };
    // Include the address, because a StatefulSet pod reuses its predecessor's name.
    let pods: Vec<(String, String)> = pods(cluster)
        .iter()
        .filter(|pod| is_ready(pod))
        .map(|pod| (text(&pod["metadata"]["name"]), text(&pod["status"]["podIP"])))
        .collect();
    let label = |(name, address): &(String, String)| format!("{name} at {address}");
    let mut connections = BTreeMap::new();
    for one in &pods {
        let Ok(page) = node_list(&one.0, &one.1) else { continue };
        for other in pods.iter().filter(|other| *other != one) {
            let (name, address) = other;
            let is_listed = page.contains(&format!("@{address}\"")) || page.contains(&format!("@{name}."));
            connections.insert((label(one), label(other)), is_listed);
        }
    }
    connections
}

/// Returns the node list from a pod's page.
fn node_list(name: &str, address: &str) -> std::io::Result<String> {
    let port = if name.starts_with("app-a") { 4001 } else { 4002 };
    let (_, page) = Program::get_from(address, port, "/")?;
    Ok(page.split_once("Node.list: ").map(|(_, list)| list.to_owned()).unwrap_or_default())
}

pub(crate) struct StopOnDrop<'a>(pub(crate) &'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Waits until each of the six pods runs, and lists the five others.
pub(crate) fn wait_until_connected(cluster: &Kubernetes, folder: &str) {
    let time = wait_until(&format!("{folder}: the pods are connected"), LIMIT, || {
        let pods = pods(cluster);
        if pods.len() != 6 {
            return Err(format!("{} pods", pods.len()));
        }
        for pod in &pods {
            let (name, address) = (text(&pod["metadata"]["name"]), text(&pod["status"]["podIP"]));
            // A node can join its peers before the kubelet reports that it runs, and the tools go by that report.
            if pod["status"]["phase"] != "Running" {
                return Err(format!("{name} is {}", pod["status"]["phase"]));
            }
            let list = node_list(&name, &address).map_err(|error| format!("{name}: {error}"))?;
            if list.matches('@').count() != 5 {
                return Err(format!("{name} does not list five nodes: {list}"));
            }
        }
        Ok(())
    });
    println!("{folder}: connected after {time:?}");
}

fn pods(cluster: &Kubernetes) -> Vec<Value> {
    cluster.list("pods", "cluster=beam")
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
