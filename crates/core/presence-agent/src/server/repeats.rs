//! Gives all copies of a request the same identity, also across the promotion of a site.

use std::time::Duration;

use placement::PresentityKey;
use presence::repeat::RequestId;
use sip::{CheckedHeaders, Message, Method};

use crate::context::Context;

/// Returns the identity of a request.
pub(super) fn identify(
    cx: &Context<'_>,
    request: &Message,
    checked: Option<&CheckedHeaders<'_>>,
) -> RequestId {
    let id = cx.keys.tags.request_id(request, checked);
    let repeats_last = Duration::from_secs(RequestId::SAME_BRANCH.0.into());
    let was_restored =
        cx.status.restored_at.is_some_and(|restored| cx.now.monotonic - restored < repeats_last);
    let Some(checked) = checked.filter(|_| was_restored) else { return id };
    // Keys depend on the cluster, so the retransmission of a request that a lost site has stored gets another key. Use the
    // stored key, or the retransmission would count as a new request with a CSeq that is used up.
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
