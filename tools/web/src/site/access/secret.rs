//! Tokens and passwords. Tokens are random, comparisons take constant time, and `Debug` output hides the values.

use std::fmt;

use data_encoding::BASE32_NOPAD;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

/// The minimum password length in characters, the same as Livebook's.
const MIN_PASSWORD_CHARS: usize = 12;

/// The minimum length of a user-supplied token: 128 bits in base32.
const MIN_TOKEN_CHARS: usize = 26;

/// The maximum length of a token or password in bytes.
pub(crate) const MAX_SECRET_BYTES: usize = 1024;

/// An access token for the site.
///
/// The value is hidden from `Debug` output. Use [`reveal`](Token::reveal) to read it.
#[derive(Clone)]
pub struct Token(String);

impl Token {
    /// Generates a token from 32 random bytes, encoded as 52 letters and digits.
    pub fn random() -> Self {
        Self(random_secret())
    }

    /// Parses an existing token, such as one stored in a file.
    ///
    /// # Errors
    /// Fails unless `text` consists of 26 to 1024 letters, digits, `-`, `_` or `.`.
    pub fn parse(text: &str) -> Result<Self, SecretError> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
        if text.len() < MIN_TOKEN_CHARS || text.len() > MAX_SECRET_BYTES || !text.bytes().all(is_allowed) {
            return Err(SecretError::Token);
        }
        Ok(Self(text.to_owned()))
    }

    /// Returns the secret value.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(..)")
    }
}

/// A password that replaces the site's full-access token. Only its digest is stored.
#[derive(Clone)]
pub struct Password(SecretHash);

impl Password {
    /// Creates a password.
    ///
    /// # Errors
    /// Fails if `text` is shorter than 12 characters or longer than 1024 bytes.
    pub fn new(text: &str) -> Result<Self, SecretError> {
        if text.chars().count() < MIN_PASSWORD_CHARS || text.len() > MAX_SECRET_BYTES {
            return Err(SecretError::Password);
        }
        Ok(Self(SecretHash::of(text)))
    }

    pub(super) fn digest(&self) -> SecretHash {
        self.0
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(..)")
    }
}

/// An error for an invalid token or password. It never contains the secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SecretError {
    /// The token is too short, is too long or contains invalid characters.
    #[error("invalid token: expected {MIN_TOKEN_CHARS} to {MAX_SECRET_BYTES} letters, digits, '-', '_' or '.'")]
    Token,
    /// The password is too short or too long.
    #[error("invalid password: expected at least {MIN_PASSWORD_CHARS} characters and at most {MAX_SECRET_BYTES} bytes")]
    Password,
}

/// Returns 32 random bytes, encoded as 52 letters and digits.
pub(super) fn random_secret() -> String {
    BASE32_NOPAD.encode(&rand::random::<[u8; 32]>()).to_lowercase()
}

/// The SHA-256 digest of a secret. Comparing digests keeps timing from leaking the secret's length or content.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct SecretHash([u8; 32]);

impl SecretHash {
    pub(crate) fn of(secret: &str) -> Self {
        Self(Sha256::digest(secret).into())
    }

    /// Compares two digests in constant time.
    pub(super) fn matches(self, other: SecretHash) -> bool {
        self.0.ct_eq(&other.0).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_unique_redacted_and_validated() {
        let (one, other) = (Token::random(), Token::random());
        assert_eq!(one.reveal().len(), 52);
        assert_ne!(one.reveal(), other.reveal());
        assert!(!format!("{one:?}").contains(one.reveal()));
        assert_eq!(Token::parse(one.reveal()).unwrap().reveal(), one.reveal());
        assert_eq!(Token::parse("short").unwrap_err(), SecretError::Token);
        assert_eq!(Token::parse(&"a b".repeat(20)).unwrap_err(), SecretError::Token);
    }

    #[test]
    fn passwords_need_twelve_characters() {
        assert_eq!(Password::new("elevenchars").unwrap_err(), SecretError::Password);
        let password = Password::new("twelve chars").unwrap();
        assert!(password.digest().matches(SecretHash::of("twelve chars")));
        assert!(!password.digest().matches(SecretHash::of("twelve charz")));
        assert!(!format!("{password:?}").contains("twelve"));
    }
}
