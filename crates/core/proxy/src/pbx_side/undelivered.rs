//! Messages that the upstream does not deliver. They go to the managers, which keep them until a phone of the user registers.
//!
//! Some kinds of PBX answer 202 before they look for a phone. The sender gets that 202 unless a manager knows that the user is off, or
//! refuses the message. Such a PBX then sends the message on once, and ignores the response. If it sends the message through this
//! dispatcher and no phone answers, the managers get the message too.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use limits::Cache;
use placement::{PresentityKey, timeouts};
use sip::control::{Location, Onward, USER_IS_OFF};
use sip::transaction::TRANSACTION_LIFETIME;
use sip::{Instant, Message, Method, PbxKind, Uri};

use super::{Context, PbxSide};
use crate::branch::Key;
use crate::contact::listening_address;
use crate::forward;
use crate::incoming::Request;
use crate::local_addresses::{Flow, LocalAddresses};
use crate::observer::phones;
use crate::pending_requests::Relayed;
use crate::presence_side::{PresenceSide, SenderAuthentication};
use crate::upstream::branch::RelayBranch;

/// Messages that wait for the upstream at most. The response to any further one is final.
const WAITING: usize = 2_048;
/// The longest message that is kept, in bytes with its headers; managers keep no longer text either.
const LONGEST: usize = 16_384;
/// How long a 202 waits for a manager: longer than one retry.
const RECIPIENT_TIMEOUT: Duration = timeouts::above(Duration::from_millis(1_500), timeouts::NEXT_MANAGER);

pub(super) struct Undelivered {
    /// The messages that were sent to the upstream. They stay here after the response, for retransmissions.
    sent: Cache<Key, Arc<Relayed>>,
    /// The messages whose credentials the upstream has demanded, by [`challenge_key`].
    challenged: Cache<String, ()>,
    /// Each 202 with its deadline and flow, while a manager is asked about the recipient. The question has the key of the message.
    accepted: BTreeMap<Key, (Instant, Flow, Bytes)>,
    /// The messages whose sender has the 202 of such a PBX, each with the time by which a phone must have answered.
    unconfirmed: BTreeMap<Key, Instant>,
    /// The [`fingerprint`] of each message of an upstream that was sent to a phone.
    sent_on: Cache<Key, u64>,
    /// Whether any phone has answered such a message, by its fingerprint.
    is_answered: Cache<u64, bool>,
}

impl Undelivered {
    pub fn new() -> Undelivered {
        Undelivered {
            sent: Cache::new(WAITING),
            challenged: Cache::new(WAITING),
            accepted: BTreeMap::new(),
            unconfirmed: BTreeMap::new(),
            sent_on: Cache::new(WAITING),
            is_answered: Cache::new(WAITING),
        }
    }
}

impl PbxSide {
    /// Remembers a message that is sent to the upstream, if managers may keep it.
    pub(super) fn note_message(&mut self, key: Key, relayed: &Arc<Relayed>, local: &LocalAddresses) {
        let request = &relayed.request;
        let is_first = || request.to().is_ok_and(|to| to.tag().is_none());
        let is_served = || {
            let target = Uri::parse(request.request_uri());
            let has_entry = |host| self.upstreams.entry_of(local.domain_named(host)).is_some();
            target.is_ok_and(|target| {
                target.user.is_some() && (local.is_local(&target) || has_entry(target.host))
            })
        };
        let is_keepable = request.method() == Method::Message
            && request.bytes().len() <= LONGEST
            && is_first()
            && is_served();
        if let Some(undelivered) = self.undelivered.as_mut().filter(|_| is_keepable) {
            // The answer to an earlier message with the same text says nothing about this message.
            if undelivered.sent.peek(&key).is_none()
                && let Some(recipient) = local.user_of(request.request_uri())
            {
                undelivered.is_answered.remove(&fingerprint(&recipient, request));
            }
            undelivered.sent.insert(key, relayed.clone());
        }
    }

    /// Remembers a message that the rules of its recipient have let pass to a phone.
    pub(super) fn note_message_for_phone(&mut self, request: &Request) {
        if request.message.method() == Method::Message
            && let Some(undelivered) = &mut self.undelivered
            && let Some(recipient) = &request.user
        {
            let fingerprint = fingerprint(recipient, &request.message);
            undelivered.sent_on.insert(request.key, fingerprint);
            // Another phone of the user may have answered already.
            undelivered.is_answered.get_or_default(fingerprint);
        }
    }

    /// Takes the response of a phone. A phone that refuses the content of a message would refuse the kept message too.
    pub(super) fn note_response_of_phone(&mut self, key: Key, response: &Message) {
        if response.method() == Method::Message
            && response
                .status()
                .is_some_and(|status| status >= 200 && !matches!(status, 408 | 430 | 480 | 503))
            && let Some(undelivered) = &mut self.undelivered
            && let Some(fingerprint) = undelivered.sent_on.remove(&key)
        {
            undelivered.is_answered.insert(fingerprint, true);
        }
    }

