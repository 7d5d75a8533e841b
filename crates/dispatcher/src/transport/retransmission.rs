//! Keeps the back-off of TCP from outlasting an outage.
//!
//! While a line is down, TCP doubles the pause between its retransmissions up to two minutes (RFC 6298 section 5.5). When the line is back,
//! every message to the phone waits for the end of that pause, also if the phone sends meanwhile. Linux 6.15 can limit the pause. On an older
//! kernel [`WatchedSocket`] resets the connection when data of the phone arrives, so that the phone opens a new one.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use nix::sys::socket::{getsockopt, setsockopt};
use nix::{getsockopt_impl, libc, setsockopt_impl, sockopt_impl};
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::Instant;

/// The socket of a phone, or its reading half. A read fails if the connection is reset for its back-off.
pub struct WatchedSocket<S> {
    socket: S,
    last_read: Instant,
    should_reset: ShouldReset,
}

/// Gets the time until the next retransmission.
pub type ShouldReset = Box<dyn Fn(Duration) -> bool + Send + Sync>;

/// The beginning of Linux's `struct tcp_info`. The struct of libc has fields that an older kernel lacks, and nix panics at a short result.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct TcpInfo {
    _states: [u8; 2],
    /// The time-outs since the last acknowledgement of new data.
    retransmits: u8,
    _probes_to_flags: [u8; 5],
    /// The present pause between two retransmissions, in microseconds.
    rto: u32,
    _ato_to_fackets: [u32; 8],
    /// The time since the last transmission or retransmission, in ms.
    last_data_sent: u32,
}

/// From `linux/tcp.h`; libc lacks it.
const TCP_RTO_MAX_MS: libc::c_int = 44;
/// A long pause follows only an outage of several seconds, so a read after a shorter silence needs no system call.
const SILENCE: Duration = Duration::from_secs(2);

sockopt_impl!(
    /// The longest pause between two retransmissions, in ms.
    MaxPause,
    Both,
    libc::IPPROTO_TCP,
    TCP_RTO_MAX_MS,
    libc::c_int
);
sockopt_impl!(
    /// The state of a connection.
    ConnectionState,
    GetOnly,
    libc::IPPROTO_TCP,
    libc::TCP_INFO,
    TcpInfo
);

/// Limits the pause between two retransmissions. The connection still ends by its user time-out, and not by the number of attempts.
pub fn limit_pause(socket: &TcpStream, max: Option<Duration>) {
    if let Some(max) = max.and_then(|max| libc::c_int::try_from(max.as_millis()).ok()) {
        // An older kernel refuses the option, and keeps its own limit.
        let _ = setsockopt(socket, MaxPause, &max);
    }
}

impl<S: AsRef<TcpStream>> WatchedSocket<S> {
    pub fn new(socket: S, should_reset: ShouldReset) -> WatchedSocket<S> {
        WatchedSocket { socket, last_read: Instant::now(), should_reset }
    }

    /// Handles the arrival of data. The caller must drop that data after an error: no response could reach the phone.
    fn check_back_off(&mut self) -> io::Result<()> {
        let now = Instant::now();
        let silence = now - std::mem::replace(&mut self.last_read, now);
        let socket = self.socket.as_ref();
        if silence < SILENCE || !retransmission_wait(socket).is_some_and(&self.should_reset) {
            return Ok(());
        }
        // Without this the close would send a FIN, which waits behind the unacknowledged data.
        SockRef::from(socket).set_linger(Some(Duration::ZERO))?;
        Err(io::ErrorKind::ConnectionAborted.into())
    }
}

impl<S: AsRef<TcpStream>> AsRef<TcpStream> for WatchedSocket<S> {
    fn as_ref(&self) -> &TcpStream {
        self.socket.as_ref()
    }
}

impl<S: AsRef<TcpStream> + AsyncRead + Unpin> AsyncRead for WatchedSocket<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.socket).poll_read(cx, buffer))?;
        Poll::Ready(self.check_back_off())
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WatchedSocket<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}

/// Returns the time until the next retransmission; `None` if no time-out has occurred since the last acknowledgement.
fn retransmission_wait(socket: &TcpStream) -> Option<Duration> {
    let info = getsockopt(socket, ConnectionState).ok().filter(|info| info.retransmits > 0)?;
    Duration::from_micros(info.rto.into()).checked_sub(Duration::from_millis(info.last_data_sent.into()))
}
