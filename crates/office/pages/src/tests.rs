//! Tests that need the private parts of the pages. A test of a route belongs in `tests/http`: here it would compile all pages again.

use api::clients::caller::{Access, OpenReads};
use api::clients::tokens::Tokens;
use api::managers::ManagerClient;
use api::server::HttpServer;
use http_client::{Bytes, HttpClient, Timeouts, http};
use placement::PresentityKey;
use tls::InternalTls;
use tokio_util::sync::CancellationToken;

use super::session::{LIFETIME, User};
use super::*;

#[tokio::test]
async fn the_sender_of_an_expired_session_is_a_guest() {
    // The port is bound and does not listen, so connections are refused.
    let absent = tokio::net::TcpSocket::new_v4().unwrap();
    absent.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let managers =
        ManagerClient::new(&[absent.local_addr().unwrap().to_string()], &InternalTls::plain()).unwrap();
    let access = Access { tokens: Tokens::new(vec![]).unwrap(), open_reads: OpenReads::All };
    let config = api::config::ApiConfig {
        domains: vec!["vedette.test".to_owned()],
        ..api::config::ApiConfig::default()
    };
    let closing = CancellationToken::new();
    let service = ApiService::new(Arc::new(managers), access, &config, closing.clone());
    let sessions = Sessions::new(&[]);
    let alice = User::Account(PresentityKey::of("sip:alice@vedette.test").unwrap(), Bytes::new());
    let expired = sessions.cookie(&sessions.begin(alice, unix_now() - LIFETIME), false);
    let cookie = expired.split(';').next().unwrap().to_owned();
    let server = HttpServer::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
    let site = format!("http://{}", server.address());
    let page = async |visitor: Visitor| {
        format!("guest: {}, expired: {}", matches!(visitor.session.user, User::Guest), visitor.has_expired)
    };
    let pages = Arc::new(Pages::new(Arc::new(service), sessions));
    let routes = Router::new().fallback(page).layer(from_fn_with_state(pages.clone(), with_session));
    tokio::spawn(server.serve(routes.with_state(pages), closing.clone()));
    let browser = HttpClient::new(InternalTls::plain().connector());

    let request = http::Request::get(site).header("cookie", &cookie).body(Bytes::new()).unwrap();
    let mut answer = browser.send(request, Timeouts::default()).await.unwrap();

    assert_eq!(
        String::from_utf8_lossy(&answer.read(usize::MAX).await.unwrap()),
        "guest: true, expired: true"
    );
    closing.cancel();
}
