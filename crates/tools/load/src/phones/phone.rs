//! One phone with its registration (RFC 3261 section 10), its publication (RFC 3903) and its call, and the PBX's side of them.
//!
//! The generator plays the upstream PBX too, so each REGISTER and each message of a call leaves one of its sockets, passes a
//! dispatcher, and arrives at another. The PBX is the registrar, and reaches a phone by the Path of its registration (RFC 3327).

use bytes::Bytes;
use sip::digest::{self, Algorithm};
use sip::{Message, MessageLimits, Method, Name, ResponseWriter};

use super::dialog::{Dialog, Flow, Request, User};
use super::displays::State;
use super::documents;
use crate::job::{Direction, PhoneId};

#[derive(Debug)]
pub struct Phone {
    id: PhoneId,
    run: u32,
    registration: Dialog,
    /// The registration as the PBX has stored it.
    binding: Option<Binding>,
    publication: Dialog,
    entity_tag: Option<String>,
    /// The PUBLISHes with that entity-tag whose result is not known.
    undecided: u32,
    /// Whether a PUBLISH with that entity-tag was answered 503.
    was_refused: bool,
    /// The serial number of the last status.
    statuses: u32,
    call: Option<Call>,
    /// The serial number of the last call.
    calls: u32,
}

#[derive(Debug)]
struct Binding {
    contact: String,
    path: Vec<String>,
    /// From the PBX to the dispatcher that has forwarded the REGISTER.
    flow: Flow,
}

#[derive(Debug)]
struct Call {
    /// The side of the caller, who also hangs up.
    dialog: Dialog,
    /// The INVITE as the callee has received it.
    invite: Option<(Message, Flow)>,
    is_answered: bool,
    /// The caller has received the 200.
    is_acknowledged: bool,
}

/// The user name of the other party of all calls.
const OUTSIDE: &str = "5550100";

impl Phone {
    pub fn new(id: PhoneId, run: u32, user: &User) -> Phone {
        let mut registration = Dialog::new(user.clone(), user, id.0, format_args!("r.{run:x}"));
        registration.route(format!("sip:{}", user.domain), Vec::new());
        let publication = Dialog::new(user.clone(), user, id.0, format_args!("p.{run:x}"));
        let (binding, entity_tag, call) = (None, None, None);
        Phone {
            id,
            run,
            registration,
            binding,
            publication,
            entity_tag,
            undecided: 0,
            was_refused: false,
            statuses: 0,
            call,
            calls: 0,
        }
    }

    pub fn user(&self) -> &User {
        &self.registration.user
    }

    /// Returns whether the PBX has the phone's registration.
    pub fn is_bound(&self) -> bool {
        self.binding.is_some()
    }

    pub fn is_published(&self) -> bool {
        self.entity_tag.is_some()
    }

    pub fn call_state(&self) -> State {
        match &self.call {
            Some(Call { is_answered: true, .. }) => State::InCall,
            Some(Call { invite: Some(_), .. }) => State::Ringing,
            _ => State::Idle,
        }
    }

    pub fn register(&mut self, expires: u32) -> Request {
        let request = self.registration.request(Method::Register).with_contact();
        request.header("Supported", "path").header("Expires", expires)
    }

    /// Returns the PUBLISH of a new status, and that status.
    pub fn publish(&mut self, expires: u32) -> (Request, State) {
        self.statuses += 1;
        let document = documents::status(self.user(), self.run, self.statuses);
        (
            self.refresh_publication(expires).body("application/pidf+xml", document),
            State::Status(self.statuses),
        )
    }

    /// Returns a PUBLISH without a document; with `expires` 0 it removes the publication.
    pub fn refresh_publication(&mut self, expires: u32) -> Request {
        self.undecided += 1;
        let request = self.publication.request(Method::Publish).header("Event", "presence");
        self.entity_tag
            .iter()
            .fold(request.header("Expires", expires), |request, tag| request.header("SIP-If-Match", tag))
    }

    /// Makes the next PUBLISH an initial one.
    pub fn forget_publication(&mut self) {
        self.entity_tag = None;
    }

    /// Returns the INVITE of a new call, and the phone's lamp until the answer. Without a binding the PBX cannot call the phone, so
    /// the phone calls.
    pub fn invite(&mut self, direction: Direction) -> (Request, State) {
        self.calls += 1;
        let (phone, index) = (self.user().clone(), self.id.0);
        let label = format_args!("c{}.{:x}", self.calls, self.run);
        let outside = User { name: OUTSIDE.into(), ..phone.clone() };
        let (mut dialog, lamp) = match (direction, &self.binding) {
            (Direction::Incoming, Some(Binding { contact, path, flow })) => {
                let mut dialog = Dialog::new(User { flow: *flow, ..outside }, &phone, index, label);
                dialog.route(contact.clone(), path.clone());
                (dialog, State::Ringing)
            }
            _ => (Dialog::new(phone, &outside, index, label), State::InCall),
        };
        let offer = documents::session(&dialog.user);
        let invite = dialog.request(Method::Invite).with_contact().body("application/sdp", offer);
        self.call = Some(Call { dialog, invite: None, is_answered: false, is_acknowledged: false });
        (invite, lamp)
    }

