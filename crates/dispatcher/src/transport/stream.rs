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

/// What one read has completed. A message counts more than a keep-alive.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Completed {
    Nothing,
    KeepAlive,
    Message,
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
            Some(read_timeouts) => match read_timeouts.read(pump).await {
                Ok(Some(pumped)) => pumped,
                Ok(None) => {
                    // A ping was sent, so the framer has at most the line end that answered the previous ping. Together with the next
                    // answer it would look like a ping of the peer, which would then get a single line end that it does not expect.
                    debug_assert_eq!(framer.partial_bytes(), 0);
                    framer = StreamFramer::new(*limits);
                    continue;
                }
                Err(reason) => Err(ReadEnd::Refused(reason)),
            },
            None => pump.await,
        };
        let completed = match pumped {
            Ok(completed) => completed,
            Err(end) => return end,
        };
        if let Some(read_timeouts) = &mut read_timeouts {
            if completed == Completed::Message {
                read_timeouts.record_message();
            }
            if let Err(reason) =
                read_timeouts.record_partial(framer.partial_bytes(), completed != Completed::Nothing)
            {
                return ReadEnd::Refused(reason);
            }
        }
        // A peer that sends without a pause must not keep the thread. A yield after each read would cost a system call for each message.
        if since_yield >= READ {
            since_yield = 0;
            tokio::task::yield_now().await;
        }
    }
}

/// Reads once and handles the completed frames.
fn pump<B>(
    stream: Pin<&mut impl AsyncRead>,
    cx: &mut Context<'_>,
    framer: &mut StreamFramer,
    bytes_read: &mut usize,
    begin: &impl Fn() -> B,
    take: &mut impl FnMut(Frame) -> bool,
) -> Poll<Result<Completed, ReadEnd>> {
    let mut buffer = [MaybeUninit::uninit(); READ];
    let mut buffer = ReadBuf::uninit(&mut buffer);
    match ready!(stream.poll_read(cx, &mut buffer)) {
        Ok(()) if !buffer.filled().is_empty() => framer.push(buffer.filled()),
        Ok(()) => return Poll::Ready(Err(ReadEnd::Finished)),
        Err(_) => return Poll::Ready(Err(ReadEnd::Closed)),
    }
    *bytes_read += buffer.filled().len();
    let _batch = begin();
    let mut completed = Completed::Nothing;
    while let Some(frame) = framer.next() {
        let kind =
            if matches!(frame, Ok(Frame::KeepAlive)) { Completed::KeepAlive } else { Completed::Message };
        if !frame.is_ok_and(&mut *take) {
            return Poll::Ready(Err(ReadEnd::Refused(CloseReason::NotSip)));
        }
        completed = completed.max(kind);
    }
    Poll::Ready(Ok(completed))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
    use tokio::task::JoinHandle;
    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::outbox::{Budget, Outbox};

    const IDLE: Duration = Duration::from_secs(110);
    const INTERVAL: Duration = Duration::from_secs(25);
    const PING: &str = "\r\n\r\n";
    const MESSAGE: &str = "OPTIONS sip:lab.test SIP/2.0\r\nContent-Length: 0\r\n\r\n";

    #[tokio::test(start_paused = true)]
    async fn a_silent_peer_gets_pings_and_is_closed_after_the_idle_time_all_the_same() {
        let (mut peer, reader) = connection(INTERVAL);
        let start = Instant::now();

        peer.write_all(MESSAGE.as_bytes()).await.unwrap();

        for seconds in [25, 50, 75, 100] {
            expect_ping(&mut peer).await;
            assert_eq!(start.elapsed().as_secs(), seconds);
        }
        assert_eq!(rest(peer).await, "");
        assert_eq!(reader.await.unwrap(), ReadEnd::Refused(CloseReason::Idle));
        assert_eq!(start.elapsed().as_secs(), IDLE.as_secs());
    }

    #[tokio::test(start_paused = true)]
    async fn a_peer_that_answers_pings_stays_connected_and_its_answers_are_not_answered() {
        let (mut peer, _reader) = connection(INTERVAL);
        peer.write_all(MESSAGE.as_bytes()).await.unwrap();

        for _ in 0..10 {
            let silent_since = Instant::now();
            expect_ping(&mut peer).await;
            assert_eq!(silent_since.elapsed().as_secs(), INTERVAL.as_secs());
            peer.write_all(&PONG).await.unwrap();
        }

        peer.write_all(PING.as_bytes()).await.unwrap();
        peer.shutdown().await.unwrap();
        assert_eq!(rest(peer).await, PONG, "its own ping is answered");
    }

    #[tokio::test(start_paused = true)]
    async fn a_message_that_pauses_for_longer_than_the_interval_is_read() {
        let (mut peer, reader) = connection(INTERVAL);
        let (first, second) = MESSAGE.split_at(12);

        peer.write_all([MESSAGE, first].concat().as_bytes()).await.unwrap();
        sleep(INTERVAL + Duration::from_secs(1)).await;
        peer.write_all(second.as_bytes()).await.unwrap();
        peer.shutdown().await.unwrap();

        assert_eq!(rest(peer).await, "");
        assert_eq!(reader.await.unwrap(), ReadEnd::Finished);
    }

    #[tokio::test(start_paused = true)]
    async fn no_ping_is_sent_before_the_first_message_or_with_an_interval_of_0() {
        for (interval, sent, expected) in
            [(INTERVAL, "", ""), (INTERVAL, PING, "\r\n"), (Duration::ZERO, MESSAGE, "")]
        {
            let (mut peer, _reader) = connection(interval);

            peer.write_all(sent.as_bytes()).await.unwrap();

            assert_eq!(rest(peer).await, expected, "{sent:?}");
        }
    }

    /// Returns the peer's end of a connection, and the task that reads the other end and answers pings.
    fn connection(interval: Duration) -> (DuplexStream, JoinHandle<ReadEnd>) {
        let (peer, own) = duplex(1_000);
        let outbox = Arc::new(Outbox::new(1_000));
        let read_timeouts = ReadTimeouts::new(IDLE, 2 * INTERVAL, Arc::new(Budget::new(1_000)))
            .with_pings(interval, outbox.clone());
        let reader = tokio::spawn(async move {
            let (reading, writing) = tokio::io::split(own);
            let take = |frame| match frame {
                Frame::Message(framed) => *framed.bytes() == MESSAGE,
                Frame::KeepAlive => outbox.push(PONG).is_ok(),
            };
            let read_all = async {
                let end = read(reading, &MessageLimits::default(), Some(read_timeouts), || (), take).await;
                outbox.drained().await;
                end
            };
            tokio::select! {
                end = read_all => end,
                _ = outbox.write_to(writing) => ReadEnd::Closed,
            }
        });
        (peer, reader)
    }

    async fn expect_ping(peer: &mut DuplexStream) {
        let mut buffer = [0; 16];
        let length = peer.read(&mut buffer).await.unwrap();
        assert_eq!(&buffer[..length], PING.as_bytes());
    }

    /// Returns all that arrives until the connection is closed.
    async fn rest(mut peer: DuplexStream) -> String {
        let mut rest = String::new();
        peer.read_to_string(&mut rest).await.unwrap();
        rest
    }
}
