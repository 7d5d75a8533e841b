//! Limits the requests without a response from the upstream, in total and for each source.

use std::collections::BTreeMap;

use crate::throttle::ThrottledSource;

/// The room that an unanswered request takes, and whose share it reduces; `None` for trusted peers, which send the requests of many
/// users.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    pub bytes: usize,
    pub source: Option<ThrottledSource>,
}

pub struct Shares {
    max: Share,
    /// For one source.
    max_of_source: Share,
    taken: Share,
    sources: BTreeMap<ThrottledSource, Share>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Share {
    requests: usize,
    bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoRoom {
    #[error("too many requests wait for the upstream")]
    Total,
    #[error("too many requests of this source wait for the upstream")]
    PerSource,
}

impl Shares {
    /// A source may use the same share of the bytes as of the requests.
    pub fn new(requests: usize, bytes: usize, of_source: usize) -> Shares {
        let part =
            u128::from(bytes as u64) * u128::from(of_source as u64) / u128::from(requests.max(1) as u64);
        Shares {
            max: Share { requests, bytes },
            max_of_source: Share { requests: of_source, bytes: usize::try_from(part).unwrap_or(usize::MAX) },
            taken: Share::default(),
            sources: BTreeMap::new(),
        }
    }

    /// Changes the limit of each source. Requests that were admitted stay.
    pub fn set_max_of_source(&mut self, requests: usize) {
        self.max_of_source = Shares::new(self.max.requests, self.max.bytes, requests).max_of_source;
    }

    pub fn take(&mut self, cost: Cost) -> Result<(), NoRoom> {
        let after = self.taken.with(cost.bytes);
        if after.exceeds(self.max) {
            return Err(NoRoom::Total);
        }
        if let Some(source) = cost.source {
            let share = self.sources.get(&source).copied().unwrap_or_default().with(cost.bytes);
            if share.exceeds(self.max_of_source) {
                return Err(NoRoom::PerSource);
            }
            self.sources.insert(source, share);
        }
        self.taken = after;
        Ok(())
    }

    #[cfg(test)]
    pub fn is_untaken(&self) -> bool {
        self.taken == Share::default() && self.sources.is_empty()
    }

    /// Releases the room of a request.
    pub fn give_back(&mut self, cost: Cost) {
        self.taken = self.taken.without(cost.bytes);
        let Some(source) = cost.source else { return };
        match self.sources.get(&source).copied().unwrap_or_default().without(cost.bytes) {
            share if share.requests == 0 => drop(self.sources.remove(&source)),
            share => drop(self.sources.insert(source, share)),
        }
    }
}

impl Share {
    fn with(self, bytes: usize) -> Share {
        Share { requests: self.requests + 1, bytes: self.bytes + bytes }
    }

    fn without(self, bytes: usize) -> Share {
        Share { requests: self.requests.saturating_sub(1), bytes: self.bytes.saturating_sub(bytes) }
    }

    fn exceeds(self, max: Share) -> bool {
        self.requests > max.requests || self.bytes > max.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::throttle::tests::source;

    #[test]
    fn one_source_cannot_use_all_the_room() {
        let mut shares = Shares::new(8, 8_000, 2);
        let of = |ip| Cost { bytes: 10, source: Some(source(ip, 0)) };

        assert_eq!([(); 3].map(|()| shares.take(of("192.0.2.1"))), [Ok(()), Ok(()), Err(NoRoom::PerSource)]);
        assert_eq!(shares.take(of("192.0.2.2")), Ok(()));

        shares.give_back(of("192.0.2.1"));
        assert_eq!(shares.take(of("192.0.2.1")), Ok(()));
    }

    #[test]
    fn a_source_has_the_same_share_of_bytes_and_requests() {
        let mut shares = Shares::new(8, 8_000, 2);
        let of = |bytes| Cost { bytes, source: Some(source("192.0.2.1", 0)) };

        assert_eq!(shares.take(of(2_001)), Err(NoRoom::PerSource));
        assert_eq!(shares.take(of(2_000)), Ok(()));
    }

    #[test]
    fn a_trusted_peer_has_only_the_total_limit() {
        let mut shares = Shares::new(8, 8_000, 2);
        let request = Cost { bytes: 10, source: None };
        for _ in 0..8 {
            assert_eq!(shares.take(request), Ok(()));
        }

        assert_eq!(shares.take(request), Err(NoRoom::Total));
    }

    #[test]
    fn a_released_request_leaves_nothing_behind() {
        let mut shares = Shares::new(8, 8_000, 2);
        let cost = Cost { bytes: 10, source: Some(source("192.0.2.1", 0)) };
        shares.take(cost).unwrap();

        shares.give_back(cost);

        assert!(shares.is_untaken());
    }
}
