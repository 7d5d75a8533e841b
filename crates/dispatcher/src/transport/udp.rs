//! A public UDP port.
//!
//! Messages to a phone are sent from the address and port that it uses. Datagrams within a batch are sent in one call when the batch
//! ends, others at once. If the socket is full, datagrams wait in a bounded queue and keep their order.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use proxy::Unsent;
use tokio::net::UdpSocket;
use tokio::sync::Notify;
use tracing::debug;

use super::datagrams::{self, Buffers, Datagram};
use super::source_addresses::SourceAddresses;

pub struct UdpPort {
    socket: UdpSocket,
    limit: usize,
    waiting: Mutex<Waiting>,
    blocked: Notify,
    /// Only for a socket that is bound to all addresses.
    sources: Option<Mutex<SourceAddresses>>,
}

#[derive(Default)]
struct Waiting {
    datagrams: VecDeque<Datagram>,
    bytes: usize,
    /// The number of batches that have begun and not ended.
    batches: usize,
}

/// Datagrams sent in one call. A larger batch is sent in parts without waiting for its end.
const AT_ONCE: usize = 64;
/// How long a port is read before the other tasks run. With one batch a turn, a burst would overflow the socket while a manager in this
/// process has its turn. With a fixed number of batches, a slow processor would delay the pings until the managers close their connections.
const TURN: Duration = Duration::from_millis(5);

impl UdpPort {
    /// `limit`: bytes that may wait.
    pub fn new(socket: UdpSocket, limit: usize, sources: Option<SourceAddresses>) -> UdpPort {
        let sources = sources.map(Mutex::new);
        UdpPort { socket, limit, waiting: Mutex::default(), blocked: Notify::new(), sources }
    }

    /// Collects datagrams until [`UdpPort::end_batch`].
    pub fn begin_batch(&self) {
        self.waiting.lock().batches += 1;
    }

    pub fn end_batch(&self) {
        let mut waiting = self.waiting.lock();
        waiting.batches -= 1;
        // Sends even if other batches have not ended, because they may follow each other without a gap.
        self.send_waiting(&mut waiting);
    }

    /// Sends a datagram from the address to which its receiver has sent.
    pub fn send(&self, bytes: Bytes, to: SocketAddr) -> Result<(), Unsent> {
        let source = self.sources.as_ref().and_then(|sources| sources.lock().for_phone(to));
        self.push(Datagram { bytes, to, source })
    }

    /// Sends a request to a server from the address that the routes choose. A PBX admits the dispatcher by its source address, which
    /// therefore must not change with what the PBX sends.
    pub fn request_server(&self, bytes: Bytes, to: SocketAddr) -> Result<(), Unsent> {
        self.push(Datagram { bytes, to, source: None })
    }

    fn push(&self, datagram: Datagram) -> Result<(), Unsent> {
        let length = datagram.bytes.len();
        let mut waiting = self.waiting.lock();
        if waiting.bytes + length > self.limit {
            self.send_waiting(&mut waiting);
            if !waiting.datagrams.is_empty() && waiting.bytes + length > self.limit {
                return Err(Unsent::Full);
            }
        }
        waiting.bytes += length;
        waiting.datagrams.push_back(datagram);
        if waiting.batches == 0 || waiting.datagrams.len() >= AT_ONCE {
            self.send_waiting(&mut waiting);
        }
        Ok(())
    }

    /// Sends waiting datagrams whenever the socket has room again; runs without end.
    pub async fn flush(&self) {
        loop {
            self.blocked.notified().await;
            if self.socket.writable().await.is_ok() {
                self.send_waiting(&mut self.waiting.lock());
            }
        }
    }

    /// Sends waiting datagrams until the socket is full.
    fn send_waiting(&self, waiting: &mut Waiting) {
        while !waiting.datagrams.is_empty() {
            match self.send_some(&waiting.datagrams) {
                Ok(sent) => waiting.forget(sent),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return self.blocked.notify_one(),
                Err(error) => match waiting.datagrams[0].source.take() {
                    // This host may have lost the address. A phone without a NAT accepts the datagram from another address too.
                    Some(source) => debug!(%source, %error, "Cannot send from the address that a phone uses"),
                    // An unreachable address counts as a lost datagram.
                    None => waiting.forget(1),
                },
            }
        }
    }

