//! The jobs at a leader whose log commits every command.

use std::time::Duration;

use bytes::Bytes;
use calendar::{LastRead, Meeting, UserCalendar};
use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::status::Status;
use presence::time::Timestamp;
use prost::Message as _;
use proto::v1;
use proto::v1::catalogue_change::Kind as Change;
use proto::v1::command::Kind;
use sip::Instant;

use super::{CalendarOrder, CalendarResult, CalendarVersion, ConnectorReport, JobInput, JobOutput, Room};
use crate::agent::Agent;
use crate::agent::testing::config;
use crate::api::{ApiRequest, ApiTicket, SetDocument, Write};
use crate::config::AgentConfig;
use crate::context::AgentOutput;
use crate::values::{LeaderView, LogEntry, Now, Ticket};

/// Monday, 2 March 2026, 09:00 UTC.
const NINE: u64 = 1_772_442_000_000;
const HOUR: Duration = Duration::from_secs(3_600);
const MOMENT: Duration = Duration::from_millis(100);
const ALICE: &str = "alice@lab.test";
const ANNA: &str = "101@lab.test";
const BERT: &str = "102@lab.test";
const URL: &str = "https://calendar.test/alice.ics";
const IDLE: Room = Room { reports: 100, is_idle: true };

#[test]
fn a_status_begins_with_the_meeting_and_ends_with_it() {
    let mut leader = Leader::start();
    leader.store(&calendar(1, 2));

    leader.wait(HOUR - 5 * MOMENT);
    assert_eq!(leader.status(), Status::Unreachable);
    leader.wait(15 * MOMENT);
    assert_eq!(leader.status(), Status::InConference);
    leader.wait(HOUR + 20 * MOMENT);

    assert_eq!((leader.status(), leader.sources_set), (Status::Unreachable, 1));
}

#[test]
fn a_meeting_is_set_again_with_other_settings_but_not_by_the_next_leader() {
    let mut leader = Leader::start();
    leader.store(&calendar(0, 1));
    let mut leader = leader.successor();
    leader.wait(HOUR / 4);
    assert_eq!((leader.status(), leader.sources_set), (Status::InConference, 0));

    leader.store(&UserCalendar { do_not_disturb: true, ..calendar(0, 1) });

    assert_eq!((leader.status(), leader.sources_set), (Status::DoNotDisturb, 1));
}

#[test]
fn the_status_of_a_removed_calendar_ends_also_if_the_leader_fails_first() {
    for fails in [false, true] {
        let mut leader = Leader::start();
        leader.store(&calendar(0, 1));

        leader.has_lease = !fails;
        leader.set_calendar(Bytes::new());
        assert_eq!(leader.status() == Status::InConference, fails);

        assert_eq!(leader.successor().status(), Status::Unreachable);
    }
}

#[test]
fn a_choice_outweighs_a_meeting_that_is_changed_afterwards_but_not_the_next_one() {
    for has_successor in [false, true] {
        let mut leader = Leader::start();
        leader.store(&calendar(0, 1));
        leader.wait(HOUR / 4);
        leader.set_source(ALICE, "portal", Some(Status::Away));

        let busy = [calendar(0, 2).busy, calendar(3, 4).busy].concat();
        leader.store(&UserCalendar { busy, do_not_disturb: true, ..UserCalendar::default() });

        let statuses = [MOMENT, HOUR, 2 * HOUR].map(|time| {
            leader.wait(time);
            if has_successor {
                leader = leader.successor();
            }
            leader.status()
        });
        assert_eq!(statuses, [Status::Away, Status::Away, Status::DoNotDisturb]);
    }
}

#[test]
fn a_changed_meeting_is_shown_when_the_choice_ends() {
    let mut leader = Leader::start();
    leader.store(&calendar(0, 1));
    leader.wait(HOUR / 4);
    leader.set_source(ALICE, "portal", Some(Status::Away));
    leader.store(&UserCalendar { do_not_disturb: true, ..calendar(0, 2) });
    leader.wait(HOUR);
    assert_eq!(leader.status(), Status::Away);

    leader.set_source(ALICE, "portal", None);
    leader.wait(MOMENT);

    assert_eq!(leader.status(), Status::DoNotDisturb);
}

