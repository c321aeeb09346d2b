//! Builds rustls configurations from the options and the files' contents.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::{self, cipher_suite};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, Error, ServerConfig};

use super::files::{self, Files, invalid};
use super::options::{Options, Role};
use super::records::BEAMLINE_PROTOCOL;
use super::verifier::ServerVerifier;
use crate::tls::TlsError;

/// The configurations for new connections. Sessions are never resumed, so each connection checks the certificates.
pub(super) struct Configs {
    pub(super) client: Arc<ClientConfig>,
    pub(super) client_for_any_host: Arc<ClientConfig>,
    /// `None` if the server options have no certificate.
    pub(super) server: Option<Arc<ServerConfig>>,
    /// The earliest expiry time, and the file that has it.
    pub(super) expiry: Option<(SystemTime, PathBuf)>,
}

impl Configs {
    pub(super) fn new(options: &Options, files: &Files) -> Result<Configs, TlsError> {
        let (client_key, server_key) = (identity(&options.client, files)?, identity(&options.server, files)?);
        let expiry = [(&client_key, &options.client), (&server_key, &options.server)]
            .into_iter()
            .filter_map(|(key, role)| files::expiry(&key.as_ref()?.cert).zip(role.certificate.clone()))
            .min();
        Ok(Configs {
            client: client(&options.client, files, client_key.clone(), true)?,
            client_for_any_host: client(&options.client, files, client_key, false)?,
            server: server_key.map(|key| server(&options.server, files, key)).transpose()?,
            expiry,
        })
    }
}

fn provider() -> Arc<CryptoProvider> {
    let cipher_suites = vec![
        // AES-GCM is the fastest, and TLS 1.3 replaces its keys before they wear out.
        cipher_suite::TLS13_AES_128_GCM_SHA256,
        cipher_suite::TLS13_AES_256_GCM_SHA384,
        cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
        // TLS 1.2 cannot do that, so prefer the cipher that has no record limit.
        cipher_suite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
        cipher_suite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
        cipher_suite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
        cipher_suite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
        cipher_suite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
        cipher_suite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
    ];
    Arc::new(CryptoProvider { cipher_suites, ..ring::default_provider() })
}

fn identity(role: &Role, files: &Files) -> Result<Option<CertifiedKey>, TlsError> {
    let Some(certificate) = &role.certificate else { return Ok(None) };
    let key = role.key.as_ref().unwrap_or(certificate);
    let chain = files.chain(certificate, role.ca.as_deref())?;
    CertifiedKey::from_der(chain, files.key(key)?, &provider()).map(Some).map_err(|error| match error {
        Error::InconsistentKeys(_) => TlsError::KeyMismatch { key: key.clone(), certificate: certificate.clone() },
        Error::InvalidCertificate(error) => invalid(certificate, format!("{error}; use an X.509 v3 certificate")),
        _ => invalid(key, "the key is not supported; use RSA with 2048 to 4096 bits, P-256, P-384 or Ed25519"),
    })
}

fn client(
    role: &Role,
    files: &Files,
    key: Option<CertifiedKey>,
    checks_host: bool,
) -> Result<Arc<ClientConfig>, TlsError> {
    let roots = role.trusted_ca().map(|ca| files.roots(ca)).transpose()?;
    let verifier = ServerVerifier { roots, checks_host, algorithms: provider().signature_verification_algorithms };
    let builder = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&role.versions)
        .expect("the provider has ciphers for each version")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match key {
        Some(key) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key))),
        None => builder.with_no_client_auth(),
    };
    config.resumption = Resumption::disabled();
    config.alpn_protocols = vec![BEAMLINE_PROTOCOL.to_vec()];
    Ok(Arc::new(config))
}

fn server(role: &Role, files: &Files, key: CertifiedKey) -> Result<Arc<ServerConfig>, TlsError> {
    let verifier = match role.trusted_ca() {
        Some(ca) => {
            // Given a list of CAs, OTP withholds a certificate from another CA, which would hide the real cause.
            let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(files.roots(ca)?), provider())
                .clear_root_hint_subjects();
            let builder = if role.requires_certificate { builder } else { builder.allow_unauthenticated() };
            builder.build().map_err(|error| invalid(ca, error))?
        }
        None => WebPkiClientVerifier::no_client_auth(),
    };
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&role.versions)
        .expect("the provider has ciphers for each version")
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(key)));
    config.ignore_client_order = true;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.alpn_protocols = vec![BEAMLINE_PROTOCOL.to_vec()];
    Ok(Arc::new(config))
}
