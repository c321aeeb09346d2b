//! Resolves where and how to connect: the keys come first, then the URL, then the `PG` variables.

use std::{collections::HashMap, sync::atomic::AtomicUsize, time::Duration};

use tokio_postgres::{
    Config,
    config::{Host, SslMode, TargetSessionAttrs},
};

use crate::ServiceError;
use crate::tls::SslOptions;

const DEFAULT_PORT: u16 = 5432;

/// The message for an invalid socket path.
pub const SOCKET_FORM: &str = "`socket` must be a path that ends in /.s.PGSQL.PORT";
const UNKNOWN_MODE: &str = "the URL or PGSSLMODE has an unknown TLS mode";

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
    pub(super) tls: SslOptions,
    /// The mode to try if the server rejects the one in `config`.
    pub(super) second_mode: Option<SslMode>,
    /// The host and port, for error messages.
    pub(super) address: String,
    pub(super) deadline: Duration,
}

impl Server {
    /// Combines the keys with the URL and the variables.
    pub fn new(keys: &Keys<'_>, variable: &dyn Fn(&str) -> Option<String>) -> Result<Self, ServiceError> {
        let named_host = keys.host.clone();
        let url = match keys.url {
            Some(url) => Some(url.to_owned()),
            None => variable("DATABASE_URL").filter(|_| named_host.is_none()),
        };
        let (url, query) = url.as_deref().map(parse_url).transpose()?.unwrap_or_default();
        let fallback = |parameter: &str, name: &str| query.get(parameter).cloned().or_else(|| variable(name));
        let text = |key: Option<&str>, from_url: Option<&str>, parameter, name| {
            key.or(from_url).map(str::to_owned).or_else(|| fallback(parameter, name))
        };

        let url_hosts = url.get_hosts().iter().map(|host| match host {
            Host::Tcp(name) => name.clone(),
            #[cfg(unix)]
            Host::Unix(folder) => folder.display().to_string(),
        });
        let url_host = Some(url_hosts.collect::<Vec<_>>().join(","));
        let socket = match query.get("socket").filter(|_| named_host.is_none()) {
            Some(path) => Some(split_socket(path).ok_or_else(|| invalid("url", SOCKET_FORM))?),
            None => None,
        };
        // As in libpq, the query overrides the rest of the URL.
        let query_host = query.get("socket_dir").or(query.get("host")).filter(|host| !host.is_empty()).cloned();
        let host = named_host.or(socket.map(|(folder, _)| folder.to_owned())).or(query_host);
        let host = host.or(url_host.filter(|host| !host.is_empty())).or_else(|| variable("PGHOST"));
        let host = host.unwrap_or_else(|| "localhost".to_owned());
        let ports = match (keys.port.or(socket.map(|(_, port)| port)), fallback("port", "PGPORT")) {
            (Some(port), _) => vec![port],
            _ if !url.get_ports().is_empty() && !query.contains_key("port") => url.get_ports().to_vec(),
            (None, Some(ports)) => {
                let parsed: Result<_, _> = ports.split(',').map(|port| port.trim().parse()).collect();
                parsed.map_err(|_| invalid("port", "its default is not a number"))?
            }
            (None, None) => vec![DEFAULT_PORT],
        };
        let hosts = pair_with_ports(&host, &ports)?;
        let mut config = Config::new();
        config.application_name("beamline");
        match fallback("target_session_attrs", "PGTARGETSESSIONATTRS").as_deref() {
            None | Some("any") if hosts.len() == 1 => {}
            // Everything that Beamline does needs the primary.
            None | Some("any" | "read-write" | "primary") => {
                config.target_session_attrs(TargetSessionAttrs::ReadWrite);
            }
            Some(_) => return Err(invalid("url", "its target_session_attrs must be any, read-write or primary")),
        }
        if let Some(user) = text(keys.username, url.get_user(), "user", "PGUSER") {
            config.user(user);
        }
        if let Some(database) = text(keys.database, url.get_dbname(), "dbname", "PGDATABASE") {
            config.dbname(database);
        }
        let password = keys.password.map(str::as_bytes).or(url.get_password());
        if let Some(password) =
            password.map(<[u8]>::to_vec).or_else(|| fallback("password", "PGPASSWORD").map(Vec::from))
        {
            config.password(password);
        }
        set_parameters(&mut config, query.get("options"), keys.parameters);

        let url_mode = match query.get("ssl").map(String::as_str) {
            Some("true") => Some("require".to_owned()),
            Some("false") => None,
            Some(_) => return Err(invalid("ssl", UNKNOWN_MODE)),
            None => fallback("sslmode", "PGSSLMODE"),
        };
        let url_modes = match url_mode.as_deref() {
            Some("require" | "verify-ca" | "verify-full") => (SslMode::Require, None),
            Some("prefer") => (SslMode::Prefer, Some(SslMode::Disable)),
            Some("allow") => (SslMode::Disable, Some(SslMode::Prefer)),
            Some("disable") | None => (SslMode::Disable, None),
            Some(_) => return Err(invalid("ssl", UNKNOWN_MODE)),
        };
        let (mode, second_mode) = match keys.ssl {
            Some(true) => (SslMode::Require, None),
            Some(false) => (SslMode::Disable, None),
            None => url_modes,
        };
        config.ssl_mode(mode);
        let mut tls = keys.ssl_opts.clone();
        let authority = fallback("sslrootcert", "PGSSLROOTCERT").filter(|path| path != "system");
        tls.cacertfile = tls.cacertfile.or(authority.map(Into::into));
        tls.certfile = tls.certfile.or(fallback("sslcert", "PGSSLCERT").map(Into::into));
        tls.keyfile = tls.keyfile.or(fallback("sslkey", "PGSSLKEY").map(Into::into));
        // A mode that also accepts plain text gains nothing from rejecting a certificate.
        tls.verify_none |= second_mode.is_some();
        // Anyone can get a certificate from the system's CAs, so the name is still checked without a CA file.
        tls.skips_name_check =
            keys.ssl.is_none() && url_mode.as_deref() == Some("verify-ca") && tls.cacertfile.is_some();

        let address = hosts.iter().map(display_address).collect::<Vec<_>>().join(",");
        Ok(Self { config, hosts, next_host: AtomicUsize::new(0), tls, second_mode, address, deadline: keys.deadline })
    }
}

