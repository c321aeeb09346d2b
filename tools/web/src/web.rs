//! The [`Web`] builder, which configures and serves the site.

use std::fmt;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
#[cfg(feature = "notebook")]
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use beamline_doctor::Options;
use beamline_node::Node;
use beamline_observe::Sampler;
use beamline_observe::recording::Recording;
use beamline_proto::NodeName;
use tokio::net::TcpListener;

use crate::dashboard;
use crate::metrics;
#[cfg(feature = "notebook")]
use crate::notebook::{self, Library, Runtime, UnsavedNotebook};
use crate::site::access::{Access, AllowedHosts, Credentials, Password, SessionTimeouts, Token};
use crate::site::{MetricsRenderer, Permissions, Site, SiteConfig, build_router, server};

/// A builder for the dashboard and notebook site.
///
/// Configure it, then either [serve](Web::serve) it or [mount](Web::router) it in an axum application.
///
/// | setting | default |
/// | --- | --- |
/// | authentication | a random token, generated for each `Web` |
/// | permissions | view statistics and names, but no process contents and no changes |
/// | allowed hosts | `localhost`, `127.0.0.1`, `[::1]`, and the IP address that the client connected to |
/// | session timeout | 8 hours without a request or an open page, and 7 days at most |
/// | listen address | loopback only, unless a [password](Web::password) is set |
#[must_use = "the site does nothing until it is served or mounted"]
pub struct Web {
    node: Node,
    base: String,
    targets: Vec<NodeName>,
    permissions: Permissions,
    token: Token,
    view_token: Token,
    single_use_tokens: Vec<Token>,
    password: Option<Password>,
    hosts: AllowedHosts,
    timeouts: SessionTimeouts,
    trusts_proxy: bool,
    is_preauthenticated: bool,
    insecure_listen: bool,
    metrics: Option<MetricsRenderer>,
    doctor: Option<Options>,
    sampler: Option<Sampler>,
    recording: Option<Arc<Recording>>,
    #[cfg(feature = "notebook")]
    notebooks: Option<Library>,
    start: String,
    #[cfg(feature = "notebook")]
    runtime: Option<Runtime>,
}

/// An error that prevented the site from being served, or from shutting down cleanly.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServeError {
    /// The listener is not on loopback, so others on the network could try to sign in or intercept the token. Set a
    /// [password](Web::password) or call [`Web::insecure_listen`].
    #[error(
        "cannot serve on {0}: it is not a loopback address, so anyone who can reach it could try to sign in; set a \
         password of at least 12 characters, or pass --insecure-listen"
    )]
    Exposed(SocketAddr),
    /// The listener's local address could not be read.
    #[error("cannot get the listener's address")]
    Listener(#[from] io::Error),
    /// The site has stopped, but these notebooks could not be saved.
    #[cfg(feature = "notebook")]
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    Unsaved(Vec<UnsavedNotebook>),
}

/// The error returned by [`Web::allow_host`] for an invalid host name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid host name {0:?}; use a name such as ops.example.com, or ops.example.com:8443 for a single port")]
pub struct HostError(String);

impl Web {
    /// Creates a site that shows the cluster `node` belongs to.
    pub fn new(node: &Node) -> Self {
        let hours = |hours: u64| Duration::from_secs(hours * 60 * 60);
        Self {
            node: node.clone(),
            base: String::new(),
            targets: Vec::new(),
            permissions: Permissions::VIEW,
            token: Token::random(),
            view_token: Token::random(),
            single_use_tokens: Vec::new(),
            password: None,
            hosts: AllowedHosts::default(),
            timeouts: SessionTimeouts { idle: hours(8), absolute: hours(7 * 24) },
            trusts_proxy: false,
            is_preauthenticated: false,
            insecure_listen: false,
            metrics: None,
            doctor: None,
            sampler: None,
            recording: None,
            #[cfg(feature = "notebook")]
            notebooks: None,
            start: "/".to_owned(),
            #[cfg(feature = "notebook")]
            runtime: None,
        }
    }

    /// Sets the mount path, such as `/beamline`, which prefixes every link. Pass the same path to [`Router::nest`].
    pub fn at(mut self, path: &str) -> Self {
        let path = path.trim_matches('/');
        self.base = if path.is_empty() { String::new() } else { format!("/{path}") };
        self
    }

    /// Shows the cluster that `node` belongs to instead of the local node's.
    ///
    /// This is for tools that are not cluster members. Call it repeatedly to show several clusters, or to provide
    /// several entry points into one.
    pub fn target(mut self, node: NodeName) -> Self {
        self.targets.push(node);
        self
    }

    /// Uses an existing sampler, for example to share its queries with a recorder. The sampler's settings replace
    /// [`target`](Web::target) and [`doctor`](Web::doctor).
    pub fn sampler(mut self, sampler: Sampler) -> Self {
        self.sampler = Some(sampler);
        self
    }

