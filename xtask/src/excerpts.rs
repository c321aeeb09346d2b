//! Keeps the manual's code equal to the files that the tests run. `<!-- from PATH -->` marks the next block as an excerpt.

use std::fs;
use std::path::Path;

/// Reports each excerpt on a page that its file does not contain. Indentation can differ.
pub(crate) fn violations(root: &Path, page: &str, text: &str) -> Vec<String> {
    let mut violations = Vec::new();
    for marked in text.split("\n<!-- from ").skip(1) {
        let file = marked.split(' ').next().unwrap_or_default();
        let excerpt: Vec<&str> = marked.lines().skip(2).take_while(|line| *line != "```").map(str::trim).collect();
        let source = fs::read_to_string(root.join(file)).unwrap_or_default();
        let source: Vec<&str> = source.lines().map(str::trim).collect();
        if excerpt.is_empty() || !source.windows(excerpt.len()).any(|lines| lines == excerpt) {
            violations.push(format!("{page}: an excerpt differs from {file}"));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_changed_lines_and_missing_files() {
        let root = tempfile::tempdir().unwrap();
        fs::write(root.path().join("a"), "one\n  two\nthree\n").unwrap();
        let count = |file, code| {
            violations(root.path(), "page", &format!("\n<!-- from {file} -->\n```sh\n{code}\n```\n")).len()
        };
        assert_eq!(count("a", "two\nthree"), 0);
        assert_eq!(count("a", "one\nthree"), 1);
        assert_eq!(count("b", "one"), 1);
    }
}
