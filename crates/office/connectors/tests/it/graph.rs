//! Microsoft Graph and its login, answered as Microsoft documents them.
//!
//! - <https://learn.microsoft.com/graph/auth-v2-service>
//! - <https://learn.microsoft.com/graph/api/user-get>
//! - <https://learn.microsoft.com/graph/api/user-list>
//! - <https://learn.microsoft.com/graph/api/presence-setpresence>
//! - <https://learn.microsoft.com/graph/api/presence-clearpresence>
//! - <https://learn.microsoft.com/graph/throttling>

use std::time::Duration;

use connectors::ReportedState;
use presence::status::Status;
use serde_json::json;

use super::server::{Received, Server};
use super::{Running, state};

const APPLICATION: &str = "22553876-f5ab-4529-bffb-cfe50aa89f87";
const ALICE: &str = "fa8bf3dc-eca7-46b7-bad1-db199b62afc3";
const BOB: &str = "66825e03-7ef5-42da-9069-724602c31f6b";

fn graph(server: &Server, more: &str) -> Running {
    graph_with_user(server, "{user}@contoso.test", more)
}

fn graph_with_user(server: &Server, user: &str, more: &str) -> Running {
    let address = server.address;
    Running::start(&format!(
        r#"
        kind = "graph"
        tenant = "contoso.test"
        client_id = "{APPLICATION}"
        secret = "hunter2&x"
        user = "{user}"
        url = "http://{address}/v1.0/"
        login_url = "http://{address}/login"
        {more}
        "#
    ))
}

async fn log_in(server: &mut Server, token: &str, seconds: u32) {
    let request = server.next().await;
    assert_eq!(request.line, "POST /login/contoso.test/oauth2/v2.0/token");
    assert_eq!(request.header("content-type"), "application/x-www-form-urlencoded");
    let scope = format!("http%3A%2F%2F127.0.0.1%3A{}%2F.default", server.address.port());
    let expected = format!(
        "client_id={APPLICATION}&scope={scope}&client_secret=hunter2%26x&grant_type=client_credentials"
    );
    assert_eq!(request.body, expected);
    let token = json!({ "token_type": "Bearer", "expires_in": seconds, "access_token": token });
    request.answer_with(200, &[("content-type", "application/json")], token);
}

/// Starts a server and a connector that has logged in with the token `t1` and found alice, for a first state.
async fn begun(status: Status, more: &str) -> (Server, Running) {
    let mut server = Server::start().await;
    let connector = graph(&server, more);
    connector.send(state("alice", status, 1)).await;
    log_in(&mut server, "t1", 3599).await;
    find(&mut server, "alice", ALICE).await;
    (server, connector)
}

async fn find(server: &mut Server, user: &str, id: &str) {
    let request = server.next().await;
    assert_eq!(request.line, format!("GET /v1.0/users/{user}%40contoso.test?$select=id"));
    request.answer_with(200, &[], json!({ "@odata.context": "...", "id": id }));
}

/// Answers that the user is no principal name, and returns the request for the list of users that follows.
async fn list_request(server: &mut Server) -> Received {
    server.next().await.answer_with(404, &[], error("Request_ResourceNotFound"));
    let request = server.next().await;
    assert_eq!(request.line, "GET /v1.0/users?$select=id,userPrincipalName,mail&$top=999");
    request
}

/// Returns the next request, which must have this token.
async fn action(server: &mut Server, token: &str, id: &str, action: &str) -> Received {
    let request = server.next().await;
    assert_eq!(request.line, format!("POST /v1.0/users/{id}/presence/{action}"));
    assert_eq!(request.header("authorization"), format!("Bearer {token}"));
    assert_eq!(request.json()["sessionId"], APPLICATION);
    request
}

fn error(code: &str) -> serde_json::Value {
    json!({ "error": { "code": code, "message": "...", "innerError": {} } })
}

#[tokio::test]
async fn a_status_becomes_a_session_that_ends_with_the_status() {
    let (mut server, connector) = begun(Status::OnThePhone, "expiration_minutes = 60").await;
    let request = action(&mut server, "t1", ALICE, "setPresence").await;
    let expected = json!({
        "sessionId": APPLICATION,
        "availability": "Busy",
        "activity": "InACall",
        "expirationDuration": "PT60M",
    });
    assert_eq!(request.json(), expected);
    request.answer(200);

    connector.send(state("alice", Status::Unreachable, 2)).await;
    let request = action(&mut server, "t1", ALICE, "clearPresence").await;
    request.answer_with(404, &[], error("NotFound"));
    connector.send(state("alice", Status::DoNotDisturb, 3)).await;
    let request = action(&mut server, "t1", ALICE, "setPresence").await;
    assert_eq!(request.json()["activity"], "Presenting");
    connector.stop().await;
}

#[tokio::test]
async fn an_expired_token_is_replaced_and_the_request_repeated() {
    let (mut server, connector) = begun(Status::Away, "").await;

    let request = action(&mut server, "t1", ALICE, "setPresence").await;
    request.answer_with(401, &[], error("InvalidAuthenticationToken"));
    log_in(&mut server, "t2", 0).await;
    action(&mut server, "t2", ALICE, "setPresence").await.answer(200);

    // The second token has expired by its lifetime, and is not sent again.
    connector.send(state("alice", Status::OnThePhone, 2)).await;
    log_in(&mut server, "t3", 3599).await;
    action(&mut server, "t3", ALICE, "setPresence").await.answer(200);
    connector.stop().await;
}

