//! Simulated phones and managers on loopback.
//!
//! These phones are bare sockets, not phones of the test kit. The tests send malformed and partial messages, choose branches, and check each
//! retransmission and the end of a connection. The kit's phone hides all that, and would block the thread on which the dispatcher runs.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use dispatcher::{Dispatcher, DispatcherConfig, DispatcherReloader, DispatcherStatus, ManagerAddress};
use sip::control::FlowReport;
use sip::{Frame, Message, MessageLimits, Method, Name, ResponseWriter, Secret, StreamFramer};
use tls::{InternalTls, Protocol};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// Fails a test that waits longer.
const MAX_WAIT: Duration = Duration::from_secs(10);

/// A running dispatcher on ports of its own.
pub struct Running {
    pub public: SocketAddr,
    /// `public` is the first.
    pub listeners: Vec<SocketAddr>,
    pub inner: SocketAddr,
    pub has_manager: watch::Receiver<bool>,
    pub status: DispatcherStatus,
    pub reloader: DispatcherReloader,
    pub drain: CancellationToken,
    pub shutdown: CancellationToken,
    pub task: JoinHandle<()>,
}

impl Running {
    pub async fn start(config: DispatcherConfig) -> Running {
        let dispatcher = Dispatcher::bind(config).await.unwrap();
        let listeners = dispatcher.listeners().to_vec();
        let (public, inner, has_manager) = (listeners[0], dispatcher.inner(), dispatcher.live());
        let (status, drain, shutdown) =
            (dispatcher.status(), CancellationToken::new(), CancellationToken::new());
        let reloader = dispatcher.reloader();
        let task = tokio::spawn(dispatcher.serve_until(drain.clone(), shutdown.clone()));
        Running { public, listeners, inner, has_manager, status, reloader, drain, shutdown, task }
    }

    pub async fn live(&mut self) {
        soon(self.has_manager.wait_for(|live| *live)).await.unwrap();
    }

    /// Starts a dispatcher and waits until a manager is live.
    pub async fn serving(config: DispatcherConfig) -> Running {
        let mut running = Running::start(config).await;
        running.live().await;
        running
    }

    pub async fn in_front_of(managers: &[&FakeManager]) -> Running {
        Running::serving(config(managers)).await
    }
}

pub fn config(managers: &[&FakeManager]) -> DispatcherConfig {
    following(watch::Sender::new(members(managers)).subscribe())
}

/// Returns the configuration of a dispatcher whose members change.
pub fn following(members: watch::Receiver<Vec<ManagerAddress>>) -> DispatcherConfig {
    DispatcherConfig::new([loopback()], loopback(), members, Secret::new("test"))
}

/// Names the managers m0, m1 and so on.
pub fn members(managers: &[&FakeManager]) -> Vec<ManagerAddress> {
    managers.iter().enumerate().map(|(n, manager)| manager.named(&format!("m{n}"))).collect()
}

pub fn loopback() -> SocketAddr {
    "127.0.0.1:0".parse().unwrap()
}

/// Accepts the dispatcher's connection, answers its pings, and passes all other messages to the test.
pub struct FakeManager {
    pub address: SocketAddr,
    serving: Arc<AtomicBool>,
    received: mpsc::UnboundedReceiver<Message>,
    sending: mpsc::UnboundedSender<Bytes>,
    task: JoinHandle<()>,
}

impl FakeManager {
    pub async fn start() -> FakeManager {
        FakeManager::start_at(loopback()).await
    }

    pub async fn start_at(address: SocketAddr) -> FakeManager {
        FakeManager::start_as(address, Answers::OfTheTest, InternalTls::plain()).await
    }

    /// Also answers every request with 200.
    pub async fn busy() -> FakeManager {
        FakeManager::start_as(loopback(), Answers::AtOnce, InternalTls::plain()).await
    }

    pub async fn behind(internal_tls: &InternalTls) -> FakeManager {
        FakeManager::start_as(loopback(), Answers::OfTheTest, internal_tls.clone()).await
    }

