//! Deduplicates `lost_connection` reports.
//!
//! Each member forwards a report once, so copies arrive over many paths. A node that forgot a report too early would
//! send it around the cluster again.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use super::message::LostConnection;
use crate::NodeName;

/// How long a report is remembered.
const RETENTION: Duration = Duration::from_secs(3600);

/// How long a report is remembered when the table is full. All copies arrive well within this time.
const SHORT_RETENTION: Duration = Duration::from_secs(60);

/// The maximum number of remembered reports. This is enough for 360 nodes that all lose each other at once.
const MAX_LOST: usize = 1 << 17;

/// The reporting node and the node that it lost.
type NodePair = (NodeName, NodeName);

#[derive(Debug, Default)]
pub(super) struct LossHistory {
    seen: HashMap<NodePair, Report>,
    /// The reports in arrival order, including those superseded by a later report about the same pair.
    order: VecDeque<(Duration, NodePair)>,
    operation: i64,
}

#[derive(Debug)]
struct Report {
    creation: i64,
    operation: i64,
    at: Duration,
}

/// The result of recording a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReportStatus {
    Duplicate,
    New,
    /// The table is full, so the report cannot be distinguished from its copies.
    Untracked,
}

impl LossHistory {
    /// Returns the operation ID for this node's next report.
    pub(super) fn next_operation(&mut self) -> i64 {
        self.operation += 1;
        self.operation
    }

    pub(super) fn record(&mut self, lost: &LostConnection, now: Duration) -> ReportStatus {
        let pair = (lost.node.clone(), lost.other.clone());
        if let Some(seen) = self.seen.get(&pair)
            && seen.creation == lost.creation
            && lost.operation <= seen.operation
        {
            return ReportStatus::Duplicate;
        }
        self.expire(RETENTION, now);
        if self.order.len() >= MAX_LOST {
            self.expire(SHORT_RETENTION, now);
        }
        if self.order.len() >= MAX_LOST {
            return ReportStatus::Untracked;
        }
        self.order.push_back((now, pair.clone()));
        self.seen.insert(pair, Report { creation: lost.creation, operation: lost.operation, at: now });
        ReportStatus::New
    }

    /// Removes reports that are at least `age` old.
    fn expire(&mut self, age: Duration, now: Duration) {
        while let Some((at, pair)) = self.order.pop_front_if(|(at, _)| *at + age <= now) {
            if self.seen.get(&pair).is_some_and(|seen| seen.at == at) {
                self.seen.remove(&pair);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lost(other: usize, operation: i64) -> LostConnection {
        let node = |number| format!("n{number}@host").parse().unwrap();
        LostConnection { node: node(0), creation: 1, operation, other: node(other) }
    }

    #[test]
    fn full_table_evicts_oldest_reports_but_not_recent_ones() {
        let mut history = LossHistory::default();
        let second = Duration::from_secs(1);
        assert_eq!(history.record(&lost(1, 1), Duration::ZERO), ReportStatus::New);
        assert_eq!(history.record(&lost(2, 1), second), ReportStatus::New);
        // Fill the table as if the same pair had disconnected repeatedly.
        history.order.resize(MAX_LOST, history.order[1].clone());
        assert_eq!(history.record(&lost(3, 1), second), ReportStatus::Untracked);
        assert_eq!(history.record(&lost(3, 1), SHORT_RETENTION), ReportStatus::New, "replaces the first report");
        assert_eq!(history.record(&lost(2, 1), SHORT_RETENTION), ReportStatus::Duplicate);
        assert_eq!(
            history.record(&lost(2, 2), SHORT_RETENTION),
            ReportStatus::Untracked,
            "a second loss is a new report"
        );
        assert_eq!(history.record(&lost(1, 1), SHORT_RETENTION + second), ReportStatus::New);
        assert!(history.order.len() == 2 && history.seen.len() == 2);
    }

    #[test]
    fn later_report_for_the_same_pair_gets_full_retention() {
        let mut history = LossHistory::default();
        let later = RETENTION / 2;
        assert_eq!(history.record(&lost(1, 1), Duration::ZERO), ReportStatus::New);
        assert_eq!(history.record(&lost(1, 2), later), ReportStatus::New);
        assert_eq!(history.record(&lost(2, 1), RETENTION), ReportStatus::New);
        assert_eq!(history.record(&lost(1, 2), RETENTION), ReportStatus::Duplicate);
        assert_eq!(history.record(&lost(3, 1), RETENTION + later), ReportStatus::New);
        assert_eq!(history.record(&lost(1, 2), RETENTION + later), ReportStatus::New, "the report has expired");
    }
}
