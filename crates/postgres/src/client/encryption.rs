//! Decides whether a connection uses TLS and what it verifies, and builds its connector.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use tokio::io::{AsyncRead, AsyncWrite};
use tokio_postgres::config::{ChannelBinding, SslMode};
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::Keys;
use super::ignored::{Ignored, key_name};
use super::server::invalid;
use super::sources::{Conflict, Setting, Sources};
use beamline_util::ExternalError;
use beamline_util::tls::{self, SslOptions};

const UNKNOWN_MODE: &str = "the URL or PGSSLMODE has an unknown TLS mode";

/// The values of `sslmode`. `require` is the same as `verify-full`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Mode {
    Disable,
    Allow,
    Prefer,
    VerifyCa,
    VerifyFull,
}

impl Mode {
    fn parse(text: &str) -> Option<Mode> {
        match text {
            "disable" => Some(Mode::Disable),
            "allow" => Some(Mode::Allow),
            "prefer" => Some(Mode::Prefer),
            "verify-ca" => Some(Mode::VerifyCa),
            "require" | "verify-full" => Some(Mode::VerifyFull),
            _ => None,
        }
    }

    /// The strategy's `ssl` comes first, then Ecto's `ssl` in the URL, then `sslmode`.
    fn choose(
        keys: &Keys<'_>,
        sources: &mut Sources<'_>,
        authority: Option<&Setting>,
        is_same_server: bool,
    ) -> Result<Mode, ExternalError> {
        let in_url: Option<bool> =
            sources.url.get("ssl").map(str::parse).transpose().map_err(|_| invalid("ssl", UNKNOWN_MODE))?;
        let switches = [
            Setting::of_strategy("ssl", keys.ssl.map(|is_on| is_on.to_string())),
            Setting::new(key_name("ssl"), in_url.map(|is_on| is_on.to_string())),
        ];
        let switch = resolve_strictness(sources, switches, is_same_server);
        let switched = switch.map(|switch| if switch.value == "true" { Mode::VerifyFull } else { Mode::Disable });
        let Some(named) = named_mode(sources, is_same_server) else {
            // As in libpq, asking for the system's CAs is asking to verify.
            // So is naming a CA, unless only the shell does, which may mean another server.
            let names_ca = sources.url.get("sslrootcert").is_some_and(|file| !file.is_empty())
                || (keys.ssl_opts.cacertfile.is_some() && !keys.ssl_opts.verify_none);
            let default = match authority.map(|authority| authority.value.as_str()) {
                Some("system") => Mode::VerifyFull,
                _ if names_ca => Mode::VerifyCa,
                _ => Mode::Prefer,
            };
            return Ok(switched.unwrap_or(default));
        };
        let parsed = Mode::parse(&named.value);
        if switched.is_some() && switched != parsed {
            sources.ignored.push(Ignored::new(named.name, "`ssl` takes precedence"));
        }
        switched.or(parsed).ok_or_else(|| invalid("ssl", UNKNOWN_MODE))
    }

    fn is_optional(self) -> bool {
        matches!(self, Mode::Allow | Mode::Prefer)
    }
}

/// Finds `sslmode` or its older form `requiressl`, which libpq reads as `require` if it starts with 1.
fn named_mode(sources: &mut Sources<'_>, is_same_server: bool) -> Option<Setting> {
    let in_url = sources.key("sslmode");
    let in_variable = sources.in_variable("PGSSLMODE");
    let older_key = sources.key("requiressl");
    let is_replaced = in_url.is_some() || (older_key.is_none() && in_variable.is_some());
    let older = match older_key.or_else(|| sources.in_variable("PGREQUIRESSL")) {
        Some(older) if older.value.starts_with('1') && !is_replaced => {
            Some(Setting { value: "require".to_owned(), ..older })
        }
        Some(older) => {
            sources.ignored.push(Ignored::new(older.name, "use only `sslmode`"));
            None
        }
        None => None,
    };
    resolve_strictness(sources, [in_url, older, in_variable], is_same_server)
}

