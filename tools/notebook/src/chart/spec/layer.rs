//! One mark with its encoded data, after binning, aggregation and stacking.

use beamline_util::shorten;
use serde_json::{Value, json};

use super::scope::Scope;
use super::sort::Sort;
use super::stack::Stack;
use super::{Channel, Mark, MarkType, Series};
use crate::chart::data::{Column, Dataset, Datum, SortKey, group, pick};
use crate::chart::error::Result;
use crate::chart::json::{allow, is_on, list, merge, unsupported};
use crate::chart::limits::Budget;

/// The number of fields in a tooltip that shows a whole row.
const MAX_TOOLTIP_FIELDS: usize = 30;

pub(crate) struct Layer {
    pub(crate) mark: Mark,
    pub(crate) series: Vec<Series>,
    pub(crate) len: usize,
    /// The axis along which bars grow and areas rise.
    pub(crate) measure: Channel,
    /// Each row's tooltip, or null.
    pub(crate) tooltips: Column,
    pub(crate) is_stacked: bool,
    /// The index of the entry in the outermost `layer` list. Layers from one entry always share their scales.
    pub(crate) group: usize,
}

impl Layer {
    pub(super) fn read(mark: &Value, scope: &Scope) -> Result<Self> {
        let mark = Mark::read(mark, scope.config, &constants(&scope.encoding)?)?;
        let (series, len) = (read_series(&mark, scope)?, scope.data.len);
        scope.data.budget.spend(len)?;
        let tooltips = vec![Datum::Null; len].into();
        let mut layer = Self { mark, series, len, measure: Channel::Y, tooltips, is_stacked: false, group: 0 };
        layer.check_channels()?;
        layer.measure = layer.find_measure();
        let stack = Stack::of(&layer)?;
        layer.read_sorts(stack, &scope.data)?;
        layer.aggregate();
        layer.drop_invalid_rows();
        layer.write_tooltips(scope.data.budget)?;
        layer.attach_ends();
        if let Some(stack) = stack {
            stack.apply(&mut layer, scope.data.budget)?;
        }
        Ok(layer)
    }

    pub(crate) fn get(&self, channel: Channel) -> Option<&Series> {
        self.series.iter().find(|series| series.channel == channel)
    }

    pub(super) fn get_mut(&mut self, channel: Channel) -> Option<&mut Series> {
        self.series.iter_mut().find(|series| series.channel == channel)
    }

    pub(crate) fn is_aggregated(&self) -> bool {
        self.series.iter().any(|series| series.aggregate.is_some())
    }

    /// The fields that split the rows into separate lines, or into the segments of a stack.
    pub(crate) fn group_keys(&self) -> Vec<Column> {
        let splits = |channel| Channel::STYLES.contains(&channel) || channel == Channel::Detail;
        let keys = self.series.iter().filter(|series| splits(series.channel) && series.aggregate.is_none());
        keys.map(|series| series.values.clone()).collect()
    }

    /// The fields of the `order` channel.
    pub(crate) fn order_keys(&self) -> Vec<SortKey> {
        let keys = self.series.iter().filter(|series| series.channel == Channel::Order);
        keys.map(|series| SortKey { values: series.values.clone(), descending: series.sort.descending }).collect()
    }

    pub(super) fn select(&mut self, rows: &[usize]) {
        self.series.iter_mut().for_each(|series| series.select(rows));
        self.tooltips = pick(&self.tooltips, rows);
        self.len = rows.len();
    }

    fn check_channels(&self) -> Result<()> {
        let kind = self.mark.kind;
        let divides_bands = |axis| self.get(axis).is_some_and(Series::is_discrete);
        let is_drawn = |series: &Series| match series.channel {
            Channel::X | Channel::Y => kind != MarkType::Arc && self.get(Channel::Theta).is_none(),
            Channel::X2 => kind != MarkType::Line && self.get(Channel::X).is_some(),
            Channel::Y2 => kind != MarkType::Line && self.get(Channel::Y).is_some(),
            Channel::XOffset => series.is_discrete() && divides_bands(Channel::X),
            Channel::YOffset => series.is_discrete() && divides_bands(Channel::Y),
            Channel::Theta => series.is_measure() && matches!(kind, MarkType::Arc | MarkType::Text),
            _ => true,
        };
        match self.series.iter().find(|series| !is_drawn(series)) {
            Some(series) => Err(unsupported("this use of the channel", series.channel.name())),
            None => Ok(()),
        }
    }

    fn find_measure(&self) -> Channel {
        // The axis with the strongest claim wins, and `y` wins a tie.
        let claim = |axis: Channel| {
            let series = self.get(axis).filter(|series| !series.is_discrete() && !series.is_binned())?;
            let is_stacked = is_on(&series.definition["stack"]);
            Some((self.get(axis.end()).is_some(), series.is_measure(), is_stacked, series.aggregate.is_some()))
        };
        let (x, y) = (claim(Channel::X), claim(Channel::Y));
        let is_horizontal = match self.mark.properties["orient"].as_str() {
            Some(orient) if x.is_some() == y.is_some() => {
                (orient == "horizontal") != (self.mark.kind == MarkType::Tick)
            }
            _ if self.mark.kind == MarkType::Tick => x.is_some() && x >= y,
            _ => x > y,
        };
        if is_horizontal { Channel::X } else { Channel::Y }
    }

