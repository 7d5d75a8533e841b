//! The metrics of a manager.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use metrics::{Counter, Gauge, Histogram, counter, gauge, histogram};
use placement::GroupId;
use presence_agent::api::AgentCounts;
use presence_agent::{Disposition, LogEntry, Ticket};
use proto::v1::VitalsSample;
use runtime::metric_list;
use sip::Method;

metric_list! {
    gauge VERDICT_WELL = "vedette_verdict_well"
        "1 while the verdict at this manager has only warnings, else 0.";
    gauge VERDICT_SERVING = "vedette_verdict_serving"
        "Whether phones are served, by the verdict at this manager: 1 all, 0.5 some, 0 none.";
    gauge VERDICT_FINDINGS = "vedette_verdict_findings"
        "Findings in the verdict at this manager, by `kind` and `severity` (outage, fault, warning).";
    gauge VERDICT_TOLERATED = "vedette_verdict_tolerated_failures"
        "Further failures `of` a manager, zone, site or dispatcher that the service would survive.";
    gauge WORK_FAILING = "vedette_work_failing"
        "Work in the background whose last attempt at this manager failed, by `kind` (billing, backup, catalogue, connector, pbx, calendars) and `name`; what was ordered through the API is summed under the name (tenants).";
    gauge UNMOVED_SLOTS = "vedette_manager_catalogue_unmoved_slots"
        "Slots whose rules of domains, connectors and PBXs are not in the catalogue; 0 within seconds after the cluster reaches level 4.";
    gauge WORK_LAST_SUCCESS = "vedette_work_last_success_timestamp_seconds"
        "The time of the last success of that work at this manager, in seconds since 1970; 0 if there was none.";
    gauge PEER_UP = "vedette_manager_peer_up"
        "1 while another presence service (`peer`) answers the requests of a `group` at this manager, else 0.";
    gauge PEER_SUBSCRIPTIONS = "vedette_manager_peer_subscriptions"
        "Active subscriptions of a `group` of this manager at a `peer`.";
    counter REQUESTS = "vedette_manager_requests_total"
        "SIP requests received, by `method`; it is empty for an unknown method.";
    counter NOTIFIES = "vedette_manager_notifies_total"
        "NOTIFY requests sent, retransmissions included.";
    counter NOTIFY_OUTCOMES = "vedette_manager_notify_outcomes_total"
        "NOTIFY requests that were answered or timed out, by `outcome`: delivered, unknown_subscription (481), not_understood (405, 489, 501), unreachable (404 and the like), away (480, 408 or no answer) or failed.";
    histogram PUBLISH_TO_NOTIFY = "vedette_manager_publish_to_notify_seconds"
        "Time from the log entry of a change to sending the first NOTIFY with it, in seconds.";
    counter RESPONSES = "vedette_manager_responses_total"
        "Final responses to SIP requests, by `status`.";
    counter UNREADABLE = "vedette_manager_unreadable_documents_total"
        "Uses of stored documents that cannot be parsed, by `document`. Such rules show nothing; such call rules do not apply.";
    gauge MAILBOXES = "vedette_manager_mailboxes"
        "Users with messages that no phone has accepted yet, by `group`; the same at every manager.";
    gauge PRESENTITIES = "vedette_manager_presentities"
        "Presentities with any state, by `group`; the same at every manager.";
    gauge PUBLICATIONS = "vedette_manager_publications"
        "Publications of phones that are live, by `group`; the same at every manager.";
    gauge SOURCES = "vedette_manager_sources"
        "Sources set through the API that are live, by `group`; the same at every manager.";
    gauge BINDINGS = "vedette_manager_bindings"
        "Registered contacts, by `group`; the same at every manager.";
    gauge SUBSCRIPTIONS = "vedette_manager_subscriptions"
        "Subscriptions that are live, by `group`; the same at every manager.";
    gauge SUBSCRIPTIONS_OWNED = "vedette_manager_subscriptions_owned"
        "Subscriptions that this manager notifies, those that ended in the last minute included, by `group`.";
    gauge SUBSCRIPTIONS_DIRTY = "vedette_manager_subscriptions_dirty"
        "Subscriptions of this manager whose watcher has not accepted the latest state yet, by `group`.";
    gauge FLOWS_CLOSED = "vedette_manager_flows_closed"
        "Flows to phones whose last NOTIFY from this manager has failed or is slow, by `group`. A phone counts at each manager and in each group that has one of its subscriptions.";
    gauge PROGRAM_STREAMS = "vedette_manager_followers"
        "Programs that follow a presentity at this manager, by `group`.";
    counter PROPOSALS = "vedette_manager_proposals_total"
        "Commands handed to the log.";
    counter PROPOSALS_FULL = "vedette_manager_proposals_full_total"
        "Commands answered with 503 because the log's queue was full.";
    counter QUESTIONS = "vedette_manager_questions_total"
        "Authorisation requests sent to the auth-adapter.";
    counter QUESTIONS_FAILED = "vedette_manager_questions_failed_total"
        "Authorisation requests without an answer in time, or not sent because too many were in flight.";
    gauge QUESTIONS_WAITING = "vedette_manager_questions_waiting"
        "Authorisation requests of work in the background that wait for their turn.";
    counter LOGINS_REFUSED = "vedette_manager_logins_refused_total"
        "Requests refused for their digest or its account, by `reason`: unknown_account, wrong_password or denied.";
    counter PENDING = "vedette_manager_subscribes_pending_total"
        "SUBSCRIBE requests accepted that wait for approval.";
    counter QUOTA_USED_UP = "vedette_manager_subscribes_over_quota_total"
        "SUBSCRIBE requests refused because the account has as many subscriptions as it may.";
    counter REJECTED = "vedette_manager_subscriptions_rejected_total"
        "Subscriptions ended because billing withdrew its permission.";
    counter ASKED_AGAIN = "vedette_manager_questions_again_total"
        "Authorisation requests about subscriptions that already exist.";
    counter REFRESHED_BY_GRANT = "vedette_manager_refreshes_by_grant_total"
        "Refreshes of subscriptions that were accepted by billing's last grant, because billing did not answer.";
    counter INVALIDATED = "vedette_manager_accounts_invalidated_total"
        "Accounts reported as changed; a report about all accounts counts as one.";
    gauge INVALIDATIONS_HEARD = "vedette_manager_invalidations_heard"
        "1 while the auth-adapter reports changes of accounts, else 0.";
    counter FULL = "vedette_manager_full_total"
        "Times that a `bound` was reached.";
    gauge MEMORY_USED = "vedette_process_memory_bytes"
        "Memory in use that the kernel cannot take back, in bytes.";
    gauge MEMORY_LIMIT = "vedette_process_memory_limit_bytes"
        "Memory that may be in use, in bytes: the limit of the control group, or what the machine has left besides.";
    gauge MEMORY_USABLE = "vedette_manager_memory_usable_bytes"
        "Memory in use from which on new state is refused, in bytes; see limits.memory_percent.";
    gauge DISK_SIZE = "vedette_manager_disk_size_bytes"
        "Size of the disk under the data folder, in bytes.";
    gauge DISK_FREE = "vedette_manager_disk_free_bytes"
        "Free part of the disk under the data folder, in bytes.";
    gauge DISK_NEEDED = "vedette_manager_disk_needed_bytes"
        "Free bytes of this disk below which new state is refused; see limits.free_disk_percent.";
    counter LINK_DROPPED = "vedette_manager_link_dropped_total"
        "SIP messages that could not be written to the link of a dispatcher.";
    counter ROUTED = "vedette_manager_requests_relayed_total"
        "SIP requests that were passed on to a manager that holds their group.";
    counter ROUTER_DROPPED = "vedette_manager_router_dropped_total"
        "Messages for or from a group that could not be used, by `reason`. A few are normal when a group moves or a manager fails.";
    gauge REPLICA_REACHED = "vedette_manager_holder_reached"
        "For a `group` at other managers: 0 while none of them serves it.";
    counter STOOD_IN = "vedette_manager_dispatcher_stood_in_total"
        "NOTIFY requests sent through another dispatcher because the phone's own one was away.";
    counter NOT_SIP = "vedette_manager_not_sip_total"
        "Messages of a dispatcher that are not valid SIP.";
    counter DIVERGED = "vedette_manager_replicas_diverged_total"
        "Comparisons that found two replicas with different states: report this as a bug.";
}

