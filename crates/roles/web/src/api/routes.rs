//! Every route of the API: its handler, and what the OpenAPI document and the front page say about it.

use facts::Fact;
use serde_json::json;

use super::history::NDJSON;
use super::{
    CallState, calendars, calls, cluster, connectors, history, imports, passes, pbxs, people, person_export,
    policy, presence, rules,
};
use crate::events;
use crate::json::{self as types, Object};
use crate::openapi::{self, Route, TEXT};

const CSV: &str = "text/csv";
const ADDRESS: &str = "An address of the person. The domain may be left out if the token covers only one.";

pub fn routes(call_state: CallState) -> Vec<Route> {
    [of_presence(call_state), of_documents(), of_people(), of_passes(), of_pbxs(), of_cluster(), of_server()]
        .into_iter()
        .flatten()
        .collect()
}

// The tables are not formatted by rustfmt, which gives up on calls with long texts.
#[rustfmt::skip]
fn of_presence(call_state: CallState) -> Vec<Route> {
    let source = "Names the source within the presentity, in 1 to 128 bytes: `portal`, `calendar`. The status of `portal` (also \
        `portal:NAME`), `ctl` and `feature-code` is one that a person chose: it outweighs those of phones and other sources, except \
        calls and do not disturb.";
    let (text, recorded) = (json!({ "type": "string" }), "The change is recorded.");
    vec![
        Route::new("GET /v1/presence/{uri} presence", presence::presence, "What the watchers of a presentity see")
            .open().query::<presence::Consistency>().returns::<types::PresentityState>("")
            .answers(200, &["application/pidf+xml"], "The composed state; as `application/pidf+xml` the document alone."),
        Route::new("GET /v1/watchers/{uri} watchers", presence::watchers, "Who watches a presentity")
            .open().returns::<types::Watchers>("The subscriptions."),
        Route::new("GET /v1/presence/{uri}/sources sources", presence::sources, "The live sources of a presentity\n\
            What programs set and phones publish at present; what watchers see is composed of it.")
            .open().returns::<types::Sources>("Programs by their names, then phones."),
        Route::new("PUT /v1/presence/{uri}/sources/{id} setSource", presence::set_source, "Set one source\n\
            Replaces the earlier state of the same source. Answered once it is on the disks of a majority.")
            .segment("id", source).takes::<types::SetSource>(json!({ "status": "away", "note": "Lunch", "expires": 3600 }))
            .returns::<types::SourceChanged>(recorded),
        Route::new("DELETE /v1/presence/{uri}/sources/{id} removeSource", presence::remove_source, "Remove one source\n\
            Removing what is not there is no error.")
            .segment("id", source).returns::<types::SourceChanged>(recorded),
        Route::new("GET /v1/events events", events::follow, "Changes, live: ?presentity={uri}\n\
            Server-sent events. Each has as its data the present PresentityState of one presentity; states in between may be \
            skipped, the last never. A stream ends when the server or the right to read does; `retry:` says when to come back. With \
            the id of the last event seen, only newer states are sent. An id of another stream is ignored.")
            .open().answers(200, &["text/event-stream"], "Events, each with `id` and `data`.")
            .parameter(json!({ "name": "presentity", "in": "query", "required": true, "schema": { "type": "array", "items": text },
                "description": "One to 32 addresses, a parameter each." }))
            .parameter(json!({ "name": "after", "in": "query", "schema": text,
                "description": "The id of an event of the same presentities; for a single one also a `position`." }))
            .parameter(json!({ "name": "Last-Event-ID", "in": "header", "schema": text,
                "description": "As `after`, and instead of it; browsers send it by themselves." })),
        Route::new("GET /v1/history/{uri} history", history::history, "The past changes of a presentity, with source and time")
            .open().query::<history::HistoryQuery>().returns::<types::History>("").answers(200, &[NDJSON, CSV], "Oldest first."),
        Route::new("DELETE /v1/history/{uri} deleteHistory", history::delete, "Delete what was recorded of a presentity\n\
            At all managers; those that are down delete it later. The present state stays, and later changes are recorded.")
            .answers(204, &[], "The deletion is recorded."),
        Route::new("GET /v1/history exportHistory", history::export, "The recorded changes of everybody\n\
            Sorted by day (UTC), presentity and time. Needs a token, also where reading is open; that of a tenant opens its domains. \
            A manager serves four exports at a time.")
            .query::<history::ExportQuery>()
            .answers(200, &[CSV, NDJSON], "A stream of any length. After an error the connection is closed before its end."),
        Route::new("POST /v1/feature-codes/{code} dial", presence::dial, "A feature code, from a voice menu")
            .segment("code", "What was dialled, percent-encoded: `%2A48`, or `%2A485` with the digit.")
            .takes::<types::FeatureCode>(json!({ "account": "alice@vedette.test", "digit": "5" }))
            .returns::<types::Dialled>("The status is set."),
        Route::new("GET /call_state.htm callState", async move |service, peer, query, method| call_state.handle(service, peer, query, method).await,
            "A PBX reports a call: ?domain=&user=&password=&number=\n\
            With a number the user is on the phone; without one, or with an empty one, the call has ended. Watchers do not see the \
            number unless the operator permits it. Answers are one line of text.")
            .public().query::<super::call_state::Question>().answers(200, &[TEXT], "Recorded.")
            .answers(400, &[TEXT], "The parameters are not understood, or the user's domain is not served.")
            .answers(403, &[TEXT], "Wrong user or password; nothing is changed.").answers(405, &[TEXT], "Only GET is understood.")
            .answers(429, &[TEXT], "Too many requests, or too many wrong passwords.").answers(503, &[TEXT], "No manager is available, or billing does not answer.")
            .answers(504, &[TEXT], "Whether it was recorded is not known."),
    ]
}

