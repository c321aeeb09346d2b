//! Formatting and parsing of pids, ports and references.
//!
//! `Debug` and a formatted [`Term`](crate::Term) use the BEAM's syntax, with the node name in place of the BEAM's
//! internal node number: `#PID<app_a@127.0.0.1.100.0>`. This omits the creation. `Display` adds it after the node name,
//! as in `#PID<app_a@127.0.0.1/1700000001.100.0>`, and `FromStr` parses that complete form.

use std::fmt::{self, Formatter, Write};
use std::str::FromStr;

use super::{Creation, Origin, Pid, Port, Reference};
use crate::Atom;

/// The error returned when a pid, port or reference cannot be parsed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum IdentifierError {
    /// The syntax is invalid.
    #[error("cannot parse `{text}` as {what}: expected {form}")]
    Form {
        /// The input.
        text: String,
        /// The expected kind of identifier.
        what: &'static str,
        /// The expected syntax.
        form: &'static str,
    },
    /// A number is out of range.
    #[error("cannot parse `{text}` as {what}: {number} is too large (the limit is 32 bits, or 64 for a port)")]
    Number {
        /// The input.
        text: String,
        /// The expected kind of identifier.
        what: &'static str,
        /// The number that is too large.
        number: String,
    },
    /// The creation is missing, so the identifier could belong to any incarnation of its node.
    #[error("cannot parse `{text}`: the node's creation is missing; write {form}, or use parse_local")]
    NoCreation {
        /// The input.
        text: String,
        /// The syntax that includes a creation.
        form: &'static str,
    },
    /// The first number is not 0, so it is an internal number for a remote node. Only the BEAM that printed it can
    /// resolve it.
    #[error("cannot parse `{text}`: it does not belong to {node}, and only the BEAM that printed it knows its node")]
    OtherNode {
        /// The input.
        text: String,
        /// The node that the identifier was expected to belong to.
        node: Atom,
    },
}

/// A node name with control characters and backslashes escaped as `\u{..}`.
///
/// A peer can use any atom as a node name, and must not be able to inject log lines or terminal escape sequences.
pub(crate) struct EscapedNodeName<'a>(pub(crate) &'a Atom);

impl fmt::Display for EscapedNodeName<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.0.as_str().chars().try_for_each(|character| {
            if character.is_control() || character == '\\' {
                write!(f, "{}", character.escape_unicode())
            } else {
                f.write_char(character)
            }
        })
    }
}

impl EscapedNodeName<'_> {
    /// Parses an escaped node name.
    fn parse(mut text: &str) -> Option<Atom> {
        let mut name = String::with_capacity(text.len());
        while let Some((plain, rest)) = text.split_once('\\') {
            let (code, rest) = rest.strip_prefix("u{")?.split_once('}')?;
            name.push_str(plain);
            name.push(char::from_u32(u32::from_str_radix(code, 16).ok()?)?);
            text = rest;
        }
        name.push_str(text);
        Atom::new(&name).ok()
    }
}

/// The syntax of one kind of identifier.
struct Syntax {
    description: &'static str,
    /// The accepted prefixes before `<`, starting with Elixir's. An empty string makes the prefix optional.
    prefixes: &'static [&'static str],
    form: &'static str,
}

const PID: Syntax =
    Syntax { description: "a pid", prefixes: &["#PID", ""], form: "#PID<node@host/creation.id.serial>" };
const PORT: Syntax = Syntax { description: "a port", prefixes: &["#Port"], form: "#Port<node@host/creation.id>" };
const REFERENCE: Syntax = Syntax {
    description: "a reference",
    prefixes: &["#Reference", "#Ref"],
    form: "#Reference<node@host/creation.c.b.a> with at most 5 numbers",
};

impl Syntax {
    fn error(&self, text: &str) -> IdentifierError {
        IdentifierError::Form { text: text.to_owned(), what: self.description, form: self.form }
    }

    /// Parses the origin and the numbers after it. If the text has no creation, the origin is `local`.
    fn parse(&self, text: &str, local: Option<&Origin>) -> Result<(Origin, Vec<u64>), IdentifierError> {
        let inner = self
            .prefixes
            .iter()
            .find_map(|prefix| text.trim().strip_prefix(prefix)?.strip_prefix('<')?.strip_suffix('>'))
            .ok_or_else(|| self.error(text))?;
        // A node name can contain dots, digits and slashes, but only numbers follow the last slash.
        if let Some((node, numbers)) = inner.rsplit_once('/') {
            let node = EscapedNodeName::parse(node).ok_or_else(|| self.error(text))?;
            let mut numbers = self.numbers(text, numbers)?;
            let creation = u32::try_from(numbers.remove(0)).map_err(|_| self.error(text))?;
            return Ok((Origin::new(node, Creation::new(creation)), numbers));
        }
        let Some(local) = local else {
            return Err(IdentifierError::NoCreation { text: text.to_owned(), form: self.form });
        };
        let node = EscapedNodeName(local.node()).to_string();
        // Try the name first, because it can also start with 0.
        let numbers = inner.strip_prefix(&node).or_else(|| inner.strip_prefix("0"));
        if numbers == Some("") {
            return Ok((local.clone(), Vec::new()));
        }
        match numbers.and_then(|numbers| numbers.strip_prefix('.')) {
            Some(numbers) => Ok((local.clone(), self.numbers(text, numbers)?)),
            None if inner.contains('.') => {
                Err(IdentifierError::OtherNode { text: text.to_owned(), node: local.node().clone() })
            }
            None => Err(self.error(text)),
        }
    }

