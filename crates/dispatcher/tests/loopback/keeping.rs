//! Keep-alives of phones on UDP.

use std::time::Duration;

use sip::Method;

use crate::support::{FakeManager, Phone, Running, config, request, soon};

#[tokio::test]
async fn only_a_silent_phone_with_a_subscription_gets_empty_datagrams() {
    let mut manager = FakeManager::start().await;
    let mut config = config(&[&manager]);
    config.proxy.keep_alive = Duration::from_millis(25);
    let server = Running::serving(config).await;
    let (watcher, publisher) = (Phone::new().await, Phone::new().await);
    publisher.send(request(Method::Publish, "UDP", publisher.address(), "1"), server.public).await;
    manager.answer_next(200).await;
    publisher.receive().await;
    watcher.send(request(Method::Subscribe, "UDP", watcher.address(), "2"), server.public).await;
    let subscribe = manager.receive().await;

    let notify = String::from_utf8(manager.notify(&subscribe, "n1").to_vec()).unwrap();
    manager.send(notify.replace("State: active", "State: active;expires=600").into());

    assert_eq!(watcher.receive().await.0.method(), Method::Notify);
    let mut buffer = [0; 64];
    for _ in 0..3 {
        let (length, from) = soon(watcher.socket.recv_from(&mut buffer)).await.unwrap();
        assert_eq!((&buffer[..length], from), (&b"\r\n"[..], server.public));
    }
    assert!(publisher.socket.try_recv(&mut buffer).is_err());
}
