//! What a visitor sees of some people, and the event stream that keeps a page up to date.
//!
//! A stream begins with all people, so a page is right after each reconnection without any memory of the server. Then it sends a
//! person only if what the visitor sees has changed, so a change that the rules hide causes no event. The beat lets the page notice a
//! dead connection, and reports whether the managers answer. A stream ends with its session, or when the rights of the session change.

use std::collections::BTreeSet;
use std::convert::Infallible;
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
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep_until};

use super::Pages;
use super::language::{Language, t};
use super::session::unix_now;
use super::tile::Shown;
use super::visitor::{Answer, Fields, Visitor, lasts, no_log_in};

/// How long a page waits for the first statuses.
const FIRST_TILES_TIMEOUT: Duration = Duration::from_millis(1500);
/// The interval of beats. A page reconnects after three missing ones.
const BEAT: Duration = Duration::from_secs(15);
/// What a beat reports while nothing fails.
const CURRENT: &str = "current";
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
        let places = 0..statuses.people.len();
        let hidden = places.clone().filter(|place| statuses.seen[*place] == SeenPerson::Hidden).collect();
        let shown = places.map(|place| shown_at(&statuses, &slots, place)).collect();
        Ok(Board { shown, hidden, statuses, slots, language: Language::current() })
    }

    /// Answers with the event stream. With the parameter `once` the stream ends after its first event, for pages that poll. A page
    /// that names another `session` than the browser's is refused. With `pbx` the beats report an outage of the PBX.
    pub fn events(self, visitor: Visitor, query: &Fields) -> Answer {
        if !["", &visitor.session_name()].contains(&query.get("session")) {
            return Err(no_log_in().into());
        }
        let visible = self.shown.iter().enumerate().filter(|(place, _)| !self.hidden.contains(place));
        let all = event("all", visible.map(|(_, shown)| shown));
        let first = Bytes::from(format!("retry: {}\n{all}", rand::random_range(RETRY_RANGE)));
        let headers = [(header::CONTENT_TYPE.as_str(), "text/event-stream"), ("x-accel-buffering", "no")];
        if !query.get("once").is_empty() {
            return Ok((headers, first).into_response());
        }
        let (now, lifetime) = (Instant::now(), visitor.session.seconds_left(unix_now()).min(LONGEST));
        // A board may have people of another tenant, whose PBX does not concern the visitor.
        let pbx_domain = match &visitor.caller.rights {
            _ if !query.has("pbx") => None,
            None => None,
            Some(Rights::Everything) => self.statuses.people.first().map(|first| first.domain().to_owned()),
            Some(_) => Some(
                catalogue::domain_of(&visitor.pages.service.addresses.example(&visitor.caller, "user"))
                    .to_owned(),
            ),
        };
        let live = Live {
            pbx_domain,
            _permit: visitor.pages.service.streams.admit_board()?,
            visitor,
            board: self,
            beat_at: now + BEAT,
            reported: CURRENT,
            recheck_at: now + RECHECK,
            ends_at: now + Duration::from_secs(lifetime),
        };
        let changes = stream::unfold(live, async |mut live| Some((Bytes::from(live.next().await?), live)));
        let events = stream::iter([first]).chain(changes).map(Ok::<_, Infallible>);
        Ok((headers, Body::from_stream(events)).into_response())
    }

    /// Shows these places anew, and returns those that look different. `None` if the board has other people than its page.
    fn update(&mut self, places: Vec<usize>) -> Option<Vec<usize>> {
        let mut changed = Vec::new();
        for place in places {
            let shown = self.language.within(|| shown_at(&self.statuses, &self.slots, place));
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
}

fn shown_at(board: &StatusBoard, slots: &[PresentityKey], place: usize) -> Shown {
    let unknown = |why| Shown::unknown(&board.people[place], t(why).to_string());
    match &board.seen[place] {
        SeenPerson::Visible(main, tile) if slots.contains(&board.people[place]) => {
            Shown::of_slot(main, tile.clone())
        }
        SeenPerson::Visible(main, tile) => Shown::of_tile(main, tile.clone()),
        SeenPerson::Pending(tile) => unknown("tile-pending").named(tile.clone()),
        SeenPerson::Hidden => unknown("tile-hidden"),
        SeenPerson::Foreign => unknown("tile-foreign"),
        SeenPerson::Unavailable => unknown("tile-unreachable"),
        SeenPerson::Awaited => match board.outage() {
            None => unknown("tile-awaited"),
            Some(Outage::Unreachable) => unknown("tile-unreachable"),
            Some(Outage::TooManyBoards) => unknown("tile-too-many"),
        },
    }
}

/// The event stream of one page.
struct Live {
    visitor: Visitor,
    board: Board,
    beat_at: Instant,
    /// What the last beat reported. A change is reported at the next check of the session.
    reported: &'static str,
    /// The beats report an outage of the PBX of this domain.
    pbx_domain: Option<String>,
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
        let service = &self.visitor.pages.service;
        loop {
            tokio::select! {
                biased;
                () = service.closing.cancelled() => return None,
                () = sleep_until(self.ends_at.min(self.beat_at).min(self.recheck_at)) => {
                    let now = Instant::now();
                    if now >= self.ends_at {
                        return None;
                    }
                    let is_current = service.managers.any_serving() && self.board.statuses.outage().is_none();
                    let state = match &self.pbx_domain {
                        _ if !is_current => "outdated",
                        Some(domain) if self.visitor.pages.pbx_outages.affect(service, domain).await => "pbx-down",
                        _ => CURRENT,
                    };
                    if now >= self.beat_at || state != self.reported {
                        self.beat_at = now + BEAT;
                        self.reported = state;
                        return Some(format!("event: beat\ndata: {state}\n\n"));
                    }
                    // The stream lasts while the check fails, as a subscription does.
                    let Visitor { pages, caller, session, .. } = &self.visitor;
                    if !lasts(pages, RequestKind::Read, caller, session).await.unwrap_or(true) {
                        // The browser learns of the end when it reconnects.
                        self.ends_at = now;
                        return Some("retry: 100\n\n".to_owned());
                    }
                    self.recheck_at = Instant::now() + RECHECK;
                }
                places = self.board.statuses.changes() => {
                    let changed = self.board.update(places)?;
                    if !changed.is_empty() {
                        return Some(event("some", changed.iter().map(|place| &self.board.shown[*place])));
                    }
                }
            }
        }
    }
}

fn event<'s>(name: &str, people: impl Iterator<Item = &'s Shown>) -> String {
    // Serialisation of this type cannot fail.
    let people = serde_json::to_string(&people.collect::<Vec<_>>()).unwrap_or_default();
    format!("event: {name}\ndata: {people}\n\n")
}
