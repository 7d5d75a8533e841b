//! What a visitor sees of some people, and the event stream that keeps a page up to date.
//!
//! A stream begins with all people, so a page is right after each reconnection without any memory of the server. Then it sends a
//! person only if what the visitor sees has changed, so a change that the rules hide causes no event. The beat lets the page notice a
//! dead connection, and reports whether the managers answer. A stream ends with its session, or when the rights of the session change.
//!
//! When the link to a PBX is lost, the managers drop what that PBX has reported, and its people become unreachable. That says nothing
//! about their phones, so a board shows these people as unknown.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api::clients::caller::Caller;
use api::clients::rights::Rights;
use api::clients::throttle::RequestKind;
use api::error::ApiResult;
use api::follow::Outage;
use api::follow::board::{SeenPerson, StatusBoard};
use api::managers::readers::RECHECK;
use axum::body::{Body, Bytes};
use axum::http::header;
use axum::response::IntoResponse;
use futures_util::{StreamExt, stream};
use placement::PresentityKey;
use presence::status::Status;
use proto::v1;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep_until};

use super::Pages;
use super::language::{Language, t};
use super::pbx_outages::{MAX_AGE, MAX_AGE_IN_DOUBT};
use super::session::unix_now;
use super::tile::Shown;
use super::visitor::{Answer, Fields, Visitor, lasts, no_log_in};

/// How long a page waits for the first statuses.
const FIRST_TILES_TIMEOUT: Duration = Duration::from_millis(1500);
/// The interval of beats. A page reconnects after three missing ones.
const BEAT: Duration = Duration::from_secs(15);
/// What a beat reports while nothing fails.
const CURRENT: &str = "current";
const PBX_DOWN: &str = "pbx-down";
/// The longest stream, in seconds. The browser reconnects, and the session is checked and renewed.
const LONGEST: u64 = 3600;
/// The range of the reconnection time in milliseconds, so that not all pages reconnect at once.
const RETRY_RANGE: std::ops::Range<u64> = 500..3_000;

/// People with their statuses, as one visitor sees them.
pub struct Board {
    /// In the order of the addresses.
    pub shown: Vec<Shown>,
    /// The places of the people whom the visitor could not see when the board was opened.
    pub hidden: BTreeSet<usize>,
    pub statuses: StatusBoard,
    slots: Vec<PresentityKey>,
    /// The domains whose PBX concerns the visitor.
    pbx_domains: BTreeSet<String>,
    /// Those of `pbx_domains` whose PBX is not reached.
    down_domains: BTreeSet<String>,
    /// That of the request, because a stream runs outside the task of its request.
    language: Language,
}

impl Board {
    /// Opens a board for a request that was counted. A person whose status does not arrive in time is shown as unknown.
    /// `slots` are those of the addresses that are parking slots.
    pub async fn open(
        pages: &Pages,
        caller: &Caller,
        people: Arc<[PresentityKey]>,
        slots: Vec<PresentityKey>,
    ) -> ApiResult<Board> {
        let statuses = StatusBoard::open_within(FIRST_TILES_TIMEOUT, &pages.service, caller, people).await?;
        let pbx_domains = pbx_domains(pages, caller, &statuses.people);
        let max_age = if suggests_outage(&statuses) { MAX_AGE_IN_DOUBT } else { MAX_AGE };
        let down_domains = pages.pbx_outages.among(&pages.service, &pbx_domains, max_age).await;
        let places = 0..statuses.people.len();
        let hidden = places.clone().filter(|place| statuses.seen[*place] == SeenPerson::Hidden).collect();
        let language = Language::current();
        let mut board =
            Board { shown: Vec::new(), hidden, statuses, slots, pbx_domains, down_domains, language };
        board.shown = places.map(|place| board.shown_at(place)).collect();
        Ok(board)
    }

