//! Requests of API clients, and the reads among them.

use bytes::Bytes;
use facts::Fact;
use placement::{NodeId, PresentityKey};
use presence::compositor::Composed;
use presence::format::pidf::Basic;
use presence::package::{self, Package};
use presence::policy::Handling;
use presence::position::Position;
use presence::status::PHONE;
use presence::time::Timestamp;
use proto::v1::command::Kind;
use proto::v1::{self, SubscriptionState};

use super::pending::{AuthorisationPurpose, Waiting};
use super::{Agent, Now, Output, context};
use crate::api::{
    ApiReply, ApiRequest, ApiTicket, Cause, Counts, Explanation, LiveSource, Owner, PresentityState,
    WatcherState,
};
use crate::auth::{Authorisation, AuthorisationRequest, Decision, Subject};
use crate::features::addresses;
use crate::features::calls::decision::{self, Asker, Question, Topic};
use crate::gate::{Reader, Reason};
use crate::shard::Presentity;

impl Agent {
    /// Handles a request of the API. [`Output::Reply`] has the reply. While the agent does not serve, its state may be incomplete.
    pub(crate) fn handle_api(&mut self, ticket: ApiTicket, request: ApiRequest, now: Now) {
        let reply = match request {
            ApiRequest::Counts => ApiReply::Counts(self.counts()),
            _ if !self.is_serving() => self.unavailable(),
            _ if self.has_moved_api(&request) => super::splits::MOVED,
            ApiRequest::SetSource(change) => return self.set_source(ticket, change, now),
            ApiRequest::SetDocument(change) => {
                let place = self.place_of(&change.key, change.fact);
                return self.set_document(ticket, change, place, now);
            }
            ApiRequest::SetInCatalogue(change) => {
                return self.set_document(ticket, change, v1::DocumentPlace::Catalogue, now);
            }
            ApiRequest::ChangeRoster(change) => return self.change_roster(ticket, change, now),
            ApiRequest::Admit(reader, address) => return self.admit(ticket, &reader, &address, now),
            ApiRequest::Glance(reader, watches) => ApiReply::Glanced(self.glance(&reader, &watches, now)),
            ApiRequest::Show(reader, watch) => self.show(&reader, &watch, now),
            ApiRequest::Belongings(key) => self.belongings(&key, now),
            ApiRequest::AllLists if self.notifier.lists().unknown_groups().next().is_some() => {
                ApiReply::Unavailable(Cause::NoLeader)
            }
            ApiRequest::Lists | ApiRequest::AllLists => {
                ApiReply::Addresses(self.notifier.lists().stored_addresses())
            }
            ApiRequest::StoredIn(domain) => ApiReply::Addresses(self.stored_in(&domain)),
            ApiRequest::DomainDocuments(known) => {
                ApiReply::DomainDocuments(self.shard.domain_documents(known))
            }
            ApiRequest::CatchUp => return self.read(ticket),
            ApiRequest::LogIn(request) => return self.log_in(ticket, request, now),
            ApiRequest::Resolve(address) => return self.resolve(ticket, address, now),
            ApiRequest::View { watcher, presentity } => return self.view(ticket, &watcher, &presentity, now),
            ApiRequest::Decide { called, caller } => return self.decide_call(ticket, called, caller, now),
            ApiRequest::Explain { watcher, presentity, package, is_owner } => {
                let question = AuthorisationRequest::of_subscription(
                    watcher.as_str(),
                    package.name,
                    presentity.as_str(),
                    presentity.domain(),
                );
                return self.request_authorisation(
                    AuthorisationPurpose::Explain { ticket, package, is_owner },
                    question,
                    now,
                );
            }
            ApiRequest::State(key) => ApiReply::State(self.presentity(&key)),
            ApiRequest::LastNotify(id) => ApiReply::LastNotify(self.notifier.last_notify(id)),
            ApiRequest::HasState(key) => ApiReply::HasState(self.holds(&key)),
            ApiRequest::Sources(key) => ApiReply::Sources(self.sources(&key, now)),
            ApiRequest::Watchers(key) => ApiReply::Watchers(self.watchers(&key, now)),
            ApiRequest::History(key) => {
                let history =
                    self.shard.presentity(&key).map(|presentity| presentity.history.changes().to_vec());
                ApiReply::History(history.unwrap_or_default())
            }
            ApiRequest::Document(key, fact) => {
                let (document, position) = self.document(&key, fact).unwrap_or_default();
                ApiReply::Document(document, position)
            }
        };
        self.reply(ticket, reply);
    }