#[rustfmt::skip]
fn of_documents() -> Vec<Route> {
    let rule = "Letters, digits, `-`, `_` and `.`; begins with a letter.";
    let connector = "1 to 64 letters, digits, `-`, `_` or `.`";
    vec![
        Route::new("GET /v1/explain explain", policy::explain, "Why a watcher sees what it sees: ?watcher=&presentity=")
            .query::<policy::Watching>().returns::<types::Explanation>("The decision, the document and the subscriptions."),
        Route::new("GET /v1/rules/{uri} rules", rules::rules, "Who may see what\n\
            The address may be a domain, as `@vedette.test`: its rules count for users without a rule that matches.")
            .returns::<types::Rules>("In the order of the document."),
        Route::new("PUT /v1/rules/{uri}/{id} setRule", rules::set_rule, "Set a rule")
            .segment("id", rule).takes::<types::Rule>(json!({ "watchers": ["bob@vedette.test"], "handling": "allow" }))
            .max_body(Fact::List.max_bytes()).returns::<types::Rules>("All rules."),
        Route::new("DELETE /v1/rules/{uri}/{id} removeRule", rules::remove_rule, "Remove a rule")
            .segment("id", rule).returns::<types::Rules>("The rules that are left."),
        Route::new("GET /v1/lists/{uri} list", policy::list, "A list to which phones subscribe")
            .query::<policy::ListQuery>().returns::<types::List>("The list."),
        Route::new("PUT /v1/lists/{uri} setList", policy::set_list, "Set a list")
            .takes::<types::List>(json!({ "entries": ["bob@vedette.test"], "names": { "bob@vedette.test": "Bob" } }))
            .query::<policy::SetListQuery>().max_body(Fact::List.max_bytes()).returns::<types::List>("The list."),
        Route::new("DELETE /v1/lists/{uri} removeList", policy::remove_list, "Remove a list").answers(204, &[], "There is no list."),
        Route::new("GET /v1/call-rules/{uri} callRules", calls::rules, "What happens to a user's calls")
            .returns::<Object>("The rules; `{}` if there are none."),
        Route::new("PUT /v1/call-rules/{uri} setCallRules", calls::set_rules, "Set the call rules\n\
            Forwards per status, do not disturb with hours, and callers that ring through. The manual has all fields: docs/calls.md.")
            .takes::<Object>(json!({ "forward": { "default": { "busy": "201", "no_answer": "201" } } }))
            .returns::<Object>("The rules in their full form."),
        Route::new("DELETE /v1/call-rules/{uri} removeCallRules", calls::remove_rules, "Remove the call rules")
            .answers(204, &[], "There are no rules."),
        Route::new("GET /v1/call-decision decideCall", calls::decide, "What happens to a call: ?called=&caller=\n\
            By the status and the call rules of the called user, for PBXs that ask before they let a phone ring.")
            .query::<calls::Call>().returns::<types::CallDecision>("The decision."),
        Route::new("GET /v1/calendars/{uri} calendar", calendars::calendar, "The calendar of a user")
            .returns::<Object>("Its URL, or the meetings of the file that was sent; `health`, what was `guessed`, and `cut_at`."),
        Route::new("PUT /v1/calendars/{uri} setCalendar", calendars::set_calendar, "Let meetings set the status of a user\n\
            An iCalendar file of up to 64 MiB, also as gzip or ZIP, of which the next 250 meetings within a year are kept; or JSON with a URL, which is \
            read every quarter of an hour.")
            .query::<calendars::Options>().takes::<Object>(json!({ "url": "https://example.com/alice.ics", "do_not_disturb": true }))
            .or_takes("text/calendar")
            .returns::<Object>("The calendar as it is stored; `passed_over` has the lines of a file that were not understood."),
        Route::new("DELETE /v1/calendars/{uri} removeCalendar", calendars::remove_calendar, "Remove the calendar")
            .answers(204, &[], "There is no calendar."),
        Route::new("GET /v1/connectors connectors", connectors::connectors, "The connectors, which report presence to other systems\n\
            An operator's token lists all, a tenant's those that report its own domains only.")
            .returns::<types::Connectors>("The connectors with their deliveries."),
        Route::new("GET /v1/connectors/{name} connector", connectors::connector, "A connector")
            .segment("name", connector).returns::<types::ConnectorFields>("The connector with its deliveries."),
        Route::new("PUT /v1/connectors/{name} setConnector", connectors::set_connector, "Set a connector\n\
            Secrets and values of headers that are left out or null stay as they are, unless `url` leads to another server. 409: the \
            name is taken, perhaps in the managers' settings file, or a domain has too many connectors.")
            .segment("name", connector).returns::<types::ConnectorFields>("The connector without its secrets.")
            .takes::<types::ConnectorFields>(json!({
                "kind": "webhook", "url": "https://helpdesk.example/presence", "secret": "whsec_...", "domains": ["acme.example"] })),
        Route::new("DELETE /v1/connectors/{name} removeConnector", connectors::remove_connector, "Remove a connector")
            .segment("name", connector).answers(204, &[], "The connector does not exist any more."),
    ]
}

