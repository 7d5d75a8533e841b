//! The call state that a PBX reports.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http_client::{Method, StatusCode};
use sip::Rate;
use tokio::net::TcpListener;
use web::{ApiConfig, CallState, Rates};

use crate::manager::{PASSWORD, TestManager};
use crate::server::{Api, config};

const NUMBER: &str = "4930987654321";

fn call(password: &str, rest: &str) -> String {
    format!("/call_state.htm?domain=vedette.test&user=alice&password={password}{rest}")
}

async fn said(api: &Api, path: &str) -> (StatusCode, String) {
    let answer = api.get(path).await;
    (answer.status(), answer.text().await.unwrap())
}

#[tokio::test]
async fn a_number_begins_a_call_and_none_ends_it() {
    let (manager, api) = Api::with_manager().await;
    let number = format!("&number={NUMBER}");

    assert_eq!(said(&api, &call(PASSWORD, &number)).await, (StatusCode::OK, "on the phone\n".into()));
    assert_eq!(said(&api, &call(PASSWORD, &format!("{number}&expires=60"))).await.0, StatusCode::OK);
    let source = manager.sources("alice").await.remove(0);
    assert_eq!(said(&api, &call(PASSWORD, "&number=")).await, (StatusCode::OK, "the call is over\n".into()));
    assert_eq!(said(&api, &call(PASSWORD, "")).await.0, StatusCode::OK);

    assert_eq!(
        [source.source, source.status, source.note],
        ["http:call-state", "on-the-phone", "On the phone"]
    );
    assert_eq!(manager.lifetimes(), [7_200, 60]);
    assert_eq!(manager.sources("alice").await, []);
}

#[tokio::test]
async fn the_number_is_in_the_note_if_configured() {
    let manager = TestManager::start().await;
    let call_state = CallState { expose_remote: true, max_call_duration: Duration::from_secs(600) };
    let api = Api::start_with(ApiConfig { call_state, ..config(&[&manager.address]) }).await;

    api.get(&call(PASSWORD, &format!("&number={NUMBER}"))).await;

    assert_eq!(manager.sources("alice").await[0].note, format!("On the phone: {NUMBER}"));
    assert_eq!(manager.lifetimes(), [600]);
}

#[tokio::test]
async fn a_wrong_password_and_an_unknown_user_get_the_same_answer() {
    let (manager, api) = Api::with_manager().await;

    let wrong = said(&api, &call("guess", "&number=1")).await;
    let missing = said(&api, &call("", "")).await;
    let unknown = said(&api, "/call_state.htm?domain=vedette.test&user=nobody&password=guess&number=1").await;
    let blocked = said(&api, "/call_state.htm?domain=vedette.test&user=blocked&password=x&number=1").await;

    assert_eq!(wrong.0, StatusCode::FORBIDDEN);
    assert!(wrong.1.starts_with("wrong user or password"), "{}", wrong.1);
    assert!(wrong == missing && wrong == unknown && wrong == blocked);
    assert!(manager.sources("alice").await.is_empty());
}

#[tokio::test]
async fn invalid_requests_and_head_change_nothing() {
    let (manager, api) = Api::with_manager().await;

    for path in [
        "/call_state.htm",
        "/call_state.htm?user=alice&password=x&number=1",
        "/call_state.htm?domain=vedette.test&password=x&number=1",
        &call(PASSWORD, "&number=1&expires=soon"),
        &call(PASSWORD, "&number=1&number=2"),
    ] {
        let (status, text) = said(&api, path).await;
        assert_eq!(status, StatusCode::BAD_REQUEST, "{path}");
        assert!(!text.contains(PASSWORD) && text.contains("domain=D"), "{text}");
    }
    let looked = api.http.request(Method::HEAD, api.url(&call(PASSWORD, "&number=1"))).send().await.unwrap();
    assert_eq!(looked.status(), StatusCode::METHOD_NOT_ALLOWED);
    assert!(manager.sources("alice").await.is_empty());
}

