//! One node of a test cluster: its launch settings and its current state.

use std::process::ExitStatus;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Waker};

use beamline_node::Node;
use beamline_proto::NodeName;

use super::network::Place;
use super::program::{Output, Program, Running};
use super::started::{Start, Started};

/// The program or closure that starts and restarts a node.
#[derive(Clone)]
pub(super) enum Recipe {
    Program(Program),
    Node(Start),
}

pub(super) struct Member {
    pub(super) name: NodeName,
    /// The node's position in its group, starting at 1.
    pub(super) number: usize,
    pub(super) place: Place,
    pub(super) recipe: Recipe,
    pub(super) output: Output,
    life: Mutex<Option<Life>>,
}

/// One run of a node, from launch until it is stopped or killed.
pub(super) struct Life {
    pub(super) body: Body,
    pub(super) paused: bool,
}

pub(super) enum Body {
    Program(Running),
    Node(Started, Option<beamline_cluster::Cluster>),
}

impl Member {
    pub(super) fn new(name: NodeName, number: usize, place: Place, recipe: Recipe) -> Member {
        Member { name, number, place, recipe, output: Output::default(), life: Mutex::default() }
    }

    pub(super) fn life(&self) -> MutexGuard<'_, Option<Life>> {
        self.life.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the node is running and not paused.
    pub(super) fn is_awake(&self) -> bool {
        self.runs() && self.life().as_ref().is_some_and(|life| !life.paused)
    }

    /// Returns whether the node was started and has not stopped since.
    pub(super) fn runs(&self) -> bool {
        match self.life().as_mut().map(|life| &mut life.body) {
            Some(Body::Program(program)) => program.ended().is_none(),
            Some(Body::Node(started, _)) => {
                let stopped = std::pin::pin!(started.node.stopped());
                stopped.poll(&mut Context::from_waker(Waker::noop())).is_pending()
            }
            None => false,
        }
    }

    /// Returns the exit status if the node's program has exited by itself.
    pub(super) fn ended(&self) -> Option<ExitStatus> {
        match &mut self.life().as_mut()?.body {
            Body::Program(program) => program.ended(),
            Body::Node(..) => None,
        }
    }

    /// Returns the node if it runs in this process.
    pub(super) fn node(&self) -> Option<Node> {
        match &self.life().as_ref()?.body {
            Body::Node(started, _) => Some(started.node.clone()),
            Body::Program(_) => None,
        }
    }
}
