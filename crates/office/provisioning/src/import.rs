//! The reconciliation: what the rows of a file, of SCIM, of the accounts or of a PBX would change (crates/office/DESIGN.md).
//!
//! [`Importer::plan`] reads the rows (`rows`), finds the person and the number of each row (`matching`, with `comparison` and
//! `ownership`), lists the people without an active row (`absence`), and makes the records (`marks`, `stored_rows`, `records`).

mod absence;
mod comparison;
mod lines;
mod marks;
mod matching;
mod ownership;
mod records;
mod rows;
mod sentences;
mod stored_rows;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use catalogue::succession::{is_extension, is_unpaired_person};
use catalogue::{BadChange, Catalogue, Editor, PersonChange, Tenancy, differences, domain_of};
use placement::PresentityKey;
use proto::v1::{AbsentPerson, ImportRow, Person, PlannedRow, Renumber, RowDecision};

/// The lines that the warnings of one kind name.
const MAX_WARNINGS: usize = 10;
/// In milliseconds.
const DAY: u64 = 24 * 3_600 * 1_000;
/// The digits before the extension in a direct number. `1101` is another extension than `101`.
const MIN_TRUNK_DIGITS: usize = 4;

/// The changes of an import. They are stored in the order of the fields, so that an address is free before it is taken.
#[derive(Debug, Default)]
pub struct ImportPlan {
    /// The former holders of the addresses that successors get.
    pub erasures: Vec<PersonChange>,
    pub renumberings: Vec<Renumber>,
    /// The people who are hidden or blocked, or for whose address a row waits.
    pub marks: Vec<PersonChange>,
    /// The people whom rows add or change.
    pub changes: Vec<PersonChange>,
    /// People who take aliases from others, with all their aliases.
    pub aliases: Vec<(String, Vec<String>)>,

    /// The catalogue as the erasures and the renumberings will leave it. Limits count from there, or each move would count as a new person.
    pub after_moves: Tenancy,
    pub rows: Vec<PlannedRow>,
    pub absent: Vec<AbsentPerson>,
    /// The people who are hidden, moved or erased without an answer.
    pub displaced: usize,
    /// The domains of the tenants in which these people are too many for a plan without a confirmation.
    pub upset_domains: BTreeSet<String>,
    /// There are such domains, or would be if the missing people were hidden.
    pub needs_confirmation: bool,
    /// The main addresses of the people who store the waiting rows.
    pub keepers: Vec<String>,
    pub refused: usize,
    /// Why the first readable row is refused.
    pub refusal: Option<BadChange>,
    /// Possible mistakes in rows that are accepted.
    pub warnings: Vec<String>,
    /// Those of `warnings` that only repeat the question of a row.
    pub repeated_questions: Vec<String>,
    /// The import changes the address of the administrator who sends it.
    pub moves_sender: bool,
    /// Afterwards people without a number stand beside numbers without a person.
    pub may_add_doubles: bool,
    /// Of [`Importer::supply`]: why accounts or their aliases are passed over.
    pub problems: Vec<String>,
    /// The new main addresses, by the former ones.
    moves: BTreeMap<String, String>,
    /// The records that the renumberings are expected to leave, by their new addresses.
    renumbered: BTreeMap<String, Person>,
}

