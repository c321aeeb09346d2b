//! The actions of simulated processes and nodes, chosen by the seed.

use beamline_proto::control::{Control, Target};
use beamline_proto::links::{Alias, LinkTable, Watch};
use beamline_term::codec::encode;
use beamline_term::{Creation, Pid, Reference};
use bytes::Bytes;

use super::{ConnectionId, NAME, NODES, Process, Side, World, reason, side_of};

impl World {
    /// Makes a random process act if its node is connected. Otherwise the node dials its peer.
    pub(super) fn random_action(&mut self) {
        let side = self.random(2);
        if self.random(250) == 0 {
            return self.restart(side);
        }
        let Some(line) = self.nodes[side].up else {
            let has_cookie = self.random(16) > 0;
            return self.dial(side, has_cookie);
        };
        let min_processes = self.min_processes;
        while self.nodes[side].processes.len() < min_processes {
            self.spawn(side);
        }
        let index = self.random(min_processes);
        let local = self.nodes[side].processes.keys().nth(index).expect("enough processes were spawned").clone();
        let others: Vec<&Pid> =
            self.known.iter().rev().filter(|pid| side_of(pid) != side).take(2 * min_processes).collect();
        let others: Vec<Pid> = others.into_iter().cloned().collect();
        let peer = others[self.random(others.len())].clone();
        match self.random(32) {
            0..14 => self.send(line, &local, &peer),
            14..18 => self.link(line, &local, &peer),
            18..21 => {
                let linked = self.nodes[side].processes[&local].linked.first().cloned();
                self.unlink(&local, &linked.unwrap_or(peer));
            }
            21..23 => self.monitor(line, &local, Target::Pid(peer)),
            23..25 => self.monitor(line, &local, Target::Name(NAME)),
            25..27 => {
                let count = self.nodes[side].processes[&local].watching.len();
                let index = self.random(count.max(1));
                if let Some(reference) = self.nodes[side].processes[&local].watching.keys().nth(index).cloned() {
                    self.demonitor(&local, &reference);
                }
            }
            27 => {
                let exit_reason = self.content();
                self.enqueue(line, side, Some(&local), Control::Exit2 { from: local.clone(), to: peer }, exit_reason);
            }
            28 => {
                let exit_reason = self.content();
                self.exit(&local, &exit_reason);
            }
            29 => self.nodes[side].named = Some(local),
            30 => self.nodes[side].named = None,
            _ => self.spawn(side),
        }
    }

    /// Returns a unique term of random size.
    fn content(&mut self) -> Bytes {
        let size = match self.random(16) {
            0 => 300_000,
            1..3 => 80_000,
            3..5 => 9_000,
            _ => self.random(200),
        };
        let number = self.number();
        let mut content = vec![number as u8; 8 + size];
        content[..8].copy_from_slice(&number.to_be_bytes());
        let mut out = Vec::with_capacity(size + 16);
        encode::binary(&mut out, &content);
        out.into()
    }

    /// Sends a message to a pid, an alias or the registered name.
    fn send(&mut self, line: ConnectionId, local: &Pid, peer: &Pid) {
        let from = local.clone();
        let to = peer.clone();
        let alias = self.process(peer).map(|process| process.alias.clone());
        let control = match (self.random(6), alias) {
            (0, _) => Control::RegSend { from, to: NAME },
            (1, Some(to)) => Control::AliasSend { from, to },
            _ => Control::Send { from: Some(from), to },
        };
        let content = self.content();
        self.enqueue(line, side_of(local), Some(local), control, content);
    }

    fn link(&mut self, line: ConnectionId, local: &Pid, peer: &Pid) {
        let Some(process) = self.process(local) else { return };
        // Even if no LINK has to be sent, the process expects an exit signal.
        process.linked.insert(peer.clone());
        if process.links.link(peer, Some(line)) {
            let control = Control::Link { from: local.clone(), to: peer.clone() };
            self.enqueue(line, side_of(local), Some(local), control, Bytes::new());
        }
    }

    pub(super) fn unlink(&mut self, local: &Pid, peer: &Pid) {
        let id = self.number();
        let Some(process) = self.process(local) else { return };
        if let Some(line) = process.links.unlink(peer, id) {
            assert!(process.linked.remove(peer), "{local:?} has a link that the model does not know");
            let control = Control::UnlinkId { id, from: local.clone(), to: peer.clone() };
            self.enqueue(line, side_of(local), Some(local), control, Bytes::new());
        }
    }

