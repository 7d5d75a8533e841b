//! The server under test, and the steps by which the owner and the operator put the markers into it.

use std::collections::BTreeMap;
use std::net::{SocketAddr, UdpSocket};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use document_kinds::DocumentKind;
use serde_json::{Value, json};
use tempfile::TempDir;
use test_kit::http::HttpMessage;
use test_kit::{Account, Asterisk, Server};

use crate::doors::{self, ALL, LOG, MY_LIST, OWNERS_LIST, PARTNERS, TEAM};
use crate::http::{self, OTHER_TENANTS_PATH, Request};
use crate::phone::{self, RecordedPhone};
use crate::readers::Reader::{self, *};
use crate::readers::{self, BLOCKED_NUMBER, OWNER, OWNERS_NUMBER, STORED_TOKENS};
use crate::record::{MAX_WAIT, Record};
use crate::things::{WEBHOOK_SECRET, without_words};
use crate::{VEDETTE, between, documents, grpc};

pub struct Office {
    pub sip: SocketAddr,
    pub http: SocketAddr,
    /// The test's web server.
    pub web: SocketAddr,
    pub record: Record,
    /// The operator's client.
    pub grpc: grpc::Client,
    /// The phones with which the markers are put in.
    owner: RecordedPhone,
    watcher: RecordedPhone,
    sender: RecordedPhone,
    /// The SIP port of the PBX, which answers nothing.
    pbx: UdpSocket,
    ami: Asterisk,
    stored_tokens: BTreeMap<Reader, String>,
    /// The id of the owner's session.
    session: OnceLock<String>,
    scim_user: OnceLock<String>,
    desk: OnceLock<String>,
    /// Declared before the folder, so that the server ends before its files are removed.
    server: Server,
    folder: TempDir,
}

/// The default level of the roles, which includes that of `vedette up`.
const LOG_LEVEL: &str = "info,openraft=off,sled=warn,h2=error";
/// The interval at which a state is read that has no event.
const POLL: Duration = Duration::from_millis(50);

impl Office {
    pub fn start(groups: u32) -> Office {
        Office::start_with_log(groups, LOG_LEVEL)
    }

    pub fn start_with_log(groups: u32, level: &str) -> Office {
        let (folder, record) = (tempfile::tempdir().expect("a folder"), Record::default());
        let web = http::serve(record.clone());
        let file = |name| folder.path().join(name);
        std::fs::write(file("accounts.toml"), readers::accounts_file(true)).expect("room for a file");
        std::fs::write(file("vedette.toml"), settings(groups)).expect("room for a file");
        let flags = ["--managers", "1", "--accounts", "accounts.toml", "--config", "vedette.toml"];
        let server = VEDETTE.up_in(folder.path(), &[("VEDETTE_LOG", level)], &flags);
        let (sip, http) = (server.sip, server.http);

        let phone = |account| RecordedPhone::connect(sip, Some(account), Record::default().sink(Owner, ""));
        let [watcher, sender] = readers::bystanders().map(phone);
        let (owner, grpc) = (phone(owner()), grpc::Client::connect(http, Operator, Operator.token()));
        let pbx = UdpSocket::bind("127.0.0.1:0").expect("loopback has free ports");
        let (stored_tokens, session) = Default::default();
        Office {
            sip,
            http,
            web,
            record,
            grpc,
            owner,
            watcher,
            sender,
            pbx,
            ami: Asterisk::start(),
            stored_tokens,
            session,
            scim_user: OnceLock::new(),
            desk: OnceLock::new(),
            server,
            folder,
        }
    }

    /// Gives people their roles, and makes the stored tokens.
    pub fn with_roles(mut self) -> Office {
        self.wait_for("/v1/people", OWNER);
        for (person, role) in [(Receptionist, "reception"), (Administrator, "administrator")] {
            self.write("PATCH", &format!("/v1/people/{}", person.address()), json!({ "role": role }));
        }
        let made = STORED_TOKENS
            .map(|(reader, role, scope)| {
let colleagues = readers::SEE_COLLEAGUES.contains(&reader);
let token = json!({ "name": format!("{reader:?}"), "role": role, "scope": scope, "colleagues": colleagues, "notes": role == "screen" });
(reader, self.new_token(token))
});
        self.stored_tokens = made.into();
        self
    }

