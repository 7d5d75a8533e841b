//! A billing server with TLS that requires a client certificate.

use std::net::SocketAddr;
use std::path::Path;

use example_billing::{Faults, Secrets};
use test_authority::Authority;
use tls::Protocol;
use tokio::net::{TcpListener, TcpStream};

use super::server::{SCRIPT, check, start};

/// Starts a TLS proxy in front of a plain server. Returns its URL.
async fn in_front_of(plain: SocketAddr, internal_tls: tls::InternalTls) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}", listener.local_addr().unwrap());
    let mut incoming = internal_tls.accept(listener, Protocol::Grpc);
    tokio::spawn(async move {
        loop {
            let (mut outside, _) = incoming.accept().await;
            tokio::spawn(async move {
                let mut inside = TcpStream::connect(plain).await?;
                tokio::io::copy_bidirectional(&mut outside, &mut inside).await
            });
        }
    });
    url
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_with_tls_is_checked_with_the_given_ca_and_client_certificate() {
    let (_, plain) = start(Secrets::Given, Faults::default()).await;
    let plain = plain.strip_prefix("http://").and_then(|address| address.parse().ok()).unwrap();
    let (authority, other) = (Authority::new(), Authority::new());
    let party = authority.party(&["127.0.0.1"], None);
    let stranger = other.party(&["127.0.0.1"], None);
    let url = in_front_of(plain, party.internal_tls).await;
    let file = |folder: &Path, name: &str| folder.join(name).display().to_string();
    let words = |ca: &Path| {
        let own = party.folder.path();
        let files =
            ["--ca".into(), file(ca, "ca.crt"), "--cert".into(), file(own, "tls.crt"), "--key".into()];
        let common = [&url, "--script", SCRIPT, "--deadline-ms", "20000"].map(str::to_owned);
        [&common[..], &files[..], &[file(own, "tls.key")]].concat()
    };

    let trusted = check(&words(party.folder.path())).await;
    let not_trusted = check(&words(stranger.folder.path())).await;

    assert_eq!(trusted.status.code(), Some(0), "{trusted:?}");
    let error = String::from_utf8_lossy(&not_trusted.stderr);
    assert!(error.contains(&url) && error.lines().count() == 1, "{error}");
    assert_eq!(not_trusted.status.code(), Some(2));
}
