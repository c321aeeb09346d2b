//! Checks memory use for inputs that are known to break other decoders (`eetf` 0.12, `erltf` 0.16). Each input has a
//! bound on the total bytes allocated while decoding it, including bytes that are freed again.
//!
//! This is a separate binary with a single test, so that no other allocations are counted.

use std::alloc::System;

use beamline_term::codec::{Decoder, tag};
use beamline_term::{Term, serde};
use bytes::Bytes;
use cap::Cap;

#[global_allocator]
static ALLOCATOR: Cap<System> = Cap::new(System, usize::MAX);

/// The allowance for rejecting an input: enough for an error and some small buffers.
const SMALL: usize = 16 << 10;

struct Input {
    name: &'static str,
    bytes: Vec<u8>,
    /// The maximum number of bytes to allocate.
    bound: usize,
}

fn input(name: &'static str, bytes: impl IntoIterator<Item = u8>, bound: usize) -> Input {
    Input { name, bytes: std::iter::once(tag::VERSION).chain(bytes).collect(), bound }
}

/// Encodes a tag followed by a 32-bit length.
fn header(tag: u8, length: u32) -> Vec<u8> {
    [&[tag][..], &length.to_be_bytes()].concat()
}

fn deflate(bytes: &[u8]) -> Vec<u8> {
    use std::io::Write;
    let mut encoder = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::best());
    encoder.write_all(bytes).expect("writing to a Vec succeeds");
    encoder.finish().expect("writing to a Vec succeeds")
}

fn compressed(deflated: &[u8], claimed: u32) -> Vec<u8> {
    [&header(tag::COMPRESSED, claimed), deflated].concat()
}

fn inputs() -> Vec<Input> {
    let depth = 200_000;
    let nested = |opening: &[u8]| opening.repeat(depth).into_iter().chain([tag::NIL]);
    let claims: Vec<u8> = (0..100_000_u32).flat_map(|level| header(tag::LIST, 500_000 - 5 * (level + 1))).collect();
    let atom = [&[tag::ATOM_UTF8, 0, 255][..], &[b'a'; 255]].concat();
    let zeros = deflate(&vec![0; 50 << 20]);
    let bytes_as_list: Vec<u8> =
        [tag::LIST, 0, 0, 0xff, 0xff].into_iter().chain([97, 7].repeat(0xffff)).chain([106]).collect();
    vec![
        input("an atom cache reference without a cache: eetf panics", [82, 0], SMALL),
        input("a list of 2^32-1: eetf aborts, erltf takes 800 MB", header(tag::LIST, u32::MAX), SMALL),
        input("a list of 2^31-1", header(tag::LIST, i32::MAX as u32), SMALL),
        input("a tuple of 2^32-1", header(tag::LARGE_TUPLE, u32::MAX), SMALL),
        input("a map of 2^32-1", header(tag::MAP, u32::MAX), SMALL),
        input("a map of 2^31: twice that is 2^32", header(tag::MAP, 1 << 31), SMALL),
        input("a record of 2^32-1", header(tag::RECORD, u32::MAX), SMALL),
        input("a binary of 2^32-1", header(tag::BINARY, u32::MAX), SMALL),
        input("a bit string of 2^32-1", header(tag::BIT_BINARY, u32::MAX).into_iter().chain([1]), SMALL),
        input("an empty bit string", header(tag::BIT_BINARY, 0).into_iter().chain([1]), SMALL),
        input("an integer of 2^32-1 bytes", header(tag::LARGE_BIG, u32::MAX).into_iter().chain([0]), SMALL),
        input("a fun of 2^32-1 bytes", header(tag::NEW_FUN, u32::MAX), SMALL),
        input("a fun that is shorter than its size field", header(tag::NEW_FUN, 3), SMALL),
        input(
            "a fun with 2^32-1 free variables",
            {
                let head = [&[0; 17][..], &[0, 0, 0, 0], &u32::MAX.to_be_bytes()].concat();
                [header(tag::NEW_FUN, head.len() as u32 + 4), head].concat()
            },
            SMALL,
        ),
        input("a reference of 65535 words", [tag::NEWER_REFERENCE, 0xff, 0xff, tag::SMALL_ATOM_UTF8, 1, b'a'], SMALL),
        input("an atom of 65535 bytes", [tag::ATOM_UTF8, 0xff, 0xff].into_iter().chain([b'a'; 0xffff]), SMALL),
        input("200 000 nested tuples: eetf and erltf overflow the stack", nested(&[tag::SMALL_TUPLE, 1]), 48 << 20),
        input("200 000 nested lists", nested(&[tag::LIST, 0, 0, 0, 1]), 48 << 20),
        input("200 000 nested maps", nested(&[tag::MAP, 0, 0, 0, 1, tag::NIL]), 64 << 20),
        input("100 000 lists that each claim all remaining input", claims, 24 << 20),
        input("50 MB of zeros compressed to 50 kB: erltf inflates all of it", compressed(&zeros, 50 << 20), 160 << 20),
        input("50 MB of zeros that claim to be one byte", compressed(&zeros, 1), 128 << 10),
        input("a compressed term that claims to be 4 GB", compressed(&deflate(&[tag::NIL]), u32::MAX), 128 << 10),
        // These inputs are valid, but expensive in other decoders.
        input(
            "a string of 65535 bytes: erltf allocates 80 bytes per element",
            [tag::STRING, 0xff, 0xff].into_iter().chain([7; 0xffff]),
            1 << 20,
        ),
        input("a list of 65535 separately encoded bytes", bytes_as_list, 4 << 20),
        input(
            "a tuple of 10 000 atoms of 255 bytes",
            [header(tag::LARGE_TUPLE, 10_000), atom.repeat(10_000)].concat(),
            8 << 20,
        ),
        input(
            "a tuple of a million empty lists",
            [header(tag::LARGE_TUPLE, 1 << 20), vec![tag::NIL; 1 << 20]].concat(),
            64 << 20,
        ),
    ]
}

/// Returns the total number of bytes that `work` allocates.
fn allocated(work: impl FnOnce()) -> usize {
    let before = ALLOCATOR.total_allocated();
    work();
    ALLOCATOR.total_allocated() - before
}

#[test]
fn hostile_inputs_allocate_bounded_memory() {
    let mut failures = Vec::new();
    for Input { name, bytes, bound } in inputs() {
        let bytes = Bytes::from(bytes);
        let read = allocated(|| drop(Term::decode(&bytes)));
        let typed = allocated(|| drop(serde::from_bytes::<Vec<u64>>(&bytes)));
        let skipped = allocated(|| drop(Decoder::new(&bytes.slice(1..)).skip()));
        println!("{read:>10} {typed:>10} {skipped:>8}  of {bound:>9}: {name}");
        if read > bound || typed > bound || skipped > bound {
            failures.push(name);
        }
    }
    assert!(failures.is_empty(), "these inputs exceeded their bound: {failures:#?}");
}
