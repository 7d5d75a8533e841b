//! The failed requests that a dispatcher reports in each ping, and their forms in the header and in the status.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use proto::v1;

/// Failures in fewer of the last ten seconds are a burst, as after an election, and phones repeat those requests.
const MIN_FAILING_SECONDS: u32 = 3;
/// Each ping has the header, and a header of SIP may have 8 KiB.
const MAX_HEADER_BYTES: usize = 6 * 1024;
/// The parts hold about 4,000 domains together, and take 8 s at four pings a second.
const PARTS: u64 = 32;
const COMPLETE: &str = "complete";

/// The requests of phones that a dispatcher could not serve in the last 10 s: they got 503, 504 or no answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestOutcomes {
    pub failures: Vec<FailedRequests>,
    /// Some domains are left out, so a domain without an entry may fail too.
    pub is_incomplete: bool,
}

/// The failures of some domains. If one header cannot name all failing domains, successive pings carry the parts in turn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutcomesPart {
    /// Less than `PARTS`.
    number: u64,
    outcomes: RequestOutcomes,
}

/// The latest version of each part that a manager has received from one dispatcher.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReceivedParts(BTreeMap<u64, RequestOutcomes>);

/// The failed requests of one domain, or of all domains, at one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedRequests {
    pub server: RequestServer,
    /// `None` for the sum of all domains.
    pub domain: Option<String>,
    pub requests: u32,
    /// The number of seconds in which a request has failed.
    pub seconds: u32,
    /// The server answers nothing, not even OPTIONS. `requests` then counts since its last message.
    pub is_silent: bool,
}

/// Where a dispatcher sends a request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequestServer {
    Managers,
    /// An upstream of the settings: `default`, or its number in `dispatcher.upstreams`.
    Upstream(String),
    /// The PBX in the entry of a domain.
    Pbx,
    /// The trusted proxy with this address gets no NOTIFYs, because its TLS handshakes fail.
    Proxy(String),
}

impl FailedRequests {
    /// Returns whether phones have been affected for longer than a burst.
    pub(crate) fn is_lasting(&self) -> bool {
        self.seconds >= MIN_FAILING_SECONDS || (self.is_silent && self.requests > 0)
    }

    fn text(&self) -> String {
        let FailedRequests { server, domain, requests, seconds, is_silent } = self;
        let state = if *is_silent { "silent" } else { "answers" };
        format!("{} {} {requests} {seconds} {state}", server.name(), domain.as_deref().unwrap_or("*"))
    }

    fn parse(text: &str) -> Option<FailedRequests> {
        let mut words = text.split_whitespace();
        Some(FailedRequests {
            server: RequestServer::named(words.next()?)?,
            domain: Some(words.next()?).filter(|domain| *domain != "*").map(str::to_owned),
            requests: words.next()?.parse().ok()?,
            seconds: words.next()?.parse().ok()?,
            is_silent: words.next()? == "silent",
        })
    }
}

impl RequestOutcomes {
    /// The header of a dispatcher's ping that has its outcomes.
    pub const HEADER: &str = "vedette-outcomes";

    /// Returns the headers of the ping with this number: [`Self::HEADER`], and one part of the domains if that header cannot name all.
    pub fn headers(self, ping: u64) -> Vec<(&'static str, String)> {
        let part = OutcomesPart::of(&self, ping);
        let header = self.header();
        if header.starts_with(COMPLETE) {
            return vec![(RequestOutcomes::HEADER, header)];
        }
        vec![(RequestOutcomes::HEADER, header), (OutcomesPart::HEADER, part.header())]
    }

    /// Returns the value of the header, such as `complete,managers * 12 4 answers,pbx acme.test 0 0 silent`.
    pub fn header(mut self) -> String {
        // Write the sums first, so that many failing tenants cannot hide a failure of the cluster. The domains of a shared upstream may
        // be thousands, so they come last. A silent PBX that no phone has needed yet must not displace a PBX whose phones fail.
        self.failures.sort_by_key(|failed| {
            (
                failed.domain.is_some(),
                matches!(failed.server, RequestServer::Upstream(_)),
                !failed.is_lasting(),
            )
        });
        let mut entries = String::new();
        for failed in &self.failures {
            let entry = failed.text();
            if entries.len() + entry.len() > MAX_HEADER_BYTES {
                self.is_incomplete = true;
                break;
            }
            entries.push(',');
            entries += &entry;
        }
        format!("{}{entries}", if self.is_incomplete { "incomplete" } else { COMPLETE })
    }

    /// Reads the header. A later version may add words and servers, which are ignored.
    pub fn of_header(value: &[u8]) -> Option<RequestOutcomes> {
        if value.len() > 2 * MAX_HEADER_BYTES {
            return None;
        }
        let mut entries = str::from_utf8(value).ok()?.split(',');
        let is_incomplete = entries.next()?.trim() != COMPLETE;
        Some(RequestOutcomes { failures: entries.filter_map(FailedRequests::parse).collect(), is_incomplete })
    }
}

