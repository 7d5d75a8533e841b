//! Passes each request of the API to its operation, and lets the shell read the state.

use std::collections::BTreeMap;

use bytes::Bytes;
use document_kinds::DocumentKind;
use placement::{NodeId, PresentityKey};
use presence::package;
use presence::position::Position;
use proto::v1;
use sip::Transport;

use super::splits::MOVED;
use super::{Agent, context};
use crate::api::{AgentCounts, ApiReply, ApiRequest, ApiTicket, Cause, PresentityState, WatcherState};
use crate::auth::AuthorisationRequest;
use crate::context::pending::AuthorisationPurpose;
use crate::features::calls::decision;
use crate::features::vouches::lookups;
use crate::gate::Reader;
use crate::operations::reads;
use crate::operations::{self, boards, catalogue, log_in, writes};
use crate::shard::Presentity;
use crate::values::Now;

impl Agent {
    /// Handles a request of the API. `AgentOutput::Reply` has the reply. While the agent does not serve, its state may be incomplete.
    pub(crate) fn handle_api(&mut self, ticket: ApiTicket, request: ApiRequest, now: Now) {
        self.start_operation(ticket, request, now);
        if self.outbox.has_questions() {
            self.finish_input(now);
        }
    }

    fn start_operation(&mut self, ticket: ApiTicket, request: ApiRequest, now: Now) {
        let cx = &mut context!(self, now);
        let reply = match request {
            ApiRequest::Counts => {
                let due_notify_ms = self.due_notify(now.monotonic).as_millis() as u64;
                let lost_phones = self.notifier.lost_phones(now.monotonic);
                let subscribed_listeners = self.subscribed_listeners();
                ApiReply::Counts(AgentCounts {
                    due_notify_ms,
                    lost_phones,
                    subscribed_listeners,
                    ..self.counts()
                })
            }
            _ if !cx.is_serving() => cx.api_refusal(),
            _ if operations::has_moved_api(cx, &request) => MOVED,
            ApiRequest::SetSource(change) => {
                return writes::set_source(cx, &mut self.senders, &self.billing, ticket, change);
            }
            ApiRequest::SetDocument(change) => {
                let place = catalogue::place_of(cx, &change.key, change.kind);
                return writes::set_document(cx, &self.billing, &mut self.addresses, ticket, change, place);
            }
            ApiRequest::SetInCatalogue(change) => {
                let place = v1::DocumentPlace::Catalogue;
                return writes::set_document(cx, &self.billing, &mut self.addresses, ticket, change, place);
            }
            ApiRequest::ChangeCatalogue(change) if change.changes.is_empty() && change.audit.is_empty() => {
                let reply = ApiReply::CatalogueAt(cx.shard.catalogue().version());
                return self.catalogue.replies.hold(cx, ticket, reply);
            }
            ApiRequest::ChangeCatalogue(change) => return catalogue::change_catalogue(cx, ticket, change),
            ApiRequest::Admit(reader, address) => return boards::admit(cx, ticket, reader, &address),
            ApiRequest::Glance(reader, watches) => {
                let glances = boards::glance(cx, &self.decisions, &reader, &watches);
                let granted = watches.iter().zip(&glances).filter(|(_, glance)| glance.status.is_some());
                self.jobs.note_board(cx, granted.map(|(watch, _)| &watch.main));
                ApiReply::Glanced(glances)
            }
            ApiRequest::Show(reader, watch) => boards::show(cx, &reader, &watch),
            ApiRequest::Belongings(key) => reads::belongings(cx, &key),
            ApiRequest::AllLists if self.notifier.lists.unknown_groups().next().is_some() => {
                ApiReply::Unavailable(Cause::NoLeader)
            }
            ApiRequest::Lists | ApiRequest::AllLists => {
                ApiReply::Addresses(self.notifier.lists.stored_addresses())
            }
            ApiRequest::StoredIn(domain) => ApiReply::Addresses(operations::tenants::stored_in(cx, &domain)),
            ApiRequest::Usage(slots) => operations::tenants::usage(cx, &slots),
            ApiRequest::Vouches(address) => ApiReply::Vouches(lookups::stored(cx, &address)),
            ApiRequest::Unvouched(domains) => ApiReply::Unvouched(lookups::unvouched(cx, &domains)),
            ApiRequest::CatchUp => return reads::read(cx, ticket),
            ApiRequest::LogIn(request) => {
                return log_in::log_in(cx, &mut self.senders, &mut self.billing, ticket, request);
            }
            ApiRequest::Resolve(address) => return reads::resolve(cx, ticket, address),
            ApiRequest::Decide { called, caller } => {
                return reads::decide_call(cx, &mut self.decisions, &self.jobs, ticket, called, caller);
            }
            ApiRequest::Explain { watcher, presentity, package, is_owner } => {
                let question = AuthorisationRequest::of_subscription(
                    watcher.as_str(),
                    package.name,
                    presentity.as_str(),
                    presentity.domain(),
                );
                return self
                    .outbox
                    .authorise(AuthorisationPurpose::Explain { ticket, package, is_owner }, question);
            }
            ApiRequest::State(key) => ApiReply::State(self.presentity(&key)),
            ApiRequest::LastNotify(id) => ApiReply::LastNotify(self.notifier.last_notify(id)),
            ApiRequest::Subscriptions(user) => {
                ApiReply::Subscriptions(self.notifier.subscriptions_of(cx, &user))
            }
            ApiRequest::HasState(key) => ApiReply::HasState(self.holds(&key)),
            ApiRequest::Sources(key) => ApiReply::Sources(reads::sources(cx, &key)),
            ApiRequest::Watchers(key) => ApiReply::Watchers(self.watchers(&key, now)),
            ApiRequest::History(key) => {
                let history =
                    self.shard.presentity(&key).map(|presentity| presentity.history.changes().to_vec());
                ApiReply::History(history.unwrap_or_default())
            }
            ApiRequest::Document(key, kind) => {
                let (document, position) = self.document(&key, kind).unwrap_or_default();
                ApiReply::Document(document, position)
            }
        };
        self.outbox.reply(ticket, reply);
    }

