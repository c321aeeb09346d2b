//! Unloading an entity is invisible.

use std::cell::Cell;

use beamline::prelude::*;
use beamline::stored::Json;
use beamline::{Context, Outcome};
use beamline_stored::internal::{Query, Question, backend};
use proptest::prelude::{ProptestConfig, any, proptest};
use serde::{Deserialize, Serialize};

use super::{Host, run};

thread_local! {
    static NEXT_CODE: Cell<u64> = const { Cell::new(0) };
    static LEGACY_MEMBERS: Cell<u32> = const { Cell::new(0) };
}

fn new_code() -> u64 {
    NEXT_CODE.replace(NEXT_CODE.get() + 1)
}

#[derive(Deserialize, Serialize)]
struct Team {
    code: u64,
    members: u32,
}

impl Default for Team {
    fn default() -> Team {
        Team { code: new_code(), members: 0 }
    }
}

#[derive(Debug, Deserialize, Serialize)]
struct Closed(u64);

#[beamline::entity(kind = "team", id = u8, stored)]
impl Team {
    pub async fn show(&self, cx: &Context<Self>) -> (u64, u32, bool) {
        (self.code, self.members, cx.exists())
    }

    pub async fn join(&mut self) {
        self.members += 1;
    }

    pub async fn refuse(&mut self) -> Result<(), Closed> {
        self.members += 1;
        Err(Closed(self.code))
    }

    pub async fn delete(&mut self, cx: &mut Context<Self>) {
        cx.delete();
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn replies_do_not_depend_on_reloads(steps in proptest::collection::vec((0..4, any::<bool>()), 1..8)) {
        run(async {
            let mut host = Host::<Team>::new().await?;
            let mut shown = None;
            let mut members = 0;
            for (request, reloads) in steps {
                let team = host.entities.get(1);
                match request {
                    0 => {
                        let (code, found, exists) = team.show().await?;
                        assert_eq!(code, *shown.get_or_insert(code));
                        assert_eq!((found, exists), (members, members > 0));
                    }
                    1 => {
                        team.join().await?;
                        members += 1;
                    }
                    2 => {
                        let code = team.refuse().await.expect_err("a refusal").refusal().expect("a refusal").0;
                        assert_eq!(code, *shown.get_or_insert(code));
                    }
                    _ => {
                        team.delete().await?;
                        let code = team.show().await?.0;
                        assert_ne!(shown.replace(code), Some(code));
                        members = 0;
                    }
                }
                if reloads {
                    host = host.deploy().await?;
                }
            }
            assert_eq!(host.store.list::<Team>(None).await?.len(), usize::from(members > 0));
            Ok(())
        });
    }
}

#[derive(Default, Deserialize, Serialize)]
struct Club {
    members: u32,
}

#[beamline::entity(kind = "club", id = u8, stored)]
impl Club {
    #[import]
    async fn import(&mut self) {
        self.members = LEGACY_MEMBERS.get();
    }

    pub async fn members(&self) -> u32 {
        self.members
    }

    pub async fn join(&mut self) {
        self.members += 1;
    }

    pub async fn refuse(&self) -> Result<(), Closed> {
        Err(Closed(0))
    }

    pub async fn invite(&self, cx: &mut Context<Self>, other: u8) {
        cx.send::<Club>(other).refuse(|club| club.declined());
    }

    #[on_refusal]
    async fn declined(&mut self, _refusal: Closed) {
        self.members += 1;
    }
}

/// The next release adds a field.
#[derive(Default, Deserialize, Serialize)]
struct LinkedClub {
    members: u32,
    #[serde(default = "new_code")]
    link: u64,
}

#[beamline::entity(kind = "club", id = u8, stored)]
impl LinkedClub {
    pub async fn link(&self) -> u64 {
        self.link
    }

    pub async fn join(&mut self) {
        self.members += 1;
    }
}

/// Another adds it in a migration.
#[derive(Default, Deserialize, Serialize)]
struct MigratedClub {
    members: u32,
    link: u64,
}

fn add_link(_: u16, state: &mut Json) -> Outcome {
    state["link"] = new_code().into();
    Ok(())
}

#[beamline::entity(kind = "club", id = u8, stored, version = 2, migrate = add_link)]
impl MigratedClub {
    pub async fn link(&self) -> u64 {
        self.link
    }
}

/// Another adds a different field.
#[derive(Default, Deserialize, Serialize)]
struct StarredClub {
    members: u32,
    #[serde(default)]
    stars: u8,
}

#[beamline::entity(kind = "club", id = u8, stored)]
impl StarredClub {
    pub async fn star(&mut self) -> u8 {
        self.stars += 1;
        self.stars
    }
}

#[tokio::test(start_paused = true)]
async fn value_from_a_fields_default_or_a_migration_stays() -> Outcome {
    let host = Host::<Club>::new().await?;
    tokio::try_join!(host.entities.get(1).join(), host.entities.get(2).join())?;
    let host = host.deploy::<LinkedClub>().await?;
    let link = host.entities.get(1).link().await?;
    let host = host.deploy::<LinkedClub>().await?;
    assert_eq!(host.entities.get(1).link().await?, link);

    let host = host.deploy::<MigratedClub>().await?;
    let link = host.entities.get(2).link().await?;
    let host = host.deploy::<MigratedClub>().await?;
    assert_eq!(host.entities.get(2).link().await?, link);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn unknown_field_survives_next_to_a_changing_default() -> Outcome {
    let host = Host::<StarredClub>::new().await?;
    host.entities.get(1).star().await?;
    // Without a rollback in between, the next release would count as a rename.
    let host = host.deploy::<Club>().await?;
    host.entities.get(1).members().await?;
    let host = host.deploy::<LinkedClub>().await?;
    host.entities.get(1).join().await?;
    let host = host.deploy::<StarredClub>().await?;
    assert_eq!(host.entities.get(1).star().await?, 2);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn reading_a_constant_default_writes_nothing() -> Outcome {
    let host = Host::<Club>::new().await?;
    assert_eq!(host.entities.get(1).members().await?, 0);
    let question = Question { kind: "club", query: Query::State { id: "1".into() } };
    assert_eq!(backend(&host.store).read(&[question]).await?, [serde_json::json!([])]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn entity_that_has_refused_a_message_is_still_imported() -> Outcome {
    let host = Host::<Club>::new().await?;
    host.entities.get(1).invite(2).await?;
    test_support::until_async("the refusal returns", async || {
        host.entities.get(1).members().await.is_ok_and(|count| count == 1)
    })
    .await;
    LEGACY_MEMBERS.set(7);
    let host = host.deploy::<Club>().await?;
    assert_eq!(host.entities.get(2).members().await?, 7);
    Ok(())
}
