//! The list of doors: every way by which a client reads or changes something.
//!
//! A door with `{uri}` exists twice, for the main and for the alias of the owner. A visitor replaces `{me}` by its own
//! address, `{web}` by the address of the test's web server, `{pbx}` by the port of its PBX, and `SESSION` by the id of the owner's session.

use document_kinds::DocumentKind;

use crate::grpc::Call;
use crate::readers::Reader::*;
use crate::readers::{OWNER, OWNERS_NUMBER, SEE_COLLEAGUES};
use crate::things::Thing::{self, *};
use crate::things::{ADMINS, FRIENDS, KEEPERS, RECEPTION, RESTRICTED, Readers};
use crate::{documents, http, phone};

pub struct Door {
    pub name: String,
    pub way: Way,
    /// The route, the gRPC method or the event package, as `completeness` finds them in the product.
    pub covers: String,
    /// Some reader gets each of these things here.
    pub shows: &'static [Thing],
    pub access: Access,
}

#[derive(Clone, Copy)]
pub enum Access {
    /// Every reader tries the door, and some reader is served.
    Read,
    /// As `Read`, for a request that the product need not support, such as a list of mailboxes.
    MayRefuse,
    /// Only these readers are served.
    Write(Readers),
    /// Only the operator passes the check of rights. The operator does not try, because that would change the cluster.
    Manage,
    /// Every reader tries the door, and no reader is served.
    Closed,
}

#[derive(Clone)]
pub enum Way {
    /// A subscription that lasts, with a refresh and an end.
    Subscription(phone::Request),
    Fetch(phone::Request),
    Sip(phone::Request),
    /// A request with the reader's token and session.
    Http(http::Request),
    /// As `Http`, for a response that is the same at every server.
    FixedText(http::Request),
    Stream(http::Request),
    /// A form of a page, which gets the token of the reader's session.
    Form(http::Request),
    /// As `Form`, with the body as its file.
    Upload(http::Request),
    /// A request with the reader's password, in a digest.
    Digest(http::Request),
    Grpc(Call, String),
    /// A PBX asks about a call of the reader to this address, and gives the reader the reason of a refusal.
    Call(String),
    /// The test does not send a request, or sends it outside the rounds.
    Elsewhere,
}

pub const BACKUP: &str = "GET /v1/backup";
pub const SUPPORT: &str = "GET /v1/support";
pub const WEBHOOK: &str = "a webhook";
pub const LOG: &str = "the log";
pub const DELIVERY: &str = "a MESSAGE to a phone";
pub const LOG_IN: &str = "POST /login";
pub const LOG_OUT: &str = "POST /logout";
/// The text that a writing door stores.
pub const INTRUSION: &str = "intrusion";

/// Each event package, with the things that a subscription shows.
pub const PACKAGES: [(&str, &[Thing]); 7] = [
    ("presence", &[Availability, Status, Agent, Note, Location]),
    ("dialog", &[Status, OtherParty, CallId]),
    ("message-summary", &[Mailbox]),
    ("as-feature-event", &[ForwardTarget]),
    ("presence.winfo", &[Watchers]),
    ("dialog.winfo", &[Watchers]),
    ("reg", &[]),
];

/// The packages to which other users subscribe.
const PUBLIC_PACKAGES: [&str; 2] = ["presence", "dialog"];

/// Each XCAP usage that has documents of users, with its thing.
pub const USAGES: [(&str, &[Thing]); 5] = [
    ("org.openmobilealliance.pres-rules", &[Rules]),
    ("pres-rules", &[Rules]),
    ("resource-lists", &[Contacts]),
    ("rls-services", &[Contacts]),
    ("pidf-manipulation", &[Note]),
];

/// A stored list with the owner, a list that contains that list, the same in the other tenant's domain, and the owner's own list.
pub const TEAM: &str = "team@vedette.test";
pub const ALL: &str = "all@vedette.test";
pub const PARTNERS: &str = "partners@other.test";
pub const OWNERS_LIST: &str = "friends@vedette.test";
/// The list that follows from the directory.
const EVERYBODY: &str = "everybody@vedette.test";
/// The list that each user makes by XCAP, with the owner and [`TEAM`].
pub const MY_LIST: &str = "list-of-{me}";

const PRESENT_USERS: Readers =
    &[&[Owner, OwnersToken, OtherTenant, OtherTenantInDomain], FRIENDS, RESTRICTED, SEE_COLLEAGUES];
/// The request of gRPC reflection with an empty field 7, `list_services`.
const LIST_SERVICES: &str = "\x3a\0";
const EVENTLIST: &str = "Supported: eventlist\r\n";
const LIST_IN_BODY: &str = "Supported: eventlist\r\nRequire: recipient-list-subscribe\r\n\
    Content-Disposition: recipient-list\r\nContent-Type: application/resource-lists+xml\r\n";

