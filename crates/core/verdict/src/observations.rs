//! The input of the verdict: the topology, and what each manager reports.
//!
//! Times are durations on the monotonic clock of the reporting manager, so a wrong wall clock changes no verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use proto::v1::{BillingLoad, SettingInForce};

use crate::failed_requests::RequestServer;
use crate::findings::ServicePart;
use crate::register::ProcessSighting;

/// What an observer has learned by asking every manager once. Managers are named by their node ids.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Observations {
    /// The members of the newest topology.
    pub members: Vec<ObservedMember>,
    /// The managers reach each other on loopback, as those of `vedette up` do.
    pub is_one_machine: bool,
    /// The groups that not every manager holds, with the voters that the topology gives them.
    pub placed: BTreeMap<u32, Vec<u64>>,
    /// The new group of a split in progress. It is judged once the split has ended.
    pub opening_group: Option<u32>,
    /// A switchover has begun and not ended.
    pub is_switching_sites: bool,
    /// The standby to whose promotion a standby has agreed.
    pub agreed_founder: Option<u64>,
    pub failing_work: Vec<FailingWork>,
    /// The calls of all auth-adapters. `None` without an adapter that answers and reports them.
    pub billing: Option<BillingLoad>,
    /// Deletion by age is behind, after a long stop or a jump of all clocks.
    pub has_time_jumped: bool,
    /// Accounts with the public passwords of the demo work.
    pub has_demo_accounts: bool,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ObservedMember {
    pub node: u64,
    pub name: String,
    /// Site and zone are empty if they have no name.
    pub site: String,
    pub zone: String,
    pub is_standby: bool,
    /// `None` if the manager does not answer.
    pub report: Option<ManagerReport>,
    /// Why the manager does not answer.
    pub error: String,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ManagerReport {
    pub version: String,
    /// The manager supports a higher level than the cluster has.
    pub supports_higher_level: bool,
    /// The manager is drained, or leaves the cluster.
    pub is_withdrawn: bool,
    pub refuses_requests: bool,
    /// The groups that are open at this manager. Group 0 is the system group.
    pub groups: Vec<GroupReport>,
    /// `None` if unknown.
    pub processes: Option<Vec<ProcessSighting>>,
    /// The manager has served for only some seconds, so a dispatcher may not have connected yet.
    pub is_new: bool,
    pub is_disk_low: bool,
    /// The manager refuses new state for lack of this resource.
    pub shortage: Option<ScarceResource>,
    /// The pairs of members whose states were found to differ.
    pub diverged: Vec<[u64; 2]>,
    /// The names of the managers whose clocks differ from the majority, and by how many milliseconds each clock is ahead.
    pub wrong_clocks: Vec<(String, i64)>,
    pub restriction: Option<ClusterRestriction>,
    /// The process has refused its changed settings, and runs with the former ones.
    pub has_refused_settings: bool,
    /// The settings that must be alike at all managers. A manager of 0.5.0 reports none.
    pub settings: Vec<SettingInForce>,
    /// The members that answer no probe of this manager.
    pub cannot_reach: Vec<u64>,
    /// The members that get no lease in a group that this manager leads, because they do not keep up.
    pub without_progress: Vec<u64>,
    /// The time of a sync of the log.
    pub sync: Duration,
    /// The number of subscriptions that this manager notifies.
    pub owned: u64,
    /// The hashes of the phones that NOTIFYs have stopped reaching in the last 5 minutes, by the inner addresses of their dispatchers.
    pub lost_phones: BTreeMap<String, BTreeSet<u32>>,
}

/// One group, as one manager sees it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GroupReport {
    pub group: u32,
    pub term: u64,
    /// `None` while this manager is in contact with a leader that has a majority. `Duration::MAX` if the time is unknown.
    pub leaderless_for: Option<Duration>,
    pub voters: Vec<u64>,
    /// Only from the leader: for each replica, the time since it last had all committed entries.
    pub lags: BTreeMap<u64, Duration>,
    /// The last committed entry at this manager; 0 if unknown. It is compared only if no leader reports lags.
    pub committed: u64,
    /// The age of the oldest NOTIFY that is due at this manager and was not sent.
    pub due_notify: Duration,
    /// The public addresses through which the group's subscriptions were made, each with whether it takes UDP.
    pub subscribed_listeners: Vec<(String, bool)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScarceResource {
    Disk,
    Memory,
}

/// Why a restored cluster has no effect outside.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterRestriction {
    Drill,
    /// The backup was restored under another secret.
    Held,
}

