//! The tiles of one board of the managers, across their failures.
//!
//! A task reads the stream into an inbox with the newest tile of each person. So a slow client costs limited memory, and does not fill
//! the window of the connection that all calls to that manager share. If the stream breaks, the task continues at the next manager.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::BoxStream;
use futures_util::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use presence::position::Position;
use proto::{op, v1};
use tokio::sync::Notify;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Code, Status};
use tracing::debug;

use super::compat;
use crate::managers::Managers;
use crate::metrics;

/// The pause after a broken stream, for the case that a manager ends every stream at once.
const RETRY: Duration = Duration::from_millis(250);
/// The longest such pause of a board of statuses. These are large, so they must not all continue at once.
const MAX_RETRY: Duration = Duration::from_millis(1_500);

/// The tiles are followed until this value is dropped.
pub struct Feed {
    inbox: Arc<Inbox>,
    _task: AbortOnDropHandle<()>,
}

/// Tiles by the places of their people.
pub type Tiles = BTreeMap<usize, v1::Tile>;
pub type TileStream = BoxStream<'static, Result<Vec<v1::Tile>, Status>>;

/// Why no manager sends tiles.
#[derive(Clone, Copy)]
pub enum Outage {
    Unreachable,
    TooManyBoards,
}

#[derive(Default)]
struct Inbox {
    unread: Mutex<Tiles>,
    changed: Notify,
    outage: Mutex<Option<Outage>>,
}

/// The task of a feed.
struct Receiver {
    managers: Arc<Managers>,
    request: v1::FollowBoardRequest,
    /// Of each person, if the tiles have documents.
    progress: Vec<Progress>,
    inbox: Arc<Inbox>,
}

/// The documents of one person that have arrived. The next manager may repeat a document, or lag and send an older document.
enum Progress {
    /// Unfiltered states have positions, except for a removal.
    States { newest: Option<Position>, is_removed: bool },
    /// Views have no positions, because these would change with hidden changes.
    Views { last: Option<Box<v1::PresentityState>> },
}

impl Feed {
    /// Returns when a manager has accepted the request.
    pub async fn open(managers: Arc<Managers>, request: v1::FollowBoardRequest) -> Result<Feed, Status> {
        let mut receiver = Receiver::new(managers, request);
        let stream = receiver.connect().await?;
        Ok(receiver.spawn(Some(stream)))
    }

    /// Returns at once, and tries until a manager accepts the request.
    pub fn start(managers: Arc<Managers>, request: v1::FollowBoardRequest) -> Feed {
        Receiver::new(managers, request).spawn(None)
    }

    /// Waits for a message, and returns the newest tile of each person since the last call. Cancelling loses no tile.
    pub async fn next(&self) -> Tiles {
        self.inbox.changed.notified().await;
        std::mem::take(&mut self.inbox.unread.lock())
    }

    pub fn outage(&self) -> Option<Outage> {
        *self.inbox.outage.lock()
    }
}

impl Receiver {
    fn new(managers: Arc<Managers>, request: v1::FollowBoardRequest) -> Receiver {
        let documents = if request.with_states { request.presentities.len() } else { 0 };
        let progress = (0..documents).map(|place| Progress::at_start(&request, place)).collect();
        Receiver { managers, request, progress, inbox: Arc::default() }
    }

    fn spawn(self, stream: Option<TileStream>) -> Feed {
        Feed { inbox: self.inbox.clone(), _task: AbortOnDropHandle::new(tokio::spawn(self.run(stream))) }
    }

    async fn run(mut self, mut opened: Option<TileStream>) {
        loop {
            let Err(status) = self.receive(opened.take()).await;
            debug!(%status, "A stream continues at another manager");
            let outage = match status.code() {
                Code::ResourceExhausted => Outage::TooManyBoards,
                _ => Outage::Unreachable,
            };
            if self.inbox.outage.lock().replace(outage).is_none() {
                ::metrics::counter!(metrics::EVENT_RECONNECTS).increment(1);
            }
            let pause = if self.request.with_states { RETRY } else { rand::random_range(RETRY..MAX_RETRY) };
            sleep(pause).await;
        }
    }

    /// Reads a stream until it breaks.
    async fn receive(&mut self, opened: Option<TileStream>) -> Result<Infallible, Status> {
        let mut stream = match opened {
            Some(stream) => stream,
            None => self.connect().await?,
        };
        loop {
            let tiles = stream.try_next().await?.ok_or_else(has_ended)?;
            self.deliver(tiles);
        }
    }

    /// Opens a stream, and delivers its first message.
    async fn connect(&mut self) -> Result<TileStream, Status> {
        if self.request.presentities.is_empty() {
            self.deliver(Vec::new());
            return Ok(futures_util::stream::pending().boxed());
        }
        self.request.after = self.progress.iter().map(Progress::after).collect();
        let mut stream = self.managers.read::<op::FollowBoard>(self.request.clone()).await?;
        let first = stream.message().await?.ok_or_else(has_ended)?;
        let later = stream.map_ok(|changes| changes.tiles).boxed();
        if self.request.with_states && !first.with_states {
            return compat::follow_documents(self.managers.clone(), self.request.clone(), later).await;
        }
        self.deliver(first.tiles);
        Ok(later)
    }

    fn deliver(&mut self, tiles: Vec<v1::Tile>) {
        let mut unread = self.inbox.unread.lock();
        for tile in tiles {
            let place = tile.place as usize;
            let is_news = match self.progress.get_mut(place) {
                Some(progress) => tile.state.as_ref().is_some_and(|state| progress.advance(state)),
                None => place < self.request.presentities.len(),
            };
            if is_news {
                unread.insert(place, tile);
            }
        }
        *self.inbox.outage.lock() = None;
        self.inbox.changed.notify_one();
    }
}

impl Progress {
    fn at_start(request: &v1::FollowBoardRequest, place: usize) -> Progress {
        if request.reader.is_some() {
            return Progress::Views { last: None };
        }
        let newest = request.after.get(place).and_then(|after| Position::parse(after));
        Progress::States { newest, is_removed: false }
    }

    fn after(&self) -> String {
        match self {
            Progress::States { newest: Some(position), .. } => position.to_string(),
            _ => String::new(),
        }
    }

    /// Returns whether the client lacks this document.
    fn advance(&mut self, state: &v1::PresentityState) -> bool {
        let position = Position::parse(&state.position);
        match self {
            Progress::Views { last } => last.replace(Box::new(state.clone())).as_deref() != Some(state),
            // A manager sends a removal only if it is newer than `after`.
            Progress::States { is_removed, .. } if position == Some(Position::default()) => {
                !std::mem::replace(is_removed, true)
            }
            Progress::States { newest, .. } if position <= *newest => false,
            Progress::States { .. } => {
                *self = Progress::States { newest: position, is_removed: false };
                true
            }
        }
    }
}

pub fn has_ended() -> Status {
    Status::unavailable("the manager has ended the stream")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removal_and_the_next_state_are_returned_once() {
        let mut seen = Progress::States { newest: None, is_removed: false };

        let sent = ["7.0", "0.0", "0.0", "6.0", "7.0", "8.1", "0.0"].map(|position| {
            seen.advance(&v1::PresentityState { position: position.into(), ..Default::default() })
        });

        assert_eq!(sent, [true, true, false, false, false, true, true]);
        assert_eq!(seen.after(), "8.1", "an older replica does not return older states");
    }
}
