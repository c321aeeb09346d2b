//! Peers join and leave under new names, as the pods of a Deployment do. The clock is paused, and the network is in memory.

use std::alloc::System;
use std::net::Ipv4Addr;
use std::ops::Range;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::Request;
use beamline::node::transport::Memory;
use beamline::node::{Epmd, Listen, Route};
use beamline::prelude::*;
use beamline::presence::Presence;
use beamline::pubsub::PubSub;
use beamline_node::internal::{DURATION_BUCKETS, transient};
use cap::Cap;
use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, NoopRecorder, Recorder, SharedString, Unit};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusRecorder};
use test_support::{passed_in_own_process, until};
use tokio::time::sleep;
use tower_service::Service;

#[global_allocator]
static HEAP: Cap<System> = Cap::new(System, usize::MAX);

const SERVICE: &str = "Elixir.Echo";
const MINUTE: Duration = Duration::from_secs(60);

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Cart(u64);

#[beamline::entity(kind = "cart")]
impl Cart {
    pub async fn add(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }
}

/// A node with everything that keeps state for its peers.
struct Member {
    node: Node,
    presence: Presence,
}

impl Member {
    /// The two lasting nodes have the ports 1 and 2, and all pods share 3.
    async fn start(network: &Memory, name: &str) -> beamline::Result<Member> {
        let port = |name: &str| ["shop@m", "other@m"].iter().position(|it| *it == name).unwrap_or(2) as u16 + 1;
        let builder = Node::builder(name).cookie("secret").epmd(Epmd::None).transport(network.clone());
        let route =
            move |peer: NodeName| async move { Ok(Route::port(Ipv4Addr::LOCALHOST.into(), port(peer.as_str()))) };
        let node = builder.listen(Listen::Ports(port(name), port(name))).resolver(route).start().await?;
        node.ping(&"shop@m".parse()?).await?;
        node.global().sync().await;
        node.serve(Module::new(SERVICE).function("echo", async |term: Term| Ok(term))).await?;
        // Moving shards costs far more than the rest, so only every twentieth pod is a host.
        if port(name) < 3 || ["00@m", "20@m", "40@m", "60@m", "80@m"].iter().any(|end| name.ends_with(end)) {
            node.host::<Cart>().start().await?;
        }
        let presence = Presence::new(&PubSub::new(&node, "Shop.PubSub").await?, "Shop.Presence")?;
        Ok(Member { node, presence })
    }
}

/// Lets pods work and leave. Every other one drains.
async fn churn(network: &Memory, shop: &Node, numbers: Range<usize>) -> beamline::Result<()> {
    for number in numbers {
        let name = format!("pod-{number:05}@m");
        let Member { node, presence } = Member::start(network, &name).await?;
        let process = node.spawn(|_| std::future::pending::<()>());
        node.global().register(name.as_str(), &process).await?;
        presence.track_process(&process, "lobby", name.as_str(), &std::collections::BTreeMap::from([("a", 1)]))?;
        until("the pod takes calls", || shop.service(SERVICE).replicas().contains(node.name())).await;
        shop.service(SERVICE).call::<u8>("echo", 1).all().await?;
        node.service(SERVICE).call::<u8>("echo", 1).await?;
        if number % 2 == 0 {
            node.drain(MINUTE).await;
        } else {
            node.stop().await;
        }
        sleep(MINUTE / 20).await;
    }
    Ok(())
}

async fn scrape(route: &mut Router) -> String {
    let response = route.call(Request::get("/metrics").body(Body::empty()).expect("a request")).await;
    let body = to_bytes(response.expect("a response").into_body(), usize::MAX).await.expect("a body");
    String::from_utf8(body.to_vec()).expect("text")
}

