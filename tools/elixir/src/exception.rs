//! Exceptions raised during evaluation, worded like Elixir's.

use std::fmt;

use beamline_term::inspect::Elixir;
use beamline_term::{Inspect, Term};

use crate::token::Span;
use crate::value::Value;

/// An error from compiling or evaluating an expression.
///
/// It displays as it would in IEx: `** (ArithmeticError) bad argument in ..`.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Exception {
    /// A raised exception.
    Error {
        /// The exception's module without the `Elixir.` prefix, such as `ArithmeticError`.
        name: String,
        /// The message, such as `bad argument in arithmetic expression: 1 + :a`.
        message: String,
    },
    /// An error found before evaluation, such as an unknown name or an unsupported construct.
    Compile {
        /// A description of the problem.
        message: String,
        /// A hint about what to use instead. Empty if no hint applies.
        help: String,
        /// The location of the error.
        span: Span,
    },
    /// `throw(value)`
    Throw(Term),
    /// `exit(reason)`, or the exit reason of a called process.
    Exit(Term),
    /// The evaluation exceeded one of the [`Limits`](crate::Limits).
    Limit {
        /// The quantity that exceeded its limit.
        what: &'static str,
        /// The maximum allowed.
        limit: u64,
    },
}

impl Exception {
    /// Creates an exception from its module name (without the `Elixir.` prefix) and message.
    pub fn error(name: impl Into<String>, message: impl Into<String>) -> Exception {
        Exception::Error { name: name.into(), message: message.into() }
    }

    /// Creates an `UndefinedFunctionError` that suggests similar functions.
    ///
    /// `module` is the module's atom, such as `Elixir.Enum` or `lists`. If the module exists, `exports` lists the names
    /// and arities of its functions. Built-in functions are added automatically.
    pub fn undefined(module: &str, function: &str, arity: usize, exports: &[(String, usize)]) -> Exception {
        let shown = Term::from(beamline_term::Atom::new(module).unwrap_or(beamline_term::atom("nil"))).to_string();
        let mut all: Vec<(&str, usize)> = crate::library::exports(module).collect();
        all.extend(exports.iter().map(|(name, arity)| (name.as_str(), *arity)));
        let mut message = format!("function {shown}.{}/{arity} is undefined", function_name(function));
        if all.is_empty() {
            message.push_str(&format!(" (module {shown} is not available)"));
        } else {
            message.push_str(" or private");
            let suggestions = similar_functions(function, &all);
            if !suggestions.is_empty() {
                message.push_str(". Did you mean:\n\n");
                suggestions.iter().for_each(|(name, arity)| {
                    message.push_str(&format!("    * {}/{arity}\n", function_name(name)));
                });
            }
        }
        Exception::error("UndefinedFunctionError", message)
    }

    /// Creates the error for passing a closure to a standard library function that is not built in.
    ///
    /// Such a call cannot be forwarded, even to a node that has the function. Returns `None` for modules that are not
    /// recognised as part of the standard library.
    pub(crate) fn unsupported(module: &str, function: &str, arity: usize) -> Option<Exception> {
        let alias = module.strip_prefix("Elixir.")?;
        let built_in: Vec<(&str, usize)> = crate::library::exports(module).collect();
        if built_in.is_empty() && !["Agent", "Stream", "Task"].contains(&alias) {
            return None;
        }
        let mut suggestions: Vec<String> = similar_functions(function, &built_in)
            .into_iter()
            .map(|(name, arity)| format!("{alias}.{name}/{arity}"))
            .collect();
        if crate::library::find("Elixir.Enum", function, arity).is_some() {
            suggestions.insert(0, format!("Enum.{function}/{arity}"));
        }
        let suggestions =
            if suggestions.is_empty() { String::new() } else { format!("; did you mean {}?", suggestions.join(", ")) };
        let message = format!("{alias}.{}/{arity} is not supported{suggestions}", function_name(function));
        Some(Exception::error("UndefinedFunctionError", message))
    }

    pub(crate) fn argument(message: impl Into<String>) -> Exception {
        Exception::error("ArgumentError", message)
    }

    /// Creates the `ArgumentError` that Erlang BIFs raise for the argument at the 1-based `position`.
    pub(crate) fn bad_argument(position: usize, what: &str) -> Exception {
        let ordinal = match position {
            1 => "1st",
            2 => "2nd",
            3 => "3rd",
            _ => "4th",
        };
        Exception::argument(format!("errors were found at the given arguments:\n\n  * {ordinal} argument: {what}\n"))
    }

    pub(crate) fn compile(span: Span, message: impl Into<String>, help: impl Into<String>) -> Exception {
        Exception::Compile { message: message.into(), help: help.into(), span }
    }

