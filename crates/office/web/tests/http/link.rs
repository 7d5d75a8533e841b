//! The link between the HTTP role and one manager. It forwards any gRPC call, records it, and applies the faults that a test sets.
//!
//! A method is named by its service and its name: `Presence/Publish`.

use std::collections::HashMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::BoxError;
use axum::body::Bytes;
use axum::http::{HeaderMap, Request, Response};
use futures_util::{StreamExt, stream};
use http_body_util::{BodyExt, BodyStream, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use parking_lot::Mutex;
use prost::Message;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::server::MAX_WAIT;

/// The bytes before each gRPC message: a flag for compression, and the length.
const PREFIX: usize = 5;

pub struct Link {
    state: Arc<State>,
    server: TaskTracker,
}

/// What happens to a call.
#[derive(Clone)]
pub enum Fault {
    /// The manager does not get the call, and the caller gets this status.
    Refuse(Status),
    /// The manager does not get the call, and the caller gets these encoded messages and then this status.
    Answer(Vec<Vec<u8>>, Status),
    /// The manager performs the call, and the caller gets the status of an unknown result.
    LoseAnswer,
    /// The same for only the first call at any of the links that share this flag. That call sets the flag.
    LoseFirstAnswer(Arc<AtomicBool>),
    /// The answer has the second text in place of the first text. Both have the same length, so the encoding stays valid.
    Replace(&'static str, &'static str),
    /// The end of the answer comes later by this time.
    DelayEnd(Duration),
    /// See [`Link::hold`].
    Hold(DelayedCall),
}

/// A call that waits in the link.
#[derive(Clone, Default)]
pub struct DelayedCall {
    arrived: Arc<Notify>,
    released: Arc<Notify>,
    result: watch::Sender<Option<Code>>,
}

/// A call as the HTTP role sent it.
#[derive(Clone)]
pub struct Call {
    method: String,
    pub headers: HeaderMap,
    body: Bytes,
}

struct State {
    manager: Channel,
    calls: Mutex<Vec<Call>>,
    faults: Mutex<HashMap<String, Fault>>,
    /// By the method and the index of the call among those of its method.
    single_faults: Mutex<HashMap<(String, usize), Fault>>,
    cut: CancellationToken,
}

impl Link {
    pub fn start(listener: TcpListener, manager: Channel) -> Link {
        let state = Arc::new(State {
            manager,
            calls: Mutex::default(),
            faults: Mutex::default(),
            single_faults: Mutex::default(),
            cut: CancellationToken::new(),
        });
        let server = TaskTracker::new();
        server.spawn(state.clone().serve(listener));
        server.close();
        Link { state, server }
    }

    /// Applies a fault to all further calls of a method.
    pub fn fail(&self, method: &str, fault: Fault) {
        self.state.faults.lock().insert(method.to_owned(), fault);
    }

    /// Ends the fault that [`Self::fail`] has set.
    pub fn repair(&self, method: &str) {
        self.state.faults.lock().remove(method);
    }

    /// Applies a fault to the next call of a method.
    pub fn fail_once(&self, method: &str, fault: Fault) {
        self.fail_after(0, method, fault);
    }

    /// Applies a fault to one call of a method, after so many further calls have passed.
    pub fn fail_after(&self, passing: usize, method: &str, fault: Fault) {
        let index = self.calls(method).len() + passing;
        self.state.single_faults.lock().insert((method.to_owned(), index), fault);
    }

    /// Keeps the next call of a method from the manager until the test releases it.
    pub fn hold(&self, method: &str) -> DelayedCall {
        let delayed = DelayedCall::default();
        self.fail_once(method, Fault::Hold(delayed.clone()));
        delayed
    }

    /// Returns the calls of a method so far, with those that met a fault.
    pub fn calls(&self, method: &str) -> Vec<Call> {
        self.state.calls(method)
    }

    /// Closes the port and all connections: for the HTTP role the manager is dead.
    pub async fn cut(&self) {
        self.state.cut.cancel();
        self.server.wait().await;
    }
}

impl DelayedCall {
    pub async fn arrived(&self) {
        tokio::time::timeout(MAX_WAIT, self.arrived.notified()).await.expect("the call arrives");
    }

    /// Delivers the call, also if its caller has given up. Returns the code of the manager's answer.
    pub async fn release(self) -> Code {
        self.released.notify_one();
        self.result.subscribe().wait_for(Option::is_some).await.unwrap().unwrap()
    }
}

impl Call {
    /// Returns a value of the metadata; empty if it is missing.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    pub fn message<M: Message + Default>(&self) -> M {
        M::decode(self.body.slice(PREFIX..)).unwrap()
    }
}

