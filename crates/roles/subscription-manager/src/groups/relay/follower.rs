//! The relay of one group: reads the queue of that group in the place of a driver, and follows the group at one of its holders.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use cluster::Members;
use metrics::{counter, gauge};
use placement::{GroupId, NodeId, PresentityKey, Slot};
use presence_agent::api::{ApiReply, ApiRequest, Cause};
use presence_agent::{GroupMessage, LinkId, RemoteAccounts, RosterMessage, SharedAccounts, driver};
use proto::v1::from_holder::Kind;
use proto::v1::groups_client::GroupsClient;
use proto::v1::to_holder::Kind as Asked;
use proto::v1::{FollowGroup, FromHolder, GroupCall, MovePresentity, PassedMessage, PassedName, ToHolder};
use sip::Message;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use tonic::{Status, Streaming};
use tracing::{debug, info, warn};

use super::passed_requests::PassedRequests;
use super::{MAX_MESSAGE, decode, encode, holders_in_order, successors};
use crate::config::LinkLimits;
use crate::groups::demux::{DriverHandle, Routes};
use crate::groups::driver::{Input, Neighbours};
use crate::history::codec;
use crate::links::dispatchers::LIMITS;
use crate::metrics::{FULL, HOLDER_REACHED, RELAYED};

/// A holder sends four messages a second.
const SILENCE: Duration = Duration::from_secs(1);
/// The first report has all lists of the group.
const FIRST_SILENCE: Duration = Duration::from_secs(10);
/// For a holder to accept the stream, which takes an entry of its log.
const CONNECT_WAIT: Duration = Duration::from_millis(1_500);
const CONNECT_PAUSE: Duration = Duration::from_millis(100);
/// Without a holder, inputs wait this long. Afterwards they are refused at once.
const PATIENCE: Duration = Duration::from_secs(3);
/// The time for open calls when the stream is no longer wanted.
const LINGER: Duration = Duration::from_secs(2);
/// Messages that wait for the stream. At the limit the relay's own queue fills.
const QUEUE: usize = 1_024;

pub struct Relay {
    group: GroupId,
    handle: Arc<DriverHandle>,
    neighbours: Neighbours,
    routes: watch::Receiver<Routes>,
    members: Members,
    accounts: RemoteAccounts,
    /// Deleted histories for which the record had no room.
    deleted: Vec<(Box<str>, u64)>,
    erased: proto::v1::ErasureProgress,
    passed: PassedRequests,
    /// The result of [`Self::find_successor`], which the next stream tries first.
    successor: Option<(NodeId, Channel)>,
}

/// The stream to one holder.
struct Connection {
    holder: NodeId,
    outgoing: mpsc::Sender<ToHolder>,
    incoming: Streaming<FromHolder>,
    /// The connections of dispatchers, at the numbers that the holder knows.
    links: Vec<LinkId>,
    waiting: BTreeMap<u64, Waiting>,
    last_call: u64,
}

enum Waiting {
    Api(oneshot::Sender<ApiReply>),
    Record(oneshot::Sender<()>),
}

impl Relay {
    pub fn new(
        group: GroupId,
        handle: Arc<DriverHandle>,
        neighbours: Neighbours,
        (members, accounts): (Members, SharedAccounts),
        limits: LinkLimits,
    ) -> Relay {
        Relay {
            group,
            handle,
            routes: neighbours.demux.routes(),
            neighbours,
            members,
            accounts: RemoteAccounts::new(&accounts, group),
            deleted: Vec::new(),
            erased: Default::default(),
            passed: PassedRequests::new(limits.passed_requests, Instant::now()),
            successor: None,
        }
    }

    /// Runs until `stop`, when the driver at this manager takes over.
    pub async fn run(mut self, stop: CancellationToken) {
        let Some(mut inputs) = self.handle.take_queue() else { return };
        let reached = gauge!(HOLDER_REACHED, "group" => self.group.to_string());
        while let Some(mut connection) = stop.run_until_cancelled(self.connect(&mut inputs)).await {
            self.handle.set_serving(true);
            reached.set(1);
            let ended = self.serve(&mut connection, &mut inputs, &stop).await;
            self.handle.set_serving(false);
            reached.set(0);
            self.passed.end_stream();
            match ended {
                Ok(()) => drop(tokio::spawn(connection.finish(self.neighbours.clone()))),
                Err(status) => {
                    debug!(group = %self.group, reason = proto::reason(&status), "The stream to a holder has ended")
                }
            }
        }
        let (group, demux) = (self.group, self.neighbours.demux.clone());
        drop(self);
        reached.set(1);
        // Senders may still have the former routes.
        while let Ok(Some(input)) = timeout(LINGER, inputs.recv()).await {
            if let Some(driver) = demux.destination(group, &input) {
                let _ = driver.inputs.send(input).await;
            }
        }
    }

