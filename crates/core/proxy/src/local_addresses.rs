//! The addresses of this proxy, and the header values that contain them.
//!
//! Several dispatchers may share a public listener, so only the inner address identifies this process. The header values are built
//! once, because formatting them for each message is slow.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use placement::PresentityKey;
use serde::Deserialize;
use sip::control::UdpListeners;
use sip::{FlowToken, NameAddr, Scheme, Transport, Uri, Via};

/// The protocol of a public listener.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ListenerProtocol {
    #[default]
    #[serde(rename = "udp+tcp")]
    UdpAndTcp,
    Tls,
    /// SIP over WebSocket (RFC 7118).
    Ws,
    /// SIP over a secure WebSocket.
    Wss,
}

impl ListenerProtocol {
    /// The last transport is the one over connections.
    pub fn transports(self) -> &'static [Transport] {
        match self {
            ListenerProtocol::UdpAndTcp => &[Transport::Udp, Transport::Tcp],
            ListenerProtocol::Tls => &[Transport::Tls],
            ListenerProtocol::Ws => &[Transport::Ws],
            ListenerProtocol::Wss => &[Transport::Wss],
        }
    }

    pub fn over_tls(self) -> bool {
        matches!(self, ListenerProtocol::Tls | ListenerProtocol::Wss)
    }
}

#[derive(Clone)]
pub struct LocalAddresses {
    inner: SocketAddr,
    inner_via: String,
    /// The rest of the inner Record-Route after the flow token.
    after_token: String,
    listeners: Vec<PublicListener>,
    domains: Vec<String>,
    /// The same in lower case. The settings may have thousands of domains, and each request asks for some.
    configured_domains: BTreeSet<String>,
    /// The domains of the tenants in the directory of people, in lower case. Only the clone in the proxy has these domains.
    added_domains: BTreeSet<String>,
    /// The addresses of the upstreams with one served domain, each with that domain. Only the clone in the proxy has these addresses.
    pbx_addresses: BTreeMap<IpAddr, String>,
    /// The host in the routes of phones, in place of the address of a listener.
    public_name: Option<String>,
}

#[derive(Clone)]
struct PublicListener {
    address: SocketAddr,
    /// Whether this host has the address that the listener is bound to. A virtual address comes and goes. Clones share the flag.
    is_present: Arc<AtomicBool>,
    /// Never empty; the last is the one over connections.
    transports: Vec<TransportNames>,
}

/// The header values of a listener for one of its transports.
#[derive(Clone)]
pub(crate) struct TransportNames {
    transport: Transport,
    via: String,
    /// Offset of the parameters in `via`.
    sent_by: usize,
    record_route: String,
    /// For requests with a sips URI.
    secure_record_route: String,
}

/// The connection or UDP path between a public listener and a phone or server (RFC 5626).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Flow {
    pub transport: Transport,
    /// Position of the public listener.
    pub listener: usize,
    pub remote: SocketAddr,
    /// 0 for UDP.
    pub connection: u64,
}

impl Flow {
    pub fn token(&self, local: &LocalAddresses) -> FlowToken {
        FlowToken {
            transport: self.transport,
            listener: local.listener_address(self.listener),
            remote: self.remote,
            connection: self.connection,
        }
    }
}

impl LocalAddresses {
    /// `inner` and `listeners` are the advertised addresses.
    pub fn new(
        inner: SocketAddr,
        listeners: &[(SocketAddr, ListenerProtocol)],
        domains: &[String],
    ) -> LocalAddresses {
        let listeners: Vec<_> =
            listeners.iter().map(|(address, speaks)| PublicListener::new(*address, *speaks)).collect();
        LocalAddresses {
            inner,
            inner_via: format!("SIP/2.0/TCP {inner};alias;branch="),
            after_token: format!("@{inner};transport=tcp;lr>"),
            listeners,
            domains: domains.to_vec(),
            configured_domains: domains.iter().map(|domain| domain.to_ascii_lowercase()).collect(),
            added_domains: BTreeSet::new(),
            pbx_addresses: BTreeMap::new(),
            public_name: None,
        }
    }

