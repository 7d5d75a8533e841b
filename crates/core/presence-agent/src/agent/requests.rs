//! SIP requests: parsed, authorised, proposed to the log, and answered.

use std::time::Duration;

use placement::{PresentityKey, Slot};
use presence::package::Package;
use presence::registration::RegisterRefused;
use presence::repeat::RequestId;
use presence::time::Timestamp;
use proto::v1;
use proto::v1::command::Kind;
use sip::control::{self, Onward};
use sip::transaction::Received;
use sip::{Checked, Message, Method, OwnRequests, Signed};

use super::context;
use crate::agent::Agent;
use crate::config::Config;
use crate::context::pending::Waiting;
use crate::context::{MetricEvent, Output, TraceStep};
use crate::features::calls::decision::{self, Asker, Question, Topic};
use crate::features::calls::{dial, feature_keys};
use crate::features::name_migration;
use crate::requests::call::CallRequest;
use crate::requests::common::{is_reliable, phone_via, presentity, sender};
use crate::requests::dial::{DialRequest, is_to_code};
use crate::requests::intent::{ClientRequest, Intent};
use crate::requests::message::MessageRequest;
use crate::requests::publish::PublishRequest;
use crate::requests::register::{RegisterAction, RegisterRequest};
use crate::requests::responses::Refusal;
use crate::requests::subscribe::{SubscribeKind, SubscribeRequest};
use crate::requests::{responses, subscribe};
use crate::shard::{Bound, Capability, CommandRefusal, Dialog, Level};
use crate::values::{LinkId, Now};
use sip::header::subscription_state::State;
use sip::remote::SubscriberTag;

impl Agent {
    pub fn handle_request(&mut self, link: LinkId, request: Message, now: Now) {
        self.handle_request_for(link, request, None, now);
    }

    /// Handles a request that the agent of another group has passed on, because the main address of the presentity belongs to
    /// this group. That agent has checked the identity of the sender.
    pub(crate) fn handle_request_for(
        &mut self,
        link: LinkId,
        request: Message,
        main_address: Option<PresentityKey>,
        now: Now,
    ) {
        self.receive(link, request, main_address, now);
        self.finish_input(now);
    }

    fn receive(&mut self, link: LinkId, request: Message, main_address: Option<PresentityKey>, now: Now) {
        if request.method() == Method::Ack {
            return dial::handle_ack(&mut context!(self, now), &mut self.calls, &request);
        }
        let message = request.clone();
        let checked = message.checked();
        let id = self.identify(&request, checked.as_ref().ok(), now);
        let repeat = id.key;
        let checked = match checked {
            Ok(checked) => checked,
            Err(fault) => {
                let bytes = responses::refused(
                    &request,
                    &self.keys.tags.response_tag(repeat),
                    &Refusal::Fault(fault),
                );
                return self.outbox.push(Output::Respond { link, bytes });
            }
        };
        // A repeat changes nothing, so no transaction is kept.
        if let Some(tag) = SubscriberTag::of(&request) {
            let cx = &mut context!(self, now);
            let is_known = self.jobs.handle_notify(cx, &request, tag)
                || self.notifier.peers_mut().handle_notify(cx, &request, tag);
            // The last NOTIFY follows the 200 to the SUBSCRIBE that ended its dialog.
            let is_last = request
                .subscription_state()
                .ok()
                .flatten()
                .is_some_and(|state| state.state == State::Terminated);
            let bytes = responses::plain(&request, "", if is_known || is_last { 200 } else { 481 });
            return self.outbox.push(Output::Respond { link, bytes });
        }
        if let Some(slot) = self.moved_slot(&request, main_address.as_ref(), now) {
            return self.pass_request(slot, link, request, main_address);
        }
        // Not limited: dispatchers send OPTIONS to check whether this manager serves.
        if request.method() == Method::Options {
            let (to_tag, obstacle) = (self.keys.tags.response_tag(repeat), self.declined_reason());
            let bytes = match obstacle {
                None if Signed::of(&request) == Some(Signed::Question) => {
                    match called_user(&request, &self.config) {
                        Ok(called) => {
                            let (is_resolved, called) =
                                (main_address.is_some(), main_address.unwrap_or(called));
                            let caller = checked.from.uri.to_owned();
                            let topic = match request.extension(sip::ASKED_METHOD) {
                                Some(b"MESSAGE") => Topic::Message,
                                Some(method) if method == control::PHONES.as_bytes() => Topic::Phones,
                                _ => Topic::Call,
                            };
                            let asker = Asker::Dispatcher { link, request, to_tag };
                            let question = Question { called, is_resolved, caller, topic, asker };
                            return self.decisions.ask(&mut context!(self, now), question);
                        }
                        Err(refusal) => responses::refused(&request, &to_tag, &refusal),
                    }
                }
                _ => {
                    // Not for phones, whose requests have a second Via.
                    let leads = self.status.leads && checked.via_below.is_none();
                    responses::answer_options(&request, &to_tag, &self.config, obstacle, leads)
                }
            };
            return self.outbox.push(Output::Respond { link, bytes });
        }
        match self.servers.receive(&request, &checked.via, now.monotonic) {
            Received::New(transaction) => {
                let phone = phone_via(&checked);
                let (source, reliable) = (phone.source(), is_reliable(&phone));
                let sender = sender(checked.from.uri, checked.to.uri);
                self.outbox.trace_step(repeat, TraceStep::Received(request.method().as_str()));
                let client =
                    ClientRequest { link, transaction, request, id, sender, source, reliable, main_address };
                self.start_request(client, &checked, now);
            }
            Received::Repeat(Some(bytes)) => self.outbox.push(Output::Respond { link, bytes }),
            Received::Repeat(None) => {}
            Received::Full if self.outbox.pending.has_copy(repeat, now.monotonic) => {}
            Received::Full => {
                self.outbox.note_full(Bound::ServerTransactions);
                let bytes =
                    responses::refused(&request, &self.keys.tags.response_tag(repeat), &Refusal::Unavailable);
                self.outbox.push(Output::Respond { link, bytes });
            }
        }
    }

