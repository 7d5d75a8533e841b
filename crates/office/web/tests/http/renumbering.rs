//! Changes of extensions and merges through the API.

use http_client::Method;
use serde_json::{Value, json};

use crate::pages::Browser;
use crate::server::{Api, TENANT, TOKEN, until};

#[tokio::test]
async fn two_people_swap_with_their_forwards_and_their_places_in_the_forwards_of_others() {
    const EXTENSION: &str = "/v1/people/811@vedette.test/extension";
    let (_manager, api) = Api::with_manager().await;
    let rules = |user: &str| format!("/v1/call-rules/{user}@vedette.test");
    for (user, name, target) in [("811", "Anna", "812"), ("812", "Ben Kurz", "900"), ("813", "Cleo", "811")] {
        api.add_person(user, name).await;
        api.operate(Method::PUT, &rules(user), json!({"forward": {"default": {"busy": target}}})).await;
    }

    let (status, refusal) = api.ask(Method::POST, EXTENSION, TOKEN, &json!({"to": "８１２"})).await;
    let anna = api.operate(Method::POST, EXTENSION, json!({"to": "Ben Kurz", "swap": true})).await;

    assert_eq!(status, 409, "{refusal}");
    assert_eq!((&anna["name"], &anna["address"]), (&json!("Anna"), &json!("812@vedette.test")));
    until("the documents have moved", async || {
        api.ask(Method::GET, &rules("811"), TOKEN, &Value::Null).await.0 == 200
    })
    .await;
    for (user, target) in [("811", "900"), ("812", "811"), ("813", "812")] {
        let stored = api.operate(Method::GET, &rules(user), Value::Null).await.to_string();
        assert!(stored.contains(&format!(r#""to":"{target}""#)), "{user}: {stored}");
    }
}

#[tokio::test]
async fn a_merge_keeps_the_number_the_role_the_forwards_and_the_places_in_the_forwards_of_others() {
    const MERGE: &str = "/v1/people/ben@vedette.test/merge";
    let (_manager, api) = Api::with_manager().await;
    let rules = |user: &str| format!("/v1/call-rules/{user}@vedette.test");
    for (user, name, target) in
        [("812", "Ben", "900"), ("ben", "Ben Kurz", "901"), ("813", "Cleo", "sip:ben@vedette.test")]
    {
        api.add_person(user, name).await;
        api.operate(Method::PUT, &rules(user), json!({"forward": {"default": {"busy": target}}})).await;
    }
    api.operate(Method::PATCH, "/v1/people/ben@vedette.test", json!({"role": "reception"})).await;
    api.operate(Method::PUT, "/v1/presence/812@vedette.test/sources/portal", json!({"status": "away"})).await;

    let preview = api.operate(Method::POST, MERGE, json!({"with": "812", "preview": true})).await;
    let merged = api.operate(Method::POST, MERGE, json!({"with": "812"})).await;

    assert_eq!(merged, preview);
    assert_eq!([&merged["person"]["address"], &merged["person"]["role"]], ["812@vedette.test", "reception"]);
    until("the documents have moved", async || {
        api.ask(Method::GET, &rules("812"), TOKEN, &Value::Null).await.0 == 200
    })
    .await;
    for (user, target) in [("812", "901"), ("813", "812")] {
        let stored = api.operate(Method::GET, &rules(user), Value::Null).await.to_string();
        assert!(stored.contains(target), "{user}: {stored}");
    }
    assert_eq!(
        api.operate(Method::GET, "/v1/presence/812@vedette.test", Value::Null).await["status"],
        "away"
    );
    assert_eq!(api.ask(Method::GET, "/v1/people/ben@vedette.test", TOKEN, &Value::Null).await.0, 404);
}

#[tokio::test]
async fn the_page_of_a_merge_names_the_same_effects_as_the_api() {
    let (_manager, api) = Api::with_manager().await;
    api.add_person("812", "Ben").await;
    api.add_person("ben", "Ben Kurz").await;
    api.operate(Method::PATCH, "/v1/people/ben@vedette.test", json!({"blocked": true})).await;
    let mut browser = Browser::new(&api);
    until("the log-in", async || browser.log_in_with(TENANT).await.status() == 303).await;
    let request = json!({"with": "812", "preview": true});

    let preview = api.operate(Method::POST, "/v1/people/ben@vedette.test/merge", request).await;
    let page = browser.text("/admin/person?of=ben&merge=812").await;

    let effects = preview["effects"].as_array().unwrap();
    let items =
        String::from_iter(effects.iter().map(|effect| format!("<li>{}</li>", effect.as_str().unwrap())));
    assert!(items.contains("the person is blocked"), "{items}");
    // The page writes a role with a capital letter.
    let page = page.replace("&#39;", "'").to_lowercase();
    assert!(page.contains(&format!("<ul>{}</ul>", items.to_lowercase())), "{items}\n{page}");
}

#[tokio::test]
async fn a_forward_stays_at_a_desk_whose_user_loses_the_number() {
    const RULES: &str = "/v1/call-rules/813@vedette.test";
    let (_manager, api) = Api::with_manager().await;
    api.add_person("812", "Di").await;
    api.add_person("813", "Cleo").await;
    api.operate(Method::PUT, RULES, json!({"forward": {"default": {"busy": "812"}}})).await;

    let di =
        api.operate(Method::POST, "/v1/people/812@vedette.test/extension", json!({"to": "di--1a2b3c"})).await;

    until("the documents have moved", async || {
        api.ask(Method::GET, "/v1/call-rules/di--1a2b3c@vedette.test", TOKEN, &Value::Null).await.0 == 200
    })
    .await;
    assert!(api.operate(Method::GET, RULES, Value::Null).await.to_string().contains(r#""to":"812""#));
    assert_eq!(di["number"], "");
}

#[tokio::test]
async fn one_request_merges_all_its_pairs_or_none() {
    let (_manager, api) = Api::with_manager().await;
    for (user, name) in [("821", "D. Ebner"), ("di", "Di Ebner"), ("822", "Falk"), ("eva", "Eva Falk")] {
        api.add_person(user, name).await;
    }
    let pairs = [("di", "821"), ("eva", "822")]
        .map(|(user, entry)| json!({"person": format!("{user}@vedette.test"), "entry": entry}));
    let repeated = json!({"pairs": [pairs[0], pairs[1], pairs[0]]});

    let refused = api.ask(Method::POST, "/v1/pairs", TOKEN, &repeated).await.0;
    api.operate(Method::POST, "/v1/pairs", json!({"pairs": pairs})).await;

    assert_eq!(refused, 400);
    let listed = api.operate(Method::GET, "/v1/people", Value::Null).await.to_string();
    let is_listed = |user| listed.contains(&format!(r#""address":"{user}@vedette.test""#));
    assert_eq!(["821", "822", "di", "eva"].map(is_listed), [true, true, false, false], "{listed}");
}
