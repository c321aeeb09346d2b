//! States that pass between releases.

use std::collections::{BTreeMap, HashMap};

use beamline::entities::EntityContext;
use beamline::methods::Json;
use beamline::term::{Binary, term};

use super::timers::{Fired, Game};
use super::*;

#[derive(Default, Deserialize, Serialize)]
struct CartV3 {
    cents: u64,
    currency: String,
}

fn upgrade(version: u16, state: &mut Json) -> Outcome {
    match (version, state["euros"].as_u64()) {
        (1, Some(13)) => return Err("unlucky".into()),
        (1, Some(14)) => panic!("a mistake"),
        (1, euros) => state["cents"] = (100 * euros.ok_or("no euros")?).into(),
        _ => state["currency"] = "EUR".into(),
    }
    Ok(())
}

#[beamline::entity(kind = "cart", id = u64, version = 3, migrate = upgrade)]
impl CartV3 {
    pub async fn total(&self) -> String {
        format!("{} {}", self.cents, self.currency)
    }
}

/// A host that takes any state, and knows neither versions nor timers. It reads and writes them as `hand_over` always has.
struct Plain(Term);

impl GenServer for Plain {
    type Call = ();
    type Reply = Term;
    type Cast = ();
    type Info = ();

    async fn call(&mut self, (): (), _: Caller<Term>, _: &mut Process) -> Answer<Term> {
        self.0.clone().into()
    }
}

async fn add_plain(
    cluster: &mut Cluster,
    number: u8,
    kind: &'static str,
    new: Term,
) -> beamline::entities::Entities<()> {
    let start = move |_: String, context: EntityContext| {
        std::future::ready(context.inherited().map(|state| Plain(state.unwrap_or_else(|| new.clone()))))
    };
    cluster
        .add_node(number)
        .await
        .entities(kind, start)
        .shards(SHARDS)
        .hand_over(|plain| plain.0)
        .start()
        .await
        .unwrap()
}

/// Moves this state of the entity "1" from a host that cannot be asked for a sample to the host that `start` creates.
async fn inherit<T>(cluster: &mut Cluster, kind: &'static str, state: Term, start: impl AsyncFnOnce(Node) -> T) -> T {
    add_plain(cluster, 1, kind, state).await.get("1").call_server::<Term>(()).await.unwrap();
    let host = start(cluster.add_node(2).await).await;
    cluster.drain(1).await;
    host
}

