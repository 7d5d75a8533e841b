//! A lamp is right within 2 s after its change, or after the way to its phone has opened. A way opens when the phone's REGISTER is
//! accepted, or with the phone's next keep-alive from its registered address.
//!
//! When all ways are open all lamps change once more. Then the site only sends keep-alives, which must have no effect.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use placement::PresentityKey;
use proxy::local_addresses::Flow;
use sip::{Message, Method};

use super::{Check, Rule};
use crate::coverage::Seen;
use crate::flow_faults::FlowFault;
use crate::names;
use crate::service::log::{self, Entry};
use crate::workloads::site::phone::{Access, SitePhone};
use crate::world::World;

#[derive(Default)]
pub struct Flows {
    /// The time in ms that the line of the site needs for one NOTIFY to each key.
    pub transfer_time: u64,
    /// After the death of a manager no way counts as open before this time.
    pub served_since: u64,
    /// The dispatchers and the addresses from which phones have sent to them. Forged datagrams do not count.
    senders: BTreeSet<(usize, SocketAddr)>,
    /// The same for each sign of life or large NOTIFY since the last probe.
    may_probe: BTreeSet<(usize, SocketAddr)>,
    /// All lamps are right, and the phones only send keep-alives.
    is_quiet: bool,
}

/// In ms.
const RIGHT_WITHIN: u64 = 2_000;
/// The owners record their deliveries within this time in ms.
const RECORDED_WITHIN: u64 = 1_500;
/// Longer than a keep-alive needs to cause a probe, and the answer to cause a command, in ms.
const QUIET: u64 = 1_000;
/// A dispatcher reports a dead flow within this time in ms.
const DEAD_WITHIN: u64 = 34_000;
/// In bytes.
const MAX_PROBE: usize = 400;
/// A probe may follow a NOTIFY of more bytes, to tell lost fragments from a lost phone.
const LARGE_NOTIFY: usize = 1_000;

impl Flows {
    pub fn record_sender(&mut self, dispatcher: usize, flow: &Flow) {
        self.senders.insert((dispatcher, flow.remote));
        self.allow_probe(dispatcher, flow);
    }

    pub fn allow_probe(&mut self, dispatcher: usize, flow: &Flow) {
        self.may_probe.insert((dispatcher, flow.remote));
    }

    /// Follows a datagram that was sent to one dispatcher and arrives at another, because the first has lost the address meanwhile.
    /// Otherwise the one probe that the datagram may cause would count as one without a cause, and its way as unused.
    pub fn redirect(&mut self, flow: &Flow, from: usize, to: usize) {
        if self.senders.contains(&(from, flow.remote)) {
            self.senders.insert((to, flow.remote));
        }
        if self.may_probe.remove(&(from, flow.remote)) {
            self.allow_probe(to, flow);
        }
    }

    pub fn forget_senders_at(&mut self, dispatcher: usize) {
        self.senders.retain(|(other, _)| *other != dispatcher);
    }
}

impl World {
    pub fn check_site_lamps(&mut self) {
        let result = self.site.phones.iter().try_for_each(|phone| self.check_lamps_of(phone));
        self.report_check(result);
        if self.shape.has_phone_models {
            let result = self.site.troubled_phones().try_for_each(|number| self.check_reachable(number));
            self.report_check(result);
        }
    }

    /// Checks a message at the moment at which a dispatcher sends it.
    pub fn check_sent_to_site(&mut self, dispatcher: usize, flow: &Flow, message: &Message) -> Check {
        if !message.is_request() {
            return Ok(());
        }
        let flows = &mut self.invariants.flows;
        let way = (dispatcher, flow.remote);
        let size = message.bytes().len();
        let detail = || format!("{size} bytes to {way:?}: {}", names::summary(message));
        if message.method() != Method::Options {
            if !flows.senders.contains(&way) {
                return Rule::OnlyProvenFlows.broken("a NOTIFY takes a way that no phone has used", detail());
            }
            if size > LARGE_NOTIFY {
                flows.allow_probe(dispatcher, flow);
            }
            return Ok(());
        }
        if flows.is_quiet || self.site.is_healthy(flow) {
            return Rule::KeepAliveIsFree.broken("a healthy phone is probed", detail());
        }
        if !flows.may_probe.remove(&way) || size > MAX_PROBE {
            return Rule::OnlyProvenFlows.broken("a probe is large or has no cause", detail());
        }
        Ok(())
    }

    pub(super) fn check_site_entry(&self, entry: &Entry) -> Check {
        if self.invariants.flows.is_quiet {
            let command = log::read(&entry.commands[0].command);
            return Rule::KeepAliveIsFree.broken("a quiet site causes a log entry", format!("{command:?}"));
        }
        Ok(())
    }

