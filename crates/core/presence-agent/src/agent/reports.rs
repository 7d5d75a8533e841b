//! Requests that dispatchers make themselves: a PUBLISH for a call that they observed, and a REGISTER for a binding that the
//! upstream keeps. They are signed and need no other authorisation.

use placement::PresentityKey;
use presence::package;
use presence::registration::LOG_OUT;
use presence::status::MAX_EXPIRES;
use sip::{Checked, Message, Method, OwnRequests, Signed};

use crate::agent::Agent;
use crate::auth::AuthorisationRequest;
use crate::config::Expires;
use crate::context::pending::AuthorisationPurpose;
use crate::requests::intent::{ClientRequest, Intent};
use crate::requests::register::{RegisterAction, RegisterRequest};
use crate::requests::report::ObservedCall;
use crate::requests::responses::Refusal;
use crate::values::Now;

/// The upstream has granted the lifetime of a reported binding. An app that is woken by push (RFC 8599) may get months.
const REPORTED: Expires = Expires { min: 0, default: 3_600, max: MAX_EXPIRES };

impl Agent {
    /// Handles a signed request.
    pub(super) fn handle_report(&mut self, client: ClientRequest, checked: &Checked<'_>, now: Now) {
        let parsed = self.parse_report(&client.request, checked);
        let intent = match parsed.and_then(|intent| self.check_shortage(&client, &intent).map(|()| intent)) {
            Ok(intent) => intent,
            Err(refusal) => return self.refuse_stateless(client, &refusal, now),
        };
        let address = intent.presentity();
        match (client.main_address.clone(), &intent) {
            (Some(main), _) => self.propose_report(client, intent, main, now),
            // A lamp does not wait for billing. The registration of the phone has corrected the copy of the address.
            (None, Intent::Observe(_)) => {
                let main = self.shard.main_address(address.as_str()).unwrap_or(address).clone();
                self.propose_report(client, intent, main, now);
            }
            (None, _) => {
                let question = AuthorisationRequest::of_address(address);
                self.request_authorisation(AuthorisationPurpose::Report { client, intent }, question, now);
            }
        }
    }

    /// Continues with the main address of the user.
    pub(super) fn propose_report(
        &mut self,
        client: ClientRequest,
        mut intent: Intent,
        main: PresentityKey,
        now: Now,
    ) {
        if main != *intent.presentity() && !self.config.holds(&main) {
            return self.forward(client, main);
        }
        let account = main.to_string();
        intent.set_presentity(&client, main, &self.keys.tags);
        let is_outdated = match &mut intent {
            Intent::Register(register) if client.request.extension(LOG_OUT).is_none() => {
                self.is_registered_anew(register, client.request.call_id())
            }
            Intent::Observe(call) => !call.complete(&self.shard),
            _ => false,
        };
        let checked = if is_outdated {
            Err(Refusal::UnknownTransaction)
        } else {
            self.charge(&client, &intent, &account, now)
        };
        match checked {
            Ok(()) => self.propose_request(client, intent, &account, now),
            Err(refusal) => self.refuse_stateless(client, &refusal, now),
        }
    }

    fn parse_report(&mut self, request: &Message, checked: &Checked<'_>) -> Result<Intent, Refusal> {
        if !OwnRequests::new(&self.config.secret).verify(request, Signed::Report) {
            return Err(Refusal::UnknownSecret);
        }
        if !self.accepts_requests() {
            return Err(Refusal::Unavailable);
        }
        if request.method() == Method::Register {
            let mut register = RegisterRequest::with_lifetimes(request, checked, &self.config, REPORTED)?;
            return match register.flaw.take() {
                Some(flaw) => Err(flaw),

                None => Ok(Intent::Register(Box::new(register))),
            };
        }
        let call = ObservedCall::parse(request, &self.config)?;
        self.check_package(package::find(package::DIALOG).unwrap_or(package::presence()))?;
        Ok(Intent::Observe(Box::new(call)))
    }

    /// Returns whether a dispatcher removes an expired binding that the phone has registered again, in another sequence of requests,
    /// through another connection or dispatcher.
    fn is_registered_anew(&self, register: &RegisterRequest, call_id: &str) -> bool {
        let RegisterAction::Bind(removed) = &register.action else { return false };
        let presentity = self.shard.presentity(&register.aor);
        let is_of_another = |contact: &str| {
            let mut bindings = presentity.into_iter().flat_map(|presentity| presentity.bindings.iter());
            bindings.any(|binding| binding.contact == contact && binding.call_id != call_id)
        };
        removed.iter().all(|binding| binding.expires == 0 && is_of_another(&binding.contact))
    }
}
