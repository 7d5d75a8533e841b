//! The sockets of all phones and of the PBX, served by one thread with epoll.

use std::io::{self, ErrorKind, IoSlice, IoSliceMut, Read, Write};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, UdpSocket};
use std::os::fd::{AsFd, AsRawFd};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use bytes::{Buf, Bytes, BytesMut};
use nix::errno::Errno;
use nix::libc::{in_addr, in_pktinfo};
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrIn, SockaddrStorage, recvmsg, sendmsg, setsockopt,
    sockopt,
};
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use sip::{Frame, Message, MessageLimits, NotSip, StreamFramer, Transport};
use socket2::SockRef;

use crate::phones::Flow;

pub struct Sockets {
    /// Those of the phones, and then those of a PBX.
    sockets: Vec<Socket>,
    /// The flows of the phones; a PBX's socket has no fixed peer, so it has none.
    flows: Vec<Flow>,
    /// The connections with unsent bytes.
    unflushed: Vec<usize>,
    epoll: Epoll,
    /// Ends a wait. The time-out of epoll is in whole milliseconds, which would add to the latencies of an open loop.
    timer: TimerFd,
    /// Receives the first Ctrl-C or SIGTERM; the second one ends the process.
    signals: SignalFd,
    is_interrupted: bool,
    buffer: Vec<u8>,
}

enum Socket {
    /// With an unspecified IP address in `local`, the socket has its port at every loopback address.
    Udp {
        socket: UdpSocket,
        local: SocketAddr,
    },
    Tcp(Box<Connection>),
}

struct Connection {
    stream: TcpStream,
    flow: Flow,
    framer: StreamFramer,
    unsent: BytesMut,
}

/// Linux grants at most `net.core.rmem_max`.
const RECEIVE_BUFFER: usize = 4 << 20;
/// Datagrams of one socket before other sockets and timers get their turn.
const MAX_BURST: usize = 64;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const CONNECT_AGAIN: Duration = Duration::from_millis(100);
/// The epoll tokens of the timer and the signals; that of a socket is its index.
const TIMER: u64 = u64::MAX;
const SIGNALS: u64 = u64::MAX - 1;

impl Sockets {
    /// Opens `count` sockets for phones, which use the targets in turns.
    ///
    /// With `has_all_addresses` a flow may have any loopback address as its local one. So there can be far more flows than descriptors.
    pub fn open(
        targets: &[SocketAddr],
        transport: Transport,
        count: usize,
        has_all_addresses: bool,
    ) -> anyhow::Result<Sockets> {
        ensure!(
            !has_all_addresses || targets.iter().all(SocketAddr::is_ipv4),
            "IPv6 has only one loopback address; use an IPv4 target, or leave out --tenant-addresses"
        );
        reserve_descriptors(count)?;
        let epoll = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?;
        let timer = TimerFd::new(ClockId::CLOCK_MONOTONIC, TimerFlags::TFD_CLOEXEC)?;
        epoll.add(&timer, EpollEvent::new(EpollFlags::EPOLLIN, TIMER))?;
        let signals = SignalFd::with_flags(&interrupts(), SfdFlags::SFD_CLOEXEC)?;
        epoll.add(&signals, EpollEvent::new(EpollFlags::EPOLLIN, SIGNALS))?;
        let buffer = vec![0; MessageLimits::default().message];
        let mut sockets = Sockets {
            sockets: Vec::new(),
            flows: Vec::new(),
            unflushed: Vec::new(),
            epoll,
            timer,
            signals,
            is_interrupted: false,
            buffer,
        };
        for (socket, &remote) in targets.iter().cycle().take(count).enumerate() {
            let local = match transport {
                Transport::Tcp => sockets.connect(remote),
                _ if has_all_addresses => sockets.bind_all_loopback(),
                _ => source_for(remote).and_then(|source| sockets.bind(source)),
            };
            let local = local.with_context(|| {
                format!(
                    "cannot open {transport} socket {} of {count} to {remote}; check --target and --sockets",
                    socket + 1
                )
            })?;
            sockets.flows.push(Flow { socket, transport, local, remote });
        }
        interrupts().thread_block()?;
        Ok(sockets)
    }

    /// Returns whether Ctrl-C or SIGTERM has arrived since the last call.
    pub fn take_interrupt(&mut self) -> bool {
        std::mem::take(&mut self.is_interrupted)
    }

    /// Opens a UDP socket, and returns its address.
    pub fn bind(&mut self, address: SocketAddr) -> io::Result<SocketAddr> {
        self.add_udp(UdpSocket::bind(address)?)
    }

    /// Returns the flow of the user with this number. Users share the sockets in turns.
    pub fn flow(&self, user: usize) -> Flow {
        self.flows[user % self.flows.len()]
    }

