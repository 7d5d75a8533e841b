//! Ends the server transaction of a request: with a response, with a refusal, or by passing the request to another group.

use bytes::Bytes;
use placement::{PresentityKey, Slot};
use presence::time::Timestamp;
use sip::control::Onward;
use sip::transaction::ServerTransactions;
use sip::{Message, Method};

use crate::config::AgentConfig;
use crate::context::{AgentOutput, Context};
use crate::exchange::RoutedRequest;
use crate::requests::client_request::ClientRequest;
use crate::requests::register::RegisterRequest;
use crate::requests::responses::{self, Refusal};
use crate::requests::subscribe::SubscribeRequest;
use crate::shard::Bound;
use crate::subscription_log::{log_message, log_request};
use crate::values::LinkId;

pub(crate) struct Responder {
    pub transactions: ServerTransactions,
}

impl Responder {
    pub fn new(config: &AgentConfig) -> Responder {
        let key = config.secret.derive("transaction");
        Responder { transactions: ServerTransactions::new(config.limits.server_transactions, key) }
    }

    /// Sends the final response, and keeps it for retransmissions of the request.
    pub(super) fn respond(&mut self, cx: &mut Context<'_>, client: ClientRequest, bytes: Bytes) {
        self.transactions.respond(&client.transaction, &bytes, client.reliable, cx.now.monotonic);
        cx.outbox.trace_response(client.id.key, &bytes);
        cx.outbox.push(AgentOutput::Respond { link: client.link, bytes });
    }

    /// Sends a response without further headers.
    pub(super) fn respond_plain(&mut self, cx: &mut Context<'_>, client: ClientRequest, status: u16) {
        let bytes = responses::plain(&client.request, &cx.keys.tags.response_tag(client.id.key), status);
        self.respond(cx, client, bytes);
    }

    pub(super) fn answer_subscribe(
        &mut self,
        cx: &mut Context<'_>,
        client: ClientRequest,
        subscribe: &SubscribeRequest,
        expires: u32,
    ) {
        log_request!(client, kind = ?subscribe.kind, event = subscribe.package.name, expires, "Accepted a SUBSCRIBE");
        let bytes = responses::subscribed(
            &client.request,
            &subscribe.local_tag,
            &subscribe.contact,
            expires,
            subscribe.is_list(),
            subscribe.known_state.is_some(),
        );
        self.respond(cx, client, bytes);
    }

    /// Responds to a REGISTER with the current bindings, and with GRUUs if the phone supports them.
    pub(super) fn answer_register(
        &mut self,
        cx: &mut Context<'_>,
        client: ClientRequest,
        register: &RegisterRequest,
        stamp: Timestamp,
    ) {
        let uri = register.aor.uri();
        let bindings = cx.shard.bindings(register.aor.as_str());
        let gruu = register.gruu.then_some(uri.as_str());
        let to_tag = cx.keys.tags.response_tag(client.id.key);
        let bytes = responses::registered(&client.request, &to_tag, bindings, gruu, stamp, cx.now.unix);
        self.respond(cx, client, bytes);
    }

    /// Lets the dispatcher send a request onward.
    pub(super) fn respond_onward(&mut self, cx: &mut Context<'_>, client: ClientRequest, onward: &Onward) {
        log_request!(client, "Passed a SUBSCRIBE to the upstream, because no account has the name");
        let bytes = onward.response(&client.request, &cx.keys.tags.response_tag(client.id.key));
        self.respond_stateless(cx, client, bytes);
    }

    /// Responds without keeping the transaction, so that unauthenticated requests use no memory. A repeat is
    /// processed again and gets the same To-tag.
    pub(super) fn respond_stateless(&mut self, cx: &mut Context<'_>, client: ClientRequest, bytes: Bytes) {
        self.transactions.abandon(&client.transaction);
        cx.outbox.trace_response(client.id.key, &bytes);
        cx.outbox.push(AgentOutput::Respond { link: client.link, bytes });
    }

