//! Gets the tiles of open boards from the managers.
//!
//! Each board has one `Readers.FollowBoard` stream: the manager applies the rules, and sends only what the reader sees change. A task
//! reads the stream into an inbox with the newest tile of each person. So a slow browser costs limited memory, and does not fill the
//! window of the connection that all calls to that manager share.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use placement::PresentityKey;
use proto::{op, v1};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Code, Status, Streaming};
use tracing::debug;

use crate::error::ApiError;
use crate::service::Service;

/// Live pages of one process. Beyond it the answer is 503.
const MAX_STREAMS: usize = 2_000;
/// The range of the pause after a broken stream in milliseconds, so that not all boards continue at once.
const RETRY_RANGE: std::ops::Range<u64> = 250..1_500;

pub struct Hub {
    service: Arc<Service>,
    streams: Arc<Semaphore>,
}

/// Tiles by the places of their people.
pub type Tiles = BTreeMap<usize, v1::Tile>;

/// The tiles of one board. They are followed until this value is dropped.
pub struct Feed {
    inbox: Arc<Inbox>,
    _task: AbortOnDropHandle<()>,
}

#[derive(Default)]
struct Inbox {
    unread: Mutex<Tiles>,
    changed: Notify,
    outage: Mutex<Option<&'static str>>,
}

/// Whose view of which people a board shows.
struct Request {
    /// `None`: whole states.
    reader: Option<v1::BoardReader>,
    people: Arc<[PresentityKey]>,
}

impl Hub {
    pub fn new(service: Arc<Service>) -> Arc<Hub> {
        Arc::new(Hub { service, streams: Arc::new(Semaphore::new(MAX_STREAMS)) })
    }

    /// Returns a permit for a live page.
    pub fn admit(&self) -> Result<OwnedSemaphorePermit, ApiError> {
        let full =
            |_| ApiError::busy("this server has reached its limit of live pages", "use another server");
        self.streams.clone().try_acquire_owned().map_err(full)
    }

    /// Begins to follow people as `reader` sees them. Continues at another manager after a failure.
    pub fn follow(self: &Arc<Self>, reader: Option<v1::BoardReader>, people: Arc<[PresentityKey]>) -> Feed {
        let (hub, inbox, request) = (self.clone(), Arc::<Inbox>::default(), Request { reader, people });
        let filled = inbox.clone();
        let task = tokio::spawn(async move {
            while !request.people.is_empty() {
                let Err(status) = hub.fill(&request, &filled).await;
                debug!(%status, "A board continues at another manager");
                let is_full = status.code() == Code::ResourceExhausted;
                *filled.outage.lock() = Some(if is_full { "too many open boards" } else { "no connection" });
                sleep(Duration::from_millis(rand::random_range(RETRY_RANGE))).await;
            }
        });
        Feed { inbox, _task: AbortOnDropHandle::new(task) }
    }

    /// Reads a stream until it breaks.
    async fn fill(&self, request: &Request, inbox: &Inbox) -> Result<Infallible, Status> {
        let mut changes = self.open(request).await?;
        while let Some(v1::BoardChanges { tiles, .. }) = changes.message().await? {
            inbox.put(tiles, request.people.len());
        }
        Err(Status::unavailable("the manager has ended the stream"))
    }

    async fn open(&self, request: &Request) -> Result<Streaming<v1::BoardChanges>, Status> {
        let presentities = request.people.iter().map(PresentityKey::uri).collect();
        let request =
            v1::FollowBoardRequest { reader: request.reader.clone(), presentities, ..Default::default() };
        self.service.managers.read::<op::FollowBoard>(request).await
    }
}

impl Inbox {
    /// Drops the tiles whose place is not below `count`.
    fn put(&self, tiles: Vec<v1::Tile>, count: usize) {
        let tiles = tiles.into_iter().map(|tile| (tile.place as usize, tile));
        self.unread.lock().extend(tiles.filter(|(place, _)| *place < count));
        *self.outage.lock() = None;
        self.changed.notify_one();
    }
}

impl Feed {
    /// Waits for tiles, and returns the newest tile of each person since the last call. Cancelling loses no tile.
    pub async fn next(&self) -> Tiles {
        self.inbox.changed.notified().await;
        std::mem::take(&mut self.inbox.unread.lock())
    }

    /// Returns why no manager sends tiles at present, in words for a tile.
    pub fn outage(&self) -> Option<&'static str> {
        *self.inbox.outage.lock()
    }
}
