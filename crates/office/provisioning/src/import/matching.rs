//! Finds the person of each row, and decides who keeps, changes and loses an address.
//!
//! `cleaning` corrects values, `rule` compares one row with the people, `namesakes` proposes people whom the rule does not find, and
//! `moves` plans the new addresses. This file orders those steps, so that only one row describes a person.

mod cleaning;
mod level_3;
mod moves;
mod namesakes;
mod rule;

use std::collections::{BTreeMap, BTreeSet};

use catalogue::BadChangeKind::Conflict;
use catalogue::succession::{SCIM, UNNAMED, has_id, id_key, is_name, is_other_name, supplier_record};
use catalogue::{Catalogue, Editor, Tenancy, covers, domain_of, is_blocked};
use proto::v1::{Person, RowChoice};

use super::lines::Lines;
use super::rows::{Match, MatchedBy, Outcome, Row};
use super::{ImportOptions, ImportPlan, RowSource, limited};

const NEEDS_LIST: &str =
    "has this address, and other rows of the list matter; decide the row with its file, or with the accounts";
const BOTH_DECISIONS: &str = "decide both: the same person, and replace the holder";

struct Matcher<'a> {
    editor: Editor<'a>,
    catalogue: &'a Catalogue,
    options: &'a ImportOptions,
    /// For the domain of each row, the covered domains of its tenant.
    domains: BTreeMap<String, Vec<String>>,
    /// The line of the row that describes or may describe a person, by the person's main address before the import.
    described: Lines,
    erased: BTreeMap<String, Person>,
    /// The compared form of the id, the domain and billing's tenant of each supplied account.
    listed_ids: BTreeSet<(String, String, String)>,
    /// The ids that level 3 has stored without their supplier are those of this list.
    has_ids_of_level_3: bool,
}

/// Gives every row its outcome, and the plan its erasures and renumberings. Returns the catalogue after these.
pub(super) fn settle(
    editor: Editor<'_>,
    rows: &mut [Row],
    options: &ImportOptions,
    plan: &mut ImportPlan,
) -> Tenancy {
    let tenancy = editor.tenancy;
    let mut matcher = Matcher {
        editor,
        catalogue: &tenancy.catalogue,
        options,
        domains: BTreeMap::new(),
        described: Lines::default(),
        erased: BTreeMap::new(),
        listed_ids: BTreeSet::new(),
        has_ids_of_level_3: false,
    };
    // A stored row comes without the list that has made it wait.
    matcher.has_ids_of_level_3 = options.source == RowSource::Waiting
        || options.source == RowSource::File && matcher.repeats_ids_of_level_3(rows);
    if options.source == RowSource::Supply {
        let key = |row: &Row| {
            (id_key(UNNAMED, &row.record.id), row.domain.clone(), row.fields.billing_tenant().to_owned())
        };
        matcher.listed_ids = rows.iter().filter(|row| !row.record.id.is_empty()).map(key).collect();
    }
    matcher.match_rows(rows, plan);

    // The better match wins, whatever the order of the lines. All rows claim their people before any row erases a holder.
    matcher.settle_by_keys(rows, |row| !row.has_other_name);
    for row in
        rows.iter_mut().filter(|row| row.outcome == Outcome::Open && row.is_matched_by(MatchedBy::Address))
    {
        if row.is_plain && !row.has_other_name && !matcher.described.contains(&row.address) {
            row.outcome = matcher.settle_by_address(row);
        }
    }
    matcher.propose_moves(rows);
    matcher.settle_by_keys(rows, |row| row.has_other_name);
    for row in rows.iter().filter(|row| row.outcome == Outcome::PassedOver) {
        if let Some(main) = row.main().filter(|main| *main != row.address) {
            matcher.described.insert_if_absent(main.to_owned(), row.line);
        }
    }
    for row in rows.iter_mut().filter(|row| row.outcome == Outcome::Open) {
        row.outcome = matcher.settle_by_address(row);
    }
    plan.warnings.extend(limited(matcher.settle_namesakes(rows), "add a namesake"));
    for row in rows.iter_mut() {
        match row.outcome {
            Outcome::Moves => matcher.clear_target(row),
            Outcome::Waits(_) if row.is_matched_by(MatchedBy::Proposal) => matcher.name_holder(row),
            Outcome::Inactive => matcher.settle_inactive(row),
            _ => {}
        }
        if options.source != RowSource::Waiting && !(row.is_plain && row.describes()) {
            let has_other_row = matcher.described.get(&row.address).is_some_and(|line| line != row.line);
            row.needs_list = has_other_row || row.asks_about_other;
        }
    }
    let after = matcher.renumber(rows, plan);
    let erasure = |person| (Person { erasure: 1, ..person }, vec!["holder"]);
    plan.erasures = matcher.erased.into_values().map(erasure).collect();
    after
}

