//! Converts terms to views. A view is a widget whose changing parts are still references into the store.

use std::collections::VecDeque;
use std::sync::Arc;

use beamline_term::{Inspect, Term};
use beamline_util::shorten;
use data_encoding::BASE64;

use crate::kino::error::{CallError, Result, expected};
use crate::kino::secrets::Secrets;
use crate::kino::terms::{NOTHING, WIDTH, field, label, struct_name};
use crate::kino::widget::{Image, Shared, Widget, WidgetId};
use crate::kino::{size, table, tree, vega_lite};

/// The maximum nesting of layouts and frames.
pub(crate) const MAX_DEPTH: usize = 16;
/// The maximum size of one rendered value, and of everything that one cell displays.
pub(crate) const MAX_VIEW_BYTES: usize = 64 << 20;
/// The number of outputs that a cell or a frame keeps. Older ones are dropped.
const MAX_OUTPUTS: usize = 1000;
const MAX_TEXT_CHARS: usize = 1_000_000;
const MAX_GRID_COLUMNS: u8 = 12;
const IMAGE_TYPES: [(&str, &str); 6] = [
    ("png", "image/png"),
    ("jpeg", "image/jpeg"),
    ("jpg", "image/jpeg"),
    ("gif", "image/gif"),
    ("webp", "image/webp"),
    ("svg", "image/svg+xml"),
];

pub(crate) enum View {
    Static { widget: Widget, size: usize },
    Live(WidgetId),
    Grid { columns: u8, boxed: bool, items: Vec<View> },
    Tabs(Vec<(String, View)>),
}

/// One output of a cell or a frame.
pub(crate) struct Rendered {
    pub(crate) view: View,
    /// The position in the cell's printed text.
    pub(crate) at: usize,
    pub(crate) size: usize,
    /// Whether this is text that merges with adjacent chunks.
    is_chunk: bool,
}

impl Rendered {
    /// Converts any term. Returns `None` for `Kino.nothing()`.
    pub(crate) fn of(term: &Term, at: usize, secrets: &Secrets) -> Result<Option<Rendered>> {
        if term.is_atom(NOTHING) {
            return Ok(None);
        }
        let mut builder = ViewBuilder { secrets, size: 0 };
        let view = builder.view(term, 0)?;
        let is_chunk = matches!(struct_name(term), Some("Kino.Text" | "Kino.Markdown")) && is_set(term, "chunk");
        Ok(Some(Rendered { view, at, size: builder.size, is_chunk }))
    }

    /// Appends the next chunk to this one, if they are of the same kind. Returns the number of bytes added.
    fn merge(&mut self, next: &Rendered) -> Option<usize> {
        use Widget::{Markdown, Terminal, Text};
        let (View::Static { widget, size }, View::Static { widget: added, .. }) = (&mut self.view, &next.view) else {
            return None;
        };
        match (widget, added) {
            (Text(text), Text(added)) | (Terminal(text), Terminal(added)) | (Markdown(text), Markdown(added))
                if self.is_chunk && next.is_chunk && self.at == next.at && text.len() < MAX_TEXT_CHARS =>
            {
                Arc::make_mut(&mut text.0).push_str(added);
                *size += added.len();
                self.size += added.len();
                Some(added.len())
            }
            _ => None,
        }
    }
}

/// The latest outputs of a cell or a frame.
#[derive(Default)]
pub(crate) struct OutputList {
    pub(crate) items: VecDeque<Rendered>,
    pub(crate) dropped: u64,
    pub(crate) size: usize,
}

impl OutputList {
    pub(crate) fn push(&mut self, output: Rendered) {
        if let Some(added) = self.items.back_mut().and_then(|last| last.merge(&output)) {
            self.size += added;
            return;
        }
        self.size += output.size;
        self.items.push_back(output);
        if self.items.len() > MAX_OUTPUTS {
            self.size -= self.items.pop_front().map_or(0, |oldest| oldest.size);
            self.dropped += 1;
        }
    }
}

struct ViewBuilder<'a> {
    secrets: &'a Secrets,
    size: usize,
}

