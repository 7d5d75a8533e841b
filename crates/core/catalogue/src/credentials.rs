//! Tokens, invitations and sessions: who may make and see them, and the rights that they give.
//!
//! A credential stores no rights but a role and the name of a scope. The domains of the scope and the role of a person are read at each use.

use proto::v1::{ConnectorRights, Holder, Pass, PassKind, Person, RequiredLogin, Role};

use crate::BadChangeKind::{Conflict, Forbidden, Invalid, Missing};
use crate::account::is_blocked;
use crate::succession::{UNNAMED, has_id};
use crate::{BadChange, Editor, Maker, Tenancy, covers, domain_of};

const MAX_NAME: usize = 64;

/// Returns the id by which people name a credential. The rest of the key cannot be derived from it.
pub fn credential_id(credential: &Pass) -> String {
    sip::hex(credential.key.get(..6).unwrap_or_default())
}

impl Tenancy {
    /// Returns the holder of a token, an invitation or a session; `None` if the credential or its person or scope is gone.
    pub fn holder(&self, kind: PassKind, key: &[u8], now: u64) -> Option<Holder> {
        let credential =
            self.catalogue.credential(key, now).filter(|credential| credential.kind() == kind)?;
        let person =
            self.catalogue.present(&credential.address).filter(|person| person.id == credential.person);
        let hides_notes = credential.role() == Role::Screen && !credential.sees_notes;
        let holder =
            Holder { name: credential.name.clone(), role: credential.role, hides_notes, ..Holder::default() };
        match (kind, credential.role()) {
            (PassKind::Token, Role::Operator | Role::Usage) => Some(holder),
            (PassKind::Token, Role::User) => {
                person.filter(|person| !is_blocked(person)).map(|person| Holder {
                    address: person.address,
                    starts_no_calls: credential.starts_no_calls,
                    sees_colleagues: credential.sees_colleagues,
                    ..holder
                })
            }
            (PassKind::Token, _) => Some(Holder { domains: self.domains_of(&credential.scope), ..holder })
                .filter(|holder| !holder.domains.is_empty()),
            (PassKind::Invitation, _) if !self.has_maker(credential, now) => None,
            (PassKind::Session, _) if self.check_login(&credential.address, &credential.name).is_err() => {
                None
            }
            _ => self.holder_of(&person?),
        }
    }

    /// Returns the rights of a person who has logged in; `None` if the account is blocked or its domain is not served.
    pub fn holder_of(&self, person: &Person) -> Option<Holder> {
        let domain = domain_of(&person.address);
        let tenant = self.tenant_of(domain).filter(|_| !is_blocked(person) && !self.is_suspended(domain))?;
        Some(Holder {
            name: person.name.clone(),
            role: person.role,
            domains: self.domains_of(tenant),
            address: person.address.clone(),
            has_issuer: self.options_of(domain).is_some_and(|tenant| tenant.issuer.is_some()),
            version: self.catalogue.version(),
            requires_issuer: self.required_login(&person.address) == RequiredLogin::SingleSignOn,
            ..Holder::default()
        })
    }

    /// Returns the person who logs in with an account. An alias does not count: billing may have made it an account of its own, which
    /// the catalogue learns later or never.
    pub fn person_of_account(&self, account: &str) -> Option<Person> {
        self.catalogue.present(account).filter(|person| person.address == account)
    }

    /// Returns whether billing names another user of an account than the stored person, who has a role. The catalogue follows only
    /// with the next list of accounts, which may fail.
    pub fn has_role_of_former_holder(&self, account: &str, person_id: &str) -> bool {
        notation::is_id(person_id)
            && self.person_of_account(account).is_some_and(|person| {
                person.is_supplied
                    && person.role() != Role::User
                    && has_id(&person, UNNAMED, person_id) == Some(false)
            })
    }

