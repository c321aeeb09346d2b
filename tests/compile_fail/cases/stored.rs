//! Mistakes with stored entities, and their features in one that is not stored.

use beamline::{Context, prelude::*};

#[derive(Default, serde::Deserialize, serde::Serialize)]
struct Cart;

#[beamline::entity(kind = "cart")]
impl Cart {
    pub async fn add(&mut self, cx: &mut Context<Self>) {
        cx.emit(1);
    }
}

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Account;

#[beamline::entity(kind = "account", stored)]
impl Account {
    pub async fn withdraw(&mut self, cx: &mut Context<Self>, cents: u64) -> Result<(), String> {
        cx.send::<Account>("ada").withdraw(cents);
        cx.send::<Cart>("ada");
        Ok(())
    }
}

struct Unversioned;

#[beamline::entity(kind = "a", stored, version = 2)]
impl Unversioned {
    pub async fn get(&self) {}
}

fn start(node: Node, cart: CartClient) {
    node.host::<Account>().start();
    cart.add().idempotency_key("a");
}

struct Stateful;

#[beamline::entity(kind = "b", stored)]
impl Stateful {
    #[job]
    async fn work(&self) {}
}

struct Timeless;

#[beamline::entity(kind = "c", stored)]
impl Timeless {
    #[alarm(timeout = "5")]
    pub async fn ring(&self) {}
}

fn main() {}
