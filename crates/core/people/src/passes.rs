//! Tokens, invitations and sessions: who may make and see them, and the rights that they give.
//!
//! A pass stores no rights but a role and the name of a scope. The domains of the scope and the role of a person are read at each use.

use proto::v1::{ConnectorRights, Holder, Pass, PassKind, Person, Role};

use crate::BadChangeKind::{Conflict, Forbidden, Invalid, Missing};
use crate::account::is_blocked;
use crate::{BadChange, Editor, Maker, Served, covers, domain_of};

const MAX_NAME: usize = 64;

/// Returns the id by which people name a pass. The rest of the key cannot be derived from it.
pub fn pass_id(pass: &Pass) -> String {
    sip::hex(pass.key.get(..6).unwrap_or_default())
}

impl Served {
    /// Returns the holder of a token, an invitation or a session; `None` if the pass or its person or scope is gone.
    pub fn holder(&self, kind: PassKind, key: &[u8], now: u64) -> Option<Holder> {
        let pass = self.roster.pass(key, now).filter(|pass| pass.kind() == kind)?;
        let person = self.roster.present(&pass.address).filter(|person| person.id == pass.person);
        let holder = Holder { name: pass.name.clone(), role: pass.role, ..Holder::default() };
        match (kind, pass.role()) {
            (PassKind::Token, Role::Operator) => Some(holder),
            (PassKind::Token, Role::User) => {
                person.filter(|person| !is_blocked(person)).map(|person| Holder {
                    address: person.address,
                    starts_no_calls: pass.starts_no_calls,
                    sees_colleagues: pass.sees_colleagues,
                    ..holder
                })
            }
            (PassKind::Token, _) => Some(Holder { domains: self.domains_of(&pass.scope), ..holder })
                .filter(|holder| !holder.domains.is_empty()),
            (PassKind::Invitation, _) if !self.has_maker(pass, now) => None,
            _ => self.holder_of(&person?),
        }
    }

    /// Returns the rights of a person who has logged in; `None` if the account is blocked or its domain is not served.
    pub fn holder_of(&self, person: &Person) -> Option<Holder> {
        let domain = domain_of(&person.address);
        let tenant = self.tenant_of(domain).filter(|_| !is_blocked(person))?;
        Some(Holder {
            name: person.name.clone(),
            role: person.role,
            domains: self.domains_of(tenant),
            address: person.address.clone(),
            has_issuer: self.options_of(domain).is_some_and(|tenant| tenant.issuer.is_some()),
            version: self.roster.version(),
            starts_no_calls: false,
            sees_colleagues: false,
        })
    }

    /// Returns the passes of a kind that the rights cover, oldest first; with an address only those of that person.
    pub fn passes(&self, rights: &ConnectorRights, kind: PassKind, address: &str, now: u64) -> Vec<Pass> {
        let main = self.roster.person(address).map_or_else(|| address.to_owned(), |person| person.address);
        let is_listed = |pass: &&Pass| {
            pass.kind() == kind && (pass.ends == 0 || now < pass.ends) && self.covers_pass(rights, pass)
        };
        let mut passes: Vec<_> = match address {
            "" => self.roster.passes(now).filter(is_listed).cloned().collect(),
            _ => self.roster.passes_of(&main).filter(is_listed).cloned().collect(),
        };
        passes.sort_by_key(|pass| pass.began);
        passes
    }

    fn covers_pass(&self, rights: &ConnectorRights, pass: &Pass) -> bool {
        let domains = if pass.address.is_empty() {
            self.domains_of(&pass.scope)
        } else {
            vec![domain_of(&pass.address).to_owned()]
        };
        rights.is_operator || !domains.is_empty() && domains.iter().all(|domain| covers(rights, domain))
    }
}

