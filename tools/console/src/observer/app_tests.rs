//! Tests for key handling, without a terminal.

use super::super::sheet::{Cell, Column, Row};
use super::*;

const COLUMNS: &[Column] = &[Column::text("pid", "Pid"), Column::number("memory", "Memory")];

fn name(text: &str) -> NodeName {
    text.parse().expect("a name")
}

struct Desk {
    app: App,
    now: Instant,
}

impl Desk {
    fn new(powers: Powers) -> Desk {
        let mut app = App::new(name("a@h"), View::Nodes, powers, Duration::from_secs(2));
        app.nodes = vec![name("a@h"), name("b@h"), name("beta@h")];
        Desk { app, now: Instant::now() }
    }

    fn press(&mut self, code: KeyCode) -> Option<Effect> {
        self.app.press(KeyEvent::new(code, KeyModifiers::NONE), self.now)
    }

    /// Types characters, with `\n` as Enter and `\t` as Tab.
    fn keys(&mut self, text: &str) -> Option<Effect> {
        text.chars().fold(None, |_, character| {
            self.press(match character {
                '\n' => KeyCode::Enter,
                '\t' => KeyCode::Tab,
                other => KeyCode::Char(other),
            })
        })
    }

    fn load_rows(&mut self, rows: Vec<Row>) {
        let spot = self.app.visit().spot.clone();
        self.app.update(&spot, Ok(Sheet { columns: COLUMNS, rows, ..Sheet::default() }), self.now);
    }

    fn place(&self) -> (&str, &Place) {
        let Spot { node, place } = &self.app.visit().spot;
        (node.as_str(), place)
    }
}

fn processes() -> Vec<Row> {
    let row = |(pid, memory): (&str, u64)| {
        let goes = Goes::Process { node: name("b@h"), pid: pid.to_owned() };
        Row::new(pid, [Cell::text(pid), Cell::bytes(memory)]).goes(goes)
    };
    [("<0.1.0>", 10), ("<0.2.0>", 20)].map(row).into()
}

fn info(pid: &str) -> Place {
    Place::Process { pid: pid.to_owned(), tab: Tab::Info }
}

#[test]
fn enter_opens_row_and_escape_goes_back() {
    let mut desk = Desk::new(Powers::default());
    desk.load_rows(vec![Row::new("b@h", [Cell::text("b@h"), Cell::bytes(1)]).goes(Goes::Node(name("b@h")))]);
    assert_eq!(desk.press(KeyCode::Enter), Some(Effect::Read));
    assert_eq!(desk.place(), ("b@h", &Place::View(View::Processes)));
    desk.load_rows(processes());
    desk.keys("j\n");
    assert_eq!(desk.place(), ("b@h", &info("<0.2.0>")));
    desk.keys("\t");
    assert_eq!(desk.place().1, &Place::Process { pid: "<0.2.0>".to_owned(), tab: Tab::Links });
    desk.press(KeyCode::Esc);
    // The selection is preserved.
    assert_eq!(desk.app.visit().table.marked_row().expect("a selected row").key, "<0.2.0>");
    desk.press(KeyCode::Esc);
    assert_eq!(desk.place(), ("a@h", &Place::View(View::Nodes)));
    assert_eq!(desk.press(KeyCode::Esc), Some(Effect::Read));
    assert_eq!(desk.keys("q"), Some(Effect::Leave));
}

#[test]
fn digits_and_tab_change_the_view() {
    let mut desk = Desk::new(Powers::default());
    for (keys, view) in [("2", View::Processes), ("\t", View::Applications), ("9", View::Events), ("\t", View::Nodes)] {
        assert_eq!(desk.keys(keys), Some(Effect::Read));
        assert_eq!(desk.place().1, &Place::View(view));
    }
    desk.press(KeyCode::BackTab);
    assert_eq!(desk.place().1, &Place::View(View::Events));
}

#[test]
fn commands_open_views_nodes_and_pids() {
    let mut desk = Desk::new(Powers::default());
    for (keys, node, place) in [
        (":b\n", "b@h", Place::View(View::Processes)),
        (":ets\n", "b@h", Place::View(View::Tables)),
        (":be\t\n", "beta@h", Place::View(View::Tables)),
        ("<0.431.0>\n", "beta@h", info("<0.431.0>")),
        (">17\n", "beta@h", info("<0.17.0>")),
    ] {
        assert_eq!(desk.keys(keys), Some(Effect::Read), "{keys}");
        assert_eq!(desk.place(), (node, &place), "{keys}");
    }
    assert_eq!(desk.keys(":nowhere\n"), None);
    assert!(desk.app.said.as_ref().is_some_and(|said| said.contains("nowhere")), "{:?}", desk.app.said);
    assert_eq!(desk.keys(":q\n"), Some(Effect::Leave));
}

#[test]
fn switching_node_keeps_the_view() {
    let mut desk = Desk::new(Powers::default());
    desk.keys("6n");
    assert_eq!(desk.place().1, &Place::Choice);
    desk.load_rows(vec![Row::new("b@h", [Cell::text("b@h")]).goes(Goes::Node(name("b@h")))]);
    desk.press(KeyCode::Enter);
    assert_eq!(desk.place(), ("b@h", &Place::View(View::Tables)));
}

#[test]
fn filter_persists_until_cleared() {
    let mut desk = Desk::new(Powers::default());
    desk.keys("2");
    desk.load_rows(processes());
    desk.keys("/0.2");
    assert_eq!(desk.app.visit().table.rows().len(), 1);
    assert_eq!(desk.press(KeyCode::Enter), Some(Effect::Read));
    assert_eq!(desk.app.wish().search, "0.2");
    desk.press(KeyCode::Esc);
    assert_eq!((desk.app.visit().table.rows().len(), desk.app.wish().search.as_str()), (2, ""));
}

#[test]
fn kill_needs_permission_and_confirmation() {
    let mut desk = Desk::new(Powers::default());
    desk.keys("2");
    desk.load_rows(processes());
    assert_eq!(desk.keys("K<0.1.0>\n"), Some(Effect::Read));
    assert_eq!(desk.place().1, &info("<0.1.0>"), "the keys after K should only open the pid");

    let mut desk = Desk::new(Powers { destructive: true, reveal: false });
    desk.keys("2");
    desk.load_rows(processes());
    assert_eq!(desk.keys("K\n"), None);
    assert_eq!(desk.keys("K<0.2.0>\n"), None);
    assert!(desk.app.said.is_some());
    let marked = Effect::Kill { node: name("b@h"), pid: "<0.1.0>".to_owned() };
    assert_eq!(desk.keys("K<0.1.0>\n"), Some(marked));
}

#[test]
fn ignores_result_for_previous_page() {
    let mut desk = Desk::new(Powers::default());
    let before = desk.app.visit().spot.clone();
    desk.keys("2");
    desk.app.update(&before, Ok(Sheet { rows: processes(), ..Sheet::default() }), desk.now);
    assert_eq!(desk.app.visit().table.rows().len(), 0);
}

#[test]
fn refresh_interval_is_bounded() {
    let mut desk = Desk::new(Powers::default());
    desk.keys("++++++++++");
    assert_eq!(desk.app.interval, INTERVALS[0]);
    desk.keys("----------");
    assert_eq!(desk.app.interval, INTERVALS[6]);
    assert_eq!((desk.keys(" "), desk.keys(" ")), (None, Some(Effect::Read)));
}
