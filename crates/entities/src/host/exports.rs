//! The functions that a host exports: a service for callers without a router, and the status for the tools.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_node::internal::hosting;
use beamline_node::{Module, Node};
use beamline_term::{Term, atom};

use super::Host;
use crate::client::Entities;
use crate::{lock, status};

/// How long a forwarded call waits. The caller's own timeout usually ends it long before.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(600);

/// The hosts on one node, by kind.
#[derive(Default)]
struct Hosts(Mutex<BTreeMap<&'static str, Arc<Host>>>);

/// Lists a host for the tools. Returns `false` if the node already hosts that kind.
pub(super) fn register(node: &Node, host: &Arc<Host>) -> bool {
    let hosts = hosting::extension::<Hosts>(node);
    if !Arc::ptr_eq(lock(&hosts.0).entry(host.table.kind).or_insert_with(|| Arc::clone(host)), host) {
        return false;
    }
    let hosts = Arc::downgrade(&hosts);
    let all = move || hosts.upgrade().map(|hosts| lock(&hosts.0).clone()).unwrap_or_default();
    let list = {
        let all = all.clone();
        move || std::future::ready(Ok(all().values().map(|host| host.status()).collect::<Vec<_>>()))
    };
    let locate = move |kind: String, id: String| {
        std::future::ready(Ok(all().get(kind.as_str()).map(|host| host.router.locate(&id))))
    };
    let module = Module::new(status::MODULE)
        .function("list", list)
        .doc("Returns the kinds of entities that this node hosts.")
        .function("locate", locate)
        .doc("Returns the shard and the owner of an entity, or nil if this node does not host its kind.");
    node.export(module);
    true
}

/// Returns the service that passes requests on to the entities of a kind, wherever they run.
pub(super) fn service(host: &Host) -> Module {
    let for_calls = Entities::<Term>::new(Arc::clone(&host.router));
    let for_casts = for_calls.clone();
    let call = move |id: String, request: Term| {
        let call = for_calls.get(id).call_server::<Term>(request).timeout(FORWARD_TIMEOUT);
        async move { Ok(call.await?) }
    };
    let cast = move |id: String, message: Term| {
        let cast = for_casts.get(id).cast(message).timeout(FORWARD_TIMEOUT);
        async move { Ok(cast.await.map(|()| atom("ok"))?) }
    };
    Module::new(host.table.kind)
        .function("call", call)
        .doc("Calls the entity with this id.")
        .function("cast", cast)
        .doc("Sends a message to the entity with this id, and returns :ok once it is queued.")
}
