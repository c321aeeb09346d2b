//! Tests for reading frames and fragments from a stream that arrives in chunks of any size.

use std::assert_matches;

use beamline_proto::control::{Control, Message};
use beamline_proto::flags::Flags;
use beamline_proto::frame::{
    FRAGMENT_SIZE, Fragments, Frame, FrameError, MAX_UNFRAGMENTED, Reader, TICK, write, write_head,
};
use beamline_term::codec::encode;
use beamline_term::serde::to_rope;
use beamline_term::{Creation, Pid, Term, atom};
use bytes::{BufMut, Bytes, BytesMut};
use proptest::prelude::*;

const LIMIT: usize = 4 << 20;

fn pid(id: u32) -> Pid {
    Pid::new(atom("a@h"), id, 2, Creation::new(3))
}

fn control(id: u32) -> Control {
    Control::RegSend { from: pid(id), to: atom("rex") }
}

fn payload(size: usize, seed: u8) -> Bytes {
    let mut out = Vec::new();
    let content: Vec<u8> = (0..size).map(|index| (index as u8).wrapping_mul(31).wrapping_add(seed)).collect();
    encode::binary(&mut out, &content);
    out.into()
}

/// Reads all frames from `stream`, cycling through the chunk sizes in `pieces`.
fn read_all(reader: &mut Reader, mut stream: &[u8], pieces: &[usize]) -> Result<Vec<Frame>, FrameError> {
    let mut frames = Vec::new();
    let mut pieces = pieces.iter().cycle();
    while !stream.is_empty() {
        let mut space = reader.space();
        assert!(space.has_remaining_mut(), "the reader must always offer space");
        let count = stream.len().min(space.remaining_mut()).min(*pieces.next().unwrap());
        space.put_slice(&stream[..count]);
        stream = &stream[count..];
        while let Some(frame) = reader.next_frame()? {
            frames.push(frame);
        }
    }
    Ok(frames)
}

fn messages(frames: Vec<Frame>) -> Vec<Message> {
    let message = |frame| if let Frame::Message(message) = frame { Some(message) } else { None };
    frames.into_iter().filter_map(message).collect()
}

fn new_reader(flags: Flags) -> Reader {
    Reader::new(flags, LIMIT, BytesMut::new())
}

/// Splits a message into fragments and returns their frames.
fn fragment_frames(sequence: u64, control: &Control, payload: &Bytes) -> Vec<Vec<u8>> {
    encode_fragments(Fragments::new(Flags::OFFERED, sequence, control, &payload.clone().into()).unwrap())
}

fn encode_fragments(mut fragments: Fragments) -> Vec<Vec<u8>> {
    let mut frames = Vec::new();
    loop {
        let mut frame = Vec::new();
        let Some(part) = fragments.next(&mut frame) else { return frames };
        part.write(&mut frame);
        frames.push(frame);
    }
}

#[test]
fn message_round_trips_one_byte_at_a_time() {
    for flags in [Flags::OFFERED, Flags::OFFERED.without(Flags::FRAGMENTS)] {
        let mut out = TICK.to_vec();
        write(&mut out, flags, &control(1), |out| encode::atom_str(out, "hello")).unwrap();
        let frames = read_all(&mut new_reader(flags), &out, &[1]).unwrap();
        let [Frame::Tick, Frame::Message(message)] = frames.as_slice() else { panic!("{frames:?}") };
        assert_eq!(message.control, control(1));
        assert!(message.payload_term().unwrap().unwrap().is_atom("hello"));
    }
}

#[test]
fn fragments_are_encoded_like_otp() {
    let payload = payload(2 * FRAGMENT_SIZE, 0);
    let frames = fragment_frames(9, &control(1), &payload);
    let mut whole = Vec::new();
    write_head(&mut whole, Flags::OFFERED, &control(1), 0).unwrap();
    let control = &whole[7..];
    let [first, second, third] = frames.as_slice() else { panic!("{} frames", frames.len()) };
    let head = [&[131, 69, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 3, 0][..], control].concat();
    let length = (head.len() + FRAGMENT_SIZE) as u32;
    assert_eq!(*first, [&length.to_be_bytes()[..], &head, &payload[..FRAGMENT_SIZE]].concat());
    let head = [&[0, 1, 0, 18][..], &[131, 70, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 2]].concat();
    assert_eq!(*second, [&head[..], &payload[FRAGMENT_SIZE..2 * FRAGMENT_SIZE]].concat());
    let head = [&[0, 0, 0, 18 + 5][..], &[131, 70, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 1]].concat();
    assert_eq!(*third, [&head[..], &payload[2 * FRAGMENT_SIZE..]].concat());
}

