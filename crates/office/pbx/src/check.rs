//! The check of a PBX: what its answers mean for an operator. The manager sends the requests.

mod allowance;
mod endpoints;
mod features;
mod lines;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};

use control_link::{AmiEndpoint, AmiFeatures};
use proxy::upstream::locate::Destination;
use reasons::Reason;
use sip::remote::{RemoteServer, SOURCE};
use sip::{Message, Name, PbxKind};

pub use self::allowance::CheckAllowance;
pub use self::lines::{LinesToPaste, lines_to_paste};
use crate::checked::CheckedPbx;

/// What a PBX has answered. A field is `None` if its request was not due; an error is why there is no answer.
#[derive(Debug, Default)]
pub struct PbxAnswers {
    /// The addresses of the PBX, beginning with the one that has answered.
    pub servers: Vec<RemoteServer>,
    pub options: Option<Result<PbxResponse, String>>,
    /// To a REGISTER without a Contact and without a password.
    pub register: Option<Result<PbxResponse, String>>,
    /// To a SUBSCRIBE, after the challenges.
    pub subscribe: Option<Result<PbxResponse, String>>,
    /// The log-in at the control link, which may have a warning.
    pub control: Option<Result<Option<String>, String>>,
    pub control_addresses: Vec<IpAddr>,
    /// The switch has listed neither a user nor a phone in the entry's domain.
    pub has_no_users: bool,
    /// Of an Asterisk that has accepted the log-in, and has answered in time.
    pub features: Option<AmiFeatures>,
    /// Of an upstream with AMI, by name.
    pub endpoints: Option<Result<BTreeMap<String, AmiEndpoint>, String>>,
    /// The addresses from which the phones of these endpoints have registered through a dispatcher.
    pub phones: BTreeMap<String, Vec<IpAddr>>,
}

/// What a check reads in a final response. The texts are short and printable.
#[derive(Clone, Debug)]
pub struct PbxResponse {
    status: u16,
    reason: String,
    /// Server, or else User-Agent.
    product: String,
    realm: Option<String>,
    /// Where the response to OPTIONS over UDP has come from, as the dispatcher reports it.
    source: Option<SocketAddr>,
}

#[derive(Debug)]
pub struct CheckFinding {
    /// The setting that the finding is about.
    pub part: &'static str,
    pub verdict: CheckVerdict,
    pub text: Reason,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckVerdict {
    Works,
    Fails,
    Warning,
    /// The part is optional and not set.
    Missing,
}

/// The most characters that are shown of a text from the PBX; a domain has up to 253.
const MAX_TEXT: usize = 253;

const WITHOUT_STATES: &str = "an account at the PBX would add the lamps of phones that do not use Vedette, the PBX's do not disturb, \
    and parking and other keys in lists; set `user` and `password`";
const LOGIN_NAMES: &str = "a phone is vouched for only if its log-in name is its extension; a phone with another log-in name needs an \
    account at Vedette";
const EVENT_SOCKET: &str = "the event socket is at a public address, has no TLS, and its password lets a client run shell commands at \
    the PBX; keep it in a private network or a tunnel";

impl PbxAnswers {
    /// Returns the kind that the entry states, or else the kind that the answers suggest.
    pub fn kind(&self, pbx: &CheckedPbx) -> Option<PbxKind> {
        let answered = self.answered_kind();
        let of_ami = pbx.settings.ami.as_ref().map(|_| PbxKind::Asterisk);
        let of_event_socket = pbx.settings.event_socket.as_ref().map(|_| PbxKind::FreeSwitch);
        let recognised = answered.filter(|kind| *kind != PbxKind::Other);
        pbx.kind.or(recognised).or(of_ami).or(of_event_socket).or(answered)
    }

    /// Returns what works, what fails and what is missing. `served`: the served domains, at least those that the entry names.
    pub fn findings(&self, pbx: &CheckedPbx, served: &[String]) -> Vec<CheckFinding> {
        let mut all = Vec::new();
        let mut add = |part, found: Vec<(CheckVerdict, String)>| {
            all.extend(found.into_iter().map(|(verdict, text)| CheckFinding {
                part,
                verdict,
                text: text.into(),
            }));
        };
        add("server", self.of_server());
        add("kind", self.of_kind(pbx));
        if self.has_no_users {
            let domain = &pbx.settings.domain;
            let text =
                format!("the switch has no user and no phone in {domain}; check the spelling of the domain");
            add("domain", vec![warning(text)]);
        }
        add("domains", self.of_domains(pbx, served));
        add("upstream", self.of_upstream(pbx));
        add("vouches", self.of_vouching(pbx));
        add("user", self.of_account(pbx));
        if let Some(part) = self.control_part(pbx) {
            add(part, self.of_control_link(pbx));
        }
        if let (Some(ami), Some(found)) = (&pbx.settings.ami, &self.features) {
            all.extend(features::findings(ami, found));
        }
        all
    }

