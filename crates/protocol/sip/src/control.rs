//! The messages that dispatchers and managers exchange on their own behalf. Both sides are in different processes and may be of
//! neighbouring releases, so these formats do not change.
//!
//! | request of the dispatcher | meaning | response of the manager |
//! |---|---|---|
//! | OPTIONS `sip:ping@...`, [`RequestOrigin::ping`], with [`DispatcherWays`] | does the manager serve? | [`Pong`] |
//! | OPTIONS to a user, [`RequestOrigin::call_question`] | what happens to a call or a message for this user? | [`CallDecision`] |
//! | OPTIONS to a user, [`RequestOrigin::phones_question`] | where are the phones of this user? | [`Onward`] |
//! | PUBLISH, [`RequestOrigin::call_report`] | the state of a call at one phone | 200; 481 if the call is known to have ended |
//! | REGISTER, [`RequestOrigin::binding_report`] | a binding that the upstream keeps, with its [`PbxVouch`] | 200 with each [`StoredBinding`]; 481 if the phone has registered anew |
//! | the same with a [`BindingFinding`] | what has become of a binding | 200; 481 if the managers ignore such findings |
//! | request of a phone, with [`OwnRequests::flow_parameter`] | the sender's PBX may vouch for this flow | [`Unvouched`], or as to any request |
//! | MESSAGE of a phone | the upstream has authenticated the sender, and has not delivered the message | as to any MESSAGE |
//! | SUBSCRIBE or INVITE of a phone, with an [`Offer`] | the dispatcher can send it elsewhere | [`Onward`], or as to any request |
//!
//! Both sides also send a [`FlowReport`], which has no response and a signature of its own.
//!
//! The ping and a phone's SUBSCRIBE or INVITE are not signed. All others are signed with the cluster's secret ([`OwnRequests`]), and
//! [`Signed`] says what the signature vouches for. Phones never receive a signed request, so they cannot repeat it. Only the requests of
//! phones have several Vias.

mod bindings;
mod flows;
mod vouch;
mod ways;

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;

pub use self::bindings::{BindingFinding, StoredBinding};
pub use self::flows::{BUSY_CONNECTION, FlowReport, FlowSign};
pub use self::vouch::{PbxVouch, Unvouched, VouchFlaw};
pub use self::ways::{DispatcherWays, ProxyConnection, TrustedNetwork};
use crate::{
    Contacts, Edit, Message, Method, Name, NameAddr, RequestWriter, ResponseWriter, Secret, Uri,
    equal_in_constant_time, hex,
};

/// What identifies a request of a dispatcher.
pub struct RequestOrigin {
    pub via: String,
    /// Differs from request to request.
    pub number: u64,
}

/// The public listeners for UDP that a dispatcher reports in its pings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UdpListeners {
    /// The dispatcher can send from these listeners, also to the phones of another dispatcher that shares them.
    pub present: Vec<SocketAddr>,
    /// The address of these listeners is not at the dispatcher's host, as with a virtual address at its backup.
    pub absent: Vec<SocketAddr>,
}

/// The response of a manager to a ping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pong {
    Declines,
    Serves,
    /// Serves, and leads all groups.
    Leads,
}

/// What happens to a call. A manager answers the question as the call would be answered (RFC 3261 section 11.2).
#[derive(Clone, Debug, PartialEq)]
pub enum CallDecision {
    /// 200, with a Contact for each later target. `if_unanswered` applies after its number of seconds.
    Ring {
        if_busy: Option<String>,
        if_unanswered: Option<(String, u64)>,
    },
    Answer(Answer),
}

/// The response to a call instead of the phone's.
#[derive(Clone, Debug, PartialEq)]
pub enum Answer {
    Elsewhere {
        target: String,
        reason: DiversionReason,
    },
    Refused {
        reason: String,
    },
    /// The user blocks the sender of a message.
    Forbidden,
}

