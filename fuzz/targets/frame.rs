//! Reads frames from arbitrary bytes. Checks that the chunk size does not affect the result, and that the fast paths
//! for calls and replies agree with the full decoder.
//!
//! The first input byte selects the flags and how replies are handled. The second selects the chunk size.
#![no_main]

use beamline_proto::control::{Control, Message};
use beamline_proto::flags::Flags;
use beamline_proto::frame::{Frame, FrameError, Reader};
use beamline_term::codec::encode;
use beamline_term::{Creation, Origin, Reference, atom};
use bytes::{BufMut, Bytes, BytesMut};

const LIMIT: usize = 1 << 20;

/// An item returned by the reader.
#[derive(Debug, PartialEq)]
enum Read {
    Frame(Frame),
    /// A reply that was consumed through the fast path.
    Reply {
        words: [u32; 3],
        /// The exit reason, unless the reply was skipped.
        reason: Option<Bytes>,
        is_exit: bool,
    },
}

/// A way to handle a reply. A plan cycles through a list of these.
#[derive(Clone, Copy)]
enum ReplyAction {
    Take,
    Leave,
    Skip,
}

fn origin() -> Origin {
    Origin::new(atom("a@h"), Creation::new(7))
}

fn reference(words: [u32; 3]) -> Reference {
    Reference::at(&origin(), &words).unwrap()
}

fn read_replies(reader: &mut Reader, plan: &[ReplyAction], reads: &mut Vec<Read>) {
    loop {
        let plan = plan[reads.len() % plan.len()];
        let Some(reply) = reader.next_reply() else { return };
        let (words, is_exit) = (reply.words, reply.is_exit());
        assert_eq!(reply.exit_parts().is_some(), is_exit);
        if let Some((found, reason)) = reply.exit_parts() {
            let mut expected = Vec::new();
            encode::reference(&mut expected, &reference(words));
            assert!(found == expected && !reason.is_empty());
        }
        let reason = match plan {
            ReplyAction::Take => Some(reply.into_reason()),
            ReplyAction::Skip => {
                reply.skip();
                None
            }
            ReplyAction::Leave => return,
        };
        reads.push(Read::Reply { words, reason, is_exit });
    }
}

fn read(mut reader: Reader, mut stream: &[u8], piece: usize, plan: &[ReplyAction]) -> (Vec<Read>, Option<FrameError>) {
    let mut reads = Vec::new();
    while !stream.is_empty() {
        let mut space = reader.space();
        assert!(space.has_remaining_mut(), "the reader must always offer space");
        let count = stream.len().min(space.remaining_mut()).min(piece);
        space.put_slice(&stream[..count]);
        stream = &stream[count..];
        loop {
            read_replies(&mut reader, plan, &mut reads);
            match reader.next_frame() {
                Ok(Some(frame)) => reads.push(Read::Frame(frame)),
                Ok(None) => break,
                Err(error) => return (reads, Some(error)),
            }
        }
    }
    (reads, None)
}

/// Returns true if the fast path's result matches the fully decoded frame.
fn is_same(read: Read, frame: Frame) -> bool {
    let (words, reason, is_exit) = match read {
        Read::Frame(Frame::Execute(execute)) => {
            let (request, payload) = execute.decode().expect("the full decoder accepted this frame");
            let message = Message { control: Control::SpawnRequest(request), payload };
            return frame == Frame::Message(message);
        }
        Read::Frame(other) => return other == frame,
        Read::Reply { words, reason, is_exit } => (words, reason, is_exit),
    };
    let Frame::Message(Message { control, payload }) = frame else { return false };
    match control {
        Control::MonitorExit { reference: found, .. } => {
            is_exit && found == reference(words) && reason.is_none_or(|reason| reason == payload)
        }
        Control::SpawnReply { reference: found, result: Ok(_), .. } => !is_exit && found == reference(words),
        _ => false,
    }
}

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let [choice, piece, stream @ ..] = data else { return };
    let flags = if choice & 1 == 0 { Flags::OFFERED } else { Flags::OFFERED.without(Flags::FRAGMENTS) };
    let plan: &[ReplyAction] = match choice >> 1 & 3 {
        0 => &[ReplyAction::Take],
        1 => &[ReplyAction::Leave],
        2 => &[ReplyAction::Skip],
        _ => &[ReplyAction::Take, ReplyAction::Leave, ReplyAction::Skip],
    };
    let piece = usize::from(*piece) * usize::from(*piece) + 1;
    let plain = || Reader::new(flags, LIMIT, BytesMut::new());
    let whole = read(plain(), stream, usize::MAX, plan);
    let pieces = read(plain(), stream, piece, plan);
    assert_eq!(whole.0, pieces.0);
    assert_eq!(whole.1.is_some(), pieces.1.is_some());

    let fast = read(plain().for_node(&origin()), stream, usize::MAX, plan);
    let in_pieces = read(plain().for_node(&origin()), stream, piece, plan);
    assert_eq!(fast.0, in_pieces.0);
    assert_eq!(fast.1.is_some(), in_pieces.1.is_some());
    // The fast paths can accept a malformed frame that they only partly read, but must never reject a valid one.
    assert!(fast.0.len() >= whole.0.len());
    for (read, decoded) in fast.0.into_iter().zip(whole.0) {
        let Read::Frame(frame) = decoded else { panic!("got a reply although the fast paths are disabled") };
        assert!(is_same(read, frame));
    }
});
