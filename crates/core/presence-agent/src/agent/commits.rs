//! Applies committed log entries and passes each outcome to the part that proposed the command.

use std::time::Duration;

use document_kinds::DocumentKind;
use presence::position::Position;
use prost::Message as _;
use proto::v1;
use proto::v1::command::Kind;
use tracing::debug;

use super::{Agent, context, server};
use crate::api::{ApiReply, Cause};
use crate::context::pending::Waiting;
use crate::context::{AgentOutput, TraceStep};
use crate::features::name_migration;
use crate::maintenance;
use crate::mutants::{Mutant, broken};
use crate::operations::writes;
use crate::requests::client_request::ClientRequest;
use crate::requests::responses::{self, Refusal};
use crate::shard::{CommandRefusal, Effect, Outcome};
use crate::subscription_log::{TARGET, log_request};
use crate::values::{LogEntry, Now, Ticket};

impl Agent {
    /// Applies the next log entry. Responses are output before the NOTIFYs that the entry causes.
    pub fn handle_entry(&mut self, entry: LogEntry, now: Now) {
        if self.status.stopped {
            return;
        }
        if !self.status.booted {
            self.maintenance.note_gap(&self.shard, entry.stamp, now.monotonic);
        }
        debug_assert!(
            entry.index > self.status.applied || self.status.applied == 0,
            "each entry is applied once, in the order of the log, which begins at 0"
        );
        self.shard.begin_entry(entry.term, entry.calendar);
        for (offset, (ticket, command)) in entry.commands.into_iter().enumerate() {
            let position = Position::new(entry.index, offset);
            // Stop at an unknown command. If it were skipped, this replica would differ from those that have applied it.
            let Some(kind) = v1::Command::decode(command).ok().and_then(|command| command.kind) else {
                return self.stop(format!("the command at {position} is unknown to this build"));
            };
            let traced = self.outbox.tracing.request_of(&kind);
            let applied = self.shard.apply(kind, position, entry.stamp);
            self.account_counts.follow(&self.env.config, &self.shard, &mut self.outbox);
            // Only the node that proposed a command has its ticket, so only that node answers the client.
            let waiting = ticket.and_then(|ticket| self.outbox.pending.take(ticket));
            let is_own = waiting.is_some();
            if let Some(request) = traced {
                self.outbox.tracing.applied(request, position);
                self.outbox.trace_step(request, TraceStep::Applied { index: entry.index, is_own });
            }
            let precedes_snapshot =
                ticket.is_some_and(|ticket| self.outbox.pending.precedes_snapshot(ticket));
            match (waiting, applied.outcome) {
                // This node has skipped entries by a snapshot since it proposed the command. An earlier copy may have
                // succeeded in those entries and caused this refusal, so the outcome is unknown.
                (Some(Waiting::Api(call)), Outcome::Refused(_)) if precedes_snapshot => {
                    self.outbox.reply(call, ApiReply::Unknown)
                }
                // The same holds for a SIP request, which would get 503 here or in the new group of a split. Its next copy gets the answer.
                (Some(Waiting::Commit { client, .. }), Outcome::Refused(refusal))
                    if precedes_snapshot && responses::refusal_status(&refusal).0 == 503 =>
                {
                    self.leave_unanswered(&client, now)
                }
                (Some(waiting), outcome) => self.committed(waiting, outcome, position, now),
                (None, _) => {}
            }
            for effect in applied.effects {
                match effect {
                    // Counted only at the node that proposed the command, so once in the cluster.
                    Effect::LimitReached(bound) if is_own => self.outbox.note_full(bound),
                    effect => self.handle_effect(effect, now),
                }
            }
        }
        self.ticks.end_rest();
        self.status.applied = entry.index;
        let age = Duration::from_millis(now.log.0.saturating_sub(entry.stamp.0));
        self.status.lateness.note_entry(age, now.monotonic);
        self.notifier.note_entry(entry.index, entry.stamp);
        if let Some(checksum) = self.shard.checksum(self.env.config.node, entry.index) {
            self.outbox.propose(Waiting::Nothing, Kind::Checksum(checksum));
        }
        self.finish_input(now);
    }

