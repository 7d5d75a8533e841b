//! SIP over WebSocket (RFC 7118), with or without TLS.
//!
//! Each WebSocket message is one SIP message, so it needs no Content-Length. tungstenite answers pings. Line ends are answered as
//! on other streams, because some clients expect it.
//!
//! An idle connection gets pings: browsers cannot send any, and reverse proxies close a WebSocket that is silent for a minute.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt, Stream, StreamExt};
use sip::Frame;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::error::ProtocolError;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message, Utf8Bytes};

use crate::config::DispatcherConfig;
use crate::metrics::CloseReason;
use crate::outbox::Outbox;
use crate::tasks::phone::{CLOSE_TIMEOUT, Phone};
use crate::transport::frames::counted;
use crate::transport::handshake::{self, UpgradeError, Upgraded};
use crate::transport::read_timeouts::ReadTimeouts;
use crate::transport::stream::ReadEnd;

/// Buffer of each connection in bytes; most connections are idle.
const READ: usize = 4 << 10;
/// Bytes collected before they are written.
const WRITE: usize = 16 << 10;

/// `open` opens the underlying stream.
pub async fn serve<S: AsyncRead + AsyncWrite + Unpin>(
    open: impl Future<Output = io::Result<S>>,
    phone: Phone,
) {
    let shake = async {
        let stream = open.await.inspect_err(|error| phone.log_tls_failure(error))?;
        let Upgraded { stream, early, headers } =
            handshake::upgrade(stream, &phone.receiver.config.origins).await?;
        phone.note_client(&headers);
        let (stream, partial_bytes) = counted(stream, &early);
        let config = config(&phone.receiver.config);
        let websocket =
            WebSocketStream::from_partially_read(stream, early.into(), Role::Server, Some(config)).await;
        Ok::<_, UpgradeError>((websocket, partial_bytes))
    };
    let Some((websocket, partial_bytes)) = phone.handshake(shake).await else { return };
    let (mut sink, source) = websocket.split();
    let read = read(source, &partial_bytes, phone.read_timeouts(), |frame| phone.handle_frame(frame));
    let keep_alive = phone.receiver.config.proxy.keep_alive;
    let reason = phone.exchange(read, write(&phone.connection.outbox, keep_alive, &mut sink)).await;
    let goodbye = sink.send(Message::Close(Some(goodbye(reason))));
    let _ = timeout(CLOSE_TIMEOUT, goodbye).await;
}

fn config(DispatcherConfig { limits, proxy, .. }: &DispatcherConfig) -> WebSocketConfig {
    // Messages up to twice the limit are read and answered 413. The connection stays open, because the next message has its own
    // frame.
    let largest = 2 * limits.message.message;
    WebSocketConfig::default()
        .read_buffer_size(READ)
        .write_buffer_size(WRITE)
        // Limits the answers to pings if a phone does not read; one SIP message always fits.
        .max_write_buffer_size(WRITE + limits.connection_queue.max(2 * proxy.limits.inner_message.message))
        .max_message_size(Some(largest))
        .max_frame_size(Some(largest))
}

async fn read<S: AsyncRead + AsyncWrite + Unpin>(
    mut source: SplitStream<WebSocketStream<S>>,
    partial_bytes: &AtomicUsize,
    mut read_timeouts: ReadTimeouts,
    mut take: impl FnMut(Frame) -> bool,
) -> ReadEnd {
    loop {
        let next = match read_timeouts.read(progress(&mut source, partial_bytes)).await {
            Ok(Some(next)) => next,
            Ok(None) => continue,
            Err(reason) => return ReadEnd::Refused(reason),
        };
        let message = match next {
            Some(Ok(Some(Message::Text(text)))) => Some(text.into()),
            Some(Ok(Some(Message::Binary(bytes)))) => Some(bytes),
            Some(Ok(_part_or_ping_or_pong_or_close)) => None,
            // Browsers close without a closing handshake.
            Some(Err(Error::Io(_) | Error::Protocol(ProtocolError::ResetWithoutClosingHandshake))) | None => {
                return ReadEnd::Closed;
            }
            Some(Err(Error::Capacity(_))) => return ReadEnd::Refused(CloseReason::TooLarge),
            Some(Err(_)) => return ReadEnd::Refused(CloseReason::NotSip),
        };
        let ended = message.is_some();
        if !message.is_none_or(|bytes| take(frame(bytes))) {
            return ReadEnd::Refused(CloseReason::NotSip);
        }
        if let Err(reason) = read_timeouts.record_partial(partial_bytes.load(Ordering::Relaxed), ended) {
            return ReadEnd::Refused(reason);
        }
    }
}

/// Returns the next message, or no message when more of an incomplete one arrived.
async fn progress(
    mut source: impl Stream<Item = Result<Message, Error>> + Unpin,
    partial_bytes: &AtomicUsize,
) -> Option<Result<Option<Message>, Error>> {
    let before = partial_bytes.load(Ordering::Relaxed);
    std::future::poll_fn(|cx| match source.poll_next_unpin(cx) {
        Poll::Ready(next) => Poll::Ready(next.map(|next| next.map(Some))),
        Poll::Pending if partial_bytes.load(Ordering::Relaxed) != before => Poll::Ready(Some(Ok(None))),
        Poll::Pending => Poll::Pending,
    })
    .await
}

fn frame(bytes: Bytes) -> Frame {
    match bytes.as_ref() {
        b"\r\n\r\n" => Frame::KeepAlive,
        _ => Frame::Message(bytes.into()),
    }
}

/// Writes each message as a WebSocket message until the stream fails, and a ping after `keep_alive` without a message, unless that is 0.
async fn write<S: AsyncRead + AsyncWrite + Unpin>(
    outbox: &Outbox,
    keep_alive: Duration,
    sink: &mut SplitSink<WebSocketStream<S>, Message>,
) -> Result<(), Error> {
    loop {
        let taken = if keep_alive.is_zero() {
            Ok(outbox.take().await)
        } else {
            timeout(keep_alive, outbox.take()).await
        };
        let Ok((messages, cost)) = taken else {
            sink.send(Message::Ping(Bytes::new())).await?;
            continue;
        };
        for message in messages {
            sink.feed(spoken(message)).await?;
        }
        sink.flush().await?;
        outbox.written(cost);
    }
}

/// Sends text if possible, which browsers need not convert.
fn spoken(message: Bytes) -> Message {
    match Utf8Bytes::try_from(message.clone()) {
        Ok(text) => Message::Text(text),
        Err(_) => Message::Binary(message),
    }
}

fn goodbye(reason: Option<CloseReason>) -> CloseFrame {
    let code = match reason {
        Some(CloseReason::TooLarge) => CloseCode::Size,
        Some(CloseReason::NotSip) => CloseCode::Policy,
        _ => CloseCode::Away,
    };
    CloseFrame { code, reason: Utf8Bytes::default() }
}