impl OutcomesPart {
    /// The header of a dispatcher's ping that has a part. A manager of 0.5.0 ignores it.
    pub const HEADER: &str = "vedette-outcomes-part";

    /// Reads the header, such as `7 complete,pbx acme.test 0 0 silent`.
    pub fn of_header(value: &[u8]) -> Option<OutcomesPart> {
        let (number, outcomes) = str::from_utf8(value).ok()?.split_once(' ')?;
        let number = number.parse().ok().filter(|number| *number < PARTS)?;
        Some(OutcomesPart { number, outcomes: RequestOutcomes::of_header(outcomes.as_bytes())? })
    }

    fn of(all: &RequestOutcomes, ping: u64) -> OutcomesPart {
        let number = ping % PARTS;
        // Choose by hash and not by position. Otherwise the recovery of one PBX would move other domains to a part that is already sent.
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        let is_in_part = |failed: &&FailedRequests| {
            failed.domain.as_ref().is_some_and(|domain| hasher.hash_one(domain) % PARTS == number)
        };
        let failures = all.failures.iter().filter(is_in_part).cloned().collect();
        OutcomesPart { number, outcomes: RequestOutcomes { failures, is_incomplete: all.is_incomplete } }
    }

    fn header(self) -> String {
        format!("{} {}", self.number, self.outcomes.header())
    }
}

impl ReceivedParts {
    /// Records the part of a ping. A ping without a part has all that its dispatcher reports, so the earlier parts are outdated.
    pub fn record(&mut self, part: Option<OutcomesPart>) {
        match part {
            Some(OutcomesPart { number, outcomes }) => {
                self.0.insert(number, outcomes);
            }
            None => self.0.clear(),
        }
    }

    /// Replaces the domains of the last ping by those of the parts, once every part has arrived.
    pub fn complete(&self, outcomes: &mut RequestOutcomes) {
        if (self.0.len() as u64) < PARTS {
            return;
        }
        outcomes.failures.retain(|failed| failed.domain.is_none());
        outcomes.failures.extend(self.0.values().flat_map(|part| &part.failures).cloned());
        outcomes.is_incomplete = self.0.values().any(|part| part.is_incomplete);
    }
}

impl RequestServer {
    fn name(&self) -> String {
        match self {
            RequestServer::Managers => "managers".to_owned(),
            RequestServer::Upstream(name) => format!("upstream:{name}"),
            RequestServer::Pbx => "pbx".to_owned(),
            RequestServer::Proxy(address) => format!("proxy:{address}"),
        }
    }

    fn named(name: &str) -> Option<RequestServer> {
        match name.split_once(':').unwrap_or((name, "")) {
            ("managers", _) => Some(RequestServer::Managers),
            ("pbx", _) => Some(RequestServer::Pbx),
            ("upstream", name) => Some(RequestServer::Upstream(name.to_owned())),
            ("proxy", address) => Some(RequestServer::Proxy(address.to_owned())),
            _ => None,
        }
    }
}

impl From<RequestOutcomes> for v1::RequestOutcomes {
    fn from(RequestOutcomes { failures, is_incomplete }: RequestOutcomes) -> v1::RequestOutcomes {
        let failures = failures.into_iter().map(|failed| v1::FailedRequests {
            server: failed.server.name(),
            domain: failed.domain.unwrap_or_default(),
            requests: failed.requests,
            seconds: failed.seconds,
            is_silent: failed.is_silent,
        });
        v1::RequestOutcomes { failures: failures.collect(), is_incomplete }
    }
}