    /// Parses one or more dot-separated numbers.
    fn numbers(&self, text: &str, numbers: &str) -> Result<Vec<u64>, IdentifierError> {
        let number = |digits: &str| {
            if digits.is_empty() || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
                return Err(self.error(text));
            }
            digits.parse().map_err(|_| self.too_large(text, digits))
        };
        numbers.split('.').map(number).collect()
    }

    fn word(&self, text: &str, number: u64) -> Result<u32, IdentifierError> {
        u32::try_from(number).map_err(|_| self.too_large(text, &number.to_string()))
    }

    fn too_large(&self, text: &str, number: &str) -> IdentifierError {
        IdentifierError::Number { text: text.to_owned(), what: self.description, number: number.to_owned() }
    }
}

impl Pid {
    /// Parses a pid as Elixir, Erlang or Rust prints it on its own node, `origin`.
    ///
    /// Accepts `#PID<0.100.0>`, `<0.100.0>`, `#PID<app_a@127.0.0.1.100.0>` and everything that [`FromStr`] accepts.
    ///
    /// ```
    /// use beamline::term::{Creation, Origin, Pid, atom};
    /// let node = Origin::new(atom("app_a@127.0.0.1"), Creation::new(5));
    /// assert_eq!(Pid::parse_local("#PID<0.100.0>", &node)?, Pid::at(&node, 100, 0));
    /// # Ok::<(), beamline::term::IdentifierError>(())
    /// ```
    ///
    /// # Errors
    /// Fails if the text is not a pid, or the pid belongs to another node.
    pub fn parse_local(text: &str, origin: &Origin) -> Result<Pid, IdentifierError> {
        Pid::parse(text, Some(origin))
    }

    fn parse(text: &str, local: Option<&Origin>) -> Result<Pid, IdentifierError> {
        match PID.parse(text, local)? {
            (origin, numbers) if numbers.len() == 2 => {
                Ok(Pid::at(&origin, PID.word(text, numbers[0])?, PID.word(text, numbers[1])?))
            }
            _ => Err(PID.error(text)),
        }
    }
}

impl Port {
    /// Parses a port as it is printed on its own node, `origin`.
    ///
    /// Accepts `#Port<0.5>` and everything that [`FromStr`] accepts.
    ///
    /// # Errors
    /// Fails if the text is not a port, or the port belongs to another node.
    pub fn parse_local(text: &str, origin: &Origin) -> Result<Port, IdentifierError> {
        Port::parse(text, Some(origin))
    }

    fn parse(text: &str, local: Option<&Origin>) -> Result<Port, IdentifierError> {
        match PORT.parse(text, local)? {
            (origin, numbers) if numbers.len() == 1 => Ok(Port::at(&origin, numbers[0])),
            _ => Err(PORT.error(text)),
        }
    }
}

impl Reference {
    /// Parses a reference as it is printed on its own node, `origin`.
    ///
    /// Accepts `#Reference<0.3.2.1>`, `#Ref<0.3.2.1>` and everything that [`FromStr`] accepts.
    ///
    /// # Errors
    /// Fails if the text is not a reference, or the reference belongs to another node.
    pub fn parse_local(text: &str, origin: &Origin) -> Result<Reference, IdentifierError> {
        Reference::parse(text, Some(origin))
    }

    fn parse(text: &str, local: Option<&Origin>) -> Result<Reference, IdentifierError> {
        let (origin, numbers) = REFERENCE.parse(text, local)?;
        // The words are printed in reverse order.
        let words: Vec<u32> =
            numbers.iter().rev().map(|number| REFERENCE.word(text, *number)).collect::<Result<_, _>>()?;
        Reference::at(&origin, &words).map_err(|_| REFERENCE.error(text))
    }

    fn write(&self, f: &mut Formatter<'_>, origin: impl fmt::Display) -> fmt::Result {
        write!(f, "#Reference<{origin}")?;
        for word in self.words().iter().rev() {
            write!(f, ".{word}")?;
        }
        f.write_str(">")
    }
}

impl FromStr for Pid {
    type Err = IdentifierError;

    fn from_str(text: &str) -> Result<Pid, IdentifierError> {
        Pid::parse(text, None)
    }
}

impl FromStr for Port {
    type Err = IdentifierError;

    fn from_str(text: &str) -> Result<Port, IdentifierError> {
        Port::parse(text, None)
    }
}

impl FromStr for Reference {
    type Err = IdentifierError;

    fn from_str(text: &str) -> Result<Reference, IdentifierError> {
        Reference::parse(text, None)
    }
}

