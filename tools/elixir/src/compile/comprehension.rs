//! Compiles `for`. Each generator becomes a function that is passed to `Enum.flat_map/2`.

use super::{Compiler, Result};
use crate::ast::{Expr, Kind};
use crate::code::Op;
use crate::exception::Exception;
use crate::pattern::Pattern;
use crate::token::Span;
use crate::value::Value;

impl Compiler<'_> {
    pub(super) fn comprehension(&mut self, steps: &[Expr], sections: &Expr, span: Span) -> Result<()> {
        self.forbid_in_guard(span)?;
        // In `for x <- y, into: z do .. end`, the options come before the block.
        let (mut steps, mut options) = (steps, sections.keywords().unwrap_or_default());
        if let Some((last, rest)) = steps.split_last()
            && let Some(more) = last.keywords()
        {
            options.extend(more);
            steps = rest;
        }
        let option = |name: &str| options.iter().find(|(key, _)| key.as_str() == name).map(|(_, value)| *value);
        if let Some((name, value)) = options.iter().find(|(key, _)| !["do", "into", "uniq"].contains(&key.as_str())) {
            let help = "only `into:` and `uniq:` are supported; use Enum.reduce/3 instead";
            return Err(Exception::compile(
                value.span,
                format!("the `{name}:` option of `for` is not supported"),
                help,
            ));
        }
        let Some(body) = option("do") else {
            return Err(Exception::compile(span, "the `do` block is missing", "add `, do: ..`"));
        };
        if !matches!(steps.first().map(|step| &step.kind), Some(Kind::Binary("<-", ..) | Kind::Bits(_))) {
            let help = "write for x <- list, do: ..";
            return Err(Exception::compile(span, "`for` must start with a generator", help));
        }
        self.generator(steps, body, span)?;
        if let Some(uniq) = option("uniq") {
            self.expression(uniq)?;
            let skip = self.emit_jump(Op::JumpIfFalsy(0));
            self.native("Elixir.Enum", "uniq", 1, span)?;
            self.patch_jump(skip);
        }
        if let Some(into) = option("into") {
            self.expression(into)?;
            self.native("Elixir.Enum", "into", 2, span)?;
        }
        Ok(())
    }

    /// Compiles the first generator and all following steps into code that produces a list.
    fn generator(&mut self, steps: &[Expr], body: &Expr, span: Span) -> Result<()> {
        let Some((Expr { kind: Kind::Binary("<-", pattern, source), .. }, rest)) = steps.split_first() else {
            let help = "iterate over String.to_charlist(text), or match the binary with a pattern";
            return Err(Exception::compile(span, "bitstring generators are not supported", help));
        };
        let (pattern, guard) = match &pattern.kind {
            Kind::Binary("when", pattern, guard) => (pattern.as_ref(), Some(guard.as_ref())),
            _ => (pattern.as_ref(), None),
        };
        self.scoped(|compiler| compiler.expression(source))?;
        self.in_function(1, |compiler| {
            compiler.emit(Op::Load(0));
            let pattern = compiler.pattern(pattern)?;
            let irrefutable = matches!(pattern, Pattern::Any | Pattern::Bind(_));
            let mut misses = vec![compiler.emit_jump(Op::TryMatch(Box::new(pattern), 0))];
            if irrefutable {
                misses.clear();
            }
            misses.extend(compiler.guard(guard)?);
            let mut next = 0;
            while let Some(step) = rest.get(next) {
                if matches!(step.kind, Kind::Binary("<-", ..)) {
                    break;
                }
                compiler.expression(step)?;
                misses.push(compiler.emit_jump(Op::JumpIfFalsy(0)));
                next += 1;
            }
            if next < rest.len() {
                compiler.generator(&rest[next..], body, span)?;
            } else {
                compiler.expression(body)?;
                compiler.emit(Op::List(1, false));
            }
            compiler.emit(Op::Return);
            misses.into_iter().for_each(|miss| compiler.patch_jump(miss));
            compiler.push(Value::empty_list());
            compiler.emit(Op::Return);
            Ok(())
        })?;
        self.native("Elixir.Enum", "flat_map", 2, span)
    }
}
