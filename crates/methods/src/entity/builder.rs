//! Makes a node a host or a caller of an entity type.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use beamline_entities::{EntitiesBuilder, EntityContext, Leases, SetupError, Sharding};
use beamline_node::Node;
use beamline_term::serde::Error;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::context::Environment;
use super::server::EntityServer;
use super::{EntityClient, EntitySet, EntityType, InMemory, new_context};

/// The methods of a [`Node`] for the types with `#[beamline::entity]`. It is part of the prelude.
pub trait Hosting: Sharding {
    /// Returns a builder that makes this node a host of these entities.
    fn host<E: EntityType<Shared: NothingShared>>(&self) -> HostBuilder<E> {
        self.host_with(E::Shared::default())
    }

    /// Like [`host`](Hosting::host), for entities that declare `shared = ..`. They read the value with [`Context::shared`](crate::Context::shared).
    fn host_with<E: EntityType>(&self, shared: E::Shared) -> HostBuilder<E>;

    /// Returns a handle to the entities with this client, without hosting any. No host needs to be running yet.
    ///
    /// # Errors
    /// Fails if another local process has the name `beamline_entities`.
    fn entity_set<C: EntityClient>(&self) -> Result<EntitySet<C>, SetupError> {
        self.entity_client(C::KIND).map(EntitySet::new)
    }
}

/// The shared value of an entity that declares none.
#[diagnostic::on_unimplemented(message = "these entities share a `{Self}`", note = "pass it to `host_with`")]
pub trait NothingShared: Default {}

impl NothingShared for () {}

/// Reads the state that a predecessor has handed over.
type Inherit<E> = fn(&EntityContext) -> Result<Option<E>, Error>;

impl Hosting for Node {
    fn host_with<E: EntityType>(&self, shared: E::Shared) -> HostBuilder<E> {
        E::Client::beamline_warn_if_stale();
        let environment = Arc::new(Environment::<E> { node: self.weak(), shared });
        let inherit = Arc::new(OnceLock::<Inherit<E>>::new());
        let for_entities = Arc::clone(&environment);
        let chosen = Arc::clone(&inherit);
        let start = move |id: E::Id, context: EntityContext| {
            let cx = new_context(Arc::clone(&for_entities), id, context.token());
            let inherited = chosen.get().map_or(Ok(None), |inherit| inherit(&context));
            async { inherited.map(|state| EntityServer { state: state.unwrap_or_else(E::beamline_new), cx }) }
        };
        HostBuilder { environment, inner: self.entities(E::Client::KIND, start), inherit }
    }
}

/// A builder that makes a node a host of the entities `E`. Get one from [`Hosting::host`].
#[must_use = "a node hosts nothing until the builder is started"]
pub struct HostBuilder<E: EntityType> {
    environment: Arc<Environment<E>>,
    inner: EntitiesBuilder<EntityServer<E>>,
    inherit: Arc<OnceLock<Inherit<E>>>,
}

/// Returns what a stored kind needs of the builder.
pub fn into_environment<E: EntityType>(builder: HostBuilder<E>) -> Arc<Environment<E>> {
    builder.environment
}

impl<E: EntityType<Storage: InMemory>> HostBuilder<E> {
    /// Passes each entity's state to its successor when its shard moves, after `#[on_stop]` and before `#[on_start]`.
    ///
    /// The successor can run another release, so change the type only in ways that can read the other form.
    /// See [`EntitiesBuilder::hand_over`] for how long a state waits for its successor.
    pub fn hand_over(mut self) -> HostBuilder<E>
    where
        E: Serialize + DeserializeOwned,
    {
        self.inherit.get_or_init(|| EntityContext::inherited);
        self.inner = self.inner.hand_over(|server| server.state);
        self
    }

    /// Runs each entity on at most one node, even during a partition. See [`EntitiesBuilder::leases`].
    pub fn leases(mut self, leases: impl Into<Option<Leases>>) -> HostBuilder<E> {
        self.inner = self.inner.leases(leases);
        self
    }

    /// Sets the number of shards, 256 by default. See [`EntitiesBuilder::shards`].
    pub fn shards(mut self, shards: u16) -> HostBuilder<E> {
        self.inner = self.inner.shards(shards);
        self
    }

    /// Sets how long an unused entity runs, 5 minutes by default. See [`EntitiesBuilder::idle_timeout`].
    pub fn idle_timeout(mut self, timeout: Duration) -> HostBuilder<E> {
        self.inner = self.inner.idle_timeout(timeout);
        self
    }

    /// Sets how many entities run on this node, a million by default. See [`EntitiesBuilder::max_entities`].
    pub fn max_entities(mut self, count: usize) -> HostBuilder<E> {
        self.inner = self.inner.max_entities(count);
        self
    }

    /// Sets how long `#[on_stop]` can take, 5 s by default. See [`EntitiesBuilder::stop_timeout`].
    pub fn stop_timeout(mut self, timeout: Duration) -> HostBuilder<E> {
        self.inner = self.inner.stop_timeout(timeout);
        self
    }

    /// Sets how long the node looks for other hosts, 3 s by default. See [`EntitiesBuilder::join_timeout`].
    pub fn join_timeout(mut self, timeout: Duration) -> HostBuilder<E> {
        self.inner = self.inner.join_timeout(timeout);
        self
    }
}

impl<E: EntityType> HostBuilder<E> {
    /// Starts hosting, without waiting for other nodes. The node hosts until it drains or stops.
    ///
    /// # Errors
    /// Fails if the number of shards is out of range, or the kind's name is in use on this node.
    pub async fn start(self) -> Result<EntitySet<E::Client>, SetupError>
    where
        E::Storage: InMemory,
    {
        self.inner.start().await?;
        self.environment.node.entity_set()
    }
}

impl<E: EntityType> fmt::Debug for HostBuilder<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}
