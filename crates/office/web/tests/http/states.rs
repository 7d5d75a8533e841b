//! The statuses of many people for programs, the token that sees colleagues, and what a name means.

use http_client::{Method, StatusCode};
use proto::v1::{self, StatesRequest, Visibility};
use rpc::v1::people_client::PeopleClient;
use rpc::v1::states_client::StatesClient;
use serde_json::{Value, json};
use tonic::transport::Channel;

use crate::client::Response;
use crate::manager::Setup;
use crate::pages::{Browser, next};
use crate::server::{ALICE, Api, TENANT, TOKEN, until};

#[tokio::test]
async fn a_tenant_gets_its_own_people_with_their_names_and_since() {
    let (manager, api) = Api::with_setup(Setup::with_globex()).await;
    api.add_person("bob", "Bob Stone").await;
    manager.show("bob", "away", "Lunch").await;
    manager.show("erin@globex.test", "away", "Secret").await;
    let history = api.operate(Method::GET, "/v1/history/bob@vedette.test", Value::Null).await;

    let (_, found) = get(&api, TENANT, "/v1/states?of=bob&of=300").await;

    let bob = json!({
        "presentity": "sip:bob@vedette.test", "visibility": "visible", "status": "away", "notes": ["Lunch"],
        "since": history["changes"][0]["at"], "name": "Bob Stone", "department": "Sales", "number": "bob",
    });
    let alias_of_erin = json!({ "presentity": "sip:300@vedette.test", "visibility": "hidden", "notes": [] });
    assert_eq!(found, json!({ "complete": true, "states": [bob, alias_of_erin] }));
    assert_eq!(api.get("/v1/states?of=bob").await.status(), 401, "open reading has no names");
}

#[tokio::test]
async fn a_name_is_resolved_to_its_people_or_refused() {
    let (manager, api) = Api::with_manager().await;
    api.add_person("bob", "Bob Stone").await;
    api.add_person("carol", "Carol Li").await;
    manager.store("team", "list", "dave@vedette.test alice@vedette.test".into()).await;
    manager.show("nightmode", "away", "").await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TENANT).await;

    for (of, expected) in [
        ("Sales", "bob carol"),
        ("everybody", "bob carol"),
        ("team&of=alice", "dave alice"),
        ("Carol Li", "carol"),
        ("71..72&of=park1&of=nightmode&of=lobby@vedette.test", "71 72 park1 nightmode lobby"),
    ] {
        assert_eq!(users(&get(&api, TENANT, &format!("/v1/states?of={of}")).await.1), expected, "{of}");
    }
    for query in [
        "of=Slaes",
        "of=Nobody Here",
        "of=department.none",
        "of=department.none@vedette.test",
        "of=*",
        "of=bob,carol",
        "of=",
        "off=bob",
        "",
    ] {
        assert_eq!(get(&api, TENANT, &format!("/v1/states?{query}")).await.0, 400, "{query}");
    }
    for list in ["team", "department.sales"] {
        let stream = api.get(&format!("/v1/events?presentity={list}@vedette.test")).await;
        assert_eq!(stream.status(), 400, "{list}");
    }
    for path in ["/wall?of=Sales", "/wall/events?of=Sales&once=yes"] {
        assert!(browser.text(path).await.contains("carol@vedette.test"), "{path}");
    }
    let with_leaver = browser.text("/wall?of=bob+leaver").await;
    assert!(with_leaver.contains("data-who=\"bob@vedette.test\""), "{with_leaver}");
    let of_guest = api.get("/wall/events?of=bob+team&once=yes").await.text().await.unwrap();
    assert!(of_guest.contains("bob@vedette.test") && !of_guest.contains("dave"), "{of_guest}");
    assert_eq!(get(&api, ALICE, "/v1/names/Nobody Here").await.0, 404);
    assert_eq!(get(&api, ALICE, "/v1/names/park1").await.0, 200);
    assert_eq!(get(&api, ALICE, "/v1/states?of=everybody").await.0, 403);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_stream_has_two_thousand_people_and_no_more() {
    let (manager, api) = Api::with_setup(Setup::without_billing()).await;
    let open = async |count: usize| {
        let of: Vec<_> = (0..count).map(|number| format!("sip:user{number}@vedette.test")).collect();
        let request = api.http.post(api.url("/v1/states/events")).bearer_auth(TENANT);
        request.json(&json!({ "of": of })).send().await.unwrap()
    };
    let mut stream = open(2_000).await;
    assert_eq!(event(&mut stream).await["states"].as_array().unwrap().len(), 2_000);

    manager.show("user1999", "away", "").await;

    let changed = event(&mut stream).await;
    assert_eq!((&*users(&changed), &changed["complete"]), ("user1999", &json!(false)));
    assert!(changed["states"][0]["since"].is_string(), "{changed}");
    assert_eq!(open(2_001).await.status(), 400);
}