impl Matcher<'_> {
    /// Finds the person of each row, and corrects the values that do not fit the people.
    fn match_rows(&mut self, rows: &mut [Row], plan: &mut ImportPlan) {
        let tenancy = self.editor.tenancy;
        let shared_ids = find_shared(rows, |row| {
            let id = Some(&row.record.id).filter(|id| !id.is_empty())?;
            let scope =
                if row.is_account { Some(row.domain.as_str()) } else { tenancy.tenant_of(&row.domain) };
            Some((id_key(&row.record.supplier, id), (scope, row.fields.billing_tenant())))
        });
        let shared_mails = find_shared(rows, |row| {
            let mail = Some(row.fields.email()).filter(|mail| !mail.is_empty())?;
            Some((mail, tenancy.tenant_of(&row.domain)))
        });
        let name_words = self.name_words(rows);
        let mut renamed = BTreeMap::new();
        let mut warnings = Vec::new();
        for (place, row) in rows.iter_mut().enumerate() {
            row.shares_id = shared_ids[place];
            row.shares_mail = shared_mails[place];
            if self.options.source == RowSource::Waiting {
                let stored = self.holder(&row.address).and_then(|holder| holder.waiting);
                row.needs_list = stored.is_some_and(|stored| stored.needs_list);
            }
            self.add_domain(&row.domain);
            self.drop_foreign_voicemail(row, &name_words);
            self.choose_domain(row);
            self.replace_reported_number(row);
            if let Some(person) = self.match_row(row) {
                let is_identified = row.outcome == Outcome::Open && row.is_matched_by(MatchedBy::Id);
                if is_identified && is_other_name(&person.name, row.fields.name()) {
                    renamed.insert(person.address, place);
                }
            } else if row.shares_id || row.shares_mail {
                let what = if row.shares_id { MatchedBy::Id } else { MatchedBy::Mail }.name();
                warnings.push(format!("line {}: another line has the same {what}; if both are one person, make one address an alias", row.line));
            }
        }
        plan.warnings.extend(limited(warnings, "share an id or a mail address"));
        self.keep_second_extensions(rows);
        let misplaced = limited(self.drop_misplaced_ids(rows, &renamed), "have misplaced ids");
        plan.problems.extend_from_slice(&misplaced);
        plan.warnings.extend(misplaced);
        plan.warnings.extend(limited(self.restore_extensions(rows), "are read as stored extensions"));
    }

    fn match_row(&self, row: &mut Row) -> Option<Person> {
        row.matched = None;
        let (person, by) = self.person_of(row)?;
        row.matched = Some(Match { address: person.address.clone(), by });
        row.is_plain = row.address == person.address && self.doubt(row, &person, by).is_none();
        // A registration enters a person without a name, who may double a colleague.
        let gives_name = by == MatchedBy::Address && !is_name(&person.name) && is_name(row.fields.name());
        row.has_other_name = (gives_name || is_other_name(&person.name, row.fields.name()))
            && !rule::is_proved(row, &person, by);
        Some(person)
    }

    /// Settles the chosen rows that are matched by id, and then those that are matched by mail address.
    fn settle_by_keys(&mut self, rows: &mut [Row], is_chosen: impl Fn(&Row) -> bool) {
        let inactive =
            rows.iter().filter(|row| row.outcome == Outcome::Inactive && row.is_matched_by(MatchedBy::Id));
        let inactive: BTreeSet<_> = inactive.filter_map(Row::main).map(str::to_owned).collect();
        for by in [MatchedBy::Id, MatchedBy::Mail] {
            for row in rows
                .iter_mut()
                .filter(|row| row.outcome == Outcome::Open && row.is_matched_by(by) && is_chosen(row))
            {
                if by == MatchedBy::Id || row.main().is_some_and(|main| !inactive.contains(main)) {
                    self.settle_identified(row);
                }
            }
        }
    }

    /// Settles a row that is matched by id or mail address, unless a better row describes its person.
    fn settle_identified(&mut self, row: &mut Row) {
        let Some(Match { address: main, by }) = row.matched.clone() else { return };
        if self.described.contains(&main) {
            return;
        }
        if row.is_plain && !row.has_other_name {
            row.outcome = Outcome::Describes;
            self.described.insert(main, row.line);
            return;
        }
        let Some(person) = self.catalogue.person(&main) else { return };
        // An extension of SCIM names no domain, so it is in the domain of its person.
        if self.options.source == RowSource::Scim
            && let Some((user, _)) = row.address.rsplit_once('@')
        {
            row.address = format!("{user}@{}", domain_of(&main));
            row.fields.address.clone_from(&row.address);
        }
        let doubt = self.doubt(row, &person, by);
        // The preview warns of another name also if the row does not wait, and offers this decision.
        let is_denied = row.has_other_name && row.choice == RowChoice::Successor;
        let Some(doubt) = doubt.or(is_denied.then_some("has another name")) else {
            row.outcome = self.describe(row, &person);
            return;
        };
        self.ask(row, &person, &format!("({main}) has this {}, and {doubt}", by.name()));
        if row.choice != RowChoice::Successor {
            self.described.insert(main, row.line);
        }
    }

    /// Applies the decision whether a row describes a person, or lets the row wait. The outcome for a new person stays as it is.
    fn ask(&mut self, row: &mut Row, person: &Person, reason: &str) {
        row.asks_about_other |= row.address != person.address;
        let can_add = row.asks_about_other
            && self.options.source != RowSource::Scim
            && self.holder(&row.address).is_none();
        let hint = if can_add { "; if you decide on a new person, both people are kept" } else { "" };
        let waiting = waits(row, person, &format!("{reason}{hint}"));
        row.outcome = match row.choice {
            RowChoice::Successor => return,
            RowChoice::SamePerson => self.describe(row, person),
            _ => waiting,
        };
        let by = if row.asks_about_other { MatchedBy::Proposal } else { MatchedBy::Address };
        row.matched = Some(Match { address: person.address.clone(), by });
    }

    /// Returns the outcome of a row whose person is certain.
    fn describe(&mut self, row: &Row, person: &Person) -> Outcome {
        self.described.insert(person.address.clone(), row.line);
        // The next list of accounts would undo the move.
        let follows_account = person.is_supplied && !person.is_missing && !person.supplier_id.is_empty();
        if !self.moves(row, person) {
            Outcome::Describes
        } else if follows_account && !row.is_account && !self.editor.has_accounts {
            Outcome::Skipped(format!(
                "billing or the accounts file decides by its person id who has {}; change the extension there",
                person.address
            ))
        } else {
            Outcome::Moves
        }
    }

    /// Returns `Open` if the outcome depends on whether the holder of the address moves away.
    fn settle_by_address(&mut self, row: &mut Row) -> Outcome {
        let mut holder = row.matched.take().and_then(|_| self.by_address(row));
        let is_shared = !row.is_extension && holder.as_ref().is_some_and(|holder| self.has_own_row(holder));
        // The reader of a file removes shared numbers, so the holder's row has another number: the desk may have a new user.
        if is_shared
            && self.options.source == RowSource::File
            && let Some(holder) = self.holder(&row.address)
        {
            let waiting = waits(
                row,
                &holder,
                "has this address and another row; change that person's extension first, or decide this row as a new person without the number",
            );
            if row.choice != RowChoice::Successor {
                return waiting;
            }
        }
        if (is_shared || row.address.is_empty())
            && let Ok(other) = self.editor.address(&row.other_address)
        {
            row.shared_number = is_shared.then(|| row.address.clone());
            row.address = other.to_string();
            holder = self.by_address(row);
        }
        let Some(holder) = holder else {
            if row.address.is_empty() {
                return Outcome::Skipped(
                    "it has no number of its own, and no person has its id or mail address".to_owned(),
                );
            }
            return Outcome::Adds;
        };
        let doubt = self.doubt(row, &holder, MatchedBy::Address);
        let is_renamed = is_other_name(&holder.name, row.fields.name());
        let is_described = self.described.contains(&holder.address);
        let matched = Some(Match { address: holder.address.clone(), by: MatchedBy::Address });
        if holder.address != row.address {
            if is_renamed || !is_described && doubt.is_some() {
                return Outcome::Adds;
            }
            row.matched = matched;
            return Outcome::Alias;
        }
        if is_described {
            return Outcome::Open;
        }
        if row.needs_list {
            return waits_without_question(row, &holder, NEEDS_LIST);
        }
        if row.asks_about_other && (doubt.is_some() || is_renamed) {
            let reason = format!(
                "has this address; if {} moves here, {BOTH_DECISIONS}; otherwise move or erase the holder first",
                row.holder
            );
            return waits_without_question(row, &holder, &reason);
        }
        // A repeated import finds the successor at the address, and must not erase that person too.
        if (doubt.is_some() || is_renamed) && self.is_successor(row, &holder) {
            return self.erase(row, holder).unwrap_or(Outcome::Adds);
        }
        row.matched = matched;
        let outcome = match doubt {
            _ if row.choice == RowChoice::SamePerson => {
                row.holder = label(&holder).to_owned();
                Outcome::Describes
            }
            Some(doubt) => return waits(row, &holder, &format!("has this address, and {doubt}")),
            None if holder.is_missing && is_renamed => Outcome::Resets,
            None => Outcome::Describes,
        };
        self.described.insert(holder.address, row.line);
        outcome
    }

    /// SCIM sends each row alone, so the stored record stands for the row. An inactive user shares no number.
    fn has_own_row(&self, person: &Person) -> bool {
        self.described.contains(&person.address)
            || self.options.source == RowSource::Scim
                && supplier_record(person, SCIM).is_some()
                && !is_blocked(person)
    }

    /// The disabled account of a leaver often still has the number that the successor has by now.
    fn settle_inactive(&self, row: &mut Row) {
        let Some(person) = row.main().and_then(|main| self.holder(main)) else { return };
        let is_other =
            has_other_id(row, &person) || row.is_matched_by(MatchedBy::Address) && !self.agrees(row, &person);
        if is_other || self.described.contains(&person.address) {
            row.matched = None;
        }
    }

    /// Returns whether nothing in a row contradicts a person.
    fn agrees(&self, row: &Row, person: &Person) -> bool {
        !is_other_name(&person.name, row.fields.name())
            && !has_other_id(row, person)
            && !rule::has_other_mail(row, person)
    }

    /// Plans the erasure of a former holder. Returns the outcome of the row if the erasure is refused.
    fn erase(&mut self, row: &mut Row, holder: Person) -> Option<Outcome> {
        if let Err(bad) = self.editor.check_role(&holder) {
            return Some(Outcome::Refused(bad));
        }
        if holder.address == self.options.actor {
            return Some(Outcome::Refused(Conflict.because(
                format!("{} is your own address, and a new person there would erase you", holder.address),
                "change your extension first, or let another administrator decide",
            )));
        }
        if self.options.lists.contains(holder.address.as_str()) {
            return Some(Outcome::Refused(Conflict.because(
                format!(
                    "{} has a new holder and is a list, which the erasure of the former holder would remove",
                    holder.address
                ),
                "store the list under another address, and remove it here",
            )));
        }
        row.holder = label(&holder).to_owned();
        row.erases = true;
        self.erased.insert(holder.address.clone(), holder);
        None
    }

    /// Returns the person with this main address, unless the person is being erased.
    fn holder(&self, address: &str) -> Option<Person> {
        self.catalogue.person(address).filter(|person| person.address == address && person.erasure == 0)
    }

    fn domains_of(&self, row: &Row) -> &[String] {
        self.domains.get(&row.domain).map(Vec::as_slice).unwrap_or_default()
    }

    fn add_domain(&mut self, domain: &str) {
        if !self.domains.contains_key(domain) {
            let Editor { tenancy, rights, .. } = self.editor;
            let mut domains =
                tenancy.tenant_of(domain).map(|tenant| tenancy.domains_of(tenant)).unwrap_or_default();
            domains.retain(|domain| covers(rights, domain));
            self.domains.insert(domain.to_owned(), domains);
        }
    }
}

