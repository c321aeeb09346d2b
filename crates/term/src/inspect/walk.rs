//! Traverses a term like Elixir's `Inspect` protocol, choosing the style of each collection and applying the element
//! limit.

use std::borrow::Cow;
use std::fmt::{self, Write};

use super::document::{Document, Style};
use super::structs::{self, StructFormat};
use super::text::{self, is_ascii_printable, is_key, is_printable, write_atom};
use super::{Binaries, Charlists, Elixir, Inspect};
use crate::big_integer::IntegerLiteral;
use crate::print::Erlang;
use crate::{Atom, ExportFun, Fun, List, Map, Term, float, order};

/// Deeper terms are shown as `...`, which keeps the output readable and bounds stack use.
const MAX_DEPTH: u32 = 128;

/// Writes `options.term` to the document.
pub(super) fn write(options: &Inspect<'_>, document: &mut Document) -> fmt::Result {
    Printer::new(options, document).term(options.term)
}

/// Writes a binary.
pub(super) fn write_bytes(options: &Inspect<'_>, document: &mut Document, bytes: &[u8]) -> fmt::Result {
    Printer::new(options, document).binary(bytes)
}

struct Printer<'a> {
    options: &'a Inspect<'a>,
    document: &'a mut Document,
    charlists: Charlists,
    /// The number of elements that can still be shown: in the current collection, or in total from Elixir 1.19 on.
    remaining: usize,
    depth: u32,
}

