//! Access control. The site can run code on nodes, so every request passes through the same checks.
//!
//! [`guard`](mod@guard) runs the checks in order, and the other modules implement them. None of this depends on any
//! page.

mod cookie;
mod credentials;
mod error;
mod guard;
mod headers;
mod hosts;
mod login;
mod secret;
mod sessions;
mod throttle;

use std::sync::Arc;

pub(crate) use credentials::Credentials;
pub(crate) use error::AccessError;
pub(crate) use guard::guard;
pub(crate) use hosts::AllowedHosts;
use secret::random_secret;
pub use secret::{Password, SecretError, Token};
pub(crate) use sessions::{SessionKey, SessionTimeouts, Sessions};
use throttle::Throttle;

use super::{Permissions, Visitor};

/// The configuration and state for authenticating requests.
pub(crate) struct Access {
    pub(crate) hosts: AllowedHosts,
    pub(crate) credentials: Credentials,
    pub(crate) sessions: Sessions,
    throttle: Throttle,
    trusts_proxy: bool,
    is_preauthenticated: bool,
    shared_visitor: Arc<Visitor>,
}

impl Access {
    pub(crate) fn new(hosts: AllowedHosts, credentials: Credentials, timeouts: SessionTimeouts) -> Self {
        let shared_visitor = Arc::new(Visitor::anonymous());
        let throttle = Throttle::default();
        Self {
            hosts,
            credentials,
            sessions: Sessions::new(timeouts),
            throttle,
            trusts_proxy: false,
            is_preauthenticated: false,
            shared_visitor,
        }
    }

    /// Trusts `X-Forwarded-For` and `X-Forwarded-Proto`, which a reverse proxy must set.
    pub(crate) fn trust_proxy(mut self) -> Self {
        self.trusts_proxy = true;
        self
    }

    /// Treats every request as authenticated with these permissions. All clients share one visitor and one CSRF token.
    pub(crate) fn preauthenticated(mut self, permissions: Permissions) -> Self {
        self.is_preauthenticated = true;
        self.shared_visitor = Arc::new(Visitor::preauthenticated(permissions, random_secret()));
        self
    }

    /// Returns whether the visitor's session is still valid, and resets its idle timer.
    pub(crate) fn touch_session(&self, visitor: &Visitor) -> bool {
        self.is_preauthenticated || visitor.session.is_none_or(|key| self.sessions.touch(key).is_some())
    }

    /// Returns whether visitors sign in and out through this site.
    pub(crate) fn has_login(&self) -> bool {
        !self.is_preauthenticated
    }
}
