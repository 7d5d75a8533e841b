//! Lamps beside a PBX: what it publishes, and what keys get of that.

use presence_agent::api::{ApiRequest, ApiTicket, SetSource, Write};
use presence_agent::config::{LampState, Lamps};
use presence_agent::driver::Input;
use sip::digest::Algorithm;
use sip::{Message, Name};

use super::phone::{PHONE, authorization, body, call, header, nonce, note, watch};
use super::server::{Server, udp};

const PBX: &str = "198.51.100.9:5060";
const LAMP: &str = "Event: dialog\nExpires: 600\n";
const FORWARD: &str = r#"{"forward": {"default": {"always": "200"}}}"#;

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
fn a_rule_of_the_domain_gives_a_user_the_own_calls_at_once_and_a_colleague_nothing_more() {
    let mut server = Server::open();
    server.exchange(&call("alice", 1, "a", "confirmed"));
    server.exchange(&call("alice", 2, "b", "confirmed"));
    let (_, own_lamp) = server.exchange(&watch("alice", "alice", 1, "", LAMP));
    let (_, of_bob) = server.exchange(&watch("bob", "alice", 1, "", LAMP));
    assert_eq!(call_ids(&own_lamp), [""; 0]);

    let with_rule = store_domain_rules(&mut server, &own_calls_rule(""));
    let (_, of_carol) = server.exchange(&watch("carol", "alice", 1, "", LAMP));
    let without_rule = store_domain_rules(&mut server, "");

    for notifies in [&with_rule, &without_rule] {
        assert_eq!(Vec::from_iter(notifies.iter().map(Message::call_id)), ["alice-alice"]);
    }
    assert_eq!(call_ids(&with_rule), ["b", "a"]);
    assert_eq!(body(&of_carol[0]), body(&of_bob[0]));
    assert_eq!(call_ids(&without_rule), [""; 0]);
}

#[test]
fn a_user_gets_the_own_calls_by_an_alias_and_in_a_list_and_no_calls_of_the_other_entries() {
    let mut server = Server::with_digest();
    store_domain_rules(&mut server, &own_calls_rule(""));
    server.store("team@lab.test", "list", "alice@lab.test bob@lab.test");
    signed(&mut server, PBX, "pbx", &call("alice", 1, "a", "confirmed"));
    signed(&mut server, PBX, "pbx", &call("bob", 2, "b", "confirmed"));

    for (watcher, address, expected) in [("alice", "100", "a"), ("alice", "team", "a"), ("bob", "team", "b")]
    {
        let request = watch(watcher, address, 1, "", &format!("{LAMP}Supported: eventlist\n"));
        let sent = signed(&mut server, PHONE, watcher, &request);

        assert_eq!(call_ids(&server.accept(sent)), [expected], "{watcher} watches {address}");
    }
}

