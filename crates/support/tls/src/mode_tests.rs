//! Connections between roles with TLS, without TLS, and with `tls.mode = "prefer"`.

use std::io::Error;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::time::timeout;

use crate::authority::{Authority, Party};
use crate::{InternalTls, Protocol};

const HERE: &[&str] = &["127.0.0.1"];
const SOON: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Plain,
    Tls,
}

/// Runs a role that echoes, until the task is aborted.
fn serve(internal_tls: &InternalTls, listener: TcpListener) -> tokio::task::JoinHandle<()> {
    let mut incoming = internal_tls.accept(listener, Protocol::Sip);
    tokio::spawn(async move {
        let mut connections = tokio::task::JoinSet::new();
        loop {
            let (mut stream, _) = incoming.accept().await;
            connections.spawn(async move {
                let mut received = [0; 4];
                while stream.read_exact(&mut received).await.is_ok()
                    && stream.write_all(&received).await.is_ok()
                {
                    let _ = stream.flush().await;
                }
            });
        }
    })
}

async fn start(internal_tls: &InternalTls) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    serve(internal_tls, listener);
    address
}

/// Connects to a role and returns whether the connection uses TLS.
async fn mode_with(internal_tls: &InternalTls, address: SocketAddr) -> Result<Mode, Error> {
    let connection = async {
        let mut stream = internal_tls.connect(address).await?;
        stream.write_all(b"well").await?;
        stream.flush().await?;
        let mut received = [0; 4];
        stream.read_exact(&mut received).await?;
        Ok(if stream.peer_certificate().is_some() { Mode::Tls } else { Mode::Plain })
    };
    timeout(SOON, connection).await.expect("a timeout of the test")
}

fn prefers(party: &Party) -> InternalTls {
    party.internal_tls.clone().allow_plain()
}

#[tokio::test]
async fn a_role_that_prefers_tls_connects_to_all_and_uses_tls_if_the_peer_has_it() {
    let ca = Authority::new();
    let party = ca.party(HERE, None);
    let (plain, prefer, require) = (InternalTls::plain(), prefers(&party), party.internal_tls.clone());

    for (client, server, expected) in [
        (&plain, &prefer, Some(Mode::Plain)),
        (&prefer, &plain, Some(Mode::Plain)),
        (&prefer, &prefer, Some(Mode::Tls)),
        (&prefer, &require, Some(Mode::Tls)),
        (&require, &prefer, Some(Mode::Tls)),
        (&plain, &require, None),
        (&require, &plain, None),
    ] {
        let address = start(server).await;
        // An earlier connection does not change the result.
        for _ in 0..2 {
            assert_eq!(mode_with(client, address).await.ok(), expected, "{client:?} asks {server:?}");
        }
    }
}

#[tokio::test]
async fn connections_use_tls_after_a_peer_restarts_with_it() {
    let ca = Authority::new();
    let (client, server) = (prefers(&ca.party(HERE, None)), ca.party(HERE, None));
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let address = listener.local_addr().unwrap();
    let same = || TcpListener::from_std(listener.try_clone().unwrap()).unwrap();
    let before = serve(&InternalTls::plain(), same());
    assert_eq!(mode_with(&client, address).await.unwrap(), Mode::Plain);

    before.abort();
    let _ = before.await;
    serve(&server.internal_tls, same());

    // The first connection may still be a plain one, which is refused.
    let mut mode = mode_with(&client, address).await;
    if mode.is_err() {
        mode = mode_with(&client, address).await;
    }
    assert_eq!(mode.unwrap(), Mode::Tls);
}

#[tokio::test]
async fn roles_that_prefer_tls_connect_without_it_if_a_certificate_is_refused() {
    let (ours, theirs) = (Authority::new(), Authority::new());
    let (us, them) = (prefers(&ours.party(HERE, None)), prefers(&theirs.party(HERE, None)));

    assert_eq!(mode_with(&us, start(&them).await).await.unwrap(), Mode::Plain);

    // A client that trusts the server, but not the reverse. It receives the alert only after its handshake.
    let folder = tempfile::tempdir().unwrap();
    let mut files = theirs.issue(HERE).write(folder.path(), &(ours.pem.clone() + &theirs.pem));
    files.name = None;
    let stranger = InternalTls::mutual(files).unwrap().allow_plain();
    let address = start(&us).await;
    let mut mode = mode_with(&stranger, address).await;
    if mode.is_err() {
        mode = mode_with(&stranger, address).await;
    }
    assert_eq!(mode.unwrap(), Mode::Plain);
    assert!(mode_with(&stranger, start(&ours.party(HERE, None).internal_tls).await).await.is_err());
}
