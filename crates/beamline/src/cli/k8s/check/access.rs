//! Checks that RBAC rules allow the API requests that the Kubernetes strategy makes.

use crate::cli::k8s::discovery::{Discovery, Strategy};
use crate::cli::k8s::finding::{Code, Finding};
use crate::cli::k8s::resource::{Binding, Manifests, Role, Rule, Workload};

/// `watch` is optional: it only makes discovery faster.
const REQUIRED_VERBS: [&str; 2] = ["get", "list"];

const BUILT_IN_ROLES: [&str; 4] = ["view", "edit", "admin", "cluster-admin"];

pub(super) fn check(manifests: &Manifests, workload: &Workload, discovery: &Discovery, findings: &mut Vec<Finding>) {
    let Strategy::Kubernetes { namespace, resource, .. } = &discovery.strategy else { return };
    let queried = namespace.as_ref().map_or(&workload.namespace, |namespace| &namespace.value);
    if *queried != workload.namespace
        && let Some(namespace) = namespace
    {
        let text =
            format!("the strategy queries namespace {queried}, but {} is in {}", workload.name, workload.namespace);
        let fix = format!("kubernetes_namespace = {:?}", workload.namespace);
        findings.push(Finding::new(Code::Namespace, &namespace.location, text, fix));
    }
    let account = &workload.account.value;
    let rule = format!("get, list and watch on {resource} to service account {account} in namespace {queried}");
    let mut found = Vec::new();
    let mut bound = false;
    for binding in &manifests.bindings {
        for subject in &binding.subjects {
            let (name, namespace) = &subject.value;
            if name != account {
                continue;
            }
            match namespace {
                Some(namespace) if *namespace == workload.namespace => {}
                Some(namespace) => {
                    let text = format!(
                        "this binds service account {name} in namespace {namespace}, but {} is in {}",
                        workload.name, workload.namespace
                    );
                    let fix = format!("namespace: {}", workload.namespace);
                    found.push(Finding::new(Code::Namespace, &subject.location, text, fix));
                    continue;
                }
                None => {
                    let text = format!("service account {name} has no namespace here, which the API requires");
                    let fix = format!("namespace: {}", workload.namespace);
                    found.push(Finding::new(Code::Namespace, &subject.location, text, fix));
                    continue;
                }
            }
            if let Some(other) = binding.namespace.as_ref().filter(|namespace| *namespace != queried) {
                let text = format!("this binding applies to namespace {other}, but the strategy queries {queried}");
                found.push(Finding::new(Code::Namespace, &binding.location, text, format!("namespace: {queried}")));
                continue;
            }
            bound = true;
            match role_of(manifests, binding, queried) {
                // Each of these built-in roles allows the strategy's requests.
                None if binding.role.value.0 == "ClusterRole"
                    && BUILT_IN_ROLES.contains(&binding.role.value.1.as_str()) =>
                {
                    return;
                }
                None => {
                    let (kind, name) = &binding.role.value;
                    let text = format!("{account} is bound to {kind} {name}, which these manifests do not define");
                    found.push(Finding::new(
                        Code::NoRole,
                        &binding.role.location,
                        text,
                        format!("add the role and grant {rule}"),
                    ));
                }
                Some(role) => match missing_permission(role, resource) {
                    None => return,
                    Some((location, action)) => {
                        let text = format!("{} {} does not allow the strategy to {action}", role.kind, role.name);
                        found.push(Finding::new(Code::NarrowRole, location, text, format!("grant {rule}")));
                    }
                },
            }
        }
    }
    if found.is_empty() && !bound {
        let text = format!("{} cannot list {resource}: its service account {account} has no role", workload.name);
        let fix = format!("add a Role and a RoleBinding that grant {rule}");
        found.push(Finding::new(Code::NoRole, &workload.account.location, text, fix));
    }
    findings.append(&mut found);
}

fn role_of<'f>(manifests: &'f Manifests, binding: &Binding, namespace: &str) -> Option<&'f Role> {
    let (kind, name) = &binding.role.value;
    let in_scope = |role: &&Role| role.kind == "ClusterRole" || role.namespace == namespace;
    manifests.roles.iter().filter(in_scope).find(|role| role.kind == *kind && role.name == *name)
}

/// Returns a required action that the role does not allow, and the location to report.
fn missing_permission<'r>(role: &'r Role, resource: &str) -> Option<(&'r crate::cli::k8s::yaml::Location, String)> {
    let group = if resource == "endpointslices" { "discovery.k8s.io" } else { "" };
    let has = |list: &[String], required: &str| list.iter().any(|item| item == required || item == "*");
    let applies = |rule: &&Rule| has(&rule.groups, group) && has(&rule.resources, resource);
    let rules: Vec<&Rule> = role.rules.iter().filter(applies).collect();
    let Some(first) = rules.first() else { return Some((&role.location, format!("access {resource}"))) };
    let missing = REQUIRED_VERBS.iter().find(|verb| !rules.iter().any(|rule| has(&rule.verbs, verb)));
    missing.map(|verb| (&first.location, format!("{verb} {resource}")))
}