/// Metrics that change so often that they are not looked up by name each time.
pub struct Meters {
    pub notifies: Counter,
    pub proposals: Counter,
    publish_to_notify: Histogram,
    delivered: Counter,
    ok: Counter,
    /// Registered at the first 401, so that a server without passwords has no such series.
    challenges: OnceLock<Counter>,
    tally: Arc<Tally>,
    /// One command at a time is timed, from its proposal on.
    timed: Option<(Ticket, Instant)>,
    /// The time of the last timed command, in microseconds. It stands for the commands that are committed until the next one.
    commit_time: u64,
}

/// What the drivers of one manager have counted since the last [`Tally::move_to`]. The metrics cannot serve for that: they cannot
/// be read, and the managers of one process share them.
#[derive(Default)]
pub struct Tally {
    responses: AtomicU64,
    refusals: AtomicU64,
    notifies: AtomicU64,
    changes: AtomicU64,
    change_microseconds: AtomicU64,
    commits: AtomicU64,
    commit_microseconds: AtomicU64,
}

/// A timed command that is not committed after this time has failed, and the next one is timed.
const MAX_COMMIT_TIME: Duration = Duration::from_secs(5);
/// The first Via of a response, and so the branch of a dispatcher, ends within this many bytes.
const MAX_FIRST_VIA: usize = 176;

