//! Detects an upstream that is the dispatcher itself, at the start and after a reload.

use std::net::{IpAddr, SocketAddr, UdpSocket};

use dispatcher::Listener;
use proxy::upstream::locate::Destination;
use tracing::warn;

use crate::config::Settings;

/// Warns about each upstream that is the dispatcher itself. A task does this, so that the DNS does not delay the start.
pub fn warn_of_own_upstreams(settings: &Settings, listeners: &[Listener]) {
    let own = &settings.dispatcher;
    let of_domains = own.upstreams.iter().map(|upstream| ("dispatcher.upstreams", &upstream.uri));
    for (key, uri) in own.upstream.iter().map(|uri| ("dispatcher.upstream", uri)).chain(of_domains) {
        let (uri, listeners) = (uri.clone(), listeners.to_vec());
        runtime::spawn(async move {
            if let Some(address) = own_address(&uri, &listeners).await {
                let message = format!(
                    "`{key}` is {uri:?}, and {address} is this dispatcher's own address, so calls and registrations reach no PBX: write the address and the port of the PBX"
                );
                warn!(message);
            }
        });
    }
}

/// Returns an address of the upstream that leads to one of the listeners. A name without a port is not examined, because its SRV records
/// decide.
async fn own_address(upstream: &str, listeners: &[Listener]) -> Option<SocketAddr> {
    let is_tls = Destination::parse(upstream).ok()?.over_tls();
    let with_scheme = format!("sip:{upstream}");
    let uri = sip::Uri::parse(upstream).ok().filter(|uri| uri.scheme != sip::Scheme::Other);
    let uri = uri.or_else(|| sip::Uri::parse(&with_scheme).ok())?;
    let host = uri.host.trim_matches(['[', ']']);
    let has_no_records = host.parse::<IpAddr>().is_ok() || host.eq_ignore_ascii_case("localhost");
    let port = uri.port.or(has_no_records.then_some(if is_tls { 5061 } else { 5060 }))?;
    let leads_to = |address: &SocketAddr, listener: &Listener| {
        let (bind, ip) = (listener.endpoint.bind, address.ip());
        // Only the machine's own addresses can be bound.
        let is_covered = || {
            bind.ip().is_unspecified() && bind.is_ipv4() == ip.is_ipv4() && UdpSocket::bind((ip, 0)).is_ok()
        };
        listener.endpoint.advertise == Some(*address)
            || bind.port() == port && (bind.ip() == ip || is_covered())
    };
    let mut addresses = tokio::net::lookup_host((host, port)).await.ok()?;
    addresses.find(|address| listeners.iter().any(|listener| leads_to(address, listener)))
}

#[cfg(test)]
mod tests {
    use dispatcher::{Endpoint, ListenerProtocol};

    use super::*;

    #[tokio::test]
    async fn an_upstream_at_a_bound_or_advertised_address_is_the_dispatcher_itself() {
        let is_own = async |upstream: &str, bind: &str| {
            let endpoint = Endpoint { bind: bind.parse().unwrap(), advertise: "192.0.2.1:5080".parse().ok() };
            own_address(upstream, &[Listener { endpoint, protocol: ListenerProtocol::UdpAndTcp }])
                .await
                .is_some()
        };

        for bind in ["127.0.0.1:5060", "0.0.0.0:5060"] {
            for upstream in
                ["sip:127.0.0.1", "127.0.0.1:5060", "sip:localhost;transport=tcp", "192.0.2.1:5080"]
            {
                assert!(is_own(upstream, bind).await, "{upstream} {bind}");
            }
            for upstream in ["sip:127.0.0.1:5070", "sips:127.0.0.1", "sip:192.0.2.1", "sip:pbx.test"] {
                assert!(!is_own(upstream, bind).await, "{upstream} {bind}");
            }
        }
        assert!(!is_own("sip:127.0.0.2", "127.0.0.1:5060").await);
    }
}
