//! Requests of API clients: changing a source, reading, and inspecting this replica.

use bytes::Bytes;
use facts::Fact;
use placement::{NodeId, PresentityKey, Slot};

use presence::format::message_summary::MessageSummary;
use presence::package;
use presence::position::Position;
use presence::status::Status;
use presence::time::Timestamp;
use proto::v1;
use proto::v1::command::Kind;

use super::context;
use crate::agent::pending::{AuthorisationPurpose, Waiting};
use crate::agent::{Agent, Now, Output};
use crate::api::ApiRequest;
use crate::api::{
    ApiReply, ApiTicket, Counts, LiveSource, PresentityState, ProgramCredentials, SetDocument, SetSource,
    WatcherState,
};
use crate::api::{Cause, Explanation, Owner, Write};
use crate::auth::{Authorisation, AuthorisationRequest};
use crate::auth::{Decision, Subject};
use crate::features::addresses;
use crate::features::calls::decision::{self, Asker, Question};
use crate::features::calls::dial;
use crate::features::calls::feature_code::SOURCE;
use crate::features::calls::feature_keys;
use crate::gate::{Reader, Reason};
use crate::requests::common::at_most;
use crate::shard::Capability;
use crate::shard::MAX_PART;
use crate::shard::{HistoryEntry, Presentity};
use presence::compositor::Composed;
use presence::format::pidf::Basic;
use presence::package::Package;
use proto::v1::SubscriptionState;

impl Agent {
    /// Handles a request of the API. [`Output::Reply`] has the reply. While the agent does not serve, its state may be incomplete.
    pub fn handle_api(&mut self, ticket: ApiTicket, request: ApiRequest, now: Now) {
        let reply = match request {
            ApiRequest::Counts => ApiReply::Counts(self.counts()),
            _ if !self.is_serving() => self.unavailable(),
            ApiRequest::SetSource(change) => return self.set_source(ticket, change, now),
            ApiRequest::SetDocument(change) => return self.set_document(ticket, change, now),
            ApiRequest::CatchUp => return self.read(ticket),
            ApiRequest::LogIn(request) => return self.log_in(ticket, request, now),
            ApiRequest::Resolve(address) => return self.resolve(ticket, address, now),
            ApiRequest::View { watcher, presentity } => return self.view(ticket, &watcher, &presentity, now),
            ApiRequest::Decide { called, caller } => return self.decide_call(ticket, called, caller, now),
            ApiRequest::Explain { watcher, presentity, package, is_owner } => {
                ApiReply::Explained(self.explain(&watcher, &presentity, package, is_owner, now))
            }
            ApiRequest::State(key) => ApiReply::State(self.presentity(&key)),
            ApiRequest::HasState(key) => ApiReply::HasState(self.holds(&key)),
            ApiRequest::Sources(key) => ApiReply::Sources(self.sources(&key, now)),
            ApiRequest::Watchers(key) => ApiReply::Watchers(self.watchers(&key, now)),
            ApiRequest::History(key) => ApiReply::History(self.history(&key)),
            ApiRequest::Document(key, fact) => {
                let (document, position) = self.document(&key, fact).unwrap_or_default();
                ApiReply::Document(document, position)
            }
        };
        self.reply(ticket, reply);
    }

    /// Changes a source. With credentials, only if billing accepts them and they belong to the presentity, which the user may know by
    /// another address.
    pub fn set_source(&mut self, ticket: ApiTicket, mut change: SetSource, now: Now) {
        if let Err(refusal) = self.admit_api() {
            return self.reply(ticket, refusal);
        }
        change.write.deadline.get_or_insert(now.write_deadline());
        // State under an old name is being moved; the client finds the new key when it repeats the request.
        if self.shard.level().has(Capability::NameMigration) && change.presentity.renamed().is_some() {
            return self.reply(ticket, ApiReply::Unavailable(Cause::Moving));
        }
        if let Err(bound) = self.check_shortage_for_source(&change) {
            self.outbox.note_full(bound);
            return self.reply(ticket, ApiReply::Short(bound));
        }
        let Some(credentials) = change.credentials.take().filter(|_| !self.config.open) else {
            return self.change(ticket, change);
        };
        let ProgramCredentials { username, realm, .. } = &credentials;
        let Some(account) = PresentityKey::of_username(username, realm, Some(&change.presentity)) else {
            return self.reply(ticket, ApiReply::WrongCredentials);
        };
        let cnonce = self.outbox.next_branch();
        let proof = self.authoriser.authenticator.digest_of(&credentials, &account.uri(), &cnonce, now);
        let question = AuthorisationRequest::of_publisher(account.as_str(), proof, realm);
        let change = Box::new(change);
        let purpose = AuthorisationPurpose::Program { ticket, change, credentials };
        self.request_authorisation(purpose, question, now);
    }

