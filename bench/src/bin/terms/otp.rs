//! Runs OTP's codec in a child process. The module is compiled so that it measures the JIT rather than the interpreter.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

const MODULE: &str = include_str!("beamline_terms.erl");

pub struct Otp {
    child: Child,
    requests: ChildStdin,
    replies: BufReader<ChildStdout>,
    folder: PathBuf,
}

impl Otp {
    /// Compiles the module and starts `erl`. The error explains why OTP is unavailable.
    pub fn start() -> Result<Otp, String> {
        let folder = std::env::temp_dir().join(format!("beamline-bench-{}", std::process::id()));
        let failed = |operation: &'static str| move |error: std::io::Error| format!("{operation}: {error}");
        std::fs::create_dir_all(&folder).map_err(failed("cannot create a temporary directory"))?;
        std::fs::write(folder.join("beamline_terms.erl"), MODULE).map_err(failed("cannot write the module"))?;
        let compiled = Command::new("erlc").arg("beamline_terms.erl").current_dir(&folder).status();
        if !compiled.map_err(failed("cannot run erlc"))?.success() {
            return Err("erlc failed to compile the module".to_owned());
        }
        // Use one scheduler without busy waiting, so that OTP is idle while the other codecs are measured.
        let mut child = Command::new("erl")
            .args(["-noshell", "+S", "1", "+sbwt", "none", "+sbwtdcpu", "none", "+sbwtdio", "none"])
            .args(["-s", "beamline_terms", "main"])
            .current_dir(&folder)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .map_err(failed("cannot run erl"))?;
        let requests = child.stdin.take().ok_or("erl has no stdin")?;
        let replies = BufReader::new(child.stdout.take().ok_or("erl has no stdout")?);
        Ok(Otp { child, requests, replies, folder })
    }

    /// Writes `bytes` to a temporary file and returns its path.
    pub fn file(&self, name: usize, bytes: &[u8]) -> PathBuf {
        let path = self.folder.join(format!("{name}.etf"));
        std::fs::write(&path, bytes).expect("the temporary directory is writable");
        path
    }

    /// Returns the nanoseconds per run of `encode`, `iovec` or `decode`.
    pub fn measure(&mut self, operation: &str, file: &Path) -> f64 {
        writeln!(self.requests, "{operation} {}", file.display()).expect("erl accepts the request");
        let mut line = String::new();
        self.replies.read_line(&mut line).expect("erl replies");
        line.trim().parse().expect("the reply is a number")
    }
}

impl Drop for Otp {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}