    async fn start_as(address: SocketAddr, answers: Answers, internal_tls: InternalTls) -> FakeManager {
        let listener = TcpListener::bind(address).await.unwrap();
        let address = listener.local_addr().unwrap();
        let (to_test, received) = mpsc::unbounded_channel();
        let (sending, mut to_send) = mpsc::unbounded_channel::<Bytes>();
        let serving = Arc::new(AtomicBool::new(true));
        let serves = serving.clone();
        let task = tokio::spawn(async move {
            let mut incoming = internal_tls.accept(listener, Protocol::Sip);
            loop {
                let mut peer = Stream::new(incoming.accept().await.0);
                loop {
                    tokio::select! {
                        message = peer.read() => match message {
                            Some(ping) if ping.request_uri().starts_with("sip:ping@") => {
                                let status = if serves.load(Ordering::Relaxed) { 200 } else { 503 };
                                peer.write(ResponseWriter::new(&ping, status).finish()).await;
                            }
                            Some(report) if FlowReport::is(&report) => {}
                            Some(message) => {
                                if answers == Answers::AtOnce && message.is_request() {
                                    peer.write(ok(&message)).await;
                                }
                                drop(to_test.send(message));
                            }
                            None => break,
                        },
                        Some(bytes) = to_send.recv() => peer.write(bytes).await,
                    }
                }
            }
        });
        FakeManager { address, serving, received, sending, task }
    }

    pub fn named(&self, name: &str) -> ManagerAddress {
        ManagerAddress { name: name.to_owned(), sip: self.address }
    }

    /// Sets the answer to pings.
    pub fn serves(&self, serving: bool) {
        self.serving.store(serving, Ordering::Relaxed);
    }

    pub async fn receive(&mut self) -> Message {
        soon(self.received.recv()).await.unwrap()
    }

    pub fn received_nothing(&mut self) -> bool {
        self.received.try_recv().is_err()
    }

    /// Waits for this many new messages.
    pub async fn receive_more(&mut self, count: usize) {
        while self.received.try_recv().is_ok() {}
        for _ in 0..count {
            self.receive().await;
        }
    }

    pub fn send(&self, bytes: Bytes) {
        self.sending.send(bytes).unwrap();
    }

    pub fn answer(&self, request: &Message, status: u16) {
        self.send(ResponseWriter::new(request, status).to_tag("m").copy(Name::RecordRoute).finish());
    }

    pub async fn answer_next(&mut self, status: u16) {
        let request = self.receive().await;
        self.answer(&request, status);
    }

    /// Breaks all connections and closes the listener, like a killed process.
    pub async fn kill(self) {
        self.task.abort();
        let _ = self.task.await;
    }

    /// Returns a NOTIFY in the dialog of this SUBSCRIBE.
    pub fn notify(&self, subscribe: &Message, branch: &str) -> Bytes {
        let mut routes = String::new();
        for route in subscribe.values(Name::RecordRoute) {
            routes += &format!("Route: {}\r\n", std::str::from_utf8(route).unwrap());
        }
        format!(
            "NOTIFY {} SIP/2.0\r\nVia: SIP/2.0/TCP {};branch=z9hG4bK{branch}\r\nMax-Forwards: 70\r\n{routes}\
             From: <sip:bob@lab.test>;tag=m\r\nTo: <sip:alice@lab.test>;tag=a\r\nCall-ID: {}\r\nCSeq: 1 NOTIFY\r\n\
             Event: presence\r\nSubscription-State: active\r\nContent-Length: 0\r\n\r\n",
            subscribe.contact().unwrap().unwrap().uri,
            self.address,
            subscribe.call_id(),
        )
        .into()
    }

    /// Sends large requests that the phone does not read, until one is answered: first the buffers of the kernel fill, and then the queue.
    pub async fn send_until_answered(&mut self, method: &str, subscribe: &Message) -> Message {
        let body = "x".repeat(60_000);
        let length = format!("Content-Length: {}\r\n\r\n{body}", body.len());
        let notify = String::from_utf8(self.notify(subscribe, "n1").to_vec()).unwrap();
        let notify = notify.replace("Content-Length: 0\r\n\r\n", &length).replace("NOTIFY", method);
        loop {
            self.send(notify.clone().into());
            if let Ok(answer) = tokio::time::timeout(Duration::from_millis(1), self.receive()).await {
                return answer;
            }
        }
    }
}

/// How requests other than pings are answered.
#[derive(Clone, Copy, PartialEq)]
enum Answers {
    OfTheTest,
    AtOnce,
}

/// Waits for the next message to either manager; returns the manager's position too.
pub async fn either(managers: &mut [FakeManager; 2]) -> (usize, Message) {
    let [one, other] = managers;
    tokio::select! {
        message = one.receive() => (0, message),
        message = other.receive() => (1, message),
    }
}

