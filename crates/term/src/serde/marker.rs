//! Marker newtype names, which term types and helpers use to request special handling from our format. Other formats
//! ignore the newtype and see the inner value.

/// The prefix of every marker name.
pub(super) const PREFIX: &str = "$beamline::";
/// Any term.
pub(super) const TERM: &str = "$beamline::Term";
/// A string that is written as an atom.
pub(super) const ATOM: &str = "$beamline::Atom";
/// Strings that can be read from any atom, including `nil` and `true`.
pub(super) const ANY_ATOM: &str = "$beamline::atoms";
/// A string that is written as a charlist.
pub(super) const CHARLIST: &str = "$beamline::charlist";
/// A value in which `None` is written as `undefined`.
pub(super) const UNDEFINED: &str = "$beamline::undefined";
/// A value in which the atom `null` stands for `None` and for JSON's null.
pub(super) const NULL: &str = "$beamline::null";
/// A struct, map or list of pairs that is written as a keyword list.
pub(super) const KEYWORD: &str = "$beamline::keyword";
/// A keyword list in which a bare atom is read as `true`.
pub(super) const PROPLIST: &str = "$beamline::proplist";
/// A value that is written in Elixir's own form. Only the probe for shapes acts on it.
pub(super) const NATIVE: &str = "$beamline::native";
/// A `CompactTime`, which only our own serializer gets.
pub(super) const TIME: &str = "$beamline::time";
/// A value whose skipped fields are written too, with this name as an atom. The generator of bindings looks for those.
pub const SKIPPED: &str = "$beamline::skipped";
/// A byte string that shares the input buffer.
pub(super) const BYTES: &str = "$beamline::bytes";

/// The name of the field that collects the entries that match no other field.
pub(super) const REST: &str = "$rest";
