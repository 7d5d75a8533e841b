//! A whole dispatcher between simulated phones and managers on loopback.

mod all_addresses;
mod ending;
mod keeping;
mod members;
mod nameserver;
mod naming;
mod oversize;
mod secrecy;
mod support;
mod throttle;
mod topology;
mod transports;
mod trusted_proxy;
mod upstream;
mod upstream_tls;

use std::assert_matches;
use std::time::Duration;

use dispatcher::{Dispatcher, DispatcherStartError, Listener};
use sip::{Method, Name};
use support::{FakeManager, Phone, Running, Stream, config, either, loopback, ok, request, soon};
use tokio::net::{TcpListener, UdpSocket};

// Flows

#[tokio::test]
async fn a_subscription_over_udp_is_answered_and_notified_from_the_listening_port() {
    let mut manager = FakeManager::start().await;
    let server = Running::in_front_of(&[&manager]).await;
    let phone = Phone::new().await;

    let subscribe = phone.subscribe(&mut manager, &server).await;
    assert_eq!(subscribe.vias().count(), 2);
    assert_eq!(subscribe.values(Name::RecordRoute).count(), 2);

    manager.answer(&subscribe, 200);
    let (answer, from) = phone.receive().await;
    assert_eq!((answer.status(), from, answer.vias().count()), (Some(200), server.public, 1));

    manager.send(manager.notify(&subscribe, "n1"));
    let (notify, from) = phone.receive().await;
    assert_eq!((notify.method(), from), (Method::Notify, server.public));
    assert_eq!(notify.header(Name::Route), None);

    phone.send(ok(&notify), from).await;
    let answer = manager.receive().await;
    assert_eq!((answer.status(), answer.method()), (Some(200), Method::Notify));
    assert_eq!(answer.via().unwrap().branch, Some("z9hG4bKn1"));
}

#[tokio::test]
async fn a_phone_does_not_see_the_inner_address() {
    let mut manager = FakeManager::start().await;
    let server = Running::in_front_of(&[&manager]).await;
    let phone = Phone::new().await;
    let subscribe = phone.subscribe(&mut manager, &server).await;

    manager.answer(&subscribe, 200);

    let (answer, _) = phone.receive().await;
    let text = String::from_utf8_lossy(answer.bytes()).into_owned();
    assert_eq!(answer.values(Name::RecordRoute).count(), 2);
    assert!(!text.contains(&server.inner.to_string()), "{text}");
}

#[tokio::test]
async fn an_ipv6_phone_is_served() {
    let mut manager = FakeManager::start().await;
    if !test_inputs::has_ipv6() {
        return;
    }
    let phone = UdpSocket::bind("[::1]:0").await.unwrap();
    let mut config = config(&[&manager]);
    config.listeners = vec![Listener::from("[::1]:0".parse::<std::net::SocketAddr>().unwrap())];
    let server = Running::serving(config).await;
    let phone = Phone { socket: phone };

    phone.send(request(Method::Publish, "UDP", phone.address(), "1"), server.public).await;
    manager.answer_next(200).await;

    assert_eq!(phone.receive().await.0.status(), Some(200));
}

#[tokio::test]
async fn a_notify_for_a_closed_connection_is_answered_430() {
    let mut manager = FakeManager::start().await;
    let server = Running::in_front_of(&[&manager]).await;
    let mut phone = Stream::connect(server.public).await;
    let subscribe = phone.subscribe(&mut manager).await;
    // The test can only observe an end that the dispatcher causes.
    phone.write("not SIP at all\r\n\r\n").await;
    phone.closed().await;

    manager.send(manager.notify(&subscribe, "n1"));

    let answer = manager.receive().await;
    assert_eq!((answer.status(), answer.via().unwrap().branch), (Some(430), Some("z9hG4bKn1")));
}