impl State {
    async fn serve(self: Arc<Self>, listener: TcpListener) {
        let mut connections = JoinSet::new();
        while let Some(Ok((socket, _))) = self.cut.run_until_cancelled(listener.accept()).await {
            socket.set_nodelay(true).unwrap();
            let state = self.clone();
            let service = service_fn(move |request| state.clone().answer(request));
            let server = http2::Builder::new(TokioExecutor::new());
            connections.spawn(server.serve_connection(TokioIo::new(socket), service));
        }
        // The port stays bound, so that no server of another test gets the calls. A socket that does not listen refuses them.
        let address = listener.local_addr().unwrap();
        let reserved = Box::leak(Box::new(TcpSocket::new_v4().unwrap()));
        reserved.set_reuseaddr(true).unwrap();
        drop(listener);
        let _ = reserved.bind(address);
        connections.shutdown().await;
    }

    async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Result<Response<Body>, BoxError> {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        let method = head.uri.path().trim_start_matches("/vedette.v1.").to_owned();
        let fault = self.record(Call { method, headers: head.headers.clone(), body: body.clone() });
        let forwarded = forward(self.manager.clone(), Request::from_parts(head, Body::new(Full::new(body))));
        match fault {
            None => forwarded.await,
            Some(Fault::Refuse(status)) => Ok(status.into_http()),
            Some(Fault::Answer(messages, status)) => Ok(response_of(messages, &status)),
            Some(Fault::Replace(old, new)) => Ok(forwarded.await?.map(|body| replace(body, old, new))),
            Some(Fault::LoseFirstAnswer(is_lost)) if is_lost.swap(true, Ordering::Relaxed) => forwarded.await,
            Some(Fault::LoseAnswer | Fault::LoseFirstAnswer(_)) => {
                read_whole(forwarded.await?).await;
                Ok(Status::deadline_exceeded("the answer was lost").into_http())
            }
            Some(Fault::DelayEnd(time)) => Ok(forwarded.await?.map(|body| delay_end(body, time))),
            Some(Fault::Hold(delayed)) => {
                // A task of its own outlives a caller that gives up.
                let delivery = tokio::spawn(async move {
                    delayed.arrived.notify_one();
                    delayed.released.notified().await;
                    let (code, response) = read_whole(forwarded.await.unwrap()).await;
                    delayed.result.send_replace(Some(code));
                    response
                });
                Ok(delivery.await?)
            }
        }
    }

    /// Records a call, and returns its fault.
    fn record(&self, call: Call) -> Option<Fault> {
        let index = self.calls(&call.method).len();
        let single = self.single_faults.lock().remove(&(call.method.clone(), index));
        let fault = single.or_else(|| self.faults.lock().get(&call.method).cloned());
        self.calls.lock().push(call);
        fault
    }

    fn calls(&self, method: &str) -> Vec<Call> {
        self.calls.lock().iter().filter(|call| call.method == method).cloned().collect()
    }
}

async fn forward(mut manager: Channel, request: Request<Body>) -> Result<Response<Body>, BoxError> {
    poll_fn(|cx| manager.poll_ready(cx)).await?;
    Ok(manager.call(request).await?)
}

/// Reads a response to its end, and returns it with its code.
async fn read_whole(response: Response<Body>) -> (Code, Response<Body>) {
    let (head, body) = response.into_parts();
    let body = body.collect().await.unwrap();
    let status = Status::from_header_map(body.trailers().unwrap_or(&head.headers)).unwrap();
    (status.code(), Response::from_parts(head, Body::new(body)))
}

fn response_of(messages: Vec<Vec<u8>>, status: &Status) -> Response<Body> {
    let mut frames = Vec::new();
    for message in messages {
        let length = (message.len() as u32).to_be_bytes();
        frames.push(Frame::data(Bytes::from([&[0][..], &length, &message].concat())));
    }
    let mut trailers = HeaderMap::new();
    status.add_header(&mut trailers).unwrap();
    frames.push(Frame::trailers(trailers));
    Response::new(Body::new(StreamBody::new(stream::iter(frames).map(Ok::<_, Status>))))
}

fn replace(body: Body, old: &'static str, new: &'static str) -> Body {
    let replaced = move |data: Bytes| {
        let mut data = data.to_vec();
        if let Some(start) = data.windows(old.len()).position(|part| part == old.as_bytes()) {
            data[start..start + old.len()].copy_from_slice(new.as_bytes());
        }
        Bytes::from(data)
    };
    Body::new(body.map_frame(move |frame| frame.map_data(replaced)))
}

fn delay_end(body: Body, time: Duration) -> Body {
    let frames = BodyStream::new(body).then(move |frame| async move {
        if frame.as_ref().is_ok_and(Frame::is_trailers) {
            tokio::time::sleep(time).await;
        }
        frame
    });
    Body::new(StreamBody::new(frames))
}
