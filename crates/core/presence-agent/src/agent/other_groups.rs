//! Passes each call and each topic of another group to the part of the agent that handles it, and joins the topics of this group's feed.

use std::sync::Arc;

use catalogue::CatalogueNews;
use placement::{GroupId, PresentityKey};
use presence::position::Position;

use super::driver::Input;
use super::{Agent, context, server};
use crate::api::ApiTicket;
use crate::exchange::{
    CallNumber, FeedUpdate, FromRouter, RoutedAnswer, RoutedCall, RoutedRequest, ToRouter,
};
use crate::features::name_migration;
use crate::features::progress::GroupProgress;
use crate::operations::writes;
use crate::values::Now;

/// Marks the ticket of an API request that came as a call. The other bits are the number of the call.
const ROUTED: u64 = 1 << 63;

impl Agent {
    /// Returns whether every other group has reported its lists.
    pub fn knows_all_groups(&self) -> bool {
        self.notifier.lists.unknown_groups().next().is_none()
    }

    /// Reads all presentities.
    pub fn deleted_histories(&self) -> Vec<(PresentityKey, Position)> {
        self.shard.deleted_histories()
    }

    pub(super) fn handle_router(&mut self, input: FromRouter, now: Now) {
        match input {
            FromRouter::Request(RoutedRequest { link, message, main }) => {
                return self.handle(Input::Request { link, message, main }, now);
            }
            FromRouter::Call(number, call) => self.handle_call(number, call, now),
            FromRouter::Answer(number, result) => {
                let cx = &mut context!(self, now);
                if self.senders.vouches.handle_answer(cx, number, &result) {
                    server!(self).resume_vouched(cx);
                } else if !self.vouches.handle_answer(cx, number, &result)
                    && !self.erasure.handle_answer(cx, number, &result)
                    && !self.jobs.name_migration.handle_answer(cx.outbox, number, &result)
                {
                    self.notifier.lists.handle_answer(cx, number, result);
                }
            }
            FromRouter::Feed(source, piece) => self.handle_feed(source, piece, now),
            FromRouter::BeginAgain => {
                self.outbox.routing.has_listeners = true;
                self.begin_feed(ToRouter::Repeat, None, now);
            }
        }
        self.finish_input(now);
    }

    /// Sends the whole feed. Before the Boot the state is incomplete, and the Boot sends the feed to all listeners.
    pub(super) fn begin_feed(
        &mut self,
        send: fn(Vec<FeedUpdate>) -> ToRouter,
        child: Option<GroupId>,
        now: Now,
    ) {
        if !self.status.booted || !self.outbox.routing.has_listeners {
            return;
        }
        let mut feed = vec![FeedUpdate::Begin];
        if writes::knows_aliases(&context!(self, now)) {
            feed.push(FeedUpdate::HasAliases);
        }
        let cx = &mut context!(self, now);
        if cx.env.holds(&catalogue::catalogue_key()) {
            feed.push(FeedUpdate::Catalogue(
                Box::new(cx.shard.catalogue().clone()),
                CatalogueNews::default(),
            ));
        }
        feed.extend(self.notifier.lists.begin_feed(cx.env));
        feed.extend(self.account_counts.begin(cx.config, cx.shard));
        feed.push(FeedUpdate::Erased(GroupProgress::own(cx)));
        feed.push(FeedUpdate::Complete {
            slots: Arc::new(cx.env.slots.slots_of(cx.config.group).collect()),
            child,
        });
        cx.outbox.route(send(feed));
    }

    fn handle_call(&mut self, number: CallNumber, call: RoutedCall, now: Now) {
        match call {
            RoutedCall::Api(request) => self.handle(Input::Api(ApiTicket(ROUTED | number.0), *request), now),
            RoutedCall::Watches(question) => {
                self.notifier.lists.handle_question(&mut context!(self, now), number, question);
            }
            RoutedCall::ImportName(state) => name_migration::import(&mut self.outbox, number, *state),
            RoutedCall::FlushHistory => self.outbox.answer(number, Ok(RoutedAnswer::Done)),
        }
    }

    fn handle_feed(&mut self, source: GroupId, piece: Vec<FeedUpdate>, now: Now) {
        self.notifier.lists.handle_feed(&mut context!(self, now), source, &piece);
        self.vouches.handle_feed(&context!(self, now), &piece);
        for update in piece {
            match update {
                FeedUpdate::Catalogue(catalogue, news) => self.handle_catalogue(*catalogue, &news, now),
                FeedUpdate::Frozen(frozen) => {
                    self.catalogue.mover.handle_frozen(&mut context!(self, now), source, frozen)
                }
                FeedUpdate::HasAliases => self.outbox.note_alias(),
                FeedUpdate::MovedPhones(_, moves) => {
                    moves.into_iter().for_each(|moved| self.handle_move(moved, now))
                }
                FeedUpdate::Erased(progress) => {
                    self.progress.handle_report(source, progress);
                    // Phones wait for the end of a renumbering.
                    if self.shard.catalogue().has_renumberings() {
                        self.outbox.tick_now();
                    }
                }
                // The lists and the vouches have handled these.
                FeedUpdate::Begin
                | FeedUpdate::VouchEnded(_)
                | FeedUpdate::Lists(..)
                | FeedUpdate::ListSubscription(..)
                | FeedUpdate::Changed(_)
                | FeedUpdate::AllChanged
                | FeedUpdate::AliasesChanged(_)
                | FeedUpdate::Complete { .. } => {}
                FeedUpdate::QuotaScope(_) | FeedUpdate::Quota { .. } | FeedUpdate::QuotaPage(_) => {
                    debug_assert!(false, "the router keeps the quotas")
                }
            }
        }
    }
}

/// Returns the call whose answer is the reply with this ticket.
pub(super) fn call_of(ticket: ApiTicket) -> Option<CallNumber> {
    (ticket.0 & ROUTED != 0).then_some(CallNumber(ticket.0 & !ROUTED))
}
