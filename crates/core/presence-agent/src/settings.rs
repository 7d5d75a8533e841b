//! The settings of `[manager]` that decide how the agent serves phones.

use notation::{BadInput, Party};
use placement::PresentityKey;
use serde::Deserialize;
use sip::digest::Algorithm;

use crate::shard::{FoundingSwitch, Shard};

/// A field without `skip` is a key of `[manager]`; `vedette.toml` explains each key. Read an `Option<bool>` through [`Self::is_on`],
/// because its default depends on the founding of the cluster.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AgentSettings {
    /// The digest algorithms to offer, one header each in this order. RFC 8760 wants the strongest first, but some
    /// clients (SIPp 3.6 among them) read only the first header and support only MD5.
    #[serde(skip)]
    pub algorithms: Vec<Algorithm>,
    /// Prefixes of User-Agent values that are offered MD5 alone: these clients fail if any challenge has an
    /// algorithm they do not support.
    pub md5_only: Vec<String>,
    /// Whether P-Asserted-Identity (RFC 3325) is trusted. Enable it only behind dispatchers or proxies that remove
    /// the header from untrusted peers.
    pub trust_asserted_identity: bool,
    /// Whether the auth-adapters serve the demo accounts. Their answers do not show that.
    pub demo_accounts: bool,
    /// Whether a digest with a used `nc` is challenged again (RFC 7616 section 3.4). Real phones repeat it.
    pub check_nc: bool,
    /// Whether a NOTIFY without a response ends the subscription (RFC 6665 section 4.2.2). Otherwise it is retried
    /// at growing intervals, so that one lost datagram does not turn a busy lamp off.
    pub end_on_timeout: bool,
    /// Whether watchers of the same domain see the other party of a call.
    pub expose_remote: bool,
    /// Whether a user without a phone shows as reachable if a forward takes all calls then.
    pub reachable_by_forward: bool,
    /// The prefix of a dialled status, such as `*48`; empty disables feature codes.
    pub feature_code: String,
    #[serde(skip)]
    pub subscribe: Expires,
    #[serde(skip)]
    pub publish: Expires,
    #[serde(skip)]
    pub register: Expires,
    /// Whether a watcher waits for approval if a client stored the presentity's rules and no rule matches.
    pub confirm_unlisted_watchers: Option<bool>,
    /// Whether accounts to which billing gives different tenants are refused each other's presence.
    pub separate_tenants: Option<bool>,
    /// Whether the audit log has the changes of documents and statuses, besides those of the catalogue.
    pub audit: Option<bool>,
    /// Whether the catalogue gets its people from the accounts file or billing.
    pub people_from_accounts: Option<bool>,
    /// Whether the list of those accounts adds domains and tenants.
    pub customers_from_accounts: bool,
    /// Whether the quota of an account counts its subscriptions in all groups with which the cluster was founded.
    pub quotas_across_groups: Option<bool>,
    /// Whether a phone whose flow is dead counts as offline.
    pub end_dead_flows: Option<bool>,
    /// Whether the audit log has the calls and pickups that the API and the pages start.
    pub audit_calls: Option<bool>,
    /// Whether a screen gets the notes of people only if its token says so.
    pub hide_notes_on_screens: Option<bool>,
    /// Whether tiles show until when a status lasts, and that calls are forwarded.
    pub show_ends_and_forwards: Option<bool>,
    /// Whether only the operator changes the forbidden targets, tokens, connectors and PBXs that the operator has set for a tenant.
    pub lock_operator_entries: Option<bool>,
    /// What lights lamps besides calls. Without an entry for its domain a lamp shows calls only.
    pub lamps: Vec<Lamps>,
    /// A SUBSCRIBE to the mailbox with this name means the subscriber's own; empty: none does.
    pub voicemail_code: String,
    /// Whether registered phones get the state of their mailbox without a subscription.
    pub voicemail_without_subscribe: bool,
    pub mailboxes: Vec<SharedMailbox>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lamps {
    /// Empty: all domains that no other entry names.
    #[serde(default)]
    pub domains: Vec<String>,
    pub show: Vec<LampState>,
}

/// A state that may light a lamp as a call does.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub enum LampState {
    #[serde(alias = "dnd", alias = "donotdisturb", alias = "do_not_disturb")]
    DoNotDisturb,
    /// All calls are forwarded.
    Forward,
    #[serde(alias = "unreachable")]
    Offline,
    /// The user is paused in all queues.
    QueuePause,
}

