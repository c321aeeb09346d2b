//! A deterministic simulator. It runs real Beamline nodes on a simulated network and clock, in one thread.
//!
//! | module | purpose |
//! | --- | --- |
//! | `network` | TCP, multicast and epmd, with delays and partitions |
//! | `world` | the machines, each with a separate Tokio runtime, and the loop that advances time |
//! | `app`, `workload` | the program that each node runs, and its random activity |
//! | `otp` | a model of OTP's `global`, for peers that stand in for BEAM nodes |
//! | `fault` | the faults and their random selection |
//! | `ledger`, `check` | the record of what really happened, and the checks against it |
//! | [`chaos`], [`changing_lists`], [`entities`], [`scale`] | the kinds of run |
//! | [`scripts`] | the runs with a fixed order of faults |
//!
//! Nothing here may use a real socket, clock or second thread. The binary seeds the process's entropy source, so
//! `rand::random`, `HashMap` and `tokio::select!` are deterministic.
//!
//! # What a run does
//!
//! Each round starts processes that send, call, link, monitor, register names, take locks, join groups and are tracked,
//! under these faults:
//!
//! | kind | faults |
//! | --- | --- |
//! | network | delays that reorder connections, partitions (also one-way, or between two nodes only), half-open connections, slow readers, slow handshakes, simultaneous connects |
//! | machine | crashes and power losses with a restart, pauses of up to three tick times, a shortage of CPU, epmd loss, forward jumps of the monotonic clock |
//!
//! | when | check |
//! | --- | --- |
//! | at the start | In half of the runs, the nodes start one after another, short of CPU and with slow handshakes. No connection is lost. |
//! | always | Messages between two processes stay in order, are lost only with a connection, and never reach another incarnation. Links and monitors fire once, with a true reason. Calls return by their deadline. Nothing panics. A call to the service runs at most once unless it is idempotent, and never if its error is safe to retry. |
//! | after the faults | The mesh is full, and each node lists exactly the nodes that it should see. Within 10 s of the last fault or reconnect, all nodes have the right global names and `pg` groups. They then list exactly the live presences. |
//! | while one link drops packets | The cluster settles within two tick times, and is whole within 10 s of the link's return. Some rounds end with this fault alone, if all nodes run Beamline's `global`. |
//! | after the round | No operation hangs, all locks are free, a broadcast reaches every node once, and every client reaches every replica. No extra task or socket is left, and memory has grown by at most 1 MiB per peer. |
//! | after the nodes are dropped | No task, socket or memory is left. |
//!
//! In two runs out of three, some nodes run a separate model of OTP 27's `global`, with OTP's weaknesses. A cluster of
//! only those (`--nodes 6 --otp 6`) fails on some seeds, as a real one does.
//!
//! Every fourth seed adds rust-only and hidden nodes. Unless the run uses gossip, a rust-only node knows one visible
//! node and must find the others itself. Global names are checked separately for each visibility.
//!
//! # Changing lists
//!
//! With `--lists`, running nodes leave and enter the discovery lists, and some members never prune. No connection may
//! close while each list has such a member or has lost all its nodes at once. At the end, an unlisted node falls silent
//! or loses its keepers, and must be disconnected. `--lying-keepers` shows that the first check can fail.
//!
//! With `--stored --trouble lists`, hosts of stored entities leave the lists up to 25 s before they drain, and return. No
//! request to the other hosts may fail.
//!
//! # Entities
//!
//! With `--entities`, every node hosts one kind with a lease store and one without. Nodes also drain during the faults,
//! and the store has outages, lost responses and writes that arrive late. A rolling restart follows, and in half of the
//! runs one broken link. At the end, one entity gets two to four times what it can serve, in half of the runs while a host drains.
//!
//! | when | check |
//! | --- | --- |
//! | always | No token of a leased entity has two owners. A request runs at most once, in order, and never if its error is safe to retry. Unless a clock has jumped, no leased entity runs a request after its successor has, or inherits an outdated state. |
//! | after the faults | All nodes agree on the owners, and each entity runs at most once. |
//! | in the rolling restart | No request fails, no entity runs twice, and no state is lost. |
//! | in the flood | Every cast runs, a rejected call never does, and the order is kept. The replies amount to three quarters of the capacity, or to half with a drain. |
//!
//! With `--operations`, slow entities of both kinds call each other, while drains, joins, pauses, resets, slow links,
//! slow discovery and outages of the store overlap.
//!
//! | seed | faults | check |
//! | --- | --- | --- |
//! | even | short, and one host is always left | No acknowledged change is lost. |
//! | odd | also long, with crashes and short drains | At least as many losses are reported as entities have lost an acknowledged change. Changes are exempt if a host that may have had them crashed. |
//!
//! With `--rollouts`, two to four hosts go through several deployments under load, with leases in a third of the runs. A
//! release adds a field, migrates the state, or cannot read it. Some deployments are rolled back halfway, and some follow
//! an idle period. Nothing crashes.
//!
//! | when | check |
//! | --- | --- |
//! | always | No request fails. No change, timer or loop is doubled. A timer fires neither early nor more than 10 s late. |
//! | with a release that cannot read the states | Its host is never ready. |
//! | until the last host of a higher version drains | No state or timer is lost, and no loss is reported. |
//! | after that | At least as many losses are reported as entities have lost their states. |
//!
//! # Stored entities
//!
//! `--stored` runs stored entities through the same faults, on a store that applies writes late, twice or without
//! answering. It checks that no reply shows uncommitted state or misses an acknowledged write, that a key has one
//! reply, that alarms and messages take effect once, in order and not early, and that events have no gap.
//!
//! `--trouble` adds one thing that happens to a production database. The hosts keep their leases in the same database.
//!
//! | trouble | what happens | check |
//! | --- | --- | --- |
//! | `standby` | A write can be read before the synchronous standby has it. The standby lags or is cut off, waits for it are cancelled or lose their backend, and a promotion drops what it lacks. | All of the above, where only what the standby has counts as committed. No method gets past `cx.committed()` with a message that a promotion can take back. |
//! | `old-primary` | After a promotion, the old primary accepts writes again. Each host's URL leads to one of the two servers, or to both. | A host acknowledges nothing on the old primary once it has connected to the new one. In a whole cluster, no host does later than 2 s after a peer has acknowledged a write on the new one. All hosts recover without a restart. |
//! | `copy` | One host restarts on a dump, a snapshot or a physical backup. The original can be down at that time. Then hosts restart, drain, lose their database or are cut off. | Every acknowledged write is in the original. The cluster recovers once the host has the right URL. |
//! | `culprits` | Up to three tasks kill or freeze their host, or make a change that the store rejects, never finishes or disconnects on. They run among quick and slow alarms, messages and calls. | A guilty task is parked, after at most 8 deaths or 45 failed commits. No innocent task is parked, and no call fails with another entity's error. All other tasks take effect once and in order. |
//! | `jobs` | Jobs fail, time out, snooze, refuse and are cancelled, their handlers fail, and transactions commit up to 20 s late. A quarter of the seeds have a standby. Then comes one drill: slow starts, an interruption, a fatal job, or a cancellation on a host that drains or is cut off. | A job runs after its commit, under one id and within its limits. It has one result, which is true about its starts, and a name has one job. Messages arrive once and in the promised order. A series neither ends, drifts nor runs twice in a period. In the drills, a snooze uses no attempt, no more jobs are marked as running before they begin than there are slots, an interrupted job keeps its place, a fatal one costs at most five hosts, and a cancelled one stops within 10 s. |
//! | `overload` | Entities get about three times the calls that they can serve, with and without keys. Each call sets an alarm and sends a message. | A call that is reported as not run has no effect. Any other has all its effects once, or none if it has no reply. After the faults, the replies amount to three quarters of the capacity. |
//!
//! Three cases are left out, because the hosts promise nothing there:
//!
//! - If no member reaches the new primary, the run shuts the old one down, as an operator must.
//! - The host on a copy reaches a host of the original when it starts, and the original's hosts have leases again
//!   within three lease times.
//! - With `culprits`, nothing else ends a host. A task is parked if its host dies while it runs alone, whatever the
//!   cause.
//!
//! ## Evictions
//!
//! `--stored --trouble evictions` is a short run for the takeover of a host before its lease has expired. The lease has
//! its default of 10 s, and the machines' monotonic clocks run at rates that differ by up to a tenth. In one seed of
//! six, some hosts use `whole_lease()`.
//!
//! Clients on all nodes read and write four entities, with and without keys, repeat keys and read events. They are
//! busiest during a takeover, especially on the evicted host. The summary counts the evictions, and the *wrong* ones,
//! whose host was alive or only paused.
//!
//! | when | faults |
//! | --- | --- |
//! | at any time | A host is cut off from its peers while its lease writes are delayed. Connections are reset, hosts pause for 0.1 to 12 s, are killed or lose power and restart under their names, and the database is slow. One host or all are starved, and wait up to 3 s between their turns. |
//! | during a takeover | The evicted host hears nothing from the database. The evictor is cut off, paused or killed, a host drains, or the standby is promoted. |
//!
//! | check | how |
//! | --- | --- |
//! | The history is linearizable. | Each write adds a numbered event, so the stored events give the only possible order. Every reply must agree with them, and no operation may come before one that had finished when it began. A write without a reply counts if it is stored. |
//! | Each write, alarm and message takes effect once. | The stored events are compared with the requests. |
//! | An evicted host does not act. | No task starts, and no `cx.committed()` or outgoing call proceeds, once a later owner has committed a change of that entity. A host is exempt while its last two commits have each taken 500 ms or more. |
//! | A host with `whole_lease()` is never evicted. | The run reads every lease record that the database accepts. |
//!
//! The scripts in `entities/stored/evictions/regressions.rs` check that a reset connection, a slow database and a
//! partition between the hosts evict nobody, and how soon the entities are back after a kill, a freeze and the restart
//! of a lone host. No shard moves while requests to the database take up to 1.4 s, or while all hosts are busy.
//!
//! ## Planted defects
//!
//! `--plant DEFECT` breaks the simulated store in one way, to show that a check can fail. A long test does that for
//! each defect.
//!
//! | trouble | defects |
//! | --- | --- |
//! | none | `no-fence`, `stale-reads`, `early-answer`, `no-keys`, `kept-tasks`, `lost-tasks`, `wrong-order`, `early-alarms`, `lost-events` |
//! | `standby` | `cancelled-wait`, `unreplicated-resend`, `unreplicated-takeover`, `unreplicated-empty` |
//! | `old-primary` | `any-primary`, `no-timelines` |
//! | `copy` | `original-leases` |
//! | `culprits` | `no-marks`, `last-marks`, `hidden-cause`, `lasting-rejection` |
//! | `jobs` | `kept-tasks`, `lost-tasks`, `cancelled-wait`, `wrong-order` |
//! | `evictions` | `skipped-restamp`, `unchecked-empty` |
//!
//! `entities/stored/defect.rs` describes them.

mod app;
mod broken_link;
pub mod changing_lists;
pub mod chaos;
mod check;
pub mod entities;
mod fault;
mod ledger;
mod network;
mod otp;
mod presence;
mod regressions;
pub mod scale;
pub mod scripts;
mod service;
mod slow_start;
pub mod trace;
mod workload;
mod world;

use std::ops::RangeInclusive;
use std::time::Duration;

/// The description of a broken promise.
pub type Violation = String;

fn random_millis(range: RangeInclusive<u64>) -> Duration {
    Duration::from_millis(rand::random_range(range))
}
