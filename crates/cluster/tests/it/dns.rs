//! Tests the DNS client and the DNS strategies against mock name servers.

use std::{
    net::{IpAddr, Ipv4Addr},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use beamline_cluster::{Cluster, DnsPoll, KubernetesDns, KubernetesDnsSrv, Topologies, Topology};
use beamline_node::{
    Family,
    dns::{Dns, DnsOptions, DnsReason},
};
use test_support::{until, until_ok};

use crate::{
    name_server::{A, AAAA, FORMERR, NOTIMP, NXDOMAIN, NameServer, REFUSED, Reply, SERVFAIL},
    strategies::FakeNode,
};

fn cached(mut options: DnsOptions) -> Dns {
    options.cache = true;
    Dns::new(options)
}

async fn addresses(dns: &Dns, name: &str, family: Option<Family>) -> Result<Vec<String>, DnsReason> {
    let answer = dns.addresses(name, family).await.map_err(|error| error.reason)?;
    Ok(answer.records.iter().map(IpAddr::to_string).collect())
}

#[tokio::test]
async fn caches_answers_for_at_most_30_seconds() {
    let server = NameServer::start(|_| Reply::addresses(&["10.0.0.1"])).await;
    let dns = cached(NameServer::options(&[&server]));
    for _ in 0..2 {
        let answer = dns.addresses("tasks.app.", Some(Family::V4)).await.unwrap();
        let left = answer.expires - Instant::now();
        assert!(left > Duration::from_secs(20) && left <= Dns::MAX_TTL, "{left:?}");
    }
    assert_eq!(server.questions().len(), 1);
}

#[tokio::test]
async fn nxdomain_is_not_cached() {
    let exists = Arc::new(Mutex::new(false));
    let reply = exists.clone();
    let server = NameServer::start(move |_| match *reply.lock().unwrap() {
        true => Reply::addresses(&["10.0.0.1"]),
        false => Reply::Error(NXDOMAIN),
    });
    let dns = cached(NameServer::options(&[&server.await]));
    assert_eq!(addresses(&dns, "app.", None).await, Err(DnsReason::NxDomain));
    *exists.lock().unwrap() = true;
    assert_eq!(addresses(&dns, "app.", None).await.unwrap(), ["10.0.0.1"]);
}

#[tokio::test]
async fn returns_one_family_when_the_other_fails() {
    for (failing, family, expected) in [(AAAA, Family::V6, "10.0.0.1"), (A, Family::V4, "fd00::1")] {
        let failures = [SERVFAIL, NOTIMP, REFUSED].map(Reply::Error).into_iter().chain([Reply::Silence]);
        for failure in failures {
            let reply = failure.clone();
            let server = NameServer::start(move |question| match question.record_type == failing {
                true => reply.clone(),
                false => Reply::addresses(&["10.0.0.1", "fd00::1"]),
            });
            let server = server.await;
            let dns = Dns::new(NameServer::options(&[&server]));
            let answer = dns.addresses("app.", None).await.unwrap();
            let expected: IpAddr = expected.parse().unwrap();
            assert_eq!((answer.records, answer.failed_family), (vec![expected], Some(family)), "{failure:?}");
        }
    }
}

#[tokio::test]
async fn uses_next_name_server_only_after_failure() {
    let reply = Arc::new(Mutex::new(Reply::addresses(&["10.0.0.1"])));
    let first_reply = reply.clone();
    let first = NameServer::start(move |_| first_reply.lock().unwrap().clone()).await;
    let second = NameServer::start(|_| Reply::addresses(&["10.0.0.2"])).await;
    let mut options = NameServer::options(&[&first, &second]);
    options.deadline = Duration::from_secs(6);
    let dns = Dns::new(options);
    let query = || addresses(&dns, "app.", Some(Family::V4));
    for _ in 0..20 {
        assert_eq!(query().await.unwrap(), ["10.0.0.1"]);
    }
    // NXDOMAIN is a valid answer, so the second server is not tried.
    *reply.lock().unwrap() = Reply::Error(NXDOMAIN);
    assert_eq!(query().await, Err(DnsReason::NxDomain));
    assert_eq!(second.questions(), []);
    for failure in [Reply::Error(SERVFAIL), Reply::Error(REFUSED), Reply::Silence] {
        *reply.lock().unwrap() = failure;
        assert_eq!(query().await.unwrap(), ["10.0.0.2"]);
    }
    *reply.lock().unwrap() = Reply::addresses(&["10.0.0.1"]);
    assert_eq!(query().await.unwrap(), ["10.0.0.1"]);
}

#[tokio::test]
async fn queries_have_edns_unless_the_server_rejects_it() {
    let modern = NameServer::start(|_| Reply::addresses(&["10.0.0.1"])).await;
    let dns = Dns::new(NameServer::options(&[&modern]));
    assert_eq!(addresses(&dns, "app.", Some(Family::V4)).await.unwrap(), ["10.0.0.1"]);
    assert!(modern.questions().iter().all(|question| question.has_edns), "{:?}", modern.questions());

    let old = NameServer::start(|question| match question.has_edns {
        true => Reply::Error(FORMERR),
        false => Reply::addresses(&["10.0.0.1"]),
    });
    let dns = Dns::new(NameServer::options(&[&old.await]));
    assert_eq!(addresses(&dns, "app.", Some(Family::V4)).await.unwrap(), ["10.0.0.1"]);
}

/// Waits until the topology's last answer equals `expected`.
async fn wait_for_answer(cluster: &Cluster, expected: &[&str]) {
    until_ok("the expected nodes", async || {
        let status = cluster.status().topologies.swap_remove(0);
        let nodes = status.last_answer.clone().map(|(nodes, _)| nodes).unwrap_or_default();
        if nodes.iter().map(ToString::to_string).eq(expected.iter().copied()) { Ok(()) } else { Err(status) }
    })
    .await;
}

#[tokio::test]
async fn dns_poll_keeps_the_known_addresses_of_a_family_whose_query_fails() {
    let is_failing = Arc::new(Mutex::new(false));
    let state = is_failing.clone();
    let server = NameServer::start(move |question| match (question.record_type, *state.lock().unwrap()) {
        (AAAA, true) => Reply::Error(SERVFAIL),
        // The extra address shows the test that a poll has run in the failing state.
        (_, true) => Reply::addresses(&["10.0.0.1", "10.0.0.2"]),
        _ => Reply::addresses(&["10.0.0.1", "fd00::1"]),
    });
    let server = server.await;
    let node = FakeNode::new("a@127.0.0.1");
    let mut strategy = DnsPoll::new("b", "app.");
    strategy.options = NameServer::options(&[&server]);
    strategy.polling_interval = Duration::from_millis(20);
    let cluster =
        Cluster::builder(&node, Topologies::new()).topology(Topology::new("dns", strategy)).start().await.unwrap();
    wait_for_answer(&cluster, &["b@10.0.0.1", "b@fd00::1"]).await;
    *is_failing.lock().unwrap() = true;
    wait_for_answer(&cluster, &["b@10.0.0.1", "b@10.0.0.2", "b@fd00::1"]).await;
}

#[tokio::test]
async fn dns_poll_ignores_ttl() {
    let server = NameServer::start(|_| Reply::addresses(&["10.0.0.1"])).await;
    let node = FakeNode::new("a@127.0.0.1");
    let mut strategy = DnsPoll::new("a", "tasks.app");
    strategy.options = NameServer::options(&[&server]);
    strategy.family = Some(Family::V4);
    strategy.polling_interval = Duration::from_millis(20);
    let topology = Topology::new("docker", strategy);
    let _cluster = Cluster::builder(&node, Topologies::new()).topology(topology).start().await.unwrap();
    until("three questions", || server.questions().len() >= 3).await;
}

#[tokio::test]
async fn srv_service_can_name_a_port() {
    let server = NameServer::start(|question| match &*question.name {
        "_web._tcp.shop.default.svc.cluster.local." => Reply::Targets(vec!["shop-0.shop".to_owned()]),
        _ => Reply::Error(NXDOMAIN),
    });
    let server = server.await;
    let mut strategy = KubernetesDnsSrv::new("app", "_web._tcp.shop", "default");
    strategy.options = NameServer::options(&[&server]);
    let node = FakeNode::new("a@127.0.0.1");
    let cluster =
        Cluster::builder(&node, Topologies::new()).topology(Topology::new("srv", strategy)).start().await.unwrap();
    wait_for_answer(&cluster, &["app@shop-0.shop"]).await;
}

#[test]
fn dns_strategies_do_not_prune_by_default() {
    let topologies = || {
        [
            Topology::new("a", DnsPoll::new("app", "app.internal")),
            Topology::new("b", KubernetesDns::new("app", "beam-cluster")),
            Topology::new("c", KubernetesDnsSrv::new("app", "beam-cluster", "default")),
            Topology::new("d", beamline_cluster::DnsCluster::new("app.internal")),
        ]
    };
    assert!(topologies().iter().all(|topology| !topology.prunes()));
    assert!(topologies().into_iter().all(|topology| topology.prune(true).prunes()));
}

#[tokio::test]
async fn does_not_fall_back_to_wildcard_search_domain() {
    let reply = Arc::new(Mutex::new(Reply::Error(SERVFAIL)));
    let server_reply = reply.clone();
    let full_name = "app.svc.local.";
    let server = NameServer::start(move |question| match question.name == full_name {
        true => server_reply.lock().unwrap().clone(),
        false => Reply::addresses(&["10.0.0.9"]),
    });
    let server = server.await;
    let mut options = NameServer::options(&[&server]);
    options.search = Some(vec!["svc.local".to_owned(), "wild.corp".to_owned()]);
    let dns = Dns::new(options);
    let answer = async || dns.addresses("app", Some(Family::V4)).await.map(|answer| answer.records);
    let failed = answer().await.unwrap_err();
    assert_eq!(failed.reason, DnsReason::Response { code: "servfail".to_owned() });
    *reply.lock().unwrap() = Reply::addresses(&["10.0.0.1"]);
    assert_eq!(answer().await.unwrap(), [Ipv4Addr::new(10, 0, 0, 1)]);
    // The name has resolved under this domain before, so having no ready pods must not move the search to the next
    // domain.
    *reply.lock().unwrap() = Reply::Error(NXDOMAIN);
    assert_eq!(answer().await.unwrap_err().reason, DnsReason::NxDomain);
    assert!(server.questions().iter().all(|question| question.name == full_name), "{:?}", server.questions());
}
