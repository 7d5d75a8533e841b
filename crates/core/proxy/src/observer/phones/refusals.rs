//! Ends the vouch of a phone whose password the PBX refuses.
//!
//! The binding stays, because the PBX too keeps it until it expires, and sends calls to it.

use sip::{Message, digest};

use super::{BindingKey, OpenRegister, Phones};
use crate::upstream::passwords::refuses_password;

/// A challenge has a nonce for each algorithm at most.
const MAX_NONCES: usize = 4;

impl Phones {
    /// Handles a 401, 403 or 407 to a REGISTER with the flow, the user and the Contact of `key`.
    pub(super) fn handle_refusal(&mut self, key: &BindingKey, request: &OpenRegister, response: &Message) {
        let Some(binding) = self.known.get_mut(key).filter(|binding| binding.vouch.is_some()) else { return };
        // The Via chooses the port of the flow, so another device behind the phone's router could name that flow.
        if request.source != binding.source && response.call_id() != binding.call_id {
            return;
        }
        // Only the answer to the last challenge tests the password. Some PBXs refuse an old nonce without calling it stale.
        let answers_challenge = request.nonce.is_some_and(|nonce| binding.nonces.contains(&nonce));
        if answers_challenge && refuses_password(response) {
            binding.vouch = None;
            binding.nonces = Vec::new();
            // The managers would take a report with the same CSeq for a copy. The challenged REGISTER has used the next number, so no later
            // report of the phone has it.
            binding.cseq = binding.cseq.saturating_add(1);
            self.changed.insert(key.clone());
        } else {
            let nonces = digest::issued_nonces(response).take(MAX_NONCES);
            binding.nonces = nonces.map(|(_, nonce)| placement::hash(nonce.as_bytes())).collect();
        }
    }
}

#[cfg(test)]
mod tests {
    use placement::PresentityKey;
    use sip::control::PbxVouch;
    use sip::{Instant, MessageLimits, Transport};

    use super::*;
    use crate::branch::Key;
    use crate::local_addresses::Flow;
    use crate::observer::report::ObservedChange;
    use crate::settings::ProxyLimits;

    const DESK: &str = "192.0.2.7:5062";
    const NEIGHBOUR: &str = "192.0.2.7:6000";
    const CHALLENGE: &str = "401 x\nWWW-Authenticate: Digest realm=\"pbx\", nonce=\"new\"";
    const STALE: &str = "401 x\nWWW-Authenticate: Digest realm=\"pbx\", nonce=\"newer\", stale=true";

    #[test]
    fn a_vouch_ends_only_if_the_pbx_refuses_the_answer_of_that_phone_to_its_last_challenge() {
        for (case, source, flow, nonce, response, ends) in [
            ("Asterisk refuses the password", DESK, DESK, "new", CHALLENGE, true),
            ("FreeSWITCH refuses the password", DESK, DESK, "new", "403 x", true),
            ("the nonce has expired", DESK, DESK, "new", STALE, false),
            ("the phone has used an old nonce", DESK, DESK, "old", CHALLENGE, false),
            ("the PBX fails", DESK, DESK, "new", "500 x", false),
            ("a stranger has a wrong password", NEIGHBOUR, NEIGHBOUR, "new", CHALLENGE, false),
            ("a stranger names the port of the phone", NEIGHBOUR, DESK, "new", CHALLENGE, false),
        ] {
            let mut phones = Phones::new(&ProxyLimits::default());
            let accepted =
                register(&mut phones, [DESK, DESK], "first", "old", "200 OK\nContact: <sip:101@desk>");
            assert_eq!(accepted, Some(true));

            let challenged = register(&mut phones, [source, flow], "second", "", CHALLENGE);
            let refused = register(&mut phones, [source, flow], "second", nonce, response);

            assert_eq!((challenged, refused), (None, ends.then_some(false)), "{case}");
        }
    }

    /// Returns whether the reported binding has a vouch, if there is a report.
    fn register(
        phones: &mut Phones,
        [source, flow]: [&str; 2],
        call_id: &str,
        nonce: &str,
        response: &str,
    ) -> Option<bool> {
        let parse = |text: String| {
            Message::parse(text.replace('\n', "\r\n").into(), &MessageLimits::default()).unwrap()
        };
        let head = format!("To: <sip:101@lab.test>\nCall-ID: {call_id}\nCSeq: 1 REGISTER\n");
        let request = parse(format!(
            "REGISTER sip:lab.test SIP/2.0\n{head}Contact: <sip:101@desk>\n\
             Authorization: Digest username=\"101\", realm=\"pbx\", nonce=\"{nonce}\", uri=\"sip:lab.test\", response=\"0\"\n\n"
        ));
        let flow =
            Flow { transport: Transport::Udp, listener: 0, remote: flow.parse().unwrap(), connection: 0 };

        phones.asked(Key(7), &request, source.parse().unwrap());
        phones.accepted(
            Key(7),
            PresentityKey::restored("101@lab.test"),
            None,
            Some(PbxVouch { nonce: 7, flaw: None }),
        );
        phones.answered(Key(7), &parse(format!("SIP/2.0 {response}\n{head}\n")), &flow, true, Instant(0));

        match phones.poll_report(Key(8), Instant(0))?.change {
            ObservedChange::Binding { vouch, expires, .. } if !expires.is_zero() => Some(vouch.is_some()),
            other => panic!("the binding stays: {other:?}"),
        }
    }
}
