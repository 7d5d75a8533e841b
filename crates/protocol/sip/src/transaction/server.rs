//! Server transactions (RFC 3261 §17.2.2): a request is served once, however often it is received.
//!
//! A retransmission of a request without a final response is absorbed; afterwards it gets the stored response, until Timer
//! J. No provisional response is ever sent (RFC 4320 §4.1), so Trying and Proceeding are one state. A request without a
//! response is dropped after 64*T1, when its sender has timed out as well.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::stored_responses::StoredResponses;
use super::{TRANSACTION_LIFETIME, TransactionKey};
use crate::header::Via;
use crate::message::Message;
use crate::method::Method;
use crate::secret::Secret;
use crate::time::Instant;

/// The server transactions of one element.
///
/// The caller passes every request except ACK to [`Self::receive`], and ends each new transaction with [`Self::respond`] or
/// [`Self::abandon`]. The end of a transaction sends nothing, so it needs no timer.
pub struct ServerTransactions {
    capacity: usize,
    /// Keys the fingerprints of transactions.
    secret: Secret,
    live: BTreeMap<TransactionKey, Transaction>,
    /// The earliest first, because all lifetimes are equal. An end is stale if its transaction has ended or has another end.
    ends: VecDeque<(Instant, TransactionKey)>,
    answers: StoredResponses,
}

struct Transaction {
    answer: Option<Bytes>,
    ends_at: Instant,
}

/// The result of receiving a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Received {
    /// Serve it, then call `respond` or `abandon`.
    New(TransactionKey),
    /// A retransmission. `Some`: send this response again; `None`: there is no response yet.
    Repeat(Option<Bytes>),
    /// The table is full. Respond with 503 without a transaction, or drop the request.
    Full,
}

/// Stale ends that are kept beyond one for each transaction.
const MAX_STALE_ENDS: usize = 1 << 16;

impl ServerTransactions {
    pub fn new(capacity: usize, secret: Secret) -> ServerTransactions {
        ServerTransactions {
            capacity,
            secret,
            live: BTreeMap::new(),
            ends: VecDeque::new(),
            answers: StoredResponses::default(),
        }
    }

    /// `via`: the topmost Via of the request.
    pub fn receive(&mut self, request: &Message, via: &Via<'_>, now: Instant) -> Received {
        self.forget_old(now);
        let key = TransactionKey::of(request, via, &self.secret);
        let is_full = self.live.len() >= self.capacity;
        match self.live.entry(key) {
            Entry::Occupied(transaction) => return Received::Repeat(transaction.get().answer.clone()),
            Entry::Vacant(_) if is_full => return Received::Full,
            Entry::Vacant(free) => {
                let ends_at = now + TRANSACTION_LIFETIME;
                self.ends.push_back((ends_at, key));
                free.insert(Transaction { answer: None, ends_at });
            }
        }
        self.remove_stale_ends();
        Received::New(key)
    }

    /// Stores a final response for retransmissions. On a reliable transport there are none, and the transaction ends
    /// (Timer J is zero). Has no effect on a transaction that was abandoned.
    pub fn respond(&mut self, key: &TransactionKey, response: &[u8], reliable: bool, now: Instant) {
        if reliable {
            return self.abandon(key);
        }
        if let Some(transaction) = self.live.get_mut(key) {
            transaction.answer = Some(self.answers.keep(response));
            transaction.ends_at = now + TRANSACTION_LIFETIME;
            self.ends.push_back((transaction.ends_at, *key));
        }
    }

    /// Ends a transaction without a response. A retransmission will be a new request.
    pub fn abandon(&mut self, key: &TransactionKey) {
        self.live.remove(key);
    }

    /// Returns whether a CANCEL matches a transaction: then its response is 200, otherwise 481. It has no further
    /// effect, because only an INVITE can be cancelled (RFC 3261 §9.2).
    pub fn is_cancelled_by(&self, cancel: &Message, via: &Via<'_>) -> bool {
        let key = |method: Method| TransactionKey::with_method(cancel, via, method.as_str(), &self.secret);
        Method::CANCELLABLE.into_iter().any(|method| self.live.contains_key(&key(method)))
    }

    /// Removes the transactions that have ended. Call it now and then, to free their memory while no request arrives.
    pub fn forget_old(&mut self, now: Instant) {
        while let Some((ends_at, key)) = self.ends.pop_front_if(|(ends_at, _)| *ends_at <= now) {
            if let Entry::Occupied(transaction) = self.live.entry(key)
                && transaction.get().ends_at == ends_at
            {
                transaction.remove();
            }
        }
        limits::release_unused(&mut self.ends);
    }

