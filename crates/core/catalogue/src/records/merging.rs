//! The record that a merge leaves. Every replica computes it, so a change of this file needs a new level.

use proto::v1::{Person, Provenance, Role};

use super::MAX_ADDRESSES;
use crate::account::is_blocked;
use crate::succession::{SCIM, confirm, confirm_texts, is_name_of_person, named_by, scim_id, set_record};

/// Returns the record after a merge. It has the id and the log-in of `moving`, and the account of `staying`.
pub(crate) fn merged(moving: Person, staying: Person) -> Person {
    // Between equal sources the longer name stays, because the other one often has an initial.
    let rank = |person: &Person| {
        (is_name_of_person(&person.name), !person.is_missing, named_by(person), person.name.len())
    };
    let (named, other) =
        if rank(&moving) > rank(&staying) { (&moving, &staying) } else { (&staying, &moving) };
    // A source has one id for a person, and that of a hidden entry is from an earlier employment.
    let (current, earlier) = if staying.is_missing { (&moving, &staying) } else { (&staying, &moving) };
    let bound = if moving.identity.is_some() { &moving } else { &staying };
    let role = [Role::Administrator, Role::Reception]
        .into_iter()
        .find(|role| [moving.role(), staying.role()].contains(role));
    let role = role.unwrap_or(Role::User);
    let mut person = Person {
        id: moving.id,
        name: named.name.clone(),
        department: first_of(&named.department, &other.department),
        email: first_of(&named.email, &other.email),
        role: role.into(),
        supplier_id: first_of(&current.supplier_id, &earlier.supplier_id),
        suppliers: earlier.suppliers.clone(),
        password_hash: first_of(&moving.password_hash, &staying.password_hash),
        identity: bound.identity.clone(),
        identity_oid: bound.identity_oid.clone(),
        is_missing: moving.is_missing && staying.is_missing,
        // An earlier user of the desk may know its password.
        is_sip_login_closed: staying.is_sip_login_closed || role != staying.role(),
        provenance: Some(Provenance {
            named_by: named_by(named).into(),
            leaver_id_hash: current.provenance.as_ref().map_or(0, |provenance| provenance.leaver_id_hash),
            ..staying.provenance.clone().unwrap_or_default()
        }),
        ..staying.clone()
    };
    // A deactivation has often reached only one of the two entries. The block of a hidden entry is from an earlier employment.
    let stays_blocked = [&moving, &staying]
        .into_iter()
        .any(|entry| is_blocked(entry) && entry.is_missing == person.is_missing);
    if stays_blocked != is_blocked(&person) {
        person.account.get_or_insert_default().is_blocked = stays_blocked;
    }
    person.addresses.extend_from_slice(&moving.addresses);
    person.addresses.truncate(MAX_ADDRESSES);
    for record in &current.suppliers {
        set_record(&mut person, record);
    }
    if let Some(id) = scim_id(&staying)
        && let Some(record) = person.suppliers.iter_mut().find(|record| record.supplier == SCIM)
    {
        record.resource_id = id;
    }
    moving.confirmed_rows.iter().for_each(|hash| confirm(&mut person, *hash));
    confirm_texts(&mut person, &other.name, &other.email);
    person
}

fn first_of(first: &str, second: &str) -> String {
    if first.is_empty() { second.to_owned() } else { first.to_owned() }
}
