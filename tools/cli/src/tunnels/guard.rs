//! Processes that clean up after the tool, even if it is killed.
//!
//! A guard is running before what it guards begins, so a tool can be killed at any moment.

use std::ffi::OsStr;
use std::io::{PipeWriter, Write};
use std::path::Path;
use std::process::Stdio;

use tokio::process::{Child, Command};

use crate::tunnels::ReachError;
use crate::tunnels::child::cannot_run;

/// Waits until the input closes without a line. A command that prompts from the background stops its whole group.
const WAIT: &str = "trap '' HUP INT TERM TTIN TTOU; read -r _ && exit";

/// A stopped process only exits once it continues.
const END_GROUP: &str = "kill -s TERM 0; kill -s CONT 0";

/// Each process is stopped first, so that it cannot start a child that `pgrep` would miss.
const END_PROCESS: &str = r#"end() {
    kill -s STOP "$1" || return
    for child in $(pgrep -P "$1"); do end "$child"; done
    kill "$1"; kill -s CONT "$1"
}; end "$0""#;

/// A process that acts when this is dropped, or when the tool is killed. It reads a pipe that only the tool holds.
pub(super) struct Guard(Option<PipeWriter>);

impl Guard {
    /// Returns a guard that ends a new process group, and sets up `command` to start in that group.
    #[cfg(unix)]
    pub(super) fn of_group(command: &mut Command) -> Result<Guard, ReachError> {
        let (guard, leader) = Guard::start(END_GROUP, OsStr::new("sh"))?;
        command.process_group(leader.id().expect("it has not been awaited").cast_signed());
        Ok(guard)
    }

    /// Returns a guard that does nothing, because this system has no process groups.
    #[cfg(not(unix))]
    pub(super) fn of_group(_command: &mut Command) -> Result<Guard, ReachError> {
        Ok(Guard(None))
    }

    /// Returns a guard that ends a process and its descendants. The process must wait until this has returned.
    pub(super) fn of_process(id: u32) -> Result<Guard, ReachError> {
        Ok(Guard::start(END_PROCESS, OsStr::new(&id.to_string()))?.0)
    }

    /// Returns a guard that removes a folder.
    pub(super) fn of_folder(path: &Path) -> Result<Guard, ReachError> {
        Ok(Guard::start(r#"command -p rm -rf -- "$0""#, path.as_os_str())?.0)
    }

    fn start(action: &str, argument: &OsStr) -> Result<(Guard, Child), ReachError> {
        let (input, writer) = std::io::pipe().map_err(|error| ReachError::from_io(&error))?;
        let mut command = Command::new("/bin/sh");
        #[cfg(unix)]
        command.process_group(0);
        command.args(["-c", &format!("{WAIT}; {action}")]).arg(argument);
        command.stdin(input).stdout(Stdio::null()).stderr(Stdio::null());
        let child = command.spawn().map_err(|error| cannot_run(&command, &error))?;
        Ok((Guard(Some(writer)), child))
    }

    /// Lets the process exit without acting.
    pub(super) fn dismiss(&mut self) {
        if let Some(mut input) = self.0.take() {
            // The write only fails if the process has gone.
            let _ = input.write_all(b"\n");
        }
    }
}
