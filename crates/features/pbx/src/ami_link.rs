//! The task that keeps an AMI connection to a PBX.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ami::{ActionId, CallKind, CallRefusal, Listing, Loss, Session, SessionOutput, Wish};
use bytes::Bytes;
use metrics::counter;
use placement::PresentityKey;
use sip::Instant;
use tls::Protocol;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};
use tokio::task::AbortHandle;
use tokio::time::{Instant as Clock, sleep, sleep_until, timeout};

use crate::checked::{Ami, CheckedPbx};
use crate::metrics::{AMI_MESSAGES, CALLS};
use crate::pbxs::Pbxs;

/// The connection ends when this is dropped.
pub struct AmiLink {
    pub wishes: mpsc::Sender<Wish>,
    calls: mpsc::Sender<CallOrder>,
    task: AbortHandle,
}

#[derive(Debug)]
pub enum AmiEvent {
    /// An empty document is no state.
    State { address: PresentityKey, package: &'static str, document: Bytes },
    /// All states have been reported.
    Up { extensions: usize, warning: Option<String> },
    /// All states are unknown.
    Down(String),
    /// The limit with this name was reached.
    Full(&'static str),
}

/// A call that a user starts.
#[derive(Debug)]
pub struct CallOrder {
    /// The names that the user may have at the PBX, the main one first.
    pub names: Vec<String>,
    pub kind: CallKind,
    pub number: String,
    /// The call is not started after this time.
    pub deadline: Clock,
    /// Dropped if the result is unknown.
    pub reply: oneshot::Sender<Result<(), CallRefusal>>,
}

struct Task<T> {
    session: Session,
    label: String,
    messages_per_second: u32,
    start: Clock,
    has_lease: Box<dyn Fn() -> bool + Send + Sync>,
    wishes: mpsc::Receiver<Wish>,
    calls: mpsc::Receiver<CallOrder>,
    replies: BTreeMap<ActionId, oneshot::Sender<Result<(), CallRefusal>>>,
    events: mpsc::Sender<T>,
    wrap: Box<dyn Fn(AmiEvent) -> T + Send + Sync>,
    /// Failures in a row, and the refused logins among them.
    failures: u32,
    wrong_accounts: usize,
}

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// Why there is no connection.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    Session(#[from] Loss),
    #[error("the connection failed: {0}")]
    Socket(#[from] std::io::Error),
    #[error("the PBX has closed the connection")]
    Closed,
    #[error("{0}")]
    Unreachable(String),
}

const QUEUE: usize = 256;
const READ_BYTES: usize = 16 * 1024;
/// The addresses of one host that are tried, and the time for each connection and each write.
const MAX_ADDRESSES: usize = 3;
const SOCKET_TIME: Duration = Duration::from_secs(5);
const LISTING_TIME: Duration = Duration::from_secs(120);
const LEASE_CHECK: Duration = Duration::from_millis(50);
/// The pause after a failure doubles up to this one.
const MAX_PAUSE: Duration = Duration::from_secs(8);
/// The seconds after a wrong password. PBXs often ban an address after five failed logins in ten minutes.
const AFTER_WRONG_ACCOUNT: [u64; 3] = [60, 180, 300];

impl AmiLink {
    /// Returns `None` for a PBX without AMI. Nothing is written to the PBX unless `has_lease` returns true.
    pub fn start<T: Send + 'static>(
        pbx: Arc<CheckedPbx>,
        all: &Pbxs,
        has_lease: impl Fn() -> bool + Send + Sync + 'static,
        events: mpsc::Sender<T>,
        wrap: impl Fn(AmiEvent) -> T + Send + Sync + 'static,
    ) -> Option<AmiLink> {
        let ami = pbx.ami.clone()?;
        let ((wishes, wished), (calls, called)) = (mpsc::channel(QUEUE), mpsc::channel(QUEUE));
        let task = Task {
            session: Session::new(ami.session.clone()),
            label: pbx.label().to_owned(),
            messages_per_second: all.limits.ami_messages_per_second,
            start: Clock::now(),
            has_lease: Box::new(has_lease),
            wishes: wished,
            calls: called,
            replies: BTreeMap::new(),
            events,
            wrap: Box::new(wrap),
            failures: 0,
            wrong_accounts: 0,
        };
        let (resolver, tls) = (all.resolver.clone(), all.tls.clone());
        let task =
            tokio::spawn(task.run(move || connect(ami.clone(), pbx.clone(), resolver.clone(), tls.clone())));
        Some(AmiLink { wishes, calls, task: task.abort_handle() })
    }

    pub fn call(&self, order: CallOrder) {
        if let Err(full) = self.calls.try_send(order) {
            let _ = full.into_inner().reply.send(Err(CallRefusal::NotConnected));
        }
    }
}

impl Drop for AmiLink {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl<T: Send> Task<T> {
    async fn run<F: Future<Output = Result<Box<dyn Socket>, Failure>>>(mut self, connect: impl Fn() -> F) {
        loop {
            let failure = match self.unconnected(connect()).await {
                Ok(socket) => self.converse(socket).await,
                Err(failure) => failure,
            };
            self.session.disconnect();
            let _ = self.perform(&mut tokio::io::empty()).await;
            counter!(CALLS, "pbx" => self.label.clone(), "outcome" => "unknown")
                .increment(self.replies.len() as u64);
            self.replies.clear();
            let pause = self.pause_after(&failure);
            self.report(AmiEvent::Down(failure.to_string())).await;
            self.unconnected(sleep(pause)).await;
        }
    }

