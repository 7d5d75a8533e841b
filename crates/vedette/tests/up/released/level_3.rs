//! The data folder and the backup of release 10f1ab4 (0.3.0), which `tests/released/make_level_3.py` wrote.
//!
//! The offices are spread over three groups, and each has a tenant with people, credentials, a PBX and an audit log.

use std::net::UdpSocket;

use bytes::Bytes;
use serde_json::json;
use sip::{Message, MessageLimits, Name, ResponseWriter, digest};
use test_kit::{MAX_WAIT, Server, until};

use super::fixture::{Fixture, address};
use super::office::{Office, list, text};
use super::{assert_upgrade_unfinished, back_up, finish_upgrade, http, restore, restore_in_place};

#[test]
fn the_data_folder_is_complete_before_the_upgrade_is_finished() {
    let mut fixture = unpack();

    let server = fixture.start();

    assert_upgrade_unfinished(&server);
    assert_contents(&fixture, &server);
    fixture.assert_effects(&server);
}

#[test]
fn the_data_folder_is_complete_after_the_upgrade_a_snapshot_and_a_restart() {
    let mut fixture = unpack();
    let server = fixture.start();

    finish_upgrade(&server);
    wait_for_the_move(&server);
    // A backup takes a snapshot.
    back_up(&server, &fixture.path("new.backup"));
    server.kill();
    let server = fixture.start();

    assert_contents(&fixture, &server);
    fixture.assert_effects(&server);
}

#[test]
fn the_backup_is_complete() {
    let mut fixture = unpack();

    restore(&fixture.path("vedette.backup"), &fixture.path("data"));
    let server = fixture.start();
    wait_for_the_move(&server);

    assert_contents(&fixture, &server);
    // Dialogs do not continue from a backup that is older than 24 days; see `Founding`.
    fixture.offices.iter_mut().for_each(Office::subscribe_again);
    fixture.assert_effects(&server);
}

#[test]
fn the_data_folder_is_complete_in_a_new_cluster_that_is_restored_from_it() {
    let fixture = unpack();

    restore_in_place(&fixture.path("data"));
    let server = fixture.start();

    assert_contents(&fixture, &server);
}

#[test]
fn the_rules_of_a_domain_can_be_changed_by_their_etag_as_soon_as_the_cluster_serves() {
    let fixture = unpack();
    let server = fixture.start();
    let path = "/v1/rules/@vedette.test";
    let condition = format!("If-Match: {}\r\n", http::get(&server, path).header("ETag"));
    let handling = |watcher: &str, user: &str| {
        let path = format!("/v1/explain?watcher={watcher}@vedette.test&presentity={user}@vedette.test");
        http::get(&server, &path).json()["handling"].clone()
    };
    let block = |watcher: &str| {
        let rule = json!({ "watchers": [watcher], "handling": "block" });
        http::request(&server, "PUT", &format!("{path}/office1"), &condition, &rule.to_string())
    };

    let changed = block("sip:eve2@vedette.test");

    assert_eq!(changed.status(), 200, "{changed:?}");
    for user in ["alice1", "bob1", "bob2", "carol1"] {
        assert_eq!([handling("grace1", user), handling("eve2", user)], ["allow", "block"], "{user}");
    }
    assert_eq!(block("sip:eve1@vedette.test").status(), 412);
}

fn wait_for_the_move(server: &Server) {
    until("the documents to move to the catalogue", || {
        http::get(server, "/metrics").body.contains("vedette_manager_catalogue_unmoved_slots 0")
    });
}

fn unpack() -> Fixture {
    unpack_with_tenants("10f1ab4.tar.gz")
}

pub fn unpack_with_tenants(archive: &str) -> Fixture {
    let mut fixture = Fixture::unpack(archive);
    // The offices have watchers whom no rule names.
    fixture.settings = "manager.confirm_unlisted_watchers = false\n";
    fixture
}

pub fn assert_contents(fixture: &Fixture, server: &Server) {
    // This check is first, because the pauses between the requests to a silent PBX grow.
    fixture.offices.iter().for_each(assert_pbx_gets_its_password);
    let status = http::get(server, "/v1/status").json();
    assert_eq!(list(&status["managers"][0]["status"]["groups"]).len(), 4, "with the system group");
    fixture.assert_contents(server);
    fixture.assert_whole_record(server);
    for office in &fixture.offices {
        assert_people(office, server);
        assert_tokens_and_audit_log(office, server);
        assert_password_opens_the_pages(office, server);
    }
}

