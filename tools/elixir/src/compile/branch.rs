//! Compiles `if`, `case`, `cond` and `with`. Variables bound in a branch do not leak out of it.

use super::{Compiler, Result};
use crate::ast::{Clause, Expr, Kind};
use crate::code::{Failure, Op};
use crate::exception::Exception;
use crate::token::Span;
use crate::value::Value;

impl Compiler<'_> {
    /// Returns the named sections of a `do` block or keyword list. Requires `do` and rejects names not in `allowed`.
    pub(super) fn sections<'e>(
        &self,
        block: &'e Expr,
        allowed: &[&str],
        span: Span,
    ) -> Result<Vec<(&'e str, &'e Expr)>> {
        let sections = block.keywords().unwrap_or_default();
        let sections: Vec<(&str, &Expr)> = sections.into_iter().map(|(key, value)| (key.as_str(), value)).collect();
        if !sections.iter().any(|(name, _)| *name == "do") {
            return Err(Exception::compile(span, "the `do` block is missing", "add `do .. end` or `, do: ..`"));
        }
        if let Some((name, section)) = sections.iter().find(|(name, _)| !allowed.contains(name)) {
            let message = format!("`{name}` is not allowed here");
            return Err(Exception::compile(section.span, message, format!("expected one of: {}", allowed.join(", "))));
        }
        Ok(sections)
    }

    fn section<'e>(sections: &[(&str, &'e Expr)], name: &str) -> Option<&'e Expr> {
        sections.iter().rev().find(|(key, _)| *key == name).map(|(_, section)| *section)
    }

    /// Compiles a section in a new scope. A missing section evaluates to `nil`.
    fn branch(&mut self, section: Option<&Expr>) -> Result<()> {
        match section {
            Some(section) => self.scoped(|compiler| compiler.expression(section)),
            None => {
                self.push(Value::NIL);
                Ok(())
            }
        }
    }

    pub(super) fn conditional(&mut self, condition: &Expr, sections: &Expr, positive: bool, span: Span) -> Result<()> {
        let sections = self.sections(sections, &["do", "else"], span)?;
        let (mut first, mut second) = (Self::section(&sections, "do"), Self::section(&sections, "else"));
        if !positive {
            std::mem::swap(&mut first, &mut second);
        }
        self.expression(condition)?;
        let otherwise = self.emit_jump(Op::JumpIfFalsy(0));
        self.branch(first)?;
        let end = self.emit_jump(Op::Jump(0));
        self.patch_jump(otherwise);
        self.branch(second)?;
        self.patch_jump(end);
        Ok(())
    }

    pub(super) fn clauses<'e>(&self, section: Option<&'e Expr>, span: Span) -> Result<&'e [Clause]> {
        match section.map(|section| &section.kind) {
            Some(Kind::Clauses(clauses)) => Ok(clauses),
            _ => Err(Exception::compile(span, "expected -> clauses", "write pattern -> value")),
        }
    }

    pub(super) fn case(&mut self, subject: &Expr, sections: &Expr, span: Span) -> Result<()> {
        self.forbid_in_guard(span)?;
        let sections = self.sections(sections, &["do"], span)?;
        let clauses = self.clauses(Self::section(&sections, "do"), span)?;
        self.expression(subject)?;
        self.match_clauses(clauses, Failure::Case, span)
    }

    /// Matches the top value against single-pattern clauses and replaces it with the result of the first match.
    pub(super) fn match_clauses(&mut self, clauses: &[Clause], failure: Failure, span: Span) -> Result<()> {
        let mut ends = Vec::new();
        for clause in clauses {
            let [pattern] = clause.arguments.as_slice() else {
                return Err(Exception::compile(
                    span,
                    "expected one argument before ->",
                    "use a tuple to match several values: {a, b} ->",
                ));
            };
            let end = self.scoped(|compiler| {
                compiler.emit(Op::Duplicate);
                let pattern = compiler.pattern(pattern)?;
                let mut misses = vec![compiler.emit_jump(Op::TryMatch(Box::new(pattern), 0))];
                misses.extend(compiler.guard(clause.guard.as_ref())?);
                compiler.emit(Op::Pop);
                compiler.expression(&clause.body)?;
                let end = compiler.emit_jump(Op::Jump(0));
                misses.into_iter().for_each(|miss| compiler.patch_jump(miss));
                Ok(end)
            })?;
            ends.push(end);
        }
        self.emit(Op::Fail(failure));
        ends.into_iter().for_each(|end| self.patch_jump(end));
        Ok(())
    }

    /// Compiles a guard and returns the jumps that are taken when it fails.
    pub(super) fn guard(&mut self, guard: Option<&Expr>) -> Result<Vec<usize>> {
        let Some(guard) = guard else {
            return Ok(Vec::new());
        };
        // `when a when b` passes if either guard does.
        if let Kind::Binary("when", first, second) = &guard.kind {
            let misses = self.guard(Some(first))?;
            let passed = self.emit_jump(Op::Jump(0));
            misses.into_iter().for_each(|miss| self.patch_jump(miss));
            let misses = self.guard(Some(second))?;
            self.patch_jump(passed);
            return Ok(misses);
        }
        let begin = self.emit_jump(Op::GuardBegin(0));
        let outer = std::mem::replace(&mut self.guard, true);
        let result = self.expression(guard);
        self.guard = outer;
        result?;
        let check = self.emit_jump(Op::GuardCheck(0));
        Ok(vec![begin, check])
    }

    pub(super) fn cond(&mut self, sections: &Expr, span: Span) -> Result<()> {
        self.forbid_in_guard(span)?;
        let sections = self.sections(sections, &["do"], span)?;
        let clauses = self.clauses(Self::section(&sections, "do"), span)?;
        let mut ends = Vec::new();
        for clause in clauses {
            let [condition] = clause.arguments.as_slice() else {
                return Err(Exception::compile(span, "expected one condition before ->", ""));
            };
            let end = self.scoped(|compiler| {
                compiler.expression(condition)?;
                let miss = compiler.emit_jump(Op::JumpIfFalsy(0));
                compiler.expression(&clause.body)?;
                let end = compiler.emit_jump(Op::Jump(0));
                compiler.patch_jump(miss);
                Ok(end)
            })?;
            ends.push(end);
        }
        self.emit(Op::Fail(Failure::Cond));
        ends.into_iter().for_each(|end| self.patch_jump(end));
        Ok(())
    }

    pub(super) fn with(&mut self, steps: &[Expr], sections: &Expr, span: Span) -> Result<()> {
        self.forbid_in_guard(span)?;
        let sections = self.sections(sections, &["do", "else"], span)?;
        let mut misses = Vec::new();
        let end = self.scoped(|compiler| {
            for step in steps {
                let Kind::Binary("<-", pattern, value) = &step.kind else {
                    compiler.expression(step)?;
                    compiler.emit(Op::Pop);
                    continue;
                };
                compiler.expression(value)?;
                let (pattern, guard) = match &pattern.kind {
                    Kind::Binary("when", pattern, guard) => (pattern.as_ref(), Some(guard.as_ref())),
                    _ => (pattern.as_ref(), None),
                };
                compiler.emit(Op::Duplicate);
                let pattern = compiler.pattern(pattern)?;
                misses.push(compiler.emit_jump(Op::TryMatch(Box::new(pattern), 0)));
                misses.extend(compiler.guard(guard)?);
                compiler.emit(Op::Pop);
            }
            compiler.branch(Self::section(&sections, "do"))?;
            Ok(compiler.emit_jump(Op::Jump(0)))
        })?;
        misses.into_iter().for_each(|miss| self.patch_jump(miss));
        if let Some(otherwise) = Self::section(&sections, "else") {
            let clauses = self.clauses(Some(otherwise), span)?;
            self.match_clauses(clauses, Failure::With, span)?;
        }
        self.patch_jump(end);
        Ok(())
    }

    /// Compiles `match?(pattern, value)`.
    pub(super) fn match_question(&mut self, pattern: &Expr, value: &Expr) -> Result<()> {
        self.expression(value)?;
        self.scoped(|compiler| {
            let (pattern, guard) = match &pattern.kind {
                Kind::Binary("when", pattern, guard) => (pattern.as_ref(), Some(guard.as_ref())),
                _ => (pattern, None),
            };
            let pattern = compiler.pattern(pattern)?;
            let mut misses = vec![compiler.emit_jump(Op::TryMatch(Box::new(pattern), 0))];
            misses.extend(compiler.guard(guard)?);
            compiler.push(Value::TRUE);
            let end = compiler.emit_jump(Op::Jump(0));
            misses.into_iter().for_each(|miss| compiler.patch_jump(miss));
            compiler.push(Value::FALSE);
            compiler.patch_jump(end);
            Ok(())
        })
    }
}
