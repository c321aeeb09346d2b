//! Carries a W3C trace context with a call.
//!
//! The distribution protocol has no headers, so a traced call is wrapped. A function call becomes
//! `Beamline.Trace.apply(carrier, module, function, arguments)`, and a server's request becomes
//! `{:"$traced", carrier, request}`. Without the feature `opentelemetry`, a node unwraps both and ignores the carrier.
//! An invalid carrier never fails a call.

#[cfg(feature = "opentelemetry")]
mod propagation;

use beamline_term::Atom;
use beamline_term::codec::{Decoder, encode};
use bytes::Bytes;

use crate::function_name::FunctionName;

pub(crate) const MODULE: &str = "Elixir.Beamline.Trace";
pub(crate) const APPLY: FunctionName =
    FunctionName { module: Atom::from_static(MODULE), function: Atom::from_static("apply") };
const REQUEST_TAG: &str = "$traced";

/// An encoded list of `{name, value}` headers, such as `traceparent`.
pub(crate) struct Carrier(pub(crate) Bytes);

impl Carrier {
    /// Reads the next term as a carrier, without decoding it.
    pub(crate) fn read(decoder: &mut Decoder<'_>) -> Option<Carrier> {
        let rest = decoder.rest();
        let start = decoder.position();
        decoder.skip().ok()?;
        Some(Carrier(rest.slice(..decoder.position() - start)))
    }

    /// Returns the arguments with which [`APPLY`] calls `function`.
    pub(crate) fn wrap_arguments(&self, function: &FunctionName, arguments: &[u8]) -> Bytes {
        let mut out = Vec::new();
        encode::list_header(&mut out, 4);
        out.extend_from_slice(&self.0);
        encode::atom(&mut out, &function.module);
        encode::atom(&mut out, &function.function);
        out.extend_from_slice(arguments);
        encode::nil(&mut out);
        out.into()
    }

    /// Wraps the request of a server call.
    pub(crate) fn wrap_request(&self, request: &[u8]) -> Bytes {
        let mut out = Vec::new();
        encode::tuple_header(&mut out, 3);
        encode::atom_str(&mut out, REQUEST_TAG);
        out.extend_from_slice(&self.0);
        out.extend_from_slice(request);
        out.into()
    }

    /// If the next term of `message` is a wrapped request, advances to the request itself and returns the carrier.
    pub(crate) fn unwrap_request(message: &[u8], decoder: &mut Decoder<'_>) -> Option<Carrier> {
        let read_tag = |decoder: &mut Decoder<'_>| {
            (decoder.tuple_header().ok()? == 3 && decoder.atom().ok()? == REQUEST_TAG).then_some(())
        };
        // Look ahead first, to leave a plain request unread.
        read_tag(&mut Decoder::from_slice(message.get(decoder.position()..)?))?;
        read_tag(decoder)?;
        Carrier::read(decoder)
    }

    #[cfg(not(feature = "opentelemetry"))]
    pub(crate) fn server_span(&self, _name: impl Fn() -> String) -> tracing::Span {
        tracing::Span::none()
    }
}
