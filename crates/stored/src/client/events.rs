//! Follows an entity's events. The reader keeps its own place, so a move or a crash only makes it ask again.

use std::fmt::{self, Display};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use beamline_entities::{Entity, EntityError};
use beamline_macro_runtime::{EntityClient, EntitySet, HasId};
use futures_util::stream::{self, BoxStream, Stream, StreamExt, TryStreamExt};
use serde::de::DeserializeOwned;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::page_size::PageSize;
use super::reader_queue::ReaderQueue;
use super::{DEFAULT_TIMEOUT, repeat};
use crate::entity::{NamedEvent, Receiver};
use crate::protocol::cursor::Cursor;
use crate::protocol::event_batch::JsonEvent;
use crate::protocol::rows::PAGE;
use crate::protocol::wire::{Builtin, CompactPage, EventForm, Gap, Page, WireEvent};

/// The time that a request still gets after a long wait for its host.
const LAST_CHANCE: Duration = Duration::from_secs(1);

/// No entity has this many events, so it reports a gap as soon as it has loaded.
const BEYOND_ALL: u64 = 1 << 62;

/// The method that an [`EntitySet`] has for stored entities. It is part of the prelude.
pub trait StoredSet<C> {
    /// Follows an entity's events, from the one after a [`Cursor`] or a number. 0 starts with the first.
    fn events<Id: Display>(&self, id: Id, after: impl Into<Cursor>) -> EventStream
    where
        C: HasId<Id>;
}

impl<C: EntityClient + Receiver> StoredSet<C> for EntitySet<C> {
    fn events<Id: Display>(&self, id: Id, after: impl Into<Cursor>) -> EventStream
    where
        C: HasId<Id>,
    {
        EventStream::new(self.address(id).0, after.into())
    }
}

/// A committed event of a stored entity.
#[derive(Clone, Debug)]
pub struct Event {
    cursor: Cursor,
    name: String,
    json: String,
}

impl Event {
    /// Returns its number. An entity's events count from 1.
    pub fn number(&self) -> u64 {
        self.cursor.number
    }

    /// Returns the place from which to resume after this event.
    pub fn cursor(&self) -> Cursor {
        self.cursor
    }

    /// Returns its [own name](NamedEvent), or else that of the type that was emitted, without its module.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the event as it is stored.
    pub fn json(&self) -> &str {
        &self.json
    }

    /// Reads the event if it has the name of `T`, and returns `None` for any other.
    ///
    /// # Errors
    /// Fails if it has that name, but does not fit the type.
    pub fn decode_named<T: NamedEvent>(&self) -> serde_json::Result<Option<T>> {
        (self.name() == T::NAME).then(|| self.decode()).transpose()
    }

    /// Reads the event without looking at its name, so any event with the right fields passes for a `T`. If the entity has several
    /// types of events, use [`decode_named`](Event::decode_named).
    ///
    /// # Errors
    /// Fails if it does not fit the type.
    pub fn decode<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        serde_json::from_str(self.json())
    }
}

/// A page that has arrived.
struct Received {
    /// The place after its last event, unless it is empty.
    last: Option<Cursor>,
    next_size: PageSize,
    events: Box<dyn Iterator<Item = Event> + Send + Sync>,
}

type Events = Result<Received, Gap>;

fn from_page(page: Page<String>) -> Events {
    let convert = |WireEvent { number, cursor, name, data }: WireEvent<String>| Event {
        cursor: cursor.parse().unwrap_or(Cursor::from(number)),
        name,
        json: data,
    };
    let events = Vec::from_iter(page?.into_iter().map(convert));
    let next_size = PageSize::after(events.len(), events.iter().map(|event| event.json.len()).sum());
    Ok(Received { last: events.last().map(Event::cursor), next_size, events: Box::new(events.into_iter()) })
}

/// Each event is only copied when its turn comes, so it usually gets the memory of the one before it.
fn from_compact_page(page: CompactPage) -> Events {
    let batch = page?;
    let last = batch.iter().last().map(|event| Cursor::tagged(event.number, event.tag));
    let next_size = PageSize::after(batch.count(), batch.size());
    let events = (0..batch.count()).map_while(move |index| {
        let JsonEvent { number, tag, name, json, .. } = batch.get(index)?;
        Some(Event { cursor: Cursor::tagged(number, tag), name: name.to_owned(), json: json.to_owned() })
    });
    Ok(Received { last, next_size, events: Box::new(events) })
}

/// The error that ends an [`EventStream`].
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum EventError {
    /// The next event is older than the kind's retention, or the entity was erased.
    #[error(
        "cannot follow the events: the next one has expired or was erased; read the entity's state, and go on from there"
    )]
    Expired,
    /// The entity does not have the event that the reader saw last, as after a restore of the database.
    #[error("cannot follow the events: the store lacks the last one that was read; it may have been restored")]
    Restored,
    /// The entity has not answered for 30 s, or cannot be loaded. A new stream can resume from the last cursor.
    #[error("cannot follow the events")]
    Unavailable(#[source] EntityError),
}

