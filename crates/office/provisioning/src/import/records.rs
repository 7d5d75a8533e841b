//! Makes the records and the preview from rows whose people are known.

use std::collections::{BTreeMap, BTreeSet};

use catalogue::BadChangeKind::Invalid;
use catalogue::succession::{SCIM, is_name, is_other_name, set_record, supplier_record};
use catalogue::{
    BadChange, Catalogue, Continuity, Editor, HIDDEN_BY_LIST, changed, is_blocked, names, stored_ha1s,
};
use proto::v1::{Addresses, Person, PersonFields, PlannedRow, Role, RowChoice, RowStanding};

use super::lines::Lines;
use super::marks::{self, Mark};
use super::matching::has_other_id;
use super::rows::{MatchedBy, Outcome, Row, repeated};
use super::{ImportOptions, ImportPlan, RowAction, RowSource, limited, why_skipped};

/// The decisions that a person keeps. Above: the oldest is removed.
const MAX_CONFIRMED_ROWS: usize = 4;

struct Recorder<'a> {
    editor: Editor<'a>,
    catalogue: &'a Catalogue,
    options: &'a ImportOptions,
    /// The aliases that the import removes from their people, and that rows may therefore give to other people.
    freed: BTreeSet<String>,
    /// The main addresses of the stored people whom a row describes. Only the rows of aliases need them.
    described: BTreeSet<String>,
    /// By main address.
    marks: BTreeMap<String, Mark>,
    /// The line of each address and login in the accepted rows.
    lines: Lines,
    renames: Vec<String>,
    doubts: Vec<String>,
    plan: &'a mut ImportPlan,
}

pub(super) fn make(
    editor: Editor<'_>,
    mut rows: Vec<Row>,
    options: &ImportOptions,
    new_id: &mut impl FnMut() -> u64,
    plan: &mut ImportPlan,
) {
    let mut doubts = Vec::new();
    let marks = marks::list(editor, &mut rows, &plan.absent, options, &mut doubts);
    let mut recorder = Recorder {
        editor,
        catalogue: &editor.tenancy.catalogue,
        options,
        freed: BTreeSet::new(),
        described: BTreeSet::new(),
        marks,
        lines: Lines::default(),
        renames: Vec::new(),
        doubts,
        plan,
    };
    // The other accounts are stored although one is refused, so no account can rely on an alias that another account gives up.
    if options.source != RowSource::Supply {
        recorder.freed = recorder.freed_by(&rows);
    }
    if rows.iter().any(|row| row.outcome == Outcome::Alias) {
        recorder.described =
            rows.iter().filter(|row| row.describes()).filter_map(Row::main).map(str::to_owned).collect();
    }
    recorder.plan.rows.reserve(rows.len());
    for row in rows {
        let planned = recorder.plan_row(row, new_id);
        recorder.plan.rows.push(planned);
    }
    recorder.finish();
}

