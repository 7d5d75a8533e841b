//! In front of PBXs: entries that come and go, the habits of each kind, and what the dispatcher keeps from a PBX.

use proxy::AddedUpstream;
use proxy::throttle::RefusalLimits;
use sip::PbxKind;
use sip::control::{Answer, DiversionReason, ReportedSource, VISITED};

use super::*;

const PHONE: &str = "198.51.100.7:40000";
const EDGE: &str = "198.51.100.1:5060";
const OWN_CALL: &str = "Vedette-Own-Call: yes\r\n";

#[test]
fn one_entry_serves_300_domains() {
    let domains: Vec<_> = (0..300).map(|number| format!("t{number}.test")).collect();
    let mut lab = Lab::new(1, ProxySettings::default());
    lab.proxy.set_added_domains(&domains);
    lab.set_entries(&[AddedUpstream { domains: domains.clone(), ..entry(PBX) }, entry(OTHER_PBX)]);

    for domain in &domains {
        assert_eq!(lab.server_for(&call_of(&format!("101@{domain}"))), server(PBX));
    }
    assert_eq!(lab.server_for(&call_of("101@lab.test")), server(OTHER_PBX));
}

#[test]
fn the_default_upstream_keeps_the_domains_of_the_settings() {
    let mut lab = Lab::with_upstream(1);
    lab.proxy.set_added_domains(&["tenant.test".into()]);

    lab.set_entries(&[AddedUpstream {
        domains: vec!["lab.test".into(), "tenant.test".into()],
        ..entry(OTHER_PBX)
    }]);

    assert_eq!(lab.server_for(&call_of("101@lab.test")), server(PBX));
    assert_eq!(lab.server_for(&call_of("101@tenant.test")), server(OTHER_PBX));
}

#[test]
fn the_pbx_of_all_domains_gets_an_anonymous_emergency_call() {
    let mut lab = Lab::with_entry(
        1,
        AddedUpstream { domains: vec!["lab.test".into(), "other.test".into()], ..entry(PBX) },
    );

    let call = request("INVITE", "urn:service:sos", "anonymous@anonymous.invalid", "");

    assert_eq!(lab.server_for(&call), server(PBX));
}

#[test]
fn a_call_stays_at_its_server_when_the_entry_is_changed_or_removed() {
    for (entries, next) in [(vec![entry(OTHER_PBX)], server(OTHER_PBX)), (vec![], None)] {
        let mut lab = Lab::with_entry(1, entry(PBX));
        lab.receive(&call_of("alice@lab.test"), udp(PHONE));
        let (_, invite) = lab.sent.to_servers.pop().unwrap();
        let routes: Vec<_> =
            invite.values(Name::RecordRoute).map(|route| str::from_utf8(route).unwrap()).collect();

        lab.set_entries(&entries);

        assert_eq!(lab.server_for(&request("CANCEL", "sip:100@lab.test", "alice@lab.test", "")), server(PBX));
        lab.receive(&parse(ResponseWriter::new(&invite, 200).to_tag("b").finish()), udp(PBX));
        assert_eq!(lab.statuses(), [200]);
        assert_eq!(lab.server_for(&in_dialog("BYE", [routes[1], routes[0]])), server(PBX));
        lab.receive(&in_dialog("BYE", [routes[0], routes[1]]), udp(PBX));
        assert_eq!(lab.sent.to_phones.pop().unwrap().0, udp(PHONE));
        assert_eq!(lab.server_for(&call_of("bob@lab.test")), next);
        assert_eq!(lab.server_for(&in_dialog("SUBSCRIBE", [routes[1], routes[0]])), None);
        assert_eq!(lab.statuses(), [200, 481], "the phone subscribes anew");
    }
}

