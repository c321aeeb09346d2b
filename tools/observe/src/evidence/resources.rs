//! A node's real limits: the memory and CPU of its container, its open files, and the VM's tables.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_scripts::{PacedScript, erlang};
use beamline_term::Term;
use serde::{Deserialize, Serialize};

use super::{Activity, Source};
use crate::client::{DEFAULT_TIMEOUT, optional};
use crate::error::QueryError;
use crate::sampler::lock;
use crate::terms::{Props, text};

/// The least time between two readings.
const INTERVAL: Duration = Duration::from_millis(1900);

/// Version 1 of cgroups reports nearly 2^63 for no limit.
const NO_LIMIT: u64 = 1 << 60;

/// One reading. Whatever the node or its system cannot report is `None`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Resources {
    pub(crate) at: Duration,
    /// The name and version of the release.
    pub(crate) release: Option<(String, String)>,
    pub(crate) resident: Option<u64>,
    /// The memory of the group that is closest to its limit, without the page cache.
    pub(crate) container: Option<Usage>,
    /// The smallest CPU limit.
    pub(crate) cpu: Option<CpuLimit>,
    pub(crate) files: Option<Usage>,
    /// Whether the node has no free descriptor. It then cannot read any of the above.
    pub(crate) is_out_of_files: bool,
    pub(crate) processes: Option<Usage>,
    pub(crate) ports: Option<Usage>,
    pub(crate) atoms: Option<Usage>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Usage {
    pub(crate) used: u64,
    pub(crate) limit: u64,
}

impl Usage {
    pub(crate) fn share(self) -> f64 {
        self.used as f64 / self.limit.max(1) as f64
    }
}

/// A container's CPU limit. The times count from its start.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct CpuLimit {
    pub(crate) cores: f64,
    /// The length of the periods in which it reached the limit.
    pub(crate) throttled_periods: Duration,
    /// The time for which it was stopped, summed over the cores.
    pub(crate) throttled: Duration,
}

/// The number of open files, or `emfile`, and the system's files by path.
type SystemReply = (Term, Vec<(String, Term)>);

#[derive(Default)]
pub(super) struct ResourceReader {
    latest: Mutex<Option<Arc<Resources>>>,
    turn: tokio::sync::Mutex<Turn>,
}

#[derive(Default)]
struct Turn {
    script: Option<PacedScript>,
    due: Duration,
}

impl ResourceReader {
    pub(super) fn latest(&self) -> Option<Arc<Resources>> {
        lock(&self.latest).clone()
    }
}

/// Reads a node's resources, or returns the last reading if the next is not due yet.
pub(crate) async fn read(source: &Source) -> Result<Arc<Resources>, QueryError> {
    let mut turn = source.resources.turn.lock().await;
    let previous = source.resources.latest();
    let at = source.now();
    if let Some(previous) = previous.as_ref().filter(|_| at < turn.due) {
        return Ok(Arc::clone(previous));
    }
    let mut resources = if source.is_rust() {
        // An older node lacks this item.
        let reply = optional(source.client().for_counters().system_info("beamline_resources").await)?;
        let system = reply.and_then(|reply| beamline_term::serde::from_term(&reply).ok());
        turn.due = at + INTERVAL;
        system.map(|system| Resources::parse(system, &Props::default())).unwrap_or_default()
    } else {
        let script = turn.script.get_or_insert_with(|| PacedScript::new(erlang::resources));
        let reply =
            source.run((script, "the query of its limits"), Activity::Resources, Vec::new(), 3 * DEFAULT_TIMEOUT);
        let ((system, counts), cost): ((SystemReply, Term), _) = reply.await?;
        turn.due = at + INTERVAL.max(source.period(Activity::Resources, cost));
        Resources::parse(system, &Props::parse(&counts).unwrap_or_default())
    };
    resources.at = source.now();
    resources.release = match previous {
        Some(previous) => previous.release.clone(),
        None => release(source).await,
    };
    let resources = Arc::new(resources);
    *lock(&source.resources.latest) = Some(Arc::clone(&resources));
    Ok(resources)
}

async fn release(source: &Source) -> Option<(String, String)> {
    let id = source.client().for_counters().call("init", "script_id", ()).await.ok()?;
    let [name, version] = id.as_tuple()? else { return None };
    // That is the boot script of a plain `erl`, `iex` or `mix`.
    Some((text(name), text(version))).filter(|(name, _)| !name.starts_with("Erlang/OTP"))
}

impl Resources {
    fn parse((descriptors, files): SystemReply, counts: &Props) -> Resources {
        let files = Files(files.iter().filter_map(|(path, text)| Some((path.as_str(), text.as_str()?))).collect());
        let usage = |used, limit| Some(Usage { used: counts.number(used)?, limit: counts.number(limit)? });
        let max_files = counts.number("max_fds").or_else(|| files.field("/proc/self/limits", "Max open files"));
        let is_out_of_files = descriptors.is_atom("emfile");
        let open = if is_out_of_files { max_files } else { descriptors.as_u64() };
        Resources {
            resident: files.field("/proc/self/status", "VmRSS:").map(|kib| kib.saturating_mul(1024)),
            container: files.folders().filter_map(|it| files.memory(it)).max_by(|a, b| a.share().total_cmp(&b.share())),
            cpu: files.folders().filter_map(|it| files.cpu(it)).min_by(|a, b| a.cores.total_cmp(&b.cores)),
            files: open.zip(max_files).map(|(used, limit)| Usage { used, limit }),
            is_out_of_files,
            processes: usage("process_count", "process_limit"),
            ports: usage("port_count", "port_limit"),
            atoms: usage("atom_count", "atom_limit"),
            ..Resources::default()
        }
    }
}

