//! Writes of API clients: sources and stored documents. Each has an idempotency key and a deadline in log time.

use bytes::Bytes;
use call_rules::CallRules;
use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::compositor::SourceOrigin;
use presence::format::message_summary::MessageSummary;
use presence::package;
use presence::status::Status;
use presence::time::Timestamp;
use proto::v1;
use proto::v1::command::Kind;

use crate::api::{ApiReply, ApiTicket, Cause, ProgramCredentials, SetDocument, SetSource, Write};
use crate::auth::{Authorisation, AuthorisationRequest};
use crate::billing::Billing;
use crate::context::Context;
use crate::context::pending::{AuthorisationPurpose, Waiting};
use crate::features::addresses::Addresses;
use crate::features::audit;
use crate::features::calls::dial;
use crate::features::erasure::names_renumbered;
use crate::operations::log_in;
use crate::requests::common::at_most;
use crate::requests::feature_code::SOURCE;
use crate::server::limits;
use crate::server::senders::Senders;
use crate::shard::{CommandRefusal, in_parts};

/// Changes a source. With credentials, only if billing accepts them and they belong to the presentity, which the user may know by
/// another address.
pub(crate) fn set_source(
    cx: &mut Context<'_>,
    senders: &mut Senders,
    billing: &Billing,
    ticket: ApiTicket,
    mut change: SetSource,
) {
    if !cx.admit_api(ticket) {
        return;
    }
    change.write.deadline.get_or_insert(cx.now.write_deadline());
    change.write.admitted_at = Some(admitted_at(cx, &change.write));
    // State under an old name is being moved; the client finds the new key when it repeats the request.
    if change.presentity.renamed().is_some() {
        return cx.outbox.reply(ticket, ApiReply::Unavailable(Cause::Moving));
    }
    if cx.env.tenancy.catalogue.is_closed(change.presentity.as_str()) {
        return cx.outbox.reply(ticket, ApiReply::Unavailable(Cause::Erasure));
    }
    // A removal passes, so that no lamp is stuck when the tenant is resumed.
    if change.state.is_some()
        && let Err(suspended) = cx.env.tenancy.check_active(change.presentity.domain())
    {
        return cx.outbox.reply(ticket, ApiReply::Denied(suspended.reason()));
    }
    if change.credentials.is_none() && may_be_alias(cx, billing, &change.presentity) {
        return cx.outbox.reply(ticket, ApiReply::Unavailable(Cause::Billing));
    }
    if let Err(bound) = limits::check_shortage_for_source(cx, &change) {
        cx.outbox.note_full(bound);
        return cx.outbox.reply(ticket, ApiReply::Short(bound));
    }
    let Some(credentials) = change.credentials.take().filter(|_| !cx.config.open) else {
        return propose_source(cx, ticket, change);
    };
    let ProgramCredentials { username, realm, .. } = &credentials;
    let Some(account) = PresentityKey::of_username(username, realm, Some(&change.presentity)) else {
        return cx.outbox.reply(ticket, ApiReply::WrongCredentials);
    };
    let cnonce = cx.outbox.next_branch();
    let proof = senders.authenticator.digest_of(&credentials, &account.uri(), &cnonce, cx.now);
    let question = AuthorisationRequest::of_publisher(account.as_str(), proof, realm);
    let change = Box::new(change);
    let purpose = AuthorisationPurpose::Program { ticket, change, credentials };
    cx.outbox.authorise(purpose, question);
}

pub(crate) fn apply_program_authorisation(
    cx: &mut Context<'_>,
    senders: &mut Senders,
    ticket: ApiTicket,
    mut change: SetSource,
    credentials: &ProgramCredentials,
    question: &AuthorisationRequest,
    authorisation: &Authorisation,
) {
    let checked = senders.authenticator.evaluate_for_program(credentials, question, authorisation);
    match senders.count_attempt(cx, authorisation.account(question), &credentials.source, checked) {
        Ok(()) if authorisation.account(question) != change.presentity.as_str() => {
            cx.outbox.reply(ticket, ApiReply::Denied("the account is not the presentity's own".into()));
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
            propose_source(cx, ticket, change);
        }
        Err(refusal) => {
            let reply = log_in::refused_password(cx, refusal);
            cx.outbox.reply(ticket, reply);
        }
    }
}

