//! The rows that wait are stored, because billing and SCIM have no preview in which an administrator could answer.
//!
//! A person stores at most one row, and is its *keeper*. The first row stays, because an answer names only an address, and must find the
//! row that the administrator has seen. A row without a place is stored when it comes again.

use std::collections::{BTreeMap, BTreeSet};

use catalogue::succession::{SCIM, scim_id, supplier_record, waiting_key};
use catalogue::{Editor, covers, domain_of};
use proto::v1::{ImportRow, Person, PersonFields, StoredQuestion, SupplierRecord, WaitingRow};

use super::rows::{Outcome, Row, Wait, kind_of, supplier_of};
use super::{ImportOptions, RowSource};
use crate::scim_users::is_inactive;

/// The waiting moves that one request of SCIM completes.
const MAX_CHAIN: usize = 50;

pub(super) struct StoredRow {
    /// The main address of the keeper.
    pub keeper: String,
    pub row: WaitingRow,
}

/// Returns the stored rows that are planned together with the rows of a request.
pub(super) fn to_plan(editor: Editor<'_>, typed: &[ImportRow], options: &ImportOptions) -> Vec<Row> {
    match (options.source, typed) {
        (RowSource::Waiting, _) => all(editor, &options.domain),
        (RowSource::Scim, [user]) => chain(editor, user.person),
        _ => Vec::new(),
    }
}

/// Returns what each keeper stores after the import, as far as that may change. Warns of each question that finds no place.
pub(super) fn changes(
    editor: Editor<'_>,
    rows: &[Row],
    options: &ImportOptions,
    warnings: &mut Vec<String>,
) -> BTreeMap<String, Option<WaitingRow>> {
    let mut changes: BTreeMap<_, _> =
        withdrawn(editor, rows, options).into_iter().map(|keeper| (keeper, None)).collect();
    let mut waiting: Vec<_> = rows.iter().filter(|row| row.waits()).collect();
    // A question gets its place before the rows that only depend on it.
    waiting.sort_by_key(|row| row.outcome != Outcome::Waits(Wait::Answer));
    for row in waiting {
        // Of a stored row that is applied without its number, only the number goes on waiting.
        let unchanged = row.stored.as_ref().filter(|_| row.unapplied.is_none());
        let stored = unchanged.map_or_else(|| to_store(row), |stored| stored.row.clone());
        let is_free = |address: &&str| {
            let keeper = editor.tenancy.catalogue.person(address).filter(|keeper| keeper.address == *address);
            keeper.is_some_and(|keeper| changes.get(*address).unwrap_or(&keeper.waiting).is_none())
        };
        let former = unchanged.map(|stored| stored.keeper.as_str());
        let asked = row.question.as_ref().map(|question| question.person.address.as_str());
        if let Some(keeper) =
            [former, asked, Some(row.sent_address()), row.main()].into_iter().flatten().find(is_free)
        {
            changes.insert(keeper.to_owned(), Some(stored));
        } else if let Some(asked) = asked {
            warnings.push(format!(
                "line {}: this question is not stored, because another one about {asked} is open; decide the line in this import, or import it again after that answer",
                row.line
            ));
        }
    }
    changes
}

/// Returns the stored rows of one domain or, if `domain` is empty, of all covered domains. Of two rows about one address or one person,
/// the second follows after the answer to the first.
fn all(editor: Editor<'_>, domain: &str) -> Vec<Row> {
    let covered = editor.tenancy.served().covered(editor.rights);
    let domains = covered.iter().filter(|own| domain.is_empty() || *own == domain);
    let keepers = domains.flat_map(|domain| editor.tenancy.catalogue.with_waiting_row(domain, None));
    let mut rows: Vec<_> = keepers.filter_map(|keeper| restored(editor, keeper)).collect();
    // A row without a number is about the holder of the address, for whom the other row may only wait.
    rows.sort_by(|one, other| (&one.address, one.has_number()).cmp(&(&other.address, other.has_number())));
    rows.dedup_by(|one, other| one.address == other.address);
    let mut people = BTreeSet::new();
    rows.retain(|row| {
        row.stored_question().is_none_or(|question| question.person == 0 || people.insert(question.person))
    });
    for (line, row) in (1..).zip(&mut rows) {
        row.line = line;
    }
    rows
}

/// Returns the user who waits for the number of a user of SCIM, the user who waits for that user's number, and so on. SCIM sends one user
/// at a time, and could otherwise not swap two numbers.
fn chain(editor: Editor<'_>, first: u64) -> Vec<Row> {
    let mut rows = Vec::new();
    let mut seen = BTreeSet::from([0, first]);
    let mut user = first;
    while rows.len() < MAX_CHAIN
        && let Some(keeper) = editor.tenancy.catalogue.with_scim_person(user)
        && let Some(row) = restored(editor, keeper).filter(|row| seen.insert(row.record.resource_id))
    {
        user = row.record.resource_id;
        rows.push(row);
    }
    rows
}

