//! The health of work in the background.

use presence::time::Timestamp;
use proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How a calendar, a connector, a PBX, the backups or billing are doing.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Health {
    /// The result of the last attempt; `unknown` before the first.
    pub status: HealthStatus,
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

text_enum! {
    /// The result of the last attempt.
    HealthStatus {
        Ok = "ok",
        Failing = "failing",
        Unknown = "unknown",
    }
}

impl Health {
    pub(super) fn is_absent(&self) -> bool {
        self.status.is_absent()
    }
}

impl From<v1::Health> for Health {
    fn from(health: v1::Health) -> Health {
        let date = |at: u64| (at > 0).then(|| Timestamp(at).date().to_string());
        Health {
            status: health.status().into(),
            last_success: date(health.last_success),
            last_failure: date(health.last_failure),
            last_error: Some(health.last_error).filter(|reason| !reason.is_empty()),
            passed_over: health.passed_over,
        }
    }
}

/// One kind of work in the background, in the whole cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Work {
    pub kind: BackgroundWork,
    /// Of a connector, the domain of a PBX, or the tenant of an OpenID provider.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Whether it was ordered through the API and not in the settings.
    pub is_of_tenant: bool,
    /// Of calendars: the number of those that are read from a URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// Of calendars: the number of those whose last reading failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failing: Option<u64>,
    pub health: Health,
}

text_enum! {
    /// The kinds of work in the background.
    BackgroundWork {
        Backup = "backup",
        Billing = "billing",
        Calendars = "calendars",
        Catalogue = "catalogue",
        Certificate = "certificate",
        Clock = "clock",
        Connector = "connector",
        Demo = "demo",
        Erasure = "erasure",
        Issuer = "issuer",
        Pbx = "pbx",
        People = "people",
        Rival = "rival",
        Site = "site",
    }
}

impl Work {
    /// Joins what the managers report.
    pub fn of<'a>(nodes: impl Iterator<Item = &'a v1::NodeStatus>) -> Vec<Work> {
        let all = v1::Work::merged(nodes.flat_map(|node| node.work.clone())).into_iter();
        all.map(|v1::Work { kind, name, health, is_of_tenant, count, failing }| Work {
            kind: kind.into(),
            name,
            is_of_tenant,
            count: (count > 0).then_some(count),
            failing: (count > 0).then_some(failing),
            health: match Health::from(health.unwrap_or_default()) {
                // The times are those of all calendars.
                health if failing > 0 => Health { status: HealthStatus::Failing, ..health },
                health => health,
            },
        })
        .collect()
    }

    /// Returns its name for people, such as `connector teams` or `2 of 30 calendars`.
    pub fn title(&self) -> String {
        match (self.failing, self.count) {
            (Some(failing @ 1..), Some(count)) => format!("{failing} of {count} {}", self.kind),
            (_, Some(1)) => format!("1 {}", self.kind.as_str().trim_end_matches('s')),
            (_, Some(count)) => format!("{count} {}", self.kind),
            _ => format!("{} {}", self.kind, self.name).trim_end().to_owned(),
        }
    }

    pub fn is_failing(&self) -> bool {
        self.health.status == HealthStatus::Failing
    }

    /// Returns why it fails, or else what it has passed over.
    pub fn remark(&self) -> String {
        match self.is_failing() {
            true => self.health.last_error.clone().unwrap_or_default(),
            false => self.health.passed_over.join("; "),
        }
    }
}
