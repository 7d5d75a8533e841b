//! Rights that follow the owners of addresses, and that end: tokens, sessions, streams and wallboards.

use std::time::Duration;

use http_client::Method;
use prost::Message;
use proto::v1::{LogInResponse, SetDocumentRequest, WatchRequest};
use rpc::v1::presence_client::PresenceClient;
use serde_json::{Value, json};
use tokio::time::timeout;
use tonic::Code;
use tonic::transport::Channel;

use crate::client::Response;
use crate::link::Fault;
use crate::manager::{PASSWORD, Setup, TestManager};
use crate::pages::{Browser, next};
use crate::server::{ALICE, Api, MAX_WAIT, TENANT, TOKEN, config};

const ALICE_URI: &str = "sip:alice@vedette.test";
const BOB_URI: &str = "sip:bob@vedette.test";

async fn start() -> (TestManager, Api) {
    let manager = TestManager::start_with(Setup::with_globex()).await;
    let api = Api::start_with(web::ApiConfig { event_streams: 64, ..config(&[&manager.address]) }).await;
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

    assert_eq!(write(ALICE, "701@vedette.test").await.0, 200);
    manager.move_number().await;
    assert_eq!(write(ALICE, "701@vedette.test").await.0, 403, "the number has moved on");
    let (status, refusal) = write(TENANT, "300@vedette.test").await;
    let (read, _) = api.ask(Method::GET, "/v1/history/300@vedette.test", TENANT, &Value::Null).await;

    assert_eq!([status, read], [403; 2], "the owner belongs to another tenant");
    assert!(!refusal.to_string().contains("globex"), "{refusal}");
    assert_eq!(manager.changes().await, ["alice desk away"]);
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

    manager.block_account("alice").await;

    ends(events).await;
    assert_eq!(
        timeout(MAX_WAIT, states.message()).await.unwrap().unwrap_err().code(),
        Code::PermissionDenied
    );
    assert_eq!(api.ask(Method::GET, "/v1/presence/alice@vedette.test", ALICE, &Value::Null).await.0, 403);
}

#[tokio::test]
async fn a_stream_ends_when_its_address_gets_another_owner() {
    let (manager, api) = start().await;
    let mut events = api.get("/v1/events?presentity=701@vedette.test").await;
    assert!(next(&mut events, "data:").await.contains(ALICE_URI));

    manager.move_number().await;

    ends(events).await;
}