/// A mailbox that other users than its owner may watch. It need not be an account.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SharedMailbox {
    /// The main address.
    pub address: String,
    pub users: Vec<String>,
}

/// Granted lifetimes in seconds. A shorter one than `min` is refused with 423, a longer one than `max` is
/// shortened.
#[derive(Clone, Copy, Debug, Deserialize)]
// The name gives each field its unit; see `settings::deserialize`.
#[serde(rename = "_seconds", deny_unknown_fields, default)]
pub struct Expires {
    pub min: u32,
    pub default: u32,
    pub max: u32,
}

impl AgentSettings {
    /// Returns the value that the settings give a switch, or else the default of the cluster.
    pub fn is_on(&self, switch: FoundingSwitch, shard: &Shard) -> bool {
        let implied = || self.implied(switch).map(|(is_on, _)| is_on);
        self.written(switch).or_else(implied).unwrap_or(shard.defaults().is_on(switch))
    }

    /// Returns the value of the switch's own setting. A dispatcher applies its two settings itself, and gets only the defaults from here.
    pub fn written(&self, switch: FoundingSwitch) -> Option<bool> {
        match switch {
            FoundingSwitch::ConfirmUnlistedWatchers => self.confirm_unlisted_watchers,
            FoundingSwitch::SeparateTenants => self.separate_tenants,
            FoundingSwitch::Audit => self.audit,
            FoundingSwitch::PeopleFromAccounts => self.people_from_accounts,
            FoundingSwitch::QuotasAcrossGroups => self.quotas_across_groups,
            FoundingSwitch::AuditCalls => self.audit_calls,
            FoundingSwitch::HideNotesOnScreens => self.hide_notes_on_screens,
            FoundingSwitch::ShowEndsAndForwards => self.show_ends_and_forwards,
            FoundingSwitch::EndDeadFlows => self.end_dead_flows,
            FoundingSwitch::LockOperatorEntries => self.lock_operator_entries,
            FoundingSwitch::DirectCalls | FoundingSwitch::LimitWrongPasswords => None,
        }
    }

    /// Returns the value that another setting gives a switch that is not written, and the key of that setting.
    pub fn implied(&self, switch: FoundingSwitch) -> Option<(bool, &'static str)> {
        match switch {
            FoundingSwitch::AuditCalls if self.audit == Some(false) => Some((false, "manager.audit")),
            FoundingSwitch::PeopleFromAccounts if self.customers_from_accounts => {
                Some((true, "manager.customers_from_accounts"))
            }
            _ => None,
        }
    }

    /// Checks the domains and addresses, and writes them as keys have them. A name without a domain is in that of its mailbox.
    pub fn normalise(&mut self, served_domains: &[String]) -> Result<(), String> {
        let check = |setting: &str, domain: &str| {
            if served_domains.iter().any(|known| known == domain) {
                Ok(())
            } else {
                Err(format!("`manager.{setting}`: {domain:?} is not served: add it to `domains`"))
            }
        };
        if self.customers_from_accounts && self.people_from_accounts == Some(false) {
            return Err("`manager.customers_from_accounts` needs the list of accounts, which `manager.people_from_accounts` turns off: remove one of them".to_owned());
        }
        let mut named = Vec::new();
        for lamps in &mut self.lamps {
            for domain in &mut lamps.domains {
                *domain = domain.trim().trim_end_matches('.').to_lowercase();
                check("lamps", domain)?;
            }
            named.extend(
                lamps
                    .domains
                    .iter()
                    .map(String::as_str)
                    .chain(lamps.domains.is_empty().then_some("all domains")),
            );
        }
        named.sort_unstable();
        if let Some(twice) = named.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(format!("`manager.lamps` has two entries for {}: keep one", twice[0]));
        }