    /// Answers with the event stream. With the parameter `once` the stream ends after its first event, for pages that poll. A page
    /// that names another `session` than the browser's is refused. With `pbx` the beats report an outage of the PBX.
    pub fn events(self, visitor: Visitor, query: &Fields) -> Answer {
        if !["", &visitor.session_name()].contains(&query.get("session")) {
            return Err(no_log_in().into());
        }
        let visible = self.shown.iter().enumerate().filter(|(place, _)| !self.hidden.contains(place));
        let all = event("all", visible.map(|(_, shown)| shown));
        let mut first = format!("retry: {}\n{all}", rand::random_range(RETRY_RANGE));
        let reports_pbx = query.has("pbx");
        let mut reported = CURRENT;
        if reports_pbx && !self.down_domains.is_empty() {
            reported = PBX_DOWN;
            first.push_str(&beat(reported));
        }
        let first = Bytes::from(first);
        let headers = [(header::CONTENT_TYPE.as_str(), "text/event-stream"), ("x-accel-buffering", "no")];
        if !query.get("once").is_empty() {
            return Ok((headers, first).into_response());
        }
        let (now, lifetime) = (Instant::now(), visitor.session.seconds_left(unix_now()).min(LONGEST));
        let doubt = if suggests_outage(&self.statuses) { RECHECK * 2 } else { Duration::ZERO };
        let live = Live {
            _permit: visitor.pages.service.streams.admit_board()?,
            visitor,
            board: self,
            beat_at: now + BEAT,
            reported,
            reports_pbx,
            doubt_ends_at: now + doubt,
            recheck_at: now + RECHECK,
            ends_at: now + Duration::from_secs(lifetime),
        };
        let changes = stream::unfold(live, async |mut live| Some((Bytes::from(live.next().await?), live)));
        let events = stream::iter([first]).chain(changes).map(Ok::<_, !>);
        Ok((headers, Body::from_stream(events)).into_response())
    }

    /// Shows these places anew, and returns those that look different. `None` if the board has other people than its page.
    fn update(&mut self, places: Vec<usize>) -> Option<Vec<usize>> {
        let mut changed = Vec::new();
        for place in places {
            let shown = self.language.within(|| self.shown_at(place));
            if self.hidden.contains(&place) || shown.who != self.shown[place].who {
                return None;
            }
            if shown != self.shown[place] {
                self.shown[place] = shown;
                changed.push(place);
            }
        }
        Some(changed)
    }

    /// Returns whether a status at these places suggests that the link to a PBX was lost or repaired.
    fn contradicts_pbxs(&self, places: &[usize]) -> bool {
        places.iter().any(|place| {
            let SeenPerson::Visible(_, tile) = &self.statuses.seen[*place] else { return false };
            is_unreachable(tile) != self.has_lost_pbx(*place)
        })
    }

    /// Reads which PBXs are down. Returns the places to show again: all visible places after a change, and otherwise none.
    async fn check_pbxs(&mut self, pages: &Pages, max_age: Duration) -> Vec<usize> {
        let down_domains = pages.pbx_outages.among(&pages.service, &self.pbx_domains, max_age).await;
        if down_domains == self.down_domains {
            return Vec::new();
        }
        self.down_domains = down_domains;
        (0..self.shown.len()).filter(|place| !self.hidden.contains(place)).collect()
    }

    fn has_lost_pbx(&self, place: usize) -> bool {
        self.down_domains.contains(self.statuses.people[place].domain())
    }

    fn shown_at(&self, place: usize) -> Shown {
        let who = &self.statuses.people[place];
        let unknown = |why| Shown::unknown(who, t(why).to_string());
        match &self.statuses.seen[place] {
            SeenPerson::Visible(main, tile) => {
                let shown = if self.slots.contains(who) {
                    Shown::of_slot(main, tile.clone())
                } else {
                    Shown::of_tile(main, tile.clone())
                };
                if is_unreachable(tile) && self.has_lost_pbx(place) { shown.without_status() } else { shown }
            }
            SeenPerson::Pending(tile) => unknown("tile-pending").named(tile.clone()),
            SeenPerson::Hidden => unknown("tile-hidden"),
            SeenPerson::Foreign => unknown("tile-foreign"),
            SeenPerson::Unavailable => unknown("tile-unreachable"),
            SeenPerson::Awaited => match self.statuses.outage() {
                None => unknown("tile-awaited"),
                Some(Outage::Unreachable) => unknown("tile-unreachable"),
                Some(Outage::TooManyBoards) => unknown("tile-too-many"),
            },
        }
    }

    fn event_about(&self, places: &[usize]) -> String {
        event("some", places.iter().map(|place| &self.shown[*place]))
    }
}

/// Returns the domains whose PBX concerns a visitor. A board may have people of another tenant, whose outages the visitor must not see.
fn pbx_domains(pages: &Pages, caller: &Caller, people: &[PresentityKey]) -> BTreeSet<String> {
    let Some(rights) = &caller.rights else { return BTreeSet::new() };
    let is_operator = *rights == Rights::Everything;
    let mut domains = BTreeSet::new();
    for person in people {
        if is_operator || rights.has_domain(person.domain()) {
            domains.insert(person.domain().to_owned());
        }
    }
    if !is_operator {
        let example = pages.service.addresses.example(caller, "user");
        domains.insert(catalogue::domain_of(&example).to_owned());
    }
    domains
}

