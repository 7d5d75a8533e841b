//! Receives and parses calendar files, which take more memory and time than other requests may.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::http::{HeaderMap, StatusCode, header};
use calendar::{BadCalendar, UserCalendar};
use futures_util::StreamExt;
use presence::time::Timestamp;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::error::ApiError;
use crate::metrics::REFUSED;

/// The limits of one process. Clones share them.
#[derive(Clone)]
pub struct CalendarUploads {
    max_bytes: usize,
    large_files: Arc<Semaphore>,
    parser: Arc<Semaphore>,
}

/// The body of a request.
pub struct Upload {
    pub bytes: Vec<u8>,
    permit: Option<OwnedSemaphorePermit>,
}

/// A body up to this size needs no permit.
const SMALL: usize = 1 << 20;
const MAX_LARGE_FILES: usize = 4;
/// The time for a body, and that for the wait until the parser is free.
const UPLOAD_TIME: Duration = Duration::from_secs(120);
const PARSER_WAIT: Duration = Duration::from_secs(30);
/// The time for which the rest of a refused body is read: many clients read no answer before they have sent everything.
const LINGER: Duration = Duration::from_secs(10);

impl CalendarUploads {
    pub fn new(max_bytes: usize) -> CalendarUploads {
        let [large_files, parser] = [MAX_LARGE_FILES, 1].map(|permits| Arc::new(Semaphore::new(permits)));
        CalendarUploads { max_bytes, large_files, parser }
    }

    /// Reads a body. Fails as soon as the body is known to exceed the limit.
    pub async fn receive(&self, headers: &HeaderMap, body: Body) -> Result<Upload, ApiError> {
        let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
        let (mut parts, mut upload) = (body.into_data_stream(), Upload { bytes: Vec::new(), permit: None });
        let receive = async {
            self.reserve(&mut upload, announced, announced)?;
            while let Some(part) = parts.next().await {
                let part = part.map_err(|_| ApiError::bad_request("the body broke off", "send it again"))?;
                let length = upload.bytes.len() + part.len();
                self.reserve(&mut upload, length, self.max_bytes)?;
                upload.bytes.extend_from_slice(&part);
            }
            Ok(())
        };
        let received = timeout(UPLOAD_TIME, receive).await.unwrap_or_else(|_| {
            let error = format!("the calendar did not arrive within {} s", UPLOAD_TIME.as_secs());
            Err(ApiError::new(StatusCode::REQUEST_TIMEOUT, error, "compress it with gzip, or set its URL"))
        });
        // A client that expects 100 Continue has sent nothing yet.
        if received.is_err() && !(upload.bytes.is_empty() && headers.contains_key(header::EXPECT)) {
            tokio::spawn(timeout(LINGER, async move { while let Some(Ok(_)) = parts.next().await {} }));
        }
        received.map(|()| upload)
    }

    /// Adds the meetings of a file to a calendar. One file is parsed at a time, beside the threads that answer requests.
    pub async fn parse(
        &self,
        mut calendar: UserCalendar,
        upload: Upload,
        account: Vec<String>,
        now: Timestamp,
    ) -> Result<UserCalendar, ApiError> {
        let permit = timeout(PARSER_WAIT, self.parser.clone().acquire_owned()).await.map_err(|_| busy())?;
        let max_bytes = self.max_bytes;
        let parse = move || {
            // The thread has the permits, because it continues if the client disconnects.
            let _permits = (permit, upload.permit);
            let (busy, last_read) =
                calendar.meetings(&upload.bytes, &account, now, max_bytes).map_err(refusal)?;
            (calendar.busy, calendar.last_read) = (busy, Some(last_read));
            calendar.fit();
            Ok(calendar)
        };
        tokio::task::spawn_blocking(parse).await.unwrap_or_else(|failure| {
            Err(ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, failure.to_string(), "send it again"))
        })
    }

    /// Checks the limits for a body of this length. A large body gets `capacity` at once: growing would hold the body twice, and pages
    /// that are only reserved take no memory.
    fn reserve(&self, upload: &mut Upload, length: usize, capacity: usize) -> Result<(), ApiError> {
        if length > self.max_bytes {
            return Err(refusal(BadCalendar::TooLarge(self.max_bytes)));
        }
        if length > SMALL && upload.permit.is_none() {
            upload.permit = Some(self.large_files.clone().try_acquire_owned().map_err(|_| busy())?);
            // If this fails, the body grows step by step.
            let _ = upload.bytes.try_reserve_exact(capacity - upload.bytes.len());
        }
        Ok(())
    }
}

fn refusal(bad: BadCalendar) -> ApiError {
    let hint = r#"send an iCalendar file, or {"url": "https://example.com/alice.ics"}"#;
    if !matches!(bad, BadCalendar::TooLarge(_)) {
        return ApiError::bad_request(bad.to_string(), hint);
    }
    metrics::counter!(REFUSED, "why" => "calendar_size").increment(1);
    ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, bad.to_string(), "an operator can raise `limits.calendar`")
}

fn busy() -> ApiError {
    metrics::counter!(REFUSED, "why" => "calendar_uploads").increment(1);
    ApiError::busy("this server is reading too many large calendars", "send it again in a few seconds")
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use futures_util::stream;

    use super::*;

    #[tokio::test]
    async fn a_body_of_unknown_length_is_refused_at_the_limit() {
        let chunked = Body::from_stream(stream::repeat(Ok::<_, Infallible>(vec![b'x'; 65_536])).take(99));

        let refusal = CalendarUploads::new(2 << 20).receive(&HeaderMap::new(), chunked).await.err().unwrap();

        assert_eq!(refusal.status(), StatusCode::PAYLOAD_TOO_LARGE);
        assert!(refusal.reason().contains("2 MiB"), "{refusal}");
    }

    #[tokio::test]
    async fn only_a_few_large_bodies_are_in_memory_and_small_ones_pass_them() {
        let (uploads, headers, mut kept) = (CalendarUploads::new(2 << 20), HeaderMap::new(), Vec::new());
        let receive = |length| uploads.receive(&headers, vec![b'x'; length].into());
        for _ in 0..MAX_LARGE_FILES {
            kept.push(receive(SMALL + 1).await.unwrap());
        }

        assert_eq!(receive(SMALL + 1).await.err().unwrap().status(), StatusCode::SERVICE_UNAVAILABLE);
        assert!(receive(SMALL).await.is_ok());
        kept.pop();
        assert!(receive(SMALL + 1).await.is_ok());
    }
}
