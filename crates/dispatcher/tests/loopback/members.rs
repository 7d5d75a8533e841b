//! Managers that join and leave while requests are sent, and times without any.

use std::collections::BTreeMap;
use std::time::Duration;

use dispatcher::ManagerAddress;
use sip::{Method, Name, ResponseWriter};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::support::{
    FakeManager, Phone, Running, Stream, config, either, following, loopback, members, ok, request, soon,
};

#[tokio::test]
async fn while_managers_join_move_and_leave_each_request_gets_one_response() {
    let (one, mut two) = (FakeManager::busy().await, FakeManager::busy().await);
    let (mut three, mut elsewhere) = (FakeManager::busy().await, FakeManager::busy().await);
    let list = watch::Sender::new(vec![one.named("one")]);
    let server = Running::serving(following(list.subscribe())).await;
    let enough = CancellationToken::new();
    let calling = tokio::spawn(call(Stream::connect(server.public).await, enough.clone()));

    list.send_replace(vec![one.named("one"), two.named("two")]);
    two.receive_more(20).await;
    list.send_replace(vec![one.named("one"), two.named("two"), three.named("three")]);
    three.receive_more(20).await;
    list.send_replace(vec![two.named("two"), three.named("three")]);
    three.receive_more(20).await;
    list.send_replace(vec![elsewhere.named("two"), three.named("three")]);
    elsewhere.receive_more(20).await;
    list.send_replace(vec![elsewhere.named("two")]);
    elsewhere.receive_more(20).await;
    enough.cancel();

    let answers = soon(calling).await.unwrap();
    let odd: Vec<_> = answers.iter().filter(|(_, answers)| **answers != [200]).collect();
    assert!(odd.is_empty() && answers.len() > 100, "{odd:?} of {}", answers.len());
}

#[tokio::test]
async fn the_requests_of_a_manager_that_left_go_to_another() {
    let mut managers = [FakeManager::start().await, FakeManager::start().await];
    let all = members(&[&managers[0], &managers[1]]);
    let list = watch::Sender::new(all.clone());
    let mut config = following(list.subscribe());
    // A time-out must not be what moves the request.
    config.proxy.timings.manager_timeout = Duration::from_secs(60);
    let server = Running::serving(config).await;
    let phone = Phone::new().await;
    phone.send(request(Method::Publish, "UDP", phone.address(), "1"), server.public).await;
    let (had, _) = either(&mut managers).await;

    list.send_replace(vec![all[1 - had].clone()]);

    let publish = managers[1 - had].receive().await;
    managers[1 - had].answer(&publish, 200);
    assert_eq!(phone.receive().await.0.status(), Some(200));
}

#[tokio::test]
async fn a_manager_that_moved_gets_its_requests_at_the_new_address() {
    let (mut here, mut there) = (FakeManager::start().await, FakeManager::start().await);
    let list = watch::Sender::new(vec![here.named("m")]);
    let server = Running::serving(following(list.subscribe())).await;
    let mut phone = Stream::connect(server.public).await;
    phone.write(request(Method::Subscribe, "TCP", phone.address(), "1")).await;
    here.receive().await;

    list.send_replace(vec![there.named("m")]);

    let subscribe = there.receive().await;
    there.answer(&subscribe, 200);
    assert_eq!(phone.receive().await.status(), Some(200));
    there.send(there.notify(&subscribe, "n1"));
    let notify = phone.receive().await;
    phone.write(ok(&notify)).await;
    assert_eq!(there.receive().await.method(), Method::Notify, "its new address is known");
}

#[tokio::test]
async fn a_connection_whose_pings_get_no_answer_is_replaced() {
    let lost_host = TcpListener::bind(loopback()).await.unwrap();
    let sip = lost_host.local_addr().unwrap();
    let list = watch::Sender::new(vec![ManagerAddress { name: "m".to_owned(), sip }]);
    let mut config = following(list.subscribe());
    config.timings.link_timeout = config.timings.ping * 2;
    let mut server = Running::start(config).await;
    let mut dead_connection = Stream::new(soon(lost_host.accept()).await.unwrap().0);
    dead_connection.receive().await;

    drop(lost_host);
    let _returned = FakeManager::start_at(sip).await;

    server.live().await;
}

#[tokio::test]
async fn before_the_first_manager_joins_requests_wait_for_it() {
    let list = watch::Sender::new(Vec::<ManagerAddress>::new());
    let server = Running::start(following(list.subscribe())).await;
    let mut manager = FakeManager::start().await;
    let mut phone = Stream::connect(server.public).await;
    phone.write(request(Method::Publish, "TCP", phone.address(), "1")).await;
    // The answer to the keep-alive shows that the request was read.
    phone.write("\r\n\r\n").await;
    phone.read_exactly(2).await;

    list.send_replace(vec![manager.named("m")]);

    manager.answer_next(200).await;
    assert_eq!(phone.receive().await.status(), Some(200));
}

#[tokio::test]
async fn while_no_manager_serves_requests_wait() {
    let mut manager = FakeManager::start().await;
    let mut config = config(&[&manager]);
    config.timings.ping = Duration::from_millis(10);
    let mut server = Running::serving(config).await;
    manager.serves(false);
    soon(server.has_manager.wait_for(|ready| !*ready)).await.unwrap();
    let mut phone = Stream::connect(server.public).await;
    phone.write(request(Method::Publish, "TCP", phone.address(), "held")).await;
    phone.write("\r\n\r\n").await;
    phone.read_exactly(2).await;

    // If the request had been forwarded, it would arrive before this response.
    let own =
        request(Method::Options, "TCP", manager.address, "own").replace("OPTIONS sip:", "OPTIONS sip:x");
    manager.send(own.into());
    assert_eq!(manager.receive().await.status(), Some(403));
    manager.serves(true);

    let publish = manager.receive().await;
    assert_eq!(publish.call_id(), "held");
    manager.answer(&publish, 200);
    assert_eq!(phone.receive().await.status(), Some(200));
}

