//! Detects that no server of the upstream answers. Pure: time is an argument.
//!
//! Any message from any server shows that the upstream works. If none arrives, this proxy sends OPTIONS (RFC 3261 section 11). The
//! upstream counts as silent when `SEVERAL` requests or OPTIONS in a row are unanswered, and the first of them has waited for
//! longer than recent responses took, so a slow upstream is not silent. Some servers never answer OPTIONS: until this one has
//! answered any, unanswered OPTIONS do not count for an upstream that worked before.
//!
//! A closed port is detected earlier, by an ICMP message. A firewall may send that for a working server, so it counts only if the
//! port was open while the server answered.
//!
//! A server that challenges OPTIONS may log each as a failed log-in, as Asterisk does, and fail2ban then bans the address of all phones.
//! Such a server is probed by a CANCEL that matches no transaction: it must not be challenged (RFC 3261 section 22.1), and gets 481
//! (section 9.2) before the sender is looked up. Other servers get OPTIONS, because proxies drop such a CANCEL.

use std::time::Duration;

use sip::{Instant, Method};

use crate::settings::ProxyTimings;

#[derive(Default)]
pub struct UpstreamHealth {
    timings: ProxyTimings,
    received_at: Instant,
    /// Whether any message was received.
    was_there: bool,
    /// When the first unanswered message was sent.
    asked_at: Option<Instant>,
    /// Requests and OPTIONS since the last received message.
    requests: u32,
    probes: u32,
    probed_at: Instant,
    has_probed: bool,
    manner: ProbeManner,
    /// Whether the upstream answers OPTIONS, if known.
    answers_probes: Option<bool>,
    /// Consecutive checks that found the port closed, and the time of the last check.
    closed: u32,
    checked_at: Instant,
    /// Whether a check found the port open since the upstream answered.
    was_open: bool,
    /// The duration of the last response.
    took: Duration,
    silent_since: Option<Instant>,
}

/// A message from the upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpstreamMessage {
    /// The response to a probe of this proxy.
    Probe {
        method: Method,
        status: u16,
    },
    Message,
}

/// How an upstream can be probed without being taken for an attacker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ProbeManner {
    #[default]
    Options,
    /// The upstream has refused the sender of a probe. Until `pause_ends_at` it gets OPTIONS only while a request or OPTIONS wait.
    Challenged {
        pause_ends_at: Instant,
        has_tried_cancel: bool,
    },
    Cancel,
}

/// Allows four refused probes in ten minutes. fail2ban bans at five by default.
const PAUSE_AFTER_CHALLENGE: Duration = Duration::from_secs(155);

/// Unanswered messages in a row before the upstream counts as silent.
const SEVERAL: u32 = 3;

impl UpstreamHealth {
    pub fn new(timings: ProxyTimings) -> UpstreamHealth {
        UpstreamHealth { timings, ..UpstreamHealth::default() }
    }

    /// Returns since when the upstream has been silent, if it is.
    pub fn silent_since(&self) -> Option<Instant> {
        self.silent_since
    }

    /// Returns the number of requests since the last received message.
    pub fn unanswered_requests(&self) -> u32 {
        self.requests
    }

    /// Returns whether a request or a probe was sent since the last received message.
    pub fn is_asked(&self) -> bool {
        self.asked_at.is_some()
    }

    /// Records a new request to the upstream.
    pub fn asked(&mut self, now: Instant) {
        self.asked_at.get_or_insert(now);
        self.requests += 1;
    }

    /// Records a message. Returns the duration of the silence that it ended.
    pub fn received(&mut self, what: UpstreamMessage, now: Instant) -> Option<Duration> {
        match what {
            UpstreamMessage::Probe { method, status } => {
                self.answers_probes = Some(true);
                self.manner = match (method, status) {
                    (_, 401 | 403 | 407) => ProbeManner::Challenged {
                        pause_ends_at: now + PAUSE_AFTER_CHALLENGE,
                        has_tried_cancel: method == Method::Cancel,
                    },
                    (Method::Cancel, _) => ProbeManner::Cancel,
                    _ => ProbeManner::Options,
                };
            }
            // The server may have been replaced by one that drops the CANCEL, and would count as silent whenever it is idle.
            UpstreamMessage::Message if self.probes >= SEVERAL && self.manner == ProbeManner::Cancel => {
                self.manner = ProbeManner::Options;
                self.has_probed = false;
            }
            UpstreamMessage::Message if self.probes >= SEVERAL && self.answers_probes != Some(true) => {
                self.answers_probes = Some(false);
            }
            UpstreamMessage::Message => {}
        }
        if let Some(asked_at) = self.asked_at.take() {
            self.took = now - asked_at;
        }
        (self.received_at, self.was_there, self.requests, self.probes, self.closed) = (now, true, 0, 0, 0);
        self.silent_since.take().map(|since| now - since)
    }

    /// Discards the unanswered messages, because this proxy cannot send. Returns whether the upstream counted as silent.
    pub fn suspend(&mut self) -> bool {
        self.asked_at = None;
        self.requests = 0;
        self.probes = 0;
        self.closed = 0;
        self.silent_since.take().is_some()
    }

