//! The hub: one task with the control links of all PBXs, the budgets of failed log-ins, and the streams of the groups.
//!
//! Nothing here is replicated. The next hub lists the states of each PBX again, and the groups repeat their wishes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use cluster::Group;
use control_link::{CallKind, CallRefusal, PbxHosts};
use futures_util::future::{BoxFuture, FutureExt};
use futures_util::stream::{BoxStream, FuturesUnordered, StreamExt};
use metrics::counter;
use pbx::{CallOrder, CheckedPbx, ControlEvent, ControlTask, HostIndex, LoginBudget, LoginTurn, PbxAuthor};
use placement::GroupId;
use proto::v1;
use proto::v1::pbx_login_report::Step;
use proto::v1::to_pbx_hub::Kind;
use subscription_manager::metrics::FULL;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, MissedTickBehavior};
use tokio_stream::StreamMap;
use tracing::debug;

use super::codec;
use super::feed::LinkFeed;
use crate::links::integrations::{IntegrationEntries, Integrations, LocatedPbx};

/// The hub ends, with its connections and streams, when the last clone is dropped.
#[derive(Clone)]
pub struct Hub(mpsc::Sender<HubRequest>);

enum HubRequest {
    Join(Joining),
    IsBudgetUsedUp(IpAddr, oneshot::Sender<bool>),
    CountFailure(IpAddr),
}

struct Joining {
    begin: v1::PbxHubBegin,
    incoming: BoxStream<'static, v1::ToPbxHub>,
    outgoing: mpsc::Sender<v1::FromPbxHub>,
}

struct HubTask {
    integrations: Integrations,
    /// The deadlines of calls are in its log time.
    system: Group,
    /// The group and the term whose lease permits writing to a PBX.
    lease: (Group, u64),
    started: Instant,
    /// By entry.
    links: BTreeMap<String, HeldLink>,
    last_run: u64,
    events: mpsc::Sender<LinkEvent>,
    /// By the lowest address of the server.
    budgets: BTreeMap<Option<IpAddr>, LoginBudget>,
    leaders: BTreeMap<GroupId, GroupLeader>,
    incoming: StreamMap<GroupId, BoxStream<'static, v1::ToPbxHub>>,
    /// Each ends with a group whose full stream has room again.
    drains: FuturesUnordered<BoxFuture<'static, GroupId>>,
}

struct HeldLink {
    task: ControlTask,
    /// Distinguishes its events from those of an earlier link that are still in the queue.
    run: u64,
    domains: Arc<BTreeSet<String>>,
    hosts: PbxHosts,
    feed: LinkFeed,
}

struct LinkEvent {
    entry: String,
    run: u64,
    event: ControlEvent,
}

struct GroupLeader {
    term: u64,
    outgoing: mpsc::Sender<v1::FromPbxHub>,
    is_full: bool,
    /// The entries that the group has asked for. This manager may not know them yet.
    watched: BTreeSet<String>,
    /// The entries that may have an update, each once. They take turns, so that a busy PBX does not delay the others.
    due: VecDeque<String>,
    /// By domain.
    turns: BTreeMap<String, LoginTurn>,
}

/// The messages that wait in each direction of a stream.
pub const QUEUE: usize = 16;
const MAX_EVENTS: usize = 256;
/// The states of one link that wait for one group, as a multiple of `limits.pbx_subscriptions`. That is more than a link has at one time.
const MAX_LAG: usize = 100;
const TICK: Duration = Duration::from_secs(1);
/// Limits the deadline of a call.
const MAX_CALL_WAIT: Duration = Duration::from_secs(60);

impl Hub {
    /// Nothing is written to a PBX unless this manager leads the group of `lease` in that term.
    pub fn start(integrations: Integrations, system: Group, lease: (Group, u64)) -> Hub {
        let (hub, requests) = mpsc::channel(MAX_EVENTS);
        let (events, received) = mpsc::channel(MAX_EVENTS);
        let task = HubTask {
            integrations,
            system,
            lease,
            started: Instant::now(),
            links: BTreeMap::new(),
            last_run: 0,
            events,
            budgets: BTreeMap::new(),
            leaders: BTreeMap::new(),
            incoming: StreamMap::new(),
            drains: FuturesUnordered::new(),
        };
        runtime::spawn(task.run(requests, received));
        Hub(hub)
    }