#[test]
fn message_merges_into_one_fragment_unless_it_has_begun() {
    let payload = payload(3 * FRAGMENT_SIZE, 0);
    for (sent, expected) in [(0, 1), (1, 4)] {
        let mut fragments = Fragments::new(Flags::OFFERED, 1, &control(1), &payload.clone().into()).unwrap();
        let mut stream = Vec::new();
        for _ in 0..sent {
            fragments.next(&mut stream).unwrap().write(&mut stream);
        }
        fragments.merge();
        let rest = encode_fragments(fragments);
        assert_eq!(sent + rest.len(), expected);
        stream.extend(rest.concat());
        let read = messages(read_all(&mut new_reader(Flags::OFFERED), &stream, &[5000]).unwrap());
        assert_eq!(read[0].payload, payload);
    }
}

#[test]
fn shared_and_contiguous_payloads_fragment_identically() {
    let shared = |size: usize| Term::from(Bytes::from(vec![size as u8; size]));
    for sizes in
        [vec![200_000], vec![FRAGMENT_SIZE, 10, 20_000, 5], vec![9_000, 2 * FRAGMENT_SIZE - 9_010, 8_192, 70_000]]
    {
        let term = Term::list(sizes.into_iter().map(shared));
        let rope = to_rope(&term, 8 << 10).unwrap();
        let mut whole = Vec::new();
        encode::term(&mut whole, &term);
        assert!(rope.pieces().count() > 1);
        let fragments = Fragments::new(Flags::OFFERED, 9, &control(1), &rope.into()).unwrap();
        assert_eq!(fragments.left(), whole.len());
        assert_eq!(encode_fragments(fragments), fragment_frames(9, &control(1), &whole.into()));
    }
}

#[test]
fn fragments_only_large_payloads_when_negotiated() {
    let small = payload(10, 0).into();
    let large = payload(MAX_UNFRAGMENTED, 0).into();
    assert!(Fragments::new(Flags::OFFERED, 1, &control(1), &small).is_none());
    assert!(
        Fragments::new(Flags::OFFERED, 1, &control(1), &payload(FRAGMENT_SIZE, 0).into()).is_none(),
        "only 5 bytes over"
    );
    assert!(Fragments::new(Flags::OFFERED.without(Flags::FRAGMENTS), 1, &control(1), &large).is_none());
    let exit = Control::Exit { from: pid(1), to: pid(2) };
    assert!(Fragments::new(Flags::OFFERED, 1, &exit, &large).is_some());
    assert!(Fragments::new(Flags::OFFERED.without(Flags::EXIT_PAYLOAD), 1, &exit, &large).is_none());
}

#[test]
fn reads_a_large_unfragmented_frame() {
    let flags = Flags::OFFERED.without(Flags::FRAGMENTS);
    let large = payload(1 << 20, 5);
    let mut stream = Vec::new();
    write_head(&mut stream, flags, &control(1), large.len()).unwrap();
    stream.extend_from_slice(&large);
    stream.extend_from_slice(&TICK);
    for pieces in [&[1 << 20][..], &[4096], &[30, 100_000]] {
        let frames = read_all(&mut new_reader(flags), &stream, pieces).unwrap();
        let [Frame::Message(message), Frame::Tick] = frames.as_slice() else { panic!("expected a message and a tick") };
        assert_eq!((&message.control, &message.payload), (&control(1), &large));
    }
}

#[test]
fn declared_length_is_not_preallocated() {
    let mut reader = Reader::new(Flags::OFFERED, 512 << 20, BytesMut::new());
    let mut space = reader.space();
    space.put_u32(500 << 20);
    space.put_slice(&[131, 68, 0]);
    space.put_slice(&[0; 100]);
    assert!(reader.next_frame().unwrap().is_none());
    assert!(reader.space().get_ref().capacity() < 256 << 10);
}

#[test]
fn rejects_an_oversized_frame_by_its_length() {
    let mut reader = Reader::new(Flags::OFFERED, 1000, BytesMut::from(&[0x7f, 0xff, 0xff, 0xff][..]));
    assert_matches!(reader.next_frame(), Err(FrameError::TooLarge { .. }));
}

#[test]
fn size_limit_covers_all_partial_messages() {
    let size = 1 << 20;
    let mut reader = new_reader(Flags::OFFERED);
    let mut error = None;
    for sequence in 0..5 {
        let frames = fragment_frames(sequence, &control(1), &payload(size, 0));
        let stream = frames[..frames.len() - 1].concat();
        error = read_all(&mut reader, &stream, &[1 << 16]).err();
        if error.is_some() {
            break;
        }
    }
    assert_matches!(error, Some(FrameError::TooLarge { limit: LIMIT, .. }));
}

#[test]
fn number_of_partial_messages_is_limited() {
    let first = &fragment_frames(0, &control(1), &payload(2 * FRAGMENT_SIZE, 0))[0];
    // A first fragment with a one-byte payload.
    let mut small_fragment = first[..first.len() - FRAGMENT_SIZE + 1].to_vec();
    let length = small_fragment.len() as u32 - 4;
    small_fragment[..4].copy_from_slice(&length.to_be_bytes());
    let mut reader = new_reader(Flags::OFFERED);
    let mut started = 0u64;
    let error = loop {
        small_fragment[6..14].copy_from_slice(&started.to_be_bytes());
        match read_all(&mut reader, &small_fragment, &[1 << 16]) {
            Ok(_) => started += 1,
            Err(error) => break error,
        }
    };
    assert_matches!(error, FrameError::TooMany { .. }, "{error}");
    assert!(started > 10_000, "the limit must allow many concurrent senders");
}

