//! Runs Erlang expressions on a BEAM node. The node's `erl_eval` interprets them, so no module is loaded.
//!
//! Interpreted code is about a hundred times slower than compiled code. Use a script only to cut a large value down
//! before it is sent.

use beamline_term::{Term, atom};

use crate::client::NodeClient;
use crate::error::QueryError;

/// One Erlang expression, parsed by the node that will evaluate it.
pub(crate) struct Script(Term);

impl Script {
    /// Parses an expression that ends with a full stop. Fails with [`QueryError::Missing`] on a Rust node.
    pub(crate) async fn parse(client: &NodeClient<'_>, source: &str) -> Result<Script, QueryError> {
        let tokens = call(client, "erl_scan", "string", vec![Term::charlist(source)]).await?;
        let expressions = call(client, "erl_parse", "parse_exprs", vec![tokens]).await?;
        let first = expressions.as_list().and_then(|list| Some(list.iter().next()?.into_owned()));
        first.map(Script).ok_or_else(|| client.unexpected_reply("erl_parse:parse_exprs"))
    }

    /// Returns the value of the expression. Its process is killed if the call times out or is dropped.
    pub(crate) async fn evaluate(
        &self,
        client: &NodeClient<'_>,
        mut bindings: Vec<(&'static str, Term)>,
    ) -> Result<Term, QueryError> {
        // The bindings are an `orddict`, so they must be sorted.
        bindings.sort_by_key(|(name, _)| *name);
        let bindings = Term::list(bindings.into_iter().map(|(name, value)| Term::from((atom(name), value))));
        // Unlike `expr/2`, `expr/3` does not spend the node's time on linting.
        call(client, "erl_eval", "expr", vec![self.0.clone(), bindings, Term::atom("none")]).await
    }
}

/// Calls a function that returns `{ok | value, Result, ..}`, and returns the result.
async fn call(
    client: &NodeClient<'_>,
    module: &'static str,
    function: &'static str,
    arguments: Vec<Term>,
) -> Result<Term, QueryError> {
    match client.call(module, function, arguments).await?.as_tuple() {
        Some([tag, result, ..]) if !tag.is_atom("error") => Ok(result.clone()),
        _ => Err(client.unexpected_reply(&format!("{module}:{function}"))),
    }
}
