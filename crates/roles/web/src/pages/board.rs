//! What a visitor sees of some people, and the event stream that keeps a page up to date.
//!
//! A stream begins with all people, so a page is right after each reconnection without any memory of the server. Then it sends a
//! person only if what the visitor sees has changed, so a change that the rules hide causes no event. The beat lets the page notice a
//! dead connection, and reports whether the managers answer. A stream ends with its session, or when the rights of the session change.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::header;
use axum::response::IntoResponse;
use futures_util::{StreamExt, stream};
use placement::PresentityKey;
use proto::{Right, v1};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::Pages;
use super::hub::{Feed, Tiles};
use super::session::unix_now;
use super::view::Shown;
use super::visitor::{Answer, Fields, Visitor, lasts};
use crate::caller::Caller;
use crate::error::ApiError;
use crate::readers::RECHECK;
use crate::rights::Rights;
use crate::throttle::RequestKind;

/// How long a page waits for the first statuses.
const PATIENCE: Duration = Duration::from_millis(1500);
/// The interval of beats. A page reconnects after three missing ones.
const BEAT: Duration = Duration::from_secs(15);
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
    people: Arc<[PresentityKey]>,
    sight: Sight,
    feed: Feed,
}

/// What limits the view of a visitor.
enum Sight {
    /// The manager applies the rules of each person.
    Rules,
    /// A token shows the whole state of the people that it covers.
    Token(Rights),
    /// Open reading shows every state, and nothing of the directory.
    Open,
}

impl Board {
    /// Opens a board for a request that was counted. A person whose status does not arrive in time is shown as unknown.
    pub async fn open(
        pages: &Pages,
        caller: &Caller,
        people: Arc<[PresentityKey]>,
    ) -> Result<Board, ApiError> {
        let reader = caller.reader();
        let sight = match (&reader, &caller.rights) {
            (Some(_), _) => Sight::Rules,
            (None, Some(rights)) => Sight::Token(rights.clone()),
            (None, None) => Sight::Open,
        };
        if let (Sight::Open, Some(person)) = (&sight, people.first()) {
            pages.service.authorize(Right::ReadState, caller, person).await?;
        }
        let feed = pages.hub.follow(reader, people.clone());
        let (mut tiles, deadline) = (Tiles::new(), Instant::now() + PATIENCE);
        while tiles.len() < people.len()
            && let Ok(more) = timeout_at(deadline, feed.next()).await
        {
            tiles.extend(more);
        }
        let why = feed.outage().unwrap_or("no answer yet");
        let (mut shown, mut hidden) = (Vec::with_capacity(people.len()), BTreeSet::new());
        for (place, person) in people.iter().enumerate() {
            let seen = match tiles.remove(&place) {
                Some(tile) => sight.of(person, tile),
                None => Some(Shown::unknown(person, why)),
            };
            hidden.extend(seen.is_none().then_some(place));
            shown.push(seen.unwrap_or_else(|| not_visible(person)));
        }
        Ok(Board { shown, hidden, people, sight, feed })
    }

    /// Answers with the event stream. With the parameter `once` the stream ends after its first event, for pages that poll. A page
    /// that names another `session` than the browser's is refused.
    pub fn events(self, pages: Arc<Pages>, visitor: Visitor, query: &Fields) -> Answer {
        if !["", &visitor.session_name()].contains(&query.get("session")) {
            return Err(super::wall::no_log_in().into());
        }
        let visible = self.shown.iter().enumerate().filter(|(place, _)| !self.hidden.contains(place));
        let all = event("all", visible.map(|(_, shown)| shown));
        let first = Bytes::from(format!("retry: {}\n{all}", rand::random_range(RETRY_RANGE)));
        let headers = [(header::CONTENT_TYPE.as_str(), "text/event-stream"), ("x-accel-buffering", "no")];
        if !query.get("once").is_empty() {
            return Ok((headers, first).into_response());
        }
        let (now, lifetime) = (Instant::now(), visitor.session.seconds_left(unix_now()).min(LONGEST));
        let live = Live {
            _permit: pages.hub.admit()?,
            pages,
            visitor,
            board: self,
            beat_at: now + BEAT,
            was_current: true,
            recheck_at: now + RECHECK,
            ends_at: now + Duration::from_secs(lifetime),
        };
        let changes = stream::unfold(live, async |mut live| Some((Bytes::from(live.next().await?), live)));
        let events = stream::iter([first]).chain(changes).map(Ok::<_, Infallible>);
        Ok((headers, Body::from_stream(events)).into_response())
    }

