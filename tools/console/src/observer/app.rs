//! The observer's UI state and key handling, independent of any terminal or node.

use std::time::{Duration, Instant};

use beamline_node::NodeName;
use beamline_observe::trouble::Trouble;
use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyEventKind, KeyModifiers};

use super::place::{Place, Spot, Tab, View};
use super::sheet::{Goes, Sheet};
use super::table::{Filter, Table};
use super::views::Wish;

/// The refresh intervals, in ascending order.
const INTERVALS: [Duration; 7] = [
    Duration::from_millis(500),
    Duration::from_secs(1),
    Duration::from_secs(2),
    Duration::from_secs(5),
    Duration::from_secs(10),
    Duration::from_secs(30),
    Duration::from_secs(60),
];

/// The optional permissions of an observer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Powers {
    pub(crate) reveal: bool,
    pub(crate) destructive: bool,
}

/// A side effect for the event loop to perform.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Effect {
    Leave,
    /// Reload the current page immediately.
    Read,
    Copy(String),
    Save,
    Kill {
        node: NodeName,
        pid: String,
    },
}

/// The text being typed in the status line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Entry {
    Filter(String),
    Command(String),
    /// The pid, retyped to confirm a kill.
    Sure {
        node: NodeName,
        pid: String,
        typed: String,
    },
}

/// An entry in the navigation stack: a location and its table state.
#[derive(Debug)]
pub(crate) struct Visit {
    pub(crate) spot: Spot,
    pub(crate) table: Table,
    /// The time of the last successful load.
    pub(crate) read: Option<Instant>,
    /// The latest error since then.
    pub(crate) trouble: Option<Trouble>,
}

impl Visit {
    fn new(spot: Spot) -> Visit {
        let table = Table::new(spot.place.order());
        Visit { spot, table, read: None, trouble: None }
    }
}

/// The UI state.
#[derive(Debug)]
pub(crate) struct App {
    /// The navigation stack, with the current page last. Never empty.
    visits: Vec<Visit>,
    pub(crate) entry: Option<Entry>,
    pub(crate) is_paused: bool,
    pub(crate) interval: Duration,
    /// A status message about the last key press.
    pub(crate) said: Option<String>,
    /// The cluster members, for commands and completion.
    pub(crate) nodes: Vec<NodeName>,
    powers: Powers,
}

impl App {
    pub(crate) fn new(node: NodeName, view: View, powers: Powers, interval: Duration) -> App {
        App {
            visits: vec![Visit::new(Spot { node, place: Place::View(view) })],
            entry: None,
            is_paused: false,
            interval,
            said: None,
            nodes: Vec::new(),
            powers,
        }
    }

    /// Returns the current entry of the navigation stack.
    pub(crate) fn visit(&self) -> &Visit {
        let last = self.visits.len() - 1;
        &self.visits[last]
    }

    pub(crate) fn visit_mut(&mut self) -> &mut Visit {
        let last = self.visits.len() - 1;
        &mut self.visits[last]
    }

    fn table(&mut self) -> &mut Table {
        &mut self.visit_mut().table
    }

    /// Returns the options for loading the current page.
    pub(crate) fn wish(&self) -> Wish {
        let table = &self.visit().table;
        Wish { order: table.order, search: table.filter.plain().to_owned(), reveal: self.powers.reveal }
    }

    /// Applies a load result, unless the user has navigated elsewhere.
    pub(crate) fn update(&mut self, spot: &Spot, result: Result<Sheet, Trouble>, now: Instant) {
        let visit = self.visit_mut();
        if visit.spot != *spot {
            return;
        }
        match result {
            Ok(sheet) => {
                visit.table.update(sheet, now);
                (visit.read, visit.trouble) = (Some(now), None);
            }
            Err(trouble) => visit.trouble = Some(trouble),
        }
    }