    /// Shows a recording instead of the live cluster.
    pub fn replay(mut self, recording: Recording) -> Self {
        self.recording = Some(Arc::new(recording));
        self
    }

    /// Allows visitors to view the messages, dictionaries and state of processes, which might contain secrets.
    pub fn reveal(mut self) -> Self {
        self.permissions = self.permissions.union(Permissions::REVEAL);
        self
    }

    /// Allows visitors to kill processes, and to retry or discard the failed work of stored entities.
    /// This does not imply [`reveal`](Web::reveal).
    pub fn allow_destructive(mut self) -> Self {
        self.permissions = self.permissions.union(Permissions::ACT);
        self
    }

    /// Serves the notebooks in `folder`. The sign-in link opens `path`, a notebook or subfolder within it.
    ///
    /// Anyone who signs in can edit the notebooks and **run code** on any node they name. Files outside `folder` are
    /// not served.
    ///
    /// # Errors
    /// Fails if the folder cannot be read.
    #[cfg(feature = "notebook")]
    pub fn notebooks(mut self, folder: &Path, path: &str) -> io::Result<Self> {
        self.notebooks = Some(Library::new(folder)?);
        self.start = notebook::url_path(path);
        self.permissions = Permissions::EVAL;
        Ok(self)
    }

    /// Attaches notebooks to `node` when they are opened. This does not run any cells.
    #[cfg(feature = "notebook")]
    pub fn runtime(mut self, node: NodeName) -> Self {
        self.runtime = Some(Runtime::Attached(node));
        self
    }

    /// Starts a separate Elixir process for each notebook that is opened, in which `Mix.install` installs packages.
    ///
    /// `elixir` must be on the `PATH`. Anyone who signs in can then **run code on this machine**.
    #[cfg(feature = "notebook")]
    pub fn standalone_runtime(mut self) -> Self {
        self.runtime = Some(Runtime::Standalone);
        self
    }

    /// Removes every permission except viewing, along with the routes that need one. Call this last, because other
    /// methods can add permissions again.
    pub fn readonly(mut self) -> Self {
        self.permissions = Permissions::VIEW;
        self
    }

    /// Sets the full-access token instead of generating one.
    pub fn token(mut self, token: Token) -> Self {
        self.token = token;
        self
    }

    /// Requires a password instead of the full-access token.
    pub fn password(mut self, password: Password) -> Self {
        self.password = Some(password);
        self
    }

    /// Accepts requests for another host name, such as `ops.example.com`, or `ops.example.com:8443` for a single port.
    ///
    /// # Errors
    /// Fails if `name` is not a valid host name.
    pub fn allow_host(mut self, name: &str) -> Result<Self, HostError> {
        if self.hosts.allow(name) { Ok(self) } else { Err(HostError(name.to_owned())) }
    }

    /// Sets the session timeouts. A session expires after `idle` without a request or an open page, and after
    /// `absolute` at the latest.
    pub fn sessions(mut self, idle: Duration, absolute: Duration) -> Self {
        self.timeouts = SessionTimeouts { idle, absolute };
        self
    }

    /// Trusts `X-Forwarded-For` and `X-Forwarded-Proto`. Use this only behind a proxy that sets both headers itself.
    pub fn trust_proxy(mut self) -> Self {
        self.trusts_proxy = true;
        self
    }

    /// Disables sign-in, for applications that authenticate users themselves. Host, origin and CSRF checks still apply.
    pub fn already_authenticated(mut self) -> Self {
        self.is_preauthenticated = true;
        self
    }

    /// Allows a non-loopback listener without a password. The token is then the only protection, and there is no TLS.
    pub fn insecure_listen(mut self) -> Self {
        self.insecure_listen = true;
        self
    }

    /// Adds your application's metrics to `/metrics`, ahead of the cluster metrics.
    ///
    /// `render` must return the Prometheus text format. With `metrics-exporter-prometheus`, pass
    /// `move || handle.render()`.
    ///
    /// If your application has no recorder, use `MetricsRecorder::install()`.
    pub fn metrics(mut self, render: impl Fn() -> String + Send + Sync + 'static) -> Self {
        self.metrics = Some(Arc::new(render));
        self
    }

    /// Enables the checks on the doctor page, using the cookies and ports in `options`. Nothing about the cookies is
    /// shown.
    pub fn doctor(mut self, options: Options) -> Self {
        self.doctor = Some(options);
        self
    }

    /// Returns the full-access token. It is not accepted if a password is set.
    pub fn main_token(&self) -> &Token {
        &self.token
    }

    /// Returns a view-only token, for example for Prometheus or a wall display.
    pub fn view_token(&self) -> &Token {
        &self.view_token
    }

    /// Returns the sign-in link for an `origin` such as `http://127.0.0.1:4040`.
    ///
    /// The link includes the token, unless a password is set or sign-in is disabled.
    pub fn sign_in_url(&self, origin: &str) -> String {
        let site = self.start_url(origin);
        if self.password.is_some() || self.is_preauthenticated { site } else { with_token(&site, &self.token) }
    }

