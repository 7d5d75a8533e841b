//! The boards of people that the HTTP role follows at this manager.
//!
//! A board is authorised once for each person, and again when billing reports a change. A change of a person only marks the person on
//! its boards. Each board then reads its marked people through the gate, at most four times a second.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::stream::BoxStream;
use futures_util::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use people::Served;
use placement::{PresentityKey, Slot};
use presence_agent::api::{Admission, ApiReply, ApiRequest, BoardReader, Glance};
use presence_agent::auth::Invalidated;
use presence_agent::shard::CommandRefusal;
use proto::v1::{self, SubscriptionState, Tile};
use tokio::sync::{Notify, Semaphore, mpsc};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::groups::addresses;
use crate::groups::api_link::{ApiLink, call, failure};

pub const MAX_PLACES: usize = 2_000;
/// Open questions about the people of all boards, so that billing has room for the requests of phones.
const QUESTIONS: usize = 64;
const RHYTHM: Duration = Duration::from_millis(250);
/// No event reports the rules of a domain, rules that begin or end, or new names. So all people are read at this interval.
const READ_ALL: Duration = Duration::from_secs(10);
/// For billing that reports no changes.
const AUTHORISE_AGAIN: Duration = Duration::from_secs(300);

/// Clones share the boards.
#[derive(Clone)]
pub struct Boards(Arc<Shared>);

struct Shared {
    /// By the main addresses of the people and of the readers.
    inboxes: Mutex<HashMap<PresentityKey, Vec<Arc<Inbox>>>>,
    room: Arc<Semaphore>,
    questions: Semaphore,
    began: Instant,
}

/// What has happened since a board has read.
#[derive(Default)]
struct Inbox {
    changed: Mutex<BTreeSet<PresentityKey>>,
    is_invalid: AtomicBool,
    woken: Notify,
}

struct Board {
    link: ApiLink,
    boards: Boards,
    inbox: Arc<Inbox>,
    reader: BoardReader,
    /// The served addresses, and for each its place in the request, its watch and its last tile.
    addresses: Vec<PresentityKey>,
    places: Vec<u32>,
    watches: Vec<Admission>,
    tiles: Vec<Option<Tile>>,
    /// The version of the roster from which all tiles have their names.
    named_at: Option<u64>,
    /// The positions in these lists by main address. The reader has an entry too.
    positions: BTreeMap<PresentityKey, Vec<usize>>,
}

impl Boards {
    pub fn new(max: usize) -> Boards {
        let (room, questions) =
            (Arc::new(Semaphore::new(max.min(Semaphore::MAX_PERMITS))), Semaphore::new(QUESTIONS));
        Boards(Arc::new(Shared { inboxes: Mutex::default(), room, questions, began: Instant::now() }))
    }

    pub fn handle_change(&self, key: &PresentityKey) {
        for inbox in self.0.inboxes.lock().get(key).into_iter().flatten() {
            inbox.changed.lock().insert(key.clone());
            inbox.woken.notify_one();
        }
    }

    /// Marks the people in these slots, whose changes may have been missed.
    pub fn handle_changes_in(&self, is_meant: impl Fn(Slot) -> bool) {
        let keys: Vec<_> =
            self.0.inboxes.lock().keys().filter(|key| is_meant(Slot::of(key))).cloned().collect();
        keys.iter().for_each(|key| self.handle_change(key));
    }

    pub fn handle_invalidated(&self, invalidated: &Invalidated) {
        let inboxes = self.0.inboxes.lock();
        let invalidate = |inbox: &Arc<Inbox>| {
            inbox.is_invalid.store(true, Ordering::Relaxed);
            inbox.woken.notify_one();
        };
        match invalidated {
            Invalidated::Accounts(accounts) => {
                accounts.iter().filter_map(|account| inboxes.get(account)).flatten().for_each(invalidate)
            }
            Invalidated::All => inboxes.values().flatten().for_each(invalidate),
            Invalidated::Gap => {}
        }
    }

    /// Busy boards read at the same moments, so that the agent takes their requests in batches, and their tiles share writes to the socket.
    fn until_next_turn(&self) -> Duration {
        RHYTHM - Duration::from_nanos((self.0.began.elapsed().as_nanos() % RHYTHM.as_nanos()) as u64)
    }
}

