//! Compiles `<<..>>` expressions and patterns, and `<>` patterns.

use super::{Compiler, Result};
use crate::ast::{Callee, Expr, Kind as ExprKind, Part};
use crate::bits::{Field, Kind, Layout, Length, Segment};
use crate::code::Op;
use crate::exception::Exception;
use crate::pattern::Pattern;
use crate::token::Span;
use crate::value::Value;

/// The specifiers after `::` in a segment.
struct Specifiers<'e> {
    kind: Option<Kind>,
    size: Option<&'e Expr>,
    unit: Option<usize>,
    little: bool,
    signed: bool,
}

const SPECIFIERS: &str = "integer, float, binary (bytes), bitstring (bits), utf8, utf16, utf32, signed, unsigned, big, little, \
                     native, size(n), unit(n)";

impl Compiler<'_> {
    fn segment_specifiers<'e>(&self, expression: Option<&'e Expr>) -> Result<Specifiers<'e>> {
        let mut specifiers = Specifiers { kind: None, size: None, unit: None, little: false, signed: false };
        let mut pending: Vec<&Expr> = expression.into_iter().collect();
        while let Some(next) = pending.pop() {
            let unknown = |name: &str| {
                let message = format!("unknown bitstring specifier: {name}");
                Exception::compile(next.span, message, format!("valid specifiers: {SPECIFIERS}"))
            };
            match &next.kind {
                ExprKind::Binary("-", one, two) => pending.extend([two.as_ref(), one.as_ref()]),
                ExprKind::Integer(_) => specifiers.size = Some(next),
                ExprKind::Binary("*", size, unit) => {
                    specifiers.size = Some(size);
                    specifiers.unit = Some(unit_of(unit)?);
                }
                ExprKind::Call(Callee::Local(name), arguments) => match (name.as_str(), arguments.as_slice()) {
                    ("size", [size]) => specifiers.size = Some(size),
                    ("unit", [unit]) => specifiers.unit = Some(unit_of(unit)?),
                    _ => return Err(unknown(name)),
                },
                ExprKind::Variable(name) => match name.as_str() {
                    "integer" => specifiers.kind = Some(Kind::Integer),
                    "float" => specifiers.kind = Some(Kind::Float),
                    "binary" | "bytes" => specifiers.kind = Some(Kind::Binary),
                    "bitstring" | "bits" => specifiers.kind = Some(Kind::Bits),
                    "utf8" => specifiers.kind = Some(Kind::Utf8),
                    "utf16" => specifiers.kind = Some(Kind::Utf16),
                    "utf32" => specifiers.kind = Some(Kind::Utf32),
                    "signed" => specifiers.signed = true,
                    "unsigned" | "big" => {}
                    "little" => specifiers.little = true,
                    "native" => specifiers.little = cfg!(target_endian = "little"),
                    other => return Err(unknown(other)),
                },
                _ => return Err(unknown(&next.to_string())),
            }
        }
        Ok(specifiers)
    }

    fn layout(specifiers: &Specifiers<'_>, default_kind: Kind) -> Layout {
        let kind = specifiers.kind.unwrap_or(default_kind);
        let unit = specifiers.unit.unwrap_or(if kind == Kind::Binary { 8 } else { 1 });
        Layout { kind, unit, little: specifiers.little, signed: specifiers.signed }
    }

    pub(super) fn bits(&mut self, segments: &[Expr], span: Span) -> Result<()> {
        let (mut compiled, mut sizes) = (Vec::new(), Vec::new());
        let mut values = Vec::new();
        for segment in segments {
            let (value, specifiers) = match &segment.kind {
                ExprKind::Binary("::", value, specifiers) => (value.as_ref(), Some(specifiers.as_ref())),
                _ => (segment, None),
            };
            if matches!(value.kind, ExprKind::Atom(_) | ExprKind::List(_) | ExprKind::Tuple(_)) {
                return Err(Exception::compile(segment.span, format!("invalid literal {value} in <<>>"), ""));
            }
            let specifiers = self.segment_specifiers(specifiers)?;
            let literal = matches!(value.kind, ExprKind::Text(_) | ExprKind::Bits(_))
                || matches!(value.kind, ExprKind::Binary("<>", ..));
            if let (ExprKind::Text(parts), Some(Kind::Utf8 | Kind::Utf16 | Kind::Utf32)) =
                (&value.kind, specifiers.kind)
            {
                // Each character of a string literal becomes a segment.
                let text = match parts.as_slice() {
                    [] => Some(""),
                    [Part::Text(bytes)] => std::str::from_utf8(bytes).ok(),
                    _ => None,
                };
                let text = text.ok_or_else(|| Exception::compile(segment.span, "expected a string literal", ""))?;
                for character in text.chars() {
                    values.push(Value::integer(i64::from(u32::from(character))).into());
                    compiled.push(Segment { layout: Self::layout(&specifiers, Kind::Utf8), length: Length::Default });
                }
                continue;
            }
            if literal && specifiers.kind.is_none() && specifiers.size.is_some() {
                let help = "give it a type: \"abc\"::binary-size(2)";
                return Err(Exception::compile(
                    segment.span,
                    "a string literal in <<>> cannot have a size without a type",
                    help,
                ));
            }
            let default_kind = match value.kind {
                ExprKind::Text(_) | ExprKind::Binary("<>", ..) => Kind::Binary,
                ExprKind::Bits(_) => Kind::Bits,
                ExprKind::Float(_) => Kind::Float,
                _ => Kind::Integer,
            };
            let length = match specifiers.size {
                None => Length::Default,
                Some(Expr { kind: ExprKind::Integer(size), .. }) => {
                    Length::Fixed(usize::try_from(size).unwrap_or(usize::MAX))
                }
                Some(size) => {
                    sizes.push(size);
                    Length::Dynamic(sizes.len() - 1)
                }
            };
            values.push(SegmentValue::Code(value));
            compiled.push(Segment { layout: Self::layout(&specifiers, default_kind), length });
        }
        let _ = span;
        for value in values {
            match value {
                SegmentValue::Code(code) => self.expression(code)?,
                SegmentValue::Constant(value) => self.push(value),
            }
        }
        for size in sizes {
            self.expression(size)?;
        }
        self.emit(Op::Bits(compiled.into()));
        Ok(())
    }

    pub(super) fn bits_pattern(&mut self, segments: &[Expr], bound: &mut Vec<(String, usize)>) -> Result<Vec<Field>> {
        let mut fields = Vec::new();
        for segment in segments {
            let (value, specifiers) = match &segment.kind {
                ExprKind::Binary("::", value, specifiers) => (value.as_ref(), Some(specifiers.as_ref())),
                _ => (segment, None),
            };
            let specifiers = self.segment_specifiers(specifiers)?;
            if let ExprKind::Text(_) = value.kind
                && matches!(specifiers.kind, None | Some(Kind::Utf8 | Kind::Binary))
            {
                fields.push(self.literal_field(value)?);
                continue;
            }
            let default_kind = if matches!(value.kind, ExprKind::Float(_)) { Kind::Float } else { Kind::Integer };
            let length = match specifiers.size {
                None => Length::Default,
                Some(Expr { kind: ExprKind::Integer(size), .. }) => {
                    Length::Fixed(usize::try_from(size).unwrap_or(usize::MAX))
                }
                Some(Expr { kind: ExprKind::Variable(name), span, .. }) => {
                    let slot = bound.iter().find(|(candidate, _)| candidate == name).map(|(_, slot)| *slot);
                    let slot = slot.or_else(|| self.resolve(name));
                    let message = format!("undefined variable \"{name}\"");
                    Length::Dynamic(slot.ok_or_else(|| Exception::compile(*span, message, "bind it first"))?)
                }
                Some(size) => {
                    let help = "bind the size to a variable first";
                    return Err(Exception::compile(
                        size.span,
                        "the size in a pattern must be a number or a variable",
                        help,
                    ));
                }
            };
            let pattern = self.subpattern(value, bound)?;
            fields.push(Field { layout: Self::layout(&specifiers, default_kind), length, pattern });
        }
        let is_unsized = |field: &Field| {
            matches!(field.layout.kind, Kind::Binary | Kind::Bits) && matches!(field.length, Length::Default)
        };
        if let Some((_, init)) = fields.split_last()
            && init.iter().any(is_unsized)
        {
            let message = "a binary field without size is only allowed at the end of a binary pattern";
            let span = segments.first().map_or(Span::default(), |first| first.span);
            return Err(Exception::compile(span, message, "give it a size: x::binary-size(2)"));
        }
        Ok(fields)
    }

    /// Compiles a segment that matches a string literal.
    fn literal_field(&mut self, text: &Expr) -> Result<Field> {
        let value = self.constant(text)?;
        let length = value.as_bytes().map_or(0, <[u8]>::len);
        let layout = Layout { kind: Kind::Binary, unit: 8, little: false, signed: false };
        Ok(Field { layout, length: Length::Fixed(length), pattern: Pattern::Literal(value) })
    }

    /// Compiles the pattern `"text" <> rest`.
    pub(super) fn prefix_pattern(&mut self, expression: &Expr, bound: &mut Vec<(String, usize)>) -> Result<Vec<Field>> {
        let (mut fields, mut rest) = (Vec::new(), expression);
        while let ExprKind::Binary("<>", left, right) = &rest.kind {
            if !matches!(left.kind, ExprKind::Text(_)) {
                let message = "the left argument of <> operator inside a match should always be a literal binary because its \
                               size can't be verified";
                return Err(Exception::error("ArgumentError", format!("{message}. Got: {left}")));
            }
            fields.push(self.literal_field(left)?);
            rest = right;
        }
        if matches!(rest.kind, ExprKind::Text(_)) {
            fields.push(self.literal_field(rest)?);
            return Ok(fields);
        }
        let pattern = self.subpattern(rest, bound)?;
        let layout = Layout { kind: Kind::Binary, unit: 8, little: false, signed: false };
        fields.push(Field { layout, length: Length::Default, pattern });
        Ok(fields)
    }
}

enum SegmentValue<'e> {
    Code(&'e Expr),
    Constant(Value),
}

impl From<Value> for SegmentValue<'_> {
    fn from(value: Value) -> Self {
        SegmentValue::Constant(value)
    }
}

fn unit_of(expression: &Expr) -> Result<usize> {
    match &expression.kind {
        ExprKind::Integer(unit) => usize::try_from(unit).ok().filter(|unit| (1..=256).contains(unit)),
        _ => None,
    }
    .ok_or_else(|| Exception::compile(expression.span, "unit in bitstring expects an integer from 1 to 256", ""))
}