    pub(super) fn apply_program_authorisation(
        &mut self,
        ticket: ApiTicket,
        mut change: SetSource,
        credentials: &ProgramCredentials,
        question: &AuthorisationRequest,
        authorisation: &Authorisation,
        now: Now,
    ) {
        let checked =
            self.authoriser.authenticator.evaluate_for_program(credentials, question, authorisation);
        match self.count_attempt(authorisation.account(question), &credentials.source, checked, now) {
            Ok(()) if authorisation.account(question) != change.presentity.as_str() => {
                self.reply(ticket, ApiReply::Denied("the account is not the presentity's own".into()));
            }
            Ok(()) => {
                if let Some(state) = &mut change.state {
                    // 0 is unlimited, which exceeds any granted lifetime.
                    let unlimited = state.expires == 0;
                    let asked = if unlimited { authorisation.max_expires } else { state.expires };
                    state.expires = at_most(asked, authorisation.max_expires);
                }
                self.change(ticket, change);
            }
            Err(refusal) => {
                let reply = self.refused_password(refusal);
                self.reply(ticket, reply);
            }
        }
    }

    /// Sets or removes a document about a presentity or a domain. The document has passed [`Fact::check`].
    pub fn set_document(&mut self, ticket: ApiTicket, change: SetDocument, now: Now) {
        let SetDocument { key, fact, mut document, replaces, write } = change;
        let needed = match fact {
            _ if document.len() > MAX_PART => Capability::DocumentParts,
            Fact::List | Fact::OwnLists if document.starts_with(b"<") => Capability::NamedLists,
            _ => Capability::StoredDocuments,
        };
        let deletes = document.is_empty() || matches!(fact, Fact::HistoryDeleted | Fact::EndedSessions);
        match (self.admit_api(), self.status.shortage.filter(|_| !deletes)) {
            (Err(refusal), _) => return self.reply(ticket, refusal),
            _ if !self.shard.level().has(needed) => return self.reply(ticket, ApiReply::NeedsLevel(needed)),
            (_, Some(bound)) => {
                self.outbox.note_full(bound);
                return self.reply(ticket, ApiReply::Short(bound));
            }
            _ => {}
        }

        if fact == Fact::Rules {
            self.addresses.note_rules(&context!(self, now), &key, &document);
        }
        let deadline = write.deadline.unwrap_or(now.write_deadline());
        let id = placement::hash(self.outbox.next_branch().as_bytes()).max(1);
        let mut commands = Vec::new();
        while document.len() > MAX_PART {
            let (offset, part) = ((commands.len() * MAX_PART) as u32, document.split_to(MAX_PART));
            commands.push(Kind::Upload(v1::Upload { id, offset, part, deadline: deadline.0 }));
        }
        let mut set = v1::SetDocument {
            presentity: key.to_string(),
            name: fact.name().to_owned(),
            document,
            replaces: replaces.0,
            ..v1::SetDocument::default()
        };
        if self.shard.level().has(Capability::DocumentRepeats) {
            (set.repeat_key, set.deadline) = (self.repeat_key(write), deadline.0);
            set.upload = if commands.is_empty() { 0 } else { id };
        }
        commands.push(Kind::SetDocument(set));
        commands.reverse();
        self.propose_parts(ticket, commands);
        if fact == Fact::CallRules {
            feature_keys::remove_sources(&mut context!(self, now), &key, replaces);
        }
    }

    /// Proposes the last of the commands. The others follow one by one.
    pub(super) fn propose_parts(&mut self, ticket: ApiTicket, mut commands: Vec<Kind>) {
        if let Some(next) = commands.pop() {
            let waiting =
                if commands.is_empty() { Waiting::Api(ticket) } else { Waiting::Upload(ticket, commands) };
            self.outbox.propose(waiting, next);
        }
    }

