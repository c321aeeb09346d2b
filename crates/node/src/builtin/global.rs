//! The `global` module: name lookups in this node's table, and conflict resolution for peers.

use std::sync::Weak;

use beamline_proto::global::{Method, resolve};
use beamline_term::codec::{Decoder, encode};
use beamline_term::{Pid, Term};

use super::{badarg, upgrade, with_node};
use crate::functions::{FunctionName, Module, Raise};
use crate::inner::Inner;
use crate::process::Message;
use crate::service::global::Global;

/// Builds the module.
///
/// A peer calls `resolve_it` when two processes claim a name and one of them is ours. The call is only accepted if our
/// table maps the name to one of the two.
pub(super) fn module(node: &Weak<Inner>) -> Module {
    Module::new("global")
        .function(
            "registered_names",
            with_node!(node, |inner| Ok(Term::list(Global::new(&inner).names().into_iter().map(|(name, _)| name)))),
        )
        .function(
            "whereis_name",
            with_node!(node, |inner, name: Term| {
                Ok(inner.global.whereis(&name).map_or_else(|| Term::atom("undefined"), Term::from))
            }),
        )
        .function(
            "resolve_it",
            with_node!(node, |inner, method: Term, name: Term, first: Pid, second: Pid| {
                let holder = inner.global.whereis(&name);
                if holder.as_ref() != Some(&first) && holder.as_ref() != Some(&second) {
                    return Err(badarg());
                }
                let method = Method::from_term(&method);
                if let Method::Custom(Term::Export(fun)) = &method {
                    let function = FunctionName { module: fun.module.clone(), function: fun.function.clone() };
                    return inner.evaluate(&function, &[name, first.into(), second.into()]).await;
                }
                let resolution = resolve(&method, &name, &first, &second).ok_or_else(badarg)?;
                if let Some(pid) = &resolution.kill {
                    inner.kill(pid);
                }
                for (pid, message) in &resolution.notify {
                    let _ = inner.send(pid.into(), Message::from_term(message)).await;
                }
                Ok(resolution.to_term())
            }),
        )
}

impl Inner {
    /// Calls a function in the local function table, with this node as the caller.
    async fn evaluate(&self, function: &FunctionName, arguments: &[Term]) -> Result<Term, Raise> {
        let mut list = Vec::new();
        encode::term(&mut list, &Term::list(arguments.iter().cloned()));
        let own = self.name.as_atom();
        let value = self.functions.call(function, list.into(), own, own).await?;
        Decoder::new(&value.into()).term().map_err(|error| Raise::runtime_error(error.to_string()))
    }
}
