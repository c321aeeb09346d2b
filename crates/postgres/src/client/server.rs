//! Resolves where and how to connect: the keys come first, then the URL, then the `PG` variables.
//!
//! A host creates its store where it finds none. So a setting that a released version ignores must stay ignored if it can
//! select another server, database or schema, even where `psql` uses it.

#[cfg(test)]
mod tests;

use std::{io, net::SocketAddr, pin::Pin, sync::atomic::AtomicUsize, time::Duration};

use tokio_postgres::{Config, config::TargetSessionAttrs};

use super::encryption::Encryption;
use super::ignored::{Ignored, key_name};
use super::password_file::PasswordFile;
use super::sources::{Conflict, Setting, Sources};
use super::url::Url;
use super::{session, timeouts};
use beamline_util::ExternalError;
use beamline_util::tls::SslOptions;

const DEFAULT_PORT: u16 = 5432;

/// The message for an invalid socket path.
pub const SOCKET_FORM: &str = "`socket` must be a path that ends in /.s.PGSQL.PORT";

/// Returns the addresses of a host and port. The caller supplies it, because the resolver for static programs is in a higher layer.
pub type Lookup = fn(String, u16) -> Pin<Box<dyn Future<Output = io::Result<Vec<SocketAddr>>> + Send>>;

/// The settings that take precedence over the variables. This does not implement `Debug`, because it holds a password.
#[derive(Default)]
#[expect(missing_docs, reason = "these are the keys of the discovery strategy")]
pub struct Keys<'a> {
    pub url: Option<&'a str>,
    /// A host name, or the folder of a Unix socket.
    pub host: Option<String>,
    pub port: Option<u16>,
    pub username: Option<&'a str>,
    pub password: Option<&'a str>,
    pub database: Option<&'a str>,
    pub ssl: Option<bool>,
    pub ssl_opts: SslOptions,
    pub parameters: &'a [(String, String)],
    pub deadline: Duration,
}

/// Everything that is needed to open a connection. This does not implement `Debug`, because it holds a password.
pub struct Server {
    pub(super) config: Config,
    /// The hosts and their ports. There is at least one.
    pub(super) hosts: Vec<(String, u16)>,
    pub(super) next_host: AtomicUsize,
    pub(super) lookup: Lookup,
    pub(super) encryption: Encryption,
    pub(super) password_file: Option<PasswordFile>,
    /// The value of `PGOPTIONS`, if it is used.
    pub(super) inherited_options: Option<String>,
    pub(super) ignored: Vec<Ignored>,
    /// The host and port, for error messages.
    pub(super) address: String,
    pub(super) deadline: Duration,
    /// The time limit for each address, if the URL or a variable sets one.
    pub(super) connect_timeout: Option<Duration>,
}

impl Server {
    /// Combines the keys with the URL and the variables.
    pub fn new(
        keys: &Keys<'_>,
        variable: &dyn Fn(&str) -> Option<String>,
        lookup: Lookup,
    ) -> Result<Self, ExternalError> {
        let url = match keys.url {
            Some(url) => Some(url.to_owned()),
            None => variable("DATABASE_URL").filter(|_| keys.host.is_none()),
        };
        let url = url.as_deref().map(Url::parse).transpose()?.unwrap_or_default();
        let mut sources = Sources::new(&url, variable);
        let hosts = hosts(keys, &mut sources)?;
        // A source that names another server asks for TLS to that one.
        let is_same_server = sources.losers.is_empty();
        let mut config = Config::new();
        match sources.value("target_session_attrs", "PGTARGETSESSIONATTRS").as_deref() {
            None | Some("any") if hosts.len() == 1 => {}
            // Everything that Beamline does needs the primary.
            None | Some("any" | "read-write" | "primary") => {
                config.target_session_attrs(TargetSessionAttrs::ReadWrite);
            }
            Some(_) => return Err(invalid("url", "its target_session_attrs must be any, read-write or primary")),
        }
        set_account(&mut config, keys, &mut sources);
        session::set_parameters(&mut config, &mut sources, keys.parameters);
        timeouts::set_keepalive(&mut config, &mut sources);
        let connect_timeout = timeouts::set_connect_timeout(&mut config, &mut sources);
        let encryption = Encryption::new(keys, &mut sources, is_same_server)?;
        config.channel_binding(encryption.binding);
        Ok(Self {
            address: hosts.iter().map(display_address).collect::<Vec<_>>().join(","),
            password_file: PasswordFile::new(&config, &mut sources),
            inherited_options: session::inherited_options(&mut sources),
            ignored: sources.ignored.into_iter().chain(sources.losers).collect(),
            config,
            hosts,
            next_host: AtomicUsize::new(0),
            lookup,
            encryption,
            deadline: keys.deadline,
            connect_timeout,
        })
    }

    /// Returns whether both lead to the same database, with the same user and password.
    pub fn has_same_login(&self, other: &Server) -> bool {
        self.hosts == other.hosts
            && self.config.get_dbname() == other.config.get_dbname()
            && self.config.get_user() == other.config.get_user()
            && self.config.get_password() == other.config.get_password()
    }
}

