//! What a tenant requires of log-ins, failed log-ins, invitations for many people, and screens.

use std::time::{Duration, Instant};

use http_client::Method;
use serde_json::{Value, json};

use crate::link::Fault;
use crate::manager::{PASSWORD, Setup};
use crate::pages::Browser;
use crate::server::{Api, TENANT, until};

#[tokio::test]
async fn a_tenant_shuts_out_the_passwords_of_phones_and_reads_the_failure() {
    let (_manager, api) = Api::with_manager().await;
    api.add_person("alice", "Alice").await;
    let mut before = Browser::new(&api);
    assert_eq!(before.log_in(PASSWORD).await.status(), 303);

    api.operate(Method::PATCH, "/v1/tenants/vedette.test", json!({"login": {"required": "password"}})).await;

    let refused = Browser::new(&api).log_in(PASSWORD).await;
    assert_eq!(refused.status(), 403);
    assert!(refused.text().await.unwrap().contains("use your password of these pages"));
    until("the earlier session is refused", async || before.get("/me").await.status() == 303).await;
    let mut tried_at = Instant::now();
    until("the failure is audited", async || {
        // The report of a failure is sent once, and may be lost.
        if tried_at.elapsed() > Duration::from_secs(5) {
            Browser::new(&api).log_in(PASSWORD).await;
            tried_at = Instant::now();
        }
        let (_, audit) = api.ask(Method::GET, "/v1/audit?search=failed", TENANT, &Value::Null).await;
        audit["entries"][0]["whom"] == "alice@vedette.test"
    })
    .await;
}

#[tokio::test]
async fn a_password_that_no_manager_has_checked_is_not_called_wrong() {
    let (manager, api) = Api::with_manager().await;
    manager.link.fail("Logins/CheckPassword", Fault::Refuse(tonic::Status::unavailable("too slow")));

    let answer = Browser::new(&api).log_in("a password of the pages").await;

    assert_eq!(answer.status(), 503);
}

#[tokio::test]
async fn a_second_file_of_invitations_spoils_the_first_links_only_on_request() {
    let (_manager, api) = Api::with_manager().await;
    let invite = async |body| api.operate(Method::POST, "/v1/invitations", body).await;
    let opens = async |made: &Value| {
        api.http.get(made["invitations"][0]["link"].as_str().unwrap()).send().await.unwrap().status() == 200
    };
    api.add_person("alice", "Alice").await;
    let first = invite(json!({})).await;
    api.add_person("bob", "Bob").await;

    let request = api.http.post(api.url("/v1/invitations")).bearer_auth(TENANT).header("accept", "text/csv");
    let table = request.json(&json!({})).send().await.unwrap().text().await.unwrap();

    assert!(table.contains("bob@vedette.test") && !table.contains("alice@"), "{table}");
    assert!(opens(&first).await);
    let again = invite(json!({"again": true})).await;
    assert_eq!([opens(&first).await, opens(&again).await], [false, true]);
}

#[tokio::test]
async fn a_screen_gets_notes_only_by_its_token_or_by_a_setting() {
    let showing =
        Setup { adjust: |config| config.agent.hide_notes_on_screens = Some(false), ..Setup::default() };
    for (setup, notes, is_shown) in
        [(Setup::default(), false, false), (Setup::default(), true, true), (showing, false, true)]
    {
        let (manager, api) = Api::with_setup(setup).await;
        manager.show("alice", "away", "Ill until Friday").await;
        let made = api
            .operate(Method::POST, "/v1/tokens", json!({"name": "lobby", "role": "screen", "notes": notes}))
            .await;
        let token = made["token"].as_str().unwrap();

        for path in ["/v1/presence/", "/v1/states?of=", "/v1/events?presentity="] {
            let request = api.http.get(api.url(&format!("{path}alice@vedette.test"))).bearer_auth(token);
            let mut response = request.send().await.unwrap();
            let mut text = String::new();
            while !(text.contains("away") && text.ends_with(['}', '\n'])) {
                let chunk = response.chunk().await.unwrap().expect(&text);
                text += &String::from_utf8_lossy(&chunk);
            }

            assert_eq!(text.contains("Ill until"), is_shown, "{path}: {text}");
        }
        let write = api.http.request(Method::DELETE, api.url("/v1/presence/alice@vedette.test/sources/crm"));
        let refusal = write.bearer_auth(token).send().await.unwrap().text().await.unwrap();
        assert!(refusal.contains("may not act for"), "{refusal}");
        let logged_in = Browser::new(&api).log_in_with(token).await;
        assert!(logged_in.headers()["set-cookie"].to_str().unwrap().contains("Max-Age=34560000"));
    }
}
