//! Builds a Kubernetes API client from the pod's service account or from a kubeconfig.
//!
//! Tokens and CA certificates are rotated, so the files are reread before every request and the client is rebuilt when
//! they change. The server's certificate is always verified, and the file contents are never printed.

use std::{
    env,
    error::Error,
    io,
    net::IpAddr,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use beamline_util::limited_read;
use beamline_util::limited_read::MAX_DOCUMENT_MIB;
use beamline_util::text::decode;
use http::Uri;
use hyper_util::{
    client::legacy::{Builder, Client as Http, connect::Connect},
    rt::TokioExecutor,
};
use kube::{
    Client, Config,
    client::{AuthError, ConfigExt},
    config::AuthInfo,
};
use rustls::{
    crypto::{CryptoProvider, ring},
    pki_types::{CertificateDer, pem::PemObject},
};
use tower::ServiceBuilder;

use super::{
    Kubernetes, KubernetesError, SERVICE_ACCOUNT, kubeconfig::CurrentContext, pinned::PinnedCertificates, plugin,
    proxy::Proxy, tls,
};
use crate::strategy::connector::tcp_connector;
use crate::strategy::describe::{display_address, root_cause};

/// The idle time before the first TCP keepalive probe, and the interval between the three probes.
const KEEPALIVE: Duration = Duration::from_secs(10);

/// The contents of the credential files. This does not implement `Debug`, because it holds a token.
#[derive(PartialEq, Eq)]
pub(super) enum CredentialFiles {
    ServiceAccount { token_path: PathBuf, token: String, trust: Trust, namespace: Option<String> },
    Kubeconfig { paths: Vec<PathBuf>, context: CurrentContext },
}

/// The certificates that decide whether a server is the API.
#[derive(PartialEq, Eq)]
pub(super) enum Trust {
    Authority { path: PathBuf, pem: Vec<u8> },
    Pinned(PinnedCertificates),
}

/// An authenticated API client.
pub(super) struct Session {
    pub(super) client: Client,
    /// The server's address, for error messages.
    pub(super) server: String,
    pub(super) namespace: String,
    /// A description of the credentials, for error messages.
    pub(super) credentials: String,
    program: Option<String>,
    /// When the credential of a person's plugin ends.
    pub(super) expires: Option<SystemTime>,
}

impl Session {
    /// Describes a failed request without revealing secrets.
    pub(super) fn describe_error(&self, error: &kube::Error) -> String {
        describe_error(error, self.program.as_deref())
    }
}

impl CredentialFiles {
    pub(super) fn read(config: &Kubernetes) -> Result<CredentialFiles, KubernetesError> {
        let folder = &config.service_account_path;
        let token_path = folder.join("token");
        config.check_trust()?;
        // A service account that is broken must not yield to a kubeconfig, which is another identity.
        let has_account = config.master.is_some()
            || config.trusted_peer_cert_file.is_some()
            || folder != Path::new(SERVICE_ACCOUNT)
            || folder.symlink_metadata().is_ok();
        if config.kubeconfig.is_none() && has_account {
            let token = read_token_file(&token_path)?;
            let trust = match &config.trusted_peer_cert_file {
                Some(path) => Trust::Pinned(PinnedCertificates::read(path)?),
                None => {
                    let path = folder.join("ca.crt");
                    Trust::Authority { pem: read(&path)?, path }
                }
            };
            // Manually assembled service account directories can lack this file.
            let namespace = read_trimmed(&folder.join("namespace")).ok().filter(|namespace| !namespace.is_empty());
            return Ok(CredentialFiles::ServiceAccount { token_path, token, trust, namespace });
        }
        let paths = match &config.kubeconfig {
            Some(path) => vec![path.clone()],
            None => kubeconfigs(),
        };
        if paths.is_empty() {
            return Err(KubernetesError::NoAccess { token: token_path });
        }
        let context = CurrentContext::read(&paths)?;
        Ok(CredentialFiles::Kubeconfig { paths, context })
    }

    /// Returns the settings that are ignored, or that `kubectl` treats differently.
    pub(super) fn warnings(&self) -> &[String] {
        match self {
            CredentialFiles::ServiceAccount { .. } => &[],
            CredentialFiles::Kubeconfig { context, .. } => &context.warnings,
        }
    }

    /// Builds the client. This blocks, because a kubeconfig can run a credential plugin to get the token.
    pub(super) fn open(&self, config: &Kubernetes) -> Result<Session, KubernetesError> {
        let ((mut access, proxy), credentials) = match self {
            CredentialFiles::ServiceAccount { token_path, token, trust, .. } => {
                check_token(token).map_err(|reason| KubernetesError::File {
                    path: token_path.clone(),
                    source: io::Error::other(reason),
                })?;
                // A pinned certificate may only have the name that libcluster dials.
                let address = in_cluster_server().filter(|_| config.trusted_peer_cert_file.is_none());
                let mut access = Config::new(server(config, env::var("CLUSTER_DOMAIN").ok(), address)?);
                if let Trust::Authority { path, pem } = trust {
                    let authorities: Vec<_> =
                        CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>().unwrap_or_default();
                    if authorities.is_empty() {
                        return Err(KubernetesError::NoCertificate { path: path.clone() });
                    }
                    access.root_cert = Some(authorities.iter().map(|certificate| certificate.to_vec()).collect());
                }
                access.auth_info.token = Some(token.clone().into());
                ((access, None), format!("the token in {token_path:?}"))
            }
            CredentialFiles::Kubeconfig { paths, context } => {
                (context.access()?, format!("the credentials in the kubeconfig {:?}", paths[0]))
            }
        };
        let mut server = display_address(&access.cluster_url);
        if let Some(proxy) = &proxy {
            server += &format!(" through the proxy {}", display_address(proxy.address()));
        }
        access.proxy_url = proxy.as_ref().map(|proxy| proxy.address().clone());
        require_verified_server(&access, &server)?;
        access.connect_timeout = Some(config.deadline / 3);
        let program = program(&access.auth_info);
        let mut expires = None;
        if matches!(self, CredentialFiles::Kubeconfig { context, .. } if context.is_for_person) {
            let replaced =
                plugin::replace(&mut access.auth_info, program.as_deref().unwrap_or("the credential plugin"));
            expires = replaced.map_err(|reason| KubernetesError::Kubeconfig { reason })?;
        }
        let pinned = match self {
            CredentialFiles::ServiceAccount { trust: Trust::Pinned(pinned), .. } => Some(pinned),
            _ => None,
        };
        let client = client(&access, proxy.as_ref(), pinned, program.as_deref())?;
        let default_namespace = match self {
            CredentialFiles::ServiceAccount { namespace, .. } => namespace.clone(),
            CredentialFiles::Kubeconfig { .. } => Some(access.default_namespace.clone()),
        };
        let namespace = config.namespace.clone().or(default_namespace).unwrap_or_else(|| "default".to_owned());
        Ok(Session { client, server, namespace, credentials, program, expires })
    }
}

pub(super) fn read(path: &Path) -> Result<Vec<u8>, KubernetesError> {
    limited_read::file(path, MAX_DOCUMENT_MIB).map_err(|source| KubernetesError::File { path: path.to_owned(), source })
}

fn read_trimmed(path: &Path) -> Result<String, KubernetesError> {
    let text =
        decode(&read(path)?).exact().map_err(|source| KubernetesError::File { path: path.to_owned(), source })?;
    Ok(text.trim().to_owned())
}

/// Reads a token. With an empty one, the API would treat the requests as anonymous.
pub(super) fn read_token_file(path: &Path) -> Result<String, KubernetesError> {
    let token = read_trimmed(path)?;
    if token.is_empty() {
        return Err(KubernetesError::File { path: path.to_owned(), source: io::Error::other("it is empty") });
    }
    Ok(token)
}

/// Rejects a token that is not valid in a header, because `kube` would panic.
pub(super) fn check_token(token: &str) -> Result<(), &'static str> {
    if !token.is_ascii() || token.contains(char::is_control) {
        return Err("the token contains a line break, another control character or a character outside ASCII");
    }
    Ok(())
}