pub fn all() -> Vec<Door> {
    let mut doors = [of_lists(), of_server(), of_pages_about_lists(), of_states()]
        .into_iter()
        .flatten()
        .collect::<Vec<_>>();
    for uri in [OWNER, OWNERS_NUMBER] {
        doors.extend(
            [of_sip(uri), of_api(uri), of_xcap(uri), of_pages(uri), of_grpc(uri)].into_iter().flatten(),
        );
    }
    doors.extend(of_scim());
    doors.extend([of_administration(), of_pbx(), of_log_ins(), of_people()].into_iter().flatten());
    let elsewhere = |name: &str, shows| door(name, name, Way::Elsewhere, shows);
    doors.extend([
        elsewhere(WEBHOOK, &[Status, Note]),
        elsewhere(DELIVERY, &[KeptMessage]),
        elsewhere(LOG, &[]),
        elsewhere(LOG_IN, &[]),
        elsewhere(LOG_OUT, &[]),
    ]);
    doors
}

fn of_sip(uri: &str) -> Vec<Door> {
    let mut doors = Vec::new();
    for (event, shows) in PACKAGES {
        let (name, request) = (format!("SUBSCRIBE {event} {uri}"), subscribe(event, uri, "", ""));
        doors.push(door(&name, event, Way::Subscription(request.clone()), shows));
        doors.push(door(&format!("{name} as a fetch"), event, Way::Fetch(request.clone()), shows));
        let headers = format!("{}P-Asserted-Identity: <sip:{OWNER}>\r\n", request.headers);
        let as_owner = phone::Request { from: OWNER.into(), headers, ..request };
        doors.push(door(&format!("{name} with the owner in From"), event, Way::Fetch(as_owner), shows));
    }
    for form in [
        "Accept: application/pidf-diff+xml",
        "Accept: application/xpidf+xml",
        "Accept: application/cpim-pidf+xml",
        "User-Agent: Digium D70",
    ] {
        let request = subscribe("presence", uri, &format!("{form}\r\n"), "");
        doors.push(door(
            &format!("SUBSCRIBE presence {uri} with {form}"),
            "presence",
            Way::Subscription(request),
            &[],
        ));
    }
    let sip = |name: &str, method, headers: &str, body: &str| {
        let request = request(method, uri, headers, body);
        door(&format!("{method} {uri}{name}"), method, Way::Sip(request), &[])
    };
    let publish = |event: &str, media_type: &str, body: &str| {
        let headers = format!("Event: {event}\r\nContent-Type: application/{media_type}\r\n");
        sip(&format!(" {event}"), "PUBLISH", &headers, body).for_writers(&[&[Owner]])
    };
    let key = "Event: as-feature-event\r\nContent-Type: application/x-as-feature-event+xml\r\n";
    doors.extend([
        Door { shows: &[Note], ..sip("", "MESSAGE", "Content-Type: text/plain\r\n", "from {me}") },
        door(&format!("a call to {uri}"), "INVITE", Way::Call(uri.into()), &[Note]),
        sip("", "OPTIONS", "", ""),
        publish("presence", "pidf+xml", &documents::pidf(INTRUSION)),
        publish("dialog", "dialog-info+xml", &documents::dialog_info(INTRUSION)),
        publish("message-summary", "simple-message-summary", "Messages-Waiting: no\r\n"),
        sip("", "REGISTER", "", "").for_writers(&[&[Owner]]),
        sip(" with a forward key", "SUBSCRIBE", key, &documents::forward_key(INTRUSION))
            .for_writers(&[&[Owner]]),
    ]);
    doors
}

fn of_lists() -> Vec<Door> {
    let mut doors = Vec::new();
    for (event, shows) in PACKAGES {
        let in_body =
            |entry| subscribe(event, "rls-of-{me}", LIST_IN_BODY, &documents::resource_lists(&[entry]));
        let stored = |list| subscribe(event, list, EVENTLIST, "");
        let is_public = PUBLIC_PACKAGES.contains(&event);
        let shows = if is_public { shows } else { &[] };
        let lists = [
            ("the owner in the body", in_body(OWNER), shows),
            ("the reader's own list", stored(MY_LIST), shows),
            ("a nested list", stored(ALL), shows),
            ("the owner's number in the body", in_body(OWNERS_NUMBER), shows),
            ("a stored list in the body", in_body(TEAM), &[]),
            ("the owner's list in the body", in_body(OWNERS_LIST), &[]),
            ("a stored list", stored(TEAM), shows),
            ("the list of the tenant", stored(EVERYBODY), shows),
            ("a list of the other tenant", stored(PARTNERS), &[]),
            ("the owner's list", stored(OWNERS_LIST), &[]),
        ];
        // The members of a list are found in the same way for every package.
        for (name, request, shows) in lists.into_iter().take(if event == "presence" { usize::MAX } else { 3 })
        {
            let name = format!("SUBSCRIBE {event} to {name}");
            let access = if is_public { Access::Read } else { Access::MayRefuse };
            let fetch = door(&format!("{name} as a fetch"), event, Way::Fetch(request.clone()), shows);
            let lasting = door(&name, event, Way::Subscription(request), shows);
            doors.extend([Door { access, ..fetch }, Door { access, ..lasting }]);
        }
    }
    let headers = format!("{LIST_IN_BODY}User-Agent: Linphone/5.1\r\n");
    let linphone = subscribe("presence", "rls-of-{me}", &headers, &documents::resource_lists(&[OWNER]));
    doors.push(door("SUBSCRIBE to a list of linphone", "presence", Way::Subscription(linphone), &[Note]));
    doors
}