/// Splits a list of hosts. As in libpq, there is one port for all or one for each.
fn pair_with_ports(hosts: &str, ports: &[u16]) -> Result<Vec<(String, u16)>, ServiceError> {
    let hosts: Vec<String> = hosts.split(',').map(|host| host.trim().to_owned()).collect();
    if hosts.len() > 1 && ports.len() > 1 && hosts.len() != ports.len() {
        return Err(invalid("port", "there must be one for all hosts, or one for each"));
    }
    Ok(hosts.into_iter().zip(ports.iter().copied().cycle()).collect())
}

fn display_address((host, port): &(String, u16)) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Splits a URL into its main part and its query. `tokio-postgres` would reject Ecto's parameters, such as `pool_size`.
fn parse_url(url: &str) -> Result<(Config, HashMap<String, String>), ServiceError> {
    let malformed = || invalid("url", "it or DATABASE_URL is not postgres://USER:PASSWORD@HOST/DATABASE");
    let (url, query) = url.trim().split_once('?').unwrap_or((url.trim(), ""));
    let (_scheme, rest) = url.split_once("://").ok_or_else(malformed)?;
    let (account, location) = split_account(rest);
    let query: HashMap<String, String> = form_urlencoded::parse(query.as_bytes()).into_owned().collect();
    // The real host comes later, so the one that we found is part of the password and must not be logged.
    let has_host_in_path = location.split_once('@').is_some_and(|(_, after)| after.contains('/'));
    if has_host_in_path || query.keys().any(|key| key.contains('@')) {
        return Err(invalid(
            "url",
            "its host is ambiguous; percent-encode @, / and ? in the password as %40, %2F and %3F",
        ));
    }
    let account = account.map(|account| format!("{}@", account.replace('@', "%40"))).unwrap_or_default();
    // The parser's errors can quote the password.
    let config = format!("postgres://{account}{location}").parse().map_err(|_| malformed())?;
    Ok((config, query))
}

