//! The requests of the Erlang I/O protocol, for a node's `user` and for the group leaders of the tools.

use beamline_term::{Atom, Encoding, Term, atom};

/// One request to an I/O server.
#[derive(Debug, PartialEq)]
pub enum IoRequest {
    /// `put_chars` with the characters.
    Print(Encoding, Term),
    /// `put_chars` with a function that returns the characters.
    PrintResult(Encoding, IoFunction),
    /// `get_line`, `get_chars` or `get_until`, with the prompt.
    Read(Encoding, Term, ReadAmount),
    /// `get_geometry` for `columns`.
    Columns,
    /// `get_geometry` for `rows`.
    Rows,
    /// `getopts`.
    GetOptions,
    /// `setopts`.
    SetOptions(Vec<Term>),
    /// A request of the protocol that none of our devices can serve. Its reply is `{error, enotsup}`.
    Unsupported,
    /// Anything else. Its reply is `{error, request}`, after which a client falls back to an older request.
    Unknown(Term),
}

/// The amount of input to read.
#[derive(Debug, PartialEq)]
pub enum ReadAmount {
    /// One line, with its newline.
    Line,
    /// A number of characters.
    Characters(usize),
    /// Lines are passed to a function until it has enough, for example a complete term.
    Until(IoFunction),
}

/// A function that a request names.
#[derive(Debug, PartialEq)]
pub struct IoFunction {
    /// The function's module.
    pub module: Atom,
    /// The function's name.
    pub function: Atom,
    /// Its arguments.
    pub arguments: Vec<Term>,
}

impl IoFunction {
    /// Parses a module, a function and a list of arguments.
    pub fn parse(parts: &[Term]) -> Option<IoFunction> {
        let [Term::Atom(module), Term::Atom(function), Term::List(arguments)] = parts else { return None };
        Some(IoFunction { module: module.clone(), function: function.clone(), arguments: arguments.to_vec() })
    }
}

impl IoRequest {
    /// Parses the request of an `io_request` message, and flattens `{requests, List}`.
    ///
    /// The server runs the requests in order, until a reply [is an error](is_error), and sends the last reply.
    pub fn parse_all(request: &Term) -> Vec<IoRequest> {
        let mut all = Vec::new();
        // A peer chooses how deeply the lists are nested, so this does not recurse.
        let mut pending = vec![request.clone()];
        while let Some(request) = pending.pop() {
            match request.as_tuple() {
                Some([tag, Term::List(list)]) if tag.is_atom("requests") => {
                    pending.extend(list.to_vec().into_iter().rev());
                }
                _ => all.push(IoRequest::parse(&request).unwrap_or(IoRequest::Unknown(request))),
            }
        }
        all
    }

    fn parse(request: &Term) -> Option<IoRequest> {
        if request.is_atom("getopts") {
            return Some(IoRequest::GetOptions);
        }
        let [Term::Atom(tag), rest @ ..] = request.as_tuple()? else { return None };
        let (encoding, arguments) = match rest {
            [encoding, arguments @ ..] if encoding.is_atom("unicode") => (Encoding::Unicode, arguments),
            [encoding, arguments @ ..] if encoding.is_atom("latin1") => (Encoding::Latin1, arguments),
            // Legacy requests have no encoding.
            _ => (Encoding::Latin1, rest),
        };
        Some(match (tag.as_str(), arguments) {
            ("put_chars", [characters]) => IoRequest::Print(encoding, characters.clone()),
            ("put_chars", function) => IoRequest::PrintResult(encoding, IoFunction::parse(function)?),
            ("get_line", [prompt]) => IoRequest::Read(encoding, prompt.clone(), ReadAmount::Line),
            ("get_chars", [prompt, count]) => {
                let count = usize::try_from(count.as_u64()?).ok()?;
                IoRequest::Read(encoding, prompt.clone(), ReadAmount::Characters(count))
            }
            ("get_until", [prompt, function @ ..]) => {
                IoRequest::Read(encoding, prompt.clone(), ReadAmount::Until(IoFunction::parse(function)?))
            }
            ("get_geometry", [dimension]) if dimension.is_atom("columns") => IoRequest::Columns,
            ("get_geometry", [dimension]) if dimension.is_atom("rows") => IoRequest::Rows,
            ("get_geometry", [_]) | ("get_password", []) => IoRequest::Unsupported,
            ("setopts", [Term::List(options)]) => IoRequest::SetOptions(options.to_vec()),
            _ => return None,
        })
    }
}

