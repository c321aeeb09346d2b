//! A hand-written client, which pins the bytes of level 1 and breaks its rules.

use beamline::prelude::*;
use beamline::term::{Binary, term};
use tokio::sync::oneshot;

use crate::common::{Cluster, SECOND, SERVICE};

/// `echo(7)` as call 5, without a deadline or a trace.
const CALL: &[u8] = b"\0\0\0\x13\x02\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\x83h\x02w\x04echok\0\x01\x07";
const RETURN: &[u8] = b"\0\0\0\x03\x09\0\0\0\0\0\0\0\x05\x83a\x07";
const UNKNOWN_FRAME: &[u8] = b"\0\0\0\x01\xff\0\0\0\0\0\0\0\0x";

/// Runs `script` in a process on the caller's node, and gives it the replica's pid.
pub(crate) async fn with_client<F>(cluster: &Cluster, script: impl FnOnce(Process, Pid) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let members = cluster.caller.pg("beamline_services").expect("the scope").members(&Term::atom(SERVICE));
    let replica = members.iter().next().expect("a replica").clone();
    let (done, is_done) = oneshot::channel();
    cluster.caller.spawn(|me| {
        let script = script(me, replica);
        async move {
            script.await;
            let _ = done.send(());
        }
    });
    is_done.await.expect("the script passes");
}

pub(crate) async fn open(me: &mut Process, replica: &Pid, level: u64) -> (u64, Pid, u64) {
    me.send(replica, &(atom("beamline_open"), level, me.pid())).await.expect("connected");
    let answer = me.receive_matching(|message| message.is_tagged("beamline_session", 4)).await.expect("an answer");
    let (_, level, session, token): (Atom, u64, Pid, u64) = answer.decode().expect("a session");
    (level, session, token)
}

#[tokio::test(start_paused = true)]
async fn session_needs_its_token_and_survives_only_valid_frames() {
    let cluster = Cluster::start().await;
    let _replica = cluster.add(1).await;
    with_client(&cluster, async |mut me, replica| {
        let (_, session, token) = open(&mut me, &replica, 1).await;
        me.receive().await.expect("the READY frame");
        let batch = |token: u64, frames: &[&[u8]]| (token, Binary::from(frames.concat()));

        me.send(&session, &batch(token + 1, &[CALL])).await.expect("connected");
        me.send(&session, &term!(:junk)).await.expect("connected");
        assert!(me.receive_within(SECOND).await.is_none());

        me.send(&session, &batch(token, &[UNKNOWN_FRAME, CALL])).await.expect("connected");
        let mut replies = Vec::new();
        while let Some(message) = me.receive_within(SECOND).await {
            replies.extend_from_slice(&message.decode::<(u64, Binary)>().expect("a batch").1);
        }
        assert_eq!(replies, RETURN);

        let monitor = me.monitor(&session);
        me.send(&session, &batch(token, &[&CALL[..20]])).await.expect("connected");
        assert_eq!(me.receive_down(&monitor).await.expect("the session exits").reason, term!(:normal));
    })
    .await;
    assert_eq!(cluster.client.call::<u8>("echo", 1).await.expect("other clients are not affected"), 1);
}

#[tokio::test(start_paused = true)]
async fn heavy_replica_limits_its_clients() {
    let cluster = Cluster::start().await;
    let _replica = cluster.add(1).await;
    with_client(&cluster, async |mut me, replica| {
        // The cluster's own client has one session.
        for _ in 1..10_000 {
            assert_eq!(open(&mut me, &replica, 1).await.0, 1);
            me.receive().await.expect("the READY frame");
        }
        assert_eq!(open(&mut me, &replica, 1).await.0, 0);
    })
    .await;
}