/// A stream of SIP messages: a phone over TCP, or one end of a manager's connection.
pub struct Stream<S = TcpStream> {
    socket: S,
    framer: StreamFramer,
}

impl Stream {
    pub async fn connect(address: SocketAddr) -> Stream {
        Stream::new(TcpStream::connect(address).await.unwrap())
    }

    pub fn address(&self) -> SocketAddr {
        self.socket.local_addr().unwrap()
    }

    /// Sends a SUBSCRIBE and returns it as the manager received it.
    pub async fn subscribe(&mut self, manager: &mut FakeManager) -> Message {
        self.write(request(Method::Subscribe, "TCP", self.address(), "1")).await;
        manager.receive().await
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Stream<S> {
    pub fn new(socket: S) -> Stream<S> {
        Stream { socket, framer: StreamFramer::new(MessageLimits::default()) }
    }

    pub async fn write(&mut self, bytes: impl AsRef<[u8]>) {
        // The peer may have been killed.
        let _ = self.socket.write_all(bytes.as_ref()).await;
        let _ = self.socket.flush().await;
    }

    /// Returns `None` when the peer has closed.
    pub async fn read(&mut self) -> Option<Message> {
        loop {
            if let Some(Ok(Frame::Message(framed))) = self.framer.next() {
                return Some(parse(framed.bytes().clone()));
            }
            let mut buffer = [0; 4096];
            match self.socket.read(&mut buffer).await {
                Ok(length) if length > 0 => self.framer.push(&buffer[..length]),
                _ => return None,
            }
        }
    }

    pub async fn receive(&mut self) -> Message {
        soon(self.read()).await.unwrap()
    }

    pub async fn closed(&mut self) {
        assert!(soon(self.read()).await.is_none());
    }

    /// Closes the sending side.
    pub async fn end_sending(&mut self) {
        self.socket.shutdown().await.unwrap();
    }

    pub async fn read_exactly(&mut self, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length];
        soon(self.socket.read_exact(&mut bytes)).await.unwrap();
        bytes
    }
}

/// A phone over UDP.
pub struct Phone {
    pub socket: UdpSocket,
}

impl Phone {
    pub async fn new() -> Phone {
        Phone { socket: UdpSocket::bind(loopback()).await.unwrap() }
    }

    pub async fn send(&self, bytes: impl AsRef<[u8]>, to: SocketAddr) {
        self.socket.send_to(bytes.as_ref(), to).await.unwrap();
    }

    /// Sends a SUBSCRIBE and returns it as the manager received it.
    pub async fn subscribe(&self, manager: &mut FakeManager, server: &Running) -> Message {
        self.send(request(Method::Subscribe, "UDP", self.address(), "1"), server.public).await;
        manager.receive().await
    }

    pub async fn receive(&self) -> (Message, SocketAddr) {
        let mut buffer = vec![0; 65_536];
        let (length, from) = soon(self.socket.recv_from(&mut buffer)).await.unwrap();
        (parse(Bytes::copy_from_slice(&buffer[..length])), from)
    }

    pub fn address(&self) -> SocketAddr {
        self.socket.local_addr().unwrap()
    }
}

pub fn request(method: Method, transport: &str, phone: SocketAddr, call_id: &str) -> String {
    let method = method.as_str();
    format!(
        "{method} sip:bob@lab.test SIP/2.0\r\nVia: SIP/2.0/{transport} phone.invalid;branch=z9hG4bK{call_id};rport\r\n\
         Max-Forwards: 70\r\nFrom: <sip:alice@lab.test>;tag=a\r\nTo: <sip:bob@lab.test>\r\nCall-ID: {call_id}\r\n\
         CSeq: 1 {method}\r\nContact: <sip:alice@{phone}>\r\nEvent: presence\r\nContent-Length: 0\r\n\r\n"
    )
}

pub fn parse(bytes: Bytes) -> Message {
    Message::parse(bytes, &MessageLimits::default()).unwrap()
}

pub fn ok(request: &Message) -> Bytes {
    ResponseWriter::new(request, 200).finish()
}

pub async fn soon<T>(wait: impl Future<Output = T>) -> T {
    tokio::time::timeout(MAX_WAIT, wait).await.expect("it should have happened by now")
}
