//! The web pages in headless Chromium, with the real binary and phones. Without a browser in PATH the tests say so and end.
//!
//!     PICTURES=/tmp/pictures cargo test -p vedette --test pages      # also takes pictures of every page

mod admin;
mod browser;
mod cluster;
mod login;
mod reception;

use std::net::SocketAddr;
use std::path::Path;

use browser::Browser;
use serde_json::{Value, json};
use sip::Name;
use tempfile::TempDir;
use test_kit::{Binary, Phone, Server, free_address, pidf, tag, until};

static VEDETTE: Binary = Binary::new(env!("CARGO_BIN_EXE_vedette"));

const TOKEN: &str = "the-token-of-the-operator";
/// A name that does not fit into a column.
const LONG: &str = "maximiliane.von-hohenlohe-schillingsfuerst-zu-waldenburg";

/// A cluster with some accounts, and a browser for its pages.
struct Site {
    browser: Browser,
    server: Server,
    folder: TempDir,
}

impl Site {
    /// Returns `None` if there is no browser.
    fn start() -> Option<Site> {
        Site::start_with("")
    }

    fn start_with(settings: &str) -> Option<Site> {
        // Alice decides who may watch.
        Site::start_with_accounts(settings, ["approve = \"ask\"\n", "", ""])
    }

    /// `lines`: further lines in the accounts of alice, bob and [`LONG`].
    fn start_with_accounts(settings: &str, lines: [&str; 3]) -> Option<Site> {
        let program = browser::program()?;
        let folder = tempfile::tempdir().expect("a folder");
        let [accounts, config] = ["accounts.toml", "sip.toml"].map(|name| folder.path().join(name));
        let account = |name, more| {
            format!("[[account]]\nuri = \"sip:{name}@vedette.test\"\npassword = \"{name}pw\"\n{more}")
        };
        let known = account("alice", lines[0]) + &account("bob", lines[1]) + &account(LONG, lines[2]);
        std::fs::write(&accounts, known).expect("room for a file");
        std::fs::write(&config, format!("[http]\ntoken = \"{TOKEN}\"\n{settings}")).expect("room for a file");
        let server = serve(folder.path(), free_address(), free_address());
        let browser = Browser::start(program, &format!("http://{}", server.http));
        // The server is ready before it has compared the accounts with the directory. Until then a change of a person gets 404.
        until("the directory has the accounts", || {
            let people = server.try_ctl(&["--json", "people"]);
            people.is_ok_and(|people| ["alice@", "bob@", LONG].iter().all(|user| people.contains(user)))
        });
        Some(Site { browser, server, folder })
    }

    /// Starts the server again after `stop`.
    fn restart(&mut self) {
        self.server = serve(self.folder.path(), self.server.sip, self.server.http);
    }

    fn log_in(&mut self) {
        self.browser.open("/login");
        self.browser.fill("textbox", "Account", "alice");
        self.browser.fill("textbox", "Password", "alicepw");
        self.browser.follow("button", "Log in");
        assert_eq!(self.browser.path(), "/me");
    }

    fn log_in_with_token(&mut self, page: &str) {
        self.browser.open(&format!("/login?next={page}"));
        self.browser.log_in_with_token(TOKEN);
        assert_eq!(self.browser.path(), page);
    }

    /// Returns the JSON of the API.
    fn ctl(&self, args: &[&str]) -> Value {
        let answer = self.server.ctl(&[&["--json"], args].concat());
        serde_json::from_str(&answer).expect("ctl prints JSON")
    }

    /// Asserts that the console has one error since the last call: a page with this status.
    #[track_caller]
    fn was_refused_with(&mut self, status: u16) {
        let errors = self.browser.errors();
        assert!(errors.len() == 1 && errors[0].contains(&status.to_string()), "{errors:#?}");
    }

    /// Asserts that the console has no errors, and that all pages looked right.
    #[track_caller]
    fn ends(mut self) {
        assert_eq!(self.browser.errors(), [""; 0]);
        assert_eq!(self.browser.flaws(), [""; 0]);
    }
}

/// Starts a server with the files and the state in a folder.
fn serve(folder: &Path, sip: SocketAddr, http: SocketAddr) -> Server {
    let files = ["accounts.toml", "sip.toml", "data"].map(|name| folder.join(name));
    let [accounts, config, data] = files.each_ref().map(|file| file.to_str().expect("a plain path"));
    let flags = ["--managers", "1", "--accounts", accounts, "--config", config, "--data", data];
    VEDETTE.up_at(sip, http, &flags)
}

