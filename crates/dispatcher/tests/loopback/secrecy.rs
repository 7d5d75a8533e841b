//! Mutual TLS with managers.

use sip::Method;
use test_authority::Authority;
use tls::InternalTls;

use crate::support::{FakeManager, Phone, Running, Stream, config, ok, request};

const HERE: &[&str] = &["127.0.0.1"];

#[tokio::test]
async fn requests_and_notifies_use_tls_on_connections_of_both_sides() {
    let ca = Authority::new();
    let (ours, theirs) = (ca.party(HERE, None), ca.party(HERE, None));
    let mut manager = FakeManager::behind(&theirs.internal_tls).await;
    let server = in_front_of(&[&manager], &ours.internal_tls).await;
    let phone = Phone::new().await;

    let subscribe = phone.subscribe(&mut manager, &server).await;
    manager.answer(&subscribe, 200);
    assert_eq!(phone.receive().await.0.status(), Some(200));

    manager.send(manager.notify(&subscribe, "n1"));
    let (notify, from) = phone.receive().await;
    phone.send(ok(&notify), from).await;
    assert_eq!(manager.receive().await.status(), Some(200));

    let mut own = Stream::new(theirs.internal_tls.connect(server.inner).await.unwrap());
    own.write(manager.notify(&subscribe, "n2")).await;
    assert_eq!(phone.receive().await.0.method(), Method::Notify);
}

#[tokio::test]
async fn a_manager_without_a_valid_certificate_gets_no_request() {
    let (ca, another) = (Authority::new(), Authority::new());
    let (ours, good, bad) = (ca.party(HERE, None), ca.party(HERE, None), another.party(HERE, None));
    let (mut plain, mut foreign) = (FakeManager::start().await, FakeManager::behind(&bad.internal_tls).await);
    let mut member = FakeManager::behind(&good.internal_tls).await;
    let server = in_front_of(&[&plain, &foreign, &member], &ours.internal_tls).await;
    let phone = Phone::new().await;

    for call in 0..16 {
        phone
            .send(request(Method::Subscribe, "UDP", phone.address(), &call.to_string()), server.public)
            .await;
        member.answer_next(200).await;
        assert_eq!(phone.receive().await.0.status(), Some(200));
    }

    assert!(plain.received_nothing() && foreign.received_nothing());
}

#[tokio::test]
async fn the_inner_listener_requires_a_valid_certificate() {
    let (ca, another) = (Authority::new(), Authority::new());
    let (ours, theirs, bad) = (ca.party(HERE, None), ca.party(HERE, None), another.party(HERE, None));
    let mut manager = FakeManager::behind(&theirs.internal_tls).await;
    let server = in_front_of(&[&manager], &ours.internal_tls).await;
    let phone = Phone::new().await;
    let subscribe = phone.subscribe(&mut manager, &server).await;

    assert!(bad.internal_tls.connect(server.inner).await.is_err());
    let mut plain = Stream::new(InternalTls::plain().connect(server.inner).await.unwrap());
    plain.write(manager.notify(&subscribe, "n1")).await;
    plain.closed().await;

    manager.answer(&subscribe, 200);
    assert_eq!(phone.receive().await.0.status(), Some(200), "and no NOTIFY came before");
}

async fn in_front_of(managers: &[&FakeManager], internal_tls: &InternalTls) -> Running {
    let mut config = config(managers);
    config.internal_tls = internal_tls.clone();
    Running::serving(config).await
}
