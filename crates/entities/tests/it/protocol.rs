//! A hand-written router, which pins the bytes of the frames and sends what a later release might.

use beamline::entities::EntitiesBuilder;
use beamline::prelude::*;
use beamline::term::Binary;
use tokio::sync::oneshot;

use crate::common::{Cluster, Command, Event, KIND, List, SECOND, call};

/// `Get` for the entity `a`, without a trace.
const BODY: &[u8] = b"\0\x01a\0\0w\x03Get";
const NUMBER: &[u8] = &5_u64.to_be_bytes();

/// Sends one frame in a new session. Returns the host's announcement, and the kind and payload of its answer.
async fn exchange(node: &Node, kind: u8, payload: &[u8]) -> (Term, u8, Vec<u8>) {
    exchange_at_level(1, node, kind, payload).await
}

async fn exchange_at_level(level: u64, node: &Node, kind: u8, payload: &[u8]) -> (Term, u8, Vec<u8>) {
    let members = node.pg("beamline_entities").unwrap().members(&Term::atom(KIND));
    let host = members.iter().next().unwrap().clone();
    let frame = [&(payload.len() as u32).to_be_bytes()[..], &[kind], &[0; 8], payload].concat();
    let (done, result) = oneshot::channel();
    node.spawn(move |mut me| async move {
        me.send(&host, &(atom("beamline_open"), level, me.pid())).await.unwrap();
        let (_, _, session, token): (Atom, u64, Pid, u64) = me.receive().await.unwrap().decode().unwrap();
        let (_, first): (u64, Binary) = me.receive().await.unwrap().decode().unwrap();
        me.send(&session, &(token, Binary::from(frame))).await.unwrap();
        let (_, answer): (u64, Binary) = me.receive_within(SECOND).await.unwrap().decode().unwrap();
        done.send((Term::decode(&first[13..].to_vec().into()).unwrap(), answer[4], answer[13..].to_vec())).unwrap();
    });
    result.await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn host_answers_known_and_unknown_frames() {
    let mut cluster = Cluster::new();
    let lists = cluster.add_with(1, |builder| builder.shards(1)).await;
    call(&lists, "a", Command::Get).await.unwrap();
    let Event::Starting { token, .. } = cluster.journal.of("a")[0] else { panic!("the entity has not started") };
    let table: [(u8, &[u8], u8, &[u8]); 5] = [
        (9, b"\x02\0", 5, b"j"),
        // An unknown header is ignored if it is optional, and rejects the request if it is mandatory.
        (9, b"\x02\x01\x7f\0\x01x", 5, b"j"),
        (9, b"\x02\x01\x80\0\x01x", 10, b"\x03\0"),
        // An unknown mode, and a deadline that has passed.
        (9, b"\x04\0", 10, b"\x03\0"),
        (9, b"\x02\x01\x01\0\x04\0\0\0\0", 10, b"\x06\0"),
    ];
    for (kind, headers, expected_kind, expected) in table {
        let (_, kind, answer) =
            exchange(&cluster.nodes[&1], kind, &[NUMBER, &token.to_be_bytes(), headers, BODY].concat()).await;
        assert_eq!(kind, expected_kind, "{headers:?}: {}", answer.escape_ascii());
        assert!(answer.starts_with(&[NUMBER, expected].concat()), "{headers:?}: {answer:?}");
    }
    let (_, kind, answer) = exchange(&cluster.nodes[&1], 99, &[NUMBER, BODY].concat()).await;
    assert_eq!((kind, answer), (11, [&[99], NUMBER].concat()));
}

#[tokio::test(start_paused = true)]
async fn host_announces_its_level_and_turns_an_outdated_router_away() {
    let mut cluster = Cluster::new();
    let lists = cluster.add_with(1, |builder| builder.shards(1)).await;
    call(&lists, "a", Command::Get).await.unwrap();
    let Event::Starting { token, .. } = cluster.journal.of("a")[0] else { panic!("the entity has not started") };
    let head = [NUMBER, &token.to_be_bytes()].concat();
    let request = [&head, &b"\x02\0"[..], BODY].concat();
    for level in [1, 2, 99] {
        let (announcement, kind, _) = exchange_at_level(level, &cluster.nodes[&1], 9, &request).await;
        assert_eq!(kind, 5, "level {level}");
        let announced = |key| announcement.as_map().unwrap().get_atom(key).map(Term::to_string);
        assert_eq!(announced("level").as_deref(), Some("2"));
        assert!(announced("capabilities").unwrap().contains("hints"), "a host of 0.1.7 turns this one away");
    }
    // After the first come the call, the cast and the request for states of 0.1.6.
    let old_call = [&head, BODY].concat();
    let old_fetch = [&head, &[0; 8][..]].concat();
    for (level, kind, payload) in [(0, 9, &request), (1, 2, &old_call), (1, 3, &old_call), (1, 4, &old_fetch)] {
        let (_, answer_kind, answer) = exchange_at_level(level, &cluster.nodes[&1], kind, payload).await;
        let text = answer.escape_ascii().to_string();
        assert_eq!(answer_kind, 10, "{kind}: {text}");
        assert!(answer.starts_with(&[NUMBER, b"\x03\0"].concat()), "{kind}: {text}");
        assert!(text.contains("runs a release of Beamline before 0.1.7"), "{kind}: {text}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_hosts_with_the_same_requirement_share_a_kind() {
    use beamline_entities::internal::{Placement, Storage};
    let require = |builder: EntitiesBuilder<List>, identity: &str| {
        let placement = Placement::default();
        builder.with_storage(Storage {
            identity: identity.to_owned(),
            fencer: None,
            placement,
            method_request: |_| None,
        })
    };
    let mut cluster = Cluster::new();
    let lists = cluster.add_with(1, |builder| require(builder, "one store")).await;
    crate::common::fill(&lists).await;
    let (announcement, ..) = exchange(&cluster.nodes[&1], 8, b"").await;
    let layout = announcement.as_map().unwrap().get_atom("layout").unwrap().to_string();
    assert!(layout.contains(&format!("shards: {}", crate::common::SHARDS)), "{layout}");
    cluster.add_with(2, |builder| require(builder, "one store")).await;
    cluster.add_with(3, |builder| require(builder, "another")).await;
    let plain = cluster.add(4).await;
    tokio::time::sleep(10 * SECOND).await;
    crate::common::settled(&plain, &[1, 2]).await;
    crate::common::assert_filled(&plain).await;
}

#[tokio::test(start_paused = true)]
async fn forwarded_call_has_the_deadline_of_its_caller() {
    let mut cluster = Cluster::new();
    let lists = cluster.add(1).await;
    let service = cluster.add_node(2).await.service(KIND);
    let error = service.call::<Term>("call", ("a", Command::Push(1))).timeout(SECOND).await.unwrap_err();
    assert!(error.to_string().contains(":unavailable"), "{error}");
    call(&lists, "a", Command::Get).await.unwrap();
    let late = service.call::<Term>("call", ("a", Command::Push(2))).timeout(SECOND);
    tokio::join!(biased; call(&lists, "a", Command::Sleep(3000)), late).1.unwrap_err();
    assert_eq!(call(&lists, "a", Command::Get).await.unwrap(), [0; 0]);
    for id in [Term::atom("nil"), Term::list(["1".into(), "23".into()])] {
        let error = service.call::<Term>("call", (id, Command::Get)).await.unwrap_err();
        assert!(error.to_string().contains(":invalid_request"), "{error}");
    }
}
