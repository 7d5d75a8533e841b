//! The reads behind a board of people. A board is authorised once for each person, as a list is, and then passes only the gate.

use std::borrow::Cow;
use std::sync::Arc;

use placement::PresentityKey;
use presence::compositor::{Composed, SourceOrigin};
use presence::document_summary::summarize;
use presence::package;
use presence::queue_agent::QueueAgent;
use presence::status::Status;
use presence::time::Timestamp;
use prost::Message as _;
use proto::v1;

use super::reads::state;
use crate::api::{ApiReply, ApiTicket, BoardAdmission, BoardReader, Cause, Glance};
use crate::auth::{Authorisation, AuthorisationRequest, BillingDecision};
use crate::context::Context;
use crate::context::pending::AuthorisationPurpose;
use crate::features::addresses;
use crate::features::calls::decision::Decisions;
use crate::gate::{COLLEAGUE, Reader};
use crate::shard::{FoundingSwitch, HistoryEntry, Presentity, SourceEventKind, WatcherStatus};
use crate::values::jobs::forward_at_pbx;

/// One watch of one reader.
struct View<'a> {
    /// `None` for a token.
    watcher: Option<Cow<'a, str>>,
    watch: &'a BoardAdmission,
    is_in_scope: bool,
}

pub(crate) fn admit(cx: &mut Context<'_>, ticket: ApiTicket, reader: BoardReader, address: &PresentityKey) {
    if !cx.admit_api(ticket) {
        return;
    }
    let question = match &reader {
        BoardReader::User(user) => AuthorisationRequest::of_subscription(
            user.as_str(),
            package::PRESENCE,
            address.as_str(),
            address.domain(),
        ),
        _ => AuthorisationRequest::of_address(address),
    };
    cx.outbox.authorise(AuthorisationPurpose::Admit { ticket, reader }, question);
}

pub(crate) fn answer_admit(
    cx: &mut Context<'_>,
    ticket: ApiTicket,
    reader: &BoardReader,
    question: &AuthorisationRequest,
    answer: &Authorisation,
) {
    let has_watcher = matches!(reader, BoardReader::User(_));
    let billing = match answer.decision {
        _ if has_watcher => cx.gate.billing_state(answer),
        BillingDecision::Unavailable => None,
        _ if answer.approves_watchers => Some(WatcherStatus::Pending),
        _ => Some(WatcherStatus::Active),
    };
    let main = addresses::resolve(cx, &PresentityKey::restored(&question.subject.presentity), answer);
    let addresses = if has_watcher { answer.addresses.clone() } else { Vec::new() };
    let Some(billing) = billing else {
        return cx.outbox.reply(ticket, ApiReply::Unavailable(Cause::Billing));
    };
    cx.outbox.reply(ticket, ApiReply::Admitted(BoardAdmission { main, billing, addresses }));
}

