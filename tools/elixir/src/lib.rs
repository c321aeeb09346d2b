//! A parser, evaluator, completer and formatter for Elixir expressions, for use in shells and notebooks.
//!
//! The parser follows Elixir's own (`elixir_tokenizer` and `elixir_parser`), and errors are worded like those in IEx.
//! The evaluator supports what you typically type to inspect a system: literals, operators, patterns, `case`, `fn`,
//! `|>`, `for`, and about 300 functions from `Kernel`, `Enum`, `String`, `Map` and other modules. Constructs such as
//! `defmodule`, `quote` and `receive` parse but cannot be evaluated. See this crate's `shell-language.md` for the full list.
//!
//! This crate does no I/O and uses no clocks or threads. Expressions run in the calling process. Calls to functions
//! that are not built in are passed to the host, which can forward them to another node.
//!
//! # Running expressions
//!
//! A [`Session`] holds the variable bindings. [`Session::run`] evaluates an expression using a [`Host`]:
//!
//! ```
//! use beamline_elixir::{Call, Exception, Host, Session};
//! use beamline::term::{Term, atom, term};
//!
//! struct Console {
//!     written: String,
//! }
//!
//! impl Host for Console {
//!     // Receives every call that is not built in, such as `Node.list()`, `AppB.hello("you")`, `self()` and `node()`.
//!     async fn call(&mut self, call: Call) -> Result<Term, Exception> {
//!         match (call.module.as_ref().map(|module| module.as_str()), call.function.as_str()) {
//!             (Some("erlang"), "node") => Ok(atom("app_a@127.0.0.1").into()),
//!             (Some("Elixir.Node"), "list") => Ok(term!([:"app_b@127.0.0.1"])), // a real host would use erpc
//!             _ => Err(call.undefined()),
//!         }
//!     }
//!
//!     fn output(&mut self, text: &[u8]) {
//!         self.written.push_str(&String::from_utf8_lossy(text));
//!     }
//! }
//!
//! # fn block_on<T>(future: impl Future<Output = T>) -> T {
//! #     let mut future = std::pin::pin!(future);
//! #     let mut context = std::task::Context::from_waker(std::task::Waker::noop());
//! #     loop {
//! #         if let std::task::Poll::Ready(value) = future.as_mut().poll(&mut context) {
//! #             return value;
//! #         }
//! #     }
//! # }
//! # block_on(async {
//! let (mut session, mut console) = (Session::new(), Console { written: String::new() });
//! session.run("nodes = [node() | Node.list()]", &mut console).await?;
//! let value = session.run("for name <- nodes, do: IO.puts(name)", &mut console).await?;
//! assert_eq!(console.written, "app_a@127.0.0.1\napp_b@127.0.0.1\n");
//! assert_eq!(value.to_string(), "[:ok, :ok]");
//!
//! let error = session.run("1 + :a", &mut console).await.unwrap_err();
//! assert_eq!(error.to_string(), "** (ArithmeticError) bad argument in arithmetic expression: 1 + :a");
//! let error = session.run("missing.()", &mut console).await.unwrap_err();
//! assert_eq!(error.to_string(), "** (CompileError) undefined variable \"missing\"");
//! # Ok::<(), beamline_elixir::EvalError>(())
//! # }).unwrap();
//! ```
//!
//! A synchronous host can instead handle the [`Event`]s of an [`Evaluation`] at its own pace:
//!
//! ```
//! use beamline_elixir::{Event, Session};
//! let mut session = Session::new();
//! let mut evaluation = session.start("Enum.map(1..3, & &1 * 2) |> Enum.sum()")?;
//! let value = loop {
//!     match evaluation.resume() {
//!         Event::Call(call) => evaluation.answer(Err(call.undefined())),
//!         Event::Done(result) => break result?,
//!         _ => {}
//!     }
//! };
//! assert_eq!(value.to_term().unwrap().as_i64(), Some(12));
//! # Ok::<(), beamline_elixir::EvalError>(())
//! ```
//!
//! To cancel an evaluation, drop it or the future returned by [`Session::run`]. Bindings only change when an expression
//! succeeds.
//!
//! # Incomplete and invalid input
//!
//! [`parse()`] distinguishes incomplete input, for which a shell should prompt for another line, from invalid input,
//! which miette can display with the location marked:
//!
//! ```
//! use beamline_elixir::parse;
//! assert!(parse("Enum.map(nodes, fn name ->").unwrap_err().is_incomplete());
//! let source = "Enum.map(nodes, fn name ->)";
//! let error = parse(source).unwrap_err();
//! assert_eq!((error.is_incomplete(), error.position(source)), (false, (1, 27)));
//! ```
//!
//! # Editor support
//!
//! [`highlight()`] classifies source code for syntax highlighting, and [`complete`] suggests completions at the cursor.
//! Both accept unfinished input. [`format()`] turns a parsed expression back into source code.
//!
//! # Differences from Elixir
//!
//! - Maps are always iterated in key order. The BEAM only does that for maps of up to 32 keys and, since OTP 26, not
//!   for atom keys.
//! - Where Elixir releases differ, the evaluator follows 1.14. `tools/elixir/tests/expressions/newer.txt` lists the
//!   known cases.
//! - Every atom exists, so `String.to_existing_atom/1` behaves like `String.to_atom/1`.
//! - `0.0` and `-0.0` are equal, as they were before OTP 27.
//!
//! # Resource limits
//!
//! [`Limits`] bound the length and nesting of the source, the number of evaluation steps, and the size and nesting of
//! values. No input can make this crate panic, recurse beyond those limits or run forever.
//!
//! An expression that exceeds a limit fails with an error that names it. That is a `SyntaxError` for the length and
//! nesting of the source, and otherwise a `SystemLimitError`.

// The only mutable state inside a value is its reference and memory counters.
#![allow(clippy::mutable_key_type, reason = "the counters inside values do not affect their ordering")]

mod ast;
mod bits;
mod code;
mod compile;
pub mod complete;
mod error;
mod eval;
mod exception;
mod format;
mod highlight;
mod lexer;
mod library;
mod limits;
mod parser;
mod pattern;
mod token;
mod value;

pub use ast::{Callee, Clause, Expr, Kind, Part, Sigil};
pub use error::{SyntaxDiagnostic, SyntaxError};
pub use eval::{Call, EvalError, Evaluation, Event, Host, InterceptFilter, InterceptedCall, Session};
pub use exception::Exception;
pub use format::source as format;
pub use highlight::{Highlight, highlight};
pub use lexer::first_operator;
pub use library::{Documentation, documentation, functions};
pub use limits::Limits;
pub use parser::{parse, parse_with};
pub use token::Span;
pub use value::{LocalFunction, Value};
