//! Users, their dialogs, and the requests that they send (RFC 3261 sections 8.1.1 and 12).
//!
//! Every request goes to the target of its user's flow, as to an outbound proxy. No Contact or Route that a server sends can direct
//! load to another address.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use sip::{Message, Method, Name, RequestWriter, Transport};

/// A local socket and the address that it exchanges messages with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Flow {
    /// The index of the socket.
    pub socket: usize,
    pub transport: Transport,
    pub local: SocketAddr,
    pub remote: SocketAddr,
}

/// The sender of requests. Displayed as its address of record.
#[derive(Clone, Debug)]
pub struct User {
    pub name: Arc<str>,
    pub domain: Arc<str>,
    pub flow: Flow,
}

/// The client side of a dialog, or a series of REGISTERs or PUBLISHes with one Call-ID.
#[derive(Debug)]
pub struct Dialog {
    pub user: User,
    /// Also the From-tag.
    call_id: String,
    to: String,
    target: String,
    routes: Vec<String>,
    cseq: u32,
}

/// A request without Via and credentials, which differ between its attempts.
#[derive(Clone, Debug)]
pub struct Request {
    pub method: Method,
    pub uri: String,
    pub user: User,
    pub cseq: u32,
    headers: Vec<(&'static str, String)>,
    body: Option<(&'static str, String)>,
}

impl User {
    pub fn contact(&self) -> String {
        let transport = if self.flow.transport == Transport::Tcp { ";transport=tcp" } else { "" };
        format!("sip:{}@{}{transport}", self.name, self.flow.local)
    }
}

impl fmt::Display for User {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "sip:{}@{}", self.name, self.domain)
    }
}

impl Dialog {
    /// `label` makes the Call-ID unique, and [`Self::index_of`] returns `index` for every message with that Call-ID.
    pub fn new(user: User, remote: &impl fmt::Display, index: usize, label: fmt::Arguments<'_>) -> Dialog {
        let (call_id, to, target) = (format!("{index}.{label}"), format!("<{remote}>"), remote.to_string());
        Dialog { user, call_id, to, target, routes: Vec::new(), cseq: 0 }
    }

    /// Returns the index in the Call-ID. The message may be of another run, so check it with [`Self::has`].
    pub fn index_of(message: &Message) -> Option<usize> {
        message.call_id().split_once('.')?.0.parse().ok()
    }

    pub fn has(&self, message: &Message) -> bool {
        message.call_id() == self.call_id
    }

    /// Replaces a dialog that has sent a request by a new dialog with the same parties.
    pub fn renew(&mut self) {
        if self.cseq == 0 {
            return;
        }
        let remote = self.to.split(['<', '>']).nth(1).unwrap_or(&self.to).to_owned();
        self.to = format!("<{remote}>");
        self.call_id.push('x');
        self.cseq = 0;
        self.route(remote, Vec::new());
    }

    /// Sets the Request-URI and the Route values of further requests.
    pub fn route(&mut self, target: String, routes: Vec<String>) {
        (self.target, self.routes) = (target, routes);
    }

    /// Returns the next request.
    pub fn request(&mut self, method: Method) -> Request {
        // An ACK has the number of its INVITE (RFC 3261 section 13.2.2.4).
        self.cseq += u32::from(method != Method::Ack);
        let mut headers = Vec::with_capacity(12);
        headers.extend(self.routes.iter().map(|route| ("Route", route.clone())));
        headers.push(("From", format!("<{}>;tag={}", self.user, self.call_id)));
        headers.push(("To", self.to.clone()));
        headers.push(("Call-ID", self.call_id.clone()));
        let (uri, user, cseq) = (self.target.clone(), self.user.clone(), self.cseq);
        Request { method, uri, user, cseq, headers, body: None }
    }

    /// Continues after the CSeq of a final response, which is higher than that of the request if it was challenged.
    pub fn continue_after(&mut self, response: &Message) {
        self.cseq = response.cseq().map_or(self.cseq, |cseq| cseq.number);
    }

    /// Takes the remote tag and the route set from the first response, and the remote target from each (RFC 3261 section 12.1.2).
    pub fn establish(&mut self, response: &Message) {
        if let Ok(Some(contact)) = response.contact() {
            self.target = contact.uri.to_owned();
        }
        if !self.to.contains(";tag=")
            && let Some(to) = response.text(Name::To)
        {
            self.to = to.to_owned();
            self.routes = sip::route_set(response);
            self.routes.reverse();
        }
    }
}

impl Request {
    pub fn header(mut self, name: &'static str, value: impl ToString) -> Request {
        self.headers.push((name, value.to_string()));
        self
    }

    pub fn with_contact(self) -> Request {
        let contact = format!("<{}>", self.user.contact());
        self.header("Contact", contact)
    }

    pub fn body(self, content_type: &'static str, body: String) -> Request {
        Request { body: Some((content_type, body)), ..self }
    }

    /// Turns an INVITE into the ACK of its refusal (RFC 3261 section 17.1.1.3).
    pub fn acknowledge(&mut self, refusal: &Message) {
        (self.method, self.body) = (Method::Ack, None);
        self.headers.retain(|(name, _)| ["Route", "From", "Call-ID"].contains(name));
        self.headers.extend(refusal.text(Name::To).map(|to| ("To", to.to_owned())));
    }

    /// Writes one attempt. `credentials` is the name and the value of a header.
    pub fn write(&self, branch: &str, credentials: Option<(Name, String)>) -> Bytes {
        let (method, Flow { transport, local, .. }) = (self.method.as_str(), self.user.flow);
        let mut writer = RequestWriter::new(method, &self.uri)
            .header(Name::Via, format_args!("SIP/2.0/{transport} {local};rport;branch={branch}"))
            .header(Name::MaxForwards, 70)
            .header(Name::CSeq, format_args!("{} {method}", self.cseq));
        for (name, value) in &self.headers {
            writer = writer.header(name, value);
        }
        if let Some((name, value)) = credentials {
            writer = writer.header(name, value);
        }
        if let Some((content_type, body)) = &self.body {
            writer = writer.body(content_type, body.as_bytes());
        }
        writer.header(Name::UserAgent, "vedette-load").finish()
    }
}
