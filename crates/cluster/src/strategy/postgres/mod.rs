//! Finds nodes through PostgreSQL's `LISTEN` and `NOTIFY`, like `libcluster_postgres`. Requires the cargo feature
//! `postgres`.
//!
//! Use it when all nodes already share a database. Each node announces its name on a channel, and connects to the names
//! that it hears. The user only needs the right to connect. The server must be the primary, and a pooler in front of it
//! must use session mode.
//!
//! ```toml
//! [topologies.shop]
//! strategy = "postgres"           # or "LibclusterPostgres.Strategy"
//! config.hostname = "db.internal"
//! config.username = "shop"        # the password comes from PGPASSWORD
//! config.database = "shop_prod"
//! config.ssl.cacertfile = "/etc/shop/db-ca.pem"
//! config.channel_name = "cluster"
//! ```
//!
//! `LIBCLUSTER_STRATEGY=postgres` starts the strategy with all defaults.
//!
//! | key | default | meaning |
//! | --- | --- | --- |
//! | `url` | `DATABASE_URL`, unless a key names the server | a `postgres://` or `ecto://` URL, which provides defaults for the keys below |
//! | `hostname`, `port` | `PGHOST` and `PGPORT`, else `localhost` and 5432 | the server |
//! | `socket_dir` or `socket` | | the folder of the server's Unix socket, or the socket's path |
//! | `username`, `password`, `database` | `PGUSER`, `PGPASSWORD`, `PGDATABASE`; else the system's user, the password file, and the user's name | the account |
//! | `ssl` | the URL's mode or `PGSSLMODE`, else `verify-ca` with a CA file, else `prefer` | `true`, `false`, or a table of [`SslOptions`] |
//! | `ssl_opts` | | the [`SslOptions`] for `ssl = true` |
//! | `parameters` | | a table of session settings, such as `application_name` |
//! | `socket_options`, `pool_size`, `timeout`, `queue_target`, `queue_interval` | | Ecto's keys, which are accepted but ignored |
//! | `channel_name` | the cookie, with `_` for every character except letters and digits | the channel |
//! | `heartbeat_interval` | 5000 | ms between announcements |
//! | `deadline` | 10000 | timeout in ms for connecting and for each statement |
//!
//! `ssl = true` and `sslmode=require` verify the server's certificate. Name its CA in `cacertfile`, or
//! set `verify = "verify_none"`. With a CA file, `sslmode=verify-ca` accepts a certificate for any host. `prefer` tries
//! TLS and then plain text, and `allow` does the reverse; neither checks the certificate. The URL's `host`, `port`,
//! `socket` and `socket_dir` parameters override its host and port. If it lists several hosts, the primary among them is
//! used, and `target_session_attrs` must not ask for a standby. The section "Database URLs" in
//! `docs/reference/configuration.md` has the common keys and variables, and the others are below.
//!
//! The default channel travels as a parameter, so the cookie is in no statement's text, and a statement that fails does not
//! write it to the server's log. A server that logs successful statements with their parameters still shows it, and so do
//! the statements of `libcluster_postgres`. Set `channel_name` on all nodes to avoid that.
//!
//! With `pg_stat_statements.track = all`, the server would record even a nested `LISTEN`. The strategy then listens on a
//! hash of the default channel, and announces itself on both at least every second, so Elixir nodes connect to it.
//!
//! The strategy holds one connection, and reconnects within 8 s of the server's return. It never disconnects a node.
//! After connecting, it sends one heartbeat through a second connection, and reports an error unless that comes back
//! within 3 s.
//!
//! In Rust: `Postgres::default()`.
//!
//! # Further keys of a URL
//!
//! Stores and lease stores read their URLs in the same way. A variable applies where the URL has no value.
//! The log names each setting that loses to a different value. That is only a warning
//! for a request for TLS.
//!
//! | key | variable | meaning |
//! | --- | --- | --- |
//! | `socket_dir`, `socket` | | Ecto's keys for a socket's folder and for its path |
//! | `passfile` | `PGPASSFILE` | the password file, by default `~/.pgpass`. It needs mode 600, and is read for each connection. |
//! | `requiressl` | `PGREQUIRESSL` | 1 means `require`, unless `sslmode` is set |
//! | `ssl` | | Ecto's `true` means `require`, and `false` means `disable`. It overrides `sslmode`. |
//! | `ssl_verify` | | `none`, together with `ssl=true`, requires TLS and accepts any certificate, like Erlang's `verify_none` |
//! | `ssl_server_name` | | the name that the certificate must have instead of the host's, or `disable` for any name |
//! | `channel_binding` | `PGCHANNELBINDING` | `prefer` (default), `disable`, or `require`, which needs TLS and SCRAM |
//! | `target_session_attrs` | `PGTARGETSESSIONATTRS` | `any`, `read-write` or `primary` |
//! | `application_name`, `fallback_application_name` | `PGAPPNAME` | the name in `pg_stat_activity`; the default is `beamline` |
//!
//! Any other key, and any other variable of libpq, is ignored with one warning that does not show its value. The keys
//! for Ecto's pool, such as `pool_size`, `timeout` and `queue_target`, are ignored without a warning.
//!
//! These keys decide when a server counts as gone. `PGCONNECT_TIMEOUT` also sets the last one.
//!
//! | key | default | meaning |
//! | --- | --- | --- |
//! | `keepalives` | 1 | 0 turns TCP's probes off |
//! | `keepalives_idle`, `keepalives_interval`, `keepalives_count` | 1, 1, 2 | the seconds before the first probe and between probes, and the number of probes; 0 uses the system's value |
//! | `tcp_user_timeout` | the time that the probes take, so 3000 | Linux only: the milliseconds that sent data can stay unacknowledged or unread; 0 uses the system's value |
//! | `connect_timeout` | | the seconds for connecting and logging in at each address, at least 2. Without it, or with 0, an address has 3 s to accept the connection, and all hosts share 10 s (the strategy's `deadline`). |
//!
//! # Differences from `psql`
//!
//! A host creates a new store in a database that has none. So Beamline ignores the following settings, which a shell or
//! another program can leave in the environment. It warns about them, and names them in connection errors.
//!
//! | ignored | what to do |
//! | --- | --- |
//! | `PGPORT`, if the URL has a host | put the port in the URL |
//! | `hostaddr`, `PGHOSTADDR`, `service`, `PGSERVICE` | name the server in the URL |
//! | `user`, `password` or `dbname` in the query, if the part before the `?` has one too | keep only one |
//! | `PGOPTIONS`, unless it only has timeouts and settings for memory, the planner, logging and the like | put `search_path` or `role` in the URL's `options` |
//!
//! The other differences are:
//!
//! - `sslmode=require` verifies the certificate. To encrypt without that, use `ssl=true&ssl_verify=none`.
//! - A verified certificate needs a subject alternative name, and must not be a CA's own certificate.
//! - `sslrootcert` in the URL makes `verify-ca` the default mode. `allow` and `prefer` do not use it, and files in
//!   `~/.postgresql` are not read.
//! - The default host is `localhost`, not a Unix socket.
//! - If the account that runs the program has no name, the default user is `USER`.
//! - If a pooler refuses `PGOPTIONS`, Beamline connects without it.
//! - The form `host=db dbname=shop` is not accepted.
//! - As in Ecto, a password can contain `@`, and `+` in the query is a space. Percent-encode `/`, `?` and `&`.

