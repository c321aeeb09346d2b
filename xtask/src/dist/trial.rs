//! Tries the tool from its tar file, as a user without Rust or Erlang would.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::image::io_error;
use crate::run::{poll_until, succeeds};

const NODE: &str = "trial@127.0.0.1";

/// Unpacks the file into `folder`. One copy of the program runs a node, with its own epmd, and another calls it.
pub(super) fn run(archive: &Path, version: &str, folder: &Path) -> Result<(), String> {
    let failure = |what: &str| format!("cannot release {}: {what}", archive.display());
    fs::create_dir_all(folder).map_err(|error| io_error(folder, &error))?;
    if !succeeds(Command::new("tar").arg("-xzf").arg(archive).arg("--strip-components=1").arg("-C").arg(folder)) {
        return Err(failure("tar cannot unpack it"));
    }
    let epmd = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
    let epmd_port = epmd.map_err(|error| failure(&format!("there is no free port: {error}")))?.port().to_string();
    let cookie = format!("{:x}", std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), NODE));
    let tool = |arguments: &[&str]| {
        let mut tool = Command::new(folder.join("bin/beamline"));
        tool.args(arguments).env_clear().env("HOME", folder).env("BEAMLINE_COOKIE", &cookie);
        // A node would start an installed epmd, which would outlive it.
        tool.env("PATH", folder.join("bin"));
        tool.env("ERL_EPMD_PORT", &epmd_port).env("ERL_EPMD_ADDRESS", "127.0.0.1");
        tool.env("ERL_FLAGS", "-kernel inet_dist_use_interface {127,0,0,1}");
        tool
    };
    expect(reply_of(&mut tool(&["--version"])), version)
        .map_err(|reason| failure(&format!("its program does not print the version {version}: {reason}")))?;
    let node = tool(&["node", "--name", NODE]).stdin(Stdio::null()).spawn();
    let mut node = node.map_err(|error| failure(&format!("its program does not start: {error}")))?;
    let mut reply = Err(String::new());
    poll_until(Duration::from_secs(60), Duration::from_millis(200), || {
        reply = reply_of(&mut tool(&["rpc", NODE, "node()"]));
        reply.is_ok().then_some(())
    });
    let _ = node.kill();
    let _ = node.wait();
    expect(reply, NODE).map_err(|reason| failure(&format!("its node does not answer a call: {reason}")))?;
    println!("The program from {} runs a node, and calls it.", archive.display());
    Ok(())
}

/// Returns a command's output, or why it failed.
fn reply_of(command: &mut Command) -> Result<String, String> {
    let output = command.stdin(Stdio::null()).output().map_err(|error| error.to_string())?;
    if !output.status.success() {
        return Err(format!("{}: {}", output.status, String::from_utf8_lossy(&output.stderr).trim()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn expect(reply: Result<String, String>, text: &str) -> Result<(), String> {
    let reply = reply?;
    if reply.contains(text) { Ok(()) } else { Err(format!("it printed `{}`", reply.trim())) }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn refuses_a_program_of_another_version_or_with_a_wrong_reply() {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("tool/bin/beamline");
        fs::create_dir_all(program.parent().unwrap()).unwrap();
        fs::write(&program, "#!/bin/sh\necho beamline 1.2.3\n").unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        assert!(succeeds(Command::new("tar").args(["-czf", "tool.tar.gz", "tool"]).current_dir(&folder)));
        for (version, problem) in [("2.0.0", "does not print the version"), ("1.2.3", "does not answer")] {
            let error = run(&folder.path().join("tool.tar.gz"), version, &folder.path().join(version)).unwrap_err();
            assert!(error.contains(problem), "{error}");
            assert!(error.ends_with("it printed `beamline 1.2.3`"), "{error}");
        }
    }
}
