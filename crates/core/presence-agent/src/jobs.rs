//! The scheduler of the jobs at the leader of a group.
//!
//! A job derives its duties from the replicated state, so the next leader continues them. The scheduler makes a job *visit* a
//! presentity: when the scan at the begin of a leadership finds the presentity, when the presentity changes, and at the time
//! that the last visit returned. A visit compares the state with what it should be, so an additional visit does no harm, and a
//! lost command is proposed again by the next visit.
//!
//! Jobs run only while this node leads and has the lease. They pause without the lease, and forget their local state when the term ends. Kept
//! messages and the name migration follow the same term and lease, but wait for responses and so keep their own order of work.

mod calendars;
mod pbx;
mod quiet_hours;
mod reports;
mod teams;
#[cfg(test)]
mod tests;
mod voicemail;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use calendars::Calendars;
use catalogue::Tenancy;
use document_kinds::DocumentKind;
use pbx::PbxSources;
use placement::{PresentityKey, Slot};
use proto::v1::command::Kind;
use quiet_hours::QuietHours;
use reports::Reports;
use sip::remote::SubscriberTag;
use sip::{Instant, Message};
use teams::TeamsSources;
use voicemail::VoicemailLamps;

use crate::auth::{Authorisation, Invalidated};
use crate::config::AgentConfig;
use crate::context::pending::{JobCommand, Waiting};
use crate::context::{AgentOutput, Context};
use crate::features::messages::Mailboxes;
use crate::features::name_migration::NameMigration;
use crate::notifier::ListWatchers;
use crate::shard::{Effect, Outcome, Presentity, Shard};
use crate::values::LinkId;

pub use crate::values::jobs::{
    CalendarOrder, CalendarResult, CalendarVersion, CalendarsHealth, ConnectorReport, JobInput, JobOutput,
    LoginPermit, LoginReport, Pbx, RemoteHealth, RemoteService, Room, TEAMS_SOURCE, forward_at_pbx,
};

pub(crate) struct Jobs {
    /// The term in which this node leads.
    term: Option<u64>,
    /// The next slot of the scan.
    unscanned: Option<Slot>,
    visits: BTreeMap<(JobName, PresentityKey), Instant>,
    due: BTreeSet<(Instant, JobName, PresentityKey)>,
    /// No step begins before this time.
    next_step: Instant,
    /// Commands of visits without an outcome.
    proposed: usize,
    calendars: Calendars,
    reports: Reports,
    teams: TeamsSources,
    quiet_hours: QuietHours,
    pbx: PbxSources,
    voicemail: VoicemailLamps,
    /// The job of PBXs needs all entries of lists, not only the changes.
    needs_lists: bool,
    pub mailboxes: Mailboxes,
    pub name_migration: NameMigration,
}

