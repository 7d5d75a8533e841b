//! A publishing phone: each PUBLISH has the entity-tag of the last 200 in SIP-If-Match (RFC 3903).

use bytes::Bytes;
use sip::{Instant, Message, Name};

use crate::report::Tally;
use crate::request::{Identity, Schedule, Via};

pub struct Publisher {
    pub uri: String,
    identity: Identity,
    /// The entity-tag of the last 200.
    pub tag: Option<String>,
    /// The number of the last state sent.
    pub sent: u64,
    /// The number of the last state answered 200.
    pub confirmed: u64,
    pub schedule: Schedule,
    /// The last state was refused or not answered, and is sent again.
    retrying: bool,
    /// A PUBLISH with `tag` was not answered, so the tag may have been replaced.
    unsure: bool,
}

impl Publisher {
    pub fn new(name: &str, domain: &str, salt: &str) -> Publisher {
        let uri = format!("sip:{name}@{domain}");
        Publisher {
            identity: Identity::new(name, domain, salt, &uri),
            uri,
            tag: None,
            sent: 0,
            confirmed: 0,
            schedule: Schedule::default(),
            retrying: false,
            unsure: false,
        }
    }

    /// Publishes a new state at `due`, unless one is being repeated.
    pub fn plan(&mut self, due: Instant) {
        if !self.retrying {
            self.schedule.due = Some(due);
        }
    }

    /// Stops new states; a state that is being repeated is completed.
    pub fn stop_load(&mut self) {
        if !self.retrying {
            self.schedule.due = None;
        }
    }

    pub fn request(&mut self, via: &Via) -> Bytes {
        if !std::mem::take(&mut self.retrying) {
            self.sent += 1;
        }
        self.schedule.begin();
        let mut request = self.identity.next("PUBLISH", &self.uri, via);
        if let Some(tag) = &self.tag {
            request = request.header(Name::SipIfMatch, tag);
        }
        let document = format!(
            "<?xml version=\"1.0\"?><presence xmlns=\"urn:ietf:params:xml:ns:pidf\" entity=\"{}\"><tuple id=\"t1\">\
             <status><basic>open</basic></status><note>state-{}</note></tuple></presence>",
            self.uri, self.sent,
        );
        request.body("application/pidf+xml", document.as_bytes()).finish()
    }

    /// Handles the final answer; `None` after Timer F.
    pub fn answered(&mut self, answer: Option<&Message>, now: Instant, tally: &mut Tally) {
        let status = answer.and_then(Message::status).unwrap_or_default();
        if let (200, Some(answer)) = (status, answer) {
            tally.published += 1;
            self.tag = answer.text(Name::SipEtag).map(str::to_owned);
            self.confirmed = self.sent;
            self.unsure = false;
            return self.schedule.end(None);
        }
        self.retrying = true;
        let pause = tally.record_failure("PUBLISH", answer);
        self.schedule.end(Some(now + pause));
        match status {
            0 => self.unsure = true,
            412 => {
                if !std::mem::take(&mut self.unsure) {
                    tally.lost_tags += 1;
                }
                self.tag = None;
                self.schedule.due = Some(now);
            }
            _ => {}
        }
    }
}

/// Returns the number of the newest state in a document; 0 if there is none.
pub fn state_in(document: &[u8]) -> u64 {
    let text = String::from_utf8_lossy(document);
    let numbers = text.split("state-").skip(1).map(|rest| {
        let digits: String = rest.chars().take_while(char::is_ascii_digit).collect();
        digits.parse().unwrap_or(0)
    });
    numbers.max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn via() -> Via {
        Via { transport: "UDP", me: "127.0.0.1:5062".parse().unwrap(), branch: "z9hG4bK1".into() }
    }

    fn parse(bytes: Bytes) -> Message {
        Message::parse(bytes, &sip::MessageLimits::default()).unwrap()
    }

    fn answer(line: &str) -> Message {
        parse(Bytes::from(format!("SIP/2.0 {line}\r\n\r\n")))
    }

    fn publisher() -> Publisher {
        let mut publisher = Publisher::new("p", "vedette.test", "1");
        publisher.plan(Instant(0));
        publisher
    }

    #[test]
    fn each_publish_has_the_entity_tag_of_the_one_before() {
        let (mut publisher, mut tally) = (publisher(), Tally::default());

        let first = parse(publisher.request(&via()));
        publisher.answered(Some(&answer("200 OK\r\nSIP-ETag: a")), Instant(0), &mut tally);
        let second = parse(publisher.request(&via()));

        assert_eq!((first.text(Name::SipIfMatch), second.text(Name::SipIfMatch)), (None, Some("a")));
        assert_eq!((state_in(&second.body()), publisher.confirmed, tally.published), (2, 1, 1));
    }

    #[test]
    fn a_publish_answered_503_is_repeated_with_the_same_state_after_retry_after() {
        let (mut publisher, mut tally) = (publisher(), Tally::default());
        publisher.request(&via());

        publisher.answered(Some(&answer("503 Busy\r\nRetry-After: 2")), Instant(0), &mut tally);
        publisher.stop_load();

        assert!(!publisher.schedule.is_due(Instant(1_999)) && publisher.schedule.is_due(Instant(2_000)));
        assert_eq!(state_in(&parse(publisher.request(&via())).body()), 1);
    }

    #[test]
    fn a_412_counts_as_a_lost_tag_unless_the_last_publish_was_unanswered() {
        let (mut publisher, mut tally) = (publisher(), Tally::default());
        publisher.answered(None, Instant(0), &mut tally);

        publisher.answered(Some(&answer("412 Gone")), Instant(0), &mut tally);
        let open = tally.lost_tags;
        publisher.answered(Some(&answer("412 Gone")), Instant(0), &mut tally);

        assert_eq!((open, tally.lost_tags, tally.unanswered), (0, 1, 1));
    }
}