#[tokio::test(start_paused = true)]
async fn only_the_series_of_departed_peers_are_dropped() -> beamline::Result<()> {
    if passed_in_own_process() {
        return Ok(());
    }
    let mut route = beamline_app::metrics_route().expect("no other recorder");
    let network = Memory::new();
    let shop = Member::start(&network, "shop@m").await?;
    let _other = Member::start(&network, "other@m").await?;
    // The user's series is idle, and has the same label.
    metrics::counter!("orders_total", "peer" => "pod-00000@m").increment(7);
    churn(&network, &shop.node, 0..2).await?;
    let series = |text: &str, peer: &str| text.matches(&format!("{{node=\"shop@m\",peer=\"{peer}\"")).count();

    sleep(MINUTE).await;
    let text = scrape(&mut route).await;
    assert_eq!(series(&text, "pod-00000@m"), 7, "{text}");
    assert_eq!(text.matches("# TYPE beamline_bytes_total counter").count(), 1);
    assert!(!text.contains("beamline_bytes_total{node=\"shop@m\",peer=\"pod-00000@m\",direction=\"in\"} 0\n"));

    sleep(MINUTE).await;
    let text = scrape(&mut route).await;
    assert_eq!(["pod-00000@m", "pod-00001@m", "other@m"].map(|peer| series(&text, peer)), [0, 0, 7], "{text}");
    assert!(text.contains("orders_total{peer=\"pod-00000@m\"} 7\n"), "{text}");
    Ok(())
}

/// A recorder that leaves out the pods' own metrics. Real pods are other programs.
struct WithoutPods(PrometheusRecorder);

impl WithoutPods {
    fn route(&self, key: &Key) -> &dyn Recorder {
        let is_pod = key.labels().any(|label| label.key() == "node" && label.value().starts_with("pod-"));
        if is_pod { &NoopRecorder } else { &self.0 }
    }

    fn lines(&self) -> usize {
        let copy = PrometheusBuilder::new().build_recorder();
        transient::copy_to(&copy);
        self.0.handle().render().lines().count() + copy.handle().render().lines().count()
    }
}

impl Recorder for WithoutPods {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, metadata: &Metadata<'_>) -> Counter {
        self.route(key).register_counter(key, metadata)
    }

    fn register_gauge(&self, key: &Key, metadata: &Metadata<'_>) -> Gauge {
        self.route(key).register_gauge(key, metadata)
    }

    fn register_histogram(&self, key: &Key, metadata: &Metadata<'_>) -> Histogram {
        self.route(key).register_histogram(key, metadata)
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "long"]
async fn long_heap_and_metrics_do_not_grow_with_departed_peers() -> beamline::Result<()> {
    /// Some tables fill up first: the last 1024 lost peers, and an hour of `global`'s reports.
    const WARM_UP: usize = 1500;
    const READINGS: usize = 250;
    const PODS: usize = 1300;
    if passed_in_own_process() {
        return Ok(());
    }
    let recorder = WithoutPods(PrometheusBuilder::new().set_buckets(&DURATION_BUCKETS)?.build_recorder());
    let _recording = metrics::set_default_local_recorder(&recorder);
    transient::take_over();
    let network = Memory::new();
    let shop = Member::start(&network, "shop@m").await?;
    let _other = Member::start(&network, "other@m").await?;
    let mut sizes = Vec::new();
    for numbers in [0..10, 10..WARM_UP, WARM_UP..WARM_UP + PODS] {
        // Some memory is freed late, so single readings vary by 100 kB. The lowest of the last ones counts.
        let mut heap = usize::MAX;
        for number in numbers.clone() {
            churn(&network, &shop.node, number..number + 1).await?;
            recorder.0.handle().run_upkeep();
            if number + READINGS >= numbers.end {
                heap = heap.min(HEAP.allocated());
            }
        }
        sleep(2 * MINUTE).await;
        sizes.push((recorder.lines(), heap));
    }
    println!("lines of /metrics and bytes of heap: {sizes:?}");
    assert!(sizes[2].0 < sizes[0].0 + 20, "{sizes:?}");
    assert!(sizes[2].1 < sizes[0].1 + (3 << 20), "{sizes:?}");
    assert!(sizes[2].1 < sizes[1].1 + 20 * PODS, "{sizes:?}");
    Ok(())
}
