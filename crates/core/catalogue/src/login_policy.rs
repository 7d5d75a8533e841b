//! How the people of a tenant log in: the weakest log-in that the tenant accepts, and its mail domains.

use std::collections::BTreeSet;

use proto::v1::{LoginPolicy, RequiredLogin, Role, SetTenantRequest, Tenant};

use crate::BadChangeKind::{Conflict, Forbidden, Invalid};
use crate::succession::is_only_number;
use crate::{BY_SIP_PASSWORD, BadChange, Tenancy, domain_of};

/// The name of a session that began at the OpenID provider.
pub const BY_SINGLE_SIGN_ON: &str = "single sign-on";
/// The warning for an administrator whose import closes the only log-in that the administrator has.
pub const OWN_LOCK_OUT: &str = "this import locks you out, because another person may have your extension; if the row is about you, decide that it is the same person, or else first invite yourself on your page under People";
const MAX_MAIL_DOMAINS: usize = 20;

impl Tenancy {
    /// Returns the weakest log-in that the tenant of an address accepts.
    pub fn required_login(&self, address: &str) -> RequiredLogin {
        self.options_of(domain_of(address)).map_or(RequiredLogin::Any, required)
    }

    /// Refuses a log-in that is weaker than the tenant requires, and a SIP password that another person may have.
    /// `how` is the name of the session.
    pub fn check_login(&self, address: &str, how: &str) -> Result<(), BadChange> {
        match self.required_login(address) {
            RequiredLogin::Password if how == BY_SIP_PASSWORD => {
                Err(Forbidden.because(reasons::login_no_phone_password(), reasons::login_use_password()))
            }
            RequiredLogin::SingleSignOn if how != BY_SINGLE_SIGN_ON => {
                Err(Forbidden.because(reasons::login_no_passwords(), reasons::login_use_single_sign_on()))
            }
            _ if how == BY_SIP_PASSWORD && self.may_have_successor(address) => {
                Err(Forbidden.because(reasons::login_phone_password_closed(), reasons::login_ask_to_allow()))
            }
            _ => Ok(()),
        }
    }

    /// Returns whether the SIP password of an account may belong to another person than the stored one.
    fn may_have_successor(&self, account: &str) -> bool {
        let Some(person) = self.catalogue.person(account).filter(|person| person.address == account) else {
            return false;
        };
        // A supplied person is hidden only for lack of an account. When the account returns, its row shows the person or waits.
        let has_left = person.is_missing && (!person.is_supplied || person.waiting.is_some());
        // With a role the row has set `is_sip_login_closed`, which an administrator can clear before the decision.
        let is_undecided =
            person.role() == Role::User && person.waiting.as_ref().is_some_and(|row| !is_only_number(row));
        person.is_sip_login_closed || has_left || is_undecided
    }

    /// Returns the name of the tenant to which the operator has given a mail domain.
    pub fn tenant_of_mail_domain(&self, domain: &str) -> Option<&str> {
        self.mail_domains.get(domain).map(String::as_str)
    }

    /// Returns the mail address of a person for connectors; `None` if it does not identify the person, or if its domain was given to
    /// another tenant. An administrator can enter any mail address, and would otherwise set the status of another person at the receiver.
    pub fn reported_email(&self, address: &str) -> Option<String> {
        self.reportable(address, self.catalogue.email_of(address)?)
    }

    /// Applies the rule of [`Self::reported_email`] to the mail address in any record, also of a person who is being erased.
    pub fn reportable(&self, address: &str, email: String) -> Option<String> {
        if email.is_empty() || self.catalogue.person(address).is_some_and(|person| !self.owns_mail(&person)) {
            return None;
        }
        let owner = self.tenant_of_mail_domain(domain_of(&email));
        (owner.is_none() || owner == self.tenant_of(domain_of(address))).then_some(email)
    }

    /// Refuses a requirement that the administrator who sets it does not meet. `actor` is the name in the audit log.
    pub fn check_own_login(&self, changed: &Tenant, actor: &str) -> Result<(), BadChange> {
        let Some(person) = self.catalogue.present(actor) else { return Ok(()) };
        let stored = self.catalogue.tenants().get(&changed.name);
        if stored
            .is_some_and(|stored| required(stored) == required(changed) && stored.issuer == changed.issuer)
        {
            return Ok(());
        }
        let is_bound =
            person.identity.as_ref().zip(changed.issuer.as_ref()).is_some_and(|(identity, issuer)| {
                identity.issuer.trim_end_matches('/') == issuer.url.trim_end_matches('/')
            });
        let remedy = match required(changed) {
            RequiredLogin::Password if !is_bound && person.password_hash.is_empty() => {
                "invite yourself and set a password first"
            }
            RequiredLogin::SingleSignOn if !is_bound => {
                "accept passwords until you have logged in at this provider"
            }
            _ => return Ok(()),
        };
        Err(Conflict.because("this would lock you out", remedy))
    }

