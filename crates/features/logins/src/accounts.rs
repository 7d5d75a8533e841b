//! Which person or tenant a log-in means, and when an identity is bound to a person.

use people::{Served, domain_of};
use placement::PresentityKey;
use proto::v1::{Issuer, PassKind, Person};

use crate::{LoginRefusal, ProvenUser};

/// Returns the person with a password whom an address means, or else the only such person with this mail address.
pub fn password_user(served: &Served, account: &str) -> Option<Person> {
    let has_password = |person: &Person| !person.password_hash.is_empty();
    let mail = account.trim().to_lowercase();
    let by_mail =
        served.catalogue.with_mail(&mail).filter(|person| person.email == mail && served.has(person));
    let by_address =
        PresentityKey::read(account.trim()).ok().and_then(|key| served.catalogue.present(key.as_str()));
    by_address.filter(has_password).or(only(by_mail.filter(has_password)))
}

/// Returns the person of an invitation that is valid at `now`, in calendar time.
pub fn invited(served: &Served, key: &[u8], now: u64) -> Result<Person, LoginRefusal> {
    let holder = served.holder(PassKind::Invitation, key, now);
    holder.and_then(|holder| served.catalogue.present(&holder.address)).ok_or(LoginRefusal::InvitationGone)
}

/// Returns the tenant that a name, a domain, an address or a mail address means, with its issuer. An empty text means the only
/// tenant with an issuer. Only the domain of an address counts, so the answer does not show who has an account.
pub fn tenant_for(served: &Served, typed: &str) -> Result<(String, Issuer), LoginRefusal> {
    let typed = typed.trim();
    let tenants = served.catalogue.tenants();
    let domain = typed.rsplit('@').next().unwrap_or_default().to_lowercase();
    let name = if typed.is_empty() {
        let with_issuer = tenants.values().filter(|tenant| tenant.issuer.is_some());
        only(with_issuer.map(|tenant| &*tenant.name).filter(|name| !served.domains_of(name).is_empty()))
    } else if let Some(name) = [typed, &domain].into_iter().find(|name| tenants.contains_key(*name)) {
        Some(name)
    } else {
        served.tenant_of(&domain).or_else(|| {
            let mails = format!("@{domain}");
            let people = served.catalogue.with_mail(&mails).filter(|person| served.has(person));
            let mut tenants = people.filter_map(|person| served.tenant_of(domain_of(&person.address)));
            tenants.next().filter(|first| tenants.all(|other| other == *first))
        })
    };
    let found = name.and_then(|name| Some((name.to_owned(), tenants.get(name)?.issuer.clone()?)));
    found.ok_or(LoginRefusal::NoIssuer)
}

/// Returns the person of a tenant who has an identity, or to whom an invitation or the verified mail address binds it. The record
/// is as it is stored.
pub fn bind(
    served: &Served,
    tenant: &str,
    user: &ProvenUser,
    invited: Option<Person>,
) -> Result<Person, LoginRefusal> {
    // The scope of a domain that has joined another tenant is that domain.
    let is_own = |domain: &str| served.tenant_of(domain) == Some(tenant);
    let is_member = |person: &Person| served.has(person) && is_own(domain_of(&person.address));
    let bound = served.catalogue.with_identity(&user.identity);
    let is_bound = bound.is_some();
    let person = match (bound.filter(is_member), invited) {
        (_, Some(invited)) if !is_own(domain_of(&invited.address)) => {
            return Err(LoginRefusal::InvitationGone);
        }
        (Some(bound), Some(invited)) if bound.id != invited.id => return Err(LoginRefusal::IdentityTaken),
        (Some(bound), _) => return Ok(bound),
        (None, Some(invited)) => invited,
        (None, None) => {
            let mail = user.mail.clone()?;
            let found =
                served.catalogue.with_mail(&mail).filter(|person| person.email == mail && is_member(person));
            let person = only(found).ok_or_else(|| LoginRefusal::MailUnmatched(mail.clone()))?;
            // A mail address can pass to another employee; a subject cannot. The identity of a former provider is replaced.
            if person.identity.as_ref().is_some_and(|bound| bound.issuer == user.identity.issuer) {
                return Err(LoginRefusal::PersonBound(mail));
            }
            person
        }
    };
    // The refusal of the catalogue would name the person of another tenant.
    if is_bound { Err(LoginRefusal::IdentityTaken) } else { Ok(person) }
}

fn only<T>(all: impl IntoIterator<Item = T>) -> Option<T> {
    let mut all = all.into_iter();
    all.next().filter(|_| all.next().is_none())
}

#[cfg(test)]
mod tests {
    use people::{Catalogue, Configured};
    use proto::v1::roster_change::Kind;
    use proto::v1::{Identity, Pass, Tenant};

    use super::*;

    const ISSUER: &str = "https://id.example";

