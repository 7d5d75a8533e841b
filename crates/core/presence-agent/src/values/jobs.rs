//! What the jobs at the leader exchange with the shell, which does their I/O: calendars, connectors and PBXs.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use calendar::{LastRead, Meeting, UserCalendar};
use placement::PresentityKey;
use presence::format::feature_event::Forward;
use presence::package;
use presence::position::Position;
use presence::status::Status;
use presence::time::Timestamp;
use proto::v1;
use reasons::Reason;
use sip::PbxKind;
use sip::digest::ClientAccount;
use sip::remote::RemoteServer;

/// What the shell does for a job.
#[derive(Debug)]
pub enum JobOutput {
    /// The jobs begin in this term, or end. The shell drops all reports that it has not delivered.
    Term(Option<u64>),
    /// Reads the URL of a calendar, and answers with [`JobInput::CalendarRead`].
    ReadCalendar(Box<CalendarOrder>),
    /// Delivers a state, but only while this node leads in the present term and has the lease.
    Report { connector: String, report: ConnectorReport },
    /// The number of states that wait for room at a connector, for operators.
    Waiting { connector: String, states: usize },
    /// The subscriptions of this group at the PBX of a domain have changed, for operators.
    PbxHealth { domain: String, health: RemoteHealth },
    /// For the manager that counts the failed log-ins at the server. [`JobInput::PbxLogin`] has its permits.
    PbxLogin { domain: String, report: LoginReport },
}

/// What the shell passes to a job.
#[derive(Debug)]
pub enum JobInput {
    /// What the URL of a calendar has.
    CalendarRead(Box<CalendarOrder>, CalendarResult),
    /// Adds or replaces a connector until the end of the term. It reports these domains, or all if there are none.
    SetConnector {
        name: String,
        domains: Vec<String>,
        /// The connector keeps sources from Teams for the users of its domains. The leader removes all other sources from Teams.
        reads_teams: bool,
    },
    RemoveConnector(String),
    /// Sets how many further reports a connector takes; at first none.
    Room {
        connector: String,
        room: Room,
    },
    /// Adds, changes or removes the PBX of a domain. Every manager needs it, also one that does not lead.
    SetPbx {
        domain: String,
        pbx: Option<Arc<Pbx>>,
    },
    /// A state that the shell has read from a PBX in the present term; an empty document is no state.
    PbxReported {
        address: PresentityKey,
        package: &'static str,
        document: Bytes,
        /// If this state ends do not disturb at the PBX, the user's choice of it ends too.
        may_end_choice: bool,
    },
    /// All states of this domain are reported, so a name without a report has no state.
    PbxReportedAll(String),
    /// The states that were reported for this domain are unknown.
    PbxUnreported(String),
    PbxLogin {
        domain: String,
        permit: LoginPermit,
    },
}

/// The calendar that the shell reads from its URL.
#[derive(Clone, Debug)]
pub struct CalendarOrder {
    pub user: PresentityKey,
    /// The main address, the aliases and the mail address of the user.
    pub account: Vec<String>,
    pub calendar: UserCalendar,
    /// The version of which the meetings are known. Its validators are empty if the file is needed in any case.
    pub known: CalendarVersion,
    pub max_bytes: usize,
}

/// The validators of a file (RFC 9110 section 8.8), and its size as it was received.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CalendarVersion {
    pub etag: Option<String>,
    pub last_modified: Option<String>,
    pub bytes: usize,
}

#[derive(Debug)]
pub enum CalendarResult {
    Read(Vec<Meeting>, Box<LastRead>, CalendarVersion),
    /// The file has the known version.
    Unchanged,
    /// With the reason. The known meetings count.
    Failed(Reason),
}

/// The calendars that the leader of a group reads from URLs.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CalendarsHealth {
    pub by_url: u64,
    pub failing: u64,
    /// Has no text of a user.
    pub health: v1::Health,
}

/// The state of a presentity for a connector. It has no location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectorReport {
    pub presentity: PresentityKey,
    /// From the catalogue.
    pub name: Option<String>,
    pub email: Option<String>,
    /// The mail addresses that the presentity has lost since its last report, and that no other person has.
    pub former_emails: Vec<String>,
    pub status: Status,
    /// The status without the sources that were read from Teams, for the connectors that write there.
    pub status_without_teams: Status,
    pub note: Option<String>,
    /// Without their other parties.
    pub calls: Vec<presence::call::LiveCall>,
    /// Rises with each change, also from one leader to the next.
    pub position: Position,
    /// When the state began, if the history has it; otherwise the present time.
    pub at: Timestamp,
    /// The source of the program whose status this is.
    pub origin: Option<String>,
}

