//! Calls to other nodes over one shared gRPC stream per node, opened when needed.
//!
//! Each caller puts its message into the stream's queue and waits for the reply with the call's number, so messages
//! that are ready at the same time are sent together. A stream that breaks, or leaves a call unanswered for too long,
//! is closed: all waiting callers get an error, and the next call opens another stream. Nothing is sent twice here.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use metrics::counter;
use parking_lot::Mutex;
use placement::NodeId;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Response, Status, Streaming};
use tracing::{debug, info, warn};

use crate::clocks::alarm::{next_tick, tick_before};
use crate::config::FAR_WAIT;
use crate::metrics::ANSWERS_LATE;
use crate::peers::{Peer, Peers};

/// How long a stream within a site may take to open, and most calls to be answered.
pub const ANSWER_WAIT: Duration = Duration::from_secs(1);
/// After this time without a timely reply a warning is logged.
const LASTING: Duration = Duration::from_secs(10);
/// Messages that wait to be sent: for each group one call, calls that were given up, and messages without a reply.
const QUEUE: usize = 64;
/// The number of a message that needs no reply. Calls are counted from 1.
pub const UNANSWERED: u64 = 0;

/// A message that can be sent over such a stream.
pub trait Call: Sized + Send + 'static {
    type Reply: Send + 'static;
    /// For logs, such as "appends".
    const NAME: &'static str;
    /// A stream within a site whose oldest call is unanswered for this time is closed. At least [`ANSWER_WAIT`].
    const MAX_WAIT: Duration = ANSWER_WAIT;

    fn numbered(self, number: u64) -> Self;

    fn number(reply: &Self::Reply) -> u64;

    fn open(
        peer: Peer,
        messages: ReceiverStream<Self>,
    ) -> impl Future<Output = Result<Response<Streaming<Self::Reply>>, Status>> + Send;
}

/// The streams to all other nodes. Clones share them; they end with the last clone.
pub struct Calls<C: Call> {
    peers: Peers,
    /// A reply within a site that takes this time is counted as late.
    late_after: Duration,
    streams: Arc<Mutex<BTreeMap<NodeId, Arc<Stream<C>>>>>,
}

struct Stream<C: Call> {
    outgoing: mpsc::Sender<C>,
    open_calls: Mutex<OpenCalls<C::Reply>>,
}

type CallResult<T> = Result<T, Status>;

/// Calls without a reply, oldest first.
struct OpenCalls<T> {
    last: u64,
    calls: BTreeMap<u64, (Instant, oneshot::Sender<CallResult<T>>)>,
    has_answered: bool,
    /// The stream is closed.
    ended: bool,
}

impl<C: Call> Clone for Calls<C> {
    fn clone(&self) -> Calls<C> {
        Calls { peers: self.peers.clone(), late_after: self.late_after, streams: self.streams.clone() }
    }
}

impl<C: Call> Calls<C> {
    pub fn new(peers: Peers, late_after: Duration) -> Calls<C> {
        Calls { peers, late_after, streams: Arc::default() }
    }

    /// Returns the reply. After an error it is unknown whether the other node has processed the message.
    pub async fn call(&self, target: NodeId, message: C) -> CallResult<C::Reply> {
        let answered = self.stream(target).send(message)?;
        answered.await.unwrap_or_else(|_| Err(closed()))
    }

    /// Sends a message without waiting for a reply; it may be lost. The other node must know number 0.
    pub fn send_unanswered(&self, target: NodeId, message: C) -> Result<(), Status> {
        let stream = self.stream(target);
        stream.outgoing.try_send(message.numbered(UNANSWERED)).map_err(|_| closed())
    }

    /// Keeps a stream to each standby open, so that a new leader does not spend some long round trips on it. Never returns.
    pub async fn stay_connected_to_standbys(self) {
        let mut alarm = self.peers.local.alarm(FAR_WAIT);
        loop {
            alarm.next().await;
            let me = self.peers.local.identity().id;
            let topology = self.peers.local.topology();
            if topology.standby.is_empty() || topology.standby.contains(&me) {
                alarm.rest();
            } else {
                topology.standby.iter().for_each(|standby| drop(self.stream(*standby)));
            }
        }
    }

    fn stream(&self, target: NodeId) -> Arc<Stream<C>> {
        let mut streams = self.streams.lock();
        if let Some(stream) = streams.get(&target).filter(|stream| !stream.open_calls.lock().ended) {
            return stream.clone();
        }
        let (stream, messages) = Stream::new();
        let stream = Arc::new(stream);
        let task = StreamTask { target, peers: self.peers.clone(), stream: Arc::downgrade(&stream) };
        runtime::spawn(task.run(messages, self.late_after));
        streams.insert(target, stream.clone());
        // Streams to former members have ended by themselves.
        streams.retain(|_, stream| !stream.open_calls.lock().ended);
        stream
    }
}

impl<C: Call> Stream<C> {
    fn new() -> (Stream<C>, mpsc::Receiver<C>) {
        let (outgoing, messages) = mpsc::channel(QUEUE);
        (Stream { outgoing, open_calls: Mutex::default() }, messages)
    }

