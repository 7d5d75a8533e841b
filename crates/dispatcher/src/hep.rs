//! Copies the SIP messages of the public listeners to a collector such as Homer, as HEP 3 over UDP.
//!
//! A task encodes and sends the copies. If its queue is full a copy is dropped, so a collector never delays a message. The body of a
//! MESSAGE is never copied.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::{BufMut, Bytes};
use metrics::counter;
use sip::{Message, MessageLimits, Method, Transport};
use tokio::net::{UdpSocket, lookup_host};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout};
use tracing::warn;

use crate::metrics::HEP;

/// The settings of `[dispatcher.hep]`.
#[derive(Clone, Debug, serde::Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct HepSettings {
    /// `host:port`.
    pub collector: String,
    /// The id of this capture agent at the collector.
    pub id: u32,
    pub password: String,
    /// The bytes of the copies that wait to be sent. Beyond that a copy is dropped.
    pub queue_bytes: u32,
}

pub(crate) struct Hep {
    settings: HepSettings,
    is_held: AtomicBool,
    room: Arc<Semaphore>,
    /// `room` limits the queue.
    queue: mpsc::UnboundedSender<(Captured, OwnedSemaphorePermit)>,
    queued: Mutex<mpsc::UnboundedReceiver<(Captured, OwnedSemaphorePermit)>>,
}

struct Captured {
    message: Bytes,
    transport: Transport,
    source: SocketAddr,
    destination: SocketAddr,
    /// Since the Unix epoch.
    at: Duration,
}

/// The interval at which the name of the collector is resolved, and the time for that.
const RESOLVE_EVERY: Duration = Duration::from_secs(30);
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(5);
/// The size of the first chunk header, which is "HEP3" and the length, and of every other one.
const HEADER: usize = 6;
const LIMITS: MessageLimits =
    MessageLimits { message: usize::MAX, start_line: usize::MAX, headers: 256, header: usize::MAX };

impl Hep {
    pub fn new(settings: HepSettings) -> Hep {
        let (queue, queued) = mpsc::unbounded_channel();
        Hep {
            room: Arc::new(Semaphore::new(settings.queue_bytes as usize)),
            is_held: AtomicBool::new(false),
            settings,
            queue,
            queued: Mutex::new(queued),
        }
    }

    /// A drill or a held restore sends no copies, because the collector belongs to production.
    pub fn set_held(&self, is_held: bool) {
        self.is_held.store(is_held, Ordering::Relaxed);
    }

    pub fn copy(&self, message: &[u8], transport: Transport, source: SocketAddr, destination: SocketAddr) {
        let Ok(room) = self.room.clone().try_acquire_many_owned(message.len() as u32) else {
            return counter!(HEP, "result" => "dropped").increment(1);
        };
        let at = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        // A received message shares the memory of a whole read buffer.
        let message = Bytes::copy_from_slice(message);
        let _ = self.queue.send((Captured { message, transport, source, destination, at }, room));
    }

    /// Sends the copies. Never returns.
    pub async fn run(&self) {
        let (mut queued, mut socket, mut resolve_at) = (self.queued.lock().await, None, Instant::now());
        while let Some((captured, _room)) = queued.recv().await {
            if self.is_held.load(Ordering::Relaxed) {
                continue;
            }
            if resolve_at <= Instant::now() {
                match timeout(RESOLVE_TIMEOUT, connect(&self.settings.collector))
                    .await
                    .unwrap_or_else(|late| Err(late.into()))
                {
                    Ok(connected) => socket = Some(connected),
                    Err(error) => {
                        warn!(collector = self.settings.collector, %error, "Cannot find the HEP collector")
                    }
                }
                resolve_at = Instant::now() + RESOLVE_EVERY;
            }
            let is_sent = match socket.as_ref().zip(encode(&captured, &self.settings)) {
                Some((socket, packet)) => socket.send(&packet).await.is_ok(),
                None => false,
            };
            counter!(HEP, "result" => if is_sent { "sent" } else { "failed" }).increment(1);
        }
    }
}

impl Default for HepSettings {
    fn default() -> HepSettings {
        HepSettings { collector: String::new(), id: 1, password: String::new(), queue_bytes: 8 * 1024 * 1024 }
    }
}

async fn connect(collector: &str) -> std::io::Result<UdpSocket> {
    let address =
        lookup_host(collector).await?.min_by_key(SocketAddr::is_ipv6).ok_or(std::io::ErrorKind::NotFound)?;
    let any =
        if address.is_ipv4() { IpAddr::from(Ipv4Addr::UNSPECIFIED) } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(address).await.map(|()| socket)
}