    /// Returns the identity of a request. After the level of the group rose, repeats may arrive of requests that
    /// were answered before; they keep their identity of the first level.
    fn identify(&self, request: &Message, checked: Option<&Checked<'_>>, now: Now) -> RequestId {
        let id = self.keys.tags.request_id(request, checked, self.shard.level());
        let repeats_last = Duration::from_secs(RequestId::SAME_BRANCH.0.into());
        let was_raised = self.status.raised_at.is_some_and(|raised| now.monotonic - raised < repeats_last);
        let Some(checked) = checked.filter(|_| was_raised) else { return id };
        let old = self.keys.tags.request_id(request, Some(checked), Level::FIRST);
        let uri = if request.method() == Method::Register { checked.to.uri } else { request.request_uri() };
        let presentity = PresentityKey::of(uri);
        let from_tag = checked.from.tag().unwrap_or_default();
        let fresh_tag =
            |presentity| self.keys.tags.dialog_tag(Slot::of(presentity), &old, request.call_id(), from_tag);
        let tag = checked.to.tag().map(str::to_owned).or_else(|| presentity.as_ref().map(fresh_tag));
        let subscription = tag.and_then(|tag| self.shard.subscription_of(&tag));
        let is_known = subscription
            .is_some_and(|subscription| subscription.dialog.numbers.request.key == old.key)
            || presentity.is_some_and(|presentity| self.shard.has_applied(&presentity, old.key));
        if is_known || self.outbox.pending.is_proposed(old.key) {
            return old;
        }
        // Keys depend on the cluster, so the retransmission of a request that a lost site has stored has another one.
        let stored = self.stored_with_cseq(request, checked, now);
        stored.and_then(|stored| id.with_key_of(&stored)).unwrap_or(id)
    }

    /// Returns the id of the last request in the same dialog or registration, if it has the same CSeq.
    fn stored_with_cseq(&self, request: &Message, checked: &Checked<'_>, now: Now) -> Option<RequestId> {
        let asked = (request.call_id(), checked.cseq.number);
        match request.method() {
            Method::Subscribe => {
                let dialog = &self.shard.subscription_of(checked.to.tag()?)?.dialog;
                ((dialog.call_id(), dialog.numbers.cseq) == asked).then_some(dialog.numbers.request)
            }
            Method::Register => {
                let bindings = &self.shard.presentity(&PresentityKey::of(checked.to.uri)?)?.bindings;
                let mut live = bindings.iter().filter(|binding| now.log < binding.expires_at);
                live.find(|binding| (&*binding.call_id, binding.cseq) == asked)
                    .map(|binding| binding.changed_by)
            }
            _ => None,
        }
    }