fn assert_pbx_gets_its_password(office: &Office) {
    let pbx = UdpSocket::bind(address(&office.known["pbx"]))
        .expect("no other program uses the address in the data");
    pbx.set_read_timeout(Some(MAX_WAIT)).expect("the time is not zero");
    let mut buffer = [0; 65_535];
    loop {
        let (length, dispatcher) = pbx.recv_from(&mut buffer).expect("the server subscribes at the PBX");
        let request = Message::parse(Bytes::copy_from_slice(&buffer[..length]), &MessageLimits::default())
            .expect("it is SIP");
        if let Some(header) = request.text(Name::Authorization) {
            let sent = digest::Credentials::parse(header.as_bytes()).expect("it is a digest");
            let ha1 = digest::ha1(sent.algorithm, "199", "pbx", "pbx-key");
            assert!(digest::verify(&sent, request.method_text(), &ha1, b""), "{header}");
            // The PBXs of the offices share a host, at which the next log-in waits for the result of this one.
            let answer = ResponseWriter::new(&request, 404).to_tag("pbx");
            pbx.send_to(&answer.finish(), dispatcher).expect("loopback takes datagrams");
            return;
        }
        let challenge = ResponseWriter::new(&request, 401)
            .to_tag("pbx")
            .header("WWW-Authenticate", r#"Digest realm="pbx", nonce="n", qop="auth""#);
        pbx.send_to(&challenge.finish(), dispatcher).expect("loopback takes datagrams");
    }
}

fn assert_people(office: &Office, server: &Server) {
    let anna = json!({
        "name": "Anna Groß", "department": "Sales", "email": "anna#@mail.test",
        "addresses": ["301@acme#.test"], "role": "administrator", "tenant": "acme#",
    });
    office.assert_has(server, "/v1/people/anna@acme#.test", anna);
    office.assert_has(server, "/v1/people/ben@acme#.test", json!({ "name": "Ben Ito", "blocked": true }));
    let sales = server.ctl(&["list", &office.fill("sales@acme#.test")]);
    assert!(sales.contains("Front desk") && !sales.contains("leaver"), "{sales}");
}

fn assert_tokens_and_audit_log(office: &Office, server: &Server) {
    let get = |token: &str, path| {
        let header = format!("Authorization: Bearer {}\r\n", text(&office.known[token]));
        http::send(server, "GET", path, &header, "")
    };
    assert_eq!(get("revoked", "/v1/tenants").status(), 401);

    let tenants = get("portal", "/v1/tenants").json();
    let [tenant] = list(&tenants["tenants"]) else { panic!("the token covers one tenant: {tenants}") };
    office.assert_fields(tenant, json!({ "name": "acme#", "forbidden_targets": ["_00!"], "people": 2 }));

    let audit = get("portal", "/v1/audit?from=2025-01-01&to=2025-02-01").json();
    for what in ["list changed", "token revoked", "password set", "pbx changed", "person erased"] {
        let entries = list(&audit["entries"]).iter().filter(|entry| entry["what"] == what);
        assert_eq!(entries.count(), 1, "{what}: {audit}");
    }
}

fn assert_password_opens_the_pages(office: &Office, server: &Server) {
    let page = http::send(server, "GET", "/login", "", "");
    let (cookie, _) = page.header("Set-Cookie").split_once(';').expect("a guest gets a cookie");
    let (_, rest) = page.body.split_once(r#"name="form" value=""#).expect("the page has a form");
    let (form, _) = rest.split_once('"').expect("the value ends");
    let headers = format!("Cookie: {cookie}\r\nContent-Type: application/x-www-form-urlencoded\r\n");
    let fields = office.fill("account=anna@acme#.test&password=a-long-phrase-for-the-pages");

    let answer = http::send(server, "POST", "/login", &headers, &format!("form={form}&{fields}"));

    assert_eq!(answer.status(), 303, "{answer:?}");
    assert!(!answer.header("Location").contains("login"), "{answer:?}");
}
