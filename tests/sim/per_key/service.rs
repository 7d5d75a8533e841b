//! One manager whose log commits at once, its adapter, and billing with all versions of its data. Reports, lists and the catalogue follow
//! billing after drawn delays.

use std::collections::BTreeMap;
use std::sync::Arc;

use catalogue::Catalogue;
use presence::time::Timestamp;
use presence_agent::api::{ApiRequest, ApiTicket, ChangeCatalogue, Write};
use presence_agent::auth::{CheckedList, Invalidated};
use presence_agent::config::AgentSettings;
use presence_agent::driver::Input;
use presence_agent::shard::Shard;
use presence_agent::{
    Agent, AgentConfig, AgentOutput, LeaderView, LinkId, LogEntry, MetricEvent, Now, Ticket,
};
use proto::v1::catalogue_change::Kind;
use proto::v1::{ListedAccount, Person};
use sip::{Instant, Message, Name, ResponseWriter};

use super::accounts::{Accounts, Change, main_address};
use crate::names::{self, User, parse};
use crate::rng::Rng;
use crate::service::adapter::{Adapter, BillingServer};

/// Times are in ms.
pub struct Service {
    pub now: u64,
    /// Each sender is an incarnation of the agent, with its ticket.
    pub adapter: Adapter<(u64, Ticket)>,
    /// The oldest first.
    pub versions: Vec<Version>,
    /// The newest version whose report the manager has received, and when.
    pub reported: Receipt,
    /// The same for the last report that named a user.
    pub named: BTreeMap<User, Receipt>,
    /// When billing was last down or without its stream, or a question failed.
    pub disturbed_at: u64,
    pub refreshes_by_grant: u64,
    pub outputs: Vec<ToPhone>,
    agent: Agent,
    incarnation: u64,
    /// The failures of the adapter that `disturbed_at` includes. A restart of the adapter also fails questions, outside [`Self::perform`].
    noted_failures: u64,
    catalogue: Catalogue,
    events: BTreeMap<(u64, u64), Event>,
    inserted: u64,
    /// When the last report reaches the adapter. Reports keep their order.
    last_report_at: u64,
    rng: Rng,
}

pub struct Version {
    pub accounts: Accounts,
    /// When billing could last answer with these data.
    pub answered_until: Option<u64>,
}

#[derive(Clone, Copy, Default)]
pub struct Receipt {
    pub version: usize,
    pub at: u64,
}

/// What concerns the phones, in its order.
pub enum ToPhone {
    Response(Message),
    /// The Call-ID and the Subscription-State of a NOTIFY.
    Notify(String, String),
    /// The manager has received the report of a new password.
    NewPassword(User),
}

enum Event {
    ReportAtAdapter(Report),
    ReportAtManager(Report),
    StreamReturns,
    Supply,
    ListBegins,
    ListEnds(Vec<ListedAccount>),
}

struct Report {
    invalidated: Invalidated,
    change: Change,
    version: usize,
}

impl Service {
    /// Returns a manager whose catalogue has billing's list.
    pub fn start(accounts: Accounts, stale_seconds: u32, mut rng: Rng) -> Service {
        let mut server = BillingServer::new(4, 10);
        server.hangs = rng.percent(50);
        let now = 1_000_000;
        let mut service = Service {
            now,
            adapter: Adapter::new(server, stale_seconds),
            versions: vec![Version { accounts, answered_until: Some(now) }],
            reported: Receipt::default(),
            named: BTreeMap::new(),
            disturbed_at: 0,
            refreshes_by_grant: 0,
            outputs: Vec::new(),
            agent: new_agent(1, now),
            incarnation: 1,
            noted_failures: 0,
            catalogue: Catalogue::default(),
            events: BTreeMap::new(),
            inserted: 0,
            last_report_at: 0,
            rng,
        };
        service.after(200, Event::Supply);
        service.after(300, Event::ListBegins);
        service.wait(1_000);
        service
    }

    pub fn accounts(&self) -> &Accounts {
        &self.versions[self.versions.len() - 1].accounts
    }

    pub fn is_billing_up(&self) -> bool {
        self.adapter.server.is_up(self.now)
    }

    pub fn stored(&self) -> Shard {
        Shard::restore(self.agent.snapshot().chunks(), self.agent.applied()).expect("the snapshot is valid")
    }

    pub fn send(&mut self, request: String) {
        self.input(Input::Request { link: LinkId(1), message: parse(request.into()), main: None });
    }

