//! The task that keeps the connection of a control link, and the single connections of a check and of an import.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use control_link::{
    ActionId, AmiListing, CallKind, CallRefusal, ControlSession, ListedExtensions, Loss, PbxHosts,
    SessionOutput, SwitchSession, Wish,
};
use limits::GrowingPause;
use metrics::counter;
use placement::{GroupId, PresentityKey};
use presence::package;
use sip::{Instant, Rate, RateLimiter};
use tls::Protocol;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant as Clock, sleep, sleep_until, timeout};

use crate::checked::CheckedPbx;
use crate::control_settings::{Control, ControlProtocol};
use crate::metrics::{AMI_MESSAGES, CALLS};
use crate::pbxs::Pbxs;

/// The connection ends when this is dropped.
pub struct ControlTask {
    pbx: Arc<CheckedPbx>,
    news: watch::Sender<News>,
    calls: mpsc::Sender<(CallOrigin, CallOrder)>,
    task: AbortHandle,
}

#[derive(Debug)]
pub enum ControlEvent {
    /// See [`SessionOutput::State`].
    State { address: PresentityKey, package: &'static str, document: Bytes, may_end_choice: bool },
    /// All states have been reported.
    Up { extensions: usize, warning: Option<String> },
    /// All extensions of a domain.
    Users { domain: String, users: BTreeSet<PresentityKey> },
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

/// The group and the domain of a user who starts a call.
type CallOrigin = (GroupId, String);

/// What the task has not taken yet. Only the newest values wait, so a slow PBX delays no sender.
#[derive(Default)]
struct News {
    hosts: Option<PbxHosts>,
    /// By user.
    wishes: BTreeMap<String, Wish>,
}

struct Task<T> {
    session: Box<dyn ControlSession>,
    label: String,
    messages_per_second: u32,
    start: Clock,
    has_lease: Box<dyn Fn() -> bool + Send + Sync>,
    news: watch::Sender<News>,
    has_news: watch::Receiver<News>,
    calls: mpsc::Receiver<(CallOrigin, CallOrder)>,
    call_rates: RateLimiter<CallOrigin>,
    replies: BTreeMap<ActionId, oneshot::Sender<Result<(), CallRefusal>>>,
    events: mpsc::Sender<T>,
    wrap: Box<dyn Fn(ControlEvent) -> T + Send + Sync>,
    /// Failures in a row, and the refused logins among them.
    failures: u32,
    wrong_accounts: usize,
}

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// Why there is no connection.
#[derive(Debug, thiserror::Error)]
pub enum ControlFailure {
    #[error(transparent)]
    Session(#[from] Loss),
    #[error("the connection failed: {0}")]
    Socket(#[from] std::io::Error),
    #[error("{0}")]
    Unreachable(String),
    #[error("{0}")]
    MissingRights(String),
    #[error("the user has new rights at the PBX, so the link logs in again")]
    NewRights,
}

const NO_CONTROL: &str = "the PBX has no control link";
const NO_DIRECTORY: &str = "the switch lists no directory of this domain, so only the users of registered phones are read, without \
    names; import the export of the PBX for the rest";
const QUEUE: usize = 256;
const MAX_CALL_ORIGINS: usize = 10_000;
const READ_BYTES: usize = 16 * 1024;
/// The addresses of one host that are tried, and the time for each connection and each write.
const MAX_ADDRESSES: usize = 3;
const SOCKET_TIME: Duration = Duration::from_secs(5);
const LISTING_TIME: Duration = Duration::from_secs(120);
const TRIAL_TIME: Duration = Duration::from_millis(2_500);
const RIGHTS_CHECK: Duration = Duration::from_secs(30);
const LEASE_CHECK: Duration = Duration::from_millis(50);
/// The pauses after failures other than a wrong password.
const RECONNECT: GrowingPause = GrowingPause::new(Duration::from_secs(1), Duration::from_secs(4));
/// The seconds after a wrong password. PBXs often ban an address after five failed logins in ten minutes.
const AFTER_WRONG_ACCOUNT: [u64; 3] = [60, 180, 300];

impl ControlTask {
    /// Returns `None` for a PBX without a control link. Nothing is written to the PBX unless `has_lease` returns true.
    pub fn start<T: Send + 'static>(
        pbx: Arc<CheckedPbx>,
        hosts: PbxHosts,
        all: &Pbxs,
        has_lease: impl Fn() -> bool + Send + Sync + 'static,
        events: mpsc::Sender<T>,
        wrap: impl Fn(ControlEvent) -> T + Send + Sync + 'static,
    ) -> Option<ControlTask> {
        let mut session = pbx.control.as_ref()?.session();
        session.set_hosts(hosts, Instant(0));
        let (news, has_news) = watch::channel(News::default());
        let (calls, called) = mpsc::channel(QUEUE);
        let burst = all.limits.calls_per_minute;
        let task = Task {
            session,
            label: pbx.label().to_owned(),
            messages_per_second: all.limits.ami_messages_per_second,
            start: Clock::now(),
            has_lease: Box::new(has_lease),
            news: news.clone(),
            has_news,
            calls: called,
            call_rates: RateLimiter::new(
                Rate { per_second: f64::from(burst) / 60.0, burst },
                MAX_CALL_ORIGINS,
            ),
            replies: BTreeMap::new(),
            events,
            wrap: Box::new(wrap),
            failures: 0,
            wrong_accounts: 0,
        };
        let task = tokio::spawn(task.run(pbx.clone(), all.without_entries()));
        Some(ControlTask { pbx, news, calls, task: task.abort_handle() })
    }

    /// Returns whether this connection serves these settings too.
    pub fn serves(&self, pbx: &CheckedPbx) -> bool {
        self.pbx.has_same_control(pbx)
    }

    pub fn set_hosts(&self, hosts: PbxHosts) {
        self.news.send_modify(|news| news.hosts = Some(hosts));
    }

    pub fn set_wish(&self, wish: Wish) {
        self.news.send_modify(|news| drop(news.wishes.insert(wish.user.clone(), wish)));
    }

    pub fn call(&self, origin: CallOrigin, order: CallOrder) {
        if let Err(full) = self.calls.try_send((origin, order)) {
            let (_, order) = full.into_inner();
            let _ = order.reply.send(Err(CallRefusal::NotConnected));
        }
    }
}

impl CheckedPbx {
    pub fn has_ami(&self) -> bool {
        self.settings.ami.is_some()
    }

    pub fn has_control(&self) -> bool {
        self.control.is_some()
    }

    /// Returns whether the statuses of users change anything at the PBX.
    pub fn follows_statuses(&self) -> bool {
        self.control.as_ref().is_some_and(Control::follows_statuses)
    }

    pub fn writes_do_not_disturb(&self) -> bool {
        self.control.as_ref().is_some_and(Control::writes_do_not_disturb)
    }

    pub fn has_same_control(&self, other: &CheckedPbx) -> bool {
        self.control == other.control && self.label() == other.label()
    }
}

impl ControlFailure {
    pub fn is_login_refused(&self) -> bool {
        matches!(self, ControlFailure::Session(Loss::WrongAccount(_) | Loss::WrongPassword))
    }
}

impl Drop for ControlTask {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl<T: Send> Task<T> {
    async fn run(mut self, pbx: Arc<CheckedPbx>, all: Pbxs) {
        loop {
            let failure = match self.unconnected(connect(&pbx, &all)).await {
                Ok(socket) => self.converse(socket, &pbx, &all).await,
                Err(failure) => failure,
            };
            self.session.disconnect();
            let _ = self.perform(&mut tokio::io::empty()).await;
            counter!(CALLS, "pbx" => self.label.clone(), "outcome" => "unknown")
                .increment(self.replies.len() as u64);
            self.replies.clear();
            let pause = self.pause_after(&failure);
            self.report(ControlEvent::Down(failure.to_string())).await;
            self.unconnected(sleep(pause)).await;
        }
    }

    /// Waits for `work`, and meanwhile takes statuses and refuses calls.
    async fn unconnected<R>(&mut self, work: impl Future<Output = R>) -> R {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                result = &mut work => return result,
                Ok(()) = self.has_news.changed() => self.take_news(),
                Some((origin, order)) = self.calls.recv() => self.handle_call(origin, order),
            }
            let _ = self.perform(&mut tokio::io::empty()).await;
        }
    }

    async fn converse(
        &mut self,
        mut socket: Box<dyn Socket>,
        pbx: &Arc<CheckedPbx>,
        all: &Pbxs,
    ) -> ControlFailure {
        self.session.connect(self.now());
        let (mut buffer, mut read_at) = (vec![0; READ_BYTES], Clock::now());
        let mut granted = pin!(wait_for_rights(pbx, all));
        loop {
            let lacks_rights = self.session.missing_rights().is_some();
            let result = tokio::select! {
                result = self.step(&mut socket, &mut buffer, &mut read_at) => result,
                () = &mut granted, if lacks_rights => Err(ControlFailure::NewRights),
            };
            if let Err(failure) = result {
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
    ) -> Result<(), ControlFailure> {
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
            length = read(socket, buffer), if !is_paused => {
                let length = length?;
                let count = self.session.handle_bytes(&buffer[..length], self.now())?;
                counter!(AMI_MESSAGES, "pbx" => self.label.clone(), "direction" => "received").increment(count as u64);
                // Bytes that end no message count too.
                let used = count.max(length.div_ceil(4096)) as u32;
                *read_at = (*read_at).max(Clock::now()) + second * used / self.messages_per_second.max(1);
                if *read_at > Clock::now() + second {
                    self.report(ControlEvent::Full("ami_messages")).await;
                }
            }
            Ok(()) = self.has_news.changed() => self.take_news(),
            Some((origin, order)) = self.calls.recv() => {
                self.handle_call(origin, order);
                self.perform(socket).await?;
            }
            () = sleep_until(wake_at) => {}
        }
        Ok(())
    }

    fn take_news(&mut self) {
        let mut news = News::default();
        self.news.send_if_modified(|waiting| {
            std::mem::swap(waiting, &mut news);
            false
        });
        if let Some(hosts) = news.hosts {
            self.session.set_hosts(hosts, self.now());
        }
        for wish in news.wishes.into_values() {
            self.session.set_wish(wish);
        }
    }

    fn handle_call(
        &mut self,
        origin: CallOrigin,
        CallOrder { names, kind, number, deadline, reply }: CallOrder,
    ) {
        let now = self.now();
        let started = if !(self.has_lease)() || deadline <= Clock::now() || reply.is_closed() {
            Err(CallRefusal::NotConnected)
        } else if let Err(limit) = self.call_rates.admit(origin.clone(), now) {
            Err(CallRefusal::TooOften(limit.retry_after))
        } else {
            let started = self.session.call(&origin.1, &names, kind, &number, now);
            started.inspect_err(|_| self.call_rates.refund(origin, now))
        };
        match started {
            Ok(id) => drop(self.replies.insert(id, reply)),
            Err(refusal) => self.answer(reply, Err(refusal)),
        }
    }

    async fn perform(&mut self, socket: &mut (impl AsyncWrite + Unpin)) -> Result<(), ControlFailure> {
        while let Some(output) = self.session.poll_output() {
            let event = match output {
                SessionOutput::Send(text) => {
                    counter!(AMI_MESSAGES, "pbx" => self.label.clone(), "direction" => "sent").increment(1);
                    timeout(SOCKET_TIME, write(socket, &text)).await.map_err(std::io::Error::from)??;
                    continue;
                }
                SessionOutput::Called(id, result) => {
                    self.replies.remove(&id).into_iter().for_each(|reply| self.answer(reply, result.clone()));
                    continue;
                }
                SessionOutput::State { address, package, document, may_end_choice } => {
                    ControlEvent::State { address, package, document, may_end_choice }
                }
                SessionOutput::Listed { extensions, warning } => {
                    (self.failures, self.wrong_accounts) = (0, 0);
                    ControlEvent::Up { extensions, warning }
                }
                SessionOutput::Users { domain, users } => ControlEvent::Users { domain, users },
                SessionOutput::TooManyNames => ControlEvent::Full("pbx_subscriptions"),
                SessionOutput::Oversize => ControlEvent::Full("ami_message"),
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

    async fn report(&mut self, event: ControlEvent) {
        // The receiver ends this task before it goes.
        let _ = self.events.send((self.wrap)(event)).await;
    }

    fn pause_after(&mut self, failure: &ControlFailure) -> Duration {
        if failure.is_login_refused() {
            self.wrong_accounts = (self.wrong_accounts + 1).min(AFTER_WRONG_ACCOUNT.len());
            return Duration::from_secs(AFTER_WRONG_ACCOUNT[self.wrong_accounts - 1]);
        }
        self.failures = self.failures.saturating_add(1);
        RECONNECT.nth(self.failures - 1)
    }

    fn now(&self) -> Instant {
        Instant(self.start.elapsed().as_millis() as u64)
    }
}

/// Returns when a new log-in has all rights. Each trial has its own connection, because the lamps go dark while the link reconnects.
async fn wait_for_rights(pbx: &Arc<CheckedPbx>, all: &Pbxs) {
    loop {
        sleep(RIGHTS_CHECK).await;
        match try_control(pbx.clone(), PbxHosts::default(), all).await {
            Ok(_) => return,
            // Further failed log-ins could make the PBX ban this manager.
            Err(failure) if failure.is_login_refused() => std::future::pending::<()>().await,
            Err(_) => {}
        }
    }
}

/// Logs in once and lists the states, without changing anything at the PBX. Returns the warning of the link, if there is any.
pub async fn try_control(
    pbx: Arc<CheckedPbx>,
    hosts: PbxHosts,
    all: &Pbxs,
) -> Result<Option<String>, ControlFailure> {
    let mut session = control_of(&pbx)?.session();
    let now = Instant(0);
    // The warning about phones in other domains needs all domains of the entry, which only a running link has.
    let knows_all_domains = !pbx.has_several_domains();
    session.set_hosts(hosts, now);
    session.connect(now);
    let trial = async {
        let mut buffer = vec![0; READ_BYTES];
        let mut socket = connect(&pbx, all).await?;
        while knows_all_domains || !session.is_ready() {
            let length = read(&mut socket, &mut buffer).await?;
            session.handle_bytes(&buffer[..length], now)?;
            if let Some(warning) = session.missing_rights() {
                return Err(ControlFailure::MissingRights(warning.to_owned()));
            }
            while let Some(output) = session.poll_output() {
                match output {
                    SessionOutput::Send(text) => write(&mut socket, &text).await?,
                    SessionOutput::Listed { warning, .. } => return Ok(warning),
                    _ => {}
                }
            }
        }
        Ok(None)
    };
    let result = timeout(TRIAL_TIME, trial).await;
    match result {
        Ok(result) => result,
        // Counting many mailboxes takes longer.
        Err(_) if session.is_ready() => Ok(None),
        Err(_) => Err(ControlFailure::Unreachable(
            "the PBX has not answered in time; check the address, the port and the firewall".to_owned(),
        )),
    }
}

/// Returns the names of the PBX's extensions, or why it does not list them.
pub async fn list_extensions(
    pbx: Arc<CheckedPbx>,
    hosts: PbxHosts,
    all: &Pbxs,
) -> Result<ListedExtensions, String> {
    list_by(pbx, hosts, all, AmiListing::new).await
}

/// Returns the settings of the endpoints in the PBX's hints, and of those among `names` that it has.
pub async fn list_endpoints(
    pbx: Arc<CheckedPbx>,
    all: &Pbxs,
    names: &[String],
) -> Result<BTreeMap<String, control_link::AmiEndpoint>, String> {
    Ok(list_by(pbx, PbxHosts::default(), all, |settings| AmiListing::new(settings).with_endpoints(names))
        .await?
        .endpoints)
}

/// Returns what an Asterisk has for the optional features of its entry.
pub async fn list_features(pbx: Arc<CheckedPbx>, all: &Pbxs) -> Result<control_link::AmiFeatures, String> {
    Ok(list_by(pbx, PbxHosts::default(), all, |settings| AmiListing::new(settings).with_features())
        .await?
        .features)
}

async fn list_by(
    pbx: Arc<CheckedPbx>,
    hosts: PbxHosts,
    all: &Pbxs,
    listing: impl FnOnce(Arc<control_link::AmiSessionSettings>) -> AmiListing,
) -> Result<ListedExtensions, String> {
    let control = pbx.control.clone().ok_or(NO_CONTROL)?;
    let list = async {
        let settings = match control.protocol {
            ControlProtocol::Ami(settings) => settings,
            ControlProtocol::EventSocket(settings) => {
                return list_users(pbx, SwitchSession::new(settings).with_names(), hosts, all).await;
            }
        };
        let mut listing = listing(settings);
        let mut buffer = vec![0; READ_BYTES];
        let mut socket = connect(&pbx, all).await?;
        loop {
            let length = read(&mut socket, &mut buffer).await?;
            if let Some(names) = listing.handle_bytes(&buffer[..length])? {
                return Ok(names);
            }
            write(&mut socket, &listing.poll_output().unwrap_or_default()).await?;
        }
    };
    let listed = timeout(LISTING_TIME, list)
        .await
        .map_err(|_| format!("it took more than {} s", LISTING_TIME.as_secs()))?;
    listed.map_err(|failure: ControlFailure| failure.to_string())
}

/// Returns the users of one domain from the first list of a session.
async fn list_users(
    pbx: Arc<CheckedPbx>,
    mut session: SwitchSession,
    hosts: PbxHosts,
    all: &Pbxs,
) -> Result<ListedExtensions, ControlFailure> {
    let now = Instant(0);
    session.set_hosts(hosts, now);
    session.connect(now);
    let mut socket = connect(&pbx, all).await?;
    let mut buffer = vec![0; READ_BYTES];
    let mut listed = ListedExtensions::default();
    let mut with_phones = BTreeMap::new();
    loop {
        let length = read(&mut socket, &mut buffer).await?;
        session.handle_bytes(&buffer[..length], now)?;
        while let Some(output) = session.poll_output() {
            match output {
                SessionOutput::Send(text) => write(&mut socket, &text).await?,
                SessionOutput::Users { users, .. } => {
                    for address in &users {
                        let user = address.user().into_owned();
                        let name = session.name_of(&user);
                        listed.names.insert(user, name);
                    }
                }
                SessionOutput::State { address, package: package::PRESENCE, document, .. } => {
                    // Parking slots and feature keys have a state too, under names such as `park+5901`.
                    let is_key = address.user().rfind('+').is_some_and(|place| place > 0);
                    if is_key || document.is_empty() {
                        // Removing ended states keeps this map within the session's limit of names.
                        with_phones.remove(address.user().as_ref());
                    } else {
                        with_phones.insert(address.user().into_owned(), String::new());
                    }
                }
                SessionOutput::Listed { warning, .. } => {
                    listed.warnings.extend(warning);
                    // FusionPBX lists no directory, so its users are known only by their phones.
                    if listed.names.is_empty() {
                        listed.names = with_phones;
                        listed.warnings.push(NO_DIRECTORY.to_owned());
                    }
                    return Ok(listed);
                }
                _ => {}
            }
        }
    }
}

/// Looks the host up for each connection, and connects to the checked addresses.
async fn connect(pbx: &CheckedPbx, all: &Pbxs) -> Result<Box<dyn Socket>, ControlFailure> {
    let control = control_of(pbx)?;
    let found = all.resolver.resolve(&control.server, pbx.guard.as_ref()).await;
    let mut problem = found.problem;
    for server in found.servers.iter().take(MAX_ADDRESSES) {
        let opened = timeout(SOCKET_TIME, async {
            let socket = TcpStream::connect(server.address).await?;
            socket.set_nodelay(true)?;
            Ok::<Box<dyn Socket>, std::io::Error>(match (control.server.over_tls(), &all.tls) {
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
    Err(ControlFailure::Unreachable(problem.unwrap_or_default()))
}

fn control_of(pbx: &CheckedPbx) -> Result<&Control, ControlFailure> {
    pbx.control.as_ref().ok_or_else(|| ControlFailure::Unreachable(NO_CONTROL.to_owned()))
}

/// Returns the number of bytes read. The end of the stream is an error.
async fn read(socket: &mut Box<dyn Socket>, buffer: &mut [u8]) -> Result<usize, ControlFailure> {
    let length = socket.read(buffer).await?;
    if length == 0 { Err(Loss::Closed.into()) } else { Ok(length) }
}

async fn write(socket: &mut (impl AsyncWrite + Unpin), text: &str) -> std::io::Result<()> {
    socket.write_all(text.as_bytes()).await.and(socket.flush().await)
}
