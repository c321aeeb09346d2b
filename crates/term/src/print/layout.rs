//! The line breaking rules of `io_lib_pretty`, without its depth and character limits.
//!
//! A term that does not fit on the current line is split, and each compound child starts a new line. The contents of a
//! tagged tuple or a record are aligned after its name, unless that would indent them by more than half a line. A dry
//! run checks this first and chooses one indentation style for the whole term.

use std::fmt::{self, Write};

use super::tree::{Tree, TreeKind, write_field, write_pair};

/// Writes a tree wrapped at `width` characters, starting in the first column.
pub(super) fn write(tree: &Tree, out: &mut dyn Write, width: usize) -> fmt::Result {
    let width = isize::try_from(width).unwrap_or(isize::MAX);
    let column = 1;
    let mut layout =
        Layout { out: None, width, max_content_width: to_isize(tree.width), hanging_indent: None, fits: true };
    if layout.has_room(tree.width, column, 0, 0) {
        return tree.write(out);
    }
    let mut hanging_indent = Some(1);
    for attempt in [None, Some(4)] {
        layout.hanging_indent = attempt;
        layout.fits = true;
        layout.tree(tree, Position { column, indent: 0, closing: 0, used: 0 })?;
        if layout.fits {
            hanging_indent = attempt;
            break;
        }
    }
    layout.hanging_indent = hanging_indent;
    layout.out = Some(out);
    layout.tree(tree, Position { column, indent: 0, closing: 0, used: 0 })
}

fn to_isize(length: usize) -> isize {
    isize::try_from(length).unwrap_or(isize::MAX / 4)
}

/// The position at which a subtree starts.
#[derive(Debug, Clone, Copy)]
struct Position {
    /// The 1-based column.
    column: isize,
    /// The indentation of any new lines in the subtree.
    indent: usize,
    /// The number of closing brackets after the subtree.
    closing: isize,
    /// The width already used on this line, excluding indentation.
    used: isize,
}

impl Position {
    /// Moves the column and the indentation to the right.
    fn indented(self, by: usize) -> Position {
        Position { column: self.column + to_isize(by), indent: self.indent + by, ..self }
    }

    fn closing(self, closing: isize) -> Position {
        Position { closing, ..self }
    }

    fn used(self, used: isize) -> Position {
        Position { used, ..self }
    }
}

struct Layout<'o> {
    /// The output, or `None` during a dry run.
    out: Option<&'o mut dyn Write>,
    width: isize,
    /// The maximum line width, excluding indentation.
    max_content_width: isize,
    /// The indentation of the elements after a tag, or `None` to use the tag's width.
    hanging_indent: Option<usize>,
    /// Whether all indentation so far has been within the limit.
    fits: bool,
}