#[test]
fn a_status_that_the_user_removed_stays_removed() {
    let mut leader = Leader::start();
    leader.store(&calendar(0, 1));

    leader.set_source(ALICE, "icalendar", None);
    leader.wait(HOUR / 2);

    assert_eq!(leader.status(), Status::Unreachable);
}

#[test]
fn a_status_whose_command_failed_is_set_again() {
    let mut leader = Leader::start();
    leader.delayed = Some(Vec::new());
    leader.store(&calendar(0, 1));

    for (ticket, _) in leader.delayed.take().unwrap() {
        leader.agent.handle_failed(ticket, leader.now());
    }
    leader.wait(30 * MOMENT);

    assert_eq!(leader.status(), Status::InConference);
}

#[test]
fn the_late_command_of_a_former_leader_does_not_replace_a_newer_status() {
    let mut former = Leader::start();
    former.delayed = Some(Vec::new());
    former.store(&calendar(0, 1));
    let mut leader = former.successor();
    leader.store(&UserCalendar { do_not_disturb: true, ..calendar(0, 1) });

    for (_, command) in former.delayed.take().unwrap() {
        leader.commit(None, command);
    }

    assert_eq!(leader.status(), Status::DoNotDisturb);
}

#[test]
fn a_url_is_read_again_and_its_known_meetings_count_after_a_failure_and_a_takeover() {
    let mut leader = Leader::start();
    leader.store(&UserCalendar { url: URL.into(), ..UserCalendar::default() });
    leader.answer_read(Some(calendar(0, 1).busy));
    leader.wait(HOUR / 4);
    leader.answer_read(None);
    assert_eq!(leader.status(), Status::InConference);

    let mut leader = leader.successor();
    leader.answer_read(None);
    assert_eq!(leader.status(), Status::InConference);
    leader.wait(HOUR / 60);
    leader.answer_read(Some(Vec::new()));

    assert_eq!(leader.status(), Status::Unreachable);
}

#[test]
fn a_meeting_at_a_new_url_counts_although_it_is_read_before_the_old_one_is_removed() {
    let mut leader = Leader::start();
    leader.store(&calendar(0, 1));
    leader.delayed = Some(Vec::new());
    leader.store(&UserCalendar { url: URL.into(), ..UserCalendar::default() });
    leader.answer_read(Some(calendar(0, 1).busy));
    leader.wait(Duration::from_secs(10));

    for (ticket, command) in leader.delayed.take().unwrap() {
        leader.commit(Some(ticket), command);
    }
    leader.wait(HOUR / 60);

    assert_eq!(leader.status(), Status::InConference);
}

#[test]
fn the_failure_of_a_url_is_stored_and_the_next_leader_shows_it_until_a_success() {
    let mut leader = Leader::start();
    leader.store(&UserCalendar { url: URL.into(), ..UserCalendar::default() });
    leader.answer_read(None);
    let failed = leader.last_read().unwrap();

    let mut leader = leader.successor();
    let all = leader.agent.calendars_health();
    assert_eq!((all.by_url, all.failing, all.health.status()), (1, 1, "failing"));
    leader.wait(HOUR / 60);
    leader.answer_read(None);
    assert_eq!(leader.last_read().unwrap(), failed, "the same failure is not stored every minute");
    leader.wait(HOUR / 60);
    leader.answer_read(Some(Vec::new()));

    let read = leader.last_read().unwrap();
    assert!(read.last_success > read.last_failure && read.last_error == "404", "{read:?}");
    assert_eq!((leader.agent.calendars_health().failing, leader.reads.len()), (0, 0));
}

