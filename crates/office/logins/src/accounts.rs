//! Which person or tenant a log-in means, and when an identity is bound to a person.

use std::collections::{BTreeMap, BTreeSet};

use catalogue::{Tenancy, domain_of};
use placement::PresentityKey;
use proto::v1::{Issuer, PassKind, Person};

use crate::{LoginRefusal, ProvenUser};

/// The most people whose passwords one log-in is compared with. Each comparison costs a hash.
const MAX_CANDIDATES: usize = 4;

/// Returns the people with a password whom an account may mean: the holder of this address, and of each tenant one person
/// with this mail address. Any tenant can enter any mail address, so the password decides.
pub fn password_users(tenancy: &Tenancy, account: &str) -> Vec<Person> {
    let has_password = |person: &Person| !person.password_hash.is_empty();
    let mail = account.trim().to_lowercase();
    let by_address = with_address(tenancy, account).filter(has_password);
    let mut by_tenant = BTreeMap::<_, Vec<_>>::new();
    for person in with_mail(tenancy, &mail).filter(has_password) {
        by_tenant.entry(tenant_of(tenancy, &person)).or_default().push(person);
    }
    if let Some(holder) = &by_address {
        by_tenant.remove(&tenant_of(tenancy, holder));
    }
    let owner = tenancy.tenant_of_mail_domain(domain_of(&mail));
    for people in by_tenant.values_mut().filter(|people| people.len() > 1) {
        people.retain(|person| tenancy.owns_mail(person));
    }
    let mut by_mail: Vec<_> = by_tenant.into_values().filter_map(only).collect();
    by_mail.sort_by_key(|person| (tenant_of(tenancy, person) != owner, person.since));
    by_address.into_iter().chain(by_mail).take(MAX_CANDIDATES).collect()
}

/// Returns the holder of an address, or else the only person whom this mail address identifies.
pub(crate) fn person_for(tenancy: &Tenancy, account: &str) -> Option<Person> {
    let mail = account.trim().to_lowercase();
    with_address(tenancy, account)
        .or_else(|| only(with_mail(tenancy, &mail).filter(|person| tenancy.owns_mail(person))))
}

/// Returns the person of an invitation that is valid at `now`, in calendar time.
pub fn invited(tenancy: &Tenancy, key: &[u8], now: u64) -> Result<Person, LoginRefusal> {
    let holder = tenancy.holder(PassKind::Invitation, key, now);
    holder.and_then(|holder| tenancy.catalogue.present(&holder.address)).ok_or(LoginRefusal::InvitationGone)
}

/// Returns the tenant that a name, a domain, an address or a mail address means, with its issuer. An empty text means the only
/// tenant with an issuer.
pub fn tenant_for(tenancy: &Tenancy, typed: &str) -> Result<(String, Issuer), LoginRefusal> {
    let typed = typed.trim();
    let tenants = tenancy.catalogue.tenants();
    let domain = typed.rsplit('@').next().unwrap_or_default().to_lowercase();
    let name = if typed.is_empty() {
        let with_issuer = tenants.values().filter(|tenant| tenant.issuer.is_some());
        only(with_issuer.map(|tenant| &*tenant.name).filter(|name| !tenancy.domains_of(name).is_empty()))
    } else if let Some(name) = [typed, &domain].into_iter().find(|name| tenants.contains_key(name)) {
        Some(name)
    } else if let Some(name) = tenancy.tenant_of(&domain).or_else(|| tenancy.tenant_of_mail_domain(&domain)) {
        Some(name)
    } else {
        tenant_by_people(tenancy, &domain, &typed.to_lowercase())?
    };
    let found = name.and_then(|name| Some((name.to_owned(), tenants.get(name)?.issuer.clone()?)));
    found.ok_or(LoginRefusal::NoIssuer)
}

