//! The users of one office, and a check for each kind of their stored state. In all texts `#` stands for the office's number.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use serde_json::{Value, json};
use sha2::Sha256;
use sip::{Message, Name};
use test_kit::{Dialog, Phone, Server, pidf, tag};

use super::fixture::address;
use super::http::{self, WebServer};

pub struct Office {
    number: u8,
    /// This office's part of `known.json`.
    pub known: Value,
    phones: BTreeMap<String, Phone>,
    /// By the user of the phone, with the CSeq of the last NOTIFY that the release sent.
    dialogs: BTreeMap<String, (Dialog, u64)>,
}

const WEBHOOK_KEY: &[u8] = b"the key of the helpdesk's webhook";
const PRESENCE: &str = "Event: presence\r\n";
const LAMP: &str = "Event: dialog\r\n";
const KEYS: &str = "Event: as-feature-event\r\n";
const LIST: &str = "Event: presence\r\nSupported: eventlist\r\n\
    Accept: multipart/related, application/rlmi+xml, application/pidf+xml\r\n";
const LIST_IN_BODY: &str = "Require: recipient-list-subscribe\r\nContent-Disposition: recipient-list\r\n\
    Content-Type: application/resource-lists+xml\r\n";
/// The watcher, the watched user or list, and the headers of each stored subscription.
const SUBSCRIPTIONS: [(&str, &str, &str); 8] = [
    ("bob", "alice#", PRESENCE),
    ("eve", "carol#", PRESENCE),
    ("lamp", "alice#", LAMP),
    ("frank", "frank#", KEYS),
    ("grace", "grace#", KEYS),
    ("team-watcher", "team#", LIST),
    ("own-watcher", "friends#", LIST),
    ("body-watcher", "rls#", LIST),
];

impl Office {
    pub fn new(number: u8, known: &Value, sip: SocketAddr) -> Office {
        let entries = |name: &str| known[name].as_object().expect("a map").iter();
        let phones = entries("phones").map(|(user, at)| {
            let name = format!("{user}{number}").leak();
            (user.clone(), Phone::at(address(at), name, sip).with_cseq(100).keeping_requests())
        });
        let dialogs = entries("dialogs").map(|(user, known)| {
            let [call_id, to, target] = ["call_id", "to", "target"].map(|name| text(&known[name]).to_owned());
            let routes = list(&known["routes"]).iter().map(|route| text(route).to_owned()).collect();
            let cseq = known["notify_cseq"].as_u64().expect("a number");
            (user.clone(), (Dialog { call_id, to, routes, target }, cseq))
        });
        Office { number, known: known.clone(), phones: phones.collect(), dialogs: dialogs.collect() }
    }

    /// Returns the entries for an accounts file.
    pub fn accounts(&self) -> String {
        let entry = |name: &str| {
            let aliases =
                if name.starts_with("dave") { self.fill("\"sip:10#@vedette.test\"") } else { String::new() };
            format!(
                "[[account]]\nuri = \"sip:{name}@vedette.test\"\npassword = \"{name}pw\"\naddresses = [{aliases}]\n"
            )
        };
        let without_phone = ["judy#", "ken#"].map(|user| entry(&self.fill(user)));
        self.phones.values().map(|phone| entry(phone.name)).chain(without_phone).collect()
    }

    /// Replaces each stored dialog by a new one.
    pub fn subscribe_again(&mut self) {
        for (user, whom, headers) in SUBSCRIPTIONS {
            let answer = match user {
                "body-watcher" => {
                    let list = text(&self.xcap("resource-lists")["document"]).to_owned();
                    self.subscribe(user, whom, &format!("{headers}{LIST_IN_BODY}"), &list)
                }
                _ => self.subscribe(user, whom, headers, ""),
            };
            assert_eq!(answer.status(), Some(200), "{user}");
            self.dialogs.insert(user.to_owned(), (Dialog::of(&answer), 0));
        }
    }

    /// Reads every kind of state, and changes nothing.
    pub fn assert_contents(&self, server: &Server, web: SocketAddr) {
        self.assert_states(server);
        self.assert_rules_and_lists(server);
        self.assert_xcap_documents(server);
        self.assert_call_rules(server);
        self.assert_calendars(server, web);
        self.assert_connectors(server, web);
        self.assert_deleted_history(server);
    }

