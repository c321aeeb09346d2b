//! A piece of an encoded term that is written or compared for every row of a list, such as a key.

const WORD_SIZE: usize = size_of::<u128>();

/// Encoded bytes. Most fit into one word, so copying or comparing them is a single step instead of a call to the C library.
#[derive(Clone)]
pub struct Fragment {
    bytes: Vec<u8>,
    /// The first bytes, and which of these bits they fill.
    start: u128,
    mask: u128,
}

impl From<Vec<u8>> for Fragment {
    fn from(bytes: Vec<u8>) -> Self {
        let (start, mask) = first_word(&bytes);
        Fragment { bytes, start, mask }
    }
}

impl Fragment {
    /// Returns all of its bytes.
    #[inline(always)]
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Appends the bytes.
    #[inline(always)]
    pub fn write(&self, out: &mut Vec<u8>) {
        let bytes = self.bytes();
        if bytes.len() <= WORD_SIZE {
            let end = out.len() + bytes.len();
            out.extend_from_slice(&self.start.to_le_bytes());
            out.truncate(end);
        } else {
            out.extend_from_slice(bytes);
        }
    }

    /// Removes the bytes from the start of a term, if they are there.
    #[inline(always)]
    pub fn expect(&self, term: &mut &[u8]) -> Option<()> {
        let bytes = self.bytes();
        let is_there = match term.first_chunk() {
            Some(start) if bytes.len() <= WORD_SIZE => u128::from_le_bytes(*start) & self.mask == self.start,
            _ => term.starts_with(bytes),
        };
        is_there.then(|| *term = &term[bytes.len()..])
    }
}

fn first_word(bytes: &[u8]) -> (u128, u128) {
    let mut start = [0; WORD_SIZE];
    let mut mask = [0; WORD_SIZE];
    let length = bytes.len().min(WORD_SIZE);
    start[..length].copy_from_slice(&bytes[..length]);
    mask[..length].fill(u8::MAX);
    (u128::from_le_bytes(start), u128::from_le_bytes(mask))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_only_its_own_bytes() {
        for length in 0..2 * WORD_SIZE {
            for rest in [0, 1, WORD_SIZE] {
                let fragment = Fragment::from(vec![1; length]);
                let mut term = Vec::new();
                fragment.write(&mut term);
                assert_eq!(term, fragment.bytes());
                term.resize(length + rest, 3);
                let mut remaining = &term[..];
                assert_eq!(fragment.expect(&mut remaining), Some(()));
                assert_eq!(remaining.len(), rest);
                for place in 0..length {
                    let mut other = term.clone();
                    other[place] = 2;
                    assert_eq!(fragment.expect(&mut &other[..]), None);
                    assert_eq!(fragment.expect(&mut &term[..place]), None);
                }
            }
        }
    }
}
