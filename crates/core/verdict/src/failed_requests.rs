//! The failed requests that a dispatcher reports in each ping, and their forms in the header and in the status.

use proto::v1;

/// Failures in fewer of the last ten seconds are a burst, as after an election, and phones repeat those requests.
const MIN_FAILING_SECONDS: u32 = 3;
/// Each ping has the header, and a header of SIP may have 8 KiB.
const MAX_HEADER_BYTES: usize = 6 * 1024;

/// The requests of phones that a dispatcher could not serve in the last 10 s: they got 503, 504 or no answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestOutcomes {
    pub failures: Vec<FailedRequests>,
    /// Some domains are left out, so a domain without an entry may fail too.
    pub is_incomplete: bool,
}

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
        format!("{}{entries}", if self.is_incomplete { "incomplete" } else { "complete" })
    }

    /// Returns whether a failing PBX may be left out. The domains of shared upstreams come last, so a cut among them has lost no PBX.
    pub(crate) fn may_lack_pbxs(&self) -> bool {
        let is_of_shared_upstream = |failed: &FailedRequests| {
            failed.domain.is_some() && matches!(failed.server, RequestServer::Upstream(_))
        };
        self.is_incomplete && !self.failures.iter().any(is_of_shared_upstream)
    }

    /// Reads the header. A later version may add words and servers, which are ignored.
    pub fn of_header(value: &[u8]) -> Option<RequestOutcomes> {
        if value.len() > 2 * MAX_HEADER_BYTES {
            return None;
        }
        let mut entries = str::from_utf8(value).ok()?.split(',');
        let is_incomplete = entries.next()?.trim() != "complete";
        Some(RequestOutcomes { failures: entries.filter_map(FailedRequests::parse).collect(), is_incomplete })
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
    use super::*;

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

    fn failed(server: RequestServer, domain: Option<String>) -> FailedRequests {
        FailedRequests { server, domain, requests: 7, seconds: 4, is_silent: false }
    }
}
