//! Applies committed log entries and answers the requests whose commands they contain.

use facts::Fact;
use presence::entity_tag::EntityTag;
use presence::position::Position;
use presence::publication::TagUnmatched;
use prost::Message as _;
use proto::v1;
use proto::v1::command::Kind;
use sip::Method;

use super::{Agent, LogEntry, MetricEvent, Now, Output, Ticket, TraceStep, context};
use crate::api::{ApiReply, Cause};
use crate::context::pending::Waiting;
use crate::features::calls::dial;
use crate::features::moved_phones;
use crate::mutants::{Mutant, broken};
use crate::requests::intent::{ClientRequest, Intent};
use crate::requests::publish::PublishRequest;
use crate::requests::responses::{self, Refusal};
use crate::requests::subscribe::{SubscribeKind, SubscribeRequest};
use crate::shard::{CommandRefusal, Effect, Outcome};

impl Agent {
    /// Applies the next log entry. Responses are output before the NOTIFYs that the entry causes.
    pub fn handle_entry(&mut self, entry: LogEntry, now: Now) {
        if self.status.stopped {
            return;
        }
        if !self.status.booted {
            self.maintenance.note_gap(&self.shard, entry.stamp, now.monotonic);
        }
        self.shard.begin_entry(entry.term, entry.calendar);
        let (level, is_new) = (self.shard.level(), self.shard.is_new());
        for (offset, (ticket, command)) in entry.commands.into_iter().enumerate() {
            let position = Position::new(entry.index, offset);
            let Some(kind) = v1::Command::decode(command).ok().and_then(|command| command.kind) else {
                return self.stop(format!("the command at {position} is unknown to this build"));
            };
            let traced = self.outbox.tracing.request_of(&kind);
            let applied = self.shard.apply(kind, position, entry.stamp);
            self.account_counts.follow(&self.config, &self.shard, &mut self.outbox);
            let waiting = ticket.and_then(|ticket| self.outbox.pending.take(ticket));
            let is_own = waiting.is_some();
            if let Some(request) = traced {
                self.outbox.tracing.applied(request, position);
                self.outbox.trace_step(request, TraceStep::Applied { index: entry.index, is_own });
            }
            if let Some(waiting) = waiting {
                self.committed(waiting, applied.outcome, position, now);
            }
            for effect in applied.effects {
                match effect {
                    // Counted only at the node that proposed the command, so once in the cluster.
                    Effect::LimitReached(bound) if is_own => self.outbox.note_full(bound),
                    effect => self.handle_effect(effect, now),
                }
            }
        }
        if self.shard.level() > level && !is_new {
            self.status.raised_at = Some(now.monotonic);
        }
        self.status.applied = entry.index;
        self.notifier.note_entry(entry.index, entry.stamp);
        if let Some(checksum) = self.shard.checksum(self.config.node, entry.index) {
            self.outbox.propose(Waiting::Nothing, Kind::Checksum(checksum));
        }
        self.finish_input(now);
    }

    /// Handles a command that was not proposed and never will be committed. The client gets a 503.
    pub fn handle_failed(&mut self, ticket: Ticket, now: Now) {
        match self.outbox.pending.take(ticket) {
            Some(Waiting::Commit { client, .. }) => self.refuse(client, &Refusal::Unavailable, now),
            Some(Waiting::Api(ticket) | Waiting::Upload(ticket, _)) => {
                self.reply(ticket, ApiReply::Unavailable(Cause::NoLeader))
            }
            Some(own) => self.own_command_ended(own, None, now),
            None => {}
        }
    }

    /// Handles a command that may or may not be committed. No final response would be correct, so none is sent; a
    /// repeat of the request is proposed again and finds the result.
    pub fn handle_lost(&mut self, ticket: Ticket, now: Now) {
        if broken(Mutant::LostIsFailed) {
            return self.handle_failed(ticket, now);
        }
        match self.outbox.pending.take(ticket) {
            Some(Waiting::Commit { client, .. }) => {
                self.outbox.pending.note_lost(client.id.key, now.monotonic);
                self.servers.abandon(&client.transaction);
            }
            Some(Waiting::Api(ticket)) => self.reply(ticket, ApiReply::Unknown),
            Some(Waiting::Upload(ticket, _)) => self.reply(ticket, ApiReply::Unavailable(Cause::NoLeader)),
            Some(own) => self.own_command_ended(own, None, now),
            None => {}
        }
    }

