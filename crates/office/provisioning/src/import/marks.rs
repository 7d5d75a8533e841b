//! What an import changes of people apart from the fields of their rows: hiding, blocks, waiting rows and doubts about SIP passwords.

use std::collections::BTreeMap;

use catalogue::succession::{SCIM, is_other_name, supplier_record, waiting_key};
use catalogue::{Editor, HIDDEN_BY_LIST, covers, domain_of};
use proto::v1::{AbsentPerson, Person, Role, SupplierRecord, WaitingRow};

use super::matching::is_extension;
use super::rows::{MatchedBy, Outcome, Row};
use super::{ImportOptions, RowSource};

#[derive(Default)]
pub(super) struct Mark {
    pub hides: bool,
    pub blocks: bool,
    pub closes_sip_login: bool,
    pub waiting: Option<WaitingRow>,
    pub ends_waiting: bool,
    /// Billing's tenant decides who sees the address, so it does not wait for a decision.
    pub billing_tenant: Option<String>,
}

/// Returns the marks by main address.
pub(super) fn list(
    editor: Editor<'_>,
    rows: &mut [Row],
    absent: &[AbsentPerson],
    options: &ImportOptions,
    warnings: &mut Vec<String>,
) -> BTreeMap<String, Mark> {
    let mut marks = BTreeMap::<String, Mark>::new();
    for absent in absent.iter().filter(|absent| absent.is_changed) {
        let mark = Mark { hides: !absent.is_disabled, blocks: absent.is_disabled, ..Mark::default() };
        marks.insert(absent.address.clone(), mark);
    }
    for address in withdrawn(editor, rows, options.source) {
        marks.entry(address).or_default().ends_waiting = true;
    }
    let holder_of = |address: &str| {
        editor
            .tenancy
            .catalogue
            .person(address)
            .filter(|holder| holder.address == address && holder.erasure == 0)
    };
    for row in rows {
        // A person is blocked although the same row cannot move the person.
        if matches!(row.outcome, Outcome::Waits(_) | Outcome::Skipped(_))
            && row.fields.is_blocked()
            && (row.is_matched_by(MatchedBy::Id) || row.is_matched_by(MatchedBy::Mail))
            && let Some(main) = row.main()
        {
            marks.entry(main.to_owned()).or_default().blocks = true;
        }
        let own_number = doubts_password(editor, row, options.source).then_some(&row.address);
        let mail_owner = disputed_mail_owner(editor, row).filter(|_| options.source != RowSource::Waiting);
        let doubted = row
            .shared_number
            .iter()
            .chain(own_number)
            .chain(&mail_owner)
            .filter_map(|address| holder_of(address));
        for holder in doubted.filter(|holder| holder.role() != Role::User) {
            warnings.push(format!(
                "line {}: another person may have the SIP password of {}, so it does not open the pages until an administrator or the operator sets the role again",
                row.line, holder.address
            ));
            marks.entry(holder.address).or_default().closes_sip_login = true;
        }
        if options.source == RowSource::Scim && lacks_extension(row) {
            // The provider sends a successor's number only once, so the question stays until a decision, with the newest attributes.
            let number = row.shared_number.as_ref().unwrap_or(&row.address);
            if !is_extension(number) {
                for (_, mark) in
                    marks.iter_mut().filter(|(address, mark)| mark.ends_waiting && is_extension(address))
                {
                    mark.waiting = Some(row.to_waiting());
                }
            } else if holder_of(number).is_some_and(|holder| holder.waiting.is_none()) {
                marks.entry(number.clone()).or_default().waiting = Some(row.to_waiting());
            }
        }
        let Outcome::Waits(reason) = &mut row.outcome else { continue };
        let Some(holder) = holder_of(&row.address) else { continue };
        let mark = marks.entry(row.address.clone()).or_default();
        mark.billing_tenant =
            row.fields.billing_tenant.clone().filter(|_| options.source == RowSource::Supply);
        // A decision names only the address, so it must find the row that the administrator has seen.
        let earlier =
            holder.waiting.as_ref().filter(|stored| !mark.ends_waiting && !replaces(&row.record, stored));
        if earlier.is_some() {
            reason.push_str("; another row for this address is stored as waiting, so decide that row first");
        } else {
            mark.waiting = Some(row.to_waiting());
            if holder.role() == Role::User && is_other_name(&holder.name, row.fields.name()) {
                warnings.push(format!(
                    "line {}: the SIP password of {} does not open the pages while this row waits",
                    row.line, row.address
                ));
            }
        }
    }
    marks
}

