//! Saves the entities of a kind when they move or rest, and restores them. Large states never hold a worker of the runtime.

use std::any::Any;
use std::future::pending;
use std::panic::resume_unwind;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use beamline_entities::internal::{Format, Inherited, Losses, Occasion, Saved, Saver, StateFuture};
use beamline_node::Node;
use beamline_term::Pid;
use beamline_util::lock;
use bytes::Bytes;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tracing::warn;

use super::codec::{self, Codec, Contents, NO_STATE};
use super::outline::{Outline, Release};
use super::server::{EntityServer, Signal};
use super::timers::{self, SavedTimer, Stay, Timers, UnreadableTimer};
use super::{Context, EntityClient, EntityType};

/// A state with more bytes is encoded and decoded on another thread.
const LARGE: usize = 64 << 10;

/// How many of those are in work at once. Each is in memory twice during that time.
const THREADS: usize = 2;

/// An entity with a larger state is not held up for a copy.
const MAX_COPY: usize = 64 << 20;

/// An entity that has not begun its copy by then is busy or gone.
const COPY_START_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Keeper<E> {
    node: Node,
    codec: Codec<E>,
    /// Whether it saves the states, and not only the timers.
    has_state: bool,
    threads: Arc<Semaphore>,
    /// Who waits for a copy of which entity's state.
    copies: Mutex<Vec<(Pid, oneshot::Sender<Bytes>)>>,
    /// The releases that its peers ran or remembered when this host joined.
    earlier: Mutex<Vec<Release>>,
}

/// What an entity has inherited besides its state. It only counts once the entity has started, because a failed start is repeated.
pub(super) struct Arrival {
    /// The timers, or why they cannot be read. The outer error is that of the state.
    timers: Result<Result<Vec<SavedTimer>, String>, String>,
    losses: Losses,
}

impl Arrival {
    pub(super) fn finish<E: EntityType>(self, cx: &Context<E>) {
        match self.timers {
            Ok(Ok(saved)) => timers::restore(cx, saved, &self.losses),
            Ok(Err(cause)) => self.losses.timer(&format!("this release cannot read it: {cause}")),
            Err(cause) => self.losses.unreadable(&cause),
        }
    }
}

impl<E: EntityType> Keeper<E> {
    pub(super) fn new(node: &Node, codec: Codec<E>, has_state: bool) -> Keeper<E> {
        let threads = Arc::new(Semaphore::new(THREADS));
        Keeper { node: node.weak(), codec, has_state, threads, copies: Mutex::default(), earlier: Mutex::default() }
    }

    /// Returns the state that an entity starts with.
    pub(super) async fn restore(self: Arc<Self>, inherited: Inherited, losses: Losses) -> (E, Option<Box<Arrival>>) {
        let saved = match inherited {
            Inherited::Encoded(saved) => saved,
            Inherited::Live(state) => {
                let state = state.downcast::<Mutex<E>>().expect("the host returns what this keeper has saved");
                return (state.into_inner().unwrap_or_else(PoisonError::into_inner), None);
            }
        };
        let contents = self.run(saved.len() > LARGE, move |keeper| keeper.codec.decode(&saved, keeper.has_state)).await;
        let (state, timers) = match contents {
            Ok(Contents { state, timers }) => (state, Ok(timers)),
            Err(cause) => (None, Err(cause)),
        };
        (state.unwrap_or_else(E::beamline_new), Some(Box::new(Arrival { timers, losses })))
    }

    /// Returns the awaited timers of a saved form that this release cannot read, or why it cannot read the state.
    async fn unreadable_timers(self: &Arc<Self>, saved: Bytes) -> Result<Vec<UnreadableTimer>, String> {
        let is_large = saved.len() > LARGE;
        let read = move |keeper: &Self| {
            let timers = keeper.codec.decode(&saved, true)?.timers.unwrap_or_default();
            codec::catch(|| Ok(timers::unreadable::<E>(&timers)))
        };
        self.run(is_large, read).await
    }

