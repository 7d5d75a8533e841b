//! SCIM with a real manager: the life of a user, and what the token of SCIM opens.

use http_client::{Method, StatusCode};
use serde_json::{Value, json};

use crate::manager::Setup;
use crate::server::{Api, TOKEN, until};
use crate::tokens::new_token;

const USERS: &str = "/scim/v2/Users";

#[tokio::test]
async fn a_user_is_matched_renumbered_blocked_deleted_and_returns_under_one_id() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    let token = new_token(&api, "scim").await;
    let send = async |method, path: &str, body: Value| repeated(&api, &token, method, path, body).await;
    let read = async |path: &str| repeated(&api, TOKEN, Method::GET, path, Value::Null).await.1;
    let replace = |path: &str, value: &str| json!({ "Operations": [{ "op": "Replace", "path": path, "value": value }] });
    api.add_person("101", "Anna").await;
    repeated(&api, TOKEN, Method::PATCH, "/v1/people/101@vedette.test", json!({ "role": "administrator" }))
        .await;
    let id = read("/v1/people/101@vedette.test").await["id"].take();
    let path = format!("{USERS}/{}", id.as_str().unwrap());
    let anna = json!({ "userName": "Anna@Example.com", "externalId": "a7", "emails": [{ "value": "101@Example.com" }] });

    send(Method::POST, USERS, anna.clone()).await;

    for filter in
        ["userName eq \"anna@example.com\"", "externalId eq \"a7\"", "emails eq \"101@example.com\"", "id pr"]
    {
        let (_, found) = send(Method::GET, &format!("{USERS}?filter={filter}"), Value::Null).await;
        assert_eq!(found["Resources"][0]["id"], id, "{filter}: {found}");
        assert_eq!(found["Resources"][0]["emails"], anna["emails"]);
    }
    assert_eq!(send(Method::POST, USERS, anna.clone()).await.1["scimType"], "uniqueness");

    for patch in [replace("phoneNumbers[type eq \"extension\"].value", "205"), replace("active", "False")] {
        let (status, answer) = send(Method::PATCH, &path, patch).await;
        assert_eq!(status, 200, "{answer}");
    }

    let person = read("/v1/people").await["people"][0].take();
    assert!(person["id"] == id && person["number"] == "205" && person["blocked"] == true, "{person}");

    let other =
        json!({ "userName": "Anna@Example.com", "externalId": "z9", "displayName": "Zoe", "active": true });
    assert_eq!(send(Method::PUT, &path, other).await.0, 409);

    send(Method::DELETE, &path, Value::Null).await;

    assert_eq!(send(Method::GET, &path, Value::Null).await.0, 404);
    let newcomer = json!({ "userName": "101@example.com", "displayName": "Anna Kovacs" });
    assert_eq!(send(Method::POST, USERS, newcomer).await.0, 409);

    send(Method::POST, USERS, anna).await;
    send(Method::POST, USERS, json!({ "userName": "Bo@example.com" })).await;

    let (_, page) = send(Method::GET, &format!("{USERS}?startIndex=2&count=5"), Value::Null).await;
    assert!(page["totalResults"] == 2 && page["itemsPerPage"] == 1, "{page}");
    let person = read("/v1/people?search=anna").await["people"][0].take();
    assert!(person["id"] == id && person["state"] == "present" && person["blocked"].is_null(), "{person}");
    assert_eq!(person["role"], "user");
    assert_eq!(read("/v1/people/bo@vedette.test").await["state"], "present");
    for path in ["/v1/people", "/v1/tokens", "/xcap-root/pres-rules/users/sip:bo@vedette.test/index"] {
        assert_eq!(send(Method::GET, path, Value::Null).await.0, 403, "{path}");
    }
}

#[tokio::test]
async fn a_later_work_number_that_a_person_of_another_source_has_needs_a_decision() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    let token = new_token(&api, "scim").await;
    api.add_person("130", "Paul").await;
    let mut paul = json!({ "userName": "rau@example.com", "displayName": "Paul Rau" });
    repeated(&api, &token, Method::POST, USERS, paul.clone()).await;
    let (_, users) = repeated(&api, &token, Method::GET, USERS, Value::Null).await;
    let path = format!("{USERS}/{}", users["Resources"][0]["id"].as_str().unwrap());
    paul["phoneNumbers"] = json!([{ "type": "work", "value": "130" }]);

    assert_eq!(repeated(&api, &token, Method::PUT, &path, paul).await.0, 409);
}

#[tokio::test]
async fn an_inactive_user_whose_row_has_waited_is_blocked_by_the_answer() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    let token = new_token(&api, "scim").await;
    api.add_person("104", "Di Ebner").await;
    let renamed = json!({ "userName": "104@example.com", "displayName": "Di Neu", "active": "False" });
    assert_eq!(repeated(&api, &token, Method::POST, USERS, renamed).await.0, 409);

    let answer = api.url("/v1/people/import?source=waiting&same=104@vedette.test");
    let send = async || api.http.post(&answer).bearer_auth(TOKEN).send().await.unwrap();
    until("the answer", async || !send().await.status().is_server_error()).await;

    let (_, person) = repeated(&api, TOKEN, Method::GET, "/v1/people/104@vedette.test", Value::Null).await;
    assert!(person["name"] == "Di Neu" && person["blocked"] == true, "{person}");
}

#[tokio::test]
async fn a_new_user_and_a_file_at_once_add_a_person_once() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    let token = new_token(&api, "scim").await;
    let paul = json!({ "userName": "paul@mail.test", "displayName": "Paul", "emails": [{ "value": "paul@mail.test" }] });
    let import = api.http.post(api.url("/v1/people/import")).bearer_auth(TOKEN);
    let import = import.body("name,email,phone\nPaul,paul@mail.test,230\n");

    let (imported, _) = tokio::join!(import.send(), repeated(&api, &token, Method::POST, USERS, paul));

    assert!(!imported.unwrap().status().is_client_error());
    let (_, found) = repeated(&api, TOKEN, Method::GET, "/v1/people", Value::Null).await;
    assert_eq!(found["people"].as_array().unwrap().len(), 1, "{found}");
}

/// Repeats a request until its result is known. A repeated POST or DELETE has another status than the first, so the test checks their effects.
async fn repeated(api: &Api, token: &str, method: Method, path: &str, body: Value) -> (StatusCode, Value) {
    let mut answer = (StatusCode::OK, Value::Null);
    until(path, async || {
        answer = api.ask(method.clone(), path, token, &body).await;
        !answer.0.is_server_error()
    })
    .await;
    answer
}