    /// Handles a request again that was identified before the level of the group rose.
    pub(super) fn restart_request(&mut self, mut client: ClientRequest, now: Now) {
        let request = client.request.clone();
        if let Ok(checked) = request.checked() {
            client.id = self.keys.tags.request_id(&request, Some(&checked), self.shard.level());
            self.start_request(client, &checked, now);
        }
    }

    fn start_request(&mut self, client: ClientRequest, checked: &Checked<'_>, now: Now) {
        if Signed::of(&client.request) == Some(Signed::Report) {
            return self.handle_report(client, checked, now);
        }
        match self.parse(&client, checked, now) {
            // The group of the sender gets it first.
            Ok(Some(intent))
                if intent.is_passed_unchecked()
                    && client.main_address.is_none()
                    && !self.config.holds(intent.presentity()) =>
            {
                self.forward(client, intent.presentity().clone());
            }
            Ok(Some(mut intent)) => {
                if let Some(main) = client.main_address.clone() {
                    intent.set_presentity(&client, main, &self.keys.tags);
                }
                self.authorise(client, intent, now);
            }
            Ok(None) => {
                let to_tag = self.keys.tags.response_tag(client.id.key);
                let bytes = responses::plain(&client.request, &to_tag, 200);
                self.respond_stateless(client, bytes);
            }
            Err(refusal) => self.refuse_stateless(client, &refusal, now),
        }
    }

    /// Passes a request to the group of this presentity.
    pub(super) fn forward(&mut self, client: ClientRequest, main: PresentityKey) {
        self.servers.abandon(&client.transaction);
        self.pass_request(placement::Slot::of(&main), client.link, client.request, Some(main));
    }

    /// Parses a request. Returns `None` if it needs only a 200.
    fn parse(
        &mut self,
        client: &ClientRequest,
        checked: &Checked<'_>,
        now: Now,
    ) -> Result<Option<Intent>, Refusal> {
        let request = &client.request;
        match request.method() {
            // CANCEL affects INVITE only (RFC 3261 section 9.2).
            Method::Cancel if self.servers.is_cancelled_by(request, &checked.via) => return Ok(None),
            Method::Cancel => return Err(Refusal::UnknownTransaction),
            Method::Bye => {
                return dial::handle_bye(&context!(self, now), &mut self.calls, request, checked)
                    .map(|()| None);
            }
            Method::Subscribe | Method::Publish | Method::Register => {}
            Method::Notify if PublishRequest::is_of_voicemail_server(request) => {}
            Method::Invite | Method::Message if checked.to.tag().is_some() => {
                return Err(Refusal::UnknownTransaction);
            }
            Method::Invite if self.calls.is_full() => {
                self.outbox.note_full(Bound::Calls);
                return Err(Refusal::Unavailable);
            }
            Method::Invite | Method::Message => {}
            _ => return Err(Refusal::UnknownMethod),
        }
        if !self.accepts_requests() {
            return Err(Refusal::Unavailable);
        }
        Ok(Some(match request.method() {
            Method::Publish | Method::Notify => {
                let publish = PublishRequest::parse(request, &self.config)?;
                self.check_package(publish.package)?;
                Intent::Publish(Box::new(publish))
            }
            Method::Register => {
                Intent::Register(Box::new(RegisterRequest::parse(request, checked, &self.config)?))
            }
            Method::Invite if !is_to_code(request, &self.config.settings.feature_code) => {
                Intent::Call(Box::new(CallRequest::parse(request, &self.shard, &self.config)?))
            }
            Method::Invite | Method::Message => match DialRequest::parse(client, &self.config) {
                // No feature code.
                Err(Refusal::UnknownPresentity)
                    if request.method() == Method::Message
                        && self.shard.level().has(Capability::StoredDocuments) =>
                {
                    Intent::Message(Box::new(MessageRequest::parse(client, &self.config)?))
                }
                dial => Intent::Dial(Box::new(dial?)),
            },
            _ => {
                let known = self.known_dialog(request, checked);
                let (config, tags) = (&self.config, &self.keys.tags);
                let mut subscribe =
                    SubscribeRequest::parse(request, checked, known, &client.id, config, tags)?;
                self.check_package(subscribe.package)?;
                let is_plain = subscribe.package.content_types.contains(&subscribe.accept);
                if !self.shard.level().has(Capability::Packages) && !is_plain {
                    // Managers of level 1 cannot write this form.
                    return Err(Refusal::NotAcceptable(subscribe.package.default_type()));
                }
                // The sender is authenticated later.
                let sender = client.sender.as_ref().map_or("", PresentityKey::as_str);
                let is_refresh = known.is_some() && subscribe.expires > 0;
                if !subscribe.is_list()
                    && (known.is_none() || is_refresh && subscribe::supports_lists(request))
                    && self.notifier.lists().is_list(&self.config, subscribe.presentity.as_str(), sender)
                {
                    // A subscription never changes into a list (RFC 4662 section 4.5), so the phone has to begin a new one.
                    if is_refresh {
                        return Err(Refusal::UnknownDialog);
                    }
                    subscribe.watch_stored_list(request)?;
                }
                if !self.shard.level().has(Capability::DialogValues) && subscribe.is_list() {
                    return Err(Refusal::UnknownExtension(crate::requests::list_body::BODY_LISTS.to_owned()));
                }
                subscribe.flow = subscribe::flow(request, &self.keys.flow)?;
                if is_refresh && !subscribe.is_list() {
                    self.addresses.note_refresh(
                        &context!(self, now),
                        &mut subscribe.presentity,
                        checked.to.uri,
                    );
                }
                Intent::Subscribe(Box::new(subscribe))
            }
        }))
    }