#[test]
fn a_call_stays_at_its_server_when_a_reload_changes_or_removes_the_upstream() {
    for (has_upstream, next) in [(true, server(OTHER_PBX)), (false, None)] {
        let mut lab = Lab::with_upstream(1);
        lab.receive(&call_of("alice@lab.test"), udp(PHONE));
        let (_, invite) = lab.sent.to_servers.pop().unwrap();
        let routes: Vec<_> =
            invite.values(Name::RecordRoute).map(|route| str::from_utf8(route).unwrap()).collect();

        let newer =
            ProxySettings { has_upstream, upstream_server: OTHER_PBX.into(), ..ProxySettings::default() };
        for position in lab.proxy.reload(&newer, NOW) {
            lab.proxy.set_servers_of(position.unwrap(), servers(OTHER_PBX));
        }

        lab.receive(&parse(ResponseWriter::new(&invite, 200).to_tag("b").finish()), udp(PBX));
        assert_eq!(lab.statuses(), [200]);
        assert_eq!(lab.server_for(&in_dialog("BYE", [routes[1], routes[0]])), server(PBX));
        assert_eq!(lab.server_for(&call_of("bob@lab.test")), next);
    }
}

#[test]
fn a_reload_adds_an_upstream_beside_a_pbx_and_keeps_it_when_the_pbxs_change() {
    let mut lab = Lab::with_entry(1, entry(PBX));
    let listed =
        DomainUpstream { server: OTHER_PBX.into(), domains: vec!["other.test".into()], has_tls: false };
    let newer = ProxySettings { domain_upstreams: vec![listed], ..ProxySettings::default() };

    assert_eq!(lab.proxy.reload(&newer, NOW), [Some(1)]);
    lab.proxy.set_servers_of(1, servers(OTHER_PBX));
    lab.set_entries(&[entry(PBX)]);
    assert_eq!(lab.proxy.reload(&newer, NOW), [Some(1)]);

    assert_eq!(lab.server_for(&call_of("101@lab.test")), server(PBX));
    assert_eq!(lab.server_for(&call_of("101@other.test")), server(OTHER_PBX));
}

#[test]
fn a_reload_changes_rates_and_trusted_peers_and_keeps_the_counts_of_an_unchanged_rate() {
    let mut lab = Lab::with_upstream(1);
    let mut newer = ProxySettings { has_upstream: true, ..ProxySettings::default() };
    newer.limits.requests_per_source = sip::Rate { per_second: 1.0, burst: 1 };
    let mut passes = |settings: &ProxySettings, number| {
        lab.proxy.reload(settings, NOW);
        lab.server_for(&numbered(&call_of("alice@lab.test"), number)).is_some()
    };

    assert!(passes(&newer, 1));
    assert!(!passes(&newer, 2));
    newer.trusted_peers = vec!["198.51.100.0/24".parse().unwrap()];
    assert!(passes(&newer, 3));
    newer.trusted_peers.clear();
    assert!(!passes(&newer, 4));
}

#[test]
fn a_lowered_window_refuses_new_requests_and_keeps_the_pending_requests() {
    let mut lab = Lab::new(1, ProxySettings::default());
    let subscribe = request("SUBSCRIBE", "sip:bob@lab.test", "alice@lab.test", "Event: presence\r\n");
    for number in 0..12 {
        lab.receive(&numbered(&subscribe, number), udp(PHONE));
    }
    let mut newer = ProxySettings::default();
    newer.limits.window = 10;

    lab.proxy.reload(&newer, NOW);
    lab.receive(&numbered(&subscribe, 12), udp(PHONE));
    lab.proxy.handle_timeout(NOW + newer.timings.manager_timeout, &mut lab.sent);

    assert_eq!(lab.statuses(), [503]);
    assert_eq!(lab.proxy.pending_at_managers(), 12);
}

