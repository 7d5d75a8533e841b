//! A bounded queue of messages for one connection.
//!
//! Messages are added without waiting; one task writes all that wait in one call. Messages count until they are written, which
//! reveals a peer that does not read. Many outboxes may share a budget, because the sum of their limits would be too large.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use proxy::Unsent;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::Notify;

pub struct Outbox {
    limit: usize,
    budget: Arc<Budget>,
    state: Mutex<State>,
    filled: Notify,
    emptied: Notify,
}

#[derive(Default)]
struct State {
    waiting: Vec<Bytes>,
    /// Of waiting messages and those being written.
    cost: usize,
}

/// A common limit of several outboxes.
pub struct Budget {
    limit: usize,
    spent: AtomicUsize,
}

/// Added to the size of each message. Otherwise a queue of two-byte keep-alives would need many times its limit in memory.
const OVERHEAD: usize = 64;

impl Outbox {
    /// `limit` is in bytes; an empty outbox accepts one message of any size.
    pub fn new(limit: usize) -> Outbox {
        Outbox::sharing(limit, Arc::new(Budget::new(usize::MAX)))
    }

    /// The same, with a shared budget.
    pub fn sharing(limit: usize, budget: Arc<Budget>) -> Outbox {
        Outbox { limit, budget, state: Mutex::default(), filled: Notify::new(), emptied: Notify::new() }
    }

    pub fn push(&self, message: Bytes) -> Result<(), Unsent> {
        let cost = message.len() + OVERHEAD;
        let mut state = self.state.lock();
        // A peer that reads in time is not affected by a budget that others use up.
        if state.cost > 0 && (state.cost + cost > self.limit || self.budget.lacks(cost)) {
            return Err(Unsent::Full);
        }
        state.cost += cost;
        self.budget.spend(cost);
        // The writer takes all waiting messages, so only the first must wake it.
        let wakes = state.waiting.is_empty();
        state.waiting.push(message);
        drop(state);
        if wakes {
            self.filled.notify_one();
        }
        Ok(())
    }

    /// Returns the bytes that are not written yet.
    pub fn queued(&self) -> usize {
        self.state.lock().cost
    }

    /// Writes all messages until the stream fails.
    pub async fn write_to(&self, mut stream: impl AsyncWrite + Unpin) -> std::io::Result<()> {
        loop {
            let (mut messages, cost) = self.take().await;
            let batch = if messages.len() == 1 { messages.remove(0) } else { concatenated(&messages) };
            stream.write_all(&batch).await?;
            stream.flush().await?;
            self.written(cost);
        }
    }

    /// Returns all waiting messages and their cost, for [`Outbox::written`].
    pub async fn take(&self) -> (Vec<Bytes>, usize) {
        loop {
            let waiting = self.unsent();
            if !waiting.is_empty() {
                let cost = waiting.iter().map(|message| message.len() + OVERHEAD).sum();
                return (waiting, cost);
            }
            self.filled.notified().await;
            // A worker of the pool runs a woken task first. The other ready tasks may add messages for the same write.
            if runtime::is_in_pool() {
                tokio::task::yield_now().await;
            }
        }
    }

    /// Removes and returns the waiting messages at once, as for a connection that could not be opened.
    pub fn unsent(&self) -> Vec<Bytes> {
        std::mem::take(&mut self.state.lock().waiting)
    }

    pub fn written(&self, cost: usize) {
        let mut state = self.state.lock();
        state.cost -= cost;
        self.budget.release(cost);
        if state.cost == 0 {
            self.emptied.notify_one();
        }
    }

    /// Returns when everything is written.
    pub async fn drained(&self) {
        while self.state.lock().cost > 0 {
            self.emptied.notified().await;
        }
    }
}

impl Drop for Outbox {
    fn drop(&mut self) {
        let left = self.state.get_mut().cost;
        self.budget.release(left);
    }
}

impl Budget {
    pub fn new(limit: usize) -> Budget {
        Budget { limit, spent: AtomicUsize::new(0) }
    }

    pub fn spent(&self) -> usize {
        self.spent.load(Ordering::Relaxed)
    }

    pub fn lacks(&self, cost: usize) -> bool {
        self.spent() + cost > self.limit
    }

    pub fn spend(&self, cost: usize) {
        self.spent.fetch_add(cost, Ordering::Relaxed);
    }

    pub fn release(&self, cost: usize) {
        self.spent.fetch_sub(cost, Ordering::Relaxed);
    }
}

fn concatenated(messages: &[Bytes]) -> Bytes {
    let mut batch = BytesMut::with_capacity(messages.iter().map(Bytes::len).sum());
    for message in messages {
        batch.extend_from_slice(message);
    }
    batch.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn waiting_messages_are_written_together_in_order() {
        let outbox = Outbox::new(1_000);
        for message in ["one", "two", "three"] {
            outbox.push(message.into()).unwrap();
        }

        assert_eq!(concatenated(&outbox.take().await.0), "onetwothree");
    }

    #[tokio::test]
    async fn messages_count_until_they_are_written() {
        let outbox = Outbox::new(2 * OVERHEAD + 5);
        outbox.push("1234".into()).unwrap();
        outbox.take().await;

        assert_eq!(outbox.push("56".into()), Err(Unsent::Full));
        assert_eq!(outbox.push("5".into()), Ok(()));
    }

    #[test]
    fn an_empty_queue_accepts_one_message_of_any_size() {
        let outbox = Outbox::new(5);

        assert_eq!(outbox.push("a large message".into()), Ok(()));
        assert_eq!(outbox.push("1".into()), Err(Unsent::Full));
    }

    #[test]
    fn small_messages_cannot_exceed_the_limit_in_memory() {
        let outbox = Outbox::new(10 * OVERHEAD);
        let pushed = (0..1_000).take_while(|_| outbox.push("\r\n".into()).is_ok()).count();

        assert_eq!(pushed, 9);
    }

    #[tokio::test]
    async fn a_used_up_budget_affects_only_outboxes_with_waiting_messages() {
        let budget = Arc::new(Budget::new(2 * OVERHEAD + 5));
        let (lagging, prompt) =
            (Outbox::sharing(1_000, budget.clone()), Outbox::sharing(1_000, budget.clone()));
        lagging.push("1234".into()).unwrap();

        assert_eq!(prompt.push("1234".into()), Ok(()));
        assert_eq!(lagging.push("5".into()), Err(Unsent::Full));
        assert_eq!(prompt.push("5".into()), Err(Unsent::Full));
    }

    #[tokio::test]
    async fn written_and_dropped_messages_are_returned_to_the_budget() {
        let budget = Arc::new(Budget::new(1_000));
        let outbox = Outbox::sharing(1_000, budget.clone());
        outbox.push("written".into()).unwrap();
        let write = outbox.write_to(tokio::io::sink());
        tokio::select! {
            biased;
            _ = write => {}
            () = outbox.drained() => {}
        }
        assert_eq!(budget.spent(), 0);

        outbox.push("never written".into()).unwrap();
        drop(outbox);

        assert_eq!(budget.spent(), 0);
    }
}
