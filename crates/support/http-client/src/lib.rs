//! The HTTP/1.1 client of billing, connectors, calendars, Kubernetes and `ctl`.
//!
//! Each request names its sender and accepts gzip; bodies are returned decompressed.
//!
//! The caller opens the connections, so it decides on TLS and on the addresses that may be reached. Redirects are returned, not
//! followed. An [`HttpProxy`] is used only where a setting names it, never because of a variable such as HTTP_PROXY.
//!
//! No type here is generic and the futures are boxed, so that hyper's client is compiled once for all callers.

mod coding;
pub mod forwarded;
mod proxy;
mod validators;

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt, TryFutureExt};
use http_body_util::{BodyExt, Full};
pub use hyper::body::Bytes;
use hyper::body::{Body, Incoming};
use hyper::header::{ACCEPT_ENCODING, HeaderValue, USER_AGENT};
pub use hyper::{HeaderMap, Method, StatusCode, Uri, header, http};
use hyper_util::client::legacy;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tls::{Stream, StreamConnector};
use tokio::time::{Instant, timeout_at};
use tower_service::Service;

use crate::coding::Decoder;
pub use crate::proxy::{BadProxy, HttpProxy};
pub use crate::validators::Validators;

/// RFC 9110 section 10.1.5. Web firewalls refuse requests without it.
const PRODUCT: &str = concat!("Vedette/", env!("CARGO_PKG_VERSION"));
/// A body of unknown length grows by doubling up to this size, in bytes.
const SMALL_BODY: usize = 1 << 20;

/// Cheap to clone; clones share their connections.
#[derive(Clone)]
pub struct HttpClient {
    pool: legacy::Client<Connect, Full<Bytes>>,
}

pub type HttpRequest = hyper::Request<Bytes>;

/// A response with any status, whose body is not read yet.
#[derive(Debug)]
pub struct HttpResponse {
    pub status: StatusCode,
    pub headers: HeaderMap,
    body: Incoming,
    decoder: Option<Decoder>,
    deadlines: Deadlines,
}

/// What a client keeps for each server.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionLimits {
    /// The time after which an idle connection is closed.
    pub idle: Duration,
    pub idle_per_host: usize,
    /// The largest head of a response, in bytes; at least 8,192.
    pub head: usize,
}

/// The time-outs of one request; by default there are none.
#[derive(Clone, Copy, Debug, Default)]
pub struct Timeouts {
    /// For the whole exchange, from the DNS query to the end of the body.
    pub total: Option<Duration>,
    /// For the head of the response, and for each part of its body.
    pub idle: Option<Duration>,
}

/// Why a response is missing or incomplete. Contains neither the path nor the query of the URL.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// Its sources end with the error of the connection.
    #[error("{}", tls::innermost(&**.0))]
    Connection(#[source] BoxError),
    #[error("no answer in time")]
    TimedOut,
    #[error("the answer is longer than {0} bytes")]
    TooLong(usize),
    #[error("the answer is compressed {0}; only gzip and deflate are supported")]
    Compressed(&'static str),
    #[error("the compressed answer is damaged or incomplete")]
    Damaged,
}

/// Where a request failed, as far as that changes the remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailedStage {
    /// The HTTP proxy opened no tunnel.
    Proxy,
    /// The connection was closed before the answer was complete, so the request may have taken effect.
    Answer,
    Other,
}

impl HttpError {
    pub fn stage(&self) -> FailedStage {
        let first: &dyn std::error::Error = self;
        for cause in std::iter::successors(Some(first), |cause| cause.source()) {
            // `source` of an I/O error skips the error that it wraps.
            let wrapped = cause.downcast_ref().and_then(std::io::Error::get_ref);
            if wrapped.is_some_and(|inner| inner.is::<proxy::TunnelFailure>()) {
                return FailedStage::Proxy;
            }
            if cause.downcast_ref().is_some_and(hyper::Error::is_incomplete_message) {
                return FailedStage::Answer;
            }
        }
        FailedStage::Other
    }
}

pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