    pub fn udp_addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.sockets.iter().filter_map(|socket| match socket {
            Socket::Udp { local, .. } => Some(*local),
            Socket::Tcp(_) => None,
        })
    }

    /// Sends a datagram, or queues a message on a connection until [`Self::flush`] or [`Self::receive`].
    pub fn send(&mut self, flow: Flow, message: &[u8]) -> anyhow::Result<()> {
        match &mut self.sockets[flow.socket] {
            Socket::Udp { socket, local } => match send_datagram(socket, *local, flow, message) {
                // A full buffer loses the datagram as a network would, and its transaction retransmits.
                Err(error) if error.kind() != ErrorKind::WouldBlock => {
                    return Err(error).with_context(|| format!("cannot send to {}", flow.remote));
                }
                _ => {}
            },
            Socket::Tcp(connection) => {
                if connection.unsent.is_empty() {
                    self.unflushed.push(flow.socket);
                }
                connection.unsent.extend_from_slice(message);
            }
        }
        Ok(())
    }

    /// Writes the queued messages, as far as the connections take them.
    pub fn flush(&mut self) -> anyhow::Result<()> {
        for index in std::mem::take(&mut self.unflushed) {
            if let Socket::Tcp(connection) = &mut self.sockets[index] {
                connection.write()?;
                self.unflushed.extend((!connection.unsent.is_empty()).then_some(index));
            }
        }
        Ok(())
    }

    /// Waits at most `wait` for messages, and passes each to `take`.
    pub fn receive(
        &mut self,
        mut wait: Duration,
        mut take: impl FnMut(Result<Message, NotSip>, Flow),
    ) -> anyhow::Result<()> {
        self.flush()?;
        if !self.unflushed.is_empty() {
            wait = wait.min(Duration::from_millis(1));
        }
        let mut events = [EpollEvent::empty(); 64];
        let ready = self.wait(wait, &mut events)?;
        for event in events[..ready].iter().filter(|event| event.data() != TIMER) {
            if event.data() == SIGNALS {
                self.is_interrupted = self.signals.read_signal()?.is_some();
                interrupts().thread_unblock()?;
                continue;
            }
            self.read(event.data() as usize, &mut take)?;
        }
        // Epoll returns the ready sockets in turns. A PBX has the traffic of all phones, and would get one turn among thousands.
        if ready == events.len() {
            (self.flows.len()..self.sockets.len()).try_for_each(|pbx| self.read(pbx, &mut take))?;
        }
        Ok(())
    }

    fn read(
        &mut self,
        index: usize,
        take: &mut impl FnMut(Result<Message, NotSip>, Flow),
    ) -> anyhow::Result<()> {
        let (socket, bound) = match &mut self.sockets[index] {
            Socket::Tcp(connection) => return connection.read(&mut self.buffer, take),
            Socket::Udp { socket, local } => (socket, *local),
        };
        for _ in 0..MAX_BURST {
            let Ok((length, local, remote)) = receive_datagram(socket, bound, &mut self.buffer) else {
                break;
            };
            let datagram = &self.buffer[..length];
            let is_keep_alive = datagram.iter().all(|byte| matches!(byte, 0 | b'\r' | b'\n'));
            if !is_keep_alive {
                let flow = Flow { socket: index, transport: Transport::Udp, local, remote };
                take(Message::parse(Bytes::copy_from_slice(datagram), &MessageLimits::default()), flow);
            }
        }
        Ok(())
    }

    /// Opens a UDP socket that has one port at all loopback addresses. Returns the first of them.
    fn bind_all_loopback(&mut self) -> io::Result<SocketAddr> {
        let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::DGRAM, None)?;
        // Without the device, the port would be open to other machines too.
        setsockopt(&socket, sockopt::BindToDevice, &"lo".into())?;
        setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?;
        socket.bind(&SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)).into())?;
        let port = self.add_udp(socket.into())?.port();
        Ok((Ipv4Addr::LOCALHOST, port).into())
    }

    fn add_udp(&mut self, socket: UdpSocket) -> io::Result<SocketAddr> {
        let local = socket.local_addr()?;
        SockRef::from(&socket).set_recv_buffer_size(RECEIVE_BUFFER)?;
        self.register(&socket)?;
        self.sockets.push(Socket::Udp { socket, local });
        Ok(local)
    }

    fn connect(&mut self, remote: SocketAddr) -> io::Result<SocketAddr> {
        let start = Instant::now();
        let stream = loop {
            match TcpStream::connect_timeout(&remote, CONNECT_TIMEOUT) {
                // The server may be starting.
                Err(error)
                    if error.kind() == ErrorKind::ConnectionRefused && start.elapsed() < CONNECT_TIMEOUT =>
                {
                    std::thread::sleep(CONNECT_AGAIN);
                }
                stream => break stream?,
            }
        };
        stream.set_nodelay(true)?;
        self.register(&stream)?;
        let local = stream.local_addr()?;
        let flow = Flow { socket: self.sockets.len(), transport: Transport::Tcp, local, remote };
        let framer = StreamFramer::new(MessageLimits::default());
        let unsent = BytesMut::new();
        self.sockets.push(Socket::Tcp(Box::new(Connection { stream, flow, framer, unsent })));
        Ok(local)
    }

    /// Registers the socket that is added next.
    fn register(&self, socket: &impl AsFd) -> io::Result<()> {
        SockRef::from(socket).set_nonblocking(true)?;
        Ok(self.epoll.add(socket, EpollEvent::new(EpollFlags::EPOLLIN, self.sockets.len() as u64))?)
    }

    fn wait(&self, wait: Duration, events: &mut [EpollEvent]) -> nix::Result<usize> {
        let mut timeout = EpollTimeout::ZERO;
        if !wait.is_zero() {
            self.timer.set(Expiration::OneShot(wait.into()), TimerSetTimeFlags::empty())?;
            timeout = EpollTimeout::NONE;
        }
        match self.epoll.wait(events, timeout) {
            Err(Errno::EINTR) => Ok(0),
            result => result,
        }
    }
}

