//! Years in a company, through each source and each pair of sources, with an administrator who answers every question truthfully.
//!
//! Role, log-in, password, rules and history all belong to the id of an entry. So nothing is inherited as long as no entry ever describes
//! a second employee. `YEARS=10000` runs more years, and `YEAR=N,M` only these. A failure prints the events of its year.
//!
//! Every second year of a combination of sources is ordinary. The other years have more rare events, and [`Habits`].

mod company;
mod sources;

use catalogue::succession::{has_left, has_role_or_login, scim_id};
use proptest::test_runner::{RngAlgorithm, TestRng};

use self::company::{Company, Employee, Event, Habits};
use self::sources::{Source, address_of};
use super::*;
use crate::ScimUser;

/// In an ordinary year, with an id in every source, besides the marriages that a staff list cannot tell from a reused staff number.
const MAX_QUESTIONS: usize = 3;
/// Each has a rare coincidence that the first years lack.
const KEPT_YEARS: [usize; 9] = [690, 702, 1153, 2175, 2782, 3379, 6284, 9238, 9560];
/// The same, with their habits.
const KEPT_YEARS_WITH_HABITS: [usize; 7] = [186, 980, 3133, 3942, 4555, 5703, 6565];

struct Year {
    company: Company,
    sources: Vec<Source>,
    tenancy: Tenancy,
    now: u64,
    last_id: u64,
    /// The key of the employee of each entry, by the id of the entry.
    owners: BTreeMap<u64, String>,
    /// What the provider has last sent for each `id`.
    users: BTreeMap<u64, ScimUser>,
    questions: usize,
    marriages: usize,
    /// A source has not told two namesakes apart, so the entries do not show any more who is who.
    is_confused: bool,
    trace: Vec<String>,
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the environment only chooses the seeds")]
fn no_year_passes_an_entry_on_and_none_erases_or_doubles_a_person() {
    let numbers = |name| {
        std::env::var(name)
            .ok()
            .map(|text| Vec::from_iter(text.split(',').map(|item| item.trim().parse::<usize>().unwrap())))
    };
    let combinations = Source::combinations();
    let years = numbers("YEARS").map_or(combinations.len() * test_inputs::cases(2, 20), |counts| counts[0]);
    let mut confused = 0;
    let mut failed = Vec::new();
    for seed in numbers("YEAR")
        .unwrap_or_else(|| (0..years).chain(KEPT_YEARS).chain(KEPT_YEARS_WITH_HABITS).collect())
    {
        let result = std::panic::catch_unwind(|| {
            let round = seed / combinations.len();
            let is_ordinary = round.is_multiple_of(2);
            // Habits would change the events of a kept year.
            let is_plain = is_ordinary || KEPT_YEARS.contains(&seed);
            let habits = if is_plain { Habits::default() } else { Habits::numbered(round / 2) };
            let mut year = Year::new(seed, combinations[seed % combinations.len()].clone(), habits);
            year.run(is_ordinary);
            year.is_confused
        });
        match result {
            Ok(is_confused) => confused += usize::from(is_confused),
            Err(_) => failed.push(seed),
        }
    }

    assert!(failed.is_empty(), "these years fail: {failed:?}");
    println!("{confused} of {years} years ended early at two namesakes whom a source cannot tell apart");
    assert!(confused * 20 <= years);
}

impl Year {
    fn new(seed: usize, sources: Vec<Source>, habits: Habits) -> Year {
        let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &(seed as u64).to_le_bytes().repeat(4));
        Year {
            company: Company::new(rng, habits),
            trace: vec![format!("YEAR={seed}: {sources:?} {habits:?}")],
            sources,
            tenancy: empty(),
            now: DAY,
            last_id: 0,
            owners: BTreeMap::new(),
            users: BTreeMap::new(),
            questions: 0,
            marriages: 0,
            is_confused: false,
        }
    }

