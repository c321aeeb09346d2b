//! Markdown tables and number formatting.

/// A Markdown table builder.
pub struct Table {
    lines: Vec<String>,
}

impl Table {
    pub fn new(columns: &[&str]) -> Table {
        let rule = vec!["---"; columns.len()].join(" | ");
        Table { lines: vec![format!("| {} |", columns.join(" | ")), format!("| {rule} |")] }
    }

    pub fn row(&mut self, cells: &[String]) {
        self.lines.push(format!("| {} |", cells.join(" | ")));
    }

    pub fn finish(self) -> String {
        self.lines.join("\n")
    }
}

/// Formats a number with about three significant digits.
pub fn format_number(value: f64) -> String {
    match value.abs() {
        large if large >= 100.0 => format!("{value:.0}"),
        middle if middle >= 10.0 => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    }
}

/// Formats a number like [`format_number`], or a dash for `None`.
pub fn format_optional(value: Option<f64>) -> String {
    value.map_or_else(|| "–".to_owned(), format_number)
}

/// Formats a rate with a `k` or `M` suffix.
pub fn rate(value: Option<f64>) -> String {
    match value {
        None => "–".to_owned(),
        Some(value) if value >= 1e6 => format!("{}M", format_number(value / 1e6)),
        Some(value) if value >= 1e3 => format!("{}k", format_number(value / 1e3)),
        Some(value) => format_number(value),
    }
}

/// A threshold for a measured value.
#[derive(Clone, Copy)]
pub enum Bound {
    AtMost(f64),
    AtLeast(f64),
}

impl Bound {
    fn holds(self, value: f64) -> bool {
        match self {
            Bound::AtMost(most) => value <= most,
            Bound::AtLeast(least) => value >= least,
        }
    }
}

impl std::fmt::Display for Bound {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Bound::AtMost(most) => write!(f, "≤ {most}"),
            Bound::AtLeast(least) => write!(f, "≥ {least}"),
        }
    }
}

/// A table of performance targets and whether each was met.
pub struct Targets {
    table: Table,
    /// Whether the values come from noisy rounds.
    noisy: bool,
}

impl Targets {
    pub fn new(noisy: bool) -> Targets {
        Targets { table: Table::new(&["target", "value", "required", "", "goal", ""]), noisy }
    }

    /// Adds a target. `value` is `None` if it could not be measured.
    pub fn check(&mut self, label: &str, value: Option<f64>, required: Bound, goal: Bound) {
        let verdict = |bound: Bound| match value {
            None => "not measured",
            Some(_) if self.noisy => "no quiet round",
            Some(value) if bound.holds(value) => "met",
            Some(_) => "**missed**",
        };
        let (required_verdict, goal_verdict) = (verdict(required).to_owned(), verdict(goal).to_owned());
        self.table.row(&[
            label.to_owned(),
            format_optional(value),
            required.to_string(),
            required_verdict,
            goal.to_string(),
            goal_verdict,
        ]);
    }

    /// Returns the table, or an empty string if it has no targets.
    pub fn finish(self) -> String {
        if self.table.lines.len() > 2 { self.table.finish() } else { String::new() }
    }
}
