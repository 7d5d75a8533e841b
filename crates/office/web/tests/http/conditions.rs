//! The conditions of writes, and writes that a later write overtakes on their way to the manager.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use http_client::Method;
use serde_json::{Value, json};
use tonic::Code;

use crate::connectors::allow_loopback;
use crate::link::Fault;
use crate::manager::{Setup, TestManager};
use crate::pages::Browser;
use crate::server::{Api, TOKEN, nowhere};

const BOB: &str = "/v1/people/bob@vedette.test";
const PBX: &str = "/v1/pbxs/vedette.test";
const TENANT: &str = "/v1/tenants/initech";
const LIST: &str = "/v1/lists/team@vedette.test";

#[tokio::test]
async fn a_document_is_changed_only_with_its_present_etag() {
    let (_manager, api) = Api::with_manager().await;
    let rule = |handling| json!({"watchers": ["alice"], "handling": handling});
    let forward = |target| json!({"forward": {"default": {"always": target}}});
    let calendar = |hour| {
        let event = format!("UID:1\r\nDTSTART:20200101T{hour}0000Z\r\nDURATION:PT1H\r\nRRULE:FREQ=WEEKLY");
        json!(format!(
            "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\n{event}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
        ))
    };
    for (read, part, [first, second]) in [
        (LIST, "", ["alice", "bob"].map(list)),
        ("/v1/rules/bob@vedette.test", "/alice", ["allow", "block"].map(rule)),
        ("/v1/call-rules/bob@vedette.test", "", ["201", "202"].map(forward)),
        ("/v1/calendars/bob@vedette.test", "", [10, 14].map(calendar)),
    ] {
        let path = &format!("{read}{part}");
        assert_eq!(send(&api, Method::PUT, path, ("if-match", "*"), &first).await.0, 412, "{path}");
        let (status, made) = send(&api, Method::PUT, path, ("if-none-match", "*"), &first).await;
        assert_eq!((status, &made), (200, &etag(&api, read).await), "{path}");
        assert_eq!(send(&api, Method::PUT, path, ("if-none-match", "*"), &second).await.0, 412, "{path}");

        let (status, changed) = send(&api, Method::PUT, path, ("if-match", &made), &second).await;

        assert_eq!(status, 200, "{path}");
        for method in [Method::PUT, Method::DELETE] {
            assert_eq!(send(&api, method, path, ("if-match", &made), &first).await.0, 412, "{path}");
        }
        assert_eq!(etag(&api, read).await, changed, "{path}");
    }
}

#[tokio::test]
async fn a_condition_that_was_true_at_the_door_is_decided_at_the_write() {
    let (manager, api) = Api::with_manager().await;
    api.add_person("bob", "Bob").await;
    api.operate(Method::PUT, LIST, list("carol")).await;
    for (rpc, path, [method, later_method], [body, later_body]) in [
        ("Presence/SetDocument", LIST, [Method::PUT, Method::PUT], ["alice", "bob"].map(list)),
        ("People/SetPerson", BOB, [Method::PATCH, Method::PATCH], ["Rob", "Bobby"].map(name)),
        ("People/ErasePerson", BOB, [Method::DELETE, Method::PATCH], [Value::Null, name("Robert")]),
    ] {
        let read = etag(&api, path).await;
        let delayed = manager.link.hold(rpc);
        let overtake = async {
            delayed.arrived().await;
            let later = send(&api, later_method, path, ("if-match", &read), &later_body).await;
            delayed.release().await;
            later
        };

        let ((status, _), later) =
            tokio::join!(send(&api, method, path, ("if-match", &read), &body), overtake);

        assert_eq!(status, 412, "{rpc}");
        assert_eq!(later, (200, etag(&api, path).await), "{rpc}");
    }
}

#[tokio::test]
async fn a_change_of_a_person_that_arrives_after_its_504_is_not_stored() {
    let (manager, api) = Api::with_manager().await;
    api.add_person("bob", "Bob").await;
    let before = etag(&api, BOB).await;
    let delayed = manager.link.hold("People/SetPerson");
    let (status, _) = api.ask(Method::PATCH, BOB, TOKEN, &json!({"role": "administrator"})).await;

    let late = delayed.release().await;

    assert_eq!((status.as_u16(), late), (504, Code::Unavailable));
    assert_eq!(etag(&api, BOB).await, before);
}

#[tokio::test]
async fn the_form_of_a_person_does_not_replace_a_change_that_overtakes_it() {
    const PAGE: &str = "/admin/person?of=bob@vedette.test";
    let (manager, api) = Api::with_manager().await;
    api.add_person("bob", "Bob").await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;
    let page = browser.text(PAGE).await;
    let [token, id, revision] = ["form", "id", "revision"].map(|field| {
        page.split(&format!("name=\"{field}\" value=\"")).nth(1).unwrap().split('"').next().unwrap()
    });
    let form = [("id", id), ("revision", revision), ("name", "Rob")];
    let delayed = manager.link.hold("People/SetPerson");
    let overtake = async {
        delayed.arrived().await;
        api.operate(Method::PATCH, BOB, name("Robert")).await;
        delayed.release().await;
    };

    let (answer, ()) = tokio::join!(browser.send_as(PAGE, token, &form), overtake);

    assert_eq!(answer.status(), 412);
    assert_eq!(api.operate(Method::GET, BOB, Value::Null).await["name"], "Robert");
}