    pub fn assert_whole_record(&self, server: &Server) {
        let day = if self.number == 1 { "2025-01-07" } else { "2025-01-08" };
        assert_eq!(
            self.history(server, "ivan#"),
            ["2025-01-06 First day", "2025-01-06 ", &format!("{day} Later day")]
        );
        assert_eq!(self.history(server, "heidi#"), [format!("{day} Back at work")]);
    }

    /// Uses every kind of state as phones and other systems do.
    pub fn assert_effects(&mut self, server: &Server, web: &mut WebServer) {
        self.assert_dialogs_continue();
        self.assert_pending_watcher_is_approved(server);
        self.assert_stored_lists_are_followed(server);
        self.assert_connectors_report(server, web);
        self.assert_rules_apply();
        self.assert_registration_and_mailbox();
        self.assert_messages_are_delivered();
        self.assert_meetings_are_shown();
    }

    fn assert_states(&self, server: &Server) {
        let counts = json!({ "publications": 2, "sources": 1, "bindings": 1 });
        let alice = json!({ "counts": counts, "notes": ["On the phone", "Besprechung", "At work"] });
        self.assert_has(server, "/v1/presence/alice#@vedette.test", alice);
        let source = &self.get(server, "/v1/presence/alice#@vedette.test/sources")["sources"][0];
        self.assert_fields(source, json!({ "source": "büro", "status": "away", "expires": 0 }));
        // A permanent status, the do-not-disturb key, and an alias.
        self.assert_has(server, "/v1/presence/carol#@vedette.test", json!({ "notes": ["Write to me"] }));
        self.assert_has(server, "/v1/presence/grace#@vedette.test", json!({ "status": "donotdisturb" }));
        self.assert_has(
            server,
            "/v1/presence/10#@vedette.test",
            json!({ "presentity": "sip:dave#@vedette.test" }),
        );
    }

    fn assert_rules_and_lists(&self, server: &Server) {
        let rules = json!([
            { "id": "no-eve", "watchers": ["sip:eve#@vedette.test"], "handling": "block" },
            { "id": "little", "watchers": ["sip:frank#@vedette.test"], "handling": "allow", "shows": ["availability"] },
        ]);
        self.assert_has(server, "/v1/rules/alice#@vedette.test", json!({ "rules": rules }));
        let rule = &self.get(server, "/v1/rules/@vedette.test")["rules"][usize::from(self.number) - 1];
        self.assert_fields(
            rule,
            json!({ "id": "office#", "watchers": ["sip:grace#@vedette.test"], "handling": "block" }),
        );
        let entries = ["sip:alice#@vedette.test", "sip:carol#@vedette.test"];
        self.assert_has(server, "/v1/lists/team#@vedette.test", json!({ "entries": entries }));
    }

    /// Clients keep the entity-tags, and edit by position, so both the tags and the bytes must stay.
    fn assert_xcap_documents(&self, server: &Server) {
        for usage in ["pres-rules", "resource-lists", "rls-services", "pidf-manipulation"] {
            let known = self.xcap(usage);
            let read = http::get(server, text(&known["path"]));
            assert_eq!((&*read.body, read.header("ETag")), (text(&known["document"]), text(&known["tag"])));
        }
    }

    fn assert_call_rules(&self, server: &Server) {
        let forward = json!({ "busy": [{ "to": "201" }], "no_answer": [{ "after": 25, "to": "sip:voicemail@vedette.test" }] });
        let rules = json!({ "forward": { "default": forward }, "ring_through": ["_3XX"], "time_zone": "Europe/Vienna" });
        self.assert_has(server, "/v1/call-rules/alice#@vedette.test", rules);
        for (called, caller, decision) in [
            (
                "alice#",
                100,
                json!({ "action": "ring", "if_busy": "sip:201@vedette.test", "answer_seconds": 25 }),
            ),
            ("alice#", 300, json!({ "action": "ring", "if_busy": "" })),
            // These two pressed a key.
            ("frank#", 100, json!({ "action": "forward", "target": "sip:202@vedette.test" })),
            ("grace#", 100, json!({ "action": "refuse" })),
        ] {
            self.assert_has(
                server,
                &format!("/v1/call-decision?called={called}@vedette.test&caller={caller}"),
                decision,
            );
        }
    }

