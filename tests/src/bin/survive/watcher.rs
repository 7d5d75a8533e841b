//! A watching phone: one dialog for the whole run, and the newest state received in it (RFC 6665).

use bytes::Bytes;
use sip::header::Substate;
use sip::{Addressing, Instant, Message, Name};

use crate::publisher::state_in;
use crate::report::Tally;
use crate::request::{Identity, Schedule, Via};

pub struct Watcher {
    /// The index of its presentity's publisher.
    pub presentity: usize,
    uri: String,
    identity: Identity,
    dialog: Option<Dialog>,
    /// The last accepted NOTIFY.
    last: Option<Last>,
    /// The number of the last received state.
    pub seen: u64,
    /// For a SUBSCRIBE: the first of the dialog, or a refresh.
    pub schedule: Schedule,
    /// The server ended the dialog or answered 481.
    pub lost: bool,
}

struct Dialog {
    routes: Vec<String>,
    target: String,
}

struct Last {
    cseq: u32,
    branch: String,
}

/// How a watcher handles a NOTIFY.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notified {
    Accepted,
    /// A retransmission of the last accepted one.
    Repeat,
    /// Its CSeq is not above that of the last accepted one (RFC 3261 section 12.2.2).
    Stale,
    /// It belongs to no dialog of a phone.
    UnknownDialog,
}

impl Notified {
    pub fn status(self) -> u16 {
        match self {
            Notified::Accepted | Notified::Repeat => 200,
            Notified::Stale => 500,
            Notified::UnknownDialog => 481,
        }
    }
}

impl Watcher {
    pub fn new(name: &str, domain: &str, salt: &str, presentity: usize, uri: &str) -> Watcher {
        Watcher {
            presentity,
            uri: uri.to_owned(),
            identity: Identity::new(name, domain, salt, uri),
            dialog: None,
            last: None,
            seen: 0,
            schedule: Schedule::default(),
            lost: false,
        }
    }

    pub fn call_id(&self) -> &str {
        &self.identity.call_id
    }

    pub fn request(&mut self, via: &Via) -> Bytes {
        self.schedule.begin();
        let addressing = match &self.dialog {
            Some(dialog) => Addressing::new(&dialog.target, &dialog.routes),
            None => Addressing::new(&self.uri, &[]),
        };
        let mut request = self.identity.next("SUBSCRIBE", &addressing.request_uri, via);
        for route in &addressing.routes {
            request = request.header(Name::Route, route);
        }
        request.header(Name::Contact, format_args!("<sip:{}>", via.me)).finish()
    }

    /// Handles the final answer; `None` after Timer F.
    pub fn answered(&mut self, answer: Option<&Message>, now: Instant, tally: &mut Tally) {
        let mut next = None;
        match (answer.and_then(Message::status), answer) {
            (Some(200), Some(answer)) => {
                tally.subscribed += 1;
                self.keep_dialog(answer);
            }
            (Some(481), _) => {
                tally.record_failure("SUBSCRIBE", answer);
                self.lost = true;
            }
            _ => next = Some(now + tally.record_failure("SUBSCRIBE", answer)),
        }
        self.schedule.end(next);
    }

    fn keep_dialog(&mut self, answer: &Message) {
        let text = |value: &[u8]| String::from_utf8_lossy(value).into_owned();
        self.identity.to = answer.header(Name::To).map(text).unwrap_or_default();
        // The first answer sets the route set (RFC 3261 section 12.1.2); the target may change.
        let mut routes: Vec<_> = answer.values(Name::RecordRoute).map(text).collect();
        routes.reverse();
        let target = answer.contact().ok().flatten().map(|contact| contact.uri.to_owned());
        let dialog = self.dialog.get_or_insert(Dialog { routes, target: self.uri.clone() });
        dialog.target = target.unwrap_or_else(|| dialog.target.clone());
    }

