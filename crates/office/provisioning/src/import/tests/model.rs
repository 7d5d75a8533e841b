//! A company that changes from month to month, and an administrator who answers each question of its lists truthfully.

use super::*;

const DESKS: usize = 6;

#[derive(Default)]
struct Company {
    desks: [Option<Employee>; DESKS],
    hired: usize,
    hides_missing: bool,
    /// The mail addresses of leavers.
    free_mails: Vec<String>,
}

struct Employee {
    /// Also the first word of each name of the employee.
    id: String,
    name: String,
    mail: String,
}

#[derive(Clone, Debug)]
enum Event {
    Marries {
        changes_mail: bool,
    },
    /// A move, or a swap if the other desk is in use.
    MovesTo(usize),
    Leaves,
    IsSucceeded {
        reuses_mail: bool,
    },
}

proptest! {
    #![proptest_config(ProptestConfig { cases: test_inputs::cases(64, 512), rng_seed: proptest::test_runner::RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn true_answers_pass_no_role_on_and_erase_no_person_who_stays(
        months in prop::collection::vec((prop::collection::vec((0..DESKS, event()), 0..5), 2..=4_usize), 1..6),
        hides_missing in any::<bool>(),
    ) {
        let mut company = Company { hides_missing, ..Company::default() };
        for desk in 0..DESKS - 2 {
            company.apply(desk, Event::IsSucceeded { reuses_mail: false });
        }
        let mut tenancy = company.import(empty(), 4);
        for desk in ["100", "101"] {
            tenancy = administrator(&tenancy, desk);
        }
        for (events, columns) in months {
            for (desk, event) in events {
                // No rule can follow a person whose name and desk change in a list without a known id.
                let employee = company.desks[desk].as_ref();
                let is_known = tenancy.catalogue.people().any(|person| employee.is_some_and(|own| own.id == person.supplier_id));
                if columns == 4 && is_known || !matches!(event, Event::Marries { .. }) {
                    company.apply(desk, event);
                }
            }

            tenancy = company.import(tenancy, columns);

            for (desk, employee) in company.seats() {
                prop_assert_eq!(&person(&tenancy, &desk.to_string()).name, &employee.name);
                prop_assert_eq!(tenancy.catalogue.people().filter(|person| employee_of(&person.name) == employee.id).count(), 1);
            }
        }
    }
}

impl Company {
    fn apply(&mut self, desk: usize, event: Event) {
        match event {
            Event::Marries { changes_mail } => {
                let Some(employee) = &mut self.desks[desk] else { return };
                employee.name.push('x');
                if changes_mail {
                    employee.mail.push('x');
                }
            }
            Event::MovesTo(other) => self.desks.swap(desk, other),
            Event::Leaves => self.free_mails.extend(self.desks[desk].take().map(|leaver| leaver.mail)),
            Event::IsSucceeded { reuses_mail } => {
                self.apply(desk, Event::Leaves);
                self.hired += 1;
                let id = format!("p{}", self.hired);
                let mail = self.free_mails.pop().filter(|_| reuses_mail).unwrap_or_else(|| id.clone());
                self.desks[desk] = Some(Employee { name: format!("{id} Berg"), id, mail });
            }
        }
    }

