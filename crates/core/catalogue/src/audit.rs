//! The entries of the audit log about people.

use proto::v1::{AuditEntry, Person};

use crate::{domain_of, role_name};

/// A record to store, with the names of the fields that change; none for a new person.
pub type PersonChange = (Person, Vec<&'static str>);

/// Returns the audit entry for the change of a person. It has the names of fields, and of their values only the role.
pub fn audit_entry(actor: &AuditEntry, (person, fields): &PersonChange) -> AuditEntry {
    let what = match (person.erasure, person.revision) {
        (1.., _) => "person erased",
        (0, 0) => "person added",
        (0, _) if person.is_missing => "person hidden",
        (0, _) => "person changed",
    };
    let role = format!("role {}", role_name(person.role()));
    let has_new_role = person.revision == 0 && person.role != 0;
    let fields = fields
        .iter()
        .map(|field| if *field == "role" { &role } else { *field })
        .chain(has_new_role.then_some(&*role));
    AuditEntry {
        what: what.to_owned(),
        whom: person.address.clone(),
        detail: fields.collect::<Vec<_>>().join(", "),
        domain: domain_of(&person.address).to_owned(),
        ..actor.clone()
    }
}