    /// Returns a sign-in link that works only once, within a minute of the site starting.
    ///
    /// Use it where other users could see the link, such as on a browser's command line.
    pub fn single_use_url(&mut self, origin: &str) -> String {
        let token = Token::random();
        let address = with_token(&self.start_url(origin), &token);
        self.single_use_tokens.push(token);
        address
    }

    fn start_url(&self, origin: &str) -> String {
        let path = match (self.base.as_str(), self.start.as_str()) {
            ("", start) => start.to_owned(),
            (base, "/") => base.to_owned(),
            (base, start) => format!("{base}{start}"),
        };
        format!("{}{path}", origin.trim_end_matches('/'))
    }

    /// Returns the site's router. Pass it to [`Router::nest`] with the path given to [`at`](Web::at).
    ///
    /// Notebooks autosave after a few seconds, so the most recent edits are lost when the application exits.
    /// [`serve`](Web::serve) also saves them at shutdown.
    ///
    /// Unlike `serve`, the router does not limit connections or slow clients, so your application must do that.
    pub fn router(self) -> Router {
        self.build().0
    }

    fn build(self) -> (Router, Site) {
        let credentials = Credentials::new(&self.view_token, &self.token, self.password.as_ref(), self.permissions);
        for token in &self.single_use_tokens {
            credentials.add_single_use(token);
        }
        let mut access = Access::new(self.hosts, credentials, self.timeouts);
        if self.trusts_proxy {
            access = access.trust_proxy();
        }
        if self.is_preauthenticated {
            access = access.preauthenticated(self.permissions);
        }
        let Self { node, base, targets, doctor, permissions, metrics, recording, .. } = self;
        let sampler = self.sampler.unwrap_or_else(|| Sampler::new(&node, targets, doctor));
        #[cfg(feature = "notebook")]
        let notebooks = self.notebooks.map(|notebooks| notebooks.attached_to(self.runtime));
        let site = Site::new(SiteConfig {
            node,
            base,
            sampler,
            recording,
            permissions,
            access,
            metrics,
            #[cfg(feature = "notebook")]
            notebooks,
        });
        let pages = metrics::routes(dashboard::routes(&site, Router::new()));
        #[cfg(feature = "notebook")]
        let pages = notebook::routes(&site, pages);
        (build_router(&site, pages), site)
    }

    /// Serves the site until its node stops.
    ///
    /// # Errors
    /// Fails if the listener is not on loopback, unless a [password](Web::password) is required or
    /// [`insecure_listen`](Web::insecure_listen) is set. Also fails if a notebook cannot be saved at shutdown.
    pub async fn serve(self, listener: TcpListener) -> Result<(), ServeError> {
        self.serve_until(listener, std::future::pending()).await
    }

    /// Serves the site until `shutdown` completes or the node stops, then disconnects open pages and saves notebooks.
    ///
    /// # Errors
    /// Fails in the same cases as [`serve`](Web::serve).
    pub async fn serve_until(
        self,
        listener: TcpListener,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), ServeError> {
        let address = listener.local_addr()?;
        self.check_listen(address)?;
        let node = self.node.clone();
        let shutdown = async {
            tokio::select! {
                () = shutdown => {}
                _ = node.stopped() => {}
            }
        };
        // Links include the base path, so the routes must be served under it.
        let base = self.base.clone();
        let (router, site) = self.build();
        let router = if base.is_empty() { router } else { Router::new().nest(&base, router) };
        server::serve(listener, router, shutdown).await;
        save_notebooks(site).await
    }

    fn check_listen(&self, address: SocketAddr) -> Result<(), ServeError> {
        let is_loopback = address.ip().to_canonical().is_loopback();
        if is_loopback || self.insecure_listen || (self.password.is_some() && !self.is_preauthenticated) {
            return Ok(());
        }
        Err(ServeError::Exposed(address))
    }
}

#[cfg(feature = "notebook")]
async fn save_notebooks(site: Site) -> Result<(), ServeError> {
    let Some(notebooks) = site.notebooks() else { return Ok(()) };
    let unsaved = notebooks.save_all().await;
    if unsaved.is_empty() { Ok(()) } else { Err(ServeError::Unsaved(unsaved)) }
}

#[cfg(not(feature = "notebook"))]
async fn save_notebooks(_site: Site) -> Result<(), ServeError> {
    Ok(())
}

/// Appends the token to a URL's query string.
fn with_token(address: &str, token: &Token) -> String {
    let separator = if address.contains('?') { '&' } else { '?' };
    format!("{address}{separator}token={}", token.reveal())
}

/// Omits tokens and passwords.
impl fmt::Debug for Web {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Web")
            .field("node", &self.node)
            .field("base", &self.base)
            .field("targets", &self.targets)
            .field("permissions", &self.permissions)
            .finish_non_exhaustive()
    }
}
