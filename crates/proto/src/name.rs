//! Node names and cookies. They are validated once on input and then passed around as dedicated types.

use std::fmt;
use std::str::FromStr;

use beamline_term::{Atom, Pid, Term};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The name of a node, such as `app_a@127.0.0.1`.
///
/// With serde, it is an atom in Erlang terms and a string in other formats. Deserialising validates the name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "Atom")]
pub struct NodeName(Atom);

/// The error for an invalid node name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NameError {
    /// The name does not contain exactly one `@`.
    #[error("{name:?} is not a node name: it must contain exactly one '@'; write it as name@host")]
    At {
        /// The invalid name.
        name: String,
    },
    /// The part before or after the `@` is empty.
    #[error("{name:?} is not a node name: the part {missing} the '@' is empty; write it as name@host")]
    Empty {
        /// The invalid name.
        name: String,
        /// Which part is empty: `before` or `after`.
        missing: &'static str,
    },
    /// The name contains whitespace, a control character or a character outside Latin-1.
    #[error("{name:?} is not a node name: the character {character:?} is not allowed")]
    Character {
        /// The invalid name.
        name: String,
        /// The first invalid character.
        character: char,
    },
    /// The name exceeds the 255-character limit for atoms.
    #[error("a node name can have at most 255 characters, but this one has {characters}")]
    Long {
        /// The number of characters in the name.
        characters: usize,
    },
}

impl NodeName {
    /// Returns the node that a process runs on.
    ///
    /// # Errors
    /// Fails if the pid's node is not a valid node name, which only happens for a forged pid.
    pub fn from_pid(pid: &Pid) -> Result<NodeName, NameError> {
        NodeName::from_atom(pid.node())
    }

    /// Converts an atom to a node name.
    ///
    /// # Errors
    /// Fails if the atom is not a valid node name.
    pub fn from_atom(atom: &Atom) -> Result<NodeName, NameError> {
        let text = atom.as_str();
        let mut parts = text.split('@');
        let (Some(alive), Some(host), None) = (parts.next(), parts.next(), parts.next()) else {
            return Err(NameError::At { name: text.to_owned() });
        };
        for (part, missing) in [(alive, "before"), (host, "after")] {
            if part.is_empty() {
                return Err(NameError::Empty { name: text.to_owned(), missing });
            }
        }
        // The handshake sends names in Latin-1, and Erlang rejects other characters too.
        let is_invalid = |character: &char| character.is_control() || character.is_whitespace() || *character > 'ÿ';
        match text.chars().find(is_invalid) {
            Some(character) => Err(NameError::Character { name: text.to_owned(), character }),
            None => Ok(NodeName(atom.clone())),
        }
    }

    /// Returns the full name.
    pub fn as_str(&self) -> &str {
        self.as_atom().as_str()
    }

    /// Returns the part before the `@`, which the node registers with epmd.
    pub fn alive(&self) -> &str {
        self.as_str().split_once('@').map_or("", |(alive, _)| alive)
    }

    /// Returns the part after the `@`.
    pub fn host(&self) -> &str {
        self.as_str().split_once('@').map_or("", |(_, host)| host)
    }

    /// Returns the name as an atom, the form that it has in messages.
    pub fn to_atom(&self) -> Atom {
        self.as_atom().clone()
    }

    /// Borrows the name as an atom.
    #[inline]
    pub fn as_atom(&self) -> &Atom {
        &self.0
    }

    /// Returns the first character before the `@` that OTP does not allow: anything but ASCII letters, digits, `_` and
    /// `-`.
    ///
    /// Beamline nodes accept such a name, but Erlang and Elixir nodes neither connect to it nor accept its connections.
    pub fn character_rejected_by_otp(&self) -> Option<char> {
        self.alive().chars().find(|character| !character.is_ascii_alphanumeric() && !matches!(character, '_' | '-'))
    }

    /// Returns true if this is what Erlang calls a long name: the host contains a dot, or a colon for IPv6.
    pub fn is_long(&self) -> bool {
        self.host().contains(['.', ':'])
    }
}

impl FromStr for NodeName {
    type Err = NameError;

    fn from_str(text: &str) -> Result<NodeName, NameError> {
        let atom = Atom::new(text).map_err(|error| NameError::Long { characters: error.characters })?;
        NodeName::from_atom(&atom)
    }
}

impl TryFrom<&str> for NodeName {
    type Error = NameError;

    fn try_from(text: &str) -> Result<NodeName, NameError> {
        text.parse()
    }
}

impl TryFrom<String> for NodeName {
    type Error = NameError;

    fn try_from(text: String) -> Result<NodeName, NameError> {
        text.parse()
    }
}

impl fmt::Display for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for NodeName {
    /// Formats the name like Elixir: `:"app_a@127.0.0.1"`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_atom(), f)
    }
}

impl From<NodeName> for Atom {
    fn from(name: NodeName) -> Atom {
        name.0
    }
}

