//! The program's methods, each with a small number and with the counts of its calls.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, OnceLock};

use super::lock;
use crate::warning_limit::WarningLimit;

/// Further methods have the number 0, and are not counted.
const MAX_METHODS: usize = 4096;

/// The number of methods whose numbers a thread remembers.
const CACHED: usize = 64;

static RECORDS: [OnceLock<Box<Record>>; MAX_METHODS] = [const { OnceLock::new() }; MAX_METHODS];
static NUMBERS: Mutex<BTreeMap<(&str, &str), u16>> = Mutex::new(BTreeMap::new());

thread_local! {
    static CACHE: [Cell<(&'static str, &'static str, u16)>; CACHED] = const { [const { Cell::new(("", "", 0)) }; CACHED] };
}

/// What is counted for each method.
#[derive(Clone, Copy)]
pub enum Count {
    /// Its calls that have returned or panicked.
    Ended,
    /// Those that have failed without a panic. A refusal is no fault.
    Faults,
    /// Those that have panicked.
    Panics,
    /// The calls that have run beyond their caller's timeout.
    Timeouts,
    /// The calls that were cancelled before that.
    Abandoned,
    /// The calls that its limit has turned away.
    Overloaded,
    /// The calls from this program that have found nobody to run them.
    Unavailable,
    /// Its own calls to other methods that have failed.
    FailedCalls,
    /// Those of them that would have waited for the entity that made them.
    Cycles,
    /// The milliseconds for which it was seen on a worker.
    OnWorker,
    /// The part of those in which it has blocked.
    Blocked,
}

pub(super) struct Record {
    pub(super) owner: &'static str,
    pub(super) method: &'static str,
    counts: [AtomicU64; Count::Blocked as usize + 1],
    pub(super) is_job: AtomicBool,
    /// The method that it has last failed to call.
    pub(super) failed_callee: AtomicU16,
    /// The file and the line of its last panic.
    pub(super) panicked_at: Mutex<Option<String>>,
    pub(super) stall_warnings: WarningLimit,
}

impl Record {
    pub(super) fn add(&self, count: Count, amount: u64) {
        self.counts[count as usize].fetch_add(amount, Relaxed);
    }

    pub(super) fn get(&self, count: Count) -> u64 {
        self.counts[count as usize].load(Relaxed)
    }
}

#[inline]
pub(super) fn record(number: u16) -> Option<&'static Record> {
    RECORDS.get(usize::from(number))?.get().map(|record| &**record)
}

/// Returns all records with their numbers.
pub(super) fn all() -> impl Iterator<Item = (u16, &'static Record)> {
    (1..).map_while(|number| Some((number, record(number)?)))
}

/// Returns a method's number. A thread that has seen these very strings before takes no lock.
#[inline]
pub(super) fn number(owner: &'static str, method: &'static str) -> u16 {
    let address = owner.as_ptr().addr().wrapping_mul(31) ^ method.as_ptr().addr();
    CACHE.with(|cache| {
        let entry = &cache[(address ^ address >> 6) % CACHED];
        let (known_owner, known_method, number) = entry.get();
        if std::ptr::eq(known_owner, owner) && std::ptr::eq(known_method, method) {
            return number;
        }
        let number = register(owner, method);
        entry.set((owner, method, number));
        number
    })
}

#[cold]
fn register(owner: &'static str, method: &'static str) -> u16 {
    let mut numbers = lock(&NUMBERS);
    if let Some(number) = numbers.get(&(owner, method)) {
        return *number;
    }
    let number = numbers.len() + 1;
    let Some(place) = RECORDS.get(number) else { return 0 };
    place.get_or_init(|| {
        Box::new(Record {
            owner,
            method,
            counts: Default::default(),
            is_job: AtomicBool::new(false),
            failed_callee: AtomicU16::new(0),
            panicked_at: Mutex::new(None),
            stall_warnings: WarningLimit::new(),
        })
    });
    numbers.insert((owner, method), number as u16);
    number as u16
}
