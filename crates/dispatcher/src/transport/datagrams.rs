//! Receives and sends several datagrams per system call (recvmmsg, sendmmsg).
//!
//! The headers are built for each call, so no pointer outlives the call.

use std::io::{self, IoSlice, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::{AsFd, AsRawFd};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, MultiHeaders, RecvMsg, SockaddrStorage, recvmmsg,
    sendmmsg, setsockopt, sockopt,
};
use nix::{cmsg_space, getsockopt_impl, libc, setsockopt_impl, sockopt_impl};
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

/// Makes the kernel report the address of this host to which each datagram was sent.
pub fn report_local_addresses(socket: &impl AsFd, is_ipv6: bool) -> io::Result<()> {
    if is_ipv6 {
        setsockopt(socket, sockopt::Ipv6RecvPacketInfo, &true)?;
    } else {
        setsockopt(socket, sockopt::Ipv4PacketInfo, &true)?;
    }
    Ok(())
}

/// Makes the kernel report when each datagram has arrived.
pub fn report_arrival_times(socket: &impl AsFd) -> io::Result<()> {
    Ok(setsockopt(socket, sockopt::ReceiveTimestampns, &true)?)
}

/// What the kernel reports about a received datagram.
#[derive(Default)]
pub struct Arrival {
    /// Needs [`report_local_addresses`].
    pub local: Option<IpAddr>,
    /// The time in the socket; zero without [`report_arrival_times`]. A step of the clock falsifies it for the datagrams that wait then.
    pub waited: Duration,
}