fn propose_source(cx: &mut Context<'_>, ticket: ApiTicket, change: SetSource) {
    let mailbox = change.state.as_ref().and_then(|state| state.voice_messages);
    let ends_choice = SourceOrigin::of_source(&change.source) == SourceOrigin::Person
        && change.state.as_ref().is_some_and(|state| state.status == Some(Status::Available));
    let actor = change
        .write
        .actor
        .as_ref()
        .filter(|_| SourceOrigin::of_source(&change.source) == SourceOrigin::Person);
    let status = change.state.as_ref().map(|state| state.status.map_or("", Status::name));
    let audit = actor.map(|actor| audit::of_status(cx, actor, &change.presentity, &change.source, status));
    let event = if mailbox.is_some() { package::MAILBOX } else { "" };
    let (document, expires) = match change.state {
        Some(state) if mailbox.is_some() => {
            let is_waiting = mailbox.is_some_and(|(new, _)| new > 0);
            let summary = MessageSummary { is_waiting, voice: mailbox };
            (Bytes::from(summary.document()), state.expires)
        }
        Some(state) => {
            let uri = change.presentity.uri();
            let note = state.note.as_deref();
            let document = match state.status {
                Some(status) if change.source == SOURCE && state.contacts.is_empty() => {
                    dial::dialled(cx.shard, &change.presentity, status, note)
                }
                _ if ends_choice && note.is_none_or(str::is_empty) && state.contacts.is_empty() => {
                    dial::without_choice(cx.shard, &change.presentity, &change.source)
                }
                status => Status::document(status, &uri, note, &state.contacts).into(),
            };
            (document, state.expires)
        }
        None => (Bytes::new(), 0),
    };
    let presentity = change.presentity.to_string();
    let idempotency_key = idempotency_key(cx, &change.write);
    let deadline = change.write.deadline.unwrap_or_default();
    let source = change.source;
    let command = v1::SetSource {
        presentity,
        source,
        document,
        expires,
        repeat_key: idempotency_key,
        event: event.to_owned(),
        audit: audit.unwrap_or_default(),
        admitted_at: change.write.admitted_at,
        ..Default::default()
    };
    if ends_choice {
        end_earlier_choice(cx, &change.presentity, &command, deadline);
    }
    cx.outbox.propose_write(Waiting::Api(ticket), Kind::SetSource(command), deadline);
}

/// Ends the choice in another source as the feature code does. It would count again when `available` expires or is replaced.
fn end_earlier_choice(
    cx: &mut Context<'_>,
    user: &PresentityKey,
    available: &v1::SetSource,
    deadline: Timestamp,
) {
    let mut names = cx.shard.presentity(user).into_iter().flat_map(|state| state.sources.keys());
    if available.source == SOURCE
        || !names
            .any(|name| *name != available.source && SourceOrigin::of_source(name) == SourceOrigin::Person)
    {
        return;
    }
    let idempotency_key = cx.keys.tags.own_key(&format!("available {:?}", available.repeat_key));
    let command = v1::SetSource {
        presentity: user.to_string(),
        source: SOURCE.to_owned(),
        document: dial::dialled(cx.shard, user, Status::Available, None),
        repeat_key: Bytes::copy_from_slice(&idempotency_key.0),
        admitted_at: available.admitted_at,
        ..Default::default()
    };
    cx.outbox.propose_write(Waiting::Nothing, Kind::SetSource(command), deadline);
}

