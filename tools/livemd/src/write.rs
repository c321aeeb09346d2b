//! Serializes a notebook to `.livemd` text.
//!
//! Unedited parts are copied from the original file. A nearby edit can change how they parse, so the result is parsed
//! again as a check. If it does not match the notebook, the whole file is reformatted in Livebook's style.

use std::borrow::Cow;

use super::cell::{Cell, Kind};
use super::markdown::{self, BREAK, OUTPUT};
use super::metadata::Metadata;
use super::notebook::{Notebook, Section};
use super::span::Span;

pub(super) fn write(notebook: &Notebook) -> String {
    let origin = &notebook.origin;
    if !edited(notebook) {
        return origin.text.to_string();
    }
    if origin.parts > 0 && !origin.whole {
        let text = Writer::new(notebook, true).finish();
        if as_written(&Notebook::read(&text)) == as_written(notebook) {
            return text;
        }
    }
    Writer::new(notebook, false).finish()
}

/// Returns `true` if the notebook cannot be written by returning its original text.
pub(super) fn edited(notebook: &Notebook) -> bool {
    let mut number = 0;
    let mut follows = |span: &Span| {
        let follows = span.intact().is_some_and(|place| place.number == number);
        number += 1;
        follows
    };
    let mut intact = follows(&notebook.head);
    for cell in &notebook.setup {
        intact &= follows(&cell.span) && !outputs_change(notebook, cell);
    }
    for (index, section) in notebook.sections.iter().enumerate() {
        intact &= (implicit(section, index) && notebook.setup.is_empty()) || follows(&section.span);
        for cell in &section.cells {
            intact &= follows(&cell.span) && !outputs_change(notebook, cell);
        }
    }
    !intact || number != notebook.origin.parts
}

/// Returns `true` if the section can be written without a heading.
fn implicit(section: &Section, index: usize) -> bool {
    section.implicit && index == 0 && !section.span.edited
}

/// Returns `true` if the cell's saved outputs need updating.
fn outputs_change(notebook: &Notebook, cell: &Cell) -> bool {
    let had_outputs = cell.span.place.as_ref().is_some_and(|place| cell.outputs_end > place.text.end);
    cell.outputs_edited && (had_outputs || (notebook.persists_outputs() && !cell.outputs.is_empty()))
}

/// Returns the notebook as it would be after saving and reloading, with unsaved content removed and unclosed blocks
/// closed.
pub(super) fn as_written(notebook: &Notebook) -> Notebook {
    let mut notebook = notebook.clone();
    if !notebook.persists_outputs() {
        let sections = notebook.sections.iter_mut().flat_map(|section| &mut section.cells);
        sections.filter(|cell| cell.outputs_edited).for_each(|cell| cell.outputs.clear());
    }
    notebook.setup.iter_mut().filter(|cell| cell.outputs_edited).for_each(|cell| cell.outputs.clear());
    if bare(&notebook.setup) {
        notebook.setup.clear();
    }
    for cell in notebook.sections.iter_mut().flat_map(|section| &mut section.cells) {
        if cell.kind == Kind::Markdown {
            cell.source = markdown::storable(&cell.source);
        }
    }
    notebook
}

/// The kind of the previously written part.
#[derive(Clone, Copy, PartialEq)]
enum After {
    Start,
    Heading,
    Markdown,
    Code,
}

struct Writer<'n> {
    notebook: &'n Notebook,
    out: String,
    /// Whether to copy unedited parts from the original file.
    keep: bool,
    /// The original index of the previous part, if it came from the file.
    last: Option<usize>,
    /// Whether the previous part was formatted instead of copied.
    fresh: bool,
    after: After,
    /// The original index of the notebook's final part.
    end: Option<usize>,
}