    /// Replies with the present owner of an address.
    fn resolve(&mut self, ticket: ApiTicket, address: PresentityKey, now: Now) {
        let question = AuthorisationRequest::of_address(&address);
        self.request_authorisation(AuthorisationPurpose::Resolve { ticket, address }, question, now);
    }

    pub(super) fn answer_resolve(
        &mut self,
        ticket: ApiTicket,
        address: &PresentityKey,
        answer: &Authorisation,
        now: Now,
    ) {
        let main = addresses::resolve(&mut context!(self, now), address, answer);
        let addresses =
            answer.addresses.iter().chain([address]).filter(|address| **address != main).cloned().collect();
        let is_denied = answer.decision == Decision::Deny;
        let is_blocked = is_denied && !answer.is_unknown;
        let is_account = answer.names_account(self.config.open);
        self.reply(ticket, ApiReply::Resolved(Owner { main, addresses, is_account, is_denied, is_blocked }));
    }

    /// Replies with what a subscription of this user to `presence` would be granted. Both are main addresses.
    fn view(&mut self, ticket: ApiTicket, watcher: &PresentityKey, presentity: &PresentityKey, now: Now) {
        if !self.admit_api(ticket) {
            return;
        }
        if !context!(self, now).gate.may_reach(watcher.as_str(), presentity.domain()) {
            return self.reply(ticket, ApiReply::Viewed(SubscriptionState::Rejected, None));
        }
        let question = AuthorisationRequest::of_subscription(
            watcher.as_str(),
            package::PRESENCE,
            presentity.as_str(),
            presentity.domain(),
        );
        self.request_authorisation(AuthorisationPurpose::View(ticket), question, now);
    }

    pub(super) fn answer_view(
        &mut self,
        ticket: ApiTicket,
        question: &AuthorisationRequest,
        answer: &Authorisation,
        now: Now,
    ) {
        let (cx, Subject { account, presentity, .. }) = (&mut context!(self, now), &question.subject);
        let reply = match cx.gate.admit(account, presentity, package::presence(), answer) {
            None => ApiReply::Unavailable(Cause::Billing),
            Some(SubscriptionState::Active) => {
                let shown = cx.gate.show_with(account, &answer.addresses, presentity, package::presence());
                ApiReply::Viewed(
                    SubscriptionState::Active,
                    Some(Box::new(state(PresentityKey::restored(presentity), &shown))),
                )
            }
            Some(withheld) => ApiReply::Viewed(withheld, None),
        };
        self.addresses.note_watcher(cx, question, answer);
        self.reply(ticket, reply);
    }

    /// Replies with what happens to a call of a user, given by its main address. `caller`: the URI or number that a trusted peer
    /// asserted.
    pub(super) fn decide_call(&mut self, ticket: ApiTicket, called: PresentityKey, caller: String, now: Now) {
        let question =
            Question { called, is_resolved: true, caller, topic: Topic::Call, asker: Asker::Api(ticket) };
        self.decisions.ask(&mut context!(self, now), question);
        self.finish_input(now);
    }

    /// Explains why a watcher sees of a presentity what it sees. Only the presentity itself (`is_owner`) gets the locations in the
    /// document.
    pub(super) fn explain(
        &mut self,
        subject: &Subject,
        billing: &Authorisation,
        package: &'static Package,
        is_owner: bool,
        now: Now,
    ) -> Explanation {
        let [watcher, presentity] =
            &[&subject.account, &subject.presentity].map(|address| PresentityKey::restored(address));
        let cx = &mut context!(self, now);
        let Reason { decided_by, handling, rules } =
            cx.gate.explain(watcher.as_str(), presentity.as_str(), billing);
        let shown = match is_owner {
            _ if handling != Handling::Allow => cx.gate.show_nothing(presentity.as_str(), package),
            true => cx.gate.show(Reader::User(watcher.as_str()), presentity.as_str(), package),
            false => cx.gate.show_without_location(watcher.as_str(), presentity.as_str(), package),
        };
        Explanation {
            decided_by: decided_by.into(),
            rules,
            handling: handling.as_str().into(),
            document: shown.document.clone(),
            status: shown.status,
            position: cx
                .shard
                .presentity(presentity)
                .map(|state| state.position_of(package.name))
                .unwrap_or_default(),
            subscriptions: self.notifier.explain(cx, watcher, presentity, package),
        }
    }

