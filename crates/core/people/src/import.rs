//! What an import would change, row by row.

use std::collections::{BTreeMap, BTreeSet};

use proto::v1::{ImportRow, Person, PersonFields, PlannedRow, Role};

use crate::catalogue::names;
use crate::person::changed;
use crate::succession::{
    for_new_user, has_id_of, has_other_user, id_key, is_name, is_renamed, is_same_name,
    may_be_other_than_stored, words,
};
use crate::texts::PERSON_TEXTS;
use crate::words::fold;
use crate::{BadChange, Catalogue, Editor, PeopleQuery, covers, domain_of};

/// The lines that the warnings of one kind name.
const MAX_WARNINGS: usize = 10;

/// The main address of the user of each domain and person id.
type AddressesById = BTreeMap<(String, String), String>;

/// The stored record, if there is one, and the record after a row.
type Edited = (Option<Person>, Person);

/// The result of a preview.
#[derive(Debug, Default)]
pub struct ImportPlan {
    pub rows: Vec<PlannedRow>,
    /// The records to store, each with the fields that change; none for a new person.
    pub changes: Vec<(Person, Vec<&'static str>)>,
    /// People who take aliases from others, with all their aliases. These are stored after `changes`.
    pub moves: Vec<(String, Vec<String>)>,
    pub refused: usize,
    /// Possible mistakes in rows that are accepted.
    pub warnings: Vec<String>,
}

/// What an import does with a row, the most important action first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RowAction {
    /// Prevents the whole import.
    Refused,
    Skipped,
    Change,
    Add,
    Same,
}

/// A plan while its rows are checked.
struct Planner<'a> {
    editor: Editor<'a>,
    are_accounts: bool,
    /// See [`Editor::freed_by`].
    freed: BTreeSet<String>,
    /// The main addresses that a row describes.
    described: BTreeSet<String>,
    by_id: AddressesById,
    /// The line of each address and login in the accepted rows.
    lines: BTreeMap<String, u32>,
    /// The addresses that may get another user, each with its warning.
    handovers: Vec<(String, String)>,
    doubts: Vec<String>,
    plan: ImportPlan,
}

impl RowAction {
    pub const ALL: [RowAction; 5] =
        [RowAction::Refused, RowAction::Skipped, RowAction::Change, RowAction::Add, RowAction::Same];

    /// Reads the `action` of a [`PlannedRow`].
    pub fn named(name: &str) -> Option<RowAction> {
        RowAction::ALL.into_iter().find(|action| action.name() == name)
    }

    pub fn name(self) -> &'static str {
        match self {
            RowAction::Refused => "refused",
            RowAction::Skipped => "skipped",
            RowAction::Change => "change",
            RowAction::Add => "add",
            RowAction::Same => "same",
        }
    }

    pub fn stores(self) -> bool {
        matches!(self, RowAction::Add | RowAction::Change)
    }
}

impl ImportPlan {
    /// Skips the new people at addresses that are aliases of accounts. `owners` has the main address of each.
    pub fn skip_further(&mut self, owners: &BTreeMap<String, String>) {
        self.changes.retain(|(person, _)| !owners.contains_key(&person.address));
        let mut warnings = Vec::new();
        for row in self.rows.iter_mut().filter(|row| RowAction::named(&row.action) == Some(RowAction::Add)) {
            let Some(owner) = owners.get(&row.address) else { continue };
            (row.action, row.detail) =
                (RowAction::Skipped.name().to_owned(), format!("it is an alias of the account {owner}"));
            warnings.push(why_skipped(row));
        }
        self.warnings.extend(limited(warnings, "have aliases of accounts"));
    }
}

impl Catalogue {
    /// Returns the changes that make the `moves` of an import.
    pub fn with_addresses(&self, moves: Vec<(String, Vec<String>)>) -> Vec<(Person, Vec<&'static str>)> {
        let moved = |(main, addresses): (String, _)| {
            Some((Person { addresses, ..self.person(&main)? }, vec!["addresses"]))
        };
        moves.into_iter().filter_map(moved).collect()
    }
}

