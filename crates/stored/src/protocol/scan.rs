//! A pass over the due tasks of one kind in the order of their times, a page at a time.
//!
//! A task with an earlier time can be committed later, so no single pass finds all of them.

use std::collections::BTreeSet;
use std::time::Duration;

use super::agenda::{Agenda, Turn};
use super::queries::{DueGroup, ask};
use super::rows::{Id, LIST, Shard, Time};

/// The shortest period that one query covers, and the most slices.
const MIN_SLICE: Duration = Duration::from_secs(1);
const MAX_SLICES: u32 = 256;

pub(crate) struct Scan {
    since: Time,
    /// The end of the period that the last query asked for, and whether that was the present.
    until: Time,
    reaches_present: bool,
    /// The entities on the agenda that have tasks at exactly `since`.
    skipped: BTreeSet<Id>,
    /// Each query covers this fraction of the time that is left. A page's limit does not count deleted rows, so next to an old
    /// transaction, only this can make a query quicker.
    slices: u32,
}

impl Scan {
    pub(crate) fn new(since: Time) -> Scan {
        Scan { since, until: since, reaches_present: false, skipped: BTreeSet::new(), slices: 1 }
    }

    pub(crate) fn position(&self) -> Time {
        self.since
    }

    pub(crate) fn move_to(&mut self, since: Time) {
        self.since = since;
        self.skipped.clear();
    }

    /// Makes the next queries cover less, after one that was slow.
    pub(crate) fn narrow(&mut self) {
        self.slices = MAX_SLICES.min(4 * self.slices);
    }

    pub(crate) fn widen(&mut self) {
        self.slices = self.slices.div_ceil(2);
    }

    pub(crate) fn query(&mut self, shards: Vec<Shard>, agenda: &Agenda, now: Time) -> ask::DueEntities {
        // The clock can go back.
        self.since = self.since.min(now);
        self.until = self.since.after(MIN_SLICE.max(now.since(self.since) / self.slices)).min(now);
        self.reaches_present = self.until == now;
        self.skipped.retain(|id| agenda.contains(id));
        ask::DueEntities {
            shards,
            skipped: self.skipped.iter().cloned().collect(),
            since: self.since,
            until: self.until,
        }
    }

    /// Puts the entities of the last query's answer on the agenda. Returns the end of its period if the pass is complete.
    pub(crate) fn advance(&mut self, mut groups: Vec<DueGroup>, agenda: &mut Agenda) -> Option<Time> {
        let is_full_page = groups.iter().map(|group| group.count).sum::<usize>() >= LIST;
        let last = groups.iter().map(|group| group.until).max().filter(|_| is_full_page);
        let mut resume = last;
        groups.sort_by_key(|group| group.since);
        for DueGroup { id, since, .. } in &groups {
            if id.as_ref().is_some_and(|id| !agenda.add(id, Turn::since(*since))) {
                resume = Some(resume.map_or(*since, |resume| resume.min(*since)));
            }
        }
        let Some(resume) = resume else {
            self.move_to(Time(self.until.0 + 1));
            return self.reaches_present.then_some(self.until);
        };
        if resume != self.since {
            self.move_to(resume);
        }
        for group in groups.into_iter().filter(|group| group.since <= resume && resume <= group.until) {
            self.skipped.extend(group.id.filter(|id| agenda.contains(id)));
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    /// Answers like a store. The tasks are sorted by their times, and the odd entities are on another host.
    fn answer(tasks: &[(Time, u32)], query: ask::DueEntities) -> Vec<DueGroup> {
        let ask::DueEntities { skipped, since, until, .. } = query;
        let own = |entity: u32| entity.is_multiple_of(2).then(|| Id::from(entity.to_string()));
        let skipped = BTreeSet::from_iter(skipped);
        let counts = |due: Time, entity| due > since || own(entity).is_some_and(|id| !skipped.contains(&id));
        let page = tasks.iter().filter(|(due, entity)| (since..=until).contains(due) && counts(*due, *entity));
        let mut groups = BTreeMap::new();
        for &(due, entity) in page.take(LIST) {
            let group = groups.entry(own(entity)).or_insert(DueGroup {
                id: own(entity),
                since: due,
                until: due,
                count: 0,
                unannounced: 0,
            });
            group.until = due;
            group.count += 1;
        }
        groups.into_values().collect()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        /// Entity 0 never finishes a task. The others run theirs from the time that the agenda names.
        #[test]
        fn pass_finds_every_task(times in 1..40_i64, entities in 1..9000_u32, stuck in 0..4000_i64, is_slow: bool) {
            let mut tasks: Vec<_> = (0..9000).map(|n| (Time(i64::from(n) * 7 % times * 500), n % entities + 1)).collect();
            tasks.extend((0..stuck).map(|n| (Time(n % times * 500), 0)));
            tasks.sort();
            let mut agenda = Agenda::default();
            let mut scan = Scan::new(Time::MIN);
            if is_slow {
                scan.narrow();
            }
            let mut is_complete = false;
            for round in 0..200 {
                if !is_complete {
                    let query = scan.query(Vec::new(), &agenda, Time(20_000));
                    is_complete = scan.advance(answer(&tasks, query), &mut agenda).is_some();
                }
                if round % 5 == 4 {
                    let mut turns = BTreeMap::new();
                    for id in agenda.take_unstarted().into_iter().filter(|id| &**id != "0") {
                        while let Some(turn) = agenda.next_turn(&id) {
                            turns.insert(id.parse::<u32>().expect("a number"), turn.earliest());
                        }
                    }
                    tasks.retain(|(due, entity)| turns.get(entity).is_none_or(|since| due < since));
                }
            }
            prop_assert!(is_complete);
            prop_assert!(tasks.iter().all(|(_, entity)| *entity == 0 || !entity.is_multiple_of(2)));
        }
    }
}
