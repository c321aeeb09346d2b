//! Rendering tests at the smallest supported screen size.

use std::time::Duration;

use beamline_node::NodeName;
use beamline_observe::trouble::Trouble;
use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

use super::super::app::Powers;
use super::super::sheet::{Cell, Goes, Sheet};
use super::*;

const COLUMNS: &[Column] =
    &[Column::text("pid", "Pid"), Column::number("memory", "Memory"), Column::text("current", "Current function")];

struct Desk {
    app: App,
    now: Instant,
    ascii: bool,
}

impl Desk {
    fn new(view: View) -> Desk {
        let node: NodeName = "a@127.0.0.1".parse().expect("a name");
        let app = App::new(node, view, Powers { destructive: true, reveal: false }, Duration::from_secs(2));
        Desk { app, now: Instant::now(), ascii: false }
    }

    fn update(&mut self, result: Result<Sheet, Trouble>) {
        let spot = self.app.visit().spot.clone();
        self.app.update(&spot, result, self.now);
    }

    fn press(&mut self, code: KeyCode) {
        self.app.press(KeyEvent::new(code, KeyModifiers::NONE), self.now);
    }

    fn render(&mut self, width: u16, height: u16) -> Vec<String> {
        let mut terminal = Terminal::new(TestBackend::new(width, height)).expect("a terminal");
        let look = Look { ascii: self.ascii };
        terminal.draw(|frame| draw(frame, &mut self.app, look, self.now)).expect("drawing should succeed");
        let cells = terminal.backend().buffer().content().chunks(usize::from(width));
        let line = |cells: &[ratatui::buffer::Cell]| cells.iter().map(|cell| cell.symbol()).collect::<String>();
        cells.map(|cells| line(cells).trim_end().to_owned()).collect()
    }
}

fn processes(count: usize) -> Sheet {
    let node: NodeName = "a@127.0.0.1".parse().expect("a name");
    let row = |number: usize| {
        let pid = format!("<0.{number}.0>");
        let cells = [Cell::text(&pid), Cell::bytes(1024 * number as u64), Cell::text("gen_server:loop/7")];
        Row::new(&pid, cells).goes(Goes::Process { node: node.clone(), pid })
    };
    let summary = format!("{count} of 100 057 processes");
    Sheet { columns: COLUMNS, rows: (1..=count).map(row).collect(), summary, ..Sheet::default() }
}

#[test]
fn a_table_fits_into_eighty_columns() {
    let mut desk = Desk::new(View::Processes);
    assert!(desk.render(80, 24)[23].starts_with(" loading "));
    desk.update(Ok(processes(200)));
    let screen = desk.render(80, 24);
    assert_eq!(screen[0], " 1 nodes  2 procs  3 apps  4 load  5 net  6 tables  7 dist  8 checks  9 events");
    assert_eq!(screen[1], " Processes on a@127.0.0.1   200 of 100 057 processes");
    assert_eq!(screen[2], "Pid          Memory  Current function");
    assert_eq!(screen[3], "<0.1.0>     1.0 KiB  gen_server:loop/7");
    assert_eq!(screen[23], " every 2.0 s   ? keys  / search  n node  q quit");
    // The selected row is always visible.
    desk.press(KeyCode::End);
    assert_eq!(desk.render(80, 24)[22].split(' ').next(), Some("<0.200.0>"));
    desk.press(KeyCode::Home);
    assert_eq!(desk.render(80, 24)[3].split(' ').next(), Some("<0.1.0>"));
}

#[test]
fn lost_node_keeps_last_data_with_age_and_advice() {
    let mut desk = Desk::new(View::Processes);
    desk.update(Ok(processes(1)));
    desk.now += Duration::from_secs(12);
    let node: NodeName = "a@127.0.0.1".parse().expect("a name");
    desk.update(Err(Trouble::Lost { node, question: "erlang:processes".to_owned() }));
    let screen = desk.render(80, 24);
    assert!(screen[3].starts_with("<0.1.0>") && screen[23].starts_with(" from 12 s ago"), "{screen:#?}");
    assert!(screen.iter().any(|line| line == "Try: beamline doctor a@127.0.0.1"), "{screen:#?}");
}

#[test]
fn draws_ascii_charts() {
    let mut desk = Desk::new(View::Load);
    let chart = |title| Chart { title, now: "50 %".to_owned(), points: vec![f32::NAN, 0.0, 0.5, 1.0], top: Some(1.0) };
    let charts = vec![chart("Schedulers busy"), chart("Memory"), chart("Processes")];
    desk.update(Ok(Sheet { charts, ..Sheet::default() }));
    desk.ascii = true;
    let screen = desk.render(80, 8);
    assert!(screen[2].starts_with("Schedulers busy  50 %") && screen[2].contains("Memory  50 %"), "{screen:#?}");
    assert!(screen.iter().any(|line| line.contains('#')) && screen.iter().all(|line| line.is_ascii()), "{screen:#?}");
}

#[test]
fn draws_at_any_terminal_size() {
    for view in [View::Processes, View::Load] {
        let mut desk = Desk::new(view);
        let charts = vec![Chart { title: "x", now: "1".to_owned(), points: vec![1.0; 300], top: None }];
        let charts = if view == View::Load { charts } else { Vec::new() };
        desk.update(Ok(Sheet { charts, notes: vec!["A long note. ".repeat(50)], ..processes(50) }));
        for (width, height) in [(1, 1), (3, 2), (10, 4), (300, 100)] {
            desk.render(width, height);
        }
    }
}