    /// Asks a manager about the recipient of a message that the upstream may have dropped. Returns whether the response waits for that.
    pub(super) fn checks_delivery(
        &mut self,
        upstream: usize,
        branch: &RelayBranch,
        response: &Message,
        cx: &mut Context,
    ) -> bool {
        let may_be_dropped = response.status() == Some(202)
            && response.method() == Method::Message
            && self
                .kind_of(upstream, response, &cx.presence.local)
                .is_some_and(PbxKind::drops_accepted_messages);
        let Some(undelivered) = self.undelivered.as_mut().filter(|_| may_be_dropped) else { return false };
        let key = branch.key;
        let Some(sent) = undelivered.sent.peek(&key).cloned() else { return false };
        let local = &cx.presence.local;
        let recipient = local.user_of(sent.request.request_uri());
        let Some(recipient) = recipient.filter(|_| undelivered.accepted.len() < WAITING) else {
            return false;
        };
        // Without call rules this dispatcher delivers every message, so the manager must not report a refusal.
        let from = sent.request.from().ok().filter(|_| self.incoming.is_some());
        let sender = from.and_then(|from| local.user_of(from.uri)).unwrap_or_else(|| recipient.clone());
        undelivered.accepted.entry(key).or_insert((
            cx.now + RECIPIENT_TIMEOUT,
            branch.back,
            forward::without_via(response),
        ));
        let question =
            cx.presence.origin(key).recipient_question(&sender.uri(), &recipient.uri(), response.call_id());
        if !self.send_own_request(key, question, cx) {
            self.finish_message(key, None, cx);
        }
        true
    }

    /// Returns whether this is the key of a question about the recipient of a message.
    pub(super) fn awaits_recipient(&self, key: Key) -> bool {
        self.undelivered.as_ref().is_some_and(|undelivered| undelivered.accepted.contains_key(&key))
    }

    /// Sends each 202 about whose recipient no manager has answered in time, and hands back the messages that no phone has answered.
    pub(super) fn recipient_timeout(&mut self, cx: &mut Context) {
        let waiting = self.undelivered.iter().flat_map(|undelivered| &undelivered.accepted);
        let overdue: Vec<_> = waiting.filter(|(_, (due, ..))| *due <= cx.now).map(|(key, _)| *key).collect();
        for key in overdue {
            cx.presence.pending.answered(key, cx.now);
            self.finish_message(key, None, cx);
        }

        let Some(undelivered) = &mut self.undelivered else { return };
        let mut lost = Vec::new();
        for (key, _) in undelivered.unconfirmed.extract_if(.., |_, due| *due <= cx.now) {
            let Some(sent) = undelivered.sent.peek(&key) else { continue };
            let Some(recipient) = cx.presence.local.user_of(sent.request.request_uri()) else { continue };
            // Without an entry the upstream has sent the message another way, and a kept message would arrive twice.
            if undelivered.is_answered.peek(&fingerprint(&recipient, &sent.request)) == Some(&false) {
                lost.push(key);
            }
        }
        for key in lost {
            self.hands_back_message(key, 408, cx);
        }
    }

    /// Continues with the answer of a manager about the recipient, or without an answer.
    pub(super) fn finish_message(&mut self, key: Key, answer: Option<&Message>, cx: &mut Context) {
        let accepted = self.undelivered.as_mut().and_then(|undelivered| undelivered.accepted.remove(&key));
        let Some((_, sender, response)) = accepted else { return };
        // The managers learn of a closed connection only after a grace.
        let phones = answer.and_then(Onward::of).map(|onward| onward.phones).unwrap_or_default();
        let are_closed = !phones.is_empty()
            && phones
                .iter()
                .all(|phone| self.is_closed(phone, cx) && !self.may_reconnect(phone, cx.presence));
        let is_off = are_closed || answer.is_some_and(|answer| answer.extension(USER_IS_OFF).is_some());
        // The message takes the way of a message that the upstream has refused.
        if is_off && self.hands_back_message(key, 480, cx) {
            return;
        }
        cx.respond(&sender, response);
        if let Some(undelivered) = &mut self.undelivered
            && undelivered.unconfirmed.len() < WAITING
        {
            undelivered.unconfirmed.insert(key, cx.now + TRANSACTION_LIFETIME);
        }
    }

    /// Returns whether a new connection may reach a phone, which would then get a kept message twice.
    fn may_reconnect(&self, phone: &Location, presence: &PresenceSide) -> bool {
        let Some(flow) = self.flow_of(phone, &presence.local).map(|flow| flow.token) else { return false };
        presence.settings.reconnects
            && listening_address(&phone.contact, flow.transport, flow.remote).is_some()
    }

    /// Sends a message to the managers if the upstream could not deliver it. Returns whether the managers answer it.
    pub(super) fn hands_back_message(&mut self, key: Key, status: u16, cx: &mut Context) -> bool {
        // Many PBXs take no messages at all, and many registrars answer 404 for a user who is offline.
        let is_undelivered = matches!(status, 404 | 405 | 408 | 430 | 480 | 500..=504);
        let Some(undelivered) = self.undelivered.as_mut() else {
            return false;
        };
        let Some(relayed) = undelivered.sent.peek(&key).cloned() else { return false };
        let challenge = challenge_key(&relayed.request);
        if matches!(status, 401 | 407) {
            undelivered.challenged.insert(challenge.clone(), ());
        }
        if !is_undelivered {
            return false;
        }
        // With a 503 no server has checked the credentials: the upstream is overloaded, or cannot be reached.
        let is_checked = status != 503 && undelivered.challenged.peek(&challenge).is_some();
        let sender = match phones::authenticated(&relayed.request) {
            Some(_) if is_checked => SenderAuthentication::VerifiedByUpstream,
            _ => SenderAuthentication::Unverified,
        };
        self.hand_back(&relayed.request, &relayed.from, sender, cx);
        true
    }
}

/// Returns what a message shares with the new request in which a PBX sends it on. The PBX writes its own Call-ID, and may change From.
fn fingerprint(recipient: &PresentityKey, message: &Message) -> u64 {
    let body = message.body();
    placement::hash(&[recipient.as_str().as_bytes(), body.trim_ascii()].join(&b'\n'))
}

/// Returns what a message shares with its repetition after a challenge. The Call-ID alone is not enough, because the upstream may refuse
/// another sender or target without reading the credentials.
fn challenge_key(message: &Message) -> String {
    let sender = message.from().map_or("", |from| from.uri);
    [message.call_id(), sender, message.request_uri()].join("\n")
}
