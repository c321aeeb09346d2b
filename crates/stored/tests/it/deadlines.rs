//! Alarms and messages run by their stored times, whatever wakes their entity.

use std::time::SystemTime;

use beamline::prelude::*;
use beamline::stored::{Statement, Store};
use beamline::{Context, EntitySet, Outcome, testing};
use beamline_stored::internal::{Backend, Query, Time};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::valve::{Valve, valve};

const MINUTE: Duration = Duration::from_secs(60);

#[derive(Default, Deserialize, Serialize)]
struct Diary(Vec<String>);

#[beamline::entity(kind = "diary", id = u8, stored)]
impl Diary {
    pub async fn lines(&self) -> String {
        self.0.join(" ")
    }

    pub async fn set(&mut self, cx: &mut Context<Self>, line: String, time: SystemTime) {
        cx.alarm(&line, time).ring(line, time);
    }

    pub async fn write(&mut self, cx: &mut Context<Self>, line: String, sent: SystemTime) -> Outcome {
        match line.as_str() {
            "fail" => return Err("as requested".into()),
            "flaky" if cx.now() < sent + MINUTE => return Err("not yet".into()),
            "slow" | "flaky" => sleep(Duration::from_millis(150)).await,
            "cancel" => cx.cancel_alarm("END"),
            "move" => self.set(cx, "END".into(), sent + MINUTE * 5 / 2).await,
            _ => {}
        }
        self.0.push(line);
        Ok(())
    }

    #[alarm]
    async fn ring(&mut self, cx: &mut Context<Self>, line: String, time: SystemTime) {
        match line.as_str() {
            "CHAIN" => self.set(cx, "LINK".into(), time + MINUTE * 3 / 2).await,
            "STUCK" if self.0.len() < 3 => self.set(cx, line.clone(), SystemTime::UNIX_EPOCH).await,
            _ => {}
        }
        self.0.push(line);
    }
}

#[derive(Default, Deserialize, Serialize)]
struct Author;

#[beamline::entity(kind = "author", id = u8, stored)]
impl Author {
    pub async fn send(&self, cx: &mut Context<Self>, line: String) {
        let now = cx.now();
        cx.send::<Diary>(0).write(line, now);
    }
}

async fn start(store: &Store) -> Outcome<(Node, EntitySet<DiaryClient>)> {
    let node = testing::node().await?;
    let diaries = node.host::<Diary>().store(store.clone()).start().await?;
    Ok((node, diaries))
}

fn system_time(time: Time) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(time.0.unsigned_abs())
}

fn commit_to_outbox(valve: &Valve, line: &str, number: u32, sent: Time) -> Outcome {
    let statement = Statement::to::<Diary>(0).write(line.into(), system_time(sent))?;
    Ok(valve.memory.send(statement.parameter(), number.into(), sent, 256)?)
}

/// Stores a word a minute while the diary has no host, and returns what it then writes. Capitals are alarms, `1:a` comes from
/// author 1, and the others from the outbox.
async fn after_downtime(script: &str, wait: Duration) -> Outcome<String> {
    let (valve, store) = valve();
    let words = || (1..).zip(script.split(' '));
    let is_alarm = |word: &str| word.starts_with(char::is_uppercase);
    let (node, diaries) = start(&store).await?;
    let origin = system_time(valve.now());
    for (place, word) in words().filter(|(_, word)| is_alarm(word)) {
        diaries.get(0).set(word.into(), origin + MINUTE * place).await?;
    }
    node.drain(MINUTE).await;
    let node = testing::node().await?;
    let authors = node.host::<Author>().store(store.clone()).start().await?;
    for (place, word) in words() {
        valve.memory.advance(MINUTE);
        match word.split_once(':') {
            Some((author, line)) => authors.get(author.parse::<u8>()?).send(line.into()).await?,
            None if is_alarm(word) => {}
            None => commit_to_outbox(&valve, word, place, valve.now())?,
        }
    }
    valve.memory.advance(MINUTE);
    let (_node, diaries) = start(&store).await?;
    sleep(wait).await;
    Ok(diaries.get(0).lines().await?)
}

