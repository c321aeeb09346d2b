//! The parts of pods, endpoints and endpoint slices that discovery needs.
//!
//! The fields come from `v1` pods and endpoints, and from `discovery.k8s.io`, where `v1` and `v1beta1` agree on them.
//! The API writes empty lists as `null` or omits them. An object with other unexpected content yields no members
//! instead of an error.

use std::net::IpAddr;

use serde::{Deserialize, Deserializer};

use super::Lookup;

/// A running pod that has an address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Member {
    /// The pod's name, or the address of an endpoint that is not a pod.
    pub(super) name: String,
    pub(super) address: IpAddr,
    pub(super) hostname: Option<String>,
    pub(super) namespace: String,
    /// Distinguishes the pod from a replacement with the same name.
    pub(super) uid: String,
    pub(super) state: PodState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PodState {
    Ready,
    Unready,
    /// The pod is being deleted.
    Terminating,
}

/// A list response.
#[derive(Debug, Deserialize)]
pub(super) struct List {
    pub(super) metadata: Metadata,
    #[serde(default, deserialize_with = "null_as_default")]
    pub(super) items: Vec<Object>,
}

/// A Pod, Endpoints or EndpointSlice object.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Object {
    pub(super) metadata: Metadata,
    #[serde(deserialize_with = "null_as_default")]
    spec: Spec,
    #[serde(deserialize_with = "null_as_default")]
    status: Status,
    #[serde(deserialize_with = "null_as_default")]
    subsets: Vec<Subset>,
    address_type: String,
    #[serde(deserialize_with = "null_as_default")]
    endpoints: Vec<Endpoint>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Metadata {
    pub(super) name: String,
    namespace: String,
    pub(super) uid: String,
    pub(super) resource_version: String,
    deletion_timestamp: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Spec {
    hostname: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Status {
    phase: String,
    #[serde(rename = "podIP")]
    pod_ip: Option<String>,
    #[serde(rename = "podIPs", deserialize_with = "null_as_default")]
    pod_ips: Vec<Address>,
    #[serde(deserialize_with = "null_as_default")]
    conditions: Vec<Condition>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Condition {
    #[serde(rename = "type")]
    kind: String,
    status: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Subset {
    #[serde(deserialize_with = "null_as_default")]
    addresses: Vec<Address>,
    #[serde(deserialize_with = "null_as_default")]
    not_ready_addresses: Vec<Address>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Address {
    ip: String,
    hostname: Option<String>,
    #[serde(deserialize_with = "null_as_default")]
    target_ref: Reference,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Reference {
    name: Option<String>,
    namespace: Option<String>,
    uid: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Endpoint {
    #[serde(deserialize_with = "null_as_default")]
    addresses: Vec<String>,
    #[serde(deserialize_with = "null_as_default")]
    conditions: Conditions,
    hostname: Option<String>,
    #[serde(deserialize_with = "null_as_default")]
    target_ref: Reference,
}

/// The conditions of an endpoint. Missing values mean ready and not terminating.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Conditions {
    ready: Option<bool>,
    terminating: Option<bool>,
}

fn null_as_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(deserializer: D) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

fn non_empty(text: Option<&String>) -> Option<String> {
    text.filter(|text| !text.is_empty()).cloned()
}

impl Object {
    /// Returns the running pods that this object describes.
    pub(super) fn members(&self, lookup: Lookup) -> Vec<Member> {
        match lookup {
            Lookup::Pods => self.pod().into_iter().collect(),
            Lookup::Endpoints => {
                let members_of = |state, addresses: &[Address]| -> Vec<_> {
                    let member = |entry: &Address| {
                        self.member(&entry.ip, entry.hostname.as_ref(), Some(&entry.target_ref), state)
                    };
                    addresses.iter().filter_map(member).collect()
                };
                let both = |subset: &Subset| {
                    [
                        members_of(PodState::Ready, &subset.addresses),
                        members_of(PodState::Unready, &subset.not_ready_addresses),
                    ]
                    .concat()
                };
                self.subsets.iter().flat_map(both).collect()
            }
            Lookup::EndpointSlices => self.endpoints.iter().flat_map(|endpoint| self.endpoint(endpoint)).collect(),
        }
    }

    /// Returns a pod's address in the same family as `other`.
    pub(super) fn pod_address_like(&self, other: IpAddr) -> Option<IpAddr> {
        let mut addresses = self.status.pod_ips.iter().filter_map(|entry| entry.ip.parse::<IpAddr>().ok());
        addresses.find(|address| address.is_ipv6() == other.is_ipv6())
    }

    fn pod(&self) -> Option<Member> {
        let ready = |condition: &Condition| condition.kind == "Ready" && condition.status == "True";
        let state = if self.metadata.deletion_timestamp.is_some() {
            PodState::Terminating
        } else if self.status.phase == "Running" && self.status.conditions.iter().any(ready) {
            PodState::Ready
        } else {
            PodState::Unready
        };
        // A pod keeps its address after it has stopped. It is `Pending` until the last of its containers has started.
        let address = self.status.pod_ip.as_ref().filter(|_| !matches!(&*self.status.phase, "Succeeded" | "Failed"))?;
        self.member(address, self.spec.hostname.as_ref(), None, state)
    }

    fn endpoint(&self, endpoint: &Endpoint) -> Vec<Member> {
        // With `publishNotReadyAddresses`, every endpoint is marked ready, but `terminating` is still accurate.
        let state = match endpoint.conditions {
            Conditions { terminating: Some(true), .. } => PodState::Terminating,
            Conditions { ready: Some(false), .. } => PodState::Unready,
            Conditions { .. } => PodState::Ready,
        };
        // FQDN slices describe services outside the cluster.
        if !matches!(&*self.address_type, "IPv4" | "IPv6" | "") {
            return Vec::new();
        }
        let member =
            |address: &String| self.member(address, endpoint.hostname.as_ref(), Some(&endpoint.target_ref), state);
        endpoint.addresses.iter().filter_map(member).collect()
    }

    /// Builds a member for the pod that `target` refers to, or for this object if there is no target.
    fn member(
        &self,
        address: &str,
        hostname: Option<&String>,
        target: Option<&Reference>,
        state: PodState,
    ) -> Option<Member> {
        let name = target.map_or(Some(&self.metadata.name), |target| target.name.as_ref());
        Some(Member {
            name: non_empty(name).unwrap_or_else(|| address.to_owned()),
            address: address.parse().ok()?,
            hostname: non_empty(hostname),
            namespace: non_empty(target.and_then(|target| target.namespace.as_ref()))
                .unwrap_or_else(|| self.metadata.namespace.clone()),
            uid: target.map_or(&self.metadata.uid, |target| &target.uid).clone(),
            state,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn members(lookup: Lookup, object: serde_json::Value) -> Vec<(String, Option<String>, String)> {
        let object: Object = serde_json::from_value(object).unwrap();
        let plain = |member: Member| (member.address.to_string(), member.hostname, member.namespace);
        object.members(lookup).into_iter().filter(|member| member.state == PodState::Ready).map(plain).collect()
    }

    fn pod(phase: &str, ready: &str) -> serde_json::Value {
        json!({
            "metadata": {"name": "app-a-0", "namespace": "default", "resourceVersion": "231"},
            "spec": {"hostname": "app-a-0", "subdomain": "beam-cluster"},
            "status": {
                "phase": phase,
                "conditions": [{"type": "PodScheduled", "status": "True"}, {"type": "Ready", "status": ready}],
                "podIP": "10.0.0.7",
                "podIPs": [{"ip": "10.0.0.7"}, {"ip": "fd00::7"}]
            }
        })
    }

    #[test]
    fn only_running_ready_pods_count_as_ready() {
        let one = ("10.0.0.7".to_owned(), Some("app-a-0".to_owned()), "default".to_owned());
        assert_eq!(members(Lookup::Pods, pod("Running", "True")), [one]);
        for (phase, ready) in [
            ("Running", "False"),
            ("Running", "Unknown"),
            ("Pending", "True"),
            ("Failed", "True"),
            ("Succeeded", "True"),
        ] {
            assert_eq!(members(Lookup::Pods, pod(phase, ready)), [], "{phase} {ready}");
        }
        let mut draining = pod("Running", "True");
        draining["metadata"]["deletionTimestamp"] = json!("2026-11-26T06:53:45Z");
        assert_eq!(members(Lookup::Pods, draining.clone()), []);
        let draining: Object = serde_json::from_value(draining).unwrap();
        assert_eq!(draining.members(Lookup::Pods)[0].state, PodState::Terminating);
        let mut without_address = pod("Running", "True");
        without_address["status"].as_object_mut().unwrap().remove("podIP");
        assert_eq!(members(Lookup::Pods, without_address), []);
        let pending = json!({"metadata": {"name": "a", "namespace": "b"}, "spec": {}, "status": {"phase": "Pending"}});
        assert_eq!(members(Lookup::Pods, pending), []);
    }

    #[test]
    fn reads_ready_and_unready_endpoints() {
        let object = json!({
            "metadata": {"name": "beam-cluster", "namespace": "default"},
            "subsets": [{
                "addresses": [
                    {"ip": "10.0.0.1", "hostname": "a-0", "nodeName": "n",
                     "targetRef": {"kind": "Pod", "namespace": "other", "name": "a-0"}},
                    {"ip": "10.0.0.2"},
                    {"ip": "nowhere"}
                ],
                "notReadyAddresses": [{"ip": "10.0.0.3"}]
            }, {"notReadyAddresses": [{"ip": "10.0.0.4"}]}]
        });
        let expected = [
            ("10.0.0.1".to_owned(), Some("a-0".to_owned()), "other".to_owned()),
            ("10.0.0.2".to_owned(), None, "default".to_owned()),
        ];
        assert_eq!(members(Lookup::Endpoints, object.clone()), expected);
        let object: Object = serde_json::from_value(object).unwrap();
        let unready = object.members(Lookup::Endpoints).into_iter().filter(|member| member.state == PodState::Unready);
        assert_eq!(unready.map(|member| member.address.to_string()).collect::<Vec<_>>(), ["10.0.0.3", "10.0.0.4"]);
        assert_eq!(members(Lookup::Endpoints, json!({"metadata": {"name": "none"}})), []);
        assert_eq!(members(Lookup::Endpoints, json!({"metadata": {"name": "none"}, "subsets": null})), []);
    }

    #[test]
    fn slice_endpoints_are_ready_unless_unready_or_terminating() {
        let endpoint = |address: &str, conditions: serde_json::Value| json!({"addresses": [address], "conditions": conditions, "targetRef": {"kind": "Pod", "namespace": "ns"}});
        let object = json!({
            "metadata": {"name": "beam-cluster-2txth", "namespace": "default"},
            "addressType": "IPv4",
            "endpoints": [
                endpoint("10.0.0.1", json!({"ready": true, "serving": true, "terminating": false})),
                endpoint("10.0.0.2", json!({"ready": false, "serving": true, "terminating": true})),
                // A terminating pod of a service with `publishNotReadyAddresses`.
                endpoint("10.0.0.3", json!({"ready": true, "serving": false, "terminating": true})),
                endpoint("10.0.0.4", json!({})),
                endpoint("10.0.0.5", json!(null)),
                endpoint("10.0.0.6", json!({"ready": false})),
                {"addresses": []}
            ],
            "ports": null
        });
        let found: Vec<_> = members(Lookup::EndpointSlices, object).into_iter().map(|(address, ..)| address).collect();
        assert_eq!(found, ["10.0.0.1", "10.0.0.4", "10.0.0.5"]);
        assert_eq!(members(Lookup::EndpointSlices, json!({"addressType": "IPv6", "endpoints": null})), []);
        let names = json!({"addressType": "FQDN", "endpoints": [{"addresses": ["10.0.0.1"]}]});
        assert_eq!(members(Lookup::EndpointSlices, names), []);
    }

    #[test]
    fn pod_with_an_address_is_a_member_until_it_has_ended() {
        for (phase, count) in [("Pending", 1), ("Running", 1), ("Unknown", 1), ("Succeeded", 0), ("Failed", 0)] {
            let object: Object = serde_json::from_value(pod(phase, "False")).unwrap();
            assert_eq!(object.members(Lookup::Pods).len(), count, "{phase}");
        }
    }

    #[test]
    fn slices_yield_all_addresses_of_the_ip_types() {
        for (kind, count) in [("IPv4", 2), ("FQDN", 0), ("Future", 0)] {
            let object = json!({"addressType": kind, "endpoints": [{"addresses": ["10.0.0.1", "10.0.0.2"]}]});
            assert_eq!(members(Lookup::EndpointSlices, object).len(), count, "{kind}");
        }
    }
}
