//! The reports of billing that a follower keeps for its election. Billing reports a change once, and the leader may fail before it has
//! stored that change.

use std::time::Duration;

use presence_agent::auth::Invalidated;
use subscription_manager::office::ChangedAccounts;
use tokio::time::Instant;

/// Longer than a failover. The first whole list of the new leader finds older changes.
const KEPT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub struct RecentReports(Vec<(Instant, Invalidated)>);

impl RecentReports {
    /// Adds what billing has reported since the last call, and drops the old reports.
    pub fn update(&mut self, changed: Option<ChangedAccounts>, now: Instant) {
        self.0.retain(|(at, _)| now - *at < KEPT);
        match changed {
            Some(ChangedAccounts::Named(named)) => {
                self.0.push((now, Invalidated::Accounts(named.into_iter().collect())));
            }
            Some(ChangedAccounts::All) => self.0.push((now, Invalidated::All)),
            None => {}
        }
    }

    pub fn take(&mut self) -> impl Iterator<Item = Invalidated> {
        self.0.drain(..).map(|(_, report)| report)
    }
}

#[cfg(test)]
mod tests {
    use placement::PresentityKey;

    use super::*;

    #[test]
    fn a_new_leader_gets_only_the_recent_reports_and_gets_them_once() {
        let mut reports = RecentReports::default();
        let start = Instant::now();
        let alice = PresentityKey::restored("alice@lab.test");

        reports.update(Some(ChangedAccounts::All), start);
        reports.update(Some(ChangedAccounts::Named([alice.clone()].into())), start + KEPT / 2);
        reports.update(None, start + KEPT);

        assert_eq!(Vec::from_iter(reports.take()), [Invalidated::Accounts([alice].into())]);
        assert_eq!(reports.take().count(), 0);
    }
}
