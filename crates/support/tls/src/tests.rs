//! Roles that connect to each other over loopback.

use std::fs;
use std::io::{Error, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tower_service::Service;

use crate::accept::{HANDSHAKE_TIMEOUT, MAX_HANDSHAKES};
use crate::authority::{Authority, Issued, Party};
use crate::certificate::Certificate;
use crate::{ExternalTls, ExternalTlsFiles, InternalTls, InternalTlsFiles, Protocol, Stream};

const HERE: &[&str] = &["127.0.0.1"];
/// A test that waits longer has failed.
const SOON: Duration = Duration::from_secs(10);

#[tokio::test]
async fn roles_with_certificates_of_one_ca_connect_and_see_the_peers_certificate() {
    let ca = Authority::new();
    let (server, client) = (ca.party(HERE, None), ca.party(HERE, None));
    let mut listener = TestServer::of(&server.internal_tls).await;

    let mut near = client.internal_tls.connect(listener.address).await.unwrap();
    let mut far = listener.next().await;

    assert_eq!(exchange(&mut near, &mut far).await.unwrap(), *b"well");
    assert_eq!(exchange(&mut far, &mut near).await.unwrap(), *b"well");
    assert_eq!(serial(&near), serial_in(&server));
    assert_eq!(serial(&far), serial_in(&client));
}

#[tokio::test]
async fn data_beyond_the_socket_buffer_arrives_after_a_flush() {
    let ca = Authority::new();
    let party = ca.party(HERE, None);
    let mut listener = TestServer::of(&party.internal_tls).await;
    let (_reading, mut writing) = party.internal_tls.connect(listener.address).await.unwrap().into_split();
    let (mut reading, _writing) = listener.next().await.into_split();

    let mut taken = 0;
    while let Some(written) = tokio::task::unconstrained(writing.write(&[7; 1_024])).now_or_never() {
        taken += written.unwrap();
    }
    let reader = tokio::spawn(async move {
        let mut came = vec![0; taken];
        reading.read_exact(&mut came).await.map(|_| came)
    });
    writing.flush().await.unwrap();

    assert_eq!(soon(reader).await.unwrap().unwrap(), vec![7; taken]);
}

#[tokio::test]
async fn a_certificate_of_another_ca_is_refused_by_client_and_server() {
    let (ours, theirs) = (Authority::new(), Authority::new());
    let (us, them) = (ours.party(HERE, None), theirs.party(HERE, None));
    let listener = TestServer::of(&us.internal_tls).await;

    let error = them.internal_tls.connect(listener.address).await.err().unwrap().to_string();
    assert!(error.contains("not signed by the trusted CA"), "{error}");

    // A client that trusts the server's CA, but whose own certificate is of another one.
    let folder = tempfile::tempdir().unwrap();
    let stranger = external_client(&folder, &ours, Some(&theirs.issue(HERE)));
    assert!(refusal(&stranger, listener).await.contains("does not trust the CA of our certificate"));
}

#[tokio::test]
async fn a_client_without_a_certificate_is_refused() {
    let ca = Authority::new();
    let server = ca.party(HERE, None);
    let folder = tempfile::tempdir().unwrap();

    let refused =
        refusal(&external_client(&folder, &ca, None), TestServer::of(&server.internal_tls).await).await;

    assert!(refused.contains("requires a client certificate"), "{refused}");
}

#[tokio::test]
async fn an_expired_certificate_is_refused() {
    let ca = Authority::new();
    let server = ca.party(HERE, None);
    let expired = ca.issue_as(HERE, |params| params.not_after = rcgen::date_time_ymd(2020, 1, 1));
    let folder = tempfile::tempdir().unwrap();

    let refused =
        refusal(&external_client(&folder, &ca, Some(&expired)), TestServer::of(&server.internal_tls).await)
            .await;
    assert!(refused.contains("our certificate has expired"), "{refused}");

    // A role does not start with one either.
    let error = InternalTls::mutual(expired.write(folder.path(), &ca.pem)).unwrap_err().to_string();
    assert!(error.contains("expired"), "{error}");
}

#[test]
fn a_role_knows_whether_its_certificate_lacks_its_host() {
    let ca = Authority::new();
    let party = ca.party(&["m1.test", "::1"], None);
    let with_common_name = ca.party(&["vedette"], Some("vedette"));

    let lacks = ["m1.test", "[::1]", "m2.test"].map(|host| party.internal_tls.lacks_host(host));

    assert_eq!(lacks, [false, false, true]);
    assert!(!with_common_name.internal_tls.lacks_host("m2.test"));
}

#[tokio::test]
async fn a_certificate_must_be_valid_for_the_host_of_the_connection() {
    let ca = Authority::new();
    let (server, client) = (ca.party(&["elsewhere.test"], None), ca.party(HERE, None));
    let listener = TestServer::of(&server.internal_tls).await;

    let error = client.internal_tls.connect(listener.address).await.err().unwrap().to_string();

    assert!(error.contains("another name"), "{error}");
}

#[tokio::test]
async fn an_advertised_address_is_used_and_verified_by_the_host_name() {
    let ca = Authority::new();
    let (server, client) = (ca.party(&["localhost"], None), ca.party(&["localhost"], None));
    let [here, earlier] = [(); 2].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let name = format!("localhost:{}", earlier.local_addr().unwrap().port());
    let address = here.local_addr().unwrap();
    drop(earlier);
    here.set_nonblocking(true).unwrap();
    let mut incoming = server.internal_tls.accept(TcpListener::from_std(here).unwrap(), Protocol::Grpc);
    tokio::spawn(async move { while incoming.accept().await.1.ip().is_loopback() {} });
    let dial = async || client.internal_tls.connector().call(format!("http://{name}").parse().unwrap()).await;

    // The host name still resolves to an address without a server.
    assert!(dial().await.is_err());
    client.internal_tls.advertised().replace([(name.clone(), address.to_string())].into());

    assert_eq!(serial(dial().await.unwrap().inner()), serial_in(&server));
}

#[tokio::test]
async fn a_configured_name_must_be_in_the_certificates_of_both_sides() {
    let ca = Authority::new();
    let name = Some("vedette.internal");
    let (server, client) = (ca.party(&["vedette.internal"], name), ca.party(&["vedette.internal"], name));
    let mut listener = TestServer::of(&server.internal_tls).await;

    let mut near = client.internal_tls.connect(listener.address).await.unwrap();
    let mut far = listener.next().await;
    assert_eq!(exchange(&mut near, &mut far).await.unwrap(), *b"well");

    let folder = tempfile::tempdir().unwrap();
    let another = external_client(&folder, &ca, Some(&ca.issue(&["another.internal"])));
    let through =
        another.open(TcpStream::connect(listener.address).await.unwrap(), "vedette.internal", Protocol::Sip);
    let refused = first_reply(through.await).await.unwrap_err().to_string();
    assert!(refused.contains("refuses our certificate"), "{refused}");
}

#[tokio::test]
async fn files_that_peers_would_refuse_are_an_error_at_the_start() {
    let (ca, other) = (Authority::new(), Authority::new());
    let folder = tempfile::tempdir().unwrap();
    let error = |issued: &Issued, ca: &str, name: Option<&str>| {
        let files = issued.write(folder.path(), ca);
        InternalTls::mutual(InternalTlsFiles { name: name.map(str::to_owned), ..files })
            .unwrap_err()
            .to_string()
    };
    let good = ca.issue(HERE);
    let server_only = ca.issue_as(HERE, |params| {
        params.extended_key_usages = vec![rcgen::ExtendedKeyUsagePurpose::ServerAuth];
    });
    let mixed = Issued { key: ca.issue(HERE).key, der: Vec::new(), cert: good.cert.clone() };

    assert!(error(&good, &other.pem, None).contains("not signed by the trusted CA"));
    assert!(error(&good, "no PEM", None).contains("ca.crt holds no certificate"));
    assert!(error(&good, &ca.pem, Some("vedette.internal")).contains("another name"));
    assert!(error(&server_only, &ca.pem, None).contains("both purposes"));
    assert!(error(&mixed, &ca.pem, None).contains("tls.key does not belong to the certificate"));
}

#[tokio::test]
async fn plain_and_tls_peers_refuse_each_other_and_both_report_the_reason() {
    let ca = Authority::new();
    let secure = ca.party(HERE, None);
    let plain = InternalTls::plain();

    let listener = TestServer::of(&secure.internal_tls).await;
    let near = plain.connect(listener.address).await;
    let refused = first_reply(near).await.unwrap_err().to_string();
    assert!(refused.contains("it uses TLS"), "{refused}");

    let mut listener = TestServer::of(&plain).await;
    let address = listener.address;
    let serving = tokio::spawn(async move { soon(listener.next().await.read_u8()).await });
    let refused = secure.internal_tls.connect(address).await.err().unwrap().to_string();
    assert!(refused.contains("does it support TLS?"), "{refused}");
    assert!(serving.await.unwrap().unwrap_err().to_string().contains("it uses TLS"));
}

#[tokio::test]
async fn a_connection_to_the_wrong_port_fails_at_once() {
    let ca = Authority::new();
    let party = ca.party(HERE, None);
    let listener = TestServer::of(&party.internal_tls).await;

    let socket = TcpStream::connect(listener.address).await.unwrap();
    let error =
        party.internal_tls.open(socket, "127.0.0.1", Protocol::Grpc, None).await.err().unwrap().to_string();

    assert!(error.contains("right port"), "{error}");
}

#[tokio::test]
async fn an_external_server_is_verified_by_the_host_of_the_url() {
    let (ca, another) = (Authority::new(), Authority::new());
    let server = ca.party(HERE, None);
    let listener = TestServer::of(&server.internal_tls).await;
    let dial = async |trusted: &Authority, url: String| {
        let folder = tempfile::tempdir().unwrap();
        let billing = external_client(&folder, trusted, Some(&ca.issue(HERE)));
        billing.connector(Protocol::Sip).call(url.parse().unwrap()).await
    };
    let port = listener.address.port();

    let known = dial(&ca, format!("https://127.0.0.1:{port}")).await.unwrap();
    assert_eq!(serial(known.inner()), serial_in(&server));
    let elsewhere = dial(&ca, format!("https://localhost:{port}")).await.unwrap_err().to_string();
    assert!(elsewhere.contains("another name"), "{elsewhere}");
    let stranger = dial(&another, format!("https://127.0.0.1:{port}")).await.unwrap_err().to_string();
    assert!(stranger.contains("not signed by the trusted CA"), "{stranger}");
}

#[tokio::test]
async fn a_private_ca_is_trusted_beside_those_of_the_system() {
    let (public, private, another) = (Authority::new(), Authority::new(), Authority::new());
    let folder = tempfile::tempdir().unwrap();
    let ca = folder.path().join("private.crt");
    fs::write(&ca, &private.pem).unwrap();
    let system = crate::watched::File { path: "system".into(), text: public.pem.clone().into() };
    let client = ExternalTls::adding_to("test", crate::identity::trust(&system).unwrap(), ca).unwrap();

    for (authority, is_trusted) in [(&public, true), (&private, true), (&another, false)] {
        let server = authority.party(HERE, None);
        let listener = TestServer::of(&server.internal_tls).await;
        let url = format!("https://{}", listener.address).parse().unwrap();

        assert_eq!(client.connector(Protocol::Sip).reach(url).await.is_ok(), is_trusted);
    }
}

#[tokio::test]
async fn new_connections_use_a_new_certificate_and_existing_ones_stay_open() {
    let ca = Authority::new();
    let (server, client) = (ca.party(HERE, None), ca.party(HERE, None));
    let mut listener = TestServer::of(&server.internal_tls).await;
    let mut before = client.internal_tls.connect(listener.address).await.unwrap();
    let mut far = listener.next().await;
    let old = serial_in(&server);

    ca.issue(HERE).write(server.folder.path(), &ca.pem);
    server.internal_tls.check_files();
    assert_eq!(serial(&client.internal_tls.connect(listener.address).await.unwrap()), old);
    server.internal_tls.check_files();

    assert_eq!(serial(&client.internal_tls.connect(listener.address).await.unwrap()), serial_in(&server));
    assert_ne!(serial_in(&server), old);
    assert_eq!(exchange(&mut before, &mut far).await.unwrap(), *b"well");
}

#[tokio::test]
async fn a_ca_is_replaced_while_both_are_in_the_bundle() {
    let (old, new) = (Authority::new(), Authority::new());
    let (server, client) = (old.party(HERE, None), old.party(HERE, None));
    let both = format!("{}{}", old.pem, new.pem);
    let listener = TestServer::of(&server.internal_tls).await;

    for party in [&server, &client] {
        fs::write(party.folder.path().join("ca.crt"), &both).unwrap();
        reload_files(party);
    }
    new.issue(HERE).write(server.folder.path(), &both);
    reload_files(&server);
    assert_eq!(serial(&client.internal_tls.connect(listener.address).await.unwrap()), serial_in(&server));

    new.issue(HERE).write(client.folder.path(), &new.pem);
    reload_files(&client);
    assert!(client.internal_tls.connect(listener.address).await.is_ok());
}

#[tokio::test]
async fn invalid_files_are_ignored_until_they_are_valid() {
    let ca = Authority::new();
    let (server, client) = (ca.party(HERE, None), ca.party(HERE, None));
    let listener = TestServer::of(&server.internal_tls).await;
    let (old, next) = (serial_in(&server), ca.issue(HERE));

    for bad in ["", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n", &next.cert] {
        fs::write(server.folder.path().join("tls.crt"), bad).unwrap();
        reload_files(&server);
        assert_eq!(serial(&client.internal_tls.connect(listener.address).await.unwrap()), old);
    }
    fs::remove_file(server.folder.path().join("ca.crt")).unwrap();
    reload_files(&server);
    assert_eq!(serial(&client.internal_tls.connect(listener.address).await.unwrap()), old);

    next.write(server.folder.path(), &ca.pem);
    reload_files(&server);
    assert_eq!(serial(&client.internal_tls.connect(listener.address).await.unwrap()), serial_in(&server));
}

#[tokio::test]
async fn files_behind_swapped_links_are_reloaded() {
    let ca = Authority::new();
    let mount = tempfile::tempdir().unwrap();
    let release = |name: &str| {
        fs::create_dir(mount.path().join(name)).unwrap();
        ca.issue(HERE).write(&mount.path().join(name), &ca.pem);
        std::os::unix::fs::symlink(name, mount.path().join("next")).unwrap();
        fs::rename(mount.path().join("next"), mount.path().join("data")).unwrap();
    };
    release("1");
    let file = |name: &str| mount.path().join("data").join(name);
    let files =
        InternalTlsFiles { cert: file("tls.crt"), key: file("tls.key"), ca: file("ca.crt"), name: None };
    let party =
        Party { internal_tls: InternalTls::mutual(files).unwrap(), folder: tempfile::tempdir().unwrap() };
    let listener = TestServer::of(&party.internal_tls).await;
    let old = serial(&party.internal_tls.connect(listener.address).await.unwrap());

    release("2");
    reload_files(&party);

    assert_ne!(serial(&party.internal_tls.connect(listener.address).await.unwrap()), old);
}

#[tokio::test(start_paused = true)]
async fn a_silent_peer_is_disconnected_after_the_handshake_timeout() {
    let ca = Authority::new();
    let server = ca.party(HERE, None);
    let listener = TestServer::of(&server.internal_tls).await;
    let started = tokio::time::Instant::now();

    let mut silent = TcpStream::connect(listener.address).await.unwrap();
    let end = silent.read(&mut [0; 8]).await.unwrap();

    assert_eq!(end, 0);
    assert!((HANDSHAKE_TIMEOUT..2 * HANDSHAKE_TIMEOUT).contains(&started.elapsed()));
}

#[tokio::test(start_paused = true)]
async fn silent_peers_do_not_block_others_and_the_oldest_are_disconnected() {
    let ca = Authority::new();
    let party = ca.party(HERE, None);
    let mut listener = TestServer::of(&party.internal_tls).await;
    // The paused clock does not advance while a blocking task runs, so no handshake times out.
    let (done, waiting) = std::sync::mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || waiting.recv_timeout(SOON).ok());
    let started = tokio::time::Instant::now();

    let mut silent = Vec::new();
    for _ in 0..2 * MAX_HANDSHAKES {
        silent.push(TcpStream::connect(listener.address).await.unwrap());
    }
    let mut near = party.internal_tls.connect(listener.address).await.unwrap();
    let mut far = listener.next().await;
    let oldest = silent[0].read(&mut [0; 8]).await.unwrap();

    assert_eq!((oldest, started.elapsed()), (0, Duration::ZERO));
    assert_eq!(exchange(&mut near, &mut far).await.unwrap(), *b"well");
    drop(done);
}

