//! "My status": a person's status, call rules, calendar, watchers, phones and history. An operator opens the same page about
//! others.

mod forwarding;
pub mod names;
mod next_call;
mod own_calendar;
mod sources;
mod status;
pub mod week;

use std::collections::BTreeSet;
use std::sync::Arc;

use api::clients::caller::Caller;
use api::error::{ApiError, ApiResult};
use api::rest::person_export::export_person;
use api::server::routing::{get, post};
use askama::Template;
use axum::Router;
use axum::body::Bytes;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use call_rules::TargetLimits;
use http_api::json::SubscriptionStatus;
use placement::PresentityKey;
use presence::policy::Handling;
use presence::status::Status;
use proto::v1;
use reasons::Reason;

use self::forwarding::{BadField, CallFields};
use self::names::ColleagueNames;
use self::next_call::NextCall;
use self::own_calendar::CalendarFields;
use self::sources::{Device, Past, chosen, devices, is_quiet, is_quiet_at_pbx, own_note, past, shows_phone};
pub use self::status::{Choice, Duration, StatusChange, choices, durations, save_note};
use self::status::{ENDS, seconds_to_end};
use super::approval::{self, Approval};
use super::frame::Frame;
use super::language::{Phrase, t};
use super::tile::Shown;
use super::view::{self, Moment, NOTE_SOURCE, short, span};
use super::visitor::{Answer, Fields, Refusal, Visitor, explained, rendered, see_other, sentence};
use super::wall::events_path;
use super::{Pages, Shared, session};

pub(super) fn routes() -> Router<Arc<Pages>> {
    Router::new()
        .route("/me", get(me))
        .route("/me/status", post(set_status))
        .route("/me/watchers", post(set_watcher))
        .route("/me/forwards", post(forwarding::set))
        .route("/me/calendar", post(own_calendar::set))
        .route("/me/export", get(export))
        .route("/operator/person", get(other))
}

#[derive(Template)]
#[template(path = "person.html")]
struct PersonPage {
    frame: Frame,
    who: String,
    /// The page is about the visitor itself.
    is_own: bool,
    /// What happens to a call right now.
    next_call: Phrase,
    /// Why neither the status nor the rules act on calls; empty if they do.
    ignored: String,
    /// The colleagues that the field of a target suggests.
    suggestions: Vec<String>,
    shown: Shown,
    /// The chosen status.
    status: &'static str,
    /// The position of that choice; empty if there is none.
    chosen_at: String,
    /// The end of the chosen status; `None` if it has none.
    until: Option<End>,
    /// The form keeps that end.
    keeps_end: bool,
    choices: Vec<Choice>,
    note: String,
    stored_note: String,
    durations: Vec<Duration>,
    calls: CallFields,
    calendar: CalendarFields,
    /// What the directory has; `None` if the managers have no directory.
    details: Option<v1::PersonDetails>,
    /// A message after a change.
    done: Option<Phrase>,
    /// That message is a warning.
    is_outweighed: bool,
    problem: String,
    /// Why saved targets may not ring.
    doubts: Vec<Phrase>,
    /// The page says where that do not disturb ends.
    is_quiet_at_pbx: bool,
    /// The rules admit a colleague whom they do not name. A browser is no subscription, and so is not in `watching`.
    is_open_to_colleagues: bool,
    waiting: Vec<String>,
    watching: Vec<Watching>,
    blocked: Vec<(String, Phrase)>,
    /// For operators.
    subscriptions: Vec<v1::Watcher>,
    /// Programs that follow.
    programs: usize,
    devices: Vec<Device>,
    history: Vec<Past>,
}

struct End {
    left: String,
    at: Moment,
    /// The value of the field `for` that keeps this end.
    value: String,
}

/// A form that is shown again with its problem.
#[derive(Clone, Default)]
pub struct Refused {
    pub typed: Fields,
    fields: Vec<BadField>,
    /// For the top of the page.
    problem: String,
}

struct Watching {
    who: String,
    /// The watcher is allowed by name.
    is_named: bool,
}

pub async fn me(visitor: Visitor, query: Fields) -> Answer {
    let caller = visitor.logged_in()?;
    let Some(me) = caller.own_address() else {
        // Such a token has no status of its own.
        return Ok(see_other("/reception"));
    };
    let page = page(&visitor, me, query.get("done"), Refused::default()).await?;
    Ok(rendered(&page).into_response())
}

