//! The gRPC service `Groups`: serves the relays of other managers from a group at this one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use metrics::counter;
use parking_lot::Mutex;
use placement::directory::{MAX_GROUPS, MAX_MEMBERS};
use placement::{GroupId, PresentityKey};
use presence_agent::api::{ApiReply, ApiRequest, Cause};
use presence_agent::{GroupMessage, LinkId, driver};
use proto::v1::from_holder::Kind;
use proto::v1::groups_server::Groups;
use proto::v1::to_holder::Kind as Asked;
use proto::v1::{
    ErasureProgress, FollowGroup, FromHolder, GroupCall, GroupServed, PassedMessage, PassedName, ToHolder,
};
use sip::Message;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, MissedTickBehavior, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

use super::{decode, encode};
use crate::groups::api_link::{Api, ApiLink, done, failure};
use crate::groups::demux::DriverHandle;
use crate::groups::driver::Input;
use crate::links::dispatchers::LIMITS;
use crate::metrics::FULL;

/// Relays have numbers that no group has.
const FIRST_NUMBER: u32 = 1 << 31;
const MAX_RELAYS: usize = MAX_MEMBERS * MAX_GROUPS;
/// Messages that wait for a relay. At the limit its stream is closed, because it does not read.
const QUEUE: usize = 16_384;
const BEAT: Duration = Duration::from_millis(250);
/// Longer than an election. Another holder may have a majority.
const WITHOUT_LEASE: Duration = Duration::from_millis(1_250);
const BEGIN_WAIT: Duration = Duration::from_secs(5);

/// The relays of other managers that are connected here.
#[derive(Default)]
pub struct ConnectedRelays {
    senders: Mutex<BTreeMap<GroupId, RelaySender>>,
    next: AtomicU32,
}

/// Clones send to the same relay, in the order of the calls.
#[derive(Clone)]
pub struct RelaySender {
    pub number: GroupId,
    queue: mpsc::Sender<Unsent>,
    closed: CancellationToken,
}

enum Unsent {
    /// Not encoded yet, because that can take long.
    News(GroupMessage),
    Encoded(Kind),
}

/// One stream.
struct Followed {
    link: ApiLink,
    begin: FollowGroup,
    driver: Arc<DriverHandle>,
    relay: RelaySender,
}

impl ConnectedRelays {
    /// The link of a request that a relay has passed on has the relay's number, and then the relay's own number for the dispatcher.
    pub fn is_relayed(link: LinkId) -> bool {
        (link.0 >> u32::BITS) as u32 >= FIRST_NUMBER
    }

    pub fn respond(&self, link: LinkId, message: Bytes) {
        if let Some(relay) = self.senders.lock().get(&GroupId((link.0 >> u32::BITS) as u32)) {
            relay.send(Kind::Response(PassedMessage { link: link.0 as u32, message, main: String::new() }));
        }
    }

    fn add(&self) -> Result<(RelaySender, mpsc::Receiver<Unsent>), Status> {
        let mut senders = self.senders.lock();
        senders.retain(|_, relay| !relay.is_closed());
        if senders.len() >= MAX_RELAYS {
            counter!(FULL, "bound" => "relays").increment(1);
            return Err(Status::resource_exhausted("too many managers follow groups here"));
        }
        let (number, (queue, unsent)) =
            (GroupId(FIRST_NUMBER | self.next.fetch_add(1, Ordering::Relaxed)), mpsc::channel(QUEUE));
        let relay = RelaySender { number, queue, closed: CancellationToken::new() };
        senders.insert(number, relay.clone());
        Ok((relay, unsent))
    }
}

impl RelaySender {
    /// Reports replace each other while they wait at the agent, so they leave the queue to the other messages.
    pub fn has_room(&self) -> bool {
        self.queue.capacity() > QUEUE - QUEUE / 16
    }

    pub fn is_closed(&self) -> bool {
        self.queue.is_closed()
    }