    fn assert_calendars(&self, server: &Server, web: SocketAddr) {
        let meeting = json!({ "from": "2025-02-01T09:00:00Z", "until": "2105-02-01T09:00:00Z", "title": "Budget", "away": false });
        let sent = json!({ "do_not_disturb": true, "shows_titles": true, "busy": [meeting] });
        self.assert_has(server, "/v1/calendars/judy#@vedette.test", sent);
        let url = format!("http://{web}/ken#.ics");
        let published = json!({ "url": url, "owner": ["ken@mail.test"], "time_zone": "Europe/Berlin" });
        self.assert_has(server, "/v1/calendars/ken#@vedette.test", published);
    }

    fn assert_connectors(&self, server: &Server, web: SocketAddr) {
        let url = |path| format!("http://{web}/{path}");
        for (name, settings) in [
            ("helpdesk#", json!({ "kind": "webhook", "domains": [], "url": url("helpdesk#") })),
            ("doors#", json!({ "kind": "http", "domains": ["vedette.test"], "url": url("doors#/{user}") })),
            ("teams#", json!({ "kind": "graph", "client_id": "teams-client", "login_url": url("login") })),
            ("tenant#", json!({ "kind": "http", "domains": ["lab.test"], "url": "http://localhost:9462/" })),
        ] {
            self.assert_has(server, &format!("/v1/connectors/{name}"), settings);
        }
    }

    fn assert_deleted_history(&self, server: &Server) {
        assert_eq!(self.history(server, "ivan#")[0], "2025-01-06 First day");
        let history = self.history(server, "heidi#");
        assert!(!history.concat().contains("At the doctor"), "{history:?}");
        let export = http::get(server, "/v1/history?domain=vedette.test").body;
        assert!(export.contains("First day") && !export.contains("At the doctor"), "{export}");
    }

    /// The watchers get a change of the stored publication without a refresh, and the whole state after a refresh.
    fn assert_dialogs_continue(&mut self) {
        let (old_tag, changed) =
            (text(&self.known["tags"]["publication"]).to_owned(), self.fill("Changed #"));
        let alice = self.phone("alice");
        tag(&alice.publish(&old_tag, 600, &pidf(alice.name, "open", &changed)));

        for user in ["bob", "team-watcher", "own-watcher", "body-watcher"] {
            self.notified_in_dialog(user, &["Changed #"]);
        }
        for (user, texts) in [
            ("bob", &["Changed #", "Besprechung"][..]),
            ("lamp", &["confirmed"]),
            ("frank", &["<forwardTo>202<"]),
            ("grace", &["<doNotDisturbOn>true<"]),
            ("team-watcher", &["sip:team#@", "Changed #", "Write to me"]),
            ("own-watcher", &["sip:friends#@", "Changed #", "Write to me"]),
            ("body-watcher", &["sip:rls#@", "Changed #", "Write to me"]),
        ] {
            self.refresh(user);
            self.notified_in_dialog(user, texts);
        }
    }

    fn assert_pending_watcher_is_approved(&mut self, server: &Server) {
        self.refresh("eve");
        let notify = self.notified_in_dialog("eve", &[]);
        assert!(notify.text(Name::SubscriptionState).is_some_and(|state| state.starts_with("pending")));

        self.edit_xcap(server, "pres-rules", "auth-policy", ">confirm<", ">allow<");

        while !self
            .notified_in_dialog("eve", &[])
            .text(Name::SubscriptionState)
            .unwrap_or_default()
            .starts_with("active")
        {}
    }

    fn assert_stored_lists_are_followed(&mut self, server: &Server) {
        let entries = r#"{"entries": ["grace#@vedette.test"]}"#;
        let put =
            http::request(server, "PUT", &self.fill("/v1/lists/team#@vedette.test"), "", &self.fill(entries));
        assert_eq!(put.status(), 200, "{put:?}");
        self.edit_xcap(server, "resource-lists", "resource-lists", "sip:carol", "sip:grace");

        self.notified_in_dialog("team-watcher", &["sip:grace#@", "Do not disturb"]);
        self.notified_in_dialog("own-watcher", &["sip:grace#@", "Do not disturb"]);
    }

