//! Webhooks and requests by a template.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use connectors::{Connector, ReportedState};
use presence::status::Status;
use test_authority::Authority;

use super::server::Server;
use super::{Hosts, Running, client, state};

fn webhook(server: &Server, more: &str) -> Running {
    Running::start(&format!(
        "kind = \"webhook\"\nurl = \"http://{}/presence\"\nsecret = \"whsec_{}\"\n{more}",
        server.address,
        "A".repeat(32)
    ))
}

#[tokio::test]
async fn the_states_of_each_presentity_arrive_in_order_and_the_last_one_always() {
    let mut server = Server::start().await;
    let connector = webhook(&server, "");
    let users = ["alice", "bob", "carol", "dave"];
    let states = async {
        for offset in 0..200 {
            let user = users[offset as usize % users.len()];
            connector.send(state(user, Status::Away, offset)).await;
        }
    };
    let mut newest = BTreeMap::new();
    let receiver = async {
        while newest.values().filter(|newest| **newest >= 196).count() < users.len() {
            let request = server.next().await;
            let event = request.json();
            let position = event["data"]["position"].as_str().unwrap();
            let offset: u32 = position.strip_prefix("812.").unwrap().parse().unwrap();
            let before = newest.insert(event["subject"].as_str().unwrap().to_owned(), offset);
            assert!(before.is_none_or(|before| before < offset), "{before:?} {offset}");
            request.answer(204);
        }
    };

    tokio::join!(states, receiver);

    assert!(server.is_quiet());
    connector.stop().await;
}

#[tokio::test]
async fn a_repeat_has_the_same_id_and_a_newer_state_another() {
    let mut server = Server::start().await;
    let connector = webhook(&server, "");

    connector.send(state("alice", Status::Away, 1)).await;
    let first = server.next().await;
    let (id, body) = (first.header("webhook-id").to_owned(), first.body.clone());
    assert_eq!(first.line, "POST /presence");
    first.answer(500);
    let repeat = server.next().await;
    assert_eq!((repeat.header("webhook-id"), &repeat.body), (&*id, &body));
    repeat.answer(200);
    connector.send(state("alice", Status::Available, 2)).await;
    let next = server.next().await;

    assert_ne!(next.header("webhook-id"), id);
    assert_eq!(next.json()["data"]["status"], "available");
    connector.stop().await;
}

#[tokio::test]
async fn states_of_the_receiver_are_not_sent() {
    let mut server = Server::start().await;
    let connector = webhook(&server, "");

    let own = ReportedState { origin: Some("helpdesk".into()), ..state("bob", Status::Away, 2) };
    for state in [own, state("carol", Status::Away, 3)] {
        connector.send(state).await;
    }

    let request = server.next().await;
    assert_eq!(request.json()["subject"], "sip:carol@lab.test");
    request.answer(204);
    connector.send(state("dave", Status::Away, 4)).await;
    assert_eq!(server.next().await.json()["subject"], "sip:dave@lab.test");
    connector.stop().await;
}

#[tokio::test]
async fn at_the_limit_the_sender_waits_and_no_state_is_lost() {
    let mut server = Server::start().await;
    let connector = webhook(&server, "presentities = 1");
    connector.send(state("alice", Status::Away, 1)).await;
    let first = server.next().await;

    // The connector holds the state of bob, and that of carol fills the channel.
    connector.send(state("bob", Status::Away, 2)).await;
    connector.send(state("carol", Status::Away, 3)).await;
    assert!(connector.states.try_send(state("dave", Status::Away, 4)).is_err());

    first.answer(204);
    for expected in ["sip:bob@lab.test", "sip:carol@lab.test"] {
        let request = server.next().await;
        assert_eq!(request.json()["subject"], expected);
        request.answer(204);
    }
    connector.stop().await;
}