beamline_node::__raise_from! { EventError }

/// An entity's events, in order and without a gap. It waits for new ones, and only ends after an error.
///
/// A reader that has waited for a second only asks every two minutes, or twice in the entity's `idle_timeout`, and so keeps it in
/// memory while its host has room. An event or a failover ends that wait at once. Readers that keep up cost the database no query.
#[must_use = "a stream does nothing until it is polled"]
pub struct EventStream {
    /// A weak handle to the reader's node.
    #[cfg(feature = "axum")]
    pub(crate) node: beamline_node::Node,
    #[cfg(feature = "axum")]
    pub(crate) is_named: bool,
    events: BoxStream<'static, Result<Event, EventError>>,
}

impl EventStream {
    fn new(entity: Entity<()>, cursor: Cursor) -> EventStream {
        let queue = ReaderQueue::of(&entity);
        let size = PageSize::after(0, 0);
        let reader = Reader { queue, entity, cursor, size, activity: Activity::New };
        EventStream {
            #[cfg(feature = "axum")]
            node: reader.entity.weak_node(),
            #[cfg(feature = "axum")]
            is_named: false,
            events: stream::try_unfold(reader, Reader::next).map_ok(flatten).try_flatten().boxed(),
        }
    }

    /// Waits for the next event. This method is cancel safe.
    pub async fn next(&mut self) -> Option<Result<Event, EventError>> {
        self.events.next().await
    }
}

impl Stream for EventStream {
    type Item = Result<Event, EventError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.events.poll_next_unpin(context)
    }
}

impl fmt::Debug for EventStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EventStream").finish_non_exhaustive()
    }
}

fn flatten(page: Received) -> impl Stream<Item = Result<Event, EventError>> + Send {
    stream::iter(page.events).map(Ok)
}

struct Reader {
    entity: Entity<()>,
    cursor: Cursor,
    size: PageSize,
    activity: Activity,
    queue: Arc<ReaderQueue>,
}

#[derive(Clone, Copy, PartialEq)]
enum Activity {
    New,
    Reading,
    /// The last page was empty.
    Idle,
}

/// What a search for expired events has found.
#[derive(Default)]
struct Search {
    /// The number of the newest event that is gone.
    gone: Option<u64>,
    /// The last page that it has read, and the number before that page. This is usually the reader's first page.
    last_read: Option<(u64, Received)>,
}

impl Reader {
    async fn next(mut self) -> Result<Option<(Received, Reader)>, EventError> {
        if self.cursor.skips_expired {
            self.queue.take_turn(&self.entity).await;
            let Search { gone, last_read } = self.find_newest_hole().await?;
            self.cursor.number = gone.unwrap_or(0);
            // The search says nothing about how quick the reader is.
            self.size = PageSize::after(0, 0);
            if let Some((after, page)) = last_read
                && after == self.cursor.number
                && let Some(last) = page.last
            {
                self.cursor = last;
                self.activity = Activity::Reading;
                return Ok(Some((page, self)));
            }
        }
        loop {
            let page = self.next_page().await?;
            self.activity =
                if page.as_ref().is_ok_and(|page| page.last.is_none()) { Activity::Idle } else { Activity::Reading };
            match page {
                Ok(page) => {
                    if let Some(last) = page.last {
                        self.cursor = last;
                        return Ok(Some((page, self)));
                    }
                }
                Err(Gap::Expired) if self.cursor.skips_expired => {
                    self.cursor.number = self.last_expired(self.cursor.number).await?
                }
                Err(Gap::Expired) => return Err(EventError::Expired),
                Err(Gap::Restored) => return Err(EventError::Restored),
            }
        }
    }

    /// Only an ordinary request waits through a failover, or counts against the timeout.
    async fn next_page(&mut self) -> Result<Events, EventError> {
        if self.activity == Activity::Reading {
            return self.read(self.cursor).await;
        }
        self.queue.take_turn(&self.entity).await;
        if self.activity == Activity::New {
            return self.read(self.cursor).await;
        }
        let request = Builtin::Events(self.cursor.to_string(), EventForm::Json);
        if let Ok(page) = self.entity.call_server(request.wrap()).long_poll().await {
            return Ok(from_page(page));
        }
        self.wait_until_loaded().await.map_err(EventError::Unavailable)?;
        self.read(self.cursor).await
    }