    /// Handles a key press.
    pub(crate) fn press(&mut self, key: KeyEvent, now: Instant) -> Option<Effect> {
        if key.kind == KeyEventKind::Release {
            return None;
        }
        self.said = None;
        let control = key.modifiers.contains(KeyModifiers::CONTROL);
        match (key.code, self.entry.take()) {
            (KeyCode::Char('c'), _) if control => Some(Effect::Leave),
            (_, Some(entry)) => self.edit_input(entry, key.code),
            (KeyCode::Char('r'), _) if control => Some(Effect::Read),
            (KeyCode::Char('s'), _) if control => Some(Effect::Save),
            (code, None) => self.handle_key(code, key.modifiers.contains(KeyModifiers::SHIFT), now),
        }
    }

    fn handle_key(&mut self, code: KeyCode, is_shifted: bool, now: Instant) -> Option<Effect> {
        const PAGE: isize = 20;
        let mut step = |by| {
            self.table().step(by, now);
            None
        };
        match code {
            KeyCode::Down | KeyCode::Char('j') => step(1),
            KeyCode::Up | KeyCode::Char('k') => step(-1),
            KeyCode::PageDown => step(PAGE),
            KeyCode::PageUp => step(-PAGE),
            KeyCode::Home | KeyCode::Char('g') => step(isize::MIN),
            KeyCode::End | KeyCode::Char('G') => step(isize::MAX),
            KeyCode::Char(digit @ '1'..='9') => self.show(View::ALL[digit as usize - '1' as usize]),
            KeyCode::Right if is_shifted => self.order(|table| table.order_beside(1)),
            KeyCode::Left if is_shifted => self.order(|table| table.order_beside(-1)),
            KeyCode::Char('s') => self.order(|table| table.order_beside(1)),
            KeyCode::Char('S') => self.order(|table| table.order_beside(-1)),
            KeyCode::Char('R') => self.order(Table::turn_round),
            KeyCode::Char('m') => self.order_by("memory"),
            KeyCode::Char('r') => self.order_by("reductions"),
            KeyCode::Char('M') => self.order_by("queue"),
            KeyCode::Tab => self.cycle(1),
            KeyCode::BackTab => self.cycle(-1),
            KeyCode::Enter | KeyCode::Right | KeyCode::Char('l') => self.open_selected(),
            KeyCode::Esc | KeyCode::Left | KeyCode::Backspace | KeyCode::Char('h') => self.back(),
            KeyCode::Char('/') => self.begin_input(Entry::Filter(String::new())),
            KeyCode::Char(':') => self.begin_input(Entry::Command(String::new())),
            KeyCode::Char(begin @ ('<' | '>')) => self.begin_input(Entry::Command(begin.to_string())),
            KeyCode::Char('?') => self.open(Place::Help),
            KeyCode::Char('n') => self.open(Place::Choice),
            KeyCode::Char(' ') => {
                self.is_paused = !self.is_paused;
                (!self.is_paused).then_some(Effect::Read)
            }
            KeyCode::Char('+') => self.change_interval(false),
            KeyCode::Char('-') => self.change_interval(true),
            KeyCode::Char('y') => Some(Effect::Copy(self.marked()?)),
            KeyCode::Char('K') => self.confirm_kill(),
            KeyCode::Char('q') => Some(Effect::Leave),
            _ => None,
        }
    }

    fn begin_input(&mut self, entry: Entry) -> Option<Effect> {
        self.entry = Some(entry);
        None
    }

    /// Switches to another view of the same node, and clears the navigation stack.
    fn show(&mut self, view: View) -> Option<Effect> {
        let node = self.visit().spot.node.clone();
        self.visits = vec![Visit::new(Spot { node, place: Place::View(view) })];
        Some(Effect::Read)
    }

    /// Moves to the next or previous view, or to another tab of a process.
    fn cycle(&mut self, by: isize) -> Option<Effect> {
        let neighbour = |index: usize, count: usize| (index + count).saturating_add_signed(by) % count;
        match self.visit().spot.place.clone() {
            Place::Process { pid, tab } => {
                let index = Tab::ALL.iter().position(|other| *other == tab).unwrap_or_default();
                let tab = Tab::ALL[neighbour(index, Tab::ALL.len())];
                let node = self.visit().spot.node.clone();
                *self.visit_mut() = Visit::new(Spot { node, place: Place::Process { pid, tab } });
                Some(Effect::Read)
            }
            Place::View(view) => {
                let index = View::ALL.iter().position(|other| *other == view).unwrap_or_default();
                self.show(View::ALL[neighbour(index, View::ALL.len())])
            }
            _ => None,
        }
    }

