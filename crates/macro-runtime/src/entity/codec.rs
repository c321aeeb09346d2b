//! The saved form of an entity: `[header] [state] [timers]`. `crates/entities/protocol.md` describes it.
//!
//! A host that knows neither versions nor timers reads the first term, and ignores the rest. So a state of version 1 has no
//! header. Any other has one, because such a host must not take it for a state that it understands.

use std::panic::{AssertUnwindSafe, catch_unwind};

use beamline_node::ErrorChain;
use beamline_node::internal::hosting::describe_panic;
use beamline_term::Term;
use beamline_term::codec::Decoder;
use beamline_term::internal::lossless;
use beamline_term::serde::{Error, read, write};
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::migration::{Json, Mark, Migrated, Migration, migrate};
use super::timers::SavedTimer;
use super::weight;
use crate::fields::{Fields, StateType};

/// The first byte of a header, which is the version of the format. No term starts with it.
const FORMAT: u8 = 1;

/// The version in the header of an entity that has only saved its timers.
pub(super) const NO_STATE: u16 = 0;

/// A state's buffer starts with this much room, so that a small state needs no reallocation.
const USUAL_SIZE: usize = 512;

/// The end of the saved form of an entity that must start at once. A state that happens to end like this only starts early.
const START_MARK: &[u8] = b"\0start\0\x01";

/// The state of an entity that is neither stored nor ephemeral.
#[diagnostic::on_unimplemented(
    message = "the state of the entity `{Self}` cannot be encoded, so it could not move to another host",
    label = "this needs `Serialize` and `Deserialize`",
    note = "to keep the state, add `#[derive(serde::Serialize, serde::Deserialize)]` to `{Self}`",
    note = "if the entity may forget it, as a cache may, add `ephemeral` to `#[beamline::entity(..)]`"
)]
pub trait KeptState: Sized {
    /// Appends it as a term.
    fn write(&self, out: &mut Vec<u8>) -> Result<(), Error>;

    /// Reads it from a term.
    fn read(decoder: &mut Decoder<'_>) -> Result<Self, Error>;

    /// Reads it from the result of a migration.
    fn from_json(json: Json) -> Option<Self>;

    /// Returns whether its term would have more than about this many bytes.
    fn exceeds(&self, size: usize) -> bool;

    /// Describes the type of this default state.
    fn state_type(&self) -> StateType;
}

#[diagnostic::do_not_recommend]
impl<T: Serialize + DeserializeOwned> KeptState for T {
    fn write(&self, out: &mut Vec<u8>) -> Result<(), Error> {
        lossless::write(self, out)
    }

    fn read(decoder: &mut Decoder<'_>) -> Result<T, Error> {
        lossless::read(decoder)
    }

    fn from_json(json: Json) -> Option<T> {
        serde_json::from_value(json).ok()
    }

    fn exceeds(&self, size: usize) -> bool {
        weight::exceeds(self, size)
    }

    fn state_type(&self) -> StateType {
        StateType::of(self)
    }
}

/// Encodes and decodes the states `E`. It turns a panic in the user's code into an error.
pub struct Codec<E> {
    pub(super) version: u16,
    write: fn(&E, &mut Vec<u8>) -> Result<(), Error>,
    read: fn(&mut Decoder<'_>) -> Result<E, Error>,
    exceeds: fn(&E, usize) -> bool,
    state_type: fn(&E) -> StateType,
    upgrade: Option<Upgrade<E>>,
}

struct Upgrade<E> {
    migration: Migration,
    from_json: fn(Json) -> Option<E>,
}

/// Returns the codec of a state of version 1.
pub const fn codec<E: KeptState>() -> Codec<E> {
    Codec { version: 1, write: E::write, read: E::read, exceeds: E::exceeds, state_type: E::state_type, upgrade: None }
}

/// Returns the codec of a later version.
pub const fn codec_with_migration<E: KeptState>(version: u16, migration: Migration) -> Codec<E> {
    Codec { version, upgrade: Some(Upgrade { migration, from_json: E::from_json }), ..codec() }
}

/// What a saved form holds.
pub(super) struct Contents<E> {
    pub(super) state: Option<E>,
    pub(super) timers: Result<Vec<SavedTimer>, String>,
}

impl<E> Codec<E> {
    /// Returns whether a state has more than about this many bytes. That takes no longer than encoding as many.
    pub(super) fn exceeds(&self, state: &E, size: usize) -> bool {
        catch(|| Ok((self.exceeds)(state, size))).unwrap_or(false)
    }

    /// Returns the fields of the state's type. See [`StateType::fields`] for `former`.
    pub(super) fn fields(&self, default: fn() -> E, former: &Fields) -> Fields {
        catch(|| Ok((self.state_type)(&default()).fields(former))).unwrap_or_default()
    }