#[test]
fn a_url_that_is_sent_again_keeps_its_last_success_and_another_one_does_not() {
    let mut leader = Leader::start();
    let mut last_success = |url: &str, meetings| {
        leader.store(&UserCalendar { url: url.into(), ..UserCalendar::default() });
        leader.answer_read(meetings);
        leader.last_read().unwrap().last_success
    };

    let first = last_success(URL, Some(Vec::new()));

    assert!(first > 0);
    assert_eq!([last_success(URL, None), last_success("https://other.test/", None)], [first, 0]);
}

#[test]
fn a_calendar_keeps_the_clauses_of_its_last_failure_only() {
    let mut leader = Leader::start();
    leader.store(&UserCalendar { url: URL.into(), ..UserCalendar::default() });
    leader.answer(CalendarResult::Failed(reasons::server_answers(&404)));
    leader.wait(HOUR);

    leader.answer(CalendarResult::Failed(reasons::server_answers(&500)));

    let read = leader.last_read().unwrap();
    assert_eq!(read.last_error, "the server answers 500");
    assert_eq!(read.clauses, [reasons::server_answers(&500)]);
    assert_eq!(read.reason_of(&read.last_error), reasons::server_answers(&500));
}

#[test]
fn neither_a_late_result_nor_its_late_command_changes_a_newer_calendar() {
    let (mut leader, first) = (Leader::start(), UserCalendar { url: URL.into(), ..UserCalendar::default() });
    leader.store(&first);
    leader.delayed = Some(Vec::new());
    leader.answer_read(None);
    leader.wait(HOUR / 60);

    leader.store(&UserCalendar { time_zone: "Asia/Tokyo".into(), ..first });
    leader
        .delayed
        .take()
        .unwrap()
        .into_iter()
        .for_each(|(ticket, command)| leader.commit(Some(ticket), command));
    leader.reads.truncate(1);
    leader.answer_read(Some(calendar(0, 1).busy));

    assert_eq!((leader.last_read(), leader.status()), (None, Status::Unreachable));
}

#[test]
fn an_unchanged_file_keeps_its_meetings_and_is_read_again_after_a_day_or_with_other_settings() {
    let (mut leader, first) = (Leader::start(), UserCalendar { url: URL.into(), ..UserCalendar::default() });
    leader.store(&first);
    leader.answer_read(Some(calendar(0, 48).busy));

    let mut unchanged = 0;
    while {
        leader.wait(HOUR / 4);
        leader.reads[0].known.etag.is_some()
    } {
        leader.answer(CalendarResult::Unchanged);
        assert!(leader.last_read().unwrap().last_success + 2_000 > NINE + leader.time);
        unchanged += 1;
    }
    assert_eq!((unchanged, leader.status()), (95, Status::InConference));
    leader.answer_read(Some(Vec::new()));
    leader.store(&UserCalendar { shows_titles: true, ..first });

    assert_eq!(leader.reads[0].known.etag, None);
}

#[test]
fn a_connector_gets_the_newest_states_of_its_domains_when_it_has_room() {
    let mut leader = Leader::start();
    leader.connect(Room::default());
    for (user, status) in
        [(ALICE, Status::Away), (ALICE, Status::DoNotDisturb), ("bob@other.test", Status::Away)]
    {
        leader.set_source(user, "portal", Some(status));
    }
    assert_eq!(leader.reported(), []);

    leader.set_room(IDLE);

    assert_eq!(leader.reported(), [(ALICE.to_owned(), Status::DoNotDisturb)]);
}

#[test]
fn a_source_from_teams_ends_with_its_connector_also_if_that_has_ended_between_two_leaders() {
    let mut leader = Leader::start();
    leader.connect(IDLE);
    leader.set_source(ALICE, "vedette-teams:doors", Some(Status::OnThePhone));
    let mut with_connector = leader.successor();
    let mut without_connector = leader.successor();

    with_connector.wait(Duration::from_secs(1));
    with_connector.connect(IDLE);
    with_connector.wait(Duration::from_secs(10));
    without_connector.wait(Duration::from_secs(10));

    assert_eq!(
        [with_connector.status(), without_connector.status()],
        [Status::OnThePhone, Status::Unreachable]
    );
    with_connector.input(JobInput::RemoveConnector("doors".into()));
    with_connector.wait(Duration::from_millis(100));
    assert_eq!(with_connector.status(), Status::Unreachable);
}

