//! The arguments of the commands that run a web server.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;

/// The web server's address and access settings. A password in BEAMLINE_PASSWORD, or in the file named by
/// BEAMLINE_PASSWORD_FILE, replaces the token.
#[derive(Debug, Args)]
pub(crate) struct SiteArguments {
    /// Address and port to listen on. Use port 0 to pick a free port
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "127.0.0.1:4040", env = "BEAMLINE_LISTEN")]
    pub(crate) listen: SocketAddr,
    /// Open the site in your browser
    #[arg(long)]
    pub(crate) open: bool,
    /// Disable all actions that change state or run code
    #[arg(long)]
    pub(crate) readonly: bool,
    /// Allow listening on a non-loopback address without a password, protected only by the token
    #[arg(long)]
    pub(crate) insecure_listen: bool,
    /// Also accept requests for this host name, such as ops.example.com behind a proxy
    #[arg(long, value_name = "HOST", value_delimiter = ',', env = "BEAMLINE_ALLOW_HOST")]
    pub(crate) allow_host: Vec<String>,
    /// Trust the X-Forwarded-For and X-Forwarded-Proto headers. Only use this behind a proxy that sets them
    #[arg(long)]
    pub(crate) trust_proxy: bool,
    /// URL path prefix when running behind a proxy, such as /beamline
    #[arg(long, value_name = "PATH", default_value = "")]
    pub(crate) at: String,
    /// Read the access token from this file, creating it if needed [default: a new token on every start]
    #[arg(long, value_name = "FILE", env = "BEAMLINE_TOKEN_FILE")]
    pub(crate) token_file: Option<PathBuf>,
}