/// A datagram to send.
pub struct Datagram {
    pub bytes: Bytes,
    pub to: SocketAddr,
    /// `None`: the bound address, or the choice of the kernel.
    pub source: Option<IpAddr>,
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

/// Passes received datagrams to `take`, at most one per buffer, with their senders. Returns `WouldBlock` if the socket is empty.
pub fn receive(
    socket: &UdpSocket,
    buffers: &mut Buffers,
    mut take: impl FnMut(&[u8], SocketAddr, Arrival),
) -> io::Result<()> {
    socket.try_io(Interest::READABLE, || {
        let mut slices: Vec<_> = buffers
            .bytes
            .chunks_mut(LARGEST)
            .take(buffers.offered)
            .map(|buffer| [IoSliceMut::new(buffer)])
            .collect();
        let all = slices.len();
        // The report of IPv6 is the larger one.
        let control = Some(cmsg_space!(libc::timespec, libc::in6_pktinfo));
        let mut headers = MultiHeaders::<SockaddrStorage>::preallocate(all, control);
        let received =
            recvmmsg(socket.as_raw_fd(), &mut headers, slices.iter_mut(), MsgFlags::MSG_DONTWAIT, None)?;
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let mut count = 0;
        for datagram in received {
            if let Some(from) = datagram.address.and_then(address) {
                take(datagram.iovs().next().unwrap_or_default(), from, arrival(&datagram, now));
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
///
/// Stops before the first datagram with another source, because nix gives all datagrams of a call the same control message.
pub fn send<'a>(socket: &UdpSocket, datagrams: impl Iterator<Item = &'a Datagram>) -> io::Result<usize> {
    let mut datagrams = datagrams.peekable();
    let source = datagrams.peek().and_then(|first| first.source);
    let (slices, addresses): (Vec<_>, Vec<_>) = datagrams
        .take_while(|datagram| datagram.source == source)
        .map(|datagram| ([IoSlice::new(&datagram.bytes)], Some(SockaddrStorage::from(datagram.to))))
        .unzip();
    // The interface stays 0, so that the routes choose it. The space must fit exactly, because the kernel parses all of it.
    let (ipv4, ipv6);
    let (control, space) = match source {
        None => (None, None),
        Some(IpAddr::V4(source)) => {
            let ipi_spec_dst = libc::in_addr { s_addr: source.to_bits().to_be() };
            ipv4 = libc::in_pktinfo { ipi_ifindex: 0, ipi_spec_dst, ipi_addr: libc::in_addr { s_addr: 0 } };
            (Some(ControlMessage::Ipv4PacketInfo(&ipv4)), Some(cmsg_space!(libc::in_pktinfo)))
        }
        Some(IpAddr::V6(source)) => {
            ipv6 =
                libc::in6_pktinfo { ipi6_ifindex: 0, ipi6_addr: libc::in6_addr { s6_addr: source.octets() } };
            (Some(ControlMessage::Ipv6PacketInfo(&ipv6)), Some(cmsg_space!(libc::in6_pktinfo)))
        }
    };
    socket.try_io(Interest::WRITABLE, || {
        let mut headers = MultiHeaders::preallocate(slices.len(), space);
        let flags = MsgFlags::MSG_DONTWAIT;
        let sent =
            sendmmsg(socket.as_raw_fd(), &mut headers, &slices, &addresses, control.as_slice(), flags)?;
        Ok(sent.count())
    })
}

/// `now` is the time since 1970.
fn arrival(datagram: &RecvMsg<'_, '_, SockaddrStorage>, now: Duration) -> Arrival {
    let mut arrival = Arrival::default();
    for control in datagram.cmsgs().into_iter().flatten() {
        match control {
            // Unlike `ipi_addr`, this is an address of this host for a broadcast too.
            ControlMessageOwned::Ipv4PacketInfo(info) => {
                arrival.local = Some(Ipv4Addr::from_bits(u32::from_be(info.ipi_spec_dst.s_addr)).into());
            }
            ControlMessageOwned::Ipv6PacketInfo(info) => arrival.local = Some(info.ipi6_addr.s6_addr.into()),
            ControlMessageOwned::ScmTimestampns(time) => arrival.waited = now.saturating_sub(time.into()),
            _ => {}
        }
    }
    arrival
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

    #[tokio::test]
    async fn a_datagram_is_sent_from_its_source_and_received_with_its_local_address() {
        let mut families = vec![("0.0.0.0:0", "127.0.0.2", "127.0.0.3")];
        if test_inputs::has_ipv6() {
            families.push(("[::]:0", "::1", "::1"));
        }

        for (all, source, local) in families {
            let source: IpAddr = source.parse().unwrap();
            let local: IpAddr = local.parse().unwrap();
            let socket = UdpSocket::bind(all).await.unwrap();
            report_local_addresses(&socket, local.is_ipv6()).unwrap();
            let to = SocketAddr::new(local, socket.local_addr().unwrap().port());
            socket.writable().await.unwrap();

            send(&socket, [Datagram { bytes: "1".into(), to, source: Some(source) }].iter()).unwrap();

            socket.readable().await.unwrap();
            let mut received = Vec::new();
            let mut buffers = Buffers::new(1);
            receive(&socket, &mut buffers, |_, from, arrival| received.push((from.ip(), arrival.local)))
                .unwrap();
            assert_eq!(received, [(source, Some(local))]);
        }
    }

    #[tokio::test]
    async fn a_datagram_is_received_with_the_time_for_which_it_has_waited() {
        let pause = Duration::from_millis(20);
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        report_local_addresses(&socket, false).unwrap();
        report_arrival_times(&socket).unwrap();
        let began = std::time::Instant::now();

        // The kernel begins to record the times a moment after the option is set.
        let mut waited = Duration::ZERO;
        while waited < pause / 2 {
            assert!(began.elapsed() < 500 * pause, "no datagram has a time");
            socket.send_to(b"1", socket.local_addr().unwrap()).await.unwrap();
            socket.readable().await.unwrap();
            tokio::time::sleep(pause).await;
            let _ = receive(&socket, &mut Buffers::new(2), |_, _, arrival| waited = arrival.waited);
        }

        assert!(waited <= began.elapsed(), "{waited:?}");
    }
}
