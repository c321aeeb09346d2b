//! The invariants: signals stay in order, each notification arrives once, and nothing leaks.

use beamline_proto::control::{Control, Target};
use beamline_term::Pid;
use bytes::Bytes;

use super::channel::{Endpoint, Sent, Up};
use super::{ConnectionId, Event, Side, World, reason};

impl World {
    /// Checks that a signal arrived unchanged, and after all earlier signals between the same pair of processes.
    pub(super) fn check_order(&mut self, line: ConnectionId, side: Side, control: &Control, payload: &Bytes) {
        self.trace(|| format!("{line}: {side} gets {control:?} with {} bytes", payload.len()));
        let channel = self.channel(line);
        let creation = channel.creations[1 - side];
        let sent = &mut channel.sent[side];
        let index = sent.iter().position(|sent| sent.control == *control && sent.payload == *payload);
        let index = index.unwrap_or_else(|| panic!("{control:?} was changed or duplicated"));
        let signal = sent.remove(index);
        let missing = sent[..index].iter().find(|earlier| signal.must_follow(earlier));
        assert!(missing.is_none(), "{control:?} overtook {:?}", missing.map(|earlier| &earlier.control));
        // A node also replies on behalf of processes from its earlier incarnations.
        let is_reply = matches!(control, Control::UnlinkIdAck { .. }) || *payload == reason("noproc");
        let is_current = signal.from.is_none_or(|from| from.creation() == creation);
        assert!(is_current || is_reply, "{control:?} is from an earlier incarnation");
        self.count(Event::Overtaken, index > 0);
    }

    /// Delivers everything that is in transit.
    pub(super) fn settle(&mut self) {
        let mut is_moving = true;
        while std::mem::take(&mut is_moving) {
            let lines: Vec<ConnectionId> = self.channels.keys().copied().collect();
            for (line, side) in lines.into_iter().flat_map(|line| [(line, 0), (line, 1)]) {
                is_moving |= self.write(line, side, usize::MAX);
                is_moving |= self.read(line, side, usize::MAX);
            }
        }
    }

    /// Checks, once everything is delivered, that both sides agree and connections hold no data.
    pub(super) fn check(&self) {
        assert_eq!(self.nodes[0].up, self.nodes[1].up, "both sides have the same connection");
        assert_eq!(self.channels.len(), usize::from(self.nodes[0].up.is_some()), "no other channel is open");
        for channel in self.channels.values() {
            for end in &channel.endpoints {
                let Endpoint::Up(up) = end else { panic!("the connection is not up") };
                let Up { queue, batch, reader, taken, released } = &**up;
                assert!(queue.is_empty() && batch.is_empty(), "all data was written");
                assert_eq!(taken, released, "all queue capacity was released");
                assert!(reader.is_between_messages(), "no partial message is buffered");
            }
            assert!(channel.sent.iter().all(Vec::is_empty), "all signals were delivered");
        }
        for side in 0..2 {
            let mut set = Vec::new();
            let mut known = Vec::new();
            for (pid, process) in &self.nodes[side].processes {
                let mut links: Vec<&Pid> = process.links.links().collect();
                links.sort();
                assert!(links.iter().copied().eq(&process.linked), "the links of {pid:?} match the model");
                for peer in links {
                    let other = self.nodes[1 - side].processes.get(peer);
                    assert!(other.is_some_and(|other| other.linked.contains(pid)), "{peer:?} is linked to {pid:?}");
                }
                set.extend(process.watching.values().map(|target| match target {
                    Target::Pid(watched) => (pid, Some(watched)),
                    Target::Name(_) => (pid, None),
                }));
                let links = process.linked.len() + process.watching.len() + process.links.watchers().count();
                // The extra entry is the alias.
                assert_eq!(process.links.len(), links + 1, "{pid:?} leaked a link or monitor");
            }
            for (pid, process) in &self.nodes[1 - side].processes {
                known.extend(
                    process.links.watchers().map(|watcher| (&watcher.pid, watcher.name.is_none().then_some(pid))),
                );
            }
            set.sort();
            known.sort();
            assert_eq!(set, known, "both sides agree on the monitors");
        }
    }

    /// Checks that the next connection attempt succeeds, whatever happened before.
    pub(super) fn connect(&mut self) {
        if self.nodes[0].up.is_none() {
            let side = self.random(2);
            self.dial(side, true);
            self.settle();
            assert!(self.nodes.iter().all(|node| node.up.is_some()), "a new connection attempt succeeds");
        }
    }

    /// Removes all links, monitors and aliases, and checks that nothing leaks.
    pub(super) fn tear_down(&mut self) {
        let pids: Vec<Pid> = self.nodes.iter().flat_map(|node| node.processes.keys().cloned()).collect();
        for pid in &pids {
            let Some(process) = self.process(pid) else { continue };
            let alias = process.alias.clone();
            assert!(process.links.unalias(&alias));
            let linked = process.linked.clone();
            let watching = process.watching.clone();
            for peer in linked.iter() {
                self.unlink(pid, peer);
            }
            for reference in watching.keys() {
                self.demonitor(pid, reference);
            }
        }
        self.settle();
        for process in self.nodes.iter().flat_map(|node| node.processes.values()) {
            assert!(process.links.is_empty(), "leaked {:?}", process.links);
        }
        for side in 0..2 {
            if let Some(line) = self.nodes[side].up {
                self.close(line, side);
            }
        }
        assert!(self.channels.is_empty());
    }
}

impl Sent {
    /// Returns whether this signal must arrive after `earlier`, because both have the same sender and may have the same
    /// receiver. The test deliberately does not reuse the queue's rule.
    fn must_follow(&self, earlier: &Sent) -> bool {
        let same_sender = self.from.is_some() && self.from == earlier.from;
        let may_share_receiver = self.to.as_ref().zip(earlier.to.as_ref()).is_none_or(|(one, two)| one == two);
        same_sender && may_share_receiver
    }
}