    /// Stores new tiles, and returns the places that look different. `None` if the board has other people than its page.
    fn update(&mut self, tiles: Tiles) -> Option<Vec<usize>> {
        let mut changed = Vec::new();
        for (place, tile) in tiles {
            let person = &self.people[place];
            let mut seen = match (self.sight.of(person, tile), self.hidden.contains(&place)) {
                (None, true) => continue,
                (Some(_), true) => return None,
                (seen, false) => seen.unwrap_or_else(|| not_visible(person)),
            };
            if seen.who != self.shown[place].who {
                return None;
            }
            // The managers keep no times of calls and registrations, but an open board sees them begin.
            let former = &self.shown[place];
            if seen.since == 0 && seen.is_known() && former.is_known() {
                seen.since = if seen.status == former.status { former.since } else { unix_now() * 1000 };
            }
            if seen != *former {
                self.shown[place] = seen;
                changed.push(place);
            }
        }
        Some(changed)
    }
}

impl Sight {
    /// Returns what the visitor sees of a tile; `None` if the visitor may not see the person.
    fn of(&self, person: &PresentityKey, tile: v1::Tile) -> Option<Shown> {
        // The address may be a further address of its owner, who may belong to another tenant.
        let owner = || match &*tile.owner {
            "" => person.clone(),
            owner => PresentityKey::of(owner).unwrap_or_else(|| PresentityKey::restored(owner)),
        };
        match (self, &*tile.subscription_state) {
            (Sight::Rules, "active") => Some(Shown::of_tile(person, tile)),
            (Sight::Rules, "pending") => Some(Shown::unknown(person, "not allowed yet").named(tile)),
            (Sight::Token(rights), "unavailable") if !rights.cover(person) => None,
            (_, "unavailable") => Some(Shown::unknown(person, "no connection")),
            (Sight::Rules, _) => None,
            (Sight::Token(rights), "active") => {
                Some(owner()).filter(|owner| rights.cover(owner)).map(|owner| Shown::of_tile(&owner, tile))
            }
            (Sight::Token(rights), _) if !rights.cover(person) => None,
            (Sight::Open, "active") => {
                let owner = owner();
                Some(Shown::of_tile(
                    &owner,
                    v1::Tile { status: tile.status, notes: tile.notes, ..v1::Tile::default() },
                ))
            }
            _ => Some(Shown::unknown(person, "no such person")),
        }
    }
}

fn not_visible(person: &PresentityKey) -> Shown {
    Shown::unknown(person, "not visible")
}

/// The event stream of one page.
struct Live {
    pages: Arc<Pages>,
    visitor: Visitor,
    board: Board,
    beat_at: Instant,
    /// What the last beat reported. A change is reported at the next check of the session.
    was_current: bool,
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
        loop {
            tokio::select! {
                biased;
                () = self.pages.service.closing.cancelled() => return None,
                () = sleep_until(self.ends_at.min(self.beat_at).min(self.recheck_at)) => {
                    let now = Instant::now();
                    if now >= self.ends_at {
                        return None;
                    }
                    let is_current = self.pages.service.managers.any_serving() && self.board.feed.outage().is_none();
                    if now >= self.beat_at || is_current != self.was_current {
                        (self.beat_at, self.was_current) = (now + BEAT, is_current);
                        return Some(format!("event: beat\ndata: {}\n\n", if is_current { "current" } else { "outdated" }));
                    }
                    // The stream lasts while the check fails, as a subscription does.
                    let Visitor { caller, session, .. } = &self.visitor;
                    if !lasts(&self.pages, RequestKind::Read, caller, session).await.unwrap_or(true) {
                        // The browser learns of the end when it reconnects.
                        self.ends_at = now;
                        return Some("retry: 100\n\n".to_owned());
                    }
                    self.recheck_at = Instant::now() + RECHECK;
                }
                tiles = self.board.feed.next() => {
                    let changed = self.board.update(tiles)?;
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

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(sight: &Sight, state: &str, owner: &str) -> Option<Shown> {
        let tile = v1::Tile {
            subscription_state: state.into(),
            owner: owner.into(),
            name: "Anna Berg".into(),
            status: "away".into(),
            ..v1::Tile::default()
        };
        sight.of(&PresentityKey::restored("201@acme.test"), tile)
    }

    #[test]
    fn a_token_shows_a_number_only_while_it_covers_the_owner() {
        let acme = Sight::Token(Rights::Domains(["acme.test".into()].into()));

        let own = seen(&acme, "active", "anna@acme.test").unwrap();

        assert_eq!((&*own.who, &*own.name, own.status), ("anna@acme.test", "Anna Berg", "away"));
        assert_eq!(seen(&acme, "active", "sip:anna@globex.test"), None);
    }

    #[test]
    fn open_reading_shows_no_name() {
        let shown = seen(&Sight::Open, "active", "anna@acme.test").unwrap();

        assert_eq!((&*shown.name, shown.status), ("", "away"));
    }

    #[test]
    fn a_reader_sees_a_status_only_with_an_active_subscription() {
        let status = |state| seen(&Sight::Rules, state, "anna@acme.test").map(|shown| shown.status);

        assert_eq!(
            ["active", "pending", "rejected", ""].map(status),
            [Some("away"), Some("unknown"), None, None]
        );
    }
}
