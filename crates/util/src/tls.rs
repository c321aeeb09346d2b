//! TLS settings for the connection to a service. They are unrelated to TLS between nodes.

use std::{
    fmt,
    path::{Path, PathBuf},
    sync::Arc,
};

use rustls::{
    ClientConfig, ConfigBuilder, DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::{
        WantsClientCert,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor,
    },
    crypto::{WebPkiSupportedAlgorithms, ring},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject},
    server::ParsedCertificate,
    sign::{CertifiedKey, SingleCertAndKey},
};

use super::{ExternalError, bare_key};

/// The `ssl_opts` table of a strategy. Its keys are those of Erlang's `ssl` application.
///
/// The files are read again after a connection fails, so renewed certificates need no restart.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SslOptions {
    /// The PEM file with the CAs that the server's certificate must chain to. `None` uses the system's CAs.
    pub cacertfile: Option<PathBuf>,
    /// The PEM file with the client's certificate.
    pub certfile: Option<PathBuf>,
    /// The PEM file with the client's unencrypted key. `None` looks in `certfile`.
    pub keyfile: Option<PathBuf>,
    /// The name that the server's certificate must have. `None` uses the host. As in Erlang, `"disable"` sends no name
    /// and accepts a certificate for any name.
    pub server_name_indication: Option<String>,
    /// Whether to accept any certificate (`verify = "verify_none"`). This lets anyone on the network path pose as the
    /// server.
    pub verify_none: bool,
    /// Whether to accept a certificate for any name, while still sending the name.
    skips_name_check: bool,
}

/// The value of `server_name_indication` that turns it off.
const DISABLE: &str = "disable";

/// Chooses whether to accept a certificate for any name, while still sending the name.
pub fn skip_name_check(options: &mut SslOptions, skips: bool) {
    options.skips_name_check = skips;
}

/// Returns the name to expect instead of the host's.
pub fn server_name(options: &SslOptions) -> Option<&str> {
    options.server_name_indication.as_deref().filter(|name| *name != DISABLE)
}

/// Reads the files and builds the client's configuration.
pub async fn load(options: &SslOptions) -> Result<ClientConfig, ExternalError> {
    let options = options.clone();
    crate::threads::spawn_blocking(move || options.load_blocking()).await.map_err(invalid)?
}

impl SslOptions {
    fn load_blocking(&self) -> Result<ClientConfig, ExternalError> {
        #[expect(deprecated, reason = "the other provider, AWS-LC, is much larger and slower to build")]
        let provider = Arc::new(ring::default_provider());
        let algorithms = provider.signature_verification_algorithms;
        let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let builder = builder.map_err(invalid)?;
        let sends_name = self.server_name_indication.as_deref() != Some(DISABLE);
        let builder = match self.roots()? {
            Some(roots) if sends_name && !self.skips_name_check => builder.with_root_certificates(roots),
            roots => builder.dangerous().with_custom_certificate_verifier(Arc::new(AnyName { roots, algorithms })),
        };
        let mut config = self.with_client_certificate(builder)?;
        config.enable_sni = sends_name;
        Ok(config)
    }

    /// Returns the trusted CAs, or `None` if any certificate is accepted.
    fn roots(&self) -> Result<Option<RootCertStore>, ExternalError> {
        if self.verify_none {
            return Ok(None);
        }
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(match &self.cacertfile {
            Some(path) => certificates(path)?,
            None => rustls_native_certs::load_native_certs().certs,
        });
        Ok(Some(roots))
    }

    fn with_client_certificate(
        &self,
        builder: ConfigBuilder<ClientConfig, WantsClientCert>,
    ) -> Result<ClientConfig, ExternalError> {
        let Some(certfile) = &self.certfile else { return Ok(builder.with_no_client_auth()) };
        let keyfile = self.keyfile.as_ref().unwrap_or(certfile);
        // The parser's errors can quote the key.
        let key = PrivateKeyDer::from_pem_slice(&read_pem(keyfile)?)
            .map_err(|_| invalid(format!("{keyfile:?} contains no unencrypted PEM key")))?;
        // rustls's own function would refuse a version 1 certificate, which is for the server to judge.
        let chain = certificates(certfile)?;
        let signer = ring::sign::any_supported_type(&key).map_err(invalid)?;
        let certified = bare_key::public_key(&chain[0]).map_err(invalid)?;
        if signer.public_key().is_some_and(|public| public != certified) {
            return Err(invalid(format!("the key in {keyfile:?} does not belong to {certfile:?}")));
        }
        Ok(builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, signer)))))
    }
}

fn invalid(reason: impl fmt::Display) -> ExternalError {
    ExternalError::Setting { key: "ssl_opts", reason: reason.to_string() }
}

fn read_pem(path: &Path) -> Result<Vec<u8>, ExternalError> {
    if path.metadata().is_ok_and(|file| file.len() > crate::MAX_FILE_SIZE) {
        return Err(invalid(format!("cannot read {path:?}: it is larger than 4 MiB")));
    }
    let bytes = std::fs::read(path).map_err(|error| invalid(format!("cannot read {path:?}: {error}")))?;
    Ok(crate::text::decode(&bytes).lossy().into_bytes())
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, ExternalError> {
    match CertificateDer::pem_slice_iter(&read_pem(path)?).collect::<Result<Vec<_>, _>>() {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        _ => Err(invalid(format!("{path:?} contains no PEM certificate"))),
    }
}

/// A verifier that accepts a certificate for any name, if the server holds its key.
#[derive(Debug)]
struct AnyName {
    /// The CAs that the certificate must chain to. `None` accepts any issuer.
    roots: Option<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for AnyName {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if let Some(roots) = &self.roots {
            let certificate = ParsedCertificate::try_from(certificate)?;
            verify_server_cert_signed_by_trust_anchor(&certificate, roots, intermediates, now, self.algorithms.all)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        bare_key::verify_tls12(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        bare_key::verify_tls13(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
