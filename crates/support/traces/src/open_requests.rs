//! The traced requests of a role that have no response yet.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use crate::metrics;

#[derive(Debug)]
pub struct OpenRequests<K, V>(BTreeMap<K, (SystemTime, V)>);

/// Requests traced at the same time. The spans of further ones are lost.
const MAX_REQUESTS: usize = 1024;
/// Time after which no response can follow: the sender has timed out.
const GIVEN_UP: Duration = Duration::from_secs(64);

impl<K: Ord, V> OpenRequests<K, V> {
    /// Adds a request, unless it is open.
    pub fn begin(&mut self, request: K, value: V, now: SystemTime) {
        let OpenRequests(open) = self;
        if open.len() >= MAX_REQUESTS {
            open.retain(|_, (begun, _)| now.duration_since(*begun).is_ok_and(|age| age < GIVEN_UP));
        }
        match open.len() < MAX_REQUESTS {
            true => drop(open.entry(request).or_insert((now, value))),
            false => metrics::lost(1),
        }
    }

    pub fn get(&self, request: &K) -> Option<&V> {
        self.0.get(request).map(|(_, value)| value)
    }

    pub fn get_mut(&mut self, request: &K) -> Option<&mut V> {
        self.0.get_mut(request).map(|(_, value)| value)
    }

    /// Removes a request, and returns when it began.
    pub fn end(&mut self, request: &K) -> Option<(SystemTime, V)> {
        self.0.remove(request)
    }
}

impl<K, V> Default for OpenRequests<K, V> {
    fn default() -> Self {
        OpenRequests(BTreeMap::new())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_without_a_response_make_room_for_others() {
        let (start, mut open) = (SystemTime::UNIX_EPOCH, OpenRequests::default());
        (0..MAX_REQUESTS).for_each(|request| open.begin(request, (), start));

        open.begin(MAX_REQUESTS, (), start + GIVEN_UP / 2);
        assert_eq!(open.get(&MAX_REQUESTS), None);

        open.begin(MAX_REQUESTS, (), start + GIVEN_UP);
        assert_eq!(open.end(&MAX_REQUESTS), Some((start + GIVEN_UP, ())));
        assert_eq!(open.get(&0), None);
    }
}
