//! The metrics of the replicated log and of the cluster.

use std::sync::atomic::{AtomicBool, Ordering};

use metrics::{Counter, Gauge, Histogram};
use placement::GroupId;
use runtime::metric_list;

metric_list! {
    gauge PROPOSALS_OPEN = "vedette_log_proposals_open"
        "Commands of this node whose outcome is not known yet, by `group`.";
    gauge PROPOSALS_QUEUED = "vedette_log_proposals_queued"
        "Commands that wait at the leader for a log entry, by `group`.";
    counter PROPOSALS_REFUSED = "vedette_log_proposals_refused_total"
        "Commands refused because the queue was full, by `group`.";
    counter PROPOSALS_FAILED = "vedette_log_proposals_failed_total"
        "Commands that no leader accepted in time, by `group`.";
    counter PROPOSALS_LOST = "vedette_log_proposals_lost_total"
        "Commands given up without knowing whether they were committed, by `group`.";
    counter APPENDS_DELAYED = "vedette_log_appends_delayed_total"
        "Always 0, by `group`: a leader delays no append. It remains for dashboards that were made for 0.5.0.";
    counter ENTRIES_PROPOSED = "vedette_log_entries_proposed_total"
        "Log entries that this node proposed as leader, by `group`.";
    histogram COMMANDS_PER_ENTRY = "vedette_log_commands_per_entry"
        "Commands in a log entry that this node proposed, by `group`.";
    counter ENTRIES_APPLIED = "vedette_log_entries_applied_total"
        "Committed log entries that this node applied, by `group`.";
    counter EVENTS_FULL = "vedette_log_events_full_total"
        "Times that the log waited because the presence agent had not applied earlier entries, by `group`.";
    counter STANDBY_FULL = "vedette_log_standby_full_total"
        "Appends that a standby had no room to keep while it was splitting their group off; see limits.standby_bytes.";
    histogram ROUND_SECONDS = "vedette_log_round_seconds"
        "Duration of one write to the log's disk, in seconds: entries, votes and marks.";
    histogram SYNC_SECONDS = "vedette_log_sync_seconds"
        "Duration of the write and sync of entries, in seconds.";
    histogram JOBS_PER_SYNC = "vedette_log_jobs_per_sync"
        "Writes, of all groups, that shared one sync.";
    counter ANSWERS_LATE = "vedette_log_answers_late_total"
        "Answers of other managers that came after their time-out.";
    counter SNAPSHOTS_WRITTEN = "vedette_log_snapshots_written_total"
        "Snapshots written, by `group`.";
    counter SNAPSHOTS_INSTALLED = "vedette_log_snapshots_installed_total"
        "Snapshots of the leader that replaced this node's state, by `group`.";
    counter SNAPSHOTS_FAILED = "vedette_log_snapshots_failed_total"
        "Snapshots that could not be written, by `group`.";
    histogram SNAPSHOT_SECONDS = "vedette_log_snapshot_seconds"
        "Duration of writing a snapshot, in seconds, by `group`.";
    gauge SNAPSHOT_BYTES = "vedette_log_snapshot_bytes"
        "Size of the latest snapshot, in bytes, by `group`.";
    counter BACKUPS = "vedette_cluster_backups_total"
        "Backups taken at this manager, by `outcome`: written, failed, unread (its reader went away) or refused (another one was being taken).";
    counter MESSAGES_REFUSED = "vedette_cluster_messages_refused_total"
        "Messages between managers that were refused because sender or receiver is not the one named, by `reason`.";
    gauge MEMBERS = "vedette_cluster_members"
        "Managers in the topology; with two sites, those of this manager's site.";
    gauge SLOTS_HELD = "vedette_cluster_slots_held"
        "The slots, of 1,024, whose groups this manager holds.";
    gauge GROUPS_MOVING = "vedette_cluster_groups_moving"
        "Groups whose copies are moving between managers.";
    gauge LEVEL = "vedette_cluster_level"
        "Level of the cluster: the features that every member supports.";
    counter TOPOLOGY_REFUSED = "vedette_cluster_directory_changes_refused_total"
        "Changes of the topology that were refused, by `reason`.";
    gauge TOPOLOGY_VERSION = "vedette_cluster_directory_version"
        "Log position of the latest change of the topology.";
    counter ELECTIONS_BEGUN = "vedette_log_elections_begun_total"
        "Elections that this node began, by `group`.";
    counter PREVOTES_REFUSED = "vedette_log_prevotes_refused_total"
        "Times that this node refused another one's pre-vote because it still has a leader, by `group`.";
    counter LEADS_SPREAD = "vedette_log_leads_spread_total"
        "Times that this node gave the lead of a group to the manager that should have it, by `group`.";
    counter LEASES_LOST = "vedette_log_leases_lost_total"
        "Times that the leader's lease expired at this node, so that it sent no NOTIFY, by `group`.";
    gauge LEADER = "vedette_log_leader"
        "1 while this manager leads the `group` and a majority answers it, else 0. Absent at a standby.";
    gauge TERM = "vedette_log_term"
        "Term of the `group`, which rises with each election.";
    gauge VOTERS = "vedette_log_voters"
        "Managers whose votes count in the `group`.";
    gauge STANDBY_LAG = "vedette_log_standby_lag_seconds"
        "At a standby: the age of the newest time up to which it has every change of the `group`, without the delay of one message.";
}

