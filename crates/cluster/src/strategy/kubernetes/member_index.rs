//! Tracks the cluster's pods from a list response and the watch events that follow it.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    mem,
    net::IpAddr,
};

use beamline_proto::NodeName;

use super::{
    Kubernetes, KubernetesError, Lookup, Mode, names,
    objects::{Member, Object, PodState},
};
use crate::reports::Answer;

/// The pods in each API object, by object name. All objects are in the same namespace.
#[derive(Debug)]
pub(super) struct MemberIndex {
    config: Kubernetes,
    own: NodeName,
    /// The address in the local node's name.
    own_address: Option<IpAddr>,
    /// The cluster's domain in node names.
    domain: String,
    objects: HashMap<String, Vec<Member>>,
    /// The UIDs of running pods that have been ready at some point.
    was_ready: HashSet<String>,
    /// Whether the local node is among the running pods.
    is_self_listed: bool,
    /// Whether the local pod has been deleted and not replaced.
    is_self_deleted: bool,
    /// The previous answer.
    last: Answer,
}

impl MemberIndex {
    pub(super) fn new(config: Kubernetes, own: NodeName) -> Self {
        Self {
            own_address: names::address_in(&own),
            domain: names::domain(&config, &own, std::env::var("CLUSTER_DOMAIN").ok().as_deref()),
            config,
            own,
            objects: HashMap::new(),
            was_ready: HashSet::new(),
            is_self_listed: false,
            is_self_deleted: false,
            last: Answer::default(),
        }
    }

    /// Sets the kind of the objects that follow.
    pub(super) fn set_lookup(&mut self, lookup: Lookup) {
        self.config.ip_lookup_mode = lookup;
    }

    pub(super) fn replace_all(&mut self, objects: &[Object]) {
        self.objects.clear();
        for object in objects.iter() {
            self.upsert(object);
        }
    }

    pub(super) fn upsert(&mut self, object: &Object) {
        let mut members = object.members(self.config.ip_lookup_mode);
        if let [pod] = members.as_mut_slice()
            && let Some(address) = self.own_address.and_then(|own| object.pod_address_like(own))
        {
            pod.address = address;
        }
        self.objects.insert(object.metadata.name.clone(), members);
    }

    pub(super) fn remove(&mut self, object: &Object) {
        self.objects.remove(&object.metadata.name);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.objects.is_empty()
    }

    /// Returns the cluster's members: all running pods that are ready or have been ready before. A cluster must not
    /// fall apart when all pods become unready, for example because a database is down.
    ///
    /// Pods that are being deleted can keep running for a long time, so they are reported as draining. If the local pod
    /// is being deleted, all other pods are reported as draining too. They are then neither redialed nor disconnected
    /// while this node finishes its work.
    ///
    /// # Errors
    /// Fails in `hostname` mode if there are members but none has a hostname.
    pub(super) fn answer(&mut self) -> Result<Answer, KubernetesError> {
        let (leaving, running): (Vec<_>, Vec<_>) =
            self.objects.values().flatten().partition(|member| member.state == PodState::Terminating);
        let is_own = |member: &&Member| names::name(&self.config, &self.domain, member).as_ref() == Some(&self.own);
        // Endpoints do not mark a pod as being deleted. They just omit it while still listing the others.
        let was_listed = mem::replace(&mut self.is_self_listed, running.iter().any(is_own));
        let has_others = || running.iter().any(|member| names::name(&self.config, &self.domain, member).is_some());
        let is_left_out = self.config.ip_lookup_mode == Lookup::Endpoints && was_listed && has_others();
        self.is_self_deleted =
            !self.is_self_listed && (self.is_self_deleted || is_left_out || leaving.iter().any(is_own));
        if self.is_self_deleted {
            let nodes = mem::take(&mut self.last.nodes);
            self.last.draining.extend(nodes);
            self.last.skipped =
                BTreeMap::from([(self.own.to_string(), "its pod is leaving, so it dials no other".to_owned())]);
            return Ok(self.last.clone());
        }
        let members: Vec<_> = running.into_iter().filter(|member| self.counts_as_ready(member)).collect();
        // Addresses that do not belong to a pod have no UID.
        self.was_ready = members.iter().map(|member| member.uid.clone()).filter(|uid| !uid.is_empty()).collect();
        let is_ipv6 = self.own_address.is_some_and(|address| address.is_ipv6());
        let is_own_family = |member: &Member| member.address.is_ipv6() == is_ipv6;
        // A dual-stack pod appears in one slice per family, but its node has only one name.
        let filter_by_family =
            self.config.ip_lookup_mode == Lookup::EndpointSlices && members.iter().any(|member| is_own_family(member));
        let counted = members.iter().filter(|member| !filter_by_family || is_own_family(member));
        let nodes: BTreeSet<_> = counted.filter_map(|member| names::name(&self.config, &self.domain, member)).collect();
        if nodes.is_empty() && !members.is_empty() && self.config.mode == Mode::Hostname {
            return Err(KubernetesError::NoHostname { count: members.len() });
        }
        let draining = leaving.iter().filter_map(|member| names::name(&self.config, &self.domain, member));
        let draining = draining.filter(|name| !nodes.contains(name)).collect();
        // Include pods that are not ready yet. Another member may connect to one first, and `global` then makes this
        // node connect too.
        let located = self.objects.values().flatten().filter(|member| member.state != PodState::Terminating);
        let addresses = located
            .filter_map(|member| Some((names::name(&self.config, &self.domain, member)?, member.address)))
            .collect();
        self.last = Answer { nodes, draining, addresses, skipped: self.skipped(), ..Answer::default() };
        Ok(self.last.clone())
    }

