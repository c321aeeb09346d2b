//! The gaps in which busy hosts leave the file's lock to the application.
//!
//! SQLite does not queue its writers. One that waits only tries every 100 ms, so hosts that write without a pause would starve it.
//! All hosts of a file are on one machine, and agree on the gaps through its clock.

use std::time::{Duration, Instant, SystemTime};

/// Each period begins with a gap, so the usual `busy_timeout` of 5 s spans two.
const PERIOD: Duration = Duration::from_secs(2);

/// Half of it is for the write that is under way, and half for the next attempt of a waiting writer.
const GAP: Duration = Duration::from_millis(200);

/// Idle time lowers the load three times as fast as writing raises it, so the load only grows above 75 % utilisation.
const IDLE_WEIGHT: u32 = 3;

/// A host with at least this load pauses during the gaps.
const BUSY: Duration = Duration::from_millis(500);

/// How long a connection has lately held the write lock or waited for it, less its idle time.
pub(super) struct WriteLoad {
    level: Duration,
    updated: Instant,
}

impl WriteLoad {
    pub(super) fn new(now: Instant) -> WriteLoad {
        WriteLoad { level: Duration::ZERO, updated: now }
    }

    pub(super) fn begin_write(&mut self, now: Instant) {
        self.level = self.level.saturating_sub(IDLE_WEIGHT * (now - self.updated));
        self.updated = now;
    }

    pub(super) fn end_write(&mut self, now: Instant) {
        self.level = (self.level + (now - self.updated)).min(2 * BUSY);
        self.updated = now;
    }

    /// Returns the rest of the current gap, if the host is busy enough to pause.
    pub(super) fn pause_at(&self, time: SystemTime) -> Option<Duration> {
        if self.level < BUSY {
            return None;
        }
        let offset = time.duration_since(SystemTime::UNIX_EPOCH).ok()?.as_millis() % PERIOD.as_millis();
        GAP.checked_sub(Duration::from_millis(offset.try_into().ok()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MILLISECOND: Duration = Duration::from_millis(1);

    /// Returns the load after a minute of writing for this part of the time.
    fn load_at(percent: u32) -> WriteLoad {
        let mut load = WriteLoad::new(Instant::now());
        for _ in 0..600 {
            load.begin_write(load.updated + (100 - percent) * MILLISECOND);
            load.end_write(load.updated + percent * MILLISECOND);
        }
        load
    }

    #[test]
    fn only_a_busy_host_pauses_and_only_until_the_gap_ends() {
        let in_gap = SystemTime::UNIX_EPOCH + 6050 * MILLISECOND;
        assert_eq!(load_at(70).pause_at(in_gap), None);
        assert_eq!(load_at(80).pause_at(in_gap), Some(150 * MILLISECOND));
        assert_eq!(load_at(100).pause_at(in_gap + GAP), None);
    }

    #[test]
    fn short_rest_ends_the_pauses() {
        let mut load = load_at(100);
        load.begin_write(load.updated + GAP);
        assert_eq!(load.pause_at(SystemTime::UNIX_EPOCH), None);
    }
}