    /// Refuses a package that some managers do not know.
    pub(super) fn check_package(&self, package: &Package) -> Result<(), Refusal> {
        self.shard.level().knows(package).then_some(()).ok_or(Refusal::UnknownEvent)
    }

    /// Returns whether one more request may wait.
    pub(super) fn accepts_requests(&mut self) -> bool {
        let has_room = self.outbox.pending.requests() < self.config.limits.pending;
        if !has_room {
            self.outbox.note_full(Bound::Pending);
        }
        has_room && self.is_serving()
    }

    /// Returns the dialog of this request, if this replica has it.
    fn known_dialog(&self, request: &Message, checked: &Checked<'_>) -> Option<&Dialog> {
        let dialog = &self.shard.subscription_of(checked.to.tag()?)?.dialog;
        let named = (request.call_id(), checked.from.tag().unwrap_or_default());
        ((dialog.call_id(), dialog.remote_tag()) == named).then_some(dialog)
    }

    /// Proposes the command of the request. Reads are proposed too, so that the response is never older than an
    /// earlier one.
    pub(super) fn propose_request(
        &mut self,
        client: ClientRequest,
        mut intent: Intent,
        account: &str,
        now: Now,
    ) {
        let request = &client.request;
        if let Intent::Message(message) = &intent
            && message.is_transient
        {
            let (cx, user) = (&mut context!(self, now), &message.presentity);
            let is_wanted = message.sees_recipient && !decision::refuses_now(cx, user, account);
            let is_sent = is_wanted && self.jobs.mailboxes().relay(cx, user, &message.kept);
            return self.respond_plain(client, if is_sent { 202 } else { 480 }, now);
        }
        if let Intent::Subscribe(subscribe) = &mut intent {
            self.recorded_watcher(subscribe, account).clone_into(&mut subscribe.watcher);
            if self.shard.level().has(Capability::DialogValues) && subscribe.kind == SubscribeKind::InDialog {
                subscribe.known_state = self.notifier.known_state(&mut context!(self, now), subscribe);
            }
            if let Some(change) = &subscribe.feature_change {
                let (cx, level) = (&mut context!(self, now), self.shard.level());
                return match feature_keys::command(cx, &subscribe.presentity, change, client.id.key) {
                    Ok(key) => self.outbox.propose_write(
                        Waiting::Commit { client, intent },
                        key,
                        now.write_deadline(),
                        level,
                    ),
                    Err(refusal) => self.refuse(client, &refusal, now),
                };
            }
        }
        if let Intent::Publish(publish) = &mut intent {
            name_migration::find_publication(&self.shard, publish);
        }
        if let Intent::Register(register) = &mut intent
            && self.shard.level().has(Capability::PhoneRoutes)
        {
            register.set_route(request, &self.keys.flow);
        }
        let command = match &intent {
            Intent::Subscribe(subscribe) if subscribe.kind == SubscribeKind::Fetch => Kind::Read(v1::Read {}),
            Intent::Subscribe(subscribe) => {
                let (repeat_key, level) = (client.repeat_key(), self.shard.level());
                let mut command = subscribe.command(request, repeat_key, self.config.node, level);
                if !command.in_dialog && command.max_subscriptions > 0 && level.has(Capability::SharedQuotas)
                {
                    command.moved_slots = Some(self.shard.moved_count());
                    if self.outbox.routing.has_other_groups {
                        let account = shard::account_hash(&subscribe.watcher);
                        self.outbox.trace_step(client.id.key, TraceStep::Proposed);
                        return self.outbox.propose_counted(
                            Waiting::Commit { client, intent },
                            command,
                            account,
                        );
                    }
                }
                Kind::Subscribe(command)
            }
            Intent::Publish(publish) if publish.is_notify => Kind::SetSource(publish.source(&client)),
            // The entity-tag is checked first (RFC 3903 section 6), and only the log has the current one.
            Intent::Publish(publish) if publish.flaw.is_some() => Kind::Read(v1::Read {}),
            Intent::Publish(publish) => {
                Kind::Publish(publish.command(&client, account, &self.shard, now.log))
            }
            Intent::Register(register) if register.action == RegisterAction::Query => Kind::Read(v1::Read {}),
            Intent::Register(register) => Kind::Register(register.command(request, client.repeat_key())),
            Intent::Dial(dial) => {
                let document =
                    dial::dialled(&self.shard, &dial.presentity, dial.code.status, dial.code.note.as_deref());
                Kind::SetSource(dial.command(document, client.repeat_key()))
            }
            // A call changes no state.
            Intent::Call(call) => {
                let onward = call.onward(&context!(self, now), request);
                return self.respond_onward(client, &onward);
            }
            Intent::Message(message) => Kind::SetDocument(message.command(&client)),
            Intent::Observe(call) => Kind::SetSource(call.command(client.repeat_key())),
        };
        self.outbox.trace_step(client.id.key, TraceStep::Proposed);
        // Dispatchers order the reports of a call, and repeat each report until it is stored.
        let deadline =
            if matches!(intent, Intent::Observe(_)) { Timestamp::default() } else { now.write_deadline() };
        self.outbox.propose_write(Waiting::Commit { client, intent }, command, deadline, self.shard.level());
    }

