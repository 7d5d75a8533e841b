//! Who may see what (RFC 5025), who watches (RFC 3857), stored lists (RFC 4662), and less traffic (RFC 5839, 6446, 5263).

use presence::policy::Ruleset;
use presence_agent::{AgentConfig, Tenant, Tenants};
use sip::digest::Algorithm;
use sip::{Message, Method, Name};

use super::phone::{
    OPEN, PHONE, PRESENCE, authorization, body, header, nonce, publish, statuses, text, to_tag,
};
use super::server::{Server, config, udp};

const ALICE: &str = "alice@lab.test";

/// A SUBSCRIBE. `cseq` also makes the branch unique; a dialog is continued with the tag of the presentity.
fn watch(watcher: &str, presentity: &str, cseq: u32, to_tag: &str, more: &str) -> String {
    let to_tag = if to_tag.is_empty() { String::new() } else { format!(";tag={to_tag}") };
    format!(
        "SUBSCRIBE sip:{presentity} SIP/2.0\n\
         Via: SIP/2.0/UDP 10.0.0.7:5062;branch=z9hG4bK{watcher}{presentity}{cseq};rport\n\
         Max-Forwards: 70\n\
         From: <sip:{watcher}>;tag=w\n\
         To: <sip:{presentity}>{to_tag}\n\
         Call-ID: {watcher}-{presentity}\n\
         CSeq: {cseq} SUBSCRIBE\n\
         Contact: <sip:{watcher}:5062>\n\
         {more}Content-Length: 0\n\n",
    )
}

/// Answers the NOTIFYs among these messages with 200, and those that follow. Returns them all.
fn accept(server: &mut Server, sent: Vec<Message>) -> Vec<Message> {
    let mut notifies: Vec<_> = sent.into_iter().filter(|sent| sent.method() == Method::Notify).collect();
    let mut next = 0;
    while let Some(notify) = notifies.get(next).cloned() {
        let more = server.receive_response(&udp(PHONE), &notify, 200);
        notifies.extend(more.into_iter().filter(|sent| sent.method() == Method::Notify));
        next += 1;
    }
    notifies
}

/// Subscribes and returns the tag of the dialog and the first NOTIFY.
fn subscribed(server: &mut Server, request: &str) -> (String, Message) {
    let sent = server.receive(&udp(PHONE), request);
    assert_eq!(statuses(&sent), [200], "{sent:?}");
    let tag = to_tag(&sent[0]);
    let notifies = accept(server, sent);
    assert_eq!(notifies.len(), 1, "{notifies:?}");
    (tag, notifies.into_iter().next().unwrap())
}

/// Rules with one condition, handling and permission each, as the API stores them.
pub fn rules(rules: &[(&str, &str, &str)]) -> String {
    let parsed = Ruleset::parse(rules_of_client(rules).as_bytes()).unwrap();
    Ruleset::new(parsed.rules().to_vec()).unwrap().document()
}

fn rules_of_client(rules: &[(&str, &str, &str)]) -> String {
    let rules = rules.iter().enumerate().map(|(number, (identity, handling, shows))| {
        format!(
            "<cr:rule id='r{number}'><cr:conditions>{identity}</cr:conditions><cr:actions>\
             <pr:sub-handling>{handling}</pr:sub-handling></cr:actions><cr:transformations>{shows}\
             </cr:transformations></cr:rule>"
        )
    });
    format!(
        "<cr:ruleset xmlns='urn:ietf:params:xml:ns:pres-rules' xmlns:pr='urn:ietf:params:xml:ns:pres-rules' \
         xmlns:cr='urn:ietf:params:xml:ns:common-policy'>{}</cr:ruleset>",
        rules.collect::<String>()
    )
}

pub fn one(user: &str) -> String {
    format!("<cr:identity><cr:one id='sip:{user}@lab.test'/></cr:identity>")
}

