//! Reads the connection of a dispatcher: passes each message to its group, and records the dispatcher's address and listeners.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use metrics::counter;
use presence_agent::exchange::RoutedRequest;
use presence_agent::{LinkId, driver};
use router::UnexpectedInput;
use sip::control::{DispatcherWays, FlowReport, UdpListeners};
use sip::{Frame, Framed, Message, Name, StreamFramer, Uri, Via};
use tls::ReadHalf;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::mpsc::error::TrySendError;
use tokio::time::{Instant, timeout};
use tracing::{debug, info, warn};
use verdict::ProcessContact;

use super::{LIMITS, Links};
use crate::links::managers::note_dropped;
use crate::metrics::{FULL, NOT_SIP};
use crate::routing::demux::SipReceiver;
use crate::routing::input::DriverInput;

/// A dispatcher gets the list of dispatchers with its first ping, and then every 2 s.
const PINGS_PER_LIST: u64 = 8;
/// Time for the runtime to poll its sockets after a time-out.
const SECOND_LOOK: Duration = Duration::from_millis(20);

/// The sender in the Via of the last request on a connection. It rarely changes.
#[derive(Default)]
struct LastSender {
    /// The Via as far as the semicolon before its parameters.
    via: Vec<u8>,
    pings: u64,
    /// Since when all pings have reported that the dispatcher receives nothing.
    unanswered_since: Option<Instant>,
}

impl Links {
    /// Returns when the connection has ended or must be closed.
    pub(super) async fn read(self, link: LinkId, mut reader: ReadHalf) {
        let mut framer = StreamFramer::new(LIMITS);
        let mut buffer = vec![0; 64 * 1024];
        let mut last = LastSender::default();
        loop {
            match read_unless_silent(&mut reader, &mut buffer, self.0.limits.silence).await {
                Some(Ok(0) | Err(_)) => return,
                Some(Ok(length)) => framer.push(&buffer[..length]),
                None if self.pings(link) => return self.log_silence(link),
                None => {}
            }
            while let Some(frame) = framer.next() {
                match frame {
                    Ok(Frame::Message(framed)) => self.handle_frame(link, framed, &mut last).await,
                    Ok(Frame::KeepAlive) => self.respond(link, Bytes::from_static(b"\r\n")),
                    Err(error) => {
                        counter!(NOT_SIP).increment(1);
                        let (peer, dispatcher) = self.names(link);
                        warn!(peer, dispatcher, %error, "Closed the connection of a dispatcher that sent an invalid SIP message");
                        return;
                    }
                }
            }
            // The dispatcher has waited for the other half before its first report.
            if last.unanswered_since.is_some_and(|since| since.elapsed() > self.0.limits.silence / 2) {
                let (peer, dispatcher) = self.names(link);
                info!(
                    peer,
                    dispatcher,
                    "Closed the connection of a dispatcher that receives nothing: check the firewall and the MTU on the way to it"
                );
                return;
            }
        }
    }

    async fn handle_frame(&self, link: LinkId, framed: Framed, last: &mut LastSender) {
        let Ok(message) = framed.parse(&LIMITS) else {
            return counter!(NOT_SIP).increment(1);
        };
        if self.0.awaited.deliver(&message) {
            return;
        }
        if let Some(report) = FlowReport::of(&message, &self.0.flow_key) {
            return self.pass_to_all_groups(report);
        }
        if !self.admit_ping(link, &message, last) {
            return;
        }
        let Some(receiver) = self.0.demux.route(&message) else {
            return note_dropped(UnexpectedInput::UnknownGroup);
        };
        if message.is_request() {
            self.0.requests.count(message.method());
            self.note_dispatcher(link, &message, last);
        }
        let driver = match receiver {
            SipReceiver::Driver(driver) => driver,
            SipReceiver::Router(group) => {
                let request = RoutedRequest { link, message, main: None };
                return self.0.demux.with_router(|router, now| router.request(group, request, now));
            }
        };
        let input = if message.is_request() {
            DriverInput::Agent(driver::Input::Request { link, message, main: None })
        } else {
            DriverInput::Agent(driver::Input::Response(message))
        };
        // While the queue is full nothing is read, so the dispatcher uses the next manager.
        if let Err(TrySendError::Full(input)) = driver.inputs.try_send(input) {
            counter!(FULL, "bound" => "inputs").increment(1);
            debug!(
                link = link.0,
                "The queue of a group is full, so the connection of a dispatcher is not read"
            );
            let _ = driver.inputs.send(input).await;
            // The pings that follow have waited in the socket, so they say nothing about the present link.
            last.unanswered_since = None;
        }
    }

    /// Returns false for a ping that reports unanswered pings on a new connection. Otherwise each new connection over a link that fails in
    /// one direction would count as a way to the dispatcher, for NOTIFYs and for the verdict.
    fn admit_ping(&self, link: LinkId, message: &Message, last: &mut LastSender) -> bool {
        if UdpListeners::of(message).is_none() {
            return true;
        }
        if message.extension(ProcessContact::UNANSWERED_HEADER).is_none() {
            last.unanswered_since = None;
            return true;
        }
        // This response is as large as the ping and waits for no group, so the reports end unless the link is broken.
        self.respond(link, self.0.processes.list_dispatchers(message));
        let is_in_use = self.pings(link);
        if is_in_use {
            last.unanswered_since.get_or_insert_with(Instant::now);
        }
        is_in_use
    }