/// Why a call is forwarded (RFC 5806 section 4.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiversionReason {
    Unconditional,
    Busy,
    NoAnswer,
    /// The request cannot be sent to the phone.
    Unavailable,
}

/// Where a dispatcher can send the request of a phone if the manager does not serve it. It is a parameter of the dispatcher's Via,
/// which phones cannot write and managers of older releases ignore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Offer {
    /// A SUBSCRIBE, to the upstream.
    Upstream,
    /// An INVITE, to a registered phone.
    Phone,
    /// The same, but only if `dispatcher.direct_calls` is on by default in this cluster.
    PhoneByDefault,
}

/// The address from which a trusted proxy in front of the dispatcher has received a request, or the proxy's own address if it names
/// none. It is a parameter of the dispatcher's Via, as an [`Offer`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReportedSource(pub SocketAddr);

/// The response with which a manager takes an [`Offer`], or names the phones of a user. No phone receives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Onward {
    /// The main address of the user, as `user@domain`.
    pub user: String,
    /// The phone that registered last comes first.
    pub phones: Vec<Location>,
}

/// A registered phone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    pub contact: String,
    /// The Path of the registration. It begins with the flow token and the inner address of a dispatcher.
    pub route: String,
}

/// What the signature of a request vouches for. The signature covers the method, so it cannot be used for another of these purposes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signed {
    /// The dispatcher has written this question about a call or about phones.
    Question,
    /// The dispatcher has written this report of a call or a binding.
    Report,
    /// A phone has written this MESSAGE, and the upstream has authenticated the user in its From.
    Sender,
}

/// Signs and verifies requests.
#[derive(Clone, Debug)]
pub struct OwnRequests(Secret);

const SIGNATURE: &str = "Vedette-Signature";
/// The header of [`Pong::Leads`].
pub const LEADS: &str = "Vedette-Leads";
/// In the response to a ping: `dispatcher.limit_wrong_passwords` is on by default in this cluster.
pub const LIMITS_WRONG_PASSWORDS: &str = "Vedette-Founded-At-4";
/// In an INVITE of the upstream: the called user has asked for this call, so no call rule applies.
pub const OWN_CALL: &str = "Vedette-Own-Call";
/// In the question about a call or a message: its method.
pub const ASKED_METHOD: &str = "Vedette-Method";
/// The value of [`ASKED_METHOD`] in the question about phones.
pub const PHONES: &str = "REGISTER";
/// In the question about a call: an address that the call has visited, and to which it must not be forwarded.
pub const VISITED: &str = "Vedette-Visited";
/// In the answer about phones: the user has last registered through a dispatcher, and has no phone at present. In the answer to
/// [`RequestOrigin::recipient_question`] also: the user refuses the sender's messages at present.
pub const USER_IS_OFF: &str = "Vedette-Off";
/// In a ping: one of [`UdpListeners::absent`]. The present listeners are Contacts.
const ABSENT: &str = "Vedette-Absent";
const ONWARD: &str = "Vedette-Onward";
const LOCATION: &str = "Vedette-Location";
const BUSY: &str = "user-busy";
const UNANSWERED: &str = "no-answer";

impl RequestOrigin {
    pub fn ping(&self, dispatcher: SocketAddr, manager: SocketAddr, listeners: &UdpListeners) -> Bytes {
        let (from, to) = (format!("sip:dispatcher@{dispatcher}"), format!("sip:ping@{manager}"));
        let mut ping = self.request(
            "OPTIONS",
            &to,
            (&from, &to),
            &format!("ping-{}@{dispatcher}", self.number),
            self.cseq(),
        );
        for (name, addresses) in [("Contact", &listeners.present), (ABSENT, &listeners.absent)] {
            for address in addresses {
                ping = ping.header(name, format_args!("<sip:{address}>"));
            }
        }
        ping.finish()
    }

    /// `visited`: see [`VISITED`].
    pub fn call_question(
        &self,
        caller: &str,
        user: &str,
        call_id: &str,
        method: Method,
        visited: &[String],
    ) -> Bytes {
        let question =
            self.request("OPTIONS", user, (caller, user), call_id, 1).header(ASKED_METHOD, method.as_str());
        visited.iter().fold(question, |question, address| question.header(VISITED, address)).finish()
    }