    fn monitor(&mut self, line: ConnectionId, local: &Pid, target: Target) {
        let side = side_of(local);
        let reference = self.reference(side);
        let Some(process) = self.process(local) else { return };
        let watch = Watch { target: target.clone(), node: NODES[1 - side].clone(), line: Some(line), tag: None };
        process.links.watch(reference.clone(), watch);
        process.watching.insert(reference.clone(), target.clone());
        let control = Control::Monitor { from: local.clone(), to: target, reference };
        self.enqueue(line, side, Some(local), control, Bytes::new());
    }

    pub(super) fn demonitor(&mut self, local: &Pid, reference: &Reference) {
        let Some(process) = self.process(local) else { return };
        process.watching.remove(reference);
        let watch = process.links.unwatch(reference).expect("the monitor has not fired yet");
        self.unwatch(local, reference.clone(), watch);
    }

    fn unwatch(&mut self, local: &Pid, reference: Reference, watch: Watch<ConnectionId>) {
        let line = watch.line.expect("all monitors are remote");
        let control = Control::Demonitor { from: local.clone(), to: watch.target, reference };
        self.enqueue(line, side_of(local), Some(local), control, Bytes::new());
    }

    pub(super) fn exit(&mut self, pid: &Pid, exit_reason: &Bytes) {
        let node = &mut self.nodes[side_of(pid)];
        let Some(process) = node.processes.remove(pid) else { return };
        self.trace(|| format!("{pid:?} exits"));
        let node = &mut self.nodes[side_of(pid)];
        node.named.take_if(|named| named == pid);
        self.exit_reasons.insert(pid.clone(), exit_reason.clone());
        let mut cleanup = process.links.into_exit_signals();
        // Sort, so that a seed always produces the same schedule.
        cleanup.links.sort();
        cleanup.watchers.sort_by(|(one, _), (two, _)| one.cmp(two));
        cleanup.watches.sort_by(|(one, _), (two, _)| one.cmp(two));
        let side = side_of(pid);
        for (to, line) in cleanup.links {
            let line = line.expect("all links are remote");
            self.enqueue(line, side, Some(pid), Control::Exit { from: pid.clone(), to }, exit_reason.clone());
        }
        for (reference, watcher) in cleanup.watchers {
            let from = watcher.name.map_or_else(|| Target::Pid(pid.clone()), Target::Name);
            let line = watcher.line.expect("all monitors are remote");
            self.enqueue(
                line,
                side,
                Some(pid),
                Control::MonitorExit { from, to: watcher.pid, reference },
                exit_reason.clone(),
            );
        }
        for (reference, watch) in cleanup.watches {
            self.unwatch(pid, reference, watch);
        }
    }

    fn reference(&mut self, side: Side) -> Reference {
        let node = &mut self.nodes[side];
        node.numbers += 1;
        let pid = Pid::new(NODES[side].clone(), 0, 0, node.creation);
        Reference::at(pid.origin(), &[node.numbers, 0, 0]).expect("three words are a valid reference")
    }

    fn spawn(&mut self, side: Side) {
        let alias = self.reference(side);
        let node = &self.nodes[side];
        let pid = Pid::new(NODES[side].clone(), node.numbers, 0, node.creation);
        let mut links = LinkTable::default();
        links.alias(alias.clone(), Alias::Explicit);
        let traps = self.random(3) > 0;
        let process = Process { links, traps, alias, linked: Default::default(), watching: Default::default() };
        self.nodes[side].processes.insert(pid.clone(), process);
        self.known.push(pid);
    }

    /// Crashes a node and starts it again.
    pub(super) fn restart(&mut self, side: Side) {
        self.trace(|| format!("{side} restarts"));
        let flags = self.random_flags();
        let node = &mut self.nodes[side];
        for pid in std::mem::take(&mut node.processes).into_keys() {
            self.exit_reasons.insert(pid, reason("noconnection"));
        }
        node.named = None;
        let lines: Vec<ConnectionId> = self.channels.keys().copied().collect();
        for line in lines {
            self.close(line, side);
        }
        let node = &mut self.nodes[side];
        node.creation = Creation::new(node.creation.get() + 1);
        node.flags = flags;
        node.numbers = 0;
        for _ in 0..self.min_processes {
            self.spawn(side);
        }
    }
}