    /// An ordinary year has one rare event, and any other year has one in each month. Each year ends with the two events in which only
    /// a shared given name would connect two employees.
    fn run(&mut self, is_ordinary: bool) {
        self.follow(&[]);
        self.give_access();
        for month in 1..=12 {
            // A deleted user returns without an id, so Entra deletes no leaver in an ordinary year.
            let before = if is_ordinary { Vec::new() } else { self.company.employees.clone() };
            self.company.begin_month();
            let has_rare_event = !is_ordinary || month == 9;
            for events in [&Event::ORDINARY[..], if has_rare_event { &Event::RARE } else { &Event::ORDINARY }]
            {
                let event = self.company.pick(events).unwrap();
                self.happen(month, event);
            }
            if self.company.habits.reuses_staff_numbers && month % 4 == 0 {
                self.happen(month, Event::ReusesStaffNumber);
            }
            self.now += 30 * DAY;
            self.follow(&before);
            if self.is_confused {
                return;
            }
        }
        if is_ordinary && self.has_ids() {
            let doubtful = if self.sources.contains(&Source::FileWithIds) { self.marriages } else { 0 };
            assert!(self.questions <= MAX_QUESTIONS + doubtful, "{} questions", self.questions);
        }
        self.company.begin_month();
        self.now += 30 * DAY;
        self.happen(13, Event::ReusesStaffNumber);
        self.follow(&[]);
        if self.sources.contains(&Source::Pbx) && self.happen(13, Event::BossJoins) {
            self.report_assistant_and_boss();
            self.follow(&[]);
        }
    }

    /// Returns whether an employee fits the event.
    fn happen(&mut self, month: u32, event: Event) -> bool {
        let Some(one) = self.company.apply(event).cloned() else { return false };
        self.trace.push(format!(
            "month {month}: {event:?} {} {} {} {:?}",
            one.key,
            one.name(),
            one.nickname,
            one.number
        ));
        self.marriages += usize::from(event == Event::Marries);
        true
    }

    /// The export of the PBX has the assistant, whose voicemail goes to the boss. The other source has only the boss at first.
    fn report_assistant_and_boss(&mut self) {
        let mut export = Source::Pbx.list(&self.company, false);
        let [.., boss, _] = &self.company.employees[..] else { unreachable!() };
        export.last_mut().unwrap().fields.as_mut().unwrap().email = Some(boss.mail());
        self.import(export, ImportOptions { supplier: "voicemail".into(), ..ImportOptions::default() });
        self.answer();

        self.company.employees.last_mut().unwrap().is_active = false;
        for source in self.sources.clone().into_iter().filter(|source| *source != Source::Pbx) {
            self.report(source, &[]);
        }
        self.company.employees.last_mut().unwrap().is_active = true;
    }

    /// Lets the sources report the month in either order, then once more for what the other source has held up.
    fn follow(&mut self, before: &[Employee]) {
        if self.company.flips() {
            self.sources.reverse();
        }
        for source in self.sources.repeat(self.sources.len()) {
            self.report(source, before);
        }
        if self.pair_doubles() {
            for source in self.sources.clone() {
                self.report(source, before);
            }
            assert!(
                self.is_confused || self.doubles().is_empty(),
                "paired doubles return: {:?}",
                self.doubles()
            );
        }
        if !self.is_confused {
            let people: Vec<_> = self.tenancy.catalogue.people().collect();
            self.check_directory(&people);
            check_logins(&people);
            self.check_mail_addresses(&people);
        }
    }

