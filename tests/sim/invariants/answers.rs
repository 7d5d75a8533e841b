//! A 2xx means that the change is in the log, a 503 that it is not. Every request gets a final response, and a repeat gets
//! the same one.

use std::collections::{BTreeMap, BTreeSet};

use presence::repeat::IdempotencyKey;
use presence_agent::DialogTags;
use proto::v1::command::Kind;
use sip::{Message, Name};

use super::{Check, History, Rule};
use crate::coverage::{Coverage, Seen};
use crate::names;
use crate::service::group::Group;
use crate::service::log::{self, Entry};
use crate::workloads::presence::phone::{Draft, Purpose};

#[derive(Default)]
pub struct Answers {
    requests: BTreeMap<(String, u32), Request>,
    by_key: BTreeMap<IdempotencyKey, (String, u32)>,
    /// The last CSeq of each Call-ID.
    latest: BTreeMap<String, u32>,
    /// The Call-IDs that a restored backup lacks. A late copy of the first request may create such a dialog again, after a true 481.
    lost: BTreeSet<String>,
}

pub struct Request {
    pub draft: Draft,
    /// Its idempotency key in the log.
    pub key: IdempotencyKey,
    sent_at: u64,
    /// A dispatcher answered 503.
    refused: bool,
    /// A dispatcher was lost since the request was sent, so its copies may pass two dispatchers.
    has_lost_dispatcher: bool,
    /// A restore may have undone the request, so that a repeat gets another answer.
    is_undone: bool,
    received: Vec<(u16, String)>,
}

impl Answers {
    pub fn requested(&mut self, draft: &Draft, request: &Message, now: u64) {
        let tags = DialogTags::new(&names::secret(), names::CLUSTER);
        let checked = request.checked().ok();
        let key = tags.request_id(request, checked.as_ref()).key;
        let name = (draft.call.id.clone(), draft.call.cseq);
        self.latest.insert(name.0.clone(), name.1);
        self.by_key.insert(key, name.clone());
        let draft = draft.clone();
        let request = Request {
            draft,
            key,
            sent_at: now,
            refused: false,
            has_lost_dispatcher: false,
            is_undone: false,
            received: Vec::new(),
        };
        self.requests.insert(name, request);
    }

    pub fn request_of(&self, message: &Message) -> Option<&Request> {
        self.requests.get(&name(message)?)
    }

    /// A 503 says only that the copies which passed this dispatcher are not stored.
    pub fn follow_lost_dispatcher(&mut self) {
        self.requests.values_mut().for_each(|request| request.has_lost_dispatcher = true);
    }

    pub fn follow_restore(&mut self, groups: &[Group]) {
        self.requests.values_mut().for_each(|request| request.is_undone = true);
        self.lost = self.latest.keys().cloned().collect();
        for group in groups {
            for (_, subscription) in group.committed.shard().subscriptions() {
                self.lost.remove(subscription.dialog.call_id());
            }
        }
    }

    /// Checks a 503 that a dispatcher sends to a phone.
    pub fn refused(&mut self, answer: &Message, groups: &[Group]) -> Check {
        let Some(request) = name(answer).and_then(|name| self.requests.get_mut(&name)) else { return Ok(()) };
        if request.has_lost_dispatcher {
            return Ok(());
        }
        request.refused = true;
        if request.draft.purpose.is_recorded()
            && groups.iter().any(|group| group.committed.contains(request.key, u64::MAX))
        {
            return Rule::AnswerIsTrue.broken(
                "a request answered 503 is in the log",
                format!("{answer:?} to {:?}", request.draft.call),
            );
        }
        Ok(())
    }

    /// Checks that no refused request is committed, whichever of its copies arrive after the refusal.
    pub fn committed(&mut self, entry: &Entry, history: &History, seen: &mut Coverage) -> Check {
        for submitted in &entry.commands {
            let key =
                key_of(&log::read(&submitted.command)).filter(|key| history.contains(*key, entry.index));
            let Some(request) = key.and_then(|key| self.requests.get(self.by_key.get(&key)?)) else {
                continue;
            };
            if request.refused && !request.has_lost_dispatcher {
                return Rule::AnswerIsTrue
                    .broken("a request answered 503 was committed later", format!("{:?}", request.draft));
            }
            if request.draft.purpose == Purpose::Subscribe && request.draft.to.contains(";tag=") {
                seen.count(Seen::Moved);
            }
        }
        Ok(())
    }

