//! Writes of API clients: sources and stored documents. Each has a repeat key and a deadline in log time.

use bytes::Bytes;
use call_rules::CallRules;
use facts::Fact;
use placement::PresentityKey;
use presence::compositor::Origin;
use presence::format::message_summary::MessageSummary;
use presence::package;
use presence::status::{PHONE, Status};
use presence::time::Timestamp;
use proto::v1;
use proto::v1::command::Kind;

use super::pending::{AuthorisationPurpose, Waiting};
use super::{Agent, Now, context};
use crate::api::{ApiReply, ApiTicket, Cause, ProgramCredentials, SetDocument, SetSource, Write};
use crate::auth::{Authorisation, AuthorisationRequest};
use crate::features::audit;
use crate::features::calls::{dial, feature_keys};
use crate::requests::common::at_most;
use crate::requests::feature_code::SOURCE;
use crate::shard::{Capability, CommandRefusal, MAX_PART, in_parts};

impl Agent {
    /// Changes a source. With credentials, only if billing accepts them and they belong to the presentity, which the user may know by
    /// another address.
    pub(crate) fn set_source(&mut self, ticket: ApiTicket, mut change: SetSource, now: Now) {
        if !self.admit_api(ticket) {
            return;
        }
        change.write.deadline.get_or_insert(now.write_deadline());
        change.write.admitted_at = self.admitted_at(&change.write);
        // State under an old name is being moved; the client finds the new key when it repeats the request.
        if self.shard.level().has(Capability::NameMigration) && change.presentity.renamed().is_some() {
            return self.reply(ticket, ApiReply::Unavailable(Cause::Moving));
        }
        if self.config.served.roster.is_leaving(change.presentity.as_str()) {
            return self.reply(ticket, ApiReply::Unavailable(Cause::Erasure));
        }
        if change.credentials.is_none() && self.may_be_further_address(&change.presentity, now) {
            return self.reply(ticket, ApiReply::Unavailable(Cause::Billing));
        }
        if let Err(bound) = self.check_shortage_for_source(&change) {
            self.outbox.note_full(bound);
            return self.reply(ticket, ApiReply::Short(bound));
        }
        let Some(credentials) = change.credentials.take().filter(|_| !self.config.open) else {
            return self.change(ticket, change, now);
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
                // The user makes the change.
                change.write.actor = None;
                self.change(ticket, change, now);
            }
            Err(refusal) => {
                let reply = self.refused_password(refusal);
                self.reply(ticket, reply);
            }
        }
    }

    fn change(&mut self, ticket: ApiTicket, change: SetSource, now: Now) {
        let mailbox = change.state.as_ref().and_then(|state| state.voice_messages);
        if mailbox.is_some() && !self.shard.level().has(Capability::Packages) {
            // Managers of level 1 would take it for a status.
            return self.reply(ticket, ApiReply::NeedsLevel(Capability::Packages));
        }
        if change.source.starts_with(PHONE) && !self.shard.level().has(Capability::RemovablePublications) {
            return self.reply(ticket, ApiReply::NeedsLevel(Capability::RemovablePublications));
        }
        let ends_choice = Origin::of_source(&change.source) == Origin::Person
            && change.state.as_ref().is_some_and(|state| state.status == Some(Status::Available));
        let actor =
            change.write.actor.as_ref().filter(|_| Origin::of_source(&change.source) == Origin::Person);
        let status = change.state.as_ref().map(|state| state.status.map_or("", Status::name));
        let audit = actor.map(|actor| {
            audit::of_status(&context!(self, now), actor, &change.presentity, &change.source, status)
        });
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
            (self.repeat_key(&change.write), change.write.deadline.unwrap_or_default());
        let source = change.source;
        let command = v1::SetSource {
            presentity,
            source,
            document,
            expires,
            repeat_key,
            event: event.to_owned(),
            audit: audit.unwrap_or_default(),
            admitted_at: change.write.admitted_at,
            ..Default::default()
        };
        if ends_choice {
            self.end_earlier_choice(&change.presentity, &command, deadline);
        }
        self.outbox.propose_write(
            Waiting::Api(ticket),
            Kind::SetSource(command),
            deadline,
            self.shard.level(),
        );
    }

    /// Ends the choice in another source as the feature code does. It would count again when `available` expires or is replaced.
    fn end_earlier_choice(&mut self, user: &PresentityKey, available: &v1::SetSource, deadline: Timestamp) {
        let mut names = self.shard.presentity(user).into_iter().flat_map(|state| state.sources.keys());
        if available.source == SOURCE
            || !names.any(|name| *name != available.source && Origin::of_source(name) == Origin::Person)
        {
            return;
        }
        let repeat_key = self.keys.tags.own_key(&format!("available {:?}", available.repeat_key));
        let command = v1::SetSource {
            presentity: user.to_string(),
            source: SOURCE.to_owned(),
            document: dial::dialled(&self.shard, user, Status::Available, None),
            repeat_key: Bytes::copy_from_slice(&repeat_key.0),
            admitted_at: available.admitted_at,
            ..Default::default()
        };
        self.outbox.propose_write(Waiting::Nothing, Kind::SetSource(command), deadline, self.shard.level());
    }

    /// Sets or removes a document about a presentity or a domain. The document has passed [`Fact::check`].
    pub(crate) fn set_document(
        &mut self,
        ticket: ApiTicket,
        change: SetDocument,
        place: v1::DocumentPlace,
        now: Now,
    ) {
        let SetDocument { key, fact, document, replaces, write } = change;
        let needed = match fact {
            _ if document.len() > MAX_PART => Capability::DocumentParts,
            Fact::List | Fact::OwnLists if document.starts_with(b"<") => Capability::NamedLists,
            Fact::CallRules if String::from_utf8_lossy(&document).contains("\"busy_in_call\"") => {
                Capability::BusyInCall
            }
            Fact::CallRules if CallRules::parse(&document).is_ok_and(|rules| rules.has_caller_domains()) => {
                Capability::CallerDomains
            }
            _ => Capability::StoredDocuments,
        };
        let deletes = document.is_empty() || matches!(fact, Fact::HistoryDeleted | Fact::EndedSessions);
        if !self.admit_api(ticket) {
            return;
        }
        if !self.shard.level().has(needed) {
            return self.reply(ticket, ApiReply::NeedsLevel(needed));
        }
        if place == v1::DocumentPlace::Catalogue && !self.shard.roster().documents().has_moved(&key, fact) {
            return self.reply(ticket, ApiReply::Refused(CommandRefusal::Frozen));
        }
        if fact.is_public() && self.may_be_further_address(&key, now) {
            return self.reply(ticket, ApiReply::Unavailable(Cause::Billing));
        }
        if self.config.served.roster.is_leaving(key.as_str()) {
            return self.reply(ticket, ApiReply::Unavailable(Cause::Erasure));
        }
        let limits =
            (fact == Fact::CallRules).then(|| self.config.served.target_limits(key.domain())).flatten();
        let check = |limits| {
            let stored =
                self.shard.document(&key, fact).and_then(|stored| CallRules::parse(&stored.document).ok());
            Some(CallRules::parse(&document).ok()?.check_new_targets(&limits, &stored.unwrap_or_default()))
        };
        if let Some(Err(bad)) = limits.and_then(check) {
            return self.reply(ticket, ApiReply::Denied(bad.to_string()));
        }
        if let Some(bound) = self.status.shortage.filter(|_| !deletes) {
            self.outbox.note_full(bound);
            return self.reply(ticket, ApiReply::Short(bound));
        }

        if fact == Fact::Rules && place == v1::DocumentPlace::Group {
            self.addresses.note_rules(&context!(self, now), &key, self.shard.document(&key, fact), &document);
        }
        let deadline = write.deadline.unwrap_or(now.write_deadline());
        let audit = write
            .actor
            .as_ref()
            .map(|actor| audit::of_document(&context!(self, now), actor, &key, fact, &document));
        let mut set = v1::SetDocument {
            presentity: key.to_string(),
            name: fact.name().to_owned(),
            document,
            replaces: replaces.0,
            admitted_at: self.admitted_at(&write),
            place: place.into(),
            audit: audit.unwrap_or_default(),
            ..v1::SetDocument::default()
        };
        let upload = self.outbox.next_upload();
        if self.shard.level().has(Capability::DocumentRepeats) {
            (set.repeat_key, set.deadline) = (self.repeat_key(&write), deadline.0);
        }
        let mut commands = in_parts(set, upload);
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

    /// Returns whether an address was taken for a main address only because billing did not answer. No reader would find a write
    /// that is stored under a further address. Where no user is known to have a further address, writes go on.
    fn may_be_further_address(&self, key: &PresentityKey, now: Now) -> bool {
        self.authoriser.is_billing_silent(now.monotonic)
            && !key.is_domain()
            && self.shard.presentity(key).is_none()
            && self.knows_further_addresses()
    }

    pub(super) fn knows_further_addresses(&self) -> bool {
        self.outbox.routing.has_met_aliases || self.shard.all_further_addresses().next().is_some()
    }

    /// Returns the version of the catalogue for a command. This agent refuses the people who are being erased in its own version, which
    /// may be older than the version of the door.
    fn admitted_at(&self, write: &Write) -> Option<u64> {
        let own = self.config.served.roster.version();
        let oldest = write.admitted_at.map_or(own, |earlier| earlier.min(own));
        self.shard.level().has(Capability::Admissions).then_some(oldest)
    }

    pub(super) fn repeat_key(&mut self, write: &Write) -> Bytes {
        let key = write.repeat_key.unwrap_or_else(|| self.keys.tags.own_key(&self.outbox.next_branch()));
        Bytes::copy_from_slice(&key.0)
    }
}

#[cfg(test)]
mod tests {
    use sip::digest::{Algorithm, ha1};

    use super::*;
    use crate::agent::testing::{Manager, agent, config, now};
    use crate::api::SourceState;
    use crate::auth::{Decision, Proof};
    use crate::context::{MetricEvent, Output};
    use crate::shard::Bound;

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
    fn a_choice_that_available_has_ended_does_not_return_when_available_ends() {
        for earlier in [SOURCE, "portal:web"] {
            let mut manager = Manager::start(config(false), None);
            manager.set_source(earlier, Some(Status::DoNotDisturb));

            manager.set_source("ctl", Some(Status::Available));
            manager.set_source("ctl", None);

            let state = manager.agent.presentity(&PresentityKey::restored("alice@lab.test"));
            assert_eq!(state.status, Status::Unreachable, "{earlier}");
        }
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
}
