//! The statuses of some people, as one caller may see them.

use std::sync::Arc;
use std::time::Duration;

use placement::PresentityKey;
use proto::{Right, v1};
use tokio::time::timeout;

use super::feed::{Feed, IfUnavailable, Outage, TileAccess};
use crate::clients::caller::Caller;
use crate::clients::rights::Rights;
use crate::error::ApiResult;
use crate::service::ApiService;

pub struct StatusBoard {
    pub people: Arc<[PresentityKey]>,
    /// In the order of the people.
    pub seen: Vec<SeenPerson>,
    caller: Caller,
    sight: Sight,
    feed: Feed,
}

/// What a caller sees of a person.
#[derive(Clone, Debug, PartialEq)]
pub enum SeenPerson {
    /// No manager has answered yet.
    Awaited,
    /// With the main address, if the caller may know it.
    Visible(PresentityKey, v1::Tile),
    /// The person has not approved the caller. The tile has only the name.
    Pending(v1::Tile),
    /// The group of the person has no majority.
    Unavailable,
    /// The domain is not served.
    Foreign,
    Hidden,
}

/// What limits the view of a caller.
enum Sight {
    /// The manager applies the rules of each person.
    Rules,
    /// A token shows the whole state of the people that it covers.
    Token(Rights),
    /// Open reading shows every state, and nothing of the directory.
    Open,
}

impl StatusBoard {
    /// Opens a board for a request that was counted. Returns with all statuses, or with the refusal of the managers.
    pub async fn open(
        service: &ApiService,
        caller: &Caller,
        people: Arc<[PresentityKey]>,
    ) -> ApiResult<StatusBoard> {
        let sight = Sight::of_caller(service, caller, &people).await?;
        let feed =
            Feed::open(service.managers.clone(), request(caller, &people), IfUnavailable::Refuse).await?;
        let mut board = StatusBoard::new(caller, people, sight, feed);
        board.changes().await;
        Ok(board)
    }

    /// Opens a board also while no manager answers. After `wait` it returns with people who are [`SeenPerson::Awaited`].
    pub async fn open_within(
        wait: Duration,
        service: &ApiService,
        caller: &Caller,
        people: Arc<[PresentityKey]>,
    ) -> ApiResult<StatusBoard> {
        let sight = Sight::of_caller(service, caller, &people).await?;
        let feed = Feed::start(service.managers.clone(), request(caller, &people));
        let mut board = StatusBoard::new(caller, people, sight, feed);
        let _ = timeout(wait, board.changes()).await;
        Ok(board)
    }

    /// Waits for tiles, and returns the places that look different. Cancelling loses no change.
    pub async fn changes(&mut self) -> Vec<usize> {
        let mut changed = Vec::new();
        for (place, mut tile) in self.feed.next().await {
            self.caller.restrict_tile(&mut tile);
            let mut seen = self.sight.of(&self.people[place], tile);
            // The next manager does not know when a call began, but this board has seen that.
            if let (SeenPerson::Visible(_, tile), SeenPerson::Visible(_, former)) =
                (&mut seen, &self.seen[place])
                && tile.since == 0
            {
                tile.since =
                    if tile.status == former.status { former.since } else { crate::managers::clock::now().0 };
            }
            if seen != self.seen[place] {
                self.seen[place] = seen;
                changed.push(place);
            }
        }
        changed
    }

    pub fn outage(&self) -> Option<Outage> {
        self.feed.outage()
    }

    fn new(caller: &Caller, people: Arc<[PresentityKey]>, sight: Sight, feed: Feed) -> StatusBoard {
        StatusBoard {
            seen: vec![SeenPerson::Awaited; people.len()],
            people,
            caller: caller.clone(),
            sight,
            feed,
        }
    }
}

fn request(caller: &Caller, people: &[PresentityKey]) -> v1::FollowBoardRequest {
    v1::FollowBoardRequest {
        reader: caller.reader().filter(|_| !caller.sees_only_itself()),
        presentities: people.iter().map(PresentityKey::uri).collect(),
        ..Default::default()
    }
}

impl Sight {
    async fn of_caller(service: &ApiService, caller: &Caller, people: &[PresentityKey]) -> ApiResult<Sight> {
        match &caller.rights {
            Some(Rights::User(user)) if caller.sees_only_itself() => {
                for person in people {
                    service.gate.authorize(Right::ReadState, caller, person).await?;
                }
                let main = service.gate.authorize(Right::ReadState, caller, user).await?;
                Ok(Sight::Token(Rights::User(main)))
            }
            Some(_) if caller.reader().is_some() => Ok(Sight::Rules),
            Some(rights) => Ok(Sight::Token(rights.clone())),
            None => {
                if let Some(person) = people.first() {
                    service.gate.authorize(Right::ReadState, caller, person).await?;
                }
                Ok(Sight::Open)
            }
        }
    }

    fn of(&self, person: &PresentityKey, tile: v1::Tile) -> SeenPerson {
        // The address may be an alias of a user who belongs to another tenant.
        let main = || match &*tile.owner {
            "" => person.clone(),
            owner => PresentityKey::of(owner).unwrap_or_else(|| PresentityKey::restored(owner)),
        };
        match (self, TileAccess::of(&tile)) {
            (Sight::Token(rights), _) if !rights.cover(&main()) => SeenPerson::Hidden,
            (_, TileAccess::Unavailable) => SeenPerson::Unavailable,
            (Sight::Rules, TileAccess::Active) => SeenPerson::Visible(person.clone(), tile),
            (Sight::Rules, TileAccess::Pending) => SeenPerson::Pending(tile),
            (Sight::Rules, _) => SeenPerson::Hidden,
            (Sight::Token(_), TileAccess::Active) => SeenPerson::Visible(main(), tile),
            (Sight::Open, TileAccess::Active) => SeenPerson::Visible(
                main(),
                v1::Tile { status: tile.status, notes: tile.notes, calls: tile.calls, ..v1::Tile::default() },
            ),
            _ => SeenPerson::Foreign,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_token_shows_a_number_only_while_it_covers_the_user() {
        let acme = Sight::Token(Rights::Domains(["acme.test".into()].into()));

        let own = seen(&acme, "active", "anna@acme.test");

        assert_matches!(own, SeenPerson::Visible(main, tile) if main.as_str() == "anna@acme.test" && tile.name == "Anna Berg");
        assert_eq!(seen(&acme, "active", "sip:anna@globex.test"), SeenPerson::Hidden);
    }

    #[test]
    fn open_reading_shows_no_name() {
        let shown = seen(&Sight::Open, "active", "anna@acme.test");

        assert_matches!(shown, SeenPerson::Visible(_, tile) if tile.name.is_empty() && tile.status == "away");
    }

    #[test]
    fn a_reader_sees_a_status_only_with_an_active_subscription() {
        let all =
            ["active", "pending", "rejected", ""].map(|state| seen(&Sight::Rules, state, "anna@acme.test"));

        assert_matches!(
            all,
            [SeenPerson::Visible(..), SeenPerson::Pending(_), SeenPerson::Hidden, SeenPerson::Hidden]
        );
    }

    fn seen(sight: &Sight, state: &str, owner: &str) -> SeenPerson {
        let tile = v1::Tile {
            subscription_state: state.into(),
            owner: owner.into(),
            name: "Anna Berg".into(),
            status: "away".into(),
            ..v1::Tile::default()
        };
        sight.of(&PresentityKey::restored("201@acme.test"), tile)
    }
}
