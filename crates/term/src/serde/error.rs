//! The serde error type. Its path is only built when an error occurs.

use std::fmt::{self, Display, Write};

use serde::de::{self, Expected, Unexpected};
use serde::ser;

use crate::{Atom, DecodeError, Term, inspect};

/// The start of the message for a name that an enum lacks.
pub(super) const UNKNOWN_VARIANT: &str = "unknown variant";

/// How a mismatch describes the atom `null`.
pub(super) const FOUND_NULL: &str = "the atom :null";

const NULL_ADVICE: &str = "send nil or undefined for a missing value, or give the Rust field \
                           #[serde(with = \"beamline::term::serde::null\")]";

/// A shorter input is too likely to occur in a message by chance.
const MIN_SECRET_BYTES: usize = 4;

/// The error returned when a value cannot be serialized or deserialized.
///
/// It displays as `.users[3].name: expected a float, found the atom :x at byte 57`. The parts are available from
/// [`path`](Error::path), [`kind`](Error::kind) and [`at`](Error::at).
///
/// The message is always complete. For invalid input, it includes the message of the [`DecodeError`] that `source`
/// returns, so there is no need to print the source too. Beamline's `ErrorChain` prints it only once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error(Box<ErrorImpl>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct ErrorImpl {
    kind: ErrorKind,
    /// Stored innermost first, because segments are added as the error propagates.
    path: Vec<Segment>,
    at: Option<usize>,
}

/// The cause of an [`Error`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The input is not a valid term.
    Decode(DecodeError),
    /// The term has the wrong type, or its value is out of range.
    Mismatch {
        /// A description of the expected term.
        expected: String,
        /// A description of the actual term.
        found: String,
    },
    /// The term is an Elixir struct with the wrong module.
    WrongStruct {
        /// The module that the Rust type specifies.
        expected: Atom,
        /// The actual value of `__struct__`.
        found: Term,
    },
    /// A required field is missing.
    MissingField(&'static str),
    /// A custom message, such as one from a `Serialize` or `Deserialize` implementation.
    Message(String),
}

/// A step in the path from the outermost value to the location of an error.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Segment {
    /// A map key or struct field.
    Key(Term),
    /// A zero-based list index.
    Index(usize),
    /// A zero-based tuple index. The tag of an enum variant is not counted.
    Element(usize),
    /// An enum variant.
    Variant(String),
}

impl Error {
    pub(super) fn new(kind: ErrorKind) -> Error {
        super::buffer::note_error(&kind);
        Error(Box::new(ErrorImpl { kind, path: Vec::new(), at: None }))
    }

    /// Creates an error with a custom message, for example about the data that surrounds a value.
    pub fn message(text: impl Display) -> Error {
        Error::new(ErrorKind::Message(text.to_string()))
    }

    pub(super) fn mismatch(expected: impl Display, found: impl Display) -> Error {
        Error::new(ErrorKind::Mismatch { expected: expected.to_string(), found: found.to_string() })
    }

    /// Prepends a segment to the path.
    #[cold]
    pub(super) fn with_segment(mut self, segment: Segment) -> Error {
        self.0.path.push(segment);
        self
    }

    /// Sets the byte offset, unless a more precise one is already set.
    #[cold]
    pub(super) fn at_offset(mut self, at: usize) -> Error {
        self.0.at.get_or_insert(at);
        self
    }

    /// Returns the offset of the atom `null`, if that is what did not fit.
    pub(super) fn rejected_null(&self) -> Option<usize> {
        self.0.at.filter(|_| matches!(&self.0.kind, ErrorKind::Mismatch { found, .. } if found == FOUND_NULL))
    }

    /// Removes the input from the message of a type that has failed to parse it.
    #[cold]
    pub(super) fn without(mut self, input: &str) -> Error {
        if let ErrorKind::Message(message) = &mut self.0.kind
            && input.len() >= MIN_SECRET_BYTES
        {
            *message = message.replace(input, "..");
        }
        self
    }

    /// Adds the name to the message about an unknown variant.
    #[cold]
    pub(super) fn with_variant(mut self, name: &str) -> Error {
        if let ErrorKind::Message(message) = &mut self.0.kind
            && message.starts_with(UNKNOWN_VARIANT)
        {
            message.insert_str(UNKNOWN_VARIANT.len(), &format!(" `{name}`"));
        }
        self
    }

    /// Returns the cause of the error.
    pub fn kind(&self) -> &ErrorKind {
        &self.0.kind
    }

    /// Returns the path to the error, starting at the outermost value.
    pub fn path(&self) -> impl DoubleEndedIterator<Item = &Segment> + ExactSizeIterator {
        self.0.path.iter().rev()
    }

    /// Returns the byte offset of the offending term, counted as in [`DecodeError`]. Serialization errors have no
    /// offset.
    pub fn at(&self) -> Option<usize> {
        self.0.at
    }
}

