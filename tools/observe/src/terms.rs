//! Parses property lists, text and function names from replies. All text is truncated to a displayable length.

use beamline_proto::NodeName;
use beamline_term::{Atom, Inspect, Pid, Term, escape_controls};
use beamline_util::shorten;

/// The maximum length of text from a peer, in characters.
pub(crate) const MAX_TEXT_CHARS: usize = 200;

/// A property list `[{key, value}, ..]` (used for processes, ports and tables) or a map (used for sockets). If a key
/// occurs more than once, the first value wins.
#[derive(Debug, Default)]
pub(crate) struct Props(Vec<(Atom, Term)>);

impl Props {
    /// Returns `None` if the term is neither a list nor a map. Entries that are not properties are skipped.
    pub(crate) fn parse(term: &Term) -> Option<Props> {
        if let Some(map) = term.as_map() {
            let pairs = map.iter().filter_map(|(key, value)| Some((key.as_atom()?.clone(), value.clone())));
            return Some(Props(pairs.collect()));
        }
        let list = term.as_list()?;
        Some(Props(list.iter().filter_map(|element| property(&element)).collect()))
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Term> {
        self.0.iter().find(|(name, _)| *name == key).map(|(_, value)| value)
    }

    pub(crate) fn number(&self, key: &str) -> Option<u64> {
        self.get(key)?.as_u64()
    }

    pub(crate) fn flag(&self, key: &str) -> bool {
        self.get(key).is_some_and(|value| value.is_atom("true"))
    }

    /// Returns a value as text, or `None` if it is missing or a placeholder such as `undefined`.
    pub(crate) fn text(&self, key: &str) -> Option<String> {
        self.get(key).and_then(present).map(text)
    }

    pub(crate) fn pid(&self, key: &str) -> Option<String> {
        self.get(key)?.as_pid().map(local)
    }

    /// Returns a nested property list.
    pub(crate) fn props(&self, key: &str) -> Props {
        self.get(key).and_then(Props::parse).unwrap_or_default()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Atom, &Term)> {
        self.0.iter().map(|(key, value)| (key, value))
    }
}

fn property(term: &Term) -> Option<(Atom, Term)> {
    match term.as_tuple()? {
        [Term::Atom(key), value] => Some((key.clone(), value.clone())),
        _ => None,
    }
}

/// Returns `None` for `undefined`, `nil`, `none`, `ignore` and the empty list.
pub(crate) fn present(term: &Term) -> Option<&Term> {
    let nothing = ["undefined", "nil", "none", "ignore"].iter().any(|nothing| term.is_atom(nothing));
    let empty = term.as_list().is_some_and(|list| list.is_empty());
    (!nothing && !empty).then_some(term)
}

/// Formats a term for display: text without quotes, atoms without a colon, pids in local form, and everything else like
/// Elixir's `inspect`. The text ends at the first struct.
pub(crate) fn text(term: &Term) -> String {
    let full = match term {
        Term::Atom(atom) => return module(atom),
        Term::Pid(pid) => return local(pid),
        _ => match (term.as_str(), term.as_list().and_then(|list| list.to_text())) {
            (Some(text), _) => text.to_owned(),
            (None, Some(text)) if is_printable(&text) => text,
            _ => Inspect::new(term).limit(16).printable_limit(MAX_TEXT_CHARS).to_string(),
        },
    };
    truncate(cut_at_struct(full), MAX_TEXT_CHARS)
}

/// Ends the text before the fields of its first struct, because only the node knows which of them `inspect` hides. The
/// text can be in Erlang syntax, because `observer_backend` formats process labels on the node.
fn cut_at_struct(text: String) -> String {
    let has_raw_struct = text.contains("__struct__");
    for (index, _) in text.match_indices('{') {
        let name = text[..index].rsplit([' ', ',', '{', '[', '(', '|']).next().unwrap_or_default();
        let is_map = name == "%" || name == "#";
        if (is_map && has_raw_struct) || (!is_map && name.starts_with('%')) {
            return format!("{}{{…", &text[..index]);
        }
    }
    text
}

/// Returns whether a list of integers is likely to be a charlist.
fn is_printable(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|character| !character.is_control() || character.is_whitespace())
}

/// Truncates text with an ellipsis, and escapes control characters.
pub(crate) fn truncate(text: String, limit: usize) -> String {
    escape_controls(&shorten(&text, limit)).into_owned()
}

/// Formats a pid the way its node prints it, such as `<0.100.0>`.
pub(crate) fn local(pid: &Pid) -> String {
    format!("<0.{}.{}>", pid.id(), pid.serial())
}