#[tokio::test(start_paused = true)]
async fn read_changes_no_outcome_after_downtime() -> Outcome {
    let many = |word: &str| [word; 70].join(" ");
    let alarms = Vec::from_iter((0..70).map(|number| format!("a A{number}"))).join(" ");
    for (script, expected) in [
        ("1:a 2:b c END 1:d MORE e", "a b c END d MORE e"),
        ("slow 1:slow a END b", "slow slow a END b"),
        ("fail a 1:fail 1:b END c", "a END c"),
        ("cancel END a", "cancel a"),
        ("move END a b", "move a END b"),
        ("CHAIN a b", "CHAIN a LINK b"),
        ("STUCK a", "STUCK a"),
        (&format!("{} 1:b END", many("a")), &format!("{} b END", many("a"))),
        (&format!("a 1:b END {}", many("c")), &format!("a b END {}", many("c"))),
        (&alarms, &alarms),
    ] {
        for wait in [Duration::ZERO, Duration::from_secs(7)] {
            let lines = after_downtime(&format!("{script} LAST"), wait).await?;
            assert_eq!(lines.trim_end_matches(" STUCK"), format!("{expected} LAST"), "read after {wait:?}");
        }
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn messages_behind_a_slow_retry_keep_their_place() -> Outcome {
    behind_a_retry(1, "flaky slow paid END").await
}

#[tokio::test(start_paused = true)]
async fn many_messages_behind_a_retry_follow_the_alarm_with_and_without_a_read() -> Outcome {
    behind_a_retry(70, &format!("flaky END slow{}", " paid".repeat(70))).await
}

async fn behind_a_retry(payments: usize, expected: &str) -> Outcome {
    for wait in [Duration::ZERO, Duration::from_secs(7)] {
        let (valve, store) = valve();
        let (node, diaries) = start(&store).await?;
        let authors = node.host::<Author>().store(store.clone()).start().await?;
        diaries.get(0).set("END".into(), system_time(valve.now()) + 5 * MINUTE).await?;
        for line in ["flaky", "slow"].into_iter().chain(vec!["paid"; payments]) {
            authors.get(1).send(line.into()).await?;
        }
        sleep(Duration::from_secs(5)).await;
        node.drain(MINUTE).await;
        assert_eq!(
            valve.memory.tasks().iter().filter(|task| task.due.is_none()).count(),
            payments + 1,
            "they are blocked"
        );
        valve.memory.advance(10 * MINUTE);
        let (_node, diaries) = start(&store).await?;
        sleep(wait).await;
        diaries.get(0).lines().await?;
        sleep(Duration::from_secs(3)).await;
        assert_eq!(diaries.get(0).lines().await?, expected, "read after {wait:?}");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn old_transaction_precedes_the_alarm_of_a_busy_entity() -> Outcome {
    let (valve, store) = valve();
    let (_node, diaries) = start(&store).await?;
    let diary = diaries.get(0);
    let long_ago = Time(valve.now().0 - 3_600_000);
    let full_searches = || valve.count(|query| matches!(query, Query::DueQueues { since: Time::MIN, .. }));
    let mut while_quiet = 0;
    for round in 0..45 {
        commit_to_outbox(&valve, "paid", round, long_ago)?;
        diary.set("END".into(), system_time(valve.now()) + Duration::from_millis(10)).await?;
        // Either the call or the poll comes first.
        sleep(Duration::from_millis(if round % 2 == 0 { 11 } else { 300 })).await;
        assert_eq!(diary.lines().await?, vec!["paid END"; round as usize + 1].join(" "));
        if round == 35 {
            while_quiet = full_searches();
        }
    }
    assert_eq!(full_searches(), while_quiet, "each would pass over all deleted rows");
    Ok(())
}