impl ApiLink {
    pub(crate) async fn open_board(
        &self,
        request: v1::FollowBoardRequest,
    ) -> Result<BoxStream<'static, Result<v1::BoardChanges, Status>>, Status> {
        let (api, count) = (self.api()?, request.presentities.len());
        if count > MAX_PLACES {
            return Err(Status::invalid_argument(format!(
                "the board has {count} people; the limit is {MAX_PLACES}"
            )));
        }
        let room = api.boards.0.room.clone().try_acquire_owned().map_err(|_| {
            metrics::counter!(crate::metrics::FULL, "bound" => "boards").increment(1);
            Status::resource_exhausted(
                "the limit of open boards is reached at this manager (`limits.boards`)",
            )
        })?;
        let (domains, mut places, mut addresses, mut tiles) =
            (api.domains()?, Vec::new(), Vec::new(), Vec::new());
        for (place, text) in (0..).zip(&request.presentities) {
            match addresses::presentity(text, &domains) {
                Ok(address) => {
                    places.push(place);
                    addresses.push(address);
                }
                Err(_) => tiles.push(Tile {
                    place,
                    subscription_state: state_name(SubscriptionState::Rejected),
                    ..Tile::default()
                }),
            }
        }
        let mut board = Board {
            link: self.clone(),
            boards: api.boards.clone(),
            inbox: Arc::default(),
            reader: self.board_reader(request.reader).await?,
            tiles: vec![None; places.len()],
            named_at: None,
            addresses,
            places,
            watches: Vec::new(),
            positions: BTreeMap::new(),
        };
        board.authorise().await?;
        tiles.extend(board.read((0..board.places.len()).collect()).await?);
        tiles.sort_by_key(|tile| tile.place);
        let (sender, changes) = mpsc::channel(1);
        tokio::spawn(async move {
            let _until_it_ends = room;
            tokio::select! {
                () = sender.closed() => {}
                status = board.follow(&sender) => drop(sender.send(Err(status)).await),
            }
        });
        Ok(stream::iter([Ok(v1::BoardChanges { tiles })]).chain(ReceiverStream::new(changes)).boxed())
    }

    pub(crate) async fn board_reader(&self, reader: Option<v1::BoardReader>) -> Result<BoardReader, Status> {
        Ok(match reader {
            None => BoardReader::Token,
            Some(reader) if reader.user.is_empty() => BoardReader::Colleague(reader.colleague_of.into()),
            Some(reader) => BoardReader::User(self.key(&reader.user).await?.0),
        })
    }

    /// Asks billing about each watch. Those in a lost group get the state `Unspecified`.
    pub(crate) async fn admissions(
        &self,
        reader: &BoardReader,
        addresses: &[PresentityKey],
    ) -> Result<Vec<Admission>, Status> {
        let api = self.api()?;
        let admit = |address: PresentityKey| async move {
            // A token needs only the owner of the address, which is known also while billing is silent.
            if *reader == BoardReader::Token {
                return Ok(Admission {
                    main: self.kept(address).await?.0,
                    billing: SubscriptionState::Active,
                    addresses: Vec::new(),
                });
            }
            let _turn = api.boards.0.questions.acquire().await;
            Ok(call!(
                self,
                api.demux.group_of(&address),
                ApiRequest::Admit(reader.clone(), address),
                Admitted(admission)
            ))
        };
        let admit = |main: PresentityKey| async move {
            admit(main.clone()).await.or_else(|error| match api.demux.is_lost(api.demux.group_of(&main)) {
                true => {
                    Ok(Admission { main, billing: SubscriptionState::Unspecified, addresses: Vec::new() })
                }
                false => Err(error),
            })
        };
        stream::iter(addresses.to_vec()).map(admit).buffered(QUESTIONS / 2).try_collect().await
    }

    /// Returns what the reader sees of each watch.
    pub(crate) async fn glances(
        &self,
        reader: &BoardReader,
        watches: &[Admission],
    ) -> Result<Vec<Glance>, Status> {
        let (api, mut unread, mut glances) = (self.api()?, Vec::from_iter(0..watches.len()), Vec::new());
        let unknown = |position| {
            (
                position,
                Glance {
                    granted: SubscriptionState::Unspecified,
                    status: None,
                    notes: Vec::new(),
                    since: None,
                },
            )
        };
        glances.extend(unread.extract_if(.., |position| is_undecided(&watches[*position])).map(unknown));
        while let Some(first) = unread.first() {
            let slots = api.demux.slots();
            let group_of = |position: usize| slots.group_of(Slot::of(&watches[position].main));
            let group = group_of(*first);
            let part: Vec<_> =
                unread.extract_if(.., |position| group_of(*position) == group).take(MAX_PLACES).collect();
            let asked = part.iter().map(|position| watches[*position].clone()).collect();
            match self.call(group, ApiRequest::Glance(reader.clone(), asked)).await? {
                ApiReply::Glanced(answers) => glances.extend(part.into_iter().zip(answers)),
                ApiReply::Refused(CommandRefusal::Moved)
                    if api.learns_of_split(|now| *now != slots).await =>
                {
                    unread.extend(part)
                }
                _ if api.demux.is_lost(group) => glances.extend(part.into_iter().map(unknown)),
                other => return Err(failure(other)),
            }
        }
        glances.sort_by_key(|(position, _)| *position);
        Ok(glances.into_iter().map(|(_, glance)| glance).collect())
    }
}