#[rustfmt::skip]
fn of_people() -> Vec<Route> {
    let tenant = "1 to 64 letters, digits, `-`, `_` or `.`; for a domain without a tenant that domain.";
    vec![
        Route::new("GET /v1/people people", people::people, "The directory: ?search=&department=&status=\n\
            Operators and administrators get all people of their domains. Users, reception and screens get the people whom they may find.")
            .query::<people::PeopleQuery>().returns::<types::People>("").answers(200, &[CSV], "A page of people, or a table of any length."),
        Route::new("POST /v1/people addPerson", people::add_person, "Add a person\n409: a person has the address.")
            .takes::<types::SetPerson>(json!({ "address": "anna@vedette.test", "name": "Anna Berg", "addresses": ["201"] }))
            .returns::<types::Person>("The person as stored."),
        Route::new("POST /v1/people/import importPeople", imports::import, "Import people from a file: ?preview=true\n\
            CSV, xlsx or the export of a PBX, of up to 32 MiB. Rows add or change people; no person is removed. If a row is refused, nothing \
            is changed. With `Accept: application/x-ndjson` the answer has the status 200, lines with `stored` and `total`, and as its last \
            line the result or a Refusal. The import continues if the client disconnects.")
            .query::<imports::ImportQuery>().takes_file().returns::<types::Imported>("").answers(200, &[NDJSON], "What happened to each row, or would happen.")
            .returns_with::<types::Imported>(422, "Rows are refused, and nothing is changed."),
        Route::new("GET /v1/people/{address} person", people::person, "A person\nFor administrators, and for that person.")
            .segment("address", ADDRESS).returns::<types::Person>("The person with the registered phones."),
        Route::new("PATCH /v1/people/{address} changePerson", people::change_person, "Change a person")
            .segment("address", ADDRESS).takes::<types::SetPerson>(json!({ "department": "Sales", "role": "reception" }))
            .returns::<types::Person>("The person as stored."),
        Route::new("DELETE /v1/people/{address} erasePerson", people::erase_person, "Erase everything of a person\n\
            The record, state, rules, forwards, messages, calendar, history, sessions, tokens and places in lists. It cannot be undone. \
            A further address is refused with 409, so that a repeated request cannot erase the next holder of a number.")
            .segment("address", ADDRESS).returns::<types::Erased>("The person is erased.")
            .returns_with::<types::Erased>(202, "The erasure goes on. It has ended when a GET no longer has the state `erasing`."),
        Route::new("GET /v1/people/{address}/export exportPerson", person_export::export, "Everything that is stored about a person\n\
            For administrators, and for that person. It has no hashes and no secrets.")
            .segment("address", ADDRESS).returns::<person_export::PersonExport>("A stream of any length. After an error the connection is closed before its end."),
        Route::new("GET /v1/names/{name} name", people::name, "The address that a name or a number means\nA refusal suggests similar names to administrators.")
            .segment("name", "A user, a number, or the name of a person.").returns::<types::NamedAddress>("The main address."),
        Route::new("GET /v1/tenants tenants", people::tenants, "The tenants with their domains").returns::<types::Tenants>("Those that the token covers."),
        Route::new("PATCH /v1/tenants/{name} setTenant", people::set_tenant, "Add or change a tenant\n\
            Only operators set `domains` and `watched_by`. 409: the settings file has the tenant, or another tenant has the domain.")
            .segment("name", tenant).takes::<types::SetTenant>(json!({ "domains": ["acme.example"], "forbidden_targets": ["00*"] }))
            .returns::<types::Tenant>("The tenant without its secret."),
        Route::new("DELETE /v1/tenants/{name} removeTenant", people::remove_tenant, "Remove a tenant\nFor operators. 409: the tenant has people.")
            .segment("name", tenant).answers(204, &[], "The tenant is removed."),
    ]
}

