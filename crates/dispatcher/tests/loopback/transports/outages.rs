//! Connections whose line is down while a NOTIFY is on its way.

use futures_util::future::join_all;
use socket2::{SockFilter, SockRef, Socket};
use tokio::net::TcpListener;

use super::*;

#[tokio::test]
async fn without_a_limit_of_the_pause_a_connection_is_reset_when_its_phone_is_back() {
    join_all(CONNECTED.map(|listener| async move {
        let mut outage = Outage::begin(listener, |config| config.timings.retransmission = None).await;
        // On a busy machine the keep-alive can be seconds late. A shorter pause would then be nearly over, and need no reset.
        outage.await_retransmission(|_, wait| wait > Duration::from_secs(6)).await;

        outage.end().await;

        outage.phone.closed().await;
    }))
    .await;
}

#[tokio::test]
async fn the_connection_of_a_trusted_proxy_outlasts_the_pause() {
    let mut outage = Outage::begin(CONNECTED[0], |config| {
        config.timings.retransmission = None;
        config.proxy.trusted_peers = vec!["127.0.0.1/32".parse().unwrap()];
    })
    .await;
    outage.await_retransmission(|_, wait| wait > Duration::from_secs(3)).await;

    outage.end().await;

    assert_eq!(outage.phone.receive().await.method(), Method::Notify);
}

#[tokio::test]
async fn the_pause_stays_at_a_second_if_the_kernel_can_limit_it() {
    let has_option = std::fs::exists("/proc/sys/net/ipv4/tcp_rto_max_ms").unwrap();
    let outage = Outage::begin(CONNECTED[0], |_| {}).await;

    let wait = outage.await_retransmission(|count, _| count >= 4).await;

    assert_eq!(wait <= Duration::from_secs(1), has_option, "{wait:?}");
}

/// A phone behind a relay whose socket drops all packets of the dispatcher, which has sent a NOTIFY.
struct Outage {
    phone: Phone,
    line: Socket,
    _servers: (Lab, FakeManager),
}

impl Outage {
    async fn begin(
        listener: (ListenerProtocol, &str),
        change: impl FnOnce(&mut dispatcher::DispatcherConfig),
    ) -> Outage {
        let mut manager = FakeManager::start().await;
        let mut lab = Lab::of(&manager, &[listener], change).await;
        let mut to_dispatcher = lab.socket(0).await;
        let line = SockRef::from(&to_dispatcher).try_clone().unwrap();
        let relay = TcpListener::bind(V4).await.unwrap();
        lab.server.listeners[0] = relay.local_addr().unwrap();
        tokio::spawn(async move {
            let (mut to_phone, _) = relay.accept().await.unwrap();
            let _ = tokio::io::copy_bidirectional(&mut to_phone, &mut to_dispatcher).await;
        });
        let mut phone = lab.phone(0, listener.0).await;
        phone.send(subscribe("TCP", "1")).await;
        let subscribe = manager.receive().await;
        manager.answer(&subscribe, 200);
        phone.receive().await;

        // The instruction `ret #0` of classic BPF.
        line.attach_filter(&[SockFilter::new(0x06, 0, 0, 0)]).unwrap();
        manager.send(manager.notify(&subscribe, "n1"));
        Outage { phone, line, _servers: (lab, manager) }
    }

    /// Restores the line, and sends a keep-alive.
    async fn end(&mut self) {
        self.line.detach_filter().unwrap();
        self.phone.send("\r\n\r\n").await;
    }

    /// Waits for a state of the dispatcher's socket: its number of retransmissions, and the time until the next one. Returns that time.
    async fn await_retransmission(&self, is_wanted: impl Fn(u64, Duration) -> bool) -> Duration {
        let port = |address: socket2::SockAddr| address.as_socket().unwrap().port();
        let dispatcher = port(self.line.peer_addr().unwrap());
        let phone = port(self.line.local_addr().unwrap());
        let ends = format!(":{dispatcher:04X} 0100007F:{phone:04X} ");
        let mut polls = tokio::time::interval(Duration::from_millis(50));
        loop {
            polls.tick().await;
            let sockets = std::fs::read_to_string("/proc/net/tcp").unwrap();
            // The table may skip a row while other sockets come and go.
            let Some(row) = sockets.lines().find(|row| row.contains(&ends)) else {
                assert!(self.line.peer_addr().is_ok(), "the connection has ended during the outage");
                continue;
            };
            let columns = Vec::from_iter(row.split_whitespace());
            let number = |hex| u64::from_str_radix(hex, 16).unwrap();
            // While the kernel retransmits, the row shows the timer of the keep-alive instead.
            let Some(hundredths) = columns[5].strip_prefix("01:") else { continue };
            let wait = Duration::from_millis(10 * number(hundredths));
            let count = number(columns[6]);
            if count > 0 && is_wanted(count, wait) {
                return wait;
            }
        }
    }
}
