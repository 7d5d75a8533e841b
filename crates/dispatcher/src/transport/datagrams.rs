//! Receives and sends several datagrams per system call (recvmmsg, sendmmsg). No other file uses nix for sockets.
//!
//! The headers are built for each call, so no pointer outlives the call.

use std::io::{self, IoSlice, IoSliceMut};
use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd};

use bytes::Bytes;
use nix::sys::socket::{MsgFlags, MultiHeaders, SockaddrStorage, recvmmsg, sendmmsg, setsockopt};
use nix::{getsockopt_impl, libc, setsockopt_impl, sockopt_impl};
use tokio::io::Interest;
use tokio::net::UdpSocket;

sockopt_impl!(
    /// Whether the network may fragment large datagrams.
    Ipv4PathMtu,
    Both,
    libc::IPPROTO_IP,
    libc::IP_MTU_DISCOVER,
    libc::c_int
);
sockopt_impl!(
    /// The same for IPv6, where only the sender fragments.
    Ipv6PathMtu,
    Both,
    libc::IPPROTO_IPV6,
    libc::IPV6_MTU_DISCOVER,
    libc::c_int
);

/// Allows the network to fragment datagrams. Linux forbids it by default, and then a NOTIFY larger than a hop allows (PPPoE, a
/// tunnel) is lost wherever ICMP is filtered.
pub fn allow_fragments(socket: &impl AsFd, is_ipv6: bool) -> io::Result<()> {
    let set = match is_ipv6 {
        true => setsockopt(socket, Ipv6PathMtu, &libc::IPV6_PMTUDISC_DONT),
        false => setsockopt(socket, Ipv4PathMtu, &libc::IP_PMTUDISC_DONT),
    };
    Ok(set?)
}

/// Buffers for received datagrams.
pub struct Buffers {
    bytes: Vec<u8>,
    /// How many buffers the next call gets. Each needs 200 bytes of headers, so the number shrinks while few datagrams arrive at once.
    offered: usize,
}

/// Size of a buffer in bytes; no datagram is larger.
const LARGEST: usize = 65_536;

impl Buffers {
    /// Allocates at least one buffer. The kernel provides the memory only when it is written.
    pub fn new(datagrams: usize) -> Buffers {
        Buffers { bytes: vec![0; LARGEST * datagrams.max(1)], offered: usize::MAX }
    }
}

/// Passes received datagrams to `take`, at most one per buffer. Returns `WouldBlock` if the socket is empty.
pub fn receive(
    socket: &UdpSocket,
    buffers: &mut Buffers,
    mut take: impl FnMut(&[u8], SocketAddr),
) -> io::Result<()> {
    socket.try_io(Interest::READABLE, || {
        let mut slices: Vec<_> = buffers
            .bytes
            .chunks_mut(LARGEST)
            .take(buffers.offered)
            .map(|buffer| [IoSliceMut::new(buffer)])
            .collect();
        let all = slices.len();
        let mut headers = MultiHeaders::<SockaddrStorage>::preallocate(all, None);
        let received =
            recvmmsg(socket.as_raw_fd(), &mut headers, slices.iter_mut(), MsgFlags::MSG_DONTWAIT, None)?;
        let mut count = 0;
        for datagram in received {
            if let Some(from) = datagram.address.and_then(address) {
                take(datagram.iovs().next().unwrap_or_default(), from);
            }
            count += 1;
        }
        // With a free buffer left the socket was empty, so another call is unnecessary. Nothing else ends a batch early: an
        // unconnected socket receives no ICMP errors. A datagram that arrives later triggers a new readiness event.
        if count < all {
            buffers.offered = (all - 1).max(2 * count + 2);
            return Err(io::ErrorKind::WouldBlock.into());
        }
        buffers.offered = usize::MAX;
        Ok(())
    })
}

/// Sends datagrams in order and returns how many were sent; an error concerns the first.
pub fn send<'a>(
    socket: &UdpSocket,
    datagrams: impl Iterator<Item = &'a (Bytes, SocketAddr)>,
) -> io::Result<usize> {
    socket.try_io(Interest::WRITABLE, || {
        let (slices, addresses): (Vec<_>, Vec<_>) =
            datagrams.map(|(bytes, to)| ([IoSlice::new(bytes)], Some(SockaddrStorage::from(*to)))).unzip();
        let mut headers = MultiHeaders::preallocate(slices.len(), None);
        let flags = MsgFlags::MSG_DONTWAIT;
        let sent = sendmmsg(socket.as_raw_fd(), &mut headers, &slices, &addresses, [], flags)?;
        Ok(sent.count())
    })
}

fn address(from: SockaddrStorage) -> Option<SocketAddr> {
    let v4 = from.as_sockaddr_in().map(|from| SocketAddr::V4((*from).into()));
    v4.or_else(|| from.as_sockaddr_in6().map(|from| SocketAddr::V6((*from).into())))
}

#[cfg(test)]
mod tests {
    use nix::sys::socket::getsockopt;

    use super::*;

    #[tokio::test]
    async fn sent_datagrams_may_be_fragmented() {
        if !test_inputs::has_ipv6() {
            return;
        }
        let [four, six] = ["127.0.0.1:0", "[::1]:0"].map(UdpSocket::bind);
        let (four, six) = (four.await.unwrap(), six.await.unwrap());

        allow_fragments(&four, false).unwrap();
        allow_fragments(&six, true).unwrap();

        assert_eq!(getsockopt(&four, Ipv4PathMtu), Ok(libc::IP_PMTUDISC_DONT));
        assert_eq!(getsockopt(&six, Ipv6PathMtu), Ok(libc::IPV6_PMTUDISC_DONT));
    }
}