#[rustfmt::skip]
fn of_passes() -> Vec<Route> {
    vec![
        Route::new("GET /v1/tokens tokens", passes::tokens, "The stored tokens").returns::<types::StoredTokens>("Without their secrets."),
        Route::new("POST /v1/tokens addToken", passes::add_token, "Make a token\n\
            Its scope must be within that of the maker. After a 504 the token may exist without a known secret: revoke it by its name.")
            .takes::<types::NewToken>(json!({ "name": "lobby", "role": "screen", "expires": "90d" }))
            .returns::<types::StoredToken>("The token with its secret, which no other answer has."),
        Route::new("DELETE /v1/tokens/{id} revokeToken", passes::revoke_token, "Revoke a token\nThe next request is refused, and open streams end within 5 s.")
            .segment("id", "The id or the name of the token.").returns::<types::StoredToken>("The revoked token."),
        Route::new("POST /v1/people/{address}/invitation invite", passes::invite, "Invite a person to the pages\n\
            The link works once, within 7 days. Vedette sends no mail.")
            .segment("address", ADDRESS).returns::<types::PersonInvited>("The link, which no other answer has."),
        Route::new("GET /v1/people/{address}/sessions sessions", passes::sessions, "The browsers in which a person is logged in\nFor administrators, and for that person.")
            .segment("address", ADDRESS).returns::<types::PersonSessions>("The sessions."),
        Route::new("DELETE /v1/people/{address}/sessions endSessions", passes::end_sessions, "End all sessions of a person")
            .segment("address", ADDRESS).returns::<types::PersonSessions>("The ended sessions."),
        Route::new("DELETE /v1/people/{address}/sessions/{id} endSession", passes::end_session, "End a session")
            .segment("address", ADDRESS).segment("id", "The id of the session.").returns::<types::PersonSessions>("The ended session."),
        Route::new("GET /v1/audit audit", passes::audit, "Who changed what of whom\nAdministrators get the entries about their domains.")
            .query::<passes::AuditQuery>().returns::<types::Audit>("").answers(200, &[CSV], "Newest first. After an error the connection is closed before its end."),
    ]
}

