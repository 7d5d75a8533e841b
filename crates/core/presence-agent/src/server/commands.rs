//! Proposes the command of an admitted request, and answers the request by the outcome.

use placement::PresentityKey;
use presence::entity_tag::EntityTag;
use presence::publication::TagUnmatched;
use presence::time::Timestamp;
use proto::v1;
use proto::v1::command::Kind;
use sip::Method;

use crate::context::pending::Waiting;
use crate::context::{Context, MetricEvent, TraceStep};
use crate::features::calls::{decision, dial, feature_keys, with_call_times};
use crate::features::name_migration;
use crate::requests::client_request::ClientRequest;
use crate::requests::common::presentity;
use crate::requests::intent::Intent;
use crate::requests::publish::PublishRequest;
use crate::requests::register::RegisterAction;
use crate::requests::responses::{self, Refusal};
use crate::requests::subscribe::{SubscribeKind, SubscribeRequest, supports_lists};
use crate::server::{Server, bindings, quota_wait};
use crate::shard::{CommandRefusal, Outcome, SubscriptionId, WatcherStatus};
use crate::subscription_log::log_request;

impl Server<'_> {
    /// Proposes the command of the request. Reads are proposed too, so that the response is never older than an
    /// earlier one.
    pub(super) fn propose_request(
        &mut self,
        cx: &mut Context<'_>,
        client: ClientRequest,
        mut intent: Intent,
        account: &str,
    ) {
        let request = &client.request;
        // A transient message is sent at once or not at all, so it needs no command.
        if let Intent::Message(message) = &intent
            && message.is_transient
        {
            let user = &message.presentity;
            let is_wanted = message.sees_recipient && !decision::refuses_now(cx, user, account);
            let is_sent = is_wanted && self.jobs.mailboxes.send_transient(cx, user, &message.kept);
            return self.responder.respond_plain(cx, client, if is_sent { 202 } else { 480 });
        }
        if let Intent::Subscribe(subscribe) = &mut intent {
            recorded_watcher(cx, subscribe, account).clone_into(&mut subscribe.watcher);
            if subscribe.kind == SubscribeKind::InDialog {
                subscribe.known_state = self.notifier.known_state(cx, subscribe);
            }
            // The SUBSCRIBE also changes a feature key. Store that change first, so that the NOTIFY shows it;
            // `handle_outcome` then proposes the subscription.
            if let Some(change) = &subscribe.feature_change {
                return match feature_keys::command(cx, &subscribe.presentity, change, client.id.key) {
                    Ok(key) => cx.outbox.propose_write(
                        Waiting::Commit { client, intent },
                        key,
                        cx.now.write_deadline(),
                    ),
                    Err(refusal) => self.responder.refuse(cx, client, &refusal),
                };
            }
        }
        if let Intent::Publish(publish) = &mut intent {
            name_migration::find_publication(cx.shard, publish);
        }
        if let Intent::Register(register) = &mut intent {
            register.set_route(request, &cx.keys.flow);
        }
        let command = match &intent {
            Intent::Subscribe(subscribe) if subscribe.kind == SubscribeKind::Fetch => Kind::Read(v1::Read {}),
            Intent::Subscribe(subscribe) => {
                let idempotency_key = client.idempotency_key();
                let mut command = subscribe.command(request, idempotency_key, cx.config.node);
                if !command.in_dialog && command.max_subscriptions > 0 {
                    command.max_subscriptions = quota_wait::quota_for(cx.shard, subscribe);
                    // The limit of an account counts its subscriptions in all groups. A split makes that count wrong, so the
                    // command records how many slots had moved, and `Shard::apply` refuses it after a further split.
                    command.moved_slots = Some(cx.shard.moved_count());
                    if cx.outbox.routing.has_other_groups {
                        let account = shard::account_hash(&subscribe.watcher);
                        cx.outbox.trace_step(client.id.key, TraceStep::Proposed);
                        let waiting = Waiting::Commit { client, intent };
                        return cx.outbox.propose_counted(waiting, command, account);
                    }
                }
                Kind::Subscribe(command)
            }
            Intent::Publish(publish) if publish.is_notify => Kind::SetSource(publish.source(&client)),
            // An unknown entity-tag takes precedence over the flaw (RFC 3903 section 6). This replica may lag and lack the
            // tag, so read through the log before choosing the refusal.
            Intent::Publish(publish) if publish.flaw.is_some() => Kind::Read(v1::Read {}),
            Intent::Publish(publish) => {
                Kind::Publish(publish.command(&client, account, cx.shard, cx.now.log))
            }
            Intent::Register(register) if register.action == RegisterAction::Query => Kind::Read(v1::Read {}),
            Intent::Register(register) if bindings::is_report(request) => {
                bindings::command(request, register.command(request, client.idempotency_key()))
            }
            Intent::Register(register) => Kind::Register(register.command(request, client.idempotency_key())),
            Intent::Dial(dial) => {
                let document =
                    dial::dialled(cx.shard, &dial.presentity, dial.code.status, dial.code.note.as_deref());
                Kind::SetSource(dial.command(document, client.idempotency_key()))
            }
            // A call changes no state.
            Intent::Call(call) => {
                let onward = call.onward(cx, request);
                return self.responder.respond_onward(cx, client, &onward);
            }
            Intent::Message(message) => Kind::SetDocument(message.command(&client)),
            Intent::Observe(call) => Kind::SetSource(call.command(client.idempotency_key())),
        };
        let command = with_call_times(cx, command);
        cx.outbox.trace_step(client.id.key, TraceStep::Proposed);
        // Only `SetSource` and `SetDocument` have a deadline, and the report of a call needs none: dispatchers order the reports of a call
        // and repeat each until it is stored, so a late report cannot overwrite a newer one.
        let deadline =
            if matches!(intent, Intent::Observe(_)) { Timestamp::default() } else { cx.now.write_deadline() };
        cx.outbox.propose_write(Waiting::Commit { client, intent }, command, deadline);
    }

    /// Continues a request whose command was applied.
    pub fn handle_outcome(
        &mut self,
        cx: &mut Context<'_>,
        client: ClientRequest,
        intent: Intent,
        outcome: Outcome,
    ) {
        match (intent, outcome) {
            // A split has moved the slot meanwhile, so the new group must answer. That also holds for a read, which would
            // find no state here.
            (intent, _) if cx.has_moved_intent(&intent) => self.responder.pass_on(cx, client, intent.slot()),
            // A split came after the count of the account's subscriptions, and the command changed nothing. Count again. A 503 would fail a
            // SUBSCRIBE that nothing is wrong with.
            (_, Outcome::Refused(CommandRefusal::OutdatedId)) => {
                log_request!(client, "Processing a request again, because a split has overtaken it");
                let request = client.request.clone();
                if let Ok(checked) = request.checked() {
                    self.start_request(cx, client, &checked);
                }
            }
            // The command has missed its deadline and changed nothing. Drop the transaction, so that a retransmission is
            // proposed again with a new deadline.
            (_, Outcome::Refused(CommandRefusal::Late)) => {
                log_request!(
                    client,
                    "Left a request unanswered, because it reached the log after its deadline"
                );
                self.responder.transactions.abandon(&client.transaction)
            }
            // The command changed a feature key. If it is stored, the subscription follows. If the call rules have changed meanwhile, the
            // key is applied to the new rules.
            (
                Intent::Subscribe(mut subscribe),
                outcome @ (Outcome::Done | Outcome::Refused(CommandRefusal::DocumentChanged)),
            ) if subscribe.feature_change.is_some() => {
                if outcome == Outcome::Done {
                    subscribe.feature_change = None;
                    // The key is stored, so a 503, which says that nothing was stored, would be wrong from here on. If the
                    // subscription fails, the next copy of the request gets the answer.
                    cx.outbox.pending.note_lost(client.id.key, cx.now.monotonic);
                }
                let account = subscribe.watcher.clone();
                self.propose_request(cx, client, Intent::Subscribe(subscribe), &account);
            }
            (intent, outcome) => self.answer(cx, client, intent, outcome),
        }
    }

    /// Sends the final response for the outcome of a command.
    fn answer(&mut self, cx: &mut Context<'_>, client: ClientRequest, intent: Intent, outcome: Outcome) {
        debug_assert_ne!(
            outcome,
            Outcome::Refused(CommandRefusal::OutdatedId),
            "such a request is handled again"
        );
        match (intent, outcome) {
            (Intent::Subscribe(subscribe), Outcome::Refused(refusal @ CommandRefusal::QuotaUsedUp(_))) => {
                self.refuse_at_quota(cx, client, subscribe, refusal)
            }
            (_, Outcome::Refused(refusal)) => self.responder.refuse(cx, client, &Refusal::Command(refusal)),
            (Intent::Publish(publish), Outcome::Published { tag, lifetime }) => {
                let to_tag = cx.keys.tags.response_tag(client.id.key);
                // The record may last longer, but a response must not extend the lifetime (RFC 3903 section 6, step 4).
                let granted = lifetime.0.min(publish.expires);
                log_request!(
                    client,
                    event = publish.package.name,
                    expires = granted,
                    source = client.source,
                    "Accepted a PUBLISH"
                );
                let bytes = responses::published(&client.request, &to_tag, tag.as_str(), granted);
                self.responder.respond(cx, client, bytes);
            }
            (Intent::Publish(publish), _) if publish.is_notify => {
                self.responder.respond_plain(cx, client, 200)
            }
            // A PUBLISH with a flaw has only read the log; see `propose_request`.
            (Intent::Publish(publish), Outcome::Done) => {
                let refusal = refused_in_order(cx, *publish);
                self.responder.refuse(cx, client, &refusal);
            }
            (Intent::Subscribe(subscribe), Outcome::Subscribed { id, lifetime }) => {
                debug_assert!(
                    cx.shard.subscription(id).is_some(),
                    "a 2xx follows the record in this replica"
                );
                self.notifier.handle_subscribed(cx, id, &subscribe);
                if subscribe.kind == SubscribeKind::Initial && subscribe.is_pending() {
                    cx.outbox.count(MetricEvent::Pending);
                }
                self.end_if_list_was_missed(cx, id, &client, &subscribe);
                self.responder.answer_subscribe(cx, client, &subscribe, lifetime.0);
            }
            (Intent::Subscribe(subscribe), Outcome::Done) if subscribe.kind == SubscribeKind::Fetch => {
                // A manager with an old catalogue has no lease, which holds back its NOTIFYs. The NOTIFY of a fetch waits
                // for no lease, so without this check it would be composed by outdated rights.
                if cx.lacks_catalogue() {
                    return self.responder.refuse(cx, client, &Refusal::Unavailable);
                }
                let command = subscribe.command(&client.request, client.idempotency_key(), cx.config.node);
                self.responder.answer_subscribe(cx, client, &subscribe, 0);
                self.notifier.fetch(cx, command, subscribe.condition);
            }
            (Intent::Observe(_), _) => self.responder.respond_plain(cx, client, 200),
            (Intent::Dial(_), _) if client.request.method() == Method::Message => {
                self.responder.respond_plain(cx, client, 200)
            }
            (Intent::Dial(dial), _) => {
                let bytes = dial::answer_call(cx, self.calls, &client, &dial);
                self.responder.respond(cx, client, bytes);
            }
            // 202, not 200: the message is stored, and is delivered later (RFC 3428 section 7).
            (Intent::Message(_), _) => self.responder.respond_plain(cx, client, 202),
            (Intent::Register(register), _) if bindings::is_report(&client.request) => {
                let stored = bindings::stored(cx, &client.request, &register.aor);
                let bytes =
                    responses::reported(&client.request, &cx.keys.tags.response_tag(client.id.key), &stored);
                self.responder.respond(cx, client, bytes);
            }
            (Intent::Register(register), _) => {
                self.responder.answer_register(cx, client, &register, cx.shard.stamp())
            }
            (_, _) => self.responder.refuse(cx, client, &Refusal::Unavailable),
        }
    }

    /// Ends a new subscription to an address that has become a list since the request was parsed. A replica that is behind the
    /// leader lacks a list whose write is already acknowledged, and the phone would show no entry until its refresh. A subscription
    /// never changes into a list (RFC 4662 section 4.5), so the phone is asked to subscribe again (RFC 6665 section 4.1.3).
    fn end_if_list_was_missed(
        &mut self,
        cx: &mut Context<'_>,
        id: SubscriptionId,
        client: &ClientRequest,
        subscribe: &SubscribeRequest,
    ) {
        if subscribe.kind != SubscribeKind::Initial || subscribe.is_list() || !supports_lists(&client.request)
        {
            return;
        }
        let sender = client.sender.as_ref().map_or("", PresentityKey::as_str);
        // A request to an alias does not get the list at the main address, so the phone would subscribe again without end.
        let is_missed = self.notifier.lists.is_list(cx.env, subscribe.presentity.as_str(), sender)
            && presentity(client.request.request_uri(), cx.env)
                .is_ok_and(|named| named == subscribe.presentity);
        if is_missed && cx.shard.subscription(id).is_some_and(|stored| !stored.dialog.is_list()) {
            let cause = "the address has become a list";
            self.notifier.propose_subscription_state(cx, id, WatcherStatus::Deactivated, cause);
        }
    }
}

