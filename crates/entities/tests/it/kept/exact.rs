//! Values that an ordinary term cannot hold, or cannot tell from `None`.

use beamline::methods::Json;
use beamline::term::serde::{from_bytes, from_term};
use beamline_term::internal::lossless;

use super::*;

#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
enum Verdict {
    Undefined,
    Nil,
}

/// Serde buffers its fields.
#[derive(Debug, Deserialize, Serialize)]
#[serde(tag = "type")]
enum Reading {
    Gap { width: f64, cause: Option<Option<u8>>, verdict: Option<Verdict> },
}

#[derive(Debug, Default, Deserialize, Serialize)]
struct Survey {
    lowest: f64,
    ratios: Vec<f32>,
    lookups: Vec<Option<Option<u8>>>,
    document: Option<Json>,
    verdict: Option<Verdict>,
    reading: Option<Reading>,
}

#[beamline::entity(kind = "survey")]
impl Survey {
    pub async fn fill(&mut self) {
        self.lowest = f64::INFINITY;
        self.ratios = vec![0.5, f32::NAN, f32::NEG_INFINITY];
        self.lookups = vec![None, Some(None), Some(Some(1))];
        self.document = Some(Json::Null);
        self.verdict = Some(Verdict::Undefined);
        self.reading =
            Some(Reading::Gap { width: f64::NEG_INFINITY, cause: Some(None), verdict: Some(Verdict::Undefined) });
    }

    pub async fn judge(&mut self) {
        self.verdict = Some(Verdict::Nil);
    }

    pub async fn show(&self) -> String {
        format!("{self:?}")
    }
}

#[derive(Debug, Default, Deserialize, Serialize)]
struct SurveyV2 {
    minimum: f64,
    ratios: Vec<f32>,
    lookups: Vec<Option<Option<u8>>>,
    document: Option<Json>,
    verdict: Option<Verdict>,
    reading: Option<Reading>,
}

fn rename(_: u16, state: &mut Json) -> Outcome {
    assert_eq!(state["lookups"].to_string(), "[null,null,1]");
    assert_eq!(state["verdict"], "undefined");
    state["minimum"] = state["lowest"].take();
    Ok(())
}

#[beamline::entity(kind = "survey", version = 2, migrate = rename)]
impl SurveyV2 {
    pub async fn show(&self) -> String {
        format!("{self:?}")
    }
}

#[tokio::test(start_paused = true)]
async fn infinite_floats_and_nested_options_rest_move_and_migrate() -> Outcome {
    let metrics = Metrics::new();
    let mut cluster = Cluster::new();
    let survey = cluster.add_node(0).await.entity_set::<SurveyClient>()?.get("1");
    cluster.add_node(1).await.host::<Survey>().shards(SHARDS).start().await?;
    survey.fill().await?;
    let expected = survey.show().await?;
    sleep(10 * MINUTE).await;
    assert_eq!(survey.show().await?, expected);
    cluster.add_node(2).await.host::<Survey>().shards(SHARDS).start().await?;
    sleep(10 * SECOND).await;
    cluster.drain(1).await;
    assert_eq!(survey.show().await?, expected);
    cluster.add_node(3).await.host::<SurveyV2>().shards(SHARDS).start().await?;
    sleep(10 * SECOND).await;
    cluster.drain(2).await;
    assert_eq!(survey.show().await?, expected.replace("Survey { lowest", "SurveyV2 { minimum"));
    metrics.assert_no_loss();
    Ok(())
}

#[derive(Debug, Default, Deserialize, Serialize)]
struct Profile {
    nickname: Option<Option<String>>,
    patch: Option<Option<Json>>,
    best: f64,
    age: u8,
}

#[beamline::entity(kind = "profile")]
impl Profile {
    pub async fn fill(&mut self, best: Option<f64>) {
        *self = Profile { nickname: Some(None), patch: Some(Some(Json::Null)), best: best.unwrap_or(f64::NAN), age: 7 };
    }

    pub async fn show(&self) -> String {
        format!("{self:?}")
    }
}

#[derive(Debug, Default, Deserialize, Serialize)]
struct ProfileV2 {
    alias: Option<Option<String>>,
    change: Option<Option<Json>>,
    added: Option<Option<u8>>,
    best: f64,
    ages: std::collections::BTreeMap<u8, Age>,
}

#[derive(Debug, Deserialize, Serialize)]
enum Age {
    Years(u8),
}

/// Only the type knows that the new map has a number as its key, and a variant as its value.
fn rearrange(_: u16, state: &mut Json) -> Outcome {
    state["alias"] = state["nickname"].take();
    state["change"] = state["patch"].take();
    state["added"] = Json::Null;
    state["ages"]["1"]["Years"] = state["age"].take();
    Ok(())
}

#[beamline::entity(kind = "profile", version = 2, migrate = rearrange)]
impl ProfileV2 {
    pub async fn show(&self) -> String {
        format!("{self:?}")
    }
}