#[derive(Clone)]
struct Connect(Arc<dyn Fn(Uri) -> BoxFuture<'static, Result<Stream, BoxError>> + Send + Sync>);

#[derive(Clone, Copy, Debug)]
struct Deadlines {
    end: Option<Instant>,
    idle: Option<Duration>,
}

impl HttpClient {
    pub fn new(connector: StreamConnector) -> HttpClient {
        let connect = move |uri| connector.clone().connect(uri).err_into().boxed();
        HttpClient::connecting_by(connect, ConnectionLimits::default())
    }

    /// As [`Self::new`], with each connection through `proxy`.
    pub fn through(proxy: HttpProxy, connector: StreamConnector) -> HttpClient {
        let connect = move |uri| {
            let (proxy, connector) = (proxy.clone(), connector.clone());
            async move { Ok(proxy.connect(&connector, &uri).await?) }.boxed()
        };
        HttpClient::connecting_by(connect, ConnectionLimits::default())
    }

    /// Returns a client that calls `connect` with the scheme and authority of a URL when it needs a connection.
    pub fn connecting_by(
        connect: impl Fn(Uri) -> BoxFuture<'static, Result<Stream, BoxError>> + Send + Sync + 'static,
        limits: ConnectionLimits,
    ) -> HttpClient {
        Connect(Arc::new(connect)).into_client(limits)
    }

    /// Returns the response as soon as its head has arrived. A User-Agent or Accept-Encoding of the request is kept.
    pub fn send(
        &self,
        mut request: HttpRequest,
        timeouts: Timeouts,
    ) -> BoxFuture<'static, Result<HttpResponse, HttpError>> {
        for (name, value) in [(USER_AGENT, PRODUCT), (ACCEPT_ENCODING, "gzip")] {
            request.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
        }
        // Some servers answer 411 without it (RFC 9110 section 8.6), and hyper leaves it out for an empty body.
        if request.body().is_empty()
            && matches!(*request.method(), Method::POST | Method::PUT | Method::PATCH)
        {
            request.headers_mut().insert(header::CONTENT_LENGTH, HeaderValue::from_static("0"));
        }
        let end = timeouts.total.map(|total| Instant::now() + total);
        let deadlines = Deadlines { end, idle: timeouts.idle };
        let response = self.pool.request(request.map(Full::new));
        Box::pin(async move {
            let response = deadlines.wait(response).await?;
            let (head, body) = response.map_err(|error| HttpError::Connection(error.into()))?.into_parts();
            let decoder = Decoder::of(&head.headers);
            Ok(HttpResponse { status: head.status, headers: head.headers, body, decoder, deadlines })
        })
    }
}

impl HttpResponse {
    /// Returns the next part of the decompressed body, or `None` at its end.
    pub fn chunk(&mut self) -> BoxFuture<'_, Result<Option<Bytes>, HttpError>> {
        Box::pin(async move {
            loop {
                if let Some(decoder) = &mut self.decoder {
                    // Other tasks run while a long body is decompressed.
                    tokio::task::yield_now().await;
                    if let Some(part) = decoder.next_part()? {
                        return Ok(Some(part));
                    }
                }
                match (self.receive().await?, &mut self.decoder) {
                    (received, None) => return Ok(received),
                    (Some(received), Some(decoder)) => decoder.push(received),
                    (None, Some(decoder)) => return decoder.finish().map(|()| None),
                }
            }
        })
    }

    /// Returns the rest of the body. Fails as soon as it is known to be longer than `max` bytes, compressed or not.
    pub async fn read(&mut self, max: usize) -> Result<Bytes, HttpError> {
        let announced = usize::try_from(self.body.size_hint().lower()).unwrap_or(usize::MAX);
        if announced > max {
            return Err(HttpError::TooLong(max));
        }
        let mut body = Vec::new();
        // If a reservation fails, the body grows step by step.
        let _ = body.try_reserve_exact(if self.decoder.is_none() { announced } else { 0 });
        while let Some(chunk) = self.chunk().await? {
            if chunk.len() > max - body.len() {
                return Err(HttpError::TooLong(max));
            }
            if body.len() + chunk.len() > body.capacity().max(SMALL_BODY) {
                // Growing holds the body twice while it is copied, but pages that are only reserved take no memory.
                let _ = body.try_reserve_exact(max - body.len());
            }
            body.extend_from_slice(&chunk);
        }
        Ok(body.into())
    }

    async fn receive(&mut self) -> Result<Option<Bytes>, HttpError> {
        while let Some(frame) = self.deadlines.wait(self.body.frame()).await? {
            // Other frames are trailers.
            if let Ok(bytes) = frame.map_err(|error| HttpError::Connection(error.into()))?.into_data() {
                return Ok(Some(bytes));
            }
        }
        Ok(None)
    }
}

impl Default for ConnectionLimits {
    /// The defaults of hyper. The callers limit their concurrent requests, and so the idle connections.
    fn default() -> ConnectionLimits {
        ConnectionLimits { idle: Duration::from_secs(90), idle_per_host: usize::MAX, head: 408 * 1024 }
    }
}

impl Timeouts {
    pub const fn total(total: Duration) -> Timeouts {
        Timeouts { total: Some(total), idle: None }
    }
}

impl Deadlines {
    async fn wait<T>(self, step: impl Future<Output = T>) -> Result<T, HttpError> {
        let silence_ends = self.idle.map(|idle| Instant::now() + idle);
        match self.end.into_iter().chain(silence_ends).min() {
            Some(deadline) => timeout_at(deadline, step).await.map_err(|_| HttpError::TimedOut),
            None => Ok(step.await),
        }
    }
}

