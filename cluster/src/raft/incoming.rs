//! Passes the messages of other nodes to openraft, and refuses those that openraft would panic on.

use std::time::Duration;

use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, VoteRequest};
use proto::v1;
use proto::v1::AppendOutcome;
use tonic::Status;

use crate::clocks::Stamp;
use crate::leadership::leader_state::LeaderReport;
use crate::raft::group::{RaftGroup, Stopped};
use crate::raft::wire::Malformed;
use crate::raft::{LogId, SnapshotMeta, TypeConfig, Vote, wire};

pub async fn append_to(group: &RaftGroup, message: v1::AppendRequest) -> Result<v1::AppendReply, Status> {
    let call = message.call;
    let now = Stamp::new(message.log_now_ms, message.calendar);
    let quorum_age = message.quorum_age_ms.map(Duration::from_millis);
    let our_clock = message.your_clock_ms;
    let log_end = message.log_end;
    let acknowledged = message.acknowledged.map(wire::read_log_id);
    let request = read_append(message).map_err(malformed)?;
    // This node would never vote again, because no log can reach such a record.
    if acknowledged.is_some_and(|id| id.leader_id > request.vote.leader_id) {
        return Err(malformed(Malformed("acknowledged record")));
    }
    let report = LeaderReport { leader_id: wire::leader_id(&request.vote), quorum_age, our_clock, log_end };
    let response = group.append(request, report, now).await.map_err(stopped)?;
    if let (AppendEntriesResponse::Conflict, Some(acknowledged)) = (&response, acknowledged) {
        group.check_acknowledged(acknowledged).await.map_err(stopped)?;
    }
    let resume_after = group.is_standby().then(|| group.status().committed).filter(|index| *index > 0);
    Ok(v1::AppendReply {
        call,
        clock_ms: group.leader_state().clock(),
        resume_after,
        takes_heartbeats: true,
        ..append_reply(response)
    })
}

pub async fn vote_in(group: &RaftGroup, message: v1::VoteRequest) -> Result<v1::VoteReply, Status> {
    let vote = wire::required_vote(message.vote).map_err(malformed)?;
    if !group.leader_state().admit_candidate(wire::leader_id(&vote)) {
        return Ok(v1::VoteReply {
            vote: Some(wire::vote(&group.mark().vote.unwrap_or_default())),
            granted: false,
            last: group.last_log().as_ref().map(wire::log_id),
        });
    }
    let request = VoteRequest::new(vote, message.last.map(wire::read_log_id));
    let response = group.vote(request).await.map_err(stopped)?;
    Ok(v1::VoteReply {
        vote: Some(wire::vote(&response.vote)),
        granted: response.vote_granted,
        last: response.last_log_id.as_ref().map(wire::log_id),
    })
}

fn read_append(message: v1::AppendRequest) -> Result<AppendEntriesRequest<TypeConfig>, Malformed> {
    let vote = wire::required_vote(message.vote)?;
    if !vote.committed {
        return Err(Malformed("vote"));
    }
    let previous = message.previous.map(wire::read_log_id);
    let entries: Vec<_> = message.records.into_iter().map(wire::read_record).collect::<Result<_, _>>()?;
    let mut before: Option<LogId> = previous;
    for entry in &entries {
        let follows =
            entry.log_id.index == before.map_or(0, |id| id.index + 1) && Some(entry.log_id) > before;
        if !follows {
            return Err(Malformed("order of records"));
        }
        before = Some(entry.log_id);
    }
    let leader_commit = message.committed.map(wire::read_log_id);
    Ok(AppendEntriesRequest { vote, prev_log_id: previous, entries, leader_commit })
}

pub fn read_offer(offer: v1::SnapshotOffer) -> Result<(Vote, SnapshotMeta), Malformed> {
    let meta = SnapshotMeta {
        last_log_id: offer.last.map(wire::read_log_id),
        last_membership: wire::read_stored_members(offer.members)?,
        snapshot_id: offer.snapshot_id,
    };
    Ok((wire::required_vote(offer.vote)?, meta))
}

fn append_reply(response: AppendEntriesResponse<u64>) -> v1::AppendReply {
    let mut vote = None;
    let mut matching = None;
    let outcome = match response {
        AppendEntriesResponse::Success => AppendOutcome::Success,
        AppendEntriesResponse::PartialSuccess(upto) => {
            matching = upto.as_ref().map(wire::log_id);
            AppendOutcome::Partial
        }
        AppendEntriesResponse::Conflict => AppendOutcome::Conflict,
        AppendEntriesResponse::HigherVote(higher) => {
            vote = Some(wire::vote(&higher));
            AppendOutcome::HigherVote
        }
    };
    v1::AppendReply { outcome: outcome.into(), vote, matching, ..v1::AppendReply::default() }
}

pub fn malformed(error: Malformed) -> Status {
    Status::invalid_argument(error.to_string())
}

pub fn stopped(error: Stopped) -> Status {
    Status::unavailable(error.to_string())
}
