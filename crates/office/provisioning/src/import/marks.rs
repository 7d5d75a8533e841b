//! What an import changes of people apart from the fields of their rows: hiding, blocks, waiting rows and doubts about SIP passwords.

use std::collections::BTreeMap;

use catalogue::succession::{SCIM, UNNAMED, has_id, has_left, scim_id, supplier_record};
use catalogue::{Editor, HIDDEN_BY_LIST};
use proto::v1::{Person, Role, SourceKind, WaitingRow};

use super::rows::{Fate, MatchedBy, Outcome, Row, Wait};
use super::{ImportOptions, ImportPlan, RowSource, stored_rows};

#[derive(Default)]
pub(super) struct Mark {
    pub hides: bool,
    pub blocks: bool,
    pub closes_sip_login: bool,
    /// Not 0: the new `displaced_at`.
    pub displaced_at: u64,
    pub loses_number: bool,
    /// A successor takes over the person's id at this supplier.
    pub loses_id: Option<String>,
    pub loses_mail: bool,
    /// The waiting row after the import, if it may change.
    pub waiting: Option<Option<WaitingRow>>,
    /// Billing's tenant decides who sees the address, so it does not wait for an answer.
    pub billing_tenant: Option<String>,
}

/// Returns the marks by main address.
pub(super) fn list(
    editor: Editor<'_>,
    rows: &[Row],
    plan: &ImportPlan,
    options: &ImportOptions,
    warnings: &mut Vec<String>,
) -> BTreeMap<String, Mark> {
    let mut marks = BTreeMap::<String, Mark>::new();
    for absent in plan.absent.iter().filter(|absent| absent.is_changed) {
        let mark = marks.entry(absent.address.clone()).or_default();
        mark.blocks = absent.is_disabled;
        mark.hides = !absent.is_disabled;
        if mark.hides && !options.is_confirmed {
            mark.displaced_at = options.now;
        }
    }
    for (keeper, row) in stored_rows::changes(editor, rows, options, warnings) {
        marks.entry(keeper).or_default().waiting = Some(row);
    }
    for row in rows.iter().filter(|row| !(row.is_plain && row.describes())) {
        if let Some(to) = plan.moves.get(&row.address).filter(|_| row.fate() == Some(Fate::Unseated)) {
            marks.entry(to.clone()).or_default().loses_number = true;
        }
        for former in row.denied.iter().filter(|_| row.takes_address() || row.describes()) {
            // The address of an erased person is that of the successor by now.
            if row.fate() != Some(Fate::Erased) || former.address != row.address {
                marks.entry(former.address.clone()).or_default().yield_keys(former, row);
            }
        }
        // A person is blocked although the same row cannot move the person.
        let blocks =
            row.fields.is_blocked() && row.is_matched_by(MatchedBy::Id) || row.blocks_while_waiting();
        if let Some(main) =
            row.main().filter(|_| blocks && matches!(row.outcome, Outcome::Waits(_) | Outcome::Skipped(_)))
        {
            marks.entry(main.to_owned()).or_default().blocks = true;
        }
        let address = row.sent_address();
        let Some(holder) = editor
            .tenancy
            .catalogue
            .person(address)
            .filter(|holder| holder.address == address && holder.erasure == 0)
        else {
            continue;
        };
        if row.waits() && options.source == RowSource::Supply {
            marks
                .entry(address.to_owned())
                .or_default()
                .billing_tenant
                .clone_from(&row.fields.billing_tenant);
        }
        if row.shares_work_number(&holder) {
            // The row may wait for a question about its own person, which says nothing about the holder of a switchboard.
            continue;
        }
        if closes_sip_login(row, &holder, marks.get(address)) {
            warnings.push(format!(
                "line {}: another person may have the SIP password of {address}, so it does not open the pages until an administrator or the operator allows it",
                row.line
            ));
            marks.entry(holder.address).or_default().closes_sip_login = true;
        } else if matches!(row.outcome, Outcome::Waits(_))
            && holder.role() == Role::User
            && row.stored.is_none()
        {
            warnings.push(format!(
                "line {}: the SIP password of {address} does not open the pages until this line is decided",
                row.line
            ));
        }
    }
    marks
}