#[rustfmt::skip]
fn of_pbxs() -> Vec<Route> {
    let (domain, rings) = ("A served domain, such as `vedette.test`.", "The PBX lets the user's phone ring.");
    vec![
        Route::new("GET /v1/pbxs pbxs", pbxs::pbxs, "The PBXs beside which Vedette stands, and whether they are reached\n\
            An operator's token lists all, a tenant's those of its domains that came through the API.")
            .returns::<types::Pbxs>("By domain."),
        Route::new("GET /v1/pbxs/{domain} pbx", pbxs::pbx, "The PBX of a domain")
            .segment("domain", domain).returns::<types::PbxFields>("The PBX without its passwords."),
        Route::new("PUT /v1/pbxs/{domain} setPbx", pbxs::set_pbx, "Set the PBX of a domain\n\
            Passwords that are left out stay, unless their server changes or a tenant replaces the operator's entry. A tenant's PBX \
            must have a public address, or one in the tenant's `pbx_networks`. 409: the managers' settings file has a PBX for the domain.")
            .segment("domain", domain).returns::<types::PbxFields>("The PBX without its passwords; its state is not known yet.")
            .takes::<types::PbxFields>(json!({ "server": "pbx.example.com", "user": "199", "password": "..." })),
        Route::new("DELETE /v1/pbxs/{domain} removePbx", pbxs::remove_pbx, "Remove the PBX of a domain")
            .segment("domain", domain).answers(204, &[], "The domain has no PBX."),
        Route::new("POST /v1/calls/{uri} startCall", pbxs::call, "Let the user's phone call a number\n\
            The phone rings, and when it is answered the PBX dials. Needs `ami.calls` at the PBX, and the token of this user or of the \
            operator. Every request is another call: after a 504 the call may have been started, so do not repeat it automatically.")
            .takes::<types::StartCall>(json!({ "to": "102" })).answers(202, &[], rings),
        Route::new("POST /v1/calls/{uri}/pickup pickUpCall", pbxs::pick_up, "Let the user's phone take the call that rings at an extension\n\
            As a call to the pickup code of the PBX, `ami.calls.pickup`, with the extension.")
            .takes::<types::PickUp>(json!({ "of": "102" })).answers(202, &[], rings),
    ]
}