    /// Changes billing's data. Without a `change`, billing reports that any account may have changed.
    pub fn change_accounts(&mut self, accounts: Accounts, change: Option<Change>) {
        let named = change.as_ref().map(|change| Invalidated::Accounts(accounts.names(change)));
        self.versions.push(Version { accounts, answered_until: self.is_billing_up().then_some(self.now) });
        if self.adapter.server.has_stream {
            let longest = if change.is_some() && self.rng.percent(20) { 500 } else { 5 };
            let delay = self.rng.between(0, longest);
            self.report(delay, named.unwrap_or(Invalidated::All), change.unwrap_or_default());
        }
    }

    /// Lets all calls fail. If billing `keeps_stream`, it still reports its changes.
    pub fn stop_billing(&mut self, keeps_stream: bool) {
        self.adapter.stop_server(u64::MAX);
        self.adapter.server.has_stream &= keeps_stream;
    }

    pub fn start_billing(&mut self) {
        self.adapter.server.down_until = 0;
        self.adapter.server.has_stream = false;
        let delay = self.rng.between(0, 1_000);
        self.after(delay, Event::StreamReturns);
    }

    pub fn restart_adapter(&mut self) {
        self.adapter.restart();
        self.input(Input::Invalidated(Invalidated::Gap));
    }

    pub fn restart_manager(&mut self) {
        // The agent records a report at its next tick. A single manager that ends before then loses the report; a cluster does not.
        while self.now < self.last_report_at + 500 {
            self.wait(500);
        }
        self.incarnation += 1;
        let chunks = self.agent.snapshot().chunks().collect();
        let index = self.agent.applied();
        self.agent = new_agent(self.incarnation, self.now);
        self.agent.restore(chunks, index, clocks(self.now));
        self.input(Input::Invalidated(Invalidated::All));
        self.reported.at = self.now;
        self.wait(500);
    }

    pub fn wait(&mut self, duration: u64) {
        let end = self.now + duration;
        while self.now < end {
            self.step(end);
        }
    }

