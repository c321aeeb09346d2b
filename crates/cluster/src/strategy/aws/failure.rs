//! Classifies the error responses of AWS by their codes.

use bytes::Bytes;
use http::{Response, StatusCode};

use super::Api;
use crate::strategy::service::{
    ExternalError,
    http::{status_error, throttled},
};

/// Converts the failed response to `action`, which has this error code and message.
///
/// The messages of authentication errors are left out. They can quote the session token, and differ each time.
pub(super) fn classify(
    api: &Api,
    action: &str,
    response: &Response<Bytes>,
    code: &str,
    message: &str,
) -> ExternalError {
    let service = api.service;
    let credentials = |problem: &str| ExternalError::Credentials { service, reason: format!("{problem} ({code})") };
    match code.strip_suffix("Exception").unwrap_or(code) {
        "UnauthorizedOperation" | "AccessDenied" => {
            ExternalError::Forbidden { service, permission: format!("{}:{action}", api.id) }
        }
        "RequestLimitExceeded" | "Throttling" | "RequestThrottled" | "TooManyRequests" => throttled(service, response),
        "ExpiredToken" => credentials("the credentials have expired"),
        "RequestExpired" => credentials("the credentials have expired, or this machine's clock is wrong"),
        "InvalidSignature" | "SignatureDoesNotMatch" | "IncompleteSignature" => {
            credentials("the secret key or this machine's clock is wrong")
        }
        "AuthFailure" | "InvalidClientTokenId" | "UnrecognizedClient" => {
            credentials("the credentials are wrong, or not valid in this region")
        }
        _ if matches!(response.status(), StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) => {
            let reason =
                format!("it rejected the request; check the credentials and the permission {}:{action}", api.id);
            ExternalError::Credentials { service, reason }
        }
        "" => status_error(service, response, ""),
        _ => status_error(service, response, &format!("{code}: {message}")),
    }
}
