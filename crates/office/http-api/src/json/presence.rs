//! Presentities, their sources and their watchers.

use presence::queue_agent::QueueAgent;
use presence::time::Timestamp;
use proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{SeenAgent, SeenCall, typed};

/// `GET /v1/presence/{uri}`, and each event of `GET /v1/events`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PresentityState {
    pub presentity: String,
    /// A log position, "index.offset".
    #[schema(examples("812.3"))]
    pub position: String,
    #[schema(pattern = "open|closed")]
    pub basic: String,
    pub notes: Vec<String>,
    pub activities: Vec<String>,
    /// The status with the highest precedence: `donotdisturb`, `on-the-phone`, ..., `unreachable`.
    #[serde(default)]
    #[schema(required)]
    pub status: String,
    /// At most 8, those that ring first. Absent without a call.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<SeenCall>,
    /// Absent unless the user is logged in to a queue, and the reader may see the activities.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<SeenAgent>,
    pub counts: PresentityCounts,
    /// The composed document, application/pidf+xml.
    pub document: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PresentityCounts {
    pub publications: u32,
    pub sources: u32,
    pub bindings: u32,
}

/// `GET /v1/watchers/{uri}`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Watchers {
    pub presentity: String,
    /// Live subscriptions.
    pub watchers: Vec<Watcher>,
    /// API clients that follow the presentity.
    #[serde(default)]
    #[schema(required)]
    pub followers: Vec<Follower>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Follower {
    /// The address; empty if unknown.
    pub program: String,
    /// The node that it is connected to.
    pub owner: u64,
    pub owner_name: String,
}

/// `GET /v1/presence/{uri}/sources`: the live sources of a presentity.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Sources {
    pub presentity: String,
    pub sources: Vec<Source>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Source {
    /// The name of an API source, or `phone` and its address.
    pub source: String,
    /// The event package that it publishes for.
    pub event: String,
    /// A status name; empty if the document contains none.
    pub status: String,
    /// `open` or `closed`; empty if the document contains neither.
    pub basic: String,
    pub activities: Vec<String>,
    pub note: String,
    pub contacts: Vec<Contact>,
    /// Seconds left; 0 for a source that stays until it is removed.
    pub expires: u32,
    /// The log position of its document, "index.offset".
    #[schema(examples("812.3"))]
    pub position: String,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Watcher {
    pub watcher: String,
    pub event: String,
    pub state: SubscriptionStatus,
    /// Seconds left.
    pub expires: u32,
    /// The node that notifies this watcher.
    pub owner: u64,
    #[serde(default)]
    #[schema(required)]
    pub owner_name: String,
    pub call_id: String,
    /// As set by billing; absent otherwise.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub tenant: String,
}

/// Any of a status, a note and contacts; or a mailbox. An unknown field is refused, because with a misspelt `expires`
/// the source would never expire.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetSource {
    /// A status name: `available`, `away`, `busy`, `donotdisturb`, ... Empty or absent: only `note` and `contacts` are set.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub status: String,
    /// At most 1,024 bytes.
    #[serde(default)]
    pub note: String,
    /// Seconds until the source is dropped; 0, as when absent, keeps it until it is removed. At most a year. A text may have
    /// units, as `"1h 30min"`.
    #[serde(default, deserialize_with = "typed::seconds")]
    #[schema(value_type = u32, maximum = 31622400)]
    pub expires: u64,
    /// Other contacts of the presentity. Each makes it reachable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 8, example = json!([{ "uri": "tel:+4930123456", "priority": 0.8 }]))]
    pub contacts: Vec<Contact>,
    /// The presentity's voicemail, instead of a status and contacts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub mailbox: Option<Mailbox>,
}