    /// Returns the time from which waiting requests may be refused, if the upstream is silent; 0 if its port is closed.
    pub fn refuses_since(&self) -> Option<Instant> {
        self.silent_since.map(|since| if self.is_closed() { Instant(0) } else { since })
    }

    /// Returns whether to check the port now, and records the check.
    pub fn is_check_due(&mut self, now: Instant) -> bool {
        let (waited, pause) = (self.asked_at.map(|asked_at| now - asked_at), self.timings.upstream_probe / 4);
        let is_due = match waited {
            Some(waited) if waited >= pause => now - self.checked_at >= pause,
            _ => self.was_there && !self.was_open && now - self.checked_at >= self.timings.upstream_idle,
        };
        if is_due {
            self.checked_at = now;
        }
        is_due
    }

    /// Records the result of the previous check.
    pub fn checked(&mut self, is_closed: Option<bool>) {
        match is_closed {
            Some(true) => self.closed += 1,
            Some(false) => (self.closed, self.was_open) = (0, self.was_there),
            None => {}
        }
    }

    fn is_closed(&self) -> bool {
        self.closed >= SEVERAL && (self.was_open || !self.was_there)
    }

    /// Returns whether the upstream has refused the sender of OPTIONS.
    pub fn challenges_options(&self) -> bool {
        self.manner != ProbeManner::Options
    }

    /// Returns the method of the probe to send now, if one is due, and records it. `waits`: a request waits for a response.
    pub fn poll_probe(&mut self, waits: bool, now: Instant) -> Option<Method> {
        match self.manner {
            ProbeManner::Challenged { pause_ends_at, has_tried_cancel: false } if pause_ends_at <= now => {
                self.manner = ProbeManner::Challenged {
                    pause_ends_at: now + PAUSE_AFTER_CHALLENGE,
                    has_tried_cancel: true,
                };
                // This trial is not recorded, because a working server may drop it.
                Some(Method::Cancel)
            }
            ProbeManner::Challenged { pause_ends_at, .. }
                if now < pause_ends_at && !waits && self.asked_at.is_none() =>
            {
                None
            }
            ProbeManner::Cancel => self.is_probe_due(waits, now).then_some(Method::Cancel),
            _ => self.is_probe_due(waits, now).then_some(Method::Options),
        }
    }

    fn is_probe_due(&mut self, waits: bool, now: Instant) -> bool {
        let (since, pause) = match self.asked_at {
            Some(asked_at) => (asked_at, self.timings.upstream_probe),
            None if waits => (self.received_at, self.timings.upstream_probe),
            // A busy upstream gets one probe too. Otherwise its first hang would fill its queue with OPTIONS that it counts as attacks.
            None if !self.has_probed => (self.probed_at, self.timings.upstream_idle),
            None => (self.received_at, self.timings.upstream_idle),
        };
        let is_due = now - since >= pause && now - self.probed_at >= pause;
        // An upstream that ignores OPTIONS gets them only while it is silent: it may have been replaced.
        if !is_due || (self.answers_probes == Some(false) && self.silent_since.is_none()) {
            return false;
        }
        if self.do_probes_count() {
            self.asked_at.get_or_insert(now);
        }
        self.probes += 1;
        self.has_probed = true;
        self.probed_at = now;
        true
    }

    fn do_probes_count(&self) -> bool {
        self.answers_probes.unwrap_or(!self.was_there || self.requests > 0)
    }