/// Returns for each row whether it is open, and another open row has the same text in the same scope.
fn find_shared<'a, Text: AsRef<str> + Ord, Scope: Ord>(
    rows: &'a [Row],
    value_of: impl Fn(&'a Row) -> Option<(Text, Scope)>,
) -> Vec<bool> {
    let mut values = Vec::with_capacity(rows.len());
    for (place, row) in rows.iter().enumerate().filter(|(_, row)| row.outcome == Outcome::Open) {
        if let Some((text, scope)) = value_of(row) {
            // With the hash in front, the sort reads only the texts that are equal.
            let hash = placement::hash(text.as_ref().as_bytes());
            values.push(((hash, text, scope), place));
        }
    }
    values.sort_unstable();
    let mut is_shared = vec![false; rows.len()];
    for equal in values.chunk_by(|one, next| one.0 == next.0).filter(|equal| equal.len() > 1) {
        for (_, place) in equal {
            is_shared[*place] = true;
        }
    }
    is_shared
}

pub(super) fn has_other_id(row: &Row, person: &Person) -> bool {
    has_id(person, &row.record.supplier, &row.record.id) == Some(false)
}

pub(super) fn is_extension(address: &str) -> bool {
    address.split_once('@').is_some_and(|(user, _)| user.bytes().all(|byte| byte.is_ascii_digit()))
}

fn waits(row: &mut Row, holder: &Person, reason: &str) -> Outcome {
    row.holder = label(holder).to_owned();
    Outcome::Waits(format!("{} {reason}", row.holder))
}

/// Returns the outcome of a row that no decision can settle.
fn waits_without_question(row: &mut Row, holder: &Person, reason: &str) -> Outcome {
    row.holder.clear();
    Outcome::Waits(format!("{} {reason}", label(holder)))
}

fn label(person: &Person) -> &str {
    if person.name.is_empty() { "a person without a name" } else { &person.name }
}
