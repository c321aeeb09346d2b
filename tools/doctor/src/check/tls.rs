//! Findings about TLS, for the config and handshake checks.

use std::time::SystemTime;

use super::Outcome;
use crate::{Code, Finding};

/// The remaining days below which a certificate causes a warning. cert-manager renews with 30 days left by default.
const WARNING_DAYS: u64 = 14;

/// Builds a finding whose fix is the advice in the message, or else the one from the catalogue.
pub(super) fn finding(code: &str, message: &str) -> Finding {
    let cure = Code::get(code).unwrap_or(&Code::UNKNOWN).cure;
    let (problem, advice) = message.split_once("; ").unwrap_or((message, cure));
    Finding::new(code, problem).fix(advice)
}

/// Reports when a certificate expires, as a warning with `code` if that is soon.
pub(super) fn report_expiry(outcome: &mut Outcome, code: &str, certificate: &str, expiry: Option<SystemTime>) {
    let Some(expiry) = expiry else { return };
    let days = expiry.duration_since(SystemTime::now()).ok().map(|left| left.as_secs().div_ceil(24 * 3600));
    let message = match days {
        None => format!("{certificate} has expired"),
        Some(0 | 1) => format!("{certificate} expires within a day"),
        Some(days) => format!("{certificate} expires in {days} days"),
    };
    if days.is_some_and(|days| days > WARNING_DAYS) {
        outcome.facts.push(message);
    } else {
        outcome
            .findings
            .push(Finding::new(code, message).fix("replace the certificate and key files; no restart is needed"));
    }
}
