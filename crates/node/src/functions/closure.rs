//! Exporting closures with typed arguments.

use std::borrow::Cow;
use std::sync::Arc;

use beamline_term::codec::{Rope, encode, tag};
use beamline_term::{atom, serde};
use bytes::Bytes;

use super::bounds::{ArgumentList, AsyncBody, Callable, Outcome};
use super::docs::Signature;
use super::{CallFuture, MIN_SHARED_SIZE, Raise, blocking_pool, explain};
use crate::process::{Mfa, detaching_decoder};

/// An async closure that can be exported. It takes up to eight deserializable arguments and returns `Result<T, Raise>`,
/// where `T` is serializable.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be exported with `Module::function`",
    note = "an `async move |..|` closure cannot keep state such as a pool; use a plain closure that clones it for each call: \
            `move |id: u64| {{ let pool = pool.clone(); async move {{ Ok(pool.load(id).await?) }} }}`",
    note = "it must also take at most 8 owned, deserializable arguments, and return a future of `Result<T, Raise>`"
)]
pub trait Function<Arguments>: Send + Sync + 'static {
    /// The number of arguments.
    const ARITY: usize;

    #[doc(hidden)]
    const SIGNATURE: Signature = Signature::UNKNOWN;

    #[doc(hidden)]
    fn call(self: Arc<Self>, module: &'static str, function: &'static str, arguments: Bytes) -> CallFuture;
}

impl<F, Arguments> Function<Arguments> for F
where
    F: Callable<Arguments> + Send + Sync + 'static,
    F::Output: AsyncBody<Outcome: Outcome> + Send + 'static,
    Arguments: ArgumentList,
{
    const ARITY: usize = Arguments::LENGTH;
    const SIGNATURE: Signature = Signature::of::<Arguments, <F::Output as AsyncBody>::Outcome>();

    fn call(self: Arc<Self>, module: &'static str, function: &'static str, arguments: Bytes) -> CallFuture {
        let mfa = Mfa { module, function, arity: Arguments::LENGTH };
        // All user code, including deserialization, runs only when this future is polled.
        Box::pin(async move {
            let written = match read_arguments(mfa, &arguments) {
                Ok(values) => write_outcome(F::invoke(&self, values).await),
                Err(raise) => Err(raise),
            };
            written.map_err(|raise| raise.with_frame(mfa, arguments))
        })
    }
}

/// A plain closure that can be exported with [`Module::blocking`](super::Module::blocking). It has the same arguments
/// and result as a [`Function`].
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be exported with `Module::blocking`",
    note = "it must be a plain closure, take at most 8 owned, deserializable arguments, and return `Result<T, Raise>`",
    note = "for example: `|path: String| Ok(std::fs::read_to_string(path)?)`"
)]
pub trait BlockingFunction<Arguments>: Send + Sync + 'static {
    /// The number of arguments.
    const ARITY: usize;

    #[doc(hidden)]
    const SIGNATURE: Signature = Signature::UNKNOWN;

    #[doc(hidden)]
    fn call(self: Arc<Self>, module: &'static str, function: &'static str, arguments: Bytes) -> CallFuture;
}

impl<F, Arguments> BlockingFunction<Arguments> for F
where
    F: Callable<Arguments> + Send + Sync + 'static,
    F::Output: Outcome,
    Arguments: ArgumentList,
{
    const ARITY: usize = Arguments::LENGTH;
    const SIGNATURE: Signature = Signature::of::<Arguments, F::Output>();

    fn call(self: Arc<Self>, module: &'static str, function: &'static str, arguments: Bytes) -> CallFuture {
        let mfa = Mfa { module, function, arity: Arguments::LENGTH };
        let work = move || {
            let written = read_arguments(mfa, &arguments).and_then(|values| write_outcome(F::invoke(&self, values)));
            written.map_err(|raise| raise.with_frame(mfa, arguments))
        };
        Box::pin(async move { blocking_pool::run(mfa, work).await })
    }
}

