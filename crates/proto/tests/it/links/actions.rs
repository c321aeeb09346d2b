//! The actions of simulated processes and nodes, and the seeded choice between them.

use super::*;

impl Simulation {
    pub(super) fn exit(&mut self, pid: &Pid) {
        let Some(process) = self.processes.remove(pid) else { return };
        for owner in self.names.iter_mut() {
            owner.take_if(|owner| owner == pid);
        }
        let signals = process.table.into_exit_signals();
        for (peer, line) in signals.links {
            match line {
                Some(line) => self.send(line, &peer.clone(), pid, Control::Exit { from: pid.clone(), to: peer }),
                None => {
                    if self.processes.get_mut(&peer).is_some_and(|peer| peer.table.exited(pid, None)) {
                        self.deliver_exit(&peer, pid);
                    }
                }
            }
        }
        for (reference, watcher) in signals.watchers {
            match watcher.line {
                Some(line) => {
                    let from = watcher.name.map_or_else(|| Target::Pid(pid.clone()), Target::Name);
                    let to = watcher.pid.clone();
                    self.send(line, &watcher.pid, pid, Control::MonitorExit { from, to, reference });
                }
                None => {
                    if let Some(other) = self.processes.get_mut(&watcher.pid)
                        && other.table.down(&reference, None).is_some()
                    {
                        self.deliver_down(&watcher.pid, &reference);
                    }
                }
            }
        }
        for (reference, watch) in signals.watches {
            self.send_demonitor(pid, reference, watch);
        }
        for alias in signals.aliases {
            self.aliases.remove(&alias);
        }
    }

    pub(super) fn send_demonitor(&mut self, from: &Pid, reference: Reference, watch: Watch<ConnectionId>) {
        let Target::Pid(to) = watch.target else {
            let remote = (0..NODES).find(|node| name(*node) == watch.node).expect("a simulated node");
            return match watch.line {
                Some(line) => {
                    let control = Control::Demonitor { from: from.clone(), to: Target::Name(NAME), reference };
                    self.send_to_name(line, remote, from, control);
                }
                None => self.unwatched_by_name(remote, &reference, None),
            };
        };
        match watch.line {
            Some(line) => {
                let control = Control::Demonitor { from: from.clone(), to: Target::Pid(to.clone()), reference };
                self.send(line, &to, from, control);
            }
            None => {
                if let Some(process) = self.processes.get_mut(&to) {
                    process.table.unwatched(&reference, None);
                }
            }
        }
    }

    pub(super) fn link(&mut self, me: &Pid, peer: &Pid) {
        let local = node_of(me);
        let remote = node_of(peer);
        if me == peer {
            return;
        }
        let line = (local != remote).then(|| {
            self.connect(local, remote);
            self.up[&(local, remote)]
        });
        // Reconnecting may have broken a link and killed the process.
        let Some(process) = self.processes.get_mut(me) else { return };
        if !process.table.link(peer, line) {
            return;
        }
        *process.journal.established.entry(peer.clone()).or_default() += 1;
        process.journal.open.insert(peer.clone());
        match line {
            Some(line) => self.send(line, peer, me, Control::Link { from: me.clone(), to: peer.clone() }),
            None => match self.processes.get_mut(peer) {
                Some(other) => {
                    other.table.linked(me, None);
                    *other.journal.established.entry(me.clone()).or_default() += 1;
                    other.journal.open.insert(me.clone());
                }
                None => {
                    if self.process(me).table.exited(peer, None) {
                        self.deliver_exit(me, peer);
                    }
                }
            },
        }
    }

    pub(super) fn unlink(&mut self, me: &Pid, peer: &Pid) {
        let id = self.number();
        let process = self.process(me);
        if process.table.unlink_local(peer) {
            process.journal.open.remove(peer);
            *process.journal.ended.entry(peer.clone()).or_default() += 1;
            let other = self.process(peer);
            assert!(other.table.unlink_local(me), "both ends of a local link change together");
            other.journal.open.remove(me);
            *other.journal.ended.entry(me.clone()).or_default() += 1;
        } else if let Some(line) = process.table.unlink(peer, id) {
            process.journal.open.remove(peer);
            *process.journal.ended.entry(peer.clone()).or_default() += 1;
            self.send(line, peer, me, Control::UnlinkId { id, from: me.clone(), to: peer.clone() });
        }
    }

