//! The job that sends the state of a mailbox to the registered phones of its user without a subscription.
//!
//! RFC 3842 has no such NOTIFY, but many phones expect it. A phone gets one when the state changes, when it registers, and when a
//! leader begins, because the log does not record what was sent. A phone has one NOTIFY in flight, so the last state arrives last.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use document_kinds::DocumentKind;
use limits::GrowingPause;
use placement::PresentityKey;
use presence::package;
use presence::position::Position;
use presence::registration::Binding;
use presence::repeat::IdempotencyKey;
use sip::transaction::{ClientOutput, ClientTransactions, Completed};
use sip::{Instant, Message, RequestWriter};

use super::{Job, Next};
use crate::config::AgentConfig;
use crate::context::{AgentOutput, Context, MetricEvent};
use crate::features::PhoneRoute;
use crate::gate::Reader;
use crate::shard::{Bound, Presentity, route_flow};
use crate::values::disposition::Disposition;

pub(crate) struct VoicemailLamps {
    /// The users with a mailbox and a binding.
    users: BTreeMap<PresentityKey, MailboxUser>,
    clients: ClientTransactions<Sent>,
}

#[derive(Debug, Default)]
struct MailboxUser {
    /// The position of the mailbox at the last visit.
    position: Position,
    phones: BTreeMap<PhoneId, Lamp>,
}

/// A hash of the contact and the flow of a binding.
type PhoneId = u64;

#[derive(Debug, Default)]
struct Lamp {
    /// The REGISTER that the last NOTIFY followed, and the hash of its document.
    sent: (IdempotencyKey, u64),
    is_in_flight: bool,
    /// When to repeat a NOTIFY that did not reach the phone, and how often that has happened.
    retry_at: Option<Instant>,
    failures: u32,
}

#[derive(Clone, Debug)]
struct Sent {
    user: PresentityKey,
    phone: PhoneId,
    next_hop: SocketAddr,
}

/// The pauses before a failed NOTIFY is repeated.
const RETRIES: GrowingPause = GrowingPause::new(Duration::from_secs(15), Duration::from_secs(3_840));
/// The pause while no client transaction is free.
const WITHOUT_ROOM: Duration = Duration::from_secs(2);

impl Job for VoicemailLamps {
    fn found(&mut self, _: &PresentityKey, presentity: &Presentity, cx: &Context<'_>) -> bool {
        // Without a state the lamp is left to the PBX, which may send such NOTIFYs itself.
        cx.config.settings.voicemail_without_subscribe
            && presentity.is_reachable()
            && presentity.has_mailbox()
    }

    fn changed(&mut self, key: &PresentityKey, _: Option<DocumentKind>, cx: &Context<'_>) -> bool {
        let position = self.mailbox(key, cx).map(|presentity| presentity.position_of(package::MAILBOX));
        position != self.users.get(key).map(|owner| owner.position)
    }

    fn visit(&mut self, key: &PresentityKey, cx: &mut Context<'_>) -> Next {
        let mut before = self.users.remove(key).unwrap_or_default();
        let Some((presentity, package)) = self.mailbox(key, cx).zip(package::find(package::MAILBOX)) else {
            return Next::Nothing;
        };
        let shown = cx.gate.show(Reader::User(key.as_str()), key.as_str(), package);
        let now = cx.now;
        let mut phones = BTreeMap::new();
        for binding in presentity.bindings.iter().filter(|binding| now.log < binding.expires_at) {
            let phone = placement::hash([&binding.contact, &*binding.route].concat().as_bytes());
            let mut lamp = before.phones.remove(&phone).unwrap_or_default();
            let wanted = (binding.changed_by.key, shown.hash);
            let is_retry = lamp.retry_at.take_if(|at| *at <= now.monotonic).is_some();
            if !lamp.is_in_flight && (lamp.sent != wanted || is_retry) && !has_subscribed(key, binding, cx) {
                if self.clients.has_room() {
                    let body = (package.default_type(), &*shown.document);
                    (lamp.sent, lamp.retry_at) = (wanted, None);
                    lamp.is_in_flight = self.send(key, phone, binding, body, cx);
                } else {
                    cx.outbox.note_full(Bound::ClientTransactions);
                    lamp.retry_at = Some(now.monotonic + WITHOUT_ROOM);
                }
            }
            phones.insert(phone, lamp);
        }
        let retry_at = phones.values().filter_map(|lamp| lamp.retry_at).min();
        self.users
            .insert(key.clone(), MailboxUser { position: presentity.position_of(package.name), phones });
        retry_at.map_or(Next::Nothing, |at| Next::VisitAfter(at - now.monotonic))
    }
}