    /// Returns the callee's 200, if the INVITE has reached the callee.
    pub fn answer(&mut self) -> Option<(Flow, Bytes)> {
        let call = self.call.as_mut()?;
        call.is_answered = true;
        call.response()
    }

    /// Returns whether the callee's 200 is on its way to the caller.
    pub fn awaits_answer(&self) -> bool {
        self.call.as_ref().is_some_and(|call| call.is_answered && !call.is_acknowledged)
    }

    /// Returns the callee's 200 again, unless it has reached the caller.
    pub fn repeat_answer(&self) -> Option<(Flow, Bytes)> {
        self.call.as_ref().filter(|_| self.awaits_answer())?.response()
    }

    /// Returns the caller's BYE.
    pub fn hang_up(&mut self) -> Option<Request> {
        self.call.take().map(|mut call| call.dialog.request(Method::Bye))
    }

    /// Returns whether a response refuses the entity-tag of the last 200, although no other PUBLISH can have replaced it.
    pub fn has_lost_publication(&self, response: &Message) -> bool {
        response.status() == Some(412) && self.undecided == 1
    }

    /// Returns whether a PUBLISH has been answered 503 since the last 200. If the server has stored it, that explains a 412 too.
    pub fn was_refused(&self) -> bool {
        self.was_refused
    }

    /// Handles the final response to a REGISTER or PUBLISH.
    pub fn handle_response(&mut self, response: &Message) {
        if response.method() == Method::Register {
            self.registration.continue_after(response);
        } else if response.method() == Method::Publish {
            self.publication.continue_after(response);
            // After 412 the next PUBLISH is an initial one (RFC 3903 section 5).
            match response.status() {
                Some(200..300 | 412) => {
                    self.entity_tag = response.text(Name::SipEtag).map(str::to_owned);
                    self.undecided = 0;
                    self.was_refused = false;
                }
                Some(408 | 504) => {}
                status => {
                    self.undecided = self.undecided.saturating_sub(1);
                    self.was_refused |= status == Some(503);
                }
            }
        }
    }

    /// Returns the caller's ACK for the 200 of the current call.
    pub fn acknowledge(&mut self, response: &Message) -> Option<Request> {
        let call = self.call.as_mut().filter(|call| call.dialog.has(response))?;
        call.is_acknowledged = true;
        Some(call.dialog.request(Method::Ack))
    }

    /// Returns the callee's response to an INVITE of the current call.
    pub fn handle_invite(&mut self, invite: &Message, flow: Flow) -> Option<Bytes> {
        let call = self.call.as_mut().filter(|call| call.dialog.has(invite))?;
        call.invite = Some((invite.clone(), flow));
        let (_, response) = call.response()?;
        // The caller knows the dialog from here on, so it can hang up even if a response is lost.
        call.dialog.establish(&Message::parse(response.clone(), &MessageLimits::default()).ok()?);
        Some(response)
    }

    /// Returns the PBX's response to a REGISTER of this phone. The PBX does not verify the digest: that costs the cluster nothing.
    pub fn handle_register(&mut self, register: &Message, flow: Flow, needs_digest: bool) -> Option<Bytes> {
        let contact = register.contact().ok()??.uri;
        let (realm, expires) = (&self.user().domain, register.expires().ok()??);
        if !self.registration.has(register) {
            return None;
        }
        if needs_digest && digest::credentials(register, realm).is_none() {
            let challenge = digest::challenges(realm, register.call_id(), false, &[Algorithm::Md5]).concat();
            let response = ResponseWriter::new(register, 401).to_tag("pbx");
            return Some(response.header(Name::WwwAuthenticate, challenge).finish());
        }
        let path =
            register.values(Name::Path).map(|route| String::from_utf8_lossy(route).into_owned()).collect();
        self.binding = (expires > 0).then(|| Binding { contact: contact.to_owned(), path, flow });
        let response = ResponseWriter::new(register, 200).to_tag("pbx").copy(Name::Path);
        Some(response.header(Name::Contact, format_args!("<{contact}>;expires={expires}")).finish())
    }
}

impl Call {
    /// Returns the callee's current response to the INVITE.
    fn response(&self) -> Option<(Flow, Bytes)> {
        let (invite, flow) = self.invite.as_ref()?;
        let name = sip::Uri::parse(invite.request_uri()).ok()?.user?.into();
        let callee = User { name, domain: self.dialog.user.domain.clone(), flow: *flow };
        let response = ResponseWriter::new(invite, if self.is_answered { 200 } else { 180 })
            .to_tag("callee")
            .copy(Name::RecordRoute)
            .header(Name::Contact, format_args!("<{}>", callee.contact()));
        let response = match self.is_answered {
            true => response.body("application/sdp", documents::session(&callee).as_bytes()).finish(),
            false => response.finish(),
        };
        Some((*flow, response))
    }
}
