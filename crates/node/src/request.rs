//! The `gen_server` request format, which Erlang and Elixir processes use for calls.

use beamline_term::{Pid, Term};

/// A `GenServer.call` request that was received as a plain message.
#[derive(Debug, Clone, PartialEq)]
pub struct Request {
    /// The calling process.
    pub from: Pid,
    /// The tag that the reply must include.
    pub(crate) tag: Term,
    /// The contents of the request.
    pub body: Term,
}

impl Request {
    /// Parses a `{'$gen_call', {From, Tag}, Body}` message.
    ///
    /// # Errors
    /// Returns the message unchanged if it is not a call.
    pub fn from_term(message: Term) -> Result<Request, Term> {
        Request::parse_tagged("$gen_call", &message).ok_or(message)
    }

    /// Parses a `{Marker, {From, Tag}, Body}` message.
    pub(crate) fn parse_tagged(expected: &str, message: &Term) -> Option<Request> {
        if let Some([marker, from, body]) = message.as_tuple()
            && marker.is_atom(expected)
            && let Some([Term::Pid(from), tag]) = from.as_tuple()
        {
            return Some(Request { from: from.clone(), tag: tag.clone(), body: body.clone() });
        }
        None
    }
}

/// Returns the body of a `{'$gen_cast', Body}` message.
pub(crate) fn cast_body(message: &Term) -> Option<&Term> {
    match message.as_tuple() {
        Some([marker, body]) if marker.is_atom("$gen_cast") => Some(body),
        _ => None,
    }
}