    /// Creates a `FunctionClauseError`.
    pub(crate) fn clause_error(function: &str, arguments: &[Value], elixir: Elixir) -> Exception {
        let function = format!("{function}/{}", arguments.len());
        let mut message = format!("no function clause matching in {function}");
        if !arguments.is_empty() {
            message.push_str(&format!("\n\nThe following arguments were given to {function}:\n"));
        }
        for (index, argument) in arguments.iter().enumerate() {
            message.push_str(&format!("\n    # {}\n    {}\n", index + 1, show(argument, elixir)));
        }
        Exception::error("FunctionClauseError", message)
    }

    /// Formats the exception like IEx in the given Elixir release.
    pub fn banner(&self, elixir: Elixir) -> String {
        match self {
            Exception::Error { name, message } => format!("** ({name}) {message}"),
            Exception::Compile { message, .. } => format!("** (CompileError) {message}"),
            Exception::Throw(value) => format!("** (throw) {}", Inspect::new(value).like(elixir)),
            Exception::Exit(reason) => format!("** (exit) {}", format_exit(reason, elixir)),
            Exception::Limit { what, limit } => format!("** (SystemLimitError) {what} exceeded the limit of {limit}"),
        }
    }
}

impl fmt::Display for Exception {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.banner(Elixir::default()))
    }
}

impl std::error::Error for Exception {}

/// Returns up to five sorted suggestions: other arities of the same name if there are any, otherwise similar names.
fn similar_functions<'n>(function: &str, exports: &[(&'n str, usize)]) -> Vec<(&'n str, usize)> {
    // The threshold that Elixir uses.
    const MIN_SIMILARITY: f64 = 0.77;
    let mut suggestions: Vec<(f64, (&str, usize))> = if exports.iter().any(|(name, _)| *name == function) {
        exports.iter().filter(|(name, _)| *name == function).map(|entry| (1.0, *entry)).collect()
    } else {
        exports
            .iter()
            .map(|entry| (strsim::jaro(function, entry.0), *entry))
            .filter(|(similarity, _)| *similarity >= MIN_SIMILARITY)
            .collect()
    };
    suggestions.sort_by(|one, other| other.0.total_cmp(&one.0).then(one.1.cmp(&other.1)));
    suggestions.dedup();
    let mut names: Vec<(&str, usize)> = suggestions.into_iter().take(5).map(|(_, entry)| entry).collect();
    names.sort_unstable();
    names
}

/// Formats an exit reason like `Exception.format_exit/1`.
fn format_exit(reason: &Term, elixir: Elixir) -> String {
    let shown = |term: &Term| Inspect::new(term).like(elixir).to_string();
    if let Term::Atom(word) = reason {
        let text = match word.as_str() {
            "normal" | "shutdown" | "killed" => word.as_str(),
            "timeout" => "time out",
            "noconnection" => "no connection",
            "calling_self" => "process attempted to call itself",
            "noproc" => {
                "no process: the process is not alive or there's no process currently associated with the given name, \
                 possibly because its application isn't started"
            }
            _ => return shown(reason),
        };
        return text.to_owned();
    }
    match reason.as_tuple() {
        Some([word, rest]) if word.is_atom("shutdown") => format!("shutdown: {}", shown(rest)),
        Some([word, rest]) if word.is_atom("bad_return_value") => format!("bad return value: {}", shown(rest)),
        Some([inner, call]) => match call.as_tuple() {
            Some([module @ Term::Atom(_), Term::Atom(function), Term::List(arguments)]) => {
                let arguments: Vec<String> = arguments.iter().map(|argument| shown(&argument)).collect();
                let call = format!("{}.{}({})", shown(module), function_name(function.as_str()), arguments.join(", "));
                let inner = match inner {
                    Term::Atom(_) => format_exit(inner, elixir),
                    other => shown(other),
                };
                format!("exited in: {call}\n    ** (EXIT) {inner}")
            }
            _ => shown(reason),
        },
        _ => shown(reason),
    }
}

/// Formats a function name for use after a dot, quoting it unless it is an identifier or operator.
pub(crate) fn function_name(name: &str) -> String {
    let body = name.strip_suffix(['?', '!']).unwrap_or(name);
    let plain = !body.is_empty()
        && !body.starts_with(|first: char| first.is_ascii_digit() || first.is_uppercase())
        && body.chars().all(|next| next == '_' || next.is_alphanumeric());
    let operator = !name.is_empty() && name.chars().all(|next| "+-*/<>=!&|^~.".contains(next));
    if plain || operator { name.to_owned() } else { crate::format::quoted(name) }
}

/// Inspects a value for use in an error message.
pub(crate) fn show(value: &Value, elixir: Elixir) -> String {
    Inspect::new(&value.to_printable_term()).like(elixir).to_string()
}
