//! Lamps beside a PBX: what it publishes, and what keys get of that.

use presence_agent::api::{ApiRequest, ApiTicket, SetSource, Write};
use presence_agent::driver::Input;
use sip::digest::Algorithm;
use sip::{Message, Name};

use crate::phone::{PHONE, authorization, body, call, header, nonce, note, watch};
use crate::server::{Server, udp};

const PBX: &str = "198.51.100.9:5060";

#[test]
fn a_lamp_names_the_address_that_its_key_subscribed_to() {
    let mut server = Server::with_digest();
    signed(&mut server, PBX, "pbx", &call("alice", 1, "c", "early"));

    for (cseq, address) in [(1, "100@lab.test"), (2, "alice@192.0.2.1")] {
        let request =
            watch("bob", "alice", cseq, "", "Event: dialog\nExpires: 0\n").replace("alice@lab.test", address);
        let shown = body(&signed(&mut server, PHONE, "bob", &request)[1]);

        assert!(shown.contains(&format!("entity=\"sip:{address}\"")), "{shown}");
        assert!(shown.contains(&format!("<remote><target uri=\"sip:{address}\"/>")), "{shown}");
    }
}

#[test]
fn a_watcher_who_may_see_the_location_can_pick_up_a_call() {
    let mut server = Server::with_digest();
    let all = "<pr:provide-services><pr:all-services/></pr:provide-services><pr:provide-all-attributes/>";
    let location = "<gp:provide-location xmlns:gp='urn:ietf:params:xml:ns:geolocation-policy'/>";
    server.store("alice@lab.test", "pres-rules", &rules("allow", &[all, location].concat()));

    signed(&mut server, PBX, "pbx", &call("alice", 1, "c", "early"));

    assert!(lamp(&mut server, 1).contains("call-id=\"c\""));
}

#[test]
fn a_partial_state_of_another_call_and_an_overtaken_state_leave_the_lamp_as_it_is() {
    let (mut server, mut tag) = (Server::with_digest(), String::new());
    for (cseq, (version, id, state, shown)) in (1..).zip([
        (1, "a", "confirmed", "confirmed"),
        (2, "b", "early", "early"),
        (3, "b", "terminated", "confirmed"),
        (5, "a", "terminated", "terminated"),
        (4, "a", "early", "terminated"),
    ]) {
        let request = call("alice", cseq, id, state)
            .replace("version='0' state='full'", &format!("version='{version}' state='partial'"))
            .replace("Event:", &format!("{tag}Event:"));

        let answer = signed(&mut server, PBX, "pbx", &request).remove(0);

        tag = format!("SIP-If-Match: {}\n", header(&answer, Name::SipEtag));
        assert!(lamp(&mut server, cseq).contains(shown), "version {version}");
    }
}

#[test]
fn a_publication_is_removed_by_the_name_under_which_it_is_listed() {
    let mut server = Server::with_digest();
    signed(&mut server, PBX, "pbx", &call("alice", 1, "c", "confirmed"));
    let presentity = placement::PresentityKey::restored("alice@lab.test");

    let source = format!("phone {PBX}");
    let removal = SetSource { presentity, source, state: None, credentials: None, write: Write::default() };
    server.handle(Input::Api(ApiTicket(1), ApiRequest::SetSource(removal)));

    assert!(lamp(&mut server, 1).contains("terminated"));
}

#[test]
fn only_a_pbx_may_refresh_a_moment_after_the_expiry() {
    for (account, late, status) in [("pbx", 50, 200), ("pbx", 11_000, 412), ("alice", 50, 412)] {
        let mut server = Server::with_digest();
        let published = signed(&mut server, PBX, account, &call("alice", 1, "c", "confirmed")).remove(0);
        assert_eq!(header(&published, Name::Expires), "600");

        server.advance(600_000 + late);
        let answer = signed(&mut server, PBX, account, &refresh("dialog", &published));

        assert_eq!(answer[0].status(), Some(status), "{account} {late}");
    }
}

#[test]
fn the_publication_of_a_restarted_pbx_replaces_its_old_one() {
    for (address, shown) in [("198.51.100.9:41000", "terminated"), ("198.51.100.10:5060", "confirmed")] {
        let mut server = Server::with_digest();
        let published = signed(&mut server, PBX, "pbx", &note("alice", 1, "On the phone")).remove(0);
        signed(&mut server, PBX, "pbx", &refresh("presence", &published));

        signed(
            &mut server,
            address,
            "pbx",
            &note("alice", 3, "Ready").replace("Call-ID: publish", "Call-ID: new"),
        );

        assert!(lamp(&mut server, 1).contains(shown), "{address}");
    }
}

/// Sends a request from this address, and again with the credentials of `account`. Returns the messages to phones.
pub fn signed(server: &mut Server, address: &str, account: &str, request: &str) -> Vec<Message> {
    let challenged = server.answer_to(&udp(address), request);
    let [method, uri] = [0, 1].map(|word| request.split(' ').nth(word).unwrap());
    let credentials =
        authorization(&nonce(&challenged, Algorithm::Md5), Algorithm::Md5, account, method, uri);
    server.receive(&udp(address), &request.replacen("Max-Forwards", &format!("{credentials}Max-Forwards"), 1))
}

/// Returns what bob fetches of alice's lamp.
fn lamp(server: &mut Server, cseq: u32) -> String {
    let sent = signed(server, PHONE, "bob", &watch("bob", "alice", cseq, "", "Event: dialog\nExpires: 0\n"));
    body(&server.accept(sent)[0])
}

fn refresh(event: &str, published: &Message) -> String {
    let tag = header(published, Name::SipEtag);
    crate::phone::publish(2, &format!("Event: {event}\nExpires: 600\nSIP-If-Match: {tag}\n"), "")
}

/// Returns rules with one rule for everybody.
pub fn rules(handling: &str, transformations: &str) -> String {
    format!(
        "<ruleset xmlns='urn:ietf:params:xml:ns:common-policy' xmlns:pr='urn:ietf:params:xml:ns:pres-rules'>\
         <rule id='all'><conditions/><actions><pr:sub-handling>{handling}</pr:sub-handling></actions>\
         <transformations>{transformations}</transformations></rule></ruleset>"
    )
}
