//! Turns a request into what it asks for.

use placement::PresentityKey;
use sip::{CheckedHeaders, Message, Method};

use crate::context::Context;
use crate::features::calls::dial;
use crate::requests::call::CallRequest;
use crate::requests::client_request::ClientRequest;
use crate::requests::dial::{DialRequest, is_to_code};
use crate::requests::intent::Intent;
use crate::requests::message::MessageRequest;
use crate::requests::publish::PublishRequest;
use crate::requests::register::RegisterRequest;
use crate::requests::responses::Refusal;
use crate::requests::subscribe::{self, SubscribeRequest};
use crate::server::Server;
use crate::shard::{Bound, Dialog};

impl Server<'_> {
    /// Parses a request. Returns `None` if it needs only a 200.
    pub(super) fn parse(
        &mut self,
        cx: &mut Context<'_>,
        client: &ClientRequest,
        checked: &CheckedHeaders<'_>,
    ) -> Result<Option<Intent>, Refusal> {
        let request = &client.request;
        match request.method() {
            // CANCEL affects INVITE only (RFC 3261 section 9.2).
            Method::Cancel if self.responder.transactions.is_cancelled_by(request, &checked.via) => {
                return Ok(None);
            }
            Method::Cancel => return Err(Refusal::UnknownTransaction),
            Method::Bye => {
                return dial::handle_bye(cx, self.calls, request, checked).map(|()| None);
            }
            Method::Subscribe | Method::Publish | Method::Register => {}
            Method::Notify if PublishRequest::is_of_voicemail_server(request) => {}
            Method::Invite | Method::Message if checked.to.tag().is_some() => {
                return Err(Refusal::UnknownTransaction);
            }
            Method::Invite if self.calls.is_full() => {
                cx.outbox.note_full(Bound::Calls);
                return Err(Refusal::Full(Bound::Calls));
            }
            Method::Invite | Method::Message => {}
            _ => return Err(Refusal::UnknownMethod),
        }
        cx.admit_request()?;
        Ok(Some(match request.method() {
            Method::Publish | Method::Notify => {
                let publish = PublishRequest::parse(request, cx.env)?;
                Intent::Publish(Box::new(publish))
            }
            Method::Register => Intent::Register(Box::new(RegisterRequest::parse(request, checked, cx.env)?)),
            Method::Invite if !is_to_code(request, &cx.config.settings.feature_code) => {
                Intent::Call(Box::new(CallRequest::parse(request, cx.shard, cx.env)?))
            }
            Method::Invite | Method::Message => match DialRequest::parse(client, cx.env) {
                // The MESSAGE is not addressed to a feature code, so it is an ordinary message to a user.
                Err(Refusal::UnknownPresentity) if request.method() == Method::Message => {
                    Intent::Message(Box::new(MessageRequest::parse(client, cx.env)?))
                }
                dial => Intent::Dial(Box::new(dial?)),
            },
            _ => Intent::Subscribe(Box::new(self.parse_subscribe(cx, client, checked)?)),
        }))
    }

    fn parse_subscribe(
        &mut self,
        cx: &mut Context<'_>,
        client: &ClientRequest,
        checked: &CheckedHeaders<'_>,
    ) -> Result<SubscribeRequest, Refusal> {
        let request = &client.request;
        let known = known_dialog(cx, request, checked);
        let mut subscribe =
            SubscribeRequest::parse(request, checked, known, &client.id, cx.env, &cx.keys.tags)?;
        // From is not authenticated yet. Here it only selects the list; the admission checks the sender before any state is
        // sent.
        let sender = client.sender.as_ref().map_or("", PresentityKey::as_str);
        let is_refresh = known.is_some() && subscribe.expires > 0;
        let may_become_list = known.is_none() || is_refresh && subscribe::supports_lists(request);
        if !subscribe.is_list()
            && may_become_list
            && self.notifier.lists.is_list(cx.env, subscribe.presentity.as_str(), sender)
        {
            // A subscription never changes into a list (RFC 4662 section 4.5), so the phone has to begin a new one.
            if is_refresh {
                return Err(Refusal::UnknownDialog);
            }
            subscribe.watch_stored_list(request)?;
        }
        subscribe.flow = subscribe::flow(request, &cx.keys.flow)?;
        if is_refresh && !subscribe.is_list() {
            self.addresses.note_refresh(cx, &mut subscribe.presentity, checked.to.uri);
        }
        Ok(subscribe)
    }
}

/// Returns the dialog of this request, if this replica has it.
fn known_dialog<'a>(cx: &Context<'a>, request: &Message, checked: &CheckedHeaders<'_>) -> Option<&'a Dialog> {
    let dialog = &cx.shard.subscription_of(checked.to.tag()?)?.dialog;
    let named = (request.call_id(), checked.from.tag().unwrap_or_default());
    ((dialog.call_id(), dialog.remote_tag()) == named).then_some(dialog)
}
