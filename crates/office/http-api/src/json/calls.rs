//! The calls and the call rules of a user. `call_rules` reads the rules, and derives their schema.

use presence::queue_agent::QueueAgent;
use proto::v1;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use utoipa::ToSchema;
use utoipa::openapi::{ObjectBuilder, RefOr, Schema, Type};

use super::{SchemaOrName, date};

/// A call that has not ended.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SeenCall {
    /// Absent if no source reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub direction: Option<SeenCallDirection>,
    pub state: SeenCallState,
    /// When this state began. Absent if that is unknown, or if the rules hide it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub since: Option<String>,
    /// Only for the user and for reception, and only if the tenant has `shows_other_parties`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub other_party: Option<SeenParty>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SeenParty {
    pub uri: String,
    /// The user part of the URI.
    pub number: String,
    /// The display name; may be empty.
    pub name: String,
}

text_enum! {
    /// As the user sees the call.
    SeenCallDirection {
        Incoming = "incoming",
        Outgoing = "outgoing",
    }
}

text_enum! {
    /// `ringing`: not answered yet, in either direction.
    SeenCallState {
        Ringing = "ringing",
        Talking = "talking",
        Held = "held",
        Parked = "parked",
    }
}

/// A user who is logged in to queues of the PBX.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SeenAgent {
    pub queues: Vec<String>,
    /// No queue offers calls to the agent.
    pub paused: bool,
    /// Of the pause. Absent without one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// When the pause began, or else the log-in, by the clock of the PBX. Absent if that is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub since: Option<String>,
}

impl From<v1::PresentAgent> for SeenAgent {
    fn from(v1::PresentAgent { queues, is_paused, reason, since }: v1::PresentAgent) -> SeenAgent {
        SeenAgent { queues, paused: is_paused, reason, since: (since > 0).then(|| date(since)) }
    }
}

impl From<QueueAgent> for SeenAgent {
    fn from(QueueAgent { queues, is_paused, reason, since }: QueueAgent) -> SeenAgent {
        SeenAgent { queues, paused: is_paused, reason, since: since.map(|since| date(since.0)) }
    }
}

from_message!(PresentParty => SeenParty { uri, number, name });

impl From<v1::PresentCall> for SeenCall {
    fn from(v1::PresentCall { direction, state, since, other_party }: v1::PresentCall) -> SeenCall {
        SeenCall {
            direction: (!direction.is_empty()).then(|| direction.into()),
            state: state.into(),
            since: (since > 0).then(|| date(since)),
            other_party: other_party.map(Into::into),
        }
    }
}

/// The rules are passed on as they are stored, because a manager of another release may know other fields.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CallRulesDocument {
    #[serde(flatten)]
    pub rules: Map<String, Value>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub warning: String,
}

described_by!(CallRulesDocument, call_rules::CallRulesFields, with_warning);

fn with_warning(mut schema: SchemaOrName) -> SchemaOrName {
    let about =
        "In the answer to a PUT: why parts of the rules probably have no effect. Ignored in a request.";
    if let RefOr::T(Schema::Object(rules)) = &mut schema {
        let warning = ObjectBuilder::new().schema_type(Type::String).description(Some(about));
        rules.properties.insert("warning".into(), warning.into());
    }
    schema
}