    pub(super) fn monitor(&mut self, me: &Pid, object: &Monitored) {
        let local = node_of(me);
        let remote = object.node();
        let line = (local != remote).then(|| {
            self.connect(local, remote);
            self.up[&(local, remote)]
        });
        let reference = self.reference(me);
        let kind = [
            None,
            None,
            Some(Alias::Explicit),
            Some(Alias::Reply),
            Some(Alias::Demonitor),
            Some(Alias::ReplyDemonitor),
        ];
        let kind = kind[self.random(kind.len())];
        let Some(process) = self.processes.get_mut(me) else { return };
        process.watch(reference.clone(), object.clone(), line);
        if let Some(kind) = kind {
            process.table.alias(reference.clone(), kind);
            self.aliases.insert(reference.clone(), me.clone());
        }
        if let Some(line) = line {
            let control = Control::Monitor { from: me.clone(), to: object.target(), reference };
            return match object {
                Monitored::Pid(peer) => self.send(line, peer, me, control),
                Monitored::Name(_) => self.send_to_name(line, remote, me, control),
            };
        }
        let (peer, name) = match object {
            Monitored::Pid(peer) => (Some(peer.clone()), None),
            Monitored::Name(node) => (self.names[*node].clone(), Some(NAME)),
        };
        match peer.and_then(|peer| self.processes.get_mut(&peer)) {
            Some(other) => other.table.watched(reference, Watcher { pid: me.clone(), name, line: None }),
            None => {
                self.process(me).table.down(&reference, None).expect("the monitor was just set");
                self.deliver_down(me, &reference);
            }
        }
    }

    /// Spawns a process on another node with a link, a monitor or both.
    pub(super) fn spawn_on(&mut self, me: &Pid, remote: usize) {
        let local = node_of(me);
        if local == remote {
            return;
        }
        self.connect(local, remote);
        // Reconnecting may have broken a link and killed the process.
        if !self.processes.contains_key(me) {
            return;
        }
        let line = self.up[&(local, remote)];
        let reference = self.reference(me);
        let (link, monitor) = [(true, false), (false, true), (true, true)][self.random(3)];
        self.pending_spawns.insert(reference.clone(), (me.clone(), line));
        let request = SpawnRequest {
            reference,
            from: me.clone(),
            group_leader: me.clone(),
            module: atom("worker"),
            function: atom("run"),
            arity: 0,
            options: SpawnOptions { link, monitor },
        };
        self.send_in_order(line, (local, remote), format!("{me:?} spawns"), Control::SpawnRequest(Box::new(request)));
    }

    pub(super) fn demonitor(&mut self, me: &Pid, reference: &Reference) {
        if let Some(watch) = self.process(me).table.unwatch(reference) {
            self.process(me).journal.watching.remove(reference);
            self.send_demonitor(me, reference.clone(), watch);
        }
    }

    pub(super) fn random_action(&mut self) {
        let Some(me) = self.any() else { return };
        let index = self.random(self.known.len());
        let peer = self.known[index].clone();
        match self.random(28) {
            0..6 => self.link(&me, &peer),
            _ if self.processes_per_node == 1 && self.random(2) == 0 => self.unlink(&me, &peer),
            6..10 => self.unlink(&me, &peer),
            10..14 if self.random(3) == 0 => self.monitor(&me, &Monitored::Name(node_of(&peer))),
            10..14 => self.monitor(&me, &Monitored::Pid(peer)),
            14..16 => {
                let mut set: Vec<Reference> = self.process(&me).journal.watching.keys().cloned().collect();
                set.sort();
                if !set.is_empty() {
                    let index = self.random(set.len());
                    self.demonitor(&me, &set[index]);
                }
            }
            // Register or unregister the node's single name.
            16 => self.names[node_of(&me)] = Some(me.clone()),
            17 => self.names[node_of(&me)] = None,
            18..20 => {
                let index = self.random(self.aliases.len().max(1));
                let Some((alias, owner)) = self.aliases.iter().nth(index).map(|(a, o)| (a.clone(), o.clone())) else {
                    return;
                };
                if let Some(line) = self.up.get(&(node_of(&me), node_of(&owner))).copied() {
                    self.send(line, &owner, &me, Control::AliasSend { from: me.clone(), to: alias });
                }
            }
            20 if self.processes_per_node > 1 || self.random(4) == 0 => {
                self.exit(&me);
                self.spawn(node_of(&me));
            }
            21 if self.processes_per_node > 1 => self.exit(&me),
            22 if self.processes_per_node > 1 || self.random(4) == 0 => {
                // One side notices the disconnect now. The other notices later, at the latest when they reconnect.
                let a = self.random(NODES);
                let b = self.random(NODES);
                self.notice_disconnect(a, b);
            }
            // Limit the number of spawned processes, because they never exit by themselves.
            23..26 if self.processes.len() < NODES * (self.processes_per_node + 2) => {
                self.spawn_on(&me, node_of(&peer))
            }
            26 if self.processes.len() > NODES * self.processes_per_node => self.exit(&me),
            _ if self.random(10) == 0 => self.restart(node_of(&me)),
            _ => {}
        }
    }

    pub(super) fn restart(&mut self, node: usize) {
        let old: Vec<Pid> = self.processes.keys().filter(|pid| node_of(pid) == node).cloned().collect();
        // The node stops without sending any signals.
        for pid in old.iter() {
            self.processes.remove(pid);
        }
        self.aliases.retain(|_, owner| node_of(owner) != node);
        self.names[node] = None;
        for peer in 0..NODES {
            self.notice_disconnect(node, peer);
        }
        self.creations[node] += 1;
        for _ in 0..self.processes_per_node {
            self.spawn(node);
        }
    }
}
