//! A UDP listener that is bound to all addresses (RFC 3581 section 4).
//!
//! Linux has all of 127.0.0.0/8 on loopback, and its routes choose 127.0.0.1 as the source.

use std::net::SocketAddr;
use std::time::Duration;

use dispatcher::DispatcherConfig;
use dispatcher::config::Endpoint;
use sip::Method;

use crate::support::{FakeManager, Phone, Running, config, request, soon};

#[tokio::test]
async fn responses_notifies_and_keep_alives_leave_from_the_address_to_which_each_phone_has_sent() {
    let mut manager = FakeManager::start().await;
    let mut config = on_all_addresses(&manager);
    config.proxy.keep_alive = Duration::from_millis(25);
    let server = Running::serving(config).await;
    let mut watchers = Vec::new();
    for host in [1, 2, 3] {
        let phone = Phone::new().await;
        let asked = at_host(host, &server);
        phone.send(request(Method::Subscribe, "UDP", phone.address(), &host.to_string()), asked).await;
        watchers.push((phone, asked, manager.receive().await));
    }

    for (phone, asked, subscribe) in watchers {
        manager.answer(&subscribe, 200);
        let notify = String::from_utf8(manager.notify(&subscribe, "n1").to_vec()).unwrap();
        manager.send(notify.replace("State: active", "State: active;expires=600").into());

        for start in ["SIP/2.0 200", "NOTIFY", "\r\n"] {
            let mut buffer = [0; 2_048];
            let (_, from) = soon(phone.socket.recv_from(&mut buffer)).await.unwrap();
            assert!(buffer.starts_with(start.as_bytes()), "{start:?}");
            assert_eq!(from, asked, "{start:?}");
        }
    }
}

#[tokio::test]
async fn a_dispatcher_that_has_not_received_from_a_phone_notifies_it_from_the_advertised_address() {
    let mut manager = FakeManager::start().await;
    let first = Running::serving(on_all_addresses(&manager)).await;
    let advertised = at_host(2, &first);
    let phone = Phone::new().await;
    phone.send(request(Method::Subscribe, "UDP", phone.address(), "1"), advertised).await;
    let subscribe = manager.receive().await;
    manager.answer(&subscribe, 200);
    phone.receive().await;
    first.shutdown.cancel();
    soon(first.task).await.unwrap();

    // Another port is bound, because another test may have taken the first one.
    let mut config = on_all_addresses(&manager);
    config.listeners[0].endpoint.advertise = Some(advertised);
    config.inner.advertise = Some(first.inner);
    let _restarted = Running::serving(config).await;
    manager.send(manager.notify(&subscribe, "n1"));

    let (notify, from) = phone.receive().await;
    assert_eq!((notify.method(), from.ip()), (Method::Notify, advertised.ip()));
}

/// Returns the configuration of a dispatcher that advertises 127.0.0.2.
fn on_all_addresses(manager: &FakeManager) -> DispatcherConfig {
    let mut config = config(&[manager]);
    config.listeners[0].endpoint =
        Endpoint { bind: "0.0.0.0:0".parse().unwrap(), advertise: "127.0.0.2:0".parse().ok() };
    config
}

fn at_host(host: u8, server: &Running) -> SocketAddr {
    ([127, 0, 0, host], server.public.port()).into()
}
