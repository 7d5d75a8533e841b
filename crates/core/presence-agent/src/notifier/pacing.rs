//! The rates at which watchers want to be notified (RFC 6446): at most so often, or at least so often.
//!
//! A watcher writes them as parameters of Event. They stay there in the record of the dialog, and each NOTIFY repeats them in
//! Subscription-State as they are applied. Rates in the response to a NOTIFY hold until the next request, at this owner.

use std::collections::{BTreeMap, BTreeSet};

use sip::{Instant, Message};

use super::Notifier;
use crate::context::Context;
use crate::requests::rates::Rates;
use crate::shard::{Subscription, SubscriptionId};

/// The subscriptions with a rate.
#[derive(Debug, Default)]
pub(crate) struct Pacing {
    subscriptions: BTreeMap<SubscriptionId, Paced>,
    due: BTreeSet<(Instant, SubscriptionId)>,
}

#[derive(Debug)]
struct Paced {
    /// When the last NOTIFY was sent.
    sent: Instant,
    /// When the next one may or must be sent.
    due: Option<Instant>,
    /// The rates in a response of the watcher, and the CSeq of the request whose rates they replace.
    updated: Option<(u32, Rates)>,
}

impl Pacing {
    /// Returns the rates of a live subscription that has any.
    pub fn rates(&self, id: SubscriptionId, subscription: &Subscription) -> Option<Rates> {
        let recorded = Some(subscription.dialog.rates())
            .filter(|rates| !rates.is_empty() && subscription.ended.is_none())?;
        let updated = self.subscriptions.get(&id).and_then(|paced| paced.updated);
        let updated = updated.filter(|(cseq, _)| *cseq == subscription.dialog.numbers.cseq);
        Some(updated.map_or_else(|| Rates::recorded(recorded), |(_, rates)| rates))
    }

    /// Returns the parameters for Subscription-State.
    pub fn parameters(&self, id: SubscriptionId, subscription: &Subscription) -> String {
        self.rates(id, subscription).map_or_else(String::new, Rates::parameters)
    }

    /// Takes the rates in the Event of a 2xx to a NOTIFY (RFC 6446 section 5.2).
    pub fn update(&mut self, cx: &Context<'_>, id: SubscriptionId, response: &Message) {
        let Some(paced) = self.subscriptions.get_mut(&id) else { return };
        let Some((event, subscription)) = response.event().ok().flatten().zip(cx.shard.subscription(id))
        else {
            return;
        };
        let rates = Rates::requested(&event).within(subscription.expires_at.seconds_after(cx.now.log));
        paced.updated = Some((subscription.dialog.numbers.cseq, rates));
        let due = rates.longest.map(|longest| paced.sent + longest);
        self.set_due(id, due);
    }

    /// Returns whether the next NOTIFY must wait, because the watcher does not want it yet.
    pub fn holds(&mut self, id: SubscriptionId, rates: Rates, now: Instant) -> bool {
        let Some((paced, shortest)) = self.subscriptions.get(&id).zip(rates.shortest) else { return false };
        let next = paced.sent + shortest;
        let waits = now < next;
        if waits {
            self.set_due(id, Some(next));
        }
        waits
    }

    pub fn sent(&mut self, id: SubscriptionId, rates: Rates, now: Instant) {
        self.subscriptions.entry(id).or_insert(Paced { sent: now, due: None, updated: None }).sent = now;
        self.set_due(id, rates.longest.map(|longest| now + longest));
    }

    pub fn disown(&mut self, id: SubscriptionId) {
        self.set_due(id, None);
        self.subscriptions.remove(&id);
    }

    fn set_due(&mut self, id: SubscriptionId, due: Option<Instant>) {
        let Some(paced) = self.subscriptions.get_mut(&id) else { return };
        paced.due.map(|before| self.due.remove(&(before, id)));
        self.due.extend(due.map(|due| (due, id)));
        paced.due = due;
    }

    pub fn next(&self) -> Option<Instant> {
        self.due.first().map(|(at, _)| *at)
    }

    fn take_due(&mut self, now: Instant) -> Option<SubscriptionId> {
        let (_, id) = self.due.first().copied().filter(|(due, _)| *due <= now)?;
        self.set_due(id, None);
        Some(id)
    }
}

impl Notifier {
    /// Sends the NOTIFYs that waited, and repeats those that watchers want in any case.
    pub(super) fn run_pacing(&mut self, cx: &mut Context<'_>) {
        while let Some(id) = self.pacing.take_due(cx.now.monotonic) {
            let Some(subscription) = cx.shard.subscription(id) else { continue };
            let longest = self.pacing.rates(id, subscription).and_then(|rates| rates.longest);
            let must_be_sent =
                self.pacing.subscriptions.get(&id).zip(longest).map(|(paced, longest)| paced.sent + longest);
            if must_be_sent.is_some_and(|at| at <= cx.now.monotonic) {
                self.deliveries.repeat(id, cx.shard.due_position(subscription));
            } else {
                // What waited may be a change of the rules only, or turn out to be invisible to the watcher.
                self.pacing.set_due(id, must_be_sent);
                self.deliveries.compare_again(id);
            }
        }
    }
}

#[cfg(test)]
mod tests {

    use std::time::Duration;

    use super::*;

    const ID: SubscriptionId = SubscriptionId(7);

    fn requested(parameters: &str) -> Rates {
        Rates::recorded(parameters)
    }

    #[test]
    fn rates_are_intervals_within_limits() {
        let seconds = |seconds| Some(Duration::from_secs(seconds));

        assert_eq!(requested(";max-rate=0.1"), Rates { shortest: seconds(10), longest: None });
        assert_eq!(
            requested(";max-rate=0.00001;min-rate=50"),
            Rates { shortest: seconds(3_600), longest: seconds(30) }
        );
        for ignored in ["", ";max-rate=0", ";max-rate=-1", ";max-rate=often", ";max-rate=NaN", ";id=7"] {
            assert_eq!(requested(ignored), Rates::default(), "{ignored}");
        }
        let rates = requested(";max-rate=0.25;min-rate=0.001");
        assert_eq!(Rates::recorded(&rates.parameters()), rates);
    }

    #[test]
    fn changes_within_the_interval_leave_in_one_notify() {
        let (mut pacing, rates) = (Pacing::default(), requested(";max-rate=0.1"));
        assert!(!pacing.holds(ID, rates, Instant(0)));
        pacing.sent(ID, rates, Instant(0));

        assert!(pacing.holds(ID, rates, Instant(1_000)) && pacing.holds(ID, rates, Instant(2_000)));
        assert_eq!((pacing.next(), pacing.take_due(Instant(9_999))), (Some(Instant(10_000)), None));
        assert_eq!((pacing.take_due(Instant(10_000)), pacing.next()), (Some(ID), None));
        assert!(!pacing.holds(ID, rates, Instant(10_000)));
    }
}
