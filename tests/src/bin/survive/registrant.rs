//! A registering phone (RFC 3261 section 10).
//!
//! Every second request only queries the bindings, so that a lost one is detected before it is replaced.

use bytes::Bytes;
use sip::{Instant, Message, Name};

use crate::report::Tally;
use crate::request::{Identity, Schedule, Via};

pub struct Registrant {
    registrar: String,
    user: String,
    identity: Identity,
    pub schedule: Schedule,
    /// A REGISTER was answered 200.
    registered: bool,
    /// The last request was a query.
    queried: bool,
}

impl Registrant {
    pub fn new(name: &str, domain: &str, salt: &str) -> Registrant {
        Registrant {
            registrar: format!("sip:{domain}"),
            user: name.to_owned(),
            identity: Identity::new(name, domain, salt, &format!("sip:{name}@{domain}")),
            schedule: Schedule::default(),
            registered: false,
            queried: true,
        }
    }

    pub fn request(&mut self, via: &Via) -> Bytes {
        self.schedule.begin();
        self.queried = self.registered && !self.queried;
        let request = self.identity.next("REGISTER", &self.registrar, via);
        match self.queried {
            true => request.finish(),
            false => request.header(Name::Contact, format_args!("<sip:{}@{}>", self.user, via.me)).finish(),
        }
    }

    /// Handles the final answer; `None` after Timer F.
    pub fn answered(&mut self, answer: Option<&Message>, now: Instant, tally: &mut Tally) {
        let mut next = None;
        match (answer.and_then(Message::status), answer) {
            (Some(200), Some(answer)) => {
                tally.registered += 1;
                let found = answer.values(Name::Contact).count();
                tally.lost_bindings += u64::from(found != 1);
                self.registered = true;
            }
            _ => next = Some(now + tally.record_failure("REGISTER", answer)),
        }
        self.schedule.end(next);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_second_register_queries_the_binding() {
        let (mut phone, mut tally) = (Registrant::new("r", "vedette.test", "1"), Tally::default());
        let mut ask = |contacts: &str| {
            let via =
                Via { transport: "UDP", me: "127.0.0.1:5062".parse().unwrap(), branch: "z9hG4bK1".into() };
            let request = Message::parse(phone.request(&via), &sip::MessageLimits::default()).unwrap();
            let answer = format!("SIP/2.0 200 OK\r\n{contacts}\r\n");
            let answer = Message::parse(answer.into(), &sip::MessageLimits::default()).unwrap();
            phone.answered(Some(&answer), Instant(0), &mut tally);
            (request.text(Name::Contact).map(str::to_owned), tally.lost_bindings)
        };
        let (contact, bound) =
            (Some("<sip:r@127.0.0.1:5062>".to_owned()), "Contact: <sip:r@127.0.0.1:5062>\r\n");

        assert_eq!(ask(bound), (contact.clone(), 0));
        assert_eq!(ask(bound), (None, 0));
        assert_eq!(ask(bound), (contact, 0));
        assert_eq!(ask(""), (None, 1));
    }
}
