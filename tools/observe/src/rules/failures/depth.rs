//! Completes the crashes whose stack has ended before it reached the application's own code.
//!
//! The VM keeps 8 frames, and a database driver fills those. A larger `backtrace_depth` can make a node much slower, so the agent
//! only raises it for a second at a time, while such crashes keep coming. The few deep stacks of those seconds are the *samples*.
//! Each other crash is divided among the samples that begin like it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use super::super::words::own_frame;
use super::MIN_CRASHES;
use crate::evidence::errors::{ErrorCounts, LoggedError, Reach};

/// This many samples of a crash are enough, until they have this age. Another function may fail in the same way by then.
const ENOUGH: f64 = 3.0;
const FRESH: Duration = Duration::from_secs(20);

/// Older samples are better than none, because a tool that stays open may have to wait for new ones.
const KEPT: Duration = Duration::from_secs(120);

/// A node is failing if its crashes have been frequent for this many seconds, and one came in the last few.
const RECENT_SECONDS: usize = 10;
const LAST_SECONDS: usize = 3;

/// The deep stacks of one node, and the cut ones that may need more of them.
#[derive(Clone, Default)]
pub(crate) struct DeepStacks {
    /// Each has the time of its second, oldest first.
    samples: VecDeque<(Duration, LoggedError)>,
    /// The cut crashes of the recent seconds as they were reported, newest first.
    recent: VecDeque<Vec<LoggedError>>,
    now: Duration,
}

fn lacks_own_frame(error: &LoggedError) -> bool {
    error.reach == Reach::Cut && own_frame(&error.frames).is_none()
}

impl DeepStacks {
    /// Learns from the last second of `window`, and completes what it can in all of them.
    pub(crate) fn complete(&mut self, window: &mut VecDeque<Arc<ErrorCounts>>) {
        let Some(latest) = window.back() else { return };
        self.now = latest.at;
        self.samples.retain(|(at, _)| latest.at < *at + KEPT);
        let deep = latest.errors.iter().filter(|error| error.reach == Reach::Deep);
        self.samples.extend(deep.map(|error| (latest.at, error.clone())));
        self.recent.push_front(latest.errors.iter().filter(|error| lacks_own_frame(error)).cloned().collect());
        self.recent.truncate(RECENT_SECONDS);

        for counts in window.iter_mut().filter(|counts| counts.errors.iter().any(lacks_own_frame)) {
            let errors = counts.errors.iter().flat_map(|error| self.divide(error)).collect();
            Arc::make_mut(counts).errors = errors;
        }
    }

    /// Returns whether the node keeps crashing in a way that has too few samples.
    pub(crate) fn are_needed(&self) -> bool {
        let mut seconds = Vec::new();
        for errors in &self.recent {
            // OTP reports one crash in several forms.
            let unknown = Vec::from_iter(errors.iter().filter(|error| !self.has_enough(error)));
            let of_form = |form: &str| unknown.iter().filter(|it| it.form == form).map(|it| it.count).sum();
            seconds.push(unknown.iter().map(|error| of_form(&error.form)).fold(0.0, f64::max));
        }
        let is_frequent = seconds.iter().sum::<f64>() >= MIN_CRASHES * RECENT_SECONDS as f64;
        let has_lasted = seconds.iter().filter(|count| **count > 0.0).count() >= 2;
        is_frequent && has_lasted && seconds.iter().take(LAST_SECONDS).any(|count| *count > 0.0)
    }

    fn samples_of<'a>(&'a self, cut: &'a LoggedError) -> impl Iterator<Item = &'a (Duration, LoggedError)> {
        self.samples.iter().filter(|(_, deep)| {
            deep.kind == cut.kind && deep.raiser == cut.raiser && deep.frames.starts_with(&cut.frames)
        })
    }

    fn has_enough(&self, cut: &LoggedError) -> bool {
        let fresh = self.samples_of(cut).filter(|(at, _)| self.now < *at + FRESH);
        fresh.map(|(_, deep)| deep.count).sum::<f64>() >= ENOUGH
    }

    /// Returns one error for each deeper stack that this one may have had, or else the error itself.
    fn divide(&self, error: &LoggedError) -> Vec<LoggedError> {
        let is_deeper = |deep: &LoggedError| lacks_own_frame(error) && deep.frames.len() > error.frames.len();
        let samples = Vec::from_iter(self.samples_of(error).filter(|(_, deep)| is_deeper(deep)));
        let Some((newest, _)) = samples.last() else { return vec![error.clone()] };
        let latest = Vec::from_iter(samples.iter().filter(|(at, _)| *newest < *at + FRESH).map(|(_, deep)| deep));
        let total: f64 = latest.iter().map(|deep| deep.count).sum();
        let mut parts: Vec<LoggedError> = Vec::new();
        for deep in latest {
            let count = error.count * deep.count / total;
            match parts.iter_mut().find(|part| part.frames == deep.frames) {
                Some(part) => part.count += count,
                None => {
                    parts.push(LoggedError { frames: deep.frames.clone(), reach: Reach::Whole, count, ..error.clone() })
                }
            }
        }
        parts
    }
}
