//! Summarises failed log-ins for the audit log. Any visitor can fail, so a domain gets at most one entry in each period.

use std::collections::{BTreeMap, BTreeSet};

use catalogue::{Tenancy, domain_of};
use proto::v1::{AuditEntry, FailedLogin};

use crate::accounts::person_for;
use crate::one_line;

/// In milliseconds.
const PERIOD: u64 = 60_000;
/// The accounts, the clients and the reasons that one entry names.
const MAX_NAMED: usize = 5;

/// Call [`Self::take_due`] every few seconds.
#[derive(Default)]
pub struct FailedLogins {
    /// By served domain. The empty domain has the failures that only operators read.
    waiting: BTreeMap<String, Summary>,
    /// The time of the last entry of each domain, within the period.
    written: BTreeMap<String, u64>,
}

#[derive(Default)]
struct Summary {
    count: u64,
    /// Of the last failure.
    door: String,
    accounts: Named,
    clients: Named,
    reasons: Named,
}

#[derive(Default)]
struct Named {
    first: BTreeSet<String>,
    has_more: bool,
}

impl FailedLogins {
    /// Counts a failure. `tenant` is that of a single sign-on.
    pub fn count(&mut self, tenancy: &Tenancy, tenant: Option<&str>, failure: FailedLogin) {
        // The typed text is not kept, because it may be a password in the wrong field.
        let account = person_for(tenancy, &failure.account).map(|person| person.address);
        let typed_domain = domain_of(account.as_ref().unwrap_or(&failure.account)).to_lowercase();
        let scope = tenant.or_else(|| tenancy.tenant_of_mail_domain(&typed_domain));
        let domain = match tenancy.tenant_of(&typed_domain) {
            Some(_) => Some(typed_domain),
            None => scope.and_then(|tenant| tenancy.domains_of(tenant).into_iter().next()),
        };
        let summary = self.waiting.entry(domain.unwrap_or_default()).or_default();
        summary.count += 1;
        summary.door = one_line(failure.door);
        summary.clients.add(&failure.client);
        summary.reasons.add(&without_mail_users(&failure.reason));
        if let Some(account) = account {
            summary.accounts.add(&account);
        }
    }

    /// Returns the entries of the domains that have had no entry for a period. `now` is in milliseconds.
    pub fn take_due(&mut self, now: u64) -> Vec<AuditEntry> {
        self.written.retain(|_, at| now.abs_diff(*at) < PERIOD);
        let mut entries = Vec::new();
        for (domain, summary) in std::mem::take(&mut self.waiting) {
            if self.written.contains_key(&domain) {
                self.waiting.insert(domain, summary);
            } else {
                self.written.insert(domain.clone(), now);
                entries.push(summary.entry(domain));
            }
        }
        entries
    }
}

impl Summary {
    fn entry(self, domain: String) -> AuditEntry {
        let attempts = if self.count == 1 { "attempt" } else { "attempts" };
        AuditEntry {
            who: "visitor".to_owned(),
            door: self.door,
            client: self.clients.joined(", "),
            what: "log-in failed".to_owned(),
            whom: self.accounts.joined(", "),
            detail: format!("{} {attempts}: {}", self.count, self.reasons.joined("; ")),
            domain,
        }
    }
}

impl Named {
    fn add(&mut self, text: &str) {
        let text = one_line(text);
        if self.first.len() < MAX_NAMED {
            self.first.insert(text);
        } else if !self.first.contains(&text) {
            self.has_more = true;
        }
    }

    fn joined(self, separator: &str) -> String {
        Vec::from_iter(self.first).join(separator) + if self.has_more { " and others" } else { "" }
    }
}

/// Removes the part before the @ from each mail address. That part is a name, which no erasure would remove from the audit log.
fn without_mail_users(text: &str) -> String {
    let words = text.split(' ').map(|word| &word[word.rfind('@').unwrap_or(0)..]);
    words.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::accounts::tests::company;

    #[test]
    fn a_flood_is_one_short_entry_in_each_period_and_delays_no_other_tenant() {
        let tenancy = company();
        let mut failed = FailedLogins::default();
        failed.count(&tenancy, None, failure("Anna@mail.test", 0));
        let first = failed.take_due(0).remove(0);

        (0..100).for_each(|client| failed.count(&tenancy, None, failure("my-password@a.test", client)));
        failed.count(&tenancy, Some("b.test"), failure("", 0));

        assert_eq!([first.whom, first.domain], ["1@a.test", "a.test"]);
        assert_eq!(failed.take_due(1).into_iter().map(|entry| entry.domain).collect::<Vec<_>>(), ["b.test"]);
        let flood = failed.take_due(PERIOD).remove(0);
        assert_eq!([flood.whom, flood.client], ["", "0, 1, 2, 3, 4 and others"]);
        assert_eq!(flood.detail, "100 attempts: @mail.test is unknown");
        assert!(failed.take_due(3 * PERIOD).is_empty());
    }

    fn failure(account: &str, client: u8) -> FailedLogin {
        let reason = "eve@mail.test is unknown".to_owned();
        FailedLogin { account: account.into(), client: client.to_string(), reason, ..FailedLogin::default() }
    }
}
