//! The ids of events, which a client sends to resume its stream.
//!
//! Positions of presentities in different groups cannot be compared, so an id contains the last sent position of each
//! presentity of the stream: `7f3a09c1:812.3,-,15.0`, in the order of their addresses, `-` for one without an event.
//! The part before the colon is a hash over the cluster and their users. An id of another cluster or of other
//! presentities is ignored, and all present states are sent.

use std::fmt;

use placement::PresentityKey;
use presence::position::Position;
use sha2::{Digest, Sha256};

/// The last position that a client has received of each presentity of its stream.
#[derive(Clone, Debug, PartialEq)]
pub struct EventId {
    tag: u32,
    positions: Vec<Option<Position>>,
}

/// The text is not an id.
#[derive(Debug, PartialEq)]
pub struct InvalidEventId;

impl EventId {
    /// The id before the first event. The presentities are the users of the sorted addresses.
    pub fn start(cluster: u64, presentities: &[PresentityKey]) -> EventId {
        let mut hash = Sha256::new_with_prefix(cluster.to_be_bytes());
        for presentity in presentities {
            hash.update(presentity.as_str());
            hash.update(b"\n");
        }
        let hash = hash.finalize();
        let tag = u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]]);
        EventId { tag, positions: vec![None; presentities.len()] }
    }

    /// Resumes after `id`, if it belongs to the same stream. With one presentity a position alone is accepted too.
    pub fn resume(&mut self, id: &str) -> Result<(), InvalidEventId> {
        if let (Some(position), [only]) = (Position::parse(id), &mut *self.positions) {
            *only = Some(position);
            return Ok(());
        }
        let (tag, positions) = id.split_once(':').ok_or(InvalidEventId)?;
        let tag = u32::from_str_radix(tag, 16).map_err(|_| InvalidEventId)?;
        let positions: Vec<_> = positions.split(',').map(position).collect::<Result<_, _>>()?;
        if tag == self.tag && positions.len() == self.positions.len() {
            self.positions = positions;
        }
        Ok(())
    }

    pub fn positions(&self) -> impl Iterator<Item = Option<Position>> + '_ {
        self.positions.iter().copied()
    }

    pub fn forget(&mut self, place: usize) {
        if let Some(seen) = self.positions.get_mut(place) {
            *seen = None;
        }
    }

    pub fn record(&mut self, place: usize, position: Option<Position>) {
        if let (Some(seen), Some(position)) = (self.positions.get_mut(place), position) {
            *seen = Some(position);
        }
    }
}

fn position(text: &str) -> Result<Option<Position>, InvalidEventId> {
    match text {
        "-" => Ok(None),
        _ => Position::parse(text).map(Some).ok_or(InvalidEventId),
    }
}

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}:", self.tag)?;
        for (place, position) in self.positions.iter().enumerate() {
            let comma = if place == 0 { "" } else { "," };
            match position {
                Some(position) => write!(f, "{comma}{position}")?,
                None => write!(f, "{comma}-")?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stream(cluster: u64, users: &[&str]) -> EventId {
        let key = |user: &&str| PresentityKey::of(&format!("sip:{user}@vedette.test")).unwrap();
        EventId::start(cluster, &users.iter().map(key).collect::<Vec<_>>())
    }

    #[test]
    fn an_id_contains_the_position_of_each_presentity() {
        let mut seen = stream(7, &["alice", "bob", "carol"]);
        seen.record(0, Position::parse("812.3"));
        seen.record(2, Position::parse("15.0"));

        let mut resumed = stream(7, &["alice", "bob", "carol"]);
        resumed.resume(&seen.to_string()).unwrap();

        assert_eq!(resumed, seen);
        assert!(seen.to_string().ends_with(":812.3,-,15.0"), "{seen}");
    }

    #[test]
    fn an_id_of_another_stream_or_cluster_is_ignored() {
        let mut seen = stream(7, &["alice"]);
        seen.record(0, Position::parse("812.3"));

        for mut other in [stream(7, &["bob"]), stream(8, &["alice"]), stream(7, &["alice", "bob"])] {
            let untouched = other.clone();
            assert_eq!(other.resume(&seen.to_string()), Ok(()));
            assert_eq!(other, untouched);
        }
    }

    #[test]
    fn a_position_resumes_a_stream_of_one_presentity() {
        let (mut one, mut two) = (stream(7, &["alice"]), stream(7, &["alice", "bob"]));

        assert_eq!(one.resume("812.3"), Ok(()));
        assert_eq!(one.positions().collect::<Vec<_>>(), [Position::parse("812.3")]);
        assert_eq!(two.resume("812.3"), Err(InvalidEventId));
    }

    #[test]
    fn an_invalid_id_is_refused() {
        for text in ["", "latest", ":", "7f3a09c1", "7f3a09c1:", "7f3a09c1:1.2.3", "xyz:1.0", "1:1.0,"] {
            assert_eq!(stream(7, &["alice"]).resume(text), Err(InvalidEventId), "{text}");
        }
    }
}