    /// Merges the employees who have two active entries. All questions are answered by now, so each double must be in the list of pairs.
    /// Returns whether there were any.
    fn pair_doubles(&mut self) -> bool {
        let doubles = self.doubles();
        if self.is_confused || doubles.is_empty() {
            return false;
        }
        let domains = ["lab.test".to_owned()];
        let unpaired = crate::unpaired_people(&self.tenancy, &domains);
        let counts = (unpaired.people_count as usize, unpaired.entries_count as usize);
        assert_eq!(self.tenancy.catalogue.unpaired_in(&domains), counts, "the status has other counts");
        let mut pairs = Vec::new();
        for (key, addresses) in doubles {
            let employee = self.employee(&key);
            let listed = unpaired.people.iter().find_map(|listed| {
                Some((listed.person.as_ref().filter(|person| person.department == key)?, &listed.suggestion))
            });
            let has_two_numbers =
                addresses.iter().all(|address| catalogue::succession::is_extension(address));
            if has_two_numbers && self.hides_numbers() && self.company.habits.shortens_names {
                // A known limit: a returner has the former number by one source, and a new number and spelling by the other.
                self.is_confused = true;
                return false;
            }
            let (person, suggestion) =
                listed.unwrap_or_else(|| panic!("{key} is silently doubled at {addresses:?}"));
            let is_ordinary = |entry: &proto::v1::PersonCard| entry.role.is_empty() && person.role.is_empty();
            match unpaired.entries.iter().find(|entry| entry.department == key) {
                Some(entry)
                    if !employee.has_namesake && !employee.is_unrecognisable && is_ordinary(entry) =>
                {
                    assert_eq!(suggestion.as_ref(), Some(entry), "the suggestion for {key}");
                }
                Some(_) => {}
                // An entry with a mail address is not offered, so only the person without a number is counted.
                None => {
                    let has_other_mail = employee.uses_shared_mailbox || employee.typed_mail.is_some();
                    let is_excused = employee.has_namesake || employee.is_unrecognisable || has_other_mail;
                    assert!(is_excused, "{key} has no entry to pair");
                }
            }
            let entry = addresses.into_iter().find(|address| *address != person.address).unwrap();
            self.trace.push(format!("    pair {key}: {} {entry}", person.address));
            pairs.push([person.address.clone(), entry]);
        }
        self.tenancy = paired(&self.tenancy, pairs);
        true
    }

    /// Returns the addresses of the employees who have several active entries, by key.
    fn doubles(&self) -> BTreeMap<String, Vec<String>> {
        let mut addresses = BTreeMap::<_, Vec<_>>::new();
        for person in self.tenancy.catalogue.people().filter(|person| !has_left(person)) {
            addresses.entry(person.department).or_default().push(person.address);
        }
        addresses.retain(|key, addresses| !key.is_empty() && addresses.len() > 1);
        addresses
    }

    fn report(&mut self, source: Source, before: &[Employee]) {
        if source == Source::Vouching {
            self.register_phones();
        } else if source.is_scim() {
            let mut employees = self.company.employees.clone();
            if self.company.flips() {
                employees.reverse();
            }
            for employee in employees.iter().filter(|employee| !employee.nickname.is_empty()) {
                let was_gone = before.iter().any(|earlier| earlier.key == employee.key && !earlier.is_active);
                self.provision(source, employee, was_gone);
            }
            while self.answer() {}
        } else {
            let list = source.list(&self.company, self.hides_numbers());
            let options = ImportOptions { kept: self.kept_from(source), ..source.options() };
            let mut has_effect = self.import(list.clone(), options.clone());
            while self.answer() {
                has_effect = self.import(list.clone(), options.clone());
            }
            // A run without an effect has stored nothing, so its repetition would be the same run.
            let again = has_effect && self.import(list, options);
            assert!(!again || self.is_confused, "a repeated run changes or asks something");
        }
    }

    /// Returns the entries that the administrator exempts from hiding: a file without their numbers has no row for them until they are
    /// paired, and its preview lists them as missing.
    fn kept_from(&self, source: Source) -> BTreeSet<String> {
        if !self.hides_numbers() || source.has_phones() {
            return BTreeSet::new();
        }
        let catalogue = &self.tenancy.catalogue;
        let entries = catalogue.people().filter(|person| catalogue.is_unpaired_entry(person));
        let is_employed = |entry: &Person| {
            let employee = self.employee(&entry.department);
            employee.is_active && employee.may_lack_number()
        };
        entries.filter(is_employed).map(|entry| entry.address).collect()
    }