#[tokio::test]
async fn there_is_one_login_for_all_requests() {
    let mut server = Server::start().await;
    let connector = graph(&server, "");
    for (user, offset) in [("alice", 1), ("bob", 2), ("carol", 3), ("dave", 4)] {
        connector.send(state(user, Status::Away, offset)).await;
    }

    log_in(&mut server, "t1", 3599).await;

    let mut unanswered = Vec::new();
    for _ in 0..4 {
        let request = server.next().await;
        assert!(request.line.starts_with("GET /v1.0/users/"), "{}", request.line);
        unanswered.push(request);
    }
    connector.stop().await;
}

#[tokio::test]
async fn an_unknown_user_is_not_looked_up_again_at_once() {
    let mut server = Server::start().await;
    let connector = graph(&server, "connections = 1");
    connector.send(state("alice", Status::Away, 1)).await;
    log_in(&mut server, "t1", 3599).await;
    let users = json!({ "value": [{ "id": BOB, "userPrincipalName": "bob@contoso.test" }] });
    list_request(&mut server).await.answer_with(200, &[], users);

    connector.send(state("alice", Status::Available, 2)).await;
    connector.send(state("bob", Status::Away, 3)).await;

    action(&mut server, "t1", BOB, "setPresence").await.answer(200);
    connector.stop().await;
}

#[tokio::test]
async fn a_mail_address_that_is_no_principal_name_finds_its_user_unless_two_users_have_it() {
    let mut server = Server::start().await;
    let connector = graph_with_user(&server, "{email}", "connections = 1");
    for (offset, user) in (1..).zip(["alice", "bob"]) {
        let email = Some(format!("o'{user}@contoso.test"));
        connector.send(ReportedState { email, ..state(user, Status::Away, offset) }).await;
    }
    log_in(&mut server, "t1", 3599).await;

    let first = json!({
        "value": [{ "id": ALICE, "mail": "o'alice@contoso.test" }, { "id": BOB, "mail": "O'Bob@contoso.test" }],
        "@odata.nextLink": "https://graph.test/v1.0/users?$skiptoken=2",
    });
    list_request(&mut server).await.answer_with(200, &[], first);
    let request = server.next().await;
    assert_eq!(request.line, "GET /v1.0/users?$skiptoken=2");
    request.answer_with(
        200,
        &[],
        json!({ "value": [{ "id": APPLICATION, "mail": "o'alice@contoso.test" }] }),
    );

    action(&mut server, "t1", BOB, "setPresence").await.answer(200);
    connector.stop().await;
}

#[tokio::test]
async fn a_throttled_request_is_repeated_after_the_time_that_graph_requests() {
    let (mut server, connector) = begun(Status::Away, "").await;

    let request = action(&mut server, "t1", ALICE, "setPresence").await;
    let refused_at = request.at;
    request.answer_with(429, &[("retry-after", "1.5")], error("TooManyRequests"));
    let repeat = action(&mut server, "t1", ALICE, "setPresence").await;

    assert!(repeat.at - refused_at >= Duration::from_millis(1500));
    connector.stop().await;
}

#[tokio::test]
async fn a_state_from_graph_ends_the_session_and_hidden_statuses_have_none() {
    let (mut server, connector) = begun(Status::OnThePhone, "statuses = [\"busy\", \"dnd\"]").await;
    action(&mut server, "t1", ALICE, "setPresence").await.answer(200);

    let own = ReportedState { origin: Some("helpdesk".into()), ..state("alice", Status::DoNotDisturb, 2) };
    connector.send(own).await;
    action(&mut server, "t1", ALICE, "clearPresence").await.answer(200);
    connector.send(state("alice", Status::Available, 3)).await;
    action(&mut server, "t1", ALICE, "clearPresence").await.answer(200);
    connector.stop().await;
}

#[tokio::test]
async fn a_status_that_teams_would_show_falsely_has_a_brief_session_or_none() {
    let (mut server, connector) = begun(Status::Available, "").await;
    let request = action(&mut server, "t1", ALICE, "setPresence").await;
    assert_eq!(request.json()["expirationDuration"], "PT5M");
    request.answer(200);

    for (offset, status) in (2..).zip([Status::Chat, Status::Occupied, Status::Custom]) {
        connector.send(state("alice", status, offset)).await;

        action(&mut server, "t1", ALICE, "clearPresence").await.answer(200);
    }
    connector.stop().await;
}

#[tokio::test]
async fn listed_statuses_are_shown_and_chat_is_no_call() {
    let (mut server, connector) =
        begun(Status::Occupied, r#"statuses = ["available", "chat", "on-the-phone"]"#).await;
    action(&mut server, "t1", ALICE, "clearPresence").await.answer(200);

    for (offset, status) in (2..).zip([Status::Available, Status::Chat]) {
        connector.send(state("alice", status, offset)).await;

        let request = action(&mut server, "t1", ALICE, "setPresence").await;
        assert_eq!(request.json()["activity"], "Available", "{status:?}");
        request.answer(200);
    }
    connector.stop().await;
}
