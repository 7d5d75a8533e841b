//! Reports what the [`Observer`] saw to the managers, as requests of this proxy.

use std::time::Duration;

use bytes::Bytes;
use presence::registration::LOG_OUT;
use sip::control::{BindingFinding, CallDecision, Onward, PbxVouch, RequestOrigin};
use sip::{Edit, Instant, Message, Method, Name};

use super::{Proxy, full};
use crate::branch::{InnerBranch, Key};
use crate::managers::ManagerId;
use crate::network::{Network, Queue};
use crate::observer::{ObservedChange, Observer, ObserverReport};
use crate::pending_requests::RequestPriority;

/// Wait at least this long after the managers failed to record a report.
const FAILED: Duration = Duration::from_secs(2);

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
            self.send_report(&report, now, network);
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
                match self.locator.take(key) {
                    Some(lookup) => self.located(lookup, Onward::of(response), now, network),
                    None if self.awaits_recipient(key) => {
                        self.finish_message(key, Some(response), now, network)
                    }
                    None => self.call_decided(key, CallDecision::of(response), now, network),
                }
                return true;
            }
            let wait = response.retry_after().map_or(FAILED, |seconds| Duration::from_secs(seconds.into()));
            self.observe(now, network, |observer| match status {
                481 => observer.refuted(key, now),
                // Other refusals stay the same.
                408 | 480 | 501.. => observer.failed(key, wait.max(FAILED), now),
                _ => observer.confirmed(key, now),
            });
            if response.method() == Method::Register {
                self.remove_unlisted(response, now, network);
            }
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
            match self.locator.take(key) {
                Some(lookup) => self.located(lookup, None, now, network),
                None if self.awaits_recipient(key) => self.finish_message(key, None, now, network),
                None => self.call_decided(key, CallDecision::RING, now, network),
            }
            return true;
        }
        self.observe(now, network, |observer| observer.failed(key, FAILED, now));
        true
    }

    /// Returns the key of a report: only reports have a single Via.
    fn report_of(&self, message: &Message) -> Option<Key> {
        let mut vias = message.values(Name::Via);
        let only = vias.next().filter(|_| vias.next().is_none())?;
        Some(InnerBranch::parse(self.local.inner_branch(only)?)?.key)
    }

    fn send_report(
        &mut self,
        ObserverReport { key, user, change }: &ObserverReport,
        now: Instant,
        network: &mut dyn Network,
    ) {
        let user = &self.local.canonical(user.clone());
        let (origin, uri) = (self.origin(*key), user.uri());
        let report = match change {
            ObservedChange::Call { source, document, expires } => {
                origin.call_report(&uri, source, document.as_deref(), *expires)
            }
            ObservedChange::Finding { contact, cseq, phone, finding } => origin
                .binding_report(&uri, user.domain(), contact, finding.name(), *cseq)
                .header("Path", self.forwarder.route_to(phone, &self.local))
                .header("Expires", 0)
                .header(BindingFinding::HEADER, finding.name())
                .finish(),
            ObservedChange::Binding {
                contact,
                expires,
                call_id,
                cseq,
                phone,
                is_log_out,
                vouch,
                realm,
                outbound,
            } => {
                let mut path = self.forwarder.route_to(phone, &self.local);
                // The managers store the Path, and challenge this flow with its realm.
                if let Some(realm) = realm.as_deref().filter(|realm| *realm != user.domain()) {
                    path.extend([";realm=\"", realm, "\""]);
                }
                let mut report = origin
                    .binding_report(&uri, user.domain(), contact, call_id, *cseq)
                    .header("Path", path)
                    .header("Expires", expires.as_secs());
                if let Some(vouch) = vouch {
                    report = report.header(PbxVouch::HEADER, vouch);
                }
                let report = if *is_log_out { report.header(LOG_OUT, "yes") } else { report }.finish();
                if let Some(outbound) = outbound
                    && let Some(plain) = self.parse(report.clone())
                {
                    Edit::new(&plain)
                        .strip(Name::Contact)
                        .append(Name::Contact, format!("<{contact}>{outbound}"))
                        .finish()
                } else {
                    report
                }
            }
        };
        if !self.send_own_request(*key, report, now, network)
            && let Some(observer) = &mut self.observer
        {
            observer.failed(*key, FAILED, now);
        }
    }

    pub(super) fn origin(&self, key: Key) -> RequestOrigin {
        let branch = InnerBranch { key, listener: 0, connection: 0 }.text();
        RequestOrigin { via: [self.local.inner_via(), &branch].concat(), number: key.0 as u64 }
    }

    /// Signs a request of this proxy and sends it to the managers. Returns whether the request is pending.
    pub(super) fn send_own_request(
        &mut self,
        key: Key,
        request: Bytes,
        now: Instant,
        network: &mut dyn Network,
    ) -> bool {
        let Some(request) = self.parse(request) else { return false };
        let (bytes, order) = (self.own_requests.sign(&request), self.managers.order(&request));
        let admitted = self.with_pending(now, network, |pending, managers, now| {
            pending.admit(key, bytes, order, RequestPriority::New, managers, now)
        });
        full(network, Queue::PendingRequests, admitted.is_err().into());
        admitted.is_ok()
    }
}