    /// Refuses a request, and keeps the refusal for its retransmissions.
    pub fn refuse(&mut self, cx: &mut Context<'_>, mut client: ClientRequest, refusal: &Refusal) {
        // Keep a 503 as for UDP, whatever transport the phone uses. The dispatcher may have sent another copy after a time-out, and that
        // copy must not be committed after the phone has got the 503.
        if refusal.is_momentary() {
            client.reliable = false;
        }
        note_bound(cx, refusal);
        match refusal_response(cx, &client, refusal) {
            Some(bytes) => self.respond(cx, client, bytes),
            None => self.transactions.abandon(&client.transaction),
        }
    }

    /// Refuses a request before its sender is authenticated.
    pub(super) fn refuse_stateless(
        &mut self,
        cx: &mut Context<'_>,
        client: ClientRequest,
        refusal: &Refusal,
    ) {
        debug_assert!(
            !matches!(refusal, Refusal::Command(_)),
            "refusals by the shared state come from the log"
        );
        // Another copy of the request must get the same 503. If it were processed, the phone could get the 503 for a
        // request that is committed later.
        if refusal.is_momentary() {
            return self.refuse(cx, client, refusal);
        }
        note_bound(cx, refusal);
        match refusal_response(cx, &client, refusal) {
            Some(bytes) => self.respond_stateless(cx, client, bytes),
            None => self.transactions.abandon(&client.transaction),
        }
    }

    /// Passes a request to the group of this presentity.
    pub(super) fn forward(&mut self, cx: &mut Context<'_>, client: ClientRequest, main: PresentityKey) {
        let slot = Slot::of(&main);
        self.pass_on(cx, ClientRequest { main_address: Some(main), ..client }, slot);
    }

    /// Passes a request to the group of a slot, as after a split.
    pub fn pass_on(&mut self, cx: &mut Context<'_>, client: ClientRequest, slot: Slot) {
        self.transactions.abandon(&client.transaction);
        cx.outbox.pending.note_passed(client.id.key, cx.now.monotonic);
        pass_request(cx, slot, client.link, client.request, client.main_address);
    }
}

pub(super) fn pass_request(
    cx: &mut Context<'_>,
    slot: Slot,
    link: LinkId,
    message: Message,
    main: Option<PresentityKey>,
) {
    let group = cx.env.slots.group_of(slot);
    log_message!(&message, main.as_ref(), %group, "Passed a request to the group of its presentity");
    cx.outbox.pass_request(group, RoutedRequest { link, message, main });
}

/// Counts the limit that has caused a refusal, if any.
fn note_bound(cx: &mut Context<'_>, refusal: &Refusal) {
    match refusal {
        Refusal::Command(refusal) => cx.outbox.note_refusal(refusal),
        Refusal::TooMuch { bound, .. } | Refusal::Short(bound) => cx.outbox.note_full(*bound),
        Refusal::IntricateBody(_) => cx.outbox.note_full(Bound::DocumentShape),
        Refusal::BodyTooLarge => cx.outbox.note_full(Bound::Document),
        Refusal::ListTooLong { .. } => cx.outbox.note_full(Bound::ListEntries),
        _ => {}
    }
}

/// Returns `None` instead of a 503 while another copy of the request may still be committed. The response to that
/// copy serves for both; if its command was lost, the next repeat gets one.
///
/// Sends a 503 for each absorbed retransmission too, because a dispatcher refuses a request only after a 503 for each of its copies.
fn refusal_response(cx: &mut Context<'_>, client: &ClientRequest, refusal: &Refusal) -> Option<Bytes> {
    let (status, _) = refusal.status();
    if status == 503 && cx.outbox.pending.has_copy(client.id.key, cx.now.monotonic) {
        log_request!(client, "Withheld a 503, because another copy of the request may be stored");
        return None;
    }
    if client.request.method() == Method::Subscribe {
        log_request!(client, status, cause = refusal.cause(), "Refused a SUBSCRIBE");
    } else {
        log_request!(client, status, cause = refusal.cause(), source = client.source, "Refused a PUBLISH");
    }
    let bytes = responses::refused(&client.request, &cx.keys.tags.response_tag(client.id.key), refusal);
    if status == 503 {
        for _ in 0..client.repeats {
            cx.outbox.push(AgentOutput::Respond { link: client.link, bytes: bytes.clone() });
        }
    }
    Some(bytes)
}
