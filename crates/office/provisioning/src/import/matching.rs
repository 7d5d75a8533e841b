//! Applies the rules of `docs/same-person.md` to the rows of any source.
//!
//! `cleaning` corrects misread values, `who` finds the person of each row, and `question` decides whether that match is certain. `numbers`
//! then gives the people their addresses, and `moves` plans the renumberings. The result is the [`Outcome`] of each row.

mod cleaning;
mod moves;
mod numbers;
mod question;
mod who;

use std::collections::{BTreeMap, BTreeSet};

use catalogue::succession::id_key;
use catalogue::{Catalogue, Editor, Tenancy, covers, domain_of};
use proto::v1::Person;

use super::lines::Lines;
use super::rows::{Outcome, Row};
use super::{ImportOptions, ImportPlan};

struct Matcher<'a> {
    editor: Editor<'a>,
    catalogue: &'a Catalogue,
    options: &'a ImportOptions,
    /// For the domain of each row, the covered domains of its tenant.
    domains: BTreeMap<String, Vec<String>>,
    /// The place of each person's row, by the person's main address before the import. A person has at most one row.
    claims: Lines,
}

/// Gives every row its outcome, and the plan its erasures and renumberings. Returns the catalogue after these.
pub(super) fn settle(
    editor: Editor<'_>,
    rows: &mut [Row],
    options: &ImportOptions,
    plan: &mut ImportPlan,
) -> Tenancy {
    let catalogue = &editor.tenancy.catalogue;
    let names: BTreeSet<_> = rows.iter().map(|row| &row.domain).collect();
    let domains = names.into_iter().map(|name| (name.clone(), covered_domains(editor, name))).collect();
    let mut matcher = Matcher { editor, catalogue, options, domains, claims: Lines::default() };
    matcher.mark_shared_keys(rows);
    matcher.clean(rows, plan);
    matcher.find_people(rows);
    matcher.give_numbers(rows);
    matcher.renumber(rows, plan)
}

impl Matcher<'_> {
    /// An id or a mail address that two rows have identifies no person.
    fn mark_shared_keys(&self, rows: &mut [Row]) {
        let tenancy = self.editor.tenancy;
        let ids = find_shared(rows, |row| {
            let id = Some(&row.record.id).filter(|id| !id.is_empty())?;
            let scope =
                if row.is_account() { Some(row.domain.as_str()) } else { tenancy.tenant_of(&row.domain) };
            let key = id_key(&row.record.supplier, id);
            Some((placement::hash(key.as_bytes()), scope, row.fields.billing_tenant()))
        });
        let mails = find_shared(rows, |row| {
            let mail = Some(row.fields.email()).filter(|mail| !mail.is_empty())?;
            Some((placement::hash(mail.as_bytes()), tenancy.tenant_of(&row.domain)))
        });
        for (place, row) in rows.iter_mut().enumerate() {
            row.shares_id = ids[place];
            row.shares_mail = mails[place];
        }
    }

    /// Returns the person with this main address, unless the person is being erased.
    fn holder(&self, address: &str) -> Option<Person> {
        self.catalogue.person(address).filter(|person| person.address == address && person.erasure == 0)
    }

    fn domains_of(&self, row: &Row) -> &[String] {
        self.domains.get(&row.domain).map(Vec::as_slice).unwrap_or_default()
    }

    /// Returns whether a person is of the row's tenant. Billing may count the people of each domain and of each of its tenants from 1.
    fn is_in_reach(&self, row: &Row, person: &Person) -> bool {
        let domain = domain_of(&person.address);
        if person.erasure > 0 {
            false
        } else if row.is_account() {
            let is_unknown = person.billing_tenant.is_empty() && person.supplier_id.is_empty();
            domain == row.domain && (is_unknown || person.billing_tenant == row.fields.billing_tenant())
        } else {
            self.domains_of(row).iter().any(|own| own == domain)
        }
    }
}

/// Returns the domains of a domain's tenant that the editor may change.
fn covered_domains(Editor { tenancy, rights, .. }: Editor<'_>, domain: &str) -> Vec<String> {
    let mut domains = tenancy.tenant_of(domain).map(|tenant| tenancy.domains_of(tenant)).unwrap_or_default();
    domains.retain(|domain| covers(rights, domain));
    domains
}

/// Returns for each row whether it is open, and another open row has the same key.
fn find_shared<'a, Key: Ord>(rows: &'a [Row], key_of: impl Fn(&'a Row) -> Option<Key>) -> Vec<bool> {
    let open = rows.iter().enumerate().filter(|(_, row)| row.outcome == Outcome::Open);
    let mut keys: Vec<_> = open.filter_map(|(place, row)| Some((key_of(row)?, place))).collect();
    keys.sort_unstable();
    let mut is_shared = vec![false; rows.len()];
    for equal in keys.chunk_by(|one, next| one.0 == next.0).filter(|equal| equal.len() > 1) {
        for (_, place) in equal {
            is_shared[*place] = true;
        }
    }
    is_shared
}