#[tokio::test(start_paused = true)]
async fn state_passes_each_migration_once() -> Outcome {
    let metrics = Metrics::new();
    let mut cluster = Cluster::new();
    add(&cluster.add_node(1).await.host::<Cart>().shards(SHARDS).start().await?, [1], 7).await;
    for number in [2, 3] {
        let carts = cluster.add_node(number).await.host::<CartV3>().shards(SHARDS).start().await?;
        sleep(10 * SECOND).await;
        cluster.drain(number - 1).await;
        assert_eq!(carts.get(1u64).total().await?, "700 EUR");
    }
    metrics.assert_no_loss();
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn unreadable_state_starts_afresh_as_a_loss() -> Outcome {
    for (state, cause) in
        [(term!(%{euros: 13}), "unlucky"), (term!(%{euros: 14}), "a mistake"), (term!(%{euros: "7"}), "no euros")]
    {
        let metrics = Metrics::new();
        let mut cluster = Cluster::new();
        let carts =
            inherit(&mut cluster, "cart", state, async |node| node.host::<CartV3>().shards(SHARDS).start().await)
                .await?;
        assert_eq!(carts.get(1u64).total().await?, "0 ");
        assert_eq!(metrics.losses(), ["unreadable 1"]);
        assert!(cluster.log().contains(cause));
    }
    let mut cluster = Cluster::new();
    let carts = inherit(&mut cluster, "cart", term!(%{euros: []}), async |node| {
        node.host::<Cart>().shards(SHARDS).start().await
    })
    .await?;
    assert_eq!(add(&carts, [1], 2).await, [2]);
    assert!(cluster.log().contains("cannot read its state: .euros"));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn state_of_a_higher_version_starts_afresh_as_a_loss() -> Outcome {
    let metrics = Metrics::new();
    let mut cluster = Cluster::new();
    cluster.add_node(1).await.host::<CartV3>().shards(SHARDS).start().await?.get(1u64).total().await?;
    let carts = cluster.add_node(2).await.host::<Cart>().shards(SHARDS).start().await?;
    sleep(10 * SECOND).await;
    cluster.drain(1).await;
    assert_eq!(add(&carts, [1], 2).await, [2]);
    assert_eq!(metrics.losses(), ["unreadable 1"]);
    assert!(cluster.log().contains("it has version 3, and this release has version 1"));
    Ok(())
}

#[derive(Default, Deserialize, Serialize)]
struct OtherCartV3(Vec<u64>);

#[beamline::entity(kind = "cart", id = u64, version = 3, migrate = upgrade)]
impl OtherCartV3 {
    pub async fn count(&self) -> usize {
        self.0.len()
    }
}

#[tokio::test(start_paused = true)]
async fn state_from_before_a_rollback_stops_no_later_rollout() -> Outcome {
    let mut cluster = Cluster::new();
    cluster.add_node(1).await.host::<CartV3>().shards(SHARDS).start().await?.get(1u64).total().await?;
    add_carts(&mut cluster, 2).await;
    sleep(10 * SECOND).await;
    cluster.drain(1).await;
    let carts = cluster.add_node(3).await.host::<OtherCartV3>().shards(SHARDS).start().await?;
    sleep(10 * SECOND).await;
    assert!(carts.is_ready());
    assert!(!cluster.log().contains("takes no shards"));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn host_without_versions_and_timers_exchanges_states() -> Outcome {
    let mut cluster = Cluster::new();
    let start = async |node: Node| node.host_with::<Game>(Fired::default()).shards(SHARDS).start().await;
    let games = inherit(&mut cluster, "game", term!(%{is_open: true}), start).await?;
    assert!(games.get("1").is_open().await?);
    games.get("1").remind(10, "seat".into()).await?;
    let plain = add_plain(&mut cluster, 3, "game", term!(:new)).await;
    cluster.drain(2).await;
    assert_eq!(plain.get("1").call_server::<Term>(()).await?, term!(%{is_open: true}));
    Ok(())
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
enum Shape {
    #[default]
    Dot,
    Circle(u8),
    Line(u8, u8),
    Square {
        side: u8,
    },
}

/// What JSON does not hold as it is.
#[derive(Debug, Default, PartialEq, Deserialize, Serialize)]
struct Awkward {
    large: Vec<u128>,
    letter: char,
    cells: BTreeMap<(u8, u8), Shape>,
    pair: (Shape, u8),
    bytes: Option<Binary>,
    results: Vec<Result<u8, String>>,
}

#[derive(Debug, Default, PartialEq, Deserialize, Serialize)]
struct Board {
    moved: Awkward,
    shapes: Vec<Shape>,
    scores: HashMap<u32, u8>,
}

fn rearrange(_: u16, state: &mut Json) -> Outcome {
    assert_eq!(state["shapes"].to_string(), r#"["Dot",{"Circle":1},{"Line":[2,3]},{"Square":{"side":4}}]"#);
    state["moved"] = state["old"].take();
    state["shapes"][2]["Line"][0] = 9.into();
    state["shapes"][3]["Square"]["side"] = 8.into();
    state["scores"]["2"] = 6.into();
    Ok(())
}

#[beamline::entity(kind = "board", version = 2, migrate = rearrange)]
impl Board {
    pub async fn show(&self) -> Term {
        beamline::term::serde::to_term(self).unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn migration_keeps_what_json_cannot_hold() -> Outcome {
    use beamline::term::serde::{from_term, to_term};

    let moved = Awkward {
        large: vec![u128::MAX, u128::MAX - 1],
        letter: 'é',
        cells: BTreeMap::from([((1, 2), Shape::Circle(3))]),
        pair: (Shape::Dot, 5),
        bytes: Some(vec![255, 0].into()),
        results: vec![Ok(1), Err("no".into())],
    };
    let shapes = vec![Shape::Dot, Shape::Circle(1), Shape::Line(2, 3), Shape::Square { side: 4 }];
    let old = [("old", to_term(&moved)?), ("shapes", to_term(&shapes)?), ("scores", term!(%{1 => 5}))];
    let old = Term::map(old.map(|(name, value)| (Term::atom(name), value)));
    let mut cluster = Cluster::new();
    let boards =
        inherit(&mut cluster, "board", old, async |node| node.host::<Board>().shards(SHARDS).start().await).await?;
    let shapes = vec![Shape::Dot, Shape::Circle(1), Shape::Line(9, 3), Shape::Square { side: 8 }];
    let expected = Board { moved, shapes, scores: HashMap::from([(1, 5), (2, 6)]) };
    assert_eq!(from_term::<Board>(&boards.get("1").show().await?)?, expected);
    Ok(())
}

#[derive(Default, Deserialize, Serialize)]
struct Drawing(HashMap<u32, Shape>);

fn number_circles(_: u16, state: &mut Json) -> Outcome {
    let radii = state.as_array().ok_or("no list")?.iter().enumerate();
    *state = radii.map(|(place, radius)| (place.to_string(), Json::from_iter([("Circle", radius.clone())]))).collect();
    Ok(())
}

#[beamline::entity(kind = "drawing", version = 2, migrate = number_circles)]
impl Drawing {
    pub async fn shape(&self, number: u32) -> Option<Shape> {
        self.0.get(&number).cloned()
    }
}

#[tokio::test(start_paused = true)]
async fn migration_can_write_variants_and_numbered_maps_as_json_has_them() -> Outcome {
    let mut cluster = Cluster::new();
    let drawings = inherit(&mut cluster, "drawing", term!([4, 5]), async |node| {
        node.host::<Drawing>().shards(SHARDS).start().await
    })
    .await?;
    assert_eq!(drawings.get("1").shape(1).await?, Some(Shape::Circle(5)));
    Ok(())
}
