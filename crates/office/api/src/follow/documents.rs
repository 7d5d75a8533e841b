//! The whole documents of a few presentities, for `/v1/events` and `Presence.Watch`.
//!
//! A stream of views begins with the present views, whatever the client has seen, because a view has no position.

use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::future::try_join_all;
use futures_util::stream::{self, BoxStream};
use placement::PresentityKey;
use presence::position::Position;
use proto::v1;

use super::feed::{Feed, IfUnavailable};
use super::recheck::Rechecks;
use super::selection::refuse_list;
use crate::error::{ApiError, ApiResult};
use crate::gate::Grant;
use crate::service::ApiService;

/// The index of a presentity, and its state; `None` if the state is unavailable.
type PlacedState = (usize, Option<v1::PresentityState>);

struct LiveDocuments {
    states: BoxStream<'static, PlacedState>,
    checks: Rechecks<ApiResult<()>>,
}

/// Follows each presentity after its position. Returns the states, each with the index of its presentity. The stream has an error when
/// its rights end or the process stops, and its reader must end it there.
pub async fn follow(
    service: &Arc<ApiService>,
    grant: Grant,
    after: Vec<Option<Position>>,
    if_unavailable: IfUnavailable,
) -> ApiResult<BoxStream<'static, ApiResult<PlacedState>>> {
    let permit = service.streams.admit_documents(grant.users.len())?;
    try_join_all(grant.users.iter().map(|owner| refuse_list(service, owner))).await?;
    let request = v1::FollowBoardRequest {
        reader: grant.caller.reader().filter(|_| grant.caller.reads_views_of(&grant.addresses)),
        presentities: grant.users.iter().map(PresentityKey::uri).collect(),
        with_states: true,
        after: after.iter().map(|seen| seen.map(|seen| seen.to_string()).unwrap_or_default()).collect(),
        program: grant.caller.address(),
    };
    let feed = Feed::open(service.managers.clone(), request, if_unavailable).await?;
    let states = stream::unfold((feed, permit), async |(feed, permit)| {
        let tiles = feed.next().await;
        let states = tiles.into_iter().map(|(place, tile)| (place, tile.state));
        Some((stream::iter(states), (feed, permit)))
    });
    let caller = grant.caller.clone();
    let states = states.flatten().map(move |(place, mut state): PlacedState| {
        if let Some(state) = &mut state {
            caller.restrict_state(state);
        }
        (place, state)
    });
    let checks = stream::unfold((service.clone(), grant), async |(service, grant)| {
        let checked = next_check(&service, &grant).await;
        Some((checked, (service, grant)))
    });
    let live = LiveDocuments { states: states.boxed(), checks: Rechecks::new(checks.boxed()) };
    Ok(stream::unfold(live, async |mut live| Some((live.next().await, live))).boxed())
}

impl LiveDocuments {
    async fn next(&mut self) -> ApiResult<PlacedState> {
        loop {
            tokio::select! {
                biased;
                Some(checked) = self.checks.next() => checked?,
                Some(state) = self.states.next() => {
                    self.checks.finish_due().await.transpose()?;
                    return Ok(state);
                }
            }
        }
    }
}

async fn next_check(service: &ApiService, grant: &Grant) -> ApiResult<()> {
    let Some(checked) = service.closing.run_until_cancelled(service.gate.recheck(grant)).await else {
        return Err(ApiError::busy("this process stops", reasons::resume_stream()));
    };
    checked
}
