//! A received request, and what it asks for.

use bytes::Bytes;
use placement::{PresentityKey, Slot};
use presence::package;
use presence::repeat::RequestId;
use sip::transaction::TransactionKey;
use sip::{Message, Method};

use crate::requests::call::CallRequest;
use crate::requests::dial::DialRequest;
use crate::requests::dialog_tags::DialogTags;
use crate::requests::message::MessageRequest;
use crate::requests::publish::PublishRequest;
use crate::requests::register::RegisterRequest;
use crate::requests::report::ObservedCall;
use crate::requests::responses::Refusal;
use crate::requests::subscribe::{SubscribeKind, SubscribeRequest};
use crate::values::LinkId;

/// A received request and what is needed to respond to it.
#[derive(Debug)]
pub(crate) struct ClientRequest {
    pub link: LinkId,
    pub transaction: TransactionKey,
    pub request: Message,
    pub id: RequestId,
    /// The user in From, if it is a valid address.
    pub sender: Option<PresentityKey>,
    /// The phone's address and port as seen by the dispatcher.
    pub source: String,
    /// Whether the transport of the phone's own hop is reliable.
    pub reliable: bool,
    /// The presentity, if the request names it by another address and another group has passed the request on.
    pub main_address: Option<PresentityKey>,
}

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

impl ClientRequest {
    pub fn sender(&self) -> Result<&PresentityKey, Refusal> {
        self.sender.as_ref().ok_or(Refusal::bad("Bad From"))
    }

    /// Returns the idempotency key for the command of this request.
    pub fn idempotency_key(&self) -> Bytes {
        self.id.asking().into()
    }

    /// Returns a hash of Call-ID and From tag, and the CSeq.
    pub fn call(&self) -> (u64, u32) {
        let from = self.request.from().ok();
        let tag = from.as_ref().and_then(|from| from.tag()).unwrap_or_default();
        let call = [self.request.call_id().as_bytes(), b"\n", tag.as_bytes()].concat();
        (placement::hash(&call).max(1), self.request.cseq().map_or(0, |cseq| cseq.number))
    }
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

#[cfg(test)]
impl ClientRequest {
    /// Makes the state of a received request, for tests of functions that use only the message.
    pub fn of(request: Message) -> ClientRequest {
        use presence::repeat::IdempotencyKey;
        use sip::transaction::{Received, ServerTransactions};
        let mut servers = ServerTransactions::new(1, sip::Secret::new("lab"));
        let received = servers.receive(&request, &request.via().unwrap(), sip::Instant(0));
        let Received::New(transaction) = received else { panic!("not new") };
        let sender = request.from().ok().and_then(|from| crate::sender(from.uri, request.to().ok()?.uri));
        let link = LinkId(1);
        let id = RequestId::of_key(IdempotencyKey([7; 16]));
        let source = String::new();
        let reliable = false;
        let main_address = None;
        ClientRequest { link, transaction, request, id, sender, source, reliable, main_address }
    }
}
