//! Applies committed log entries and answers the requests whose commands they contain.

use presence::entity_tag::EntityTag;
use presence::position::Position;
use presence::publication::TagUnmatched;
use prost::Message as _;
use proto::v1;
use proto::v1::command::Kind;

use super::{Agent, LogEntry, MetricEvent, Now, Output, Ticket, TraceStep};
use crate::agent::pending::{ClientRequest, Intent, Waiting};
use crate::api::ApiReply;
use crate::requests::publish::PublishRequest;
use crate::requests::responses::{self, Refusal};
use crate::requests::subscribe::{SubscribeKind, SubscribeRequest};
use crate::shard::{CommandRefusal, Dialog, Effect, Outcome, StoredDocuments};

impl Agent {
    /// Applies the next log entry. Responses are output before the NOTIFYs that the entry causes.
    pub fn handle_entry(&mut self, entry: LogEntry, now: Now) {
        if self.stopped {
            return;
        }
        if !self.booted {
            self.maintenance.note_gap(self.shard.stamp(), entry.stamp, now.monotonic);
        }
        self.shard.begin_entry(entry.term);
        let (level, is_new) = (self.shard.level(), self.shard.is_new());
        for (offset, (ticket, command)) in entry.commands.into_iter().enumerate() {
            let position = Position::new(entry.index, offset);
            let Some(kind) = v1::Command::decode(command).ok().and_then(|command| command.kind) else {
                return self.stop(format!("the command at {position} is unknown to this build"));
            };
            let traced = self.tracing.request_of(&kind);
            let applied = self.shard.apply(kind, position, entry.stamp);
            let waiting = ticket.and_then(|ticket| self.pending.take(ticket));
            let is_own = waiting.is_some();
            if let Some(request) = traced {
                self.tracing.applied(request, position);
                self.trace_step(request, TraceStep::Applied { index: entry.index, is_own });
            }
            if let Some(waiting) = waiting {
                self.committed(waiting, applied.outcome, position, now);
            }
            for effect in applied.effects {
                match effect {
                    // Counted only at the node that proposed the command, so once in the cluster.
                    Effect::LimitReached(bound) if is_own => self.note_full(bound),
                    effect => self.handle_effect(effect, now),
                }
            }
        }
        if self.shard.level() > level && !is_new {
            self.raised_at = Some(now.monotonic);
        }
        self.applied = entry.index;
        self.entry_times.add(entry.index, entry.stamp);
        if let Some(checksum) = self.shard.checksum(self.config.node, entry.index) {
            self.propose(Waiting::Checksum, Kind::Checksum(checksum));
        }
        self.send_queued(now);
    }

    /// Handles a command that was not proposed and never will be committed. The client gets a 503.
    pub fn handle_failed(&mut self, ticket: Ticket, now: Now) {
        match self.pending.take(ticket) {
            Some(Waiting::Commit { client, .. }) => self.refuse(client, &Refusal::Unavailable, now),
            Some(Waiting::Api(ticket)) => {
                self.outputs.push_back(Output::Reply { ticket, reply: ApiReply::Unavailable });
            }
            Some(own) => self.own_command_failed(own, now),
            None => {}
        }
    }

    /// Handles a command that may or may not be committed. No final response would be correct, so none is sent; a
    /// repeat of the request is proposed again and finds the result.
    pub fn handle_lost(&mut self, ticket: Ticket, now: Now) {
        match self.pending.take(ticket) {
            Some(Waiting::Commit { client, .. }) => {
                self.pending.note_lost(client.id.key, now.monotonic);
                self.servers.abandon(&client.transaction);
            }
            Some(Waiting::Api(ticket)) => {
                self.outputs.push_back(Output::Reply { ticket, reply: ApiReply::Unknown })
            }
            Some(own) => self.own_command_failed(own, now),
            None => {}
        }
    }

    fn committed(&mut self, waiting: Waiting, outcome: Outcome, position: Position, now: Now) {
        match waiting {
            Waiting::Commit { client, .. } if outcome == Outcome::Refused(CommandRefusal::OutdatedId) => {
                self.restart_request(client, now);
            }
            Waiting::Commit { client, intent } => self.answer(client, intent, outcome, now),
            Waiting::Api(ticket) => {
                let reply = match outcome {
                    Outcome::Refused(refusal) => {
                        self.note_refusal(&refusal);
                        ApiReply::Refused(refusal)
                    }
                    _ => ApiReply::Done(position),
                };
                self.outputs.push_back(Output::Reply { ticket, reply });
            }
            own => self.own_command_committed(own),
        }
    }

