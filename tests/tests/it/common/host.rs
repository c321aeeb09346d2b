//! A host of stored entities in the test's own process. Each suite adds the methods for its kind.

use std::convert::identity;

use beamline::node::Epmd as EpmdConfig;
use beamline::prelude::*;
use beamline::stored::{Store, StoredBuilder, StoredEntity};
use beamline::{EntitySet, Outcome};
use whole_clusters::{DEADLINE, Epmd, unique};

/// A node that hosts one kind.
pub(crate) struct Host<E: StoredEntity> {
    pub(crate) node: Node,
    pub(crate) entities: EntitySet<E::Client>,
    pub(crate) store: Store,
    /// The value that the entities share, which stands for the outside world.
    pub(crate) outside: E::Shared,
    epmd: Option<Epmd>,
}

impl<E: StoredEntity<Shared: Clone>> Host<E> {
    /// Makes `node` a host with the default options.
    pub(crate) async fn on(node: Node, store: &Store, outside: &E::Shared) -> Outcome<Host<E>> {
        Host::with_options(node, store, outside, identity).await
    }

    pub(crate) async fn with_options(
        node: Node,
        store: &Store,
        outside: &E::Shared,
        options: fn(StoredBuilder<E>) -> StoredBuilder<E>,
    ) -> Outcome<Host<E>> {
        let entities = options(node.host_with::<E>(outside.clone()).store(store.clone())).start().await?;
        Ok(Host { node, entities, store: store.clone(), outside: outside.clone(), epmd: None })
    }

    /// Starts a host with a private epmd, through which tools and BEAM nodes can reach it.
    pub(crate) async fn with_epmd(
        store: &Store,
        outside: &E::Shared,
        options: fn(StoredBuilder<E>) -> StoredBuilder<E>,
    ) -> Outcome<Host<E>> {
        let epmd = Epmd::beamline();
        let host = Host::with_options(start_node(&epmd).await?, store, outside, options).await?;
        Ok(Host { epmd: Some(epmd), ..host })
    }

    pub(crate) fn epmd(&self) -> &Epmd {
        self.epmd.as_ref().expect("the host should have started with an epmd")
    }
}

pub(crate) async fn start_node(epmd: &Epmd) -> Outcome<Node> {
    let mut limits = beamline::node::Limits::default();
    limits.call_timeout = DEADLINE;
    Ok(Node::builder(unique("notes")).cookie("c").limits(limits).epmd(EpmdConfig::on_port(epmd.port())).start().await?)
}
