//! Lays out a tree of views and draws it. A scale belongs to the outermost view that shares it, and so does its legend.

mod axis;
mod canvas;
mod curve;
mod frame;
mod geometry;
mod legend;
mod marks;
mod style;

use std::rc::Rc;

use beamline_util::shorten;

use self::canvas::{Bounds, Canvas, Font};
use self::frame::Frame;
use crate::chart::error::Result;
use crate::chart::json::unsupported;
use crate::chart::limits;
use crate::chart::scale::{Scale, Scales};
use crate::chart::spec::{Channel, Content, Layer, Plot, View};

const CELL_SPACING: f64 = 16.0;

/// Draws a chart, with `description` as its accessible name if there is one.
pub(crate) fn document(view: &View, description: Option<&str>) -> Result<String> {
    let name = description.filter(|text| !text.is_empty()).map_or_else(|| describe(view), str::to_owned);
    Ok(draw_view(view, &Scales::new())?.finish(&shorten(&name, 500)))
}

/// Returns a name such as "Memory: line chart of bytes by time".
fn describe(view: &View) -> String {
    let Some(layer) = view.layers().into_iter().next() else { return "empty chart".to_owned() };
    let channels = [Channel::Theta, layer.measure, layer.measure.across(), Channel::Color];
    let series = channels.into_iter().filter_map(|channel| layer.get(channel));
    let titles = series.map(|series| series.given_title().unwrap_or_else(|| series.default_title()));
    let mut name = format!("{} chart", layer.mark.properties["type"].as_str().unwrap_or_default());
    for (title, word) in titles.filter(|title| !title.is_empty()).zip(["of", "by", "and"]) {
        name += &format!(" {word} {title}");
    }
    if view.title.is_empty() { name } else { format!("{}: {name}", view.title) }
}

/// Returns the `inherited` scales plus those that `layers` can share, which are also added to `created`.
fn extend_scales<'a>(
    inherited: &Scales<'a>,
    channels: impl Iterator<Item = Channel>,
    layers: &[&'a Layer],
    created: &mut Vec<Rc<Scale<'a>>>,
) -> Result<Scales<'a>> {
    let mut scales = inherited.clone();
    for channel in channels.filter(|channel| !inherited.contains_key(channel)) {
        if let Some(scale) = Scale::new(channel, layers)?.map(Rc::new) {
            created.push(scale.clone());
            scales.insert(channel, scale);
        }
    }
    Ok(scales)
}

fn draw_view<'a>(view: &'a View, inherited: &Scales<'a>) -> Result<Canvas> {
    let mut created = Vec::new();
    let shared = Channel::scaled().filter(|channel| view.shared.contains(channel));
    let scales = extend_scales(inherited, shared, &view.layers(), &mut created)?;
    let mut canvas = match &view.content {
        Content::Plot(plot) => draw_plot(view, plot, &scales, &mut created)?,
        Content::Grid { cells, columns } => draw_grid(cells, *columns, &scales)?,
    };
    let middle = canvas.bounds.right / 2.0;
    legend::draw(&mut canvas, &created)?;
    for (text, font) in [(&view.subtitle, Font::LABEL), (&view.title, Font { size: 13.0, ..Font::TITLE })] {
        canvas.label(&shorten(text, 120), (middle, canvas.bounds.top - 10.0), font)?;
    }
    Ok(canvas)
}

fn draw_plot<'a>(view: &View, plot: &'a Plot, shared: &Scales<'a>, created: &mut Vec<Rc<Scale<'a>>>) -> Result<Canvas> {
    let mut layer_scales = Vec::new();
    for group in plot.layers.iter().collect::<Vec<_>>().chunk_by(|a, b| a.group == b.group) {
        let scales = extend_scales(shared, Channel::scaled(), group, created)?;
        for layer in group {
            layer_scales.push(extend_scales(&scales, Channel::scaled(), &[layer], created)?);
        }
    }
    let firsts: Scales = layer_scales.iter().rev().flat_map(Scales::clone).collect();
    let size = (frame::length(Channel::X, &plot.width, &firsts), frame::length(Channel::Y, &plot.height, &firsts));
    let frames: Vec<Frame> = layer_scales.into_iter().map(|scales| Frame { size, scales }).collect();
    let mut canvas = Canvas::default();
    canvas.bounds.include(size);
    for channel in [Channel::X, Channel::Y] {
        draw_axes(&mut canvas, channel, &frames, view.independent.contains(&channel))?;
    }
    for (layer, frame) in plot.layers.iter().zip(&frames) {
        let marks = marks::draw(layer, frame)?;
        if layer.mark.has("clip") {
            canvas.place_clipped(&marks, size)?;
        } else {
            canvas.place(&marks, (0.0, 0.0))?;
        }
    }
    Ok(canvas)
}

fn draw_axes(canvas: &mut Canvas, channel: Channel, frames: &[Frame], independent: bool) -> Result<()> {
    let mut axes: Vec<_> = frames.iter().filter_map(|frame| Some((frame.scales.get(&channel)?, frame))).collect();
    axes.dedup_by(|a, b| Rc::ptr_eq(a.0, b.0));
    if axes.len() > 1 && !independent {
        return Err(unsupported("layering different field types on the axis", channel.name()));
    }
    axes.retain(|(scale, _)| !scale.guide.is_null());
    if axes.len() > 2 {
        return Err(unsupported("a third axis for the channel", channel.name()));
    }
    for (index, (scale, frame)) in axes.into_iter().enumerate() {
        canvas.place(&axis::draw(scale, frame, index > 0)?, (0.0, 0.0))?;
    }
    Ok(())
}

/// Draws views in rows and columns, with the corners of their plots aligned.
fn draw_grid<'a>(cells: &'a [View], columns: usize, scales: &Scales<'a>) -> Result<Canvas> {
    let mut drawn = Vec::new();
    let mut column_bounds = vec![Bounds::default(); columns];
    for (index, cell) in cells.iter().enumerate() {
        let cell = draw_view(cell, scales)?;
        column_bounds[index % columns].merge(cell.bounds, (0.0, 0.0));
        drawn.push(cell);
        limits::OUTPUT.check(drawn.iter().map(Canvas::len).sum())?;
    }
    let mut canvas = Canvas::default();
    for (index, row) in drawn.chunks(columns).enumerate() {
        let top = row.iter().map(|cell| cell.bounds.top).fold(0.0, f64::min);
        let y = if index == 0 { 0.0 } else { canvas.bounds.bottom + CELL_SPACING - top };
        let mut edge = column_bounds[0].left;
        for (cell, bounds) in row.iter().zip(&column_bounds) {
            canvas.place(cell, ((edge - bounds.left).round(), y.round()))?;
            edge += bounds.right - bounds.left + CELL_SPACING;
        }
    }
    Ok(canvas)
}
