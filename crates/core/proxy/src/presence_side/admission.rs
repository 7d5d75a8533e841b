//! Applies the limits of [`crate::throttle`] to each source, and answers or drops what exceeds them. Answers the OPTIONS of load balancers,
//! and the keep-alives of phones that are SIP requests.

use std::time::Duration;

use presence::package;
use sip::{Instant, Message, Method, ResponseWriter, Uri};

use super::PresenceSide;
use crate::branch;
use crate::local_addresses::Flow;
use crate::network::{Network, ProxyEvent};
use crate::refusal::ProxyRefusal;
use crate::throttle::{Admission, Excess, HasCredentials, ThrottledSource};

impl PresenceSide {
    /// Limits the requests per second of each source, authenticated or not.
    pub fn check_rate(&mut self, from: &Flow, now: Instant) -> Admission {
        // All phones behind a trusted peer have its address, and would share one limit.
        if self.forwarder.is_trusted(from.remote.ip()) {
            return Admission::Pass;
        }
        self.throttle.check_rate(ThrottledSource::of(from), now)
    }

    /// Returns whether the source has had few enough refusals to send this request; answers or drops the request if not.
    pub fn check_source(
        &mut self,
        request: &Message,
        from: &Flow,
        now: Instant,
        network: &mut dyn Network,
    ) -> bool {
        let admission = self.check_refusals(request, from, now);
        self.enforce(request, from, admission, Excess::Refusals, network)
    }

    /// Returns whether `admission` lets the request pass; answers or drops the request if not.
    pub fn enforce(
        &self,
        request: &Message,
        from: &Flow,
        admission: Admission,
        excess: Excess,
        network: &mut dyn Network,
    ) -> bool {
        if admission == Admission::Pass {
            return true;
        }
        // Always answer over a connection. The phone does not retransmit there, so it would wait until its time-out; and the address cannot
        // be forged, so the response cannot flood another host.
        let is_answered = admission == Admission::Refuse || from.connection != 0;
        network.note(ProxyEvent::Throttled { excess, is_answered });
        if is_answered {
            // Spread the Retry-After. Otherwise phones that were refused together would come back together, and be refused again.
            let wait = self.settings.timings.retry_after.as_secs();
            let spread = placement::hash(request.call_id().as_bytes()) % (wait + 1);
            let wait = Duration::from_secs(wait + spread);
            let refusal =
                ProxyRefusal::Throttled { reason: excess.reason(), setting: excess.setting(), wait };
            self.refuse(request, from, refusal, network);
        } else {
            network.note(ProxyEvent::Unanswered { request, cause: excess.reason() });
        }
        false
    }

    /// Returns whether a request is an OPTIONS for this dispatcher itself, as a load balancer sends it: outside a dialog, and for an address
    /// that the dispatcher advertises or listens at.
    pub fn is_probe(&self, request: &Message, network: &dyn Network) -> bool {
        if request.method() != Method::Options {
            return false;
        }
        let Ok(target) = Uri::parse(request.request_uri()) else { return false };
        // An OPTIONS for a domain asks about the service, as that of a phone does. An OPTIONS within a dialog asks about the dialog.
        let is_domain = target.socket_addr().is_none() && self.local.serves(target.host);
        let is_outside_dialog = request.checked().is_ok_and(|checked| checked.to.tag().is_none());
        if target.user.is_some() || is_domain || !is_outside_dialog {
            return false;
        }
        if self.local.is_local(&target) {
            return true;
        }
        // A PBX on this host may have the host's address as its domain. Only a port tells a ping from an OPTIONS for that domain.
        if target.port.is_none() && self.local.serves(self.local.domain_named(target.host)) {
            return false;
        }
        // All dispatchers behind a balancer advertise its address, so the ping of one dispatcher names the address of its socket.
        target.socket_addr().is_some_and(|address| network.listens_at(address))
    }

    /// Answers a probe by the readiness alone (RFC 3261 section 11.2). The refusal or silence of a manager would contradict `/readyz`.
    pub fn answer_probe(&self, options: &Message, from: &Flow, now: Instant, network: &mut dyn Network) {
        if self.readiness.check(now).is_err() {
            return self.refuse(options, from, self.unavailable(), network);
        }
        self.reply(options, from, 200, network, |noted| {
            let tag = branch::to_tag(noted);
            let response = ResponseWriter::new(noted, 200)
                .to_tag(&tag)
                .header("Allow", package::ALLOW)
                .header("Allow-Events", package::allow_events())
                .header("Accept", package::accept())
                .header("Supported", "gruu");
            Some(response.finish())
        });
    }

    /// Answers a request for which [`is_keep_alive`] holds. A manager would refuse it, and those refusals would push the real ones out of
    /// its log.
    pub fn answer_keep_alive(&self, request: &Message, from: &Flow, network: &mut dyn Network) {
        self.reply(request, from, 200, network, |noted| {
            Some(ResponseWriter::new(noted, 200).to_tag(&branch::to_tag(noted)).finish())
        });
    }

    /// Limits the refused requests of each source.
    fn check_refusals(&mut self, request: &Message, from: &Flow, now: Instant) -> Admission {
        if self.forwarder.is_trusted(from.remote.ip()) {
            return Admission::Pass;
        }
        let credentials = HasCredentials::of(request);
        let admission =
            self.throttle.check_refusals(ThrottledSource::of(from), request.method(), credentials, now);
        // A request within a dialog passes, or wrong passwords from its address would end a subscription that runs. Any sender can write a
        // To-tag, so the signed flow token in the Route decides. Verifying the token is slow, so that comes last.
        match admission {
            Admission::Refuse | Admission::Drop if self.forwarder.is_in_dialog(request) => Admission::Pass,
            _ => admission,
        }
    }
}

/// Returns whether a request only keeps a NAT open: the NOTIFY of Cisco's phones, or a PING (draft-fwmiller-ping).
pub(crate) fn is_keep_alive(request: &Message) -> bool {
    let has_form = match request.method() {
        Method::Notify => {
            // No RFC defines this event, so its spelling is the maker's choice.
            let event = request.event().ok().flatten();
            event.is_some_and(|event| event.package.eq_ignore_ascii_case("keep-alive"))
        }
        Method::Other => request.method_text() == "PING",
        _ => false,
    };
    has_form && request.checked().is_ok()
}
