//! The PROXY protocol, version 2 (proxy-protocol.txt of HAProxy, section 2.2): a load balancer sends the phone's address first on
//! each connection.
//!
//! The configuration determines whether there is a header. Detecting it would allow phones to forge their addresses.

use std::io;
use std::net::{IpAddr, SocketAddr};

use tokio::io::{AsyncRead, AsyncReadExt};

const SIGNATURE: [u8; 12] = *b"\r\n\r\n\0\r\nQUIT\n";
const VERSION: u8 = 2;
const HEAD: usize = 16;
/// In bytes. Addresses need at most 216; other fields (a name, a certificate) are skipped.
const LONGEST: usize = 4 << 10;

/// The source of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionSource {
    /// The load balancer itself, as for a health check, or an unknown source.
    Proxy,
    Phone(SocketAddr),
}

#[derive(Debug, thiserror::Error)]
pub enum HeaderError {
    #[error(transparent)]
    Stream(#[from] io::Error),
    #[error("{0}")]
    Refused(HeaderRefusal),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeaderRefusal {
    #[error("the connection does not begin with a PROXY header")]
    Missing,
    #[error("the PROXY header has version 1: configure version 2")]
    Version1,
    #[error("the PROXY header has an unknown version, command or address family")]
    Unknown,
    #[error("the PROXY header is longer than {LONGEST} bytes")]
    TooLong,
    #[error("the PROXY header is too short for its addresses")]
    TooShort,
}

/// The fixed part of the header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Head {
    kind: AddressKind,
    length: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AddressKind {
    /// The address is skipped.
    None,
    Ipv4,
    Ipv6,
}

/// Reads the header and no further bytes.
pub async fn read(mut stream: impl AsyncRead + Unpin) -> Result<ConnectionSource, HeaderError> {
    let mut head = [0; HEAD];
    stream.read_exact(&mut head).await?;
    let head = Head::parse(&head).map_err(HeaderError::Refused)?;
    let mut addresses = vec![0; head.length];
    stream.read_exact(&mut addresses).await?;
    head.origin(&addresses).map_err(HeaderError::Refused)
}

impl Head {
    fn parse(head: &[u8; HEAD]) -> Result<Head, HeaderRefusal> {
        let [.., command, family, high, low] = *head;
        if head.starts_with(b"PROXY ") {
            return Err(HeaderRefusal::Version1);
        }
        if !head.starts_with(&SIGNATURE) {
            return Err(HeaderRefusal::Missing);
        }
        let kind = match (command >> 4, command & 0x0f, family >> 4, family & 0x0f) {
            (VERSION, 0, ..) => AddressKind::None,
            (VERSION, 1, 1, 1) => AddressKind::Ipv4,
            (VERSION, 1, 2, 1) => AddressKind::Ipv6,
            // Unspecified, a Unix socket or datagrams: not the address of a phone's connection.
            (VERSION, 1, 0..=3, 0..=2) => AddressKind::None,
            _ => return Err(HeaderRefusal::Unknown),
        };
        let length = usize::from(u16::from_be_bytes([high, low]));
        if length > LONGEST { Err(HeaderRefusal::TooLong) } else { Ok(Head { kind, length }) }
    }

    fn origin(self, addresses: &[u8]) -> Result<ConnectionSource, HeaderRefusal> {
        let source = match self.kind {
            AddressKind::None => return Ok(ConnectionSource::Proxy),
            AddressKind::Ipv4 => source::<4>(addresses),
            AddressKind::Ipv6 => source::<16>(addresses),
        };
        source.map(ConnectionSource::Phone).ok_or(HeaderRefusal::TooShort)
    }
}

/// Both addresses come first, then both ports.
fn source<const N: usize>(bytes: &[u8]) -> Option<SocketAddr>
where
    IpAddr: From<[u8; N]>,
{
    let (source, rest) = bytes.split_first_chunk::<N>()?;
    let (_destination, ports) = rest.split_first_chunk::<N>()?;
    let ([high, low], _) = ports.split_first_chunk::<2>().filter(|_| ports.len() >= 4)?;
    Some(SocketAddr::new(IpAddr::from(*source).to_canonical(), u16::from_be_bytes([*high, *low])))
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use proptest::prelude::*;

    use super::*;

    const V4: [u8; 12] = [192, 0, 2, 7, 10, 0, 0, 1, 0x9c, 0x40, 0x13, 0xc4];

    fn header(command: u8, family: u8, addresses: &[u8]) -> Vec<u8> {
        let length = u16::try_from(addresses.len()).unwrap().to_be_bytes();
        [&SIGNATURE[..], &[command, family], &length, addresses].concat()
    }

    fn read_all(mut bytes: &[u8]) -> (Result<ConnectionSource, HeaderError>, &[u8]) {
        let read = read(&mut bytes).now_or_never().expect("all is there");
        (read, bytes)
    }

    fn refusal(bytes: &[u8]) -> Option<HeaderRefusal> {
        match read_all(bytes).0 {
            Err(HeaderError::Refused(refusal)) => Some(refusal),
            _ => None,
        }
    }

    #[test]
    fn the_phones_address_is_read_and_no_byte_after_the_header() {
        let v6 = [[0x20; 16], [0x10; 16]].concat();
        let v6 = [&v6[..], &[0, 80, 0, 1], b"\x04\0\x02ab"].concat();
        let mapped = [&[0; 10][..], &[0xff, 0xff, 192, 0, 2, 7], &[0; 16], &[0x9c, 0x40, 0, 1]].concat();
        for (family, addresses, expected) in [
            (0x11, &V4[..], "192.0.2.7:40000"),
            (0x21, &v6, "[2020:2020:2020:2020:2020:2020:2020:2020]:80"),
            (0x21, &mapped, "192.0.2.7:40000"),
        ] {
            let bytes = [header(0x21, family, addresses), b"REGISTER".to_vec()].concat();
            let (origin, left) = read_all(&bytes);
            assert_eq!(origin.unwrap(), ConnectionSource::Phone(expected.parse().unwrap()));
            assert_eq!(left, b"REGISTER");
        }
    }

    #[test]
    fn a_header_without_an_address_means_the_load_balancer_itself() {
        for (command, family, addresses) in [
            (0x20, 0x00, &[][..]),
            (0x20, 0x11, &V4),
            (0x20, 0xff, b"abc"),
            (0x21, 0x00, &[]),
            (0x21, 0x12, &V4),
        ] {
            assert_eq!(read_all(&header(command, family, addresses)).0.unwrap(), ConnectionSource::Proxy);
        }
    }

    #[test]
    fn each_invalid_header_is_refused_with_its_reason() {
        let long = header(0x21, 0x11, &[0; LONGEST + 1]);
        for (bytes, expected) in [
            (&b"REGISTER sip:lab.test SIP/2.0"[..], HeaderRefusal::Missing),
            (b"PROXY TCP4 192.0.2.7 10.0.0.1 1 2\r\n", HeaderRefusal::Version1),
            (&header(0x11, 0x11, &V4), HeaderRefusal::Unknown),
            (&header(0x22, 0x11, &V4), HeaderRefusal::Unknown),
            (&header(0x21, 0x41, &V4), HeaderRefusal::Unknown),
            (&header(0x21, 0x13, &V4), HeaderRefusal::Unknown),
            (&header(0x21, 0x11, &V4[..11]), HeaderRefusal::TooShort),
            (&header(0x21, 0x21, &V4), HeaderRefusal::TooShort),
            (&long, HeaderRefusal::TooLong),
        ] {
            assert_eq!(refusal(bytes), Some(expected), "{bytes:?}");
        }
    }

    proptest! {
        /// A damaged header is refused or has another meaning; an incomplete one needs more bytes.
        #[test]
        fn no_damage_makes_it_panic(
            command in 0x1f..0x24u8,
            family in any::<u8>(),
            addresses in prop::collection::vec(any::<u8>(), 0..60),
            length in prop::option::of(any::<u16>()),
            end in 0..100usize,
        ) {
            let mut bytes = header(command, family, &addresses);
            if let Some(length) = length {
                bytes[14..16].copy_from_slice(&length.to_be_bytes());
            }
            bytes.truncate(end);
            let is_whole = bytes.len() >= HEAD && {
                let length = usize::from(u16::from_be_bytes([bytes[14], bytes[15]]));
                bytes.len() >= HEAD + length
            };

            match read_all(&bytes).0 {
                Ok(_) => prop_assert!(is_whole),
                Err(HeaderError::Stream(_)) => prop_assert!(!is_whole),
                Err(HeaderError::Refused(_)) => prop_assert!(bytes.len() >= HEAD),
            }
        }
    }
}
