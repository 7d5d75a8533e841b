//! `ctl pbx connect` at a server with the demo accounts, as the package starts it. `scripts/pbx/run.py first-command` has a real Asterisk.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};

use serde_json::Value;
use test_kit::{Server, until};

use crate::VEDETTE;

const DIRECTORY: &str = "101|default|acme.test|default|||Anna Berg|101\n102|default|acme.test|default||||\n";

#[test]
fn one_command_gives_the_people_their_states_and_an_invitation_and_can_be_repeated() {
    let server = VEDETTE.up(&["--managers", "1"]);
    let switch = start_switch(DIRECTORY);

    let first = connect(&server, &switch, "secret", "101").unwrap();
    let second = connect(&server, &switch, "secret", "101").unwrap();

    for text in
        ["acme.test is added", "accounts have ended", "2 added", "https://pages.test/invitation?code="]
    {
        assert!(first.contains(text), "{text}: {first}");
    }
    assert!(!first.contains("stay among yours"), "{first}");
    assert!(second.contains("0 added, 0 changed, 2 unchanged") && !second.contains("is added"), "{second}");
    assert_eq!(json(&server, &["people", "show", "101@acme.test"])["role"], "administrator");
    assert_eq!(json(&server, &["people", "show", "101@acme.test"])["name"], "Anna Berg");
    assert_eq!(json(&server, &["presence", "101@acme.test"])["status"], "available");
    let entry = json(&server, &["pbx", "acme.test"]);
    assert!(entry["upstream"] != true && entry["delegated"] == true, "{entry}");
    until("the demo has ended", || {
        json(&server, &["people", "show", "admin@vedette.test"])["blocked"] == true
    });
}

#[test]
fn in_the_domain_of_the_demo_the_command_says_that_its_people_stay() {
    let server = VEDETTE.up(&["--managers", "1", "--domain", "acme.test"]);

    let output = connect(&server, &start_switch(DIRECTORY), "secret", "101").unwrap();

    assert!(output.contains("such as alice@acme.test, stay among yours"), "{output}");
    assert_eq!(json(&server, &["people", "show", "711@acme.test"])["name"], "Anna Müller");
}

#[test]
fn a_wrong_password_stores_nothing_and_a_wrong_administrator_adds_no_person() {
    let server = VEDETTE.up(&["--managers", "1"]);
    // As FusionPBX, this switch lists no directory.
    let switch = start_switch("+OK\n");

    let wrong_password = connect(&server, &switch, "wrong", "101").unwrap_err();
    let tenants = server.ctl(&["tenant"]);
    let wrong_person = connect(&server, &switch, "secret", "1011").unwrap_err();

    assert!(wrong_password.contains("refuses the password"), "{wrong_password}");
    assert!(!tenants.contains("acme.test"), "{tenants}");
    assert!(wrong_person.contains("is no person of acme.test"), "{wrong_person}");
    let people = json(&server, &["--tenant", "acme.test", "people"]);
    assert!(people["count"] == 1 && people["people"][0]["address"] == "101@acme.test", "{people}");
}

#[test]
fn the_command_uses_the_entry_that_serves_the_domain_and_needs_no_sip_address() {
    let server = VEDETTE.up(&["--managers", "1"]);
    let switch = start_switch(DIRECTORY);
    server.ctl(&["pbx", "add", "vedette.test", &switch, "--kind", "freeswitch", "--domains", "*", "--force"]);

    let linked = connect(&server, &switch, "secret", "101").unwrap();
    let again = connect(&server, &switch, "secret", "101").unwrap();
    let other_switch = connect(&server, &start_switch(DIRECTORY), "secret", "101").unwrap_err();
    let mistyped = connect_domain(&server, "acne.test", &switch, "secret", "101").unwrap_err();

    assert!(linked.contains("2 added"), "{linked}");
    assert!(again.contains("the entry of vedette.test serves this domain too"), "{again}");
    assert!(other_switch.contains("serves acme.test too"), "{other_switch}");
    assert!(mistyped.contains("no user and no phone in acne.test"), "{mistyped}");
    assert_eq!(json(&server, &["pbx"])["pbxs"].as_array().unwrap().len(), 1);
    assert!(!server.ctl(&["tenant"]).contains("acne.test"));
}

#[test]
fn the_people_follow_a_pbx_without_an_import() {
    let server = VEDETTE.up(&["--managers", "1"]);
    server.ctl(&["tenant", "set", "acme", "--domains", "acme.test"]);

    follow_switch(&server, &[]);

    until("102 is a person", || server.try_ctl(&["people", "show", "102@acme.test"]).is_ok());
}

#[test]
fn every_tenant_of_a_shared_switch_follows_it() {
    let server = VEDETTE.up(&["--managers", "1"]);
    server.ctl(&["tenant", "set", "acme", "--domains", "acme.test"]);
    server.ctl(&["tenant", "set", "umbrella", "--domains", "umbrella.test"]);

    follow_switch(&server, &["*"]);

    for address in ["102@acme.test", "201@umbrella.test"] {
        until(address, || server.try_ctl(&["people", "show", address]).is_ok());
    }
    assert!(server.try_ctl(&["people", "show", "102@umbrella.test"]).is_err());
}

