//! The makers of tokens and invitations.
//!
//! The maker of an invitation has seen its code, and could take over the invited person. So an invitation is valid only while its maker
//! could make it again. A token outlasts the removal of its maker, because programs depend on the token.

use proto::v1::catalogue_change::Kind;
use proto::v1::{CatalogueChange, Pass, PassKind, Role};

use crate::records::has_lost_page_login;
use crate::{
    Catalogue, CatalogueNews, CatalogueRefusal, Tenancy, domain_of, has_lost_sip_password, is_blocked,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Maker<'a> {
    /// By main address.
    Person(&'a str),
    /// A stored token, by its key.
    Token(&'a [u8]),
}

impl Maker<'_> {
    /// Returns `None` for a token of the settings, and for a stored token below level 4.
    pub fn of(credential: &Pass) -> Option<Maker<'_>> {
        if !credential.maker_token.is_empty() {
            return Some(Maker::Token(&credential.maker_token));
        }
        // The name of a token has no @.
        credential.origin.contains('@').then_some(Maker::Person(&credential.origin))
    }
}

impl Tenancy {
    /// Returns whether the maker of an invitation still administers the invited person.
    pub(crate) fn has_maker(&self, invitation: &Pass, now: u64) -> bool {
        let Some(maker) = Maker::of(invitation) else { return true };
        let holder = match maker {
            Maker::Person(address) => {
                self.catalogue.present(address).and_then(|person| self.holder_of(&person))
            }
            Maker::Token(key) => self.holder(PassKind::Token, key, now),
        };
        let Some(holder) = holder.filter(|_| self.catalogue.may_invite(maker)) else { return false };
        holder.role() == Role::Operator
            || holder.domains.iter().any(|domain| domain == domain_of(&invitation.address))
    }
}

impl Catalogue {
    /// Applies changes as [`Self::apply`] does, and removes the invitations of makers that lose their rights. Otherwise the end of a block,
    /// or the next administrator with the same address, would make those invitations valid again. Also removes the invitations of
    /// makers whose password or identity is replaced, because a thief may have made those invitations.
    pub fn apply_with_makers(
        &mut self,
        changes: Vec<CatalogueChange>,
        now: u64,
    ) -> Result<CatalogueNews, CatalogueRefusal> {
        let concerns_maker = changes.iter().any(|change| match &change.kind {
            Some(Kind::SetPerson(person)) => {
                person.revision > 0 && self.may_invite(Maker::Person(&person.address))
            }
            Some(Kind::RemovePass(key)) => self.may_invite(Maker::Token(key)),
            _ => false,
        });
        let before = self.clone();
        let news = self.apply(changes, now)?;
        if concerns_maker {
            let invitations =
                self.credentials(0).filter(|credential| credential.kind() == PassKind::Invitation);
            let has_ended = |maker: Maker<'_>| !self.may_invite(maker) || self.has_lost_login(&before, maker);
            let ended = invitations.filter(|credential| Maker::of(credential).is_some_and(has_ended));
            for key in ended.map(|credential| credential.key.clone()).collect::<Vec<_>>() {
                self.remove_credential(&key);
            }
        }
        Ok(news)
    }

    fn has_lost_login(&self, before: &Catalogue, maker: Maker<'_>) -> bool {
        let Maker::Person(address) = maker else { return false };
        let records = before.person(address).zip(self.person(address));
        records.is_some_and(|(old, new)| has_lost_page_login(&old, &new) || has_lost_sip_password(&old, &new))
    }

