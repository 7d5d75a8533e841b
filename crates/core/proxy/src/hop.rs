//! The hop between two dispatchers.
//!
//! A message may arrive at any dispatcher, but only one has the connection of a phone, and only one the state of a transaction. So a
//! dispatcher names itself in the parameter `at` of the Via, Path and Record-Route that it writes, encrypted and signed. Another
//! dispatcher then sends the message to its inner address, in a signed envelope:
//!
//! * a request, ready for the phone, with the flow of that phone. If the sender is connected to that phone's proxy, it asks to get the
//!   request back in case that flow has ended. Dispatchers of 0.5.0 neither ask for that nor do it;
//! * a response, as it was received, with the flow that it came over;
//! * a response, ready for its flow, back to the dispatcher that received it, if the address of that flow has moved there. Dispatchers of
//!   0.3.0 do not name themselves in their envelopes, and so get no such response.
//!
//! The envelope has no Via, so it gets no response, and a dispatcher of an older release drops it.

use std::net::SocketAddr;

use bytes::Bytes;
use sip::header::via::BRANCH_COOKIE;
use sip::{FlowToken, Message, Method, Params, RequestWriter, Secret, Uri, hex};

use crate::branch::{ManagerVia, OuterBranches};

/// The flow of a phone, which may be at another dispatcher.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PhoneFlow {
    pub token: FlowToken,
    /// The inner address of the dispatcher that wrote the token; `None` for this one, or one of an older release.
    pub dispatcher: Option<SocketAddr>,
}

/// Names dispatchers, and writes and opens envelopes.
pub struct Hops {
    inner: SocketAddr,
    /// The parameter that names this dispatcher.
    own: String,
    names: OuterBranches,
    envelope_key: Secret,
}

const PARAMETER: &str = "at";
const READY: &str = ";ready";
const RETURNABLE: &str = ";returnable";
const METHOD: &str = "HOP";
const SIGNATURE: &str = "Vedette-Signature";

impl Hops {
    pub fn new(secret: &Secret, inner: SocketAddr) -> Hops {
        let names = OuterBranches::new(&secret.derive("dispatcher"));
        Hops { inner, own: parameter(&names, inner), names, envelope_key: secret.derive("hop") }
    }

    /// Returns the parameter, with its semicolon, that names this dispatcher.
    pub fn own_parameter(&self) -> &str {
        &self.own
    }

    /// Returns the parameter that names the dispatcher of a phone.
    pub fn parameter_of(&self, phone: &PhoneFlow) -> String {
        phone.dispatcher.map_or_else(|| self.own.clone(), |address| parameter(&self.names, address))
    }

    /// Returns whether a Route names any dispatcher.
    pub fn is_named(params: Params<'_>) -> bool {
        params.get(PARAMETER).is_some()
    }

    /// Returns the inner address in the parameters of a Via or a Route if it is that of another dispatcher.
    pub fn other(&self, params: Params<'_>) -> Option<SocketAddr> {
        let name = params.get(PARAMETER).flatten().filter(|name| !self.own.ends_with(name))?;
        let ManagerVia { address, .. } = self.names.open(&[BRANCH_COOKIE, name].concat())?;
        (address != self.inner).then_some(address)
    }

    pub fn wrap(&self, flow: &FlowToken, message: &[u8]) -> Bytes {
        self.envelope(flow, &self.own, message)
    }

    /// Wraps a request that the other dispatcher sends back if the flow has ended and has no lasting replacement there.
    pub fn wrap_returnable(&self, flow: &FlowToken, request: &[u8]) -> Bytes {
        self.envelope(flow, &[&self.own, RETURNABLE].concat(), request)
    }

    /// Wraps a response that the other dispatcher sends over the flow as it is.
    pub fn wrap_ready_response(&self, flow: &FlowToken, response: &[u8]) -> Bytes {
        self.envelope(flow, READY, response)
    }

    fn envelope(&self, flow: &FlowToken, parameter: &str, message: &[u8]) -> Bytes {
        let target = format!("sip:{}@flow.invalid{parameter}", flow.seal(&self.envelope_key));
        RequestWriter::new(METHOD, &target)
            .header(SIGNATURE, hex(&self.envelope_key.sign(&[target.as_bytes(), message])))
            .body("message/sip", message)
            .finish()
    }

    pub fn is_envelope(request: &Message) -> bool {
        request.method() == Method::Other && request.method_text() == METHOD
    }

    pub fn has_ready_response(envelope: &Message) -> bool {
        envelope.request_uri().ends_with(READY)
    }

    pub fn is_returnable(envelope: &Message) -> bool {
        envelope.request_uri().ends_with(RETURNABLE)
    }

    /// Returns the inner address of the other dispatcher that has written an envelope.
    pub fn sender(&self, envelope: &Message) -> Option<SocketAddr> {
        self.other(Uri::parse(envelope.request_uri()).ok()?.params)
    }

    /// Returns the flow and the message of an envelope with a valid signature.
    pub fn open(&self, envelope: &Message) -> Option<(FlowToken, Bytes)> {
        let (target, message) = (envelope.request_uri(), envelope.body());
        let (signature, parts) = (envelope.extension(SIGNATURE)?, [target.as_bytes(), &message]);
        let mut signatures = self.envelope_key.keys().map(|key| hex(&key.sign(&parts)));
        signatures.find(|expected| sip::equal_in_constant_time(expected.as_bytes(), signature))?;
        Some((FlowToken::read(Uri::parse(target).ok()?.user?)?, message.clone()))
    }
}

fn parameter(names: &OuterBranches, address: SocketAddr) -> String {
    let sealed = names.seal(address, "").unwrap_or_default();
    format!(";{PARAMETER}={}", sealed.strip_prefix(BRANCH_COOKIE).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use sip::{MessageLimits, Transport};

    use super::*;

    #[test]
    fn only_a_dispatcher_with_the_secret_reads_the_name_of_another() {
        let (one, other, stranger) = (hops("lab", 1), hops("lab", 2), hops("other", 2));
        let named = Params::new(one.own_parameter());

        assert_eq!(other.other(named), Some(one.inner));
        assert_eq!([one.other(named), stranger.other(named), other.other(Params::new(";at=x"))], [None; 3]);
    }

    #[test]
    fn an_envelope_opens_until_it_is_changed() {
        let address = "192.0.2.1:5060".parse().unwrap();
        let flow = FlowToken { transport: Transport::Tls, listener: address, remote: address, connection: 7 };
        let parse = |bytes: Bytes| Message::parse(bytes, &MessageLimits::default()).unwrap();

        let envelope = hops("lab", 1).wrap(&flow, b"BYE sip:a SIP/2.0\r\n\r\n");

        let changed = String::from_utf8(envelope.to_vec()).unwrap().replace("BYE", "ACK");
        assert_eq!(hops("lab", 2).open(&parse(envelope.clone())).map(|(flow, _)| flow), Some(flow));
        assert_eq!(hops("other", 2).open(&parse(envelope)), None);
        assert_eq!(hops("lab", 2).open(&parse(changed.into())), None);
    }

    fn hops(secret: &str, number: u8) -> Hops {
        Hops::new(&Secret::new(secret), ([10, 0, 0, number], 7000).into())
    }
}