#[tokio::test]
async fn a_session_and_its_stream_end_with_the_password_or_the_account() {
    let ended = async |token: Option<&str>, change: fn(&str) -> String| {
        let (manager, api) = start().await;
        let mut browser = Browser::new(&api);
        match token {
            Some(token) => browser.log_in_with(token).await,
            None => browser.log_in(PASSWORD).await,
        };
        let form = browser.form_token("/me").await;
        let events = browser.get("/wall/events?of=alice").await;

        manager.edit_accounts(change).await;

        assert_eq!(browser.send_as("/me/status", &form, &[("status", "away")]).await.status(), 303);
        assert_eq!(manager.changes().await, [""; 0], "a write uses no earlier check");
        ends(events).await;
        assert_eq!(browser.get("/wall/events?of=alice").await.status(), 401);
        assert!(browser.text("/login").await.contains("Your session has ended"));
    };
    let deny = |accounts: &str| accounts.replacen("password =", "blocked = true, password =", 1);

    tokio::join!(
        ended(None, |accounts| accounts.replace(PASSWORD, "another")),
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
    let page = second.text("/wall?of=alice").await.replace("&#38;", "&");
    let of_second =
        page.split("data-events=\"").nth(1).unwrap().split('"').next().unwrap().replace("&amp;", "&");
    assert_eq!(second.get(&of_second).await.status(), 200);
    assert_eq!(browser.get(&of_second).await.status(), 401, "without a session, although reading is open");
    browser.log_in_with(TENANT).await;
    assert_eq!(browser.get(&of_second).await.status(), 401, "in another session");
    assert_eq!(copy.get("/reception").await.status(), 303);
    assert_eq!(second.get("/reception").await.status(), 200, "another log-in with the same token");
}

#[tokio::test]
async fn a_log_out_that_was_not_recorded_says_so_and_removes_the_cookie() {
    let (manager, api) = start().await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;
    for method in ["Readers/EndSession", "People/RemovePass"] {
        manager.link.fail(method, Fault::Refuse(tonic::Status::unavailable("the group has no leader")));
    }

    let answer = browser.send("/me", "/logout", &[]).await;

    assert_eq!((answer.status().as_u16(), &*browser.cookie), (503, "vedette_session="));
    assert!(answer.text().await.unwrap().contains("Logged out in this browser only"));
}

#[tokio::test]
async fn a_session_without_a_proof_opens_no_page() {
    let (manager, api) = start().await;
    // The first call gets the challenge.
    let without_proof = LogInResponse { account: ALICE_URI.into(), ..Default::default() };
    manager.link.fail_after(
        1,
        "Presence/LogIn",
        Fault::Answer(vec![without_proof.encode_to_vec()], tonic::Status::ok("")),
    );
    let mut browser = Browser::new(&api);

    browser.log_in(PASSWORD).await;

    assert_eq!(browser.get("/me").await.status(), 303);
}

#[tokio::test]
async fn the_wallboard_of_a_user_follows_what_subscriptions_would_be_granted() {
    let (manager, api) = start().await;
    for (user, note) in [("bob", "For alice"), ("carol", "Lunch"), ("dave", "Lunch")] {
        manager.show(user, "away", note).await;
    }
    api.block_watchers("carol").await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;

    let page = browser.text("/wall?of=bob+carol+dave").await;
    for part in ["For alice", "not allowed yet", "may not see them: carol@vedette.test"] {
        assert!(page.contains(part) && !page.contains("Lunch"), "{part}: {page}");
    }
    let mut events = browser.get("/wall/events?of=bob+carol+dave").await;
    assert!(next(&mut events, "event: all").await.contains("For alice"));

    api.block_watchers("bob").await;
    assert!(next(&mut events, "event: some").await.contains("not visible"));
    api.set_rule("carol", json!({ "handling": "allow" })).await;
    ends(events).await;
}

#[tokio::test]
async fn a_hidden_change_causes_no_event() {
    let (manager, api) = start().await;
    manager.show("bob", "away", "Lunch").await;
    api.show_only_availability("bob").await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(ALICE).await;
    let mut events = browser.get("/wall/events?of=bob").await;
    next(&mut events, "event: all").await;

    manager.show("bob", "away", "At the clinic").await;
    assert!(timeout(Duration::from_secs(1), events.chunk()).await.is_err(), "an event");

    api.set_rule("bob", json!({ "handling": "allow" })).await;
    assert!(next(&mut events, "event: some").await.contains("At the clinic"));
}

#[tokio::test]
async fn only_the_presentity_itself_is_explained_with_its_location() {
    let (manager, api) = start().await;

    for token in [ALICE, TENANT, TOKEN] {
        let path = "/v1/explain?watcher=bob@vedette.test&presentity=alice@vedette.test";
        assert_eq!(api.ask(Method::GET, path, token, &Value::Null).await.0, 200);
    }

    let calls = manager.link.calls("Presence/Explain");
    let readers = Vec::from_iter(calls.iter().map(|call| call.header("vedette-reader")));
    assert_eq!(readers, ["owner", "owner", "", "", "", ""], "each request makes two calls");
}

#[tokio::test]
async fn the_address_of_an_account_becomes_no_list_at_any_door() {
    let (manager, api) = start().await;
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
    assert_eq!(set(&api, ALICE, "alice").await, 409);
    let refused = grpc.set_document(list(BOB_URI, "carol@vedette.test".into())).await;
    assert_eq!(refused.unwrap_err().code(), Code::FailedPrecondition);
    assert_eq!(manager.document(BOB_URI, "list").await, "");
    grpc.set_document(list(BOB_URI, String::new())).await.expect("a list of an older release can be removed");
    let largest = "x".repeat(document_kinds::DocumentKind::MAX_BYTES);
    let of_guest = list("sip:all@vedette.test", largest.clone()).into_inner();
    assert_eq!(grpc.set_document(of_guest).await.unwrap_err().code(), Code::OutOfRange);
    let refused = grpc.set_document(list("sip:all@vedette.test", largest)).await.unwrap_err();
    assert!(
        refused.message().contains("of its entries"),
        "the largest document reaches the check of its kind: {refused}"
    );
    let entry = "carol@vedette.test";
    let padded = entry.to_owned() + &" ".repeat(document_kinds::DocumentKind::List.max_bytes() - entry.len());
    grpc.set_document(list("sip:all@vedette.test", padded)).await.expect("the largest list fits");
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
    timeout(MAX_WAIT, reading).await.expect("the stream goes on");
}
