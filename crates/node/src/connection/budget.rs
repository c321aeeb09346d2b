//! The byte budget of a send queue.
//!
//! Without contention it is a plain counter under the queue's lock. Senders that have to wait use a semaphore, and are
//! served in FIFO order.

use std::sync::Arc;

use tokio::sync::Semaphore;

#[derive(Debug)]
pub(super) struct SendBudget {
    size: usize,
    /// The free bytes, while no sender is waiting.
    free: usize,
    /// The number of waiting senders. Released bytes go to them first.
    waiting: usize,
    semaphore: Arc<Semaphore>,
}

impl SendBudget {
    pub(super) fn new(size: usize) -> SendBudget {
        SendBudget { size, free: size, waiting: 0, semaphore: Arc::new(Semaphore::new(0)) }
    }

    /// Takes `amount` bytes. Returns `false` if too few are free or other senders are waiting.
    pub(super) fn take(&mut self, amount: usize) -> bool {
        let is_free = self.waiting == 0 && amount <= self.free;
        if is_free {
            self.free -= amount;
        }
        is_free
    }

    pub(super) fn release(&mut self, amount: usize) {
        if self.waiting == 0 {
            self.free += amount;
        } else if amount > 0 {
            self.semaphore.add_permits(amount);
        }
    }

    /// Registers a waiting sender and returns the semaphore to wait on. The sender keeps its bytes by forgetting the
    /// permit, and must call [`SendBudget::remove_waiter`] afterwards.
    pub(super) fn add_waiter(&mut self) -> Arc<Semaphore> {
        self.waiting += 1;
        self.semaphore.add_permits(std::mem::take(&mut self.free));
        Arc::clone(&self.semaphore)
    }

    pub(super) fn remove_waiter(&mut self) {
        self.waiting -= 1;
        if self.waiting == 0 {
            self.free += self.semaphore.forget_permits(usize::MAX);
        }
    }

    /// Wakes all waiting senders with an error.
    pub(super) fn close(&mut self) {
        self.semaphore.close();
    }

    /// Returns the number of bytes in use.
    pub(super) fn taken(&self) -> usize {
        self.size.saturating_sub(self.free + self.semaphore.available_permits())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Waits for capacity like a sender does.
    async fn wait(semaphore: Arc<Semaphore>, amount: u32) -> usize {
        let permit = semaphore.acquire_many(amount).await.expect("the semaphore is open");
        permit.forget();
        amount as usize
    }

    #[tokio::test]
    async fn serves_waiters_in_order_without_losing_capacity() {
        let mut budget = SendBudget::new(100);
        assert!(budget.take(70) && !budget.take(40) && budget.taken() == 70);
        let all = tokio::spawn(wait(budget.add_waiter(), 100));
        tokio::task::yield_now().await;
        let few = tokio::spawn(wait(budget.add_waiter(), 10));
        tokio::task::yield_now().await;
        assert!(!budget.take(1), "waiting senders go first");
        budget.release(30);
        tokio::task::yield_now().await;
        assert!(!all.is_finished() && !few.is_finished(), "the second waits for the first");
        budget.release(40);
        assert_eq!(all.await.unwrap(), 100);
        budget.remove_waiter();
        assert!(!budget.take(0), "one sender is still waiting");
        budget.release(100);
        assert_eq!(few.await.unwrap(), 10);
        budget.remove_waiter();
        assert_eq!(budget.taken(), 10);
        assert!(budget.take(90) && !budget.take(1));
        budget.release(100);
        assert_eq!(budget.taken(), 0);
        // A cancelled sender does not consume capacity.
        assert!(budget.take(60));
        let cancelled = tokio::spawn(wait(budget.add_waiter(), 50));
        tokio::task::yield_now().await;
        cancelled.abort();
        assert!(cancelled.await.is_err());
        budget.remove_waiter();
        assert!(budget.taken() == 60 && budget.take(40));
    }
}
