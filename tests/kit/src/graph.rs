//! Microsoft Graph and its login, as far as Microsoft documents them for presence. Not compared with the real service.
//!
//! - <https://learn.microsoft.com/graph/api/cloudcommunications-getpresencesbyuserid>: the poll and its limit of ids
//! - <https://learn.microsoft.com/graph/cloud-communications-manage-presence-state>: the merging of sessions, and the lag
//! - <https://learn.microsoft.com/graph/api/presence-setpresence>: the pairs that an application may write
//! - <https://learn.microsoft.com/graph/api/user-list>: the pages of users
//! - <https://learn.microsoft.com/graph/throttling>: 429 with Retry-After
//!
//! The lag is counted in polls, so that tests do not depend on time.

use std::collections::{BTreeMap, VecDeque};
use std::io::{BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::{Value, json};

use crate::http::HttpMessage;

/// Clones share their state.
#[derive(Clone)]
pub struct MockGraph {
    address: SocketAddr,
    state: Arc<Mutex<MockGraphState>>,
}

#[derive(Default)]
pub struct MockGraphState {
    /// The polls that still show the former presence after a change.
    pub lag: usize,
    /// The secret is refused, and so are the tokens that it has got.
    pub is_revoked: bool,
    /// Answers all polls: the status, further header lines, and the body.
    pub poll_answer: Option<(u16, &'static str, String)>,
    /// A poll that includes this user gets 503.
    pub unavailable_user: Option<String>,
    /// The number of further changes of sessions that get 503, and have no effect.
    pub unavailable_writes: usize,
    /// The requests for presences, also refused ones.
    pub polls: usize,
    /// The requests for single users and for pages of users.
    pub lookups: usize,
    /// The principal name and the activity of each `setPresence`.
    pub written: Vec<(String, String)>,
    /// By object id.
    users: BTreeMap<String, User>,
    /// The object id of each principal name.
    ids: BTreeMap<String, String>,
    created: usize,
}

/// Availability and activity.
type Presence = (&'static str, &'static str);

struct User {
    name: String,
    client: Presence,
    application: Option<Presence>,
    shown: Presence,
    /// The changes that are not shown yet, each with the polls until then.
    coming: VecDeque<(usize, Presence)>,
}

const SECRET: &str = "hunter2";
const MAX_IDS: usize = 650;
/// Graph may return fewer users than `$top` asks for.
const PAGE_SIZE: usize = 500;
const IDLE: Presence = ("Available", "Available");
const WRITABLE: [Presence; 5] = [
    IDLE,
    ("Busy", "InACall"),
    ("Busy", "InAConferenceCall"),
    ("Away", "Away"),
    ("DoNotDisturb", "Presenting"),
];
/// The highest first.
const PRECEDENCE: [&str; 4] = ["DoNotDisturb", "Busy", "Available", "Away"];

impl MockGraph {
    /// Starts a tenant `contoso.test` whose users are available.
    pub fn start(users: &[&str]) -> MockGraph {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let graph = MockGraph { address: listener.local_addr().expect("it is bound"), state: Arc::default() };
        users.iter().for_each(|user| graph.state().add_user(user));
        let serving = graph.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let graph = serving.clone();
                std::thread::spawn(move || graph.serve(&stream));
            }
        });
        graph
    }

    /// Returns the settings of a connector that reads and writes here, without its name.
    pub fn connector(&self) -> Value {
        json!({
            "kind": "graph",
            "tenant": "contoso.test",
            "client_id": "22553876-f5ab-4529-bffb-cfe50aa89f87",
            "secret": SECRET,
            "user": "{user}@contoso.test",
            "read": true,
            "url": format!("http://{}/v1.0", self.address),
            "login_url": format!("http://{}/login", self.address),
        })
    }

    pub fn state(&self) -> MutexGuard<'_, MockGraphState> {
        self.state.lock().expect("no request has panicked")
    }

    fn serve(&self, mut stream: &TcpStream) {
        let mut input = BufReader::new(stream);
        while let Ok(request) = HttpMessage::read(&mut input) {
            let (status, headers, body) = self.state().answer(&request);
            let length = body.len();
            let response = format!("HTTP/1.1 {status} X\r\n{headers}Content-Length: {length}\r\n\r\n{body}");
            if stream.write_all(response.as_bytes()).is_err() {
                return;
            }
        }
    }
}

impl MockGraphState {
    /// Adds a user with a new object id.
    pub fn add_user(&mut self, name: &str) {
        self.created += 1;
        let id = format!("fa8bf3dc-eca7-46b7-bad1-{:012x}", self.created);
        let user = User {
            name: name.to_owned(),
            client: IDLE,
            application: None,
            shown: IDLE,
            coming: VecDeque::new(),
        };
        self.ids.insert(name.to_owned(), id.clone());
        self.users.insert(id, user);
    }

    pub fn remove_user(&mut self, name: &str) {
        let id = self.ids.remove(name).expect("the user exists");
        self.users.remove(&id);
    }

    /// Sets what a user does in the Teams client: `InACall`, `InAMeeting`, `Presenting` or `Available`.
    pub fn set_activity(&mut self, name: &str, activity: &'static str) {
        let availability = match activity {
            "Presenting" => "DoNotDisturb",
            "Available" => "Available",
            _ => "Busy",
        };
        let user = self.users.get_mut(&self.ids[name]).expect("each name has its user");
        user.client = (availability, activity);
        user.merge(self.lag);
    }

