//! Decides which servers a URL from a tenant or a user may lead to.
//!
//! A server inside of the provider's network trusts what comes from there, so a URL must not lead to it: not by its address in
//! any spelling, not by DNS, and not by a redirect. [`Guard`] has the rules, without I/O. [`GuardedClient`] applies them: it checks the
//! addresses that DNS returns, connects to the checked ones, also through a proxy, and treats the target of a redirect like any URL.

mod client;
mod proxy;

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

pub use client::{
    Fetched, GuardedClient, HostLookup, Lookup, Reply, RequestFailure, RequestLimits, SystemLookup,
};
use http_client::Uri;
pub use http_client::Validators;
use ipnet::{IpNet, Ipv4Net, Ipv6Net};
pub use proxy::{BadProxyRules, ProxyRules};
use reasons::Reason;

/// The rules for addresses. Public addresses are permitted, all others are not.
#[derive(Clone, Debug, Default)]
pub struct Guard {
    permitted: Vec<IpNet>,
    /// Errors do not tell whether an inner host exists, nor its address.
    hides_inner_hosts: bool,
}

/// Why a URL is refused. Contains the host at most, because path and query may contain a key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.reason())]
pub enum Forbidden {
    NotHttp,
    Credentials,
    Spelling(String),
    Address(IpAddr),
}

impl Forbidden {
    pub fn reason(&self) -> Reason {
        match self {
            Forbidden::NotHttp => "the URL is not like https://example.com/path".into(),
            Forbidden::Credentials => "the URL has a user or password before its host; send them in a header".into(),
            Forbidden::Spelling(value) => format!("the host {value:?} is an unusual form of an address; write it like 203.0.113.7 or [2001:db8::7]").into(),
            Forbidden::Address(value) => reasons::private_address(&value),
        }
    }
}

/// Networks that are not public, by the registries of special addresses (RFC 6890) of IANA.
const INNER_V4: [Ipv4Net; 16] = [
    v4([0, 0, 0, 0], 8),
    v4([10, 0, 0, 0], 8),
    // Carrier-grade NAT, and the metadata server of one cloud.
    v4([100, 64, 0, 0], 10),
    v4([127, 0, 0, 0], 8),
    // Link-local, and the metadata servers of most clouds.
    v4([169, 254, 0, 0], 16),
    // A public address that leads to the host of a virtual machine in Azure.
    v4([168, 63, 129, 16], 32),
    v4([172, 16, 0, 0], 12),
    v4([192, 0, 0, 0], 24),
    v4([192, 0, 2, 0], 24),
    v4([192, 88, 99, 0], 24),
    v4([192, 168, 0, 0], 16),
    v4([198, 18, 0, 0], 15),
    v4([198, 51, 100, 0], 24),
    v4([203, 0, 113, 0], 24),
    v4([224, 0, 0, 0], 4),
    v4([240, 0, 0, 0], 4),
];

/// The global unicast addresses of IPv6. Unique local, link-local and multicast addresses are outside.
const GLOBAL_V6: Ipv6Net = v6([0x2000, 0, 0], 3);
/// The parts of [`GLOBAL_V6`] that are not public.
const INNER_V6: [Ipv6Net; 4] = [
    // Protocol assignments, among them Teredo, which contains IPv4 addresses.
    v6([0x2001, 0, 0], 23),
    v6([0x2001, 0xdb8, 0], 32),
    // 6to4, which contains IPv4 addresses.
    v6([0x2002, 0, 0], 16),
    v6([0x3fff, 0, 0], 20),
];
/// NAT64 (RFC 6052): the last 32 bits are the IPv4 address that the gateway connects to.
const NAT64: Ipv6Net = v6([0x64, 0xff9b, 0], 96);

impl Guard {
    /// `permitted` are networks that are not public and may be connected to.
    pub fn new(permitted: Vec<IpNet>) -> Guard {
        Guard { permitted, hides_inner_hosts: false }
    }

    /// Permits public addresses only. The errors for names that lead to other addresses are those for unknown names, because a tenant
    /// reads them.
    pub fn for_tenants() -> Guard {
        Guard { hides_inner_hosts: true, ..Guard::default() }
    }

    /// Also permits these networks.
    pub fn permitting(self, permitted: Vec<IpNet>) -> Guard {
        Guard { permitted, ..self }
    }

    /// Checks a URL when it is entered. The addresses behind a name are checked when [`GuardedClient`] connects.
    pub fn check_url(&self, url: &str) -> Result<Uri, Forbidden> {
        let uri: Uri = url.parse().map_err(|_| Forbidden::NotHttp)?;
        self.check_uri(&uri)?;
        Ok(uri)
    }

