//! A room. Only one runs per id, so it can number its messages without a lock.

use beamline::{Context, pubsub::PubSub};
use serde::{Deserialize, Serialize};

use crate::database::Database;

#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Line {
    pub(crate) seq: i64,
    pub(crate) text: String,
}

pub(crate) struct Shared {
    pub(crate) database: Option<Database>,
    pub(crate) pubsub: PubSub,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(transparent)]
pub(crate) struct Room {
    /// The messages, unless they are in the database.
    messages: Vec<Line>,
    #[serde(skip)]
    last_seq: i64,
}

#[beamline::entity(kind = "room", shared = Shared)]
impl Room {
    #[on_start]
    async fn load(&mut self, cx: &mut Context<Self>) -> beamline::Outcome {
        self.last_seq = match &cx.shared().database {
            Some(database) => database.take_room(cx.id(), cx.token().cast_signed()).await?,
            None => self.messages.last().map_or(0, |line| line.seq),
        };
        Ok(())
    }

    pub async fn post(&mut self, cx: &mut Context<Self>, text: String) -> Result<i64, String> {
        let line = Line { seq: self.last_seq + 1, text };
        if let Some(database) = &cx.shared().database {
            let stored = database.append(cx.id(), cx.token().cast_signed(), &line).await;
            // The message may be stored after all, so the next call loads the room again.
            stored.inspect_err(|_| cx.stop()).map_err(|error| error.to_string())?;
        } else {
            self.messages.push(line.clone());
        }
        self.last_seq = line.seq;
        let _ = cx.shared().pubsub.broadcast(&format!("room:{}", cx.id()), &line).await;
        Ok(line.seq)
    }

    #[positional] // Earlier releases of the chat only understand the bare `:history`.
    pub async fn history(&self, cx: &mut Context<Self>) -> Result<Vec<Line>, String> {
        let Some(database) = &cx.shared().database else { return Ok(self.messages.clone()) };
        database.messages(cx.id()).await.map_err(|error| error.to_string())
    }
}
