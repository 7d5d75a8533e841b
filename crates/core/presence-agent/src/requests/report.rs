//! Requests that dispatchers make themselves: a PUBLISH for a call that they observed, and a REGISTER for a binding that the
//! upstream keeps. They are signed and need no other authorisation.

use bytes::Bytes;
use placement::PresentityKey;
use presence::package;
use proto::v1;
use sip::{Checked, Message, Method, OwnRequests};

use crate::agent::pending::{ClientRequest, Intent};
use crate::agent::{Agent, Now};
use crate::config::Config;
use crate::requests::common::presentity;
use crate::requests::register::{RegisterAction, RegisterRequest};
use crate::requests::responses::Refusal;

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
    pub(crate) fn handle_report(&mut self, client: ClientRequest, checked: &Checked<'_>, now: Now) {
        let mut intent = match self.parse_report(&client.request, checked) {
            Ok(intent) => intent,
            Err(refusal) => return self.refuse_stateless(client, &refusal, now),
        };
        if let Err(refusal) = self.check_shortage(&client, &intent) {
            return self.refuse_stateless(client, &refusal, now);
        }
        if let Intent::Observe(call) = &mut intent {
            call.presentity = self.main_address(call.presentity.clone());
        }
        if let Intent::Register(register) = &mut intent {
            register.aor = self.main_address(register.aor.clone());
        }
        let account = intent.presentity().to_string();
        match self.charge(&client, &intent, &account, now) {
            Ok(()) => self.propose_request(client, intent, &account),
            Err(refusal) => self.refuse_stateless(client, &refusal, now),
        }
    }

    fn parse_report(&mut self, request: &Message, checked: &Checked<'_>) -> Result<Intent, Refusal> {
        if !OwnRequests::new(&self.config.secret).verify(request) {
            return Err(Refusal::UnknownSecret);
        }
        if !self.accepts_requests() {
            return Err(Refusal::Unavailable);
        }
        if request.method() == Method::Register {
            let mut register = RegisterRequest::parse(request, checked, &self.config)?;
            return match register.flaw.take() {
                Some(flaw) => Err(flaw),
                None if self.is_registered_anew(&register, request.call_id()) => {
                    Err(Refusal::UnknownTransaction)
                }
                None => Ok(Intent::Register(Box::new(register))),
            };
        }
        let call = ObservedCall::parse(request, &self.config)?;
        self.check_package(package::find(package::DIALOG).unwrap_or(package::presence()))?;
        Ok(Intent::Observe(Box::new(call)))
    }

    /// Returns whether a dispatcher removes a binding that the phone has registered again, in another sequence of requests,
    /// through another connection or dispatcher.
    fn is_registered_anew(&self, register: &RegisterRequest, call_id: &str) -> bool {
        let RegisterAction::Bind(removed) = &register.action else { return false };
        let held = self.shard.presentity(&register.aor);
        let is_of_another = |contact: &str| {
            let mut bindings = held.into_iter().flat_map(|held| held.bindings.iter());
            bindings.any(|binding| binding.contact == contact && binding.call_id != call_id)
        };
        removed.iter().all(|binding| binding.expires == 0 && is_of_another(&binding.contact))
    }
}