    pub fn token(&self, reader: Reader) -> Option<String> {
        self.stored_tokens.get(&reader).cloned().or_else(|| reader.token())
    }

    pub fn pbx_port(&self) -> u16 {
        self.pbx.local_addr().expect("a bound socket has an address").port()
    }

    /// Returns the id of the owner's session; an empty text before [`Self::store_state`].
    pub fn session(&self) -> &str {
        self.session.get().map_or("", String::as_str)
    }

    /// Returns the id of a user of SCIM; an empty text before [`Self::store_state`].
    pub fn scim_user(&self) -> &str {
        self.scim_user.get().map_or("", String::as_str)
    }

    /// Returns the id of the desk 908; an empty text before [`Self::store_state`].
    pub fn desk(&self) -> &str {
        self.desk.get().map_or("", String::as_str)
    }

    /// Stores what must exist before the readers subscribe: the rules, the lists, the past, the connectors, and the PBX.
    pub fn store_rules(&self) {
        let rules = [
            (Family.address(), json!({ "handling": "allow", "shows": ["everything", "location"] })),
            (AvailabilityOnly.address(), json!({ "handling": "allow", "shows": ["availability"] })),
            (PolitelyBlocked.address(), json!({ "handling": "polite-block" })),
            (WaitsForOwner.address(), json!({ "handling": "confirm" })),
            (Blocked.address(), json!({ "handling": "block" })),
            (BLOCKED_NUMBER.into(), json!({ "handling": "block" })),
            ("marker-enemy@vedette.test".into(), json!({ "handling": "block" })),
        ];
        for (number, (watcher, mut rule)) in rules.into_iter().enumerate() {
            rule["watchers"] = json!([watcher]);
            self.put(&format!("/v1/rules/{OWNER}/marker-rule-{number}"), rule);
        }
        let block = |watcher: &str| json!({ "watchers": [watcher], "handling": "block" });
        self.put(&format!("/v1/rules/{OWNER}/shared"), block("shared@far.test"));
        self.put("/v1/rules/@vedette.test/shared", block("marker-domain-rule@far.test"));
        self.put("/v1/rules/@vedette.test/own-calls", json!({ "handling": "allow", "shows": ["own-calls"] }));
        self.put(&format!("/v1/lists/{TEAM}"), json!({ "entries": [OWNER] }));
        self.put(&format!("/v1/lists/{ALL}"), json!({ "entries": [TEAM] }));
        self.put(&format!("/v1/lists/{PARTNERS}"), json!({ "entries": [TEAM, OWNER, OWNERS_NUMBER] }));
        self.set_status("away", "marker-history");
        self.accepted(Operator, &Request::new("DELETE", &format!("/v1/presence/{OWNER}/sources/portal"), ""));
        self.store_connectors();
        self.store_pbx();
    }

    /// Takes the account of [`Removed`] out of the accounts file, and revokes [`RevokedToken`].
    pub fn end_rights(&self) {
        self.write("DELETE", "/v1/tokens/RevokedToken", Value::Null);
        let [new, file] = ["new.toml", "accounts.toml"].map(|name| self.folder.path().join(name));
        std::fs::write(&new, readers::accounts_file(false))
            .and_then(|()| std::fs::rename(new, file))
            .expect("room for a file");
    }

