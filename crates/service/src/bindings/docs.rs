//! Reads a module's EEP 48 documentation for texts, parameter names, default arguments and the types of Rust functions.

use std::collections::BTreeMap;

use beamline_term::serde::from_term;
use beamline_term::serde::shape::Shape;
use beamline_term::{Atom, Term};

use crate::bindings::declaration::Method;

/// The documentation of a module.
#[derive(Default)]
pub struct Docs {
    /// The English text.
    pub text: Option<String>,
    /// The functions, by name and arity.
    pub functions: BTreeMap<(Atom, u8), FunctionDocs>,
}

/// The documentation of a function at one arity.
#[derive(Clone, Default)]
pub struct FunctionDocs {
    /// The English text.
    pub text: Option<String>,
    /// Whether the function has `@doc false`.
    pub is_hidden: bool,
    /// The parameters as they are written in the signature. Empty if it cannot be parsed.
    pub parameters: Vec<String>,
    /// The positions of the default arguments that this arity leaves out, last first.
    pub omitted: Vec<usize>,
    /// The argument and result types that a Rust node reports.
    pub shapes: Option<(Vec<Shape>, Shape)>,
    /// The Rust method that the function was made from, if any.
    pub method: Option<Method>,
}

impl Docs {
    /// Parses the reply of `code:get_doc/1`.
    #[inline]
    pub fn parse(reply: &Term) -> Option<Docs> {
        let [_, _, _, _, about, metadata, entries] = reply.as_tuple()?.get(1)?.as_tuple()? else { return None };
        // OTP makes up empty documentation from the debug info if a module has none.
        if metadata.as_map()?.get_atom("generated").is_some_and(|generated| generated.is_atom("true")) {
            return None;
        }
        let mut docs = Docs { text: english(about), functions: BTreeMap::new() };
        for entry in entries.as_list()?.iter() {
            docs.add(&entry);
        }
        Some(docs)
    }

    #[inline]
    fn add(&mut self, entry: &Term) -> Option<()> {
        let [key, _, signatures, text, metadata] = entry.as_tuple()? else { return None };
        let (_, name, arity) = from_term::<(Atom, Atom, u8)>(key).ok().filter(|(kind, ..)| *kind == "function")?;
        let mut function = FunctionDocs {
            text: english(text),
            is_hidden: text.is_atom("hidden"),
            parameters: parameters(signatures).filter(|all| all.len() == usize::from(arity)).unwrap_or_default(),
            omitted: Vec::new(),
            shapes: metadata.as_map()?.get_atom("beamline_shapes").and_then(|shapes| from_term(shapes).ok()),
            method: metadata.as_map()?.get_atom("beamline_method").and_then(|method| from_term(method).ok()),
        };
        for arity in (0..=arity).rev() {
            self.functions.insert((name.clone(), arity), function.clone());
            let Some(default) = function.parameters.iter().rposition(|text| text.contains(r" \\ ")) else { break };
            function.parameters.remove(default);
            function.omitted.push(default);
        }
        Some(())
    }
}

fn english(text: &Term) -> Option<String> {
    Some(text.as_map()?.get(&"en".into())?.as_str()?.to_owned())
}

/// Splits a signature such as `split(string, pattern, options \\ [])`.
fn parameters(signatures: &Term) -> Option<Vec<String>> {
    let signature = signatures.as_list()?.get(0)?;
    let (_, list) = signature.as_str()?.strip_suffix(')')?.split_once('(')?;
    let mut depth = 0_i64;
    let is_separator = |character| {
        depth += i64::from("([{".contains(character)) - i64::from(")]}".contains(character));
        character == ',' && depth == 0
    };
    Some(list.split_terminator(is_separator).map(|parameter| parameter.trim().to_owned()).collect())
}