impl<'n> Writer<'n> {
    fn new(notebook: &'n Notebook, keep: bool) -> Writer<'n> {
        let cells = notebook.sections.last().map_or(&notebook.setup, |section| &section.cells);
        let section = notebook.sections.last().filter(|section| !section.implicit);
        let end = cells.last().map(|cell| &cell.span).or(section.map(|section| &section.span));
        let end = end.unwrap_or(&notebook.head).number();
        Writer { notebook, out: String::new(), keep, last: None, fresh: false, after: After::Start, end }
    }

    fn finish(mut self) -> String {
        let notebook = self.notebook;
        let origin = &notebook.origin;
        self.parts();
        // A leading U+FEFF would be read as a byte order mark, so add a real one before it.
        if origin.preamble == 0 && self.out.starts_with('\u{feff}') {
            self.out.insert(0, '\u{feff}');
        }
        if self.keep && self.last.is_some_and(|last| last + 1 == origin.parts) {
            // Keep the text after the last part. Drop the stamp, which certifies that the file is unchanged.
            self.out.push_str(&origin.text[origin.tail..origin.stamp.unwrap_or(origin.text.len())]);
            if origin.stamp.is_none() {
                return self.out;
            }
        }
        self.end_line();
        self.out.push_str(self.newline());
        self.out
    }

    fn parts(&mut self) {
        let notebook = self.notebook;
        self.head();
        for cell in &notebook.setup {
            if !bare(&notebook.setup) || self.kept(&cell.span).is_some() {
                self.cell(cell, false);
            }
        }
        for (index, section) in notebook.sections.iter().enumerate() {
            if !(self.keep && implicit(section, index)) {
                self.section(section);
            }
            for cell in &section.cells {
                self.cell(cell, true);
            }
        }
    }

    fn newline(&self) -> &'static str {
        if self.notebook.origin.crlf { "\r\n" } else { "\n" }
    }

    fn push(&mut self, text: &str) {
        if self.notebook.origin.crlf {
            self.out.push_str(&text.replace('\n', "\r\n"));
        } else {
            self.out.push_str(text);
        }
    }

    /// Trims trailing whitespace, except for the space that makes `## ` an empty heading.
    fn end_line(&mut self) {
        let length = self.out.trim_end_matches([' ', '\t', '\r', '\n']).len();
        let text = &self.out[..length];
        let line = text.strip_prefix('\u{feff}').unwrap_or(text).rsplit('\n').next().unwrap_or_default();
        let is_nameless = !line.is_empty() && line.bytes().all(|byte| byte == b'#');
        let space = is_nameless && self.out[length..].starts_with([' ', '\t']);
        self.out.truncate(length + usize::from(space));
    }

    /// Writes a blank line, except at the start of the file.
    fn part(&mut self) {
        if !self.out.is_empty() {
            self.end_line();
            self.push("\n\n");
        }
    }

    /// Writes the gap before a part: the original text if the part has not moved, otherwise a blank line. Returns
    /// `true` if the gap contains a break marker.
    fn gap(&mut self, span: &Span) -> bool {
        let place = span.place.as_ref().filter(|_| self.keep);
        let follows = place.filter(|place| self.last.is_some_and(|last| last + 1 == place.number));
        let gap = follows.map_or("", |place| &self.notebook.origin.text[place.gap..place.text.start]);
        self.last = place.map(|place| place.number);
        let new = self.kept(span).is_none();
        let fresh = self.fresh || new;
        self.fresh = new;
        // Newly formatted parts need a blank line on both sides.
        if follows.is_none() || (fresh && gap.trim().is_empty() && gap.matches('\n').count() < 2) {
            self.part();
            return false;
        }
        self.out.push_str(gap);
        follows.is_some_and(|place| place.parted)
    }

