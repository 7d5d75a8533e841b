//! The reads of the API that need billing, the gate or the log, and those that collect records.

use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::call::LiveCall;
use presence::compositor::Composed;
use presence::format::dialog_info::{DialogInfo, DialogState};
use presence::format::pidf::{Basic, DocumentLimits};
use presence::package::{self, Package};
use presence::policy::Handling;
use presence::position::Position;
use presence::status::{PHONE, Status};
use presence::time::Timestamp;
use proto::v1;
use proto::v1::command::Kind;

use crate::api::{AddressUser, ApiReply, ApiTicket, Explanation, LiveSource, PresentityState};
use crate::auth::{Authorisation, AuthorisationRequest, BillingDecision, Subject};
use crate::context::Context;
use crate::context::pending::{AuthorisationPurpose, Waiting};
use crate::features::addresses;
use crate::features::calls::decision::{Asker, Decisions, Question, Topic};
use crate::gate::{Reader, Reason};
use crate::jobs::Jobs;
use crate::notifier::Notifier;

/// Replies with the present user of an address.
pub(crate) fn resolve(cx: &mut Context<'_>, ticket: ApiTicket, address: PresentityKey) {
    let question = AuthorisationRequest::of_address(&address);
    cx.outbox.authorise(AuthorisationPurpose::Resolve { ticket, address }, question);
}

pub(crate) fn answer_resolve(
    cx: &mut Context<'_>,
    ticket: ApiTicket,
    address: &PresentityKey,
    answer: &Authorisation,
) {
    let main = addresses::resolve(cx, address, answer);
    let addresses =
        answer.addresses.iter().chain([address]).filter(|address| **address != main).cloned().collect();
    let is_denied = answer.decision == BillingDecision::Deny;
    let is_blocked = is_denied && !answer.is_unknown;
    let is_account = answer.names_account(cx.config.open);
    cx.outbox.reply(
        ticket,
        ApiReply::Resolved(AddressUser { main, addresses, is_account, is_denied, is_blocked }),
    );
}

/// Replies with what happens to a call of a user, given by its main address. `caller`: the URI or number that a trusted peer
/// asserted.
pub(crate) fn decide_call(
    cx: &mut Context<'_>,
    decisions: &mut Decisions,
    jobs: &Jobs,
    ticket: ApiTicket,
    called: PresentityKey,
    caller: String,
) {
    let question = Question {
        leaves_do_not_disturb_to_pbx: jobs.leaves_do_not_disturb_to_pbx(called.domain()),
        called,
        is_resolved: true,
        caller,
        topic: Topic::Call,
        asker: Asker::Api(ticket),
    };
    decisions.ask(cx, question);
}

/// Explains why a watcher sees of a presentity what it sees. Only the presentity itself (`is_owner`) gets the locations in the
/// document.
pub(crate) fn explain(
    cx: &mut Context<'_>,
    notifier: &Notifier,
    subject: &Subject,
    billing: &Authorisation,
    package: &'static Package,
    is_owner: bool,
) -> Explanation {
    let [watcher, presentity] =
        &[&subject.account, &subject.presentity].map(|address| PresentityKey::restored(address));
    let Reason { decided_by, handling, rules } =
        cx.gate.explain(watcher.as_str(), presentity.as_str(), billing);
    let shown = if handling != Handling::Allow {
        cx.gate.show_nothing(presentity.as_str(), package)
    } else if is_owner {
        cx.gate.show(Reader::User(watcher.as_str()), presentity.as_str(), package)
    } else {
        cx.gate.show_without_location(watcher.as_str(), presentity.as_str(), package)
    };
    let shows_lamp = package.name == package::DIALOG && handling == Handling::Allow;
    Explanation {
        decided_by: decided_by.into(),
        rules,
        handling: handling.as_str().into(),
        document: shown.document.clone(),
        status: if shows_lamp { status_of_lamp(&shown.document) } else { shown.status },
        position: cx
            .shard
            .presentity(presentity)
            .map(|state| state.position_of(package.name))
            .unwrap_or_default(),
        subscriptions: notifier.explain(cx, watcher, presentity, package),
    }
}

/// Returns the status that a composed dialog-info document shows; `Available` for an idle lamp.
fn status_of_lamp(document: &[u8]) -> Status {
    let Ok(lamp) = DialogInfo::parse(document, &DocumentLimits::COMPOSED) else { return Status::Unreachable };
    let state = lamp.dialogs().map(|dialog| dialog.state).find(|state| *state != DialogState::Terminated);
    match state {
        Some(DialogState::Early) => Status::Ringing,
        Some(_) => Status::OnThePhone,
        None => Status::Available,
    }
}

/// Replies once every command committed before is applied at this replica.
pub(crate) fn read(cx: &mut Context<'_>, ticket: ApiTicket) {
    if cx.admit_api(ticket) {
        cx.outbox.propose(Waiting::Api(ticket), Kind::Read(v1::Read {}));
    }
}

/// Returns the live sources of a presentity: API sources by name, then publications of phones.
pub(crate) fn sources(cx: &Context<'_>, key: &PresentityKey) -> Vec<LiveSource> {
    let Some(presentity) = cx.shard.presentity(key) else { return Vec::new() };
    let left = |expires_at: Timestamp| {
        let expires_at = expires_at.max(cx.shard.expires_from());
        (expires_at < Timestamp::NEVER).then(|| expires_at.seconds_after(cx.now.log).max(1))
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

pub(crate) fn belongings(cx: &Context<'_>, key: &PresentityKey) -> ApiReply {
    let Some(state) = cx.shard.presentity(key) else {
        return ApiReply::Belongings(Vec::new(), Vec::new());
    };
    let phones = state.bindings.iter().map(|binding| v1::Phone {
        contact: binding.contact.clone(),
        seconds_left: binding.expires_at.seconds_after(cx.now.log),
    });
    let messages = state
        .documents
        .iter()
        .filter(|(name, _)| DocumentKind::of_stored(name) == Some(DocumentKind::Message));
    let mut messages: Vec<_> = messages.collect();
    messages.sort_by_key(|(_, message)| message.changed_at);
    ApiReply::Belongings(
        phones.collect(),
        messages.into_iter().map(|(_, message)| message.document.clone()).collect(),
    )
}

/// Returns the state that a document shows, without positions and counts.
pub(crate) fn state(presentity: PresentityKey, shown: &Composed, calls: Vec<LiveCall>) -> PresentityState {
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
        calls,
        document: shown.document.clone(),
    }
}
