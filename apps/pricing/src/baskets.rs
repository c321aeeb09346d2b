//! A server that keeps a basket for each calling process. Its state lives on one node, so callers name that node.
//!
//! It monitors Elixir processes that use `GenServer.call`, so it is a `GenServer`. For state with an id, write an entity.

use std::collections::HashMap;

use beamline::node::Down;
use beamline::prelude::*;
use beamline::term::Reference;
use beamline::typed::{Handler, Protocol, Reply, Request, dispatch};

use crate::service::{Order, price};

#[derive(Request)]
#[request(reply = Result<u64, Atom>)]
pub(crate) struct Add(Order);

#[derive(Request)]
#[request(reply = Result<usize, Atom>)]
pub(crate) struct Count;

#[derive(Protocol)]
pub(crate) enum Basket {
    Add(Add),
    Count(Count),
}

/// The monitor and the basket total of each calling process. A basket is removed when its owner exits.
#[derive(Default)]
pub(crate) struct Baskets(HashMap<Pid, (Reference, u64)>);

impl GenServer for Baskets {
    type Call = Basket;
    type Reply = Reply;
    type Cast = ();
    type Info = Down;

    async fn call(&mut self, request: Basket, caller: Caller<Reply>, me: &mut Process) -> Answer<Reply> {
        dispatch(self, request, caller, me).await
    }

    async fn info(&mut self, down: Down, _: &mut Process) -> Next {
        self.0.retain(|_, (monitor, _)| *monitor != down.reference);
        Next::Wait
    }
}

impl Handler<Add> for Baskets {
    async fn handle(
        &mut self,
        add: Add,
        caller: Caller<Result<u64, Atom>>,
        me: &mut Process,
    ) -> Answer<Result<u64, Atom>> {
        let total = price(&add.0).and_then(|price| {
            let (_, total) = self.0.entry(caller.pid().clone()).or_insert_with(|| (me.monitor(caller.pid()), 0));
            *total = total.checked_add(price).ok_or(atom("too_many"))?;
            Ok(*total)
        });
        total.into()
    }
}

impl Handler<Count> for Baskets {
    async fn handle(
        &mut self,
        _: Count,
        _: Caller<Result<usize, Atom>>,
        _: &mut Process,
    ) -> Answer<Result<usize, Atom>> {
        Ok(self.0.len()).into()
    }
}