pub async fn other(pages: Shared, visitor: Visitor, query: Fields) -> Answer {
    let who = pages.service.addresses.user_for(visitor.logged_in()?, query.get("of"))?;
    visitor.log_exception("person");
    let page = page(&visitor, &who, query.get("done"), Refused::default()).await?;
    Ok(rendered(&page).into_response())
}

/// Returns everything that is stored about the visitor, as a download.
pub async fn export(pages: Shared, visitor: Visitor) -> Answer {
    let caller = visitor.logged_in()?;
    let me = caller
        .own_address()
        .ok_or_else(|| ApiError::forbidden(reasons::token_data(), reasons::as_person()))?;
    Ok(export_person(&pages.service, caller, me).await?)
}

async fn page(visitor: &Visitor, who: &PresentityKey, done: &str, refused: Refused) -> ApiResult<PersonPage> {
    let service = &visitor.pages.service;
    let caller = &visitor.caller;
    // Directly after a change another manager might still have the old state.
    let (state, sources, watchers, history, (named, is_open_to_colleagues), mut calls, mut calendar, details) =
        tokio::try_join!(
            service.statuses.get(caller, who, !done.is_empty()),
            service.statuses.sources(caller, who),
            service.statuses.watchers(caller, who),
            service.history.changes(caller, who, v1::HistoryRequest::default()),
            approval::named(service, caller, who),
            CallFields::read(service, caller, who),
            CalendarFields::read(service, caller, who),
            async { Ok(service.people.get(caller, who).await.ok()) },
        )?;
    let mut ignored = None;
    if let Some(details) = &details {
        calls.limits =
            TargetLimits::restored(who.domain(), &details.forbidden_targets, &details.allowed_targets);
        ignored = service.people.ignored_rules(who, details).await;
    }
    let mut addresses = calls.targets();
    addresses.extend(named.keys().map(PresentityKey::uri));
    addresses.extend(watchers.watchers.iter().map(|watcher| watcher.watcher.clone()));
    // The decision comes after the reading of the rules, for which the manager has caught up with the log.
    let (decision, names, is_pbx_down) = tokio::join!(
        service.statuses.decide(caller, who, String::new()),
        ColleagueNames::read(service, caller, who, &addresses),
        visitor.pages.pbx_outages.affect(service, who.domain()),
    );
    calls.names = names;
    let next_call = NextCall {
        decision: decision.ok(),
        after_hours: calls.target_after_hours().map(|target| target.uri(who.domain())),
        is_do_not_disturb: Status::parse(&state.status) == Some(Status::DoNotDisturb),
        is_pbx_down,
        is_ignored: ignored.is_some(),
        is_direct: details.as_ref().is_some_and(|details| details.pbx_calls_directly),
        lacks_phone: details.as_ref().is_some_and(|details| details.phones.is_empty())
            && !sources.sources.iter().any(shows_phone),
        has_exceptions: calls.has_exceptions(Status::parse(&state.status).unwrap_or(Status::Unreachable)),
    };
    calls.restore(&refused);
    calendar.restore(&refused);
    let Refused { typed, problem, .. } = refused;
    let warning =
        if done == "forwards" { forwarding::warning(service, caller, who).await? } else { Reason::default() };
    let problem = if warning.is_empty() { problem } else { sentence(&warning) };
    let doubts =
        if done == "forwards" { calls.names.doubts(service, calls.targets()).await } else { Vec::new() };
    let shown = Shown::of(&state);
    let chosen = chosen(&sources.sources);
    let status = chosen.and_then(|source| Status::parse(&source.status)).unwrap_or(Status::Available);
    let is_outweighed = matches!(done, "available" | "status")
        && Status::parse(shown.status)
            .is_some_and(|seen| seen != status && ![Status::Unreachable, Status::Custom].contains(&seen));
    let alone = sources.sources.iter().find(|source| source.source == NOTE_SOURCE);
    let stored_note = own_note(status, alone.or(chosen).map_or("", |source| &source.note));
    let is_quiet_at_pbx = is_quiet_at_pbx(&sources.sources) && !chosen.is_some_and(is_quiet);
    // "Save" sends the status of the form, which would end the PBX's do not disturb unasked. So the form has none, and saves only the note.
    let preselected = (!is_quiet_at_pbx).then_some(status);
    let is_typed = typed.has("note");
    let note = if is_typed { typed.get("note").to_owned() } else { stored_note.clone() };
    // The PBX's do not disturb outlasts the choice, so the end of that choice would promise calls that do not come.
    let ending = chosen.filter(|source| source.expires > 0 && !source.status.is_empty() && !is_quiet_at_pbx);
    let until = ending.map(|source| {
        let left = u64::from(source.expires);
        End {
            left: span(left),
            at: Moment::in_seconds(left),
            value: format!("{ENDS}{}", session::unix_now() + left),
        }
    });
    let of_presence = |state: &'static str| {
        let known = watchers.watchers.iter().filter(move |watcher| watcher.state == state);
        let mut known: Vec<_> = known.map(|watcher| short(&watcher.watcher).to_owned()).collect();
        known.sort();
        known.dedup();
        known
    };
    let mut durations = durations(typed.get("for"));
    if typed.get("for") == "time"
        && let Some(seconds) = seconds_to_end(&typed, session::unix_now())
    {
        durations.push(Duration { seconds, text: span(seconds), is_chosen: true });
    }
    let handling = |who: &str| named.get(who).copied();
    // The managers apply an answer some milliseconds after they stored it.
    let (answered, waiting): (Vec<_>, Vec<_>) = of_presence(SubscriptionStatus::Pending.as_str())
        .into_iter()
        .partition(|who| !matches!(handling(who), None | Some(Handling::Confirm)));
    let allowed = answered.into_iter().filter(|who| handling(who) == Some(Handling::Allow));
    let watching: BTreeSet<_> =
        of_presence(SubscriptionStatus::Active.as_str()).into_iter().chain(allowed).collect();
    let watching =
        watching.into_iter().map(|who| Watching { is_named: handling(&who) == Some(Handling::Allow), who });
    let blocked = named.iter().filter(|(_, handling)| **handling != Handling::Allow);
    let mut choices = choices(preselected);
    for choice in choices.iter_mut().filter(|choice| choice.name == Status::DoNotDisturb.name()) {
        if calls.has_quiet_hours() {
            choice.hint = t("me-quiet-only");
        }
    }
    let is_own = caller.own_address() == Some(who);
    Ok(PersonPage {
        frame: Frame { events: events_path([who.as_str()]), ..visitor.frame() },
        who: who.to_string(),
        is_own,
        next_call: next_call.sentence(&calls.names),
        ignored: ignored.as_ref().map(sentence).unwrap_or_default(),
        suggestions: calls.names.suggestions(&calls.limits),
        status: preselected.map_or("", Status::name),
        chosen_at: chosen.map(|source| source.position.clone()).unwrap_or_default(),
        until,
        keeps_end: !is_typed || typed.get("for").starts_with(ENDS),
        choices,
        note,
        stored_note,
        durations,
        calls,
        calendar,
        details,
        done: match done {
            _ if is_outweighed => Some(t("me-done-outweighed")),
            "available" => Some(t("me-done-available")),
            "status" => Some(t("me-done-status")),
            "note" => Some(t("colleagues-note-saved")),
            "forwards" => Some(t("me-done-forwards")),
            "calendar" => Some(t("me-done-calendar")),
            "no-calendar" => Some(t("me-done-no-calendar")),
            "watchers" => Some(t("me-done-watchers")),
            _ => None,
        },
        problem,
        is_outweighed,
        doubts,
        is_quiet_at_pbx,
        is_open_to_colleagues,
        waiting,
        watching: watching.collect(),
        blocked: blocked
            .map(|(who, handling)| {
                let how = match handling {
                    Handling::PoliteBlock => t("me-sees-unavailable"),
                    Handling::Confirm => t("me-must-wait"),
                    _ => t("me-is-refused"),
                };
                (who.to_string(), how)
            })
            .collect(),
        programs: watchers.followers.len(),
        subscriptions: if is_own { Vec::new() } else { view::subscriptions(&watchers.watchers) },
        devices: devices(&sources.sources),
        history: history.changes.into_iter().rev().map(past).collect(),
        shown,
    })
}

