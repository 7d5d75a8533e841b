//! Parses addresses and networks in settings.

use std::net::IpAddr;

use anyhow::Context;
use ipnet::IpNet;
use tracing::warn;

/// Parses networks such as 192.0.2.0/24, and single addresses. A network with host bits is the whole network, as in f011ab3. It gets
/// a warning, because its writer may have meant one address.
pub fn networks(key: &str, texts: &[String]) -> anyhow::Result<Vec<IpNet>> {
    let network = |text: &String| {
        let text = text.trim();
        if let Ok(address) = text.parse::<IpAddr>() {
            // Source addresses are compared in canonical form.
            return Ok(IpNet::from(address.to_canonical()));
        }
        let network: IpNet = text.parse().ok().with_context(|| {
            format!("`{key}`: {text:?} is neither an address nor a network such as 192.0.2.0/24")
        })?;
        let (address, whole) = (network.addr(), network.trunc());
        if network != whole {
            let message = format!(
                "`{key}`: {text:?} has host bits and means the whole network {whole}: write that, or {address} for this address alone"
            );
            warn!(message);
        }
        Ok(whole)
    };
    texts.iter().map(network).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_with_host_bits_is_the_whole_network() {
        let read = |text: &str| networks("dispatcher.trusted_peers", &[text.to_owned()]).map(|read| read[0]);
        let net = |text: &str| text.parse::<IpNet>().unwrap();

        assert_eq!(read("127.0.0.0/24").unwrap(), net("127.0.0.0/24"));
        assert_eq!(read(" 127.0.0.77 ").unwrap(), net("127.0.0.77/32"));
        assert_eq!(read("127.0.0.77/32").unwrap(), net("127.0.0.77/32"));
        assert_eq!(read("2001:db8::/32").unwrap(), net("2001:db8::/32"));
        assert_eq!(read("::ffff:192.0.2.1").unwrap(), net("192.0.2.1/32"));
        assert_eq!(read("127.0.0.77/24").unwrap(), net("127.0.0.0/24"));
        assert_eq!(read("2001:db8::1/64").unwrap(), net("2001:db8::/64"));
        assert!(read("lab.test").unwrap_err().to_string().contains("neither an address nor a network"));
    }
}