    fn register_phones(&mut self) {
        let active = self.company.employees.iter().filter(|employee| employee.is_active);
        for address in active.filter_map(|employee| Some(format!("{}@lab.test", employee.number?))) {
            if self.tenancy.catalogue.person(&address).is_none() {
                self.last_id += 1;
                let desk = catalogue::PhoneEvidence::default().new_person(&address, self.last_id);
                self.tenancy = applied(&self.tenancy, Kind::SetPerson(desk));
            }
        }
    }

    /// Sends what a provider sends: it finds a user by its own link, else by the user name, and else creates the user.
    fn provision(&mut self, source: Source, employee: &Employee, was_gone: bool) {
        let wanted = source.user(&self.company, employee, self.hides_numbers());
        let known = self.users.iter().find(|(id, user)| {
            (user.department == wanted.department || user.user_name == wanted.user_name)
                && self.tenancy.catalogue.with_scim_person(**id).is_some()
        });
        let Some((&id, before)) = known else {
            if employee.is_active {
                self.send(source, 0, &wanted);
            }
            return;
        };
        let before = before.clone();
        if source == Source::Entra
            && was_gone
            && !employee.is_active
            && self.company.flips()
            && self.company.flips()
        {
            let address = self.tenancy.catalogue.with_scim_person(id).unwrap().address;
            let removal = ImportRow {
                person: id,
                is_removal: true,
                fields: Some(fields(&address)),
                ..ImportRow::default()
            };
            self.import(vec![removal], source.options());
        }
        if before.is_active == Some(false) && employee.is_active {
            let only_return = ScimUser { is_active: Some(true), ..before.clone() };
            let only_name =
                ScimUser { is_active: Some(false), department: before.department.clone(), ..wanted.clone() };
            if let Some(first) = self.company.pick(&[None, Some(only_return), Some(only_name)]).flatten() {
                self.send(source, id, &first);
            }
        }
        if before != wanted {
            self.send(source, id, &wanted);
        }
    }

    fn send(&mut self, source: Source, id: u64, user: &ScimUser) {
        let row = match self.tenancy.catalogue.with_scim_person(id) {
            Some(person) => user.change(&self.users[&id], id, &person.address),
            None => user.creation("lab.test"),
        };
        let receptionist = self.receptionist();
        let plan = self.plan(vec![row], source.options());
        let is_refused = plan.rows.last().unwrap().waits;
        self.store(plan);
        if user.department.as_ref() != Some(&self.company.employees[0].key) {
            assert_eq!(
                self.receptionist(),
                receptionist,
                "a colleague changes the holder of the switchboard"
            );
        }
        // The answer applies the request, so the provider's next attempt would change nothing.
        while is_refused && self.answer() {}
        if let Some(person) = self.tenancy.catalogue.with_user_name(&user.user_name).next() {
            assert!(id == 0 || scim_id(&person) == Some(id), "the provider's id reaches another person");
            self.users.insert(scim_id(&person).unwrap(), user.clone());
        }
    }