const EVERYTHING: &str = "<pr:provide-services><pr:all-services/></pr:provide-services><pr:provide-persons>\
    <pr:all-persons/></pr:provide-persons><pr:provide-devices><pr:all-devices/></pr:provide-devices>\
    <pr:provide-all-attributes/>";
const SERVICES: &str = "<pr:provide-services><pr:all-services/></pr:provide-services>";

const AWAY: &str = r#"<presence xmlns="urn:ietf:params:xml:ns:pidf" xmlns:dm="urn:ietf:params:xml:ns:pidf:data-model" xmlns:rpid="urn:ietf:params:xml:ns:pidf:rpid" entity="sip:alice@lab.test"><tuple id="t1"><status><basic>open</basic></status></tuple><dm:person id="p"><rpid:activities><rpid:away/></rpid:activities><dm:note>Lunch</dm:note></dm:person></presence>"#;

#[test]
fn a_changed_rule_takes_effect_on_present_watchers_at_once() {
    let mut server = Server::open();
    server.receive(&udp(PHONE), &publish(1, PRESENCE, AWAY));
    let (_, whole) = subscribed(&mut server, &watch("eve@lab.test", ALICE, 1, "", PRESENCE));
    assert!(body(&whole).contains("away") && body(&whole).contains("Lunch"), "{}", text(&whole));

    let mut store = |handling, shows| {
        let stored = server.store(ALICE, "pres-rules", &rules(&[(&one("eve"), handling, shows)]));
        accept(&mut server, stored).pop().expect("a NOTIFY")
    };
    let less = store("allow", SERVICES);
    let waiting = store("confirm", "");
    let approved = store("allow", EVERYTHING);
    let ended = store("block", "");

    assert!(body(&less).contains("open") && !body(&less).contains("away") && !body(&less).contains("Lunch"));
    assert_eq!((header(&waiting, Name::SubscriptionState), &*body(&waiting)), ("pending;expires=600", ""));
    assert!(
        header(&approved, Name::SubscriptionState).starts_with("active") && body(&approved).contains("away")
    );
    assert_eq!(header(&ended, Name::SubscriptionState), "terminated;reason=rejected");
    let again = server.receive(&udp(PHONE), &watch("eve@lab.test", ALICE, 9, "", PRESENCE));
    assert_eq!(statuses(&again), [403]);
}

#[test]
fn rules_follow_the_resource_lists_of_the_presentity_and_their_changes() {
    // As Blink writes them.
    let lists = |granted: &str, blocked: &str| {
        format!(
            "<resource-lists xmlns='urn:ietf:params:xml:ns:resource-lists'>\
             <list name='granted'><entry uri='sip%3A{granted}%40lab.test'/></list>\
             <list name='blocked'><entry uri='{blocked}%40lab.test'/></list></resource-lists>"
        )
    };
    let members = |list: &str| {
        format!(
            "<external-list xmlns='urn:oma:xml:xdm:common-policy'><entry anc='https%3A//lab.test/xcap-root/resource-lists/\
             users/sip%3Aalice%40lab.test/index/~~/resource-lists/list%5B%40name%3D%22{list}%22%5D'/></external-list>"
        )
    };
    let mut server = Server::open();
    server.receive(&udp(PHONE), &publish(1, PRESENCE, AWAY));
    let by_list =
        rules_of_client(&[(&members("granted"), "allow", ""), (&members("blocked"), "polite-block", "")]);
    server.store(ALICE, "pres-rules", &by_list);
    server.store(ALICE, "resource-lists", &lists("bob", "eve"));

    let (_, granted) = subscribed(&mut server, &watch("bob@lab.test", ALICE, 1, "", PRESENCE));
    let (_, blocked) = subscribed(&mut server, &watch("eve@lab.test", ALICE, 1, "", PRESENCE));
    let swapped = server.store(ALICE, "resource-lists", &lists("eve", "bob"));

    assert!(body(&granted).contains("Lunch") && body(&blocked).contains("closed"));
    let seen =
        |notify: &Message| (header(notify, Name::CallId)[..3].to_owned(), body(notify).contains("Lunch"));
    let mut seen: Vec<_> = accept(&mut server, swapped).iter().map(seen).collect();
    seen.sort();
    assert_eq!(seen, [("bob".to_owned(), false), ("eve".to_owned(), true)]);
}