    /// Advances to the next time at which anything is due, but not beyond `end`.
    pub fn step(&mut self, end: u64) {
        self.perform();
        let next_event = self.events.first_key_value().map(|((time, _), _)| *time);
        let due = next_event.into_iter().chain(self.adapter.poll_timeout());
        let was_up = self.is_billing_up();
        self.now = due.fold(self.agent.poll_timeout().0, u64::min).clamp(self.now + 1, end);
        if let Some(version) = self.versions.last_mut().filter(|_| was_up) {
            version.answered_until = Some(self.now);
        }
        if !was_up || !self.adapter.server.has_stream {
            self.disturbed_at = self.now;
        }
        while let Some(entry) = self.events.first_entry().filter(|entry| entry.key().0 <= self.now) {
            let event = entry.remove();
            self.handle(event);
        }
        if self.agent.poll_timeout().0 <= self.now {
            let leading = LeaderView { term: 1, silences: &[], withdrawn: &[] };
            self.agent.handle_timeout(clocks(self.now), Some(leading));
        }
        self.perform();
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::ReportAtAdapter(report) => {
                self.adapter.report(&report.invalidated);
                self.after(5, Event::ReportAtManager(report));
            }
            Event::ReportAtManager(report) => self.receive_report(report),
            Event::StreamReturns if self.is_billing_up() => {
                self.adapter.server.has_stream = true;
                self.report(0, Invalidated::All, Change::default());
            }
            Event::Supply if self.is_billing_up() => self.supply(),
            Event::StreamReturns | Event::Supply => {}
            Event::ListBegins if self.is_billing_up() => {
                self.input(Input::ListBegins);
                let duration = self.rng.between(1, 300);
                self.after(duration, Event::ListEnds(self.accounts().list()));
            }
            Event::ListBegins => self.after(500, Event::ListBegins),
            Event::ListEnds(list) => {
                self.input(Input::ListChecked(Arc::new(CheckedList::compare(&self.catalogue, &list))));
                let pause = self.rng.between(1, 4_000);
                self.after(pause, Event::ListBegins);
            }
        }
    }

    fn report(&mut self, delay: u64, invalidated: Invalidated, change: Change) {
        self.last_report_at = self.last_report_at.max(self.now + delay);
        let report = Report { invalidated, change, version: self.versions.len() - 1 };
        self.after(self.last_report_at - self.now, Event::ReportAtAdapter(report));
    }

    fn receive_report(&mut self, Report { invalidated, change, version }: Report) {
        self.reported = Receipt { version, at: self.now };
        self.named.extend(change.users.iter().map(|user| (*user, self.reported)));
        self.input(Input::Invalidated(invalidated));
        if let Some(user) = change.new_password {
            self.outputs.push(ToPhone::NewPassword(user));
            self.input(Input::NewPasswords(vec![main_address(user)]));
        }
        let longest = if self.rng.percent(50) { 200 } else { 20_000 };
        let lag = self.rng.between(1, longest);
        self.after(lag, Event::Supply);
    }

    /// Writes the accounts that differ to the catalogue.
    fn supply(&mut self) {
        let accounts = self.accounts().clone();
        let mut people: Vec<_> = Vec::new();
        for (user, account) in accounts.users.iter().enumerate() {
            let address = main_address(user).to_string();
            let stored = self.catalogue.person(&address).unwrap_or_default();
            let person = Person {
                id: user as u64 + 1,
                address,
                addresses: accounts.aliases(user).map(|alias| alias.to_string()).collect(),
                billing_tenant: account.tenant.into(),
                is_supplied: true,
                ..stored.clone()
            };
            if person != stored {
                people.push(person);
            }
        }
        // The former user of an alias gives it up first.
        people.sort_by_key(|person| person.addresses.len());
        for person in people {
            let address = person.address.clone();
            let changes = vec![catalogue::change(Kind::SetPerson(person))];
            let version = self.catalogue.version();
            let change = ChangeCatalogue { changes, audit: Vec::new(), write: Write::internal() };
            self.input(Input::Api(ApiTicket(0), ApiRequest::ChangeCatalogue(change)));
            assert!(self.catalogue.version() > version, "the catalogue refuses {address}");
        }
    }

    fn after(&mut self, delay: u64, event: Event) {
        self.inserted += 1;
        self.events.insert((self.now + delay, self.inserted), event);
    }

    fn input(&mut self, input: Input) {
        self.agent.handle(input, clocks(self.now));
        self.perform();
    }

    /// Performs the outputs of the agent and the adapter, until neither has any.
    fn perform(&mut self) {
        loop {
            while let Some(output) = self.agent.poll_output() {
                self.perform_output(output);
            }
            let accounts = &self.versions[self.versions.len() - 1].accounts;
            let answers = self.adapter.advance(self.now, |request| accounts.respond(request));
            if answers.is_empty() {
                break;
            }
            for ((incarnation, ticket), answer) in answers {
                if incarnation == self.incarnation {
                    self.agent.handle(Input::Authorisation(ticket, answer), clocks(self.now));
                }
            }
        }
        if self.adapter.failures > self.noted_failures {
            self.noted_failures = self.adapter.failures;
            self.disturbed_at = self.now;
        }
    }

    fn perform_output(&mut self, output: AgentOutput) {
        match output {
            AgentOutput::Propose { ticket, command } => {
                let entry = LogEntry {
                    commands: vec![(Some(ticket), command)],
                    ..LogEntry::new(self.agent.applied() + 1, self.now)
                };
                self.agent.handle_entry(entry, clocks(self.now));
            }
            AgentOutput::Authorise { ticket, question, priority, .. } => {
                self.adapter.ask((self.incarnation, ticket), question, priority, self.now)
            }
            AgentOutput::Respond { bytes, .. } => self.outputs.push(ToPhone::Response(parse(bytes))),
            AgentOutput::Send { bytes, .. } => {
                let request = parse(bytes);
                if let Some(state) = request.text(Name::SubscriptionState) {
                    self.outputs.push(ToPhone::Notify(request.call_id().into(), state.into()));
                }
                let response = parse(ResponseWriter::new(&request, 200).finish());
                self.agent.handle(Input::Response(response), clocks(self.now));
            }
            AgentOutput::Catalogue(state) => self.catalogue = state.tenancy.catalogue,
            AgentOutput::Metric(MetricEvent::RefreshedByGrant) => self.refreshes_by_grant += 1,
            AgentOutput::ProposeCounted { .. } | AgentOutput::Diverged { .. } | AgentOutput::Stop(_) => {
                panic!("unexpected output: {output:?}")
            }
            _ => {}
        }
    }
}

fn new_agent(incarnation: u64, now: u64) -> Agent {
    let settings = AgentSettings {
        separate_tenants: Some(true),
        confirm_unlisted_watchers: Some(false),
        ..AgentSettings::for_tests()
    };
    let mut config =
        AgentConfig { incarnation, open: false, settings, ..AgentConfig::for_tests(names::SECRET) };
    // The model has no limit of wrong passwords.
    config.limits.wrong_passwords = config.limits.requests_per_account;
    let mut agent = Agent::new(config, clocks(now));
    agent.handle_dispatchers([(names::inner(0), LinkId(1))].into(), clocks(now));
    agent
}

fn clocks(now: u64) -> Now {
    Now { monotonic: Instant(now), log: Timestamp(now), unix: now / 1_000, lease: Instant(u64::MAX) }
}
