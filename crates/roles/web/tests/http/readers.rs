//! Rights that follow the owners of addresses, and that end: tokens, sessions, streams and wallboards.

use std::time::Duration;

use http_client::Method;
use proto::v1::presence_client::PresenceClient;
use proto::v1::{SetDocumentRequest, WatchRequest};
use serde_json::{Value, json};
use tokio::time::timeout;
use tonic::Code;
use tonic::transport::Channel;

use crate::client::Response;
use crate::fake::{ALICE, Api, FakeManager, LEVEL_3, PASSWORD, TENANT, TOKEN, config, until};
use crate::pages::{Browser, next};

const ALICE_URI: &str = "sip:alice@vedette.test";
const BOB_URI: &str = "sip:bob@vedette.test";
const PATIENCE: Duration = Duration::from_secs(15);

async fn start() -> (FakeManager, Api) {
    let manager = FakeManager::start(LEVEL_3).await;
    let api = Api::start_with(web::Config { event_streams: 64, ..config(&[&manager.address]) }).await;
    (manager, api)
}

#[tokio::test]
async fn a_token_covers_the_present_addresses_of_its_users() {
    let (manager, api) = start().await;
    let write = async |token, address: &str| {
        api.ask(
            Method::PUT,
            &format!("/v1/presence/{address}/sources/desk"),
            token,
            &json!({"status": "away"}),
        )
        .await
    };
    manager.people().owners.insert("sip:201@vedette.test", ALICE_URI);
    manager.people().owners.insert("sip:300@vedette.test", "sip:erin@globex.test");

    assert_eq!(write(ALICE, "201@vedette.test").await.0, 200);
    manager.people().owners.insert("sip:201@vedette.test", BOB_URI);
    assert_eq!(write(ALICE, "201@vedette.test").await.0, 403, "the number has moved on");
    let (status, refusal) = write(TENANT, "300@vedette.test").await;
    let (read, _) = api.ask(Method::GET, "/v1/history/300@vedette.test", TENANT, &Value::Null).await;

    assert_eq!([status, read], [403; 2], "the owner belongs to another tenant");
    assert!(!refusal.to_string().contains("globex"), "{refusal}");
    assert_eq!(manager.writes(), ["sip:alice@vedette.test desk away \"\" 0"]);
}

#[tokio::test]
async fn the_streams_of_a_token_end_when_its_account_is_denied() {
    let (manager, api) = start().await;
    let events = api.http.get(api.url("/v1/events?presentity=alice@vedette.test")).bearer_auth(ALICE);
    let mut events = events.send().await.unwrap();
    next(&mut events, "data:").await;
    let watch = WatchRequest { presentity: ALICE_URI.into(), ..WatchRequest::default() };
    let mut grpc = grpc(&api);
    let mut states = grpc.watch(with_token(ALICE, watch)).await.unwrap().into_inner();
    states.message().await.unwrap();

    manager.people().denied.insert(ALICE_URI);

    ends(events).await;
    assert_eq!(
        timeout(PATIENCE, states.message()).await.unwrap().unwrap_err().code(),
        Code::PermissionDenied
    );
    assert_eq!(api.ask(Method::GET, "/v1/presence/alice@vedette.test", ALICE, &Value::Null).await.0, 403);
}

#[tokio::test]
async fn a_stream_ends_when_its_address_gets_another_owner() {
    let (manager, api) = start().await;
    manager.people().owners.insert("sip:201@vedette.test", ALICE_URI);
    let mut events = api.get("/v1/events?presentity=201@vedette.test").await;
    assert!(next(&mut events, "data:").await.contains(ALICE_URI));

    manager.people().owners.insert("sip:201@vedette.test", BOB_URI);

    ends(events).await;
}