    fn open_selected(&mut self) -> Option<Effect> {
        let goes = self.visit().table.marked_row()?.goes.clone()?;
        if self.visit().spot.place == Place::Choice {
            let Goes::Node(node) = goes else { return None };
            return self.switch_node(node);
        }
        let current = self.visit().spot.node.clone();
        let spot = match goes {
            Goes::Node(node) => Spot { node, place: Place::View(View::Processes) },
            Goes::Application(name) => Spot { node: current, place: Place::Application(name) },
            Goes::Process { node, pid } => Spot { node, place: Place::Process { pid, tab: Tab::Info } },
        };
        self.visits.push(Visit::new(spot));
        Some(Effect::Read)
    }

    fn back(&mut self) -> Option<Effect> {
        if self.visits.len() > 1 {
            self.visits.pop();
            return Some(Effect::Read);
        }
        // At the bottom of the stack, going back clears the filter.
        let table = self.table();
        table.filter = Filter::default();
        table.arrange();
        Some(Effect::Read)
    }

    fn open(&mut self, place: Place) -> Option<Effect> {
        if self.visit().spot.place == place {
            return None;
        }
        let node = self.visit().spot.node.clone();
        self.visits.push(Visit::new(Spot { node, place }));
        Some(Effect::Read)
    }

    /// Shows the same view for another node. From a cluster-wide view, shows that node's processes.
    fn switch_node(&mut self, node: NodeName) -> Option<Effect> {
        self.visits.retain(|visit| !matches!(visit.spot.place, Place::Choice | Place::Help));
        let view = match self.visits.last().map(|visit| &visit.spot.place) {
            Some(Place::View(view)) if view.is_of_node() => *view,
            _ => View::Processes,
        };
        self.visits = vec![Visit::new(Spot { node, place: Place::View(view) })];
        Some(Effect::Read)
    }

    fn order(&mut self, change: impl FnOnce(&mut Table)) -> Option<Effect> {
        change(self.table());
        Some(Effect::Read)
    }

    fn order_by(&mut self, key: &str) -> Option<Effect> {
        let column = self.table().sheet.columns.iter().position(|column| column.key == key)?;
        self.order(|table| table.order_by(column))
    }

    fn change_interval(&mut self, is_slower: bool) -> Option<Effect> {
        let other = match is_slower {
            true => INTERVALS.iter().find(|interval| **interval > self.interval),
            false => INTERVALS.iter().rev().find(|interval| **interval < self.interval),
        };
        self.interval = *other?;
        None
    }

    /// Returns the pid or name of the selected row.
    fn marked(&self) -> Option<String> {
        let visit = self.visit();
        match (&visit.spot.place, visit.table.marked_row()) {
            (Place::Process { pid, tab: Tab::Info }, _) => Some(pid.clone()),
            (_, Some(row)) => Some(match &row.goes {
                Some(Goes::Process { pid, .. }) => pid.clone(),
                Some(Goes::Node(node)) => node.to_string(),
                _ => row.cells.first()?.text.trim().to_owned(),
            }),
            _ => None,
        }
    }

    fn confirm_kill(&mut self) -> Option<Effect> {
        let marked = self.visit().table.marked_row().and_then(|row| row.goes.clone());
        let target = match (&self.visit().spot, marked) {
            (Spot { node, place: Place::Process { pid, .. } }, _) => Some((node.clone(), pid.clone())),
            (_, Some(Goes::Process { node, pid })) => Some((node, pid)),
            _ => None,
        };
        let Some((node, pid)) = target else {
            self.said = Some("no process is selected".to_owned());
            return None;
        };
        if !self.powers.destructive {
            self.said = Some("this observer is read-only; restart it with --allow-destructive to kill".to_owned());
            return None;
        }
        self.begin_input(Entry::Sure { node, pid, typed: String::new() })
    }