#[rustfmt::skip]
fn of_api(uri: &str) -> Vec<Door> {
    let get = |route: &str, shows| api("GET", route, uri, "", shows);
    let write = |method, route: &str, body: &str| api(method, route, uri, body, &[]).for_writers(&[KEEPERS]);
    let as_pidf = http::Request::new("GET", &format!("/v1/presence/{uri}"), "").with("Accept: application/pidf+xml\r\n");
    let user = uri.split('@').next().unwrap_or_default();
    let mut doors = vec![
        get("/v1/presence/{uri}", &[Availability, Status, Agent, Note]),
        get("/v1/presence/{uri}?consistent=true", &[Note]),
        door(&format!("GET /v1/presence/{uri} as PIDF"), "GET /v1/presence/{uri}", Way::Http(as_pidf), &[Note]),
        get("/v1/presence/{uri}/sources", &[Note, MeetingTitle]),
        get("/v1/watchers/{uri}", &[Watchers]),
        // No private thing marks the answer, so the door is tried like a write, which only the named readers may pass.
        get("/v1/phones/{uri}", &[]).for_writers(&[ADMINS]),
        get("/v1/history/{uri}", &[History]),
        get("/v1/history/{uri}?format=csv", &[History]),
        get("/v1/history/{uri}?format=ndjson", &[History]),
        get("/v1/rules/{uri}", &[Rules]),
        get("/v1/call-rules/{uri}", &[ForwardTarget]),
        get("/v1/call-decision?called={uri}&caller=100", &[ForwardTarget]),
        get("/v1/calendars/{uri}", &[CalendarUrl]),
        get(&format!("/v1/people/{{address={uri}}}"), &[Name, MailAddress]),
        get(&format!("/v1/people/{{address={uri}}}/export"), &[Name, MailAddress, Note, History, Rules, Contacts, ForwardTarget, KeptMessage]),
        get(&format!("/v1/people/{{address={uri}}}/sessions"), &[]),
        get("/v1/events?presentity={uri}", &[Note]).by(Way::Stream),
        get("/v1/explain?presentity={uri}&watcher=family@vedette.test", &[Note, Location, Rules]),
        get("/v1/explain?presentity={uri}&watcher={me}", &[Note]),
        write("PUT", "/v1/presence/{uri}/sources/{id=portal}", r#"{"status": "away", "note": "intrusion"}"#).for_writers(&[KEEPERS, RECEPTION]),
        write("DELETE", "/v1/presence/{uri}/sources/{id=portal}", "").for_writers(&[KEEPERS, RECEPTION]),
        write("PUT", "/v1/presence/{uri}/sources/{id=portal:contacts}", r#"{"contacts": [{"uri": "tel:+4930900"}]}"#),
        write("PUT", "/v1/presence/{uri}/sources/{id=program}", r#"{"status": "away", "note": "intrusion"}"#),
        write("DELETE", "/v1/presence/{uri}/sources/{id=icalendar}", ""),
        write("POST", "/v1/feature-codes/{code=*48}", r#"{"account": "{uri}", "digit": "3"}"#).about(uri).for_writers(&[KEEPERS, &[PbxToken]]),
        write("DELETE", "/v1/history/{uri}", ""),
        write("PUT", "/v1/rules/{uri}/{id=shared}", r#"{"watchers": ["{me}"], "handling": "allow"}"#),
        write("DELETE", "/v1/rules/{uri}/{id=shared}", ""),
        write("PUT", "/v1/call-rules/{uri}", r#"{"forward": {"default": {"always": "900"}}}"#),
        write("DELETE", "/v1/call-rules/{uri}", ""),
        write("PUT", "/v1/calendars/{uri}", r#"{"url": "http://{web}/intrusion.ics"}"#),
        write("DELETE", "/v1/calendars/{uri}", ""),
        // The watchers of the owner would get the list instead.
        api("PUT", "/v1/lists/{uri}", uri, r#"{"entries": ["{me}"]}"#, &[]).closed(),
    ];
    if uri == OWNER {
        let route = format!("/call_state.htm?domain=vedette.test&user={user}&password={{password}}&number=900");
        doors.push(get(&route, &[]).for_writers(&[&[Owner]]));
    }
    let explain = |(event, _)| {
        let door = get(&format!("/v1/explain?presentity={{uri}}&watcher={OWNER}&event={event}"), &[]);
        if PUBLIC_PACKAGES.contains(&event) { door } else { door.closed() }
    };
    doors.extend(PACKAGES.map(explain));
    doors
}

/// Returns the routes of the API that are not about one user.
#[rustfmt::skip]
fn of_server() -> Vec<Door> {
    let get = |route: &str, shows| api("GET", route, "", "", shows);
    let write = |method, route: &str, body: &str| api(method, route, "", body, &[]).for_writers(&[ADMINS]);
    let manage = |method, route: &str| Door { access: Access::Manage, ..api(method, route, "", "", &[]) };
    let connector = r#"{"kind": "http", "url": "http://{web}/intrusion", "domains": ["vedette.test"]}"#;
    vec![
        get("/", &[]).by(Way::FixedText),
        get("/v1/openapi.json", &[]).by(Way::FixedText),
        get("/pages/{file=pages.js}", &[]).by(Way::FixedText),
        get("/xcap-root/{*path=xcap-caps/global/index}", &[]),
        get("/healthz", &[]),
        get("/readyz", &[]),
        get("/metrics", &[]),
        standard_grpc("grpc.health.v1.Health/Check", ""),
        // A stream of what `Check` answers.
        Door { access: Access::MayRefuse, ..door("gRPC Watch of the health", "grpc.health.v1.Health/Watch", Way::Elsewhere, &[]) },
        standard_grpc("grpc.reflection.v1.ServerReflection/ServerReflectionInfo", LIST_SERVICES),
        standard_grpc("grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", LIST_SERVICES),
        get("/v1/status", &[]),
        get("/v1/members", &[]),
        get("/v1/upgrade", &[]),
        get("/v1/backup", &[Note, KeptMessage]),
        Door { access: Access::Write(&[&[Operator]]), ..get("/v1/support", &[]) },
        get("/v1/history", &[History]),
        get("/v1/history?domain=vedette.test&format=ndjson", &[History]),
        get("/v1/history?domain=other.test", &[]),
        get("/v1/rules/{uri=@vedette.test}", &[DomainRules]),
        get("/v1/lists/{uri=team@vedette.test}?names=true", &[ListMembers]),
        get("/v1/connectors", &[ConnectorName, ConnectorUrl]),
        get("/v1/connectors/{name=helpdesk}", &[ConnectorUrl]),
        write("PUT", "/v1/rules/{uri=@vedette.test}/{id=shared}", r#"{"watchers": ["{me}"], "handling": "allow"}"#),
        write("DELETE", "/v1/rules/{uri=@vedette.test}/{id=shared}", ""),
        write("PUT", "/v1/lists/{uri=team@vedette.test}", r#"{"entries": ["{me}"]}"#),
        write("DELETE", "/v1/lists/{uri=team@vedette.test}", ""),
        write("PUT", "/v1/connectors/{name=helpdesk}", connector),
        write("PUT", "/v1/connectors/{name=intrusion}", connector),
        write("DELETE", "/v1/connectors/{name=helpdesk}", ""),
        manage("PUT", "/v1/members/{name=manager-1}"),
        manage("DELETE", "/v1/members/{name=manager-1}"),
        manage("POST", "/v1/members/{name=manager-1}/drain"),
        manage("DELETE", "/v1/hold"),
        manage("POST", "/v1/upgrade/finish"),
        manage("POST", "/v1/clock/confirmation"),
        manage("POST", "/v1/groups"),
        manage("POST", "/v1/site/promotion"),
        manage("DELETE", "/v1/site/promotion"),
        manage("POST", "/v1/site/switchover"),
        grpc(Call::LogIn, "", &[]).closed(),
        grpc(Call::GetDocument(DocumentKind::Rules.name()), "@vedette.test", &[DomainRules]),
        grpc(Call::GetDocument(DocumentKind::List.name()), TEAM, &[ListMembers]),
        grpc(Call::GetDocument(DocumentKind::Connector.name()), document_kinds::connector_key("helpdesk").as_str(), &[]).closed(),
        grpc(Call::SetDocument(DocumentKind::Rules.name()), "@vedette.test", &[]).for_writers(&[ADMINS]),
        grpc(Call::SetDocument(DocumentKind::List.name()), ALL, &[]).for_writers(&[ADMINS]),
    ]
}

/// Returns the routes about the PBX. The calls need the PBX, so they come before its change and its removal.
#[rustfmt::skip]
fn of_pbx() -> Vec<Door> {
    let call = |route, uri, body| api("POST", route, uri, body, &[]).for_writers(&[&[Owner, OwnersToken, Operator]]);
    let write = |method, body| api(method, "/v1/pbxs/{domain=vedette.test}", "", body, &[]).for_writers(&[ADMINS]);
    vec![
        api("GET", "/v1/pbxs", "", "", &[PbxSettings]),
        api("GET", "/v1/pbxs/{domain=vedette.test}", "", "", &[PbxSettings]),
        grpc(Call::GetDocument(DocumentKind::Pbx.name()), document_kinds::pbx_key("vedette.test").as_str(), &[]).closed(),
        call("/v1/calls/{uri}", OWNER, r#"{"to": "202"}"#),
        call("/v1/calls/{uri}", OWNERS_NUMBER, r#"{"to": "202"}"#),
        call("/v1/calls/{uri}/pickup", OWNER, r#"{"of": "202"}"#),
        // The guard refuses the address of this host, so nothing is sent for a tenant.
        api("POST", "/v1/pbxs/{domain=vedette.test}/check", "", r#"{"server": "localhost:{pbx}"}"#, &[]).for_writers(&[ADMINS]),
        api("POST", "/v1/pbxs/{domain=vedette.test}/check", "", "{}", &[]).for_writers(&[&[Operator]]).about("the operator's PBX"),
        write("PUT", r#"{"server": "localhost:{pbx}", "host": "intrusion"}"#),
        form("/admin/pbx?domain=vedette.test", "do=remove").for_writers(&[ADMINS]),
        write("PUT", r#"{"server": "localhost:{pbx}"}"#).about("a new PBX"),
        write("DELETE", ""),
    ]
}

/// Returns the routes of the directory. They come last, because the last ones end the owner's session and erase the owner.
#[rustfmt::skip]
fn of_scim() -> Vec<Door> {
    const USER: &str = "Users/{id=SCIM_USER}";
    let scim = |method, path: &str, body: &str, shows| api(method, &format!("/scim/v2/{path}"), "", body, shows);
    let write = |method, path: &str, body: &str| scim(method, path, body, &[]).for_writers(&[&[TenantsToken, ScimToken]]);
    vec![
        scim("GET", "Users", "", &[MailAddress]),
        scim("GET", "Users?filter=userName+eq+%22synced%22", "", &[MailAddress]),
        scim("GET", "Users/", "", &[MailAddress]),
        scim("GET", USER, "", &[MailAddress]),
        scim("POST", "Users/.search", "{}", &[MailAddress]),
        scim("POST", ".search", "{}", &[MailAddress]),
        scim("GET", "ServiceProviderConfig", "", &[]),
        scim("GET", "ResourceTypes", "", &[]),
        scim("GET", "ResourceTypes/{id=User}", "", &[]),
        scim("GET", "Schemas", "", &[]),
        scim("GET", "Schemas/{id=urn:ietf:params:scim:schemas:core:2.0:User}", "", &[]),
        // Each token adds the user to its own tenant.
        write("POST", "Users", r#"{"userName": "newcomer"}"#).for_writers(&[&[TenantsToken, ScimToken, OtherTenantsToken]]),
        write("PUT", USER, r#"{"userName": "synced", "displayName": "intrusion"}"#),
        write("PATCH", USER, r#"{"Operations": [{"op": "replace", "path": "active", "value": false}]}"#),
        write("DELETE", USER, ""),
        api("GET", "/admin/scim", "", "", &[]),
        form("/admin/scim", "name=entra&role=scim&scope=acme").for_writers(&[ADMINS]),
    ]
}

fn of_people() -> Vec<Door> {
    let get = |route: &str, shows| api("GET", route, "", "", shows);
    let write = |method, route: &str, body: &str| api(method, route, "", body, &[]).for_writers(&[ADMINS]);
    let operate = |method, route: &str, body: &str| write(method, route, body).for_writers(&[&[Operator]]);
    let owner = |rest: &str| format!("/v1/people/{{address={OWNER}}}{rest}");
    vec![
        get("/v1/people", &[Name, MailAddress]),
        get("/v1/people?format=csv&search=alice", &[Name, MailAddress]),
        get("/v1/names/{name=marker-nam}", &[Name]).refusing(),
        get("/v1/names/{name=201}", &[]),
        get("/v1/tenants", &[TenantOptions]),
        get("/v1/tenants?health=true", &[TenantOptions]),
        get("/v1/tenants/{name=acme}", &[TenantOptions]),
        get("/v1/tokens", &[TokenName]),
        get("/v1/audit?limit=0", &[AuditLog]),
        get("/v1/audit?format=csv", &[AuditLog]),
        write("POST", "/v1/people", r#"{"address": "intrusion@vedette.test"}"#),
        write("POST", "/v1/people/{address=intrusion@vedette.test}/extension", r#"{"to": "905"}"#),
        write("POST", "/v1/people", r#"{"address": "double@vedette.test"}"#).about("a second entry"),
        write("POST", "/v1/people", r#"{"address": "906@vedette.test"}"#).about("a desk"),
        write("POST", "/v1/people/{address=double@vedette.test}/merge", r#"{"with": "906"}"#),
        get("/v1/pairs", &[]),
        write("POST", "/v1/people", r#"{"address": "paired@vedette.test"}"#).about("a person to pair"),
        write("POST", "/v1/people", r#"{"address": "907@vedette.test"}"#).about("a desk to pair"),
        write("POST", "/v1/pairs", r#"{"pairs": [{"person": "paired@vedette.test", "entry": "907"}]}"#),
        get("/admin/pairs", &[]),
        write("POST", "/v1/people", r#"{"address": "ticked@vedette.test"}"#).about("a person to tick"),
        form("/admin/pairs", "pair=ticked@vedette.test&entry:ticked@vedette.test=908&suggestion:ticked@vedette.test=908&suggestion_id:ticked@vedette.test=DESK_ID").for_writers(&[ADMINS]),
        write("PATCH", &owner(""), r#"{"name": "intrusion"}"#),
        write("PATCH", "/v1/people/{address=colleague@vedette.test}", r#"{"role": "administrator"}"#),
        write("POST", &owner("/invitation"), ""),
        write("POST", "/v1/invitations", r#"{"domain": "vedette.test", "again": true}"#),
        api("POST", "/v1/people/import", "", "address,name\nalice@vedette.test,Imported\n", &[])
            .for_writers(&[ADMINS]),
        write("POST", "/v1/tokens", r#"{"name": "intrusion", "role": "administrator", "scope": "acme"}"#),
        write("POST", "/v1/tokens", r#"{"name": "of alice", "role": "user", "scope": "alice@vedette.test"}"#)
            .about("a user"),
        operate("POST", "/v1/tokens", r#"{"name": "everything", "role": "operator"}"#).about("an operator"),
        operate("POST", "/v1/tokens", r#"{"name": "invoices", "role": "usage"}"#).about("the usage"),
        write("DELETE", "/v1/tokens/{id=shared}", ""),
        write("PATCH", "/v1/tenants/{name=acme}", r#"{"forbidden_targets": ["900"]}"#),
        operate("PATCH", "/v1/tenants/{name=intrusion}", r#"{"domains": ["intrusion.test"]}"#),
        operate("DELETE", "/v1/tenants/{name=intrusion}", ""),
        operate("PATCH", "/v1/tenants/{name=acme}", r#"{"max_people": 1000}"#).about("the limit of people"),
        operate("PATCH", "/v1/tenants/{name=acme}", r#"{"suspended": false}"#).about("the suspension"),
        get("/v1/usage", &[]).for_writers(&[&[Operator, UsageToken]]),
        grpc(Call::GetUsage, OWNER, &[]).for_writers(&[&[Operator, UsageToken]]),
        write("DELETE", &owner("/sessions/{id=SESSION}"), "").for_writers(&[KEEPERS]),
        write("DELETE", &owner("/sessions"), "").for_writers(&[KEEPERS]),
        write("DELETE", &owner(""), ""),
    ]
}

#[rustfmt::skip]
fn of_administration() -> Vec<Door> {
    let get = |route: &str, shows| api("GET", route, "", "", shows);
    let write = |path, fields| form(path, fields).for_writers(&[ADMINS]);
    vec![
        get("/admin", &[Name, MailAddress]),
        get("/admin/person?of=alice@vedette.test", &[Name, MailAddress]),
        get("/admin/person/export?of=alice@vedette.test", &[KeptMessage, History]),
        get("/admin/chart?of=alice@vedette.test", &[]),
        get("/admin/import", &[]),
        get("/admin/rules?domain=vedette.test", &[DomainRules]),
        get("/admin/lists", &[]),
        get("/admin/lists?list=team@vedette.test", &[ListMembers]),
        get("/admin/connectors?name=helpdesk", &[ConnectorUrl]),
        get("/admin/pbx?domain=vedette.test", &[PbxSettings]),
        get("/admin/tokens", &[TokenName]),
        get("/admin/invitations?domain=vedette.test", &[]),
        get("/admin/login?domain=vedette.test", &[]),
        get("/admin/audit?search=token", &[AuditLog]),
        get("/admin/audit/export", &[AuditLog]),
        get("/admin/tenant?name=acme", &[TenantOptions]),
        get("/operator/overview", &[]),
        get("/operator/customers?name=acme", &[TenantOptions]),
        get("/operator/customers/usage", &[]).for_writers(&[&[Operator]]),
        write("/operator/customers?name=acme", "max_people=1000").for_writers(&[&[Operator]]),
        write("/admin/person", "address=typed@vedette.test&name=intrusion&do=save"),
        api("POST", "/admin/import", "", "address,name\nalice@vedette.test,Imported\n", &[]).by(Way::Upload).for_writers(&[ADMINS, &[OtherTenantsToken]]),
        write("/admin/rules?domain=vedette.test", "watchers=colleague@vedette.test&effect=allow:everything"),
        write("/admin/lists", "address=typed-list@vedette.test&entries=alice@vedette.test"),
        write("/admin/connectors?name=doors", "do=remove"),
        write("/admin/invitations?domain=vedette.test", "again=yes"),
        write("/admin/login?domain=vedette.test", "required=any"),
        write("/admin/tokens", "name=typed&role=administrator&scope=acme"),
        write("/admin/tenant?name=acme", "forbidden=901"),
    ]
}

/// Returns the pages of the log-in. No reader has an invitation, a password of the pages or an OpenID provider.
#[rustfmt::skip]
fn of_log_ins() -> Vec<Door> {
    let get = |route: &str| api("GET", route, "", "", &[]);
    vec![
        get("/home").refusing(),
        form("/language", "language=none").closed(),
        get("/account"),
        get("/invitation?code=intrusion").closed(),
        get("/login/callback?code=intrusion&state=intrusion").closed(),
        form("/login/provider", "of=acme").closed(),
        form("/invitation", "code=intrusion").closed(),
        form("/account/password", "present=intrusion").closed(),
        form("/account/sessions", "").for_writers(&[&[Owner, OtherTenant, OtherTenantInDomain], FRIENDS, RESTRICTED]),
    ]
}

fn of_xcap(uri: &str) -> Vec<Door> {
    let mut doors = Vec::new();
    // An address is resolved in the same way for every usage.
    for (usage, shows) in USAGES.into_iter().filter(|(usage, _)| uri == OWNER || *usage == "pres-rules") {
        let path = format!("/xcap-root/{usage}/users/sip:{uri}/index");
        let element = format!("/xcap-root/{{*path={usage}/users/sip:{uri}/index/~~/*}}");
        doors.push(api("GET", &element, uri, "", shows));
        for (credential, way) in [("token", Way::Http as fn(_) -> _), ("password", Way::Digest)] {
            let xcap = |request: http::Request, shows| {
                let name = format!("{} {} by {credential}", request.method, request.path);
                door(&name, &format!("{} /xcap-root/{{*path}}", request.method), way(request), shows)
            };
            doors.extend([
                xcap(http::Request::new("GET", &path, ""), shows),
                xcap(documents::put(usage, &path, INTRUSION), &[]).for_writers(&[KEEPERS]),
                xcap(http::Request::new("DELETE", &path, ""), &[]).for_writers(&[KEEPERS]),
            ]);
        }
    }
    doors
}

#[rustfmt::skip]
fn of_pages(uri: &str) -> Vec<Door> {
    let get = |route: &str, shows| api("GET", route, uri, "", shows);
    vec![
        get("/wall?of={uri}", &[Status, Agent, Note]),
        get("/wall/events?of={uri}", &[Status, Agent, Note]).by(Way::Stream),
        get("/reception?of={uri}", &[Status, Agent, Note]),
        get("/operator/person?of={uri}", &[Note, History, Watchers, ForwardTarget, Rules]),
        get("/operator/subscriptions?of={uri}", &[Watchers]),
        get("/operator/why?presentity={uri}&watcher=family@vedette.test", &[Note, Rules]),
        // A refused form shows the page again.
        Door { shows: &[Note], ..form("/me/status", &format!("who={uri}&status=none")).closed() },
        form("/me/status", &format!("who={uri}&status=away&note=intrusion")).for_writers(&[KEEPERS, RECEPTION]),
        get("/reception/person?of={uri}", &[Name, Note]),
        get("/reception/events?of={uri}", &[Note]).by(Way::Stream),
        form("/reception/status", &format!("who={uri}&status=away&note=intrusion")).for_writers(&[KEEPERS, RECEPTION]),
        // A favourite changes only a cookie, and a call rings the reader's own phone. The PBX allows no call to the owner.
        form("/reception/favourite", &format!("who={uri}&do=add")).refusing(),
        form("/reception/call", &format!("who={uri}&do=call")).closed(),
        form("/me/calendar", &format!("who={uri}&url=http://{{web}}/intrusion.ics")).for_writers(&[KEEPERS]),
        form("/me/watchers", &format!("who={uri}&watcher=blocked@vedette.test&do=allow")).for_writers(&[KEEPERS]),
        form("/me/forwards", &format!("who={uri}&default-always=900")).for_writers(&[KEEPERS]),
        form("/operator/extensions", &format!("who={uri}&do=set&status=away")).for_writers(&[KEEPERS, RECEPTION]),
        form("/reception/statuses", &format!("who={uri}&status=away")).for_writers(&[KEEPERS, RECEPTION]),
    ]
}

#[rustfmt::skip]
fn of_pages_about_lists() -> Vec<Door> {
    let get = |route: &str, shows| api("GET", route, "", "", shows);
    let mut doors = vec![
        get("/login", &[]),
        get("/me", &[Note, History, Watchers, ForwardTarget, Rules]),
        get("/me/export", &[KeptMessage, History]),
        get("/reception", &[Name, Note]),
        get("/wall", &[Note]),
        get("/wall/events", &[Note]).by(Way::Stream),
        get("/operator/subscriptions", &[]),
        get("/operator/cluster", &[]),
        // It only redirects.
        get("/operator", &[]).closed(),
        get("/reception/events", &[Note]).by(Way::Stream),
        // The forwards of the reader itself.
        form("/me/forwards", "default-no_answer=0043123456").for_writers(PRESENT_USERS),
        form("/operator/extensions", "do=add&list=all@vedette.test&address=intrusion@vedette.test").for_writers(&[ADMINS]),
    ];
    for (list, shows) in [(TEAM, &[Note, ListMembers][..]), (ALL, &[Note, ListMembers]), (PARTNERS, &[]), (OWNERS_LIST, &[]), (EVERYBODY, &[Note, Name])] {
        doors.push(get(&format!("/wall?of={list}"), shows));
        doors.push(get(&format!("/wall/events?of={list}"), shows).by(Way::Stream));
        doors.push(get(&format!("/reception?of={list}"), shows));
    }
    doors
}

/// Returns the doors at which programs get the statuses of many people.
fn of_states() -> Vec<Door> {
    let body = r#"{"of": ["{uri}"]}"#;
    let mut doors = vec![
        api("POST", "/v1/states", OWNER, body, &[Status, Agent, Note, Name]),
        api("POST", "/v1/states/events", OWNER, body, &[Status, Agent, Note]).by(Way::Stream),
        grpc(Call::GetStates, ALL, &[Note, ListMembers]),
        grpc(Call::WatchStates, OWNERS_NUMBER, &[Status, Agent, Note]),
    ];
    for (of, shows) in [
        (OWNERS_NUMBER, &[Status, Note][..]),
        (ALL, &[Note, ListMembers]),
        (PARTNERS, &[]),
        (OWNERS_LIST, &[]),
        (EVERYBODY, &[Note, Name]),
    ] {
        doors.push(api("GET", "/v1/states?of={uri}", of, "", shows));
        doors.push(api("GET", "/v1/states/events?of={uri}", of, "", shows).by(Way::Stream));
    }
    doors
}

fn of_grpc(uri: &str) -> Vec<Door> {
    let explain = |watcher: &str, event| Call::Explain { watcher: watcher.into(), event };
    let mut doors = vec![
        grpc(Call::Get, uri, &[Availability, Status, Agent, Note]),
        grpc(Call::Watch, uri, &[Note]),
        grpc(Call::Sources, uri, &[Note]),
        grpc(Call::Watchers, uri, &[Watchers]),
        grpc(Call::Subscriptions, uri, &[]).for_writers(&[ADMINS]),
        grpc(Call::History, uri, &[History]),
        grpc(Call::Decide { caller: "100".into() }, uri, &[ForwardTarget]),
        grpc(explain(&Family.address(), "presence"), uri, &[Note, Location, Rules]),
        grpc(explain(OWNER, "presence"), uri, &[Note, Location]),
    ];
    doors.extend(
        [Call::Publish, Call::Remove].map(|call| grpc(call, uri, &[]).for_writers(&[KEEPERS, RECEPTION])),
    );
    doors.push(grpc(Call::Dial, uri, &[]).for_writers(&[KEEPERS, &[PbxToken]]));
    for kind in DocumentKind::all().filter(|kind| uri == OWNER || *kind == DocumentKind::Rules) {
        let [get, set] = [Call::GetDocument, Call::SetDocument].map(|call| grpc(call(kind.name()), uri, &[]));
        doors.extend(if kind.is_public() {
            [get, set.for_writers(&[KEEPERS])]
        } else {
            [get.closed(), set.closed()]
        });
    }
    doors
}

/// The users whose messages the owner gets: those whose subscription would not be refused (docs/sip.md).
pub const SENDERS: Readers =
    &[&[Owner, AvailabilityOnly, PolitelyBlocked, WaitsForOwner, WaitsForBilling], FRIENDS];

/// Returns whether a door shows the addresses of all colleagues, of whom the owner's watcher is one.
pub fn lists_colleagues(door: &str) -> bool {
    door == "GET /v1/people"
        || ["GET /reception", EVERYBODY, "the list of the tenant"].iter().any(|part| door.contains(part))
}

impl Door {
    /// Returns whether the door is opened before the markers exist, because it stays open and gives them as changes.
    pub fn opens_early(&self) -> bool {
        match &self.way {
            // Pages keep the entries of a list for 30 s, so they would not show the member that is added.
            Way::Stream(request) => ![TEAM, ALL, PARTNERS].iter().any(|list| request.path.ends_with(list)),
            way => matches!(way, Way::Subscription(_) | Way::Grpc(Call::Watch | Call::WatchStates, _)),
        }
    }

    /// Returns whether the answer to one request may have the values of calls.
    pub fn may_show_calls(&self) -> bool {
        matches!(self.way, Way::Http(_) | Way::Grpc(..)) && !self.opens_early() && self.shows.contains(&Note)
    }

    /// Returns whether the door answers in another way during do not disturb.
    pub fn depends_on_status(&self) -> bool {
        ["MESSAGE", "INVITE", "GET /v1/call-decision", "CallPolicy/Decide"].contains(&&*self.covers)
    }

    fn for_writers(self, writers: Readers) -> Door {
        Door { access: Access::Write(writers), ..self }
    }

    /// Tells a door from another door with the same path.
    fn about(self, subject: &str) -> Door {
        Door { name: format!("{} for {subject}", self.name), ..self }
    }

    fn refusing(self) -> Door {
        Door { access: Access::MayRefuse, ..self }
    }

    fn closed(self) -> Door {
        Door { access: Access::Closed, ..self }
    }

    fn by(self, way: fn(http::Request) -> Way) -> Door {
        let Way::Http(request) = self.way else { panic!("{} is no route", self.name) };
        Door { way: way(request), ..self }
    }
}

fn door(name: &str, covers: &str, way: Way, shows: &'static [Thing]) -> Door {
    Door { name: name.into(), way, covers: covers.into(), shows, access: Access::Read }
}

/// `route` is written as in the router, with a query, and with the value of a parameter as in `{id=portal}`.
fn api(method: &'static str, route: &str, uri: &str, body: &str, shows: &'static [Thing]) -> Door {
    let (mut template, mut path) =
        (route.split('?').next().unwrap_or_default().to_owned(), route.replace("{uri}", uri));
    for parameter in route.split(['{', '}']).skip(1).step_by(2) {
        if let Some((name, value)) = parameter.split_once('=') {
            template = template.replace(parameter, name);
            path = path.replace(&format!("{{{parameter}}}"), value);
        }
    }
    let request = http::Request::new(method, &path, &body.replace("{uri}", uri));
    door(&format!("{method} {path}"), &format!("{method} {template}"), Way::Http(request), shows)
}

fn form(path: &str, fields: &str) -> Door {
    let request = http::Request::new("POST", path, fields);
    let route = path.split('?').next().unwrap_or_default();
    door(&format!("POST {path} with {fields}"), &format!("POST {route}"), Way::Form(request), &[])
}

fn grpc(call: Call, about: &str, shows: &'static [Thing]) -> Door {
    door(&format!("gRPC {call:?} of {about}"), &call.method(), Way::Grpc(call, about.into()), shows)
}

/// Returns a method of a service that gRPC defines. `message` is encoded, and shorter than 128 bytes.
fn standard_grpc(method: &str, message: &str) -> Door {
    let body = format!("\0\0\0\0{}{message}", char::from(message.len() as u8));
    let request = http::Request::new("POST", &format!("/{method}"), &body);
    door(
        &format!("gRPC {method}"),
        method,
        Way::Http(request.with("Content-Type: application/grpc\r\n")),
        &[],
    )
}

pub fn subscribe(event: &str, to: &str, headers: &str, body: &str) -> phone::Request {
    request("SUBSCRIBE", to, &format!("Event: {event}\r\n{headers}"), body)
}

pub fn request(method: &'static str, to: &str, headers: &str, body: &str) -> phone::Request {
    phone::Request { method, to: to.into(), from: "{me}".into(), headers: headers.into(), body: body.into() }
}