    fn of_server(&self) -> Vec<(CheckVerdict, String)> {
        match &self.options {
            None => Vec::new(),
            Some(Err(reason)) => vec![fails(reason)],
            Some(Ok(response)) if response.product.is_empty() => vec![works("the PBX answers")],
            Some(Ok(response)) => vec![works(format!("the PBX answers as {}", response.product))],
        }
    }

    fn of_kind(&self, pbx: &CheckedPbx) -> Vec<(CheckVerdict, String)> {
        match (self.kind(pbx), self.answered_kind()) {
            (None, _) => Vec::new(),
            (Some(PbxKind::Other), _) if pbx.kind.is_none() => vec![warning(
                "the PBX is not recognised; set `kind` if it is built on asterisk, freeswitch, kamailio or opensips",
            )],
            (Some(kind), Some(answered)) if answered != kind && answered != PbxKind::Other => {
                vec![warning(format!(
                    "the entry says {kind}, but the PBX answers as {answered}; correct `kind`"
                ))]
            }
            (Some(PbxKind::Other), _) => vec![works("other")],
            (Some(kind), _) => vec![works(format!("{kind}; docs/pbx-{kind}.md has its recipes"))],
        }
    }

    fn of_domains(&self, pbx: &CheckedPbx, served: &[String]) -> Vec<(CheckVerdict, String)> {
        let unserved = pbx.settings.named_domains().filter(|domain| !served.contains(domain));
        let mut found: Vec<_> =
            unserved.map(|domain| warning(format!("{domain} is not served; add it to a tenant"))).collect();
        if pbx.has_several_domains() && self.kind(pbx) == Some(PbxKind::Asterisk) {
            found.push(warning(
                "Asterisk ignores the domain of an extension, so all these domains see the same lamps and mailboxes",
            ));
        }
        found
    }

    fn of_upstream(&self, pbx: &CheckedPbx) -> Vec<(CheckVerdict, String)> {
        if !pbx.settings.upstream {
            return vec![missing(
                "with `upstream`, which the operator sets, phones would need one account, and pressing a key would call",
            )];
        }
        let Some(Ok(options)) = &self.options else { return Vec::new() };
        let is_server = |source: &SocketAddr| self.servers.iter().any(|server| server.address == *source);
        if let Some(source) = options.source.filter(|source| !is_server(source)) {
            return vec![fails(format!(
                "the PBX answers from {source}, which is not the address in `server`, so dispatchers drop its responses and no phone can \
                 register; name the PBX by {source}"
            ))];
        }
        let mut found = vec![works(
            "phones with Vedette as outbound proxy register and call at the PBX, and see each other's lamps",
        )];
        if let Some(Ok(response)) = &self.register
            && response.realm.is_none()
        {
            found.push(warning(format!(
                "the PBX answers a REGISTER with {response} and asks for no password; it must not accept the dispatchers' address in \
                 place of a password, because all phones come from there"
            )));
        }
        found.extend(self.of_endpoints(pbx));
        found
    }

    fn of_vouching(&self, pbx: &CheckedPbx) -> Vec<(CheckVerdict, String)> {
        let settings = &pbx.settings;
        if !settings.upstream {
            return Vec::new();
        }
        if !settings.vouches {
            return vec![missing(
                "phones need their passwords at Vedette too; with `vouches` the PBX alone would have them",
            )];
        }
        let mut found = Vec::new();
        match &self.register {
            None => {}
            Some(Ok(response)) => found.push(of_challenge(pbx, response)),
            Some(Err(reason)) => {
                found.push(warning(format!("it is not known whether the PBX challenges: {reason}")))
            }
        }
        if settings.auth_user.is_some() && settings.auth_user != settings.user {
            found.push(warning(format!(
                "log-in names differ from extensions at this PBX (`auth_user`): {LOGIN_NAMES}"
            )));
        }
        found
    }

    fn of_account(&self, pbx: &CheckedPbx) -> Vec<(CheckVerdict, String)> {
        let found = match &self.subscribe {
            Some(Ok(response)) => of_subscription(pbx, response),
            Some(Err(reason)) => fails(reason),
            None if pbx.is_subscribed() => return Vec::new(),
            None if pbx.settings.control_server().is_none() => missing(WITHOUT_STATES),
            None => missing(
                "an account at the PBX would add keys and callers that only a subscription shows; set `user` and `password`",
            ),
        };
        vec![found]
    }

    /// Returns the setting of the control link that the PBX has or could have.
    fn control_part(&self, pbx: &CheckedPbx) -> Option<&'static str> {
        match self.kind(pbx) {
            _ if pbx.settings.ami.is_some() => Some("ami"),
            _ if pbx.settings.event_socket.is_some() => Some("event_socket"),
            Some(PbxKind::Asterisk) => Some("ami"),
            Some(PbxKind::FreeSwitch) => Some("event_socket"),
            _ => None,
        }
    }

