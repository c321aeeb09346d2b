//! The encoded arguments of a call.

use ::serde::Serialize;
use beamline_node::internal::hosting;
use beamline_term::codec::{encode, tag};
use beamline_term::serde;
use bytes::{BufMut, Bytes};

use crate::frame::MAX_SMALL_SIZE;
use crate::sink::Placeholder;

/// An encoded list. All attempts and replicas share a large one, which costs an allocation that a small one does without.
#[derive(Clone)]
pub(super) enum Arguments {
    Small(Vec<u8>),
    Large(Bytes),
}

impl Arguments {
    pub(super) fn encode(arguments: &impl Serialize, is_stream: bool) -> Result<Arguments, serde::Error> {
        let mut list = hosting::argument_list(arguments)?;
        if is_stream {
            list = append_sink(list)?;
        }
        Ok(if list.len() > MAX_SMALL_SIZE { Arguments::Large(list.into()) } else { Arguments::Small(list) })
    }

    pub(super) fn share(&self) -> Bytes {
        match self {
            Arguments::Small(list) => Bytes::copy_from_slice(list),
            Arguments::Large(list) => list.clone(),
        }
    }
}

impl AsRef<[u8]> for Arguments {
    fn as_ref(&self) -> &[u8] {
        match self {
            Arguments::Small(list) => list,
            Arguments::Large(list) => list,
        }
    }
}

/// Adds the placeholder of a sink to the end of an encoded list.
fn append_sink(list: Vec<u8>) -> Result<Vec<u8>, serde::Error> {
    let mut out = Vec::with_capacity(list.len() + 32);
    encode::list_header(&mut out, hosting::arity(&list) + 1);
    match &*list {
        [tag::LIST, _, _, _, _, elements @ .., _tail] => out.put_slice(elements),
        [tag::STRING, _, _, bytes @ ..] => {
            for byte in bytes {
                encode::integer(&mut out, (*byte).into());
            }
        }
        _ => {}
    }
    serde::write(&Placeholder { beamline_sink: 0 }, &mut out)?;
    encode::nil(&mut out);
    Ok(out)
}
