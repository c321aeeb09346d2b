//! Document layout with groups and breaks: the subset of Elixir's `Inspect.Algebra` that `inspect` needs.
//!
//! A group stays on the current line if it fits. Otherwise, each of its strict breaks starts a new line, and a flexible
//! break starts one if the text up to the next break does not fit. Widths are in bytes, as in Elixir. Layout is not
//! recursive, so groups can nest to any depth.

use std::fmt::{self, Write};

/// A layout instruction. The text is stored separately, in a single string.
#[derive(Debug, Clone, Copy)]
enum Piece {
    /// Text, given by its length in bytes.
    Text(usize),
    /// A possible line break: either the text `flat`, or a newline followed by `indent` spaces.
    Break { flat: &'static str, flexible: bool, indent: usize },
    /// The start of a group: the space it needs to stay on the line, its single-line width, and the index of its
    /// `Close`.
    Open { required_width: usize, width: usize, close: usize },
    /// The end of a group.
    Close,
}

/// The layout of a collection that does not fit on one line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// One element per line, with the brackets on separate lines.
    Strict,
    /// As many elements per line as fit, indented by the given number of spaces.
    Flexible(usize),
    /// Flexible if every element is plain text, otherwise strict.
    Auto,
}

/// A collection that is being written.
#[derive(Debug)]
pub(super) struct Collection {
    style: Style,
    open: usize,
    groups: usize,
}

#[derive(Debug, Default)]
pub(super) struct Document {
    text: String,
    pieces: Vec<Piece>,
    /// Whether lines can break. If not, no pieces are recorded.
    breaks: bool,
    indent: usize,
    /// The number of groups started so far.
    groups: usize,
}

impl Write for Document {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.text.push_str(text);
        if self.breaks {
            match self.pieces.last_mut() {
                Some(Piece::Text(length)) => *length += text.len(),
                _ => self.pieces.push(Piece::Text(text.len())),
            }
        }
        Ok(())
    }
}

impl Document {
    /// Creates an empty document. If `breaks` is false, the output is a single line.
    pub(super) fn new(breaks: bool) -> Document {
        Document { breaks, ..Document::default() }
    }

    /// Starts a collection. Everything written before the matching `end` forms one group.
    pub(super) fn begin(&mut self, bracket: &str, style: Style) -> Result<Collection, fmt::Error> {
        self.groups += 1;
        let collection = Collection { style, open: self.pieces.len(), groups: self.groups };
        if self.breaks {
            self.pieces.push(Piece::Open { required_width: 0, width: 0, close: 0 });
        }
        self.write_str(bracket)?;
        match style {
            Style::Flexible(indent) => self.indent += indent,
            Style::Strict | Style::Auto => {
                self.indent += 2;
                self.line_break("", false);
            }
        }
        Ok(collection)
    }

    /// Writes the separator between two elements.
    pub(super) fn separate(&mut self, collection: &Collection, separator: &str) -> fmt::Result {
        self.write_str(separator)?;
        self.line_break(" ", matches!(collection.style, Style::Flexible(_)));
        Ok(())
    }

    /// Ends a collection.
    pub(super) fn end(&mut self, collection: &Collection, bracket: &str) -> fmt::Result {
        match collection.style {
            Style::Flexible(indent) => self.indent -= indent,
            Style::Strict | Style::Auto => {
                self.indent -= 2;
                self.line_break("", false);
            }
        }
        if collection.style == Style::Auto && collection.groups == self.groups {
            // There are no nested groups, so every break since the opening bracket belongs to this collection.
            for piece in self.pieces.iter_mut().skip(collection.open) {
                match piece {
                    Piece::Break { flat: "", .. } => *piece = Piece::Text(0),
                    Piece::Break { flexible, indent, .. } => {
                        *flexible = true;
                        *indent = self.indent + 1;
                    }
                    _ => {}
                }
            }
        }
        self.write_str(bracket)?;
        if self.breaks {
            self.pieces.push(Piece::Close);
        }
        Ok(())
    }

    fn line_break(&mut self, flat: &'static str, flexible: bool) {
        if self.breaks {
            self.pieces.push(Piece::Break { flat, flexible, indent: self.indent });
        } else {
            self.text.push_str(flat);
        }
    }

    /// Writes the document, wrapped at `width`. A flexible break looks ahead to the next break, or with `within_group`
    /// no further than the end of its group.
    pub(super) fn write_to(mut self, out: &mut dyn Write, width: usize, within_group: bool) -> fmt::Result {
        if !self.breaks {
            return out.write_str(&self.text);
        }
        self.measure();
        let mut column = 0;
        let mut rest = self.text.as_str();
        // For each open group, whether it is split across lines.
        let mut broken: Vec<bool> = Vec::new();
        for (index, piece) in self.pieces.iter().enumerate() {
            match *piece {
                Piece::Text(length) => {
                    let (now, later) = rest.split_at(length);
                    out.write_str(now)?;
                    column += length;
                    rest = later;
                }
                Piece::Open { required_width, .. } => broken.push(column + required_width > width),
                Piece::Close => drop(broken.pop()),
                Piece::Break { flat, flexible, indent } => {
                    let stays = !broken.last().is_some_and(|broken| *broken)
                        || flexible && self.fits_until_break(index + 1, column + flat.len(), width, within_group);
                    if stays {
                        out.write_str(flat)?;
                        column += flat.len();
                    } else {
                        write!(out, "\n{:indent$}", "")?;
                        column = indent;
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns `true` if the pieces from `index` to the next break fit on the line, starting at `column`.
    fn fits_until_break(&self, mut index: usize, mut column: usize, width: usize, within_group: bool) -> bool {
        while column <= width {
            match self.pieces.get(index) {
                Some(Piece::Text(length)) => column += length,
                Some(Piece::Open { width, close, .. }) => {
                    column += width;
                    index = *close;
                }
                Some(Piece::Close) if !within_group => {}
                // The parent of a split group is split too, so this break can start a new line.
                Some(Piece::Close | Piece::Break { .. }) | None => return true,
            }
            index += 1;
        }
        false
    }

    /// Computes the width of each group. Text before a group's first break, including text after a nested group, is
    /// allowed to overflow the line, because splitting the group would not help.
    fn measure(&mut self) {
        struct Group {
            index: usize,
            start: usize,
            breaks: bool,
            furthest: usize,
        }
        let mut column = 0;
        let mut open_groups = Vec::<Group>::new();
        for index in 0..self.pieces.len() {
            match self.pieces[index] {
                Piece::Text(length) => column += length,
                Piece::Break { flat, .. } => {
                    column += flat.len();
                    if let Some(group) = open_groups.last_mut() {
                        group.breaks = true;
                    }
                }
                Piece::Open { .. } => {
                    open_groups.push(Group { index, start: column, breaks: false, furthest: column });
                    continue;
                }
                Piece::Close => {
                    let Some(group) = open_groups.pop() else { continue };
                    self.pieces[group.index] = Piece::Open {
                        required_width: group.furthest - group.start,
                        width: column - group.start,
                        close: index,
                    };
                    if let Some(outer) = open_groups.last_mut() {
                        outer.furthest = outer.furthest.max(group.furthest);
                    }
                }
            }
            if let Some(group) = open_groups.last_mut().filter(|group| group.breaks) {
                group.furthest = column;
            }
        }
    }
}
