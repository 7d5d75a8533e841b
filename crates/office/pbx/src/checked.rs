//! Checks the settings of a PBX.

use std::collections::BTreeSet;
use std::net::IpAddr;

use connectors::guard::Guard;
use ipnet::IpNet;
use placement::PresentityKey;
use proxy::upstream::locate::Destination;
use sip::PbxKind;
use sip::digest::ClientAccount;

use crate::control_settings::Control;
use crate::settings::PbxSettings;
use crate::values::{BadPbx, PbxLimits, account, guarded, invalid, is_host};

/// A PBX with valid settings.
#[derive(Debug)]
pub struct CheckedPbx {
    /// Its domains are in lower case.
    pub settings: PbxSettings,
    pub server: Option<Destination>,
    /// The kind that the settings state.
    pub kind: Option<PbxKind>,
    pub proxies: Vec<IpNet>,
    /// The host in the URIs of its users; `None` if that is the domain of each user.
    host: Option<String>,
    pub account: Option<ClientAccount>,
    pub always: BTreeSet<PresentityKey>,
    /// The rules for the addresses of a tenant's PBX; `None` for an operator's.
    pub guard: Option<Guard>,
    pub(crate) control: Option<Control>,
}

/// The user in From if the PBX needs no account.
const NO_ACCOUNT: &str = "vedette";

impl CheckedPbx {
    pub(crate) fn new(
        mut settings: PbxSettings,
        guard: Option<Guard>,
        limits: &PbxLimits,
    ) -> Result<CheckedPbx, BadPbx> {
        settings.domain = connectors::normalized(settings.domain.trim());
        for domain in &mut settings.domains {
            *domain = connectors::normalized(domain.trim());
        }
        settings.domains.retain(|domain| *domain != settings.domain);
        if let Some(field) = settings.field_for_operators().filter(|_| guard.is_some()) {
            return Err(BadPbx::ForOperators(field));
        }
        check_combination(&settings)?;
        let server =
            settings.server.as_deref().map(|server| sip_server(server, guard.as_ref())).transpose()?;
        let kind = settings.kind.as_deref().map(kind).transpose()?;
        // Phones register at an upstream with the served domain, and all known kinds but Asterisk find users by their domain.
        let uses_domain = settings.upstream
            || !settings.domains.is_empty()
            || matches!(kind, Some(PbxKind::FreeSwitch | PbxKind::Kamailio | PbxKind::OpenSips));
        let host = match (&settings.host, &server) {
            (Some(host), _) if is_host(host) => Some(host.to_ascii_lowercase()),
            (Some(_), _) => return Err(invalid("host", "is no host; write one such as pbx.example.com")),
            (None, _) if uses_domain => None,
            (None, Some(server)) if server.domain().contains(':') => Some(format!("[{}]", server.domain())),
            (None, server) => server.as_ref().map(Destination::domain),
        };
        let user = settings.user.as_deref().unwrap_or(NO_ACCOUNT);
        if !control_link::is_name(user) || user.contains('#') {
            return Err(invalid(
                "user",
                "is no user part of a URI; write one such as 199, and another login as `auth_user`",
            ));
        }
        let account = match (&settings.user, &settings.password) {
            (None, None) => None,
            (None, Some(_)) => return Err(invalid("user", "is missing; a `password` needs it")),
            (Some(_), _) if server.is_none() => {
                return Err(invalid("server", "is missing; `user` is the account there"));
            }
            (Some(user), password) => {
                Some(account(("user", "password"), settings.auth_user.as_ref().unwrap_or(user), password)?)
            }
        };
        let always = always(&settings, limits)?;
        let control = Control::new(
            settings.ami.as_ref(),
            settings.event_socket.as_ref(),
            &settings.domain,
            &always,
            guard.as_ref(),
            limits,
        )?;
        let proxies = settings.proxies.iter().map(String::as_str).map(network).collect::<Result<_, _>>()?;
        Ok(CheckedPbx { settings, server, kind, proxies, host, account, always, guard, control })
    }

    /// Returns the name in metrics. These need no log-in, so the PBXs of tenants share a label.
    pub fn label(&self) -> &str {
        if self.guard.is_some() { "(tenants)" } else { &self.settings.domain }
    }

    pub fn is_subscribed(&self) -> bool {
        self.settings.is_subscribed()
    }

