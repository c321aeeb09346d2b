//! Calls that wait for a due alarm, next to a drain and to crashes.

use std::net::Ipv4Addr;

use beamline::node::transport::Memory;
use beamline::node::{Epmd, Listen, Route};
use beamline::prelude::*;
use beamline::stored::Store;
use beamline::{CallFailure, Context, Outcome, testing};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_hours(1);

#[derive(Default, Deserialize, Serialize)]
struct Auction {
    bids: u32,
    is_closed: bool,
}

#[beamline::entity(kind = "auction", id = u8, stored)]
impl Auction {
    pub async fn result(&self) -> (u32, bool) {
        (self.bids, self.is_closed)
    }

    /// Queues slow bids, and then an alarm that takes this long.
    pub async fn open(&mut self, cx: &mut Context<Self>, bids: u32, closing_time: Duration) {
        let id = *cx.id();
        for _ in 0..bids {
            cx.send::<Auction>(id).bid();
        }
        cx.alarm("end", SECOND / 10).close(closing_time);
    }

    pub async fn bid(&mut self) {
        sleep(SECOND).await;
        self.bids += 1;
    }

    #[alarm]
    async fn close(&mut self, time: Duration) {
        sleep(time).await;
        self.is_closed = true;
    }
}

/// Starts a node without sockets, which can dial the one on port 1.
pub(crate) async fn start_node(network: &Memory, port: u16) -> beamline::Result<Node> {
    let resolver = async |_: NodeName| Ok(Route::port(Ipv4Addr::LOCALHOST.into(), 1));
    let builder = Node::builder(format!("n{port}@memory")).cookie("secret").transport(network.clone());
    Ok(builder
        .epmd(Epmd::None)
        .listen(Listen::Ports(port, port))
        .resolver(resolver)
        .auto_connect(false)
        .start()
        .await?)
}

#[tokio::test(start_paused = true)]
async fn backlog_before_an_alarm_yields_to_a_drain_and_the_call_goes_on_elsewhere() -> Outcome {
    let network = Memory::default();
    let first = start_node(&network, 1).await?;
    let second = start_node(&network, 2).await?;
    second.connect(first.name()).await?;
    let store = Store::memory();
    first.host::<Auction>().store(store.clone()).start().await?;
    let auctions = second.host::<Auction>().store(store).start().await?;
    sleep(30 * SECOND).await;
    let id = (0..=u8::MAX).find(|id| auctions.owner(id).as_ref() == Some(first.name())).expect("an entity");
    auctions.get(id).open(60, Duration::ZERO).await?;
    sleep(SECOND / 2).await;
    let call = tokio::spawn(auctions.get(id).result().timeout(HOUR));
    sleep(3 * SECOND).await;
    assert!(first.drain(8 * SECOND).await);
    assert_eq!(call.await??, (60, true));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn no_call_overtakes_an_alarm_that_is_suspected() -> Outcome {
    let store = Store::memory();
    let mut node = testing::node().await?;
    let mut auctions = node.host::<Auction>().store(store.clone()).start().await?;
    for id in 0..10 {
        auctions.get(id).open(0, 30 * SECOND).await?;
    }
    for _ in 0..2 {
        sleep(15 * SECOND).await;
        node.stop().await;
        node = testing::node().await?;
        auctions = node.host::<Auction>().store(store.clone()).start().await?;
    }
    let calls = Vec::from_iter((0..10).map(|id| tokio::spawn(auctions.get(id).result().timeout(HOUR))));
    for call in calls {
        match call.await? {
            Ok(result) => assert_eq!(result, (0, true)),
            Err(error) => assert!(error.is_safe_to_retry(), "{error}"),
        }
    }
    sleep(120 * SECOND).await;
    assert_eq!(auctions.get(0).result().await?, (0, true));
    Ok(())
}
