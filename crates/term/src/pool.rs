//! A thread-local pool of small container allocations.
//!
//! Terms often contain many short tuples and lists, and allocating one takes longer than decoding its elements.
//!
//! Each thread keeps at most [`KEPT`] bytes per container size, or 256 KiB in total, and returns the rest to the
//! allocator. Pooled containers hold stale terms, but only ones that own no heap memory.

use std::cell::RefCell;

use crate::Term;

/// The length of the largest pooled container.
pub(crate) const LARGEST: usize = 8;
/// The number of bytes that a thread pools for each container length.
const KEPT: usize = 32 << 10;

thread_local! {
    /// Free lists, indexed by container length.
    static POOL: RefCell<[Vec<Box<[Term]>>; LARGEST + 1]> =
        const { RefCell::new([const { Vec::new() }; LARGEST + 1]) };
}

const NOTHING: Term = Term::Integer(0);

/// Returns a container of `count` placeholder terms. This allocates, so the caller must validate `count` first.
#[inline]
pub(crate) fn room(count: usize) -> Box<[Term]> {
    let pooled = match count {
        1..=LARGEST => POOL.try_with(|pool| {
            let mut pool = pool.try_borrow_mut().ok()?;
            pool.get_mut(count)?.pop()
        }),
        _ => Ok(None),
    };
    pooled.ok().flatten().unwrap_or_else(|| (0..count).map(|_| NOTHING).collect())
}

/// Returns a container to the pool. Its terms must not own heap memory.
#[inline]
pub(crate) fn give_back(terms: Box<[Term]>) {
    let count = terms.len();
    if (1..=LARGEST).contains(&count) {
        // If the thread is exiting and the pool is gone, the container is simply dropped.
        let _ = POOL.try_with(|pool| {
            let Ok(mut pool) = pool.try_borrow_mut() else { return };
            let pooled = &mut pool[count];
            if (pooled.len() + 1) * count * size_of::<Term>() <= KEPT {
                pooled.push(terms);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dismantle::owns_nothing;

    fn pooled(size: usize) -> usize {
        POOL.with_borrow(|pool| {
            let pooled = pool.get(size).map_or(&[][..], |pooled| pooled);
            assert!(pooled.iter().all(|terms| terms.len() == size && terms.iter().all(owns_nothing)));
            pooled.len()
        })
    }

    #[test]
    fn pool_is_bounded_and_reuses_containers() {
        for size in 0..20 {
            let all: Vec<_> = (0..2000).map(|_| room(size)).collect();
            assert!(all.iter().all(|terms| terms.len() == size && terms.iter().all(owns_nothing)));
            all.into_iter().for_each(give_back);
            let full = pooled(size);
            assert_eq!(full, if (1..=LARGEST).contains(&size) { KEPT / size / size_of::<Term>() } else { 0 });
            let some = room(size);
            assert_eq!(pooled(size), full.saturating_sub(1));
            give_back(some);
            assert_eq!(pooled(size), full);
        }
    }
}
