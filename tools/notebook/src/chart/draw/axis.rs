//! Axes: grid lines, ticks, labels and a title.

use beamline_util::shorten;

use super::canvas::{Anchor, Canvas, Font, Path, Point};
use super::frame::{Frame, orient};
use crate::chart::error::Result;
use crate::chart::scale::{Scale, ticks};
use crate::chart::spec::Channel;

const GRID: &str = r#" stroke="currentColor" stroke-opacity=".15""#;
const LINE: &str = r#" stroke="currentColor" stroke-opacity=".55""#;
const TICK_LENGTH: f64 = 5.0;
const TICK_DISTANCE: f64 = 40.0;

struct Axis<'a> {
    scale: &'a Scale<'a>,
    channel: Channel,
    /// The position of the axis line, and the sign of the direction away from the plot.
    edge: f64,
    outward: f64,
    ticks: Vec<(f64, String)>,
}

/// Draws the axis of a scale. A plot's second axis for a channel goes on the `opposite` side, without a grid.
pub(super) fn draw(scale: &Scale, frame: &Frame, opposite: bool) -> Result<Canvas> {
    let (mut canvas, guide, channel) = (Canvas::default(), &scale.guide, scale.series.channel);
    let (length, depth) = (frame.length(channel), frame.length(channel.across()));
    let is_far =
        guide["orient"].as_str().map_or((channel == Channel::X) != opposite, |o| o == "bottom" || o == "right");
    let (edge, outward) = if is_far { (depth, 1.0) } else { (0.0, -1.0) };
    let ticks = ticks(scale, (length / TICK_DISTANCE).ceil())?.into_iter();
    let ticks = ticks.filter_map(|tick| Some((frame.position(channel, &tick.value)?, tick.label))).collect();
    let axis = Axis { scale, channel, edge, outward, ticks };
    if guide["grid"].as_bool().unwrap_or(scale.categories().is_none() && !scale.series.is_binned() && !opposite) {
        canvas.path(&axis.strokes(-depth), GRID, None)?;
    }
    if guide["ticks"] != false {
        canvas.path(&axis.strokes(TICK_LENGTH), LINE, None)?;
    }
    if guide["domain"] != false {
        canvas.path(&Path::polyline([axis.at(0.0, 0.0), axis.at(length, 0.0)]), LINE, None)?;
    }
    if guide["labels"] != false {
        axis.draw_labels(&mut canvas)?;
    }
    axis.draw_title(&mut canvas, length)?;
    Ok(canvas)
}

impl Axis<'_> {
    fn at(&self, position: f64, distance: f64) -> Point {
        orient(self.channel, position, self.edge + self.outward * distance)
    }

    fn strokes(&self, length: f64) -> Path {
        let mut path = Path::default();
        for (position, _) in &self.ticks {
            path.push("M", self.at(position.round(), 0.0));
            path.push("L", self.at(position.round(), length));
        }
        path
    }

    fn draw_labels(&self, canvas: &mut Canvas) -> Result<()> {
        let has_categories = self.scale.categories().is_some();
        let given = self.scale.guide["labelAngle"].as_f64().filter(|angle| angle % 180.0 != 0.0);
        let angle = match self.channel {
            // Turning the labels is better than leaving out a category's name.
            Channel::X => given.unwrap_or(if has_categories && !self.labels_fit(1, true) { -90.0 } else { 0.0 }),
            _ => 0.0,
        };
        let is_parallel = self.channel == Channel::X && angle == 0.0;
        let direction = if self.channel == Channel::X { angle.to_radians().sin() } else { 1.0 };
        let (anchor, gap) = match direction * self.outward > 0.0 {
            _ if is_parallel => (Anchor::Middle, 8.0),
            true => (Anchor::Start, 3.0),
            false => (Anchor::End, 3.0),
        };
        let stride = (1..=self.ticks.len()).find(|stride| self.labels_fit(*stride, is_parallel)).unwrap_or(1);
        for (position, label) in self.ticks.iter().step_by(stride) {
            canvas.label(label, self.at(*position, TICK_LENGTH + gap), Font { anchor, angle, ..Font::LABEL })?;
        }
        Ok(())
    }

    fn labels_fit(&self, stride: usize, is_parallel: bool) -> bool {
        let room = |label: &str| if is_parallel { Font::LABEL.width(label) + 2.0 } else { Font::LABEL.size - 1.0 };
        let shown = self.ticks.iter().step_by(stride);
        shown.clone().zip(shown.skip(1)).all(|(a, b)| (a.0 - b.0).abs() >= (room(&a.1) + room(&b.1)) / 2.0)
    }

    fn draw_title(&self, canvas: &mut Canvas, length: f64) -> Result<()> {
        let bounds = canvas.bounds;
        let (near, far, angle) = match self.channel {
            Channel::X => (bounds.top, bounds.bottom, 0.0),
            _ => (bounds.left, bounds.right, 90.0 * self.outward),
        };
        let used = if self.outward > 0.0 { (far - self.edge).max(0.0) } else { -near };
        canvas.label(&shorten(&self.scale.title, 80), self.at(length / 2.0, used + 10.0), Font { angle, ..Font::TITLE })
    }
}
