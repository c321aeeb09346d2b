//! The identity and permissions of the client behind a request.

use super::Permissions;
use super::access::SessionKey;

/// The client behind a request.
#[derive(Clone)]
pub(crate) struct Visitor {
    /// The name used in the audit log. It is not secret.
    pub(super) name: String,
    /// The CSRF token for the session's forms.
    pub(super) form_token: String,
    pub(super) permissions: Permissions,
    /// The session key, or `None` for bearer tokens and anonymous clients.
    pub(super) session: Option<SessionKey>,
}

impl Visitor {
    /// Creates an anonymous, view-only visitor with no CSRF token.
    pub(super) fn anonymous() -> Self {
        Self { name: "nobody".to_owned(), form_token: String::new(), permissions: Permissions::VIEW, session: None }
    }

    /// Creates the visitor shared by all clients that the embedding application authenticated. It still needs a CSRF
    /// token.
    pub(super) fn preauthenticated(permissions: Permissions, form_token: String) -> Self {
        let session = Some(SessionKey::of(&form_token));
        Self { name: "application".to_owned(), form_token, permissions, session }
    }

    /// Creates a visitor that sends a bearer token with each request.
    pub(super) fn bearer(permissions: Permissions) -> Self {
        Self { name: "token".to_owned(), permissions, ..Self::anonymous() }
    }
}
