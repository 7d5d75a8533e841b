//! The tiles of one board of the managers, across their failures.
//!
//! A task reads the stream into an inbox with the newest tile of each person. So a slow client costs limited memory, and does not fill
//! the window of the connection that all calls to that manager share. If the stream breaks, the task continues at the next manager.

use std::collections::BTreeMap;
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

use crate::managers::ManagerClient;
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

/// What a feed of documents does about a person whose state no manager can read.
#[derive(Clone, Copy, PartialEq)]
pub enum IfUnavailable {
    /// Refuses to open. An open feed waits for the next change of the person.
    Refuse,
    /// Delivers a tile without a state, and later the state, also if the state has not changed.
    Report,
}

/// `Tile.subscription_state`.
#[derive(Clone, Copy, PartialEq)]
pub enum TileAccess {
    Active,
    Pending,
    Rejected,
    /// The group of the person has no majority.
    Unavailable,
}

#[derive(Default)]
struct Inbox {
    unread: Mutex<Tiles>,
    changed: Notify,
    outage: Mutex<Option<Outage>>,
}

/// The task of a feed.
struct Receiver {
    managers: Arc<ManagerClient>,
    request: v1::FollowBoardRequest,
    /// Of each person, if the tiles have documents.
    progress: Vec<Progress>,
    if_unavailable: IfUnavailable,
    /// Whether a document was unavailable, and no tile has reported that.
    has_omitted: bool,
    inbox: Arc<Inbox>,
}

/// The documents of one person that have arrived. The next manager may repeat a document, or lag and send an older document.
enum Progress {
    /// Unfiltered states have positions, except for a removal.
    States { newest: Option<Position>, is_removed: bool },
    /// Views have no positions, because these would change with hidden changes.
    Views { last: Option<Box<v1::PresentityState>> },
    /// The last delivered tile has no state.
    Unavailable,
}

impl Feed {
    /// Returns when a manager has accepted the request.
    pub async fn open(
        managers: Arc<ManagerClient>,
        request: v1::FollowBoardRequest,
        if_unavailable: IfUnavailable,
    ) -> Result<Feed, Status> {
        let mut receiver = Receiver { if_unavailable, ..Receiver::new(managers, request) };
        let stream = receiver.connect().await?;
        if receiver.has_omitted {
            return Err(Status::unavailable("the group of a presentity has no majority"));
        }
        Ok(receiver.spawn(Some(stream)))
    }