/// Resolves `ssl`, `sslmode` or `channel_binding`, and warns if a value that rules out plain text loses to one that does not.
fn resolve_strictness<const N: usize>(
    sources: &mut Sources<'_>,
    candidates: [Option<Setting>; N],
    is_same_server: bool,
) -> Option<Setting> {
    let is_full = |value: &str| matches!(value, "require" | "verify-full");
    let is_strict = |value: &str| is_full(value) || matches!(value, "true" | "verify-ca");
    sources.resolve_with(candidates, |used, lost| {
        if is_full(used) && is_full(lost) {
            Conflict::Agrees
        } else if is_same_server && is_strict(lost) && !is_strict(used) {
            Conflict::IsStricter
        } else {
            Conflict::between(used, lost)
        }
    })
}

/// Resolves a file that the strategy's `ssl_opts` can name too.
fn resolve_file(
    sources: &mut Sources<'_>,
    key: &str,
    given: Option<PathBuf>,
    other: Option<Setting>,
) -> Option<PathBuf> {
    sources.resolve([Setting::of_strategy(key, given), other.map(Setting::convert)]).map(|file| file.value)
}

/// The TLS settings of a server.
pub(super) struct Encryption {
    pub(super) mode: Mode,
    pub(super) binding: ChannelBinding,
    pub(super) options: SslOptions,
    /// Whether the strategy's `ssl` or `ssl_opts` is in use. Otherwise advice must name the URL's keys.
    pub(super) has_keys: bool,
}

impl Encryption {
    pub(super) fn new(
        keys: &Keys<'_>,
        sources: &mut Sources<'_>,
        is_same_server: bool,
    ) -> Result<Encryption, ExternalError> {
        let authority = sources.setting("sslrootcert", "PGSSLROOTCERT");
        let mode = Mode::choose(keys, sources, authority.as_ref(), is_same_server)?;
        let bindings = [sources.key("channel_binding"), sources.in_variable("PGCHANNELBINDING")];
        let binding = resolve_strictness(sources, bindings, is_same_server).map(|binding| binding.value);
        let binding = match binding.as_deref() {
            None | Some("prefer") => ChannelBinding::Prefer,
            Some("require") => ChannelBinding::Require,
            Some("disable") => ChannelBinding::Disable,
            Some(_) => {
                return Err(invalid(
                    "url",
                    "its channel_binding or PGCHANNELBINDING must be disable, prefer or require",
                ));
            }
        };
        let mut options = keys.ssl_opts.clone();
        if let Some(authority) = &authority
            && mode.is_optional()
        {
            sources.ignored.push(Ignored::new(authority.name.as_str(), "set sslmode=verify-full to verify the server"));
        }
        let authority = resolve_file(sources, "cacertfile", options.cacertfile.clone(), authority);
        if options.cacertfile.is_none() && !mode.is_optional() {
            options.cacertfile = authority.filter(|file| file.as_os_str() != "system");
        }
        let certificate = sources.setting("sslcert", "PGSSLCERT");
        options.certfile = resolve_file(sources, "certfile", options.certfile.take(), certificate);
        let key = sources.setting("sslkey", "PGSSLKEY");
        options.keyfile = resolve_file(sources, "keyfile", options.keyfile.take(), key);
        let given = Setting::of_strategy("server_name_indication", options.server_name_indication.take());
        let server_name = sources.resolve([given, sources.key("ssl_server_name")]);
        options.server_name_indication = server_name.map(|name| name.value);
        let has_keys = keys.ssl.is_some() || keys.ssl_opts != SslOptions::default();
        // A mode that names its check keeps it.
        let may_skip_check = sources.url.get("ssl") == Some("true") && !has_keys;
        match sources.key("ssl_verify") {
            Some(verify) if verify.value == "none" && may_skip_check => options.verify_none = true,
            Some(verify) => sources.ignored.push(Ignored::new(verify.name, "its only use is ssl=true&ssl_verify=none")),
            None => {}
        }
        // A mode that also accepts plain text gains nothing from rejecting a certificate.
        options.verify_none |= mode.is_optional();
        // Anyone can get a certificate from the system's CAs, so the name is still checked without a CA file.
        let checks_only_ca = mode == Mode::VerifyCa && options.cacertfile.is_some();
        tls::skip_name_check(&mut options, checks_only_ca);
        Ok(Encryption { mode, binding, options, has_keys })
    }

