//! The stages that have passed, by commit. A pass must never count for other sources than those that were tested.
//!
//! Each pass is a file `COMMIT/STAGE.v1`, with the number of passed tests and then a line for each skipped one.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use crate::report::Report;
use crate::run::output;

pub(super) struct Progress {
    checkout: PathBuf,
    folder: PathBuf,
    /// The commit from which this program, and so its stages, were built.
    commit: Option<String>,
}

impl Progress {
    pub(super) fn new(checkout: PathBuf, folder: PathBuf) -> Progress {
        Progress { commit: clean_commit(&checkout), checkout, folder }
    }

    pub(super) fn earlier_pass(&self, stage: &str) -> Option<Report> {
        let text = fs::read_to_string(self.file(stage)?).ok()?;
        let mut lines = text.lines();
        let mut results = Report::default();
        results.passed = lines.next()?.parse().ok()?;
        results.skipped = lines.map(str::to_owned).collect();
        Some(results)
    }

    /// Runs a stage, and remembers it if it passes. One that was skipped as a whole has not passed.
    pub(super) fn record(&self, stage: &str, run: impl FnOnce(&mut Report)) -> Report {
        let file = self.file(stage);
        if let Some(file) = &file {
            // A failure or an interruption must not leave an earlier pass behind.
            let _ = fs::remove_file(file);
        }
        let mut results = Report::default();
        run(&mut results);
        if results.failed.is_empty() && results.passed > 0 {
            let saved = match file.and(self.file(stage)) {
                Some(file) => save(&file, &results),
                None => Err(io::Error::other("the checkout has not stayed on one clean commit")),
            };
            if let Err(error) = saved {
                println!("The next run will repeat the stage {stage}: {error}");
            }
        }
        results
    }

    /// Returns `None` unless the checkout is clean, and still on the same commit.
    fn file(&self, stage: &str) -> Option<PathBuf> {
        let commit = self.commit.as_ref()?;
        (clean_commit(&self.checkout)? == *commit).then(|| self.folder.join(commit).join(format!("{stage}.v1")))
    }
}

fn save(file: &Path, results: &Report) -> io::Result<()> {
    fs::create_dir_all(file.parent().unwrap_or(file))?;
    let partial = file.with_extension("partial");
    fs::write(&partial, format!("{}\n{}", results.passed, results.skipped.join("\n")))?;
    fs::rename(partial, file)
}

fn clean_commit(checkout: &Path) -> Option<String> {
    // Without its own `.git`, a source archive could take the commit of a repository around it.
    let git =
        |arguments: &[&str]| output(Command::new("git").current_dir(checkout).arg("--git-dir=.git").args(arguments));
    let changes = git(&["status", "--porcelain", "--untracked-files=normal"])?;
    let commit = git(&["rev-parse", "HEAD"])?;
    changes.is_empty().then(|| commit.trim().to_owned())
}