impl From<NodeName> for Term {
    fn from(name: NodeName) -> Term {
        name.0.into()
    }
}

impl From<&NodeName> for Term {
    fn from(name: &NodeName) -> Term {
        name.to_atom().into()
    }
}

/// The secret that two nodes must share to connect. Its value cannot be read back or printed.
#[derive(Clone, PartialEq, Eq)]
pub struct Cookie(Box<[u8]>);

impl Cookie {
    /// Returns the secret bytes. Only the handshake digest and the key of authenticated gossip should use them.
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the length in bytes.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns true if the cookie is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the first six hex digits of the cookie's SHA-256. That is enough to compare cookies across machines, but
    /// too little to recover one.
    pub fn fingerprint(&self) -> String {
        Sha256::digest(&self.0)[..3].iter().map(|byte| format!("{byte:02x}")).collect()
    }

    /// Returns the cookie with `_` in place of every byte that is not an ASCII letter or digit. `libcluster_postgres` names
    /// its channel this way. The result is as secret as the cookie.
    pub fn to_identifier(&self) -> String {
        self.0.iter().map(|byte| if byte.is_ascii_alphanumeric() { char::from(*byte) } else { '_' }).collect()
    }

    /// Returns the cookie without surrounding whitespace, which is usually there by mistake. Returns `None` if there is
    /// nothing to trim or nothing would remain.
    pub fn trimmed(&self) -> Option<Cookie> {
        let trimmed = self.0.trim_ascii();
        (trimmed.len() < self.0.len() && !trimmed.is_empty()).then(|| Cookie(trimmed.into()))
    }

    /// Returns the cookie with a trailing newline, as a program that reads a cookie file verbatim would see it.
    pub fn with_newline(&self) -> Cookie {
        Cookie([&self.0, &b"\n"[..]].concat().into())
    }
}

impl From<&str> for Cookie {
    /// Creates a cookie. An Erlang cookie is an atom, compared as Latin-1 if possible and as UTF-8 otherwise.
    fn from(text: &str) -> Cookie {
        let latin1: Option<Vec<u8>> = text.chars().map(|character| u8::try_from(u32::from(character)).ok()).collect();
        Cookie(latin1.unwrap_or_else(|| text.as_bytes().to_vec()).into())
    }
}

impl From<String> for Cookie {
    fn from(text: String) -> Cookie {
        Cookie::from(text.as_str())
    }
}

impl From<&String> for Cookie {
    fn from(text: &String) -> Cookie {
        Cookie::from(text.as_str())
    }
}

impl fmt::Debug for Cookie {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cookie(..)")
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use beamline_term::serde::{from_term, to_term};
    use beamline_term::term;

    use super::*;

    #[test]
    fn splits_into_name_and_host() {
        let name: NodeName = "app_a@127.0.0.1".parse().unwrap();
        assert_eq!((name.alive(), name.host(), name.is_long()), ("app_a", "127.0.0.1", true));
        assert_eq!(format!("{name} {name:?}"), "app_a@127.0.0.1 :\"app_a@127.0.0.1\"");
    }

    #[test]
    fn errors_explain_why_a_name_is_invalid() {
        for (text, word) in [
            ("app", "exactly one"),
            ("a@b@c", "exactly one"),
            ("@h", "before"),
            ("a@", "after"),
            ("a b@c", "' '"),
            ("a@→", "'→'"),
        ] {
            let error = text.parse::<NodeName>().unwrap_err().to_string();
            assert!(error.contains(word), "{error}");
        }
        assert_matches!(format!("{}@h", "x".repeat(300)).parse::<NodeName>(), Err(NameError::Long { characters: 302 }));
    }

    #[test]
    fn serialises_as_an_atom() {
        let nodes = term!([:"a@h", :"b@h"]);
        let names: Vec<NodeName> = from_term(&nodes).unwrap();
        assert_eq!(names, ["a@h", "b@h"].map(|name| name.parse().unwrap()));
        assert_eq!(to_term(&names).unwrap(), nodes);
        assert_eq!(Term::from(names[0].clone()), term!(:"a@h"));
        let error = from_term::<Vec<NodeName>>(&term!([:"a@h", :app])).unwrap_err().to_string();
        assert!(error.starts_with("[1]: \"app\" is not a node name: it must contain exactly one '@'"), "{error}");
    }

    #[test]
    fn cookie_debug_output_is_redacted() {
        assert_eq!(format!("{:?}", Cookie::from("secret")), "Cookie(..)");
        assert_eq!(Cookie::from("secret").fingerprint(), "2bb80d");
    }

    #[test]
    fn trims_and_appends_cookie_whitespace() {
        let cookie = Cookie::from("secret");
        assert_eq!(cookie.trimmed(), None);
        assert_eq!(cookie.with_newline(), Cookie::from("secret\n"));
        assert_eq!(Cookie::from(" secret\r\n").trimmed(), Some(cookie));
        assert_eq!(Cookie::from(" \n").trimmed(), None);
    }
}