    fn may_invite(&self, maker: Maker<'_>) -> bool {
        let role = match maker {
            Maker::Person(address) => {
                let person =
                    self.present(address).filter(|person| person.address == address && !is_blocked(person));
                person.map(|person| person.role())
            }
            Maker::Token(key) => self.credential(key, 0).map(Pass::role),
        };
        matches!(role, Some(Role::Administrator | Role::Operator))
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::{Person, SipAccount};

    use super::*;
    use crate::testing::{OPERATOR, applied, company, editor, rights};
    use crate::{Editor, change};

    const BOB: &str = "bob@lab.test";
    const CAROL: &str = "carol@lab.test";

    #[test]
    fn an_invitation_ends_when_its_maker_is_erased_hidden_demoted_or_blocked() {
        let carol = company().catalogue.person(CAROL).unwrap();
        let tenancy =
            applied(&company(), Kind::SetPerson(Person { role: Role::Administrator.into(), ..carol }));
        let tenancy = applied(&tenancy, Kind::AddPass(Pass { origin: CAROL.into(), ..invitation() }));
        let carol = || tenancy.catalogue.person(CAROL).unwrap();
        let account = Some(SipAccount { is_blocked: true, ..SipAccount::default() });

        for (changed, lasts) in [
            (Person { name: "Carol Wu".into(), ..carol() }, true),
            (Person { erasure: 1, ..carol() }, false),
            (Person { is_missing: true, ..carol() }, false),
            (Person { role: Role::Reception.into(), ..carol() }, false),
            (Person { account, ..carol() }, false),
        ] {
            assert_invitation(&tenancy, Kind::SetPerson(changed), lasts);
        }
    }

    #[test]
    fn an_invitation_ends_when_the_token_that_made_it_is_revoked() {
        let tenancy =
            applied(&with_token(), Kind::AddPass(Pass { maker_token: "maker".into(), ..invitation() }));
        assert!(tenancy.holder(PassKind::Invitation, b"code", 1).is_some());

        assert_invitation(&tenancy, Kind::RemovePass("maker".into()), false);
    }

    #[test]
    fn no_token_or_invitation_ends_later_than_the_token_that_made_it() {
        let tenancy = with_token();
        for credential in [user_token(), invitation()] {
            let end = |ends, now| {
                let credential = Pass { ends, maker_token: "maker".into(), ..credential.clone() };
                editor(&tenancy).new_credential(credential, now).ok().map(|credential| credential.ends)
            };

            assert_eq!([end(0, 1), end(9_000, 1), end(500, 1)], [Some(8_000), Some(8_000), Some(500)]);
            assert_eq!(end(0, 8_000), None);
        }
    }

    #[test]
    fn the_token_of_a_user_starts_calls_only_if_the_operator_or_that_user_made_it() {
        let tenancy = company();
        for (rights, origin, starts_calls) in [
            (OPERATOR, "operator", true),
            (rights("lab.test"), BOB, true),
            (rights("lab.test"), CAROL, false),
        ] {
            let editor = Editor { rights: &rights, ..editor(&tenancy) };

            let token = editor.new_credential(Pass { origin: origin.into(), ..user_token() }, 1).unwrap();

            assert_eq!(!token.starts_no_calls, starts_calls, "{origin}");
        }
    }

    /// Checks whether the invitation is valid after a change at level 3, and whether it is stored after that change at level 4.
    fn assert_invitation(tenancy: &Tenancy, kind: Kind, lasts: bool) {
        let holder = applied(tenancy, kind.clone()).holder(PassKind::Invitation, b"code", 1);
        assert_eq!(holder.is_some(), lasts, "{kind:?}");
        let mut catalogue = tenancy.catalogue.clone();
        catalogue.apply_with_makers(vec![change(kind.clone())], 0).unwrap();
        assert_eq!(catalogue.credential(b"code", 1).is_some(), lasts, "{kind:?}");
    }

    fn invitation() -> Pass {
        let person = company().catalogue.person(BOB).unwrap().id;
        Pass {
            key: "code".into(),
            kind: PassKind::Invitation.into(),
            address: BOB.into(),
            person,
            ..Pass::default()
        }
    }

    fn user_token() -> Pass {
        Pass { name: "crm".into(), scope: BOB.into(), ..Pass::default() }
    }

    fn with_token() -> Tenancy {
        let role = Role::Administrator.into();
        let token = Pass { key: "maker".into(), role, scope: "lab".into(), ends: 8_000, ..Pass::default() };
        applied(&company(), Kind::AddPass(token))
    }
}
