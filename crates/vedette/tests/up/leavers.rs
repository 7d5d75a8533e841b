//! What ends when an account is blocked or removed, and when an administrator or a token loses its rights.

use serde_json::{Value, json};
use test_kit::{Phone, Server, until};

use crate::VEDETTE;
use crate::browser::Browser;
use crate::pbx::send;

const OPERATOR: &str = "the-token-of-the-operator";
const ALICE: &str = "/v1/people/alice@vedette.test";

#[test]
fn a_block_or_a_removal_ends_forwards_but_a_ring_group_keeps_its_forwards() {
    let office = Office::start();
    let action =
        |user| office.get(&format!("/v1/call-decision?called={user}@vedette.test"))["action"].clone();
    let is_available = || office.get("/v1/presence/alice@vedette.test")["status"] == "available";
    for user in ["alice", "bob", "carol", "600"] {
        office.forward(user);
        assert_eq!(action(user), "forward", "{user}");
    }
    Phone::new("alice", office.server.sip).register(600);
    until("alice is available", is_available);

    office.ask(OPERATOR, "PATCH", "/v1/people/bob@vedette.test", &json!({ "blocked": true }));
    office.block_alice_and_remove_carol();

    for user in ["alice", "bob", "carol"] {
        until(user, || action(user) == "ring");
    }
    until("alice is offline", || !is_available());
    assert_eq!(action("600"), "forward");
}

