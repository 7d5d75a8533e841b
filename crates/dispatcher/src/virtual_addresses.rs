//! Detects whether this host has the addresses that the listeners are bound to.
//!
//! With `ip_nonlocal_bind` a listener is bound to a virtual address also while another host has that address. Over IPv4 it then cannot
//! send, and over IPv6 networks may drop its datagrams as forged. The pings report such a listener, so that managers use another dispatcher.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Arc;

use proxy::local_addresses::LocalAddresses;
use sip::Transport;
use tracing::{debug, info, warn};

use crate::receiver::Receiver;
use crate::transport::source_addresses::is_present;

/// Checks the addresses once for each ping.
pub async fn watch(receiver: Arc<Receiver>) {
    while receiver.bound.iter().any(can_move) {
        runtime::tick(receiver.config.timings.ping).await;
        check(&receiver);
    }
}

/// Records which listeners have their address.
pub fn check(receiver: &Receiver) {
    for (listener, address) in receiver.bound.iter().enumerate().filter(|(_, address)| can_move(address)) {
        match is_present(*address) {
            Ok(is_present) if is_present == receiver.local.is_present(listener) => {}
            Ok(is_present) => {
                receiver.local.set_present(listener, is_present);
                if is_present {
                    info!(%address, "This host has the address of a listener");
                } else {
                    info!(%address, "This host lacks the address of a listener. A dispatcher that has the address serves its phones");
                    if let Some(first) = listed_before(&receiver.bound, listener, &receiver.local)
                        .filter(|_| !receiver.upstreams.is_empty())
                    {
                        warn!(
                            %address,
                            %first,
                            "A virtual address is not first in `dispatcher.listen`. The upstream may send calls to the first address, \
                             and lose them when that host fails: list the virtual address first, unless both are virtual"
                        );
                    }
                }
            }
            // A lack of descriptors, for instance, says nothing about the address.
            Err(error) => {
                debug!(%address, %error, "Cannot check whether this host has the address of a listener")
            }
        }
    }
}

/// Returns the first listener of the same family, if it has another IP address that may be the host's own.
fn listed_before(bound: &[SocketAddr], listener: usize, local: &LocalAddresses) -> Option<SocketAddr> {
    // `dispatcher.listen` has no listeners for TLS or WebSockets.
    if !local.speaks(listener, Transport::Udp) {
        return None;
    }
    let address = bound[listener];
    let first = bound.iter().position(|other| can_move(other) && other.is_ipv4() == address.is_ipv4())?;
    let is_other = bound[first].ip() != address.ip();
    (is_other && local.is_present(first)).then_some(bound[first])
}

/// Returns whether the address of a listener may move to another host, which needs `ip_nonlocal_bind`.
pub fn may_be_virtual(address: &SocketAddr) -> bool {
    // A service may be unable to read /proc/sys. No host has these addresses (RFC 5737, RFC 3849), and binding sends nothing.
    let foreign: IpAddr = match address {
        SocketAddr::V4(_) => Ipv4Addr::new(203, 0, 113, 254).into(),
        SocketAddr::V6(_) => Ipv6Addr::new(0x2001, 0xdb8, 0xffff, 0, 0, 0, 0, 0xfffe).into(),
    };
    can_move(address) && UdpSocket::bind((foreign, 0)).is_ok()
}

fn can_move(address: &SocketAddr) -> bool {
    !address.ip().is_unspecified() && !address.ip().is_loopback()
}

#[cfg(test)]
mod tests {
    use std::process::Command;
    use std::time::Duration;

    use sip::Secret;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::{Dispatcher, DispatcherConfig, ListenerProtocol};

    /// Set while the test runs in a network namespace of its own.
    const INSIDE: &str = "TEST_IN_OWN_NETWORK";

    #[test]
    fn an_address_of_this_host_is_present_and_a_foreign_address_is_not() {
        let is_present = |address: &str| is_present(address.parse().unwrap()).unwrap();

        assert!(is_present("127.0.0.1:5060"));
        assert!(!is_present("203.0.113.254:5060"));
    }