    /// Waits for `work`, and meanwhile takes statuses and refuses calls.
    async fn unconnected<R>(&mut self, work: impl Future<Output = R>) -> R {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                result = &mut work => return result,
                Some(wish) = self.wishes.recv() => self.session.set_wish(wish),
                Some(order) = self.calls.recv() => self.handle_call(order),
            }
            let _ = self.perform(&mut tokio::io::empty()).await;
        }
    }

    async fn converse(&mut self, mut socket: Box<dyn Socket>) -> Failure {
        self.session.connect(self.now());
        let (mut buffer, mut read_at) = (vec![0; READ_BYTES], Clock::now());
        loop {
            if let Err(failure) = self.step(&mut socket, &mut buffer, &mut read_at).await {
                return failure;
            }
        }
    }

    /// `read_at`: the time up to which the allowance of messages is used. That of one second does not expire.
    async fn step(
        &mut self,
        socket: &mut Box<dyn Socket>,
        buffer: &mut [u8],
        read_at: &mut Clock,
    ) -> Result<(), Failure> {
        self.session.handle_timeout(self.now())?;
        self.perform(socket).await?;
        if self.session.has_lamps_due() && (self.has_lease)() {
            self.session.write_lamps(self.now());
            self.perform(socket).await?;
        }
        let (now, second) = (Clock::now(), Duration::from_secs(1));
        let is_paused = *read_at > now + second;
        let timeout = self.session.poll_timeout().map(|at| self.start + Duration::from_millis(at.0 + 1));
        let others =
            [self.session.has_lamps_due().then(|| now + LEASE_CHECK), is_paused.then(|| *read_at - second)];
        let wake_at = others.into_iter().flatten().chain(timeout).min().unwrap_or(now + second);
        tokio::select! {
            length = socket.read(buffer), if !is_paused => {
                let length = Some(length?).filter(|length| *length > 0).ok_or(Failure::Closed)?;
                let count = self.session.handle_bytes(&buffer[..length], self.now())?;
                counter!(AMI_MESSAGES, "pbx" => self.label.clone(), "direction" => "received").increment(count as u64);
                // Bytes that end no message count too.
                let used = count.max(length.div_ceil(1024)) as u32;
                *read_at = (*read_at).max(Clock::now()) + second * used / self.messages_per_second.max(1);
                if *read_at > Clock::now() + second {
                    self.report(AmiEvent::Full("ami_messages")).await;
                }
            }
            Some(wish) = self.wishes.recv() => self.session.set_wish(wish),
            Some(order) = self.calls.recv() => {
                self.handle_call(order);
                self.perform(socket).await?;
            }
            () = sleep_until(wake_at) => {}
        }
        Ok(())
    }

    fn handle_call(&mut self, CallOrder { names, kind, number, deadline, reply }: CallOrder) {
        let started = match (self.has_lease)() && Clock::now() < deadline && !reply.is_closed() {
            true => self.session.call(&names, kind, &number, self.now()),
            false => Err(CallRefusal::NotConnected),
        };
        match started {
            Ok(id) => drop(self.replies.insert(id, reply)),
            Err(refusal) => self.answer(reply, Err(refusal)),
        }
    }