    fn committed(&mut self, waiting: Waiting, outcome: Outcome, position: Position, now: Now) {
        match (waiting, outcome) {
            // Also after a read, whose answer would come from the state that has left.
            (Waiting::Commit { client, intent }, _) if self.has_moved_intent(&intent) => {
                self.pass_on(client, intent.slot())
            }
            (Waiting::Commit { client, .. }, Outcome::Refused(CommandRefusal::OutdatedId)) => {
                self.restart_request(client, now)
            }
            // If the client still waits, its next repeat is proposed again.
            (Waiting::Commit { client, .. }, Outcome::Refused(CommandRefusal::Late)) => {
                self.servers.abandon(&client.transaction)
            }
            // The command was that of a key. The subscription follows, or the key is applied to the new call rules.
            (
                Waiting::Commit { client, intent: Intent::Subscribe(mut subscribe) },
                outcome @ (Outcome::Done | Outcome::Refused(CommandRefusal::DocumentChanged)),
            ) if subscribe.feature_change.is_some() => {
                subscribe.feature_change.take_if(|_| outcome == Outcome::Done);
                let account = subscribe.watcher.clone();
                self.propose_request(client, Intent::Subscribe(subscribe), &account, now);
            }
            (Waiting::Commit { client, intent }, outcome) => self.answer(client, intent, outcome, now),
            (Waiting::Api(ticket) | Waiting::Upload(ticket, _), Outcome::Refused(refusal)) => {
                self.note_refusal(&refusal);
                self.reply(ticket, ApiReply::Refused(refusal));
            }
            (Waiting::Api(ticket), Outcome::InCatalogue(position)) => {
                self.catalogue.replies.hold(&mut context!(self, now), ticket, ApiReply::Done(position))
            }
            (Waiting::Api(ticket), Outcome::RosterAt(version))
                if version == self.shard.roster().rights().version =>
            {
                self.catalogue.replies.hold(&mut context!(self, now), ticket, ApiReply::RosterAt(version))
            }
            (Waiting::Api(ticket), Outcome::RosterAt(version)) => {
                self.reply(ticket, ApiReply::RosterAt(version))
            }
            (Waiting::Api(ticket), _) => self.reply(ticket, ApiReply::Done(position)),
            (Waiting::Upload(ticket, commands), _) => self.propose_parts(ticket, commands),
            (own, Outcome::Refused(CommandRefusal::Moved)) => self.own_command_ended(own, None, now),
            (own, outcome) => self.own_command_ended(own, Some(outcome), now),
        }
    }