    /// A task of its own holds the reader's places in the queue, because the stream's owner can stop polling at any time.
    async fn wait_until_loaded(&self) -> Result<(), EntityError> {
        let (mut answer, answered) = oneshot::channel();
        let loaded = load_in_turn(Arc::clone(&self.queue), self.entity.clone());
        self.entity.weak_node().spawn_task(async move {
            tokio::select! {
                result = loaded => drop(answer.send(result)),
                () = answer.closed() => {}
            }
        });
        // If the node has stopped, the next request says so.
        answered.await.unwrap_or(Ok(()))
    }

    /// Reads a page of the size that suits this reader.
    async fn read(&mut self, cursor: Cursor) -> Result<Events, EventError> {
        let count = self.size.get();
        let page = if count == PAGE { self.ask(cursor).await? } else { self.ask_for_many(cursor, count).await? };
        self.size = page.as_ref().map_or_else(|_| PageSize::after(0, 0), |page| page.next_size);
        Ok(page)
    }

    async fn ask_for_many(&self, cursor: Cursor, count: usize) -> Result<Events, EventError> {
        let request = Builtin::ManyEvents(cursor.to_string(), EventForm::Compact, count as u32);
        let page = repeat::<CompactPage>(&self.entity, &request, DEFAULT_TIMEOUT).await;
        page.map(from_compact_page).map_err(EventError::Unavailable)
    }

    async fn ask(&self, cursor: Cursor) -> Result<Events, EventError> {
        let request = Builtin::Events(cursor.to_string(), EventForm::Json);
        let page = repeat::<Page<String>>(&self.entity, &request, DEFAULT_TIMEOUT).await;
        page.map(from_page).map_err(EventError::Unavailable)
    }

    /// Finds the newest event that is gone.
    ///
    /// Each event has the retention of the release that emitted it, so a hole can be anywhere. This goes back from the present one page
    /// at a time, and so reads only what its reader is about to get.
    async fn find_newest_hole(&mut self) -> Result<Search, EventError> {
        let last = repeat::<String>(&self.entity, &Builtin::LastEvent, DEFAULT_TIMEOUT).await;
        let mut end = last.map_err(EventError::Unavailable)?.parse::<Cursor>().unwrap_or_default().number;
        self.size = PageSize::for_search(end);
        let mut search = Search::default();
        while end > 0 && search.gone.is_none() {
            let start = end.saturating_sub(self.size.get() as u64);
            search = self.search_within(start, end).await?;
            end = start;
        }
        Ok(search)
    }

    /// Looks for holes among the events after `start`, up to `end`.
    async fn search_within(&mut self, start: u64, end: u64) -> Result<Search, EventError> {
        let mut search = Search::default();
        let mut place = start;
        while place < end {
            place = match self.read(place.into()).await? {
                Ok(page) => {
                    let next = page.last.map_or(end, |last| last.number);
                    search.last_read = Some((place, page));
                    next
                }
                Err(Gap::Expired) => *search.gone.insert(self.last_expired(place).await?),
                Err(Gap::Restored) => return Err(EventError::Restored),
            };
        }
        Ok(search)
    }

    /// Finds the end of the gap after an event by doubling and then halving, which works with hosts of every release.
    async fn last_expired(&self, after: u64) -> Result<u64, EventError> {
        let mut gone = after.saturating_add(1);
        let mut step = 1_u64;
        while gone < u64::MAX && self.is_gone(gone.saturating_add(step)).await? {
            gone = gone.saturating_add(step);
            step = step.saturating_mul(2);
        }
        while step > 1 {
            step /= 2;
            if self.is_gone(gone.saturating_add(step)).await? {
                gone = gone.saturating_add(step);
            }
        }
        Ok(gone)
    }

    async fn is_gone(&self, number: u64) -> Result<bool, EventError> {
        // With a tag that does not match, a host neither sends events nor waits for one.
        Ok(matches!(self.ask(Cursor::tagged(number - 1, 0)).await?, Err(Gap::Expired)))
    }
}

async fn load_in_turn(queue: Arc<ReaderQueue>, entity: Entity<()>) -> Result<(), EntityError> {
    let interrupted = Instant::now();
    let _ = timeout(DEFAULT_TIMEOUT - LAST_CHANCE, queue.wait_for_host(&entity)).await;
    let left = DEFAULT_TIMEOUT.saturating_sub(interrupted.elapsed()).max(LAST_CHANCE);
    // The time in a line that moves does not count.
    let place = queue.wait_for_place(left - LAST_CHANCE).await;
    let left = if place.is_some() { left } else { LAST_CHANCE };
    // A request for events can wait for one, and so would not show how soon the entity has loaded.
    let request = Builtin::Events(Cursor::from(BEYOND_ALL).to_string(), EventForm::Json);
    let _gap: Page<String> = queue.load(place, repeat(&entity, &request, left)).await?;
    Ok(())
}
