//! Exporting async closures with typed arguments.

use std::borrow::Cow;
use std::future::Future;
use std::sync::Arc;

use ::serde::Serialize;
use ::serde::de::DeserializeOwned;
use beamline_term::codec::{Decoder, encode, tag};
use beamline_term::{atom, serde};
use bytes::Bytes;

use super::{CallFuture, Raise};
use crate::process::Mfa;

/// An async closure that can be exported. It takes up to eight deserializable arguments and returns `Result<T, Raise>`,
/// where `T` is serializable.
pub trait Function<Arguments>: Send + Sync + 'static {
    /// The number of arguments.
    const ARITY: usize;

    #[doc(hidden)]
    fn call(self: Arc<Self>, module: &'static str, function: &'static str, arguments: Bytes) -> CallFuture;
}

/// Rewrites a byte list (`[5]` arrives as the string "\x05") as a list of integers. Other lists are returned unchanged.
fn plain_list(arguments: &Bytes) -> Cow<'_, Bytes> {
    if arguments.first() != Some(&tag::STRING) {
        return Cow::Borrowed(arguments);
    }
    let bytes = arguments.get(3..).unwrap_or_default();
    let mut out = Vec::with_capacity(bytes.len() * 2 + 6);
    encode::list_header(&mut out, bytes.len());
    bytes.iter().for_each(|byte| encode::integer(&mut out, i64::from(*byte)));
    encode::nil(&mut out);
    Cow::Owned(Bytes::from(out))
}

/// Returns the error for an argument that cannot be deserialized. If the arguments cannot be decoded as terms, this
/// also logs why: `function_clause` does not show the cause, and a cast has no caller to see it.
#[cold]
fn bad_argument(module: &str, function: &str, arguments: &Bytes) -> Raise {
    if let Err(error) = Decoder::new(arguments).term() {
        tracing::warn!(module, function, "cannot decode the arguments of a call: {error}");
    }
    Raise::function_clause()
}

macro_rules! function {
    ($arity:literal $($name:ident)*) => {
        impl<F, Fut, Out, $($name,)*> Function<($($name,)*)> for F
        where
            F: Fn($($name),*) -> Fut + Send + Sync + 'static,
            Fut: Future<Output = Result<Out, Raise>> + Send + 'static,
            Out: Serialize,
            $($name: DeserializeOwned + Send + 'static,)*
        {
            const ARITY: usize = $arity;

            #[allow(non_snake_case, reason = "type names double as variables")]
            fn call(self: Arc<Self>, module: &'static str, function: &'static str, arguments: Bytes) -> CallFuture {
                // All user code, including deserialization, runs only when this future is polled.
                Box::pin(async move {
                    let future = (|| {
                        let list = plain_list(&arguments);
                        let mut decoder = Decoder::new(&list);
                        decoder.list_header().map_err(|_| Raise::function_clause())?;
                        $(let $name: $name = serde::read(&mut decoder)
                            .map_err(|_| bad_argument(module, function, &list))?;)*
                        // An improper list such as `[1 | x]` can only be detected at its tail.
                        if $arity > 0 && decoder.list_header() != Ok(0) {
                            return Err(Raise::error(atom("badarg")));
                        }
                        Ok(self($($name),*))
                    })();
                    let outcome = match future {
                        Ok(future) => future.await,
                        Err(raise) => Err(raise),
                    };
                    let written = outcome.and_then(|value| {
                        let mut out = Vec::with_capacity(64);
                        serde::write(&value, &mut out)?;
                        Ok(out)
                    });
                    written.map_err(|raise| raise.with_frame(Mfa { module, function, arity: $arity }, arguments))
                })
            }
        }
    };
}

function!(0);
function!(1 A);
function!(2 A B);
function!(3 A B C);
function!(4 A B C D);
function!(5 A B C D E);
function!(6 A B C D E G);
function!(7 A B C D E G H);
function!(8 A B C D E G H I);

#[cfg(test)]
mod tests {
    use super::super::{FunctionName, FunctionTable, Module};
    use super::*;
    use beamline_term::Term;

    async fn call(name: (&'static str, &'static str), arguments: Term) -> Result<Term, Raise> {
        let table = FunctionTable::new([Module::new("m")
            .function("world", || async { Ok(atom("world")) })
            .function("add", |a: i64, b: i64| async move { Ok(a + b) })
            .function("greet", |name: String| async move { Ok(format!("hello {name}")) })
            .function("fail", || async { Err::<(), _>(Raise::error(atom("oops"))) })]);
        let mut list = Vec::new();
        encode::term(&mut list, &arguments);
        let own = atom("a@h");
        let out = table.call(&FunctionName::from(name), Bytes::from(list), &own, &own).await?;
        Ok(Decoder::new(&Bytes::from(out)).term().unwrap())
    }

    #[tokio::test]
    async fn dispatches_by_arity_and_decodes_arguments() {
        assert_eq!(call(("m", "world"), Term::nil()).await, Ok(Term::atom("world")));
        assert_eq!(call(("m", "add"), Term::charlist("\u{5}\u{6}")).await, Ok(11.into()));
        assert_eq!(call(("m", "greet"), Term::list(["x".into()])).await, Ok("hello x".into()));
    }

    #[tokio::test]
    async fn fails_with_same_reasons_as_erlang() {
        let undefined = call(("m", "nothing"), Term::list([1.into()])).await.unwrap_err();
        assert_eq!(undefined.exit_reason().to_string(), "{:undef, [{:m, :nothing, [1], []}]}");
        let clause = call(("m", "add"), Term::list([atom("x").into(), 1.into()])).await.unwrap_err();
        assert_eq!(clause.exit_reason().to_string(), "{:function_clause, [{:m, :add, [:x, 1], []}]}");
        let improper = call(("m", "greet"), Term::improper(["x".into()], atom("y").into())).await.unwrap_err();
        assert_eq!(improper.exit_reason().to_string(), "{:badarg, [{:m, :greet, 1, []}]}");
        let own = call(("m", "fail"), Term::nil()).await.unwrap_err();
        assert_eq!(own.exit_reason().to_string(), "{:oops, [{:m, :fail, 0, []}]}");
    }
}
