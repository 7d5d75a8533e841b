//! Feature codes: a MESSAGE or a call to a code sets the caller's own status.
//!
//! Both are authorised as a PUBLISH of the caller's own state and answered after the change is committed. A call is
//! answered, and ended by a BYE after its ACK.

use bytes::Bytes;
use placement::{PresentityKey, Slot};
use presence::compositor::Origin;
use presence::status::{MAX_NOTE, Status};
use proto::v1;
use sip::{Checked, Message, Method, Name, Uri};

use super::Calls;
use crate::agent::Output;
use crate::agent::pending::ClientRequest;
use crate::config::Config;
use crate::context::{Context, Outbox};
use crate::features::calls::dialogs::{OutgoingRequest, OwnVia};
use crate::features::calls::feature_code::{FeatureCode, SOURCE};
use crate::features::calls::sdp;
use crate::requests::common::{extensions, own_contact};
use crate::requests::responses::{self, Refusal};
use crate::shard::Shard;

/// A status set by a feature code.
#[derive(Debug)]
pub(crate) struct DialRequest {
    pub presentity: PresentityKey,
    pub code: FeatureCode,
    /// The longest lifetime that billing granted, in seconds; 0 is unlimited.
    pub max_expires: u32,
}

/// The longest body of a MESSAGE, in bytes (RFC 3428 section 5).
const MAX_TEXT: usize = 1_300;

impl DialRequest {
    /// The presentity is the user in From.
    pub fn parse(client: &ClientRequest, config: &Config) -> Result<DialRequest, Refusal> {
        let request = &client.request;
        extensions(request, &[])?;
        let presentity = client.sender()?.clone();
        if !config.serves(presentity.domain()) {
            return Err(Refusal::UnknownPresentity);
        }
        if request.method() == Method::Invite && request.contact().map_err(Refusal::Fault)?.is_none() {
            return Err(Refusal::NoContact);
        }
        let is_to_sender = PresentityKey::of(request.request_uri()).as_ref() == Some(&presentity);
        DialRequest::new(request, presentity, is_to_sender, config)
    }

    /// Reads a MESSAGE to any address of its sender.
    pub fn to_self(
        request: &Message,
        sender: &PresentityKey,
        config: &Config,
    ) -> Result<DialRequest, Refusal> {
        DialRequest::new(request, sender.clone(), true, config)
    }

    fn new(
        request: &Message,
        presentity: PresentityKey,
        is_to_sender: bool,
        config: &Config,
    ) -> Result<DialRequest, Refusal> {
        let code = feature_code(request, is_to_sender, &config.settings.feature_code)?;
        if code.note.as_ref().is_some_and(|note| note.len() > MAX_NOTE) {
            return Err(Refusal::BodyTooLarge);
        }
        Ok(DialRequest { presentity, code, max_expires: 0 })
    }

    pub fn command(&self, document: Bytes, repeat_key: Bytes) -> v1::SetSource {
        v1::SetSource {
            presentity: self.presentity.to_string(),
            source: SOURCE.to_owned(),
            document,
            // 0 is unlimited, which exceeds any granted lifetime.
            expires: self.max_expires,
            repeat_key,
            ..v1::SetSource::default()
        }
    }
}

/// Returns whether the Request-URI begins with the feature code.
pub(crate) fn is_to_code(request: &Message, code: &str) -> bool {
    let dialled = Uri::parse(request.request_uri()).ok().and_then(|uri| uri.user).map(sip::unescape);
    !code.is_empty() && dialled.is_some_and(|dialled| dialled.starts_with(code))
}

/// Returns the feature code of a request that is addressed to the code or, for a MESSAGE, to its sender. A MESSAGE
/// to another user is never a feature code.
fn feature_code(request: &Message, is_to_sender: bool, code: &str) -> Result<FeatureCode, Refusal> {
    let uri = Uri::parse(request.request_uri()).map_err(|_| Refusal::UnknownPresentity)?;
    let dialled = uri.user.map(sip::unescape).unwrap_or_default();
    if !is_to_code(request, code) && !is_to_sender {
        return Err(Refusal::UnknownPresentity);
    }
    let read = FeatureCode::parse(code, &dialled, &text(request)?).ok_or(Refusal::UnknownPresentity)?;
    read.map_err(|_| Refusal::NoSuchDigit)
}

/// Returns the text of a MESSAGE; empty for a call.
fn text(request: &Message) -> Result<String, Refusal> {
    if request.method() != Method::Message || request.body().is_empty() {
        return Ok(String::new());
    }
    let content_type = request.text(Name::ContentType).unwrap_or_default();
    let media_type = content_type.split(';').next().unwrap_or_default().trim();
    if !media_type.eq_ignore_ascii_case("text/plain") {
        return Err(Refusal::UnsupportedBody("text/plain"));
    }
    if request.body().len() > MAX_TEXT {
        return Err(Refusal::BodyTooLarge);
    }
    String::from_utf8(request.body().to_vec()).map_err(|_| Refusal::BadBody("the text is not UTF-8".into()))
}

