//! What managers and dispatchers exchange when a manager subscribes at another server, such as a PBX.
//!
//! The manager names the server in a signed first Route, so the dispatcher keeps no state and resolves no name. The dispatcher
//! removes that Route and adds its public address as Contact. The manager's tag tells any dispatcher where a NOTIFY belongs.

use std::fmt;
use std::net::SocketAddr;

use crate::{Message, Method, Name, NameAddr, Secret, Transport, Uri, equal_in_constant_time, hex};

/// One address of a server at which managers subscribe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteServer {
    pub transport: Transport,
    pub address: SocketAddr,
    /// The host that its TLS certificate must name.
    pub host: String,
}

/// The local tag of a manager's subscription at another server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SubscriberTag {
    /// The rank of the manager, which dispatchers derive from its name.
    pub manager: u64,
    pub group: u32,
    /// The number of the subscription in that group.
    pub number: u64,
    /// Differs from dialog to dialog, and cannot be guessed.
    pub random: u128,
}

/// In the response of a server: the number of the dispatcher's connection on which it arrived.
pub const CONNECTION: &str = "Vedette-Connection";
/// In the response to OPTIONS over UDP: the address from which it came.
pub const SOURCE: &str = "Vedette-Source";
const HOST: &str = "vedette-host";
const TAG_PREFIX: &str = "vs.";

impl RemoteServer {
    /// The purpose for which the key of the methods is derived from the secret.
    pub const KEY: &str = "remote server";

    /// Returns the value of the Route to this server.
    pub fn route(&self, key: &Secret) -> String {
        let RemoteServer { transport, address, host } = self;
        let signature = hex(&key.sign(&[self.signed().as_bytes()]));
        format!("<sip:{signature}@{address};transport={transport};{HOST}={host};lr>")
    }

    /// Returns the server in the first Route of a request, if a manager has signed that Route.
    pub fn of(request: &Message, key: &Secret) -> Option<RemoteServer> {
        let uri = Uri::parse(NameAddr::parse(request.values(Name::Route).next()?)?.uri).ok()?;
        let named = uri.params.get("transport").flatten()?;
        let server = RemoteServer {
            transport: Transport::ALL.into_iter().find(|transport| transport.to_string() == named)?,
            address: uri.socket_addr()?,
            host: uri.params.get(HOST).flatten()?.to_owned(),
        };
        let (signed, signature) = (server.signed(), uri.user?.as_bytes());

        let is_signed = key
            .keys()
            .any(|key| equal_in_constant_time(hex(&key.sign(&[signed.as_bytes()])).as_bytes(), signature));
        is_signed.then_some(server)
    }

    fn signed(&self) -> String {
        format!("{} {} {}", self.transport, self.address, self.host)
    }
}

impl SubscriberTag {
    /// Returns the To-tag of a NOTIFY if it has this form.
    pub fn of(notify: &Message) -> Option<SubscriberTag> {
        if notify.method() != Method::Notify {
            return None;
        }
        let mut parts = notify.to().ok()?.tag()?.strip_prefix(TAG_PREFIX)?.splitn(4, '.');
        let mut next = || u128::from_str_radix(parts.next()?, 16).ok();
        Some(SubscriberTag {
            manager: next()?.try_into().ok()?,
            group: next()?.try_into().ok()?,
            number: next()?.try_into().ok()?,
            random: next()?,
        })
    }
}

impl fmt::Display for SubscriberTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{TAG_PREFIX}{:x}.{:x}.{:x}.{:x}", self.manager, self.group, self.number, self.random)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MessageLimits;

    #[test]
    fn only_a_route_that_a_manager_signed_names_a_server() {
        let secret = Secret::new("ours");
        let server = RemoteServer {
            transport: Transport::Tls,
            address: "[2001:db8::1]:5061".parse().unwrap(),
            host: "pbx.test".into(),
        };
        let read = |route: String| RemoteServer::of(&request(&format!("Route: {route}")), &secret);

        assert_eq!(read(server.route(&secret)).as_ref(), Some(&server));
        assert_eq!(read(server.route(&Secret::new("other"))), None);
        assert_eq!(read(server.route(&secret).replace("5061", "22")), None);
        assert_eq!(read(server.route(&secret).replace("pbx.test", "bank.test")), None);
    }

    #[test]
    fn a_notify_names_the_manager_and_the_group_of_its_subscription() {
        let tag = SubscriberTag { manager: u64::MAX, group: 3, number: 17, random: u128::MAX };
        let read = |tag: &str| SubscriberTag::of(&request(&format!("To: <sip:a@b>;tag={tag}")));

        assert_eq!(read(&tag.to_string()), Some(tag));
        assert_eq!([read("vs.1.2.3"), read("vs.1.fffffffff.3.4"), read("7-abc")], [None; 3]);
    }

    fn request(line: &str) -> Message {
        Message::parse(format!("NOTIFY sip:a@b SIP/2.0\r\n{line}\r\n\r\n").into(), &MessageLimits::default())
            .unwrap()
    }
}
