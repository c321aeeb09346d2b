//! The datagrams of libcluster's AuthenticatedGossip strategy, and the rule that stops their replay.
//!
//! | bytes | content |
//! | --- | --- |
//! | 5 | `LCAG` and the version, 1; these are the cipher's associated data |
//! | 12 | a random nonce |
//! | 8 + n | encrypted with AES-256-GCM: the sender's time in milliseconds since 1970, and its name in UTF-8 |
//! | 16 | the tag |
//!
//! Nothing in a packet is parsed or remembered before its tag has been verified.

use std::{collections::HashMap, fmt, ops::RangeInclusive, time::Duration};

use aes_gcm::{
    Aes256Gcm, KeyInit,
    aead::{Aead, Payload},
};
use hkdf::Hkdf;
use sha2::Sha256;

use super::{Rejection, decode, secret::looks_encrypted};
use crate::{Cookie, NodeName};

const MAGIC: &[u8] = b"LCAG";
const HEADER: &[u8] = b"LCAG\x01";
const NONCE: usize = 12;
const TIME: usize = 8;
const TAG: usize = 16;

/// The size of a packet without its name.
const OVERHEAD: usize = HEADER.len() + NONCE + TIME + TAG;

/// The shortest name is `a@b`, and the longest has 255 characters of four bytes.
const PACKET_SIZES: RangeInclusive<usize> = OVERHEAD + 3..=OVERHEAD + 4 * 255;

/// Returns whether the packet is from any version of AuthenticatedGossip.
///
/// One encrypted heartbeat of Gossip in four billion starts in the same way. The sender's next one makes up for it.
pub(super) fn has_header(packet: &[u8]) -> bool {
    packet.starts_with(MAGIC) && packet.len() >= *PACKET_SIZES.start()
}

/// The content of a packet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Heartbeat {
    /// The sender.
    pub node: NodeName,
    /// The sender's wall clock, in milliseconds since 1970.
    pub time: u64,
}

/// The key that seals and opens heartbeats. Its `Debug` output is redacted.
#[derive(Clone)]
pub struct Key(Box<Aes256Gcm>);

impl Key {
    pub(super) fn derive(secret: &[u8]) -> Key {
        let mut key = [0; 32];
        Hkdf::<Sha256>::new(Some(b"libcluster authenticated gossip v1"), secret)
            .expand(b"aes-256-gcm", &mut key)
            .expect("HKDF can produce one block");
        Key(Box::new(Aes256Gcm::new(&key.into())))
    }

    /// Derives the key of a node that has no secret.
    pub fn from_cookie(cookie: &Cookie) -> Key {
        // The handshake uses the cookie's Latin-1 bytes, but libcluster uses its text in UTF-8.
        let text: String = cookie.bytes().iter().copied().map(char::from).collect();
        Key::derive(text.as_bytes())
    }

    /// Encodes a heartbeat. The `nonce` must be random and new, because a repeated one lets others forge packets.
    pub fn seal(&self, heartbeat: &Heartbeat, nonce: [u8; NONCE]) -> Vec<u8> {
        let plain = [&heartbeat.time.to_be_bytes(), heartbeat.node.as_str().as_bytes()].concat();
        let sealed = self.0.encrypt(&nonce.into(), Payload { msg: &plain, aad: HEADER });
        [HEADER, &nonce, &sealed.expect("a node name is within the cipher's limit")].concat()
    }

    /// Verifies and decodes a heartbeat. The caller must still check its time, with a [`ReplayWindow`].
    ///
    /// # Errors
    /// Fails if the packet was not sealed with this key, or holds no valid node name.
    pub fn open(&self, packet: &[u8]) -> Result<Heartbeat, Rejection> {
        if !has_header(packet) {
            let is_gossip = looks_encrypted(packet) || decode(packet).is_some();
            return Err(if is_gossip { Rejection::Unauthenticated } else { Rejection::Junk });
        }
        let body = packet.strip_prefix(HEADER).ok_or(Rejection::OtherVersion)?;
        if !PACKET_SIZES.contains(&packet.len()) {
            return Err(Rejection::Junk);
        }
        let (nonce, sealed) = body.split_first_chunk::<NONCE>().ok_or(Rejection::Junk)?;
        let plain =
            self.0.decrypt(nonce.into(), Payload { msg: sealed, aad: HEADER }).map_err(|_| Rejection::OtherKey)?;
        let (time, name) = plain.split_first_chunk::<TIME>().ok_or(Rejection::Junk)?;
        let node = str::from_utf8(name).ok().and_then(|name| name.parse().ok()).ok_or(Rejection::Junk)?;
        Ok(Heartbeat { node, time: u64::from_be_bytes(*time) })
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(..)")
    }
}

/// The times of the latest accepted heartbeats. Each `now` is the wall clock, in milliseconds since 1970.
#[derive(Debug)]
pub struct ReplayWindow {
    max_skew: u64,
    latest: HashMap<NodeName, u64>,
    /// When the times that had left the window were last removed.
    swept: u64,
}

impl ReplayWindow {
    /// Creates a window that accepts heartbeats up to `max_skew` before and after the local clock.
    pub fn new(max_skew: Duration) -> ReplayWindow {
        ReplayWindow { max_skew: max_skew.as_millis().try_into().unwrap_or(u64::MAX), latest: HashMap::new(), swept: 0 }
    }

    /// Accepts a heartbeat once, and returns its sender.
    ///
    /// # Errors
    /// Fails if the heartbeat's time is outside the window, or not after that of its sender's last accepted one.
    pub fn accept(&mut self, Heartbeat { node, time }: Heartbeat, now: u64) -> Result<NodeName, Rejection> {
        let oldest = now.saturating_sub(self.max_skew);
        if now.abs_diff(self.swept) > self.max_skew {
            self.latest.retain(|_, latest| *latest >= oldest);
            self.swept = now;
        }
        // This comes first, so that an old copy does not cast doubt on the clock of a node whose heartbeats are fine.
        if self.latest.get(&node).is_some_and(|latest| time <= *latest && *latest >= oldest) {
            return Err(Rejection::Replayed);
        }
        let millis = time.abs_diff(now);
        if millis > self.max_skew {
            return Err(Rejection::Skewed { node, millis, is_ahead: time > now });
        }
        self.latest.insert(node.clone(), time);
        Ok(node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forgets_the_nodes_that_have_left_the_window() {
        let mut window = ReplayWindow::new(Duration::from_millis(10));
        for time in 0..1000 {
            window.accept(Heartbeat { node: format!("n{time}@h").parse().unwrap(), time }, time).unwrap();
            assert!(window.latest.len() <= 22, "{} at {time}", window.latest.len());
        }
    }
}