    /// Returns whether the upstream has just become silent.
    pub fn falls_silent(&mut self, now: Instant) -> bool {
        let Some(asked_at) = self.asked_at.filter(|_| self.silent_since.is_none()) else { return false };
        let probes = if self.do_probes_count() { self.probes } else { 0 };
        let response_timeout = self.timings.upstream_timeout.max(self.took * 2);
        let is_mute = self.requests + probes >= SEVERAL && now - asked_at >= response_timeout;
        if !is_mute && !self.is_closed() {
            return false;
        }
        self.silent_since = Some(now);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ACCEPTED: UpstreamMessage = UpstreamMessage::Probe { method: Method::Options, status: 200 };

    /// The events of a simulation, in seconds from its start.
    struct Run {
        health: UpstreamHealth,
        silent_at: Vec<u64>,
        probes: Vec<u64>,
    }

    /// Sends requests at these seconds; `answers` returns the delay of the response to a message, if it gets one.
    fn run(requests: &[u64], answers: impl Fn(UpstreamMessage) -> Option<u64>, until: u64) -> Run {
        let mut health = UpstreamHealth::default();
        let (mut silent_at, mut probes, mut due) =
            (Vec::new(), Vec::new(), Vec::<(u64, UpstreamMessage)>::new());
        let mut waiting = 0;
        for second in 0..until {
            let now = Instant(second * 1_000);
            for (_, what) in due.extract_if(.., |(at, _)| *at == second) {
                health.received(what, now);
                waiting -= u32::from(what == UpstreamMessage::Message);
            }
            if requests.contains(&second) {
                health.asked(now);
                waiting += 1;
                due.extend(
                    answers(UpstreamMessage::Message).map(|after| (second + after, UpstreamMessage::Message)),
                );
            }
            if health.poll_probe(waiting > 0, now).is_some() {
                probes.push(second);
                due.extend(answers(ACCEPTED).map(|after| (second + after, ACCEPTED)));
            }
            if health.falls_silent(now) {
                silent_at.push(second);
            }
        }
        Run { health, silent_at, probes }
    }

    #[test]
    fn an_upstream_without_responses_is_silent_after_eight_seconds() {
        let dead = run(&[100], |_| None, 150);

        assert_eq!(dead.silent_at, [18], "OPTIONS detect it before a request has to wait");
        assert_eq!(run(&[0], |_| None, 30).silent_at, [8]);
        assert_eq!(run(&[0], |_| None, 7).probes, [2, 4, 6]);
    }

    #[test]
    fn a_slow_upstream_is_not_silent() {
        let requests: Vec<_> = (0..600).step_by(7).collect();

        for slow in [5, 7] {
            assert_eq!(run(&requests, |_| Some(slow), 600).silent_at, [0; 0], "{slow} s");
        }
        let very_slow = run(&requests, |_| Some(15), 600);
        assert_eq!(very_slow.silent_at, [8], "the first response shows that it is slow");
        assert_eq!(very_slow.health.silent_since(), None);
    }

    #[test]
    fn unanswered_options_do_not_count_if_the_upstream_answers_only_requests() {
        let answers = |what| (what == UpstreamMessage::Message).then_some(1);
        let requests: Vec<_> = (0..600).step_by(60).collect();

        let run = run(&requests, answers, 600);

        assert_eq!(run.silent_at, [0; 0]);
        assert_eq!(run.probes, [10, 20, 30, 40, 50], "then its first response shows that it ignores them");
    }

    #[test]
    fn a_closed_port_is_detected_after_two_seconds_but_not_for_a_restart_or_a_firewall() {
        // The upstream answers the first request after 1 s, and the second, after 60 s, never.
        let silent_after = |answers: bool, is_closed: fn(u64) -> bool| {
            let mut health = UpstreamHealth::default();
            (0..65_000).step_by(100).find(|now| {
                match now {
                    0 if answers => health.asked(Instant(0)),
                    1000 if answers => _ = health.received(UpstreamMessage::Message, Instant(1000)),
                    60_000 => health.asked(Instant(60_000)),
                    _ => {}
                }
                if health.is_check_due(Instant(*now)) {
                    health.checked(Some(is_closed(*now)));
                }
                health.falls_silent(Instant(*now))
            })
        };

        assert_eq!(silent_after(false, |_| true), Some(61_500));
        assert_eq!(silent_after(true, |now| now > 60_000), Some(61_500));
        assert_eq!(silent_after(true, |now| now > 60_000 && now < 61_500), None, "it was restarted");
        assert_eq!(
            silent_after(true, |_| true),
            None,
            "a firewall, which also closed the port while the upstream answered"
        );
    }

    #[test]
    fn an_upstream_that_challenges_options_is_probed_by_cancel_or_else_seldom() {
        for (to_cancel, refusals, cancels) in [(Some(481), 1, 44), (None, 2, 2), (Some(401), 4, 2)] {
            let mut health = UpstreamHealth::default();
            let mut probes = Vec::new();

            for now in (0..600).map(|second| Instant(second * 1_000)) {
                if let Some(method) = health.poll_probe(false, now) {
                    let status = if method == Method::Cancel { to_cancel } else { Some(401) };
                    probes.push((method, status));
                    if let Some(status) = status {
                        health.received(UpstreamMessage::Probe { method, status }, now);
                    }
                }
                assert!(!health.falls_silent(now), "{to_cancel:?}");
            }

            assert_eq!(probes.iter().filter(|(_, status)| *status == Some(401)).count(), refusals);
            assert_eq!(probes.iter().filter(|(method, _)| *method == Method::Cancel).count(), cancels);
        }
    }

    #[test]
    fn a_request_without_a_response_is_followed_by_probes_also_after_a_challenge() {
        for (method, status) in [(Method::Options, 401), (Method::Cancel, 481)] {
            let mut health = UpstreamHealth::default();
            health.received(UpstreamMessage::Probe { method, status }, Instant(0));

            health.asked(Instant(1_000));

            for now in [3_000, 5_000] {
                assert_eq!(health.poll_probe(true, Instant(now)), Some(method));
            }
            assert!(health.falls_silent(Instant(9_000)));
        }
    }

    #[test]
    fn the_first_message_ends_the_silence() {
        let mut dead = run(&[0], |_| None, 30).health;

        assert_eq!(dead.received(ACCEPTED, Instant(40_000)), Some(Duration::from_secs(32)));
        assert_eq!(dead.received(UpstreamMessage::Message, Instant(40_000)), None);
    }
}
