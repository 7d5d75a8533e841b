//! Flow tokens: the signed flow between a phone and a dispatcher (in the spirit of RFC 5626 §5.2).
//!
//! A dispatcher writes the token into the user part of its inner Record-Route URI, and a manager returns it in the Route of
//! a NOTIFY. Any dispatcher reads from it the socket and address, or the connection, of the phone. The signature prevents
//! that a client directs NOTIFYs to another host.
//!
//! Layout: a kind byte (transport, address families), listener, remote, connection if not 0, then 10
//! bytes of signature; base64url without padding, which a user part carries unescaped.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use crate::secret::Secret;
use crate::transport::Transport;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FlowToken {
    pub transport: Transport,
    /// The local address that the phone sent to.
    pub listener: SocketAddr,
    pub remote: SocketAddr,
    /// The number of the connection at the dispatcher; 0 for UDP.
    pub connection: u64,
}

const SIGNATURE: usize = 10;
const LISTENER_IS_IPV6: u8 = 0x10;
const REMOTE_IS_IPV6: u8 = 0x20;
const HAS_CONNECTION: u8 = 0x40;
const TRANSPORT: u8 = 0x0f;

impl FlowToken {
    pub fn seal(&self, key: &Secret) -> String {
        // Two IPv6 addresses with their ports, the connection and the signature.
        let mut token = Vec::with_capacity(64 + SIGNATURE);
        self.write(&mut token);
        let signature = key.sign(&[&token]);
        token.extend_from_slice(&signature[..SIGNATURE]);
        URL_SAFE_NO_PAD.encode(token)
    }

    /// Verifies and decodes a token. Returns `None` if it was not signed with `key`.
    pub fn open(token: &str, key: &Secret) -> Option<FlowToken> {
        let mut room = [0; ROOM];
        let (signed, signature) = decoded(token, &mut room)?;
        match key.has_signed(&[signed], signature) {
            true => FlowToken::of(signed),
            false => None,
        }
    }

    /// Signs a token again if it was signed with a secret that has been replaced since. The old signature is not checked, so
    /// `token` must have been verified before.
    pub fn resealed(token: &str, key: &Secret) -> Option<String> {
        let mut room = [0; ROOM];
        let (signed, signature) = decoded(token, &mut room)?;
        if key.sign(&[signed])[..SIGNATURE] == signature[..] {
            return None;
        }
        FlowToken::of(signed).map(|flow| flow.seal(key))
    }

    /// Decodes a token without checking its signature. `token` must have been verified before.
    pub fn read(token: &str) -> Option<FlowToken> {
        let mut room = [0; ROOM];
        let (signed, _) = decoded(token, &mut room)?;
        FlowToken::of(signed)
    }

    /// Returns whether both flows lead to the same socket of a phone. A datagram may arrive at the listener of any dispatcher.
    pub fn has_socket_of(&self, other: &FlowToken) -> bool {
        if self.transport.reliable() || other.transport.reliable() {
            return self == other;
        }
        // A dual-stack socket reports IPv4 sources as mapped addresses.
        self.remote.ip().to_canonical() == other.remote.ip().to_canonical()
            && self.remote.port() == other.remote.port()
    }

    /// Returns a hash of the address from which the signs of life of this flow come. Over UDP that is the phone's socket at one listener.
    /// Over connections it is the host, because a proxy that has restarted returns on another connection. The hash is valid only in this process.
    pub fn way(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.remote.ip().to_canonical().hash(&mut hasher);
        if !self.transport.reliable() {
            (self.remote.port(), self.listener).hash(&mut hasher);
        }
        hasher.finish()
    }

    /// Appends the part of a token that is signed.
    pub(crate) fn write(&self, bytes: &mut Vec<u8>) {
        bytes.push(self.kind());
        put_address(bytes, self.listener);
        put_address(bytes, self.remote);
        if self.connection != 0 {
            bytes.extend_from_slice(&self.connection.to_be_bytes());
        }
    }

    pub(crate) fn of(signed: &[u8]) -> Option<FlowToken> {
        let (&kind, mut rest) = signed.split_first()?;
        let flow = FlowToken {
            transport: *Transport::ALL.get(usize::from(kind & TRANSPORT))?,
            listener: take_address(&mut rest, kind & LISTENER_IS_IPV6 != 0)?,
            remote: take_address(&mut rest, kind & REMOTE_IS_IPV6 != 0)?,
            connection: match kind & HAS_CONNECTION {
                0 => 0,
                _ => u64::from_be_bytes(*take(&mut rest)?),
            },
        };
        rest.is_empty().then_some(flow)
    }

