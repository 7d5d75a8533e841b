//! Client transactions (RFC 3261 §17.1.2): a request is retransmitted until it is answered or times out.
//!
//! On UDP, Timer E retransmits after 500 ms, then at doubled intervals of up to 4 s; after a provisional response every
//! interval is 4 s. Timer F ends the transaction after 32 s. A final response ends it at once: Timer K would only absorb
//! retransmissions of the response, and a response without a transaction is dropped anyway.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::{NotStarted, RETRANSMISSIONS, T1, T2, TRANSACTION_LIFETIME};
use crate::message::Message;
use crate::time::Instant;

/// Client transactions by branch, each with a tag of the caller.
///
/// The caller sends the request of [`Self::start`] itself, passes every response to [`Self::receive`], calls
/// [`Self::handle_timeout`] when its timeout is due, and then performs the outputs until there are none.
pub struct ClientTransactions<T> {
    capacity: usize,
    /// Those that were not answered within [`SLOW`].
    slow: usize,
    live: BTreeMap<Arc<str>, Transaction<T>>,
    /// One entry for each live transaction, so an answered request wakes the caller no more.
    timers: BTreeMap<Timer, Arc<str>>,
    /// The number of the last transaction.
    started: u64,
    outputs: VecDeque<Due<T>>,
}

struct Transaction<T> {
    request: Bytes,
    tag: T,
    is_slow: bool,
    /// The next interval of Timer E; `None` on a reliable transport.
    pause: Option<Duration>,
    /// Timer E or F, whichever is first.
    timer: Timer,
    gives_up_at: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Timer {
    at: Instant,
    /// The number of the transaction, which orders the timers of one millisecond.
    number: u64,
}

enum Due<T> {
    Retransmit(Arc<str>),
    Slow(Arc<str>),
    TimedOut(T),
}

/// A transaction with its final response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Completed<T> {
    pub tag: T,
    pub status: u16,
    /// Seconds to wait before the next request, from Retry-After.
    pub retry_after: Option<u32>,
}

