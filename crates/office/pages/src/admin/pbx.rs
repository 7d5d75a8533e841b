//! The PBX of a domain: whether it is reached, its check, its features and its settings.

mod features;

use std::time::Duration;

use api::error::{ApiError, ApiResult};
use api::features::conditions::Conditional;
use api::rest::policy::PARKING;
use askama::Template;
use http_api::json::{self, DefinedIn, PbxLinkStatus, PbxVerdict};
use proto::v1;
use reasons::ClauseCode;
use serde_json::Value;
use tokio::time::timeout;

use self::features::{Features, set_features};
use super::form::{Done, Form, Outcome, answer};
use super::settings::Kind::{self, Choice, Flag, LampStatuses, List, Secret, Text};
use super::settings::{Section, Setting, changed, setting};
use super::{Editor, Scope, Visit};
use crate::frame::Frame;
use crate::language::{Phrase, in_words_of_pages, t, without_error_number};
use crate::visitor::{Answer, Fields};

const PATH: &str = "/admin/pbx";
/// Leaves time for the write and the page within one request.
const CHECK_AFTER_SAVING: Duration = Duration::from_secs(2);
// The sections that only operators get.
const IN_FRONT: &str = "admin-pbx-in-front";
const EVENT_SOCKET: &str = "admin-pbx-event-socket";
const LAMPS_BY_EVENT_SOCKET: &str = "admin-pbx-event-socket-lamps";

const KINDS: &[(&str, &str)] = &[
    ("", "admin-pbx-kind-unknown"),
    ("asterisk", "admin-pbx-kind-asterisk"),
    ("freeswitch", "admin-pbx-kind-freeswitch"),
    ("kamailio", "admin-pbx-kind-kamailio"),
    ("opensips", "admin-pbx-kind-opensips"),
    ("other", "admin-pbx-kind-other"),
];

static SECTIONS: [(&str, &[Setting]); 7] = [
    (
        "admin-pbx-basics",
        &[
            setting("server", "admin-pbx-server", "admin-pbx-server-hint", Text),
            setting("kind", "admin-pbx-kind", "admin-pbx-kind-hint", Choice(KINDS)),
        ],
    ),
    (
        IN_FRONT,
        &[
            setting("upstream", "admin-pbx-upstream", "admin-pbx-upstream-hint", Flag),
            setting("vouches", "admin-pbx-vouches", "admin-pbx-vouches-hint", Flag),
            setting("domains", "admin-pbx-domains", "admin-pbx-domains-hint", List),
            setting("proxies", "admin-pbx-proxies", "admin-pbx-proxies-hint", List),
        ],
    ),
    (
        "admin-pbx-sip",
        &[
            setting("host", "admin-pbx-host", "admin-pbx-host-hint", Text),
            setting("user", "admin-pbx-user", "", Text),
            setting("password", "admin-pbx-password", "", Secret),
            setting("auth_user", "admin-pbx-auth-user", "admin-pbx-auth-user-hint", Text),
            setting("always", "admin-pbx-always", "admin-pbx-always-hint", List),
        ],
    ),
    (
        "admin-pbx-ami",
        &[
            setting("ami.server", "admin-pbx-ami-server", "admin-pbx-ami-server-hint", Text),
            setting("ami.contexts", "admin-pbx-ami-contexts", "admin-pbx-ami-contexts-hint", List),
            setting("ami.user", "admin-pbx-ami-user", "admin-pbx-ami-user-hint", Text),
            setting("ami.password", "admin-pbx-ami-password", "", Secret),
        ],
    ),
    (
        "admin-pbx-ami-lamps",
        &[
            setting("ami.lamps.device", "admin-pbx-ami-device", "admin-pbx-ami-device-hint", Text),
            setting(
                "ami.lamps.statuses",
                "admin-pbx-ami-statuses",
                "admin-pbx-ami-statuses-hint",
                LampStatuses,
            ),
            setting("ami.lamps.presence", "admin-pbx-ami-presence", "admin-pbx-ami-presence-hint", Flag),
        ],
    ),
    (
        EVENT_SOCKET,
        &[
            setting(
                "event_socket.server",
                "admin-pbx-event-socket-server",
                "admin-pbx-event-socket-server-hint",
                Text,
            ),
            setting("event_socket.password", "admin-pbx-event-socket-password", "", Secret),
        ],
    ),
    (
        LAMPS_BY_EVENT_SOCKET,
        &[setting("event_socket.lamps.statuses", "admin-pbx-event-socket-statuses", "", LampStatuses)],
    ),
];

