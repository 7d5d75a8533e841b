//! The health of work in the background.

use presence::time::Timestamp;
use proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How a calendar, a connector, a PBX, the backups or billing are doing.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Health {
    /// The result of the last attempt; `unknown` before the first.
    #[schema(pattern = "ok|failing|unknown")]
    pub status: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub last_success: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub last_failure: Option<String>,
    /// The reason of the last failure. It stays after a success.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    /// What the last success left out or guessed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub passed_over: Vec<String>,
}

impl From<v1::Health> for Health {
    fn from(health: v1::Health) -> Health {
        let date = |at: u64| (at > 0).then(|| Timestamp(at).date().to_string());
        Health {
            status: health.status().to_owned(),
            last_success: date(health.last_success),
            last_failure: date(health.last_failure),
            last_error: Some(health.last_error).filter(|reason| !reason.is_empty()),
            passed_over: health.passed_over,
        }
    }
}
