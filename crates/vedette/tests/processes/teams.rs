//! From a mock of Microsoft Graph to the lamp of a phone.

use serde_json::Value;
use test_kit::{Dialog, MockGraph, Phone, until};

use crate::cluster::Cluster;

const USERS: [&str; 4] = ["alice", "carol", "dave", "erin"];
const LIT: &str = "confirmed";
const DARK: &str = "terminated";

#[test]
fn teams_lights_the_lamp_and_gets_only_what_happens_elsewhere() {
    let (cluster, graph, lamp) = start(2);
    let publish = |user: &str, status: &str| {
        until("a status", || !cluster.ctl(&["publish", &format!("{user}@vedette.test"), status]).is_null());
    };
    let until_session = |user, activity| until("a session", || graph.state().session(user) == activity);

    // Both directions at once: carol talks at her desk while alice is in Teams.
    publish("carol", "on-the-phone");
    until_session("carol", Some("InACall"));
    for activity in ["InAMeeting", "Presenting"] {
        graph.state().set_activity("alice", activity);
        lamp.notified_of(LIT);
        graph.state().set_activity("alice", "Available");
        lamp.notified_of(DARK);
    }
    graph.state().set_activity("alice", "InACall");
    lamp.notified_of(LIT);
    publish("alice", "away");
    until_session("alice", Some("Away"));

    let written = graph.state().written.clone();
    assert!(written.iter().all(|(user, activity)| user == "carol" || activity == "Away"), "{written:?}");
    assert_eq!(graph.state().shown("carol"), "InACall");
    assert_eq!(source(&cluster, "carol"), Value::Null);
    let expires = source(&cluster, "alice")["expires"].as_u64();
    assert!(expires.is_some_and(|seconds| (1..=600).contains(&seconds)), "{expires:?}");

    graph.state().poll_answer = Some((429, "Retry-After: 1\r\n", String::new()));
    until("the customer's health to show the throttling", || {
        let state = &cluster.ctl(&["connectors", "teams"])["state"];
        let is_named =
            state["last_error"].as_str().is_some_and(|error| error.starts_with("reading: HTTP 429"));
        is_named
            && cluster.ctl(&["--tenant", "vedette.test", "status"]).to_string().contains("connector_failing")
    });
    graph.state().poll_answer = None;
    until("the recovery", || cluster.ctl(&["connectors", "teams"])["state"]["health"]["status"] == "ok");

    cluster.ctl(&["connectors", "teams", "--remove"]);
    lamp.notified_of(DARK);
}

#[test]
fn the_next_leader_keeps_the_lamp_of_a_call_in_teams_and_ends_it() {
    let (mut cluster, graph, lamp) = start(1);
    until("a status", || !cluster.ctl(&["publish", "carol@vedette.test", "on-the-phone"]).is_null());
    until("the echo of that call", || graph.state().shown("carol") == "InACall");
    graph.state().set_activity("alice", "InACall");
    lamp.notified_of(LIT);
    let position = source(&cluster, "alice")["position"].clone();

    cluster.kill(cluster.leader());
    graph.state().set_activity("dave", "InACall");
    until("a call that began without a leader", || !source(&cluster, "dave").is_null());

    assert!(position.is_string() && source(&cluster, "alice")["position"] == position, "it is stored once");
    graph.state().set_activity("alice", "Available");
    lamp.notified_of(DARK);
    assert_eq!(source(&cluster, "carol"), Value::Null);
    assert!(graph.state().written.iter().all(|(user, _)| user == "carol"));
}

/// Also returns a phone with a key for alice. All users have been polled.
fn start(groups: u32) -> (Cluster, MockGraph, Phone) {
    let cluster = Cluster::start_with_local_connectors(groups);
    let graph = MockGraph::start(&USERS);
    for user in USERS {
        until("a person", || !cluster.ctl(&["people", "add", &format!("{user}@vedette.test")]).is_null());
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut connector = graph.connector();
    connector["domains"] = ["vedette.test"].into();
    std::fs::write(&file, connector.to_string()).unwrap();
    let path = file.path().to_str().unwrap();
    until("the connector", || !cluster.ctl(&["connectors", "teams", "--set", path]).is_null());

    let mut phone = Phone::new("bob", cluster.sip());
    let target = "sip:alice@vedette.test".to_owned();
    let key = Dialog { call_id: "key".into(), to: format!("<{target}>"), routes: Vec::new(), target };
    phone.subscribe_with(&key, "Event: dialog\r\nExpires: 600\r\n", "");
    phone.notified_of(DARK);
    until("the first polls", || graph.state().polls >= groups as usize);
    (cluster, graph, phone)
}

/// Returns the source that was read from Teams; null if there is none.
fn source(cluster: &Cluster, user: &str) -> Value {
    let mut answer = Value::Null;
    until("the sources", || {
        answer = cluster.ctl(&["sources", &format!("{user}@vedette.test")]);
        !answer.is_null()
    });
    let sources = answer["sources"].as_array().expect("a list of sources");
    sources.iter().find(|source| source["source"] == "vedette-teams:teams").cloned().unwrap_or_default()
}