    /// Returns the account as the dialog has it. Level 1 recorded names without escapes and telephone
    /// numbers without a domain; with another name the request would not match its dialog.
    fn recorded_watcher<'a>(&'a self, subscribe: &SubscribeRequest, account: &'a str) -> &'a str {
        let subscription = match subscribe.kind {
            SubscribeKind::InDialog => self.shard.subscription_of(&subscribe.local_tag),
            SubscribeKind::Initial | SubscribeKind::Fetch => None,
        };
        let recorded = subscription.map_or(account, |subscription| subscription.dialog.watcher());
        let is_same = || {
            let recorded = PresentityKey::restored(recorded).uri();
            let domain = account.rsplit_once('@').map_or("", |(_, domain)| domain);
            PresentityKey::of_uri_in(&recorded, domain).is_some_and(|key| key.as_str() == account)
        };
        // Billing is not asked about a request that ends its dialog, so `account` may be a further address of the watcher.
        let is_further = || {
            subscribe.expires == 0
                && self.shard.main_address(account).is_some_and(|main| main.as_str() == recorded)
        };
        if recorded != account && (is_same() || is_further()) { recorded } else { account }
    }

    /// Refuses a request before its sender is authenticated.
    pub(super) fn refuse_stateless(&mut self, client: ClientRequest, refusal: &Refusal, now: Now) {
        // Another copy of the request must get the same 503. If it were processed, the phone could get the 503 for a
        // request that is committed later.
        if *refusal == Refusal::Unavailable {
            return self.refuse(client, refusal, now);
        }
        self.note_bound(refusal);
        match self.refusal(&client, refusal, now) {
            Some(bytes) => self.respond_stateless(client, bytes),
            None => self.servers.abandon(&client.transaction),
        }
    }

    /// Responds without keeping the transaction, so that unauthenticated requests use no memory. A repeat is
    /// processed again and gets the same To-tag.
    fn respond_stateless(&mut self, client: ClientRequest, bytes: bytes::Bytes) {
        self.servers.abandon(&client.transaction);
        self.outbox.trace_response(client.id.key, &bytes);
        self.outbox.push(Output::Respond { link: client.link, bytes });
    }

    /// Lets the dispatcher send a request onward.
    pub(super) fn respond_onward(&mut self, client: ClientRequest, onward: &Onward) {
        let bytes = onward.response(&client.request, &self.keys.tags.response_tag(client.id.key));
        self.respond_stateless(client, bytes);
    }

