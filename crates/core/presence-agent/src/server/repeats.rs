//! Gives all copies of a request the same identity, also across a rise of the level and the promotion of a site.

use std::time::Duration;

use placement::{PresentityKey, Slot};
use presence::repeat::RequestId;
use sip::{CheckedHeaders, Message, Method};

use crate::context::Context;
use crate::shard::Level;

/// Returns the identity of a request. After the level of the group rose, repeats may arrive of requests that
/// were answered before; they keep their identity of the first level.
pub(super) fn identify(
    cx: &Context<'_>,
    request: &Message,
    checked: Option<&CheckedHeaders<'_>>,
) -> RequestId {
    let id = cx.keys.tags.request_id(request, checked, cx.shard.level());
    let repeats_last = Duration::from_secs(RequestId::SAME_BRANCH.0.into());
    let was_raised = cx.status.raised_at.is_some_and(|raised| cx.now.monotonic - raised < repeats_last);
    let Some(checked) = checked.filter(|_| was_raised) else { return id };
    let old = cx.keys.tags.request_id(request, Some(checked), Level::FIRST);
    let uri = if request.method() == Method::Register { checked.to.uri } else { request.request_uri() };
    let presentity = PresentityKey::of(uri);
    let from_tag = checked.from.tag().unwrap_or_default();
    let fresh_tag =
        |presentity| cx.keys.tags.dialog_tag(Slot::of(presentity), &old, request.call_id(), from_tag);
    let tag = checked.to.tag().map(str::to_owned).or_else(|| presentity.as_ref().map(fresh_tag));
    let subscription = tag.and_then(|tag| cx.shard.subscription_of(&tag));
    let is_known = subscription
        .is_some_and(|subscription| subscription.dialog.numbers.request.key == old.key)
        || presentity.is_some_and(|presentity| cx.shard.has_applied(&presentity, old.key));
    if is_known || cx.outbox.pending.is_proposed(old.key) {
        return old;
    }
    // Keys depend on the cluster, so the retransmission of a request that a lost site has stored has another one.
    let stored = stored_with_cseq(cx, request, checked);
    stored.and_then(|stored| id.with_key_of(&stored)).unwrap_or(id)
}

/// Returns the id of the last request in the same dialog or registration, if it has the same CSeq.
fn stored_with_cseq(cx: &Context<'_>, request: &Message, checked: &CheckedHeaders<'_>) -> Option<RequestId> {
    let asked = (request.call_id(), checked.cseq.number);
    match request.method() {
        Method::Subscribe => {
            let dialog = &cx.shard.subscription_of(checked.to.tag()?)?.dialog;
            ((dialog.call_id(), dialog.numbers.cseq) == asked).then_some(dialog.numbers.request)
        }
        Method::Register => {
            let bindings = &cx.shard.presentity(&PresentityKey::of(checked.to.uri)?)?.bindings;
            let mut live = bindings.iter().filter(|binding| cx.now.log < binding.expires_at);
            live.find(|binding| (&*binding.call_id, binding.cseq) == asked).map(|binding| binding.changed_by)
        }
        _ => None,
    }
}
