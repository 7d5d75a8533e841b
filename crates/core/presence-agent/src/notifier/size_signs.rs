//! Finds out whether a NOTIFY fails for its size. Only a sign of size lowers the size of a flow, whatever the event package:
//!
//! * a refusal for size, which is 413 or 513;
//! * a small message that passes between two failures of a large NOTIFY. The end of its connection is such a failure, and the phone's
//!   return over a new connection is such a message.
//!
//! Silence is no such sign, because the phone may be off. Its next full state would then lack entries, and phones make their keys from
//! that state. So silence only causes a small message: the dispatcher's probe, and later a NOTIFY without a body, which also reaches a
//! phone behind a proxy or on a connection.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use presence::format::partial;
use presence::package;
use sip::Instant;
use sip::transaction::SLOW;

use super::Notifier;
use super::flows::Floor;
use crate::context::Context;
use crate::shard::{Dialog, SubscriptionId};
use crate::subscription_log::log_subscription;
use crate::values::next_hop::NextHop;

/// The subscriptions whose large NOTIFYs have no answer.
#[derive(Debug, Default)]
pub(super) struct SizeChecks {
    stages: BTreeMap<SubscriptionId, Stage>,
    /// When the NOTIFY with this branch counts as failed.
    deadlines: BTreeMap<(Instant, SubscriptionId), Arc<str>>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Stage {
    /// A large NOTIFY has failed, so the next NOTIFY has no body.
    EmptyDue,
    EmptySent,
    /// A small message has passed since that failure. The next failure of a large NOTIFY is a sign of size.
    SmallPassed,
}

/// The time for the answer to a large NOTIFY. A slow line needs seconds for it, but a phone gives up a new subscription that has had no
/// NOTIFY for 32 s (Timer N), and the check would begin again with its next subscription.
const ANSWERED_WITHIN: Duration = Duration::from_secs(8);
/// The time for the answer to the copy of a slow NOTIFY that follows an answered probe.
const COPY_ANSWERED_WITHIN: Duration = Duration::from_millis(600);
/// The age of a NOTIFY up to which its connection has closed on it. The dispatcher reports the end of a connection after [`SLOW`].
const CLOSED_ON_IT_WITHIN: Duration = SLOW.saturating_mul(2);

impl SizeChecks {
    /// Returns whether the NOTIFY that starts now is to have no body.
    pub fn takes_empty(&mut self, id: SubscriptionId) -> bool {
        match self.stages.get(&id) {
            Some(Stage::EmptyDue) => {
                self.stages.insert(id, Stage::EmptySent);
                true
            }
            // The empty NOTIFY was given up without a result, so the next answer is not its answer.
            Some(Stage::EmptySent) => {
                self.stages.remove(&id);
                false
            }
            Some(Stage::SmallPassed) | None => false,
        }
    }

    /// Ends a check, because the phone has sent a request or has moved. The NOTIFY that answers a request must have the state. An empty
    /// NOTIFY in flight stays known, or its answer would count as the delivery of the state.
    pub fn restart(&mut self, id: SubscriptionId) {
        if self.stages.get(&id).is_some_and(|stage| *stage != Stage::EmptySent) {
            self.stages.remove(&id);
        }
    }

    pub fn remove(&mut self, id: SubscriptionId) {
        self.stages.remove(&id);
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.deadlines.first_key_value().map(|((at, _), _)| *at)
    }
}

impl Notifier {
    /// Begins the check of a NOTIFY that has become slow.
    pub(super) fn check_size(&mut self, cx: &Context<'_>, id: SubscriptionId) {
        let Some(dialog) = self.dialog_if_too_large(cx, id) else { return };
        self.set_size_deadline(id, cx.now.monotonic + ANSWERED_WITHIN.saturating_sub(SLOW));
        if !dialog.has_proxies()
            && let Some(hop) = NextHop::of(dialog).filter(|hop| !hop.reliable)
            && let Some(token) = dialog.flow()
        {
            self.want_probe(hop.address, token);
        }
    }

    /// Handles the answer to a probe on the flow of a slow NOTIFY. The caller sends that NOTIFY once more: if the line has just returned,
    /// the copy passes, and the size stays.
    pub(super) fn note_probe_passed(&mut self, cx: &Context<'_>, id: SubscriptionId) {
        // A proxy answers a probe itself, also while its phone is off. Without the lease no copy is sent.
        if cx.now.has_lease() && self.dialog_if_too_large(cx, id).is_some_and(|dialog| !dialog.has_proxies())
        {
            self.size_checks.stages.insert(id, Stage::SmallPassed);
            self.set_size_deadline(id, cx.now.monotonic + COPY_ANSWERED_WITHIN);
        }
    }