#[tokio::test]
async fn a_wildcard_certificate_is_refused_for_sip_only() {
    let ca = Authority::new();
    let folder = tempfile::tempdir().unwrap();
    let files = ExternalTlsFiles { ca: Some(folder.path().join("ca.crt")), own: None };
    std::fs::write(folder.path().join("ca.crt"), &ca.pem).unwrap();
    let for_sip = ExternalTls::for_pbx("test", files.clone()).unwrap();
    let for_http = ExternalTls::new("test", files).unwrap();
    let asked = async |names: &[&str], protocol: Protocol| {
        let client = if protocol == Protocol::Sip { &for_sip } else { &for_http };
        let (_folder, front) = ca.phone_tls(names);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let shaken = async { front.accept(listener.accept().await.unwrap().0).await };
        let (opened, _) = tokio::join!(client.open(socket, "pbx.lab.test", protocol), shaken);
        opened.map(drop).map_err(|error| error.to_string())
    };

    let refused = asked(&["*.lab.test", "lab.test"], Protocol::Sip).await.unwrap_err();
    assert!(refused.contains("a wildcard proves no SIP server"), "{refused}");
    assert_eq!(asked(&["*.lab.test"], Protocol::Http).await, Ok(()));
    assert_eq!(asked(&["*.lab.test", "PBX.lab.test"], Protocol::Sip).await, Ok(()));
}

