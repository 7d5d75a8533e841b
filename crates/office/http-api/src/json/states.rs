//! The statuses of many people.

use proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::{SeenAgent, SeenCall, date};

/// Whose states are wanted: the query of a GET, and the body of a POST.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, IntoParams, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WantedPeople {
    /// Each is an address, a number, a range (`201..220`), a list, `everybody`, or the name of a department or of a person. Together at
    /// most 2,000 people.
    pub of: Vec<String>,
}

/// `/v1/states`, and each event of `/v1/states/events`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SeenStates {
    /// These are all people, and replace the earlier ones. Otherwise they are those whose state has changed.
    pub complete: bool,
    pub states: Vec<SeenState>,
}

/// What the reader sees of one person.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SeenState {
    /// The address as the request or its list names it.
    pub presentity: String,
    pub visibility: StateVisibility,
    /// As in `GET /v1/presence/{uri}`. Absent unless the person is visible.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub status: String,
    pub notes: Vec<String>,
    /// When the status began. Absent if that is unknown, or if the rules hide it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub since: Option<String>,
    /// At most 8, those that ring first. Absent without a call.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<SeenCall>,
    /// Absent unless the user is logged in to a queue, and the reader may see the activities.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<SeenAgent>,
    /// From the directory of people, like `department` and `number`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub department: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub number: String,
}

text_enum! {
    /// `pending`: the person has not approved the reader yet. `unavailable`: the managers that hold the person do not answer.
    StateVisibility {
        Visible = "visible",
        Pending = "pending",
        Hidden = "hidden",
        Unavailable = "unavailable",
    }
}

from_message!(PersonStates => SeenStates { complete } lists { states });

impl From<v1::PersonState> for SeenState {
    fn from(state: v1::PersonState) -> SeenState {
        let visibility = match state.visibility() {
            v1::Visibility::Visible => StateVisibility::Visible,
            v1::Visibility::Pending => StateVisibility::Pending,
            v1::Visibility::Hidden => StateVisibility::Hidden,
            v1::Visibility::Unavailable => StateVisibility::Unavailable,
        };
        let v1::PersonState {
            presentity, status, notes, since, name, department, number, calls, agent, ..
        } = state;
        let agent = agent.map(Into::into);
        let calls = calls.into_iter().map(Into::into).collect();
        let since = (since > 0).then(|| date(since));
        SeenState { presentity, visibility, status, notes, since, calls, agent, name, department, number }
    }
}
