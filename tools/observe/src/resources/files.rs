//! Parses what Linux reports about a node's memory and CPU, in `/proc` and in both versions of cgroups.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{CpuLimit, Resources};
use crate::room::{LimitKind, MemoryLimit};

/// Version 1 of cgroups reports nearly 2^63 for no limit.
const NO_LIMIT: u64 = 1 << 60;

/// Version 1 does not tell the kernel's caches from the rest of its memory. That rest, such as stacks and page tables, is taken to
/// be at most this much, and this part of what the group uses.
const KERNEL_BYTES: u64 = 3 << 20;
const KERNEL_PART: u64 = 128;

/// What the kernel holds for an open socket, apart from its buffers. Version 1 counts that together with the caches.
const DESCRIPTOR_BYTES: u64 = 4 << 10;

/// The inode and the directory entry of an open socket or file. Version 2 counts them in `slab_reclaimable`, although the
/// kernel cannot free them.
const INODE_BYTES: u64 = 1280;

/// The texts of files in `/proc` and `/sys/fs/cgroup`, by path.
pub(super) struct Files<'a> {
    texts: BTreeMap<&'a str, &'a str>,
    /// The number of the node's open descriptors.
    descriptors: u64,
}

impl<'a> Files<'a> {
    pub(super) fn new(files: impl IntoIterator<Item = (&'a str, &'a str)>, descriptors: u64) -> Files<'a> {
        Files { texts: files.into_iter().collect(), descriptors }
    }

    pub(super) fn text(&self, path: &str) -> Option<&'a str> {
        self.texts.get(path).copied()
    }

    /// Returns what the files say about memory and CPU.
    pub(super) fn resources(&self) -> Resources {
        let mut memory = self.group_limits("memory.current", "memory.max");
        memory.extend(self.group_limits("memory.usage_in_bytes", "memory.limit_in_bytes"));
        let machine = self.machine();
        memory.extend(machine);
        let swap = self.kibibytes("/proc/meminfo", "SwapFree:");
        Resources {
            resident: self.kibibytes("/proc/self/status", "VmRSS:"),
            memory,
            can_swap: swap.zip(machine).is_some_and(|(swap, machine)| swap > machine.free),
            cpu: self.folders("cpu.stat").filter_map(|it| self.cpu(it)).min_by(|a, b| a.cores.total_cmp(&b.cores)),
            ..Resources::default()
        }
    }

    /// Returns the folders that have a file of this name, each with its final slash.
    fn folders(&self, name: &str) -> impl Iterator<Item = &'a str> {
        self.texts.keys().filter_map(move |path| path.strip_suffix(name)).filter(|folder| folder.ends_with('/'))
    }

    /// Returns the number after `name` at the start of a line.
    pub(super) fn field(&self, path: &str, name: &str) -> Option<u64> {
        let is_whole = |rest: &&str| name.is_empty() || rest.starts_with(char::is_whitespace);
        let rest = self.texts.get(path)?.lines().filter_map(|line| line.strip_prefix(name)).find(is_whole)?;
        rest.split_whitespace().next()?.parse().ok()
    }

    fn kibibytes(&self, path: &str, name: &str) -> Option<u64> {
        Some(self.field(path, name)?.saturating_mul(1024))
    }

    fn machine(&self) -> Option<MemoryLimit> {
        let limit = self.kibibytes("/proc/meminfo", "MemTotal:")?;
        let free = self.kibibytes("/proc/meminfo", "MemAvailable:")?;
        let used = limit.checked_sub(free)?;
        Some(MemoryLimit { kind: LimitKind::Machine, limit, used, free, includes_cache: false })
    }

    /// Returns the limits in one version of cgroups, which has these names for a group's files. The deepest group is the node's own.
    fn group_limits(&self, usage_file: &str, limit_file: &str) -> Vec<MemoryLimit> {
        let Some(own) = self.folders(usage_file).max_by_key(|folder| folder.len()) else { return Vec::new() };
        let mut limits = Vec::new();
        for folder in self.folders(usage_file) {
            let kind = match folder == own {
                true if folder.ends_with(".service/") => LimitKind::Service,
                true => LimitKind::Container,
                false => LimitKind::Parent,
            };
            for (kind, file) in [(kind, limit_file), (LimitKind::High, "memory.high")] {
                let limit = self.field(&format!("{folder}{file}"), "");
                limits.extend(limit.and_then(|limit| self.memory(folder, usage_file, kind, limit)));
            }
        }
        // A container cannot see the groups above it, but version 1 shows their smallest limit.
        let inherited = self.field(&format!("{own}memory.stat"), "hierarchical_memory_limit");
        if let Some(limit) = inherited.filter(|inherited| limits.iter().all(|seen| seen.limit > *inherited)) {
            limits.extend(self.memory(own, usage_file, LimitKind::Parent, limit));
        }
        limits
    }

    fn memory(&self, folder: &str, usage_file: &str, kind: LimitKind, limit: u64) -> Option<MemoryLimit> {
        let charged = self.field(&format!("{folder}{usage_file}"), "").filter(|_| limit < NO_LIMIT)?;
        let statistics = format!("{folder}memory.stat");
        let amount = |name| self.field(&statistics, &format!("total_{name}")).or_else(|| self.field(&statistics, name));
        let page_cache = amount("inactive_file").map(|bytes| bytes.saturating_add(amount("active_file").unwrap_or(0)));
        // The kernel also frees its own caches of files before it kills a process.
        let kernel = self.field(&format!("{folder}memory.kmem.usage_in_bytes"), "");
        let kernel = kernel.map(|bytes| bytes.saturating_sub(self.descriptors.saturating_mul(DESCRIPTOR_BYTES)));
        let slab = amount("slab_reclaimable").unwrap_or(0).saturating_sub(self.descriptors.saturating_mul(INODE_BYTES));
        let kernel_cache = kernel.unwrap_or(slab);
        let used = charged.saturating_sub(page_cache.unwrap_or(0)).saturating_sub(kernel_cache);
        let pinned = kernel.unwrap_or(0).min(KERNEL_BYTES + used / KERNEL_PART);
        let free = limit.saturating_sub(used).saturating_sub(pinned);
        Some(MemoryLimit { kind, limit, used, free, includes_cache: page_cache.is_none() })
    }

    fn cpu(&self, folder: &str) -> Option<CpuLimit> {
        let field = |file, name| self.field(&format!("{folder}{file}"), name);
        let (quota, period, throttled) = match self.texts.get(format!("{folder}cpu.max").as_str()) {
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
    use crate::room::LimitKind::{Container, High, Machine, Parent, Service};
    use crate::room::Room;

    const UNLIMITED: &str = "9223372036854771712\n";

    fn parse(files: &[(&str, &str)]) -> Resources {
        Files::new(files.iter().copied(), 0).resources()
    }

    /// Returns the kind, the limit, the used and the free part of each limit.
    fn limits(files: &[(&str, &str)]) -> Vec<(LimitKind, u64, u64, u64)> {
        parse(files).memory.iter().map(|it| (it.kind, it.limit, it.used, it.free)).collect()
    }

    #[test]
    fn finds_each_limit_of_cgroup_v2_without_the_cache() {
        let files = [
            ("/proc/self/status", "Name:\tbeam.smp\nVmRSS:\t    5120 kB\n"),
            ("/proc/meminfo", "MemTotal:  16 kB\nMemFree:  1 kB\nMemAvailable:  6 kB\n"),
            ("/c/pod/app/memory.max", "max\n"),
            ("/c/pod/app/memory.high", "2000\n"),
            ("/c/pod/app/memory.current", "900\n"),
            ("/c/pod/app/memory.stat", "anon 600\ninactive_file 0\n"),
            ("/c/pod/app/cpu.max", "50000 100000\n"),
            ("/c/pod/app/cpu.stat", "nr_periods 90\nnr_throttled 30\nthrottled_usec 2000000\n"),
            ("/c/pod/memory.max", "1000\n"),
            ("/c/pod/memory.current", "950\n"),
            ("/c/pod/memory.stat", "anon 600\ninactive_file 200\nactive_file 100\n"),
            ("/c/pod/cpu.max", "max 100000\n"),
            ("/c/pod/cpu.stat", "nr_periods 0\nnr_throttled 0\nthrottled_usec 0\n"),
        ];
        assert_eq!(limits(&files), [(High, 2000, 900, 1100), (Parent, 1000, 650, 350), (Machine, 16384, 10240, 6144)]);
        let resources = parse(&files);
        assert_eq!(resources.room(), Room::Limited(resources.memory[1]));
        assert_eq!(resources.resident, Some(5120 << 10));
        let [throttled_periods, throttled] = [3, 2].map(Duration::from_secs);
        assert_eq!(resources.cpu, Some(CpuLimit { cores: 0.5, throttled_periods, throttled }));
    }

    #[test]
    fn knows_how_cgroup_v1_says_unlimited_and_shows_a_hidden_parent() {
        let with = |memory, inherited, quota| {
            let statistics = format!(
                "inactive_file 1\nhierarchical_memory_limit {inherited}total_inactive_file 200\ntotal_active_file 100\n"
            );
            let files = [
                ("/m/memory.limit_in_bytes", memory),
                ("/m/memory.usage_in_bytes", "950\n"),
                ("/m/memory.kmem.usage_in_bytes", "50\n"),
                ("/m/memory.stat", &statistics),
                ("/c/cpu.cfs_quota_us", quota),
                ("/c/cpu.cfs_period_us", "100000\n"),
                ("/c/cpu.stat", "nr_periods 9\nnr_throttled 0\nthrottled_time 5000\n"),
            ];
            (limits(&files), parse(&files).cpu.map(|cpu| cpu.cores))
        };
        assert_eq!(with("1000\n", "1000\n", "200000\n"), (vec![(Container, 1000, 600, 350)], Some(2.0)));
        assert_eq!(with(UNLIMITED, "1000\n", "-1\n"), (vec![(Parent, 1000, 600, 350)], None));
        assert_eq!(with(UNLIMITED, UNLIMITED, "-1\n"), (Vec::new(), None));
    }

    #[test]
    fn sockets_are_no_cache_in_cgroup_v1() {
        let files = [
            ("/m/memory.limit_in_bytes", "251658240\n"),
            ("/m/memory.usage_in_bytes", "241172480\n"),
            ("/m/memory.kmem.usage_in_bytes", "41943040\n"),
            ("/m/memory.stat", "total_inactive_file 0\n"),
        ];
        let free_mib = |descriptors| Files::new(files, descriptors).resources().memory[0].free >> 20;
        assert_eq!([20, 13_000].map(free_mib), [45, 10]);
    }

    #[test]
    fn sockets_are_no_cache_in_cgroup_v2() {
        let files = [
            ("/c/memory.max", "251658240\n"),
            ("/c/memory.current", "241172480\n"),
            ("/c/memory.stat", "inactive_file 0\nslab_reclaimable 41943040\n"),
        ];
        let free_mib = |descriptors| Files::new(files, descriptors).resources().memory[0].free >> 20;
        assert_eq!([0, 16_384, 40_000].map(free_mib), [50, 30, 10]);
    }

    #[test]
    fn cache_that_is_not_reported_is_unknown() {
        let files = [("/m/a.service/memory.limit_in_bytes", "1000\n"), ("/m/a.service/memory.usage_in_bytes", "900\n")];
        assert_eq!(limits(&files), [(Service, 1000, 900, 100)]);
        assert!(parse(&files).memory[0].includes_cache);
        assert_eq!(parse(&[]).room(), Room::Unlimited);
    }
}
