//! Opens the sockets of a dispatcher.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use socket2::{Domain, Protocol, SockRef, Socket, TcpKeepalive, Type};
use tokio::net::{TcpListener, UdpSocket};

use super::datagrams;
use super::source_addresses::SourceAddresses;
use super::udp::UdpPort;
use crate::config::{Endpoint, SocketLimits};

/// Connections that the kernel queues until they are accepted.
const BACKLOG: i32 = 1024;
/// Silence after which TCP probes a connection. Load balancers that forward packets drop connections after some 350 s.
const IDLE: Duration = Duration::from_secs(120);
/// Attempts to find a port that is free for both TCP and UDP.
const ATTEMPTS: usize = 16;

/// Why a dispatcher cannot start.
#[derive(Debug, thiserror::Error)]
pub enum DispatcherStartError {
    #[error("{0} is in use")]
    InUse(SocketAddr),
    #[error("cannot listen on {address}: {error}")]
    Io { address: SocketAddr, error: io::Error },
    #[error("{cause}; set `{setting}` to a free port at an address of this machine")]
    Unbound { setting: &'static str, cause: Box<DispatcherStartError> },
    #[error("{0} is bound to all addresses: set `advertise` to the address that others use")]
    NoAdvertise(SocketAddr),
    #[error("{0} is advertised by two listeners: give each its own address or port")]
    AdvertisedTwice(SocketAddr),
    #[error("there is no listener: configure at least one")]
    NoListener,
    #[error("the listener {0} uses TLS: configure a certificate and its key")]
    NoCertificate(SocketAddr),
    #[error("the upstream uses TLS: configure the CA of its certificate")]
    UpstreamTrust,
    #[error(
        "the upstream has the address {0}: configure a listener for UDP and TCP with the same address family"
    )]
    UpstreamFamily(SocketAddr),
}

impl DispatcherStartError {
    /// Adds the setting with the address that could not be bound.
    pub(crate) fn of_setting(self, setting: &'static str) -> DispatcherStartError {
        DispatcherStartError::Unbound { setting, cause: Box::new(self) }
    }
}

/// Binds a public listener to one port for TCP and UDP. Port 0 selects one that is free for both.
pub fn pair(
    endpoint: &Endpoint,
    limits: &SocketLimits,
) -> Result<(TcpListener, UdpPort), DispatcherStartError> {
    let address = endpoint.bind;
    let attempts = if address.port() == 0 { ATTEMPTS } else { 1 };
    let mut attempt = 1;
    loop {
        let tcp = listener(address)?;
        let bound = tcp.local_addr().map_err(|error| DispatcherStartError::Io { address, error })?;
        match udp_port(bound, endpoint.advertise, limits) {
            Ok(udp) => return Ok((tcp, udp)),
            Err(error) if attempt == attempts => return Err(refused(bound, error)),
            Err(_) => attempt += 1,
        }
    }
}

pub fn listener(address: SocketAddr) -> Result<TcpListener, DispatcherStartError> {
    open_listener(address).map_err(|error| refused(address, error))
}

fn open_listener(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = socket(address, Type::STREAM, Protocol::TCP)?;
    // Allows a restart while connections of the previous process are in TIME_WAIT.
    socket.set_reuse_address(true)?;
    // Accepted connections inherit it.
    keep_alive(&SockRef::from(&socket))?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    TcpListener::from_std(socket.into())
}

/// Finds peers that have vanished, and keeps idle connections open in NATs and load balancers.
pub fn keep_alive(socket: &SockRef<'_>) -> io::Result<()> {
    let probes = TcpKeepalive::new().with_time(IDLE).with_interval(IDLE / 4).with_retries(4);
    socket.set_tcp_keepalive(&probes)?;
    socket.set_tcp_user_timeout(Some(2 * IDLE))
}

fn udp_port(
    address: SocketAddr,
    advertised: Option<SocketAddr>,
    limits: &SocketLimits,
) -> io::Result<UdpPort> {
    let socket = socket(address, Type::DGRAM, Protocol::UDP)?;
    // The kernel may grant less, which is no reason not to start.
    let _ = socket.set_recv_buffer_size(limits.udp_receive_buffer);
    // Without this option the kernel's default applies.
    let _ = datagrams::allow_fragments(&socket, address.is_ipv6());
    // Without the times no datagram counts as late.
    let _ = datagrams::report_arrival_times(&socket);
    let mut sources = None;
    if address.ip().is_unspecified() {
        datagrams::report_local_addresses(&socket, address.is_ipv6())?;
        // A socket cannot send from an address of the other family.
        let advertised = advertised.filter(|advertised| advertised.is_ipv6() == address.is_ipv6());
        sources = Some(SourceAddresses::new(advertised, limits.source_addresses));
    }
    socket.bind(&address.into())?;
    Ok(UdpPort::new(UdpSocket::from_std(socket.into())?, limits.udp_queue, sources))
}

fn socket(address: SocketAddr, kind: Type, protocol: Protocol) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), kind, Some(protocol))?;
    if address.is_ipv6() {
        // Otherwise IPv4 peers appear with mapped IPv6 addresses, which their Vias do not contain.
        socket.set_only_v6(true)?;
    }
    socket.set_nonblocking(true)?;
    Ok(socket)
}

fn refused(address: SocketAddr, error: io::Error) -> DispatcherStartError {
    match error.kind() {
        io::ErrorKind::AddrInUse => DispatcherStartError::InUse(address),
        _ => DispatcherStartError::Io { address, error },
    }
}
