//! The parts of Kubernetes resources that affect clustering.

use std::collections::BTreeMap;

use super::finding::Finding;
use super::yaml::{Location, Yaml};

/// Placeholders for values that are only known once a pod is running.
pub(super) const POD_IP: &str = "<status.podIP>";
pub(super) const POD_NAME: &str = "<metadata.name>";
pub(super) const POD_NAMESPACE: &str = "<metadata.namespace>";

/// The pod annotation that suppresses reviewed findings. Its value is a list of codes, such as "K16 K12".
const CHECKED_ANNOTATION: &str = "beamline/checked";

pub(super) type Labels = BTreeMap<String, String>;

/// A value and its location in a file.
#[derive(Debug, Clone)]
pub(super) struct Located<T> {
    pub(super) value: T,
    pub(super) location: Location,
}

/// The resources defined in a folder of manifests.
#[derive(Debug)]
pub(super) struct Manifests {
    pub(super) workloads: Vec<Workload>,
    pub(super) services: Vec<Service>,
    pub(super) roles: Vec<Role>,
    pub(super) bindings: Vec<Binding>,
}

/// A pod, or a resource that creates pods.
#[derive(Debug)]
pub(super) struct Workload {
    pub(super) kind: String,
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) selector: Option<Located<Labels>>,
    /// The pod labels.
    pub(super) labels: Located<Labels>,
    pub(super) service_name: Option<Located<String>>,
    pub(super) subdomain: Option<Located<String>>,
    pub(super) account: Located<String>,
    suppressed_codes: Vec<String>,
    pub(super) node: Option<NodeContainer>,
}

/// A container that starts a node.
#[derive(Debug)]
pub(super) struct NodeContainer {
    /// The node name, with variables expanded.
    pub(super) name: Located<String>,
    /// The lowest and the highest distribution port, if they are fixed.
    pub(super) listen_ports: Option<Located<(u16, u16)>>,
    pub(super) ports: Vec<u16>,
    pub(super) strategy: Option<Located<String>>,
    pub(super) has_config: bool,
    /// Whether the node discovers peers with `DNS_CLUSTER_QUERY`, as Phoenix applications do.
    pub(super) has_dns_query: bool,
    /// The cookie or a reference to it. Never printed.
    pub(super) cookie: Option<Located<String>>,
    /// Whether this is an Elixir release, which may have a built-in cookie and topologies.
    pub(super) is_release: bool,
    /// Whether the container imports unknown variables with `envFrom`.
    pub(super) has_env_from: bool,
    pub(super) location: Location,
}

impl NodeContainer {
    /// Returns whether the manifest determines the node name, apart from per-pod placeholders.
    pub(super) fn has_known_name(&self) -> bool {
        !self.name.value.contains('$')
            && !self.name.value.starts_with("<config")
            && !self.name.value.starts_with("<secret")
    }

    /// Returns the part of the name before the `@`.
    pub(super) fn base(&self) -> &str {
        self.name.value.split_once('@').map_or(&self.name.value, |(base, _)| base)
    }

    /// Returns the part of the name after the `@`.
    pub(super) fn host(&self) -> &str {
        self.name.value.split_once('@').map_or("", |(_, host)| host)
    }
}

#[derive(Debug)]
pub(super) struct Service {
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) location: Location,
    pub(super) is_headless: bool,
    pub(super) selector: Located<Labels>,
    pub(super) has_ports: bool,
}

/// A Role or ClusterRole.
#[derive(Debug)]
pub(super) struct Role {
    pub(super) kind: String,
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) location: Location,
    pub(super) rules: Vec<Rule>,
}

#[derive(Debug)]
pub(super) struct Rule {
    pub(super) location: Location,
    pub(super) groups: Vec<String>,
    pub(super) resources: Vec<String>,
    pub(super) verbs: Vec<String>,
}

/// A RoleBinding or ClusterRoleBinding.
#[derive(Debug)]
pub(super) struct Binding {
    /// `None` for a cluster-wide binding.
    pub(super) namespace: Option<String>,
    pub(super) location: Location,
    pub(super) role: Located<(String, String)>,
    /// The name and optional namespace of each service account.
    pub(super) subjects: Vec<Located<(String, Option<String>)>>,
}

