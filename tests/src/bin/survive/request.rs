//! The headers that all requests of phones have.

use std::net::SocketAddr;

use sip::{Instant, Name, RequestWriter};

/// The headers that are constant in a dialog or a sequence of PUBLISHes, and the CSeq.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The address-of-record of the phone.
    pub from: String,
    pub from_tag: String,
    pub to: String,
    pub call_id: String,
    pub cseq: u32,
}

/// When a phone sends its next request. It has one at a time.
#[derive(Default)]
pub struct Schedule {
    pub due: Option<Instant>,
    in_progress: bool,
}

impl Schedule {
    pub fn is_idle(&self) -> bool {
        !self.in_progress && self.due.is_none()
    }

    pub fn is_due(&self, now: Instant) -> bool {
        !self.in_progress && self.due.is_some_and(|due| due <= now)
    }

    pub fn begin(&mut self) {
        *self = Schedule { due: None, in_progress: true };
    }

    /// Ends the request in progress; the next one is due at `next`.
    pub fn end(&mut self, next: Option<Instant>) {
        *self = Schedule { due: next, in_progress: false };
    }
}

impl Identity {
    /// `salt` makes the Call-ID unique among several runs.
    pub fn new(name: &str, domain: &str, salt: &str, to: &str) -> Identity {
        Identity {
            from: format!("sip:{name}@{domain}"),
            from_tag: format!("t{name}"),
            to: format!("<{to}>"),
            call_id: format!("{name}-{salt}"),
            cseq: 0,
        }
    }

    /// Returns the next request without the headers of its method.
    pub fn next(&mut self, method: &str, uri: &str, via: &Via) -> RequestWriter<'static> {
        self.cseq += 1;
        let Via { transport, me, branch } = via;
        RequestWriter::new(method, uri)
            .header(Name::Via, format_args!("SIP/2.0/{transport} {me};branch={branch};rport"))
            .header(Name::MaxForwards, 70)
            .header(Name::From, format_args!("<{}>;tag={}", self.from, self.from_tag))
            .header(Name::To, &self.to)
            .header(Name::CallId, &self.call_id)
            .header(Name::CSeq, format_args!("{} {method}", self.cseq))
            .header(Name::Event, "presence")
            .header(Name::Expires, LIFETIME)
    }
}

/// The values of the Via header.
pub struct Via {
    pub transport: &'static str,
    pub me: SocketAddr,
    pub branch: String,
}

/// In seconds. Longer than any run, so that nothing expires.
pub const LIFETIME: u32 = 7200;