#[tokio::test]
async fn only_a_token_with_colleagues_reads_what_the_phone_of_its_user_sees() {
    let (manager, api) = Api::with_manager().await;
    let token = token_with_colleagues(&api).await;
    let plain = crate::tokens::new_token(&api, "user").await;
    manager.store("team", "list", "bob@vedette.test carol@vedette.test dave@vedette.test".into()).await;
    for (user, note) in [("bob", "Lunch"), ("carol", "Secret"), ("dave", "Secret")] {
        manager.show(user, "away", note).await;
    }
    api.block_watchers("carol").await;

    let (_, team) = get(&api, &token, "/v1/states?of=team").await;

    assert_eq!([0, 1, 2].map(|place| &team["states"][place]["visibility"]), ["visible", "hidden", "pending"]);
    assert!(!team.to_string().contains("Secret"), "{team}");
    for path in [
        "/v1/states?of=team",
        "/v1/states/events?of=bob",
        "/v1/presence/bob@vedette.test",
        "/v1/events?presentity=bob@vedette.test",
    ] {
        let statuses =
            [send(&api, &token, path).await, send(&api, &plain, path).await, send(&api, ALICE, path).await];
        assert_eq!(statuses.map(|response| response.status()), [200, 403, 403], "{path}");
    }
    for path in ["presence/carol", "history/bob", "watchers/bob", "rules/bob"] {
        assert_eq!(get(&api, &token, &format!("/v1/{path}@vedette.test")).await.0, 403, "{path}");
    }
    assert_eq!(users(&get(&api, &plain, "/v1/states?of=701").await.1), "701");
}

#[tokio::test]
async fn colleagues_are_only_for_the_token_of_a_user() {
    let (_manager, api) = Api::with_manager().await;
    let token = json!({ "name": "crm", "role": "screen", "scope": "vedette.test", "colleagues": true });

    let (status, refusal) = api.ask(Method::POST, "/v1/tokens", TOKEN, &token).await;

    assert!(status == 400 && refusal["error"].as_str().unwrap().contains("colleagues"), "{refusal}");
}

#[tokio::test]
async fn rights_that_end_end_in_the_streams_of_http_and_grpc() {
    let (manager, api) = Api::with_manager().await;
    let token = token_with_colleagues(&api).await;
    manager.show("bob", "away", "Lunch").await;
    let mut events = send(&api, &token, "/v1/states/events?of=bob").await;
    let mut request = tonic::Request::new(StatesRequest { of: vec!["bob".into()] });
    request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().unwrap());
    let mut messages = StatesClient::new(Channel::from_shared(api.url("")).unwrap().connect_lazy())
        .watch_states(request)
        .await
        .unwrap()
        .into_inner();
    assert_eq!(event(&mut events).await["states"][0]["status"], "away");
    assert_eq!(messages.message().await.unwrap().unwrap().states[0].notes, ["Lunch"]);

    api.block_watchers("bob").await;
    assert_eq!(event(&mut events).await["states"][0]["visibility"], "hidden");
    assert_eq!(messages.message().await.unwrap().unwrap().states[0].visibility(), Visibility::Hidden);

    manager.show("bob", "chat", "Unseen").await;
    api.operate(Method::DELETE, "/v1/tokens/crm", Value::Null).await;
    let rest = events.text().await.unwrap();
    assert!(rest.contains("event: end") && rest.matches("data:").count() == 1, "{rest}");
    assert_eq!(messages.message().await.unwrap_err().code(), tonic::Code::Unauthenticated);
}