#[test]
fn a_report_also_has_the_status_without_what_was_read_from_teams() {
    let mut leader = Leader::start();
    leader.connect(IDLE);
    leader.set_source(ALICE, "vedette-teams:doors", Some(Status::OnThePhone));

    for own in [Status::Away, Status::OnThePhone] {
        leader.set_source(ALICE, "crm", Some(own));

        let report = leader.reports.pop().unwrap();
        assert_eq!((report.status, report.status_without_teams), (Status::OnThePhone, own));
    }
}

#[test]
fn nothing_is_reported_without_the_lease_or_after_the_term() {
    let mut leader = Leader::start();
    leader.connect(IDLE);
    leader.has_lease = false;
    leader.set_source(ALICE, "portal", Some(Status::Away));
    assert_eq!(leader.reported(), []);
    leader.has_lease = true;
    leader.wait(MOMENT);
    assert_eq!(leader.reported().len(), 1);

    // A follower has a lease too.
    leader.leads = false;
    leader.set_source(ALICE, "portal", Some(Status::DoNotDisturb));

    assert_eq!(leader.reported(), []);
}

#[test]
fn the_next_leader_repeats_old_states_and_those_of_users_of_whom_nothing_is_left() {
    let mut leader = Leader::start();
    leader.connect(IDLE);
    leader.set_source(ALICE, "portal", Some(Status::Away));
    leader.wait(48 * HOUR);
    leader.register("bob@lab.test", 3_600);
    leader.register("carol@lab.test", 3_600);
    leader.register("carol@lab.test", 0);
    let last = leader.reports.pop().unwrap();

    let mut leader = leader.successor();
    leader.connect(IDLE);

    assert_eq!(leader.reports.last().unwrap().position, last.position);
    let expected =
        [(ALICE, Status::Away), ("bob@lab.test", Status::Available), ("carol@lab.test", Status::Unreachable)];
    assert_eq!(leader.reported(), expected.map(|(user, status)| (user.to_owned(), status)));
}

#[test]
fn a_day_after_the_last_status_nothing_is_left_of_a_user() {
    let mut leader = Leader::start();
    leader.connect(IDLE);
    leader.register(ALICE, 3_600);
    leader.register(ALICE, 0);
    assert_eq!(leader.reported().len(), 2);

    leader.wait(24 * HOUR + MOMENT);

    assert_eq!((leader.agent.counts().presentities, leader.reported()), (0, Vec::new()));
}

#[test]
fn changes_go_before_the_repeats_of_a_new_leader() {
    let mut leader = Leader::start();
    leader.connect(IDLE);
    leader.register(ALICE, 3_600);
    let mut leader = leader.successor();

    leader.connect(Room { is_idle: false, ..IDLE });
    leader.register("bob@lab.test", 3_600);
    leader.set_room(IDLE);

    assert_eq!(leader.reported(), ["bob@lab.test", ALICE].map(|user| (user.to_owned(), Status::Available)));
}

#[test]
fn the_commands_of_a_large_group_wait_for_the_log_and_every_user_is_reported() {
    let mut leader = Leader::start();
    let users = 2 * super::SCANNED;
    for number in 0..users {
        let user = format!("{number}@lab.test");
        leader.commit(None, encoded(source(&user, "portal", Some(Status::Away), leader.index)));
    }
    leader.perform();
    leader.delayed = Some(Vec::new());

    leader.connect(Room { reports: users, ..IDLE });

    let delayed = leader.delayed.take().unwrap();
    assert_eq!(delayed.len(), super::MAX_PROPOSED);
    delayed.into_iter().for_each(|(ticket, command)| leader.commit(Some(ticket), command));
    leader.wait(10 * MOMENT);
    assert_eq!(leader.reported().len(), users);
}

