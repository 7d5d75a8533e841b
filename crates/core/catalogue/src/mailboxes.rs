//! Whom a mail address identifies when several people of a tenant have it.
//!
//! Sources are not refused for a shared address, because a PBX often has one address at all extensions. But a log-in or a connector that
//! took the wrong person would give one person the rights or the status of another.

use proto::v1::Person;

use crate::succession::{SCIM, has_left, supplier_record};
use crate::{Tenancy, domain_of};

/// How closely a person is tied to the stored mail address, the weakest tie first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum MailTie {
    HasLeft,
    Listed,
    /// The person has a password for the pages, or has used single sign-on.
    LogsIn,
    /// The address is the person's user name at the identity provider.
    UserName,
}

impl Tenancy {
    /// Returns whether the mail address of a person identifies that person in the tenant.
    pub fn owns_mail(&self, person: &Person) -> bool {
        let own = tie(person);
        // This stops at the first rival, so an address that a whole company shares costs most people one comparison.
        self.sharing_mail(person).all(|other| tie(&other) < own)
    }

    /// Returns the other people of the tenant who have the mail address of a person, also those who have left.
    pub fn sharing_mail(&self, person: &Person) -> impl Iterator<Item = Person> {
        let tenant = self.tenant_of(domain_of(&person.address));
        self.catalogue.with_mail(&person.email).filter(move |other| {
            other.address != person.address && self.tenant_of(domain_of(&other.address)) == tenant
        })
    }
}

/// Returns whether the identity provider knows a person by the stored mail address.
pub fn has_mail_as_user_name(person: &Person) -> bool {
    supplier_record(person, SCIM).is_some_and(|record| record.user_name.to_lowercase() == person.email)
}

fn tie(person: &Person) -> MailTie {
    if person.erasure > 0 || has_left(person) {
        MailTie::HasLeft
    } else if has_mail_as_user_name(person) {
        MailTie::UserName
    } else if person.identity.is_some() || !person.password_hash.is_empty() {
        MailTie::LogsIn
    } else {
        MailTie::Listed
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::SupplierRecord;
    use proto::v1::catalogue_change::Kind;

    use super::*;
    use crate::testing::{applied, company};

    #[test]
    fn a_shared_mail_address_is_reported_for_the_person_who_logs_in_with_it_or_for_no_person() {
        let listed = Person { email: "anna@mail.test".into(), ..Person::default() };
        let leaver = Person { is_missing: true, password_hash: "a hash".into(), ..listed.clone() };
        let with_password = Person { password_hash: "a hash".into(), ..listed.clone() };
        let record = SupplierRecord {
            supplier: SCIM.into(),
            user_name: "Anna@mail.test".into(),
            ..Default::default()
        };
        let of_provider = Person { suppliers: vec![record], ..listed.clone() };

        for (first, second, address, expected) in [
            (&listed, &listed, "2@lab.test", [false, false]),
            (&with_password, &with_password, "2@lab.test", [false, false]),
            (&with_password, &listed, "2@lab.test", [true, false]),
            (&of_provider, &with_password, "2@lab.test", [true, false]),
            (&listed, &leaver, "2@lab.test", [true, false]),
            (&listed, &with_password, "2@other.test", [true, true]),
        ] {
            let first = Person { id: 11, address: "1@lab.test".into(), ..first.clone() };
            let second = Person { id: 12, address: address.into(), ..second.clone() };

            let tenancy = applied(&applied(&company(), Kind::SetPerson(first)), Kind::SetPerson(second));

            assert_eq!(["1@lab.test", address].map(|user| tenancy.reported_email(user).is_some()), expected);
            assert_eq!(tenancy.catalogue.with_mail("anna@mail.test").count(), 2);
        }
    }
}
