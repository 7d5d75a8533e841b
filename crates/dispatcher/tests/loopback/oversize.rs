//! Large NOTIFYs to phones on UDP, with and without TCP connections.

use bytes::Bytes;
use proxy::oversize::OversizePolicy;
use sip::{Message, Method};
use tokio::net::TcpListener;

use crate::support::{FakeManager, Phone, Running, Stream, config, ok, soon};

#[tokio::test]
async fn by_default_a_large_notify_is_sent_as_a_datagram() {
    for policy in [OversizePolicy::Send, OversizePolicy::Tcp] {
        let mut manager = FakeManager::start().await;
        let phone = Phone::new().await;
        let server = following(policy, &manager).await;
        let subscribe = phone.subscribe(&mut manager, &server).await;

        let notify = large(&manager.notify(&subscribe, "n1"));
        let received = soon(retransmit_until_received(&manager, &notify, &phone)).await;

        assert_eq!(received.via().unwrap().transport, "UDP", "{policy:?}");
        assert_eq!(received.body().len(), 2_000);
    }
}

#[tokio::test]
async fn a_large_notify_is_answered_513_if_so_configured() {
    let mut manager = FakeManager::start().await;
    let phone = Phone::new().await;
    let server = following(OversizePolicy::Refuse, &manager).await;
    let subscribe = phone.subscribe(&mut manager, &server).await;

    manager.send(large(&manager.notify(&subscribe, "n1")));
    assert_eq!(manager.receive().await.status(), Some(513));

    manager.send(manager.notify(&subscribe, "n2"));
    assert_eq!(phone.receive().await.0.method(), Method::Notify);
}

#[tokio::test]
async fn a_large_notify_goes_over_tcp_to_a_phone_that_accepts_connections() {
    let mut manager = FakeManager::start().await;
    let server = following(OversizePolicy::Tcp, &manager).await;
    let (phone, listener) = both().await;
    let subscribe = phone.subscribe(&mut manager, &server).await;

    manager.send(large(&manager.notify(&subscribe, "n1")));
    let mut stream = Stream::new(soon(listener.accept()).await.unwrap().0);
    let notify = stream.receive().await;
    assert_eq!((notify.method(), notify.via().unwrap().transport), (Method::Notify, "TCP"));
    stream.write(ok(&notify)).await;
    assert_eq!(manager.receive().await.status(), Some(200));

    manager.send(manager.notify(&subscribe, "n2"));
    assert_eq!(phone.receive().await.0.method(), Method::Notify, "a small one is a datagram");
}

async fn following(policy: OversizePolicy, manager: &FakeManager) -> Running {
    let mut config = config(&[manager]);
    config.proxy.oversize_udp = policy;
    Running::serving(config).await
}

/// Retransmits like Timer E.
async fn retransmit_until_received(manager: &FakeManager, notify: &Bytes, phone: &Phone) -> Message {
    loop {
        manager.send(notify.clone());
        let received = tokio::time::timeout(std::time::Duration::from_millis(10), phone.receive()).await;
        if let Ok((received, _)) = received {
            return received;
        }
    }
}

/// Returns a phone that accepts datagrams and connections at one port.
async fn both() -> (Phone, TcpListener) {
    loop {
        let phone = Phone::new().await;
        if let Ok(listener) = TcpListener::bind(phone.address()).await {
            return (phone, listener);
        }
    }
}

fn large(notify: &Bytes) -> Bytes {
    let body = "x".repeat(2_000);
    let text = String::from_utf8(notify.to_vec()).unwrap();
    text.replace("Content-Length: 0\r\n\r\n", &format!("Content-Length: {}\r\n\r\n{body}", body.len())).into()
}