#[test]
fn a_watcher_whom_neither_the_rules_of_a_client_nor_those_of_the_domain_match_waits() {
    let for_bob = [(&*one("bob"), "allow", SERVICES)];
    let (of_client, of_vedette) = (rules_of_client(&for_bob), rules(&for_bob));

    for (document, is_on, watcher, expected) in [
        (&of_client, true, "eve@lab.test", "pending"),
        (&of_client, true, "bob@lab.test", "active"),
        (&of_client, true, "carol@lab.test", "active"),
        (&of_client, false, "eve@lab.test", "active"),
        (&of_vedette, true, "eve@lab.test", "active"),
    ] {
        let mut server =
            Server::with_settings(true, |settings| settings.confirm_unlisted_watchers = Some(is_on));
        server.store("@lab.test", "pres-rules", &rules(&[(&one("carol"), "allow", SERVICES)]));
        server.store(ALICE, "pres-rules", document);

        let (_, notify) = subscribed(&mut server, &watch(watcher, ALICE, 1, "", PRESENCE));

        assert!(
            header(&notify, Name::SubscriptionState).starts_with(expected),
            "{watcher} {is_on} {document}"
        );
    }
}

#[test]
fn a_politely_blocked_watcher_sees_a_user_that_is_offline() {
    let mut server = Server::open();
    server.store(ALICE, "pres-rules", &rules(&[(&one("eve"), "polite-block", EVERYTHING)]));
    server.receive(&udp(PHONE), &publish(1, PRESENCE, AWAY));

    let (_, blocked) = subscribed(&mut server, &watch("eve@lab.test", ALICE, 1, "", PRESENCE));
    let (_, offline) = subscribed(&mut server, &watch("eve@lab.test", "mabel@lab.test", 1, "", PRESENCE));
    let more = format!("{PRESENCE}SIP-If-Match: none\n");
    let changed = server.receive(&udp(PHONE), &publish(2, PRESENCE, OPEN));
    let removed = server.receive(&udp(PHONE), &publish(3, &more, ""));

    assert_eq!(body(&blocked).replace("alice", "mabel"), body(&offline));
    let names = |message: &Message| {
        let lines = text(message);
        let head = lines.split("\r\n\r\n").next().unwrap_or_default().to_owned();
        head.lines()
            .skip(1)
            .map(|line| line.split(':').next().unwrap_or_default().to_owned())
            .collect::<Vec<_>>()
    };
    assert_eq!(names(&blocked), names(&offline));
    for sent in [changed, removed] {
        assert!(sent.iter().all(|sent| sent.method() != Method::Notify), "changes are not visible: {sent:?}");
    }
}

#[test]
fn the_rules_of_a_domain_count_where_no_rule_of_the_user_matches() {
    let mut server = Server::open();
    server.receive(&udp(PHONE), &publish(1, PRESENCE, AWAY));
    server.store(ALICE, "pres-rules", &rules(&[(&one("bob"), "allow", EVERYTHING)]));
    let (_, _) = subscribed(&mut server, &watch("bob@lab.test", ALICE, 1, "", PRESENCE));
    let (_, before) = subscribed(&mut server, &watch("eve@lab.test", ALICE, 1, "", PRESENCE));
    assert!(body(&before).contains("away"));

    let mut changed = server.store("@lab.test", "pres-rules", &rules(&[("", "allow", SERVICES)]));
    changed.extend(server.advance(200));
    let notifies = accept(&mut server, changed);

    let to_eve = notifies.iter().find(|sent| sent.request_uri().contains("eve")).expect("eve sees less");
    assert!(!body(to_eve).contains("away"), "{}", text(to_eve));
    let (_, bob) = subscribed(
        &mut server,
        &watch("bob@lab.test", ALICE, 7, "", PRESENCE).replace("Call-ID: ", "Call-ID: 2"),
    );
    assert!(body(&bob).contains("away"));
}