#[test]
fn a_failed_automatic_import_shows_in_the_state_of_the_pbx() {
    let server = VEDETTE.up(&["--managers", "1"]);
    server.ctl(&["tenant", "set", "acme", "--domains", "acme.test", "--max-people", "1"]);

    follow_switch(&server, &[]);

    until("the link names the failure", || {
        let entry = server.ctl(&["pbx", "acme.test", "--json"]);
        entry.contains("the people of acme.test were not imported: ")
    });
    assert!(server.try_ctl(&["people", "show", "102@acme.test"]).is_err());
}

#[test]
fn a_domain_that_the_switch_lacks_stores_nothing() {
    let server = VEDETTE.up(&["--managers", "1"]);

    let refusal =
        connect_domain(&server, "acne.test", &start_switch(DIRECTORY), "secret", "101").unwrap_err();

    assert!(refusal.contains("no user and no phone in acne.test"), "{refusal}");
    assert!(json(&server, &["pbx"])["pbxs"].as_array().unwrap().is_empty());
    assert!(!server.ctl(&["tenant"]).contains("acne.test"));
}

#[test]
fn the_domain_that_is_named_after_the_switch_goes_only_to_one_tenant_whose_domain_the_switch_lacks() {
    let server = VEDETTE.up(&["--managers", "1"]);
    let switch = start_switch(DIRECTORY);
    let has_150 = |domain: &str| server.try_ctl(&["people", "show", &format!("150@{domain}")]).is_ok();

    connect(&server, &switch, "secret", "101").unwrap();
    connect_domain(&server, "globex.test", &switch, "secret", "150").unwrap();
    connect_domain(&server, "initech.test", &switch, "secret", "150").unwrap_err();

    assert_eq!(["acme.test", "globex.test", "initech.test"].map(has_150), [false, true, false]);
}

/// Stores an entry of acme.test whose people follow a new switch. `domains` are the other domains of the entry.
fn follow_switch(server: &Server, domains: &[&str]) {
    let link = serde_json::json!({ "server": start_switch(DIRECTORY), "password": "secret" });
    let mut settings = serde_json::json!({ "imports_people": true, "event_socket": link });
    if !domains.is_empty() {
        settings["domains"] = serde_json::json!(domains);
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, settings.to_string()).unwrap();
    server.ctl(&["pbx", "acme.test", "--set", file.path().to_str().unwrap()]);
}

fn connect(server: &Server, switch: &str, password: &str, admin: &str) -> Result<String, String> {
    connect_domain(server, "acme.test", switch, password, admin)
}

fn connect_domain(
    server: &Server,
    domain: &str,
    switch: &str,
    password: &str,
    admin: &str,
) -> Result<String, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, password).unwrap();
    let link = ["--event-socket", switch, "--password-file", file.path().to_str().unwrap()];
    let invitation = ["--admin", admin, "--base-url", "https://pages.test"];
    server.try_ctl(&[&["pbx", "connect", domain][..], &link, &invitation].concat())
}

fn json(server: &Server, command: &[&str]) -> Value {
    serde_json::from_str(&server.ctl(&[command, &["--json"]].concat())).unwrap()
}

/// Returns the address of an event socket at which the phone of 101 is registered. The switch has the domains acme.test and
/// umbrella.test, and a domain with the user 150 that is named after its address.
fn start_switch(directory: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            std::thread::spawn(move || answer_commands(&socket, directory));
        }
    });
    address
}

fn answer_commands(mut socket: &TcpStream, directory: &str) -> std::io::Result<()> {
    socket.write_all(b"Content-Type: auth/request\n\n")?;
    for line in BufReader::new(socket).lines() {
        let line = line?;
        let Some(command) = line.strip_prefix("api ") else {
            if !line.is_empty() {
                let reply = if line == "auth wrong" { "-ERR invalid" } else { "+OK" };
                write!(socket, "Content-Type: command/reply\nReply-Text: {reply}\n\n")?;
            }
            continue;
        };
        let body = match command {
            "show channels as json" => r#"{"row_count":0}"#,
            "sofia status" => "internal\tprofile\tsip:mod_sofia@127.0.0.1\n",
            "sofia status profile internal reg" => "User:\t101@acme.test\n",
            "list_users domain acme.test" => directory,
            "list_users domain umbrella.test" => "201|default|umbrella.test|default|||Uma Roth|201\n",
            "list_users domain 127.0.0.1" => "150|default|127.0.0.1|default\n",
            "domain_exists acme.test" | "domain_exists umbrella.test" => "true",
            "domain_exists globex.test" | "domain_exists initech.test" => "false",
            _ => "+OK\n",
        };
        write!(socket, "Content-Type: api/response\nContent-Length: {}\n\n{body}", body.len())?;
    }
    Ok(())
}