impl Editor<'_> {
    /// Returns the record to store with the fields that change; `None` if nothing changes.
    pub fn change(
        &self,
        fields: &PersonFields,
        new_id: u64,
    ) -> Result<Option<(Person, Vec<&'static str>)>, BadChange> {
        self.edit(fields, new_id).map(changed)
    }

    /// Checks all rows against the catalogue and against each other. `are_accounts`: the rows come from billing or the accounts file, so the
    /// people in them hold their addresses already. `new_id` returns random numbers.
    pub fn plan(
        &self,
        rows: Vec<ImportRow>,
        are_accounts: bool,
        mut new_id: impl FnMut() -> u64,
    ) -> ImportPlan {
        let addresses = rows.iter().filter_map(|row| self.address(&row.fields.as_ref()?.address).ok());
        let mut planner = Planner {
            editor: *self,
            are_accounts,
            freed: self.freed_by(&rows),
            described: addresses.map(|address| address.to_string()).collect(),
            by_id: self.addresses_by_id(&rows),
            lines: BTreeMap::new(),
            handovers: Vec::new(),
            doubts: Vec::new(),
            plan: ImportPlan::default(),
        };
        for row in rows {
            let planned = planner.plan_row(row, &mut new_id);
            planner.plan.rows.push(planned);
        }
        planner.finish()
    }

    /// If a row is skipped, skips every row that gives an address to another name, or that adds one of the people who so stay. Otherwise a
    /// change of desks would leave one person at two addresses, and another at none. A skipped row frees no alias either.
    fn skip_movers(&self, plan: &mut ImportPlan, freed: &BTreeSet<String>) {
        if plan.rows.iter().all(|row| RowAction::named(&row.action) != Some(RowAction::Skipped)) {
            return;
        }
        let former = |row: &PlannedRow| {
            self.served
                .catalogue
                .name_of(&row.address)
                .filter(|name| is_name(name) && !is_same_name(name, &row.name))
        };
        let staying: BTreeSet<_> = plan.rows.iter().filter_map(former).map(|name| words(&name)).collect();
        let takes_freed = |(person, _): &&(Person, _)| names(person).any(|name| freed.contains(name));
        let takers: BTreeSet<_> =
            plan.changes.iter().filter(takes_freed).map(|(person, _)| person.address.clone()).collect();
        let is_move = |row: &&mut PlannedRow| match RowAction::named(&row.action) {
            Some(RowAction::Change | RowAction::Add) if takers.contains(&row.address) => true,
            Some(RowAction::Change) => former(row).is_some(),
            Some(RowAction::Add) => staying.contains(&words(&row.name)),
            _ => false,
        };
        let mut skipped = BTreeSet::new();
        for row in plan.rows.iter_mut().filter(is_move) {
            (row.action, row.detail) = (
                RowAction::Skipped.name().to_owned(),
                "it may be part of one move with another skipped row".to_owned(),
            );
            skipped.insert(&row.address);
        }
        plan.changes.retain(|(person, _)| !skipped.contains(&person.address));
    }

    /// Returns the aliases that rows remove from their users, and that other rows may therefore give to other people.
    fn freed_by(&self, rows: &[ImportRow]) -> BTreeSet<String> {
        let lost = |fields: &PersonFields| {
            let typed = &fields.addresses.as_ref()?.addresses;
            let main = self.address(&fields.address).ok()?;
            let before = self
                .served
                .catalogue
                .person(main.as_str())
                .filter(|person| person.address == main.as_str())?;
            let kept = self.aliases(&main, typed).ok()?;
            Some(before.addresses.into_iter().filter(move |address| !kept.contains(address)))
        };
        rows.iter().flat_map(|row| &row.fields).filter_map(lost).flatten().collect()
    }

    /// Returns what may be a mistake in an accepted row.
    fn doubt(&self, before: Option<&Person>, person: &Person, by_id: &mut AddressesById) -> Option<String> {
        if !person.supplier_id.is_empty() {
            let first = by_id.entry(id_key(person)).or_insert_with(|| person.address.clone());
            if before.is_none() && *first != person.address {
                return Some(format!(
                    "{} is a second person with the id of {first}; an alias keeps them one",
                    person.address
                ));
            }
        }
        let in_lower_case =
            Some(person.address.to_lowercase()).filter(|lower| before.is_none() && *lower != person.address);
        if let Some(other) = in_lower_case.and_then(|address| self.served.catalogue.person(&address)) {
            return Some(format!(
                "{} is a second person beside {}, because capitals differ",
                person.address, other.address
            ));
        }
        let is_colleague = |other: &Person| domain_of(&other.address) == domain_of(&person.address);
        if let Some(other) = self
            .served
            .catalogue
            .with_mail(&person.email)
            .take(MAX_WARNINGS)
            .find(is_colleague)
            .filter(|_| before.is_none())
        {
            return Some(format!(
                "{} is a second person with the mail address of {}",
                person.address, other.address
            ));
        }
        let lost: Vec<_> =
            before?.addresses.iter().filter(|address| !person.addresses.contains(address)).cloned().collect();
        (!lost.is_empty()).then(|| format!("{} loses the aliases {}", person.address, lost.join(", ")))
    }

    /// Reads the people only if a row has an id.
    fn addresses_by_id(&self, rows: &[ImportRow]) -> AddressesById {
        let has_ids = rows.iter().flat_map(|row| &row.fields).any(|fields| fields.supplier_id.is_some());
        let domains: Vec<_> = self
            .served
            .domains()
            .iter()
            .filter(|domain| has_ids && covers(self.rights, domain))
            .cloned()
            .collect();
        let people = self
            .served
            .catalogue
            .find(PeopleQuery { domains: &domains, ..PeopleQuery::default() })
            .map(|found| found.person());
        people
            .filter(|person| !person.supplier_id.is_empty())
            .map(|person| (id_key(&person), person.address))
            .collect()
    }

    /// The export of a PBX has a row for each extension. A row for an alias describes its user, unless it has another
    /// name. Its account and its addresses are those of the extension, so they are left out.
    fn of_owner(&self, fields: &PersonFields) -> Option<PersonFields> {
        let address = self.address(&fields.address).ok()?;
        let name = fields.name().trim();
        let owner = self.served.catalogue.present(address.as_str()).filter(|owner| {
            owner.address != address.as_str()
                && (name.is_empty() || owner.name.is_empty() || fold(name) == fold(&owner.name))
        })?;
        let mut of_owner = PersonFields { address: owner.address, ..PersonFields::default() };
        for field in PERSON_TEXTS {
            if let Some(text) = (field.typed)(fields).filter(|text| !text.trim().is_empty()) {
                (field.set_typed)(&mut of_owner, text.to_owned());
            }
        }
        Some(of_owner)
    }
}