pub(crate) fn glance(
    cx: &mut Context<'_>,
    decisions: &Decisions,
    reader: &BoardReader,
    watches: &[BoardAdmission],
) -> Vec<Glance> {
    let shows_ends_and_forwards = cx.config.settings.is_on(FoundingSwitch::ShowEndsAndForwards, cx.shard);
    let mut offline = None;
    let glance = |watch: &BoardAdmission| {
        let view = View::of(reader, watch);
        let nothing = Glance::without_status(view.granted(cx));
        match cx.shard.presentity(&watch.main) {
            _ if nothing.granted != WatcherStatus::Active => nothing,
            // Composing the document of each person without state would take most of the time.
            None => Glance { status: Some(*offline.get_or_insert_with(|| view.shown(cx).status)), ..nothing },
            Some(state) => {
                let shown = view.shown(cx);
                let is_whole = view.is_whole(cx);
                let since = if is_whole { since(state, shown.status) } else { None };
                let until =
                    if is_whole && shows_ends_and_forwards { until(state, shown.status) } else { None };
                let calls = cx.gate.calls(view.reader(), &watch.addresses, &watch.main, &shown);
                let by_rules = cx.gate.forwards_at_once(&watch.main, &shown)
                    && !decisions.denials.ends_forwards(cx, &watch.main);
                let by_pbx = has_forward_at_pbx(state);
                let shows_forward = shows_ends_and_forwards
                    && (by_rules || by_pbx)
                    && cx.gate.shows_forwards(view.reader(), &watch.addresses, &watch.main);
                // The history lacks the calls that are reported as dialogs.
                let of_call = calls
                    .first()
                    .and_then(|call| call.since)
                    .filter(|_| shown.status != Status::DoNotDisturb);
                Glance {
                    status: Some(shown.status),
                    notes: shown.notes.clone(),
                    since: since.or(of_call),
                    until,
                    calls,
                    is_forwarded: shows_forward && by_rules,
                    is_forwarded_at_pbx: shows_forward && by_pbx,
                    agent: QueueAgent::of(&shown.document),
                    has_phone: !state.bindings.is_empty(),
                    ..nothing
                }
            }
        }
    };
    watches.iter().map(glance).collect()
}

fn has_forward_at_pbx(user: &Presentity) -> bool {
    user.sources.iter().any(|(name, source)| forward_at_pbx(name, &source.event, &source.document).is_some())
}

pub(crate) fn show(cx: &mut Context<'_>, reader: &BoardReader, watch: &BoardAdmission) -> ApiReply {
    let view = View::of(reader, watch);
    let granted = view.granted(cx);
    if granted != WatcherStatus::Active {
        return ApiReply::Viewed(granted, None);
    }
    let shown = view.shown(cx);
    let calls = cx.gate.calls(view.reader(), &watch.addresses, &watch.main, &shown);
    ApiReply::Viewed(granted, Some(Box::new(state(watch.main.clone(), &shown, calls))))
}

impl<'a> View<'a> {
    fn of(reader: &'a BoardReader, watch: &'a BoardAdmission) -> View<'a> {
        let watcher = match reader {
            BoardReader::User(user) => Some(user.as_str().into()),
            BoardReader::Colleague(_) => Some(format!("{COLLEAGUE}@{}", watch.main.domain()).into()),
            BoardReader::Token => None,
        };
        let is_in_scope = match reader {
            BoardReader::Colleague(domains) => domains.iter().any(|domain| domain == watch.main.domain()),
            _ => true,
        };
        View { watcher, watch, is_in_scope }
    }

    fn reader(&self) -> Reader<'_> {
        self.watcher.as_deref().map_or(Reader::Operator, Reader::User)
    }

    fn granted(&self, cx: &mut Context<'_>) -> WatcherStatus {
        let BoardAdmission { main, billing, addresses } = self.watch;
        match &self.watcher {
            _ if !self.is_in_scope || cx.env.tenancy.is_user_suspended(main.as_str()) => {
                WatcherStatus::Rejected
            }
            Some(watcher) => cx.gate.decide(watcher, addresses, main.as_str(), package::presence(), *billing),
            None => WatcherStatus::Active,
        }
    }

    fn shown(&self, cx: &mut Context<'_>) -> Arc<Composed> {
        let BoardAdmission { main, addresses, .. } = self.watch;
        match &self.watcher {
            Some(watcher) => cx.gate.show_with(watcher, addresses, main.as_str(), package::presence()),
            None => cx.gate.show(Reader::Operator, main.as_str(), package::presence()),
        }
    }

    fn is_whole(&self, cx: &mut Context<'_>) -> bool {
        let BoardAdmission { main, addresses, .. } = self.watch;
        self.watcher
            .as_ref()
            .is_none_or(|watcher| cx.gate.shows_everything(watcher, addresses, main.as_str()))
    }
}

