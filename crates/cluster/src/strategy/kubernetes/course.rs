//! Decides when to list and when to watch. There is no I/O or clock here.

use std::time::Duration;

use crate::reports::lasting;

/// The number of lists before a refused watch is retried. It doubles with each refusal. It starts low because a server
/// that has just started briefly refuses requests that it normally allows.
const FIRST_LISTS: u32 = 1;
const MOST_LISTS: u32 = 12;

/// After this many consecutive watches that close immediately, watching is considered unavailable.
const FUTILE: u32 = 3;

/// A watch that closes sooner than this, without any changes, counts as failed.
const BRIEF: Duration = Duration::from_secs(1);

/// The delay after a short watch that did deliver changes. It avoids hammering a server that closes every watch after
/// the first event.
const BREATH: Duration = Duration::from_millis(100);

/// After this many consecutive overload errors, try a list instead, because the server may only be rejecting watches.
const BUSY: u32 = 3;

/// The next request to send.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    List,
    /// Watch for changes after this resource version.
    Watch(String),
}

/// The reason a watch ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum End {
    /// The watch was opened and has closed.
    Closed {
        /// How long it was open.
        lasted: Duration,
        /// Whether it delivered any changes.
        useful: bool,
    },
    /// The resource version is too old.
    Gone,
    /// The server forbids watching (403) or does not support it.
    Refused,
    /// The server cannot be reached or rejects our credentials.
    Unreachable,
    /// The server is temporarily unable to serve the request.
    Busy,
    /// The response is invalid.
    Disturbed,
}

/// The state machine that switches between listing and watching.
#[derive(Debug)]
pub(super) struct Course {
    interval: Duration,
    version: Option<String>,
    futile: u32,
    /// The number of lists left before watching is retried. The strategy polls while this is above zero.
    lists_left: u32,
    /// The number of lists in the latest polling phase. Zero while watching works.
    lists: u32,
    /// The number of consecutive overload errors.
    busy: u32,
}

impl Course {
    pub(super) fn new(interval: Duration) -> Self {
        Self { interval: lasting(interval), version: None, futile: 0, lists_left: 0, lists: 0, busy: 0 }
    }

    pub(super) fn step(&self) -> Step {
        match &self.version {
            Some(version) if self.lists_left == 0 => Step::Watch(version.clone()),
            _ => Step::List,
        }
    }

    /// Returns whether watching has failed repeatedly, so that the strategy has fallen back to polling.
    pub(super) fn polls(&self) -> bool {
        self.lists > FIRST_LISTS
    }

    /// Discards the resource version after the server or the namespace has changed.
    pub(super) fn start_over(&mut self) {
        self.version = None;
    }

    /// Records a failed request and returns how long to wait.
    pub(super) fn failed(&mut self, busy: bool) -> Duration {
        if busy { self.rest() } else { self.interval }
    }

    /// Returns the backoff for an overloaded server, which doubles each time.
    fn rest(&mut self) -> Duration {
        self.busy += 1;
        self.interval * (1 << (self.busy - 1).min(3))
    }

    /// Records a successful list and returns how long to wait.
    pub(super) fn listed(&mut self, version: String) -> Duration {
        self.busy = 0;
        self.version = Some(version).filter(|version| !version.is_empty());
        if self.lists_left > 0 {
            self.lists_left -= 1;
            return self.interval;
        }
        if self.version.is_some() { Duration::ZERO } else { self.interval }
    }

    /// Records that the watch has delivered all changes up to `version`.
    pub(super) fn seen(&mut self, version: &str) {
        if !version.is_empty() {
            self.version = Some(version.to_owned());
        }
    }

    /// Records the end of a watch and returns how long to wait.
    pub(super) fn watched(&mut self, end: &End) -> Duration {
        match end {
            End::Closed { lasted, useful } if *useful || *lasted >= BRIEF => {
                (self.futile, self.lists, self.busy) = (0, 0, 0);
                if *lasted >= BRIEF { Duration::ZERO } else { BREATH }
            }
            End::Closed { .. } => self.fruitless(),
            End::Gone => {
                self.version = None;
                self.fruitless()
            }
            End::Refused => {
                self.poll();
                self.interval
            }
            End::Unreachable => self.interval,
            End::Busy => {
                let pause = self.rest();
                if self.lists > 0 || self.busy > BUSY {
                    self.poll();
                }
                pause
            }
            End::Disturbed => {
                self.version = None;
                self.interval
            }
        }
    }

