//! Messages that the upstream does not deliver. They go to the managers, which keep them until a phone of the user registers.
//!
//! Some kinds of PBX answer 202 before they look for a phone. The sender gets that 202 unless a manager knows that the user is off.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use limits::Cache;
use placement::timeouts;
use sip::control::{Location, Onward, USER_IS_OFF};
use sip::{Instant, Message, Method, PbxKind, Uri};

use super::{Context, PbxSide};
use crate::branch::Key;
use crate::contact::listening_address;
use crate::forward;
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
}

impl Undelivered {
    pub fn new() -> Undelivered {
        Undelivered { sent: Cache::new(WAITING), challenged: Cache::new(WAITING), accepted: BTreeMap::new() }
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
            undelivered.sent.insert(key, relayed.clone());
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
        let recipient = undelivered
            .sent
            .peek(&key)
            .and_then(|sent| cx.presence.local.user_of(sent.request.request_uri()));
        let Some(recipient) = recipient.filter(|_| undelivered.accepted.len() < WAITING) else {
            return false;
        };
        undelivered.accepted.entry(key).or_insert((
            cx.now + RECIPIENT_TIMEOUT,
            branch.back,
            forward::without_via(response),
        ));
        let question = cx.presence.origin(key).phones_question(&recipient.uri(), response.call_id());
        if !self.send_own_request(key, question, cx) {
            self.finish_message(key, None, cx);
        }
        true
    }

    /// Returns whether this is the key of a question about the recipient of a message.
    pub(super) fn awaits_recipient(&self, key: Key) -> bool {
        self.undelivered.as_ref().is_some_and(|undelivered| undelivered.accepted.contains_key(&key))
    }

    /// Sends each 202 about whose recipient no manager has answered in time.
    pub(super) fn recipient_timeout(&mut self, cx: &mut Context) {
        let waiting = self.undelivered.iter().flat_map(|undelivered| &undelivered.accepted);
        let overdue: Vec<_> = waiting.filter(|(_, (due, ..))| *due <= cx.now).map(|(key, _)| *key).collect();
        for key in overdue {
            cx.presence.pending.answered(key, cx.now);
            self.finish_message(key, None, cx);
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
        if !is_off || !self.hands_back_message(key, 480, cx) {
            cx.respond(&sender, response);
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

/// Returns what a message shares with its repetition after a challenge. The Call-ID alone is not enough, because the upstream may refuse
/// another sender or target without reading the credentials.
fn challenge_key(message: &Message) -> String {
    let sender = message.from().map_or("", |from| from.uri);
    [message.call_id(), sender, message.request_uri()].join("\n")
}