#[tokio::test]
async fn a_phone_that_closed_its_side_gets_responses_but_no_requests() {
    let mut manager = FakeManager::start().await;
    let server = Running::in_front_of(&[&manager]).await;
    let mut phone = Stream::connect(server.public).await;
    phone.write(request(Method::Subscribe, "TCP", phone.address(), "1")).await;
    phone.write(request(Method::Subscribe, "TCP", phone.address(), "2")).await;
    let (one, other) = (manager.receive().await, manager.receive().await);
    phone.end_sending().await;

    let refused = manager.send_until_answered("MESSAGE", &one).await;
    manager.answer(&one, 200);
    manager.answer(&other, 404);

    assert_eq!(refused.status(), Some(430));
    let mut received = phone.receive().await;
    // A request may still arrive before the dispatcher reads the end.
    while received.is_request() {
        received = phone.receive().await;
    }
    assert_eq!((received.status(), phone.receive().await.status()), (Some(200), Some(404)));
    phone.closed().await;
}

/// A manager that has just returned at an address that the dispatcher does not know.
#[tokio::test]
async fn a_manager_without_a_link_gets_responses_over_its_own_connection() {
    let mut manager = FakeManager::start().await;
    let server = Running::in_front_of(&[&manager]).await;
    let phone = Phone::new().await;
    let subscribe = phone.subscribe(&mut manager, &server).await;
    let mut elsewhere = Stream::connect(server.inner).await;
    let notify = String::from_utf8(manager.notify(&subscribe, "n1").to_vec()).unwrap();

    elsewhere.write(notify.replace(&format!("TCP {}", manager.address), "TCP 127.0.0.1:1")).await;
    let (notify, from) = phone.receive().await;
    phone.send(ok(&notify), from).await;

    let answer = elsewhere.receive().await;
    assert_eq!((answer.status(), answer.via().unwrap().branch), (Some(200), Some("z9hG4bKn1")));
}

// Managers that fail

#[tokio::test]
async fn when_a_manager_dies_the_next_one_gets_its_request() {
    let mut managers = [FakeManager::start().await, FakeManager::start().await];
    let server = Running::in_front_of(&[&managers[0], &managers[1]]).await;
    let phone = Phone::new().await;
    phone.send(request(Method::Subscribe, "UDP", phone.address(), "1"), server.public).await;
    let (first, _) = either(&mut managers).await;
    let [one, other] = managers;
    let (dying, mut heir) = if first == 0 { (one, other) } else { (other, one) };

    dying.kill().await;

    heir.answer_next(200).await;
    assert_eq!(phone.receive().await.0.status(), Some(200));
}

#[tokio::test]
async fn a_dispatcher_is_ready_while_a_manager_serves_and_reconnects_to_it() {
    let manager = FakeManager::start().await;
    let address = manager.address;
    let mut server = Running::in_front_of(&[&manager]).await;

    manager.kill().await;
    soon(server.has_manager.wait_for(|ready| !*ready)).await.unwrap();
    let _reborn = FakeManager::start_at(address).await;

    server.live().await;
}

#[tokio::test]
async fn a_manager_that_opens_a_connection_is_connected_to_at_once() {
    let hour = Duration::from_secs(3600);
    let manager = FakeManager::start().await;
    let mut config = config(&[&manager]);
    config.timings.reconnect = limits::GrowingPause::new(hour, hour);
    let mut server = Running::serving(config).await;
    let address = manager.address;
    manager.kill().await;
    soon(server.has_manager.wait_for(|ready| !*ready)).await.unwrap();
    let _reborn = FakeManager::start_at(address).await;

    let _own = Stream::connect(server.inner).await;

    server.live().await;
}

// Streams

#[tokio::test]
async fn at_the_limit_of_open_files_new_connections_are_closed() {
    let mut manager = FakeManager::start().await;
    let mut config = config(&[&manager]);
    // All descriptors of this process have higher numbers.
    config.descriptors = Some(2);
    let server = Running::serving(config).await;
    let phone = Phone::new().await;

    Stream::connect(server.public).await.closed().await;

    phone.send(request(Method::Publish, "UDP", phone.address(), "1"), server.public).await;
    assert_eq!(manager.receive().await.method(), Method::Publish, "the links to managers stand");
}

#[tokio::test]
async fn a_keep_alive_on_a_stream_is_answered() {
    let manager = FakeManager::start().await;
    let server = Running::start(config(&[&manager])).await;
    let mut phone = Stream::connect(server.public).await;

    phone.write("\r\n\r\n").await;

    assert_eq!(phone.read_exactly(2).await, b"\r\n");
}