impl ViewBuilder<'_> {
    fn view(&mut self, term: &Term, depth: usize) -> Result<View> {
        if depth >= MAX_DEPTH {
            return Err(CallError::Limit { limit: MAX_DEPTH, unit: "nested layouts" });
        }
        self.grow(size_of::<View>())?;
        let widget = match (struct_name(term), field(term, "id").and_then(Term::as_u64)) {
            (Some("Kino.Input" | "Kino.Control" | "Kino.Frame" | "Kino.VegaLite"), Some(id)) => {
                return Ok(View::Live(WidgetId(id)));
            }
            (Some("Kino.Layout"), _) => return self.layout(term, depth + 1),
            (Some("VegaLite"), _) => {
                let mut spec = vega_lite::spec_json(term)?;
                self.secrets.mask_json(&mut spec);
                Widget::Chart(spec.into())
            }
            _ if term.is_atom(NOTHING) => Widget::Text(String::new().into()),
            _ => self.widget(term).unwrap_or_else(|| self.inspect(term)),
        };
        let size = size::of_widget(&widget);
        self.grow(size)?;
        Ok(View::Static { widget, size })
    }

    fn layout(&mut self, layout: &Term, depth: usize) -> Result<View> {
        let items = field(layout, "items").and_then(Term::as_list).ok_or_else(|| expected("a layout", layout))?;
        let items: Vec<View> = items.iter().map(|item| self.view(&item, depth)).collect::<Result<_>>()?;
        if let Some(labels) = field(layout, "labels").and_then(Term::as_list) {
            let tabs: Vec<_> = labels.iter().map(|name| label(&name)).zip(items).collect();
            self.grow(tabs.iter().map(|(name, _)| name.len()).sum())?;
            return Ok(View::Tabs(tabs));
        }
        let columns = field(layout, "columns").and_then(Term::as_u64).unwrap_or(1);
        let columns = u8::try_from(columns).unwrap_or(u8::MAX).clamp(1, MAX_GRID_COLUMNS);
        Ok(View::Grid { columns, boxed: is_set(layout, "boxed"), items })
    }

    /// Converts a struct that holds its own contents. Returns `None` for other terms.
    fn widget(&self, term: &Term) -> Option<Widget> {
        let text = || Some(self.text(field(term, "text")?.as_str()?));
        Some(match struct_name(term)? {
            "Kino.Text" if is_set(term, "terminal") => Widget::Terminal(text()?),
            "Kino.Text" => Widget::Text(text()?),
            "Kino.Markdown" => Widget::Markdown(text()?),
            "Kino.HTML" => Widget::Html(text()?),
            "Kino.Mermaid" => Widget::Mermaid(text()?),
            "Kino.DataTable" => Widget::Table(table::read(term, self.secrets)?.into()),
            "Kino.Tree" => Widget::Tree(tree::build(field(term, "data")?, self.secrets).into()),
            "Kino.Image" => {
                let media_type = image_type(field(term, "mime_type")?)?;
                Widget::Image(Image { media_type, base64: BASE64.encode(field(term, "content")?.as_binary()?) }.into())
            }
            _ => return None,
        })
    }

    fn inspect(&self, term: &Term) -> Widget {
        Widget::Terminal(self.text(&Inspect::new(term).width(WIDTH).to_string()))
    }

    fn text(&self, text: &str) -> Shared<String> {
        shorten(&self.secrets.mask(text), MAX_TEXT_CHARS).into()
    }

    fn grow(&mut self, bytes: usize) -> Result<()> {
        self.size += bytes;
        if self.size > MAX_VIEW_BYTES {
            return Err(CallError::Limit { limit: MAX_VIEW_BYTES >> 20, unit: "MiB for one value" });
        }
        Ok(())
    }
}

fn is_set(term: &Term, flag: &str) -> bool {
    field(term, flag).is_some_and(|value| value.is_atom("true"))
}

/// Returns the media type of a supported image format, given as `:png` or `"image/png"`.
pub(crate) fn image_type(format: &Term) -> Option<&'static str> {
    let format = label(format);
    let subtype = format.strip_prefix("image/").unwrap_or(&format);
    IMAGE_TYPES.into_iter().find(|(name, full)| subtype == *name || format == *full).map(|(_, full)| full)
}
