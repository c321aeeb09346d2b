//! Tests on real nodes that the filters of `health` and `logs` spare the processes that log, the log, and the logger.

use std::time::Duration;

use crate::agents::logs::{Level, LogEvent, LogJob};
use crate::agents::{AgentClient, Update};
use beamline_node::NodeName;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use whole_clusters::{Beam, DEADLINE, Epmd, Otp, for_each_otp};

use super::live_counting::{report_until, watch_until};
use super::live_failures::start;
use crate::log_handler::{log_handler_rejection, log_handler_shortage};
use crate::real_cluster_tests::TestSampler;

/// Notes the words that 50 sessions have without a tool.
const USUAL: &str = "usual = Counting.words(Counting.connect(50))";
const ARE_SMALL: &str = "Counting.words(sessions) <= usual";

/// The agent of `beamline logs`.
struct Logs<'a> {
    tool: &'a TestSampler,
    updates: mpsc::Receiver<(NodeName, Update<LogEvent>)>,
    _stop: watch::Sender<bool>,
}

impl<'a> Logs<'a> {
    fn start(tool: &'a TestSampler, shop: &Beam, rate: u16) -> Logs<'a> {
        let (stop, stopped) = watch::channel(false);
        let (sender, mut updates) = mpsc::channel(1000);
        let client = AgentClient {
            node: tool.node.clone(),
            job: LogJob(Level::Debug, rate, false),
            timeout: DEADLINE,
            duration: Duration::MAX,
            stop: stopped,
            updates: sender,
        };
        let first = tool.runtime.block_on(async {
            client.attach(shop.name().parse().expect("a name"));
            updates.recv().await
        });
        assert!(matches!(first, Some((_, Update::Ready))));
        Logs { tool, updates, _stop: stop }
    }

    fn expect(&mut self, words: &str) {
        let has_words = |event: &LogEvent| matches!(event, LogEvent::Log(_, _, _, text) if text.contains(words));
        let search = async {
            while let Some((_, Update::Events(events))) = self.updates.recv().await {
                if events.iter().any(has_words) {
                    return true;
                }
            }
            false
        };
        assert_eq!(self.tool.runtime.block_on(async { timeout(DEADLINE, search).await }), Ok(true), "{words}");
    }
}

fn heavy_idle_processes_that_log_are_shrunk_or_charged(otp: Otp) {
    let epmd = Epmd::beamline();
    let mut shop = start(otp, &epmd, "");
    shop.eval(USUAL);
    let observer = TestSampler::of(&[shop.name()], &epmd);
    watch_until(&mut shop, &[&observer], "Counting.filters()", "[:null]");
    shop.eval("sessions = Counting.connect(50); :ok");
    watch_until(&mut shop, &[&observer], ARE_SMALL, "true");

    // The worker takes in what the helper reports for processes that must not be collected.
    shop.eval(
        "{:monitors, all} = Process.info(Process.whereis(:beamline_errors_1), :monitors); \
         [worker] = for {:process, pid} <- all, node(pid) == node(), do: pid; \
         :erlang.trace(worker, true, [:receive]); Counting.connect(1, max_heap_size: 1_000_000); :ok",
    );
    let charged = "receive do: ({:trace, _, :receive, {:retained, 16384}} -> true), after: (0 -> false)";
    watch_until(&mut shop, &[&observer], charged, "true");
}

fn heavy_logs_spares_the_log_and_the_processes_that_log(otp: Otp) {
    let epmd = Epmd::beamline();
    let mut shop = start(otp, &epmd, "");
    shop.eval(":ok = Shop.Tally.add(:default, %{level: :warning, formatter: {Counting, %{}}})");
    // Newer releases give the handler `default` filters that stop Elixir's events.
    shop.eval(":ok = :logger.update_handler_config(:default, %{filters: [], filter_default: :log})");
    shop.eval(USUAL);
    let tool = TestSampler::of(&[], &epmd);
    shop.eval("full = Counting.start_sessions(); :ok");
    shop.eval_until("Enum.all?(full, &(Process.info(&1, :status) == {:status, :waiting}))", "true");
    shop.eval("full_words = Counting.words(full)");
    let mut logs = Logs::start(&tool, &shop, 20);
    shop.eval("Enum.each(full, &send(&1, :fail))");
    logs.expect("{string,");
    shop.eval_until("Counting.words(full) <= full_words", "true");

    shop.eval("sessions = Counting.connect(50); :ok");
    shop.eval_until(ARE_SMALL, "true");

    shop.eval(":logger.set_primary_config(:level, :all)");
    assert_eq!(shop.eval("Counting.log_large(:notice)"), ":normal");
    logs.expect("could exceed its max_heap_size");

    // The filter of `Beamline.Activity` is known to redact nothing.
    shop.eval(":ok = :logger.add_handler_filter(:default, :beamline_activity, {fn _, _ -> :ignore end, nil})");
    shop.eval(":logger.error(~c\"~p\", [:readable])");
    logs.expect("[readable]");

    shop.eval(":ok = :logger.add_handler_filter(:default, :once, {&Counting.once/2, :ets.new(:seen, [:public])})");
    shop.eval("before = Shop.Tally.count(:default); for n <- 1..10, do: :logger.error(~c\"line ~p\", [n])");
    assert_eq!(shop.eval("Shop.Tally.count(:default) - before"), "10");
    logs.expect("has a filter that may redact it");
}

fn heavy_logger_with_a_heap_limit_never_copies_too_many_keys(otp: Otp) {
    let epmd = Epmd::beamline();
    let mut shop = start(otp, &epmd, "");
    shop.eval(":ok = :logger.set_handler_config(:null, :level, :none); Counting.limit_logger(1_000_000)");
    let tool = TestSampler::of(&[], &epmd);
    let name: NodeName = shop.name().parse().expect("a name");
    let rejection = || tool.runtime.block_on(log_handler_rejection(&tool.node, &name, DEADLINE));
    assert_eq!(rejection(), None);

    shop.eval("Counting.add_texts(4500)");
    let reason = rejection().expect("a rejection");
    assert!(reason.contains("its logger has a max_heap_size of"), "{reason}");
    let shortage = tool.runtime.block_on(async { timeout(DEADLINE, log_handler_shortage(&tool.node, &name)).await });
    assert!(!shortage.expect("a shortage").can_clean_up);

    report_until(&TestSampler::of(&[shop.name()], &epmd), "no log handler admits errors");
    assert_eq!(shop.eval("Counting.filters()"), "[]");
}

for_each_otp!(
    heavy_idle_processes_that_log_are_shrunk_or_charged,
    heavy_logs_spares_the_log_and_the_processes_that_log,
    heavy_logger_with_a_heap_limit_never_copies_too_many_keys,
);
