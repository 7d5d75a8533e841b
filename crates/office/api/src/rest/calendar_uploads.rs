//! Limits and parses calendar files, beside the threads that answer requests.

use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use calendar::{BadCalendar, UserCalendar};
use presence::time::Timestamp;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::calendars::HINT;
use super::uploads::{FileKind, Upload, Uploads};
use crate::error::{ApiError, ApiResult};
use crate::metrics::refused;

/// The limits of one process. Clones share them.
#[derive(Clone)]
pub struct CalendarUploads {
    pub files: Uploads,
    parser: Arc<Semaphore>,
}

const FILES: FileKind = FileKind {
    name: "calendar",
    if_slow: "compress it with gzip, or set its URL",
    too_large: |max_bytes| refusal(BadCalendar::TooLarge(max_bytes)),
    busy,
};
/// The longest wait until the parser is free.
const PARSER_WAIT: Duration = Duration::from_secs(30);

impl CalendarUploads {
    pub fn new(max_bytes: usize) -> CalendarUploads {
        CalendarUploads { files: Uploads::new(&FILES, max_bytes), parser: Arc::new(Semaphore::new(1)) }
    }

    /// Adds the meetings of a file to a calendar. One file is parsed at a time, beside the threads that answer requests.
    pub async fn parse(
        &self,
        mut calendar: UserCalendar,
        upload: Upload,
        account: Vec<String>,
        now: Timestamp,
    ) -> ApiResult<UserCalendar> {
        let permit = timeout(PARSER_WAIT, self.parser.clone().acquire_owned()).await.map_err(|_| busy())?;
        let max_bytes = self.files.max_bytes;
        let parse = move || {
            // The thread has the permits, because it continues if the client disconnects.
            let _permits = (permit, upload.permit);
            let (busy, last_read) =
                calendar.meetings(&upload.bytes, &account, now, max_bytes).map_err(refusal)?;
            (calendar.busy, calendar.last_read) = (busy, Some(last_read));
            calendar.fit();
            Ok(calendar)
        };
        runtime::spawn_blocking(parse).await.unwrap_or_else(|failure| {
            Err(ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, failure.to_string(), "send it again"))
        })
    }
}

fn refusal(bad: BadCalendar) -> ApiError {
    if !matches!(bad, BadCalendar::TooLarge(_)) {
        return ApiError::bad_request(bad.to_string(), HINT);
    }
    refused("calendar_size");
    ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, bad.to_string(), "an operator can raise `limits.calendar`")
}

fn busy() -> ApiError {
    refused("calendar_uploads");
    ApiError::busy("this server is reading too many large calendars", "send it again in a few seconds")
}

#[cfg(test)]
mod tests {

    use axum::body::Body;
    use axum::http::HeaderMap;
    use futures_util::{StreamExt, stream};

    use super::*;
    use crate::rest::uploads::{MAX_LARGE_FILES, SMALL};

    #[tokio::test]
    async fn a_body_of_unknown_length_is_refused_at_the_limit() {
        let chunked = Body::from_stream(stream::repeat(Ok::<_, !>(vec![b'x'; 65_536])).take(99));

        let refusal =
            CalendarUploads::new(2 << 20).files.receive(&HeaderMap::new(), chunked).await.err().unwrap();

        assert_eq!(refusal.status(), StatusCode::PAYLOAD_TOO_LARGE);
        assert!(refusal.reason().to_string().contains("2 MiB"), "{refusal}");
    }

    #[tokio::test]
    async fn only_a_few_large_bodies_are_in_memory_and_small_ones_pass_them() {
        let (uploads, headers, mut kept) = (CalendarUploads::new(2 << 20), HeaderMap::new(), Vec::new());
        let receive = |length| uploads.files.receive(&headers, vec![b'x'; length].into());
        for _ in 0..MAX_LARGE_FILES {
            kept.push(receive(SMALL + 1).await.unwrap());
        }

        assert_eq!(receive(SMALL + 1).await.err().unwrap().status(), StatusCode::SERVICE_UNAVAILABLE);
        assert!(receive(SMALL).await.is_ok());
        kept.pop();
        assert!(receive(SMALL + 1).await.is_ok());
    }
}