/// Finds kubeconfig files the same way as `kubectl`.
pub(super) fn kubeconfigs() -> Vec<PathBuf> {
    let named = env::var_os("KUBECONFIG").map(|paths| env::split_paths(&paths).collect::<Vec<_>>()).unwrap_or_default();
    let named: Vec<_> = named.into_iter().filter(|path| !path.as_os_str().is_empty()).collect();
    if !named.is_empty() {
        return without_missing(named);
    }
    let own = env::var_os("HOME").filter(|home| !home.is_empty()).map(|home| Path::new(&home).join(".kube/config"));
    own.into_iter().filter(|path| path.is_file()).collect()
}

/// Skips missing files, like `kubectl`. If all are missing, they stay so that the error names one.
fn without_missing(mut paths: Vec<PathBuf>) -> Vec<PathBuf> {
    let may_exist = |path: &PathBuf| path.try_exists().unwrap_or(true);
    if paths.iter().any(may_exist) {
        paths.retain(may_exist);
    }
    paths
}

/// Rejects configurations that would send credentials to an unverified server.
fn require_verified_server(access: &Config, server: &str) -> Result<(), KubernetesError> {
    if access.accept_invalid_certs {
        return Err(KubernetesError::Unverified { server: server.to_owned() });
    }
    let is_local = [&access.cluster_url].into_iter().chain(&access.proxy_url).all(|url| {
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
        beamline_util::listener::is_loopback_host(host)
    });
    match access.cluster_url.scheme_str() {
        Some("https") => Ok(()),
        Some("http") if is_local => Ok(()),
        _ => Err(KubernetesError::Plain { server: server.to_owned() }),
    }
}

