//! Turns the ordered steps of a batch into sets, so that a store needs one statement for each.

use std::collections::BTreeMap;

use serde::Serialize;

use super::rows::{Id, Queue, Shard, ShardWrite, TaskRow, TaskStep, Time};

/// A row with the shard that writes it. It only applies if that shard's write does.
#[derive(Serialize)]
pub(crate) struct Owned<Row> {
    pub(crate) owner: Shard,
    #[serde(flatten)]
    pub(crate) row: Row,
}

#[derive(Serialize)]
pub(crate) struct Place<'a> {
    #[serde(flatten)]
    pub(crate) queue: &'a Queue,
    pub(crate) number: u64,
    /// For a message that has run, the id that it must have.
    #[serde(skip)]
    pub(crate) delivery_id: Option<&'a str>,
}

#[derive(Serialize)]
pub(crate) struct Entity<'a> {
    pub(crate) id: &'a Id,
}

#[derive(Serialize)]
pub(crate) struct Unblock<'a> {
    #[serde(flatten)]
    queue: &'a Queue,
    due: Time,
}

/// The sets, in the order in which they apply.
#[derive(Default)]
pub(crate) struct TaskSets<'a> {
    pub(crate) cancelled_alarms: Vec<Owned<Entity<'a>>>,
    pub(crate) removed: Vec<Owned<Place<'a>>>,
    /// No task occurs twice.
    pub(crate) put: Vec<Owned<&'a TaskRow>>,
    pub(crate) blocked: Vec<Owned<Place<'a>>>,
    pub(crate) unblocked: Vec<Owned<Unblock<'a>>>,
}

impl<'a> TaskSets<'a> {
    pub(crate) fn of(writes: &'a [ShardWrite]) -> TaskSets<'a> {
        let mut sets = TaskSets::default();
        for write in writes {
            for entity in &write.entities {
                sets.add(write.shard, &entity.steps);
            }
        }
        sets
    }

    /// Only one entity touches a task in a batch: a receiver has to read a message before it can change it.
    fn add(&mut self, owner: Shard, steps: &'a [TaskStep]) {
        let mut put = BTreeMap::new();
        let mut removed = BTreeMap::new();
        let mut cancelled = None;
        for step in steps {
            match step {
                TaskStep::Put(task) => drop(put.insert((&task.queue, task.number), task)),
                TaskStep::Finish { queue, number, delivery_id } => {
                    put.remove(&(queue, *number));
                    removed.insert((queue, *number), (!queue.is_alarm()).then_some(delivery_id.as_str()));
                }
                TaskStep::Cancel { queue, number } => {
                    put.remove(&(queue, *number));
                    removed.insert((queue, *number), None);
                }
                TaskStep::CancelAlarms { id, .. } => {
                    put.retain(|(queue, _), _| !queue.is_alarm());
                    cancelled = Some(id);
                }
                TaskStep::Block { queue, number } => {
                    self.blocked.push(Owned { owner, row: Place { queue, number: *number, delivery_id: None } });
                }
                TaskStep::Unblock { queue, due } => {
                    self.unblocked.push(Owned { owner, row: Unblock { queue, due: *due } })
                }
            }
        }
        self.cancelled_alarms.extend(cancelled.map(|id| Owned { owner, row: Entity { id } }));
        for ((queue, number), delivery_id) in removed {
            self.removed.push(Owned { owner, row: Place { queue, number, delivery_id } });
        }
        self.put.extend(put.into_values().map(|row| Owned { owner, row }));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::rows::{Encoded, EntityWrite, Stamp};
    use super::*;

    fn alarm(name: u8) -> Queue {
        Queue { kind: "k".into(), id: "a".into(), sender_kind: String::new(), name: name.to_string() }
    }

    fn step(index: usize, (form, name): (u8, u8)) -> TaskStep {
        match form {
            0 => TaskStep::CancelAlarms { kind: "k".into(), id: "a".into() },
            1 => TaskStep::Cancel { queue: alarm(name), number: 0 },
            2 => TaskStep::Finish { queue: alarm(name), number: 0, delivery_id: String::new() },
            _ => TaskStep::Put(TaskRow {
                queue: alarm(name),
                number: 0,
                shard: 0,
                delivery_id: index.to_string(),
                method: String::new(),
                request: Encoded::new(&[]),
                on_refusal: None,
                trace: None,
                due: None,
                attempts: 0,
                error: None,
            }),
        }
    }

    proptest! {
        #[test]
        fn sets_leave_the_same_alarms_as_the_steps(choices in prop::collection::vec((0..7_u8, 0..4_u8), 0..20)) {
            let steps: Vec<_> = choices.into_iter().enumerate().map(|(index, choice)| step(index, choice)).collect();
            let before = BTreeMap::from([(alarm(0), "stored".to_owned()), (alarm(1), "stored".to_owned())]);
            let mut expected = before.clone();
            for step in &steps {
                match step {
                    TaskStep::Put(task) => drop(expected.insert(task.queue.clone(), task.delivery_id.clone())),
                    TaskStep::Finish { queue, .. } | TaskStep::Cancel { queue, .. } => drop(expected.remove(queue)),
                    _ => expected.clear(),
                }
            }

            let entities = vec![EntityWrite { steps, ..EntityWrite::default() }];
            let writes = [ShardWrite { shard: 0, old: Stamp(0), new: Stamp(1), entities }];
            let sets = TaskSets::of(&writes);
            let mut found = if sets.cancelled_alarms.is_empty() { before } else { BTreeMap::new() };
            for place in &sets.removed {
                found.remove(place.row.queue);
            }
            prop_assert!(sets.put.len() <= 4);
            found.extend(sets.put.iter().map(|task| (task.row.queue.clone(), task.row.delivery_id.clone())));
            prop_assert_eq!(found, expected);
        }
    }
}