#[test]
fn a_rule_of_the_presentity_approves_what_billing_leaves_to_it() {
    let mut server = Server::open();
    server.approval_pending = true;
    let document = rules(&[(&one("bob"), "allow", EVERYTHING), (&one("eve"), "block", "")]);
    server.store(ALICE, "pres-rules", &document);

    let (_, bob) = subscribed(&mut server, &watch("bob@lab.test", ALICE, 1, "", PRESENCE));

    assert!(header(&bob, Name::SubscriptionState).starts_with("active"));
    let eve = server.receive(&udp(PHONE), &watch("eve@lab.test", ALICE, 1, "", PRESENCE));
    assert_eq!(statuses(&eve), [403]);
}

#[test]
fn a_rule_ends_with_its_validity() {
    let mut server = Server::open();
    server.receive(&udp(PHONE), &publish(1, PRESENCE, AWAY));
    let validity = "<cr:validity><cr:from>1970-01-01T00:00:00Z</cr:from><cr:until>1970-01-01T00:17:00Z</cr:until></cr:validity>";
    let document = rules(&[(&format!("{}{validity}", one("eve")), "polite-block", "")]);
    server.store(ALICE, "pres-rules", &document);
    let (_, hidden) = subscribed(&mut server, &watch("eve@lab.test", ALICE, 1, "", PRESENCE));
    assert!(!body(&hidden).contains("away"));

    let ended = server.advance(30_000);

    assert!(accept(&mut server, ended).iter().any(|sent| body(sent).contains("away")));
}

#[test]
fn a_user_learns_who_watches_and_who_waits() {
    let mut server = Server::open();
    server.store(ALICE, "pres-rules", &rules(&[(&one("eve"), "confirm", "")]));
    let winfo = "Event: presence.winfo\nExpires: 600\n";
    let stranger = server.receive(&udp(PHONE), &watch("eve@lab.test", ALICE, 1, "", winfo));
    assert_eq!(statuses(&stranger), [200], "an open service has no accounts");

    let (_, nobody) = subscribed(&mut server, &watch(ALICE, ALICE, 1, "", winfo));
    assert!(!body(&nobody).contains("<watcher "), "{}", body(&nobody));
    let bob = server.receive(&udp(PHONE), &watch("bob@lab.test", ALICE, 1, "", PRESENCE));
    let eve = server.receive(
        &udp(PHONE),
        &watch("eve@lab.test", ALICE, 5, "", PRESENCE).replace("Call-ID: ", "Call-ID: 2"),
    );
    let told: Vec<_> = [bob, eve].into_iter().flat_map(|sent| accept(&mut server, sent)).collect();

    let last = told.iter().rfind(|sent| sent.request_uri().contains("alice")).expect("alice is told");
    assert_eq!(header(last, Name::ContentType), "application/watcherinfo+xml");
    let document = body(last);
    assert!(document.contains("status=\"pending\" event=\"subscribe\">sip:eve@lab.test<"), "{document}");
    assert!(document.contains("status=\"active\" event=\"subscribe\">sip:bob@lab.test<"), "{document}");
}

const LISTS: &str = "Event: presence\nExpires: 600\nSupported: eventlist\n";

