//! Tiles with documents during an upgrade from level 3, whose managers ignore `FollowBoardRequest.with_states`.

use std::sync::Arc;

use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt, stream};
use proto::{op, v1};
use tokio::time::timeout;
use tonic::Status;

use super::feed::{TileStream, has_ended};
use crate::managers::Managers;
use crate::managers::readers::RECHECK;

/// `statuses` is the board that the manager has opened for the request.
pub async fn follow_documents(
    managers: Arc<Managers>,
    request: v1::FollowBoardRequest,
    statuses: TileStream,
) -> Result<TileStream, Status> {
    let v1::FollowBoardRequest { reader, presentities, after, program, .. } = request;
    if let Some(v1::BoardReader { user, colleague_of }) = reader {
        let request = v1::ViewRequest { watcher: user, colleague_of, presentities };
        return Ok(poll_views(managers, request, statuses));
    }
    let mut watches = Vec::new();
    for (place, (presentity, after)) in (0..).zip(presentities.into_iter().zip(after)) {
        watches.push(watch(
            &managers,
            place,
            v1::WatchRequest { presentity, after, program: program.clone() },
        ));
    }
    Ok(stream::select_all(try_join_all(watches).await?).boxed())
}

async fn watch(managers: &Managers, place: u32, request: v1::WatchRequest) -> Result<TileStream, Status> {
    let states = managers.read::<op::Watch>(request).await?;
    let tiles = states.map_ok(move |state| vec![tile(place, Some(state))]);
    // The feed must notice the end of any single stream.
    Ok(tiles.chain(stream::iter([Err(has_ended())])).boxed())
}

/// Reads all views at once, after each change of a status, and after [`RECHECK`] for other changes.
fn poll_views(managers: Arc<Managers>, request: v1::ViewRequest, statuses: TileStream) -> TileStream {
    let wakeups =
        stream::unfold(statuses, async |mut statuses| match timeout(RECHECK, statuses.next()).await {
            Ok(None | Some(Err(_))) => None,
            _ => Some(((), statuses)),
        });
    stream::iter([()]).chain(wakeups).then(move |()| read_views(managers.clone(), request.clone())).boxed()
}

async fn read_views(managers: Arc<Managers>, request: v1::ViewRequest) -> Result<Vec<v1::Tile>, Status> {
    let views = managers.read::<op::View>(request).await?.views;
    let tiles = (0..).zip(views).map(|(place, view)| v1::Tile {
        subscription_state: view.subscription_state,
        ..tile(place, view.state)
    });
    Ok(tiles.collect())
}

fn tile(place: u32, state: Option<v1::PresentityState>) -> v1::Tile {
    v1::Tile { place, state, ..v1::Tile::default() }
}