/// Builds `kube`'s default client stack, without its logging and retry layers.
fn client(
    access: &Config,
    proxy: Option<&Proxy>,
    pinned: Option<&PinnedCertificates>,
    program: Option<&str>,
) -> Result<Client, KubernetesError> {
    if CryptoProvider::get_default().is_none() {
        // This only fails if another thread has just installed a provider, which is fine.
        #[expect(deprecated, reason = "the other provider, AWS-LC, is much larger and slower to build")]
        let _ = ring::default_provider().install_default();
    }
    let mut tcp = tcp_connector();
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(access.connect_timeout);
    tcp.set_keepalive(Some(KEEPALIVE));
    tcp.set_keepalive_interval(Some(KEEPALIVE));
    tcp.set_keepalive_retries(Some(3));
    let invalid = |error| KubernetesError::Kubeconfig { reason: describe_error(&error, program) };
    let mut http = Http::builder(TokioExecutor::new());
    if let Some(pinned) = pinned {
        // Each request checks the certificate again, because it can have expired.
        http.pool_max_idle_per_host(0);
        return client_with(access, &http, pinned.connector(tcp)).map_err(invalid);
    }
    let connect = || match proxy {
        None => client_with(access, &http, tls::connector(access, tcp)?),
        Some(proxy) if proxy.is_socks() => client_with(access, &http, tls::connector(access, proxy.socks(tcp))?),
        Some(proxy) => {
            // Like kubectl, reach an `https` proxy with the cluster's TLS settings.
            let tunnel = proxy.tunnel(tls::connector(access, tcp)?);
            client_with(access, &http, tls::connector(access, tunnel)?)
        }
    };
    connect().map_err(invalid)
}

fn client_with(
    access: &Config,
    http: &Builder,
    connector: impl Connect + Clone + Send + Sync + 'static,
) -> kube::Result<Client> {
    let service = ServiceBuilder::new()
        .layer(access.base_uri_layer())
        .option_layer(access.auth_layer()?)
        .layer(access.extra_headers_layer()?)
        .map_err(tower::BoxError::from)
        .service(http.build(connector));
    Ok(Client::new(service, access.default_namespace.clone()))
}

/// Returns the file name of the credential plugin, if any. Its arguments and environment are left out because they may
/// hold secrets.
fn program(auth: &AuthInfo) -> Option<String> {
    let plugin = auth.exec.as_ref().and_then(|exec| exec.command.as_ref());
    let provider = || auth.auth_provider.as_ref()?.config.get("cmd-path");
    Some(Path::new(plugin.or_else(provider)?).file_name()?.to_string_lossy().into_owned())
}