/// Rewrites a byte list (`[5]` arrives as the string "\x05") as a list of integers. Other lists are returned unchanged.
fn plain_list(arguments: &Bytes) -> Cow<'_, Bytes> {
    if arguments.first() != Some(&tag::STRING) {
        return Cow::Borrowed(arguments);
    }
    let bytes = arguments.get(3..).unwrap_or_default();
    let mut out = Vec::with_capacity(bytes.len() * 2 + 6);
    encode::list_header(&mut out, bytes.len());
    for byte in bytes.iter() {
        encode::integer(&mut out, i64::from(*byte));
    }
    encode::nil(&mut out);
    Cow::Owned(Bytes::from(out))
}

fn read_arguments<Arguments: ArgumentList>(mfa: Mfa, arguments: &Bytes) -> Result<Arguments, Raise> {
    let list = plain_list(arguments);
    let mut decoder = detaching_decoder(&list);
    decoder.list_header().map_err(|_| Raise::function_clause())?;
    let values = Arguments::read(&mut decoder).map_err(|(position, error)| {
        Raise::bad_argument(mfa, arguments.clone(), explain::bad_argument(mfa, position, &error))
    })?;
    // An improper list such as `[1 | x]` can only be detected at its tail.
    if Arguments::LENGTH > 0 && !decoder.skip_prefix(&[tag::NIL]) && decoder.list_header() != Ok(0) {
        return Err(Raise::error(atom("badarg")));
    }
    Ok(values)
}

fn write_outcome(outcome: impl Outcome) -> Result<Rope, Raise> {
    let value = outcome.into_result()?;
    Ok(serde::to_rope(&value, MIN_SHARED_SIZE)?)
}

#[cfg(test)]
mod tests {
    use super::super::{FunctionTable, Module};
    use super::*;
    use crate::message::function_name::FunctionName;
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
        let out = table.call(&FunctionName::from(name), Bytes::from(list), &own, &own).await?.into_vec();
        Ok(detaching_decoder(&Bytes::from(out)).term().unwrap())
    }

    #[tokio::test]
    async fn dispatches_by_arity_and_decodes_arguments() {
        assert_eq!(call(("m", "world"), Term::nil()).await, Ok(Term::atom("world")));
        assert_eq!(call(("m", "add"), Term::charlist("\u{5}\u{6}")).await, Ok(11.into()));
        assert_eq!(call(("m", "greet"), Term::list(["x".into()])).await, Ok("hello x".into()));
    }

    #[test]
    fn large_binary_in_a_result_is_not_copied() {
        let binary = beamline_term::Binary::from(vec![7; MIN_SHARED_SIZE]);
        let result = write_outcome(Ok::<_, Raise>((1, binary.clone()))).unwrap();
        assert!(result.pieces().any(|piece| piece.as_ptr() == binary.as_ptr()));
    }

    #[tokio::test]
    async fn fails_with_same_reasons_as_erlang() {
        let undefined = call(("m", "nothing"), Term::list([1.into()])).await.unwrap_err();
        assert_eq!(undefined.exit_reason().to_string(), "{:undef, [{:m, :nothing, [1], []}]}");
        let clause = call(("m", "add"), Term::list([atom("x").into(), 1.into()])).await.unwrap_err();
        assert!(clause.exit_reason().to_string().starts_with("{:function_clause, [{:m, :add, [:x, 1], [error_info: "));
        let improper = call(("m", "greet"), Term::improper(["x".into()], atom("y").into())).await.unwrap_err();
        assert_eq!(improper.exit_reason().to_string(), "{:badarg, [{:m, :greet, 1, []}]}");
        let own = call(("m", "fail"), Term::nil()).await.unwrap_err();
        assert_eq!(own.exit_reason().to_string(), "{:oops, [{:m, :fail, 0, []}]}");
    }
}
