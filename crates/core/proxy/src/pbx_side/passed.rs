//! SUBSCRIBEs for names that are no account, such as parking slots, which the managers pass to the upstream.
//!
//! The phone has answered the challenge of the managers by then, and now meets that of the upstream:
//!
//! * The upstream does not get the credentials for the managers, because it would count them as a wrong password.
//! * Its challenge is marked as stale (RFC 7616 section 3.3), because phones give up after a second one of the same realm.
//! * The next SUBSCRIBE goes to the upstream at once, because the managers would challenge its nonce.
//!
//! If the upstream does not know the name either, the managers serve it: a PBX may publish for it later.

use std::time::Duration;

use bytes::Bytes;
use limits::Cache;
use placement::timeouts;
use sip::digest::Credentials;
use sip::transaction::TRANSACTION_LIFETIME;
use sip::{Edit, Instant, Message, Method, Name};

use super::{Context, PbxSide};
use crate::forward;
use crate::local_addresses::Flow;
use crate::pending_requests::Relayed;
use crate::presence_side::SenderAuthentication;

/// By the hash of Call-ID and From tag.
pub(super) struct PassedSubscriptions(Cache<u64, Passed>);

struct Passed {
    until: Instant,
    /// The CSeq of the request that the managers passed, and its credentials for them.
    cseq: Option<u32>,
    credentials: Vec<String>,
    /// The last request that the upstream got.
    last: Relayed,
}

/// Longer than two transactions.
const LIFETIME: Duration = timeouts::above(Duration::from_secs(70), TRANSACTION_LIFETIME.saturating_mul(2));
/// Beyond that the oldest is removed, and its phone gets another challenge of the managers.
const MAX_PASSED: usize = 4_096;
const CREDENTIALS: [Name; 2] = [Name::Authorization, Name::ProxyAuthorization];

impl PassedSubscriptions {
    pub fn new() -> PassedSubscriptions {
        PassedSubscriptions(Cache::new(MAX_PASSED))
    }

    fn get(&mut self, message: &Message, now: Instant) -> Option<&mut Passed> {
        if self.0.is_empty() || message.method() != Method::Subscribe {
            return None;
        }
        self.0.get(&key(message)).filter(|passed| now < passed.until)
    }
}

impl PbxSide {
    /// Sends a SUBSCRIBE to the upstream after a manager has authenticated it.
    pub(super) fn pass_subscription(&mut self, request: &Message, from: &Flow, cx: &mut Context) {
        let lines = CREDENTIALS.into_iter().flat_map(|name| request.headers(name));
        // The managers challenge a phone with a vouch in the realm of its PBX.
        let may_have_vouch = self.flow_parameter(request, from, cx.presence).is_some();
        let own = lines.filter(|line| {
            may_have_vouch || Credentials::parse(line).is_some_and(|one| cx.presence.local.serves(&one.realm))
        });
        let credentials = own.map(|line| String::from_utf8_lossy(line).into_owned()).collect();
        let last = Relayed { request: request.clone(), from: *from };
        self.passed.0.insert(
            key(request),
            Passed { until: cx.now + LIFETIME, cseq: cseq(request), credentials, last },
        );
        self.passes_again(request, from, cx);
    }

    /// Sends a SUBSCRIBE to the upstream if the managers have passed an earlier one of the same dialog. Returns whether they have.
    pub(super) fn passes_again(&mut self, request: &Message, from: &Flow, cx: &mut Context) -> bool {
        let Some(passed) = self.passed.get(request, cx.now) else { return false };
        let is_first = request.to().is_ok_and(|to| to.tag().is_none());
        if !is_first || passed.last.request.request_uri() != request.request_uri() {
            return false;
        }
        passed.last = Relayed { request: request.clone(), from: *from };
        let is_for_upstream = |line: &&[u8]| passed.credentials.iter().all(|own| own.as_bytes() != *line);
        let edit = CREDENTIALS.into_iter().fold(Edit::new(request), |edit, name| {
            let kept = request.headers(name).filter(is_for_upstream).map(String::from_utf8_lossy);
            kept.fold(edit.strip(name), |edit, line| edit.append(name, line))
        });
        let (Some(request), Some(upstream)) =
            (cx.presence.parse(edit.finish()), self.upstreams.of_request(request, &cx.presence.local))
        else {
            return false;
        };
        self.request_upstream(upstream, &request, from, cx);
        true
    }

    /// Handles the upstream's response to such a SUBSCRIBE. Returns whether the phone must not get it as it is.
    pub(super) fn answers_passed(&mut self, response: &Message, phone: &Flow, cx: &mut Context) -> bool {
        let Some(passed) = self.passed.get(response, cx.now) else { return false };
        match response.status() {
            Some(401 | 407) if cseq(response) == passed.cseq => cx.respond(phone, stale(response)),
            Some(404 | 405 | 489 | 501) if cseq(response) == cseq(&passed.last.request) => {
                let Relayed { request, from } = passed.last.clone();
                let edit = CREDENTIALS.into_iter().fold(Edit::new(&request), Edit::strip);
                let edit =
                    passed.credentials.iter().fold(edit, |edit, line| edit.append(Name::Authorization, line));
                // The phone's next request may answer a challenge of the managers.
                self.passed.0.remove(&key(response));
                match cx.presence.parse(edit.finish()) {
                    Some(request) => self.hand_back(&request, &from, SenderAuthentication::Unverified, cx),
                    None => cx.respond(phone, forward::without_via(response)),
                }
            }
            _ => return false,
        }
        true
    }
}

fn key(message: &Message) -> u64 {
    let tag = message.from().ok().and_then(|from| from.tag()).unwrap_or_default();
    placement::hash([message.call_id(), tag].join("\n").as_bytes())
}

fn cseq(message: &Message) -> Option<u32> {
    message.cseq().ok().map(|cseq| cseq.number)
}

/// Returns a challenge for the phone, with `stale=true`.
fn stale(response: &Message) -> Bytes {
    let edit = [Name::WwwAuthenticate, Name::ProxyAuthenticate].into_iter().fold(
        Edit::new(response).pop_via(),
        |edit, name| {
            response.headers(name).map(String::from_utf8_lossy).fold(edit.strip(name), |edit, challenge| {
                let others = challenge
                    .split(',')
                    .filter(|part| !part.trim_start().to_ascii_lowercase().starts_with("stale="));
                edit.append(name, others.chain(["stale=true"]).collect::<Vec<_>>().join(","))
            })
        },
    );
    edit.finish()
}