    /// Returns the policy after a request. `tenant` has the stored policy and the new issuer.
    pub(crate) fn changed_login(
        &self,
        tenant: &Tenant,
        request: &SetTenantRequest,
    ) -> Result<Option<LoginPolicy>, BadChange> {
        let mut policy = tenant.login.clone().unwrap_or_default();
        let change = request.login.clone().unwrap_or_default();
        if let Some(typed) = &change.required {
            policy.set_required(required_login_of(typed)?);
        }
        if let Some(typed) = &change.mail_domains {
            if !request.rights.as_ref().is_some_and(|rights| rights.is_operator) {
                return Err(Forbidden.because("only operators change the mail domains", "ask the operator"));
            }
            policy.mail_domains = self.checked_mail_domains(&tenant.name, &typed.addresses)?;
        }
        let has_mail_domains = !policy.mail_domains.is_empty();
        policy.trusts_mail = change.trusts_mail.unwrap_or(policy.trusts_mail && has_mail_domains);
        if policy.trusts_mail && !has_mail_domains {
            return Err(
                Conflict.because("there is no mail domain to trust", "the operator must assign one first")
            );
        }
        if policy.required() == RequiredLogin::SingleSignOn && tenant.issuer.is_none() {
            return Err(Conflict.because(
                "single sign-on cannot be required without an OpenID provider",
                "enter the provider, or accept passwords",
            ));
        }
        Ok(Some(policy).filter(|policy| *policy != LoginPolicy::default()))
    }

    fn checked_mail_domains(&self, tenant: &str, typed: &[String]) -> Result<Vec<String>, BadChange> {
        let mut domains = BTreeSet::new();
        for word in typed.iter().flat_map(|text| text.split([',', ';'])).flat_map(str::split_whitespace) {
            let domain = notation::domain(word.trim_start_matches('@'));
            let domain = domain.map_err(|bad| Invalid.because(bad.fault(), bad.remedy))?;
            let owner = self.tenant_of_mail_domain(&domain).or(self.tenant_of(&domain));
            if let Some(owner) = owner.filter(|owner| *owner != tenant) {
                return Err(Conflict
                    .because(format!("{domain} belongs to the tenant {owner}"), "remove it there first"));
            }
            domains.insert(domain);
            if domains.len() > MAX_MAIL_DOMAINS {
                return Err(
                    Invalid.because("there are too many mail domains", reasons::at_most(&MAX_MAIL_DOMAINS))
                );
            }
        }
        Ok(domains.into_iter().collect())
    }
}

pub fn required_login_name(required: RequiredLogin) -> &'static str {
    match required {
        RequiredLogin::Any => "any",
        RequiredLogin::Password => "password",
        RequiredLogin::SingleSignOn => "single-sign-on",
    }
}

/// Returns what a changed record changes of the policy, for the audit log.
pub fn login_changes(tenancy: &Tenancy, changed: &Tenant) -> Vec<String> {
    let describe = |tenant: Option<&Tenant>| {
        let policy = tenant.and_then(|tenant| tenant.login.clone()).unwrap_or_default();
        let domains =
            if policy.mail_domains.is_empty() { "none".to_owned() } else { policy.mail_domains.join(", ") };
        vec![
            format!("required log-in: {}", required_login_name(policy.required())),
            format!("mail domains: {domains}"),
            format!("unverified mail addresses: {}", if policy.trusts_mail { "trusted" } else { "refused" }),
        ]
    };
    let before = describe(tenancy.catalogue.tenants().get(&changed.name));
    describe(Some(changed)).into_iter().filter(|text| !before.contains(text)).collect()
}

fn required(tenant: &Tenant) -> RequiredLogin {
    tenant.login.as_ref().map_or(RequiredLogin::Any, LoginPolicy::required)
}

fn required_login_of(typed: &str) -> Result<RequiredLogin, BadChange> {
    let all = [RequiredLogin::Any, RequiredLogin::Password, RequiredLogin::SingleSignOn];
    let found = all.into_iter().find(|required| required_login_name(*required) == typed);
    found.ok_or_else(|| {
        Invalid.because(format!("{typed:?} is no kind of log-in"), "write any, password or single-sign-on")
    })
}

#[cfg(test)]
mod tests {
    use proto::v1::catalogue_change::Kind;
    use proto::v1::{Issuer, LoginPolicyChange, Pass, PassKind, Person, WaitingRow};

    use super::*;
    use crate::testing::{OPERATOR, applied, company, editor, rights, texts};

    const BOB: &str = "bob@lab.test";

    #[test]
    fn a_weaker_log_in_than_the_required_one_neither_begins_nor_lasts() {
        let names = [BY_SIP_PASSWORD, "password", "invitation", BY_SINGLE_SIGN_ON];
        let before = names
            .into_iter()
            .fold(company(), |tenancy, name| applied(&tenancy, Kind::AddPass(session(name))));
        for (required, accepted) in [
            ("any", [true, true, true, true]),
            ("password", [false, true, true, true]),
            ("single-sign-on", [false, false, false, true]),
        ] {
            let tenancy = with(&before, &requiring(required)).unwrap();

            assert_eq!(names.map(|name| editor(&tenancy).new_credential(session(name), 1).is_ok()), accepted);
            assert_eq!(
                names.map(|name| tenancy.holder(PassKind::Session, name.as_bytes(), 1).is_some()),
                accepted
            );
            assert_eq!(tenancy.check_login("eve@other.test", BY_SIP_PASSWORD), Ok(()));
        }
    }

