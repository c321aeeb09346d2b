//! The pipes to the VM. The program exits as soon as either of them closes, whatever its other threads are doing.
//!
//! A watchdog thread does that if the main thread is stuck.

use std::fs::File;
use std::io::{self, BufReader, ErrorKind, IoSlice, Write};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex, Once, OnceLock};
use std::time::Duration;
use std::{process, thread};

use beamline_node::Raise;
use beamline_term::Pid;
use beamline_term::codec::{Rope, encode};
use beamline_term::internal::spare_buffers::Keeper;
use beamline_util::lock;
use serde::Serialize;

use crate::channel::Transfer;
use crate::context::{Messenger, Output, add_messenger};
use crate::port::frame::{self, Frame};

/// The capacity of a pipe on Linux.
pub(crate) const BUFFER_SIZE: usize = 64 << 10;
const PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// The watchdog frees unused buffers after this many intervals.
const PROBES_PER_SWEEP: usize = 50;

/// How often and how long a large frame pauses for small ones before each of its parts.
const MAX_YIELDS: usize = 4;
const YIELD_TIME: Duration = Duration::from_micros(20);

static OUTPUT: OnceLock<Mutex<File>> = OnceLock::new();
static MESSENGER: LazyLock<Arc<Pipe>> = LazyLock::new(|| Arc::new(Pipe));
/// The number of threads that wait to write small frames.
static SMALL_WRITERS: AtomicUsize = AtomicUsize::new(0);
static LAST_TRANSFER: AtomicU64 = AtomicU64::new(0);
static IS_READING: AtomicBool = AtomicBool::new(false);
static INPUT_WIDENED: Once = Once::new();
static OUTPUT_WIDENED: Once = Once::new();

/// The pipe from the VM.
pub(crate) struct Input(BufReader<File>);

impl Input {
    /// Waits for the next frame.
    pub(crate) fn read(&mut self) -> io::Result<Frame> {
        IS_READING.store(true, Ordering::Relaxed);
        let frame = frame::read(&mut self.0);
        IS_READING.store(false, Ordering::Relaxed);
        match frame {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => process::exit(0),
            Ok(frame) if frame.kind == frame::PART => {
                INPUT_WIDENED.call_once(|| widen(self.0.get_ref()));
                Ok(frame)
            }
            frame => frame,
        }
    }

    pub(crate) fn has_frame(&self) -> bool {
        frame::is_complete(self.0.buffer())
    }
}

/// Moves the pipes from standard input and output to descriptors that neither `println!` nor a child process can reach.
pub(crate) fn open() -> io::Result<Input> {
    let input = io::stdin().as_fd().try_clone_to_owned()?;
    let mut output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    rustix::stdio::dup2_stdin(File::open("/dev/null")?)?;
    rustix::stdio::dup2_stdout(io::stderr())?;
    output.write_all(frame::GREETING)?;
    OUTPUT.get_or_init(|| Mutex::new(output));
    add_messenger(Arc::downgrade(&MESSENGER) as _);
    thread::Builder::new().name("beamline-watchdog".into()).spawn(watch)?;
    Ok(Input(BufReader::with_capacity(BUFFER_SIZE, input.into())))
}

/// Makes room for the parts that the VM sends ahead. With the usual capacity, both ends wait for each other within each part.
///
/// A user's pipes share a quota, so only a program with large frames does this. A failure only costs speed.
#[cfg(target_os = "linux")]
fn widen(pipe: &File) {
    let _ = rustix::pipe::fcntl_setpipe_size(pipe, 4 * BUFFER_SIZE);
}

#[cfg(not(target_os = "linux"))]
fn widen(_pipe: &File) {}

/// Probes the output while the reader runs user code, because the reader cannot see the end of its input then.
fn watch() {
    let spare_buffers = Keeper::start();
    loop {
        for _ in 0..PROBES_PER_SWEEP {
            thread::sleep(PROBE_INTERVAL);
            if !IS_READING.load(Ordering::Relaxed) {
                let _ = send(frame::PROBE, 0, &());
            }
        }
        spare_buffers.sweep();
    }
}

/// Returns whether the program serves a VM.
pub(crate) fn is_open() -> bool {
    OUTPUT.get().is_some()
}

/// Writes whole frames. This blocks only briefly, because the VM reads a port without waiting for its owner.
pub(crate) fn write(frames: &[u8]) {
    if !frames.is_empty() {
        SMALL_WRITERS.fetch_add(1, Ordering::Relaxed);
        write_slices(&mut [IoSlice::new(frames)]);
        SMALL_WRITERS.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Writes one frame, whose term has no version byte. A large one goes in parts, and lets small ones pass in between.
pub(crate) fn write_frame(kind: u8, call: u64, term: Rope) {
    if term.len() <= frame::MAX_SMALL_SIZE {
        let mut whole = Vec::new();
        frame::append(&mut whole, kind, call, &term.into_vec());
        return write(&whole);
    }
    if let Some(output) = OUTPUT.get() {
        OUTPUT_WIDENED.call_once(|| widen(&lock(output)));
    }
    let mut transfer = Transfer::of_frame(LAST_TRANSFER.fetch_add(1, Ordering::Relaxed), kind, call, term);
    while !transfer.is_empty() {
        let part = transfer.take_part();
        // The lock is not fair, so this thread would get it again at once. The limit keeps this frame from starving.
        for _ in (0..MAX_YIELDS).take_while(|_| SMALL_WRITERS.load(Ordering::Relaxed) > 0) {
            thread::sleep(YIELD_TIME);
        }
        write_slices(&mut part.pieces().map(IoSlice::new).collect::<Vec<_>>());
    }
}

fn write_slices(mut slices: &mut [IoSlice<'_>]) {
    let Some(mut output) = OUTPUT.get().map(lock) else { return };
    while !slices.is_empty() {
        match output.write_vectored(slices) {
            Ok(written) => IoSlice::advance_slices(&mut slices, written),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(_) => process::exit(0),
        }
    }
}

/// Encodes and writes one frame.
pub(crate) fn send(kind: u8, call: u64, value: &impl Serialize) -> Result<(), Raise> {
    if !is_open() {
        return Err(Raise::runtime_error("cannot send to Elixir: `beamline::port::serve` is not running"));
    }
    let mut term = Vec::new();
    beamline_term::serde::write(value, &mut term)?;
    frame::check_size(&term)?;
    Pipe.send(kind, call, term)
}

/// The pipe to the VM, for the items and messages of functions.
pub(crate) struct Pipe;

impl Output for Pipe {
    fn send(&self, kind: u8, call: u64, term: Vec<u8>) -> Result<(), Raise> {
        self.send_rope(kind, call, term.into())
    }

    fn send_rope(&self, kind: u8, call: u64, term: Rope) -> Result<(), Raise> {
        write_frame(kind, call, term);
        Ok(())
    }

    fn is_open(&self) -> bool {
        true
    }
}

impl Messenger for Pipe {
    fn deliver(&self, to: &Pid, message: &[u8]) -> bool {
        let mut term = Vec::new();
        encode::tuple_header(&mut term, 2);
        encode::pid(&mut term, to);
        term.extend_from_slice(message);
        frame::check_size(&term).and_then(|()| self.send(frame::MESSAGE, 0, term)).is_ok()
    }
}