impl Recorder<'_> {
    fn freed_by(&self, rows: &[Row]) -> BTreeSet<String> {
        let lost = |row: &Row| {
            let typed = &row.fields.addresses.as_ref()?.addresses;
            let main = self.editor.address(row.main()?).ok()?;
            let kept = self.editor.aliases(&main, typed).ok()?;
            let mut aliases = self.catalogue.person(main.as_str())?.addresses;
            if aliases.contains(&row.address) {
                return None;
            }
            aliases.retain(|alias| !kept.contains(alias));
            Some(aliases)
        };
        let hidden = self.marks.iter().filter(|(_, mark)| mark.hides);
        let of_hidden = hidden.filter_map(|(address, _)| Some(self.catalogue.person(address)?.addresses));
        rows.iter().filter(|row| row.describes()).filter_map(lost).chain(of_hidden).flatten().collect()
    }

    /// Adds the change of a row to the plan, and returns the row of the preview.
    fn plan_row(&mut self, mut row: Row, new_id: &mut impl FnMut() -> u64) -> PlannedRow {
        if row.outcome == Outcome::Alias {
            self.settle_alias(&mut row);
        }
        let address =
            if row.address.is_empty() { row.fields.address.trim_start_matches("sip:") } else { &row.address };
        let mut planned = PlannedRow {
            line: row.line,
            address: address.to_owned(),
            name: row.fields.name().to_owned(),
            waits: matches!(row.outcome, Outcome::Waits(_)),
            holder: row.holder.clone(),
            spares_holder: !row.displaces && (row.asks_about_other || row.needs_list),
            matched_by: row.matched.as_ref().map_or("", |matched| matched.by.name()).to_owned(),
            ..PlannedRow::default()
        };
        if planned.waits {
            // The person whom the decision "the same person" would name.
            let is_asked = row.is_matched_by(MatchedBy::Address) || row.is_matched_by(MatchedBy::Proposal);
            let asked = row.main().filter(|_| is_asked).and_then(|main| self.catalogue.person(main));
            planned.person = asked.map_or(0, |person| person.id);
        } else if matches!(row.choice, RowChoice::SamePerson | RowChoice::Successor) && row.holder.is_empty()
        {
            self.doubts
                .push(format!("line {}: the decision has no effect, because the row needs none", row.line));
        }
        // The repeat of a stored import finds the mover at the address.
        let is_repeat = row.is_plain && !row.has_other_name;
        let result = match row.outcome.clone() {
            Outcome::Refused(bad) => Err(bad),
            Outcome::Describes if row.replaces_holder && !row.holder.is_empty() && !is_repeat => {
                Err(Invalid.because("the row has two decisions, and moves no person", "keep one"))
            }
            Outcome::Unreadable(problem) => Ok((RowAction::Refused, problem)),
            Outcome::Waits(reason) | Outcome::Skipped(reason) => Ok((RowAction::Skipped, reason)),
            Outcome::PassedOver => Ok((RowAction::Skipped, "it is passed over on request".to_owned())),
            Outcome::Inactive => Ok(self.inactive(&row)),
            Outcome::Alias => {
                Ok((RowAction::Same, format!("an alias of {}", row.main().unwrap_or_default())))
            }
            Outcome::Open | Outcome::Adds | Outcome::Describes | Outcome::Moves | Outcome::Resets => {
                self.record(row, new_id(), &mut planned)
            }
        };
        let (action, detail) = result.unwrap_or_else(|bad| {
            let detail = bad.to_string();
            self.plan.refusal.get_or_insert(bad);
            (RowAction::Refused, detail)
        });
        self.plan.refused += usize::from(action == RowAction::Refused);
        PlannedRow { action: action.name().to_owned(), detail, ..planned }
    }

    /// The export of a PBX has a row for each extension. The row of an alias describes the person unless another row does.
    fn settle_alias(&mut self, row: &mut Row) {
        let main = row.main().filter(|_| !self.freed.contains(&row.address));
        match main.map(str::to_owned) {
            Some(main) if !self.marks.contains_key(&main) && self.described.insert(main.clone()) => {
                row.outcome = Outcome::Describes
            }
            Some(main) if self.catalogue.person(&row.address).is_some() => self.leave_out_account(row, &main),
            // The alias is given up.
            _ => {
                row.matched = None;
                row.outcome = Outcome::Adds;
            }
        }
    }

    fn inactive(&self, row: &Row) -> (RowAction, String) {
        let reason =
            if row.standing == RowStanding::Guest { "it is a guest" } else { "its account is disabled" };
        match row.main() {
            Some(main) if self.marks.get(main).is_some_and(|mark| mark.blocks) => {
                (RowAction::Change, "blocked".to_owned())
            }
            Some(main) => (RowAction::Skipped, format!("{reason}; {main} stays unchanged")),
            None => (RowAction::Skipped, reason.to_owned()),
        }
    }

    /// Plans the record of a row that adds or describes a person.
    fn record(
        &mut self,
        mut row: Row,
        new_id: u64,
        planned: &mut PlannedRow,
    ) -> Result<(RowAction, String), BadChange> {
        let stored = row.main().and_then(|main| self.catalogue.person(main));
        row.fields.address = row.main().unwrap_or(&row.address).to_owned();
        if let Some(stored) = &stored {
            self.fit_to(&mut row, stored);
        }
        if self.options.source == RowSource::Supply {
            self.leave_out_taken_aliases(&mut row.fields);
        }
        let continuity =
            if row.outcome == Outcome::Resets { Continuity::NewHolder } else { Continuity::SamePerson };
        let (before, mut person) =
            self.editor.edit_after(&self.freed, stored, &row.fields, new_id, continuity)?;
        self.add_supplier(&row, &mut person);
        if row.choice == RowChoice::SamePerson && !row.holder.is_empty() && row.address == person.address {
            confirm(&row, &mut person);
        }
        if let Some(mark) = self.marks.get(&person.address) {
            mark.apply(&mut person);
        }
        if before.as_ref() != Some(&person) {
            self.editor.check_role(&person)?;
        }
        if let Some((name, line)) = names(&person).find_map(|name| Some((name, self.lines.get(name)?))) {
            return Err(repeated(name, line));
        }
        self.marks.remove(&person.address);
        for name in names(&person) {
            self.lines.insert(name.to_owned(), row.line);
        }

        if let Some(doubt) = self.doubt(&row, before.as_ref(), &person) {
            self.doubts.push(format!("line {}: {doubt}", row.line));
        }
        let is_undecided =
            (row.has_other_name || row.is_matched_by(MatchedBy::Address)) && row.choice == RowChoice::None;
        if let Some(before) =
            before.as_ref().filter(|before| is_undecided && is_other_name(&before.name, &person.name))
        {
            planned.holder.clone_from(&before.name);
            self.renames.push(format!(
                "line {}: {} changes from {} to {}, and keeps forwards, rules, history, mail address and registered phones; if that is another person, decide the row as a new person",
                row.line, person.address, before.name, person.name
            ));
        }
        planned.address.clone_from(&person.address);
        planned.name.clone_from(&person.name);
        planned.department.clone_from(&person.department);
        planned.person = person.id;
        let mut details = Vec::new();
        if let Some(matched) = row.matched.filter(|_| row.outcome == Outcome::Moves) {
            details.push(format!("moves from {}", matched.address));
            planned.former_address = matched.address;
        }
        if row.erases {
            details.push(format!("erases {}", row.holder));
        }
        let is_new = before.is_none();
        if let Some((person, fields)) = changed((before, person)) {
            details.extend(fields.iter().map(|field| (*field).to_owned()));
            self.plan.changes.push((person, fields));
        }
        let action = match details.len() {
            _ if is_new => RowAction::Add,
            0 => RowAction::Same,
            _ => RowAction::Change,
        };
        Ok((action, details.join(", ")))
    }

    /// Removes the fields of a row that do not apply to its stored person.
    fn fit_to(&mut self, row: &mut Row, stored: &Person) {
        row.fields.name.take_if(|name| !name.is_empty() && !is_name(name) && is_name(&stored.name));
        let is_elsewhere = !row.address.is_empty() && stored.address != row.address;
        if self.options.source != RowSource::Scim {
            if stored.addresses.contains(&row.address) {
                self.leave_out_account(row, &stored.address);
            } else if is_elsewhere {
                // The password belongs to the number in the row.
                row.fields.sip_password = None;
                row.fields.ha1 = None;
                row.fields.login = None;
            }
        }
        // The identity provider does not repeat a block, and a PBX still has the leaver's extension as enabled.
        if self.options.source == RowSource::File
            && is_blocked(stored)
            && row.fields.is_blocked == Some(false)
        {
            let mut effect = "is unblocked";
            if supplier_record(stored, SCIM).is_some() {
                row.fields.is_blocked = None;
                effect = "stays blocked, because a file does not unblock a user of SCIM";
            }
            self.doubts.push(format!("line {}: {} {effect}", row.line, stored.address));
        }
        // A user whom SCIM has deleted and creates again loses the block of the deletion.
        if self.options.source == RowSource::Scim && row.person_id == 0 && stored.is_missing {
            row.fields.is_blocked.get_or_insert(false);
        }
        let returns =
            stored.is_missing && row.shows_person() && (self.editor.has_accounts || !stored.is_supplied);
        if returns && row.fields.addresses.is_none() && row.outcome != Outcome::Resets {
            let is_free =
                |alias: &&String| self.catalogue.person(alias).is_none() && !self.lines.contains(alias);
            let aliases = stored.former_addresses.iter().filter(is_free).chain(&stored.addresses);
            row.fields.addresses = Some(Addresses { addresses: aliases.cloned().collect() });
        }
    }

    /// The account and the addresses in the row of an alias are those of the extension.
    fn leave_out_account(&mut self, row: &mut Row, main: &str) {
        let fields = std::mem::take(&mut row.fields);
        if fields.is_blocked()
            || fields.sip_password.is_some()
            || fields.ha1.is_some()
            || !["", "user"].contains(&fields.role())
        {
            self.doubts.push(format!(
                "line {}: the password, the block and the role of an alias are left out; set them for {main}",
                row.line
            ));
        }
        row.fields.address = main.to_owned();
        for field in catalogue::PERSON_TEXTS {
            if let Some(text) = (field.typed)(&fields).filter(|text| !text.is_empty()) {
                (field.set_typed)(&mut row.fields, text.to_owned());
            }
        }
    }

    /// A later list enters such an alias once it is free, so two accounts can swap their aliases.
    fn leave_out_taken_aliases(&mut self, fields: &mut PersonFields) {
        let main = &fields.address;
        fields.addresses.get_or_insert_default().addresses.retain(|alias| {
            let owner =
                self.editor.address(alias).ok().and_then(|alias| self.catalogue.person(alias.as_str()));
            let Some(owner) = owner.filter(|owner| owner.address != *main) else { return true };
            self.plan.problems.push(format!("{main}: {alias} still belongs to {}", owner.address));
            false
        });
    }

    /// Records what the row's supplier knows of the person.
    fn add_supplier(&self, row: &Row, person: &mut Person) {
        set_record(person, &row.record);
        // A later row of the same supplier replaces the waiting row, if the later row says who has the address.
        let names_holder = is_name(row.fields.name())
            || !row.is_matched_by(MatchedBy::Address)
            || row.choice == RowChoice::SamePerson;
        let is_replaced = person.waiting.as_ref().is_some_and(|stored| marks::replaces(&row.record, stored));
        if is_replaced && names_holder || self.options.source == RowSource::Waiting {
            person.waiting = None;
        }
        if row.is_account || !person.is_supplied && row.shows_person() {
            person.is_missing = false;
            person.former_addresses.clear();
            if let Some(vouching) = &mut person.vouching
                && vouching.absent_since == HIDDEN_BY_LIST
            {
                vouching.absent_since = 0;
            }
        }
        person.is_supplied |= self.options.source == RowSource::Supply;
        person.login_needs_account |=
            self.options.source == RowSource::Accounts && person.role() != Role::User;
        if row.is_removal {
            person.suppliers.retain(|record| record.supplier != SCIM);
            Mark { hides: true, blocks: true, ..Mark::default() }.apply(person);
        }
    }

    /// Returns what may be a mistake in an accepted row.
    fn doubt(&self, row: &Row, before: Option<&Person>, person: &Person) -> Option<String> {
        let address = &person.address;
        let Some(before) = before else {
            let similar = [address.to_lowercase(), format!("0{address}"), format!("00{address}")];
            let other = similar
                .iter()
                .filter(|other| *other != address)
                .find_map(|other| self.catalogue.person(other))?;
            return Some(format!(
                "{address} is a second person beside {}, because leading zeros or capitals differ",
                other.address
            ));
        };
        let is_elsewhere = !row.address.is_empty() && names(before).all(|name| name != row.address);
        let lost: Vec<_> =
            before.addresses.iter().filter(|alias| !person.addresses.contains(alias)).cloned().collect();
        if before.is_missing && !person.is_missing {
            let role = catalogue::role_name(person.role());
            Some(format!(
                "{address} was hidden, and is shown again as {role}; if the person has left, pass the row over or erase the person"
            ))
        } else if row.is_matched_by(MatchedBy::Mail) && has_other_id(row, before) {
            Some(format!(
                "{address} has the same mail address and gets another id; if that is another person, erase {address} first"
            ))
        } else if is_elsewhere && row.is_extension {
            Some(format!(
                "{address} does not move to {}, because one of the two is no extension; change the extension or the aliases by hand",
                row.address
            ))
        } else if is_elsewhere && self.catalogue.person(&row.address).is_some() {
            Some(format!(
                "{address} does not move to {}, because only a column of extensions moves a person; import the list of the PBX, change the extension by hand, or choose that meaning for a column with numbers such as 104 or x104",
                row.address
            ))
        } else if row.outcome == Outcome::Moves && self.editor.has_accounts && stored_ha1s(person).is_empty()
        {
            Some(format!(
                "{address} has no SIP password after the move; set one unless the PBX checks the passwords"
            ))
        } else if row.outcome == Outcome::Moves && !self.editor.has_accounts && !row.is_account {
            Some(format!(
                "change the account {address} in billing or the accounts file too, with a new SIP password"
            ))
        } else {
            (!lost.is_empty()).then(|| format!("{address} loses the aliases {}", lost.join(", ")))
        }
    }

    /// Plans the remaining marks, orders the changes so that an alias is free before it is taken, and writes the warnings.
    fn finish(self) {
        let Recorder { editor, catalogue, freed, marks, renames, doubts, plan, .. } = self;
        for (address, mark) in marks {
            let Some(before) = catalogue.person(&address).filter(|person| editor.check_role(person).is_ok())
            else {
                continue;
            };
            let mut person = before.clone();
            mark.apply(&mut person);
            plan.marks.extend(changed((Some(before), person)));
        }
        if !freed.is_empty() {
            for (person, _) in &mut plan.changes {
                if person.addresses.iter().any(|address| freed.contains(address)) {
                    plan.aliases.push((person.address.clone(), person.addresses.clone()));
                    person.addresses.retain(|address| !freed.contains(address));
                }
            }
            plan.changes.sort_by_cached_key(|(person, _)| freed.contains(&person.address));
        }
        let skipped = |waits: bool| -> Vec<String> {
            let rows =
                plan.rows.iter().filter(|row| row.action == RowAction::Skipped.name() && row.waits == waits);
            rows.map(why_skipped).collect()
        };
        let warnings = [
            limited(skipped(true), "wait for a decision"),
            limited(skipped(false), "are skipped"),
            limited(renames, "give an address to another name"),
            limited(doubts, "have such warnings"),
        ];
        plan.warnings.extend(warnings.into_iter().flatten());
    }
}

/// Records the decision that a row describes the holder of its address.
fn confirm(row: &Row, holder: &mut Person) {
    // The decision does not answer the stored row of another source.
    holder.is_sip_login_closed &= holder.waiting.is_some();
    let fingerprint = row.fingerprint();
    if !holder.confirmed_rows.contains(&fingerprint) {
        holder.confirmed_rows.insert(0, fingerprint);
        holder.confirmed_rows.truncate(MAX_CONFIRMED_ROWS);
    }
}
