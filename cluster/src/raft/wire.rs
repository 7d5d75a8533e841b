//! Converts openraft's values to the messages of `raft.proto` and back.
//!
//! A received message without a required part is `Malformed`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::{CommittedLeaderId, EmptyNode, EntryPayload};
use placement::NodeId;
use proto::v1;
use tokio::time::Instant;

use super::{LogId, Membership, Payload, RaftEntry, StoredMembership, Vote};
use crate::clocks::millis;
use crate::leadership::raft_role::LeaderId;

/// A message between nodes, or a record on the disk, lacks a required part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0} is missing or invalid")]
pub struct Malformed(pub &'static str);

pub fn log_id(id: &LogId) -> v1::LogId {
    v1::LogId { term: id.leader_id.term, node: id.leader_id.node_id, index: id.index }
}

pub fn read_log_id(id: v1::LogId) -> LogId {
    LogId::new(CommittedLeaderId::new(id.term, id.node), id.index)
}

pub fn vote(vote: &Vote) -> v1::Ballot {
    v1::Ballot { term: vote.leader_id.term, node: vote.leader_id.node_id, committed: vote.committed }
}

pub fn read_vote(ballot: v1::Ballot) -> Vote {
    Vote { committed: ballot.committed, ..Vote::new(ballot.term, ballot.node) }
}

/// Returns the vote of a message, which every message must have.
pub fn required_vote(ballot: Option<v1::Ballot>) -> Result<Vote, Malformed> {
    ballot.map(read_vote).ok_or(Malformed("vote"))
}

/// Returns the age in milliseconds, rounded up: it must not appear shorter.
pub fn millis_up(age: Duration) -> u64 {
    u64::try_from(age.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

/// Returns the least that a clock shows at `now` if it showed `clock` at or before `came`.
pub fn clock_at(clock: u64, came: Instant, now: Instant) -> u64 {
    clock.saturating_add(millis(now.saturating_duration_since(came)))
}

/// Returns the leadership that the vote belongs to.
pub fn leader_id(vote: &Vote) -> LeaderId {
    LeaderId { term: vote.leader_id.term, leader: NodeId(vote.leader_id.node_id) }
}

pub fn members(membership: &Membership) -> v1::Members {
    let set = |ids: &BTreeSet<u64>| v1::VoterSet { nodes: ids.iter().copied().collect() };
    v1::Members {
        voters: membership.get_joint_config().iter().map(set).collect(),
        nodes: membership.nodes().map(|(id, _)| *id).collect(),
    }
}

pub fn read_members(members: v1::Members) -> Membership {
    let voters = members.voters.into_iter().map(|set| set.nodes.into_iter().collect()).collect();
    let nodes: BTreeMap<u64, EmptyNode> = members.nodes.into_iter().map(|id| (id, EmptyNode {})).collect();
    // `Membership::new` adds voters that are missing in `nodes`.
    Membership::new(voters, nodes)
}

pub fn stored_members(stored: &StoredMembership) -> v1::StoredMembers {
    v1::StoredMembers {
        id: stored.log_id().as_ref().map(log_id),
        members: Some(members(stored.membership())),
    }
}

pub fn read_stored_members(stored: Option<v1::StoredMembers>) -> Result<StoredMembership, Malformed> {
    let stored = stored.ok_or(Malformed("members"))?;
    let membership = read_members(stored.members.ok_or(Malformed("members"))?);
    Ok(StoredMembership::new(stored.id.map(read_log_id), membership))
}

pub fn record(entry: &RaftEntry) -> v1::LogRecord {
    let payload = match &entry.payload {
        EntryPayload::Blank => None,
        EntryPayload::Normal(Payload(bytes)) => Some(v1::log_record::Payload::Entry(bytes.clone())),
        EntryPayload::Membership(membership) => Some(v1::log_record::Payload::Members(members(membership))),
    };
    v1::LogRecord { id: Some(log_id(&entry.log_id)), payload }
}

pub fn read_record(record: v1::LogRecord) -> Result<RaftEntry, Malformed> {
    let log_id = read_log_id(record.id.ok_or(Malformed("log id"))?);
    let payload = match record.payload {
        None => EntryPayload::Blank,
        Some(v1::log_record::Payload::Entry(bytes)) => EntryPayload::Normal(Payload(bytes)),
        Some(v1::log_record::Payload::Members(members)) => EntryPayload::Membership(read_members(members)),
    };
    Ok(RaftEntry { log_id, payload })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_of_each_kind_are_decoded_as_they_were_encoded() {
        let voters = vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([2, 3, 4])];
        let nodes: BTreeMap<u64, EmptyNode> = (1..=5).map(|id| (id, EmptyNode {})).collect();
        let payloads = [
            EntryPayload::Blank,
            EntryPayload::Normal(Payload("stamped".into())),
            EntryPayload::Normal(Payload("".into())),
            EntryPayload::Membership(Membership::new(voters, nodes)),
        ];
        for payload in payloads {
            let entry = RaftEntry { log_id: LogId::new(CommittedLeaderId::new(7, 2), 99), payload };

            assert_eq!(read_record(record(&entry)), Ok(entry));
        }
    }

    #[test]
    fn a_record_without_an_id_is_malformed() {
        assert_eq!(read_record(v1::LogRecord::default()), Err(Malformed("log id")));
    }

    #[test]
    fn an_age_is_rounded_up_and_a_clock_down() {
        let came = Instant::now();

        assert_eq!(millis_up(Duration::from_micros(2_001)), 3);
        assert_eq!(clock_at(500, came, came + Duration::from_micros(2_999)), 502);
        assert_eq!(clock_at(u64::MAX, came, came + Duration::from_secs(1)), u64::MAX);
    }

    #[test]
    fn a_vote_is_decoded_as_it_was_encoded() {
        for vote_ in [Vote::new(3, 9), Vote::new_committed(4, 1)] {
            assert_eq!(read_vote(vote(&vote_)), vote_);
        }
    }
}
