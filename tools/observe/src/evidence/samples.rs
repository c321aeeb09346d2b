//! How busy a node's schedulers are, and samples of the stacks that keep them busy.

use std::time::Duration;

use beamline_scripts::{PacedScript, erlang};
use beamline_term::{Pid, Term, atom};
use serde::{Deserialize, Serialize};

use super::names::{Frame, Process, to_terms};
use super::{Activity, Source};
use crate::client::optional;
use crate::error::QueryError;
use crate::terms::function;
use crate::utilisation::{total_times, utilisation};

const TIMEOUT: Duration = Duration::from_secs(30);

/// The number of samples in one round. A process that merely has much to do is found waiting in one of them.
const SAMPLES: u64 = 5;

/// On a node with more processes, a round has one sample of all of them.
const MAX_PROCESSES_FOR_SEVERAL: u64 = 10_000;

/// The share of the time since the previous reading in which the schedulers were busy.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Load {
    pub(crate) at: Duration,
    pub(crate) normal: f32,
    /// The schedulers of native functions that compute for long.
    pub(crate) dirty: f32,
    /// Whether a long scan has added to it.
    pub(crate) is_disturbed: bool,
}

/// The busy processes at some moments.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Samples {
    pub(crate) at: Duration,
    pub(crate) moments: Vec<Vec<BusyProcess>>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BusyProcess {
    pub(crate) process: Process,
    /// The reductions that it gained right afterwards.
    pub(crate) weight: u64,
    /// Whether it was on a scheduler, instead of waiting for one.
    pub(crate) is_running: bool,
    pub(crate) current: String,
    /// The frames outside OTP and Elixir, innermost first.
    pub(crate) frames: Vec<Frame>,
}

/// A process's pid, initial call, status and weight; its own frames; and its innermost function.
type Reply = Vec<Vec<((Pid, Term, Term, u64), Vec<Term>, Vec<Term>)>>;

pub(crate) struct StackSampler {
    script: PacedScript,
    /// The busy and total times of the normal and of the dirty schedulers.
    times: Option<[(u64, u64); 2]>,
    /// The ids of the dirty CPU schedulers follow this one.
    schedulers: Option<u64>,
}

impl Default for StackSampler {
    fn default() -> StackSampler {
        StackSampler { script: PacedScript::new(erlang::stacks), times: None, schedulers: None }
    }
}

impl StackSampler {
    /// Returns the load since the last call. The node only counts while the sampler holds its flag.
    pub(crate) async fn load(&mut self, source: &Source) -> Result<Option<Load>, QueryError> {
        let client = source.client().for_counters();
        if self.schedulers.is_none() {
            self.schedulers = client.system_info("schedulers").await?.as_u64();
        }
        let normal = if source.is_rust() { u64::MAX } else { source.identity.schedulers };
        let first_dirty = self.schedulers.unwrap_or(normal).saturating_add(1);
        let reply = optional(client.call("erlang", "statistics", (atom("scheduler_wall_time"),)).await)?;
        let read = |list: Term| {
            let dirty = first_dirty..=first_dirty.saturating_add(normal - 1);
            Some([total_times(&list, 0..=normal)?, total_times(&list, dirty)?])
        };
        let before = std::mem::replace(&mut self.times, reply.and_then(read));
        let load = |([normal, dirty], [normal_now, dirty_now]): ([_; 2], [_; 2])| {
            Some(Load {
                at: source.now(),
                normal: utilisation(normal, normal_now)?,
                dirty: utilisation(dirty, dirty_now).filter(|_| !source.is_rust()).unwrap_or_default(),
                is_disturbed: source.scanner.is_in_long_scan(),
            })
        };
        Ok(before.zip(self.times).and_then(load))
    }

    /// Samples these processes, or else all of the node's `count`. Also returns the cost.
    pub(crate) async fn sample(
        &mut self,
        source: &Source,
        pids: Option<&[String]>,
        count: u64,
    ) -> Result<(Samples, Duration), QueryError> {
        let moments = if pids.is_none() && count > MAX_PROCESSES_FOR_SEVERAL { 1 } else { SAMPLES };
        let pids = pids.map_or(Term::atom("all"), |pids| Term::list(to_terms(source, pids)));
        let variables = vec![("Pids", pids), ("Count", moments.into())];
        let code = source.code().await;
        let script = (&mut self.script, "the sampling of stacks");
        let (reply, cost): (Reply, _) = source.run(script, Activity::Samples, variables, TIMEOUT).await?;
        let mut moments = Vec::new();
        for moment in reply {
            let convert = |((pid, kind, status, weight), frames, top): ((_, _, Term, _), Vec<_>, Vec<_>)| BusyProcess {
                process: Process::new(&kind, &pid, &Term::nil()),
                weight,
                is_running: status.is_atom("running"),
                current: top.first().and_then(function).unwrap_or_default(),
                frames: code.frames(&frames),
            };
            moments.push(moment.into_iter().map(convert).collect());
        }
        Ok((Samples { at: source.now(), moments }, cost))
    }
}