#[tokio::test]
async fn a_503_of_a_manager_that_stops_does_not_reach_the_phone() {
    let mut stopping = FakeManager::start().await;
    let address = stopping.address;
    let mut server = Running::in_front_of(&[&stopping]).await;
    let phone = Phone::new().await;
    phone.send(request(Method::Publish, "UDP", phone.address(), "1"), server.public).await;
    let publish = stopping.receive().await;

    stopping.serves(false);
    stopping.answer(&publish, 503);
    soon(server.has_manager.wait_for(|ready| !*ready)).await.unwrap();
    stopping.kill().await;
    let mut next = FakeManager::start_at(address).await;

    next.answer_next(200).await;
    assert_eq!(phone.receive().await.0.status(), Some(200));
}

#[tokio::test]
async fn the_sender_gets_only_the_first_response() {
    let mut managers = [FakeManager::start().await, FakeManager::start().await];
    let mut config = config(&[&managers[0], &managers[1]]);
    config.proxy.timings.manager_timeout = Duration::from_millis(50);
    let server = Running::serving(config).await;
    let mut phone = Stream::connect(server.public).await;
    phone.write(request(Method::Publish, "TCP", phone.address(), "1")).await;
    let (slow, publish) = either(&mut managers).await;
    let again = managers[1 - slow].receive().await;
    managers[1 - slow].answer(&again, 200);
    assert_eq!(phone.receive().await.call_id(), "1");

    // The second response arrives on the same connection before the one for the next request.
    managers[slow].answer(&publish, 200);
    phone.write(request(Method::Publish, "TCP", phone.address(), "2")).await;
    managers[slow].answer_next(200).await;

    assert_eq!(phone.receive().await.call_id(), "2");
}

#[tokio::test]
async fn a_503_over_a_managers_own_connection_is_dropped() {
    let mut manager = FakeManager::start().await;
    let server = Running::in_front_of(&[&manager]).await;
    let phone = Phone::new().await;
    phone.send(request(Method::Publish, "UDP", phone.address(), "1"), server.public).await;
    let publish = manager.receive().await;

    let mut own = Stream::connect(server.inner).await;
    own.write(ResponseWriter::new(&publish, 503).finish()).await;
    own.write("\r\n\r\n").await;
    own.read_exactly(2).await;
    manager.answer(&publish, 200);

    assert_eq!(phone.receive().await.0.status(), Some(200));
}

#[tokio::test]
async fn a_cancel_of_a_pending_request_is_answered_200_and_has_no_effect() {
    let mut manager = FakeManager::start().await;
    let server = Running::in_front_of(&[&manager]).await;
    let phone = Phone::new().await;
    let publish = request(Method::Publish, "UDP", phone.address(), "1");
    phone.send(&publish, server.public).await;
    let forwarded = manager.receive().await;

    phone.send(publish.replace("PUBLISH", "CANCEL"), server.public).await;
    let (cancelled, _) = phone.receive().await;
    assert_eq!((cancelled.status(), cancelled.method()), (Some(200), Method::Cancel));
    manager.answer(&forwarded, 200);
    let (answer, _) = phone.receive().await;
    assert_eq!((answer.status(), answer.method()), (Some(200), Method::Publish));

    phone.send(publish.replace("PUBLISH", "CANCEL"), server.public).await;
    let (unknown, _) = phone.receive().await;
    assert_eq!((unknown.status(), unknown.header(Name::RetryAfter)), (Some(481), None));
}

#[tokio::test]
async fn a_response_for_an_unknown_manager_is_dropped() {
    let mut manager = FakeManager::start().await;
    let stranger = FakeManager::start().await;
    let server = Running::in_front_of(&[&manager]).await;
    let phone = Phone::new().await;
    let subscribe = phone.subscribe(&mut manager, &server).await;

    manager.send(stranger.notify(&subscribe, "strange"));
    let (notify, from) = phone.receive().await;
    phone.send(ok(&notify), from).await;
    manager.send(manager.notify(&subscribe, "own"));
    let (notify, from) = phone.receive().await;
    phone.send(ok(&notify), from).await;

    assert_eq!(manager.receive().await.via().unwrap().branch, Some("z9hG4bKown"));
}

/// Sends requests, ten at a time, until `enough` is cancelled. Returns the responses to each.
async fn call(mut phone: Stream, enough: CancellationToken) -> BTreeMap<String, Vec<u16>> {
    let mut answers = BTreeMap::<String, Vec<u16>>::new();
    let mut calls = 0..;
    while !enough.is_cancelled() {
        for call in calls.by_ref().take(10) {
            let subscribe = request(Method::Subscribe, "TCP", loopback(), &call.to_string());
            answers.insert(call.to_string(), Vec::new());
            phone.write(subscribe).await;
        }
        while answers.values().any(Vec::is_empty) {
            let answer = phone.receive().await;
            answers.entry(answer.call_id().to_owned()).or_default().push(answer.status().unwrap());
        }
    }
    answers
}