/// Returns the document of a dialled status. "available" is the default of a presentity, so its document is
/// empty and removes the dialled status, unless a meeting or a status chosen through another program must be overridden.
pub(crate) fn dialled(
    shard: &Shard,
    presentity: &PresentityKey,
    status: Status,
    note: Option<&str>,
) -> Bytes {
    let uri = presentity.uri();
    if status != Status::Available {
        return Status::document(Some(status), &uri, note, &[]).into();
    }
    let mut names = shard.presentity(presentity).into_iter().flat_map(|state| state.sources.keys());
    match names.any(|name| name != SOURCE && Origin::of_source(name).ends_with_available()) {
        true => Status::lifted(&uri).into(),
        false => Bytes::new(),
    }
}

/// Writes the 200 to the call of a feature code, and adds the call.
pub(crate) fn answer_call(
    cx: &Context<'_>,
    calls: &mut Calls,
    client: &ClientRequest,
    dial: &DialRequest,
) -> Bytes {
    let request = &client.request;
    let from_tag = request.from().ok().and_then(|from| from.tag()).unwrap_or_default();
    let to_tag = cx.keys.tags.dialog_tag(Slot::of(&dial.presentity), &client.id, request.call_id(), from_tag);
    let contact = own_contact(request, &dial.presentity);
    calls.answered(request, &to_tag, client.reliable, cx.now.monotonic);
    responses::accepted_call(request, &to_tag, &contact, &sdp::answer(&request.body(), cx.now.unix))
}

/// Sends the BYE after the ACK of a call.
pub(crate) fn handle_ack(cx: &mut Context<'_>, calls: &mut Calls, ack: &Message) {
    let via = OwnVia { sent_by: &cx.config.sent_by, branch: &cx.outbox.next_branch() };
    send(cx.outbox, calls.acknowledged(ack, &via, cx.now.monotonic));
}

/// Accepts a BYE in any call whose To-tag this cluster signed, even if this node does not have the call. A BYE does not end a
/// subscription (RFC 5057 section 5).
pub(crate) fn handle_bye(
    cx: &Context<'_>,
    calls: &mut Calls,
    bye: &Message,
    checked: &Checked<'_>,
) -> Result<(), Refusal> {
    let from_tag = checked.from.tag().unwrap_or_default();
    let is_call = |tag: &str| {
        cx.keys.tags.verify(tag, bye.call_id(), from_tag) && cx.shard.subscription_of(tag).is_none()
    };
    if !checked.to.tag().is_some_and(is_call) {
        return Err(Refusal::UnknownTransaction);
    }
    calls.ended(bye);
    Ok(())
}

pub(crate) fn handle_timeout(cx: &mut Context<'_>, calls: &mut Calls) {
    let now = cx.now.monotonic;
    send(cx.outbox, calls.repeats(now));
    while calls.is_overdue(now) {
        let via = OwnVia { sent_by: &cx.config.sent_by, branch: &cx.outbox.next_branch() };
        send(cx.outbox, calls.give_up(&via, now));
    }
}

fn send(outbox: &mut Outbox, requests: impl IntoIterator<Item = OutgoingRequest>) {
    for OutgoingRequest { next_hop, bytes } in requests {
        outbox.push(Output::Send { next_hop, bytes });
    }
}

#[cfg(test)]
mod tests {
    use presence::status::Status;
    use sip::Limits;

    use super::*;

    fn dialled(method: &str, to: &str, text: &str) -> Result<Status, Refusal> {
        let request = format!(
            "{method} {to} SIP/2.0\r\nVia: SIP/2.0/UDP 192.0.2.9;branch=z9hG4bK1\r\nFrom: <sip:alice@lab.test>;tag=a\r\n\
             To: <{to}>\r\nCall-ID: c\r\nCSeq: 1 {method}\r\nContent-Type: text/plain\r\nContent-Length: {}\r\n\r\n{text}",
            text.len()
        );
        let request = Message::parse(request.into(), &Limits::default()).unwrap();
        let is_to_sender = PresentityKey::of(to) == PresentityKey::of("sip:alice@lab.test");
        feature_code(&request, is_to_sender, "*48").map(|code| code.status)
    }

    #[test]
    fn a_message_to_the_sender_or_to_the_code_sets_a_status() {
        for (to, text) in [
            ("sip:alice@lab.test", "*483"),
            ("sip:%61lice@LAB.test;transport=tcp", "*483 back at 3"),
            ("sip:*48@lab.test", "*483"),
            ("sip:*48@lab.test", "3"),
            ("sip:*483@lab.test", ""),
        ] {
            assert_eq!(dialled("MESSAGE", to, text), Ok(Status::Away), "{to} {text}");
        }
        assert_eq!(dialled("INVITE", "sip:*483@lab.test", ""), Ok(Status::Away));
        assert_eq!(dialled("MESSAGE", "sip:*489@lab.test", ""), Err(Refusal::NoSuchDigit));
    }

    #[test]
    fn a_message_to_another_user_sets_no_status() {
        for to in ["sip:bob@lab.test", "sip:alice@elsewhere.test", "sip:lab.test"] {
            assert_eq!(dialled("MESSAGE", to, "*483"), Err(Refusal::UnknownPresentity), "{to}");
        }
        assert_eq!(dialled("MESSAGE", "sip:alice@lab.test", "see you"), Err(Refusal::UnknownPresentity));
    }
}