#[test]
fn a_removed_pbx_cancels_its_call_but_starts_none_and_gets_no_probes() {
    let mut lab = Lab::with_entry(1, entry(PBX));
    let (register, _) = lab.register(udp(PHONE));
    let headers = format!("Route: {}\r\n{OWN_CALL}", register.text(Name::Path).unwrap());
    lab.receive(&request("INVITE", CONTACT, "100@lab.test", &headers), udp(PBX));

    lab.set_entries(&[]);
    lab.receive(&request("CANCEL", CONTACT, "100@lab.test", &headers), udp(PBX));
    lab.receive(&request("INVITE", CONTACT, "101@lab.test", &headers), udp(PBX));
    lab.proxy.handle_timeout(Instant(60_000), &mut lab.sent);

    let methods: Vec<_> = lab.sent.to_phones.iter().map(|(_, request)| request.method()).collect();
    assert_eq!(methods, [Method::Invite, Method::Cancel]);
    assert_eq!(lab.statuses(), [403]);
    assert!(lab.sent.to_servers.is_empty());
}

#[test]
fn the_position_of_a_removed_server_is_used_again_after_a_day() {
    let mut lab = Lab::with_entry(1, entry(PBX));
    assert_eq!(lab.proxy.set_added_upstreams(&[entry(OTHER_PBX)], NOW), [Some(1)]);
    let later = Instant(90_000_000);

    lab.proxy.handle_timeout(later, &mut lab.sent);

    assert!(lab.proxy.upstreams_with(udp(PBX).remote).is_empty());
    assert_eq!(
        lab.proxy.set_added_upstreams(&[entry(OTHER_PBX), entry("pbx.lab.test")], later),
        [Some(1), Some(0)]
    );
}

#[test]
fn a_pressed_key_reaches_the_pbx_as_the_phone_dialled_it() {
    let mut lab = Lab::with_entry(1, entry(PBX));

    for name in ["102", "**102", "park+*5901", "park%2B*5901", "*97", "*48", "%2A48"] {
        for host in ["lab.test", "203.0.113.1", "192.0.2.1"] {
            let target = format!("sip:{name}@{host}");
            lab.receive(
                &request("INVITE", &target, "alice@lab.test", "Replaces: c;to-tag=t;from-tag=f\r\n"),
                udp(PHONE),
            );

            let (_, invite) = lab.sent.to_servers.pop().expect(&target);
            assert_eq!(invite.request_uri(), target);
            assert_eq!(invite.extension("Replaces"), Some(&b"c;to-tag=t;from-tag=f"[..]));
        }
    }
    assert_eq!(lab.server_for(&request("INVITE", "sip:*481@lab.test", "alice@lab.test", "")), None);
}

#[test]
fn freeswitch_gets_no_path_and_reaches_a_phone_at_any_dispatcher() {
    let mut own = Lab::with_entry(1, freeswitch());
    let mut other = Lab::with_entry(2, freeswitch());
    let connection = Flow { transport: Transport::Tcp, connection: 7, ..udp(PHONE) };
    let (register, accepted) = own.register(connection);
    let report = own.sent.to_managers.pop().unwrap();
    let phones = vec![Location { contact: CONTACT.into(), route: report.text(Name::Path).unwrap().into() }];

    other.receive(&request("OPTIONS", contact(&register), "pbx@lab.test", ""), udp(PBX));
    let question = other.sent.to_managers.pop().unwrap();
    other.answer_as_manager(Onward { user: "alice@lab.test".into(), phones }.response(&question, "m"));
    other.pass_envelope(&mut own);

    assert_eq!(register.header(Name::Path), None);
    assert!(contact(&register).starts_with("sip:alice@192.0.2.1:5060;vedette="), "{register:?}");
    assert_eq!(contact(&accepted), CONTACT);
    assert_eq!(own.sent.to_phones.pop().unwrap().0, connection);
}

#[test]
fn a_request_by_path_shows_that_calls_pass_the_dispatcher() {
    let mut lab = Lab::with_upstream(1);
    let (register, _) = lab.register(udp(PHONE));
    let route = format!("Route: {}\r\n", register.text(Name::Path).unwrap());

    lab.receive(&request("OPTIONS", CONTACT, "pbx@lab.test", &route), udp(PBX));
    lab.register(udp("198.51.100.7:40001"));
    lab.proxy.handle_timeout(Instant(600_000), &mut lab.sent);

    assert_eq!(lab.sent.bypassing, 0);
}

