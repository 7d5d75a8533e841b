//! Determines the client's address behind a reverse proxy, and whether the client is on this machine.
//!
//! Limits apply to source addresses. Behind a load balancer all clients would share one, and one client that guesses
//! passwords would block the others. So X-Forwarded-For is used, but only from configured proxies: each appends the
//! address of its client, and the last one that is not a configured proxy is the source. From other clients the
//! header is ignored, because they can forge it. A request without X-Forwarded-For may have the same list in Forwarded (RFC 7239).

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use axum::extract::{Request, State as Shared};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, Uri, header};
use axum::middleware::Next;
use axum::response::Response;
use http_client::forwarded::{
    FORWARDED, FORWARDED_FOR, client_address, forwarded_for, forwarded_values, x_forwarded_for,
};
use ipnet::IpNet;
use parking_lot::RwLock;

use crate::server::ClientAddress;
use crate::server::base_path::BasePath;

const FORWARDED_PROTO: &str = "x-forwarded-proto";
/// The path that the proxy has removed from the request.
const FORWARDED_PREFIX: &str = "x-forwarded-prefix";
/// Headers that show that a proxy has forwarded the request.
const OF_PROXIES: [&str; 6] =
    [FORWARDED_FOR, FORWARDED_PROTO, "x-forwarded-host", "x-real-ip", FORWARDED, "via"];

/// A reload replaces the list.
pub type TrustedProxies = Arc<RwLock<Arc<[IpNet]>>>;

/// The client is connected to a configured proxy with TLS. An extension of the request.
#[derive(Clone, Copy)]
pub struct Https;

/// The client runs on this machine. An extension of the request.
#[derive(Clone, Copy)]
pub struct Local;

/// Replaces the proxy's address by the client's, and marks the requests that were sent with TLS or from this machine. Uses the
/// proxy's base path unless one is configured.
pub async fn use_client_address(
    Shared(proxies): Shared<TrustedProxies>,
    mut request: Request,
    next: Next,
) -> Response {
    let proxies = proxies.read().clone();
    if let Some(&ClientAddress(peer)) = request.extensions().get::<ClientAddress>() {
        let source = source(peer, request.headers(), &proxies);
        if is_https(peer, request.headers(), &proxies) {
            request.extensions_mut().insert(Https);
        }
        if is_local_client(peer, request.headers(), &proxies)
            && is_local_host(request.uri(), request.headers())
        {
            request.extensions_mut().insert(Local);
        }
        request.extensions_mut().insert(ClientAddress(source));
        if let Some(base) =
            base_path(peer, request.headers(), &proxies).filter(|_| BasePath::current().is_root())
        {
            return base.scope(request, next).await;
        }
    }
    next.run(request).await
}

fn base_path(peer: SocketAddr, headers: &HeaderMap, proxies: &[IpNet]) -> Option<BasePath> {
    let prefix = headers.get(FORWARDED_PREFIX).filter(|_| is_proxy(peer.ip(), proxies))?;
    BasePath::try_from(prefix.to_str().ok()?.to_owned()).ok()
}

fn is_https(peer: SocketAddr, headers: &HeaderMap, proxies: &[IpNet]) -> bool {
    // The first of several proxies is connected to the client.
    let scheme = || match headers.get(FORWARDED_PROTO) {
        Some(schemes) => schemes.to_str().ok()?.split(',').next(),
        None => forwarded_values(headers, "proto").flatten().last(),
    };
    is_proxy(peer.ip(), proxies) && scheme().is_some_and(|scheme| scheme.trim().eq_ignore_ascii_case("https"))
}

/// A forwarded request is local only if a configured proxy names its client, and all addresses on the way are on loopback.
fn is_local_client(peer: SocketAddr, headers: &HeaderMap, proxies: &[IpNet]) -> bool {
    let is_loopback = |address: SocketAddr| address.ip().to_canonical().is_loopback();
    let is_forwarded = OF_PROXIES.iter().any(|name| headers.contains_key(*name));
    // A proxy that writes one of the two headers may pass on the other one from its client.
    let mut clients = x_forwarded_for(headers).chain(forwarded_for(headers)).peekable();
    let names_local_client = is_proxy(peer.ip(), proxies)
        && clients.peek().is_some()
        && clients.all(|address| address.is_some_and(is_loopback));
    is_loopback(peer) && (!is_forwarded || names_local_client)
}

