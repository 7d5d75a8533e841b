//! Requests that dispatchers make themselves: a PUBLISH for a call that they observed, and a REGISTER for a binding that the
//! upstream keeps. They are signed and need no other authorisation.

use placement::PresentityKey;
use presence::registration::LOG_OUT;
use presence::status::MAX_EXPIRES;
use sip::control::BindingFinding;
use sip::{CheckedHeaders, Message, Method, OwnRequests, Signed};

use crate::auth::AuthorisationRequest;
use crate::config::Expires;
use crate::context::Context;
use crate::context::pending::AuthorisationPurpose;
use crate::requests::client_request::ClientRequest;
use crate::requests::intent::Intent;
use crate::requests::register::{RegisterAction, RegisterRequest};
use crate::requests::report::ObservedCall;
use crate::requests::responses::Refusal;
use crate::server::{Server, bindings, limits};

/// The upstream has granted the lifetime of a reported binding. An app that is woken by push (RFC 8599) may get months.
const REPORTED: Expires = Expires { min: 0, default: 3_600, max: MAX_EXPIRES };

impl Server<'_> {
    /// Handles a signed request.
    pub(super) fn handle_report(
        &mut self,
        cx: &mut Context<'_>,
        client: ClientRequest,
        checked: &CheckedHeaders<'_>,
    ) {
        let parsed = parse_report(cx, &client.request, checked);
        let intent =
            match parsed.and_then(|intent| limits::check_shortage(cx, &client, &intent).map(|()| intent)) {
                Ok(intent) => intent,
                Err(refusal) => return self.responder.refuse_stateless(cx, client, &refusal),
            };
        let address = intent.presentity();
        if let (Some(main), Intent::Register(_)) = (&client.main_address, &intent) {
            self.addresses.note_registration(cx, address, main);
        }
        match (client.main_address.clone(), &intent) {
            (Some(main), _) => self.propose_report(cx, client, intent, main),
            // A lamp does not wait for billing. The registration of the phone has corrected the copy of the address.
            (None, Intent::Observe(_)) => {
                let main = cx.shard.main_address(address.as_str()).unwrap_or(address).clone();
                self.propose_report(cx, client, intent, main);
            }
            (None, _) => {
                let question = AuthorisationRequest::of_address(address);
                cx.outbox.authorise(AuthorisationPurpose::Report { client, intent }, question);
            }
        }
    }

    /// Continues with the main address of the user.
    pub fn propose_report(
        &mut self,
        cx: &mut Context<'_>,
        client: ClientRequest,
        mut intent: Intent,
        main: PresentityKey,
    ) {
        if main != *intent.presentity() && !cx.env.holds(&main) {
            return self.responder.forward(cx, client, main);
        }
        // The reports about a suspended tenant are stored, so that its lamps are right when it is resumed.
        if cx.env.tenancy.is_being_removed(main.domain()) {
            return self.responder.refuse_stateless(cx, client, &Refusal::UnknownPresentity);
        }
        let account = main.to_string();
        intent.set_presentity(&client, main, &cx.keys.tags);
        let is_outdated = match &mut intent {
            // The log compares a finding with the binding.
            Intent::Register(_) if BindingFinding::of(&client.request).is_some() => false,
            Intent::Register(register) if client.request.extension(LOG_OUT).is_none() => {
                is_registered_anew(cx, register, client.request.call_id())
            }
            Intent::Observe(call) => !call.complete(cx.shard),
            _ => false,
        };
        let checked = if is_outdated {
            Err(Refusal::UnknownTransaction)
        } else {
            self.senders.charge(cx, &client, &intent, &account)
        };
        match checked {
            Ok(()) => self.propose_request(cx, client, intent, &account),
            Err(refusal) => self.responder.refuse_stateless(cx, client, &refusal),
        }
    }
}

fn parse_report(
    cx: &mut Context<'_>,
    request: &Message,
    checked: &CheckedHeaders<'_>,
) -> Result<Intent, Refusal> {
    if !OwnRequests::new(&cx.config.secret).verify(request, Signed::Report) {
        return Err(Refusal::UnknownSecret);
    }
    cx.admit_request()?;
    if request.method() == Method::Register {
        if BindingFinding::of(request).is_some_and(|finding| !bindings::is_wanted(cx, finding)) {
            return Err(Refusal::UnknownTransaction);
        }
        let mut register = RegisterRequest::with_lifetimes(request, checked, cx.env, REPORTED)?;
        return match register.flaw.take() {
            Some(flaw) => Err(flaw),

            None => Ok(Intent::Register(Box::new(register))),
        };
    }
    let call = ObservedCall::parse(request, cx.env)?;
    Ok(Intent::Observe(Box::new(call)))
}

/// Returns whether a dispatcher removes an expired binding that the phone has registered again, in another sequence of requests,
/// through another connection or dispatcher.
fn is_registered_anew(cx: &Context<'_>, register: &RegisterRequest, call_id: &str) -> bool {
    let RegisterAction::Bind(removed) = &register.action else { return false };
    let presentity = cx.shard.presentity(&register.aor);
    let is_of_another = |contact: &str| {
        let mut bindings = presentity.into_iter().flat_map(|presentity| presentity.bindings.iter());
        bindings.any(|binding| binding.contact == contact && binding.call_id != call_id)
    };
    removed.iter().all(|binding| binding.expires == 0 && is_of_another(&binding.contact))
}