    /// Answers the stored questions. Returns whether there were any.
    fn answer(&mut self) -> bool {
        let options = ImportOptions { source: RowSource::Waiting, ..ImportOptions::default() };
        let mut decisions = Vec::new();
        let receptionist = self.receptionist();
        let mut is_about_receptionist = false;
        for row in self.plan(Vec::new(), options.clone()).rows {
            let Some(question) = row.question else { continue };
            let is_same = question.may_be_same
                && self.owners.get(&row.person).is_none_or(|owner| *owner == row.department);
            let is_receptionist = row.department == self.company.employees[0].key;
            is_about_receptionist |= is_receptionist;
            let names_switchboard = !is_receptionist
                && receptionist
                    .as_ref()
                    .is_some_and(|(holder, _)| holder.id == row.person && holder.address == row.address);
            let choice = if names_switchboard {
                RowChoice::PassOver
            } else if is_same {
                RowChoice::SamePerson
            } else {
                RowChoice::DifferentPerson
            };
            self.trace.push(format!("    answer {choice:?}: {}", question.text));
            decisions.push(RowDecision { line: 0, address: row.address, choice: choice.into() });
        }
        self.questions += decisions.len();
        assert!(self.questions < 100, "an answer is not kept");
        let has_effect = !decisions.is_empty()
            && !self.is_confused
            && self.import(Vec::new(), ImportOptions { decisions, ..options });
        if !is_about_receptionist {
            assert_eq!(self.receptionist(), receptionist, "an answer changes the holder of the switchboard");
        }
        has_effect
    }

    /// Returns whether the import has changed or asked anything.
    fn import(&mut self, rows: Vec<ImportRow>, options: ImportOptions) -> bool {
        let plan = self.plan(rows, options);
        let has_effect = plan.people().next().is_some()
            || !plan.renumberings.is_empty()
            || plan.rows.iter().any(|row| row.waits);
        self.store(plan);
        has_effect
    }

    fn plan(&mut self, rows: Vec<ImportRow>, options: ImportOptions) -> ImportPlan {
        let has_accounts = !self.sources.iter().any(|source| source.has_accounts());
        let options = ImportOptions { domain: "lab.test".into(), now: self.now, ..options };
        let importer = Importer { editor: Editor { has_accounts, ..editor(&self.tenancy) } };
        let plan = importer.plan(rows, &options, || {
            self.last_id += 1;
            self.last_id
        });
        for row in plan.rows.iter().filter(|row| row.action != "same") {
            self.trace.push(format!(
                "  {:?} {} {} by {:?}: {} {}",
                options.source, row.department, row.address, row.matched_by, row.action, row.detail
            ));
        }
        plan
    }

    fn store(&mut self, plan: ImportPlan) {
        if self.is_confused {
            return;
        }
        assert_eq!(plan.refused, 0);
        self.is_confused = plan.rows.iter().any(|row| row.detail.contains("the name is not unique"));
        // Only the leaver has the short name yet, so the row of a namesake is skipped, with a warning.
        self.is_confused |= self.company.habits.shortens_names
            && plan.rows.iter().filter(|row| row.detail.contains("this person has left")).any(|row| {
                let mut leavers = self.tenancy.catalogue.people().filter(has_left);
                self.employee(&row.department).has_namesake
                    && leavers.all(|leaver| leaver.department != row.department)
            });
        for (erased, _) in &plan.erasures {
            let employee = self.employee(&erased.department);
            let is_double = employee.is_unrecognisable || employee.has_namesake;
            let has_account = employee.is_active && employee.number.is_some() && !is_double;
            assert!(
                self.sources.contains(&Source::Billing) && !has_account,
                "{} is erased",
                erased.department
            );
        }
        for (person, _) in plan.changes.iter().filter(|(person, _)| !person.department.is_empty()) {
            let owner = self.owners.entry(person.id).or_insert_with(|| person.department.clone()).clone();
            if owner != person.department {
                // Where a source cannot tell two people apart, a role and a log-in are safe all the same. Only a namesake who takes
                // the other's desk is not noticed, because the row of that desk does not change.
                let is_same_row = self
                    .tenancy
                    .catalogue
                    .present(&person.address)
                    .is_some_and(|holder| holder.id == person.id);
                let are_namesakes =
                    [&owner, &person.department].iter().all(|key| self.employee(key).has_namesake);
                assert!(
                    are_namesakes && !self.has_ids() && (is_same_row || !has_role_or_login(person)),
                    "{} gets the entry of {owner}",
                    person.department
                );
                self.is_confused = true;
            }
        }
        self.tenancy = stored(&self.tenancy, plan);
    }