    fn kind(&self) -> u8 {
        let flag = |set: bool, bit: u8| if set { bit } else { 0 };
        self.transport as u8
            | flag(self.listener.is_ipv6(), LISTENER_IS_IPV6)
            | flag(self.remote.is_ipv6(), REMOTE_IS_IPV6)
            | flag(self.connection != 0, HAS_CONNECTION)
    }
}

/// More bytes than the longest token needs.
const ROOM: usize = 64;

/// Returns the signed part and the signature.
fn decoded<'a>(token: &str, room: &'a mut [u8; ROOM]) -> Option<(&'a [u8], &'a [u8; SIGNATURE])> {
    let length = URL_SAFE_NO_PAD.decode_slice(token, room).ok()?;
    room[..length].split_last_chunk()
}

fn put_address(token: &mut Vec<u8>, address: SocketAddr) {
    match address.ip() {
        IpAddr::V4(ip) => token.extend_from_slice(&ip.octets()),
        IpAddr::V6(ip) => token.extend_from_slice(&ip.octets()),
    }
    token.extend_from_slice(&address.port().to_be_bytes());
}

fn take_address(rest: &mut &[u8], ipv6: bool) -> Option<SocketAddr> {
    let ip = match ipv6 {
        true => IpAddr::V6(Ipv6Addr::from(*take::<16>(rest)?)),
        false => IpAddr::V4(Ipv4Addr::from(*take::<4>(rest)?)),
    };
    Some(SocketAddr::new(ip, u16::from_be_bytes(*take(rest)?)))
}

fn take<'a, const N: usize>(rest: &mut &'a [u8]) -> Option<&'a [u8; N]> {
    let (first, behind) = rest.split_first_chunk()?;
    *rest = behind;
    Some(first)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flow(listener: &str, remote: &str, connection: u64) -> FlowToken {
        let transport = if connection == 0 { Transport::Udp } else { Transport::Wss };
        let [listener, remote] = [listener, remote].map(|text| text.parse().unwrap());
        FlowToken { transport, listener, remote, connection }
    }

    #[test]
    fn a_token_opens_to_the_flow_it_was_sealed_from() {
        let key = Secret::new("lab").derive("flow");
        let flows = [
            flow("192.0.2.1:5060", "198.51.100.7:40000", 0),
            flow("[2001:db8::1]:443", "198.51.100.7:40000", u64::MAX),
            flow("192.0.2.1:5060", "[2001:db8::2]:1", 7),
            flow("[2001:db8::1]:443", "[2001:db8::2]:40000", u64::MAX),
        ];

        for flow in flows {
            assert_eq!(FlowToken::open(&flow.seal(&key), &key), Some(flow));
        }
    }

    #[test]
    fn only_a_token_of_a_replaced_secret_is_resealed() {
        let (old, new) = (Secret::new("old"), Secret::new("new"));
        let flow = flow("192.0.2.1:5060", "198.51.100.7:40000", 7);

        assert_eq!(FlowToken::resealed(&flow.seal(&old), &new), Some(flow.seal(&new)));
        assert_eq!(
            FlowToken::resealed(&flow.seal(&old), &new.clone().accepting(["old"])),
            Some(flow.seal(&new))
        );
        assert_eq!(FlowToken::resealed(&flow.seal(&new), &new.accepting(["old"])), None);
        assert_eq!(FlowToken::resealed("alice", &old), None);
    }

    #[test]
    fn a_token_needs_no_escape_in_a_user_part() {
        let token = flow("[2001:db8::1]:443", "[2001:db8::2]:1", 7).seal(&Secret::new("lab"));

        assert!(token.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)));
    }

    #[test]
    fn a_token_with_any_other_byte_or_another_key_does_not_open() {
        let key = Secret::new("lab");
        let token = flow("192.0.2.1:5060", "198.51.100.7:40000", 7).seal(&key);

        for at in 0..token.len() {
            let mut forged = token.clone().into_bytes();
            forged[at] = if forged[at] == b'A' { b'B' } else { b'A' };
            assert_eq!(FlowToken::open(std::str::from_utf8(&forged).unwrap(), &key), None);
        }
        assert_eq!(FlowToken::open(&token, &Secret::new("other")), None);
        for foreign in ["", "AAAA", "alice", "!", &token[..token.len() - 2]] {
            assert_eq!(FlowToken::open(foreign, &key), None);
        }
    }
}