/// What is known about the rows as a whole. The fields without a comment are those of `ImportRequest`.
#[derive(Clone, Debug, Default)]
pub struct ImportOptions {
    pub source: RowSource,
    pub supplier: String,
    pub domain: String,
    pub decisions: Vec<RowDecision>,
    pub is_complete: bool,
    pub hides_missing: bool,
    pub blocks_disabled: bool,
    pub kept: BTreeSet<String>,
    pub is_confirmed: bool,
    pub accepts_new_ids: bool,
    /// The calendar time in milliseconds.
    pub now: u64,
    /// No person of these domains is hidden, moved or erased; see [`Importer::plan_unattended`].
    pub paused_domains: BTreeSet<String>,
    /// Who imports. That person keeps the access that is needed to undo the import.
    pub actor: String,
    /// The addresses of stored lists. Their holders are not erased, because the erasure would remove the list.
    pub lists: BTreeSet<PresentityKey>,
    /// Billing cannot list its accounts, so a known id at a new address may be a second account of the person.
    pub has_no_account_list: bool,
    /// Rows without a supplier, such as those of the demo, describe only the people at their addresses, and move no person.
    pub is_by_address_only: bool,
    /// The complete list of accounts is only a batch, with the accounts of these domains. People of other domains are not missing.
    pub batch_domains: Option<Vec<String>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RowSource {
    #[default]
    File,
    Scim,
    Pbx,
    /// The accounts of billing or the accounts file, imported by an administrator.
    Accounts,
    /// The same accounts, entered by `manager.people_from_accounts`.
    Supply,
    /// The stored rows that wait for an answer.
    Waiting,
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

/// Makes plans with the rights of one editor.
#[derive(Clone, Copy)]
pub struct Importer<'a> {
    pub editor: Editor<'a>,
}

impl Importer<'_> {
    /// Checks all rows against the catalogue and against each other. `new_id` returns random numbers.
    pub fn plan(
        &self,
        rows: Vec<ImportRow>,
        options: &ImportOptions,
        mut new_id: impl FnMut() -> u64,
    ) -> ImportPlan {
        let mut plan = ImportPlan::default();
        let mut rows = rows::read(self.editor, rows, options, &mut plan.warnings);
        rows.iter_mut().for_each(|row| row.new_id = new_id().max(1));
        let tenancy = matching::settle(self.editor, &mut rows, options, &mut plan);
        // The records are made from the catalogue as the erasures and the renumberings will leave it.
        let editor = Editor { tenancy: &tenancy, ..self.editor };
        absence::list(editor, &rows, options, &mut plan);
        records::make(editor, rows, options, &mut plan);
        let erased = plan
            .erasures
            .iter()
            .map(|(person, _)| format!("the former holder of {} is erased, with all data", person.address));
        plan.warnings.extend(limited(erased.collect(), "erase a former holder"));
        if !plan.upset_domains.is_empty() && !options.is_confirmed {
            plan.warnings.push(format!("{}, which needs a confirmation", plan.large_change()));
        }
        if !plan.renumberings.is_empty() {
            plan.warnings.push(
                "people who move keep their roles, rules and forwards; their sessions end, and their past statuses are deleted"
                    .to_owned(),
            );
        }
        if let Some(own) =
            plan.rows.iter().find(|row| !options.actor.is_empty() && row.former_address == options.actor)
        {
            let warning = format!(
                "you move yourself to {}, which ends your session, and your present SIP password may stop working; if you have no other log-in, first invite yourself on your page under People",
                own.address
            );
            plan.warnings.insert(0, warning);
            plan.moves_sender = true;
        }
        if options.source != RowSource::Scim {
            let warnings = absence::emptied_departments(&tenancy, &plan);
            plan.warnings.extend(limited(warnings, "empty a department"));
        }
        plan.may_add_doubles = may_add_doubles(&tenancy, &plan);
        plan.after_moves = tenancy;
        plan
    }

    /// Plans for a source that cannot confirm. Where it would need a confirmation, only the changes that displace no person are made.
    pub fn plan_unattended(
        &self,
        rows: impl Fn() -> Vec<ImportRow>,
        options: &ImportOptions,
        mut new_id: impl FnMut() -> u64,
    ) -> ImportPlan {
        let plan = self.plan(rows(), options, &mut new_id);
        if plan.upset_domains.is_empty() {
            return plan;
        }
        let options = ImportOptions { paused_domains: plan.upset_domains, ..options.clone() };
        let mut paused = self.plan(rows(), &options, new_id);
        let tenants: BTreeSet<_> = options
            .paused_domains
            .iter()
            .filter_map(|domain| self.editor.tenancy.tenant_of(domain))
            .collect();
        paused.problems.splice(..0, tenants.into_iter().map(|tenant| {
            format!("{tenant}: more than a fifth of the people would be hidden, moved or erased within a day; check `vedette ctl --tenant {tenant} people import --from accounts --hide-missing --preview`, and repeat it with --confirm")
        }));
        paused
    }
}

impl ImportOptions {
    /// The `supplier` of a file without the ids of another system. An empty `supplier` would mean `is_by_address_only`.
    pub const OWN_SUPPLIER: &str = "person_id";

    /// Returns whether the import hides a person who has no row.
    fn hides(&self, address: &str) -> bool {
        self.is_complete
            && self.hides_missing
            && !self.spares(address)
            && !self.paused_domains.contains(domain_of(address))
    }

    /// Returns whether a person is neither hidden nor blocked.
    fn spares(&self, address: &str) -> bool {
        let user = address.rsplit_once('@').unwrap_or_default().0;
        address == self.actor || self.kept.contains(address) || self.kept.contains(user)
    }
}

impl ImportPlan {
    /// Says why the plan needs a confirmation.
    pub fn large_change(&self) -> String {
        format!(
            "the import would hide or move {} of the people, which with the other changes of the last day is more than a fifth",
            self.displaced
        )
    }

    /// Returns whether a person is erased, moved or hidden, or a row waits for an address.
    pub fn changes_holders(&self) -> bool {
        !self.erasures.is_empty() || !self.renumberings.is_empty() || !self.marks.is_empty()
    }