/// The output of a timer.
#[derive(Debug, PartialEq, Eq)]
pub enum ClientOutput<'a, T> {
    /// Send these bytes again, over the same flow.
    Retransmit(Bytes, &'a T),
    /// No final response within [`SLOW`]. The transaction goes on.
    Slow(&'a T),
    /// No final response in time. Handle it as a 408 (RFC 3261 §8.1.3.1).
    TimedOut(T),
}

impl<T> ClientTransactions<T> {
    pub fn new(capacity: usize) -> ClientTransactions<T> {
        ClientTransactions {
            capacity,
            slow: 0,
            live: BTreeMap::new(),
            timers: BTreeMap::new(),
            started: 0,
            outputs: VecDeque::new(),
        }
    }

    /// Starts a transaction for a request that the caller sends.
    pub fn start(
        &mut self,
        branch: Arc<str>,
        request: Bytes,
        reliable: bool,
        tag: T,
        now: Instant,
    ) -> Result<(), NotStarted> {
        if !self.has_room() {
            return Err(NotStarted);
        }
        let Entry::Vacant(place) = self.live.entry(branch.clone()) else { return Err(NotStarted) };
        let gives_up_at = now + TRANSACTION_LIFETIME;
        self.started += 1;
        let timer = Timer { at: now + if reliable { SLOW } else { T1 }, number: self.started };
        self.timers.insert(timer, branch);
        let pause = (!reliable).then(|| RETRANSMISSIONS.after(T1));
        place.insert(Transaction { request, tag, is_slow: false, pause, timer, gives_up_at });
        Ok(())
    }

    /// Returns the completed transaction if this is its final response. Other responses are absorbed.
    pub fn receive(&mut self, response: &Message, now: Instant) -> Option<Completed<T>> {
        // An agent offers a response to several sets of transactions, and most sets are empty.
        if self.is_empty() {
            return None;
        }
        let status = response.status()?;
        let branch = response.branch()?;
        let transaction = self.live.get_mut(branch)?;
        // A CANCEL has the branch of the request that it cancels (RFC 3261 §17.1.3).
        let method = response.cseq().ok()?.method;
        if !transaction.is_for(method) || now >= transaction.gives_up_at {
            return None;
        }
        match status {
            100..=199 => {
                transaction.pause = transaction.pause.map(|_| T2);
                None
            }
            200..=699 => {
                let retry_after = response.retry_after();
                self.abandon(branch).map(|tag| Completed { tag, status, retry_after })
            }
            _ => None,
        }
    }

    /// Ends a transaction without a response, for example because the connection was closed.
    pub fn abandon(&mut self, branch: &str) -> Option<T> {
        let transaction = self.live.remove(branch)?;
        self.timers.remove(&transaction.timer);
        self.slow -= usize::from(transaction.is_slow);
        Some(transaction.tag)
    }

    /// Sends a request over UDP once more, before its timer.
    pub fn retransmit(&mut self, branch: &Arc<str>) {
        if self.live.get(branch).is_some_and(|transaction| transaction.pause.is_some()) {
            self.outputs.push_back(Due::Retransmit(branch.clone()));
        }
    }

    /// Returns the tags of all transactions without a final response.
    pub fn tags(&self) -> impl Iterator<Item = &T> {
        self.live.values().map(|transaction| &transaction.tag)
    }

    /// Returns for how long a transaction has run.
    pub fn age(&self, branch: &str, now: Instant) -> Option<Duration> {
        Some(now + TRANSACTION_LIFETIME - self.live.get(branch)?.gives_up_at)
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.timers.first_key_value().map(|(timer, _)| timer.at)
    }

    /// Fires the due timers. Call `poll_output` afterwards until it returns `None`.
    pub fn handle_timeout(&mut self, now: Instant) {
        while let Some(first) = self.timers.first_entry().filter(|first| first.key().at <= now) {
            let branch = first.remove();
            self.fire(branch, now);
        }
    }

    pub fn poll_output(&mut self) -> Option<ClientOutput<'_, T>> {
        loop {
            match self.outputs.pop_front()? {
                Due::TimedOut(tag) => return Some(ClientOutput::TimedOut(tag)),
                // The request may have been answered since.
                Due::Retransmit(branch) | Due::Slow(branch) if !self.live.contains_key(&branch) => {}
                Due::Slow(branch) => return Some(ClientOutput::Slow(&self.live.get(&branch)?.tag)),
                Due::Retransmit(branch) => {
                    let transaction = self.live.get(&branch)?;
                    return Some(ClientOutput::Retransmit(transaction.request.clone(), &transaction.tag));
                }
            }
        }
    }

    /// Returns whether another transaction may start. Slow ones count a quarter: peers that are gone must not delay the others.
    pub fn has_room(&self) -> bool {
        let counted = self.live.len() - self.slow + self.slow.div_ceil(SLOW_IN_ROOM);
        counted < self.capacity
    }

    /// Returns whether slow transactions take more than half of the room.
    pub fn has_many_slow(&self) -> bool {
        self.slow / SLOW_IN_ROOM > self.capacity / 2
    }

    pub fn len(&self) -> usize {
        self.live.len()
    }

    pub fn is_empty(&self) -> bool {
        self.live.is_empty()
    }

    fn fire(&mut self, branch: Arc<str>, now: Instant) {
        let Some(transaction) = self.live.get_mut(&branch) else { return };
        if now >= transaction.gives_up_at {
            let tag = self.abandon(&branch);
            return self.outputs.extend(tag.map(Due::TimedOut));
        }
        if !transaction.is_slow && now + (TRANSACTION_LIFETIME - SLOW) >= transaction.gives_up_at {
            transaction.is_slow = true;
            self.slow += 1;
            self.outputs.push_back(Due::Slow(branch.clone()));
        }
        transaction.timer.at = transaction.gives_up_at;
        if let Some(pause) = transaction.pause {
            transaction.pause = Some(RETRANSMISSIONS.after(pause));
            transaction.timer.at = (now + pause).min(transaction.gives_up_at);
            self.outputs.push_back(Due::Retransmit(branch.clone()));
        }
        self.timers.insert(transaction.timer, branch);
    }
}

/// Longer than a peer needs that is there. Then Timer E has fired twice.
pub const SLOW: Duration = Duration::from_millis(1_500);
/// Slow transactions that take the room of one.
const SLOW_IN_ROOM: usize = 4;

