//! Runs `lint.escript`, and reads what it has found.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use test_support::Otp;

/// A script as a node gets it, below a comment with its inputs.
pub(super) struct Assembled {
    name: String,
    pub(super) text: String,
}

impl Assembled {
    pub(super) fn new(name: &str, inputs: &str, source: &str) -> Assembled {
        Assembled { name: name.to_owned(), text: format!("%% Inputs: {inputs}\n{source}") }
    }
}

/// One use of a function of OTP.
pub(super) struct Call {
    pub(super) script: String,
    pub(super) file: String,
    pub(super) line: String,
    /// Such as `lists:map/2` or `erlang:process_info/2 status`. A call from Rust has no arity.
    pub(super) function: String,
}

pub(super) struct Analysis {
    pub(super) problems: BTreeSet<String>,
    pub(super) calls: Vec<Call>,
}

impl Analysis {
    /// Analyses scripts that are made from `files`.
    pub(super) fn of(scripts: &[Assembled], files: &[String]) -> Analysis {
        let scratch = Scratch::new();
        for script in scripts {
            scratch.write(&format!("{}.erl", script.name), &script.text);
        }
        let mut analysis = Analysis { problems: BTreeSet::new(), calls: Vec::new() };
        let mut escript = Otp::Host.command("escript");
        for row in output(escript.arg("src/tests/lint.escript").arg(&scratch.0).args(files)).lines() {
            let fields = Vec::from_iter(row.split('\t').map(str::to_owned));
            let [kind, script, file, line, text] = fields.try_into().unwrap_or_else(|_| panic!("unexpected: {row}"));
            if kind == "call" {
                analysis.calls.push(Call { script, file, line, function: text });
            } else {
                analysis.problems.insert(format!("{script}: {file}:{line}: {text}"));
            }
        }
        analysis
    }
}

pub(super) fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the paths of the files with this extension, at any depth.
pub(super) fn files_in(folder: &Path, extension: &str) -> Vec<String> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(files_in(&path, extension));
        } else if path.extension().is_some_and(|it| it == extension) && !path.ends_with(".formatter.exs") {
            files.push(path.display().to_string());
        }
    }
    files
}

/// A temporary folder, which is removed when this is dropped.
pub(super) struct Scratch(PathBuf);

impl Scratch {
    pub(super) fn new() -> Scratch {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let name = format!("beamline-scripts-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        let folder = std::env::temp_dir().join(name);
        fs::create_dir_all(&folder).unwrap();
        Scratch(folder)
    }

    pub(super) fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.0.join(name);
        fs::write(&path, text).unwrap();
        path
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
