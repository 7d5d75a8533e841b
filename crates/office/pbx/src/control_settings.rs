//! The settings of a control link as people write them, and their checks. Serialized, they have no passwords.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use connectors::ConnectorSecret;
use connectors::guard::Guard;
use control_link::{
    AmiSession, AmiSessionSettings, CallSettings, ControlSession, LampSettings, NameTemplate, Numbers,
    QueueSettings, SwitchSession, SwitchSettings, is_name,
};
use placement::PresentityKey;
use presence::status::Status;
use proxy::upstream::locate::Destination;
use serde::{Deserialize, Serialize};

use crate::values::{BadPbx, PbxLimits, account, guarded, invalid, is_host};

/// A control link with valid settings.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Control {
    pub server: Destination,
    pub protocol: ControlProtocol,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ControlProtocol {
    Ami(Arc<AmiSessionSettings>),
    EventSocket(Arc<SwitchSettings>),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AmiSettings {
    /// A host, with or without a port, after `tls://` for TLS.
    pub server: String,
    pub user: String,
    #[serde(default, skip_serializing)]
    pub password: Option<ConnectorSecret>,
    #[serde(default, skip_serializing)]
    pub password_file: Option<PathBuf>,
    /// The contexts whose hints are read, best first; all if empty.
    #[serde(default)]
    pub contexts: Vec<String>,
    #[serde(default = "mailbox_context")]
    pub mailbox_context: String,
    /// The device that means do not disturb.
    #[serde(default = "dnd")]
    pub dnd: String,
    /// Do not disturb in Vedette sets and ends that of FreePBX.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shares_dnd: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queues: Option<AgentQueues>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lamps: Option<Lamps>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub calls: Option<Calls>,
}

/// The agents of queues are read.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AgentQueues {
    /// Do not disturb pauses the agent.
    #[serde(default)]
    pub dnd_pauses: bool,
}

/// A status in Vedette lights the lamps of the PBX.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lamps {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// The statuses that light the device.
    #[serde(default = "statuses")]
    pub statuses: Vec<String>,
    /// Whether the CustomPresence of the hint is written.
    #[serde(default)]
    pub presence: bool,
}