mod session;

use std::{collections::BTreeSet, convert::Infallible, path::PathBuf, sync::Arc, time::Duration};

use beamline_node::internal::{lookup_service, precedence::IgnoredSetting};
use beamline_postgres::client::{Keys, SERVICE, SOCKET_FORM, Server, split_socket};
use beamline_proto::Cookie;
use beamline_util::backoff::{Backoff, jittered};
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, timeout, timeout_at};
use tracing::info;

use super::{
    Running, StartFailure, Strategy,
    service::{DEFAULT_DEADLINE, ExternalError, Listing, Probe, ProbeContext, SecretText, SslOptions, variable},
};
use crate::{Reports, reports::clamp_interval, toml_file::Section};
use session::{Channel, Session};

/// The keys of an Ecto repository's configuration that do not apply to a single listening connection.
const IGNORED_KEYS: [&str; 5] = ["socket_options", "pool_size", "timeout", "queue_target", "queue_interval"];
/// How long the first heartbeat can take to be sent, and then to come back.
const ECHO_TIMEOUT: Duration = Duration::from_secs(3);
/// After a quick restart, the peers take the first heartbeat for a late one from the node that has stopped.
const SECOND_HEARTBEAT_DELAY: Duration = Duration::from_millis(500);
/// The longest pause between heartbeats on the hashed channel. A starting node that this one cannot hear waits for the next.
const MAX_HASHED_INTERVAL: Duration = Duration::from_secs(1);
/// How much longer than the heartbeat interval a probe listens.
const PROBE_MARGIN: Duration = Duration::from_secs(1);