impl fmt::Display for Origin {
    /// Writes `node/creation`.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", EscapedNodeName(self.node()), self.creation())
    }
}

impl fmt::Debug for Origin {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for Pid {
    /// Writes the complete, parseable form: `#PID<node/creation.id.serial>`.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "#PID<{}.{}.{}>", self.origin(), self.id(), self.serial())
    }
}

impl fmt::Debug for Pid {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "#PID<{}.{}.{}>", EscapedNodeName(self.node()), self.id(), self.serial())
    }
}

impl fmt::Display for Port {
    /// Writes the complete, parseable form: `#Port<node/creation.id>`.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "#Port<{}.{}>", self.origin(), self.id())
    }
}

impl fmt::Debug for Port {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "#Port<{}.{}>", EscapedNodeName(self.origin().node()), self.id())
    }
}

impl fmt::Display for Reference {
    /// Writes the complete, parseable form: `#Reference<node/creation.c.b.a>`.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.write(f, self.origin())
    }
}

impl fmt::Debug for Reference {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.write(f, EscapedNodeName(self.node()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::atom;

    fn origin() -> Origin {
        Origin::new(atom("app_a@127.0.0.1"), Creation::new(5))
    }

    #[test]
    fn formatted_identifiers_parse_back() {
        let pid = Pid::at(&origin(), 100, 2);
        assert_eq!(pid.to_string(), "#PID<app_a@127.0.0.1/5.100.2>");
        assert_eq!(pid.to_string().parse(), Ok(pid.clone()));
        for text in ["#PID<0.100.2>", "<0.100.2>", "<app_a@127.0.0.1.100.2>", " <app_a@127.0.0.1/5.100.2>\n"] {
            assert_eq!(Pid::parse_local(text, &origin()), Ok(pid.clone()), "{text}");
        }
        assert_eq!(Pid::parse_local(&format!("{pid:?}"), &origin()), Ok(pid));
        let zero = Pid::new(atom("0a@h"), 1, 0, Creation::new(5));
        assert_eq!(Pid::parse_local("#PID<0a@h.1.0>", zero.origin()), Ok(zero.clone()));
        assert_eq!(Pid::parse_local("#PID<0.1.0>", zero.origin()), Ok(zero));
        let port = Port::at(&origin(), u64::MAX);
        assert_eq!(port.to_string().parse(), Ok(port.clone()));
        assert_eq!(Port::parse_local("#Port<0.5>", &origin()), Ok(Port::at(&origin(), 5)));
        let reference = Reference::at(&origin(), &[1, 2, 3]).expect("three words");
        assert_eq!(reference.to_string(), "#Reference<app_a@127.0.0.1/5.3.2.1>");
        assert_eq!(reference.to_string().parse(), Ok(reference.clone()));
        assert_eq!(Reference::parse_local("#Ref<0.3.2.1>", &origin()), Ok(reference));
        let empty = Reference::at(&origin(), &[]).expect("no words");
        assert_eq!(empty.to_string().parse(), Ok(empty.clone()));
        assert_eq!(Reference::parse_local("#Ref<0>", &origin()), Ok(empty));
    }

    #[test]
    fn node_names_are_escaped() {
        let pid = Pid::new(atom("a/5.b\n\u{1b}[2J\\@c"), 1, 2, Creation::new(3));
        assert_eq!(pid.to_string(), "#PID<a/5.b\\u{a}\\u{1b}[2J\\u{5c}@c/3.1.2>");
        assert_eq!(pid.to_string().parse(), Ok(pid.clone()));
        assert_eq!(Pid::parse_local(&format!("{pid:?}").replace("a/5", "a"), pid.origin()).ok(), None);
    }

    #[test]
    fn parse_errors_describe_the_problem() {
        let error = |text: &str| text.parse::<Pid>().expect_err(text).to_string();
        let form = "cannot parse `0.1.0` as a pid: expected #PID<node@host/creation.id.serial>";
        assert_eq!(error("0.1.0"), form);
        assert!(error("<0.1.0>").contains("use parse_local"));
        assert!(error("<a@b/1.2>").contains("expected #PID<"));
        assert!(error("<a@b/1.2.-3>").contains("expected #PID<"));
        assert!(error("<a@b/1.2.4294967296>").contains("4294967296 is too large"));
        assert!(error("<a@b/1.2.99999999999999999999>").contains("too large"));
        let other = Pid::parse_local("<9239.99.1>", &origin()).expect_err("the pid belongs to another node");
        assert_eq!(other, IdentifierError::OtherNode { text: "<9239.99.1>".into(), node: atom("app_a@127.0.0.1") });
        assert!(Reference::parse_local("#Ref<0.1.2.3.4.5.6>", &origin()).is_err());
        assert!("#Reference<a@b/1.1.2.3.4.5.6>".parse::<Reference>().is_err());
        assert!("#PID<0>".parse::<Pid>().is_err() && Pid::parse_local("#PID<0>", &origin()).is_err());
    }
}