/// Formats a module name without the `Elixir.` prefix.
pub(crate) fn module(atom: &Atom) -> String {
    let name = atom.as_str();
    truncate(name.strip_prefix("Elixir.").unwrap_or(name).to_owned(), MAX_TEXT_CHARS)
}

/// Formats `{Module, Function, Arity}` in the syntax of its language: `gen_server:loop/7` or `AppB.hello/0`.
pub(crate) fn function(term: &Term) -> Option<String> {
    match term.as_tuple()? {
        [Term::Atom(name), Term::Atom(function), arity, ..] => {
            let arity = arity.as_u64().or_else(|| Some(arity.as_list()?.len() as u64))?;
            let separator = if name.as_str().starts_with("Elixir.") { '.' } else { ':' };
            Some(format!(
                "{}{separator}{}/{arity}",
                module(name),
                truncate(function.as_str().to_owned(), MAX_TEXT_CHARS)
            ))
        }
        _ => None,
    }
}

/// Returns up to `limit` node names, sorted. Invalid names are skipped.
pub(crate) fn nodes(term: &Term, limit: usize) -> Option<Vec<NodeName>> {
    let list = term.as_list()?;
    let names = list.iter().filter_map(|name| NodeName::from_atom(name.as_atom()?).ok());
    let mut names: Vec<NodeName> = names.take(limit).collect();
    names.sort();
    Some(names)
}

/// Formats an IPv4 or IPv6 address tuple, such as `{127,0,0,1}`.
pub(crate) fn address(term: &Term) -> Option<String> {
    let numbers: Vec<u64> = term.as_tuple()?.iter().map(Term::as_u64).collect::<Option<_>>()?;
    match numbers.as_slice() {
        [a, b, c, d] => Some(format!("{a}.{b}.{c}.{d}")),
        numbers if numbers.len() == 8 => {
            let parts: Vec<u16> = numbers.iter().map(|part| u16::try_from(*part)).collect::<Result<_, _>>().ok()?;
            let parts: [u16; 8] = parts.try_into().ok()?;
            Some(std::net::Ipv6Addr::from(parts).to_string())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use beamline_term::term;

    use super::*;

    #[test]
    fn parses_property_lists_and_maps() {
        let props = Props::parse(&term!([{:name, "x"}, :junk, {:size, 3}, {:id, :ignore}, {:fixed, true}])).unwrap();
        assert_eq!((props.text("name").as_deref(), props.number("size")), (Some("x"), Some(3)));
        assert_eq!((props.text("id"), props.flag("fixed")), (None, true));
        assert_eq!(Props::parse(&term!(%{1 => 2, size: 3})).unwrap().number("size"), Some(3));
        assert!(Props::parse(&term!(:undefined)).is_none());
    }

    #[test]
    fn truncates_text_and_escapes_control_characters() {
        assert_eq!(text(&Term::charlist("tcp_inet")), "tcp_inet");
        assert_eq!(text(&term!(:"Elixir.AppB")), "AppB");
        assert_eq!(text(&term!("a\n\u{1b}[31m")), r"a\n\e[31m");
        let long = text(&Term::binary("ä".repeat(5000).into_bytes()));
        assert_eq!(long.chars().count(), MAX_TEXT_CHARS + 1);
    }

    #[test]
    fn hides_the_fields_of_structs() {
        assert_eq!(text(&term!({:session, %Account{pin: 1234}})), "{:session, %Account{…");
        assert_eq!(text(&term!("{session,#{pin => 1234,'__struct__' => 'Elixir.Account'}}")), "{session,#{…");
        assert_eq!(text(&term!({:session, %{id: 1}})), "{:session, %{id: 1}}");
    }

    #[test]
    fn formats_erlang_and_elixir_functions() {
        assert_eq!(function(&term!({:gen_server, :loop, 7})).as_deref(), Some("gen_server:loop/7"));
        assert_eq!(function(&term!({:"Elixir.AppB", :hello, 0})).as_deref(), Some("AppB.hello/0"));
        assert_eq!(function(&term!({:a, :b, [1, 2], []})).as_deref(), Some("a:b/2"));
        assert_eq!(function(&term!(:a)), None);
    }

    #[test]
    fn formats_ip_addresses() {
        assert_eq!(address(&term!({127, 0, 0, 1})).as_deref(), Some("127.0.0.1"));
        assert_eq!(address(&term!({0, 0, 0, 0, 0, 0, 0, 1})).as_deref(), Some("::1"));
        assert_eq!(address(&term!({1, 2})), None);
    }
}
