//! Whether the OpenID provider of each tenant works, by the log-ins and tests at one manager. The last attempt decides.

use std::collections::BTreeMap;

use catalogue::{BY_SINGLE_SIGN_ON, Tenancy, domain_of};
use proto::v1::{Health, Issuer, PassKind, TenantStanding};

use crate::LoginRefusal;

/// At most one entry for each tenant. Times are calendar times in milliseconds.
#[derive(Default)]
pub struct IssuerHealth {
    by_tenant: BTreeMap<String, (Issuer, Health)>,
}

impl IssuerHealth {
    /// Records an attempt, unless a visitor has caused its refusal. Returns the health after the attempt.
    pub fn record(
        &mut self,
        tenant: &str,
        issuer: &Issuer,
        refusal: Option<&LoginRefusal>,
        now: u64,
    ) -> Health {
        let (known, health) = self.by_tenant.entry(tenant.to_owned()).or_default();
        if known != issuer {
            known.clone_from(issuer);
            *health = Health::default();
        }
        match refusal {
            None => health.succeeded(now, []),
            Some(LoginRefusal::Provider(reason)) => health.failed(now, reason.to_string()),
            Some(_) => {}
        }
        health.clone()
    }

    /// Returns the health by tenant, and forgets the providers that were changed or removed, or whose tenants are suspended.
    pub fn current(&mut self, tenancy: &Tenancy) -> Vec<(String, Health)> {
        let tenants = tenancy.catalogue.tenants();
        self.by_tenant.retain(|name, (issuer, _)| {
            tenants.get(name).is_some_and(|tenant| {
                tenant.issuer.as_ref() == Some(&*issuer) && tenant.standing() == TenantStanding::Active
            })
        });
        self.by_tenant.iter().map(|(name, (_, health))| (name.clone(), health.clone())).collect()
    }

    /// Ends the failures after which a person has logged in through another manager. Reads all sessions while any provider fails.
    pub fn follow_sessions(&mut self, tenancy: &Tenancy, now: u64) {
        if !self.by_tenant.values().any(|(_, health)| health.is_failing()) {
            return;
        }
        let sessions =
            tenancy.catalogue.credentials(now).filter(|credential| credential.kind() == PassKind::Session);
        for session in sessions.filter(|session| session.name == BY_SINGLE_SIGN_ON) {
            if let Some(tenant) = tenancy.tenant_of(domain_of(&session.address))
                && let Some((_, health)) = self.by_tenant.get_mut(tenant)
            {
                health.last_success = health.last_success.max(session.began);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::catalogue_change::Kind;
    use proto::v1::{Pass, Tenant};

    use super::*;
    use crate::accounts::tests::{applied, company};

    #[test]
    fn a_fault_of_the_provider_lasts_until_a_log_in_at_any_manager_or_a_change() {
        let tenant = company().catalogue.tenants()["a.test"].clone();
        let issuer = tenant.issuer.clone().unwrap();
        let session = Pass {
            kind: PassKind::Session.into(),
            name: BY_SINGLE_SIGN_ON.into(),
            address: "1@a.test".into(),
            began: 30,
            ..Pass::default()
        };
        let mut health = IssuerHealth::default();

        let forged = health.record("a.test", &issuer, Some(&LoginRefusal::AnswerInvalid("code".into())), 10);
        let expired = health.record("a.test", &issuer, Some(&LoginRefusal::Provider("secret".into())), 20);
        assert_eq!([forged.status(), expired.status()], ["unknown", "failing"]);

        health.follow_sessions(&applied(company(), Kind::AddPass(session)), 40);
        assert_eq!(health.current(&company())[0].1.status(), "ok");
        assert!(
            health
                .current(&applied(company(), Kind::SetTenant(Tenant { issuer: None, ..tenant })))
                .is_empty()
        );
    }
}
