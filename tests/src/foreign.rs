//! Nodes that are built on OTP's C and Java libraries.
//!
//! Both reply to pings and to `gen_server` calls to the name `server`. The request `pid` returns the server's pid,
//! `ref` returns a new reference, and others return `yes`. On the C node, `seen` returns the operation codes of the
//! control messages that the connection has received, and `tag` returns whether its own tag is a `reference`.
//! Both log `accepted NAME` and `closed` for each connection.

use std::path::PathBuf;
use std::process::Command;

use crate::{DEADLINE, Otp, Program, skip, wait_until};

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src");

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
        let library = self.find_library(std::thread::current().name().unwrap_or(name))?;
        let alive = name.split('@').next().unwrap_or_default();
        let binary = std::env::temp_dir().join(alive);
        let mut command = match self {
            Self::C => {
                let mut compiler = Command::new("cc");
                compiler.current_dir(SOURCES).arg("-I").arg(library.with_file_name("../include"));
                compiler.arg("c_node.c").arg(&library).args(["-pthread", "-o"]).arg(&binary);
                if cfg!(target_os = "linux") {
                    // An older linker turns a `push` from a newer assembler into a jump, as with conda-forge's Erlang.
                    compiler.arg("-Wl,--no-relax");
                }
                assert!(compiler.status().expect("cc should run").success(), "cannot compile the C node");
                Command::new(&binary)
            }
            Self::Java => {
                let mut java = Command::new("java");
                java.current_dir(SOURCES).args(["-XX:TieredStopAtLevel=1", "-cp"]).arg(&library).arg("JavaNode.java");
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

    /// Returns the library's file in the Erlang on the `PATH`. Records a skip if it or its compiler is missing.
    fn find_library(self, test: &str) -> Option<PathBuf> {
        let (compiler, name, file) = match self {
            Self::C => ("cc", "libei", "lib/libei.a"),
            Self::Java => ("javac", "jinterface", "priv/OtpErlang.jar"),
        };
        if !Otp::Host.has_erlang(test) || !test_support::has_programs(test, &[compiler]) {
            return None;
        }
        let applications = std::fs::read_dir(Otp::Host.root().join("lib")).expect("Erlang's applications");
        let library = applications.flatten().map(|folder| folder.path().join(file)).find(|path| path.is_file());
        if library.is_none() {
            skip(test, name);
        }
        library
    }
}