    fn send_some(&self, datagrams: &VecDeque<Datagram>) -> io::Result<usize> {
        let first = &datagrams[0];
        if datagrams.len() == 1 && first.source.is_none() {
            return self.socket.try_send_to(&first.bytes, first.to).map(|_| 1);
        }
        datagrams::send(&self.socket, datagrams.iter().take(AT_ONCE))
    }

    /// Passes every datagram to `take`, with the time for which it has waited; runs without end. One call reads a `batch` of datagrams.
    /// The value that `begin` returns is held during a batch.
    pub async fn receive<B>(
        &self,
        batch: usize,
        begin: impl Fn() -> B,
        mut take: impl FnMut(&[u8], SocketAddr, Duration),
    ) {
        let mut buffers = Buffers::new(batch);
        let mut worked = Duration::ZERO;
        loop {
            if std::future::poll_fn(|cx| self.socket.poll_recv_ready(cx)).await.is_err() {
                continue;
            }
            let began = Instant::now();
            let mut guard = None;
            // The socket is empty, or reports the ICMP error of an earlier datagram and remains usable.
            let received = datagrams::receive(&self.socket, &mut buffers, |bytes, from, arrival| {
                if let Some((sources, local)) = self.sources.as_ref().zip(arrival.local) {
                    sources.lock().record(bytes, from, local);
                }
                guard.get_or_insert_with(&begin);
                take(bytes, from, arrival.waited);
            });
            drop(guard);
            // An empty socket makes this task wait anyway, and a yield costs a system call.
            let is_empty = received.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
            worked = if is_empty { Duration::ZERO } else { worked + began.elapsed() };
            if worked >= TURN {
                worked = Duration::ZERO;
                tokio::task::yield_now().await;
            }
        }
    }
}

