//! Checks that the pods have a token, and that RBAC rules allow the API requests that the Kubernetes strategy makes.
//!
//! Only `list` is required. Neither libcluster nor Beamline uses `get`, and `watch` only makes discovery faster.

use super::NodeCheck;
use crate::k8s::finding::{Code, Finding};
use crate::k8s::rbac::rule_location;
use crate::k8s::resource::Workload;

impl NodeCheck<'_> {
    /// Checks that the pods get the token of their service account. Their own setting overrides the account's.
    pub(super) fn token(&mut self) {
        let Workload { name, namespace, account, automount, .. } = self.workload;
        let setting = automount.as_ref().or_else(|| self.manifests.permissions.automount(namespace, &account.value));
        if let Some(setting) = setting.filter(|setting| setting.value == "false" && !self.workload.mounts_token) {
            let text = format!("the pods of {name} get no service account token, so the strategy cannot query the API");
            self.findings.push(Finding::new(
                Code::NoRole,
                &setting.location,
                text,
                "automountServiceAccountToken: true",
            ));
        }
    }

    /// Checks that the pods can list a resource in the namespace `queried`.
    pub(super) fn access(&mut self, queried: &str, resource: &str) {
        let Workload { namespace, account, .. } = self.workload;
        if !self.manifests.permissions.can_list(namespace, &account.value, queried, resource) {
            // A dump can leave out roles and bindings.
            self.findings.push(self.explain_denial(queried, resource).warning_if(self.manifests.is_dump));
        }
    }

    fn explain_denial(&self, queried: &str, resource: &str) -> Finding {
        let Workload { name, namespace, .. } = self.workload;
        let (permissions, account) = (&self.manifests.permissions, &self.workload.account.value);
        let group = if resource == "endpointslices" { " of the API group discovery.k8s.io" } else { "" };
        let grant =
            format!("grant list and watch on {resource}{group} to service account {account} in namespace {queried}");
        let Some(binding) = permissions.closest_binding(namespace, account) else {
            let text = format!("{name} cannot list {resource}: its service account {account} has no role here");
            let fix = format!("add a Role and a RoleBinding that {grant}");
            return Finding::new(Code::NoRole, &self.workload.account.location, text, fix)
                .warning_if(permissions.is_external(account));
        };
        if let Some(other) = binding.subject_namespace.filter(|other| other != namespace) {
            let text = match other {
                "" => format!("service account {account} has no namespace here, which a ClusterRoleBinding requires"),
                _ => format!("this subject is in namespace {other}, but {name} is in {namespace}"),
            };
            let fix = match binding.subject.kind() {
                "Group" => format!("name: system:serviceaccounts:{namespace}"),
                "User" => format!("name: system:serviceaccount:{namespace}:{account}"),
                _ => format!("namespace: {namespace}"),
            };
            return Finding::namespace([other, namespace], &binding.subject.location, text, fix);
        }
        let document = binding.document;
        if let Some(other) = binding.scope.filter(|other| *other != queried) {
            let text = format!("this binding applies to namespace {other}, but the strategy queries {queried}");
            return Finding::namespace(
                [other, queried],
                document.name_location(),
                text,
                format!("namespace: {queried}"),
            );
        }
        let Some(role) = binding.role else {
            let reference = document.get("roleRef").unwrap_or(document);
            let (kind, role) = (reference.kind(), reference.text_at("name").unwrap_or_default());
            let text = format!("{account} is bound to {kind} {role}, which these manifests do not define");
            // Cluster roles are often installed separately.
            return Finding::new(Code::NoRole, &reference.location, text, format!("add the role and {grant}"))
                .warning_if(kind == "ClusterRole");
        };
        let text = format!("{} {} does not allow the strategy to list {resource}", role.kind(), role.name());
        Finding::new(Code::NarrowRole, rule_location(role, resource).unwrap_or(role.name_location()), text, grant)
    }
}