    fn send(&self, message: C) -> Result<oneshot::Receiver<CallResult<C::Reply>>, Status> {
        let (answer, answered) = oneshot::channel();
        let mut open_calls = self.open_calls.lock();
        if open_calls.ended {
            return Err(closed());
        }
        let number = open_calls.expect(answer, Instant::now());
        // The queue is full only if the peer reads nothing; then the stream is closed for its unanswered calls.
        if self.outgoing.try_send(message.numbered(number)).is_err() {
            open_calls.calls.remove(&number);
            return Err(closed());
        }
        Ok(answered)
    }

    fn end(&self, status: &Status) {
        let mut open_calls = self.open_calls.lock();
        open_calls.ended = true;
        for (_, answer) in std::mem::take(&mut open_calls.calls).into_values() {
            // The caller may have given up.
            let _ = answer.send(Err(status.clone()));
        }
    }
}

impl<T> Default for OpenCalls<T> {
    fn default() -> OpenCalls<T> {
        OpenCalls { last: 0, calls: BTreeMap::new(), has_answered: false, ended: false }
    }
}

impl<T> OpenCalls<T> {
    /// Adds a call and returns its number.
    fn expect(&mut self, answer: oneshot::Sender<CallResult<T>>, now: Instant) -> u64 {
        self.last += 1;
        self.calls.insert(self.last, (now, answer));
        self.last
    }

    /// Delivers a reply. Returns the time of the call.
    fn answer(&mut self, number: u64, reply: T) -> Option<Instant> {
        self.has_answered = true;
        let (sent, answer) = self.calls.remove(&number)?;
        // The caller may have given up.
        let _ = answer.send(Ok(reply));
        Some(sent)
    }

    /// Returns when the oldest call was sent.
    fn oldest(&self) -> Option<Instant> {
        self.calls.first_key_value().map(|(_, (sent, _))| *sent)
    }
}

/// Runs one stream.
struct StreamTask<C: Call> {
    target: NodeId,
    peers: Peers,
    stream: Weak<Stream<C>>,
}

impl<C: Call> StreamTask<C> {
    /// Serves the stream until it ends, then fails all waiting calls.
    async fn run(self, messages: mpsc::Receiver<C>, late_after: Duration) {
        let status = match self.open(messages).await {
            Ok(replies) => {
                let status = tokio::select! {
                    biased;
                    status = self.receive(replies, late_after) => status,
                    status = self.watch_calls() => status,
                };
                // A manager that does not take part refuses a stream each time. One that was dropped here needs no message.
                if self.stream.upgrade().is_some_and(|stream| stream.open_calls.lock().has_answered) {
                    let node = self.name();
                    let calls = C::NAME;
                    let reason = rpc::reason(&status);
                    info!(
                        node,
                        calls, reason, "A stream to another manager ended; the next call opens another"
                    );
                }
                status
            }
            Err(status) => {
                debug!(node = self.name(), calls = C::NAME, %status, "Cannot open a stream to another manager");
                status
            }
        };
        self.peers.ended(self.target, &status);
        if let Some(stream) = self.stream.upgrade() {
            stream.end(&status);
        }
    }

    async fn open(&self, messages: mpsc::Receiver<C>) -> Result<Streaming<C::Reply>, Status> {
        let peer = self.peers.get(self.target).ok_or_else(no_member)?;
        let opening = C::open(peer, ReceiverStream::new(messages));
        let opened =
            tokio::time::timeout(self.answer_wait(), opening).await.unwrap_or_else(|_| Err(silent()));
        opened.map(Response::into_inner)
    }

    /// Delivers replies. Returns why the stream ended.
    async fn receive(&self, mut replies: Streaming<C::Reply>, late_after: Duration) -> Status {
        let mut lateness = Lateness::default();
        loop {
            match (replies.message().await, self.stream.upgrade()) {
                (Ok(Some(reply)), Some(stream)) => {
                    let sent = stream.open_calls.lock().answer(C::number(&reply), reply);
                    let is_late = sent.is_some_and(|sent| sent.elapsed() >= late_after) && !self.is_far();
                    if is_late {
                        counter!(ANSWERS_LATE).increment(1);
                    }
                    self.log_warning(lateness.record(is_late, Instant::now()));
                }
                (Ok(_), _) => return closed(),
                (Err(status), _) => return status,
            }
        }
    }

    /// Returns why the stream must be closed. No call is overdue sooner than `ANSWER_WAIT` after a check, so a call sets no timer.
    async fn watch_calls(&self) -> Status {
        while let Some(oldest) = self.stream.upgrade().map(|stream| stream.open_calls.lock().oldest()) {
            if self.peers.get(self.target).is_none() {
                return no_member();
            }
            let check = match oldest.map(|sent| sent + self.answer_wait().max(C::MAX_WAIT)) {
                Some(deadline) if deadline <= Instant::now() => return silent(),
                Some(deadline) => tick_before(deadline, ANSWER_WAIT),
                None => next_tick(ANSWER_WAIT),
            };
            tokio::time::sleep_until(check).await;
        }
        closed()
    }