#[test]
fn options_before_the_response_to_a_register_reach_the_phone_only_if_it_is_accepted() {
    for (status, port) in [(200, 40001), (401, 40000)] {
        let mut lab = Lab::with_upstream(1);
        let (earlier, _) = lab.register(udp(PHONE));
        lab.receive(&register_of("alice@lab.test", CONTACT), udp("198.51.100.7:40001"));

        lab.receive(&request("OPTIONS", contact(&earlier), "pbx@lab.test", ""), udp(PBX));
        assert!(lab.sent.to_phones.is_empty());
        lab.answer_as_upstream(status);

        assert_eq!(lab.sent.to_phones.pop().unwrap().0.remote.port(), port);
    }
}

#[test]
fn the_address_of_a_pbx_is_a_name_of_its_only_domain() {
    let mut lab = Lab::with_entry(1, entry(PBX));

    let stored = lab.register_rewritten("alice@203.0.113.1", CONTACT, 40000);
    let report = lab.sent.to_managers.pop().unwrap();
    lab.receive(&request("INVITE", &stored, "100@203.0.113.1", ""), udp(PBX));
    let question = lab.sent.to_managers.pop().unwrap();
    lab.receive(
        &request("SUBSCRIBE", "sip:bob@203.0.113.1:5060", "alice@203.0.113.1", "Event: dialog\r\n"),
        udp(PHONE),
    );
    let subscribe = lab.sent.to_managers.pop().unwrap();

    assert_eq!(report.to().unwrap().uri, "sip:alice@lab.test");
    assert_eq!(question.request_uri(), "sip:alice@lab.test");
    assert_eq!(subscribe.request_uri(), "sip:bob@lab.test");
    assert_eq!(subscribe.text(Name::From), Some("<sip:alice@lab.test>;tag=a"));
    assert!(lab.sent.unserved_domains.is_empty());
}

#[test]
fn a_phone_with_the_address_of_a_pbx_of_two_domains_is_reported() {
    let mut lab = Lab::with_upstream(1);

    lab.register_rewritten("alice@203.0.113.1", CONTACT, 40000);

    assert_eq!(lab.sent.unserved_domains, ["203.0.113.1"]);
}

#[test]
fn a_message_that_the_pbx_accepts_goes_to_the_managers_only_if_the_user_is_off() {
    for is_off in [false, true] {
        let mut lab = Lab::with_entry(1, freeswitch());
        lab.receive(&request("MESSAGE", "sip:bob@lab.test", "alice@lab.test", ""), udp(PHONE));
        lab.answer_as_upstream(202);
        let question = lab.sent.to_managers.pop().unwrap();

        let phones = Onward { user: "bob@lab.test".into(), phones: vec![] };
        lab.answer_as_manager(if is_off {
            phones.response_for_off(&question, "m")
        } else {
            phones.response(&question, "m")
        });

        assert_eq!(lab.sent.to_managers.pop().map(|kept| kept.method()), is_off.then_some(Method::Message));
        assert_eq!(lab.statuses().pop(), (!is_off).then_some(202));
    }
}