    #[test]
    #[ignore = "needs a network namespace, which Ubuntu allows only to root"]
    fn an_address_is_present_only_while_the_host_has_it() {
        if std::env::var_os(INSIDE).is_none() {
            return run_in_own_network();
        }
        ip("link set lo up");
        ip("link add here type veth peer name there");
        ip("link set here up");
        ip("link set there up");
        let families = [
            ("ipv4", "192.0.2.1/24", "192.0.2.9/24", "192.0.2.9:5060"),
            ("ipv6", "2001:db8::1/64 nodad", "2001:db8::9/64 nodad preferred_lft 0", "[2001:db8::9]:5060"),
        ];

        for (family, own, shared, listener) in families {
            if family == "ipv6" && !test_inputs::has_ipv6() {
                continue;
            }
            let listener = listener.parse().unwrap();
            assert!(!may_be_virtual(&listener), "{family}");
            std::fs::write(format!("/proc/sys/net/{family}/ip_nonlocal_bind"), "1").unwrap();
            assert!(may_be_virtual(&listener), "{family}");

            ip(&format!("address add dev here {own}"));
            assert!(!is_present(listener).unwrap(), "{family}");

            ip(&format!("address add dev here {shared}"));
            assert!(is_present(listener).unwrap(), "{family}");

            ip(&format!("address delete dev here {shared}"));
            assert!(!is_present(listener).unwrap(), "{family}");
        }
    }

    #[test]
    fn a_virtual_address_is_out_of_order_only_behind_another_address_of_its_family() {
        let bound = ["[2001:db8::1]:5060", "192.0.2.1:5060", "192.0.2.1:5061", "192.0.2.9:5060"]
            .map(|text| text.parse().unwrap());
        let local =
            LocalAddresses::new(bound[0], &bound.map(|address| (address, ListenerProtocol::UdpAndTcp)), &[]);

        let before = [0, 1, 2, 3].map(|listener| listed_before(&bound, listener, &local));

        assert_eq!(before, [None, None, None, Some(bound[1])]);
    }

    #[test]
    fn a_virtual_address_is_in_order_for_websockets_and_behind_another_virtual_address() {
        let bound = ["192.0.2.8:5060", "192.0.2.9:5060", "192.0.2.9:8088"].map(|text| text.parse().unwrap());
        let mut listeners = bound.map(|address| (address, ListenerProtocol::UdpAndTcp));
        listeners[2].1 = ListenerProtocol::Ws;
        let local = LocalAddresses::new(bound[0], &listeners, &[]);

        let before_websocket = listed_before(&bound, 2, &local);
        local.set_present(0, false);
        let before_second = listed_before(&bound, 1, &local);

        assert_eq!([before_websocket, before_second], [None, None]);
    }

    #[tokio::test]
    async fn connections_to_a_virtual_address_end_when_the_dispatcher_stops_being_ready() {
        let any_port: SocketAddr = "127.0.0.1:0".parse().unwrap();
        let (_sender, managers) = tokio::sync::watch::channel(Vec::new());
        let mut config = DispatcherConfig::new([any_port], any_port, managers, Secret::new("lab"));
        config.timings.drain = Duration::ZERO;
        let drain = CancellationToken::new();
        let mut dispatcher = Dispatcher::bind(config).await.unwrap();
        dispatcher.may_be_virtual = |_| true;
        let public = dispatcher.listeners()[0];
        tokio::spawn(dispatcher.serve_until(drain.clone(), CancellationToken::new()));
        let mut phone = TcpStream::connect(public).await.unwrap();
        phone.write_all(b"\r\n\r\n").await.unwrap();
        phone.read_exact(&mut [0; 2]).await.unwrap();

        drain.cancel();

        let end = tokio::time::timeout(Duration::from_secs(5), phone.read(&mut [0; 1])).await;
        assert_eq!(end.expect("the connection is closed").unwrap(), 0);
        assert!(TcpStream::connect(public).await.is_err());
    }

    /// Runs the current test again, in another process.
    fn run_in_own_network() {
        let unshare = || {
            let mut command = Command::new("unshare");
            command.args(["--map-root-user", "--net"]).env(INSIDE, "1");
            command
        };
        if !unshare().args(["ip", "link"]).output().is_ok_and(|output| output.status.success()) {
            return test_inputs::skip("network namespaces need unshare, ip and the right to use them");
        }
        let program = std::env::current_exe().unwrap();
        let output = unshare()
            .arg(program)
            .args(["--ignored", "--exact", std::thread::current().name().unwrap()])
            .output()
            .unwrap();
        let report = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && report.contains("1 passed"), "{report}");
    }

    fn ip(words: &str) {
        assert!(Command::new("ip").args(words.split(' ')).status().unwrap().success(), "ip {words}");
    }
}