impl Manifests {
    pub(super) fn parse(documents: &[Yaml]) -> Self {
        let mut manifests = Self { workloads: vec![], services: vec![], roles: vec![], bindings: vec![] };
        for document in documents {
            match document.text_at("kind").unwrap_or_default() {
                "Service" => manifests.services.push(Service::parse(document)),
                "Role" | "ClusterRole" => manifests.roles.push(Role::parse(document)),
                "RoleBinding" | "ClusterRoleBinding" => manifests.bindings.push(Binding::parse(document)),
                "Pod" => manifests.workloads.extend(Workload::parse(document, document)),
                "Deployment" | "StatefulSet" | "DaemonSet" | "ReplicaSet" | "Job" => {
                    let template = document.get("spec.template");
                    manifests.workloads.extend(template.and_then(|template| Workload::parse(document, template)));
                }
                _ => {}
            }
        }
        manifests
    }

    /// Returns the workloads that start nodes.
    pub(super) fn nodes(&self) -> impl Iterator<Item = (&Workload, &NodeContainer)> {
        self.workloads.iter().filter_map(|workload| Some((workload, workload.node.as_ref()?)))
    }

    pub(super) fn service(&self, name: &str, namespace: &str) -> Option<&Service> {
        self.services.iter().find(|service| service.name == name && service.namespace == namespace)
    }

    /// Returns whether an annotation on the affected workload suppresses the finding.
    pub(super) fn is_suppressed(&self, finding: &Finding) -> bool {
        let is_affected = |workload: &&Workload| finding.workload.as_deref() == Some(workload.name.as_str());
        let mut codes = self.workloads.iter().filter(is_affected).flat_map(|workload| &workload.suppressed_codes);
        codes.any(|code| code == finding.code.id())
    }
}

fn name(document: &Yaml) -> String {
    document.text_at("metadata.name").unwrap_or_default().to_owned()
}

fn namespace(document: &Yaml) -> String {
    document.text_at("metadata.namespace").unwrap_or("default").to_owned()
}

/// Returns the location of the resource's name, or of the document if it has no name.
fn location(document: &Yaml) -> Location {
    document.get("metadata.name").unwrap_or(document).location.clone()
}

fn labels(yaml: &Yaml) -> Labels {
    let entries = yaml.entries().filter_map(|(key, value)| Some((key.to_owned(), value.text()?.to_owned())));
    entries.collect()
}

fn located(yaml: &Yaml) -> Option<Located<String>> {
    Some(Located { value: yaml.text()?.to_owned(), location: yaml.location.clone() })
}

fn texts(list: &[Yaml]) -> Vec<String> {
    list.iter().filter_map(Yaml::text).map(str::to_owned).collect()
}

/// Returns whether the labels match the selector. An empty selector matches nothing.
pub(super) fn selects(selector: &Labels, labels: &Labels) -> bool {
    !selector.is_empty() && selector.iter().all(|(key, value)| labels.get(key) == Some(value))
}

/// Formats labels like `kubectl` does.
pub(super) fn format_labels(labels: &Labels) -> String {
    labels.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(",")
}

impl Workload {
    fn parse(document: &Yaml, template: &Yaml) -> Option<Self> {
        let spec = template.get("spec")?;
        let location = location(document);
        let labels_of = |yaml: &Yaml, path: &str| {
            yaml.get(path).map(|yaml| Located { value: labels(yaml), location: yaml.location.clone() })
        };
        let account = spec.get("serviceAccountName").or_else(|| spec.get("serviceAccount")).and_then(located);
        let suppressed_codes = template.get("metadata.annotations").and_then(|annotations| {
            let (_, value) = annotations.entries().find(|(key, _)| *key == CHECKED_ANNOTATION)?;
            Some(value.text()?.split([' ', ',']).map(str::to_owned).collect())
        });
        Some(Self {
            kind: document.text_at("kind").unwrap_or_default().to_owned(),
            name: name(document),
            namespace: namespace(document),
            selector: labels_of(document, "spec.selector.matchLabels"),
            labels: labels_of(template, "metadata.labels")
                .unwrap_or_else(|| Located { value: Labels::new(), location: location.clone() }),
            service_name: document.get("spec.serviceName").and_then(located),
            subdomain: spec.get("subdomain").and_then(located),
            account: account.unwrap_or_else(|| Located { value: "default".to_owned(), location }),
            suppressed_codes: suppressed_codes.unwrap_or_default(),
            node: spec.list_at("containers").iter().find_map(NodeContainer::parse),
        })
    }
}