impl VoicemailLamps {
    pub fn new(config: &AgentConfig) -> VoicemailLamps {
        VoicemailLamps {
            users: BTreeMap::new(),
            clients: ClientTransactions::new(config.limits.client_transactions),
        }
    }

    /// Returns the user who needs a visit, if the response is the final one to a NOTIFY of this job.
    pub fn handle_response(&mut self, cx: &mut Context<'_>, response: &Message) -> Option<PresentityKey> {
        let Completed { tag, status, .. } = self.clients.receive(response, cx.now.monotonic)?;
        Some(self.complete(tag, status, cx))
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.clients.poll_timeout()
    }

    /// Returns the users who need a visit.
    pub fn handle_timeout(&mut self, cx: &mut Context<'_>) -> Vec<PresentityKey> {
        self.clients.handle_timeout(cx.now.monotonic);
        let mut users = Vec::new();
        while let Some(output) = self.clients.poll_output() {
            match output {
                ClientOutput::Retransmit(bytes, sent) if cx.now.has_lease() => {
                    cx.outbox.push(AgentOutput::Send { next_hop: sent.next_hop, bytes });
                }
                ClientOutput::Retransmit(..) | ClientOutput::Slow(_) => {}
                ClientOutput::TimedOut(sent) => users.push(self.complete(sent, 408, cx)),
            }
        }
        users
    }

    /// Returns the state of a user whose phones get NOTIFYs.
    fn mailbox<'a>(&mut self, key: &PresentityKey, cx: &Context<'a>) -> Option<&'a Presentity> {
        let is_on = cx.config.settings.voicemail_without_subscribe;
        is_on.then(|| cx.shard.presentity(key)).flatten().filter(|presentity| self.found(key, presentity, cx))
    }

    /// Returns whether the NOTIFY was sent.
    fn send(
        &mut self,
        user: &PresentityKey,
        phone: PhoneId,
        binding: &Binding,
        (content_type, document): (&str, &[u8]),
        cx: &mut Context<'_>,
    ) -> bool {
        let Some(PhoneRoute { next_hop, route, is_reliable }) = PhoneRoute::of(binding, cx) else {
            return false;
        };
        let branch = cx.outbox.next_branch();
        let uri = user.uri();
        let id = sip::hex(&cx.keys.tags.own_key(&branch).0);
        let bytes: Bytes = RequestWriter::new("NOTIFY", &sip::uri::in_request(&binding.contact))
            .header("Via", format_args!("SIP/2.0/TCP {};branch={branch}", cx.config.sent_by))
            .header("Max-Forwards", 70)
            .header("Route", route)
            .header("From", format_args!("<{uri}>;tag={}", &id[..8]))
            .header("To", format_args!("<{uri}>"))
            .header("Call-ID", &id[8..])
            .header("CSeq", "1 NOTIFY")
            .header("Contact", format_args!("<{uri}>"))
            .header("Event", package::MAILBOX)
            // It begins no dialog.
            .header("Subscription-State", "terminated")
            .body(content_type, document)
            .finish();
        let sent = Sent { user: user.clone(), phone, next_hop };
        let is_started =
            self.clients.start(branch, bytes.clone(), is_reliable, sent, cx.now.monotonic).is_ok();
        if is_started {
            cx.outbox.push(AgentOutput::Send { next_hop, bytes });
        }
        is_started
    }

    /// A phone that refuses the NOTIFY gets the next one after a change or a registration.
    fn complete(
        &mut self,
        Sent { user, phone, .. }: Sent,
        status: u16,
        cx: &mut Context<'_>,
    ) -> PresentityKey {
        cx.outbox.count(MetricEvent::NotifyDone(Disposition::of(status, false)));
        if let Some(lamp) = self.users.get_mut(&user).and_then(|owner| owner.phones.get_mut(&phone)) {
            let has_failed = matches!(status, 408 | 430 | 480 | 500 | 503);
            let pause = RETRIES.nth(lamp.failures);
            (lamp.is_in_flight, lamp.retry_at) = (false, has_failed.then_some(cx.now.monotonic + pause));
            lamp.failures = if has_failed { lamp.failures.saturating_add(1) } else { 0 };
        }
        user
    }
}

/// Returns whether the phone has a subscription to a mailbox. It may be a shared one, whose lamp must not be overwritten.
fn has_subscribed(user: &PresentityKey, binding: &Binding, cx: &Context<'_>) -> bool {
    let subscriptions = cx.shard.subscriptions_of(user.as_str()).filter_map(|id| cx.shard.subscription(id));
    let mut of_mailboxes =
        subscriptions.filter(|one| one.ended.is_none() && one.dialog.event() == package::MAILBOX);
    of_mailboxes.any(|one| one.dialog.flow() == route_flow(&binding.route))
}
