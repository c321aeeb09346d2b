//! Typed calls that do not match their definitions.

use beamline::prelude::*;
use beamline::typed::{Handler, Protocol, Reply, Request, dispatch};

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

struct Shelf;

impl Handler<Count> for Shelf {
    async fn handle(&mut self, _: Count, _: Caller<u64>, _: &mut Process) -> Answer<u64> {
        Has("pear".into()).reply(true)
    }
}

async fn missing_handler(request: Stock, caller: Caller<Reply>, me: &mut Process) {
    let _ = dispatch(&mut Shelf, request, caller, me);
}

fn main() {}