/// Accepts connections, for the test to receive.
struct TestServer {
    address: SocketAddr,
    accepted: mpsc::Receiver<Stream>,
}

impl TestServer {
    async fn of(internal_tls: &InternalTls) -> TestServer {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut incoming = internal_tls.accept(listener, Protocol::Sip);
        let (sender, accepted) = mpsc::channel(8);
        tokio::spawn(async move { while sender.send(incoming.accept().await.0).await.is_ok() {} });
        TestServer { address, accepted }
    }

    async fn next(&mut self) -> Stream {
        soon(self.accepted.recv()).await.unwrap()
    }
}

/// Sends `well` from one end and returns what the other receives.
async fn exchange(from: &mut Stream, to: &mut Stream) -> Result<[u8; 4], Error> {
    from.write_all(b"well").await?;
    from.flush().await?;
    let mut received = [0; 4];
    soon(to.read_exact(&mut received)).await?;
    Ok(received)
}

/// Sends a message and returns the first byte of the reply.
async fn first_reply(stream: Result<Stream, Error>) -> Result<u8, Error> {
    let mut stream = stream?;
    // Fails if the peer has refused the connection already.
    let _ = stream.write_all(b"well\r\n\r\n").await;
    let _ = stream.flush().await;
    soon(stream.read_u8()).await
}