    pub(super) fn refuse(&mut self, mut client: ClientRequest, refusal: &Refusal, now: Now) {
        // Its dispatcher may have sent another copy after a time-out, whatever transport the phone uses.
        client.reliable &= *refusal != Refusal::Unavailable;
        self.note_bound(refusal);
        match self.refusal(&client, refusal, now) {
            Some(bytes) => self.respond(client, bytes, now),
            None => self.servers.abandon(&client.transaction),
        }
    }

    fn note_bound(&mut self, refusal: &Refusal) {
        match refusal {
            Refusal::Command(refusal) => self.note_refusal(refusal),
            Refusal::TooMuch { bound, .. } | Refusal::Short(bound) => self.outbox.note_full(*bound),
            Refusal::IntricateBody(_) => self.outbox.note_full(Bound::DocumentShape),
            Refusal::BodyTooLarge => self.outbox.note_full(Bound::Document),
            Refusal::ListTooLong { .. } => self.outbox.note_full(Bound::ListEntries),
            _ => {}
        }
    }

    pub(super) fn note_refusal(&mut self, refusal: &CommandRefusal) {
        match refusal {
            CommandRefusal::QuotaUsedUp(_) => self.outbox.count(MetricEvent::QuotaUsedUp),
            CommandRefusal::TooMany(_, bound) => self.outbox.note_full(*bound),
            CommandRefusal::Register(RegisterRefused::TooMany) => self.outbox.note_full(Bound::Contacts),
            _ => {}
        }
    }

    /// Returns `None` instead of a 503 while another copy of the request may still be committed. The response to that
    /// copy serves for both; if its command was lost, the next repeat gets one.
    fn refusal(&self, client: &ClientRequest, refusal: &Refusal, now: Now) -> Option<bytes::Bytes> {
        if *refusal == Refusal::Unavailable && self.outbox.pending.has_copy(client.id.key, now.monotonic) {
            return None;
        }
        Some(responses::refused(&client.request, &self.keys.tags.response_tag(client.id.key), refusal))
    }

    pub(super) fn respond(&mut self, client: ClientRequest, bytes: bytes::Bytes, now: Now) {
        self.servers.respond(&client.transaction, &bytes, client.reliable, now.monotonic);
        self.outbox.trace_response(client.id.key, &bytes);
        self.outbox.push(Output::Respond { link: client.link, bytes });
    }

    /// Sends a response without further headers.
    pub(super) fn respond_plain(&mut self, client: ClientRequest, status: u16, now: Now) {
        let bytes = responses::plain(&client.request, &self.keys.tags.response_tag(client.id.key), status);
        self.respond(client, bytes, now);
    }

    /// Responds to a REGISTER with the current bindings, and with GRUUs if the phone supports them.
    pub(super) fn answer_register(
        &mut self,
        client: ClientRequest,
        register: &RegisterRequest,
        stamp: Timestamp,
        now: Now,
    ) {
        let uri = register.aor.uri();
        let bindings = self
            .shard
            .presentity(&register.aor)
            .into_iter()
            .flat_map(|presentity| presentity.bindings.iter());
        let gruu = register.gruu.then_some(uri.as_str());
        let to_tag = self.keys.tags.response_tag(client.id.key);
        let bytes = responses::registered(&client.request, &to_tag, bindings, gruu, stamp, now.unix);
        self.respond(client, bytes, now);
    }
}

/// Returns the user whose call a dispatcher asks about.
fn called_user(request: &Message, config: &Config) -> Result<PresentityKey, Refusal> {
    if !OwnRequests::new(&config.secret).verify(request, Signed::Question) {
        return Err(Refusal::UnknownSecret);
    }
    presentity(request.request_uri(), config)
}

#[cfg(test)]
mod tests {
    use sip::{FlowToken, Limits, Message, Secret, Transport};

    use crate::agent::testing::{Manager, config, now};
    use crate::config::Config;
    use crate::values::LinkId;

    const OLD: &str = "the old secret";
    const NEW: &str = "the new secret";

    /// Returns a Record-Route as a dispatcher with this secret signs it.
    fn recorded(secret: &str) -> String {
        let [listener, remote] = ["192.0.2.1:5060", "192.0.2.7:5060"].map(|address| address.parse().unwrap());
        let flow = FlowToken { transport: Transport::Udp, listener, remote, connection: 0 };
        format!("<sip:{}@10.0.0.1:7000;transport=tcp;lr>", flow.seal(&Secret::new(secret).derive("flow")))
    }

