//! Lets commands with [`Urgency::Deferred`] wait for the entry of the next urgent command (cluster/DESIGN.md).
//!
//! They wait only shortly after an urgent command, when the next urgent command is likely to follow soon.
//!
//! This type reads no clock; the caller passes the time.

use std::time::Duration;

use placement::Urgency;
use tokio::time::Instant;

/// A tenth of the time after which a phone repeats its request (T1, RFC 3261 section 17.1.1.1).
const MAX_WAIT: Duration = Duration::from_millis(50);
/// No command waits beyond this time after the last urgent command.
const AFTER_URGENT: Duration = Duration::from_millis(100);
/// This many commands are worth an entry of their own.
const MAX_COMMANDS: usize = 16;

/// Call `add` for each command of the next entry, `hold` before making that entry, and `finish` afterwards.
#[derive(Debug, Default)]
pub struct DeferredCommands {
    last_urgent: Option<Instant>,
    /// When the next entry is due; `None` until a command is added.
    due: Option<Instant>,
    held: usize,
}

impl DeferredCommands {
    pub fn add(&mut self, urgency: Urgency, now: Instant) {
        if urgency == Urgency::Immediate {
            self.last_urgent = Some(now);
            self.due = Some(now);
        } else if self.due.is_none() {
            self.due = self.last_urgent.map(|at| (at + AFTER_URGENT).min(now + MAX_WAIT));
        }
    }

    /// Returns until when an entry with `gathered` commands waits; `None` if it is due.
    pub fn hold(&mut self, gathered: usize, now: Instant) -> Option<Instant> {
        let until = self.due.filter(|due| now < *due && gathered < MAX_COMMANDS)?;
        self.held = gathered;
        Some(until)
    }

    /// Records an entry for which `left` commands had no room. Returns the number of commands that were held.
    pub fn finish(&mut self, left: usize, now: Instant) -> usize {
        self.due = (left > 0).then_some(now);
        std::mem::take(&mut self.held)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deferred_command_waits_for_the_next_urgent_command() {
        let now = Instant::now();
        let mut commands = after_urgent(now);

        commands.add(Urgency::Deferred, now);
        assert_eq!(commands.hold(1, now), Some(now + MAX_WAIT));

        commands.add(Urgency::Immediate, now);
        commands.add(Urgency::Deferred, now);
        assert_eq!(commands.hold(3, now), None);
        assert_eq!(commands.finish(0, now), 1);
    }

    #[test]
    fn the_wait_has_limits_of_time_and_of_commands() {
        let now = Instant::now();
        let mut commands = after_urgent(now);

        commands.add(Urgency::Deferred, now);
        commands.add(Urgency::Deferred, now + MAX_WAIT / 2);

        assert_eq!(commands.hold(MAX_COMMANDS, now + MAX_WAIT / 2), None);
        assert_eq!(commands.hold(2, now + MAX_WAIT), None);
    }

    #[test]
    fn no_command_waits_without_a_recent_urgent_command() {
        let now = Instant::now();
        for mut commands in [DeferredCommands::default(), after_urgent(now)] {
            commands.add(Urgency::Deferred, now + AFTER_URGENT);

            assert_eq!(commands.hold(1, now + AFTER_URGENT), None);
        }
    }

    fn after_urgent(now: Instant) -> DeferredCommands {
        let mut commands = DeferredCommands::default();
        commands.add(Urgency::Immediate, now);
        commands.finish(0, now);
        commands
    }
}
