//! Recognises well-known types in the output of [`std::any::type_name`]. That format can change, so anything unexpected
//! is [`Shape::Any`].

use super::Shape;

pub(super) fn parse(name: &str) -> Shape {
    let name = name.trim_start_matches([' ', '&']);
    if let Some(elements) = name.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')) {
        return if elements.is_empty() { Shape::nil() } else { Shape::Tuple(parse_list(elements)) };
    }
    let (path, parameters) = name.strip_suffix('>').and_then(|name| name.split_once('<')).unwrap_or((name, ""));
    if path
        .split_once("::")
        .is_some_and(|(root, _)| !["core", "alloc", "std", "bytes", "beamline_term"].contains(&root))
    {
        return Shape::Any;
    }
    let mut parameters = parse_list(parameters).into_iter();
    let mut next = || parameters.next().unwrap_or(Shape::Any);
    match path.rsplit("::").next().unwrap_or_default() {
        "bool" => Shape::Boolean,
        "i8" | "i16" | "i32" | "i64" | "i128" | "isize" => Shape::Integer,
        "u8" | "u16" | "u32" | "u64" | "u128" | "usize" | "char" => Shape::Unsigned,
        "f32" | "f64" => Shape::Float,
        "str" | "String" => Shape::Text,
        "Binary" | "Bytes" => Shape::Binary,
        "Atom" => Shape::Atom,
        "Pid" => Shape::Pid,
        "Reference" => Shape::Reference,
        "Box" | "Arc" => next(),
        "Option" => Shape::Union(vec![next(), Shape::nil()]),
        "Result" => Shape::result(next(), next()),
        "Vec" | "VecDeque" | "BTreeSet" | "HashSet" => Shape::List(next().into()),
        "BTreeMap" | "HashMap" => Shape::Map(next().into(), next().into()),
        _ => Shape::Any,
    }
}

fn parse_list(names: &str) -> Vec<Shape> {
    let mut depth = 0;
    let is_separator = |character| {
        depth += i32::from("<([".contains(character)) - i32::from(">)]".contains(character));
        character == ',' && depth == 0
    };
    names.split_terminator(is_separator).map(parse).collect()
}
