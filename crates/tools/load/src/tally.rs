//! The counts and latencies of one phase of a run.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use sip::Message;

use crate::job::Job;

#[derive(Debug, Default)]
pub struct Tally {
    /// By [`Job::name`].
    pub jobs: BTreeMap<&'static str, JobTally>,
    /// NOTIFYs without their retransmissions.
    pub notifies: u64,
    /// From a change to each watcher that displays it.
    pub to_display: Latencies,
    /// NOTIFYs that an accepted job should have caused, and that did not arrive in time.
    pub missed_notifies: u64,
    /// NOTIFYs that replaced the right state by another.
    pub wrong_states: u64,
    /// Subscriptions that the server has ended.
    pub terminated_subscriptions: u64,
    pub lost_publications: u64,
    /// Those of `lost_publications` that may mean a stored PUBLISH with the answer 503, and no lost write.
    pub lost_publications_after_503: u64,
    pub malformed_messages: u64,
    pub challenges: u64,
    pub retransmitted_requests: u64,
    pub retransmitted_notifies: u64,
    pub first_refusal: Option<Refusal>,
    /// The first job that was not complete, with its user, to search the server's log for.
    pub first_incomplete: Option<String>,
}

/// The jobs of one kind.
#[derive(Debug, Default)]
pub struct JobTally {
    /// Of the accepted jobs.
    pub to_response: Latencies,
    /// Of the jobs whose NOTIFYs have all arrived too.
    pub to_completion: Latencies,
    /// By status.
    pub refused: BTreeMap<u16, u64>,
    pub timed_out: u64,
}

/// A histogram with three significant digits, so its size does not grow with the length of a run.
#[derive(Debug, Default)]
pub struct Latencies {
    /// Counts by microseconds.
    buckets: BTreeMap<u64, u64>,
    count: u64,
}

/// A final response above 299. Displayed with its usual remedy.
#[derive(Debug)]
pub struct Refusal {
    method: String,
    status: u16,
    reason: String,
    warning: Option<String>,
}

impl Tally {
    pub fn of(&mut self, job: Job) -> &mut JobTally {
        self.jobs.entry(job.name()).or_default()
    }

    pub fn refuse(&mut self, job: Job, refusal: Refusal) {
        *self.of(job).refused.entry(refusal.status).or_default() += 1;
        self.first_refusal.get_or_insert(refusal);
    }

    pub fn accepted(&self) -> u64 {
        self.jobs.values().map(|jobs| jobs.to_response.count).sum()
    }

    /// Returns the number of refused and unanswered requests.
    pub fn failed(&self) -> u64 {
        self.jobs.values().map(|jobs| jobs.timed_out + jobs.refused.values().sum::<u64>()).sum()
    }

    /// Returns the name and the count of each kind of loss that has occurred.
    pub fn losses(&self) -> Vec<(String, u64)> {
        let mut losses = Vec::new();
        for (name, jobs) in &self.jobs {
            losses.extend(
                jobs.refused.iter().map(|(status, count)| (format!("refused_{name}_{status}"), *count)),
            );
            losses.push((format!("timeout_{name}"), jobs.timed_out));
        }
        losses.extend([
            ("missed_notifies".into(), self.missed_notifies),
            ("wrong_states".into(), self.wrong_states),
            ("terminated_subscriptions".into(), self.terminated_subscriptions),
            ("lost_publications".into(), self.lost_publications),
            ("malformed_messages".into(), self.malformed_messages),
        ]);
        losses.retain(|(_, count)| *count > 0);
        losses
    }
}

impl Latencies {
    pub fn record(&mut self, latency: Duration) {
        let micros = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        let step = 10_u64.pow(micros.max(1).ilog10().saturating_sub(2));
        *self.buckets.entry(micros.div_ceil(step).saturating_mul(step)).or_default() += 1;
        self.count += 1;
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    /// Returns each latency in microseconds, with its count.
    pub fn buckets(&self) -> impl Iterator<Item = (u64, u64)> {
        self.buckets.iter().map(|(micros, count)| (*micros, *count))
    }

    /// Returns the latency that this share (0 to 1) of all latencies does not exceed, rounded up.
    pub fn quantile(&self, share: f64) -> Option<Duration> {
        let (rank, mut seen) = ((self.count as f64 * share).ceil() as u64, 0);
        self.buckets.iter().find_map(|(micros, count)| {
            seen += count;
            (seen >= rank).then(|| Duration::from_micros(*micros))
        })
    }
}

impl Refusal {
    pub fn of(response: &Message) -> Refusal {
        Refusal {
            method: response.cseq().map_or("request", |cseq| cseq.method).to_owned(),
            status: response.status().unwrap_or_default(),
            reason: response.reason().to_owned(),
            warning: response.extension("Warning").map(|text| String::from_utf8_lossy(text).into_owned()),
        }
    }

    fn remedy(&self) -> &'static str {
        match (self.status, self.method.as_str()) {
            (401 | 407, _) => "give the accounts' password with --password, or set manager.auth = \"open\"",
            (403, _) => {
                "check --password, and that each user has an account; `office` needs the flags of its --write-setup"
            }
            (404 | 405 | 408 | 504, "INVITE" | "REGISTER") => {
                "set dispatcher.upstream to the address of --upstream, and check --domain"
            }
            (404 | 504, _) => {
                "set --domain to one of the server's `domains`; `office` needs the flags of its --write-setup"
            }
            (423, _) => "raise --expires",
            (480, _) if self.reason.contains("Account") => {
                "the server limits each account: use more users, or set limits.account_requests_per_second to 0"
            }
            (480, _) if self.reason.contains("Suspended") => "the tenant is suspended: resume it",
            (480, _) => {
                "the server limits each source address, and all load comes from one: set \
                 limits.requests_per_second, limits.refusals_per_second and limits.subscriptions_per_source to 0"
            }
            (503, _) => {
                "the server is overloaded, or lacks a leader or billing: lower the load, or see `vedette ctl status`"
            }
            _ => "see the server's log",
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} was answered {} {}", self.method, self.status, self.reason)?;
        if let Some(warning) = &self.warning {
            write!(formatter, " ({warning})")?;
        }
        write!(formatter, "; {}", self.remedy())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_exact_to_three_digits_and_never_too_low() {
        let mut latencies = Latencies::default();

        (1..=99).for_each(|micros| latencies.record(Duration::from_micros(micros)));
        latencies.record(Duration::from_micros(123_401));

        let micros = |share| latencies.quantile(share).map(|latency| latency.as_micros());
        assert_eq!([0.5, 0.99, 1.0].map(micros), [Some(50), Some(99), Some(124_000)]);
        assert_eq!(Latencies::default().quantile(0.5), None);
    }
}
