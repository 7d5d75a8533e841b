//! Years in a company, through each source and each pair of sources, with an administrator who answers every question truthfully.
//!
//! Role, log-in, password, rules and history all belong to the id of an entry. So nothing is inherited as long as no entry ever describes
//! a second employee. `YEARS=10000` runs more years, and `YEAR=N,M` only these. A failure prints the events of its year.

mod company;
mod sources;

use catalogue::succession::{has_left, has_role_or_login, scim_id};
use proptest::test_runner::{RngAlgorithm, TestRng};

use self::company::{Company, Employee, Event};
use self::sources::Source;
use super::*;
use crate::ScimUser;

/// In an ordinary year, with an id in every source, besides the marriages that a staff list cannot tell from a reused staff number.
const MAX_QUESTIONS: usize = 3;
/// Each has a rare coincidence that the first years lack.
const KEPT_YEARS: [usize; 9] = [690, 702, 1153, 2175, 2782, 3379, 6284, 9238, 9560];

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
    /// The marriages that have changed only the name of a person with a role or a log-in.
    renames_with_access: usize,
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
    for seed in numbers("YEAR").unwrap_or_else(|| (0..years).chain(KEPT_YEARS).collect()) {
        let result = std::panic::catch_unwind(|| {
            let mut year = Year::new(seed, combinations[seed % combinations.len()].clone());
            year.run((seed / combinations.len()).is_multiple_of(2));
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

/// The PBX spells the names in its own ways and has one mailbox, and Entra has no extensions but that of the switchboard.
#[test]
fn the_suggested_pairs_undo_the_doubles_of_two_sources_that_share_no_key() {
    let pbx = ImportOptions { source: RowSource::Pbx, ..ImportOptions::default() };
    let domains = ["lab.test".to_owned()];
    for seed in 0..test_inputs::cases(4, 200) {
        let mut company =
            Company::new(TestRng::from_seed(RngAlgorithm::ChaCha, &(seed as u64).to_le_bytes().repeat(4)));
        let seated = company.employees.len();
        company.apply(Event::JoinsWithoutNumber);
        let employees = company.employees.clone();
        let switchboard = employees[0].number.unwrap().to_string();
        let mut export = Source::Pbx.list(&employees);
        for (row, Employee { given_name, family_name, .. }) in export.iter_mut().zip(&employees).skip(1) {
            let fields = row.fields.as_mut().unwrap();
            fields.name = company.pick(&[
                format!("{}. {family_name}", &given_name[..1]),
                family_name.clone(),
                format!("{family_name}, {given_name} (Sales)"),
            ]);
            fields.email = Some("info@mail.test".into());
        }
        let mut tenancy = stored(&empty(), plan(&empty(), export.clone(), &pbx));
        for (place, employee) in employees.iter().enumerate() {
            let number = (place == 0 || employee.number.is_none())
                .then(|| crate::ScimNumber::Work(switchboard.clone()));
            let user = ScimUser { number, ..Source::Entra.user(employee) };
            tenancy =
                stored(&tenancy, plan(&tenancy, vec![user.creation("lab.test")], &Source::Entra.options()));
            if place == 0 {
                tenancy = administrator(&tenancy, &switchboard);
            }
        }
        assert_eq!(tenancy.catalogue.unpaired_in(&domains), (seated, seated - 1), "seed {seed}");

        let unpaired = crate::unpaired_people(&tenancy, &domains);
        let mut pairs = Vec::new();
        for proto::v1::UnpairedPerson { person, suggestion } in unpaired.people {
            let (Some(person), Some(entry)) = (person, suggestion) else { continue };
            assert_eq!(person.department, entry.department, "seed {seed}");
            pairs.push(proto::v1::PersonPair {
                person: person.address,
                person_id: person.id,
                entry: entry.address,
                entry_id: entry.id,
            });
        }
        tenancy = applied(&tenancy, Kind::Renumber(editor(&tenancy).merge_pairs(&pairs).unwrap()));
        while tenancy.catalogue.has_renumberings() {
            tenancy = applied(&tenancy, Kind::FinishErasures(u64::MAX));
        }

        assert_eq!(unpaired.sharing_mail.len(), seated - 1, "seed {seed}");
        assert_eq!(tenancy.catalogue.len(), employees.len(), "seed {seed}");
        assert_eq!(tenancy.catalogue.unpaired_in(&domains), (1, 0), "seed {seed}");
        assert_eq!(actions(&plan(&tenancy, export, &pbx)), vec!["same"; seated], "seed {seed}");
        assert!(opens_role(&tenancy, &switchboard), "seed {seed}");
    }
}

impl Year {
    fn new(seed: usize, sources: Vec<Source>) -> Year {
        let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &(seed as u64).to_le_bytes().repeat(4));
        Year {
            company: Company::new(rng),
            trace: vec![format!("YEAR={seed}: {sources:?}")],
            sources,
            tenancy: empty(),
            now: DAY,
            last_id: 0,
            owners: BTreeMap::new(),
            users: BTreeMap::new(),
            questions: 0,
            renames_with_access: 0,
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
            self.now += 30 * DAY;
            self.follow(&before);
            if self.is_confused {
                return;
            }
        }
        if is_ordinary && self.has_ids() {
            let marriages = self.company.new_mails + self.renames_with_access;
            let doubtful = if self.sources.contains(&Source::FileWithIds) { marriages } else { 0 };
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
        let new_mails = self.company.new_mails;
        let Some(one) = self.company.apply(event).cloned() else { return false };
        self.trace.push(format!(
            "month {month}: {event:?} {} {} {} {:?}",
            one.key,
            one.name(),
            one.nickname,
            one.number
        ));
        let changes_only_name = event == Event::Marries && self.company.new_mails == new_mails;
        let mut people = self.tenancy.catalogue.people();
        if changes_only_name
            && people.any(|person| person.department == one.key && has_role_or_login(&person))
        {
            self.renames_with_access += 1;
        }
        true
    }

    /// The export of the PBX has the assistant, whose voicemail goes to the boss. The other source has only the boss at first.
    fn report_assistant_and_boss(&mut self) {
        let mut export = Source::Pbx.list(&self.company.employees);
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
        if !self.is_confused {
            self.check_directory();
        }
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
            self.answer();
        } else {
            let list = source.list(&self.company.employees);
            self.import(list.clone(), source.options());
            while self.answer() {
                self.import(list.clone(), source.options());
            }
            let again = self.import(list, source.options());
            assert!(!again || self.is_confused, "a repeated run changes or asks something");
        }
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
        let wanted = source.user(employee);
        self.users.retain(|id, _| self.tenancy.catalogue.with_scim_person(*id).is_some());
        let known = self
            .users
            .iter()
            .find(|(_, user)| user.department == wanted.department || user.user_name == wanted.user_name);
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
        let plan = self.plan(vec![row], source.options());
        let is_refused = plan.rows.last().unwrap().waits;
        self.store(plan);
        // The answer applies the request, so the provider's next attempt would change nothing.
        if is_refused {
            self.answer();
        }
        if let Some(person) = self.tenancy.catalogue.with_user_name(&user.user_name).next() {
            assert!(id == 0 || scim_id(&person) == Some(id), "the provider's id reaches another person");
            self.users.insert(scim_id(&person).unwrap(), user.clone());
        }
    }

    /// Answers the stored questions. Returns whether there were any.
    fn answer(&mut self) -> bool {
        let options = ImportOptions { source: RowSource::Waiting, ..ImportOptions::default() };
        let mut decisions = Vec::new();
        for row in self.plan(Vec::new(), options.clone()).rows {
            let Some(question) = row.question else { continue };
            let is_same = question.may_be_same
                && self.owners.get(&row.person).is_none_or(|owner| *owner == row.department);
            let choice = if is_same { RowChoice::SamePerson } else { RowChoice::DifferentPerson };
            self.trace.push(format!("    answer {choice:?}: {}", question.text));
            decisions.push(RowDecision { line: 0, address: row.address, choice: choice.into() });
        }
        self.questions += decisions.len();
        assert!(self.questions < 100, "an answer is not kept");
        !decisions.is_empty()
            && !self.is_confused
            && self.import(Vec::new(), ImportOptions { decisions, ..options })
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
        for row in plan.rows.iter().filter(|row| row.action != "same" && !row.address.is_empty()) {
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

    /// Gives every third person a role, and every third a password.
    fn give_access(&mut self) {
        let named: Vec<_> =
            self.tenancy.catalogue.people().filter(|person| !person.name.is_empty()).collect();
        for (place, mut person) in named.into_iter().enumerate() {
            match place % 3 {
                0 => person.set_role(Role::Administrator),
                1 => person.password_hash = "secret".into(),
                _ => continue,
            }
            self.tenancy = applied(&self.tenancy, Kind::SetPerson(person));
        }
    }

    fn check_directory(&self) {
        let people: Vec<_> = self.tenancy.catalogue.people().collect();
        for employee in self.company.employees.iter().filter(|_| self.sources != [Source::Vouching]) {
            let key = &employee.key;
            let entries: Vec<_> = people.iter().filter(|person| person.department == *key).collect();
            let present: Vec<_> = entries
                .iter()
                .filter(|person| !has_left(person))
                .map(|person| person.address.as_str())
                .collect();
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

    fn has_ids(&self) -> bool {
        self.sources.iter().all(|source| source.has_ids() || *source == Source::Vouching)
    }

    fn employee(&self, key: &str) -> &Employee {
        self.company.employees.iter().find(|employee| employee.key == key).unwrap()
    }
}

impl Drop for Year {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", self.trace.join("\n"));
        }
    }
}