impl Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for segment in self.path() {
            segment.fmt(f)?;
        }
        if !self.0.path.is_empty() {
            f.write_str(": ")?;
        }
        self.0.kind.fmt(f)?;
        match (&self.0.kind, self.0.at) {
            // A `DecodeError` already includes its offset.
            (ErrorKind::Decode(_), _) | (_, None) => {}
            (_, Some(at)) => write!(f, " at byte {at}")?,
        }
        match &self.0.kind {
            ErrorKind::Mismatch { found, .. } if found == FOUND_NULL => write!(f, "; {NULL_ADVICE}"),
            _ => Ok(()),
        }
    }
}

impl Display for ErrorKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ErrorKind::Decode(error) => error.fmt(f),
            ErrorKind::Mismatch { expected, found } => write!(f, "expected {expected}, found {found}"),
            ErrorKind::WrongStruct { expected, found } => {
                write!(f, "expected the struct {expected:?}, found the struct {}", super::describe::outline(found, 0))
            }
            ErrorKind::MissingField(field) => write!(f, "the field {field} is missing"),
            ErrorKind::Message(message) => f.write_str(message),
        }
    }
}

impl Segment {
    pub(super) fn field(name: &str) -> Segment {
        Segment::Key(Atom::new(name).map_or_else(|_| name.into(), Term::Atom))
    }
}

impl Display for Segment {
    /// Formats the segment in Rust-like syntax: `.name`, `["any key"]`, `[3]` or `.0`. A variant is `:name`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Segment::Key(Term::Atom(name)) if is_identifier(name.as_str()) => write!(f, ".{name}"),
            Segment::Key(key) => write!(f, "[{key}]"),
            Segment::Index(index) => write!(f, "[{index}]"),
            Segment::Element(index) => write!(f, ".{index}"),
            Segment::Variant(name) => {
                f.write_char(':')?;
                if is_identifier(name) { f.write_str(name) } else { inspect::write_binary(f, name.as_bytes()) }
            }
        }
    }
}

fn is_identifier(name: &str) -> bool {
    name.starts_with(|first: char| first.is_alphabetic() || first == '_')
        && name.chars().all(|character| character.is_alphanumeric() || character == '_')
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match &self.0.kind {
            ErrorKind::Decode(error) => Some(error),
            _ => None,
        }
    }
}

impl From<DecodeError> for Error {
    #[cold]
    fn from(error: DecodeError) -> Error {
        Error::new(ErrorKind::Decode(error))
    }
}

impl de::Error for Error {
    #[cold]
    fn custom<T: Display>(message: T) -> Error {
        Error::message(message)
    }

    #[cold]
    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> Error {
        Error::mismatch(expected, DisplayUnexpected(found))
    }

    #[cold]
    fn invalid_value(found: Unexpected<'_>, expected: &dyn Expected) -> Error {
        super::buffer::note_invalid_value(found, expected);
        Error::mismatch(expected, DisplayUnexpected(found))
    }

    #[cold]
    fn unknown_variant(_: &str, expected: &'static [&'static str]) -> Error {
        // This keeps serde's wording for the alternatives.
        Error::message(de::value::Error::unknown_variant("", expected).to_string().replacen(" ``", "", 1))
    }

    #[cold]
    fn missing_field(field: &'static str) -> Error {
        Error::new(ErrorKind::MissingField(field))
    }
}

impl ser::Error for Error {
    #[cold]
    fn custom<T: Display>(message: T) -> Error {
        Error::message(message)
    }
}

/// An adapter that describes serde's `Unexpected` in Erlang terminology.
struct DisplayUnexpected<'a>(Unexpected<'a>);

impl Display for DisplayUnexpected<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Unexpected::Bool(value) => write!(f, "the atom :{value}"),
            Unexpected::Signed(..0) => f.write_str("a negative integer"),
            Unexpected::Unsigned(_) | Unexpected::Signed(_) => f.write_str("an integer that does not fit"),
            Unexpected::Other(text) if text.starts_with("integer `") => f.write_str("an integer that does not fit"),
            Unexpected::Float(_) => f.write_str("a float"),
            Unexpected::Str(_) | Unexpected::Char(_) => f.write_str("a string that does not fit"),
            Unexpected::Bytes(_) => f.write_str("a binary that does not fit"),
            Unexpected::Unit | Unexpected::Option => f.write_str("the atom :nil"),
            Unexpected::NewtypeStruct => f.write_str("a term that serde cannot represent"),
            Unexpected::Seq => f.write_str("a list or tuple"),
            Unexpected::Map => f.write_str("a map"),
            Unexpected::UnitVariant => f.write_str("an atom"),
            Unexpected::NewtypeVariant | Unexpected::TupleVariant | Unexpected::StructVariant => {
                f.write_str("a tagged tuple")
            }
            other => other.fmt(f),
        }
    }
}