impl PersonPage {
    /// Returns the name and the department, as far as the directory has them.
    fn identity(&self) -> String {
        let person = self.details.as_ref().and_then(|details| details.person.as_ref()?.person.as_ref());
        let parts = person.into_iter().flat_map(|person| [&person.name, &person.department]);
        let parts = parts.chain(self.is_own.then_some(&self.who)).filter(|part| !part.is_empty());
        parts.map(String::as_str).collect::<Vec<_>>().join(" · ")
    }

    /// Returns the network address of each registered phone.
    fn phones(&self) -> Vec<&str> {
        let phones = self.details.iter().flat_map(|details| &details.phones);
        phones.filter_map(|phone| short(&phone.contact).split(';').next()?.rsplit('@').next()).collect()
    }
}

pub async fn set_status(pages: Shared, visitor: Visitor, body: Bytes) -> Answer {
    let caller = visitor.logged_in()?;
    let fields = Fields::of_form(&visitor, &body)?;
    let who = user_of_form(&pages, caller, &fields)?;
    let change = async {
        if fields.has("note") && fields.get("status").is_empty() && fields.get("click").is_empty() {
            return save_note(&pages, caller, &who, "", &fields).await;
        }
        let change = StatusChange::parse(&fields)?;
        // "Save" means the status that the page showed.
        if let Some(was) = fields.all("was").next().filter(|_| fields.get("click").is_empty()) {
            let sources = pages.service.statuses.sources(caller, &who).await?.sources;
            if chosen(&sources).map_or("", |source| &source.position) != was {
                return Err(ApiError::bad_request(reasons::status_changed(), reasons::save_again()));
            }
        }
        change.apply(&pages, caller, &who).await?;
        Ok(if change.status == Status::Available { "available" } else { "status" })
    };
    match change.await {
        Ok(done) => Ok(see_other(&back(caller, &who, done))),
        Err(error) if matches!(error.status(), StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE) => {
            Refused::by(fields, &error).show(&visitor, &who, error).await
        }
        Err(error) => Err(error.into()),
    }
}

