//! Which pages a search asks for.

use super::*;

const TIME: Time = Time(10_000_000);

fn view(token: u64, seconds: u64) -> View {
    View { shards: vec![(3, token)], now: Duration::from_secs(seconds), time: TIME }
}

fn group(id: &str, due: Time, count: usize, unannounced: usize) -> DueGroup {
    DueGroup { id: Some(id.into()), since: due, until: due, count, unannounced }
}

#[test]
fn shard_that_returns_between_two_polls_restarts_the_search() {
    let mut search = Search::new(0, TIME);
    let mut agenda = Agenda::default();
    for (token, is_new, period) in [(1, true, FAILOVER_TIME), (1, false, POLL_OVERLAP), (2, true, FAILOVER_TIME)] {
        let view = view(token, 0);
        assert_eq!(search.notice_arrivals(&view), is_new);
        assert_eq!(search.next_poll(&view, &mut agenda).expect("a poll").since, TIME.before(period));
        assert_eq!(search.polled(Vec::new(), &mut agenda, TIME), POLL_INTERVAL);
        assert_eq!(search.sweep.next_page(&view, &agenda, Beat::Between).is_some(), is_new);
        search.sweep.answered(Vec::new(), &mut agenda, view.now);
    }
}

#[test]
fn poll_leaves_a_young_message_to_its_sender() {
    let mut search = Search::new(0, TIME);
    let mut agenda = Agenda::default();
    search.next_poll(&view(1, 0), &mut agenda);
    let old = group("old", TIME.before(DELIVERY_TIME), 1, 0);
    search.polled(vec![old, group("young", TIME, 1, 0), group("alarm", TIME, 1, 1)], &mut agenda, TIME);
    assert_eq!(["old", "young", "alarm"].map(|id| agenda.contains(&id.into())), [true, false, true]);
}

#[test]
fn routine_sweep_keeps_to_the_beat_and_rests_after_slow_work() {
    let mut sweep = Sweep::new();
    let mut agenda = Agenda::default();
    assert!(sweep.next_page(&view(1, 0), &agenda, Beat::Tick).is_none());
    assert!(sweep.next_page(&view(1, 0), &agenda, Beat::Round).is_some());
    sweep.answered(vec![group("a", Time(5), LIST, 0)], &mut agenda, Duration::ZERO);
    assert!(sweep.next_page(&view(1, 0), &agenda, Beat::Between).is_none());
    assert_eq!(sweep.next_page(&view(1, 0), &agenda, Beat::Tick).expect("a page").since, Time(5));
    sweep.record_time(Duration::from_secs(1));
    sweep.answered(Vec::new(), &mut agenda, Duration::ZERO);
    assert_eq!(sweep.oldest(), Some(Time(5)));
    assert!(sweep.next_page(&view(1, 49), &agenda, Beat::Round).is_none());
    assert!(sweep.next_page(&view(1, 50), &agenda, Beat::Round).is_some());
}

#[test]
fn page_in_flight_does_not_undo_a_restart() {
    let mut search = Search::new(1, TIME);
    let mut agenda = Agenda::default();
    let view = view(1, 0);
    search.sweep.next_page(&view, &agenda, Beat::Round);
    let page = search.jobs.next_page(&view).expect("a page");
    search.restart();
    search.sweep.answered(Vec::new(), &mut agenda, view.now);
    search.jobs.answered(page, false, Time::MAX);
    assert_eq!(search.sweep.next_page(&view, &agenda, Beat::Between).expect("a page").since, Time::MIN);
    assert_eq!(search.jobs.next_page(&view), Some(page));
}

#[test]
fn search_reads_all_running_jobs_and_the_first_of_each_lane() {
    assert_eq!(JobSearch::new(0).next_page(&view(1, 0)), None);
    let mut jobs = JobSearch::new(2);
    for (list, since, has_jobs, rest) in [
        (List::Running, Time::MIN, true, Time(5)),
        (List::Running, Time(5), true, Time::MAX),
        (List::Waiting(0), Time::MIN, false, Time::MIN),
        (List::Waiting(0), Time(1), true, Time(9)),
        (List::Waiting(1), Time::MIN, false, TIME),
    ] {
        let page = jobs.next_page(&view(1, 0)).expect("a page");
        assert_eq!((page.list, page.since), (list, since));
        jobs.answered(page, has_jobs, rest);
    }
    assert_eq!(jobs.next_page(&view(1, 0)), None);
    assert_eq!(jobs.next_page(&view(1, 29)), None);
    assert!(jobs.next_page(&view(1, 30)).is_some());
    jobs.got_stuck(TIME);
    assert_eq!(jobs.next_page(&view(1, 30)).expect("a page").since, TIME.before(Duration::from_mins(10)));
}
