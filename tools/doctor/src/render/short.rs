//! The short report, for pasting into a chat or ticket.

use std::fmt::Write;

use super::counts;
use crate::{Examination, Summary};

/// Renders one line per finding, such as `BL501 app@db1: ..`, followed by a line with the totals.
pub fn short(examinations: &[Examination]) -> String {
    let mut out = String::new();
    for examination in examinations {
        for finding in examination.findings() {
            // Writing into a String does not fail.
            let _ = writeln!(out, "{} {}: {}", finding.code.id, examination.node, finding.what);
        }
    }
    let _ = writeln!(out, "{}", counts(Summary::of(examinations)));
    out
}
