//! The macros accept the names that Rust does: keywords, non-ASCII letters, and those that generated code also uses.

#![allow(dead_code, non_camel_case_types, non_snake_case, clippy::style)]

use beamline::prelude::*;
use beamline::stored::Store;
use beamline::term::serde::{from_term, to_term};
use beamline::term::term;
use beamline::testing;

/// Declares a service and both kinds of entity that use each name for a method and for its parameters.
macro_rules! with_names {
    ($($name:ident)*) => {
        mod any_name {
            use beamline::prelude::*;
            use beamline::{Context, ItemSink, Outcome};

            pub(super) struct Service;

            #[beamline::service(name = "any_name")]
            impl Service {
                $(pub async fn $name(&self, #[default(1)] $name: u8) -> u8 {
                    $name
                })*

                pub async fn all(&self, __sink: u8, items: ItemSink<u8>) -> Outcome {
                    Ok(items.send(__sink).await?)
                }
            }

            #[derive(Default, serde::Deserialize, serde::Serialize)]
            pub(super) struct Entity;

            #[beamline::entity(kind = "in_memory")]
            impl Entity {
                $(pub async fn $name(&self, #[default(1)] $name: u8) -> u8 {
                    $name
                })*
            }

            #[derive(Default, serde::Deserialize, serde::Serialize)]
            pub(super) struct Stored;

            #[beamline::entity(kind = "stored", stored)]
            impl Stored {
                $(pub async fn $name(&self, #[default(1)] $name: u8) -> Result<u8, String> {
                    Ok($name)
                })*

                pub async fn start(&mut self, cx: &mut Context<Self>) {
                    cx.send::<Stored>("other").refuse(|sender| sender.refused(1, 2, 3));
                }

                pub async fn refuse(&self) -> Result<(), u8> {
                    Err(4)
                }

                #[on_refusal]
                async fn refused(&self, cx: &mut Context<Self>, beamline_refusal: u8, refusal: u8, _refusal: u8, last: u8) {
                    cx.emit([beamline_refusal, refusal, _refusal, last]);
                }
            }
        }

        #[tokio::test(start_paused = true)]
        async fn methods_and_parameters_can_have_any_name() -> beamline::Outcome {
            let node = testing::node().await?;
            node.serve(any_name::Service.into()).await?;
            let service = <any_name::ServiceClient as From<_>>::from(&node);
            let entity = node.host::<any_name::Entity>().start().await?.get("a");
            let all_stored = node.host::<any_name::Stored>().store(Store::memory()).start().await?;
            let stored = all_stored.get("a");
            for number in [1, 2] {
                $(
                    let name = stringify!($name);
                    assert_eq!(any_name::ServiceClient::$name(&service, number).await?, number, "{name}");
                    assert_eq!(any_name::EntityClient::$name(&entity, number).await?, number, "{name}");
                    let request = any_name::StoredClient::$name(&stored, number);
                    assert_eq!(request.idempotency_key(format!("{name} {number}")).await?, number, "{name}");
                )*
            }
            assert_eq!(service.all(5).next().await.transpose()?, Some(5));
            stored.start().await?;
            assert_eq!(all_stored.events("a", 0).next().await.expect("an event")?.json(), "[1,2,3,4]");
            Ok(())
        }
    };
}

with_names! {
    r#type type_ r#new r#true größe grüße 数 nil undefined ok error EXIT module_info
    clone from default serialize beamline_new on_refusal field0 __cx __service __arguments
}

/// Hides what generated code might take from the prelude, and has items that would capture its variables.
mod shadowed {
    use serde::{Deserialize, Serialize};

    macro_rules! types {
        ($($name:ident)*) => {
            $(#[derive(Debug, PartialEq, Deserialize, Serialize)] pub(super) struct $name(pub(super) u8);)*
        };
    }

    types! {
        Some None Ok Err Option Result Outcome Vec Box String FnOnce From Into Send Sink ItemSink Context
        RoomMessages RoomAlarms RoomTimers RoomRefusalHandlers
        address caller handler input map me method node output request scheduler sender server setter tag value value0 values
    }

    fn size() -> u8 {
        3
    }

    pub(super) struct Desk;

    #[beamline::service(name = "desk")]
    impl Desk {
        const LIMIT: usize = 2;

        #[limit(running = Self::LIMIT, queued = Self::LIMIT)]
        pub async fn outcome(&self, a: Sink, b: ItemSink, c: Context, #[default(size())] size: u8) -> Outcome {
            Outcome(a.0 + b.0 + c.0 + size)
        }

        pub async fn result(&self) -> Result {
            Result(1)
        }
    }

    #[beamline::service(name = "desk")]
    trait RemoteDesk {
        async fn outcome(&self, a: Sink, b: ItemSink, c: Context) -> Outcome;
    }

    #[derive(Default, Deserialize, Serialize)]
    pub(super) struct Room;

    #[beamline::entity(kind = "room", stored)]
    impl Room {
        pub async fn outcome(&self, #[default(size())] size: u8) -> Outcome {
            Outcome(size)
        }

        pub async fn all(&self, _a: RoomMessages, _b: RoomAlarms, _c: RoomTimers) -> core::result::Result<(), u8> {
            core::result::Result::Ok(())
        }

        #[alarm]
        async fn ring(&self, _a: RoomAlarms) {}

        #[on_refusal]
        async fn refused(&self, _a: RoomRefusalHandlers, _refusal: u8) {}
    }

    #[derive(Debug, PartialEq, beamline::typed::Request)]
    #[request(reply = u8, module = "tree")]
    pub(super) struct Tree {
        pub(super) r#type: std::vec::Vec<Self>,
    }

    #[derive(beamline::typed::Request)]
    #[request(reply = u8, module = "tree")]
    pub(super) struct r#move(pub(super) u8);

    #[derive(beamline::typed::Protocol)]
    pub(super) enum Requests {
        TAGS(Tree),
        r#move(r#move),
    }
}

#[tokio::test(start_paused = true)]
async fn types_can_have_any_name() -> beamline::Outcome {
    use shadowed::{Context, ItemSink, Outcome, Sink};

    let node = testing::node().await?;
    node.serve(shadowed::Desk.into()).await?;
    let desk = shadowed::DeskClient::new(&node);
    assert_eq!(desk.outcome(Sink(1), ItemSink(1), Context(1), 3).await?, Outcome(6));
    assert_eq!(desk.result().await?, shadowed::Result(1));
    assert_eq!(shadowed::RemoteDeskClient::new(&node).outcome(Sink(1), ItemSink(1), Context(1)).await?, Outcome(6));
    let rooms = node.host::<shadowed::Room>().store(Store::memory()).start().await?;
    assert_eq!(rooms.get("a").outcome(3).await?, Outcome(3));
    Ok(())
}

#[test]
fn requests_can_have_any_name() -> beamline::Outcome {
    let tree = shadowed::Tree { r#type: Vec::new() };
    assert_eq!(to_term(&tree)?, term!({:tree, %{type: []}}));
    let tree = shadowed::Tree { r#type: vec![tree] };
    assert_eq!(from_term::<shadowed::Tree>(&to_term(&tree)?)?, tree);
    // Earlier releases send this tag.
    let request = from_term(&term!({:r_move, 1}))?;
    assert!(matches!(request, shadowed::Requests::r#move(shadowed::r#move(1))));
    Ok(())
}