#[tokio::test]
async fn neither_a_state_nor_a_repeat_is_sent_without_the_lease() {
    let mut server = Server::start().await;
    let connector = webhook(&server, "connections = 2");
    connector.send(state("alice", Status::Away, 1)).await;
    let first = server.next().await;

    connector.has_lease.store(false, Ordering::SeqCst);
    first.answer(500);
    connector.send(state("bob", Status::Away, 2)).await;
    // Longer than the pause before the repeat.
    assert!(tokio::time::timeout(Duration::from_millis(1_500), server.next()).await.is_err());

    connector.has_lease.store(true, Ordering::SeqCst);
    for expected in ["sip:bob@lab.test", "sip:alice@lab.test"] {
        let request = server.next().await;
        assert_eq!(request.json()["subject"], expected);
        request.answer(204);
    }
    connector.stop().await;
}

#[tokio::test]
async fn a_connector_stops_while_a_request_is_unanswered() {
    let mut server = Server::start().await;
    let connector = webhook(&server, "");
    connector.send(state("alice", Status::Away, 1)).await;
    let _unanswered = server.next().await;

    connector.stop().await;
}

#[tokio::test]
async fn a_template_makes_the_request_of_another_service() {
    let mut server = Server::start().await;
    let connector = Running::start(&format!(
        r#"
        kind = "http"
        method = "PUT"
        url = "http://{}/people/{{user}}?at={{position}}"
        headers = {{ Authorization = "Bearer t0ken", Idempotency-Key = "{{id}}" }}
        json = {{ state = "{{status}}", text = ["{{note}}"] }}
        statuses = {{ away = "out" }}
        "#,
        server.address
    ));

    let lunch = ReportedState { note: Some("\"Lunch\"".into()), ..state("a%20b", Status::Away, 1) };
    connector.send(lunch.clone()).await;

    let request = server.next().await;
    assert_eq!(request.line, "PUT /people/a%20b?at=812.1");
    assert_eq!(request.header("authorization"), "Bearer t0ken");
    assert_eq!(request.header("idempotency-key"), lunch.id());
    assert_eq!(request.json(), serde_json::json!({ "state": "out", "text": ["\"Lunch\""] }));
    connector.stop().await;
}

#[tokio::test]
async fn invalid_settings_are_refused_with_the_name_of_the_connector() {
    let client = client(&Authority::new(), Hosts::default());
    let refusal = |name: &str, url: &str, more: &str| {
        let settings = format!(
            "name = \"{name}\"\nkind = \"webhook\"\nurl = \"{url}\"\nsecret = \"{}\"\n{more}",
            "A".repeat(32)
        );
        let made = Connector::new(toml::from_str(&settings).unwrap(), client.clone());
        made.err().map(|bad| bad.to_string()).unwrap_or_default()
    };
    let url = "https://hooks.test/T0/key";

    assert_eq!(refusal("a", url, ""), "");
    for (name, url, more, expected) in [
        ("a", "https://127.0.0.2/", "", "connector \"a\": `url`: the address 127.0.0.2 is not public"),
        ("a b", url, "", "connector \"a b\": `name` must have"),
        ("a", url, "connections = 0", "`connections` is 0, but must be between 1 and 64"),
        ("a", url, "presentities = 0", "`presentities` is 0"),
    ] {
        let refusal = refusal(name, url, more);
        assert!(refusal.contains(expected), "{refusal}");
    }
}

#[tokio::test]
async fn a_state_that_is_answered_with_200_and_ok_false_is_repeated() {
    let mut server = Server::start().await;
    let connector = Running::start(&format!("kind = \"http\"\nurl = \"http://{}/{{id}}\"", server.address));

    connector.send(state("alice", Status::Away, 1)).await;
    let first = server.next().await;
    let line = first.line.clone();
    first.answer_with(200, &[], r#"{"ok": false, "error": "invalid_auth"}"#);

    assert_eq!(server.next().await.line, line);
    connector.stop().await;
}
