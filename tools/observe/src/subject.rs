//! Cached queries to one cluster member.

use std::sync::Arc;
use std::time::Duration;

use beamline_node::NodeName;

use super::Sources;
use super::ask::Ask;
use super::identity::Identity;
use super::memo::{AsyncAsk, Looked, Terms};
use super::state::Reach;
use super::trouble::Trouble;

/// A cluster member that can be queried.
pub struct Subject<'a> {
    sources: &'a Sources,
    name: &'a NodeName,
    identity: Arc<Identity>,
}

impl<'a> Subject<'a> {
    /// Looks up a cluster member. Fails if the node is not a member or does not respond.
    pub async fn of(sources: &'a Sources, name: &'a NodeName) -> Result<Subject<'a>, Trouble> {
        let member = sources.member(name).await?;
        match (member.reach, member.identity) {
            // A node that timed out may have recovered. If it has not, the next query reports that.
            (Reach::Down { why, .. }, identity) if identity.is_none() || !matches!(why, Trouble::Late { .. }) => {
                Err(why)
            }
            (_, Some(identity)) => Ok(Subject { sources, name, identity }),
            (_, None) => {
                let (node, question) = (name.clone(), "the first query".to_owned());
                Err(Trouble::Late { node, question, after: Duration::from_secs(3) })
            }
        }
    }

    /// Returns the node's name.
    pub fn name(&self) -> &'a NodeName {
        self.name
    }

    /// Returns the node's identity.
    pub fn identity(&self) -> &Arc<Identity> {
        &self.identity
    }

    /// Returns a client to pass to the query functions of this crate.
    pub fn ask(&self) -> Ask<'a> {
        Ask::new(self.sources.node(), self.name)
    }

    /// Runs a query through the cache that all viewers share. `key` must identify the query and its arguments.
    pub async fn once<T: Send + Sync + 'static>(
        &self,
        key: &str,
        fetch: impl AsyncAsk<T>,
    ) -> Result<Looked<T>, Trouble> {
        self.sources.once(Terms::Usual, self.key(key), fetch).await
    }

    /// Runs a cached query that scans all processes, ports or tables. Only one scan runs on a node at a time.
    pub async fn once_in_turn<T: Send + Sync + 'static>(
        &self,
        key: &str,
        fetch: impl AsyncAsk<T>,
    ) -> Result<Looked<T>, Trouble> {
        self.sources.once(Terms::InTurn(self.name), self.key(key), fetch).await
    }

    /// Runs a scan that the node may lack support for. In that case, returns an empty result and advice on enabling it.
    pub async fn once_if_told<T: Clone + Default + Send + Sync + 'static>(
        &self,
        key: &str,
        fetch: impl AsyncAsk<T>,
    ) -> Result<(T, Option<&'static str>), Trouble> {
        match self.once_in_turn(key, fetch).await {
            Ok(looked) => Ok((T::clone(&looked.value), None)),
            Err(trouble) if trouble.is_missing() => Ok((T::default(), self.identity.without_observer())),
            Err(trouble) => Err(trouble),
        }
    }

    /// Returns a cache key that is specific to this run of the node.
    fn key(&self, question: &str) -> String {
        format!("{} {} {question}", self.name, self.identity.creation)
    }
}