impl Planner<'_> {
    /// Adds the change of a row to the plan, and returns the row of the preview.
    fn plan_row(&mut self, row: ImportRow, new_id: &mut impl FnMut() -> u64) -> PlannedRow {
        let (ImportRow { line, fields, problem }, editor) = (row, self.editor);
        let planned = |address: &str, name: &str, action: RowAction, detail| PlannedRow {
            line,
            address: address.trim_start_matches("sip:").to_owned(),
            name: name.to_owned(),
            department: String::new(),
            action: action.name().to_owned(),
            detail,
        };
        let mut typed = fields.unwrap_or_default();
        editor.drop_placeholder(&mut typed);
        let fields = match self.owner_described_by(line, &typed) {
            // Another row describes the user.
            Some(owner) if problem.is_empty() && !self.described.insert(owner.address.clone()) => {
                let detail = format!("an alias of {}", owner.address);
                return planned(&typed.address, typed.name(), RowAction::Same, detail);
            }
            owner => owner.unwrap_or(typed),
        };
        let mut edited = match problem.is_empty() {
            true => editor.edit_after(&self.freed, &fields, new_id()).map_err(|bad| bad.to_string()),
            false => Err(problem),
        };
        if let Ok((Some(before), person)) = &mut edited {
            if may_be_other_than_stored(&editor.served.catalogue, before, &fields, person) {
                let address = &person.address;
                let former = &before.name;
                let name = &person.name;
                if !self.are_accounts {
                    let detail = format!(
                        "{former} has this address, with a role, a log-in, a token or a mail address: erase that person first, or correct the name by hand"
                    );
                    return planned(address, name, RowAction::Skipped, detail);
                }
                let warning = format!(
                    "line {line}: {address} now belongs to {name}, without the role and the log-in of {former}; erase that person to remove the state too"
                );
                self.handovers.push((address.clone(), warning));
                *person = for_new_user(std::mem::take(person), &fields, new_id());
            } else if is_renamed(before, person) && !has_id_of(&fields, before) {
                let address = &person.address;
                let former = &before.name;
                let name = &person.name;
                let warning = format!(
                    "line {line}: {address} changes from {former} to {name}, and keeps forwards, rules, history, registered phones and any role or block; if that is another person, erase {address} and import again"
                );
                self.handovers.push((address.clone(), warning));
            }
            person.login_needs_account |= self.are_accounts && person.role() != Role::User;
        }
        let (before, person) = match edited.and_then(|edited| self.accept(line, edited)) {
            Ok(edited) => edited,
            Err(reason) => {
                self.plan.refused += 1;
                return planned(&fields.address, fields.name(), RowAction::Refused, reason);
            }
        };
        let same = PlannedRow {
            department: person.department.clone(),
            ..planned(&person.address, &person.name, RowAction::Same, String::new())
        };
        let Some((person, fields)) = changed((before, person)) else { return same };
        let action = if fields.is_empty() { RowAction::Add } else { RowAction::Change };
        let detail = fields.join(", ");
        self.plan.changes.push((person, fields));
        PlannedRow { action: action.name().to_owned(), detail, ..same }
    }

    /// Returns the fields for the user, if the row has an alias that stays with its user.
    fn owner_described_by(&mut self, line: u32, typed: &PersonFields) -> Option<PersonFields> {
        let owner = self.editor.of_owner(typed)?;
        if self.editor.address(&typed.address).is_ok_and(|address| self.freed.contains(address.as_str())) {
            return None;
        }
        if has_account_or_role(typed) {
            self.doubts.push(format!(
                "line {line}: the password, the block and the role of an alias are left out; set them for {}",
                owner.address
            ));
        }
        Some(owner)
    }

    /// Checks a record against the earlier rows and the stored user.
    fn accept(&mut self, line: u32, (before, person): Edited) -> Result<Edited, String> {
        if let Some((name, other)) = names(&person).find_map(|name| Some((name, *self.lines.get(name)?))) {
            return Err(format!("{name} is in line {other} too: keep one"));
        }
        if has_other_user(before.as_ref(), &person) {
            return Err(format!(
                "{} belongs to a person with another id: erase that person first",
                person.address
            ));
        }
        let doubt = self.editor.doubt(before.as_ref(), &person, &mut self.by_id);
        self.doubts.extend(doubt.map(|doubt| format!("line {line}: {doubt}")));
        self.lines.extend(names(&person).map(|name| (name.to_owned(), line)));
        Ok((before, person))
    }

    /// Orders the changes so that an alias is free before it is taken, and writes the warnings.
    fn finish(self) -> ImportPlan {
        let Planner { editor, freed, handovers, doubts, mut plan, .. } = self;
        editor.skip_movers(&mut plan, &freed);
        for (person, _) in &mut plan.changes {
            if person.addresses.iter().any(|address| freed.contains(address)) {
                plan.moves.push((person.address.clone(), person.addresses.clone()));
                person.addresses.retain(|address| !freed.contains(address));
            }
        }
        plan.changes.sort_by_key(|(person, _)| freed.contains(&person.address));
        let skipped = plan
            .rows
            .iter()
            .filter(|row| RowAction::named(&row.action) == Some(RowAction::Skipped))
            .map(why_skipped);
        let changing: BTreeSet<_> = plan.changes.iter().map(|(person, _)| &person.address).collect();
        let handovers = handovers.into_iter().filter(|(address, _)| changing.contains(address));
        plan.warnings = [
            limited(skipped.collect(), "are skipped"),
            limited(handovers.map(|(_, warning)| warning).collect(), "give an address to another name"),
            limited(doubts, "have such warnings"),
        ]
        .concat();
        plan
    }
}

