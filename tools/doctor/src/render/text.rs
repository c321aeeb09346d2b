//! The human-readable report. Passed checks are collapsed into one line, and findings are shown in full.

use std::fmt::Write;

use beamline_util::duration;

use super::counts;
use crate::check::config::LOCAL_DISCOVERY;
use crate::check::entities::ROLES;
use crate::check::impact::BLIND_SPOT;
use crate::{Check, CheckResult, Examination, Finding, Severity, State, Summary};

/// The display options for the text report.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TextStyle {
    /// Whether to use ANSI colours.
    pub color: bool,
    /// Whether to use only ASCII symbols.
    pub ascii: bool,
    /// Whether to also show details of checks that passed.
    pub verbose: bool,
}

impl TextStyle {
    /// The default style: no colours, Unicode symbols and no extra details.
    pub const PLAIN: TextStyle = TextStyle { color: false, ascii: false, verbose: false };

    /// Enables or disables ANSI colours.
    pub fn color(self, color: bool) -> TextStyle {
        TextStyle { color, ..self }
    }

    /// Enables or disables ASCII-only symbols.
    pub fn ascii(self, ascii: bool) -> TextStyle {
        TextStyle { ascii, ..self }
    }

    /// Enables or disables details of checks that passed.
    pub fn verbose(self, verbose: bool) -> TextStyle {
        TextStyle { verbose, ..self }
    }

    fn mark(self, severity: Option<Severity>) -> String {
        let (sign, plain, color) = match severity {
            None => ("√", "ok", 32),
            Some(Severity::Warning) => ("‼", "!!", 33),
            Some(Severity::Error) => ("×", "xx", 31),
        };
        self.paint(if self.ascii { plain } else { sign }, color)
    }

    fn paint(self, text: &str, color: u8) -> String {
        if self.color { format!("\u{1b}[{color}m{text}\u{1b}[0m") } else { text.to_owned() }
    }
}

/// Renders the full report as text.
pub fn text(examinations: &[Examination], style: TextStyle) -> String {
    let mut out = String::new();
    for examination in examinations {
        write_examination(&mut out, examination, style);
    }
    let summary = Summary::of(examinations);
    let counts = counts(summary);
    // Writing into a String does not fail, here and below.
    let _ = writeln!(out, "{counts:<64} exit {}", summary.exit_code());
    if style.ascii { to_ascii(&out) } else { out }
}

/// Replaces the report's Unicode symbols. Non-ASCII characters in node names are kept.
fn to_ascii(text: &str) -> String {
    text.replace('→', "->").replace('…', "..")
}

fn write_examination(out: &mut String, examination: &Examination, style: TextStyle) {
    let own = examination
        .own
        .as_ref()
        .map_or_else(|| "this machine (as a guest)".to_owned(), |own| format!("{own} (hidden)"));
    let _ = writeln!(out, "{} from {own}", examination.node);
    let mut passed: Vec<&CheckResult> = Vec::new();
    for check_result in &examination.checks {
        match check_result.state {
            State::Passed if check_result.findings.is_empty() => passed.push(check_result),
            State::Passed | State::Failed => {
                flush_passed(out, &mut passed, style);
                check_result.findings.iter().for_each(|finding| write_finding(out, check_result, finding, style));
            }
            State::Unfinished => {
                flush_passed(out, &mut passed, style);
                let _ = writeln!(out, "{} {}: timed out", style.mark(Some(Severity::Error)), check_result.check.name());
            }
            State::Skipped(_) | State::Empty => {}
        }
    }
    flush_passed(out, &mut passed, style);
    // Verbose mode has already shown these notes with the other details.
    for fact in examination.checks.iter().flat_map(|result| &result.facts) {
        if !style.verbose && (fact == BLIND_SPOT || fact.starts_with(ROLES) || fact.starts_with(LOCAL_DISCOVERY)) {
            let _ = writeln!(out, "  note: {fact}");
        }
    }
    for result in examination.checks.iter().filter(|result| result.check == Check::Mtu && result.state == State::Empty)
    {
        for fact in &result.facts {
            let _ = writeln!(out, "  note: {fact}");
        }
    }
    let skipped = |check_result: &CheckResult| match check_result.state {
        State::Skipped(root) => Some((root, check_result.check.name())),
        _ => None,
    };
    let skipped: Vec<_> = examination.checks.iter().filter_map(skipped).collect();
    if let Some((root, _)) = skipped.first() {
        let names: Vec<_> = skipped.iter().map(|(_, name)| *name).collect();
        let _ = writeln!(out, "  skipped because {} failed: {}", root.name(), names.join(", "));
    }
}

