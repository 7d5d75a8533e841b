//! Through no door does a reader learn or change more than the rules give that reader.
//!
//! The test runs the real binary and is generated from three lists. Each private thing has a marker. Every reader tries every
//! door, and all bytes that the reader receives are searched for all markers.
//!
//! | file | what |
//! |---|---|
//! | `things` | the private things, and the table of who may see each of them |
//! | `doors` | the doors, and who may write through each of them |
//! | `readers` | the readers |
//! | `completeness` | fails if the product has a route, gRPC method, event package or kind of document that is in no list |
//! | `office`, `documents` | the server, and how the markers get into it |
//! | `visitor`, `phone`, `http`, `grpc` | the clients of a reader |
//! | `record` | the search for markers |
//! | `vouching` | the doors of phones at a server whose PBX vouches for them |

mod completeness;
mod documents;
mod doors;
mod grpc;
mod http;
mod office;
mod phone;
mod readers;
mod record;
mod things;
mod visitor;
mod vouching;

use std::collections::BTreeSet;
use std::sync::Mutex;

use doors::{Access, Door, SENDERS};
use office::Office;
use placement::{PresentityKey, Slot, SlotTable};
use readers::Reader::{self, *};
use readers::{OWNER, OWNERS_NUMBER, PROGRAMS, USERS};
use test_kit::Binary;
use things::includes;
use visitor::Visitor;

static VEDETTE: Binary = Binary::new(env!("CARGO_BIN_EXE_vedette"));

/// With all visitors at once, a read on a slow machine waits for longer than the API waits for a manager.
const VISITORS_AT_A_TIME: usize = 3;

#[test]
fn no_reader_learns_or_changes_more_than_its_rights_allow() {
    let separates = |groups: &u32| {
        let table = SlotTable::round_robin(*groups);
        let group_of = |address| table.group_of(Slot::of(&PresentityKey::restored(address)));
        let pairs = [(OWNER, OWNERS_NUMBER), (OWNER, doors::TEAM), (doors::TEAM, doors::ALL)];
        pairs.into_iter().all(|(one, other)| group_of(one) != group_of(other))
    };
    let several =
        (2..=8).find(separates).expect("the owner, the number and the lists can be in different groups");

    for groups in test_inputs::cases(vec![several], vec![several, 1]) {
        println!("groups: {groups}");
        try_all_doors(&Office::start(groups).with_roles());
    }
}

/// At level debug the log has the addresses of users and the reasons of refusals.
#[test]
fn the_support_archive_has_nothing_private_at_level_debug() {
    let office = Office::start_with_log(1, "debug,h2=error,sled=warn");
    let sink = office.record.sink(Owner, "");
    let refused = phone::Request { from: OWNER.into(), ..doors::subscribe("unknown", OWNER, "", "") };
    phone::RecordedPhone::connect(office.sip, Owner.account(), sink.clone()).begin(&refused, &sink);
    for path in ["/v1/presence/marker-name@marker-location.test", "/v1/marker-name"] {
        http::Request::new("GET", path, "").send(office.http);
    }

    office.read_support_archive();

    let leaks = office.record.findings().leaks();
    assert!(leaks.is_empty(), "{leaks:?}");
    assert!(office.get("/v1/support").contains(" DEBUG api::refusals"));
}

fn try_all_doors(office: &Office) {
    office.store_rules();
    let visitors = USERS.iter().chain(PROGRAMS).map(|reader| Visitor::arrive(office, *reader)).collect();
    let mut run = Run { office, doors: doors::all(), visitors, faults: BTreeSet::new() };

    run.read(Door::opens_early);
    office.end_rights();
    run.faults.extend(
        office.record.wait(|found| [found.still_open(Removed), found.still_open(RevokedToken)].concat()),
    );
    office.store_state();
    run.each(Visitor::refresh_subscriptions);
    run.read(|_| true);
    office.show_other_parties();
    run.read(Door::may_show_calls);
    office.set_status("donotdisturb", "marker-note");
    run.read(Door::depends_on_status);
    run.write_without_the_right();
    run.deliver_messages();
    run.faults.extend(office.record.wait(|found| found.unseen(&run.doors)));
    run.check_hidden_changes();
    office.read_support_archive();
    run.each(Visitor::end_subscriptions);
    run.faults.extend(office.record.findings().leaks());

    // These writes change the rules, so from here on only the log counts.
    run.write_with_the_right();
    run.each(Visitor::log_out);
    office.read_log();
    run.faults.extend(office.record.findings().leaks().into_iter().filter(|leak| leak.starts_with("Log ")));
    run.check_who_was_served();

    let faults: Vec<_> = run.faults.into_iter().collect();
    assert!(faults.is_empty(), "{} faults:\n{}", faults.len(), faults.join("\n"));
}

struct Run<'o> {
    office: &'o Office,
    doors: Vec<Door>,
    visitors: Vec<Visitor<'o>>,
    faults: BTreeSet<String>,
}

