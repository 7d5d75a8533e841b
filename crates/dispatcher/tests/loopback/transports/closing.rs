//! Connections that the dispatcher closes: invalid data, slow readers, slow senders.

use super::*;

#[tokio::test]
async fn invalid_data_ends_only_its_own_connection() {
    let mut manager = FakeManager::start().await;
    let lab = Lab::with(&manager, &[(ListenerProtocol::Ws, V4), (ListenerProtocol::Tls, V4)]).await;
    let mut good = lab.phone(0, ListenerProtocol::Ws).await;

    for garbage in ["GET / HTTP/1.1\r\n\r\n", "\0", "{\"method\":\"SUBSCRIBE\"}"] {
        let mut bad = lab.phone(0, ListenerProtocol::Ws).await;
        bad.send(garbage).await;
        bad.closed().await;
    }
    // No frames at all, reserved bits, an unmasked frame, a control frame that is too long, text that is not UTF-8.
    for garbage in [
        &b"SUBSCRIBE sip:a SIP/2.0\r\n\r\n"[..],
        b"\xf1\x80\0\0\0\0",
        b"\x81\x01a",
        b"\x89\xfe\xff\xff",
        b"\x81\x81\0\0\0\0\xff",
    ] {
        let mut bad = lab.websocket(0).await.into_inner();
        // Long enough for any length that the first bytes may encode.
        let garbage = [garbage, &[0; 70_000]].concat();
        let _ = bad.write_all(&garbage).await;
        let _ = soon(bad.read_to_end(&mut Vec::new())).await;
    }
    let mut no_tls = lab.socket(1).await;
    no_tls.write_all(b"SUBSCRIBE sip:a SIP/2.0\r\n\r\n").await.unwrap();
    let _ = soon(no_tls.read_to_end(&mut Vec::new())).await;

    good.send(subscribe("WS", "1")).await;
    manager.answer_next(200).await;
    assert_eq!(good.receive().await.status(), Some(200));
}

#[tokio::test]
async fn the_connection_of_a_phone_that_does_not_read_is_closed() {
    for listener in CONNECTED {
        let mut manager = FakeManager::start().await;
        let lab = Lab::of(&manager, &[listener], |config| config.limits.connection_queue = 10_000).await;
        let mut phone = lab.phone(0, listener.0).await;
        phone.send(subscribe("TCP", "1")).await;
        let subscribe = manager.receive().await;

        assert_eq!(manager.send_until_answered("MESSAGE", &subscribe).await.status(), Some(430));
    }
}

#[tokio::test]
async fn notifies_for_a_long_queue_are_refused_and_close_no_connection() {
    for listener in CONNECTED {
        let mut manager = FakeManager::start().await;
        let lab = Lab::of(&manager, &[listener], |_| {}).await;
        let mut phone = lab.phone(0, listener.0).await;
        phone.send(subscribe("TCP", "1")).await;
        let first = manager.receive().await;

        let refused = manager.send_until_answered("NOTIFY", &first).await;
        phone.send(subscribe("TCP", "2")).await;

        assert_eq!(refused.status(), Some(503));
        assert!(refused.extension(sip::control::BUSY_CONNECTION).is_some());
        while !manager.receive().await.is_request() {}
    }
}

#[tokio::test]
async fn an_idle_connection_is_closed() {
    let manager = FakeManager::start().await;
    let lab = Lab::of(&manager, &CONNECTED, |config| config.timings.idle = Duration::from_millis(20)).await;

    for (n, (protocol, _)) in CONNECTED.into_iter().enumerate() {
        lab.phone(n, protocol).await.closed().await;
    }
}

/// Sends the first bytes of a message, over each transport with connections.
async fn begin(lab: &Lab, listener: usize, protocol: ListenerProtocol) -> Box<dyn AsyncRead + Unpin> {
    let begun = subscribe("TCP", "1").into_bytes()[..100].to_vec();
    let mut frame = vec![0x01, 0x80 | 100, 0, 0, 0, 0];
    frame.extend(&begun);
    let address = lab.server.listeners[listener];
    let stream = match protocol {
        ListenerProtocol::Tls | ListenerProtocol::Wss => lab.ca.dial(address).await.unwrap(),
        _ => InternalTls::plain().connect(address).await.unwrap(),
    };
    match protocol {
        ListenerProtocol::UdpAndTcp | ListenerProtocol::Tls => {
            let mut stream = stream;
            stream.write_all(&begun).await.unwrap();
            Box::new(stream)
        }
        ListenerProtocol::Ws | ListenerProtocol::Wss => {
            let mut stream = client_async(upgrade(Some("sip")), stream).await.unwrap().0.into_inner();
            stream.write_all(&frame).await.unwrap();
            Box::new(stream)
        }
    }
}

#[tokio::test]
async fn an_incomplete_message_times_out_earlier_than_an_idle_connection() {
    let manager = FakeManager::start().await;
    let lab = Lab::of(&manager, &CONNECTED, |config| {
        config.limits.message_wait = Duration::from_millis(100);
    })
    .await;

    for (n, (protocol, _)) in CONNECTED.into_iter().enumerate() {
        let mut silent = lab.phone(n, protocol).await;
        let mut begun = begin(&lab, n, protocol).await;
        let _ = soon(begun.read_to_end(&mut Vec::new())).await;

        silent.send(subscribe("TCP", "1").replace("Forwards: 70", "Forwards: 0")).await;
        assert_eq!(silent.receive().await.status(), Some(483));
    }
}

#[tokio::test]
async fn at_the_limit_of_incomplete_messages_only_complete_ones_are_accepted() {
    let manager = FakeManager::start().await;
    let lab = Lab::of(&manager, &CONNECTED, |config| config.limits.partial_messages = 50).await;

    for (n, (protocol, _)) in CONNECTED.into_iter().enumerate() {
        let mut begun = begin(&lab, n, protocol).await;
        let _ = soon(begun.read_to_end(&mut Vec::new())).await;

        let mut whole = lab.phone(n, protocol).await;
        whole.send(subscribe("TCP", "1").replace("Forwards: 70", "Forwards: 0")).await;
        assert_eq!(whole.receive().await.status(), Some(483));
    }
}