impl Connect {
    fn into_client(self, limits: ConnectionLimits) -> HttpClient {
        let pool = legacy::Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(limits.idle)
            .pool_max_idle_per_host(limits.idle_per_host)
            .http1_max_buf_size(limits.head)
            .build(self);
        HttpClient { pool }
    }
}

impl Service<Uri> for Connect {
    type Response = TokioIo<Stream>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<TokioIo<Stream>, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        (self.0)(uri).map_ok(TokioIo::new).boxed()
    }
}

/// Returns the port of a URL, or else that of its scheme.
pub fn port_of(uri: &Uri) -> u16 {
    uri.port_u16().unwrap_or(if uri.scheme_str() == Some("https") { 443 } else { 80 })
}

#[cfg(test)]
mod tests {
    use tls::InternalTls;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    const CHUNKED: &str = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\none\r\n3\r\ntwo\r\n";

    #[tokio::test]
    async fn a_body_is_read_up_to_its_limit_and_refused_above_it() {
        let answer = format!("{CHUNKED}0\r\nTrailer: ignored\r\n\r\n");

        let whole = response_to(&answer, Timeouts::default()).await.read(6).await;
        let too_long = response_to(&answer, Timeouts::default()).await.read(5).await;

        assert_eq!(whole.unwrap(), "onetwo");
        assert!(matches!(too_long, Err(HttpError::TooLong(5))), "{too_long:?}");
    }

    #[tokio::test]
    async fn a_body_above_the_limit_is_refused_before_its_end_arrives() {
        let announced = b"HTTP/1.1 200 OK\r\nContent-Length: 2000001\r\n\r\n".to_vec();
        let mut inflating = compressed(3_000_000);
        inflating.truncate(inflating.len() - 8);

        for answer in [announced, inflating] {
            let body =
                response_to(answer, Timeouts::total(Duration::from_secs(20))).await.read(2_000_000).await;

            assert!(matches!(body, Err(HttpError::TooLong(2_000_000))), "{:?}", body.err());
        }
    }

    #[tokio::test]
    async fn a_long_body_does_not_grow_by_doubling() {
        let length = 2 * SMALL_BODY + 1;
        let plain = format!("HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n{}", "x".repeat(length));

        for (answer, max) in [(plain.into_bytes(), 64 << 20), (compressed(length), length)] {
            let body = response_to(answer, Timeouts::default()).await.read(max).await.unwrap();

            assert_eq!((body.len(), Vec::from(body).capacity()), (length, length));
        }
    }

    #[tokio::test]
    async fn each_time_out_ends_a_body_that_stops() {
        let minute = Duration::from_secs(60);
        for timeouts in [Timeouts::total(minute), Timeouts { total: None, idle: Some(minute) }] {
            let mut response = response_to(CHUNKED, timeouts).await;

            tokio::time::pause();
            let body = response.read(100).await;
            tokio::time::resume();

            assert!(matches!(body, Err(HttpError::TimedOut)), "{timeouts:?}: {body:?}");
        }
    }

    #[tokio::test]
    async fn a_failed_connection_is_named_by_its_cause_and_not_by_its_url() {
        let refuse = |_| async { Err("the address is forbidden".into()) }.boxed();
        let client = HttpClient::connecting_by(refuse, ConnectionLimits::default());

        let error = client.send(get("lab.test"), Timeouts::default()).await.unwrap_err();

        assert_eq!(error.to_string(), "the address is forbidden");
    }

    /// Returns a response whose body has `length` bytes after decompression.
    fn compressed(length: usize) -> Vec<u8> {
        let body = coding::tests::gzip(&vec![b'x'; length]);
        let head =
            format!("HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: {}\r\n\r\n", body.len());
        [head.into_bytes(), body].concat()
    }

    fn get(host: &str) -> HttpRequest {
        http::Request::get(format!("http://{host}/secret")).body(Bytes::new()).unwrap()
    }

    /// Starts a server that sends `answer` and keeps the connection open.
    async fn response_to(answer: impl AsRef<[u8]>, timeouts: Timeouts) -> HttpResponse {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (request, answer) = (get(&listener.local_addr().unwrap().to_string()), answer.as_ref().to_vec());
        tokio::spawn(async move {
            let (mut socket, _) = listener.accept().await.unwrap();
            socket.read_u8().await.unwrap();
            socket.write_all(&answer).await.unwrap();
            let _ = socket.read_to_end(&mut Vec::new()).await;
        });
        HttpClient::new(InternalTls::plain().connector()).send(request, timeouts).await.unwrap()
    }
}
