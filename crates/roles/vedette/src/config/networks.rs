//! Parses addresses and networks in settings.

use std::net::IpAddr;

use anyhow::{Context, bail};
use ipnet::IpNet;

/// Parses networks such as 192.0.2.0/24, and single addresses. A network with host bits is refused, because it may mean one
/// address or the whole network, and the wrong one would trust too many hosts.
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
        if network.addr() != network.network() {
            let (address, whole) = (network.addr(), network.trunc());
            bail!(
                "`{key}`: {text:?} has host bits: write {address} for this address alone, or {whole} for the \
                 whole network"
            );
        }
        Ok(network)
    };
    texts.iter().map(network).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_with_host_bits_is_refused_with_both_possible_meanings() {
        let read = |text: &str| networks("dispatcher.trusted_peers", &[text.to_owned()]).map(|read| read[0]);
        let net = |text: &str| text.parse::<IpNet>().unwrap();

        assert_eq!(read("127.0.0.0/24").unwrap(), net("127.0.0.0/24"));
        assert_eq!(read(" 127.0.0.77 ").unwrap(), net("127.0.0.77/32"));
        assert_eq!(read("127.0.0.77/32").unwrap(), net("127.0.0.77/32"));
        assert_eq!(read("2001:db8::/32").unwrap(), net("2001:db8::/32"));
        assert_eq!(read("::ffff:192.0.2.1").unwrap(), net("192.0.2.1/32"));
        for (text, address, whole) in [
            ("127.0.0.77/24", "127.0.0.77 ", "127.0.0.0/24"),
            ("2001:db8::1/64", "2001:db8::1 ", "2001:db8::/64"),
        ] {
            let refusal = read(text).unwrap_err().to_string();
            for named in ["`dispatcher.trusted_peers`", text, address, whole] {
                assert!(refusal.contains(named), "{named} in {refusal}");
            }
        }
        assert!(read("lab.test").unwrap_err().to_string().contains("neither an address nor a network"));
    }
}
