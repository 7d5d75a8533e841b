//! Notices when the servers of a search are only a guess.
//!
//! RFC 3263 section 4.2 uses the address of a name and the default port if the name has no SRV records. A failed query does not show that,
//! and another service may have the default port. But some name servers, such as those of home routers, fail every query for SRV records.
//! So the caller uses the guess only after the name servers have given the address, and no answer about SRV records, for a while.

use std::collections::BTreeMap;
use std::time::Instant;

use proxy::upstream::locate::{DnsQuestion, DnsRecords};

/// Gets the result of each query of a search, and then [`Fallback::end_search`].
#[derive(Default)]
pub(crate) struct Fallback {
    /// The questions for SRV records of the present search.
    present: BTreeMap<DnsQuestion, SrvAnswer>,
    /// The same questions of the previous search.
    earlier: BTreeMap<DnsQuestion, SrvAnswer>,
    is_in_hosts_file: bool,
    guessed_since: Option<Instant>,
}

/// The last answer to a question for SRV records.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SrvAnswer {
    Unknown,
    Empty,
    Servers,
}

impl Fallback {
    /// `records` is `None` if the query has failed.
    pub(crate) fn record(&mut self, question: &DnsQuestion, records: Option<&DnsRecords>) {
        if !matches!(question, DnsQuestion::Srv(_)) {
            return;
        }
        let answer = match records {
            None => self.earlier.get(question).copied().unwrap_or(SrvAnswer::Unknown),
            Some(records) if *records == question.no_records() => SrvAnswer::Empty,
            Some(_) => SrvAnswer::Servers,
        };
        self.present.insert(question.clone(), answer);
    }

    /// Records that the address is from the hosts file. Such a name must work without a name server, so its address is no guess.
    pub(crate) fn record_hosts_file(&mut self) {
        self.is_in_hosts_file = true;
    }

    /// Returns since when every search has found a guess, or `None` if the search that began at `begun` has found no guess.
    ///
    /// A search without servers ends that time. Otherwise, after a long outage, the search during which the name servers return
    /// would be used at once.
    pub(crate) fn end_search(&mut self, has_servers: bool, begun: Instant) -> Option<Instant> {
        self.earlier = std::mem::take(&mut self.present);
        let is_in_hosts_file = std::mem::take(&mut self.is_in_hosts_file);
        let has = |wanted| self.earlier.values().any(|answer| *answer == wanted);
        let is_guess =
            has_servers && !is_in_hosts_file && has(SrvAnswer::Unknown) && !has(SrvAnswer::Servers);
        self.guessed_since = is_guess.then(|| self.guessed_since.unwrap_or(begun));
        self.guessed_since
    }
}
