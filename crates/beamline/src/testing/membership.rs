//! Adds nodes to a running test cluster, and replaces what they run.

use beamline_node::{NodeBuilder, NodeName};

use super::builder::name;
use super::cluster::LocalCluster;
use super::error::{BoxError, Error};
use super::member::{Launcher, Member};
use super::program::Program;
use super::selector::NodeSelector;
use super::started::{StartFn, Started};

impl LocalCluster {
    /// Starts one more node like the selected one, with the next free number of its group, and returns its name.
    ///
    /// # Errors
    /// Fails if the selected node is not in the cluster, or the new one fails to start.
    pub async fn add(&mut self, like: impl Into<NodeSelector>) -> Result<NodeName, Error> {
        let model = self.member(like)?;
        let launcher = model.launcher().clone();
        let base = model.name.alive().strip_suffix(&model.number.to_string()).unwrap_or_default();
        let mut number = model.number;
        while self.names().contains(&name(base, number)?) {
            number += 1;
        }
        let name = name(base, number)?;
        let endpoint = self.network.add(Some((&name).into())).await.map_err(Error::Listen)?;
        self.members.push(Member::new(name.clone(), number, endpoint, launcher));
        self.start_again(&name).await?;
        Ok(name)
    }

    /// [Drains](Self::drain) a node if it is running, and starts another program under its name, as a deployment would.
    ///
    /// # Errors
    /// Fails if the drain fails, or the program fails to start.
    pub async fn replace(&self, selector: impl Into<NodeSelector>, program: Program) -> Result<(), Error> {
        self.relaunch(self.member(selector)?, Launcher::Program(program)).await
    }

    /// Like [`replace`](Self::replace), for an in-process node. `start` is as for [`Builder::nodes`](super::Builder::nodes).
    ///
    /// # Errors
    /// Fails if the drain fails, or the node fails to start.
    pub async fn replace_node<F, Fut, S, E>(&self, selector: impl Into<NodeSelector>, start: F) -> Result<(), Error>
    where
        F: Fn(NodeBuilder) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<S, E>> + Send + 'static,
        S: Into<Started>,
        E: Into<BoxError>,
    {
        self.relaunch(self.member(selector)?, Launcher::Node(StartFn::new(start))).await
    }

    async fn relaunch(&self, member: &Member, launcher: Launcher) -> Result<(), Error> {
        if member.is_running() {
            self.drain(&member.name).await?;
        }
        *member.launcher() = launcher;
        self.start_again(&member.name).await
    }
}
