//! A board: the one way in which pages and programs follow state at a manager (`Readers.FollowBoard`, `Presence.Watch`).
//!
//! A board is authorised once for each person, and again when billing reports a change. It reads the people whom a change has marked
//! (`routing::boards`), and sends the tiles that differ from the last ones. So a change that the rules hide causes no message.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use catalogue::{DomainTable, Tenancy};
use futures_util::future::try_join_all;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt, TryStreamExt, stream};
use placement::PresentityKey;
use presence::position::Position;
use presence_agent::api::{ApiRequest, BoardAdmission, BoardReader, Glance};
use presence_agent::shard::WatcherStatus;
use proto::v1::{self, Tile};
use reasons::Reason;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::call;
use crate::groups::addresses;
use crate::groups::api_link::ApiLink;
use crate::routing::boards::{BoardLimit, BoardMarks};
use crate::services::codec;
use crate::services::views::{MAX_PLACES, ReaderViews, is_undecided, no_majority, state_name};
use crate::wire::calls::{present_agent, present_call};

/// The most people of a board with documents.
const MAX_DOCUMENTS: usize = 32;
/// No event reports the rules of a domain, rules that begin or end, or new names. So all people are read at this interval.
const READ_ALL: Duration = Duration::from_secs(10);
/// The same for [`Content::Views`].
const READ_ALL_VIEWS: Duration = Duration::from_secs(3);
/// For billing that reports no changes.
const AUTHORISE_AGAIN: Duration = Duration::from_secs(300);

type Messages<T> = BoxStream<'static, Result<T, Status>>;

struct Board {
    views: ReaderViews,
    content: Content,
    marks: BoardMarks,
    /// The people in served domains.
    places: Vec<Place>,
    /// The indexes into `places` by main address.
    indexes: BTreeMap<PresentityKey, Vec<usize>>,
    /// The version of the catalogue from which all tiles have their names.
    named_at: Option<u64>,
}

/// What the tiles of a board have.
#[derive(Clone, Copy, PartialEq)]
enum Content {
    /// Status, name and "since", at most four times a second.
    Statuses,
    /// The document that the rules give the reader, at once.
    Views,
    /// The unfiltered document with its position, at once. The positions of different users cannot be compared, so each place
    /// keeps the user that its address had at first.
    States,
}

struct Place {
    /// The index in the request.
    number: u32,
    address: PresentityKey,
    /// The client has the state at this position already.
    after: Option<Position>,
    watch: BoardAdmission,
    sent: Option<Tile>,
}

/// Opens a board. The first message comes at once, and has every person whose state the client lacks.
pub async fn open(
    link: &ApiLink,
    request: v1::FollowBoardRequest,
) -> Result<Messages<v1::BoardChanges>, Status> {
    let api = link.api()?;
    let content = Content::of(&request)?;
    let (places, mut tiles) = places(&request, content, &api.domains()?)?;
    let mut board = Board {
        views: ReaderViews::of(link, request.reader).await?,
        content,
        marks: api.boards.register(),
        places,
        indexes: BTreeMap::new(),
        named_at: None,
    };
    if content == Content::States {
        let program = codec::program(request.program).map_err(rpc::invalid)?;
        board.authorise().await?;
        board.marks.count_as_program(&program, &api.demux.slots(), api.limits().followers).map_err(full)?;
    } else {
        board.marks.count_as_board().map_err(full)?;
        board.authorise().await?;
    }
    tiles.extend(board.read(board.all()).await?);
    tiles.sort_by_key(|tile| tile.place);

    let (sender, later) = mpsc::channel(1);
    runtime::spawn(async move {
        tokio::select! {
            () = sender.closed() => {}
            Err(status) = board.follow(&sender) => drop(sender.send(Err(status)).await),
        }
    });
    let all = stream::iter([Ok(tiles)]).chain(ReceiverStream::new(later));
    Ok(all.map_ok(move |tiles| v1::BoardChanges { tiles, with_states: request.with_states }).boxed())
}