#[test]
fn a_message_that_the_pbx_sends_on_goes_to_the_managers_only_if_no_phone_answers() {
    for (answer, is_kept) in [(Some(200), false), (Some(415), false), (Some(480), true), (None, true)] {
        let mut lab = Lab::with_entry(1, AddedUpstream { kind: Some(PbxKind::Asterisk), ..entry(PBX) });
        let (register, _) = lab.register(udp(PHONE));
        lab.receive(&request("MESSAGE", "sip:alice@lab.test", "bob@lab.test", ""), udp(EDGE));
        lab.answer_as_upstream(202);
        let question = lab.sent.to_managers.pop().unwrap();
        assert_eq!(question.from().unwrap().uri, "sip:bob@lab.test");
        lab.answer_as_manager(
            Onward { user: "alice@lab.test".into(), phones: vec![] }.response(&question, "m"),
        );

        lab.receive(&request("MESSAGE", contact(&register), "bob@lab.test", ""), udp(PBX));
        let question = lab.sent.to_managers.pop().unwrap();
        lab.answer_as_manager(ResponseWriter::new(&question, 200).to_tag("m").finish());
        let (_, sent_on) = lab.sent.to_phones.pop().unwrap();
        if let Some(status) = answer {
            lab.receive(&parse(ResponseWriter::new(&sent_on, status).to_tag("p").finish()), udp(PHONE));
        }
        lab.proxy.handle_timeout(Instant(34_000), &mut lab.sent);

        let has_message = lab.sent.to_managers.iter().any(|request| request.method() == Method::Message);
        assert_eq!(has_message, is_kept, "{answer:?}");
    }
}

#[test]
fn the_202_of_another_kind_is_final() {
    let mut lab = Lab::with_entry(1, AddedUpstream { kind: Some(PbxKind::Kamailio), ..entry(PBX) });
    lab.receive(&request("MESSAGE", "sip:bob@lab.test", "alice@lab.test", ""), udp(PHONE));

    lab.answer_as_upstream(202);

    assert_eq!(lab.statuses(), [202]);
    assert!(lab.sent.to_managers.is_empty());
}

#[test]
fn a_call_that_keeps_returning_is_not_forwarded_to_the_same_target_a_fourth_time() {
    let mut lab = Lab::with_upstream(1);
    let (register, _) = lab.register(udp(PHONE));
    let forward =
        Answer::Elsewhere { target: "sip:bob@lab.test".into(), reason: DiversionReason::Unconditional };

    let is_avoided = [1, 2, 3, 4].map(|round| {
        lab.receive(&numbered(&request("INVITE", contact(&register), "100@lab.test", ""), round), udp(PBX));
        let question = lab.sent.to_managers.pop().unwrap();
        lab.answer_as_manager(forward.response(&question, "m"));
        question.extensions(VISITED).any(|visited| visited == b"sip:bob@lab.test")
    });

    assert_eq!(is_avoided, [false, false, false, true]);
}

#[test]
fn the_managers_get_the_address_that_a_trusted_peer_reports_and_no_other() {
    let trusted_peers = vec![udp(EDGE).remote.ip().into()];
    let mut lab = Lab::new(1, ProxySettings { trusted_peers, ..ProxySettings::default() });
    let vias =
        "Via: SIP/2.0/UDP 10.0.0.7;rport=7;received=198.51.100.9\r\nVia: SIP/2.0/UDP 198.51.100.66\r\n";

    for (from, expected) in [(EDGE, server("198.51.100.9:7")), (PHONE, None)] {
        lab.receive(&request("REGISTER", "sip:lab.test", "alice@lab.test", vias), udp(from));

        assert_eq!(ReportedSource::of(&lab.sent.to_managers.pop().unwrap()), expected.map(ReportedSource));
    }
}

#[test]
fn wrong_passwords_for_an_upstream_are_limited_in_a_new_cluster_or_by_the_setting() {
    for (is_new, limit_wrong_passwords, expected) in
        [(true, None, 10), (false, Some(true), 10), (false, None, 30), (true, Some(false), 30)]
    {
        let mut lab = Lab::new(1, ProxySettings { limit_wrong_passwords, ..ProxySettings::default() });
        lab.set_entries(&[entry(PBX)]);
        if is_new {
            lab.proxy.limit_wrong_passwords_by_default();
        }

        let relayed = (0..30).filter(|number| lab.tries_password("alice", PHONE, *number, 401)).count();

        assert_eq!(relayed, expected);
    }
}

