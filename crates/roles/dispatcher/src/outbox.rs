//! A bounded queue of messages for one connection.
//!
//! Messages are added without waiting; one task writes all that wait in one call. Messages count until they are written, which
//! reveals a peer that does not read. Many outboxes may share a budget, because the sum of their limits would be too large.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use proxy::Unsent;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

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
    /// One of them must be written at once.
    is_urgent: bool,
    /// Of waiting messages and those being written.
    cost: usize,
    /// See [`Outbox::hurry`].
    hurried_at: Option<Instant>,
}

/// A common limit of several outboxes.
pub struct Budget {
    limit: usize,
    spent: AtomicUsize,
}

/// Added to the size of each message. Otherwise a queue of two-byte keep-alives would need many times its limit in memory.
const OVERHEAD: usize = 64;
/// The longest delay of a message of [`Outbox::push_later`].
const DELAY: Duration = Duration::from_millis(50);
/// The same for `HURRY_TIME` after [`Outbox::hurry`], and before its first call: a manager of 0.3.0 never reports that it waits.
const SHORT_DELAY: Duration = Duration::from_millis(5);
const HURRY_TIME: Duration = Duration::from_millis(200);
/// This many messages are worth a write of their own.
const MAX_DELAYED: usize = 64;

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
        self.add(message, true)
    }

    /// Adds a message that may be delayed. It is written with the next urgent one, or after `DELAY`: fewer and larger writes
    /// cost both ends less.
    pub fn push_later(&self, message: Bytes) -> Result<(), Unsent> {
        self.add(message, false)
    }

    /// Shortens the delay of the next messages, because the peer waits for some of them.
    pub fn hurry(&self) {
        self.state.lock().hurried_at = Some(Instant::now());
    }

    fn add(&self, message: Bytes, is_urgent: bool) -> Result<(), Unsent> {
        let cost = message.len() + OVERHEAD;
        let mut state = self.state.lock();
        // A peer that reads in time is not affected by a budget that others use up.
        if state.cost > 0 && (state.cost + cost > self.limit || self.budget.lacks(cost)) {
            return Err(Unsent::Full);
        }
        state.cost += cost;
        self.budget.spend(cost);
        let is_urgent = is_urgent || state.waiting.len() >= MAX_DELAYED;
        // The writer takes all waiting messages, so only the first must wake it, and the first urgent one.
        let wakes = state.waiting.is_empty() || (is_urgent && !state.is_urgent);
        state.is_urgent |= is_urgent;
        state.waiting.push(message);
        drop(state);
        if wakes {
            self.filled.notify_one();
        }
        Ok(())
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
        let mut is_due = false;
        loop {
            let is_empty = {
                let mut state = self.state.lock();
                if state.is_urgent || is_due {
                    state.is_urgent = false;
                    let waiting = std::mem::take(&mut state.waiting);
                    let cost = waiting.iter().map(|message| message.len() + OVERHEAD).sum();
                    return (waiting, cost);
                }
                state.waiting.is_empty()
            };
            if is_empty {
                self.filled.notified().await;
            } else {
                is_due = timeout(self.delay(), self.filled.notified()).await.is_err();
            }
            // A worker of the pool runs a woken task first. The other ready tasks may add messages for the same write.
            if threads::is_in_pool() {
                tokio::task::yield_now().await;
            }
        }
    }

    fn delay(&self) -> Duration {
        let is_hurried = self.state.lock().hurried_at.is_none_or(|at| at.elapsed() < HURRY_TIME);
        if is_hurried { SHORT_DELAY } else { DELAY }
    }

    /// Returns the messages that wait, for a connection that could not be opened.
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

    #[tokio::test(start_paused = true)]
    async fn a_message_that_may_be_delayed_is_written_with_the_next_urgent_one_or_soon_after() {
        let (outbox, started) = (Outbox::new(1_000), tokio::time::Instant::now());
        outbox.push_later("later".into()).unwrap();

        let (taken, ()) = tokio::join!(outbox.take(), async { outbox.push("now".into()).unwrap() });
        assert_eq!((concatenated(&taken.0), started.elapsed()), ("laternow".into(), Duration::ZERO));

        outbox.push_later("alone".into()).unwrap();
        assert_eq!(concatenated(&outbox.take().await.0), "alone");
        assert!((SHORT_DELAY..DELAY).contains(&started.elapsed()), "the peer has never asked");
    }

    #[tokio::test(start_paused = true)]
    async fn the_delay_is_short_while_the_peer_waits_and_many_messages_have_none() {
        let outbox = Outbox::new(100_000);
        let delay_of = async |messages: usize| {
            let started = Instant::now();
            for _ in 0..messages {
                outbox.push_later("later".into()).unwrap();
            }
            outbox.take().await;
            started.elapsed()
        };

        outbox.hurry();
        assert!(delay_of(1).await < 2 * SHORT_DELAY);

        tokio::time::advance(HURRY_TIME).await;
        assert!(delay_of(1).await >= DELAY);
        assert_eq!(delay_of(MAX_DELAYED + 1).await, Duration::ZERO);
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