impl Waiting {
    /// Removes the first `count` datagrams.
    fn forget(&mut self, count: usize) {
        for datagram in self.datagrams.drain(..count) {
            self.bytes -= datagram.bytes.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fails a test that waits longer.
    const TEST_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(10);

    #[tokio::test]
    async fn a_batch_is_sent_in_order_at_its_end_and_other_datagrams_at_once() {
        for address in test_inputs::loopbacks() {
            let (port, phone) = (port(address, 10_000).await, bound(address).await);
            let to = phone.local_addr().unwrap();

            port.begin_batch();
            for datagram in ["1", "2", "3"] {
                port.send(datagram.into(), to).unwrap();
            }
            let mut buffer = [0; 8];
            assert!(phone.try_recv(&mut buffer).is_err(), "nothing leaves before the end");
            port.end_batch();
            port.send("4".into(), to).unwrap();

            for expected in ["1", "2", "3", "4"] {
                let (length, from) = phone.recv_from(&mut buffer).await.unwrap();
                assert_eq!(&buffer[..length], expected.as_bytes());
                assert_eq!(from, port.socket.local_addr().unwrap());
            }
        }
    }

    #[tokio::test]
    async fn a_datagram_that_cannot_be_sent_does_not_block_others() {
        let (port, phone) = (port("127.0.0.1:0", 1 << 20).await, bound("127.0.0.1:0").await);
        let to = phone.local_addr().unwrap();

        port.begin_batch();
        port.send("1".into(), to).unwrap();
        port.send("x".repeat(70_000).into(), to).unwrap();
        port.send("2".into(), to).unwrap();
        port.end_batch();

        let mut buffer = [0; 8];
        for expected in ["1", "2"] {
            let length = phone.recv(&mut buffer).await.unwrap();
            assert_eq!(&buffer[..length], expected.as_bytes());
        }
        assert_eq!(port.waiting.lock().bytes, 0);
    }

    #[tokio::test]
    async fn a_batch_may_exceed_the_limit_while_the_socket_has_room() {
        let (port, phone) = (port("127.0.0.1:0", 100).await, bound("127.0.0.1:0").await);
        let to = phone.local_addr().unwrap();

        port.begin_batch();
        let sent = (0..20).filter(|_| port.send("x".repeat(30).into(), to).is_ok()).count();
        port.end_batch();

        assert_eq!(sent, 20);
    }

    #[tokio::test]
    async fn datagrams_arrive_with_the_addresses_of_their_senders() {
        for address in test_inputs::loopbacks() {
            let port = port(address, 10_000).await;
            let here = port.socket.local_addr().unwrap();
            let phones = [bound(address).await, bound(address).await];
            for phone in &phones {
                phone.send_to(b"hello", here).await.unwrap();
            }

            let (received, mut all) = tokio::sync::mpsc::unbounded_channel();
            let take = |bytes: &[u8], from, _| received.send((bytes.to_vec(), from)).unwrap();
            let both = async { [all.recv().await, all.recv().await] };
            let got = tokio::select! {
                () = port.receive(8, || (), take) => unreachable!(),
                got = both => got,
            };

            let expected = phones.map(|phone| Some(("hello".into(), phone.local_addr().unwrap())));
            assert_eq!(got, expected);
        }
    }

    #[tokio::test]
    async fn a_datagram_that_arrives_during_a_batch_is_received() {
        let (port, phone) = (port("127.0.0.1:0", 10_000).await, bound("127.0.0.1:0").await);
        let here = port.socket.local_addr().unwrap();
        phone.send_to(b"1", here).await.unwrap();

        let (received, mut all) = tokio::sync::mpsc::unbounded_channel();
        let take = |bytes: &[u8], _, _| {
            if bytes == b"1" {
                phone.try_send_to(b"2", here).unwrap();
            }
            received.send(bytes.to_vec()).unwrap();
        };
        let both = async { [all.recv().await, all.recv().await] };
        let got = tokio::select! {
            () = port.receive(8, || (), take) => unreachable!(),
            got = tokio::time::timeout(TEST_TIMEOUT, both) => got.expect("the second one is taken too"),
        };

        assert_eq!(got, ["1", "2"].map(|each| Some(each.into())));
    }

    #[tokio::test]
    async fn each_datagram_of_a_batch_has_its_own_source_and_a_request_to_a_server_that_of_the_routes() {
        let phones = [bound("127.0.0.1:0").await, bound("127.0.0.1:0").await];
        let [first, second] = phones.each_ref().map(|phone| phone.local_addr().unwrap());
        let port = on_all_addresses(&[(first, "127.0.0.2"), (second, "127.0.0.3")]).await;

        port.begin_batch();
        for to in [first, first, second, first] {
            port.send("NOTIFY".into(), to).unwrap();
        }
        port.request_server("OPTIONS".into(), first).unwrap();
        port.end_batch();

        for expected in ["127.0.0.2", "127.0.0.2", "127.0.0.2", "127.0.0.1"] {
            assert_eq!(next_source(&phones[0]).await, expected);
        }
        assert_eq!(next_source(&phones[1]).await, "127.0.0.3");
    }

    #[tokio::test]
    async fn a_datagram_leaves_from_another_address_if_this_host_has_lost_its_source() {
        let phone = bound("127.0.0.1:0").await;
        let to = phone.local_addr().unwrap();
        let port = on_all_addresses(&[(to, "203.0.113.254")]).await;

        port.send("NOTIFY".into(), to).unwrap();

        assert_eq!(next_source(&phone).await, "127.0.0.1");
        assert_eq!(port.waiting.lock().bytes, 0);
    }

    async fn port(address: &str, limit: usize) -> UdpPort {
        UdpPort::new(bound(address).await, limit, None)
    }

    /// Returns a port at which each of the phones has sent to a local address.
    async fn on_all_addresses(phones: &[(SocketAddr, &str)]) -> UdpPort {
        let mut sources = SourceAddresses::new(None, 100);
        for (phone, local) in phones {
            sources.record(b"SUBSCRIBE", *phone, local.parse().unwrap());
        }
        UdpPort::new(bound("0.0.0.0:0").await, 10_000, Some(sources))
    }

    async fn next_source(phone: &UdpSocket) -> String {
        let received = tokio::time::timeout(TEST_TIMEOUT, phone.recv_from(&mut [0; 8])).await;
        received.expect("the datagram arrives").unwrap().1.ip().to_string()
    }

    async fn bound(address: &str) -> UdpSocket {
        let socket = UdpSocket::bind(address).await.unwrap();
        // The runtime does not know yet that a new socket is writable.
        socket.writable().await.unwrap();
        socket
    }
}