/// Work in the background whose last attempt failed.
#[derive(Clone, Debug, PartialEq)]
pub struct FailingWork {
    pub area: WorkArea,
    /// Such as `billing` or `connector teams`.
    pub title: String,
    /// A finding quotes only the reason of the clock, because other reasons may name users.
    pub reason: String,
    /// The names of the managers at which the work fails.
    pub observers: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkArea {
    /// An auth-adapter answers, and cannot use billing or the accounts file.
    Billing,
    /// A manager reaches no auth-adapter.
    Adapters,
    /// Managers of 0.5.0 do not report which of the two fails.
    AdaptersOrBilling,
    /// The certificate of a manager has expired, or lacks its address. The title is `certificate` and its name.
    Certificate,
    Clock,
    /// A site of the settings has no member. The title is `site` and its name.
    AbsentSite,
    /// A manager of the other site serves a second cluster. The title is `rival` and its name.
    Rival,
    /// Any other work that the operator has set up.
    Operator,
    /// Work that a tenant has ordered. A tenant's mistake is no fault of the cluster.
    Tenant,
}

impl Observations {
    /// Replaces the addresses of dispatchers, listeners, proxies and API servers by numbers, for a reader who is no operator.
    pub fn hide_addresses(&mut self) {
        let mut numbers = BTreeMap::<String, usize>::new();
        for report in self.members.iter_mut().filter_map(|member| member.report.as_mut()) {
            for process in report.processes.iter_mut().flatten() {
                let contact = &mut process.contact;
                let listeners = contact
                    .listeners
                    .iter_mut()
                    .chain(&mut contact.absent_listeners)
                    .chain(&mut contact.configured_listeners);
                for address in std::iter::once(&mut contact.name).chain(listeners) {
                    *address = numbered(&mut numbers, address);
                }
                for failed in contact.outcomes.iter_mut().flat_map(|outcomes| &mut outcomes.failures) {
                    if let RequestServer::Proxy(address) = &mut failed.server {
                        *address = numbered(&mut numbers, address);
                    }
                }
            }
            for (address, _) in report.groups.iter_mut().flat_map(|group| &mut group.subscribed_listeners) {
                *address = numbered(&mut numbers, address);
            }
            for (dispatcher, phones) in std::mem::take(&mut report.lost_phones) {
                report.lost_phones.insert(numbered(&mut numbers, &dispatcher), phones);
            }
        }
    }

    /// Removes all that is about single tenants, for a reader who is no operator.
    pub fn hide_tenants(&mut self) {
        self.failing_work.retain(|work| work.area != WorkArea::Tenant);
        for report in self.members.iter_mut().filter_map(|member| member.report.as_mut()) {
            let processes = report.processes.iter_mut().flatten();
            for outcomes in processes.filter_map(|process| process.contact.outcomes.as_mut()) {
                outcomes.failures.retain(|failed| failed.domain.is_none());
            }
        }
    }

    pub(crate) fn member(&self, node: u64) -> Option<&ObservedMember> {
        self.members.iter().find(|member| member.node == node)
    }

    /// Returns the members of the site that serves.
    pub(crate) fn serving_site(&self) -> impl Iterator<Item = &ObservedMember> {
        self.members.iter().filter(|member| !member.is_standby)
    }

    pub(crate) fn most_voters_answer(&self) -> bool {
        2 * self.serving_site().filter(|member| member.report.is_some()).count() > self.serving_site().count()
    }

    /// Returns the members that answer, with their reports.
    pub(crate) fn reports(&self) -> impl Iterator<Item = (&ObservedMember, &ManagerReport)> {
        self.members.iter().filter_map(|member| Some((member, member.report.as_ref()?)))
    }
}

impl ObservedMember {
    pub(crate) fn group(&self, group: u32) -> Option<&GroupReport> {
        self.report.as_ref()?.groups.iter().find(|report| report.group == group)
    }

    pub(crate) fn part(&self) -> ServicePart {
        ServicePart::Manager(self.name.clone())
    }
}

/// Returns `#` and the number of an address. A new address gets the next number.
fn numbered(numbers: &mut BTreeMap<String, usize>, address: &str) -> String {
    let next = numbers.len() + 1;
    format!("#{}", numbers.entry(address.to_owned()).or_insert(next))
}
