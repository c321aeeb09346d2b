//! Refuses YAML whose tree would exhaust the stack or the memory, before that tree gets so large.

use std::collections::HashMap;

use granit_parser::{Event, Parser, ScanError, Span};

const MAX_DEPTH: usize = 100;
/// The limit for the copies that anchors and aliases cause.
const MAX_COPIED_MIB: usize = 64;
/// About what a value takes in memory, without its text.
const VALUE_BYTES: usize = 128;

/// The size of a value, with its aliases expanded.
#[derive(Clone, Copy, Default)]
struct Size {
    bytes: usize,
    depth: usize,
}

/// Reads the text as a stream of events, which needs no recursion. `receive` gets each one that is within the limits.
pub(crate) fn read<'t>(text: &'t str, mut receive: impl FnMut(Event<'t>, Span)) -> Result<(), ScanError> {
    // The open collections and their anchor ids. The id is 0 if a collection has no anchor.
    let mut open: Vec<(usize, Size)> = Vec::new();
    let mut anchors: HashMap<usize, Size> = HashMap::new();
    let mut copied = 0;
    for event in Parser::new_from_str(text) {
        let (event, span) = event?;
        let (anchor, size) = match event {
            Event::SequenceStart { anchor_id, .. } | Event::MappingStart { anchor_id, .. }
                if open.len() < MAX_DEPTH =>
            {
                open.push((anchor_id, Size { bytes: VALUE_BYTES, depth: 1 }));
                receive(event, span);
                continue;
            }
            Event::SequenceStart { .. } | Event::MappingStart { .. } => (0, Size { bytes: 0, depth: 1 }),
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => open.pop().unwrap_or_default(),
            Event::Scalar { ref value, anchor_id, .. } => {
                (anchor_id, Size { bytes: VALUE_BYTES + value.len(), depth: 0 })
            }
            Event::Alias { anchor_id, .. } => {
                let size = anchors.get(&anchor_id).copied().unwrap_or_default();
                copied += size.bytes;
                (0, size)
            }
            _ => {
                receive(event, span);
                continue;
            }
        };
        if anchor != 0 {
            anchors.insert(anchor, size);
            copied += size.bytes;
        }
        if open.len() + size.depth > MAX_DEPTH {
            return Err(ScanError::new(span.start, format!("it is nested more than {MAX_DEPTH} levels deep")));
        }
        if copied > MAX_COPIED_MIB << 20 {
            let problem = format!("its anchors and aliases expand to more than {MAX_COPIED_MIB} MiB");
            return Err(ScanError::new(span.start, problem));
        }
        if let Some((_, parent)) = open.last_mut() {
            parent.bytes += size.bytes;
            parent.depth = parent.depth.max(size.depth + 1);
        }
        receive(event, span);
    }
    Ok(())
}
