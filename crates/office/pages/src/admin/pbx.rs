//! The PBX of a domain: whether it is reached, its check and its settings.

use std::time::Duration;

use api::error::ApiResult;
use api::features::conditions::Conditional;
use api::rest::policy::PARKING;
use askama::Template;
use http_api::json::{self, DefinedIn};
use proto::v1;
use serde_json::Value;
use tokio::time::timeout;

use super::form::{Done, Form, Outcome, answer};
use super::settings::Kind::{self, Choice, Flag, LampStatuses, List, Secret, Text};
use super::settings::{Section, Setting, changed, setting};
use super::{Editor, Scope, Visit};
use crate::frame::Frame;
use crate::visitor::{Answer, Fields};

const PATH: &str = "/admin/pbx";
/// Leaves time for the write and the page within one request.
const CHECK_AFTER_SAVING: Duration = Duration::from_secs(2);
// The sections that only operators get.
const IN_FRONT: &str = "In front of the PBX";
const EVENT_SOCKET: &str = "FreeSWITCH's event socket";
const WRITES_BY_EVENT_SOCKET: &str = "Calls, pickup and lamps, by the event socket";

const KINDS: &[(&str, &str)] = &[
    ("", "Not known yet"),
    ("asterisk", "Asterisk or FreePBX"),
    ("freeswitch", "FreeSWITCH or FusionPBX"),
    ("kamailio", "Kamailio"),
    ("opensips", "OpenSIPS"),
    ("other", "Another system"),
];

static SECTIONS: [(&str, &[Setting]); 8] = [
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
        "Read calls by Asterisk's AMI",
        &[
            setting("ami.server", "AMI server", "pbx.example.com:5038", Text),
            setting("ami.contexts", "Contexts with hints", "all by default", List),
            setting("ami.user", "AMI user", "", Text),
            setting("ami.password", "AMI password", "", Secret),
        ],
    ),
    (
        "Calls and pickup from the pages, by AMI",
        &[
            setting("ami.calls.context", "Context", "where numbers are dialled", Text),
            setting("ami.calls.allowed", "Allowed numbers", "such as _1XX, 600", List),
            setting("ami.calls.channel", "The user's phone", "PJSIP/{user} by default", Text),
            setting("ami.calls.pickup", "Prefix of pickup", "such as **", Text),
        ],
    ),
    (
        "Lamps of the PBX, by AMI",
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
        WRITES_BY_EVENT_SOCKET,
        &[
            setting(
                "event_socket.calls.allowed",
                "Allowed numbers",
                "such as _1XX, 600; empty for no calls",
                List,
            ),
            setting("event_socket.calls.context", "Context", "the domain by default", Text),
            setting("event_socket.calls.pickup", "Prefix of pickup", "such as **", Text),
            setting("event_socket.lamps.statuses", "Statuses that light lamps of the PBX", "", LampStatuses),
        ],
    ),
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
    /// Empty if the PBX is in the settings file, or if only the operator may change it.
    sections: Vec<Section>,
    revision: String,
}

impl Editor for PbxEditor {
    async fn show(visit: &Visit, form: Form) -> Answer {
        let stored = stored(visit).await?;
        let is_of_operator =
            stored.as_ref().is_some_and(|(_, entry)| entry.by_operator) && !visit.is_operator();
        let is_locked = stored.as_ref().is_some_and(|(_, entry)| entry.is_locked);
        let revision = stored.as_ref().map(|(_, entry)| entry.revision.clone()).unwrap_or_default();
        let (settings, state) = stored.map(|(pbx, _)| (pbx.settings, pbx.state)).unzip();
        let (settings, scope) = (settings.unwrap_or_default(), visit.scope().await);
        let is_editable = !is_locked && state.as_ref().is_none_or(|state| state.defined_in == DefinedIn::Api);
        let sections = sections(visit).filter(|_| is_editable);
        let sections = sections.map(|(title, table)| Section::of(title, table, &settings)).collect();
        answer(form, |form| PbxPage {
            frame: visit.visitor.frame(),
            form,
            scope,
            state,
            is_of_operator,
            is_operator: visit.is_operator(),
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
        let settings = stored(visit).await?.map(|(pbx, _)| pbx.settings).unwrap_or_default();
        let mut settings = changed(settings, sections(visit).flat_map(|(_, table)| *table), fields)?;
        // The other fields of these parts show defaults.
        if let Some(ami) = settings.get_mut("ami").and_then(Value::as_object_mut) {
            for (part, main) in [("lamps", ["device", "presence"]), ("calls", ["context", "allowed"])] {
                ami.retain(|name, value| name != part || main.iter().any(|field| value.get(field).is_some()));
            }
        }
        if let Some(socket) = settings.get_mut("event_socket").and_then(Value::as_object_mut) {
            socket.retain(|name, value| name != "calls" || value.get("allowed").is_some());
        }
        service.pbxs.set(caller, &domain, Value::Object(settings).to_string(), &unchanged).await?;
        // The entry is stored, so a check that is refused or late must not look like a refused form.
        Ok(match timeout(CHECK_AFTER_SAVING, service.pbxs.check(caller, &domain, None)).await {
            Ok(Ok(check)) => Outcome::checked("Saved.", check.into()),
            _ => Outcome::done(Done::Saved, PATH, &[("domain", &domain)]),
        })
    }
}

fn sections(visit: &Visit) -> impl Iterator<Item = &'static (&'static str, &'static [Setting])> {
    let is_operator = visit.is_operator();
    SECTIONS.iter().filter(move |(title, _)| {
        is_operator || ![IN_FRONT, EVENT_SOCKET, WRITES_BY_EVENT_SOCKET].contains(title)
    })
}

/// Returns the PBX, and its entry, which says who may change it.
async fn stored(visit: &Visit) -> ApiResult<Option<(json::Pbx, v1::Pbx)>> {
    let found = visit.service().pbxs.list(visit.caller(), &visit.domain()).await?;
    let entry = found.pbxs.last().cloned();
    Ok(json::Pbxs::from(found).pbxs.pop().zip(entry))
}