    fn of_control_link(&self, pbx: &CheckedPbx) -> Vec<(CheckVerdict, String)> {
        let mut found = Vec::new();
        match &self.control {
            None => found.push(missing(
                "a control link would add the states of all extensions, also unwatched ones, and calls and pickup from the pages",
            )),
            Some(Ok(remark)) => {
                found.push(works("the PBX accepts the log-in"));
                found.extend(remark.iter().map(warning));
            }
            Some(Err(reason)) => found.push(fails(reason)),
        }
        if pbx.settings.event_socket.is_some() && self.control_addresses.iter().copied().any(is_public) {
            found.push(warning(EVENT_SOCKET));
        }
        found
    }

    fn answered_kind(&self) -> Option<PbxKind> {
        Some(self.options.as_ref()?.as_ref().ok()?.kind())
    }
}

impl CheckedPbx {
    pub fn control_destination(&self) -> Option<&Destination> {
        self.control.as_ref().map(|control| &control.server)
    }
}

impl PbxResponse {
    pub fn of(response: &Message) -> PbxResponse {
        let product = response.text(Name::Server).or(response.text(Name::UserAgent));
        PbxResponse {
            status: response.status().unwrap_or_default(),
            reason: printable(response.reason()),
            product: printable(product.unwrap_or_default()),
            realm: sip::digest::Challenge::of(response).map(|challenge| printable(challenge.realm())),
            source: response.extension(SOURCE).and_then(|source| str::from_utf8(source).ok()?.parse().ok()),
        }
    }

    pub fn kind(&self) -> PbxKind {
        PbxKind::guess(&self.product)
    }

    /// Returns whether this is how a PBX answers a wrong or missing password.
    pub fn refuses_login(&self) -> bool {
        matches!(self.status, 401 | 403 | 407)
    }
}

impl fmt::Display for PbxResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.status, self.reason)
    }
}

impl CheckVerdict {
    pub fn name(self) -> &'static str {
        match self {
            CheckVerdict::Works => "works",
            CheckVerdict::Fails => "fails",
            CheckVerdict::Warning => "warning",
            CheckVerdict::Missing => "missing",
        }
    }
}

fn of_challenge(pbx: &CheckedPbx, response: &PbxResponse) -> (CheckVerdict, String) {
    let domain = &pbx.settings.domain;
    match &response.realm {
        Some(realm) if pbx.has_several_domains() && !realm.eq_ignore_ascii_case(domain) => fails(format!(
            "the PBX challenges {domain} with the realm {realm:?}, so it vouches for no phone; with several domains the realm must be the domain"
        )),
        Some(_) => works("the PBX challenges a REGISTER, so phones need no account at Vedette"),
        None if response.status < 300 => fails(
            "the PBX does not challenge a REGISTER, so it vouches for no phone; require passwords there, also from the dispatchers' address",
        ),
        None => warning(format!(
            "the PBX answers a REGISTER for {} with {response} and does not challenge it; check that it serves this domain",
            pbx.host_in(domain)
        )),
    }
}

fn of_subscription(pbx: &CheckedPbx, response: &PbxResponse) -> (CheckVerdict, String) {
    let account = pbx.uri_in(&pbx.settings.domain);
    match response.status {
        // The check subscribes to the account itself, which needs no lamp.
        200..300 | 404 | 423 => {
            works(format!("{account} may subscribe to the lamps, keys and mailboxes of the PBX"))
        }
        _ if response.refuses_login() => {
            fails(format!("the PBX refuses {account} with {response}; check `user`, `password` and `host`"))
        }
        _ => fails(format!(
            "the PBX answers a SUBSCRIBE with {response}; enable its BLF keys (event package `dialog`)"
        )),
    }
}

/// Returns whether an address is outside the ranges of private networks and tunnels (RFC 1918, RFC 4193, RFC 6598).
fn is_public(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => {
            let is_shared = matches!(address.octets(), [100, 64..128, ..]);
            !(address.is_private() || address.is_loopback() || address.is_link_local() || is_shared)
        }
        IpAddr::V6(address) => {
            !(address.is_unique_local() || address.is_loopback() || address.is_unicast_link_local())
        }
    }
}

fn works(text: impl Into<String>) -> (CheckVerdict, String) {
    (CheckVerdict::Works, text.into())
}

fn fails(text: impl Into<String>) -> (CheckVerdict, String) {
    (CheckVerdict::Fails, text.into())
}

fn warning(text: impl Into<String>) -> (CheckVerdict, String) {
    (CheckVerdict::Warning, text.into())
}

fn missing(text: impl Into<String>) -> (CheckVerdict, String) {
    (CheckVerdict::Missing, text.into())
}

fn printable(text: &str) -> String {
    text.chars().filter(|character| !character.is_control()).take(MAX_TEXT).collect()
}
