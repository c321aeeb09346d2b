//! Resumes runs in a real repository.

use std::fs;
use std::process::Command;

use tempfile::TempDir;

use super::*;
use crate::run::{on_path, succeeds};

struct Checkout {
    sources: TempDir,
    records: TempDir,
}

impl Checkout {
    fn new(test: &str) -> Option<Checkout> {
        if !on_path("git") {
            test_support::skip(test, "git");
            return None;
        }
        let checkout = Checkout { sources: TempDir::new().unwrap(), records: TempDir::new().unwrap() };
        checkout.git(&["init", "--quiet"]);
        checkout.edit("first");
        checkout.commit();
        Some(checkout)
    }

    fn git(&self, arguments: &[&str]) {
        let mut git = Command::new("git");
        // In a hook, git's variables would lead to the developer's own repository.
        git.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).current_dir(&self.sources);
        assert!(succeeds(git.args(["-c", "user.name=test", "-c", "user.email=test@example.com"]).args(arguments)));
    }

    fn edit(&self, file: &str) {
        fs::write(self.sources.path().join(file), "").unwrap();
    }

    fn commit(&self) {
        self.git(&["add", "."]);
        self.git(&["commit", "--quiet", "--message=change"]);
    }

    fn progress(&self) -> Progress {
        Progress::new(self.sources.path().into(), self.records.path().into())
    }

    /// Runs the stages `a` and `b`.
    fn run(&self, [a, b]: [fn(&mut Report); 2], names: &[&str]) -> Report {
        let mut report = Report::default();
        let stages = [Stage { name: "a", purpose: "", run: a }, Stage { name: "b", purpose: "", run: b }];
        run_stages(&mut report, &stages, names, &self.progress());
        report
    }
}

fn pass(report: &mut Report) {
    report.check("test", true);
    skip(report);
}

fn fail(report: &mut Report) {
    report.check("build", true);
    report.check("test", false);
}

fn skip(report: &mut Report) {
    report.skipped.push("other: needs docker".to_owned());
}

#[test]
fn resumes_with_the_stages_that_have_not_passed() {
    for first in [fail, skip] {
        let Some(checkout) = Checkout::new("resumes_with_the_stages_that_have_not_passed") else { return };
        checkout.run([first, pass], &[]);
        let resumed = checkout.run([fail, fail], &[]);
        assert_eq!(resumed.failed, ["[a] test"]);
        assert_eq!(resumed.skipped, ["[b] other: needs docker"]);
    }
}

#[test]
fn named_stage_runs_again_and_can_lose_its_pass() {
    let Some(checkout) = Checkout::new("named_stage_runs_again_and_can_lose_its_pass") else { return };
    checkout.run([pass, pass], &[]);
    assert_eq!(checkout.run([fail, fail], &["b"]).failed, ["[b] test"]);
    assert_eq!(checkout.run([fail, fail], &[]).failed, ["[b] test"]);
}

#[test]
fn pass_counts_for_no_other_sources() {
    let Some(checkout) = Checkout::new("pass_counts_for_no_other_sources") else { return };
    checkout.run([pass, pass], &[]);
    checkout.edit("second");
    assert_eq!(checkout.run([fail, pass], &[]).failed, ["[a] test"]);
    checkout.commit();
    assert_eq!(checkout.run([fail, fail], &[]).failed, ["[a] test", "[b] test"]);
}

#[test]
fn commit_during_a_stage_leaves_both_commits_untested() {
    let Some(checkout) = Checkout::new("commit_during_a_stage_leaves_both_commits_untested") else { return };
    checkout.progress().record("a", |report| {
        checkout.edit("second");
        checkout.commit();
        pass(report);
    });
    assert!(checkout.progress().earlier_pass("a").is_none());
    checkout.git(&["checkout", "--quiet", "HEAD~"]);
    assert!(checkout.progress().earlier_pass("a").is_none());
}