/// Returns the person of a tenant who has an identity, or to whom an invitation or the verified mail address binds it. The record
/// is as it is stored.
pub fn bind(
    tenancy: &Tenancy,
    tenant: &str,
    user: &ProvenUser,
    invited: Option<Person>,
) -> Result<Person, LoginRefusal> {
    // The scope of a domain that has joined another tenant is that domain.
    let is_own = |domain: &str| tenancy.tenant_of(domain) == Some(tenant);
    let is_member = |person: &Person| tenancy.has(person) && is_own(domain_of(&person.address));
    let bound = tenancy.catalogue.with_identity(&user.identity);
    // A new registration at Entra ID changes the subject.
    let bound = bound
        .or_else(|| tenancy.catalogue.with_oid(&user.identity.issuer, user.oid.as_deref()?).find(is_member));
    let is_bound = bound.is_some();
    let person = match (bound.filter(is_member), invited) {
        (_, Some(invited)) if !is_own(domain_of(&invited.address)) => {
            return Err(LoginRefusal::InvitationGone);
        }
        (Some(bound), Some(invited)) if bound.id != invited.id => return Err(LoginRefusal::IdentityTaken),
        (Some(bound), _) => return Ok(bound),
        (None, Some(invited)) => invited,
        (None, None) => {
            let mail =
                user.mail.clone().or_else(|refusal| trusted_mail(tenancy, tenant, user).ok_or(refusal))?;
            let person = with_mail(tenancy, &mail)
                .find(|person| is_member(person) && tenancy.owns_mail(person))
                .filter(|person| !has_rival(tenancy, person, &user.identity.issuer))
                .ok_or_else(|| LoginRefusal::MailUnmatched(mail.clone()))?;
            // A mail address can pass to another employee; a subject cannot. The identity of a former provider is replaced.
            if person.identity.as_ref().is_some_and(|bound| bound.issuer == user.identity.issuer) {
                return Err(LoginRefusal::PersonBound(mail));
            }
            // An import has shown that a newcomer may have this mail address.
            if person.is_sip_login_closed || person.waiting.as_ref().is_some_and(|row| row.email == mail) {
                return Err(LoginRefusal::MailDisputed(mail));
            }
            person
        }
    };
    // The refusal of the catalogue would name the person of another tenant.
    if is_bound { Err(LoginRefusal::IdentityTaken) } else { Ok(person) }
}

/// Returns whether an unknown identity with the mail address of a person may be a colleague who has that address too. The colleague would
/// get the person's entry and rights.
fn has_rival(tenancy: &Tenancy, person: &Person, issuer: &str) -> bool {
    // A blocked colleague may still log in at the provider. That is ruled out if the provider has sent the newcomer, or knows the
    // colleague under another subject.
    let is_former_user = |other: &Person| {
        let is_bound = other.identity.as_ref().is_some_and(|bound| bound.issuer == issuer);
        catalogue::is_blocked(other) && (is_bound || catalogue::succession::scim_id(person).is_some())
    };
    !catalogue::has_mail_as_user_name(person)
        && tenancy.sharing_mail(person).any(|other| tenancy.has(&other) && !is_former_user(&other))
}

/// Returns the tenant whose people have mail addresses in a domain. While that is one tenant, the result does not show who has an
/// account.
fn tenant_by_people<'s>(
    tenancy: &'s Tenancy,
    domain: &str,
    mail: &str,
) -> Result<Option<&'s str>, LoginRefusal> {
    let whole_domain = format!("@{domain}");
    let people = tenancy.catalogue.with_mail(&whole_domain).filter(|person| tenancy.has(person));
    let in_domain: BTreeSet<_> = people.filter_map(|person| tenant_of(tenancy, &person)).collect();
    if in_domain.len() <= 1 {
        return Ok(in_domain.first().copied());
    }
    let has_issuer =
        |name: &&str| tenancy.catalogue.tenants().get(name).is_some_and(|tenant| tenant.issuer.is_some());
    let tenants = with_mail(tenancy, mail).filter_map(|person| tenant_of(tenancy, &person));
    // A guess could send the person to the log-in form of another company.
    only(tenants.filter(has_issuer).collect::<BTreeSet<_>>()).map(Some).ok_or(LoginRefusal::TenantAmbiguous)
}