    #[test]
    fn a_sip_password_opens_no_page_of_a_leaver_or_of_a_user_whose_row_waits() {
        let bob = company().catalogue.person(BOB).unwrap();
        let row = |name: &str| Some(WaitingRow { name: name.into(), ..WaitingRow::default() });
        let undecided = Person { waiting: row("Zoe"), ..bob.clone() };
        let reopened = Person { role: Role::Administrator.into(), ..undecided.clone() };

        for (person, opens) in [
            (undecided, false),
            (Person { waiting: row(&bob.name), ..bob.clone() }, false),
            (Person { is_missing: true, is_supplied: true, ..reopened.clone() }, false),
            (Person { is_missing: true, ..bob.clone() }, false),
            (Person { is_missing: true, is_supplied: true, ..bob }, true),
            (reopened, true),
        ] {
            let tenancy = applied(&company(), Kind::SetPerson(person.clone()));

            let begun = editor(&tenancy).new_credential(session(BY_SIP_PASSWORD), 1);

            assert_eq!(begun.is_ok(), opens, "{person:?}");
            assert_eq!(tenancy.check_login("102@lab.test", BY_SIP_PASSWORD), Ok(()), "an alias");
        }
    }

    #[test]
    fn a_requirement_that_would_lock_out_its_author_or_all_people_is_refused() {
        let tenancy = with(&company(), &requiring("single-sign-on")).unwrap();
        let tenant = tenancy.options_of("lab.test").unwrap();
        let removal = SetTenantRequest { issuer: Some(Issuer::default()), login: None, ..requiring("") };

        assert_eq!(company().check_own_login(tenant, BOB).unwrap_err().kind, Conflict);
        assert_eq!(company().check_own_login(tenant, "operator"), Ok(()));
        assert_eq!(tenancy.check_own_login(tenant, BOB), Ok(()), "the requirement is not new");
        assert_eq!(with(&tenancy, &removal).unwrap_err().kind, Conflict);
    }

    #[test]
    fn only_the_operator_gives_a_mail_domain_and_only_to_one_tenant() {
        let giving = |rights, name: &str| SetTenantRequest {
            rights: Some(rights),
            name: name.into(),
            login: Some(LoginPolicyChange { mail_domains: texts(&["@Firm.test"]), ..Default::default() }),
            ..Default::default()
        };

        let tenancy = with(&company(), &giving(OPERATOR, "lab")).unwrap();

        assert_eq!(tenancy.tenant_of_mail_domain("firm.test"), Some("lab"));
        assert_eq!(
            login_changes(&company(), tenancy.options_of("lab.test").unwrap()),
            ["mail domains: firm.test"]
        );
        assert_eq!(with(&tenancy, &giving(OPERATOR, "other.test")).unwrap_err().kind, Conflict);
        assert_eq!(with(&company(), &giving(rights("lab.test"), "lab")).unwrap_err().kind, Forbidden);
    }

    #[test]
    fn connectors_get_no_mail_address_in_the_mail_domain_of_another_tenant() {
        let mut bob = company().catalogue.person(BOB).unwrap();
        bob.email = "zora@firm.test".into();
        let tenancy = applied(&company(), Kind::SetPerson(bob));

        let reported = ["lab", "other.test"].map(|owner| {
            let giving = SetTenantRequest {
                rights: Some(OPERATOR),
                name: owner.into(),
                login: Some(LoginPolicyChange { mail_domains: texts(&["firm.test"]), ..Default::default() }),
                ..Default::default()
            };
            with(&tenancy, &giving).unwrap().reported_email(BOB).is_some()
        });

        assert_eq!(reported, [true, false]);
        assert_eq!(tenancy.reported_email(BOB).as_deref(), Some("zora@firm.test"));
    }

    fn requiring(required: &str) -> SetTenantRequest {
        SetTenantRequest {
            rights: Some(rights("lab.test")),
            name: "lab".into(),
            issuer: Some(Issuer {
                url: "https://id.example".into(),
                client_id: "vedette".into(),
                ..Default::default()
            }),
            login: Some(LoginPolicyChange { required: Some(required.into()), ..Default::default() }),
            ..Default::default()
        }
    }

    fn session(name: &'static str) -> Pass {
        Pass {
            key: name.into(),
            name: name.into(),
            kind: PassKind::Session.into(),
            address: BOB.into(),
            person: company().catalogue.person(BOB).unwrap().id,
            ..Pass::default()
        }
    }

    fn with(tenancy: &Tenancy, request: &SetTenantRequest) -> Result<Tenancy, BadChange> {
        Ok(applied(tenancy, tenancy.change_tenant(request)?))
    }
}