    /// Checks that the change behind a 2xx is in the log that this node has applied.
    pub fn responded(&self, node: usize, answer: &Message, applied: u64, history: &History) -> Check {
        let Some(request) = self.request_of(answer) else { return Ok(()) };
        let granted = matches!(answer.status(), Some(200..300));
        if granted && request.draft.purpose.is_recorded() && !history.contains(request.key, applied) {
            let draft = &request.draft;
            return Rule::AnswerIsTrue.broken(
                "a request answered 2xx is not in the log",
                format!("node {node} at {applied}: {draft:?}"),
            );
        }
        Ok(())
    }

    pub fn answered(&mut self, answer: &Message, groups: &[Group], seen: &mut Coverage) -> Check {
        let Some(name) = name(answer) else { return Ok(()) };
        let is_latest = self.latest.get(&name.0) == Some(&name.1);
        let Some(request) = self.requests.get_mut(&name) else { return Ok(()) };
        let status = answer.status().unwrap_or_default();
        count_answer(request.draft.purpose, status, seen);
        let received = (status, lasting_values(answer));
        let first = request.received.first().cloned();
        request.received.push(received.clone());
        // Each challenge is new, decisions of billing change, and a copy that another dispatcher gets may be answered 503.
        let lasting = |status: u16| ![401, 403, 480, 503].contains(&status);
        match first {
            _ if request.is_undone => Ok(()),
            Some(first) if first != received && is_latest && lasting(first.0) && lasting(status) => {
                Rule::AnswerIsTrue.broken(
                    "a repeat got another answer",
                    format!("{first:?} and {received:?} to {:?}", request.draft),
                )
            }
            _ if status == 481 && request.draft.to.contains(";tag=") && !self.lost.contains(&name.0) => {
                groups.iter().try_for_each(|group| self.check_subscription_ended(&name, &group.committed))
            }
            _ if ![200, 401, 403, 412, 480, 481, 500, 503].contains(&status) => Rule::AnswerIsTrue
                .broken("an unexpected status", format!("{answer:?} to {:?}", request.draft)),
            _ => Ok(()),
        }
    }

    /// Checks that no request times out after the faults have ended.
    pub fn gave_up(&self, draft: &Draft, faults_ended_at: u64) -> Check {
        let request = self.requests.get(&(draft.call.id.clone(), draft.call.cseq));
        match request.filter(|request| request.sent_at > faults_ended_at + 1_000) {
            Some(_) => Rule::AnswerIsTrue.broken("a request without an answer", format!("{draft:?}")),
            None => Ok(()),
        }
    }

    /// Checks that a request within a dialog gets 481 only if its subscription has ended in the log.
    fn check_subscription_ended(&self, name: &(String, u32), history: &History) -> Check {
        let Some(request) = self.requests.get(name) else { return Ok(()) };
        let (_, tag) = request.draft.to.split_once(";tag=").unwrap_or_default();
        let shard = history.shard();
        match shard.subscription_of(tag) {
            Some(subscription) if subscription.ended.is_none() && shard.stamp() < subscription.expires_at => {
                Rule::AnswerIsTrue.broken("a live dialog was answered 481", format!("{:?}", request.draft))
            }
            _ => Ok(()),
        }
    }
}

fn count_answer(purpose: Purpose, status: u16, seen: &mut Coverage) {
    let what = match (purpose, status) {
        (Purpose::Publish | Purpose::Unpublish, 200) => Seen::Published,
        (Purpose::Publish | Purpose::Unpublish, 412) => Seen::TagRefused,
        (Purpose::Subscribe | Purpose::Unsubscribe, 200) => Seen::Subscribed,
        (Purpose::Subscribe | Purpose::Unsubscribe, 481) => Seen::DialogRefused,
        (Purpose::Subscribe | Purpose::Fetch, 403) => Seen::Refused,
        (Purpose::Register, 200) => Seen::Registered,
        (Purpose::Fetch, 200) => Seen::Fetched,
        _ => return,
    };
    seen.count(what);
}

/// Returns the values that must be the same in the answer to a repeat.
fn lasting_values(answer: &Message) -> String {
    let tag = answer.to().ok().and_then(|to| to.tag()).unwrap_or_default();
    format!("{tag} {}", answer.text(Name::SipEtag).unwrap_or_default())
}

fn name(message: &Message) -> Option<(String, u32)> {
    Some((message.call_id().to_owned(), message.cseq().ok()?.number))
}

/// Returns the idempotency key of a phone's request.
pub fn key_of(command: &Kind) -> Option<IdempotencyKey> {
    let key = match command {
        Kind::Publish(publish) => &publish.repeat_key,
        Kind::Subscribe(subscribe) => &subscribe.repeat_key,
        Kind::Register(register) => &register.repeat_key,
        _ => return None,
    };
    Some(IdempotencyKey::from_bytes(key))
}