    pub fn notified(&mut self, notify: &Message) -> Notified {
        let branch = notify.via().ok().and_then(|via| via.branch).unwrap_or_default();
        let (Ok(cseq), Ok(from), Ok(to)) = (notify.cseq(), notify.from(), notify.to()) else {
            return Notified::UnknownDialog;
        };
        let ours = self.dialog.is_none()
            || self.identity.to.ends_with(&format!(";tag={}", from.tag().unwrap_or("")));
        if !ours || to.tag() != Some(&self.identity.from_tag) {
            return Notified::UnknownDialog;
        }
        match &self.last {
            Some(last) if last.cseq == cseq.number && last.branch == branch => return Notified::Repeat,
            Some(last) if last.cseq >= cseq.number => return Notified::Stale,
            _ => self.last = Some(Last { cseq: cseq.number, branch: branch.to_owned() }),
        }
        let state = notify.subscription_state().ok().flatten();
        self.lost |= state.is_none_or(|state| state.state == Substate::Terminated);
        Notified::Accepted
    }

    /// Stores the state of an accepted NOTIFY. Returns false if it is older than the last one.
    pub fn update(&mut self, notify: &Message) -> bool {
        let (before, state) = (self.seen, state_in(&notify.body()));
        self.seen = state;
        state >= before
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn watcher() -> Watcher {
        let mut watcher = Watcher::new("w", "vedette.test", "1", 0, "sip:p@vedette.test");
        let answer = "SIP/2.0 200 OK\r\nRecord-Route: <sip:inner;lr>, <sip:outer;lr>\r\nTo: <sip:p@vedette.test>;tag=p\r\n\
                      Contact: <sip:server>\r\nCSeq: 1 SUBSCRIBE\r\n\r\n";
        watcher.answered(Some(&parse(answer.to_owned())), Instant(0), &mut Tally::default());
        watcher
    }

    fn notify(cseq: u32, branch: &str, from_tag: &str, state: u64) -> Message {
        parse(format!(
            "NOTIFY sip:w SIP/2.0\r\nVia: SIP/2.0/UDP s;branch={branch}\r\nFrom: <sip:p@vedette.test>;tag={from_tag}\r\n\
             To: <sip:w@vedette.test>;tag=tw\r\nCSeq: {cseq} NOTIFY\r\nSubscription-State: active;expires=9\r\n\r\n\
             <note>state-{state}</note>"
        ))
    }

    fn parse(text: String) -> Message {
        Message::parse(text.into(), &sip::MessageLimits::default()).unwrap()
    }

    #[test]
    fn a_notify_with_a_lower_cseq_is_refused_and_a_repeat_gets_the_same_answer() {
        let mut watcher = watcher();

        assert_eq!(watcher.notified(&notify(4097, "a", "p", 1)), Notified::Accepted);
        assert_eq!(watcher.notified(&notify(4097, "a", "p", 1)), Notified::Repeat);
        assert_eq!(watcher.notified(&notify(4097, "b", "p", 1)), Notified::Stale);
        assert_eq!(watcher.notified(&notify(4096, "c", "p", 1)), Notified::Stale);
        assert_eq!(watcher.notified(&notify(8193, "d", "p", 1)), Notified::Accepted);
        assert_eq!(watcher.notified(&notify(8194, "e", "q", 1)), Notified::UnknownDialog);
    }

    #[test]
    fn a_document_older_than_the_last_one_is_detected() {
        let mut watcher = watcher();

        assert!(watcher.update(&notify(1, "a", "p", 7)) && watcher.update(&notify(2, "b", "p", 7)));
        assert!(!watcher.update(&notify(3, "c", "p", 6)));
    }

    #[test]
    fn a_refresh_follows_the_record_routes_in_reverse() {
        let me = "127.0.0.1:5062".parse().unwrap();

        let refresh = watcher().request(&Via { transport: "UDP", me, branch: "z9hG4bK1".into() });

        let refresh = parse(String::from_utf8(refresh.to_vec()).unwrap());
        let routes: Vec<_> = refresh.values(Name::Route).collect();
        assert_eq!(routes, [&b"<sip:outer;lr>"[..], b"<sip:inner;lr>"]);
        assert_eq!((refresh.request_uri(), refresh.to().unwrap().tag()), ("sip:server", Some("p")));
    }
}
