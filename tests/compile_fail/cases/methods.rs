//! Mistakes in the types of methods, and in the use of their clients.

use beamline::prelude::*;

struct NoDefault;

#[beamline::entity(kind = "a", id = u64, shared = String, ephemeral)]
impl NoDefault {
    pub async fn add(&mut self, number: u64) {}
}

struct NoSerde;
type Hidden = Result<u64, String>;
struct Types;

#[beamline::service(name = "types")]
impl Types {
    pub async fn takes(&self, order: NoSerde) {}

    pub async fn refuses(&self) -> Result<u64, std::io::Error> {
        Ok(1)
    }

    pub async fn hides(&self) -> Hidden {
        Ok(1)
    }
}

type Outcome<T> = beamline::Outcome<T, String>;

struct Aliased;

#[beamline::service(name = "aliased")]
impl Aliased {
    pub async fn hides_refusal(&self) -> Outcome<u64> {
        Ok(1)
    }
}

fn call(node: Node, entities: beamline::EntitySet<NoDefaultClient>) {
    node.host::<NoDefault>();
    node.entity_set::<NoDefault>();
    entities.get("seven");
    entities.get(7).cast(1);
}

fn main() {}
