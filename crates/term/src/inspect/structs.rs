//! Formatting of Elixir's standard structs. Some have special syntax (ranges, dates, times, sets and regexes), and
//! others have a fixed field order.

use std::fmt::Write;

use crate::{Atom, Map, Term, atom, order};

/// The output format of a struct.
pub(super) enum StructFormat<'a> {
    /// Preformatted text.
    Text(String),
    /// `MapSet.new([..])` with these elements.
    Set(Vec<&'a Term>),
    /// `%Name{..}` with these fields.
    Fields(Vec<(&'a str, &'a Term)>),
}

/// The field order of known structs. A field marked `?` is hidden while it has its default value.
const FIELDS: &[(&str, &str)] = &[
    ("Version", "major minor patch ?pre ?build"),
    ("URI", "scheme ?authority userinfo host port path query fragment"),
    ("Duration", "?year ?month ?week ?day ?hour ?minute ?second ?microsecond"),
    ("BadArityError", "function args"),
    ("BadBooleanError", "term operator"),
    ("CompileError", "file line description"),
    ("File.CopyError", "reason source destination on action"),
    ("File.Error", "reason path action"),
    ("FunctionClauseError", "module function arity kind args clauses"),
    ("JSON.DecodeError", "message offset data"),
    ("KeyError", "key term message"),
    ("Protocol.UndefinedError", "protocol value description"),
    ("UndefinedFunctionError", "module function arity reason message"),
];

/// Chooses the format of a struct. Returns `None` if it must be printed as a map, as when its name is not an alias.
pub(super) fn choose_format<'a>(name: &Atom, map: &'a Map) -> Option<StructFormat<'a>> {
    let alias = name.as_str().strip_prefix("Elixir.")?;
    if let Some(text) = special_syntax(alias, map) {
        return Some(StructFormat::Text(text));
    }
    if alias == "MapSet"
        && let Some(Term::Map(set)) = map.get_atom("map")
    {
        let mut elements: Vec<&Term> = set.iter().map(|(element, _)| element).collect();
        elements.sort_by(|one, two| order::compare_keys(one, two));
        return Some(StructFormat::Set(elements));
    }
    let known = FIELDS.iter().find(|(known, _)| *known == alias).and_then(|(_, order)| ordered_fields(order, map));
    Some(StructFormat::Fields(known.or_else(|| sorted_fields(map))?))
}

/// Returns the fields in definition order, or `None` unless the map has exactly these fields.
fn ordered_fields<'a>(order: &'static str, map: &'a Map) -> Option<Vec<(&'a str, &'a Term)>> {
    let hidden = 1 + usize::from(is_exception(map));
    let mut fields = Vec::new();
    let mut count = 0;
    for name in order.split(' ') {
        let (name, optional) = match name.strip_prefix('?') {
            Some(name) => (name, true),
            None => (name, false),
        };
        let value = map.get_atom(name)?;
        count += 1;
        if !(optional && is_default(value)) {
            fields.push((name, value));
        }
    }
    (count + hidden == map.len()).then_some(fields)
}

/// Returns `true` for `nil`, `[]`, 0 and `{0, 0}`.
fn is_default(value: &Term) -> bool {
    match value {
        Term::Atom(atom) => *atom == "nil",
        Term::List(list) => list.is_empty(),
        Term::Integer(number) => *number == 0,
        Term::Tuple(pair) => matches!(pair[..], [Term::Integer(0), Term::Integer(0)]),
        _ => false,
    }
}

fn is_exception(map: &Map) -> bool {
    map.get_atom("__exception__").is_some_and(|value| value.is_atom("true"))
}

/// Returns the fields sorted by name, or `None` if a key is not an atom.
fn sorted_fields(map: &Map) -> Option<Vec<(&str, &Term)>> {
    let exception = is_exception(map);
    let mut fields = Vec::with_capacity(map.len());
    for (key, value) in map.iter() {
        let key = key.as_atom()?.as_str();
        if key != "__struct__" && !(exception && key == "__exception__") {
            fields.push((key, value));
        }
    }
    fields.sort_by_key(|(key, _)| *key);
    Some(fields)
}

/// Formats a struct that has special syntax in Elixir, provided that its fields are valid.
fn special_syntax(alias: &str, map: &Map) -> Option<String> {
    match alias {
        "Range" => range(map),
        "Date" => Some(format!("~D[{}]", date(map)?)),
        "Time" => Some(format!("~T[{}]", time(map)?)),
        "NaiveDateTime" => Some(format!("~N[{} {}]", date(map)?, time(map)?)),
        "DateTime" => date_time(map),
        "Date.Range" => date_range(map),
        "Regex" => regex(map),
        "Version.Requirement" => Some(format!("Version.parse_requirement!(\"{}\")", text(map, "source")?)),
        _ => None,
    }
}

fn number(map: &Map, key: &str) -> Option<i64> {
    map.get_atom(key)?.as_i64()
}

fn text<'a>(map: &'a Map, key: &str) -> Option<&'a str> {
    map.get_atom(key)?.as_str()
}