    pub fn send(&self, message: Kind) {
        self.enqueue(Unsent::Encoded(message));
    }

    pub fn send_news(&self, news: GroupMessage) {
        self.enqueue(Unsent::News(news));
    }

    fn enqueue(&self, message: Unsent) {
        if self.queue.try_send(message).is_err() && !self.is_closed() {
            counter!(FULL, "bound" => "relays").increment(1);
            self.closed.cancel();
        }
    }
}

#[tonic::async_trait]
impl Groups for ApiLink {
    type FollowStream = ReceiverStream<Result<FromHolder, Status>>;

    async fn probe(&self, request: Request<FollowGroup>) -> Result<Response<GroupServed>, Status> {
        current_driver(self.api()?, request.get_ref()).await.map(|_| Response::new(GroupServed {}))
    }

    async fn follow(
        &self,
        request: Request<Streaming<ToHolder>>,
    ) -> Result<Response<Self::FollowStream>, Status> {
        let (api, mut incoming) = (self.api()?, request.into_inner());
        let Ok(Ok(Some(ToHolder { kind: Some(Asked::Begin(begin)) }))) =
            timeout(BEGIN_WAIT, incoming.message()).await
        else {
            return Err(Status::invalid_argument("the stream must name its group first"));
        };
        let driver = current_driver(api, &begin).await?;
        let (relay, unsent) = api.links.relays().add()?;
        let followed = Followed { link: self.clone(), begin, driver, relay };
        followed.pass(Input::AddRelay(followed.relay.clone(), followed.begin.recorded)).await?;
        let (outgoing, stream) = mpsc::channel(64);
        tokio::spawn(async move {
            let ended = tokio::select! {
                ended = followed.read(incoming) => ended,
                ended = followed.write(unsent, &outgoing) => ended,
                () = followed.relay.closed.cancelled() => Err(Status::resource_exhausted("the relay did not read")),
            };
            if let Err(status) = ended {
                let _ = outgoing.try_send(Err(status));
            }
        });
        Ok(Response::new(ReceiverStream::new(stream)))
    }
}

impl Followed {
    async fn read(&self, mut incoming: Streaming<ToHolder>) -> Result<(), Status> {
        while let Some(ToHolder { kind }) = incoming.message().await? {
            match kind {
                Some(Asked::Again(_)) => self.pass(Input::Introduce(self.relay.number)).await?,
                Some(Asked::Request(request)) => self.pass_request(request).await?,
                Some(Asked::Call(asked)) => self.pass_call(asked).await?,
                Some(Asked::ReportRecord(number)) => {
                    let (reply, reported) = oneshot::channel();
                    self.pass(Input::ReportRecord(reply)).await?;
                    let relay = self.relay.clone();
                    tokio::spawn(async move { reported.await.map(|()| relay.send(Kind::Reported(number))) });
                }
                Some(Asked::Questions(questions)) => {
                    let questions = decode::<GroupMessage>(&questions)?.asked_by(self.relay.number);
                    self.pass(Input::Agent(driver::Input::FromGroup(questions))).await?;
                }
                Some(Asked::Import(PassedName { state, fingerprint })) => {
                    self.pass(Input::Agent(driver::Input::Import(state.unwrap_or_default(), fingerprint)))
                        .await?;
                }
                Some(Asked::Exported(PassedName { state, fingerprint })) => {
                    let from = PresentityKey::restored(&state.unwrap_or_default().from);
                    self.pass(Input::Agent(driver::Input::Exported(from, Some(fingerprint)))).await?;
                }
                Some(Asked::Begin(_)) | None => {}
            }
        }
        Ok(())
    }

    async fn pass_request(&self, PassedMessage { link, message, main }: PassedMessage) -> Result<(), Status> {
        let message =
            Message::parse(message, &LIMITS).map_err(|error| Status::invalid_argument(error.to_string()))?;
        let link = LinkId(u64::from(self.relay.number.0) << u32::BITS | u64::from(link));
        let main = (!main.is_empty()).then(|| PresentityKey::restored(&main));
        self.pass(Input::Agent(driver::Input::Request { link, message, main })).await
    }

