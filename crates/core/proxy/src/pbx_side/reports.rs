//! Reports what the [`Observer`] saw to the managers, as requests of this proxy.

use std::time::Duration;

use bytes::Bytes;
use placement::PresentityKey;
use presence::registration::LOG_OUT;
use sip::control::{BindingFinding, CallDecision, Onward, PbxVouch};
use sip::{Edit, Message, Method, Name};

use super::{Context, PbxSide};
use crate::branch::Key;
use crate::network::{Queue, full};
use crate::observer::{ObservedChange, Observer, ObserverReport};
use crate::pending_requests::{BurstMethod, BurstRequest, RequestPriority};
use crate::presence_side::RefusedOwnRequest;
use crate::throttle::{HasCredentials, ThrottledSource};

/// Wait at least this long after the managers failed to record a report.
const FAILED: Duration = Duration::from_secs(2);

impl PbxSide {
    /// Passes a message to the observer, if there is one, and sends its reports.
    pub(super) fn observe(&mut self, cx: &mut Context, observe: impl FnOnce(&mut Observer)) {
        let Some(observer) = &mut self.observer else { return };
        observe(observer);
        while let Some(report) = self.observer.as_mut().and_then(Observer::poll_report) {
            self.send_report(&report, cx);
        }
    }

    pub(super) fn observer_timeout(&mut self, cx: &mut Context) {
        let now = cx.now;
        self.observe(cx, |observer| observer.handle_timeout(now));
        let refused = self.observer.as_mut().map_or(0, Observer::take_refused);
        full(cx.network, Queue::Observed, refused);
    }

    fn send_report(&mut self, ObserverReport { key, user, change }: &ObserverReport, cx: &mut Context) {
        let user = &cx.presence.local.canonical(user.clone());
        let (origin, uri) = (cx.presence.origin(*key), user.uri());
        let report = match change {
            ObservedChange::Call { source, document, expires } => {
                origin.call_report(&uri, source, document.as_deref(), *expires)
            }
            ObservedChange::Finding { contact, cseq, phone, finding } => origin
                .binding_report(&uri, user.domain(), contact, finding.name(), *cseq)
                .header("Path", cx.presence.forwarder.route_to(phone, &cx.presence.local))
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
                let mut path = cx.presence.forwarder.route_to(phone, &cx.presence.local);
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
                    && let Some(plain) = cx.presence.parse(report.clone())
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
        if !self.send_with_priority(*key, report, priority_of(change, user), cx)
            && let Some(observer) = &mut self.observer
        {
            observer.failed(*key, FAILED, cx.now);
        }
    }

    /// Signs a question and sends it to the managers. Returns whether it is pending.
    pub(super) fn send_own_request(&mut self, key: Key, request: Bytes, cx: &mut Context) -> bool {
        self.send_with_priority(key, request, RequestPriority::New, cx)
    }

    fn send_with_priority(
        &mut self,
        key: Key,
        request: Bytes,
        priority: RequestPriority,
        cx: &mut Context,
    ) -> bool {
        let (is_pending, refused) = cx.presence.admit_own_request(key, request, priority, cx.now, cx.network);
        self.own_requests_refused(refused, cx);
        is_pending
    }

    /// Handles a manager's response to a report or a question.
    pub(crate) fn own_request_answered(&mut self, key: Key, response: &Message, cx: &mut Context) {
        let now = cx.now;
        let Some(status @ (200..=502 | 504..)) = response.status() else { return };
        // Several managers may have got the request; only the first response counts.
        if !cx.presence.pending.answered(key, now) {
            return;
        }
        if response.method() == Method::Options {
            return self.question_answered(key, Some(response), cx);
        }
        let wait = response.retry_after().map_or(FAILED, |seconds| Duration::from_secs(seconds.into()));
        self.observe(cx, |observer| match status {
            481 => observer.refuted(key, now),
            408 | 480 | 501.. => observer.failed(key, wait.max(FAILED), now),
            // Any other refusal would be the same for a second report, so it ends the report like a 200.
            _ => observer.confirmed(key, now),
        });
        if response.method() == Method::Register {
            self.remove_unlisted(response, cx);
        }
    }

    /// Handles the reports and questions that every manager has refused.
    pub(crate) fn own_requests_refused(&mut self, refused: Vec<RefusedOwnRequest>, cx: &mut Context) {
        let now = cx.now;
        for RefusedOwnRequest { key, method } in refused {
            if method == Method::Options {
                self.question_answered(key, None, cx);
            } else {
                self.observe(cx, |observer| observer.failed(key, FAILED, now));
            }
        }
    }

    /// Continues the look-up, message or call that has waited for a manager. `answer` is `None` if every manager has refused.
    fn question_answered(&mut self, key: Key, answer: Option<&Message>, cx: &mut Context) {
        if let Some(lookup) = self.locator.take(key) {
            self.located(lookup, answer.and_then(Onward::of), cx);
        } else if self.awaits_recipient(key) {
            self.finish_message(key, answer, cx);
        } else {
            self.call_decided(key, answer.map_or(CallDecision::RING, CallDecision::of), cx);
        }
    }
}

/// Lets the reports of bindings wait like the REGISTERs that they follow. After a power failure a PBX accepts thousands at once, and the
/// calls of all customers would wait behind them at the managers. A vouch takes no turn: the requests of its phone wait only 2 s for it.
fn priority_of(change: &ObservedChange, user: &PresentityKey) -> RequestPriority {
    let (ObservedChange::Binding { phone, vouch: None, .. } | ObservedChange::Finding { phone, .. }) = change
    else {
        return RequestPriority::New;
    };
    RequestPriority::InTurn(BurstRequest {
        domain: placement::hash(user.domain().as_bytes()),
        source: ThrottledSource::of(phone),
        method: BurstMethod::Register,
        credentials: HasCredentials::Present,
    })
}