    /// Gives phones a name in place of the listeners' addresses, so that their dialogs outlast an address of a load balancer.
    pub fn with_public_name(mut self, name: Option<String>) -> LocalAddresses {
        for listener in &mut self.listeners {
            for names in &mut listener.transports {
                *names = TransportNames::new(listener.address, names.transport, name.as_deref());
            }
        }
        LocalAddresses { public_name: name, ..self }
    }

    /// Whether a Route or Request-URI contains an address or a domain of this service.
    pub fn is_local(&self, uri: &Uri) -> bool {
        match uri.socket_addr() {
            Some(address) => address == self.inner || self.listener(address).is_some(),
            None => {
                uri.host.eq_ignore_ascii_case(MASKED_HOST)
                    || self.serves(uri.host)
                    || self.has_public_name(uri)
            }
        }
    }

    /// Another port of the same name may be another service.
    fn has_public_name(&self, uri: &Uri) -> bool {
        self.public_name.as_ref().is_some_and(|name| name.eq_ignore_ascii_case(uri.host))
            && self.listeners.iter().any(|listener| listener.address.port() == uri.port.unwrap_or(5060))
    }

    /// Returns the header values for the phone of a token, whose listener may be that of another dispatcher.
    pub(crate) fn names_of(&self, token: &FlowToken) -> TransportNames {
        TransportNames::new(token.listener, token.transport, self.public_name.as_deref())
    }

    pub fn serves(&self, domain: &str) -> bool {
        let domain = lower_case(domain);
        self.configured_domains.contains(&*domain) || self.added_domains.contains(&*domain)
    }

    /// Returns whether the settings name a domain.
    pub(crate) fn is_configured(&self, domain: &str) -> bool {
        self.configured_domains.contains(&*lower_case(domain))
    }

    /// Iterates over the served domains. The domains of the settings come first.
    pub(crate) fn domains(&self) -> impl Iterator<Item = &str> {
        self.domains.iter().chain(&self.added_domains).map(String::as_str)
    }

    pub(crate) fn configured_domains(&self) -> &[String] {
        &self.domains
    }

    pub(crate) fn domain_count(&self) -> usize {
        let only_configured =
            self.configured_domains.iter().filter(|domain| !self.added_domains.contains(*domain));
        only_configured.count() + self.added_domains.len()
    }

    /// Returns the domain for which a host stands: the only domain of the PBX with this address, or else the host itself.
    pub fn domain_named<'a>(&'a self, host: &'a str) -> &'a str {
        let domain = literal(host).and_then(|address| self.pbx_addresses.get(&address));
        domain.filter(|_| !self.serves(host)).map_or(host, String::as_str)
    }

    /// Returns a user as the managers know it; see [`Self::domain_named`].
    pub fn canonical(&self, user: PresentityKey) -> PresentityKey {
        let domain = self.domain_named(user.domain());
        if domain == user.domain() {
            return user;
        }
        let name = user.as_str().strip_suffix(user.domain()).unwrap_or_default();
        PresentityKey::restored(&[name, domain].concat())
    }

    /// Returns the user of a URI as the managers know it.
    pub fn user_of(&self, uri: &str) -> Option<PresentityKey> {
        PresentityKey::of(uri).map(|user| self.canonical(user))
    }

    pub(crate) fn has_pbx_addresses(&self) -> bool {
        !self.pbx_addresses.is_empty()
    }

    /// Sets the only domain of the PBX with an address, or that there is no such domain.
    pub(crate) fn set_pbx_address(&mut self, address: IpAddr, domain: Option<String>) {
        match domain {
            Some(domain) => self.pbx_addresses.insert(address, domain),
            None => self.pbx_addresses.remove(&address),
        };
    }

    pub(crate) fn set_configured_domains(&mut self, domains: &[String]) {
        self.domains = domains.to_vec();
        self.configured_domains = domains.iter().map(|domain| domain.to_ascii_lowercase()).collect();
    }