    pub fn has_several_domains(&self) -> bool {
        !self.settings.domains.is_empty()
    }

    /// Returns whether a stored entry takes the place of this entry of `--pbx`. It may add parts, and must keep what the flags say.
    pub fn is_completed_by(&self, stored: &CheckedPbx) -> bool {
        self.settings.is_of_flag
            && stored.settings.upstream
            && (stored.settings.vouches || !self.settings.vouches)
            && (stored.settings.has_all_domains()
                || self.settings.domains.iter().all(|domain| stored.settings.domains.contains(domain)))
            && stored.server == self.server
            && (self.kind.is_none() || stored.kind == self.kind)
    }

    /// Returns the host in the URIs that the users of a domain have at the PBX.
    pub fn host_in(&self, domain: &str) -> String {
        self.host.as_deref().unwrap_or(domain).to_owned()
    }

    /// Returns the URI of the account in a domain.
    pub fn uri_in(&self, domain: &str) -> String {
        let user = self.settings.user.as_deref().unwrap_or(NO_ACCOUNT);
        format!("sip:{user}@{}", self.host_in(domain))
    }

    /// Returns the names of `always` as addresses in a domain.
    pub fn always_in(&self, domain: &str) -> BTreeSet<PresentityKey> {
        let users = self.always.iter().filter_map(|address| address.as_str().rsplit_once('@'));
        users.map(|(user, _)| PresentityKey::restored(&format!("{user}@{domain}"))).collect()
    }
}

/// Rejects fields that need or exclude other fields.
fn check_combination(settings: &PbxSettings) -> Result<(), BadPbx> {
    if settings.server.is_none() && settings.control_server().is_none() {
        return Err(invalid(
            "server",
            "is missing; set it to the host of the PBX, or set `ami` or `event_socket`",
        ));
    }
    if settings.upstream && settings.server.is_none() {
        return Err(invalid("server", "is missing; `upstream` relays to that host"));
    }
    if settings.vouches && !settings.upstream {
        return Err(invalid(
            "vouches",
            "needs the registrations of phones to pass Vedette; set `upstream` too",
        ));
    }
    if settings.ami.is_some() && settings.event_socket.is_some() {
        return Err(invalid(
            "event_socket",
            "and `ami` exclude each other; keep the control link of your PBX",
        ));
    }
    if !settings.domains.is_empty() && settings.delegated {
        return Err(invalid(
            "delegated",
            "would let one tenant change the features of all `domains`; remove it",
        ));
    }
    // With either field, all tenants would get the states of one tenant's extensions.
    if !settings.domains.is_empty() && settings.host.is_some() {
        return Err(invalid(
            "host",
            "would be the same for all `domains`; remove it, or enter each domain by itself",
        ));
    }
    if !settings.domains.is_empty() && settings.ami.is_some() {
        return Err(invalid(
            "ami",
            "cannot tell `domains` apart; enter each domain by itself, with its `ami.contexts`",
        ));
    }
    Ok(())
}

fn kind(name: &str) -> Result<PbxKind, BadPbx> {
    PbxKind::parse(name.trim()).ok_or_else(|| {
        let names = PbxKind::ALL.map(PbxKind::name).join(", ");
        BadPbx::Invalid(format!("`kind`: {name:?} is not known; use one of {names}").into())
    })
}

fn network(text: &str) -> Result<IpNet, BadPbx> {
    if let Ok(address) = text.trim().parse::<IpAddr>() {
        return Ok(address.to_canonical().into());
    }
    text.trim().parse::<IpNet>().map(|network| network.trunc()).map_err(|_| {
        BadPbx::Invalid(
            format!("`proxies`: {text:?} is no address and no network; write it like 192.0.2.0/24").into(),
        )
    })
}

/// Accepts no parameter but `transport`: `maddr` would name another host than the one that is checked.
fn sip_server(text: &str, guard: Option<&Guard>) -> Result<Destination, BadPbx> {
    let remedy = "write pbx.example.com, 192.0.2.7:5060 or sip:pbx.example.com;transport=tcp";
    let text = text.trim();
    let has_other_parameters =
        text.split(';').skip(1).any(|one| !one.to_ascii_lowercase().starts_with("transport="));
    if has_other_parameters || text.contains(['@', '?', '/']) {
        return Err(invalid("server", &format!("has more than a host, a port and a transport; {remedy}")));
    }
    let server = Destination::parse(text)
        .map_err(|bad| BadPbx::Invalid(format!("`server`: {bad}; {remedy}").into()))?;
    guarded("server", server, guard)
}

