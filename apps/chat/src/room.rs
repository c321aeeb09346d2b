//! A room. Only one runs per id, so it can number its messages without a lock.

use beamline::entities::EntityContext;
use beamline::prelude::*;
use beamline::pubsub::PubSub;
use beamline::typed::{Handler, Protocol, Reply, Request, dispatch};
use serde::{Deserialize, Serialize};

use crate::database::Database;

#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Line {
    pub(crate) seq: i64,
    pub(crate) text: String,
}

#[derive(Request)]
#[request(reply = Result<i64, String>)]
pub(crate) struct Post {
    pub(crate) text: String,
}

#[derive(Request)]
#[request(reply = Result<Vec<Line>, String>)]
pub(crate) struct History;

#[derive(Protocol)]
pub(crate) enum RoomRequest {
    Post(Post),
    History(History),
}

pub(crate) struct Room {
    id: String,
    token: u64,
    last_seq: i64,
    /// The messages, unless they are in the database.
    messages: Vec<Line>,
    database: Option<Database>,
    pubsub: PubSub,
}

pub(crate) fn topic(id: &str) -> String {
    format!("room:{id}")
}

impl Room {
    pub(crate) async fn load(
        id: String,
        context: EntityContext,
        database: Option<Database>,
        pubsub: PubSub,
    ) -> beamline::Result<Room> {
        let token = context.token();
        let messages: Vec<Line> = context.inherited()?.unwrap_or_default();
        let last_seq = match &database {
            Some(database) => database.take_room(&id, token).await?,
            None => messages.last().map_or(0, |line| line.seq),
        };
        Ok(Room { id, token, last_seq, messages, database, pubsub })
    }

    pub(crate) fn into_messages(self) -> Vec<Line> {
        self.messages
    }
}

impl Handler<Post> for Room {
    async fn handle(
        &mut self,
        post: Post,
        _: Caller<Result<i64, String>>,
        _: &mut Process,
    ) -> Answer<Result<i64, String>> {
        let line = Line { seq: self.last_seq + 1, text: post.text };
        if let Some(database) = &self.database {
            if let Err(error) = database.append(&self.id, self.token, &line).await {
                // The message may be stored after all, so the next call loads the room again.
                return Answer::now(Err(error.to_string())).then(Next::stop());
            }
        } else {
            self.messages.push(line.clone());
        }
        self.last_seq = line.seq;
        let _ = self.pubsub.broadcast(&topic(&self.id), &line).await;
        Ok(line.seq).into()
    }
}

impl Handler<History> for Room {
    async fn handle(
        &mut self,
        _: History,
        _: Caller<Result<Vec<Line>, String>>,
        _: &mut Process,
    ) -> Answer<Result<Vec<Line>, String>> {
        match &self.database {
            Some(database) => database.messages(&self.id).await.map_err(|error| error.to_string()).into(),
            None => Ok(self.messages.clone()).into(),
        }
    }
}

impl GenServer for Room {
    type Call = RoomRequest;
    type Reply = Reply;
    type Cast = ();
    type Info = ();

    async fn call(&mut self, request: RoomRequest, caller: Caller<Reply>, me: &mut Process) -> Answer<Reply> {
        dispatch(self, request, caller, me).await
    }
}