#[tokio::test]
async fn a_message_without_valid_framing_is_answered_400_and_its_connection_closed() {
    let manager = FakeManager::start().await;
    let server = Running::start(config(&[&manager])).await;
    let mut phone = Stream::connect(server.public).await;
    let unframed = request(Method::Publish, "TCP", phone.address(), "1").replace("Length: 0", "Length: many");

    phone.write(unframed).await;

    assert_eq!(phone.receive().await.status(), Some(400));
    phone.closed().await;
}

#[tokio::test]
async fn a_message_too_large_for_managers_is_answered_413_and_not_forwarded() {
    let mut manager = FakeManager::start().await;
    let server = Running::in_front_of(&[&manager]).await;
    let sized = |length: usize, phone| {
        let publish = request(Method::Publish, "TCP", phone, "1");
        publish.replace(
            "Content-Length: 0\r\n\r\n",
            &format!("Content-Length: {length}\r\n\r\n{}", "x".repeat(length)),
        )
    };

    let mut phone = Stream::connect(server.public).await;
    phone.write(sized(60_000, phone.address())).await;
    assert_eq!(manager.receive().await.body().len(), 60_000);
    phone.write(sized(65_000, phone.address())).await;

    assert_eq!(phone.receive().await.status(), Some(413));
    phone.closed().await;
}

#[tokio::test]
async fn one_source_has_a_limited_number_of_connections() {
    let manager = FakeManager::start().await;
    let mut config = config(&[&manager]);
    config.limits.connections_per_source = 1;
    let server = Running::start(config).await;

    let mut first = Stream::connect(server.public).await;
    let mut second = Stream::connect(server.public).await;

    second.closed().await;
    first.write("\r\n\r\n").await;
    assert_eq!(first.read_exactly(2).await, b"\r\n");
}

// Invalid data

#[tokio::test]
async fn datagrams_that_are_not_sip_are_dropped_and_the_next_one_is_served() {
    let manager = FakeManager::start().await;
    let server = Running::in_front_of(&[&manager]).await;
    let phone = Phone::new().await;
    let spent = request(Method::Publish, "UDP", phone.address(), "1").replace("Forwards: 70", "Forwards: 0");

    for junk in [
        "",
        "\r\n\r\n",
        "\0\0",
        "GET / HTTP/1.1\r\n\r\n",
        "SIP/2.0 200 OK\r\n\r\n",
        "ACK sip:x SIP/2.0\r\n\r\n",
    ] {
        phone.send(junk, server.public).await;
    }
    phone.send(spent, server.public).await;

    assert_eq!(phone.receive().await.0.status(), Some(483));
}

// Start and stop

#[tokio::test]
async fn a_bind_error_names_the_address_in_use() {
    let manager = FakeManager::start().await;
    let taken = TcpListener::bind(loopback()).await.unwrap();
    let address = taken.local_addr().unwrap();
    let mut config = config(&[&manager]);
    config.listeners = vec![Listener::from(address)];

    let error = Dispatcher::bind(config).await.err().unwrap();

    assert_eq!(
        error.to_string(),
        format!("{address} is in use; set `dispatcher.listen` to a free port at an address of this machine")
    );
}

#[tokio::test]
async fn a_listener_on_all_addresses_needs_an_advertised_one() {
    let manager = FakeManager::start().await;
    let mut config = config(&[&manager]);
    config.listeners = vec![Listener::from("0.0.0.0:0".parse::<std::net::SocketAddr>().unwrap())];
    let unsaid = Dispatcher::bind(config.clone()).await.err();
    config.listeners[0].endpoint.advertise = Some(loopback());

    assert_matches!(unsaid, Some(DispatcherStartError::NoAdvertise(_)));
    assert!(Dispatcher::bind(config).await.is_ok());
}

#[tokio::test]
async fn a_shutdown_waits_for_pending_requests() {
    let mut manager = FakeManager::start().await;
    let server = Running::in_front_of(&[&manager]).await;
    let mut phone = Stream::connect(server.public).await;
    phone.write(request(Method::Publish, "TCP", phone.address(), "1")).await;
    let publish = manager.receive().await;

    server.shutdown.cancel();
    manager.answer(&publish, 200);

    assert_eq!(phone.receive().await.status(), Some(200));
    soon(server.task).await.unwrap();
    phone.closed().await;
}