impl Board {
    /// Returns why the board ends.
    async fn follow(&mut self, sender: &mpsc::Sender<Result<v1::BoardChanges, Status>>) -> Status {
        let (mut read_at, mut authorise_at) = (Instant::now() + READ_ALL, Instant::now() + AUTHORISE_AGAIN);
        loop {
            tokio::select! {
                () = self.inbox.woken.notified() => {}
                () = sleep_until(read_at) => {}
            }
            let now = Instant::now();
            if self.inbox.is_invalid.swap(false, Ordering::Relaxed)
                || authorise_at <= now
                || read_at <= now && self.watches.iter().any(is_undecided)
            {
                // While billing is silent its last decisions hold, as for subscriptions.
                let wait = if self.authorise().await.is_ok() { AUTHORISE_AGAIN } else { READ_ALL };
                (read_at, authorise_at) = (now, now + wait);
            }
            let changed = std::mem::take(&mut *self.inbox.changed.lock());
            let positions = match read_at <= now {
                true => (0..self.places.len()).collect(),
                false => {
                    changed.iter().filter_map(|key| self.positions.get(key)).flatten().copied().collect()
                }
            };
            read_at = if read_at <= now { now + READ_ALL } else { read_at };
            match self.read(positions).await {
                Ok(tiles) if tiles.is_empty() => {}
                Ok(tiles) => drop(sender.send(Ok(v1::BoardChanges { tiles })).await),
                Err(status) => return status,
            }
            sleep(self.boards.until_next_turn()).await;
        }
    }

    async fn authorise(&mut self) -> Result<(), Status> {
        self.watches = self.link.admissions(&self.reader, &self.addresses).await?;
        self.named_at = None;
        self.unregister();
        for (position, watch) in self.watches.iter().enumerate() {
            self.positions.entry(watch.main.clone()).or_default().push(position);
        }
        if let BoardReader::User(user) = &self.reader {
            self.positions.entry(user.clone()).or_default();
        }
        let mut inboxes = self.boards.0.inboxes.lock();
        self.positions
            .keys()
            .for_each(|key| inboxes.entry(key.clone()).or_default().push(self.inbox.clone()));
        Ok(())
    }

    fn unregister(&mut self) {
        let mut inboxes = self.boards.0.inboxes.lock();
        for key in std::mem::take(&mut self.positions).into_keys() {
            let Some(of_key) = inboxes.get_mut(&key) else { continue };
            of_key.retain(|inbox| !Arc::ptr_eq(inbox, &self.inbox));
            if of_key.is_empty() {
                inboxes.remove(&key);
            }
        }
    }

    /// Returns the tiles at these positions that differ from the last ones.
    async fn read(&mut self, positions: Vec<usize>) -> Result<Vec<Tile>, Status> {
        let watches: Vec<_> = positions.iter().map(|position| self.watches[*position].clone()).collect();
        let (glances, api) = (self.link.glances(&self.reader, &watches).await?, self.link.api()?);
        let (served, mut changed) = (api.roster()?.served, Vec::new());
        let version = Some(served.roster.version());
        let has_names = self.named_at == version;
        if positions.iter().copied().eq(0..self.places.len()) {
            self.named_at = version;
        }
        for (position, glance) in positions.into_iter().zip(glances) {
            if has_names && self.tiles[position].as_ref().is_some_and(|tile| shows(tile, &glance)) {
                continue;
            }
            let mut tile = self.tile(&served, position, glance);
            // The history has no calls and no registrations, but the board sees them happen.
            if let Some(last) = self.tiles[position]
                .as_ref()
                .filter(|last| !last.status.is_empty() && !tile.status.is_empty())
            {
                tile.since = if last.status == tile.status { last.since } else { api.roster_time() };
            }
            if self.tiles[position].as_ref() != Some(&tile) {
                changed.push(self.tiles[position].insert(tile).clone());
            }
        }
        Ok(changed)
    }

    fn tile(&self, served: &Served, position: usize, glance: Glance) -> Tile {
        let (main, mut tile) = (&self.watches[position].main, Tile::default());
        (tile.place, tile.subscription_state) = (self.places[position], state_name(glance.granted));
        if matches!(glance.granted, SubscriptionState::Rejected | SubscriptionState::Unspecified) {
            return tile;
        }
        let is_known = match &self.reader {
            BoardReader::User(user) => served.tenant_of(user.domain()) == served.tenant_of(main.domain()),
            _ => true,
        };
        if let Some(person) = served.roster.present(main.as_str()).filter(|_| is_known) {
            (tile.number, tile.name, tile.department) =
                (people::number(&person), person.name, person.department);
        }
        let (status, since) =
            (glance.status.map_or("", |status| status.name()).to_owned(), glance.since.map_or(0, |at| at.0));
        Tile { owner: main.to_string(), status, notes: glance.notes, since, ..tile }
    }
}

/// Such a watch must not reach the gate.
pub(crate) fn is_undecided(watch: &Admission) -> bool {
    watch.billing == SubscriptionState::Unspecified
}

fn shows(tile: &Tile, glance: &Glance) -> bool {
    glance.status.is_some_and(|status| status.name() == tile.status) && glance.notes == tile.notes
}

impl Drop for Board {
    fn drop(&mut self) {
        self.unregister();
    }
}

pub(crate) fn state_name(granted: SubscriptionState) -> String {
    match granted {
        SubscriptionState::Active => "active",
        SubscriptionState::Pending => "pending",
        SubscriptionState::Rejected | SubscriptionState::Deactivated => "rejected",
        SubscriptionState::Unspecified => "unavailable",
    }
    .to_owned()
}