/// Serves `Presence.Watch` by a board of one person.
pub async fn watch(
    link: &ApiLink,
    request: v1::WatchRequest,
) -> Result<Messages<v1::PresentityState>, Status> {
    let request = v1::FollowBoardRequest {
        reader: None,
        presentities: vec![request.presentity],
        with_states: true,
        after: vec![request.after],
        program: request.program,
    };
    let state_in = |mut changes: v1::BoardChanges| {
        changes.tiles.pop().map(|tile| tile.state.ok_or_else(no_majority)).transpose()
    };
    let mut changes = open(link, request).await?;
    let first = state_in(changes.try_next().await?.unwrap_or_default())?;
    let later = changes.try_filter_map(move |changes| std::future::ready(state_in(changes)));
    Ok(stream::iter(first.map(Ok)).chain(later).boxed())
}

impl Content {
    fn of(request: &v1::FollowBoardRequest) -> Result<Content, Status> {
        let (content, max) = match (request.with_states, &request.reader) {
            (false, _) => (Content::Statuses, MAX_PLACES),
            (true, Some(_)) => (Content::Views, MAX_DOCUMENTS),
            (true, None) => (Content::States, MAX_DOCUMENTS),
        };
        let count = request.presentities.len();
        if count > max {
            return Err(rpc::invalid(
                Reason::from(format!("the board has {count} people")).and(reasons::limit(&max)),
            ));
        }
        Ok(content)
    }
}

/// Returns the places of the served addresses, and the tiles that reject the other addresses.
fn places(
    request: &v1::FollowBoardRequest,
    content: Content,
    domains: &DomainTable,
) -> Result<(Vec<Place>, Vec<Tile>), Status> {
    let mut places = Vec::new();
    let mut rejected = Vec::new();
    for (number, text) in (0..).zip(&request.presentities) {
        let after = request.after.get(number as usize).filter(|_| content == Content::States);
        let after = codec::position(after.map_or("", String::as_str)).map_err(rpc::invalid)?;
        match addresses::presentity(text, domains) {
            Ok(address) => {
                let watch = BoardAdmission {
                    main: address.clone(),
                    billing: WatcherStatus::Undecided,
                    addresses: Vec::new(),
                };
                places.push(Place { number, address, after, watch, sent: None });
            }
            Err(reason) if content == Content::States => return Err(rpc::invalid(reason)),
            Err(_) => rejected.push(blank_tile(number, WatcherStatus::Rejected)),
        }
    }
    Ok((places, rejected))
}

impl Board {
    /// Sends changed tiles until a read fails.
    async fn follow(&mut self, sender: &mpsc::Sender<Result<Vec<Tile>, Status>>) -> Result<!, Status> {
        let interval = if self.content == Content::Views { READ_ALL_VIEWS } else { READ_ALL };
        let mut read_at = Instant::now() + interval;
        let mut authorise_at = Instant::now() + AUTHORISE_AGAIN;
        let mut glance_at = Instant::now();
        loop {
            if self.content != Content::Statuses && glance_at <= Instant::now() {
                glance_at = Instant::now() + READ_ALL;
                self.count_as_watcher().await?;
            }
            let _ = timeout_at(read_at, self.marks.wait()).await;
            let now = Instant::now();
            let changed = self.marks.take_changed();
            let mut due = if read_at <= now { self.all() } else { self.indexes_of(&changed) };
            let is_outdated =
                self.content != Content::States && (self.marks.take_invalidated() || authorise_at <= now);
            if is_outdated || due.iter().any(|index| is_undecided(&self.places[*index].watch)) {
                // While billing is silent its last decisions hold, as for subscriptions.
                let is_complete = self.authorise().await.unwrap_or(false);
                let wait = if is_complete { AUTHORISE_AGAIN } else { interval };
                authorise_at = now + wait;
                due = self.all();
            }
            if due.len() == self.places.len() {
                read_at = now + interval;
            }
            let tiles = self.read(due).await?;
            if !tiles.is_empty() {
                // The caller notices that the client has gone.
                let _ = sender.send(Ok(tiles)).await;
            }
            if self.content == Content::Statuses {
                sleep(self.views.link.api()?.boards.until_next_turn()).await;
            }
        }
    }

