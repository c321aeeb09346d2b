//! Tests for nodes whose processes must be queried individually.

use beamline_node::{Epmd, Listen, Node, NodeName};

use super::super::client::NodeClient;
use super::*;

#[tokio::test]
async fn counts_processes_beyond_the_limit() {
    let node = Node::builder("many@127.0.0.1").cookie("secret").listen(Listen::Off).epmd(Epmd::None);
    let node = node.start().await.expect("a node");
    for _ in 0..5 {
        node.spawn(|mut me| async move { while me.receive().await.is_some() {} });
    }
    let name: NodeName = node.name().clone();
    let client = NodeClient::new(&node, &name);
    let query = Query { sort: Sort::Pid, descending: false, search: String::new(), limit: 100 };
    let mut top = top::TopProcesses::new(&query, None);
    fallback::query_individually(&client, &mut top, 3).await.expect("the query should succeed");
    let listing = top.finish(None).0;
    assert_eq!((listing.rows.len(), listing.matched), (3, 3));
    assert!(listing.unasked >= 2 && listing.total == listing.unasked + 3, "{listing:?}");
    let mut top = top::TopProcesses::new(&query, None);
    fallback::query_individually(&client, &mut top, fallback::MAX_PROCESSES).await.expect("the query should succeed");
    let listing = top.finish(None).0;
    assert!(listing.unasked == 0 && listing.total == listing.rows.len(), "{listing:?}");
}