/// Returns the packet, with the generic chunks of the HEP 3 specification; `None` if the message is too large for HEP.
fn encode(captured: &Captured, settings: &HepSettings) -> Option<Vec<u8>> {
    let mut packet = b"HEP3\0\0".to_vec();
    let mut chunk = |kind: u16, value: &[u8]| {
        packet.put_u16(0);
        packet.put_u16(kind);
        packet.put_u16((HEADER + value.len()) as u16);
        packet.put_slice(value);
    };
    let as_v6 = |ip| match ip {
        IpAddr::V4(ip) => Ipv4Addr::to_ipv6_mapped(&ip).octets(),
        IpAddr::V6(ip) => Ipv6Addr::octets(&ip),
    };
    // Family, then the addresses of source and destination.
    match [captured.source, captured.destination].map(|address| address.ip().to_canonical()) {
        [IpAddr::V4(from), IpAddr::V4(to)] => [(1, &[2][..]), (3, &from.octets()), (4, &to.octets())]
            .into_iter()
            .for_each(|(kind, value)| chunk(kind, value)),
        [from, to] => [(1, &[10][..]), (5, &as_v6(from)), (6, &as_v6(to))]
            .into_iter()
            .for_each(|(kind, value)| chunk(kind, value)),
    }
    // The IP protocol, the ports, the time, and the type "SIP".
    chunk(2, &[if captured.transport == Transport::Udp { 17 } else { 6 }]);
    chunk(7, &captured.source.port().to_be_bytes());
    chunk(8, &captured.destination.port().to_be_bytes());
    chunk(9, &(captured.at.as_secs() as u32).to_be_bytes());
    chunk(10, &captured.at.subsec_micros().to_be_bytes());
    chunk(11, &[1]);
    chunk(12, &settings.id.to_be_bytes());
    if !settings.password.is_empty() {
        chunk(14, settings.password.as_bytes());
    }
    chunk(15, &without_text(&captured.message)?);

    let length = u16::try_from(packet.len()).ok()?;
    packet[4..HEADER].copy_from_slice(&length.to_be_bytes());
    Some(packet)
}

/// Returns the message, but of a MESSAGE only the head.
fn without_text(bytes: &Bytes) -> Option<Bytes> {
    let message = Message::parse(bytes.clone(), &LIMITS).ok()?;
    if message.method() != Method::Message && !message.method_text().eq_ignore_ascii_case("MESSAGE") {
        return Some(bytes.clone());
    }
    // A wrong Content-Length must not let a part of the body pass.
    let head = bytes.split_inclusive(|byte| *byte == b'\n').skip_while(|line| line.trim_ascii().is_empty());
    let is_length = |line: &[u8]| {
        sip::Name::parse(line.split(|byte| *byte == b':').next().unwrap_or_default().trim_ascii())
            == sip::Name::ContentLength
    };
    let head = head.take_while(|line| !line.trim_ascii().is_empty()).filter(|line| !is_length(line));
    Some(head.chain([&b"Content-Length: 0\r\n\r\n"[..]]).flatten().copied().collect())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    const OPTIONS: &str = "OPTIONS sip:a@b SIP/2.0\r\nCSeq: 1 OPTIONS\r\nContent-Length: 2\r\n\r\nhi";

    #[tokio::test]
    async fn a_collector_gets_the_message_with_its_addresses_and_the_agent() {
        let collector = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let settings = HepSettings {
            collector: collector.local_addr().unwrap().to_string(),
            id: 2_001,
            password: "pw".into(),
            ..HepSettings::default()
        };
        let (hep, mut packet) = (Hep::new(settings), vec![0; 2_000]);

        hep.copy(
            OPTIONS.as_bytes(),
            Transport::Tls,
            "[::ffff:192.0.2.7]:5062".parse().unwrap(),
            "192.0.2.1:5061".parse().unwrap(),
        );
        let length = tokio::select! {
            () = hep.run() => unreachable!(),
            length = collector.recv(&mut packet) => length.unwrap(),
        };

        let chunks = chunks(&packet[..length]);
        let expected: [(u16, &[u8]); 9] = [
            (1, &[2]),
            (2, &[6]),
            (3, &[192, 0, 2, 7]),
            (4, &[192, 0, 2, 1]),
            (7, &[19, 198]),
            (11, &[1]),
            (12, &[0, 0, 7, 209]),
            (14, b"pw"),
            (15, OPTIONS.as_bytes()),
        ];
        assert_eq!(expected.map(|(kind, _)| (kind, chunks[&kind])), expected);
    }

    #[test]
    fn the_text_of_a_message_is_not_copied_whatever_its_length_says() {
        for (method, length) in [("MESSAGE", "Content-Length: 6"), ("MESSAGE", "l: 2"), ("message", "l: 6")] {
            let head = format!("{method} sip:a@b SIP/2.0\r\nCSeq: 1 {method}\r\n");

            let copied = without_text(&format!("{head}{length}\r\n\r\nsecret").into()).unwrap();

            assert_eq!(copied, format!("{head}Content-Length: 0\r\n\r\n"));
        }
    }

    #[test]
    fn copies_beyond_the_queue_are_dropped_at_once() {
        let mut hep =
            Hep::new(HepSettings { queue_bytes: 2 * OPTIONS.len() as u32, ..HepSettings::default() });
        let address = "192.0.2.1:5060".parse().unwrap();

        (0..5).for_each(|_| hep.copy(OPTIONS.as_bytes(), Transport::Udp, address, address));

        assert_eq!(hep.queued.get_mut().len(), 2);
    }

    fn chunks(packet: &[u8]) -> BTreeMap<u16, &[u8]> {
        let number = |bytes: &[u8], at: usize| u16::from_be_bytes([bytes[at], bytes[at + 1]]);
        assert_eq!((&packet[..4], usize::from(number(packet, 4))), (&b"HEP3"[..], packet.len()));
        let (mut chunks, mut rest) = (BTreeMap::new(), &packet[HEADER..]);
        while !rest.is_empty() {
            let (chunk, behind) = rest.split_at(number(rest, 4).into());
            chunks.insert(number(chunk, 2), &chunk[HEADER..]);
            rest = behind;
        }
        chunks
    }
}
