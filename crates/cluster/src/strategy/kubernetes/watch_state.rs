//! Decides when to list and when to watch. There is no I/O or clock here.

use std::time::Duration;

use beamline_util::backoff::Backoff;

use crate::reports::clamp_interval;

/// The number of lists before a refused watch is retried. It doubles with each refusal. It starts low because a server
/// that has just started briefly refuses requests that it normally allows.
const MIN_POLL_LISTS: u32 = 1;
const MAX_POLL_LISTS: u32 = 12;

/// After this many consecutive watches that close immediately, watching is considered unavailable.
const MAX_FAILED_WATCHES: u32 = 3;

/// A watch that closes sooner than this, without any changes, counts as failed.
const MIN_WATCH_TIME: Duration = Duration::from_secs(1);

/// The delay after a short watch that did deliver changes. It avoids hammering a server that closes every watch after
/// the first event.
const REWATCH_DELAY: Duration = Duration::from_millis(100);

/// After this many consecutive overload errors, try a list instead, because the server may only be rejecting watches.
const MAX_BUSY_RESPONSES: u32 = 3;

/// The next request to send.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    List,
    /// Watch for changes after this resource version.
    Watch(String),
}

/// The reason a watch ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum WatchEnd {
    /// The watch was opened and has closed.
    Closed {
        /// How long it was open.
        duration: Duration,
        /// Whether it delivered any changes.
        had_changes: bool,
    },
    /// The resource version is too old.
    Gone,
    /// The server forbids watching (403) or does not support it.
    Rejected,
    /// The server cannot be reached or rejects our credentials.
    Unreachable,
    /// The server is temporarily unable to serve the request.
    Busy,
    /// The response is invalid.
    InvalidResponse,
}

/// The state machine that switches between listing and watching.
#[derive(Debug)]
pub(super) struct WatchState {
    interval: Duration,
    version: Option<String>,
    failed_watches: u32,
    /// The number of lists left before watching is retried. The strategy polls while this is above zero.
    lists_left: u32,
    /// The number of lists in the latest polling phase. Zero while watching works.
    lists: u32,
    /// The number of consecutive overload errors.
    busy: u32,
    /// The pause after the last of those responses.
    busy_pause: Duration,
}

impl WatchState {
    pub(super) fn new(interval: Duration) -> Self {
        Self {
            interval: clamp_interval(interval),
            version: None,
            failed_watches: 0,
            lists_left: 0,
            lists: 0,
            busy: 0,
            busy_pause: Duration::ZERO,
        }
    }

    pub(super) fn step(&self) -> Step {
        match &self.version {
            Some(version) if self.lists_left == 0 => Step::Watch(version.clone()),
            _ => Step::List,
        }
    }

    /// Returns whether watching has failed repeatedly, so that the strategy has fallen back to polling.
    pub(super) fn is_polling(&self) -> bool {
        self.lists > MIN_POLL_LISTS
    }

    /// Discards the resource version after the server or the namespace has changed.
    pub(super) fn reset(&mut self) {
        self.version = None;
    }

    /// Records a failed request and returns how long to wait.
    pub(super) fn failed(&mut self, busy: bool) -> Duration {
        if busy { self.busy_backoff() } else { self.interval }
    }

    /// Returns the backoff for an overloaded server, which doubles each time.
    fn busy_backoff(&mut self) -> Duration {
        let previous = if self.busy == 0 { Duration::ZERO } else { self.busy_pause };
        self.busy += 1;
        self.busy_pause = Backoff::new(self.interval, self.interval * 8).after(previous);
        self.busy_pause
    }

    /// Records a successful list and returns how long to wait.
    pub(super) fn on_list(&mut self, version: String) -> Duration {
        self.busy = 0;
        self.version = Some(version).filter(|version| !version.is_empty());
        if self.lists_left > 0 {
            self.lists_left -= 1;
            return self.interval;
        }
        if self.version.is_some() { Duration::ZERO } else { self.interval }
    }

    /// Records that the watch has delivered all changes up to `version`.
    pub(super) fn advance_to(&mut self, version: &str) {
        if !version.is_empty() {
            self.version = Some(version.to_owned());
        }
    }

    /// Records the end of a watch and returns how long to wait.
    pub(super) fn on_watch_end(&mut self, end: &WatchEnd) -> Duration {
        match end {
            WatchEnd::Closed { duration, had_changes } if *had_changes || *duration >= MIN_WATCH_TIME => {
                self.failed_watches = 0;
                self.lists = 0;
                self.busy = 0;
                if *duration >= MIN_WATCH_TIME { Duration::ZERO } else { REWATCH_DELAY }
            }
            WatchEnd::Closed { .. } => self.on_failed_watch(),
            WatchEnd::Gone => {
                self.version = None;
                self.on_failed_watch()
            }
            WatchEnd::Rejected => {
                self.start_polling();
                self.interval
            }
            WatchEnd::Unreachable => self.interval,
            WatchEnd::Busy => {
                let pause = self.busy_backoff();
                if self.lists > 0 || self.busy > MAX_BUSY_RESPONSES {
                    self.start_polling();
                }
                pause
            }
            WatchEnd::InvalidResponse => {
                self.version = None;
                self.interval
            }
        }
    }

