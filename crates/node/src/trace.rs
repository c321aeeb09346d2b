//! Carries a W3C trace context with a call.
//!
//! The distribution protocol has no headers, so a traced call is wrapped. A function call becomes
//! `Beamline.Trace.apply(carrier, module, function, arguments)`, and a server's request becomes
//! `{:"$traced", carrier, request}`. Without the feature `opentelemetry`, a node unwraps both and ignores the carrier.
//! An invalid carrier never fails a call.

use beamline_term::Atom;
use beamline_term::codec::{Decoder, encode};
use bytes::Bytes;
use tracing::Span;

use crate::function_name::FunctionName;

pub(crate) const MODULE: &str = "Elixir.Beamline.Trace";
pub(crate) const APPLY: FunctionName =
    FunctionName { module: Atom::from_static(MODULE), function: Atom::from_static("apply") };
const REQUEST_TAG: &str = "$traced";

/// An encoded list of `{name, value}` headers, such as `traceparent`.
pub(crate) struct Carrier(Bytes);

impl Carrier {
    /// Reads the next term as a carrier, without decoding it.
    pub(crate) fn read(decoder: &mut Decoder<'_>) -> Option<Carrier> {
        let (rest, start) = (decoder.rest(), decoder.position());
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
    pub(crate) fn server_span(&self, _name: impl Fn() -> String) -> Span {
        Span::none()
    }
}

#[cfg(feature = "opentelemetry")]
mod propagation {
    use std::collections::HashMap;

    use beamline_term::serde;
    use opentelemetry::Context;
    use opentelemetry::global::get_text_map_propagator;
    use tracing_opentelemetry::OpenTelemetrySpanExt;

    use super::{Carrier, Decoder, Span};

    /// A larger carrier is ignored, because it is decoded in the connection's reader task.
    const MAX_CARRIER_BYTES: usize = 16 * 1024;

    impl Carrier {
        /// Returns the context of the current span, or `None` outside a trace.
        pub(crate) fn current() -> Option<Carrier> {
            let (context, mut headers) = (Span::current().context(), HashMap::new());
            get_text_map_propagator(|propagator| propagator.inject_context(&context, &mut headers));
            let headers: Vec<(String, String)> = headers.into_iter().filter(|(_, value)| !value.is_empty()).collect();
            if headers.is_empty() {
                return None;
            }
            let mut out = Vec::new();
            serde::write(&headers, &mut out).ok()?;
            Some(Carrier(out.into()))
        }

        /// Creates the span for serving a call, as a child of the caller's span.
        pub(crate) fn server_span(&self, name: impl Fn() -> String) -> Span {
            let span = tracing::info_span!(parent: None, "call", otel.name = name(), otel.kind = "server");
            if !span.is_disabled()
                && let Some(parent) = self.context()
            {
                // This fails if the subscriber has no OpenTelemetry layer.
                let _ = span.set_parent(parent);
            }
            span
        }

        fn context(&self) -> Option<Context> {
            if self.0.len() > MAX_CARRIER_BYTES {
                return None;
            }
            let headers: Vec<(String, String)> = serde::read(&mut Decoder::new(&self.0)).ok()?;
            let headers: HashMap<String, String> = headers.into_iter().collect();
            Some(get_text_map_propagator(|propagator| propagator.extract_with_context(&Context::new(), &headers)))
        }
    }
}