#[test]
fn wrong_passwords_lock_out_no_registered_phone_no_other_account_and_no_other_source() {
    let mut lab = Lab::with_entry(1, entry(PBX));
    lab.proxy.limit_wrong_passwords_by_default();
    let neighbour = "198.51.100.7:40001";
    assert!(lab.tries_password("alice", PHONE, 100, 200));

    assert!((0..10).all(|number| lab.tries_password("alice", neighbour, number, 403)));

    assert!(!lab.tries_password("alice", neighbour, 10, 200));
    assert_eq!(lab.statuses().pop(), Some(480));
    assert!(lab.tries_password("alice", PHONE, 101, 200));
    assert!(lab.tries_password("alice", "198.51.100.7:40002", 101, 200), "the phone has reconnected");
    assert!(lab.tries_password("bob", neighbour, 11, 200));
    assert!(lab.tries_password("alice", "198.51.100.8:5060", 0, 200));
}

#[test]
fn keys_that_a_manager_or_the_pbx_refuses_throttle_no_call_and_no_registration() {
    for event in ["dialog", "dialog;sla"] {
        let mut lab = Lab::with_burst_of_refusals(10);
        let key = request("SUBSCRIBE", "sip:bob@lab.test", "alice@lab.test", &format!("Event: {event}\r\n"));
        for number in 0..11 {
            lab.receive(&numbered(&key, number), udp(PHONE));
            if let Some(asked) = lab.sent.to_managers.pop() {
                lab.answer_as_manager(ResponseWriter::new(&asked, 403).to_tag("m").finish());
            } else if !lab.sent.to_servers.is_empty() {
                lab.answer_as_upstream(403);
            }
        }
        assert_eq!(lab.statuses()[9..], [403, 480], "{event}");

        let call = lab.server_for(&request("INVITE", "sip:112@lab.test", "alice@lab.test", ""));
        let registration = lab.server_for(&request("REGISTER", "sip:lab.test", "alice@lab.test", ""));

        assert_eq!([call, registration], [server(PBX); 2], "{event}");
    }
}

#[test]
fn the_keys_of_a_suspended_tenant_do_not_throttle_their_address() {
    let mut lab = Lab::with_burst_of_refusals(10);
    let key = request("SUBSCRIBE", "sip:bob@lab.test", "alice@lab.test", "Event: dialog\r\n");

    for (number, status) in (0..).zip([401, 480].repeat(30)) {
        lab.receive(&numbered(&key, number), udp(PHONE));

        let asked = lab.sent.to_managers.pop().expect("the address is below its limit");
        lab.answer_as_manager(ResponseWriter::new(&asked, status).to_tag("m").finish());
    }
}

/// A response has its method from the CSeq, so the refusals of such calls would count as those of keys.
#[test]
fn a_call_cannot_avoid_the_throttle_by_the_cseq_of_a_key() {
    let mut lab = Lab::with_burst_of_refusals(10);

    for target in ["sip:112@lab.test", "sip:lab.test"] {
        let call = request("INVITE", target, "alice@lab.test", "");
        let call = parse(Edit::new(&call).strip(Name::CSeq).append(Name::CSeq, "1 SUBSCRIBE").finish());
        lab.receive(&call, udp(PHONE));
    }

    assert!(lab.sent.to_servers.is_empty() && lab.sent.to_managers.is_empty());
}

#[test]
fn passwords_without_a_response_count_until_the_upstream_accepts_them() {
    let mut lab = Lab::with_entry(1, entry(PBX));
    lab.proxy.limit_wrong_passwords_by_default();

    for number in 0..30 {
        lab.receive(&with_password("alice", number), udp(PHONE));
    }
    assert_eq!(lab.sent.to_servers.len(), 10);
    assert!(lab.statuses().is_empty(), "the phone retransmits");
    lab.answer_as_upstream(423);
    lab.sent.to_servers.clear();

    assert_eq!(lab.server_for(&with_password("alice", 29)), server(PBX));
}

