//! Runs the user's `ssh`, `docker` or command for a shell, and cleans up after them.
//!
//! Clean-up never relies on a destructor, because the tool may be killed. A [`Guard`] ends each command until that
//! command reads its input. From then on, it exits when the system closes that pipe, which only this process holds.

use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::process::{Output, Stdio};
use std::task::{Context, Poll};

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader, ReadBuf};
use tokio::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command};
use tokio::sync::OwnedSemaphorePermit;

use crate::tunnels::guard::Guard;
use crate::tunnels::{ErrorKind, ReachError, Stream};

/// The most output that is read from a command. `docker inspect` prints about 10 kB for each container.
const MAX_OUTPUT: u64 = 16 << 20;

/// The script that prints a host's addresses.
pub(crate) const OWN_ADDRESSES: &str = "hostname -I 2>/dev/null || hostname -i 2>/dev/null";

/// The number of a host's own addresses that are tried after loopback.
const MAX_ADDRESSES: usize = 8;

/// Separates a script's output from anything that a login prints first.
const MARKER: &str = "beamline-output-follows";

/// Longer lines of diagnostics are split.
const MAX_LINE: u64 = 4096;

/// The longest temporary folder that leaves room for a socket's name. macOS limits that path to 104 bytes.
const MAX_TEMPORARY_PATH: usize = 56;

/// A running command with its three pipes. It is killed when dropped, or when this process is killed.
pub(crate) struct Piped {
    child: Child,
    guard: Guard,
    pub(crate) stdin: ChildStdin,
    pub(crate) stdout: BufReader<ChildStdout>,
    pub(crate) stderr: BufReader<ChildStderr>,
}

impl Piped {
    /// Starts a command in a new process group, so that Ctrl-C in a shell does not break a tunnel.
    pub(crate) fn spawn(command: &mut Command) -> Result<Piped, ReachError> {
        let guard = Guard::of_group(command)?;
        Ok(Piped::new(spawn_with_pipes(command.kill_on_drop(true))?, guard))
    }

    /// Starts a command line for `sh` that can prompt on the terminal.
    pub(crate) async fn spawn_in_foreground(command_line: &str) -> Result<Piped, ReachError> {
        // The guard needs the shell's id, so the shell waits for a line that says that the guard is running.
        let script = format!("read -r _ || exit; {command_line}");
        // Only the guard ends it, because the guard could not find the children of a shell that is already dead.
        let child = spawn_with_pipes(Command::new("/bin/sh").args(["-c", &script]))?;
        let guard = Guard::of_process(child.id().expect("it has not been awaited"))?;
        let mut piped = Piped::new(child, guard);
        // If the write fails, the command's output has the reason.
        let _ = piped.stdin.write_all(b"\n").await;
        Ok(piped)
    }

    fn new(mut child: Child, guard: Guard) -> Piped {
        let stdin = child.stdin.take().expect("stdin is piped");
        let stdout = BufReader::new(child.stdout.take().expect("stdout is piped"));
        let stderr = BufReader::new(child.stderr.take().expect("stderr is piped"));
        Piped { child, guard, stdin, stdout, stderr }
    }

    /// Relies on the command to exit when its input closes. The processes that it has started then keep running.
    pub(crate) fn dismiss_guard(&mut self) {
        self.guard.dismiss();
    }

    /// Closes the command's input, and waits for it to exit.
    pub(crate) async fn output(self) -> Result<Output, ReachError> {
        let Piped { mut child, mut guard, stdin, stdout, stderr } = self;
        drop(stdin);
        let all = tokio::try_join!(child.wait(), read_all(stdout), read_all(stderr));
        let (status, stdout, stderr) = all.map_err(|error| ReachError::from_io(&error))?;
        guard.dismiss();
        Ok(Output { status, stdout, stderr })
    }

    /// Gives a script to the shell that this command runs, and skips what comes before its output, such as a banner.
    ///
    /// The shell exits after the script, so it never takes the bytes of a tunnel for commands. Returns `false` if it has ended.
    pub(crate) async fn start_script(&mut self, script: &str) -> bool {
        ask(&mut self.stdin, &mut self.stdout, &format!("{script}\nexit")).await
    }

    /// Uses the command's input and output as a tunnel.
    pub(crate) fn into_stream(self) -> Stream {
        self.into_limited_stream(None)
    }

    /// Like [`Piped::into_stream`], and holds a permit for as long as the tunnel lasts.
    pub(crate) fn into_limited_stream(self, permit: Option<OwnedSemaphorePermit>) -> Stream {
        let Piped { child, mut guard, stdin, stdout, mut stderr } = self;
        // A relay exits when its input closes, and must deliver the last bytes first.
        guard.dismiss();
        tokio::spawn(async move { tokio::io::copy(&mut stderr, &mut tokio::io::sink()).await });
        Stream::new(TunnelOutput { stdout, child: Some(child), _permit: permit }, stdin)
    }
}

fn spawn_with_pipes(command: &mut Command) -> Result<Child, ReachError> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.spawn().map_err(|error| cannot_run(command, &error))
}

/// A tunnel's output, which keeps its process running.
struct TunnelOutput {
    stdout: BufReader<ChildStdout>,
    child: Option<Child>,
    _permit: Option<OwnedSemaphorePermit>,
}

impl AsyncRead for TunnelOutput {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stdout).poll_read(cx, buffer)
    }
}