#[test]
fn a_token_passes_on_its_end_and_no_right_to_start_calls() {
    let office = Office::start();
    let maker = json!({ "name": "contractor", "role": "administrator", "expires": "1h" });
    let maker = office.ask(OPERATOR, "POST", "/v1/tokens", &maker);

    let made = json!({ "name": "spare", "role": "user", "scope": "bob@vedette.test" });
    let made = office.ask(maker["token"].as_str().unwrap(), "POST", "/v1/tokens", &made);

    assert_eq!(made["ends"], maker["ends"]);
    assert!(made["warning"].is_string());
    let secret = made["token"].as_str().unwrap();
    let (status, refusal) =
        send(&office.server, secret, "POST", "/v1/calls/bob@vedette.test", r#"{"to": "102"}"#);
    assert!(status == 403 && refusal.contains("an administrator made"), "{refusal}");
    let revoked = office.ask(OPERATOR, "DELETE", "/v1/tokens/contractor", &Value::Null);
    assert!(revoked["warning"].to_string().contains("spare"), "{revoked}");
}

#[test]
fn the_invitations_of_a_leaver_end_and_the_tokens_are_named() {
    let office = Office::start();
    let (alice, code) = office.alice_makes_a_token_and_invites_bob();

    office.block_alice_and_remove_carol();
    until("alice is logged out", || !alice.send("GET", "/admin", "").starts_with("HTTP/1.0 200"));

    let fields = format!("code={code}&password=the+leaver+knows+this&again=the+leaver+knows+this");
    let accepted = Browser::of(&office.server).submit(&format!("/invitation?code={code}"), &fields);
    assert!(
        accepted.starts_with("HTTP/1.0 403") && accepted.contains("invitation was used, was"),
        "{accepted}"
    );
    for (method, body) in
        [("PATCH", json!({ "role": "user" })), ("PATCH", json!({ "blocked": true })), ("DELETE", Value::Null)]
    {
        let answer = office.ask(OPERATOR, method, ALICE, &body);
        assert!(answer["warning"].to_string().contains("spare"), "{answer}");
    }
    assert_eq!(office.get("/v1/tokens")["tokens"][0]["name"], "spare");
}

#[test]
fn an_account_that_is_removed_from_the_directory_loses_its_phones_and_forwards() {
    let office = Office::with_directory();
    let action =
        |user| office.get(&format!("/v1/call-decision?called={user}@vedette.test"))["action"].clone();
    office.ask(OPERATOR, "POST", "/v1/people", &json!({ "address": "600@vedette.test", "sip_password": "" }));
    office.forward("600");
    office.forward("alice");
    Phone::new("alice", office.server.sip).register(600);
    assert!(office.get(ALICE)["phones"].is_array());

    office.ask(OPERATOR, "PATCH", ALICE, &json!({ "sip_password": "" }));

    assert_eq!(action("alice"), "ring");
    until("alice has no phone", || office.get(ALICE)["phones"].is_null());
    for change in [json!({ "blocked": true }), json!({ "blocked": false, "reset_login": true })] {
        office.ask(OPERATOR, "PATCH", ALICE, &change);
    }
    assert_eq!([action("alice"), action("600")], ["ring", "forward"]);
    let restored = office.ask(OPERATOR, "PATCH", ALICE, &json!({ "sip_password": "another" }));
    assert_warns(&restored, "0088213000000");
    assert_eq!(action("alice"), "forward");
}

#[test]
fn a_new_password_or_a_reset_ends_the_invitations_of_an_administrator_and_names_the_tokens() {
    for change in [json!({ "sip_password": "another" }), json!({ "reset_login": true })] {
        let office = Office::with_directory();
        let (_, code) = office.alice_makes_a_token_and_invites_bob();
        let link = format!("/invitation?code={code}");
        let is_valid = || Browser::of(&office.server).send("GET", &link, "").starts_with("HTTP/1.0 200");
        assert!(is_valid());

        let answer = office.ask(OPERATOR, "PATCH", ALICE, &change);

        assert!(!is_valid(), "{change}");
        assert_warns(&answer, "spare");
    }
}

#[test]
fn a_new_password_warns_that_phones_stay_registered() {
    let office = Office::with_directory();
    Phone::new("alice", office.server.sip).register(600);

    let answer = office.ask(OPERATOR, "PATCH", ALICE, &json!({ "sip_password": "another" }));

    assert_warns(&answer, "until their registrations expire");
}

#[test]
fn a_block_in_the_accounts_file_is_shown_and_the_erasure_warns_of_the_account() {
    let office = Office::start();

    office.block_alice_and_remove_carol();

    until("the block is shown", || office.get(ALICE)["warning"].to_string().contains("blocks"));
    assert_warns(&office.forward("alice"), "forwards have no effect");
    assert_warns(&office.ask(OPERATOR, "DELETE", ALICE, &Value::Null), "will return");
}

#[test]
fn answers_say_that_a_block_suspends_forwards_and_that_its_end_resumes_them() {
    let office = Office::start();
    let set_blocked = |blocked| office.ask(OPERATOR, "PATCH", ALICE, &json!({ "blocked": blocked }));

    set_blocked(true);

    assert_warns(&office.forward("alice"), "is blocked, so the forwards have no effect");
    assert_warns(&set_blocked(false), "0088213000000");
    assert!(set_blocked(false)["warning"].is_null());
}

#[track_caller]
fn assert_warns(answer: &Value, text: &str) {
    assert!(answer["warning"].to_string().contains(text), "{answer}");
}

/// A server with the accounts of alice and bob.
struct Office {
    server: Server,
    accounts: tempfile::NamedTempFile,
}

impl Office {
    fn start() -> Office {
        let [accounts, config] = [(); 2].map(|()| tempfile::NamedTempFile::new().unwrap());
        std::fs::write(&accounts, staff() + &account("alice") + &account("carol")).unwrap();
        std::fs::write(&config, format!("http.token = '{OPERATOR}'\nauth.accounts = {:?}", accounts.path()))
            .unwrap();
        let server = VEDETTE.up(&["--managers", "1", "--config", config.path().to_str().unwrap()]);
        until("the directory has the people", || {
            send(&server, OPERATOR, "GET", "/v1/people", "").1.contains("carol")
        });
        Office { server, accounts }
    }

    /// The directory has the accounts, and the file is not used.
    fn with_directory() -> Office {
        let [accounts, config] = [(); 2].map(|()| tempfile::NamedTempFile::new().unwrap());
        std::fs::write(&config, format!("http.token = '{OPERATOR}'")).unwrap();
        let path = config.path().to_str().unwrap();
        let server = VEDETTE.up(&["--managers", "1", "--auth", "directory", "--config", path]);
        let office = Office { server, accounts };
        for user in ["alice", "bob"] {
            let person =
                json!({ "address": format!("{user}@vedette.test"), "sip_password": format!("{user}pw") });
            office.ask(OPERATOR, "POST", "/v1/people", &person);
        }
        office
    }

    /// Returns her browser, and the code of the invitation.
    fn alice_makes_a_token_and_invites_bob(&self) -> (Browser<'_>, String) {
        self.ask(OPERATOR, "PATCH", ALICE, &json!({ "role": "administrator" }));
        let mut alice = Browser::of(&self.server);
        alice.submit("/login", "account=alice@vedette.test&password=alicepw");
        alice.submit("/admin/tokens", "name=spare&role=administrator");
        let invited = alice.submit("/admin/person?of=bob@vedette.test", "do=invite");
        (alice, invited[invited.find("vdt_").expect("a code")..][..47].to_owned())
    }

    fn forward(&self, user: &str) -> Value {
        let rules = json!({ "forward": { "default": { "always": "0088213000000" } } });
        self.ask(OPERATOR, "PUT", &format!("/v1/call-rules/{user}@vedette.test"), &rules)
    }

    fn block_alice_and_remove_carol(&self) {
        std::fs::write(&self.accounts, staff() + &account("alice") + "blocked = true\n").unwrap();
    }

    fn get(&self, path: &str) -> Value {
        self.ask(OPERATOR, "GET", path, &Value::Null)
    }

    fn ask(&self, token: &str, method: &str, path: &str, body: &Value) -> Value {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let (status, answer) = send(&self.server, token, method, path, &body);
        assert!(status < 300, "{method} {path}: {answer}");
        serde_json::from_str(&answer).unwrap()
    }
}

/// Enough accounts that the removal of one account takes effect at once.
fn staff() -> String {
    (101..120).map(|number| account(&number.to_string())).chain([account("bob")]).collect()
}

fn account(name: &str) -> String {
    format!("[[account]]\nuri = 'sip:{name}@vedette.test'\npassword = '{name}pw'\n")
}