    /// Returns how to connect over TCP, and what to try if the server refuses that.
    pub(super) fn attempts(&self) -> (SslMode, Option<SslMode>) {
        match self.mode {
            Mode::Disable => (SslMode::Disable, None),
            Mode::Allow if self.binding != ChannelBinding::Require => (SslMode::Disable, Some(SslMode::Prefer)),
            Mode::Prefer if self.binding != ChannelBinding::Require => (SslMode::Prefer, Some(SslMode::Disable)),
            _ => (SslMode::Require, None),
        }
    }

    /// Reads the files, so that a renewed certificate needs no restart.
    pub(super) async fn connector(&self, mode: SslMode) -> Result<Connector, ExternalError> {
        let config = match mode {
            // The connector is required but not used, so its files need not exist.
            SslMode::Disable => {
                let mut options = SslOptions::default();
                options.verify_none = true;
                tls::load(&options).await?
            }
            _ => self.load().await?,
        };
        Ok(Connector {
            rustls: MakeRustlsConnect::new(config),
            server_name: tls::server_name(&self.options).map(str::to_owned),
            has_started: Arc::default(),
        })
    }

    async fn load(&self) -> Result<rustls::ClientConfig, ExternalError> {
        match tls::load(&self.options).await {
            // The server may not ask for a certificate, and the alternative is plain text.
            Err(_) if self.mode.is_optional() => {
                let name = "the client certificate (`sslcert`, PGSSLCERT or `certfile`)";
                Ignored::new(name, "it or its key is missing or invalid").log();
                let mut options = self.options.clone();
                options.certfile = None;
                tls::load(&options).await
            }
            Err(ExternalError::Setting { reason, .. }) if !self.has_keys => {
                Err(invalid("url", &format!("{reason}; check sslrootcert, sslcert and sslkey, and their PG variables")))
            }
            result => result,
        }
    }
}

/// A TLS connector that can expect another name than the host's, and records whether the server offered TLS.
#[derive(Clone)]
pub(super) struct Connector {
    rustls: MakeRustlsConnect,
    server_name: Option<String>,
    has_started: Arc<AtomicBool>,
}

impl Connector {
    /// Returns whether this connector or a clone has started a handshake.
    pub(super) fn has_started(&self) -> bool {
        self.has_started.load(Relaxed)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> MakeTlsConnect<S> for Connector {
    type Stream = <MakeRustlsConnect as MakeTlsConnect<S>>::Stream;
    type TlsConnect = Handshake<<MakeRustlsConnect as MakeTlsConnect<S>>::TlsConnect>;
    type Error = <MakeRustlsConnect as MakeTlsConnect<S>>::Error;

    fn make_tls_connect(&mut self, host: &str) -> Result<Self::TlsConnect, Self::Error> {
        let name = self.server_name.as_deref().unwrap_or(host);
        let inner = MakeTlsConnect::<S>::make_tls_connect(&mut self.rustls, name)?;
        Ok(Handshake { inner, has_started: Arc::clone(&self.has_started) })
    }
}

/// The handshake of one connection.
pub(super) struct Handshake<T> {
    inner: T,
    has_started: Arc<AtomicBool>,
}

impl<S, T: TlsConnect<S>> TlsConnect<S> for Handshake<T> {
    type Stream = T::Stream;
    type Error = T::Error;
    type Future = T::Future;

    fn connect(self, stream: S) -> T::Future {
        self.has_started.store(true, Relaxed);
        self.inner.connect(stream)
    }
}