impl<'a> Printer<'a> {
    fn new(options: &'a Inspect<'a>, document: &'a mut Document) -> Printer<'a> {
        let default_limit = match options.elixir {
            Elixir::V1_14 | Elixir::V1_17 | Elixir::V1_18 => 50,
            Elixir::V1_19 => 100,
            Elixir::V1_20 => 200,
        };
        let remaining = options.limit.unwrap_or(default_limit);
        Printer { options, document, charlists: options.charlists, remaining, depth: 0 }
    }

    /// Returns `true` if nested elements count towards one overall limit.
    fn has_global_limit(&self) -> bool {
        self.options.elixir >= Elixir::V1_19
    }

    fn term(&mut self, term: &Term) -> fmt::Result {
        if self.depth > MAX_DEPTH {
            return self.document.write_str("...");
        }
        self.depth += 1;
        let result = self.value(term);
        self.depth -= 1;
        result
    }

    fn value(&mut self, term: &Term) -> fmt::Result {
        match term {
            Term::Integer(number) => write!(self.document, "{number}"),
            Term::BigInteger(number) => write!(self.document, "{}", IntegerLiteral::elixir(number)),
            Term::Float(number) => float::write_elixir(self.document, *number),
            Term::Atom(atom) => write_atom(self.document, atom.as_str(), self.options.elixir),
            Term::Binary(bytes) => self.binary(bytes),
            Term::BitString(bits) => self.bits(bits.bytes(), bits.last_bits()),
            Term::Tuple(elements) => self.elements(["{", "}"], Style::Flexible(1), elements.iter(), Printer::term),
            Term::List(list) => self.list(list),
            Term::ImproperList(list) => {
                let cells = list.elements().iter().map(Cell::Element).chain([Cell::Tail(list.tail())]);
                self.elements(["[", "]"], Style::Auto, cells, |this, cell| match cell {
                    Cell::Element(element) | Cell::Tail(element) => this.term(element),
                })
            }
            Term::Map(map) => self.map(map),
            Term::Pid(pid) => write!(self.document, "{pid:?}"),
            Term::Port(port) => write!(self.document, "{port:?}"),
            Term::Reference(reference) => write!(self.document, "{reference:?}"),
            Term::Fun(fun) => self.fun(fun),
            Term::Export(fun) => self.export(fun),
            // Elixir has no syntax for native records and uses Erlang's.
            Term::Record(_) => write!(self.document, "{}", Erlang::new(term)),
        }
    }

    /// Writes a collection in brackets, truncated at the limit.
    fn elements<T: Element>(
        &mut self,
        [open, close]: [&str; 2],
        style: Style,
        elements: impl Iterator<Item = T>,
        mut write: impl FnMut(&mut Self, T) -> fmt::Result,
    ) -> fmt::Result {
        let mut elements = elements.peekable();
        if elements.peek().is_none() {
            self.document.write_str(open)?;
            return self.document.write_str(close);
        }
        let collection = self.document.begin(open, style)?;
        let outer_limit = self.remaining;
        let mut first = true;
        for element in elements {
            let tail = element.is_tail();
            if !first {
                self.document.separate(&collection, if tail { " |" } else { "," })?;
            }
            first = false;
            // The tail is always shown together with the last element.
            if self.remaining == 0 && !tail {
                self.document.write_str("...")?;
                break;
            }
            if self.has_global_limit() || !tail {
                self.remaining = self.remaining.saturating_sub(usize::from(self.remaining != usize::MAX));
            }
            let rest = self.remaining;
            write(self, element)?;
            if !self.has_global_limit() {
                self.remaining = rest;
            }
        }
        if !self.has_global_limit() {
            self.remaining = outer_limit;
        }
        self.document.end(&collection, close)
    }

    fn pair(&mut self, key: &str, value: &Term) -> fmt::Result {
        text::write_key(self.document, key, self.options.elixir)?;
        self.term(value)
    }

    fn binary(&mut self, bytes: &[u8]) -> fmt::Result {
        let limit = self.options.printable_limit;
        let printable = || {
            let mut characters = text::characters(bytes).take(limit);
            characters.all(|character| character.is_ok_and(is_printable))
        };
        match self.options.binaries {
            Binaries::Strings => {}
            Binaries::Infer if printable() => {}
            _ => return self.bits(bytes, 8),
        }
        text::write_text(self.document, text::characters(bytes), limit, ('"', "<>"), self.options.elixir)
    }

    /// Writes bytes as `<<..>>`, using only `last_bits` bits of the last byte.
    fn bits(&mut self, bytes: &[u8], last_bits: u8) -> fmt::Result {
        if bytes.is_empty() {
            return self.document.write_str("<<>>");
        }
        let collection = self.document.begin("<<", Style::Flexible(2))?;
        for (index, byte) in bytes.iter().enumerate() {
            if index > 0 {
                self.document.separate(&collection, ",")?;
            }
            if index == self.remaining {
                self.document.write_str("...")?;
                break;
            }
            if last_bits < 8 && index + 1 == bytes.len() {
                write!(self.document, "{}::size({last_bits})", byte >> (8 - last_bits))?;
            } else {
                write!(self.document, "{byte}")?;
            }
        }
        if self.has_global_limit() && self.remaining != usize::MAX {
            self.remaining = self.remaining.saturating_sub(bytes.len());
        }
        self.document.end(&collection, ">>")
    }

    fn list(&mut self, list: &List) -> fmt::Result {
        if self.charlists == Charlists::Infer && !list.is_empty() && self.is_charlist(list) {
            let limit = self.options.printable_limit;
            let characters = list.iter().map(|element| Ok(character(&element).unwrap_or(char::REPLACEMENT_CHARACTER)));
            let quote = if self.options.elixir >= Elixir::V1_17 {
                self.document.write_str("~c")?;
                '"'
            } else {
                '\''
            };
            return text::write_text(self.document, characters, limit, (quote, "++"), self.options.elixir);
        }
        self.plain_list(|| list.iter())
    }

    /// Returns `true` if the list is printable ASCII up to the printable limit.
    fn is_charlist(&self, list: &List) -> bool {
        let mut elements = list.iter().take(self.options.printable_limit);
        elements.all(|element| character(&element).is_some_and(is_ascii_printable))
    }

    /// Writes a list that is not a charlist.
    fn plain_list<'t, I: Iterator<Item = Cow<'t, Term>>>(&mut self, elements: impl Fn() -> I) -> fmt::Result {
        if elements().all(|element| as_keyword_pair(&element).is_some()) {
            return self.elements(["[", "]"], Style::Strict, elements(), |this, element| {
                match as_keyword_pair(&element) {
                    Some((key, value)) => this.pair(key.as_str(), value),
                    None => Ok(()),
                }
            });
        }
        self.elements(["[", "]"], Style::Auto, elements(), |this, element| this.term(&element))
    }

    fn map(&mut self, map: &Map) -> fmt::Result {
        if self.options.structs
            && let Some(name) = map.struct_name()
        {
            match structs::choose_format(name, map) {
                Some(StructFormat::Text(text)) => return self.document.write_str(&text),
                Some(StructFormat::Set(elements)) => {
                    self.document.write_str("MapSet.new(")?;
                    let charlists = std::mem::replace(&mut self.charlists, Charlists::Lists);
                    self.plain_list(|| elements.iter().map(|element| Cow::Borrowed(*element)))?;
                    self.charlists = charlists;
                    return self.document.write_str(")");
                }
                Some(StructFormat::Fields(fields)) => {
                    let mut open = String::from("%");
                    write_atom(&mut open, name.as_str(), self.options.elixir)?;
                    open.push('{');
                    return self.elements([&open, "}"], Style::Strict, fields.into_iter(), |this, (key, value)| {
                        this.pair(key, value)
                    });
                }
                None => {}
            }
        }
        let mut pairs: Vec<(&Term, &Term)> = map.iter().collect();
        pairs.sort_by(|one, two| match self.options.elixir {
            Elixir::V1_14 => order::compare_keys(one.0, two.0),
            _ => one.0.loosely_compare(two.0).then_with(|| one.1.loosely_compare(two.1)),
        });
        let keys = pairs.iter().all(|(key, _)| key.as_atom().is_some_and(is_key));
        self.elements(["%{", "}"], Style::Strict, pairs.into_iter(), |this, (key, value)| match key {
            Term::Atom(key) if keys => this.pair(key.as_str(), value),
            _ => {
                this.term(key)?;
                this.document.write_str(" => ")?;
                this.term(value)
            }
        })
    }

    /// Writes a closure. For a fun from another node, only the module name is available.
    fn fun(&mut self, fun: &Fun) -> fmt::Result {
        let Some((module, index, unique)) = fun.name() else { return self.document.write_str("#Function<>") };
        write!(self.document, "#Function<{index}.{unique}/{} in ", fun.arity())?;
        write_atom(self.document, module.as_str(), self.options.elixir)?;
        self.document.write_str(">")
    }

    fn export(&mut self, fun: &ExportFun) -> fmt::Result {
        self.document.write_str("&")?;
        write_atom(self.document, fun.module.as_str(), self.options.elixir)?;
        self.document.write_str(".")?;
        text::write_function(self.document, fun.function.as_str(), self.options.elixir)?;
        write!(self.document, "/{}", fun.arity)
    }
}

/// An element of a collection.
trait Element {
    /// Returns `true` for the tail of an improper list.
    fn is_tail(&self) -> bool {
        false
    }
}

impl Element for &Term {}
impl Element for Cow<'_, Term> {}
impl Element for (&Term, &Term) {}
impl Element for (&str, &Term) {}

enum Cell<'t> {
    Element(&'t Term),
    Tail(&'t Term),
}

impl Element for Cell<'_> {
    fn is_tail(&self) -> bool {
        matches!(self, Cell::Tail(_))
    }
}

fn character(term: &Term) -> Option<char> {
    char::from_u32(u32::try_from(term.as_i64()?).ok()?)
}

/// Returns the key and value of a keyword list entry.
fn as_keyword_pair(term: &Term) -> Option<(&Atom, &Term)> {
    match term.as_tuple() {
        Some([Term::Atom(key), value]) if is_key(key) => Some((key, value)),
        _ => None,
    }
}
