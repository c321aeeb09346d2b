//! Handles incoming signals like `process::incoming`, and checks exit notifications.

use beamline_proto::control::{Control, Target};
use beamline_proto::ties::Watcher;
use beamline_term::{Pid, Reference};
use bytes::Bytes;

use super::{Line, Side, World, reason};

impl World {
    pub(super) fn arrive(&mut self, line: Line, side: Side, control: Control, payload: Bytes) {
        match control {
            // `check_order` verifies their delivery. They have no other effect.
            Control::Send { .. } | Control::RegSend { .. } | Control::AliasSend { .. } => {}
            Control::Exit2 { to, .. } => {
                if self.process(&to).is_some_and(|process| !process.traps) {
                    self.end(&to, &payload);
                }
            }
            Control::Link { from, to } => match self.process(&to) {
                Some(process) => {
                    let is_late = process.ties.linked(&from, Some(line));
                    assert!(!is_late, "a lost connection must be reported before a new one is used");
                    if process.ties.links().any(|peer| *peer == from) {
                        process.linked.insert(from);
                    }
                }
                None => {
                    let control = Control::Exit { from: to.clone(), to: from };
                    self.post(line, side, Some(&to), control, reason("noproc"));
                }
            },
            Control::UnlinkId { id, from, to } => {
                if let Some(process) = self.process(&to) {
                    process.ties.unlinked(&from, &line);
                    if !process.ties.links().any(|peer| *peer == from) {
                        process.linked.remove(&from);
                    }
                }
                let control = Control::UnlinkIdAck { id, from: to.clone(), to: from };
                self.post(line, side, Some(&to), control, Bytes::new());
            }
            Control::UnlinkIdAck { id, from, to } => {
                if let Some(process) = self.process(&to) {
                    process.ties.unlink_acknowledged(&from, id, &line);
                }
            }
            Control::Exit { from, to } => {
                if self.process(&to).is_some_and(|process| process.ties.exited(&from, Some(&line))) {
                    assert!(self.exited_with(&from, &payload), "{to:?} received a wrong exit reason for {from:?}");
                    self.told_exit(&to, &from, &payload);
                }
            }
            Control::Monitor { from, to, reference } => {
                let (pid, name) = match &to {
                    Target::Pid(pid) => (Some(pid.clone()), None),
                    Target::Name(name) => (self.nodes[side].named.clone(), Some(name.clone())),
                };
                match pid.as_ref().and_then(|pid| self.process(pid)) {
                    Some(process) => process.ties.watched(reference, Watcher { pid: from, name, line: Some(line) }),
                    None => {
                        let control = Control::MonitorExit { from: to, to: from, reference };
                        self.post(line, side, pid.as_ref(), control, reason("noproc"));
                    }
                }
            }
            Control::Demonitor { reference, .. } => {
                // The name may belong to another process by now.
                for process in self.nodes[side].processes.values_mut() {
                    process.ties.unwatched(&reference, Some(&line));
                }
            }
            Control::MonitorExit { from, to, reference } => {
                if self.process(&to).is_some_and(|process| process.ties.down(&reference, Some(&line)).is_some()) {
                    let is_correct = match &from {
                        Target::Pid(pid) => self.exited_with(pid, &payload),
                        Target::Name(_) => {
                            payload == reason("noproc") || self.ended.values().any(|why| *why == payload)
                        }
                    };
                    assert!(is_correct, "{to:?} received a wrong exit reason for {from:?}");
                    self.told_down(&to, &reference);
                }
            }
            other => panic!("unexpected signal {other:?}"),
        }
    }

    /// Returns whether the process has exited and this is its exit reason or `noproc`.
    fn exited_with(&self, pid: &Pid, why: &Bytes) -> bool {
        !self.is_alive(pid) && (self.ended.get(pid) == Some(why) || *why == reason("noproc"))
    }

    /// Handles the loss of a connection on one side.
    pub(super) fn lost(&mut self, line: Line, side: Side) {
        let local: Vec<Pid> = self.nodes[side].processes.keys().cloned().collect();
        for pid in local {
            let Some(process) = self.process(&pid) else { continue };
            let mut lost = process.ties.lost(&line);
            lost.links.sort();
            for (reference, _) in lost.watches {
                self.told_down(&pid, &reference);
            }
            for peer in lost.links {
                self.told_exit(&pid, &peer, &reason("noconnection"));
            }
        }
    }

    fn told_exit(&mut self, own: &Pid, peer: &Pid, why: &Bytes) {
        let Some(process) = self.process(own) else { return };
        assert!(process.linked.remove(peer), "{own:?} received a duplicate or unexpected exit from {peer:?}");
        if !process.traps {
            self.end(own, why);
        }
    }

    fn told_down(&mut self, own: &Pid, reference: &Reference) {
        let Some(process) = self.process(own) else { return };
        assert!(process.watching.remove(reference).is_some(), "{own:?} received a duplicate or unexpected DOWN");
    }
}