    fn check_uri(&self, uri: &Uri) -> Result<(), Forbidden> {
        let authority = uri.authority().ok_or(Forbidden::NotHttp)?;
        if !matches!(uri.scheme_str(), Some("http" | "https")) {
            return Err(Forbidden::NotHttp);
        }
        if authority.as_str().contains('@') {
            return Err(Forbidden::Credentials);
        }
        self.check_host(authority.host())
    }

    /// Checks the host of a URL when it is entered.
    pub fn check_host(&self, host: &str) -> Result<(), Forbidden> {
        match Host::of(host)? {
            Host::Address(address) => self.check_address(address),
            Host::Name(_) => Ok(()),
        }
    }

    /// Checks an address before a connection to it.
    pub fn check_address(&self, address: IpAddr) -> Result<(), Forbidden> {
        let target = target(address);
        let is_permitted = |network: &IpNet| network.contains(&address) || network.contains(&target);
        match is_public(target) || self.permitted.iter().any(is_permitted) {
            true => Ok(()),
            false => Err(Forbidden::Address(address)),
        }
    }
}

/// The host of a URL.
#[derive(Debug, PartialEq)]
enum Host<'u> {
    Address(IpAddr),
    Name(&'u str),
}

impl Host<'_> {
    fn of(host: &str) -> Result<Host<'_>, Forbidden> {
        let unusual = || Forbidden::Spelling(host.chars().take(64).collect());
        if let Some(address) = host.strip_prefix('[') {
            let address = address.strip_suffix(']').and_then(|address| address.parse::<Ipv6Addr>().ok());
            return address.map(|address| Host::Address(address.into())).ok_or_else(unusual);
        }
        if let Ok(address) = host.parse::<Ipv4Addr>() {
            return Ok(Host::Address(address.into()));
        }
        let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        if host.is_empty() || !host.bytes().all(is_name) {
            return Err(unusual());
        }
        // Resolvers read 2130706433, 0x7f.1 and 0177.0.0.1 as addresses. No domain ends in a number.
        let last = host.trim_end_matches('.').rsplit('.').next().unwrap_or_default();
        let digits = last.strip_prefix("0x").or_else(|| last.strip_prefix("0X"));
        let is_number = match digits {
            Some(digits) => digits.bytes().all(|byte| byte.is_ascii_hexdigit()),
            None => last.bytes().all(|byte| byte.is_ascii_digit()),
        };
        if is_number { Err(unusual()) } else { Ok(Host::Name(host)) }
    }
}

/// Returns the address that a connection to `address` reaches in the end.
fn target(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V6(v6) if NAT64.contains(&v6) => {
            let [.., a, b, c, d] = v6.octets();
            Ipv4Addr::new(a, b, c, d).into()
        }
        // An IPv4-mapped address becomes the IPv4 address.
        address => address.to_canonical(),
    }
}

fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(v4) => !INNER_V4.iter().any(|inner| inner.contains(&v4)),
        IpAddr::V6(v6) => GLOBAL_V6.contains(&v6) && !INNER_V6.iter().any(|inner| inner.contains(&v6)),
    }
}

const fn v4([a, b, c, d]: [u8; 4], length: u8) -> Ipv4Net {
    Ipv4Net::new_assert(Ipv4Addr::new(a, b, c, d), length)
}

const fn v6([a, b, c]: [u16; 3], length: u8) -> Ipv6Net {
    Ipv6Net::new_assert(Ipv6Addr::new(a, b, c, 0, 0, 0, 0, 0), length)
}

/// The part of a URL that messages may contain: path, query and credentials may be secret.
pub(crate) struct Origin<'u>(pub &'u str);

impl fmt::Display for Origin<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (scheme, rest) = self.0.split_once("://").unwrap_or(("", self.0));
        let authority = rest.split(['/', '?', '#', '\\']).next().unwrap_or_default();
        let host = authority.rsplit('@').next().unwrap_or_default();
        if scheme.is_empty() { f.write_str(host) } else { write!(f, "{scheme}://{host}") }
    }
}

