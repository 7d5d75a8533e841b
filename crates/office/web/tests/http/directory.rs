//! The routes of people, imports, tenants, sessions and the audit log.

use std::assert_matches;
use std::time::Duration;

use http_api::json::ImportLine;
use http_client::{Method, StatusCode};
use prost::Message;
use proto::v1;
use serde_json::{Value, json};
use tonic::Status;
use web::ApiConfig;

use crate::link::Fault;
use crate::manager::{PASSWORD, Setup, TestManager};
use crate::pages::Browser;
use crate::server::{ALICE, Api, TENANT, TOKEN, config, until};
use crate::tokens::new_token;

#[tokio::test(flavor = "multi_thread")]
async fn people_come_in_pages_and_as_one_table_without_formulas() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    let rows: String = (1_000..3_500).map(|number| format!("{number},@Name,Sales\n")).collect();
    let (status, imported) = import(&api, "", TENANT, format!("extension,name,department\n{rows}")).await;
    assert_eq!(status, 200, "{}", imported["error"]);

    let (first, last) =
        (json(&api, "/v1/people", TENANT).await, json(&api, "/v1/people?offset=2490&limit=10", TENANT).await);
    let table = api
        .http
        .get(api.url("/v1/people"))
        .header("accept", "text/csv")
        .bearer_auth(TENANT)
        .send()
        .await
        .unwrap();

    assert_eq!(
        (first["people"].as_array().unwrap().len(), &first["count"], &first["next"]),
        (100, &json!(2_500), &json!(100))
    );
    assert_eq!((&last["people"][9]["address"], last.get("next")), (&json!("3499@vedette.test"), None));
    let table = table.text().await.unwrap();
    assert_eq!(
        (table.lines().count(), table.lines().last()),
        (2_501, Some("3499@vedette.test,'@Name,Sales,,user,,"))
    );
    assert_eq!(text(&api, "/v1/people?format=csv&offset=5&limit=1200", TENANT).await.lines().count(), 1_201);
    for wrong in [
        "limit=1001",
        "limit=0",
        "offset=-1",
        "serch=x",
        "format=xml",
        "department=***",
        &format!("search={}", "x".repeat(300)),
    ] {
        assert_eq!(
            api.ask(Method::GET, &format!("/v1/people?{wrong}"), TENANT, &Value::Null).await.0,
            400,
            "{wrong}"
        );
    }
    assert_eq!(api.get("/v1/people").await.status(), 401, "open reading does not include the directory");
}

#[tokio::test]
async fn colleagues_find_names_as_their_reader_and_get_no_mail_address_role_or_suggestion() {
    let (manager, api) = Api::with_manager().await;
    api.add_person("bob", "Robert").await;
    api.operate(Method::PATCH, "/v1/people/bob", json!({ "department": "Research & Development" })).await;
    api.add_person("carol", "Hidden").await;
    let screen = new_token(&api, "screen").await;

    for (token, user) in [(&*screen, ""), (ALICE, "sip:alice@vedette.test")] {
        let found = json(&api, "/v1/people?department=Research %26 Development", token).await;

        let expected = json!({ "address": "bob@vedette.test", "name": "Robert", "department": "Research & Development", "number": "bob", "addresses": [] });
        assert_eq!(found["people"], json!([expected]));
        let search: v1::FindPeopleRequest = manager.link.calls("People/FindPeople").pop().unwrap().message();
        let reader = search.reader.unwrap();
        assert_eq!(
            (&*reader.user, !reader.colleague_of.is_empty(), &*search.department),
            (user, user.is_empty(), "research-development")
        );
        assert!(!text(&api, "/v1/names/hiden", token).await.contains("Hidden"));
    }
    assert!(text(&api, "/v1/names/hiden", TENANT).await.contains("did you mean carol@vedette.test (Hidden)"));
}

#[tokio::test]
async fn a_change_adds_no_person_and_keeps_the_main_address() {
    let (_manager, api) = Api::with_manager().await;
    let send = async |method, path, token, body: Value| api.ask(method, path, token, &body).await;

    let (_, added) =
        send(Method::POST, "/v1/people", TENANT, json!({ "address": 201, "name": "Anna" })).await;

    assert_eq!(added["address"], "201@vedette.test");
    assert_eq!(
        send(Method::PATCH, "/v1/people/201", TENANT, json!({ "name": "Ann" })).await.1["name"],
        "Ann"
    );
    assert_eq!(send(Method::PATCH, "/v1/people/210", TENANT, json!({ "name": "Ann" })).await.0, 404);
    assert_eq!(send(Method::PATCH, "/v1/people/201", TENANT, json!({ "address": "202" })).await.0, 400);
    assert_eq!(send(Method::PATCH, "/v1/people/201", TENANT, json!({ "nmae": "Ann" })).await.0, 400);
    assert_eq!(
        send(Method::PATCH, "/v1/people/alice", ALICE, json!({ "role": "administrator" })).await.0,
        403
    );
    assert_eq!(send(Method::GET, "/v1/people/eve@other.test", TENANT, Value::Null).await.0, 403);
    assert_eq!(audit(&api).await.len(), 2);
}