/// Writes one line for a run of passed checks, followed by their details in verbose mode, and clears the list.
fn flush_passed(out: &mut String, passed: &mut Vec<&CheckResult>, style: TextStyle) {
    if passed.is_empty() {
        return;
    }
    let names: Vec<_> = passed.iter().map(|check_result| check_result.check.name()).collect();
    let took: std::time::Duration = passed.iter().map(|check_result| check_result.took).sum();
    let plural = if names.len() == 1 { "" } else { "s" };
    let checks = format!("{} check{plural}, {}", names.len(), duration::brief(took));
    let _ = writeln!(out, "{} {} ({checks})", style.mark(None), names.join(", "));
    if style.verbose {
        for check_result in passed.iter() {
            check_result.facts.iter().for_each(|fact| {
                let _ = writeln!(out, "    {}: {fact}", check_result.check.name());
            });
        }
    }
    passed.clear();
}

/// Returns the heading to display for a label in the evidence of a [`Finding`].
///
/// The labels themselves are stable identifiers, because programs read them from the JSON report.
pub fn evidence_heading(label: &str) -> &str {
    match label {
        "says" => "error",
        "knows" => "nodes",
        "names" => "found",
        "nearest" => "hint",
        "apart" | "lacks" => "missing",
        "begins" => "reply",
        "heard" => "ignored",
        "right" => "works",
        "ours" => "local",
        other => other,
    }
}

fn write_finding(out: &mut String, check_result: &CheckResult, finding: &Finding, style: TextStyle) {
    let id = style.paint(finding.code.id, if finding.severity == Severity::Error { 31 } else { 33 });
    let _ =
        writeln!(out, "{} {id} {}: {}", style.mark(Some(finding.severity)), check_result.check.name(), finding.what);
    for (label, text) in &finding.evidence {
        let _ = writeln!(out, "    {:<8} {text}", format!("{}:", evidence_heading(label)));
    }
    for (index, fix) in finding.fix.iter().enumerate() {
        let _ = writeln!(out, "    {:<8} {fix}", if index == 0 { "fix:" } else { "or:" });
    }
    let _ = writeln!(out, "    {:<8} beamline doctor --explain {}", "more:", finding.code.id);
    if style.verbose {
        check_result.facts.iter().for_each(|fact| {
            let _ = writeln!(out, "    {:<8} {fact}", "detail:");
        });
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn collapses_passed_checks() {
        let check_result = |check, state, findings| CheckResult {
            check,
            state,
            findings,
            facts: vec!["epmd: app → 39183".to_owned()],
            took: Duration::from_millis(4),
        };
        let finding = Finding::new("BL501", "the peer rejected our cookie").evidence("used", "x").fix("y").fix("z");
        let checks = vec![
            check_result(Check::Name, State::Passed, Vec::new()),
            check_result(Check::Dns, State::Passed, Vec::new()),
            check_result(Check::Cookie, State::Failed, vec![finding]),
            check_result(Check::Mesh, State::Skipped(Check::Cookie), Vec::new()),
        ];
        let examinations = [Examination { node: "app@db1".parse().unwrap(), own: "me@mac".parse().ok(), checks }];
        let expected = "app@db1 from me@mac (hidden)\n\
                        √ name, dns (2 checks, 8 ms)\n\
                        × BL501 cookie: the peer rejected our cookie\n    used:    x\n    fix:     y\n    or:      z\n    \
                        more:    beamline doctor --explain BL501\n  \
                        skipped because cookie failed: mesh\n\
                        1 error, 0 warnings, 1 skipped                                   exit 1\n";
        assert_eq!(text(&examinations, TextStyle::PLAIN), expected);
        let verbose = text(&examinations, TextStyle::PLAIN.ascii(true).verbose(true));
        assert!(verbose.contains("dns: epmd: app -> 39183") && verbose.is_ascii(), "{verbose}");
    }
}
