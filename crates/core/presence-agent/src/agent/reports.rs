//! Requests that dispatchers make themselves: a PUBLISH for a call that they observed, and a REGISTER for a binding that the
//! upstream keeps. They are signed and need no other authorisation.

use bytes::Bytes;
use placement::PresentityKey;
use presence::format::DocumentLimits;
use presence::format::dialog_info::{self, DialogInfo};
use presence::package;
use presence::registration::LOG_OUT;
use presence::status::MAX_EXPIRES;
use proto::v1;
use sip::{Checked, Message, Method, OwnRequests, Signed};

use crate::agent::pending::{AuthorisationPurpose, ClientRequest, Intent};
use crate::agent::{Agent, Now};
use crate::auth::AuthorisationRequest;
use crate::config::{Config, Expires};
use crate::requests::common::presentity;
use crate::requests::register::{RegisterAction, RegisterRequest};
use crate::requests::responses::Refusal;
use crate::shard::Shard;

/// The state of a call at one phone.
#[derive(Debug)]
pub(crate) struct ObservedCall {
    pub presentity: PresentityKey,
    /// The name of the call among the presentity's sources.
    pub source: String,
    /// Empty if the call has ended.
    document: Bytes,
    expires: u32,
}

/// The upstream has granted the lifetime of a reported binding. An app that is woken by push (RFC 8599) may get months.
const REPORTED: Expires = Expires { min: 0, default: 3_600, max: MAX_EXPIRES };

impl ObservedCall {
    fn parse(request: &Message, config: &Config) -> Result<ObservedCall, Refusal> {
        let (body, expires) =
            (request.body(), request.expires().map_err(Refusal::Fault)?.unwrap_or_default());
        Ok(ObservedCall {
            presentity: presentity(request.request_uri(), config)?,
            source: request.call_id().to_owned(),
            document: if expires == 0 { Bytes::new() } else { body },
            expires,
        })
    }

    /// A dispatcher that does not know the phone sends a partial document, which only continues a stored call. Returns whether there
    /// is a state to store.
    fn complete(&mut self, shard: &Shard) -> bool {
        let reported = self.document.clone();
        let Some(partial) =
            DialogInfo::parse(&reported, &DocumentLimits::default()).ok().filter(DialogInfo::is_partial)
        else {
            return true;
        };
        let stored = shard.presentity(&self.presentity).and_then(|state| state.sources.get(&self.source));
        let continued = stored
            .and_then(|stored| dialog_info::continued(&self.presentity.uri(), &stored.document, &partial));
        continued.map(|document| self.document = document).is_some()
    }

    pub fn command(&self, repeat_key: Bytes) -> v1::SetSource {
        v1::SetSource {
            presentity: self.presentity.to_string(),
            source: self.source.clone(),
            document: self.document.clone(),
            expires: self.expires,
            repeat_key,
            event: package::DIALOG.to_owned(),
            call: Bytes::copy_from_slice(self.source.trim_start_matches("call:").as_bytes()),
            ..v1::SetSource::default()
        }
    }
}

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