/// Describes the root cause of an error, without the credential plugin's input or output.
fn describe_error(error: &kube::Error, program: Option<&str>) -> String {
    let plugin = program.unwrap_or("the credential plugin");
    let mut next: Option<&(dyn Error + 'static)> = Some(error);
    while let Some(error) = next {
        match error.downcast_ref() {
            Some(AuthError::AuthExecRun { out, .. }) => return format!("{plugin} failed with {}", out.status),
            Some(AuthError::AuthExecStart(error)) => return format!("cannot run {plugin}: {error}"),
            Some(AuthError::AuthExecParse(_)) => return format!("cannot parse the output of {plugin}"),
            Some(AuthError::AuthExec(_)) if program.is_some() => return format!("{plugin} returned no token"),
            _ => next = error.source(),
        }
    }
    root_cause(error)
}

/// Returns the API address that Kubernetes sets in every pod's environment.
fn in_cluster_server() -> Option<String> {
    let variable = |name| env::var(name).ok().filter(|value| !value.is_empty());
    let host = variable("KUBERNETES_SERVICE_HOST")?;
    let host = if host.contains(':') { format!("[{host}]") } else { host };
    Some(format!("{host}:{}", variable("KUBERNETES_SERVICE_PORT").as_deref().unwrap_or("443")))
}

/// Derives the API address from `kubernetes_master`, like libcluster.
fn server(
    config: &Kubernetes,
    domain: Option<String>,
    in_cluster_server: Option<String>,
) -> Result<Uri, KubernetesError> {
    let master = match (&config.master, in_cluster_server) {
        (Some(master), _) => master.strip_prefix("https://").unwrap_or(master).trim_end_matches('/'),
        (None, Some(server)) => return parse_https_uri(&server),
        (None, None) => "kubernetes.default.svc",
    };
    let domain = domain.filter(|domain| !domain.is_empty()).unwrap_or_else(|| format!("{}.local", config.cluster_name));
    let domain = domain.trim_matches('.');
    if master.parse::<IpAddr>().is_ok_and(|address| address.is_ipv6()) {
        return parse_https_uri(&format!("[{master}]"));
    }
    let (host, port) = match master.rsplit_once(':') {
        Some((host, port)) if !port.contains(']') => (host, format!(":{port}")),
        _ => (master, String::new()),
    };
    let is_address = host.starts_with('[') || host.parse::<IpAddr>().is_ok();
    match host.strip_suffix('.') {
        Some(absolute) => parse_https_uri(&format!("{absolute}{port}")),
        None if is_address || host.ends_with(domain) => parse_https_uri(&format!("{host}{port}")),
        None => parse_https_uri(&format!("{host}.{domain}{port}")),
    }
}

fn parse_https_uri(host: &str) -> Result<Uri, KubernetesError> {
    let server = format!("https://{host}");
    server.parse().map_err(|_| KubernetesError::Address { server })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::fs;

    use super::*;

    fn server_of(master: Option<&str>, domain: Option<&str>, pods: Option<&str>) -> String {
        let mut config = Kubernetes::new("app", "");
        config.master = master.map(str::to_owned);
        server(&config, domain.map(str::to_owned), pods.map(str::to_owned)).unwrap().to_string()
    }

    #[test]
    fn derives_api_address() {
        assert_eq!(server_of(None, None, None), "https://kubernetes.default.svc.cluster.local/");
        assert_eq!(server_of(None, Some(""), None), server_of(None, None, None));
        assert_eq!(server_of(None, Some("example.org"), None), "https://kubernetes.default.svc.example.org/");
        assert_eq!(server_of(None, None, Some("10.96.0.1:443")), "https://10.96.0.1:443/");
        for (master, expected) in [
            ("api.example.org.", "https://api.example.org/"),
            ("api.example.org.:6443", "https://api.example.org:6443/"),
            ("kubernetes.default.svc.cluster.local", "https://kubernetes.default.svc.cluster.local/"),
            ("master:6443", "https://master.cluster.local:6443/"),
            ("https://10.0.0.1:6443/", "https://10.0.0.1:6443/"),
            ("fd00::1", "https://[fd00::1]/"),
            ("[fd00::1]:6443", "https://[fd00::1]:6443/"),
        ] {
            assert_eq!(server_of(Some(master), None, Some("10.96.0.1:443")), expected);
        }
        let mut config = Kubernetes::new("app", "");
        config.master = Some("no host".to_owned());
        assert_matches!(server(&config, None, None), Err(KubernetesError::Address { .. }));
    }

    fn access(server: &str) -> Config {
        Config::new(server.parse().unwrap())
    }

    #[test]
    fn rejects_unverified_servers() {
        assert!(require_verified_server(&access("https://api:6443"), "").is_ok());
        assert!(require_verified_server(&access("http://127.0.0.1:8001"), "").is_ok());
        assert!(require_verified_server(&access("http://[::1]:8001"), "").is_ok());
        let plain = require_verified_server(&access("http://10.0.0.1:8001"), "http://10.0.0.1:8001");
        assert_matches!(plain, Err(KubernetesError::Plain { .. }));
        let mut proxied = access("http://127.0.0.1:8001");
        proxied.proxy_url = "http://10.0.0.1:3128".parse().ok();
        assert_matches!(require_verified_server(&proxied, ""), Err(KubernetesError::Plain { .. }));
        let mut insecure = access("https://api:6443");
        insecure.accept_invalid_certs = true;
        assert_matches!(require_verified_server(&insecure, ""), Err(KubernetesError::Unverified { .. }));
    }

    #[test]
    fn service_account_requires_ca_certificate() {
        let folder = tempfile::tempdir().unwrap();
        let mut config = Kubernetes::new("app", "");
        config.service_account_path = folder.path().to_owned();
        fs::write(folder.path().join("token"), "hunter2\n").unwrap();
        let error = CredentialFiles::read(&config).err().unwrap();
        assert_matches!(&error, KubernetesError::File { path, .. } if path.ends_with("ca.crt"), "{error}");
        fs::write(folder.path().join("ca.crt"), "none").unwrap();
        let files = CredentialFiles::read(&config).ok().unwrap();
        let error = files.open(&config).err().unwrap();
        assert_matches!(error, KubernetesError::NoCertificate { .. }, "{error}");
    }

    #[test]
    fn service_account_token_must_fit_into_a_header() {
        let folder = tempfile::tempdir().unwrap();
        let mut config = Kubernetes::new("app", "");
        config.service_account_path = folder.path().to_owned();
        fs::write(folder.path().join("ca.crt"), "none").unwrap();
        for token in ["hunter2\u{200b}", "hun\nter2"] {
            fs::write(folder.path().join("token"), token).unwrap();
            let files = CredentialFiles::read(&config).ok().unwrap();
            let error = files.open(&config).err().unwrap();
            assert_matches!(&error, KubernetesError::File { path, .. } if path.ends_with("token"), "{error}");
        }
    }

    #[test]
    fn displayed_address_omits_credentials() {
        assert_eq!(display_address(&"https://user:hunter2@api:6443/path".parse().unwrap()), "https://api:6443");
    }

    #[test]
    fn skips_missing_kubeconfigs_unless_all_are_missing() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name| folder.path().join(name);
        fs::write(path("present"), "").unwrap();
        assert_eq!(without_missing(vec![path("missing"), path("present")]), [path("present")]);
        assert_eq!(without_missing(vec![path("missing")]), [path("missing")]);
    }

    #[test]
    fn broken_service_account_does_not_yield_to_a_kubeconfig() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["no token", "folder/token", "empty"] {
            fs::create_dir_all(folder.path().join(name)).unwrap();
        }
        fs::write(folder.path().join("empty/token"), "\n").unwrap();
        fs::write(folder.path().join("empty/ca.crt"), "").unwrap();
        for account in ["missing", "no token", "folder", "empty"] {
            let mut config = Kubernetes::new("app", "");
            config.service_account_path = folder.path().join(account);
            let error = CredentialFiles::read(&config).err();
            let token = config.service_account_path.join("token");
            std::assert_matches!(error, Some(KubernetesError::File { path, .. }) if path == token, "{account}");
        }
    }
}