    fn fruitless(&mut self) -> Duration {
        self.futile += 1;
        if self.futile >= FUTILE {
            self.poll();
            return self.interval;
        }
        // One failure is normal: the server may have restarted, or the resource version may have expired.
        if self.futile == 1 { Duration::ZERO } else { self.interval.min(BRIEF) }
    }

    fn poll(&mut self) {
        self.lists = (self.lists * 2).clamp(FIRST_LISTS, MOST_LISTS);
        (self.version, self.futile, self.lists_left) = (None, 0, self.lists);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(5);

    fn watching() -> Course {
        let mut course = Course::new(INTERVAL);
        assert_eq!(course.step(), Step::List);
        assert_eq!(course.listed("7".to_owned()), Duration::ZERO);
        assert_eq!(course.step(), Step::Watch("7".to_owned()));
        course
    }

    fn closed(seconds: u64, useful: bool) -> End {
        End::Closed { lasted: Duration::from_secs(seconds), useful }
    }

    #[test]
    fn watch_resumes_from_last_version() {
        let mut course = watching();
        course.seen("9");
        course.seen("");
        for (end, pause) in [(closed(60, false), Duration::ZERO), (closed(0, true), BREATH)] {
            assert_eq!(course.watched(&end), pause);
            assert_eq!(course.step(), Step::Watch("9".to_owned()));
        }
        assert_eq!(course.watched(&End::Unreachable), INTERVAL);
        assert_eq!(course.step(), Step::Watch("9".to_owned()));
    }

    #[test]
    fn expired_version_triggers_a_list() {
        let mut course = watching();
        assert_eq!(course.watched(&End::Gone), Duration::ZERO);
        assert_eq!(course.step(), Step::List);
        assert_eq!(course.listed("20".to_owned()), Duration::ZERO);
        assert_eq!(course.step(), Step::Watch("20".to_owned()));
        assert_eq!(course.watched(&End::Disturbed), INTERVAL);
        assert_eq!(course.step(), Step::List);
    }

    #[test]
    fn backs_off_from_busy_server_before_listing() {
        let mut course = watching();
        for pause in [1, 2, 4] {
            assert_eq!(course.watched(&End::Busy), INTERVAL * pause);
            assert_eq!(course.step(), Step::Watch("7".to_owned()));
        }
        // The server may still accept lists.
        assert_eq!(course.watched(&End::Busy), INTERVAL * 8);
        assert_eq!(course.step(), Step::List);
        assert_eq!(course.failed(true), INTERVAL * 8);
        assert_eq!(course.listed("8".to_owned()), INTERVAL);
        // It does, so the strategy polls.
        assert_eq!(course.watched(&End::Busy), INTERVAL);
        assert_eq!(course.step(), Step::List);
    }

    #[test]
    fn refused_watch_falls_back_to_polling_and_retries() {
        let mut course = watching();
        for lists in [1, 2, 4, 8, 12, 12] {
            assert_eq!(course.watched(&End::Refused), INTERVAL);
            assert_eq!(course.polls(), lists > 1);
            for _ in 0..lists {
                assert_eq!(course.step(), Step::List);
                assert_eq!(course.listed("8".to_owned()), INTERVAL);
            }
            assert_eq!(course.step(), Step::Watch("8".to_owned()));
        }
        course.watched(&closed(60, true));
        assert!(!course.polls());
    }

    #[test]
    fn polls_when_watches_close_immediately() {
        let mut course = watching();
        for expected in [Duration::ZERO, BRIEF] {
            assert_eq!(course.watched(&closed(0, false)), expected);
            assert_eq!(course.step(), Step::Watch("7".to_owned()));
        }
        assert_eq!(course.watched(&closed(0, false)), INTERVAL);
        assert_eq!(course.step(), Step::List);

        let mut course = watching();
        for _ in 0..FUTILE {
            assert_eq!(course.step(), Step::Watch("7".to_owned()));
            course.watched(&End::Gone);
            course.listed("7".to_owned());
        }
        // If every list returns an expired version, the strategy polls once and then retries the watch.
        assert_eq!((course.lists, course.step()), (FIRST_LISTS, Step::Watch("7".to_owned())));
    }

    #[test]
    fn lists_without_a_version_are_polled() {
        let mut course = Course::new(Duration::ZERO);
        assert_eq!(course.listed(String::new()), Duration::from_millis(1));
        assert_eq!(course.step(), Step::List);
        assert_eq!(course.failed(false), Duration::from_millis(1));
    }
}
