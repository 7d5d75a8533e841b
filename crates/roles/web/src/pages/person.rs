//! "My status": a person's status, call rules, calendar, watchers, phones and history. An operator opens the same page about
//! others.

pub mod names;
mod next_call;
pub mod week;

use std::collections::BTreeSet;
use std::sync::Arc;

use askama::Template;
use axum::Router;
use axum::body::Bytes;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::routing::{get, post};
use call_rules::TargetLimits;
use http_api::json::SubscriptionStatus;
use notation::TimeUnit;
use placement::PresentityKey;
use presence::compositor::SourceOrigin;
use presence::policy::Handling;
use presence::position::Position;
use presence::status::{MAX_EXPIRES, Status};
use proto::v1;

use self::names::ColleagueNames;
use self::next_call::NextCall;
use super::approval::{self, Approval};
use super::forwarding::{self, BadField, CallFields};
use super::language::{Phrase, t};
use super::own_calendar::{self, CalendarFields};
use super::tile::own_words;
use super::view::{
    self, CHOICES, DAY, Moment, Shown, Subscription, label, short, source_label, span, status_label,
};
use super::visitor::{Answer, Fields, Frame, Refusal, Visitor, explained, rendered, see_other, sentence};
use super::wall::events_path;
use super::{Pages, Shared, session};
use crate::api::person_export::export_person;
use crate::clients::caller::Caller;
use crate::error::ApiError;

/// The source that holds what was chosen here.
const SOURCE: &str = "portal";
/// The source in which `available` needs no status of its own.
const FEATURE_CODE: &str = "feature-code";
/// Begins a value of the field `for` that is an end in seconds since 1970, and no duration.
const ENDS: &str = "ends-";
/// The level from which do not disturb can send calls to a target.
const LEVEL_OF_REDIRECTION: u32 = 4;
/// The durations of a status, in seconds.
const DURATIONS: [u64; 7] = [900, 1_800, 3_600, 7_200, 14_400, DAY, 7 * DAY];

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
    /// Do not disturb can send calls to a target.
    can_redirect: bool,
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
    waiting: Vec<String>,
    watching: Vec<Watching>,
    blocked: Vec<(String, Phrase)>,
    /// For operators.
    subscriptions: Vec<Subscription>,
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

/// One of the six statuses.
pub struct Choice {
    pub name: &'static str,
    pub label: String,
    pub hint: Phrase,
    pub is_chosen: bool,
}

/// How long a status stays.
pub struct Duration {
    pub seconds: u64,
    pub text: String,
    pub is_chosen: bool,
}

struct Watching {
    who: String,
    /// The watcher is allowed by name.
    is_named: bool,
}

struct Device {
    name: String,
    says: String,
    note: String,
    /// The time left; empty if the source stays until it is removed.
    expires: String,
}

struct Past {
    at: Moment,
    source: String,
    says: String,
    note: String,
}

pub async fn me(pages: Shared, visitor: Visitor, query: Fields) -> Answer {
    let caller = visitor.logged_in()?;
    let Some(me) = caller.own_address() else {
        // Such a token has no status of its own.
        return Ok(see_other("/reception"));
    };
    let page = page(&pages, &visitor, me, query.get("done"), Refused::default()).await?;
    Ok(rendered(&page).into_response())
}

pub async fn other(pages: Shared, visitor: Visitor, query: Fields) -> Answer {
    let who = pages.service.addresses.user_for(visitor.logged_in()?, query.get("of"))?;
    visitor.log_exception("person");
    let page = page(&pages, &visitor, &who, query.get("done"), Refused::default()).await?;
    Ok(rendered(&page).into_response())
}

/// Returns everything that is stored about the visitor, as a download.
pub async fn export(pages: Shared, visitor: Visitor) -> Answer {
    let caller = visitor.logged_in()?;
    let me = caller
        .own_address()
        .ok_or_else(|| ApiError::forbidden("a token has no data of its own", "log in as a person"))?;
    Ok(export_person(&pages.service, caller, me).await?)
}