impl NodeContainer {
    /// Returns `None` if the container sets no node name, either in a flag or in `RELEASE_NODE`.
    fn parse(container: &Yaml) -> Option<Self> {
        let variables = variables(container);
        let mut words: Vec<Located<String>> = ["command", "args"]
            .iter()
            .flat_map(|key| container.list_at(key))
            .filter_map(located)
            .map(|word| Located { value: expand(&word.value, &variables), location: word.location })
            .collect();
        // Also split a shell command into words: `sh -c "exec app --name .."`.
        if let Some(script) = words.iter().position(|word| word.value == "-c").and_then(|at| words.get(at + 1)).cloned()
        {
            let text = expand_as_shell(&script.value, &variables);
            let split = text.split_whitespace().map(|word| word.trim_matches(['"', '\'']).to_owned());
            words.extend(split.map(|value| Located { value, location: script.location.clone() }));
        }
        let flag = |names: &[&str]| {
            words.iter().enumerate().find_map(|(at, word)| {
                if names.contains(&word.value.as_str()) {
                    return words.get(at + 1).cloned();
                }
                let (name, value) = word.value.split_once('=')?;
                names.contains(&name).then(|| Located { value: value.to_owned(), location: word.location.clone() })
            })
        };
        // Other programs, such as etcd, also have a `--name` flag.
        let long = flag(&["--name", "-name"]).filter(|name| name.value.contains('@'));
        let variable = |name: &str| variables.iter().find(|(key, _)| key == name).map(|(_, value)| value.clone());
        let release = variable("RELEASE_NODE");
        let is_release = release.is_some();
        let name = long.or_else(|| flag(&["--sname", "-sname"])).or(release)?;
        let cookie = flag(&["--cookie", "-setcookie"]).or_else(|| variable("BEAMLINE_COOKIE"));
        let ports = container.list_at("ports").iter();
        Some(Self {
            name,
            listen_ports: listen_ports(&words),
            ports: ports.filter_map(|port| port.text_at("containerPort")?.parse().ok()).collect(),
            strategy: variable("LIBCLUSTER_STRATEGY"),
            has_config: variable("BEAMLINE_CONFIG").is_some() || flag(&["--config"]).is_some(),
            cookie: cookie.or_else(|| variable("RELEASE_COOKIE")).or_else(|| {
                flag(&["--cookie-file"]).map(|file| Located { value: format!("<file {}>", file.value), ..file })
            }),
            is_release,
            has_env_from: !container.list_at("envFrom").is_empty(),
            has_dns_query: variable("DNS_CLUSTER_QUERY").is_some(),
            location: container.location.clone(),
        })
    }
}

/// Returns a container's environment variables. Unknown values become `<fieldPath>` or `<secret NAME/KEY>`.
fn variables(container: &Yaml) -> Vec<(String, Located<String>)> {
    let mut variables: Vec<(String, Located<String>)> = Vec::new();
    for variable in container.list_at("env") {
        let Some(name) = variable.text_at("name") else { continue };
        let from = |path: &str| variable.get(path);
        let key = |kind: &str, from: &Yaml| {
            format!("<{kind} {}/{}>", from.text_at("name").unwrap_or_default(), from.text_at("key").unwrap_or_default())
        };
        let (value, location) = if let Some(value) = from("value") {
            (expand(value.text().unwrap_or_default(), &variables), &value.location)
        } else if let Some(field) = from("valueFrom.fieldRef.fieldPath") {
            (format!("<{}>", field.text().unwrap_or_default()), &field.location)
        } else if let Some(secret) = from("valueFrom.secretKeyRef") {
            (key("secret", secret), &secret.location)
        } else if let Some(map) = from("valueFrom.configMapKeyRef") {
            (key("config", map), &map.location)
        } else {
            continue;
        };
        variables.push((name.to_owned(), Located { value, location: location.clone() }));
    }
    variables
}