#[test]
fn a_retransmission_counts_as_another_password_only_with_another_digest() {
    for (step, expected) in [(0, 20), (1, 10)] {
        let mut lab = Lab::with_entry(1, entry(PBX));
        lab.proxy.limit_wrong_passwords_by_default();
        let mut relayed = 0;

        for number in 0..20 {
            let digest =
                format!("Authorization: Digest username=\"alice\", response=\"{}\"\r\n", number * step);
            let message = request("MESSAGE", "sip:bob@lab.test", "alice@lab.test", &digest);
            lab.proxy.handle_phone_message(
                &message,
                &udp(PHONE),
                Instant(NOW.0 + 250 * number),
                &mut lab.sent,
            );
            if !lab.sent.to_servers.is_empty() {
                relayed += 1;
                lab.answer_as_upstream(401);
            }
        }

        assert_eq!(relayed, expected);
    }
}

#[test]
fn a_phone_subscribes_to_30_keys_at_once_over_a_connection() {
    let mut lab = Lab::with_entry(1, entry(PBX));
    lab.proxy.limit_wrong_passwords_by_default();
    let headers = "Event: call-info\r\nAuthorization: Digest username=\"alice\"\r\n";
    let subscribe = request("SUBSCRIBE", "sip:701@lab.test", "alice@lab.test", headers);

    for number in 0..30 {
        lab.receive(
            &numbered(&subscribe, number),
            Flow { transport: Transport::Tcp, connection: 7, ..udp(PHONE) },
        );
    }

    assert_eq!(lab.sent.to_servers.len(), 30);
}

#[test]
fn the_sender_gets_the_202_if_no_manager_answers_about_the_recipient() {
    let mut lab = Lab::with_entry(1, freeswitch());
    lab.receive(&request("MESSAGE", "sip:bob@lab.test", "alice@lab.test", ""), udp(PHONE));
    lab.answer_as_upstream(202);

    lab.proxy.handle_timeout(Instant(2_500), &mut lab.sent);

    assert_eq!(lab.statuses(), [202]);
}

#[test]
fn a_call_follows_its_phone_to_another_flow_if_the_pbx_accepts_the_target_refresh() {
    let moved = Flow { transport: Transport::Tcp, connection: 8, ..udp("198.51.100.9:40001") };
    for (method, status, expected) in [
        ("INVITE", 200, moved),
        ("UPDATE", 200, moved),
        ("SUBSCRIBE", 200, moved),
        ("INVITE", 401, udp(PHONE)),
        ("OPTIONS", 200, udp(PHONE)),
    ] {
        let mut lab = Lab::with_entry(1, entry(PBX));
        lab.receive(&call_of("alice@lab.test"), udp(PHONE));
        let (_, invite) = lab.sent.to_servers.pop().unwrap();
        let routes: Vec<_> =
            invite.values(Name::RecordRoute).map(|route| str::from_utf8(route).unwrap()).collect();

        lab.receive(&in_dialog(method, [routes[1], routes[0]]), moved);
        lab.answer_as_upstream(status);
        lab.receive(&in_dialog("BYE", [routes[0], routes[1]]), udp(PBX));

        assert_eq!(lab.sent.to_phones.pop().unwrap().0, expected, "{method} {status}");
    }
}

#[test]
fn a_message_for_a_phone_whose_connection_has_closed_goes_to_the_managers() {
    for status in [202, 430] {
        let mut lab = Lab::with_entry(1, freeswitch());
        lab.register(Flow { transport: Transport::Tcp, connection: CLOSED, ..udp("198.51.100.9:40000") });
        let route = lab.sent.to_managers.pop().unwrap().text(Name::Path).unwrap().to_owned();
        lab.receive(&request("MESSAGE", "sip:alice@lab.test", "bob@lab.test", ""), udp(PHONE));

        lab.answer_as_upstream(status);
        if status == 202 {
            let question = lab.sent.to_managers.pop().unwrap();
            let phones = vec![Location { contact: CONTACT.into(), route }];
            lab.answer_as_manager(Onward { user: "alice@lab.test".into(), phones }.response(&question, "m"));
        }

        assert_eq!(lab.sent.to_managers.pop().unwrap().method(), Method::Message);
    }
}