#[test]
fn a_renumbering_stops_at_a_parcel_that_cannot_be_decoded() {
    let mut leader = Leader::start();
    leader.set_email(ANNA, "");
    leader.set_document(ANNA, DocumentKind::Parcel, Bytes::from_static(b"\xff"));

    leader.renumber(&[(ANNA, BERT)]);

    assert!(leader.catalogue.has_renumberings());
    assert!(leader.agent.document(&PresentityKey::restored(ANNA), DocumentKind::Parcel).is_some());
}

#[test]
fn a_renumbered_person_has_no_forward_to_the_own_extension() {
    for (moves, expected) in
        [(&[(ANNA, BERT)][..], &["*102"][..]), (&[(ANNA, BERT), (BERT, ANNA)][..], &["*102", "101"][..])]
    {
        let mut leader = Leader::start();
        moves.iter().for_each(|(from, _)| leader.set_email(from, ""));
        let rules = r#"{"forward": {"away": {"always": "102"}, "default": {"busy": "*101"}}}"#;
        leader.set_document(ANNA, DocumentKind::CallRules, rules.into());

        leader.renumber(moves);

        let (moved, _) =
            leader.agent.document(&PresentityKey::restored(BERT), DocumentKind::CallRules).unwrap();
        let mut targets = Vec::from_iter(call_rules::CallRules::parse(&moved).unwrap().targets());
        targets.sort();
        assert_eq!(targets, expected);
    }
}

#[test]
fn a_write_is_refused_while_an_address_in_its_document_is_being_replaced() {
    let mut leader = Leader::start();
    leader.set_email(ANNA, "");
    leader.leads = false;
    leader.renumber(&[(ANNA, BERT)]);

    let stored = [ANNA, BERT].map(|entry| {
        let key = PresentityKey::restored("team@lab.test");
        let change = SetDocument {
            key: key.clone(),
            kind: DocumentKind::List,
            document: entry.into(),
            replaces: Default::default(),
            write: Write::internal(),
        };
        leader.agent.handle_api(ApiTicket(1), ApiRequest::SetDocument(change), leader.now());
        leader.wait(MOMENT);
        leader.agent.document(&key, DocumentKind::List).is_some()
    });

    assert_eq!(stored, [false, true]);
}

#[test]
fn a_changed_mail_address_is_reported_at_once_with_the_former_address() {
    let mut leader = Leader::with_mail_address();
    leader.set_email(BERT, "without-status@mail.test");

    leader.set_email(ANNA, "berg@mail.test");

    let [report] = &leader.reports[..] else { panic!("{:?}", leader.reports) };
    assert_eq!((report.email.as_deref(), report.status), (Some("berg@mail.test"), Status::Away));
    assert_eq!(report.former_emails, ["anna@mail.test"]);
}

#[test]
fn the_mail_address_of_an_erased_or_hidden_person_is_reported_as_former() {
    for (erasure, is_missing) in [(1, false), (0, true)] {
        let mut leader = Leader::with_mail_address();
        let anna = leader.catalogue.person(ANNA).unwrap();

        leader.change_people(Change::SetPerson(v1::Person { erasure, is_missing, ..anna }));

        assert_eq!(leader.reports[0].email, None);
        assert_eq!(leader.reports[0].former_emails, ["anna@mail.test"]);
    }
}

#[test]
fn a_person_who_is_erased_while_the_report_of_a_move_waits_gets_a_last_state() {
    let mut leader = Leader::with_mail_address();
    leader.set_room(Room::default());
    leader.renumber(&[(ANNA, BERT)]);

    leader.erase(BERT);
    leader.set_room(IDLE);

    assert_eq!(leader.former_emails(), ["anna@mail.test"]);
}

