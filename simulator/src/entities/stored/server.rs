//! One run of a database server, with its synchronous standby.
//!
//! A write can be read at once, and reaches the standby later and in order. PostgreSQL only behaves like that once the write has
//! stopped waiting, so this server shows unreplicated rows more often than a real one.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use beamline_postgres::primaries::{Primary, Timeline};
use beamline_stored::internal::Memory;
use beamline_util::lock;

use crate::random_millis;
use crate::trace::now;

#[derive(Clone)]
pub(super) struct Server {
    /// When its process started, as a number that no other has.
    pub(super) started: u64,
    pub(super) timeline: Timeline,
    /// The rows that a query sees.
    pub(super) memory: Memory,
    state: Arc<Mutex<State>>,
}

struct State {
    is_up: bool,
    standby: Option<Standby>,
}

struct Standby {
    memory: Memory,
    /// How many writes it has.
    received: usize,
    /// The rows after each further write, and when that can arrive.
    on_the_way: VecDeque<(Duration, Memory)>,
    cut_off_until: Duration,
}

impl Standby {
    fn receive(&mut self) {
        while let Some((_, memory)) =
            self.on_the_way.pop_front_if(|(arrival, _)| now() >= self.cut_off_until.max(*arrival))
        {
            self.memory = memory;
            self.received += 1;
        }
    }
}

impl Server {
    pub(super) fn start(started: u64, timeline: Timeline, memory: Memory, has_standby: bool) -> Server {
        let standby = has_standby.then(|| Standby {
            memory: memory.duplicate(),
            received: 0,
            on_the_way: VecDeque::new(),
            cut_off_until: Duration::ZERO,
        });
        Server { started, timeline, memory, state: Arc::new(Mutex::new(State { is_up: true, standby })) }
    }

    /// Returns what a new connection finds out about it.
    pub(super) fn describe(&self) -> Primary {
        Primary { started: self.started, timeline: Some(self.timeline) }
    }

    pub(super) fn is_up(&self) -> bool {
        lock(&self.state).is_up
    }

    pub(super) fn has_standby(&self) -> bool {
        lock(&self.state).standby.is_some()
    }

    /// Stops the server. The writes that have not reached the standby never will.
    pub(super) fn stop(&self) {
        self.cut_off_standby(Duration::MAX);
        lock(&self.state).is_up = false;
    }

    pub(super) fn cut_off_standby(&self, until: Duration) {
        if let Some(standby) = &mut lock(&self.state).standby {
            standby.receive();
            standby.cut_off_until = until;
        }
    }

    /// Sends the last write to the standby, and returns its number.
    pub(super) fn ship(&self) -> usize {
        let Some(standby) = &mut lock(&self.state).standby else { return 0 };
        let lag = random_millis(0..=if rand::random_ratio(1, 20) { 300 } else { 10 });
        standby.on_the_way.push_back((now() + lag, self.memory.duplicate()));
        standby.received + standby.on_the_way.len()
    }

    pub(super) fn is_replicated(&self, write: usize) -> bool {
        let Some(standby) = &mut lock(&self.state).standby else { return true };
        standby.receive();
        standby.received >= write
    }

    /// Returns the rows that would survive a promotion now.
    pub(super) fn durable(&self) -> Memory {
        let Some(standby) = &mut lock(&self.state).standby else { return self.memory.clone() };
        standby.receive();
        standby.memory.clone()
    }
}

/// Returns the result of a request to a [`Memory`].
pub(super) fn at_once<T, E>(request: impl Future<Output = Result<T, E>>) -> T {
    match pin!(request).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(Ok(result)) => result,
        _ => unreachable!("a store in memory answers at once"),
    }
}
