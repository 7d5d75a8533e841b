//! What a provider does with its customers: limits, suspension, removal and usage.

use http_client::{Method, StatusCode};
use rpc::v1::presence_client::PresenceClient;
use rpc::v1::usage_client::UsageClient;
use serde_json::{Value, json};
use subscription_manager::{Auth, ManagerConfig};

use crate::connectors::allow_loopback;
use crate::link::Fault;
use crate::manager::Setup;
use crate::pages::Browser;
use crate::server::{ALICE, Api, TENANT, TOKEN, nowhere, until};
use crate::tokens::new_token;

const OWN: &str = "/v1/tenants/vedette.test";

#[tokio::test]
async fn in_a_new_cluster_a_customer_cannot_lift_what_the_operator_has_set() {
    let (_manager, api) = Api::with_setup(setup()).await;
    api.operate(Method::PATCH, OWN, json!({ "max_people": 1, "forbidden_targets": ["00*"] })).await;
    api.operate(Method::POST, "/v1/tokens", json!({ "name": "lobby", "role": "screen" })).await;
    api.operate(Method::PUT, "/v1/connectors/doors", connector("vedette.test").await).await;

    for (method, path, body, expected) in [
        (Method::PATCH, OWN, json!({ "max_people": 0 }), 403),
        (Method::PATCH, OWN, json!({ "forbidden_targets": [] }), 403),
        (Method::PATCH, OWN, json!({ "forbidden_targets": ["00*", "0900*"] }), 200),
        (Method::DELETE, "/v1/tenants/vedette.test?erase=vedette.test", Value::Null, 403),
        (Method::DELETE, "/v1/tokens/lobby", Value::Null, 403),
        (Method::DELETE, "/v1/connectors/doors", Value::Null, 403),
        (Method::PUT, "/v1/connectors/doors", connector("vedette.test").await, 403),
        (Method::POST, "/v1/people", json!({ "address": "101" }), 200),
        (Method::POST, "/v1/people", json!({ "address": "102" }), 409),
    ] {
        let (status, answer) = api.ask(method, path, TENANT, &body).await;

        assert_eq!(status.as_u16(), expected, "{path} {body}: {answer}");
    }
}

#[tokio::test]
async fn people_who_move_need_no_room_below_the_limit() {
    let (_manager, api) = Api::with_setup(setup()).await;
    api.operate(Method::PATCH, OWN, json!({ "max_people": 1 })).await;

    for extension in ["101", "102"] {
        let file = format!("extension,name,department,person_id\n{extension},Anna Berg,Room {extension},7\n");
        let import = api.http.post(api.url("/v1/people/import")).bearer_auth(TENANT).body(file);
        let answer = import.header("content-type", "text/csv").send().await.unwrap();

        assert_eq!(answer.status(), 200, "{}", answer.text().await.unwrap());
    }
}

#[tokio::test]
async fn only_the_operator_reads_a_suspended_tenant_and_all_tokens_work_again_after_it() {
    let (_manager, api) = Api::with_manager().await;
    let stored = new_token(&api, "administrator").await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(&stored).await;
    let read = async |token: Option<&str>| {
        api.ask(Method::GET, "/v1/presence/alice@vedette.test", token, &Value::Null).await.0
    };

    for (suspended, expected) in [(true, StatusCode::FORBIDDEN), (false, StatusCode::OK)] {
        api.operate(Method::PATCH, OWN, json!({ "suspended": suspended })).await;

        for token in [Some(&*stored), Some(TENANT), Some(ALICE), None] {
            until("the token follows the state of its tenant", async || read(token).await == expected).await;
        }
        until("the session follows too", async || browser.get("/admin").await.status() == expected).await;
        assert_eq!(read(Some(TOKEN)).await, StatusCode::OK);
    }
}

#[tokio::test]
async fn a_removal_leaves_the_usage_and_the_other_tenants_and_nothing_for_the_next_tenant() {
    let (_manager, api) = Api::with_setup(setup()).await;
    let add_acme =
        async || api.operate(Method::PATCH, "/v1/tenants/acme", json!({ "domains": ["acme.test"] })).await;
    let get = async |path: &str| api.ask(Method::GET, path, TOKEN, &Value::Null).await;
    let billed = async || get("/v1/usage?tenant=acme&from=2000-01").await.1["usage"][0]["people"] == 1;
    add_acme().await;
    api.add_person("bob", "Bob").await;
    api.operate(Method::POST, "/v1/people", json!({ "address": "101@acme.test" })).await;
    for owner in ["acme.test", "hotline@acme.test"] {
        api.operate(Method::PUT, &format!("/v1/rules/{owner}/all"), json!({ "handling": "block" })).await;
    }
    api.operate(Method::PUT, "/v1/connectors/doors", connector("acme.test").await).await;
    until("the person is counted", async || billed().await).await;

    let unconfirmed = api.ask(Method::DELETE, "/v1/tenants/acme?erase=yes", TOKEN, &Value::Null).await.0;
    api.operate(Method::DELETE, "/v1/tenants/acme?erase=acme", Value::Null).await;
    until("the tenant is gone", async || get("/v1/tenants/acme").await.0 == 404).await;

    assert_eq!(unconfirmed, 400);
    assert!(billed().await);
    assert_eq!(get("/v1/people").await.1["count"], 1);
    // This removal is refused if the domain has anything.
    add_acme().await;
    api.operate(Method::DELETE, "/v1/tenants/acme", Value::Null).await;
}