    /// Gives every third person a role, and every third the employee's key as a password.
    fn give_access(&mut self) {
        let named: Vec<_> =
            self.tenancy.catalogue.people().filter(|person| !person.name.is_empty()).collect();
        for (place, mut person) in named.into_iter().enumerate() {
            match place % 3 {
                0 => person.set_role(Role::Administrator),
                1 => person.password_hash.clone_from(&person.department),
                _ => continue,
            }
            self.tenancy = applied(&self.tenancy, Kind::SetPerson(person));
        }
    }

    fn check_directory(&self, people: &[Person]) {
        for employee in self.company.employees.iter().filter(|_| self.sources != [Source::Vouching]) {
            let key = &employee.key;
            let entries: Vec<_> = people.iter().filter(|person| person.department == *key).collect();
            let present: Vec<_> = entries
                .iter()
                .filter(|person| !has_left(person))
                .map(|person| person.address.as_str())
                .collect();
            let is_listed = employee.number.is_some() || self.sources.iter().any(|source| source.is_scim());
            // A list without ids hides a namesake whose row it cannot find.
            let is_distinct = !employee.has_namesake || self.has_ids();
            assert!(!(employee.is_active && is_listed && is_distinct && present.is_empty()), "{key} is lost");
            // Where a source cannot recognise a person, safety wins: the person gets a new entry.
            let is_known = self.has_ids() && self.sources.len() == 1 && self.sources != [Source::Entra];
            if entries.len() > 1 {
                assert!(
                    !is_known && (employee.has_namesake || employee.is_unrecognisable),
                    "{key} is doubled"
                );
            } else if !employee.is_active {
                assert!(present.is_empty(), "{key} has left, and is at {present:?}");
            } else if let Some(number) = employee.number {
                assert_eq!(present, [format!("{number}@lab.test")], "{key}");
            }
        }
    }

    /// A mail address identifies at most one active person. A user of SCIM logs in with the mail address, and so is that person.
    fn check_mail_addresses(&self, people: &[Person]) {
        let mut identified = BTreeSet::new();
        for person in people.iter().filter(|person| !has_left(person)) {
            match self.tenancy.reportable(&person.address, person.email.clone()) {
                Some(mail) => assert!(identified.insert(mail), "{} identifies two people", person.email),
                None => assert!(scim_id(person).is_none(), "{} does not identify its user", person.email),
            }
        }
    }

    /// Returns the holder of the switchboard without a stored question, and whether the SIP password opens the pages.
    fn receptionist(&self) -> Option<(Person, bool)> {
        let holder = self.tenancy.catalogue.person(&address_of(self.company.switchboard()?))?;
        let logs_in = self.tenancy.check_login(&holder.address, catalogue::BY_SIP_PASSWORD).is_ok();
        Some((Person { waiting: None, revision: 0, ..holder }, logs_in))
    }

    /// Returns whether the directories leave some numbers to a source of phones.
    fn hides_numbers(&self) -> bool {
        self.company.habits.shortens_names && self.sources.iter().any(|source| source.has_phones())
    }

    fn has_ids(&self) -> bool {
        self.sources.iter().all(|source| source.has_ids() || *source == Source::Vouching)
    }

    fn employee(&self, key: &str) -> &Employee {
        self.company.employees.iter().find(|employee| employee.key == key).unwrap()
    }
}

/// A merge changes the id of an entry, so this follows the passwords themselves.
fn check_logins(people: &[Person]) {
    for person in people.iter().filter(|person| !person.password_hash.is_empty()) {
        assert_eq!(person.department, person.password_hash, "{} has another's log-in", person.address);
    }
}

impl Drop for Year {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", self.trace.join("\n"));
        }
    }
}