/// The parts of a check, each with the id of its title.
const PARTS: [(&str, &str); 14] = [
    ("server", "admin-pbx-part-server"),
    ("kind", "admin-pbx-part-kind"),
    ("domain", "admin-pbx-part-domain"),
    ("domains", "admin-pbx-part-domains"),
    ("upstream", "admin-pbx-part-upstream"),
    ("vouches", "admin-pbx-part-vouches"),
    ("user", "admin-pbx-part-user"),
    ("ami", "admin-pbx-part-ami"),
    ("event_socket", "admin-pbx-part-event-socket"),
    ("ami.calls", "admin-pbx-part-calls"),
    ("ami.calls.pickup", "admin-pbx-part-pickup"),
    ("ami.shares_dnd", "admin-pbx-part-shares-dnd"),
    ("ami.queues", "admin-pbx-part-queues"),
    ("ami.queues.dnd_pauses", "admin-pbx-part-dnd-pauses"),
];

pub struct PbxEditor;

#[derive(Template)]
#[template(path = "admin/pbx.html")]
struct PbxPage {
    frame: Frame,
    form: Form,
    scope: Scope,
    /// `None` if the domain has no PBX.
    state: Option<json::PbxState>,
    /// The operator has entered the PBX, and the visitor is a tenant.
    is_of_operator: bool,
    is_operator: bool,
    is_delegated: bool,
    has_demo: bool,
    findings: Vec<ShownFinding>,
    /// `None` without a control link, and if the visitor may not change the features.
    features: Option<Features>,
    /// Empty if the PBX is in the settings file, or if only the operator may change it.
    sections: Vec<Section>,
    revision: String,
}

/// One line of the check.
struct ShownFinding {
    title: Phrase,
    text: String,
    verdict: String,
    verdict_words: Phrase,
}

/// What the visitor may change. The managers decide that again.
struct Editable {
    /// The addresses and the accounts.
    has_settings: bool,
    /// The control link whose features the form has.
    link: Option<&'static str>,
    /// The operator has entered the PBX, and has left its features to this visitor.
    is_delegated: bool,
}

impl Editor for PbxEditor {
    async fn show(visit: &Visit, form: Form) -> Answer {
        let found = visit.service().pbxs.list(visit.caller(), &visit.domain()).await?;
        let has_demo = found.has_demo;
        let stored = stored(found);
        let editable = Editable::of(visit, stored.as_ref());
        let is_of_operator =
            stored.as_ref().is_some_and(|(_, entry)| entry.by_operator) && !visit.is_operator();
        let revision = stored.as_ref().map(|(_, entry)| entry.revision.clone()).unwrap_or_default();
        let (settings, mut state) = stored.map(|(pbx, _)| (pbx.settings, pbx.state)).unzip();
        let (settings, scope) = (settings.unwrap_or_default(), visit.scope().await);
        if let Some(state) = &mut state {
            for link in [&mut state.sip, &mut state.ami, &mut state.event_socket].into_iter().flatten() {
                link.error = link.error.as_deref().map(without_error_number);
            }
        }
        let sections = sections(visit).filter(|_| editable.has_settings);
        let sections = sections.map(|(title, table)| Section::of(title, table, &settings)).collect();
        let findings = form.pbx_check.iter().flat_map(|check| &check.findings);
        // The parts that are not set up are those which only the operator can add.
        let findings =
            findings.filter(|finding| !editable.is_delegated || finding.verdict != PbxVerdict::Missing);
        let findings = findings.map(ShownFinding::of).collect();
        answer(form, |form| PbxPage {
            frame: visit.visitor.frame(),
            form,
            scope,
            state,
            is_of_operator,
            is_operator: visit.is_operator(),
            is_delegated: editable.is_delegated,
            has_demo,
            findings,
            features: editable.link.map(|link| Features::of(&settings, link)),
            sections,
            revision,
        })
    }