/// Returns whether the SIP password of the row's address stays closed, also after the row is gone. `holder` has the address after the
/// import. A user who stores a waiting row needs no mark, so that a wrong file does not lock a whole company out.
fn closes_sip_login(row: &Row, holder: &Person, mark: Option<&Mark>) -> bool {
    let waiting = mark.and_then(|mark| mark.waiting.as_ref()).unwrap_or(&holder.waiting);
    if holder.role() == Role::User {
        return row.outcome == Outcome::Waits(Wait::Answer) && waiting.is_none();
    }
    match row.outcome {
        Outcome::Moves => true,
        // The row has had this effect already, and an administrator may have ended the doubt since.
        _ if row.stored.is_some() || waiting.is_some() && *waiting == holder.waiting => false,
        Outcome::Waits(_) => true,
        Outcome::PassedOver | Outcome::Skipped(_) => !row.is_plain,
        // A row that is applied without its number says nothing about the holder: colleagues give the switchboard as their number.
        _ => false,
    }
}

/// A deletion removes the `externalId`, and a provider may send that of a successor before the activation.
pub(super) fn leaver_id_hash(leaver: &Person) -> u64 {
    let stored = leaver.provenance.as_ref().map_or(0, |provenance| provenance.leaver_id_hash);
    match supplier_record(leaver, SCIM) {
        Some(record) if stored == 0 && !record.id.is_empty() => placement::hash(record.id.as_bytes()),
        _ => stored,
    }
}

impl Mark {
    pub fn apply(&self, person: &mut Person) {
        if self.hides && !person.is_missing {
            person.is_missing = true;
            person.former_addresses = std::mem::take(&mut person.addresses);
        }
        if self.loses_number {
            person.vouching = None;
            // The next list of accounts would hide the person, whom the identity provider still employs.
            if scim_id(person).is_some() {
                person.is_supplied = false;
                person.login_needs_account = false;
            }
        }
        if self.hides
            && let Some(vouching) = &mut person.vouching
        {
            vouching.absent_since = HIDDEN_BY_LIST;
        }
        if self.displaced_at > 0 {
            person.provenance.get_or_insert_default().displaced_at = self.displaced_at;
        }
        if self.blocks {
            person.account.get_or_insert_default().is_blocked = true;
        }
        if self.loses_id.as_deref() == Some(SCIM) {
            // As after a deletion. Otherwise the outdated list of a PBX, or a new user of this name, would bring the leaver back.
            let hash = leaver_id_hash(person);
            let provenance = person.provenance.get_or_insert_default();
            provenance.set_named_by(SourceKind::Provider);
            provenance.leaver_id_hash = hash;
        }
        match self.loses_id.as_deref() {
            Some(UNNAMED) => person.supplier_id.clear(),
            Some(supplier) => person.suppliers.retain(|record| record.supplier != supplier),
            None => {}
        }
        if self.loses_mail {
            person.email.clear();
            // The successor may have logged in between the return and the new name.
            person.identity = None;
        }
        person.is_sip_login_closed |= self.closes_sip_login;
        if let Some(waiting) = &self.waiting {
            person.waiting.clone_from(waiting);
        }
        if let Some(tenant) =
            self.billing_tenant.as_ref().and_then(|typed| catalogue::text("tenant", typed).ok())
        {
            person.billing_tenant = tenant;
        }
    }

    /// Takes from a person the id and the mail address by which the next row of the source, or a single sign-on, would find that person
    /// in place of the successor.
    fn yield_keys(&mut self, former: &Person, row: &Row) {
        if row.is_scim() && scim_id(former) == Some(row.record.resource_id) {
            self.loses_id = Some(SCIM.to_owned());
            // The next list of accounts would show the person again, as a return.
            self.hides |= !former.is_supplied;
            self.blocks = true;
        } else if has_id(former, &row.record.supplier, &row.record.id) == Some(true) {
            self.loses_id = Some(row.record.supplier.clone());
        }
        // A fax or a customer of billing may have the mail address of a colleague who is still there.
        self.loses_mail = row.has_same_mail(former) && (has_left(former) || self.hides || self.blocks);
    }
}