impl Editor<'_> {
    /// Checks and completes a new pass. No pass has more rights or a later end than its maker.
    pub fn new_pass(&self, mut pass: Pass, now: u64) -> Result<Pass, BadChange> {
        pass.began = now;
        if pass.ends != 0 && pass.ends <= now {
            return Err(Invalid.because("the end is in the past", "write a later one, or none"));
        }
        if let Some(Maker::Token(key)) = Maker::of(&pass) {
            let ended = || Forbidden.because("this token was revoked or has ended", "use another token");
            let maker = self.served.roster.pass(key, now).ok_or_else(ended)?;
            if maker.ends != 0 && (pass.ends == 0 || pass.ends > maker.ends) {
                pass.ends = maker.ends;
            }
        }
        if pass.kind() == PassKind::Token {
            self.check_token(&mut pass, now)?;
        }
        if pass.kind() == PassKind::Invitation || !pass.address.is_empty() {
            let address = self.address(&pass.address)?;
            match self.served.roster.present(address.as_str()) {
                Some(person) => {
                    // A further address may be in another tenant than its owner.
                    if pass.kind() != PassKind::Session {
                        self.address(&person.address)?;
                        self.check_role(&person)?;
                    }
                    if is_blocked(&person) {
                        return Err(Forbidden.because(
                            format!("{} is blocked", person.address),
                            "an administrator must end the block first",
                        ));
                    }
                    (pass.address, pass.person) = (person.address, person.id);
                }
                None if pass.kind() == PassKind::Session => {}
                None if self.served.roster.person(address.as_str()).is_some() => {
                    return Err(Conflict.because(
                        format!("{address} has no account any more, or is being erased"),
                        "bring the account back first",
                    ));
                }
                None => {
                    return Err(Missing.because(
                        format!("the directory has no person with the address {address}"),
                        "add the person first",
                    ));
                }
            }
        }
        let maker_starts_calls =
            self.rights.is_operator || Maker::of(&pass) == Some(Maker::Person(&pass.address));
        pass.starts_no_calls =
            pass.kind() == PassKind::Token && pass.role() == Role::User && !maker_starts_calls;
        Ok(pass)
    }

    fn check_token(&self, pass: &mut Pass, now: u64) -> Result<(), BadChange> {
        let (served, rights) = (self.served, self.rights);
        pass.name = pass.name.trim().to_owned();
        if pass.name.is_empty()
            || pass.name.chars().count() > MAX_NAME
            || pass.name.contains(|letter: char| letter.is_control() || letter == '@')
        {
            return Err(Invalid.because(
                format!("{:?} cannot be the name of a token", pass.name),
                format!("write 1 to {MAX_NAME} characters without @"),
            ));
        }
        if pass.sees_colleagues && pass.role() != Role::User {
            return Err(Invalid.because(
                "only the token of a user has colleagues",
                "leave `colleagues` out, or use the role user",
            ));
        }
        let scope = std::mem::take(&mut pass.scope).trim().to_owned();
        match pass.role() {
            Role::Operator if !rights.is_operator => {
                return Err(Forbidden
                    .because("only an operator makes the token of an operator", "choose another role"));
            }
            Role::Operator if !scope.is_empty() => {
                return Err(Invalid.because(
                    "the token of an operator opens everything",
                    "leave out the scope, or choose another role",
                ));
            }
            Role::Operator => {}
            Role::User if scope.is_empty() => {
                return Err(Invalid
                    .because("the token of a user needs the address as its scope", "write the address"));
            }
            Role::User => pass.address = scope,
            _ => pass.scope = self.scope(scope)?,
        }
        let has_name = |other: &Pass| {
            other.name == pass.name
                && other.scope == pass.scope
                && domain_of(&other.address) == domain_of(&pass.address)
        };
        match served.passes(rights, PassKind::Token, "", now).iter().any(has_name) {
            true => Err(Conflict.because(
                format!("there is a token {:?} already", pass.name),
                "choose another name, or revoke that token",
            )),
            false => Ok(()),
        }
    }

    /// Without a scope a token is for the only tenant or domain that the rights cover.
    fn scope(&self, typed: String) -> Result<String, BadChange> {
        let is_covered = |scope: &String| {
            let domains = self.served.domains_of(scope);
            !domains.is_empty() && domains.iter().all(|domain| covers(self.rights, domain))
        };
        let own = self.served.domains().iter().filter(|domain| covers(self.rights, domain));
        let mut scopes: Vec<_> = own
            .map(|domain| {
                self.served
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
            _ => [typed.clone(), typed.to_lowercase()].into_iter().find(is_covered).ok_or_else(|| {
                Invalid.because(format!("{typed:?} is no tenant or domain of this log-in"), hint)
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::roster_change::Kind;

    use super::*;
    use crate::testing::{OPERATOR, applied, company, rights};

    #[test]
    fn a_block_ends_sessions_and_prevents_an_invitation() {
        let bob = company().roster.person("bob@lab.test").unwrap();
        let pass = |kind: PassKind| Pass {
            key: b"key"[..].into(),
            kind: kind.into(),
            address: bob.address.clone(),
            person: bob.id,
            ..Pass::default()
        };
        let served = applied(&company(), Kind::AddPass(pass(PassKind::Session)));
        let account = Some(proto::v1::SipAccount { is_blocked: true, ..Default::default() });

        let served = applied(&served, Kind::SetPerson(Person { account, ..bob.clone() }));

        assert_eq!(served.roster.passes(0).count(), 0);
        assert_eq!(
            crate::testing::editor(&served).new_pass(pass(PassKind::Invitation), 1).unwrap_err().kind,
            Forbidden
        );
    }

    #[test]
    fn a_new_sip_password_ends_only_the_sessions_that_began_with_the_old_one() {
        let bob = company().roster.person("bob@lab.test").unwrap();
        let served = ["password", crate::BY_SIP_PASSWORD].into_iter().fold(company(), |served, name| {
            let (kind, address) = (PassKind::Session.into(), bob.address.clone());
            let session = Pass {
                key: name.into(),
                name: name.into(),
                kind,
                address,
                person: bob.id,
                ..Pass::default()
            };
            applied(&served, Kind::AddPass(session))
        });
        let account = Some(proto::v1::SipAccount { ha1s: vec![7; 16].into(), ..Default::default() });

        let renamed = applied(&served, Kind::SetPerson(Person { name: "Rob".into(), ..bob.clone() }));
        let changed = applied(&served, Kind::SetPerson(Person { account, ..bob }));

        assert_eq!(renamed.roster.passes(0).count(), 2);
        assert_eq!(changed.roster.passes(0).map(|pass| &pass.name).collect::<Vec<_>>(), ["password"]);
    }

    #[test]
    fn no_token_has_more_rights_than_its_maker() {
        let (served, own) = (company(), rights("lab.test"));
        let made = |role, scope| {
            new(&served, &own, role, scope).map(|pass| pass.scope + &pass.address).map_err(|bad| bad.kind)
        };

        assert_eq!(made(Role::Screen, ""), Ok("lab".into()));
        assert_eq!(made(Role::User, "102@lab.test"), Ok("bob@lab.test".into()));
        assert_eq!(made(Role::Operator, ""), Err(Forbidden));
        assert_eq!(made(Role::Administrator, "other.test"), Err(Invalid));
        assert_eq!(made(Role::User, "eve@other.test"), Err(Forbidden));
    }

    #[test]
    fn a_token_has_a_holder_until_its_end_and_is_no_invitation() {
        let pass = new(&company(), &OPERATOR, Role::Reception, "lab").unwrap();
        let served = applied(&company(), Kind::AddPass(pass));

        assert_eq!(served.holder(PassKind::Token, b"key", 999).unwrap().domains, ["lab.test"]);
        assert_eq!(served.holder(PassKind::Token, b"key", 1_000), None);
        assert_eq!(served.holder(PassKind::Invitation, b"key", 999), None);
        assert!(served.passes(&rights("other.test"), PassKind::Token, "", 999).is_empty());
    }

    fn new(served: &Served, rights: &ConnectorRights, role: Role, scope: &str) -> Result<Pass, BadChange> {
        let pass = Pass {
            key: b"key"[..].into(),
            name: "lobby".into(),
            role: role.into(),
            scope: scope.into(),
            ends: 1_000,
            ..Pass::default()
        };
        Editor { served, rights, has_accounts: false }.new_pass(pass, 1)
    }
}
