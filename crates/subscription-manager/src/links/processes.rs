//! Records the pings of dispatchers and the probes of API servers, for the verdict.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use metrics::counter;
use parking_lot::Mutex;
use sip::control::UdpListeners;
use sip::{Message, ResponseWriter};
use tokio::time::Instant;
use tonic::metadata::MetadataMap;
use verdict::{OutcomesPart, ProcessContact, ProcessRegister, ProcessRole, ProcessSighting, RequestOutcomes};

use crate::metrics::FULL;

/// The time in which every dispatcher finds a new manager and connects.
const CONNECT_TIME: Duration = Duration::from_secs(10);
/// Further listeners of a dispatcher are not judged.
const MAX_LISTENERS: usize = 32;
/// A dispatcher needs only some others to compare itself with them.
const MAX_LISTED: usize = 16;

/// Clones share their state.
#[derive(Clone, Default)]
pub struct SeenProcesses(Arc<Mutex<Seen>>);

struct Seen {
    register: ProcessRegister,
    since: Instant,
}

impl SeenProcesses {
    /// Records a ping, and returns whether it announces a stop. `configured` are the listeners of all transports.
    pub fn record_ping(
        &self,
        dispatcher: SocketAddr,
        ping: &Message,
        listeners: &UdpListeners,
        configured: &[SocketAddr],
    ) -> bool {
        let role = ProcessRole::Dispatcher;
        let announced =
            ping.extension(ProcessContact::HEADER).and_then(|text| ProcessContact::announced(role, text));
        let texts = |addresses: &[SocketAddr]| {
            addresses.iter().take(MAX_LISTENERS).map(ToString::to_string).collect::<Vec<_>>()
        };
        let is_leaving = announced.as_ref().is_some_and(|contact| contact.is_leaving);
        self.record(ProcessContact {
            role,
            name: dispatcher.to_string(),
            listeners: texts(&listeners.present),
            absent_listeners: texts(&listeners.absent),
            configured_listeners: configured.iter().map(ToString::to_string).collect(),
            outcomes: ping.extension(RequestOutcomes::HEADER).and_then(RequestOutcomes::of_header),
            ..announced.unwrap_or_default()
        });
        let part = ping.extension(OutcomesPart::HEADER).and_then(OutcomesPart::of_header);
        self.0.lock().register.record_part(&dispatcher.to_string(), part);
        is_leaving
    }

    /// Returns a provisional response that lists the dispatchers.
    pub fn list_dispatchers(&self, ping: &Message) -> Bytes {
        let seen = self.0.lock();
        let addresses: Vec<_> = seen.register.dispatchers(seen.since.elapsed()).take(MAX_LISTED).collect();
        ResponseWriter::new(ping, 100)
            .header(ProcessContact::DISPATCHERS_HEADER, addresses.join(" "))
            .finish()
    }

    pub fn record_probe(&self, metadata: &MetadataMap) {
        let announcement = metadata.get(ProcessContact::HEADER);
        if let Some(contact) =
            announcement.and_then(|text| ProcessContact::announced(ProcessRole::ApiServer, text.as_bytes()))
        {
            self.record(contact);
        }
    }

    pub fn record_removal(&self, contact: ProcessContact) {
        let mut seen = self.0.lock();
        let now = seen.since.elapsed();
        seen.register.record_removal(contact, now);
    }

    pub fn sightings(&self) -> Vec<ProcessSighting> {
        let mut seen = self.0.lock();
        let now = seen.since.elapsed();
        seen.register.sightings(now)
    }

    pub fn is_new(&self) -> bool {
        self.0.lock().since.elapsed() < CONNECT_TIME
    }

    pub fn clear(&self) {
        *self.0.lock() = Seen::default();
    }

    fn record(&self, contact: ProcessContact) {
        let mut seen = self.0.lock();
        let now = seen.since.elapsed();
        if !seen.register.record(contact, now) {
            counter!(FULL, "bound" => "processes").increment(1);
        }
    }
}

impl Default for Seen {
    fn default() -> Seen {
        Seen { register: ProcessRegister::default(), since: Instant::now() }
    }
}