/// Returns whether a row is a later version of a stored row for its address. SCIM sends each user alone, so the user counts too.
pub(super) fn replaces(record: &SupplierRecord, stored: &WaitingRow) -> bool {
    stored
        .record
        .as_ref()
        .is_some_and(|own| own.supplier == record.supplier && own.user_name == record.user_name)
}

/// Returns the addresses whose stored rows are passed over or corrected. A decision would apply such a row over newer data.
fn withdrawn(editor: Editor<'_>, rows: &[Row], source: RowSource) -> Vec<String> {
    let Editor { tenancy, rights, .. } = editor;
    let passed_over =
        rows.iter().filter(|row| source == RowSource::Waiting && row.outcome == Outcome::PassedOver);
    let mut addresses: Vec<_> = passed_over.map(|row| row.address.clone()).collect();
    if !tenancy.catalogue.has_waiting_rows() {
        return addresses;
    }
    // One person may have several accounts.
    for row in rows.iter().filter(|row| !row.is_account && (row.describes() || row.outcome == Outcome::Adds))
    {
        let mut waiting = row.to_waiting();
        if row.is_removal
            && let Some(person) = tenancy.catalogue.with_scim_person(row.person_id)
        {
            waiting.record = supplier_record(&person, SCIM).cloned();
        }
        let Some(key) = waiting_key(&waiting) else { continue };
        for holder in tenancy.catalogue.with_waiting_row(&key) {
            let domain = domain_of(&holder.address);
            if holder.erasure == 0
                && covers(rights, domain)
                && tenancy.tenant_of(domain) == tenancy.tenant_of(&row.domain)
            {
                addresses.push(holder.address);
            }
        }
    }
    addresses
}

/// Returns whether a row stores an active person under a name.
fn lacks_extension(row: &Row) -> bool {
    let is_active = !row.is_removal && !row.fields.is_blocked();
    is_active
        && matches!(row.outcome, Outcome::Adds | Outcome::Describes)
        && !is_extension(row.main().unwrap_or(&row.address))
}

/// Returns the address of a person whom single sign-on would find by the mail address of a row that waits at another address.
fn disputed_mail_owner(editor: Editor<'_>, row: &Row) -> Option<String> {
    if !matches!(row.outcome, Outcome::Waits(_)) || !row.is_matched_by(MatchedBy::Proposal) {
        return None;
    }
    let person = editor.tenancy.catalogue.person(row.main()?)?;
    let issuer =
        editor.tenancy.options_of(domain_of(&person.address))?.issuer.as_ref()?.url.trim_end_matches('/');
    let is_bound = person.identity.as_ref().is_some_and(|bound| bound.issuer.trim_end_matches('/') == issuer);
    let has_mail = !person.email.is_empty() && person.email == row.fields.email();
    (has_mail && !is_bound).then_some(person.address)
}

/// Returns whether a row shows that another person than the holder may have the SIP password of its address.
fn doubts_password(editor: Editor<'_>, row: &Row, source: RowSource) -> bool {
    match row.outcome {
        // Billing or the accounts file still has the password of the desk's former user.
        Outcome::Moves => !editor.has_accounts && !row.is_account,
        // A stored row has had this effect already, and an administrator may have ended the doubt since.
        _ if source == RowSource::Waiting => false,
        Outcome::Waits(_) => true,
        Outcome::PassedOver | Outcome::Skipped(_) => !row.is_plain,
        // A telephone number moves no person, but shows a colleague at the desk.
        Outcome::Describes => row.main() != Some(row.address.as_str()),
        _ => false,
    }
}

impl Mark {
    pub fn apply(&self, person: &mut Person) {
        if self.hides && !person.is_missing {
            person.is_missing = true;
            person.former_addresses = std::mem::take(&mut person.addresses);
        }
        if self.hides
            && let Some(vouching) = &mut person.vouching
        {
            vouching.absent_since = HIDDEN_BY_LIST;
        }
        if self.blocks {
            person.account.get_or_insert_default().is_blocked = true;
        }
        person.is_sip_login_closed |= self.closes_sip_login;
        if self.waiting.is_some() || self.ends_waiting {
            person.waiting.clone_from(&self.waiting);
        }
        if let Some(tenant) =
            self.billing_tenant.as_ref().and_then(|typed| catalogue::text("tenant", typed).ok())
        {
            person.billing_tenant = tenant;
        }
    }
}