    /// Returns the domains that may have come or gone. They are few if `domains` is sorted, as the managers send it.
    pub(crate) fn set_added_domains(&mut self, domains: &[String]) -> Vec<String> {
        let same_first = self.added_domains.iter().zip(domains).take_while(|(old, new)| old == new).count();
        let mut former = self.added_domains.iter().skip(same_first).collect::<Vec<_>>();
        let mut newer = &domains[same_first..];
        while let Some((_, rest)) = newer.split_last().filter(|(last, _)| former.last() == Some(last)) {
            former.pop();
            newer = rest;
        }
        let mut changed: Vec<_> = former.into_iter().cloned().collect();
        changed.iter().for_each(|domain| _ = self.added_domains.remove(domain));
        self.added_domains.extend(newer.iter().cloned());
        changed.extend_from_slice(newer);
        changed
    }

    /// Returns the first result for a served domain. The domains of the settings come first.
    pub fn find_in_domains<T>(&self, find: impl FnMut(&str) -> Option<T>) -> Option<T> {
        self.domains().find_map(find)
    }

    /// Returns the flow of a token, to observe its messages. A listener of another dispatcher counts as the first one.
    pub fn observed_flow(&self, token: &FlowToken) -> Flow {
        let FlowToken { transport, listener, remote, connection } = *token;
        Flow { transport, listener: self.listener(listener).unwrap_or(0), remote, connection }
    }

    pub fn inner(&self) -> SocketAddr {
        self.inner
    }

    pub fn listeners(&self) -> usize {
        self.listeners.len()
    }

    pub fn listener(&self, address: SocketAddr) -> Option<usize> {
        self.listeners.iter().position(|listener| listener.address == address)
    }

    /// Returns the listeners for UDP. A dispatcher that shares one of them can send to the same phones.
    pub fn udp_listeners(&self) -> UdpListeners {
        let mut listeners = UdpListeners::default();
        for listener in self.listeners.iter().filter(|listener| listener.speaks(Transport::Udp)) {
            if listener.is_present() {
                listeners.present.push(listener.address);
            } else {
                listeners.absent.push(listener.address);
            }
        }
        listeners
    }

    /// Returns whether this host has the address of a listener, and so can send from it.
    pub fn is_present(&self, listener: usize) -> bool {
        self.listeners[listener].is_present()
    }

    pub fn set_present(&self, listener: usize, is_present: bool) {
        self.listeners[listener].is_present.store(is_present, Ordering::Relaxed);
    }

    pub fn listener_address(&self, listener: usize) -> SocketAddr {
        self.listeners[listener].address
    }

    /// Returns the listener whose address a server of the upstream gets: one of the same address family, if possible in the same kind
    /// of network, then with an address that is present, and with TLS if the
    /// connection to the server has it. Without a TLS listener it is a plain one, and requests from the server arrive without TLS.
    pub fn listener_for(&self, address: SocketAddr, transport: Transport) -> Option<usize> {
        let towards = |transport| {
            let reaches = |listener: &PublicListener| {
                listener.address.is_ipv4() == address.is_ipv4() && listener.speaks(transport)
            };
            let candidates = self.listeners.iter().enumerate().filter(|(_, listener)| reaches(listener));
            let best = candidates.min_by_key(|(_, listener)| {
                (scope(listener.address) != scope(address), !listener.is_present())
            });
            best.map(|(position, _)| position)
        };
        match transport {
            Transport::Tls => towards(Transport::Tls).or_else(|| towards(Transport::Udp)),
            _ => towards(Transport::Udp),
        }
    }

    pub fn speaks(&self, listener: usize, transport: Transport) -> bool {
        self.listeners[listener].speaks(transport)
    }

    /// Returns the transport of connections to this listener.
    pub fn stream(&self, listener: usize) -> Transport {
        let transports = &self.listeners[listener].transports;
        transports[transports.len() - 1].transport
    }

    /// Returns the Via towards managers, up to the branch. `alias` lets the manager reuse the connection (RFC 5923).
    pub fn inner_via(&self) -> &str {
        &self.inner_via
    }

