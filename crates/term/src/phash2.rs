//! `erlang:phash2`, the hash that is the same on every machine and OTP release.

use num_bigint::Sign;

use crate::{Atom, Fun, Record, Term};

/// The constant of Bob Jenkins' lookup2, on which the hash is built.
const GOLDEN_RATIO: u32 = 0x9e37_79b9;

/// The hash of `[]` at the start of a term.
const EMPTY_LIST: u32 = 3_468_870_702;

/// How many closures can be nested. Only these are hashed by recursion.
const MAX_CLOSURE_DEPTH: usize = 100;

/// The integers that a 32-bit BEAM stores in one word.
const SMALL_INTEGERS: std::ops::Range<i64> = -(1 << 27)..1 << 27;

/// The kind of value that a step adds. Each kind has its own multiple of [`GOLDEN_RATIO`].
#[derive(Clone, Copy)]
enum Kind {
    Integer = 1,
    EmptyList = 2,
    Atom = 3,
    ListBytes = 4,
    Pid = 5,
    Port = 6,
    Reference = 7,
    Tuple = 9,
    NegativeDigit = 10,
    PositiveDigit = 11,
    Float = 12,
    Binary = 13,
    ExportName = 14,
    Bits = 15,
    Map = 16,
    MapPairs = 19,
    Record = 23,
}

impl Kind {
    fn constant(self) -> u32 {
        GOLDEN_RATIO.wrapping_mul(self as u32)
    }
}

impl Term {
    /// Returns a number below `range` that equals `:erlang.phash2(term, range)`, so that Rust and Elixir can agree on who
    /// owns a key.
    ///
    /// A `range` of 0 stands for 2³², the largest that OTP accepts. `:erlang.phash2(term)` has the range 2²⁷.
    ///
    /// The result can differ from OTP's for closures that are nested more than 100 deep, and for a native record with
    /// several fields. OTP 29 hashes those in the order of each node's atom table, so its nodes can disagree too.
    ///
    /// ```
    /// use beamline::Term;
    ///
    /// assert_eq!(Term::from("room:1").phash2(10), 7);
    /// ```
    pub fn phash2(&self, range: u32) -> u32 {
        let hash = Hasher::default().hash(self);
        hash.checked_rem(range).unwrap_or(hash)
    }
}

/// The work that remains, on a stack.
enum Task<'a> {
    Term(&'a Term),
    /// The elements of a list, without its tail.
    Elements(&'a [Term]),
    EmptyList,
    /// Adds the hash of one pair to its map's. The result does not depend on the order of the pairs.
    EndOfPair,
    /// Returns to the state from before a map.
    EndOfMap {
        hash: u32,
        pairs: u32,
    },
}

#[derive(Default)]
struct Hasher<'a> {
    hash: u32,
    /// The combined hashes of the innermost map's finished pairs.
    pairs: u32,
    closure_depth: usize,
    tasks: Vec<Task<'a>>,
}

impl<'a> Hasher<'a> {
    fn hash(mut self, term: &'a Term) -> u32 {
        self.term(term);
        while let Some(task) = self.tasks.pop() {
            match task {
                Task::Term(term) => self.term(term),
                Task::Elements(elements) => self.elements(elements),
                Task::EmptyList => self.empty_list(),
                Task::EndOfPair => self.pairs ^= std::mem::take(&mut self.hash),
                Task::EndOfMap { hash, pairs } => {
                    let own_pairs = std::mem::replace(&mut self.pairs, pairs);
                    self.hash = hash;
                    self.step(own_pairs, 0, Kind::MapPairs);
                }
            }
        }
        self.hash
    }

    fn step(&mut self, first: u32, second: u32, kind: Kind) {
        let constant = kind.constant();
        self.hash = mix([constant.wrapping_add(first), constant.wrapping_add(second), self.hash])[2];
    }

    fn wide_step(&mut self, number: u64, kind: Kind) {
        self.step(number as u32, (number >> 32) as u32, kind);
    }

