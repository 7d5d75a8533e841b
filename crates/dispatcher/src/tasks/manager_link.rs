//! Keeps the connection to a manager open, and pings the manager.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use proxy::branch;
use proxy::managers::Pong;
use runtime::Supervisor;
use sip::control::{DispatcherWays, LIMITS_WRONG_PASSWORDS, RequestOrigin};
use sip::{Edit, Message, MessageLimits, Method};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info};
use verdict::ProcessContact;

use crate::link::Link;
use crate::outbox::Outbox;
use crate::outcomes;
use crate::receiver::Receiver;

/// Time for an attempt to connect.
const CONNECT: Duration = Duration::from_secs(1);
/// Time for writing the last pings.
const LAST_PINGS: Duration = Duration::from_millis(200);
/// The bytes that make a ping larger than one packet. They are in the Via, so the response has them too. Otherwise a link with a wrong MTU
/// would pass the pings of each new connection, and seem to work.
const PADDING: usize = 1_500;
/// After this number of unanswered pings, the next ones report the number. One ping may be in flight when a manager restarts, and
/// reporting it would delay the use of the next connection.
const MIN_UNANSWERED: u32 = 2;
/// The number of a ping is also its CSeq, which has 31 bits (RFC 3261 section 8.1.1.5).
const MAX_SEQUENCE: u32 = 0x7fff_ffff;

/// Connects and serves until the manager leaves or `closing` is cancelled.
pub async fn run(link: Arc<Link>, receiver: Arc<Receiver>, closing: CancellationToken) {
    tokio::select! {
        () = keep(&link, &receiver) => {}
        () = link.left.cancelled() => {}
        () = closing.cancelled() => {}
    }
    disconnected(&link, &receiver);
}

/// Sends a last ping to each manager, so that the verdict does not take the stop for a failure.
pub async fn announce_stop(receiver: &Receiver) {
    receiver.leave();
    let mut outboxes = Vec::new();
    for link in receiver.members.load().links() {
        let outbox = link.outbox.lock().clone();
        if let Some(outbox) = outbox
            && outbox.push(ping_request(link, link.address(), receiver)).is_ok()
        {
            outboxes.push(outbox);
        }
    }
    let written = async {
        for outbox in outboxes {
            outbox.drained().await;
        }
    };
    // One manager that gets the ping is enough, so a manager that does not read must not delay the stop.
    let _ = timeout(LAST_PINGS, written).await;
}

/// Keeps a connection to the present address of the manager.
async fn keep(link: &Arc<Link>, receiver: &Arc<Receiver>) {
    let mut address = link.address.subscribe();
    loop {
        let here = *address.borrow_and_update();
        tokio::select! {
            () = keep_at(link, here, receiver) => {}
            _ = address.changed() => {
                info!(manager = link.name, from = %here, to = %link.address(), "A manager has another address");
            }
        }
        disconnected(link, receiver);
    }
}

/// Connects to one address again and again, with growing pauses.
async fn keep_at(link: &Arc<Link>, address: SocketAddr, receiver: &Arc<Receiver>) {
    let pauses = receiver.config.timings.reconnect;
    let mut wait = pauses.first;
    loop {
        match timeout(CONNECT, connect(link, address, receiver)).await {
            Ok(Ok(stream)) => {
                debug!(manager = link.name, %address, "Connected to a manager");
                link.record_failure("no ping answered yet");
                serve(link, stream, address, receiver).await;
                // A manager that accepts the connection but never answers may reject this dispatcher's certificate, so the
                // pause keeps growing.
                if receiver.proxy.lock().last_answer(link.id).is_some() {
                    wait = pauses.first;
                }
                disconnected(link, receiver);
                debug!(manager = link.name, %address, reason = link.failure(), "The connection to a manager ended");
            }
            Ok(Err(error)) => not_reached(link, error, receiver),
            Err(_) => not_reached(link, "no connection within 1 s", receiver),
        }
        tokio::select! {
            () = sleep(wait) => wait = pauses.after(wait),
            () = link.seen.notified() => wait = pauses.first,
        }
    }
}

/// Verifies the certificate against the host in the topology, or else against the address.
async fn connect(link: &Link, address: SocketAddr, receiver: &Receiver) -> io::Result<tls::Stream> {
    match receiver.config.cluster.host_of(&link.name) {
        Some(host) => receiver.config.internal_tls.connect_as(&host, address).await,
        None => receiver.config.internal_tls.connect(address).await,
    }
}

fn not_reached(link: &Link, why: impl ToString, receiver: &Receiver) {
    link.record_failure(why);
    // Ask the DNS again. A restarted manager may have another address, and the attempts at the old one would fail for ever.
    receiver.config.cluster.look_up_again(&link.name);
}

/// Exchanges messages and pings until the connection breaks or the manager does not answer.
async fn serve(link: &Arc<Link>, stream: tls::Stream, address: SocketAddr, receiver: &Arc<Receiver>) {
    let outbox = Arc::new(Outbox::new(receiver.config.limits.link_queue));
    receiver.proxy.lock().manager_connected(link.id);
    *link.outbox.lock() = Some(outbox.clone());

    // Exchange messages in a task of its own. In this task each message would also poll all the events that end the connection. The
    // supervisor drops that task, and so closes the connection, when this function returns or is dropped.
    let supervisor = Supervisor::default();
    let ended = CancellationToken::new();
    let end_guard = ended.clone().drop_guard();
    let exchanging = runtime::movable(exchange(link.clone(), stream, receiver.clone(), outbox.clone()));
    supervisor.phase("connection to a manager").spawn("messages of a manager", async move {
        exchanging.await;
        drop(end_guard);
    });
    let failure = tokio::select! {
        () = ended.cancelled() => "the connection broke",
        () = ping(link, address, receiver, &outbox) => "no answer to pings",
    };
    link.record_failure(failure);
}