/// In another group than the catalogue's, the `Erase` of a former leader can arrive before the catalogue.
#[test]
fn an_erased_person_gets_a_last_state_if_the_mark_is_removed_first() {
    let mut leader = Leader::with_mail_address();
    let upto = leader.catalogue.version() + 1;
    leader.apply(Kind::Erase(v1::Erase { upto, addresses: vec![ANNA.into()], ..Default::default() }));

    leader.erase(ANNA);

    assert_eq!(leader.former_emails(), ["anna@mail.test"]);
}

#[test]
fn a_new_leader_sends_the_last_state_of_an_unfinished_erasure() {
    let mut leader = Leader::with_mail_address();
    leader.leads = false;
    leader.erase(ANNA);

    leader.lead_again();

    assert_eq!(leader.former_emails(), ["anna@mail.test"]);
}

#[test]
fn a_new_leader_reports_the_new_extension_of_an_unfinished_move() {
    let mut leader = Leader::with_mail_address();
    leader.leads = false;
    leader.renumber(&[(ANNA, BERT)]);

    leader.lead_again();

    let last = leader.reports.iter().rfind(|report| report.email.is_some()).unwrap();
    assert_eq!((last.presentity.as_str(), last.status), (BERT, Status::Unreachable));
    assert!(leader.former_emails().is_empty());
}

#[test]
fn after_a_swap_each_mail_address_gets_the_state_of_its_new_extension_only() {
    let mut leader = Leader::with_mail_address();
    leader.set_email(BERT, "bert@mail.test");

    leader.renumber(&[(ANNA, BERT), (BERT, ANNA)]);

    let reports = &leader.reports;
    assert!(reports.iter().all(|one| one.status == Status::Unreachable && one.former_emails.is_empty()));
    for (user, email) in [(BERT, "anna@mail.test"), (ANNA, "bert@mail.test")] {
        assert!(
            reports.iter().any(|one| one.presentity.as_str() == user && one.email.as_deref() == Some(email))
        );
    }
}

struct Leader {
    agent: Agent,
    index: u64,
    term: u64,
    /// Milliseconds since [`NINE`].
    time: u64,
    leads: bool,
    has_lease: bool,
    /// If given, the commands of the agent wait here.
    delayed: Option<Vec<(Ticket, Bytes)>>,
    sources_set: usize,
    reads: Vec<CalendarOrder>,
    reports: Vec<ConnectorReport>,
    catalogue: catalogue::Catalogue,
}

impl Leader {
    fn start() -> Leader {
        Leader::after(None)
    }

    /// Returns a leader that has reported Anna as away.
    fn with_mail_address() -> Leader {
        let mut leader = Leader::start();
        leader.connect(IDLE);
        leader.set_email(ANNA, "anna@mail.test");
        leader.set_source(ANNA, "portal", Some(Status::Away));
        assert_eq!(leader.reported(), [(ANNA.to_owned(), Status::Away)]);
        leader
    }

    /// Returns the leader of the next term, which has nothing but a snapshot.
    fn successor(&self) -> Leader {
        Leader::after(Some(self))
    }

    fn after(former: Option<&Leader>) -> Leader {
        let index = former.map_or(0, |former| former.index);
        let term = former.map_or(1, |former| former.term + 1);
        let time = former.map_or(0, |former| former.time);
        let config = AgentConfig { incarnation: term, ..config(true) };
        let mut agent = Agent::new(config, clocks(time, true));
        if let Some(former) = former {
            agent.restore(former.agent.snapshot().chunks().collect(), index, clocks(time, true));
        }
        let mut leader = Leader {
            agent,
            index,
            term,
            time,
            leads: true,
            has_lease: true,
            delayed: None,
            sources_set: 0,
            reads: Vec::new(),
            reports: Vec::new(),
            catalogue: catalogue::Catalogue::default(),
        };
        leader.wait(MOMENT);
        leader
    }

