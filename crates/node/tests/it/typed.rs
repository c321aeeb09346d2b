//! Tests for derived requests and protocols.

use std::fmt::Debug;

use beamline::prelude::*;
use beamline::term::serde::{from_term, to_term};
use beamline::term::term;
use beamline::typed::{FunctionRequest, Protocol, Request};
use beamline_node::Listen;
use serde::Serialize;
use serde::de::DeserializeOwned;

#[derive(Request, Debug, PartialEq)]
#[request(module = "m", reply = u8)]
struct CountAll;

#[derive(Request, Debug, PartialEq)]
#[request(module = "m", reply = usize)]
struct Count(Vec<u8>);

#[derive(Request, Debug, PartialEq)]
#[request(module = "m", name = "take!", positional, reply = Result<u8, ()>)]
struct Take {
    stock: u8,
    qty: u8,
}

#[derive(Request, Debug, PartialEq)]
#[request(module = "m", reply = String)]
#[serde(rename = "%Shop.Item")]
struct Put {
    #[serde(rename = "id", with = "beamline::term::serde::atom")]
    sku: String,
}

#[derive(Protocol, Debug, PartialEq)]
enum Stock {
    CountAll(CountAll),
    Count(Count),
    Take(Take),
    Put(Put),
}

#[track_caller]
fn assert_encoding<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: T, text: &str) {
    let term = to_term(&value).unwrap();
    assert_eq!(term.to_string(), text);
    assert_eq!(from_term::<T>(&term).unwrap(), value);
}

#[test]
fn requests_are_atoms_and_tagged_tuples() {
    assert_encoding(CountAll, ":count_all");
    assert_encoding(Stock::CountAll(CountAll), ":count_all");
    assert_encoding(Stock::Count(Count(vec![1])), "{:count, [1]}");
    assert_encoding(Stock::Take(Take { stock: 3, qty: 2 }), "{:take!, 3, 2}");
    let put = Stock::Put(Put { sku: "a".into() });
    assert_encoding(put, &term!({:put, %{__struct__: :"Elixir.Shop.Item", id: :a}}).to_string());
}

#[test]
fn unknown_request_lists_the_known_ones() {
    let error = from_term::<Stock>(&term!({:steal, 1})).unwrap_err().to_string();
    assert!(["steal", "count_all", "take!"].iter().all(|name| error.contains(name)), "{error}");
}

#[tokio::test]
async fn one_definition_exports_and_calls_a_function() {
    let node = Node::builder("a@127.0.0.1").cookie("secret").listen(Listen::Off).start().await.unwrap();
    node.export(CountAll::serve(async |_| Ok(7)));
    node.export(Count::serve(async |Count(list)| Ok(list.len())));
    node.export(Take::serve(async |take| Ok(take.stock.checked_sub(take.qty).ok_or(()))));
    node.export(Put::serve(async |put| Ok(put.sku)));
    let peer = node.name();
    assert_eq!(node.request(peer, CountAll).await.unwrap(), 7);
    assert_eq!(node.request(peer, Count(vec![1, 2])).await.unwrap(), 2);
    assert_eq!(node.request(peer, Take { stock: 1, qty: 2 }).await.unwrap(), Err(()));
    assert_eq!(node.request(peer, Put { sku: "a".into() }).await.unwrap(), "a");
    assert_eq!(node.call::<Term>(peer, ("m", "take!"), (3, 2)).await.unwrap(), term!({:ok, 1}));

    let Err(CallError::Answer { node: failed, source: _ }) = node.call::<bool>(peer, ("m", "count_all"), ()).await
    else {
        panic!("7 is not a boolean")
    };
    assert_eq!((&failed, failed.to_string()), (peer, peer.to_string()), "the callee does not change the name");
}