    /// Imports the first columns of the list again and again, with one more answer each time, until no row waits.
    fn import(&self, mut tenancy: Tenancy, columns: usize) -> Tenancy {
        let line = |(desk, own): (usize, &Employee)| {
            [desk.to_string().as_str(), &own.name, &own.mail, &own.id][..columns].join(",")
        };
        let lines: Vec<_> = self.seats().map(line).collect();
        let lines: Vec<_> = lines.iter().map(String::as_str).collect();
        self.check_without_answers(&tenancy, &lines);
        let mut options = ImportOptions { hides_missing: self.hides_missing, ..complete() };
        for _ in 0..4 * DESKS {
            let plan = plan(&tenancy, rows(&lines), &options);
            let waiting: Vec<_> = plan.rows.iter().filter(|row| row.waits).cloned().collect();
            let after = stored(&tenancy, plan);
            self.check(&tenancy, &after);
            tenancy = after;
            if waiting.is_empty() {
                return tenancy;
            }
            let is_open = |row: &&PlannedRow| {
                !row.holder.is_empty() && options.decisions.iter().all(|decision| decision.line != row.line)
            };
            if let Some(row) = waiting.iter().find(is_open) {
                let is_same = employee_of(&row.name) == employee_of(&row.holder);
                let choice = if is_same { RowChoice::SamePerson } else { RowChoice::Successor };
                options.decisions.push(RowDecision {
                    line: row.line,
                    choice: choice.into(),
                    ..RowDecision::default()
                });
                continue;
            }
            // These rows ask for the erasure of their holders by hand.
            let holders: Vec<_> =
                waiting.iter().filter_map(|row| tenancy.catalogue.person(&row.address)).collect();
            for leaver in holders.into_iter().filter(|holder| !self.employs(holder)) {
                tenancy = applied(&tenancy, Kind::SetPerson(Person { erasure: 1, ..leaver }));
                tenancy = applied(&tenancy, Kind::FinishErasures(u64::MAX));
            }
        }
        panic!("no answers settle {lines:?} with {:?}", everybody(&tenancy));
    }

    /// Checks the ways in which waiting rows end without an answer: they are passed over, replaced or withdrawn.
    fn check_without_answers(&self, before: &Tenancy, lines: &[&str]) {
        let first = preview(before, lines);
        let waiting = first.rows.iter().filter(|row| row.waits);
        let decisions =
            waiting.flat_map(|row| decision(&row.address, RowChoice::PassOver).decisions).collect();
        let mut passing = ImportOptions { decisions, ..ImportOptions::default() };
        self.check_passwords(&stored(before, plan(before, rows(lines), &passing)));

        let tenancy = stored(before, first);
        let waiting = importer(&tenancy).waiting_rows("");
        passing.source = RowSource::Waiting;
        self.check_passwords(&stored(&tenancy, plan(&tenancy, waiting, &passing)));

        for holder in tenancy
            .catalogue
            .people()
            .filter(|holder| holder.waiting.is_some() && holder.role() != Role::User)
        {
            let desk = catalogue::number(&holder);
            let replaced = import(&tenancy, &[&format!("{desk},Visitor,visitor")]);
            self.check_passwords(&replaced);
            self.check_passwords(&import(&replaced, &["900,Visitor,visitor"]));
            // An outdated list has the former holder, who may be hidden by now.
            self.check_passwords(&import(
                &tenancy,
                &[&format!("{desk},{},,{}", holder.name, holder.supplier_id)],
            ));
        }
    }

    /// Each employee has the SIP password of the own desk.
    fn check_passwords(&self, tenancy: &Tenancy) {
        for (desk, employee) in self.seats().filter(|(desk, _)| opens_role(tenancy, &desk.to_string())) {
            let holder = person(tenancy, &desk.to_string());
            assert_eq!(employee_of(&holder.name), employee.id, "a stranger's SIP password opens a role");
        }
    }

    fn check(&self, before: &Tenancy, after: &Tenancy) {
        self.check_passwords(after);
        for former in before.catalogue.people() {
            let record = after.catalogue.people().find(|person| person.id == former.id);
            let is_kept =
                record.as_ref().is_some_and(|person| employee_of(&person.name) == employee_of(&former.name));
            assert!(is_kept || !self.employs(&former), "{} stays, and has lost the record", former.name);
            assert!(
                is_kept || record.is_none_or(|person| person.role() == Role::User),
                "the role of {} has passed on",
                former.name
            );
        }
    }

    fn employs(&self, person: &Person) -> bool {
        self.seats().any(|(_, employee)| employee.id == employee_of(&person.name))
    }

    fn seats(&self) -> impl Iterator<Item = (usize, &Employee)> {
        (100..).zip(&self.desks).filter_map(|(desk, employee)| Some((desk, employee.as_ref()?)))
    }
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        any::<bool>().prop_map(|changes_mail| Event::Marries { changes_mail }),
        (0..DESKS).prop_map(Event::MovesTo),
        Just(Event::Leaves),
        any::<bool>().prop_map(|reuses_mail| Event::IsSucceeded { reuses_mail }),
    ]
}

fn employee_of(name: &str) -> &str {
    name.split(' ').next().unwrap_or_default()
}