    /// Returns the live watchers of a presentity.
    pub(super) fn watchers(&mut self, key: &PresentityKey, now: Now) -> Vec<WatcherState> {
        self.notifier.watchers(&mut context!(self, now), key)
    }

    /// Returns a document about a presentity or a domain, with the position of its last change.
    pub fn document(&self, key: &PresentityKey, kind: DocumentKind) -> Option<(Bytes, Position)> {
        if kind == DocumentKind::CallRules && !key.is_domain() {
            return decision::stored_rules(&self.shard, key);
        }
        let stored = self.shard.current_document(&self.env.tenancy.catalogue, key, kind)?;
        Some((stored.document.clone(), stored.changed_at))
    }

    /// Returns the state of a presentity for a token or a connector.
    pub fn presentity(&mut self, key: &PresentityKey) -> PresentityState {
        let mut gate = self.gate.gate(&self.shard, &self.env, self.shard.stamp());
        let composed = gate.show(Reader::Operator, key.as_str(), package::presence());
        let calls = gate.calls(Reader::Operator, &[], key, &composed);
        let shown = reads::state(key.clone(), &composed, calls);
        let Some(stored) = self.shard.presentity(key) else {
            return PresentityState { as_of: self.shard.position(), ..shown };
        };
        PresentityState {
            position: stored.position,
            as_of: self.shard.position(),
            publications: stored.publications.len(),
            sources: stored.sources.len(),
            bindings: stored.bindings.len(),
            ..shown
        }
    }

    /// Returns the status of a user for the lamps of a PBX.
    pub fn own_status(&mut self, key: &PresentityKey) -> crate::OwnStatus {
        self.gate.gate(&self.shard, &self.env, self.shard.stamp()).own_status(key)
    }

    /// Returns whether there is any state of a presentity besides its watchers.
    pub fn holds(&self, key: &PresentityKey) -> bool {
        self.shard.presentity(key).is_some_and(Presentity::has_state)
    }

    /// Returns the managers that own subscriptions.
    pub fn owners(&self) -> impl Iterator<Item = NodeId> {
        self.shard.owners()
    }

    /// Returns the age of the oldest NOTIFY that is due and was not sent. A NOTIFY that waits for its phone does not count.
    pub fn due_notify(&self, now: sip::Instant) -> std::time::Duration {
        self.notifier.due_notify(now)
    }

    /// Returns the public addresses through which the live subscriptions of all owners were made.
    pub fn subscribed_listeners(&self) -> Vec<v1::SubscribedListener> {
        const MAX_LISTENERS: usize = 256;
        let listener = |(address, transport): (std::net::SocketAddr, Transport)| v1::SubscribedListener {
            address: address.to_string(),
            has_udp: matches!(transport, Transport::Udp | Transport::Tcp),
        };
        let mut listeners =
            Vec::from_iter(self.shard.subscribed_listeners().take(MAX_LISTENERS).map(listener));
        listeners.dedup();
        listeners
    }

    pub fn counts(&self) -> AgentCounts {
        let (owned, dirty) = self.notifier.counts();
        AgentCounts {
            presentities: self.shard.presentity_count(),
            publications: self.shard.publication_count(),
            sources: self.shard.source_count(),
            bindings: self.shard.binding_count(),
            subscriptions: self.shard.subscription_count(),
            mailboxes: self.shard.users_with_messages().count(),
            owned,
            dirty,
            closed_flows: self.notifier.closed_flows(),
            due_notify_ms: 0,
            lost_phones: BTreeMap::new(),
            subscribed_listeners: Vec::new(),
        }
    }
}
