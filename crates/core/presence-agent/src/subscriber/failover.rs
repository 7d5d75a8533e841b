//! When a server counts as lost, and which address of a link is used (RFC 3263 section 4.3).
//!
//! A server is lost after a silence, or after two refusals in a row. Its links continue at their next address, and try their preferred
//! address every [`RETURN_EVERY`].

use std::sync::Arc;
use std::time::Duration;

use sip::Instant;
use tracing::debug;

use super::{AFTER_END, CHECK, Purpose, RemoteEvent, Step, Subscriber};
use crate::mutants::{Mutant, broken};

const RETURN_EVERY: Duration = Duration::from_secs(30);
const AFTER_FIRST_REFUSAL: Duration = Duration::from_secs(1);
const AFTER_LOSS: Duration = Duration::from_secs(2);
/// The longest Retry-After for which a lost server gets no request.
const MAX_AFTER_LOSS: Duration = Duration::from_secs(60);

impl<K: Clone + Ord> Subscriber<K> {
    /// Makes a link use the address at this position.
    pub(super) fn use_address(&mut self, name: &Arc<str>, position: usize, now: Instant) {
        let Some(link) = self.links.get_mut(name) else { return };
        link.used = position;
        let server_name = link.server_name();
        if server_name != link.server {
            link.next_return = now + RETURN_EVERY;
            if let Some(before) = self.servers.get_mut(&link.server) {
                before.links.remove(name);
            }
        }
        link.server = server_name.clone();
        let server = self.servers.entry(server_name).or_default();
        server.links.insert(name.clone());
        server.per_second = link.remote.per_second;
    }

    /// Handles the timeout of a request.
    pub(super) fn handle_silence(&mut self, number: u64, now: Instant) {
        let Some((wanted, link, server)) = self.parts_with_server(number) else { return };
        if wanted.purpose == Purpose::Return || !server.is_silent(now) || broken(Mutant::SilenceIsNoLoss) {
            return self.restart(number, AFTER_END, Some(RemoteEvent::Lost), now);
        }
        let failure = format!("{} does not answer", link.address_text());
        self.lose(number, &failure, Duration::ZERO, now);
    }

    /// Returns whether a 408 or 503 shows the state of the server. A request outside a dialog may fail because of its user or its domain.
    pub(super) fn is_test_of_server(&self, number: u64) -> bool {
        let Some(wanted) = self.subscriptions.get(&number) else { return false };
        let Some(link) = self.links.get(&wanted.link) else { return false };
        let is_first = wanted.purpose == Purpose::Probe || !link.has_served;
        wanted.is_established()
            || is_first && self.links_at(&link.server).all(|(_, link)| link.health.active == 0)
    }

    /// Handles a 408 or 503 to a test of the server. Returns whether the server is lost.
    pub(super) fn handle_unavailable(
        &mut self,
        number: u64,
        failure: &str,
        retry_after: Duration,
        now: Instant,
    ) -> bool {
        let Some((wanted, link, server)) = self.parts_with_server(number) else { return true };
        // Requests that were under way together have met one overload, and one dialog may fail for a reason of its own.
        let is_second = server
            .refused
            .is_some_and(|(first, at)| at < wanted.sent_at && (first != number || !wanted.is_established()));
        if is_second {
            self.lose(number, failure, retry_after, now);
        } else {
            link.has_served = false;
            server.refused = Some((number, now));
            server.pause_until(now + retry_after.clamp(AFTER_FIRST_REFUSAL, CHECK));
        }
        is_second
    }

    /// Ends all dialogs at the server of a subscription.
    pub(super) fn lose(&mut self, number: u64, failure: &str, retry_after: Duration, now: Instant) {
        let Some((_, link, server)) = self.parts_with_server(number) else { return };
        debug!(server = &*link.server, failure, "A server is lost");
        server.answered_at = None;
        server.refused = None;
        server.pause_until(now + retry_after.clamp(AFTER_LOSS, MAX_AFTER_LOSS));
        for name in server.links.clone() {
            let Some(link) = self.links.get_mut(&name) else { continue };
            link.set_down(failure.to_owned(), now);
            let next = (link.used + 1) % link.remote.servers.len().max(1);
            // A preferred server that answers only OPTIONS must not darken the lamps at each try.
            let keeps_states = std::mem::take(&mut link.is_returning);
            self.end_login(&name, false);
            self.end_dialogs(&name, (!keeps_states).then_some(RemoteEvent::Lost), now);
            self.use_address(&name, next, now);
        }
        self.try_last(number, now);
    }

    /// Lets the other subscriptions go first after their dialogs have ended, because this subscription may be the cause.
    pub(super) fn try_last(&mut self, number: u64, now: Instant) {
        self.set_step(number, Step::Due(now + AFTER_END * 2));
    }

    /// Tests the preferred address of a link, once for all links that prefer it.
    pub(super) fn try_return(&mut self, name: &Arc<str>, now: Instant) {
        let Some(link) = self.links.get(name) else { return };
        if link.used == 0 || now < link.next_return || link.is_removed || !link.can_send() {
            return;
        }
        for other in self.links_that_prefer_the_same(name) {
            self.links.entry(other).and_modify(|other| other.next_return = now + RETURN_EVERY);
        }
        self.add_probe(Purpose::Return, name, now);
    }

    /// Moves links to the preferred address, which has answered. Their states stay until the new dialogs replace them.
    pub(super) fn return_to_preferred(&mut self, name: &str, now: Instant) {
        for name in self.links_that_prefer_the_same(name) {
            debug!(link = &*name, "The preferred server answers again");
            self.end_dialogs(&name, None, now);
            self.use_address(&name, 0, now);
            self.links.entry(name).and_modify(|link| {
                link.is_returning = true;
                link.has_served = false;
            });
        }
    }

    /// Returns the links that have left the preferred address of this link.
    fn links_that_prefer_the_same(&self, name: &str) -> Vec<Arc<str>> {
        let preferred = self.links.get(name).and_then(|link| link.remote.servers.first());
        let others =
            self.links.iter().filter(|(_, link)| link.used > 0 && link.remote.servers.first() == preferred);
        others.map(|(name, _)| name.clone()).collect()
    }
}