    async fn pass_call(&self, GroupCall { number, value }: GroupCall) -> Result<(), Status> {
        let (answer, relay) = (call(&self.driver, decode(&value)?).await?, self.relay.clone());
        tokio::spawn(async move {
            // Without a value the result is unknown.
            let value = answer.await.ok().and_then(|reply| encode(&reply).ok()).unwrap_or_default();
            relay.send(Kind::Reply(GroupCall { number, value }));
        });
        Ok(())
    }

    async fn pass(&self, input: Input) -> Result<(), Status> {
        self.driver.inputs.send(input).await.map_err(|_| not_served())
    }

    async fn write(
        &self,
        mut unsent: mpsc::Receiver<Unsent>,
        outgoing: &mpsc::Sender<Result<FromHolder, Status>>,
    ) -> Result<(), Status> {
        let api = self.link.api()?;
        let mut integrations = api.integrations.changes();
        integrations.mark_changed();
        let mut sent = None;
        let (mut beat, mut had_lease) = (tokio::time::interval(BEAT), Instant::now());
        beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            // A change of the settings precedes the reply to it.
            let kind = tokio::select! {
                biased;
                Ok(()) = integrations.changed() => None,
                _ = beat.tick() => {
                    let group = api.demux.group(GroupId(self.begin.group));
                    if group.is_some_and(|group| group.lease_until(u64::MAX).is_some()) {
                        had_lease = Instant::now();
                    }
                    if !self.driver.serves() || had_lease.elapsed() > WITHOUT_LEASE {
                        return Err(not_served());
                    }
                    // In this order, so that the slots are not older than the progress.
                    let upto = self.driver.erased.load(Ordering::Acquire);
                    let catalogue = self.driver.catalogue.load(Ordering::Acquire);
                    let slots = api.demux.slots().slots_of(GroupId(self.begin.group)).count() as u32;
                    Some(Kind::Erased(ErasureProgress { upto, slots, catalogue }))
                }
                Some(message) = unsent.recv() => Some(match message {
                    Unsent::News(news) => Kind::News(encode(&news)?),
                    Unsent::Encoded(kind) => kind,
                }),
            };
            let changed_settings = || {
                let settings = api.integrations.stored_settings(&self.begin.slots);
                (sent.replace(settings.clone()).as_ref() != Some(&settings))
                    .then_some(Kind::Settings(settings))
            };
            if let Some(kind) = kind.or_else(changed_settings)
                && outgoing.send(Ok(FromHolder { kind: Some(kind) })).await.is_err()
            {
                return Ok(());
            }
        }
    }
}

/// Returns the driver of a group once it has caught up, because the relay may have had newer states from another holder.
async fn current_driver(api: &Api, asked: &FollowGroup) -> Result<Arc<DriverHandle>, Status> {
    let is_ours = asked.cluster == api.directory.borrow().cluster.0 && !api.members.is_standby();
    let driver = api.demux.driver(GroupId(asked.group)).filter(|driver| is_ours && driver.serves());
    let driver = driver.ok_or_else(not_served)?;
    done(call(&driver, ApiRequest::CatchUp).await?.await.map_err(|_| not_served())?)?;
    Ok(driver)
}

/// Passes a request to the agent at this manager, never to another relay.
pub async fn call(driver: &DriverHandle, request: ApiRequest) -> Result<oneshot::Receiver<ApiReply>, Status> {
    let (reply, answer) = oneshot::channel();
    driver.inputs.send(Input::Api(request, reply)).await.map_err(|_| not_served())?;
    Ok(answer)
}

fn not_served() -> Status {
    failure(ApiReply::Unavailable(Cause::NotServing))
}