fn range(map: &Map) -> Option<String> {
    let [first, last, step] = ["first", "last", "step"]
        .map(|key| map.get_atom(key).filter(|value| matches!(value, Term::Integer(_) | Term::BigInteger(_))));
    let first = first?;
    let last = last?;
    let step = step?;
    let plain = *step == Term::Integer(1) && last >= first;
    Some(if plain { format!("{first}..{last}") } else { format!("{first}..{last}//{step}") })
}

fn date_range(map: &Map) -> Option<String> {
    let day = |key| match map.get_atom(key)? {
        Term::Map(day) if day.struct_name() == Some(&atom("Elixir.Date")) => date(day),
        _ => None,
    };
    let first = day("first")?;
    let last = day("last")?;
    let step = number(map, "step")?;
    let step = if step == 1 { String::new() } else { format!(", {step}") };
    Some(format!("Date.range(~D[{first}], ~D[{last}]{step})"))
}

/// Formats a regex as `~r/source/options`. The options are stored as letters up to Elixir 1.18. Later releases can also
/// store a list of `re` options.
fn regex(map: &Map) -> Option<String> {
    let options = match map.get_atom("opts")? {
        Term::List(options) => letters(&options.to_vec())?,
        letters => letters.as_str()?.to_owned(),
    };
    let mut pattern = String::from("~r/");
    let mut source = text(map, "source")?.chars().peekable();
    while let Some(character) = source.next() {
        let escaped = match character {
            '\\' => match source.next() {
                // The delimiter is already escaped, so it needs no second backslash.
                Some('/') => "\\/".to_owned(),
                Some(next) => format!("\\{next}"),
                None => "\\".to_owned(),
            },
            '/' => "\\/".to_owned(),
            '\u{7}' => "\\a".to_owned(),
            '\u{c}' => "\\f".to_owned(),
            '\n' => "\\n".to_owned(),
            '\r' => "\\r".to_owned(),
            '\t' => "\\t".to_owned(),
            '\u{b}' => "\\v".to_owned(),
            '#' if source.peek() == Some(&'{') => "\\#".to_owned(),
            other => other.to_string(),
        };
        pattern.push_str(&escaped);
    }
    Some(format!("{pattern}/{options}"))
}

/// Converts `re` options to modifier letters, in reverse order like Elixir.
fn letters(mut options: &[Term]) -> Option<String> {
    let mut letters = String::new();
    while let Some((option, rest)) = options.split_first() {
        let (letter, count) = match (option.as_atom()?.as_str(), rest.first()) {
            ("dotall", Some(Term::Tuple(_))) => ('s', 2),
            ("unicode", Some(next)) if next.is_atom("ucp") => ('u', 2),
            ("caseless", _) => ('i', 1),
            ("extended", _) => ('x', 1),
            ("firstline", _) => ('f', 1),
            ("ungreedy", _) => ('U', 1),
            ("multiline", _) => ('m', 1),
            ("export", _) => ('E', 1),
            _ => return None,
        };
        letters.insert(0, letter);
        options = options.get(count..)?;
    }
    Some(letters)
}

/// Formats a date as `2024-02-29`. Only `Calendar.ISO` is supported.
fn date(map: &Map) -> Option<String> {
    if !map.get_atom("calendar")?.is_atom("Elixir.Calendar.ISO") {
        return None;
    }
    let year = number(map, "year")?;
    let month = number(map, "month")?;
    let day = number(map, "day")?;
    let sign = if year < 0 { "-" } else { "" };
    Some(format!("{sign}{:04}-{month:02}-{day:02}", year.unsigned_abs()))
}

/// Formats a time as `12:30:00.123`, using its stored precision.
fn time(map: &Map) -> Option<String> {
    if !map.get_atom("calendar")?.is_atom("Elixir.Calendar.ISO") {
        return None;
    }
    let mut time = format!("{:02}:{:02}:{:02}", number(map, "hour")?, number(map, "minute")?, number(map, "second")?);
    match map.get_atom("microsecond")?.as_tuple()? {
        [_, Term::Integer(0)] => {}
        [Term::Integer(value @ 0..1_000_000), Term::Integer(precision @ 1..=6)] => {
            let digits = format!("{value:06}");
            write!(time, ".{}", digits.get(..usize::try_from(*precision).ok()?)?).ok()?;
        }
        _ => return None,
    }
    Some(time)
}

fn date_time(map: &Map) -> Option<String> {
    let date = date(map)?;
    let time = time(map)?;
    let offset = number(map, "utc_offset")?.checked_add(number(map, "std_offset")?)?;
    let zone = text(map, "time_zone")?;
    let abbreviation = text(map, "zone_abbr")?;
    if zone == "Etc/UTC" {
        return Some(format!("~U[{date} {time}Z]"));
    }
    let sign = if offset < 0 { '-' } else { '+' };
    let seconds = offset.unsigned_abs();
    let hours = seconds / 3600;
    let minutes = seconds / 60 % 60;
    Some(format!("#DateTime<{date} {time}{sign}{hours:02}:{minutes:02} {abbreviation} {zone}>"))
}