    /// Returns the branch of an inner Via of this proxy; `None` for any other Via.
    pub fn inner_branch<'a>(&self, value: &'a [u8]) -> Option<&'a str> {
        // Most managers return the Via unchanged.
        match value.strip_prefix(self.inner_via.as_bytes()) {
            Some(rest) => std::str::from_utf8(rest.split(|byte| *byte == b';').next()?.trim_ascii()).ok(),
            None => {
                let via = Via::parse(value)?;
                via.branch.filter(|_| address(via.host, via.port) == Some(self.inner))
            }
        }
    }

    /// Returns the Via for a connection that this dispatcher opens; its transport may differ from those of the listener.
    pub fn connection_via(&self, listener: usize, transport: Transport) -> Cow<'_, str> {
        match self.listeners[listener].speaks(transport) {
            true => self.public_via(listener, transport).into(),
            false => format!("SIP/2.0/{transport} {};branch=", self.listeners[listener].address).into(),
        }
    }

    /// Returns the Via of a public listener, up to the branch.
    pub fn public_via(&self, listener: usize, transport: Transport) -> &str {
        &self.listeners[listener].names(transport).via
    }

    /// Returns the parameters of a Via of a public listener; `None` for any other Via, or if it was rewritten.
    pub fn public_via_params<'a>(&self, value: &'a [u8]) -> Option<&'a [u8]> {
        let params = |names: &TransportNames| value.strip_prefix(&names.via.as_bytes()[..names.sent_by]);
        let mut names = self.listeners.iter().flat_map(|listener| &listener.transports);
        names.find_map(params).filter(|params| params.starts_with(b";"))
    }

    /// `scheme` is that of the request.
    pub fn public_record_route(&self, listener: usize, transport: Transport, scheme: Scheme) -> &str {
        self.listeners[listener].names(transport).record_route(scheme)
    }

    /// Whether a Route is an unchanged Record-Route of a public listener.
    pub fn is_public_record_route(&self, value: &[u8]) -> bool {
        let is_own = |names: &TransportNames| {
            names.record_route.as_bytes() == value || names.secure_record_route.as_bytes() == value
        };
        self.listeners.iter().any(|listener| listener.transports.iter().any(is_own))
    }

    /// Returns the Record-Route or Path with the flow token that the upstream gets. `scheme` is that of the request; the URI is
    /// sips only if the listener has TLS.
    pub fn flow_route(&self, listener: usize, transport: Transport, scheme: Scheme, token: &str) -> String {
        let listener = &self.listeners[listener];
        let address = listener.address;
        let is_secure = listener.speaks(Transport::Tls);
        let (scheme, parameter) = match transport {
            Transport::Tls if is_secure && scheme == Scheme::Sips => ("sips", ""),
            Transport::Tls if is_secure => ("sip", ";transport=tls"),
            Transport::Tls | Transport::Tcp => ("sip", ";transport=tcp"),
            _ => ("sip", ""),
        };
        format!("<{scheme}:{token}@{address}{parameter};lr>")
    }

    /// Returns the Record-Route towards managers: this dispatcher's inner address with the flow token of the phone.
    pub fn inner_record_route(&self, token: &str) -> String {
        [INNER_ROUTE, token, &self.after_token].concat()
    }

    /// Returns the token of an unchanged inner Route; `None` for any other Route.
    pub fn inner_token<'a>(&self, route: &'a [u8]) -> Option<&'a str> {
        let token = route.strip_prefix(INNER_ROUTE.as_bytes())?.strip_suffix(self.after_token.as_bytes())?;
        std::str::from_utf8(token).ok()
    }

    /// Returns an inner Record-Route as phones see it: the same flow token with a host that does not reveal the internal network.
    /// `None` for any other Record-Route. All dispatchers, also of level 1, recognise the resulting Route by its
    /// token.
    pub fn masked_record_route(&self, value: &[u8]) -> Option<String> {
        let token = match self.inner_token(value) {
            Some(token) => token,
            None => {
                let uri = Uri::parse(NameAddr::parse(value)?.uri).ok()?;
                uri.user.filter(|_| uri.socket_addr() == Some(self.inner))?
            }
        };
        Some([INNER_ROUTE, token, "@", MASKED_HOST, ";lr>"].concat())
    }
}

const INNER_ROUTE: &str = "<sip:";
/// Replaces the inner address in messages to phones. It need not resolve (RFC 2606): the public Record-Route comes before it in the
/// phone's route set.
pub(crate) const MASKED_HOST: &str = "flow.invalid";

impl PublicListener {
    fn new(address: SocketAddr, protocol: ListenerProtocol) -> PublicListener {
        let transports =
            protocol.transports().iter().map(|transport| TransportNames::new(address, *transport, None));
        PublicListener {
            address,
            is_present: Arc::new(AtomicBool::new(true)),
            transports: transports.collect(),
        }
    }

