//! Makes the records and the preview from rows whose people are known.

use std::collections::{BTreeMap, BTreeSet};

use catalogue::BadChangeKind::Invalid;
use catalogue::succession::{
    SCIM, confirm, confirm_texts, is_desk, is_name, is_name_of_person, is_other_name, scim_id, set_record,
    supplier_record,
};
use catalogue::{
    BadChange, Catalogue, Continuity, Editor, HIDDEN_BY_LIST, SOURCE_NOTES, changed, is_blocked, names,
    stored_ha1s,
};
use proto::v1::{Addresses, Person, PersonFields, PlannedRow, Provenance, Role, RowStanding, SourceKind};

use super::lines::Lines;
use super::marks::{self, Mark};
use super::ownership::{name_owner, name_rank, number_owner};
use super::rows::{Fate, MatchedBy, Outcome, Row, repeated};
use super::sentences::{self, label, source_name};
use super::{ImportOptions, ImportPlan, RowAction, RowSource, limited, why_skipped};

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

pub(super) fn make(editor: Editor<'_>, rows: Vec<Row>, options: &ImportOptions, plan: &mut ImportPlan) {
    let mut doubts = Vec::new();
    let marks = marks::list(editor, &rows, plan, options, &mut doubts);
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
        let planned = recorder.plan_row(row);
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
    fn plan_row(&mut self, mut row: Row) -> PlannedRow {
        if row.outcome == Outcome::Alias {
            self.settle_alias(&mut row);
        }
        let mut planned = self.preview(&row);
        let is_of_other_request = row.stored.is_some() && self.options.source == RowSource::Scim;
        let result = match row.outcome.clone() {
            Outcome::Refused(bad) => Err(bad),
            Outcome::Describes if row.is_answered() && row.answers.is_same && row.answers.erases => {
                Err(Invalid.because("the row has two decisions, and moves no person", "keep one"))
            }
            Outcome::Unreadable(problem) => Ok((RowAction::Refused, problem)),
            Outcome::Waits(wait) => {
                let question = planned.question.as_ref().map(|question| question.text.clone());
                Ok((
                    RowAction::Skipped,
                    sentences::wait(&wait, &planned.name).or(question).unwrap_or_default(),
                ))
            }
            Outcome::Skipped(skip) => Ok((RowAction::Skipped, sentences::skip(&skip))),
            Outcome::PassedOver => Ok((RowAction::Skipped, "it is passed over on request".to_owned())),
            Outcome::Inactive => Ok(self.inactive(&row)),
            Outcome::Alias => {
                Ok((RowAction::Same, format!("an alias of {}", row.main().unwrap_or_default())))
            }
            Outcome::Open | Outcome::Adds | Outcome::Describes | Outcome::Moves => {
                self.record(row, &mut planned)
            }
        };
        let (action, detail) = result.unwrap_or_else(|bad| {
            let detail = bad.to_string();
            // The row of a waiting user must not prevent a deactivation.
            if is_of_other_request {
                return (RowAction::Skipped, detail);
            }
            self.plan.refusal.get_or_insert(bad);
            (RowAction::Refused, detail)
        });
        self.plan.refused += usize::from(action == RowAction::Refused);
        PlannedRow { action: action.name().to_owned(), detail, ..planned }
    }

    /// Returns the row of the preview, without its action.
    fn preview(&self, row: &Row) -> PlannedRow {
        let address =
            if row.address.is_empty() { row.fields.address.trim_start_matches("sip:") } else { &row.address };
        let stored_name = || Some(self.catalogue.person(row.main().filter(|_| row.stored.is_some())?)?.name);
        let mut planned = PlannedRow {
            line: row.line,
            address: address.to_owned(),
            name: row.fields.name.clone().or_else(stored_name).unwrap_or_default(),
            department: row.fields.department().to_owned(),
            waits: matches!(row.outcome, Outcome::Waits(_)),
            matched_by: row.matched.as_ref().map_or("", |matched| matched.by.name()).to_owned(),
            ..PlannedRow::default()
        };
        if let Some(question) = &row.question {
            planned.holder = label(&question.person.name).to_owned();
            planned.person = question.person.id;
            planned.spares_holder = row.needs_list || question.person.address != row.sent_address();
            planned.question = Some(sentences::question(row, &planned.name, question));
        }
        if let Some((erased, Fate::Erased)) = row.predecessor.as_deref() {
            planned.holder = label(&erased.name).to_owned();
            planned.spares_holder = false;
        }
        planned
    }

    /// The export of a PBX has a row for each extension. The row of an alias describes the person unless another row does.
    fn settle_alias(&mut self, row: &mut Row) {
        let main = row.main().filter(|_| !self.freed.contains(&row.address));
        match main.map(str::to_owned) {
            Some(main) if !self.marks.contains_key(&main) && self.described.insert(main.clone()) => {
                row.outcome = Outcome::Describes
            }
            Some(main) if self.catalogue.person(&row.address).is_some() => {
                row.fields = self.without_account(row, &main)
            }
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
    fn record(&mut self, mut row: Row, planned: &mut PlannedRow) -> Result<(RowAction, String), BadChange> {
        let stored = row.main().and_then(|main| self.catalogue.person(main));
        let mut fields = self.fields_for(&row, stored.as_ref());
        if self.options.source == RowSource::Supply {
            self.leave_out_taken_aliases(&mut fields);
        }
        let (before, mut person) =
            self.editor.edit_after(&self.freed, stored, &fields, row.new_id, Continuity::SamePerson)?;
        self.add_supplier(&row, before.as_ref(), &mut person);
        if let Some(mark) = self.marks.get(&person.address) {
            mark.apply(&mut person);
        }
        self.add_provenance(&row, before.as_ref(), &mut person);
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
        let is_undecided = !row.is_matched_by(MatchedBy::Id) && row.question.is_none();
        if let Some(before) = before
            .as_ref()
            .filter(|before| is_undecided && !is_desk(before) && is_other_name(&before.name, &person.name))
        {
            planned.holder.clone_from(&before.name);
            self.renames.push(format!(
                "line {}: {} changes from {} to {}, and keeps forwards, rules, history, mail address and registered phones; if that is another person, answer \"different\" in the preview, or erase the entry and import again",
                row.line, person.address, before.name, person.name
            ));
        }
        planned.address.clone_from(&person.address);
        planned.name.clone_from(&person.name);
        planned.department.clone_from(&person.department);
        planned.person = scim_id(&person).filter(|_| row.is_scim()).unwrap_or(person.id);
        let mut details = Vec::new();
        if let Some(matched) = row.matched.take().filter(|_| row.outcome == Outcome::Moves) {
            details.push(format!("moves from {}", matched.address));
            planned.former_address = matched.address;
        }
        details.extend(row.predecessor.as_deref().map(|(former, fate)| match fate {
            Fate::Erased => format!("erases {}", label(&former.name)),
            Fate::Unseated => format!("{} stays without a number", label(&former.name)),
            Fate::Merged => "is merged with the entry of this number".to_owned(),
        }));
        let is_new = before.is_none();
        match changed((before, person)) {
            // An administrator sees nothing of these notes, so the row counts as unchanged.
            Some(change) if change.1 == [SOURCE_NOTES] => self.plan.marks.push(change),
            Some((person, fields)) => {
                details.extend(fields.iter().map(|field| (*field).to_owned()));
                self.plan.changes.push((person, fields));
            }
            None => {}
        }
        let action = match details.len() {
            _ if is_new => RowAction::Add,
            0 => RowAction::Same,
            _ => RowAction::Change,
        };
        Ok((action, details.join(", ")))
    }

    /// Returns the fields of a row that apply to its person.
    fn fields_for(&mut self, row: &Row, stored: Option<&Person>) -> PersonFields {
        let mut fields = row.fields.clone();
        row.main().unwrap_or(&row.address).clone_into(&mut fields.address);
        if !row.is_scim() && stored.is_some_and(|stored| stored.addresses.contains(&row.address)) {
            fields = self.without_account(row, &fields.address);
        } else if !row.address.is_empty() && fields.address != row.sent_address() {
            // The password belongs to the number in the row.
            fields.sip_password = None;
            fields.ha1 = None;
            fields.login = None;
        }
        let Some(stored) = stored else { return fields };
        // A leaver keeps the name, so that a return under another name is noticed, in whichever order SCIM sends the two.
        let keeps_name = !row.owns_name(stored) || row.deactivates();
        fields.name.take_if(|name| {
            is_name_of_person(&stored.name) && (keeps_name || !name.is_empty() && !is_name(name))
        });
        fields.email.take_if(|_| keeps_name && !stored.email.is_empty());
        fields.department.take_if(|_| !row.owns_department(stored));
        // The identity provider does not repeat a block, and a PBX still has the leaver's extension as enabled.
        if !row.is_scim() && is_blocked(stored) && fields.is_blocked == Some(false) {
            let mut effect = "is unblocked";
            if supplier_record(stored, SCIM).is_some() {
                fields.is_blocked = None;
                effect = "stays blocked, because a file does not unblock a user of SCIM";
            }
            self.doubts.push(format!("line {}: {} {effect}", row.line, stored.address));
        }
        if row.restores_user(stored) {
            fields.is_blocked.get_or_insert(false);
        }
        if stored.is_missing && row.brings_back(self.editor, stored) && fields.addresses.is_none() {
            let is_free =
                |alias: &&String| self.catalogue.person(alias).is_none() && !self.lines.contains(alias);
            let aliases = stored.former_addresses.iter().filter(is_free).chain(&stored.addresses);
            fields.addresses = Some(Addresses { addresses: aliases.cloned().collect() });
        }
        fields
    }

    /// Returns the texts in the row of an alias. Its account and its addresses are those of the extension.
    fn without_account(&mut self, row: &Row, main: &str) -> PersonFields {
        let fields = &row.fields;
        if fields.is_blocked() || fields.sip_password.is_some() || fields.ha1.is_some() || row.gives_role() {
            self.doubts.push(format!(
                "line {}: the password, the block and the role of an alias are left out; set them for {main}",
                row.line
            ));
        }
        let mut texts = PersonFields { address: main.to_owned(), ..PersonFields::default() };
        for field in catalogue::PERSON_TEXTS {
            if let Some(text) = (field.typed)(fields).filter(|text| !text.is_empty()) {
                (field.set_typed)(&mut texts, text.to_owned());
            }
        }
        texts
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
    fn add_supplier(&self, row: &Row, before: Option<&Person>, person: &mut Person) {
        set_record(person, &row.record);
        if let Some(record) =
            person.suppliers.iter_mut().find(|record| row.is_scim() && record.supplier == SCIM)
        {
            if record.resource_id == person.id {
                record.resource_id = 0;
            } else if row.record.resource_id == 0 && self.catalogue.with_scim_person(person.id).is_some() {
                // A successor has taken over the `id` of this person.
                record.resource_id = row.new_id;
            }
        }
        if before.is_some_and(|before| row.brings_back(self.editor, before))
            && (row.is_account() || !person.is_supplied)
        {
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

    /// Records what later rows need to know: the owners of the name and the number, the other names, and the answer.
    fn add_provenance(&self, row: &Row, before: Option<&Person>, person: &mut Person) {
        let mut provenance = person.provenance.clone().unwrap_or_default();
        if (row.has_name() || row.is_removal)
            && row.owns_name(person)
            && name_rank(row.kind) != name_owner(person)
        {
            provenance.set_named_by(name_rank(row.kind));
        }
        if before.is_some_and(|before| is_other_name(&before.name, &person.name)) {
            provenance.set_named_by(row.kind);
        }
        let owner = number_owner(self.editor, person);
        let has_phones = row.is_account() || row.kind == SourceKind::Pbx && owner != SourceKind::Accounts;
        let has_number = row.has_number() && row.sent_address() == person.address;
        if has_number
            && owner != row.kind
            && (row.takes_address()
                || has_phones
                || owner == SourceKind::Unknown && before.is_some_and(is_desk))
        {
            provenance.set_numbered_by(row.kind);
        }
        if row.is_scim()
            && (row.unapplied.is_some() || row.asks_to_move(self.editor, person))
            && row.has_number()
        {
            row.sent_address().clone_into(&mut provenance.unapplied_address);
        } else if provenance.unapplied_address == person.address
            || row.is_scim() && provenance.unapplied_address != row.address
        {
            provenance.unapplied_address.clear();
        }
        if row.is_scim() {
            provenance.leaver_id_hash = before.filter(|_| row.deactivates()).map_or(0, marks::leaver_id_hash);
        }
        if row.displaces_unasked() && !self.options.is_confirmed {
            provenance.displaced_at = self.options.now;
        }
        if let Some(before) = before.filter(|before| before.id == person.id && !row.deactivates()) {
            // Also after an answer, which may have been about the number while the new name was still to come.
            if row.brings_back(self.editor, before) {
                provenance.returned_at = self.options.now;
            }
            confirm_texts(person, &before.name, &before.email);
            confirm_texts(person, row.fields.name(), row.fields.email());
        }
        if row.is_answered() {
            confirm(person, row.fingerprint());
            if let Some(question) = row.question.as_ref().filter(|_| row.unapplied.is_some()) {
                confirm(person, row.fingerprint_beside(&question.person));
            }
            // The answer does not settle the stored row of another source.
            let keeps_desk =
                row.answers.is_same && row.outcome == Outcome::Describes && person.waiting.is_none();
            person.is_sip_login_closed &= !(keeps_desk && row.address == person.address);
        }
        person.provenance = Some(provenance).filter(|provenance| *provenance != Provenance::default());
    }

    /// Returns what may be a mistake in an accepted row.
    fn doubt(&self, row: &Row, before: Option<&Person>, person: &Person) -> Option<String> {
        let address = &person.address;
        if row.answers.denies() && row.question.is_none() {
            return Some("the decision has no effect, because the row needs none".to_owned());
        }
        if let Some(holder) = row
            .unapplied
            .as_ref()
            .filter(|_| row.has_number())
            .and_then(|number| self.catalogue.person(number))
        {
            let owner = source_name(number_owner(self.editor, &holder));
            return Some(format!(
                "{address} does not get {}, which {} has in {owner}; change it there",
                holder.address,
                label(&holder.name)
            ));
        }
        let Some(before) = before else {
            if let Some(namesake) = row.namesake.as_ref().filter(|_| row.question.is_none()) {
                return Some(format!(
                    "{address} is a second person beside {} ({}); merge entries that are one person; a mail address, an id or a complete list shows who is who",
                    person.name, namesake.address
                ));
            }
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
        } else if row.outcome == Outcome::Describes && row.asks_to_move(self.editor, before) {
            let owner = source_name(number_owner(self.editor, before));
            Some(format!(
                "{address} does not move to {}, because the number comes from {owner}; change it there, or answer \"same\" if that source is not used any more",
                row.address
            ))
        } else if row.has_other_name(before) && before.name == person.name {
            let owner = source_name(name_owner(before));
            Some(format!(
                "{address} keeps the name {}, which comes from {owner}; change it there",
                before.name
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
        } else if row.leaves_number() && self.editor.has_accounts && stored_ha1s(person).is_empty() {
            Some(format!(
                "{address} has no SIP password after the move; set one unless the PBX checks the passwords"
            ))
        } else if row.outcome == Outcome::Moves && !self.editor.has_accounts && !row.is_account() {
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
            if mark.waiting.is_some() && person.waiting.is_some() {
                plan.keepers.push(address);
            }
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
        plan.repeated_questions = limited(skipped(true), "wait for a decision");
        let warnings = [
            plan.repeated_questions.clone(),
            limited(skipped(false), "are skipped"),
            limited(renames, "give an address to another name"),
            limited(doubts, "have such warnings"),
        ];
        plan.warnings.extend(warnings.into_iter().flatten());
    }
}
