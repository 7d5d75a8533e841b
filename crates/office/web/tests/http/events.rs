use std::collections::BTreeSet;
use std::pin::Pin;

use futures_util::{Stream, StreamExt};
use http_client::StatusCode;
use prost::Message;
use proto::v1;
use serde_json::Value;
use tokio::time::timeout;
use tonic::Status;
use web::ApiConfig;

use crate::client::Response;
use crate::link::Fault;
use crate::manager::{Setup, TestManager};
use crate::server::{Api, MAX_WAIT, config, until};

const FOLLOW: &str = "Readers/FollowBoard";
const EVENTS: &str = "/v1/events?presentity=alice@vedette.test";

/// Reads an event stream event by event.
struct Events {
    chunks: Pin<Box<dyn Stream<Item = String> + Send>>,
    text: String,
}

impl Events {
    fn of(response: Response) -> Events {
        assert_eq!(response.status(), StatusCode::OK);
        let chunks = futures_util::stream::unfold(response, async |mut response| {
            let chunk = response.chunk().await.ok()??;
            Some((String::from_utf8_lossy(&chunk).into(), response))
        });
        Events { chunks: Box::pin(chunks), text: String::new() }
    }

    /// Returns the position in the next event; `None` at the end of the stream.
    async fn position(&mut self) -> Option<String> {
        self.next().await.map(|event| event.1)
    }

    /// Returns presentity, position and id of the next event.
    async fn next(&mut self) -> Option<(String, String, String)> {
        loop {
            if let Some((event, rest)) = self.text.split_once("\n\n") {
                let (event, rest) = (event.to_owned(), rest.to_owned());
                self.text = rest;
                let field = |name: &str| event.lines().find_map(|line| line.strip_prefix(name));
                let Some(data) = field("data:") else { continue };
                let state: Value = serde_json::from_str(data).unwrap();
                let said = |name: &str| state[name].as_str().unwrap().to_owned();
                let id = field("id:").expect("every event has an id").trim().to_owned();
                return Some((said("presentity"), said("position"), id));
            }
            self.text += &timeout(MAX_WAIT, self.chunks.next()).await.expect("silence")?;
        }
    }
}

#[tokio::test]
async fn a_follower_receives_the_present_state_and_every_change() {
    let (manager, api) = Api::with_manager().await;
    let first = manager.show("alice", "chat", "").await;

    let response = api.get(EVENTS).await;
    assert_eq!(response.headers()["content-type"], "text/event-stream");
    assert_eq!(response.headers()["x-accel-buffering"], "no", "nginx would keep events back");
    let mut events = Events::of(response);

    assert_eq!(events.position().await, Some(first));
    let second = manager.show("alice", "away", "").await;
    assert_eq!(events.position().await, Some(second));
}

#[tokio::test]
async fn a_stream_begins_with_the_reconnection_time() {
    let (_manager, api) = Api::with_manager().await;

    let mut silent = api.get(&format!("{EVENTS}&after=0.0")).await;

    let first = timeout(MAX_WAIT, silent.chunk()).await.unwrap().unwrap().unwrap();
    let retry: u64 =
        String::from_utf8_lossy(&first).trim().strip_prefix("retry:").unwrap().trim().parse().unwrap();
    assert!((1_000..4_000).contains(&retry), "{retry}");
}

#[tokio::test]
async fn clients_behind_a_proxy_get_different_reconnection_times() {
    let manager = TestManager::start().await;
    let proxies = vec!["127.0.0.1/32".parse().unwrap()];
    let config = ApiConfig {
        trusted_proxies: proxies,
        open_reads: Some(true),
        event_streams: 8,
        ..config(&[&manager.address])
    };
    let api = Api::start_with(config).await;

    let mut received = BTreeSet::new();
    for _ in 0..8 {
        let asked = api.http.get(api.url(EVENTS)).header("X-Forwarded-For", "192.0.2.7");
        received.insert(asked.send().await.unwrap().chunk().await.unwrap());
    }

    assert!(received.len() > 1, "{received:?}");
}

#[tokio::test]
async fn a_resumed_stream_has_only_newer_states() {
    let manager = TestManager::start().await;
    let api = Api::start_with(ApiConfig { event_streams: 3, ..config(&[&manager.address]) }).await;
    let first = manager.show("alice", "chat", "").await;
    let (_, _, id) = Events::of(api.get(EVENTS).await).next().await.unwrap();

    let resumed = api.http.get(api.url(&format!("{EVENTS}&after=0.1"))).header("Last-Event-ID", &id);
    let mut by_header = Events::of(resumed.send().await.unwrap());
    let mut by_parameter = Events::of(api.get(&format!("{EVENTS}&after={first}")).await);
    let second = manager.show("alice", "away", "").await;

    assert_eq!(by_header.position().await.as_deref(), Some(&*second), "the header outweighs the parameter");
    assert_eq!(by_parameter.position().await.as_deref(), Some(&*second));
}

