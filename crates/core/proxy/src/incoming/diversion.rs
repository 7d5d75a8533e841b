//! Who has forwarded a call, and why: Diversion (RFC 5806) and History-Info (RFC 7044), read from an INVITE and written into a 302.
//!
//! Many phones, and some servers, follow a 302 without copying these headers. So the dispatcher also remembers for a moment who has
//! forwarded the last call of each caller. If the chain passes several dispatchers, none of them knows all of it. A loop then shows as the same
//! forward again and again.

use std::time::Duration;

use bytes::Bytes;
use limits::Cache;
use placement::PresentityKey;
use sip::control::DiversionReason;
use sip::{Instant, Message, Name, NameAddr, ResponseWriter, Uri};

use crate::branch::Key;

/// Where a call has been.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CallHistory {
    /// URIs without parameters.
    pub visited: Vec<String>,
    /// The call must not be forwarded again.
    pub is_exhausted: bool,
}

/// The addresses that have just forwarded a call, by the hash of its caller.
pub struct RecentForwards(Cache<u64, (Instant, Vec<String>)>);

/// The last forward of the calls from one caller to one phone, by [`super::Request::parties`].
pub struct RepeatedForwards(Cache<u64, RepeatedForward>);

struct RepeatedForward {
    /// The 302 to one INVITE may be sent several times.
    invite: Key,
    target: String,
    /// How often the same forward may follow before it counts as a loop.
    repeats_left: u8,
    until: Instant,
}

/// How often a forward may repeat at once. A caller who dials again looks like a call that has returned, and must be forwarded.
const MAX_REPEATS: u8 = 2;
/// The same for an unanswered call, which returns only after other phones have rung, within `ROUND_OF_RINGING`.
const MAX_UNANSWERED_REPEATS: u8 = 4;
const ROUND_OF_RINGING: Duration = Duration::from_secs(120);
/// A call is forwarded this often at most.
const MAX_FORWARDS: usize = 5;
/// Entries of each header that are read or copied.
const MAX_ENTRIES: usize = 8;
/// The longest URI that is read, in bytes.
const MAX_URI: usize = 256;
/// The time in which a caller follows a 302.
const FOLLOWS: Duration = Duration::from_secs(3);
const MAX_CALLERS: usize = 4_096;

impl CallHistory {
    /// Reads the INVITE for a phone of `user`.
    pub fn of(invite: &Message, user: &PresentityKey) -> CallHistory {
        let read =
            |name| invite.values(name).filter_map(NameAddr::parse).take(MAX_ENTRIES).collect::<Vec<_>>();
        let (diversions, mut targets) = (read(Name::Diversion), read(Name::HistoryInfo));
        let counter = |entry: &NameAddr<'_>| {
            entry.param("counter").flatten().and_then(|counter| counter.parse::<u8>().ok())
        };
        let counted: usize = diversions.iter().map(|entry| usize::from(counter(entry).unwrap_or(1))).sum();
        let caused = targets.iter().filter(|entry| entry.uri.contains(";cause=")).count();
        let has_returned = diversions.iter().any(|entry| PresentityKey::of(entry.uri).as_ref() == Some(user));
        // The last entry is the present target.
        targets.pop();
        let visited = diversions.iter().chain(&targets).filter_map(|entry| address(entry.uri)).collect();
        CallHistory { visited, is_exhausted: has_returned || counted.max(caused) >= MAX_FORWARDS }
    }
}

impl RecentForwards {
    pub fn new() -> RecentForwards {
        RecentForwards(Cache::new(MAX_CALLERS))
    }

    /// Records that `user` has forwarded a call with this history.
    pub fn record(&mut self, caller: &str, history: &CallHistory, user: &PresentityKey, now: Instant) {
        let visited = [user.uri()].into_iter().chain(history.visited.iter().cloned()).take(MAX_FORWARDS);
        self.0.insert(placement::hash(caller.as_bytes()), (now + FOLLOWS, visited.collect()));
    }

    /// Adds the addresses that have just forwarded a call of this caller.
    pub fn complete(&self, caller: &str, history: &mut CallHistory, now: Instant) {
        let recent = self.0.peek(&placement::hash(caller.as_bytes())).filter(|(until, _)| now < *until);
        for address in recent.into_iter().flat_map(|(_, visited)| visited) {
            if !history.visited.contains(address) {
                history.visited.push(address.clone());
            }
        }
    }
}

impl RepeatedForwards {
    pub fn new() -> RepeatedForwards {
        RepeatedForwards(Cache::new(MAX_CALLERS))
    }

    /// Records that an INVITE between these parties was forwarded.
    pub fn record(&mut self, parties: u64, invite: Key, target: &str, reason: DiversionReason, now: Instant) {
        let (max_repeats, round) = match reason {
            DiversionReason::NoAnswer => (MAX_UNANSWERED_REPEATS, ROUND_OF_RINGING),
            _ => (MAX_REPEATS, FOLLOWS),
        };
        let repeats_left = match self.0.peek(&parties) {
            Some(last) if last.invite == invite => return,
            Some(last) if last.target == target && now < last.until => last.repeats_left.saturating_sub(1),
            _ => max_repeats,
        };
        self.0.insert(
            parties,
            RepeatedForward { invite, target: target.to_owned(), repeats_left, until: now + round },
        );
    }