    /// Returns the saved form of a state, without timers.
    pub(super) fn encode(&self, state: &E) -> Result<Vec<u8>, String> {
        let mut saved = header(self.version);
        saved.reserve(USUAL_SIZE);
        catch(|| (self.write)(state, &mut saved).map_err(describe))?;
        Ok(saved)
    }

    /// Reads a saved form, and migrates its state. It skips the state unless `wants_state`.
    pub(super) fn decode(&self, saved: &Bytes, wants_state: bool) -> Result<Contents<E>, String> {
        let (version, body) = split_header(saved);
        let mut decoder = Decoder::new(&body);
        let state = if version == NO_STATE {
            None
        } else if wants_state {
            Some(catch(|| self.read_state(&mut decoder, version))?)
        } else {
            decoder.discard().map_err(describe)?;
            None
        };
        Ok(Contents { state, timers: read_timers(&mut decoder) })
    }

    fn read_state(&self, decoder: &mut Decoder<'_>, version: u16) -> Result<E, String> {
        let current = self.version;
        if version > current {
            return Err(format!("it has version {version}, and this release has version {current}"));
        }
        let Some(upgrade) = self.upgrade.as_ref().filter(|_| version < current) else {
            return (self.read)(decoder).map_err(describe);
        };
        let old = lossless::read_term(decoder).map_err(describe)?;
        let migrated = migrate(&old, version..current, upgrade.migration)?;
        self.read_term(&migrated.to_term(&old)).or_else(|cause| {
            self.read_json(&migrated, upgrade)
                .ok_or_else(|| format!("after its migration from version {version}: {cause}"))
        })
    }

    fn read_term(&self, term: &Term) -> Result<E, String> {
        let encoded = lossless::write_term(term).map_err(describe)?;
        (self.read)(&mut Decoder::new(&encoded.into())).map_err(describe)
    }

    /// Only the type knows what a part that the migration has made stands for, such as a variant or a map with numbers as keys.
    fn read_json(&self, migrated: &Migrated, upgrade: &Upgrade<E>) -> Option<E> {
        let state = (upgrade.from_json)(migrated.to_plain_json())?;
        if migrated.has(Mark::Float) {
            self.with_marks(&state, migrated)
        } else if migrated.has(Mark::Some) {
            self.with_marks(&state, migrated).or(Some(state))
        } else {
            Some(state)
        }
    }

    /// `plain` lacks the marked values, but its term shows the types of all parts.
    fn with_marks(&self, plain: &E, migrated: &Migrated) -> Option<E> {
        let mut encoded = Vec::new();
        (self.write)(plain, &mut encoded).ok()?;
        let model = lossless::read_term(&mut Decoder::new(&encoded.into())).ok()?;
        self.read_term(&migrated.to_term(&model)).ok()
    }
}

pub(super) fn header(version: u16) -> Vec<u8> {
    if version == 1 { Vec::new() } else { [&[FORMAT][..], &version.to_be_bytes()].concat() }
}

/// Returns the version, and what follows the header.
pub(super) fn split_header(saved: &Bytes) -> (u16, Bytes) {
    match **saved {
        [FORMAT, high, low, ..] => (u16::from_be_bytes([high, low]), saved.slice(3..)),
        _ => (1, saved.clone()),
    }
}

/// Returns whether two saved forms without timers have the same state. A `HashMap` writes its entries in any order.
pub(super) fn is_same(one: &[u8], other: &[u8]) -> bool {
    let term =
        |saved: &[u8]| lossless::read_term(&mut Decoder::new(&split_header(&Bytes::copy_from_slice(saved)).1)).ok();
    one == other || (one.len() == other.len() && term(one).is_some_and(|one| Some(one) == term(other)))
}

/// This is not generic, so that its decoder is not compiled in the user's crate.
fn read_timers(decoder: &mut Decoder<'_>) -> Result<Vec<SavedTimer>, String> {
    if decoder.finish().is_ok() { Ok(Vec::new()) } else { read(decoder).map_err(describe) }
}

pub(super) fn append_timers(saved: &mut Vec<u8>, timers: &[SavedTimer], must_start: bool) -> Result<(), String> {
    if !timers.is_empty() {
        write(timers, saved).map_err(describe)?;
        saved.extend(if must_start { START_MARK } else { &[] });
    }
    Ok(())
}

pub(super) fn must_start(saved: &[u8]) -> bool {
    saved.ends_with(START_MARK)
}

pub(super) fn catch<T>(code: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(code)).unwrap_or_else(|panic| Err(describe_panic(panic.as_ref())))
}

fn describe(error: impl std::error::Error + 'static) -> String {
    ErrorChain(&error).to_string()
}
