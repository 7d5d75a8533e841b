//! The task that connects the leader of a group to the hub, wherever the hub is.
//!
//! A message is sent at most once. After [`HubEvent::Connected`] the driver repeats what the hub must know.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;

use cluster::Group;
use control_link::{CallKind, CallRefusal};
use futures_util::stream::BoxStream;
use pbx::CallOrder;
use proto::v1;
use proto::v1::to_pbx_hub::Kind;
use rpc::v1::pbx_links_client::PbxLinksClient;
use subscription_manager::office::{DriverInput, MAX_MESSAGE_BYTES};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use tracing::debug;

use super::codec;
use super::hub::{Hub, QUEUE};
use super::hubs::{HubPlace, LOOK_EVERY, PbxHubs, STREAM_TIMEOUT};
use crate::links::requests::{HubEvent, JobRequest};

/// The stream ends when this is dropped.
pub struct HubStream {
    /// Wishes and calls are limited by their permits. Other messages are a few for each domain, and a stream that takes none is ended.
    orders: mpsc::UnboundedSender<Order>,
    call_permits: Arc<Semaphore>,
    task: AbortHandle,
}

enum Order {
    Send(Kind, Option<OwnedSemaphorePermit>),
    Call(String, CallOrder, OwnedSemaphorePermit),
}

struct StreamTask {
    hubs: PbxHubs,
    group: Group,
    term: u64,
    driver: mpsc::Sender<DriverInput>,
    run: u64,
    orders: mpsc::UnboundedReceiver<Order>,
}