/// Expands `$(NAME)` from previously defined variables, as Kubernetes does.
fn expand(text: &str, variables: &[(String, Located<String>)]) -> String {
    variables.iter().fold(text.to_owned(), |text, (name, value)| text.replace(&format!("$({name})"), &value.value))
}

/// Expands `$NAME` and `${NAME}`.
fn expand_as_shell(text: &str, variables: &[(String, Located<String>)]) -> String {
    let mut variables: Vec<_> = variables.iter().collect();
    // Expand longer names first, because one name may be a prefix of another.
    variables.sort_by_key(|(name, _)| std::cmp::Reverse(name.len()));
    variables.iter().fold(text.to_owned(), |text, (name, value)| {
        text.replace(&format!("${{{name}}}"), &value.value).replace(&format!("${name}"), &value.value)
    })
}

/// Returns the port range set by `inet_dist_listen_min` and `inet_dist_listen_max`, `-erl_epmd_port` or `--peer-port`.
fn listen_ports(words: &[Located<String>]) -> Option<Located<(u16, u16)>> {
    let mut found: Option<Located<(u16, u16)>> = None;
    for word in words {
        let parts: Vec<&str> = word.value.split_whitespace().collect();
        for pair in parts.windows(2) {
            let Ok(port) = pair[1].parse::<u16>() else { continue };
            let previous = found.as_ref().map(|located| located.value);
            let range = match pair[0] {
                "inet_dist_listen_min" => (port, previous.map_or(port, |(_, max)| max)),
                "inet_dist_listen_max" => (previous.map_or(port, |(min, _)| min), port),
                "-erl_epmd_port" => (port, port),
                _ => continue,
            };
            found = Some(Located { value: range, location: word.location.clone() });
        }
    }
    if found.is_none() {
        let at = words.iter().position(|word| word.value == "--peer-port")?;
        let port = words.get(at + 1)?;
        let number = port.value.parse().ok()?;
        found = Some(Located { value: (number, number), location: port.location.clone() });
    }
    found
}

impl Service {
    fn parse(document: &Yaml) -> Self {
        let selector = document.get("spec.selector");
        Self {
            name: name(document),
            namespace: namespace(document),
            location: location(document),
            is_headless: document.text_at("spec.clusterIP") == Some("None"),
            selector: Located {
                value: selector.map(labels).unwrap_or_default(),
                location: selector.map_or_else(|| location(document), |selector| selector.location.clone()),
            },
            has_ports: !document.list_at("spec.ports").is_empty(),
        }
    }
}

impl Role {
    fn parse(document: &Yaml) -> Self {
        let rules = document.list_at("rules").iter().map(|rule| Rule {
            location: rule.location.clone(),
            groups: texts(rule.list_at("apiGroups")),
            resources: texts(rule.list_at("resources")),
            verbs: texts(rule.list_at("verbs")),
        });
        Self {
            kind: document.text_at("kind").unwrap_or_default().to_owned(),
            name: name(document),
            namespace: namespace(document),
            location: location(document),
            rules: rules.collect(),
        }
    }
}

impl Binding {
    fn parse(document: &Yaml) -> Self {
        let subjects = document.list_at("subjects").iter();
        let subjects = subjects.filter(|subject| subject.text_at("kind") == Some("ServiceAccount"));
        let role = document.get("roleRef").unwrap_or(document);
        let text = |yaml: &Yaml, key| yaml.text_at(key).unwrap_or_default().to_owned();
        let is_cluster_wide = document.text_at("kind") == Some("ClusterRoleBinding");
        Self {
            namespace: (!is_cluster_wide).then(|| namespace(document)),
            location: location(document),
            role: Located { value: (text(role, "kind"), text(role, "name")), location: role.location.clone() },
            subjects: subjects
                .map(|subject| Located {
                    value: (text(subject, "name"), subject.text_at("namespace").map(str::to_owned)),
                    location: subject.location.clone(),
                })
                .collect(),
        }
    }
}
