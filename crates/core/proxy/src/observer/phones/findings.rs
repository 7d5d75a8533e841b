//! Finds the bindings that have ended without a request of their phone: the upstream does not list them, or their flow is dead.

use std::net::SocketAddr;
use std::time::Duration;

use mutants::{Mutant, broken};
use placement::PresentityKey;
use sip::control::{BindingFinding, StoredBinding};
use sip::transaction::TRANSACTION_LIFETIME;
use sip::{Instant, Transport};

use super::{BindingKey, Phone, Phones};
use crate::branch::Key;
use crate::local_addresses::Flow;
use crate::observer::report::ObservedChange;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FlowState {
    Alive,
    Dead,
    /// Alive again. The managers may not know that yet, so the next REGISTER is reported.
    Revived,
    /// A push wakes the phone (RFC 8599), or the flow is that of a proxy.
    Unneeded,
}

/// The time in which a phone reconnects, or answers a retransmission (Timer F).
const GRACE: Duration = TRANSACTION_LIFETIME;
/// After this time a list may lack a refresh that another dispatcher has not reported.
const MAX_LISTING_AGE: Duration = Duration::from_secs(60);

impl Phones {
    /// Reports the end of a binding that the managers have, if the upstream has sent a list without it after the binding was made.
    pub fn remove_if_unlisted(
        &mut self,
        user: &PresentityKey,
        stored: StoredBinding,
        flow: Flow,
        now: Instant,
    ) {
        let Some(listing) = self.listings.peek(user) else { return };
        let listing_age = now - listing.at;
        if listing_age > MAX_LISTING_AGE || listing.has(&stored.contact) {
            return;
        }
        let key = BindingKey { phone: Phone::of(&flow), user: listing.user.clone(), contact: stored.contact };
        let is_older = match self.known.get(&key).filter(|known| known.cseq >= stored.cseq) {
            Some(known) => known.registered_at <= listing.at,
            None => stored.age > listing_age,
        };
        if is_older {
            self.take(&key);
            self.report_finding(&key, stored.cseq, flow, BindingFinding::Unlisted, now);
        }
    }

    /// Handles the end of a connection. A phone that has answered at its Contact needs no connection, so that end says nothing about it.
    pub fn connection_closed(&mut self, flow: &Flow, now: Instant) {
        for key in self.keys_of(Phone::of(flow)) {
            let listens = self.contact_ports.record_closed(&key, flow);
            if !listens || broken(Mutant::IdleCloseIsDeath) {
                self.suspect(&key, now);
            }
        }
    }

    /// Handles a connection to this address that could not be opened.
    pub fn connecting_failed(&mut self, address: SocketAddr, now: Instant) {
        if broken(Mutant::FailedConnectIgnored) {
            return;
        }
        // An old dialog may cause the attempt while the phone has a newer connection of its own.
        let unconnected = self.contact_ports.at(address).filter(|port| !port.has_connection);
        for key in Vec::from_iter(unconnected.map(|port| port.binding.clone())) {
            self.suspect(&key, now);
        }
    }

    /// Handles OPTIONS for a phone. The response has the same key, and may come from another port.
    pub fn probed(&mut self, probe: Key, flow: &Flow, now: Instant) {
        self.probes.insert(probe, Phone::of(flow));
        for key in self.keys_of(Phone::of(flow)) {
            self.suspect(&key, now);
        }
    }

    pub fn answered_probe(&mut self, probe: Key, from: &Flow, now: Instant) {
        let Some(phone) = self.probes.remove(&probe) else { return };
        self.revive(phone, now);
        self.answered_at_contact(from, now);
    }

    /// Handles a 2xx to a NOTIFY.
    pub fn accepted_notify(&mut self, from: &Flow, now: Instant) {
        if broken(Mutant::AcceptedNotifyIgnored) {
            return;
        }
        self.revive(Phone::of(from), now);
        self.answered_at_contact(from, now);
    }

    /// Revives the bindings whose Contact has the address of this connection, which the dispatcher has then opened.
    fn answered_at_contact(&mut self, from: &Flow, now: Instant) {
        if from.transport != Transport::Tcp {
            return;
        }
        let mut phones = Vec::new();
        for port in self.contact_ports.at(from.remote) {
            port.has_answered = true;
            phones.push(port.binding.phone);
        }
        for phone in phones {
            self.revive(phone, now);
        }
    }

    /// Begins the grace of a binding whose flow may be dead.
    fn suspect(&mut self, key: &BindingKey, now: Instant) {
        let Some(binding) = self.known.get_mut(key) else { return };
        if matches!(binding.flow_state, FlowState::Alive | FlowState::Revived) {
            binding.dead_at.get_or_insert(now + GRACE);
            self.suspected.insert(key.phone);
            self.schedule(key, now);
        }
    }

