//! Serves one connection: detects the version of HTTP and limits idle time.
//!
//! hyper-util could detect the version, but has no timeout for a client that sends half of its first line, so the
//! first bytes are read here. An HTTP/1.1 connection may be idle for longer than load balancers keep one, because a
//! request that is sent while the server closes is lost, and its client gets a 502. Only if all places are taken are
//! idle connections closed early. HTTP/2 clients (gRPC) lose no call, because GOAWAY contains the last accepted call,
//! so their idle connections are closed sooner.

use std::io::{self, Cursor};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use hyper::body::{Frame, Incoming, SizeHint};
use hyper::server::conn::{http1, http2};
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::{interval, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::write_timeout::WriteTimeout;
use super::{ClientAddress, FINISH_TIME};

/// The timeout for the first bytes.
const FIRST_BYTES_TIMEOUT: Duration = Duration::from_secs(20);
/// The timeout for the first bytes after the port was closed.
const FIRST_BYTES_AT_SHUTDOWN: Duration = Duration::from_secs(1);
/// A closing connection without a request at two checks in a row is dropped.
const IDLE_CHECK_WHEN_CLOSING: Duration = Duration::from_secs(3);
/// The timeout from one response to the end of the next head of HTTP/1.1. Most load balancers close an idle
/// connection after 60 to 90 s, Google's after 600 s.
const IDLE_TIMEOUT: Duration = Duration::from_secs(620);
/// If all places are taken, an HTTP/1.1 connection that is idle at two checks in a row is closed.
const IDLE_CHECK_WHEN_FULL: Duration = Duration::from_secs(10);
/// The longest head, in bytes, which is also the largest buffer of an HTTP/1.1 connection. A wallboard names up to 500 people.
const HEAD_BYTES: usize = 32 * 1024;
/// Concurrent requests on one HTTP/2 connection.
const STREAMS: u32 = 128;
/// The flow control window of one request and of the connection, in bytes. No body is longer than the first.
const WINDOW: u32 = 32 * 1024;
const CONNECTION_WINDOW: u32 = 128 * 1024;
/// Buffered bytes of one response that the client has not read yet.
const SEND_BYTES: usize = 64 * 1024;
/// The interval and the timeout of HTTP/2 pings.
const PING_INTERVAL: Duration = Duration::from_secs(20);
/// An HTTP/2 connection without a request at two checks in a row is closed.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The connection preface of HTTP/2 (RFC 9113 section 3.4).
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Serves one client until it disconnects, is idle for too long, or `shutdown`. `is_full`: other clients wait for a
/// place.
pub async fn serve(
    stream: TcpStream,
    peer: ClientAddress,
    router: Router,
    is_full: impl Fn() -> bool,
    shutdown: CancellationToken,
) {
    // Events are small and must not wait for an acknowledgement. An error does not matter.
    let _ = stream.set_nodelay(true);
    let (read, write) = stream.into_split();
    serve_halves(read, write, peer, router, is_full, shutdown).await;
}

async fn serve_halves(
    mut read: impl AsyncRead + Unpin,
    write: impl AsyncWrite + Unpin,
    peer: ClientAddress,
    router: Router,
    is_full: impl Fn() -> bool,
    shutdown: CancellationToken,
) {
    let too_late = async {
        shutdown.cancelled().await;
        sleep(FIRST_BYTES_AT_SHUTDOWN).await;
    };
    let beginning = tokio::select! {
        beginning = timeout(FIRST_BYTES_TIMEOUT, beginning(&mut read)) => beginning,
        () = too_late => return,
    };
    let Ok(Ok(start)) = beginning else { return };
    let is_http2 = start == PREFACE;
    let io = TokioIo::new(tokio::io::join(Cursor::new(start).chain(read), WriteTimeout::new(write)));
    let busy = Arc::new(());
    let in_use = busy.clone();
    let router = TowerToHyperService::new(router);
    // Adds the client's address to each request. `busy` is held until the response has been sent.
    let service = service_fn(move |mut request: hyper::Request<Incoming>| {
        request.extensions_mut().insert(peer);
        let answer = router.call(request);
        let in_use = in_use.clone();
        async move { Ok(answer.await?.map(|body| Busy { body, _in_use: in_use })) }
    });
    let ended = if is_http2 {
        http2(io, service, &busy, &shutdown).await
    } else {
        http1(io, service, &busy, is_full, &shutdown).await
    };
    if let Err(error) = ended {
        debug!(%error, "HTTP connection ended early");
    }
}

/// Reads as many bytes as are needed to detect the version.
async fn beginning(read: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut start = Vec::with_capacity(PREFACE.len());
    while start.len() < PREFACE.len() && PREFACE.starts_with(&start) {
        if read.take((PREFACE.len() - start.len()) as u64).read_buf(&mut start).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(start)
}

async fn http1<I, S>(
    io: I,
    service: S,
    busy: &Arc<()>,
    is_full: impl Fn() -> bool,
    shutdown: &CancellationToken,
) -> hyper::Result<()>
where
    I: hyper::rt::Read + hyper::rt::Write + Unpin,
    S: Service<hyper::Request<Incoming>, Response = hyper::Response<Busy>, Error = !>,
{
    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_TIMEOUT)
        .max_buf_size(HEAD_BYTES)
        .serve_connection(io, service);
    let mut served = std::pin::pin!(served);
    tokio::select! {
        // hyper closes a connection at once if it has not read from it yet.
        biased;
        ended = served.as_mut() => return ended,
        () = idle(busy, IDLE_CHECK_WHEN_FULL, is_full) => served.as_mut().graceful_shutdown(),
        () = shutdown.cancelled() => served.as_mut().graceful_shutdown(),
    }
    // An idle connection ends at once. A request that has just arrived is answered; an incomplete head is dropped.
    finish(served, busy).await
}

async fn http2<I, S>(io: I, service: S, busy: &Arc<()>, shutdown: &CancellationToken) -> hyper::Result<()>
where
    I: hyper::rt::Read + hyper::rt::Write + Unpin,
    S: Service<hyper::Request<Incoming>, Response = hyper::Response<Busy>, Error = !>,
    S::Future: Send + 'static,
{
    let served = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .max_concurrent_streams(STREAMS)
        .max_header_list_size(HEAD_BYTES as u32)
        .initial_stream_window_size(WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_send_buf_size(SEND_BYTES)
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_INTERVAL)
        .serve_connection(io, service);
    let mut served = std::pin::pin!(served);
    tokio::select! {
        biased;
        ended = served.as_mut() => return ended,
        () = idle(busy, IDLE_CHECK_INTERVAL, || true) => served.as_mut().graceful_shutdown(),
        () = shutdown.cancelled() => served.as_mut().graceful_shutdown(),
    }
    // A client that ignores GOAWAY is disconnected like an idle one.
    finish(served, busy).await
}

/// Serves a closing connection while it has a request, for at most [`FINISH_TIME`].
async fn finish(served: impl Future<Output = hyper::Result<()>>, busy: &Arc<()>) -> hyper::Result<()> {
    tokio::select! {
        ended = timeout(FINISH_TIME, served) => ended.unwrap_or(Ok(())),
        () = idle(busy, IDLE_CHECK_WHEN_CLOSING, || true) => Ok(()),
    }
}

/// Returns when there was no request at two checks in a row and `must_end` returns true. Besides the requests only
/// the service of this connection holds `busy`.
async fn idle(busy: &Arc<()>, every: Duration, must_end: impl Fn() -> bool) {
    let mut ticks = interval(every);
    let mut idle_before = false;
    ticks.tick().await;
    loop {
        ticks.tick().await;
        let idle = Arc::strong_count(busy) <= 2;
        if idle && idle_before && must_end() {
            return;
        }
        idle_before = idle;
    }
}

/// The body of a response. Marks the connection as in use.
struct Busy {
    body: Body,
    _in_use: Arc<()>,
}

impl hyper::body::Body for Busy {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use axum::routing::get;
    use tokio::io::{AsyncWriteExt, DuplexStream, duplex, split};
    use tokio::time::Instant;

    use super::*;

    /// Connects a client to a server that is full, or not.
    fn client(is_full: bool) -> DuplexStream {
        let (client, server) = duplex(4096);
        let (read, write) = split(server);
        let router = Router::new().route("/", get(async || "here"));
        let peer = ClientAddress("192.0.2.1:9".parse().unwrap());
        tokio::spawn(serve_halves(read, write, peer, router, move || is_full, CancellationToken::new()));
        client
    }

    async fn ask(client: &mut DuplexStream) -> io::Result<()> {
        client.write_all(b"GET / HTTP/1.1\r\nHost: vedette.test\r\n\r\n").await?;
        let mut answer = Vec::new();
        while !answer.ends_with(b"here") {
            if client.read_buf(&mut answer).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(())
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_connection_is_kept_longer_than_load_balancers_keep_one() {
        let mut client = client(false);

        for pause in [61, 91, 601] {
            ask(&mut client).await.unwrap();
            sleep(Duration::from_secs(pause)).await;
        }

        assert!(ask(&mut client).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_server_closes_idle_connections_and_incomplete_heads() {
        for half in [&b""[..], b"GET / HT"] {
            let (mut client, began) = (client(true), Instant::now());
            ask(&mut client).await.unwrap();
            client.write_all(half).await.unwrap();

            assert_eq!(client.read(&mut [0]).await.unwrap(), 0, "it is closed");
            assert!(began.elapsed() <= 3 * IDLE_CHECK_WHEN_FULL, "{:?}", began.elapsed());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_that_was_accepted_before_a_shutdown_gets_its_slow_response() {
        let (mut client, server) = duplex(4096);
        let (read, write) = split(server);
        let slow = async || {
            sleep(FINISH_TIME / 2).await;
            "here"
        };
        let (peer, shutdown) = (ClientAddress("192.0.2.1:9".parse().unwrap()), CancellationToken::new());
        shutdown.cancel();
        tokio::spawn(serve_halves(
            read,
            write,
            peer,
            Router::new().route("/", get(slow)),
            || false,
            shutdown,
        ));

        sleep(FIRST_BYTES_AT_SHUTDOWN / 2).await;

        assert!(ask(&mut client).await.is_ok());
        assert_eq!(client.read(&mut [0]).await.unwrap(), 0, "it is closed");
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_is_idle_after_two_checks_without_a_request() {
        let busy = Arc::new(());
        let _service = busy.clone();
        let began = Instant::now();

        idle(&busy, IDLE_CHECK_INTERVAL, || true).await;

        assert_eq!(began.elapsed(), 2 * IDLE_CHECK_INTERVAL);
    }

    #[tokio::test(start_paused = true)]
    async fn an_unfinished_response_keeps_its_connection() {
        let busy = Arc::new(());
        let _service = busy.clone();
        let answer = Busy { body: Body::empty(), _in_use: busy.clone() };

        assert!(timeout(100 * IDLE_CHECK_INTERVAL, idle(&busy, IDLE_CHECK_INTERVAL, || true)).await.is_err());
        drop(answer);
        assert!(timeout(4 * IDLE_CHECK_INTERVAL, idle(&busy, IDLE_CHECK_INTERVAL, || true)).await.is_ok());
    }

    #[tokio::test]
    async fn the_version_is_detected_by_as_few_bytes_as_possible() {
        for (sent, read) in [
            (&b"GET / HTTP/1.1\r\n"[..], &b"GET / HTTP/1.1\r\n"[..]),
            (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n and a frame", PREFACE),
        ] {
            assert_eq!(beginning(&mut &*sent).await.unwrap(), read);
        }
        assert!(beginning(&mut &b"PRI * HT"[..]).await.is_err(), "it broke off");
        assert!(beginning(&mut &b""[..]).await.is_err());
    }
}
