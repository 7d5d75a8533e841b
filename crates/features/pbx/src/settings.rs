//! The settings of a PBX, in the settings file and in the API. Serialized, they have no passwords.

use std::path::PathBuf;

use connectors::ConnectorSecret;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct PbxSettings {
    pub domain: String,
    /// A host, with or without a port, or a SIP URI. Without it all states come from AMI.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// The account at the PBX.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The name in the digest, if it is not `user`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth_user: Option<String>,
    #[serde(skip_serializing)]
    pub password: Option<ConnectorSecret>,
    #[serde(skip_serializing)]
    pub password_file: Option<PathBuf>,
    /// The host in the URIs at the PBX, if it is not that of `server`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The names that are subscribed to without a watcher.
    pub always: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ami: Option<AmiSettings>,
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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lamps: Option<Lamps>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub calls: Option<Calls>,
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
