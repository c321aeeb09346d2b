//! A test subscriber that captures the log events of one target.

use std::fmt::{self, Display};
use std::sync::{Arc, Mutex};

use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::{Interest, Subscriber};
use tracing::{Event, Metadata};

/// A subscriber that records each event's level and message.
pub(super) struct LogCapture {
    target: &'static str,
    events: Arc<Mutex<Vec<String>>>,
}

impl LogCapture {
    /// Runs a closure and returns the events that it logged to `target`.
    pub(super) fn run(target: &'static str, run: impl FnOnce()) -> Vec<String> {
        let events = Arc::new(Mutex::default());
        let _log = test_support::subscribe(LogCapture { target, events: Arc::clone(&events) });
        run();
        std::mem::take(&mut *events.lock().unwrap())
    }
}

impl Subscriber for LogCapture {
    // Tests run in parallel with different targets, so the interest must not be cached.
    fn register_callsite(&self, _: &'static Metadata<'static>) -> Interest {
        Interest::sometimes()
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target() == self.target
    }

    fn event(&self, event: &Event<'_>) {
        struct Text(String);
        impl Visit for Text {
            fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
                if field.name() == "message" {
                    self.0 = format!("{value:?}");
                }
            }
        }
        let mut text = Text(String::new());
        event.record(&mut text);
        self.events.lock().unwrap().push(format!("{} {}", event.metadata().level(), text.0));
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

/// A value that panics if it is formatted.
pub(super) struct PanicOnFormat;

impl Display for PanicOnFormat {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        panic!("formatted although the target is disabled")
    }
}
