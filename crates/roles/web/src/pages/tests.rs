//! Tests the pages over HTTP without a manager; see also `tests/http/pages.rs`.

use http_client::{Bytes, HttpClient, Timeouts, http};
use placement::PresentityKey;
use tls::InternalTls;
use tokio_util::sync::CancellationToken;

use super::session::{LIFETIME, User};
use super::*;
use crate::clients::caller::{Access, OpenReads};
use crate::clients::tokens::Tokens;
use crate::managers::Managers;
use crate::server::HttpServer;

#[tokio::test]
async fn an_expired_session_leads_to_the_log_in_which_says_so() {
    // The port is bound and does not listen, so connections are refused.
    let absent = tokio::net::TcpSocket::new_v4().unwrap();
    absent.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let managers = Managers::new(&[absent.local_addr().unwrap().to_string()], &InternalTls::plain()).unwrap();
    let access = Access { tokens: Tokens::new(vec![]).unwrap(), open_reads: OpenReads::All };
    let config = crate::config::ApiConfig {
        domains: vec!["vedette.test".to_owned()],
        ..crate::config::ApiConfig::default()
    };
    let closing = CancellationToken::new();
    let service = Service::new(Arc::new(managers), access, &config, closing.clone());
    let sessions = Sessions::new(&[]);
    let alice = User::Account(PresentityKey::of("sip:alice@vedette.test").unwrap(), Bytes::new());
    let expired = sessions.cookie(&sessions.begin(alice, unix_now() - LIFETIME), false);
    let cookie = expired.split(';').next().unwrap().to_owned();
    let server = HttpServer::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
    let site = format!("http://{}", server.address());
    tokio::spawn(server.serve(router(Arc::new(service), sessions), closing.clone()));
    let browser = HttpClient::new(InternalTls::plain().connector());
    let get = async |path: &str| {
        let request = http::Request::get(format!("{site}{path}")).header("cookie", &cookie);
        browser.send(request.body(Bytes::new()).unwrap(), Timeouts::default()).await.unwrap()
    };

    for path in ["/me", "/wall", "/operator"] {
        let answer = get(path).await;
        assert_eq!(answer.status, 303);
        assert_eq!(answer.headers["location"], format!("/login?next=%2F{}", &path[1..]));
    }
    let page = get("/login?next=%2Fme").await.read(usize::MAX).await.unwrap();

    let page = String::from_utf8_lossy(&page);
    assert!(page.contains("Your session has ended"), "{page}");
    closing.cancel();
}
