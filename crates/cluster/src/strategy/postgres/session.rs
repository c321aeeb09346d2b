//! One connection that listens and notifies on a channel. The channel can be the cookie, so it must never be logged.

use std::future::poll_fn;

use beamline_external::postgres::{Server, classify, open, unreachable, with_deadline};
use beamline_proto::NodeName;
use postgres_protocol::escape::{escape_identifier, escape_literal};
use tokio::{sync::mpsc, task::JoinSet};
use tokio_postgres::{AsyncMessage, Client, Error};

use crate::strategy::service::{SecretText, ServiceError};

/// The number of announcements that can wait. Further ones are dropped, and repeat with the next heartbeat.
const BACKLOG: usize = 1024;

pub(super) struct Session<'a> {
    server: &'a Server,
    /// The channel, as a quoted identifier.
    channel: String,
    client: Client,
    announcements: mpsc::Receiver<Result<NodeName, Error>>,
    /// The task that reads the socket. Dropping it closes the connection.
    _reader: JoinSet<()>,
}

impl<'a> Session<'a> {
    /// Connects and starts to listen.
    pub(super) async fn listen(server: &'a Server, channel: &SecretText) -> Result<Self, ServiceError> {
        let session = Self::connect(server, channel).await?;
        session.execute(&format!("LISTEN {}", session.channel)).await?;
        Ok(session)
    }

    /// Connects without listening.
    pub(super) async fn connect(server: &'a Server, channel: &SecretText) -> Result<Self, ServiceError> {
        let (client, mut connection) = open(server).await?;
        let (sender, announcements) = mpsc::channel(BACKLOG);
        let mut reader = JoinSet::new();
        reader.spawn(async move {
            while let Some(message) = poll_fn(|context| connection.poll_message(context)).await {
                match message {
                    Ok(AsyncMessage::Notification(notification)) => {
                        // An Elixir node without distribution also announces itself, under a name that cannot be dialed.
                        let node = notification.payload().parse::<NodeName>().ok();
                        if let Some(node) = node.filter(|node| node.as_str() != "nonode@nohost") {
                            let _ = sender.try_send(Ok(node));
                        }
                    }
                    Ok(_) => {}
                    Err(error) => return drop(sender.send(Err(error)).await),
                }
            }
        });
        let channel = escape_identifier(channel.expose());
        Ok(Self { server, channel, client, announcements, _reader: reader })
    }

    pub(super) async fn announce(&self, node: &NodeName) -> Result<(), ServiceError> {
        self.execute(&format!("NOTIFY {}, {}", self.channel, escape_literal(node.as_str()))).await
    }

    /// Waits for the next announcement. This is cancel safe.
    pub(super) async fn next(&mut self) -> Result<NodeName, ServiceError> {
        match self.announcements.recv().await {
            Some(result) => result.map_err(|error| classify(self.server, &error)),
            None => Err(unreachable(self.server, "connection closed".to_owned())),
        }
    }

    async fn execute(&self, statement: &str) -> Result<(), ServiceError> {
        // The client's other methods log the statement.
        with_deadline(self.server, self.client.execute_typed(statement, &[])).await.map(drop)
    }
}