    fn is_present(&self) -> bool {
        self.is_present.load(Ordering::Relaxed)
    }

    fn speaks(&self, transport: Transport) -> bool {
        self.transports.iter().any(|names| names.transport == transport)
    }

    /// Falls back to the first transport; callers ask only for transports of this listener.
    fn names(&self, transport: Transport) -> &TransportNames {
        self.transports.iter().find(|names| names.transport == transport).unwrap_or(&self.transports[0])
    }
}

impl TransportNames {
    /// Returns the Via up to the branch.
    pub fn via(&self) -> &str {
        &self.via
    }

    /// `scheme` is that of the request.
    pub fn record_route(&self, scheme: Scheme) -> &str {
        if scheme == Scheme::Sips { &self.secure_record_route } else { &self.record_route }
    }

    /// The Via has the address also with a `public_name`, because a response must reach the listener that sent the request.
    fn new(address: SocketAddr, transport: Transport, public_name: Option<&str>) -> TransportNames {
        let rport = if transport.reliable() { "" } else { ";rport" };
        // A secure WebSocket has transport=ws too; sip and sips mean the same over it (RFC 7118 section 5.2).
        let (parameter, over_tls) = match transport {
            Transport::Udp => ("", None),
            Transport::Tcp => (";transport=tcp", None),
            Transport::Tls => (";transport=tls", Some("")),
            Transport::Ws => (";transport=ws", None),
            Transport::Wss => (";transport=ws", Some(";transport=ws")),
        };
        let host_port =
            public_name.map_or_else(|| address.to_string(), |name| format!("{name}:{}", address.port()));
        let record_route = format!("<sip:{host_port}{parameter};lr>");
        let via = format!("SIP/2.0/{transport} {address}");
        TransportNames {
            transport,
            sent_by: via.len(),
            via: via + rport + ";branch=",
            // A request without TLS on its first hop must not be recorded as sips.
            secure_record_route: over_tls
                .map_or(record_route.clone(), |parameter| format!("<sips:{host_port}{parameter};lr>")),
            record_route,
        }
    }
}

/// Parses a literal host; the port is 5060 by default.
pub fn address(host: &str, port: Option<u16>) -> Option<SocketAddr> {
    Some(SocketAddr::new(literal(host)?, port.unwrap_or(5060)))
}

/// Returns the sent-by address of a Via, with `source` in place of a host name (RFC 3261 18.2.1).
pub fn address_at(via: &Via, source: IpAddr) -> SocketAddr {
    address(via.host, via.port).unwrap_or(SocketAddr::new(source, via.port.unwrap_or(5060)))
}

/// Returns whether an address is on this machine, and whether it is in a private network.
fn scope(address: SocketAddr) -> (bool, bool) {
    match address.ip() {
        IpAddr::V4(ip) => (ip.is_loopback(), ip.is_private()),
        IpAddr::V6(ip) => (ip.is_loopback(), ip.is_unique_local()),
    }
}

pub fn literal(host: &str) -> Option<IpAddr> {
    match host.strip_prefix('[') {
        Some(rest) => rest.strip_suffix(']')?.parse().ok().map(IpAddr::V6),
        None => host.parse().ok().map(IpAddr::V4),
    }
}