    /// Puts in all other markers, and leaves the owner away.
    pub fn store_state(&self) {
        self.store_directory();
        self.leave_message("marker-message");
        for event in ["presence", "dialog"] {
            self.send(&self.watcher, "marker-watcher@vedette.test", doors::subscribe(event, OWNER, "", ""));
        }
        for (event, media_type, body) in [
            ("presence", "pidf+xml", documents::pidf_with_location()),
            ("dialog", "dialog-info+xml", documents::dialog_info("marker-party")),
            (
                "message-summary",
                "simple-message-summary",
                "Messages-Waiting: yes\r\nVoice-Message: 1815162342/0\r\n".into(),
            ),
        ] {
            let headers = format!("Event: {event}\r\nContent-Type: application/{media_type}\r\n");
            self.send(&self.owner, OWNER, doors::request("PUBLISH", OWNER, &headers, &body));
        }
        self.get(&format!(
            "/call_state.htm?domain=vedette.test&user=alice&password={}&number=4930555012345",
            owner().password
        ));
        for (usage, marker) in
            [("resource-lists", "marker-contact"), ("pidf-manipulation", "marker-permanent")]
        {
            self.accepted(
                Owner,
                &documents::put(usage, &format!("/xcap-root/{usage}/users/sip:{OWNER}/index"), marker),
            );
        }
        let my_list = MY_LIST.replace("{me}", OWNER);
        self.accepted(
            Owner,
            &put_lists(
                OWNER,
                &[(&my_list, &[OWNER, TEAM]), (OWNERS_LIST, &["marker-own-list@vedette.test"])],
            ),
        );
        self.put(&format!("/v1/lists/{TEAM}"), json!({ "entries": [OWNER, "marker-member@vedette.test"] }));
        self.put(
            &format!("/v1/call-rules/{OWNER}"),
            json!({ "forward": { "default": { "always": "sip:marker-forward@far.test" } } }),
        );
        let url = format!("http://{}/marker-calendar.ics", self.web);
        self.put(&format!("/v1/calendars/{OWNER}"), json!({ "url": url, "shows_titles": true }));
        self.wait_for(&format!("/v1/presence/{OWNER}/sources"), "marker-meeting");
        self.ami.state().add_paused_agent("201", "marker-pause");
        self.wait_for(&format!("/v1/presence/{OWNER}"), "marker-pause");
        self.set_status("away", "marker-note");
        self.put(
            &format!("/v1/presence/{}/sources/portal", OtherTenant.address()),
            json!({ "status": "unreachable" }),
        );
        // Then the log and the metrics have the failure of the tenant's connector.
        self.wait_for("/v1/connectors/marker-connector", "\"last_error\":\"");
    }

    /// Replaces the owner's call, and then lets the tenant show other parties.
    pub fn show_other_parties(&self) {
        let headers = "Event: dialog\r\nContent-Type: application/dialog-info+xml\r\n";
        let call = documents::dialog_info("marker-caller");
        self.send(&self.owner, OWNER, doors::request("PUBLISH", OWNER, headers, &call));
        self.write("PATCH", "/v1/tenants/acme", json!({ "shows_other_parties": true }));
    }

    pub fn set_status(&self, status: &str, note: &str) {
        self.put(&format!("/v1/presence/{OWNER}/sources/portal"), json!({ "status": status, "note": note }));
    }

    pub fn leave_message(&self, text: &str) {
        self.send(
            &self.sender,
            "sender@vedette.test",
            doors::request("MESSAGE", OWNER, "Content-Type: text/plain\r\n", text),
        );
    }

    /// Returns all that a writing door can change, with its positions in the log.
    pub fn contents(&self) -> Vec<String> {
        let mut contents = Vec::new();
        for about in [OWNER, TEAM, ALL, "@vedette.test", &Removed.address()] {
            let document = |kind: DocumentKind| {
                format!("{kind:?} of {about}: {:?}", self.grpc.document(about, kind.name()))
            };
            contents.extend(DocumentKind::all().filter(|kind| kind.is_public()).map(document));
        }
        let list = |path: &str, list: &str, fields: &[&str]| {
            let answer: Value = serde_json::from_str(&self.get(path)).expect("the API returns JSON");
            let entries = answer[list].as_array().unwrap_or_else(|| panic!("{answer} has no {list}")).iter();
            let entry = |entry: &Value| {
                format!("{list}: {:?}", fields.iter().map(|field| &entry[field]).collect::<Vec<_>>())
            };
            entries.map(entry).collect::<Vec<_>>()
        };
        contents.push(self.get(&format!("/v1/presence/{OWNER}?consistent=true")));
        contents.push(self.get(&format!("/v1/history/{OWNER}")));
        contents.extend(list(
            &format!("/v1/presence/{OWNER}/sources"),
            "sources",
            &["source", "event", "position"],
        ));
        contents.extend(list("/v1/connectors", "connectors", &["name", "url", "domains"]));
        contents.extend(list("/v1/pbxs", "pbxs", &["domain", "server", "host"]));
        contents.extend(list("/v1/people", "people", &["address", "id", "name", "role", "state"]));
        contents.extend(list("/v1/tenants", "tenants", &["name", "domains", "forbidden_targets"]));
        contents.extend(list("/v1/tokens", "tokens", &["id"]));
        contents.extend(list(&format!("/v1/people/{OWNER}/sessions"), "sessions", &["id"]));
        contents.extend(list("/v1/members", "members", &["name", "state"]));
        contents
    }

