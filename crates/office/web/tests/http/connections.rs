//! The limits of a connection.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::server::Api;

/// Shorter than the 20 s after which the server closes any silent connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(15);

async fn connected(api: &Api) -> TcpStream {
    TcpStream::connect(api.address).await.unwrap()
}

#[tokio::test]
async fn a_request_may_arrive_byte_by_byte() {
    let api = Api::without_managers().await;
    let mut stream = connected(&api).await;

    // Begins like the preface of HTTP/2, but is different.
    for byte in b"PRI HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n" {
        stream.write_all(&[*byte]).await.unwrap();
        tokio::task::yield_now().await;
    }
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();

    assert!(answer.starts_with("HTTP/1.1 4"), "{answer}");
}

#[tokio::test]
async fn other_protocols_are_refused() {
    let api = Api::without_managers().await;
    for noise in
        [&b"\x16\x03\x01\x02\x00\x01"[..], &[0; 64], b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\nnot a frame at all"]
    {
        let mut stream = connected(&api).await;
        stream.write_all(noise).await.unwrap();
        stream.shutdown().await.unwrap();
        let mut rest = Vec::new();
        let ended = timeout(CLOSE_TIMEOUT, stream.read_to_end(&mut rest)).await;
        assert!(ended.is_ok(), "the connection ends");
    }

    assert_eq!(api.get("/healthz").await.status(), 200);
}

#[tokio::test]
async fn silent_connections_do_not_delay_a_shutdown() {
    let api = Api::without_managers().await;
    let (_silent, mut half) = (connected(&api).await, connected(&api).await);
    half.write_all(b"PRI * HT").await.unwrap();

    api.shutdown.cancel();

    timeout(CLOSE_TIMEOUT, api.server).await.expect("the server ends").unwrap();
}