    /// Handles a command that was not proposed and never will be committed. The client gets a 503.
    pub fn handle_failed(&mut self, ticket: Ticket, now: Now) {
        self.refuse_command(ticket, &Refusal::Unavailable, now);
    }

    pub(super) fn refuse_command(&mut self, ticket: Ticket, refusal: &Refusal, now: Now) {
        match self.outbox.pending.take(ticket) {
            Some(Waiting::Commit { client, .. }) => {
                log_request!(
                    client,
                    "The log has not taken the command: it has no leader, or its queue is full"
                );
                self.responder.refuse(&mut context!(self, now), client, refusal)
            }
            Some(Waiting::Api(ticket) | Waiting::Upload(ticket, _)) => {
                self.outbox.reply(ticket, ApiReply::Unavailable(Cause::NoLeader))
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
            Some(Waiting::Commit { client, .. }) => self.leave_unanswered(&client, now),
            Some(Waiting::Api(ticket)) => self.outbox.reply(ticket, ApiReply::Unknown),
            Some(Waiting::Upload(ticket, _)) => {
                self.outbox.reply(ticket, ApiReply::Unavailable(Cause::NoLeader))
            }
            Some(own) => self.own_command_ended(own, None, now),
            None => {}
        }
    }

    /// Ends the transaction of a request that may be stored.
    fn leave_unanswered(&mut self, client: &ClientRequest, now: Now) {
        log_request!(client, "Left a request unanswered, because its outcome in the log is unknown");
        self.outbox.pending.note_lost(client.id.key, now.monotonic);
        self.responder.transactions.abandon(&client.transaction);
    }

    /// Passes the outcome of a command of this node to the client or the part that waits for it.
    fn committed(&mut self, waiting: Waiting, outcome: Outcome, position: Position, now: Now) {
        let cx = &mut context!(self, now);
        match (waiting, outcome) {
            (Waiting::Commit { client, intent }, outcome) => {
                server!(self).handle_outcome(cx, client, intent, outcome)
            }
            (Waiting::Api(ticket) | Waiting::Upload(ticket, _), Outcome::Refused(refusal)) => {
                cx.outbox.note_refusal(&refusal);
                cx.outbox.reply(ticket, ApiReply::Refused(refusal));
            }
            (Waiting::Api(ticket), Outcome::InCatalogue(position)) => {
                self.catalogue.replies.hold(cx, ticket, ApiReply::Done(position))
            }
            (Waiting::Api(ticket), Outcome::CatalogueAt(version))
                if version == self.shard.catalogue().rights().version =>
            {
                self.catalogue.replies.hold(cx, ticket, ApiReply::CatalogueAt(version))
            }
            (Waiting::Api(ticket), Outcome::CatalogueAt(version)) => {
                cx.outbox.reply(ticket, ApiReply::CatalogueAt(version))
            }
            (Waiting::Api(ticket), _) => cx.outbox.reply(ticket, ApiReply::Done(position)),
            (Waiting::Upload(ticket, commands), _) => writes::propose_parts(cx, ticket, commands),
            // The command changed nothing, because a split has moved its slot. So it counts as not committed.
            (own, Outcome::Refused(CommandRefusal::Moved)) => self.own_command_ended(own, None, now),
            (own, outcome) => self.own_command_ended(own, Some(outcome), now),
        }
    }

    /// Handles the end of a command of this agent. `outcome` is `None` if the command was not committed, or possibly not; each
    /// such command is safe to propose again.
    fn own_command_ended(&mut self, waiting: Waiting, outcome: Option<Outcome>, now: Now) {
        let cx = &mut context!(self, now);
        let is_committed = outcome.is_some();
        if !is_committed {
            self.notifier.handle_failed(cx, &waiting);
        }
        match waiting {
            Waiting::Expire | Waiting::Delivered | Waiting::TakeOver(_) => {
                self.maintenance.handle_result(cx, &waiting, is_committed)
            }
            Waiting::Import(number) => {
                let is_stored = outcome == Some(Outcome::Done);
                name_migration::finish_import(cx, number, is_stored);
            }
            Waiting::SetSubscriptionState(id) => self.notifier.repeat_end(cx, id),
            Waiting::SetWatches(id) => self.notifier.lists.handle_recorded(id),
            Waiting::ListRead => self.notifier.lists.handle_read(cx, is_committed),
            Waiting::Grants => self.grants.handle_result(is_committed),
            Waiting::Erasure => self.erasure.handle_result(cx, is_committed),
            Waiting::CatalogueVersion => self.catalogue.version.handle_result(cx, is_committed),
            Waiting::CatalogueMove => self.catalogue.mover.handle_result(cx, outcome),
            Waiting::Reach => self.ownership.reported(),
            Waiting::MoveSubscriptions => self.ownership.moved(),
            Waiting::Job(command) => self.jobs.handle_result(cx, command, outcome),
            Waiting::Boot if !is_committed => self.maintenance.handle_result(cx, &waiting, false),
            // The shard ignores the Boot of an earlier incarnation, so this process would never serve.
            Waiting::Boot if self.has_later_incarnation() => {
                let node = self.env.config.node;
                self.stop(format!(
                    "the log has a later start of node {node}: its data folder was replaced or restored from an old copy"
                ));
            }
            _ => {}
        }
    }

    /// Returns whether the log has a later start of this node than the present one.
    fn has_later_incarnation(&self) -> bool {
        let recorded = self.shard.node(self.env.config.node);
        recorded.is_some_and(|state| state.incarnation > self.env.config.incarnation)
    }

    /// Handles an effect of a command. Before the Boot of this start is in the log, this node owns nothing, and only the
    /// history follows.
    fn handle_effect(&mut self, effect: Effect, now: Now) {
        match effect {
            Effect::NodeBooted(node) if node == self.env.config.node => self.follow_boot(now),
            // One Boot raises the epochs of a limited number of subscriptions, so the starting node proposes the next Boot.
            Effect::EpochsRaised { node, incarnation, next_slot } => {
                if (node, incarnation) == (self.env.config.node, self.env.config.incarnation) {
                    maintenance::propose_boot(&mut self.outbox, &self.env, next_slot);
                }
            }
            Effect::Diverged { index, slot, nodes } => {
                self.outbox.push(AgentOutput::Diverged { index, slot, nodes })
            }
            Effect::Recorded(key, entry) => self.outbox.push(AgentOutput::Recorded(key, entry)),
            Effect::DocumentChanged(key, DocumentKind::HistoryDeleted) => {
                self.outbox.push(AgentOutput::HistoryDeleted(key, self.shard.position()))
            }
            // The new group of a split does not notify yet. Its scan takes these watchers first, or their NOTIFYs would wait
            // for the whole scan.
            Effect::PresentityChanged(key) if !self.status.booted && self.is_opening() => {
                let watchers = self.shard.presentity(&key).into_iter().flat_map(|state| &state.watchers);
                self.notifier.scan_first(watchers.copied());
            }
            // Also while the log is replayed, so that a restart forgets few of them.
            Effect::BindingEnded(user, binding) => self.moved_phones.remember(user, *binding),
            _ if !self.status.booted => {}
            Effect::ContactsChanged(user) => {
                for moved in self.moved_phones.take_returned(&self.shard, &user) {
                    self.report_move(moved, now);
                }
            }
            Effect::PhoneMoved(phone) => self.report_move(*phone, now),
            Effect::GrantsRevoked(account) => self.follow_revocation(&account, now),
            Effect::CatalogueChanged(news) => self.share_catalogue(Some(news), now),
            effect => {
                let cx = &mut context!(self, now);
                if let Effect::PresentityChanged(key) = &effect {
                    debug!(
                        target: TARGET,
                        presentity = key.as_str(),
                        position = %cx.shard.position(),
                        subscriptions = cx.shard.presentity(key).map_or(0, |state| state.watchers.len()),
                        "The state has changed"
                    );
                }
                self.notifier.handle_effect(cx, &effect);
                self.jobs.handle_effect(cx, &effect);
                self.vouches.handle_effect(cx, &effect);
                match effect {
                    Effect::NotifyDue(id) | Effect::SubscriptionMoved { id, .. } => self.repeat_move(id, now),
                    Effect::PresentityChanged(key) => {
                        self.maintenance.recent.add(key.clone(), self.shard.position());
                        self.outbox.push(AgentOutput::Changed(key));
                    }
                    _ => {}
                }
            }
        }
    }
}