    #[test]
    fn a_verified_mail_address_binds_only_the_one_unbound_person_of_the_tenant_who_has_it() {
        let bound = |subject, mail| {
            bind(&company(), "a.test", &user(subject, mail), None).map(|person| person.address)
        };

        assert_eq!(bound("new", Some("anna@mail.test")), Ok("1@a.test".into()));
        assert_eq!(bound("of bert", Some("anna@mail.test")), Ok("2@a.test".into()), "the identity wins");
        assert_eq!(
            bound("new", Some("moved@mail.test")),
            Ok("5@a.test".into()),
            "bound at a former provider"
        );
        assert_eq!(bound("new", None), Err(LoginRefusal::MailUnverified));
        assert_eq!(
            bound("new", Some("bert@mail.test")),
            Err(LoginRefusal::PersonBound("bert@mail.test".into()))
        );
        for mail in ["desk@mail.test", "eve@other.test"] {
            assert_eq!(bound("new", Some(mail)), Err(LoginRefusal::MailUnmatched(mail.into())));
        }
        assert_eq!(bound("of eve", Some("anna@mail.test")), Err(LoginRefusal::IdentityTaken));
    }

    #[test]
    fn an_invitation_binds_any_identity_that_no_other_person_has() {
        let served = company();
        let anna = invited(&served, b"key", 999).unwrap();
        let bound = |tenant, subject| bind(&served, tenant, &user(subject, None), Some(anna.clone()));

        assert_eq!(bound("a.test", "new"), Ok(anna.clone()));
        assert_eq!(bound("a.test", "of bert"), Err(LoginRefusal::IdentityTaken));
        assert_eq!(bound("b.test", "new"), Err(LoginRefusal::InvitationGone));
        assert_eq!(invited(&served, b"key", 1_000), Err(LoginRefusal::InvitationGone));
    }

    #[test]
    fn a_tenant_is_found_by_the_domain_of_any_address() {
        let tenant = |typed| tenant_for(&company(), typed).ok().map(|(name, _)| name);

        for typed in ["", "A.test", "sip:nobody@a.test", "nobody@mail.test"] {
            assert_eq!(tenant(typed).as_deref(), Some("a.test"), "{typed}");
        }
        for typed in ["b.test", "eve@other.test", "unknown", "@"] {
            assert_eq!(tenant(typed), None, "{typed}");
        }
    }

    #[test]
    fn a_password_belongs_to_an_address_or_to_an_unambiguous_mail_address() {
        let holder = |typed| password_user(&company(), typed).map(|person| person.address);

        for typed in ["1@a.test", "sip:1@A.test", " Anna@mail.test"] {
            assert_eq!(holder(typed).as_deref(), Some("1@a.test"), "{typed}");
        }
        for typed in ["desk@mail.test", "9@a.test", ""] {
            assert_eq!(holder(typed), None, "{typed}");
        }
    }

    fn user(subject: &str, mail: Option<&str>) -> ProvenUser {
        ProvenUser {
            identity: Identity { issuer: ISSUER.into(), subject: subject.into() },
            mail: mail.map(Into::into).ok_or(LoginRefusal::MailUnverified),
        }
    }

    fn company() -> Served {
        let people = [
            ("1@a.test", "anna@mail.test", None),
            ("2@a.test", "bert@mail.test", Some((ISSUER, "of bert"))),
            ("3@a.test", "desk@mail.test", None),
            ("4@a.test", "desk@mail.test", None),
            ("5@a.test", "moved@mail.test", Some(("https://former.example", "new"))),
            ("1@b.test", "eve@other.test", Some((ISSUER, "of eve"))),
            ("2@b.test", "", None),
        ];
        let people = people.into_iter().zip(1..).map(|((address, email, identity), id)| {
            Kind::SetPerson(Person {
                id,
                address: address.into(),
                email: email.into(),
                password_hash: "a hash".into(),
                identity: identity
                    .map(|(issuer, subject)| Identity { issuer: issuer.into(), subject: subject.into() }),
                ..Person::default()
            })
        });
        let issuer = Some(Issuer { url: ISSUER.into(), ..Issuer::default() });
        let tenant = Kind::SetTenant(Tenant { name: "a.test".into(), issuer, ..Tenant::default() });
        let invitation = Kind::AddPass(Pass {
            key: b"key"[..].into(),
            kind: PassKind::Invitation.into(),
            address: "1@a.test".into(),
            person: 1,
            ends: 1_000,
            ..Pass::default()
        });
        let mut catalogue = Catalogue::default();
        catalogue.apply(people.chain([tenant, invitation]).map(people::change).collect(), 1).unwrap();
        let mut served = Served::new(Configured {
            domains: vec!["a.test".into(), "b.test".into()],
            ..Configured::default()
        });
        served.set_catalogue(catalogue);
        served
    }
}
