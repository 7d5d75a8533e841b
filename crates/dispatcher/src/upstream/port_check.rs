//! Detects that the UDP port of a server is closed, as when the server is not running.
//!
//! The system reports an ICMP error only to a connected socket. The sockets of the listeners are not connected, so this check uses
//! a socket of its own.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

#[derive(Default)]
pub struct PortCheck(Option<UdpSocket>);

impl PortCheck {
    /// Starts a check and discards the previous one. If it cannot be started, there is no result.
    pub fn send(&mut self, datagram: &[u8], server: SocketAddr) {
        self.0 = connected(server).and_then(|socket| socket.send(datagram).map(|_| socket)).ok();
    }

    /// Returns whether the previous check found the port of this server closed; `None` if there was no check of this server.
    pub fn is_closed(&mut self, server: SocketAddr) -> Option<bool> {
        let socket = self.0.take().filter(|socket| socket.peer_addr().is_ok_and(|peer| peer == server))?;
        let received = socket.recv(&mut [0]);
        Some(received.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused))
    }
}

fn connected(server: SocketAddr) -> io::Result<UdpSocket> {
    let any = if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind(SocketAddr::new(any, 0))?;
    socket.set_nonblocking(true)?;
    socket.connect(server)?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_that_nobody_listens_at_is_closed_and_a_mute_one_is_not() {
        for host in test_inputs::loopbacks() {
            let mute = UdpSocket::bind(host).unwrap();
            let server = mute.local_addr().unwrap();
            let mut check = PortCheck::default();

            check.send(b"OPTIONS", server);
            assert_eq!(check.is_closed(server), Some(false), "{host}");

            // Closes the port for all other senders. A dropped socket would stay open while another test starts a process.
            mute.connect(server).unwrap();
            check.send(b"OPTIONS", server);
            assert_eq!(
                [check.is_closed(server), check.is_closed(server)],
                [Some(true), None],
                "{host}: once for each check"
            );

            check.send(b"OPTIONS", server);
            assert_eq!(check.is_closed(SocketAddr::new(server.ip(), 9)), None, "{host}: another server");
        }
    }
}
