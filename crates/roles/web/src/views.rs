//! What reception and screens read: the view that the rules of a person give them, never the unfiltered state.
//!
//! A view has no position, because positions change with hidden changes. So a stream of views begins with the present views, whatever the
//! client has seen.

use std::sync::Arc;

use futures_util::{Stream, StreamExt, stream};
use placement::PresentityKey;
use proto::{op, v1};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{sleep, timeout};
use tonic::Streaming;

use crate::caller::{Caller, outside};
use crate::error::ApiError;
use crate::managers::Managers;
use crate::readers::RECHECK;
use crate::rights::Rights;
use crate::service::Service;
use crate::throttle::{RequestKind, refused};

/// Follows the views of some people for one client.
pub struct ViewFollower {
    managers: Arc<Managers>,
    request: v1::FollowBoardRequest,
    /// Reports changes of statuses and notes at once. Other changes are found at the next [`RECHECK`].
    board: Option<Streaming<v1::BoardChanges>>,
    /// The last view that was sent of each person; empty before the first views.
    sent: Vec<Option<v1::PresentityState>>,
    _permit: OwnedSemaphorePermit,
}

impl Service {
    /// Returns the main address of a person, and the view of reception or a screen. Refuses a person whose rules give the caller no state.
    pub async fn view(
        &self,
        kind: RequestKind,
        caller: &Caller,
        address: &PresentityKey,
    ) -> Result<(PresentityKey, v1::PresentityState), ApiError> {
        let rights = caller
            .rights
            .as_ref()
            .ok_or_else(|| self.access.needs_token("reading needs a bearer token here"))?;
        let owner = self.readers.resolve(kind, address).await?.main;
        if !rights.has_domain(owner.domain()) {
            return Err(outside(rights, &format!("this token does not open {}", address.uri())));
        }
        let request = board_request(caller, std::slice::from_ref(&owner));
        let Some(state) = views(&self.managers, &request).await?.pop().flatten() else {
            refused("rights");
            let error = format!("the rules of {} do not show the status to this log-in", address.uri());
            return Err(ApiError::forbidden(&error, "the person or an administrator can change the rules"));
        };
        Ok((owner, state))
    }
}

impl Caller {
    /// Returns whether the client is reception or a screen.
    pub fn reads_views(&self) -> bool {
        matches!(self.rights, Some(Rights::Reception(_) | Rights::Screen(_)))
    }
}

impl ViewFollower {
    pub fn new(
        managers: Arc<Managers>,
        caller: &Caller,
        people: &[PresentityKey],
        permit: OwnedSemaphorePermit,
    ) -> ViewFollower {
        ViewFollower {
            managers,
            request: board_request(caller, people),
            board: None,
            sent: Vec::new(),
            _permit: permit,
        }
    }

    /// Returns each view that differs from the last view, with the index of its person. Never ends.
    pub fn states(self) -> impl Stream<Item = (usize, v1::PresentityState)> + Send {
        stream::unfold(self, async |mut follower| Some((stream::iter(follower.changes().await), follower)))
            .flatten()
    }

    async fn changes(&mut self) -> Vec<(usize, v1::PresentityState)> {
        if !self.sent.is_empty() {
            self.wait().await;
        }
        self.sent.resize(self.request.presentities.len(), None);
        let present = views(&self.managers, &self.request).await.unwrap_or_default();
        let places = present.into_iter().zip(&mut self.sent).enumerate();
        let changed = places.filter_map(|(place, (view, sent))| {
            let view = view.filter(|view| sent.as_ref() != Some(view))?;
            Some((place, sent.insert(view).clone()))
        });
        changed.collect()
    }

    /// Waits until a view may have changed.
    async fn wait(&mut self) {
        if self.board.is_none() {
            self.board = self.managers.read::<op::FollowBoard>(self.request.clone()).await.ok();
        }
        let has_ended = match &mut self.board {
            Some(board) => matches!(timeout(RECHECK, board.message()).await, Ok(Ok(None) | Err(_))),
            None => true,
        };
        if has_ended {
            self.board = None;
            sleep(RECHECK / 3).await;
        }
    }
}

fn board_request(caller: &Caller, people: &[PresentityKey]) -> v1::FollowBoardRequest {
    v1::FollowBoardRequest {
        reader: caller.reader(),
        presentities: people.iter().map(PresentityKey::uri).collect(),
        ..Default::default()
    }
}

/// Returns the state that the reader gets of each person; `None` for a person whose rules give no state.
async fn views(
    managers: &Managers,
    board: &v1::FollowBoardRequest,
) -> Result<Vec<Option<v1::PresentityState>>, ApiError> {
    let v1::BoardReader { user, colleague_of } = board.reader.clone().unwrap_or_default();
    let request = v1::ViewRequest { watcher: user, colleague_of, presentities: board.presentities.clone() };
    let found = managers.read::<op::View>(request).await?;
    Ok(found
        .views
        .into_iter()
        .map(|view| view.state.filter(|_| view.subscription_state == "active"))
        .collect())
}