    fn on_failed_watch(&mut self) -> Duration {
        self.failed_watches += 1;
        if self.failed_watches >= MAX_FAILED_WATCHES {
            self.start_polling();
            return self.interval;
        }
        // One failure is normal: the server may have restarted, or the resource version may have expired.
        if self.failed_watches == 1 { Duration::ZERO } else { self.interval.min(MIN_WATCH_TIME) }
    }

    fn start_polling(&mut self) {
        self.lists = (self.lists * 2).clamp(MIN_POLL_LISTS, MAX_POLL_LISTS);
        self.version = None;
        self.failed_watches = 0;
        self.lists_left = self.lists;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(5);

    fn watching() -> WatchState {
        let mut state = WatchState::new(INTERVAL);
        assert_eq!(state.step(), Step::List);
        assert_eq!(state.on_list("7".to_owned()), Duration::ZERO);
        assert_eq!(state.step(), Step::Watch("7".to_owned()));
        state
    }

    fn closed(seconds: u64, had_changes: bool) -> WatchEnd {
        WatchEnd::Closed { duration: Duration::from_secs(seconds), had_changes }
    }

    #[test]
    fn watch_resumes_from_last_version() {
        let mut state = watching();
        state.advance_to("9");
        state.advance_to("");
        for (end, pause) in [(closed(60, false), Duration::ZERO), (closed(0, true), REWATCH_DELAY)] {
            assert_eq!(state.on_watch_end(&end), pause);
            assert_eq!(state.step(), Step::Watch("9".to_owned()));
        }
        assert_eq!(state.on_watch_end(&WatchEnd::Unreachable), INTERVAL);
        assert_eq!(state.step(), Step::Watch("9".to_owned()));
    }

    #[test]
    fn expired_version_triggers_a_list() {
        let mut state = watching();
        assert_eq!(state.on_watch_end(&WatchEnd::Gone), Duration::ZERO);
        assert_eq!(state.step(), Step::List);
        assert_eq!(state.on_list("20".to_owned()), Duration::ZERO);
        assert_eq!(state.step(), Step::Watch("20".to_owned()));
        assert_eq!(state.on_watch_end(&WatchEnd::InvalidResponse), INTERVAL);
        assert_eq!(state.step(), Step::List);
    }

    #[test]
    fn backs_off_from_busy_server_before_listing() {
        let mut state = watching();
        for pause in [1, 2, 4] {
            assert_eq!(state.on_watch_end(&WatchEnd::Busy), INTERVAL * pause);
            assert_eq!(state.step(), Step::Watch("7".to_owned()));
        }
        // The server may still accept lists.
        assert_eq!(state.on_watch_end(&WatchEnd::Busy), INTERVAL * 8);
        assert_eq!(state.step(), Step::List);
        assert_eq!(state.failed(true), INTERVAL * 8);
        assert_eq!(state.on_list("8".to_owned()), INTERVAL);
        // It does, so the strategy polls.
        assert_eq!(state.on_watch_end(&WatchEnd::Busy), INTERVAL);
        assert_eq!(state.step(), Step::List);
    }

    #[test]
    fn rejected_watch_falls_back_to_polling_and_retries() {
        let mut state = watching();
        for lists in [1, 2, 4, 8, 12, 12] {
            assert_eq!(state.on_watch_end(&WatchEnd::Rejected), INTERVAL);
            assert_eq!(state.is_polling(), lists > 1);
            for _ in 0..lists {
                assert_eq!(state.step(), Step::List);
                assert_eq!(state.on_list("8".to_owned()), INTERVAL);
            }
            assert_eq!(state.step(), Step::Watch("8".to_owned()));
        }
        state.on_watch_end(&closed(60, true));
        assert!(!state.is_polling());
    }

    #[test]
    fn polls_when_watches_close_immediately() {
        let mut state = watching();
        for expected in [Duration::ZERO, MIN_WATCH_TIME] {
            assert_eq!(state.on_watch_end(&closed(0, false)), expected);
            assert_eq!(state.step(), Step::Watch("7".to_owned()));
        }
        assert_eq!(state.on_watch_end(&closed(0, false)), INTERVAL);
        assert_eq!(state.step(), Step::List);

        let mut state = watching();
        for _ in 0..MAX_FAILED_WATCHES {
            assert_eq!(state.step(), Step::Watch("7".to_owned()));
            state.on_watch_end(&WatchEnd::Gone);
            state.on_list("7".to_owned());
        }
        // If every list returns an expired version, the strategy polls once and then retries the watch.
        assert_eq!((state.lists, state.step()), (MIN_POLL_LISTS, Step::Watch("7".to_owned())));
    }

    #[test]
    fn lists_without_a_version_are_polled() {
        let mut state = WatchState::new(Duration::ZERO);
        assert_eq!(state.on_list(String::new()), Duration::from_millis(1));
        assert_eq!(state.step(), Step::List);
        assert_eq!(state.failed(false), Duration::from_millis(1));
    }
}