#[test]
fn a_rule_about_own_calls_applies_to_its_users_and_until_its_end() {
    let mut server = Server::open();
    // The clock of the server begins at 00:16:40.
    let conditions = "<identity><one id='sip:alice@lab.test'/></identity>\
        <validity><from>1970-01-01T00:00:00Z</from><until>1970-01-01T00:17:00Z</until></validity>";
    store_domain_rules(&mut server, &own_calls_rule(conditions));
    for (user, expected) in [("alice", &["a"][..]), ("bob", &[])] {
        server.exchange(&call(user, 1, "a", "confirmed"));
        let (_, notifies) = server.exchange(&watch(user, user, 1, "", LAMP));
        assert_eq!(call_ids(&notifies), expected, "{user}");
    }

    let mut ended = server.advance(21_000);
    ended.extend(server.advance(1_000));

    assert_eq!(ended[0].call_id(), "alice-alice");
    assert_eq!(call_ids(&ended), [""; 0]);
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
    let removal = SetSource { presentity, source, state: None, credentials: None, write: Write::internal() };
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

#[test]
fn a_lamp_shows_the_states_that_are_set_for_its_domain() {
    use LampState::{DoNotDisturb, Forward, Offline};
    for (domain, show) in
        [("lab.test", DoNotDisturb), ("", Forward), ("lab.test", Offline), ("other.test", Offline)]
    {
        for state in [None, Some(DoNotDisturb), Some(Forward), Some(Offline)] {
            let mut server = with_lamps(domain, &[show], state);

            let is_lit = lamp(&mut server, 1).contains("confirmed");

            assert_eq!(is_lit, domain != "other.test" && state == Some(show), "{show:?} {state:?}");
        }
    }
}

#[test]
fn a_lamp_shows_no_state_that_the_rules_hide() {
    use LampState::{DoNotDisturb, Forward, Offline};
    let availability = rules("allow", "<pr:provide-services><pr:all-services/></pr:provide-services>");
    for (rules, show, state, is_lit) in [
        (&availability, DoNotDisturb, Some(DoNotDisturb), false),
        (&availability, Forward, Some(Forward), false),
        (&availability, Offline, None, false),
        (&availability, Offline, Some(Offline), true),
        (&rules("polite-block", ""), Forward, Some(Forward), false),
        (&rules("polite-block", ""), Offline, None, true),
    ] {
        let mut server = with_lamps("", &[show], state);

        server.store("alice@lab.test", "pres-rules", rules);

        assert_eq!(lamp(&mut server, 1).contains("confirmed"), is_lit, "{show:?} {state:?}");
    }
}

#[test]
fn a_new_forward_lights_the_lamp_at_once_and_a_call_still_rings() {
    let mut server = with_lamps("", &[LampState::Forward], None);
    let sent = signed(&mut server, PHONE, "bob", &watch("bob", "alice", 1, "", "Event: dialog\n"));
    server.accept(sent);

    let sent = server.store("alice@lab.test", "call-rules", FORWARD);
    assert!(body(&server.accept(sent)[0]).contains("confirmed"));

    let sent = signed(&mut server, PBX, "pbx", &call("alice", 1, "c", "early"));
    assert!(body(&server.accept(sent)[0]).contains("early"));
}

/// Returns a server on which alice is available or in this state. An empty `domain` stands for all.
fn with_lamps(domain: &str, show: &[LampState], state: Option<LampState>) -> Server {
    let domains = domain.split_whitespace().map(str::to_owned).collect();
    let mut server = Server::with_settings(false, |settings| {
        settings.lamps = vec![Lamps { domains, show: show.to_vec() }]
    });
    match state {
        Some(LampState::Offline) => {}
        Some(LampState::DoNotDisturb) => {
            drop(signed(&mut server, PBX, "alice", &note("alice", 1, "Do not disturb")))
        }
        _ => drop(signed(&mut server, PBX, "alice", &note("alice", 1, "Ready"))),
    }
    if state == Some(LampState::Forward) {
        server.store("alice@lab.test", "call-rules", FORWARD);
    }
    server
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
    super::phone::publish(2, &format!("Event: {event}\nExpires: 600\nSIP-If-Match: {tag}\n"), "")
}

fn own_calls_rule(conditions: &str) -> String {
    let conditions = format!("<conditions>{conditions}<own-calls xmlns='urn:vedette:policy'/></conditions>");
    rules("allow", "").replace("<conditions/>", &conditions)
}

/// Returns the NOTIFYs that the change causes.
fn store_domain_rules(server: &mut Server, rules: &str) -> Vec<Message> {
    let mut sent = server.store("@lab.test", "pres-rules", rules);
    sent.extend(server.advance(100));
    server.accept(sent)
}

/// Returns the Call-IDs in the documents of these NOTIFYs.
fn call_ids(notifies: &[Message]) -> Vec<String> {
    let bodies: String = notifies.iter().map(body).collect();
    let values = bodies.split(" call-id=\"").skip(1);
    values.filter_map(|rest| Some(rest.split_once('"')?.0.to_owned())).collect()
}

/// Returns rules with one rule for everybody.
pub fn rules(handling: &str, transformations: &str) -> String {
    format!(
        "<ruleset xmlns='urn:ietf:params:xml:ns:common-policy' xmlns:pr='urn:ietf:params:xml:ns:pres-rules'>\
         <rule id='all'><conditions/><actions><pr:sub-handling>{handling}</pr:sub-handling></actions>\
         <transformations>{transformations}</transformations></rule></ruleset>"
    )
}
