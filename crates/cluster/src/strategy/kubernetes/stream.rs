//! Parses a watch response, which streams one JSON object per line.

use serde::Deserialize;
use serde_json::value::RawValue;

use super::objects::Object;

/// The size limit for a line. The API server accepts objects of at most 3 MiB.
const MAX_LINE: usize = 8 << 20;

/// A watch event.
#[derive(Debug)]
pub(super) enum Event {
    /// An object was added or modified.
    Changed(Object),
    /// An object was deleted.
    Deleted(Object),
    /// Nothing has changed up to this resource version.
    Bookmark(Object),
    /// The watch has failed.
    Error { code: u16, message: String },
    /// An unknown event type.
    Other,
}

#[derive(Deserialize)]
struct RawEvent<'l> {
    #[serde(rename = "type")]
    kind: String,
    #[serde(borrow)]
    object: &'l RawValue,
}

/// The body of an API error.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Status {
    pub(super) code: u16,
    pub(super) message: String,
}

impl Event {
    fn parse(line: &[u8]) -> Result<Event, String> {
        let line: RawEvent<'_> = serde_json::from_slice(line).map_err(|error| error.to_string())?;
        let object = || serde_json::from_str(line.object.get()).map_err(|error| error.to_string());
        Ok(match &*line.kind {
            "ADDED" | "MODIFIED" => Event::Changed(object()?),
            "DELETED" => Event::Deleted(object()?),
            "BOOKMARK" => Event::Bookmark(object()?),
            "ERROR" => {
                let status: Status = serde_json::from_str(line.object.get()).unwrap_or_default();
                Event::Error { code: status.code, message: status.message }
            }
            _ => Event::Other,
        })
    }
}

/// A decoder that reassembles lines from body chunks.
#[derive(Debug, Default)]
pub(super) struct EventDecoder {
    partial_line: Vec<u8>,
}

impl EventDecoder {
    /// Adds a chunk and returns the events of all lines that it completes.
    ///
    /// # Errors
    /// Fails if a line is too long or is not an event. The rest of the stream is then unusable.
    pub(super) fn push(&mut self, chunk: &[u8]) -> Result<Vec<Event>, String> {
        let mut events = Vec::new();
        let mut rest = chunk;
        while let Some(end) = rest.iter().position(|byte| *byte == b'\n') {
            self.append(&rest[..end])?;
            rest = &rest[end + 1..];
            let line = std::mem::take(&mut self.partial_line);
            if !line.trim_ascii().is_empty() {
                events.push(Event::parse(&line)?);
            }
        }
        self.append(rest)?;
        Ok(events)
    }

    fn append(&mut self, part: &[u8]) -> Result<(), String> {
        if self.partial_line.len() + part.len() > MAX_LINE {
            return Err(format!("a line exceeds {} MiB", MAX_LINE >> 20));
        }
        self.partial_line.extend_from_slice(part);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const RECORDED: &str = concat!(
        r#"{"type":"ADDED","object":{"kind":"Pod","apiVersion":"v1","metadata":{"name":"a","resourceVersion":"223"}}}"#,
        "\n",
        r#"{"type":"MODIFIED","object":{"kind":"Pod","metadata":{"name":"a","resourceVersion":"230"},"status":null}}"#,
        "\n\n",
        r#"{"type":"BOOKMARK","object":{"kind":"Pod","metadata":{"resourceVersion":"240","creationTimestamp":null}}}"#,
        "\r\n",
        r#"{"type":"DELETED","object":{"metadata":{"name":"a","resourceVersion":"241"}}}"#,
        "\n",
        r#"{"type":"ERROR","object":{"kind":"Status","metadata":{},"message":"too old resource version: 1 (2)","code":410}}"#,
        "\n",
        r#"{"type":"NEW","object":[]}"#,
        "\nrest",
    );

    fn describe(event: &Event) -> String {
        match event {
            Event::Changed(object) => format!("changed {}", object.metadata.resource_version),
            Event::Deleted(object) => format!("gone {}", object.metadata.resource_version),
            Event::Bookmark(object) => format!("bookmark {}", object.metadata.resource_version),
            Event::Error { code, message } => format!("error {code} {message}"),
            Event::Other => "other".to_owned(),
        }
    }

    proptest! {
        #[test]
        fn chunk_boundaries_do_not_matter(cuts in proptest::collection::vec(0..RECORDED.len(), 0..12)) {
            let mut cuts = cuts;
            cuts.sort_unstable();
            cuts.push(RECORDED.len());
            let mut decoder = EventDecoder::default();
            let mut events = Vec::new();
            let mut from = 0;
            for cut in cuts {
                events.extend(decoder.push(&RECORDED.as_bytes()[from..cut]).unwrap());
                from = cut;
            }
            let events: Vec<_> = events.iter().map(describe).collect();
            let expected = [
                "changed 223", "changed 230", "bookmark 240", "gone 241", "error 410 too old resource version: 1 (2)", "other",
            ];
            prop_assert_eq!(events, expected);
        }

        #[test]
        fn arbitrary_bytes_never_panic(chunks in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..60), 0..8)) {
            let mut decoder = EventDecoder::default();
            for chunk in chunks {
                let _ = decoder.push(&chunk);
            }
        }
    }

    #[test]
    fn rejects_oversized_and_invalid_lines() {
        let mut decoder = EventDecoder::default();
        let chunk = vec![b' '; 1 << 20];
        assert!((0..8).all(|_| decoder.push(&chunk).is_ok()));
        assert!(decoder.push(b" ").is_err());
        assert!(EventDecoder::default().push(b"junk\n").is_err());
    }
}