    /// Returns the activity of the application's session.
    pub fn session(&self, name: &str) -> Option<&'static str> {
        self.users[&self.ids[name]].application.map(|(_, activity)| activity)
    }

    /// Returns the activity that the last poll got.
    pub fn shown(&self, name: &str) -> &'static str {
        self.users[&self.ids[name]].shown.1
    }

    fn answer(&mut self, request: &HttpMessage) -> (u16, &'static str, String) {
        let path = request.head.split(' ').nth(1).unwrap_or_default();
        let parts: Vec<_> = path.split('/').skip(1).collect();
        let is_authorised = !self.is_revoked && request.header("Authorization") == "Bearer token";
        let (status, body) = match parts[..] {
            ["login", "contoso.test", "oauth2", "v2.0", "token"] => self.log_in(&request.body),
            _ if !is_authorised => error(401, "InvalidAuthenticationToken"),
            ["v1.0", "communications", "getPresencesByUserId"] => {
                self.polls += 1;
                if let Some(answer) = &self.poll_answer {
                    return answer.clone();
                }
                if self.unavailable_user.as_ref().is_some_and(|name| request.body.contains(&self.ids[name])) {
                    return (503, "", String::new());
                }
                self.presences(&request.json())
            }
            ["v1.0", query] if query.starts_with("users?") => self.page_of_users(query),
            ["v1.0", "users", name] => {
                self.lookups += 1;
                match name.strip_suffix("%40contoso.test?$select=id").and_then(|name| self.ids.get(name)) {
                    Some(id) => (200, json!({ "id": id })),
                    None => error(404, "Request_ResourceNotFound"),
                }
            }
            ["v1.0", "users", _, "presence", _] if self.unavailable_writes > 0 => {
                self.unavailable_writes -= 1;
                error(503, "ServiceUnavailable")
            }
            ["v1.0", "users", id, "presence", action] => self.change_session(id, action, &request.json()),
            _ => error(400, "BadRequest"),
        };
        (status, "", body.to_string())
    }

    fn log_in(&self, form: &str) -> (u16, Value) {
        if self.is_revoked || !form.contains(&format!("client_secret={SECRET}&")) {
            return (401, json!({ "error": "invalid_client", "error_codes": [7_000_215] }));
        }
        (200, json!({ "token_type": "Bearer", "expires_in": 3599, "access_token": "token" }))
    }

    fn page_of_users(&mut self, query: &str) -> (u16, Value) {
        self.lookups += 1;
        let first: usize =
            query.split_once("$skiptoken=").and_then(|(_, first)| first.parse().ok()).unwrap_or(0);
        let users: Vec<_> = self.ids.iter().skip(first).take(PAGE_SIZE)
            .map(|(name, id)| json!({ "id": id, "userPrincipalName": format!("{name}@contoso.test"), "mail": null }))
            .collect();
        let mut page = json!({ "value": users });
        let next = first + PAGE_SIZE;
        if next < self.ids.len() {
            page["@odata.nextLink"] = format!("https://graph.test/v1.0/users?$skiptoken={next}").into();
        }
        (200, page)
    }

    fn presences(&mut self, request: &Value) -> (u16, Value) {
        let Some(ids) = request["ids"].as_array().filter(|ids| ids.len() <= MAX_IDS) else {
            return error(400, "BadRequest");
        };
        let mut presences = Vec::new();
        for id in ids.iter().filter_map(Value::as_str) {
            // The reference does not say what an unknown id gets, but has this value.
            let unknown = ("PresenceUnknown", "PresenceUnknown");
            let (availability, activity) = self.users.get_mut(id).map_or(unknown, User::poll);
            presences.push(json!({
                "id": id,
                "availability": availability,
                "activity": activity,
                "statusMessage": null,
                "outOfOfficeSettings": { "message": null, "isOutOfOffice": false },
            }));
        }
        (200, json!({ "value": presences }))
    }

    fn change_session(&mut self, id: &str, action: &str, request: &Value) -> (u16, Value) {
        let Some(user) = self.users.get_mut(id) else { return error(404, "NotFound") };
        let is_sent = |pair: &Presence| request["availability"] == pair.0 && request["activity"] == pair.1;
        match (action, WRITABLE.into_iter().find(is_sent)) {
            ("setPresence", Some(pair)) => {
                user.application = Some(pair);
                self.written.push((user.name.clone(), pair.1.to_owned()));
            }
            ("clearPresence", _) if user.application.is_none() => return error(404, "NotFound"),
            ("clearPresence", _) => user.application = None,
            _ => return error(400, "BadRequest"),
        }
        user.merge(self.lag);
        (200, json!({}))
    }
}

impl User {
    /// At equal availability the application wins, which is the harder case for a reader.
    fn merge(&mut self, lag: usize) {
        let rank = |presence: &Presence| PRECEDENCE.iter().position(|known| *known == presence.0);
        let merged = self.application.into_iter().chain([self.client]).min_by_key(rank);
        self.coming.push_back((lag, merged.unwrap_or(self.client)));
    }

    /// A presence that began and ended between two polls is never shown.
    fn poll(&mut self) -> Presence {
        while let Some((0, presence)) = self.coming.front().copied() {
            self.coming.pop_front();
            self.shown = presence;
        }
        self.coming.iter_mut().for_each(|(polls, _)| *polls = polls.saturating_sub(1));
        self.shown
    }
}

fn error(status: u16, code: &str) -> (u16, Value) {
    (status, json!({ "error": { "code": code, "message": "..." } }))
}
