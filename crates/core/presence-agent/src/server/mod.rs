//! The SIP server: the way of a request from its arrival to its final response.
//!
//! 1. `repeats` gives the request its identity, and `parsing` turns it into an `Intent`.
//! 2. `admission` asks billing and the gate, after `senders`, `vouches` and `limits` have checked the request. The signed `reports` of
//!    dispatchers need no authorisation. While billing fails, `outage` accepts the refreshes of stored subscriptions.
//! 3. `commands` proposes the command, and gets its outcome from the log.
//! 4. `responder` sends the response, or the refusal of any earlier step.
//!
//! While a request waits for billing or the log, the outbox keeps it.

mod admission;
mod bindings;
mod commands;
pub(crate) mod deferral;
pub(crate) mod limits;
mod outage;
mod parsing;
pub(crate) mod quota_wait;
mod repeats;
mod reports;
pub(crate) mod responder;
pub(crate) mod senders;
mod vouches;

use std::time::Duration;

use placement::{PresentityKey, Slot};
use sip::header::subscription_state::Substate;
use sip::remote::SubscriberTag;
use sip::transaction::Received;
use sip::{CheckedHeaders, Message, Method, OwnRequests, Signed, control};

use crate::auth::coverage::Coverage;
use crate::context::{AgentOutput, Context, TraceStep};
use crate::environment::Environment;
use crate::features::addresses::Addresses;
use crate::features::calls::decision::{Asker, Decisions, Question, Topic};
use crate::features::calls::{Calls, dial};
use crate::features::grants::Grants;
use crate::jobs::Jobs;
use crate::notifier::Notifier;
use crate::requests::client_request::ClientRequest;
use crate::requests::common::{is_reliable, phone_via, presentity, sender, slot_of_request};
use crate::requests::responses::{self, Refusal};
use crate::server::quota_wait::QuotaWait;
use crate::server::responder::Responder;
use crate::server::senders::Senders;
use crate::shard::{Bound, FoundingSwitch};
use crate::subscription_log::log_message;
use crate::values::LinkId;

/// The parts of the agent that a SIP request can change, during one input.
pub(crate) struct Server<'a> {
    pub responder: &'a mut Responder,
    pub senders: &'a mut Senders,
    pub quota_wait: &'a mut QuotaWait,
    pub notifier: &'a mut Notifier,
    pub addresses: &'a mut Addresses,
    pub grants: &'a Grants,
    pub coverage: &'a Coverage,
    pub calls: &'a mut Calls,
    pub decisions: &'a mut Decisions,
    pub jobs: &'a mut Jobs,
}

/// For this time after a split, the parent's queue may hold requests that were routed before the split. Only then is the
/// slot of each request checked, because that parses the request a second time.
const MAX_QUEUE_TIME: Duration = Duration::from_secs(30);

