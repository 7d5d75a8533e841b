//! Logs refused SIP requests, so that an operator sees why a phone does not work.
//!
//! At `info` the first refusal of each sender, method and status in 30 s is logged, without URIs; at `debug` every
//! one, with the sender's URI.

use bytes::Bytes;
use sip::control::Unvouched;
use sip::{Message, MessageLimits, Method};
use tls::LogLimit;
use tracing::{Level, debug, enabled, info};

/// By sender, method and status.
static LOGGED: LogLimit<(String, String, u16)> = LogLimit::new();

/// Logs a response if it is a refusal. A challenge (401) is not, and after a 503 the dispatcher tries the next
/// manager.
pub fn log(response: &Bytes) {
    let Some(refusal) = refused(response) else { return };
    let method = &*refusal.method;
    let status = refusal.status;
    let reason = &*refusal.reason;
    let from = &*refusal.from;
    let source = &*refusal.source;
    let call_id = &*refusal.call_id;
    if refusal.is_of_rules {
        if enabled!(Level::DEBUG) {
            debug!(
                status,
                reason,
                called = refusal.to,
                call_id,
                "The status or the rules of a user refuse a call or a message"
            );
        } else if LOGGED.admits((refusal.to.clone(), method.to_owned(), status)) {
            info!(status, call_id, "The status or the rules of a user refuse a call or a message");
        }
    } else if enabled!(Level::DEBUG) {
        debug!(method, status, reason, from, source, call_id, "Refused a request");
    } else if LOGGED.admits((from.to_owned(), method.to_owned(), status)) {
        // The reason of a 480 to a call or a message has the status and the note of a user.
        let is_private = status == 480 && matches!(method, "MESSAGE" | "OPTIONS" | "INVITE");
        let reason = if is_private { "Temporarily Unavailable" } else { reason };
        info!(method, status, reason, source, call_id, "Refused a request");
    }
}

#[derive(Debug, PartialEq)]
struct Refusal {
    method: String,
    status: u16,
    reason: String,
    /// The sender's URI.
    from: String,
    /// The phone's address as seen by the dispatcher.
    source: String,
    call_id: String,
    to: String,
    /// It answers the question of a dispatcher about a call or a message.
    is_of_rules: bool,
}

fn refused(response: &Bytes) -> Option<Refusal> {
    let status: u16 = std::str::from_utf8(response.get(8..11)?).ok()?.parse().ok()?;
    if status < 400 || matches!(status, 401 | 503) {
        return None;
    }
    let first_line = response.split(|byte| *byte == b'\r').next().unwrap_or_default();
    let reason = String::from_utf8_lossy(first_line.get(12..).unwrap_or_default()).into_owned();
    let message = Message::parse(response.clone(), &MessageLimits::default()).ok()?;
    // The dispatcher repeats the request, which usually succeeds once the phone's REGISTER is stored. At a limit it does not.
    if Unvouched::of(&message).is_some()
        && reason != presence_agent::PEOPLE_LIMIT_REASON
        && !enabled!(Level::DEBUG)
    {
        return None;
    }
    // The first Via is the dispatcher's, the second one the phone's.
    let source = message.vias().take(2).last().and_then(Result::ok).map(|via| via.source());
    Some(Refusal {
        method: message.cseq().map(|cseq| cseq.method.to_owned()).unwrap_or_default(),
        status,
        reason,
        from: message.from().map(|from| from.uri.to_owned()).unwrap_or_default(),
        source: source.unwrap_or_default(),
        call_id: message.call_id().to_owned(),
        to: message.to().map(|to| to.uri.to_owned()).unwrap_or_default(),
        is_of_rules: message.method() == Method::Options && message.vias().count() == 1,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(status: &str) -> Bytes {
        let text = format!(
            "SIP/2.0 {status}\nVia: SIP/2.0/TCP 10.0.0.1:7000;branch=z9hG4bKd\n\
             Via: SIP/2.0/UDP 192.168.1.5:5060;branch=z9hG4bKp;received=192.0.2.7;rport=40000\n\
             From: <sip:alice@lab.test>;tag=1\nTo: <sip:alice@lab.test>;tag=2\nCall-ID: c1\nCSeq: 7 REGISTER\n\
             Content-Length: 0\n\n"
        );
        text.replace('\n', "\r\n").into()
    }

    #[test]
    fn a_refusal_has_its_reason_and_the_address_of_the_phone() {
        let refusal = refused(&response("403 Wrong Credentials")).unwrap();

        assert_eq!(
            (&*refusal.method, refusal.status, &*refusal.reason),
            ("REGISTER", 403, "Wrong Credentials")
        );
        assert_eq!((&*refusal.from, &*refusal.source), ("sip:alice@lab.test", "192.0.2.7:40000"));
        assert_eq!((&*refusal.call_id, refusal.is_of_rules), ("c1", false));
    }

    #[test]
    fn the_answer_to_the_question_of_a_dispatcher_is_no_refused_options() {
        let answer =
            "SIP/2.0 480 Away\r\nVia: SIP/2.0/TCP 10.0.0.1:7000;branch=z9hG4bKd\r\nCSeq: 1 OPTIONS\r\n\r\n";

        assert!(refused(&answer.into()).unwrap().is_of_rules);
    }

    #[test]
    fn success_a_challenge_and_a_503_are_not_refusals() {
        for status in ["200 OK", "401 Unauthorized", "503 Service Unavailable"] {
            assert_eq!(refused(&response(status)), None, "{status}");
        }
    }
}
