//! A thread-local pool of small container allocations.
//!
//! Terms often contain many short tuples and lists, and allocating one takes longer than decoding its elements.
//!
//! Each thread keeps at most [`MAX_BYTES`] bytes per container size, or 256 KiB in total, and returns the rest to the
//! allocator. Pooled containers hold stale terms, but only ones that own no heap memory.

use std::cell::RefCell;

use crate::Term;

/// The length of the largest pooled container.
pub(crate) const MAX_LENGTH: usize = 8;
/// The number of bytes that a thread pools for each container length.
const MAX_BYTES: usize = 32 << 10;

thread_local! {
    /// Free lists, indexed by container length.
    static POOL: RefCell<[Vec<Box<[Term]>>; MAX_LENGTH + 1]> =
        const { RefCell::new([const { Vec::new() }; MAX_LENGTH + 1]) };
}

const PLACEHOLDER: Term = Term::Integer(0);

/// Returns a container of `count` placeholder terms. This allocates, so the caller must validate `count` first.
#[inline]
pub(crate) fn take(count: usize) -> Box<[Term]> {
    let pooled = match count {
        1..=MAX_LENGTH => POOL.try_with(|pool| {
            let mut pool = pool.try_borrow_mut().ok()?;
            pool.get_mut(count)?.pop()
        }),
        _ => Ok(None),
    };
    pooled.ok().flatten().unwrap_or_else(|| (0..count).map(|_| PLACEHOLDER).collect())
}

/// Returns a container to the pool. Its terms must not own heap memory.
#[inline]
pub(crate) fn recycle(terms: Box<[Term]>) {
    let count = terms.len();
    if (1..=MAX_LENGTH).contains(&count) {
        // If the thread is exiting and the pool is gone, the container is simply dropped.
        let _ = POOL.try_with(|pool| {
            let Ok(mut pool) = pool.try_borrow_mut() else { return };
            let pooled = &mut pool[count];
            if (pooled.len() + 1) * count * size_of::<Term>() <= MAX_BYTES {
                pooled.push(terms);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::free::owns_nothing;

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
            let all: Vec<_> = (0..2000).map(|_| take(size)).collect();
            assert!(all.iter().all(|terms| terms.len() == size && terms.iter().all(owns_nothing)));
            for buffer in all {
                recycle(buffer);
            }
            let full = pooled(size);
            assert_eq!(full, if (1..=MAX_LENGTH).contains(&size) { MAX_BYTES / size / size_of::<Term>() } else { 0 });
            let some = take(size);
            assert_eq!(pooled(size), full.saturating_sub(1));
            recycle(some);
            assert_eq!(pooled(size), full);
        }
    }
}