async fn page(
    pages: &Pages,
    visitor: &Visitor,
    who: &PresentityKey,
    done: &str,
    refused: Refused,
) -> Result<PersonPage, ApiError> {
    let (service, caller) = (&pages.service, &visitor.caller);
    // Directly after a change another manager might still have the old state.
    let (state, sources, watchers, history, named, mut calls, mut calendar, details) = tokio::try_join!(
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
        pages.pbx_outages.affect(service, who.domain()),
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
        if done == "forwards" { forwarding::warning(service, caller, who).await? } else { String::new() };
    let problem = if warning.is_empty() { problem } else { sentence(&warning) };
    let doubts =
        if done == "forwards" { calls.names.doubts(service, calls.targets()).await } else { Vec::new() };
    let shown = Shown::of(&state);
    let chosen = chosen(&sources.sources);
    let status = chosen.and_then(|source| Status::parse(&source.status)).unwrap_or(Status::Available);
    let is_outweighed = matches!(done, "available" | "status")
        && Status::parse(shown.status)
            .is_some_and(|seen| seen != status && ![Status::Unreachable, Status::Custom].contains(&seen));
    let stored_note = own_note(status, chosen.map_or("", |source| &source.note));
    let is_typed = typed.has("note");
    let note = if is_typed { typed.get("note").to_owned() } else { stored_note.clone() };
    let until = chosen.filter(|source| source.expires > 0 && !source.status.is_empty()).map(|source| {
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
    let mut choices = choices(Some(status));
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
        ignored: ignored.as_deref().map(sentence).unwrap_or_default(),
        can_redirect: service.managers.has_level(LEVEL_OF_REDIRECTION),
        suggestions: calls.names.suggestions(&calls.limits),
        status: status.name(),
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
            "forwards" => Some(t("me-done-forwards")),
            "calendar" => Some(t("me-done-calendar")),
            "no-calendar" => Some(t("me-done-no-calendar")),
            "watchers" => Some(t("me-done-watchers")),
            _ => None,
        },
        problem,
        is_outweighed,
        doubts,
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

/// Returns the latest choice of the person, also one by a feature code.
fn chosen(sources: &[v1::Source]) -> Option<&v1::Source> {
    let choices =
        sources.iter().filter(|source| SourceOrigin::of_source(&source.source) == SourceOrigin::Person);
    choices.max_by_key(|source| Position::parse(&source.position))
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

/// Returns the six statuses for a form.
pub fn choices(chosen: Option<Status>) -> Vec<Choice> {
    let choice = |status: Status| Choice {
        name: status.name(),
        label: label(status),
        hint: match status {
            Status::Available => t("status-available-hint"),
            Status::Away => t("status-away-hint"),
            Status::Chat => t("status-chat-hint"),
            Status::DoNotDisturb => t("status-do-not-disturb-hint"),
            Status::Custom => t("status-custom-hint"),
            _ => t("status-unreachable-hint"),
        },
        is_chosen: chosen == Some(status),
    };
    CHOICES.map(choice).into()
}

/// Returns the durations for a form.
pub fn durations(chosen: &str) -> Vec<Duration> {
    let duration =
        |seconds| Duration { seconds, text: span(seconds), is_chosen: chosen.parse() == Ok(seconds) };
    DURATIONS.map(duration).into()
}

/// Returns the note as it was typed: sources return it behind the name of the status.
fn own_note(status: Status, note: &str) -> String {
    own_words(status, note).unwrap_or_default().to_owned()
}

/// Returns whether a source is a phone, or a PBX that reaches a phone.
fn shows_phone(source: &v1::Source) -> bool {
    // A PBX reports dialogs and a mailbox also for an extension without a phone.
    let is_presence = matches!(&*source.event, "" | "presence");
    let is_offline = source.basic == "closed" || Status::parse(&source.status) == Some(Status::Unreachable);
    source.source.starts_with("phone ")
        || SourceOrigin::of_source(&source.source) == SourceOrigin::Pbx && is_presence && !is_offline
}

/// Leaves out the calls. A PBX has a source for each link and event package, and is shown once, with its newest status.
fn devices(sources: &[v1::Source]) -> Vec<Device> {
    let is_pbx = |source: &&v1::Source| SourceOrigin::of_source(&source.source) == SourceOrigin::Pbx;
    let of_pbx = sources.iter().filter(is_pbx);
    let pbx = of_pbx.max_by_key(|source| (!source.status.is_empty(), Position::parse(&source.position)));
    let others = sources.iter().filter(|source| !is_pbx(source) && !view::is_observed_call(&source.source));
    others.chain(pbx).map(device).collect()
}

fn device(source: &v1::Source) -> Device {
    let status = status_label(&source.status, &source.basic);
    let says = match (status.as_str(), &*source.event) {
        ("", "dialog") => t("me-no-call").to_string(),
        ("", _) => t("me-no-status").to_string(),
        _ => status,
    };
    let shown = Status::parse(&source.status).map(|status| own_note(status, &source.note));
    Device {
        name: source_label(&source.source),
        says,
        note: shown.unwrap_or_else(|| source.note.clone()),
        expires: if source.expires == 0 { String::new() } else { span(source.expires.into()) },
    }
}

fn past(change: v1::Change) -> Past {
    let status = status_label(&change.status, &change.basic);
    let says = match &*change.what {
        "removed" => t("me-status-removed").to_string(),
        "expired" => t("me-status-expired").to_string(),
        _ if status.is_empty() => t("me-status-changed").to_string(),
        _ => status,
    };
    let note = Status::parse(&change.status).map(|status| own_note(status, &change.note));
    Past {
        at: Moment::of(change.at),
        source: source_label(&change.source),
        says,
        note: note.unwrap_or(change.note),
    }
}

pub async fn set_status(pages: Shared, visitor: Visitor, body: Bytes) -> Answer {
    let caller = visitor.logged_in()?;
    let fields = Fields::of_form(&pages, &visitor, &body)?;
    let who = user_of_form(&pages, caller, &fields)?;
    let change = async {
        let change = StatusChange::parse(&fields)?;
        // "Save" means the status that the page showed.
        if let Some(was) = fields.all("was").next().filter(|_| fields.get("click").is_empty()) {
            let sources = pages.service.statuses.sources(caller, &who).await?.sources;
            if chosen(&sources).map_or("", |source| &source.position) != was {
                return Err(ApiError::bad_request(
                    "the status has changed since the page was opened",
                    "check it, and save again",
                ));
            }
        }
        change.apply(&pages, caller, &who).await.map(|()| change.status)
    };
    match change.await {
        Ok(Status::Available) => Ok(see_other(&back(caller, &who, "available"))),
        Ok(_) => Ok(see_other(&back(caller, &who, "status"))),
        Err(error) if matches!(error.status(), StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE) => {
            Refused::by(fields, &error).show(&pages, &visitor, &who, error).await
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
    pub async fn show(
        self,
        pages: &Pages,
        visitor: &Visitor,
        who: &PresentityKey,
        error: ApiError,
    ) -> Answer {
        Ok(error.with_body(rendered(&page(pages, visitor, who, "", self).await?)))
    }
}

/// A status as a form sets it.
pub struct StatusChange {
    status: Status,
    note: String,
    /// Seconds; 0 for a status that stays.
    expires: u64,
}

impl StatusChange {
    /// `status` is the status of the form, and `click` the button of another one. The note and the end of the former status do not
    /// pass to another status, except that a custom status takes the note as its text.
    pub fn parse(fields: &Fields) -> Result<StatusChange, ApiError> {
        let clicked =
            Some(fields.get("click")).filter(|name| !name.is_empty() && *name != fields.get("status"));
        let status =
            Status::parse(clicked.unwrap_or(fields.get("status"))).filter(|status| CHOICES.contains(status));
        let status =
            status.ok_or_else(|| ApiError::bad_request("no status is chosen", "choose one of the six"))?;
        let is_former =
            clicked.is_some() && status != Status::Custom && fields.get("note") == fields.get("was-note");
        let note = if is_former { String::new() } else { fields.get("note").to_owned() };
        if status == Status::Custom && note.is_empty() {
            return Err(ApiError::bad_request(
                "a custom status needs a text",
                "write it into the note, then choose Custom",
            ));
        }
        let expires = match fields.get("for") {
            "time" => {
                let time = fields.get("time");
                if !time.is_empty() {
                    notation::minute_of_day(time)?;
                }
                seconds_to_end(fields, session::unix_now()).ok_or_else(|| {
                    let error = match fields.get("day") {
                        "" => "the time is missing",
                        _ => "the end is not within the next twelve months",
                    };
                    ApiError::bad_request(error, "choose a time, or a duration")
                })?
            }
            "" => 0,
            end if end.starts_with(ENDS) && clicked.is_some() => 0,
            end if end.starts_with(ENDS) => {
                let left = end[ENDS.len()..].parse().unwrap_or(0_u64).saturating_sub(session::unix_now());
                let ended =
                    || ApiError::bad_request("the end of the status has passed", "choose a status again");
                Some(left).filter(|left| *left > 0).ok_or_else(ended)?
            }
            duration => notation::duration(duration, TimeUnit::Seconds)?,
        };
        Ok(StatusChange { status, note, expires })
    }

    /// Publishes the status, and removes what the person chose with `vedette ctl` or a feature code, which would count again later.
    /// Available without a note is no status of its own: it removes all choices, and ends the present meeting.
    pub async fn apply(&self, pages: &Pages, caller: &Caller, who: &PresentityKey) -> Result<(), ApiError> {
        let is_plain = self.status == Status::Available && self.note.is_empty();
        let sources = pages.service.statuses.source_names(caller, who).await?;
        let of = |origin| {
            sources.iter().map(String::as_str).filter(move |name| SourceOrigin::of_source(name) == origin)
        };
        // A calendar sets its source again after a restart, so only a stored choice ends the meeting.
        let written =
            if is_plain { of(SourceOrigin::Calendar).next().map(|_| FEATURE_CODE) } else { Some(SOURCE) };
        if let Some(source) = written {
            let request = v1::PublishRequest {
                source: source.to_owned(),
                status: self.status.name().to_owned(),
                note: self.note.clone(),
                expires: if is_plain { 0 } else { crate::gate::checks::lifetime(self.expires)? },
                ..v1::PublishRequest::default()
            };
            pages.service.statuses.publish(caller, who, request).await?;
        }
        for earlier in of(SourceOrigin::Person).filter(|name| Some(*name) != written) {
            pages.service.statuses.remove(caller, who, earlier).await?;
        }
        Ok(())
    }
}

/// Returns the seconds until the day and the time of a form. A day without a time is included.
fn seconds_to_end(fields: &Fields, now: u64) -> Option<u64> {
    let [day, time, zone] = ["day", "time", "zone"].map(|name| fields.get(name));
    if day.is_empty() {
        return until(time, zone, now);
    }
    let midnight: jiff::Timestamp = format!("{day}T00:00:00Z").parse().ok()?;
    let minute = notation::minute_of_day(if time.is_empty() { "23:59" } else { time }).ok()?;
    let zone: i16 = zone.parse().ok()?;
    let end = midnight.as_second() + (i64::from(minute) + i64::from(zone)) * 60;
    let left = u64::try_from(end).ok()?.checked_sub(now)?;
    (1..=u64::from(MAX_EXPIRES)).contains(&left).then_some(left)
}

/// Returns the seconds until a time of day such as `17:30`. `zone` is the browser's offset: minutes from its time to
/// UTC.
fn until(time: &str, zone: &str, now: u64) -> Option<u64> {
    let minute = i64::from(notation::minute_of_day(time).ok()?);
    let zone = zone.parse().ok().filter(|zone: &i64| (-24 * 60..=24 * 60).contains(zone))?;
    let today = i64::try_from(now % DAY).ok()?;
    let left = ((minute + zone) * 60 - today).rem_euclid(DAY as i64);
    // The present minute means tomorrow.
    Some(if left == 0 { DAY } else { left.unsigned_abs() })
}

pub async fn set_watcher(pages: Shared, visitor: Visitor, body: Bytes) -> Answer {
    let caller = visitor.logged_in()?;
    let fields = Fields::of_form(&pages, &visitor, &body)?;
    let who = user_of_form(&pages, caller, &fields)?;
    let watcher = pages.service.addresses.user_for(caller, fields.get("watcher"))?;
    let approval = Approval::parse(fields.get("do"))
        .ok_or_else(|| ApiError::bad_request("nothing is chosen", "use the buttons of the page"))?;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_of_day_is_the_next_one_in_the_zone_of_the_browser() {
        // 10:00 UTC.
        let now = 20_000 * DAY + 36_000;

        assert_eq!(until("10:30", "0", now), Some(1_800));
        assert_eq!(until("12:30", "-120", now), Some(1_800), "Berlin in summer");
        assert_eq!(until("06:30", "240", now), Some(1_800), "New York in summer");
        assert_eq!(until("09:59", "0", now), Some(DAY - 60));
        assert_eq!(until("10:00", "0", now), Some(DAY));
        for (time, zone) in [("", "0"), ("25:00", "0"), ("10:3", "0"), ("10:30", ""), ("10:30", "9999")] {
            assert_eq!(until(time, zone, now), None, "{time} {zone}");
        }
        assert_eq!(until(&format!("{}:00", i64::MAX), "0", now), None);
        assert_eq!(until("10:30", &i64::MIN.to_string(), now), None);
    }

    #[test]
    fn a_status_can_end_on_a_day_of_the_next_twelve_months() {
        // The present is the beginning of 1970-01-02.
        let left = |form: &str| seconds_to_end(&Fields::parse(form.as_bytes()), DAY);

        assert_eq!(left("day=1970-01-22&time=08:00&zone=-60"), Some(20 * DAY + 7 * 3_600));
        assert_eq!(left("day=1970-01-22&zone=0"), Some(21 * DAY - 60));
        for day in ["1970-01-01", "1972-01-01", "soon"] {
            assert_eq!(left(&format!("day={day}&zone=0")), None, "{day}");
        }
    }

    #[test]
    fn a_call_is_no_device_and_a_pbx_is_one_device() {
        let sources = [("call:1", ""), ("vedette-pbx:a", "ringing"), ("vedette-pbx:b", "")];
        let sources = sources.map(|(source, status)| v1::Source {
            source: source.into(),
            status: status.into(),
            ..Default::default()
        });

        let states = Vec::from_iter(devices(&sources).into_iter().map(|device| device.says));

        assert_eq!(states, [label(Status::Ringing)]);
    }

    #[test]
    fn a_status_needs_a_choice_and_a_custom_one_a_text() {
        let parse = |form: &str| StatusChange::parse(&Fields::parse(form.as_bytes())).is_ok();

        assert!(parse("status=away") && parse("status=custom&note=In+the+lab&for=3600"));
        assert!(!parse("") && !parse("status=custom&note=+") && !parse("status=ringing"));
        assert!(!parse("status=away&for=time") && !parse("status=away&for=soon"));
    }

    #[test]
    fn an_edited_note_keeps_the_end_and_another_status_takes_neither_note_nor_end() {
        let shown = format!("status=away&was-note=Lunch&for=ends-{}", session::unix_now() + 600);
        let parse = |form: &str| {
            let change = StatusChange::parse(&Fields::parse(format!("{form}&{shown}").as_bytes())).ok()?;
            Some((change.status, change.note, change.expires.div_ceil(60)))
        };

        assert_eq!(parse("note=Dinner"), Some((Status::Away, "Dinner".into(), 10)));
        assert_eq!(parse("note=Lunch&click=away"), Some((Status::Away, "Lunch".into(), 10)));
        assert_eq!(parse("note=Lunch&click=chat"), Some((Status::Chat, "".into(), 0)));
        assert_eq!(parse("note=Train&click=chat&for=900"), Some((Status::Chat, "Train".into(), 15)));
        assert_eq!(parse("note=Lunch&click=custom"), Some((Status::Custom, "Lunch".into(), 0)));
        assert_eq!(parse("note=Dinner&for=ends-1"), None, "the status has ended while the page was open");
    }

    #[test]
    fn a_note_returns_as_it_was_typed() {
        for (status, stored, typed) in [
            (Status::DoNotDisturb, "Do not disturb: till 3", "till 3"),
            (Status::Custom, "In the lab", "In the lab"),
            (Status::Custom, "", ""),
            (Status::Available, "Available", ""),
        ] {
            assert_eq!(own_note(status, stored), typed);
        }
    }
}