/// Returns a domain in the form in which domains are compared.
pub fn normalized(domain: &str) -> String {
    domain.trim_end_matches('.').to_lowercase()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn networks(networks: &[&str]) -> Vec<IpNet> {
        networks.iter().map(|network| network.parse().unwrap()).collect()
    }

    fn is_forbidden(guard: &Guard, address: &str) -> bool {
        let address = address.parse().unwrap();
        guard.check_address(address) == Err(Forbidden::Address(address))
    }

    #[test]
    fn inner_addresses_are_refused_in_every_family() {
        let guard = Guard::default();
        for inner in [
            "0.0.0.0",
            "10.1.2.3",
            "100.64.0.1",
            "100.100.100.200",
            "127.0.0.1",
            "127.255.255.254",
            "168.63.129.16",
            "169.254.169.254",
            "172.16.0.1",
            "172.31.255.255",
            "192.0.0.192",
            "192.168.1.1",
            "198.19.0.1",
            "224.0.0.1",
            "239.255.255.250",
            "255.255.255.255",
            "::",
            "::1",
            "::7f00:1",
            "::ffff:127.0.0.1",
            "::ffff:10.0.0.1",
            "::ffff:169.254.169.254",
            "64:ff9b::127.0.0.1",
            "64:ff9b::a9fe:a9fe",
            "64:ff9b:1::a00:1",
            "2001::1",
            "2002:7f00:1::",
            "2001:db8::1",
            "fc00::1",
            "fd00:ec2::254",
            "fe80::1",
            "fec0::1",
            "ff02::1",
        ] {
            assert!(is_forbidden(&guard, inner), "{inner}");
        }
        for public in [
            "1.1.1.1",
            "100.63.255.255",
            "100.128.0.1",
            "168.63.129.17",
            "172.15.0.1",
            "172.32.0.1",
            "::ffff:1.1.1.1",
            "64:ff9b::1.1.1.1",
            "2606:4700::1111",
            "2a00:1450::1",
        ] {
            assert!(!is_forbidden(&guard, public), "{public}");
        }
    }

    #[test]
    fn an_operator_permits_inner_networks() {
        let guard = Guard::new(networks(&["10.2.0.0/16", "fd00:1::/32"]));

        for permitted in ["10.2.0.1", "::ffff:10.2.0.1", "64:ff9b::10.2.0.1", "fd00:1::1", "1.1.2.1"] {
            assert!(!is_forbidden(&guard, permitted), "{permitted}");
        }
        for forbidden in ["10.3.0.1", "fd00:2::1"] {
            assert!(is_forbidden(&guard, forbidden), "{forbidden}");
        }
    }

    #[test]
    fn unusual_forms_of_an_address_are_refused() {
        let guard = Guard::new(networks(&["0.0.0.0/0", "::/0"]));
        for host in [
            "2130706433",
            "127.1",
            "127.0.0.1.",
            "0177.0.0.1",
            "0x7f000001",
            "0x7f.0x0.0x0.0x1",
            "0X7F.1",
            "0x",
            "1.2.3.256",
            "[::1%25lo]",
            "[127.0.0.1]",
            "[::1",
            "127.0.0.1%2f",
            ".",
        ] {
            let refusal = guard.check_url(&format!("http://{host}/")).unwrap_err();
            assert_matches!(refusal, Forbidden::Spelling(_) | Forbidden::NotHttp, "{host}: {refusal}");
        }
    }

    #[test]
    fn a_url_is_checked_when_it_is_entered() {
        let guard = Guard::default();
        for (url, expected) in [
            ("https://example.com/hook?key=1", Ok(())),
            ("https://example.com.:8443", Ok(())),
            ("HTTPS://3com.example", Ok(())),
            ("https://[2606:4700::1111]/", Ok(())),
            ("http://127.0.0.1:2379/", Err(Forbidden::Address([127, 0, 0, 1].into()))),
            ("https://[::ffff:10.0.0.1]/", Err(Forbidden::Address("::ffff:10.0.0.1".parse().unwrap()))),
            ("https://example.com@10.0.0.1/", Err(Forbidden::Credentials)),
            ("https://user:pw@example.com/", Err(Forbidden::Credentials)),
            ("ftp://example.com/", Err(Forbidden::NotHttp)),
            ("file:///etc/passwd", Err(Forbidden::NotHttp)),
            ("example.com", Err(Forbidden::NotHttp)),
            ("/hook", Err(Forbidden::NotHttp)),
            ("https://", Err(Forbidden::NotHttp)),
            ("", Err(Forbidden::NotHttp)),
        ] {
            assert_eq!(guard.check_url(url).map(drop), expected, "{url}");
        }
    }

    #[test]
    fn messages_contain_only_the_origin_of_a_url() {
        for (url, origin) in [
            ("https://hooks.example.com:8443/T0/secret?key=secret", "https://hooks.example.com:8443"),
            ("https://user:secret@example.com/x", "https://example.com"),
            ("https://example.com?key=secret", "https://example.com"),
            ("example.com/secret", "example.com"),
        ] {
            assert_eq!(Origin(url).to_string(), origin);
        }
    }
}
