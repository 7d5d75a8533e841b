//! Addresses for servers that restart.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::Mutex;

/// Below the range for outgoing connections: a restarted server needs its own port again, which one of the many clients that try to
/// reach the stopped server might get. Also below the ports that `vedette up` chooses for itself.
const PORTS: Range<u16> = 10_000..20_000;
const PORTS_PER_BLOCK: u16 = 100;

/// Returns an address that no other test gets, also in another test program that runs at the same time.
pub fn free_address() -> SocketAddr {
    static UNUSED: Mutex<Range<u16>> = Mutex::new(0..0);
    let mut unused = UNUSED.lock().expect("loopback has free ports");
    loop {
        if let Some(address) = unused.by_ref().map(on_loopback).find(is_free) {
            return address;
        }
        *unused = reserve_block();
    }
}

/// Listens on the first port of a block until the process ends, and returns the other ports. Without that, another program would take
/// the port of a server that has not started yet, or restarts.
fn reserve_block() -> Range<u16> {
    for first in PORTS.step_by(PORTS_PER_BLOCK.into()) {
        if let Ok(reservation) = TcpListener::bind(on_loopback(first)) {
            std::mem::forget(reservation);
            return first + 1..first + PORTS_PER_BLOCK;
        }
    }
    panic!("the ports {PORTS:?} are all reserved; run fewer test programs at a time");
}

fn is_free(address: &SocketAddr) -> bool {
    TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok()
}

fn on_loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}