    fn read_sorts(&mut self, stack: Option<Stack>, data: &Dataset) -> Result<()> {
        for index in 0..self.series.len() {
            let stacked = stack.and_then(|stack| self.get(stack.channel));
            self.series[index].sort = Sort::read(&self.series[index], &self.series, stacked, data)?;
        }
        Ok(())
    }

    fn aggregate(&mut self) {
        if !self.is_aggregated() {
            return;
        }
        let keys = self.series.iter().filter(|series| series.aggregate.is_none());
        let groups = group(self.len, &keys.map(|series| series.values.clone()).collect::<Vec<_>>());
        let firsts: Vec<usize> = groups.iter().map(|rows| rows[0]).collect();
        for series in &mut self.series {
            match series.aggregate {
                Some(operation) => series.values = operation.per_group(&series.values, &groups),
                None => series.select(&firsts),
            }
        }
        self.tooltips = pick(&self.tooltips, &firsts);
        self.len = groups.len();
    }

    /// Drops the rows that a continuous scale cannot place. A path keeps those without a measure, as gaps.
    fn drop_invalid_rows(&mut self) {
        let is_gap = |channel| self.mark.kind.is_path() && (channel == self.measure || channel == self.measure.end());
        let channels = Channel::scaled().chain([Channel::X2, Channel::Y2]).filter(|channel| !is_gap(*channel));
        let required: Vec<_> = channels.filter_map(|channel| self.get(channel)).filter(|s| !s.is_discrete()).collect();
        let is_valid = |row: &usize| required.iter().all(|series| !series.values[*row].is_null());
        self.select(&(0..self.len).filter(is_valid).collect::<Vec<_>>());
    }

    fn write_tooltips(&mut self, budget: &Budget) -> Result<()> {
        let is_listed = self.get(Channel::Tooltip).is_some();
        match &self.mark.properties["tooltip"] {
            _ if is_listed => {}
            Value::Null | Value::Bool(false) => return Ok(()),
            Value::String(text) => {
                self.tooltips = vec![Datum::from(text.as_str()); self.len].into();
                return Ok(());
            }
            _ => {}
        }
        let mut titles = Vec::new();
        let mut texts = vec![String::new(); self.len];
        for series in self.series.iter().filter(|series| !is_listed || series.channel == Channel::Tooltip) {
            let title = series.given_title().filter(|title| !title.is_empty());
            let title = title.unwrap_or_else(|| series.default_title());
            if title.is_empty() || titles.contains(&title) {
                continue;
            }
            let label = series.labeler()?;
            for (text, datum) in texts.iter_mut().zip(series.values.iter()) {
                let line = format!("{title}: {}\n", shorten(&label(datum), 200));
                budget.spend_text(&line)?;
                text.push_str(&line);
            }
            titles.push(title);
        }
        self.tooltips = texts.iter().map(|text| text.trim_end().into()).collect();
        Ok(())
    }

    fn attach_ends(&mut self) {
        for axis in [Channel::X, Channel::Y] {
            let given = self.get(axis.end()).map(|series| series.values.clone());
            let spans_unit = self.mark.kind == MarkType::Rect || self.mark.kind.is_box() && axis != self.measure;
            let Some(series) = self.get_mut(axis) else { continue };
            let starts = series.values.iter();
            series.ends = match (series.bins, &series.unit) {
                _ if given.is_some() || series.is_discrete() => given,
                (Some(bins), _) => Some(starts.map(|start| bins.end(start)).collect()),
                (_, Some(unit)) if spans_unit => {
                    Some(starts.map(|start| start.number().and_then(|time| unit.next(time)).into()).collect())
                }
                _ => None,
            };
        }
    }
}

/// Returns the channels that are set to a `value`, as mark properties.
fn constants(encoding: &Value) -> Result<Value> {
    let mut constants = json!({});
    for (name, definition) in encoding.as_object().into_iter().flatten() {
        if let Some(value) = definition.get("value") {
            allow(definition, "encoding", &["value type title legend"])?;
            constants[name] = value.clone();
        }
    }
    Ok(constants)
}

fn read_series(mark: &Mark, scope: &Scope) -> Result<Vec<Series>> {
    let mut all: Vec<Series> = Vec::new();
    let mut channels = Vec::new();
    for (name, definitions) in scope.encoding.as_object().into_iter().flatten() {
        // A layer can inherit a channel's type and title, and then leave the channel unused.
        let has_data = |item: &&Value| {
            !item.is_object() || ["field", "datum", "aggregate", "condition"].iter().any(|key| item.get(key).is_some())
        };
        for definition in list(definitions).iter().filter(|item| item.get("value").is_none()).filter(has_data) {
            channels.push((Channel::read(name)?, definition));
        }
    }
    channels.sort_by_key(|(channel, _)| *channel);
    for (channel, definition) in channels {
        let start = all.iter().find(|series| series.channel.is_axis() && series.channel.end() == channel);
        let inherited = start.map_or(Value::Null, |start| json!({ "type": start.kind.name() }));
        all.push(scope.series(channel, &merge([definition, &inherited]))?);
    }
    let has_own_tooltip = all.iter().any(|series| series.channel == Channel::Tooltip || series.aggregate.is_some());
    if mark.properties["tooltip"]["content"] == "data" && !has_own_tooltip {
        for field in scope.data.fields().take(MAX_TOOLTIP_FIELDS) {
            all.push(scope.series(Channel::Tooltip, &json!({ "field": field }))?);
        }
    }
    Ok(all)
}
