//! One connection that listens and notifies on a channel. The channel can be the cookie, so it must never be logged, and
//! must be in no statement's text, which database monitoring exports.

use std::future::poll_fn;

use beamline_postgres::client::{Server, classify, open, unreachable, with_deadline};
use beamline_proto::NodeName;
use postgres_protocol::escape::escape_identifier;
use tokio::{sync::mpsc, task::JoinSet};
use tokio_postgres::{
    AsyncMessage, Client, Error, Row,
    types::{ToSql, Type},
};

use crate::strategy::service::{ExternalError, SecretText};

/// The number of announcements that can wait. Further ones are dropped, and repeat with the next heartbeat.
const BACKLOG: usize = 1024;

/// Returns the hashed channel if `pg_stat_statements` records nested statements, and so any `LISTEN`.
const FIND_HASHED_CHANNEL: &str = "SELECT 'beamline_' || encode(sha256(convert_to($1::name::text, 'UTF8')), 'hex')
    WHERE current_setting('pg_stat_statements.track', true) = 'all'
        AND current_setting('pg_stat_statements.track_utility', true) = 'on'";

/// The cast cuts the name to 63 bytes, as `LISTEN` and `NOTIFY` do. This function would reject a longer one.
const NOTIFY: &str = "SELECT pg_notify($1::name::text, $2)";

/// `LISTEN` takes no parameter, so its channel waits in a setting that ends with the transaction.
const SET_CHANNEL: &str = "SELECT set_config('beamline.channel', $1::name::text, true)";
/// The server logs the text of a nested statement that fails, so the error is raised again without it. `OTHERS` does not
/// include a cancellation or a timeout.
const LISTEN: &str = "DO $$ BEGIN EXECUTE format('LISTEN %I', current_setting('beamline.channel'));
    EXCEPTION WHEN OTHERS OR query_canceled THEN RAISE USING ERRCODE = SQLSTATE, MESSAGE = SQLERRM; END $$";

/// Keeps the server from logging the parameters of a statement that fails. Any user can change this setting.
const HIDE_PARAMETERS: &str = "SELECT set_config('log_parameter_max_length_on_error', '0', false)
    WHERE current_setting('log_parameter_max_length_on_error', true) <> '0'";

/// The channel on which nodes announce themselves.
pub(super) struct Channel {
    pub(super) name: SecretText,
    pub(super) is_cookie: bool,
}

pub(super) struct Session<'a> {
    server: &'a Server,
    channel: &'a Channel,
    /// The channel that it listens on instead, if the server would record the cookie. It then announces itself on both, so the
    /// nodes that it cannot hear connect to it.
    hashed_channel: Option<String>,
    client: Client,
    announcements: mpsc::Receiver<Result<NodeName, Error>>,
    /// The task that reads the socket. Dropping it closes the connection.
    _reader: JoinSet<()>,
}

impl<'a> Session<'a> {
    /// Connects and starts to listen.
    pub(super) async fn listen(server: &'a Server, channel: &'a Channel) -> Result<Self, ExternalError> {
        let session = Self::connect(server, channel).await?;
        let name = session.hashed_channel.as_deref().unwrap_or(channel.name.expose());
        if channel.is_cookie && session.hears_all_nodes() {
            session.query("BEGIN", &[]).await?;
            session.query(SET_CHANNEL, &[name]).await?;
            session.query(LISTEN, &[]).await?;
            session.query("COMMIT", &[]).await?;
        } else {
            session.query(&format!("LISTEN {}", escape_identifier(name)), &[]).await?;
        }
        Ok(session)
    }

    /// Connects without listening.
    pub(super) async fn connect(server: &'a Server, channel: &'a Channel) -> Result<Self, ExternalError> {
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
        let mut session = Self { server, channel, hashed_channel: None, client, announcements, _reader: reader };
        if channel.is_cookie {
            session.query(HIDE_PARAMETERS, &[]).await?;
            let rows = session.query(FIND_HASHED_CHANNEL, &[channel.name.expose()]).await?;
            session.hashed_channel = rows.first().and_then(|row| row.try_get(0).ok());
        }
        Ok(session)
    }

    /// Returns whether it listens on the channel that `libcluster_postgres` uses.
    pub(super) fn hears_all_nodes(&self) -> bool {
        self.hashed_channel.is_none()
    }

    pub(super) async fn announce(&self, node: &NodeName) -> Result<(), ExternalError> {
        for channel in self.hashed_channel.as_deref().into_iter().chain([self.channel.name.expose()]) {
            self.query(NOTIFY, &[channel, node.as_str()]).await?;
        }
        Ok(())
    }

    /// Waits for the next announcement. This is cancel safe.
    pub(super) async fn next(&mut self) -> Result<NodeName, ExternalError> {
        match self.announcements.recv().await {
            Some(result) => result.map_err(|error| classify(self.server, &error)),
            None => Err(unreachable(self.server, "connection closed".to_owned())),
        }
    }

    async fn query(&self, statement: &str, texts: &[&str]) -> Result<Vec<Row>, ExternalError> {
        let parameters = Vec::from_iter(texts.iter().map(|text| (text as &(dyn ToSql + Sync), Type::TEXT)));
        // The client's untyped methods log the statement and its parameters.
        with_deadline(self.server, self.client.query_typed(statement, &parameters)).await
    }
}