impl Drop for TunnelOutput {
    fn drop(&mut self) {
        /// How long the process has to deliver the last bytes before it is killed.
        const GRACE: std::time::Duration = std::time::Duration::from_secs(5);
        if let (Some(mut child), Ok(runtime)) = (self.child.take(), tokio::runtime::Handle::try_current()) {
            runtime.spawn(async move {
                if tokio::time::timeout(GRACE, child.wait()).await.is_err() {
                    let _ = child.start_kill();
                }
            });
        }
    }
}

/// Like [`Piped::start_script`], but the shell then waits for another.
pub(crate) async fn ask(stdin: &mut ChildStdin, stdout: &mut BufReader<ChildStdout>, script: &str) -> bool {
    // If the write fails, the command's output has the reason.
    let _ = stdin.write_all(format!("{{ echo; echo {MARKER}; {script}\n}}\n").as_bytes()).await;
    while let Some(line) = read_line(stdout).await {
        if line == MARKER {
            return true;
        }
    }
    false
}

async fn read_all(pipe: impl AsyncRead + Unpin) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    pipe.take(MAX_OUTPUT).read_to_end(&mut bytes).await?;
    Ok(bytes)
}

/// Reads a line without its ending. Returns `None` once the pipe is closed.
pub(crate) async fn read_line(pipe: &mut BufReader<impl AsyncRead + Unpin>) -> Option<String> {
    let mut line = Vec::new();
    pipe.take(MAX_LINE).read_until(b'\n', &mut line).await.ok()?;
    (!line.is_empty()).then(|| String::from_utf8_lossy(&line).trim_end().to_owned())
}

/// Returns the last line of a command's diagnostics, which has the reason for its failure.
pub(crate) fn last_line(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).trim().lines().last().unwrap_or("no reason given").to_owned()
}

/// Joins a program and its arguments for `sh`.
pub(crate) fn command_line(words: &[&str]) -> String {
    Vec::from_iter(words.iter().map(|word| beamline_util::terminal::shell_word(word))).join(" ")
}

/// Returns the first few addresses in the output of [`OWN_ADDRESSES`], without those of loopback.
pub(crate) fn addresses(text: &str) -> Vec<IpAddr> {
    let all = text.split_whitespace().filter_map(|word| word.parse::<IpAddr>().ok());
    all.filter(|address| !address.is_loopback()).take(MAX_ADDRESSES).collect()
}

pub(crate) fn cannot_run(command: &Command, error: &io::Error) -> ReachError {
    let program = command.as_std().get_program().display();
    ReachError::new(ErrorKind::Config, format!("cannot run {program}: {error}"), "install it, or add it to the PATH")
}

/// Checks that the host in a node's name cannot be mistaken for an option, a path or code.
pub(crate) fn check_host(host: &str) -> Result<(), ReachError> {
    let is_plain = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_:".contains(&byte));
    if is_plain && !host.is_empty() && !host.starts_with('-') {
        return Ok(());
    }
    Err(ReachError::new(ErrorKind::NotFound, format!("{host:?} is not a host name"), "check the node's name"))
}

/// A folder that only this user can enter. It is removed when dropped, or when this process is killed.
pub(crate) struct PrivateFolder {
    folder: tempfile::TempDir,
    _remover: Guard,
}

impl PrivateFolder {
    /// Creates the folder. Its path is short, and needs no quotes in the options of `ssh` or in `ERL_AFLAGS`.
    pub(crate) fn new() -> Result<PrivateFolder, ReachError> {
        let mut parent = std::env::temp_dir();
        let bytes = parent.as_os_str().as_encoded_bytes();
        let is_plain = bytes.iter().all(|byte| byte.is_ascii_alphanumeric() || b"/.-_".contains(byte));
        if !is_plain || !parent.is_absolute() || bytes.len() > MAX_TEMPORARY_PATH {
            parent = PathBuf::from("/tmp");
        }
        // The name is chosen first, so that the folder never exists without its remover.
        let name = format!("beamline-{:012x}", rand::random::<u64>() >> 16);
        let mut remover = Guard::of_folder(&parent.join(&name))?;
        let mut builder = tempfile::Builder::new();
        #[cfg(unix)]
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
        match builder.prefix(&name).rand_bytes(0).tempdir_in(parent) {
            Ok(folder) => Ok(PrivateFolder { folder, _remover: remover }),
            Err(error) => {
                remover.dismiss();
                let cause = format!("cannot create a temporary folder: {error}");
                Err(ReachError::new(ErrorKind::Config, cause, "check TMPDIR"))
            }
        }
    }

    pub(crate) fn path(&self) -> &Path {
        self.folder.path()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn dropped_login_leaves_no_descendant() {
        let mut login = Piped::spawn_in_foreground("sleep 600 & echo $!; wait").await.unwrap();
        let id = read_line(&mut login.stdout).await.unwrap();
        drop(login);
        let state = || std::fs::read_to_string(format!("/proc/{id}/stat"));
        test_support::until("the login has ended", || state().map_or(true, |state| state.contains(") Z "))).await;
    }

    #[test]
    fn accepts_only_names_and_addresses_as_hosts() {
        for host in ["web-1.internal", "shop_1", "10.0.0.1", "fdaa::1"] {
            assert_eq!(check_host(host), Ok(()));
        }
        for host in ["", "-v", "a b", "$(id)", "a;b", "/run/a", "a]:1", "a\n", "a\"", "%h"] {
            assert!(check_host(host).is_err(), "{host:?}");
        }
    }
}