/// Returns the error that a refused client gets.
async fn refusal(client: &Arc<ExternalTls>, mut listener: TestServer) -> String {
    let socket = TcpStream::connect(listener.address).await.unwrap();
    let refused = first_reply(client.open(socket, "127.0.0.1", Protocol::Sip).await).await.unwrap_err();
    assert!(listener.accepted.try_recv().is_err(), "nothing reached the role");
    assert_ne!(refused.kind(), ErrorKind::UnexpectedEof);
    refused.to_string()
}

/// A client that trusts a CA and has the certificate `own`.
fn external_client(
    folder: &tempfile::TempDir,
    trusted: &Authority,
    own: Option<&Issued>,
) -> Arc<ExternalTls> {
    let ca = folder.path().join("trusted.crt");
    fs::write(&ca, &trusted.pem).unwrap();
    let own = own.map(|issued| issued.write(folder.path(), "")).map(|files| (files.cert, files.key));
    ExternalTls::new("test", ExternalTlsFiles { ca: Some(ca), own }).unwrap()
}

fn reload_files(party: &Party) {
    party.internal_tls.check_files();
    party.internal_tls.check_files();
}

fn serial(stream: &Stream) -> String {
    Certificate::read(stream.peer_certificate().unwrap()).unwrap().serial
}

fn serial_in(party: &Party) -> String {
    use rustls::pki_types::CertificateDer;
    use rustls::pki_types::pem::PemObject;
    let der = CertificateDer::from_pem_file(party.folder.path().join("tls.crt")).unwrap();
    Certificate::read(&der).unwrap().serial
}

async fn soon<T>(wait: impl Future<Output = T>) -> T {
    timeout(SOON, wait).await.expect("a timeout of the test")
}
