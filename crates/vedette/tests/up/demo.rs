//! The demo accounts, whose passwords are public, in a real office.

use std::net::{SocketAddr, UdpSocket};

use sip::Name;
use test_kit::{Phone, Server, free_address, until};

use crate::VEDETTE;
use crate::browser::Browser;

const PACKAGED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/package/vedette.toml");

#[test]
fn the_settings_of_a_new_package_have_no_demo_also_after_a_restart() {
    let data = tempfile::tempdir().unwrap();
    let flags = ["--managers", "1", "--data", data.path().to_str().unwrap(), "--config", PACKAGED];

    for start in ["first", "second"] {
        let server = VEDETTE.up(&flags);

        let people = server.ctl(&["--json", "people", "list"]);
        let status = Phone::new("alice", server.sip).subscribe("bob").0.status().unwrap();
        assert!(!people.contains("@vedette.test"), "{start} start: {people}");
        assert!(status >= 400, "{start} start: {status}");
    }
}

#[test]
fn the_check_names_no_demo_accounts_in_the_settings_of_a_new_package() {
    let mut check = VEDETTE.command();
    check.args(["check", "--role", "up", "--config", PACKAGED, "--set", "dispatcher.listen=192.0.2.1:5060"]);

    let output = check.output().unwrap();

    assert!(output.status.success());
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");
}

#[test]
fn a_later_domain_of_a_data_folder_gets_no_roles_and_no_extensions_of_the_demo() {
    let data = tempfile::tempdir().unwrap();
    let people_of = |domain| {
        let flags = ["--managers", "1", "--data", data.path().to_str().unwrap(), "--domain", domain];
        VEDETTE.up(&flags).ctl(&["--json", "people", "list"])
    };

    let first = people_of("first.test");
    let later = people_of("acme.example");

    assert!(first.contains("admin@first.test") && first.contains("711@first.test"), "{first}");
    assert!(later.contains("alice@acme.example"), "{later}");
    assert!(!later.contains("admin@acme.example") && !later.contains("711@acme.example"), "{later}");
}

#[test]
fn a_pbx_ends_the_demo_accounts_and_their_subscriptions_until_they_have_other_passwords() {
    let server = VEDETTE.up(&["--managers", "1"]);
    let pbx = silent_pbx();
    let mut alice = Phone::new("alice", server.sip).keeping_requests();
    assert_eq!(alice.subscribe("bob").0.status(), Some(200));

    server.ctl(&["pbx", "add", "vedette.test", &address(&pbx), "--force"]);

    while !alice.notified().text(Name::SubscriptionState).unwrap().starts_with("terminated") {}
    for user in presence_agent::auth::demo::USERS {
        assert_is_off(user, server.sip);
        let calls = server.ctl(&["calls", user]);
        assert!(calls.contains("if it is a demo account"), "{calls}");
    }
    server.ctl(&["people", "set", "bob", "--sip-password-file", &file(&server, "bobs own password")]);
    let answer = Phone::new("bob", server.sip).subscribe("carol").0;
    assert!(!answer_text(&answer).contains("Demo"), "the former password is only wrong");
}

#[test]
fn the_form_of_the_pbx_warns_the_administrator_of_the_demo() {
    let server = VEDETTE.up(&["--managers", "1"]);
    let mut admin = Browser::of(&server);
    admin.submit("/login", "account=admin@vedette.test&password=adminpw");

    let page = admin.send("GET", "/admin/pbx", "");

    assert!(page.contains("ends the demo accounts"), "{page}");
}

#[test]
fn the_demo_accounts_stay_closed_after_the_last_pbx_is_removed() {
    let server = VEDETTE.up(&["--managers", "1"]);
    let pbx = silent_pbx();
    until("the status knows the demo", || {
        server.try_ctl(&["--json", "status"]).is_ok_and(|status| status.contains("\"demo\""))
    });
    let mut add = server.ctl_command();
    let added = add.args(["pbx", "add", "vedette.test", &address(&pbx), "--force"]).output().unwrap();
    assert!(String::from_utf8_lossy(&added.stderr).contains("ends the demo accounts"), "{added:?}");

    server.ctl(&["pbx", "vedette.test", "--remove"]);

    for user in presence_agent::auth::demo::USERS {
        let answer = || answer_text(&Phone::new(user, server.sip).subscribe("bob").0);
        until("the agents know of the removal", || !answer().contains("Demo"));
        assert!(answer().starts_with("403"), "{user}: {}", answer());
    }
}