/// Returns the unverified mail address of a user if the tenant trusts its domain.
fn trusted_mail(tenancy: &Tenancy, tenant: &str, user: &ProvenUser) -> Option<String> {
    let policy =
        tenancy.catalogue.tenants().get(tenant)?.login.as_ref().filter(|policy| policy.trusts_mail)?;
    user.stated_mail.clone().filter(|mail| policy.mail_domains.iter().any(|domain| domain == domain_of(mail)))
}

fn with_address(tenancy: &Tenancy, account: &str) -> Option<Person> {
    tenancy.catalogue.present(PresentityKey::read(account.trim()).ok()?.as_str())
}

fn with_mail(tenancy: &Tenancy, mail: &str) -> impl Iterator<Item = Person> {
    tenancy.catalogue.with_mail(mail).filter(move |person| person.email == mail && tenancy.has(person))
}

fn tenant_of<'s>(tenancy: &'s Tenancy, person: &Person) -> Option<&'s str> {
    tenancy.tenant_of(domain_of(&person.address))
}

fn only<T>(all: impl IntoIterator<Item = T>) -> Option<T> {
    let mut all = all.into_iter();
    all.next().filter(|_| all.next().is_none())
}

#[cfg(test)]
pub(crate) mod tests {
    use catalogue::{Catalogue, Configured};
    use proto::v1::catalogue_change::Kind;
    use proto::v1::{Identity, LoginPolicy, Pass, Tenant};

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
    fn a_mail_address_binds_no_person_who_may_have_a_successor() {
        let anna = company().catalogue.person("1@a.test").unwrap();
        let waiting = Some(proto::v1::WaitingRow { email: anna.email.clone(), ..Default::default() });

        for person in [Person { waiting, ..anna.clone() }, Person { is_sip_login_closed: true, ..anna }] {
            let tenancy = applied(company(), Kind::SetPerson(person));

            assert!(bind(&tenancy, "a.test", &user("new", Some("anna@mail.test")), None).is_err());
        }
    }

    #[test]
    fn a_newcomer_logs_in_with_the_mail_address_of_a_blocked_leaver() {
        let mut bert = company().catalogue.person("2@a.test").unwrap();
        bert.email = "anna@mail.test".into();
        let shared = applied(company(), Kind::SetPerson(bert.clone()));
        bert.account.get_or_insert_default().is_blocked = true;
        let left = applied(company(), Kind::SetPerson(bert));

        for (tenancy, expected) in [(shared, None), (left, Some("1@a.test"))] {
            let by_password = only(password_users(&tenancy, "anna@mail.test"));
            let by_provider = bind(&tenancy, "a.test", &user("new", Some("anna@mail.test")), None).ok();

            for person in [by_password, by_provider] {
                assert_eq!(person.map(|person| person.address).as_deref(), expected);
            }
        }
    }

    #[test]
    fn an_invitation_binds_any_identity_that_no_other_person_has() {
        let tenancy = company();
        let anna = invited(&tenancy, b"key", 999).unwrap();
        let bound = |tenant, subject| bind(&tenancy, tenant, &user(subject, None), Some(anna.clone()));

        assert_eq!(bound("a.test", "new"), Ok(anna.clone()));
        assert_eq!(bound("a.test", "of bert"), Err(LoginRefusal::IdentityTaken));
        assert_eq!(bound("b.test", "new"), Err(LoginRefusal::InvitationGone));
        assert_eq!(invited(&tenancy, b"key", 1_000), Err(LoginRefusal::InvitationGone));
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
        let holder = |typed| only(password_users(&company(), typed)).map(|person| person.address);

        for typed in ["1@a.test", "sip:1@A.test", " Anna@mail.test"] {
            assert_eq!(holder(typed).as_deref(), Some("1@a.test"), "{typed}");
        }
        for typed in ["desk@mail.test", "9@a.test", ""] {
            assert_eq!(holder(typed), None, "{typed}");
        }
    }

