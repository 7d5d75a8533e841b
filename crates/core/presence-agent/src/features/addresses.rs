//! Users with several addresses: a number, a name, and perhaps an address in another domain. Billing knows who owns each.
//!
//! The state of a user is stored under the main address. The log has a copy of billing's answer for each alias that a
//! group has met. Rules find the addresses of a watcher there, and calls find their user there while billing does not answer.
//! Each new answer corrects the copy, and a report of changed accounts causes new questions.
//!
//! The same question shows whether an account is blocked. A call does not wait for slow billing, so billing is asked ahead about
//! the users with call rules.

use std::collections::BTreeSet;

use bytes::Bytes;
use document_kinds::{DocumentKind, StoredDocument};
use placement::PresentityKey;
use presence::package;
use presence::policy::Ruleset;
use presence::repeat::RequestId;
use presence::status::PHONE;
use proto::v1;
use proto::v1::amend_binding::Finding;
use proto::v1::command::Kind;

use crate::auth::catalogue::is_removed;
use crate::auth::{Authorisation, AuthorisationRequest, BillingDecision, Invalidated};
use crate::context::pending::{AuthorisationPurpose, Waiting};
use crate::context::{AgentOutput, Context};
use crate::features::calls::rules;
use crate::features::new_idempotency_key;
use crate::shard::Presentity;

/// The addresses about which billing is still to be asked.
#[derive(Debug, Default)]
pub(crate) struct Addresses {
    unverified: BTreeSet<PresentityKey>,
    /// Those among them that billing reported as changed accounts, and that have phones, publications or call rules.
    reported: BTreeSet<PresentityKey>,
    /// The users with call rules. `None` after a start or a report about all accounts, until the next tick lists the users.
    with_call_rules: Option<Vec<PresentityKey>>,
}

/// Open questions. A start asks about all copies, and billing must keep room for the requests of phones.
pub const MAX_OPEN: usize = 32;

impl Addresses {
    /// Asks billing for the users of these addresses, a few at a time.
    fn verify(&mut self, cx: &Context<'_>, addresses: impl IntoIterator<Item = PresentityKey>) {
        if !cx.config.open {
            let room = cx.config.limits.verdicts.saturating_sub(self.unverified.len());
            self.unverified.extend(addresses.into_iter().take(room));
        }
    }

    /// Asks again for the users of the aliases in some domains.
    pub fn verify_domains(&mut self, cx: &Context<'_>, domains: &BTreeSet<String>) {
        self.verify(cx, cx.shard.all_aliases().filter(|alias| domains.contains(alias.domain())).cloned());
    }

    /// Asks for the users of the addresses that new rules name and the stored rules do not. Billing need not name the aliases
    /// of a watcher.
    pub fn note_rules(
        &mut self,
        cx: &Context<'_>,
        owner: &PresentityKey,
        stored: Option<&StoredDocument>,
        rules: &[u8],
    ) {
        let [old, new] = [stored.map_or(&[][..], |stored| &stored.document), rules]
            .map(|rules| Ruleset::parse(rules).unwrap_or_default());
        let known: BTreeSet<_> = old.named_watchers().collect();
        let added = new.named_watchers().filter(|uri| !known.contains(uri));
        let added = added.filter_map(|uri| PresentityKey::of_uri_in(uri, owner.domain()));
        self.verify(cx, added.filter(|address| cx.env.serves(address.domain())));
    }

    /// Finds the alias of a dialog that does not record one, because it began below level 3. Replaces `presentity` by the
    /// address in To if that is known to be its address, and otherwise asks billing for the next refresh.
    pub fn note_refresh(&mut self, cx: &Context<'_>, presentity: &mut PresentityKey, to: &str) {
        let is_same = to.strip_prefix("sip:") == Some(presentity.as_str());
        if is_same {
            return;
        }
        match PresentityKey::of_uri_in(to, presentity.domain())
            .filter(|to| to != presentity && cx.env.serves(to.domain()))
        {
            Some(to) if cx.shard.main_address(to.as_str()) == Some(presentity) => *presentity = to,
            to => self.verify(cx, to),
        }
    }

    /// Gets a copy of an alias of another group under which a phone has registered, so that this group notices when the user loses it.
    pub fn note_registration(&mut self, cx: &Context<'_>, alias: &PresentityKey, main: &PresentityKey) {
        let copied = cx.shard.main_address(alias.as_str()).unwrap_or(alias);
        if copied != main {
            self.verify(cx, [alias.clone()]);
        }
    }

