//! An HTTP server whose answers the test writes.

use std::future::poll_fn;
use std::net::SocketAddr;

use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::header::HeaderMap;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};

use super::SOON;

pub struct Server {
    pub address: SocketAddr,
    requests: mpsc::UnboundedReceiver<Received>,
    handler: mpsc::UnboundedSender<Received>,
}

/// A request that waits for its answer.
pub struct Received {
    pub line: String,
    pub headers: HeaderMap,
    pub body: String,
    pub at: Instant,
    answer: oneshot::Sender<Response<Full<Bytes>>>,
}

impl Server {
    pub async fn start() -> Server {
        Server::at("127.0.0.1:0").await
    }

    pub async fn at(address: &str) -> Server {
        let listener = TcpListener::bind(address).await.unwrap();
        let server = Server::detached(listener.local_addr().unwrap());
        let handler = server.handler.clone();
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                tokio::spawn(serve(socket, handler.clone()));
            }
        });
        server
    }

    /// Without a socket of its own: see [`Self::handler`].
    pub fn detached(address: SocketAddr) -> Server {
        let (handler, requests) = mpsc::unbounded_channel();
        Server { address, requests, handler }
    }

    pub fn handler(&self) -> mpsc::UnboundedSender<Received> {
        self.handler.clone()
    }

    pub async fn next(&mut self) -> Received {
        timeout(SOON, self.requests.recv()).await.expect("a request arrives soon").unwrap()
    }

    /// Returns whether no request has arrived that was not read.
    pub fn is_quiet(&mut self) -> bool {
        self.requests.try_recv().is_err()
    }
}

pub async fn serve(socket: impl AsyncRead + AsyncWrite + Unpin, handler: mpsc::UnboundedSender<Received>) {
    let service = service_fn(|request| receive(request, &handler));
    let mut connection =
        std::pin::pin!(http1::Builder::new().serve_connection(TokioIo::new(socket), service));
    // A client that leaves is no failure of the test.
    let _ = poll_fn(|cx| connection.as_mut().poll(cx)).await;
}

async fn receive(
    request: Request<Incoming>,
    handler: &mpsc::UnboundedSender<Received>,
) -> Result<Response<Full<Bytes>>, oneshot::error::RecvError> {
    let at = Instant::now();
    let (head, body) = request.into_parts();
    let body = body.collect().await.map(|body| body.to_bytes()).unwrap_or_default();
    let (answer, answered) = oneshot::channel();
    let received = Received {
        line: format!("{} {}", head.method, head.uri),
        headers: head.headers,
        body: String::from_utf8(body.into()).unwrap(),
        at,
        answer,
    };
    let _ = handler.send(received);
    answered.await
}

impl Received {
    pub fn answer(self, status: u16) {
        self.answer_with(status, &[], "");
    }

    pub fn answer_with(self, status: u16, headers: &[(&str, &str)], body: impl ToString) {
        let mut response = Response::builder().status(status);
        for (name, value) in headers {
            response = response.header(*name, *value);
        }
        let response = response.body(Full::from(body.to_string())).unwrap();
        // The client may have left.
        let _ = self.answer.send(response);
    }

    pub fn header(&self, name: &str) -> &str {
        self.headers[name].to_str().unwrap()
    }

    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap()
    }
}