    /// Returns the body of a GET of the operator.
    pub fn get(&self, path: &str) -> String {
        self.accepted(Operator, &Request::new("GET", path, "")).body
    }

    /// Passes the log so far to the record.
    pub fn read_log(&self) {
        let log = self.server.process.log();
        let sink = self.record.sink(Log, LOG);
        sink.add(log.as_bytes());
        sink.answered(log.contains("refusals"), "");
    }

    /// Searches the support archive. The operator passes it on, so it may have no more than the log, and no address of a user.
    pub fn read_support_archive(&self) {
        let archive = self.get("/v1/support");
        assert!(archive.contains("::refusals"), "the archive lacks the log");
        // The settings and the help texts of metrics name statuses.
        self.record.sink(Log, doors::SUPPORT).add(without_words(&archive).as_bytes());
        for line in archive.split("\\n") {
            assert!(!line.contains("@vedette.test") && !line.contains("@other.test"), "an address in {line}");
        }
    }

    fn store_directory(&self) {
        self.write(
            "PATCH",
            &format!("/v1/people/{OWNER}"),
            json!({ "name": "marker-name", "email": "marker-mail@far.test", "department": "Sales" }),
        );
        self.write("PATCH", "/v1/tenants/acme", json!({ "forbidden_targets": ["@marker-forbidden.test"] }));
        for name in ["marker-lobby", "marker-revoked", "shared"] {
            self.new_token(json!({ "name": name, "role": "screen", "scope": "acme" }));
        }
        self.write("DELETE", "/v1/tokens/marker-revoked", Value::Null);
        let user = json!({ "userName": "synced", "externalId": "marker-mail" }).to_string();
        let created = self.accepted(Reader::TenantsToken, &Request::new("POST", "/scim/v2/Users", &user));
        self.scim_user.get_or_init(|| between(&created.body, "\"id\":\"", "\"").to_owned());
        self.write("POST", "/v1/people", json!({ "address": "908@vedette.test" }));
        let desk = self.get("/v1/people/908@vedette.test");
        self.desk.get_or_init(|| between(&desk, "\"id\":\"", "\"").to_owned());
        self.session.get_or_init(|| {
            between(&self.get(&format!("/v1/people/{OWNER}/sessions")), "\"id\":\"", "\"").to_owned()
        });
    }

    fn new_token(&self, token: Value) -> String {
        let made = self.write("POST", "/v1/tokens", token);
        between(&made.body, "\"token\":\"", "\"").to_owned()
    }

    fn store_connectors(&self) {
        let (web, port) = (self.web, self.web.port());
        let webhook = |path: &str, domain: &str| json!({ "kind": "webhook", "url": format!("http://{web}{path}"), "secret": WEBHOOK_SECRET, "domains": [domain] });
        // Only connectors of the operator reach the web server, because its address is not public.
        self.put("/v1/connectors/helpdesk", webhook("/marker-url", "vedette.test"));
        self.put("/v1/connectors/globex", webhook(OTHER_TENANTS_PATH, "other.test"));
        let headers = json!({ "Authorization": "Bearer marker-header" });
        let doors = json!({ "kind": "http", "url": format!("http://{web}/doors"), "headers": headers, "domains": ["vedette.test"] });
        self.put("/v1/connectors/doors", doors);
        let of_tenant = json!({ "kind": "http", "url": format!("http://localhost:{port}/marker-url"), "headers": headers });
        self.accepted(
            TenantsToken,
            &Request::new("PUT", "/v1/connectors/marker-connector", &of_tenant.to_string()),
        );
    }