    /// Returns whether a person whom this plan erases, moves or marks was written after `version`. `catalogue` is the one from which the
    /// plan was made. Rows that were read before that version would undo the later write.
    pub fn displaces_newer(&self, catalogue: &Catalogue, version: u64) -> bool {
        let marked = self.erasures.iter().chain(&self.marks).map(|(person, _)| &person.address);
        let moved = self.moves.iter().flat_map(|(from, to)| [from, to]);
        let mut holders = marked.chain(moved).filter_map(|address| catalogue.person(address));
        holders.any(|holder| holder.revision > version)
    }

    /// Returns all records that are stored.
    pub fn people(&self) -> impl Iterator<Item = &Person> {
        self.erasures.iter().chain(&self.marks).chain(&self.changes).map(|(person, _)| person)
    }

    /// Returns whether this plan closes the SIP password of its sender, who has no other log-in. `actor` is the name in the audit log.
    pub fn locks_out(&self, tenancy: &Tenancy, actor: &str) -> bool {
        let Some(sender) = tenancy.person_of_account(actor) else { return false };
        let has_other_login = !sender.password_hash.is_empty() || sender.identity.is_some();
        // A move has a warning of its own.
        let mut own = self.people().filter(|person| person.id == sender.id && person.address == actor);
        !has_other_login && own.any(|person| person.is_sip_login_closed)
    }

    /// Skips the new people at addresses that are aliases of accounts, and refuses moves there. `owners` has the main address of each.
    pub fn skip_further(&mut self, owners: &BTreeMap<String, String>) {
        self.changes.retain(|(person, _)| !owners.contains_key(&person.address));
        self.erasures.retain(|(person, _)| !owners.contains_key(&person.address));
        let mut warnings = Vec::new();
        for row in self.rows.iter_mut().filter(|row| row.action == RowAction::Add.name()) {
            let Some(owner) = owners.get(&row.address) else { continue };
            row.action = RowAction::Skipped.name().to_owned();
            row.detail = format!("it is an alias of the account {owner}");
            warnings.push(why_skipped(row));
        }
        // Other moves may depend on such a move, so it cannot be left out of the plan.
        for row in self.rows.iter_mut().filter(|row| !row.former_address.is_empty()) {
            let Some(owner) = owners.get(&row.address) else { continue };
            row.action = RowAction::Refused.name().to_owned();
            row.detail = format!(
                "{} is an alias of the account {owner}: write the main address, or pass the row over",
                row.address
            );
            self.refused += 1;
        }
        self.warnings.extend(limited(warnings, "have aliases of accounts"));
    }

    /// Gives the changes of renumbered people their revisions in a catalogue that has the renumberings. The change of a person whom
    /// another write has changed gets a revision that the log refuses.
    pub fn follow_renumberings(&mut self, catalogue: &Catalogue) {
        for (person, _) in self.marks.iter_mut().chain(&mut self.changes) {
            let Some(expected) = self.renumbered.get(&person.address) else { continue };
            let is_expected =
                |stored: &Person| stored.id == expected.id && differences(stored, expected).is_empty();
            let stored = catalogue.person(&person.address).filter(is_expected);
            person.revision = stored.map_or(u64::MAX, |stored| stored.revision);
        }
    }
}

/// Returns the changes for the `aliases` of a plan.
pub fn alias_changes(catalogue: &Catalogue, aliases: Vec<(String, Vec<String>)>) -> Vec<PersonChange> {
    let changed = |(main, addresses): (String, _)| {
        Some((Person { addresses, ..catalogue.person(&main)? }, vec!["addresses"]))
    };
    aliases.into_iter().filter_map(changed).collect()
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

/// Returns the addresses of the extensions that the address of a direct number may mean, the longest first.
pub fn extensions_in(address: &str) -> impl Iterator<Item = &str> {
    let starts = MIN_TRUNK_DIGITS..address.find('@').unwrap_or_default();
    starts.filter_map(|start| address.get(start..)).filter(|end| is_extension(end))
}

/// Returns whether a plan adds a person without a number to a domain that has a number without a person, or the reverse.
fn may_add_doubles(tenancy: &Tenancy, plan: &ImportPlan) -> bool {
    let mut counts = BTreeMap::new();
    let mut added = plan.changes.iter().map(|(person, _)| person).filter(|person| person.revision == 0);
    added.any(|person| {
        let domain = domain_of(&person.address);
        let (people, entries) =
            *counts.entry(domain).or_insert_with(|| tenancy.catalogue.unpaired_in(&[domain.to_owned()]));
        entries > 0 && is_unpaired_person(person) || people > 0 && tenancy.catalogue.is_unpaired_entry(person)
    })
}

fn why_skipped(row: &PlannedRow) -> String {
    let texts: Vec<_> = [&*row.address, &*row.name].into_iter().filter(|text| !text.is_empty()).collect();
    let verb = if row.waits { "waits for a decision:" } else { "is skipped, because" };
    let whom = if texts.is_empty() { String::new() } else { format!(" ({})", texts.join(", ")) };
    format!("line {}{whom} {verb} {}", row.line, row.detail)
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
