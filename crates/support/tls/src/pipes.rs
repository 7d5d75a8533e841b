//! SIP connections between roles of one process, through memory.
//!
//! A pipe behaves like a TCP connection to the listener's address, so the roles have one kind of link. It needs no system call, and its reader
//! runs without a wake-up of the thread.

use std::collections::HashMap;
use std::net::SocketAddr;

use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::stream::Stream;

/// The listeners of this process, by their addresses.
#[derive(Default)]
pub struct Pipes(Mutex<HashMap<SocketAddr, mpsc::Sender<(Stream, SocketAddr)>>>);

/// The pipes that wait to be accepted. Further connections use TCP.
const BACKLOG: usize = 16;
/// The unread bytes in each direction at which the writer waits.
const BUFFER: usize = 256 << 10;

impl Pipes {
    /// Returns the pipes that are opened to this address, each with an address for its peer.
    pub fn listen(&self, address: SocketAddr) -> mpsc::Receiver<(Stream, SocketAddr)> {
        let (listener, opened) = mpsc::channel(BACKLOG);
        self.0.lock().insert(address, listener);
        opened
    }

    /// Returns `None` unless a role of this process listens at the address.
    pub fn connect(&self, address: SocketAddr) -> Option<Stream> {
        let listener = self.0.lock().get(&address)?.clone();
        let (near, far) = tokio::io::duplex(BUFFER);
        listener.try_send((Stream::pipe(far), SocketAddr::new(address.ip(), 0))).ok()?;
        Some(Stream::pipe(near))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use crate::{InternalTls, Protocol};

    #[tokio::test]
    async fn a_listener_accepts_pipes_of_its_own_process_and_tcp_of_others() {
        let own = InternalTls::in_process();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut incoming = own.accept(listener, Protocol::Sip);

        for (client, is_pipe) in [(own, true), (InternalTls::in_process(), false)] {
            let mut near = client.connect(address).await.unwrap();
            near.write_all(b"OPTIONS").await.unwrap();
            drop(near);
            let (mut far, peer) = incoming.accept().await;
            let mut received = String::new();
            far.read_to_string(&mut received).await.unwrap();

            assert_eq!(received, "OPTIONS");
            assert_eq!(peer.port() == 0, is_pipe);
        }
    }
}
