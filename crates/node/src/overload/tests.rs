//! Drives the rule with a simulated queue and clock. The table of loads is shared with the Elixir rule.

use std::collections::{BTreeMap, HashMap, VecDeque};

use super::{Backlog, Ending, OverloadRule, QueuedCall};

const MILLISECOND: u64 = 1000;

type Settings<'a> = HashMap<&'a str, u64>;

fn settings(text: &str) -> Settings<'_> {
    let pairs = text.split_whitespace().filter_map(|word| word.split_once('='));
    pairs.map(|(key, value)| (key, value.parse().unwrap())).collect()
}

#[derive(Clone, Copy)]
struct Call {
    queued: QueuedCall,
    load: usize,
    takes: u64,
    /// Until when its caller sends again.
    until: u64,
}

enum Event {
    Arrival(Call),
    /// A call that the rule watches has its start.
    End(Call, Option<u64>, Ending),
}

#[derive(Default)]
struct Queue {
    rule: OverloadRule,
    slots: usize,
    cancels: bool,
    running: usize,
    waiting: VecDeque<Call>,
    events: BTreeMap<(u64, usize), Event>,
    scheduled: usize,
    /// The load that is measured, with its results.
    load: usize,
    refused: u64,
    failed: u64,
    replies: Vec<u64>,
}

impl Queue {
    fn schedule(&mut self, time: u64, event: Event) {
        self.scheduled += 1;
        self.events.insert((time, self.scheduled), event);
    }

    fn add_load(&mut self, load: usize, settings: &Settings<'_>) {
        let time = |key| settings.get(key).map_or(0, |time| time * MILLISECOND);
        let mut seed: u64 = 1;
        for number in 0..settings["count"] {
            seed = seed * 48_271 % 2_147_483_647;
            let factor = if settings.contains_key("random") { -(seed as f64 / 2_147_483_647.0).ln() } else { 1.0 };
            let arrived = time("at") + number * time("every");
            let method = settings.get("method").copied().unwrap_or(0);
            let queued = QueuedCall { method, arrived, deadline: arrived + time("timeout") };
            let takes = (time("takes") as f64 * factor) as u64;
            self.schedule(arrived, Event::Arrival(Call { queued, load, takes, until: time("until") }));
        }
    }

    /// Returns the time of the last event.
    fn run(&mut self) -> u64 {
        let mut last = 0;
        while let Some(((now, _), event)) = self.events.pop_first() {
            match event {
                Event::Arrival(call) => self.waiting.push_back(call),
                Event::End(call, started, ending) => {
                    self.running -= 1;
                    if let Some(started) = started {
                        self.rule.record(call.queued, started, now, ending);
                    }
                    self.answer(call, now, ending == Ending::Finished && now <= call.queued.deadline);
                }
            }
            while self.running < self.slots
                && let Some(call) = self.waiting.pop_front()
            {
                self.take(call, now);
            }
            last = now;
        }
        last
    }

    fn take(&mut self, call: Call, now: u64) {
        let QueuedCall { method, deadline, .. } = call.queued;
        if now >= deadline {
            return self.answer(call, now, false);
        }
        let backlog = || Backlog {
            latest_deadline: self.waiting.iter().map(|call| call.queued.deadline).max().unwrap_or(0),
            same_method: self.waiting.iter().filter(|call| call.queued.method == method).count(),
            slots: self.slots,
        };
        let started = self.rule.watches(call.queued, now).then_some(now);
        if started.is_some() && self.rule.refuses(call.queued, now, backlog) {
            self.refused += u64::from(call.load == self.load);
            return self.answer(call, now, false);
        }
        self.running += 1;
        if self.cancels && now + call.takes > deadline {
            self.schedule(deadline, Event::End(call, started, Ending::Cancelled));
        } else {
            self.schedule(now + call.takes, Event::End(call, started, Ending::Finished));
        }
    }