impl Refused {
    pub fn by(typed: Fields, error: &ApiError) -> Refused {
        Refused { typed, fields: Vec::new(), problem: explained(error).1 }
    }

    pub fn at(typed: Fields, fields: Vec<BadField>) -> Refused {
        Refused { typed, fields, problem: t("me-not-saved").into() }
    }

    /// Returns the first problem of a field.
    pub fn problem_of(&self, name: &str) -> Option<String> {
        self.fields.iter().find(|field| field.name == name).map(|field| field.problem.clone())
    }

    /// Shows the page with the problem, and with what was typed.
    pub async fn show(self, visitor: &Visitor, who: &PresentityKey, error: ApiError) -> Answer {
        Ok(error.with_body(rendered(&page(visitor, who, "", self).await?)))
    }
}

pub async fn set_watcher(pages: Shared, visitor: Visitor, body: Bytes) -> Answer {
    let caller = visitor.logged_in()?;
    let fields = Fields::of_form(&visitor, &body)?;
    let who = user_of_form(&pages, caller, &fields)?;
    let watcher = pages.service.addresses.user_for(caller, fields.get("watcher"))?;
    let approval = Approval::parse(fields.get("do"))
        .ok_or_else(|| ApiError::bad_request(reasons::nothing_chosen(), reasons::use_buttons()))?;
    approval::set(&pages.service, caller, &who, &watcher, approval).await?;
    Ok(see_other(&back(caller, &who, "watchers")))
}

/// Returns the person whom a form is about: the visitor, unless the form names another one.
pub fn user_of_form(pages: &Pages, caller: &Caller, fields: &Fields) -> Result<PresentityKey, Refusal> {
    match (fields.get("who"), caller.own_address()) {
        ("", Some(me)) => Ok(me.clone()),
        (who, _) => Ok(pages.service.addresses.user_for(caller, who)?),
    }
}

pub fn back(caller: &Caller, who: &PresentityKey, done: &str) -> String {
    match caller.own_address() {
        Some(me) if me == who => format!("/me?done={done}"),
        _ => format!("/operator/person?of={}&done={done}", session::escape(who.as_str())),
    }
}
