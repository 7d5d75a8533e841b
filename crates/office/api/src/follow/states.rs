//! The statuses of many people for a program, in one answer or in one stream.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use proto::v1::{self, Visibility};
use proto::{Right, op};
use tokio::time::{Instant, sleep};
use tracing::debug;

use super::board::{SeenPerson, StatusBoard};
use super::recheck::Rechecks;
use super::selection::{IfUnknown, PeopleSelector, SelectedPeople};
use crate::clients::caller::Caller;
use crate::clients::rights::Rights;
use crate::error::{ApiError, ApiResult};
use crate::managers::readers::RECHECK;
use crate::service::ApiService;

/// The people of one answer or stream.
const MAX_PEOPLE: usize = 2_000;
/// The interval at which a stream looks for new entries of its lists.
const SELECT_AGAIN: Duration = Duration::from_secs(9);

/// A board with the people that a program has named.
struct States {
    board: StatusBoard,
    /// See [`SelectedPeople::unnamed`].
    unnamed: BTreeSet<usize>,
    /// Those of them that the last complete message left out.
    omitted: BTreeSet<usize>,
}

/// What a stream checks again. The checks run beside the board, so that a slow check does not stop the changes.
struct Checks {
    service: Arc<ApiService>,
    caller: Caller,
    selected: SelectedPeople,
    selected_at: Instant,
}

struct Live {
    states: States,
    checks: Rechecks<ApiResult<Option<States>>>,
    /// Whether the board had no manager at the last check.
    had_outage: bool,
}

pub async fn read(service: &ApiService, caller: &Caller, of: &[String]) -> ApiResult<v1::PersonStates> {
    let selected = select(service, caller, of).await?;
    Ok(States::open(service, caller, &selected).await?.all())
}

/// Returns all people, and then their changes. The stream has an error when its rights end, no manager answers or the process stops,
/// and its reader must end it there.
pub async fn follow(
    service: Arc<ApiService>,
    caller: Caller,
    of: &[String],
) -> ApiResult<BoxStream<'static, ApiResult<v1::PersonStates>>> {
    let selected = select(&service, &caller, of).await?;
    let permit = service.streams.admit_board()?;
    let mut states = States::open(&service, &caller, &selected).await?;
    let first = states.all();
    let checks = Checks { service, caller, selected, selected_at: Instant::now() };
    let checks = stream::unfold(checks, async |mut checks| Some((checks.next().await, checks))).boxed();
    let live = Live { states, checks: Rechecks::new(checks), had_outage: false };
    let later =
        stream::unfold((live, permit), async |(mut live, permit)| Some((live.next().await, (live, permit))));
    Ok(stream::iter([Ok(first)]).chain(later).boxed())
}

async fn select(service: &ApiService, caller: &Caller, of: &[String]) -> ApiResult<SelectedPeople> {
    service.gate.access.check::<op::GetStates>(caller)?;
    if of.is_empty() {
        return Err(ApiError::bad_request(
            "`of` is missing",
            "name people, a list, a department, or `everybody`",
        ));
    }
    let texts: Vec<_> = of.iter().map(|text| text.trim()).collect();
    PeopleSelector { service, caller, max: MAX_PEOPLE }.select(&texts, IfUnknown::Refuse).await
}

impl Live {
    async fn next(&mut self) -> ApiResult<v1::PersonStates> {
        loop {
            let (checked, changed) = tokio::select! {
                biased;
                checked = self.checks.next() => (checked, Vec::new()),
                changed = self.states.board.changes() => (self.checks.finish_due().await, changed),
            };
            if let Some(checked) = checked {
                if let Some(states) = checked? {
                    self.states = states;
                    return Ok(self.states.all());
                }
                self.check_outage()?;
            }
            if !changed.is_empty() {
                return Ok(self.states.changes(changed));
            }
        }
    }