#[test]
fn rejects_invalid_fragments() {
    let whole = payload(3 * FRAGMENT_SIZE, 0);
    let frames = fragment_frames(1, &control(1), &whole);
    let first = &frames[0];
    let second = &frames[1];
    let last = &frames[3];
    let mut truncated = first[..20].to_vec();
    truncated[..4].copy_from_slice(&16u32.to_be_bytes());
    let mut number_0 = first.clone();
    number_0[14..22].fill(0);
    let mut with_atoms = first.clone();
    with_atoms[22] = 1;
    // The fragment ends inside the control message.
    let mut torn = first[..45].to_vec();
    torn[..4].copy_from_slice(&41u32.to_be_bytes());
    for (case, stream) in [
        ("no first fragment", second.clone()),
        ("duplicate first fragment", [first.clone(), first.clone()].concat()),
        ("out of order", [first.clone(), last.clone()].concat()),
        ("duplicate second fragment", [first.clone(), second.clone(), second.clone()].concat()),
        ("truncated header", truncated),
        ("number 0", number_0),
        ("with atoms", with_atoms),
        ("truncated control message", torn),
        ("fragments not negotiated", [&[0, 0, 0, 3][..], &[131, 70, 0]].concat()),
    ] {
        for pieces in [&[1 << 20][..], &[4000]] {
            let flags =
                if case.contains("negotiated") { Flags::OFFERED.without(Flags::FRAGMENTS) } else { Flags::OFFERED };
            let result = read_all(&mut new_reader(flags), &stream, pieces);
            assert_matches!(result, Err(FrameError::Form { .. } | FrameError::Control(_)), "{case}: {result:?}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Interleaves the fragments of several large messages with small messages and ticks. Each message's fragments stay
    /// in order.
    #[test]
    fn reassembles_interleaved_fragments(
        sizes in prop::collection::vec(MAX_UNFRAGMENTED..4 * FRAGMENT_SIZE, 1..5),
        order in prop::collection::vec(any::<usize>(), 0..40),
        pieces in prop::collection::vec(1..200_000usize, 1..6),
    ) {
        let expected: Vec<(Control, Bytes)> =
            sizes.iter().enumerate().map(|(n, size)| (control(n as u32), payload(*size, n as u8))).collect();
        let mut queues: Vec<std::collections::VecDeque<Vec<u8>>> =
            expected.iter().enumerate().map(|(n, (control, payload))| fragment_frames(n as u64 + 77, control, payload).into()).collect();
        let mut small = 0;
        let mut stream = Vec::new();
        let mut order = order.into_iter().chain(0..);
        while queues.iter().any(|queue| !queue.is_empty()) {
            let choice = order.next().unwrap();
            match choice % 7 {
                0 => {
                    small += 1;
                    write(&mut stream, Flags::OFFERED, &control(1000), |out| encode::integer(out, small)).unwrap();
                }
                1 => stream.extend_from_slice(&TICK),
                _ => {
                    let count = queues.len();
                    if let Some(frame) = queues[choice % count].pop_front() {
                        stream.extend_from_slice(&frame);
                    }
                }
            }
        }
        let received = messages(read_all(&mut new_reader(Flags::OFFERED), &stream, &pieces).unwrap());
        let (small_ones, large_ones): (Vec<_>, Vec<_>) = received.into_iter().partition(|message| message.control == control(1000));
        let numbers: Vec<i64> = small_ones.iter().map(|m| m.payload_term().unwrap().unwrap().as_i64().unwrap()).collect();
        prop_assert_eq!(numbers, (1..=small).collect::<Vec<_>>());
        prop_assert_eq!(large_ones.len(), expected.len());
        for (control, payload) in expected {
            prop_assert!(large_ones.iter().any(|message| message.control == control && message.payload == payload));
        }
    }

    #[test]
    fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..300), pieces in prop::collection::vec(1..40usize, 1..4)) {
        let _ = read_all(&mut new_reader(Flags::OFFERED), &bytes, &pieces);
        let _ = read_all(&mut new_reader(Flags::OFFERED.without(Flags::FRAGMENTS)), &bytes, &pieces);
    }

    #[test]
    fn corrupted_fragments_never_panic(changes in prop::collection::vec((any::<usize>(), any::<u8>()), 1..5), pieces in prop::collection::vec(1..100_000usize, 1..4)) {
        let mut stream = fragment_frames(1, &control(1), &payload(2 * FRAGMENT_SIZE, 0)).concat();
        for (index, byte) in changes {
            // The approximate offsets of the fragment headers.
            let heads = [0, FRAGMENT_SIZE + 60, 2 * FRAGMENT_SIZE + 90];
            let index = (heads[index % 3] + index / 3 % 90) % stream.len();
            stream[index] = byte;
        }
        let _ = read_all(&mut new_reader(Flags::OFFERED), &stream, &pieces);
    }
}
