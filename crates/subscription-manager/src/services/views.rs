//! What a reader sees of people, in two steps: billing admits each watch once, and every read of the watch then passes the gate of
//! the person's group.

use futures_util::{Stream, StreamExt, stream};
use placement::{PresentityKey, Slot};
use presence_agent::api::{
    ApiReply, ApiRequest, BoardAdmission, BoardReader, Cause, Glance, PresentityState,
};
use presence_agent::shard::{CommandRefusal, WatcherStatus};
use proto::v1;
use tonic::Status;

use crate::call;
use crate::groups::api_link::{ApiLink, failure};
use crate::routing::boards::MAX_QUESTIONS;

/// The most people of one board or request.
pub const MAX_PLACES: usize = 2_000;
/// So many failures are an outage of billing, about which nothing more is asked.
const MAX_FAILURES: usize = MAX_QUESTIONS / 2;

/// The views of one reader. A person in a group without a majority has the state `Unspecified`.
pub struct ReaderViews {
    pub link: ApiLink,
    pub reader: BoardReader,
}

/// The state of a watch, and while the watch is active the presentity as the reader sees it.
pub type WholeView = (WatcherStatus, Option<PresentityState>);

impl ReaderViews {
    pub async fn of(link: &ApiLink, reader: Option<v1::BoardReader>) -> Result<ReaderViews, Status> {
        let reader = match reader {
            None => BoardReader::Token,
            Some(reader) if reader.user.is_empty() => BoardReader::Colleague(reader.colleague_of.into()),
            Some(reader) => BoardReader::User(link.key(&reader.user).await?.0),
        };
        Ok(ReaderViews { link: link.clone(), reader })
    }

    /// Takes both steps for one person, whose group must have a majority.
    pub async fn view(&self, address: PresentityKey) -> Result<WholeView, Status> {
        let watch = self.admit(address).await?;
        match self.show(watch).await? {
            (WatcherStatus::Undecided, _) => Err(no_majority()),
            view => Ok(view),
        }
    }

    /// Asks billing about the watch of each address. `None`: billing fails for this address, but answers for others.
    pub async fn admit_all(
        &self,
        addresses: Vec<PresentityKey>,
    ) -> Result<Vec<Option<BoardAdmission>>, Status> {
        let answers = stream::iter(addresses).map(|address| self.admit(address));
        collect_answers(answers.buffered(MAX_QUESTIONS / 2)).await
    }

    /// Returns the status of each watch, with one call to each group.
    pub async fn glance(&self, watches: &[BoardAdmission]) -> Result<Vec<Glance>, Status> {
        let api = self.link.api()?;
        let unknown = Glance::without_status(WatcherStatus::Undecided);
        let mut glances = vec![unknown; watches.len()];
        let mut unread: Vec<_> = (0..watches.len()).filter(|index| !is_undecided(&watches[*index])).collect();
        while let Some(first) = unread.first() {
            let slots = api.demux.slots();
            let group_of = |index: usize| slots.group_of(Slot::of(&watches[index].main));
            let group = group_of(*first);
            let part: Vec<_> =
                unread.extract_if(.., |index| group_of(*index) == group).take(MAX_PLACES).collect();
            let asked = part.iter().map(|index| watches[*index].clone()).collect();
            match self.link.call(group, ApiRequest::Glance(self.reader.clone(), asked)).await? {
                ApiReply::Glanced(answers) => {
                    for (index, glance) in part.into_iter().zip(answers) {
                        glances[index] = glance;
                    }
                }
                ApiReply::Refused(CommandRefusal::Moved)
                    if api.learns_of_split(|now| *now != slots).await =>
                {
                    unread.extend(part)
                }
                _ if api.demux.is_lost(group) => {}
                other => return Err(failure(other)),
            }
        }
        Ok(glances)
    }