    fn counts_as_ready(&self, member: &Member) -> bool {
        !self.config.wait_for_ready || member.state == PodState::Ready || self.was_ready.contains(&member.uid)
    }

    /// Returns the pods that are not dialed, each with the reason.
    fn skipped(&self) -> BTreeMap<String, String> {
        let mut skipped = BTreeMap::new();
        for (object, members) in &self.objects {
            if members.is_empty() && self.config.ip_lookup_mode == Lookup::Pods {
                skipped.insert(object.clone(), "it is not running, or has no address".to_owned());
            }
            for member in members {
                let reason = if member.state == PodState::Terminating {
                    "it is terminating"
                } else if self.config.mode == Mode::Hostname && member.hostname.is_none() {
                    "it has no hostname; run it in a StatefulSet or use another mode"
                } else if !self.counts_as_ready(member) {
                    "it is not Ready; if its probe waits for the cluster, set `wait_for_ready = false`"
                } else {
                    continue;
                };
                // The reconciler recognises the local pod by its node's name, and does not warn about it.
                let own = names::name(&self.config, &self.domain, member).filter(|name| *name == self.own);
                skipped.insert(own.map_or_else(|| member.name.clone(), |own| own.to_string()), reason.to_owned());
            }
        }
        skipped
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use serde_json::json;

    use super::*;

    fn slice(name: &str, kind: &str, addresses: &[&str]) -> Object {
        let endpoints: Vec<_> = addresses.iter().map(|address| json!({"addresses": [address]})).collect();
        serde_json::from_value(json!({"metadata": {"name": name}, "addressType": kind, "endpoints": endpoints}))
            .unwrap()
    }

    fn pod(name: &str, ready: &str, deleted: Option<&str>) -> Object {
        let address = format!("10.0.0.{}", name.trim_start_matches('p'));
        let status = json!({"phase": "Running", "podIP": address, "conditions": [{"type": "Ready", "status": ready}]});
        let metadata = json!({"name": name, "uid": format!("uid of {name}"), "deletionTimestamp": deleted});
        serde_json::from_value(json!({"metadata": metadata, "status": status})).unwrap()
    }

    fn index(own: &str) -> MemberIndex {
        let mut config = Kubernetes::new("app", "");
        config.ip_lookup_mode = Lookup::EndpointSlices;
        MemberIndex::new(config, own.parse().unwrap())
    }

    fn names(index: &mut MemberIndex) -> Vec<String> {
        index.answer().unwrap().nodes.iter().map(NodeName::to_string).collect()
    }

    fn draining(index: &mut MemberIndex) -> Vec<String> {
        index.answer().unwrap().draining.iter().map(NodeName::to_string).collect()
    }

    #[test]
    fn tracks_added_changed_and_removed_objects() {
        let mut index = index("app@10.0.0.9");
        index.replace_all(&[slice("a", "IPv4", &["10.0.0.1", "10.0.0.2"]), slice("b", "IPv4", &["10.0.0.2"])]);
        assert_eq!(names(&mut index), ["app@10.0.0.1", "app@10.0.0.2"]);
        index.upsert(&slice("a", "IPv4", &[]));
        assert_eq!(names(&mut index), ["app@10.0.0.2"]);
        index.remove(&slice("b", "IPv4", &[]));
        index.remove(&slice("never", "IPv4", &[]));
        assert_eq!(names(&mut index), [""; 0]);
        index.replace_all(&[slice("c", "IPv4", &["10.0.0.3"])]);
        assert_eq!(names(&mut index), ["app@10.0.0.3"]);
    }

    #[test]
    fn dual_stack_uses_own_address_family() {
        let both = [slice("a", "IPv4", &["10.0.0.1"]), slice("b", "IPv6", &["fd00::1"])];
        for (own, expected) in
            [("app@10.0.0.9", "app@10.0.0.1"), ("app@fd00::9", "app@fd00::1"), ("app@host", "app@10.0.0.1")]
        {
            let mut index = index(own);
            index.replace_all(&both);
            assert_eq!(names(&mut index), [expected]);
        }
        let mut index = index("app@host");
        index.replace_all(&[slice("a", "IPv4", &[]), slice("b", "IPv6", &["fd00::1"])]);
        assert_eq!(names(&mut index), ["app@fd00::1"]);
    }

    #[test]
    fn deleted_local_pod_stops_dialing_and_disconnecting() {
        let mut index = index("app@10.0.0.1");
        index.config.ip_lookup_mode = Lookup::Pods;
        index.replace_all(&[pod("p1", "True", None), pod("p2", "True", None), pod("p3", "True", Some("now"))]);
        assert_eq!(names(&mut index), ["app@10.0.0.1", "app@10.0.0.2"]);
        assert_eq!(draining(&mut index), ["app@10.0.0.3"]);
        index.upsert(&pod("p1", "True", Some("now")));
        let all = ["app@10.0.0.1", "app@10.0.0.2", "app@10.0.0.3"];
        assert_eq!((names(&mut index), draining(&mut index)), (vec![], all.map(str::to_owned).to_vec()));
        index.remove(&pod("p1", "True", None));
        index.remove(&pod("p2", "True", None));
        assert_eq!((names(&mut index), draining(&mut index)), (vec![], all.map(str::to_owned).to_vec()));
        index.upsert(&pod("p2", "True", None));
        // A replacement pod with the same name, as a StatefulSet creates.
        let mut other = pod("p1", "False", None);
        other.metadata.uid = "other".to_owned();
        index.upsert(&other);
        assert_eq!(names(&mut index), ["app@10.0.0.2"]);
    }

    #[test]
    fn local_pod_dropped_from_endpoints_lists_no_members() {
        let endpoints = |addresses: &[&str]| -> Object {
            let addresses: Vec<_> = addresses.iter().map(|address| json!({"ip": address})).collect();
            serde_json::from_value(json!({"metadata": {"name": "e"}, "subsets": [{"addresses": addresses}]})).unwrap()
        };
        let mut index = index("app@10.0.0.1");
        index.config.ip_lookup_mode = Lookup::Endpoints;
        index.replace_all(&[endpoints(&["10.0.0.2"])]);
        assert_eq!(names(&mut index), ["app@10.0.0.2"], "a node can discover a service that it is not part of");
        index.upsert(&endpoints(&["10.0.0.1", "10.0.0.2"]));
        assert_eq!(names(&mut index), ["app@10.0.0.1", "app@10.0.0.2"]);
        for _ in 0..2 {
            index.upsert(&endpoints(&["10.0.0.2"]));
            assert_eq!(names(&mut index), [""; 0]);
        }
        index.upsert(&endpoints(&["10.0.0.1", "10.0.0.2"]));
        assert_eq!(names(&mut index), ["app@10.0.0.1", "app@10.0.0.2"]);
    }

    #[test]
    fn lists_unready_pods_without_wait_for_ready() {
        let mut index = index("app@10.0.0.9");
        index.config.ip_lookup_mode = Lookup::Pods;
        index.config.wait_for_ready = false;
        index.replace_all(&[pod("p1", "False", None), pod("p2", "Unknown", None), pod("p3", "False", Some("now"))]);
        assert_eq!(names(&mut index), ["app@10.0.0.1", "app@10.0.0.2"]);
    }

    #[test]
    fn addresses_of_pods_are_known_before_they_are_ready() {
        let mut index = index("app@10.0.0.9");
        index.config.ip_lookup_mode = Lookup::Pods;
        index.config.mode = Mode::Dns;
        index.replace_all(&[pod("p1", "True", None), pod("p2", "False", None), pod("p3", "True", Some("now"))]);
        let answer = index.answer().unwrap();
        assert_eq!(answer.nodes.len(), 1);
        let found: Vec<_> = answer.addresses.values().map(IpAddr::to_string).collect();
        assert_eq!(found, ["10.0.0.1", "10.0.0.2"]);
    }

    #[test]
    fn pod_that_was_ready_stays_listed_while_running() {
        let mut index = index("app@10.0.0.9");
        index.config.ip_lookup_mode = Lookup::Pods;
        index.replace_all(&[pod("p1", "True", None), pod("p2", "False", None)]);
        assert_eq!(names(&mut index), ["app@10.0.0.1"]);
        index.replace_all(&[pod("p1", "False", None), pod("p2", "False", None)]);
        assert_eq!(names(&mut index), ["app@10.0.0.1"]);
        // A new pod with the same name has to become ready first.
        let mut other = pod("p1", "False", None);
        other.metadata.uid = "other".to_owned();
        index.upsert(&other);
        assert_eq!(names(&mut index), [""; 0]);
        index.upsert(&pod("p2", "True", None));
        assert_eq!(names(&mut index), ["app@10.0.0.2"]);
        index.upsert(&pod("p2", "False", Some("now")));
        assert_eq!(names(&mut index), [""; 0]);
    }

    #[test]
    fn hostname_mode_fails_without_hostnames() {
        let mut index = index("app@host");
        index.config.mode = Mode::Hostname;
        index.config.service_name = Some("beam".to_owned());
        index.replace_all(&[slice("a", "IPv4", &["10.0.0.1", "10.0.0.2"])]);
        assert_matches!(index.answer(), Err(KubernetesError::NoHostname { count: 2 }));
        index.replace_all(&[slice("a", "IPv4", &[])]);
        assert!(names(&mut index).is_empty() && !index.is_empty());
    }

    #[test]
    fn dual_stack_pod_has_the_family_of_the_own_name_or_else_its_first() {
        for (own, [first, second], expected) in [
            ("app@fd00::9", ["10.0.0.1", "fd00::1"], "app@fd00::1"),
            ("app@fd00--9.ns.pod.cluster.local", ["10.0.0.1", "fd00::1"], "app@fd00::1"),
            ("app@10.0.0.9", ["fd00::1", "10.0.0.1"], "app@10.0.0.1"),
            ("app@host", ["fd00::1", "10.0.0.1"], "app@fd00::1"),
        ] {
            let mut index = index(own);
            index.set_lookup(Lookup::Pods);
            index.config.wait_for_ready = false;
            let status = json!({"phase": "Running", "podIP": first, "podIPs": [{"ip": first}, {"ip": second}]});
            index.upsert(&serde_json::from_value(json!({"status": status})).unwrap());
            assert_eq!(names(&mut index), [expected], "{own}");
        }
    }

    #[test]
    fn says_why_it_skips_a_pod() {
        let mut index = index("app@10.0.0.9");
        index.set_lookup(Lookup::Pods);
        let pending = serde_json::from_value(json!({"metadata": {"name": "p4"}})).unwrap();
        index.replace_all(&[
            pod("p1", "True", None),
            pod("p2", "False", None),
            pod("p3", "True", Some("now")),
            pending,
        ]);
        let skipped = index.answer().unwrap().skipped;
        assert_eq!(skipped.len(), 3);
        for (name, reason) in [("p2", "not Ready"), ("p3", "terminating"), ("p4", "not running")] {
            assert!(skipped[name].contains(reason), "{skipped:?}");
        }
        index.replace_all(&[pod("p1", "False", None), pod("p2", "True", None)]);
        assert_eq!(index.answer().unwrap().skipped, BTreeMap::new());
    }

    #[test]
    fn own_pod_is_skipped_under_the_name_of_its_node() {
        let mut index = index("app@10.0.0.1");
        index.set_lookup(Lookup::Pods);
        index.replace_all(&[pod("p1", "False", None), pod("p2", "False", None)]);
        assert_eq!(Vec::from_iter(index.answer().unwrap().skipped.into_keys()), ["app@10.0.0.1", "p2"]);
    }

    /// Only an entry under another name leads to a warning.
    #[test]
    fn lone_pod_skips_no_other_while_it_starts_or_stops() {
        let mut index = index("app@10.0.0.1");
        index.replace_all(&[slice("a", "IPv4", &[])]);
        assert_eq!(index.answer().unwrap().skipped, BTreeMap::new());
        index.set_lookup(Lookup::Pods);
        index.replace_all(&[pod("p1", "True", Some("now"))]);
        assert_eq!(Vec::from_iter(index.answer().unwrap().skipped.into_keys()), ["app@10.0.0.1"]);
    }
}