    /// Records for the phone that its connection has closed on the NOTIFY in flight. The check of the subscription is not enough: a
    /// phone that fails on each large message returns with a new subscription each time.
    pub(super) fn note_connections_closed(
        &mut self,
        cx: &Context<'_>,
        id: SubscriptionId,
        ended: &BTreeSet<u32>,
    ) {
        let Some(sent) = self.deliveries.in_flight(id) else { return };
        // Connection 0 names only the host, and may have served another phone behind the same NAT.
        let is_own = ended.contains(&sent.flow.connection());
        // A connection that ends later has lost its phone, and the NOTIFY has only waited in it.
        if is_own && self.age_of_notify(cx, id).is_some_and(|age| age <= CLOSED_ON_IT_WITHIN) {
            self.sizes.note_closed(sent.flow, sent.size, cx.now.monotonic);
        }
    }

    /// Reads the signs of size in the result of the NOTIFY in flight. A time-out is 408, and the end of a connection 430.
    pub(super) fn note_size_result(&mut self, cx: &Context<'_>, id: SubscriptionId, status: u16) {
        let stage = self.size_checks.stages.remove(&id);
        match status {
            200..300 if stage == Some(Stage::EmptySent) => {
                self.size_checks.stages.insert(id, Stage::SmallPassed);
                self.deliveries.compare_again(id);
            }
            200..300 => {
                if let Some(sent) = self.deliveries.in_flight(id).filter(|sent| sent.size > 0) {
                    self.sizes.note_accepted(sent.flow, sent.size);
                }
            }
            // Some phones answer 400 to a message that they have truncated.
            400 | 408 | 430 if self.dialog_if_too_large(cx, id).is_some() => {
                self.note_large_failed(cx, id, stage)
            }
            413 | 513 => {
                // A document that has no briefer form must not take the details from the lamps of its phone.
                let dialog = cx.shard.subscription(id).map(|subscription| &subscription.dialog);
                let floor = if dialog.is_some_and(can_shrink) { Floor::Brief } else { Floor::Datagram };
                self.lower_size(cx, id, floor);
                self.take_back(id);
            }
            _ => {}
        }
    }

    /// Replaces the large NOTIFYs whose time is over, by an empty or a smaller NOTIFY.
    pub(super) fn run_size_checks(&mut self, cx: &mut Context<'_>) {
        let now = cx.now.monotonic;
        while let Some(first) = self.size_checks.deadlines.first_entry().filter(|first| first.key().0 <= now)
        {
            let ((_, id), branch) = first.remove_entry();
            if !self.deliveries.is_in_flight(id, &branch) {
                continue;
            }
            let stage = self.size_checks.stages.remove(&id);
            // Without the lease, or behind a dispatcher that lags, the NOTIFY may not have left.
            if cx.now.has_lease() && !self.has_lagging_hop(cx, id) {
                self.note_large_failed(cx, id, stage);
                self.replace_notify(cx, id);
            }
        }
    }

    fn note_large_failed(&mut self, cx: &Context<'_>, id: SubscriptionId, stage: Option<Stage>) {
        if stage != Some(Stage::SmallPassed) {
            self.size_checks.stages.insert(id, Stage::EmptyDue);
            return;
        }
        log_subscription!(
            cx.shard.subscription(id),
            "Only small messages reach the phone, so its NOTIFYs become smaller"
        );
        self.lower_size(cx, id, Floor::Brief);
        // The smaller message may be too large as well, and then needs a probe of its own.
        if let Some(flow) = self.deliveries.in_flight(id).map(|sent| sent.flow) {
            self.deliveries.closed.allow_early_try(flow);
        }
    }

    fn lower_size(&mut self, cx: &Context<'_>, id: SubscriptionId, floor: Floor) {
        if let Some(sent) = self.deliveries.in_flight(id) {
            // Another subscription of the phone may have lowered the size since this NOTIFY was written. The next NOTIFY may then
            // pass with all its details, so this failure must not take them from the phone's keys.
            let floor = if sent.is_flow_small { floor } else { Floor::Datagram };
            self.sizes.lower(sent.flow, sent.size, floor, cx.now.monotonic);
        }
    }

    fn set_size_deadline(&mut self, id: SubscriptionId, at: Instant) {
        if let Some(sent) = self.deliveries.in_flight(id) {
            self.size_checks.deadlines.insert((at, id), sent.branch.clone());
        }
    }

    /// Returns the dialog of a live subscription if its NOTIFY in flight may be too large, and the next NOTIFY could be smaller.
    fn dialog_if_too_large<'a>(&self, cx: &Context<'a>, id: SubscriptionId) -> Option<&'a Dialog> {
        let sent = self.deliveries.in_flight(id)?;
        let dialog = &cx.shard.live_subscription(id)?.dialog;
        let may_lower = self.sizes.may_lower(sent.flow, sent.size, Floor::Brief, cx.now.monotonic);
        (may_lower && can_shrink(dialog)).then_some(dialog)
    }
}

/// Returns whether the NOTIFYs of a dialog have a smaller form: a list and the feature keys have parts, and a lamp or a status needs no
/// details.
fn can_shrink(dialog: &Dialog) -> bool {
    match dialog.event() {
        _ if dialog.is_list() => true,
        package::DIALOG | package::FEATURE_KEYS => true,
        // A partial document must continue the document that the watcher has.
        package::PRESENCE => dialog.accept() != partial::CONTENT_TYPE,
        _ => false,
    }
}