fn restored(editor: Editor<'_>, keeper: Person) -> Option<Row> {
    let stored = keeper.waiting.clone()?;
    let mut record = stored.record.clone().unwrap_or_default();
    let mut question = stored.question.clone().unwrap_or_default();
    // Level 4 has stored a row at the holder of its address, and named a user of SCIM by the user name.
    if stored.question.is_none() {
        let mut users = editor.tenancy.catalogue.with_user_name(&record.user_name);
        let user = users
            .find(|user| record.supplier == SCIM && domain_of(&user.address) == domain_of(&keeper.address));
        record.resource_id = user.as_ref().and_then(scim_id).unwrap_or_default();
        question.unblocks = scim_id(&keeper) == Some(record.resource_id);
        question.is_extension = true;
        question.address.clone_from(&keeper.address);
    }
    // An answer needs an address to name the row.
    if question.address.is_empty() {
        question.address.clone_from(&keeper.address);
        question.other_address.clone_from(&keeper.address);
    }
    let given = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    let fields = PersonFields {
        address: question.address.clone(),
        name: given(&stored.name),
        department: given(&stored.department),
        email: given(&stored.email),
        billing_tenant: given(&keeper.billing_tenant),
        is_blocked: is_inactive(&record).then_some(true).or(question.unblocks.then_some(false)),
        ..PersonFields::default()
    };
    Some(Row {
        fields,
        domain: domain_of(&question.address).to_owned(),
        address: question.address,
        other_address: question.other_address,
        kind: kind_of(editor, &record.supplier),
        record,
        is_extension: question.is_extension,
        stored: Some(Box::new(StoredRow { keeper: keeper.address, row: stored })),
        ..Row::default()
    })
}

fn to_store(row: &Row) -> WaitingRow {
    let person = row.matched.as_ref().map(|matched| matched.id);
    let address = row.sent_address().to_owned();
    // The rest of such a row is applied already, and would later undo newer changes.
    if row.unapplied.is_some() && row.is_scim() {
        let person = person.unwrap_or(row.new_id);
        let resource_id = if row.record.resource_id == 0 { person } else { row.record.resource_id };
        return WaitingRow {
            record: Some(SupplierRecord {
                supplier: SCIM.to_owned(),
                resource_id,
                ..SupplierRecord::default()
            }),
            question: Some(StoredQuestion {
                address,
                is_extension: true,
                person,
                ..StoredQuestion::default()
            }),
            ..WaitingRow::default()
        };
    }
    WaitingRow {
        name: row.fields.name().to_owned(),
        department: row.fields.department().to_owned(),
        email: row.fields.email().to_owned(),
        record: Some(row.record.clone()),
        needs_list: row.needs_list,
        question: Some(StoredQuestion {
            address,
            other_address: row.other_address.clone(),
            is_extension: row.is_extension,
            person: person.unwrap_or_default(),
            unblocks: row.fields.is_blocked == Some(false) || row.blocks_while_waiting(),
        }),
    }
}

/// Returns the keepers of the stored rows that are planned, or that newer rows of their source replace. An answer would otherwise apply such
/// a row over newer data.
fn withdrawn(editor: Editor<'_>, rows: &[Row], options: &ImportOptions) -> Vec<String> {
    let tenancy = editor.tenancy;
    let catalogue = &tenancy.catalogue;
    let mut keepers: Vec<_> =
        rows.iter().filter_map(|row| Some(row.stored.as_ref()?.keeper.clone())).collect();
    let new_rows = || rows.iter().filter(|row| row.stored.is_none());
    let own_domains: BTreeSet<_> = new_rows().map(|row| row.domain.as_str()).collect();
    let tenants: BTreeSet<_> = own_domains.iter().filter_map(|domain| tenancy.tenant_of(domain)).collect();
    let mut domains: Vec<_> = tenants.into_iter().flat_map(|tenant| tenancy.domains_of(tenant)).collect();
    domains.retain(|domain| covers(editor.rights, domain));
    let with_key = |key| domains.iter().flat_map(move |domain| catalogue.with_waiting_row(domain, key));

    if options.source == RowSource::Scim {
        for row in new_rows() {
            // A request that only repeats a number leaves the wish for that number. A request that waits replaces the wish, which
            // would otherwise hide its question.
            let is_repeat = |keeper: &Person| {
                !row.is_extension
                    && !row.deactivates()
                    && !row.waits()
                    && keeper.address == row.address
                    && row.main() != Some(&row.address)
            };
            let stored = keys_of_user(editor, row).into_iter().flat_map(|key| with_key(Some(key)));
            keepers.extend(
                stored
                    .filter(|keeper| row.record.resource_id == 0 || !is_repeat(keeper))
                    .map(|keeper| keeper.address),
            );
        }
    } else if catalogue.questions_in(&domains) > 0 {
        let supplier = supplier_of(editor, options);
        let keys: BTreeSet<_> =
            new_rows().map(|row| (tenancy.tenant_of(&row.domain), waiting_key(&to_store(row)))).collect();
        let addresses: BTreeSet<_> = new_rows().map(Row::sent_address).collect();
        for row in with_key(None).filter_map(|keeper| restored(editor, keeper)) {
            let Some(stored) = row.stored.filter(|_| row.record.supplier == supplier) else { continue };
            if options.is_complete && own_domains.contains(row.domain.as_str())
                || addresses.contains(row.address.as_str())
                || keys.contains(&(tenancy.tenant_of(&row.domain), waiting_key(&stored.row)))
            {
                keepers.push(stored.keeper);
            }
        }
    }
    keepers
}

/// Returns the keys under which a row about a user of SCIM may be stored: that of the id, and that of the user name.
fn keys_of_user(editor: Editor<'_>, row: &Row) -> [u64; 2] {
    let user = editor.tenancy.catalogue.with_scim_person(row.record.resource_id).unwrap_or_default();
    let record =
        SupplierRecord { resource_id: 0, ..supplier_record(&user, SCIM).unwrap_or(&row.record).clone() };
    [row.record.resource_id, waiting_key(&WaitingRow { record: Some(record), ..WaitingRow::default() })]
}