/// Returns the account as the dialog has it. Level 1 recorded names without escapes and telephone
/// numbers without a domain; with another name the request would not match its dialog.
fn recorded_watcher<'a>(cx: &Context<'a>, subscribe: &SubscribeRequest, account: &'a str) -> &'a str {
    let subscription = match subscribe.kind {
        SubscribeKind::InDialog => cx.shard.subscription_of(&subscribe.local_tag),
        SubscribeKind::Initial | SubscribeKind::Fetch => None,
    };
    let recorded = subscription.map_or(account, |subscription| subscription.dialog.watcher());
    if recorded == account {
        return account;
    }
    if is_older_spelling(recorded, account) {
        return recorded;
    }
    // Billing is not asked about a request that ends its dialog, so `account` may still be an alias of the recorded watcher.
    let is_alias = subscribe.expires == 0
        && cx.shard.main_address(account).is_some_and(|main| main.as_str() == recorded);
    if is_alias { recorded } else { account }
}

/// Returns whether `recorded` is the name that level 1 wrote for `account`.
fn is_older_spelling(recorded: &str, account: &str) -> bool {
    let uri = PresentityKey::restored(recorded).uri();
    let domain = catalogue::domain_of(account);
    PresentityKey::of_uri_in(&uri, domain).is_some_and(|key| key.as_str() == account)
}

/// Returns why an invalid PUBLISH is refused. RFC 3903 section 6 checks the entity-tag before Expires and body.
fn refused_in_order(cx: &Context<'_>, publish: PublishRequest) -> Refusal {
    let tag = EntityTag::from(publish.if_match.as_str());
    let presentity = cx.shard.presentity(&publish.presentity);
    let publication = presentity.and_then(|presentity| presentity.publications.get(&tag));
    let stamp = cx.shard.stamp();
    let is_good = publication.is_some_and(|publication| {
        publication.event == publish.package.name && cx.shard.is_live(publication.expires_at, stamp)
    });
    match publish.flaw {
        Some(flaw) if is_good => flaw,
        _ => Refusal::Command(CommandRefusal::TagUnmatched(TagUnmatched(tag))),
    }
}