#[tokio::test]
async fn concurrent_password_guesses_are_limited() {
    let manager = TestManager::start().await;
    let failures = Rate { per_second: 0.001, burst: 3 };
    let rates = Rates { failures, ..Rates::default() };
    let api = Api::start_with(ApiConfig { rates, ..config(&[&manager.address]) }).await;

    let guesses = (0..20).map(|guess| {
        let path = call(&guess.to_string(), "&number=1");
        async { api.get(&{ path }).await.status() }
    });
    let answers = futures_util::future::join_all(guesses).await;

    let received = |status| answers.iter().filter(|answer| **answer == status).count();
    assert_eq!((received(StatusCode::FORBIDDEN), received(StatusCode::TOO_MANY_REQUESTS)), (3, 17));
    let right = api.get(&call(PASSWORD, "&number=1")).await;
    assert_eq!(right.status(), StatusCode::TOO_MANY_REQUESTS, "the right one is no sign either");
    assert!(right.headers().contains_key("retry-after"));
    assert!(manager.sources("alice").await.is_empty());
}

#[tokio::test]
async fn an_account_without_failures_is_not_limited() {
    let manager = TestManager::start().await;
    let failures = Rate { per_second: 0.001, burst: 3 };
    let rates = Rates { failures, ..Rates::default() };
    let api = Api::start_with(ApiConfig { rates, ..config(&[&manager.address]) }).await;

    for _ in 0..20 {
        assert_eq!(api.get(&call(PASSWORD, "&number=1")).await.status(), StatusCode::OK);
    }
}

#[tokio::test]
async fn a_password_that_no_manager_has_checked_does_not_count_as_wrong() {
    let silent =
        [TcpListener::bind("127.0.0.1:0").await.unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap()];
    let addresses = silent.each_ref().map(|manager| manager.local_addr().unwrap().to_string());
    let rates = Rates { failures: Rate { per_second: 0.001, burst: 1 }, ..Rates::default() };
    let api =
        Api::start_unprobed(ApiConfig { rates, ..config(&addresses.each_ref().map(String::as_str)) }).await;

    for _ in 0..2 {
        let unchecked = api.get(&call(PASSWORD, "&number=1")).await;
        assert!(unchecked.status().is_server_error(), "{}", unchecked.status());
    }
}

#[tokio::test]
async fn neither_password_nor_number_reaches_a_log_or_a_metric() {
    // While there is only one subscriber, the thread of another test could switch a log statement off for all threads.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
    let log = Log::default();
    let subscriber =
        tracing_subscriber::fmt().with_max_level(tracing::Level::TRACE).with_writer(log.clone()).finish();
    let _logged = tracing::subscriber::set_default(subscriber);
    let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
    let _measured = metrics::set_default_local_recorder(&recorder);
    let manager = TestManager::start().await;
    let (api, lonely) = (Api::start(&[&manager.address]).await, Api::without_managers().await);
    let number = format!("&number={NUMBER}");

    api.get(&call(PASSWORD, &number)).await;
    api.get(&call("a-wrong-passw0rd", &number)).await;
    api.get(&call(PASSWORD, &format!("{number}&expires=soon"))).await;
    lonely.get(&call(PASSWORD, &number)).await;

    let (logged, measured) = (log.text(), recorder.handle().render());
    assert!(logged.contains("Asking the next manager"), "the log is listened to");
    assert!(measured.contains("vedette_http_refused_total{why=\"password\"} 1"), "{measured}");
    for secret in [PASSWORD, NUMBER, "a-wrong-passw0rd", "call_state.htm?"] {
        assert!(!measured.contains(secret));
        let received = logged.lines().find(|line| line.contains(secret));
        assert_eq!(received, None);
    }
}

/// Collects the log.
#[derive(Clone, Default)]
pub struct Log(Arc<Mutex<Vec<u8>>>);

impl Log {
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.0.lock().unwrap()).into_owned()
    }
}

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl tracing_subscriber::fmt::MakeWriter<'_> for Log {
    type Writer = Log;

    fn make_writer(&self) -> Log {
        self.clone()
    }
}