    fn log_warning(&self, warning: Option<LateWarning>) {
        match warning {
            Some(LateWarning::Once) => info!(
                node = self.name(),
                calls = C::NAME,
                "An answer of another manager came after its time-out"
            ),
            Some(LateWarning::Lasting) => warn!(
                node = self.name(),
                calls = C::NAME,
                "All answers of another manager come after their time-out: look at its disk, its load and the network"
            ),
            None => {}
        }
    }

    fn answer_wait(&self) -> Duration {
        if self.is_far() { 2 * FAR_WAIT } else { ANSWER_WAIT }
    }

    fn is_far(&self) -> bool {
        self.peers.local.is_far(&self.name())
    }

    fn name(&self) -> String {
        self.peers.name_of(self.target)
    }
}

/// Decides what to log about late replies: a single one needs no action.
#[derive(Debug, Default)]
struct Lateness {
    /// The first late reply since the last timely one.
    since: Option<Instant>,
    reported: Option<LateWarning>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum LateWarning {
    Once,
    Lasting,
}

impl Lateness {
    /// Records a reply. Returns each kind of warning once per stream.
    fn record(&mut self, is_late: bool, now: Instant) -> Option<LateWarning> {
        if !is_late {
            self.since = None;
            return None;
        }
        let since = *self.since.get_or_insert(now);
        let warning = if now < since + LASTING { LateWarning::Once } else { LateWarning::Lasting };
        (self.reported < Some(warning)).then(|| *self.reported.insert(warning))
    }
}

fn no_member() -> Status {
    Status::not_found("no member any more")
}

fn silent() -> Status {
    Status::deadline_exceeded("no answer")
}

fn closed() -> Status {
    Status::cancelled("the stream is closed")
}

#[cfg(test)]
mod tests {
    use proto::v1::{AppendReply, AppendRequest};

    use super::*;

    #[test]
    fn an_overdue_call_is_found_though_later_calls_were_sent() {
        let (mut open_calls, start) = (OpenCalls::default(), Instant::now());
        assert_eq!(open_calls.oldest(), None);

        open_calls.expect(oneshot::channel().0, start);
        open_calls.expect(oneshot::channel().0, start + ANSWER_WAIT / 2);

        assert_eq!(open_calls.oldest(), Some(start));
        assert_eq!(open_calls.answer(1, ()), Some(start));
        assert_eq!(open_calls.oldest(), Some(start + ANSWER_WAIT / 2));
    }

    #[test]
    fn replies_reach_their_calls_in_any_order() {
        let (stream, mut messages) = Stream::new();
        let mut first = stream.send(AppendRequest::default()).unwrap();
        let mut second = stream.send(AppendRequest::default()).unwrap();
        let sent = [messages.try_recv().unwrap().call, messages.try_recv().unwrap().call];

        for (call, clock_ms) in [(sent[1], 20), (sent[0], 10), (99, 30)] {
            let reply = AppendReply { call, clock_ms, ..AppendReply::default() };
            assert_eq!(stream.open_calls.lock().answer(call, reply).is_some(), call != 99);
        }

        assert_eq!(first.try_recv().unwrap().unwrap().clock_ms, 10);
        assert_eq!(second.try_recv().unwrap().unwrap().clock_ms, 20);
    }

    #[test]
    fn a_reply_to_a_caller_that_gave_up_returns_the_time_of_the_call() {
        let (mut open_calls, sent) = (OpenCalls::default(), Instant::now());
        let caller = open_calls.expect(oneshot::channel().0, sent);

        assert_eq!(open_calls.answer(caller, ()), Some(sent));
        assert_eq!(open_calls.answer(caller, ()), None);
    }

    #[test]
    fn late_replies_are_a_warning_only_if_none_is_timely_for_a_while() {
        let (mut lateness, start) = (Lateness::default(), Instant::now());
        let mut record = |is_late, seconds| lateness.record(is_late, start + Duration::from_secs(seconds));

        assert_eq!(record(true, 0), Some(LateWarning::Once));
        assert_eq!(record(true, 9), None);
        assert_eq!(record(false, 9), None);
        assert_eq!(record(true, 11), None);
        assert_eq!(record(true, 20), None);
        assert_eq!(record(true, 21), Some(LateWarning::Lasting));
        assert_eq!(record(true, 60), None);
    }

    #[test]
    fn all_waiting_calls_fail_when_the_stream_ends() {
        let (stream, _messages) = Stream::new();
        let mut waiting = stream.send(AppendRequest::default()).unwrap();

        stream.end(&silent());

        assert_eq!(waiting.try_recv().unwrap().unwrap_err().code(), tonic::Code::DeadlineExceeded);
    }

    #[test]
    fn the_queue_is_bounded_if_the_peer_reads_nothing() {
        let (stream, _messages) = Stream::new();
        for _ in 0..QUEUE {
            stream.send(AppendRequest::default()).unwrap();
        }

        assert!(stream.send(AppendRequest::default()).is_err());
    }
}
