//! Invitations, passwords of the pages, sessions, roles and single sign-on.
//!
//!     npm install --prefix /tmp/oidc oidc-provider
//!     OIDC_PROVIDER=/tmp/oidc cargo test -p vedette --test pages login:: -- --include-ignored

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};
use test_kit::http;

use crate::{Site, TOKEN};

const ANNA: &str = "bob@vedette.test";
const PASSWORD: &str = "correct horse battery";
const BETTER: &str = "an even better password";

/// The process of `provider.mjs`.
struct Provider(Child);

#[test]
fn an_invited_person_sets_a_password_once_and_manages_the_sessions() {
    // On a busy machine a hash can outlast its request. The password may be stored or not, so the test begins again.
    let mut outages = Vec::new();
    for _ in 0..3 {
        let Some(site) = Site::start() else { return };
        let Err(page) = use_invitation(site) else { return };
        outages.push(page);
    }
    panic!("no attempt was answered in time: {outages:?}");
}

fn use_invitation(mut site: Site) -> Result<(), String> {
    site.request(
        "PATCH",
        &format!("people/{ANNA}"),
        json!({ "name": "Anna <b>", "email": "anna@mail.test" }),
    );
    site.request("POST", "people", json!({ "address": "no-account@vedette.test" }));
    site.browser.open_url(&site.invitation("no-account@vedette.test"));
    site.set_password(PASSWORD, PASSWORD, "Set the password and log in")?;
    site.browser.shows(&["has no account for phones"]);
    site.was_refused_with(403);
    let link = site.invitation(ANNA);

    site.browser.open_url(&link);
    site.browser.shows(&["Welcome, Anna <b>"]);
    site.browser.look_at("invitation");
    for (first, second, problem) in
        [(PASSWORD, BETTER, "passwords differ"), ("aaaabbbbcccc", "aaaabbbbcccc", "different characters")]
    {
        site.set_password(first, second, "Set the password and log in")?;
        site.browser.shows(&[problem]);
        site.was_refused_with(400);
    }
    site.set_password(PASSWORD, PASSWORD, "Set the password and log in")?;
    assert_eq!(site.browser.path(), "/me", "{}", site.browser.text());
    site.browser.open_url(&link);
    site.browser.shows(&["This invitation is not valid"]);
    site.was_refused_with(404);

    site.log_in_as("anna@mail.test", BETTER);
    site.browser.shows(&["password is wrong"]);
    site.was_refused_with(403);
    for account in ["Anna@mail.test", "bob"] {
        site.browser.forget_cookies();
        site.log_in_as(account, PASSWORD);
        assert_eq!(site.browser.path(), "/me", "{account}: {}", site.browser.text());
    }
    site.browser.follow("link", "Anna <b>");
    site.browser.shows(&["by invitation", "by password", "This browser"]);
    site.browser.look_at("account");
    assert_eq!(site.sessions(ANNA), 3);
    site.browser.follow("button", "End all other sessions");
    assert_eq!(site.sessions(ANNA), 1);

    site.browser.fill("textbox", "Present password", BETTER);
    site.set_password(BETTER, BETTER, "Change the password")?;
    site.browser.shows(&["present password is wrong"]);
    site.was_refused_with(403);
    site.browser.fill("textbox", "Present password", PASSWORD);
    site.set_password(BETTER, BETTER, "Change the password")?;
    site.browser.shows(&["The password is changed"]);
    site.browser.follow("button", "Log out");
    assert_eq!(site.sessions(ANNA), 0);
    site.log_in_as(ANNA, BETTER);
    assert_eq!(site.browser.path(), "/me");
    site.ends();
    Ok(())
}

#[test]
fn a_session_follows_the_role_and_ends_with_its_pass_or_token() {
    let Some(mut site) = Site::start() else { return };
    let alice = "people/alice@vedette.test";
    site.log_in();

    site.request("PATCH", alice, json!({ "role": "administrator" }));
    site.comes_to("/admin");
    site.browser.shows(&["Integrations", "Audit log"]);
    site.request("PATCH", alice, json!({ "role": "reception" }));
    site.comes_to("/reception");
    assert!(!site.browser.text().contains("Integrations"));
    site.request("DELETE", &format!("{alice}/sessions"), Value::Null);
    site.comes_to("/login");

    let token = site.request("POST", "tokens", json!({ "name": "lobby", "role": "screen" }));
    site.browser.log_in_with_token(token["token"].as_str().unwrap());
    assert_eq!(site.browser.path(), "/wall");
    site.request("DELETE", "tokens/lobby", Value::Null);
    site.browser.open("/home");
    assert_eq!(site.browser.path(), "/login");
}