fn why_skipped(row: &PlannedRow) -> String {
    format!("line {} ({}, {}) is skipped, because {}", row.line, row.address, row.name, row.detail)
}

/// Keeps the first warnings, and adds one that counts the others.
fn limited(mut warnings: Vec<String>, predicate: &str) -> Vec<String> {
    // One more warning is as short as its count.
    if warnings.len() > MAX_WARNINGS + 1 {
        let more = warnings.drain(MAX_WARNINGS..).count();
        warnings.push(format!("{more} more lines {predicate}"));
    }
    warnings
}

fn has_account_or_role(fields: &PersonFields) -> bool {
    fields.is_blocked()
        || fields.sip_password.is_some()
        || fields.ha1.is_some()
        || !["", "user"].contains(&fields.role())
}

#[cfg(test)]
mod tests {
    use proto::v1::roster_change::Kind;

    use super::*;
    use crate::Served;
    use crate::testing::{account, applied, company, editor, fields, supplied, texts};

    #[test]
    fn no_row_takes_an_alias_that_a_skipped_row_would_have_freed() {
        let bob =
            Person { role: Role::Reception.into(), ..company().catalogue.person("bob@lab.test").unwrap() };
        let rows = [
            PersonFields { name: Some("Yan Li".into()), addresses: texts(&[]), ..fields("bob@lab.test") },
            fields("102@lab.test"),
        ];
        let rows = rows.map(|fields| ImportRow { line: 2, fields: Some(fields), problem: String::new() });

        let plan = editor(&applied(&company(), Kind::SetPerson(bob))).plan(rows.into(), false, || 9);

        assert_eq!((plan.changes.len(), &*plan.rows[1].action), (0, "skipped"));
    }