    /// Returns the original text of a part, if it can be reused.
    fn kept(&self, span: &Span) -> Option<&'n str> {
        let place = span.intact().filter(|place| self.keep && (!place.open || self.end == Some(place.number)))?;
        Some(&self.notebook.origin.text[place.text.clone()])
    }

    fn head(&mut self) {
        let notebook = self.notebook;
        if let Some(text) = self.kept(&notebook.head) {
            self.out.push_str(text);
            self.last = Some(0);
        } else {
            self.last = notebook.head.number().filter(|_| self.keep);
            self.fresh = true;
            self.out.push_str(&notebook.origin.text[..notebook.origin.preamble]);
            let gap = if notebook.origin.preamble > '\u{feff}'.len_utf8() { "\n" } else { "" };
            self.push(gap);
            for lines in &notebook.comments {
                match &lines[..] {
                    [line] if line.trim() == line => self.push(&format!("<!-- {line} -->\n\n")),
                    lines => self.push(&format!("<!--\n{}\n-->\n\n", lines.join("\n"))),
                }
            }
            self.data(&notebook.metadata);
            self.heading(1, &notebook.name);
        }
        self.after = After::Heading;
    }

    fn data(&mut self, metadata: &Metadata) {
        if !metadata.is_empty() {
            self.push(&metadata.comment());
            self.push("\n\n");
        }
    }

    /// Returns `true` if the previous block absorbs the blank line after it, as indented code does. An underlined
    /// heading would not be recognised there.
    fn swallows(&self) -> bool {
        let text = self.out.trim_end_matches([' ', '\t', '\r', '\n']);
        let last = text.rsplit(['\r', '\n']).next().unwrap_or_default();
        self.after == After::Markdown && last.starts_with([' ', '\t'])
    }

    fn heading(&mut self, level: usize, name: &str) {
        let line = markdown::heading_line(level, name);
        self.push(&line.unwrap_or_else(|| format!("{} {name}", "#".repeat(level))));
    }

    fn section(&mut self, section: &Section) {
        self.gap(&section.span);
        if let Some(text) = self.kept(&section.span) {
            self.out.push_str(text);
        } else {
            let mut metadata = section.metadata.clone();
            if let Some(parent) = self.notebook.parent_index(section) {
                metadata.set("branch_parent_index", parent.into());
            }
            self.data(&metadata);
            if metadata.is_empty() && self.swallows() && markdown::is_underlined(&section.name) {
                self.push(&metadata.comment());
                self.push("\n\n");
            }
            self.heading(2, &section.name);
        }
        self.after = After::Heading;
    }

    fn cell(&mut self, cell: &Cell, with_outputs: bool) {
        let parted = self.gap(&cell.span);
        let after = self.after;
        self.after = if cell.kind == Kind::Markdown { After::Markdown } else { After::Code };
        if cell.kind == Kind::Markdown {
            let kept = self.kept(&cell.span);
            // Even unedited text needs normalising if it has an unclosed block and is no longer last.
            let source = match kept {
                Some(_) => Cow::Borrowed(&*cell.source),
                None => Cow::Owned(markdown::storable(&cell.source)),
            };
            let is_ambiguous = source.is_empty() || (after == After::Code && markdown::begins_as_output(&source));
            let would_merge = after == After::Markdown && cell.metadata.is_empty();
            if kept.is_none() && !parted {
                self.data(&cell.metadata);
            }
            if (is_ambiguous || would_merge) && !parted {
                self.push(BREAK);
                self.push("\n\n");
            }
            match kept {
                Some(text) => self.out.push_str(text),
                None => self.push(&markdown::written(&source)),
            }
            return;
        }
        match self.kept(&cell.span) {
            Some(text) => self.out.push_str(text),
            None => {
                self.data(&cell.metadata);
                let info = cell.language().map_or("", |language| language.info());
                self.fence(info, &cell.source);
            }
        }
        self.outputs(cell, with_outputs);
    }

    fn fence(&mut self, info: &str, text: &str) {
        let fence = markdown::fence(text);
        self.push(&format!("{fence}{info}\n{text}\n{fence}"));
    }

    fn outputs(&mut self, cell: &Cell, with_outputs: bool) {
        if let Some(place) = cell.span.place.as_ref().filter(|_| self.keep && !cell.outputs_edited) {
            self.out.push_str(&self.notebook.origin.text[place.text.end..cell.outputs_end]);
            return;
        }
        if cell.outputs_edited && !(with_outputs && self.notebook.persists_outputs()) {
            return;
        }
        for output in &cell.outputs {
            self.push(&format!("\n\n{OUTPUT}\n\n"));
            self.fence(&output.info, &output.text);
        }
    }
}

/// Returns `true` if the setup is a single empty cell, which is omitted from the file.
fn bare(setup: &[Cell]) -> bool {
    matches!(setup, [cell] if cell.source.is_empty() && cell.metadata.is_empty())
}