    /// Returns the credentials of a kind that the rights cover, oldest first; with an address only those of that person.
    pub fn credentials(
        &self,
        rights: &ConnectorRights,
        kind: PassKind,
        address: &str,
        now: u64,
    ) -> Vec<Pass> {
        let main = self.catalogue.person(address).map_or_else(|| address.to_owned(), |person| person.address);
        let is_listed = |credential: &&Pass| {
            credential.kind() == kind
                && (credential.ends == 0 || now < credential.ends)
                && self.covers_credential(rights, credential)
        };
        let mut credentials: Vec<_> = match address {
            "" => self.catalogue.credentials(now).filter(is_listed).cloned().collect(),
            _ => self.catalogue.credentials_of(&main).filter(is_listed).cloned().collect(),
        };
        credentials.sort_by_key(|credential| credential.began);
        credentials
    }

    fn covers_credential(&self, rights: &ConnectorRights, credential: &Pass) -> bool {
        let domains = if credential.address.is_empty() {
            self.domains_of(&credential.scope)
        } else {
            vec![domain_of(&credential.address).to_owned()]
        };
        crate::covers_all(rights)
            || !domains.is_empty() && domains.iter().all(|domain| covers(rights, domain))
    }
}

impl Editor<'_> {
    /// Checks and completes a new credential. No credential has more rights or a later end than its maker.
    pub fn new_credential(&self, mut credential: Pass, now: u64) -> Result<Pass, BadChange> {
        credential.began = now;
        if credential.ends != 0 && credential.ends <= now {
            return Err(Invalid.because(reasons::end_passed(), reasons::write_later_end()));
        }
        if let Some(Maker::Token(key)) = Maker::of(&credential) {
            let ended = || Forbidden.because(reasons::token_ended(), "use another token");
            let maker = self.tenancy.catalogue.credential(key, now).ok_or_else(ended)?;
            if maker.ends != 0 && (credential.ends == 0 || credential.ends > maker.ends) {
                credential.ends = maker.ends;
            }
        }
        if credential.kind() == PassKind::Token {
            self.check_token(&mut credential, now)?;
        }
        if credential.kind() == PassKind::Invitation || !credential.address.is_empty() {
            let address = self.address(&credential.address)?;
            let person = match credential.kind() {
                PassKind::Session => self.tenancy.person_of_account(address.as_str()),
                _ => self.tenancy.catalogue.present(address.as_str()),
            };
            match person {
                Some(person) => {
                    // An alias may be in another tenant than its owner.
                    if credential.kind() != PassKind::Session {
                        self.address(&person.address)?;
                        self.check_role(&person)?;
                    }
                    if is_blocked(&person) {
                        return Err(
                            Forbidden.because(reasons::person_blocked(&person.address), reasons::end_block())
                        );
                    }
                    (credential.address, credential.person) = (person.address, person.id);
                }
                None if credential.kind() == PassKind::Session => {}
                None if self.tenancy.catalogue.person(address.as_str()).is_some() => {
                    return Err(Conflict.because(
                        format!("{address} has no account any more, or is being erased"),
                        "bring the account back first",
                    ));
                }
                None => {
                    return Err(Missing.because(reasons::no_person(&address), reasons::add_person()));
                }
            }
        }
        if credential.kind() == PassKind::Session {
            self.tenancy.check_login(&credential.address, &credential.name)?;
        }
        credential.by_operator = self.rights.is_operator && credential.kind() == PassKind::Token;
        let maker_starts_calls =
            self.rights.is_operator || Maker::of(&credential) == Some(Maker::Person(&credential.address));
        credential.starts_no_calls =
            credential.kind() == PassKind::Token && credential.role() == Role::User && !maker_starts_calls;
        Ok(credential)
    }

    fn check_token(&self, credential: &mut Pass, now: u64) -> Result<(), BadChange> {
        let tenancy = self.tenancy;
        let rights = self.rights;
        credential.name = credential.name.trim().to_owned();
        if credential.name.is_empty()
            || credential.name.chars().count() > MAX_NAME
            || credential.name.contains(|letter: char| letter.is_control() || letter == '@')
        {
            return Err(Invalid.because(
                reasons::no_token_name().about(&format_args!("{:?}", credential.name)),
                reasons::write_token_name(&MAX_NAME),
            ));
        }
        if credential.sees_colleagues && credential.role() != Role::User {
            return Err(Invalid.because(
                "only the token of a user has colleagues",
                "leave `colleagues` out, or use the role user",
            ));
        }
        if credential.sees_notes && credential.role() != Role::Screen {
            return Err(Invalid.because(
                "only the token of a screen has a choice about notes",
                "leave `notes` out, or use the role screen",
            ));
        }
        let scope = std::mem::take(&mut credential.scope).trim().to_owned();
        match credential.role() {
            Role::Operator if !crate::covers_all(rights) => {
                return Err(Forbidden
                    .because("only an operator makes the token of an operator", "choose another role"));
            }
            Role::Operator if !scope.is_empty() => {
                return Err(Invalid.because(
                    "the token of an operator opens everything",
                    "leave out the scope, or choose another role",
                ));
            }
            Role::Usage if !crate::covers_all(rights) => {
                return Err(Forbidden.because(
                    "a token for the usage reads that of all tenants",
                    "make it as the operator, without choosing a tenant",
                ));
            }
            Role::Usage if !scope.is_empty() => {
                return Err(
                    Invalid.because("a token for the usage reads that of all tenants", "leave out the scope")
                );
            }
            Role::Operator | Role::Usage => {}
            Role::User if scope.is_empty() => {
                return Err(Invalid
                    .because("the token of a user needs the address as its scope", "write the address"));
            }
            Role::User => credential.address = scope,
            _ => credential.scope = self.scope(scope)?,
        }
        let has_name = |other: &Pass| {
            other.name == credential.name
                && other.scope == credential.scope
                && domain_of(&other.address) == domain_of(&credential.address)
        };
        match tenancy.credentials(rights, PassKind::Token, "", now).iter().any(has_name) {
            true => Err(Conflict.because(
                reasons::token_exists(&format_args!("{:?}", credential.name)),
                reasons::rename_or_revoke(),
            )),
            false => Ok(()),
        }
    }

    /// Without a scope a token is for the only tenant or domain that the rights cover.
    fn scope(&self, typed: String) -> Result<String, BadChange> {
        let is_covered = |scope: &String| {
            let domains = self.tenancy.domains_of(scope);
            !domains.is_empty() && domains.iter().all(|domain| covers(self.rights, domain))
        };
        if let Some(scope) = [typed.clone(), typed.to_lowercase()].into_iter().find(is_covered) {
            return Ok(scope);
        }
        let own = self.tenancy.served().covered(self.rights);
        let mut scopes: Vec<_> = own
            .iter()
            .map(|domain| {
                self.tenancy
                    .tenant_of(domain)
                    .map(str::to_owned)
                    .filter(is_covered)
                    .unwrap_or_else(|| domain.clone())
            })
            .collect();
        scopes.sort();
        scopes.dedup();
        let hint = format!("write one of {}", scopes[..scopes.len().min(10)].join(", "));
        match (&*typed, &scopes[..]) {
            ("", [only]) => Ok(only.clone()),
            ("", _) => Err(Invalid.because("the token needs a tenant or a domain as its scope", hint)),
            _ => Err(Invalid.because(format!("{typed:?} is no tenant or domain of this log-in"), hint)),
        }
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::catalogue_change::Kind;

    use super::*;
    use crate::testing::{OPERATOR, applied, company, rights};

    #[test]
    fn the_session_of_an_account_is_not_that_of_the_person_with_such_an_alias() {
        let tenancy = crate::testing::company();
        let kind = PassKind::Session.into();
        let session = Pass { kind, address: "102@lab.test".into(), ..Default::default() };

        let session = crate::testing::editor(&tenancy).new_credential(session, 1).unwrap();

        assert_eq!((&*session.address, session.person), ("102@lab.test", 0));
    }

    #[test]
    fn a_block_ends_sessions_and_prevents_an_invitation() {
        let bob = company().catalogue.person("bob@lab.test").unwrap();
        let credential = |kind: PassKind| Pass {
            key: b"key"[..].into(),
            kind: kind.into(),
            address: bob.address.clone(),
            person: bob.id,
            ..Pass::default()
        };
        let tenancy = applied(&company(), Kind::AddPass(credential(PassKind::Session)));
        let account = Some(proto::v1::SipAccount { is_blocked: true, ..Default::default() });

        let tenancy = applied(&tenancy, Kind::SetPerson(Person { account, ..bob.clone() }));

        assert_eq!(tenancy.catalogue.credentials(0).count(), 0);
        assert_eq!(
            crate::testing::editor(&tenancy)
                .new_credential(credential(PassKind::Invitation), 1)
                .unwrap_err()
                .kind,
            Forbidden
        );
    }

    #[test]
    fn a_new_sip_password_ends_only_the_sessions_that_began_with_the_old_one() {
        let bob = company().catalogue.person("bob@lab.test").unwrap();
        let tenancy = ["password", crate::BY_SIP_PASSWORD].into_iter().fold(company(), |tenancy, name| {
            let (kind, address) = (PassKind::Session.into(), bob.address.clone());
            let session = Pass {
                key: name.into(),
                name: name.into(),
                kind,
                address,
                person: bob.id,
                ..Pass::default()
            };
            applied(&tenancy, Kind::AddPass(session))
        });
        let account = Some(proto::v1::SipAccount { ha1s: vec![7; 16].into(), ..Default::default() });

        let renamed = applied(&tenancy, Kind::SetPerson(Person { name: "Rob".into(), ..bob.clone() }));
        let changed = applied(&tenancy, Kind::SetPerson(Person { account, ..bob }));

        assert_eq!(renamed.catalogue.credentials(0).count(), 2);
        assert_eq!(
            changed.catalogue.credentials(0).map(|credential| &credential.name).collect::<Vec<_>>(),
            ["password"]
        );
    }

    #[test]
    fn no_token_has_more_rights_than_its_maker() {
        let (tenancy, own) = (company(), rights("lab.test"));
        let made = |role, scope| {
            new(&tenancy, &own, role, scope)
                .map(|credential| credential.scope + &credential.address)
                .map_err(|bad| bad.kind)
        };

        assert_eq!(made(Role::Screen, ""), Ok("lab".into()));
        assert_eq!(made(Role::User, "102@lab.test"), Ok("bob@lab.test".into()));
        assert_eq!(made(Role::Operator, ""), Err(Forbidden));
        assert_eq!(made(Role::Usage, ""), Err(Forbidden));
        assert_eq!(made(Role::Administrator, "other.test"), Err(Invalid));
        assert_eq!(made(Role::User, "eve@other.test"), Err(Forbidden));
    }

    #[test]
    fn a_token_has_a_holder_until_its_end_and_is_no_invitation() {
        let credential = new(&company(), &OPERATOR, Role::Reception, "lab").unwrap();
        let tenancy = applied(&company(), Kind::AddPass(credential));

        assert_eq!(tenancy.holder(PassKind::Token, b"key", 999).unwrap().domains, ["lab.test"]);
        assert_eq!(tenancy.holder(PassKind::Token, b"key", 1_000), None);
        assert_eq!(tenancy.holder(PassKind::Invitation, b"key", 999), None);
        assert!(tenancy.credentials(&rights("other.test"), PassKind::Token, "", 999).is_empty());
    }

    fn new(tenancy: &Tenancy, rights: &ConnectorRights, role: Role, scope: &str) -> Result<Pass, BadChange> {
        let credential = Pass {
            key: b"key"[..].into(),
            name: "lobby".into(),
            role: role.into(),
            scope: scope.into(),
            ends: 1_000,
            ..Pass::default()
        };
        Editor { tenancy, rights, has_accounts: false }.new_credential(credential, 1)
    }
}
