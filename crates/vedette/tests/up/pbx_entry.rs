//! `vedette up --pbx`, and `ctl pbx add` and `check`, with a PBX that starts later.

use std::collections::BTreeSet;
use std::net::UdpSocket;
use std::sync::mpsc;

use serde_json::Value;
use sip::{Message, MessageLimits, Method, Name, ResponseWriter};
use test_kit::until;

use crate::VEDETTE;

#[test]
fn the_pbx_of_the_flag_is_recognised_checked_and_completed_with_few_failed_log_ins() {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let address = socket.local_addr().unwrap().to_string();
    let server = VEDETTE.up(&["--managers", "1", "--pbx", &address]);
    let entry = || serde_json::from_str::<Value>(&server.ctl(&["pbx", "vedette.test"])).unwrap();
    assert!(entry()["vouches"] == true && entry()["state"]["kind"].is_null(), "{}", entry());
    assert!(!server.ctl(&["people", "search", "a"]).contains("alice"));

    let (sender, requests) = mpsc::channel();
    std::thread::spawn(move || challenge_everything(&socket, &sender));
    until("the kind is detected", || entry()["state"]["kind"] == "freeswitch");
    let password = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&password, "wrong\n").unwrap();
    let file = password.path().to_str().unwrap();
    let add = ["pbx", "add", "vedette.test", &address, "--user", "199", "--password-file", file, "--force"];
    until("the check stops logging in", || {
        let report = server.ctl(&add);
        ["the PBX challenges a REGISTER", "manage-presence", "not tried"]
            .iter()
            .all(|text| report.contains(text))
    });

    let stored = entry();
    assert!(
        stored["user"] == "199" && stored["kind"] == "freeswitch" && stored["vouches"] == true,
        "{stored}"
    );
    let requests: Vec<Message> = requests.try_iter().collect();
    let is_login = |request: &&Message| {
        request.method() == Method::Subscribe && request.header(Name::Authorization).is_some()
    };
    let logins: BTreeSet<_> = requests.iter().filter(is_login).map(Message::call_id).collect();
    assert!((1..=2).contains(&logins.len()), "{logins:?}");
    let binds =
        |request: &Message| request.method() == Method::Register && request.header(Name::Contact).is_some();
    assert!(!requests.iter().any(binds));
}

#[test]
fn an_import_copies_no_password_of_a_pbx_that_vouches() {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let server = VEDETTE.up(&["--managers", "1", "--pbx", &socket.local_addr().unwrap().to_string()]);
    let export = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&export, "extension,name,secret\n101,Anna Berg,a-long-secret\n").unwrap();

    server.ctl(&["people", "import", export.path().to_str().unwrap()]);

    let listed: Value = serde_json::from_str(&server.ctl(&["people", "list", "--json"])).unwrap();
    assert_eq!(listed["people"][0]["name"], "Anna Berg");
    assert_ne!(listed["people"][0]["has_sip_password"], true);
}

/// Plays a FreeSWITCH that accepts no password.
fn challenge_everything(socket: &UdpSocket, requests: &mpsc::Sender<Message>) {
    let mut buffer = [0; 4096];
    while let Ok((length, source)) = socket.recv_from(&mut buffer) {
        let Ok(request) = Message::parse(buffer[..length].to_vec().into(), &MessageLimits::default()) else {
            continue;
        };
        let response = match request.method() {
            Method::Options => ResponseWriter::new(&request, 200),
            _ => ResponseWriter::new(&request, 401)
                .header(Name::WwwAuthenticate, r#"Digest realm="vedette.test", nonce="1""#),
        };
        let response = response.to_tag("pbx").header(Name::UserAgent, "FreeSWITCH").finish();
        if requests.send(request).is_err() {
            return;
        }
        socket.send_to(&response, source).unwrap();
    }
}
