//! `vedette ctl watch`: prints a line for each change until Ctrl-C.
//!
//! When the API restarts, it reconnects, reports the interruption, and does not repeat a state that is already printed.

use std::io::{IsTerminal, Write};
use std::time::{Duration, SystemTime};

use http_api::json::PresentityState;
use http_api::query::EventsQuery;
use http_api::routes;
use http_client::HttpResponse;

use super::client::Client;
use super::failure::Failure;
use super::output::Output;
use super::sse::{Decoder, TooLong};
use super::view;

/// The time between two attempts to reconnect.
const RETRY: Duration = Duration::from_secs(1);
/// The 401s after which reconnecting ends. A restarted `vedette up` may answer before it has written its new token.
const MAX_UNAUTHORISED: usize = 5;

/// Follows `uri` until Ctrl-C, which is no error.
pub async fn until_interrupted(client: &Client, uri: &str, out: &mut Output<'_>) -> Result<(), Failure> {
    tokio::select! {
        failed = follow(client, uri, out) => failed,
        _ = tokio::signal::ctrl_c() => Ok(()),
    }
}

async fn follow(client: &Client, uri: &str, out: &mut Output<'_>) -> Result<(), Failure> {
    let mut stream = open(client, uri).await?;
    // A script reads only changes, so the heading is for a terminal.
    let heading = (!out.as_json && std::io::stdout().is_terminal()).then_some(view::CHANGE_HEADING);
    let mut screen = Screen { out: out.writer, as_json: out.as_json, heading, shown: None };
    loop {
        let reason = screen.show_all(stream).await?;
        notice(&format!("the connection to the API at {} is lost ({reason}); reconnecting", client.api()));
        stream = again(client, uri).await?;
        notice("reconnected");
    }
}

async fn again(client: &Client, uri: &str) -> Result<HttpResponse, Failure> {
    let mut unauthorised = 1..MAX_UNAUTHORISED;
    loop {
        tokio::time::sleep(RETRY).await;
        match open(client, uri).await {
            Err(failure) if failure.may_pass() => {}
            Err(Failure::Refused { status: 401, .. }) if unauthorised.next().is_some() => {}
            answered => return answered,
        }
    }
}

fn notice(text: &str) {
    eprintln!("{}  {text}", view::time(SystemTime::now()));
}

struct Screen<'a> {
    out: &'a mut dyn Write,
    as_json: bool,
    /// Printed before the first state.
    heading: Option<&'static str>,
    shown: Option<PresentityState>,
}

impl Screen<'_> {
    /// Prints the states of a stream until it ends. Returns the reason.
    async fn show_all(&mut self, mut stream: HttpResponse) -> Result<String, Failure> {
        let mut decoder = Decoder::default();
        loop {
            let bytes = match stream.chunk().await {
                Ok(Some(bytes)) => bytes,
                Ok(None) => return Ok("the server closed the stream".to_owned()),
                Err(error) => return Ok(error.to_string()),
            };
            let events = match decoder.push(&bytes) {
                Ok(events) => events,
                Err(TooLong) => return Ok("an event was too long".to_owned()),
            };
            for event in events {
                match serde_json::from_str(&event) {
                    Ok(state) => self.show(state)?,
                    Err(error) => notice(&format!("an event is invalid: {error}")),
                }
            }
        }
    }

    fn show(&mut self, state: PresentityState) -> Result<(), Failure> {
        if self.shown.as_ref() == Some(&state) {
            return Ok(());
        }
        if let Some(heading) = self.heading.take() {
            writeln!(self.out, "{heading}")?;
        }
        let line = match self.as_json {
            true => serde_json::to_string(&state)?,
            false => view::change(&state, SystemTime::now()),
        };
        writeln!(self.out, "{line}")?;
        self.out.flush()?;
        self.shown = Some(state);
        Ok(())
    }
}