#[tokio::test]
async fn a_session_and_its_stream_end_with_the_password_or_the_account() {
    let ended = async |token: Option<&str>, change: fn(&FakeManager)| {
        let (manager, api) = start().await;
        let mut browser = Browser::new(&api);
        match token {
            Some(token) => browser.log_in_with(token).await,
            None => browser.log_in(PASSWORD).await,
        };
        let form = browser.form_token("/me").await;
        let events = browser.get("/wall/events?of=alice").await;

        change(&manager);

        assert_eq!(browser.send_as("/me/status", &form, &[("status", "away")]).await.status(), 303);
        assert_eq!(manager.writes(), [""; 0], "a write uses no earlier check");
        ends(events).await;
        assert_eq!(browser.get("/wall/events?of=alice").await.status(), 401);
        assert!(browser.text("/login").await.contains("Your session has ended"));
    };
    let deny = |manager: &FakeManager| assert!(manager.people().denied.insert(ALICE_URI));

    tokio::join!(
        ended(None, |manager| manager.people().has_new_password = true),
        ended(None, deny),
        ended(Some(ALICE), deny),
    );
}

#[tokio::test]
async fn a_log_out_ends_copies_of_the_cookie_and_their_streams_at_other_instances() {
    let (manager, api) = start().await;
    let other = Api::start(&[&manager.address]).await;
    let (mut browser, mut copy, mut second) =
        (Browser::new(&api), Browser::new(&other), Browser::new(&other));
    browser.log_in_with(TENANT).await;
    second.log_in_with(TENANT).await;
    copy.cookie = browser.cookie.clone();
    let events = copy.get("/wall/events?of=alice").await;
    assert_eq!(events.status(), 200);

    assert_eq!(browser.send("/wall", "/logout", &[]).await.status(), 303);

    ends(events).await;
    let page = second.text("/wall?of=alice").await;
    let of_second =
        page.split("data-events=\"").nth(1).unwrap().split('"').next().unwrap().replace("&amp;", "&");
    assert_eq!(second.get(&of_second).await.status(), 200);
    assert_eq!(browser.get(&of_second).await.status(), 401, "without a session, although reading is open");
    browser.log_in_with(TENANT).await;
    assert_eq!(browser.get(&of_second).await.status(), 401, "in another session");
    assert_eq!(copy.get("/operator").await.status(), 303);
    assert_eq!(second.get("/operator").await.status(), 200, "another log-in with the same token");
}

#[tokio::test]
async fn a_log_out_that_was_not_recorded_says_so_and_removes_the_cookie() {
    let (manager, api) = start().await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;
    manager.refuse_writes(tonic::Status::unavailable("the group has no leader"));

    let answer = browser.send("/me", "/logout", &[]).await;

    assert_eq!((answer.status().as_u16(), &*browser.cookie), (503, "vedette_session="));
    assert!(answer.text().await.unwrap().contains("Logged out in this browser only"));
}

#[tokio::test]
async fn a_session_without_a_proof_ends_at_level_3() {
    let ((_older, before), (_newer, after)) = (Api::with_manager().await, start().await);
    let (mut browser, mut later) = (Browser::new(&before), Browser::new(&after));
    browser.log_in(PASSWORD).await;
    later.cookie = browser.cookie.clone();

    assert_eq!(browser.get("/me").await.status(), 200);
    until("the session ends", async || later.get("/me").await.status() == 303).await;
}

#[tokio::test]
async fn the_wallboard_of_a_user_follows_what_subscriptions_would_be_granted() {
    let (manager, api) = start().await;
    manager
        .people()
        .views
        .extend([(BOB_URI, ("active", "For alice")), ("sip:dave@vedette.test", ("pending", ""))]);
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;

    let page = browser.text("/wall?of=bob+carol+dave").await;
    for part in ["For alice", "not allowed yet", "may not see them: carol@vedette.test"] {
        assert!(page.contains(part) && !page.contains("Lunch"), "{part}: {page}");
    }
    let mut events = browser.get("/wall/events?of=bob+carol+dave").await;
    assert!(next(&mut events, "event: all").await.contains("For alice"));

    manager.people().views.remove(BOB_URI);
    assert!(next(&mut events, "event: some").await.contains("not visible"));
    manager.people().views.insert("sip:carol@vedette.test", ("active", ""));
    ends(events).await;
}

