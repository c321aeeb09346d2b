//! Checks that the work grows in proportion to the number of workloads.

use super::*;
use crate::labels::COMPARISONS;

const APPLICATION: &str = "
kind: Deployment
metadata: {name: NAME, namespace: SPACE}
spec:
  selector: {matchLabels: {all: beam, app: LABEL}}
  template:
    metadata: {labels: {all: beam, app: LABEL}}
    spec: {containers: [{env: [{name: RELEASE_COOKIE, value: secret}]}]}
---
kind: Service
metadata: {name: NAME, namespace: SPACE, labels: {all: beam}}
spec: {selector: {all: beam, app: NAME}}
---
";

/// Returns the number of label comparisons for `count` applications. `#` in the template becomes their number.
fn comparisons(template: &str, lookup: &str, count: usize) -> usize {
    let folder = tempfile::tempdir().unwrap();
    let manifests: String = (0..count).map(|number| template.replace('#', &number.to_string())).collect();
    fs::write(folder.path().join("all.yaml"), manifests).unwrap();
    let config = folder.path().join("runtime.exs");
    let options = format!("kubernetes_selector: \"all=beam\", kubernetes_ip_lookup_mode: :{lookup}");
    fs::write(&config, format!("[strategy: Cluster.Strategy.Kubernetes, config: [{options}]]")).unwrap();
    COMPARISONS.set(0);
    let findings = findings(folder.path(), Some(&config)).unwrap();
    assert_eq!(findings.iter().filter(|finding| finding.code == Code::NoRole).count(), count);
    COMPARISONS.get()
}

#[test]
fn label_comparisons_grow_linearly() {
    // Separate applications, one application in many namespaces, and selectors that all overlap.
    for [name, namespace, label] in [["a#", "default", "a#"], ["a", "n#", "a"], ["a#", "default", "a"]] {
        let template = APPLICATION.replace("NAME", name).replace("SPACE", namespace).replace("LABEL", label);
        for lookup in ["pods", "endpoints"] {
            for count in [20, 200] {
                let steps = comparisons(&template, lookup, count);
                assert!((count..=8 * count).contains(&steps), "{steps} steps for {count} with {lookup}: {template}");
            }
        }
    }
}