#[tokio::test]
async fn each_presentity_of_a_stream_is_resumed_at_its_position() {
    let (manager, api) = Api::with_manager().await;
    let alice = manager.show("alice", "chat", "").await;
    let bob = manager.show("bob", "chat", "").await;
    const BOTH: &str = "/v1/events?presentity=bob@vedette.test&presentity=alice@vedette.test";

    let mut events = Events::of(api.get(BOTH).await);
    let mut received = [events.next().await.unwrap(), events.next().await.unwrap()];
    let id = received[1].2.clone();
    received.sort();
    assert_eq!((&*received[0].0, &*received[0].1), ("sip:alice@vedette.test", &*alice));
    assert_eq!((&*received[1].0, &*received[1].1), ("sip:bob@vedette.test", &*bob));
    assert!(id.ends_with(&format!(":{alice},{bob}")), "{id}");
    drop(events);

    let alice = manager.show("alice", "away", "").await;
    // The order does not matter.
    let other = "/v1/events?presentity=alice@vedette.test&presentity=bob@vedette.test";
    let mut resumed = Vec::new();
    until("there is room again", async || {
        let answer = api.get(&format!("{other}&after={id}")).await;
        let room = answer.status() == StatusCode::OK;
        resumed.extend(room.then_some(answer));
        room
    })
    .await;
    let next = Events::of(resumed.remove(0)).next().await.unwrap();

    assert_eq!((&*next.0, &*next.1), ("sip:alice@vedette.test", &*alice));
    assert!(next.2.ends_with(&format!(":{alice},{bob}")), "{next:?}");
}

#[tokio::test]
async fn an_invalid_id_is_refused_in_a_parameter_and_ignored_in_a_header() {
    let (_manager, api) = Api::with_manager().await;

    assert_eq!(api.get(&format!("{EVENTS}&after=latest")).await.status(), StatusCode::BAD_REQUEST);
    let resumed = api.http.get(api.url(EVENTS)).header("Last-Event-ID", "latest");
    assert!(Events::of(resumed.send().await.unwrap()).position().await.is_some());
}

#[tokio::test]
async fn a_stream_follows_a_limited_number_of_presentities() {
    let (_manager, api) = Api::with_manager().await;
    let many: String = (0..33).map(|user| format!("presentity={user}@vedette.test&")).collect();

    let refused = api.get(&format!("/v1/events?{many}")).await;

    assert_eq!(refused.status(), StatusCode::BAD_REQUEST);
    assert!(refused.text().await.unwrap().contains("32"));
    assert_eq!(api.get("/v1/events?presentity=alice@vedette.test&since=1.0").await.status(), 400);
}

#[tokio::test]
async fn a_follower_continues_at_another_manager_without_older_states() {
    let [one, two] = TestManager::pair().await;
    let api = Api::start(&[&one.address, &two.address]).await;
    let first = one.show("alice", "away", "").await;
    two.catch_up().await;
    let mut events = Events::of(api.get(EVENTS).await);
    assert_eq!(events.position().await.as_deref(), Some(&*first));
    let (followed, other) = if one.streams().await > 0 { (one, two) } else { (two, one) };

    let lagging = v1::PresentityState { position: "0.1".into(), ..other.state("alice").await };
    let tiles = vec![v1::Tile { state: Some(lagging), ..Default::default() }];
    let lagging = v1::BoardChanges { tiles, with_states: true };
    other.link.fail_once(FOLLOW, Fault::Answer(vec![lagging.encode_to_vec()], Status::ok("")));
    followed.link.cut().await;
    until("the other is followed", async || other.streams().await > 0).await;
    let second = other.show("alice", "busy", "").await;

    assert_eq!(events.position().await.as_deref(), Some(&*second));
    assert_eq!(other.link.calls(FOLLOW).pop().unwrap().message::<v1::FollowBoardRequest>().after, [first]);
}

#[tokio::test]
async fn streams_beyond_the_limit_are_refused_until_one_ends() {
    let (_manager, api) = Api::with_manager().await;

    let (_first, second) = (api.get(EVENTS).await, api.get(EVENTS).await);
    let third = api.get(EVENTS).await;
    assert_eq!(third.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert!(third.headers().contains_key("retry-after"));

    drop(second);
    until("a place is free", async || api.get(EVENTS).await.status() == StatusCode::OK).await;
}

#[tokio::test]
async fn a_shutdown_ends_event_streams_at_once() {
    let (_manager, api) = Api::with_manager().await;
    let mut events = Events::of(api.get(EVENTS).await);
    assert!(events.position().await.is_some());

    api.shutdown.cancel();

    assert_eq!(events.position().await, None);
    timeout(MAX_WAIT, api.server).await.expect("the server ends").unwrap();
}

#[tokio::test]
async fn a_manager_limits_its_following_programs_apart_from_its_boards() {
    let adjust = |config: &mut subscription_manager::ManagerConfig| {
        config.limits.followers = 1;
        config.limits.boards = 0;
    };
    let (manager, api) = Api::with_setup(Setup { adjust, ..Setup::default() }).await;
    let first = Events::of(api.get(EVENTS).await);

    assert!(api.get(EVENTS).await.text().await.unwrap().contains("limits.followers"));

    drop(first);
    until("the program has gone", async || manager.streams().await == 0).await;
    assert_eq!(api.get(EVENTS).await.status(), StatusCode::OK);
}

#[tokio::test]
async fn a_presentity_of_a_lost_group_is_refused_or_reported_until_it_returns() {
    let (manager, api) = Api::with_manager().await;
    let tiles = vec![v1::Tile { subscription_state: "unavailable".into(), ..Default::default() }];
    let lost = v1::BoardChanges { tiles, with_states: true }.encode_to_vec();
    manager.link.fail(FOLLOW, Fault::Answer(vec![lost], Status::ok("")));

    assert_eq!(api.get(EVENTS).await.status(), 503);
    let mut events = Events::of(api.get(&format!("{EVENTS}&unavailable=true")).await);
    let mut read_until = async |wanted: &str| {
        while !events.text.contains(wanted) {
            let chunk = timeout(MAX_WAIT, events.chunks.next()).await;
            events.text += &chunk.expect(wanted).expect(wanted);
        }
    };

    read_until("event: unavailable").await;
    manager.link.repair(FOLLOW);
    read_until(r#""position""#).await;
}
