//! The fast path for incoming function calls.
//!
//! `erpc` calls a function by spawning `erpc:execute_call/4` with a monitor, and gets the result as the exit reason.
//! The reply repeats the caller's pid and reference. A function that returns immediately needs neither, so both stay
//! encoded and are copied into the reply.

use beamline_term::codec::{Decoder, encode, tag};
use beamline_term::{Atom, Pid};
use bytes::Bytes;

use super::encode::{PayloadPosition, down, spawn_reply};
use super::{Control, ControlError, Message, SpawnRequest, decode};
use crate::flags::Flags;

/// An incoming request to call a function. It is kept small because it is moved more often than it is read.
#[derive(Debug, PartialEq)]
pub struct Execute {
    offsets: Offsets,
    /// The frame body, after its header.
    body: Bytes,
}

/// The offsets of the request's fields in the body.
#[derive(Debug, PartialEq)]
struct Offsets {
    from: u32,
    leader: u32,
    entry_point: u32,
    tag: u32,
    module: u32,
    function: u32,
    arguments: u32,
}

impl Execute {
    /// Parses a frame body, after its distribution header, as a call. Returns the body unchanged if it is another
    /// signal or is malformed.
    pub(crate) fn read(body: Bytes) -> Result<Execute, Bytes> {
        match find_offsets(&body) {
            Some(offsets) => Ok(Execute { offsets, body }),
            None => Err(body),
        }
    }

    /// Returns true if the calling process is on `node`.
    pub fn is_from(&self, node: &Atom) -> bool {
        let name = self.from().strip_prefix(PID);
        let Some([length, name @ ..]) = name else { return false };
        name.get(..usize::from(*length)) == Some(node.as_str().as_bytes())
    }

    /// Returns the module and function names, or `None` if either is not valid UTF-8.
    pub fn name(&self) -> Option<(&str, &str)> {
        let Offsets { module, function, arguments, .. } = self.offsets;
        let name = |start, end| std::str::from_utf8(self.between(start, end).get(ATOM_HEADER_LEN..)?).ok();
        Some((name(module, function)?, name(function, arguments)?))
    }

    /// Returns the arguments as an encoded list.
    pub fn arguments(&self) -> Bytes {
        self.body.slice(self.offsets.arguments as usize..self.body.len() - 1)
    }

    fn between(&self, start: u32, end: u32) -> &[u8] {
        self.body.get(start as usize..end as usize).unwrap_or_default()
    }

    /// Returns the group leader, which receives the function's output, or `None` if the pid is invalid.
    pub fn group_leader(&self) -> Option<Pid> {
        Decoder::new(&self.body.slice(self.offsets.leader as usize..self.offsets.entry_point as usize)).pid().ok()
    }

    /// Returns the encoded tag that the result must start with. The caller uses it to distinguish the result from other
    /// exit reasons.
    pub fn tag(&self) -> &[u8] {
        self.between(self.offsets.tag, self.offsets.module)
    }

    /// Decodes the full spawn request, and returns it with the encoded arguments of `execute_call`.
    ///
    /// # Errors
    /// Fails if the request is malformed.
    pub fn decode(&self) -> Result<(Box<SpawnRequest>, Bytes), ControlError> {
        match Message::decode(&self.body, false)? {
            Message { control: Control::SpawnRequest(request), payload } => Ok((request, payload)),
            _ => Err(ControlError::Payload { operation: 29 }),
        }
    }

    /// Appends a `SPAWN_REPLY` reporting that `process` was spawned with a monitor.
    pub(crate) fn encode_spawn_reply(&self, out: &mut Vec<u8>, process: &Pid) {
        spawn_reply(out, self.reference(), self.from(), MONITOR_SET, Ok(process));
    }

    /// Appends the `MONITOR_EXIT` for `process`, stopping where the reason starts.
    pub(crate) fn encode_exit(&self, out: &mut Vec<u8>, flags: Flags, process: &Pid) -> PayloadPosition {
        down(out, flags, |out| encode::pid(out, process), self.from(), self.reference())
    }

    fn reference(&self) -> &[u8] {
        self.between(SPAWN_REQUEST.len() as u32, self.offsets.from)
    }

    fn from(&self) -> &[u8] {
        self.between(self.offsets.from, self.offsets.leader)
    }
}

fn find_offsets(body: &Bytes) -> Option<Offsets> {
    // Offsets are 32 bits wide, so a larger body goes to the general decoder.
    u32::try_from(body.len()).ok()?;
    let mut decoder = Decoder::new(body);
    if !decoder.skip_prefix(SPAWN_REQUEST) {
        return None;
    }
    decoder.skip_reference().ok()?;
    let from = decoder.position();
    if !body[from..].starts_with(PID) {
        return None;
    }
    decoder.skip_pid().ok()?;
    let leader = decoder.position();
    decoder.skip_pid().ok()?;
    let entry_point = decoder.position();
    if !decoder.skip_prefix(ENTRY_POINT) {
        return None;
    }
    if !decoder.skip_prefix(MONITOR) {
        let options = decode::options(&mut decoder).ok()?;
        if options.link || !options.monitor {
            return None;
        }
    }
    if !decoder.skip_prefix(LIST_OF_FOUR) {
        return None;
    }
    let tag = decoder.position();
    decoder.skip_reference().ok()?;
    let module = decoder.position();
    let function = module + atom_length(&body[module..])?;
    let arguments = function + atom_length(body.get(function..)?)?;
    // The arguments are the last element, followed only by the list's tail.
    if arguments + 1 >= body.len() || body.last() != Some(&tag::NIL) {
        return None;
    }
    let [from, leader, entry_point, tag, module, function, arguments] =
        [from, leader, entry_point, tag, module, function, arguments].map(|offset| offset as u32);
    Some(Offsets { from, leader, entry_point, tag, module, function, arguments })
}

/// Returns the encoded length of a small UTF-8 atom, or `None` for any other term.
fn atom_length(bytes: &[u8]) -> Option<usize> {
    let [tag::SMALL_ATOM_UTF8, length, ..] = bytes else { return None };
    Some(ATOM_HEADER_LEN + usize::from(*length))
}

/// The number of bytes before the text of a small UTF-8 atom.
const ATOM_HEADER_LEN: usize = 2;

/// The start of a spawn request.
const SPAWN_REQUEST: &[u8] = &[tag::SMALL_TUPLE, 6, tag::SMALL_INTEGER, 29];
/// The start of a pid in the current encoding, up to the length of the node name.
const PID: &[u8] = &[tag::NEW_PID, tag::SMALL_ATOM_UTF8];
/// `{erpc, execute_call, 4}`
const ENTRY_POINT: &[u8] = b"\x68\x03\x77\x04erpc\x77\x0cexecute_call\x61\x04";
/// `[monitor]`, the options that Beamline sends. OTP sends more.
const MONITOR: &[u8] = b"\x6c\x00\x00\x00\x01\x77\x07monitor\x6a";
const LIST_OF_FOUR: &[u8] = &[tag::LIST, 0, 0, 0, 4];
/// The `SPAWN_REPLY` flag that confirms the monitor.
const MONITOR_SET: u8 = 2;
