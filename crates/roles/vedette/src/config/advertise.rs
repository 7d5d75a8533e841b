//! `advertise`: the address of this process's inner ports for the other roles.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs};

use anyhow::{Context, bail};
use serde::de::{Deserialize, Deserializer, Error};

use super::domain;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Advertise {
    Address(IpAddr),
    Host(String),
}

impl Advertise {
    fn parse(text: &str) -> anyhow::Result<Advertise> {
        let host = text.trim();
        let literal = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(host);
        match literal.parse::<IpAddr>() {
            Ok(address) if address.is_unspecified() => {
                bail!(
                    "{text:?} is only valid for listening: write the address that others connect to, such as 10.0.0.7"
                )
            }
            Ok(address) => Ok(Advertise::Address(address.to_canonical())),
            Err(_) => match domain::parse(host) {
                Ok(host) => Ok(Advertise::Host(host)),
                Err(_) => {
                    bail!(
                        "{text:?} is neither an address nor a host: write one such as 10.0.0.7, without a port"
                    )
                }
            },
        }
    }

    /// Returns `host:port` for the port of `bind`, whose setting is `key`.
    pub fn at(&self, key: &str, bind: SocketAddr) -> anyhow::Result<String> {
        match self {
            Advertise::Address(address) if address.is_ipv6() && bind.is_ipv4() => {
                bail!(
                    "`advertise` is {address}, and `{key}` listens on IPv4 alone ({bind}): write it as [::]:{}",
                    bind.port()
                )
            }
            Advertise::Address(address) => Ok(SocketAddr::new(*address, bind.port()).to_string()),
            Advertise::Host(host) => Ok(format!("{host}:{}", bind.port())),
        }
    }

    /// Returns the same as an address of the family of `bind`. A host is resolved now.
    pub fn address(&self, key: &str, bind: SocketAddr) -> anyhow::Result<SocketAddr> {
        let found = match self {
            Advertise::Address(address) => vec![SocketAddr::new(*address, bind.port())],
            Advertise::Host(host) => (host.as_str(), bind.port())
                .to_socket_addrs()
                .with_context(|| {
                    format!("`advertise`: cannot resolve {host}; write an address, or correct the DNS")
                })?
                .collect(),
        };
        let family = if bind.is_ipv4() { "IPv4" } else { "IPv6" };
        let fitting = found.into_iter().find(|address| address.is_ipv4() == bind.is_ipv4());
        fitting
            .with_context(|| format!("`{key}` listens on {bind}, but `advertise` has no {family} address: write one, or change `{key}`"))
    }
}

impl<'de> Deserialize<'de> for Advertise {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Advertise, D::Error> {
        Advertise::parse(&String::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str, bind: &str) -> String {
        Advertise::parse(text).unwrap().at("manager.grpc", bind.parse().unwrap()).unwrap()
    }

    #[test]
    fn the_advertised_address_has_the_bound_port() {
        for (text, expected) in [
            ("10.0.0.7", "10.0.0.7:7201"),
            (" 2001:db8::7\n", "[2001:db8::7]:7201"),
            ("[2001:db8::7]", "[2001:db8::7]:7201"),
            ("Manager-1.vedette.svc.", "manager-1.vedette.svc:7201"),
        ] {
            assert_eq!(at(text, "[::]:7201"), expected, "{text:?}");
        }
    }

    #[test]
    fn an_address_that_cannot_be_connected_to_is_refused_with_the_remedy() {
        for text in ["10.0.0.7:7000", "http://10.0.0.7", "", "a b", "$(POD_IP)"] {
            let refusal = Advertise::parse(text).unwrap_err().to_string();
            assert!(refusal.contains("without a port"), "{refusal}");
        }
        assert!(Advertise::parse("0.0.0.0").unwrap_err().to_string().contains("others connect to"));

        let six = Advertise::parse("2001:db8::7").unwrap();
        let four: SocketAddr = "0.0.0.0:7201".parse().unwrap();
        let refusal = six.at("manager.grpc", four).unwrap_err().to_string();
        assert!(refusal.contains("`manager.grpc`") && refusal.contains("[::]:7201"), "{refusal}");
    }

    #[test]
    fn a_dispatcher_advertises_an_address_of_the_family_it_listens_on() {
        let address = |text: &str, bind: &str| {
            Advertise::parse(text).unwrap().address("dispatcher.inner", bind.parse().unwrap())
        };

        assert_eq!(address("10.0.0.7", "0.0.0.0:7000").unwrap(), "10.0.0.7:7000".parse().unwrap());
        assert_eq!(address("localhost", "0.0.0.0:7000").unwrap(), "127.0.0.1:7000".parse().unwrap());
        let refusal = address("2001:db8::7", "0.0.0.0:7000").unwrap_err().to_string();
        assert!(refusal.contains("no IPv4 address"), "{refusal}");
    }
}