    fn store_pbx(&self) {
        let calls = json!({ "context": "phones", "allowed": ["202"], "pickup": "**" });
        let ami = json!({ "server": self.ami.address, "user": "ami", "password": "marker-ami-password", "calls": calls, "queues": {} });
        let server = self.pbx.local_addr().expect("a bound socket has an address");
        let pbx = json!({ "server": server, "host": "marker-pbx-host.test", "user": "199", "password": "marker-pbx-password", "ami": ami });
        self.put("/v1/pbxs/vedette.test", pbx);
        self.wait_for("/v1/pbxs", "\"status\":\"up\"");
    }

    fn put(&self, path: &str, body: Value) {
        self.write("PUT", path, body);
    }

    fn write(&self, method: &'static str, path: &str, body: Value) -> HttpMessage {
        self.accepted(Operator, &Request::new(method, path, &body.to_string()))
    }

    fn accepted(&self, reader: Reader, request: &Request) -> HttpMessage {
        let token = reader.token().expect("the reader has a token");
        let send = || request.with(&format!("Authorization: Bearer {token}\r\n")).send(self.http);
        let deadline = Instant::now() + MAX_WAIT;
        let mut response = send();
        // After a 504 the write may be stored, and a second POST would conflict with it.
        while (response.status() == 503 || (response.status() == 504 && request.method != "POST"))
            && Instant::now() < deadline
        {
            std::thread::sleep(POLL);
            response = send();
            if request.method == "DELETE" && response.status() == 404 {
                return response;
            }
        }
        assert!((200..300).contains(&response.status()), "{request:?}: {response:?}");
        response
    }

    fn send(&self, phone: &RecordedPhone, from: &str, request: phone::Request) {
        let (record, request) = (Record::default(), phone::Request { from: from.into(), ..request });
        assert!(
            phone.send(&request, &record.sink(Owner, "")),
            "{request:?}{}",
            record.findings().refusal("")
        );
    }

    fn wait_for(&self, path: &str, text: &str) {
        let deadline = Instant::now() + MAX_WAIT;
        while !self.get(path).contains(text) {
            assert!(Instant::now() < deadline, "{path} has no {text}: {}", self.get(path));
            std::thread::sleep(POLL);
        }
    }
}

/// Returns the PUT of a user's `rls-services`.
pub fn put_lists(user: &str, lists: &[(&str, &[&str])]) -> Request {
    let path = format!("/xcap-root/rls-services/users/sip:{user}/index");
    Request::new("PUT", &path, &documents::rls_services(lists))
        .with("Content-Type: application/rls-services+xml\r\n")
}

fn owner() -> Account {
    Owner.account().expect("the owner has an account")
}

/// The limits are so high that no refusal of a rate hides the check of a right.
fn settings(groups: u32) -> String {
    let (tokens, rate) = (readers::token_settings(), "{ per_second = 100000.0, burst = 100000 }");
    format!(
        "domains = [\"vedette.test\", \"other.test\"]\n\
         tenants = [{{ name = \"acme\", domains = [\"vedette.test\"] }}, {{ name = \"globex\", domains = [\"other.test\"] }}]\n\
         [manager]\ngroups = {groups}\nlock_operator_entries = false\nconnector_networks = [\"127.0.0.1/32\"]\ncalendar_networks = [\"127.0.0.1/32\"]\n\
         [limits]\nwrong_passwords = 0\nrefusals_per_second = 0\nfree_disk_percent = 1\n\
         [http]\n{tokens}rate = {{ reads = {rate}, writes = {rate}, failures = {rate} }}\n"
    )
}