/// The `postgres` strategy. The fields match `libcluster_postgres`'s keys. See the [module documentation](self) for
/// their defaults.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Postgres {
    /// A URL that provides defaults for the other fields.
    pub url: Option<SecretText>,
    /// The server's host name or address.
    pub hostname: Option<String>,
    /// The folder of the server's Unix socket. It takes precedence over `hostname`.
    pub socket_dir: Option<PathBuf>,
    /// The server's port.
    pub port: Option<u16>,
    /// The user to connect as.
    pub username: Option<String>,
    /// The user's password.
    pub password: Option<SecretText>,
    /// The database. Channels are separate in each database.
    pub database: Option<String>,
    /// Whether to require TLS or never use it. `None` leaves that to the URL, and without a CA file tries TLS first.
    pub ssl: Option<bool>,
    /// The TLS settings.
    pub ssl_opts: SslOptions,
    /// The session's settings, as names and values.
    pub parameters: Vec<(String, String)>,
    /// The channel. `None` derives it from the cookie.
    pub channel_name: Option<String>,
    /// The time between announcements.
    pub heartbeat_interval: Duration,
    /// The time limit for connecting, and for each statement.
    pub deadline: Duration,
}

impl Default for Postgres {
    fn default() -> Self {
        Self {
            url: None,
            hostname: None,
            socket_dir: None,
            port: None,
            username: None,
            password: None,
            database: None,
            ssl: None,
            ssl_opts: SslOptions::default(),
            parameters: Vec::new(),
            channel_name: None,
            heartbeat_interval: Duration::from_secs(5),
            deadline: DEFAULT_DEADLINE,
        }
    }
}

impl Postgres {
    pub(super) fn read(section: &mut Section<'_>) -> Option<Arc<dyn Strategy>> {
        let default = Self::default();
        for key in IGNORED_KEYS {
            section.ignore(key);
        }
        let mut config = Self {
            url: section.string("url").map(SecretText::from),
            hostname: section.string("hostname"),
            socket_dir: section.string("socket_dir").map(PathBuf::from),
            port: section.port("port"),
            username: section.string("username"),
            password: section.secret("password").map(SecretText::from),
            database: section.string("database"),
            ssl_opts: super::service::read_ssl_options(section, "ssl_opts").unwrap_or_default(),
            channel_name: section.string("channel_name"),
            heartbeat_interval: section.milliseconds("heartbeat_interval").unwrap_or(default.heartbeat_interval),
            deadline: section.deadline().unwrap_or(default.deadline),
            ..default
        };
        if section.is_table("ssl") {
            config.ssl = Some(true);
            config.ssl_opts = super::service::read_ssl_options(section, "ssl")?;
        } else {
            config.ssl = section.boolean("ssl");
        }
        if let Some(mut table) = section.section("parameters") {
            config.parameters =
                table.keys().into_iter().filter_map(|key| table.string(&key).map(|value| (key, value))).collect();
        }
        if let Some(socket) = section.string("socket") {
            let Some((folder, port)) = split_socket(&socket) else {
                section.invalid("socket", SOCKET_FORM);
                return None;
            };
            config.socket_dir = Some(folder.into());
            config.port = Some(port);
        }
        // The environment is only read when the strategy starts.
        super::service::check(section, Server::new(&config.keys(), &|_| None, lookup_service))?;
        super::service::check(section, config.channel(Some(&"cookie".into())))?;
        Some(Arc::new(config))
    }