fn always(settings: &PbxSettings, limits: &PbxLimits) -> Result<BTreeSet<PresentityKey>, BadPbx> {
    if settings.always.len() > limits.subscriptions {
        return Err(invalid(
            "always",
            &format!(
                "has more than {} names (`limits.pbx_subscriptions`); remove some",
                limits.subscriptions
            ),
        ));
    }
    let address = |name: &String| {
        let name = name.trim();
        let whole = if name.contains('@') { name.to_owned() } else { format!("{name}@{}", settings.domain) };
        let address = PresentityKey::read(&whole)
            .ok()
            .filter(|address| address.domain() == settings.domain && !name.starts_with('_'));
        address.ok_or_else(|| {
            BadPbx::Invalid(
                format!(
                    "`always`: {name:?} is no name in {}; write single names such as \"101\"",
                    settings.domain
                )
                .into(),
            )
        })
    };
    let is_range = |name: &str| {
        name.split_once('-').is_some_and(|(first, last)| {
            first.len() == last.len()
                && first.parse::<u32>().is_ok_and(|first| last.parse().is_ok_and(|last: u32| first < last))
        })
    };
    let is_several = |name: &&String| {
        !name.contains('@')
            && (name.contains("..") || name.trim().contains([' ', ';', ',']) || is_range(name))
    };
    if let Some(several) = settings.always.iter().find(is_several) {
        return Err(invalid(
            "always",
            &format!("has {several:?}, which is not one name; write each name as an entry of its own"),
        ));
    }
    settings.always.iter().map(address).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn servers_are_accepted_as_people_write_them() {
        for (server, host) in [
            ("PBX.example.com", "pbx.example.com"),
            (" 10.0.0.5:5080 ", "10.0.0.5"),
            ("sip:pbx.example.com;transport=TCP", "pbx.example.com"),
            ("sips:[fd00::1]:5061", "[fd00::1]"),
        ] {
            let pbx = check(json!({ "server": server, "user": "199", "password": "pw", "always": ["*280", "#1", "sip:7@acme.test"] }), None).unwrap();

            assert_eq!((pbx.uri_in("acme.test"), pbx.always.len()), (format!("sip:199@{host}"), 3));
        }
        for several in ["701..703", "701; *280", "801 802", "901-905"] {
            assert!(
                check(
                    json!({ "server": "pbx.test", "user": "199", "password": "pw", "always": [several] }),
                    None
                )
                .is_err(),
                "{several}"
            );
        }
    }

    #[test]
    fn a_refusal_names_the_field() {
        let ami = |field: &str, value: Value| json!({ "ami": { "server": "a.test", "user": "u", "password": "pw", field: value } });
        for (settings, field) in [
            (json!({}), "`server`"),
            (json!({ "server": "sip:199@a.test" }), "`server`"),
            (json!({ "server": "sip:a.test;transport=ws" }), "`server`"),
            (json!({ "server": "a.test", "user": "199" }), "`password`"),
            (json!({ "server": "a.test", "user": "1>\r\nX: y", "password": "pw" }), "`user`"),
            (json!({ "server": "a.test", "user": "1", "auth_user": "1\r\n", "password": "pw" }), "`user`"),
            (json!({ "server": "a.test", "host": "a.test>;x" }), "`host`"),
            (json!({ "server": "a.test", "always": ["101@other.test"] }), "`always`"),
            (json!({ "server": "a.test", "always": ["_1XX"] }), "`always`"),
            (json!({ "server": "a.test", "kind": "3cx" }), "`kind`"),
            (json!({ "server": "a.test", "vouches": true }), "`vouches`"),
            (json!({ "server": "a.test", "proxies": ["edge.test"] }), "`proxies`"),
            (json!({ "server": "a.test", "domains": ["*"], "host": "b.test" }), "`host`"),
            (json!({ "server": "a.test", "domains": ["*"], "delegated": true }), "`delegated`"),
            (json!({ "domains": ["*"], "ami": { "server": "a.test", "user": "u" } }), "`ami`"),
            (json!({ "upstream": true, "event_socket": { "server": "a.test" } }), "`server`"),
            (ami("server", json!("http://a.test")), "`ami.server`"),
            (ami("password", json!("")), "`ami.password`"),
            (ami("lamps", json!({})), "`ami.lamps`"),
            (ami("lamps", json!({ "device": "Custom:DND" })), "`ami.lamps.device`"),
            (ami("calls", json!({ "context": "a", "allowed": [] })), "`ami.calls.allowed`"),
            (ami("calls", json!({ "context": "a\nb", "allowed": ["1"] })), "`ami.calls.context`"),
            (
                ami("calls", json!({ "context": "a", "allowed": ["1"], "per_minute": 0 })),
                "`ami.calls.per_minute`",
            ),
        ] {
            let refusal = check(settings.clone(), None).unwrap_err().to_string();

            assert!(refusal.starts_with(field), "{settings}: {refusal}");
        }
    }

    #[test]
    fn a_tenant_names_only_public_and_granted_addresses() {
        let guard = || Some(Guard::for_tenants().permitting(vec!["10.20.0.0/16".parse().unwrap()]));
        for (server, is_accepted) in [
            ("10.20.0.5", true),
            ("pbx.example.com", true),
            ("10.21.0.5", false),
            ("127.0.0.1:5060", false),
            ("[::ffff:127.0.0.1]", false),
            ("2130706433", false),
            ("pbx.example.com;maddr=127.0.0.1", false),
        ] {
            let ami = json!({ "ami": { "server": server, "user": "u", "password": "pw" } });
            for settings in [json!({ "server": server }), ami] {
                assert_eq!(check(settings.clone(), guard()).is_ok(), is_accepted, "{settings}");
            }
        }
    }

    #[test]
    fn a_tenant_sets_no_field_that_concerns_other_tenants_or_the_dispatchers() {
        for (field, value) in [
            ("upstream", json!(true)),
            ("vouches", json!(true)),
            ("domains", json!(["*"])),
            ("proxies", json!(["192.0.2.1"])),
            ("event_socket", json!({ "server": "a.test", "password": "pw" })),
        ] {
            let refusal = check(json!({ "server": "a.test", field: value }), Some(Guard::for_tenants()));

            assert_eq!(refusal.unwrap_err(), BadPbx::ForOperators(field));
        }
    }

    #[test]
    fn a_switch_has_the_same_account_and_names_in_each_domain() {
        let settings = json!({ "server": "a.test", "domains": ["*"], "user": "199", "password": "pw", "always": ["#1"] });

        let pbx = check(settings, None).unwrap();

        assert!(pbx.settings.has_all_domains());
        assert_eq!(pbx.uri_in("globex.test"), "sip:199@globex.test");
        assert_eq!(
            pbx.always_in("globex.test"),
            BTreeSet::from([PresentityKey::read("#1@globex.test").unwrap()])
        );
    }

    #[test]
    fn an_upstream_without_an_account_gets_no_subscriptions() {
        assert!(check(json!({ "server": "a.test" }), None).unwrap().is_subscribed());
        assert!(!check(json!({ "server": "a.test", "upstream": true }), None).unwrap().is_subscribed());
    }

    #[test]
    fn a_stored_entry_completes_that_of_the_flag_only_if_it_keeps_all_of_it() {
        let settings =
            json!({ "server": "a.test", "upstream": true, "vouches": true, "domains": ["b.test"] });
        let mut of_flag = check(settings.clone(), None).unwrap();
        of_flag.settings.is_of_flag = true;
        for (field, value, completes) in [
            ("always", json!(["701"]), true),
            ("domains", json!(["*"]), true),
            ("domains", json!([]), false),
            ("vouches", json!(false), false),
            ("server", json!("other.test"), false),
        ] {
            let mut stored = settings.clone();
            stored[field] = value;

            assert_eq!(of_flag.is_completed_by(&check(stored, None).unwrap()), completes, "{field}");
        }
    }

    fn check(settings: Value, guard: Option<Guard>) -> Result<CheckedPbx, BadPbx> {
        let settings =
            PbxSettings { domain: "Acme.test.".into(), ..serde_json::from_value(settings).unwrap() };
        CheckedPbx::new(settings, guard, &PbxLimits::default())
    }
}
