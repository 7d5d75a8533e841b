//! The settings of a PBX, in the settings file and in the API. Serialized, they have no passwords.

use std::path::PathBuf;

use connectors::ConnectorSecret;
use serde::{Deserialize, Serialize};

use crate::control_settings::{AmiSettings, EventSocketSettings};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct PbxSettings {
    pub domain: String,
    /// A host, with or without a port, or a SIP URI. Without it all states come from the control link.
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

    // Level 3 refuses an entry with any of the following fields, so each is written only if it is set.
    /// The name of a [`sip::PbxKind`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// The other domains of a switch; `*` is every served domain without another PBX.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub domains: Vec<String>,
    /// Dispatchers relay registrations and calls to `server`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub upstream: bool,
    /// A registration at the PBX authenticates the phone.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub vouches: bool,
    /// The addresses and networks from which no REGISTER vouches.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub proxies: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub event_socket: Option<EventSocketSettings>,

    // Level 5 refuses an entry with either of the following fields.
    /// The people are imported from the control link at intervals.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub imports_people: bool,
    /// The tenant's administrators may check the operator's entry, and change its features.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub delegated: bool,
    /// `--pbx` has made the whole entry.
    #[serde(skip)]
    pub is_of_flag: bool,
}

/// In `domains`: every served domain without another PBX.
const ALL_DOMAINS: &str = "*";

impl PbxSettings {
    /// Returns the first field that is set and that only operators may set.
    pub fn field_for_operators(&self) -> Option<&'static str> {
        let fields = [
            ("upstream", self.upstream),
            ("domains", !self.domains.is_empty()),
            ("vouches", self.vouches),
            ("proxies", !self.proxies.is_empty()),
            ("event_socket", self.event_socket.is_some()),
        ];
        fields.into_iter().find(|(_, is_set)| *is_set).map(|(field, _)| field)
    }

    /// Returns the settings without the features, which the administrators of a delegated entry may change.
    pub(crate) fn without_features(mut self) -> PbxSettings {
        self.imports_people = false;
        if let Some(ami) = &mut self.ami {
            ami.calls = None;
            ami.shares_dnd = false;
            ami.queues = None;
        }
        if let Some(socket) = &mut self.event_socket {
            socket.calls = None;
        }
        self
    }

    /// Returns whether managers subscribe at `server`. An upstream gets no subscriptions without an account: it must not trust the
    /// dispatchers' address, from which the requests of all phones come.
    pub fn is_subscribed(&self) -> bool {
        self.server.is_some() && (self.user.is_some() || !self.upstream)
    }

    /// Returns the server of AMI or of the event socket.
    pub fn control_server(&self) -> Option<&str> {
        let of_ami = self.ami.as_ref().map(|ami| ami.server.as_str());
        of_ami.or(self.event_socket.as_ref().map(|socket| socket.server.as_str()))
    }

    pub fn starts_calls(&self) -> bool {
        self.ami.iter().any(|ami| ami.calls.is_some())
            || self.event_socket.iter().any(|socket| socket.calls.is_some())
    }

    pub fn picks_up(&self) -> bool {
        self.ami.iter().flat_map(|ami| &ami.calls).any(|calls| calls.pickup.is_some())
            || self.event_socket.iter().flat_map(|socket| &socket.calls).any(|calls| calls.pickup.is_some())
    }

    pub fn has_all_domains(&self) -> bool {
        self.domains.iter().any(|domain| domain == ALL_DOMAINS)
    }

    /// Returns `domains` without `*`.
    pub fn named_domains(&self) -> impl Iterator<Item = &String> {
        self.domains.iter().filter(|domain| *domain != ALL_DOMAINS)
    }
}
