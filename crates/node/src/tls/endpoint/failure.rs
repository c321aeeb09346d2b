//! Translates rustls errors into causes. An invalid certificate is our verdict on the peer, and an alert is its verdict
//! on us.

use rustls::{AlertDescription as Alert, CertificateError, Connection, Error, InvalidMessage, PeerIncompatible};

use crate::cause::{Side, TlsFailure};

/// Returns the cause of an error. `has_certificate` is whether this node has a certificate for its role.
pub(super) fn classify(error: Error, session: &Connection, has_certificate: bool) -> TlsFailure {
    match error {
        Error::InvalidMessage(InvalidMessage::InvalidContentType) if session.is_handshaking() => {
            TlsFailure::PeerIsPlain
        }
        Error::PeerIncompatible(
            PeerIncompatible::ServerDoesNotSupportTls12Or13
            | PeerIncompatible::ServerTlsVersionIsDisabledByOurConfig
            | PeerIncompatible::SupportedVersionsExtensionRequired
            | PeerIncompatible::Tls12NotOffered
            | PeerIncompatible::Tls12NotOfferedOrEnabled,
        ) => TlsFailure::Version,
        Error::NoCertificatesPresented => TlsFailure::NoCertificate(Side::Ours),
        Error::InvalidCertificate(error) => from_certificate(error),
        Error::AlertReceived(alert) => from_alert(alert, session, has_certificate),
        other => TlsFailure::Other(other.to_string()),
    }
}

fn from_certificate(error: CertificateError) -> TlsFailure {
    use CertificateError::*;
    match error {
        // A bad signature usually comes from another CA with the same name.
        UnknownIssuer | BadSignature => TlsFailure::UnknownCa(Side::Ours),
        Expired | ExpiredContext { .. } | NotValidYet | NotValidYetContext { .. } => TlsFailure::Expired(Side::Ours),
        // In our messages, a semicolon starts the advice.
        NotValidForName | NotValidForNameContext { .. } => TlsFailure::WrongHost(error.to_string().replace(';', ",")),
        // rustls passes this error of webpki on without a variant or a description.
        Other(reason) if reason.to_string() == "CaUsedAsEndEntity" => {
            TlsFailure::BadCertificate(Side::Ours, "it is a CA certificate, as most self-signed ones are".to_owned())
        }
        Other(reason) => TlsFailure::BadCertificate(Side::Ours, reason.to_string()),
        other => TlsFailure::BadCertificate(Side::Ours, other.to_string()),
    }
}

fn from_alert(alert: Alert, session: &Connection, has_certificate: bool) -> TlsFailure {
    let description = format!("the peer sent the alert {alert:?}");
    // OTP sends `handshake_failure` for many reasons. Once certificates are exchanged, it is about ours.
    let saw_certificate = matches!(session, Connection::Server(_)) || session.peer_certificates().is_some();
    match alert {
        Alert::ProtocolVersion => TlsFailure::Version,
        Alert::UnknownCA | Alert::DecryptError => TlsFailure::UnknownCa(Side::Theirs),
        Alert::CertificateExpired => TlsFailure::Expired(Side::Theirs),
        Alert::CertificateRequired => TlsFailure::NoCertificate(Side::Theirs),
        Alert::HandshakeFailure if !saw_certificate => TlsFailure::Other(description),
        Alert::HandshakeFailure if !has_certificate => TlsFailure::NoCertificate(Side::Theirs),
        Alert::HandshakeFailure
        | Alert::BadCertificate
        | Alert::UnsupportedCertificate
        | Alert::CertificateRevoked
        | Alert::CertificateUnknown => TlsFailure::BadCertificate(Side::Theirs, description),
        _ => TlsFailure::Other(description),
    }
}