/// Sets or removes a document about a presentity or a domain. The document has passed [`DocumentKind::check`].
pub(crate) fn set_document(
    cx: &mut Context<'_>,
    billing: &Billing,
    addresses: &mut Addresses,
    ticket: ApiTicket,
    change: SetDocument,
    place: v1::DocumentPlace,
) {
    let SetDocument { key, kind, document, replaces, write } = change;
    let deletes =
        document.is_empty() || matches!(kind, DocumentKind::HistoryDeleted | DocumentKind::EndedSessions);
    if !cx.admit_api(ticket) {
        return;
    }
    if place == v1::DocumentPlace::Catalogue && !cx.shard.catalogue().documents().has_moved(&key, kind) {
        return cx.outbox.reply(ticket, ApiReply::Refused(CommandRefusal::Frozen));
    }
    if kind.is_public() && may_be_alias(cx, billing, &key) {
        return cx.outbox.reply(ticket, ApiReply::Unavailable(Cause::Billing));
    }
    let catalogue = &cx.env.tenancy.catalogue;
    if catalogue.is_closed(key.as_str()) || names_renumbered(catalogue, key.domain(), kind, &document) {
        return cx.outbox.reply(ticket, ApiReply::Unavailable(Cause::Erasure));
    }
    if !deletes && cx.env.tenancy.is_being_removed(key.domain()) {
        return cx.outbox.reply(ticket, ApiReply::Denied("the tenant is being removed".into()));
    }
    let limits =
        (kind == DocumentKind::CallRules).then(|| cx.env.tenancy.target_limits(key.domain())).flatten();
    let check = |limits| {
        let stored = cx.shard.document(&key, kind).and_then(|stored| CallRules::parse(&stored.document).ok());
        Some(CallRules::parse(&document).ok()?.check_new_targets(&limits, &stored.unwrap_or_default()))
    };
    if let Some(Err(bad)) = limits.and_then(check) {
        return cx.outbox.reply(ticket, ApiReply::Denied(bad.reason()));
    }
    if let Some(bound) = cx.status.shortage.filter(|_| !deletes) {
        cx.outbox.note_full(bound);
        return cx.outbox.reply(ticket, ApiReply::Short(bound));
    }

    if kind == DocumentKind::Rules && place == v1::DocumentPlace::Group {
        addresses.note_rules(cx, &key, cx.shard.document(&key, kind), &document);
    }
    let deadline = write.deadline.unwrap_or(cx.now.write_deadline());
    let audit = write.actor.as_ref().map(|actor| audit::of_document(cx, actor, &key, kind, &document));
    let set = v1::SetDocument {
        repeat_key: idempotency_key(cx, &write),
        deadline: deadline.0,
        presentity: key.to_string(),
        name: kind.name().to_owned(),
        document,
        replaces: replaces.0,
        admitted_at: Some(admitted_at(cx, &write)),
        place: place.into(),
        audit: audit.unwrap_or_default(),
        ..v1::SetDocument::default()
    };
    let upload = cx.outbox.next_upload();
    let mut commands = in_parts(set, upload);
    commands.reverse();
    propose_parts(cx, ticket, commands);
}

/// Proposes the last of the commands. The others follow one by one.
pub(crate) fn propose_parts(cx: &mut Context<'_>, ticket: ApiTicket, mut commands: Vec<Kind>) {
    if let Some(next) = commands.pop() {
        let waiting =
            if commands.is_empty() { Waiting::Api(ticket) } else { Waiting::Upload(ticket, commands) };
        cx.outbox.propose(waiting, next);
    }
}

/// Returns whether an address was taken for a main address only because billing did not answer. No reader would find a write
/// that is stored under an alias. Where no user is known to have an alias, writes go on.
fn may_be_alias(cx: &Context<'_>, billing: &Billing, key: &PresentityKey) -> bool {
    billing.is_silent(cx.now.monotonic)
        && !key.is_domain()
        && cx.shard.presentity(key).is_none()
        && knows_aliases(cx)
}

pub(crate) fn knows_aliases(cx: &Context<'_>) -> bool {
    cx.outbox.routing.has_met_aliases || cx.shard.all_aliases().next().is_some()
}

/// Returns the version of the catalogue for a command. This agent refuses the people who are being erased in its own version, which
/// may be older than the version of the door.
fn admitted_at(cx: &Context<'_>, write: &Write) -> u64 {
    let own = cx.env.tenancy.catalogue.version();
    write.admitted_at.map_or(own, |earlier| earlier.min(own))
}

pub(super) fn idempotency_key(cx: &mut Context<'_>, write: &Write) -> Bytes {
    let key = write.idempotency_key.unwrap_or_else(|| cx.keys.tags.own_key(&cx.outbox.next_branch()));
    Bytes::copy_from_slice(&key.0)
}