/// How many further reports a connector takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Room {
    pub reports: usize,
    /// Earlier reports do not keep the connector busy. Repeats wait for that, so that they do not delay changes.
    pub is_idle: bool,
}

/// The PBX of a domain.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Pbx {
    /// In lower case.
    pub domain: String,
    /// The host in the URIs of its users at the PBX.
    pub host: String,
    /// `None`: all its states come from [`JobInput::PbxReported`].
    pub remote: Option<RemoteService>,
    /// The addresses that are subscribed to without a watcher.
    pub listed: BTreeSet<PresentityKey>,
    /// The most subscriptions of one group at the PBX, and the most reported names.
    pub max_subscriptions: usize,
    pub kind: Option<PbxKind>,
    /// Its entry makes dispatchers relay to it.
    pub is_upstream: bool,
    pub has_control_link: bool,
    /// The control link lights the PBX's own lamp for do not disturb that is set in Vedette.
    pub writes_do_not_disturb: bool,
}

impl Pbx {
    /// Returns whether the managers get no state from it: it is an upstream without an account or a control link.
    pub(crate) fn is_only_upstream(&self) -> bool {
        self.is_upstream && self.remote.is_none() && !self.has_control_link
    }
}

/// What the leader of a group reports about the account of a domain at its PBX.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoginReport {
    /// The PBX demands the password. This is repeated until a permit allows the log-in.
    Wanted,
    Accepted,
    /// One failed log-in, with the reason for operators.
    Refused(String),
    /// [`LoginPermit::TryOnce`] has had no result.
    Unused,
    /// The group has stored states from subscriptions of this domain, so the PBX has accepted an earlier log-in.
    AcceptedEarlier,
}

/// Whether the leader of a group may send the password of a domain to its PBX.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoginPermit {
    /// With a reason the PBX is down for this domain. Without a reason another log-in is under way.
    Wait(Option<String>),
    TryOnce,
    Free,
}

/// How to reach a PBX or another presence service.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RemoteService {
    /// Best first; the next is used when one is lost. Empty while no usable address is known.
    pub servers: Vec<RemoteServer>,
    /// The URI in From of the OPTIONS that test the server.
    pub from: String,
    /// Answers challenges. Without an account each watcher is asserted (RFC 3325).
    pub account: Option<ClientAccount>,
    /// The most new requests per second of this group, for all domains at one address together.
    pub per_second: u32,
}

/// The subscriptions of one group at a server, for operators.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RemoteHealth {
    /// Whether the server answers and accepts the account; `None` until that is known.
    pub is_up: Option<bool>,
    /// Why it is not up, or else the last refusal of a subscription.
    pub failure: Option<String>,
    /// The wanted subscriptions, and those among them for which the server has sent a NOTIFY.
    pub wanted: usize,
    pub active: usize,
    /// The wanted subscriptions whose name the server does not know, such as the mailbox of a parking slot.
    pub absent: usize,
}

/// The prefix of the sources that connectors read from Teams.
pub const TEAMS_SOURCE: &str = "vedette-teams:";

/// The prefixes of the sources that have the state at a PBX.
pub(crate) const BY_SIP: &str = "vedette-pbx:";

pub(crate) const BY_AMI: &str = "vedette-ami:";

/// The suffix of the source that makes do not disturb light the lamp, as it does at the PBX.
pub(crate) const LIGHTS_LAMP: &str = ":lamp";

pub(crate) fn is_pbx_source(source: &str) -> bool {
    source.starts_with(BY_SIP) || source.starts_with(BY_AMI)
}

/// Returns the target if a source has a forward that is set at the PBX. Such a forward is only shown, and is no part of the call rules.
///
/// A write of the call rules removes all sources of this package, and the job of PBXs then stores the forward again.
pub fn forward_at_pbx(source: &str, event: &str, document: &[u8]) -> Option<String> {
    if !is_pbx_source(source) || event != package::FEATURE_KEYS {
        return None;
    }
    Forward::parse(document).map(|forward| forward.to)
}