/// Another name is that of a proxy, or of a site that made a browser on this machine connect to loopback (DNS rebinding).
fn is_local_host(uri: &Uri, headers: &HeaderMap) -> bool {
    let is_local = |authority: &Authority| {
        let host = authority.host().trim_matches(['[', ']']).trim_end_matches('.');
        match host.parse::<IpAddr>() {
            Ok(address) => address.to_canonical().is_loopback() || address.is_unspecified(),
            // RFC 6761 section 6.3.
            Err(_) => host.rsplit('.').next().is_some_and(|last| last.eq_ignore_ascii_case("localhost")),
        }
    };
    let mut hosts = headers.get_all(header::HOST).iter().map(|host| Authority::try_from(host.as_bytes()));
    // HTTP/2 has the name in the URI.
    uri.authority().is_none_or(is_local) && hosts.all(|host| host.as_ref().is_ok_and(is_local))
}

fn is_proxy(address: IpAddr, proxies: &[IpNet]) -> bool {
    proxies.iter().any(|proxy| proxy.contains(&address.to_canonical()))
}

fn source(peer: SocketAddr, headers: &HeaderMap, proxies: &[IpNet]) -> SocketAddr {
    client_address(peer, headers, &|address| is_proxy(address, proxies))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(peer: &str, lists: &[&str]) -> String {
        let proxies = ["10.0.0.0/8".parse().unwrap(), "2001:db8::/64".parse().unwrap()];
        let headers = lists.iter().map(|list| (FORWARDED_FOR.parse().unwrap(), list.parse().unwrap()));
        let headers = HeaderMap::from_iter(headers);
        source(peer.parse().unwrap(), &headers, &proxies).ip().to_string()
    }

    #[test]
    fn the_last_address_that_is_not_a_trusted_proxy_is_the_source() {
        assert_eq!(seen("10.0.0.1:80", &["192.0.2.7"]), "192.0.2.7");
        assert_eq!(
            seen("10.0.0.1:80", &["203.0.113.9, 192.0.2.7, 10.0.0.2"]),
            "192.0.2.7",
            "the rest is forged"
        );
        assert_eq!(seen("10.0.0.1:80", &["203.0.113.9", "192.0.2.7:4711"]), "192.0.2.7");
        assert_eq!(seen("[::ffff:10.0.0.1]:80", &["2001:db8:7::1"]), "2001:db8:7::1");
    }

    #[test]
    fn forwarded_names_the_source_and_tls_as_the_older_headers_do() {
        let proxies = ["10.0.0.0/8".parse().unwrap()];
        let seen = |peer: &str, headers: &[(&str, &str)]| {
            let headers = headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
            let (peer, headers) = (peer.parse().unwrap(), headers.collect());
            (source(peer, &headers, &proxies).ip().to_string(), is_https(peer, &headers, &proxies))
        };

        for (value, address, is_https) in [
            ("for=192.0.2.7;proto=https;by=10.0.0.1", "192.0.2.7", true),
            (r#"Proto="HTTPS"; For="[2001:db8::7]:4711", for=10.0.0.2;proto=http"#, "2001:db8::7", true),
            (r#"for=203.0.113.9, for="[2001:db8::7]""#, "2001:db8::7", false),
            (r#"for="192.0.2.7:_a1""#, "192.0.2.7", false),
            (r#"for="203.0.113.9, for=192.0.2.7"#, "192.0.2.7", false),
            (r#"for=192.0.2.7;host="a\";for=203.0.113.9,for=203.0.113.9;""#, "192.0.2.7", false),
            ("for=203.0.113.9, for=_hidden", "10.0.0.1", false),
            ("for=203.0.113.9, by=10.0.0.1", "10.0.0.1", false),
        ] {
            assert_eq!(seen("10.0.0.1:80", &[(FORWARDED, value)]), (address.to_owned(), is_https), "{value}");
            assert_eq!(
                seen("192.0.2.1:80", &[(FORWARDED, value)]),
                ("192.0.2.1".to_owned(), false),
                "{value}"
            );
        }
        let both = [(FORWARDED, "for=203.0.113.9"), (FORWARDED_FOR, "10.0.0.2")];
        assert_eq!(seen("10.0.0.1:80", &both).0, "10.0.0.2");
    }

    #[test]
    fn only_a_trusted_proxy_reports_tls() {
        let proxies = ["10.0.0.0/8".parse().unwrap()];
        let seen = |peer: &str, scheme: &str| {
            let headers = [(FORWARDED_PROTO.parse().unwrap(), scheme.parse().unwrap())].into_iter().collect();
            is_https(peer.parse().unwrap(), &headers, &proxies)
        };

        assert!(seen("10.0.0.1:80", "https") && seen("10.0.0.1:80", "HTTPS, http"));
        assert!(!seen("10.0.0.1:80", "http") && !seen("192.0.2.1:80", "https"));
    }

    #[test]
    fn a_forwarded_request_is_local_only_if_a_trusted_proxy_names_a_local_client() {
        let proxies = ["127.0.0.1/32".parse().unwrap()];
        let is_local = |peer: &str, headers: &[(&str, &str)]| {
            let headers = headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
            is_local_client(peer.parse().unwrap(), &headers.collect(), &proxies)
        };

        assert!(is_local("127.0.0.1:9", &[]) && is_local("[::ffff:127.0.0.2]:9", &[]));
        assert!(is_local("127.0.0.1:9", &[(FORWARDED_FOR, "::1"), (FORWARDED_PROTO, "https")]));
        assert!(is_local("127.0.0.1:9", &[(FORWARDED, "for=127.0.0.1")]));
        assert!(!is_local("127.0.0.1:9", &[(FORWARDED, "for=192.0.2.7"), (FORWARDED_FOR, "127.0.0.1")]));
        assert!(!is_local("127.0.0.1:9", &[(FORWARDED, "for=127.0.0.1"), (FORWARDED_FOR, "192.0.2.7")]));
        assert!(!is_local("192.0.2.7:9", &[]));
        assert!(!is_local("127.0.0.2:9", &[(FORWARDED_FOR, "127.0.0.1")]), "this proxy is not listed");
        for clients in ["192.0.2.7", "127.0.0.1, 192.0.2.7", "192.0.2.7, 127.0.0.1", "unknown", ""] {
            assert!(!is_local("127.0.0.1:9", &[(FORWARDED_FOR, clients)]), "{clients}");
        }
        for name in &OF_PROXIES[1..] {
            assert!(!is_local("127.0.0.1:9", &[(name, "127.0.0.1")]), "{name}");
        }
    }

    #[test]
    fn only_names_of_loopback_are_local_hosts() {
        let is_local = |host: &str| {
            let headers = HeaderMap::from_iter([(header::HOST, host.parse().unwrap())]);
            let in_uri = is_local_host(&format!("http://{host}/").parse().unwrap(), &HeaderMap::new());
            assert_eq!(is_local_host(&Uri::from_static("/"), &headers), in_uri, "{host}");
            in_uri
        };

        for host in
            ["127.0.0.1:8080", "[::1]:8080", "0.0.0.0", "LocalHost", "localhost.:80", "wall.localhost"]
        {
            assert!(is_local(host), "{host}");
        }
        for host in
            ["presence.example.com", "192.0.2.1:8080", "localhost.example.com", "127.0.0.1.example.com"]
        {
            assert!(!is_local(host), "{host}");
        }
    }

    #[test]
    fn the_header_of_other_clients_is_ignored() {
        assert_eq!(seen("192.0.2.1:80", &["203.0.113.9"]), "192.0.2.1");
        assert_eq!(seen("10.0.0.1:80", &[]), "10.0.0.1");
        assert_eq!(seen("10.0.0.1:80", &["203.0.113.9, nonsense"]), "10.0.0.1");
        assert_eq!(seen("10.0.0.1:80", &["unknown, 10.0.0.2"]), "10.0.0.2");
    }
}
