//! Recognises well-known types in the output of [`std::any::type_name`]. That format can change, so anything unexpected
//! is [`Shape::Any`].

use super::{Form, Shape, everyday};
use crate::serde::everyday::Everyday;

pub(super) fn parse(name: &str, form: Form) -> Shape {
    let name = name.trim_start_matches([' ', '&']);
    if form == Form::Elixir
        && let Some(kind) = Everyday::from_type_name(name)
    {
        return everyday::elixir_form(kind, &Shape::Any);
    }
    if let Some(elements) = name.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')) {
        return if elements.is_empty() { Shape::nil() } else { Shape::Tuple(parse_list(elements, form)) };
    }
    let (path, parameters) = name.strip_suffix('>').and_then(|name| name.split_once('<')).unwrap_or((name, ""));
    if path
        .split_once("::")
        .is_some_and(|(root, _)| !["core", "alloc", "std", "bytes", "beamline_term"].contains(&root))
    {
        return Shape::Any;
    }
    let last = path.rsplit("::").next().unwrap_or_default();
    let mut parameters = parse_list(parameters, if last == "Native" { Form::Elixir } else { form }).into_iter();
    let mut next = || parameters.next().unwrap_or(Shape::Any);
    match last {
        "bool" => Shape::Boolean,
        "i8" | "i16" | "i32" | "i64" | "i128" | "isize" => Shape::Integer,
        "u8" | "u16" | "u32" | "u64" | "u128" | "usize" | "char" => Shape::Unsigned,
        "f32" | "f64" => Shape::Float,
        "str" | "String" => Shape::Text,
        "Binary" | "Bytes" => Shape::Binary,
        "Atom" => Shape::Atom,
        "Pid" => Shape::Pid,
        "Reference" => Shape::Reference,
        "Box" | "Arc" | "Native" => next(),
        "Date" => everyday::elixir_form(Everyday::Date, &Shape::Any),
        "Time" => everyday::elixir_form(Everyday::Time, &Shape::Any),
        "NaiveDateTime" => everyday::elixir_form(Everyday::NaiveDateTime, &Shape::Any),
        "DateTime" => everyday::elixir_form(Everyday::DateTime, &Shape::Any),
        "MapSet" => everyday::elixir_form(Everyday::Set, &Shape::List(next().into())),
        "Option" => Shape::Union(vec![next(), Shape::nil()]),
        "Result" => Shape::result(next(), next()),
        "Vec" | "VecDeque" | "BTreeSet" | "HashSet" => Shape::List(next().into()),
        "BTreeMap" | "HashMap" => Shape::Map(next().into(), next().into()),
        _ => Shape::Any,
    }
}

fn parse_list(names: &str, form: Form) -> Vec<Shape> {
    let mut depth = 0;
    let is_separator = |character| {
        depth += i32::from("<([".contains(character)) - i32::from(">)]".contains(character));
        character == ',' && depth == 0
    };
    names.split_terminator(is_separator).map(|name| parse(name, form)).collect()
}
