//! Rules about the senders and receivers of signals.
//!
//! Signals from one process to another must stay in order, and some signals can only come from a process on the sending
//! node.

use beamline_term::Pid;

use super::{Control, Target};

impl Control {
    /// Returns true if this signal is allowed to arrive before `earlier`, which was sent first.
    ///
    /// Two signals stay in order if they could have the same sender and the same receiver. A name or an alias could
    /// refer to any process.
    pub fn may_overtake(&self, earlier: &Control) -> bool {
        let (Some((from, to)), Some((earlier_from, earlier_to))) = (self.endpoints(), earlier.endpoints()) else {
            return true;
        };
        let differ = |one: Option<&Pid>, two: Option<&Pid>| one.zip(two).is_some_and(|(one, two)| one != two);
        differ(from, earlier_from) || differ(to, earlier_to)
    }

    /// Returns the sender, for signals whose sender must be on the sending node: links, link exits, monitors and spawn
    /// requests. Messages can name any sender, so they return `None`.
    pub fn required_sender(&self) -> Option<&Pid> {
        match self {
            Control::Link { from, .. }
            | Control::Exit { from, .. }
            | Control::UnlinkId { from, .. }
            | Control::UnlinkIdAck { from, .. }
            | Control::Monitor { from, .. }
            | Control::Demonitor { from, .. } => Some(from),
            Control::SpawnRequest(request) => Some(&request.from),
            _ => None,
        }
    }

    /// Returns the sender and the receiver, each if it is given as a pid. Returns `None` for spawn requests and
    /// replies, because the new process has not sent or received any earlier signal.
    fn endpoints(&self) -> Option<(Option<&Pid>, Option<&Pid>)> {
        fn pid(target: &Target) -> Option<&Pid> {
            if let Target::Pid(pid) = target { Some(pid) } else { None }
        }
        Some(match self {
            Control::Link { from, to }
            | Control::Exit { from, to }
            | Control::Exit2 { from, to }
            | Control::UnlinkId { from, to, .. }
            | Control::UnlinkIdAck { from, to, .. } => (Some(from), Some(to)),
            // `from` is the new leader, not the sender, which could be any process.
            Control::GroupLeader { to, .. } => (None, Some(to)),
            Control::Send { from, to } => (from.as_ref(), Some(to)),
            Control::RegSend { from, .. } | Control::RegExit2 { from, .. } => (Some(from), None),
            Control::AliasSend { from, .. } | Control::AliasExit2 { from, .. } => (Some(from), None),
            Control::Monitor { from, to, .. } | Control::Demonitor { from, to, .. } => (Some(from), pid(to)),
            Control::MonitorExit { from, to, .. } => (pid(from), Some(to)),
            Control::SpawnRequest(_) | Control::SpawnReply { .. } => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beamline_term::{Creation, Origin, Reference, atom};

    fn pid(id: u32) -> Pid {
        Pid::new(atom("a@h"), id, 0, Creation::new(7))
    }

    #[test]
    fn overtakes_only_when_sender_or_receiver_differs() {
        let send = |from, to| Control::Send { from: Some(pid(from)), to: pid(to) };
        let named = |from| Control::RegSend { from: pid(from), to: atom("rex") };
        let earlier = send(1, 2);
        assert!(!send(1, 2).may_overtake(&earlier));
        assert!(send(3, 2).may_overtake(&earlier));
        assert!(send(1, 3).may_overtake(&earlier));
        assert!(!named(1).may_overtake(&earlier), "the name could belong to process 2");
        assert!(named(3).may_overtake(&earlier));
        assert!(!earlier.may_overtake(&named(1)));
        assert!(!Control::Exit { from: pid(1), to: pid(2) }.may_overtake(&earlier));
        assert!(!Control::Send { from: None, to: pid(2) }.may_overtake(&earlier));
        let leader = |to| Control::GroupLeader { from: pid(9), to: pid(to) };
        assert!(!leader(2).may_overtake(&earlier), "process 1 could have sent it");
        assert!(leader(3).may_overtake(&earlier));
        let reference = Reference::at(&Origin::new(atom("a@h"), Creation::new(7)), &[1]).unwrap_or_else(|_| panic!());
        let down = |from| Control::MonitorExit { from, to: pid(2), reference: reference.clone() };
        assert!(!down(Target::Name(atom("me"))).may_overtake(&earlier), "the name could belong to process 1");
        assert!(down(Target::Pid(pid(3))).may_overtake(&earlier));
        let reply = Control::SpawnReply { reference, to: pid(2), flags: 0, result: Ok(pid(1)) };
        assert!(reply.may_overtake(&earlier));
    }
}