        let read = |text: &str, domain: Option<&str>| {
            let users = users(text, domain).map_err(|bad| format!("`manager.mailboxes`: {bad}"))?;
            users.iter().try_for_each(|user| check("mailboxes", user.domain())).map(|()| users)
        };
        let only = served_domains.first().filter(|_| served_domains.len() == 1).map(String::as_str);
        for mailbox in &mut self.mailboxes {
            let [address] = &read(&mailbox.address, only)?[..] else {
                let address = &mailbox.address;
                return Err(format!(
                    "`manager.mailboxes`: {address:?} is not one address; write an entry for each mailbox"
                ));
            };
            let users = mailbox.users.iter().map(|text| read(text, Some(address.domain())));
            let users = users.collect::<Result<Vec<_>, _>>()?;
            mailbox.users = users.iter().flatten().map(ToString::to_string).collect();
            mailbox.address = address.to_string();
        }
        Ok(())
    }

    pub fn for_tests() -> AgentSettings {
        let (md5_only, feature_code) = Default::default();
        AgentSettings {
            algorithms: vec![Algorithm::Md5],
            md5_only,
            trust_asserted_identity: false,
            feature_code,
            ..AgentSettings::default()
        }
    }
}

impl Default for AgentSettings {
    fn default() -> AgentSettings {
        AgentSettings {
            algorithms: vec![Algorithm::Md5, Algorithm::Sha256],
            // baresip 1.0 answers no challenge if any of them has SHA-256.
            md5_only: vec!["baresip v0.".into(), "baresip v1.".into()],
            // Dispatchers remove the header from all requests except those of trusted peers.
            trust_asserted_identity: true,
            demo_accounts: false,
            check_nc: false,
            end_on_timeout: false,
            expose_remote: false,
            reachable_by_forward: false,
            feature_code: "*48".into(),
            subscribe: Expires::default(),
            publish: Expires::default(),
            register: Expires::default(),
            confirm_unlisted_watchers: None,
            separate_tenants: None,
            audit: None,
            people_from_accounts: None,
            customers_from_accounts: false,
            quotas_across_groups: None,
            end_dead_flows: None,
            audit_calls: None,
            hide_notes_on_screens: None,
            show_ends_and_forwards: None,
            lock_operator_entries: None,
            lamps: Vec::new(),
            voicemail_code: "*97".into(),
            voicemail_without_subscribe: false,
            mailboxes: Vec::new(),
        }
    }
}

impl Default for Expires {
    fn default() -> Expires {
        Expires { min: 30, default: 3600, max: 86_400 }
    }
}

/// Reads single users. Without `domain` each needs its own.
fn users(text: &str, domain: Option<&str>) -> Result<Vec<PresentityKey>, BadInput> {
    let mut users = Vec::new();
    for listed in notation::parties(text)? {
        let domain = match (&listed.party, domain) {
            (_, Some(domain)) => domain,
            (Party::Address(address), None) => address.domain(),
            (_, None) => {
                return Err(BadInput::new(listed.text, "has no domain", "write it as 600@example.com"));
            }
        };
        // The accounts are not known yet.
        if let Some(doubt) = listed.doubt(domain).filter(|doubt| doubt.is_likely) {
            return Err(doubt.refusal);
        }
        users.extend(listed.users(domain)?);
    }
    Ok(users)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_switch_follows_another_setting_only_while_its_own_is_not_written() {
        let of_level_2 = Shard::default();
        let supplied = AgentSettings { customers_from_accounts: true, ..AgentSettings::default() };
        let audited = AgentSettings { audit: Some(true), ..AgentSettings::default() };
        let only_calls =
            AgentSettings { audit: Some(false), audit_calls: Some(true), ..AgentSettings::default() };

        assert!(supplied.is_on(FoundingSwitch::PeopleFromAccounts, &of_level_2));
        assert!(!audited.is_on(FoundingSwitch::AuditCalls, &of_level_2));
        assert!(only_calls.is_on(FoundingSwitch::AuditCalls, &of_level_2));
    }

    #[test]
    fn the_users_of_a_mailbox_are_read_as_any_list_of_users() {
        let users = |address: &str, users: &str| {
            let mailboxes = vec![SharedMailbox { address: address.into(), users: vec![users.into()] }];
            let mut settings = AgentSettings { mailboxes, ..AgentSettings::default() };
            settings.normalise(&["x".into()]).map(|()| settings.mailboxes[0].users.join(" "))
        };

        assert_eq!(users("600", "101-103; bob").unwrap(), "101@x 102@x 103@x bob@x");
        for (address, text) in
            [("600", "101 102"), ("600", "*@x"), ("600", "_1XX"), ("600", "x.test"), ("600,601", "1")]
        {
            assert!(users(address, text).is_err(), "{address} {text}");
        }
    }
}
