//! A received request with its server transaction: what each step of the server passes to the next.

use bytes::Bytes;
use placement::PresentityKey;
use presence::repeat::RequestId;
use sip::Message;
use sip::transaction::TransactionKey;

use crate::requests::responses::Refusal;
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
    /// The retransmissions that the transaction has absorbed.
    pub repeats: u8,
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
        ClientRequest { link, transaction, request, id, sender, source, reliable, main_address, repeats: 0 }
    }
}
