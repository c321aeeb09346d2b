//! Tests of the order of writes and the accounting of capacity.

use std::io::IoSlice;

use super::*;
use beamline_proto::frame::{Frame, Reader};
use beamline_term::codec::encode;
use beamline_term::{Creation, Pid, atom};
use bytes::{Buf, BytesMut};
use proptest::prelude::*;

fn send(from: u32, to: u32) -> Control {
    let pid = |id| Pid::new(atom("a@h"), id, 0, Creation::new(3));
    Control::Send { from: Some(pid(from)), to: pid(to) }
}

fn payload(number: usize, size: usize) -> Bytes {
    let mut out = Vec::new();
    let mut content = (number as u64).to_be_bytes().to_vec();
    content.resize(size.max(8), number as u8);
    encode::binary(&mut out, &content);
    out.into()
}

fn push(queue: &mut Queue, control: &Control, number: usize, size: usize) {
    queue.push(control, &payload(number, size).into(), |bytes| Cost { small: bytes, ..Cost::default() }).unwrap();
}

/// Writes one batch to the stream, and returns the released capacity.
fn take(queue: &mut Queue, batch: &mut Batch, stream: &mut Vec<u8>, piece: usize) -> Cost {
    let mut cost = Cost::default();
    queue.take(batch);
    while !batch.is_empty() {
        let mut slices = [IoSlice::new(&[]); 8];
        let first = batch.slices(&mut slices)[0].to_vec();
        let count = first.len().min(piece);
        stream.extend_from_slice(&first[..count]);
        cost += batch.advance(count);
    }
    queue.reuse(batch);
    cost
}

/// Parses a stream into the sender, receiver and number of each message.
fn read(stream: &[u8]) -> Vec<(u32, u32, usize)> {
    let mut reader = Reader::new(Flags::OFFERED, 64 << 20, BytesMut::from(stream));
    let mut messages = Vec::new();
    loop {
        match reader.next_frame().unwrap() {
            Some(Frame::Message(message)) => {
                let Control::Send { from: Some(from), to } = &message.control else { panic!("unexpected signal") };
                let number = (&message.payload[5..13]).get_u64() as usize;
                assert!(message.payload[13..].iter().all(|byte| *byte == number as u8));
                messages.push((from.id(), to.id(), number));
            }
            Some(_) => {}
            None => return messages,
        }
    }
}

#[test]
fn small_messages_only_overtake_large_ones_of_other_pairs() {
    let mut queue = Queue::new(Flags::OFFERED);
    let mut batch = Batch::default();
    let mut stream = Vec::new();
    push(&mut queue, &send(1, 2), 0, 1 << 20);
    push(&mut queue, &send(1, 2), 1, 10);
    push(&mut queue, &send(3, 2), 2, 10);
    push(&mut queue, &send(1, 4), 3, 600 << 10);
    assert!(queue.blocks(&send(1, 2)) && queue.blocks(&send(1, 4)) && !queue.blocks(&send(3, 2)));
    take(&mut queue, &mut batch, &mut stream, usize::MAX);
    assert!(stream.len() < FRAGMENT_BYTES_PER_BATCH + (128 << 10), "the batch is too large: {}", stream.len());
    push(&mut queue, &send(3, 4), 4, 10);
    while !queue.is_empty() {
        take(&mut queue, &mut batch, &mut stream, usize::MAX);
    }
    let numbers: Vec<usize> = read(&stream).into_iter().map(|(_, _, number)| number).collect();
    assert_eq!(numbers, [2, 4, 3, 0, 1]);
}

#[test]
fn single_small_message_uses_one_recycled_chunk() {
    let mut queue = Queue::new(Flags::OFFERED);
    let mut batch = Batch::default();
    let mut buffers = Vec::new();
    for number in 0..6 {
        push(&mut queue, &send(1, 2), number, 10);
        queue.take(&mut batch);
        assert_eq!(batch.chunks.len(), 1);
        buffers.push(batch.chunks[0].bytes().as_ptr());
        batch.advance(batch.chunks[0].bytes().len());
        queue.reuse(&mut batch);
    }
    buffers.sort();
    buffers.dedup();
    assert!(buffers.len() <= 2, "two buffers alternate");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn preserves_order_per_pair_and_releases_all_capacity(
        steps in prop::collection::vec((0..3u32, 0..3u32, prop_oneof![0..200usize, 0..20_000usize, 60_000..400_000usize], any::<bool>()), 1..40),
        piece in 1_000..100_000usize,
    ) {
        let mut queue = Queue::new(Flags::OFFERED);
        let mut batch = Batch::default();
        let mut stream = Vec::new();
        let mut cost = Cost::default();
        let mut taken = Cost::default();
        for (number, (from, to, size, take_now)) in steps.iter().enumerate() {
            let counted = |bytes| { taken += Cost { small: bytes, ..Cost::default() }; Cost { small: bytes, ..Cost::default() } };
            queue.push(&send(*from, *to), &payload(number, *size).into(), counted).unwrap();
            if *take_now {
                cost += take(&mut queue, &mut batch, &mut stream, piece);
            }
        }
        while !queue.is_empty() {
            cost += take(&mut queue, &mut batch, &mut stream, piece);
        }
        prop_assert_eq!(cost, taken);
        let received = read(&stream);
        prop_assert_eq!(received.len(), steps.len());
        for (from, to) in (0..3).flat_map(|from| (0..3).map(move |to| (from, to))) {
            let numbers: Vec<usize> = received.iter().filter(|(a, b, _)| (*a, *b) == (from, to)).map(|(_, _, n)| *n).collect();
            prop_assert!(numbers.is_sorted(), "from {} to {}: {:?}", from, to, numbers);
        }
    }
}