async fn exchange(link: Arc<Link>, stream: tls::Stream, receiver: Arc<Receiver>, outbox: Arc<Outbox>) {
    let source = link.address().ip();
    let take = |message: Message| {
        // Any message counts, because the answer to a ping may wait behind many NOTIFYs.
        link.unanswered_pings.store(0, Ordering::Relaxed);
        if let Some(sequence) = answered_ping(&message) {
            handle_pong(&link, &message, sequence, &receiver);
        } else {
            receiver.receive_from_manager(&message, Some(link.id), source, &outbox);
        }
    };
    receiver.exchange_with_manager(stream, &outbox, take).await;
}

/// Moves the requests on the connection, if there was one, to other managers.
fn disconnected(link: &Link, receiver: &Receiver) {
    *link.outbox.lock() = None;
    receiver.manager_disconnected(link.id);
}

fn handle_pong(link: &Link, answer: &Message, sequence: u32, receiver: &Receiver) {
    // A provisional response lists the dispatchers, and says nothing about the manager.
    if answer.status() == Some(100) {
        let list =
            String::from_utf8_lossy(answer.extension(ProcessContact::DISPATCHERS_HEADER).unwrap_or_default());
        let addresses = list.split_whitespace().filter_map(|address| address.parse().ok());
        let others = addresses.filter(|address| *address != receiver.local.inner());
        return receiver.proxy.lock().readiness().record_list(others, receiver.now());
    }
    let pong = Pong::of(answer);
    if let (Pong::Declines, Some(status)) = (pong, answer.status()) {
        link.record_failure(format_args!("a ping was answered {status} {}", answer.reason()));
    } else {
        // The reason if the next answer is late. An earlier refusal would name a cause that has ended.
        link.record_failure("no answer to pings");
    }
    // A cluster that was founded earlier keeps its default, so that an upgrade refuses no phone that it admitted before.
    if answer.extension(LIMITS_WRONG_PASSWORDS).is_some() {
        receiver.proxy.lock().limit_wrong_passwords_by_default();
    }
    let newer_pings =
        link.pings.load(Ordering::Relaxed).wrapping_sub(sequence).wrapping_sub(1) & MAX_SEQUENCE;
    receiver.proxy.lock().set_ping_delay(link.id, receiver.config.timings.ping.saturating_mul(newer_pings));
    receiver.manager_answered(link.id, pong);
}

/// Sends pings; returns when the manager has not answered for too long. A lost host closes no connection, so without this limit the link
/// would stay with a dead one.
async fn ping(link: &Link, address: SocketAddr, receiver: &Receiver, outbox: &Outbox) {
    let connected = receiver.now();
    loop {
        let last_answer = receiver.proxy.lock().last_answer(link.id).unwrap_or(connected);
        if receiver.now() - last_answer >= receiver.config.timings.link_timeout {
            return;
        }
        // If the queue is full no ping is sent, and the missing answer has the same effect.
        let _ = outbox.push(ping_request(link, address, receiver));
        receiver.update_health();
        runtime::tick(receiver.config.timings.ping).await;
    }
}

fn ping_request(link: &Link, manager: SocketAddr, receiver: &Receiver) -> Bytes {
    let sequence = link.pings.fetch_add(1, Ordering::Relaxed) & MAX_SEQUENCE;
    let via =
        [receiver.local.inner_via(), &branch::ping(sequence), ";padding=", &"x".repeat(PADDING)].concat();
    let ping = RequestOrigin { via, number: sequence.into() }.ping(
        receiver.local.inner(),
        manager,
        &receiver.local.udp_listeners(),
    );
    let Ok(message) = Message::parse(ping.clone(), &MessageLimits::default()) else { return ping };
    let name = receiver.local.inner().to_string();
    let has_refused_settings = receiver.has_refused_settings.load(Ordering::Relaxed);
    let uptime = receiver.started.elapsed();
    let settings = &receiver.config.proxy;
    let announcement =
        ProcessContact::announcement(&name, uptime, receiver.is_leaving(), has_refused_settings)
            + &ProcessContact::switch_word("direct_calls", settings.direct_calls)
            + &ProcessContact::switch_word("limit_wrong_passwords", settings.limit_wrong_passwords);
    let ways = receiver.proxy.lock().ways(receiver.connections.first_number());
    let mut edit = Edit::new(&message);
    // The manager cannot see that its packets are lost. While pings arrive, it would keep the subscriptions of this dispatcher's phones.
    let unanswered = link.unanswered_pings.fetch_add(1, Ordering::Relaxed);
    if unanswered >= MIN_UNANSWERED {
        edit = edit.append(ProcessContact::UNANSWERED_HEADER, unanswered.to_string());
    }
    edit = edit.append(ProcessContact::HEADER, announcement).append(DispatcherWays::HEADER, ways.header());
    for (name, value) in outcomes::recent(receiver).headers(sequence.into()) {
        edit = edit.append(name, value);
    }
    edit.finish()
}

/// Returns the number of the ping if the message is the response to one.
fn answered_ping(message: &Message) -> Option<u32> {
    if message.is_request() || message.method() != Method::Options {
        return None;
    }
    branch::ping_sequence(message.branch()?)
}
