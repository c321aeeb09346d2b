//! Encrypted heartbeats, compatible byte for byte with libcluster's `secret` option.
//!
//! A packet is a random 16-byte initialisation vector followed by the heartbeat, encrypted with AES-256-CBC and PKCS#7
//! padding. The key is the unsalted SHA-256 of the secret. Packets are not authenticated and can be replayed. Only the
//! cookie handshake authenticates a node.

use std::fmt;

use aes::{
    Aes256Dec, Aes256Enc,
    cipher::{Block, BlockModeDecrypt, BlockModeEncrypt, InnerIvInit, KeyInit, block_padding::Pkcs7},
};
use sha2::{Digest, Sha256};

use super::{MAX_PACKET, PREFIX, Rejection, authenticated, decode, encode};
use crate::NodeName;

/// The size of a block and of the initialisation vector.
const BLOCK: usize = 16;

/// The secret that a cluster's nodes share, for either kind of gossip. Its `Debug` output is redacted.
#[derive(Clone)]
pub struct Secret {
    encryptor: Aes256Enc,
    decryptor: Aes256Dec,
    authenticated: authenticated::Key,
    is_empty: bool,
}

/// The size of the smallest packet: the initialisation vector plus the padded heartbeat of `a@b`.
const MIN_PACKET: usize = BLOCK * 3;

/// Returns true if the packet could be an encrypted heartbeat. This must be cheap, because it also runs on floods of
/// junk.
pub(super) fn looks_encrypted(packet: &[u8]) -> bool {
    let length = packet.len();
    (MIN_PACKET..=MAX_PACKET + 2 * BLOCK).contains(&length)
        && length.is_multiple_of(BLOCK)
        && !packet.starts_with(PREFIX)
}

impl Secret {
    /// Derives the keys from a secret, such as `secret: "somepassword"` in libcluster's configuration.
    pub fn new(secret: &[u8]) -> Self {
        let key = Sha256::digest(secret);
        Self {
            encryptor: Aes256Enc::new(&key),
            decryptor: Aes256Dec::new(&key),
            authenticated: authenticated::Key::derive(secret),
            is_empty: secret.is_empty(),
        }
    }

    /// Returns whether the secret has no bytes.
    #[doc(hidden)]
    pub fn is_empty(&self) -> bool {
        self.is_empty
    }

    /// Returns the key for authenticated heartbeats.
    #[doc(hidden)]
    pub fn authenticated_key(&self) -> &authenticated::Key {
        &self.authenticated
    }

    /// Encodes and encrypts a heartbeat for `node`. Use a fresh random `vector` for each packet.
    #[doc(hidden)]
    pub fn encode(&self, node: &NodeName, vector: [u8; BLOCK]) -> Vec<u8> {
        let cipher = cbc::Encryptor::inner_iv_init(self.encryptor.clone(), &vector.into());
        let mut packet = vector.to_vec();
        packet.extend(cipher.encrypt_padded_vec::<Pkcs7>(&encode(node)));
        packet
    }

    /// Decrypts a heartbeat and returns its sender. A packet with another secret is rejected after the first block.
    ///
    /// # Errors
    /// Fails if the packet is not a heartbeat encrypted with this secret.
    #[doc(hidden)]
    pub fn decode(&self, packet: &[u8]) -> Result<NodeName, Rejection> {
        if authenticated::has_header(packet) {
            return Err(Rejection::Authenticated);
        }
        if packet.starts_with(PREFIX) {
            return Err(if decode(packet).is_some() { Rejection::Plain } else { Rejection::Junk });
        }
        if packet.len() > MAX_PACKET + 2 * BLOCK {
            return Err(Rejection::Junk);
        }
        let (vector, body) = packet.split_first_chunk::<BLOCK>().ok_or(Rejection::Junk)?;
        let (blocks, []) = body.as_chunks::<BLOCK>() else { return Err(Rejection::Junk) };
        let (first, others) = blocks.split_first().ok_or(Rejection::Junk)?;
        let mut cipher = cbc::Decryptor::inner_iv_init(self.decryptor.clone(), &(*vector).into());
        let mut first: Block<Aes256Dec> = (*first).into();
        cipher.decrypt_block(&mut first);
        if !first.starts_with(PREFIX) {
            return Err(Rejection::OtherSecret);
        }
        let mut others: Vec<Block<Aes256Dec>> = others.iter().map(|block| (*block).into()).collect();
        cipher.decrypt_blocks(&mut others);
        let plain: Vec<u8> = std::iter::once(&first).chain(&others).flatten().copied().collect();
        unpadded(&plain).and_then(decode).ok_or(Rejection::Junk)
    }
}

/// Strips the padding. Like libcluster, and unlike strict PKCS#7, this accepts a padding length of zero.
fn unpadded(plain: &[u8]) -> Option<&[u8]> {
    let count = *plain.last()?;
    let (text, padding) = plain.split_at_checked(plain.len().checked_sub(count.into())?)?;
    (usize::from(count) <= BLOCK && padding.iter().all(|byte| *byte == count)).then_some(text)
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}