#[test]
#[ignore = "needs node, and oidc-provider in the folder OIDC_PROVIDER"]
fn a_person_logs_in_at_a_real_provider_by_a_verified_mail_address_or_an_invitation() {
    let Some(mut site) = Site::start_with("[manager]\nissuer_networks = [\"127.0.0.2/32\"]\n") else {
        return;
    };
    let (_provider, url) = Provider::start(&format!("http://{}/login/callback", site.server.http));
    let issuer = json!({ "url": url, "client_id": "vedette", "client_secret": "a s+cret/of:ours" });
    site.request("PATCH", "tenants/vedette.test", json!({ "issuer": issuer }));
    site.request("PATCH", &format!("people/{ANNA}"), json!({ "name": "Anna", "email": "anna@mail.test" }));
    site.request(
        "POST",
        "people",
        json!({ "address": "802@vedette.test", "name": "Bert", "role": "reception" }),
    );

    site.browser.open("/login?next=%2Faccount");
    site.browser.look_at("login-provider");
    for (account, problem) in [("cancel", "was cancelled"), ("unverified", "no verified mail address")] {
        site.sign_on(account);
        site.browser.shows(&[problem]);
        site.was_refused_with(403);
    }
    site.sign_on("anna");
    site.browser.shows(&[ANNA, "by single sign-on"]);
    site.browser.follow("button", "Log out");
    site.sign_on("successor");
    site.browser.shows(&["logs in with another account"]);
    site.was_refused_with(403);

    let link = site.invitation("802@vedette.test");
    site.browser.open_url(&link);
    site.browser.look_at("invitation-provider");
    site.sign_on("anna");
    site.browser.shows(&["belongs to another person"]);
    site.was_refused_with(403);
    site.sign_on("bert");
    assert_eq!(site.browser.path(), "/reception");
    site.browser.follow("button", "Log out");
    site.sign_on("bert");
    assert_eq!(site.browser.path(), "/reception");
    for (url, status) in
        [(link, 404), (format!("http://{}/login/callback?code=x&state=y", site.server.http), 400)]
    {
        site.browser.open_url(&url);
        site.was_refused_with(status);
    }
    site.ends();
}

impl Site {
    /// Sends a request with the operator's token, and returns the JSON of its success.
    #[track_caller]
    fn request(&self, method: &str, path: &str, body: Value) -> Value {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let headers = http::bearer(TOKEN) + "Content-Type: application/json\r\n";
        let response = http::send(self.server.http, method, &format!("/v1/{path}"), &headers, &body);
        assert!((200..300).contains(&response.status()), "{method} {path}: {response}");
        serde_json::from_str(&response.body).unwrap_or_default()
    }

    fn invitation(&self, address: &str) -> String {
        let invited = self.request("POST", &format!("people/{address}/invitation"), Value::Null);
        invited["link"].as_str().unwrap().to_owned()
    }

    pub fn sessions(&self, address: &str) -> usize {
        self.request("GET", &format!("people/{address}/sessions"), Value::Null)["sessions"]
            .as_array()
            .unwrap()
            .len()
    }

    fn log_in_as(&mut self, account: &str, password: &str) {
        self.browser.open("/login");
        self.browser.fill("textbox", "Account", account);
        self.browser.fill("textbox", "Password", password);
        self.browser.follow("button", "Log in");
    }

    /// Fails with the text of the page after 503 or 504.
    fn set_password(&mut self, password: &str, again: &str, button: &str) -> Result<(), String> {
        self.browser.fill("textbox", "New password at least 12 characters", password);
        self.browser.fill("textbox", "New password again", again);
        self.browser.load_once(|browser| browser.click("button", button));
        let status = self.browser.evaluate("performance.getEntriesByType('navigation')[0].responseStatus");
        if matches!(status.as_u64(), Some(503 | 504)) { Err(self.browser.text()) } else { Ok(()) }
    }

    /// Waits until the first page of the session is this one, and opens that page. An instance uses a check for 2 s.
    fn comes_to(&mut self, path: &str) {
        self.browser.open("/login");
        let is_first = format!("new URL((await fetch('/home')).url).pathname === '{path}'");
        self.browser.evaluate(&format!(
            "(async () => {{ while (!({is_first})) await new Promise(go => setTimeout(go, 200)); }})()"
        ));
        self.browser.open("/home");
        assert_eq!(self.browser.path(), path);
    }

    fn sign_on(&mut self, account: &str) {
        let loaded = "new Promise(go => document.readyState === 'complete' ? go() : addEventListener('load', () => go()))";
        self.browser.click("button", "Single sign-on");
        self.browser.waits_for("Choose an account");
        self.browser.evaluate(loaded);
        self.browser.click("link", account);
        self.browser.waits_until("document.title.includes('Vedette')");
        self.browser.evaluate(loaded);
    }
}

impl Provider {
    /// Returns the provider and its issuer.
    fn start(redirect_uri: &str) -> (Provider, String) {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/pages/provider.mjs");
        let folder = std::env::var("OIDC_PROVIDER").expect("OIDC_PROVIDER is set");
        let mut node = Command::new("node");
        let mut provider = Provider(
            node.args([script, &folder, redirect_uri]).stdout(Stdio::piped()).spawn().expect("node starts"),
        );
        let mut lines = BufReader::new(provider.0.stdout.as_mut().unwrap()).lines().map_while(Result::ok);
        let issuer = lines
            .find_map(|line| line.strip_prefix("issuer ").map(str::to_owned))
            .expect("the provider starts");
        (provider, issuer)
    }
}

impl Drop for Provider {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