impl Connection {
    fn read(
        &mut self,
        buffer: &mut [u8],
        take: &mut impl FnMut(Result<Message, NotSip>, Flow),
    ) -> anyhow::Result<()> {
        match self.stream.read(buffer) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Ok(0) | Err(_) => bail!(self.closed()),
            Ok(length) => self.framer.push(&buffer[..length]),
        }
        while let Some(frame) = self.framer.next() {
            match frame {
                Ok(Frame::KeepAlive) => {}
                Ok(Frame::Message(framed)) => take(framed.parse(&MessageLimits::default()), self.flow),
                Err(error) => bail!("{} does not send SIP ({error}); check --target", self.flow.remote),
            }
        }
        Ok(())
    }

    fn write(&mut self) -> anyhow::Result<()> {
        match self.stream.write(&self.unsent) {
            Ok(length) => self.unsent.advance(length),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(_) => bail!(self.closed()),
        }
        Ok(())
    }

    fn closed(&self) -> String {
        format!(
            "{} has closed a connection; see its log, and limits.connections_per_source",
            self.flow.remote
        )
    }
}

/// Sends a datagram from the flow's local address. `bound` is the address of the socket.
fn send_datagram(socket: &UdpSocket, bound: SocketAddr, flow: Flow, message: &[u8]) -> io::Result<usize> {
    match flow.local {
        SocketAddr::V4(source) if bound.ip().is_unspecified() => {
            let ipi_spec_dst = in_addr { s_addr: source.ip().to_bits().to_be() };
            let info = in_pktinfo { ipi_ifindex: 0, ipi_spec_dst, ipi_addr: in_addr { s_addr: 0 } };
            let control = [ControlMessage::Ipv4PacketInfo(&info)];
            let remote = SockaddrStorage::from(flow.remote);
            Ok(sendmsg(
                socket.as_raw_fd(),
                &[IoSlice::new(message)],
                &control,
                MsgFlags::empty(),
                Some(&remote),
            )?)
        }
        _ => socket.send_to(message, flow.remote),
    }
}

/// Returns the length, the destination and the source of the next datagram. `bound` is the address of the socket.
fn receive_datagram(
    socket: &UdpSocket,
    bound: SocketAddr,
    buffer: &mut [u8],
) -> io::Result<(usize, SocketAddr, SocketAddr)> {
    if !bound.ip().is_unspecified() {
        let (length, remote) = socket.recv_from(buffer)?;
        return Ok((length, bound, remote));
    }
    let mut slices = [IoSliceMut::new(buffer)];
    let mut control = nix::cmsg_space!(in_pktinfo);
    let received =
        recvmsg::<SockaddrIn>(socket.as_raw_fd(), &mut slices, Some(&mut control), MsgFlags::empty())?;
    let (Some(ControlMessageOwned::Ipv4PacketInfo(info)), Some(remote)) =
        (received.cmsgs()?.next(), received.address)
    else {
        return Err(ErrorKind::InvalidData.into());
    };
    let destination = Ipv4Addr::from_bits(u32::from_be(info.ipi_addr.s_addr));
    Ok((received.bytes, (destination, bound.port()).into(), (remote.ip(), remote.port()).into()))
}

fn interrupts() -> SigSet {
    Signal::SIGINT | Signal::SIGTERM
}

/// Returns the local address from which the kernel would reach a target, with port 0. Sends nothing.
fn source_for(target: SocketAddr) -> io::Result<SocketAddr> {
    let probe = match target {
        SocketAddr::V4(_) => UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)),
        SocketAddr::V6(_) => UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)),
    }?;
    probe.connect(target)?;
    let mut source = probe.local_addr()?;
    source.set_port(0);
    Ok(source)
}

/// Raises the limit of open files to the hard limit.
fn reserve_descriptors(sockets: usize) -> anyhow::Result<()> {
    const OTHER_FILES: u64 = 16;
    let maximum = getrlimit(Resource::Nofile).maximum;
    if let Some(maximum) = maximum {
        ensure!(
            sockets as u64 + OTHER_FILES <= maximum,
            "{sockets} sockets exceed the limit of {maximum} open files; raise `ulimit -Hn`, or lower --sockets"
        );
    }
    Ok(setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?)
}
