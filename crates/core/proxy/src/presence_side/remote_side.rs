//! The subscriptions of managers at other servers; see [`sip::remote`].

use std::net::IpAddr;

use bytes::Bytes;
use sip::remote::{CONNECTION, RemoteServer, SOURCE};
use sip::{Edit, Message, Method, Name, Scheme, Transport};

use super::PresenceSide;
use crate::local_addresses::Flow;
use crate::network::Network;
use crate::refusal::ProxyRefusal;

/// The user in the Contact that the server gets.
const CONTACT_USER: &str = "vedette";

impl PresenceSide {
    /// Sends a manager's request to the server in its first Route. The response returns like that of a phone.
    pub fn request_remote(
        &self,
        request: &Message,
        source: IpAddr,
        network: &mut dyn Network,
    ) -> Result<(), ProxyRefusal> {
        let (server, branch) = self.deliverer.to_remote(request, source)?;
        let RemoteServer { transport, address, .. } = server;
        let listener = self.local.listener_for(address, transport).ok_or(ProxyRefusal::FlowFailed)?;
        let contact =
            self.local.flow_route(listener, transport, Scheme::Sip, CONTACT_USER).replace(";lr>", ">");
        let via = self.local.connection_via(listener, transport);
        let mut edit = Edit::new(request).pop_routes(1).pop_via().push_via(&[&via, &branch]);
        // The check of a PBX only queries the bindings (RFC 3261 section 10.2.3). A Contact would add a binding.
        if request.method() != Method::Register {
            edit = edit.append(Name::Contact, contact);
        }
        network.request_remote(listener, &server, edit.finish()).map_err(|_| ProxyRefusal::FlowFailed)
    }

    /// Adds to the response of a server what the manager needs to know about its flow.
    pub(super) fn with_flow(&self, response: Bytes, method: Method, from: &Flow) -> Bytes {
        let (name, value) = match method {
            // A server sends its NOTIFYs over the connection of each dialog's last request, so the manager refreshes all dialogs when the
            // connection is a new one.
            Method::Subscribe => (CONNECTION, from.connection.to_string()),
            // Phones get no response that comes from another address than the server's, and the check of a PBX must say so.
            Method::Options if from.transport == Transport::Udp => (SOURCE, from.remote.to_string()),
            _ => return response,
        };
        let parsed = self.parse(response.clone());
        parsed.map_or(response, |parsed| Edit::new(&parsed).insert(name, value).finish())
    }
}
