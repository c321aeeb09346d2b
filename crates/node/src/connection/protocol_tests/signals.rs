//! Handles incoming signals like `process::incoming`, and checks exit notifications.

use beamline_proto::control::{Control, Target};
use beamline_proto::links::Watcher;
use beamline_term::{Pid, Reference};
use bytes::Bytes;

use super::{ConnectionId, Side, World, reason};

impl World {
    pub(super) fn handle_signal(&mut self, line: ConnectionId, side: Side, control: Control, payload: Bytes) {
        match control {
            // `check_order` verifies their delivery. They have no other effect.
            Control::Send { .. } | Control::RegSend { .. } | Control::AliasSend { .. } => {}
            Control::Exit2 { to, .. } => {
                if self.process(&to).is_some_and(|process| !process.traps) {
                    self.exit(&to, &payload);
                }
            }
            Control::Link { from, to } => match self.process(&to) {
                Some(process) => {
                    let is_late = process.links.linked(&from, Some(line));
                    assert!(!is_late, "a lost connection must be reported before a new one is used");
                    if process.links.links().any(|peer| *peer == from) {
                        process.linked.insert(from);
                    }
                }
                None => {
                    let control = Control::Exit { from: to.clone(), to: from };
                    self.enqueue(line, side, Some(&to), control, reason("noproc"));
                }
            },
            Control::UnlinkId { id, from, to } => {
                if let Some(process) = self.process(&to) {
                    process.links.unlinked(&from, &line);
                    if !process.links.links().any(|peer| *peer == from) {
                        process.linked.remove(&from);
                    }
                }
                let control = Control::UnlinkIdAck { id, from: to.clone(), to: from };
                self.enqueue(line, side, Some(&to), control, Bytes::new());
            }
            Control::UnlinkIdAck { id, from, to } => {
                if let Some(process) = self.process(&to) {
                    process.links.unlink_acknowledged(&from, id, &line);
                }
            }
            Control::Exit { from, to } => {
                if self.process(&to).is_some_and(|process| process.links.exited(&from, Some(&line))) {
                    assert!(self.exited_with(&from, &payload), "{to:?} received a wrong exit reason for {from:?}");
                    self.deliver_exit(&to, &from, &payload);
                }
            }
            Control::Monitor { from, to, reference } => {
                let (pid, name) = match &to {
                    Target::Pid(pid) => (Some(pid.clone()), None),
                    Target::Name(name) => (self.nodes[side].named.clone(), Some(name.clone())),
                };
                match pid.as_ref().and_then(|pid| self.process(pid)) {
                    Some(process) => process.links.watched(reference, Watcher { pid: from, name, line: Some(line) }),
                    None => {
                        let control = Control::MonitorExit { from: to, to: from, reference };
                        self.enqueue(line, side, pid.as_ref(), control, reason("noproc"));
                    }
                }
            }
            Control::Demonitor { reference, .. } => {
                // The name may belong to another process by now.
                for process in self.nodes[side].processes.values_mut() {
                    process.links.unwatched(&reference, Some(&line));
                }
            }
            Control::MonitorExit { from, to, reference } => {
                if self.process(&to).is_some_and(|process| process.links.down(&reference, Some(&line)).is_some()) {
                    let is_correct = match &from {
                        Target::Pid(pid) => self.exited_with(pid, &payload),
                        Target::Name(_) => {
                            payload == reason("noproc")
                                || self.exit_reasons.values().any(|exit_reason| *exit_reason == payload)
                        }
                    };
                    assert!(is_correct, "{to:?} received a wrong exit reason for {from:?}");
                    self.deliver_down(&to, &reference);
                }
            }
            other => panic!("unexpected signal {other:?}"),
        }
    }

    /// Returns whether the process has exited and this is its exit reason or `noproc`.
    fn exited_with(&self, pid: &Pid, exit_reason: &Bytes) -> bool {
        !self.is_alive(pid) && (self.exit_reasons.get(pid) == Some(exit_reason) || *exit_reason == reason("noproc"))
    }

    /// Handles the loss of a connection on one side.
    pub(super) fn lost(&mut self, line: ConnectionId, side: Side) {
        let local: Vec<Pid> = self.nodes[side].processes.keys().cloned().collect();
        for pid in local {
            let Some(process) = self.process(&pid) else { continue };
            let mut lost = process.links.lost(&line);
            lost.links.sort();
            for (reference, _) in lost.watches {
                self.deliver_down(&pid, &reference);
            }
            for peer in lost.links {
                self.deliver_exit(&pid, &peer, &reason("noconnection"));
            }
        }
    }

    fn deliver_exit(&mut self, local: &Pid, peer: &Pid, exit_reason: &Bytes) {
        let Some(process) = self.process(local) else { return };
        assert!(process.linked.remove(peer), "{local:?} received a duplicate or unexpected exit from {peer:?}");
        if !process.traps {
            self.exit(local, exit_reason);
        }
    }

    fn deliver_down(&mut self, local: &Pid, reference: &Reference) {
        let Some(process) = self.process(local) else { return };
        assert!(process.watching.remove(reference).is_some(), "{local:?} received a duplicate or unexpected DOWN");
    }
}