    /// Waits until the lamps of all phones had to be right, and then continues with the end of the run.
    pub fn await_open_ways(&mut self) {
        let within = RIGHT_WITHIN + self.invariants.flows.transfer_time;
        let is_due = |phone: &SitePhone| phone.open_since.is_some_and(|since| since + within < self.now);
        if self.now <= self.faults.end + within || !self.site.phones.iter().all(is_due) {
            assert!(self.now < self.faults.end + 60_000, "each phone registers or sends a keep-alive");
            return self.after(200, World::await_open_ways);
        }
        self.check_site_lamps();
        // The end of a connection shows only after the grace, and a NOTIFY in that time would hide a wrong finding.
        let awaits_grace = self.shape.has_phone_models && self.flow_case().access == Access::Tcp;
        if awaits_grace {
            self.after(DEAD_WITHIN + RIGHT_WITHIN, World::change_lamps_last);
        } else {
            self.change_lamps_last();
        }
    }

    fn change_lamps_last(&mut self) {
        self.change_all_lamps();
        self.after(RIGHT_WITHIN + self.invariants.flows.transfer_time + RECORDED_WITHIN, World::begin_quiet);
    }

    fn begin_quiet(&mut self) {
        // A reboot leaves the subscriptions behind that the quota has room for, and their retries may cause log entries. So do the
        // subscriptions that return to a manager.
        let has_restarted = self.flow_case().fault == FlowFault::Reboot || self.phone_model().gives_up;
        if !has_restarted && self.flow_case().fault != FlowFault::Takeover {
            self.seen.count(Seen::SiteQuiet);
            self.invariants.flows.is_quiet = true;
        }
        (0..self.site.phones.len()).for_each(|number| self.keep_site_phone_alive(number));
        self.after(QUIET, |world| world.invariants.is_settled = true);
    }

    fn check_reachable(&mut self, number: usize) -> Check {
        let dispatcher = self.dispatcher_of(number);
        let phone = &self.site.phones[number];
        let user = PresentityKey::restored(&format!("{}@{}", phone.user, names::DOMAIN));
        let is_reachable = self.groups[self.topology.group_of(&user)].committed.has_phones(&user);
        if let Some(since) = phone.unreached_since {
            if self.now < since + DEAD_WITHIN {
                return Ok(());
            }
            self.seen.count(Seen::OfflineAfterFailedConnect);
            // The log has the REGISTER of a phone that is back before the phone has the response.
            if is_reachable && !self.is_site_phone_registering(number) {
                return Rule::AnsweringIsReachable.broken("a phone that is gone is reachable", &phone.user);
            }
            return Ok(());
        }
        let is_long_ago =
            |since: u64| since.max(self.invariants.flows.served_since) + RIGHT_WITHIN < self.now;
        let has_connection = self.network.is_open(&phone.flow, dispatcher);
        // Only the dispatcher of the binding can revive it.
        let listens =
            phone.answered_at_contact.is_some_and(|(at, since)| at == dispatcher && is_long_ago(since));
        if !phone.open_since.is_some_and(is_long_ago) || !(has_connection || listens) {
            return Ok(());
        }
        if !has_connection && phone.last_traffic + DEAD_WITHIN < self.now {
            self.seen.count(Seen::ReachableWithoutConnection);
        }
        if !is_reachable {
            return Rule::AnsweringIsReachable.broken("a phone that answers is offline", &phone.user);
        }
        Ok(())
    }

    fn check_lamps_of(&self, phone: &SitePhone) -> Check {
        let transfer_time =
            if self.site.is_healthy(&phone.flow) { 0 } else { self.invariants.flows.transfer_time };
        let is_overdue = |since: u64| {
            since.max(self.invariants.flows.served_since) + RIGHT_WITHIN + transfer_time < self.now
        };
        let Some(open_since) = phone.open_since.filter(|since| is_overdue(*since)) else { return Ok(()) };
        for (colleague, lamp) in phone.keys.iter().zip(&phone.lamps) {
            let due = self.site.colleagues[*colleague].notes.iter().rfind(|(at, _)| is_overdue(*at));
            if let Some((at, marker)) = due.filter(|(_, marker)| *lamp < Some(*marker)) {
                let detail = format!(
                    "{} is reachable since {open_since}, and shows {lamp:?} for {marker} of {at}",
                    phone.user
                );
                return Rule::LampIsPrompt.broken("a lamp is outdated", detail);
            }
        }
        Ok(())
    }
}
