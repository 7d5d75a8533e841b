//! What the streams of one process share: their limits, and the lists that they have read.

use std::sync::Arc;
use std::time::Duration;

use placement::PresentityKey;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::error::{ApiError, ApiResult};
use crate::managers::readers::Recent;
use crate::metrics;

/// Live pages and streams of states. Beyond it the answer is 503.
const MAX_BOARDS: usize = 2_000;
/// How long the entries of a list are kept, so that many reconnecting clients do not read them again.
const LIST_AGE: Duration = Duration::from_secs(30);

pub struct SharedByStreams {
    /// The entries of addresses that are lists, and `None` for other addresses.
    pub lists: Recent<PresentityKey, Option<Arc<[PresentityKey]>>>,
    boards: Arc<Semaphore>,
    documents: Arc<Semaphore>,
}

/// Counts followed presentities until it is dropped.
pub struct DocumentsPermit(OwnedSemaphorePermit);

impl SharedByStreams {
    pub fn new(max_documents: usize) -> SharedByStreams {
        SharedByStreams {
            lists: Recent::new(LIST_AGE),
            boards: Arc::new(Semaphore::new(MAX_BOARDS)),
            documents: Arc::new(Semaphore::new(max_documents.min(Semaphore::MAX_PERMITS))),
        }
    }

    pub fn admit_board(&self) -> ApiResult<OwnedSemaphorePermit> {
        self.boards.clone().try_acquire_owned().map_err(|_| {
            metrics::refused("boards");
            ApiError::busy(reasons::live_pages(), "use another server")
        })
    }

    pub fn admit_documents(&self, count: usize) -> ApiResult<DocumentsPermit> {
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        let permit = self.documents.clone().try_acquire_many_owned(count).map_err(|_| {
            let hint = "close unused streams, or use another server";
            ApiError::busy("this server has reached its limit of followed presentities", hint)
        })?;
        ::metrics::gauge!(metrics::EVENT_STREAMS).increment(count);
        Ok(DocumentsPermit(permit))
    }
}

impl Drop for DocumentsPermit {
    fn drop(&mut self) {
        ::metrics::gauge!(metrics::EVENT_STREAMS).decrement(self.0.num_permits() as f64);
    }
}
