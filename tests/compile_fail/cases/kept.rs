//! Mistakes in what an entity keeps.

use beamline::prelude::*;

#[derive(Default)]
struct Cart(Vec<String>);

#[beamline::entity(kind = "cart")]
impl Cart {
    pub async fn clear(&mut self) {}
}

#[derive(Default)]
struct Cache;

#[beamline::entity(kind = "cache", ephemeral)]
impl Cache {
    pub async fn clear(&mut self) {}
}

fn start(node: Node) {
    node.host::<Cache>().hand_over();
}

struct Both;

#[beamline::entity(kind = "a", ephemeral, stored)]
impl Both {
    pub async fn get(&self) {}
}

fn main() {}