#[test]
fn a_caller_gets_480_for_the_430_that_a_proxy_passes_on() {
    let mut lab = Lab::with_entry(1, entry(PBX));
    lab.receive(&call_of("alice@lab.test"), udp(PHONE));

    lab.answer_as_upstream(430);

    assert_eq!(lab.statuses(), [480]);
}

#[test]
fn an_ack_without_a_route_does_not_show_that_the_upstream_ignores_path() {
    let mut lab = Lab::with_upstream(1);
    let (register, _) = lab.register(udp(PHONE));
    let connection = Flow { transport: Transport::Tcp, connection: 7, ..udp(PBX) };

    lab.receive(&request("ACK", contact(&register), "100@lab.test", ""), connection);

    assert_eq!(lab.sent.to_phones.len(), 1);
    assert_eq!(lab.sent.contacts_on_connection, 0);
}

impl Lab {
    fn with_entry(number: u8, entry: AddedUpstream) -> Lab {
        let mut lab =
            Lab::new(number, ProxySettings { feature_code: "*48".into(), ..ProxySettings::default() });
        lab.set_entries(&[entry]);
        lab
    }

    fn with_burst_of_refusals(burst: u32) -> Lab {
        let mut settings = ProxySettings { has_upstream: true, ..ProxySettings::default() };
        settings.limits.refusals_per_source = RefusalLimits { burst, ..RefusalLimits::default() };
        let mut lab = Lab::new(1, settings);
        lab.proxy.set_servers_of(0, servers(PBX));
        lab
    }

    fn set_entries(&mut self, entries: &[AddedUpstream]) {
        for (entry, position) in entries.iter().zip(self.proxy.set_added_upstreams(entries, NOW)) {
            self.proxy.set_servers_of(position.unwrap(), servers(&entry.server));
        }
    }

    /// Returns the server that gets a request of the phone.
    fn server_for(&mut self, request: &Message) -> Option<SocketAddr> {
        self.receive(request, udp(PHONE));
        self.sent.to_servers.pop().map(|(server, _)| server)
    }

    /// Returns whether a REGISTER with a digest reaches the upstream, which answers with `status`.
    fn tries_password(&mut self, user: &str, from: &str, number: u32, status: u16) -> bool {
        self.receive(&with_password(user, number), udp(from));
        let is_relayed = !self.sent.to_servers.is_empty();
        if is_relayed {
            self.answer_as_upstream(status);
        }
        is_relayed
    }
}

fn entry(server: &str) -> AddedUpstream {
    AddedUpstream { server: server.into(), domains: vec!["lab.test".into()], ..AddedUpstream::default() }
}

fn freeswitch() -> AddedUpstream {
    AddedUpstream { kind: Some(PbxKind::FreeSwitch), ..entry(PBX) }
}

fn server(address: &str) -> Option<SocketAddr> {
    Some(address.parse().unwrap())
}

fn call_of(caller: &str) -> Message {
    request("INVITE", "sip:100@lab.test", caller, "")
}

fn in_dialog(method: &str, routes: [&str; 2]) -> Message {
    let request =
        request(method, "sip:100@lab.test", "alice@lab.test", &format!("Route: {}\r\n", routes.join(", ")));
    parse(Edit::new(&request).strip(Name::To).append(Name::To, "<sip:100@lab.test>;tag=b").finish())
}

/// Returns the request with a Call-ID of its own.
fn numbered(request: &Message, number: u32) -> Message {
    parse(Edit::new(request).strip(Name::CallId).append(Name::CallId, number.to_string()).finish())
}

fn with_password(user: &str, number: u32) -> Message {
    let digest = format!(
        "Authorization: Digest username=\"{user}\", realm=\"invented-{number}\", nonce=\"n\", uri=\"sip:lab.test\", response=\"0\"\r\n"
    );
    numbered(&request("REGISTER", "sip:lab.test", &format!("{user}@lab.test"), &digest), number)
}