#[test]
fn a_person_logs_in_sets_a_status_and_logs_out() {
    let Some(mut site) = Site::start() else { return };

    site.browser.open("/me");
    assert_eq!(site.browser.path(), "/login?next=%2Fme");
    assert!(!site.browser.text().contains("Log in with the token"), "the form for tokens is folded");
    site.browser.look_at("login");
    site.browser.fill("textbox", "Account", "alice");
    site.browser.fill("textbox", "Password", "wrong");
    site.browser.follow("button", "Log in");
    site.browser.shows(&["password is wrong"]);
    site.browser.look_at("login-refused");
    site.was_refused_with(403);
    site.browser.fill("textbox", "Password", "alicepw");
    site.browser.follow("button", "Log in");
    site.browser.shows(&["My status", "No phone shows this status", "No change is recorded yet"]);
    site.browser.look_at("me-empty");

    site.browser.fill("textbox", "Note", "Mittagspause");
    site.browser.choose("Until", "in 1 h");
    site.browser.follow("button", "Away");
    site.browser.shows(&["Saved. Others see the new status at once.", "This status ends:", "Web page"]);
    let source = &site.ctl(&["sources", "alice@vedette.test"])["sources"][0];
    assert_eq!((&source["status"], &source["source"]), (&json!("away"), &json!("portal")), "{source}");
    assert!((3_500..=3_600).contains(&source["expires"].as_u64().unwrap()), "{source}");

    site.browser.choose("Until", "a time");
    site.browser.fill("InputTime", "Time", "");
    site.browser.follow("button", "Do not disturb");
    site.was_refused_with(400);
    site.browser.shows(&["The time is missing"]);

    site.server.ctl(&["publish", "alice@vedette.test", "custom", "--note", "In the workshop"]);
    site.browser.waits_until("document.querySelector('.single .label').textContent === 'In the workshop'");

    site.browser.follow("button", "Log out");
    site.browser.open("/me");
    assert_eq!(site.browser.path(), "/login?next=%2Fme");
    site.ends();
}

#[test]
fn a_person_approves_and_blocks_watchers_and_forwards_calls() {
    let Some(mut site) = Site::start() else { return };
    let (mut bob, mut long) = (Phone::new("bob", site.server.sip), Phone::new(LONG, site.server.sip));
    let mut alice = Phone::new("alice", site.server.sip);
    tag(&alice.publish("", 600, &pidf("alice", "open", "at my desk")));
    let state = |phone: &Phone| phone.notified().text(Name::SubscriptionState).unwrap_or_default().to_owned();
    for phone in [&mut bob, &mut long] {
        phone.subscribe("alice");
        assert!(state(phone).starts_with("pending"));
    }

    site.log_in();
    site.browser.shows(&["Waiting for your answer", "bob@vedette.test", "at my desk", "Phone at 127.0.0.1"]);
    site.browser.look_at("me");
    site.browser.follow("button", "Allow bob@vedette.test");
    site.browser.shows(&["Saved. The change applies at once.", "allowed by name"]);
    bob.notified_of("at my desk");
    site.browser.follow("button", "Block bob@vedette.test");
    site.browser.shows(&["Not allowed", "is refused"]);
    while !state(&bob).starts_with("terminated") {}
    site.browser.look_at("me-blocked");
    let rules = site.ctl(&["policy", "alice@vedette.test"]).to_string();
    assert!(rules.contains("bob@vedette.test") && rules.contains("block"), "{rules}");

    site.browser.within("Forward calls").fill("combobox", "If busy", "201");
    // A click on a status also saves the forward.
    site.browser.follow("button", "Chat only");
    site.browser.click("DisclosureTriangle", "Forward differently");
    site.browser.click("DisclosureTriangle", "Away");
    site.browser.evaluate("document.querySelector('[name=away-always]').focus()");
    site.browser.write("+43 1 23456");
    site.browser.look_at("me-forwards");
    site.browser.follow("button", "Save the call settings");
    site.browser.shows(&["calls ring, and go to 201 if the line is busy"]);
    let rules = &site.ctl(&["calls", "alice@vedette.test"])["rules"];
    assert_eq!(rules["forward"]["default"]["busy"][0]["to"], "201", "{rules}");
    assert_eq!(rules["forward"]["away"]["always"][0]["to"], "+43123456", "{rules}");
    site.ends();
}