    fn now(&self) -> Now {
        clocks(self.time, self.has_lease)
    }

    /// Runs the timers; those of a long time each minute, except in its last second.
    fn wait(&mut self, time: Duration) {
        let end = self.time + time.as_millis() as u64;
        while self.time < end {
            self.time += if end - self.time > 61_000 { 60_000 } else { (end - self.time).min(10) };
            self.perform();
            let leading = self.leads.then_some(LeaderView { term: self.term, silences: &[], withdrawn: &[] });
            self.agent.handle_timeout(self.now(), leading);
            self.perform();
        }
    }

    fn perform(&mut self) {
        while let Some(output) = self.agent.poll_output() {
            match output {
                AgentOutput::Propose { ticket, command } => {
                    let kind = v1::Command::decode(command.clone()).unwrap().kind;
                    self.sources_set += usize::from(matches!(kind, Some(Kind::SetSource(_))));
                    match &mut self.delayed {
                        Some(delayed) => delayed.push((ticket, command)),
                        None => self.commit(Some(ticket), command),
                    }
                }
                AgentOutput::Job(JobOutput::ReadCalendar(order)) => self.reads.push(*order),
                AgentOutput::Job(JobOutput::Report { report, .. }) => self.reports.push(report),
                AgentOutput::Catalogue(state) => self.catalogue = state.tenancy.catalogue,
                _ => {}
            }
        }
    }

    fn commit(&mut self, ticket: Option<Ticket>, command: Bytes) {
        self.index += 1;
        let entry = LogEntry {
            term: self.term,
            commands: vec![(ticket, command)],
            ..LogEntry::new(self.index, NINE + self.time)
        };
        self.agent.handle_entry(entry, self.now());
    }

    /// Commits the command of another manager.
    fn apply(&mut self, kind: Kind) {
        self.commit(None, encoded(kind));
        self.wait(MOMENT);
    }

    fn input(&mut self, input: JobInput) {
        self.agent.handle_job(input, self.now());
        self.wait(MOMENT);
    }

    fn store(&mut self, calendar: &UserCalendar) {
        self.set_calendar(calendar.document().into());
    }

    fn set_calendar(&mut self, document: Bytes) {
        self.set_document(ALICE, DocumentKind::Calendar, document);
    }

    fn set_document(&mut self, user: &str, kind: DocumentKind, document: Bytes) {
        let replaces = self.agent.document(&PresentityKey::restored(user), kind).unwrap_or_default().1.0;
        self.apply(Kind::SetDocument(v1::SetDocument {
            presentity: user.into(),
            name: kind.name().into(),
            document,
            replaces,
            ..Default::default()
        }));
    }

    /// Adds the person if needed.
    fn set_email(&mut self, user: &str, email: &str) {
        let new = v1::Person { id: self.index, address: user.into(), ..Default::default() };
        let person = self.catalogue.person(user).unwrap_or(new);
        self.change_people(Change::SetPerson(v1::Person { email: email.into(), ..person }));
    }

    fn erase(&mut self, user: &str) {
        let person = self.catalogue.person(user).unwrap();
        self.change_people(Change::SetPerson(v1::Person { erasure: 1, ..person }));
    }

    /// Begins a term whose connector starts before its first command is committed, as in a manager.
    fn lead_again(&mut self) {
        self.term += 1;
        self.leads = true;
        self.delayed = Some(Vec::new());
        self.wait(10 * MOMENT);
        self.connect(IDLE);
        for (ticket, command) in self.delayed.take().unwrap() {
            self.commit(Some(ticket), command);
        }
        self.wait(100 * MOMENT);
    }

    fn former_emails(&self) -> Vec<&str> {
        self.reports.iter().flat_map(|report| &report.former_emails).map(String::as_str).collect()
    }

