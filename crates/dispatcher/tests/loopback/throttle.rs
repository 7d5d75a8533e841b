//! Limits for sources with many refused requests.

use std::assert_matches;

use proxy::throttle::RefusalLimits;
use sip::{Message, Method, Rate};
use tokio::net::UdpSocket;

use crate::support::{FakeManager, Phone, Running, config, request, soon};

/// The count hardly decreases during a test, and one refusal a second is sent.
const BOUNDS: RefusalLimits = RefusalLimits { per_second: 1, burst: 100, answers: 1, sources: 16 };

#[tokio::test]
async fn a_flood_of_one_source_does_not_reach_managers_and_does_not_affect_others() {
    let mut manager = FakeManager::start().await;
    let server = throttling(&[&manager]).await;
    let (flooder, other) = (phone("127.0.0.2").await, phone("127.0.0.3").await);
    let refusal = flood_until_refused(&flooder, &server, &mut manager).await;
    assert_eq!(refusal.status(), Some(480));
    // The wait is spread by Call-ID, and a slow machine refuses a later request first.
    assert_matches!(refusal.retry_after(), Some(5..=10), "{refusal:?}");

    for n in 0..1_000 {
        flooder.send(subscribe(&flooder, &format!("more-{n}")), server.public).await;
    }
    other.send(subscribe(&other, "other"), server.public).await;

    let received = loop {
        let received = manager.receive().await;
        if received.call_id() == "other" {
            break received;
        }
        // The count falls by one a second, so few of a thousand requests arrive.
        manager.answer(&received, 401);
    };
    assert!(manager.received_nothing());
    manager.answer(&received, 401);
    assert_eq!(other.receive().await.0.status(), Some(401));
}

#[tokio::test]
async fn credentials_and_dialogs_are_admitted_from_a_source_that_floods() {
    let mut manager = FakeManager::start().await;
    let server = throttling(&[&manager]).await;
    let flooder = phone("127.0.0.2").await;
    flooder.send(subscribe(&flooder, "mine"), server.public).await;
    let mine = manager.receive().await;
    // An unanswered request would be sent to the manager again.
    manager.answer(&mine, 200);
    assert_eq!(flooder.receive().await.0.status(), Some(200));
    let route = std::str::from_utf8(mine.values(sip::Name::RecordRoute).next().unwrap()).unwrap();
    let refresh = subscribe(&flooder, "refresh").replace("Event:", &format!("Route: {route}\r\nEvent:"));
    let refresh = refresh.replace("To: <sip:bob@lab.test>", "To: <sip:bob@lab.test>;tag=ours");
    assert!(refresh.contains(";tag=ours"));
    let proved = subscribe(&flooder, "proved").replace("Event:", "Authorization: Digest x=y\r\nEvent:");
    flood_until_refused(&flooder, &server, &mut manager).await;

    for request in [refresh, proved] {
        flooder.send(request, server.public).await;
    }

    assert_eq!(manager.receive().await.call_id(), "refresh");
    assert_eq!(manager.receive().await.call_id(), "proved");
}

#[tokio::test]
async fn a_trusted_peer_is_not_limited() {
    let mut manager = FakeManager::start().await;
    let mut config = config(&[&manager]);
    config.proxy.limits.refusals_per_source = BOUNDS;
    config.proxy.trusted_peers = vec!["127.0.0.2/32".parse().unwrap()];
    let server = Running::serving(config).await;
    let sbc = phone("127.0.0.2").await;

    for n in 0..3 * BOUNDS.burst {
        sbc.send(subscribe(&sbc, &n.to_string()), server.public).await;
        let received = manager.receive().await;
        manager.answer(&received, 401);
        assert_eq!(sbc.receive().await.0.status(), Some(401));
    }
}

#[tokio::test]
async fn the_keep_alives_of_a_trusted_peer_are_not_limited() {
    let mut config = config(&[]);
    config.proxy.limits.requests_per_source = Rate { per_second: 1.0, burst: 1 };
    config.proxy.trusted_peers = vec!["127.0.0.2/32".parse().unwrap()];
    let server = Running::start(config).await;
    let sbc = phone("127.0.0.2").await;

    for n in 0..3u8 {
        let ask = [&[0, 1, 0, 0, 0x21, 0x12, 0xa4, 0x42][..], &[n; 12]].concat();
        sbc.send(&ask, server.public).await;
        let mut answer = [0; 64];
        soon(sbc.socket.recv(&mut answer)).await.unwrap();
        assert_eq!(answer[8..20], [n; 12]);
    }
}

async fn throttling(managers: &[&FakeManager]) -> Running {
    let mut config = config(managers);
    config.proxy.limits.refusals_per_source = BOUNDS;
    Running::serving(config).await
}

/// All addresses of 127.0.0.0/8 are local.
async fn phone(ip: &str) -> Phone {
    Phone { socket: UdpSocket::bind((ip, 0)).await.unwrap() }
}

fn subscribe(phone: &Phone, call_id: &str) -> String {
    request(Method::Subscribe, "UDP", phone.address(), call_id)
}

/// Sends requests that are challenged until the dispatcher refuses one; returns that refusal.
async fn flood_until_refused(phone: &Phone, server: &Running, manager: &mut FakeManager) -> Message {
    for n in 0.. {
        phone.send(subscribe(phone, &format!("flood-{n}")), server.public).await;
        let answer = tokio::select! {
            received = manager.receive() => {
                manager.answer(&received, 401);
                phone.receive().await.0
            }
            (answer, _) = phone.receive() => answer,
        };
        if answer.status() != Some(401) {
            return answer;
        }
        assert!(n < 10 * BOUNDS.burst, "it should have been refused by now");
    }
    unreachable!("the numbers have no end")
}