#[tokio::test]
async fn a_hidden_change_causes_no_event() {
    let manager = FakeManager::start(LEVEL_3).await;
    let bob = placement::PresentityKey::of(BOB_URI).unwrap();
    let tokens = vec![crate::fake::token(TOKEN, web::Rights::User(bob))];
    let api = Api::start_with(web::Config { tokens, ..config(&[&manager.address]) }).await;
    manager.people().views.insert(ALICE_URI, ("active", "Always the same"));
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;
    let mut events = browser.get("/wall/events?of=alice").await;
    next(&mut events, "event: all").await;

    manager.show_note("2.0", "away", "At the clinic");
    assert!(timeout(Duration::from_secs(1), events.chunk()).await.is_err(), "an event");

    manager.people().views.insert(ALICE_URI, ("active", "For bob"));
    assert!(next(&mut events, "event: some").await.contains("For bob"));
}

#[tokio::test]
async fn only_the_presentity_itself_is_explained_with_its_location() {
    let (manager, api) = start().await;

    for token in [ALICE, TENANT, TOKEN] {
        let path = "/v1/explain?watcher=bob@vedette.test&presentity=alice@vedette.test";
        assert_eq!(api.ask(Method::GET, path, token, &Value::Null).await.0, 200);
    }

    let mut readers = manager.metadata("vedette-reader");
    readers.dedup();
    assert_eq!(readers, ["owner", ""]);
    assert!(manager.metadata("vedette-reader").iter().filter(|reader| *reader == "owner").count() <= 2);
}

#[tokio::test]
async fn the_address_of_an_account_becomes_no_list_at_any_door() {
    let ((manager, api), (_older, of_older)) = (start().await, Api::with_manager().await);
    let set = async |api: &Api, token, list: &str| {
        let entries = json!({"entries": ["carol@vedette.test"]});
        api.ask(Method::PUT, &format!("/v1/lists/{list}@vedette.test"), token, &entries).await.0
    };
    let list = |presentity: &str, document: String| {
        let (presentity, name, replaces) = (presentity.into(), "list".into(), "0.0".into());
        with_token(TOKEN, SetDocumentRequest { presentity, name, document: document.into(), replaces })
    };
    let mut grpc = grpc(&api);

    assert_eq!([set(&api, TOKEN, "bob").await, set(&api, TOKEN, "team").await], [409, 200]);
    assert_eq!(set(&of_older, ALICE, "alice").await, 409);
    let refused = grpc.set_document(list(BOB_URI, "carol@vedette.test".into())).await;
    assert_eq!(refused.unwrap_err().code(), Code::FailedPrecondition);
    assert_eq!(manager.document(BOB_URI, "list"), "");
    grpc.set_document(list(BOB_URI, String::new())).await.expect("a list of an older release can be removed");
    let largest = "x".repeat(facts::Fact::MAX_BYTES);
    let of_guest = list("sip:all@vedette.test", largest.clone()).into_inner();
    assert_eq!(grpc.set_document(of_guest).await.unwrap_err().code(), Code::OutOfRange);
    grpc.set_document(list("sip:all@vedette.test", largest)).await.expect("the largest document fits");
}

fn grpc(api: &Api) -> PresenceClient<Channel> {
    PresenceClient::new(Channel::from_shared(api.url("")).unwrap().connect_lazy())
}

fn with_token<T>(token: &str, message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().unwrap());
    request
}

async fn ends(mut stream: Response) {
    let reading = async { while stream.chunk().await.unwrap().is_some() {} };
    timeout(PATIENCE, reading).await.expect("the stream goes on");
}
