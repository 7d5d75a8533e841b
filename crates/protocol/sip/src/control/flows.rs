//! What dispatchers and managers exchange about the flows of phones.
//!
//! A dispatcher sees the signs of life of a phone, and the owners of its subscriptions know whether NOTIFYs wait for the phone. So each
//! dispatcher reports its signs to all managers, and a manager that wants to know more asks for a probe. A lost report needs no repair,
//! because the phone's next keep-alive causes another one.
//!
//! A report is an ACK: it gets no response, and a process of 0.4.0 ignores it. Its body has for each sign a byte for the kind, four bytes
//! for the user, a byte for the length of the flow, and the flow as in its token.

use std::net::SocketAddr;

use bytes::Bytes;

use crate::{FlowToken, Message, Method, RequestWriter, Secret, Uri, equal_in_constant_time, hex};

/// The signs of some flows at one dispatcher.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlowReport {
    /// The inner address of the dispatcher.
    pub dispatcher: SocketAddr,
    pub signs: Vec<(FlowToken, FlowSign)>,
}

/// What has happened on a flow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FlowSign {
    /// A request of this user was accepted; see [`FlowSign::user`].
    Authenticated(u32),
    /// A request or a keep-alive has arrived. Over UDP its source may be forged.
    Heard,
    /// The phone has answered a probe, so datagrams pass in both directions.
    Answered,
    /// The connection ended at least [`crate::transaction::SLOW`] ago. Connection 0 stands for one that has carried the NOTIFYs of earlier
    /// connections of its host.
    Disconnected,
    /// From a manager: the dispatcher is to send a probe.
    ProbeWanted,
}

/// In the 503 with which a dispatcher refuses a NOTIFY, because the connection of the phone has a long queue.
pub const BUSY_CONNECTION: &str = "Vedette-Busy";
const SIGNATURE: &str = "Vedette-Flows";
/// With IPv6 addresses such a message has 51 KB, and a manager accepts 64 KB.
const SIGNS_PER_MESSAGE: usize = 1_000;

impl FlowReport {
    /// Returns the messages of the report. `via` is the sender's.
    pub fn write(&self, via: &str, key: &Secret) -> Vec<Bytes> {
        let target = format!("sip:{}", self.dispatcher);
        let party = format!("<{target}>;tag=flows");
        let message = |signs: &[(FlowToken, FlowSign)]| {
            let mut body = Vec::new();
            for (flow, sign) in signs {
                sign.write(flow, &mut body);
            }
            RequestWriter::new("ACK", &target)
                .header("Via", via)
                .header("From", &party)
                .header("To", &party)
                .header("Call-ID", "flows")
                .header("CSeq", "1 ACK")
                .header(SIGNATURE, hex(&key.sign(&[target.as_bytes(), &body])))
                .body("application/octet-stream", &body)
                .finish()
        };
        self.signs.chunks(SIGNS_PER_MESSAGE).map(message).collect()
    }

    /// Returns the signs of each way; see [`FlowToken::way`]. A dispatcher sorts its signs, and leaves out the ports of connections.
    pub fn by_way(&self) -> impl Iterator<Item = &[(FlowToken, FlowSign)]> {
        let way = |flow: &FlowToken| FlowToken { connection: 0, ..*flow };
        self.signs.chunk_by(move |(one, _), (next, _)| way(one) == way(next))
    }

    /// Returns whether a message looks like a report. Its signature is not checked.
    pub fn is(message: &Message) -> bool {
        message.method() == Method::Ack && message.extension(SIGNATURE).is_some()
    }

    /// Returns `None` unless the message is a report that is signed with `key`.
    pub fn of(message: &Message, key: &Secret) -> Option<FlowReport> {
        if !FlowReport::is(message) {
            return None;
        }
        let signature = message.extension(SIGNATURE)?;
        let target = message.request_uri();
        let body = message.body();
        let mut expected = key.keys().map(|key| hex(&key.sign(&[target.as_bytes(), &body])));
        expected.find(|expected| equal_in_constant_time(expected.as_bytes(), signature))?;

        let mut signs = Vec::new();
        let mut rest = &body[..];
        while let Some((&[kind, user @ .., length], behind)) = rest.split_first_chunk::<6>() {
            let flow;
            (flow, rest) = behind.split_at_checked(length.into())?;
            // Skip an unknown sign, so that a later release can add one.
            signs.extend(FlowToken::of(flow).zip(FlowSign::of(kind, u32::from_be_bytes(user))));
        }
        Some(FlowReport { dispatcher: Uri::parse(target).ok()?.socket_addr()?, signs })
    }
}

