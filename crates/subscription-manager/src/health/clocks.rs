//! Describes wrong clocks and jumps of the time, for the status and the log.

use std::time::Duration;

use cluster::ClockReport;
use proto::v1::Health;
use tracing::{info, warn};

/// Logs when a fault or a jump appears, and when the clocks agree again.
#[derive(Default)]
pub struct ClockHealth(Health);

/// Every stop of all managers is a jump. One of fewer milliseconds is not reported.
const NOTABLE_JUMP: u64 = 3_600_000;

impl ClockHealth {
    /// Returns the health. It keeps no earlier failure and no success in the future, because their times may come from wrong clocks.
    pub fn update(&mut self, report: &ClockReport, now: u64) -> Health {
        let last_success = if self.0.last_success < now { self.0.last_success } else { 0 };
        let mut health = Health { last_success, ..Health::default() };
        match fault(report) {
            Some(fault) => health.failed(now, fault),
            None => health.succeeded(now, jump(report)),
        }
        let before = std::mem::replace(&mut self.0, health.clone());
        if health.is_failing() && !before.is_failing() {
            warn!(reason = health.last_error, "A clock is wrong");
        } else if before.is_failing() && !health.is_failing() {
            info!("The clocks agree again");
        }
        if let ([], [jump]) = (&before.passed_over[..], &health.passed_over[..]) {
            warn!(reason = jump, "The time has jumped");
        }
        health
    }
}

fn fault(report: &ClockReport) -> Option<String> {
    let describe = |(name, ahead): &(String, i64)| {
        let direction = if *ahead > 0 { "ahead" } else { "behind" };
        format!("the clock of {name} is {} {direction}", rounded(ahead.unsigned_abs()))
    };
    let mut faults = Vec::new();
    if !report.wrong.is_empty() {
        let clocks: Vec<_> = report.wrong.iter().map(describe).collect();
        let place = if report.is_disputed { "at all managers, because no majority agrees" } else { "there" };
        faults.push(format!("{}: check the time service (NTP) {place}", clocks.join(", ")));
    }
    if report.calendar_ahead > 0 {
        faults.push(format!(
            "the cluster's time is {} ahead of the managers' clocks: set the clocks, or if they are right, run `vedette ctl clock confirm`",
            rounded(report.calendar_ahead)
        ));
    }
    (!faults.is_empty()).then(|| faults.join("; "))
}

fn jump(report: &ClockReport) -> Option<String> {
    (report.backlog >= NOTABLE_JUMP).then(|| {
        format!(
            "deletion by age is {} behind, after a stop or a jump of the clocks: if the clocks are wrong, set them; if they are right, \
             it catches up by itself, or at once with `vedette ctl clock confirm`",
            rounded(report.backlog)
        )
    })
}

fn rounded(milliseconds: u64) -> String {
    verdict::rounded_duration(Duration::from_millis(milliseconds))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_clock_is_named_with_its_error_until_it_is_set() {
        let mut clock = ClockHealth::default();
        let wrong = vec![("m1".to_owned(), 7_199_990), ("m2".to_owned(), -9_000)];

        let failing = clock.update(&ClockReport { wrong, ..ClockReport::default() }, 900);
        let healed = clock.update(&ClockReport::default(), 100);

        assert!(failing.is_failing());
        assert!(
            failing
                .last_error
                .starts_with("the clock of m1 is 2 hours ahead, the clock of m2 is 9 seconds behind:")
        );
        assert_eq!(healed, Health { last_success: 100, ..Health::default() });
    }
}