impl<T> Transaction<T> {
    fn is_for(&self, method: &str) -> bool {
        self.request.split(|byte| *byte == b' ').next() == Some(method.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::wire::MessageLimits;

    const START: Instant = Instant(1_000);

    fn notify() -> Bytes {
        Bytes::from_static(b"NOTIFY sip:b SIP/2.0\r\n\r\n")
    }

    fn started(reliable: bool) -> ClientTransactions<&'static str> {
        let mut transactions = ClientTransactions::new(2);
        transactions.start("z9hG4bK1".into(), notify(), reliable, "watcher", START).unwrap();
        transactions
    }

    fn response(status: u16, branch: &str, method: &str) -> Message {
        let text = format!(
            "SIP/2.0 {status} x\r\nVia: SIP/2.0/UDP us;branch={branch}, SIP/2.0/UDP them;branch=other\r\nCSeq: 1 {method}\r\n\r\n"
        );
        Message::parse(text.into(), &MessageLimits::default()).unwrap()
    }

    /// Fires every timer in turn; when it sent again, in milliseconds since the start, and when it gave up.
    fn run(transactions: &mut ClientTransactions<&'static str>) -> (Vec<u64>, Option<u64>) {
        let (mut sent, mut gave_up) = (Vec::new(), None);
        while let Some(now) = transactions.poll_timeout() {
            transactions.handle_timeout(now);
            while let Some(output) = transactions.poll_output() {
                let since_start = now.0 - START.0;
                match output {
                    ClientOutput::Retransmit(bytes, tag) => {
                        assert_eq!((bytes, *tag), (notify(), "watcher"));
                        sent.push(since_start);
                    }
                    ClientOutput::Slow(_) => assert!(now - START >= SLOW),
                    ClientOutput::TimedOut(tag) => {
                        assert_eq!(tag, "watcher");
                        gave_up = Some(since_start);
                    }
                }
            }
        }
        (sent, gave_up)
    }

    #[test]
    fn peers_that_are_gone_delay_the_others_for_a_short_time() {
        for reliable in [false, true] {
            let mut transactions = started(reliable);
            transactions.start("z9hG4bK2".into(), notify(), reliable, "another", START).unwrap();
            assert!(!transactions.has_room());

            transactions.handle_timeout(START + T1);
            transactions.handle_timeout(START + SLOW);
            assert!(transactions.has_room(), "reliable: {reliable}");

            let answered = response(200, "z9hG4bK1", "NOTIFY");
            transactions.receive(&answered, START + SLOW).unwrap();
            transactions.handle_timeout(START + TRANSACTION_LIFETIME);
            assert_eq!((transactions.slow, transactions.len()), (0, 0));
        }
    }

    #[test]
    fn timer_e_doubles_up_to_four_seconds_and_timer_f_ends_it_after_32() {
        let (sent, gave_up) = run(&mut started(false));

        assert_eq!(sent, [500, 1_500, 3_500, 7_500, 11_500, 15_500, 19_500, 23_500, 27_500, 31_500]);
        assert_eq!(gave_up, Some(32_000));
    }

    #[test]
    fn a_reliable_transport_is_not_helped_but_still_given_up_on() {
        assert_eq!(run(&mut started(true)), (vec![], Some(32_000)));
    }

    #[test]
    fn a_provisional_answer_makes_every_further_pause_four_seconds() {
        let mut transactions = started(false);

        assert_eq!(transactions.receive(&response(100, "z9hG4bK1", "NOTIFY"), START), None);

        let (sent, gave_up) = run(&mut transactions);
        assert_eq!(sent, [500, 4_500, 8_500, 12_500, 16_500, 20_500, 24_500, 28_500]);
        assert_eq!(gave_up, Some(32_000));
    }

    #[test]
    fn the_first_final_answer_completes_it_and_repeats_are_absorbed() {
        let mut transactions = started(false);
        let answer = response(481, "z9hG4bK1", "NOTIFY");

        let first = transactions.receive(&answer, START);
        let second = transactions.receive(&answer, START);

        assert_eq!(first, Some(Completed { tag: "watcher", status: 481, retry_after: None }));
        assert_eq!(second, None);
        assert_eq!(run(&mut transactions), (vec![], None));
    }

    #[test]
    fn an_answer_to_something_else_is_absorbed() {
        let mut transactions = started(false);

        assert_eq!(transactions.receive(&response(200, "z9hG4bK2", "NOTIFY"), START), None);
        assert_eq!(transactions.receive(&response(200, "z9hG4bK1", "CANCEL"), START), None);
        assert_eq!(transactions.receive(&response(200, "other", "NOTIFY"), START), None);
        assert_eq!(transactions.len(), 1);
    }

    #[test]
    fn an_answer_between_timer_and_output_stops_the_retransmission() {
        let mut transactions = started(false);
        transactions.handle_timeout(START + T1);

        transactions.receive(&response(200, "z9hG4bK1", "NOTIFY"), START + T1).unwrap();

        assert_eq!(transactions.poll_output(), None);
    }

    #[test]
    fn a_late_timer_sends_once_and_not_once_per_missed_pause() {
        let mut transactions = started(false);

        transactions.handle_timeout(Instant(START.0 + 20_000));

        assert_eq!(transactions.poll_output(), Some(ClientOutput::Slow(&"watcher")));
        assert_matches!(transactions.poll_output(), Some(ClientOutput::Retransmit(..)));
        assert_eq!(transactions.poll_output(), None);
        assert_eq!(transactions.poll_timeout(), Some(Instant(START.0 + 21_000)));
    }

    #[test]
    fn an_answered_request_leaves_no_timer() {
        let mut transactions = started(false);
        transactions.handle_timeout(START + T1);

        transactions.receive(&response(200, "z9hG4bK1", "NOTIFY"), START + T1);

        assert_eq!(transactions.poll_timeout(), None);
    }

    #[test]
    fn a_full_table_and_a_branch_in_use_are_refused() {
        let mut transactions = started(false);

        assert_eq!(transactions.start("z9hG4bK1".into(), notify(), false, "other", START), Err(NotStarted));
        assert_eq!(transactions.start("z9hG4bK2".into(), notify(), false, "other", START), Ok(()));
        assert_eq!(transactions.start("z9hG4bK3".into(), notify(), false, "other", START), Err(NotStarted));
        assert_eq!(transactions.abandon("z9hG4bK2"), Some("other"));
        assert_eq!(transactions.start("z9hG4bK3".into(), notify(), false, "other", START), Ok(()));
    }
}
