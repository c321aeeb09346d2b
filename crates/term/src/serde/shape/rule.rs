//! Describes what a type can be read from, so that a sender can check a value before it stores it.
//!
//! A [`Shape`] names a type's usual terms. A [`Rule`] must cover all that the decoder accepts, so it claims nothing
//! about the contents of a value whose visitor is written by hand.

use serde::de::DeserializeOwned;

use super::probe::{Finding, Request, Step};
use super::{Explorer, Form, MAX_DEPTH, Shape};
use crate::serde::everyday::Everyday;
use crate::serde::module::StructModule;
use crate::serde::{marker, record, result};
use crate::{Atom, atom};

/// What a type asks the decoder for.
#[derive(Clone, Debug, Default, PartialEq)]
#[allow(missing_docs, reason = "most variants are named after their Rust types")]
pub enum Rule {
    /// Only the type itself can tell.
    #[default]
    Any,
    Unit,
    Boolean,
    /// An integer, with the name of its primitive type if that limits it.
    Integer(Option<&'static str>),
    NonZero(&'static str),
    F32,
    F64,
    Char,
    Text,
    Bytes,
    Atom,
    Pid,
    Reference,
    Uuid,
    Decimal {
        may_round: bool,
    },
    /// A date or a time: Elixir's struct of this module, or the type's own form.
    Calendar(Atom, Box<Rule>),
    Option(Box<Rule>),
    Result(Box<Rule>, Box<Rule>),
    List(Box<Rule>),
    /// A `Vec<u8>`, which also takes iodata.
    ByteList,
    Map(Box<Rule>, Box<Rule>),
    /// The elements, and how many of them are known to be required.
    Tuple(Vec<Rule>, usize),
    Struct {
        module: Option<Atom>,
        fields: Vec<FieldRule>,
        is_open: bool,
    },
    Enum {
        variants: Vec<VariantRule>,
        is_open: bool,
    },
    /// A struct or an enum that contains this value. The innermost one is 0.
    Enclosing(usize),
}

/// A field of a struct.
#[derive(Clone, Debug, PartialEq)]
pub struct FieldRule {
    /// Its own name.
    pub name: Atom,
    /// The other keys that it is read from.
    pub aliases: Vec<Atom>,
    /// Its value.
    pub rule: Rule,
    /// Whether it is known to be required. That is unknown after a required field that rejects its placeholder.
    pub is_required: bool,
}

/// A variant of an enum, or an alias of one.
#[derive(Clone, Debug, PartialEq)]
pub struct VariantRule {
    /// Its tag.
    pub name: Atom,
    /// The module of the Elixir struct that selects it.
    pub module: Option<Atom>,
    /// The values after its tag, as a tuple.
    pub values: Rule,
}

impl Rule {
    /// Describes a type, within the limits of [`Shape::of`].
    pub fn of<T: DeserializeOwned>() -> Rule {
        Explorer::new::<T>(Form::Own).rule()
    }

    /// Recognises an integer of the standard library by its type's name.
    pub fn of_integer(name: &'static str) -> Option<Rule> {
        let primitive = |name| match name {
            "usize" => Some("u64"),
            "isize" => Some("i64"),
            "u8" | "u16" | "u32" | "u64" | "u128" | "i8" | "i16" | "i32" | "i64" | "i128" => Some(name),
            _ => None,
        };
        match name.strip_prefix("core::num::nonzero::NonZero<") {
            Some(inner) => primitive(inner.strip_suffix('>')?).map(Rule::NonZero),
            None => Some(Rule::Integer(Some(primitive(name)?))),
        }
    }

    fn rounded(self) -> Rule {
        match self {
            Rule::Decimal { .. } => Rule::Decimal { may_round: true },
            Rule::Option(inner) => Rule::Option(inner.rounded().into()),
            Rule::List(element) => Rule::List(element.rounded().into()),
            other => other,
        }
    }
}

impl Request {
    fn is_from(&self, crates: &[&str]) -> bool {
        crates.contains(&self.visitor.trim_start_matches('<').split("::").next().unwrap_or_default())
    }

    /// Returns whether the visitor treats all input as it treats a probe.
    fn is_standard(&self) -> bool {
        self.is_from(&["serde", "serde_core", "beamline_term", "indexmap"])
    }

    fn is_derived(&self) -> bool {
        self.visitor.contains("::__Visitor")
    }

    fn leaf(&self, shape: &Shape) -> Rule {
        match shape {
            _ if self.is_from(&["rust_decimal"]) && self.value.starts_with("rust_decimal::") => {
                Rule::Decimal { may_round: false }
            }
            _ if self.value.contains("rust_decimal::") => Rule::Any,
            _ if self.name == "deserialize_char" => Rule::Char,
            _ if self.name == "deserialize_f32" => Rule::F32,
            _ if self.name == marker::BYTES => Rule::Bytes,
            Shape::Integer | Shape::Unsigned => {
                Rule::of_integer(self.value).filter(|_| self.is_standard()).unwrap_or(Rule::Integer(None))
            }
            Shape::Binary if self.is_from(&["uuid"]) => Rule::Uuid,
            Shape::Binary => Rule::Bytes,
            Shape::Literal(_) => Rule::Unit,
            Shape::Boolean => Rule::Boolean,
            Shape::Float => Rule::F64,
            Shape::Text => Rule::Text,
            Shape::Atom => Rule::Atom,
            Shape::Pid => Rule::Pid,
            Shape::Reference => Rule::Reference,
            _ => Rule::Any,
        }
    }
}

impl Explorer {
    fn rule_at(&mut self, index: usize) -> Rule {
        self.at(Step::Child(index), Explorer::rule)
    }

    pub(super) fn rule(&mut self) -> Rule {
        if self.budget == 0 || self.path.len() > MAX_DEPTH {
            return Rule::Any;
        }
        self.budget -= 1;
        let Finding::Request(request) = self.ask(Step::Request) else { return Rule::Any };
        let own = self.own_rule(&request);
        let module = match self.ask(Step::Identify) {
            _ if matches!(own, Rule::Any | Rule::Integer(_)) => return own,
            Finding::Everyday(Everyday::Date) => "Elixir.Date",
            Finding::Everyday(Everyday::Time) => "Elixir.Time",
            Finding::Everyday(Everyday::NaiveDateTime) => "Elixir.NaiveDateTime",
            Finding::Everyday(Everyday::DateTime | Everyday::Zoned) => "Elixir.DateTime",
            Finding::Everyday(Everyday::IpAddr) => return Rule::Any,
            Finding::Everyday(Everyday::Bytes) if request.is_standard() => return Rule::ByteList,
            Finding::Everyday(Everyday::Bytes) if matches!(own, Rule::List(_)) => return Rule::Any,
            _ => return own,
        };
        Rule::Calendar(atom(module), own.into())
    }

    fn own_rule(&mut self, request: &Request) -> Rule {
        match self.probe() {
            _ if request.name == marker::CHARLIST => Rule::Any,
            // A unit struct with a module takes a map as well as `nil`.
            Finding::Leaf(_) if StructModule::from_type_name(request.name).is_some() => Rule::Any,
            Finding::Leaf(shape) => request.leaf(&shape),
            Finding::Native if request.value.contains("::rounded::MayRound<") => self.rule_at(0).rounded(),
            Finding::Native | Finding::Newtype => self.rule_at(0),
            Finding::Option => Rule::Option(self.rule_at(0).into()),
            Finding::List if request.is_standard() => Rule::List(self.rule_at(0).into()),
            Finding::List => Rule::List(Rule::Any.into()),
            Finding::Map if request.is_standard() => Rule::Map(self.rule_at(0).into(), self.rule_at(1).into()),
            Finding::Map => Rule::Map(Rule::Any.into(), Rule::Any.into()),
            Finding::Tuple(_) if request.is_from(&["time"]) => Rule::List(Rule::Integer(None).into()),
            _ if !request.is_standard() && !request.is_derived() => Rule::Any,
            Finding::Tuple(length) => {
                let is_short = |count: &usize| matches!(self.ask(Step::Elements(*count)), Finding::TooShort(found) if found == *count);
                let required = (0..length).take_while(is_short).count();
                Rule::Tuple((0..length).map(|index| self.rule_at(index)).collect(), required)
            }
            Finding::Struct { rust, name, fields } => self.enclose(rust, name, |this| this.struct_rule(name, fields)),
            Finding::Enum { name, variants, .. } if result::is_std_result(name, variants) => {
                let [ok, error] = [0, 1].map(|index| self.at(Step::Child(index), |this| this.rule_at(0)));
                Rule::Result(ok.into(), error.into())
            }
            Finding::Enum { rust, name, variants } if name != "Result" => {
                self.enclose(rust, "", |this| this.enum_rule(variants))
            }
            _ => Rule::Any,
        }
    }

    /// The visitors of an enum's struct variants have one Rust name, so `name` tells them apart.
    fn enclose(
        &mut self,
        rust: &'static str,
        name: &'static str,
        describe: impl FnOnce(&mut Explorer) -> Option<Rule>,
    ) -> Rule {
        if let Some(distance) = self.enclosing.iter().rev().position(|outer| *outer == (rust, name)) {
            return Rule::Enclosing(distance);
        }
        self.enclosing.push((rust, name));
        let rule = describe(self);
        self.enclosing.pop();
        rule.unwrap_or_default()
    }

    fn struct_rule(&mut self, name: &'static str, keys: &[&'static str]) -> Option<Rule> {
        if let Some(tag) = record::tag(name) {
            return self.record_rule(tag, keys);
        }
        if keys.contains(&marker::REST) || keys.first().is_some_and(|key| self.is_tag(key)) {
            return None;
        }
        let required = self.required_fields();
        let mut fields = Vec::new();
        for mut names in self.group_aliases(keys)? {
            names.sort_by_cached_key(|name| (!required.contains(name), self.is_alias(name)));
            let (own, aliases) = names.split_first()?;
            fields.push(FieldRule {
                name: Atom::new(own).ok()?,
                aliases: aliases.iter().map(|alias| Atom::new(alias).ok()).collect::<Option<_>>()?,
                rule: self.at(Step::Field(own), Explorer::rule),
                is_required: required.contains(own),
            });
        }
        let is_open = matches!(self.ask(Step::Key("$other")), Finding::Key(_));
        Some(Rule::Struct { module: StructModule::from_type_name(name).map(|module| module.atom()), fields, is_open })
    }

    /// An enum with `#[serde(tag, content)]` asks for a struct, but its tag decides which content it needs.
    fn is_tag(&mut self, key: &'static str) -> bool {
        let finding = self.at(Step::Field(key), |this| this.ask(Step::Request));
        matches!(finding, Finding::Request(request) if request.visitor.contains("AdjacentlyTagged"))
    }

    /// Returns the keys of each field.
    pub(super) fn group_aliases(&mut self, keys: &[&'static str]) -> Option<Vec<Vec<&'static str>>> {
        let mut groups: Vec<(u64, Vec<&'static str>)> = Vec::new();
        for key in keys {
            let Finding::Key(field) = self.ask(Step::Key(key)) else { return None };
            match groups.iter_mut().find(|(known, _)| *known == field) {
                Some((_, names)) => names.push(key),
                None => groups.push((field, vec![key])),
            }
        }
        Some(groups.into_iter().map(|(_, names)| names).collect())
    }

    fn enum_rule(&mut self, tags: &[&'static str]) -> Option<Rule> {
        let mut variants = Vec::new();
        for (index, tag) in tags.iter().enumerate() {
            let module = StructModule::from_variant_name(tag).map(|module| module.atom());
            let values = self.at(Step::Child(index), Explorer::variant_values);
            variants.push(VariantRule { name: Atom::new(tag).ok()?, module, values });
        }
        Some(Rule::Enum { variants, is_open: matches!(self.ask(Step::OtherField), Finding::Complete) })
    }

    fn variant_values(&mut self) -> Rule {
        match self.probe() {
            Finding::Complete => Rule::Tuple(Vec::new(), 0),
            Finding::Tuple(_) => self.rule(),
            Finding::Newtype => Rule::Tuple(vec![self.rule_at(0)], 1),
            Finding::Struct { .. } => Rule::Tuple(vec![self.rule()], 1),
            _ => Rule::Any,
        }
    }
}