impl FlowSign {
    /// Returns a hash (FNV-1a) of the user and the domain in the URI of From.
    pub fn user(uri: &str) -> u32 {
        let behind_scheme = uri.split_once(':').map_or(uri, |(_, rest)| rest);
        let user = behind_scheme.bytes().take_while(|byte| !b":;".contains(byte));
        user.fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
    }

    fn write(self, flow: &FlowToken, body: &mut Vec<u8>) {
        let (kind, user) = match self {
            FlowSign::Authenticated(user) => (b'u', user),
            FlowSign::Heard => (b'h', 0),
            FlowSign::Answered => (b'a', 0),
            FlowSign::Disconnected => (b'd', 0),
            FlowSign::ProbeWanted => (b'p', 0),
        };
        body.push(kind);
        body.extend_from_slice(&user.to_be_bytes());
        let length_at = body.len();
        body.push(0);
        flow.write(body);
        body[length_at] = (body.len() - length_at - 1) as u8;
    }

    fn of(kind: u8, user: u32) -> Option<FlowSign> {
        Some(match kind {
            b'u' => FlowSign::Authenticated(user),
            b'h' => FlowSign::Heard,
            b'a' => FlowSign::Answered,
            b'd' => FlowSign::Disconnected,
            b'p' => FlowSign::ProbeWanted,
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MessageLimits, Transport};

    const VIA: &str = "SIP/2.0/TCP 10.0.0.1:7000;branch=z9hG4bKflows";

    #[test]
    fn a_long_report_is_read_from_messages_that_a_manager_accepts() {
        let report = report(2_500);

        let messages = report.write(VIA, &Secret::new("lab"));

        assert!(messages.iter().all(|message| message.len() < 65_535));
        let parts = messages.into_iter().map(|bytes| FlowReport::of(&parse(bytes), &Secret::new("lab")));
        let signs: Vec<_> = parts.flat_map(|part| part.unwrap().signs).collect();
        assert_eq!(signs, report.signs);
    }

    #[test]
    fn a_changed_report_and_one_with_another_key_are_not_read() {
        let key = Secret::new("lab");
        let bytes = report(1).write(VIA, &key).remove(0);
        let mut other_flow = bytes.to_vec();
        *other_flow.last_mut().unwrap() ^= 1;
        let other_dispatcher = [b"ACK sip:2", &bytes[9..]].concat();

        assert_eq!(FlowReport::of(&parse(bytes.clone()), &key), Some(report(1)));
        assert_eq!(FlowReport::of(&parse(bytes), &Secret::new("other")), None);
        assert_eq!(FlowReport::of(&parse(other_flow.into()), &key), None);
        assert_eq!(FlowReport::of(&parse(other_dispatcher.into()), &key), None);
    }

    #[test]
    fn a_user_is_the_same_with_any_scheme_and_port_but_not_in_another_domain() {
        assert_eq!(FlowSign::user("sip:201@lab.test"), FlowSign::user("sips:201@lab.test:5061"));
        assert_ne!(FlowSign::user("sip:201@lab.test"), FlowSign::user("sip:201@other.test"));
    }

    fn report(count: u32) -> FlowReport {
        use FlowSign::*;
        let address = "[2001:db8::1]:5060".parse().unwrap();
        let sign = |number: u32| {
            let connection = u64::from(number) + 1;
            let flow =
                FlowToken { transport: Transport::Tls, listener: address, remote: address, connection };
            (flow, [Authenticated(number), Heard, Answered, Disconnected, ProbeWanted][number as usize % 5])
        };
        FlowReport { dispatcher: "10.0.0.1:7000".parse().unwrap(), signs: (0..count).map(sign).collect() }
    }

    fn parse(bytes: Bytes) -> Message {
        Message::parse(bytes, &MessageLimits::default()).unwrap()
    }
}