#[tokio::test]
async fn an_erasure_is_answered_at_its_end_or_as_unfinished() {
    let (manager, api) = Api::with_manager().await;
    api.add_person("bob", "Bob").await;
    api.add_person("slow", "Slow").await;
    let erase = async |path| api.ask(Method::DELETE, path, TENANT, &Value::Null).await;
    let leaving = v1::Person { address: "slow@vedette.test".into(), erasure: 1, ..Default::default() };
    let leaving = v1::PersonDetails { person: Some(catalogue::shown(leaving)), ..Default::default() };

    let (done, bob) = erase("/v1/people/bob").await;
    manager.link.fail("People/GetPerson", Fault::Answer(vec![leaving.encode_to_vec()], Status::ok("")));
    let (pending, slow) = erase("/v1/people/slow").await;

    assert_eq!(
        (done.as_u16(), &bob["finished"], pending.as_u16(), &slow["finished"]),
        (200, &json!(true), 202, &json!(false))
    );
    assert!(bob["warning"].as_str().unwrap().contains("will return"), "{bob}");
}

#[tokio::test]
async fn a_user_exports_everything_of_itself_without_secrets_and_the_export_is_audited() {
    let (manager, api) = Api::with_manager().await;
    api.add_person("alice", "Alice").await;
    manager.show("alice", "away", "Lunch").await;
    for (sender, body) in [("bob", &b"Hello"[..]), ("carol", b"\xff")] {
        manager.send_sip("MESSAGE", sender, "Content-Type: text/plain\r\n", body).await;
    }
    // A registered phone would get the messages.
    let offline = json(&api, "/v1/people/alice@vedette.test/export", ALICE).await;
    manager.send_sip("REGISTER", "alice", "", b"").await;
    Browser::new(&api).log_in(PASSWORD).await;
    let session = manager.link.calls("People/AddPass")[0].message::<v1::AddPassRequest>().pass.unwrap();
    let rules = r#"<ruleset xmlns="urn:ietf:params:xml:ns:common-policy"/>"#;
    manager.store("alice", "calendar", r#"{"url": "https://cal.example/s3cret.ics"}"#.into()).await;
    manager.store("alice", "pres-rules", rules.into()).await;

    let export = json(&api, "/v1/people/alice@vedette.test/export", ALICE).await;

    assert_eq!(export["documents"]["calendar"]["url"], "https://cal.example/");
    assert_eq!(export["documents"]["pres-rules"], rules);
    let messages = offline["messages"].as_array().unwrap_or_else(|| panic!("{offline}"));
    assert_eq!(messages.len(), 2, "{offline}");
    for (field, body) in [("text", "Hello"), ("base64", "/w==")] {
        assert!(messages.iter().any(|message| message[field] == body), "{offline}");
    }
    assert_eq!((&export["person"]["name"], &export["state"]["notes"][0]), (&json!("Alice"), &json!("Lunch")));
    for list in ["sources", "phones", "sessions", "history"] {
        assert!(!export[list].as_array().unwrap().is_empty(), "{list}");
    }
    assert!(
        !export.to_string().contains("s3cret") && !export.to_string().contains(&sip::hex(&session.key)),
        "{export}"
    );
    let mut notes = audit(&api).await;
    notes.retain(|note| note["what"] == "person exported");
    assert_eq!(notes.len(), 2, "{notes:?}");
    for note in notes {
        assert_eq!([&note["whom"], &note["domain"]], ["alice@vedette.test", "vedette.test"]);
    }
}

#[tokio::test]
async fn an_export_of_histories_has_names() {
    let (manager, api) = Api::with_manager().await;
    api.add_person("alice", "@Alice").await;
    manager.show("alice", "away", "").await;
    until("the change is recorded", async || {
        text(&api, "/v1/history", TENANT).await.ends_with(",'@Alice,Sales\r\n")
    })
    .await;

    assert_eq!(json(&api, "/v1/history?format=ndjson", TENANT).await["name"], "@Alice");
    until("the export is audited", async || {
        audit(&api).await.iter().any(|note| note["what"] == "history exported")
    })
    .await;
}

#[tokio::test]
async fn a_refused_import_lists_its_rows_and_stores_nothing() {
    let (_manager, api) = Api::with_manager().await;
    let file = "extension,name\n201,Anna\neve@other.test,Eve\n";

    let (status, refused) = import(&api, "", TENANT, file.into()).await;

    assert_eq!(
        (status.as_u16(), &refused["added"], &refused["refused"], &refused["stored"]),
        (422, &json!(1), &json!(1), &json!(0))
    );
    assert_eq!((&refused["rows"][1]["line"], &refused["rows"][1]["action"]), (&json!(3), &json!("refused")));
    assert!(refused["hint"].as_str().unwrap().contains("nothing was changed"));
    assert_eq!(
        import(&api, "?preview=true", TENANT, "extension,name\n201,Anna\n".into()).await.1["stored"],
        0
    );
    assert_eq!(import(&api, "", ALICE, file.into()).await.0, 403);
    for wrong in ["", "no table"] {
        assert_eq!(import(&api, "", TENANT, wrong.into()).await.0, 400, "{wrong}");
    }
    assert_eq!(import(&api, "", TENANT, "x".repeat((32 << 20) + 1)).await.0, 413);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_may_be_larger_and_slower_than_other_requests() {
    let (manager, api) = Api::with_setup(Setup::without_billing()).await;
    manager.link.fail("People/Import", Fault::DelayEnd(Duration::from_millis(5_100)));
    let rows = (0..1_500).map(|number| format!("{number},{}\n", "N".repeat(120)));

    let (status, done) =
        import(&api, "", TENANT, "extension,name\n".to_owned() + &rows.collect::<String>()).await;

    assert_eq!((status, &done["stored"]), (StatusCode::OK, &json!(1_500)));
}

#[tokio::test]
async fn an_import_reports_its_progress_and_an_interruption() {
    let (manager, api) = Api::with_manager().await;
    let lines = async || {
        let request = api
            .http
            .post(api.url("/v1/people/import"))
            .header("accept", "application/x-ndjson")
            .bearer_auth(TENANT);
        let text = request.body("extension,name\n201,Anna\n").send().await.unwrap().text().await.unwrap();
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect::<Vec<ImportLine>>()
    };

    let done = lines().await;
    let plan = v1::ImportPiece {
        rows: vec![v1::PlannedRow { action: "add".into(), ..Default::default() }],
        ..Default::default()
    };
    manager
        .link
        .fail("People/Import", Fault::Answer(vec![plan.encode_to_vec()], Status::unavailable("no leader")));
    let broken = lines().await;

    assert_matches!(&done[..], [ImportLine::Progress { stored: 0, total: 1 }, .., ImportLine::Done(end)] if end.stored == 1,
        "{done:?}");
    assert_matches!(broken.last(), Some(ImportLine::Failed(end)) if end.hint.contains("may be stored") && end.error.contains("0 of 1 people"),
        "{broken:?}");
}

#[tokio::test]
async fn a_name_needs_its_domain_after_a_tenant_is_added() {
    let (_manager, api) = Api::with_manager().await;
    api.add_person("bob", "Bob").await;
    let get_bob = async |token| api.ask(Method::GET, "/v1/people/bob", token, &Value::Null).await;
    assert_eq!(get_bob(TOKEN).await.0, 200);

    // Saving tests the provider.
    let url = format!("https://{}", crate::server::nowhere().await).replace("127.0.0.1", "localhost");
    let issuer = json!({ "url": url, "client_id": "vedette", "client_secret": "s3cret" });
    let tenant = json!({  "domains": "acme.test", "issuer": issuer });
    let tenant = api.operate(Method::PATCH, "/v1/tenants/acme", tenant).await;

    assert_eq!((&tenant["domains"], tenant["issuer"].get("client_secret")), (&json!(["acme.test"]), None));
    until("the operator has two domains", async || get_bob(TOKEN).await.0 == 400).await;
    assert_eq!(get_bob(TENANT).await.0, 200);
    assert!(
        !api.get("/v1/presence/bob").await.text().await.unwrap().contains("vedette.test"),
        "an example names no customer"
    );
}

#[tokio::test]
async fn a_user_ends_one_session_or_all() {
    let (_manager, api) = Api::with_manager().await;
    api.add_person("alice", "Alice").await;
    for _ in 0..3 {
        Browser::new(&api).log_in(PASSWORD).await;
    }
    let listed = json(&api, "/v1/people/alice/sessions", ALICE).await;
    let id = listed["sessions"][1]["id"].as_str().unwrap();
    let end =
        async |path: &str| api.ask(Method::DELETE, &format!("/v1/people/{path}"), ALICE, &Value::Null).await;

    assert_eq!(end("bob/sessions").await.0, 403);
    assert_eq!(end(&format!("alice/sessions/{id}")).await.1["sessions"][0]["id"], id);
    assert_eq!(end("alice/sessions").await.1["sessions"].as_array().unwrap().len(), 2);
    assert_eq!(json(&api, "/v1/people/alice/sessions", TENANT).await, json!({ "sessions": [] }));
}

#[tokio::test]
async fn the_audit_log_is_json_or_a_table() {
    let (_manager, api) = Api::with_manager().await;
    assert_eq!(json(&api, "/v1/audit", TENANT).await, json!({ "partial": false, "entries": [] }));
    new_token(&api, "screen").await;
    new_token(&api, "reception").await;

    let (log, table) = (
        json(&api, "/v1/audit?from=2020-01-01", TENANT).await,
        text(&api, "/v1/audit?format=csv", TENANT).await,
    );

    assert_eq!(log["entries"][1]["who"], "operator");
    assert!(
        table.starts_with("\u{feff}at,who,door,client,what,whom,detail,domain,who_name,whom_name\r\n"),
        "{table}"
    );
    assert!(table.contains("Z,operator,api,127.0.0.1,token made,screen,"), "{table}");
}

#[tokio::test]
async fn links_and_the_redirect_of_a_browser_have_the_base_path() {
    let manager = TestManager::start().await;
    let base_path = "/presence".to_owned().try_into().unwrap();
    let api = Api::start_with(ApiConfig { base_path, ..config(&[&manager.address]) }).await;
    api.add_person("bob", "Bob").await;
    let front =
        async |accept| api.http.get(api.url("/presence/")).header("accept", accept).send().await.unwrap();

    let (_, invited) =
        api.ask(Method::POST, "/presence/v1/people/bob/invitation", TENANT, &Value::Null).await;

    let code = invited["code"].as_str().unwrap();
    assert_eq!(invited["link"], api.url(&format!("/presence/invitation?code={code}")));
    assert_eq!(
        api.ask(Method::GET, "/v1/people", code, &Value::Null).await.0,
        401,
        "an invitation is no token"
    );
    assert_eq!(front("text/html,*/*;q=0.8").await.headers()["location"], "/presence/home");
    assert!(front("*/*").await.text().await.unwrap().contains("This port answers programs"));
}

#[tokio::test]
async fn the_audit_log_is_partial_while_auditing_is_off() {
    let setup = Setup { adjust: |config| config.agent.audit = Some(false), ..Setup::default() };
    let (_manager, api) = Api::with_setup(setup).await;

    assert_eq!(json(&api, "/v1/audit", TENANT).await, json!({ "partial": true, "entries": [] }));
}

#[tokio::test]
async fn an_export_has_no_password_hash_even_if_a_manager_sends_hashes() {
    let (manager, api) = Api::with_manager().await;
    let person = v1::Person {
        address: "alice@vedette.test".into(),
        name: "Alice".into(),
        password_hash: "s3cret".into(),
        account: Some(v1::SipAccount { ha1s: "s3cret".into(), ..Default::default() }),
        ..Default::default()
    };
    let shown = v1::ShownPerson { person: Some(person), has_password: true, has_sip_password: true };
    let details = v1::PersonDetails { person: Some(shown), ..Default::default() };
    manager.link.fail("People/GetPerson", Fault::Answer(vec![details.encode_to_vec()], Status::ok("")));

    let export = json(&api, "/v1/people/alice@vedette.test/export", ALICE).await;

    assert_eq!(export["person"]["name"], "Alice", "{export}");
    assert!(!export.to_string().contains("s3cret"), "{export}");
}

#[tokio::test]
async fn a_token_that_ends_during_the_upload_imports_nothing() {
    let (manager, api) = Api::with_manager().await;
    let token = new_token(&api, "administrator").await;
    manager.link.fail_after(1, "People/Identify", Fault::Refuse(Status::unauthenticated("")));

    let (status, refusal) = import(&api, "", &token, "extension,name\n201,Anna\n".into()).await;

    assert_eq!(status, 401, "{refusal}");
    assert!(manager.link.calls("People/Import").is_empty());
}

/// Returns the audit log, newest first.
async fn audit(api: &Api) -> Vec<Value> {
    json(api, "/v1/audit", TENANT).await["entries"].as_array().unwrap().clone()
}

async fn import(api: &Api, query: &str, token: &str, file: String) -> (StatusCode, Value) {
    let answer = api
        .http
        .post(api.url(&format!("/v1/people/import{query}")))
        .bearer_auth(token)
        .body(file)
        .send()
        .await
        .unwrap();
    (answer.status(), answer.json().await.unwrap())
}

async fn text(api: &Api, path: &str, token: &str) -> String {
    api.http.get(api.url(path)).bearer_auth(token).send().await.unwrap().text().await.unwrap()
}

async fn json(api: &Api, path: &str, token: &str) -> Value {
    let text = text(api, path, token).await;
    serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}"))
}