    async fn perform(&mut self, socket: &mut (impl AsyncWrite + Unpin)) -> Result<(), Failure> {
        while let Some(output) = self.session.poll_output() {
            let event = match output {
                SessionOutput::Send(text) => {
                    counter!(AMI_MESSAGES, "pbx" => self.label.clone(), "direction" => "sent").increment(1);
                    let written = async { socket.write_all(text.as_bytes()).await.and(socket.flush().await) };
                    timeout(SOCKET_TIME, written).await.map_err(std::io::Error::from)??;
                    continue;
                }
                SessionOutput::Called(id, result) => {
                    self.replies.remove(&id).into_iter().for_each(|reply| self.answer(reply, result.clone()));
                    continue;
                }
                SessionOutput::State { address, package, document } => {
                    AmiEvent::State { address, package, document }
                }
                SessionOutput::Listed { extensions, warning } => {
                    (self.failures, self.wrong_accounts) = (0, 0);
                    AmiEvent::Up { extensions, warning }
                }
                SessionOutput::TooManyNames => AmiEvent::Full("pbx_subscriptions"),
                SessionOutput::Oversize => AmiEvent::Full("ami_message"),
            };
            self.report(event).await;
        }
        Ok(())
    }

    fn answer(&self, reply: oneshot::Sender<Result<(), CallRefusal>>, result: Result<(), CallRefusal>) {
        let outcome = if result.is_ok() { "started" } else { "refused" };
        counter!(CALLS, "pbx" => self.label.clone(), "outcome" => outcome).increment(1);
        let _ = reply.send(result);
    }

    async fn report(&mut self, event: AmiEvent) {
        // The receiver ends this task before it goes.
        let _ = self.events.send((self.wrap)(event)).await;
    }

    fn pause_after(&mut self, failure: &Failure) -> Duration {
        if let Failure::Session(Loss::WrongAccount(_)) = failure {
            self.wrong_accounts = (self.wrong_accounts + 1).min(AFTER_WRONG_ACCOUNT.len());
            return Duration::from_secs(AFTER_WRONG_ACCOUNT[self.wrong_accounts - 1]);
        }
        self.failures = self.failures.saturating_add(1);
        Duration::from_millis(500).saturating_mul(2u32.saturating_pow(self.failures)).min(MAX_PAUSE)
    }

    fn now(&self) -> Instant {
        Instant(self.start.elapsed().as_millis() as u64)
    }
}

/// Returns the names of the PBX's extensions, or why it does not list them.
pub async fn list_extensions(pbx: Arc<CheckedPbx>, all: &Pbxs) -> Result<BTreeMap<String, String>, String> {
    let ami = pbx.ami.clone().ok_or("it has no AMI")?;
    let list = async {
        let (mut listing, mut buffer) = (Listing::new(ami.session.clone()), vec![0; READ_BYTES]);
        let mut socket = connect(ami, pbx, all.resolver.clone(), all.tls.clone()).await?;
        loop {
            let length =
                Some(socket.read(&mut buffer).await?).filter(|length| *length > 0).ok_or(Failure::Closed)?;
            if let Some(names) = listing.handle_bytes(&buffer[..length])? {
                return Ok(names);
            }
            socket
                .write_all(listing.poll_output().unwrap_or_default().as_bytes())
                .await
                .and(socket.flush().await)?;
        }
    };
    let listed = timeout(LISTING_TIME, list)
        .await
        .map_err(|_| format!("it took more than {} s", LISTING_TIME.as_secs()))?;
    listed.map_err(|failure: Failure| failure.to_string())
}

/// Looks the host up for each connection, and connects to the checked addresses.
async fn connect(
    ami: Ami,
    pbx: Arc<CheckedPbx>,
    resolver: crate::Resolver,
    tls: Option<Arc<tls::ExternalTls>>,
) -> Result<Box<dyn Socket>, Failure> {
    let found = resolver.resolve(&ami.server, pbx.guard.as_ref()).await;
    let mut problem = found.problem;
    for server in found.servers.iter().take(MAX_ADDRESSES) {
        let opened = timeout(SOCKET_TIME, async {
            let socket = TcpStream::connect(server.address).await?;
            socket.set_nodelay(true)?;
            Ok::<Box<dyn Socket>, std::io::Error>(match (ami.server.over_tls(), &tls) {
                (false, _) => Box::new(socket),
                (true, Some(tls)) => Box::new(tls.open(socket, &server.host, Protocol::Sip).await?),
                (true, None) => {
                    return Err(std::io::Error::other(
                        "this system trusts no CA; name one in `manager.ami_ca`",
                    ));
                }
            })
        });
        match opened.await.map_err(std::io::Error::from).flatten() {
            Ok(socket) => return Ok(socket),
            Err(error) => {
                problem = problem.or(Some(format!("cannot connect to {}: {error}", server.address)))
            }
        }
    }
    Err(Failure::Unreachable(problem.unwrap_or_default()))
}