    async fn change(visit: &Visit, fields: &Fields) -> ApiResult<Outcome> {
        let (service, caller, domain) = (visit.service(), visit.caller(), visit.domain());
        let Conditional(unchanged) = Conditional::if_revision(fields.get("revision"));
        if fields.get("do") == "remove" {
            service.pbxs.remove(caller, &domain, &unchanged).await?;
            return Ok(Outcome::done(Done::Removed, PATH, &[("domain", &domain)]));
        }
        if fields.get("do") == "check" {
            return Ok(Outcome::checked(
                Form::default(),
                worded(service.pbxs.check(caller, &domain, None).await?),
            ));
        }
        let stored = stored(service.pbxs.list(caller, &domain).await?);
        let editable = Editable::of(visit, stored.as_ref());
        let mut settings = stored.map(|(pbx, _)| pbx.settings).unwrap_or_default();
        if !editable.is_delegated {
            settings = changed(settings, sections(visit).flat_map(|(_, table)| *table), fields)?;
            // The statuses alone light no lamp.
            if let Some(ami) = settings.get_mut("ami").and_then(Value::as_object_mut) {
                ami.retain(|name, value| {
                    name != "lamps" || value.get("device").or(value.get("presence")).is_some()
                });
            }
        }
        if let Some(link) = editable.link {
            set_features(&mut settings, link, fields)?;
        }
        service
            .pbxs
            .set(caller, &domain, Value::Object(settings).to_string(), &unchanged)
            .await
            .map_err(without_setting)?;
        // The entry is stored, so a check that is refused or late must not look like a refused form.
        Ok(match timeout(CHECK_AFTER_SAVING, service.pbxs.check(caller, &domain, None)).await {
            Ok(Ok(check)) => saved(worded(check)),
            _ => Outcome::done(Done::Saved, PATH, &[("domain", &domain)]),
        })
    }
}

impl PbxPage {
    fn status_words(&self, link: &json::PbxLinkState) -> Phrase {
        match link.status {
            PbxLinkStatus::Up => t("admin-pbx-link-up"),
            PbxLinkStatus::Down => t("admin-pbx-link-down"),
            _ => t("admin-pbx-link-unknown"),
        }
    }
}

impl Editable {
    fn of(visit: &Visit, stored: Option<&(json::Pbx, v1::Pbx)>) -> Editable {
        let Some((pbx, entry)) = stored else {
            return Editable { has_settings: true, link: None, is_delegated: false };
        };
        let is_delegated = entry.by_operator
            && !visit.is_operator()
            && pbx.settings.get("delegated") == Some(&Value::Bool(true));
        let has_settings = pbx.state.defined_in == DefinedIn::Api && !entry.is_locked && !is_delegated;
        let link = if pbx.settings.contains_key("ami") {
            (has_settings || is_delegated).then_some("ami")
        } else if pbx.settings.contains_key("event_socket") {
            ((has_settings && visit.is_operator()) || is_delegated).then_some("event_socket")
        } else {
            None
        };
        Editable { has_settings, link, is_delegated }
    }
}

impl ShownFinding {
    fn of(finding: &json::PbxFinding) -> ShownFinding {
        let title = PARTS.iter().find(|(part, _)| *part == finding.part);
        ShownFinding {
            title: t(title.map_or("admin-pbx-part-other", |(_, title)| title)),
            text: without_error_number(&finding.text),
            verdict: finding.verdict.to_string(),
            verdict_words: match finding.verdict {
                PbxVerdict::Works => t("admin-pbx-works"),
                PbxVerdict::Fails => t("admin-pbx-fails"),
                PbxVerdict::Missing => t("admin-pbx-missing"),
                _ => t("admin-pbx-warning"),
            },
        }
    }
}

fn saved(check: json::PbxCheck) -> Outcome {
    let is_doubtful =
        |finding: &json::PbxFinding| matches!(finding.verdict, PbxVerdict::Fails | PbxVerdict::Warning);
    let mut form = Form::default();
    if check.findings.iter().any(is_doubtful) {
        form.warning = t("admin-pbx-saved-but-fails").to_string();
    } else {
        form.notice = t("admin-saved").to_string();
    }
    Outcome::checked(form, check)
}

/// Words the findings by the texts of the pages, also in English, because the words of the API name settings that no field shows.
fn worded(mut check: v1::PbxCheck) -> json::PbxCheck {
    for finding in &mut check.findings {
        let clauses = std::mem::take(&mut finding.text_clauses);
        finding.text = in_words_of_pages(&proto::reason_of(&finding.text, clauses));
    }
    check.into()
}

/// Drops a name such as `ami.calls.allowed` from a refusal, also in English. The refusal still quotes the typed value.
fn without_setting(error: ApiError) -> ApiError {
    if !error.reason().has(ClauseCode::setting) {
        return error;
    }
    ApiError::bad_request(in_words_of_pages(error.reason()), reasons::send_again())
}

fn sections(visit: &Visit) -> impl Iterator<Item = &'static (&'static str, &'static [Setting])> {
    let is_operator = visit.is_operator();
    SECTIONS.iter().filter(move |(title, _)| {
        is_operator || ![IN_FRONT, EVENT_SOCKET, LAMPS_BY_EVENT_SOCKET].contains(title)
    })
}

/// Returns the PBX, and its entry, which says who may change it.
fn stored(found: v1::PbxList) -> Option<(json::Pbx, v1::Pbx)> {
    let entry = found.pbxs.last().cloned();
    json::Pbxs::from(found).pbxs.pop().zip(entry)
}
