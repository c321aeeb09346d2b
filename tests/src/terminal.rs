//! Runs a program in a pseudo-terminal, so that a test can type and read the screen.

use std::io::{Read, Write};
use std::num::NonZeroU16;
use std::sync::{Arc, Mutex, PoisonError};

use portable_pty::{Child, CommandBuilder, MasterPty, PtySize, native_pty_system};

use crate::{DEADLINE, Otp, path, unique, wait_until};

/// A 100-column terminal that runs a program. The program is killed when this is dropped.
pub struct Terminal {
    child: Box<dyn Child + Send + Sync>,
    writer: Box<dyn Write + Send>,
    parser: Arc<Mutex<vt100::Parser>>,
    _master: Box<dyn MasterPty + Send>,
}

impl Terminal {
    /// Starts a program, adding `variables` to the inherited environment.
    pub fn start(program: &str, arguments: &[String], variables: &[(&str, String)]) -> Self {
        let size = PtySize { rows: 50, cols: 100, pixel_width: 0, pixel_height: 0 };
        let pair = native_pty_system().openpty(size).expect("a pty");
        let mut command = CommandBuilder::new(program);
        command.args(arguments);
        command.env("TERM", "xterm-256color");
        command.env("LC_ALL", "C.UTF-8");
        variables.iter().for_each(|(name, value)| command.env(name, value));
        let child = pair.slave.spawn_command(command).expect("the program should start");
        drop(pair.slave);
        let mut reader = pair.master.try_clone_reader().expect("a reader");
        let writer = Arc::new(Mutex::new(pair.master.take_writer().expect("a writer")));
        let parser = Arc::new(Mutex::new(vt100::Parser::new(
            NonZeroU16::new(50).expect("rows"),
            NonZeroU16::new(100).expect("columns"),
            0,
        )));
        let (screen, reply_writer) = (Arc::clone(&parser), Arc::clone(&writer));
        std::thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(length @ 1..) = reader.read(&mut bytes) {
                let mut screen = screen.lock().unwrap_or_else(PoisonError::into_inner);
                screen.process(&bytes[..length]);
                // Line editors query the cursor position and wait for the terminal to reply.
                if bytes[..length].windows(4).any(|part| part == b"\x1b[6n") {
                    let (row, column) = screen.screen().cursor_position();
                    let reply = format!("\x1b[{};{}R", row + 1, column + 1);
                    let _ = reply_writer.lock().unwrap_or_else(PoisonError::into_inner).write_all(reply.as_bytes());
                }
            }
        });
        let writer = Box::new(SharedWriter(writer));
        Self { child, writer, parser, _master: pair.master }
    }

    /// Starts `beamline` with the given epmd port and a new history folder.
    pub fn beamline(epmd_port: u16, arguments: &[&str]) -> Self {
        Self::beamline_with(arguments, &Self::variables(epmd_port))
    }

    /// Starts `beamline` with custom [variables](Self::variables).
    pub fn beamline_with(arguments: &[&str], variables: &[(&str, String)]) -> Self {
        let arguments: Vec<String> = arguments.iter().map(|argument| (*argument).to_owned()).collect();
        Self::start(&path("beamline").to_string_lossy(), &arguments, variables)
    }

    /// Returns the environment for a shell: the epmd port and a new history folder.
    pub fn variables(epmd_port: u16) -> Vec<(&'static str, String)> {
        let programs = path("beamline");
        let target = programs.ancestors().nth(2).expect("the target folder");
        let state = target.join("tmp").join(unique("state"));
        vec![("ERL_EPMD_PORT", epmd_port.to_string()), ("XDG_STATE_HOME", state.to_string_lossy().into_owned())]
    }

    /// Starts `iex` or `erl` from an Erlang installation.
    pub fn remote(otp: Otp, program: &str, epmd_port: u16, arguments: &[&str]) -> Self {
        let mut all: Vec<String> = Vec::new();
        let program = match otp.chroot() {
            None => program.to_owned(),
            Some(tree) => {
                all.extend([tree.to_string_lossy().into_owned(), program.to_owned()]);
                "/usr/sbin/chroot".to_owned()
            }
        };
        all.extend(arguments.iter().map(|argument| (*argument).to_owned()));
        let variables =
            [("ERL_EPMD_PORT", epmd_port.to_string()), ("HOME", "/".to_owned()), ("PATH", otp.search_path())];
        Self::start(&program, &all, &variables)
    }

    /// Returns the text on the screen.
    pub fn contents(&self) -> String {
        self.parser.lock().unwrap_or_else(PoisonError::into_inner).screen().contents()
    }

    /// Returns whether any text on the screen has a colour.
    pub fn has_colours(&self) -> bool {
        let parser = self.parser.lock().unwrap_or_else(PoisonError::into_inner);
        parser.screen().contents_formatted().split("\x1b[3").skip(1).any(|rest| rest.get(1..2) == Some("m"))
    }

    /// Types `keys`.
    pub fn press(&mut self, keys: &str) {
        self.writer.write_all(keys.as_bytes()).and_then(|()| self.writer.flush()).expect("the write should succeed");
    }

    /// Waits until the screen shows `text`.
    #[track_caller]
    pub fn wait_for(&self, text: &str) {
        wait_until(&format!("the screen shows {text:?}"), DEADLINE, || {
            let contents = self.contents();
            if contents.contains(text) { Ok(()) } else { Err(contents) }
        });
    }

    /// Enters `line` at `prompt` and waits for an output line equal to `expected`.
    #[track_caller]
    pub fn assert_eval(&mut self, prompt: &str, line: &str, expected: &str) {
        self.wait_for(prompt);
        self.press(&format!("{line}\r"));
        wait_until(&format!("{line} prints {expected}"), DEADLINE, || {
            let contents = self.contents();
            let after = contents.rsplit_once(prompt).map_or("", |(_, after)| after);
            if after.lines().skip(1).any(|shown| shown.trim_end() == expected) { Ok(()) } else { Err(contents) }
        });
    }

    /// Presses Ctrl-D at `prompt` and waits for the program to exit.
    #[track_caller]
    pub fn quit(&mut self, prompt: &str) {
        self.wait_for(prompt);
        self.press("\u{4}");
        self.wait_for_exit();
    }

    /// Presses Ctrl-C to cancel the current input or evaluation, and waits for a new prompt.
    #[track_caller]
    pub fn cancel(&mut self, prompt: &str) {
        let before = self.contents().matches(prompt).count();
        self.press("\u{3}");
        wait_until("a new prompt appears", DEADLINE, || {
            let contents = self.contents();
            if contents.matches(prompt).count() > before { Ok(()) } else { Err(contents) }
        });
    }

    /// Waits for the program to exit.
    #[track_caller]
    pub fn wait_for_exit(&mut self) {
        wait_until("the program exits", DEADLINE, || match self.child.try_wait() {
            Ok(Some(_)) => Ok(()),
            _ => Err(self.contents()),
        });
    }
}

struct SharedWriter(Arc<Mutex<Box<dyn Write + Send>>>);

impl Write for SharedWriter {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).flush()
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("-- the terminal showed:\n{}", self.contents());
        }
    }
}