#[rustfmt::skip]
fn of_cluster() -> Vec<Route> {
    let (name, changed) = ("The name of a manager, such as `manager-2`.", "The members after the change.");
    vec![
        Route::new("GET /v1/status status", cluster::status, "Members, groups, leaders, log positions\n\
            Where reading needs a token, the operator's.")
            .open().returns::<types::ClusterStatus>("Every member, whether it answers or not; every configured manager while no member is known."),
        Route::new("GET /v1/members members", cluster::members, "The members of the cluster\nWhere reading needs a token, the operator's.")
            .open().returns::<types::Members>("The managers that belong to the cluster, and the part that each takes."),
        Route::new("PUT /v1/members/{name} addMember", cluster::add_member, "Take a member back\n\
            Ends a drain or a removal that is under way, and lets a name join again that was removed. A manager with a new name joins \
            by itself. Needs the operator's token.")
            .segment("name", name).returns::<types::Members>(changed),
        Route::new("POST /v1/members/{name}/drain drainMember", cluster::drain_member, "Drain a member\n\
            For maintenance: it goes on voting, and leads and serves nothing until it starts again or is added. Needs the operator's token.")
            .segment("name", name).returns::<types::Members>(changed),
        Route::new("DELETE /v1/members/{name} removeMember", cluster::remove_member, "Remove a member\n\
            It hands over what it leads and serves, and is out of the cluster some seconds later; until it is added it does not join \
            again. Refused with 409 unless a majority of the others answers. Needs the operator's token.")
            .segment("name", name).returns::<types::Members>("The members after the decision: this one is leaving."),
        Route::new("POST /v1/groups splitGroup", cluster::split_group, "Split a group\n\
            Half of its slots move to a new group within seconds, while both serve; `GET /v1/status` shows the progress. Each request \
            adds a group, and groups are never merged. Refused with 409 during another split, a change of the members or an upgrade. \
            Needs the operator's token.")
            .takes::<types::NewGroup>(json!({ "split_from": 1 }))
            .returns_with::<types::GroupSplit>(202, "The split has begun."),
        Route::new("POST /v1/site/promotion promoteSite", cluster::promote, "Make the second site the cluster\n\
            The standby with the most founds a new cluster, and the other managers join it. Refused with 409 while a majority of the \
            serving site answers. Needs the operator's token.")
            .takes::<types::Promote>(json!({ "first_site_is_stopped": true }))
            .returns_with::<types::Promotion>(202, "The promotion has begun."),
        Route::new("POST /v1/clock/confirmation confirmTime", cluster::confirm_time, "Confirm that the managers' clocks are right\n\
            The cluster takes their time, also if it is earlier, and deletes at once what is too old by that time. Refused with 409 \
            unless a majority of the clocks shows the time in the request. Repeating it is harmless. Needs the operator's token.")
            .takes::<types::ConfirmTime>(json!({ "time": "2027-01-15T09:30:00Z" }))
            .answers(204, &[], "Every group has that time."),
        Route::new("GET /v1/upgrade upgrade", cluster::upgrade, "How far an upgrade of the managers is\n\
            Where reading needs a token, the operator's.")
            .open().returns::<types::UpgradeStatus>("The cluster's present level, and what the build of each member supports."),
        Route::new("POST /v1/upgrade/finish finishUpgrade", cluster::finish_upgrade, "Finish an upgrade\n\
            Raises the cluster's level to what every member supports; older releases cannot take part from then on. Refused with 409 \
            while a member runs an older release or does not answer. Repeating it is harmless. Needs the operator's token.")
            .returns::<types::UpgradeStatus>("The cluster's new level; the present one if no member supports more."),
        Route::new("GET /v1/backup backup", cluster::backup, "A backup of the cluster\n\
            One file from which `vedette restore` founds a new cluster. It holds every change that was acknowledged before, and the \
            record of changes: no passwords of users, but the hashes of those in the directory, and the secrets of connectors and PBXs that came through the API. Without a majority it \
            has what one manager knows. A manager takes one at a time. Needs the operator's token, also where reading is open.")
            .answers(200, &["application/octet-stream"], "The file. `vedette restore` recognises a file that was cut off."),
    ]
}

#[rustfmt::skip]
fn of_server() -> Vec<Route> {
    vec![
        Route::new("GET / index", openapi::index, "The routes, for people").public().answers(200, &[TEXT], "A page of text.")
            .answers(303, &[], "For a client that prefers `text/html`: the page of its role, or the log-in."),
        Route::new("GET /v1/openapi.json openapi", openapi::document, "This API for programs").public().returns::<Object>("OpenAPI 3.1."),
        // Every role serves these; see `health`.
        Route::described("GET /healthz health", "Whether the process runs").public().answers(200, &[TEXT], "It does."),
        Route::described("GET /readyz ready", "Whether requests should be sent here")
            .public().answers(200, &[TEXT], "They should.").answers(503, &[TEXT], "Why they should not."),
        Route::described("GET /metrics metrics", "Metrics in the Prometheus text format").public().answers(200, &[TEXT], "All metrics."),
    ]
}