/// The options of a device, which `getopts` returns and `setopts` changes.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct IoOptions {
    /// Whether input is returned as binaries instead of charlists.
    pub is_binary: bool,
    /// Only reported back, because our devices take text and not bytes.
    encoding: Encoding,
}

impl Default for IoOptions {
    fn default() -> IoOptions {
        IoOptions { is_binary: true, encoding: Encoding::Unicode }
    }
}

impl IoOptions {
    /// Returns the reply to `getopts`.
    pub fn get(&self) -> Term {
        let encoding = if self.encoding == Encoding::Latin1 { "latin1" } else { "unicode" };
        Term::list([Term::from((atom("binary"), self.is_binary)), (atom("encoding"), atom(encoding)).into()])
    }

    /// Applies all options or none, and returns the reply to `setopts`.
    ///
    /// `{echo, false}` is not supported, because no device of ours can hide what the user types.
    pub fn set(&mut self, options: &[Term]) -> Term {
        let mut changed = *self;
        // As in any property list, the first value of an option counts.
        for option in options.iter().rev() {
            let (name, value) = match (option, option.as_tuple()) {
                (Term::Atom(name), _) => (name.as_str(), "true"),
                (_, Some([Term::Atom(name), Term::Atom(value)])) => (name.as_str(), value.as_str()),
                _ => return error_reply("enotsup"),
            };
            match (name, value) {
                ("binary", "true") | ("list", "false") => changed.is_binary = true,
                ("binary", "false") | ("list", "true") => changed.is_binary = false,
                ("encoding", "unicode" | "utf8") | ("unicode", "true") => changed.encoding = Encoding::Unicode,
                ("encoding", "latin1") | ("latin1", "true") => changed.encoding = Encoding::Latin1,
                ("echo", "true") => {}
                _ => return error_reply("enotsup"),
            }
        }
        *self = changed;
        Term::atom("ok")
    }
}

/// Returns `{error, Reason}`.
pub fn error_reply(reason: &'static str) -> Term {
    (atom("error"), atom(reason)).into()
}

/// Returns whether a reply ends a list of requests.
pub fn is_error(reply: &Term) -> bool {
    reply.as_tuple().and_then(<[Term]>::first).is_some_and(|tag| tag.is_atom("error"))
}

#[cfg(test)]
mod tests {
    use beamline_term::term;

    use super::*;

    #[test]
    fn legacy_requests_default_to_latin1() {
        let line = |encoding| [IoRequest::Read(encoding, "who? ".into(), ReadAmount::Line)];
        assert_eq!(IoRequest::parse_all(&term!({:get_line, "who? "})), line(Encoding::Latin1));
        assert_eq!(IoRequest::parse_all(&term!({:get_line, :unicode, "who? "})), line(Encoding::Unicode));
        assert_eq!(IoRequest::parse_all(&term!({:get_line})), [IoRequest::Unknown(term!({:get_line}))]);
    }

    #[test]
    fn nested_lists_keep_their_order() {
        let nested = term!({:requests, [{:requests, [:getopts, {:get_geometry, :rows}]}, {:get_geometry, :columns}]});
        assert_eq!(IoRequest::parse_all(&nested), [IoRequest::GetOptions, IoRequest::Rows, IoRequest::Columns]);
    }
}