    /// Makes the leaders subscribe to the people at their PBX. A glance does that, but the read of a document does not, because single
    /// requests read documents too.
    async fn count_as_watcher(&self) -> Result<(), Status> {
        let api = self.views.link.api()?;
        let watches = self.places.iter().map(|place| &place.watch);
        let at_pbx: Vec<_> =
            watches.filter(|watch| api.pbx_of(watch.main.domain()).is_some()).cloned().collect();
        // The next read reports a failure.
        let _ = self.views.glance(&at_pbx).await;
        Ok(())
    }

    /// Returns whether billing has answered for all people. The other people keep their last decision.
    async fn authorise(&mut self) -> Result<bool, Status> {
        let addresses = self.places.iter().map(|place| place.address.clone()).collect();
        let watches = self.views.admit_all(addresses).await?;
        let is_complete = watches.iter().all(Option::is_some);
        self.named_at = None;
        self.indexes.clear();
        for (index, (place, watch)) in self.places.iter_mut().zip(watches).enumerate() {
            let may_change = self.content != Content::States || is_undecided(&place.watch);
            if let Some(watch) = watch.filter(|_| may_change) {
                place.watch = watch;
            }
            self.indexes.entry(place.watch.main.clone()).or_default().push(index);
        }
        let mut people: BTreeSet<_> = self.indexes.keys().cloned().collect();
        // A change of the reader's account concerns every watch.
        if let BoardReader::User(user) = &self.views.reader {
            people.insert(user.clone());
        }
        self.marks.set_people(people);
        Ok(is_complete)
    }

    fn all(&self) -> Vec<usize> {
        (0..self.places.len()).collect()
    }

    fn indexes_of(&self, people: &BTreeSet<PresentityKey>) -> Vec<usize> {
        people.iter().filter_map(|key| self.indexes.get(key)).flatten().copied().collect()
    }

    /// Returns the tiles at these indexes that differ from the last ones.
    async fn read(&mut self, indexes: Vec<usize>) -> Result<Vec<Tile>, Status> {
        let tiles = match self.content {
            Content::Statuses => self.read_statuses(&indexes).await?,
            Content::Views | Content::States => {
                try_join_all(indexes.iter().map(|index| self.read_document(&self.places[*index]))).await?
            }
        };
        let mut changed = Vec::new();
        for (index, tile) in indexes.into_iter().zip(tiles) {
            let sent = &mut self.places[index].sent;
            if tile.is_some() && tile != *sent {
                sent.clone_from(&tile);
                changed.extend(tile);
            }
        }
        // A stream of states cannot show "unknown", and another manager may still reach the groups. One known person keeps the board
        // open, so that a lost group does not silence the people of other groups.
        let is_unknown = |place: &Place| place.sent.as_ref().is_some_and(|tile| tile.state.is_none());
        if self.content == Content::States && !changed.is_empty() && self.places.iter().all(is_unknown) {
            return Err(no_majority());
        }
        Ok(changed)
    }

    /// Returns `None` if the client has this state or a newer state.
    async fn read_document(&self, place: &Place) -> Result<Option<Tile>, Status> {
        let (granted, state) = self.views.show(place.watch.clone()).await?;
        self.check_key(&place.watch.main).await?;
        if let (Some(state), Some(after)) = (&state, place.after)
            && !state.is_news_after(after)
        {
            return Ok(None);
        }
        Ok(Some(Tile { state: state.map(codec::state), ..blank_tile(place.number, granted) }))
    }

    /// Ends the board when the state under a key of level 1 has moved to its present key. The client would take the move for a removal.
    async fn check_key(&self, key: &PresentityKey) -> Result<(), Status> {
        if key.renamed().is_none() {
            return Ok(());
        }
        let group = self.views.link.api()?.demux.group_of(key);
        if call!(self.views.link, group, ApiRequest::HasState(key.clone()), HasState(has_state)) {
            return Ok(());
        }
        Err(Status::unavailable("the state of the presentity has moved to its present name; call again"))
    }