    #[test]
    fn another_name_for_an_address_gets_a_warning_and_another_spelling_gets_none() {
        let warnings = |name: &str| {
            let fields = PersonFields { name: Some(name.into()), ..fields("101@lab.test") };
            let row = ImportRow { line: 2, fields: Some(fields), problem: String::new() };
            editor(&company()).plan(vec![row], false, || 9).warnings.concat()
        };

        assert!(warnings("Zoe Zett").contains("from Anna Müller to Zoe Zett, and keeps forwards"));
        assert_eq!(warnings("Mueller, Anna"), "");
    }

    #[test]
    fn a_new_person_at_an_alias_of_an_account_is_skipped() {
        let rows = ["hugo@lab.test", "177@lab.test"].map(|address| ImportRow {
            line: 2,
            fields: Some(fields(address)),
            problem: String::new(),
        });
        let mut plan = editor(&company()).plan(rows.into(), false, || 9);

        plan.skip_further(&[("177@lab.test".to_owned(), "hugo@lab.test".to_owned())].into());

        assert_eq!((plan.changes.len(), &*plan.rows[0].action, &*plan.rows[1].action), (1, "add", "skipped"));
        assert!(plan.warnings[0].ends_with("an alias of the account hugo@lab.test"));
    }

    #[test]
    fn warnings_above_the_limit_are_counted() {
        let warnings = limited(vec!["a warning".to_owned(); MAX_WARNINGS + 5], "are skipped");

        assert_eq!(warnings[MAX_WARNINGS - 1..], ["a warning", "5 more lines are skipped"]);
    }

    #[test]
    fn a_change_of_desks_is_skipped_as_a_whole() {
        let bob =
            Person { role: Role::Reception.into(), ..company().catalogue.person("bob@lab.test").unwrap() };
        let rows =
            [("carol@lab.test", "Zoe Quandt"), ("bob@lab.test", "Carol Ng"), ("200@lab.test", "Stone, Bob")]
                .map(|(address, name)| ImportRow {
                    line: 2,
                    fields: Some(PersonFields { name: Some(name.into()), ..fields(address) }),
                    problem: String::new(),
                });

        let plan = editor(&applied(&company(), Kind::SetPerson(bob))).plan(rows.into(), false, || 9);

        assert_eq!((plan.changes.len(), plan.warnings.len()), (0, 3));
    }

    #[test]
    fn an_open_invitation_or_a_mail_address_does_not_pass_to_another_name() {
        let bob = company().catalogue.person("bob@lab.test").unwrap();
        let invitation = proto::v1::Pass {
            key: b"key"[..].into(),
            address: bob.address.clone(),
            person: bob.id,
            ..Default::default()
        };
        let with_mail = Person { email: "bob@mail.test".into(), ..bob.clone() };
        let action = |change| {
            let fields = Some(PersonFields { name: Some("Nina New".into()), ..fields("bob@lab.test") });
            let rows = vec![ImportRow { line: 2, fields, problem: String::new() }];
            editor(&applied(&company(), change)).plan(rows, false, || 9).rows.remove(0).action
        };

        assert_eq!(
            [Kind::AddPass(invitation), Kind::SetPerson(with_mail), Kind::SetPerson(bob)].map(action),
            ["skipped", "skipped", "change"]
        );
    }

    #[test]
    fn no_row_gives_the_role_of_a_person_to_another_name() {
        let bob = company().catalogue.person("bob@lab.test").unwrap();
        let served = applied(&company(), Kind::SetPerson(Person { role: Role::Administrator.into(), ..bob }));
        let imported = |name: &str, are_accounts| {
            let fields = Some(PersonFields { name: Some(name.into()), ..fields("bob@lab.test") });
            let plan = editor(&served).plan(
                vec![ImportRow { line: 2, fields, problem: String::new() }],
                are_accounts,
                || 9,
            );
            let role = plan.changes.first().map(|(person, _)| crate::role_name(person.role()));
            format!("{} {}", plan.rows[0].action, role.unwrap_or("-"))
        };

        assert_eq!(
            [imported("Dr. Bob Stone", false), imported("102", false)],
            ["change administrator", "same -"]
        );
        assert_eq!([imported("Bob Other", false), imported("Bob Other", true)], ["skipped -", "change user"]);
    }

