//! The model of the API server: sends an operation to one manager after another, as `web` does.
//!
//! A write has one idempotency key and one deadline for all attempts. After an unknown result it is retried. If no
//! attempt succeeds then, it is answered after its deadline.

use std::collections::BTreeMap;

use placement::PresentityKey;
use presence::position::Position;
use presence::repeat::IdempotencyKey;
use presence::time::Timestamp;
use presence_agent::api::Write;

use super::operations::Operation;
use crate::coverage::Seen;
use crate::invariants::Answer;
use crate::names::Marker;
use crate::network::{Host, Running};
use crate::world::World;

#[derive(Default)]
pub struct Api {
    /// The attempt of each request that waits for a manager.
    attempts: BTreeMap<u64, Attempt>,
    last_request: u64,
}

/// A request at one manager.
#[derive(Clone)]
pub struct Attempt {
    pub node: usize,
    pub address: PresentityKey,
    pub operation: Operation,
    /// Of a write whose answer the invariants check.
    pub marker: Option<Marker>,
    pub write: Write,
    /// The position of the document that the client has read.
    pub replaces: Option<Position>,
    request: u64,
    /// Counts from 1.
    number: usize,
    may_be_stored: bool,
}

/// What a manager answers.
#[derive(Clone, Copy, Debug)]
pub enum Outcome {
    Done(Answer),
    /// The document that is to be replaced has this position.
    Read(Position),
    Refused,
    /// This attempt has changed nothing, and another manager may succeed.
    Unavailable,
    Unknown,
}

/// In ms, as in `web`.
const WRITE_TIME: u64 = 3_500;
const MARGIN: u64 = 500;

impl World {
    pub fn call_api(&mut self, address: PresentityKey, marker: Option<Marker>, operation: Operation) {
        self.api.last_request += 1;
        let request = self.api.last_request;
        let write = Write {
            idempotency_key: Some(IdempotencyKey(u128::from(request).to_be_bytes())),
            deadline: Some(Timestamp(self.now + WRITE_TIME)),
            ..Write::internal()
        };
        let node = self.any_member();
        self.send_attempt(Attempt {
            node,
            address,
            operation,
            marker,
            write,
            replaces: None,
            request,
            number: 1,
            may_be_stored: false,
        });
        self.after(WRITE_TIME + MARGIN, move |world| {
            world.api.attempts.remove(&request);
            world.answer_client(marker, Answer::Unknown);
        });
    }

    /// Sends the answer of a manager to the API server.
    pub fn finish(&mut self, attempt: &Attempt, outcome: Outcome) {
        let Attempt { node, request, number, .. } = *attempt;
        self.transmit(Host::Manager(node), Host::ApiServer, move |world| {
            if world.api.attempts.get(&request).is_some_and(|open| open.number == number) {
                world.handle_outcome(request, outcome);
            }
        });
    }

    pub fn api_connection_broke(&mut self, node: usize) {
        let broken = self.api.attempts.values().filter(|attempt| attempt.node == node);
        for request in Vec::from_iter(broken.map(|attempt| attempt.request)) {
            self.handle_outcome(request, Outcome::Unknown);
        }
    }

    fn send_attempt(&mut self, attempt: Attempt) {
        if self.network.running[attempt.node] == Running::Dead {
            return self.try_next_manager(attempt);
        }
        self.api.attempts.insert(attempt.request, attempt.clone());
        self.transmit_to_manager(Host::ApiServer, attempt.node, |world| world.perform_operation(attempt));
    }

    fn handle_outcome(&mut self, request: u64, outcome: Outcome) {
        let mut attempt = self.api.attempts.remove(&request).expect("the request waits for a manager");
        let only_reads =
            matches!(attempt.operation, Operation::SetDocument { .. }) && attempt.replaces.is_none();
        match outcome {
            Outcome::Done(answer) => self.answer_client(attempt.marker, answer),
            Outcome::Read(position) => self.send_attempt(Attempt { replaces: Some(position), ..attempt }),
            Outcome::Refused => self.give_up(&attempt),
            Outcome::Unknown if attempt.marker.is_some() && !only_reads => {
                attempt.may_be_stored = true;
                self.seen.count(Seen::WriteRetried);
                self.try_next_manager(attempt);
            }
            Outcome::Unavailable | Outcome::Unknown => self.try_next_manager(attempt),
        }
    }

    fn try_next_manager(&mut self, attempt: Attempt) {
        let nodes = self.managers.len();
        if attempt.number == nodes || Some(Timestamp(self.now)) >= attempt.write.deadline {
            return self.give_up(&attempt);
        }
        self.send_attempt(Attempt {
            node: (attempt.node + 1) % nodes,
            number: attempt.number + 1,
            ..attempt
        });
    }

    /// Ends a request without success. An unknown result waits for the deadline.
    fn give_up(&mut self, attempt: &Attempt) {
        if !attempt.may_be_stored {
            self.answer_client(attempt.marker, Answer::NotStored);
        }
    }

    fn answer_client(&mut self, marker: Option<Marker>, answer: Answer) {
        if let Some(marker) = marker.filter(|marker| self.invariants.writes.all[marker.0].answer.is_none()) {
            self.write_answered(marker, answer);
        }
    }
}