    fn renumber(&mut self, moves: &[(&str, &str)]) {
        let changes = moves.iter().map(|&(from, to)| v1::AddressChange {
            merged_revision: 0,
            closes_sip_login: false,
            from: from.into(),
            to: to.into(),
            revision: self.catalogue.person(from).unwrap().revision,
        });
        let changes = changes.collect();
        self.change_people(Change::Renumber(v1::Renumber { changes }));
    }

    fn change_people(&mut self, change: Change) {
        let changes = vec![catalogue::change(change)];
        let repeat_key = u128::from(self.index).to_be_bytes().to_vec().into();
        self.apply(Kind::ChangeCatalogue(v1::ChangeCatalogue { changes, repeat_key, ..Default::default() }));
        self.wait(100 * MOMENT);
    }

    fn answer_read(&mut self, meetings: Option<Vec<Meeting>>) {
        let version = CalendarVersion { etag: Some("1".into()), ..CalendarVersion::default() };
        let read = |meetings| CalendarResult::Read(meetings, Box::default(), version);
        self.answer(meetings.map_or(CalendarResult::Failed("404".into()), read));
    }

    fn answer(&mut self, result: CalendarResult) {
        assert_eq!(self.reads.len(), 1);
        let order = Box::new(self.reads.remove(0));
        self.input(JobInput::CalendarRead(order, result));
    }

    fn last_read(&self) -> Option<LastRead> {
        let (document, _) =
            self.agent.document(&PresentityKey::restored(ALICE), DocumentKind::Calendar).unwrap();
        serde_json::from_slice::<UserCalendar>(&document).unwrap().last_read
    }

    fn set_source(&mut self, user: &str, name: &str, status: Option<Status>) {
        self.apply(source(user, name, status, self.index));
    }

    fn register(&mut self, user: &str, expires: u32) {
        let mut register = v1::Register {
            aor: user.into(),
            call_id: user.into(),
            cseq: self.index as u32,
            repeat_key: vec![self.index as u8; 20].into(),
            bindings: vec![Default::default()],
            ..Default::default()
        };
        register.bindings[0].contact = "sip:phone@192.0.2.7".into();
        register.bindings[0].expires = expires;
        self.apply(Kind::Register(register));
    }

    fn connect(&mut self, room: Room) {
        self.input(JobInput::SetConnector {
            name: "doors".into(),
            domains: vec!["lab.test".into()],
            reads_teams: true,
        });
        self.set_room(room);
    }

    fn set_room(&mut self, room: Room) {
        self.input(JobInput::Room { connector: "doors".into(), room });
    }

    fn reported(&mut self) -> Vec<(String, Status)> {
        self.reports.drain(..).map(|report| (report.presentity.to_string(), report.status)).collect()
    }

    fn status(&mut self) -> Status {
        self.agent.presentity(&PresentityKey::restored(ALICE)).status
    }
}

fn clocks(time: u64, has_lease: bool) -> Now {
    let lease = Instant(if has_lease { u64::MAX } else { 0 });
    Now { monotonic: Instant(time), log: Timestamp(NINE + time), unix: (NINE + time) / 1_000, lease }
}

/// A calendar with one meeting between these hours after [`NINE`].
fn calendar(from: u64, until: u64) -> UserCalendar {
    let [from, until] = [from, until].map(|hours| Timestamp(NINE + hours * 3_600_000).date());
    UserCalendar {
        busy: vec![Meeting { from, until, title: String::new(), away: false }],
        ..UserCalendar::default()
    }
}

fn source(user: &str, name: &str, status: Option<Status>, request: u64) -> Kind {
    let document = status.map(|status| Status::document(Some(status), &format!("sip:{user}"), None, &[]));
    Kind::SetSource(v1::SetSource {
        presentity: user.into(),
        source: name.into(),
        document: document.unwrap_or_default().into(),
        repeat_key: u128::from(request).to_be_bytes().to_vec().into(),
        ..Default::default()
    })
}

fn encoded(kind: Kind) -> Bytes {
    v1::Command { kind: Some(kind) }.encode_to_vec().into()
}