    /// The API shows neither the secrets of a connector nor who set it.
    fn assert_connectors_report(&self, server: &Server, web: &mut WebServer) {
        let (path, note) =
            (self.fill("/v1/presence/ivan#@vedette.test/sources/portal"), self.fill("Reported #"));
        let source = json!({ "status": "away", "note": note }).to_string();
        assert_eq!(http::request(server, "PUT", &path, "", &source).status(), 200);

        let webhook = web.received(&self.fill("POST /helpdesk#"), &note);
        let mut mac = Hmac::<Sha256>::new_from_slice(WEBHOOK_KEY).expect("HMAC takes any key");
        mac.update(
            [webhook.header("webhook-id"), webhook.header("webhook-timestamp"), &webhook.body]
                .join(".")
                .as_bytes(),
        );
        assert_eq!(
            webhook.header("webhook-signature"),
            format!("v1,{}", STANDARD.encode(mac.finalize().into_bytes()))
        );
        let door = web.received(&self.fill("PUT /doors#/ivan#"), &note);
        assert_eq!(door.header("Authorization"), "Bearer door-key");

        let inner =
            json!({ "kind": "http", "domains": ["lab.test"], "url": format!("http://{}/", web.address) });
        let refused =
            http::request(server, "PUT", &self.fill("/v1/connectors/tenant#"), "", &inner.to_string());
        assert!(refused.body.contains("is not public"), "it is no longer a tenant's: {refused:?}");
    }

    fn assert_rules_apply(&mut self) {
        // A wrong password is answered 403 too, so both blocked users get a 200 first.
        assert_eq!(self.subscribe("eve", "bob#", PRESENCE, "").status(), Some(200));
        assert_eq!(self.subscribe("grace", "grace#", PRESENCE, "").status(), Some(200));
        assert_eq!(self.subscribe("eve", "alice#", PRESENCE, "").status(), Some(403), "the rule of alice");
        assert_eq!(
            self.subscribe("grace", "bob#", PRESENCE, "").status(),
            Some(403),
            "the rule of the domain"
        );
        assert_eq!(self.subscribe("frank", "alice#", PRESENCE, "").status(), Some(200));
        let document = body(&self.phone("frank").notified_of("<basic>open<"));
        assert!(!document.contains("Changed") && !document.contains("Besprechung"), "{document}");
    }

    fn assert_registration_and_mailbox(&mut self) {
        let alice = self.phone("alice");
        let (bindings, contact) = (alice.bindings(), format!("sip:{}@{}", alice.name, alice.address()));
        assert!(bindings.len() == 1 && bindings[0].contains(&contact), "{bindings:?}");
        assert_eq!(self.subscribe("frank", "frank#", "Event: message-summary\r\n", "").status(), Some(200));
        self.phone("frank").notified_of("Voice-Message: 2/8");
    }

    fn assert_messages_are_delivered(&mut self) {
        let sender = self.fill("<sip:bob#@vedette.test>");
        let dave = self.phone("dave");

        assert_eq!(dave.register(600).status(), Some(200));

        let first = dave.accept("MESSAGE");
        let mut later = std::iter::repeat_with(|| dave.accept("MESSAGE"));
        let second = later.find(|message| message.call_id() != first.call_id()).expect("it has no end");
        for (message, text) in [(first, "Call me back"), (second, "It is urgent")] {
            assert_eq!((&*body(&message), message.text(Name::ContentType)), (text, Some("text/plain")));
            assert!(message.text(Name::From).is_some_and(|from| from.starts_with(&sender)));
            let date = String::from_utf8_lossy(message.extension("Date").unwrap_or_default());
            assert!(date.contains("Jan 2025"), "{date}");
        }
    }

    /// Both meetings began after the release had stopped. That of ken is on the web server.
    fn assert_meetings_are_shown(&mut self) {
        for (whom, note) in [("judy#", "Do not disturb: Budget"), ("ken#", "Workshop")] {
            assert_eq!(self.subscribe("carol", whom, PRESENCE, "").status(), Some(200));
            self.phone("carol").notified_of(note);
        }
    }