    /// A phone may have subscriptions in any group.
    fn pass_to_all_groups(&self, report: FlowReport) {
        let report = Arc::new(report);
        for driver in self.0.demux.drivers() {
            // A group whose queue is full must not delay the others. It gets the next sign of each phone.
            let _ = driver.inputs.try_send(DriverInput::Agent(driver::Input::Flows(report.clone())));
        }
    }

    fn note_dispatcher(&self, link: LinkId, request: &Message, last: &mut LastSender) {
        let Some(written) = request.values(Name::Via).next() else { return };
        let listeners = UdpListeners::of(request);
        if listeners.is_none() && last.is(written) {
            return;
        }
        let Some(via) = Via::parse(written) else { return };
        let host = format!("sip:{}", via.host);
        let Some(mut address) = Uri::parse(&host).ok().and_then(|uri| uri.socket_addr()) else { return };
        address.set_port(via.port.unwrap_or(5060));
        last.set(written);
        let mut report = None;
        if let Some(listeners) = &listeners {
            let ways = DispatcherWays::of(request);
            let is_leaving = self.0.processes.record_ping(address, request, listeners, &ways.listeners);
            report = Some((ways, is_leaving));
            if last.pings.is_multiple_of(PINGS_PER_LIST) {
                self.respond(link, self.0.processes.list_dispatchers(request));
            }
            last.pings += 1;
        }
        let mut table = self.0.table.lock();
        // The reader of a closed connection must not replace the dispatcher's new connection.
        if !table.queues.contains_key(&link) {
            return;
        }
        if let Some((ways, is_leaving)) = report {
            let now = sip::Instant(0) + self.0.started.elapsed();
            self.0.ways.send_if_modified(|known| known.record_ping(address, link, ways, is_leaving, now));
        }
        let is_moved = table.by_dispatcher.get(&address) != Some(&link);
        if is_moved {
            table.by_dispatcher.insert(address, link);
            table.stand_ins.remove(&address);
        }
        if let Some(listeners) = &listeners {
            self.publish_regained(&mut table, &listeners.present);
        }
        if let (Some(listeners), Some(open)) = (listeners, table.queues.get_mut(&link)) {
            let has_all = listeners.absent.is_empty();
            let is_first = open.listeners.replace(listeners).is_none();
            if has_all {
                table.stand_ins.remove(&address);
            }
            if is_first || is_moved {
                self.publish_reached(&table);
            }
        }
    }

    fn log_silence(&self, link: LinkId) {
        let (peer, dispatcher) = self.names(link);
        let silence = self.0.limits.silence;
        info!(
            peer,
            dispatcher,
            ?silence,
            "Closed the connection of a silent dispatcher. Its phones on UDP are notified through another dispatcher \
             with their listener, if there is one"
        );
    }

    /// Returns the remote address of a connection and the internal address of its dispatcher, for logs.
    fn names(&self, link: LinkId) -> (String, String) {
        let table = self.0.table.lock();
        let peer = table.queues.get(&link).map(|open| open.peer.to_string());
        (peer.unwrap_or_default(), table.dispatcher_at(link))
    }

    /// Returns whether the peer is a dispatcher that sends pings. A proxy in its place may be silent for long.
    fn pings(&self, link: LinkId) -> bool {
        self.0.table.lock().queues.get(&link).is_some_and(|open| open.listeners.is_some())
    }
}

impl LastSender {
    fn is(&self, via: &[u8]) -> bool {
        self.via.ends_with(b";") && via.starts_with(&self.via)
    }

    fn set(&mut self, via: &[u8]) {
        self.via = via.split_inclusive(|byte| *byte == b';').next().unwrap_or_default().to_vec();
    }
}

/// Returns `None` if nothing has arrived within `silence`.
async fn read_unless_silent(
    reader: &mut (impl AsyncRead + Unpin),
    buffer: &mut [u8],
    silence: Duration,
) -> Option<io::Result<usize>> {
    // After a pause of this process its timers fire before its sockets are polled. Without the second look it would close the
    // connections of all dispatchers, whose pings wait in these sockets.
    for wait in [silence, SECOND_LOOK] {
        if let Ok(read) = timeout(wait, reader.read(buffer)).await {
            return Some(read);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::io::AsyncWriteExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_manager_that_wakes_from_a_pause_reads_before_it_calls_a_dispatcher_silent() {
        let (mut dispatcher, mut manager) = tokio::io::duplex(8);
        let mut buffer = [0; 8];
        let mut read = std::pin::pin!(read_unless_silent(&mut manager, &mut buffer, Duration::from_secs(1)));
        assert!(read.as_mut().now_or_never().is_none());

        tokio::time::advance(Duration::from_secs(60)).await;
        assert!(read.as_mut().now_or_never().is_none());
        dispatcher.write_all(b"ping").await.unwrap();

        assert_eq!(read.await.unwrap().unwrap(), 4);
    }
}