/// The two directions of an open stream.
type Opened = (mpsc::Sender<v1::ToPbxHub>, BoxStream<'static, v1::FromPbxHub>);
/// The calls without a result, by id. Dropping a sender reports the result as unknown.
type OpenCalls = BTreeMap<u64, (oneshot::Sender<Result<(), CallRefusal>>, OwnedSemaphorePermit)>;

/// The calls of one group without a result.
const MAX_CALLS: usize = 1_024;

impl HubStream {
    pub fn start(
        hubs: PbxHubs,
        group: Group,
        term: u64,
        driver: mpsc::Sender<DriverInput>,
        run: u64,
    ) -> HubStream {
        let (orders, received) = mpsc::unbounded_channel();
        let task =
            runtime::spawn(StreamTask { hubs, group, term, driver, run, orders: received }.follow_hub());
        HubStream { orders, call_permits: Arc::new(Semaphore::new(MAX_CALLS)), task: task.abort_handle() }
    }

    /// Returns the permit when the message leaves the queue.
    pub fn send(&self, message: Kind, permit: Option<OwnedSemaphorePermit>) {
        // The task runs as long as this exists.
        let _ = self.orders.send(Order::Send(message, permit));
    }

    pub fn call(&self, domain: String, order: CallOrder) {
        match self.call_permits.clone().try_acquire_owned() {
            Ok(permit) => drop(self.orders.send(Order::Call(domain, order, permit))),
            Err(_) => drop(order.reply.send(Err(CallRefusal::NotConnected))),
        }
    }
}

impl Drop for HubStream {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl StreamTask {
    async fn follow_hub(mut self) {
        let hubs = self.hubs.clone();
        let mut place = self.unconnected(hubs.next_place(None)).await;
        loop {
            place = tokio::select! {
                next = hubs.next_place(Some(place)) => next,
                () = self.stay_connected(place) => return,
            };
        }
    }

    async fn stay_connected(&mut self, place: HubPlace) {
        let hubs = self.hubs.clone();
        let begin = v1::PbxHubBegin { cluster: hubs.cluster(), group: self.group.id().0, term: self.term };
        let mut own_hub = None;
        while !self.driver.is_closed() {
            let opened = match place {
                HubPlace::EachGroup => Ok(join(
                    own_hub.get_or_insert_with(|| hubs.start_hub(self.group.clone(), self.term)),
                    begin,
                )),
                HubPlace::Leader { node, .. } if node == self.group.node() => {
                    hubs.service.hub(begin.cluster).map(|hub| join(&hub, begin))
                }
                HubPlace::Leader { node, .. } => self.unconnected(open(&hubs, node, begin)).await,
            };
            match opened {
                Ok(opened) => self.exchange(opened).await,
                Err(status) => debug!(
                    group = begin.group,
                    ?place,
                    reason = rpc::reason(&status),
                    "Cannot open the PBX stream"
                ),
            }
            self.unconnected(sleep(LOOK_EVERY)).await;
        }
    }

    /// Waits for `work`, and meanwhile drops messages and refuses calls.
    async fn unconnected<R>(&mut self, work: impl Future<Output = R>) -> R {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                result = &mut work => return result,
                Some(order) = self.orders.recv() => {
                    if let Order::Call(_, call, _) = order {
                        let _ = call.reply.send(Err(CallRefusal::NotConnected));
                    }
                }
            }
        }
    }

    /// Returns when the stream has ended.
    async fn exchange(&mut self, (outgoing, mut incoming): Opened) {
        let mut calls = OpenCalls::new();
        self.report(HubEvent::Connected).await;
        loop {
            tokio::select! {
                message = incoming.next() => match message {
                    Some(message) => self.receive(message, &mut calls).await,
                    None => return,
                },
                Some(order) = self.orders.recv() => {
                    let message = v1::ToPbxHub { kind: Some(self.encode(order, &mut calls)) };
                    // The hub always reads, so the two ends never wait for each other.
                    if outgoing.send_timeout(message, STREAM_TIMEOUT).await.is_err() {
                        return;
                    }
                }
            }
        }
    }

    fn encode(&self, order: Order, calls: &mut OpenCalls) -> Kind {
        match order {
            Order::Send(message, _permit) => message,
            Order::Call(domain, CallOrder { names, kind, number, deadline, reply }, permit) => {
                // Each call gets one result, so its id is free afterwards.
                let id = calls.last_key_value().map_or(0, |(last, _)| last + 1);
                calls.insert(id, (reply, permit));
                let time_left = deadline.checked_duration_since(Instant::now());
                let deadline =
                    time_left.map_or(0, |left| self.hubs.system.now().log + left.as_millis() as u64);
                Kind::Call(v1::PbxCallOrder {
                    id,
                    domain,
                    names,
                    number,
                    is_pickup: kind == CallKind::PickUp,
                    deadline,
                })
            }
        }
    }

    async fn receive(&self, message: v1::FromPbxHub, calls: &mut OpenCalls) {
        for result in message.results {
            if let Some(((reply, _), result)) = calls.remove(&result.id).zip(codec::call_result(result)) {
                // The client may have gone.
                let _ = reply.send(result);
            }
        }
        for permit in message.permits {
            self.report(HubEvent::Permit(permit)).await;
        }
        for update in message.updates {
            self.report(HubEvent::Update(Box::new(update))).await;
        }
    }

    async fn report(&self, event: HubEvent) {
        // The driver ends this task before it goes.
        let _ = self.driver.send(JobRequest::PbxHub { run: self.run, event }.into()).await;
    }
}

/// Opens a stream to a hub at this manager.
fn join(hub: &Hub, begin: v1::PbxHubBegin) -> Opened {
    let (outgoing, requests) = mpsc::channel(QUEUE);
    let incoming = hub.join(begin, Box::pin(ReceiverStream::new(requests)));
    (outgoing, Box::pin(ReceiverStream::new(incoming)))
}

/// Opens a stream to the hub at another manager.
async fn open(hubs: &PbxHubs, node: placement::NodeId, begin: v1::PbxHubBegin) -> Result<Opened, Status> {
    let channel =
        hubs.members.channel(node).ok_or_else(|| Status::unavailable("the manager has no address"))?;
    let mut client = PbxLinksClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
    let (outgoing, requests) = mpsc::channel(QUEUE);
    // A new queue has room.
    let _ = outgoing.try_send(v1::ToPbxHub { kind: Some(Kind::Begin(begin)) });
    let response = timeout(STREAM_TIMEOUT, client.follow(ReceiverStream::new(requests))).await;
    let incoming = response.map_err(|_| Status::unavailable("the manager has not answered"))??.into_inner();
    Ok((outgoing, Box::pin(incoming.map_while(Result::ok))))
}