    /// Returns at once, and tries until a manager accepts the request.
    pub fn start(managers: Arc<ManagerClient>, request: v1::FollowBoardRequest) -> Feed {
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

impl TileAccess {
    pub fn of(tile: &v1::Tile) -> TileAccess {
        match &*tile.subscription_state {
            "active" => TileAccess::Active,
            "pending" => TileAccess::Pending,
            "unavailable" => TileAccess::Unavailable,
            _ => TileAccess::Rejected,
        }
    }
}

impl Receiver {
    fn new(managers: Arc<ManagerClient>, request: v1::FollowBoardRequest) -> Receiver {
        let documents = if request.with_states { request.presentities.len() } else { 0 };
        let after = |place: usize| request.after.get(place).and_then(|after| Position::parse(after));
        let progress = (0..documents).map(|place| Progress::new(&request, after(place))).collect();
        Receiver {
            managers,
            request,
            progress,
            if_unavailable: IfUnavailable::Refuse,
            has_omitted: false,
            inbox: Arc::default(),
        }
    }

    fn spawn(self, stream: Option<TileStream>) -> Feed {
        Feed { inbox: self.inbox.clone(), _task: AbortOnDropHandle::new(runtime::spawn(self.run(stream))) }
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
    async fn receive(&mut self, opened: Option<TileStream>) -> Result<!, Status> {
        let mut stream = match opened {
            Some(stream) => stream,
            None => {
                let connected = self.connect().await;
                connected.inspect_err(|_| self.deliver_all_unavailable())?
            }
        };
        loop {
            if self.would_miss_return() {
                return Err(Status::unavailable("a presentity is unavailable"));
            }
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
        self.deliver(first.tiles);
        Ok(stream.map_ok(|changes| changes.tiles).boxed())
    }

    /// Returns whether the open stream has a position for an unavailable person. The manager sends only states after that position, so
    /// a person who returns unchanged would stay unavailable.
    fn would_miss_return(&self) -> bool {
        let mut places = self.progress.iter().zip(&self.request.after);
        places.any(|(progress, after)| matches!(progress, Progress::Unavailable) && !after.is_empty())
    }

    fn deliver(&mut self, mut tiles: Vec<v1::Tile>) {
        tiles.retain(|tile| self.advance(tile));
        self.inbox.unread.lock().extend(tiles.into_iter().map(|tile| (tile.place as usize, tile)));
        *self.inbox.outage.lock() = None;
        self.inbox.changed.notify_one();
    }

    /// Managers refuse a board of documents whose people are all unavailable, so no tile of a manager reports this case.
    fn deliver_all_unavailable(&mut self) {
        for place in 0..self.progress.len() {
            if self.set_unavailable(place) {
                self.inbox.unread.lock().insert(place, v1::Tile::default());
                self.inbox.changed.notify_one();
            }
        }
    }

    /// Returns whether the client lacks this tile.
    fn advance(&mut self, tile: &v1::Tile) -> bool {
        let place = tile.place as usize;
        let Some(progress) = self.progress.get_mut(place) else {
            return place < self.request.presentities.len();
        };
        let Some(state) = &tile.state else {
            return TileAccess::of(tile) == TileAccess::Unavailable && self.set_unavailable(place);
        };
        if matches!(progress, Progress::Unavailable) {
            *progress = Progress::new(&self.request, None);
        }
        progress.advance(state)
    }

    /// Returns whether a tile must report that the document is unavailable.
    fn set_unavailable(&mut self, place: usize) -> bool {
        if self.if_unavailable == IfUnavailable::Refuse {
            self.has_omitted = true;
            return false;
        }
        let former = std::mem::replace(&mut self.progress[place], Progress::Unavailable);
        !matches!(former, Progress::Unavailable)
    }
}

impl Progress {
    fn new(request: &v1::FollowBoardRequest, newest: Option<Position>) -> Progress {
        if request.reader.is_some() {
            return Progress::Views { last: None };
        }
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
            Progress::States { .. } | Progress::Unavailable => {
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

    #[tokio::test]
    async fn a_person_of_a_lost_group_is_reported_once_and_returns_with_an_unchanged_state() {
        let mut receiver = receiver(IfUnavailable::Report);

        let sent = [known(), lost(), lost(), known(), known()].map(|tile| receiver.advance(&tile));

        assert_eq!(sent, [false, true, false, true, false]);
        assert!(!receiver.has_omitted);
    }

    #[tokio::test]
    async fn a_stream_continues_without_the_position_of_an_unavailable_person() {
        let mut receiver = receiver(IfUnavailable::Report);
        assert!(!receiver.would_miss_return());

        receiver.deliver(vec![lost()]);

        assert!(receiver.would_miss_return());
        assert_eq!(receiver.progress.iter().map(Progress::after).collect::<Vec<_>>(), ["", "3.0"]);
    }

    #[tokio::test]
    async fn only_a_feed_that_reports_delivers_tiles_without_states() {
        for (if_unavailable, tiles, has_omitted) in
            [(IfUnavailable::Report, 2, false), (IfUnavailable::Refuse, 0, true)]
        {
            let mut receiver = receiver(if_unavailable);

            receiver.deliver_all_unavailable();

            assert_eq!(receiver.inbox.unread.lock().len(), tiles);
            assert_eq!(receiver.has_omitted, has_omitted);
        }
    }

    /// Returns a receiver that never connects.
    fn receiver(if_unavailable: IfUnavailable) -> Receiver {
        let managers =
            ManagerClient::new(&["manager.test:1".to_owned()], &tls::InternalTls::plain()).unwrap();
        let request = v1::FollowBoardRequest {
            presentities: vec!["alice@lab.test".into(), "bob@lab.test".into()],
            with_states: true,
            after: vec!["7.0".into(), "3.0".into()],
            ..Default::default()
        };
        Receiver { if_unavailable, ..Receiver::new(Arc::new(managers), request) }
    }

    fn known() -> v1::Tile {
        let state = v1::PresentityState { position: "7.0".into(), ..Default::default() };
        v1::Tile { state: Some(state), ..Default::default() }
    }

    fn lost() -> v1::Tile {
        v1::Tile { subscription_state: "unavailable".into(), ..Default::default() }
    }
}
