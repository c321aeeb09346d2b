//! The simulated time, and the trace: a log of all nodes in which each line starts with that time and the machine.

use std::cell::Cell;
use std::fmt;
use std::time::Duration;

use tracing::Level;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::prelude::*;

use crate::network::Host;

thread_local! {
    static NOW: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    static RUNNING: Cell<Option<Host>> = const { Cell::new(None) };
}

/// Returns the true time since the start. A machine's clock can differ from it.
pub(crate) fn now() -> Duration {
    NOW.get()
}

pub(crate) fn set_now(now: Duration) {
    NOW.set(now);
}

/// Attributes the log lines of `work` to a machine.
pub(crate) fn on_host<T>(host: Host, work: impl FnOnce() -> T) -> T {
    RUNNING.set(Some(host));
    let result = work();
    RUNNING.set(None);
    result
}

/// Prints the trace to stdout from now on. With `wire`, it includes every message between nodes.
pub fn print(wire: bool) {
    let prefix: fn(&mut Writer<'_>) -> fmt::Result = |out| {
        let host = RUNNING.get().map_or("--".to_owned(), |host| host.to_string());
        write!(out, "{:8.3} {host}", now().as_secs_f64())
    };
    let level = if wire { Level::DEBUG } else { Level::INFO };
    let lines = tracing_subscriber::fmt::layer().with_timer(prefix).with_ansi(false).with_target(false);
    let filter = filter_fn(move |metadata| !metadata.is_span() && *metadata.level() <= level);
    tracing_subscriber::registry().with(filter).with(lines).init();
}