fn lower_case(domain: &str) -> Cow<'_, str> {
    if domain.bytes().any(|byte| byte.is_ascii_uppercase()) {
        domain.to_ascii_lowercase().into()
    } else {
        domain.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn local() -> LocalAddresses {
        let listeners = [
            ("192.0.2.1:5060", ListenerProtocol::UdpAndTcp),
            ("[2001:db8::1]:5070", ListenerProtocol::UdpAndTcp),
            ("192.0.2.1:5061", ListenerProtocol::Tls),
            ("192.0.2.1:80", ListenerProtocol::Ws),
            ("[2001:db8::1]:443", ListenerProtocol::Wss),
        ];
        LocalAddresses::new(
            "10.0.0.1:7060".parse().unwrap(),
            &listeners.map(|(address, speaks)| (address.parse().unwrap(), speaks)),
            &["lab.test".to_owned()],
        )
    }

    #[test]
    fn own_addresses_and_domains_are_local() {
        for uri in [
            "sip:192.0.2.1;lr",
            "sip:x@[2001:DB8::1]:5070",
            "sip:10.0.0.1:7060",
            "sip:LAB.test:5060",
            "sips:192.0.2.1;lr",
            "sip:192.0.2.1;transport=tls",
            "sip:192.0.2.1;transport=ws",
            "sips:[2001:db8::1];transport=ws",
        ] {
            assert!(local().is_local(&Uri::parse(uri).unwrap()), "{uri}");
        }
    }

    #[test]
    fn another_port_or_host_is_not_local() {
        for uri in ["sip:192.0.2.1:5062", "sip:[2001:db8::1]", "sip:other.test", "sip:192.0.2.2", "tel:+1555"]
        {
            assert!(!local().is_local(&Uri::parse(uri).unwrap()), "{uri}");
        }
    }

    #[test]
    fn a_clone_with_added_domains_still_sees_that_an_address_has_left() {
        let of_shell = local();
        let mut of_proxy = of_shell.clone();

        of_proxy.set_added_domains(&["tenant.test".to_owned()]);
        of_shell.set_present(0, false);

        assert!(of_proxy.serves("Tenant.test") && of_proxy.serves("lab.test"));
        assert!(!of_proxy.is_present(0));
    }

    #[test]
    fn contacts_are_the_udp_listeners() {
        let expected = ["192.0.2.1:5060", "[2001:db8::1]:5070"].map(|text| text.parse().unwrap());
        assert_eq!(local().udp_listeners(), UdpListeners { present: expected.into(), absent: vec![] });
    }

    #[test]
    fn a_listener_without_its_address_is_reported_as_absent_and_used_last() {
        let [inner, first, second, server] =
            ["10.0.0.1:7000", "192.0.2.1:5060", "192.0.2.2:5060", "192.0.2.9:5060"]
                .map(|text| text.parse().unwrap());
        let listeners = [first, second].map(|address| (address, ListenerProtocol::UdpAndTcp));
        let local = LocalAddresses::new(inner, &listeners, &[]);

        local.set_present(0, false);

        assert_eq!(local.udp_listeners(), UdpListeners { present: vec![second], absent: vec![first] });
        assert_eq!(local.listener_for(server, Transport::Udp), Some(1));
    }

    #[test]
    fn header_values_name_the_listener_with_the_phones_transport() {
        let local = local();
        let record_route = |listener, transport| local.public_record_route(listener, transport, Scheme::Sip);

        assert_eq!(record_route(0, Transport::Udp), "<sip:192.0.2.1:5060;lr>");
        assert_eq!(record_route(1, Transport::Tcp), "<sip:[2001:db8::1]:5070;transport=tcp;lr>");
        assert_eq!(record_route(2, Transport::Tls), "<sip:192.0.2.1:5061;transport=tls;lr>");
        assert_eq!(record_route(3, Transport::Ws), "<sip:192.0.2.1:80;transport=ws;lr>");
        assert_eq!(record_route(4, Transport::Wss), "<sip:[2001:db8::1]:443;transport=ws;lr>");
        assert_eq!(local.public_via(0, Transport::Udp), "SIP/2.0/UDP 192.0.2.1:5060;rport;branch=");
        assert_eq!(local.public_via(0, Transport::Tcp), "SIP/2.0/TCP 192.0.2.1:5060;branch=");
        assert_eq!(local.public_via(4, Transport::Wss), "SIP/2.0/WSS [2001:db8::1]:443;branch=");
    }

    #[test]
    fn a_public_via_is_recognised_with_added_parameters() {
        let local = local();

        let noted = b"SIP/2.0/UDP 192.0.2.1:5060;rport=5060;branch=x";
        assert_eq!(local.public_via_params(noted), Some(&b";rport=5060;branch=x"[..]));
        assert_eq!(local.public_via_params(b"SIP/2.0/UDP 192.0.2.1:50600;branch=x"), None);
        assert_eq!(local.public_via_params(b"SIP/2.0/UDP 192.0.2.2:5060;branch=x"), None);
    }

    #[test]
    fn the_branch_of_an_inner_via_is_found_in_any_valid_spelling() {
        let local = local();

        for via in [
            "SIP/2.0/TCP 10.0.0.1:7060;alias;branch=x",
            "SIP/2.0/TCP 10.0.0.1:7060;alias;branch=x;received=10.0.0.1",
            "SIP / 2.0 / TCP 10.0.0.1:7060 ;received=10.0.0.9; branch = x",
        ] {
            assert_eq!(local.inner_branch(via.as_bytes()), Some("x"), "{via}");
        }
        assert_eq!(local.inner_branch(b"SIP/2.0/TCP 10.0.0.2:7060;alias;branch=x"), None);
        assert_eq!(local.inner_branch(b"SIP/2.0/TCP 10.0.0.1:70600;alias;branch=x"), None);
    }

    #[test]
    fn the_token_of_an_inner_route_is_found() {
        let local = local();
        let route = local.inner_record_route("abc");

        assert_eq!(route, "<sip:abc@10.0.0.1:7060;transport=tcp;lr>");
        assert_eq!(local.inner_token(route.as_bytes()), Some("abc"));
        assert_eq!(local.inner_token(b"<sip:abc@10.0.0.2:7060;transport=tcp;lr>"), None);
    }

    #[test]
    fn phones_see_only_the_token_of_an_inner_route() {
        let local = local();
        let shown = "<sip:abc@flow.invalid;lr>";

        for written in ["<sip:abc@10.0.0.1:7060;transport=tcp;lr>", "\"x\" <sip:abc@10.0.0.1:7060;lr>;y=z"] {
            assert_eq!(local.masked_record_route(written.as_bytes()).as_deref(), Some(shown), "{written}");
        }
        for other in
            ["<sip:10.0.0.1:7060;lr>", "<sip:abc@10.0.0.2:7060;transport=tcp;lr>", "<sip:192.0.2.1:5060;lr>"]
        {
            assert_eq!(local.masked_record_route(other.as_bytes()), None, "{other}");
        }
        assert!(local.is_local(&Uri::parse(&shown[1..shown.len() - 1]).unwrap()));
    }

    #[test]
    fn a_server_over_tls_gets_a_tls_listener_or_else_a_plain_one() {
        let local = local();
        let towards = |address: &str, transport| local.listener_for(address.parse().unwrap(), transport);

        assert_eq!(towards("203.0.113.1:5061", Transport::Tls), Some(2));
        assert_eq!(towards("203.0.113.1:5060", Transport::Tcp), Some(0));
        assert_eq!(towards("[2001:db8::9]:5061", Transport::Tls), Some(1));
        let route = |listener, scheme| local.flow_route(listener, Transport::Tls, scheme, "t");
        assert_eq!(route(2, Scheme::Sip), "<sip:t@192.0.2.1:5061;transport=tls;lr>");
        assert_eq!(route(2, Scheme::Sips), "<sips:t@192.0.2.1:5061;lr>");
        assert_eq!(route(1, Scheme::Sips), "<sip:t@[2001:db8::1]:5070;transport=tcp;lr>");
        assert_eq!(local.connection_via(1, Transport::Tls), "SIP/2.0/TLS [2001:db8::1]:5070;branch=");
    }

    #[test]
    fn a_public_record_route_is_recognised() {
        let local = local();

        assert!(local.is_public_record_route(b"<sip:192.0.2.1:80;transport=ws;lr>"));
        assert!(local.is_public_record_route(b"<sips:192.0.2.1:5061;lr>"));
        assert!(!local.is_public_record_route(b"<sip:192.0.2.2:5060;lr>"));
    }

    #[test]
    fn a_sips_request_is_recorded_as_sips_only_if_it_came_over_tls() {
        let local = local();
        let record_route = |listener, transport| local.public_record_route(listener, transport, Scheme::Sips);

        assert_eq!(record_route(2, Transport::Tls), "<sips:192.0.2.1:5061;lr>");
        assert_eq!(record_route(4, Transport::Wss), "<sips:[2001:db8::1]:443;transport=ws;lr>");
        assert_eq!(record_route(3, Transport::Ws), "<sip:192.0.2.1:80;transport=ws;lr>");
        assert_eq!(record_route(0, Transport::Udp), "<sip:192.0.2.1:5060;lr>");
    }
}