/// Selects the value of a gauge.
type Counted = fn(&AgentCounts) -> usize;

/// The gauges of a group. Several managers may share a process (`vedette up`) and its gauges: values that every
/// replica has are set, those of one manager are added.
pub struct Gauges {
    replicated: [(Gauge, Counted); 6],
    own: [(Gauge, usize); 4],
}

/// The counters of requests by method.
pub struct Requests(BTreeMap<Method, Counter>);

impl Meters {
    pub fn registered(tally: Arc<Tally>) -> Meters {
        Meters {
            notifies: counter!(NOTIFIES),
            proposals: counter!(PROPOSALS),
            publish_to_notify: histogram!(PUBLISH_TO_NOTIFY),
            delivered: notify_outcomes(Disposition::Delivered),
            ok: responses("200"),
            challenges: OnceLock::new(),
            tally,
            timed: None,
            commit_time: 0,
        }
    }

    /// Counts a command that is handed to the log.
    pub fn proposed(&mut self, ticket: Ticket) {
        self.proposals.increment(1);
        let now = Instant::now();
        if self.timed.is_none_or(|(_, since)| now - since > MAX_COMMIT_TIME) {
            self.timed = Some((ticket, now));
        }
    }

    /// Counts the commands of this manager in a committed entry.
    pub fn committed(&mut self, entry: &LogEntry) {
        let mut count = 0;
        for ticket in entry.commands.iter().filter_map(|(ticket, _)| *ticket) {
            count += 1;
            if let Some((_, since)) = self.timed.take_if(|(timed, _)| *timed == ticket) {
                self.commit_time = since.elapsed().as_micros() as u64;
            }
        }
        self.tally.commits.fetch_add(count, Relaxed);
        self.tally.commit_microseconds.fetch_add(count * self.commit_time, Relaxed);
    }

    pub fn notified(&self, outcome: Disposition) {
        self.tally.notifies.fetch_add(1, Relaxed);
        match outcome {
            Disposition::Delivered => self.delivered.increment(1),
            other => notify_outcomes(other).increment(1),
        }
    }

    /// Records the time from the log entry of a change to its first NOTIFY.
    pub fn change_notified(&self, time: Duration) {
        self.publish_to_notify.record(time);
        self.tally.changes.fetch_add(1, Relaxed);
        self.tally.change_microseconds.fetch_add(time.as_micros() as u64, Relaxed);
    }

    /// Counts a response by the status in its first line.
    pub fn responded(&self, response: &[u8]) {
        let Some(status) = response.get(8..11).and_then(|status| std::str::from_utf8(status).ok()) else {
            return;
        };
        match status {
            "200" => self.ok.increment(1),
            "401" => self.challenges.get_or_init(|| responses(status)).increment(1),
            _ => responses(status).increment(1),
        }
        if !status.starts_with('1') && !answers_ping(response) {
            self.tally.responses.fetch_add(1, Relaxed);
            if status == "503" {
                self.tally.refusals.fetch_add(1, Relaxed);
            }
        }
    }
}

/// Returns whether a response is for the ping of a dispatcher. A drained manager answers those with 503, and no phone notices it.
fn answers_ping(response: &[u8]) -> bool {
    let head = &response[..response.len().min(MAX_FIRST_VIA)];
    memchr::memchr_iter(b'=', head).any(|at| head[at..].starts_with(b"=z9hG4bKping-"))
}