    fn answer(&mut self, client: ClientRequest, intent: Intent, outcome: Outcome, now: Now) {
        match (intent, outcome) {
            (_, Outcome::Refused(refusal)) => self.refuse(client, &Refusal::Command(refusal), now),
            (Intent::Publish(_), Outcome::Published { tag, lifetime }) => {
                let to_tag = self.keys.tags.response_tag(client.id.key);
                let bytes = responses::published(&client.request, &to_tag, tag.as_str(), lifetime.0);
                self.respond(client, bytes, now);
            }
            (Intent::Publish(publish), _) if publish.is_notify => self.respond_plain(client, 200, now),
            (Intent::Publish(publish), Outcome::Done) => {
                let refusal = self.refused_in_order(*publish);
                self.refuse(client, &refusal, now);
            }
            (Intent::Subscribe(subscribe), Outcome::Subscribed { id, lifetime }) => {
                self.notifier.handle_subscribed(&mut context!(self, now), id, &subscribe);
                if subscribe.kind == SubscribeKind::Initial && subscribe.is_pending() {
                    self.outbox.count(MetricEvent::Pending);
                }
                self.answer_subscribe(client, &subscribe, lifetime.0, now);
            }
            (Intent::Subscribe(subscribe), Outcome::Done) if subscribe.kind == SubscribeKind::Fetch => {
                // The NOTIFY of a fetch waits for no lease.
                if self.lacks_catalogue() {
                    return self.refuse(client, &Refusal::Unavailable, now);
                }
                let command = subscribe.command(
                    &client.request,
                    client.repeat_key(),
                    self.config.node,
                    self.shard.level(),
                );
                self.answer_subscribe(client, &subscribe, 0, now);
                self.notifier.fetch(&mut context!(self, now), command, subscribe.condition);
            }
            (Intent::Observe(_), _) => self.respond_plain(client, 200, now),
            (Intent::Dial(_), _) if client.request.method() == Method::Message => {
                self.respond_plain(client, 200, now)
            }
            (Intent::Dial(dial), _) => {
                let bytes = dial::answer_call(&context!(self, now), &mut self.calls, &client, &dial);
                self.respond(client, bytes, now);
            }
            // It is delivered later (RFC 3428 section 7).
            (Intent::Message(_), _) => self.respond_plain(client, 202, now),
            (Intent::Register(register), _) => {
                self.answer_register(client, &register, self.shard.stamp(), now)
            }
            (_, _) => self.refuse(client, &Refusal::Unavailable, now),
        }
    }

    /// Returns why an invalid PUBLISH is refused. RFC 3903 section 6 checks the entity-tag before Expires and body.
    fn refused_in_order(&self, publish: PublishRequest) -> Refusal {
        let tag = EntityTag::from(publish.if_match.as_str());
        let presentity = self.shard.presentity(&publish.presentity);
        let publication = presentity.and_then(|presentity| presentity.publications.get(&tag));
        let stamp = self.shard.stamp();
        let is_good = publication.is_some_and(|publication| {
            publication.event == publish.package.name && self.shard.is_live(publication.expires_at, stamp)
        });
        match publish.flaw {
            Some(flaw) if is_good => flaw,
            _ => Refusal::Command(CommandRefusal::TagUnmatched(TagUnmatched(tag))),
        }
    }

    fn answer_subscribe(
        &mut self,
        client: ClientRequest,
        subscribe: &SubscribeRequest,
        expires: u32,
        now: Now,
    ) {
        let bytes = responses::subscribed(
            &client.request,
            &subscribe.local_tag,
            &subscribe.contact,
            expires,
            subscribe.is_list(),
            subscribe.known_state.is_some(),
        );
        self.respond(client, bytes, now);
    }

    /// Handles an effect of a command. Before the Boot of this start is in the log, this node owns nothing, and only the
    /// record of changes follows.
    fn handle_effect(&mut self, effect: Effect, now: Now) {
        match effect {
            Effect::NodeBooted(node) if node == self.config.node => self.follow_boot(now),
            Effect::EpochsRaised { node, incarnation, next_slot } => {
                if (node, incarnation) == (self.config.node, self.config.incarnation) {
                    self.propose_boot(next_slot);
                }
            }
            Effect::Diverged { index, slot, nodes } => {
                self.outbox.push(Output::Diverged { index, slot, nodes })
            }
            Effect::Recorded(key, entry) => self.outbox.push(Output::Recorded(key, entry)),
            Effect::DocumentChanged(key, Fact::HistoryDeleted) => {
                self.outbox.push(Output::HistoryDeleted(key, self.shard.position()))
            }
            _ if !self.status.booted => {}
            Effect::PhoneMoved(phone) => moved_phones::publish(&mut self.outbox, *phone),
            Effect::RosterChanged(news) => self.share_roster(Some(news), now),
            effect => {
                let cx = &mut context!(self, now);
                self.notifier.handle_effect(cx, &effect);
                self.jobs.handle_effect(cx, &effect);
                if let Effect::PresentityChanged(key) = effect {
                    self.maintenance.recent.add(key.clone());
                    self.outbox.push(Output::Changed(key));
                }
            }
        }
    }
}