    /// Answers those who wait for a copy of a running entity's state.
    pub(super) async fn send_copy(self: &Arc<Self>, pid: &Pid, state: &mut E, timers: &Timers) {
        let waiting = Vec::from_iter(lock(&self.copies).extract_if(.., |(other, _)| other == pid));
        if waiting.iter().all(|(_, sender)| sender.is_closed()) {
            return;
        }
        let copy = if self.codec.exceeds(state, LARGE) {
            let lent = std::mem::replace(state, E::beamline_new());
            let encode = move |keeper: &Self| {
                let copy = (!keeper.codec.exceeds(&lent, MAX_COPY)).then(|| keeper.codec.encode(&lent).ok());
                (lent, copy.flatten())
            };
            let (returned, copy) = self.run(true, encode).await;
            *state = returned;
            copy
        } else {
            self.codec.encode(state).ok()
        };
        let Some(mut copy) = copy else { return };
        let Ok(()) = codec::append_timers(&mut copy, &timers.sample(), false) else { return };
        let copy = Bytes::from(copy);
        for (_, sender) in waiting {
            // The host may have given up.
            let _ = sender.send(copy.clone());
        }
    }

    async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        is_large: bool,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> T {
        if !is_large {
            return work(self);
        }
        let keeper = Arc::clone(self);
        let result = on_thread(Arc::clone(&self.threads), Box::new(move || Box::new(work(&keeper)))).await;
        *result.downcast().expect("the thread returns the result of this work")
    }

    fn encode_default(&self) -> Option<Vec<u8>> {
        codec::catch(|| self.codec.encode(&E::beamline_new())).ok()
    }

    fn is_default(&self, saved: &[u8]) -> bool {
        self.encode_default().is_some_and(|default| codec::is_same(saved, &default))
    }

    /// Returns an entity's saved form, unless starting afresh is just as good.
    fn encode(
        &self,
        state: &E,
        timers: &[SavedTimer],
        occasion: Occasion,
        limit: usize,
    ) -> Result<Option<Bytes>, String> {
        let mut saved = if self.has_state { self.codec.encode(state)? } else { codec::header(NO_STATE) };
        // The next release may have another default, so a state that is in use moves in any case.
        let is_needed = match occasion {
            Occasion::Move => self.has_state || !timers.is_empty(),
            Occasion::Rest | Occasion::End => {
                timers.iter().any(|timer| timer.stay == Stay::Always) || (self.has_state && !self.is_default(&saved))
            }
        };
        if !is_needed {
            return Ok(None);
        }
        codec::append_timers(&mut saved, timers, occasion != Occasion::Rest)?;
        if saved.len() > limit {
            return Err("it is larger than `Limits::max_message`".to_owned());
        }
        // Shrinking a small buffer in place would leave gaps between the many that stay.
        let saved = if saved.len() > LARGE { saved.into_boxed_slice().into() } else { Bytes::copy_from_slice(&saved) };
        if occasion == Occasion::Rest {
            self.codec.decode(&saved, self.has_state).map_err(|cause| format!("it cannot be read back: {cause}"))?;
        }
        Ok(Some(saved))
    }
}

/// Does the work on one of these threads. It takes boxes, so that Tokio's task code is not compiled in the user's crate.
fn on_thread(
    threads: Arc<Semaphore>,
    work: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send>,
) -> StateFuture<Box<dyn Any + Send>> {
    Box::pin(async move {
        let permit = threads.acquire_owned().await;
        let finished = spawn_blocking(move || {
            let _permit = permit;
            work()
        });
        match finished.await {
            Ok(result) => result,
            Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
            // The runtime is shutting down.
            Err(_) => pending().await,
        }
    })
}

impl<E: EntityType> Format for Keeper<E> {
    fn has_state(&self) -> bool {
        self.has_state
    }

    fn has_hooks(&self) -> bool {
        E::HAS_HOOKS
    }