impl Tally {
    /// Adds the counts to a sample, and sets them to 0.
    pub fn move_to(&self, sample: &mut VitalsSample) {
        for (count, sum) in [
            (&self.responses, &mut sample.responses),
            (&self.refusals, &mut sample.refusals),
            (&self.notifies, &mut sample.notifies),
            (&self.changes, &mut sample.changes),
            (&self.change_microseconds, &mut sample.change_microseconds),
            (&self.commits, &mut sample.commits),
            (&self.commit_microseconds, &mut sample.commit_microseconds),
        ] {
            *sum = sum.saturating_add(count.swap(0, Relaxed));
        }
    }
}

fn notify_outcomes(outcome: Disposition) -> Counter {
    counter!(NOTIFY_OUTCOMES, "outcome" => outcome.as_str())
}

fn responses(status: &str) -> Counter {
    counter!(RESPONSES, "status" => status.to_owned())
}

impl Gauges {
    /// The interval between two calls of `show`.
    pub const EVERY: Duration = Duration::from_secs(1);

    pub fn registered(group: GroupId) -> Gauges {
        let gauge = |name| gauge!(name, "group" => group.to_string());
        Gauges {
            replicated: [
                (gauge(PRESENTITIES), |counts| counts.presentities),
                (gauge(PUBLICATIONS), |counts| counts.publications),
                (gauge(SOURCES), |counts| counts.sources),
                (gauge(BINDINGS), |counts| counts.bindings),
                (gauge(SUBSCRIPTIONS), |counts| counts.subscriptions),
                (gauge(MAILBOXES), |counts| counts.mailboxes),
            ],
            own: [SUBSCRIPTIONS_OWNED, SUBSCRIPTIONS_DIRTY, FLOWS_CLOSED, PROGRAM_STREAMS]
                .map(|name| (gauge(name), 0)),
        }
    }

    pub fn show(&mut self, counts: &AgentCounts, streams: usize) {
        for (gauge, count) in &self.replicated {
            gauge.set(count(counts) as f64);
        }
        self.show_own([counts.owned, counts.dirty, counts.closed_flows, streams]);
    }

    fn show_own(&mut self, counts: [usize; 4]) {
        for ((gauge, shown), count) in self.own.iter_mut().zip(counts) {
            gauge.increment(count as f64 - *shown as f64);
            *shown = count;
        }
    }
}

impl Drop for Gauges {
    fn drop(&mut self) {
        self.show_own([0; 4]);
    }
}

impl Requests {
    const METHODS: [Method; 10] = [
        Method::Subscribe,
        Method::Publish,
        Method::Register,
        Method::Message,
        Method::Invite,
        Method::Ack,
        Method::Bye,
        Method::Cancel,
        Method::Options,
        Method::Other,
    ];

    pub fn registered() -> Requests {
        let counter = |method: Method| counter!(REQUESTS, "method" => method.as_str());
        Requests(Self::METHODS.into_iter().map(|method| (method, counter(method))).collect())
    }

    pub fn count(&self, method: Method) {
        let counter = self.0.get(&method).or_else(|| self.0.get(&Method::Other));
        counter.into_iter().for_each(|counter| counter.increment(1));
    }
}

#[cfg(test)]
mod tests {
    use metrics_exporter_prometheus::PrometheusBuilder;

    use super::*;

    #[test]
    fn managers_in_one_process_add_their_own_counts_but_not_the_replicated_ones() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let shown = |name: &str| {
            let text = recorder.handle().render();
            let line = format!("{name}{{group=\"1\"}} ");
            text.lines().find_map(|each| each.strip_prefix(&line)).map(str::to_owned)
        };
        let counts =
            |owned| AgentCounts { subscriptions: 5, owned, closed_flows: 3, ..AgentCounts::default() };

        metrics::with_local_recorder(&recorder, || {
            let mut managers = [2, 3].map(|owned| (Gauges::registered(GroupId(1)), owned));
            for (gauges, owned) in &mut managers {
                gauges.show(&counts(0), 0);
                gauges.show(&counts(*owned), 1);
            }
            assert_eq!(shown(SUBSCRIPTIONS).as_deref(), Some("5"));
            assert_eq!(shown(SUBSCRIPTIONS_OWNED).as_deref(), Some("5"));
            assert_eq!(shown(FLOWS_CLOSED).as_deref(), Some("6"));
            assert_eq!(shown(PROGRAM_STREAMS).as_deref(), Some("2"));

            let [_, (stopped, _)] = managers;
            drop(stopped);
            assert_eq!(shown(SUBSCRIPTIONS_OWNED).as_deref(), Some("2"));
        });
    }
}