    pub fn phones_question(&self, user: &str, call_id: &str) -> Bytes {
        self.recipient_question(user, user, call_id)
    }

    /// Writes the question about the phones of a user, for a message that the upstream has accepted from `sender`.
    pub fn recipient_question(&self, sender: &str, user: &str, call_id: &str) -> Bytes {
        self.request("OPTIONS", user, (sender, user), call_id, 1).header(ASKED_METHOD, PHONES).finish()
    }

    /// `source` names the call among the user's sources. Without a document the call has ended.
    pub fn call_report(&self, user: &str, source: &str, document: Option<&[u8]>, expires: Duration) -> Bytes {
        let report =
            self.request("PUBLISH", user, (user, user), source, self.cseq()).header("Event", "dialog");
        match document {
            Some(document) => report
                .header("Expires", expires.as_secs().max(1))
                .body("application/dialog-info+xml", document),
            None => report.header("Expires", 0),
        }
        .finish()
    }

    /// Begins the report with the Call-ID and CSeq of the phone's REGISTER. The caller adds Path and Expires.
    pub fn binding_report(
        &self,
        user: &str,
        domain: &str,
        contact: &str,
        call_id: &str,
        cseq: u32,
    ) -> RequestWriter<'static> {
        let contact = if contact == "*" { contact.to_owned() } else { format!("<{contact}>") };
        self.request("REGISTER", &format!("sip:{domain}"), (user, user), call_id, cseq)
            .header("Contact", contact)
    }

    fn request<'a>(
        &self,
        method: &str,
        target: &str,
        (from, to): (&str, &str),
        call_id: &str,
        cseq: u32,
    ) -> RequestWriter<'a> {
        RequestWriter::new(method, target)
            .header("Via", &self.via)
            .header("Max-Forwards", 70)
            .header("From", format_args!("<{from}>;tag={:x}", self.number))
            .header("To", format_args!("<{to}>"))
            .header("Call-ID", call_id)
            .header("CSeq", format_args!("{cseq} {method}"))
    }

    fn cseq(&self) -> u32 {
        (self.number & 0x7fff_ffff) as u32
    }
}

impl UdpListeners {
    /// Returns the listeners in a ping; `None` for any other request.
    pub fn of(request: &Message) -> Option<UdpListeners> {
        // A question is an OPTIONS of the dispatcher too, and names no listener.
        if request.method() != Method::Options || !is_of_dispatcher(request) || Signed::of(request).is_some()
        {
            return None;
        }
        let address = |value| Uri::parse(NameAddr::parse(value)?.uri).ok()?.socket_addr();
        Some(UdpListeners {
            present: request.values(Name::Contact).filter_map(address).collect(),
            absent: request.extensions(ABSENT).filter_map(address).collect(),
        })
    }
}

impl Pong {
    pub fn of(response: &Message) -> Pong {
        match response.status() {
            Some(200) if response.extension(LEADS).is_some() => Pong::Leads,
            Some(200) => Pong::Serves,
            _ => Pong::Declines,
        }
    }
}

impl CallDecision {
    /// The decision without any rule, and without a manager's response.
    pub const RING: CallDecision = CallDecision::Ring { if_busy: None, if_unanswered: None };