    pub fn handle_invalidated(&mut self, cx: &Context<'_>, invalidated: &Invalidated) {
        let Invalidated::Accounts(accounts) = invalidated else {
            self.with_call_rules = None;
            return self.verify(cx, cx.shard.all_aliases().cloned());
        };
        for account in accounts {
            let state = cx.shard.presentity(account);
            let has_phones = state.is_some_and(|state| state.is_reachable() || !publishers(state).is_empty());
            if (has_phones || rules::exist(state)) && !cx.config.open {
                self.reported.insert(account.clone());
                self.unverified.insert(account.clone());
            }
            let copied = cx.shard.main_address(account.as_str()).map(|_| account);
            self.verify(cx, copied.into_iter().chain(cx.shard.aliases(account.as_str())).cloned());
        }
    }

    pub fn tick(&mut self, cx: &mut Context<'_>, is_billing_silent: bool) {
        let room = MAX_OPEN.saturating_sub(cx.outbox.pending.address_checks());
        let spare_room = room.saturating_sub(self.unverified.len());
        for address in std::iter::from_fn(|| self.unverified.pop_first()).take(room) {
            let question = AuthorisationRequest::of_address(&address);
            cx.outbox.authorise(AuthorisationPurpose::Address(address), question);
        }
        if !is_billing_silent && !cx.config.open {
            self.ask_ahead(cx, spare_room);
        }
    }

    /// Asks whether the next users with call rules are blocked. A failed question is not repeated: each failure makes billing count
    /// as silent, so one account with broken data would suppress the questions of all calls for ever.
    fn ask_ahead(&mut self, cx: &mut Context<'_>, room: usize) {
        let users = self.with_call_rules.get_or_insert_with(|| {
            let with_rules = cx.shard.presentities().filter(|(_, state)| rules::exist(Some(state)));
            with_rules.map(|(user, _)| user.clone()).take(cx.config.limits.verdicts).collect()
        });
        for user in std::iter::from_fn(|| users.pop()).take(room) {
            cx.outbox.authorise(AuthorisationPurpose::Forwards, AuthorisationRequest::of_address(&user));
        }
    }

    /// Handles the answer to a question of [`Self::tick`].
    pub fn handle_answer(&mut self, cx: &mut Context<'_>, address: PresentityKey, answer: &Authorisation) {
        if answer.decision == BillingDecision::Unavailable {
            return self.verify(cx, [address]);
        }
        let is_alias = resolve(cx, &address, answer) != address;
        let is_denied =
            answer.decision == BillingDecision::Deny || answer.is_unknown || is_removed(cx.env, &address);
        if !self.reported.remove(&address) {
            return;
        }
        // The user would stay available, and the phones would get calls, voicemail counts, and the messages of the next user.
        if is_alias || is_denied {
            remove_bindings(cx, &address);
        }
        if is_denied {
            remove_publications(cx, &address);
        }
    }

    /// Copies the addresses of an identified watcher, so that rules that name any of them apply to the watcher.
    pub fn note_watcher(
        &mut self,
        cx: &mut Context<'_>,
        question: &AuthorisationRequest,
        answer: &Authorisation,
    ) {
        if matches!(answer.decision, BillingDecision::Deny | BillingDecision::Unavailable) {
            return;
        }
        let main = answer.account(question);
        let sent =
            [&question.subject.account].into_iter().chain(answer.owns_watcher.then_some(&question.watcher));
        let sent =
            sent.filter(|name| *name != main && !name.is_empty()).map(|name| PresentityKey::restored(name));
        let named: Vec<_> = sent.chain(answer.addresses.iter().cloned()).collect();
        named.iter().for_each(|address| copy(cx, address, main));
        // Billing need not name all addresses, so an address that it left out may still belong to the user.
        self.verify(cx, cx.shard.aliases(main).filter(|known| !named.contains(known)).cloned());
    }
}

