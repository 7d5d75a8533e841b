//! Checks the settings of a PBX.

use std::collections::BTreeSet;
use std::sync::Arc;

use ami::{CallSettings, LampSettings, NameTemplate, Numbers, SessionSettings};
use connectors::ConnectorSecret;
use connectors::guard::{Forbidden, Guard};
use placement::PresentityKey;
use presence::status::Status;
use proxy::upstream::locate::Destination;
use sip::digest::ClientAccount;

use crate::settings::{AmiSettings, Calls, Lamps, PbxSettings};

/// A PBX with valid settings.
#[derive(Debug)]
pub struct CheckedPbx {
    /// Its domain is in lower case.
    pub settings: PbxSettings,
    /// Where it is subscribed to.
    pub server: Option<Destination>,
    /// The host in the URIs of its users, and the URI of the account.
    pub host: String,
    pub from: String,
    pub account: Option<ClientAccount>,
    pub always: BTreeSet<PresentityKey>,
    /// The rules for the addresses of a tenant's PBX; `None` for an operator's.
    pub guard: Option<Guard>,
    pub(crate) ami: Option<Ami>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Ami {
    pub server: Destination,
    pub session: Arc<SessionSettings>,
}

/// Why settings are refused. Contains no password.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum BadPbx {
    /// The field, the reason and the remedy.
    #[error("{0}")]
    Invalid(String),
    #[error("`{0}`: the address {1} is not public")]
    Private(&'static str, std::net::IpAddr),
}

const AMI_PORT: u16 = 5038;
const AMI_TLS_PORT: u16 = 5039;
/// The user in From if the PBX needs no account.
const NO_ACCOUNT: &str = "vedette";

impl CheckedPbx {
    pub(crate) fn new(
        mut settings: PbxSettings,
        guard: Option<Guard>,
        limits: &PbxLimits,
    ) -> Result<CheckedPbx, BadPbx> {
        settings.domain = connectors::normalized(settings.domain.trim());
        if settings.server.is_none() && settings.ami.is_none() {
            return Err(invalid("server", "is missing; set it to the host of the PBX, or set `ami`"));
        }
        let server =
            settings.server.as_deref().map(|server| sip_server(server, guard.as_ref())).transpose()?;
        let host = match (&settings.host, &server) {
            (Some(host), _) if is_host(host) => host.to_ascii_lowercase(),
            (Some(_), _) => return Err(invalid("host", "is no host; write one such as pbx.example.com")),
            (None, Some(server)) if server.domain().contains(':') => format!("[{}]", server.domain()),
            (None, Some(server)) => server.domain(),
            (None, None) => settings.domain.clone(),
        };
        let user = settings.user.as_deref().unwrap_or(NO_ACCOUNT);
        if !ami::is_name(user) || user.contains('#') {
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
        let ami = settings
            .ami
            .as_ref()
            .map(|ami| Ami::new(ami, &settings.domain, &always, guard.as_ref(), limits))
            .transpose()?;
        Ok(CheckedPbx {
            from: format!("sip:{user}@{host}"),
            settings,
            server,
            host,
            account,
            always,
            guard,
            ami,
        })
    }

    /// Returns the name in metrics. These need no log-in, so the PBXs of tenants share a label.
    pub fn label(&self) -> &str {
        if self.guard.is_some() { "(tenants)" } else { &self.settings.domain }
    }

    pub fn has_ami(&self) -> bool {
        self.ami.is_some()
    }

    pub fn writes_lamps(&self) -> bool {
        self.ami.as_ref().is_some_and(|ami| ami.session.lamps.is_some())
    }

    /// Returns whether the AMI connection of one serves the other too.
    pub fn has_same_ami(&self, other: &CheckedPbx) -> bool {
        self.ami == other.ami && self.label() == other.label()
    }
}

impl Ami {
    fn new(
        settings: &AmiSettings,
        domain: &str,
        always: &BTreeSet<PresentityKey>,
        guard: Option<&Guard>,
        limits: &PbxLimits,
    ) -> Result<Ami, BadPbx> {
        let session = SessionSettings {
            domain: domain.to_owned(),
            account: account(("ami.user", "ami.password"), &settings.user, &settings.password)?,
            contexts: settings
                .contexts
                .iter()
                .map(|context| name("ami.contexts", context))
                .collect::<Result<_, _>>()?,
            mailbox_context: name("ami.mailbox_context", &settings.mailbox_context)?,
            dnd: template("ami.dnd", &settings.dnd, "Custom:DND{user}")?,
            asked: always
                .iter()
                .map(|address| address.user().into_owned())
                .filter(|name| ami::is_name(name))
                .collect(),
            lamps: settings.lamps.as_ref().map(lamps).transpose()?,
            calls: settings.calls.as_ref().map(|settings| calls(settings, limits)).transpose()?,
            max_names: limits.subscriptions,
            max_message: limits.ami_message,
        };
        Ok(Ami { server: ami_server(&settings.server, guard)?, session: Arc::new(session) })
    }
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
    let server =
        Destination::parse(text).map_err(|bad| BadPbx::Invalid(format!("`server`: {bad}; {remedy}")))?;
    guarded("server", server, guard)
}

fn ami_server(text: &str, guard: Option<&Guard>) -> Result<Destination, BadPbx> {
    let bad =
        || invalid("ami.server", "is no server; write pbx.example.com:5038 or tls://pbx.example.com:5039");
    let (scheme, authority) = text.trim().split_once("://").unwrap_or(("tcp", text.trim()));
    let (transport, port) = match &*scheme.to_ascii_lowercase() {
        "tcp" => ("tcp", AMI_PORT),
        "tls" => ("tls", AMI_TLS_PORT),
        _ => return Err(bad()),
    };
    let (host, port) = match authority.rsplit_once(':').filter(|_| !authority.ends_with(']')) {
        Some((host, port)) => (host, port.parse().ok().filter(|port| *port != 0).ok_or_else(bad)?),
        None => (authority, port),
    };
    let server = Destination::parse(&format!("sip:{host}:{port};transport={transport}"))
        .ok()
        .filter(|_| is_host(host));
    guarded("ami.server", server.ok_or_else(bad)?, guard)
}

/// Checks the host as it is entered. The resolver checks the addresses behind a name.
fn guarded(field: &'static str, server: Destination, guard: Option<&Guard>) -> Result<Destination, BadPbx> {
    let host = server.domain();
    let host = if host.contains(':') { format!("[{host}]") } else { host };
    match guard.unwrap_or(&Guard::default()).check_host(&host) {
        Err(Forbidden::Address(address)) if guard.is_some() => Err(BadPbx::Private(field, address)),
        Ok(()) | Err(Forbidden::Address(_)) => Ok(server),
        Err(forbidden) => Err(BadPbx::Invalid(format!("`{field}`: {forbidden}"))),
    }
}

fn is_host(text: &str) -> bool {
    matches!(Guard::default().check_host(text), Ok(()) | Err(Forbidden::Address(_)))
}

fn account(
    fields: (&str, &str),
    user: &str,
    password: &Option<ConnectorSecret>,
) -> Result<ClientAccount, BadPbx> {
    if !(1..=128).contains(&user.len()) || user.contains(|one: char| one.is_control() || "\"\\".contains(one))
    {
        return Err(invalid(
            fields.0,
            "must have 1 to 128 characters, without quotes, backslashes and line ends",
        ));
    }
    let password = password.as_ref().map(ConnectorSecret::reveal).filter(|password| !password.is_empty());
    let password = password
        .ok_or_else(|| invalid(fields.1, &format!("is missing; set it to the password of `{}`", fields.0)))?;
    Ok(ClientAccount { username: user.to_owned(), password: password.to_owned() })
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
            BadPbx::Invalid(format!(
                "`always`: {name:?} is no name in {}; write single names such as \"101\"",
                settings.domain
            ))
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

fn lamps(settings: &Lamps) -> Result<LampSettings, BadPbx> {
    match &settings.device {
        None if !settings.presence => {
            return Err(invalid("ami.lamps", "writes nothing; set `device`, or `presence` to true"));
        }
        Some(device) if !device.starts_with("Custom:") => {
            return Err(invalid(
                "ami.lamps.device",
                "is no device that can be set; write one such as Custom:DND{user}",
            ));
        }
        _ => {}
    }
    let status = |name: &String| {
        Status::parse(name).filter(|status| *status != Status::Available).ok_or_else(|| {
            let names: Vec<_> = Status::names().filter(|name| *name != Status::Available.name()).collect();
            BadPbx::Invalid(format!(
                "`ami.lamps.statuses`: {name:?} lights no lamp; use {}",
                names.join(", ")
            ))
        })
    };
    Ok(LampSettings {
        device: settings
            .device
            .as_ref()
            .map(|device| template("ami.lamps.device", device, "Custom:DND{user}"))
            .transpose()?,
        statuses: settings.statuses.iter().map(status).collect::<Result<_, _>>()?,
        writes_presence: settings.presence,
    })
}

fn calls(settings: &Calls, limits: &PbxLimits) -> Result<CallSettings, BadPbx> {
    if settings.allowed.is_empty() {
        return Err(invalid(
            "ami.calls.allowed",
            "is empty; list numbers and patterns such as _1XX, or remove `calls`",
        ));
    }
    if !(1..=limits.calls_per_minute).contains(&settings.per_minute) {
        let range =
            format!("must be between 1 and {} (`limits.pbx_calls_per_minute`)", limits.calls_per_minute);
        return Err(invalid("ami.calls.per_minute", &range));
    }
    let mut allowed = Numbers::default();
    for text in &settings.allowed {
        allowed.add(text).map_err(|bad| BadPbx::Invalid(format!("`ami.calls.allowed`: {bad}")))?;
    }
    Ok(CallSettings {
        channel: template("ami.calls.channel", &settings.channel, "PJSIP/{user}")?,
        context: name("ami.calls.context", &settings.context)?,
        allowed,
        pickup: settings.pickup.as_ref().map(|prefix| name("ami.calls.pickup", prefix)).transpose()?,
        per_minute: settings.per_minute,
        all_per_minute: limits.calls_per_minute,
    })
}

fn name(field: &str, text: &str) -> Result<String, BadPbx> {
    let refusal = || {
        BadPbx::Invalid(format!(
            "`{field}`: {text:?} is no name in a dialplan; use letters, digits and *#+-_."
        ))
    };
    ami::is_name(text).then(|| text.to_owned()).ok_or_else(refusal)
}

fn template(field: &str, text: &str, example: &str) -> Result<NameTemplate, BadPbx> {
    NameTemplate::parse(text).ok_or_else(|| {
        BadPbx::Invalid(format!("`{field}`: {text:?} is not one name with {{user}}; write it like {example}"))
    })
}

pub(crate) fn invalid(field: &str, rest: &str) -> BadPbx {
    BadPbx::Invalid(format!("`{field}` {rest}"))
}

#[derive(Clone, Copy, Debug)]
pub struct PbxLimits {
    /// PBXs that come through the API. Above: the API answers FAILED_PRECONDITION.
    pub stored: usize,
    /// Subscriptions of one group at one PBX, and the names that its AMI reports. Above: further names have no state.
    pub subscriptions: usize,
    /// New requests of all groups to one PBX per second. Above: they wait.
    pub requests_per_second: u32,
    /// Bytes of an AMI message. Above: it is skipped.
    pub ami_message: usize,
    /// Messages of one AMI connection per second. Above: reading pauses.
    pub ami_messages_per_second: u32,
    /// Calls that the users of one group start at one PBX. Above: the API answers RESOURCE_EXHAUSTED.
    pub calls_per_minute: u32,
}

impl Default for PbxLimits {
    fn default() -> PbxLimits {
        PbxLimits {
            stored: 1_000,
            subscriptions: 5_000,
            requests_per_second: 50,
            ami_message: 16_384,
            ami_messages_per_second: 5_000,
            calls_per_minute: 60,
        }
    }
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

            assert_eq!((pbx.from, pbx.always.len()), (format!("sip:199@{host}"), 3));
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
        for (server, uri) in [
            ("pbx.test", "sip:pbx.test:5038;transport=tcp"),
            ("tls://pbx.test", "sip:pbx.test:5039;transport=tls"),
            ("[fd00::1]", "sip:[fd00::1]:5038;transport=tcp"),
            ("tcp://10.0.0.5:7777", "sip:10.0.0.5:7777;transport=tcp"),
        ] {
            assert_eq!(ami_server(server, None), Ok(Destination::parse(uri).unwrap()));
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

    fn check(settings: Value, guard: Option<Guard>) -> Result<CheckedPbx, BadPbx> {
        let settings =
            PbxSettings { domain: "Acme.test.".into(), ..serde_json::from_value(settings).unwrap() };
        CheckedPbx::new(settings, guard, &PbxLimits::default())
    }
}