#[test]
fn a_wallboard_follows_its_people_and_survives_a_lost_connection() {
    let Some(mut site) = Site::start() else { return };
    let publish = |site: &Site, who: &str, status: &str, note: &str| {
        site.server.ctl(&["publish", &format!("{who}@vedette.test"), status, "--note", note]);
    };
    let team: Vec<_> =
        ["alice", "bob", LONG, "carol", "dave", "erin"].map(|name| format!("{name}@vedette.test")).into();
    let team: Vec<_> =
        ["list", "team@vedette.test"].into_iter().chain(team.iter().map(|name| &**name)).collect();
    site.server.ctl(&team);
    publish(&site, LONG, "custom", "Donaudampfschifffahrtsgesellschaftskapitänsbesprechung");
    publish(&site, "dave", "on-the-phone", "");

    site.log_in_with_token("/wall");
    site.browser.look_at("wall-empty");
    site.browser.fill("textbox", "People and lists", "team");
    site.browser.follow("button", "Show the board");
    site.browser.shows(&["team", "alice", "On the phone", "Donaudampf", "People: 6"]);
    publish(&site, "bob", "away", "Mittagspause");
    site.browser.waits_for("Mittagspause");
    site.browser.look_at("wall");

    site.browser.fill("searchbox", "Search", "mittag");
    site.browser.waits_for("People: 1");
    site.browser.fill("searchbox", "Search", "nobody like this");
    site.browser.waits_for("Nobody matches the search.");
    site.browser.look_at("wall-nobody");
    site.browser.fill("searchbox", "Search", "");
    site.browser.waits_for("People: 6");
    assert_eq!(site.browser.errors(), [""; 0]);

    site.server.stop();
    site.browser.waits_for("No connection. This is the state of");
    site.browser.look_at("wall-lost");
    site.restart();
    publish(&site, "erin", "chat", "Missed meanwhile");
    site.browser.waits_for("Missed meanwhile");
    site.browser.waits_until("document.getElementById('connection').hidden");
    let errors = site.browser.errors();
    // After a refused stream the page asks for itself, to learn whether its session has ended.
    let is_attempt = |error: &String| error.contains("/events?of=team&") || error.ends_with("/wall?of=team");
    assert!(
        errors.iter().all(|error| error.contains("Failed to load resource") && is_attempt(error)),
        "only attempts to connect: {errors:#?}"
    );
    site.ends();
}

#[test]
fn the_wallboard_of_a_user_needs_no_phone_and_ends_with_the_account() {
    let Some(mut site) = Site::start() else { return };
    site.server.ctl(&["publish", "bob@vedette.test", "away", "--note", "Mittagspause"]);
    site.server.ctl(&["policy", &format!("{LONG}@vedette.test"), "confirm", "alice@vedette.test"]);
    site.log_in();
    assert_eq!(site.sessions("alice@vedette.test"), 1);

    // A page without an origin is another site.
    let link = format!("<a href='http://{}/wall?of=bob+{LONG}'>The board</a>", site.server.http);
    site.browser.open_url(&format!("data:text/html,{link}"));
    site.browser.follow("link", "The board");
    site.browser.shows(&["Log out", "Mittagspause", "not allowed yet"]);
    site.browser.look_at("wall-of-user");
    site.server.ctl(&["policy", "bob@vedette.test", "block", "alice@vedette.test"]);
    site.browser.waits_for("not visible");

    let accounts = site.folder.path().join("accounts.toml");
    let changed =
        std::fs::read_to_string(&accounts).expect("the file is there").replace("alicepw", "another");
    std::fs::write(&accounts, changed).expect("room for a file");
    site.browser.waits_until("location.pathname === '/login'");
    site.browser.shows(&["Your session has ended"]);
    site.browser.look_at("login-ended");
    assert_eq!(site.sessions("alice@vedette.test"), 0, "the former password must not revive it");
    assert_eq!(site.browser.flaws(), [""; 0]);
}