async fn migrated_profile(best: Option<f64>) -> beamline::Result<String> {
    let mut cluster = Cluster::new();
    let profile = cluster.add_node(0).await.entity_set::<ProfileClient>()?.get("1");
    cluster.add_node(1).await.host::<Profile>().shards(SHARDS).start().await?;
    profile.fill(best).await?;
    cluster.add_node(2).await.host::<ProfileV2>().shards(SHARDS).start().await?;
    sleep(10 * SECOND).await;
    cluster.drain(1).await;
    Ok(profile.show().await?)
}

#[tokio::test(start_paused = true)]
async fn nested_options_stay_exact_if_a_migration_moves_them() -> Outcome {
    assert_eq!(
        migrated_profile(Some(0.5)).await?,
        "ProfileV2 { alias: Some(None), change: Some(Some(Null)), added: None, best: 0.5, ages: {1: Years(7)} }"
    );
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn nan_survives_a_migration_that_makes_a_variant() -> Outcome {
    let profile = migrated_profile(None).await?;
    assert!(profile.ends_with("best: NaN, ages: {1: Years(7)} }"), "{profile}");
    Ok(())
}

/// Its field is written with two levels of `Option`, and read with one.
#[derive(Debug, Default, Deserialize, Serialize)]
struct Draft {
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "some")]
    title: Option<Option<String>>,
}

fn some<'de, T: Deserialize<'de>, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

#[beamline::entity(kind = "draft")]
impl Draft {
    pub async fn clear_title(&mut self) {
        self.title = Some(None);
    }

    pub async fn show(&self) -> String {
        format!("{self:?}")
    }
}

#[tokio::test(start_paused = true)]
async fn field_that_adds_its_own_some_moves() -> Outcome {
    let mut cluster = Cluster::new();
    let draft = cluster.add_node(0).await.entity_set::<DraftClient>()?.get("1");
    cluster.add_node(1).await.host::<Draft>().shards(SHARDS).start().await?;
    draft.clear_title().await?;
    cluster.add_node(2).await.host::<Draft>().shards(SHARDS).start().await?;
    sleep(10 * SECOND).await;
    cluster.drain(1).await;
    assert_eq!(draft.show().await?, "Draft { title: Some(None) }");
    Ok(())
}

#[derive(Debug, Default, Deserialize, Serialize)]
struct FlatProfile {
    nickname: Option<String>,
    age: u8,
    address: Option<std::net::SocketAddr>,
}

fn flatten(_: u16, state: &mut Json) -> Outcome {
    if let Some(nickname) = state["nickname"].as_str() {
        state["nickname"] = format!("@{nickname}").into();
    }
    state["address"] = "127.0.0.1:80".into();
    Ok(())
}

#[beamline::entity(kind = "profile", version = 2, migrate = flatten)]
impl FlatProfile {
    pub async fn show(&self) -> String {
        format!("{self:?}")
    }
}

#[tokio::test(start_paused = true)]
async fn migration_can_remove_a_level_of_option() -> Outcome {
    let mut cluster = Cluster::new();
    let profile = cluster.add_node(0).await.entity_set::<ProfileClient>()?.get("1");
    cluster.add_node(1).await.host::<Profile>().shards(SHARDS).start().await?;
    profile.fill(Some(0.5)).await?;
    cluster.add_node(2).await.host::<FlatProfile>().shards(SHARDS).start().await?;
    sleep(10 * SECOND).await;
    cluster.drain(1).await;
    assert_eq!(profile.show().await?, "FlatProfile { nickname: None, age: 7, address: Some(127.0.0.1:80) }");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn option_with_three_levels_rests() -> Outcome {
    let mut cluster = Cluster::new();
    let profile = cluster.add_node(1).await.host::<Profile>().shards(SHARDS).start().await?.get("1");
    profile.fill(None).await?;
    let expected = profile.show().await?;
    sleep(10 * MINUTE).await;
    assert_eq!(profile.show().await?, expected);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn variant_that_is_named_like_none_is_not_the_default() -> Outcome {
    let mut cluster = Cluster::new();
    let survey = cluster.add_node(1).await.host::<Survey>().shards(SHARDS).start().await?.get("1");
    survey.judge().await?;
    sleep(10 * MINUTE).await;
    assert!(survey.show().await?.contains("Some(Nil)"));
    Ok(())
}

#[test]
fn message_cannot_use_their_forms() {
    assert!(from_term::<f64>(&Term::atom("$nan")).is_err());
    let marked_nil = b"\x83v\0\x03nil".as_slice().into();
    assert_eq!(from_bytes::<Option<Option<u8>>>(&marked_nil), Ok(None));
}

#[test]
fn host_without_those_forms_reads_none() -> Outcome {
    let mut saved = vec![131];
    lossless::write(&(Some(Some(None::<u8>)), Some(Json::Null)), &mut saved)?;
    assert_eq!(from_bytes::<(Option<Option<u8>>, Option<Json>)>(&saved.into())?, (None, None));
    Ok(())
}
