//! When a refused NOTIFY ends a subscription behind a trusted proxy, on a way that the proxy has not chosen.

use placement::PresentityKey;
use presence::status::Status;
use sip::control::{DispatcherWays, ProxyConnection, TrustedNetwork};
use sip::{FlowToken, Instant, Message, MessageLimits, ResponseWriter, Secret, Transport};

use crate::agent::testing::{Manager, config, now};
use crate::api::{ApiReply, ApiRequest, ApiTicket};
use crate::config::AgentConfig;
use crate::values::proxy_ways::ProxyWays;
use crate::values::{LinkId, Now};

const SECRET: &str = "the secret of the lab";
const RECORDED: &str = "10.0.0.1:7000";
const OTHER: &str = "10.0.0.2:7000";
const THIRD: &str = "10.0.0.3:7000";
const PROXY: [u8; 4] = [10, 1, 0, 5];
const ALICE: &str = "sip:alice@lab.test";
/// The transport of the proxy, and the only dispatcher that runs. The proxy has no connection to that dispatcher.
const WAYS: [(Transport, &str); 3] =
    [(Transport::Udp, OTHER), (Transport::Tcp, OTHER), (Transport::Tcp, RECORDED)];

#[test]
fn refusals_alone_end_no_subscription_and_their_pauses_double() {
    for (transport, dispatcher) in WAYS {
        let mut manager = refused_once(transport, dispatcher);

        let mut retried_at = Vec::new();
        for second in 1..=100 {
            manager.agent.handle_timeout(at(second), None);
            manager.perform_at(at(second));
            if manager.sent.starts_with("NOTIFY") {
                retried_at.push(second);
                answer(&mut manager, 481, at(second));
            }
        }

        assert_eq!(retried_at, [1, 3, 7, 15, 31, 63, 95], "{transport} {dispatcher}");
        assert_eq!(keys(&mut manager, at(100)).len(), 2, "{transport} {dispatcher}");
    }
}

#[test]
fn a_time_out_ends_no_subscription_in_spite_of_end_on_timeout() {
    for (transport, dispatcher) in WAYS {
        let mut manager = refused_once(transport, dispatcher);

        manager.agent.handle_timeout(at(1), None);
        manager.perform_at(at(1));
        answer(&mut manager, 408, at(1));

        assert_eq!(keys(&mut manager, at(1)).len(), 2, "{transport} {dispatcher}");
    }
}

#[test]
fn a_refusal_ends_a_subscription_if_the_phone_has_just_accepted_another_notify() {
    for (transport, dispatcher) in WAYS {
        let mut manager = refused_once(transport, dispatcher);

        accept_change_of_alice(&mut manager);
        answer(&mut manager, 481, now());

        assert_eq!(keys(&mut manager, now()), [ALICE], "{transport} {dispatcher}");
    }
}

#[test]
fn a_notify_that_is_accepted_through_another_dispatcher_is_no_evidence() {
    let mut manager = refused_once(Transport::Udp, OTHER);
    // `THIRD` is no stand-in for carol, because it does not trust the proxy.
    let mut ways = ways_of(OTHER, None);
    ways.record_ping(THIRD.parse().unwrap(), LinkId(2), DispatcherWays::default(), false, Instant(0));
    manager.agent.handle_ways(ways, now());

    subscribe(&mut manager, "dave", Transport::Udp, THIRD);
    answer(&mut manager, 200, now());
    answer(&mut manager, 481, now());

    assert_eq!(keys(&mut manager, now()).len(), 3);
}

#[test]
fn a_refusal_over_a_new_connection_of_the_proxy_needs_no_accepted_notify() {
    let mut manager = refused_once(Transport::Tcp, OTHER);

    manager.agent.handle_ways(ways_of(OTHER, Some(8)), now());
    manager.perform();
    answer(&mut manager, 481, now());

    assert_eq!(keys(&mut manager, now()), [ALICE]);
}