    async fn connect(&mut self, inputs: &mut mpsc::Receiver<Input>) -> Connection {
        let (group, mut is_reported) = (self.group, false);
        let refuse = async {
            sleep(PATIENCE).await;
            while let Some(input) = inputs.recv().await {
                if !std::mem::replace(&mut is_reported, true) {
                    warn!(%group, "No manager serves this group, so its users are refused: is a majority of its managers running?");
                }
                refuse(&self.neighbours, &mut self.passed, input);
            }
            std::future::pending().await
        };
        let connection = tokio::select! {
            connection = find_holder(&self.neighbours, &self.members, group, self.successor.take()) => connection,
            never = refuse => never,
        };
        if is_reported {
            info!(%group, "A manager serves this group again");
        }
        connection
    }

    /// Returns `Ok` if the stream is no longer wanted.
    async fn serve(
        &mut self,
        connection: &mut Connection,
        inputs: &mut mpsc::Receiver<Input>,
        stop: &CancellationToken,
    ) -> Result<(), Status> {
        let (mut directory, mut next_by) =
            (self.neighbours.directory.clone(), Instant::now() + FIRST_SILENCE);
        let (mut successor, outgoing) =
            (pin!(self.find_successor(connection.holder)), connection.outgoing.clone());
        let (mut asks_again, mut silence) = (false, FIRST_SILENCE);
        self.follow_routes();
        loop {
            // Each turn sends at most one message, and reading never waits for the stream.
            let has_room = outgoing.capacity() > 0;
            if has_room && std::mem::take(&mut asks_again) {
                connection.send(Asked::Again(true));
                continue;
            }
            tokio::select! {
                biased;
                () = stop.cancelled() => return Ok(()),
                Ok(()) = self.routes.changed() => {
                    self.follow_routes();
                    asks_again = true;
                }
                Ok(()) = directory.changed() => {
                    if !directory.borrow_and_update().holds(connection.holder, self.group) {
                        return Ok(());
                    }
                    successor.set(self.find_successor(connection.holder));
                }
                found = &mut successor => {
                    self.successor = Some(found);
                    return Ok(());
                }
                Some(input) = inputs.recv(), if has_room => self.pass(connection, input)?,
                message = connection.incoming.message() => {
                    let kind = message?.ok_or_else(|| Status::unavailable("the holder has ended the stream"))?.kind;
                    if matches!(kind, Some(Kind::News(_))) {
                        silence = SILENCE;
                    }
                    self.take(connection, kind).await?;
                    let now = Instant::now();
                    next_by = now + silence;
                    if let evictions @ 1.. = self.passed.sweep(now) {
                        counter!(FULL, "bound" => "passed_requests").increment(evictions);
                    }
                }
                _ = outgoing.reserve(), if !has_room => {}
                () = sleep_until(next_by) => return Err(Status::deadline_exceeded("the holder is silent")),
            }
        }
    }

    /// If `holder` is drained or gives the group away, waits until a holder serves that stays. The stream to `holder` serves meanwhile, so
    /// no request waits for a new copy or a new connection.
    fn find_successor(&self, holder: NodeId) -> impl Future<Output = (NodeId, Channel)> + use<> {
        let directory = self.neighbours.directory.borrow().clone();
        let candidates: Vec<_> = successors(&directory, self.group, self.neighbours.system.node(), holder)
            .into_iter()
            .filter_map(|node| Some((node, self.members.channel(node)?)))
            .collect();
        let asked =
            FollowGroup { cluster: directory.cluster.0, group: self.group.0, ..FollowGroup::default() };
        async move {
            for (node, channel) in candidates.iter().cycle() {
                sleep(CONNECT_PAUSE).await;
                let mut client = GroupsClient::new(channel.clone());
                if let Ok(Ok(_)) = timeout(CONNECT_WAIT, client.probe(asked.clone())).await {
                    return (*node, channel.clone());
                }
            }
            std::future::pending().await
        }
    }

    fn follow_routes(&mut self) {
        self.routes.mark_unchanged();
        // The agent of the roster may be new, or may have ignored a report from after a split.
        self.erased = Default::default();
    }

