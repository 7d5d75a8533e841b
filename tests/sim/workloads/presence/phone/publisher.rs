//! A phone that publishes (RFC 3903): it creates, modifies, refreshes and removes a publication, and sometimes loses its
//! entity-tag.

use sip::Name;

use super::draft::{Call, Draft, Purpose};
use super::script::Answer;
use crate::rng::Rng;

pub struct Publisher {
    presentity: String,
    pub call: Call,
    tag: Option<String>,
    documents: u64,
}

impl Publisher {
    pub fn new(presentity: &str) -> Publisher {
        let call = Call::new(format!("publish-{presentity}"));
        Publisher { presentity: presentity.into(), call, tag: None, documents: 0 }
    }

    pub fn next_request(&mut self, user: &str, rng: &mut Rng) -> Draft {
        let expires = if rng.percent(25) { rng.between(2, 10) } else { rng.between(60, 200) };
        let tag = self.tag.clone().filter(|_| rng.percent(92));
        let (purpose, has_body, expires) = match (&tag, rng.between(0, 99)) {
            (None, _) | (_, 0..50) => (Purpose::Publish, true, expires),
            (_, 50..75) => (Purpose::Publish, false, expires),
            _ => (Purpose::Unpublish, false, 0),
        };
        let mut headers = vec![("Event", "presence".to_owned()), ("Expires", expires.to_string())];
        headers.extend(tag.map(|tag| ("SIP-If-Match", tag)));
        let body = has_body.then(|| self.document(user, rng.percent(70)));
        let presentity = self.presentity.clone();
        Draft {
            purpose,
            uri: format!("sip:{presentity}"),
            to: format!("<sip:{presentity}>"),
            presentity,
            call: self.call.advanced(),
            routes: Vec::new(),
            headers,
            body,
        }
    }

    pub fn answered(&mut self, draft: &Draft, answer: Answer<'_>) {
        // Without an answer the phone keeps its old tag; the next PUBLISH shows whether that is still valid.
        let Answer::Final(message) = answer else { return };
        self.tag = match message.status() {
            Some(200) if draft.purpose == Purpose::Publish => message.text(Name::SipEtag).map(str::to_owned),
            _ => None,
        };
    }

    /// Returns a document that differs from all others.
    fn document(&mut self, user: &str, open: bool) -> String {
        self.documents += 1;
        let presentity = &self.presentity;
        let number = self.documents;
        let basic = if open { "open" } else { "closed" };
        format!(
            "<?xml version=\"1.0\"?><presence xmlns=\"urn:ietf:params:xml:ns:pidf\" entity=\"sip:{presentity}\">\
             <tuple id=\"t\"><status><basic>{basic}</basic></status><note>{user} says {number}.</note></tuple>\
             </presence>"
        )
    }
}