    /// Returns the target from which a call between these parties keeps returning. The next call is forwarded again.
    pub fn looping_target(&mut self, parties: u64, invite: Key, now: Instant) -> Option<String> {
        self.0
            .peek(&parties)
            .filter(|last| last.repeats_left == 0 && last.invite != invite && now < last.until)?;
        Some(self.0.remove(&parties)?.target)
    }
}

/// Writes the 302 with which `user` forwards a call. It keeps the earlier entries (RFC 5806 section 6.4, RFC 7044 section 8).
pub fn redirection(
    invite: &Message,
    to_tag: &str,
    user: &PresentityKey,
    target: &str,
    reason: DiversionReason,
) -> Bytes {
    let response = ResponseWriter::new(invite, 302)
        .to_tag(to_tag)
        .header(Name::Contact, format_args!("<{target}>"))
        .header(Name::Diversion, format_args!("<{}>;reason={};counter=1", user.uri(), reason.as_str()))
        .copy(Name::Diversion)
        .copy(Name::HistoryInfo);
    let last = invite.values(Name::HistoryInfo).last().and_then(NameAddr::parse);
    let (response, index) = match last.and_then(|entry| Some((entry.uri, entry.param("index")??))) {
        Some((uri, index)) if PresentityKey::of(uri).as_ref() == Some(user) => (response, index.to_owned()),
        last => {
            let index = last.map_or_else(|| "1".to_owned(), |(_, index)| format!("{index}.1"));
            (response.header(Name::HistoryInfo, format_args!("<{}>;index={index}", user.uri())), index)
        }
    };
    response
        .header(
            Name::HistoryInfo,
            format_args!("<{target};cause={}>;index={index}.1;mp={index}", reason.cause()),
        )
        .finish()
}

/// Returns a URI without its parameters and headers.
fn address(text: &str) -> Option<String> {
    Uri::parse(text).ok().filter(|_| text.len() <= MAX_URI)?;
    let host = text.find('@').unwrap_or(0);
    Some(text[..text[host..].find([';', '?']).map_or(text.len(), |end| host + end)].to_owned())
}

#[cfg(test)]
mod tests {
    use sip::MessageLimits;

    use super::*;

    #[test]
    fn both_headers_name_the_addresses_that_a_call_has_visited() {
        let history = history(
            "Diversion: \"C, 1\" <sip:carol@lab.test;user=phone>;reason=no-answer, <tel:+4312>\r\n\
             History-Info: <sip:dave@lab.test?Reason=SIP%3Bcause%3D302>;index=1,<sip:alice@lab.test;cause=302>;index=1.1\r\n",
        );

        assert_eq!(history.visited, ["sip:carol@lab.test", "tel:+4312", "sip:dave@lab.test"]);
        assert!(!history.is_exhausted);
    }

    #[test]
    fn a_call_is_not_forwarded_a_sixth_time_nor_twice_by_one_user() {
        assert!(!history("Diversion: <sip:carol@lab.test>;counter=4\r\n").is_exhausted);
        assert!(
            history("Diversion: <sip:carol@lab.test>;counter=4\r\nDiversion: <sip:dave@lab.test>\r\n")
                .is_exhausted
        );
        assert!(history("Diversion: <sip:alice@lab.test>\r\n").is_exhausted);
    }

    #[test]
    fn a_redirection_names_the_user_and_the_reason_before_the_earlier_forwards() {
        let invite = invite(
            "Diversion: <sip:carol@lab.test>;counter=1\r\nHistory-Info: <sip:carol@lab.test>;index=1\r\n",
        );

        let response = redirection(&invite, "t", &alice(), "sip:200@lab.test", DiversionReason::Busy);

        let response = Message::parse(response, &MessageLimits::default()).unwrap();
        let values = |name| response.values(name).map(String::from_utf8_lossy).collect::<Vec<_>>();
        assert_eq!(
            values(Name::Diversion),
            ["<sip:alice@lab.test>;reason=user-busy;counter=1", "<sip:carol@lab.test>;counter=1"]
        );
        assert_eq!(
            values(Name::HistoryInfo),
            [
                "<sip:carol@lab.test>;index=1",
                "<sip:alice@lab.test>;index=1.1",
                "<sip:200@lab.test;cause=486>;index=1.1.1;mp=1.1"
            ]
        );
    }

    #[test]
    fn a_forward_is_remembered_for_the_next_call_of_the_same_caller() {
        let mut recent = RecentForwards::new();
        recent.record("sip:100@lab.test", &CallHistory::default(), &alice(), Instant(0));
        let visited = |caller, now| {
            let mut history = CallHistory::default();
            recent.complete(caller, &mut history, Instant(now));
            history.visited
        };

        assert_eq!(visited("sip:100@lab.test", 2_999), ["sip:alice@lab.test"]);
        assert!(visited("sip:100@lab.test", 3_000).is_empty() && visited("sip:101@lab.test", 0).is_empty());
    }

    fn history(headers: &str) -> CallHistory {
        CallHistory::of(&invite(headers), &alice())
    }

    fn invite(headers: &str) -> Message {
        Message::parse(format!("INVITE sip:a@h SIP/2.0\r\n{headers}\r\n").into(), &MessageLimits::default())
            .unwrap()
    }

    fn alice() -> PresentityKey {
        PresentityKey::restored("alice@lab.test")
    }
}