    fn term(&mut self, term: &'a Term) {
        match term {
            Term::Integer(number) if SMALL_INTEGERS.contains(number) => {
                if *number < 0 {
                    self.step(number.unsigned_abs() as u32, 0, Kind::Integer);
                }
                self.step(*number as u32, 0, Kind::Integer);
            }
            Term::Integer(number) => self.digits(*number < 0, [number.unsigned_abs()]),
            Term::BigInteger(number) => self.digits(number.sign() == Sign::Minus, number.iter_u64_digits()),
            Term::Float(number) => {
                let bits = if *number == 0.0 { 0 } else { number.to_bits() };
                self.wide_step(bits.rotate_left(32), Kind::Float);
            }
            Term::Atom(atom) if self.hash == 0 => self.hash = atom_hash(atom),
            Term::Atom(atom) => self.step(atom_hash(atom), 0, Kind::Atom),
            Term::Binary(bytes) if bytes.is_empty() => self.hash = self.binary_seed(),
            Term::Binary(bytes) => self.hash = lookup2(bytes, self.binary_seed()),
            Term::BitString(bits) => {
                let Some((last, whole)) = bits.bytes().split_last() else { return };
                self.hash = lookup2(whole, self.binary_seed());
                self.step(bits.last_bits().into(), u32::from(*last) >> (8 - bits.last_bits()), Kind::Bits);
            }
            Term::Tuple(elements) => {
                self.step(elements.len() as u32, 0, Kind::Tuple);
                self.tasks.extend(elements.iter().rev().map(Task::Term));
            }
            Term::List(list) => {
                self.tasks.push(Task::EmptyList);
                match list.terms() {
                    Some(elements) => self.elements(elements),
                    None => self.list_bytes(&list.as_bytes().unwrap_or_default()),
                }
            }
            Term::ImproperList(list) => {
                self.tasks.push(Task::Term(list.tail()));
                self.elements(list.elements());
            }
            Term::Map(map) => {
                self.step(map.len() as u32, 0, Kind::Map);
                if map.is_empty() {
                    return;
                }
                let hash = std::mem::take(&mut self.hash);
                let pairs = std::mem::take(&mut self.pairs);
                self.tasks.push(Task::EndOfMap { hash, pairs });
                for (key, value) in map.iter() {
                    self.tasks.extend([Task::EndOfPair, Task::Term(value), Task::Term(key)]);
                }
            }
            Term::Pid(pid) => self.step(pid.id(), 0, Kind::Pid),
            Term::Port(port) => self.wide_step(port.id(), Kind::Port),
            Term::Reference(reference) => {
                self.step(reference.words().first().copied().unwrap_or(0), 0, Kind::Reference)
            }
            Term::Export(fun) => {
                self.step(fun.arity.into(), atom_hash(&fun.module), Kind::Integer);
                self.step(atom_hash(&fun.function), 0, Kind::ExportName);
            }
            Term::Fun(fun) => self.closure(fun),
            Term::Record(record) => {
                self.step(record.fields.len() as u32, definition(record).phash2(0), Kind::Record);
                self.tasks.extend(record.fields.iter().rev().map(|(_, value)| Task::Term(value)));
            }
        }
    }

    fn digits(&mut self, is_negative: bool, digits: impl IntoIterator<Item = u64>) {
        for digit in digits {
            self.wide_step(digit, if is_negative { Kind::NegativeDigit } else { Kind::PositiveDigit });
        }
    }

    fn binary_seed(&self) -> u32 {
        Kind::Binary.constant().wrapping_add(self.hash)
    }

    /// Hashes the leading bytes, and schedules the other elements.
    fn elements(&mut self, elements: &'a [Term]) {
        let bytes: Vec<u8> = elements.iter().map_while(|element| u8::try_from(element.as_i64()?).ok()).collect();
        self.list_bytes(&bytes);
        if let Some((next, rest)) = elements[bytes.len()..].split_first() {
            self.tasks.extend([Task::Elements(rest), Task::Term(next)]);
        }
    }

    fn list_bytes(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(4) {
            let word = chunk.iter().fold(0, |word, byte| word << 8 | u32::from(*byte));
            self.step(word, 0, Kind::ListBytes);
        }
    }

    fn empty_list(&mut self) {
        match self.hash {
            0 => self.hash = EMPTY_LIST,
            _ => self.step(2, 0, Kind::EmptyList),
        }
    }