fn hosts(keys: &Keys<'_>, sources: &mut Sources<'_>) -> Result<Vec<(String, u16)>, ExternalError> {
    let url = sources.url;
    let socket = match url.get("socket").filter(|_| keys.host.is_none()) {
        Some(path) => Some(split_socket(path).ok_or_else(|| invalid("url", SOCKET_FORM))?),
        None => None,
    };
    let is_folder = keys.host.as_ref().is_some_and(|host| host.starts_with('/'));
    let host = sources.resolve([
        Setting::of_strategy(if is_folder { "socket_dir" } else { "hostname" }, keys.host.clone()),
        Setting::new(key_name("socket"), socket.map(|(folder, _)| folder.to_owned())),
        // As in libpq, the query overrides the rest of the URL.
        sources.key("socket_dir").or_else(|| sources.key("host")).filter(|host| !host.value.is_empty()),
        Setting::of_main_part("host", url.hosts()),
        sources.in_variable("PGHOST"),
    ]);
    let ports = ports(keys, socket.map(|(_, port)| port), sources)?;
    pair_with_ports(host.as_ref().map_or("localhost", |host| host.value.as_str()), &ports)
}

fn ports(keys: &Keys<'_>, socket_port: Option<u16>, sources: &mut Sources<'_>) -> Result<Vec<u16>, ExternalError> {
    let url = sources.url;
    let in_main = Vec::from_iter(url.main.get_ports().iter().map(u16::to_string)).join(",");
    let candidates = [
        Setting::of_strategy("port", keys.port.map(|port| port.to_string())),
        Setting::new(key_name("socket"), socket_port.map(|port| port.to_string())),
        sources.key("port"),
        Setting::of_main_part("port", Some(in_main)).filter(|port| !port.value.is_empty() && !url.lacks_port),
        sources.in_variable("PGPORT"),
    ];
    // One port for all hosts is the same as that port for each.
    let distinct = |list: &str| {
        let mut ports = Vec::from_iter(list.split(',').map(str::trim));
        ports.dedup();
        ports.join(",")
    };
    let ports = sources.resolve_with(candidates, |used, lost| Conflict::between(&distinct(used), &distinct(lost)));
    if url.lacks_port && ports.as_ref().is_none_or(|ports| ports.name == "PGPORT") {
        if ports.is_some_and(|ports| ports.value.trim().parse() != Ok(DEFAULT_PORT)) {
            let advice = "a URL with a host and no port means 5432, so put the port in the URL";
            sources.ignored.push(Ignored::redirecting("PGPORT", advice));
        }
        return Ok(url.main.get_ports().to_vec());
    }
    let Some(ports) = ports else { return Ok(vec![DEFAULT_PORT]) };
    let parsed: Result<_, _> = ports.value.split(',').map(|port| port.trim().parse()).collect();
    parsed.map_err(|_| invalid("port", "its default is not a number"))
}

/// Sets the user, the database and the password. Unlike in libpq, the URL's main part takes precedence over its query.
fn set_account(config: &mut Config, keys: &Keys<'_>, sources: &mut Sources<'_>) {
    let url = sources.url;
    let main = &url.main;
    let mut resolve = |key: &str, given: Option<&str>, in_main: Option<&[u8]>, query_key: &str, variable: &str| {
        // A template leaves these empty if its variables are not set. As in libpq, that is the same as leaving them out.
        let in_main = in_main.filter(|value| !value.is_empty());
        if in_main.zip(url.get(query_key)).is_some_and(|(in_main, in_query)| in_main != in_query.as_bytes()) {
            sources.ignored.push(Ignored::redirecting(key_name(query_key), "the part before the ? takes precedence"));
        }
        let candidates = [
            Setting::of_strategy(key, given.map(Vec::<u8>::from)),
            Setting::of_main_part(key, in_main.map(<[u8]>::to_vec)).or(sources.key(query_key).map(Setting::convert)),
            sources.in_variable(variable).map(Setting::convert),
        ];
        sources.resolve(candidates).map(|setting| setting.value)
    };
    let user = resolve("username", keys.username, main.get_user().map(str::as_bytes), "user", "PGUSER");
    if let Some(user) = user.filter(|user| !user.is_empty()) {
        config.user(String::from_utf8_lossy_owned(user));
    }
    if let Some(password) = resolve("password", keys.password, main.get_password(), "password", "PGPASSWORD") {
        config.password(password);
    }
    let database = resolve("database", keys.database, main.get_dbname().map(str::as_bytes), "dbname", "PGDATABASE");
    if let Some(database) = database.filter(|database| !database.is_empty()) {
        config.dbname(String::from_utf8_lossy_owned(database));
    }
}

/// Splits a list of hosts. As in libpq, there is one port for all or one for each.
fn pair_with_ports(hosts: &str, ports: &[u16]) -> Result<Vec<(String, u16)>, ExternalError> {
    let hosts: Vec<String> = hosts.split(',').map(|host| host.trim().to_owned()).collect();
    if hosts.len() > 1 && ports.len() > 1 && hosts.len() != ports.len() {
        return Err(invalid("port", "there must be one for all hosts, or one for each"));
    }
    Ok(hosts.into_iter().zip(ports.iter().copied().cycle()).collect())
}

fn display_address((host, port): &(String, u16)) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Splits the path of a server's Unix socket into its folder and its port.
pub fn split_socket(path: &str) -> Option<(&str, u16)> {
    let (folder, port) = path.rsplit_once("/.s.PGSQL.")?;
    Some((folder, port.parse().ok()?))
}

pub(super) fn invalid(key: &'static str, reason: &str) -> ExternalError {
    ExternalError::Setting { key, reason: reason.to_owned() }
}
