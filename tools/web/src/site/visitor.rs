//! The identity and permissions of the client behind a request.

use super::Power;
use super::access::Key;

/// The client behind a request.
#[derive(Clone)]
pub(crate) struct Visitor {
    /// The name used in the audit log. It is not secret.
    pub(super) name: String,
    /// The CSRF token for the session's forms.
    pub(super) form_token: String,
    pub(super) power: Power,
    /// The session key, or `None` for bearer tokens and anonymous clients.
    pub(super) session: Option<Key>,
}

impl Visitor {
    /// Creates an anonymous, view-only visitor with no CSRF token.
    pub(super) fn nobody() -> Self {
        Self { name: "nobody".to_owned(), form_token: String::new(), power: Power::VIEW, session: None }
    }

    /// Creates the visitor shared by all clients that the embedding application authenticated. It still needs a CSRF
    /// token.
    pub(super) fn admitted(power: Power, form_token: String) -> Self {
        let session = Some(Key::of(&form_token));
        Self { name: "application".to_owned(), form_token, power, session }
    }

    /// Creates a visitor that sends a bearer token with each request.
    pub(super) fn bearer(power: Power) -> Self {
        Self { name: "token".to_owned(), power, ..Self::nobody() }
    }
}
