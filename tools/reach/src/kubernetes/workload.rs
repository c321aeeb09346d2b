//! The value of `--k8s`, and the pods that it selects.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::api::{Api, Rule};
use super::pod::Pod;
use crate::{ErrorKind, ReachError};

/// A resource and an object's name, as in `deploy/shop`.
pub(super) struct Workload {
    resource: &'static str,
    name: String,
}

pub(super) enum Selector {
    Name(String),
    Labels(LabelSelector),
}

#[derive(Deserialize)]
struct Controller {
    spec: ControllerSpec,
}

#[derive(Deserialize)]
struct ControllerSpec {
    selector: LabelSelector,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct LabelSelector {
    match_labels: BTreeMap<String, String>,
    match_expressions: Vec<Requirement>,
}

#[derive(Deserialize)]
struct Requirement {
    key: String,
    operator: Operator,
    #[serde(default)]
    values: Vec<String>,
}

#[derive(Deserialize)]
enum Operator {
    In,
    NotIn,
    Exists,
    DoesNotExist,
}

impl Workload {
    pub(super) fn parse(text: &str) -> Result<Workload, ReachError> {
        let fix = "use deploy/NAME, sts/NAME, ds/NAME or pod/NAME";
        let invalid = || ReachError::new(ErrorKind::Usage, format!("invalid --k8s {text:?}"), fix);
        let (kind, name) = text.split_once('/').filter(|(_, name)| is_name(name)).ok_or_else(invalid)?;
        let resource = match kind.strip_suffix(".apps").unwrap_or(kind) {
            "deploy" | "deployment" | "deployments" => "deployments",
            "sts" | "statefulset" | "statefulsets" => "statefulsets",
            "ds" | "daemonset" | "daemonsets" => "daemonsets",
            "po" | "pod" | "pods" => "pods",
            _ => return Err(invalid()),
        };
        Ok(Workload { resource, name: name.to_owned() })
    }

    /// Returns `false` for a pod of another controller, such as a migration's Job that has the same labels.
    pub(super) fn may_own(&self, pod: &Pod) -> bool {
        let Some(owner) = pod.metadata.owner_references.iter().find(|owner| owner["controller"] == true) else {
            return true;
        };
        let name = owner["name"].as_str().unwrap_or_default();
        match (self.resource, owner["kind"].as_str().unwrap_or_default()) {
            ("pods", _) => true,
            ("deployments", "ReplicaSet") => name.rsplit_once('-').is_some_and(|(name, _hash)| name == self.name),
            ("statefulsets", "StatefulSet") | ("daemonsets", "DaemonSet") => name == self.name,
            _ => false,
        }
    }

    /// Fails if the workload does not exist.
    pub(super) async fn selector(&self, api: &Api) -> Result<Selector, ReachError> {
        let rule = |group| Rule { group, resource: self.resource, verbs: &["get"] };
        if self.resource == "pods" {
            return Ok(Selector::Name(api.get::<Pod>(rule(""), &self.name).await?.metadata.name));
        }
        Ok(Selector::Labels(api.get::<Controller>(rule("apps"), &self.name).await?.spec.selector))
    }
}

/// Returns whether Kubernetes could have an object with this name.
pub(super) fn is_name(text: &str) -> bool {
    let is_allowed = |character: char| character.is_ascii_alphanumeric() || "-.".contains(character);
    text.starts_with(char::is_alphanumeric) && text.chars().all(is_allowed)
}

impl Selector {
    pub(super) fn matches(&self, pod: &Pod) -> bool {
        let labels = &pod.metadata.labels;
        match self {
            Selector::Name(name) => *name == pod.metadata.name,
            Selector::Labels(selector) => {
                selector.match_labels.iter().all(|(key, value)| labels.get(key) == Some(value))
                    && selector.match_expressions.iter().all(|requirement| requirement.is_met(labels))
            }
        }
    }
}

impl Requirement {
    fn is_met(&self, labels: &BTreeMap<String, String>) -> bool {
        let value = labels.get(&self.key);
        let is_listed = value.is_some_and(|value| self.values.contains(value));
        match self.operator {
            Operator::In => is_listed,
            Operator::NotIn => !is_listed,
            Operator::Exists => value.is_some(),
            Operator::DoesNotExist => value.is_none(),
        }
    }
}
