//! Pids, ports and references. Each belongs to one incarnation of one node.

mod text;

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::Atom;
pub(crate) use text::EscapedNodeName;
pub use text::IdentifierError;

/// A number that identifies one incarnation of a node. Pids from an earlier creation are permanently dead.
///
/// A creation has 32 bits. Running nodes never use 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Creation(u32);

impl Creation {
    /// Wraps a creation number.
    pub const fn new(number: u32) -> Creation {
        Creation(number)
    }

    /// Returns the creation number.
    pub const fn get(self) -> u32 {
        self.0
    }
}

impl fmt::Display for Creation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A node's name and creation, shared by all identifiers of that incarnation.
#[derive(Clone)]
pub struct Origin(Arc<(Atom, Creation)>);

impl Origin {
    /// Creates an origin from a node name and a creation.
    pub fn new(node: Atom, creation: Creation) -> Origin {
        Origin(Arc::new((node, creation)))
    }

    /// Returns the node name.
    pub fn node(&self) -> &Atom {
        &self.0.0
    }

    /// Returns the node's creation.
    pub fn creation(&self) -> Creation {
        self.0.1
    }
}

impl PartialEq for Origin {
    fn eq(&self, other: &Origin) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.0 == other.0
    }
}

impl Eq for Origin {}

impl PartialOrd for Origin {
    fn partial_cmp(&self, other: &Origin) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Origin {
    fn cmp(&self, other: &Origin) -> std::cmp::Ordering {
        self.0.cmp(&other.0)
    }
}

impl Hash for Origin {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.hash(state);
    }
}

/// A process identifier. As in Erlang, pids are ordered by serial and id first, then by node.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Pid {
    id: u32,
    serial: u32,
    origin: Origin,
}

impl Pid {
    /// Creates a pid from its parts.
    pub fn new(node: Atom, id: u32, serial: u32, creation: Creation) -> Pid {
        Pid::at(&Origin::new(node, creation), id, serial)
    }

    /// Creates a pid that shares an existing origin.
    pub fn at(origin: &Origin, id: u32, serial: u32) -> Pid {
        Pid::with_origin(origin.clone(), id, serial)
    }

    pub(crate) fn with_origin(origin: Origin, id: u32, serial: u32) -> Pid {
        Pid { id, serial, origin }
    }

    /// Returns the name of the node that the process runs on.
    pub fn node(&self) -> &Atom {
        self.origin.node()
    }

    /// Returns the low part of the process number.
    pub fn id(&self) -> u32 {
        self.id
    }

    /// Returns the high part of the process number.
    pub fn serial(&self) -> u32 {
        self.serial
    }

    /// Returns the creation of the process's node.
    pub fn creation(&self) -> Creation {
        self.origin.creation()
    }

    /// Returns the node name and creation.
    pub fn origin(&self) -> &Origin {
        &self.origin
    }
}

impl PartialOrd for Pid {
    fn partial_cmp(&self, other: &Pid) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Pid {
    fn cmp(&self, other: &Pid) -> std::cmp::Ordering {
        (self.serial, self.id, &self.origin).cmp(&(other.serial, other.id, &other.origin))
    }
}

/// A port identifier. As in Erlang, ports are ordered by node first, then by number.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Port {
    origin: Origin,
    id: u64,
}

impl Port {
    /// Creates a port identifier from an origin and a number.
    pub fn at(origin: &Origin, id: u64) -> Port {
        Port { id, origin: origin.clone() }
    }

    /// Returns the port's number.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Returns the node name and creation.
    pub fn origin(&self) -> &Origin {
        &self.origin
    }
}

/// A unique reference, also used as the address of a process alias.
///
/// As in Erlang, references are ordered by node first, then by their words from last to first.
#[derive(Clone, PartialEq, Eq)]
pub struct Reference(Words);

/// The storage of a reference. Almost all references have at most three words, which are stored inline.
#[derive(Clone, PartialEq, Eq)]
enum Words {
    Inline { words: [u32; 3], length: u8, origin: Origin },
    Heap(Arc<HeapWords>),
}

#[derive(PartialEq, Eq)]
struct HeapWords {
    words: [u32; Reference::MAX_WORDS],
    length: u8,
    origin: Origin,
}

const _: () = assert!(size_of::<Reference>() <= 24, "a Reference must leave space for the discriminant of Term");

/// The error returned when a reference has more than 5 words. Contains the number of words.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("reference is too long: {0} words (the maximum is 5)")]
pub struct ReferenceError(pub usize);

impl Reference {
    /// The maximum number of words in a reference.
    pub const MAX_WORDS: usize = 5;