#[tokio::test]
async fn a_stream_follows_the_entries_of_its_list_and_ends_without_a_manager() {
    let follows = async {
        let (manager, api) = Api::with_manager().await;
        manager.store("team", "list", "alice@vedette.test".into()).await;
        let mut events = send(&api, TENANT, "/v1/states/events?of=team").await;
        assert_eq!(users(&event(&mut events).await), "alice");

        manager.store("team", "list", "bob@vedette.test".into()).await;
        // A request renews the entries that the process keeps.
        until("the list is read", async || users(&get(&api, TENANT, "/v1/states?of=team").await.1) == "bob")
            .await;

        let renewed = event(&mut events).await;
        assert_eq!((&*users(&renewed), &renewed["complete"]), ("bob", &json!(true)));
    };
    let ends = async {
        let (manager, api) = Api::with_manager().await;
        let events = send(&api, TENANT, "/v1/states/events?of=bob").await;

        manager.link.cut().await;

        assert!(events.text().await.unwrap().contains("no manager sends the states"));
    };

    tokio::join!(follows, ends);
}

#[tokio::test]
async fn a_user_gets_no_name_of_a_person_of_another_tenant_at_billing() {
    let (manager, api) = Api::with_manager().await;
    let token = token_with_colleagues(&api).await;
    api.add_person("bob", "Bob Stone").await;
    api.add_person("carol", "Carol Li").await;
    for (user, tenant) in [("alice", "acme"), ("bob", "acme"), ("carol", "globex")] {
        let address = format!("{user}@vedette.test");
        let request = v1::SetPersonRequest {
            rights: Some(v1::ConnectorRights { is_operator: true, domains: Vec::new() }),
            fields: Some(v1::PersonFields {
                address,
                billing_tenant: Some(tenant.into()),
                ..Default::default()
            }),
            is_new: false,
        };
        PeopleClient::new(manager.channel.clone()).set_person(request).await.unwrap();
    }
    manager.show("carol", "away", "").await;

    let (_, found) = get(&api, &token, "/v1/states?of=bob@vedette.test&of=carol@vedette.test").await;

    let carol = &found["states"][1];
    assert_eq!([&found["states"][0]["name"], &carol["status"]], ["Bob Stone", "away"], "{found}");
    assert_eq!([carol.get("name"), carol.get("department")], [None, None]);
}

/// Makes the token `crm` of alice on the page of tokens.
async fn token_with_colleagues(api: &Api) -> String {
    api.add_person("alice", "Alice").await;
    let mut browser = Browser::new(api);
    browser.log_in_with(TOKEN).await;
    let form = [("name", "crm"), ("role", "user"), ("scope", "alice"), ("colleagues", "yes")];
    let page = browser.send("/admin/tokens", "/admin/tokens", &form).await.text().await.unwrap();
    assert_eq!(get(api, TOKEN, "/v1/tokens").await.1["tokens"][0]["colleagues"], true);
    page[page.find("vdt_").unwrap()..][..47].to_owned()
}

async fn get(api: &Api, token: &str, path: &str) -> (StatusCode, Value) {
    api.ask(Method::GET, path, token, &Value::Null).await
}

async fn send(api: &Api, token: &str, path: &str) -> Response {
    api.http.get(api.url(path)).bearer_auth(token).send().await.unwrap()
}

async fn event(stream: &mut Response) -> Value {
    assert_eq!(stream.status(), 200);
    serde_json::from_str(&next(stream, "data:").await).unwrap()
}

/// Returns the users of the addresses in an answer, separated by spaces.
fn users(answer: &Value) -> String {
    let states = answer["states"].as_array().unwrap_or_else(|| panic!("{answer}"));
    let users = states.iter().filter_map(|state| state["presentity"].as_str()?.split([':', '@']).nth(1));
    Vec::from_iter(users).join(" ")
}
