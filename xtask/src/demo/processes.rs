//! The programs of a demo. They never outlive it, even if it is killed: a watchdog shell reads their pids from a pipe and
//! kills them when the pipe closes.

use std::io::Write;
use std::process::{Child, Command, Stdio};

/// A script that kills the pids it has read if its stdin closes before it reads `done`. It forgets a pid after a minus.
const WATCHDOG_SCRIPT: &str = r#"trap '' INT TERM HUP
pids=' '
while read -r pid; do
  case $pid in
    done) exit 0 ;;
    -*) pids="${pids%% ${pid#-} *} ${pids#* ${pid#-} }" ;;
    *) pids="$pids$pid " ;;
  esac
done
kill -9 $pids 2>/dev/null"#;

/// The child processes and their watchdog.
pub(super) struct ChildProcesses {
    watchdog: Child,
    pub(super) children: Vec<(String, Child)>,
}

impl ChildProcesses {
    pub(super) fn new() -> Result<Self, String> {
        use std::os::unix::process::CommandExt;
        let mut command = Command::new("sh");
        // Use a separate process group, so that Ctrl-C does not kill the watchdog first.
        command.args(["-c", WATCHDOG_SCRIPT]).stdin(Stdio::piped()).stdout(Stdio::null()).process_group(0);
        let watchdog = command.spawn().map_err(|error| format!("cannot run sh: {error}"))?;
        Ok(Self { watchdog, children: Vec::new() })
    }

    pub(super) fn start(&mut self, name: &str, command: &mut Command) -> Result<(), String> {
        use std::os::unix::process::CommandExt;
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).process_group(0).spawn();
        let child = child.map_err(|error| format!("cannot start {name}: {error}"))?;
        let id = child.id();
        self.children.push((name.to_owned(), child));
        let pipe = self.watchdog.stdin.as_mut().ok_or("the watchdog's stdin is closed")?;
        writeln!(pipe, "{id}").map_err(|error| format!("cannot write to the watchdog: {error}"))
    }

    /// Prints and forgets the programs that have exited.
    pub(super) fn report_exits(&mut self) {
        self.children.retain_mut(|(name, child)| {
            let Ok(Some(status)) = child.try_wait() else { return true };
            println!("{name} has exited ({status}).");
            // The pid can now be given to another process.
            if let Some(pipe) = &mut self.watchdog.stdin {
                let _ = writeln!(pipe, "-{}", child.id());
            }
            false
        });
    }

    pub(super) fn ensure_running(&mut self) -> Result<(), String> {
        for (name, child) in &mut self.children {
            if let Ok(Some(status)) = child.try_wait() {
                return Err(format!("{name} exited unexpectedly ({status}); see its output above"));
            }
        }
        Ok(())
    }
}

impl Drop for ChildProcesses {
    fn drop(&mut self) {
        for (_, child) in self.children.iter_mut().rev() {
            // A child that has already exited only needs to be reaped.
            let _ = child.kill();
            let _ = child.wait();
        }
        if let Some(mut pipe) = self.watchdog.stdin.take() {
            let _ = writeln!(pipe, "done");
        }
        let _ = self.watchdog.wait();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::run::poll_until;

    #[test]
    fn watchdog_kills_children_when_pipe_closes() {
        let mut sleeper = Command::new("sleep").arg("600").spawn().unwrap();
        let mut processes = ChildProcesses::new().unwrap();
        writeln!(processes.watchdog.stdin.as_mut().unwrap(), "{}", sleeper.id()).unwrap();
        // Simulate being killed: close the pipe without sending `done`.
        drop(processes.watchdog.stdin.take());
        let status = poll_until(Duration::from_secs(10), Duration::from_millis(10), || sleeper.try_wait().unwrap());
        assert!(status.is_some_and(|status| !status.success()));
    }
}