#[tokio::test]
async fn the_answer_to_a_patch_of_a_person_has_the_tenant_as_a_get_has() {
    let managers = TestManager::pair().await;
    let api = Api::start(&[&managers[0].address]).await;
    api.add_person("bob", "Bob").await;
    let read = api.operate(Method::GET, BOB, Value::Null).await;

    let changed = api.operate(Method::PATCH, BOB, name("Robert")).await;

    assert!(read["tenant"].is_string(), "{read}");
    assert_eq!(changed["tenant"], read["tenant"]);
}

#[tokio::test]
async fn a_write_without_a_token_is_told_where_the_token_of_a_single_server_is() {
    let managers = TestManager::pair().await;
    let api = Api::start(&[&managers[0].address]).await;

    let (status, refusal) = api.ask(Method::PATCH, BOB, None, &name("Robert")).await;

    assert_eq!(status, 401);
    assert!(refusal["hint"].to_string().contains("the file `token` of its data folder"), "{refusal}");
}

#[tokio::test]
async fn the_repeat_of_a_stored_write_succeeds_although_its_condition_has_become_false() {
    let managers = TestManager::pair().await;
    let api = Api::start(&[&managers[0].address, &managers[1].address]).await;
    api.add_person("bob", "Bob").await;
    for (rpc, method, body) in [
        ("People/SetPerson", Method::PATCH, name("Rob")),
        ("People/ErasePerson", Method::DELETE, Value::Null),
    ] {
        let is_lost = Arc::new(AtomicBool::new(false));
        for manager in &managers {
            manager.catch_up().await;
            manager.link.fail(rpc, Fault::LoseFirstAnswer(is_lost.clone()));
        }
        let read = etag(&api, BOB).await;

        let (status, _) = send(&api, method, BOB, ("if-match", &read), &body).await;

        assert!((200..300).contains(&status), "{rpc}: {status}");
        assert!(is_lost.load(Ordering::Relaxed), "{rpc}");
    }
}

#[tokio::test]
async fn a_pbx_a_connector_and_a_tenant_are_changed_only_with_their_present_etags() {
    let (_manager, api) = Api::with_setup(Setup { adjust_office: allow_loopback, ..Setup::default() }).await;
    let server = nowhere().await;
    let pbx = |name| json!({"server": server, "always": [name]});
    let connector = |path| json!({"kind": "http", "url": format!("https://{server}/{path}")});
    for (method, path, [first, second]) in [
        (Method::PUT, PBX, ["701", "702"].map(pbx)),
        (Method::PUT, "/v1/connectors/doors", ["a", "b"].map(connector)),
        (Method::PATCH, TENANT, ["a.test", "b.test"].map(tenant)),
    ] {
        assert_eq!(send(&api, method.clone(), path, ("if-match", "*"), &first).await.0, 412, "{path}");
        let (status, made) = send(&api, method.clone(), path, ("if-none-match", "*"), &first).await;
        assert_eq!((status, &made), (200, &etag(&api, path).await), "{path}");

        let (status, changed) = send(&api, method.clone(), path, ("if-match", &made), &second).await;

        assert_eq!(status, 200, "{path}");
        for method in [method, Method::DELETE] {
            assert_eq!(send(&api, method, path, ("if-match", &made), &first).await.0, 412, "{path}");
        }
        assert_eq!(send(&api, Method::DELETE, path, ("if-match", &changed), &first).await.0, 204, "{path}");
    }
}

#[tokio::test]
async fn the_repeat_of_a_new_pbx_or_tenant_succeeds_although_it_exists() {
    let managers = TestManager::pair().await;
    let api = Api::start(&[&managers[0].address, &managers[1].address]).await;
    for (rpc, method, path, body) in [
        ("Pbxs/Set", Method::PUT, PBX, json!({"server": nowhere().await})),
        ("People/SetTenant", Method::PATCH, TENANT, tenant("a.test")),
    ] {
        let is_lost = Arc::new(AtomicBool::new(false));
        for manager in &managers {
            manager.catch_up().await;
            manager.link.fail(rpc, Fault::LoseFirstAnswer(is_lost.clone()));
        }

        let (status, _) = send(&api, method, path, ("if-none-match", "*"), &body).await;

        assert_eq!(status, 200, "{rpc}");
        assert!(is_lost.load(Ordering::Relaxed), "{rpc}");
    }
}

fn tenant(domain: &str) -> Value {
    json!({"domains": [domain]})
}

fn list(entry: &str) -> Value {
    json!({"entries": [entry]})
}

fn name(name: &str) -> Value {
    json!({"name": name})
}

async fn etag(api: &Api, path: &str) -> String {
    let response = api.http.get(api.url(path)).bearer_auth(TOKEN).send().await.unwrap();
    response.headers()["etag"].to_str().unwrap().to_owned()
}

/// Sends a write of the operator. Returns the status, and the ETag if there is one.
async fn send(
    api: &Api,
    method: Method,
    path: &str,
    (header, value): (&str, &str),
    body: &Value,
) -> (u16, String) {
    let request = api.http.request(method, api.url(path)).bearer_auth(TOKEN).header(header, value);
    let response = request.json_or_file(body).send().await.unwrap();
    let etag = response.headers().get("etag").map_or("", |etag| etag.to_str().unwrap());
    (response.status().as_u16(), etag.to_owned())
}