impl Server<'_> {
    /// Handles a request from a dispatcher. `main_address` is set if another group has resolved an alias and passed the
    /// request on.
    pub fn receive(
        &mut self,
        cx: &mut Context<'_>,
        link: LinkId,
        request: Message,
        main_address: Option<PresentityKey>,
    ) {
        if request.method() == Method::Ack {
            return dial::handle_ack(cx, self.calls, &request);
        }
        // The checked headers borrow from this clone, so that `request` can move into the `ClientRequest`.
        let message = request.clone();
        let checked = message.checked();
        let id = repeats::identify(cx, &request, checked.as_ref().ok());
        let key = id.key;
        let checked = match checked {
            Ok(checked) => checked,
            Err(fault) => {
                log_message!(&request, None, ?fault, "Refused a malformed request");
                let bytes =
                    responses::refused(&request, &cx.keys.tags.response_tag(key), &Refusal::Fault(fault));
                return cx.outbox.push(AgentOutput::Respond { link, bytes });
            }
        };
        // The NOTIFY of a PBX or a peer needs no server transaction, because handling its retransmission again changes
        // nothing.
        if let Some(tag) = SubscriberTag::of(&request) {
            return self.answer_notify(cx, link, &request, tag);
        }
        if let Some(slot) = moved_slot(cx, &request, main_address.as_ref()) {
            return responder::pass_request(cx, slot, link, request, main_address);
        }
        // Answer OPTIONS before the limit of transactions applies. Dispatchers ping with OPTIONS, so a 503 from a full table
        // would take this manager out of use.
        if request.method() == Method::Options {
            let to_tag = cx.keys.tags.response_tag(key);
            return self.answer_options(cx, link, request, &checked, to_tag, main_address);
        }
        let received = self.responder.transactions.receive(&request, &checked.via, cx.now.monotonic);
        if let Some(cause) = why_not_processed(&received) {
            log_message!(&request, main_address.as_ref(), cause, "Did not process a request");
        }
        match received {
            Received::New(transaction) => {
                let phone = phone_via(&checked);
                let source = phone.source();
                let reliable = is_reliable(&phone);
                let sender = sender(checked.from.uri, checked.to.uri);
                cx.outbox.trace_step(key, TraceStep::Received(request.method().as_str()));
                let client = ClientRequest {
                    link,
                    transaction,
                    request,
                    id,
                    sender,
                    source,
                    reliable,
                    main_address,
                    repeats: 0,
                };
                self.start_request(cx, client, &checked);
            }
            Received::Repeat(Some(bytes)) => cx.outbox.push(AgentOutput::Respond { link, bytes }),
            // The first copy still waits for billing or the log. Its response serves for both, unless that is a 503.
            Received::Repeat(None) => cx.outbox.pending.note_repeat(key, &request),
            // A 503 says that nothing was stored, so send none while another copy of the request may still be committed.
            Received::Full if cx.outbox.pending.has_copy(key, cx.now.monotonic) => {}
            Received::Full => {
                cx.outbox.note_full(Bound::ServerTransactions);
                let refusal = Refusal::Full(Bound::ServerTransactions);
                let bytes = responses::refused(&request, &cx.keys.tags.response_tag(key), &refusal);
                cx.outbox.push(AgentOutput::Respond { link, bytes });
            }
        }
    }

    /// Answers the NOTIFY of a PBX or a peer.
    fn answer_notify(&mut self, cx: &mut Context<'_>, link: LinkId, request: &Message, tag: SubscriberTag) {
        let is_known =
            self.jobs.handle_notify(cx, request, tag) || self.notifier.peers.handle_notify(cx, request, tag);
        // The last NOTIFY follows the 200 to the SUBSCRIBE that ended its dialog. The dialog is unknown by then, but a 481 would be wrong.
        let state = request.subscription_state().ok().flatten();
        let is_last = state.is_some_and(|state| state.state == Substate::Terminated);
        let bytes = responses::plain(request, "", if is_known || is_last { 200 } else { 481 });
        cx.outbox.push(AgentOutput::Respond { link, bytes });
    }

    /// Answers a ping, or passes on the question of a dispatcher about a call.
    fn answer_options(
        &mut self,
        cx: &mut Context<'_>,
        link: LinkId,
        request: Message,
        checked: &CheckedHeaders<'_>,
        to_tag: String,
        main_address: Option<PresentityKey>,
    ) {
        let obstacle = cx.declined_reason();
        if obstacle.is_some() || Signed::of(&request) != Some(Signed::Question) {
            // Only the ping of a dispatcher gets details of the cluster. The OPTIONS of a phone has a second Via.
            let is_ping = checked.via_below.is_none();
            let leads = is_ping && cx.status.leads;
            let limits_wrong_passwords =
                is_ping && cx.shard.defaults().is_on(FoundingSwitch::LimitWrongPasswords);
            let bytes =
                responses::answer_options(&request, &to_tag, cx.env, obstacle, leads, limits_wrong_passwords);
            return cx.outbox.push(AgentOutput::Respond { link, bytes });
        }
        let called = match called_user(&request, cx.env) {
            Ok(called) => called,
            Err(refusal) => {
                let bytes = responses::refused(&request, &to_tag, &refusal);
                return cx.outbox.push(AgentOutput::Respond { link, bytes });
            }
        };
        let topic = match request.extension(sip::ASKED_METHOD) {
            Some(b"MESSAGE") => Topic::Message,
            Some(method) if method == control::PHONES.as_bytes() => Topic::Phones,
            _ => Topic::Call,
        };
        // Billing would only repeat what its list says, and the call and its lamps would wait for that answer.
        let is_listed = self.coverage.is_main_address(&cx.env.tenancy.catalogue, &called);
        let question = Question {
            leaves_do_not_disturb_to_pbx: self.jobs.leaves_do_not_disturb_to_pbx(called.domain()),
            is_resolved: main_address.is_some() || is_listed,
            called: main_address.unwrap_or(called),
            caller: checked.from.uri.to_owned(),
            topic,
            asker: Asker::Dispatcher { link, request, to_tag },
        };
        self.decisions.ask(cx, question);
    }

    /// Parses a request with a new transaction, and passes it to the admission.
    fn start_request(&mut self, cx: &mut Context<'_>, client: ClientRequest, checked: &CheckedHeaders<'_>) {
        if Signed::of(&client.request) == Some(Signed::Report) {
            return self.handle_report(cx, client, checked);
        }
        match self.parse(cx, &client, checked) {
            // A call or a MESSAGE arrives at the group of its sender, but only the group of the presentity can decide it.
            Ok(Some(intent))
                if intent.is_passed_unchecked()
                    && client.main_address.is_none()
                    && !cx.env.holds(intent.presentity()) =>
            {
                self.responder.forward(cx, client, intent.presentity().clone());
            }
            Ok(Some(mut intent)) => {
                if let Some(main) = client.main_address.clone() {
                    intent.set_presentity(&client, main, &cx.keys.tags);
                }
                self.authorise(cx, client, intent);
            }
            Ok(None) => {
                debug_assert!(
                    matches!(client.request.method(), Method::Cancel | Method::Bye),
                    "a request that changes state gets its 2xx from the log"
                );
                let to_tag = cx.keys.tags.response_tag(client.id.key);
                let bytes = responses::plain(&client.request, &to_tag, 200);
                self.responder.respond_stateless(cx, client, bytes);
            }
            Err(refusal) => self.responder.refuse_stateless(cx, client, &refusal),
        }
    }
}

