//! An internal or external connection, with or without TLS.
//!
//! A plain stream detects a peer that uses TLS, and the reverse. Writers must flush: TLS buffers what the socket did not
//! accept at once.

use std::net::IpAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::{fmt, io};

use hyper_util::client::legacy::connect::Connection;
use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::oneshot;
use tokio_rustls::TlsStream;
use tokio_util::either::Either;
use tonic::transport::server::Connected;

use crate::plain_peers::OutboundConnection;
use crate::reason::{Reason, report_failure, report_fallback};

pub struct Stream {
    reading: ReadHalf,
    writing: WriteHalf,
    /// The peer's own certificate.
    certificate: Option<CertificateDer<'static>>,
    /// See [`Stream::ending_with`]. Each read polls it, and a cancellation token would take a lock for that.
    end: Option<oneshot::Receiver<()>>,
}

pub struct ReadHalf {
    wire: Either<OwnedReadHalf, tokio::io::ReadHalf<TlsOrPipe>>,
    peer: Option<IpAddr>,
    /// A plain connection on which nothing was received yet. The first byte shows whether the peer uses TLS.
    is_unchecked: bool,
    /// Set for an outbound connection if both kinds are allowed.
    dialled: Option<OutboundConnection>,
}

/// `Left` is plain TCP.
pub type WriteHalf = Either<OwnedWriteHalf, tokio::io::WriteHalf<TlsOrPipe>>;
type TlsOrPipe = Either<Box<TlsStream<TcpStream>>, DuplexStream>;

/// The types of the TLS records that begin or refuse a connection (RFC 8446 section 5.1).
const ALERT: u8 = 0x15;
pub const HANDSHAKE: u8 = 0x16;

impl Stream {
    pub(crate) fn plain(socket: TcpStream) -> Stream {
        let peer = peer(&socket);
        let (reading, writing) = socket.into_split();
        let reading = ReadHalf { wire: Either::Left(reading), peer, is_unchecked: true, dialled: None };
        Stream { reading, writing: Either::Left(writing), certificate: None, end: None }
    }

    pub fn tls(stream: TlsStream<TcpStream>) -> Stream {
        let (socket, session) = stream.get_ref();
        let peer = peer(socket);
        let certificate = session.peer_certificates().and_then(|shown| shown.first()).cloned();
        let (reading, writing) = tokio::io::split(Either::Left(Box::new(stream)));
        let reading = ReadHalf { wire: Either::Right(reading), peer, is_unchecked: false, dialled: None };
        Stream { reading, writing: Either::Right(writing), certificate, end: None }
    }

    pub(crate) fn pipe(end: DuplexStream) -> Stream {
        let (reading, writing) = tokio::io::split(Either::Right(end));
        let reading =
            ReadHalf { wire: Either::Right(reading), peer: None, is_unchecked: false, dialled: None };
        Stream { reading, writing: Either::Right(writing), certificate: None, end: None }
    }

    pub(crate) fn dialled(mut self, dialled: OutboundConnection) -> Stream {
        self.reading.dialled = Some(dialled);
        self
    }

    /// Makes the connection read the end of the stream once the sender of `end` is dropped. The halves of a split connection ignore `end`.
    pub fn ending_with(self, end: oneshot::Receiver<()>) -> Stream {
        Stream { end: Some(end), ..self }
    }

    /// Splits the connection. It is closed when both halves are dropped.
    pub fn into_split(self) -> (ReadHalf, WriteHalf) {
        (self.reading, self.writing)
    }

    /// Returns the peer's own certificate, in DER.
    pub fn peer_certificate(&self) -> Option<&[u8]> {
        self.certificate.as_deref()
    }
}

fn peer(socket: &TcpStream) -> Option<IpAddr> {
    socket.peer_addr().ok().map(|peer| peer.ip())
}

impl ReadHalf {
    fn report(&self, reason: Reason) -> io::Error {
        let peer = self.peer.map_or_else(|| "unknown".to_owned(), |peer| peer.to_string());
        match &self.dialled {
            Some(dialled) if dialled.record_refusal() => report_fallback(&peer, &reason),
            // The peer supports TLS since its restart; the next connection uses it.
            Some(_) => {}
            None => report_failure(&peer, &reason),
        }
        reason.into()
    }
}

impl AsyncRead for ReadHalf {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (half, before) = (self.get_mut(), buffer.filled().len());
        if let Err(error) = ready!(Pin::new(&mut half.wire).poll_read(cx, buffer)) {
            return Poll::Ready(Err(Reason::of(&error).map_or(error, |reason| half.report(reason))));
        }
        if std::mem::take(&mut half.is_unchecked)
            && matches!(buffer.filled().get(before), Some(&(ALERT | HANDSHAKE)))
        {
            let text = "it uses TLS, and this process has no [tls] in its configuration";
            return Poll::Ready(Err(half.report(Reason::new("tls", text))));
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        // A receiver that has completed would panic at the next poll.
        if let Some(end) = &mut self.end
            && (end.is_terminated() || Pin::new(end).poll(cx).is_ready())
        {
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.reading).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.writing).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.writing).poll_write_vectored(cx, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.writing).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.writing).poll_shutdown(cx)
    }
}

/// Required by clients of hyper.
impl Connection for Stream {
    fn connected(&self) -> hyper_util::client::legacy::connect::Connected {
        hyper_util::client::legacy::connect::Connected::new()
    }
}

/// Required by servers of tonic.
impl Connected for Stream {
    type ConnectInfo = ();

    fn connect_info(&self) {}
}

impl fmt::Debug for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match &self.writing {
            Either::Left(_) => "plain",
            Either::Right(_) if self.reading.peer.is_none() => "pipe",
            Either::Right(_) => "TLS",
        })
    }
}
