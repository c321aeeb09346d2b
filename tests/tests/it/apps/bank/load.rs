//! Clients that retry each request under its key on one node after another, and keep their own books.

use std::assert_matches;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::thread::{JoinHandle, sleep};
use std::time::Duration;

use whole_clusters::bank::post;
use whole_clusters::{DEADLINE, wait_until};

use crate::common::Database;

const ACCOUNTS: usize = 23;
const CLIENTS: usize = 12;

#[derive(Default)]
struct Books {
    balances: Mutex<[i64; ACCOUNTS]>,
    events: AtomicU64,
    is_closed: AtomicBool,
}

pub(crate) struct Load {
    books: Arc<Books>,
    clients: Vec<JoinHandle<()>>,
}

impl Load {
    pub(crate) fn start(nodes: &[String]) -> Load {
        let books = Arc::<Books>::default();
        let spawn = |client| {
            let books = Arc::clone(&books);
            let nodes = nodes.to_vec();
            std::thread::spawn(move || run_client(client, &nodes, &books))
        };
        Load { clients: (0..CLIENTS).map(spawn).collect(), books }
    }

    pub(crate) fn wait_for_progress(&self) {
        let goal = self.books.events.load(Relaxed) + 150;
        wait_until("requests succeed", 2 * DEADLINE, || {
            (self.books.events.load(Relaxed) >= goal).then_some(()).ok_or("too few")
        });
    }

    /// Waits for every request and every transfer, and compares the database with the books.
    pub(crate) fn finish(self, database: &Database) {
        self.books.is_closed.store(true, Relaxed);
        wait_until("all requests end", 2 * DEADLINE, || {
            self.clients.iter().all(JoinHandle::is_finished).then_some(()).ok_or("some retry")
        });
        for client in self.clients {
            client.join().expect("a client should not fail");
        }
        let sql = |query: &str| database.sql(query).expect("a database");
        wait_until("all transfers arrive", DEADLINE, || {
            sql("SELECT id FROM beamline_tasks_v1").pop().map_or(Ok(()), Err)
        });
        let expected = self.books.balances.lock().expect("not poisoned").map(|balance| balance.to_string());
        assert_eq!(sql("SELECT state ->> 'balance' FROM beamline_states ORDER BY CAST(id AS integer)"), expected);
        let events = [self.books.events.load(Relaxed).to_string()];
        assert_eq!(sql("SELECT count(*) FROM beamline_events"), events);
        assert_eq!(sql("SELECT sum(last_event) FROM beamline_states_v1"), events);
        println!("the balances are exact after {} movements", events[0]);
    }
}

fn run_client(client: usize, nodes: &[String], books: &Books) {
    let mut nodes = nodes.iter().cycle().skip(client);
    for number in (client..).step_by(CLIENTS).take_while(|_| !books.is_closed.load(Relaxed)) {
        let account = number % ACCOUNTS;
        let cents = (number % 97 + 1) as i64;
        let to = (number % 5 > 0).then_some(number / 7 % ACCOUNTS);
        let (route, body) = match to {
            Some(to) => {
                ("transfers", format!(r#"{{"to": "{to}", "cents": {cents}, "after_ms": {}}}"#, number / 5 % 2 * 1500))
            }
            None => ("deposits", format!(r#"{{"cents": {cents}}}"#)),
        };
        let mut attempt = || loop {
            sleep(Duration::from_millis(20));
            match post(
                nodes.next().expect("a node"),
                &format!("{account}/{route}"),
                &number.to_string(),
                &body,
                Duration::from_secs(1),
            ) {
                Ok((503, _)) | Err(_) => {}
                Ok(response) => return response,
            }
        };
        let response = attempt();
        if number % 11 == 0 {
            assert_eq!(attempt(), response, "a repeat gets the first reply");
        }
        assert_matches!(response.0, 200 | 422, "{response:?}");
        if response.0 == 200 {
            let mut balances = books.balances.lock().expect("not poisoned");
            balances[to.unwrap_or(account)] += cents;
            balances[account] -= to.map_or(0, |_| cents);
            books.events.fetch_add(1 + u64::from(to.is_some()), Relaxed);
        }
    }
}
