//! Events for Phoenix channels: `%Phoenix.Socket.Broadcast{}` structs, which need their own dispatcher.
//!
//! An Elixir node encodes an event inside its PubSub worker. If that raises, Phoenix stops the topic's channels, and older
//! releases lose the worker's queued broadcasts for all topics. So no event may be sent that a channel's serializer would reject.

use std::borrow::Cow;

use beamline_term::{Atom, Term, atom};

/// The dispatcher that writes an event to the sockets. Before Phoenix 1.8.16, any other one makes each channel call its
/// optional `handle_out/3`. Phoenix 1.8.19 still sends this one, and plans to remove it in 1.10.
pub(crate) const CHANNEL_DISPATCHER: Atom = atom("Elixir.Phoenix.Channel.Server");

const STRUCT: Atom = atom("Elixir.Phoenix.Socket.Broadcast");

/// The longest topic or event name of a binary event, in bytes. The frame stores each length in one byte.
const MAX_BINARY_NAME: usize = 255;

/// Builds the struct of an event.
pub(crate) fn event(topic: &str, event: &str, payload: Term) -> Term {
    Term::map([
        (Term::atom("__struct__"), STRUCT.into()),
        (Term::atom("topic"), topic.into()),
        (Term::atom("event"), event.into()),
        (Term::atom("payload"), payload),
    ])
}

pub(crate) fn is_event(message: &Term) -> bool {
    message.as_map().and_then(|map| map.struct_name()) == Some(&STRUCT)
}

pub(crate) fn field<'a>(event: &'a Term, name: &str) -> Option<&'a Term> {
    event.as_map()?.get_atom(name)
}

/// Checks that every application with Phoenix's serializers can encode an event. Returns the reason if not.
pub(crate) fn check(event: &Term) -> Result<(), String> {
    let text = |name| field(event, name).and_then(Term::as_str).ok_or_else(|| format!("its {name} is not a string"));
    let longest_name = text("topic")?.len().max(text("event")?.len());
    let payload = field(event, "payload").ok_or("it has no payload")?;
    match (payload, payload.as_tuple()) {
        (Term::Map(_), _) => check_json(payload, "payload"),
        (_, Some([tag, Term::Binary(_)])) if tag.is_atom("binary") => match longest_name {
            0..=MAX_BINARY_NAME => Ok(()),
            _ => Err(format!("a binary event's topic and name are limited to {MAX_BINARY_NAME} bytes each")),
        },
        _ => Err("the payload is not a map; pass a struct or a map".to_owned()),
    }
}

/// Checks that a term has a JSON form. The reason names the nearest field, and never quotes a value.
pub(crate) fn check_json(term: &Term, name: &str) -> Result<(), String> {
    let mut pending: Vec<(&Term, &str)> = vec![(term, name)];
    while let Some((term, name)) = pending.pop() {
        let (what, advice) = match term {
            Term::Integer(_) | Term::BigInteger(_) | Term::Float(_) | Term::Atom(_) => continue,
            Term::Binary(_) if term.as_str().is_some() => continue,
            Term::List(list) => {
                // Only the integers of a byte list are not borrowed.
                for element in list.iter() {
                    if let Cow::Borrowed(element) = element {
                        pending.push((element, name));
                    }
                }
                continue;
            }
            Term::Map(map) if map.struct_name().is_some() => ("an Elixir struct", "a plain map or a string"),
            Term::Map(map) => {
                for (key, value) in map.iter() {
                    let key = match key {
                        Term::Atom(key) => Some(key.as_str()),
                        Term::Integer(_) | Term::BigInteger(_) => Some(name),
                        _ => key.as_str(),
                    };
                    let invalid = || format!("{name:?} has a key that JSON cannot represent; use strings as keys");
                    pending.push((value, key.ok_or_else(invalid)?));
                }
                continue;
            }
            Term::Tuple(_) => {
                ("a tuple", "a Vec for a tuple or an array, and #[serde(tag = \"..\")] for an enum with data")
            }
            Term::Binary(_) | Term::BitString(_) => ("bytes that are not UTF-8", "Base64, or send a binary event"),
            _ => ("a pid, a reference or another Erlang term", "a string"),
        };
        return Err(format!("{name:?} holds {what}, which JSON cannot represent; use {advice}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use beamline_term::term;

    use super::*;

    fn check_field(value: Term) -> Result<(), String> {
        let row = Term::map([("cell".into(), Term::list([1.into(), value]))]);
        check(&event("t", "e", Term::map([(term!(:rows), Term::list([row]))])))
    }

    #[test]
    fn accepts_what_json_can_represent() {
        let by_id = Term::map([(7.into(), term!(:nil))]);
        for value in [term!(:ok), 1.5.into(), u64::MAX.into(), "é".into(), Term::charlist("abc"), Term::nil(), by_id] {
            assert_eq!(check_field(value), Ok(()));
        }
    }

    #[test]
    fn names_the_field_that_json_cannot_represent() {
        for (value, what) in [
            (term!({:add, 5}), "holds a tuple"),
            (Term::binary(vec![0xff_u8]), "holds bytes that are not UTF-8"),
            (Term::map([(term!(:__struct__), Term::atom("Elixir.User"))]), "holds an Elixir struct"),
            (Term::improper([1.into()], 2.into()), "holds a pid, a reference or another Erlang term"),
            (Term::map([(term!({1, 2}), 3.into())]), "has a key that JSON cannot represent"),
        ] {
            let reason = check_field(value).expect_err(what);
            assert!(reason.starts_with(&format!("\"cell\" {what}")), "{reason}");
        }
    }

    #[test]
    fn payload_is_a_map_or_bytes_with_short_names() {
        assert!(check(&event("t", "e", Term::nil())).is_err());
        let bytes = || Term::from((atom("binary"), Term::binary(vec![0xff_u8])));
        let longest = "x".repeat(255);
        let too_long = "é".repeat(128);
        assert_eq!(check(&event(&longest, &longest, bytes())), Ok(()));
        assert!(check(&event(&too_long, "e", bytes())).is_err());
        assert!(check(&event("t", &too_long, bytes())).is_err());
        assert_eq!(check(&event(&too_long, &too_long, Term::map([]))), Ok(()));
    }
}
