//! The PBX of a domain: whether it is reached, its check, its features and its settings.

mod features;

use std::time::Duration;

use api::error::ApiResult;
use api::features::conditions::Conditional;
use api::rest::policy::PARKING;
use askama::Template;
use http_api::json::{self, DefinedIn, PbxVerdict};
use proto::v1;
use serde_json::Value;
use tokio::time::timeout;

use self::features::{Features, set_features};
use super::form::{Done, Form, Outcome, answer};
use super::settings::Kind::{self, Choice, Flag, LampStatuses, List, Secret, Text};
use super::settings::{Section, Setting, changed, setting};
use super::{Editor, Scope, Visit};
use crate::frame::Frame;
use crate::language::without_error_number;
use crate::visitor::{Answer, Fields};

const PATH: &str = "/admin/pbx";
/// Leaves time for the write and the page within one request.
const CHECK_AFTER_SAVING: Duration = Duration::from_secs(2);
// The sections that only operators get.
const IN_FRONT: &str = "In front of the PBX";
const EVENT_SOCKET: &str = "Connection to FreeSWITCH (its event socket)";
const LAMPS_BY_EVENT_SOCKET: &str = "Lamps of FreeSWITCH";

const KINDS: &[(&str, &str)] = &[
    ("", "Not known yet"),
    ("asterisk", "Asterisk or FreePBX"),
    ("freeswitch", "FreeSWITCH or FusionPBX"),
    ("kamailio", "Kamailio"),
    ("opensips", "OpenSIPS"),
    ("other", "Another system"),
];

static SECTIONS: [(&str, &[Setting]); 7] = [
    (
        "The PBX",
        &[
            setting("server", "Server", "pbx.example.com, or a SIP URI", Text),
            setting("kind", "Kind", "the check proposes it", Choice(KINDS)),
        ],
    ),
    (
        IN_FRONT,
        &[
            setting(
                "upstream",
                "Phones register and call through this service",
                "it is their outbound proxy",
                Flag,
            ),
            setting("vouches", "The PBX checks the passwords of phones", "they need no password here", Flag),
            setting("domains", "Other domains of this switch", "* for all without another PBX", List),
            setting("proxies", "Networks of edge proxies", "phones behind them need a password here", List),
        ],
    ),
    (
        "Read calls by SIP",
        &[
            setting("host", "Host in its addresses", "rarely needed; the check shows the default", Text),
            setting("user", "Account at the PBX", "", Text),
            setting("password", "Password", "", Secret),
            setting("auth_user", "Authentication name", "the account by default", Text),
            setting("always", "Numbers to follow at all times", "such as the parking slot 701", List),
        ],
    ),
    (
        "Connection to Asterisk (its manager interface, AMI)",
        &[
            setting("ami.server", "Address", "pbx.example.com:5038", Text),
            setting("ami.contexts", "Contexts with hints", "all by default", List),
            setting("ami.user", "User", "as in manager.conf", Text),
            setting("ami.password", "Password of that user", "", Secret),
        ],
    ),
    (
        "Lamps of Asterisk",
        &[
            setting("ami.lamps.device", "Custom device", "it must be in the hint", Text),
            setting("ami.lamps.statuses", "Statuses that light it", "none for the usual ones", LampStatuses),
            setting(
                "ami.lamps.presence",
                "Write status and note to the PBX",
                "everybody there sees them",
                Flag,
            ),
        ],
    ),
    (
        EVENT_SOCKET,
        &[
            setting("event_socket.server", "Event socket", "192.0.2.20:8021; it has no TLS", Text),
            setting("event_socket.password", "Password of the event socket", "", Secret),
        ],
    ),
    (
        LAMPS_BY_EVENT_SOCKET,
        &[setting("event_socket.lamps.statuses", "Statuses that light them", "", LampStatuses)],
    ),
];

/// The words of an office for the parts of a check.
const PARTS: [(&str, &str); 14] = [
    ("server", "Address of the phone system"),
    ("kind", "Kind of phone system"),
    ("domain", "Domain"),
    ("domains", "Other domains"),
    ("upstream", "Phones that connect through this service"),
    ("vouches", "Passwords of phones"),
    ("user", "Account at the phone system"),
    ("ami", "Connection to Asterisk"),
    ("event_socket", "Connection to FreeSWITCH"),
    ("ami.calls", "Calls from the pages"),
    ("ami.calls.pickup", "Picking up calls"),
    ("ami.shares_dnd", "Shared do not disturb"),
    ("ami.queues", "Queues"),
    ("ami.queues.dnd_pauses", "Pauses in queues"),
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
    findings: Vec<ShownFinding>,
    /// `None` without a control link, and if the visitor may not change the features.
    features: Option<Features>,
    /// Empty if the PBX is in the settings file, or if only the operator may change it.
    sections: Vec<Section>,
    revision: String,
}

/// One line of the check.
struct ShownFinding {
    title: &'static str,
    text: String,
    verdict: String,
    verdict_words: &'static str,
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
        let stored = stored(visit).await?;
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
            return Ok(Outcome::checked("", service.pbxs.check(caller, &domain, None).await?.into()));
        }
        let stored = stored(visit).await?;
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
        service.pbxs.set(caller, &domain, Value::Object(settings).to_string(), &unchanged).await?;
        // The entry is stored, so a check that is refused or late must not look like a refused form.
        Ok(match timeout(CHECK_AFTER_SAVING, service.pbxs.check(caller, &domain, None)).await {
            Ok(Ok(check)) => Outcome::checked("Saved.", check.into()),
            _ => Outcome::done(Done::Saved, PATH, &[("domain", &domain)]),
        })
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
            title: title.map_or("Other settings", |(_, title)| title),
            text: without_error_number(&finding.text),
            verdict: finding.verdict.to_string(),
            verdict_words: match finding.verdict {
                PbxVerdict::Works => "works",
                PbxVerdict::Fails => "does not work",
                PbxVerdict::Missing => "not set up",
                _ => "look at this",
            },
        }
    }
}

fn sections(visit: &Visit) -> impl Iterator<Item = &'static (&'static str, &'static [Setting])> {
    let is_operator = visit.is_operator();
    SECTIONS.iter().filter(move |(title, _)| {
        is_operator || ![IN_FRONT, EVENT_SOCKET, LAMPS_BY_EVENT_SOCKET].contains(title)
    })
}

/// Returns the PBX, and its entry, which says who may change it.
async fn stored(visit: &Visit) -> ApiResult<Option<(json::Pbx, v1::Pbx)>> {
    let found = visit.service().pbxs.list(visit.caller(), &visit.domain()).await?;
    let entry = found.pbxs.last().cloned();
    Ok(json::Pbxs::from(found).pbxs.pop().zip(entry))
}
