//! The node's default cookie and its per-peer overrides, like `erlang:set_cookie/2`.
//!
//! A peer's cookie is used in both directions. Changing a cookie does not affect open connections.

use std::collections::HashMap;
use std::sync::{PoisonError, RwLock};

use beamline_proto::{Cookie, NodeName};

pub(crate) struct Cookies(RwLock<CookieStore>);

struct CookieStore {
    default: Cookie,
    peers: HashMap<NodeName, Cookie>,
}

impl Cookies {
    pub(crate) fn new(default: Cookie, peers: HashMap<NodeName, Cookie>) -> Cookies {
        Cookies(RwLock::new(CookieStore { default, peers }))
    }

    pub(crate) fn get(&self, peer: &NodeName) -> Cookie {
        let store = self.0.read().unwrap_or_else(PoisonError::into_inner);
        // An empty cookie would admit any client that claims the peer's name.
        store.peers.get(peer).filter(|cookie| !cookie.is_empty()).unwrap_or(&store.default).clone()
    }

    pub(crate) fn set(&self, peer: &NodeName, cookie: Cookie) {
        self.0.write().unwrap_or_else(PoisonError::into_inner).peers.insert(peer.clone(), cookie);
    }

    pub(crate) fn set_default(&self, cookie: Cookie) {
        if !cookie.is_empty() {
            self.0.write().unwrap_or_else(PoisonError::into_inner).default = cookie;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignores_empty_cookies() {
        let peer: NodeName = "b@h".parse().expect("a valid node name");
        let cookies = Cookies::new("own".into(), HashMap::from([(peer.clone(), "".into())]));
        assert!(cookies.get(&peer) == "own".into());
        cookies.set(&peer, "theirs".into());
        assert!(cookies.get(&peer) == "theirs".into());
        cookies.set(&peer, "".into());
        cookies.set_default("".into());
        assert!(cookies.get(&peer) == "own".into());
    }
}