    /// Returns `None` for a tile that has certainly not changed.
    async fn read_statuses(&mut self, indexes: &[usize]) -> Result<Vec<Option<Tile>>, Status> {
        let watches: Vec<_> = indexes.iter().map(|index| self.places[*index].watch.clone()).collect();
        let glances = self.views.glance(&watches).await?;
        let api = self.views.link.api()?;
        let tenancy = api.catalogue()?.tenancy;
        let version = Some(tenancy.catalogue.version());
        let has_names = self.named_at == version;
        if indexes.len() == self.places.len() {
            self.named_at = version;
        }
        let now = api.catalogue_time();
        let tiles = indexes.iter().zip(glances).map(|(index, mut glance)| {
            let place = &self.places[*index];
            if glance.is_forwarded {
                let domain = place.watch.main.domain();
                glance.is_forwarded = !self.views.link.ruled_domains().are_bypassed(
                    domain,
                    api.pbx_of(domain),
                    glance.has_phone,
                );
            }
            glance.is_forwarded |= glance.is_forwarded_at_pbx;
            let is_unchanged = has_names && place.shows(&glance);
            (!is_unchanged).then(|| place.status_tile(&self.views.reader, &tenancy, glance, now))
        });
        Ok(tiles.collect())
    }
}

impl Place {
    fn shows(&self, glance: &Glance) -> bool {
        let (Some(sent), Some(status)) = (&self.sent, glance.status) else { return false };
        sent.status == status.name()
            && sent.notes == glance.notes
            && sent.until == glance.until.map_or(0, |at| at.0)
            && sent.is_forwarded == glance.is_forwarded
            && sent.agent == glance.agent.as_ref().map(present_agent)
            && sent.calls == glance.calls.iter().map(present_call).collect::<Vec<_>>()
    }

    fn status_tile(&self, reader: &BoardReader, tenancy: &Tenancy, glance: Glance, now: u64) -> Tile {
        let mut tile = blank_tile(self.number, glance.granted);
        if matches!(glance.granted, WatcherStatus::Rejected | WatcherStatus::Undecided) {
            return tile;
        }
        let main = &self.watch.main;
        tile.owner = main.to_string();
        let is_colleague = |person: &v1::Person| match reader {
            BoardReader::User(user) => tenancy.is_colleague(user.as_str(), person),
            BoardReader::Colleague(_) | BoardReader::Token => true,
        };
        if let Some(person) = tenancy.catalogue.present(main.as_str()).filter(is_colleague) {
            tile.number = catalogue::number(&person);
            tile.name = person.name;
            tile.department = person.department;
        }
        let Some(status) = glance.status else { return tile };
        // The history has no calls and no registrations, but the board sees them happen.
        let since = match &self.sent {
            Some(sent) if sent.status == status.name() => sent.since,
            Some(sent) if !sent.status.is_empty() => now,
            _ => glance.since.map_or(0, |at| at.0),
        };
        Tile {
            status: status.name().to_owned(),
            notes: glance.notes,
            since,
            until: glance.until.map_or(0, |at| at.0),
            calls: glance.calls.iter().map(present_call).collect(),
            is_forwarded: glance.is_forwarded,
            agent: glance.agent.as_ref().map(present_agent),
            ..tile
        }
    }
}

fn blank_tile(place: u32, granted: WatcherStatus) -> Tile {
    Tile { place, subscription_state: state_name(granted), ..Tile::default() }
}

fn full(limit: BoardLimit) -> Status {
    let bound = match limit {
        BoardLimit::Boards => "boards",
        BoardLimit::Programs => "followers",
    };
    metrics::counter!(crate::metrics::FULL, "bound" => bound).increment(1);
    Status::resource_exhausted(limit.to_string())
}