    /// Returns the state of a watch with its document. Only a token gets the position and the counts.
    pub async fn show(&self, watch: BoardAdmission) -> Result<WholeView, Status> {
        if is_undecided(&watch) {
            return Ok((WatcherStatus::Undecided, None));
        }
        let demux = &self.link.api()?.demux;
        let group = demux.group_of(&watch.main);
        let request = match &self.reader {
            BoardReader::Token => ApiRequest::State(watch.main),
            reader => ApiRequest::Show(reader.clone(), watch),
        };
        match self.link.call(group, request).await? {
            ApiReply::State(state) => Ok((WatcherStatus::Active, Some(state))),
            ApiReply::Viewed(granted, state) => Ok((granted, state.map(|state| *state))),
            _ if demux.is_lost(group) => Ok((WatcherStatus::Undecided, None)),
            other => Err(failure(other)),
        }
    }

    async fn admit(&self, address: PresentityKey) -> Result<BoardAdmission, Status> {
        let demux = &self.link.api()?.demux;
        match self.ask_billing(address.clone()).await {
            Err(_) if demux.is_lost(demux.group_of(&address)) => {
                Ok(BoardAdmission { main: address, billing: WatcherStatus::Undecided, addresses: Vec::new() })
            }
            answer => answer,
        }
    }

    async fn ask_billing(&self, address: PresentityKey) -> Result<BoardAdmission, Status> {
        // A token needs only the user of the address, who is known also while billing is silent.
        if self.reader == BoardReader::Token {
            let (main, _) = self.link.kept(address).await?;
            return Ok(BoardAdmission { main, billing: WatcherStatus::Active, addresses: Vec::new() });
        }
        let api = self.link.api()?;
        let _turn = api.boards.questions().acquire().await;
        // Any group can ask billing, and the user of an alias may be in a group that serves.
        let own = api.demux.group_of(&address);
        let group = if api.demux.is_lost(own) { api.home() } else { own };
        Ok(call!(self.link, group, ApiRequest::Admit(self.reader.clone(), address), Admitted(admission)))
    }
}

/// Fails if all answers are failures, or [`MAX_FAILURES`] of them.
async fn collect_answers<T>(
    mut answers: impl Stream<Item = Result<T, Status>> + Unpin,
) -> Result<Vec<Option<T>>, Status> {
    let mut collected = Vec::new();
    let mut failures = Vec::new();
    while let Some(answer) = answers.next().await {
        match answer {
            Ok(answer) => collected.push(Some(answer)),
            Err(status) if failures.len() + 1 == MAX_FAILURES => return Err(status),
            Err(status) => {
                failures.push(status);
                collected.push(None);
            }
        }
    }
    match failures.pop() {
        Some(status) if collected.iter().all(Option::is_none) => Err(status),
        _ => Ok(collected),
    }
}

/// Such a watch must not reach the gate.
pub fn is_undecided(watch: &BoardAdmission) -> bool {
    watch.billing == WatcherStatus::Undecided
}

pub fn no_majority() -> Status {
    failure(ApiReply::Unavailable(Cause::NoLeader))
}

/// Returns the name in `v1::View` and `v1::Tile`.
pub fn state_name(granted: WatcherStatus) -> String {
    match granted {
        WatcherStatus::Active => "active",
        WatcherStatus::Pending => "pending",
        WatcherStatus::Rejected | WatcherStatus::Deactivated => "rejected",
        WatcherStatus::Undecided => "unavailable",
    }
    .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn one_failing_account_leaves_the_other_people_of_a_board() {
        let answers = stream::iter([Ok("alice"), Err(no_majority()), Ok("bob")]);

        assert_eq!(collect_answers(answers).await.unwrap(), [Some("alice"), None, Some("bob")]);
    }

    #[tokio::test]
    async fn an_outage_of_billing_fails_a_board_without_a_question_for_each_person() {
        let failures = || stream::repeat_with(|| Err::<(), _>(no_majority()));

        assert!(collect_answers(failures().take(2)).await.is_err());
        assert!(collect_answers(failures()).await.is_err());
    }
}
