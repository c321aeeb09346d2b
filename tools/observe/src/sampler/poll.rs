//! The task that polls one node, at a rate that depends on the viewers and on the node's speed.

use std::sync::Arc;
use std::time::Duration;

use beamline_node::NodeName;
use beamline_node::internal::HiddenMembers;
use tokio::time::{Instant, sleep};

use super::{Shared, lock};
use crate::client::NodeClient;
use crate::error::QueryError;
use crate::identity::{Identity, Kind};
use crate::metrics::{LastDiscovery, sample};
use crate::state::{OtherSide, Reading};
use crate::utilisation::Utilisation;

/// The polling interval while a viewer shows the node.
const ACTIVE_INTERVAL: Duration = Duration::from_secs(1);

/// The polling interval without viewers, which is still enough for the history.
const IDLE_INTERVAL: Duration = Duration::from_secs(5);

const SAMPLE_TIMEOUT: Duration = Duration::from_secs(3);

/// The pause after a sample is at least this multiple of its duration, so that polling takes at most a fifth of the
/// time.
const PAUSE_FACTOR: u32 = 4;

/// The fixed delay after a timeout. The node may only have been busy for a moment.
const TIMEOUT_RETRY_DELAY: Duration = Duration::from_secs(2);

const MAX_INTERVAL: Duration = Duration::from_secs(30);

/// A node's identity does not change, but its exports can.
const IDENTITY_TTL: Duration = Duration::from_secs(30);

/// Polls one node until the task is aborted.
pub(super) async fn poll_node(shared: Arc<Shared>, name: NodeName) {
    let mut poll_now = shared.poll_now.subscribe();
    let mut identity: Option<(Arc<Identity>, Instant)> = None;
    let mut utilisation = Utilisation::Off;
    let mut discovery = None;
    let mut hidden_members = HiddenMembers::default();
    loop {
        let start = Instant::now();
        let reading = read(&shared, &name, &mut identity, &mut discovery, &mut utilisation, &mut hidden_members).await;
        let cost = start.elapsed();
        let has_viewer = shared.has_viewer(&name);
        match &reading {
            Ok(Reading { identity, .. }) if has_viewer => utilisation.start(&shared.node, &name, identity),
            // A saturated node can be late, and its load then matters most.
            Err(QueryError::Late { .. }) if has_viewer => {}
            _ => utilisation = Utilisation::Off,
        }
        let timed_out = matches!(reading, Err(QueryError::Late { .. }));
        let effects = lock(&shared.state).record_poll(&name, reading, cost, Instant::now());
        shared.apply(effects);
        let pause = if has_viewer { ACTIVE_INTERVAL } else { IDLE_INTERVAL };
        let pause = if timed_out { TIMEOUT_RETRY_DELAY } else { pause.max(cost * PAUSE_FACTOR).min(MAX_INTERVAL) };
        tokio::select! {
            () = sleep(pause) => {}
            // After a failed connection attempt, wait for the full pause.
            _ = poll_now.changed(), if identity.is_some() => {}
        }
        poll_now.mark_unchanged();
    }
}

async fn read(
    shared: &Shared,
    name: &NodeName,
    cached: &mut Option<(Arc<Identity>, Instant)>,
    discovery: &mut Option<LastDiscovery>,
    utilisation: &mut Utilisation,
    hidden_members: &mut HiddenMembers,
) -> Result<Reading, QueryError> {
    let client = NodeClient::new(&shared.node, name).with_timeout(SAMPLE_TIMEOUT);
    let fresh = cached.take().filter(|(_, at)| at.elapsed() < IDENTITY_TTL);
    let read = async || Ok::<_, QueryError>((Arc::new(Identity::read(&client).await?), Instant::now()));
    let (mut identity, mut at) = match fresh {
        Some(fresh) => fresh,
        None => read().await?,
    };
    let sample = sample(&client.clone().for_counters(), identity.kind, utilisation, discovery).await;
    if matches!(sample, Ok((_, Some(creation))) if creation != u64::from(identity.creation)) {
        // The node restarted so quickly that no query failed.
        (identity, at) = read().await?;
    }
    // A timeout does not invalidate the identity.
    if matches!(sample, Ok(_) | Err(QueryError::Late { .. })) {
        *cached = Some((Arc::clone(&identity), at));
    }
    let (sample, _) = sample?;
    let members = hidden_members.select(&shared.node, name, &sample.hidden).await;
    let other_side = if members.is_empty() {
        OtherSide::None
    } else if identity.kind == Kind::Rust && client.system_info("beamline_visibility").await?.is_atom("rust-only") {
        OtherSide::Visible(members)
    } else {
        OtherSide::RustOnly(members)
    };
    Ok(Reading { identity, sample, utilisation: utilisation.latest(), other_side })
}