/// Returns the main address of the present user of `address`, given billing's answer about it as a presentity. Without an answer
/// the copy counts.
pub(crate) fn resolve(
    cx: &mut Context<'_>,
    address: &PresentityKey,
    answer: &Authorisation,
) -> PresentityKey {
    let names_owner = match answer.decision {
        _ if cx.config.open => false,
        BillingDecision::Unavailable => false,
        // A denial need not name the user.
        BillingDecision::Deny => {
            answer.presentity.is_some() || answer.is_unknown || answer.unknown_presentity
        }
        BillingDecision::Allow | BillingDecision::Verify | BillingDecision::Pending => true,
    };
    if !names_owner {
        return cx.shard.main_address(address.as_str()).unwrap_or(address).clone();
    }
    let main = answer.presentity.as_ref().unwrap_or(address);
    copy(cx, address, main.as_str());
    main.clone()
}

/// Stores the main address of the user of `address`, or removes the copy if that is the main address.
fn copy(cx: &mut Context<'_>, address: &PresentityKey, main: &str) {
    let copied = cx.shard.main_address(address.as_str()).unwrap_or(address);
    if copied.as_str() == main {
        return;
    }
    remove_bindings_of_alias(cx, address);
    let stored = cx.shard.document(address, DocumentKind::AddressOf);
    // Phones and PBXs send their state again by themselves.
    let is_chosen = |state: &Presentity| {
        state.has_own_documents() || state.sources.values().any(|source| source.event.is_empty())
    };
    if stored.is_none() && cx.shard.presentity(address).is_some_and(is_chosen) {
        cx.outbox.push(AgentOutput::Hidden { address: address.clone(), main: PresentityKey::restored(main) });
    }
    let document = if main == address.as_str() { "" } else { main };
    let set = v1::SetDocument {
        presentity: address.to_string(),
        name: DocumentKind::AddressOf.name().to_owned(),
        document: Bytes::copy_from_slice(document.as_bytes()),
        replaces: stored.map_or(0, |stored| stored.changed_at.0),
        ..v1::SetDocument::default()
    };
    cx.outbox.propose(Waiting::Nothing, Kind::SetDocument(set));
}

/// Removes the reported bindings that an alias leaves with its former user. No later REGISTER reaches them, so their vouches would
/// outlast even a log-out.
fn remove_bindings_of_alias(cx: &mut Context<'_>, alias: &PresentityKey) {
    let Some(user) = cx.shard.main_address(alias.as_str()) else { return };
    let Some(state) = cx.shard.presentity(user) else { return };
    let address = placement::hash(alias.uri().as_bytes());
    for binding in state.bindings.iter() {
        if binding.report.as_ref().is_some_and(|report| report.address == address) {
            let remove = v1::AmendBinding {
                aor: user.to_string(),
                contact: binding.contact.clone(),
                route: binding.route.to_string(),
                cseq: binding.cseq,
                finding: Finding::Unlisted.into(),
            };
            cx.outbox.propose(Waiting::Nothing, Kind::AmendBinding(remove));
        }
    }
}

fn remove_bindings(cx: &mut Context<'_>, user: &PresentityKey) {
    if !cx.shard.presentity(user).is_some_and(Presentity::is_reachable) {
        return;
    }
    let call_id = cx.outbox.next_branch().to_string();
    let idempotency_key = RequestId::new(cx.keys.tags.own_key(&call_id), 0).asking().into();
    let remove = v1::Register {
        repeat_key: idempotency_key,
        aor: user.to_string(),
        call_id,
        remove_all: true,
        ..v1::Register::default()
    };
    cx.outbox.propose_write(Waiting::Nothing, Kind::Register(remove), cx.now.write_deadline());
}

fn remove_publications(cx: &mut Context<'_>, user: &PresentityKey) {
    for publisher in cx.shard.presentity(user).map(publishers).unwrap_or_default() {
        let remove = v1::SetSource {
            presentity: user.to_string(),
            source: [PHONE, publisher].concat(),
            repeat_key: new_idempotency_key(cx),
            ..v1::SetSource::default()
        };
        cx.outbox.propose_write(Waiting::Nothing, Kind::SetSource(remove), cx.now.write_deadline());
    }
}

/// Returns the source addresses that have published the presence of a user.
fn publishers(state: &Presentity) -> BTreeSet<&str> {
    let publications = state.publications.iter().map(|(_, publication)| publication);
    let of_presence = publications.filter(|publication| publication.event == package::PRESENCE);
    of_presence.map(|publication| publication.source.as_str()).collect()
}
