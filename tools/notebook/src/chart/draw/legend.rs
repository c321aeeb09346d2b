//! Legends, to the right of the view that owns their scales. A continuous scale lists a few round values.

use std::rc::Rc;

use beamline_util::shorten;

use super::canvas::{Anchor, Canvas, Font, Path};
use super::style::Style;
use crate::chart::error::Result;
use crate::chart::scale::{Scale, Tick, ticks};
use crate::chart::spec::Channel;

const MAX_ENTRIES: usize = 30;
const LABEL: Font = Font { anchor: Anchor::Start, ..Font::LABEL };

/// One or more scales with the same title and entries, such as a field's color and its shape.
struct Legend<'a> {
    scales: Vec<&'a Scale<'a>>,
    entries: Vec<Tick>,
}

pub(super) fn draw(canvas: &mut Canvas, scales: &[Rc<Scale>]) -> Result<()> {
    let mut legends: Vec<Legend> = Vec::new();
    for scale in scales.iter().filter(|s| Channel::STYLES.contains(&s.series.channel) && !s.guide.is_null()) {
        let entries = ticks(scale, 5.0)?;
        let fits = |other: &&Scale| other.title == scale.title && other.series.channel != scale.series.channel;
        match legends.iter_mut().find(|legend| legend.entries == entries && legend.scales.iter().all(fits)) {
            Some(legend) => legend.scales.push(scale),
            None => legends.push(Legend { scales: vec![scale], entries }),
        }
    }
    let (left, mut top) = (canvas.bounds.right + 16.0, 0.0);
    for legend in legends {
        let drawn = legend.draw()?;
        canvas.place(&drawn, (left - drawn.bounds.left, top))?;
        top += drawn.bounds.bottom + 14.0;
    }
    Ok(())
}

impl Legend<'_> {
    fn draw(&self) -> Result<Canvas> {
        let (mut canvas, mark) = (Canvas::default(), &self.scales[0].layer.mark);
        canvas.label(&shorten(&self.scales[0].title, 40), (0.0, 6.0), Font { bold: true, ..LABEL })?;
        for entry in self.entries.iter().take(MAX_ENTRIES) {
            let mut style = Style::new(mark, None)?;
            style.size = mark.kind.is_symbol().then_some(100.0);
            self.scales.iter().try_for_each(|scale| style.encode(scale, &entry.value))?;
            let radius = (style.size.unwrap_or(0.0).sqrt() / 2.0).max(6.0);
            let y = canvas.bounds.bottom + radius + 3.0;
            let symbol = match style.size {
                _ if style.is_line() => Path::polyline([(0.0, y), (14.0, y)]),
                Some(_) => style.symbol((7.0, y)),
                None => Path::rectangle((2.0, 12.0), (y - 5.0, y + 5.0)),
            };
            canvas.path(&symbol, &style.paint(), None)?;
            canvas.label(&entry.label, (radius.max(10.0) + 10.0, y), LABEL)?;
        }
        if self.entries.len() > MAX_ENTRIES {
            let rest = format!("{} more", self.entries.len() - MAX_ENTRIES);
            canvas.label(&rest, (20.0, canvas.bounds.bottom + 9.0), LABEL)?;
        }
        Ok(canvas)
    }
}