    /// Creates a reference from an origin and its words.
    ///
    /// Nodes create references with three or five words, but Erlang even accepts a reference with no words.
    ///
    /// # Errors
    /// Fails if there are more than five words.
    #[inline]
    pub fn at(origin: &Origin, words: &[u32]) -> Result<Reference, ReferenceError> {
        let length = words.len() as u8;
        let origin = origin.clone();
        if let Some(words) = padded(words) {
            return Ok(Reference(Words::Inline { words, length, origin }));
        }
        match padded(words) {
            Some(words) => Ok(Reference(Words::Heap(Arc::new(HeapWords { words, length, origin })))),
            None => Err(ReferenceError(words.len())),
        }
    }

    #[inline]
    pub(crate) fn from_three_words(origin: Origin, words: [u32; 3]) -> Reference {
        Reference(Words::Inline { words, length: 3, origin })
    }

    /// Returns the words in wire order.
    pub fn words(&self) -> &[u32] {
        let (words, length): (&[u32], u8) = match &self.0 {
            Words::Inline { words, length, .. } => (words, *length),
            Words::Heap(heap) => (&heap.words, heap.length),
        };
        words.get(..usize::from(length)).unwrap_or_default()
    }

    /// Returns the name of the node that created the reference.
    pub fn node(&self) -> &Atom {
        self.origin().node()
    }

    /// Returns the creation of the node that created the reference.
    pub fn creation(&self) -> Creation {
        self.origin().creation()
    }

    /// Returns the node name and creation.
    pub fn origin(&self) -> &Origin {
        match &self.0 {
            Words::Inline { origin, .. } => origin,
            Words::Heap(heap) => &heap.origin,
        }
    }
}

impl Hash for Reference {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match &self.0 {
            // Every server call hashes its monitor twice, so pass the numbers in one piece.
            Words::Inline { words, origin, .. } => {
                let numbers =
                    words.iter().fold(u128::from(origin.creation().0), |all, word| all << 32 | u128::from(*word));
                state.write_u128(numbers);
            }
            Words::Heap(heap) => (heap.words, heap.origin.creation()).hash(state),
        }
        self.node().hash(state);
    }
}

impl PartialOrd for Reference {
    fn partial_cmp(&self, other: &Reference) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Reference {
    fn cmp(&self, other: &Reference) -> std::cmp::Ordering {
        // Missing words count as 0. Unlike Erlang, we treat references that differ only in trailing zeros as distinct.
        let all = |words| padded::<{ Reference::MAX_WORDS }>(words).into_iter().flatten().rev();
        let one = self.words();
        let two = other.words();
        self.origin().cmp(other.origin()).then_with(|| all(one).cmp(all(two))).then(one.len().cmp(&two.len()))
    }
}

/// Pads `words` with zeros to length `N`, or returns `None` if there are too many.
fn padded<const N: usize>(words: &[u32]) -> Option<[u32; N]> {
    let mut all = [0; N];
    all.get_mut(..words.len())?.copy_from_slice(words);
    Some(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::atom;

    #[test]
    fn ports_and_references_are_ordered_by_node_and_creation_first() {
        // The expected order comes from `lists:sort` on OTP 25.
        let origins =
            [("a@h", 5), ("a@h", 6), ("b@h", 5)].map(|(node, number)| Origin::new(atom(node), Creation::new(number)));
        let ports: Vec<Port> =
            origins.iter().flat_map(|origin| [1, 2, 1 << 33].map(|id| Port::at(origin, id))).collect();
        assert!(ports.is_sorted());
        let words = [&[7, 0, 0, 0, 0][..], &[9], &[3, 2, 1], &[1, 2, 3], &[0, 0, 4], &[1, 0, 0, 0, 1]];
        let references =
            origins.iter().flat_map(|origin| words.map(|words| Reference::at(origin, words).expect("at most 5 words")));
        assert!(references.is_sorted());
    }

    #[test]
    fn reference_order_is_independent_of_storage() {
        let origin = Origin::new(atom("a@host"), Creation::new(1));
        let reference = |words: &[u32]| Reference::at(&origin, words).expect("at most 5 words");
        let sorted = [&[][..], &[0], &[1], &[1, 0, 0], &[1, 0, 0, 0, 0], &[2, 0, 0, 0], &[1, 0, 1], &[1, 0, 0, 0, 1]];
        for pair in sorted.windows(2) {
            assert!(reference(pair[0]) < reference(pair[1]), "{pair:?}");
        }
        for words in sorted {
            assert!(reference(words) == reference(words) && reference(words).words() == words);
        }
        assert_eq!(Reference::at(&origin, &[0; 6]), Err(ReferenceError(6)));
    }
}