    /// Ends the grace or the death of the bindings of a phone that has answered.
    fn revive(&mut self, phone: Phone, now: Instant) {
        if !self.suspected.remove(&phone) {
            return;
        }
        for key in self.keys_of(phone) {
            let Some(binding) = self.known.get_mut(&key) else { continue };
            binding.dead_at = None;
            if binding.flow_state == FlowState::Dead {
                self.set_flow_state(&key, FlowState::Revived, now);
            }
            self.schedule(&key, now);
        }
    }

    pub(super) fn set_flow_state(&mut self, key: &BindingKey, state: FlowState, now: Instant) {
        let Some(binding) = self.known.get_mut(key) else { return };
        binding.flow_state = state;
        let cseq = binding.cseq;
        let flow = binding.flow;
        let finding =
            if state == FlowState::Dead { BindingFinding::FlowDead } else { BindingFinding::FlowAlive };
        self.report_finding(key, cseq, flow, finding, now);
    }

    pub(super) fn report_finding(
        &mut self,
        key: &BindingKey,
        cseq: u32,
        phone: Flow,
        finding: BindingFinding,
        now: Instant,
    ) {
        // The finding would take the place of the removal.
        if !self.removals.removes(&(key.user.clone(), key.contact.clone())) {
            self.report_removal(
                key,
                ObservedChange::Finding { contact: key.contact.clone(), cseq, phone, finding },
                now,
            );
        }
    }

