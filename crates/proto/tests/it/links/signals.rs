//! The handling of incoming signals in the simulation.

use super::*;

impl Simulation {
    pub(super) fn handle_signal(&mut self, line: ConnectionId, at: usize, control: Control) {
        match control {
            Control::Link { from, to } => match self.processes.get_mut(&to) {
                Some(process) => {
                    process.linked(&from, line);
                }
                None => self.send(line, &from.clone(), &to.clone(), Control::Exit { from: to, to: from }),
            },
            Control::UnlinkId { id, from, to } => {
                if let Some(process) = self.processes.get_mut(&to) {
                    let before = process.table.links().count();
                    process.table.unlinked(&from, &line);
                    if process.table.links().count() < before {
                        *process.journal.ended.entry(from.clone()).or_default() += 1;
                        process.journal.open.remove(&from);
                    }
                }
                self.send(line, &from.clone(), &to.clone(), Control::UnlinkIdAck { id, from: to, to: from });
            }
            Control::UnlinkIdAck { id, from, to } => {
                if let Some(process) = self.processes.get_mut(&to) {
                    process.table.unlink_acknowledged(&from, id, &line);
                }
            }
            Control::Exit { from, to } => {
                if self.processes.get_mut(&to).is_some_and(|process| process.table.exited(&from, Some(&line))) {
                    self.deliver_exit(&to, &from);
                }
            }
            Control::Monitor { from, to: Target::Pid(to), reference } => match self.processes.get_mut(&to) {
                Some(process) => {
                    process.table.watched(reference, Watcher { pid: from, name: None, line: Some(line) });
                }
                None => {
                    let control = Control::MonitorExit { from: Target::Pid(to.clone()), to: from.clone(), reference };
                    self.send(line, &from, &to, control);
                }
            },
            Control::Monitor { from, to: Target::Name(name), reference } => match self.names[at].clone() {
                Some(to) => {
                    let watcher = Watcher { pid: from, name: Some(name), line: Some(line) };
                    self.process(&to).table.watched(reference, watcher);
                }
                None => {
                    let order = format!("name {from:?}");
                    let remote = node_of(&from);
                    let control = Control::MonitorExit { from: Target::Name(name), to: from, reference };
                    self.send_in_order(line, (at, remote), order, control);
                }
            },
            Control::Demonitor { to: Target::Pid(to), reference, .. } => {
                if let Some(process) = self.processes.get_mut(&to) {
                    process.table.unwatched(&reference, Some(&line));
                }
            }
            Control::Demonitor { reference, .. } => self.unwatched_by_name(at, &reference, Some(line)),
            Control::MonitorExit { to, reference, .. } => {
                if let Some(process) = self.processes.get_mut(&to)
                    && process.table.down(&reference, Some(&line)).is_some()
                {
                    self.deliver_down(&to, &reference);
                }
            }
            Control::SpawnRequest(request) => {
                let SpawnRequest { reference, from, options, .. } = *request;
                let pid = self.spawn(at);
                let process = self.process(&pid);
                if options.link {
                    process.linked(&from, line);
                }
                if options.monitor {
                    let watcher = Watcher { pid: from.clone(), name: None, line: Some(line) };
                    process.table.watched(reference.clone(), watcher);
                }
                let flags = u8::from(options.link) | u8::from(options.monitor) << 1;
                let reply = Control::SpawnReply { reference, to: from.clone(), flags, result: Ok(pid.clone()) };
                self.send(line, &from, &pid, reply);
            }
            Control::SpawnReply { reference, to, flags, result: Ok(pid) } => {
                self.handle_spawn_reply(line, reference, &to, flags, pid);
            }
            Control::AliasSend { to, .. } => {
                let Some(owner) = self.aliases.get(&to).cloned() else { return };
                let Some(process) = self.processes.get_mut(&owner) else { return };
                let Some(delivery) = process.table.deliver_to_alias(&to) else { return };
                if let Some(watch) = delivery.unwatched {
                    self.process(&owner).journal.watching.remove(&to);
                    self.send_demonitor(&owner, to, watch);
                }
            }
            other => panic!("unexpected signal {other:?}"),
        }
    }

    /// Handles a spawn reply. The link and monitor are set up before any other signal from the new process is handled.
    pub(super) fn handle_spawn_reply(
        &mut self,
        line: ConnectionId,
        reference: Reference,
        me: &Pid,
        flags: u8,
        pid: Pid,
    ) {
        let request = self.pending_spawns.remove(&reference);
        assert_eq!(request, Some((me.clone(), line)), "the reply arrives on the request's connection");
        let is_linked = flags & 1 != 0;
        let is_watched = flags & 2 != 0;
        let has_given_up = self.random(8) == 0;
        if let Some(process) = self.processes.get_mut(me)
            && (!has_given_up || process.table.links().any(|peer| *peer == pid))
        {
            if is_linked {
                process.linked(&pid, line);
            }
            if is_watched {
                let object = Monitored::Pid(pid);
                process.watch(reference, object, Some(line));
            }
            return;
        }
        if is_linked {
            self.send(line, &pid, me, Control::Exit { from: me.clone(), to: pid.clone() });
        }
        if is_watched {
            let to = Target::Pid(pid.clone());
            self.send(line, &pid, me, Control::Demonitor { from: me.clone(), to, reference });
        }
    }

    /// Removes a monitor that was set by name. The name may belong to another process by now.
    pub(super) fn unwatched_by_name(&mut self, node: usize, reference: &Reference, line: Option<ConnectionId>) {
        let processes = self.processes.iter_mut().filter(|(pid, _)| node_of(pid) == node);
        for (_, process) in processes {
            process.table.unwatched(reference, line.as_ref());
        }
    }

    pub(super) fn deliver_exit(&mut self, pid: &Pid, peer: &Pid) {
        let Some(process) = self.processes.get_mut(pid) else { return };
        assert!(process.journal.open.remove(peer), "{pid:?} got an unexpected exit signal from {peer:?}");
        *process.journal.ended.entry(peer.clone()).or_default() += 1;
        if !process.traps {
            self.exit(&pid.clone());
        }
    }

    pub(super) fn deliver_down(&mut self, pid: &Pid, reference: &Reference) {
        if let Some(process) = self.processes.get_mut(pid) {
            let known = process.journal.watching.remove(reference);
            assert!(known.is_some(), "{pid:?} got a duplicate DOWN, or one for a removed monitor");
        }
    }
}