/// Returns when a status began, if the history shows that. It has no calls and no registrations.
fn since(state: &Presentity, status: Status) -> Option<Timestamp> {
    let is_status = |entry: &&HistoryEntry| match &entry.event.kind {
        SourceEventKind::Published(summary) => {
            v1::StatusSummary::decode(&**summary).is_ok_and(|summary| summary.status == status.name())
        }
        SourceEventKind::Removed | SourceEventKind::Expired => false,
    };
    let newest_first = || state.history.changes().iter().rev();
    // A full history may have dropped the entry with which the status began.
    if newest_first().len() >= Presentity::MAX_CHANGES && newest_first().all(|entry| is_status(&entry)) {
        return None;
    }
    let chosen = newest_first().take_while(is_status).last().filter(|_| status != Status::Available);
    chosen
        .or_else(|| newest_first().next().filter(|last| last.position == state.position))
        .map(|entry| entry.at)
}

/// Returns when the last choice or meeting with this status ends. Phones and programs refresh their documents, so their lifetimes
/// say nothing about the end of a status.
fn until(state: &Presentity, status: Status) -> Option<Timestamp> {
    let planned = state.sources.iter().filter(|(name, _)| {
        matches!(SourceOrigin::of_source(name), SourceOrigin::Person | SourceOrigin::Calendar)
    });
    let planned = planned.map(|(_, source)| source);
    // Most people have no status that ends, so their documents need not be parsed.
    if status == Status::Available || planned.clone().all(|source| source.ends == Timestamp::NEVER) {
        return None;
    }
    let with_status = planned.filter(|source| summarize(&source.document).status == Some(status));
    with_status.map(|source| source.ends).max().filter(|ends| *ends < Timestamp::NEVER)
}

#[cfg(test)]
mod tests {
    use presence::position::Position;
    use proto::v1::command::Kind;

    use super::*;
    use crate::shard::Shard;

    #[test]
    fn only_a_choice_or_a_meeting_gives_the_shown_status_an_end() {
        let away = "<presence xmlns='urn:ietf:params:xml:ns:pidf' entity='sip:alice@lab.test'>\
            <person xmlns='urn:ietf:params:xml:ns:pidf:data-model' id='a'>\
            <activities xmlns='urn:ietf:params:xml:ns:pidf:rpid'><away/></activities></person></presence>";
        for (source, expires, shown, expected) in [
            ("portal", 60, Status::Away, Some(Timestamp(61_000))),
            ("icalendar", 60, Status::Away, Some(Timestamp(61_000))),
            ("portal", 0, Status::Away, None),
            ("portal", 60, Status::OnThePhone, None),
            ("crm", 60, Status::Away, None),
        ] {
            let mut shard = Shard::default();
            let set = v1::SetSource {
                presentity: "alice@lab.test".into(),
                source: source.into(),
                document: away.into(),
                expires,
                ..Default::default()
            };

            shard.apply(Kind::SetSource(set), Position::new(1, 0), Timestamp(1_000));

            assert_eq!(until(shard.presentity_of("alice@lab.test").unwrap(), shown), expected, "{source}");
        }
    }

    #[test]
    fn the_beginning_of_a_status_is_unknown_once_the_status_fills_the_history() {
        let mut shard = Shard::default();
        let summary = v1::StatusSummary { status: Status::Away.name().into(), ..Default::default() };

        for number in 1..=Presentity::MAX_CHANGES {
            let away = v1::SetSource {
                presentity: "alice@lab.test".into(),
                source: format!("program-{number}"),
                document: "away".into(),
                summary: summary.encode_to_vec().into(),
                keep: 3_600,
                ..Default::default()
            };
            shard.apply(Kind::SetSource(away), Position::new(number as u64, 0), Timestamp(number as u64));

            let began = since(shard.presentity_of("alice@lab.test").unwrap(), Status::Away);
            assert_eq!(began, (number < Presentity::MAX_CHANGES).then_some(Timestamp(1)));
        }
    }
}