    fn manager(secret: Secret, level: u32, incarnation: u64, state: Option<&Manager>) -> Manager {
        Manager::start(Config { secret, level, incarnation, ..config(true) }, state)
    }

    #[test]
    fn a_promoted_site_accepts_the_retransmission_of_a_request_that_the_lost_one_has_stored() {
        for line in ["SUBSCRIBE sip:bob@lab.test", "REGISTER sip:lab.test"] {
            let mut lost = Manager::start(config(true), None);
            assert_eq!(lost.request(line, "Call-ID: w\r\n", ""), 200);
            let refresh = format!("Call-ID: w\r\nTo: {}\r\n", lost.header("To"));
            assert_eq!(lost.request(line, &refresh, ""), 200);
            let cluster = config(true).cluster.successor(7);

            let mut promoted =
                Manager::start(Config { cluster, incarnation: 2, ..config(true) }, Some(&lost));

            promoted.requests = 1;
            assert_eq!(promoted.request(line, &refresh, ""), 200, "{line}");
            promoted.requests = 0;
            assert_eq!(promoted.request(line, &refresh, ""), 500, "an older {line}");
        }
    }

    #[test]
    fn a_dialog_continues_after_the_secret_that_signed_it_was_replaced() {
        for level in [1, 2] {
            let mut before = manager(Secret::new(OLD), level, 1, None);
            let route = |secret| format!("Call-ID: w\r\nRecord-Route: {}\r\n", recorded(secret));
            assert_eq!(before.request("SUBSCRIBE sip:bob@lab.test", &route(OLD), ""), 200);
            assert!(before.sent.contains(&recorded(OLD)), "{}", before.sent);
            let to = format!("To: {}\r\n", before.header("To"));

            let mut after = manager(Secret::new(NEW), level, 2, Some(&before));

            assert!(
                after.sent.starts_with("NOTIFY") && after.sent.contains(&recorded(NEW)),
                "{}",
                after.sent
            );
            let refresh = format!("{to}{}", route(NEW));
            assert_eq!(after.request("SUBSCRIBE sip:bob@lab.test", &refresh, ""), 200, "level {level}");
            let forged = refresh.replace("Call-ID: w", "Call-ID: x");
            assert_eq!(after.request("SUBSCRIBE sip:bob@lab.test", &forged, ""), 481, "level {level}");
        }
    }

    #[test]
    fn a_flow_signed_with_an_unknown_secret_is_refused() {
        let mut manager = manager(Secret::new(NEW), 2, 1, None);

        let route = format!("Record-Route: {}\r\n", recorded(OLD));

        assert_eq!(manager.request("SUBSCRIBE sip:bob@lab.test", &route, ""), 503);
        assert!(
            manager.response.starts_with("SIP/2.0 503 Dispatcher Has Another Secret"),
            "{}",
            manager.response
        );
    }

    #[test]
    fn another_copy_of_a_request_answered_503_is_answered_503_whatever_transport_the_phone_uses() {
        let mut manager = manager(Secret::new(NEW), 2, 1, None);
        let room = manager.agent.config.limits.pending;
        for transport in ["UDP", "TCP"] {
            let text = format!(
                "SUBSCRIBE sip:bob@lab.test SIP/2.0\r\nVia: SIP/2.0/TCP 10.0.0.1:7000;branch=z9hG4bKd{transport}\r\n\
                 Via: SIP/2.0/{transport} 192.0.2.7:5060;branch=z9hG4bKp\r\nFrom: <sip:bob@lab.test>;tag=b\r\n\
                 To: <sip:bob@lab.test>\r\nCall-ID: c\r\nCSeq: 1 SUBSCRIBE\r\nContact: <sip:bob@192.0.2.7>\r\n\
                 Event: presence\r\nContent-Length: 0\r\n\r\n"
            );
            let copy = Message::parse(text.into(), &Limits::default()).unwrap();
            for pending in [0, room] {
                manager.agent.config.limits.pending = pending;
                manager.response.clear();
                manager.agent.handle_request(LinkId(1), copy.clone(), now());
                manager.perform();
                assert!(manager.response.starts_with("SIP/2.0 503"), "{transport}: {}", manager.response);
            }
        }
    }
}
