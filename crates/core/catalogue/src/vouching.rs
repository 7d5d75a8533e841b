//! What the registrations at a PBX that vouches change in the catalogue.
//!
//! Nothing reports that a user has left such a PBX, so a person who is known in no other way is hidden after a long absence.

use proto::v1::{Person, Vouching};

use crate::account::{has_lost_account, stored_ha1s};

/// What the group of a user knows about the user's phones. Times are milliseconds of that group's log time.
#[derive(Clone, Copy, Debug, Default)]
pub struct PhoneEvidence {
    pub now: u64,
    pub has_binding: bool,
    /// The last registration among the bindings with a vouch.
    pub vouched_at: Option<u64>,
    /// Whether the control link lists the user; `None` without a list.
    pub is_listed: Option<bool>,
}

/// The `absent_since` of a leaver whom an import or SCIM has hidden. No registration is later, so only a row shows the person again.
pub const HIDDEN_BY_LIST: u64 = u64::MAX;
/// 30 days.
const MAX_ABSENCE: u64 = 30 * 24 * 3_600 * 1_000;

impl PhoneEvidence {
    /// Returns the record for an address that no person has.
    pub fn new_person(&self, address: &str, id: u64) -> Person {
        let vouching = Vouching { absent_since: 0, is_listed: self.is_listed == Some(true) };
        Person { id, address: address.to_owned(), vouching: Some(vouching), ..Person::default() }
    }

    /// Returns the record of a person if it has to change. `has_accounts`: neither billing nor an accounts file is configured.
    pub fn changed(&self, person: &Person, has_accounts: bool) -> Option<Person> {
        if person.erasure > 0 || person.is_supplied && !has_accounts {
            return None;
        }
        // The PBX takes the place of a former account, whose removal would otherwise stop the person's forwards.
        let replaces_account =
            has_accounts && has_lost_account(person) && !person.is_missing && self.vouched_at.is_some();
        let before = person.vouching.or(replaces_account.then(Vouching::default))?;
        // While a row waits, the phone may be that of a successor.
        let has_returned =
            person.waiting.is_none() && self.vouched_at.is_some_and(|at| at > before.absent_since);
        if person.is_missing && !has_returned {
            return None;
        }

        let now = self.now.max(1);
        let absent_since = match before.absent_since {
            _ if self.has_binding => 0,
            0 => now,
            since => since,
        };
        let is_long_absent = absent_since > 0 && now.saturating_sub(absent_since) >= MAX_ABSENCE;
        // An extension that the link has never listed may only lack a hint.
        let is_removed = before.is_listed && self.is_listed == Some(false);
        let is_missing = (is_long_absent || is_removed) && !has_credentials(person);
        let vouching = if is_missing {
            Vouching { absent_since: now, is_listed: false }
        } else {
            Vouching { absent_since, is_listed: self.is_listed.unwrap_or(before.is_listed) }
        };
        let after = Person { is_missing, vouching: Some(vouching), ..person.clone() };
        (after != *person).then_some(after)
    }
}

fn has_credentials(person: &Person) -> bool {
    !stored_ha1s(person).is_empty() || !person.password_hash.is_empty() || person.identity.is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_person_is_hidden_after_thirty_days_without_a_binding_and_returns_with_a_registration() {
        let away = absent(10).changed(&entered(), true).unwrap();

        assert_eq!(absent(9 + MAX_ABSENCE).changed(&away, true), None);
        let hidden = absent(10 + MAX_ABSENCE).changed(&away, true).unwrap();

        assert!(hidden.is_missing);
        assert_eq!(registered(11 + MAX_ABSENCE).changed(&hidden, true), Some(entered()));
    }

    #[test]
    fn a_person_who_is_known_in_another_way_is_never_hidden() {
        let away = absent(10).changed(&entered(), true).unwrap();
        let with_log_in = Person { password_hash: "hash".into(), ..away.clone() };
        let supplied = Person { is_supplied: true, ..away.clone() };
        let by_hand = Person { vouching: None, ..away };

        for person in [with_log_in, supplied, by_hand] {
            assert_eq!(absent(2 * MAX_ABSENCE).changed(&person, false), None, "{person:?}");
        }
    }

    #[test]
    fn the_control_link_hides_only_a_person_whom_it_has_listed_before() {
        let listing = |is_listed| PhoneEvidence { now: 5, is_listed: Some(is_listed), ..registered(1) };
        let listed = listing(true).changed(&entered(), true).unwrap();

        let hidden = listing(false).changed(&listed, true).unwrap();

        assert!(hidden.is_missing);
        assert_eq!(listing(false).changed(&hidden, true), None, "the old binding is no return");
        assert_eq!(listing(false).changed(&entered(), true), None);
    }

    fn entered() -> Person {
        registered(1).new_person("101@lab.test", 7)
    }

    fn registered(now: u64) -> PhoneEvidence {
        PhoneEvidence { now, has_binding: true, vouched_at: Some(now), is_listed: None }
    }

    fn absent(now: u64) -> PhoneEvidence {
        PhoneEvidence { now, ..PhoneEvidence::default() }
    }
}