    fn subscribe(&mut self, user: &str, whom: &str, headers: &str, body: &str) -> Message {
        let target = self.fill(&format!("sip:{whom}@vedette.test"));
        let phone = self.phone(user);
        let call_id = format!("new-{}-{}", phone.name, phone.cseq());
        phone.subscribe_with(
            &Dialog { call_id, to: format!("<{target}>"), routes: Vec::new(), target },
            headers,
            body,
        )
    }

    fn refresh(&mut self, user: &str) {
        let (.., headers) =
            SUBSCRIPTIONS.into_iter().find(|(watcher, ..)| *watcher == user).expect("a watcher");
        let phone = self.phones.get_mut(user).expect("the user has a phone");
        assert_eq!(
            phone.subscribe_with(&self.dialogs[user].0, headers, "").status(),
            Some(200),
            "{}",
            phone.name
        );
    }

    /// Waits for a NOTIFY with all these texts in the user's dialog.
    fn notified_in_dialog(&self, user: &str, texts: &[&str]) -> Message {
        let (dialog, last_cseq) = &self.dialogs[user];
        // Shown if the test fails, because the phone does not know what it waits for.
        println!("{user}{} waits for {texts:?}", self.number);
        loop {
            let notify = self.phones[user].notified();
            if notify.call_id() == dialog.call_id
                && texts.iter().all(|text| body(&notify).contains(&self.fill(text)))
            {
                assert_eq!(notify.text(Name::From), Some(&*dialog.to));
                let cseq = u64::from(notify.cseq().expect("a NOTIFY has a CSeq").number);
                assert!(cseq > *last_cseq, "CSeq {cseq} after {last_cseq}");
                return notify;
            }
        }
    }

    /// Replaces a text in a document, on the condition of the entity-tag that the release gave.
    fn edit_xcap(&self, server: &Server, usage: &str, subtype: &str, old: &str, new: &str) {
        let known = self.xcap(usage);
        let headers =
            format!("If-Match: {}\r\nContent-Type: application/{subtype}+xml\r\n", text(&known["tag"]));
        let put = http::request(
            server,
            "PUT",
            text(&known["path"]),
            &headers,
            &text(&known["document"]).replace(old, new),
        );
        assert_eq!(put.status(), 200, "{put:?}");
    }

    fn xcap(&self, usage: &str) -> &Value {
        let mut documents = list(&self.known["xcap"]).iter();
        documents.find(|known| text(&known["path"]).contains(usage)).expect("each usage has a document")
    }

    /// Returns the day and the note of each change.
    fn history(&self, server: &Server, user: &str) -> Vec<String> {
        let history = self.get(server, &format!("/v1/history/{user}@vedette.test"));
        let line = |change: &Value| format!("{:.10} {}", text(&change["at"]), text(&change["note"]));
        list(&history["changes"]).iter().map(line).collect()
    }

    #[track_caller]
    pub fn assert_has(&self, server: &Server, path: &str, fields: Value) {
        self.assert_fields(&self.get(server, path), fields);
    }

    /// Later releases may add fields.
    #[track_caller]
    pub fn assert_fields(&self, actual: &Value, fields: Value) {
        let fields: BTreeMap<String, Value> =
            serde_json::from_str(&self.fill(&fields.to_string())).expect("a map");
        for (name, expected) in fields {
            assert_eq!(actual[&name], expected, "`{name}` of {actual}");
        }
    }

    fn get(&self, server: &Server, path: &str) -> Value {
        http::get(server, &self.fill(path)).json()
    }

    fn phone(&mut self, user: &str) -> &mut Phone {
        self.phones.get_mut(user).expect("the user has a phone")
    }

    pub fn fill(&self, text: &str) -> String {
        text.replace('#', &self.number.to_string())
    }
}

fn body(message: &Message) -> String {
    String::from_utf8_lossy(&message.body()).into_owned()
}

pub fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

pub fn list(value: &Value) -> &[Value] {
    value.as_array().expect("a list")
}
