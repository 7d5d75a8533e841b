//! Connections that managers opened, by the address in the manager's Via.
//!
//! A manager that has just started sends its first NOTIFYs over its own connections, because this dispatcher is not connected to it
//! yet. The responses return over the same connection (RFC 3261 section 18.2.2).

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use parking_lot::Mutex;
use proxy::local_addresses;
use sip::Message;

use crate::outbox::Outbox;

#[derive(Default)]
pub struct InboundLinks(Mutex<HashMap<SocketAddr, Arc<Outbox>>>);

/// A connection that a manager opened; dropping it removes its address.
pub struct InboundLink<'a> {
    inbound_links: &'a InboundLinks,
    ip: IpAddr,
    pub outbox: Arc<Outbox>,
    address: Option<SocketAddr>,
}

impl InboundLinks {
    pub fn connected(&self, ip: IpAddr, outbox: Outbox) -> InboundLink<'_> {
        InboundLink { inbound_links: self, ip: ip.to_canonical(), outbox: Arc::new(outbox), address: None }
    }

    pub fn outbox_for(&self, address: SocketAddr) -> Option<Arc<Outbox>> {
        self.0.lock().get(&address).cloned()
    }
}

impl InboundLink<'_> {
    /// Records the sent-by address of a request. An address of another host is ignored.
    pub fn record_address(&mut self, request: &Message) {
        let sent_by = request.via().ok().map(|via| local_addresses::address_at(&via, self.ip));
        let Some(address) = sent_by.filter(|address| address.ip() == self.ip) else { return };
        if self.address == Some(address) {
            self.inbound_links.0.lock().entry(address).or_insert_with(|| self.outbox.clone());
        } else {
            self.forget();
            self.address = Some(address);
            self.inbound_links.0.lock().insert(address, self.outbox.clone());
        }
    }

    fn forget(&mut self) {
        let Some(address) = self.address.take() else { return };
        let mut inbound_links = self.inbound_links.0.lock();
        // The manager may have another connection by now.
        if inbound_links.get(&address).is_some_and(|outbox| Arc::ptr_eq(outbox, &self.outbox)) {
            inbound_links.remove(&address);
        }
    }
}

impl Drop for InboundLink<'_> {
    fn drop(&mut self) {
        self.forget();
    }
}

#[cfg(test)]
mod tests {
    use sip::MessageLimits;

    use super::*;

    const HERE: &str = "192.0.2.1:5060";
    const THERE: &str = "192.0.2.1:5062";

    #[test]
    fn responses_go_to_the_last_connection_of_a_manager() {
        let inbound_links = InboundLinks::default();
        let mut first = connected(&inbound_links);
        first.record_address(&notify(HERE));
        let mut second = connected(&inbound_links);
        second.record_address(&notify(HERE));

        drop(first);
        let way = inbound_links.outbox_for(address(HERE)).unwrap();
        assert!(Arc::ptr_eq(&way, &second.outbox));

        drop(second);
        assert!(inbound_links.outbox_for(address(HERE)).is_none());
    }

    #[test]
    fn an_older_connection_is_used_again_when_the_last_one_has_closed() {
        let inbound_links = InboundLinks::default();
        let (mut first, mut second) = (connected(&inbound_links), connected(&inbound_links));
        first.record_address(&notify(HERE));
        second.record_address(&notify(HERE));
        drop(second);

        first.record_address(&notify(HERE));

        assert!(inbound_links.outbox_for(address(HERE)).is_some());
    }

    #[test]
    fn a_via_with_the_address_of_another_host_is_ignored() {
        let inbound_links = InboundLinks::default();
        let mut liar = connected(&inbound_links);

        liar.record_address(&notify("192.0.2.99:5060"));

        assert!(inbound_links.outbox_for(address("192.0.2.99:5060")).is_none());
    }

    #[test]
    fn a_connection_has_only_its_last_address() {
        let inbound_links = InboundLinks::default();
        let mut one = connected(&inbound_links);
        one.record_address(&notify(HERE));

        one.record_address(&notify(THERE));

        assert!(inbound_links.outbox_for(address(HERE)).is_none());
        assert!(inbound_links.outbox_for(address(THERE)).is_some());
    }

    fn connected(inbound_links: &InboundLinks) -> InboundLink<'_> {
        inbound_links.connected(address(HERE).ip(), Outbox::new(100))
    }

    fn address(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    fn notify(manager: &str) -> Message {
        let text = format!(
            "NOTIFY sip:a@192.0.2.9 SIP/2.0\r\nVia: SIP/2.0/TCP {manager};branch=z9hG4bK1\r\nFrom: <sip:b@b>;tag=m\r\n\
             To: <sip:a@a>;tag=a\r\nCall-ID: 1\r\nCSeq: 1 NOTIFY\r\nContent-Length: 0\r\n\r\n"
        );
        Message::parse(text.into_bytes().into(), &MessageLimits::default()).unwrap()
    }
}
