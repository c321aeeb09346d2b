//! Access control. The site can run code on nodes, so every request passes through the same checks.
//!
//! [`guard`](mod@guard) runs the checks in order, and the other modules implement them. None of this depends on any
//! page.

mod cookie;
mod guard;
mod headers;
mod hosts;
mod keys;
mod login;
mod refusal;
mod secret;
mod sessions;
mod throttle;

use std::sync::Arc;

pub(crate) use guard::guard;
pub(crate) use hosts::Hosts;
pub(crate) use keys::Keys;
pub(crate) use refusal::Refusal;
use secret::random_secret;
pub use secret::{Password, SecretError, Token};
pub(crate) use sessions::{Key, Lifetime, Sessions};
use throttle::Throttle;

use super::{Power, Visitor};

/// The configuration and state for authenticating requests.
pub(crate) struct Access {
    pub(crate) hosts: Hosts,
    pub(crate) keys: Keys,
    pub(crate) sessions: Sessions,
    throttle: Throttle,
    trusts_proxy: bool,
    is_open: bool,
    shared: Arc<Visitor>,
}

impl Access {
    pub(crate) fn new(hosts: Hosts, keys: Keys, lifetime: Lifetime) -> Self {
        let shared = Arc::new(Visitor::nobody());
        let throttle = Throttle::default();
        Self { hosts, keys, sessions: Sessions::new(lifetime), throttle, trusts_proxy: false, is_open: false, shared }
    }

    /// Trusts `X-Forwarded-For` and `X-Forwarded-Proto`, which a reverse proxy must set.
    pub(crate) fn trust_proxy(mut self) -> Self {
        self.trusts_proxy = true;
        self
    }

    /// Treats every request as authenticated with these permissions. All clients share one visitor and one CSRF token.
    pub(crate) fn open_to(mut self, power: Power) -> Self {
        self.is_open = true;
        self.shared = Arc::new(Visitor::admitted(power, random_secret()));
        self
    }

    /// Returns whether the visitor's session is still valid, and resets its idle timer.
    pub(crate) fn lasts(&self, visitor: &Visitor) -> bool {
        self.is_open || visitor.session.is_none_or(|key| self.sessions.touch(key).is_some())
    }

    /// Returns whether visitors sign in and out through this site.
    pub(crate) fn has_login(&self) -> bool {
        !self.is_open
    }
}
