//! Calendars through the API, with a local server that publishes them.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use test_kit::{Server, http};

use crate::VEDETTE;

const TOKEN: &str = "0123456789abcdef0123456789abcdef";
const LIMIT: usize = 6 << 20;

#[test]
fn a_large_calendar_is_read_by_url_and_as_a_file_and_each_failure_is_shown() {
    let (folder, publisher) = (tempfile::tempdir().unwrap(), publish());
    let config = folder.path().join("vedette.toml");
    let settings = format!(
        "http.token = '{TOKEN}'\nlimits.calendar = {LIMIT}\nmanager.calendar_networks = ['127.0.0.1/32']"
    );
    std::fs::write(&config, settings).unwrap();
    let server = VEDETTE.up(&["--config", config.to_str().unwrap()]);
    let path = |user: usize| format!("/v1/calendars/{user}@vedette.test");

    for (user, (name, status, reason)) in
        [("large", "ok", ""), ("gone", "failing", "404"), ("huge", "failing", "6 MiB")]
            .into_iter()
            .enumerate()
    {
        let url = json!({ "url": format!("http://{publisher}/{name}") });
        assert_eq!(request(&server, "PUT", &path(user), &url.to_string()).0, 200);

        let health = &once(&server, &path(user), |shown| shown["health"]["status"] != "unknown")["health"];
        assert_eq!(health["status"], status, "{health}");
        assert!(health["last_error"].as_str().unwrap_or_default().contains(reason), "{health}");
    }
    once(&server, "/v1/presence/0@vedette.test", |shown| shown["status"] == "in-conference");
    once(&server, "/v1/status", |shown| {
        let is_calendars =
            |work: &Value| work["kind"] == "calendars" && work["count"] == 3 && work["failing"] == 2;
        shown["work"].as_array().is_some_and(|work| work.iter().any(is_calendars))
    });

    let (status, refusal) = request(&server, "PUT", &path(3), &calendar(LIMIT + 1));
    assert!(status == 413 && refusal.to_string().contains("6 MiB"), "{refusal}");
    assert_eq!(request(&server, "PUT", &path(3), &calendar(LIMIT)).0, 200);
    let (_, shown) = request(&server, "GET", &path(3), "");
    assert_eq!(shown["guessed"], json!({ "time_zone": "UTC" }), "{shown}");
    assert!(shown["health"]["passed_over"][0].as_str().unwrap().contains("no DTSTART"), "{shown}");
}

/// Returns a file of this size with an event that lasts, and a damaged one.
fn calendar(size: usize) -> String {
    let begin = "BEGIN:VCALENDAR\nBEGIN:VEVENT\nDTSTART:20250101\nDTEND:21000101\nEND:VEVENT\nBEGIN:VEVENT\nDESCRIPTION:";
    let end = "\nEND:VEVENT\nEND:VCALENDAR\n";
    format!("{begin}{}{end}", "x".repeat(size - begin.len() - end.len()))
}

fn publish() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: String = lines.take_while(|line| !line.is_empty()).collect();
            let (status, body) = match head.split(' ').nth(1) {
                Some("/large") => (200, calendar(LIMIT)),
                Some("/huge") => (200, calendar(LIMIT + 1)),
                _ => (404, String::new()),
            };
            // The manager closes the connection at its limit.
            let _ = write!(stream, "HTTP/1.0 {status} X\r\n\r\n{body}");
        }
    });
    address
}

/// Returns the first answer that is wanted.
#[track_caller]
fn once(server: &Server, path: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let (status, shown) = request(server, "GET", path, "");
        if status == 200 && is_wanted(&shown) {
            return shown;
        }
        assert!(Instant::now() < deadline, "{path}: {shown}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn request(server: &Server, method: &str, path: &str, body: &str) -> (u16, Value) {
    let response = http::send(server.http, method, path, &http::bearer(TOKEN), body);
    (response.status(), response.json())
}