    /// Replies with the present owner of an address.
    pub fn resolve(&mut self, ticket: ApiTicket, address: PresentityKey, now: Now) {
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
        let has_answer = !self.config.open && answer.decision != Decision::Unavailable;
        let addresses =
            answer.addresses.iter().chain([address]).filter(|address| **address != main).cloned().collect();
        let is_denied = answer.decision == Decision::Deny;
        let is_account = has_answer && !answer.is_unknown && (!is_denied || answer.has_secret());
        self.reply(ticket, ApiReply::Resolved(Owner { main, addresses, is_account, is_denied }));
    }

    /// Replies with what a subscription of this user to `presence` would be granted. Both are main addresses.
    pub fn view(&mut self, ticket: ApiTicket, watcher: &PresentityKey, presentity: &PresentityKey, now: Now) {
        if let Err(refusal) = self.admit_api() {
            return self.reply(ticket, refusal);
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
    pub fn decide_call(&mut self, ticket: ApiTicket, called: PresentityKey, caller: String, now: Now) {
        let question =
            Question { called, is_resolved: true, caller, is_message: false, asker: Asker::Api(ticket) };
        self.decisions.ask(&mut context!(self, now), question);
        self.finish_input(now);
    }

    /// Explains why a watcher sees of a presentity what it sees. Billing is not asked: its decision shows in the state of the
    /// subscriptions. Only the presentity itself (`is_owner`) gets the locations in the document.
    pub fn explain(
        &mut self,
        watcher: &PresentityKey,
        presentity: &PresentityKey,
        package: &'static Package,
        is_owner: bool,
        now: Now,
    ) -> Explanation {
        let cx = &mut context!(self, now);
        let Reason { decided_by, handling, rules } = cx.gate.explain(watcher.as_str(), presentity.as_str());
        let shown = match is_owner {
            true => cx.gate.show(Reader::User(watcher.as_str()), presentity.as_str(), package),
            false => cx.gate.show_without_location(watcher.as_str(), presentity.as_str(), package),
        };
        Explanation {
            decided_by,
            rules,
            handling: handling.as_str(),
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
    pub fn watchers(&mut self, key: &PresentityKey, now: Now) -> Vec<WatcherState> {
        self.notifier.watchers(&mut context!(self, now), key)
    }

    /// Returns a document about a presentity or a domain, with the position of its last change.
    pub fn document(&self, key: &PresentityKey, fact: Fact) -> Option<(Bytes, Position)> {
        if fact == Fact::CallRules {
            return decision::stored_rules(&self.shard, key);
        }
        let stored = self.shard.presentity(key)?.documents.get(fact)?;
        Some((stored.document.clone(), stored.changed_at))
    }

    /// Replies once every command committed before is applied at this replica.
    pub fn read(&mut self, ticket: ApiTicket) {
        match self.admit_api() {
            Ok(()) => self.outbox.propose(Waiting::Api(ticket), Kind::Read(v1::Read {})),
            Err(refusal) => self.reply(ticket, refusal),
        }
    }

    pub(super) fn admit_api(&mut self) -> Result<(), ApiReply> {
        if self.accepts_requests() { Ok(()) } else { Err(self.unavailable()) }
    }

    fn unavailable(&self) -> ApiReply {
        ApiReply::Unavailable(match self.is_serving() {
            true => Cause::Overloaded,
            false if self.maintenance.is_cut_off() => Cause::NoMajority,
            false => Cause::NotServing,
        })
    }

    fn repeat_key(&mut self, write: Write) -> Bytes {
        let key = write.repeat_key.unwrap_or_else(|| self.keys.tags.own_key(&self.outbox.next_branch()));
        Bytes::copy_from_slice(&key.0)
    }

    pub(super) fn reply(&mut self, ticket: ApiTicket, reply: ApiReply) {
        self.outbox.push(Output::Reply { ticket, reply });
    }

    fn change(&mut self, ticket: ApiTicket, change: SetSource) {
        let mailbox = change.state.as_ref().and_then(|state| state.voice_messages);
        if mailbox.is_some() && !self.shard.level().has(Capability::Packages) {
            // Managers of level 1 would take it for a status.
            return self.reply(ticket, ApiReply::NeedsLevel(Capability::Packages));
        }
        let event = if mailbox.is_some() { package::MAILBOX } else { "" };
        let (document, expires) = match change.state {
            Some(state) if mailbox.is_some() => {
                let is_waiting = mailbox.is_some_and(|(new, _)| new > 0);
                let summary = MessageSummary { is_waiting, voice: mailbox };
                (Bytes::from(summary.document()), state.expires)
            }
            Some(state) => {
                let (uri, note) = (change.presentity.uri(), state.note.as_deref());
                let document = match state.status {
                    Some(status) if change.source == SOURCE && state.contacts.is_empty() => {
                        dial::dialled(&self.shard, &change.presentity, status, note)
                    }
                    status => Status::document(status, &uri, note, &state.contacts).into(),
                };
                (document, state.expires)
            }
            None => (Bytes::new(), 0),
        };
        let presentity = change.presentity.to_string();
        let (repeat_key, deadline) =
            (self.repeat_key(change.write), change.write.deadline.unwrap_or_default());
        let source = change.source;
        let command = v1::SetSource {
            presentity,
            source,
            document,
            expires,
            repeat_key,
            event: event.to_owned(),
            ..Default::default()
        };
        self.outbox.propose_write(
            Waiting::Api(ticket),
            Kind::SetSource(command),
            deadline,
            self.shard.level(),
        );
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

    /// Returns the live sources of a presentity: API sources by name, then publications of phones.
    pub fn sources(&self, key: &PresentityKey, now: Now) -> Vec<LiveSource> {
        let Some(held) = self.shard.presentity(key) else { return Vec::new() };
        let left = |expires_at: Timestamp| {
            (expires_at < Timestamp::NEVER).then(|| expires_at.seconds_after(now.log).max(1))
        };
        let programs = held.sources.iter().map(|(name, source)| LiveSource {
            source: name.clone(),
            event: if source.event.is_empty() { package::PRESENCE.to_owned() } else { source.event.clone() },
            document: source.document.clone(),
            seconds_left: left(source.expires_at),
            documented_at: source.documented_at,
        });
        let phones = held.publications.iter().map(|(_, published)| LiveSource {
            source: format!("phone {}", published.source),
            event: published.event.clone(),
            document: published.document.clone(),
            seconds_left: left(published.expires_at),
            documented_at: published.documented_at,
        });
        programs.chain(phones).collect()
    }

    /// Returns whether there is any state of a presentity besides its watchers.
    pub fn holds(&self, key: &PresentityKey) -> bool {
        self.shard.presentity(key).is_some_and(Presentity::has_state)
    }

    /// Returns the recorded changes of a presentity, oldest first.
    pub fn history(&self, key: &PresentityKey) -> Vec<HistoryEntry> {
        self.shard.presentity(key).map_or_else(Vec::new, |held| held.history.changes().to_vec())
    }

    /// Returns the documents with this name of the presentities in a slot.
    pub fn documents_named(&self, slot: Slot, fact: Fact) -> Vec<(PresentityKey, Bytes)> {
        let named = |(key, held): (&PresentityKey, &Presentity)| {
            Some((key.clone(), held.documents.get(fact)?.document.clone()))
        };
        self.shard.presentities_in(slot).filter_map(named).collect()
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
fn state(presentity: PresentityKey, shown: &Composed) -> PresentityState {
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
    use presence::status::Status;
    use sip::digest::{Algorithm, ha1};

    use super::*;
    use crate::agent::MetricEvent;
    use crate::agent::testing::{Manager, agent, config, now};
    use crate::api::SourceState;
    use crate::auth::{Decision, Proof};
    use crate::bound::Bound;
    use crate::shard::{DialogFields, SharedValues};

    const TICKET: ApiTicket = ApiTicket(7);

    #[test]
    fn a_change_beyond_the_limit_of_pending_requests_is_refused_and_counted() {
        let mut agent = agent();
        agent.config.limits.pending = 0;

        agent.set_source(TICKET, change("alice", "alicepw"), now());

        assert!(matches!(agent.poll_output(), Some(Output::Metric(MetricEvent::Full(Bound::Pending)))));
        let reply = agent.poll_output();
        assert!(
            matches!(reply, Some(Output::Reply { reply: ApiReply::Unavailable(Cause::Overloaded), .. })),
            "{reply:?}"
        );
    }

    fn change(username: &str, password: &str) -> SetSource {
        let text = str::to_owned;
        let state = SourceState { status: Some(Status::Away), ..SourceState::default() };
        let credentials = ProgramCredentials {
            username: text(username),
            realm: text("lab.test"),
            password: text(password),
            source: text("192.0.2.9:4711"),
        };
        let presentity = PresentityKey::restored("alice@lab.test");
        SetSource {
            presentity,
            source: text("portal"),
            state: Some(state),
            credentials: Some(credentials),
            write: Write::default(),
        }
    }

    /// Returns the output for a change after this authorisation.
    fn outcome(username: &str, password: &str, authorisation: Authorisation) -> Output {
        let mut agent = agent();
        agent.set_source(TICKET, change(username, password), now());
        let Some(Output::Authorise { ticket, question, .. }) = agent.poll_output() else {
            panic!("not asked")
        };
        assert!(matches!(question.proof, Proof::Digest(_)) && question.subject.method == "PUBLISH");
        agent.handle_authorisation(ticket, authorisation, now());
        agent.poll_output().expect("an answer or a command")
    }

    fn reply(output: &Output) -> Option<&ApiReply> {
        match output {
            Output::Reply { reply, .. } => Some(reply),
            _ => None,
        }
    }

    #[test]
    fn a_password_is_checked_against_the_ha1_of_billing() {
        let ha1_sha256 = ha1(Algorithm::Sha256, "alice", "lab.test", "alicepw");
        let verify = Authorisation { decision: Decision::Verify, ha1_sha256, ..Authorisation::allowed() };

        assert!(matches!(outcome("alice", "alicepw", verify.clone()), Output::Propose { .. }));
        assert_eq!(reply(&outcome("alice", "wrong", verify)), Some(&ApiReply::WrongCredentials));
    }

    #[test]
    fn billing_without_ha1s_decides_whether_a_program_may_change_a_source() {
        let says = |decision, status| Authorisation { decision, status, ..Authorisation::allowed() };

        assert!(matches!(outcome("alice", "alicepw", says(Decision::Allow, 0)), Output::Propose { .. }));
        assert_eq!(
            reply(&outcome("alice", "x", says(Decision::Deny, 401))),
            Some(&ApiReply::WrongCredentials)
        );
        assert_eq!(
            reply(&outcome("alice", "x", says(Decision::Deny, 403))),
            Some(&ApiReply::Denied(String::new()))
        );
        assert_eq!(
            reply(&outcome("alice", "x", Authorisation::unavailable())),
            Some(&ApiReply::Unavailable(Cause::Billing))
        );
    }

    #[test]
    fn dialling_available_removes_the_dialled_status_and_overrides_one_chosen_elsewhere() {
        let mut manager = Manager::start(config(false), None);
        let mut set = |source, status| {
            manager.set_source(source, Some(status));
            manager.agent.presentity(&PresentityKey::restored("alice@lab.test"))
        };

        assert_eq!(set(SOURCE, Status::DoNotDisturb).status, Status::DoNotDisturb);
        assert_eq!(set(SOURCE, Status::Available).sources, 0);

        set("ctl", Status::DoNotDisturb);
        // "available" does not make an unregistered user reachable.
        let state = set(SOURCE, Status::Available);
        assert_eq!((state.status, state.open, state.sources), (Status::Unreachable, false, 2));
    }

    #[test]
    fn an_account_may_log_in_with_each_of_its_addresses_and_change_only_itself() {
        let of = |identity: &str| {
            let identity = Some(PresentityKey::restored(identity));
            outcome("100", "pw", Authorisation { identity, ..Authorisation::allowed() })
        };

        assert!(matches!(of("alice@lab.test"), Output::Propose { .. }));
        assert!(matches!(reply(&of("bob@lab.test")), Some(ApiReply::Denied(_))));
    }

    #[test]
    fn an_unlimited_lifetime_is_shortened_to_the_granted_one() {
        let granted = Authorisation { max_expires: 600, ..Authorisation::allowed() };

        let Output::Propose { command, .. } = outcome("alice", "alicepw", granted) else {
            panic!("not proposed")
        };

        let command = <v1::Command as prost::Message>::decode(command).unwrap();
        assert!(matches!(command.kind, Some(Kind::SetSource(source)) if source.expires == 600));
    }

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
            manager.agent.watchers(&alice, now()).into_iter().map(|held| held.watcher).collect();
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