impl Layout<'_> {
    fn text(&mut self, text: &str) -> fmt::Result {
        self.out.as_mut().map_or(Ok(()), |out| out.write_str(text))
    }

    fn line(&mut self, indent: usize) -> fmt::Result {
        let Some(out) = self.out.as_mut() else { return Ok(()) };
        out.write_char('\n')?;
        // An indentation may be larger than the widths that `format!` takes.
        (0..indent).try_for_each(|_| out.write_char(' '))
    }

    fn flat(&mut self, tree: &Tree) -> fmt::Result {
        self.out.as_mut().map_or(Ok(()), |out| tree.write(&mut **out))
    }

    fn has_room(&self, length: usize, column: isize, closing: isize, used: isize) -> bool {
        let length = to_isize(length);
        length < self.width - column - closing && length + used + closing <= self.max_content_width
    }

    fn has_room_at(&self, length: usize, at: Position) -> bool {
        self.has_room(length, at.column, at.closing, at.used)
    }

    fn tree(&mut self, tree: &Tree, at: Position) -> fmt::Result {
        if self.has_room_at(tree.width, at) {
            return self.flat(tree);
        }
        let next = at.used(at.used + 1);
        match &tree.kind {
            TreeKind::Text(text) => self.text(text),
            TreeKind::Bytes(bytes) => self.bytes(bytes, at),
            TreeKind::List(elements, tail) => {
                self.text("[")?;
                self.elements(elements, tail.as_deref(), next.indented(1))?;
                self.text("]")
            }
            TreeKind::Tuple { tagged, elements } => {
                self.text("{")?;
                match elements.split_first() {
                    Some((tag, rest)) if *tagged => self.tagged(tag, rest, next)?,
                    _ => self.elements(elements, None, next.indented(1))?,
                }
                self.text("}")
            }
            TreeKind::Map(pairs) => {
                self.text("#{")?;
                self.entries(pairs, next.indented(2), false)?;
                self.text("}")
            }
            TreeKind::Record(name, fields) => {
                let length = name.chars().count();
                self.text(name)?;
                self.text("{")?;
                let at = self.after_name(length + 1, at.used(at.used + to_isize(length) + 1), true)?;
                self.entries(fields, at, true)?;
                self.text("}")
            }
        }
    }

    /// Writes the contents of a tagged tuple: the tag, then the other elements to its right or below it.
    fn tagged(&mut self, tag: &Tree, rest: &[Tree], at: Position) -> fmt::Result {
        let length = tag.width + 2;
        self.flat(tag)?;
        let used = at.used + to_isize(tag.width);
        match self.hanging_indent {
            Some(hanging_indent) if length > hanging_indent => {
                let indented = at.indented(hanging_indent);
                self.check(indented.column <= self.width / 2 || self.max_content_width + indented.column <= self.width);
                self.rest(rest, None, indented, at.column + to_isize(length), used)
            }
            _ => {
                let indented = at.indented(length);
                self.check(indented.column < self.width / 2 || self.max_content_width + indented.column < self.width);
                self.text(",")?;
                self.elements(rest, None, indented.used(used + 1))
            }
        }
    }

    fn check(&mut self, fits: bool) {
        self.fits &= fits;
    }

    /// Returns the position after a record or field name of the given length, starting a new line if necessary.
    fn after_name(&mut self, length: usize, at: Position, first: bool) -> Result<Position, fmt::Error> {
        let below = self.hanging_indent.filter(|hanging_indent| length > *hanging_indent);
        let indented = at.indented(below.unwrap_or(length));
        self.check(indented.column <= self.width / 2 || self.max_content_width + indented.column <= self.width);
        if below.is_none() {
            self.text(if first { "" } else { " = " })?;
            return Ok(indented);
        }
        self.text(if first { "" } else { " =" })?;
        self.line(indented.indent)?;
        Ok(indented.used(0))
    }

    /// Writes the elements of a list or an untagged tuple.
    fn elements(&mut self, elements: &[Tree], tail: Option<&Tree>, at: Position) -> fmt::Result {
        let Some((first, rest)) = elements.split_first() else { return Ok(()) };
        let taken = self.element(first, at.closing(closing_brackets(rest, at.closing)))?;
        self.rest(rest, tail, at, at.column + taken, at.used + taken)
    }

    /// Writes an element and returns the width it used. A compound element uses the full width, which forces a line
    /// break.
    fn element(&mut self, element: &Tree, at: Position) -> Result<isize, fmt::Error> {
        if element.is_text() && self.has_room_at(element.width, at) {
            self.flat(element)?;
            return Ok(to_isize(element.width));
        }
        self.tree(element, at)?;
        Ok(self.width)
    }

    /// Writes the remaining elements and the tail. The previous element ended just before `column`.
    fn rest(
        &mut self,
        elements: &[Tree],
        tail: Option<&Tree>,
        at: Position,
        mut column: isize,
        mut used: isize,
    ) -> fmt::Result {
        for (index, element) in elements.iter().enumerate() {
            let closing = closing_brackets(&elements[index + 1..], at.closing);
            self.text(",")?;
            if element.is_text() && self.fits_after_comma(element.width, column, closing, used) {
                self.flat(element)?;
                column = column + 1 + to_isize(element.width);
                used = used + 1 + to_isize(element.width);
            } else {
                self.line(at.indent)?;
                let taken = self.element(element, at.closing(closing).used(0))?;
                column = at.column + taken;
                used = taken;
            }
        }
        let Some(tail) = tail else { return Ok(()) };
        self.text("|")?;
        if tail.is_text() && self.has_room(tail.width + 1, column, at.closing + 1, used) {
            return self.flat(tail);
        }
        self.line(at.indent)?;
        // In the dry run, Erlang assumes that the tail stays on the same line.
        let column = if self.out.is_some() { at.column } else { column };
        self.tree(tail, Position { column, ..at.closing(at.closing + 1).used(0) })
    }

    /// Returns `true` if a comma and `length` more characters fit on the current line.
    fn fits_after_comma(&self, length: usize, column: isize, closing: isize, used: isize) -> bool {
        self.has_room(length + 1, column, closing.max(1), used)
    }

    /// Writes the entries of a map or the fields of a record.
    fn entries<P: Entry>(&mut self, entries: &[P], at: Position, counted: bool) -> fmt::Result {
        let Some((first, rest)) = entries.split_first() else { return Ok(()) };
        let taken = self.entry(first, at.closing(closing_brackets(rest, at.closing)))?;
        let mut column = at.column + taken;
        let mut used = if counted { at.used + taken } else { taken };
        for (index, entry) in rest.iter().enumerate() {
            let closing = closing_brackets(&rest[index + 1..], at.closing);
            self.text(",")?;
            if entry.is_plain() && self.fits_after_comma(entry.width(), column, closing, used) {
                self.flat_entry(entry)?;
                column = column + 1 + to_isize(entry.width());
                used = used + 1 + to_isize(entry.width());
            } else {
                self.line(at.indent)?;
                let taken = self.entry(entry, at.closing(closing).used(0))?;
                column = at.column + taken;
                used = taken;
            }
        }
        Ok(())
    }

    fn entry<P: Entry>(&mut self, entry: &P, at: Position) -> Result<isize, fmt::Error> {
        if self.has_room_at(entry.width(), at) {
            self.flat_entry(entry)?;
            return Ok(if entry.is_plain() { to_isize(entry.width()) } else { self.width });
        }
        entry.lay_out(self, at)?;
        Ok(self.width)
    }

    fn flat_entry<P: Entry>(&mut self, entry: &P) -> fmt::Result {
        self.out.as_mut().map_or(Ok(()), |out| entry.write(&mut **out))
    }

    fn bytes(&mut self, bytes: &[String], at: Position) -> fmt::Result {
        let at = at.indented(2);
        let line_width = ((self.width - at.column).min(self.max_content_width - 4 - at.used) - at.closing).max(8);
        let mut left = line_width;
        self.text("<<")?;
        for (index, byte) in bytes.iter().enumerate() {
            let comma = index + 1 < bytes.len();
            let length = to_isize(byte.len()) + isize::from(comma);
            if length > left {
                self.line(at.indent)?;
                left = line_width;
            }
            self.text(byte)?;
            if comma {
                self.text(",")?;
            }
            left -= length;
        }
        self.text(">>")
    }
}

