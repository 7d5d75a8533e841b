//! What the log says about clients whose TLS handshake fails.

use std::fmt::{Debug, Write};

use parking_lot::Mutex;
use tracing::field::Field;
use tracing::{Event, Level, Metadata, Subscriber, span};

use super::*;

const TLS_1_0: u8 = 1;
const TLS_1_2: u8 = 3;
/// TLS_RSA_WITH_AES_128_CBC_SHA.
const OLD_CIPHER: [u8; 2] = [0x00, 0x2f];
/// TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256.
const GOOD_CIPHER: [u8; 2] = [0xc0, 0x2b];
/// The extensions for ecdsa_secp256r1_sha256, for X25519, and for uncompressed points.
const EXTENSIONS: &[u8] = &[0, 13, 0, 4, 0, 2, 4, 3, 0, 10, 0, 4, 0, 2, 0, 29, 0, 11, 0, 2, 1, 0];

static WARNINGS: Mutex<Vec<String>> = Mutex::new(Vec::new());

#[tokio::test]
async fn the_log_names_the_cause_and_the_remedy_once_for_each_phone_and_is_silent_about_other_clients() {
    tracing::subscriber::set_global_default(Warnings).unwrap();
    let manager = FakeManager::start().await;
    let listeners = [(ListenerProtocol::Tls, V4), (ListenerProtocol::Wss, V4)];
    let lab =
        Lab::of(&manager, &listeners, |config| config.proxies = vec!["127.0.0.0/8".parse().unwrap()]).await;
    let good_hello = client_hello(TLS_1_2, GOOD_CIPHER, EXTENSIONS);
    let then_alert = |description: u8| [&good_hello[..], &[21, 3, 3, 0, 2, 2, description]].concat();
    let clients = [
        (client_hello(TLS_1_0, OLD_CIPHER, &[]), Some("older than version 1.2: turn on TLS 1.2")),
        (
            [&b"\x80\x1c\x01\x03\x01\0\x03\0\0\0\x10\0\0\x2f"[..], &[0; 16]].concat(),
            Some("older than version 1.2"),
        ),
        (client_hello(TLS_1_2, OLD_CIPHER, EXTENSIONS), Some("turn on ECDHE with AES-GCM")),
        (subscribe("TCP", "1").into_bytes(), Some("SIP without TLS: set its transport to TLS")),
        (then_alert(48), Some("rejects the certificate (UnknownCA): add the intermediate certificates")),
        (then_alert(42), Some("rejects the certificate (BadCertificate): check that `dispatcher.cert`")),
        (then_alert(0), None),
        (good_hello.clone(), None),
        (b"GET / HTTP/1.0\r\n\r\n".to_vec(), None),
        (Vec::new(), None),
    ];

    for listener in [0, 1] {
        for (n, (bytes, expected)) in clients.iter().enumerate() {
            // The PROXY header gives each client an address that no other test uses.
            let host = 100 + listener * clients.len() + n;
            let mut header = HEADER.to_vec();
            header[19] = host as u8;
            for _attempt in 0..2 {
                let mut socket = lab.socket(listener).await;
                socket.write_all(&[&header[..], bytes].concat()).await.unwrap();
                socket.shutdown().await.unwrap();
                // The dispatcher may reset the connection.
                let _ = soon(socket.read_to_end(&mut Vec::new())).await;
            }

            let source = format!("from=192.0.2.{host} ");
            let lines: Vec<_> =
                WARNINGS.lock().iter().filter(|line| line.contains(&source)).cloned().collect();
            assert_eq!(lines.len(), usize::from(expected.is_some()), "client {n}: {lines:?}");
            assert!(expected.is_none_or(|text| lines[0].contains(text)), "client {n}: {lines:?}");
        }
    }
}

/// Returns a record with a ClientHello of this minor version that offers one cipher.
fn client_hello(version: u8, cipher: [u8; 2], extensions: &[u8]) -> Vec<u8> {
    let with_length = |bytes: &[u8]| [&(bytes.len() as u16).to_be_bytes(), bytes].concat();
    let (random, no_session, no_compression) = ([7; 32], [0], [1, 0]);
    let hello = [
        &[3, version][..],
        &random,
        &no_session,
        &with_length(&cipher),
        &no_compression,
        &with_length(extensions),
    ]
    .concat();
    let handshake = [&[1, 0][..], &with_length(&hello)].concat();
    [&[22, 3, 1][..], &with_length(&handshake)].concat()
}

/// Collects the warnings of all tests in [`WARNINGS`].
struct Warnings;

impl Subscriber for Warnings {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == Level::WARN
    }

    fn event(&self, event: &Event<'_>) {
        let mut line = String::new();
        event.record(&mut |field: &Field, value: &dyn Debug| write!(line, "{field}={value:?} ").unwrap());
        WARNINGS.lock().push(line);
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}

    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}

    fn enter(&self, _: &span::Id) {}

    fn exit(&self, _: &span::Id) {}
}