    /// Returns the hosts that are set, each with its source. The first one wins, also against the URL's.
    fn hosts(&self) -> impl Iterator<Item = (&'static str, String)> {
        let socket = self.socket_dir.as_ref().map(|folder| ("the strategy's socket", folder.display().to_string()));
        let hostname = self.hostname.clone().map(|hostname| ("the strategy's `hostname`", hostname));
        socket.into_iter().chain(hostname)
    }

    fn keys(&self) -> Keys<'_> {
        Keys {
            url: self.url.as_ref().map(SecretText::expose),
            host: self.hosts().next().map(|(_, host)| host),
            port: self.port,
            username: self.username.as_deref(),
            password: self.password.as_ref().map(SecretText::expose),
            database: self.database.as_deref(),
            ssl: self.ssl,
            ssl_opts: self.ssl_opts.clone(),
            parameters: &self.parameters,
            deadline: self.deadline,
        }
    }

    fn channel(&self, cookie: Option<&Cookie>) -> Result<Channel, ExternalError> {
        let from_cookie = cookie.map(Cookie::to_identifier);
        let reason = match self.channel_name.as_ref().or(from_cookie.as_ref()) {
            Some(name) if !name.is_empty() && !name.contains('\0') => {
                // `channel_name` can be the cookie too, in either form.
                let is_cookie = from_cookie == Some(Cookie::from(name.as_str()).to_identifier());
                return Ok(Channel { name: name.clone().into(), is_cookie });
            }
            Some(_) => "it is empty or contains a NUL character",
            None => "it is not set, and the cookie is not known; set it to the channel of the other nodes",
        };
        Err(ExternalError::Setting { key: "channel_name", reason: reason.to_owned() })
    }

    /// Returns the other ways to name a server that lose to the one in use. [`Server`] reports the remaining settings.
    fn overridden(&self, server: &Server) -> Vec<IgnoredSetting> {
        let mut sources = self.hosts().map(|(source, _)| source);
        let url = self.url.as_ref().map(|_| "the strategy's `url`");
        let Some(winner) = sources.next().or(url) else { return Vec::new() };
        let mut ignored = Vec::from_iter(sources.map(|source| IgnoredSetting::new(source, winner)));
        // A store can still use the variable, and its URL can be for SQLite.
        if variable("DATABASE_URL").is_some_and(|url| !url.trim().starts_with("sqlite:"))
            && Server::new(&Keys::default(), &variable, lookup_service).is_ok_and(|other| !other.has_same_login(server))
        {
            ignored.push(IgnoredSetting::new("DATABASE_URL for discovery", winner));
        }
        ignored
    }

    fn listener(&self, cookie: Option<&Cookie>) -> Result<Listener, ExternalError> {
        let server = Server::new(&self.keys(), &variable, lookup_service)?;
        for setting in self.overridden(&server) {
            setting.log();
        }
        Ok(Listener {
            server,
            channel: self.channel(cookie)?,
            heartbeat_interval: clamp_interval(self.heartbeat_interval),
        })
    }
}

impl Strategy for Postgres {
    fn name(&self) -> &str {
        "LibclusterPostgres.Strategy"
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        Ok(Box::pin(self.listener(reports.cookie())?.run(reports)))
    }

    fn probe(&self, context: ProbeContext) -> Option<Probe> {
        let listener = self.listener(context.cookie.as_ref());
        Some(Box::pin(async move { listener?.overhear(context).await }))
    }
}