/// Returns the number of brackets that close directly after an element, given the elements that follow it.
fn closing_brackets<T>(rest: &[T], closing: isize) -> isize {
    if rest.is_empty() { closing + 1 } else { 0 }
}

/// A map entry or a record field.
trait Entry {
    fn width(&self) -> usize;
    /// Returns `true` if the entry contains no compound terms.
    fn is_plain(&self) -> bool;
    fn write(&self, out: &mut dyn Write) -> fmt::Result;
    fn lay_out(&self, layout: &mut Layout<'_>, at: Position) -> fmt::Result;
}

impl Entry for (Tree, Tree) {
    fn width(&self) -> usize {
        self.0.width + 4 + self.1.width
    }

    fn is_plain(&self) -> bool {
        self.0.is_text() && self.1.is_text()
    }

    fn write(&self, out: &mut dyn Write) -> fmt::Result {
        write_pair(out, self)
    }

    fn lay_out(&self, layout: &mut Layout<'_>, at: Position) -> fmt::Result {
        layout.tree(&self.0, at)?;
        layout.text(" =>")?;
        let value = at.indented(layout.hanging_indent.unwrap_or(4));
        layout.line(value.indent)?;
        layout.tree(&self.1, value.used(0))
    }
}

impl Entry for (String, Tree) {
    fn width(&self) -> usize {
        self.0.chars().count() + 3 + self.1.width
    }

    fn is_plain(&self) -> bool {
        self.1.is_text()
    }

    fn write(&self, out: &mut dyn Write) -> fmt::Result {
        write_field(out, self)
    }

    fn lay_out(&self, layout: &mut Layout<'_>, at: Position) -> fmt::Result {
        layout.text(&self.0)?;
        let length = self.0.chars().count() + 3;
        let value = layout.after_name(length, at.used(at.used + to_isize(length)), false)?;
        layout.tree(&self.1, value)
    }
}