    fn answer(&mut self, client: ClientRequest, intent: Intent, outcome: Outcome, now: Now) {
        match (intent, outcome) {
            (_, Outcome::Refused(refusal)) => self.refuse(client, &Refusal::Command(refusal), now),
            (Intent::Publish(_), Outcome::Published { tag, lifetime }) => {
                let to_tag = self.tags.response_tag(client.id.key);
                let bytes = responses::published(&client.request, &to_tag, tag.as_str(), lifetime.0);
                self.respond(client, bytes, now);
            }
            (Intent::Publish(publish), Outcome::Done) => {
                let refusal = self.refused_in_order(*publish);
                self.refuse(client, &refusal, now);
            }
            (Intent::Subscribe(subscribe), Outcome::Subscribed { id, lifetime }) => {
                if let Some(known) = subscribe.known_state {
                    // If the state has changed since, a NOTIFY follows.
                    self.own(id, known);
                }
                if subscribe.kind == SubscribeKind::Initial && subscribe.is_pending() {
                    self.outputs.push_back(Output::Metric(MetricEvent::Pending));
                }
                self.answer_subscribe(client, &subscribe, lifetime.0, now);
            }
            (Intent::Subscribe(subscribe), Outcome::Done) if subscribe.kind == SubscribeKind::Fetch => {
                let command = subscribe.command(
                    &client.request,
                    client.repeat_key(),
                    self.config.node,
                    self.shard.level(),
                );
                self.answer_subscribe(client, &subscribe, 0, now);
                if let Some(dialog) = Dialog::of(&command) {
                    self.notify_once(&dialog, now);
                }
            }
            (Intent::Observe(_), _) => self.respond_plain(client, 200, now),
            (Intent::Dial(dial), _) => self.answer_dial(client, &dial, now),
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
        let held = self.shard.presentity(&publish.presentity);
        let held = held.and_then(|held| held.publications.get(&tag));
        let stamp = self.shard.stamp();
        let is_good = held.is_some_and(|held| held.event == publish.package.name && stamp < held.expires_at);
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
            Effect::NodeBooted(node) if node == self.config.node => {
                let incarnation = self.shard.node(node).map(|state| state.incarnation);
                self.booted = incarnation == Some(self.config.incarnation);
                if self.booted {
                    self.scan(now);
                }
            }
            Effect::EpochsRaised { node, incarnation, next_slot } => {
                if (node, incarnation) == (self.config.node, self.config.incarnation) {
                    self.propose_boot(next_slot);
                }
            }
            Effect::NodeBooted(_) | Effect::LimitReached(_) => {}
            Effect::Diverged { index, slot, nodes } => {
                self.outputs.push_back(Output::Diverged { index, slot, nodes });
            }
            Effect::Recorded(key, entry) => self.outputs.push_back(Output::Recorded(key, entry)),
            Effect::DocumentChanged(key, name) if name == StoredDocuments::HISTORY_DELETED => {
                let position = self.shard.position();
                self.outputs.push_back(Output::HistoryDeleted(key, position));
            }
            _ if !self.booted => {}
            Effect::PresentityChanged(key) => {
                if key.renamed().is_some() && self.holds(&key) {
                    self.name_migration.restart();
                }
                self.wake_watchers(&key);
                self.wake_lists(&key);
                self.handle_sphere(&key, now);
                self.outputs.push_back(Output::Changed(key));
            }
            Effect::DocumentChanged(key, name) => match name.as_str() {
                StoredDocuments::RULES => self.handle_rules(&key, now),
                StoredDocuments::LIST | StoredDocuments::OWN_LISTS | StoredDocuments::ADDRESS_OF => {
                    self.handle_list();
                }
                name if StoredDocuments::is_message(name) => self.handle_message_document(&key, name, now),
                StoredDocuments::CALENDAR => self.outputs.push_back(Output::CalendarChanged(key)),
                StoredDocuments::CONNECTOR => self.outputs.push_back(Output::ConnectorChanged(key)),
                _ => {}
            },
            Effect::Registered(key) => self.handle_new_phone(&key, now),
            Effect::NotifyDue(id) => {
                self.own(id, Position::default());
                if self.deliveries.clear_failures(id) {
                    self.wake(id);
                    self.schedule_recheck(id, now);
                }
            }
            Effect::SubscriptionStateSet(id) => self.handle_state_set(id, now),
            Effect::SubscriptionEnded(id) => self.disown(id),
            Effect::SubscriptionMoved { id, to, .. } if to == self.config.node => self.handle_gained(id, now),
            Effect::SubscriptionMoved { id, from, .. } if from == self.config.node => self.disown(id),
            Effect::SubscriptionMoved { .. } => {}
        }
    }
}