    #[test]
    fn one_import_makes_a_person_of_an_alias() {
        let rows = [fields("102@lab.test"), PersonFields { addresses: texts(&[]), ..fields("bob@lab.test") }];
        let rows = rows.map(|fields| ImportRow { line: 2, fields: Some(fields), problem: String::new() });

        let plan = editor(&company()).plan(rows.into(), false, || 9);
        let served = plan
            .changes
            .into_iter()
            .fold(company(), |served, (person, _)| applied(&served, Kind::SetPerson(person)));

        assert_eq!(served.catalogue.person("102@lab.test").unwrap().address, "102@lab.test");
    }

    #[test]
    fn one_import_swaps_two_aliases() {
        let row = |(address, number)| {
            let fields = PersonFields { addresses: texts(&[number]), ..fields(address) };
            ImportRow { line: 2, fields: Some(fields), problem: String::new() }
        };
        let imported = |served: Served, rows: &[(&'static str, &'static str)]| {
            let plan = editor(&served).plan(rows.iter().copied().map(row).collect(), false, || 9);
            let store = |served, (person, _)| applied(&served, Kind::SetPerson(person));
            let served = plan.changes.into_iter().fold(served, store);
            served.catalogue.with_addresses(plan.moves).into_iter().fold(served, store)
        };
        let served = imported(company(), &[("zoe@lab.test", "119")]);

        let served = imported(served, &[("zoe@lab.test", "102"), ("bob@lab.test", "119")]);

        let owners =
            ["102@lab.test", "119@lab.test"].map(|number| served.catalogue.person(number).unwrap().address);
        assert_eq!(owners, ["zoe@lab.test", "bob@lab.test"]);
    }

    #[test]
    fn a_preview_warns_of_a_doubled_person_and_a_lost_address() {
        let served = supplied(&company(), &[account("zoe", "7")]);
        let rows = [
            PersonFields { supplier_id: Some("7".into()), ..fields("120@lab.test") },
            PersonFields { addresses: texts(&["103"]), ..fields("bob@lab.test") },
            fields("102@lab.test"),
            fields("Zoe@lab.test"),
        ];
        let rows = (2..).zip(rows).map(|(line, fields)| ImportRow {
            line,
            fields: Some(fields),
            problem: String::new(),
        });

        let warnings = editor(&served).plan(rows.collect(), false, || 9).warnings;

        let expected = ["the id of zoe@lab.test", "loses the aliases 102@lab.test", "capitals differ"];
        assert!(
            warnings.len() == 3
                && warnings.iter().zip(expected).all(|(warning, text)| warning.contains(text)),
            "{warnings:?}"
        );
    }

    #[test]
    fn a_row_for_an_alias_describes_its_owner_unless_it_has_another_name() {
        let action = |name: &str| {
            let fields = PersonFields {
                name: Some(name.into()),
                department: Some("Legal".into()),
                ..fields("102@lab.test")
            };
            let row = ImportRow { line: 2, fields: Some(fields), problem: String::new() };
            editor(&company()).plan(vec![row], false, || 9).rows.remove(0)
        };

        let (own, other) = (action("Bob Stone"), action("Zoe Quandt"));

        assert_eq!([own.address, own.detail], ["bob@lab.test", "department"]);
        assert_eq!(other.action, "refused");
    }

    #[test]
    fn a_preview_has_an_action_for_each_row() {
        let rows = [
            PersonFields { name: Some("Zoe".into()), addresses: texts(&["110"]), ..fields("zoe@lab.test") },
            PersonFields { name: Some("Bob Stone".into()), ..fields("bob@lab.test") },
            PersonFields { department: Some("Support".into()), ..fields("carol@lab.test") },
            fields("110@lab.test"),
            fields("nobody@unknown.test"),
        ];
        let rows = (2..).zip(rows).map(|(line, fields)| ImportRow {
            line,
            fields: Some(fields),
            problem: String::new(),
        });

        let plan = editor(&company()).plan(rows.collect(), false, || 9);

        let actions: Vec<_> = plan.rows.iter().map(|row| (&*row.action, &*row.detail)).collect();
        assert_eq!(
            actions[..4],
            [
                ("add", ""),
                ("same", ""),
                ("change", "department"),
                ("refused", "110@lab.test is in line 2 too: keep one")
            ]
        );
        assert_eq!((actions[4].0, plan.refused, plan.changes.len()), ("refused", 2, 2));
    }
}