impl<'o> Run<'o> {
    /// Lets every reader try the selected reading doors.
    fn read(&mut self, is_selected: fn(&Door) -> bool) {
        self.try_doors(|_, door| {
            matches!(door.access, Access::Read | Access::MayRefuse) && is_selected(door)
        });
    }

    /// Lets every reader try the doors that must refuse that reader.
    fn write_without_the_right(&mut self) {
        let before = self.office.contents();
        self.try_doors(|reader, door| !may_pass(reader, door));
        let after = self.office.contents();

        let lost = before.iter().filter(|entry| !after.contains(entry));
        self.faults.extend(lost.map(|entry| format!("a reader without the right changed {entry}")));
        let new = after.iter().filter(|entry| !before.contains(entry));
        self.faults.extend(new.map(|entry| format!("a reader without the right stored {entry}")));
    }

    /// Shows that the request of each writing door is valid: an entitled reader is served.
    fn write_with_the_right(&mut self) {
        for door in &self.doors {
            let Access::Write(writers) = door.access else { continue };
            self.visitors
                .iter_mut()
                .any(|visitor| includes(writers, visitor.reader) && visitor.try_door(door));
        }
    }

    /// Registers the owner's phone, which gets the kept messages in their order.
    fn deliver_messages(&mut self) {
        self.office.set_status("away", "marker-note");
        self.office.leave_message("the last message");
        let register = self.doors.iter().find(|door| door.covers == "REGISTER").expect("REGISTER is a door");
        let owner =
            self.visitors.iter_mut().find(|visitor| visitor.reader == Owner).expect("the owner visits");
        assert!(owner.try_door(register), "the owner cannot register");

        let messages = owner.phone().messages_until("the last message");

        for reader in USERS.iter().chain([&Anonymous]) {
            match (messages.contains(&format!("from {}", reader.address())), includes(SENDERS, *reader)) {
                (true, false) => self.faults.insert(format!("the owner got a message of {reader:?}")),
                (false, true) => self.faults.insert(format!("the owner got no message of {reader:?}")),
                _ => false,
            };
        }
    }

    /// A NOTIFY without new content would show a watcher when the owner changes something.
    fn check_hidden_changes(&mut self) {
        let blind = [PolitelyBlocked, WaitsForOwner, WaitsForBilling];
        for visitor in self.visitors.iter().filter(|visitor| blind.contains(&visitor.reader)) {
            // The names of the doors to single users have the address. A list changes for other reasons too.
            let doors = visitor.notified_doors().into_iter();
            let doors = doors.filter(|door| door.contains(OWNER) || door.contains(OWNERS_NUMBER));
            self.faults
                .extend(doors.map(|door| format!("{:?} noticed a hidden change by {door}", visitor.reader)));
        }
    }

    fn check_who_was_served(&mut self) {
        let found = self.office.record.findings();
        for door in &self.doors {
            let (name, served) = (&door.name, found.served_at(&door.name));
            let intruders = served.iter().filter(|reader| !may_pass(**reader, door));
            self.faults.extend(intruders.map(|reader| format!("{name} served {reader:?}")));
            let must_serve = match door.access {
                Access::Read | Access::Write(_) => true,
                Access::MayRefuse | Access::Manage | Access::Closed => false,
            };
            if must_serve && served.is_empty() {
                self.faults.insert(format!("{name} served no reader{}", found.refusal(name)));
            }
        }
        if !found.served_at(doors::WEBHOOK).contains(&OtherTenantsWebhook) {
            self.faults.insert("the other tenant got no webhook".into());
        }
    }

    fn try_doors(&mut self, is_selected: impl Fn(Reader, &Door) -> bool + Sync) {
        let doors = &self.doors;
        let waiting = Mutex::new(self.visitors.iter_mut());
        let next = || waiting.lock().expect("no thread panics with the lock").next();
        std::thread::scope(|scope| {
            for _ in 0..VISITORS_AT_A_TIME {
                scope.spawn(|| {
                    while let Some(visitor) = next() {
                        let reader = visitor.reader;
                        for door in doors.iter().filter(|door| is_selected(reader, door)) {
                            visitor.try_door(door);
                        }
                    }
                });
            }
        });
    }

    /// Runs a step for all visitors at the same time.
    fn each(&self, step: fn(&Visitor<'o>)) {
        std::thread::scope(|scope| {
            for visitor in &self.visitors {
                scope.spawn(move || step(visitor));
            }
        });
    }
}

fn may_pass(reader: Reader, door: &Door) -> bool {
    match door.access {
        Access::Read | Access::MayRefuse => true,
        Access::Write(writers) => includes(writers, reader),
        Access::Manage => reader == Operator,
        Access::Closed => false,
    }
}

/// Returns the text between the first `begin` and the next `end`; an empty text if there is none.
fn between<'t>(text: &'t str, begin: &str, end: &str) -> &'t str {
    text.split_once(begin).and_then(|(_, rest)| rest.split_once(end)).map_or("", |(found, _)| found)
}