    /// Reads the response of a manager. After any failure the call rings.
    pub fn of(response: &Message) -> CallDecision {
        let (mut if_busy, mut if_unanswered, mut always) = (None, None, None);
        if let Ok(Contacts::List(contacts)) = response.contacts() {
            for contact in contacts {
                let target = Some(contact.uri.to_owned());
                match contact.param("reason").flatten() {
                    Some(BUSY) => if_busy = target,
                    Some(UNANSWERED) => {
                        let seconds = contact.param("after").flatten().and_then(|after| after.parse().ok());
                        if_unanswered = target.zip(seconds);
                    }
                    _ => always = target,
                }
            }
        }
        let always = always.map(|target| (target, DiversionReason::Unconditional));
        match (response.status(), always.or_else(|| Some((if_busy.clone()?, DiversionReason::Busy)))) {
            (Some(302), Some((target, reason))) => CallDecision::Answer(Answer::Elsewhere { target, reason }),
            (Some(403), _) => CallDecision::Answer(Answer::Forbidden),
            (Some(480), _) => CallDecision::Answer(Answer::Refused { reason: response.reason().to_owned() }),
            _ => CallDecision::Ring { if_busy, if_unanswered },
        }
    }

    /// Writes the response of a manager.
    pub fn response(&self, question: &Message, to_tag: &str) -> Bytes {
        let (if_busy, if_unanswered) = match self {
            CallDecision::Answer(answer) => return answer.response(question, to_tag),
            CallDecision::Ring { if_busy, if_unanswered } => (if_busy.iter(), if_unanswered.iter()),
        };
        let contacts = if_busy.map(|target| format!("<{target}>;reason={BUSY}"));
        let contacts = contacts.chain(
            if_unanswered.map(|(target, after)| format!("<{target}>;reason={UNANSWERED};after={after}")),
        );
        let response = ResponseWriter::new(question, 200).to_tag(to_tag);
        contacts.fold(response, |response, contact| response.header("Contact", contact)).finish()
    }
}

impl Answer {
    pub fn status(&self) -> u16 {
        match self {
            Answer::Elsewhere { .. } => 302,
            Answer::Refused { .. } => 480,
            Answer::Forbidden => 403,
        }
    }

    pub fn response(&self, request: &Message, to_tag: &str) -> Bytes {
        let response = ResponseWriter::new(request, self.status()).to_tag(to_tag);
        match self {
            // A dispatcher of level 2 lets the call ring, and forwards it if the phone is busy.
            Answer::Elsewhere { target, reason: DiversionReason::Busy } => {
                response.header("Contact", format_args!("<{target}>;reason={BUSY}")).finish()
            }
            Answer::Elsewhere { target, .. } => {
                response.header("Contact", format_args!("<{target}>")).finish()
            }
            Answer::Forbidden => response.finish(),
            Answer::Refused { reason } if reason.is_empty() => response.finish(),
            Answer::Refused { reason } => response.reason(reason).finish(),
        }
    }
}

impl DiversionReason {
    /// Returns the reason for Diversion.
    pub fn as_str(self) -> &'static str {
        match self {
            DiversionReason::Unconditional => "unconditional",
            DiversionReason::Busy => BUSY,
            DiversionReason::NoAnswer => UNANSWERED,
            DiversionReason::Unavailable => "unavailable",
        }
    }

    /// Returns the cause for History-Info (RFC 4458 section 2.2).
    pub fn cause(self) -> u16 {
        match self {
            DiversionReason::Unconditional => 302,
            DiversionReason::Busy => 486,
            DiversionReason::NoAnswer => 408,
            DiversionReason::Unavailable => 503,
        }
    }
}

impl Offer {
    /// Returns the end of the dispatcher's Via.
    pub fn parameter(self) -> &'static str {
        match self {
            Offer::Upstream => ";offer=upstream",
            Offer::Phone => ";offer=phone",
            Offer::PhoneByDefault => ";offer=phone-if-strict",
        }
    }

    pub fn of(request: &Message) -> Option<Offer> {
        let via = request.values(Name::Via).next()?;
        [Offer::Upstream, Offer::Phone, Offer::PhoneByDefault]
            .into_iter()
            .find(|offer| via.ends_with(offer.parameter().as_bytes()))
    }
}

impl ReportedSource {
    /// Returns the parameter with its semicolon.
    pub fn parameter(self) -> String {
        format!(";source=\"{}\"", self.0)
    }

