//! Receives files, which take more memory and time than other requests may.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::http::{HeaderMap, StatusCode, header};
use futures_util::StreamExt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::error::{ApiError, ApiResult};

/// The limits of one process for one kind of file. Clones share them.
#[derive(Clone)]
pub struct Uploads {
    kind: &'static FileKind,
    pub max_bytes: usize,
    large_files: Arc<Semaphore>,
}

/// The refusals of one kind of file.
pub struct FileKind {
    pub name: &'static str,
    /// The remedy for a file that arrives too slowly.
    pub if_slow: &'static str,
    /// Takes the limit in bytes.
    pub too_large: fn(usize) -> ApiError,
    pub busy: fn() -> ApiError,
}

/// The body of a request.
pub struct Upload {
    pub bytes: Vec<u8>,
    pub permit: Option<OwnedSemaphorePermit>,
}

/// A body up to this size needs no permit.
pub const SMALL: usize = 1 << 20;
pub const MAX_LARGE_FILES: usize = 4;
const UPLOAD_TIME: Duration = Duration::from_secs(120);
/// The time for which the rest of a refused body is read: many clients read no answer before they have sent everything.
const LINGER: Duration = Duration::from_secs(10);

impl Uploads {
    pub fn new(kind: &'static FileKind, max_bytes: usize) -> Uploads {
        Uploads { kind, max_bytes, large_files: Arc::new(Semaphore::new(MAX_LARGE_FILES)) }
    }

    /// Reads a body. Fails as soon as the body is known to exceed the limit.
    pub async fn receive(&self, headers: &HeaderMap, body: Body) -> ApiResult<Upload> {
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
            let error = format!("the {} did not arrive within {} s", self.kind.name, UPLOAD_TIME.as_secs());
            Err(ApiError::new(StatusCode::REQUEST_TIMEOUT, error, self.kind.if_slow))
        });
        // A client that expects 100 Continue has sent nothing yet.
        if received.is_err() && !(upload.bytes.is_empty() && headers.contains_key(header::EXPECT)) {
            runtime::spawn(timeout(LINGER, async move { while let Some(Ok(_)) = parts.next().await {} }));
        }
        received.map(|()| upload)
    }

    /// Checks the limits for a body of this length. A large body gets `capacity` at once: growing would hold the body twice, and pages
    /// that are only reserved take no memory.
    fn reserve(&self, upload: &mut Upload, length: usize, capacity: usize) -> ApiResult<()> {
        if length > self.max_bytes {
            return Err((self.kind.too_large)(self.max_bytes));
        }
        if length > SMALL && upload.permit.is_none() {
            upload.permit =
                Some(self.large_files.clone().try_acquire_owned().map_err(|_| (self.kind.busy)())?);
            // If this fails, the body grows step by step.
            let _ = upload.bytes.try_reserve_exact(capacity - upload.bytes.len());
        }
        Ok(())
    }
}
