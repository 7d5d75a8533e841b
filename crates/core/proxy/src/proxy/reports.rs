//! Reports what the [`Observer`] saw to the managers, as requests of this proxy.

use std::time::Duration;

use bytes::Bytes;
use sip::{Instant, Message, Method, Name, RequestWriter};

use super::{Proxy, full};
use crate::branch::{InnerBranch, Key};
use crate::managers::ManagerId;
use crate::network::{Network, Queue};
use crate::observer::{Change, Observer, Report};
use crate::pending_requests::Priority;

/// Wait at least this long after the managers failed to record a report.
const FAILED: Duration = Duration::from_secs(2);
/// From this level of the cluster on, managers know these reports.
const RECORDS_CALLS: u32 = 2;
/// The level until a manager has reported it.
const UNKNOWN: u32 = 0;

impl Proxy {
    /// Passes a message to the observer, if there is one, and sends its reports.
    pub(super) fn observe(
        &mut self,
        now: Instant,
        network: &mut dyn Network,
        observe: impl FnOnce(&mut Observer),
    ) {
        let Some(observer) = &mut self.observer else { return };
        observe(observer);
        while let Some(report) = self.observer.as_mut().and_then(Observer::poll_report) {
            match (self.level, &mut self.observer) {
                // The upstream may accept a phone before any manager has answered this proxy.
                (UNKNOWN, Some(observer)) => observer.failed(report.key, FAILED, now),
                (..RECORDS_CALLS, Some(observer)) => observer.confirmed(report.key, now),
                _ => self.send_report(&report, now, network),
            }
        }
    }

    pub(super) fn observer_timeout(&mut self, now: Instant, network: &mut dyn Network) {
        self.observe(now, network, |observer| observer.handle_timeout(now));
        let refused = self.observer.as_mut().map_or(0, Observer::take_refused);
        full(network, Queue::Observed, refused);
    }

    /// Handles the response to a report. Returns whether it was one.
    pub(super) fn is_report_answered(
        &mut self,
        response: &Message,
        status: u16,
        from: Option<ManagerId>,
        now: Instant,
        network: &mut dyn Network,
    ) -> bool {
        let Some(key) = self.report_of(response) else { return false };
        if let (503, Some(manager)) = (status, from) {
            self.refused(response, key, manager, now, network);
        } else if matches!(status, 200..=502 | 504..) && self.pending.answered(key, now) {
            if response.method() == Method::Options {
                self.call_decided(key, Some(response), now, network);
                return true;
            }
            let wait = response.retry_after().map_or(FAILED, |seconds| Duration::from_secs(seconds.into()));
            self.observe(now, network, |observer| match status {
                481 => observer.refuted(key, now),
                // Other refusals stay the same.
                408 | 480 | 501.. => observer.failed(key, wait.max(FAILED), now),
                _ => observer.confirmed(key, now),
            });
        }
        true
    }

    /// Handles a report that every manager refused. Returns whether it was one.
    pub(super) fn is_report_refused(
        &mut self,
        request: &Message,
        now: Instant,
        network: &mut dyn Network,
    ) -> bool {
        let Some(key) = self.report_of(request) else { return false };
        if request.method() == Method::Options {
            self.call_decided(key, None, now, network);
            return true;
        }
        self.observe(now, network, |observer| observer.failed(key, FAILED, now));
        true
    }

    /// Returns the key of a report: only reports have a single Via.
    fn report_of(&self, message: &Message) -> Option<Key> {
        let mut vias = message.values(Name::Via);
        let branch = vias.next().and_then(|via| self.local.inner_branch(via)).and_then(InnerBranch::parse)?;
        vias.next().is_none().then_some(branch.key)
    }

    fn send_report(&mut self, report: &Report, now: Instant, network: &mut dyn Network) {
        let request = Message::parse(self.request_of(report), &self.settings.message).ok();
        let Some(request) = request else { return };
        let (bytes, order) = (self.own_requests.sign(&request), self.managers.order(&request));
        let admitted = self.with_pending(now, network, |pending, managers, now| {
            pending.admit(report.key, bytes, order, Priority::New, managers, now)
        });
        if admitted.is_err() {
            full(network, Queue::PendingRequests, 1);
            if let Some(observer) = &mut self.observer {
                observer.failed(report.key, FAILED, now);
            }
        }
    }

    /// Writes a PUBLISH for a call and a REGISTER for a binding.
    fn request_of(&self, Report { key, user, change }: &Report) -> Bytes {
        let via =
            [self.local.inner_via(), &InnerBranch { key: *key, listener: 0, connection: 0 }.text()].concat();
        let (uri, Key(number)) = (user.uri(), key);
        let begin = |method, target: &str, call_id: &str, cseq: u32| {
            RequestWriter::new(method, target)
                .header("Via", &via)
                .header("Max-Forwards", 70)
                .header("From", format_args!("<{uri}>;tag={:x}", *number as u64))
                .header("To", format_args!("<{uri}>"))
                .header("Call-ID", call_id)
                .header("CSeq", format_args!("{cseq} {method}"))
        };
        match change {
            Change::Call { source, document, expires } => {
                let cseq = (number & 0x7fff_ffff) as u32;
                let request = begin("PUBLISH", &uri, source, cseq).header("Event", "dialog");
                match document {
                    Some(document) => request
                        .header("Expires", expires.as_secs().max(1))
                        .body("application/dialog-info+xml", document)
                        .finish(),
                    None => request.header("Expires", 0).finish(),
                }
            }
            Change::Binding { contact, expires, call_id, cseq, phone } => {
                let domain = format!("sip:{}", user.domain());
                let request = begin("REGISTER", &domain, call_id, *cseq);
                let request = match contact.as_str() {
                    "*" => request.header("Contact", "*"),
                    uri => request.header("Contact", format_args!("<{uri}>")),
                };
                let path = self.forwarder.route_to(phone, &self.local);
                request.header("Path", path).header("Expires", expires.as_secs()).finish()
            }
        }
    }
}