/// The handles of one group's metrics, kept because looking them up costs more than counting.
pub(crate) struct GroupMetrics {
    pub proposals_open: Gauge,
    pub proposals_queued: Gauge,
    pub proposals_refused: Counter,
    pub proposals_failed: Counter,
    pub proposals_lost: Counter,
    pub entries_proposed: Counter,
    pub commands_per_entry: Histogram,
    pub entries_applied: Counter,
    pub events_full: Counter,
    pub snapshots_written: Counter,
    pub snapshots_installed: Counter,
    pub snapshots_failed: Counter,
    pub snapshot_seconds: Histogram,
    pub snapshot_bytes: Gauge,
}

impl GroupMetrics {
    pub fn new(group: GroupId) -> GroupMetrics {
        let label = group.to_string();
        let counter = |name| metrics::counter!(name, "group" => label.clone());
        let gauge = |name| metrics::gauge!(name, "group" => label.clone());
        let histogram = |name| metrics::histogram!(name, "group" => label.clone());
        counter(APPENDS_DELAYED).increment(0);
        GroupMetrics {
            proposals_open: gauge(PROPOSALS_OPEN),
            proposals_queued: gauge(PROPOSALS_QUEUED),
            proposals_refused: counter(PROPOSALS_REFUSED),
            proposals_failed: counter(PROPOSALS_FAILED),
            proposals_lost: counter(PROPOSALS_LOST),
            entries_proposed: counter(ENTRIES_PROPOSED),
            commands_per_entry: histogram(COMMANDS_PER_ENTRY),
            entries_applied: counter(ENTRIES_APPLIED),
            events_full: counter(EVENTS_FULL),
            snapshots_written: counter(SNAPSHOTS_WRITTEN),
            snapshots_installed: counter(SNAPSHOTS_INSTALLED),
            snapshots_failed: counter(SNAPSHOTS_FAILED),
            snapshot_seconds: histogram(SNAPSHOT_SECONDS),
            snapshot_bytes: gauge(SNAPSHOT_BYTES),
        }
    }
}

/// Whether this process has exported [`LEADER`]. A series cannot be removed, so after a switchover the series of the former role are NaN,
/// which `/metrics` leaves out.
static HAS_BEEN_VOTER: AtomicBool = AtomicBool::new(false);

/// The handles of one group's election metrics.
pub(crate) struct ElectionMetrics {
    pub elections: Counter,
    pub prevotes_refused: Counter,
    pub leases_lost: Counter,
    pub leads_spread: Counter,
    group: GroupId,
    term: Gauge,
    voters: Gauge,
    is_standby: AtomicBool,
    leads: AtomicBool,
}

impl ElectionMetrics {
    pub fn new(group: GroupId, is_standby: bool) -> ElectionMetrics {
        let counter = |name| metrics::counter!(name, "group" => group.to_string());
        let gauge = |name| metrics::gauge!(name, "group" => group.to_string());
        if !is_standby {
            HAS_BEEN_VOTER.store(true, Ordering::Relaxed);
            gauge(LEADER).increment(0);
        }
        ElectionMetrics {
            elections: counter(ELECTIONS_BEGUN),
            prevotes_refused: counter(PREVOTES_REFUSED),
            leases_lost: counter(LEASES_LOST),
            leads_spread: counter(LEADS_SPREAD),
            group,
            is_standby: AtomicBool::new(is_standby),
            term: gauge(TERM),
            voters: gauge(VOTERS),
            leads: AtomicBool::new(false),
        }
    }

    pub fn show_role(&self, is_standby: bool, lag_ms: impl Fn() -> u64) {
        let was_standby = self.is_standby.swap(is_standby, Ordering::Relaxed);
        if is_standby {
            self.gauge(STANDBY_LAG).set(lag_ms() as f64 / 1e3);
            if HAS_BEEN_VOTER.load(Ordering::Relaxed) {
                self.gauge(LEADER).set(f64::NAN);
            }
        } else if was_standby {
            HAS_BEEN_VOTER.store(true, Ordering::Relaxed);
            self.gauge(STANDBY_LAG).set(f64::NAN);
            self.gauge(LEADER).set(f64::from(self.leads.load(Ordering::Relaxed)));
        }
    }

    pub fn show(&self, leads: bool, term: u64, voters: usize) {
        self.term.set(term as f64);
        self.voters.set(voters as f64);
        // Managers in one process share this gauge, so each adds and removes only its own part.
        match (self.leads.swap(leads, Ordering::Relaxed), leads) {
            (false, true) => self.gauge(LEADER).increment(1),
            (true, false) => self.gauge(LEADER).decrement(1),
            _ => {}
        }
    }

    fn gauge(&self, name: &'static str) -> Gauge {
        metrics::gauge!(name, "group" => self.group.to_string())
    }
}

impl Drop for ElectionMetrics {
    fn drop(&mut self) {
        if *self.leads.get_mut() {
            self.gauge(LEADER).decrement(1);
        }
    }
}
