//! What load balancers, proxies and keep-alives get from the dispatcher itself.

use sip::Name;

use super::*;

#[test]
fn an_options_for_the_dispatcher_shows_its_readiness_whatever_the_managers_do() {
    type Prepare = fn(&mut Proxy);
    let cases: [(Prepare, u16); 6] = [
        (|_| (), 200),
        (|proxy| proxy.manager_answered(ManagerId(1), Pong::Declines, at(0), &mut Sent::default()), 200),
        (|proxy| fill(proxy, &mut Sent::default()), 200),
        (|proxy| proxy.set_awaits_upstreams(true), 200),
        (|proxy| proxy.readiness().set_starting(true), 503),
        (|proxy| proxy.readiness().begin_drain(), 503),
    ];
    for (prepare, status) in cases {
        let (mut proxy, mut sent) = serving_proxy();
        prepare(&mut proxy);

        proxy.handle_phone_message(&options(PUBLIC), &phone(), at(0), &mut sent);

        assert_eq!((sent.statuses(), sent.to_managers.len()), (vec![status], 0));
        assert_eq!(proxy.readiness().check(at(0)).is_ok(), status == 200);
        assert_eq!(parse(&sent.responses[0]).header(Name::AllowEvents).is_some(), status == 200);
    }
}

#[test]
fn an_options_for_a_domain_or_a_user_goes_to_a_manager_also_during_a_drain() {
    for target in ["lab.test", "bob@192.0.2.1:5060"] {
        let (mut proxy, mut sent) = serving_proxy();
        proxy.readiness().begin_drain();

        proxy.handle_phone_message(&options(target), &phone(), at(0), &mut sent);

        assert_eq!((sent.responses.len(), sent.to_managers.len()), (0, 1), "{target}");
    }
}

#[test]
fn a_trusted_proxy_gets_no_retry_after_when_the_managers_refuse() {
    for is_trusted in [true, false] {
        let (mut proxy, mut sent) = proxy_for_peer(is_trusted);

        proxy.handle_phone_message(&parse(SUBSCRIBE), &phone(), at(0), &mut sent);
        answer(&mut proxy, &mut sent, 0, 503, at(0));
        let mut answered = 1;
        while let Some(due) = proxy.poll_timeout() {
            proxy.handle_timeout(due, &mut sent);
            let forwarded = sent.to_managers.len();
            for position in answered..forwarded {
                answer(&mut proxy, &mut sent, position, 503, due);
            }
            answered = forwarded;
        }
        proxy.handle_phone_message(&parse(SUBSCRIBE), &phone(), at(4), &mut sent);

        assert_eq!(sent.statuses(), [503, 503]);
        assert_eq!(waits(&sent), [(!is_trusted).then_some(5); 2]);
    }
}

#[test]
fn a_trusted_proxy_gets_no_retry_after_from_a_dispatcher_that_starts_or_drains() {
    let (mut proxy, mut sent) = proxy_for_peer(true);
    proxy.set_awaits_upstreams(true);
    proxy.readiness().begin_drain();

    for request in [parse(SUBSCRIBE), options(PUBLIC)] {
        proxy.handle_phone_message(&request, &phone(), at(0), &mut sent);
    }

    assert_eq!((sent.statuses(), waits(&sent)), (vec![503; 2], vec![None; 2]));
}

#[test]
fn a_trusted_proxy_gets_retry_after_when_the_dispatcher_itself_is_full() {
    let (mut proxy, mut sent) = proxy_for_peer(true);
    fill(&mut proxy, &mut Sent::default());

    proxy.handle_phone_message(&parse(SUBSCRIBE), &phone(), at(0), &mut sent);

    assert_eq!((sent.statuses(), waits(&sent)), (vec![503], vec![Some(5)]));
}

#[test]
fn a_keep_alive_that_is_a_request_gets_200_and_reaches_no_manager() {
    for (method, event, is_keep_alive) in [
        ("NOTIFY", "keep-alive", true),
        ("NOTIFY", "Keep-Alive;id=1", true),
        ("PING", "none", true),
        ("NOTIFY", "presence", false),
        ("PUBLISH", "keep-alive", false),
    ] {
        for has_upstream in [false, true] {
            let (mut proxy, mut sent) = (proxy_with(has_upstream), Sent::default());
            proxy.manager_answered(ManagerId(1), Pong::Serves, at(0), &mut sent);
            let request =
                SUBSCRIBE.replace("SUBSCRIBE", method).replace("bob@", "").replace("presence", event);

            proxy.handle_phone_message(&parse(request), &phone(), at(0), &mut sent);

            let is_answered = sent.statuses() == [200] && sent.to_managers.is_empty();
            assert_eq!(is_answered, is_keep_alive, "{method} {event} {has_upstream}");
        }
    }
}

/// Returns a proxy with a live manager. `is_trusted`: the address of the phone is that of a trusted proxy.
fn proxy_for_peer(is_trusted: bool) -> (Proxy, Sent) {
    let trusted_peers = Vec::from_iter(is_trusted.then(|| address(PHONE).ip().into()));
    let limits = proxy::ProxyLimits { window: 10, ..proxy::ProxyLimits::default() };
    let mut proxy = connected_proxy(ProxySettings { trusted_peers, limits, ..ProxySettings::default() });
    let mut sent = Sent::default();
    proxy.manager_answered(ManagerId(1), Pong::Serves, at(0), &mut sent);
    (proxy, sent)
}

fn options(target: &str) -> Message {
    parse(SUBSCRIBE.replace("SUBSCRIBE", "OPTIONS").replacen("bob@lab.test", target, 1))
}

/// Returns the Retry-After of each response.
fn waits(sent: &Sent) -> Vec<Option<u32>> {
    sent.responses.iter().map(|response| parse(response).retry_after()).collect()
}