/// Users start calls through the API.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Calls {
    pub context: String,
    pub allowed: Vec<String>,
    #[serde(default = "channel")]
    pub channel: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pickup: Option<String>,
    #[serde(default = "per_minute")]
    pub per_minute: u32,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EventSocketSettings {
    /// A host, with or without a port.
    pub server: String,
    #[serde(default, skip_serializing)]
    pub password: Option<ConnectorSecret>,
    #[serde(default, skip_serializing)]
    pub password_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lamps: Option<EventSocketLamps>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub calls: Option<EventSocketCalls>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EventSocketLamps {
    #[serde(default = "statuses")]
    pub statuses: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EventSocketCalls {
    /// `None`: the context has the name of the user's domain, as in FusionPBX.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
    pub allowed: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pickup: Option<String>,
    #[serde(default = "per_minute")]
    pub per_minute: u32,
}

const AMI_PORT: u16 = 5038;
const AMI_TLS_PORT: u16 = 5039;
const EVENT_SOCKET_PORT: u16 = 8021;

impl Control {
    pub fn new(
        ami: Option<&AmiSettings>,
        event_socket: Option<&EventSocketSettings>,
        domain: &str,
        always: &BTreeSet<PresentityKey>,
        guard: Option<&Guard>,
        limits: &PbxLimits,
    ) -> Result<Option<Control>, BadPbx> {
        let asked =
            always.iter().map(|address| address.user().into_owned()).filter(|name| is_name(name)).collect();
        Ok(match (ami, event_socket) {
            (Some(ami), _) => Some(Control {
                protocol: ControlProtocol::Ami(Arc::new(ami.checked(domain, asked, limits)?)),
                server: guarded("ami.server", ami_server(&ami.server)?, guard)?,
            }),
            (None, Some(socket)) => Some(Control {
                protocol: ControlProtocol::EventSocket(Arc::new(socket.checked(asked, limits)?)),
                server: guarded("event_socket.server", event_socket_server(&socket.server)?, guard)?,
            }),
            (None, None) => None,
        })
    }

    pub fn session(&self) -> Box<dyn ControlSession> {
        match &self.protocol {
            ControlProtocol::Ami(settings) => Box::new(AmiSession::new(settings.clone())),
            ControlProtocol::EventSocket(settings) => Box::new(SwitchSession::new(settings.clone())),
        }
    }

    pub fn writes_do_not_disturb(&self) -> bool {
        match &self.protocol {
            ControlProtocol::Ami(settings) => settings.lamps.as_ref().is_some_and(|lamps| {
                lamps.device.is_some() && lamps.statuses.contains(&Status::DoNotDisturb)
            }),
            ControlProtocol::EventSocket(settings) => settings.lamps.contains(&Status::DoNotDisturb),
        }
    }

    pub fn follows_statuses(&self) -> bool {
        match &self.protocol {
            ControlProtocol::Ami(settings) => settings.follows_statuses(),
            ControlProtocol::EventSocket(settings) => !settings.lamps.is_empty(),
        }
    }
}

impl AmiSettings {
    fn checked(
        &self,
        domain: &str,
        asked: Vec<String>,
        limits: &PbxLimits,
    ) -> Result<AmiSessionSettings, BadPbx> {
        if self.shares_dnd && !self.dnd.starts_with("Custom:") {
            return Err(invalid(
                "ami.dnd",
                "is no device that `ami.shares_dnd` can set; write one such as Custom:DND{user}",
            ));
        }
        let mut lamps = self.lamps.as_ref().map(lamps).transpose()?;
        let device = template("ami.dnd", &self.dnd, "Custom:DND{user}")?;
        if let Some(lamps) =
            lamps.as_mut().filter(|lamps| self.shares_dnd && lamps.device.as_ref() == Some(&device))
        {
            // Otherwise both would write the device.
            lamps.statuses.retain(|status| *status != Status::DoNotDisturb);
        }
        Ok(AmiSessionSettings {
            domain: domain.to_owned(),
            account: account(("ami.user", "ami.password"), &self.user, &self.password)?,
            contexts: self
                .contexts
                .iter()
                .map(|context| name("ami.contexts", context))
                .collect::<Result<_, _>>()?,
            mailbox_context: name("ami.mailbox_context", &self.mailbox_context)?,
            dnd: device,
            shares_dnd: self.shares_dnd,
            queues: self.queues.as_ref().map(|queues| QueueSettings { pauses: queues.dnd_pauses }),
            asked,
            lamps,
            calls: self.calls.as_ref().map(|calls| calls.checked(limits)).transpose()?,
            max_names: limits.subscriptions,
            max_message: limits.ami_message,
        })
    }
}

impl Calls {
    fn checked(&self, limits: &PbxLimits) -> Result<CallSettings, BadPbx> {
        Ok(CallSettings {
            allowed: allowed("ami.calls.allowed", &self.allowed)?,
            per_minute: rate("ami.calls.per_minute", self.per_minute, limits)?,
            channel: template("ami.calls.channel", &self.channel, "PJSIP/{user}")?,
            context: name("ami.calls.context", &self.context)?,
            pickup: self.pickup.as_ref().map(|prefix| name("ami.calls.pickup", prefix)).transpose()?,
        })
    }
}

impl EventSocketSettings {
    fn checked(&self, asked: Vec<String>, limits: &PbxLimits) -> Result<SwitchSettings, BadPbx> {
        let password = self.password.as_ref().map(ConnectorSecret::reveal).unwrap_or_default();
        if password.is_empty() || password.contains(char::is_control) {
            return Err(invalid(
                "event_socket.password",
                "is missing, or is not one line; set it to `password` of event_socket.conf.xml",
            ));
        }
        let lamps =
            self.lamps.as_ref().map(|lamps| lit_statuses("event_socket.lamps.statuses", &lamps.statuses));
        Ok(SwitchSettings {
            password: password.to_owned(),
            asked,
            lamps: lamps.transpose()?.unwrap_or_default(),
            calls: self.calls.as_ref().map(|calls| calls.checked(limits)).transpose()?,
            max_names: limits.subscriptions,
        })
    }
}

impl EventSocketCalls {
    fn checked(&self, limits: &PbxLimits) -> Result<CallSettings, BadPbx> {
        let context = self.context.as_ref().map(|context| name("event_socket.calls.context", context));
        Ok(CallSettings {
            allowed: allowed("event_socket.calls.allowed", &self.allowed)?,
            per_minute: rate("event_socket.calls.per_minute", self.per_minute, limits)?,
            channel: template("event_socket.calls", "user/{user}", "user/{user}")?,
            context: context.transpose()?.unwrap_or_default(),
            pickup: self
                .pickup
                .as_ref()
                .map(|prefix| name("event_socket.calls.pickup", prefix))
                .transpose()?,
        })
    }
}

fn ami_server(text: &str) -> Result<Destination, BadPbx> {
    destination(text, &[("tcp", AMI_PORT), ("tls", AMI_TLS_PORT)]).ok_or_else(|| {
        invalid("ami.server", "is no server; write pbx.example.com:5038 or tls://pbx.example.com:5039")
    })
}

fn event_socket_server(text: &str) -> Result<Destination, BadPbx> {
    destination(text, &[("tcp", EVENT_SOCKET_PORT)]).ok_or_else(|| {
        invalid(
            "event_socket.server",
            "is no server; write pbx.example.com:8021 (the event socket has no TLS)",
        )
    })
}

/// `transports`: the permitted schemes, each with its default port.
fn destination(text: &str, transports: &[(&str, u16)]) -> Option<Destination> {
    let (scheme, authority) = text.trim().split_once("://").unwrap_or(("tcp", text.trim()));
    let (transport, default_port) = transports.iter().find(|(name, _)| name.eq_ignore_ascii_case(scheme))?;
    let (host, port) = match authority.rsplit_once(':').filter(|_| !authority.ends_with(']')) {
        Some((host, port)) => (host, port.parse::<u16>().ok().filter(|port| *port != 0)?),
        None => (authority, *default_port),
    };
    Destination::parse(&format!("sip:{host}:{port};transport={transport}")).ok().filter(|_| is_host(host))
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
    Ok(LampSettings {
        device: settings
            .device
            .as_ref()
            .map(|device| template("ami.lamps.device", device, "Custom:DND{user}"))
            .transpose()?,
        statuses: lit_statuses("ami.lamps.statuses", &settings.statuses)?,
        writes_presence: settings.presence,
    })
}

fn lit_statuses(field: &str, names: &[String]) -> Result<Vec<Status>, BadPbx> {
    let status = |name: &String| {
        Status::parse(name).filter(|status| *status != Status::Available).ok_or_else(|| {
            let names: Vec<_> = Status::names().filter(|name| *name != Status::Available.name()).collect();
            BadPbx::Invalid(format!("`{field}`: {name:?} lights no lamp; use {}", names.join(", ")).into())
        })
    };
    names.iter().map(status).collect()
}

pub(crate) fn allowed(field: &str, texts: &[String]) -> Result<Numbers, BadPbx> {
    if texts.is_empty() {
        return Err(invalid(field, "is empty; list numbers and patterns such as _1XX, or remove `calls`"));
    }
    let mut allowed = Numbers::default();
    for text in texts {
        allowed.add(text).map_err(|bad| BadPbx::Invalid(reasons::setting(&field).because(bad.reason())))?;
    }
    Ok(allowed)
}

fn rate(field: &str, per_minute: u32, limits: &PbxLimits) -> Result<u32, BadPbx> {
    if !(1..=limits.calls_per_minute).contains(&per_minute) {
        let range =
            format!("must be between 1 and {} (`limits.pbx_calls_per_minute`)", limits.calls_per_minute);
        return Err(invalid(field, &range));
    }
    Ok(per_minute)
}

fn name(field: &str, text: &str) -> Result<String, BadPbx> {
    let refusal = || {
        let fault = reasons::no_dialplan_name().about(&format_args!("{text:?}"));
        BadPbx::Invalid(reasons::setting(&field).because(fault))
    };
    is_name(text).then(|| text.to_owned()).ok_or_else(refusal)
}

fn template(field: &str, text: &str, example: &str) -> Result<NameTemplate, BadPbx> {
    NameTemplate::parse(text).ok_or_else(|| {
        let fault = reasons::no_name_template(&"{user}", &example).about(&format_args!("{text:?}"));
        BadPbx::Invalid(reasons::setting(&field).because(fault))
    })
}

fn mailbox_context() -> String {
    "default".into()
}

fn dnd() -> String {
    "Custom:DND{user}".into()
}

fn statuses() -> Vec<String> {
    ["donotdisturb", "on-the-phone", "in-conference", "occupied"].map(String::from).into()
}

fn channel() -> String {
    "PJSIP/{user}".into()
}

fn per_minute() -> u32 {
    6
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn servers_are_accepted_as_people_write_them() {
        for (server, uri) in [
            ("pbx.test", "sip:pbx.test:5038;transport=tcp"),
            ("tls://pbx.test", "sip:pbx.test:5039;transport=tls"),
            ("[fd00::1]", "sip:[fd00::1]:5038;transport=tcp"),
            ("tcp://10.0.0.5:7777", "sip:10.0.0.5:7777;transport=tcp"),
        ] {
            assert_eq!(ami_server(server), Ok(Destination::parse(uri).unwrap()));
        }
    }

    #[test]
    fn no_setting_of_the_event_socket_adds_a_line_or_an_argument() {
        for (field, value) in [
            ("server", json!("tls://a.test")),
            ("password", json!("pw\n\napi status")),
            ("calls", json!({ "allowed": ["1"], "context": "a b" })),
            ("calls", json!({ "allowed": ["1"], "pickup": "&echo" })),
        ] {
            let settings =
                serde_json::from_value(json!({ "server": "a.test", "password": "pw", field: value }))
                    .unwrap();

            let checked =
                Control::new(None, Some(&settings), "a.test", &BTreeSet::new(), None, &PbxLimits::default());

            assert!(checked.unwrap_err().to_string().starts_with(&format!("`event_socket.{field}")));
        }
    }
}
