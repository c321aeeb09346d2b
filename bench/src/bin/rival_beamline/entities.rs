//! Entities that echo an integer and have no state, and global names to compare their start with.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use beamline::entities::Entities;
use beamline::prelude::*;
use beamline_bench::asynchronous;
use beamline_bench::protocol::{Error, Limit, Report};

pub const KIND: &str = "bench_entity";
const CALLERS: usize = 64;

struct Echo;

impl GenServer for Echo {
    type Call = i64;
    type Reply = i64;
    type Cast = ();
    type Info = ();

    async fn call(&mut self, value: i64, _: Caller<i64>, _: &mut Process) -> Answer<i64> {
        value.into()
    }
}

/// Makes the node a host, and waits until its entities answer.
pub async fn host(node: &Node, join_timeout: Duration) -> Result<Entities<i64>, Error> {
    let builder = node.entities(KIND, async |_: u64, _| Echo).idle_timeout(Duration::MAX);
    let entities = builder.join_timeout(join_timeout).start().await?;
    entities.get(0).call_server::<i64>(0).await?;
    Ok(entities)
}

/// Calls `count` new entities, whose ids start at `first`.
pub async fn start(entities: Entities<i64>, first: u64, count: u64) -> Result<Report, Error> {
    let next = Arc::new(AtomicU64::new(first));
    let started = Instant::now();
    let caller = move || {
        let entities = entities.clone();
        let next = Arc::clone(&next);
        async move {
            loop {
                let id = next.fetch_add(1, Ordering::Relaxed);
                if id >= first + count {
                    return Ok::<_, Error>(());
                }
                entities.get(id).call_server::<i64>(42).await?;
            }
        }
    };
    // A list of latencies would count as the entities' memory.
    let callers: Vec<_> = (0..CALLERS).map(|_| tokio::spawn(caller())).collect();
    for caller in callers {
        caller.await??;
    }
    Ok(Report::Counted { count, elapsed: started.elapsed() })
}

/// Registers new processes under global names for a second, with as many callers as [`start`] has.
pub async fn register(node: Node, first: u64) -> Result<Report, Error> {
    let next = Arc::new(AtomicU64::new(first));
    let register = move || {
        let node = node.clone();
        let name = Term::from((atom("room"), next.fetch_add(1, Ordering::Relaxed)));
        async move { Ok(node.global().register(name, &node.spawn(crate::idle)).await?) }
    };
    let Report::Timed { count, elapsed, .. } =
        asynchronous::calls(CALLERS, Limit::Time(Duration::from_secs(1)), register).await?
    else {
        return Err("expected timed calls".into());
    };
    Ok(Report::Counted { count, elapsed })
}