    pub fn of(request: &Message) -> Option<ReportedSource> {
        request.via_params()?.unquoted("source")?.parse().ok().map(ReportedSource)
    }
}

impl Onward {
    const STATUS: u16 = 305;

    /// Returns `None` for any other response.
    pub fn of(response: &Message) -> Option<Onward> {
        if response.status() != Some(Onward::STATUS) {
            return None;
        }
        let user = std::str::from_utf8(response.extension(ONWARD)?).ok()?.to_owned();
        let lines =
            response.extensions(LOCATION).filter_map(|line| std::str::from_utf8(line).ok()?.split_once(' '));
        let phones = lines.map(|(contact, route)| Location { contact: contact.into(), route: route.into() });
        Some(Onward { user, phones: phones.collect() })
    }

    /// Writes the answer about the phones of a user who is off; see [`USER_IS_OFF`].
    pub fn response_for_off(&self, request: &Message, to_tag: &str) -> Bytes {
        self.writer(request, to_tag).header(USER_IS_OFF, "yes").finish()
    }

    pub fn response(&self, request: &Message, to_tag: &str) -> Bytes {
        self.writer(request, to_tag).finish()
    }

    fn writer<'a>(&self, request: &'a Message, to_tag: &'a str) -> ResponseWriter<'a> {
        let response = ResponseWriter::new(request, Onward::STATUS).to_tag(to_tag).header(ONWARD, &self.user);
        // A URI has no space.
        let lines = self.phones.iter().map(|Location { contact, route }| format!("{contact} {route}"));
        lines.fold(response, |response, line| response.header(LOCATION, line))
    }
}

impl Signed {
    /// Returns what the signature of a request vouches for, if [`OwnRequests::verify`] accepts it. Any other request counts as
    /// unsigned: a phone can write the header, and dispatchers of 0.3.0 sign the SUBSCRIBEs that the upstream has refused.
    pub fn of(request: &Message) -> Option<Signed> {
        request.extension(SIGNATURE)?;
        match request.method() {
            Method::Options if is_of_dispatcher(request) => Some(Signed::Question),
            Method::Publish | Method::Register if is_of_dispatcher(request) => Some(Signed::Report),
            Method::Message => Some(Signed::Sender),
            _ => None,
        }
    }
}

impl OwnRequests {
    pub fn new(secret: &Secret) -> OwnRequests {
        OwnRequests(secret.derive("own request"))
    }

    /// Adds the signature.
    pub fn sign(&self, request: &Message) -> Bytes {
        let signature = with_parts(request, |parts| self.0.sign(parts));
        Edit::new(request).insert(SIGNATURE, hex(&signature)).finish()
    }

    /// Returns whether a request has a valid signature that vouches for `purpose`.
    pub fn verify(&self, request: &Message, purpose: Signed) -> bool {
        if Signed::of(request) != Some(purpose) {
            return false;
        }
        let signature = request.extension(SIGNATURE).unwrap_or_default();
        with_parts(request, |parts| {
            self.0.keys().any(|key| equal_in_constant_time(hex(&key.sign(parts)).as_bytes(), signature))
        })
    }
}

/// Returns whether a dispatcher has written the request. The request of a phone has the phone's Via below that of the dispatcher.
fn is_of_dispatcher(request: &Message) -> bool {
    request.values(Name::Via).nth(1).is_none()
}

