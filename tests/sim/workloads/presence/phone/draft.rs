//! A request of a phone before it is written.

use bytes::Bytes;
use sip::RequestWriter;
use sip::digest::{Algorithm, ha1};

use crate::names::{DOMAIN, PASSWORD};

/// A sequence of requests with one Call-ID; `cseq` is that of the last request.
#[derive(Clone, Debug)]
pub struct Call {
    pub id: String,
    pub from_tag: String,
    pub cseq: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    Publish,
    Unpublish,
    Subscribe,
    Unsubscribe,
    Fetch,
    Register,
    Query,
}

#[derive(Clone, Debug)]
pub struct Draft {
    pub purpose: Purpose,
    /// As `user@domain`.
    pub presentity: String,
    pub uri: String,
    /// The value of To.
    pub to: String,
    pub call: Call,
    pub routes: Vec<String>,
    pub headers: Vec<(&'static str, String)>,
    pub body: Option<String>,
}

/// The values of the sending phone.
pub struct Author<'a> {
    pub user: &'a str,
    pub via: &'a str,
    pub contact: &'a str,
    pub nonce: Option<&'a str>,
}

impl Purpose {
    pub fn method(self) -> &'static str {
        match self {
            Purpose::Publish | Purpose::Unpublish => "PUBLISH",
            Purpose::Subscribe | Purpose::Unsubscribe | Purpose::Fetch => "SUBSCRIBE",
            Purpose::Register | Purpose::Query => "REGISTER",
        }
    }

    /// Returns whether a 2xx requires a committed command.
    pub fn is_recorded(self) -> bool {
        !matches!(self, Purpose::Fetch | Purpose::Query)
    }
}

impl Call {
    pub fn new(id: String) -> Call {
        let from_tag = format!("t{id}");
        Call { id, from_tag, cseq: 0 }
    }

    pub fn next(&mut self) -> u32 {
        self.cseq += 1;
        self.cseq
    }

    /// Returns the call with the CSeq of its next request.
    pub fn advanced(&mut self) -> Call {
        self.next();
        self.clone()
    }
}

impl Draft {
    pub fn write(&self, author: &Author<'_>) -> Bytes {
        let method = self.purpose.method();
        let user = author.user;
        let mut request = RequestWriter::new(method, &self.uri)
            .header("Via", author.via)
            .header("Max-Forwards", 70)
            .header("From", format_args!("<sip:{user}@{DOMAIN}>;tag={}", self.call.from_tag))
            .header("To", &self.to)
            .header("Call-ID", &self.call.id)
            .header("CSeq", format_args!("{} {method}", self.call.cseq));
        for route in &self.routes {
            request = request.header("Route", route);
        }
        if method == "SUBSCRIBE" {
            request = request.header("Contact", format_args!("<{}>", author.contact));
        }
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        if let Some(nonce) = author.nonce {
            request = request.header("Authorization", self.credentials(user, nonce));
        }
        match &self.body {
            Some(body) if method == "SUBSCRIBE" => {
                request.body("application/resource-lists+xml", body.as_bytes()).finish()
            }
            Some(body) => request.body("application/pidf+xml", body.as_bytes()).finish(),
            None => request.finish(),
        }
    }

    /// Digest without qop (RFC 2069).
    fn credentials(&self, user: &str, nonce: &str) -> String {
        let password_hash = ha1(Algorithm::Md5, user, DOMAIN, PASSWORD);
        let request_hash = ha1(Algorithm::Md5, self.purpose.method(), "sip", DOMAIN);
        let response = ha1(Algorithm::Md5, &password_hash, nonce, &request_hash);
        format!(
            "Digest username=\"{user}\", realm=\"{DOMAIN}\", nonce=\"{nonce}\", uri=\"sip:{DOMAIN}\", \
             response=\"{response}\""
        )
    }
}