#[test]
fn a_pbx_of_the_settings_ends_the_demo_accounts_of_the_directory_and_of_an_older_folder() {
    for is_older in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let pbx = silent_pbx();
        let [data, config] = ["data", "vedette.toml"].map(|name| folder.path().join(name));
        let entry = format!(
            "[[manager.pbxs]]\ndomain = 'vedette.test'\nserver = '{}'\nupstream = true\n",
            address(&pbx)
        );
        std::fs::write(&config, entry).unwrap();
        if is_older {
            // A folder from before the directory gets its demo accounts from an auth-adapter.
            std::fs::create_dir_all(data.join("manager-1")).unwrap();
        }

        let [data, config] = [&data, &config].map(|path| path.to_str().unwrap());
        let server = VEDETTE.up(&["--managers", "1", "--data", data, "--config", config]);

        assert_is_off("alice", server.sip);
        if is_older {
            let answer = answer_text(&Phone::new("reception", server.sip).subscribe("bob").0);
            assert!(!answer.contains("Demo"), "the adapter has no such demo account: {answer}");
        }
    }
}

#[test]
fn a_pbx_that_is_added_to_the_settings_ends_the_subscriptions_of_the_demo_at_the_restart() {
    let folder = tempfile::tempdir().unwrap();
    let pbx = silent_pbx();
    let sip = free_address();
    let paths = ["data", "vedette.toml"].map(|name| folder.path().join(name));
    let [data, config] = paths.each_ref().map(|path| path.to_str().unwrap());
    let start =
        || VEDETTE.up_at(sip, free_address(), &["--managers", "1", "--data", data, "--config", config]);
    std::fs::write(config, "").unwrap();
    let server = start();
    let mut alice = Phone::new("alice", sip).keeping_requests();
    assert_eq!(alice.subscribe("bob").0.status(), Some(200));

    server.kill();
    let entry = format!("[[manager.pbxs]]\ndomain = 'vedette.test'\nserver = '{}'\n", address(&pbx));
    std::fs::write(config, entry + "upstream = true\n").unwrap();
    let _server = start();

    while !alice.notified().text(Name::SubscriptionState).unwrap().starts_with("terminated") {}
}

#[test]
fn the_verdict_names_demo_accounts_beyond_loopback_until_a_pbx_is_added() {
    let folder = tempfile::tempdir().unwrap();
    let pbx = silent_pbx();
    let sip = free_address();
    let config = folder.path().join("vedette.toml");
    // As behind a NAT that forwards the port.
    std::fs::write(&config, format!("[dispatcher]\nlisten = ['{sip}']\nadvertise = '192.0.2.1:5060'\n"))
        .unwrap();
    let server = VEDETTE.up_with_listeners(sip, &config);
    let is_named = || server.try_ctl(&["status"]).map(|status| status.contains("work at 192.0.2.1:5060"));

    until("the verdict names the demo accounts", || is_named() == Ok(true));
    server.ctl(&["pbx", "add", "vedette.test", &address(&pbx), "--force"]);

    until("the finding ends", || is_named() == Ok(false));
}

#[test]
fn the_check_names_demo_accounts_beyond_loopback() {
    for (setting, is_named) in [
        ("dispatcher.listen=127.0.0.1:5060", false),
        ("dispatcher.listen=192.0.2.1:5060", true),
        ("http.listen=0.0.0.0:8080", true),
    ] {
        let output = VEDETTE.command().args(["check", "--role", "up", "--set", setting]).output().unwrap();

        let report = String::from_utf8_lossy(&output.stderr);
        assert_eq!(report.contains("the demo accounts"), is_named, "{setting}: {report}");
    }
}

#[track_caller]
fn assert_is_off(user: &'static str, server: SocketAddr) {
    let answer = answer_text(&Phone::new(user, server).subscribe("bob").0);
    assert!(answer.starts_with("403 Demo Accounts"), "{user}: {answer}");
}

fn answer_text(answer: &sip::Message) -> String {
    format!("{} {}", answer.status().unwrap(), answer.reason())
}

fn silent_pbx() -> UdpSocket {
    UdpSocket::bind("127.0.0.1:0").unwrap()
}

fn address(pbx: &UdpSocket) -> String {
    pbx.local_addr().unwrap().to_string()
}

fn file(server: &Server, text: &str) -> String {
    let path = server.folder.path().join("password");
    std::fs::write(&path, text).unwrap();
    path.to_str().unwrap().to_owned()
}
