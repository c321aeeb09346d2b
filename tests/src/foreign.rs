//! Nodes that are built on OTP's C and Java libraries.
//!
//! Both reply to pings and to `gen_server` calls to the name `server`. The request `pid` returns the server's pid,
//! `ref` returns a new reference, and others return `yes`. On the C node, `seen` returns the operation codes of the
//! control messages that the connection has received. Both log `accepted NAME` and `closed` for each connection.

use std::path::Path;
use std::process::Command;

use crate::{DEADLINE, Program, skip, wait_until};

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src");
const LIBEI: &str = "/usr/lib/libei.a";
const JINTERFACE: &str = "/usr/share/java/OtpErlang.jar";

/// A kind of node that is neither a BEAM node nor a Beamline node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Foreign {
    /// A C node that uses libei.
    C,
    /// A Java node that uses Jinterface.
    Java,
}

impl Foreign {
    /// Compiles and starts a node on [`HOST`](crate::HOST). If a tool is missing, records that the current test was
    /// skipped and returns `None`.
    pub fn start(self, name: &str, epmd_port: u16, cookie: &str) -> Option<Program> {
        if let Some(tool) = self.missing_tool() {
            skip(std::thread::current().name().unwrap_or(name), tool);
            return None;
        }
        let alive = name.split('@').next().unwrap_or_default();
        let binary = std::env::temp_dir().join(alive);
        let mut command = match self {
            Self::C => {
                let mut compiler = Command::new("cc");
                compiler.current_dir(SOURCES).args(["c_node.c", LIBEI, "-pthread", "-o"]).arg(&binary);
                assert!(compiler.status().expect("cc should run").success(), "cannot compile the C node");
                Command::new(&binary)
            }
            Self::Java => {
                let mut java = Command::new("java");
                java.current_dir(SOURCES).args(["-XX:TieredStopAtLevel=1", "-cp", JINTERFACE, "JavaNode.java"]);
                java
            }
        };
        command.args([alive, cookie]).env("ERL_EPMD_PORT", epmd_port.to_string());
        let mut program = Program::spawn(command);
        wait_until("the node is ready", DEADLINE, || {
            program.assert_running();
            if program.log().lines().any(|line| line == "ready") { Ok(()) } else { Err(program.log()) }
        });
        // Only the C node has a binary.
        let _ = std::fs::remove_file(binary);
        Some(program)
    }

    fn missing_tool(self) -> Option<&'static str> {
        let (compiler, library, path) = match self {
            Self::C => ("cc", "libei", LIBEI),
            Self::Java => ("javac", "jinterface", JINTERFACE),
        };
        let folders = std::env::var_os("PATH").unwrap_or_default();
        if !std::env::split_paths(&folders).any(|folder| folder.join(compiler).is_file()) {
            return Some(compiler);
        }
        (!Path::new(path).is_file()).then_some(library)
    }
}
