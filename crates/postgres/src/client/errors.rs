//! Describes the errors of connections and statements, with advice that fits the settings in use.

use std::error::Error as _;
use std::io;

use rustls::CertificateError;
use tokio_postgres::config::ChannelBinding;
use tokio_postgres::error::{DbError, Error, SqlState};

use super::{SERVICE, Server};
use beamline_util::{ExternalError, root_cause};

/// Describes the error of a connection or a statement.
pub fn classify(server: &Server, error: &Error) -> ExternalError {
    if let Some(error) = error.as_db_error() {
        return classify_response(server, error);
    }
    let insecure = |reason| ExternalError::Insecure { service: SERVICE, address: server.address.clone(), reason };
    let cause = root_cause(error);
    let from_tls = error.source().and_then(|source| source.downcast_ref::<io::Error>()?.get_ref()?.downcast_ref());
    match from_tls {
        Some(rustls::Error::InvalidCertificate(problem)) => {
            return insecure(format!("{cause}; {}", certificate_advice(server, problem)));
        }
        Some(rustls::Error::AlertReceived(_) | rustls::Error::PeerIncompatible(_)) => {
            return insecure(format!(
                "{cause}; check the client certificate, and that the server allows TLS 1.2 or 1.3"
            ));
        }
        _ => {}
    }
    // The client has no codes for these errors.
    match cause.as_str() {
        "password missing" => {
            let reason = "it requires a password; set PGPASSWORD, or put one in the URL or the password file";
            ExternalError::Credentials { service: SERVICE, reason: reason.to_owned() }
        }
        "server does not support TLS" if server.encryption.binding == ChannelBinding::Require => {
            insecure(format!("{cause}, which channel binding needs; turn on `ssl` on the server"))
        }
        "server does not support TLS" => {
            insecure(format!("{cause}; turn on `ssl` on the server, or stop requiring it in `sslmode` or `ssl`"))
        }
        "server did not use channel binding" => {
            insecure(format!("{cause}; channel_binding=require needs TLS, and scram-sha-256 in pg_hba.conf"))
        }
        _ => unreachable(server, cause),
    }
}

fn certificate_advice(server: &Server, problem: &CertificateError) -> &'static str {
    match problem {
        _ if server.encryption.has_keys => "check `cacertfile` and `server_name_indication` under `ssl`",
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "use a host name from the certificate, or sslmode=verify-ca with sslrootcert=FILE"
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => "renew the server's certificate",
        CertificateError::Other(_) => {
            "the server needs a version 3 certificate that is not itself a CA; name the CA that signs it with sslrootcert=FILE \
             in the URL"
        }
        _ => {
            "name the server's CA with sslrootcert=FILE in the URL, or in PGSSLROOTCERT (unlike in psql, sslmode=require \
             verifies the certificate)"
        }
    }
}

fn classify_response(server: &Server, error: &DbError) -> ExternalError {
    let service = SERVICE;
    let reason = error.message().to_owned();
    match *error.code() {
        SqlState::INVALID_PASSWORD | SqlState::INVALID_AUTHORIZATION_SPECIFICATION => {
            ExternalError::Credentials { service, reason }
        }
        // PgBouncer has one code for all errors.
        SqlState::PROTOCOL_VIOLATION if reason.ends_with("authentication failed") || reason == "SSL required" => {
            ExternalError::Credentials { service, reason }
        }
        SqlState::INSUFFICIENT_PRIVILEGE if error.routine() == Some("CheckMyDatabase") => {
            let user = server.config.get_user().unwrap_or("the user");
            let database = server.config.get_dbname().unwrap_or(user);
            ExternalError::Forbidden { service, permission: format!("CONNECT on the database {database} to {user}") }
        }
        SqlState::READ_ONLY_SQL_TRANSACTION => {
            ExternalError::Query { service, reason: format!("{reason}; connect to the primary, not to a replica") }
        }
        _ => ExternalError::Query { service, reason },
    }
}

/// Adds the ignored settings with which `psql` may connect to something else.
pub(super) fn with_ignored_settings(server: &Server, mut error: ExternalError) -> ExternalError {
    for ignored in server.ignored.iter().filter(|ignored| ignored.redirects) {
        if let ExternalError::TimedOut { after, .. } = error {
            error = unreachable(server, format!("no response within {} s", after.as_secs_f32()));
        }
        if let ExternalError::Unreachable { reason, .. }
        | ExternalError::Insecure { reason, .. }
        | ExternalError::Credentials { reason, .. }
        | ExternalError::Forbidden { permission: reason, .. }
        | ExternalError::Query { reason, .. } = &mut error
        {
            *reason = format!("{reason} ({ignored})");
        }
    }
    error
}

/// Returns whether a server that could not be connected to may only be late.
pub fn may_be_starting(error: &ExternalError) -> bool {
    matches!(error, ExternalError::Unreachable { .. } | ExternalError::TimedOut { .. } | ExternalError::Query { .. })
}

/// Returns the error for a connection that has failed.
pub fn unreachable(server: &Server, reason: String) -> ExternalError {
    ExternalError::Unreachable { service: SERVICE, address: server.address.clone(), reason }
}