/// A job needs a name in [`JOBS`], a field in [`Jobs`], and its reset in `Jobs::follow`.
pub(crate) trait Job {
    /// Handles a presentity of the scan. Returns whether it needs a visit.
    fn found(&mut self, key: &PresentityKey, presentity: &Presentity, cx: &Context<'_>) -> bool;

    /// Handles a change of the status, or of a stored document. Returns whether the presentity needs a visit.
    fn changed(&mut self, key: &PresentityKey, document: Option<DocumentKind>, cx: &Context<'_>) -> bool;

    fn visit(&mut self, key: &PresentityKey, cx: &mut Context<'_>) -> Next;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum JobName {
    Calendars,
    Reports,
    Teams,
    QuietHours,
    Pbx,
    Voicemail,
}

/// What follows a visit.
#[expect(clippy::large_enum_variant, reason = "it is returned once and never stored")]
pub(crate) enum Next {
    /// A command, and a visit after its change or after [`RETRY`].
    Propose(Kind),
    VisitAfter(Duration),
    Nothing,
}

const JOBS: [JobName; 6] = [
    JobName::Calendars,
    JobName::Reports,
    JobName::Teams,
    JobName::QuietHours,
    JobName::Pbx,
    JobName::Voicemail,
];
const RETRY: Duration = Duration::from_secs(2);
/// A step scans until the end of the slot in which it has read this many presentities, and makes this many visits.
const SCANNED: usize = 2_000;
const VISITS: usize = 256;
/// The time for other work after a step that did not finish, and the interval at which a missing lease is checked.
const PAUSE: Duration = Duration::from_millis(5);
const LEASE_CHECK: Duration = Duration::from_millis(50);
/// At this number of commands without an outcome the visits wait, so that requests find room in the log's queue.
const MAX_PROPOSED: usize = 256;

impl Jobs {
    pub fn new(config: &AgentConfig) -> Jobs {
        Jobs {
            term: None,
            unscanned: None,
            visits: BTreeMap::new(),
            due: BTreeSet::new(),
            next_step: Instant(0),
            proposed: 0,
            calendars: Calendars::default(),
            reports: Reports::default(),
            teams: TeamsSources::new(Instant(0)),
            quiet_hours: QuietHours,
            pbx: PbxSources::new(config),
            voicemail: VoicemailLamps::new(config),
            needs_lists: false,
            mailboxes: Mailboxes::new(config),
            name_migration: NameMigration::default(),
        }
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.next_work()
            .into_iter()
            .chain(self.mailboxes.poll_timeout())
            .chain(self.voicemail.poll_timeout())
            .min()
    }

    pub fn handle_timeout(&mut self, cx: &mut Context<'_>) {
        self.mailboxes.handle_timeout(cx);
        for user in self.voicemail.handle_timeout(cx) {
            self.wake_voicemail(user, cx);
        }
        // A former leader has the lease of a follower, so a step needs the present term, which `tick` gets.
        if self.is_due(cx.now.monotonic) {
            cx.outbox.tick_now();
        }
    }

    /// Does the work that is due. `term` is given while this node leads and has booted; `is_busy` while it takes over subscriptions.
    pub fn tick(&mut self, cx: &mut Context<'_>, term: Option<u64>, is_busy: bool) {
        self.follow(cx, term);
        self.mailboxes.tick(cx, term);
        self.pbx.tick(cx);
        self.wake_pbx(cx);
        let now = cx.now.monotonic;
        match term {
            Some(_) if !cx.now.has_lease() => self.next_step = now + LEASE_CHECK,
            Some(term) => {
                if self.is_due(now) {
                    self.step(cx, term);
                }
                if !is_busy {
                    self.name_migration.step(cx);
                }
            }
            None => {}
        }
        self.reports.show_waiting(cx);
    }

    /// Returns whether the leader has work that only [`Self::tick`] finds.
    pub fn needs_ticks(&self, shard: &Shard) -> bool {
        self.pbx.has_any()
            || self.reports.has_waiting()
            || !self.name_migration.is_complete()
            || shard.users_with_messages().next().is_some()
    }

    /// Handles a snapshot that replaced the state.
    pub fn restart(&mut self, cx: &mut Context<'_>) {
        self.tick(cx, None, false);
    }

    pub fn handle_effect(&mut self, cx: &mut Context<'_>, effect: &Effect) {
        match effect {
            Effect::PresentityChanged(key) => {
                if key.renamed().is_some() && cx.shard.presentity(key).is_some_and(Presentity::has_state) {
                    self.name_migration.restart();
                }
                self.changed(key, None, cx);
            }
            Effect::NotifyDue(id) => {
                self.pbx.note_watcher(cx, *id);
                self.wake_pbx(cx);
            }
            Effect::OnBoards(users) => {
                self.pbx.set_on_boards(cx, users);
                self.wake_pbx(cx);
            }
            Effect::Registered(user) => {
                self.mailboxes.handle_new_phone(cx, user);
                self.wake_voicemail(user.clone(), cx);
            }
            Effect::DocumentChanged(user, DocumentKind::Message) => self.mailboxes.handle_change(cx, user),
            Effect::DocumentChanged(_, DocumentKind::Connector | DocumentKind::Pbx) => {}
            Effect::DocumentChanged(key, kind) => self.changed(key, Some(*kind), cx),
            _ => {}
        }
    }

    pub fn handle_input(&mut self, cx: &mut Context<'_>, input: JobInput) {
        match input {
            JobInput::CalendarRead(order, result) => {
                self.calendars.handle_read(&order, result, cx);
                self.schedule(JobName::Calendars, order.user, self.term.and(Some(cx.now.monotonic)));
            }
            JobInput::SetPbx { domain, pbx } => {
                if self.pbx.set_pbx(cx, domain, pbx) && self.term.is_some() {
                    (self.unscanned, self.needs_lists) = (Slot::new(0), true);
                }
            }
            _ if self.term.is_none() => {}
            JobInput::PbxReported { address, package, document, may_end_choice } => {
                self.pbx.set_reported(cx, address, package, document, may_end_choice)
            }
            JobInput::PbxReportedAll(domain) => self.pbx.note_reported_all(&domain),
            JobInput::PbxUnreported(domain) => self.pbx.forget_reported(&domain),
            JobInput::PbxLogin { domain, permit } => self.pbx.set_permit(cx, &domain, permit),
            JobInput::SetConnector { name, domains, reads_teams } => {
                self.teams.set_reader(&name, reads_teams.then(|| domains.clone()));
                self.reports.set_connector(cx, name, domains);
                self.unscanned = Slot::new(0);
            }
            JobInput::RemoveConnector(name) => {
                self.teams.set_reader(&name, None);
                self.reports.remove_connector(&name);
                self.unscanned = Slot::new(0);
            }
            JobInput::Room { connector, room } => self.reports.set_room(&connector, room),
        }
        self.wake_pbx(cx);
    }

    /// Finds the users of a domain again, whose visits and reports were dropped during its suspension.
    pub fn handle_resumed(&mut self, domain: &str) {
        self.reports.repeat(domain);
        self.unscanned = self.term.and(Slot::new(0));
    }

    /// Handles a change of the records of these users in the catalogue.
    pub fn handle_people(&mut self, cx: &Context<'_>, before: &Tenancy, users: &BTreeSet<PresentityKey>) {
        self.reports.handle_people(cx, before, users);
    }

    pub fn calendars_health(&self) -> CalendarsHealth {
        self.calendars.health()
    }

    pub fn pbx(&self, domain: &str) -> Option<&Pbx> {
        self.pbx.entry(domain)
    }

    /// Returns whether a do not disturb that the PBX of a domain reports decides no call. FusionPBX does not report each end, so calls would
    /// be refused that the switch lets through.
    pub fn leaves_do_not_disturb_to_pbx(&self, domain: &str) -> bool {
        self.pbx(domain).is_some_and(|pbx| pbx.has_control_link && pbx.kind == Some(sip::PbxKind::FreeSwitch))
    }

    /// Notes that a page or a program follows these users at this replica.
    pub fn note_board<'a>(&mut self, cx: &mut Context<'_>, users: impl Iterator<Item = &'a PresentityKey>) {
        self.pbx.note_board(cx, users);
        self.wake_pbx(cx);
    }

    pub fn set_dispatchers(&mut self, dispatchers: &BTreeMap<SocketAddr, LinkId>, now: Instant) {
        self.pbx.set_dispatchers(dispatchers, now);
    }

    /// Reads which users are in watched lists. Call it after each [`Self::tick`].
    pub fn follow_lists(&mut self, cx: &Context<'_>, lists: &mut ListWatchers) {
        for (key, is_in_list) in lists.take_changed(std::mem::take(&mut self.needs_lists)) {
            self.pbx.set_in_list(key, is_in_list);
        }
        self.wake_pbx(cx);
    }

    pub fn handle_pbx_name(&mut self, cx: &mut Context<'_>, address: PresentityKey, answer: &Authorisation) {
        self.pbx.handle_owner(cx, address, answer);
        self.wake_pbx(cx);
    }

    pub fn handle_invalidated(&mut self, cx: &Context<'_>, invalidated: &Invalidated) {
        self.pbx.handle_invalidated(invalidated);
        self.wake_pbx(cx);
    }

    /// Returns whether the NOTIFY belongs to a subscription of a job.
    pub fn handle_notify(&mut self, cx: &mut Context<'_>, notify: &Message, tag: SubscriberTag) -> bool {
        let is_own = self.pbx.handle_notify(cx, notify, tag);
        self.wake_pbx(cx);
        is_own
    }

    /// Handles the result of a command; `None` if the command was not committed, or possibly not.
    pub fn handle_result(&mut self, cx: &mut Context<'_>, command: JobCommand, outcome: Option<Outcome>) {
        match command {
            JobCommand::Visit => self.proposed -= 1,
            JobCommand::Rename => {
                self.name_migration.move_ended();
                if outcome.is_some() {
                    // The next name can be moved at once.
                    cx.outbox.tick_now();
                }
            }
            JobCommand::RemoveMessage(user, message) => {
                self.mailboxes.handle_removal(&user, message, outcome.is_some());
            }
        }
    }

    /// Returns whether the response belongs to a request of a job.
    pub fn handle_response(&mut self, cx: &mut Context<'_>, response: &Message) -> bool {
        if let Some(user) = self.voicemail.handle_response(cx, response) {
            self.wake_voicemail(user, cx);
            return true;
        }
        let is_own = self.mailboxes.handle_response(cx, response) || self.pbx.handle_response(cx, response);
        self.wake_pbx(cx);
        is_own
    }

    /// Returns whether the node can stop without causing a repeat.
    pub fn is_idle(&self) -> bool {
        self.mailboxes.is_idle()
    }

    /// Ends the jobs of the previous term, and begins the scan of a new term.
    fn follow(&mut self, cx: &mut Context<'_>, term: Option<u64>) {
        if std::mem::replace(&mut self.term, term) != term {
            (self.visits, self.due, self.reports) = Default::default();
            self.teams = TeamsSources::new(cx.now.monotonic);
            self.calendars.forget_users();
            self.voicemail = VoicemailLamps::new(cx.config);
            self.name_migration.restart();
            self.pbx.follow(cx, term.is_some());
            (self.unscanned, self.needs_lists) =
                (term.and(Slot::new(0)), term.is_some() && self.pbx.has_any());
            cx.outbox.push(AgentOutput::Job(JobOutput::Term(term)));
        }
    }

    fn wake_voicemail(&mut self, user: PresentityKey, cx: &Context<'_>) {
        if cx.config.settings.voicemail_without_subscribe {
            self.schedule(JobName::Voicemail, user, self.term.and(Some(cx.now.monotonic)));
        }
    }

    fn wake_pbx(&mut self, cx: &Context<'_>) {
        for key in self.pbx.take_woken() {
            self.schedule(JobName::Pbx, key, self.term.and(Some(cx.now.monotonic)));
        }
    }

    fn changed(&mut self, key: &PresentityKey, document: Option<DocumentKind>, cx: &Context<'_>) {
        for name in JOBS {
            if self.term.is_some() && self.job(name).changed(key, document, cx) {
                self.schedule(name, key.clone(), Some(cx.now.monotonic));
            }
        }
    }

    fn next_work(&self) -> Option<Instant> {
        let at_once = (self.unscanned.is_some() || self.reports.can_send()).then_some(Instant(0));
        let visit = self.due.first().filter(|_| self.proposed < MAX_PROPOSED).map(|(at, ..)| *at);
        at_once.or(visit).map(|at| at.max(self.next_step))
    }

    fn is_due(&self, now: Instant) -> bool {
        self.next_work().is_some_and(|at| at <= now)
    }

    fn step(&mut self, cx: &mut Context<'_>, term: u64) {
        let now = cx.now.monotonic;
        self.scan(cx);
        for _ in 0..VISITS {
            let due = self.due.first().filter(|(at, ..)| *at <= now && self.proposed < MAX_PROPOSED);
            let Some((_, name, key)) = due.cloned() else { break };
            self.visit(name, key, term, cx);
        }
        self.reports.send(cx);
        if self.is_due(now) {
            self.next_step = now + PAUSE;
        }
    }

    fn scan(&mut self, cx: &Context<'_>) {
        let mut read = 0;
        while let Some(slot) = self.unscanned.filter(|_| read < SCANNED) {
            for (key, presentity) in cx.shard.presentities_in(slot) {
                read += 1;
                for name in JOBS {
                    if self.job(name).found(key, presentity, cx) {
                        self.schedule(name, key.clone(), Some(cx.now.monotonic));
                    }
                }
            }
            self.unscanned = slot.next();
            if self.unscanned.is_none() {
                self.reports.scan_ended();
            }
        }
    }

    fn visit(&mut self, name: JobName, key: PresentityKey, term: u64, cx: &mut Context<'_>) {
        debug_assert!(
            self.term == Some(term) && cx.now.has_lease(),
            "jobs run at the leader, with its lease"
        );
        // The shell withdraws the PBX of a suspended tenant, and the visits of that job end its subscriptions.
        if name != JobName::Pbx && cx.env.tenancy.is_user_suspended(key.as_str()) {
            return self.schedule(name, key, None);
        }
        let after = match self.job(name).visit(&key, cx) {
            Next::Propose(mut command) => {
                // The command may wait for a leader for 32 s, and must not replace what the next leader has set by then.
                if let Kind::SetSource(source) = &mut command {
                    source.term = term;
                }
                let command = crate::features::calls::with_call_times(cx, command);
                self.proposed += 1;
                cx.outbox.propose(Waiting::Job(JobCommand::Visit), command);
                Some(RETRY)
            }
            Next::VisitAfter(after) => Some(after),
            Next::Nothing => None,
        };
        self.schedule(name, key, after.map(|after| cx.now.monotonic + after));
    }

    /// Replaces the next visit of a presentity.
    fn schedule(&mut self, name: JobName, key: PresentityKey, at: Option<Instant>) {
        if let Some(before) = self.visits.remove(&(name, key.clone())) {
            self.due.remove(&(before, name, key.clone()));
        }
        if let Some(at) = at {
            self.visits.insert((name, key.clone()), at);
            self.due.insert((at, name, key));
        }
    }

    fn job(&mut self, name: JobName) -> &mut dyn Job {
        match name {
            JobName::Calendars => &mut self.calendars,
            JobName::Reports => &mut self.reports,
            JobName::Teams => &mut self.teams,
            JobName::QuietHours => &mut self.quiet_hours,
            JobName::Pbx => &mut self.pbx,
            JobName::Voicemail => &mut self.voicemail,
        }
    }
}
