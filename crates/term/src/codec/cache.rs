//! Thread-local caches of recently decoded long atoms (such as Elixir module names) and identifier origins.
//!
//! These values tend to repeat, and a cache hit shares the existing allocation. The caches have a fixed size and evict
//! old entries, so a peer cannot make them grow.

use std::cell::RefCell;

use super::error::Result;
use crate::{Atom, Creation, Origin};

const ATOM_SLOTS: usize = 32;
const ORIGIN_SLOTS: usize = 4;

struct OriginCache {
    cached: [Option<Origin>; ORIGIN_SLOTS],
    /// The slot to overwrite next.
    next: usize,
}

thread_local! {
    static RECENT_ATOMS: RefCell<[Option<Atom>; ATOM_SLOTS]> = const { RefCell::new([const { None }; ATOM_SLOTS]) };
    static RECENT_ORIGINS: RefCell<OriginCache> =
        const { RefCell::new(OriginCache { cached: [const { None }; ORIGIN_SLOTS], next: 0 }) };
}

/// Returns the atom for `text`, or `None` if `text` is too long or is not UTF-8.
pub(super) fn atom(text: &[u8]) -> Option<Atom> {
    let make = || Atom::new(std::str::from_utf8(text).ok()?).ok();
    let cached = RECENT_ATOMS.try_with(|atoms| {
        let mut atoms = atoms.try_borrow_mut().ok()?;
        let slot = atoms.get_mut(slot_index(text))?;
        if slot.as_ref().is_none_or(|cached| cached.as_bytes() != text) {
            *slot = Some(make()?);
        }
        slot.clone()
    });
    cached.ok().flatten().or_else(make)
}

/// Hashes the length and the last four bytes, which is where names that occur together tend to differ.
fn slot_index(text: &[u8]) -> usize {
    let end = text.last_chunk().map_or(0, |end| u32::from_le_bytes(*end));
    let mixed = (end ^ text.len() as u32).wrapping_mul(0x9e37_79b1);
    (mixed >> 16) as usize % ATOM_SLOTS
}

/// Returns the origin for a node name and creation. Calls `node` to build the name on a cache miss.
pub(super) fn origin(text: &[u8], creation: Creation, node: impl Fn() -> Result<Atom>) -> Result<Origin> {
    let is_match = |cached: &&Origin| cached.creation() == creation && cached.node().as_bytes() == text;
    let cached = RECENT_ORIGINS.try_with(|origins| {
        let mut origins = origins.try_borrow_mut().ok()?;
        if let Some(origin) = origins.cached.iter().flatten().find(is_match) {
            return Some(Ok(origin.clone()));
        }
        let origin = node().map(|node| Origin::new(node, creation));
        if let Ok(origin) = &origin {
            let next = origins.next;
            origins.cached[next] = Some(origin.clone());
            origins.next = (next + 1) % ORIGIN_SLOTS;
        }
        Some(origin)
    });
    // The cache is unavailable if the thread is exiting and has already destroyed it.
    cached.ok().flatten().unwrap_or_else(|| node().map(|node| Origin::new(node, creation)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_atoms_share_storage() {
        let name = b"Elixir.A.Module.With.A.Long.Name";
        let one = atom(name).expect("an atom");
        let two = atom(name).expect("an atom");
        assert_eq!(one.as_str().as_ptr(), two.as_str().as_ptr());
        assert_eq!(atom(&[0xff; 40]), None);
        assert_eq!(atom(&[b'a'; 256]), None);
    }

    #[test]
    fn origins_differ_by_node_and_creation() {
        let make = |text: &str, number| {
            origin(text.as_bytes(), Creation::new(number), || Ok(Atom::new(text).expect("a valid atom")))
                .expect("an origin")
        };
        for round in 0..3 {
            for number in 0..10 {
                for node in ["a@host", "b@host"] {
                    let origin = make(node, number);
                    assert_eq!((origin.node().as_str(), origin.creation().get()), (node, number), "{round}");
                }
            }
        }
    }
}
