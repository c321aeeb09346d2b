//! Flattens iodata and chardata: binaries and numbers in nested lists, whose tails can be binaries.

use crate::codec::{Decoder, tag};

/// Consumes the next term and returns its bytes, or consumes nothing if it is not iodata.
pub(super) fn bytes(decoder: &mut Decoder<'_>) -> Option<Vec<u8>> {
    flatten(decoder, |number, out| {
        out.push(u8::try_from(number).ok()?);
        Some(())
    })
}

/// Consumes the next term and returns its text, or consumes nothing unless it is chardata whose numbers pass `accepts`.
pub(super) fn text(decoder: &mut Decoder<'_>, accepts: impl Fn(char) -> bool) -> Option<String> {
    let start = decoder.position();
    let bytes = flatten(decoder, |number, out| {
        let character = char::from_u32(u32::try_from(number).ok()?).filter(|character| accepts(*character))?;
        out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        Some(())
    })?;
    String::from_utf8(bytes).inspect_err(|_| decoder.seek(start)).ok()
}

fn flatten(decoder: &mut Decoder<'_>, push: impl Fn(i64, &mut Vec<u8>) -> Option<()>) -> Option<Vec<u8>> {
    let mut ahead = decoder.fork_at(decoder.position());
    let mut out = Vec::new();
    // For each open list, the number of unread parts, including its tail.
    let mut open = vec![1];
    while let Some(unread) = open.pop() {
        let is_tail = unread == 1;
        if !is_tail {
            open.push(unread - 1);
        }
        match ahead.peek_tag().ok()? {
            tag::BINARY => out.extend_from_slice(ahead.binary_bytes().ok()?),
            tag::SMALL_INTEGER | tag::INTEGER if !is_tail => push(ahead.integer().ok()?, &mut out)?,
            tag::NIL => ahead.discard().ok()?,
            tag::LIST => match ahead.list_header().ok()? {
                0 => {}
                count => open.push(count + 1),
            },
            tag::STRING => {
                ahead.u8().ok()?;
                let length = ahead.u16().ok()?;
                for byte in ahead.take(length).ok()? {
                    push(i64::from(*byte), &mut out)?;
                }
            }
            _ => return None,
        }
    }
    decoder.charge::<u8>(out.len()).ok()?;
    decoder.seek(ahead.position());
    Some(out)
}