#[test]
fn an_accepted_notify_is_evidence_for_one_retry_only() {
    let mut manager = refused_once(Transport::Udp, OTHER);
    accept_change_of_alice(&mut manager);
    answer(&mut manager, 430, now());

    manager.agent.handle_timeout(at(1), None);
    manager.perform_at(at(1));
    answer(&mut manager, 481, at(1));

    assert_eq!(keys(&mut manager, at(1)).len(), 2);
}

/// Returns the owner of bob's subscriptions to alice and carol. Their way has ended, and carol's NOTIFY has got 481 through `dispatcher`.
fn refused_once(transport: Transport, dispatcher: &str) -> Manager {
    let mut config = AgentConfig { secret: Secret::new(SECRET), ..config(true) };
    config.settings.end_on_timeout = true;
    let mut manager = Manager::start(config, None);
    subscribe(&mut manager, "alice", transport, RECORDED);
    answer(&mut manager, 200, now());
    subscribe(&mut manager, "carol", transport, RECORDED);
    manager.agent.handle_ways(ways_of(dispatcher, None), now());
    manager.perform();
    answer(&mut manager, 481, now());
    manager
}

/// Returns the ways if only this dispatcher runs, and the proxy has at most this connection to it.
fn ways_of(dispatcher: &str, connection: Option<u64>) -> ProxyWays {
    let trusted = vec![TrustedNetwork { address: PROXY.into(), prefix: 32 }];
    let proxy = ProxyConnection::new(Transport::Tcp, PROXY.into(), "10.1.0.5", Some(5060));
    let connections = connection.zip(proxy).into_iter().collect();
    let report = DispatcherWays { trusted, connections, unreported_from: 10, ..DispatcherWays::default() };
    let mut ways = ProxyWays::default();
    ways.record_ping(dispatcher.parse().unwrap(), LinkId(1), report, false, Instant(0));
    ways
}

fn accept_change_of_alice(manager: &mut Manager) {
    manager.set_source("calendar", Some(Status::Away));
    answer(manager, 200, now());
}

/// Subscribes through the proxy and a dispatcher.
fn subscribe(manager: &mut Manager, user: &str, transport: Transport, dispatcher: &str) {
    let [listener, remote] = ["192.0.2.1:5060", "10.1.0.5:5060"].map(|address| address.parse().unwrap());
    let flow =
        FlowToken { transport, listener, remote, connection: if transport.reliable() { 7 } else { 0 } };
    let token = flow.seal(&Secret::new(SECRET).derive("flow"));
    let headers = format!(
        "To: <sip:{user}@lab.test>\r\nP-Asserted-Identity: <sip:bob@lab.test>\r\n\
         Record-Route: <sip:{token}@{dispatcher};transport=tcp;lr>, <sip:{listener};lr>, <sip:{remote};lr>\r\n"
    );
    assert_eq!(manager.request(&format!("SUBSCRIBE sip:{user}@lab.test"), &headers, ""), 200);
}

/// Answers the last NOTIFY.
fn answer(manager: &mut Manager, status: u16, now: Now) {
    let parse = |bytes| Message::parse(bytes, &MessageLimits::default()).expect("a NOTIFY was sent");
    let notify = parse(std::mem::take(&mut manager.sent).into());
    manager.agent.handle_response(&parse(ResponseWriter::new(&notify, status).finish()), now);
    manager.perform_at(now);
}

/// Returns the presentities of bob's subscriptions.
fn keys(manager: &mut Manager, now: Now) -> Vec<String> {
    let bob = PresentityKey::restored("bob@lab.test");
    manager.agent.handle_api(ApiTicket(1), ApiRequest::Subscriptions(bob), now);
    manager.perform_at(now);
    let Some(ApiReply::Subscriptions(found)) = manager.replied.take() else { panic!("no subscriptions") };
    found.into_iter().map(|subscription| subscription.presentity).collect()
}

fn at(seconds: u64) -> Now {
    Now { monotonic: Instant(seconds * 1_000), ..now() }
}