impl From<v1::RequestOutcomes> for RequestOutcomes {
    fn from(v1::RequestOutcomes { failures, is_incomplete }: v1::RequestOutcomes) -> RequestOutcomes {
        let failures = failures.into_iter().filter_map(|failed| {
            Some(FailedRequests {
                server: RequestServer::named(&failed.server)?,
                domain: Some(failed.domain).filter(|domain| !domain.is_empty()),
                requests: failed.requests,
                seconds: failed.seconds,
                is_silent: failed.is_silent,
            })
        });
        RequestOutcomes { failures: failures.collect(), is_incomplete }
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;
    use std::time::Duration;

    use super::*;
    use crate::register::{ProcessContact, ProcessRegister};

    #[test]
    fn outcomes_are_read_as_they_are_written() {
        let failures = vec![
            failed(RequestServer::Managers, None),
            failed(RequestServer::Upstream("2".into()), None),
            FailedRequests { is_silent: true, ..failed(RequestServer::Pbx, Some("acme.test".into())) },
        ];
        let outcomes = RequestOutcomes { failures, is_incomplete: false };

        let of_header = RequestOutcomes::of_header(outcomes.clone().header().as_bytes());
        let of_status = RequestOutcomes::from(v1::RequestOutcomes::from(outcomes.clone()));

        assert_eq!(of_header.as_ref(), Some(&outcomes));
        assert_eq!(of_status, outcomes);
    }

    #[test]
    fn unknown_entries_and_words_are_ignored() {
        let read = RequestOutcomes::of_header(
            b"complete,peer * 1 1 silent,managers * x,managers * 7 4 answers more",
        );

        assert_eq!(read.unwrap().failures, [failed(RequestServer::Managers, None)]);
    }

    #[test]
    fn many_failing_tenants_do_not_displace_a_failure_of_the_cluster() {
        let of_tenant = |number| failed(RequestServer::Pbx, Some(format!("customer-{number}.test")));
        let mut failures: Vec<_> = (0..5_000).map(of_tenant).collect();
        failures.push(failed(RequestServer::Managers, None));

        let header = RequestOutcomes { failures, is_incomplete: false }.header();

        let read = RequestOutcomes::of_header(header.as_bytes()).unwrap();
        assert!(header.len() < 8 * 1024 && read.is_incomplete);
        assert_eq!(read.failures[0].server, RequestServer::Managers);
    }

    #[test]
    fn a_pbx_whose_phones_fail_is_named_before_pbxs_that_are_only_silent() {
        let of_tenant = |number| failed(RequestServer::Pbx, Some(format!("customer-{number}.test")));
        let idle = |number| FailedRequests { requests: 0, seconds: 0, is_silent: true, ..of_tenant(number) };
        let mut failures: Vec<_> = (0..1_000).map(idle).collect();
        failures.push(of_tenant(1_000));

        let header = RequestOutcomes { failures, is_incomplete: false }.header();

        assert_eq!(RequestOutcomes::of_header(header.as_bytes()).unwrap().failures[0], of_tenant(1_000));
    }

    #[test]
    fn one_round_of_pings_names_each_of_2000_failing_domains() {
        let mut register = ProcessRegister::default();

        let early = send(&mut register, &failing_pbxs(2_000), 0..PARTS - 1);
        let whole = send(&mut register, &failing_pbxs(2_000), PARTS - 1..PARTS);

        assert!(early.is_incomplete && early.failures.len() > 100);
        assert_eq!((whole.is_incomplete, whole.failures.len()), (false, 2_001));
        assert!(failing_pbxs(2_000).failures.iter().all(|failed| whole.failures.contains(failed)));
    }

    #[test]
    fn a_recovered_domain_leaves_with_its_part_and_at_once_if_the_rest_fits_one_header() {
        let mut register = ProcessRegister::default();
        send(&mut register, &failing_pbxs(2_000), 0..PARTS);

        let fewer = send(&mut register, &failing_pbxs(300), PARTS..2 * PARTS);
        let few = send(&mut register, &failing_pbxs(3), 0..1);

        assert_eq!((fewer.is_incomplete, fewer.failures.len()), (false, 301));
        assert_eq!(few, failing_pbxs(3));
    }

    #[test]
    fn parts_that_lack_domains_are_incomplete() {
        for sent in [failing_pbxs(10_000), RequestOutcomes { is_incomplete: true, ..failing_pbxs(3) }] {
            assert!(send(&mut ProcessRegister::default(), &sent, 0..PARTS).is_incomplete);
        }
    }

    #[test]
    fn the_header_that_0_5_0_reads_does_not_depend_on_the_part() {
        let outcomes = failing_pbxs(300);

        assert_eq!(outcomes.clone().headers(7)[0], (RequestOutcomes::HEADER, outcomes.header()));
        assert_eq!(OutcomesPart::of_header(b"32 complete"), None);
    }

    fn failing_pbxs(count: usize) -> RequestOutcomes {
        let of_tenant =
            |number| failed(RequestServer::Pbx, Some(format!("customer-{number}.voice.example.com")));
        let failures = [failed(RequestServer::Managers, None)].into_iter().chain((0..count).map(of_tenant));
        RequestOutcomes { failures: failures.collect(), is_incomplete: false }
    }

    /// Returns what the manager reports after the pings with these numbers.
    fn send(register: &mut ProcessRegister, sent: &RequestOutcomes, pings: Range<u64>) -> RequestOutcomes {
        for ping in pings {
            let headers = sent.clone().headers(ping);
            assert!(headers.iter().all(|(_, value)| value.len() < 8_000));
            let outcomes = RequestOutcomes::of_header(headers[0].1.as_bytes());
            let part = headers.get(1).and_then(|(_, value)| OutcomesPart::of_header(value.as_bytes()));
            register.record(ProcessContact { outcomes, ..ProcessContact::default() }, Duration::ZERO);
            register.record_part("", part);
        }
        register.sightings(Duration::ZERO).remove(0).contact.outcomes.unwrap()
    }

    fn failed(server: RequestServer, domain: Option<String>) -> FailedRequests {
        FailedRequests { server, domain, requests: 7, seconds: 4, is_silent: false }
    }
}
