//! The branch of a request between phones and the upstream, in both directions.
//!
//! It is derived from the sender's branch (RFC 3261 16.11), so retransmissions have the same branch, and a CANCEL or the ACK of a
//! refusal has that of its INVITE. It also contains, signed, the flow for the response: any dispatcher that shares the listener can
//! return the response without stored state, and a forged response goes nowhere.

use std::hash::{DefaultHasher, Hash, Hasher};

use sip::header::via::BRANCH_COOKIE as COOKIE;
use sip::{FlowToken, Message, Method, Name, Secret};

use crate::branch::Key;
use crate::local_addresses::{Flow, LocalAddresses};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RelayBranch {
    pub key: Key,
    pub towards: Towards,
    /// The position of the next hop in the list of servers; each is a transaction of its own (RFC 3263 4.3).
    pub attempt: u8,
    /// The flow of the request, to which the response is returned.
    pub back: Flow,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Towards {
    Upstream,
    /// From the upstream.
    Phone,
    /// From a phone, in a call without an upstream.
    OtherPhone,
}

impl Towards {
    fn parse(letter: &str) -> Option<Towards> {
        match letter {
            "u" => Some(Towards::Upstream),
            "p" => Some(Towards::Phone),
            "d" => Some(Towards::OtherPhone),
            _ => None,
        }
    }
}

impl RelayBranch {
    pub fn text(&self, local: &LocalAddresses, secret: &Secret) -> String {
        let towards = match self.towards {
            Towards::Upstream => 'u',
            Towards::Phone => 'p',
            Towards::OtherPhone => 'd',
        };
        let back = self.back.token(local).seal(secret);
        format!("{COOKIE}{:032x}.{towards}{:x}.{back}", self.key.0, self.attempt)
    }

    /// Returns `None` for a branch of another element.
    pub fn open(branch: &str, local: &LocalAddresses, secret: &Secret) -> Option<RelayBranch> {
        let (key, rest) = branch.strip_prefix(COOKIE)?.split_once('.')?;
        let (way, token) = rest.split_once('.')?;
        let towards = Towards::parse(way.get(..1)?)?;
        let back = FlowToken::open(token, secret)?;
        let listener = local.listener(back.listener)?;
        // A connection to the upstream may have another transport than the listener.
        let (transport, remote, connection) = (back.transport, back.remote, back.connection);
        Some(RelayBranch {
            key: Key(u128::from_str_radix(key, 16).ok()?),
            towards,
            attempt: u8::from_str_radix(&way[1..], 16).ok()?,
            back: Flow { transport, listener, remote, connection },
        })
    }

    /// Returns the direction of a branch of this form, without checking its signature.
    pub fn direction(branch: &str) -> Option<Towards> {
        let way = branch.strip_prefix(COOKIE)?.split('.').nth(1)?;
        Towards::parse(way.get(..1)?)
    }
}

/// Returns the same key for every retransmission of a request over the same flow, and for its CANCEL and ACK.
pub fn key(request: &Message, flow: &Flow) -> Key {
    let halves = [0u8, 1].map(|half| {
        let mut hasher = DefaultHasher::new();
        half.hash(&mut hasher);
        if let Ok(via) = request.via() {
            (via.branch, via.host, via.port).hash(&mut hasher);
        }
        (flow.listener, flow.remote, flow.connection).hash(&mut hasher);
        (request.request_uri(), request.call_id()).hash(&mut hasher);
        // Without To: the ACK of a refusal has the tag of the refusal.
        request.header(Name::From).hash(&mut hasher);
        let method = match request.method() {
            Method::Ack | Method::Cancel => Method::Invite.as_str(),
            _ => request.method_text(),
        };
        (request.cseq().map(|cseq| cseq.number).ok(), method).hash(&mut hasher);
        // A vouch follows from the request with the key of the 200, so a request with other credentials is no retransmission.
        if request.method() == Method::Register {
            for name in [Name::To, Name::Contact, Name::Authorization, Name::ProxyAuthorization] {
                request.headers(name).for_each(|line| (name, line).hash(&mut hasher));
            }
        }
        u128::from(hasher.finish())
    });
    Key(halves[0] << 64 | halves[1])
}

#[cfg(test)]
mod tests {
    use sip::{MessageLimits, Transport};

    use super::*;
    use crate::local_addresses::ListenerProtocol;

    #[test]
    fn a_branch_contains_the_flow_and_is_accepted_only_with_a_valid_signature() {
        let (local, ours, other) = (local(), Secret::new("ours"), Secret::new("other"));
        let branch = RelayBranch { key: Key(7), towards: Towards::Upstream, attempt: 2, back: phone() };

        let text = branch.text(&local, &ours);

        assert_eq!(RelayBranch::open(&text, &local, &ours), Some(branch));
        assert_eq!(RelayBranch::open(&text, &local, &other), None);
        assert_eq!(RelayBranch::direction(&text), Some(Towards::Upstream));
        assert_eq!(RelayBranch::direction("z9hG4bK00.0.1.2"), None);
    }

    #[test]
    fn a_cancel_and_the_ack_of_a_refusal_have_the_key_of_their_invite() {
        let of = |method: &str, to: &str| key(&request(method, to, "z9hG4bK1"), &phone());

        assert_eq!(of("CANCEL", ""), of("INVITE", ""));
        assert_eq!(of("ACK", ";tag=refused"), of("INVITE", ""));
        assert_ne!(of("MESSAGE", ""), of("INVITE", ""));
        assert_ne!(
            key(&request("ACK", ";tag=t", "z9hG4bK2"), &phone()),
            of("INVITE", ""),
            "that of a 200 is its own"
        );
    }

    fn local() -> LocalAddresses {
        LocalAddresses::new(
            "10.0.0.1:7060".parse().unwrap(),
            &[("192.0.2.1:5060".parse().unwrap(), ListenerProtocol::UdpAndTcp)],
            &[],
        )
    }

    fn phone() -> Flow {
        let remote = "198.51.100.7:40000".parse().unwrap();
        Flow { transport: Transport::Tcp, listener: 0, remote, connection: 77 }
    }

    fn request(method: &str, to: &str, branch: &str) -> Message {
        let text = format!(
            "{method} sip:b@x SIP/2.0\r\nVia: SIP/2.0/TCP h;branch={branch}\r\nFrom: <sip:a@x>;tag=1\r\n\
             To: <sip:b@x>{to}\r\nCall-ID: c\r\nCSeq: 1 {method}\r\n\r\n"
        );
        Message::parse(text.into(), &MessageLimits::default()).unwrap()
    }
}