async fn open(client: &Client, uri: &str) -> Result<HttpResponse, Failure> {
    let query = EventsQuery { presentity: vec![uri.to_owned()], ..EventsQuery::default() };
    client.open(routes::EVENTS.query(&query)).await
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use axum::Router;
    use axum::http::StatusCode;
    use axum::response::IntoResponse;
    use axum::response::sse::{Event, Sse};
    use axum::routing::get;
    use futures_util::stream;

    use super::*;

    /// An API whose first stream ends after one state. Then it answers 503, a second stream and 404.
    async fn api() -> String {
        let asked = Arc::new(AtomicUsize::new(0));
        let events = get(async move || match asked.fetch_add(1, Ordering::Relaxed) {
            0 => states(&["1.0"]),
            1 => StatusCode::SERVICE_UNAVAILABLE.into_response(),
            2 => states(&["1.0", "2.0"]),
            _ => (StatusCode::NOT_FOUND, r#"{"error": "gone", "hint": "for good"}"#).into_response(),
        });
        serve(events).await
    }

    async fn serve(events: axum::routing::MethodRouter) -> String {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(axum::serve(listener, Router::new().route("/v1/events", events)).into_future());
        format!("http://{address}")
    }

    fn state(position: &str) -> PresentityState {
        PresentityState {
            agent: None,
            presentity: "sip:alice@vedette.test".into(),
            position: position.into(),
            basic: "open".into(),
            notes: vec![],
            activities: vec![],
            status: String::new(),
            calls: vec![],
            counts: Default::default(),
            document: String::new(),
        }
    }

    fn states(positions: &[&str]) -> axum::response::Response {
        let events: Vec<_> =
            positions.iter().map(|p| Event::default().json_data(state(p)).unwrap()).collect();
        Sse::new(stream::iter(events.into_iter().map(Ok::<_, !>))).into_response()
    }

    #[test]
    fn the_heading_stands_once_above_its_columns() {
        let mut out = Vec::new();
        let mut screen =
            Screen { out: &mut out, as_json: false, heading: Some(view::CHANGE_HEADING), shown: None };

        screen.show(state("1.0")).unwrap();
        screen.show(state("2.0")).unwrap();

        let text = String::from_utf8(out).unwrap();
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(lines.len(), 3, "{text}");
        assert_eq!(lines[0].find("BASIC"), lines[1].find("open"), "{text}");
    }

    #[tokio::test]
    async fn a_watch_reconnects_with_the_token_that_the_restarted_server_has_written() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "first").unwrap();
        let (asked, path) = (Arc::new(AtomicUsize::new(0)), file.path().to_owned());
        let events = get(async move |headers: axum::http::HeaderMap| {
            let refusal = r#"{"error": "refused", "hint": ""}"#;
            match (asked.fetch_add(1, Ordering::Relaxed), headers["authorization"].to_str().unwrap()) {
                (0, "Bearer first") => states(&["1.0"]),
                (1, "Bearer first") => {
                    std::fs::write(&path, "second").unwrap();
                    (StatusCode::UNAUTHORIZED, refusal).into_response()
                }
                (2, "Bearer second") => states(&["2.0"]),
                _ => (StatusCode::NOT_FOUND, refusal).into_response(),
            }
        });
        let client = Client::new(&serve(events).await).unwrap().with_token_file(file.path().to_owned());
        let mut out = Vec::new();

        follow(&client, "alice@vedette.test", &mut Output { writer: &mut out, as_json: true })
            .await
            .unwrap_err();

        assert_eq!(String::from_utf8(out).unwrap().lines().count(), 2);
    }

    #[tokio::test]
    async fn a_watch_reconnects_and_prints_each_state_once() {
        let client = Client::new(&api().await).unwrap();
        let mut out = Vec::new();

        let ended =
            follow(&client, "alice@vedette.test", &mut Output { writer: &mut out, as_json: true }).await;

        assert_matches!(ended, Err(Failure::Refused { status: 404, .. }));
        let lines = String::from_utf8(out).unwrap();
        let states =
            lines.lines().map(|line| serde_json::from_str::<PresentityState>(line).unwrap().position);
        assert_eq!(states.collect::<Vec<_>>(), ["1.0", "2.0"]);
    }
}
