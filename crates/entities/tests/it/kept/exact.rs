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
    lossless::write(&(Some(None::<u8>), Some(Json::Null)), &mut saved)?;
    assert_eq!(from_bytes::<(Option<Option<u8>>, Option<Json>)>(&saved.into())?, (None, None));
    Ok(())
}
