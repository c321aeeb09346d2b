//! Checks that every signal was delivered exactly once and that no state is left behind.

use super::*;

impl Simulation {
    pub(super) fn settle(&mut self) {
        // Let both sides notice any half-closed connection.
        for a in 0..NODES {
            for b in 0..NODES {
                if self.up.get(&(b, a)) != self.up.get(&(a, b)) {
                    self.notice_disconnect(a, b);
                    self.notice_disconnect(b, a);
                }
            }
        }
        while self.deliver_one() {}
    }

    pub(super) fn check(&self) {
        for (pid, process) in &self.processes {
            let links: HashSet<&Pid> = process.table.links().collect();
            for peer in &links {
                let back = self.processes.get(*peer).is_some_and(|other| other.table.links().any(|end| end == pid));
                assert!(back, "{pid:?} is linked to {peer:?}, but not vice versa");
            }
            let journal = &process.journal;
            for (peer, established) in &journal.established {
                let ended = journal.ended.get(peer).copied().unwrap_or(0) + u32::from(links.contains(peer));
                assert_eq!(*established, ended, "every link from {pid:?} to {peer:?} is active or was removed once");
            }
            assert_eq!(
                links,
                journal.open.iter().collect(),
                "{pid:?} expects exit signals from exactly its linked processes"
            );
        }
        // A monitor that only one side knows about would either never fire or leak.
        let mut set: Vec<(&Pid, Monitored)> = Vec::new();
        let mut known: Vec<(&Pid, Monitored)> = Vec::new();
        for (pid, process) in &self.processes {
            set.extend(process.journal.watching.values().map(|object| (pid, object.clone())));
            known.extend(process.table.watchers().map(|watcher| match watcher.name {
                None => (&watcher.pid, Monitored::Pid(pid.clone())),
                Some(_) => (&watcher.pid, Monitored::Name(node_of(pid))),
            }));
        }
        set.sort();
        known.sort();
        assert_eq!(set, known, "both sides agree on the monitors");
        assert!(self.pending_spawns.is_empty(), "every spawn request got a reply or lost its connection");
    }

    /// Removes every link, monitor and alias, and checks that all tables end up empty.
    pub(super) fn remove_everything(&mut self) {
        let pids: Vec<Pid> = self.processes.keys().cloned().collect();
        for pid in &pids {
            let peers: Vec<Pid> = self.process(pid).table.links().cloned().collect();
            for peer in peers {
                self.unlink(pid, &peer);
            }
            let set: Vec<Reference> = self.process(pid).journal.watching.keys().cloned().collect();
            for reference in set {
                self.demonitor(pid, &reference);
            }
            let aliases: Vec<Reference> =
                self.aliases.iter().filter(|(_, owner)| *owner == pid).map(|(alias, _)| alias.clone()).collect();
            for alias in aliases {
                self.process(pid).table.unalias(&alias);
            }
        }
        self.settle();
        for (pid, process) in &self.processes {
            assert!(process.table.is_empty(), "{pid:?} still has {:?}", process.table);
        }
    }
}
