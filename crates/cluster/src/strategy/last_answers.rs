//! Queries many hosts concurrently and keeps each host's last answer. Used by strategies that query epmd on every host.

use std::{
    collections::{BTreeSet, HashMap},
    fmt::{Debug, Display},
    hash::Hash,
    time::Duration,
};

use tokio::{task::JoinSet, time::timeout};
use tracing::debug;

/// The maximum number of concurrent queries.
const MAX_QUERIES: usize = 128;

/// The last answer of each host.
#[derive(Debug)]
pub(super) struct LastAnswers<H, A> {
    answers: HashMap<H, A>,
}

impl<H, A> Default for LastAnswers<H, A> {
    fn default() -> Self {
        Self { answers: HashMap::new() }
    }
}

impl<H, A> LastAnswers<H, A>
where
    H: Clone + Debug + Ord + Hash + Send + 'static,
    A: Send + 'static,
{
    /// Queries `hosts` and forgets all other hosts. A host that fails or exceeds `deadline` keeps its last answer.
    /// Returns whether any host answered.
    pub(super) async fn refresh<E, F>(
        &mut self,
        hosts: &BTreeSet<H>,
        deadline: Duration,
        query: impl Fn(H) -> F,
    ) -> bool
    where
        E: Display + Send + 'static,
        F: Future<Output = Result<A, E>> + Send + 'static,
    {
        self.answers.retain(|host, _| hosts.contains(host));
        let mut waiting = hosts.iter().cloned();
        let mut queries = JoinSet::new();
        let mut any_answered = false;
        loop {
            while queries.len() < MAX_QUERIES
                && let Some(host) = waiting.next()
            {
                let reply = timeout(deadline, query(host.clone()));
                queries.spawn(async move { (host, reply.await) });
            }
            match queries.join_next().await {
                Some(Ok((host, Ok(Ok(answer))))) => {
                    any_answered = true;
                    self.answers.insert(host, answer);
                }
                Some(Ok((host, Ok(Err(error))))) => debug!("no answer from {host:?}: {error}"),
                Some(Ok((host, Err(_)))) => debug!("no answer from {host:?} within {deadline:?}"),
                Some(Err(error)) => debug!("a query failed: {error}"),
                None => return any_answered,
            }
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&H, &A)> {
        self.answers.iter()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    };

    use super::*;

    const DEADLINE: Duration = Duration::from_secs(5);

    fn sorted(answers: &LastAnswers<usize, usize>) -> Vec<(usize, usize)> {
        let mut all: Vec<_> = answers.iter().map(|(host, answer)| (*host, *answer)).collect();
        all.sort_unstable();
        all
    }

    #[tokio::test(start_paused = true)]
    async fn unresponsive_host_keeps_its_last_answer() {
        let mut answers = LastAnswers::default();
        let hosts = BTreeSet::from([1, 2, 3]);
        assert!(answers.refresh(&hosts, DEADLINE, async |host| Ok::<_, String>(host * 10)).await);
        // Host 1 hangs, host 2 fails, and host 3 returns a new answer.
        let query = async |host| match host {
            1 => std::future::pending().await,
            2 => Err("refused"),
            _ => Ok(31),
        };
        assert!(answers.refresh(&hosts, DEADLINE, query).await);
        assert_eq!(sorted(&answers), [(1, 10), (2, 20), (3, 31)]);
        // Hosts that are no longer queried are forgotten.
        assert!(!answers.refresh(&BTreeSet::from([2]), DEADLINE, query).await);
        assert_eq!(sorted(&answers), [(2, 20)]);
    }

    #[tokio::test(start_paused = true)]
    async fn limits_concurrent_queries() {
        let running = Arc::new(AtomicUsize::new(0));
        let peak = Arc::new(AtomicUsize::new(0));
        let query = |host: usize| {
            let running = running.clone();
            let peak = peak.clone();
            async move {
                peak.fetch_max(running.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
                tokio::time::sleep(Duration::from_millis(1)).await;
                running.fetch_sub(1, Ordering::SeqCst);
                Ok::<_, String>(host)
            }
        };
        let mut answers = LastAnswers::default();
        assert!(answers.refresh(&(0..1000).collect(), DEADLINE, query).await);
        assert_eq!(answers.iter().count(), 1000);
        assert_eq!(peak.load(Ordering::SeqCst), MAX_QUERIES);
    }
}
