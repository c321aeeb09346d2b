//! Typed calls that do not match their definitions.

use beamline::prelude::*;
use beamline::typed::{Protocol, Request};

#[derive(Request)]
#[request(reply = u64)]
struct Count;

#[derive(Request)]
#[request(reply = bool)]
struct Clear;

#[derive(Request)]
#[request(reply = bool)]
struct Has(String);

#[derive(serde::Serialize, serde::Deserialize)]
struct Plain;

#[derive(Protocol)]
enum Stock {
    Count(Count),
    Has(Has),
}

#[derive(Protocol)]
enum WithoutRequest {
    Plain(Plain),
}

fn not_a_request(node: Node) {
    let _ = node.client::<Stock>("stock").call(Plain);
}

fn not_in_protocol(node: Node) {
    let _ = node.client::<Stock>("stock").call(Clear);
}

fn not_a_function(node: Node, peer: NodeName) {
    let _ = node.request(&peer, Count);
}

async fn wrong_reply(node: Node) -> Result<String, CallError> {
    node.client::<Stock>("stock").call(Count).await
}

fn main() {}