/// The texts of files in `/proc` and `/sys/fs/cgroup`, by path.
struct Files<'a>(BTreeMap<&'a str, &'a str>);

impl Files<'_> {
    fn folders(&self) -> impl Iterator<Item = &str> {
        self.0.keys().filter_map(|path| path.strip_suffix("memory.stat").or(path.strip_suffix("cpu.stat")))
    }

    /// Returns the number after `name` at the start of a line.
    fn field(&self, path: &str, name: &str) -> Option<u64> {
        let is_whole = |rest: &&str| name.is_empty() || rest.starts_with(char::is_whitespace);
        let rest = self.0.get(path)?.lines().filter_map(|line| line.strip_prefix(name)).find(is_whole)?;
        rest.split_whitespace().next()?.parse().ok()
    }

    fn memory(&self, folder: &str) -> Option<Usage> {
        let field = |file, name: &str| self.field(&format!("{folder}{file}"), name);
        let (limit, used, prefix) = match field("memory.max", "") {
            Some(limit) => (limit, field("memory.current", "")?, ""),
            None => (field("memory.limit_in_bytes", "")?, field("memory.usage_in_bytes", "")?, "total_"),
        };
        let cache = |name| field("memory.stat", &format!("{prefix}{name}")).unwrap_or_default();
        // The kernel also frees its own caches of files before it kills a process.
        // Version 1 does not tell those from the rest of the kernel's memory.
        let kernel = field("memory.kmem.usage_in_bytes", "").unwrap_or_else(|| cache("slab_reclaimable"));
        let caches = [cache("inactive_file"), cache("active_file"), kernel];
        (limit < NO_LIMIT).then(|| Usage { used: caches.into_iter().fold(used, u64::saturating_sub), limit })
    }

    fn cpu(&self, folder: &str) -> Option<CpuLimit> {
        let field = |file, name| self.field(&format!("{folder}{file}"), name);
        let (quota, period, throttled) = match self.0.get(format!("{folder}cpu.max").as_str()) {
            Some(line) => {
                let (quota, period) = line.trim().split_once(' ')?;
                (quota.parse().ok()?, period.parse().ok()?, field("cpu.stat", "throttled_usec")?)
            }
            None => (
                field("cpu.cfs_quota_us", "")?,
                field("cpu.cfs_period_us", "")?,
                field("cpu.stat", "throttled_time")? / 1000,
            ),
        };
        Some(CpuLimit {
            cores: quota as f64 / period.max(1) as f64,
            throttled_periods: Duration::from_micros(field("cpu.stat", "nr_throttled")?.saturating_mul(period)),
            throttled: Duration::from_micros(throttled),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(descriptors: Term, files: &[(&str, &str)]) -> Resources {
        let files = files.iter().map(|(path, text)| ((*path).to_owned(), Term::from(*text)));
        Resources::parse((descriptors, files.collect()), &Props::default())
    }

    #[test]
    fn takes_the_closest_limit_of_cgroup_v2_without_the_cache() {
        let resources = parse(
            12.into(),
            &[
                ("/proc/self/status", "Name:\tbeam.smp\nVmRSS:\t    5120 kB\n"),
                ("/proc/self/limits", "Max processes  100  100  processes\nMax open files  1024  4096  files\n"),
                ("/c/pod/app/memory.max", "max\n"),
                ("/c/pod/app/memory.current", "900\n"),
                ("/c/pod/app/memory.stat", "anon 600\n"),
                ("/c/pod/app/cpu.max", "50000 100000\n"),
                ("/c/pod/app/cpu.stat", "nr_periods 90\nnr_throttled 30\nthrottled_usec 2000000\n"),
                ("/c/pod/memory.max", "1000\n"),
                ("/c/pod/memory.current", "950\n"),
                ("/c/pod/memory.stat", "anon 600\ninactive_file 200\nactive_file 100\n"),
                ("/c/pod/cpu.max", "max 100000\n"),
                ("/c/pod/cpu.stat", "nr_periods 0\nnr_throttled 0\nthrottled_usec 0\n"),
                ("/c/memory.max", "9000\n"),
                ("/c/memory.current", "1000\n"),
                ("/c/memory.stat", "anon 1000\n"),
            ],
        );
        assert_eq!(resources.resident, Some(5120 << 10));
        assert_eq!(resources.files, Some(Usage { used: 12, limit: 1024 }));
        assert_eq!(resources.container, Some(Usage { used: 650, limit: 1000 }));
        let [throttled_periods, throttled] = [3, 2].map(Duration::from_secs);
        assert_eq!(resources.cpu, Some(CpuLimit { cores: 0.5, throttled_periods, throttled }));
    }

    #[test]
    fn knows_how_cgroup_v1_says_unlimited() {
        let with = |memory, quota| {
            parse(
                Term::atom("unknown"),
                &[
                    ("/m/memory.limit_in_bytes", memory),
                    ("/m/memory.usage_in_bytes", "900\n"),
                    ("/m/memory.stat", "inactive_file 1\ntotal_inactive_file 200\ntotal_active_file 100\n"),
                    ("/c/cpu.cfs_quota_us", quota),
                    ("/c/cpu.cfs_period_us", "100000\n"),
                    ("/c/cpu.stat", "nr_periods 9\nnr_throttled 0\nthrottled_time 5000\n"),
                ],
            )
        };
        let limited = with("1000\n", "200000\n");
        assert_eq!(limited.container, Some(Usage { used: 600, limit: 1000 }));
        assert_eq!(limited.cpu.map(|cpu| cpu.cores), Some(2.0));
        let unlimited = with("9223372036854771712\n", "-1\n");
        assert_eq!((unlimited.container, unlimited.cpu, unlimited.files), (None, None, None));
    }
}