    fn pass(&mut self, connection: &mut Connection, input: Input) -> Result<(), Status> {
        match input {
            Input::Agent(driver::Input::Request { link, message, main }) => {
                counter!(RELAYED).increment(1);
                self.passed.add(&message, Instant::now());
                let (link, main) =
                    (connection.number_of(link), main.map(|main| main.to_string()).unwrap_or_default());
                connection.send(Asked::Request(PassedMessage {
                    link,
                    message: message.bytes().clone(),
                    main,
                }));
            }
            Input::Agent(driver::Input::FromGroup(questions)) => {
                connection.send(Asked::Questions(encode(&questions)?))
            }
            Input::Agent(driver::Input::Import(state, fingerprint)) => {
                self.end_export_later(PresentityKey::restored(&state.from));
                connection.send(Asked::Import(PassedName { state: Some(state), fingerprint }));
            }
            Input::Agent(driver::Input::Exported(from, Some(fingerprint))) => {
                let state = Some(MovePresentity { from: from.to_string(), ..MovePresentity::default() });
                connection.send(Asked::Exported(PassedName { state, fingerprint }));
            }
            Input::Api(request, reply) => connection.call(&request, Waiting::Api(reply))?,
            Input::ReportRecord(reply) => {
                let number = connection.await_reply(Waiting::Record(reply));
                connection.send(Asked::ReportRecord(number));
            }
            _ => {}
        }
        Ok(())
    }

    /// The result of an import may reach another holder of the old name than its leader, which then looks again.
    fn end_export_later(&self, from: PresentityKey) {
        let demux = self.neighbours.demux.clone();
        tokio::spawn(async move {
            sleep(LINGER).await;
            if let Some(driver) = demux.driver(demux.group_of(&from)) {
                let _ = driver.inputs.send(Input::Agent(driver::Input::Exported(from, None))).await;
            }
        });
    }

    async fn take(&mut self, connection: &mut Connection, kind: Option<Kind>) -> Result<(), Status> {
        let Neighbours { recorder, integrations, .. } = &self.neighbours;
        match kind {
            Some(Kind::News(news)) => self.spread(decode(&news)?).await,
            Some(Kind::Erased(progress)) if progress != self.erased => {
                let home = self.routes.borrow().home().cloned();
                let report = Input::Agent(driver::Input::Roster(RosterMessage::Erased(self.group, progress)));
                if home.is_some_and(|home| home.inputs.try_send(report).is_ok()) {
                    self.erased = progress;
                }
            }
            Some(Kind::Record(part)) => {
                let mut applied = codec::applied(part);
                applied.deleted.append(&mut self.deleted);
                self.deleted = recorder.as_ref().map(|recorder| recorder.apply(applied)).unwrap_or_default();
            }
            Some(Kind::Settings(settings)) => integrations.set_unmoved(self.group, settings),
            Some(answer)
                if as_503(&answer)
                    .is_some_and(|refusal| !self.passed.may_refuse(&refusal, Instant::now())) => {}
            Some(answer) => {
                connection.deliver(&self.neighbours, answer);
            }
            None => {}
        }
        Ok(())
    }

    /// Passes the reports of the group to the boards and the other agents of this manager.
    async fn spread(&mut self, mut news: GroupMessage) {
        let Routes { slots, groups, .. } = self.routes.borrow().clone();
        self.accounts.follow(&news);
        news.keep_watches_in(|slot| groups.contains_key(&slots.group_of(slot)));
        match news.changed() {
            Some(changed) => {
                changed.iter().for_each(|key| self.neighbours.boards.handle_change(key));
            }
            None => {
                self.neighbours.boards.handle_changes_in(|slot| slots.group_of(slot) == self.group);
            }
        }
        for (group, driver) in groups.into_iter().filter(|(group, _)| *group != self.group) {
            let part = news.part_for(|slot| slots.group_of(slot) == group);
            let _ = driver.inputs.send(Input::Agent(driver::Input::FromGroup(part))).await;
        }
    }
}

impl Connection {
    /// The caller has checked that there is room. A closed stream is noticed by reading it.
    fn send(&self, kind: Asked) {
        let _ = self.outgoing.try_send(ToHolder { kind: Some(kind) });
    }

    fn call(&mut self, request: &ApiRequest, waiting: Waiting) -> Result<(), Status> {
        let call = GroupCall { value: encode(request)?, number: self.await_reply(waiting) };
        self.send(Asked::Call(call));
        Ok(())
    }

