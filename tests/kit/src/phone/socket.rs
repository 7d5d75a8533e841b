//! The socket of a phone.

use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream, UdpSocket};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use sip::{Frame, Message, MessageLimits, StreamFramer};

pub enum Socket {
    /// Not connected, so that the phone also receives from another dispatcher.
    Udp { socket: UdpSocket, server: SocketAddr, is_closed: AtomicBool },
    /// `writing` keeps the messages of several threads apart.
    Tcp { stream: TcpStream, writing: Mutex<()> },
}

const MAX_DATAGRAM: usize = 65_535;

impl Socket {
    pub fn bind(address: SocketAddr, server: SocketAddr) -> Socket {
        let socket = UdpSocket::bind(address).expect("the phone's address is free");
        Socket::Udp { socket, server, is_closed: AtomicBool::new(false) }
    }

    pub fn connect(server: SocketAddr) -> Socket {
        let stream = TcpStream::connect(server).expect("the server listens");
        stream.set_nodelay(true).expect("TCP has this option");
        Socket::Tcp { stream, writing: Mutex::default() }
    }

    pub fn is_udp(&self) -> bool {
        matches!(self, Socket::Udp { .. })
    }

    pub fn address(&self) -> SocketAddr {
        let address = match self {
            Socket::Udp { socket, .. } => socket.local_addr(),
            Socket::Tcp { stream, .. } => stream.local_addr(),
        };
        address.expect("a bound socket has an address")
    }

    pub fn send(&self, bytes: &[u8]) {
        match self {
            Socket::Udp { socket, server, .. } => {
                socket.send_to(bytes, server).expect("loopback takes datagrams");
            }
            Socket::Tcp { stream, writing } => {
                let _turn = writing.lock().expect("a write does not panic");
                // The test may have killed the server. If it has not, the missing response fails the test.
                let _ = Write::write_all(&mut &*stream, bytes);
            }
        }
    }

    /// Passes each message to `receive` until the socket is closed. Skips keep-alives.
    pub fn read_all(&self, receive: impl Fn(Message)) {
        match self {
            Socket::Udp { socket, is_closed, .. } => read_datagrams(socket, is_closed, receive),
            Socket::Tcp { stream, .. } => read_stream(stream, receive),
        }
    }

    /// Ends [`Socket::read_all`].
    pub fn close(&self) {
        match self {
            Socket::Udp { socket, is_closed, .. } => {
                is_closed.store(true, Ordering::SeqCst);
                // Wakes the receiving thread.
                let _ = socket.send_to(b"", self.address());
            }
            Socket::Tcp { stream, .. } => {
                // The server may have closed the connection.
                let _ = stream.shutdown(Shutdown::Both);
            }
        }
    }
}

fn read_datagrams(socket: &UdpSocket, is_closed: &AtomicBool, receive: impl Fn(Message)) {
    let mut buffer = vec![0; MAX_DATAGRAM];
    while !is_closed.load(Ordering::SeqCst) {
        let datagram = match socket.recv(&mut buffer) {
            Ok(length) => &buffer[..length],
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(error) => panic!("the phone cannot receive: {error}"),
        };
        if !datagram.trim_ascii().is_empty() {
            receive(parse(datagram));
        }
    }
}

fn read_stream(mut stream: &TcpStream, receive: impl Fn(Message)) {
    let mut framer = StreamFramer::new(MessageLimits::default());
    let mut buffer = [0; 4_096];
    loop {
        match stream.read(&mut buffer) {
            Ok(length @ 1..) => framer.push(&buffer[..length]),
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Ok(0) | Err(_) => return,
        }
        while let Some(frame) = framer.next() {
            if let Frame::Message(framed) = frame.expect("the server sends SIP") {
                receive(parse(framed.bytes()));
            }
        }
    }
}

fn parse(bytes: &[u8]) -> Message {
    Message::parse(bytes.to_vec().into(), &MessageLimits::default()).expect("the server sends SIP")
}