#[tokio::test]
async fn the_operator_who_chooses_a_tenant_gets_nothing_of_the_others() {
    let (_manager, api) =
        Api::with_setup(Setup { domains: &["vedette.test", "globex.test"], ..setup() }).await;
    for (name, domain) in [("marker-own", "globex.test"), ("marker-other", "vedette.test")] {
        api.operate(Method::POST, "/v1/people", json!({ "address": format!("{name}@{domain}") })).await;
        api.operate(Method::POST, "/v1/tokens", json!({ "name": name, "role": "screen", "scope": domain }))
            .await;
        api.operate(Method::PUT, &format!("/v1/connectors/{name}"), connector(domain).await).await;
    }
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;

    let mut answers = vec![browser.text("/operator/customers?name=globex.test").await];
    for path in ["/v1/people", "/v1/tokens", "/v1/connectors", "/v1/audit"] {
        let request = api.http.get(api.url(path)).bearer_auth(TOKEN).header("vedette-tenant", "globex.test");
        answers.push(request.send().await.unwrap().text().await.unwrap());
    }

    let page = "/operator/customers?name=globex.test";
    let saved = browser.send(page, page, &[("max_people", "5")]).await;

    assert!(saved.headers()["location"].to_str().unwrap().contains("domain=globex.test"));
    let foreign =
        api.http.get(api.url("/v1/usage?tenant=vedette.test")).header("vedette-tenant", "globex.test");
    assert_eq!(foreign.bearer_auth(TOKEN).send().await.unwrap().status(), 403);
    for answer in answers {
        assert!(answer.contains("marker-own") && !answer.contains("marker-other"), "{answer}");
    }
}

#[tokio::test]
async fn invitations_name_the_users_who_have_no_account() {
    let (_manager, api) = Api::with_manager().await;
    api.add_person("alice", "Alice").await;
    api.add_person("stranger", "Stranger").await;

    // The warning does not wait for a slow manager.
    until("only the stranger is named", async || {
        let (_, made) = api.ask(Method::POST, "/v1/invitations", TOKEN, &json!({ "again": true })).await;
        made["warning"]
            .as_str()
            .is_some_and(|warning| warning.starts_with("stranger@vedette.test cannot log in"))
    })
    .await;
}

#[tokio::test]
async fn the_list_of_customers_warns_while_the_pbxs_cannot_be_read() {
    const WARNING: &str = "not known whether the phone systems work";
    let (manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;
    assert!(!browser.text("/operator/customers").await.contains(WARNING));

    manager.link.fail("Pbxs/List", Fault::Refuse(tonic::Status::internal("no entries")));

    let page = browser.text("/operator/customers").await;
    assert!(page.contains(WARNING) && page.contains("name=vedette.test"), "{page}");
}

#[tokio::test]
async fn the_token_of_a_billing_system_reads_the_usage_and_opens_nothing_else() {
    let (_manager, api) = Api::with_manager().await;
    let made = api.operate(Method::POST, "/v1/tokens", json!({ "name": "billing", "role": "usage" })).await;
    let token = made["token"].as_str().unwrap();
    let status = async |method: Method, path: &str| api.ask(method, path, token, &Value::Null).await.0;
    let channel = tonic::transport::Endpoint::from_shared(api.url("")).unwrap().connect().await.unwrap();

    until("the usage is read", async || status(Method::GET, "/v1/usage?format=csv").await == 200).await;
    UsageClient::new(channel.clone()).get_usage(empty_call(token)).await.unwrap();

    let refusal = PresenceClient::new(channel).get(empty_call(token)).await.unwrap_err();
    assert_eq!(refusal.code(), tonic::Code::PermissionDenied);
    assert!(Browser::new(&api).log_in_with(token).await.status().is_client_error());
    for (method, path) in [
        (Method::GET, "/v1/people"),
        (Method::GET, "/v1/presence/alice@vedette.test"),
        (Method::POST, "/v1/tokens"),
        (Method::PATCH, OWN),
        (Method::GET, "/scim/v2/Users"),
        (Method::GET, "/xcap-root/pres-rules/users/sip:alice@vedette.test/index"),
    ] {
        assert_eq!(status(method, path).await, 403, "{path}");
    }
}

fn empty_call<T: Default>(token: &str) -> tonic::Request<T> {
    let mut request = tonic::Request::new(T::default());
    request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().unwrap());
    request
}

fn setup() -> Setup {
    let adjust = |config: &mut ManagerConfig| {
        config.auth = Auth::Directory;
        config.agent.lock_operator_entries = None;
    };
    Setup { adjust, adjust_office: allow_loopback, ..Setup::default() }
}

/// No user of these tests has a status, so the connector sends nothing.
async fn connector(domain: &str) -> Value {
    let url = format!("http://{}/", nowhere().await);
    json!({ "kind": "http", "url": url, "domains": [domain] })
}