/// The resolved settings of a running strategy.
struct Listener {
    server: Server,
    channel: Channel,
    heartbeat_interval: Duration,
}

const RECONNECT_BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(8));

impl Listener {
    async fn run(self, reports: Reports) {
        let mut delay = Duration::ZERO;
        loop {
            let started_at = Instant::now();
            let Err(error) = self.exchange_heartbeats(&reports).await;
            reports.failed(error).await;
            delay = RECONNECT_BACKOFF.after_running(delay, started_at.elapsed());
            let pause = jittered(&mut rand::rng(), delay);
            sleep(pause).await;
        }
    }

    /// Connects, and runs until the connection fails. Each heartbeat also shows that the server is still there.
    async fn exchange_heartbeats(&self, reports: &Reports) -> Result<Infallible, ExternalError> {
        let mut session = Session::listen(&self.server, &self.channel).await?;
        self.check_delivery(&mut session, reports).await?;
        info!("[libcluster:{}] Connected to Postgres database", reports.topology());
        reports.recovered().await;
        session.announce(reports.own_name()).await?;
        let second = Instant::now() + self.heartbeat_interval.min(SECOND_HEARTBEAT_DELAY);
        let longest = if session.hears_all_nodes() { Duration::MAX } else { MAX_HASHED_INTERVAL };
        let mut heartbeats = interval_at(second, self.heartbeat_interval.min(longest));
        heartbeats.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = heartbeats.tick() => session.announce(reports.own_name()).await?,
                node = session.next() => match node? {
                    node if node == *reports.own_name() => {}
                    node => reports.announce(node),
                },
            }
        }
    }

    /// Checks that notifications reach an idle session, which they do not behind a pooler in transaction mode.
    ///
    /// The heartbeat uses a second connection, because such a pooler often returns a session's own notification.
    async fn check_delivery(&self, session: &mut Session<'_>, reports: &Reports) -> Result<(), ExternalError> {
        let announce =
            async { Session::connect(&self.server, &self.channel).await?.announce(reports.own_name()).await };
        // The server may have no connection to spare, which says nothing about delivery.
        let Ok(Ok(())) = timeout(ECHO_TIMEOUT, announce).await else { return Ok(()) };
        let deadline = Instant::now() + ECHO_TIMEOUT;
        while let Ok(node) = timeout_at(deadline, session.next()).await {
            match node? {
                node if node == *reports.own_name() => return Ok(()),
                node => reports.announce(node),
            }
        }
        let reason = "this node's heartbeat did not come back, as happens behind a pooler in transaction mode; connect \
                      to the server directly, or use session mode";
        Err(ExternalError::Query { service: SERVICE, reason: reason.to_owned() })
    }

    /// Listens for one heartbeat interval, or until the target announces itself. Sends nothing.
    async fn overhear(self, context: ProbeContext) -> Result<Listing, ExternalError> {
        let mut session = Session::listen(&self.server, &self.channel).await?;
        let wait = self.heartbeat_interval + PROBE_MARGIN;
        let deadline = Instant::now() + wait;
        let mut nodes = BTreeSet::new();
        while !nodes.contains(&context.target)
            && let Ok(node) = timeout_at(deadline, session.next()).await
        {
            nodes.insert(node?);
        }
        if !session.hears_all_nodes() && !nodes.contains(&context.target) {
            let reason = "the node was not heard, and nodes of libcluster_postgres cannot be, because listening to them would \
                          show the cookie while pg_stat_statements.track is `all`; set `channel_name` on all nodes";
            return Err(ExternalError::Empty { service: SERVICE, reason: reason.to_owned() });
        }
        if nodes.is_empty() {
            let reason = format!(
                "no node sent a heartbeat within {} s; use the same database and channel on all nodes, and no pooler \
                 in transaction mode",
                wait.as_secs_f32()
            );
            return Err(ExternalError::Empty { service: SERVICE, reason });
        }
        Ok(Listing { nodes: nodes.into_iter().collect(), skipped: Vec::new() })
    }
}