/// Returns whether most people of a board are unreachable, as after the loss of a link.
fn suggests_outage(board: &StatusBoard) -> bool {
    let is_lost = |seen: &&SeenPerson| matches!(seen, SeenPerson::Visible(_, tile) if is_unreachable(tile));
    2 * board.seen.iter().filter(is_lost).count() > board.seen.len()
}

fn is_unreachable(tile: &v1::Tile) -> bool {
    Status::parse(&tile.status).is_none_or(|status| status == Status::Unreachable)
}

/// The event stream of one page.
struct Live {
    visitor: Visitor,
    board: Board,
    beat_at: Instant,
    /// What the last beat reported. A change is reported at the next check of the session.
    reported: &'static str,
    /// The beats report an outage of a PBX.
    reports_pbx: bool,
    /// Until then the stream uses only a fresh state of the PBXs.
    doubt_ends_at: Instant,
    recheck_at: Instant,
    ends_at: Instant,
    _permit: OwnedSemaphorePermit,
}

impl Live {
    /// Returns the next event; `None` at the end. The browser then reconnects, and loads the page again if its people differ.
    async fn next(&mut self) -> Option<String> {
        if self.ends_at <= Instant::now() {
            return None;
        }
        let pages = Arc::clone(&self.visitor.pages);
        let service = &pages.service;
        loop {
            tokio::select! {
                biased;
                () = service.closing.cancelled() => return None,
                () = sleep_until(self.ends_at.min(self.beat_at).min(self.recheck_at)) => {
                    let now = Instant::now();
                    if now >= self.ends_at {
                        return None;
                    }
                    let max_age = if now < self.doubt_ends_at { MAX_AGE_IN_DOUBT } else { MAX_AGE };
                    let affected = self.board.check_pbxs(&pages, max_age).await;
                    let changed = self.board.update(affected)?;
                    if !changed.is_empty() {
                        // The timer is still due, so the beat follows at once.
                        return Some(self.board.event_about(&changed));
                    }
                    let state = if !service.managers.any_serving() || self.board.statuses.outage().is_some() {
                        "outdated"
                    } else if self.reports_pbx && !self.board.down_domains.is_empty() {
                        PBX_DOWN
                    } else {
                        CURRENT
                    };
                    if now >= self.beat_at || state != self.reported {
                        self.beat_at = now + BEAT;
                        self.reported = state;
                        return Some(beat(state));
                    }
                    // The stream lasts while the check fails, as a subscription does.
                    let Visitor { caller, session, .. } = &self.visitor;
                    if !lasts(&pages, RequestKind::Read, caller, session).await.unwrap_or(true) {
                        // The browser learns of the end when it reconnects.
                        self.ends_at = now;
                        return Some("retry: 100\n\n".to_owned());
                    }
                    self.recheck_at = Instant::now() + RECHECK;
                }
                places = self.board.statuses.changes() => {
                    let mut affected = Vec::new();
                    if self.board.contradicts_pbxs(&places) {
                        affected = self.board.check_pbxs(&pages, MAX_AGE_IN_DOUBT).await;
                        // Each group reports the state of its link by itself, and perhaps after the statuses. So an unchanged state is
                        // read again soon. A changed state needs its beat at once.
                        let delay = if affected.is_empty() { MAX_AGE_IN_DOUBT } else { Duration::ZERO };
                        let now = Instant::now();
                        self.recheck_at = self.recheck_at.min(now + delay);
                        self.doubt_ends_at = now + RECHECK * 2;
                    }
                    let changed = self.board.update([places, affected].concat())?;
                    if !changed.is_empty() {
                        return Some(self.board.event_about(&changed));
                    }
                }
            }
        }
    }
}

fn beat(state: &str) -> String {
    format!("event: beat\ndata: {state}\n\n")
}

fn event<'s>(name: &str, people: impl Iterator<Item = &'s Shown>) -> String {
    // Serialisation of this type cannot fail.
    let people = serde_json::to_string(&people.collect::<Vec<_>>()).unwrap_or_default();
    format!("event: {name}\ndata: {people}\n\n")
}
