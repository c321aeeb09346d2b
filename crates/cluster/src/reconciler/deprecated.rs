//! Old names of the reconciler's constants.

use std::time::Duration;

use super::{COOKIE_MISMATCH_BACKOFF, INITIAL_BACKOFF, MAX_BACKOFF, MAX_UNVERIFIED_PEERS, RECONNECT_WINDOW};

/// The old name of [`RECONNECT_WINDOW`].
#[deprecated(since = "0.1.1", note = "use `RECONNECT_WINDOW`")]
pub const KEEP: Duration = RECONNECT_WINDOW;

/// The old name of [`MAX_UNVERIFIED_PEERS`].
#[deprecated(since = "0.1.1", note = "use `MAX_UNVERIFIED_PEERS`")]
pub const MAX_STRANGERS: usize = MAX_UNVERIFIED_PEERS;

/// The old name of [`INITIAL_BACKOFF`].
#[deprecated(since = "0.1.1", note = "use `INITIAL_BACKOFF`")]
pub const FIRST_PAUSE: Duration = INITIAL_BACKOFF;

/// The old name of [`MAX_BACKOFF`].
#[deprecated(since = "0.1.1", note = "use `MAX_BACKOFF`")]
pub const LONGEST_PAUSE: Duration = MAX_BACKOFF;

/// The old name of [`COOKIE_MISMATCH_BACKOFF`].
#[deprecated(since = "0.1.1", note = "use `COOKIE_MISMATCH_BACKOFF`")]
pub const FOREIGN_PAUSE: Duration = COOKIE_MISMATCH_BACKOFF;
