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
    /// Of billing: the calls of the auth-adapters. Absent while no adapter reports them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load: Option<BillingLoad>,
}

/// The calls of all auth-adapters to billing. Rates, times and refusals are those of the last 10 s.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct BillingLoad {
    /// Calls wait for half a second or longer, are refused, or are paused. Never together with `is_down`.
    pub is_slow: bool,
    /// There is no connection, or there was no valid answer for 10 s.
    pub is_down: bool,
    pub calls_per_second: u32,
    /// The mean duration of a call, without its wait in the queue.
    pub latency_ms: u32,
    /// The calls that wait for their turn.
    pub queued: u32,
    /// The longest wait of a call.
    pub wait_ms: u32,
    /// The calls that await their answer.
    pub in_flight: u32,
    /// The present limit of `in_flight`, which falls while billing is slow.
    pub in_flight_limit: u32,
    /// The calls that were not made, because the queue was full or they had waited too long.
    pub refused: u32,
}

from_message!(BillingLoad => BillingLoad {
    is_slow, is_down, calls_per_second, latency_ms, queued, wait_ms, in_flight, in_flight_limit, refused
});

impl BillingLoad {
    /// Returns the state and the figures for people, such as `slow: 480 answers a second in 21 ms, 3000 queued for up to 6200 ms`.
    fn in_words(self, is_failing: bool) -> String {
        let load = v1::BillingLoad {
            is_slow: self.is_slow,
            is_down: self.is_down,
            calls_per_second: self.calls_per_second,
            latency_ms: self.latency_ms,
            queued: self.queued,
            wait_ms: self.wait_ms,
            in_flight: self.in_flight,
            in_flight_limit: self.in_flight_limit,
            refused: self.refused,
        };
        let state = match (self.is_down, self.is_slow) {
            (true, _) => "down: ",
            (false, true) => "slow: ",
            (false, false) => "",
        };
        format!("{state}{}", verdict::billing_figures(&load, is_failing))
    }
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
            load: health.as_ref().and_then(|health| health.billing).map(Into::into),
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

    /// Returns the load of billing, and why the work fails or else what it has passed over.
    pub fn remark(&self) -> String {
        let mut remarks = Vec::from_iter(self.load.map(|load| load.in_words(self.is_failing())));
        if self.is_failing() {
            remarks.extend(self.health.last_error.clone());
        } else {
            remarks.extend(self.health.passed_over.iter().cloned());
        }
        remarks.join("; ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remark_of_billing_tells_slow_from_down() {
        let working = v1::BillingLoad { calls_per_second: 480, latency_ms: 21, ..Default::default() };
        let slow = v1::BillingLoad { is_slow: true, queued: 90, wait_ms: 700, refused: 3, ..working };
        let down = v1::BillingLoad { is_down: true, ..Default::default() };

        for (billing, last_failure, remark) in [
            (None, 0, ""),
            (None, 2, "refused"),
            (Some(working), 0, "480 answers a second in 21 ms, none queued"),
            (Some(slow), 0, "slow: 480 answers a second in 21 ms, 90 queued for up to 700 ms, 3 refused"),
            (Some(down), 2, "down: no answers in the last 10 s, none queued; refused"),
        ] {
            let health =
                v1::Health { billing, last_failure, last_error: "refused".into(), ..Default::default() };
            let work = vec![v1::Work { kind: "billing".into(), health: Some(health), ..Default::default() }];
            let node = v1::NodeStatus { work, ..Default::default() };

            assert_eq!(Work::of([&node].into_iter())[0].remark(), remark);
        }
    }
}