    /// Applies a key to the input line. Input mode ends unless the input is stored again.
    fn edit_input(&mut self, mut entry: Entry, code: KeyCode) -> Option<Effect> {
        let text = match &mut entry {
            Entry::Filter(text) | Entry::Command(text) | Entry::Sure { typed: text, .. } => text,
        };
        match code {
            KeyCode::Char(character) => text.push(character),
            KeyCode::Backspace if text.is_empty() => return None,
            KeyCode::Backspace => {
                text.pop();
            }
            KeyCode::Tab => {
                if let Entry::Command(text) = &mut entry {
                    self.complete(text);
                }
            }
            KeyCode::Enter => return self.submit(entry),
            KeyCode::Esc => {
                if matches!(entry, Entry::Filter(_)) {
                    self.filter("");
                }
                return None;
            }
            _ => {}
        }
        if let Entry::Filter(text) = &entry {
            let text = text.clone();
            self.filter(&text);
        }
        self.begin_input(entry)
    }

    fn filter(&mut self, text: &str) {
        let table = self.table();
        table.filter = Filter::new(text);
        table.arrange();
    }

    fn submit(&mut self, entry: Entry) -> Option<Effect> {
        match entry {
            // The node may have matching rows that were not loaded.
            Entry::Filter(_) => Some(Effect::Read),
            Entry::Command(text) => self.command(text.trim()),
            Entry::Sure { node, pid, typed } if typed == pid => Some(Effect::Kill { node, pid }),
            Entry::Sure { pid, .. } => {
                self.said = Some(format!("{pid} was not killed: the pid you typed does not match"));
                None
            }
        }
    }

    /// Extends `text` to the longest common prefix of the matching view and node names.
    fn complete(&self, text: &mut String) {
        let views = View::ALL.iter().map(|view| view.name());
        let names: Vec<&str> = views.chain(self.nodes.iter().map(NodeName::as_str)).collect();
        let mut candidates = names.into_iter().filter(|name| name.starts_with(text.as_str()));
        let Some(first) = candidates.next() else { return };
        let common = candidates.fold(first, |common, name| {
            let shared = common.char_indices().zip(name.chars()).take_while(|((_, one), other)| one == other);
            let end = shared.last().map_or(0, |((at, one), _)| at + one.len_utf8());
            &common[..end]
        });
        *text = common.to_owned();
    }

    /// Navigates to a view, node or pid.
    fn command(&mut self, text: &str) -> Option<Effect> {
        let node = self.nodes.iter().find(|node| node.as_str() == text || node.alive() == text).cloned();
        if let Some(pid) = pid(text) {
            let node = self.visit().spot.node.clone();
            self.visits.push(Visit::new(Spot { node, place: Place::Process { pid, tab: Tab::Info } }));
            return Some(Effect::Read);
        }
        match (text, node, View::find(text)) {
            ("", ..) => None,
            ("q" | "quit", ..) => Some(Effect::Leave),
            ("help", ..) => self.open(Place::Help),
            (_, Some(node), _) => self.switch_node(node),
            (_, None, Some(view)) => self.show(view),
            _ => {
                self.said = Some(format!("unknown view, node or pid: {text}"));
                None
            }
        }
    }
}

/// Parses `<0.431.0>`, `0.431.0` or `>431` into the form `<0.431.0>`.
fn pid(text: &str) -> Option<String> {
    let inner = match text.strip_prefix('>') {
        Some(id) => format!("0.{id}.0"),
        None => text.trim_start_matches('<').trim_end_matches('>').to_owned(),
    };
    let mut parts = inner.split('.');
    let are_numbers = parts.by_ref().take(3).filter(|part| part.parse::<u32>().is_ok()).count() == 3;
    (are_numbers && parts.next().is_none()).then(|| format!("<{inner}>"))
}

#[cfg(test)]
#[path = "app_tests.rs"]
mod tests;
