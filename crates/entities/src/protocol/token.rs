//! Fencing tokens. On the wire and in the lease record, 0 stands for none.

use std::num::NonZeroU64;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A number that identifies one period in which one host runs a shard. It grows with each change of owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Token(NonZeroU64);

impl Token {
    /// The token in a frame that concerns no shard.
    pub(crate) const ANY: Token = Token(NonZeroU64::MIN);

    pub(crate) fn new(number: u64) -> Option<Token> {
        NonZeroU64::new(number).map(Token)
    }

    pub(crate) fn get(self) -> u64 {
        self.0.get()
    }

    /// Returns the token that follows `previous`. `clock` is the time in microseconds since 1970, which keeps tokens
    /// growing when every node has restarted, or the store has lost its record.
    pub(super) fn after(previous: Option<Token>, clock: u64) -> Token {
        let next = Token(NonZeroU64::MIN.saturating_add(previous.map_or(0, Token::get)));
        Token::new(clock).map_or(next, |clock| clock.max(next))
    }
}

pub(super) fn serialize<S: Serializer>(token: &Option<Token>, serializer: S) -> Result<S::Ok, S::Error> {
    token.map_or(0, Token::get).serialize(serializer)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Token>, D::Error> {
    u64::deserialize(deserializer).map(Token::new)
}