    fn closure(&mut self, fun: &Fun) {
        let Some((module, index, unique)) = fun.name() else { return };
        let variables = if self.closure_depth < MAX_CLOSURE_DEPTH { fun.free_variables() } else { Vec::new() };
        self.step(variables.len() as u32, atom_hash(&module), Kind::Integer);
        self.step(index as u32, unique as u32, Kind::Integer);
        for variable in &variables {
            let inner = Hasher { hash: self.hash, closure_depth: self.closure_depth + 1, ..Hasher::default() };
            self.hash = inner.hash(variable);
        }
    }
}

/// Returns `{Module, Name, Exported, Field, ..}`.
fn definition(record: &Record) -> Term {
    let head = [record.module.clone().into(), record.name.clone().into(), record.exported.into()];
    Term::tuple(head.into_iter().chain(record.fields.iter().map(|(name, _)| name.clone().into())))
}

/// Returns the PJW hash of an atom's text. A Latin-1 character counts as one byte.
fn atom_hash(atom: &Atom) -> u32 {
    let mut hash: u32 = 0;
    for character in atom.as_str().chars() {
        let mut buffer = [0; 4];
        let bytes = match u8::try_from(character) {
            Ok(byte) => &[byte],
            Err(_) => character.encode_utf8(&mut buffer).as_bytes(),
        };
        for byte in bytes {
            hash = (hash << 4).wrapping_add(u32::from(*byte));
            let top = hash & 0xf000_0000;
            hash ^= top ^ (top >> 24);
        }
    }
    hash
}

fn lookup2(bytes: &[u8], seed: u32) -> u32 {
    let (blocks, rest) = bytes.as_chunks::<12>();
    let mut state = [GOLDEN_RATIO, GOLDEN_RATIO, seed];
    for block in blocks {
        state = mix(add(state, words(block)));
    }
    let mut padded = [0; 12];
    padded[..rest.len()].copy_from_slice(rest);
    let [first, second, third] = words(&padded);
    mix(add(state, [first, second, (third << 8).wrapping_add(bytes.len() as u32)]))[2]
}

fn words(block: &[u8; 12]) -> [u32; 3] {
    let (words, _) = block.as_chunks::<4>();
    std::array::from_fn(|index| u32::from_le_bytes(words[index]))
}

fn add(state: [u32; 3], words: [u32; 3]) -> [u32; 3] {
    std::array::from_fn(|index| state[index].wrapping_add(words[index]))
}

fn mix([mut a, mut b, mut c]: [u32; 3]) -> [u32; 3] {
    for (first, second, third) in [(13, 8, 13), (12, 16, 5), (3, 10, 15)] {
        a = a.wrapping_sub(b).wrapping_sub(c) ^ (c >> first);
        b = b.wrapping_sub(c).wrapping_sub(a) ^ (a << second);
        c = c.wrapping_sub(a).wrapping_sub(b) ^ (b >> third);
    }
    [a, b, c]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::term;

    /// The results of `erlang:phash2(Term, 1 bsl 32)`.
    #[test]
    fn matches_otp() {
        for (term, expected) in [
            (term!(:ok), 1883),
            (term!(1), 539_485_162),
            (term!(-1), 1_117_813_597),
            (Term::from(1_i64 << 40), 282_329_375),
            (term!(1.5), 2_023_646_235),
            (term!([]), 3_468_870_702),
            (term!(""), 147_926_629),
            (term!("room:1"), 1_231_556_617),
            (Term::charlist("abcde"), 2_487_089_008),
            (term!([97, 98, 99, 100, 101]), 2_487_089_008),
            (term!({:"app@10.0.0.1", 1}), 419_703_085),
            (term!(%{a: 1}), 1_401_795_262),
            (term!([:a, :b]), 3_632_954_310),
        ] {
            assert_eq!(term.phash2(0), expected, "{term}");
        }
    }

    #[test]
    fn hashes_deeply_nested_terms() {
        let nest = |depth| (0..depth).fold(Term::nil(), |inner, _| Term::map([(term!(:a), Term::list([inner]))]));
        assert_ne!(nest(100_000).phash2(0), nest(100_001).phash2(0));
    }
}