    fn must_start(&self, saved: &[u8]) -> bool {
        codec::must_start(saved)
    }

    fn default_state(&self) -> Option<Bytes> {
        self.encode_default().map(Bytes::from)
    }

    fn outline(&self) -> Bytes {
        let release = Release::of(&self.codec);
        Outline::encode(release, lock(&self.earlier).clone())
    }

    fn can_read(self: Arc<Self>, saved: Bytes) -> StateFuture<bool> {
        Box::pin(async move { self.unreadable_timers(saved).await.is_ok_and(|timers| timers.is_empty()) })
    }

    /// A state of a higher version passes, so that a rollback goes on.
    fn try_sample(self: Arc<Self>, outline: Bytes, mut states: Vec<Bytes>) -> StateFuture<Result<(), String>> {
        states.retain(|saved| codec::split_header(saved).0 <= self.codec.version);
        Box::pin(async move {
            let outline = Outline::decode(&outline);
            match &outline {
                Some(outline) => outline.add_to(&mut lock(&self.earlier)),
                None => warn!(kind = E::Client::KIND, "cannot check for renamed fields: a peer runs a later Beamline"),
            }
            if states.is_empty() {
                return Ok(());
            }
            let mut timers = Vec::new();
            for saved in states {
                let is_migrated = codec::split_header(&saved).0 < self.codec.version;
                let advice = if is_migrated {
                    "mend the `migrate` function"
                } else {
                    "raise `version`, and write a `migrate` function"
                };
                let unreadable = self.unreadable_timers(saved).await;
                timers.extend(unreadable.map_err(|cause| format!("it cannot read a state: {cause}; {advice}"))?);
            }
            outline.map_or(Ok(()), |outline| outline.check(&self.codec, &timers))
        })
    }

    fn copy(self: Arc<Self>, pid: Pid) -> StateFuture<Option<Bytes>> {
        let (sender, mut receiver) = oneshot::channel();
        let mut copies = lock(&self.copies);
        copies.retain(|(_, sender)| !sender.is_closed());
        copies.push((pid.clone(), sender));
        drop(copies);
        Box::pin(async move {
            self.node.send(&pid, &Signal::Copy).await.ok()?;
            if let Ok(copy) = timeout(COPY_START_TIMEOUT, &mut receiver).await {
                return copy.ok();
            }
            let has_begun = lock(&self.copies).iter().all(|(other, _)| *other != pid);
            if has_begun { receiver.await.ok() } else { None }
        })
    }
}

impl<E: EntityType> Saver<EntityServer<E>> for Keeper<E> {
    fn must_stay(&self, EntityServer { state, cx, .. }: &EntityServer<E>) -> bool {
        let is_default =
            || !self.codec.exceeds(state, LARGE) && self.codec.encode(state).is_ok_and(|saved| self.is_default(&saved));
        cx.timers.any(Stay::Always) || (self.has_state && cx.timers.any(Stay::WithState) && !is_default())
    }

    fn save(self: Arc<Self>, server: EntityServer<E>, occasion: Occasion, limit: usize) -> StateFuture<Option<Saved>> {
        let EntityServer { state, cx, .. } = server;
        let timers = cx.timers.save();
        let is_large = self.has_state && self.codec.exceeds(&state, LARGE);
        let save = move |keeper: &Self| match keeper.encode(&state, &timers, occasion, limit) {
            Ok(saved) => saved.map(Saved::Encoded),
            Err(problem) if occasion == Occasion::Rest => Some(Saved::Live(Box::new(Mutex::new(state)), problem)),
            Err(problem) => Some(Saved::Failed(problem)),
        };
        // The host waits for the result, so even a panic in the state's `Drop` must yield one.
        let guarded =
            move |keeper: &Self| codec::catch(|| Ok(save(keeper))).unwrap_or_else(|panic| Some(Saved::Failed(panic)));
        Box::pin(async move { self.run(is_large, guarded).await })
    }
}