/// Splits `USER:PASSWORD@HOST/DATABASE` at the `@` before the host. As in Ecto, the password can contain others.
fn split_account(text: &str) -> (Option<&str>, &str) {
    let Some(first) = text.find('@') else { return (None, text) };
    let host_end = text[first..].find('/').map_or(text.len(), |offset| first + offset);
    let last = text[..host_end].rfind('@').unwrap_or(first);
    (Some(&text[..last]), &text[last + 1..])
}

/// Splits the path of a server's Unix socket into its folder and its port.
pub fn split_socket(path: &str) -> Option<(&str, u16)> {
    let (folder, port) = path.rsplit_once("/.s.PGSQL.")?;
    Some((folder, port.parse().ok()?))
}

/// Applies the URL's `options` and the `parameters` table. Poolers accept `application_name`, but often no others.
fn set_parameters(config: &mut Config, url_options: Option<&String>, parameters: &[(String, String)]) {
    let mut options: Vec<String> = url_options.cloned().into_iter().collect();
    for (name, value) in parameters {
        if name == "application_name" {
            config.application_name(value);
        } else {
            options.push(format!("-c {}", format!("{name}={value}").replace('\\', r"\\").replace(' ', r"\ ")));
        }
    }
    if !options.is_empty() {
        config.options(options.join(" "));
    }
}

fn invalid(key: &'static str, reason: &str) -> ServiceError {
    ServiceError::Setting { key, reason: reason.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(keys: &Keys<'_>, variables: &[(&str, &str)]) -> Result<Server, ServiceError> {
        Server::new(keys, &|name| variables.iter().find(|(found, _)| *found == name).map(|(_, it)| (*it).to_owned()))
    }

    #[test]
    fn reads_an_ecto_url() {
        let url = "ecto://shop:p%40ss@[fd00::1]:6543/shop_prod?ssl=true&pool_size=10\n";
        let Server { config, address, .. } = resolve(&Keys::default(), &[("DATABASE_URL", url)]).unwrap();
        assert_eq!((address.as_str(), config.get_ssl_mode()), ("[fd00::1]:6543", SslMode::Require));
        assert_eq!((config.get_user(), config.get_dbname()), (Some("shop"), Some("shop_prod")));
        assert_eq!(config.get_password(), Some(&b"p@ss"[..]));
    }

    #[test]
    fn prefers_keys_to_the_url_and_the_url_to_variables() {
        let url = Some("postgres://url@db/?sslmode=verify-full&sslrootcert=ca.pem");
        let keys = Keys { url, port: Some(1), ..Keys::default() };
        let server = resolve(&keys, &[("PGUSER", "variable"), ("PGDATABASE", "shop"), ("PGPORT", "2")]).unwrap();
        assert_eq!((server.config.get_user(), server.config.get_dbname()), (Some("url"), Some("shop")));
        assert_eq!((server.address.as_str(), server.tls.cacertfile), ("db:1", Some("ca.pem".into())));
    }

    #[test]
    fn looks_for_the_primary_among_several_hosts() {
        for url in ["postgres://a:1,[::1]/shop", "postgres:///shop?host=a,::1&port=1,5432"] {
            let server = resolve(&Keys::default(), &[("DATABASE_URL", url)]).unwrap();
            assert_eq!(server.address, "a:1,[::1]:5432");
            assert_eq!(server.config.get_target_session_attrs(), TargetSessionAttrs::ReadWrite);
        }
        for url in ["postgres://a,b?target_session_attrs=standby", "postgres://a,b?port=1,2,3"] {
            assert!(resolve(&Keys::default(), &[("DATABASE_URL", url)]).is_err(), "{url}");
        }
    }

    #[test]
    fn never_sends_the_password_of_database_url_to_another_host() {
        let keys = Keys { host: Some("other".into()), ..Keys::default() };
        let server = resolve(&keys, &[("DATABASE_URL", "postgres://shop:hunter2@db/shop")]).unwrap();
        assert_eq!((server.address.as_str(), server.config.get_password()), ("other:5432", None));
    }

    #[test]
    fn rejects_invalid_urls_without_quoting_them() {
        for url in ["hunter2", "postgres://a:hunter2@db:port/x", "postgres://db?sslmode=hunter2"] {
            let error = resolve(&Keys::default(), &[("DATABASE_URL", url)]).err().unwrap();
            assert!(!format!("{error} {error:?}").contains("hunter2"), "{error}");
        }
    }
}
