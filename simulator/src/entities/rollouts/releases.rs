//! The releases of one kind. They have the same methods, and differ in their states.

use std::time::Duration;

use beamline::methods::{Hosting, Json};
use beamline::{Context, Outcome};
use beamline_entities::Leases;
use beamline_node::Node;
use serde::{Deserialize, Serialize};

use super::history::{History, LOOP_PERIOD};
use crate::entities::SHARDS;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Release {
    First,
    /// It adds a field with a default.
    Extended,
    /// It renames the field, in version 2.
    Migrated,
    /// It adds a field without a default, so it cannot read the states of version 1.
    Broken,
}

impl Release {
    pub(super) fn version(self) -> u16 {
        if self == Release::Migrated { 2 } else { 1 }
    }

    pub(super) async fn host(self, node: &Node, history: History, leases: Option<Leases>) {
        match self {
            Release::First => First::host(node, history, leases).await,
            Release::Extended => Extended::host(node, history, leases).await,
            Release::Migrated => Migrated::host(node, history, leases).await,
            Release::Broken => Broken::host(node, history, leases).await,
        }
    }
}

#[derive(Default, Deserialize, Serialize)]
pub(super) struct First {
    numbers: Vec<u64>,
}

#[derive(Default, Deserialize, Serialize)]
struct Extended {
    numbers: Vec<u64>,
    #[serde(default)]
    note: String,
}

#[derive(Default, Deserialize, Serialize)]
struct Migrated {
    entries: Vec<u64>,
}

#[derive(Default, Deserialize, Serialize)]
struct Broken {
    numbers: Vec<u64>,
    owner: u64,
}

fn rename_numbers(_version: u16, state: &mut Json) -> Outcome {
    state["entries"] = state["numbers"].take();
    Ok(())
}

macro_rules! release {
    ($name:ident . $field:ident $($options:tt)*) => {
        #[beamline::entity(kind = "agenda", id = u8, shared = History $($options)*)]
        impl $name {
            #[on_start]
            async fn start_loop(&mut self, cx: &mut Context<Self>) {
                cx.after(LOOP_PERIOD).tick();
            }

            #[timer]
            async fn tick(&mut self, cx: &mut Context<Self>) {
                cx.shared().ticked(*cx.id());
                cx.after(LOOP_PERIOD).tick();
            }

            /// Adds a number, which a timer reports after the delay. Returns all numbers.
            pub async fn add(&mut self, cx: &mut Context<Self>, number: u64, millis: Option<u64>) -> Vec<u64> {
                self.$field.push(number);
                if let Some(delay) = millis.map(Duration::from_millis) {
                    cx.shared().timer_set(*cx.id(), number, delay);
                    cx.after(delay).remind(number);
                }
                self.$field.clone()
            }

            #[timer]
            async fn remind(&mut self, cx: &mut Context<Self>, number: u64) {
                cx.shared().timer_fired(number);
            }
        }

        impl $name {
            async fn host(node: &Node, history: History, leases: Option<Leases>) {
                let mut builder = node.host_with::<$name>(history).shards(SHARDS);
                if leases.is_some() {
                    builder = builder.leases(leases).hand_over();
                }
                builder.start().await.expect("the kind's name is free");
            }
        }
    };
}

release!(First.numbers);
release!(Extended.numbers);
release!(Migrated.entries, version = 2, migrate = rename_numbers);
release!(Broken.numbers);
