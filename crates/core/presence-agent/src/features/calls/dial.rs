//! Feature codes: a MESSAGE or a call to a code sets the caller's own status.
//!
//! Both are authorised as a PUBLISH of the caller's own state and answered after the change is committed. A call is
//! answered, and ended by a BYE after its ACK.

use bytes::Bytes;
use placement::{PresentityKey, Slot};
use presence::compositor::SourceOrigin;
use presence::status::Status;
use sip::{CheckedHeaders, Message};

use super::Calls;
use crate::context::{AgentOutput, Context, Outbox};
use crate::features::calls::dialogs::{OutgoingRequest, OwnVia};
use crate::features::calls::sdp;
use crate::requests::client_request::ClientRequest;
use crate::requests::common::own_contact;
use crate::requests::dial::DialRequest;
use crate::requests::feature_code::SOURCE;
use crate::requests::responses::{self, Refusal};
use crate::shard::Shard;
use crate::values::choices::do_not_disturb_at_pbx;

/// Returns the document of a dialled status.
pub(crate) fn dialled(
    shard: &Shard,
    presentity: &PresentityKey,
    status: Status,
    note: Option<&str>,
) -> Bytes {
    match status {
        Status::Available => without_choice(shard, presentity, SOURCE),
        _ => Status::document(Some(status), &presentity.uri(), note, &[]).into(),
    }
}

/// Returns the document with which a person chooses "available", the default. It is empty and removes `source`, unless a meeting,
/// a status chosen through another program, or do not disturb at the PBX must be overridden.
pub(crate) fn without_choice(shard: &Shard, presentity: &PresentityKey, source: &str) -> Bytes {
    let Some(state) = shard.presentity(presentity) else { return Bytes::new() };
    let is_overridden = |name: &String| name != source && SourceOrigin::of_source(name).ends_with_available();
    if state.sources.keys().any(is_overridden) || do_not_disturb_at_pbx(state).is_some() {
        return Status::lifted(&presentity.uri()).into();
    }
    Bytes::new()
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
    checked: &CheckedHeaders<'_>,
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
        outbox.push(AgentOutput::Send { next_hop, bytes });
    }
}