/// The number of voice messages, for phones that subscribe to `message-summary`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Mailbox {
    #[serde(default)]
    pub new: u32,
    #[serde(default)]
    pub old: u32,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Contact {
    /// `tel:+4930123456`, `sip:alice@mobile.example.com`.
    #[schema(examples("tel:+4930123456"))]
    pub uri: String,
    /// From 0 to 1 in steps of 0.001; the highest is tried first.
    #[serde(default, deserialize_with = "typed::real")]
    #[schema(minimum = 0, maximum = 1, default = 0)]
    pub priority: f64,
}

/// The response to a PUT or DELETE of a source.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SourceChanged {
    pub presentity: String,
    pub source: String,
    /// A log position, "index.offset".
    #[schema(examples("812.3"))]
    pub position: String,
    /// The seconds that `expires` was understood as; absent for a source that does not expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub expires: Option<u32>,
    /// The status that results when a person chooses `available`, which only ends the earlier choice. Otherwise absent.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub status: String,
    /// The change is stored, and probably not the intended one: billing has no account with the address.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub warning: String,
}

/// `GET /v1/history/{uri}`, oldest first.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct History {
    pub presentity: String,
    pub changes: Vec<Change>,
    /// Present if there are earlier changes, and the request has neither a range nor a limit.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub warning: String,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Change {
    /// A log position, "index.offset".
    #[schema(examples("812.3"))]
    pub position: String,
    /// RFC 3339, in UTC, by the log's clock.
    #[schema(format = DateTime)]
    pub at: String,
    /// The name of an API source, or `phone` and its address.
    pub source: String,
    #[schema(pattern = "said|removed|expired")]
    pub what: String,
    /// The status name; empty if the document contained none.
    pub status: String,
    pub basic: String,
    pub activities: Vec<String>,
    pub note: String,
}

/// The body of `POST /v1/feature-codes/{code}`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FeatureCode {
    /// The account whose status is set.
    pub account: String,
    /// The choice in the voice menu; empty if the code determines it.
    #[serde(default, deserialize_with = "typed::digits")]
    pub digit: String,
    /// The text of a custom status.
    #[serde(default)]
    pub note: String,
}

/// The response to a feature code.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Dialled {
    pub account: String,
    /// The status that is set now.
    pub status: String,
    /// A log position, "index.offset".
    #[schema(examples("812.3"))]
    pub position: String,
}

text_enum! {
    /// The state of a subscription (RFC 6665 section 4.1.3).
    SubscriptionStatus {
        Active = "active",
        Pending = "pending",
        Terminated = "terminated",
    }
}

impl From<v1::PresentityState> for PresentityState {
    fn from(state: v1::PresentityState) -> Self {
        let counts = PresentityCounts {
            publications: state.publications,
            sources: state.sources,
            bindings: state.bindings,
        };
        PresentityState {
            presentity: state.presentity,
            position: state.position,
            basic: state.basic,
            notes: state.notes,
            activities: state.activities,
            status: state.status,
            calls: state.calls.into_iter().map(Into::into).collect(),
            agent: QueueAgent::of(&state.document).map(Into::into),
            counts,
            document: String::from_utf8_lossy(&state.document).into_owned(),
        }
    }
}

from_message!(Watcher => Watcher { watcher, event, state, expires, owner, owner_name, call_id, tenant });
from_message!(Follower => Follower { program, owner, owner_name });
from_message!(Source => Source {
    source, event, status, basic, activities, note, expires, position
} lists { contacts });

impl From<v1::Contact> for Contact {
    fn from(contact: v1::Contact) -> Self {
        Contact { uri: contact.uri, priority: f64::from(contact.priority) / 1000.0 }
    }
}

impl From<v1::Change> for Change {
    fn from(change: v1::Change) -> Self {
        let v1::Change { position, at, source, what, status, basic, activities, note } = change;
        let at = format!("{:.3}", Timestamp(at).date());
        Change { position, at, source, what, status, basic, activities, note }
    }
}

impl Contact {
    /// `None` if the priority is invalid.
    pub fn thousandths(&self) -> Option<u32> {
        (0.0..=1.0).contains(&self.priority).then(|| (self.priority * 1000.0).round() as u32)
    }
}