    /// Returns the messages for the leader of a group. They end at once if the hub refuses the stream.
    pub fn join(
        &self,
        begin: v1::PbxHubBegin,
        incoming: BoxStream<'static, v1::ToPbxHub>,
    ) -> mpsc::Receiver<v1::FromPbxHub> {
        let (outgoing, messages) = mpsc::channel(QUEUE);
        let _ = self.0.try_send(HubRequest::Join(Joining { begin, incoming, outgoing }));
        messages
    }

    pub async fn is_budget_used_up(&self, server: IpAddr) -> bool {
        let (reply, answer) = oneshot::channel();
        // The task runs as long as this exists.
        let _ = self.0.send(HubRequest::IsBudgetUsedUp(server, reply)).await;
        answer.await.unwrap_or_default()
    }

    /// Counts a failed log-in of a check.
    pub async fn count_failure(&self, server: IpAddr) {
        let _ = self.0.send(HubRequest::CountFailure(server)).await;
    }
}

impl HubTask {
    async fn run(mut self, mut requests: mpsc::Receiver<HubRequest>, mut events: mpsc::Receiver<LinkEvent>) {
        let mut changes = self.integrations.changes();
        changes.mark_changed();
        // The running entries, and all entries.
        let mut followed = <[Arc<IntegrationEntries>; 2]>::default();
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                // A message of a group may concern an entry that has just changed. The events of PBXs, which may never pause, come last.
                biased;
                Ok(()) = changes.changed() => {
                    let entries = changes.borrow_and_update().clone();
                    self.follow(&mut followed, entries);
                }
                request = requests.recv() => match request {
                    Some(request) => self.handle_request(request),
                    None => return,
                },
                _ = ticks.tick() => self.tick(),
                Some(group) = self.drains.next() => {
                    if let Some(leader) = self.leaders.get_mut(&group) {
                        leader.is_full = false;
                    }
                }
                Some((group, message)) = self.incoming.next() => self.handle_message(group, message),
                Some(event) = events.recv() => {
                    self.handle_event(event);
                    for event in std::iter::from_fn(|| events.try_recv().ok()).take(MAX_EVENTS) {
                        self.handle_event(event);
                    }
                }
            }
            self.flush();
        }
    }

    /// Reads all entries only after a change that may concern a control link or an account.
    fn follow(&mut self, followed: &mut [Arc<IntegrationEntries>; 2], running: Arc<IntegrationEntries>) {
        // With the suspended entries, whose hosts would otherwise pass to another tenant.
        let all = self.integrations.entries();
        let [former_running, former_all] = std::mem::replace(followed, [running.clone(), all.clone()]);
        let keys =
            running.pbxs.changed_since(&former_running.pbxs).chain(all.pbxs.changed_since(&former_all.pbxs));
        let keys: BTreeSet<_> = keys.collect();
        let has_changed = |is_meant: fn(&CheckedPbx) -> bool| {
            let mut pbxs =
                keys.iter().flat_map(|key| [&running, &former_running].map(|entries| entries.usable(key)));
            pbxs.any(|pbx| pbx.is_some_and(|pbx| is_meant(&pbx.checked)))
        };
        // Any entry may claim a host that the link of another entry reads.
        if has_changed(CheckedPbx::has_control) || !keys.is_empty() && !self.links.is_empty() {
            self.follow_links(&running, &all.host_index());
        }
        if has_changed(|pbx| pbx.account.is_some()) {
            self.follow_accounts(&running);
        }
    }

    fn follow_links(&mut self, entries: &IntegrationEntries, index: &HostIndex) {
        let mut before = std::mem::take(&mut self.links);
        for (entry, integration) in entries.pbxs.iter() {
            let Some(pbx) = integration.runnable.as_ref().ok().filter(|pbx| pbx.checked.has_control()) else {
                continue;
            };
            let hosts = pbx.checked.hosts(&pbx.domains, index);
            let kept = before.remove(entry).filter(|link| link.task.serves(&pbx.checked));
            let Some(mut link) = kept.or_else(|| self.start_link(entry, pbx, &hosts)) else { continue };
            if link.hosts != hosts {
                link.domains = pbx.domains.clone();
                link.hosts = hosts.clone();
                link.task.set_hosts(hosts);
                link.feed.retain_domains(&pbx.domains);
            }
            self.links.insert(entry.clone(), link);
        }
    }

    /// Returns `None` for an entry without a control link.
    fn start_link(&mut self, entry: &str, pbx: &LocatedPbx, hosts: &PbxHosts) -> Option<HeldLink> {
        self.last_run += 1;
        let run = self.last_run;
        let (group, term) = self.lease.clone();
        let name = entry.to_owned();
        let task = ControlTask::start(
            pbx.checked.clone(),
            hosts.clone(),
            &self.integrations.pbx_settings(),
            move || group.leads_with_lease(term),
            self.events.clone(),
            move |event| LinkEvent { entry: name.clone(), run, event },
        )?;
        let mut feed = LinkFeed::default();
        for (group, leader) in self.leaders.iter_mut().filter(|(_, leader)| leader.watched.contains(entry)) {
            feed.watch(*group);
            leader.set_due(entry);
        }
        Some(HeldLink { task, run, domains: pbx.domains.clone(), hosts: hosts.clone(), feed })
    }

    fn follow_accounts(&mut self, entries: &IntegrationEntries) {
        let mut servers: BTreeMap<_, _> =
            self.budgets.keys().map(|server| (*server, BTreeMap::new())).collect();
        for pbx in entries.usable_pbxs() {
            let Some(account) = &pbx.checked.account else { continue };
            let addresses =
                pbx.resolved.iter().flat_map(|resolved| &resolved.servers).map(|server| server.address.ip());
            // A changed entry has no address until its next lookup, and must not lose its budget meanwhile.
            let former =
                || *self.budgets.iter().find(|(_, budget)| budget.has(&pbx.checked.settings.domain))?.0;
            let author = if pbx.checked.guard.is_some() { PbxAuthor::Tenant } else { PbxAuthor::Operator };
            let accounts = pbx.domains.iter().map(|domain| (domain.clone(), (account.clone(), author)));
            servers.entry(addresses.min().or_else(former)).or_default().extend(accounts);
        }
        for (server, accounts) in servers {
            self.budgets.entry(server).or_default().set_accounts(accounts);
        }
    }

    fn handle_request(&mut self, request: HubRequest) {
        let now = self.now();
        match request {
            HubRequest::Join(joining) => self.join(joining),
            HubRequest::IsBudgetUsedUp(server, reply) => {
                let _ = reply.send(self.budgets.get(&Some(server)).is_some_and(LoginBudget::is_used_up));
            }
            HubRequest::CountFailure(server) => {
                self.budgets.entry(Some(server)).or_default().count_failure(now)
            }
        }
    }

    fn join(&mut self, Joining { begin, incoming, outgoing }: Joining) {
        let group = GroupId(begin.group);
        if self.leaders.get(&group).is_some_and(|known| known.term > begin.term) {
            debug!(%group, term = begin.term, "Refused the PBX stream of a former leader");
            return;
        }
        self.remove(group);
        self.incoming.insert(group, incoming);
        let leader = GroupLeader {
            term: begin.term,
            outgoing,
            is_full: false,
            watched: BTreeSet::new(),
            due: VecDeque::new(),
            turns: BTreeMap::new(),
        };
        self.leaders.insert(group, leader);
    }

    fn remove(&mut self, group: GroupId) {
        self.leaders.remove(&group);
        self.incoming.remove(&group);
        self.links.values_mut().for_each(|link| link.feed.unwatch(group));
        self.budgets.values_mut().for_each(|budget| budget.forget_group(group));
    }

    fn tick(&mut self) {
        self.budgets.retain(|_, budget| !budget.is_empty());
        let max_lag = self.integrations.pbx_settings().limits.subscriptions.saturating_mul(MAX_LAG);
        for group in self.leaders.keys().copied().collect::<Vec<_>>() {
            let is_lagging = self.links.values().any(|link| link.feed.lag(group) > max_lag);
            if is_lagging {
                counter!(FULL, "bound" => "pbx_subscriptions").increment(1);
            }
            if is_lagging || !self.incoming.contains_key(&group) {
                debug!(%group, is_lagging, "The PBX stream of a group has ended");
                self.remove(group);
            }
        }
        self.give_turns();
    }

    fn handle_event(&mut self, LinkEvent { entry, run, event }: LinkEvent) {
        if let ControlEvent::Full(bound) = event {
            counter!(FULL, "bound" => bound).increment(1);
        } else if let Some(link) = self.links.get_mut(&entry).filter(|link| link.run == run) {
            link.feed.handle_event(event);
            self.leaders.values_mut().for_each(|leader| leader.set_due(&entry));
        }
    }

    fn handle_message(&mut self, group: GroupId, message: v1::ToPbxHub) {
        let Some(leader) = self.leaders.get_mut(&group) else { return };
        match message.kind {
            Some(Kind::Watch(entry)) => {
                if let Some(link) = self.links.get_mut(&entry) {
                    link.feed.watch(group);
                    leader.set_due(&entry);
                }
                leader.watched.insert(entry);
            }
            Some(Kind::Unwatch(entry)) => {
                if let Some(link) = self.links.get_mut(&entry) {
                    link.feed.unwatch(group);
                }
                leader.watched.remove(&entry);
            }
            Some(Kind::Wish(wish)) => {
                if let Some((link, wish)) = self.links.get(&wish.entry).zip(codec::wish(wish)) {
                    link.task.set_wish(wish);
                }
            }
            Some(Kind::Call(order)) => {
                let outgoing = leader.outgoing.clone();
                self.start_call(group, order, outgoing);
            }
            Some(Kind::Login(report)) => self.handle_login(group, report),
            Some(Kind::Begin(_)) | None => debug!(%group, "Ignored an unexpected message of a PBX stream"),
        }
    }

    fn start_call(&self, group: GroupId, order: v1::PbxCallOrder, outgoing: mpsc::Sender<v1::FromPbxHub>) {
        let v1::PbxCallOrder { id, domain, names, number, is_pickup, deadline } = order;
        let time_left = Duration::from_millis(deadline.saturating_sub(self.system.now().log));
        let deadline = Instant::now() + time_left.min(MAX_CALL_WAIT);
        let kind = if is_pickup { CallKind::PickUp } else { CallKind::Dial };
        let (reply, result) = oneshot::channel();
        match self.links.values().find(|link| link.domains.contains(&domain)) {
            Some(link) => link.task.call((group, domain), CallOrder { names, kind, number, deadline, reply }),
            None => drop(reply.send(Err(CallRefusal::NotConnected))),
        }
        runtime::spawn(async move {
            let results = vec![codec::call_message(id, result.await.ok())];
            // After the end of its stream the group reports the result as unknown.
            let _ = outgoing.send(v1::FromPbxHub { results, ..v1::FromPbxHub::default() }).await;
        });
    }

    fn handle_login(&mut self, group: GroupId, report: v1::PbxLoginReport) {
        let now = self.now();
        let Some(budget) = self.budgets.values_mut().find(|budget| budget.has(&report.domain)) else {
            return;
        };
        match report.step() {
            Step::Wanted => budget.ask(&report.domain, group),
            Step::Accepted if report.reason == codec::EARLIER => {
                budget.handle_accepted_earlier(&report.domain)
            }
            Step::Accepted => budget.handle_accepted(&report.domain),
            Step::Refused => budget.handle_refused(&report.domain, report.reason, now),
            Step::Unused => budget.handle_unused(&report.domain, group),
        }
        self.give_turns();
    }

    fn give_turns(&mut self) {
        let now = self.now();
        for budget in self.budgets.values_mut() {
            while let Some((domain, turn)) = budget.poll_turn(now) {
                for (group, leader) in &mut self.leaders {
                    if !matches!(turn, LoginTurn::TryOnce(chosen) if chosen != *group) {
                        leader.turns.insert(domain.clone(), turn.clone());
                    }
                }
            }
        }
    }

    /// Sends what the streams have room for.
    fn flush(&mut self) {
        for (&group, leader) in &mut self.leaders {
            while !leader.is_full && (!leader.due.is_empty() || !leader.turns.is_empty()) {
                let Ok(room) = leader.outgoing.try_reserve() else {
                    leader.is_full = true;
                    if !leader.outgoing.is_closed() {
                        self.drains.push(leader.outgoing.clone().reserve_owned().map(move |_| group).boxed());
                    }
                    break;
                };
                let permits =
                    std::mem::take(&mut leader.turns).into_iter().map(codec::login_permit).collect();
                let mut message = v1::FromPbxHub { permits, ..v1::FromPbxHub::default() };
                if let Some(entry) = leader.due.pop_front()
                    && let Some(update) = self.links.get_mut(&entry).and_then(|link| link.feed.poll(group))
                {
                    leader.due.push_back(entry.clone());
                    message.updates.push(v1::PbxLinkUpdate { entry, ..update });
                }
                if message != v1::FromPbxHub::default() {
                    room.send(message);
                }
            }
        }
    }

    fn now(&self) -> sip::Instant {
        sip::Instant(self.started.elapsed().as_millis() as u64)
    }
}

impl GroupLeader {
    fn set_due(&mut self, entry: &str) {
        if self.due.iter().all(|due| due != entry) {
            self.due.push_back(entry.to_owned());
        }
    }
}
