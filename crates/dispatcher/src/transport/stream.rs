//! Reads SIP messages from a stream.

use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use sip::{Frame, MessageLimits, StreamFramer};
use tokio::io::{AsyncRead, ReadBuf};

use super::read_timeouts::ReadTimeouts;
use crate::metrics::CloseReason;

/// Why reading ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadEnd {
    Closed,
    /// The peer has closed its side, and may still read.
    Finished,
    Refused(CloseReason),
}

/// The answer to a keep-alive (RFC 5626 3.5.1).
pub const PONG: Bytes = Bytes::from_static(b"\r\n");

/// Bytes per read. The buffer is on the stack, so idle connections need none.
const READ: usize = 16 * 1024;

/// Passes every frame to `take` until the stream ends, a time-out expires, or `take` returns that a frame was not SIP. The value
/// that `begin` returns is held while the frames of one read are handled.
pub async fn read<B>(
    mut stream: impl AsyncRead + Unpin,
    limits: &MessageLimits,
    mut read_timeouts: Option<ReadTimeouts>,
    begin: impl Fn() -> B,
    mut take: impl FnMut(Frame) -> bool,
) -> ReadEnd {
    let mut framer = StreamFramer::new(*limits);
    let mut since_yield = 0;
    loop {
        let pump = std::future::poll_fn(|cx| {
            pump(Pin::new(&mut stream), cx, &mut framer, &mut since_yield, &begin, &mut take)
        });
        let pumped = match &read_timeouts {
            Some(read_timeouts) => {
                read_timeouts.read(pump).await.unwrap_or_else(|reason| Err(ReadEnd::Refused(reason)))
            }
            None => pump.await,
        };
        let recorded = pumped.and_then(|ended| match &mut read_timeouts {
            Some(read_timeouts) => {
                read_timeouts.record_partial(framer.partial_bytes(), ended).map_err(ReadEnd::Refused)
            }
            None => Ok(()),
        });
        if let Err(end) = recorded {
            return end;
        }
        // A peer that sends without a pause must not keep the thread. A yield after each read would cost a system call for each message.
        if since_yield >= READ {
            since_yield = 0;
            tokio::task::yield_now().await;
        }
    }
}

/// Reads once and handles the completed frames. Returns whether there were any.
fn pump<B>(
    stream: Pin<&mut impl AsyncRead>,
    cx: &mut Context<'_>,
    framer: &mut StreamFramer,
    bytes_read: &mut usize,
    begin: &impl Fn() -> B,
    take: &mut impl FnMut(Frame) -> bool,
) -> Poll<Result<bool, ReadEnd>> {
    let mut buffer = [MaybeUninit::uninit(); READ];
    let mut buffer = ReadBuf::uninit(&mut buffer);
    match ready!(stream.poll_read(cx, &mut buffer)) {
        Ok(()) if !buffer.filled().is_empty() => framer.push(buffer.filled()),
        Ok(()) => return Poll::Ready(Err(ReadEnd::Finished)),
        Err(_) => return Poll::Ready(Err(ReadEnd::Closed)),
    }
    *bytes_read += buffer.filled().len();
    let _batch = begin();
    let mut any = false;
    while let Some(frame) = framer.next() {
        if !frame.is_ok_and(&mut *take) {
            return Poll::Ready(Err(ReadEnd::Refused(CloseReason::NotSip)));
        }
        any = true;
    }
    Poll::Ready(Ok(any))
}