    /// A failover takes less time than lies between two checks. After a longer outage the client would take old states for current.
    fn check_outage(&mut self) -> ApiResult<()> {
        let has_outage = self.states.board.outage().is_some();
        if has_outage && self.had_outage {
            return Err(ApiError::busy("no manager sends the states", reasons::reopen_stream()));
        }
        self.had_outage = has_outage;
        Ok(())
    }
}

impl Checks {
    /// Waits for the next check. Returns a new board if the lists have other people.
    async fn next(&mut self) -> ApiResult<Option<States>> {
        if self.service.closing.run_until_cancelled(sleep(RECHECK)).await.is_none() {
            return Err(ApiError::busy("this process stops", reasons::reopen_stream()));
        }
        match self.check().await {
            // The stream lasts while managers or billing do not answer, as a subscription does.
            Err(error)
                if error.status().is_server_error() || error.status() == StatusCode::TOO_MANY_REQUESTS =>
            {
                debug!(?error, "A stream of states could not be checked");
                Ok(None)
            }
            checked => checked,
        }
    }

    async fn check(&mut self) -> ApiResult<Option<States>> {
        let service = &*self.service;
        let caller = &service.gate.identify_again(&self.caller).await?;
        if caller.rights != self.caller.rights {
            return Err(ApiError::forbidden(
                "the rights of the token have changed",
                reasons::reopen_stream(),
            ));
        }
        if let Some(Rights::User(user)) = &caller.rights {
            service.gate.authorize(Right::ReadState, caller, user).await?;
        }
        if self.selected_at.elapsed() < SELECT_AGAIN {
            return Ok(None);
        }
        self.selected_at = Instant::now();
        let selector = PeopleSelector { service, caller, max: MAX_PEOPLE };
        if !selector.has_lists(&self.selected).await {
            return Ok(None);
        }
        let selected = selector.renew(&self.selected).await?;
        if selected.people == self.selected.people {
            return Ok(None);
        }
        let states = States::open(service, caller, &selected).await?;
        self.selected = selected;
        Ok(Some(states))
    }
}

impl States {
    async fn open(service: &ApiService, caller: &Caller, selected: &SelectedPeople) -> ApiResult<States> {
        let board = StatusBoard::open(service, caller, selected.people.as_slice().into()).await?;
        selected.check_unread(&board)?;
        PeopleSelector { service, caller, max: MAX_PEOPLE }.check_lists(selected, &board).await?;
        Ok(States { board, unnamed: selected.unnamed(), omitted: BTreeSet::new() })
    }

    fn all(&mut self) -> v1::PersonStates {
        let (omitted, listed): (BTreeSet<_>, _) =
            (0..self.board.people.len()).partition(|place| self.omits(*place));
        self.omitted = omitted;
        v1::PersonStates {
            states: listed.into_iter().map(|place| self.state(place)).collect(),
            complete: true,
        }
    }

    fn changes(&mut self, places: Vec<usize>) -> v1::PersonStates {
        if places.iter().any(|place| self.omits(*place) || self.omitted.contains(place)) {
            return self.all();
        }
        v1::PersonStates {
            states: places.into_iter().map(|place| self.state(place)).collect(),
            complete: false,
        }
    }

    fn omits(&self, place: usize) -> bool {
        self.unnamed.contains(&place) && self.board.seen[place] == SeenPerson::Hidden
    }

    fn state(&self, place: usize) -> v1::PersonState {
        let (visibility, tile) = match self.board.seen[place].clone() {
            SeenPerson::Visible(_, tile) => (Visibility::Visible, tile),
            SeenPerson::Pending(tile) => (Visibility::Pending, tile),
            SeenPerson::Awaited | SeenPerson::Unavailable => (Visibility::Unavailable, v1::Tile::default()),
            SeenPerson::Foreign | SeenPerson::Hidden => (Visibility::Hidden, v1::Tile::default()),
        };
        let v1::Tile { status, notes, since, name, department, number, calls, agent, .. } = tile;
        let presentity = self.board.people[place].uri();
        v1::PersonState {
            presentity,
            visibility: visibility.into(),
            status,
            notes,
            since,
            name,
            department,
            number,
            calls,
            agent,
        }
    }
}