    fn keys_of(&self, phone: Phone) -> Vec<BindingKey> {
        self.bindings(phone).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use sip::control::PbxVouch;
    use sip::{Message, MessageLimits};

    use super::*;
    use crate::observer::listing::ListedContacts;
    use crate::registrations::Registrations;
    use crate::settings::ProxyLimits;

    const DESK: &str = "sip:alice@192.0.2.7:5062";
    const LAPTOP: &str = "sip:alice@192.0.2.8:5062";
    /// The port differs from that of the connection.
    const LISTENING: &str = "sip:alice@192.0.2.7:5060;transport=tcp";
    const START: Instant = Instant(1_000);

    #[test]
    fn a_phone_that_answers_no_options_is_dead_after_the_grace_and_alive_with_its_next_answer() {
        let mut phones = registered(DESK, 600, &[DESK]);

        phones.probed(Key(1), &flow(), START);
        phones.answered_probe(Key(1), &flow(), START);
        assert_eq!(finding_at(&mut phones, START + GRACE), None);

        phones.probed(Key(2), &flow(), START + GRACE);
        assert_eq!(finding_at(&mut phones, START + 2 * GRACE), Some(BindingFinding::FlowDead));

        phones.answered_probe(Key(2), &flow(), START + 2 * GRACE);
        assert_eq!(finding_at(&mut phones, START + 2 * GRACE), Some(BindingFinding::FlowAlive));
    }

    #[test]
    fn a_closed_connection_is_dead_unless_a_push_wakes_the_phone() {
        for (contact, finding) in
            [(DESK, Some(BindingFinding::FlowDead)), ("sip:alice@192.0.2.7;pn-prid=1", None)]
        {
            let mut phones = registered(contact, 600, &[contact]);

            phones.connection_closed(&flow(), START);

            assert_eq!(finding_at(&mut phones, START + GRACE / 2), None);
            assert_eq!(finding_at(&mut phones, START + GRACE), finding, "{contact}");
        }
    }

    #[test]
    fn a_phone_that_answers_no_options_is_alive_when_it_accepts_a_notify() {
        let mut phones = registered(DESK, 600, &[DESK]);
        phones.probed(Key(1), &flow(), START);
        assert_eq!(finding_at(&mut phones, START + GRACE), Some(BindingFinding::FlowDead));

        phones.accepted_notify(&flow(), START + GRACE);

        assert_eq!(finding_at(&mut phones, START + GRACE), Some(BindingFinding::FlowAlive));
    }

    #[test]
    fn only_an_answer_at_its_own_contact_revives_a_phone_without_a_connection() {
        let mut phones = registered(LISTENING, 600, &[LISTENING]);
        phones.connection_closed(&flow(), START);
        assert_eq!(finding_at(&mut phones, START + GRACE), Some(BindingFinding::FlowDead));

        for neighbour in ["192.0.2.7:5061", "192.0.2.8:5060"] {
            phones.accepted_notify(&Flow { remote: neighbour.parse().unwrap(), ..opened() }, START + GRACE);
            assert_eq!(finding_at(&mut phones, START + GRACE), None, "{neighbour}");
        }

        phones.accepted_notify(&opened(), START + GRACE);
        assert_eq!(finding_at(&mut phones, START + GRACE), Some(BindingFinding::FlowAlive));
    }

    #[test]
    fn a_phone_that_has_answered_at_its_contact_is_dead_only_if_no_connection_reaches_it() {
        let mut phones = registered(LISTENING, 600, &[LISTENING]);
        phones.accepted_notify(&opened(), START);

        phones.connecting_failed(opened().remote, START);
        assert_eq!(finding_at(&mut phones, START + GRACE), None, "its own connection is open");

        phones.connection_closed(&flow(), START + GRACE);
        phones.connection_closed(&opened(), START + GRACE);
        assert_eq!(finding_at(&mut phones, START + 2 * GRACE), None);

        phones.connecting_failed(opened().remote, START + 2 * GRACE);
        assert_eq!(finding_at(&mut phones, START + 3 * GRACE), Some(BindingFinding::FlowDead));
    }

    #[test]
    fn an_expired_binding_leaves_nothing_behind() {
        let mut phones = registered(LISTENING, 600, &[LISTENING]);
        phones.connection_closed(&flow(), START);

        phones.handle_timeout(START + Duration::from_secs(600));

        assert!(phones.suspected.is_empty());
        assert_eq!(phones.contact_ports.at(opened().remote).count(), 0);
    }

    #[test]
    fn a_binding_ends_only_if_a_complete_and_later_list_lacks_it() {
        let other = "sip:alice@192.0.2.9";
        for (case, expires, listed, age, ends) in [
            ("a log-out leaves no binding", 0, &[][..], 60, true),
            ("a refresh lists other phones", 600, &[DESK, other], 60, true),
            ("the binding is listed", 600, &[DESK, LAPTOP], 60, false),
            ("the binding is newer than the list", 0, &[], 0, false),
            ("the registrar repeats the Contact", 600, &[DESK], 60, false),
            ("the registrar may have rewritten the address", 0, &[other], 60, false),
        ] {
            let mut phones = registered(DESK, expires, listed);
            let stored = StoredBinding {
                age: Duration::from_secs(age),
                cseq: 1,
                token: String::new(),
                contact: LAPTOP.into(),
            };

            phones.remove_if_unlisted(&PresentityKey::restored("alice@lab.test"), stored, flow(), START);

            assert_eq!(finding_at(&mut phones, START), ends.then_some(BindingFinding::Unlisted), "{case}");
        }
    }

    #[test]
    fn a_vouch_that_is_stored_after_its_log_out_is_removed_again() {
        let mut phones = Phones::new(&ProxyLimits::default());
        register(&mut phones, DESK, 600, &[DESK]);
        phones.poll_report(Key(1), START).expect("the vouch");
        register(&mut phones, DESK, 0, &[]);
        phones.poll_report(Key(2), START).expect("the log-out");

        phones.confirmed(Key(2));
        phones.confirmed(Key(1));

        assert_eq!(finding_at(&mut phones, START), Some(BindingFinding::Unlisted));
    }

    fn flow() -> Flow {
        Flow {
            transport: Transport::Tcp,
            listener: 0,
            remote: "192.0.2.7:5062".parse().unwrap(),
            connection: 1,
        }
    }

    /// Returns the connection that the dispatcher has opened to [`LISTENING`].
    fn opened() -> Flow {
        Flow { remote: "192.0.2.7:5060".parse().unwrap(), connection: 2, ..flow() }
    }

    /// Returns the phones after a REGISTER whose report is confirmed.
    fn registered(contact: &str, expires: u32, listed: &[&str]) -> Phones {
        let mut phones = Phones::new(&ProxyLimits::default());
        register(&mut phones, contact, expires, listed);
        phones.poll_report(Key(8), START).expect("the report of the REGISTER");
        phones.confirmed(Key(8));
        phones
    }

    fn register(phones: &mut Phones, contact: &str, expires: u32, listed: &[&str]) {
        let parse = |text: String| {
            Message::parse(text.replace('\n', "\r\n").into(), &MessageLimits::default()).unwrap()
        };
        let head = "Via: SIP/2.0/TCP 192.0.2.7\nTo: <sip:alice@lab.test>\nCall-ID: c\nCSeq: 1 REGISTER\n";
        let request = parse(format!(
            "REGISTER sip:lab.test SIP/2.0\n{head}Contact: <{contact}>\nExpires: {expires}\n\n"
        ));
        let listed: Vec<_> =
            listed.iter().map(|contact| format!("Contact: <{contact}>;expires=600\n")).collect();
        let response = parse(format!("SIP/2.0 200 OK\n{head}{}\n", listed.concat()));
        let mut registrations = Registrations::new(8);
        registrations.ask(Key(7), &request, &flow(), None);
        let asked = registrations.accepted(Key(7), &response).unwrap();

        let vouch = Some(PbxVouch { nonce: 7, flaw: None });
        phones.asked(Key(7), &request, flow().remote);
        phones.accepted(
            Key(7),
            asked.user.clone(),
            ListedContacts::of(&asked, &response, false, START),
            vouch,
        );
        phones.answered(Key(7), &response, &flow(), true, START);
    }

    fn finding_at(phones: &mut Phones, now: Instant) -> Option<BindingFinding> {
        phones.handle_timeout(now);
        let report = phones.poll_report(Key(9), now)?;
        phones.confirmed(Key(9));
        let ObservedChange::Finding { finding, .. } = report.change else { panic!("{report:?}") };
        Some(finding)
    }
}