    /// Returns the live watchers of a presentity.
    pub(super) fn watchers(&mut self, key: &PresentityKey, now: Now) -> Vec<WatcherState> {
        self.notifier.watchers(&mut context!(self, now), key)
    }

    /// Returns a document about a presentity or a domain, with the position of its last change.
    pub fn document(&self, key: &PresentityKey, fact: Fact) -> Option<(Bytes, Position)> {
        if fact == Fact::CallRules && !key.is_domain() {
            return decision::stored_rules(&self.shard, key);
        }
        let stored = self.shard.current_document(&self.config.served.roster, key, fact)?;
        Some((stored.document.clone(), stored.changed_at))
    }

    /// Replies once every command committed before is applied at this replica.
    fn read(&mut self, ticket: ApiTicket) {
        if self.admit_api(ticket) {
            self.outbox.propose(Waiting::Api(ticket), Kind::Read(v1::Read {}));
        }
    }

    /// Returns whether a request of the API may wait. Otherwise replies with the cause.
    pub(super) fn admit_api(&mut self, ticket: ApiTicket) -> bool {
        let is_admitted = self.accepts_requests();
        if !is_admitted {
            self.reply(ticket, self.unavailable());
        }
        is_admitted
    }

    fn unavailable(&self) -> ApiReply {
        ApiReply::Unavailable(match self.is_serving() {
            true => Cause::Overloaded,
            false if self.maintenance.is_cut_off() => Cause::NoMajority,
            false => Cause::NotServing,
        })
    }

    pub(super) fn reply(&mut self, ticket: ApiTicket, reply: ApiReply) {
        self.outbox.push(Output::Reply { ticket, reply });
    }

    /// Returns the state of a presentity for a token or a connector.
    pub fn presentity(&mut self, key: &PresentityKey) -> PresentityState {
        let mut gate = self.gate.gate(&self.shard, &self.config, self.shard.stamp());
        let shown = state(key.clone(), &gate.show(Reader::Operator, key.as_str(), package::presence()));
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
        self.gate.gate(&self.shard, &self.config, self.shard.stamp()).own_status(key)
    }

    /// Returns the live sources of a presentity: API sources by name, then publications of phones.
    pub(super) fn sources(&self, key: &PresentityKey, now: Now) -> Vec<LiveSource> {
        let Some(presentity) = self.shard.presentity(key) else { return Vec::new() };
        let left = |expires_at: Timestamp| {
            let expires_at = expires_at.max(self.shard.expires_from());
            (expires_at < Timestamp::NEVER).then(|| expires_at.seconds_after(now.log).max(1))
        };
        let programs = presentity.sources.iter().map(|(name, source)| LiveSource {
            source: name.clone(),
            event: if source.event.is_empty() { package::PRESENCE.to_owned() } else { source.event.clone() },
            document: source.document.clone(),
            seconds_left: left(source.expires_at),
            documented_at: source.documented_at,
        });
        let phones = presentity.publications.iter().map(|(_, published)| LiveSource {
            source: [PHONE, &published.source].concat(),
            event: published.event.clone(),
            document: published.document.clone(),
            seconds_left: left(published.expires_at),
            documented_at: published.documented_at,
        });
        programs.chain(phones).collect()
    }

    fn stored_in(&self, domain: &str) -> Vec<PresentityKey> {
        const NAMED: usize = 5;
        let stored = self.shard.presentities().filter(|(key, state)| {
            key.domain() == domain
                && !key.is_domain()
                && (state.has_own_documents() || !state.history.changes().is_empty())
        });
        let own_key = PresentityKey::of_domain(domain);
        let has_documents =
            Fact::all().any(|fact| fact.is_public() && self.document(&own_key, fact).is_some());
        let keys = has_documents.then_some(own_key).into_iter().chain(stored.map(|(key, _)| key.clone()));
        keys.take(NAMED).collect()
    }

    fn belongings(&self, key: &PresentityKey, now: Now) -> ApiReply {
        let Some(state) = self.shard.presentity(key) else {
            return ApiReply::Belongings(Vec::new(), Vec::new());
        };
        let phones = state.bindings.iter().map(|binding| v1::Phone {
            contact: binding.contact.clone(),
            seconds_left: binding.expires_at.seconds_after(now.log),
        });
        let messages =
            state.documents.iter().filter(|(name, _)| Fact::of_stored(name) == Some(Fact::Message));
        ApiReply::Belongings(
            phones.collect(),
            messages.map(|(_, message)| message.document.clone()).collect(),
        )
    }

