//! What the results of deliveries mean for the health of a connector.

use std::collections::BTreeMap;
use std::time::Duration;

use sip::Instant;

use super::DeliveryResult;

/// The reasons in `passed_over`, and the time for which each stays there.
const MAX_REASONS: usize = 20;
const SHOWN: Duration = Duration::from_secs(3600);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcomes {
    /// The time and the reason of the last failure. They stay after a delivery.
    pub failure: Option<(Instant, String)>,
    /// No state was delivered since the last failure.
    pub is_failing: bool,
    /// Why single states were not delivered while others were, with the last time.
    passed_over: BTreeMap<String, Instant>,
    pub last_delivery: Option<Instant>,
}

impl Outcomes {
    /// A user whom the other system does not know is no failure of a connector that works for others. `is_repeat`: the server has
    /// refused this state before.
    pub(super) fn record(&mut self, result: &DeliveryResult, is_repeat: bool, now: Instant) {
        self.passed_over.retain(|_, last| now - *last < SHOWN);
        let works = self.last_delivery.is_some() && !self.is_failing;
        match result {
            DeliveryResult::Delivered { .. } => (self.last_delivery, self.is_failing) = (Some(now), false),
            DeliveryResult::Postponed { .. } => {}
            DeliveryResult::Rejected { reason } if self.last_delivery.is_some() => {
                self.pass_over(reason, now)
            }
            DeliveryResult::Refused { reason, .. } if works && is_repeat => self.pass_over(reason, now),
            // The time stays, so that a later delivery in another group ends the failure of the connector for good.
            DeliveryResult::Refused { reason, .. } if is_repeat && self.is_failing => {
                self.failure.iter_mut().for_each(|(_, last)| last.clone_from(reason));
            }
            DeliveryResult::Rejected { reason }
            | DeliveryResult::Refused { reason, .. }
            | DeliveryResult::Unavailable { reason, .. } => {
                (self.failure, self.is_failing) = (Some((now, reason.clone())), true);
            }
        }
    }

    /// Returns a line for each reason for which single states were not delivered.
    pub fn passed_over(&self) -> impl Iterator<Item = String> {
        self.passed_over.keys().map(|reason| format!("the states of some users: {reason}"))
    }

    fn pass_over(&mut self, reason: &str, now: Instant) {
        if self.passed_over.len() < MAX_REASONS || self.passed_over.contains_key(reason) {
            self.passed_over.insert(reason.to_owned(), now);
        }
    }
}
