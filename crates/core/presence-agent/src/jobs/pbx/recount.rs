//! Decides when to replace the dialog of a mailbox. Only a new dialog gets the current message counts.
//!
//! Asterisk with `pollmailboxes` forgets the counts when the last subscription to a mailbox ends, as between two leaders. Its next poll
//! compares the mailbox with an empty one: it sends a report, unless another program has emptied the mailbox meanwhile. A refresh only
//! repeats the last NOTIFY. So a lamp that the first NOTIFY of a dialog has lit is in doubt until a report follows.

use std::time::Duration;

use presence::format::message_summary::MessageSummary;
use sip::Instant;

use crate::subscriber::Occasion;

#[derive(Debug, Default)]
pub(super) struct Recount {
    due: Option<Instant>,
    replacements: u8,
}

/// Longer than Asterisk's default `pollfreq`.
const POLL: Duration = Duration::from_secs(40);
/// A replacement can cause the same doubt, but a PBX that has kept its counts never ends it.
const MAX_REPLACEMENTS: u8 = 3;

impl Recount {
    pub fn note(&mut self, occasion: Occasion, document: &[u8], now: Instant) {
        let is_lit = MessageSummary::parse(document).is_ok_and(|summary| summary.is_waiting);
        if occasion == Occasion::Report || !is_lit || self.replacements == MAX_REPLACEMENTS {
            *self = Recount::default();
        } else if occasion == Occasion::Begin {
            self.due = Some(now + POLL);
        }
    }

    /// Returns whether the caller must replace the dialog.
    pub fn take_due(&mut self, now: Instant) -> bool {
        let is_due = self.due.take_if(|due| *due <= now).is_some();
        self.replacements += u8::from(is_due);
        is_due
    }
}
