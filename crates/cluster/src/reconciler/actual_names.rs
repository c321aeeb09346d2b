//! Replaces a name that a strategy has guessed from an address, such as `shop@10.0.0.7`, with the name that the node
//! has, such as `shop@shop-0.internal`.

use std::{collections::BTreeMap, error::Error, mem, net::IpAddr};

use beamline_node::{Cause, ConnectError};
use beamline_proto::NodeName;

use crate::reports::Answer;

/// The guessed names in the latest answer, each with its actual name if that is known to differ.
#[derive(Debug, Default)]
pub(super) struct ActualNames(BTreeMap<NodeName, Option<NodeName>>);

impl ActualNames {
    /// Replaces the guessed names in an answer, and adds their addresses as hints. `connected` lists the current peers.
    pub(super) fn apply(&mut self, answer: &mut Answer, connected: &[(NodeName, IpAddr)]) {
        let mut by_address = BTreeMap::new();
        for (peer, address) in connected {
            match address_in(peer) {
                // A peer whose name contains the address wins over one that only connects from there.
                Some(own) => drop(by_address.insert((peer.alive(), own), peer)),
                None => drop(by_address.entry((peer.alive(), *address)).or_insert(peer)),
            }
        }
        let mut known = mem::take(&mut self.0);
        for guess in mem::take(&mut answer.nodes) {
            let address = address_in(&guess);
            let peer = address.and_then(|address| by_address.get(&(guess.alive(), address)));
            let actual = peer.map(|peer| (*peer).clone()).or_else(|| known.remove(&guess).flatten());
            let actual = actual.filter(|actual| *actual != guess);
            answer.addresses.extend(actual.clone().zip(address));
            answer.nodes.insert(actual.as_ref().unwrap_or(&guess).clone());
            self.0.insert(guess, actual);
        }
    }

    /// Learns from a failed dial. Returns the node's actual name and its address if `dialed` was a wrong guess.
    pub(super) fn learn(&mut self, dialed: &NodeName, error: &(dyn Error + 'static)) -> Option<(NodeName, IpAddr)> {
        let Cause::OtherName { found } = error.downcast_ref::<ConnectError>()?.cause() else { return None };
        // A different part before the `@` would bypass the strategy's filter.
        let actual = found.parse().ok().filter(|actual: &NodeName| actual.alive() == dialed.alive())?;
        let address = address_in(dialed)?;
        *self.0.get_mut(dialed)? = Some(actual.clone());
        Some((actual, address))
    }

    /// Goes back to the guess with the next answer, because another node may have taken over the address.
    pub(super) fn forget(&mut self, unreachable: &NodeName) {
        for actual in self.0.values_mut() {
            actual.take_if(|actual| actual == unreachable);
        }
    }
}

fn address_in(name: &NodeName) -> Option<IpAddr> {
    name.host().parse().ok()
}