    /// Returns whether there is any state of a presentity besides its watchers.
    pub fn holds(&self, key: &PresentityKey) -> bool {
        self.shard.presentity(key).is_some_and(Presentity::has_state)
    }

    /// Returns the managers that own subscriptions.
    pub fn owners(&self) -> impl Iterator<Item = NodeId> {
        self.shard.owners()
    }

    pub fn counts(&self) -> Counts {
        let (owned, dirty) = self.notifier.counts();
        Counts {
            presentities: self.shard.presentity_count(),
            publications: self.shard.publication_count(),
            sources: self.shard.source_count(),
            bindings: self.shard.binding_count(),
            subscriptions: self.shard.subscription_count(),
            mailboxes: self.shard.users_with_messages().count(),
            owned,
            dirty,
        }
    }
}

/// Returns the state that a document shows, without positions and counts.
pub(super) fn state(presentity: PresentityKey, shown: &Composed) -> PresentityState {
    PresentityState {
        presentity,
        position: Position::default(),
        as_of: Position::default(),
        open: shown.basic == Basic::Open,
        notes: shown.notes.clone(),
        activities: shown.activities.clone(),
        status: shown.status,
        publications: 0,
        sources: 0,
        bindings: 0,
        document: shown.document.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::{Manager, config, now};
    use crate::shard::{DialogFields, SharedValues};

    const TICKET: ApiTicket = ApiTicket(7);

    #[test]
    fn the_sources_are_the_live_ones_of_programs_and_phones() {
        let mut manager = Manager::start(config(false), None);
        let alice = PresentityKey::restored("alice@lab.test");
        let source = |expires, document: &'static str| v1::SetSource {
            presentity: alice.to_string(),
            source: "portal".into(),
            document: document.into(),
            expires,
            repeat_key: vec![expires as u8; 16].into(),
            ..v1::SetSource::default()
        };
        manager.apply(Kind::SetSource(source(0, "away")));
        manager.apply(Kind::Publish(v1::Publish {
            presentity: alice.to_string(),
            event: "presence".into(),
            document: "open".into(),
            expires: 60,
            source: "192.0.2.7:5060".into(),
            repeat_key: vec![9; 20].into(),
            ..v1::Publish::default()
        }));

        let found = manager.agent.sources(&alice, Now { log: manager.agent.shard.stamp(), ..now() });

        let sources = found.iter().map(|found| (&*found.source, found.seconds_left, &*found.document));
        let portal = ("portal", None, &b"away"[..]);
        assert_eq!(sources.collect::<Vec<_>>(), [portal, ("phone 192.0.2.7:5060", Some(60), &b"open"[..])]);

        manager.apply(Kind::SetSource(source(1, "")));
        assert_eq!(manager.agent.sources(&alice, now()).len(), 1);
        assert!(manager.agent.sources(&PresentityKey::restored("bob@lab.test"), now()).is_empty());
    }

    #[test]
    fn an_ended_subscription_is_not_listed_as_a_watcher() {
        let mut manager = Manager::start(config(false), None);
        let alice = PresentityKey::restored("alice@lab.test");
        let local_tag = format!("{}-ours", placement::Slot::of(&alice));
        let fields = DialogFields {
            presentity: alice.as_str(),
            watcher: "bob@lab.test",
            call_id: "call",
            remote_tag: "theirs",
            local_tag: &local_tag,
            shared: SharedValues { event: "presence", ..SharedValues::default() },
            ..DialogFields::default()
        };
        let subscribe = |cseq, expires| {
            Kind::Subscribe(v1::Subscribe {
                repeat_key: vec![cseq as u8; 20].into(),
                dialog: fields.lines(),
                cseq,
                expires,
                owner: 1,
                in_dialog: cseq > 1,
                ..v1::Subscribe::default()
            })
        };

        manager.apply(subscribe(1, 600));
        let watchers: Vec<_> =
            manager.agent.watchers(&alice, now()).into_iter().map(|state| state.watcher).collect();
        assert_eq!(watchers, ["bob@lab.test"]);

        manager.apply(subscribe(2, 0));
        assert!(manager.agent.watchers(&alice, now()).is_empty());
    }

    #[test]
    fn a_read_is_answered_with_its_log_position() {
        let mut manager = Manager::start(config(false), None);

        manager.agent.read(TICKET);
        manager.perform();

        assert_eq!(manager.replied, Some(ApiReply::Done(Position::new(2, 0))));
    }
}