#[test]
fn an_operator_sets_several_statuses_and_finds_out_who_sees_what() {
    let Some(mut site) = Site::start() else { return };
    let mut bob = Phone::new("bob", site.server.sip);
    bob.subscribe(LONG);
    bob.notified();

    site.log_in_with_token("/reception");
    site.browser.click("DisclosureTriangle", "Change the status of several");
    site.browser.click("checkbox", "Choose alice");
    site.browser.click("checkbox", &format!("Choose {LONG}"));
    site.browser.choose("New status", "Do not");
    site.browser.fill("textbox", "Note", "Geschäftsführungsbesprechung bis voraussichtlich 15 Uhr");
    site.browser.follow("button", "Apply to the chosen");
    site.browser.shows(&["Saved. Phones show it at once."]);
    for (who, status) in [("alice", "donotdisturb"), (LONG, "donotdisturb"), ("bob", "unreachable")] {
        assert_eq!(site.ctl(&["presence", &format!("{who}@vedette.test")])["status"], status, "{who}");
    }
    site.browser.look_at("colleagues-of-operator");
    site.browser.choose("Status", "Do not");
    site.browser.waits_for("2 people");

    site.browser.click("link", LONG);
    site.browser.waits_for("Forwards and phones");
    site.browser.follow("link", "Forwards and phones");
    site.browser.shows(&["Present status", "bob@vedette.test", "Subscriptions"]);
    site.browser.look_at("person");

    site.browser.follow("link", "Telephony");
    site.browser.follow("link", "Subscriptions");
    site.browser.shows(&["Owners"]);
    site.browser.look_at("subscriptions-empty");
    site.browser.fill("textbox", "Watched person", LONG);
    site.browser.follow("button", "Show");
    site.browser.shows(&["bob@vedette.test", "active"]);
    site.browser.look_at("subscriptions");

    site.browser.follow("link", "System");
    site.browser.follow("link", "Cluster");
    site.browser.shows(&["Phones are served", "fewer than three copies"]);
    site.browser.look_at("cluster");

    site.browser.follow("link", "Telephony");
    site.browser.follow("link", "Who sees what");
    site.browser.look_at("why-empty");
    site.browser.fill("textbox", "Who looks", "bob");
    site.browser.fill("textbox", "Watched person", LONG);
    site.browser.follow("button", "Explain");
    site.browser
        .shows(&["no rule matches, so everything is shown", "The watcher sees the status: Do not disturb"]);
    site.browser.click("DisclosureTriangle", "The document that the watcher gets");
    site.browser.look_at("why");

    site.browser.open("/operator/person?of=nobody@elsewhere.test");
    site.was_refused_with(400);
    site.browser.look_at("refusal");
    site.ends();
}

#[test]
fn the_pages_work_without_scripts() {
    let Some(mut site) = Site::start() else { return };
    site.browser.set_scripts(false);

    site.log_in();
    site.browser.follow("button", "Chat only");
    site.browser.shows(&["Saved. Others see the new status at once."]);
    assert_eq!(site.ctl(&["presence", "alice@vedette.test"])["status"], "chat");
    site.browser.look_at("me-without-scripts");

    site.browser.open("/wall?of=alice");
    site.browser.shows(&["Chat only"]);
    site.browser.fill("searchbox", "Search", "nobody like this");
    site.browser.follow("button", "Search");
    site.browser.shows(&["Nobody matches the search."]);
    site.browser.follow("button", "Log out");
    assert_eq!(site.browser.path(), "/login");
    site.ends();
}

#[test]
fn the_keyboard_suffices() {
    let Some(mut site) = Site::start() else { return };
    let browser = &mut site.browser;

    browser.open("/me");
    browser.tab_to("Account");
    browser.write("alice");
    browser.tab_to("Password");
    browser.write("alicepw");
    browser.loading(|browser| browser.press("Enter"));
    assert_eq!(browser.path(), "/me");
    browser.press("Tab");
    browser.press("Enter");
    browser.tab_to("Away");
    browser.loading(|browser| browser.press("Enter"));
    browser.tab_to("Note");
    browser.write("by keyboard");
    browser.loading(|browser| browser.press("Enter"));

    browser.shows(&["Saved. Others see the new status at once."]);
    let source = &site.ctl(&["sources", "alice@vedette.test"])["sources"][0];
    assert_eq!(source["status"], "away", "{source}");
    site.ends();
}