    fn answer(&mut self, call: Call, now: u64, is_good: bool) {
        let QueuedCall { method, arrived, deadline } = call.queued;
        if call.load == self.load && is_good {
            self.replies.push((now - arrived) / MILLISECOND);
        } else if call.load == self.load {
            self.failed += 1;
        }
        if now < call.until {
            let queued = QueuedCall { method, arrived: now, deadline: now + deadline - arrived };
            self.schedule(now, Event::Arrival(Call { queued, ..call }));
        }
    }
}

/// Returns the results of the last load.
fn simulate(queue: &str, loads: &str) -> Settings<'static> {
    let options = settings(queue);
    let loads: Vec<Settings<'_>> = loads.split(';').map(settings).collect();
    let load = loads.len() - 1;
    let mut queue =
        Queue { slots: options["slots"] as usize, cancels: options.contains_key("cancels"), load, ..Queue::default() };
    for (number, settings) in loads.iter().enumerate() {
        queue.add_load(number, settings);
    }
    let capacity = queue.run() * options["slots"] / (loads[load]["takes"] * MILLISECOND);
    queue.replies.sort_unstable();
    HashMap::from([
        ("refused", queue.refused),
        ("failed", queue.failed),
        ("goodput", 100 * queue.replies.len() as u64 / capacity),
        ("median", queue.replies.get(queue.replies.len() / 2).copied().unwrap_or(u64::MAX)),
    ])
}

#[test]
fn follows_the_table() {
    for [queue, loads, expected] in test_support::rules("overload") {
        let results = simulate(&queue, &loads);
        for condition in expected.split(' ') {
            let (name, bound) = condition.split_once(['<', '=', '>']).unwrap();
            let sign = ["<", "=", ">"][(results[name].cmp(&bound.parse().unwrap()) as i8 + 1) as usize];
            assert_eq!(format!("{name}{sign}{bound}"), condition, "{queue} | {loads}: {results:?}");
        }
    }
}

#[test]
fn fast_method_is_spared_while_a_slow_one_overloads_the_queue() {
    for every in [100, 40] {
        let slow = format!("every={every} count={} takes=201 timeout=1000", 60_000 / every);
        let fast = "at=5000 every=30 count=1500 takes=1 timeout=1000 method=1";
        assert_eq!(simulate("slots=1", &format!("{slow}; {fast}"))["failed"], 0);
        assert!(simulate("slots=1", &format!("{fast}; {slow}"))["goodput"] > 90);
    }
}

#[test]
fn methods_that_overload_a_queue_together_both_get_replies() {
    let one = "every=200 count=500 takes=190 timeout=1000";
    let other = "at=77 every=190 count=500 takes=210 timeout=1000 method=1";
    let shares = [(one, other), (other, one)].map(|(a, b)| simulate("slots=1", &format!("{a}; {b}"))["goodput"]);
    assert!(shares.iter().all(|share| *share > 10), "{shares:?}");
    assert!(shares.iter().sum::<u64>() > 90, "{shares:?}");
}

proptest::proptest! {
    #[test]
    fn queue_without_a_late_call_refuses_nothing(
        calls in proptest::collection::vec((0..300_u64, 1..400_u64, 0..200_u64, 0..3_u64), 1..60),
    ) {
        // Each timeout exceeds the time that its call needs without the rule, often by very little.
        let mut queue = Queue { slots: 1, ..Queue::default() };
        let mut arrived = 0;
        let mut free_at = 0;
        for (gap, takes, spare, method) in calls {
            arrived += gap;
            free_at = arrived.max(free_at) + takes;
            let queued = QueuedCall { method, arrived, deadline: free_at + spare };
            queue.schedule(arrived, Event::Arrival(Call { queued, load: 0, takes, until: 0 }));
        }
        queue.run();
        assert_eq!(queue.failed, 0);
    }

    #[test]
    fn extreme_times_do_not_panic(steps: Vec<(u8, [u64; 4], usize)>) {
        let mut rule = OverloadRule::default();
        for (method, [arrived, deadline, started, now], same_method) in steps {
            let call = QueuedCall { method: method.into(), arrived, deadline };
            rule.refuses(call, now, || Backlog { latest_deadline: u64::MAX, same_method, slots: 0 });
            rule.record(call, started, now, if method % 2 == 0 { Ending::Finished } else { Ending::Cancelled });
        }
    }
}