#[test]
fn a_list_has_an_address_and_may_contain_others() {
    let mut server = Server::open();
    server.store("team@lab.test", "list", "alice@lab.test bob@lab.test sales@lab.test");
    server.store("sales@lab.test", "list", "team@lab.test carol@lab.test bob@lab.test");

    let refused = server.receive(&udp(PHONE), &watch("eve@lab.test", "team@lab.test", 1, "", PRESENCE));
    let (_, all) = subscribed(&mut server, &watch("eve@lab.test", "team@lab.test", 2, "", LISTS));
    let mut changed = server.store("sales@lab.test", "list", "dave@lab.test");
    changed.extend(server.advance(100));
    let changed = accept(&mut server, changed).pop().expect("a NOTIFY");

    assert_eq!((statuses(&refused), header(&refused[0], Name::Require)), (vec![421], "eventlist"));
    let users = |notify: &Message| {
        let text = body(notify);
        let uris = text.split("<resource uri=\"sip:").skip(1);
        uris.map(|uri| uri.split('@').next().unwrap_or_default().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(users(&all), ["alice", "bob", "carol"], "each once, and loops end");
    assert_eq!(users(&changed), ["alice", "bob", "dave"]);
    assert!(body(&changed).contains("fullState=\"true\""));
}

#[test]
fn a_new_list_of_a_watcher_is_one_before_it_has_entries() {
    let mut server = Server::open();
    server.store("eve@lab.test", "own-lists", "friends@lab.test");
    let (_, empty) = subscribed(&mut server, &watch("eve@lab.test", "friends@lab.test", 1, "", LISTS));
    assert!(body(&empty).contains("fullState=\"true\"") && !body(&empty).contains("<resource "));

    let mut changed = server.store("eve@lab.test", "own-lists", "friends@lab.test bob@lab.test");
    changed.extend(server.advance(100));

    let changed = accept(&mut server, changed).pop().expect("a NOTIFY");
    assert!(body(&changed).contains("sip:bob@lab.test"), "{}", body(&changed));
}

#[test]
fn the_entries_of_a_list_follow_the_rules_of_each() {
    let mut server = Server::open();
    server.receive(&udp(PHONE), &publish(1, PRESENCE, AWAY));
    server.store("team@lab.test", "list", "alice@lab.test bob@lab.test");
    server.store("bob@lab.test", "pres-rules", &rules(&[(&one("eve"), "block", "")]));
    let (_, all) = subscribed(&mut server, &watch("eve@lab.test", "team@lab.test", 1, "", LISTS));
    assert!(body(&all).contains("away") && body(&all).contains("reason=\"rejected\""), "{}", body(&all));

    let changed = server.store(ALICE, "pres-rules", &rules(&[(&one("eve"), "allow", SERVICES)]));

    let last = accept(&mut server, changed).pop().expect("a NOTIFY");
    assert!(body(&last).contains("sip:alice@") && !body(&last).contains("away"), "{}", body(&last));
}

#[test]
fn a_list_shows_what_only_its_owner_may_watch_to_the_owner_alone() {
    for event in ["message-summary", "as-feature-event", "presence.winfo"] {
        let mut server = Server::with_digest();
        server.store("eve@lab.test", "own-lists", "mine@lab.test bob@lab.test eve@lab.test");
        let more = format!("Event: {event}\nSupported: eventlist\n");

        let sent =
            logged_in(&mut server, PHONE, "eve", &watch("eve@lab.test", "mine@lab.test", 1, "", &more));

        let all: String = accept(&mut server, sent).iter().map(body).collect();
        let has = |user: &str, state: &str| {
            all.contains(&format!("sip:{user}@lab.test\"><instance id=\"1\" state=\"{state}"))
        };
        assert!(has("eve", "active") && has("bob", "terminated") && !has("bob", "active"), "{event}: {all}");
    }
}

#[test]
fn an_inner_list_of_another_tenant_does_not_show_its_entries() {
    let tenant = Tenant { name: "acme".into(), domains: vec!["acme.test".into()], ..Tenant::default() };
    let mut server =
        Server::with(AgentConfig { configured_tenants: Tenants::new(vec![tenant]), ..config(true) });
    server.store("board@acme.test", "list", "chief@acme.test");
    server.store("eve@lab.test", "own-lists", "mine@lab.test board@acme.test");

    let (_, all) = subscribed(&mut server, &watch("eve@lab.test", "mine@lab.test", 1, "", LISTS));

    let all = body(&all);
    assert!(
        all.contains("sip:board@acme.test\"><instance id=\"1\" state=\"terminated") && !all.contains("chief"),
        "{all}"
    );
}

#[test]
fn a_refresh_that_quotes_the_present_state_causes_no_notify() {
    let mut server = Server::open();
    server.receive(&udp(PHONE), &publish(1, PRESENCE, AWAY));
    let (tag, first) = subscribed(&mut server, &watch("bob@lab.test", ALICE, 1, "", PRESENCE));
    let known = header(&first, Name::SipEtag).to_owned();
    let refresh = |cseq, known: &str| {
        watch("bob@lab.test", ALICE, cseq, &tag, &format!("{PRESENCE}Suppress-If-Match: {known}\n"))
    };

    let same = server.receive(&udp(PHONE), &refresh(2, &known));
    assert_eq!((same.len(), statuses(&same)), (1, vec![204]), "{same:?}");
    assert_eq!(header(&same[0], Name::Expires), "600");

    let changed = server.receive(&udp(PHONE), &publish(2, PRESENCE, OPEN));
    let newest = accept(&mut server, changed).pop().expect("changes are still sent");
    assert_ne!(header(&newest, Name::SipEtag), known);
    let outdated = server.receive(&udp(PHONE), &refresh(3, &known));
    assert_eq!((outdated.len(), statuses(&outdated)), (2, vec![200]), "{outdated:?}");
}

#[test]
fn a_watcher_gets_changes_at_the_rate_that_it_wants() {
    let mut server = Server::open();
    let wanted = "Event: presence;max-rate=0.1\nExpires: 600\n";
    let (_, first) = subscribed(&mut server, &watch("bob@lab.test", ALICE, 1, "", wanted));
    assert_eq!(header(&first, Name::SubscriptionState), "active;expires=600;max-rate=0.1000");

    let mut sent = server.receive(&udp(PHONE), &publish(1, PRESENCE, OPEN));
    sent.extend(server.receive(&udp(PHONE), &publish(2, PRESENCE, AWAY)));
    sent.extend(server.advance(9_900));
    assert!(sent.iter().all(|sent| sent.method() != Method::Notify), "{sent:?}");
    let due = server.advance(200);

    let notifies = accept(&mut server, due);
    assert_eq!(notifies.len(), 1);
    assert!(body(&notifies[0]).contains("away"), "the newest state");
}

#[test]
fn a_watcher_of_partial_documents_gets_the_whole_one_first_and_then_differences() {
    let mut server = Server::open();
    server.receive(&udp(PHONE), &publish(1, PRESENCE, AWAY));
    let accepts = format!("{PRESENCE}Accept: application/pidf+xml;q=0.3, application/pidf-diff+xml;q=1\n");
    let (_, whole) = subscribed(&mut server, &watch("bob@lab.test", ALICE, 1, "", &accepts));
    let changed = server.receive(&udp(PHONE), &publish(2, PRESENCE, OPEN));
    let change = accept(&mut server, changed).pop().expect("a NOTIFY");

    for notify in [&whole, &change] {
        assert_eq!(header(notify, Name::ContentType), "application/pidf-diff+xml");
    }
    assert!(body(&whole).contains("pidf-full") && body(&whole).contains("version=\"1\""), "{}", body(&whole));
    assert!(
        body(&change).contains("pidf-diff") && body(&change).contains("version=\"2\""),
        "{}",
        body(&change)
    );
    assert!(body(&change).len() < body(&whole).len());
}

/// Sends a request, and again with the credentials of the user. Returns the messages to phones.
pub fn logged_in(server: &mut Server, phone: &str, user: &str, request: &str) -> Vec<Message> {
    let nonce = nonce(&server.answer_to(&udp(phone), request), Algorithm::Md5);
    let method = request.split(' ').next().unwrap_or_default();
    let credentials = authorization(&nonce, Algorithm::Md5, user, method, "sip:lab.test");
    let again = request.replacen("CSeq: ", &format!("{credentials}CSeq: 9"), 1);
    server.receive(&udp(phone), &again.replacen(";rport", "again;rport", 1))
}

#[test]
fn a_user_with_several_addresses_is_one_presentity() {
    let mut server = Server::with_digest();
    let by_number = publish(1, PRESENCE, AWAY).replace("alice@lab.test", "100@lab.test");

    let published = logged_in(&mut server, PHONE, "100", &by_number);
    let by_name = logged_in(&mut server, PHONE, "bob", &watch("bob@lab.test", ALICE, 1, "", PRESENCE));
    let number =
        logged_in(&mut server, PHONE, "eve", &watch("eve@lab.test", "100@lab.test", 1, "", PRESENCE));

    assert_eq!([&published, &by_name, &number].map(|sent| statuses(sent)), [[200]; 3]);
    for watching in [&by_name, &number] {
        assert!(body(&watching[1]).contains("away"), "{}", text(&watching[1]));
    }
    let refresh = watch("eve@lab.test", "100@lab.test", 95, &to_tag(&number[0]), PRESENCE);
    server.receive_response(&udp(PHONE), &number[1], 200);
    assert_eq!(
        statuses(&server.receive(&udp(PHONE), &refresh)),
        [200],
        "the dialog has the address that was dialled"
    );
}

#[test]
fn a_watcher_that_a_rule_blocks_is_no_failed_login() {
    let mut server = Server::with_digest();
    server.store(ALICE, "pres-rules", &rules(&[(&one("eve"), "block", "")]));

    let sent = logged_in(&mut server, PHONE, "eve", &watch("eve@lab.test", ALICE, 1, "", PRESENCE));

    assert_eq!((statuses(&sent), server.refused_logins), (vec![403], 0));
}

#[test]
fn a_delegate_publishes_for_another_and_nobody_else_does() {
    let mut server = Server::with_digest();
    let of = |user: &str, cseq| {
        publish(cseq, PRESENCE, AWAY).replace("From: <sip:alice@", &format!("From: <sip:{user}@"))
    };

    let by_delegate = logged_in(&mut server, PHONE, "erin", &of("erin", 1));
    let by_other = logged_in(&mut server, PHONE, "eve", &of("eve", 2));

    assert_eq!((statuses(&by_delegate), statuses(&by_other)), (vec![200], vec![403]));
}

#[test]
fn a_location_goes_only_to_whom_it_was_permitted() {
    let mut server = Server::open();
    let location = "<gp:geopriv xmlns:gp=\"urn:ietf:params:xml:ns:pidf:geopriv10\"/></status>";
    server.receive(&udp(PHONE), &publish(1, PRESENCE, &AWAY.replace("</status>", location)));
    let where_too =
        format!("{EVERYTHING}<gp:provide-location xmlns:gp='urn:ietf:params:xml:ns:geolocation-policy'/>");
    let allowed = [(&*one("bob"), "allow", &*where_too), (&*one("eve"), "allow", EVERYTHING)];
    server.store(ALICE, "pres-rules", &rules(&allowed));

    for (watcher, sees) in [("bob@lab.test", true), ("eve@lab.test", false), ("carol@lab.test", false)] {
        let (_, notify) = subscribed(&mut server, &watch(watcher, ALICE, 1, "", PRESENCE));
        let shown = body(&notify);
        assert_eq!((shown.contains("open"), shown.contains("geopriv")), (true, sees), "{watcher}: {shown}");
    }
}
