//! Verifies the API against `kubernetes_trusted_peer_cert_file`, with the checks that libcluster makes.
//!
//! No CA is trusted, not even a certificate in that file: the server must present one of them as its own.

use std::path::Path;
use std::sync::Arc;

use beamline_util::limited_read;
use beamline_util::limited_read::MAX_DOCUMENT_MIB;
use beamline_util::text::decode;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, DigitallySignedStruct, Error, OtherError, RootCertStore, SignatureScheme};
use x509_parser::parse_x509_certificate;
use x509_parser::pem::Pem;

use super::KubernetesError;

/// The certificates in the file, in DER.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PinnedCertificates(Vec<Vec<u8>>);

impl PinnedCertificates {
    pub(super) fn read(path: &Path) -> Result<Self, KubernetesError> {
        let invalid =
            |reason: &str| KubernetesError::TrustedCertificates { path: path.to_owned(), reason: reason.to_owned() };
        let bytes = limited_read::file(path, MAX_DOCUMENT_MIB).map_err(|error| invalid(&error.to_string()))?;
        let mut certificates = Vec::new();
        for entry in Pem::iter_from_buffer(decode(&bytes).lossy().as_bytes()) {
            match entry {
                Ok(entry) if entry.label == "CERTIFICATE" && entry.parse_x509().is_ok() => {
                    certificates.push(entry.contents);
                }
                // The parser's message could quote a private key.
                _ => return Err(invalid("it has an entry that is not a valid certificate")),
            }
        }
        if certificates.is_empty() {
            return Err(invalid("it contains no PEM certificate"));
        }
        Ok(Self(certificates))
    }

    /// Returns a connector that only accepts these certificates.
    pub(super) fn connector<Tcp>(&self, tcp: Tcp) -> HttpsConnector<Tcp> {
        #[expect(deprecated, reason = "the other provider, AWS-LC, is much larger and slower to build")]
        let provider = Arc::new(ring::default_provider());
        let algorithms = provider.signature_verification_algorithms;
        let mut config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("ring supports the default versions of TLS")
            .with_root_certificates(RootCertStore::empty())
            .with_no_client_auth();
        config.dangerous().set_certificate_verifier(Arc::new(PinVerifier { pinned: self.clone(), algorithms }));
        // A resumed session would skip the checks.
        config.resumption = Resumption::disabled();
        HttpsConnectorBuilder::new().with_tls_config(config).https_only().enable_http1().wrap_connector(tcp)
    }

    fn check(&self, leaf: &[u8], now: UnixTime) -> Result<(), &'static str> {
        if !self.0.iter().any(|pinned| pinned == leaf) {
            return Err("is not in kubernetes_trusted_peer_cert_file");
        }
        let (_, certificate) = parse_x509_certificate(leaf).map_err(|_| "cannot be parsed")?;
        let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        if now < certificate.validity().not_before.timestamp() {
            return Err("is not valid yet");
        }
        if now > certificate.validity().not_after.timestamp() {
            return Err("has expired");
        }
        if certificate.verify_signature(None).is_err() {
            return Err("has no valid signature of its own; put the CA of an issued certificate in ca.crt instead");
        }
        if !certificate.extended_key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.server_auth)) {
            return Err("lacks the extended key usage serverAuth");
        }
        if !certificate.key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.digital_signature())) {
            return Err("lacks the key usage digitalSignature");
        }
        Ok(())
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the server's certificate {0}")]
struct Untrusted(&'static str);

#[derive(Debug)]
struct PinVerifier {
    pinned: PinnedCertificates,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for PinVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        // rustls's own check would refuse a certificate that calls itself a CA, as those of `openssl req -x509` do.
        self.pinned.check(leaf, now).map_err(|reason| Error::Other(OtherError(Arc::new(Untrusted(reason)))))?;
        verify_server_name(&ParsedCertificate::try_from(leaf)?, host)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, leaf, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, leaf, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
