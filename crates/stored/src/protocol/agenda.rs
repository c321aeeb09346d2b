//! The entities of one kind that have due tasks, as far as a host knows. Only the store knows all of them.

use std::collections::{BTreeMap, HashMap};

use super::rows::{Id, MAX_PAGE, Time};
use super::task::Isolation;

/// How many entities work on their tasks at once. This paces the alarms that are overdue after a downtime.
const MAX_BUSY: usize = 2000;

/// One request to an entity to run its tasks.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Turn {
    /// The entity looks for tasks that became due from this time on.
    pub(crate) since: Option<Time>,
    /// Without such a time, it only reads the queues of these senders.
    pub(crate) arrivals: BTreeMap<Sender, Arrival>,
    pub(crate) isolation: Isolation,
}

/// The kind and the id of an entity that has sent a message.
pub(crate) type Sender = (String, String);

/// The messages that one sender has announced. They may have run already, and the queue may have others.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Arrival {
    pub(crate) since: Time,
    pub(crate) first: u64,
    pub(crate) last: u64,
}

impl Turn {
    pub(crate) fn since(since: Time) -> Turn {
        Turn { since: Some(since), ..Turn::default() }
    }

    pub(crate) fn for_message(sender: Sender, number: u64, due: Time) -> Turn {
        let arrival = Arrival { since: due, first: number, last: number };
        Turn { arrivals: BTreeMap::from([(sender, arrival)]), ..Turn::default() }
    }

    /// Returns a time from which a search finds all of its tasks.
    pub(crate) fn earliest(&self) -> Time {
        self.arrivals.values().map(|arrival| arrival.since).chain(self.since).min().unwrap_or(Time::MAX)
    }

    fn merge(&mut self, other: Turn) {
        self.isolation = self.isolation.max(other.isolation);
        if self.since.is_some() || other.since.is_some() || self.arrivals.len() >= MAX_PAGE {
            self.since = Some(self.earliest().min(other.earliest()));
            return self.arrivals.clear();
        }
        for (sender, new) in other.arrivals {
            let known = self.arrivals.entry(sender).or_insert(new);
            *known = Arrival {
                since: known.since.min(new.since),
                first: known.first.min(new.first),
                last: known.last.max(new.last),
            };
        }
    }
}

#[derive(Default)]
struct Entry {
    next: Option<Turn>,
    running: Option<Turn>,
}

#[derive(Default)]
pub(crate) struct Agenda {
    entries: HashMap<Id, Entry>,
    /// The entries that nobody works on yet.
    unstarted: Vec<Id>,
    /// The earliest time among the tasks that there was no room for.
    missed: Option<Time>,
}

impl Agenda {
    /// Asks for a turn, and returns whether the entity is on the agenda.
    pub(crate) fn add(&mut self, id: &Id, turn: Turn) -> bool {
        if !self.entries.contains_key(id) {
            if self.is_full() {
                return false;
            }
            self.unstarted.push(Id::clone(id));
        }
        match &mut self.entries.entry(Id::clone(id)).or_default().next {
            Some(next) => next.merge(turn),
            none => *none = Some(turn),
        }
        true
    }

    /// Like [`add`](Agenda::add), for a task that a poll may have passed already.
    pub(crate) fn add_or_remember(&mut self, id: &Id, turn: Turn) {
        let since = turn.earliest();
        if !self.add(id, turn) {
            self.missed = Some(self.missed.map_or(since, |missed| missed.min(since)));
        }
    }

    pub(crate) fn take_missed(&mut self) -> Option<Time> {
        self.missed.take()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.entries.len() >= MAX_BUSY
    }

    pub(crate) fn contains(&self, id: &Id) -> bool {
        self.entries.contains_key(id)
    }

    /// Returns the new entries. For each, call [`next_turn`](Agenda::next_turn) until that returns `None`.
    pub(crate) fn take_unstarted(&mut self) -> Vec<Id> {
        std::mem::take(&mut self.unstarted)
    }

    /// Ends an entity's turn, and returns its next. Without one, the entity leaves the agenda.
    pub(crate) fn next_turn(&mut self, id: &Id) -> Option<Turn> {
        let next = std::mem::take(self.entries.get_mut(id)?).next;
        if next.is_none() {
            self.entries.remove(id);
        }
        next
    }

    /// Records that a turn has its isolation, and begins.
    pub(crate) fn begin(&mut self, id: &Id, turn: Turn) {
        if let Some(entry) = self.entries.get_mut(id) {
            entry.running = Some(turn);
        }
    }

    /// Takes an entity's turn. A request from its shard's former host has none here.
    pub(crate) fn take_running(&mut self, id: &Id) -> Turn {
        self.entries.get_mut(id).and_then(|entry| entry.running.take()).unwrap_or(Turn::since(Time::MIN))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn task_that_arrives_during_a_turn_gets_another() {
        let mut agenda = Agenda::default();
        let id = Id::from("a");
        agenda.add(&id, Turn::since(Time(5)));
        assert_eq!(agenda.next_turn(&id), Some(Turn::since(Time(5))));
        for due in [9, 3, 7] {
            agenda.add(&id, Turn::since(Time(due)));
        }
        assert_eq!(agenda.take_unstarted().len(), 1);
        assert_eq!(agenda.next_turn(&id), Some(Turn::since(Time(3))));
        assert_eq!(agenda.next_turn(&id), None);
        assert!(!agenda.contains(&id));
    }

    #[test]
    fn arrivals_become_a_search_next_to_one_or_when_they_are_too_many() {
        let arrival = |sender: usize, due| Turn::for_message(("k".to_owned(), sender.to_string()), 1, Time(due));
        let mut agenda = Agenda::default();
        let id = Id::from("a");
        for turn in [arrival(1, 4), Turn::since(Time(6)), arrival(2, 5)] {
            agenda.add(&id, turn);
        }
        assert_eq!(agenda.next_turn(&id), Some(Turn::since(Time(4))));
        for sender in 0..=MAX_PAGE {
            agenda.add(&id, arrival(sender, 7 + sender as i64));
        }
        assert_eq!(agenda.next_turn(&id), Some(Turn::since(Time(7))));
    }

    #[test]
    fn full_agenda_remembers_the_earliest_time_that_it_has_missed() {
        let mut agenda = Agenda::default();
        for number in 0..MAX_BUSY as i64 + 5 {
            agenda.add_or_remember(&number.to_string().into(), Turn::since(Time(number)));
        }
        assert_eq!(agenda.take_unstarted().len(), MAX_BUSY);
        assert_eq!(agenda.take_missed(), Some(Time(MAX_BUSY as i64)));
    }
}
