//! The addresses under which others reach this process: `advertise` for the other roles, `dispatcher.advertise` for phones.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::time::Duration;

use anyhow::{Context, bail};
use placement::host_port;
use serde::Deserialize;
use tokio::net::lookup_host;
use tracing::info;

use super::domain;

/// The host of the inner ports.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub enum Advertise {
    Address(IpAddr),
    Host(String),
}

impl TryFrom<String> for Advertise {
    type Error = anyhow::Error;

    fn try_from(text: String) -> anyhow::Result<Advertise> {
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
}

impl Advertise {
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

/// An address for phones, or a name that is resolved at the start.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub enum Advertised {
    Address(SocketAddr),
    /// `host:port`
    Name(String),
}

/// The longest time to resolve a name: a Kubernetes Service that is created with its pods is not yet in every DNS server.
const LOOK_UP: Duration = Duration::from_secs(30);
const LOOK_UP_AGAIN: Duration = Duration::from_millis(500);

impl TryFrom<String> for Advertised {
    type Error = String;

    fn try_from(text: String) -> Result<Advertised, String> {
        match text.parse() {
            Ok(address) => Ok(Advertised::Address(address)),
            Err(_) if host_port::is_valid(&text) => Ok(Advertised::Name(text)),
            Err(_) => {
                Err(format!("{text:?} is no address: write it as 192.0.2.1:5060 or sip.example.com:5060"))
            }
        }
    }
}

impl Advertised {
    /// Returns the address, or the unspecified one for a name that is not resolved, which the dispatcher refuses.
    pub fn address(&self) -> SocketAddr {
        match self {
            Advertised::Address(address) => *address,
            Advertised::Name(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        }
    }

    /// `bind`: the listener that others reach at this name.
    pub async fn look_up(&mut self, bind: SocketAddr) -> anyhow::Result<()> {
        let Advertised::Name(name) = self else { return Ok(()) };
        let name = std::mem::take(name);
        let find = async {
            loop {
                match lookup_host(&name)
                    .await
                    .map(|mut found| found.find(|it| it.is_ipv4() == bind.is_ipv4()))
                {
                    Ok(Some(address)) => return address,
                    failed => info!(name, ?failed, "Cannot resolve the advertised address yet"),
                }
                tokio::time::sleep(LOOK_UP_AGAIN).await;
            }
        };
        let found = tokio::time::timeout(LOOK_UP, find).await;
        *self = Advertised::Address(found.with_context(|| {
            format!(
                "`dispatcher.advertise`: cannot resolve {name}; write the address itself, or correct the DNS"
            )
        })?);
        Ok(())
    }
}

/// The host name that phones get in place of the advertised addresses.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct PublicName(pub String);

impl TryFrom<String> for PublicName {
    type Error = String;

    fn try_from(text: String) -> Result<PublicName, String> {
        match Advertise::try_from(text.clone()) {
            Ok(Advertise::Host(host)) => Ok(PublicName(host)),
            _ => Err(format!(
                "{text:?} is no host name: write one such as sip.example.com; addresses and ports belong in `dispatcher.advertise`"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_public_name_is_a_host_name_without_a_port() {
        let read = |text: &str| PublicName::try_from(text.to_owned());

        assert_eq!(read(" SIP.example.com.").unwrap().0, "sip.example.com");
        for text in ["sip.example.com:5060", "192.0.2.1", "[2001:db8::1]", "sip:example.com", ""] {
            assert!(read(text).unwrap_err().contains("`dispatcher.advertise`"), "{text}");
        }
    }

    #[tokio::test]
    async fn an_advertised_name_is_resolved() {
        let read = |text: &str| Advertised::try_from(text.to_owned());
        let mut named = read("localhost:5060").unwrap();
        assert!(named.address().ip().is_unspecified());

        named.look_up("127.0.0.1:5060".parse().unwrap()).await.unwrap();

        assert_eq!(named.address(), "127.0.0.1:5060".parse().unwrap());
        assert_eq!(read("[::1]:1").unwrap().address(), "[::1]:1".parse().unwrap());
        assert!(read("sip.example.com").unwrap_err().contains("sip.example.com:5060"));
    }

    fn at(text: &str, bind: &str) -> String {
        Advertise::try_from(text.to_owned()).unwrap().at("manager.grpc", bind.parse().unwrap()).unwrap()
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
            let refusal = Advertise::try_from(text.to_owned()).unwrap_err().to_string();
            assert!(refusal.contains("without a port"), "{refusal}");
        }
        assert!(
            Advertise::try_from("0.0.0.0".to_owned()).unwrap_err().to_string().contains("others connect to")
        );

        let six = Advertise::try_from("2001:db8::7".to_owned()).unwrap();
        let four: SocketAddr = "0.0.0.0:7201".parse().unwrap();
        let refusal = six.at("manager.grpc", four).unwrap_err().to_string();
        assert!(refusal.contains("`manager.grpc`") && refusal.contains("[::]:7201"), "{refusal}");
    }

    #[test]
    fn a_dispatcher_advertises_an_address_of_the_family_it_listens_on() {
        let address = |text: &str, bind: &str| {
            Advertise::try_from(text.to_owned()).unwrap().address("dispatcher.inner", bind.parse().unwrap())
        };

        assert_eq!(address("10.0.0.7", "0.0.0.0:7000").unwrap(), "10.0.0.7:7000".parse().unwrap());
        assert_eq!(address("localhost", "0.0.0.0:7000").unwrap(), "127.0.0.1:7000".parse().unwrap());
        let refusal = address("2001:db8::7", "0.0.0.0:7000").unwrap_err().to_string();
        assert!(refusal.contains("no IPv4 address"), "{refusal}");
    }
}