    fn remove_stale_ends(&mut self) {
        if self.ends.len() > 2 * self.live.len() + MAX_STALE_ENDS {
            self.ends = self.live.iter().map(|(key, transaction)| (transaction.ends_at, *key)).collect();
            self.ends.make_contiguous().sort_unstable();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::MessageLimits;

    const START: Instant = Instant(1_000);

    fn request(method: &str, branch: u32) -> Message {
        let text = format!("{method} sip:b SIP/2.0\r\nVia: SIP/2.0/UDP h;branch=z9hG4bK{branch}\r\n\r\n");
        Message::parse(text.into(), &MessageLimits::default()).unwrap()
    }

    fn transactions(capacity: usize) -> ServerTransactions {
        ServerTransactions::new(capacity, Secret::new("lab"))
    }

    fn receive(transactions: &mut ServerTransactions, request: Message, now: Instant) -> Received {
        transactions.receive(&request, &request.via().unwrap(), now)
    }

    fn begin(transactions: &mut ServerTransactions, branch: u32) -> TransactionKey {
        let Received::New(key) = receive(transactions, request("PUBLISH", branch), START) else {
            panic!("not new")
        };
        key
    }

    fn ok() -> Bytes {
        Bytes::from_static(b"SIP/2.0 200 OK")
    }

    #[test]
    fn a_repeat_is_absorbed_until_there_is_an_answer_and_then_gets_it() {
        let mut transactions = transactions(8);
        let key = begin(&mut transactions, 1);

        let early = receive(&mut transactions, request("PUBLISH", 1), START);
        transactions.respond(&key, &ok(), false, START);
        let late = receive(&mut transactions, request("PUBLISH", 1), START);

        assert_eq!(early, Received::Repeat(None));
        assert_eq!(late, Received::Repeat(Some(ok())));
    }

    #[test]
    fn timer_j_runs_from_the_answer_on_udp() {
        let mut transactions = transactions(8);
        let key = begin(&mut transactions, 1);
        let answered = Instant(11_000);

        transactions.respond(&key, &ok(), false, answered);

        let before = receive(&mut transactions, request("PUBLISH", 1), Instant(42_999));
        let after = receive(&mut transactions, request("PUBLISH", 1), Instant(43_000));
        assert_eq!(before, Received::Repeat(Some(ok())));
        assert_eq!(after, Received::New(key));
    }

    #[test]
    fn the_ends_of_abandoned_transactions_are_limited_and_a_live_transaction_keeps_its_end() {
        let mut transactions = transactions(8);
        begin(&mut transactions, 1);

        for _ in 0..MAX_STALE_ENDS + 10 {
            let key = begin(&mut transactions, 2);
            transactions.abandon(&key);
        }

        assert!(transactions.ends.len() < 20);
        transactions.forget_old(START + TRANSACTION_LIFETIME);
        assert!(transactions.live.is_empty());
    }

    #[test]
    fn timer_j_is_zero_on_a_reliable_transport() {
        let mut transactions = transactions(8);
        let key = begin(&mut transactions, 1);

        transactions.respond(&key, &ok(), true, START);

        assert!(transactions.live.is_empty());
    }

    #[test]
    fn an_abandoned_request_may_come_again() {
        let mut transactions = transactions(8);
        let key = begin(&mut transactions, 1);

        transactions.abandon(&key);

        assert_eq!(begin(&mut transactions, 1), key);
    }

    #[test]
    fn a_request_without_a_response_is_dropped_and_a_late_response_is_not_stored() {
        let mut transactions = transactions(8);
        let key = begin(&mut transactions, 1);

        transactions.forget_old(START + TRANSACTION_LIFETIME);
        transactions.respond(&key, &ok(), false, START + TRANSACTION_LIFETIME);

        assert!(transactions.live.is_empty());
    }

    #[test]
    fn a_full_table_refuses_new_requests_but_detects_retransmissions() {
        let mut transactions = transactions(2);
        begin(&mut transactions, 1);
        begin(&mut transactions, 2);

        assert_eq!(receive(&mut transactions, request("PUBLISH", 3), START), Received::Full);
        assert_eq!(receive(&mut transactions, request("PUBLISH", 2), START), Received::Repeat(None));
    }

    #[test]
    fn a_cancel_finds_the_request_of_its_branch() {
        let mut transactions = transactions(2);
        begin(&mut transactions, 1);

        let cancels = [1, 2].map(|branch| {
            let cancel = request("CANCEL", branch);
            transactions.is_cancelled_by(&cancel, &cancel.via().unwrap())
        });
        assert_eq!(cancels, [true, false]);
    }
}