    #[test]
    fn a_mail_address_that_another_tenant_enters_locks_no_person_out() {
        let adviser = company().catalogue.person("2@b.test").unwrap();
        let tenancy =
            applied(company(), Kind::SetPerson(Person { email: "anna@mail.test".into(), ..adviser }));
        let tenant = |tenancy: &Tenancy, typed| tenant_for(tenancy, typed).map(|(name, _)| name);

        let candidates = password_users(&tenancy, "anna@mail.test").into_iter().map(|person| person.address);
        assert_eq!(candidates.collect::<Vec<_>>(), ["1@a.test", "2@b.test"]);
        assert_eq!(tenant(&tenancy, "anna@mail.test"), Ok("a.test".into()));

        let other = Tenant { name: "b.test".into(), issuer: Some(Issuer::default()), ..Tenant::default() };
        let tenancy = applied(tenancy, Kind::SetTenant(other));
        assert_eq!(tenant(&tenancy, "bert@mail.test"), Ok("a.test".into()));
        assert_eq!(tenant(&tenancy, "anna@mail.test"), Err(LoginRefusal::TenantAmbiguous));
        assert_eq!(
            tenant(&with_mail_domain(tenancy, "mail.test", false), "anna@mail.test"),
            Ok("a.test".into())
        );
    }

    #[test]
    fn an_unverified_mail_address_binds_only_in_a_trusted_domain() {
        let anna = ProvenUser { stated_mail: Some("anna@mail.test".into()), ..user("new", None) };
        let binds = |domain, trusts| {
            bind(&with_mail_domain(company(), domain, trusts), "a.test", &anna, None).is_ok()
        };

        assert!(binds("mail.test", true));
        assert!(!binds("mail.test", false));
        assert!(!binds("firm.test", true));
    }

    #[test]
    fn the_oid_finds_a_person_of_the_same_issuer_and_tenant_under_a_new_subject() {
        for (address, is_found) in
            [("2@a.test", true), ("5@a.test", false), ("1@b.test", false), ("1@a.test", false)]
        {
            let person = company().catalogue.person(address).unwrap();
            let tenancy = applied(company(), Kind::SetPerson(Person { identity_oid: "7".into(), ..person }));
            let again = ProvenUser { oid: Some("7".into()), ..user("registered again", None) };

            let found = bind(&tenancy, "a.test", &again, None).ok().map(|person| person.address);

            assert_eq!(found.as_deref(), is_found.then_some(address));
        }
    }

    fn with_mail_domain(tenancy: Tenancy, domain: &str, trusts_mail: bool) -> Tenancy {
        let login =
            Some(LoginPolicy { mail_domains: vec![domain.into()], trusts_mail, ..Default::default() });
        let tenant = tenancy.catalogue.tenants()["a.test"].clone();
        applied(tenancy, Kind::SetTenant(Tenant { login, ..tenant }))
    }

    pub fn applied(mut tenancy: Tenancy, change: Kind) -> Tenancy {
        let mut catalogue = tenancy.catalogue.clone();
        catalogue.apply(vec![catalogue::change(change)], 2).unwrap();
        tenancy.set_catalogue(catalogue);
        tenancy
    }

    fn user(subject: &str, mail: Option<&str>) -> ProvenUser {
        ProvenUser {
            identity: Identity { issuer: ISSUER.into(), subject: subject.into() },
            mail: mail.map(Into::into).ok_or(LoginRefusal::MailUnverified),
            stated_mail: None,
            oid: None,
        }
    }

    pub fn company() -> Tenancy {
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
        catalogue.apply(people.chain([tenant, invitation]).map(catalogue::change).collect(), 1).unwrap();
        let mut tenancy = Tenancy::new(Configured {
            domains: vec!["a.test".into(), "b.test".into()],
            ..Configured::default()
        });
        tenancy.set_catalogue(catalogue);
        tenancy
    }
}