fn with_parts<T>(request: &Message, sign: impl FnOnce(&[&[u8]]) -> T) -> T {
    let body = request.body();
    let header = |name| request.header(name).unwrap_or_default();
    let mut parts = vec![request.method_text().as_bytes(), request.request_uri().as_bytes(), &body];
    parts.extend([Name::From, Name::To, Name::CallId, Name::CSeq, Name::Event, Name::Expires].map(header));
    parts.extend(request.headers(Name::Contact));
    // Managers below level 4 get neither header, and expect a signature without the Path.
    for name in [PbxVouch::HEADER, BindingFinding::HEADER] {
        if let Some(value) = request.extension(name) {
            parts.extend([name.as_bytes(), value, header(Name::Path)]);
        }
    }
    sign(&parts)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MessageLimits;

    fn parse(bytes: Bytes) -> Message {
        Message::parse(bytes, &MessageLimits::default()).unwrap()
    }

    #[test]
    fn a_dispatcher_reads_each_decision_as_the_manager_wrote_it() {
        let origin = RequestOrigin { via: "SIP/2.0/TCP 10.0.0.1:7000;branch=z9hG4bK1".into(), number: 1 };
        let question =
            parse(origin.call_question("sip:100@lab.test", "sip:alice@lab.test", "c", Method::Invite, &[]));
        let target = |number| format!("sip:{number}@lab.test");

        for decision in [
            CallDecision::RING,
            CallDecision::Answer(Answer::Forbidden),
            CallDecision::Ring { if_busy: Some(target(201)), if_unanswered: Some((target(202), 20)) },
            CallDecision::Answer(Answer::Elsewhere {
                target: target(200),
                reason: DiversionReason::Unconditional,
            }),
            CallDecision::Answer(Answer::Elsewhere { target: target(201), reason: DiversionReason::Busy }),
            CallDecision::Answer(Answer::Refused { reason: "Do not disturb".into() }),
        ] {
            assert_eq!(CallDecision::of(&parse(decision.response(&question, "t"))), decision);
        }
    }

    #[test]
    fn a_signature_on_the_request_of_a_phone_vouches_at_most_for_the_sender_of_a_message() {
        let own = OwnRequests::new(&Secret::new("lab"));

        for method in ["SUBSCRIBE", "PUBLISH", "REGISTER", "OPTIONS", "NOTIFY", "INVITE", "MESSAGE"] {
            let request = RequestWriter::new(method, "sip:alice@lab.test");
            let request = request.header("Via", "SIP/2.0/TCP dispatcher, SIP/2.0/UDP phone").finish();
            let signed = parse(own.sign(&parse(request)));

            assert!(!own.verify(&signed, Signed::Report), "{method}");
            assert!(!own.verify(&signed, Signed::Question), "{method}");
            assert_eq!(own.verify(&signed, Signed::Sender), method == "MESSAGE", "{method}");
        }
    }

    #[test]
    fn only_a_ping_reports_listeners_and_its_contacts_are_the_present_ones() {
        let origin = RequestOrigin { via: "SIP/2.0/TCP 10.0.0.1:7000;branch=z9hG4bK1".into(), number: 1 };
        let [inner, present, absent] =
            ["10.0.0.1:7000", "192.0.2.1:5060", "[2001:db8::1]:5060"].map(|text| text.parse().unwrap());
        let listeners = UdpListeners { present: vec![present], absent: vec![absent] };

        let ping = parse(origin.ping(inner, inner, &listeners));
        let question = parse(origin.phones_question("sip:alice@lab.test", "c"));
        let question = parse(OwnRequests::new(&Secret::new("lab")).sign(&question));

        assert_eq!(UdpListeners::of(&ping), Some(listeners));
        assert_eq!(ping.values(Name::Contact).collect::<Vec<_>>(), [b"<sip:192.0.2.1:5060>"]);
        assert_eq!(UdpListeners::of(&question), None);
    }

    #[test]
    fn a_signed_request_is_accepted_until_it_is_changed() {
        let request = RequestWriter::new("PUBLISH", "sip:alice@lab.test").header("Expires", 60).finish();
        let own = OwnRequests::new(&Secret::new("lab"));

        let signed = own.sign(&parse(request.clone()));

        assert!(
            own.verify(&parse(signed.clone()), Signed::Report)
                && !own.verify(&parse(request), Signed::Report)
        );
        assert!(!OwnRequests::new(&Secret::new("other")).verify(&parse(signed.clone()), Signed::Report));
        let changed = String::from_utf8(signed.to_vec()).unwrap().replace("alice", "bobby");
        assert!(!own.verify(&parse(changed.into()), Signed::Report));
    }
}