/// Returns why a request gets no new transaction, for the log.
fn why_not_processed(received: &Received) -> Option<&'static str> {
    match received {
        Received::New(_) => None,
        Received::Repeat(Some(_)) => Some("it is a retransmission, which gets the first response again"),
        Received::Repeat(None) => {
            Some("it is a retransmission, and the first copy waits for billing or the log")
        }
        Received::Full => Some("the table of server transactions is full"),
    }
}

/// Returns the slot of a new request if a split has moved it.
fn moved_slot(cx: &Context<'_>, request: &Message, main: Option<&PresentityKey>) -> Option<Slot> {
    let since_split = cx.now.monotonic - cx.status.split_at?;
    let slot = match main {
        Some(main) => Slot::of(main),
        None if since_split < MAX_QUEUE_TIME => {
            slot_of_request(request, &cx.config.domains, &cx.config.settings.voicemail_code)?
        }
        None => return None,
    };
    cx.shard.has_moved(slot).then_some(slot)
}

/// Returns the user whose call a dispatcher asks about.
fn called_user(request: &Message, env: &Environment) -> Result<PresentityKey, Refusal> {
    if !OwnRequests::new(&env.config.secret).verify(request, Signed::Question) {
        return Err(Refusal::UnknownSecret);
    }
    presentity(request.request_uri(), env)
}
