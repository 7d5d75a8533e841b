//! What a valid request asks for, whatever its method.

use placement::{PresentityKey, Slot};
use presence::package;
use sip::{Message, Method};

use crate::requests::call::CallRequest;
use crate::requests::client_request::ClientRequest;
use crate::requests::dial::DialRequest;
use crate::requests::dialog_tags::DialogTags;
use crate::requests::message::MessageRequest;
use crate::requests::publish::PublishRequest;
use crate::requests::register::RegisterRequest;
use crate::requests::report::ObservedCall;
use crate::requests::subscribe::{SubscribeKind, SubscribeRequest};

/// The content of a valid request.
#[derive(Debug)]
pub(crate) enum Intent {
    Subscribe(Box<SubscribeRequest>),
    Publish(Box<PublishRequest>),
    Register(Box<RegisterRequest>),
    Dial(Box<DialRequest>),
    Call(Box<CallRequest>),
    Message(Box<MessageRequest>),
    /// A dispatcher has observed a call.
    Observe(Box<ObservedCall>),
}

impl Intent {
    /// Returns the presentity that the request reads or changes.
    pub fn presentity(&self) -> &PresentityKey {
        match self {
            Intent::Subscribe(subscribe) => &subscribe.presentity,
            Intent::Publish(publish) => &publish.presentity,
            Intent::Register(register) => &register.aor,
            Intent::Dial(dial) => &dial.presentity,
            Intent::Call(call) => &call.presentity,
            Intent::Message(message) => &message.presentity,
            Intent::Observe(call) => &call.presentity,
        }
    }

    /// Returns the slot with the state that the request reads or changes.
    pub fn slot(&self) -> Slot {
        let of_dialog = match self {
            Intent::Subscribe(subscribe) if subscribe.kind == SubscribeKind::InDialog => {
                Slot::from_prefix(&subscribe.local_tag)
            }
            _ => None,
        };
        of_dialog.unwrap_or_else(|| Slot::of(self.presentity()))
    }

    /// Replaces the presentity by its main address.
    pub fn set_presentity(&mut self, client: &ClientRequest, main: PresentityKey, tags: &DialogTags) {
        match self {
            Intent::Subscribe(subscribe) => {
                if subscribe.kind != SubscribeKind::InDialog {
                    let from_tag = client.request.from().ok().and_then(|from| from.tag()).unwrap_or_default();
                    subscribe.local_tag =
                        tags.dialog_tag(Slot::of(&main), &client.id, client.request.call_id(), from_tag);
                }
                subscribe.set_presentity(main);
            }
            Intent::Publish(publish) => publish.presentity = main,
            Intent::Register(register) => register.aor = main,
            Intent::Dial(dial) => dial.presentity = main,
            Intent::Call(call) => call.presentity = main,
            Intent::Message(message) => message.presentity = main,
            Intent::Observe(call) => call.presentity = main,
        }
    }

    /// Returns whether the sender is authorised as a watcher of the presentity.
    pub fn is_of_watcher(&self) -> bool {
        matches!(self, Intent::Subscribe(_)) || self.is_passed_unchecked()
    }

    /// Returns whether the group of the sender passes the request to that of the presentity without checking who sent it.
    pub fn is_passed_unchecked(&self) -> bool {
        matches!(self, Intent::Call(_) | Intent::Message(_))
    }

    /// Returns whether the request only ends a subscription.
    pub fn ends_dialog(&self) -> bool {
        matches!(self, Intent::Subscribe(subscribe)
            if subscribe.kind == SubscribeKind::InDialog && subscribe.expires == 0)
    }

    pub fn event(&self) -> &str {
        match self {
            Intent::Subscribe(subscribe) => subscribe.package.name,
            Intent::Publish(publish) => publish.package.name,
            Intent::Register(_) => "",
            Intent::Dial(_) | Intent::Call(_) | Intent::Message(_) => package::PRESENCE,
            Intent::Observe(_) => package::DIALOG,
        }
    }

    /// Returns the method to authorise. Dialling a feature code counts as PUBLISH, and a user may call and leave a message for
    /// those whom it may watch.
    pub fn authorised_method(&self, request: &Message) -> &'static str {
        match self {
            Intent::Dial(_) | Intent::Publish(_) => Method::Publish.as_str(),
            Intent::Call(_) | Intent::Message(_) => Method::Subscribe.as_str(),
            _ => request.method().as_str(),
        }
    }
}