    fn await_reply(&mut self, waiting: Waiting) -> u64 {
        self.last_call += 1;
        self.waiting.insert(self.last_call, waiting);
        self.last_call
    }

    fn number_of(&mut self, link: LinkId) -> u32 {
        let known = self.links.iter().rposition(|known| *known == link);
        known.unwrap_or_else(|| {
            self.links.push(link);
            self.links.len() - 1
        }) as u32
    }

    /// Delivers a response or a reply. Returns `None` if nothing waits for it.
    fn deliver(&mut self, neighbours: &Neighbours, answer: Kind) -> Option<()> {
        match answer {
            Kind::Response(response) => {
                neighbours.links.respond(*self.links.get(response.link as usize)?, response.message)
            }
            Kind::Reported(number) => {
                let Waiting::Record(reply) = self.waiting.remove(&number)? else { return None };
                let _ = reply.send(());
            }
            Kind::Reply(GroupCall { number, value }) => match (self.waiting.remove(&number)?, decode(&value))
            {
                (Waiting::Api(reply), Ok(value)) => drop(reply.send(value)),
                _ => return None,
            },
            _ => {}
        }
        Some(())
    }

    /// Delivers the answers that are on their way.
    async fn finish(mut self, neighbours: Neighbours) {
        let deadline = Instant::now() + LINGER;
        while let Ok(Ok(Some(FromHolder { kind }))) =
            tokio::time::timeout_at(deadline, self.incoming.message()).await
        {
            // The changes for the record are no longer read here, and a later copy of a refused request may have gone another way.
            kind.filter(|kind| !matches!(kind, Kind::Reported(_)) && as_503(kind).is_none())
                .and_then(|answer| self.deliver(&neighbours, answer));
        }
    }
}

async fn find_holder(
    neighbours: &Neighbours,
    members: &Members,
    group: GroupId,
    mut first: Option<(NodeId, Channel)>,
) -> Connection {
    loop {
        let holders =
            holders_in_order(&neighbours.directory.borrow().clone(), group, neighbours.system.node());
        let others = holders.into_iter().filter_map(|holder| Some((holder, members.channel(holder)?)));
        for (holder, channel) in first.take().into_iter().chain(others) {
            if let Ok(Some(connection)) =
                timeout(CONNECT_WAIT, open(neighbours, channel, group, holder)).await
            {
                return connection;
            }
        }
        sleep(CONNECT_PAUSE).await;
    }
}

async fn open(
    neighbours: &Neighbours,
    channel: Channel,
    group: GroupId,
    holder: NodeId,
) -> Option<Connection> {
    let recorder = neighbours.recorder.clone();
    let recorded = tokio::task::spawn_blocking(move || {
        recorder.map_or(u64::MAX, |recorder| recorder.store().complete(group.0))
    });
    let recorded = recorded.await.ok()?;
    let slots = neighbours.demux.slots().slots_of(group).map(Slot::number).map(u32::from).collect();
    let begin =
        FollowGroup { cluster: neighbours.directory.borrow().cluster.0, group: group.0, slots, recorded };
    let (outgoing, stream) = mpsc::channel(QUEUE);
    outgoing.try_send(ToHolder { kind: Some(Asked::Begin(begin)) }).ok()?;
    let mut client = GroupsClient::new(channel).max_decoding_message_size(MAX_MESSAGE);
    let incoming = client.follow(ReceiverStream::new(stream)).await.ok()?.into_inner();
    Some(Connection { holder, outgoing, incoming, links: Vec::new(), waiting: BTreeMap::new(), last_call: 0 })
}

fn as_503(answer: &Kind) -> Option<Message> {
    match answer {
        Kind::Response(response) if response.message.starts_with(b"SIP/2.0 503") => {
            Message::parse(response.message.clone(), &LIMITS).ok()
        }
        _ => None,
    }
}

/// Nothing of the input was passed on.
fn refuse(neighbours: &Neighbours, passed: &mut PassedRequests, input: Input) {
    match input {
        Input::Agent(driver::Input::Request { link, message, .. })
            if message.answerable() && passed.may_refuse(&message, Instant::now()) =>
        {
            neighbours.links.respond(link, presence_agent::unavailable(&message));
        }
        Input::Api(_, reply) => drop(reply.send(ApiReply::Unavailable(Cause::NoLeader))),
        _ => {}
    }
}
